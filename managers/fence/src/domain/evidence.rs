//! Proofs that nothing of a node runs any more. This is the only definition: `fenced` uses it to
//! decide which nodes still have to be fenced, and `rgmanager` to decide where services may start.
//!
//! A proof covers one boot of a node's kernel. It expires when the cluster sees the node again
//! without a reboot: then the fence device did not do what it reported. Missing information is
//! never a proof. A daemon that was restarted reports "unknown", not "nothing".

use runtime::planted;
use serde::{Deserialize, Serialize};

use super::{Domain, Node, Proof, Safe};

/// Maximum number of ended boots that are stored per node.
const MAX_ENDED: usize = 8;

/// A boot of a node's kernel that has ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ended {
    /// Boot id of the kernel.
    pub boot: String,
    pub proof: Proof,
    /// The node that provided the proof.
    pub by: u32,
    /// The proof has expired: the node was seen again since, and may still run in this boot. If it
    /// does, it has to leave the cluster.
    pub expired: bool,
}

/// Reason why nothing of a node runs any more.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// The node was fenced by the node with this id.
    Fenced(u32),
    /// An operator confirmed that the node is off.
    Acknowledged,
    /// The node has rebooted since.
    Rebooted,
    /// The node is a member, and no manager has left services on it.
    Idle,
    /// The node left the cluster cleanly, and ran no services before.
    Away,
}

impl Domain {
    /// Returns the proof that nothing started on a node still runs there, if there is one. `boot`
    /// is the boot id under which the node's resource manager was last seen; empty if no manager of
    /// that node was seen. `settled` means that the membership has been stable for a while, so that
    /// a manager that was about to start there has done so.
    #[must_use]
    pub fn evidence(&self, id: u32, boot: &str, settled: bool) -> Option<Evidence> {
        let node = self.nodes.get(&id)?;
        if !boot.is_empty() {
            let ended = node.ended.iter().find(|ended| ended.boot == boot);
            let ended = ended.filter(|ended| !ended.expired || planted!(ProofNeverExpires));
            // The fence daemon of the node runs in another boot. Until it has joined and reported,
            // the domain may only have an earlier boot.
            let reported = node.joined && node.weighed && self.present.contains(&id);
            let moved = reported && !node.boot.is_empty();
            let moved = moved && node.boot != boot && settled;
            return ended.map(Ended::evidence).or(moved.then_some(Evidence::Rebooted));
        }
        let idle = node.is_idle() || planted!(UnknownIsIdle) && node.weight == 0;
        if node.member {
            // Without the fence daemon of the node, services started since then are not reported.
            let reported = node.joined && (self.present.contains(&id) || planted!(StaleWeight));
            return (reported && idle && settled).then_some(Evidence::Idle);
        }
        if node.victim.is_some() || node.unproven {
            return None;
        }
        node.stopped_by().or((idle || planted!(AbsentIsIdle)).then_some(Evidence::Away))
    }

    /// Whether the domain has fenced a lost node, or will do so without a request.
    #[must_use]
    pub fn answers_for(&self, id: u32, boot: &str) -> bool {
        let pending = |node: &Node| {
            // A node outside of the domain may have booted since, without its fence daemon. The
            // proof of its fencing has to cover the present boot.
            let same = boot.is_empty() || node.boot == boot || node.member && !node.outside;
            !node.is_safe() && same && (node.victim.is_some() || node.joined)
        };
        self.nodes.get(&id).is_some_and(pending) || self.evidence(id, boot, true).is_some()
    }
}

impl Ended {
    const fn evidence(&self) -> Evidence {
        match self.proof {
            Proof::Fenced | Proof::External => Evidence::Fenced(self.by),
            Proof::Acknowledged => Evidence::Acknowledged,
            Proof::Left | Proof::Rebooted => Evidence::Rebooted,
        }
    }
}

impl Node {
    /// Whether managers have reported that none of their services run on the node.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.weighed && self.weight == 0
    }

    /// Returns how the node was stopped from outside, if it was.
    fn stopped_by(&self) -> Option<Evidence> {
        let safe = self.safe.as_ref().filter(|_| self.is_safe())?;
        match safe.proof {
            Proof::Fenced | Proof::External => Some(Evidence::Fenced(safe.by)),
            Proof::Acknowledged => Some(Evidence::Acknowledged),
            Proof::Left | Proof::Rebooted => None,
        }
    }

    /// Records that the present boot of the node has ended.
    pub(super) fn end_boot(&mut self, proof: Proof, by: u32) {
        if self.boot.is_empty() || proof == Proof::Left {
            return;
        }
        let boot = self.boot.clone();
        self.ended.retain(|ended| ended.boot != boot);
        self.ended.push(Ended { boot, proof, by, expired: false });
        let surplus = self.ended.len().saturating_sub(MAX_ENDED);
        self.ended.drain(..surplus);
    }

    /// Handles a node that the cluster sees again before its fence daemon has reported: the node
    /// may have rebooted since it was stopped, or was never stopped.
    pub(super) fn is_heard_again(&mut self) {
        self.weighed = false;
        if self.outside {
            // No other event would cancel the fencing of a node outside of the domain.
            self.victim = None;
        }
        if self.is_stopped() && !planted!(ProofNeverExpires) {
            (self.joined, self.outside) = (false, false);
            self.incarnation += 1;
            self.expire();
        }
    }

    /// Returns how the node was stopped, with the sender and the time of the proof, if the node was
    /// seen again since and has not joined. The caller has found the node in another boot, which
    /// confirms the stop.
    pub(super) fn confirmed_stop(&self) -> Option<(Proof, u32, u64)> {
        let safe = self.safe.as_ref().filter(|_| !self.joined)?;
        let stops = !matches!(safe.proof, Proof::Left | Proof::Rebooted);
        (stops && safe.incarnation + 1 == self.incarnation)
            .then_some((safe.proof, safe.by, safe.at))
    }

    /// Marks all proofs as expired, because they may be wrong.
    pub(super) fn expire(&mut self) {
        self.ended.iter_mut().for_each(|ended| ended.expired = true);
    }

    /// Whether the node was stopped from outside.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stopped_by().is_some()
    }

    /// Records the end of the node's boot if the node was stopped from outside.
    pub(super) fn end_boot_as_proven(&mut self) {
        if self.is_stopped()
            && let Some(Safe { proof, by, .. }) = self.safe.clone()
        {
            self.end_boot(proof, by);
        }
    }
}

#[cfg(test)]
mod tests;
