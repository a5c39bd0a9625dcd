//! Delays a membership change until the quorum device has voted on it. Until then this node keeps
//! its node table, groups, votes and quorum state.
//!
//! A device that votes on each membership (`corosync-qdevice`) has voted for both sides of a
//! partition before it happened. That vote becomes invalid when a member is lost, and a partition
//! that depends on the device would lose quorum until the device has voted again. To avoid this
//! gap, the services are informed of such a ring only when the device has voted, its program has
//! disconnected, or a timeout has expired. The program of the device is informed immediately,
//! because it has to vote. Raw messages (`evs.rs`) are not delayed.
//!
//! While the configured witness casts no vote, a ring that would end the quorum is delayed for the
//! same few seconds. A crashed daemon returns in that time.
//!
//! The old vote cannot cause any action in the meantime: the node sends no messages on the ring,
//! not even for the synchronization barrier, so no member completes the state exchange. The timeout
//! starts at the end of the last ring that was announced to the services, and further ring changes
//! do not extend it. With a configured witness it ends a few seconds after the start of the ring,
//! because another partition may have won the vote by then.
//!
//! All members wait for the slowest one, as at every barrier, because there is one total order of
//! messages. A node without a device whose quorum depends on the device vote of others waits until
//! those have sent their state, which they do after their own device has voted. There are no
//! circular waits.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorum::Votes;
use totem::{Configuration, Evidence, Instant, NodeId, NodeSet};

use super::super::effect::Report;
use super::super::nodes::hello::Hello;
use super::super::outbox::Outbox;
use super::super::voting::Lost;
use super::super::wire::ServiceId;
use super::Members;

/// Maximum number of configuration messages that are queued until the ring is announced to the
/// services.
const MAX_QUEUED: usize = 1024;

/// State of the delay, and the events that were held back.
#[derive(Debug, Default)]
pub(super) struct DeviceDelay {
    /// The ring that was not announced to the services yet.
    ring: Option<Unknown>,
    /// End of the timeout. Until then the previous vote of the device counts.
    until: Option<Instant>,
    /// The vote of this node's own device is missing.
    own: bool,
    /// A node was lost since the services were last informed, either a member of the cluster or one
    /// that was joining. A device may have voted for a membership with that node.
    shrunk: bool,
    /// Reasons for the departure of nodes on rings that the services never learn of.
    evidence: BTreeMap<NodeId, Evidence>,
    /// Configuration messages received on the ring that was not announced yet.
    kept: Vec<(NodeId, Bytes)>,
}

/// A ring that was not announced to the services yet.
#[derive(Debug)]
struct Unknown {
    configuration: Configuration,
    /// Nodes whose device must vote on this ring. Without any, the ring waits for lost members.
    judges: NodeSet,
}

impl DeviceDelay {
    /// End of the timeout.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.until
    }

    /// Converts the end of a ring to the configuration that the services receive. If that ring was
    /// not announced to them, only its members that were already on the last announced one are
    /// kept.
    fn pass(&mut self, transitional: &Configuration, along: &NodeSet) -> Configuration {
        let mut configuration = transitional.clone();
        self.kept.clear();
        self.shrunk |= !transitional.left.is_empty();
        if let Some(unknown) = self.ring.take() {
            configuration.members.retain(|node| along.contains(node));
            self.evidence.extend(unknown.configuration.change.evidence);
        }
        configuration
    }
}

/// Result of a check whether the device has voted.
#[derive(Debug)]
pub(in super::super) enum Waiting {
    /// There is no delay, or it continues.
    Unchanged,
    /// The delay is over, and this node is between two rings.
    Over,
    /// The services must be informed of this ring now. The map has the nodes whose device has
    /// voted, with the votes.
    Judged(Box<Configuration>, BTreeMap<NodeId, Votes>),
}

impl Members {
    /// Handles the end of a ring, and returns the configuration for the services.
    pub(in super::super) fn on_ring_ended(
        &mut self,
        configuration: &Configuration,
        outbox: &mut Outbox,
    ) -> Configuration {
        outbox.report(Report::RingLost(configuration.change.cause));
        self.sync.abandon();
        self.voting.end_bridge(outbox);
        self.device_delay.pass(configuration, self.nodes.survivors())
    }

    /// Starts the timeout for the device vote when this node has lost its ring.
    pub(in super::super) fn on_ring_lost(&mut self, now: Instant) {
        if self.device_delay.until.is_none() && self.voting.depends_on_devices() {
            self.device_delay.own = false;
            self.device_delay.until = Some(now + self.voting.quorum().sync_timeout());
        }
    }

    /// Handles the start of a ring. Returns the configuration for the services, and the nodes whose
    /// quorum device must vote before the services receive it; `None` if there is no delay.
    pub(in super::super) fn on_ring(
        &mut self,
        now: Instant,
        configuration: &Configuration,
        outbox: &mut Outbox,
    ) -> (Configuration, Option<NodeSet>) {
        outbox.report(Report::Installed(configuration.clone()));
        self.present = Some(configuration.ring);
        self.open = false;
        self.sync.begin(configuration.ring, &configuration.members, outbox);
        let mut configuration = configuration.clone();
        for (&node, &evidence) in &self.device_delay.evidence {
            configuration.change.evidence.entry(node).or_insert(evidence);
        }
        let departed = self.nodes.departing(self.nodes.survivors());
        let lost = Lost { departed, shrunk: self.device_delay.shrunk, ..Lost::default() };
        let judges = self.voting.required_devices(now, lost);
        let departed = self.nodes.departing(self.nodes.survivors());
        let may_return =
            departed.left.is_empty() && !departed.gone.is_subset(&configuration.members);
        let is_delayed =
            !judges.is_empty() || may_return && self.voting.lacks_witness(now, departed);
        (configuration, is_delayed.then_some(judges))
    }

    /// Delays this ring until the devices of the nodes in `judges` have voted, or until the
    /// timeout.
    pub(in super::super) fn suspend(
        &mut self,
        now: Instant,
        configuration: Configuration,
        judges: NodeSet,
        outbox: &mut Outbox,
    ) {
        outbox.report(Report::AwaitsDevice(configuration.ring));
        let quorum = self.voting.quorum();
        let until = self.device_delay.until.unwrap_or(now + quorum.sync_timeout());
        self.device_delay.until =
            Some(quorum.vote_timeout().map_or(until, |it| until.min(now + it)));
        self.device_delay.own = judges.contains(&self.nodes.me());
        self.device_delay.ring = Some(Unknown { configuration, judges });
        self.voting.await_device();
    }

    /// Checks whether the delay is over.
    pub(in super::super) fn check_device_delay(
        &mut self,
        now: Instant,
        outbox: &mut Outbox,
    ) -> Waiting {
        let Some(until) = self.device_delay.until else { return Waiting::Unchanged };
        let late = until <= now;
        let Some(Unknown { configuration, judges }) = &self.device_delay.ring else {
            // Between two rings the device vote is subject to the same timeout as on a ring.
            if late || self.device_delay.own && !self.voting.is_device_awaited() {
                self.device_delay.until = None;
                self.voting.give_up(late, outbox);
                return Waiting::Over;
            }
            return Waiting::Unchanged;
        };
        let judged = self.judged(judges);
        let spoken = if judges.contains(&self.nodes.me()) {
            !self.voting.is_device_awaited()
        } else if judges.is_empty() {
            self.voting.quorum().witness_vote().is_some()
        } else {
            judges.iter().all(|judge| judged.contains_key(judge))
        };
        if !(late || spoken) {
            return Waiting::Unchanged;
        }
        if !spoken {
            outbox.report(Report::DeviceSilent(configuration.ring));
        }
        Waiting::Judged(Box::new(configuration.clone()), judged)
    }

    /// The nodes whose device has voted on the current ring, with the votes. This node's device
    /// votes through its own program. The votes of others are in the states that they have sent.
    fn judged(&self, judges: &NodeSet) -> BTreeMap<NodeId, Votes> {
        let me = self.nodes.me();
        let own = self.voting.quorum().witness_vote();
        let mut judged: BTreeMap<NodeId, Votes> = own
            .filter(|_| judges.is_empty() || judges.contains(&me))
            .map(|votes| (me, votes))
            .into_iter()
            .collect();
        for &judge in judges.iter().filter(|&&judge| judge != me) {
            let hello = self.sync.state_of(ServiceId::Nodes, judge);
            if let Some(Ok(hello)) = hello.map(Hello::decode) {
                judged.insert(judge, hello.voting.device);
            }
        }
        judged
    }

    /// Ends the delay, because the services are being informed of the current ring.
    ///
    /// A witness that fails must stop nothing while all members run. So if each lost member is on
    /// this ring again, the verdict is published only after the state exchange has counted it.
    pub(in super::super) fn on_services_informed(&mut self, ring: &Configuration) {
        let gone = self.nodes.departing(self.nodes.survivors()).gone;
        let has_witness = self.voting.quorum().config().witness().is_some();
        if has_witness && !gone.is_empty() && gone.is_subset(&ring.members) && self.is_quorate() {
            self.voting.bridge();
        }
        self.device_delay.ring = None;
        self.device_delay.until = None;
        self.device_delay.evidence.clear();
    }

    /// Publishes the quorum state that was held back, and returns the queued configuration
    /// messages, which the caller must process now.
    pub(in super::super) fn catch_up(&mut self, outbox: &mut Outbox) -> Vec<(NodeId, Bytes)> {
        self.voting.unmute(outbox);
        std::mem::take(&mut self.device_delay.kept)
    }

    /// Queues a configuration message while the ring is not announced to the services. Otherwise
    /// returns it.
    pub(in super::super) fn keep(&mut self, from: NodeId, body: Bytes) -> Option<Bytes> {
        if self.device_delay.ring.is_none() {
            return Some(body);
        }
        if self.device_delay.kept.len() < MAX_QUEUED {
            self.device_delay.kept.push((from, body));
        }
        None
    }

    /// Whether a node was lost since the services were last informed. Resets the flag.
    pub(super) fn take_member_lost(&mut self) -> bool {
        std::mem::take(&mut self.device_delay.shrunk)
    }
}
