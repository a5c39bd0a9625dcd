//! `ccs_tool`: creates, edits and queries `cluster.conf` without a daemon.
//!
//! Edits keep comments and layout, and replace the file atomically. As in CMAN, an edit may make
//! the configuration invalid; each new error causes a warning. `--json` prints one object on one
//! line:
//!
//! | command | object |
//! |---|---|
//! | `lsnode` | `cluster`, `config_version`, `multicast`, `nodes` (`name`, `votes`, `nodeid`, `altname`, `fence`) |
//! | `lsfence` | `fence_devices` (`name`, `agent`, `properties`) |
//! | `query` | `answers`, a list |
//! | `explain` | `elements` (`element`, `attributes`, `others`) |
//! | edits | `file`, `config_version` |
//! | on failure | `error` |
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, or the help was printed, also after a usage error |
//! | 1 | failed or refused |
//! | 255 | `query` found nothing |

mod change;
mod create;
mod explain;
mod list;
mod options;
mod query;
mod skeleton;
pub(crate) mod store;
mod usage;

use std::io::{self, Write};
use std::path::PathBuf;

use serde_json::{Value, json};

use self::options::{Command, Options};
pub use crate::loader::Environment;

const NAME: &str = "ccs_tool";

/// The message on stderr, and the exit status.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failure {
    text: String,
    code: u8,
}

impl Failure {
    /// A message with an empty line after it, as CMAN prints most errors.
    fn die(why: impl std::fmt::Display) -> Self {
        Self { text: format!("{NAME}: {why}\n\n"), code: 1 }
    }

    fn line(why: impl std::fmt::Display) -> Self {
        Self { text: format!("{NAME}: {why}\n"), code: 1 }
    }

    /// A usage error: prints the help of the command and exits with status 0, as in CMAN.
    fn usage(why: impl std::fmt::Display, command: Command) -> Self {
        Self { text: format!("{NAME}: {why}\n{}", command.usage()), code: 0 }
    }

    /// The file cannot be read or is not well-formed XML.
    fn unparsable(lines: &[String]) -> Self {
        let lines: String = lines.iter().map(|line| format!("{line}\n")).collect();
        let end = "Error: unable to parse requested configuration file";
        Self { text: format!("{lines}{NAME}: {end}\n\n"), code: 1 }
    }
}

/// The message in one line, without the name of the program.
impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.text.trim_start_matches(NAME).trim_start_matches(": ").trim_end())
    }
}

impl std::error::Error for Failure {}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::line(format_args!("cannot write: {error}"))
    }
}

struct Context<'a> {
    environment: &'a Environment,
    options: &'a Options,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
}

impl Context<'_> {
    /// The configuration file: `-c`, else the one of the environment.
    fn file(&self) -> PathBuf {
        let given = self.options.value('c').map(PathBuf::from);
        given.unwrap_or_else(|| self.environment.file().to_owned())
    }

    fn print_json(&mut self, value: &Value) -> Result<(), Failure> {
        Ok(writeln!(self.out, "{value}")?)
    }

    fn warn(&mut self, text: &str) {
        // An error of stderr cannot be reported anywhere.
        let _ = write!(self.err, "{text}");
    }
}

/// Runs a command and returns its exit status.
pub fn run(
    arguments: &[String],
    environment: &Environment,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let json = arguments.iter().any(|word| word == "--json");
    let Err(failure) = execute(arguments, environment, out, err) else { return 0 };
    let _ = write!(err, "{}", failure.text);
    if json {
        let _ = writeln!(out, "{}", json!({ "error": failure.text.trim_end() }));
    }
    failure.code
}

fn execute(
    arguments: &[String],
    environment: &Environment,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let Some((first, rest)) = arguments.split_first() else {
        return Err(Failure { text: usage::ALL.to_owned(), code: 0 });
    };
    let command = match first.as_str() {
        "help" | "-h" => return Ok(out.write_all(usage::ALL.as_bytes())?),
        "--help" => {
            let commands = options::COMMANDS.iter().map(|(_, command)| command.usage());
            let text: Vec<&str> = std::iter::once(usage::ALL).chain(commands).collect();
            return Ok(out.write_all(text.join("\n").as_bytes())?);
        }
        "-V" | "--version" => return Ok(writeln!(out, "{NAME} {}", env!("CARGO_PKG_VERSION"))?),
        typed => Command::find(typed).ok_or_else(|| Failure {
            text: format!("Unknown command, {typed}.\nTry 'ccs_tool help' for help.\n"),
            code: 1,
        })?,
    };
    let options =
        Options::parse(command, rest).map_err(|why| Failure::usage(why.to_string(), command))?;
    if options.has('h') {
        return Ok(out.write_all(command.usage().as_bytes())?);
    }
    let mut context = Context { environment, options: &options, out, err };
    match command {
        Command::Create => create::run(&mut context),
        Command::Addnode => change::add_node(&mut context),
        Command::Delnode => change::remove_node(&mut context),
        Command::Addfence => change::add_fence(&mut context),
        Command::Delfence => change::remove_fence(&mut context),
        Command::Addnodeids => change::add_ids(&mut context),
        Command::Lsnode => list::nodes(&mut context),
        Command::Lsfence => list::fences(&mut context),
        Command::Query => query::run(&mut context),
        Command::Explain => explain::run(&mut context),
    }
}

#[cfg(test)]
mod tests;
