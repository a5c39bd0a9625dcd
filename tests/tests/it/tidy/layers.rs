//! Architecture rules: which modules must not use which others. An exception needs a
//! comment with its reason.

use super::{Source, nothing, sources};

fn of<'a>(sources: &'a [Source], prefix: &'a str) -> impl Iterator<Item = &'a Source> {
    sources.iter().filter(move |source| source.path.starts_with(prefix) && !source.is_test())
}

fn naming(sources: &[Source], prefix: &str, words: &[&str]) -> Vec<String> {
    of(sources, prefix).flat_map(|source| source.naming(words)).collect()
}

#[test]
fn totem_and_quorum_are_no_std() {
    let sources = sources();
    for name in ["totem/src/", "quorum/src/"] {
        let found = naming(&sources, name, &["std::"]);
        nothing(&found, "these crates are pure");
        let root = of(&sources, name).find(|source| source.path == format!("{name}lib.rs"));
        let text = &root.expect("every crate has a root").text;
        assert!(text.contains("#![no_std]"), "{name} is without std");
    }
}

#[test]
fn confdb_does_no_io() {
    let words = ["std::fs", "std::net", "std::time", "std::thread", "std::process", "std::env"];
    nothing(
        &naming(&sources(), "confdb/src/", &words),
        "confdb is handed everything, it does not look",
    );
}

#[test]
fn the_stack_does_no_io_and_does_not_use_the_client_protocol() {
    let words = [
        "std::fs",
        "UdpSocket",
        "TcpStream",
        "UnixStream",
        "std::time::Instant",
        "std::time::System",
        "std::thread",
        "std::process",
        "std::env",
        "tokio",
        "socket2",
        "client::",
    ];
    nothing(&naming(&sources(), "daemon/stack/src/", &words), "the stack is pure");
}

#[test]
fn only_the_linked_stack_joins_stack_and_transport() {
    let words = [
        ".attempt()",
        "expect_relays(",
        "next_relayed(",
        "probe_members(",
        "relay_peers(",
        "restart_ring(",
        "set_path_mtu(",
        "update_links(",
    ];
    let sources = sources();
    for name in ["daemon/src/shell", "library/src/testing", "tests/simulator/src/"] {
        assert!(of(&sources, name).next().is_some(), "{name} has moved");
        nothing(&naming(&sources, name, &words), "leave this to `LinkedStack`");
    }
}

#[test]
fn the_protocols_of_the_library_do_no_io() {
    let words = ["std::fs", "std::net", "Instant", "SystemTime", "std::thread", "tokio", "host::"];
    for name in ["library/src/replication", "library/src/leader/table"] {
        nothing(&naming(&sources(), name, &words), "these state machines are pure");
    }
}

#[test]
fn quorum_uses_only_listed_types_of_totem() {
    let words = ["NodeId", "NodeSet", "RingId", "Configuration", "Instant"];
    let mut found = Vec::new();
    for source in of(&sources(), "quorum/src/") {
        for (number, line) in source.code() {
            let Some((_, after)) = line.split_once("totem::") else { continue };
            let end = if after.starts_with('{') { '}' } else { ',' };
            let names = after.split(end).next().unwrap_or(after);
            let stranger = names
                .split(|letter: char| !letter.is_alphanumeric())
                .find(|word| word.starts_with(char::is_uppercase) && !words.contains(word));
            if let Some(stranger) = stranger {
                found.push(format!("{}:{number}: {stranger}", source.path));
            }
        }
    }
    nothing(&found, "quorum never sees a packet");
}

#[test]
fn pure_crates_dispatch_statically() {
    let sources = sources();
    for name in ["totem/src/", "quorum/src/", "confdb/src/"] {
        nothing(&naming(&sources, name, &["dyn "]), "no trait objects in pure crates");
    }
}

#[test]
fn only_interfaces_to_c_and_the_watchdog_ioctls_contain_unsafe_code() {
    let sources = sources();
    let word = ["unsafe {", "unsafe fn", "unsafe impl", "unsafe extern"];
    let found: Vec<String> = sources
        .iter()
        .filter(|source| !source.path.starts_with("client/capi/src"))
        .filter(|source| !source.path.starts_with("managers/postgresql/module/"))
        // No maintained crate offers these three ioctls for a descriptor of the caller.
        .filter(|source| source.path != "managers/fence/src/watchdog/device/ioctl.rs")
        .filter(|source| !source.path.starts_with("tests/tests/it/tidy"))
        .flat_map(|source| source.naming(&word))
        .collect();
    nothing(&found, "unsafe code outside the C interface");
}
