//! Protocol of the socket on which `fenced` serves the guards and `rgmanager`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use runtime::control::{self, Question};
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;
use tokio::sync::watch;

use crate::rule::{Holding, Lease};
use crate::view::View;

/// Interval between attempts to follow a `fenced` that does not run.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);

/// Blocking client of the socket.
pub type Asker = control::Asker<Request>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Subscribes to the [`View`], which is sent at least twice a second.
    Follow,
    /// A guard asks for the lease of its resource, or reports the one that it has. It gets its
    /// [`Holding`] at least twice a second.
    Hold { resource: String, lease: Option<Lease> },
    /// A guard has ended, so the other nodes need not wait for the next list.
    Ended,
}

/// One message of a subscription.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Update {
    View(View),
    Holding(Holding),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Done,
    Refused(String),
    Update(Update),
    #[serde(skip)]
    Follow(watch::Receiver<Update>),
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = "fenced";
    const SOCKET: &'static str = "leases.sock";
}

impl control::Answer for Reply {
    type View = Update;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: Update) -> Self {
        Self::Update(view)
    }

    fn followed(self) -> Result<watch::Receiver<Update>, Self> {
        if let Self::Follow(updates) = self { Ok(updates) } else { Err(self) }
    }
}

/// Whether `fenced` runs on this host.
pub async fn is_served(run_dir: &Path) -> bool {
    UnixStream::connect(run_dir.join(Request::SOCKET)).await.is_ok()
}

/// Passes on the views of `fenced`, also after its restart.
pub async fn follow(run_dir: PathBuf, views: watch::Sender<View>) {
    while !views.is_closed() {
        // An error means that `fenced` has ended, and has no view.
        let _ = read_views(&run_dir, &views).await;
        views.send_if_modified(|it| std::mem::take(it) != *it);
        tokio::time::sleep(RECONNECT_INTERVAL).await;
    }
}

async fn read_views(run_dir: &Path, views: &watch::Sender<View>) -> io::Result<()> {
    let mut replies = control::Replies::to(run_dir, &Request::Follow).await?;
    loop {
        if let Reply::Update(Update::View(view)) = replies.next().await? {
            views.send_replace(view);
        }
    }
}
