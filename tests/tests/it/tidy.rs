//! Style and architecture rules that rustfmt and clippy cannot check: file lengths, module heads,
//! and dependencies between crates. The tests only read the source code and the manifests.

use std::fs;
use std::path::{Path, PathBuf};

use self::arrows::{Crate, crates};

mod arrows;
mod cycles;
mod language;
mod layers;
pub(crate) mod limits;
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
fn no_file_is_longer_than_600_lines() {
    let long = sources().into_iter().filter_map(|source| {
        let lines = source.text.lines().count();
        (lines > 600).then(|| format!("{}: {lines} lines", source.path))
    });
    nothing(&long.collect::<Vec<_>>(), "split these files");
}

#[test]
fn the_readme_has_at_most_120_lines() {
    let readme = fs::read_to_string(root().join("README.md")).expect("it is checked in");
    let lines = readme.lines().count();
    assert!(lines <= 120, "README.md has {lines} lines: move details to a page in docs");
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

/// Functions with more than 60 lines of code, found by their indentation.
fn long_functions(source: &Source) -> Vec<String> {
    let mut found = Vec::new();
    let lines: Vec<&str> = source.text.lines().collect();
    for (index, line) in lines.iter().enumerate() {
        let code = line.trim_start();
        let indent = line.len() - code.len();
        let starts = ["fn ", "pub fn ", "const fn ", "pub const fn ", "async fn ", "pub async fn "];
        let visible = code.split_once(") fn ").is_some_and(|(vis, _)| vis.starts_with("pub("));
        if !visible && !starts.iter().any(|start| code.starts_with(start)) {
            continue;
        }
        let end = format!("{}}}", " ".repeat(indent));
        let body = lines[index..].iter().take_while(|line| **line != end);
        let body = body.filter(|line| {
            let code = line.trim();
            !code.is_empty() && !code.starts_with("//")
        });
        let expected = lines[index.saturating_sub(6)..index]
            .iter()
            .any(|line| line.contains("clippy::too_many_lines"));
        let length = body.count();
        if length > 62 && !expected {
            found.push(format!("{}:{}: {length} lines", source.path, index + 1));
        }
    }
    found
}

#[test]
fn no_function_is_longer_than_60_lines() {
    let long: Vec<String> = sources().iter().flat_map(long_functions).collect();
    nothing(&long, "split these functions");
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
        "#[ignore",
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
