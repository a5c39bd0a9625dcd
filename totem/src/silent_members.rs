//! Finds silent members long before the token timeout, and ends the wait for one that is reported
//! to be off, for example by its fence device.
//!
//! A report can be wrong or late. It counts only for the silence during which it was requested: any
//! packet of the member ends that silence, and so does a new boot. The report only removes the
//! member from the ring. It is no proof that the host has stopped.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::configuration::Evidence;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::phase::{Phase, PhaseEvent};
use crate::ring::Ring;
use crate::wire::Departure;

/// Members are probed when the token has been missing for this long. With the time for an answer,
/// they count as silent after a second. Less would query fence devices for every short delay.
const PROBE_AFTER: Duration = Duration::from_millis(750);

/// State of the probes while the token is missing.
#[derive(Debug, Default)]
pub(crate) struct SilenceProbes {
    /// Members that have sent nothing since they were probed, with the time of the first probe.
    unanswered: BTreeMap<NodeId, Instant>,
    /// Those of them that count as silent.
    silent: BTreeMap<NodeId, Instant>,
    /// End of the current round of probes.
    round_ends: Instant,
}

impl SilenceProbes {
    pub(crate) fn on_packet(&mut self, from: NodeId) {
        if !self.unanswered.is_empty() {
            self.unanswered.remove(&from);
            self.silent.remove(&from);
        }
    }
}

impl Ring {
    /// Probes the members while the token is missing, and updates [`Ring::silent_members`]. Returns
    /// the time of the next call. Without these calls, no member counts as silent.
    pub fn probe_for_silence(&mut self, now: Instant) -> Instant {
        let round_ends = now + self.local.settle_time();
        let Some((members, alive)) = self.awaited_members() else {
            self.silence = SilenceProbes::default();
            return now + PROBE_AFTER;
        };
        if now < alive + PROBE_AFTER {
            self.silence = SilenceProbes::default();
            return alive + PROBE_AFTER;
        }
        if now < self.silence.round_ends {
            return self.silence.round_ends;
        }
        let mut others = members.clone();
        others.retain(|&node| node != self.local.me() && !self.local.is_departed(node));
        self.silence.unanswered.retain(|node, _| others.contains(node));
        // A minority would only occupy the fence devices that the majority is about to need.
        let is_minority = 2 * self.silence.unanswered.len() > members.len();
        self.silence.silent =
            if is_minority { BTreeMap::new() } else { self.silence.unanswered.clone() };
        for node in others {
            self.silence.unanswered.entry(node).or_insert(now);
            self.local.probe(node);
        }
        self.silence.round_ends = round_ends;
        round_ends
    }

    /// Members for which [`Ring::report_off`] would end the wait, each with the start of its
    /// silence. Empty if more than half of the members are silent.
    #[must_use]
    pub const fn silent_members(&self) -> &BTreeMap<NodeId, Instant> {
        &self.silence.silent
    }

    /// Removes a silent member without waiting for the token timeout. `since` is its entry in
    /// [`Ring::silent_members`] from before the power state was requested. Returns `false` and does
    /// nothing if that silence has ended.
    pub fn report_off(&mut self, now: Instant, node: NodeId, since: Instant) -> bool {
        let is_awaited = self.awaited_members().is_some_and(|(members, _)| members.contains(&node));
        if !is_awaited || self.silence.silent.get(&node) != Some(&since) {
            return false;
        }
        self.silence.on_packet(node);
        let departure = Departure { boot: self.local.peers.boot(node), evidence: Evidence::Silent };
        self.local.note_departure(node, departure);
        self.step(now, PhaseEvent::Departed(node, Evidence::Silent));
        true
    }

    /// The members that this node waits for, and when all of them were last known to be alive.
    fn awaited_members(&self) -> Option<(NodeSet, Instant)> {
        let (members, alive) = match self.phase.as_ref()? {
            Phase::Operational(phase) => (&phase.state.members, phase.state.arrived()?),
            Phase::Gather(phase) => (phase.old_members(), phase.last_alive()),
            Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_) => return None,
        };
        (members.len() > 1).then(|| (members.clone(), alive))
    }
}
