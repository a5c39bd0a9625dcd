//! The vote counter: a state machine that receives membership changes and messages, and keeps the
//! current [`Tally`].
//!
//! A refused request changes nothing, and a loss of members never lowers the quorum. Messages and
//! events for the caller are queued; [`Quorum::poll`] returns them.

mod change;
mod corosync;
mod deferred;
mod device;
pub mod handover;
mod last_man;
pub mod last_quorum;
pub mod losses;
mod merge;
mod refused;
mod removal;
mod requests;
pub mod restart;
pub mod safe_count;
mod verdict;
mod wait_for_all;
pub(crate) mod what_if;

use alloc::collections::{BTreeMap, VecDeque};

use totem::{Instant, NodeId, NodeSet};

use crate::config::Config;
use crate::device::Device;
use crate::electorate::{Electorate, Voter};
use crate::error::Refused;
use crate::invariants;
use crate::message::{Message, State};
use crate::planted::planted;
use crate::rule::tie::TieBreaker;
use crate::rule::{self, Conditions, DecidingRule, Decision, tie};
use crate::votes::Votes;

pub use self::change::Rivals;
use self::corosync::Votequorum;
use self::deferred::Deferred;
use self::handover::Handover;
use self::last_quorum::Memory;
pub use self::verdict::{Difference, Output, Tally};

/// Whether a change may lower the quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lowering {
    Allowed,
    Forbidden,
}

/// Members that left or failed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Departure {
    /// All of them.
    pub all: NodeSet,
    /// Those that left cleanly.
    pub left: NodeSet,
    /// Those that left with `leave remove`: the others no longer expect their votes.
    pub removed: NodeSet,
    /// Votes that witnesses have already cast for the remaining members, by the node where the
    /// witness is registered.
    pub witness_votes: BTreeMap<NodeId, Votes>,
}

/// Settings that the members share, apart from the electorate.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Mode {
    two_node: bool,
    /// The configuration of at least one member has `wait_for_all`.
    wait_for_all: bool,
    /// This node has the same rules as the members that it counts with. Otherwise it does not apply
    /// rules that lower the requirements.
    same_rules: bool,
    /// A node of the ring sends no confirmations, because its configuration has no rule that needs
    /// them: see [`handover`].
    lacks_confirmations: bool,
    /// `wait_for_all` applies, and not all nodes have been present together yet.
    waiting: bool,
    /// This node took its count over from a quorate partition.
    follows_quorate: bool,
    /// Members of the last quorate membership of this process, and whether all current members have
    /// the same one.
    last_quorate: NodeSet,
    last_quorate_shared: bool,
}

/// The vote counter of one node.
#[derive(Clone, Debug)]
pub struct Quorum {
    config: Config,
    mode: Mode,
    electorate: Electorate,
    /// Lower bound of the quorum after losses. Exact, not saturated.
    floor: u64,
    verdict: Tally,
    device: Device,
    /// Device votes in the last announcement to the members, and whether the device is a witness.
    announced: (Votes, bool),
    /// Number of times that members were lost.
    losses: u32,
    /// Nodes that have failed since the last exchange of states, counted or not.
    lost: NodeSet,
    /// Nodes that have departed since a member announced its leave with `remove`.
    lost_during_removal: NodeSet,
    /// End of the `last_man_standing` window. A membership change restarts it.
    last_man_deadline: Option<Instant>,
    /// An operator cancelled `wait_for_all` on this node, but the votes present do not suffice yet.
    cancels_wait: bool,
    /// A new configuration cost the members their quorum, and no member has been lost since.
    lost_by_reconfiguration: bool,
    /// The members still expect the literal number of an unsafe file: see [`safe_count`].
    lags_behind: bool,
    /// Vote settings that apply when waiting nodes have joined.
    deferred: Option<Deferred>,
    /// Running nodes that the ring refuses.
    refused: NodeSet,
    /// Whether the cluster refuses the key of this node.
    is_excluded: bool,
    votequorum: Votequorum,
    handover: Handover,
    memory: Memory,
    outputs: VecDeque<Output>,
}

impl Quorum {
    /// Starts without members. This node becomes a member with the first exchange of states.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let mut quorum = Self {
            mode: Mode {
                two_node: config.two_node,
                wait_for_all: config.rules.wait_for_all,
                same_rules: true,
                lacks_confirmations: false,
                waiting: config.rules.wait_for_all,
                follows_quorate: false,
                last_quorate: NodeSet::new(),
                last_quorate_shared: false,
            },
            electorate: Electorate::new(config),
            floor: 0,
            verdict: Tally::none(config.expected),
            device: Device::default(),
            announced: (Votes::ZERO, false),
            losses: 0,
            lost: NodeSet::new(),
            lost_during_removal: NodeSet::new(),
            last_man_deadline: None,
            cancels_wait: false,
            lost_by_reconfiguration: false,
            lags_behind: false,
            deferred: None,
            refused: NodeSet::new(),
            is_excluded: false,
            votequorum: Votequorum::default(),
            handover: Handover::default(),
            memory: Memory::default(),
            outputs: VecDeque::new(),
            config: config.clone(),
        };
        let alone =
            rule::Count { members: 0, total: 0, highest_expected: config.expected.to_u64() };
        let conditions = Conditions { two_node: config.two_node, ..Conditions::default() };
        let Decision { needed, why, .. } = rule::decide(&alone, &conditions);
        quorum.verdict.needed = Votes::saturated(needed);
        quorum.verdict.why = why;
        quorum
    }

    /// Applies a new configuration: nodes, votes, expected votes, two-node mode and rules. All
    /// members apply it at the same position in the message order. Members stay members, and nodes
    /// that are no longer configured are forgotten when they leave. The quorum may become lower,
    /// because an operator wrote the file. Settings changed at runtime are discarded.
    ///
    /// # Panics
    /// The configuration belongs to another node.
    pub fn reconfigure(&mut self, config: &Config) {
        self.apply_config(config, None);
    }

    /// `expected` replaces the expected votes of the configuration, including those of a device.
    fn apply_config(&mut self, config: &Config, expected: Option<Votes>) {
        assert!(
            config.me == self.config.me,
            "a configuration of node {} for another node",
            config.me
        );
        let was_quorate = self.verdict.quorate;
        if config.witness != self.config.witness {
            self.discard_device();
        } else if config.device != self.config.device {
            self.replace_device(config.device);
        }
        self.config = config.taken(self.config.is_literal);
        self.count_by_config(expected.unwrap_or(self.config.expected_without_device));
        self.announce();
        if expected.is_none() {
            self.request_device_votes();
        }
        self.note_loss(was_quorate);
        self.end_wait_for_all();
    }

    /// An operator has changed how votes are counted, after the members were quorate or not.
    fn note_loss(&mut self, was_quorate: bool) {
        if was_quorate && !self.verdict.quorate {
            // The members were quorate, so they have seen all nodes before. They continue as soon
            // as the votes suffice, without waiting for nodes that may be gone for good.
            (self.lost_by_reconfiguration, self.cancels_wait) = (true, true);
        }
    }

    /// Discards vote settings that operators changed at runtime. Call it directly only on a node
    /// that replays missed messages and already uses the configuration that took effect there.
    pub fn discard_runtime_settings(&mut self) {
        self.count_by_config(self.config.expected_without_device);
    }

    /// Counts by the configuration, but with these expected votes.
    fn count_by_config(&mut self, expected: Votes) {
        self.mode.two_node = self.config.two_node;
        let config = &self.config;
        self.mode.wait_for_all = config.rules.wait_for_all;
        self.mode.waiting &= config.rules.wait_for_all;
        self.mode.same_rules = true;
        self.electorate.reconfigure(config);
        self.electorate.force_expected(expected);
        self.last_man_deadline = None;
        self.recount(Lowering::Allowed);
    }

    /// Asks the members to expect the votes of the configured quorum device, too. All nodes start
    /// with the votes of the nodes, and one member requests the rest.
    fn request_device_votes(&mut self) {
        let Config { me, expected, expected_without_device, .. } = self.config;
        let is_first = self.electorate.members().first() == Some(&me);
        // The request would end a wait, like that of an operator.
        let is_waiting = self.mode.waiting || self.awaits_recorded_voters();
        if expected > expected_without_device && is_first && !is_waiting {
            self.outputs.push_back(Output::Multicast(Message::SetExpected(expected)));
        }
    }

    /// Whether this node is quorate, and the members other than `node` have more than half of the
    /// expected votes without those of a quorum device.
    #[must_use]
    pub fn has_majority_without(&self, node: NodeId) -> bool {
        let mut others = self.electorate.members();
        others.remove(&node);
        let votes: u64 = others.iter().map(|&it| self.electorate.voter(it).votes.to_u64()).sum();
        let Tally { quorate, needed, expected, .. } = self.verdict;
        quorate && votes >= needed.to_u64() && 2 * votes > expected.to_u64()
    }

    /// The state that this node announces after every membership change.
    #[must_use]
    pub fn state(&self) -> State {
        let Voter { votes, expected, device, is_witness, .. } =
            self.electorate.voter(self.config.me);
        let quorate = self.verdict.quorate;
        State {
            votes,
            expected: self.announced_expected(expected),
            two_node: if quorate { self.mode.two_node } else { self.config.two_node },
            quorate,
            wait_for_all: self.config.rules.wait_for_all,
            lowers_expected: self.mode.same_rules && self.config.rules.lowers_expected(),
            highest_expected: self.electorate.expected(),
            configured_expected: self.config.expected,
            device,
            is_witness,
            losses: self.losses,
            floor: self.floor,
            present: self.electorate.count().total,
            rules_digest: self.config.rules_digest(),
            last_quorate: self.last_quorate_digest(),
            vote_table: if quorate { self.electorate.vote_table() } else { BTreeMap::new() },
        }
    }

    /// Applies the states that members have exchanged after a membership change. It is a single
    /// change, so no intermediate verdict is visible. Members without an entry in `states` keep
    /// their settings.
    ///
    /// If some of the members come from a quorate partition, all others adopt its vote table and
    /// mode. The configuration of a joining node therefore never costs a quorate partition its
    /// quorum. In CMAN it can.
    pub fn on_states(&mut self, now: Instant, states: &BTreeMap<NodeId, State>) {
        let mut all_states = states.clone();
        if self.electorate.voter(self.config.me).present
            && !all_states.contains_key(&self.config.me)
        {
            all_states.insert(self.config.me, self.state());
        }
        // An empty set of states must not turn on two-node mode.
        if !all_states.is_empty() {
            self.merge(&all_states, None);
        }
        self.count_merged(now, &all_states);
        self.end_wait_for_all();
    }

    /// Adds nodes that join a membership which this node already counts, either as one of its
    /// members or while it replays missed messages. Unlike [`Quorum::on_states`], this keeps the
    /// present count of this node, whatever the node has announced before.
    pub fn on_join(&mut self, now: Instant, states: &BTreeMap<NodeId, State>) {
        // A node that replays old messages cannot decide a past tie itself, but the quorate
        // partition that it follows could.
        let counted = self.verdict.quorate || self.mode.follows_quorate;
        if counted && !states.is_empty() {
            let (vote_table, two_node) = (self.electorate.vote_table(), self.mode.two_node);
            let own = State { vote_table, two_node, ..self.state() };
            // That state has the rules of this node, which may differ from those of its partition.
            let same_rules = self.mode.same_rules;
            self.merge(states, Some(&own));
            self.mode.same_rules = same_rules;
            self.count_merged(now, states);
        } else {
            self.on_states(now, states);
        }
        self.review_deferred();
    }

    /// Removes members that left or failed.
    ///
    /// When a node leaves with `remove`, CMAN sets the expected votes to the *number of nodes* that
    /// remain. That is wrong if a node has more than one vote, so this counter uses the remaining
    /// votes. Nodes that fail at the same moment still count as remaining, because they did not ask
    /// to be removed. Members without quorum do not lower their expected votes: if five nodes split
    /// into two and three, the two must not become quorate by shutting one of them down.
    pub fn on_departure(&mut self, now: Instant, gone: &Departure) {
        let has_resigned = self.interrupt_handover(&gone.left);
        self.keep_expected(gone);
        if self.verdict.quorate {
            self.lower_expected(gone);
        }
        self.mode.follows_quorate = false;
        self.lost_by_reconfiguration = false;
        self.losses = self.losses.saturating_add(1);
        self.electorate.set_losses(self.config.me, self.losses);
        self.electorate.depart(&gone.all);
        self.memory.forget(&gone.left);
        self.void_witness_votes(&gone.witness_votes);
        self.yield_to_lost(gone);
        self.note_recent_quorum();
        self.review_tie();
        let needed = self.floor;
        self.recount(Lowering::Forbidden);
        if has_resigned {
            self.complete_handover();
        }
        // Corosync starts no window for members that only two-node mode keeps quorate.
        if !self.follows_corosync() || self.electorate.votes_present() >= needed {
            self.start_last_man_window(now);
        }
    }

    /// Lowers the expected votes of quorate members. After a leave with `remove`, no absent node is
    /// expected any more, as in CMAN. With `allow_downscale`, a clean leave subtracts the votes of
    /// the leaving node. With a witness nothing is lowered: its record still lists that node,
    /// which could start alone.
    fn lower_expected(&mut self, gone: &Departure) {
        if self.config.witness().is_some() {
            return;
        }
        let Departure { all, left, removed, .. } = gone;
        let removed = all.intersection(removed).copied().collect::<NodeSet>();
        let downscale = self.config.rules.allow_downscale && self.mode.same_rules;
        let left: NodeSet = all.intersection(left).filter(|_| downscale).copied().collect();
        let unexpected = &removed | &left;
        if unexpected.is_empty() {
            return;
        }
        let before = self.electorate.expected().to_u64();
        let theirs = Votes::sum(left.iter().map(|&node| self.electorate.voter(node).votes));
        self.electorate.depart(&unexpected);
        let remaining = self.votes_after_removal();
        let min =
            if self.follows_corosync() { before.min(self.config.expected.to_u64()) } else { 0 };
        let others = if removed.is_empty() { before.saturating_sub(theirs).max(min) } else { 0 };
        self.electorate.force_expected(Votes::saturated(remaining.max(others)));
        self.floor = self.decide(&self.electorate, Lowering::Allowed).floor;
    }

    /// Applies a message. Messages arrive in the same order on all members, and all members count
    /// the same, so each of them comes to the same result.
    ///
    /// # Errors
    /// The request could no longer be met when it arrived. No member has changed anything.
    pub fn on_message(&mut self, from: NodeId, message: &Message) -> Result<(), Refused> {
        match message {
            // States are applied together by `on_states`.
            Message::State(_) => Ok(()),
            // In CMAN only the node that received the request raises its expected votes, and they
            // drop again when it leaves.
            Message::SetExpected(votes) => self.on_expected(*votes),
            Message::SetVotes { node, votes } => {
                self.check_known(*node)?;
                self.apply_request(|electorate| electorate.set_votes(*node, *votes))
            }
            Message::LastManStanding(votes) => {
                self.on_last_man_standing(*votes);
                Ok(())
            }
            Message::DeviceStatus(votes) => {
                self.on_device(from, *votes, false);
                Ok(())
            }
            Message::WitnessStatus { votes, losses } => {
                if *losses >= self.electorate.voter(from).losses {
                    self.electorate.set_losses(from, *losses);
                    self.on_device(from, *votes, true);
                }
                Ok(())
            }
            Message::SetDeviceVotes(votes) => self.on_device_votes(*votes),
            Message::ForcedExpected(votes) => {
                self.memory.overrule();
                self.on_forced(|it| it.force_expected(*votes));
                Ok(())
            }
            Message::ForcedVotes { node, votes } => {
                self.check_known(*node)?;
                self.on_forced(|it| it.set_votes(*node, *votes));
                Ok(())
            }
        }
    }

    /// Whether a new configuration cost the members their quorum, and no member has been lost
    /// since. An operator may then correct the configuration without quorum.
    #[must_use]
    pub const fn lost_by_reconfiguration(&self) -> bool {
        self.lost_by_reconfiguration
    }

    /// Time of the next call of [`Quorum::on_timeout`], if any.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        [self.device.deadline(), self.last_man_deadline].into_iter().flatten().min()
    }

    /// Handles expired timers: the heartbeat of the quorum device and the `last_man_standing`
    /// window.
    pub fn on_timeout(&mut self, now: Instant) {
        if self.device.has_timed_out(now) {
            self.lose_device();
        }
        self.end_last_man_window(now);
    }

    /// The next message to send or event to report.
    pub fn poll(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Whether this node is quorate, and why.
    #[must_use]
    pub const fn verdict(&self) -> &Tally {
        &self.verdict
    }

    /// Whether two-node mode is in force.
    #[must_use]
    pub const fn two_node(&self) -> bool {
        self.mode.two_node
    }

    /// The configured rules that CMAN does not have.
    #[must_use]
    pub const fn rules(&self) -> &crate::config::Rules {
        &self.config.rules
    }

    /// Vote settings of a node. An unknown node has no vote.
    #[must_use]
    pub fn voter(&self, node: NodeId) -> Voter {
        self.electorate.voter(node)
    }

    // -- counting --------------------------------------------------------------------------------

    fn decide(&self, electorate: &Electorate, lowering: Lowering) -> Decision {
        let conditions = Conditions {
            two_node: self.mode.two_node,
            has_tie_breaker: self.has_tie_breaker(electorate),
            rounds_tie_down: self.follows_corosync(),
            waiting: self.mode.waiting,
            floor: match lowering {
                Lowering::Allowed => 0,
                Lowering::Forbidden => self.floor,
            },
        };
        let decision = rule::decide(&electorate.count(), &conditions);
        if planted!(self.config, HalfIsEnough) && decision.needed > 1 {
            return Decision {
                needed: electorate.count().highest_expected.div_ceil(2),
                ..decision
            };
        }
        decision
    }

    fn has_tie_breaker(&self, electorate: &Electorate) -> bool {
        if self.follows_corosync() {
            return self.keeps_tie(electorate);
        }
        let in_force = self.config.rules.tie_breaker.as_ref().filter(|_| self.mode.same_rules);
        let last_quorate = self.mode.last_quorate_shared.then_some(&self.mode.last_quorate);
        in_force.is_some_and(|tie_breaker: &TieBreaker| {
            tie::is_on_this_side(
                tie_breaker,
                &electorate.configured_voters(),
                &electorate.voting_members(),
                last_quorate,
            )
        })
    }

    fn recount(&mut self, lowering: Lowering) {
        self.raise_expected();
        self.mode.waiting &= !self.is_complete();
        let count = self.electorate.count();
        let decision = self.decide(&self.electorate, lowering);
        let mut decision = self.obey_records(self.yield_to_refused(decision, &count), count.total);
        let lost = self.verdict.quorate && !decision.is_met_by(count.total);
        self.mode.follows_quorate &= !lost;
        if lost && self.mode.wait_for_all && !planted!(self.config, WaitForAllNotRearmed) {
            self.mode.waiting = true;
            decision.why = DecidingRule::WaitingForAll;
        }
        let verdict = Tally {
            quorate: decision.is_met_by(count.total),
            present: Votes::saturated(count.total),
            needed: Votes::saturated(decision.needed),
            expected: self.electorate.expected(),
            device: self.electorate.device(),
            why: decision.why,
        };
        invariants::check(&count, decision.needed, &verdict);
        self.floor = decision.floor;
        if verdict.quorate {
            if !self.verdict.quorate {
                self.restart_handover(verdict.why);
            }
            self.lost_by_reconfiguration = false;
            self.mode.last_quorate = self.electorate.voting_members();
            self.mode.last_quorate_shared = true;
            self.remember_quorum();
        }
        if verdict != self.verdict {
            self.verdict = verdict;
            self.outputs.push_back(Output::VerdictChanged(verdict));
        }
    }
}

#[cfg(test)]
mod tests;
