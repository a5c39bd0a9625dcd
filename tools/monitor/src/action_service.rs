//! `cluster-monitor actions`: checks passwords and runs the actions of operators.
//!
//! The web server has no permissions. It forwards passwords, session tokens and actions to this
//! service, which runs as root and can do nothing else than an [`Action`]. They speak JSON over
//! a socket in the run directory of the cluster daemon. Every local user may connect to it, as to
//! the web server, and needs the password there, too.

mod socket;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use agents::Call;
use client::Connection;
use runtime::host_paths::HostPaths;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;
use tracing::{info, warn};

pub use self::socket::ActionSocket;
use crate::action::Action;
use crate::operators::{ActionResult, Busy, Entry, Sessions};
use crate::password::{self, HashedPassword, MAX_LENGTH, PasswordError};
use crate::watcher::unix_time;

const NAME: &str = "cluster-monitor actions";

const SOCKET: &str = "actions.sock";

/// Timeout of a command. `cluster standby` itself waits for up to 10 minutes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(660);

/// Time for a reply to the web server.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for the check of a password, which is slow on purpose and may have to wait for others.
const LOG_IN_TIMEOUT: Duration = Duration::from_secs(12);

/// Maximum length of the name of a client, bytes. It is logged with each wrong password.
const MAX_CLIENT_LEN: usize = 100;

/// Maximum size of a reply, bytes.
const MAX_REPLY: u64 = 4 << 20;

/// Maximum length of the output that is kept, bytes.
const MAX_OUTPUT: usize = 4 << 10;

/// Request of the web server. `client` is the address of the browser.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    LogIn {
        password: String,
        client: String,
    },
    LogOut {
        session: String,
    },
    /// Query a session. Without one, the reply shows that this service is running.
    Session {
        session: String,
    },
    /// Start an action. The reply does not wait for its result. A repeated request has no effect.
    Act {
        session: String,
        client: String,
        action: Action,
        /// Id of the question that the operator has confirmed.
        question: i64,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The token of the new session.
    LoggedIn(String),
    /// There is no such session, or it has ended.
    NoSession,
    Session(Session),
    Done,
    Refused(String),
}

/// The session as its operator sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Session {
    /// End of the session, Unix time.
    pub ends: i64,
    /// Recent actions of all operators, the newest first.
    pub records: Vec<Entry>,
}

/// Query for resources or fence devices, which only root can read in the configuration. The reply
/// is a list of texts, or `null` without a valid session or a daemon.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ResourceQuery {
    pub(crate) session: String,
    /// `None` selects the fence devices.
    pub(crate) service: Option<String>,
}

/// Sends a request to the service.
///
/// # Errors
/// The service does not run, or does not reply in time.
pub async fn send(run_dir: &Path, request: &Request) -> io::Result<Reply> {
    let is_slow = matches!(request, Request::LogIn { .. });
    exchange(run_dir, request, if is_slow { LOG_IN_TIMEOUT } else { REPLY_TIMEOUT }).await
}

/// The resources of a service, or the fence devices; `None` if they cannot be read.
pub(crate) async fn resources(run_dir: &Path, query: &ResourceQuery) -> Option<Vec<String>> {
    exchange(run_dir, query, REPLY_TIMEOUT).await.unwrap_or_default()
}

async fn exchange<R: DeserializeOwned>(
    run_dir: &Path,
    request: &(impl Serialize + Sync),
    limit: Duration,
) -> io::Result<R> {
    let exchanged = async {
        let mut stream = UnixStream::connect(run_dir.join(SOCKET)).await?;
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        let mut reply = Vec::new();
        BufReader::new(stream).take(MAX_REPLY).read_until(b'\n', &mut reply).await?;
        Ok(serde_json::from_slice(&reply)?)
    };
    timeout(limit, exchanged).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

#[derive(Debug)]
pub struct ActionService {
    password_file: PathBuf,
    /// Directory of the programs. If empty, they are searched in `PATH`.
    programs: PathBuf,
    operators: Mutex<Sessions>,
    /// The password that opened the sessions. A new one ends them.
    password: Mutex<Option<HashedPassword>>,
    /// Passwords are checked one after the other, so that each failure delays the next attempt.
    checking: tokio::sync::Mutex<()>,
}

impl ActionService {
    /// # Errors
    /// There is no valid password file.
    pub fn new(password_file: PathBuf, programs: PathBuf) -> Result<Arc<Self>, PasswordError> {
        HashedPassword::read(&password_file)?;
        Ok(Arc::new(Self {
            password_file,
            programs,
            operators: Mutex::default(),
            password: Mutex::default(),
            checking: tokio::sync::Mutex::default(),
        }))
    }

    fn operators(&self) -> MutexGuard<'_, Sessions> {
        self.operators.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `caller` is the user id of the process that has sent the request.
    async fn reply(self: Arc<Self>, caller: Option<u32>, request: Request) -> Reply {
        match self.read_password() {
            Ok(password) => match request {
                Request::LogIn { password: tried, client } => {
                    self.log_in(password, tried, caller, &client).await
                }
                Request::LogOut { session } => {
                    self.operators().log_out(&session);
                    Reply::Done
                }
                Request::Session { session } => self.session(&session),
                Request::Act { session, client, action, question } => {
                    self.act(&session, &client, action, question)
                }
            },
            Err(why) => Reply::Refused(why.to_string()),
        }
    }

    async fn resources(
        &self,
        ResourceQuery { session, service }: ResourceQuery,
    ) -> Option<Vec<String>> {
        if self.read_password().is_err()
            || self.operators().remaining(&session, Instant::now()).is_none()
        {
            return None;
        }
        let read = move || {
            let socket = HostPaths::of_process().socket;
            let daemon = Connection::open_within(&socket, "cluster-actions", Some(REPLY_TIMEOUT));
            let running = daemon.and_then(|mut daemon| daemon.running()).ok()?;
            Some(match service {
                Some(service) => control::resource_lines(&running.text, &service),
                None => control::fence_device_lines(&running.text),
            })
        };
        tokio::task::spawn_blocking(read).await.ok().flatten()
    }

    /// Reads the password file. A change ends all sessions.
    fn read_password(&self) -> Result<HashedPassword, PasswordError> {
        let now = HashedPassword::read(&self.password_file);
        let mut known = self.password.lock().unwrap_or_else(PoisonError::into_inner);
        if *known != now.as_ref().ok().cloned() {
            *known = now.as_ref().ok().cloned();
            self.operators().log_all_out();
        }
        now
    }

    async fn log_in(
        &self,
        password: HashedPassword,
        tried: String,
        caller: Option<u32>,
        client: &str,
    ) -> Reply {
        if client.len() > MAX_CLIENT_LEN {
            return Reply::Refused("the name of the client is too long".to_owned());
        }
        let shown = client.escape_debug().to_string();
        let _checking = self.checking.lock().await;
        if let Err(wait) = self.operators().may_try(caller, client, Instant::now()) {
            let seconds = wait.as_secs() + 1;
            return Reply::Refused(format!("too many wrong passwords; try again in {seconds} s"));
        }
        let is_right = tried.len() <= MAX_LENGTH
            && tokio::task::spawn_blocking(move || password.matches(&tried)).await.unwrap_or(false);
        if !is_right {
            warn!(client = shown, caller, "{shown}: wrong password");
            self.operators().wrong_password(caller, client, Instant::now());
            return Reply::Refused("wrong password".to_owned());
        }
        let token = match password::random::<32>() {
            Ok(token) => const_hex::encode(token),
            Err(why) => return Reply::Refused(why.to_string()),
        };
        info!(client = shown, "{shown}: logged in");
        self.operators().log_in(token.clone(), client, Instant::now());
        Reply::LoggedIn(token)
    }

    fn session(&self, token: &str) -> Reply {
        let operators = self.operators();
        let Some(left) = operators.remaining(token, Instant::now()) else {
            return Reply::NoSession;
        };
        let ends = unix_time().saturating_add_unsigned(left.as_secs());
        Reply::Session(Session { ends, records: operators.records().cloned().collect() })
    }

    fn act(self: Arc<Self>, token: &str, client: &str, action: Action, question: i64) -> Reply {
        let number = {
            let (mut operators, now) = (self.operators(), Instant::now());
            if operators.remaining(token, now).is_none() {
                return Reply::NoSession;
            }
            let (client, action) = (client.to_owned(), action.clone());
            let record =
                Entry { number: 0, question, at: unix_time(), client, action, result: None };
            match operators.begin(token, record, now) {
                Ok(number) => number,
                Err(Busy::SameAction) => return Reply::Done,
                Err(why @ Busy::TooManyActions) => return Reply::Refused(why.to_string()),
            }
        };
        let client = client.to_owned();
        tokio::spawn(async move {
            let what = format!("{client}: {action}").escape_debug().to_string();
            let (node, service) = action.subject();
            info!(node, service, "{what}");
            let result = run(&self.programs, &action).await;
            let text = result.text.escape_debug();
            if result.success {
                info!(node, service, "{what}: done: {text}");
            } else {
                warn!(node, service, error = %text, "{what}: FAILED: {text}");
            }
            self.operators().end(number, result, unix_time());
        });
        Reply::Done
    }
}

async fn run(programs: &Path, action: &Action) -> ActionResult {
    let (program, arguments) = action.command();
    let call = Call {
        arguments: arguments.into_iter().map(Into::into).collect(),
        limit: COMMAND_TIMEOUT,
        keep: MAX_OUTPUT,
        ..Call::new(programs.join(program))
    };
    let outcome = agents::run(&call).await;
    let success = outcome.is_success();
    // Standard error has the reasons of a delay, which is over after a success.
    let output = outcome.stdout.text();
    let text = if success && !output.trim().is_empty() {
        output.trim().to_owned()
    } else if matches!(outcome.ended, agents::Ended::Impossible(_)) {
        format!("cannot run {program}: {}", outcome.full_output())
    } else {
        outcome.full_output()
    };
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    ActionResult { success, text: lines.join("\n") }
}

#[cfg(test)]
pub(crate) mod tests;
