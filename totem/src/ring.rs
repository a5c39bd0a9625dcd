//! Public interface of a ring member: inputs, requests of the application, outputs and status.
//!
//! [`Ring::handle`] and the request methods do the protocol work. [`Ring::poll`] only removes the
//! next output from a queue, so it can be called at any time.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::{Config, Tuning};
use crate::configuration::{Cause, Evidence};
use crate::error::{ConfigError, PacketError, Refused};
use crate::features::{Features, Software};
use crate::ids::{NodeId, RingId, RingSeq};
use crate::input::Input;
use crate::instant::Instant;
use crate::invariants::Invariants;
use crate::local::Local;
use crate::longest_silence::LongestSilences;
use crate::node_set::NodeSet;
use crate::output::{Attempt, Destination, Guarantee, Lane, Output, Source};
use crate::pause::{ClockReading, PauseEvent, PauseReport};
use crate::phase::gather::Gather;
use crate::phase::{OldRing, Phase, PhaseEvent};
use crate::silent_members::SilenceProbes;
use crate::stats::{Gauges, Stats};
use crate::timers::Timer;
use crate::window::Stored;
use crate::wire::{CommitToken, Departure, Packet, Signal};

/// One member of a ring. The crate documentation explains how to drive it.
#[derive(Debug)]
pub struct Ring {
    pub(crate) local: Local,
    /// `None` only during a protocol step.
    pub(crate) phase: Option<Phase>,
    pub(crate) silence: SilenceProbes,
    pub(crate) longest_silences: LongestSilences,
    invariants: Invariants,
    attempt: Attempt,
}

/// State of a ring for monitoring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Name of the protocol phase.
    pub phase: &'static str,
    /// The installed ring; `None` while a new one is being formed.
    pub ring: Option<RingId>,
    /// Members of the installed ring.
    pub members: NodeSet,
    /// The ring sequence on stable storage. This node uses no higher one.
    pub highest: RingSeq,
    /// Release and features of the members that have announced them.
    pub software: BTreeMap<NodeId, Software>,
    /// Features that all members support.
    pub common_features: Features,
}

impl Ring {
    /// Starts in the gather phase, without other members.
    ///
    /// `last` is the ring sequence read from stable storage. The node joins others once it has
    /// stored a higher one.
    #[must_use]
    pub fn new(config: Config, last: RingSeq, now: Instant) -> Self {
        let mut local = Local::new(config, last);
        local.reserve_seq(now, last.next());
        let old = OldRing::none(now);
        let phase = Gather::enter(&mut local, now, old, Cause::Started, &NodeSet::new());
        Self {
            local,
            phase: Some(phase),
            silence: SilenceProbes::default(),
            longest_silences: LongestSilences::default(),
            invariants: Invariants::default(),
            attempt: Attempt::FIRST,
        }
    }

    // -- inputs -----------------------------------------------------------------------------

    /// Processes an input.
    ///
    /// # Errors
    /// A peer sent an invalid packet. The ring continues to work.
    pub fn handle(&mut self, now: Instant, input: Input) -> Result<(), PacketError> {
        self.detect_pause(now);
        let result = match input {
            Input::Packet { from, bytes } => self.packet(now, from, &bytes),
            Input::Unreachable(node) => {
                self.local.suspect(now, node);
                Ok(())
            }
            Input::Timeout => {
                self.timeout(now);
                Ok(())
            }
            Input::Stored(seq) => {
                self.local.reserve.mark_stored(seq);
                self.step(now, PhaseEvent::Stored(seq));
                Ok(())
            }
            Input::FalseAlarm => {
                self.step(now, PhaseEvent::FalseAlarm);
                Ok(())
            }
        };
        self.invariants.check(&self.local, self.phase.as_ref().expect("no step is in progress"));
        result
    }

    fn packet(&mut self, now: Instant, from: NodeId, bytes: &Bytes) -> Result<(), PacketError> {
        if self.local.suspects.clear(from) {
            self.local.stats.suspects_cleared += 1;
        }
        self.silence.on_packet(from);
        let packet =
            Packet::decode(bytes).inspect_err(|_| self.local.stats.packets_refused += 1)?;
        self.local.stats.received.count(&packet);
        if !self.local.admits(now, from, &packet) {
            return Ok(());
        }
        let event = match packet {
            Packet::Token(token) => {
                self.measure_silence(now, from);
                PhaseEvent::Token(token)
            }
            Packet::Frame(frame) => PhaseEvent::Frame(Stored::new(frame, bytes.clone())),
            Packet::Join(join) => {
                let boot = join.boot;
                self.step(now, PhaseEvent::Join(from, join));
                self.on_contact(now, from, boot);
                return Ok(());
            }
            Packet::Commit(token) => {
                self.on_commit(now, from, token);
                return Ok(());
            }
            Packet::Beacon(beacon) => {
                let boot = beacon.boot;
                self.step(now, PhaseEvent::Beacon(from, beacon));
                self.on_contact(now, from, boot);
                return Ok(());
            }
            Packet::Signal(Signal::HoldCancel(ring)) => PhaseEvent::HoldCancel(ring),
            Packet::Signal(Signal::CommitReceived(ring, hop)) => {
                PhaseEvent::CommitReceived(from, ring, hop)
            }
            Packet::Signal(Signal::Receipt(ring, seq)) => PhaseEvent::Receipt(from, ring, seq),
            Packet::Signal(Signal::Probe(nonce)) => {
                self.measure_silence(now, from);
                self.on_probe(now, from, nonce);
                return Ok(());
            }
            Packet::Signal(Signal::Answer(nonce)) => {
                self.on_answer(now, from, nonce);
                return Ok(());
            }
        };
        self.step(now, event);
        Ok(())
    }

    /// The answer itself proves reachability. Its nonce may carry more information.
    fn on_answer(&mut self, now: Instant, from: NodeId, nonce: u64) {
        self.local.peers.note_answer(now, from, self.local.settle_time());
        if let Some(Phase::Operational(phase)) = &mut self.phase {
            phase.on_probe_answered(&mut self.local, now, from);
        }
        if let Some(report) = PauseReport::from_answer(nonce) {
            self.local.pauses.on_report(from, report);
        }
        let Some(software) = Software::from_answer(nonce) else { return };
        self.local.negotiation.record(from, software);
        if self.local.peers.confirm_unicast(from) {
            self.step(now, PhaseEvent::Answered(from));
        }
    }

    /// A commit token contains the boot epochs of members that may not have sent anything else yet.
    /// They are stored so that the next packet of such a member does not look like a restart.
    fn on_commit(&mut self, now: Instant, from: NodeId, token: CommitToken) {
        let me = self.local.me();
        let boots = token.entries.iter().filter_map(|it| Some((it.node, it.origin.as_ref()?.boot)));
        let boots: Vec<(NodeId, u64)> = boots.filter(|(node, _)| *node != me).collect();
        for &(node, boot) in &boots {
            self.local.peers.note_boot(node, boot);
        }
        self.step(now, PhaseEvent::Commit(from, token));
        for (node, boot) in boots {
            if self.local.peers.boot(node) == boot {
                self.on_contact(now, node, boot);
            }
        }
    }

    /// Called when a packet names the boot epoch of a node. Sends a pause query if the node was
    /// excluded for its silence, and schedules feature negotiation if it is not complete.
    fn on_contact(&mut self, now: Instant, node: NodeId, boot: u64) {
        if let Some(query) = self.local.pauses.on_heard(now, node, boot) {
            self.local.send_signal(node, Signal::Probe(query));
        }
        let answers = self.local.peers.answers(node);
        if let Some(due) = self.local.negotiation.on_heard(now, node, boot, answers) {
            self.local.arm_sooner(Timer::Negotiate, due.max(now));
        }
    }

    fn on_probe(&mut self, now: Instant, from: NodeId, nonce: u64) {
        if let Some(query) = PauseReport::from_probe(nonce) {
            let now = ClockReading { at: now, paused: self.local.paused };
            let me = self.local.me();
            if let Some(report) = self.local.pauses.report_to(now, me, from, query) {
                self.local.send_signal(from, Signal::Answer(report.answer_nonce()));
            }
            return;
        }
        let announced = Software::from_probe(nonce);
        if let Some(software) = announced {
            self.local.negotiation.record(from, software);
            self.local.negotiation.on_probed(now, from);
        }
        if matches!(self.phase, Some(Phase::Left(_))) {
            return;
        }
        let answer = Signal::Answer(announced.map_or(nonce, |_| Software::OWN.answer_nonce()));
        if announced.is_none() || self.local.negotiation.answers_at_both_ports(from) {
            self.local.send_signal(from, answer);
        } else {
            self.local.send(Destination::Node(from), &Packet::Signal(answer));
        }
    }

    /// Fires each timer that is due once. A timer that a step arms again waits for the next call,
    /// so that a node alone with much to send does not block its caller.
    fn timeout(&mut self, now: Instant) {
        let mut fired = [None; Timer::ALL.len()];
        for slot in &mut fired {
            *slot = self.local.timers.expire(now);
        }
        for timer in fired.into_iter().flatten() {
            if timer == Timer::Probe {
                self.probe(now);
            } else if timer == Timer::Negotiate {
                let members = self.status().members;
                self.local.negotiate(now, &members);
            } else {
                self.step(now, PhaseEvent::Timer(timer));
            }
        }
    }

    fn probe(&mut self, now: Instant) {
        let (dead, again) = self.local.suspects.tick();
        for node in again {
            self.local.probe(node);
        }
        if !self.local.suspects.is_empty() {
            let at = now + self.local.config.timing.probe;
            self.local.timers.arm(Timer::Probe, at);
        }
        for node in dead {
            let boot = self.local.peers.boot(node);
            self.local.note_departure(node, Departure { boot, evidence: Evidence::Refused });
            self.step(now, PhaseEvent::Departed(node, Evidence::Refused));
        }
    }

    /// Detects a pause of this process. The silence of peers during that time does not count,
    /// because their packets are still in the socket buffers (compare the local health awareness of
    /// Lifeguard).
    fn detect_pause(&mut self, now: Instant) {
        let timing = &self.local.config.timing;
        let (threshold, grace) = (timing.token / 8, 2 * timing.join);
        // After a pause, queued packets arrive before the timeouts. The pause counts only once.
        let idle = now.since(core::mem::replace(&mut self.local.last_active, now));
        let Some(deadline) = self.local.timers.next() else { return };
        if !crate::planted!(self.local.config.plant, LatenessIgnored) {
            self.local.lateness.note(now, now.since(deadline.at));
        }
        let late = now.since(deadline.at).min(idle);
        if late <= threshold.max(Duration::from_millis(50)) {
            return;
        }
        self.local.stats.pauses += 1;
        self.local.paused += late;
        for timer in [Timer::TokenLoss, Timer::Consensus, Timer::Probe] {
            if self.local.timers.due(timer).is_some_and(|due| due <= now) {
                self.local.timers.arm(timer, now + grace);
            }
        }
    }

    pub(crate) fn step(&mut self, now: Instant, event: PhaseEvent) {
        let phase = self.phase.take().expect("steps do not nest");
        self.phase = Some(phase.step(&mut self.local, now, event));
    }

    // -- requests of the application --------------------------------------------------------

    /// Queues a message for the next visits of the token.
    ///
    /// # Errors
    /// The lane is full, the message is too large, or this node is leaving. Nothing is queued then.
    pub fn multicast(
        &mut self,
        now: Instant,
        lane: Lane,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refused> {
        if matches!(self.phase, Some(Phase::Left(_))) {
            return Err(Refused::Leaving);
        }
        self.local.backlog.push(lane, guarantee, message)?;
        self.step(now, PhaseEvent::Work);
        Ok(())
    }

    /// The same on the data lane, for a message that need not wait for safe ones of other clients.
    ///
    /// # Errors
    /// The same as for [`Ring::multicast`].
    pub fn multicast_from(
        &mut self,
        now: Instant,
        source: Source,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refused> {
        if matches!(self.phase, Some(Phase::Left(_))) {
            return Err(Refused::Leaving);
        }
        self.local.backlog.push_from(source, Lane::Data, guarantee, message)?;
        self.step(now, PhaseEvent::Work);
        Ok(())
    }

    /// Allows messages of applications after the services have synchronized their state. No effect
    /// while no ring is installed.
    pub fn open_data_lane(&mut self, now: Instant) {
        if matches!(self.phase, Some(Phase::Operational(_))) {
            self.local.backlog.open_data();
            self.step(now, PhaseEvent::Work);
        }
    }

    /// Decides whether the token may bypass the successor of this node. `is_dispensable` tells
    /// whether the other members may continue without it. Call this before each timeout: without
    /// it, this node starts no bypass.
    pub fn permit_bypass(&mut self, is_dispensable: impl FnOnce(NodeId) -> bool) {
        self.local.may_bypass = self.local.config.timing.bypass.is_some()
            && matches!(&self.phase, Some(Phase::Operational(phase))
                if is_dispensable(phase.state.successor()));
    }

    /// Probes all members, so that each sends an encrypted answer and thereby shows the key it
    /// uses. No effect while no ring is installed.
    pub fn probe_members(&mut self) {
        for node in self.status().members {
            if node != self.local.me() {
                self.local.probe(node);
            }
        }
    }

    /// Forms a new ring with all nodes that answer. No effect while no ring is installed.
    pub fn gather(&mut self, now: Instant) {
        let installed = self.phase.take_if(|phase| matches!(phase, Phase::Operational(_)));
        if let Some(Phase::Operational(phase)) = installed {
            let cause = Cause::Gathering(self.local.me());
            self.phase = Some(phase.gather(&mut self.local, now, cause));
        }
    }

    /// Leaves the ring with a goodbye. Ends with [`crate::Event::Left`].
    pub fn leave(&mut self, now: Instant) {
        if !matches!(self.phase, Some(Phase::Left(_))) {
            self.phase = Some(self.local.send_goodbye(now));
        }
    }

    /// Continues with a higher boot epoch, so that the other nodes treat this one as restarted.
    ///
    /// Required if this node may have forgotten packets that it sent, for example after its virtual
    /// machine returned to a snapshot. It first forms a ring by itself and then joins the others.
    pub fn restart(&mut self, now: Instant, boot: u64) {
        self.local.config.identity.boot = boot;
        // Skip the sequences of rings that this node led and has forgotten.
        self.local.min_seq = self.local.highest.skip_forgotten();
        let phase = self.phase.take().expect("steps do not nest");
        self.phase = Some(phase.isolate(&mut self.local, now));
        self.invariants.check(&self.local, self.phase.as_ref().expect("just put back"));
    }

    /// Applies other timeouts and limits in any phase.
    ///
    /// If a timeout becomes shorter, running timers are shortened to the new value. If the token
    /// timeout becomes longer, silent members get the difference.
    ///
    /// # Errors
    /// Names the first invalid value. Nothing was changed then.
    pub fn retune(&mut self, now: Instant, tuning: Tuning) -> Result<(), ConfigError> {
        let before = self.local.retune(tuning)?;
        let phase = self.phase.take().expect("steps do not nest");
        self.phase = Some(phase.retune(&mut self.local, now, &before));
        self.invariants.check(&self.local, self.phase.as_ref().expect("just put back"));
        Ok(())
    }

    /// Limits new frames to plain packets of this size in bytes, in addition to the configured
    /// limit. Members may use different values.
    pub const fn set_mtu(&mut self, packet: usize) {
        self.local.mtu = packet;
    }

    /// Whether [`Ring::retune`] would accept this tuning.
    ///
    /// # Errors
    /// The same as for [`Ring::retune`].
    pub fn accepts(&self, tuning: Tuning) -> Result<(), ConfigError> {
        self.local.config.tuned(tuning).map(drop)
    }

    // -- outputs ----------------------------------------------------------------------------

    /// Removes the next output. The last one is [`Output::Wait`], which further calls repeat.
    #[must_use]
    #[inline]
    pub fn poll(&mut self) -> Output {
        let Some(output) = self.local.outbox.pop_front() else {
            return Output::Wait(self.local.timers.next());
        };
        if matches!(output, Output::Send { .. }) {
            self.attempt = self.local.attempts.pop_front().unwrap_or_default();
        }
        output
    }

    /// Whether [`Ring::poll`] has more than [`Output::Wait`].
    #[must_use]
    pub fn has_output(&self) -> bool {
        !self.local.outbox.is_empty()
    }

    /// The mark of the packet that [`Ring::poll`] has returned last, for
    /// [`crate::Transport::send`].
    #[must_use]
    pub const fn attempt(&self) -> Attempt {
        self.attempt
    }

    /// Removes the next report about paused members.
    pub fn poll_pause(&mut self) -> Option<PauseEvent> {
        self.local.pauses.poll()
    }

    // -- status -----------------------------------------------------------------------------

    /// Current protocol state.
    #[must_use]
    pub fn status(&self) -> Status {
        let phase = self.phase.as_ref().expect("no step is in progress");
        let in_use = match phase {
            Phase::Operational(phase) => Some((phase.ring(), phase.state.members.clone())),
            Phase::Gather(_) | Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_) => None,
        };
        let (ring, members) = in_use.unzip();
        let members: NodeSet = members.unwrap_or_default();
        let software = |&node| Some((node, self.software(node)?));
        Status {
            phase: phase.name(),
            ring,
            highest: self.local.reserve.durable(),
            software: members.iter().filter_map(software).collect(),
            common_features: self.common_features(),
            members,
        }
    }

    /// Release and features of a node; `None` until the node has announced them.
    #[must_use]
    pub fn software(&self, node: NodeId) -> Option<Software> {
        if node == self.local.me() {
            return Some(Software::OWN);
        }
        self.local.negotiation.software(node)
    }

    /// Features that all members of the installed ring support. Empty while no ring is installed,
    /// or while a member has not announced its features.
    #[must_use]
    pub fn common_features(&self) -> Features {
        match self.phase.as_ref() {
            Some(Phase::Operational(phase)) => {
                let me = self.local.me();
                let others = phase.state.members.iter().filter(|&&node| node != me);
                self.local.negotiation.common_features(others)
            }
            Some(Phase::Gather(_) | Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_))
            | None => Features::NONE,
        }
    }

    /// The installed ring; `None` while a new one is being formed, and after leaving.
    #[must_use]
    pub fn in_use(&self) -> Option<RingId> {
        match self.phase.as_ref() {
            Some(Phase::Operational(phase)) => Some(phase.ring()),
            Some(Phase::Gather(_) | Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_))
            | None => None,
        }
    }

    /// Size of the largest message that the lane accepts now, in bytes.
    #[must_use]
    pub fn room(&self, lane: Lane) -> usize {
        self.local.backlog.room(lane).unwrap_or(0)
    }

    /// Whether accepted messages wait for the return of a bypassed member.
    #[must_use]
    pub fn has_deferred(&self) -> bool {
        self.local.backlog.has_deferred()
    }

    /// The factor for [`crate::links::Links::set_lateness`]: 1 unless timers fire late.
    #[must_use]
    pub fn lateness(&self) -> u32 {
        self.local.lateness.factor()
    }

    /// Counters since the start.
    #[must_use]
    pub const fn stats(&self) -> Stats {
        self.local.stats
    }

    /// Current timeouts and limits.
    #[must_use]
    pub fn gauges(&self) -> Gauges {
        let Local { config, rotation, backlog, .. } = &self.local;
        let round = match self.phase.as_ref() {
            Some(Phase::Operational(phase)) => phase.pacing.period(),
            Some(Phase::Gather(_) | Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_))
            | None => Duration::ZERO,
        };
        Gauges {
            rotation: rotation.smoothed(),
            retransmit: self.local.token_retransmit_timeout(),
            token: config.timing.token,
            consensus: config.timing.consensus,
            hold: config.timing.hold,
            round,
            outage: self.local.outage,
            window: config.limits.window,
            per_turn: config.limits.per_turn,
            backlog: backlog.cost(),
            max_backlog: config.limits.backlog,
        }
    }

    /// Expected rotation time if messages of this node wait for a token that is elsewhere. During
    /// this time the caller gains nothing by queueing more. `None` if nothing waits or the token is
    /// here.
    #[must_use]
    pub fn token_delay(&self) -> Option<Duration> {
        match self.phase.as_ref() {
            Some(Phase::Operational(phase)) if phase.awaits_token() => {
                (!self.local.backlog.is_empty_now()).then(|| self.local.rotation.smoothed())
            }
            Some(
                Phase::Operational(_)
                | Phase::Gather(_)
                | Phase::Commit(_)
                | Phase::Recovery(_)
                | Phase::Left(_),
            )
            | None => None,
        }
    }

    /// Whether no member has sent anything for a few rotations. For performance only.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        matches!(&self.phase, Some(Phase::Operational(phase)) if phase.state.is_idle())
    }

    /// Whether to read the token socket before the data socket: the priority rule of the
    /// accelerated ring. For performance only.
    #[must_use]
    pub fn token_first(&self) -> bool {
        match self.phase.as_ref() {
            Some(Phase::Operational(phase)) => phase.token_first,
            Some(Phase::Gather(_) | Phase::Commit(_) | Phase::Recovery(_) | Phase::Left(_))
            | None => true,
        }
    }
}

#[cfg(test)]
mod tests;
