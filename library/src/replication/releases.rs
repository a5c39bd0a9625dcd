//! Rolling upgrades: withholds the commands that a replica of release 0.4 cannot decode.
//!
//! Such a replica promises without a report. The check happens each time that a command is sent,
//! because the command can enter the log only in that epoch. This rule protects availability only:
//! an old replica that is unknown here, or joins later, stops at the command and does not diverge.

use std::time::Duration;

use bytes::Bytes;

use super::{Core, Outcome, Output, State};
use crate::Wait;
use crate::planted::{Bug, planted};

/// Time that new commands wait for a member to show its release. A member that hangs never does.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The release of the replica on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Release {
    UnknownSince(Duration),
    /// Release 0.4. It is remembered while its node is away, until the node is removed.
    Former,
    Current,
}

impl<S: State> Core<S> {
    /// Like [`Core::submit`], for a command that release 0.4 cannot decode.
    pub(crate) fn submit_new(&mut self, command: Bytes) -> u64 {
        let id = self.submit(Some(command));
        self.requests.mark_as_new(id);
        id
    }

    pub(super) fn learn_releases(&mut self) {
        self.releases.retain(|node, release| {
            self.members.contains(node) || (*release == Release::Former && self.roster.lists(*node))
        });
        // Otherwise this replica may have missed a report.
        if self.followed().is_none() {
            return;
        }
        for &node in &self.members {
            let release = self.releases.entry(node).or_insert(Release::UnknownSince(self.now));
            if self.reports.is_former(node) {
                *release = Release::Former;
            } else if self.reports.has_replied(node) {
                *release = Release::Current;
            }
        }
    }

    /// Refuses the unsent new commands if a replica has release 0.4. Returns whether they must wait
    /// for a member whose release is unknown.
    pub(super) fn withhold_new_commands(&mut self) -> bool {
        let listed = self.releases.iter().filter(|(node, _)| self.roster.lists(**node));
        let (mut has_former, mut has_unknown) = (false, false);
        for (_, release) in listed.filter(|_| !planted(Bug::BatchIgnoresOldRelease)) {
            match release {
                Release::UnknownSince(since) => has_unknown |= self.now < *since + REPLY_TIMEOUT,
                Release::Former => has_former = true,
                Release::Current => {}
            }
        }
        if has_former {
            let new = self.requests.unsent_new();
            for id in self.requests.withdraw(|id| new.contains(&id)) {
                self.outputs.push_back(Output::Done(id, Outcome::Refused(Wait::Upgrade)));
            }
        }
        has_unknown && !self.requests.unsent_new().is_empty()
    }
}

#[cfg(test)]
mod tests;
