//! The same commands run on a cluster of the last release and on a current one. Their output and
//! exit statuses may differ only as `last_release/corrections.txt` lists.
//!
//! A JSON object may have further fields, and a help text further options and commands.

use std::collections::BTreeSet;
use std::path::Path;

use lab::Lab;
use serde_json::Value;

use super::{gate, script};

fn commands() -> impl Iterator<Item = &'static str> {
    script("last_release/commands.txt")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Replaces the parts that differ between two runs: paths, times and counters.
fn normal(lab: &Lab, line: &str) -> String {
    let line = line.replace(&*lab.scratch().to_string_lossy(), "DIR");
    let line = lab::normalize::normal(&line).replace(" min", " s");
    let words: Vec<&str> = line.split_whitespace().collect();
    let word = |(at, word): (usize, &&str)| {
        let unit = words.get(at + 1).map_or("", |it| it.trim_end_matches([',', ')', ';', ':']));
        let is_time = word.matches(':').count() == 2 && word.len() == "00:00:00".len();
        let varies = ["s", "ms", "µs"].contains(&unit) || is_time;
        if varies && word.contains(|it: char| it.is_ascii_digit()) { "#" } else { word }.to_owned()
    };
    words.iter().enumerate().map(word).collect::<Vec<_>>().join(" ")
}

/// Whether a line only reports a wait, which depends on the speed of the host.
fn is_progress(command: &str, line: &str) -> bool {
    let queries = ["status", "show", "list", "check", "log", "--dry-run", "memory-root", "engine"];
    let is_query = command.split(' ').any(|word| queries.contains(&word));
    let is_wait = line.starts_with("waiting until ") || line.starts_with("  ");
    command.starts_with("cluster ") && !is_query && is_wait
}

/// One line for each field. Numbers are times and counters, so only their type is compared.
fn fields(path: &str, value: &Value, lines: &mut Vec<String>) {
    match value {
        Value::Object(all) => {
            all.iter().for_each(|it| fields(&format!("{path}.{}", it.0), it.1, lines));
        }
        Value::Array(all) => all.iter().for_each(|it| fields(&format!("{path}[]"), it, lines)),
        Value::Number(_) => lines.push(format!("{path} = #")),
        Value::Null | Value::Bool(_) | Value::String(_) => lines.push(format!("{path} = {value}")),
    }
}

/// The lines that each command prints, with its exit status. The last ones are those of the help.
fn transcript(programs: Option<&Path>) -> Vec<Vec<String>> {
    let lab = gate::hosts(programs);
    let _rack = gate::start(&lab);
    let run = |command: &str| {
        let ran = lab.run(0, &format!("cd '{}'\n{command}", lab.scratch().display()));
        let mut lines = vec![format!("exit status {}", ran.code.unwrap_or(-1))];
        for line in ran.stdout.lines().filter(|line| !is_progress(command, line)) {
            match serde_json::from_str(line) {
                Ok(object @ (Value::Object(_) | Value::Array(_))) => {
                    fields("", &object, &mut lines);
                }
                Ok(_) | Err(_) => lines.push(line.to_owned()),
            }
        }
        lines.extend(ran.stderr.lines().map(|line| format!("stderr: {line}")));
        lines.iter().map(|line| normal(&lab, line)).collect()
    };
    commands().chain([script("last_release/help.sh")]).map(run).collect()
}

/// The removed and the added lines. Lines in another order are both.
fn difference(old: &[String], new: &[String]) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), new);
    let added = |some: &[String]| some.iter().map(|it| format!("+ {it}")).collect::<Vec<_>>();
    for line in old {
        if let Some(at) = rest.iter().position(|it| it == line) {
            lines.extend(added(&rest[..at]));
            rest = &rest[at + 1..];
        } else {
            lines.push(format!("- {line}"));
        }
    }
    lines.extend(added(rest));
    lines.retain(|line| !line.starts_with("+ ."));
    lines
}

#[test]
#[ignore = "root"]
fn all_commands_print_the_same_as_in_the_last_release() {
    let former = lab::old_release::former();
    let (mut new, mut old) = std::thread::scope(|scope| {
        let old = scope.spawn(|| transcript(Some(&former.programs)));
        (transcript(None), old.join().expect("the commands have run"))
    });
    let [old_help, new_help] =
        [&mut old, &mut new].map(|it| BTreeSet::from_iter(it.pop().expect("it has the help")));

    let mut found = Vec::new();
    for (command, (old, new)) in commands().zip(old.iter().zip(&new)) {
        let lines = difference(old, new);
        found.extend((!lines.is_empty()).then(|| format!("$ {command}\n{}", lines.join("\n"))));
    }
    let listed = script("last_release/corrections.txt").split("\n\n").skip(1).map(|entry| {
        let (reason, rest) = entry.trim_end().split_once("\n$ ").expect("it has a command");
        assert!(reason.starts_with("# "), "{rest} has no reason");
        format!("$ {rest}")
    });
    let (found, listed): (BTreeSet<String>, BTreeSet<String>) =
        (found.into_iter().collect(), listed.collect());
    let [unlisted, obsolete] = [found.difference(&listed), listed.difference(&found)]
        .map(|entries| entries.cloned().collect::<Vec<_>>().join("\n\n"));
    assert!(found == listed, "not in corrections.txt:\n{unlisted}\n\nonly there:\n{obsolete}");

    assert_eq!(Vec::from_iter(old_help.difference(&new_help)), [""; 0], "the help has lost these");
    let offered = old_help.iter().filter_map(|line| line.strip_prefix("command "));
    let is_missing = |name: &&str| !commands().any(|it| it.contains(*name));
    assert_eq!(Vec::from_iter(offered.filter(is_missing)), [""; 0], "these are not compared");
}
