//! The types of release 0.3.0 that contain an [`Action`], so that its programs still compile. Their
//! successors contain a [`Task`], and do the work. The modules of that release re-export them.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::control::{self, PendingRequest, Question};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use crate::action::Action;
use crate::action_service::{self, ActionService, Reply, Request, Session};
use crate::operators::{ActionResult, Entry, Sessions};
use crate::page::{Layout, Permission, render};
use crate::state::ClusterState;
use crate::task::Task;

/// A [`Request`] with an action.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    LogIn { password: String, client: String },
    LogOut { session: String },
    Session { session: String },
    Act { session: String, client: String, action: Action },
}

/// A [`Reply`] without the tasks that are no actions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    LoggedIn(String),
    NoSession,
    Session(SessionView),
    Done,
    Refused(String),
}

/// A [`Session`] without the tasks that are no actions.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SessionView {
    pub ends: i64,
    pub records: Vec<Record>,
}

/// An [`Entry`] with an action.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Record {
    pub number: u64,
    pub at: i64,
    pub client: String,
    pub action: Action,
    pub result: Option<ActionResult>,
}

/// A [`Permission`] with a [`SessionView`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Access {
    #[default]
    Off,
    Visitor,
    Operator(SessionView),
}

impl Ask {
    fn request(self) -> Request {
        match self {
            Self::LogIn { password, client } => Request::LogIn { password, client },
            Self::LogOut { session } => Request::LogOut { session },
            Self::Session { session } => Request::Session { session },
            Self::Act { session, client, action } => {
                Request::Act { session, client, action: action.into() }
            }
        }
    }
}

impl Answer {
    fn of(reply: Reply) -> Self {
        match reply {
            Reply::LoggedIn(token) => Self::LoggedIn(token),
            Reply::NoSession => Self::NoSession,
            Reply::Session(Session { ends, records }) => {
                Self::Session(SessionView { ends, records: Record::all(&records) })
            }
            Reply::Done => Self::Done,
            Reply::Refused(why) => Self::Refused(why),
        }
    }
}

impl Record {
    fn all<'e>(entries: impl IntoIterator<Item = &'e Entry>) -> Vec<Self> {
        let record = |Entry { number, at, client, action, result }| {
            let Task::Action(action) = action else { return None };
            Some(Self { number, at, client, action, result })
        };
        entries.into_iter().cloned().filter_map(record).collect()
    }

    fn entry(self) -> Entry {
        let Self { number, at, client, action, result } = self;
        Entry { number, at, client, action: action.into(), result }
    }
}

impl Question for Ask {
    type Answer = Answer;
    const DAEMON: &'static str = action_service::NAME;
    const SOCKET: &'static str = action_service::SOCKET;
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

/// Like [`action_service::send`].
///
/// # Errors
/// The service does not run, or does not reply in time.
pub async fn ask(run_dir: &Path, ask: &Ask) -> io::Result<Answer> {
    action_service::send(run_dir, &ask.clone().request()).await.map(Answer::of)
}

impl ActionService {
    /// Starts to listen in `run_dir`. All callers share one limit of wrong passwords; with an
    /// [`ActionSocket`](action_service::ActionSocket), each user has its own.
    ///
    /// # Errors
    /// The service is running already, or the socket cannot be created.
    pub async fn listen(run_dir: &Path) -> io::Result<mpsc::Receiver<PendingRequest<Ask>>> {
        control::listen(run_dir.join(Ask::SOCKET)).await
    }

    /// Serves requests until the socket fails.
    pub async fn serve(self: Arc<Self>, mut requests: mpsc::Receiver<PendingRequest<Ask>>) {
        while let Some(PendingRequest { ask, answer, .. }) = requests.recv().await {
            let service = Arc::clone(&self);
            tokio::spawn(async move {
                // The web server may have disconnected.
                let _ = answer.send(Answer::of(service.reply(None, ask.request()).await));
            });
        }
    }
}

/// [`Sessions`] with records of actions.
#[derive(Debug, Default)]
pub struct Operators {
    sessions: Sessions,
    /// A copy of the entries of `sessions`.
    records: Vec<Record>,
}

impl Operators {
    /// # Errors
    /// See [`Sessions::may_try`].
    pub fn may_try(&mut self, client: &str, now: Instant) -> Result<(), Duration> {
        self.sessions.may_try(None, client, now)
    }

    pub fn wrong_password(&mut self, client: &str, now: Instant) {
        self.sessions.wrong_password(None, client, now);
    }

    pub fn log_in(&mut self, token: String, client: &str, now: Instant) {
        self.sessions.log_in(token, client, now);
    }

    pub fn log_out(&mut self, token: &str) -> bool {
        self.sessions.log_out(token)
    }

    pub fn log_all_out(&mut self) {
        self.sessions.log_all_out();
    }

    #[must_use]
    pub fn remaining(&self, token: &str, now: Instant) -> Option<Duration> {
        self.sessions.remaining(token, now)
    }

    /// # Errors
    /// See [`Sessions::begin`].
    pub fn begin(&mut self, token: &str, record: Record, now: Instant) -> Result<u64, String> {
        let number = self.sessions.begin(token, record.entry(), now)?;
        self.records = Record::all(self.sessions.records());
        Ok(number)
    }

    pub fn end(&mut self, number: u64, result: ActionResult) {
        self.sessions.end(number, result);
        self.records = Record::all(self.sessions.records());
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter()
    }
}

/// Like [`render`].
#[must_use]
pub fn page(
    state: &ClusterState,
    now: i64,
    zone: &TimeZone,
    layout: Layout,
    access: &Access,
) -> String {
    let permission = match access.clone() {
        Access::Off => Permission::Off,
        Access::Visitor => Permission::Visitor,
        Access::Operator(SessionView { ends, records }) => {
            let records = records.into_iter().map(Record::entry).collect();
            Permission::Operator(Session { ends, records })
        }
    };
    render(state, now, zone, layout, &permission)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action_service::tests::{PASSWORD, TestService};

    #[tokio::test]
    async fn old_clients_see_only_their_kinds_of_actions() {
        let test = TestService::start().await;
        let (password, client) = (PASSWORD.to_owned(), "a".to_owned());
        let answer = ask(&test.dir, &Ask::LogIn { password, client: client.clone() }).await;
        let Ok(Answer::LoggedIn(session)) = answer else { panic!("{answer:?}") };
        let restart = Action::Restart { service: "service:www".to_owned() };
        for action in [restart.clone().into(), Task::Maintenance { on: true }] {
            let request = Request::Act { session: session.clone(), client: client.clone(), action };
            assert_eq!(action_service::send(&test.dir, &request).await.unwrap(), Reply::Done);
        }
        let answer = ask(&test.dir, &Ask::Session { session }).await;
        let Ok(Answer::Session(SessionView { records, .. })) = answer else { panic!("{answer:?}") };
        let [record] = &records[..] else { panic!("{records:?}") };
        assert_eq!(record.action, restart);

        let (mut operators, result) =
            (Operators::default(), ActionResult { success: true, text: client });
        let number = operators.begin("", record.clone(), Instant::now()).unwrap();
        operators.end(number, result.clone());
        assert!(operators.records().eq([&Record { result: Some(result), ..record.clone() }]));
    }
}
