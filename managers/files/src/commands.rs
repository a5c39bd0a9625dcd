//! The command `cluster-files`, which `cluster files` calls.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, and no differences |
//! | 1 | files differ, or something failed, also on another node |
//! | 2 | usage error |
//! | 3 | refused, nothing was changed |

mod adopt;
mod diff;
mod log;
mod push;
mod restore;
mod show;

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Parser, Subcommand};
use runtime::control::Asker;
use runtime::host_paths::HostPaths;

use self::adopt::AdoptOptions;
use crate::control::{Reply, Request, Selector};
use crate::csync2;
use crate::entry::display;

const EXIT_DIFFERENT: u8 = 1;
const EXIT_USAGE: u8 = 2;
const EXIT_REFUSED: u8 = 3;

/// Maximum number of files in a printed list.
const MAX_PRINTED: usize = 20;

/// Time for the daemon to show that it works.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// A request that takes longer prints what it waits for.
const QUIET_TIME: Duration = Duration::from_secs(3);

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
    /// Compare a file of this host with that of another node, or two versions.
    Diff {
        /// File to compare; with --from also a directory, and by default the whole group.
        #[arg(required_unless_present = "from")]
        file: Option<PathBuf>,
        /// Name of the other node; default: all that differ.
        #[arg(conflicts_with = "from")]
        node: Option<String>,
        /// Compare this version with a later one.
        #[arg(long, value_name = "VERSION")]
        from: Option<u64>,
        /// The other version; default: the newest.
        #[arg(long, value_name = "VERSION", requires = "from")]
        to: Option<u64>,
        /// Name of the group, if the file does not determine it.
        #[arg(long, short, requires = "from")]
        group: Option<String>,
    },
    /// List the versions with their time, node, user, message and files.
    Log {
        /// Only versions that have changed these files and directories.
        files: Vec<PathBuf>,
        /// Only this group.
        #[arg(long, short)]
        group: Option<String>,
        /// Number of versions of each group.
        #[arg(long, short = 'n', default_value_t = 50)]
        count: usize,
    },
    /// Restore files of an older version on all nodes, as a new version.
    Revert {
        /// Number of the version, see log.
        #[arg(id = "number", value_name = "VERSION")]
        version: u64,
        /// Files and directories; default: the whole group.
        files: Vec<PathBuf>,
        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Accept a new or missing file system, and copy its files from the other nodes.
    Refill {
        /// The path that status reports as not mounted.
        path: PathBuf,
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
    /// Replace a file of this host by a backup, or bring back the missing files of a directory.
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

#[derive(Clone, PartialEq, Eq, Debug, Args)]
struct ChangeOptions {
    /// Describe the change in the history.
    #[arg(long, short)]
    message: Option<String>,
    /// Only this group.
    #[arg(long, short)]
    group: Option<String>,
    /// Also remove a whole included directory, or more than 50 files.
    #[arg(long)]
    allow_removals: bool,
    /// Also install /etc/passwd and /etc/group where they change the numbers of accounts.
    #[arg(long)]
    allow_renumbering: bool,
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
    let mut out = Output(out);
    let mut session =
        Session { json: options.json, paths: HostPaths::of_process(), out: &mut out, err };
    let result = session.run(options.command);
    match result {
        Ok(status) => Run::Exit(status),
        Err(why) => {
            let _ = writeln!(err, "cluster-files: {why}");
            Run::Exit(EXIT_DIFFERENT)
        }
    }
}

/// Standard output. A reader that has gone, such as `head`, changes neither work nor exit status.
struct Output<'o>(&'o mut dyn Write);

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).or_else(|why| {
            if why.kind() == io::ErrorKind::BrokenPipe { Ok(bytes.len()) } else { Err(why) }
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

struct Session<'o> {
    json: bool,
    paths: HostPaths,
    out: &'o mut dyn Write,
    err: &'o mut dyn Write,
}

impl Session<'_> {
    fn run(&mut self, command: Command) -> io::Result<u8> {
        match command {
            Command::Status => self.status(),
            Command::Diff { file, from: Some(from), to, group, .. } => {
                self.diff_versions(selector(group, file.as_slice())?, from, to)
            }
            Command::Diff { file, node, .. } => {
                self.diff(&absolute(&file.unwrap_or_default())?, node.as_deref())
            }
            Command::Log { files, group, count } => self.log(selector(group, &files)?, count),
            Command::Push { files, change } => self.push(None, None, &files, change),
            Command::Accept { node, files, change } => self.push(Some(node), None, &files, change),
            Command::Revert { version, files, change } => {
                self.push(None, Some(version), &files, change)
            }
            Command::Refill { path } => {
                let reply = self.request(&Request::Refill { file: absolute(&path)? })?;
                let Reply::Done = reply else { return Err(io::Error::other(reply.into_text())) };
                writeln!(self.out, "The missing files are installed.").map(|()| 0)
            }
            Command::Restore { file, generation } => self.restore(&full_path(&file)?, generation),
            Command::Adopt(options) => self.adopt(options),
            Command::Import { file } => {
                let import = csync2::import(&file)?;
                write!(self.out, "{}", import.xml)?;
                // The output is usually redirected to a file.
                let notes = import.notes.iter().chain(&import.overlaps);
                notes.for_each(|note| eprintln!("cluster-files: {note}"));
                Ok((!import.overlaps.is_empty()).into())
            }
            Command::Serve => Ok(0),
        }
    }

    /// Connects to the daemon, and checks that it does not hang.
    fn connect(&mut self) -> io::Result<Asker<Request>> {
        let open = || {
            Asker::open(&self.paths.run_dir).map_err(|why| {
                if why.kind() == io::ErrorKind::PermissionDenied {
                    return io::Error::other("only root may do this");
                }
                let text = format!("no daemon ({why}): run systemctl enable --now cluster-files");
                io::Error::new(why.kind(), text)
            })
        };
        let mut probe = open()?;
        probe.set_reply_timeout(Some(QUIET_TIME))?;
        if probe.ask(&Request::Follow).is_err_and(|why| is_timeout(&why)) {
            // The terminal may be gone.
            let _ = writeln!(self.err, "Waiting for cluster-files on this node");
            probe.set_reply_timeout(Some(REPLY_TIMEOUT))?;
            probe.next_answer().map_err(hanging)?;
        }
        open()
    }

    /// Sends a request. The daemon may have to compare or copy many files, so there is no time
    /// limit. Prints the progress of a slow request, if the daemon reports it.
    fn request(&mut self, request: &Request) -> io::Result<Reply> {
        let (mut daemon, mut shown) = (self.connect()?, (Instant::now(), String::new()));
        let mut reply = daemon.ask(request)?;
        daemon.set_reply_timeout(Some(REPLY_TIMEOUT))?;
        while let Reply::Waiting(text) = reply {
            if text != shown.1 && shown.0.elapsed() > QUIET_TIME {
                // The terminal may be gone.
                let _ = writeln!(self.err, "Waiting for {}", text::printable(&text));
                shown = (Instant::now(), text);
            }
            reply = daemon.next_answer().map_err(hanging)?;
        }
        Ok(reply)
    }

    /// Compares one file of all nodes, or all files.
    fn search(&mut self, file: Option<&str>) -> io::Result<Reply> {
        self.request(&Request::Search { file: file.map(str::to_owned) })
    }

    /// Prints a refusal, and returns the exit status.
    fn refused(&mut self, reply: Reply) -> io::Result<u8> {
        let Reply::Refused(why) = reply else { return Err(unexpected()) };
        writeln!(self.out, "{}", text::printable_lines(&why)).map(|()| EXIT_REFUSED)
    }

    fn print_json(&mut self, reply: &Reply) -> io::Result<u8> {
        writeln!(self.out, "{}", serde_json::to_string_pretty(reply)?)?;
        let is_different = match reply {
            Reply::Conflict { .. } | Reply::Refused(_) => return Ok(EXIT_REFUSED),
            Reply::Status(status) => status.groups.iter().any(show::is_different),
            Reply::Pushed(pushed) => !pushed.is_complete(),
            Reply::Compared { files, .. } => !files.is_empty(),
            Reply::File { .. }
            | Reply::Adopted(_)
            | Reply::Summary(_)
            | Reply::Follow(_)
            | Reply::Waiting(_)
            | Reply::Log(_)
            | Reply::Kept(_)
            | Reply::Done => false,
        };
        Ok(if is_different { EXIT_DIFFERENT } else { 0 })
    }
}

fn is_timeout(why: &io::Error) -> bool {
    matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Explains a timeout of the daemon.
fn hanging(why: io::Error) -> io::Error {
    if !is_timeout(&why) {
        return why;
    }
    io::Error::other(format!(
        "the daemon has not answered for {REPLY_TIMEOUT:?}: run systemctl restart cluster-files"
    ))
}

fn selector(group: Option<String>, files: &[PathBuf]) -> io::Result<Selector> {
    Ok(Selector {
        group,
        files: files.iter().map(|file| absolute(file)).collect::<io::Result<_>>()?,
    })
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
