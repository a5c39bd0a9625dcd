//! Writes the notices of a replica and the changes of its status to the log.

use tracing::{error, info, warn};

use super::{Driver, LOG_DELAY};
use crate::replication::Notice;
use crate::{Machine, Member, Risk, Status, View, Wait};

impl<M: Machine> Driver<M> {
    pub(super) fn log_notice(&self, notice: Notice) {
        let group = &self.place.group;
        match notice {
            Notice::BeganEmpty if self.is_recorded() => {
                warn!(group, "no voter has kept this state in its memory: it begins empty");
            }
            Notice::BeganEmpty if self.storage.is_none() => {
                warn!(
                    group,
                    "it begins empty: without state_dir, a restart of all voters erases it"
                );
            }
            Notice::BeganEmpty => {}
            Notice::Replaced => self.place.overview.replacement.on_met(),
            Notice::Forgotten(node) => error!(
                group,
                "the state_dir lacks writes that this node has acknowledged to node {node}: it is \
                 an old copy, or the disk ignores fsync. Fetching them from the others"
            ),
        }
    }

    pub(super) fn log_discarded(&self, count: usize) {
        warn!(
            group = self.place.group,
            "the cluster lacks the last {count} writes that this node has stored: moving them to \
             replicas.discarded in its state_dir. They were never acknowledged, unless another \
             voter has started from an old copy of its state_dir"
        );
    }

    pub(super) fn log(&mut self, old: &Status, new: &Status) {
        let group = &self.place.group;
        for node in new.unresponsive.iter().filter(|node| !old.unresponsive.contains(node)) {
            warn!(
                group,
                node, "the replica on node {node} does not respond: continuing without it"
            );
        }
        for node in new.differing.iter().filter(|node| !old.differing.contains(node)) {
            error!(
                group,
                node,
                "the state on node {node} differs from that of other replicas: correct the \
                 program. Then start the nodes with a wrong state empty. If they are a majority, \
                 stop all, and recover from the state_dir of another one"
            );
        }
        // The session logs the failures of the witness.
        let is_shown = |it: &Status| it.risk.clone().filter(|_| it.waiting.is_none());
        if let Some(risk) = is_shown(new).filter(|it| !matches!(it, Risk::Witness(_)))
            && is_shown(old).as_ref() != Some(&risk)
        {
            warn!(group, "{risk}");
        }
        let Some(wait) = new.waiting else {
            if self.logged.take().is_some() {
                info!(group, "the replica is ready");
            }
            return;
        };
        let now = self.place.host.now();
        if old.waiting != new.waiting {
            // The wait for a running cluster is normal.
            let listens_until = self.first_start().filter(|_| wait == Wait::FirstStart);
            self.waiting_since = listens_until.map_or(now, |it| it.at.max(now));
        }
        if now >= self.waiting_since + LOG_DELAY && self.logged.replace(wait) != Some(wait) {
            let missing = || missing(self.view.as_ref()?, &self.members);
            let cause = self.outside.as_ref().map(|(_, why)| why.clone()).or_else(missing);
            warn!(group, cause, ahead = new.ahead, "the replica is waiting: {wait}");
        }
    }
}

/// Names the voters that have no replica in the group.
fn missing(view: &View, replicas: &[u32]) -> Option<String> {
    if view.members.is_empty() && replicas.len() > 1 {
        return Some("the others have another list of voters or failure_timeout".to_owned());
    }
    let voters = view.voters.iter().filter(|voter| !replicas.contains(&voter.id));
    let reason = |voter: &Member| {
        let is_member = view.members.contains(voter);
        let why = if is_member { "has not opened this name" } else { "is not a member" };
        format!("node {} {why}", voter.id)
    };
    Some(voters.map(reason).collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
}
