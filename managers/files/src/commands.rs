//! The command `cluster-files`, which `cluster files` calls.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, and no differences |
//! | 1 | files differ, or something failed |
//! | 2 | usage error |
//! | 3 | refused, nothing was changed |

mod adopt;
mod diff;
mod restore;
mod show;

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use clap::{Args, Parser, Subcommand};
use common::control::Asker;
use common::host_paths::HostPaths;

use self::adopt::AdoptOptions;
use crate::control::{Answer, Ask, Push, Pushed};
use crate::csync2;
use crate::entry::display;

const EXIT_DIFFERENT: u8 = 1;
const EXIT_USAGE: u8 = 2;
const EXIT_REFUSED: u8 = 3;

/// Maximum number of files that a push prints.
const MAX_PRINTED: usize = 20;

/// Keep files identical on all nodes of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Parser)]
#[command(name = "cluster-files", version, arg_required_else_help = true)]
struct Options {
    #[command(subcommand)]
    command: Command,
    /// Print one JSON object.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
enum Command {
    /// Show which files differ between which nodes, and since when.
    Status,
    /// Compare a file of this host with that of another node.
    Diff {
        /// File to compare.
        file: PathBuf,
        /// Name of the other node; default: all that differ.
        node: Option<String>,
    },
    /// Distribute the files of this host to all nodes, or to none.
    Push {
        /// Files and directories; default: everything that was changed on this host.
        files: Vec<PathBuf>,
        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Distribute the files of another node to all nodes.
    Accept {
        /// Name of the node that has the right version.
        node: String,
        /// Files and directories.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Replace a file of this host by a backup.
    Restore {
        /// File to restore.
        file: PathBuf,
        /// Number of the backup; 1 is the newest one. Default: list all.
        generation: Option<u32>,
    },
    /// Make this new machine a complete replacement: packages, files and enabled units of the host
    /// whose name it has.
    Adopt(AdoptOptions),
    /// Convert a configuration of csync2 to the element files of cluster.conf.
    Import {
        /// Configuration file of csync2.
        #[arg(default_value = "/etc/csync2.cfg")]
        file: PathBuf,
    },
    /// Run the daemon. The service cluster-files does this.
    Serve,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
struct ChangeOptions {
    /// Replace files that were edited on other nodes. Backups keep them.
    #[arg(long, short)]
    force: bool,
    /// Only print the files.
    #[arg(long, short = 'n')]
    dry_run: bool,
}

/// Next step of the process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Run {
    /// Exit with this status.
    Exit(u8),
    /// Run the daemon.
    Serve,
}

/// Runs the command. `arguments` begins with the name of the program.
pub fn run(arguments: Vec<OsString>, out: &mut dyn Write, err: &mut dyn Write) -> Run {
    let options = match Options::try_parse_from(arguments) {
        Ok(options) => options,
        Err(error) => {
            let is_help = !error.use_stderr();
            // The terminal may be gone.
            let text = error.render();
            let _ = if is_help { write!(out, "{text}") } else { write!(err, "{text}") };
            return Run::Exit(if is_help { 0 } else { EXIT_USAGE });
        }
    };
    if options.command == Command::Serve {
        return Run::Serve;
    }
    let mut session = Session { json: options.json, paths: HostPaths::of_process(), out };
    match session.run(options.command) {
        Ok(status) => Run::Exit(status),
        Err(why) => {
            let _ = writeln!(err, "cluster-files: {why}");
            Run::Exit(EXIT_DIFFERENT)
        }
    }
}

struct Session<'o> {
    json: bool,
    paths: HostPaths,
    out: &'o mut dyn Write,
}

impl Session<'_> {
    fn run(&mut self, command: Command) -> io::Result<u8> {
        match command {
            Command::Status => self.status(),
            Command::Diff { file, node } => self.diff(&absolute(&file)?, node),
            Command::Push { files, change } => self.push(None, &files, change),
            Command::Accept { node, files, change } => self.push(Some(node), &files, change),
            Command::Restore { file, generation } => self.restore(&full_path(&file)?, generation),
            Command::Adopt(options) => self.adopt(options),
            Command::Import { file } => {
                let import = csync2::import(&file)?;
                write!(self.out, "{}", import.xml)?;
                // The output is usually redirected to a file.
                import.notes.iter().for_each(|note| eprintln!("cluster-files: {note}"));
                Ok(0)
            }
            Command::Serve => Ok(0),
        }
    }

    /// Asks the daemon. It may have to compare or copy many files, so there is no time limit.
    fn ask(&self, ask: &Ask) -> io::Result<Answer> {
        let mut daemon = Asker::open(&self.paths.run_dir).map_err(|why| {
            let text = format!("no daemon ({why}): run systemctl enable --now cluster-files");
            io::Error::new(why.kind(), text)
        })?;
        daemon.ask(ask)
    }

    fn push(
        &mut self,
        from: Option<String>,
        files: &[PathBuf],
        change: ChangeOptions,
    ) -> io::Result<u8> {
        let files = files.iter().map(|file| absolute(file)).collect::<io::Result<_>>()?;
        let ChangeOptions { force, dry_run } = change;
        let answer = self.ask(&Ask::Push(Push { files, from: from.clone(), force, dry_run }))?;
        if self.json {
            return self.print_json(&answer);
        }
        match answer {
            Answer::Pushed(pushed) => self.print_pushed(&pushed, dry_run),
            Answer::Conflict { node, refusal } => {
                writeln!(self.out, "Nothing was changed. {node} has refused: {}", refusal.why)?;
                for file in &refusal.conflicts {
                    writeln!(self.out, "  {file}")?;
                }
                if let Some(first) = refusal.conflicts.first() {
                    self.print_conflict(first, &node, from)?;
                    writeln!(self.out, "Compare:               cluster files diff {first} {node}")?;
                    writeln!(
                        self.out,
                        "Use this version:      cluster files push --force {first}"
                    )?;
                    writeln!(self.out, "Use that of {node}: cluster files accept {node} {first}")?;
                }
                Ok(EXIT_REFUSED)
            }
            Answer::Refused(why) => {
                writeln!(self.out, "Nothing was changed: {why}")?;
                Ok(EXIT_REFUSED)
            }
            Answer::Status(_)
            | Answer::File { .. }
            | Answer::Adopted(_)
            | Answer::Summary(_)
            | Answer::Follow(_) => Err(unexpected()),
        }
    }

    fn print_pushed(&mut self, pushed: &Pushed, dry_run: bool) -> io::Result<u8> {
        let Pushed { files, later, unreadable } = pushed;
        let done = if dry_run { "would be distributed" } else { "distributed" };
        match files.len() {
            0 => writeln!(self.out, "This node has not changed any file.")?,
            1 => writeln!(self.out, "1 file {done}:")?,
            count => writeln!(self.out, "{count} files {done}:")?,
        }
        for (_, file) in files.iter().take(MAX_PRINTED) {
            writeln!(self.out, "  {file}")?;
        }
        if files.len() > MAX_PRINTED {
            writeln!(self.out, "  and {} more", files.len() - MAX_PRINTED)?;
        }
        for (file, why) in unreadable {
            writeln!(self.out, "Left out: {file}, which cannot be read: {why}")?;
        }
        if !later.is_empty() {
            writeln!(self.out, "When they return: {}", later.join(", "))?;
        }
        Ok(0)
    }

    fn print_json(&mut self, answer: &Answer) -> io::Result<u8> {
        writeln!(self.out, "{}", serde_json::to_string_pretty(answer)?)?;
        Ok(match answer {
            Answer::Conflict { .. } | Answer::Refused(_) => EXIT_REFUSED,
            Answer::Status(status) if status.groups.iter().any(show::is_different) => {
                EXIT_DIFFERENT
            }
            Answer::Status(_)
            | Answer::Pushed(_)
            | Answer::File { .. }
            | Answer::Adopted(_)
            | Answer::Summary(_)
            | Answer::Follow(_) => 0,
        })
    }
}

/// The absolute path of a file, as the daemon expects it.
fn absolute(file: &Path) -> io::Result<String> {
    // Other prefixes than a path, such as `%home%/bob`, are left to the daemon.
    let bytes = file.as_os_str().as_bytes();
    if bytes.starts_with(b"%") {
        return Ok(display(bytes));
    }
    Ok(display(full_path(file)?.as_os_str().as_bytes()))
}

/// The path as the configuration names it: absolute, and without a slash at its end. Symbolic links
/// stay, except before `..`.
fn full_path(file: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(file)?;
    if !path.components().any(|part| part == Component::ParentDir) {
        return Ok(path.components().collect());
    }
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) => Ok(parent.canonicalize()?.join(name)),
        _ => path.canonicalize(),
    }
}

fn unexpected() -> io::Error {
    io::Error::other("the daemon has another release: restart cluster-files")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_can_be_named_as_a_shell_completes_them() {
        for (named, expected) in [
            ("/etc/apache2/", "/etc/apache2"),
            ("/usr/./lib/../share", "/usr/share"),
            ("/usr/lib/..", "/usr"),
            ("/no/such/file", "/no/such/file"),
        ] {
            assert_eq!(full_path(Path::new(named)).unwrap(), Path::new(expected), "{named}");
        }
    }
}
