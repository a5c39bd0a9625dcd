//! Plays cases: shell commands that cause a fault, show its remedy, and run the remedy.
//!
//! | line | meaning |
//! |---|---|
//! | `== FILE…: TITLE` | begins a case for remedies in these source files; `tidy` reads this |
//! | `iscsi1$ COMMAND` | the command succeeds on this host |
//! | `iscsi1! COMMAND` | the command fails |
//! | `iscsi1? COMMAND` | it is repeated until it prints the expected lines, or else succeeds |
//! | `iscsi1^ COMMAND` | the host reboots, because of this command; without one, of an earlier step |
//! | `> TEXT` | the output has this text; several of these match consecutive lines |
//! | `# TEXT` | a comment |
//!
//! An expected line with commands in backticks is a remedy, and must match up to the end of the
//! line. Later steps refer to these commands as `{1}`, `{2}` and so on, and must run all of them.

use std::collections::BTreeSet;
use std::time::Instant;

use lab::systemd::Machines;

/// File on a host with the last output of a repeated command.
const OUTPUT: &str = "/run/case-output";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mode {
    Succeeds,
    Fails,
    Repeats,
    Reboots,
}

#[derive(Debug)]
struct Step<'t> {
    host: usize,
    mode: Mode,
    command: &'t str,
    expected: Vec<&'t str>,
}

/// The commands of the last remedy.
#[derive(Default)]
struct Remedy<'t> {
    commands: Vec<&'t str>,
    /// Commands that no step has run yet.
    unused: BTreeSet<&'t str>,
}

impl<'t> Remedy<'t> {
    /// Replaces the references to commands in a step.
    fn insert_into(&mut self, step: &str) -> String {
        let mut line = step.to_owned();
        for (number, command) in (1..).zip(&self.commands) {
            let reference = format!("{{{number}}}");
            if step.contains(&reference) {
                self.unused.remove(command);
                line = line.replace(&reference, command);
            }
        }
        line
    }

    /// Continues with the commands of another remedy.
    fn replace(&mut self, commands: Vec<&'t str>) {
        assert!(self.unused.is_empty(), "the case does not run {:?}", self.unused);
        *self = Self { unused: commands.iter().copied().collect(), commands };
    }
}

/// Plays all cases of a file, one after the other.
pub(super) fn play(hosts: &mut Machines, text: &str) {
    let began = Instant::now();
    for case in text.split("\n== ") {
        let (title, steps) = case.split_once('\n').unwrap_or_default();
        println!("{:>4} s == {title}", began.elapsed().as_secs());
        let mut remedy = Remedy::default();
        for step in parse(steps) {
            let line = remedy.insert_into(step.command);
            println!("       iscsi{}: {line}", step.host + 1);
            let output = run(hosts, &step, &line);
            assert!(matches(&output, &step.expected), "{step:?} has printed:\n{output}");
            let quoted = step.expected.iter().flat_map(|line| line.split('`').skip(1).step_by(2));
            let commands: Vec<&str> = quoted.collect();
            if !commands.is_empty() {
                remedy.replace(commands);
            }
        }
        remedy.replace(Vec::new());
    }
}

fn parse(text: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(expected) = line.strip_prefix('>') {
            steps.last_mut().expect("output follows a command").expected.push(expected.trim());
            continue;
        }
        let (prompt, command) = line.split_once(' ').unwrap_or((line, ""));
        let (name, sign) = prompt.split_at(prompt.len() - 1);
        let mode = match sign {
            "$" => Mode::Succeeds,
            "!" => Mode::Fails,
            "?" => Mode::Repeats,
            "^" => Mode::Reboots,
            _ => panic!("unknown prompt: {line}"),
        };
        let number = name.strip_prefix("iscsi").and_then(|number| number.parse::<usize>().ok());
        let host = number.unwrap_or_else(|| panic!("unknown host: {line}")) - 1;
        steps.push(Step { host, mode, command, expected: Vec::new() });
    }
    steps
}

/// Runs the command of a step, and returns its stdout and stderr.
fn run(hosts: &mut Machines, step: &Step<'_>, line: &str) -> String {
    // The remedies name packages in the current directory.
    let line = format!("cd /root/1; ({line}) 2>&1");
    match step.mode {
        Mode::Succeeds | Mode::Fails => run_once(hosts, step, &line),
        Mode::Repeats => repeat(hosts, step, &line),
        Mode::Reboots => {
            if !step.command.is_empty() {
                // The shutdown may kill the command.
                let _ = hosts.run(step.host, &line);
            }
            hosts.boot_again(step.host);
            String::new()
        }
    }
}

fn run_once(hosts: &Machines, step: &Step<'_>, line: &str) -> String {
    let ran = hosts.run(step.host, line);
    let is_expected = (ran.code == Some(0)) == (step.mode == Mode::Succeeds);
    let journal = || hosts.run(step.host, "journalctl --no-pager -n 30").stdout;
    assert!(is_expected, "{step:?} ended with {:?}:\n{}\n{}", ran.code, ran.stdout, journal());
    ran.stdout
}

fn repeat(hosts: &Machines, step: &Step<'_>, line: &str) -> String {
    if step.expected.is_empty() {
        hosts.until(step.host, line);
        return String::new();
    }
    let search = |text: &&str| {
        format!("grep -qF -- '{}' {OUTPUT}", text.replace('`', "").replace('\'', r"'\''"))
    };
    let searches: Vec<String> = step.expected.iter().map(search).collect();
    hosts.until(step.host, &format!("{line} | tee {OUTPUT}; {}", searches.join(" && ")));
    hosts.run_ok(step.host, &format!("cat {OUTPUT}"))
}

/// Whether consecutive lines of the output have the expected texts.
fn matches(output: &str, expected: &[&str]) -> bool {
    let has = |(line, text): (&&str, &&str)| {
        if text.contains('`') {
            line.ends_with(&text.replace('`', ""))
        } else {
            line.contains(text)
        }
    };
    let lines: Vec<&str> = output.lines().collect();
    expected.is_empty()
        || lines.windows(expected.len()).any(|lines| lines.iter().zip(expected).all(has))
}

#[test]
#[ignore = "root"]
fn a_remedy_matches_only_below_its_problem_and_up_to_the_end_of_the_line() {
    let expected = ["is down", "run `start a`"];
    assert!(matches("a is down\n  run start a\n", &expected));
    assert!(!matches("a is down\n  run start a --force\n", &expected));
    assert!(!matches("a is down\nb is slow\n  run start a\n", &expected));
}

#[test]
#[ignore = "root"]
#[should_panic = "the case does not run {\"second\"}"]
fn a_case_must_run_every_command_of_a_remedy() {
    let mut remedy = Remedy::default();
    remedy.replace(vec!["first", "second"]);
    assert_eq!(remedy.insert_into("{1} --now"), "first --now");
    remedy.replace(Vec::new());
}
