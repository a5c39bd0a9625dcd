//! Command line of `cluster-lock`, with the options of `flock(1)`.

use std::ffi::OsString;
use std::time::Duration;

use lexopt::prelude::*;

const USAGE: &str = "\
Usage: cluster-lock [options] <name> -- <command> [<argument> ...]
  or:  cluster-lock [options] <name> -c <command line>
  or:  cluster-lock --list [--json]

Runs a command while it holds a lock, on one node of the cluster at a time.

Options:
  -x, -e, --exclusive
                     Allow no other holder of the lock (default)
  -s, --shared       Allow other shared holders at the same time
  -n, --nonblock     Fail if the lock is not free; --nowait and --nb are the same
  -w, --wait <secs>  Wait at most this long for the lock; --timeout is the same
  -E, --conflict-exit-code <number>
                     Exit status if -n or -w does not get the lock, instead of 1 and 75
  --blocked-exit-code <number>
                     Exit status instead of 75, regardless of -E
  -q, --quiet        Print nothing if another request has the lock
  -c, --command <command line>
                     Run the command line with $SHELL
  -l, --list         List holders and waiting requests of all nodes
  --json             Print one JSON value (--list)
  -V, --version      Print program version information, then exit
  -h, --help         Print this help, then exit

The command finds the number of the grant in CLUSTER_LOCK_NUMBER. Every grant has a
higher number than all earlier ones. The command is ended if the lock is lost, because
the node lost its quorum or leaves the fence domain.

The exit status is that of the command, or

  1     another request has the lock, or it was lost and the command ended with 0
  64    wrong options
  69    the lock service does not work here: see standard error
  75    no lock can be granted now, for example because a node is lost and not fenced
  126   the command cannot be run
  127   there is no such command

";

/// Action requested by the command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Call {
    /// Help or version.
    Print(String),
    List {
        json: bool,
    },
    Run(Options),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Options {
    /// Name of the lock.
    pub(super) name: String,
    pub(super) shared: bool,
    /// Time limit for the lock; zero: fail at once.
    pub(super) wait: Option<Duration>,
    /// Exit status if another request has the lock.
    pub(super) conflict: u8,
    /// Exit status if no lock can be granted.
    pub(super) blocked: u8,
    pub(super) quiet: bool,
    /// Start the command through a keeper. No option sets this.
    pub(super) has_keeper: bool,
    pub(super) command: Vec<OsString>,
}

pub(super) fn parse(arguments: Vec<OsString>) -> Result<Call, lexopt::Error> {
    let mut parser = lexopt::Parser::from_args(arguments);
    let (mut name, mut lists, mut json) = (None, false, false);
    let (mut shared, mut wait, mut quiet) = (false, None, false);
    let (mut conflict, mut blocked) = (None, None);
    let mut command = Vec::new();
    while let Some(argument) = parser.next()? {
        match argument {
            Short('x' | 'e') | Long("exclusive") => shared = false,
            Short('s') | Long("shared") => shared = true,
            Short('n') | Long("nonblock" | "nowait" | "nb") => wait = Some(Duration::ZERO),
            Short('w') | Long("wait" | "timeout") => {
                let seconds: f64 = parser.value()?.parse()?;
                wait = Some(Duration::try_from_secs_f64(seconds).map_err(|why| why.to_string())?);
            }
            Short('E') | Long("conflict-exit-code") => conflict = Some(parser.value()?.parse()?),
            Long("blocked-exit-code") => blocked = Some(parser.value()?.parse()?),
            Short('q') | Long("quiet") => quiet = true,
            Short('c') | Long("command") if command.is_empty() => {
                let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty());
                command =
                    vec![shell.unwrap_or_else(|| "/bin/sh".into()), "-c".into(), parser.value()?];
            }
            Short('l') | Long("list") => lists = true,
            Long("json") => json = true,
            Short('h') | Long("help") => return Ok(Call::Print(USAGE.to_owned())),
            Short('V') | Long("version") => {
                return Ok(Call::Print(format!("cluster-lock {}\n", env!("CARGO_PKG_VERSION"))));
            }
            Value(value) if name.is_none() && !lists => name = Some(value.string()?),
            Value(value) if !lists && command.is_empty() => {
                command.push(value);
                command.extend(parser.raw_args()?);
            }
            other @ (Short(_) | Long(_) | Value(_)) => return Err(other.unexpected()),
        }
    }
    if lists {
        return Ok(Call::List { json });
    }
    let name = name.filter(|name| !name.is_empty()).ok_or("the name of the lock is missing")?;
    if command.is_empty() {
        return Err("the command is missing".into());
    }
    let (conflict, blocked) =
        (conflict.unwrap_or(1), blocked.or(conflict).unwrap_or(super::BLOCKED));
    Ok(Call::Run(Options {
        name,
        shared,
        wait,
        conflict,
        blocked,
        quiet,
        has_keeper: false,
        command,
    }))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Call, Options, parse};

    fn words(line: &str) -> Result<Call, lexopt::Error> {
        parse(line.split_whitespace().map(Into::into).collect())
    }

    #[test]
    fn options_of_the_command_are_its_own() {
        let expected = Options {
            name: "backup".to_owned(),
            shared: true,
            wait: Some(Duration::from_millis(1500)),
            conflict: 7,
            blocked: 7,
            quiet: false,
            has_keeper: false,
            command: ["rsync", "-n", "--", "-w"].map(Into::into).to_vec(),
        };
        for line in [
            "-s -w 1.5 -E 7 backup -- rsync -n -- -w",
            "backup --shared --timeout=1.5 -E7 rsync -n -- -w",
        ] {
            assert_eq!(words(line).unwrap(), Call::Run(expected.clone()), "{line}");
        }
    }

    #[test]
    fn incomplete_command_lines_are_refused() {
        assert!(words("").is_err() && words("backup --").is_err() && words("-w x a b").is_err());
        assert!(words("backup -c").is_err() && words("backup -c true false").is_err());
        assert_eq!(words("--list --json").unwrap(), Call::List { json: true });
    }
}
