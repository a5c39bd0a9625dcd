//! Recognizes a shell script that only checks something, such as a `track_script` of keepalived.
//!
//! Its status is 0 after a stop. That is also true for a daemon that has not stopped, so no
//! sequence of exit statuses separates the two. Only the text can: if `start` and `stop` each do
//! nothing, or run the same code as `status`, the script owns nothing that could run twice. Every
//! node runs `status` anyway. Any construct that is not understood here counts against the script.

use std::fs::File;
use std::io::Read;
use std::iter::Peekable;
use std::path::Path;
use std::str::Chars;

/// A longer script is not examined, bytes.
const MAX_SIZE: u16 = u16::MAX;

const SHELLS: [&str; 3] = ["sh", "bash", "dash"];

/// Words that can read the arguments, or run code that is not in the text.
const OPAQUE: [&str; 10] =
    [".", "source", "eval", "getopts", "shift", "for", "select", "trap", "alias", "case"];

/// Commands without an effect.
const IDLE: [&str; 7] = ["", ":", "true", "/bin/true", "exit", "exit 0", "exit $?"];

/// Whether `start` and `stop` of this script provably do nothing that `status` does not.
pub(super) fn is_check(file: &Path) -> bool {
    let mut text = Vec::new();
    let size = File::open(file).and_then(|it| it.take(MAX_SIZE.into()).read_to_end(&mut text));
    size.is_ok_and(|it| it < usize::from(MAX_SIZE)) && only_checks(&String::from_utf8_lossy(&text))
}

/// Whether the first line selects a shell, with no other options than those for errors and traces.
fn is_shell(line: &str) -> bool {
    let mut words = line.strip_prefix("#!").unwrap_or_default().split_whitespace();
    let program = words.find(|it| !it.ends_with("/env")).and_then(|it| it.rsplit('/').next());
    let is_option = |it: &str| {
        it.strip_prefix('-').is_some_and(|it| it.trim_matches(['e', 'u', 'x']).is_empty())
    };
    program.is_some_and(|it| SHELLS.contains(&it)) && words.all(is_option)
}

fn only_checks(text: &str) -> bool {
    let (first, body) = text.split_once('\n').unwrap_or_default();
    let Some(words) = words(body).filter(|_| is_shell(first)) else { return false };
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let is_switch = |it: &[&str]| matches!(it, ["case", "$1" | "\"$1\"" | "\"${1}\"", "in"]);
    let Some(begin) = words.windows(3).position(is_switch) else { return ignores_action(&words) };
    let (before, rest) = (&words[..begin], &words[begin + 3..]);
    let Some(end) = rest.iter().position(|word| *word == "esac") else { return false };
    let branches = rest[..end].split(|word| *word == ";;").filter(|it| !is_blank(it)).map(branch);
    let Some(branches) = branches.collect::<Option<Vec<_>>>() else { return false };
    let of = |action: &str| {
        branches.iter().position(|(names, _)| names.contains(&action) || names.contains(&"*"))
    };
    let is_harmless = |action: &str| {
        of(action).is_none_or(|at| {
            is_idle(branches[at].1) || Some(at) == of("status") && ignores_action(branches[at].1)
        })
    };
    ignores_action(before)
        && is_idle(&rest[end + 1..])
        && is_harmless("start")
        && is_harmless("stop")
}

/// The patterns and the commands of a branch of `case`.
fn branch<'w>(words: &'w [&'w str]) -> Option<(Vec<&'w str>, &'w [&'w str])> {
    let end = words.iter().position(|word| *word == ")")?;
    let names = words[..end].iter().copied().filter(|word| ![";", "|", "("].contains(word));
    let names: Vec<&str> = names.collect();
    let is_plain = |it: &&str| *it == "*" || it.chars().all(|it| it.is_alphanumeric() || it == '-');
    let commands = &words[end + 1..];
    // A nested `case` would confuse the search for the end of the branch.
    (names.iter().all(is_plain) && !commands.contains(&"case")).then_some((names, commands))
}

fn is_blank(words: &[&str]) -> bool {
    words.iter().all(|word| *word == ";")
}

fn is_idle(words: &[&str]) -> bool {
    words.split(|word| *word == ";").all(|command| IDLE.contains(&command.join(" ").as_str()))
}

/// Whether this code runs in the same way for every action.
fn ignores_action(words: &[&str]) -> bool {
    let is_variable = |rest: &str| {
        let name = rest.strip_prefix('{').unwrap_or(rest);
        rest.starts_with(['?', '0'])
            || name.starts_with(|it: char| it.is_ascii_alphabetic() || it == '_')
    };
    words.iter().all(|word| {
        let is_opaque = OPAQUE.contains(&word.replace(['"', '\'', '\\'], "").as_str());
        !is_opaque && !word.contains("BASH_") && word.split('$').skip(1).all(is_variable)
    })
}

/// Splits shell code into words and operators. Quotes stay, comments are dropped, and a line break
/// becomes `;`. `None` for unbalanced quotes, quotes with escapes, here-documents and branches that
/// fall through.
fn words(code: &str) -> Option<Vec<String>> {
    if ["<<", ";&"].iter().any(|it| code.contains(it)) {
        return None;
    }
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut letters = code.chars().peekable();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None | Some('"'), '\\') => match letters.next()? {
                '\n' => {}
                escaped => word.extend([letter, escaped]),
            },
            (None, '$') if letters.peek() == Some(&'\'') => return None,
            (None | Some('"'), '$') if letters.next_if_eq(&'(').is_some() => {
                word.push_str(substitution(&mut letters, ')')?);
            }
            (None | Some('"'), '`') => word.push_str(substitution(&mut letters, '`')?),
            (Some(open), _) => {
                word.push(letter);
                quote = quote.filter(|_| letter != open);
            }
            (None, '"' | '\'') => {
                word.push(letter);
                quote = Some(letter);
            }
            (None, '#') if word.is_empty() => while letters.next_if(|it| *it != '\n').is_some() {},
            (None, ' ' | '\t' | '\n' | ';' | '|' | '&' | '(' | ')') => {
                words.push(std::mem::take(&mut word));
                words.push(match letter {
                    ' ' | '\t' => String::new(),
                    ';' if letters.next_if_eq(&';').is_some() => ";;".to_owned(),
                    '\n' => ";".to_owned(),
                    operator => operator.to_string(),
                });
            }
            (None, _) => word.push(letter),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    quote.is_none().then_some(words)
}

/// Reads a command substitution up to its `end`, and returns a variable in its place: `$1` if it
/// may depend on the action. `None` if its end is uncertain.
fn substitution(letters: &mut Peekable<Chars<'_>>, end: char) -> Option<&'static str> {
    let code: String = std::iter::from_fn(|| letters.next_if(|it| *it != end)).collect();
    letters.next().filter(|_| !code.contains(['(', '`', '#', '\\']))?;
    let words = words(&code)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Some(if ignores_action(&words) { "${output}" } else { "$1" })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::only_checks;

    /// Scripts that only check. `run` stands for any program.
    const CHECKS: [&str; 7] = [
        "# Calls `curl`.\nrun test \"$(run curl -w '%{http_code}' \"$URL\")\" = 200",
        "code=`run curl a`; case $1 in status) run test \"$code\" $0;; esac",
        "case $1 in start|status) run ping -q -c1 -W1 10.0.0.1;; esac",
        "run ping 10.0.0.1",
        "GW=10.0.0.1 # the router's address\ncase \"$1\" in\n  start | stop) exit 0 ;;\n  status)\n \
         run ping \"$GW\" || exit 3\n ;;\n *) run echo \"usage: $0\"; exit 2 ;;\nesac\nexit $?\n",
        "check() { run curl 'http://a/;;)'; }\ncase $1 in stop) :;; *) check;; esac",
        "case $1 in (status) run pidof \"$1\"; esac",
    ];

    /// Scripts whose start or stop does something of its own.
    const SERVERS: [&str; 15] = [
        "run ctl \"$(echo \"$1\")\"",
        "run ctl `eval 'echo $'1`",
        "run ctl \"$(echo ')' \"#\" $1)\"",
        "case $1 in start) run daemon;; status) run pidof;; esac",
        "case $1 in start|status) run pidof;; stop) run kill;; esac",
        "case $1 in start|status) run ctl $1;; esac",
        "case $1 in status) run pidof;; *) run daemon;; esac",
        "case $1 in status) run pidof; exit;; esac; run daemon",
        "case $1 in sta*t) run daemon;; start|status) run pidof;; esac",
        "action=$1; case $1 in *) run ctl $action;; esac",
        "run ctl \"$@\"",
        "for action; do run ctl $action; done",
        "eval 'run ctl $'1",
        "case $1 in start) case a in b) ;; status) ;; *) run daemon;; esac;; esac",
        "case $1 in # status) ;;\n start) run daemon;; esac",
    ];

    /// The shell is the oracle: whether start and stop run nothing, or the same as the status.
    fn behaves_as_a_check(code: &str) -> bool {
        let script = format!("run() {{ echo \"$@\"; }}\n{code}");
        let [start, stop, status] = ["start", "stop", "status"].map(|action| {
            Command::new("sh").args(["-c", &script, "name", action]).output().unwrap().stdout
        });
        [start, stop].iter().all(|it| it.is_empty() || *it == status)
    }

    #[test]
    fn only_a_script_without_its_own_start_and_stop_is_a_check() {
        let cases = CHECKS.map(|it| (it, true)).into_iter().chain(SERVERS.map(|it| (it, false)));
        for (code, expected) in cases {
            assert_eq!(behaves_as_a_check(code), expected, "{code}");
            for shell in ["/bin/sh", " /bin/bash -eu", "/usr/bin/env bash"] {
                assert_eq!(only_checks(&format!("#!{shell}\n{code}")), expected, "{code}");
            }
        }
    }

    #[test]
    fn code_that_is_not_in_the_text_is_no_check() {
        for text in [
            "#!/bin/sh\n. /lib/init/init-d-script",
            "#!/bin/sh /lib/init/init-d-script\nDAEMON=/usr/sbin/a",
            "#!/usr/bin/env /lib/init/init-d-script\nDAEMON=/usr/sbin/a",
            "#!/usr/bin/python3\nmain()",
            "ping 10.0.0.1",
        ] {
            assert!(!only_checks(text), "{text}");
        }
    }
}
