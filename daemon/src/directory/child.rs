//! Runs the LDAP client as a child process and reads the configuration from its output.
//!
//! Time and output size are limited. The child is killed when it exceeds one of the limits, and
//! whenever the function returns early.

use std::ffi::OsString;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use confdb::replica::MAX_TEXT_LEN;
use os::process::Process;

use super::{EXIT_INVALID_CONTENT, EXIT_INVALID_SETTINGS, cannot_run};

/// Maximum size of the error output in bytes.
const MAX_ERROR_OUTPUT: usize = 16 << 10;

/// Stack size of a reader thread in bytes.
const STACK: usize = 128 << 10;

/// A call of the program: its path, timeout and request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Child {
    program: PathBuf,
    timeout: Duration,
    query: Query,
    variables: Vec<(&'static str, OsString)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Query {
    /// Print the configuration.
    All,
    /// Print the configuration of this server only.
    Server(String),
    /// Wait until the configuration has another version than this one.
    Change(u64),
}

/// Why there is no configuration. One line per problem.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FetchError {
    /// The local settings are invalid, so a retry is useless.
    Unusable(String),
    /// The directory answered, and its content is not a valid configuration.
    Wrong(String),
    /// No server answered with a configuration. A retry may help.
    No(String),
}

impl fmt::Display for FetchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unusable(why) | Self::Wrong(why) | Self::No(why) => f.write_str(why),
        }
    }
}

impl Child {
    /// Calls this program with a timeout. The other settings are in environment variables.
    pub const fn new(program: PathBuf, timeout: Duration) -> Self {
        Self { program, timeout, query: Query::All, variables: Vec::new() }
    }

    /// Sets environment variables of the child, in addition to those of this process.
    pub fn with_variables(mut self, variables: Vec<(&'static str, OsString)>) -> Self {
        self.variables = variables;
        self
    }

    /// Restricts the request to one server.
    pub fn for_server(mut self, url: &str) -> Self {
        self.query = Query::Server(url.to_owned());
        self
    }

    /// Waits with this timeout until the version is another one than `known`.
    pub fn for_change(mut self, known: u64, timeout: Duration) -> Self {
        self.query = Query::Change(known);
        self.timeout = timeout;
        self
    }

    /// Command line arguments. The child gets 90 % of the timeout, so that it can report an error
    /// of its own before it is killed.
    fn words(&self) -> [String; 2] {
        match &self.query {
            Query::Server(url) => ["--url".to_owned(), url.clone()],
            Query::Change(known) => ["--known".to_owned(), known.to_string()],
            Query::All => {
                let within = self.timeout - self.timeout / 10;
                ["--within".to_owned(), within.as_millis().to_string()]
            }
        }
    }

    /// Runs the program until it ends or the timeout expires.
    pub fn run(&self) -> Result<Vec<u8>, FetchError> {
        let end = Instant::now() + self.timeout;
        let cannot = |why: io::Error| FetchError::No(format!("cannot ask the directory: {why}"));
        let mut child = Command::new(&self.program)
            .args(self.words())
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|why| FetchError::No(cannot_run(&self.program, &why)))?;
        let out = child.stdout.take().map(|out| reader(out, MAX_TEXT_LEN + 1));
        let err = child.stderr.take().map(|err| reader(err, MAX_ERROR_OUTPUT));
        // Dropping it kills the child if this function returns early.
        let mut process = Process::new(child).map_err(cannot)?;
        let (Some(out), Some(err)) = (output_of(out, end), output_of(err, end)) else {
            return Err(self.late());
        };
        if out.len() > MAX_TEXT_LEN {
            let what = format!("the configuration has more than {MAX_TEXT_LEN} bytes");
            return Err(FetchError::No(what));
        }
        let Some(status) = process.wait(Some(end)).map_err(cannot)? else {
            return Err(self.late());
        };
        let complaint = String::from_utf8_lossy(&err).trim_end().to_owned();
        match status.code() {
            Some(0) if out.is_empty() => Err(FetchError::No("the answer is empty".to_owned())),
            Some(0) => Ok(out),
            Some(code) if code == i32::from(EXIT_INVALID_SETTINGS) => {
                Err(FetchError::Unusable(complaint))
            }
            Some(code) if code == i32::from(EXIT_INVALID_CONTENT) => {
                Err(FetchError::Wrong(complaint))
            }
            Some(_) if !complaint.is_empty() => Err(FetchError::No(complaint)),
            Some(_) | None => {
                Err(FetchError::No(format!("the program that asks the directory ended: {status}")))
            }
        }
    }

    fn late(&self) -> FetchError {
        FetchError::No(format!("the directory does not answer within {:?}", self.timeout))
    }
}

/// Starts a thread that reads up to `most` bytes of a stream and sends them at the end of file.
fn reader(stream: impl Read + Send + 'static, max: usize) -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    let max = u64::try_from(max).unwrap_or(u64::MAX);
    let read = move || {
        let mut content = Vec::new();
        // After a read error the bytes so far are still used.
        let _ = stream.take(max).read_to_end(&mut content);
        // Fails only if the receiver has timed out.
        let _ = sender.send(content);
    };
    // If the thread cannot be started, the receiver is disconnected, which counts as a timeout.
    let _ = thread::Builder::new().stack_size(STACK).spawn(read);
    receiver
}

fn output_of(stream: Option<Receiver<Vec<u8>>>, end: Instant) -> Option<Vec<u8>> {
    stream?.recv_timeout(end.saturating_duration_since(Instant::now())).ok()
}

#[cfg(test)]
mod tests;
