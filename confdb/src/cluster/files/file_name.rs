//! Valid names for the file that contains the element `<files>`.

/// Configuration files with another purpose.
const RESERVED: [&str; 2] = ["cluster.conf", "local.conf"];

/// Whether `<files file="…">` can have this value: the name of a file beside `cluster.conf`.
#[must_use]
pub fn is_file_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    name.strip_suffix(".conf").is_some_and(|stem| !stem.is_empty())
        && !name.starts_with('.')
        && name.chars().all(is_allowed)
        && !RESERVED.contains(&name)
}
