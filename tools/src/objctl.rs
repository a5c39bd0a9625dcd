//! `corosync-objctl`: lists, tracks and changes the objects and keys of the daemon on this node,
//! like the tool of Corosync 1.
//!
//! Changes of the configuration apply to all nodes or to none. A file given with `-p` is checked
//! first: if one line is invalid, nothing is written.
//!
//! With `--json`, a listing is one object on one line: `objects`, a list of `path` (siblings are
//! numbered), `object` (the id) and `keys`; and `keys`, a list of `path` and `value`. Tracking
//! prints one object per event. A change prints `done`, and for the configuration also
//! `config_version`, `warnings` and `unwritten`. A failure prints `error`.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, also if a path matches nothing |
//! | 1 | failed, refused, or usage error |

mod change;
pub(crate) mod file;
mod list;
mod track;

use std::io::{self, Write};
use std::os::fd::BorrowedFd;
use std::path::PathBuf;

use client::{Connection, Error, Reloaded};
use serde_json::json;

pub use crate::cman::Environment;
use crate::getopt::{Argument, Grammar, Opt, Scanner};

const NAME: &str = "corosync-objctl";

const GRAMMAR: Grammar = Grammar {
    short: "hacdtwnvbp:",
    long: &[
        ("json", Argument::None),
        ("socket", Argument::Required),
        ("run-dir", Argument::Required),
    ],
};

/// Message of Corosync for a missing daemon.
const NO_DAEMON: &str = "Failed to initialize the objdb API. Error 6";

const NO_PATH: &str = "Expected an object path after options";

const USAGE: &str = "\
Usage: corosync-objctl [-a] [-b] [PATH...]
  or:  corosync-objctl -c|-d|-n|-t|-w PATH...
  or:  corosync-objctl -p FILE

Shows and changes the configuration and the state of the daemon on this node.

A path is A.B.C. If several objects have this name, it means all of them, and
A.B.C[2] only the second. Without a path, everything except
internal_configuration is listed.

Options:
  -a           list internal_configuration too
  -b           print the bytes of binary values
  -c A.B       create objects that do not exist
  -n A.B.k=v   create another object B in A, with a key
  -w A.B.k=v   write a key, and create it if it does not exist
  -d A.B[.k]   delete an object with its descendants, or a key
  -t A.B       print changes of an object and its descendants, until q or the
               end of the input
  -p FILE      write the lines k=v of a file; # starts a comment
  -v           accepted, without effect
  --json       print JSON
  --socket S   socket of the daemon
  --run-dir D  directory of that socket
  -h           print this help

All changes of the configuration (cluster, totem, logging, uidgid) in one
command become one new version, which all nodes apply or none, and write to
their files. The state (runtime) cannot be changed.
";

/// The message on stderr.
#[derive(Debug)]
struct Failure(String);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::NotRunning(socket) => {
                Self(format!("{NO_DAEMON} (no daemon answers on {})", socket.display()))
            }
            Error::PermissionDenied(_)
            | Error::Lost
            | Error::TimedOut
            | Error::Refused { .. }
            | Error::Protocol(_)
            | Error::Frame(_)
            | Error::Overrun(_)
            | Error::System(_) => Self(format!("{NAME}: {error}")),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self(format!("{NAME}: {error}"))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Action {
    #[default]
    List,
    Create,
    New,
    Write,
    Delete,
    Track,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Options {
    action: Action,
    all: bool,
    binary: bool,
    json: bool,
    file: Option<PathBuf>,
    socket: Option<PathBuf>,
    paths: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Parsed {
    Usage,
    Run(Options),
}

/// Runs the command and returns its exit status. Tracking ends when `input` is closed.
pub fn run(
    arguments: &[String],
    environment: &Environment,
    input: BorrowedFd<'_>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let json = arguments.iter().any(|word| word == "--json");
    let done = execute(arguments, environment, input, out, err);
    let Err(Failure(text)) = done else { return 0 };
    // An error of stderr cannot be reported anywhere.
    let _ = writeln!(err, "{text}");
    if json {
        let _ = writeln!(out, "{}", json!({ "error": text }));
    }
    1
}

fn execute(
    arguments: &[String],
    environment: &Environment,
    input: BorrowedFd<'_>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let options = match parse(arguments)? {
        Parsed::Usage => return Ok(out.write_all(USAGE.as_bytes())?),
        Parsed::Run(options) => options,
    };
    let lines = options.file.as_deref().map(file::read).transpose()?;
    let socket = options.socket.clone().unwrap_or_else(|| environment.socket());
    let mut daemon = Connection::open(&socket, NAME)?;
    if let Some(lines) = lines {
        let reloaded = change::write_keys(&mut daemon, &lines)?;
        return print_result(&options, reloaded, out, err);
    }
    match options.action {
        Action::List => list::run(&options, &mut daemon, out),
        Action::Track => track::run(&options, &mut daemon, input, out),
        Action::Create | Action::New | Action::Write | Action::Delete => {
            let reloaded = change::run(options.action, &mut daemon, &options.paths)?;
            print_result(&options, reloaded, out, err)
        }
    }
}

fn print_result(
    options: &Options,
    reloaded: Option<Reloaded>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let mut answer = json!({ "done": true });
    if let Some(Reloaded { version, warnings, unwritten, difference: _ }) = reloaded {
        if let Some(why) = &unwritten {
            let what = format!(
                "version {version} is active, but its file is not written yet: \
                                {why}"
            );
            writeln!(err, "{NAME}: {what}")?;
        }
        warnings.iter().try_for_each(|warning| writeln!(err, "{warning}"))?;
        answer["config_version"] = json!(version);
        answer["warnings"] = json!(warnings);
        answer["unwritten"] = json!(unwritten);
    }
    if options.json {
        writeln!(out, "{answer}")?;
    }
    Ok(())
}

fn parse(arguments: &[String]) -> Result<Parsed, Failure> {
    let mut scanner = Scanner::new(GRAMMAR, arguments);
    let mut options = Options::default();
    let mut wrong = None;
    loop {
        match scanner.next() {
            Ok(None) => break,
            Ok(Some(Opt::Short('h', _))) => return Ok(Parsed::Usage),
            Ok(Some(option)) => take(option, &mut options),
            Err(why) => wrong = wrong.or(Some(format!("{NAME}: {why}"))),
        }
    }
    options.paths = scanner.operands().into_iter().map(str::to_owned).collect();
    // Corosync reports a wrong option and also checks the paths.
    let plain = arguments.iter().all(|word| word.starts_with("--"));
    let lists_all = options.action == Action::List && (options.all || plain);
    let nothing = options.paths.is_empty() && options.file.is_none() && !lists_all;
    match (wrong, nothing) {
        (Some(wrong), true) => Err(Failure(format!("{wrong}\n{NO_PATH}"))),
        (Some(wrong), false) => Err(Failure(wrong)),
        (None, true) => Err(Failure(NO_PATH.to_owned())),
        (None, false) => Ok(Parsed::Run(options)),
    }
}

fn take(option: Opt, options: &mut Options) {
    match option {
        Opt::Short('a', _) => options.all = true,
        Opt::Short('b', _) => options.binary = true,
        Opt::Short('c', _) => options.action = Action::Create,
        Opt::Short('n', _) => options.action = Action::New,
        Opt::Short('w', _) => options.action = Action::Write,
        Opt::Short('d', _) => options.action = Action::Delete,
        Opt::Short('t', _) => options.action = Action::Track,
        Opt::Short('p', file) => options.file = file.map(PathBuf::from),
        Opt::Long("json", _) => options.json = true,
        Opt::Long("socket", socket) => options.socket = socket.map(PathBuf::from),
        Opt::Long("run-dir", dir) => {
            options.socket = dir.map(|dir| PathBuf::from(dir).join(crate::cman::SOCKET));
        }
        // `-v` is accepted for old scripts.
        Opt::Short(..) | Opt::Long(..) => {}
    }
}

#[cfg(test)]
mod tests;
