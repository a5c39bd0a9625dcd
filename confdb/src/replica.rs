//! Replicates the configuration: an atomic commit of new versions, and the transfer to nodes with
//! an old version.
//!
//! The caller delivers all messages in the total order of the ring (agreed delivery), so that every
//! node reaches the same result. A change has three steps:
//!
//! 1. Propose: a node sends the new text. The first proposal wins. The voters are the nodes that
//!    use the current version.
//! 2. Accept: each voter checks the text, stores it on disk next to the current one, and accepts.
//! 3. Commit: with the last acceptance, all nodes switch at the same point of the message order.
//!
//! A single refusal or a membership change aborts the proposal. The text is validated by the caller
//! ([`Output::Check`], [`Replica::on_checked`]).
//!
//! Acceptances are sent with safe delivery. In a regular configuration, all nodes have a safe
//! message when one delivers it. In a transitional configuration, a node cannot determine whether
//! the others have received the last acceptance. Then only the quorate partition switches, since no
//! other one can. The other nodes remember on disk that they have accepted the version, and receive
//! the result when they meet a node that has it.
//!
//! In two-node mode both partitions are quorate, so one can switch while the other aborts.

mod complete;
pub mod consent;
pub mod edition;
pub mod message;
pub mod output;
mod peers;
mod proposal;
mod rejection;
mod report;
mod transfer;
pub mod version;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use self::complete::Completion;
pub use self::consent::Consent;
pub use self::edition::{Digest, Edition, Origin, ReplicaState, VersionStatus};
pub use self::message::{Message, MessageError, ProposalOptions};
pub use self::output::{Event, Outcome, Output, ProposalError};
use self::proposal::{Announcement, Incoming, Proposal};
pub use self::rejection::Rejection;
use self::transfer::Transfer;
pub use crate::load::text::MAX_TEXT_LEN;

/// Identifies a text that is being checked on this node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(pub u64);

/// The configuration of this node, and its state on the other nodes.
#[derive(Clone, Debug)]
pub struct Replica {
    me: u32,
    state: ReplicaState,
    text: Arc<[u8]>,
    /// State of all nodes of the ring, including later commits.
    ring: BTreeMap<u32, ReplicaState>,
    /// Version that the cluster uses; `None` until all nodes have sent their state.
    target: Option<Edition>,
    /// Whether the members kept their current votes at the last switch on this ring.
    kept_votes: bool,
    /// Whether the ring is in a transitional configuration. Other nodes possibly do not receive the
    /// messages that are delivered now.
    transitional: bool,
    proposal: Option<Proposal>,
    /// Download of a newer version from another node.
    transfer: Option<Transfer>,
    /// Versions that have been sent to each node on this ring.
    offered: BTreeMap<u32, Edition>,
    /// Completion of a version that was committed without the members, see `complete`.
    completion: Completion,
    /// A proposal of this node that has not ended, and its version.
    own_proposal: Option<(u32, u64)>,
    number: u32,
    tickets: u64,
    outputs: VecDeque<Output>,
}

impl Replica {
    /// Creates the replica of node `me`. `accepted` are the versions that it has accepted but not
    /// applied, from its disk. See [`Replica::on_checked`] for `key_fingerprint`.
    #[must_use]
    pub fn new(
        me: u32,
        edition: Edition,
        key_fingerprint: u64,
        text: Arc<[u8]>,
        accepted: Vec<Edition>,
    ) -> Self {
        Self {
            me,
            state: ReplicaState {
                edition,
                quorate: false,
                accepted,
                key_fingerprint,
                defers: true,
                origin: Origin::of(&text),
                consent: Consent::UNKNOWN,
            },
            text,
            ring: BTreeMap::new(),
            target: None,
            kept_votes: false,
            transitional: false,
            proposal: None,
            transfer: None,
            offered: BTreeMap::new(),
            completion: Completion::default(),
            own_proposal: None,
            number: 0,
            tickets: 0,
            outputs: VecDeque::new(),
        }
    }

    /// Version that this node uses.
    #[must_use]
    pub const fn edition(&self) -> Edition {
        self.state.edition
    }

    /// Text of the configuration that this node uses.
    #[must_use]
    pub const fn text(&self) -> &Arc<[u8]> {
        &self.text
    }

    /// Version that the cluster uses; `None` until it is determined.
    #[must_use]
    pub const fn target(&self) -> Option<&Edition> {
        self.target.as_ref()
    }

    /// Whether the members kept their current votes at the last switch on this ring.
    #[must_use]
    pub const fn kept_votes(&self) -> bool {
        self.kept_votes
    }

    /// State that this node sends after every membership change.
    #[must_use]
    pub fn state(&self) -> ReplicaState {
        self.state.clone()
    }

    /// Sets whether this node is a member of a quorate cluster.
    pub const fn set_quorate(&mut self, quorate: bool) {
        self.state.quorate = quorate;
    }

    /// The next action for the caller; `None` if there is none. Actions must be carried out in
    /// order.
    pub fn poll(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    // -- membership -----------------------------------------------------------------------------

    /// Handles the start of a transitional configuration. Other nodes possibly do not receive the
    /// messages that follow.
    pub const fn on_transitional(&mut self) {
        self.transitional = true;
    }

    /// Handles the end of the ring, before a new one forms. `quorate` is the state of the remaining
    /// members without new nodes.
    pub fn on_ring_ended(&mut self, quorate: bool) {
        self.transitional = false;
        self.ring.clear();
        self.offered.clear();
        self.completion = Completion::default();
        if let Some(proposal) = self.proposal.take() {
            match (proposal.is_decided(), quorate) {
                _ if !proposal.is_voter(self.me) => {}
                (true, true) => self.switch(&proposal),
                (true, false) => self.abort(&proposal, Outcome::Undecided),
                (false, _) => self.abort(&proposal, Outcome::Interrupted),
            }
        }
        // The proposal was sent on the old ring, but not delivered.
        self.end_own_proposal(Outcome::Interrupted);
        self.end_transfer();
        self.target = None;
    }

    /// Handles the states of all nodes of this cluster on the ring, once each node has sent its
    /// own.
    pub fn on_states(&mut self, ring: BTreeMap<u32, ReplicaState>) {
        self.target = edition::target(&ring);
        self.ring = ring;
        let nodes: Vec<u32> = self.ring.keys().copied().collect();
        for node in nodes {
            self.report_status(node);
            self.report_key(node);
        }
        self.announce_consent();
        self.offer();
        self.complete();
    }

    /// Handles a new state of a node. If the node now uses the current version, it becomes a voter,
    /// and a pending proposal is aborted because it lacks this vote.
    pub fn on_state(&mut self, node: u32, state: ReplicaState) {
        if self.target.is_none() {
            return;
        }
        let was = self.status(node);
        self.ring.insert(node, state);
        if node == self.me {
            let nodes: Vec<u32> = self.ring.keys().copied().collect();
            nodes.into_iter().for_each(|node| self.report_key(node));
        } else {
            self.report_key(node);
        }
        if self.status(node) != Some(VersionStatus::Current) {
            self.report_status(node);
        } else if was != Some(VersionStatus::Current)
            && let Some(proposal) = self.proposal.take()
        {
            self.abort(&proposal, Outcome::Interrupted);
        }
        self.offer();
        self.complete();
    }

    /// Handles a change of votes or expected votes by a node. Members may have checked a guarded
    /// proposal with the old votes, so it is aborted.
    pub fn on_votes_changed(&mut self, from: u32) {
        let counts = self.status(from) == Some(VersionStatus::Current);
        let guarded = |it: &mut Proposal| ProposalOptions::decode(it.number).guarded;
        if counts && let Some(proposal) = self.proposal.take_if(guarded) {
            self.abort(&proposal, Outcome::Interrupted);
        }
    }

    /// Options of the proposal with this ticket. `None` for a version that the cluster already
    /// uses.
    #[must_use]
    pub fn proposal_options(&self, ticket: Ticket) -> Option<ProposalOptions> {
        let proposal = self.proposal.as_ref().filter(|it| it.ticket == Some(ticket))?;
        Some(ProposalOptions::decode(proposal.number))
    }

    /// Handles a message of a node on the ring.
    pub fn on_message(&mut self, from: u32, message: Message) {
        if !self.ring.contains_key(&from) {
            return;
        }
        match message {
            Message::Propose { number, base, edition, size } => {
                self.on_propose(from, base, Announcement { number, edition, size });
            }
            Message::Offer { number, edition, size } => {
                self.on_offer(from, Announcement { number, edition, size });
            }
            Message::Part { number, offset, bytes } => self.on_part(from, number, offset, &bytes),
            Message::Accept { proposer, number, key_fingerprint } => {
                self.on_accept(from, proposer, number, key_fingerprint);
            }
            Message::Refuse { proposer, number, reason } => {
                let has_a_say =
                    |it: &mut Proposal| it.matches(proposer, number) && it.is_voter(from);
                if let Some(proposal) = self.proposal.take_if(has_a_say) {
                    self.abort(&proposal, Outcome::Refused { node: from, reason });
                }
            }
        }
    }

    // -- own proposals --------------------------------------------------------------------------

    /// Proposes a new version to all nodes. [`Output::ProposalEnded`] reports the result.
    ///
    /// # Errors
    /// The proposal is not possible at the moment.
    pub fn propose(
        &mut self,
        edition: Edition,
        text: &[u8],
        options: ProposalOptions,
    ) -> Result<(), ProposalError> {
        let (base, size) = self.check_proposal(edition, text, options)?;
        let number = options.encode(self.next_number());
        self.own_proposal = Some((number, edition.version));
        self.send(Message::Propose { number, base, edition, size }, false);
        self.send_parts(number, text);
        Ok(())
    }

    /// Checks whether a proposal is possible. Returns the current version, which is the base of the
    /// proposal, and the length of the text.
    ///
    /// # Errors
    /// The proposal is not possible at the moment.
    pub fn check_proposal(
        &self,
        edition: Edition,
        text: &[u8],
        options: ProposalOptions,
    ) -> Result<(Edition, u32), ProposalError> {
        let Some(base) =
            self.target.filter(|_| self.status(self.me) == Some(VersionStatus::Current))
        else {
            return Err(ProposalError::NotCurrent);
        };
        if let Some(proposal) = &self.proposal {
            return Err(ProposalError::Busy { version: proposal.version(), by: proposal.by });
        }
        if let Some((_, version)) = self.own_proposal {
            return Err(ProposalError::Busy { version, by: self.me });
        }
        if let Some(why) = self.conflicting_version(&edition) {
            return Err(ProposalError::Conflicts(why));
        }
        let max = options.max_text_len();
        let size = text_len(text).filter(|_| text.len() <= max);
        Ok((base, size.ok_or(ProposalError::Size { size: text.len(), max })?))
    }

    /// Reports the result of [`Output::Check`]: the text is valid and stored on disk, or the reason
    /// for a refusal. On success, the value is a fingerprint of the key files that the text refers
    /// to. All nodes must have the same fingerprint, or the proposal is refused. It must not reveal
    /// anything about the keys.
    ///
    /// A version that the cluster already uses can be checked again with the same ticket, until the
    /// check succeeds or the text is discarded.
    pub fn on_checked(&mut self, ticket: Ticket, result: Result<u64, Rejection>) {
        let proposal = self.proposal.as_ref().filter(|it| it.ticket == Some(ticket));
        if let Some(proposal) = proposal {
            let (proposer, number) = (proposal.by, proposal.number);
            let edition = proposal.incoming.edition;
            match result {
                Ok(key_fingerprint) => {
                    self.state.accept(edition);
                    self.send(Message::Accept { proposer, number, key_fingerprint }, true);
                }
                Err(reason) => self.send(Message::Refuse { proposer, number, reason }, false),
            }
        } else if let Some(transfer) = self.transfer.take_if(|it| it.ticket == Some(ticket)) {
            self.finish_transfer(ticket, transfer, result);
        } else if result.is_ok() {
            self.outputs.push_back(Output::Discard(ticket));
        }
    }

    // -- commit ---------------------------------------------------------------------------------

    fn on_propose(&mut self, from: u32, base: Edition, sent: Announcement) {
        let mine = from == self.me;
        let decided = self.decided() == Some((from, sent.edition));
        self.completion.under_way &= !mine;
        if !decided && self.status(from) != Some(VersionStatus::Current)
            || self.target != Some(base)
        {
            if mine {
                self.end_own_proposal(Outcome::NotCurrent);
            }
            return;
        }
        if let Some(proposal) = &self.proposal {
            let busy = Outcome::Busy { version: proposal.version(), by: proposal.by };
            if mine {
                self.end_own_proposal(busy);
            }
            return;
        }
        let current = |node: &u32| self.status(*node) == Some(VersionStatus::Current);
        let voters = self.ring.keys().copied().filter(current).collect();
        self.report(Event::Proposed { version: sent.edition.version, by: from });
        self.proposal = Some(Proposal::new(from, sent, voters, decided));
    }

    fn on_accept(&mut self, from: u32, proposer: u32, number: u32, key_fingerprint: u64) {
        let proposal = self.proposal.as_mut();
        let Some(proposal) = proposal.filter(|it| it.matches(proposer, number)) else { return };
        let accepted = proposal.accept(from, key_fingerprint);
        let done = accepted.is_err() || proposal.is_decided() && !self.transitional;
        let Some(proposal) = self.proposal.take_if(|_| done) else { return };
        match accepted {
            Ok(()) => self.switch(&proposal),
            Err(other) => {
                let reason =
                    Rejection::Unusable(format!("its new key differs from that of node {other}"));
                self.abort(&proposal, Outcome::Refused { node: from, reason });
            }
        }
    }

    /// The newest accepted version that may be active in another partition, if `edition` is not
    /// newer.
    fn conflicting_version(&self, edition: &Edition) -> Option<u64> {
        let same = self.state.accepted.contains(edition);
        let mut newer = self.state.accepted.iter().filter(|it| !edition.is_newer(it));
        newer.next_back().filter(|_| !same).map(|accepted| accepted.version)
    }

    fn on_part(&mut self, proposer: u32, number: u32, offset: u32, bytes: &[u8]) {
        let me = self.me;
        let tickets = self.tickets + 1;
        let proposal = self.proposal.as_mut();
        let proposal = proposal.filter(|it| it.matches(proposer, number) && it.is_voter(me));
        let is_proposal = proposal.is_some();
        let (incoming, ticket, may_conflict) = match (proposal, &mut self.transfer) {
            (Some(proposal), _) => {
                (&mut proposal.incoming, &mut proposal.ticket, !proposal.decided)
            }
            (None, Some(transfer)) if (transfer.by, transfer.number) == (proposer, number) => {
                (&mut transfer.incoming, &mut transfer.ticket, false)
            }
            (None, Some(_) | None) => return,
        };
        if ticket.is_some() || !incoming.add_part(offset, bytes) {
            return;
        }
        *ticket = Some(Ticket(tickets));
        self.tickets = tickets;
        let (edition, text) = (incoming.edition, incoming.text());
        // A version that the cluster already uses cannot conflict.
        let conflict = self.conflicting_version(&edition).filter(|_| may_conflict);
        if is_proposal && !self.uses_target() {
            // The caller keeps only one checked text, so a node cannot accept while it fetches.
            let reason = "it is still fetching the version in use: try again".to_owned();
            self.on_checked(Ticket(tickets), Err(Rejection::Unusable(reason)));
        } else if let Some(version) = conflict {
            let reason =
                format!("version {version} was accepted here before and may already be active");
            self.on_checked(Ticket(tickets), Err(Rejection::Unusable(reason)));
        } else if Digest::of(&text) == edition.digest {
            self.outputs.push_back(Output::Check { ticket: Ticket(tickets), edition, text });
        } else {
            let reason = "the received text does not match the announced digest".to_owned();
            self.on_checked(Ticket(tickets), Err(Rejection::Unusable(reason)));
        }
    }

    /// Switches to the new version, after all voters have accepted it.
    fn switch(&mut self, proposal: &Proposal) {
        let (edition, key_fingerprint) = (proposal.incoming.edition, proposal.key_fingerprint());
        self.target = Some(edition);
        // A node that already has the new version gets no offer that would end its transfer.
        self.end_transfer();
        self.kept_votes = ProposalOptions::decode(proposal.number).keeps_votes;
        for voter in &proposal.voters {
            if let Some(state) = self.ring.get_mut(voter) {
                state.adopt(edition, key_fingerprint);
            }
        }
        if let Some(ticket) = proposal.ticket.filter(|_| proposal.is_voter(self.me)) {
            self.adopt(ticket, &proposal.incoming, key_fingerprint, proposal.by);
        }
        if proposal.by == self.me {
            self.end_own_proposal(Outcome::Switched);
        }
        if !proposal.is_voter(self.me) && self.status(self.me) == Some(VersionStatus::Current) {
            // The members have caught up with this node, so it can vote again.
            self.outputs.push_back(Output::Announce);
        }
        let nodes: Vec<u32> = self.ring.keys().copied().collect();
        nodes.into_iter().for_each(|node| self.report_status(node));
        self.announce_consent();
        self.offer();
        self.complete();
    }

    fn abort(&mut self, proposal: &Proposal, why: Outcome) {
        let edition = proposal.incoming.edition;
        if why != Outcome::Undecided {
            self.state.accepted.retain(|accepted| *accepted != edition);
            self.outputs.extend(proposal.ticket.map(Output::Discard));
        }
        let (version, by) = (edition.version, proposal.by);
        if by == self.me {
            self.end_own_proposal(why.clone());
        }
        if proposal.decided && matches!(why, Outcome::Refused { .. }) {
            self.completion.refused = Some(edition);
            self.report_status(by);
        }
        self.report(Event::Aborted { version, by, why });
        self.announce_consent();
        self.complete();
    }

    /// Reports the result of the proposal of this node, if there is one.
    fn end_own_proposal(&mut self, outcome: Outcome) {
        if self.own_proposal.take().is_some() {
            self.outputs.push_back(Output::ProposalEnded(outcome));
        }
    }

    // -- output ---------------------------------------------------------------------------------

    fn adopt(&mut self, ticket: Ticket, incoming: &Incoming, key_fingerprint: u64, by: u32) {
        let (edition, text) = (incoming.edition, incoming.text());
        let from = self.state.edition.version;
        self.state.adopt(edition, key_fingerprint);
        self.text = Arc::clone(&text);
        self.outputs.push_back(Output::Switch { ticket, edition, text });
        self.report(Event::Switched { from, to: edition.version, by });
    }

    fn report(&mut self, event: Event) {
        self.outputs.push_back(Output::Report(event));
    }

    fn send(&mut self, message: Message, safe: bool) {
        self.outputs.push_back(Output::Send { message, safe });
    }

    fn send_parts(&mut self, number: u32, text: &[u8]) {
        let mut offset = 0;
        for part in text.chunks(message::MAX_PART_LEN) {
            self.send(Message::Part { number, offset, bytes: part.to_vec() }, false);
            offset += u32::try_from(part.len()).unwrap_or(u32::MAX);
        }
    }

    const fn next_number(&mut self) -> u32 {
        self.number = self.number.wrapping_add(1) & ProposalOptions::COUNTER;
        self.number
    }
}

/// Length of a text; `None` if it is empty or too long.
fn text_len(text: &[u8]) -> Option<u32> {
    let fits = (1..=MAX_TEXT_LEN).contains(&text.len());
    u32::try_from(text.len()).ok().filter(|_| fits)
}

#[cfg(test)]
mod tests;
