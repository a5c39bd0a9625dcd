//! Replication of the configuration: connects the replica of this node to the ring and the shell.
//!
//! `confdb::Replica` decides about versions. This module only passes on its input and carries out
//! its output. Changes that a running node cannot apply are rejected in [`review`], before the
//! shell checks the rest of a text.
//!
//! Each message names the ring that it was sent on, and is ignored on any other ring:
//!
//! | bytes | content |
//! |---|---|
//! | 8 | sequence of the ring |
//! | 4 | representative of the ring |
//! | 1 | kind: 1 replica message, 2 introduction, 3 whether the node can read the directory, |
//! |   | 4 reload of a `corosync.conf` |
//! | … | kind 1: the message; 2: state of the replica, then the hello; 3: 0 for no, 1 for yes; |
//! |   | 4: defined in `files/message.rs` |

pub(crate) mod arbiter;
mod consent;
mod files;
pub(crate) mod quorum_check;
mod requests;
mod review;
pub(crate) mod waiting_clients;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use confdb::Replica;
use confdb::replica::{
    Digest, Edition, Event, Message, Outcome, Output, ProposalOptions, Rejection, ReplicaState,
    Ticket, VersionStatus,
};
use totem::{Features, Guarantee, NodeId, NodeSet, Plant, RingId, RingSeq, planted};

use self::arbiter::Arbitration;
use self::files::{FILES, Files};
use self::waiting_clients::{PendingChange, Requester};
use super::api::versions::{NotReloaded, Reloaded, Wanted};
use super::command::RequestId;
use super::config::Config;
use super::effect::{Effect, FileJob, Notice, Report};
use super::outbox::Outbox;
use super::reconfigure::Reconfiguration;
use super::sync::States;
use super::wire::{MessageError, Reader, ServiceId};

const REPLICA: u8 = 1;
const INTRODUCTION: u8 = 2;
const LOOKED: u8 = 3;

/// Source name of the text in use when another text is compared with it.
const RUNNING: &str = "running";

/// Source name in error messages about a text that a client has changed.
const WRITTEN: &str = "the changed configuration";

/// Replica of the cluster configuration, and the client requests that depend on it.
#[derive(Debug)]
pub(crate) struct Database {
    me: NodeId,
    replica: Replica,
    pub(crate) arbitration: Arbitration,
    ring: Option<RingId>,
    /// Reload requests that wait for the configuration file of this node, with the digest of the
    /// configuration that was in use at the time of the request.
    fetching: BTreeMap<RequestId, (Wanted, Digest)>,
    /// Dry runs that wait for the shell: the reply if this node could apply the text, and the
    /// conditions under which the text would be proposed.
    trying: BTreeMap<RequestId, (Reloaded, Terms)>,
    /// Client request whose proposal is in progress.
    pending: Option<PendingChange>,
    /// Settings that the shell has derived from a staged text.
    staged: Option<(Ticket, Box<Reconfiguration>)>,
    /// Version applied last, until its file is written, and the client request that waits for this.
    switched: Option<(Ticket, Option<PendingChange>)>,
    /// Version applied last, until a write of its file has succeeded.
    unwritten: Option<Ticket>,
    /// Whether the text is a copy from an LDAP directory.
    copied: bool,
    /// Whether this node has tried to read the directory and cannot.
    blind: bool,
    /// Nodes of the ring that have reported the directory as unreadable.
    blinds: NodeSet,
    /// Whether this node may propose a version without being forced to.
    may_propose: bool,
    files: Files,
    /// Whether the last reload of a `corosync.conf` has found a new key on any member.
    has_new_key: bool,
    /// Version of the last file that the shell was asked to write.
    written: u64,
    plant: Plant,
}

/// Conditions under which the members check a text.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Terms {
    pub(crate) options: ProposalOptions,
    /// Nodes of the ring that can use the text, whether they are members or not. Empty while a node
    /// does not support guarded proposals: it would not wait for their votes.
    pub(crate) able: NodeSet,
}

/// Actions of the replica that only the stack can carry out.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum StackAction {
    /// Apply this configuration.
    Switch(Box<Reconfiguration>),
    /// Send the introduction of this node again.
    Introduce,
}

/// Result of a received message. The caller handles introductions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Received {
    /// The message was handled or ignored.
    Nothing,
    /// Introduction of a node: the state of its replica, and its encoded hello.
    Introduction(ReplicaState, Bytes),
}

impl Database {
    pub(crate) fn new(config: &Config) -> Self {
        let me = config.ring.identity().me;
        let version = config.held.revised.unwrap_or(config.config_version);
        let digest = Digest::of(&config.held.text);
        let edition = Edition { version, digest };
        let text = Arc::clone(&config.held.text);
        Self {
            me,
            replica: Replica::new(
                me.get(),
                edition,
                config.held.mark,
                text,
                config.held.accepted.clone(),
            ),
            arbitration: Arbitration::default(),
            ring: None,
            fetching: BTreeMap::new(),
            trying: BTreeMap::new(),
            pending: None,
            staged: None,
            switched: None,
            unwritten: None,
            copied: config.held.copied,
            blind: false,
            blinds: NodeSet::new(),
            may_propose: false,
            files: Files::new(version),
            has_new_key: false,
            written: version,
            plant: config.ring.plant(),
        }
    }

    /// Encoded state of the replica. It is sent to the other nodes after every membership change.
    pub(crate) fn state(&self) -> Vec<u8> {
        self.replica.state().encode()
    }

    /// Version of the configuration that this node uses.
    pub(crate) const fn edition(&self) -> Edition {
        self.replica.edition()
    }

    /// Text of the configuration that this node uses.
    pub(crate) fn text(&self) -> &Arc<[u8]> {
        self.replica.text()
    }

    /// Version that the cluster on this ring uses; `None` until it is determined.
    pub(crate) fn target(&self) -> Option<Edition> {
        self.replica.target().copied()
    }

    /// Whether a node has sent its state, and uses the configuration version of its cluster.
    pub(crate) fn is_current(&self, node: NodeId) -> bool {
        planted!(self.plant, VersionsIgnored => return true);
        self.replica.status(node.get()) == Some(VersionStatus::Current)
    }

    // -- the ring -------------------------------------------------------------------------------

    /// Handles the transitional configuration of the ring.
    pub(crate) const fn on_breaking(&mut self) {
        self.replica.on_transitional();
    }

    /// Handles the change to the ring `next`. `quorate` applies to the members that move there
    /// together.
    pub(crate) fn on_ended(&mut self, quorate: bool, next: RingId) {
        self.replica.on_ring_ended(quorate);
        self.on_files_ring_ended();
        self.ring = Some(next);
        self.blinds.clear();
    }

    /// Stores whether this node can read the directory. A change is sent to the other nodes, and a
    /// failure is sent again on each new ring.
    pub(crate) fn set_directory_readable(&mut self, sees: bool, outbox: &mut Outbox) {
        if self.blind == sees {
            self.blind = !sees;
            self.send(LOOKED, Guarantee::Agreed, &[u8::from(sees)], outbox);
        }
    }

    /// Member that polls the directory for the cluster: the lowest id that has not reported the
    /// directory as unreadable. If all have, it is the lowest id.
    pub(crate) fn looks(&self, members: &NodeSet) -> Option<NodeId> {
        members.difference(&self.blinds).next().or_else(|| members.first()).copied()
    }

    /// Sets whether this node is quorate as a member. If not, `correctable` is whether the last
    /// version has cost it the quorum and may be corrected.
    pub(crate) const fn set_quorate(&mut self, quorate: bool, correctable: bool) {
        self.may_propose = quorate || correctable;
        self.replica.set_quorate(quorate);
    }

    /// Sets whether the key file differs from the key in use. A reload then proposes the text even
    /// if it is unchanged.
    pub(crate) const fn set_new_key(&mut self, has_new_key: bool) {
        self.has_new_key = has_new_key;
    }

    /// See [`Replica::defer_to_cluster`].
    pub(crate) fn defer_to_cluster(&mut self) {
        self.replica.defer_to_cluster();
    }

    /// Handles a change of the vote counting by a node, at its position in the total order.
    pub(crate) fn on_votes(&mut self, from: NodeId) {
        self.replica.on_votes_changed(from.get());
    }

    /// Proposal options of the text that is checked under this ticket. A text that is already in
    /// force must be treated as forced.
    pub(crate) fn terms_of(&self, ticket: Ticket) -> Terms {
        let options = self.replica.proposal_options(ticket);
        match (options, self.replica.proposed(ticket)) {
            (Some(options), Some(edition)) => self.terms_for(options, &edition),
            (_, _) => {
                let options = ProposalOptions { forced: true, ..ProposalOptions::default() };
                Terms { options, ..Terms::default() }
            }
        }
    }

    /// Proposal options of a dry run.
    pub(crate) fn terms_of_trial(&self, request: RequestId) -> Terms {
        self.trying.get(&request).map_or_else(Terms::default, |(_, terms)| terms.clone())
    }

    fn terms_for(&self, options: ProposalOptions, edition: &Edition) -> Terms {
        let able = if options.guarded { self.able(edition) } else { NodeSet::new() };
        Terms { options, able }
    }

    /// Nodes of the ring that can use the version of the cluster, whether they are members or not.
    pub(crate) fn able_now(&self) -> NodeSet {
        self.target().map_or_else(NodeSet::new, |target| self.able(&target))
    }

    fn able(&self, edition: &Edition) -> NodeSet {
        self.replica.able(edition).filter_map(NodeId::new).collect()
    }

    /// Whether the members kept the votes set by operators when they last switched versions.
    pub(crate) const fn kept_votes(&self) -> bool {
        self.replica.kept_votes()
    }

    /// Handles the end of synchronization: passes the states of `ours`, the nodes of this cluster,
    /// to the replica.
    pub(crate) fn on_synced(
        &mut self,
        ours: impl Iterator<Item = NodeId>,
        states: &States,
        outbox: &mut Outbox,
    ) {
        let mut ring = BTreeMap::new();
        for node in ours {
            match holding(states, node) {
                Ok(holding) => drop(ring.insert(node.get(), holding)),
                Err(error) => outbox.report(Report::Malformed { node, error }),
            }
        }
        self.arbitration.apply(self.me, &mut ring);
        self.replica.on_states(ring);
        self.check_postponed();
        if self.blind {
            self.send(LOOKED, Guarantee::Agreed, &[0], outbox);
        }
    }

    /// Handles a message from a node of the ring. The caller must then carry out the output of the
    /// replica with `step`.
    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        body: Bytes,
    ) -> Result<Received, MessageError> {
        let mut reader = Reader::new("message of the configuration", body);
        let seq = RingSeq::new(reader.u64()?);
        let representative = reader.u32()?;
        let representative = NodeId::new(representative)
            .ok_or_else(|| reader.bad("representative", representative))?;
        let kind = reader.u8()?;
        match kind {
            REPLICA | INTRODUCTION | LOOKED | FILES => {}
            unknown => return Err(reader.bad("kind", unknown)),
        }
        let body = reader.rest();
        if self.ring != Some(RingId { seq, representative }) {
            return Ok(Received::Nothing);
        }
        if kind == LOOKED {
            return self.on_looked(from, body).map(|()| Received::Nothing);
        }
        if kind == FILES {
            return self.on_file(from, body).map(|()| Received::Nothing);
        }
        if kind == INTRODUCTION {
            let (holding, hello) = ReplicaState::decode(&body)?;
            let hello = body.slice_ref(hello);
            return Ok(Received::Introduction(holding, hello));
        }
        let message = Message::decode(&body)?;
        planted!(self.plant, RefusalsAccepted => {
            if let Message::Refuse { proposer, number, .. } = message {
                let accept = Message::Accept { proposer, number, key_fingerprint: 0 };
                self.replica.on_message(from.get(), accept);
                return Ok(Received::Nothing);
            }
        });
        self.replica.on_message(from.get(), message);
        Ok(Received::Nothing)
    }

    fn on_looked(&mut self, from: NodeId, body: Bytes) -> Result<(), MessageError> {
        let mut reader = Reader::new("message about a directory", body);
        match reader.u8()? {
            0 => self.blinds.insert(from),
            1 => self.blinds.remove(&from),
            other => return Err(reader.bad("sight", other)),
        };
        reader.end()
    }

    /// Updates the replica state of a node of this cluster that has introduced itself again.
    pub(crate) fn on_hellos(&mut self, node: NodeId, holding: ReplicaState) {
        self.replica.on_state(node.get(), holding);
        self.check_postponed();
    }

    /// Sends the introduction of this node: the state of its replica, and its hello.
    pub(crate) fn introduce(&self, hello: &[u8], outbox: &mut Outbox) {
        let mut content = self.state();
        content.extend_from_slice(hello);
        self.send(INTRODUCTION, Guarantee::Agreed, &content, outbox);
    }

    // -- the shell ------------------------------------------------------------------------------

    /// Handles the result of the shell's check whether this node can apply a text.
    pub(crate) fn staged(
        &mut self,
        ticket: Ticket,
        result: Result<Box<Reconfiguration>, Rejection>,
    ) {
        let result = result.map(|revision| {
            let mark = revision.keys;
            self.staged = Some((ticket, revision));
            mark
        });
        self.replica.on_checked(ticket, result);
    }

    /// Handles the result of writing the new configuration file. Returns the reply for the client
    /// that waits for it.
    pub(crate) fn activated(
        &mut self,
        ticket: Ticket,
        result: Result<(), String>,
    ) -> Option<(Requester, Reloaded)> {
        self.unwritten.take_if(|last| *last == ticket && result.is_ok());
        let (_, waiting) = self.switched.take_if(|(last, _)| *last == ticket)?;
        let PendingChange { author, warnings } = waiting?;
        let (version, unwritten) = (self.config_version(), result.err());
        let text = Vec::new();
        Some((author, Reloaded { version, warnings, unwritten, difference: None, text }))
    }

    // -- output of the replica ------------------------------------------------------------------

    /// Carries out the output of the replica, up to the next action that only the stack can do.
    /// `features` are those that all nodes of the ring have.
    pub(crate) fn step(&mut self, features: Features, outbox: &mut Outbox) -> Option<StackAction> {
        self.step_files(outbox);
        while let Some(output) = self.replica.poll() {
            match output {
                Output::Send { message, safe } => {
                    let guarantee = if safe { Guarantee::Safe } else { Guarantee::Agreed };
                    self.send(REPLICA, guarantee, &message.encode(), outbox);
                }
                Output::Check { ticket, edition, text } => {
                    match self.check(ticket, edition.version, text, features) {
                        Ok(job) => outbox.push(Effect::File(job)),
                        Err(reason) => self.replica.on_checked(ticket, Err(reason)),
                    }
                }
                Output::Discard(ticket) => {
                    self.staged.take_if(|(staged, _)| *staged == ticket);
                    outbox.push(Effect::File(FileJob::Unstage(ticket)));
                }
                Output::Switch { ticket, .. } => {
                    let staged = self.staged.take_if(|(staged, _)| *staged == ticket);
                    let (_, revision) = staged.expect("what was accepted here was staged here");
                    (self.switched, self.has_new_key) = (Some((ticket, None)), false);
                    self.unwritten = Some(ticket);
                    return Some(StackAction::Switch(revision));
                }
                Output::Announce => return Some(StackAction::Introduce),
                Output::ProposalEnded(outcome) => self.ended(outcome, outbox),
                Output::Report(event) => self.notify(event, outbox),
            }
        }
        self.end_surveys();
        self.repeat_requests(outbox);
        None
    }

    /// Requests that the shell make the version applied last the configuration file in use.
    pub(crate) fn activate(&mut self, version: u64, staying: NodeSet, outbox: &mut Outbox) {
        if let Some((ticket, _)) = self.switched {
            let from = std::mem::replace(&mut self.written, self.replica.edition().version);
            outbox.push(Effect::File(FileJob::Activate { ticket, from, staying }));
            outbox.publish(&Notice::ConfigUpdate { version });
        }
    }

    /// The job that checks a text further, unless this node rejects it.
    fn check(
        &self,
        ticket: Ticket,
        version: u64,
        text: Arc<[u8]>,
        features: Features,
    ) -> Result<FileJob, Rejection> {
        let options = self.replica.proposal_options(ticket);
        let in_use = options.is_none();
        // The shell starts this node again if the cluster has another name or id for it.
        review::read(self.replica.text(), &text, Some(self.me).filter(|_| !in_use))?;
        // No tool checks a version from LDAP. The last release lacks both this feature and claims.
        let is_mixed = !features.contains(Features::FAULTS);
        if self.copied && is_mixed && options.is_some_and(|it| !it.forced) {
            review::handover(self.replica.text(), &text)?;
        }
        Ok(FileJob::Stage { ticket, version, text, in_use })
    }

    fn ended(&mut self, outcome: Outcome, outbox: &mut Outbox) {
        let Some(outcome) = self.on_file_proposal_ended(outcome, outbox) else { return };
        let Some(pending) = self.pending.take() else { return };
        let why = match outcome {
            Outcome::Switched => {
                if let Some((_, waiting)) = &mut self.switched {
                    *waiting = Some(pending);
                }
                return;
            }
            Outcome::Refused { node, reason } => refused(node, reason),
            Outcome::Busy { version, by } => NotReloaded::Busy { version, by },
            Outcome::Interrupted => NotReloaded::Interrupted,
            Outcome::Undecided => NotReloaded::Undecided,
            Outcome::NotCurrent => NotReloaded::NotCurrent,
        };
        pending.author.refuse(why, outbox);
    }

    fn notify(&mut self, event: Event, outbox: &mut Outbox) {
        if let Event::Switched { by, .. } = event {
            self.on_switched(by);
        } else if let Event::Proposed { by, .. } = event {
            self.on_proposed(by);
        }
        outbox.report(Report::Version { me: self.me, event });
    }

    fn send(&self, kind: u8, guarantee: Guarantee, content: &[u8], outbox: &mut Outbox) {
        let Some(ring) = self.ring else { return };
        let mut message = ServiceId::Database.message(13 + content.len());
        message.extend(ring.seq.get().to_be_bytes());
        message.extend(ring.representative.get().to_be_bytes());
        message.push(kind);
        message.extend_from_slice(content);
        outbox.send_on_ring_with(ring, guarantee, message);
    }
}

fn refused(node: u32, reason: Rejection) -> NotReloaded {
    match reason {
        Rejection::Unusable(reason) => NotReloaded::Refused { node, reason },
        Rejection::CostsQuorum(_) | Rejection::SplitsQuorum(_) => {
            NotReloaded::CostsQuorum(reason.to_string())
        }
    }
}

fn holding(states: &States, node: NodeId) -> Result<ReplicaState, MessageError> {
    let missing = MessageError::Missing { what: "version of the configuration" };
    let bytes = states.piece(ServiceId::Database, node).ok_or(missing)?;
    let (holding, rest) = ReplicaState::decode(bytes)?;
    if rest.is_empty() {
        return Ok(holding);
    }
    Err(MessageError::Trailing { what: "version of the configuration", extra: rest.len() })
}

#[cfg(test)]
mod tests;
