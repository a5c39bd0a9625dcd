//! Votes, quorum and two-node mode.
//!
//! A configuration that allows two partitions to be quorate at the same time (split brain) is
//! refused, or gets a safe meaning if CMAN or Corosync would run with it.

pub(super) mod expected;
mod rules;
mod witness;

use core::num::NonZeroU32;
use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::BTreeMap;

pub use self::rules::{Rules, TieBreaker};
use super::Cluster;
use super::nodes::ClusterNode;
use super::reader::Reader;
use super::schema::cman as rows;
use crate::error::Fault;
use crate::tree::Handle;

/// Votes and quorum rules.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voting {
    /// Two-node mode: one of two nodes is quorate alone.
    pub two_node: bool,
    /// Expected votes: configured, unless that number is too low to be safe. Otherwise the votes of
    /// all nodes and the quorum device.
    pub expected_votes: u32,
    /// Expected votes, if configured.
    pub expected_votes_configured: Option<u32>,
    /// Nodes that rejoin with state are kept out of the cluster (CMAN's "disallowed" nodes).
    pub disallowed: bool,
    /// Votes of the witness, or of the device of `corosync-qdevice`; `None` without either.
    pub device_votes: Option<u32>,
    /// Time without a poll after which the quorum device loses its votes; `None` for the token
    /// timeout.
    pub device_timeout: Option<Duration>,
    /// Time for the quorum device to vote on a new membership; `None` for the default of 30 s.
    pub sync_timeout: Option<Duration>,
    /// Time for clients to answer a shutdown request.
    pub shutdown_timeout: Duration,
    /// Poll interval for a newer configuration on other nodes (`ccsd_poll`).
    pub config_poll: Duration,
    /// Time that a starting node waits for a newer configuration; zero for no limit.
    pub startup_config_timeout: Duration,
    /// Quorum rules that CMAN does not have.
    pub rules: Rules,
    /// Maximum number of messages in the queue of a client. Beyond it, the client is disconnected.
    pub max_queued: u32,
    /// How CMAN, Corosync and the last release count, if the fields above have a safer meaning.
    pub literal: Option<Counting>,
}

/// The settings that a file can get wrong in a way that allows a split brain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Counting {
    /// See [`Voting::two_node`].
    pub two_node: bool,
    /// Expected votes; `None` for the votes of all nodes and of the device in `<quorum>`.
    pub expected_votes: Option<u32>,
    /// See [`Rules::wait_for_all`].
    pub wait_for_all: bool,
}

impl Voting {
    /// The safe counterpart of [`Self::literal`].
    #[must_use]
    pub fn counting(&self) -> Counting {
        let is_derived = self.expected_votes_configured.is_none() && self.literal.is_none();
        Counting {
            two_node: self.two_node,
            expected_votes: (!is_derived).then_some(self.expected_votes),
            wait_for_all: self.rules.wait_for_all,
        }
    }
}

impl Cluster {
    /// Whether votes are counted the same way under both configurations: the nodes with their
    /// votes, the expected votes, the quorum device and the rules.
    #[must_use]
    pub fn counts_votes_like(&self, other: &Self) -> bool {
        let voters = |cluster: &Self| {
            let votes = cluster.nodes.iter().map(|node| (node.id, node.votes));
            votes.collect::<BTreeMap<NonZeroU32, u32>>()
        };
        let (ours, theirs) = (&self.voting, &other.voting);
        voters(self) == voters(other)
            && ours.counting() == theirs.counting()
            && ours.literal == theirs.literal
            && ours.device_votes == theirs.device_votes
            && ours.rules == theirs.rules
    }
}

/// Reads the vote settings from `cman`, and those of the quorum device from the element that
/// `corosync-qdevice` reads.
pub(super) fn read(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    device: Option<Handle>,
    nodes: &[ClusterNode],
) -> Voting {
    let any = 1..=i32::MAX.unsigned_abs();
    let two_node = reader.is_enabled(cman, &rows::TWO_NODE);
    let configured = reader.number_or_default(cman, &rows::EXPECTED_VOTES);
    let sum = nodes.iter().fold(0_u32, |sum, node| sum.saturating_add(node.votes));
    let has_witness = witness::read(reader, device);
    let device_votes = has_witness.then_some(1).or_else(|| {
        device?;
        let votes = optional(reader, device, "votes", 0..=*any.end());
        Some(votes.unwrap_or_else(|| default_device_votes(nodes, configured)))
    });
    let beside = device_votes.filter(|_| !two_node).unwrap_or(0);
    // The more specific element overrides `quorum_dev_poll`.
    let device_timeout = optional(reader, device, "timeout", any.clone());
    let device_timeout = device_timeout.map(|span| Duration::from_millis(span.into()));
    let poll = reader.duration_or_default(cman, &rows::QUORUM_DEV_POLL);
    let millis = Duration::from_millis;
    let rules = rules::read(reader, cman, nodes);
    let voting = Voting {
        rules,
        two_node,
        expected_votes: configured.unwrap_or(sum.saturating_add(beside)),
        expected_votes_configured: configured,
        disallowed: reader.is_enabled(cman, &rows::DISALLOWED)
            || super::identity::starts_with_yes(reader, cman, "upgrading"),
        device_votes,
        device_timeout: device_timeout.or(poll),
        sync_timeout: reader.millis(device, "sync_timeout", any.clone()),
        shutdown_timeout: reader
            .duration_or_default(cman, &rows::SHUTDOWN_TIMEOUT)
            .unwrap_or_default(),
        config_poll: reader.millis(cman, "ccsd_poll", any.clone()).unwrap_or(millis(1000)),
        startup_config_timeout: reader
            .number(cman, "startup_config_timeout", 0..=86_400)
            .map_or(Duration::ZERO, |seconds| Duration::from_secs(u64::from(seconds))),
        max_queued: reader.number(cman, "max_queued", any).unwrap_or(128),
        literal: literal(reader, cman, configured),
    };
    // The conversion of a corosync.conf has checked the combinations by Corosync's rules.
    if reader.tree().original().is_none() {
        if two_node {
            check_two_node(reader, cman, nodes);
        }
        rules::check(reader, cman, &voting, nodes);
    }
    if has_witness {
        witness::check_votes(reader, cman, &voting, sum);
    }
    voting
}

/// The settings that the conversion of a `corosync.conf` has replaced.
fn literal(reader: &mut Reader<'_>, cman: Option<Handle>, votes: Option<u32>) -> Option<Counting> {
    reader.tree().original()?;
    Some(Counting {
        two_node: reader.boolean(cman, "literal_two_node")?,
        expected_votes: votes,
        wait_for_all: reader.boolean(cman, "literal_wait_for_all")?,
    })
}

/// A number that `corosync-qdevice` reads too. Invalid values are warnings, since older releases
/// ignored them.
fn optional(
    reader: &mut Reader<'_>,
    device: Option<Handle>,
    key: &str,
    range: RangeInclusive<u32>,
) -> Option<u32> {
    let text = reader.text(device, key)?;
    let number = text.trim().parse().ok().filter(|number| range.contains(number));
    if number.is_none() {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        reader.warning(device, Some(key), Fault::value(&text, expected));
    }
    number
}

/// Votes of a quorum device without configured ones: the difference between `expected_votes` and
/// the votes of the nodes. Without `expected_votes`, enough for the last node to stay quorate with
/// the device, as in Corosync.
fn default_device_votes(nodes: &[ClusterNode], expected: Option<u32>) -> u32 {
    let votes = || nodes.iter().map(|node| node.votes).filter(|votes| *votes > 0);
    let sum = votes().fold(0, u32::saturating_add);
    match expected {
        Some(expected) => expected.saturating_sub(sum),
        None => sum - votes().min().unwrap_or(0),
    }
    .max(1)
}

fn check_two_node(reader: &mut Reader<'_>, cman: Option<Handle>, nodes: &[ClusterNode]) {
    let count = nodes.len();
    if count > 2 {
        let what = format!("two_node set but there are more than 2 nodes: {count}");
        let fault = Fault::new(what).expected("two nodes with one vote each");
        return reader.error(cman, Some("two_node"), fault);
    }
    if count < 2 && !reader.has_errors() {
        let what = format!("two_node set but there are fewer than 2 nodes: {count}");
        let fault = Fault::new(what).expected("two nodes with one vote each");
        reader.error(cman, Some("two_node"), fault);
    }
    for node in nodes.iter().filter(|node| node.votes != 1) {
        let (name, votes) = (&node.name, node.votes);
        let what = format!("two_node set but votes not set to 1: {name} has \"{votes}\"");
        reader.error(Some(node.object), Some("votes"), Fault::new(what).expected("1"));
    }
}

fn quorum_device() -> crate::path::Path {
    crate::path::Path::root().join("cluster", None).join("quorumd", None)
}

#[cfg(test)]
mod tests;
