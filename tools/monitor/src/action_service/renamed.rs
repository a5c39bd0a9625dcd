//! The requests of release 0.3.0, which contain an [`Action`]. Its programs still
//! compile, and the successors with a [`Task`](crate::task::Task) do the work.

use std::io;
use std::path::Path;
use std::sync::Arc;

use runtime::control::{self, PendingRequest, Question};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use super::{ActionService, NAME, Reply, Request, SOCKET, Session, send};
use crate::action::Action;
use crate::operators::Record;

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

impl Question for Ask {
    type Answer = Answer;
    const DAEMON: &'static str = NAME;
    const SOCKET: &'static str = SOCKET;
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

/// Like [`send`].
///
/// # Errors
/// The service does not run, or does not reply in time.
pub async fn ask(run_dir: &Path, ask: &Ask) -> io::Result<Answer> {
    send(run_dir, &ask.clone().request()).await.map(Answer::of)
}

impl ActionService {
    /// Starts to listen in `run_dir`. All callers share one limit of wrong passwords; with an
    /// [`ActionSocket`](super::ActionSocket), each user has its own.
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

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::action_service::tests::{PASSWORD, TestService};
    use crate::operators::{ActionResult, Operators};
    use crate::task::Task;

    #[tokio::test]
    async fn old_clients_see_only_their_kinds_of_actions() {
        let test = TestService::start().await;
        let (password, client) = (PASSWORD.to_owned(), "a".to_owned());
        let answer = ask(&test.dir, &Ask::LogIn { password, client: client.clone() }).await;
        let Ok(Answer::LoggedIn(session)) = answer else { panic!("{answer:?}") };
        let restart = Action::Restart { service: "service:www".to_owned() };
        for action in [restart.clone().into(), Task::Maintenance { on: true }] {
            let request = Request::Act { session: session.clone(), client: client.clone(), action };
            assert_eq!(send(&test.dir, &request).await.unwrap(), Reply::Done);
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
