//! Command line of `cluster-memory-root`, which `cluster memory-root` calls.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, and no problems |
//! | 1 | the root is incomplete or old, or something failed |
//! | 2 | usage error |

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::prepare::{self, Depth};
use crate::report::Report;
use crate::{Setup, enter, observe, service};

/// Keep the cluster daemons running while the disk hangs, in a root file system in memory.
#[derive(Clone, PartialEq, Eq, Debug, Parser)]
#[command(name = "cluster-memory-root", version)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// Print one JSON object.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
enum Command {
    /// Show whether the root is complete and current. This is the default.
    Status,
    /// Run a program in the root, as the cluster daemons see it.
    #[command(name = enter::SUBCOMMAND)]
    Enter {
        /// The program with its arguments.
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        program: Vec<OsString>,
    },
    /// Copy changed files again. The unit does this after each change of the configuration.
    Refresh {
        /// Only the files that are in the root already, such as upgraded programs.
        #[arg(long)]
        programs: bool,
    },
    /// Prepare the root, and keep it current. The unit runs this.
    #[command(hide = true)]
    Serve,
    /// Write the names of the files that a program opens.
    #[command(name = observe::SUBCOMMAND, hide = true)]
    Observe {
        list: PathBuf,
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        program: Vec<OsString>,
    },
}

/// Runs the command, and returns its exit status.
pub fn run(arguments: Vec<OsString>, out: &mut impl Write, err: &mut impl Write) -> u8 {
    let options = match Options::try_parse_from(arguments) {
        Ok(options) => options,
        Err(why) => {
            // An error of the terminal cannot be reported anywhere.
            let _ = why.print();
            return u8::try_from(why.exit_code()).unwrap_or(2);
        }
    };
    execute(options, out).unwrap_or_else(|why| {
        let _ = writeln!(err, "cluster-memory-root: {why}");
        1
    })
}

fn execute(options: Options, out: &mut impl Write) -> Result<u8, Box<dyn std::error::Error>> {
    let setup = Setup::of_process()?;
    match options.command.unwrap_or(Command::Status) {
        Command::Status => {
            let report = Report::now(&setup);
            let shown = if options.json {
                let json = serde_json::to_string(&report)?;
                format!("{json}\n")
            } else {
                report.text()
            };
            out.write_all(shown.as_bytes())?;
            Ok(u8::from(!report.problems.is_empty()))
        }
        Command::Enter { program } => {
            let Some((program, arguments)) = program.split_first() else { return Ok(2) };
            let why = enter::exec(&setup, program, arguments);
            Err(format!("cannot run {} in the root: {why}", program.display()).into())
        }
        Command::Refresh { programs: true } => {
            prepare::update(&setup).map(|()| 0).map_err(|problem| problem.what.into())
        }
        Command::Refresh { programs: false } => {
            let report = service::refresh(&setup, Depth::Devices)?;
            Ok(u8::from(!report.problems.is_empty()))
        }
        Command::Serve => Ok(service::serve(&setup).map(|()| 0)?),
        Command::Observe { list, program } => {
            let Some((program, arguments)) = program.split_first() else { return Ok(2) };
            Ok(observe::observe(&list, program, arguments)?)
        }
    }
}
