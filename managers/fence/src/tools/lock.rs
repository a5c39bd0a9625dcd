//! `cluster-lock`: runs a command on one node of the cluster at a time.
//!
//! Options and exit statuses follow `flock(1)`. `fenced` grants the lock, and this process ends the
//! command when the lock is lost. A safe release never depends on that: see [`crate::locks`].

mod command;
mod follower;
mod keeper;
mod list;
mod options;
pub(crate) mod program;
mod signals;

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Write};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::time::sleep;

use self::follower::{Follower, News};
use self::options::{Call, Options};
use self::signals::Signals;
use super::HostPaths;
use crate::locks::MAX_COMMAND_LEN;
use crate::locks::control::{Answer, Asker, ControlRequest, Line, State};
use crate::locks::record::HolderFile;
use crate::locks::table::Request;

const NAME: &str = "cluster-lock";

/// Exit status if the lock service is not available, as `EX_UNAVAILABLE` of `flock(1)`.
const UNAVAILABLE: u8 = 69;

/// Exit status if the cluster cannot grant any lock at present (`EX_TEMPFAIL`).
const BLOCKED: u8 = 75;

/// Exit status after wrong options, as `EX_USAGE` of `flock(1)`.
const USAGE_ERROR: u8 = 64;

/// Maximum time until the cluster has accepted a request with `--nonblock`.
const PENDING_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the return of `fenced` after a restart. The lock is not given away before, because
/// this node is neither a participant then nor proven to have stopped.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum time until the other nodes have the release of the lock.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the program and returns its exit status.
pub async fn run(arguments: Vec<OsString>, paths: &HostPaths) -> u8 {
    execute(arguments, paths, false).await
}

/// `has_keeper` means that this program can be started again as the keeper of the command.
async fn execute(arguments: Vec<OsString>, paths: &HostPaths, has_keeper: bool) -> u8 {
    let result = match options::parse(arguments) {
        Ok(Call::Print(text)) => {
            print!("{text}");
            Ok(0)
        }
        Ok(Call::List { json }) => list::print(paths, json),
        Ok(Call::Run(options)) => locked(&Options { has_keeper, ..options }, paths).await,
        Err(why) => Err((USAGE_ERROR, format!("{why}\nTry '{NAME} --help'."))),
    };
    result.unwrap_or_else(|(status, why)| {
        if !why.is_empty() {
            eprintln!("{NAME}: {}", text::printable_lines(&why));
        }
        status
    })
}

/// Prints a line on standard error, which may be a terminal that has gone.
fn report(line: impl std::fmt::Display) {
    let _ = writeln!(std::io::stderr(), "{NAME}: {}", text::printable(&line.to_string()));
}

/// Exit status and reason of a failure. An empty reason is not printed.
type Failure = (u8, String);

fn unavailable(why: impl std::fmt::Display) -> Failure {
    (UNAVAILABLE, why.to_string())
}

async fn locked(options: &Options, paths: &HostPaths) -> Result<u8, Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let words: Vec<_> = options.command.iter().map(|word| word.to_string_lossy()).collect();
    let request = Request {
        id: format!("{}-{}", std::process::id(), now.as_nanos()),
        lock: options.name.clone(),
        shared: options.shared,
        command: words.join(" ").chars().take(MAX_COMMAND_LEN).collect(),
        at: u64::try_from(now.as_millis()).unwrap_or_default(),
    };
    let mut signals = Signals::new().map_err(unavailable)?;
    let connected = Asker::open(&paths.run_dir)
        .map_err(|why| unavailable(format!("fenced does not answer ({why}): is it running?")))?;
    let record = HolderFile::create(&paths.run_dir, &request.id).map_err(|why| {
        if why.kind() == ErrorKind::PermissionDenied {
            return unavailable("only root may lock");
        }
        unavailable(format!("{}: {why}", paths.run_dir.display()))
    })?;
    let id = request.id.clone();
    let mut follower = Follower::start(connected, paths.run_dir.clone(), request);
    let granted = tokio::select! {
        granted = wait(options, paths, &mut follower) => granted,
        signal = signals.next() => {
            Err((128 + u8::try_from(signal.as_raw()).unwrap_or_default(), "interrupted".to_owned()))
        }
    };
    let result = match granted {
        Ok(number) => {
            Ok(command::supervise(options, number, record, &mut follower, &mut signals).await)
        }
        Err(why) => {
            record.remove();
            Err(why)
        }
    };
    release(paths, id);
    result
}

/// Waits for the lock, and returns the number of the grant.
async fn wait(
    options: &Options,
    paths: &HostPaths,
    follower: &mut Follower,
) -> Result<u64, Failure> {
    let began = Instant::now();
    let limit = options.wait.map(|limit| if limit.is_zero() { PENDING_TIMEOUT } else { limit });
    let end = limit.map(|limit| began + limit);
    let fails = options.wait.is_some_and(|limit| limit.is_zero());
    let mut reason = "the cluster has not answered".to_owned();
    let failure = |refusal| {
        let name = text::printable(&options.name);
        match refusal {
            Refusal::Held(_) if options.quiet => (options.conflict, String::new()),
            Refusal::Held(why) => (options.conflict, format!("{name}: {why}")),
            Refusal::Blocked(why) => (options.blocked, format!("{name}: {why}")),
        }
    };
    loop {
        let news = tokio::select! {
            news = follower.next() => news,
            () = until(end) => {
                return Err(failure(refusal(options, paths).unwrap_or(Refusal::Blocked(reason))));
            }
        };
        match news {
            News::State(State::Granted(number)) => return Ok(number),
            News::State(State::Waiting(why)) => {
                if fails && let Some(refusal) = refusal(options, paths) {
                    return Err(failure(refusal));
                }
                if why != reason && !options.quiet && std::io::stderr().is_terminal() {
                    report(format_args!("waiting: {why}"));
                }
                reason = why;
            }
            News::State(State::Lost(why)) | News::Refused(why) => return Err(unavailable(why)),
            News::State(State::Pending) => {}
            News::Disconnected => "fenced does not answer".clone_into(&mut reason),
        }
    }
}

/// The reason why a request was not granted in time.
enum Refusal {
    /// Another request has the lock.
    Held(String),
    /// No lock can be granted.
    Blocked(String),
}

/// Finds out why a request waits. Only another request for the same lock is a conflict: a caller
/// concludes from that status that the command runs elsewhere. `None` if no reason is known.
fn refusal(options: &Options, paths: &HostPaths) -> Option<Refusal> {
    let list = list::read(paths).ok()?;
    if let Some(obstacle) = list.obstacles.into_iter().next() {
        return Some(Refusal::Blocked(obstacle));
    }
    // A single request may be this one, which has just been granted.
    let requests: Vec<&Line> = list.locks.iter().filter(|line| line.name == options.name).collect();
    let holder =
        requests.iter().find(|line| line.number.is_some()).filter(|_| requests.len() > 1)?;
    Some(Refusal::Held(format!("{} holds it: {}", holder.node, holder.command)))
}

/// Tells the cluster that the command has ended.
fn release(paths: &HostPaths, id: String) {
    let answer = Asker::open(&paths.run_dir).and_then(|mut fenced| {
        fenced.set_reply_timeout(Some(RELEASE_TIMEOUT))?;
        fenced.ask(&ControlRequest::Unlock { id })
    });
    // Without an answer, `fenced` finds out by itself.
    if let Ok(Answer::Refused(why)) = answer {
        report(why);
    }
}

/// Waits until this time; forever without one.
async fn until(end: Option<Instant>) {
    match end {
        Some(end) => sleep(end.saturating_duration_since(Instant::now())).await,
        None => std::future::pending().await,
    }
}
