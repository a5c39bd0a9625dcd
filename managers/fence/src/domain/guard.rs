//! Fencing of nodes outside of the fence domain, and correction of false fencing successes.
//!
//! The domain guards a node that may run services although its `fenced` has not joined. A fence
//! device that reports success for a node which is still a member controls another machine, so that
//! success is revoked.

use runtime::planted;

use super::{Attempt, Call, Domain, FenceReason, Node, Proof, Safe, Victim, Work};

/// Reason why a fencing success was revoked. The name of the node precedes it.
pub const STILL_MEMBER: &str = "is still a member: the device does not control it";

/// The rules that guard a node which is no longer configured.
const DROPPED_RULES: u32 = 4;

/// The rules that have added [`Command::Repeat`](super::Command::Repeat).
const REPEAT_RULES: u32 = 4;

impl Domain {
    /// Adds a node that runs services outside of the domain, or may still run them. It will be
    /// fenced when the cluster loses it, or immediately if it is already lost.
    pub(super) fn guard(&mut self, id: u32, boot: String) {
        if planted!(OutsideIgnored) {
            return;
        }
        if self.started && self.rules >= DROPPED_RULES {
            // The node was lost and removed before this state began. Only its id is left.
            let dropped = || Node { name: id.to_string(), ..Node::default() };
            self.nodes.entry(id).or_insert_with(dropped);
        }
        let answered = self.answers_for(id, &boot);
        let Some(node) = self.nodes.get_mut(&id) else { return };
        if answered {
            return;
        }
        // An attempt that has already begun may have ended only an earlier boot.
        let is_new_boot = !boot.is_empty() && node.boot != boot;
        let is_late =
            is_new_boot && node.safe.as_ref().is_some_and(|it| it.proof != Proof::Acknowledged);
        if node.boot.is_empty() && !node.member && node.is_stopped() && !is_late {
            // The node was stopped before the domain received its boot id.
            node.boot = boot;
            node.end_boot_as_proven();
            return;
        }
        let pending = !node.is_safe() && node.victim.is_some();
        if !boot.is_empty() {
            node.boot = boot;
        }
        if pending {
            // Only an attempt for the new incarnation proves the end of this boot.
            node.incarnation += u64::from(is_new_boot);
            return;
        }
        node.incarnation += 1;
        (node.joined, node.outside, node.weighed) = (true, true, false);
        if !node.member {
            node.victim = Some(Victim { why: FenceReason::Died, ..Victim::default() });
        }
    }

    pub(crate) const fn has_repetitions(&self) -> bool {
        self.rules >= REPEAT_RULES
    }

    /// Permits a call for an absent node that the domain has spared, or counts as stopped.
    pub(super) fn repeat(&mut self, from: u32, call: Call) {
        let (Call { shooting, number, .. }, is_known) = (call, self.has_repetitions());
        let Some(node) = self.nodes.get_mut(&shooting.victim).filter(|_| is_known) else { return };
        let is_free = node.work.is_none_or(|work| (work.by, work.shooting) == (from, shooting));
        let is_spared = !node.member && node.victim.is_none();
        if is_free && is_spared && node.incarnation == shooting.incarnation {
            node.work = Some(Work { by: from, shooting, call: number, why: FenceReason::Asked });
        }
    }

    /// Revokes the fencing success of a node that is still a member.
    pub(super) fn alive(&mut self, id: u32) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.member) else { return };
        // The sender of the report identifies this record by node and time.
        if let Some(Safe { proof, by, at, .. }) = node.stopped.take() {
            let words = format!("success, but it {STILL_MEMBER}");
            let attempt = Attempt { victim: id, by, at, why: FenceReason::Asked };
            self.record(attempt, proof.name(), Some(&words));
        }
    }
}

impl Node {
    /// Records that the `fenced` of the node joins, in this boot.
    pub(super) fn arrives(&mut self, boot: &str, from: u32) {
        if self.boot != boot {
            self.end_boot(Proof::Rebooted, from);
        }
        if self.boot != boot || !self.joined || self.is_safe() {
            self.weighed = false;
        }
        self.ended.retain(|ended| ended.boot != boot);
        (self.stopped, self.outside) = (None, false);
    }

    /// Records that the node left the cluster cleanly, or that an operator declared the nodes that
    /// were never seen to be off (clean start).
    pub(super) fn departs(&mut self) {
        if self.outside {
            // Its services have stopped, or the service managers will request the guard again.
            (self.joined, self.outside, self.weighed) = (false, false, false);
        } else if self.incarnation == 0 {
            (self.weight, self.weighed) = (0, true);
        }
    }
}
