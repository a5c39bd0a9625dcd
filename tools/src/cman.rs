//! `cman_tool`: shows and controls the membership of this node in the cluster.
//!
//! The text output matches CMAN byte for byte, because scripts parse it. Programs should use
//! `--json`, which prints one object on one line:
//!
//! | command | object |
//! |---|---|
//! | `status` | one key per line of the text, in the same order; `quorum` is an object |
//! | `nodes` | `nodes`: a list of `id`, `name`, `type`, `state`, `incarnation`, `joined`, … |
//! | `links` | `links`: a list of `link`, `nodes`, `state`, …; `untold`, `absent`, `too_old` |
//! | `history` | `events`: a list of `at`, `members`, `joined`, `left`, `quorate` |
//! | `version` | `version` (text), `config_version` |
//! | `version -r` | `reloaded`, `config_version`, `warnings`, `unwritten`, `difference` |
//! | `wait` | `quorate` |
//! | `join` | `joined` (true), `pid` of the daemon |
//! | `leave` | `left` (true) |
//! | `kill` | `killed`: names; `spared`: a list of `name` and `error` |
//! | `debug` | `debug`: on or off |
//! | `expected` | `expected_votes` |
//! | `votes` | `node`, `node_id`, `votes` |
//! | `what-if` | `now`, `may_fail`, `each`, `steps` |
//! | `top` | `status`, `condition`, `nodes`, `ways`, `fencing`, `services`, `problems`, … |
//! | `services` | `services`: a list; `fence` if `fenced` runs, as in `fence_tool ls --json` |
//! | on failure | `error`: the message on stderr |
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | failed, refused, or usage error |
//! | 2 | timed out (`-t`) |

mod arguments;
pub mod cluster_view;
mod commands;
mod debug;
pub(crate) mod environment;
mod failure;
pub(crate) mod history;
mod join;
mod kill;
mod leave;
mod line;
mod links;
pub(crate) mod managers;
mod nodes;
mod options;
mod qdevice;
mod spawn;
mod status;
pub mod top;
pub(crate) mod version;
mod votes;
mod wait;
mod what_if;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use client::{Connection, Status};
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use self::arguments::Parsed;
use self::commands::Call;
pub use self::environment::Environment;
pub(crate) use self::environment::SOCKET;
use self::environment::find_program;
use self::failure::Failure;
pub(crate) use self::nodes::local_time;
use self::options::Options;
use self::status::condition;

const DEFAULT_CONFIG: &str = "/etc/cluster/cluster.conf";

/// Name of the tool in its messages, and its client name in the log of the daemon.
const NAME: &str = "cman_tool";

/// Runs a command and returns its exit status.
pub fn run(
    arguments: &[String],
    environment: &Environment,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let json = arguments.iter().any(|word| word == "--json");
    let failure = match execute(arguments, environment, out, err) {
        Ok(()) => return 0,
        Err(failure) => failure,
    };
    // An error of stderr cannot be reported anywhere.
    let _ = write!(err, "{failure}");
    if json {
        let _ = writeln!(out, "{}", json!({ "error": failure.message().trim_end() }));
    }
    failure.exit_status()
}

fn execute(
    arguments: &[String],
    environment: &Environment,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let (command, options) = match arguments::parse(arguments)? {
        Parsed::Usage => return Ok(out.write_all(arguments::usage().as_bytes())?),
        Parsed::Version => return Ok(version::print_own(out)?),
        Parsed::Run(command, options) => (command, options),
    };
    let context = Context::new(&options, environment);
    let call = Call { options: &options, context: &context, out, err: &mut *err };
    match (command.run)(call) {
        Ok(()) if command.needs_membership => {
            // A daemon that has ended in the meantime waits for nothing.
            context.connect().map_or(Ok(()), |mut daemon| print_pending(&mut daemon, err))
        }
        Ok(()) => Ok(()),
        Err(Failure::NoAnswer(text)) => Err(Failure::NoAnswer(context.with_condition(&text))),
        Err(failure) => Err(match context.pending_conditions() {
            waits if waits.is_empty() => failure,
            waits => Failure::NotJoined { failure: Box::new(failure), waits },
        }),
    }
}

/// Settings that most commands need.
#[derive(Debug)]
struct Context {
    socket: PathBuf,
    environment: Environment,
    zone: TimeZone,
    /// When `-t` expires.
    deadline: Option<Instant>,
}

impl Context {
    fn new(options: &Options, environment: &Environment) -> Self {
        let socket = match (&options.socket, &options.run_dir) {
            (Some(socket), _) => socket.clone(),
            (None, Some(dir)) => dir.join(SOCKET),
            (None, None) => environment.socket(),
        };
        // A timeout of 0 means none, as in CMAN.
        let deadline = options
            .timeout
            .filter(|seconds| *seconds > 0)
            .map(|seconds| Instant::now() + Duration::from_secs(seconds.into()));
        let zone = environment.zone();
        Self { socket, environment: environment.clone(), zone, deadline }
    }

    /// Path of the configuration that a daemon started by this tool reads.
    fn config(&self) -> &Path {
        self.environment.config.as_deref().unwrap_or(Path::new(DEFAULT_CONFIG))
    }

    /// Adds the condition of the cluster to a timeout message, such as missing quorum. The daemon
    /// reports its status even while a request is delayed.
    fn with_condition(&self, text: &str) -> String {
        let condition =
            self.connect().ok().and_then(|mut daemon| condition::query(&mut daemon, &self.socket));
        condition.map_or(text.to_owned(), |condition| format!("{text}: {}", condition.sentence()))
    }

    /// Conditions that the daemon waits for before this node joins. Empty if it has joined or does
    /// not run.
    fn pending_conditions(&self) -> Vec<String> {
        self.connect().map_or_else(|_| Vec::new(), |mut daemon| pending_conditions(&mut daemon))
    }

    fn connect(&self) -> Result<Connection, Failure> {
        Ok(Connection::open(&self.socket, NAME)?)
    }
}

fn pending_conditions(daemon: &mut Connection) -> Vec<String> {
    let status = daemon.status().ok().filter(Status::is_starting);
    status.map_or_else(Vec::new, |status| status.waits)
}

/// Prints the conditions that the daemon waits for before this node joins, if there are any.
fn print_pending(daemon: &mut Connection, err: &mut dyn Write) -> Result<(), Failure> {
    let mut waits = pending_conditions(daemon).into_iter();
    Ok(waits.try_for_each(|wait| writeln!(err, "{}", failure::waiting(&wait)))?)
}

fn print_json(out: &mut dyn Write, value: &Value) -> io::Result<()> {
    writeln!(out, "{value}")
}

#[cfg(test)]
pub(crate) mod tests;
