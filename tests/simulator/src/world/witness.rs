//! A witness outside of the cluster that gives its vote to one partition, like `corosync-qnetd`
//! with a `corosync-qdevice` on each node, and the checks for such clusters.
//!
//! The witness never votes for a partition before its vote for another one has expired. A quorum
//! device guarantees no more. The checks are:
//!
//! - Two partitions without a common node are never quorate at the same time, if each of their
//!   nodes is settled on a ring that was announced to its programs.
//! - A node that is quorate because of the witness does not stay so for longer than the sync
//!   timeout on a ring that was not announced to its programs.
//! - A node that has the vote of the witness, and enough votes with it, stays quorate while the
//!   witness decides again.

use core::time::Duration;

use daemon::stack::command::{
    Command, DeviceCommand, ManageCommand, RequestId, ViewParts, VoteCommand,
};
use daemon::stack::effect::{Notice, Reply, ViewPart};
use quorum::Tally;
use totem::{Instant, RingId};

use super::{ScheduledEvent, World};
use crate::check::Breach;
use crate::check::group::NodeIndexSet;
use crate::node::DEVICE;
use crate::plan::WitnessOptions;
use crate::rng::Rng;

/// Property: only one partition is quorate.
pub const SIDES: &str = "quorum with a witness (one partition)";

/// Property: a vote of the witness expires.
pub const STALE: &str = "quorum with a witness (votes expire)";

/// Property: the quorum is kept while the witness decides.
pub const KEPT: &str = "quorum with a witness (kept while it decides)";

/// An answer of the witness to a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Word {
    node: usize,
    boot: u64,
    ring: RingId,
    yes: bool,
}

/// The witness, and the state of the quorum devices on the nodes.
#[derive(Debug)]
pub(super) struct Witness {
    rng: Rng,
    /// The ring whose nodes have the vote.
    holder: Option<RingId>,
    nodes: Vec<Seen>,
    /// The last reply to a device program.
    answer: Option<Reply>,
}

/// State of a node in the witness.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    boot: u64,
    /// Whether the witness cannot reach the node.
    hidden: bool,
    /// The last ring that the device program was informed about.
    ring: Option<RingId>,
    /// Whether an answer is in transit.
    busy: bool,
    /// Ring of the vote that the node received, and expiry time of that vote.
    yes: Option<(RingId, Instant)>,
    /// Since when the node has had the vote without interruption, and when the last answer came.
    had: Option<(Instant, Instant)>,
    /// Since when the node counts its own vote of the witness, because the message has come back on
    /// the ring.
    counted: Option<Instant>,
    /// Whether the device was silent for too long. Its later answers may not have reached the other
    /// nodes, nor the vote count of its own node.
    excused: bool,
    /// Since when the node is quorate because of the witness, but not on the ring that was last
    /// announced to its programs.
    unsettled: Option<Instant>,
    /// Since when the node is not settled.
    away: Option<Instant>,
}

impl Witness {
    pub(super) fn new(seed: u64, nodes: usize) -> Self {
        let rng = Rng::new(seed ^ 0x7769_746e_6573_7300);
        Self { rng, holder: None, nodes: vec![Seen::default(); nodes], answer: None }
    }
}

impl World {
    fn attendance(&self) -> Option<WitnessOptions> {
        self.plan.voting.witness
    }

    /// The device program of a node received a notice.
    pub(super) fn told_device(&mut self, node: usize, notice: &Notice) {
        let Notice::View(view) = notice else { return };
        if view.part == ViewPart::Members {
            self.witness.nodes[node].ring = Some(view.ring);
            let (ring, members) = (view.ring, super::apply::list(&view.members));
            self.trace
                .story(self.now, Some(node), || format!("device told of ring {ring}: {members}"));
        }
    }

    /// The device program of a node received a reply.
    pub(super) fn answered_device(&mut self, to: RequestId, reply: &Reply) {
        if to.session == DEVICE {
            self.witness.answer = Some(reply.clone());
        }
    }

    /// Sends a request of a device program. Returns whether it succeeded.
    fn device_asks(&mut self, node: usize, command: Command) -> bool {
        self.witness.answer = None;
        self.nodes[node].command(self.now, command);
        self.settle(node);
        self.witness.answer.take() == Some(Reply::Done)
    }

    /// The node has declared its device lost.
    pub(super) fn lost_device(&mut self, node: usize) {
        self.witness.nodes[node].excused = true;
    }

    /// The witness checks all reachable nodes and decides.
    pub(super) fn look(&mut self) {
        let Some(attendance) = self.attendance() else { return };
        let healing = self.is_healing();
        for node in 0..self.nodes.len() {
            let blinks = self.witness.rng.chance(attendance.blinks);
            let seen = &mut self.witness.nodes[node];
            seen.hidden = !healing && (seen.hidden != blinks);
            self.attend(node, attendance);
            self.judge_staleness(node);
        }
        self.decide();
        for node in self.reachable() {
            self.inform_device(node, attendance);
        }
        let pause = self.witness.rng.duration(attendance.pause.least, attendance.pause.most);
        self.schedule(pause, ScheduledEvent::Look);
    }

    fn is_there(&self, node: usize) -> bool {
        self.nodes[node].is_up() && !self.nodes[node].is_paused()
    }

    fn reachable(&self) -> Vec<usize> {
        let nodes = 0..self.nodes.len();
        nodes.filter(|&node| self.is_there(node) && !self.witness.nodes[node].hidden).collect()
    }

    /// Starts the device program together with its daemon, and registers the device.
    fn attend(&mut self, node: usize, attendance: WitnessOptions) {
        if !self.is_there(node) {
            return;
        }
        let boot = self.nodes[node].boot();
        if self.witness.nodes[node].boot != boot {
            let Seen { hidden, yes, .. } = self.witness.nodes[node];
            self.witness.nodes[node] = Seen { boot, hidden, yes, ..Seen::default() };
            let parts = ViewParts::Votes;
            let track = ManageCommand::Track { on: true, current: true, parts };
            self.device_asks(node, Command::Manage(track));
        }
        let register = DeviceCommand::Register { name: "witness".into(), votes: attendance.votes };
        self.device_asks(node, Command::Vote(VoteCommand::Device(register)));
    }

    /// Selects the ring that gets the vote. The current one keeps it while the witness can reach
    /// one of its nodes. Otherwise another one gets it when the last vote has expired on all nodes.
    fn decide(&mut self) {
        let seen: Vec<RingId> =
            self.reachable().iter().filter_map(|&node| self.witness.nodes[node].ring).collect();
        if seen.is_empty() || self.witness.holder.is_some_and(|ring| seen.contains(&ring)) {
            return;
        }
        let ring = self.witness.rng.pick(&seen);
        let counts = |node: usize| {
            let yes = self.witness.nodes[node].yes;
            let stopped = self.nodes[node].is_paused();
            yes.is_some_and(|(of, until)| of != ring && (stopped || until > self.now))
        };
        if !(0..self.nodes.len()).any(counts) {
            self.witness.holder = Some(ring);
        }
    }

    fn inform_device(&mut self, node: usize, attendance: WitnessOptions) {
        let Seen { boot, ring: Some(ring), busy: false, .. } = self.witness.nodes[node] else {
            return;
        };
        let yes = self.witness.holder == Some(ring);
        let way = self.witness.rng.duration(Duration::ZERO, attendance.pause.most);
        if yes {
            // Allows for the node's clock and timers, and for its messages on the ring.
            let timeout = self.plan.voting.device_timeout.unwrap_or_default();
            let late = 2 * self.plan.lateness.most + Duration::from_millis(100);
            let until = self.now + way + timeout * 11 / 10 + 2 * self.token() + late;
            self.witness.nodes[node].yes = Some((ring, until));
        }
        self.witness.nodes[node].busy = true;
        self.schedule(way, ScheduledEvent::Word(Word { node, boot, ring, yes }));
    }

    /// An answer of the witness reaches the device program, which passes it to the daemon.
    pub(super) fn word(&mut self, word: Word) {
        let Word { node, boot, ring, yes } = word;
        self.witness.nodes[node].busy = false;
        if !self.is_there(node) || self.nodes[node].boot() != boot {
            return;
        }
        let of = (ring.seq.get(), ring.representative.get());
        if !yes {
            self.witness.nodes[node].had = None;
        }
        let poll = ManageCommand::Poll { alive: yes, ring: of, until: None };
        if !self.device_asks(node, Command::Manage(poll)) {
            return;
        }
        self.trace.story(self.now, Some(node), || format!("device said {yes} of ring {ring}"));
        let counts = self.counts_own_word(node);
        let counted = &mut self.witness.nodes[node].counted;
        *counted = counts.then(|| counted.unwrap_or(self.now));
        let seen = &mut self.witness.nodes[node];
        if yes {
            let timeout = self.plan.voting.device_timeout.unwrap_or_default() * 8 / 10;
            let had = seen.had.filter(|(_, last)| self.now.since(*last) < timeout);
            seen.had = Some((had.map_or(self.now, |(since, _)| since), self.now));
        }
    }

    /// Whether the node counts the vote of its own device: its message came back, so all members
    /// have received it.
    fn counts_own_word(&mut self, node: usize) -> bool {
        self.witness.answer = None;
        self.nodes[node].command(self.now, Command::Manage(ManageCommand::Counting));
        self.settle(node);
        let Some(Reply::Counting(counting)) = self.witness.answer.take() else { return false };
        counting.devices.iter().any(|(id, _)| *id == counting.me)
    }

    /// The longest token timeout of all nodes.
    fn token(&self) -> Duration {
        self.nodes.iter().map(|node| node.tuning().timing.token).max().unwrap_or_default()
    }

    // -- checks
    // -------------------------------------------------------------------------------------

    /// Whether these nodes are quorate with the vote of the witness, but not without it.
    fn needs_witness(&self, nodes: NodeIndexSet, attendance: WitnessOptions) -> bool {
        let votes = |nodes: NodeIndexSet| -> u64 {
            nodes.iter().map(|node| u64::from(self.plan.machines[node].votes.get())).sum()
        };
        let witness = u64::from(attendance.votes.get());
        let all = votes((0..self.nodes.len()).collect()) + witness;
        let needed = all / 2 + 1;
        votes(nodes) < needed && votes(nodes) + witness >= needed
    }

    /// Whether the node is on the ring that was announced to its programs, and not moving to
    /// another one.
    fn is_settled(&self, node: usize) -> bool {
        let process = &self.checks.history().processes[node];
        let local = self.checks.history().local_ring(node);
        let on = local.filter(|local| local.transitional.is_none()).map(|local| local.ring);
        self.is_there(node)
            && !self.nodes[node].is_between()
            && process.view.map(|view| view.ring) == on
    }

    fn is_acting(&self, node: usize) -> bool {
        let process = &self.checks.history().processes[node];
        process.alive && process.quorate && self.is_settled(node)
    }

    /// Checks a node that has processed everything that was due at this instant.
    pub(super) fn judge_witness(&mut self, node: usize) {
        if self.attendance().is_none() {
            return;
        }
        let away = (!self.is_settled(node)).then_some(self.now);
        let seen = &mut self.witness.nodes[node];
        seen.away = away.map(|now| seen.away.unwrap_or(now));
        if !self.is_acting(node) {
            return;
        }
        let voters = |node: usize| self.checks.history().processes[node].voters;
        let here = voters(node);
        let apart = (0..self.nodes.len())
            .find(|&other| self.is_acting(other) && voters(other).and(here).is_empty());
        if let Some(other) = apart {
            let detail = format!("both {here:?} and {:?} are quorate", voters(other));
            self.fail(SIDES, &Breach { nodes: vec![node, other], ..Breach::default() }, detail);
        }
    }

    fn judge_staleness(&mut self, node: usize) {
        let Some(attendance) = self.attendance() else { return };
        let process = &self.checks.history().processes[node];
        let by_witness = process.alive
            && process.quorate
            && process.view.is_some_and(|view| {
                view.members != process.voters && self.needs_witness(view.members, attendance)
            });
        let now = self.now;
        if !by_witness || self.is_settled(node) || !self.is_there(node) {
            self.witness.nodes[node].unsettled = None;
            return;
        }
        let since = *self.witness.nodes[node].unsettled.get_or_insert(now);
        let timeout = self.plan.voting.sync_timeout.unwrap_or_default() * 11 / 10;
        if now.since(since) > timeout + self.plan.lateness.most + Duration::from_millis(50) {
            let detail = format!("quorate by an expired vote since {since:?}");
            self.fail(STALE, &Breach::of(node), detail);
        }
    }

    /// Checks a quorum decision that a node announces.
    pub(super) fn judge_verdict(&mut self, node: usize, verdict: &Tally) {
        let Some(attendance) = self.attendance() else { return };
        let seen = self.witness.nodes[node];
        let counts = verdict.device >= attendance.votes;
        let seen_now = &mut self.witness.nodes[node];
        seen_now.counted = seen.counted.filter(|_| counts);
        seen_now.had = seen.had.filter(|_| verdict.quorate);
        let process = &self.checks.history().processes[node];
        let loses = process.quorate && !verdict.quorate && !seen.excused;
        let (Some((since, last)), true) = (seen.had, loses) else { return };
        let (Some(away), Some(counted)) = (seen.away, seen.counted) else { return };
        // All members knew the vote before they lost each other.
        let since = since.max(counted);
        let known = since + 2 * self.token() + Duration::from_millis(300) < away;
        let (device, sync) = (self.plan.voting.device_timeout, self.plan.voting.sync_timeout);
        let fresh = self.now.since(last) < device.unwrap_or_default() * 8 / 10;
        let early = self.now.since(away) < sync.unwrap_or_default() * 8 / 10;
        if known && fresh && early && self.needs_witness(process.voters, attendance) {
            let detail =
                format!("{:?} lost quorum despite the vote of the witness", process.voters);
            self.fail(KEPT, &Breach::of(node), detail);
        }
    }
}
