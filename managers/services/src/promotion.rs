//! Decides which instance of a promotable clone may become the primary, so that a standby with old
//! data is not promoted. The module does no I/O.
//!
//! The register has one key for each clone, a [`Listing`] of the copies that have missed no
//! primary. Only a listed copy is promoted, and only after a swap that names it. The last primary
//! comes first, unless the manager of a secondary has watched it follow until now. Anything else
//! needs the consent of an operator.
//!
//! Each manager reports its view of the key, so that all replicas place the primary alike.
//! [`legacy`] decides until the key exists, in a cluster that is upgraded from release 0.5.

pub(crate) mod doubts;
pub(crate) mod legacy;
pub(crate) mod listing;
pub mod loss;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::planted;
use serde::{Deserialize, Serialize};

use self::legacy::LastPrimary;
use self::legacy::ballot::Ballot;
#[cfg(doc)]
use self::listing::Listing;

/// The evidence of one node. All fields after `key` belong to [`legacy`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Whether the node has observed that its instance has missed no primary.
    pub(crate) is_current: bool,
    /// Why the agent forbids a promotion.
    pub(crate) veto: Option<String>,
    /// `None` while a manager of release 0.5 is a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<KeyReport>,
    pub(crate) record: LastPrimary,
    /// Identifies the uninterrupted run of the local instance: its start, by the clock of the node.
    pub(crate) run: Option<Duration>,
    /// On the node of the primary: the runs of other nodes that it has seen beside the primary.
    pub(crate) confirmed: BTreeMap<u32, Duration>,
    /// `None` without a witness.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ballot: Option<Ballot>,
    /// Whether the last record of the witness has this copy. Only a grant proves that it still has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_listed: bool,
}

/// The key of a clone, as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct KeyReport {
    pub(crate) state: KeyState,
    /// The id of the node in the register. A wiped or restored node has another one.
    pub(crate) copy: Option<u64>,
    pub(crate) past: Past,
    /// The key is missing, and a consent may have given it up.
    pub(crate) may_be_lost: bool,
    /// The manager has watched the primary run here, and no other one start since. A restart then
    /// risks no more than the continued run would, and need not wait for the register.
    pub(crate) may_restart: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyState {
    /// The cluster has no register yet.
    Unfounded,
    /// The answer is on its way.
    Pending,
    /// The register waits for nodes, a proof or a consent.
    Waiting,
    Missing,
    Present(Key),
}

/// A committed [`Listing`], from the position of one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) stamp: String,
    /// 0 if the value cannot be read.
    pub(crate) primary: u32,
    pub(crate) is_listed: bool,
    /// The number of copies that have newer data. `None` for an unknown copy.
    pub(crate) age: Option<usize>,
    /// No further copy can be listed.
    pub(crate) is_full: bool,
    /// The node has recorded a primary of release 0.5 that the key lacks. That voids the key.
    pub(crate) is_ahead: bool,
}

/// Whether a node has seen a key of the clone before, according to its disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Past {
    None,
    Key,
    /// The clone was removed, and this node was its last primary.
    Removed(u32),
    /// The key was in another register, which a consent has set aside.
    GivenUp,
}

impl KeyReport {
    /// The report that a node would send when it joins, for a forecast.
    pub(crate) fn of_newcomer(mut self, node: u32) -> Self {
        if let KeyState::Present(key) = &mut self.state {
            (key.is_listed, key.age) = (key.primary == node, None);
        }
        Self { may_restart: false, ..self }
    }
}

impl Report {
    pub(crate) const fn present_key(&self) -> Option<&Key> {
        if let Some(KeyReport { state: KeyState::Present(key), .. }) = &self.key {
            Some(key)
        } else {
            None
        }
    }

    pub(crate) fn past(&self) -> Past {
        self.key.as_ref().map_or(Past::None, |it| it.past)
    }

    /// Whether the clone has or had a key. The old rule lacks the primaries since then.
    pub(crate) fn knows_key(&self) -> bool {
        self.present_key().is_some() || self.past() != Past::None
    }
}

/// The evidence of all nodes about one clone, and the decisions of operators.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    pub(crate) reports: BTreeMap<u32, Report>,
    /// The node that an operator allows to be promoted once.
    pub(crate) consent: Option<u32>,
    /// Whether an operator has just added the clone, so that absent nodes never ran it.
    pub(crate) is_new: bool,
}

/// The state of the manager of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Presence {
    Absent,
    Present,
}

/// Why an instance may not be promoted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Obstacle {
    /// The report of a member is on its way.
    Pending,
    Veto(String),
    /// The register cannot record a promotion.
    Register,
    /// This other node was the last primary.
    NotLast(u32),
    /// The node was the last primary, but is another copy since, or a consent has given it up.
    Replaced,
    /// The clone has had a primary, and its key is lost.
    Forgotten,
    /// This node is absent, and may have been the primary since.
    Absent(u32),
    /// This node has no record, and may have been the primary since.
    Blank(u32),
    /// This node has a later record.
    Outdated(u32),
    /// Neither this node nor the other one has the later record.
    Diverged(u32),
    /// The last promotion on this node has not succeeded.
    Unfinished,
}

impl Evidence {
    /// Why the instance on `node` may not be promoted. `nodes` are those that have an instance.
    pub(crate) fn obstacle(
        &self,
        node: u32,
        nodes: &BTreeSet<u32>,
        presence: impl Fn(u32) -> Presence,
    ) -> Option<Obstacle> {
        let Some(report) = self.reports.get(&node) else { return Some(Obstacle::Pending) };
        let Some(key) = &report.key else { return self.legacy_obstacle(node, nodes, presence) };
        let has_consent = self.consent == Some(node);
        if let Some(reason) = report.veto.as_ref().filter(|_| !has_consent) {
            return Some(Obstacle::Veto(reason.clone()));
        }
        match &key.state {
            KeyState::Pending | KeyState::Waiting if key.may_restart => None,
            KeyState::Pending => Some(Obstacle::Pending),
            KeyState::Unfounded | KeyState::Missing if self.needs_legacy(&key.state) => {
                self.legacy_obstacle(node, nodes, presence)
            }
            KeyState::Unfounded | KeyState::Waiting => Some(Obstacle::Register),
            KeyState::Missing | KeyState::Present(_) if has_consent => None,
            KeyState::Missing if report.is_current => None,
            KeyState::Missing => self.obstacle_without_key(node, nodes, presence),
            KeyState::Present(key) => self.obstacle_by_key(node, key, nodes, presence),
        }
    }

    /// Whether [`legacy`] decides for a node that sees the register in this state.
    pub(crate) fn needs_legacy(&self, state: &KeyState) -> bool {
        let has_record = || self.reports.values().any(|it| !it.record.is_blank());
        !self.reports.values().any(Report::knows_key)
            && (*state != KeyState::Missing || has_record())
    }

    /// A node whose record voids the key.
    pub(crate) fn ahead(&self) -> Option<u32> {
        let is_ahead = |it: &Report| it.present_key().is_some_and(|key| key.is_ahead);
        let found = self.reports.iter().find(|(_, it)| is_ahead(it));
        found.map(|(id, _)| *id)
    }

    fn obstacle_by_key(
        &self,
        node: u32,
        key: &Key,
        nodes: &BTreeSet<u32>,
        presence: impl Fn(u32) -> Presence,
    ) -> Option<Obstacle> {
        if let Some(id) = self.ahead() {
            return Some(Obstacle::Diverged(id));
        }
        if key.primary == 0 {
            return Some(Obstacle::Forgotten);
        }
        let not_last = Obstacle::NotLast(key.primary);
        if !key.is_listed && !planted!(UnlistedIsPromoted) {
            return Some(if key.primary == node { Obstacle::Replaced } else { not_last });
        }
        let is_unknown = |id: &u32| match self.reports.get(id).map(|it| it.key.as_ref()) {
            None => presence(*id) == Presence::Present,
            Some(other) => other.is_none_or(|it| it.state == KeyState::Pending),
        };
        if key.primary == node || self.reports[&node].is_current {
            None
        } else if nodes.iter().any(is_unknown) {
            Some(Obstacle::Pending)
        } else {
            let last = self.reports.get(&key.primary).filter(|_| nodes.contains(&key.primary));
            last.is_some_and(|it| it.present_key().is_none_or(|it| it.is_listed))
                .then_some(not_last)
        }
    }

    /// The first promotion of a clone, or of one that was removed and is back.
    fn obstacle_without_key(
        &self,
        node: u32,
        nodes: &BTreeSet<u32>,
        presence: impl Fn(u32) -> Presence,
    ) -> Option<Obstacle> {
        let is_unknown =
            |id: &u32| !self.reports.contains_key(id) && presence(*id) == Presence::Present;
        if nodes.iter().any(is_unknown)
            || self.reports.values().any(|it| it.present_key().is_some())
        {
            return Some(Obstacle::Pending);
        }
        let pasts = self.reports.values().map(Report::past).filter(|it| *it != Past::None);
        let pasts = Vec::from_iter(pasts.collect::<BTreeSet<Past>>());
        let absent = nodes.iter().find(|id| !self.reports.contains_key(id)).copied();
        match pasts[..] {
            [] if self.reports[&node].key.as_ref().is_some_and(|it| it.may_be_lost) => {
                Some(Obstacle::Forgotten)
            }
            [] if self.is_new => None,
            [] => absent.map(Obstacle::Absent),
            [Past::Removed(last)] if last != node => Some(Obstacle::NotLast(last)),
            [past @ Past::Removed(_)] if self.reports[&node].past() == past => {
                absent.map(Obstacle::Absent)
            }
            _ => Some(Obstacle::Forgotten),
        }
    }

    /// The node among these that most probably has the newest data.
    pub(crate) fn best(&self, nodes: impl Iterator<Item = u32>) -> Option<u32> {
        if self.ahead().is_some() || !self.reports.values().any(Report::knows_key) {
            return self.legacy_best(nodes);
        }
        nodes.min_by_key(|node| {
            let report = self.reports.get(node);
            let age = report.and_then(|it| it.present_key()?.age).unwrap_or(usize::MAX);
            let past = report.map_or(Past::None, Report::past);
            let has_veto = report.is_some_and(|it| it.veto.is_some());
            (age, past != Past::Removed(*node), past == Past::GivenUp, past == Past::None, has_veto)
        })
    }
}

impl Obstacle {
    /// Text for operators, to be printed after the name of the node.
    pub(crate) fn text(&self, name: impl Fn(u32) -> String) -> String {
        match self {
            Self::Pending => health::services::STILL_CHECKING.to_owned(),
            Self::Veto(reason) => format!("its agent forbids a promotion: {reason}"),
            Self::Register => "the register cannot record a promotion there".to_owned(),
            Self::NotLast(id) => format!("it may have missed writes of {}", name(*id)),
            Self::Replaced => {
                "it was wiped or restored, or given up, since it was the primary".to_owned()
            }
            Self::Forgotten => "the record of the last primary is lost".to_owned(),
            Self::Absent(id) => format!("{} is absent, and may have newer data", name(*id)),
            Self::Blank(id) => format!("{} has no record, and may have been primary", name(*id)),
            Self::Outdated(id) => format!("{} has a later record of the primary", name(*id)),
            Self::Diverged(id) => format!("{} has a conflicting record of the primary", name(*id)),
            Self::Unfinished => "its promotion failed, and it may have missed writes".to_owned(),
        }
    }
}
