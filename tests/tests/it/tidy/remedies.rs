//! Every command that `cluster`, its health checks and the log of `clusterd` recommend is run by a
//! live test, in the state in which it is shown.
//!
//! A new remedy with a command gets a case in a file of `live/remedies`, which this rule reads. If
//! another live test runs the command, the remedy gets a row in `tables.rs` instead.

mod tables;

use std::fs;

use self::tables::{NO_REMEDIES, NOT_TESTED, TESTED};
use super::{nothing, root, sources, walk};

/// Source files with remedies.
const FILES: [&str; 8] = [
    "daemon/src/",
    "tools/control/src/witness/",
    "managers/health/src/",
    "managers/memroot/src/prepare.rs",
    "managers/memroot/src/report.rs",
    "quorum/src/",
    "daemon/stack/src/",
    "tools/src/cluster",
];

/// Parts of these with help texts, and with lists of commands that do not depend on a state.
const SKIPPED: [&str; 4] = ["/demo", "/options.rs", "cluster/pcs.rs", "cluster/report/node.rs"];

/// Beginnings of commands.
const COMMANDS: [&str; 25] = [
    "apt install",
    "ccs_",
    "chmod ",
    "clustat",
    "clusvcadm ",
    "cman_",
    "corosync-cfgtool ",
    "corosync-keygen",
    "corosync-objctl ",
    "corosync-qdevice-tool",
    "corosync-quorumtool",
    "df ",
    "fence_tool ",
    "journalctl ",
    "mount -o",
    "mv /",
    "nft ",
    "pcs ",
    "scp ",
    "ss -",
    "ssh {",
    "sysctl ",
    "systemctl ",
    "tail ",
    "timedatectl ",
];

/// Subcommands of `cluster`.
const SUBCOMMANDS: &str = "accept add adopt alert check config engine fence files invite join key \
                           maintenance reboot remove replace service setup standby start stop \
                           unstandby upgrade witness";

/// The text of a remedy that a case runs, with the source files that the case names.
struct Quote {
    files: Vec<String>,
    text: String,
}

fn has_command(text: &str) -> bool {
    let is_subcommand = |rest: &str| {
        let word = rest.split(|letter: char| !letter.is_ascii_alphabetic()).next();
        SUBCOMMANDS.split(' ').any(|name| Some(name) == word)
    };
    COMMANDS.iter().any(|command| text.contains(command))
        || text.split("cluster ").skip(1).any(is_subcommand)
}

/// The string literals of a source text, without its tests and comments.
fn literals(text: &str) -> Vec<String> {
    let text = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default().replace("'\"'", "");
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code: String = code.map(|line| format!("{line}\n")).collect();
    let (mut found, mut literal, mut letters) = (Vec::new(), None::<String>, code.chars());
    while let Some(letter) = letters.next() {
        match (letter, &mut literal) {
            ('"', None) => literal = Some(String::new()),
            ('"', Some(_)) => found.extend(literal.take()),
            ('\\', Some(text)) => match letters.next() {
                // A line that continues loses its indentation.
                Some('\n') => {
                    let rest = letters.as_str().trim_start();
                    letters = rest.chars();
                }
                escaped => text.extend(escaped),
            },
            (_, Some(text)) => text.push(letter),
            (_, None) => {}
        }
    }
    found
}

/// All texts with a command, with their files.
fn remedies() -> Vec<(String, String)> {
    let files = sources().into_iter().filter(|source| {
        let is_skipped = SKIPPED.iter().any(|part| source.path.contains(part));
        !source.is_test() && !is_skipped && FILES.iter().any(|file| source.path.starts_with(file))
    });
    let all = files.flat_map(|source| {
        literals(&source.text).into_iter().map(move |text| (source.path.clone(), text))
    });
    all.filter(|(_, text)| has_command(text)).collect()
}

/// The remedies in the cases of `live/remedies`. A case runs the commands in backticks, so a line
/// with other commands does not count.
fn quotes() -> Vec<Quote> {
    let mut paths = Vec::new();
    walk(&root().join("tests/tests/it/live/remedies"), &mut paths);
    paths.retain(|path| path.extension().is_some_and(|kind| kind == "txt"));
    let (mut quotes, mut files) = (Vec::new(), Vec::new());
    for path in paths {
        for line in fs::read_to_string(path).expect("cases are text").lines() {
            if let Some((names, _)) = line.strip_prefix("== ").and_then(|it| it.split_once(':')) {
                files = names.split(' ').map(|name| format!("/{name}")).collect();
            }
            if line.starts_with("> ") && !line.split('`').step_by(2).any(has_command) {
                quotes.push(Quote { files: files.clone(), text: line.replace('`', "") });
            }
        }
    }
    quotes
}

/// Whether the cases of a file quote all parts of a format string that have a command.
fn is_quoted(path: &str, text: &str, quotes: &[Quote]) -> bool {
    let of_file = |quote: &&Quote| quote.files.iter().any(|file| path.ends_with(file));
    let is_there = |part: &str| quotes.iter().filter(of_file).any(|it| it.text.contains(part));
    // Only the opening brace of a placeholder is kept, which is part of `ssh {`.
    let parts = text.split('}').map(|part| part.find('{').map_or(part, |at| &part[..=at]));
    parts.filter(|part| has_command(part)).all(|part| is_there(part.trim_end_matches('{')))
}

#[test]
fn every_recommended_command_has_a_live_test() {
    let (remedies, quotes) = (remedies(), quotes());
    let tested = TESTED.iter().flat_map(|(_, rows)| rows.iter());
    let untested = NOT_TESTED.iter().flat_map(|(_, rows)| rows.iter());
    let rows: Vec<&(&str, &str)> = tested.chain(untested).chain(NO_REMEDIES).collect();
    let describes = |(file, part): &(&str, &str), (path, text): &(String, String)| {
        path.ends_with(file) && text.contains(part)
    };
    let unknown = remedies.iter().filter(|it| !rows.iter().any(|row| describes(row, it)));
    let unknown = unknown.filter(|(path, text)| !is_quoted(path, text, &quotes));
    let unknown: Vec<String> = unknown.map(|(path, text)| format!("{path}: {text}")).collect();
    nothing(&unknown, "add a case to live/remedies, or a row to tidy/remedies/tables.rs");
    let old = rows.iter().filter(|row| !remedies.iter().any(|it| describes(row, it)));
    let old: Vec<String> = old.map(|(file, part)| format!("{file}: {part}")).collect();
    nothing(&old, "no remedy has these texts any more");
    let tests = sources().into_iter().filter(|source| source.path.contains("/it/live/"));
    let tests: String = tests.map(|source| source.text).collect();
    let is_missing = |name: &&str| !tests.contains(&format!("fn {name}("));
    let missing = TESTED.iter().map(|(name, _)| *name).filter(is_missing);
    nothing(&missing.map(str::to_owned).collect::<Vec<_>>(), "these live tests do not exist");
}

/// Live tests run the advice of the Debian package.
#[test]
fn both_package_formats_give_the_same_advice_after_an_upgrade() {
    let [deb, rpm] = ["debian/clusterd.postinst", "packaging/clusterd.spec"].map(|path| {
        let text = fs::read_to_string(root().join(path)).expect("it is text");
        let is_advice =
            |line: &&str| line.contains("not restarted") || line.contains("new release");
        Vec::from_iter(text.lines().filter(is_advice).map(|line| line.trim().to_owned()))
    });
    assert_eq!(deb, rpm);
    assert!(deb[0].contains("Pacemaker") && deb[1].contains("cluster upgrade"), "{deb:?}");
}

#[test]
fn a_quote_covers_only_its_own_text_in_its_own_file() {
    let text = "> run ssh node2 once".to_owned();
    let quotes = [Quote { files: vec!["/remote.rs".to_owned()], text }];
    assert!(is_quoted("src/remote.rs", "run ssh {host} once", &quotes));
    assert!(!is_quoted("src/check.rs", "run ssh {host} once", &quotes));
    assert!(!is_quoted("src/remote.rs", "run ssh {host} once, then cluster check", &quotes));
}
