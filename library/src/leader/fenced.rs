//! Leadership by a lock of `fenced`, the same kind that `cluster-lock` takes.
//!
//! The request has a file in the run directory, which this process locks with `flock(2)`. `fenced`
//! releases the name only when that file is unlocked, or when it has a proof that the host has
//! stopped. So exclusion depends on no clock, and not on the reaction of this process. The protocol
//! is that of `fence::locks::control`: JSON lines on a socket.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::{Leader, Patience, Term};
use crate::host::Host;
use crate::replication::REQUEST_TIMEOUT;
use crate::{Error, Wait};

const SOCKET: &str = "locks.sock";

/// Delay between attempts to connect, and the number of attempts while `fenced` restarts.
const RETRY_DELAY: Duration = Duration::from_millis(200);
const MAX_ATTEMPTS: u32 = 75;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reply {
    State(State),
    Refused(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Pending,
    Waiting(String),
    Granted(u64),
    Lost(String),
}

/// The reply to a request for all locks.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Listing {
    /// The `obstacles` are the reasons why no lock can be granted now.
    List {
        locks: Vec<Lock>,
        obstacles: Vec<String>,
    },
    Refused(String),
}

#[derive(Deserialize)]
struct Lock {
    name: String,
    /// The token; `None` while the request waits.
    number: Option<u64>,
}

type Replies = Lines<BufReader<UnixStream>>;

/// The locked file of a request. Dropping it tells `fenced` that the work has ended.
pub(super) struct RequestFile {
    path: PathBuf,
    _file: File,
}

impl RequestFile {
    fn create(dir: &Path, id: &str) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let path = dir.join(id);
        let file = File::options().create_new(true).append(true).open(&path)?;
        file.lock()?;
        Ok(Self { path, _file: file })
    }
}

impl Drop for RequestFile {
    fn drop(&mut self) {
        // `fenced` may have removed it.
        let _ = std::fs::remove_file(&self.path);
    }
}

struct Request {
    socket: PathBuf,
    id: String,
    message: Value,
    replies: Option<Replies>,
}

pub(super) async fn acquire(
    host: &Arc<dyn Host>,
    run_dir: &Path,
    name: &str,
    patience: Patience,
) -> Result<Leader, Error> {
    loop {
        if let Some(leader) = attempt(host, run_dir, name, patience).await? {
            return Ok(leader);
        }
        // A reply has the reason to wait only as a text, and that reason may have ended.
        check_free(&run_dir.join(SOCKET), name).await?;
        sleep(RETRY_DELAY).await;
    }
}

/// Fails if the name has a holder, or if `fenced` grants no lock.
async fn check_free(socket: &Path, name: &str) -> Result<(), Error> {
    let ask = async { send(socket, &json!("list")).await?.next_line().await };
    let line = ask.await.map_err(|why| unreachable(socket, &why))?;
    // `fenced` restarts. The next attempt finds out more.
    let Some(line) = line else { return Ok(()) };
    match serde_json::from_str::<Listing>(&line).map_err(|why| invalid(&why))? {
        Listing::Refused(why) => Err(Error::Io(format!("fenced does not list its locks: {why}"))),
        Listing::List { locks, obstacles } => {
            if let Some(why) = obstacles.first() {
                info!(name, "no lock is granted: {}", text::printable(why));
                return Err(Error::Unavailable(Wait::Fencing));
            }
            let is_held = locks.iter().any(|it| it.name == name && it.number.is_some());
            if is_held { Err(Error::Conflict) } else { Ok(()) }
        }
    }
}

/// Requests the lock. With [`Patience::Try`], withdraws a request that waits, and returns `None`.
async fn attempt(
    host: &Arc<dyn Host>,
    run_dir: &Path,
    name: &str,
    patience: Patience,
) -> Result<Option<Leader>, Error> {
    let id = format!("{}-{}", std::process::id(), host.random()?);
    let command = std::env::args_os().next().unwrap_or_default();
    let at = u64::try_from(host.wall().as_millis()).unwrap_or(0);
    let message = json!({"lock": {
        "id": id, "lock": name, "shared": false, "command": command.to_string_lossy(), "at": at,
    }});
    let (socket, dir) = (run_dir.join(SOCKET), run_dir.join("locks"));
    let record = RequestFile::create(&dir, &id)
        .map_err(|why| Error::Io(format!("cannot create a file in {}: {why}", dir.display())))?;
    let replies = Some(send(&socket, &message).await.map_err(|why| unreachable(&socket, &why))?);
    let mut request = Request { socket, id, message, replies };
    let token = loop {
        match request.next().await? {
            State::Pending => {}
            State::Waiting(_) if patience == Patience::Try => {
                drop(record);
                request.unlock().await;
                return Ok(None);
            }
            State::Waiting(why) => info!(name, "waiting for the lock: {}", text::printable(&why)),
            State::Granted(token) => break token,
            State::Lost(_) => return Err(Error::Lost),
        }
    };
    let (leader, term) = Leader::new(Arc::clone(host), token, None);
    // The leader owns the file, so that it stays locked even if the runtime shuts down.
    let leader = Leader { _record: Some(Box::new(record)), ..leader };
    host.spawn(Box::pin(request.keep(term)));
    Ok(Some(leader))
}

impl Request {
    /// Waits for the next state. After a restart of `fenced`, the same request continues.
    async fn next(&mut self) -> Result<State, Error> {
        let mut attempts = 0;
        loop {
            if let Some(replies) = &mut self.replies
                && let Ok(Some(line)) = replies.next_line().await
            {
                return match serde_json::from_str(&line) {
                    Ok(Reply::State(state)) => Ok(state),
                    Ok(Reply::Refused(why)) => Err(Error::Invalid(why)),
                    Err(why) => Err(invalid(&why)),
                };
            }
            self.replies = None;
            sleep(RETRY_DELAY).await;
            attempts += 1;
            match send(&self.socket, &self.message).await {
                Ok(replies) => self.replies = Some(replies),
                Err(why) if attempts >= MAX_ATTEMPTS => {
                    return Err(unreachable(&self.socket, &why));
                }
                Err(_) => {}
            }
        }
    }

    /// Ends the term when the lock is lost, and releases it when the leader has been dropped.
    async fn keep(mut self, term: Term) {
        let follow = async {
            let why = loop {
                match self.next().await {
                    Ok(State::Lost(why)) => break why,
                    Ok(State::Pending | State::Waiting(_) | State::Granted(_)) => {}
                    Err(why) => break why.to_string(),
                }
            };
            warn!("the lock is lost: {}", text::printable(&why));
            term.end();
            term.abandoned().await;
        };
        tokio::select! {
            () = term.abandoned() => {}
            () = follow => {}
        }
        self.unlock().await;
    }

    /// Releases the lock or withdraws the request, and waits until all nodes have received that.
    async fn unlock(&self) {
        let unlock = json!({"unlock": {"id": self.id}});
        // Without this request, `fenced` finds the unlocked file by itself.
        let release = async { send(&self.socket, &unlock).await?.next_line().await };
        let _ = timeout(REQUEST_TIMEOUT, release).await;
    }
}

async fn send(socket: &Path, message: &Value) -> io::Result<Replies> {
    let mut socket = UnixStream::connect(socket).await?;
    socket.write_all(format!("{message}\n").as_bytes()).await?;
    Ok(BufReader::new(socket).lines())
}

fn unreachable(socket: &Path, why: &io::Error) -> Error {
    Error::Io(format!("fenced does not answer on {}: {why}", socket.display()))
}

fn invalid(why: &serde_json::Error) -> Error {
    Error::Io(format!("fenced has sent an invalid reply: {why}"))
}
