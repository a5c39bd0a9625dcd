//! Protocol of the socket of a keeper, which is in [`crate::Instance::directory`].

use runtime::control::{self, Question};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::view::{Loss, Status, View};

/// Blocking client of the socket.
pub type Asker = control::Asker<Request>;

/// Only root may send others than the first three.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    View,
    /// Subscribes to the view, which is sent at least once a second.
    Follow,
    Status,
    /// Makes this copy the primary. The reply comes when commits succeed.
    Start,
    /// Stops the primary. A standby keeps running.
    Stop,
    /// Asks the primary to make the standby on this node its partner.
    Prefer(u32),
    /// The view shows the result.
    AcceptLoss(Loss),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Done,
    Refused(String),
    Status(Status),
    View(View),
    #[serde(skip)]
    Follow(watch::Receiver<View>),
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = "cluster-postgresql";
    const SOCKET: &'static str = "keeper.sock";
}

impl control::Answer for Reply {
    type View = View;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: View) -> Self {
        Self::View(view)
    }

    fn followed(self) -> Result<watch::Receiver<View>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}
