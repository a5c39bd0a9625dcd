//! The messages among the keepers of one database. A message may be lost or old.

use std::collections::BTreeMap;
use std::net::IpAddr;

use postgresql::key::CopyId;
use postgresql::rule::Mark;
use postgresql::timeline::{History, Lsn};
use postgresql::view::{Activity, Loss};
use serde::{Deserialize, Serialize};

use crate::observer::sample::Sender;
use crate::server::needs::Needs;
use crate::server::settings::Files;
use crate::server::wal::Flushed;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Report(Box<Report>),
    /// An operator wants this node to be the partner.
    Prefer(u32),
    AcceptLoss(Loss),
    /// A node without a copy asks the primary for its files in `/etc/postgresql`.
    NeedFiles,
    Files(Files, Needs),
}

/// The state of one copy. It is sent once a second, and when its [`Report::outline`] changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    /// `None` without usable data.
    pub(crate) id: Option<CopyId>,
    pub(crate) activity: Activity,
    /// The primary that the standby may connect to.
    pub(crate) source: Option<CopyId>,
    pub(crate) mark: Mark,
    /// The last primary that the standby has followed, and how much of its WAL it has.
    pub(crate) flushed: Option<(CopyId, Flushed)>,
    /// The highest timeline number in its files.
    pub(crate) timeline: u32,
    pub(crate) is_alien: bool,
    /// Whether it needs a repair, which it may not begin while it is named.
    pub(crate) needs_repair: bool,
    /// Whether its server cannot start, or needs WAL of a primary for that.
    pub(crate) is_broken: bool,
    /// The place of an error that would stop the next start of its running server.
    pub(crate) invalid_line: Option<String>,
    /// Only copies with the same one can replace each other.
    pub(crate) platform: String,
    pub(crate) has_room: bool,
    /// Whether the standby is about to stop.
    pub(crate) is_leaving: bool,
    pub(crate) problem: Option<String>,
    /// A digest of each setting.
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) primary: Option<Primary>,
}

/// The facts that standbys need of a running primary.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Primary {
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) port: u16,
    pub(crate) history: History,
    /// The oldest WAL that each node still needs.
    pub(crate) slots: BTreeMap<u32, Lsn>,
    /// By `application_name`.
    pub(crate) senders: BTreeMap<String, Sender>,
}

impl Report {
    /// The report without the numbers that change all the time.
    pub(crate) fn outline(&self) -> impl PartialEq {
        let Self { id, activity, source, mark, needs_repair, has_room, is_leaving, .. } = self;
        let flags = [*needs_repair, *has_room, *is_leaving, self.primary.is_some()];
        (*id, *activity, *source, mark.token, flags, &self.problem)
    }
}
