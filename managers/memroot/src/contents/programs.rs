//! Programs with their interpreters and shared libraries.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Directories where services find programs.
const PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Shells whose scripts are searched for names of programs.
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

/// Maximum size of a script that is searched for names of programs, bytes.
const MAX_SCRIPT: u64 = 1 << 20;

/// Number of files for one call of `ldd`.
const BATCH: usize = 100;

/// Path of a program that is given by its name or path.
#[must_use]
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(|path| path.is_file());
    }
    PATH.iter().map(|directory| Path::new(directory).join(program)).find(|path| path.is_file())
}

/// How the kernel starts a file, according to its first bytes.
enum Kind {
    Binary,
    /// A script, with the words of its first line.
    Script(Vec<String>),
    Other,
}

fn kind(path: &Path) -> Kind {
    let mut head = Vec::new();
    // An unreadable file is copied as it is, or reported there.
    let _ = File::open(path).and_then(|file| file.take(256).read_to_end(&mut head));
    if head.starts_with(b"\x7fELF") {
        return Kind::Binary;
    }
    let Some(line) = head.strip_prefix(b"#!").and_then(|rest| rest.split(|it| *it == b'\n').next())
    else {
        return Kind::Other;
    };
    let words = String::from_utf8_lossy(line);
    Kind::Script(words.split_whitespace().map(str::to_owned).collect())
}

/// Interpreters in the first line of a script, such as `/usr/bin/env python3`.
fn interpreters(words: &[String]) -> Vec<PathBuf> {
    let Some(first) = words.first() else { return Vec::new() };
    let program = words.iter().skip(1).find(|word| !word.starts_with('-') && !word.contains('='));
    let indirect = program.filter(|_| first.ends_with("/env"));
    [Some(first), indirect].into_iter().flatten().filter_map(|name| find(name)).collect()
}

/// Programs whose names are words of these files, as far as they are shell scripts.
pub(super) fn mentioned(files: &[PathBuf]) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for path in files {
        let Kind::Script(words) = kind(path) else { continue };
        let name =
            |path: &PathBuf| path.file_name().is_some_and(|it| SHELLS.iter().any(|sh| it == *sh));
        if !interpreters(&words).iter().any(name) {
            continue;
        }
        let mut text = Vec::new();
        let read = File::open(path).and_then(|file| file.take(MAX_SCRIPT).read_to_end(&mut text));
        if read.is_err() {
            continue;
        }
        let text = String::from_utf8_lossy(&text);
        let is_end = |letter: char| !letter.is_alphanumeric() && !"_-./+".contains(letter);
        let words: BTreeSet<&str> = text.split(is_end).filter(|word| !word.is_empty()).collect();
        found.extend(words.into_iter().filter_map(find));
    }
    found
}

/// These files with everything that the kernel and the dynamic linker load for them. The paths
/// contain no links.
pub(super) fn with_libraries(files: impl Iterator<Item = PathBuf>) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    let mut binaries = Vec::new();
    let mut rest: Vec<PathBuf> = files.collect();
    while let Some(path) = rest.pop() {
        let Ok(path) = std::fs::canonicalize(path) else { continue };
        if !path.is_file() || !found.insert(path.clone()) {
            continue;
        }
        match kind(&path) {
            Kind::Binary => binaries.push(path),
            Kind::Script(words) => rest.extend(interpreters(&words)),
            Kind::Other => {}
        }
    }
    for batch in binaries.chunks(BATCH) {
        let listed = Command::new("ldd")
            .args(batch)
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .output();
        let text = listed.map(|listed| listed.stdout).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        found.extend(libraries(&text).filter_map(|path| std::fs::canonicalize(path).ok()));
    }
    found
}

/// Paths in the output of `ldd`: `name => path (address)` or `path (address)`.
fn libraries(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter_map(|line| line.rsplit_once(" (0x"));
    let paths = lines.map(|(before, _)| before.rsplit("=> ").next().unwrap_or(before).trim());
    paths.filter(|path| path.starts_with('/'))
}

#[cfg(test)]
mod tests;
