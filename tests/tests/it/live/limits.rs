//! Each limit of `docs/limits.md` is exceeded by one, with the real programs.

mod clients;

use std::collections::BTreeSet;
use std::process::Command;

use lab::Lab;

use super::gate;
use crate::tidy::limits;

/// A case of `limits/cases.txt`, whose head describes the format.
struct Case {
    limit: &'static str,
    script: &'static str,
    last_line: &'static str,
}

fn cases() -> impl Iterator<Item = Case> {
    super::script("limits/cases.txt").split("\n== ").skip(1).map(|case| {
        let (rest, last_line) = case.trim_end().rsplit_once('\n').expect("a case has a result");
        let (limit, script) = rest.split_once('\n').unwrap_or((rest, ""));
        Case { limit, script, last_line }
    })
}

/// Runs a case. Returns what is wrong.
fn fault(lab: &Lab, Case { limit, script, last_line }: &Case, max: u64) -> Option<String> {
    let run = |size: u64| {
        let (dir, functions) = (lab.scratch().display(), super::script("limits/functions.sh"));
        let ran = lab.run(0, &format!("cd '{dir}'; N={size}; exec 2>&1\n{functions}\n{script}"));
        (ran.code == Some(0), ran.stdout.chars().take(2000).collect::<String>())
    };
    let (kind, text) = last_line.split_once(' ').filter(|(kind, _)| *kind != "=")?;
    if let Some((false, output)) = (kind == ">").then(|| run(max)) {
        return Some(format!("{limit}: {max} is refused: {output}\n"));
    }
    let (is_accepted, output) = run(max + 1);
    let is_right = is_accepted == (kind == "~") && output.contains(text);
    (!is_right).then(|| format!("{limit}: expected {last_line}, got: {output}\n"))
}

#[test]
#[ignore = "root"]
fn every_limit_has_a_case() {
    let own = cases().map(|it| it.limit).chain(clients::CASES.iter().map(|it| it.0));
    let stated = limits::all();
    assert_eq!(own.collect::<BTreeSet<_>>(), stated.keys().map(String::as_str).collect());
    for name in cases().filter_map(|it| it.last_line.strip_prefix("= ")) {
        let mut grep = Command::new("grep");
        grep.args(["-rqF", "--include=*.rs", "--exclude-dir=target", &format!("fn {name}(")]);
        let found = grep.arg(super::packages::SOURCE).status().expect("grep is installed");
        assert!(found.success(), "there is no test {name}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn commands_refuse_input_just_above_a_limit() {
        let lab = gate::hosts(None);
        let (_rack, stated) = (gate::start(&lab), limits::all());
        let faults: String = cases().filter_map(|it| fault(&lab, &it, stated[it.limit])).collect();
        assert!(faults.is_empty(), "{faults}");
    }
}
