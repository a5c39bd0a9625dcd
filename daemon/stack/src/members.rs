//! Cluster membership and quorum, the basis of all other services.
//!
//! The node table, the votes and the configuration version are handled together because they depend
//! on each other: only nodes with the cluster's configuration version are members, only members
//! have votes, and only a quorate cluster can change the version.
//!
//! This module does not depend on any service. The stack passes its decisions to the services, in
//! their order.

mod admission;
mod device_delay;
mod event;

use confdb::replica::Rejection;
use confdb::replica::Ticket;
use quorum::restart;
use totem::{Instant, NodeId, NodeSet, Plant, RingId};

pub(super) use self::device_delay::Waiting;

use self::admission::Missed;
use self::device_delay::DeviceDelay;
use self::event::Announced;
use super::command::{Leave, RequestId, SessionId, VoteCommand, Wanted};
use super::config::Config;
use super::database::waiting_clients::{Requester, Written};
use super::database::{Database, Terms, quorum_check};
use super::effect::{Exit, Node, NotReloaded, Refusal, Reply, Running};
use super::nodes::Nodes;
use super::outbox::Outbox;
use super::reconfigure::{Reconfiguration, Reconfigured};
use super::shutdown::{Agreed, Shutdown};
use super::sync::Synchronization;
use super::voting::{VoteRequest, Voting};
use super::wire::ServiceId;

/// Membership, quorum and configuration version, as seen by this node.
#[derive(Debug)]
pub(super) struct Members {
    pub(super) nodes: Nodes,
    pub(super) voting: Voting,
    pub(super) database: Database,
    pub(super) sync: Synchronization,
    shutdown: Shutdown,
    /// Whether an agreed departure waits for [`Members::continue_leave`].
    pub(super) delays_leave: bool,
    /// The options of the agreed departure, and its request while it is delayed.
    agreed: Option<(Leave, Option<RequestId>)>,
    device_delay: DeviceDelay,
    announced: Announced,
    /// Vote counter events that this node missed while its configuration was out of date.
    missed: Missed,
    /// Latest ring delivered; `None` before the first.
    present: Option<RingId>,
    /// Ring that the services use. It differs from `present` while they receive no events.
    installed: Option<RingId>,
    /// Whether the data lane was opened on this ring.
    open: bool,
    /// Reason to leave the ring once it is drained: this node's leave message has come back, or the
    /// node must not keep running.
    leave_now: Option<Exit>,
    /// Reason for leaving the ring.
    exit: Option<Exit>,
    /// Whether the ring was left. No events are processed after that.
    left: bool,
    /// Incremented whenever the visible state of the cluster may have changed.
    revision: u64,
}

impl Members {
    /// Creates the state of a single node without a ring.
    pub(super) fn new(config: &Config, plant: Plant) -> Self {
        Self {
            nodes: Nodes::new(config),
            voting: Voting::new(&config.voting),
            database: Database::new(config),
            sync: Synchronization::new(plant),
            shutdown: Shutdown::new(config.shutdown_timeout),
            delays_leave: false,
            agreed: None,
            device_delay: DeviceDelay::default(),
            announced: Announced::default(),
            missed: Missed::default(),
            present: None,
            installed: None,
            open: false,
            leave_now: None,
            exit: None,
            left: false,
            revision: 0,
        }
    }

    // -- cluster state --------------------------------------------------------------------------

    /// Latest ring delivered; `None` before the first.
    pub(super) const fn present(&self) -> Option<RingId> {
        self.present
    }

    /// Sequence number of the ring that the services use; 0 before the first.
    pub(super) fn generation(&self) -> u64 {
        self.installed.map_or(0, |ring| ring.seq.get())
    }

    /// The node table, by ascending id.
    pub(super) fn rows(&self) -> Vec<Node> {
        self.nodes.rows(self.voting.quorum())
    }

    /// Whether this node is a member of a quorate cluster.
    pub(super) fn is_quorate(&self) -> bool {
        self.voting.quorum().verdict().quorate && self.nodes.is_admitted(self.nodes.me())
    }

    /// Whether this node reads the directory on behalf of the cluster. That is the task of the
    /// lowest member that has not reported the directory as unreadable. The cluster must be
    /// quorate, or must have lost its quorum by a configuration version that the next one may
    /// revert.
    pub(super) fn polls_directory(&self) -> bool {
        let me = self.nodes.me();
        let reverts = self.nodes.is_admitted(me) && self.voting.quorum().lost_by_reconfiguration();
        (self.is_quorate() || reverts) && self.database.looks(&self.nodes.admitted()) == Some(me)
    }

    /// Whether clients are being asked if this node may leave.
    pub(super) const fn is_shutting_down(&self) -> bool {
        self.shutdown.is_under_way()
    }

    /// Revision of the cluster state. A new value means that the state may have changed.
    pub(super) const fn revision(&self) -> u64 {
        self.revision
    }

    const fn touch(&mut self) {
        self.revision += 1;
    }

    // -- timers and shell -----------------------------------------------------------------------

    /// Time of the next call to [`Members::on_time`].
    pub(super) fn deadline(&self) -> Option<Instant> {
        let deadlines =
            [self.shutdown.deadline(), self.voting.deadline(), self.device_delay.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Handles expired timers.
    pub(super) fn on_time(&mut self, now: Instant, outbox: &mut Outbox) {
        let agreed = self.shutdown.on_time(now, outbox);
        self.begin_leave(agreed, outbox);
        self.voting.on_time(now, outbox);
    }

    /// Handles the disconnect of a client.
    pub(super) fn remove_session(&mut self, session: SessionId, outbox: &mut Outbox) {
        self.database.remove_session(session);
        let agreed = self.shutdown.remove_session(session, outbox);
        self.begin_leave(agreed, outbox);
        self.voting.remove_session(session, outbox);
    }

    /// Applies a new configuration.
    pub(super) fn reconfigure(
        &mut self,
        new: &Reconfiguration,
        outbox: &mut Outbox,
    ) -> Reconfigured {
        if let Some(voting) = &new.voting {
            let able = self.database.able_now();
            // A node that is not a member replays the expected votes when it is admitted.
            let is_member = self.nodes.is_admitted(self.nodes.me());
            match is_member.then(|| self.database.take_expected()).flatten() {
                Some((by, votes)) => self.voting.reconfigure_expecting(voting, by, votes, outbox),
                None => self.voting.reconfigure(voting, new.keeps_votes, &able, outbox),
            }
        }
        self.shutdown.set_timeout(new.shutdown_timeout);
        self.nodes.keep_out(new.disallowed);
        self.nodes.reconfigure(&new.nodes, new.version)
    }

    /// State that this node sends to the others on a new ring.
    pub(super) fn states(&self) -> Vec<(ServiceId, Vec<u8>)> {
        let hello = self.nodes.hello(self.voting.quorum().state());
        let mut states =
            vec![(ServiceId::Nodes, hello), (ServiceId::Database, self.database.state())];
        let hosts = self.nodes.announce_hosts().into_iter().flatten();
        states.extend(hosts.map(|piece| (ServiceId::Nodes, piece)));
        let claim = self.database.arbitration.pieces(self.nodes.configured());
        states.extend(claim.into_iter().map(|piece| (ServiceId::Database, piece)));
        states.extend(self.voting.record_state());
        states.extend(self.voting.release_state().into_iter().map(|it| (ServiceId::Voting, it)));
        states
    }

    // -- client requests ------------------------------------------------------------------------

    /// Handles a client request to the vote counter.
    pub(super) fn vote(
        &mut self,
        now: Instant,
        request: RequestId,
        command: VoteCommand,
        outbox: &mut Outbox,
    ) {
        if !self.refuses(request, outbox) {
            self.touch();
            let nodes = self.rows();
            let vote_request = VoteRequest { now, request, nodes: &nodes };
            self.voting.command(&vote_request, command, outbox);
        }
    }

    /// The configuration that this node uses.
    pub(super) fn running(&self) -> Running {
        let cluster = self.nodes.cluster();
        Running {
            version: cluster.config_version,
            text: self.database.text().clone(),
            node: self.nodes.own_row(self.voting.quorum()).name,
            cluster_id: cluster.id,
        }
    }

    /// Asks all nodes to switch to the configuration that this node can read.
    pub(super) fn reload(&mut self, request: RequestId, wanted: Wanted, outbox: &mut Outbox) {
        if self.left || self.nodes.is_leaving() {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
        } else if !self.open {
            outbox.reply(request, Reply::Reload(Err(NotReloaded::Interrupted)));
        } else {
            self.database.reload(request, wanted, outbox);
        }
    }

    /// Asks all nodes to switch to a changed version of the current text.
    pub(super) fn write(&mut self, request: RequestId, edit: Written, outbox: &mut Outbox) {
        let author = Requester { request, confirmation: edit.confirmation.clone() };
        if self.left || self.nodes.is_leaving() {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
        } else if !self.open {
            author.refuse(NotReloaded::Interrupted, outbox);
        } else if let Err(why) = self.database.write(request, edit, outbox) {
            outbox.reply(request, Reply::Objects(Err(why)));
        }
    }

    /// Handles the result of checking a text for a client, without applying it.
    pub(super) fn tried(
        &mut self,
        request: RequestId,
        result: Result<Box<Reconfiguration>, Rejection>,
        outbox: &mut Outbox,
    ) {
        let terms = self.database.terms_of_trial(request);
        let result = result.and_then(|new| self.check_quorum(new, terms));
        self.database.tried(request, result.map(drop), outbox);
    }

    /// Handles the result of checking a text and writing it to disk.
    pub(super) fn staged(
        &mut self,
        ticket: Ticket,
        result: Result<Box<Reconfiguration>, Rejection>,
        outbox: &mut Outbox,
    ) {
        let terms = self.database.terms_of(ticket);
        let able = terms.able.clone();
        let result = result.and_then(|new| self.check_quorum(new, terms));
        if self.database.may_keep_expected(ticket)
            && let Ok(Reconfiguration { voting: Some(voting), keeps_votes: false, .. }) =
                result.as_deref()
            && let Some(votes) = restart::expected(self.voting.quorum(), voting, &able)
            && (!self.database.is_resumed() || restart::majorities_overlap(voting, votes))
        {
            self.database.send_expected(votes, outbox);
        }
        self.database.staged(ticket, result);
    }

    /// Rejects a configuration that would leave the current members without quorum, unless the
    /// change is forced.
    fn check_quorum(
        &self,
        mut new: Box<Reconfiguration>,
        Terms { options, able }: Terms,
    ) -> Result<Box<Reconfiguration>, Rejection> {
        let keeps_votes = options.keeps_votes;
        if options.forced {
            new.keeps_votes = keeps_votes;
            return Ok(new);
        }
        if let Some(voting) = &new.voting {
            quorum_check::check(self.voting.quorum(), voting, keeps_votes, &able)?;
            if self.database.is_corosync() {
                quorum_check::check_gain(self.voting.quorum(), voting, keeps_votes)?;
            }
        }
        if let Some(why) = &new.separates {
            return Err(Rejection::Unusable(why.clone()));
        }
        new.keeps_votes = keeps_votes;
        Ok(new)
    }

    // -- leaving and killing --------------------------------------------------------------------

    /// Whether this node is leaving or has left.
    pub(super) const fn is_ending(&self) -> bool {
        self.left || self.exit.is_some() || self.nodes.is_leaving()
    }

    /// Whether the ring was left.
    pub(super) const fn has_left(&self) -> bool {
        self.left
    }

    /// Registers a client that must be asked before this node leaves, or removes it.
    pub(super) fn ask_before_leaving(&mut self, session: SessionId, on: bool) {
        self.shutdown.register(session, on);
    }

    /// Leaves the cluster, unless a client objects.
    pub(super) fn leave(
        &mut self,
        now: Instant,
        request: RequestId,
        mut leave: Leave,
        outbox: &mut Outbox,
    ) {
        // The votes stay expected beside a witness, which decides for the remaining members.
        leave.remove &= self.voting.quorum().config().witness().is_none();
        if !self.refuses(request, outbox) {
            let agreed = self.shutdown.begin(now, request, leave, outbox);
            self.begin_leave(agreed, outbox);
        }
    }

    /// Leaves the cluster without asking clients.
    pub(super) fn stop(&mut self, request: RequestId, outbox: &mut Outbox) {
        if !self.refuses(request, outbox) {
            self.shutdown.give_up(outbox);
            let leave = Leave { remove: false, force: true };
            self.begin_leave(Some((request, leave)), outbox);
        }
    }

    /// Handles the reply of a client that was asked whether this node may leave.
    pub(super) fn agree(&mut self, request: RequestId, agrees: bool, outbox: &mut Outbox) {
        outbox.reply(request, Reply::Done);
        let agreed = self.shutdown.answer(request.session, agrees, outbox);
        self.begin_leave(agreed, outbox);
    }

    /// Kills a node.
    pub(super) fn kill(&mut self, request: RequestId, node: NodeId, outbox: &mut Outbox) {
        if !self.refuses(request, outbox) {
            self.nodes.kill(request, node, outbox);
        }
    }

    /// Refuses client requests while this node is leaving.
    fn refuses(&self, request: RequestId, outbox: &mut Outbox) -> bool {
        let ending = self.is_ending();
        if ending {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
        }
        ending
    }

    /// Starts to leave if the clients agreed.
    fn begin_leave(&mut self, agreed: Option<Agreed>, outbox: &mut Outbox) {
        let Some((request, leave)) = agreed else { return };
        if self.agreed.is_some() {
            return outbox.reply(request, Reply::Refused(Refusal::Leaving));
        }
        self.agreed = Some((leave, Some(request)));
        if !self.delays_leave {
            self.continue_leave(outbox);
        }
    }

    /// The options of the departure, once the clients have agreed to it.
    pub(super) fn agreed_leave(&self) -> Option<Leave> {
        self.agreed.map(|(leave, _)| leave)
    }

    pub(super) const fn is_leave_delayed(&self) -> bool {
        matches!(self.agreed, Some((_, Some(_))))
    }

    /// Announces the agreed departure.
    pub(super) fn continue_leave(&mut self, outbox: &mut Outbox) {
        if let Some((leave, delayed)) = &mut self.agreed
            && let Some(request) = delayed.take()
        {
            self.voting.prepare_leave(leave.remove, outbox);
            self.nodes.leave(request, *leave, outbox);
        }
    }

    /// Returns whether to leave the ring now. Called when the ring has no more messages to deliver.
    pub(super) fn leaves_now(&mut self, between_rings: bool, outbox: &mut Outbox) -> bool {
        if between_rings && self.nodes.leaves_between_rings(outbox) {
            self.end(Exit::Left);
        }
        let exit = self.leave_now.take();
        self.exit = self.exit.or(exit);
        exit.is_some()
    }

    /// Schedules leaving the ring for this reason, unless another reason came first.
    pub(super) fn end(&mut self, exit: Exit) {
        self.leave_now = self.leave_now.or(Some(exit));
    }

    /// Ends all pending requests after the ring was left: messages of this node no longer come
    /// back, and clients no longer decide whether it may leave. Returns the reason for leaving.
    pub(super) fn on_left(&mut self, outbox: &mut Outbox) -> Exit {
        self.left = true;
        if let Some(request) = self.agreed.as_mut().and_then(|(_, delayed)| delayed.take()) {
            outbox.reply(request, Reply::Done);
        }
        self.shutdown.give_up(outbox);
        self.voting.on_left(outbox);
        self.nodes.on_left(outbox);
        self.exit.unwrap_or(Exit::Left)
    }

    /// Whether all members have synchronized and the data lane must be opened. Returns true once
    /// per ring.
    pub(super) fn opens(&mut self) -> bool {
        self.sync.is_done() && !std::mem::replace(&mut self.open, true)
    }

    /// Nodes on this ring that belong to this cluster, whether members or not.
    pub(super) fn ours(&self) -> NodeSet {
        self.missed.introduced()
    }

    #[cfg(test)]
    pub(super) const fn timeout(&self) -> std::time::Duration {
        self.shutdown.timeout()
    }
}
