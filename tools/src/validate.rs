//! `ccs_config_validate`: validates the configuration and prints all problems.
//!
//! The checks are those that the daemon runs at its start, where CMAN calls a separate dumper and a
//! schema checker. Only `-r` needs a daemon. `--json` prints one object on one line: `valid`,
//! `config_version` and `problems` (each with `severity`, `source`, `line`, `column`, `path`,
//! `what`, `expected`), or `valid` and `error`.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | valid |
//! | 1 | with `-f`: the file cannot be read or is not XML |
//! | 3 | invalid |
//! | 253 | with `-R`: no configuration |
//! | 254 | with `-R`: not a newer version |
//! | 255 | no configuration, or a usage error |

mod options;
mod temporary;

use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;

use confdb::{Problem, Severity, dump};
use serde_json::json;

use self::options::{Input, Options, Parsed};
use self::temporary::{Temporary, TemporaryError};
pub use crate::loader::Environment;
use crate::loader::{LOADERS, LoadError, LoadedConfig, problem_line};

const NAME: &str = "ccs_config_validate";

/// Exit statuses.
mod exit {
    pub(super) const VALID: u8 = 0;
    pub(super) const NOT_XML: u8 = 1;
    pub(super) const INVALID: u8 = 3;
    pub(super) const NO_NEW_VERSION: u8 = 253;
    pub(super) const NOT_NEWER: u8 = 254;
    pub(super) const FAILED: u8 = 255;
}

/// Runs the command and returns its exit status.
pub fn run(
    arguments: &[String],
    environment: &Environment,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let mut terminal = Terminal { out, err };
    let done = match options::parse(arguments) {
        Ok(Parsed::Usage) => terminal.print(options::USAGE.trim_end()).map(|()| exit::VALID),
        Ok(Parsed::Version) => {
            let text = format!("{NAME} {}", env!("CARGO_PKG_VERSION"));
            terminal.print(text).map(|()| exit::VALID)
        }
        Ok(Parsed::Run(options)) => validate(&options, environment, &mut terminal),
        Err(wrong) => {
            terminal.print_error(&wrong.text);
            let usage =
                if wrong.usage { terminal.print(options::USAGE.trim_end()) } else { Ok(()) };
            usage.map(|()| exit::FAILED)
        }
    };
    // If the result cannot be printed, the validation has failed.
    done.unwrap_or(exit::FAILED)
}

struct Terminal<'a> {
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
}

impl Terminal<'_> {
    fn print(&mut self, line: impl Display) -> io::Result<()> {
        writeln!(self.out, "{line}")
    }

    fn print_error(&mut self, line: impl Display) {
        // An error of stderr cannot be reported anywhere.
        let _ = writeln!(self.err, "{line}");
    }
}

fn validate(
    options: &Options,
    environment: &Environment,
    terminal: &mut Terminal<'_>,
) -> io::Result<u8> {
    let verbose = options.verbose && !options.json;
    let mut temporary = match Temporary::new(options) {
        Ok(temporary) => temporary,
        Err(why) => {
            terminal.print_error(why);
            return Ok(exit::FAILED);
        }
    };
    if verbose {
        terminal.print(format_args!("Creating temporary file: {}", temporary.name()))?;
    }
    let loaders = loaders(options, environment);
    if let Some(loaders) = loaders.as_deref().filter(|_| verbose) {
        terminal.print(format_args!("Config interface set to: {loaders}"))?;
    }
    let path = options.from.path().unwrap_or_else(|| environment.file_in_use());
    let loaded = match (&options.from, &loaders) {
        (Input::Daemon, _) => LoadedConfig::running(NAME, environment),
        (_, Some(loaders)) => LoadedConfig::load(path, loaders, environment),
        (_, None) => LoadedConfig::read(path),
    };
    let source = match loaded {
        Ok(source) => source,
        Err(unable) => return print_load_error(options, &unable, terminal),
    };
    let copied = matches!(options.from, Input::Copy(_)).then_some(path);
    if let Err(why) = store(&source, copied, &mut temporary) {
        terminal.print_error(why);
        return Ok(exit::FAILED);
    }
    if verbose {
        terminal.print("Configuration stored in temporary file")?;
        terminal.print("Validating..")?;
    }
    let code = print_problems(options, &source, terminal)?;
    if verbose {
        terminal.print("Validation completed")?;
    }
    Ok(code)
}

/// The loaders to run; `None` if the text is validated without them.
fn loaders(options: &Options, environment: &Environment) -> Option<String> {
    let own = match &options.from {
        Input::Copy(_) | Input::Daemon => return None,
        Input::Loader(loader) => Some(loader),
        Input::File(_) => None,
        Input::Node => environment.loader.as_ref(),
    };
    Some(own.map_or_else(|| LOADERS.to_owned(), |loader| format!("{loader}:cmanpreconfig")))
}

fn print_load_error(
    options: &Options,
    unable: &LoadError,
    terminal: &mut Terminal<'_>,
) -> io::Result<u8> {
    let as_it_is = matches!(options.from, Input::Copy(_));
    let lines = unable.lines();
    if options.json {
        let object = json!({ "valid": false, "error": lines.join("\n") });
        terminal.print(object)?;
    } else if as_it_is {
        for line in &lines {
            terminal.print(line)?;
        }
    } else {
        // CMAN prints an empty line here.
        terminal.print("")?;
    }
    if !as_it_is {
        lines.iter().for_each(|line| terminal.print_error(line));
        terminal.print_error("Unable to get the configuration");
    }
    Ok(match (as_it_is, options.running) {
        (true, _) => exit::NOT_XML,
        (false, Some(_)) => exit::NO_NEW_VERSION,
        (false, None) => exit::FAILED,
    })
}

/// Writes the validated text to the temporary file, if one was requested.
fn store(
    source: &LoadedConfig,
    copied: Option<&Path>,
    temporary: &mut Temporary,
) -> Result<(), TemporaryError> {
    if !temporary.is_wanted() {
        return Ok(());
    }
    let text = match copied {
        Some(path) => crate::loader::read_complete(path).map_err(TemporaryError::Read)?,
        None => dump::to_xml(&source.tree, source.root)?.into_bytes(),
    };
    temporary.write(&text)
}

fn print_problems(
    options: &Options,
    source: &LoadedConfig,
    terminal: &mut Terminal<'_>,
) -> io::Result<u8> {
    let version = source.tree.key(source.root, "config_version").map(|key| key.value.to_string());
    let version = version.and_then(|text| text.trim().parse::<u32>().ok());
    if let Some((version, running)) = version.zip(options.running).filter(|(new, old)| new <= old) {
        let why = format!("Configuration version {version} is not newer than {running}");
        if options.json {
            terminal.print(json!({ "valid": false, "error": why }))?;
        }
        terminal.print_error(why);
        return Ok(exit::NOT_NEWER);
    }
    // A node validates its file before it starts, and an unsafe setting has a safe meaning there.
    let refuses = |it: &&Problem| matches!(it.severity, Severity::Error | Severity::Schema);
    let valid = !source.problems.iter().any(|problem| refuses(&problem));
    if options.json {
        let problems = &source.problems;
        terminal
            .print(json!({ "valid": valid, "config_version": version, "problems": problems }))?;
    } else {
        for problem in source.problems.iter().filter(refuses) {
            // Conflicts that the daemon only warns about are errors here.
            let severity = Severity::Error;
            terminal.print(problem_line(&Problem { severity, ..problem.clone() }))?;
        }
        for problem in source.problems.iter().filter(|problem| !refuses(problem)) {
            if !options.quiet {
                terminal.print_error(problem_line(problem));
            }
        }
        let verdict = if valid { "validates" } else { "fails to validate" };
        if !options.quiet {
            terminal.print(format_args!("Configuration {verdict}"))?;
        }
    }
    Ok(if valid { exit::VALID } else { exit::INVALID })
}

#[cfg(test)]
mod tests;
