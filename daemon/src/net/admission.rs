//! Admission by source address, for a cluster that has not agreed on a key yet.
//!
//! The key of such a cluster is derived from its name, so every host can encrypt packets. They are
//! dropped before decryption unless they come from an address that is known for their sender:
//!
//! - its address in the configuration in use, or one that its name resolves to now;
//! - the address of any configured node, if the id is unknown: the log then reports the wrong id;
//! - its address in a configuration that an operator has tried to activate, other than in a dry
//!   run, for a limited time, since new nodes may have to start first;
//! - any address, once, if another admitted node reports in a join that it receives this node,
//!   and this daemon has never received it. A node that missed a version of the configuration
//!   could not join its ring otherwise.
//!
//! This keeps out hosts that were set up by mistake or removed. It does not keep out a host that
//! takes or forges the address of a node, so the status warns until the cluster has a key.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use confdb::cluster::identity::name_key;
use totem::seal::{Claim, ClusterKey};
use totem::wire::{MAX_MEMBERS, Packet};
use totem::{Instant, NodeId, NodeSet};
use tracing::warn;

use super::Net;
use super::identity::IdentityProblem;
use super::link::Link;
use super::receive_statistics::LogBackoff;
use crate::stack::command::NodeEntry;

/// A refusal is reported after this time. Until then, a name lookup may still admit the host.
const REPORT_DELAY: Duration = Duration::from_secs(4);

/// A refused host is forgotten after this time without a packet.
const FORGET_DELAY: Duration = Duration::from_secs(10);

/// Maximum number of refused hosts in the node status.
const MAX_SHOWN: usize = 3;

/// State of the admission.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// The cluster id, and the key that is derived from the cluster name.
    public_key: Option<(u32, ClusterKey)>,
    /// Whether the node has no configuration, and so no addresses to compare.
    is_open: bool,
    /// Latest addresses of the names of silent nodes, by node and link.
    resolved: BTreeMap<(NodeId, usize), Vec<IpAddr>>,
    /// Addresses in the configuration that was tried last.
    proposed: BTreeSet<(NodeId, IpAddr)>,
    /// The time at which these expire.
    proposed_end: Option<Instant>,
    /// Addresses of nodes that another node receives.
    vouched: BTreeMap<NodeId, IpAddr>,
    /// Nodes whose packets were accepted since the start.
    seen: NodeSet,
    members: NodeSet,
    refused: BTreeMap<NodeId, RefusedHost>,
    /// Nodes with packets from unexpected addresses, whose names are not being looked up yet.
    unchecked: NodeSet,
    dropped: u64,
    log: LogBackoff,
}

/// The last host that was refused under a node id.
#[derive(Clone, Copy, Debug)]
struct RefusedHost {
    address: IpAddr,
    first: Instant,
    last: Instant,
}

impl Admission {
    pub(super) fn set_members(&mut self, members: &NodeSet) {
        self.members.clone_from(members);
    }

    /// Follows a change of the cluster id in packets.
    pub(super) fn set_cluster_id(&mut self, id: u32) {
        self.public_key.iter_mut().for_each(|(cluster, _)| *cluster = id);
    }

    /// Ends the backoff of the lookups of a node, if it does not respond.
    pub(super) fn request_lookup(&mut self, node: NodeId) {
        self.unchecked.insert(node);
    }

    /// Stores the result of a name lookup.
    pub(super) fn resolved(&mut self, link: usize, node: NodeId, found: &[IpAddr]) {
        self.resolved.insert((node, link), found.to_vec());
    }

    fn expects(&self, node: NodeId, source: IpAddr) -> bool {
        let mut resolved = self.resolved.range((node, 0)..=(node, usize::MAX));
        resolved.any(|(_, found)| found.contains(&source))
            || self.proposed.contains(&(node, source))
            || self.vouched.get(&node) == Some(&source)
    }

    /// Records a refused packet. Returns whether the refusal has lasted long enough for a report.
    fn refuse(&mut self, now: Instant, node: NodeId, address: IpAddr) -> bool {
        self.dropped += 1;
        self.refused.retain(|_, host| now.since(host.last) < FORGET_DELAY);
        if self.refused.len() >= MAX_MEMBERS && !self.refused.contains_key(&node) {
            return false;
        }
        let host = self.refused.entry(node).or_insert_with(|| {
            self.unchecked.insert(node);
            RefusedHost { address, first: now, last: now }
        });
        (host.address, host.last) = (address, now);
        now.since(host.first) >= REPORT_DELAY
    }

    /// Processes a decrypted packet of an admitted node.
    pub(super) fn accept(&mut self, now: Instant, from: NodeId, packet: &Bytes) {
        if !self.seen.contains(&from) {
            self.seen.insert(from);
        }
        if self.refused.is_empty() {
            return;
        }
        self.refused.retain(|_, host| now.since(host.last) < FORGET_DELAY);
        let Ok(Packet::Join(join)) = Packet::decode(packet) else { return };
        for (node, host) in &self.refused {
            if join.heard.contains(node) && !self.seen.contains(node) {
                self.vouched.entry(*node).or_insert(host.address);
            }
        }
    }
}

impl Net {
    /// Turns the admission on for packets with the key that is derived from this cluster name. A
    /// node without a configuration is `is_open`: it admits all addresses.
    pub(crate) fn set_cluster(&mut self, name: &str, id: u16, is_open: bool) {
        self.admission.public_key = ClusterKey::new(&name_key(name)).map(|key| (id.into(), key));
        self.admission.is_open = is_open;
    }

    /// Whether this node accepts packets that any host can encrypt.
    pub(super) fn has_no_key(&self) -> bool {
        let keys = self.keys();
        let mut held = [Some(keys.current()), keys.next(), keys.old()].into_iter().flatten();
        self.admission.public_key.as_ref().is_some_and(|(_, public)| held.any(|key| key == public))
    }

    /// Conditions of the keys that apply now, with their meanings. `is_unsaved` tells that a
    /// restart would bring the public key back.
    pub(crate) fn key_flags(&self, is_unsaved: bool) -> Vec<(&'static str, &'static str)> {
        let no_key = ("no_key", "Present while the cluster has no secret key");
        let old_key = ("old_key", "Present while the previous key is still accepted");
        let is_open = is_unsaved || self.has_no_key();
        let flags = [is_open.then_some(no_key), self.keys().old().map(|_| old_key)];
        flags.into_iter().flatten().collect()
    }

    /// Admits the nodes of a configuration that is not in use yet, until the `end`.
    pub(crate) fn expect_nodes(&mut self, nodes: &[NodeEntry], end: Instant) {
        let addresses = nodes.iter().flat_map(|it| it.addresses.iter().map(|at| (it.id, *at)));
        self.admission.proposed = addresses.collect();
        self.admission.proposed_end = Some(end);
    }

    /// Forgets additional addresses, because a new configuration is in use.
    pub(crate) fn forget_expected_nodes(&mut self) {
        self.admission.resolved.clear();
        self.admission.proposed.clear();
        self.admission.vouched.clear();
    }

    /// Nodes that were refused since the last call, and whose names may have new addresses.
    pub(crate) fn take_refused_nodes(&mut self) -> NodeSet {
        std::mem::take(&mut self.admission.unchecked)
    }

    /// Number of packets that were dropped because of their source address.
    pub(crate) const fn refused_by_address(&self) -> u64 {
        self.admission.dropped
    }

    /// Hosts that are being refused under the id of a non-member, as conditions to wait for.
    pub(crate) fn refused_hosts(&self, now: Instant) -> impl Iterator<Item = String> {
        let Admission { refused, members, .. } = &self.admission;
        let lasting = refused.iter().filter(move |(node, host)| {
            !members.contains(node)
                && now.since(host.last) < FORGET_DELAY
                && host.last.since(host.first) >= REPORT_DELAY
        });
        lasting.take(MAX_SHOWN).map(|(node, host)| {
            format!("a refused host to stop: {}", self.refusal(*node, host.address))
        })
    }

    /// Whether this is a known address of the node.
    pub(super) fn is_listed(&self, node: NodeId, source: IpAddr) -> bool {
        self.links.iter().any(|link| link.config.addresses.of(node) == Some(source))
            || self.admission.expects(node, source)
    }

    /// Whether an encrypted packet from this source address may be decrypted.
    pub(super) fn admits(&mut self, now: Instant, sealed: &[u8], source: Option<IpAddr>) -> bool {
        if self.admission.proposed_end.take_if(|end| *end <= now).is_some() {
            self.admission.proposed.clear();
        }
        let (Some((cluster, public)), Some(claim)) =
            (&self.admission.public_key, Claim::of(sealed))
        else {
            return true;
        };
        let node = claim.sender;
        let is_public = claim.cluster == *cluster && claim.key == public.id() && self.has_no_key();
        // Packets with the id of this node never reach the ring.
        if !is_public || self.admission.is_open || node == self.addresses().me() {
            return true;
        }
        let Some(source) = source else { return false };
        let has_wrong_id = |Link { config, .. }: &Link| {
            config.addresses.of(node).is_none() && config.addresses.node(source).is_some()
        };
        if self.is_listed(node, source) || self.links.iter().any(has_wrong_id) {
            self.admission.refused.retain(|id, host| (*id, host.address) != (node, source));
            return true;
        }
        let is_lasting = self.admission.refuse(now, node, source);
        self.judged |= !self.admission.unchecked.is_empty();
        if is_lasting && self.admission.members.contains(&node) {
            self.report_problem(now, node, IdentityProblem::Claimed, Some(source));
        } else if is_lasting && self.admission.log.pass(now, 1).is_some() {
            warn!(target: "TOTEM", "refusing a host: {}", self.refusal(node, source));
        }
        false
    }

    fn refusal(&self, node: NodeId, source: IpAddr) -> String {
        let known = self.addresses().of(node);
        let known = known.map_or_else(|| "has no address here".to_owned(), |at| format!("is {at}"));
        format!(
            "{source} claims to be node {node}, which {known}. A cluster without a key admits only \
             known addresses; if the host is that node, correct its name or address on the members"
        )
    }
}
