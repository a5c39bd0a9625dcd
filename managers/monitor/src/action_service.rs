//! `cluster-monitor actions`: checks passwords and runs the actions of operators.
//!
//! The web server has no permissions. It forwards passwords, session tokens and actions to this
//! service, which runs as root and can do nothing else than the five actions. They speak JSON over
//! a socket in the run directory of the cluster daemon. Every local user may connect to it, as to
//! the web server, and needs the password there, too.

mod socket;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use agents::Call;
use common::control::{self, PendingRequest};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tracing::{info, warn};

pub use self::socket::ActionSocket;
use crate::action::Action;
use crate::operators::{ActionResult, Operators, Record};
use crate::password::{self, HashedPassword, MAX_LENGTH};
use crate::watcher::unix_time;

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
pub enum Ask {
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
    /// Start an action. The reply does not wait for its result.
    Act {
        session: String,
        client: String,
        action: Action,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The token of the new session.
    LoggedIn(String),
    /// There is no such session, or it has ended.
    NoSession,
    Session(SessionView),
    Done,
    Refused(String),
}

/// The session as its operator sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SessionView {
    /// End of the session, Unix time.
    pub ends: i64,
    /// Recent actions of all operators, the newest first.
    pub records: Vec<Record>,
}

impl control::Question for Ask {
    type Answer = Answer;
    const DAEMON: &'static str = "cluster-monitor actions";
    const SOCKET: &'static str = "actions.sock";
}

impl control::Answer for Answer {
    type View = ();

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view((): ()) -> Self {
        Self::Done
    }

    /// There are no subscriptions.
    fn followed(self) -> Result<watch::Receiver<()>, Self> {
        Err(self)
    }
}

/// Sends a request to the service.
///
/// # Errors
/// The service does not run, or does not reply in time.
pub async fn ask(run_dir: &Path, ask: &Ask) -> io::Result<Answer> {
    use control::Question;
    let asked = async {
        let mut stream = UnixStream::connect(run_dir.join(Ask::SOCKET)).await?;
        let mut line = serde_json::to_vec(ask)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        let mut answer = Vec::new();
        BufReader::new(stream).take(MAX_REPLY).read_until(b'\n', &mut answer).await?;
        Ok(serde_json::from_slice(&answer)?)
    };
    let limit = if matches!(ask, Ask::LogIn { .. }) { LOG_IN_TIMEOUT } else { REPLY_TIMEOUT };
    timeout(limit, asked).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

#[derive(Debug)]
pub struct ActionService {
    password_file: PathBuf,
    /// Directory of the programs. If empty, they are searched in `PATH`.
    programs: PathBuf,
    operators: Mutex<Operators>,
    /// The password that opened the sessions. A new one ends them.
    password: Mutex<Option<HashedPassword>>,
    /// Passwords are checked one after the other, so that each failure delays the next attempt.
    checking: tokio::sync::Mutex<()>,
}

impl ActionService {
    /// # Errors
    /// There is no valid password file.
    pub fn new(password_file: PathBuf, programs: PathBuf) -> Result<Arc<Self>, String> {
        HashedPassword::read(&password_file)?;
        Ok(Arc::new(Self {
            password_file,
            programs,
            operators: Mutex::default(),
            password: Mutex::default(),
            checking: tokio::sync::Mutex::default(),
        }))
    }

    fn operators(&self) -> MutexGuard<'_, Operators> {
        self.operators.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts to listen in `run_dir`. All callers share one limit of wrong passwords; with an
    /// [`ActionSocket`], each user has its own.
    ///
    /// # Errors
    /// The service is running already, or the socket cannot be created.
    pub async fn listen(run_dir: &Path) -> io::Result<mpsc::Receiver<PendingRequest<Ask>>> {
        use control::Question;
        control::listen::<Ask>(run_dir.join(Ask::SOCKET)).await
    }

    /// Serves requests until the socket fails.
    pub async fn serve(self: Arc<Self>, mut requests: mpsc::Receiver<PendingRequest<Ask>>) {
        while let Some(PendingRequest { ask, answer, .. }) = requests.recv().await {
            let service = Arc::clone(&self);
            tokio::spawn(async move {
                // The web server may have disconnected.
                let _ = answer.send(service.reply(None, ask).await);
            });
        }
    }

    /// `caller` is the user id of the process that has sent the request.
    async fn reply(self: Arc<Self>, caller: Option<u32>, ask: Ask) -> Answer {
        match self.read_password() {
            Ok(password) => match ask {
                Ask::LogIn { password: tried, client } => {
                    self.log_in(password, tried, caller, &client).await
                }
                Ask::LogOut { session } => {
                    self.operators().log_out(&session);
                    Answer::Done
                }
                Ask::Session { session } => self.session(&session),
                Ask::Act { session, client, action } => self.act(&session, &client, action),
            },
            Err(why) => Answer::Refused(why),
        }
    }

    /// Reads the password file. A change ends all sessions.
    fn read_password(&self) -> Result<HashedPassword, String> {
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
    ) -> Answer {
        if client.len() > MAX_CLIENT_LEN {
            return Answer::Refused("the name of the client is too long".to_owned());
        }
        let shown = client.escape_debug().to_string();
        let _checking = self.checking.lock().await;
        if let Err(wait) = self.operators().may_try_through(caller, client, Instant::now()) {
            let seconds = wait.as_secs() + 1;
            return Answer::Refused(format!("too many wrong passwords; try again in {seconds} s"));
        }
        let is_right = tried.len() <= MAX_LENGTH
            && tokio::task::spawn_blocking(move || password.matches(&tried)).await.unwrap_or(false);
        if !is_right {
            warn!(client = shown, caller, "{shown}: wrong password");
            self.operators().wrong_password_through(caller, client, Instant::now());
            return Answer::Refused("wrong password".to_owned());
        }
        let token = match password::random::<32>() {
            Ok(token) => token.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
            Err(why) => return Answer::Refused(why),
        };
        info!(client = shown, "{shown}: logged in");
        self.operators().log_in(token.clone(), client, Instant::now());
        Answer::LoggedIn(token)
    }

    fn session(&self, token: &str) -> Answer {
        let operators = self.operators();
        let Some(left) = operators.remaining(token, Instant::now()) else {
            return Answer::NoSession;
        };
        let ends = unix_time().saturating_add_unsigned(left.as_secs());
        Answer::Session(SessionView { ends, records: operators.records().cloned().collect() })
    }

    fn act(self: Arc<Self>, token: &str, client: &str, action: Action) -> Answer {
        let number = {
            let (mut operators, now) = (self.operators(), Instant::now());
            if operators.remaining(token, now).is_none() {
                return Answer::NoSession;
            }
            let (client, action) = (client.to_owned(), action.clone());
            let record = Record { number: 0, at: unix_time(), client, action, result: None };
            match operators.begin(token, record, now) {
                Ok(number) => number,
                Err(why) => return Answer::Refused(why),
            }
        };
        let client = client.to_owned();
        tokio::spawn(async move {
            let what = format!("{client}: {action}").escape_debug().to_string();
            let (node, service) = (action.node(), action.service());
            info!(node, service, "{what}");
            let result = run(&self.programs, &action).await;
            let text = result.text.escape_debug();
            if result.success {
                info!(node, service, "{what}: done: {text}");
            } else {
                warn!(node, service, error = %text, "{what}: FAILED: {text}");
            }
            self.operators().end(number, result);
        });
        Answer::Done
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
