//! Admission of nodes to the cluster after a ring change, and catch-up of nodes with an outdated
//! configuration.
//!
//! A node counts no votes, not even its own, in a cluster that it does not take part in. A node
//! without the configuration version of the cluster on its ring has no members at all. It logs the
//! events that it misses in ring order ([`Missed`]), and replays them at the point in that order
//! where all members admit it.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorum::{State, Votes};
use totem::{Configuration, Instant, Kind, NodeId, NodeSet};

use super::super::database::Received;
use super::super::effect::Report;
use super::super::nodes::Candidates;
use super::super::nodes::hello::Hello;
use super::super::outbox::Outbox;
use super::super::sync::States;
use super::super::voting::{Lost, Voting};
use super::super::wire::MessageError;
use super::Members;

/// Maximum number of events stored for a node that is behind. They come from operator commands and
/// from nodes that caught up on the same ring.
const MAX_MISSED: usize = 4096;

/// Vote counter events that this node missed while it was not a member.
#[derive(Debug, Default)]
pub(super) struct Missed {
    /// Latest hello of each node on this ring that belongs to this cluster.
    hellos: BTreeMap<NodeId, Hello>,
    log: Vec<MissedEvent>,
}

#[derive(Debug)]
enum MissedEvent {
    /// Nodes became members with these vote counter states.
    States(BTreeMap<NodeId, State>),
    /// A member sent this message to the vote counter.
    Vote(NodeId, Bytes),
    /// The members switched to another configuration version, which reset the runtime vote
    /// settings. These nodes of the ring could use it.
    Switch(NodeSet),
    /// They switched to the file of a restarted member, and expect these votes.
    SwitchExpecting(Votes),
}

impl Missed {
    /// Nodes that introduced themselves on this ring as nodes of this cluster.
    pub(super) fn introduced(&self) -> NodeSet {
        self.hellos.keys().copied().collect()
    }

    /// Nodes that became members while this node was not one.
    fn members(&self) -> NodeSet {
        let states = self.log.iter().filter_map(|event| match event {
            MissedEvent::States(states) => Some(states.keys().copied()),
            MissedEvent::Vote(..) | MissedEvent::Switch(_) | MissedEvent::SwitchExpecting(_) => {
                None
            }
        });
        states.flatten().collect()
    }

    fn note(&mut self, miss: MissedEvent) {
        if self.log.len() < MAX_MISSED {
            self.log.push(miss);
        }
    }
}

/// Ring changes and admission.
impl Members {
    /// Processes a configuration of the ring, and returns the cluster members that were lost with
    /// it. `judged` lists the nodes whose devices have voted for the remaining members.
    pub(in super::super) fn on_configuration(
        &mut self,
        now: Instant,
        configuration: &Configuration,
        judged: BTreeMap<NodeId, Votes>,
        outbox: &mut Outbox,
    ) -> NodeSet {
        self.touch();
        if configuration.kind == Kind::Regular {
            self.voting.on_uncounted(&self.nodes.lost_while_joining());
        }
        let departed = self.nodes.on_configuration(configuration);
        let gone = departed.gone.clone();
        let shrunk = configuration.kind == Kind::Regular && self.take_member_lost();
        self.voting.on_lost(now, Lost { departed, shrunk, judged }, outbox);
        gone
    }

    /// Passes a ring change to the vote counter and to configuration replication.
    pub(in super::super) fn turn_over(
        &mut self,
        configuration: &Configuration,
        outbox: &mut Outbox,
    ) {
        match configuration.kind {
            Kind::Transitional => self.database.on_breaking(),
            Kind::Regular => {
                self.installed = Some(configuration.ring);
                self.voting.on_ring(configuration.ring, outbox);
                self.note_quorum();
                self.database.on_ended(self.is_quorate(), configuration.ring);
                self.missed = Missed::default();
            }
        }
    }

    /// Determines which nodes belong to this cluster, after all nodes have introduced themselves.
    pub(in super::super) fn on_introductions(&mut self, states: &States, outbox: &mut Outbox) {
        outbox.report(Report::Synchronized { members: states.members.clone() });
        let mut hellos = self.nodes.introductions(states, outbox);
        self.database.arbitration.judge(self.nodes.me(), hellos.keys().copied(), states);
        hellos.retain(|id, _| !self.database.arbitration.is_foreign(*id));
        if let Some(exit) = self.nodes.judge_hosts(&mut hellos, states, outbox) {
            self.end(exit);
        }
        self.missed = Missed { hellos, log: Vec::new() };
    }

    /// Admits the nodes of this cluster that use its configuration version.
    pub(in super::super) fn on_synced(
        &mut self,
        now: Instant,
        states: &States,
        outbox: &mut Outbox,
    ) {
        self.database.on_synced(self.missed.hellos.keys().copied(), states, outbox);
        let takes_part = self.database.is_current(self.nodes.me());
        let departed = self.nodes.remove_members(|id| takes_part && self.database.is_current(id));
        self.voting.on_departed(now, departed, outbox);
        self.voting.select_rules(states);
        self.voting.compare_records(&self.missed.introduced(), states);
        let mut members = self.current();
        if !takes_part {
            let votes = members.drain(..).map(|(id, hello)| (id, hello.voting)).collect();
            self.missed.note(MissedEvent::States(votes));
        }
        let joining = members.iter().map(|(id, _)| *id).collect();
        let candidates = Candidates { hellos: members, joining };
        let Some(voting) = self.admit(now, candidates, outbox) else {
            return self.voting.end_bridge(outbox);
        };
        self.voting.mute();
        // A node that takes no part has no votes to count.
        if !voting.is_empty() {
            self.voting.on_synced(now, &voting, outbox);
        }
        self.announce(now, outbox);
        self.voting.end_bridge(outbox);
        self.voting.unmute(outbox);
    }

    /// Nodes on this ring that use the configuration version of the cluster.
    fn current(&self) -> Vec<(NodeId, Hello)> {
        let current = self.missed.hellos.iter().filter(|(id, _)| self.database.is_current(**id));
        current.map(|(id, hello)| (*id, hello.clone())).collect()
    }

    /// Admits nodes as members, and returns the vote counter state that each of them sent.
    fn admit(
        &mut self,
        now: Instant,
        candidates: Candidates,
        outbox: &mut Outbox,
    ) -> Option<BTreeMap<NodeId, State>> {
        match self.nodes.on_hellos(now, self.installed?, candidates, outbox) {
            Ok(voting) => Some(voting),
            Err(exit) => {
                self.end(exit);
                None
            }
        }
    }

    /// Applies the current quorum verdict: disallowed nodes are killed as soon as this side is
    /// quorate.
    pub(in super::super) fn judge(&mut self, outbox: &mut Outbox) {
        let quorum = self.voting.quorum();
        let (quorate, two_node) = (quorum.verdict().quorate, quorum.two_node());
        self.nodes.expel(quorate, two_node, outbox);
        self.note_quorum();
    }

    /// Passes the current quorum verdict to configuration replication.
    pub(in super::super) fn note_quorum(&mut self) {
        self.touch();
        let (quorate, correctable) =
            (self.is_quorate(), self.voting.quorum().lost_by_reconfiguration());
        self.database.set_quorate(quorate, correctable);
    }
}

/// Messages between two ring changes.
impl Members {
    /// Handles a message to the node table.
    pub(in super::super) fn on_table(
        &mut self,
        from: NodeId,
        body: Bytes,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        self.touch();
        if let Some(exit) = self.nodes.on_message(from, body, outbox)? {
            self.end(exit);
        }
        if let Some(leave) = self.nodes.announced_leave(from) {
            self.voting.on_leave(from, leave.remove, outbox);
        }
        Ok(())
    }

    /// Handles a message to the vote counter.
    pub(in super::super) fn on_vote(
        &mut self,
        from: NodeId,
        body: Bytes,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        let me = self.nodes.me();
        if Voting::may_change_votes(&body) {
            self.database.on_votes(from);
        }
        if self.nodes.is_admitted(from) {
            self.voting.on_message(me, from, &body, outbox)?;
            self.judge(outbox);
        } else if from == me {
            // The other nodes ignore the message as well, since they have not admitted this node.
            self.voting.on_ignored(&body, outbox);
        } else if self.sync.is_done()
            && !self.nodes.is_admitted(me)
            && self.database.is_current(from)
        {
            self.missed.note(MissedEvent::Vote(from, body));
        }
        Ok(())
    }

    /// Handles a message about the configuration from a node of the ring. Returns true if the
    /// membership changed.
    pub(in super::super) fn on_version(
        &mut self,
        now: Instant,
        from: NodeId,
        body: Bytes,
        outbox: &mut Outbox,
    ) -> Result<bool, MessageError> {
        let before = self.database.target();
        let received = self.database.on_message(from, body)?;
        let switched = self.database.target() != before && !self.database.kept_votes();
        if switched && !self.nodes.is_admitted(self.nodes.me()) {
            self.missed.note(match self.database.take_expected() {
                Some((_, votes)) => MissedEvent::SwitchExpecting(votes),
                None => MissedEvent::Switch(self.database.able_now()),
            });
        }
        let Received::Introduction(holding, hello) = received else { return Ok(false) };
        let hello = Hello::decode(hello)?;
        if let Some(why) = self.nodes.conflict(&hello) {
            outbox.report(Report::Conflict { node: from, why });
            return Ok(false);
        }
        let is_refused =
            self.database.arbitration.is_foreign(from) || self.nodes.is_other_host(from);
        if !self.sync.is_done() || is_refused {
            return Ok(false);
        }
        self.database.on_hellos(from, holding);
        Ok(self.on_introduction(now, from, hello, outbox))
    }

    /// Handles a repeated introduction from a node of this cluster on this ring. Returns true if
    /// the node is admitted as a result.
    fn on_introduction(
        &mut self,
        now: Instant,
        from: NodeId,
        hello: Hello,
        outbox: &mut Outbox,
    ) -> bool {
        let me = self.nodes.me();
        let votes = BTreeMap::from([(from, hello.voting.clone())]);
        self.missed.hellos.insert(from, hello);
        if self.nodes.is_admitted(from) || !self.database.is_current(from) {
            return false;
        }
        if from != me && !self.nodes.is_admitted(me) {
            // A member introduces itself again when it has stored a consent.
            if !self.missed.members().contains(&from) {
                self.missed.note(MissedEvent::States(votes));
            }
            return false;
        }
        // Other nodes that wait for this version join when they introduce themselves.
        let mut joining = if from == me { self.missed.members() } else { self.nodes.admitted() };
        joining.insert(from);
        let candidates = Candidates { hellos: self.current(), joining };
        let Some(voting) = self.admit(now, candidates, outbox) else { return false };
        self.voting.mute();
        for miss in std::mem::take(&mut self.missed.log) {
            self.replay_missed(now, miss, outbox);
        }
        let newcomer = voting.into_iter().filter(|(id, _)| *id == from).collect();
        self.voting.on_admitted(now, &newcomer, outbox);
        self.announce(now, outbox);
        self.voting.unmute(outbox);
        self.judge(outbox);
        true
    }

    /// Replays a missed event, as if this node had been a member all along.
    fn replay_missed(&mut self, now: Instant, miss: MissedEvent, outbox: &mut Outbox) {
        match miss {
            MissedEvent::States(states) => self.voting.on_admitted(now, &states, outbox),
            MissedEvent::Switch(able) => self.voting.undo_settings(&able, outbox),
            MissedEvent::SwitchExpecting(votes) => self.voting.replay_expecting(votes, outbox),
            MissedEvent::Vote(from, body) => {
                let me = self.nodes.me();
                if let Err(error) = self.voting.on_message(me, from, &body, outbox) {
                    outbox.report(Report::Malformed { node: from, error });
                }
            }
        }
    }
}
