//! Names of clients: `fenced`, or `libcpg:fenced` if the program uses a client library.
//!
//! Every name is accepted. A library may send `libcpg` without the program.

/// Libraries whose clients do not count as CMAN subsystems, because CMAN had separate sockets for
/// them. `libcman-wait` is the second connection of a client that is counted already.
const OTHERS: [&str; 7] =
    ["libcpg", "libquorum", "libvotequorum", "libcmap", "libcfg", "libccs", "libcman-wait"];

/// Program name without the library.
pub(super) fn program(name: &str) -> &str {
    match name.split_once(':') {
        Some((library, program)) if library.starts_with("lib") && !program.is_empty() => program,
        Some(_) | None => name,
    }
}

/// Whether CMAN would count this client as a subsystem.
pub(super) fn is_subsystem(name: &str) -> bool {
    let library = name.split_once(':').map_or(name, |(library, _)| library);
    !OTHERS.contains(&library)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_names_and_subsystems_follow_from_the_library_prefix() {
        for (name, is, counts) in [
            ("libcman:fenced", "fenced", true),
            ("libcpg:fenced", "fenced", false),
            ("libccs:a:b", "a:b", false),
            ("libcmap", "libcmap", false),
            ("libcman-wait:fenced", "fenced", false),
            ("libcman (admin)", "libcman (admin)", true),
            ("cman_tool", "cman_tool", true),
            ("libcpg:", "libcpg:", false),
            ("a:b", "a:b", true),
            ("", "", true),
        ] {
            assert_eq!((program(name), is_subsystem(name)), (is, counts), "{name}");
        }
    }
}
