//! Style and architecture rules that rustfmt and clippy cannot check: module heads, and
//! dependencies between crates. The tests only read the source code and the manifests.

use std::fs;
use std::path::{Path, PathBuf};

use self::arrows::{Crate, crates};

mod arrows;
mod cycles;
mod language;
mod layers;
pub(crate) mod limits;
mod recovery;
mod remedies;

/// A source file with its path relative to the workspace.
struct Source {
    path: String,
    text: String,
}

fn root() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the crate is in the workspace").to_path_buf()
}

fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.expect("the directory is readable").path();
        if path.is_dir() {
            walk(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// All Rust files of the workspace that are not generated.
fn sources() -> Vec<Source> {
    let root = root();
    let mut files = Vec::new();
    for Crate { directory, .. } in crates() {
        for part in ["src", "tests", "benches", "examples", "program/src"] {
            walk(&root.join(directory).join(part), &mut files);
        }
    }
    files.retain(|path| path.extension().is_some_and(|kind| kind == "rs"));
    files.sort();
    let read = |path: PathBuf| Source {
        text: fs::read_to_string(&path).expect("source is text"),
        path: path.strip_prefix(&root).expect("the file is in the workspace").display().to_string(),
    };
    let all = files.into_iter().map(read);
    all.filter(|source| !source.text.contains("@generated")).collect()
}

impl Source {
    /// Whether this is a unit test. The rules for production code do not apply.
    fn is_test(&self) -> bool {
        self.path.ends_with("/tests.rs") || self.path.contains("/tests/")
    }

    /// Lines that are not comments, with their numbers.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self.text.lines().enumerate().map(|(index, line)| (index + 1, line));
        lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
    }

    /// Lines of code that contain one of these words.
    fn naming(&self, words: &[&str]) -> Vec<String> {
        let named = self.code().filter(|(_, line)| words.iter().any(|word| line.contains(word)));
        named.map(|(number, line)| format!("{}:{number}: {}", self.path, line.trim())).collect()
    }
}

#[track_caller]
fn nothing(found: &[String], rule: &str) {
    assert!(found.is_empty(), "{rule}:\n{}", found.join("\n"));
}

#[test]
fn every_crate_has_source_files() {
    let sources = sources();
    for Crate { directory: name, .. } in crates() {
        let prefix = format!("{name}/");
        assert!(sources.iter().any(|source| source.path.starts_with(&prefix)), "{name} is empty");
    }
}

#[test]
fn no_line_is_wider_than_100_columns() {
    let mut wide = Vec::new();
    for source in sources() {
        for (index, line) in source.text.lines().enumerate() {
            // Tables in comments and long literals cannot be wrapped.
            let fixed = line.trim_start().starts_with("//! |") || line.contains("\\n");
            if line.chars().count() > 100 && !fixed {
                wide.push(format!("{}:{}", source.path, index + 1));
            }
        }
    }
    nothing(&wide, "break these lines");
}

#[test]
fn every_module_has_a_head_comment() {
    let mut found = Vec::new();
    for source in sources().into_iter().filter(|source| !source.path.ends_with("/tests.rs")) {
        let beside = source.path.contains("/src/") && source.path.contains("/tests/");
        if !beside && !source.text.starts_with("//! ") {
            found.push(source.path);
        }
    }
    nothing(&found, "begin these files with `//!` and why they exist");
}

#[test]
fn banned_constructs_are_not_used() {
    let banned = [
        "#[allow(",
        "#![allow(",
        "#[ignore]",
        "todo!(",
        "unimplemented!(",
        "HashMap<",
        "HashSet<",
        "thread::sleep(",
        "mod prelude",
        "mod utils",
        "mod common",
    ];
    let mut found = Vec::new();
    for source in sources() {
        if source.path.ends_with("/mod.rs") {
            found.push(source.path.clone());
        }
        if !source.path.starts_with("tests/tests/it/tidy") {
            found.extend(source.naming(&banned));
        }
    }
    nothing(&found, "these are banned");
}

#[test]
fn every_scenario_has_a_description_and_an_outcome() {
    let mut found = Vec::new();
    let mut files = Vec::new();
    walk(&root().join("tests/scenarios"), &mut files);
    for path in files {
        let text = fs::read_to_string(&path).expect("a scenario is text");
        let story = text.starts_with("# ");
        let outcome = text.split_once("\n----\n").is_some_and(|(_, after)| !after.is_empty());
        let named = path.extension().is_some_and(|kind| kind == "txt");
        if !(story && outcome && named) {
            found.push(path.display().to_string());
        }
    }
    nothing(&found, "a comment first, then `----` and the outcome, in a .txt file");
}
