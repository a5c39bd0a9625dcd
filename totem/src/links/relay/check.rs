//! Path check: all nodes find out together, within milliseconds, which of them receive each other.
//!
//! The first node that loses packets sends a numbered hello to every other node. A node that
//! receives a hello with a new number does the same, so the check spreads over all working paths.
//! Shortly afterwards, each node sends the list of nodes whose hello has arrived. If a hello is
//! missing anywhere, all nodes flood their lists. All nodes then have the same directed graph.
//! One-way faults need no special treatment. A dead node sends no list, so no route leads to it.

use alloc::collections::BTreeMap;
use core::time::Duration;

use super::congestion::Congestion;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;

/// Hellos are sent twice, because one may be lost.
const SECOND_HELLO: Duration = Duration::from_millis(8);

/// How long a node waits for hellos before it sends its list, and for the lists of the others.
const LIST_DELAY: Duration = Duration::from_millis(20);
const DURATION: Duration = Duration::from_millis(35);

/// A hello that arrives later changes the list, which is sent again after this time.
const CORRECTION_DELAY: Duration = Duration::from_millis(5);

/// Interval between two checks. While losses continue and checks find no reason, it doubles.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum interval during [`Congestion`].
const CONGESTED_INTERVAL: Duration = Duration::from_millis(500);

/// A list that arrives later shows that the packets of the check still fill the queues. The next
/// check waits for a multiple of the delay, up to a limit, because its hellos would be late too.
const LATE_LIST: Duration = Duration::from_millis(45);
const PAUSE_FACTOR: u32 = 8;
const MAX_PAUSE: Duration = Duration::from_millis(200);

/// There is no such pause for this long after a join or a stall of the ring.
const UNPAUSED: Duration = Duration::from_millis(500);

/// Losses have ended if they requested no check for this long. The next one starts immediately.
const QUIET: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// No check is running.
    Idle,
    /// The first hello was sent.
    Greeted,
    /// Both hellos were sent.
    Listening,
    /// The list was sent.
    Listed,
}

/// What the caller has to do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Send a hello with the current number to all nodes.
    Hello,
    /// Flood [`PathCheck::receives`].
    List,
    /// The check is complete: evaluate [`PathCheck::is_open`].
    Evaluate,
}

#[derive(Debug)]
pub(super) struct PathCheck {
    me: NodeId,
    number: u64,
    started: Option<Instant>,
    stage: Stage,
    /// Time of the next step.
    due: Option<Instant>,
    /// When to start the next check, and whether because of losses.
    next: Option<Instant>,
    next_urgent: bool,
    /// This node requested the current check because of losses.
    urgent: bool,
    /// The current check is a periodic one, and no losses preceded it.
    periodic: bool,
    /// Nodes whose hello has arrived.
    receives: NodeSet,
    /// Whether the list that was sent last is complete.
    listed: bool,
    /// A hello is missing somewhere, so lists may not arrive directly.
    floods: bool,
    /// The lists of the current check, by receiver.
    lists: BTreeMap<NodeId, NodeSet>,
    /// The lists of the last complete check.
    graph: BTreeMap<NodeId, NodeSet>,
    /// When a check after losses last found other paths than the one before.
    changed: Option<Instant>,
    /// When this node last started a check because of losses, and the interval to the next one.
    last_urgent: Option<Instant>,
    interval: Duration,
    /// When losses last requested a check.
    requested: Option<Instant>,
    /// Extension of the interval after the current check, because its lists were late.
    pause: Duration,
    unpaused_until: Instant,
    congestion: Congestion,
}

impl PathCheck {
    pub(super) const fn new(me: NodeId) -> Self {
        Self {
            me,
            number: 0,
            started: None,
            stage: Stage::Idle,
            due: None,
            next: None,
            next_urgent: false,
            urgent: false,
            periodic: false,
            receives: NodeSet::new(),
            listed: true,
            floods: false,
            lists: BTreeMap::new(),
            graph: BTreeMap::new(),
            changed: None,
            last_urgent: None,
            interval: MIN_INTERVAL,
            requested: None,
            pause: Duration::ZERO,
            unpaused_until: Instant::ORIGIN,
            congestion: Congestion::new(),
        }
    }

    /// Forgets all results and requests. The numbers continue.
    pub(super) fn reset(&mut self) {
        *self = Self { number: self.number, ..Self::new(self.me) };
    }

    /// Number of the current check.
    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    /// Nodes whose hello has arrived in the current check.
    pub(super) const fn receives(&self) -> &NodeSet {
        &self.receives
    }

    /// Whether packets from one node arrived at another one in the last check.
    pub(super) fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        self.graph.get(&to).is_some_and(|receives| receives.contains(&from))
    }

    /// Whether the paths have changed so recently that the next check has not confirmed them. They
    /// may have changed again during the check.
    pub(super) fn is_unconfirmed(&self, now: Instant) -> bool {
        self.changed.is_some_and(|changed| now.since(changed) < MIN_INTERVAL + DURATION)
    }

    /// Whether packets take longer than a check.
    pub(super) fn is_congested(&self, now: Instant) -> bool {
        self.congestion.is_present(now)
    }

    /// Whether the node took part in the last check.
    pub(super) fn has_list(&self, node: NodeId) -> bool {
        self.graph.contains_key(&node)
    }

    /// Starts a check `after` this time.
    pub(super) fn request(&mut self, now: Instant, after: Duration) {
        let interval =
            if self.is_congested(now) { CONGESTED_INTERVAL } else { MIN_INTERVAL + self.pause };
        let earliest = self.started.map_or(now, |started| started + interval);
        let at = earliest.max(now + after);
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }

    /// Starts a check soon, because packets were lost.
    pub(super) fn request_urgently(&mut self, now: Instant) {
        if self.requested.replace(now).is_some_and(|last| now.since(last) >= QUIET) {
            self.interval = MIN_INTERVAL;
        }
        self.next_urgent = true;
        let earliest = self.last_urgent.map_or(now, |last| last + self.interval);
        self.request(now, earliest.since(now));
        if self.last_urgent.is_none_or(|last| last + self.interval <= now) {
            self.last_urgent = Some(now);
        }
    }

    /// Ends the backoff, because a member may be removed before a postponed check would start.
    pub(super) fn reset_backoff(&mut self, now: Instant) {
        self.interval = MIN_INTERVAL;
        self.suspend_pauses(now);
        if self.next_urgent {
            self.request(now, Duration::ZERO);
        }
    }

    /// Lets late lists postpone no check for a while, because the membership may depend on it.
    pub(super) fn suspend_pauses(&mut self, now: Instant) {
        (self.pause, self.unpaused_until) = (Duration::ZERO, now + UNPAUSED);
    }

    /// Whether the last checks found no reason for the losses, so that the next one has to wait.
    pub(super) fn is_postponed(&self, now: Instant) -> bool {
        let waits = self.last_urgent.is_some_and(|last| now < last + self.interval);
        waits && self.interval > MIN_INTERVAL && self.stage == Stage::Idle
    }

    /// When to call [`PathCheck::tick`] next.
    pub(super) fn due(&self) -> Option<Instant> {
        if self.stage == Stage::Idle {
            self.due.into_iter().chain(self.next).min()
        } else {
            self.due
        }
    }

    /// Returns the next step if it is time.
    pub(super) fn tick(&mut self, now: Instant) -> Option<Step> {
        self.due().filter(|due| *due <= now)?;
        let started = self.started.unwrap_or(now);
        let (stage, due, step) = match self.stage {
            Stage::Idle if self.next.is_some_and(|next| next <= now) => {
                self.start(now, self.number.saturating_add(1));
                return Some(Step::Hello);
            }
            Stage::Idle => (Stage::Idle, None, Step::List),
            Stage::Greeted => (Stage::Listening, Some(started + LIST_DELAY), Step::Hello),
            Stage::Listening => (Stage::Listed, Some(started + DURATION), Step::List),
            Stage::Listed => {
                self.assume_lost_lists();
                if self.graph != self.lists {
                    self.interval = MIN_INTERVAL;
                    // A change that a periodic check finds may be old, and has cost no packets.
                    self.changed = (!self.periodic).then_some(now);
                } else if self.urgent {
                    self.interval = MAX_INTERVAL.min(2 * self.interval);
                }
                self.graph.clone_from(&self.lists);
                (Stage::Idle, (!self.listed).then_some(now), Step::Evaluate)
            }
        };
        self.listed |= step == Step::List;
        (self.stage, self.due) = (stage, due);
        Some(step)
    }

    /// Replaces lists that were lost. A node without a list is alive if its hellos have arrived
    /// somewhere, and then probably receives those that receive it.
    fn assume_lost_lists(&mut self) {
        let mut lost: BTreeMap<NodeId, NodeSet> = BTreeMap::new();
        for (&receiver, receives) in self.lists.iter().chain([(&self.me, &self.receives)]) {
            for sender in receives.iter().filter(|&node| *node != self.me) {
                if !self.lists.contains_key(sender) {
                    lost.entry(*sender).or_default().insert(receiver);
                }
            }
        }
        self.lists.extend(lost);
    }

    fn start(&mut self, now: Instant, number: u64) {
        self.urgent = core::mem::take(&mut self.next_urgent);
        // The periodic check of another node may start a moment before that of this one.
        self.periodic = !self.urgent && self.next.is_some_and(|next| next <= now + DURATION);
        (self.number, self.started, self.next) = (number, Some(now), None);
        (self.stage, self.due) = (Stage::Greeted, Some(now + SECOND_HELLO));
        (self.receives, self.listed, self.floods) = (NodeSet::new(), true, false);
        self.lists.clear();
        self.pause = Duration::ZERO;
    }

    /// A hello has arrived. Returns whether to send a hello to all nodes, or only to this one,
    /// whose number is outdated.
    pub(super) fn greeted(&mut self, now: Instant, from: NodeId, number: u64) -> Option<Greeting> {
        if number < self.number {
            self.congestion.note_late(now, from, number, self.number);
            // The reply would be late as well, and be answered in turn.
            return (!self.is_congested(now)).then_some(Greeting::One);
        }
        let is_new = number > self.number;
        if is_new {
            self.start(now, number);
        }
        if self.receives.insert(from) && matches!(self.stage, Stage::Idle | Stage::Listed) {
            self.listed = false;
            if self.stage == Stage::Idle {
                self.due.get_or_insert(now + CORRECTION_DELAY);
            }
        }
        is_new.then_some(Greeting::All)
    }

    /// Whether this node must flood its list.
    pub(super) const fn floods(&self) -> bool {
        self.floods
    }

    /// A hello is missing somewhere. Returns whether the list of this node must be flooded now,
    /// because it was sent directly.
    pub(super) fn flood_lists(&mut self) -> bool {
        let was_sent = matches!(self.stage, Stage::Idle | Stage::Listed);
        !core::mem::replace(&mut self.floods, true) && was_sent
    }

    /// Stores the list of another node. Returns whether a completed check has changed.
    pub(super) fn note_list(
        &mut self,
        now: Instant,
        from: NodeId,
        number: u64,
        receives: NodeSet,
    ) -> bool {
        if number != self.number {
            return false;
        }
        if let Some(started) = self.started.filter(|_| now >= self.unpaused_until) {
            self.pause = MAX_PAUSE.min(PAUSE_FACTOR * now.since(started + LATE_LIST));
            self.next = self.next.map(|next| next.max(started + MIN_INTERVAL + self.pause));
        }
        self.lists.insert(from, receives.clone());
        self.stage == Stage::Idle && self.graph.insert(from, receives.clone()) != Some(receives)
    }
}

/// Receivers of the reply to a hello.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Greeting {
    All,
    One,
}
