//! LDAP client: reads the configuration from a directory server and prints it as cluster.conf.
//!
//! `clusterd directory` runs this program, and the daemon runs it as a child process. LDAP, TLS and
//! ASN.1 code therefore never runs inside the cluster daemon, and a broken or hostile server can at
//! most crash, stall or exhaust the memory of the child.
//!
//! Output is a complete configuration or nothing. Errors are written to stderr with one line
//! per problem, which names the server. The exit status tells the daemon whether to retry:
//! [`EXIT_INVALID_SETTINGS`] means that the local settings are wrong, and
//! [`EXIT_INVALID_CONTENT`] that the directory contains an invalid one, so that another server
//! would not help. If several servers are configured, each of them is queried by another child
//! process. With `--known VERSION` the program waits until a server reports a different
//! version, and prints only a notice.

mod connect;
mod fetch;
mod servers;
pub mod source;
mod subtrees;
mod tls;
mod wait;

use std::fs;
use std::io::Write;
use std::process::ExitCode;

use daemon::directory::{EXIT_INVALID_CONTENT, EXIT_INVALID_SETTINGS};
use daemon::options::variables;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use os::process::own_executable;
use rustix::process::Signal;
use thiserror::Error;

use self::source::{DirectoryOptions, SourceError};

/// Address space limit in bytes. The largest valid answer needs a fraction of it.
const MEMORY: u64 = 512 << 20;

#[derive(Debug, Error)]
pub enum DirectoryError {
    /// The settings are incomplete or invalid.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The CA certificates cannot be read.
    #[error("{0}")]
    Certificates(String),
    /// No server returned a configuration. One line per server.
    #[error("{}", .0.join("\n"))]
    Servers(Vec<String>),
    /// The directory content is not a valid configuration. One line per problem.
    #[error("{}", .0.join("\n"))]
    Content(Vec<String>),
    /// No server supports change notifications. One line per server.
    #[error("{}", .0.join("\n"))]
    Mute(Vec<String>),
    /// A local operation failed.
    #[error("cannot {0}: {1}")]
    System(&'static str, std::io::Error),
}

/// Entry point of the program.
#[must_use]
pub fn main() -> ExitCode {
    confine();
    let asked: DirectoryOptions = variables::parse(1);
    let mut err = std::io::stderr().lock();
    match answer(&asked).and_then(|text| {
        let mut out = std::io::stdout().lock();
        let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
        written.map_err(|error| DirectoryError::System("print the configuration", error))
    }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // An error of stderr cannot be reported anywhere.
            let _ = error.to_string().lines().try_for_each(|line| writeln!(err, "{line}"));
            ExitCode::from(error.status())
        }
    }
}

/// Output of the program: the configuration, or a notice if `--known` is set.
///
/// # Errors
/// No server returned a valid configuration.
pub fn answer(asked: &DirectoryOptions) -> Result<String, DirectoryError> {
    let source = asked.source()?;
    if let Some(known) = asked.known {
        let waited = run(wait::wait(&source, known));
        return waited.map(|()| format!("another version than {known}\n"));
    }
    if source.urls.len() > 1 {
        servers::ask(&own_executable(), asked, &source)
    } else {
        text(asked)
    }
}

/// Limits the damage that a hostile server can do. The kernel never refuses these settings.
fn confine() {
    // The result is useless if the parent process has ended.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    // The OOM killer must choose this process, not the daemon, whose protection a child inherits.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    let (_, max) = getrlimit(Resource::RLIMIT_AS).unwrap_or((MEMORY, MEMORY));
    let _ = setrlimit(Resource::RLIMIT_AS, MEMORY.min(max), max);
}

impl DirectoryError {
    const fn status(&self) -> u8 {
        match self {
            Self::Source(_) | Self::Certificates(_) | Self::Mute(_) => EXIT_INVALID_SETTINGS,
            Self::Content(_) => EXIT_INVALID_CONTENT,
            Self::Servers(_) | Self::System(..) => 1,
        }
    }
}

/// Configuration of the directory, as text.
///
/// # Errors
/// No server returned a valid configuration.
pub fn text(asked: &DirectoryOptions) -> Result<String, DirectoryError> {
    let source = asked.source()?;
    run(fetch::fetch(&source))
}

/// Runs a future on a runtime of its own, which is single-threaded.
fn run<T>(work: impl Future<Output = Result<T, DirectoryError>>) -> Result<T, DirectoryError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| DirectoryError::System("start a runtime", error))?;
    runtime.block_on(work)
}
