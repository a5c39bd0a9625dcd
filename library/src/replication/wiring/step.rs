//! One step of a flush: each part checks its timeouts, and sends the messages that are due.

use super::super::alone::{Solo, Verdict};
use super::super::direct::{Context, Direct};
use super::super::wire::Body;
use super::super::{Core, State};
use crate::Error;

impl<S: State> Core<S> {
    pub(in crate::replication) fn step(
        &mut self,
        is_cancelled: impl Fn(u64) -> bool,
    ) -> Result<(), Error> {
        self.expire();
        self.choose_path();
        if self.consensus.electing_since().is_some() {
            self.consensus.set_opening(self.applier.opening());
        }
        let report = self.consensus.next_report();
        self.send(report);
        self.follow_witness();
        if self.consensus.epoch().is_none() {
            self.elect();
        } else if self.consensus.followed().is_some() {
            self.acknowledge()?;
            self.serve_calls(is_cancelled);
        } else if self.consensus.is_behind() && self.download.has_timed_out(self.consensus.now()) {
            self.on_path(Direct::leave_donor);
        }
        let is_due = self.comparison.check(&self.consensus, self.applier.applied());
        if S::HAS_HASH && is_due && self.wait().is_none() {
            let compare = self.comparison.start(self.consensus.now());
            self.send(Some(compare));
        }
        self.compact()
    }

    fn expire(&mut self) {
        let now = self.consensus.now();
        if self.calls.deadline().is_some_and(|at| at <= now) {
            let reason = self.wait().unwrap_or(self.watchdog.timeout_reason());
            self.calls.expire(now, reason, &mut self.outputs);
        }
        self.donor.expire(now);
        self.watchdog.check(now, self.consensus.epoch(), &self.consensus.group().listed());
        // The loss of a sequencer may have left no epoch that shows the members that hang.
        if self.sequencer().is_none()
            && let Some(silent) = self.consensus.silent_members()
        {
            self.watchdog.set_unresponsive(silent);
        }
    }

    fn choose_path(&mut self) {
        let (has_requests, is_delayed) = (!self.calls.is_empty(), self.is_delayed());
        let Self { direct, consensus, outputs, witness, .. } = self;
        let mut cx = Context { consensus, outputs, has_requests, is_delayed };
        direct.choose_path(&mut cx, witness.peer_timeout());
    }

    fn follow_witness(&mut self) {
        let Self { direct, consensus, calls, witness, .. } = self;
        let is_stalled_for = |time| !calls.is_empty() && direct.is_sequencer_late(time);
        match witness.follow(consensus, calls.unconfirmed_since(consensus), is_stalled_for) {
            Verdict::Continue(presence) => {
                self.send(presence.map(Body::Presence));
                let proposal = self.witness.propose(&self.consensus);
                self.send(proposal);
            }
            Verdict::NoGrant => self.on_path(Direct::interrupt),
            Verdict::PeerIsLate => self.on_path(|it, cx| {
                it.interrupt(cx);
                it.prepare(cx);
            }),
        }
    }

    /// Sends the messages that are due before an epoch has started.
    fn elect(&mut self) {
        if self.consensus.must_prepare() {
            self.on_path(|it, cx| it.prepare(cx));
        }
        let Some(since) = self.consensus.electing_since() else { return };
        let is_on_ring = self.sequencer().is_none();
        let solo = if is_on_ring { self.witness.elect(&self.consensus, since) } else { Solo::No };
        let message = match solo {
            Solo::No => self.consensus.next_vote(is_on_ring),
            Solo::Undecided => None,
            Solo::Start(alone) => Some(Body::Alone(*alone)),
        };
        self.send(message);
    }

    /// Sends the acknowledgement, and a change of the voters.
    ///
    /// A follower then applies the entries that are committed together with its acknowledgement,
    /// before that has returned from the sequencer. With three voters, a write takes two hops on
    /// each node. The epoch does not see it, because its decisions must depend only on the order.
    fn acknowledge(&mut self) -> Result<(), Error> {
        if let Some(ack) = self.consensus.due_ack() {
            self.on_path(|it, cx| it.send_ack(cx, ack));
        }
        let seat = self.consensus.next_seat();
        self.send(seat.map(Body::Seat));
        if self.direct.followed_sequencer(&self.consensus).is_some() {
            self.apply(self.consensus.early_commit())?;
        }
        Ok(())
    }

    fn serve_calls(&mut self, is_cancelled: impl Fn(u64) -> bool) {
        if self.calls.prepare_batches(&self.consensus, is_cancelled, &mut self.outputs) {
            while let Some(batch) = self.calls.next_batch(&self.consensus) {
                self.send(Some(batch));
            }
        }
        let confirmation = self.calls.next_confirmation(&self.consensus);
        self.send(confirmation);
        let applied = (!self.applier.is_restoring()).then_some(self.applied().index);
        let barrier = self.calls.serve_reads(&self.consensus, applied, &mut self.outputs);
        self.send(barrier);
    }
}
