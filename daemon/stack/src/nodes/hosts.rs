//! Keeps the id of a lost node from a replacement machine until the old one is proven to have
//! stopped.
//!
//! The managers know nodes by their ids, and take a new boot under an id as the proof that the
//! previous one has ended. That is true only for the same host. So each node announces the identity
//! of its host after a ring change, and lists the last hosts of the nodes that have no proof of
//! their stop. A starting node that is listed with another host is not admitted, and ends.
//!
//! The announcement is the second piece of the node table's state. The rule applies if all nodes
//! have sent one. Numbers are big-endian:
//!
//! | bytes | content |
//! |---|---|
//! | 16 | the host of the sender |
//! | 1 | 1 if `fenced` has judged the list, otherwise 0 |
//! | 4 + 16 each | a node without a proof, and its last host; 0 if the sender has not seen it |

use std::collections::BTreeMap;

use bytes::Bytes;
use totem::{Evidence, NodeId, NodeSet};

use super::super::effect::{Departure, Exit, Report};
use super::super::outbox::Outbox;
use super::super::sync::States;
use super::super::wire::{MessageError, Reader, ServiceId};
use super::hello::Hello;
use super::{Entry, Nodes};

/// Identifies a host across its boots. A part is 0 if it is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HostId {
    /// Digest of the UUID in the firmware, which a copy of the disk does not have.
    pub hardware: u64,
    /// Digest of the machine id, which a new installation changes.
    pub system: u64,
}

/// The nodes whose last hosts may still run something that needs a proof of their stop.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Unproven {
    /// Nothing relies on proofs.
    #[default]
    Nobody,
    /// Services or fence methods are configured, and `fenced` does not act on this node.
    UnlessLeft,
    /// This node has no quorum, so any other one may be in a quorate partition.
    Everybody,
    /// The list of `fenced`.
    Listed(NodeSet),
}

#[derive(Debug)]
struct Announcement {
    host: HostId,
    is_judged: bool,
    last_hosts: BTreeMap<NodeId, HostId>,
}

impl HostId {
    fn differs_from(self, other: Self) -> bool {
        let differs = |own: u64, other: u64| own != other && own != 0 && other != 0;
        differs(self.hardware, other.hardware) || differs(self.system, other.system)
    }

    fn put(self, bytes: &mut Vec<u8>) {
        bytes.extend(self.hardware.to_be_bytes());
        bytes.extend(self.system.to_be_bytes());
    }

    fn read(reader: &mut Reader) -> Result<Self, MessageError> {
        Ok(Self { hardware: reader.u64()?, system: reader.u64()? })
    }
}

impl Announcement {
    fn last_host(&self, id: NodeId) -> Option<HostId> {
        self.last_hosts.get(&id).copied().filter(|it| *it != HostId::default())
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.host.put(&mut bytes);
        bytes.push(self.is_judged.into());
        for (id, host) in &self.last_hosts {
            bytes.extend(id.get().to_be_bytes());
            host.put(&mut bytes);
        }
        bytes
    }

    fn decode(bytes: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("list of hosts", bytes);
        let (host, is_judged) = (HostId::read(&mut reader)?, reader.u8()? != 0);
        let mut last_hosts = BTreeMap::new();
        while !reader.is_empty() {
            let id = reader.u32()?;
            let id = NodeId::new(id).ok_or_else(|| reader.bad("node", id))?;
            last_hosts.insert(id, HostId::read(&mut reader)?);
        }
        Ok(Self { host, is_judged, last_hosts })
    }
}

impl Nodes {
    pub(crate) const fn set_host(&mut self, host: HostId) {
        self.host = Some(host);
    }

    pub(crate) fn set_unproven(&mut self, unproven: Unproven) {
        self.unproven = unproven;
    }

    /// Encodes the announcement of this node. A node inside a program has none.
    pub(crate) fn announce_hosts(&self) -> Option<Vec<u8>> {
        let is_unproven = |(id, entry): &(&NodeId, &Entry)| match &self.unproven {
            Unproven::Nobody => false,
            Unproven::Everybody => true,
            Unproven::UnlessLeft => entry.departure != Some(Departure::Found(Evidence::Left)),
            Unproven::Listed(nodes) => nodes.contains(id),
        };
        let others = self.entries.iter().filter(|(id, entry)| **id != self.me && entry.configured);
        let last_hosts =
            others.filter(is_unproven).map(|(id, it)| (*id, it.host.unwrap_or_default()));
        let is_judged = matches!(self.unproven, Unproven::Listed(_));
        Some(
            Announcement { host: self.host?, is_judged, last_hosts: last_hosts.collect() }.encode(),
        )
    }

    /// Removes the hellos of the nodes that are refused for their hosts, and stores the hosts of
    /// the others. Returns an exit if this node is refused.
    pub(crate) fn judge_hosts(
        &mut self,
        hellos: &mut BTreeMap<NodeId, Hello>,
        states: &States,
        outbox: &mut Outbox,
    ) -> Option<Exit> {
        let announced = announcements(hellos, states, outbox);
        let judges = Vec::from_iter(announced.values().filter(|it| it.is_judged));
        let is_other = |id: NodeId, host: HostId| {
            // One `fenced` with a proof outweighs the nodes that cannot tell.
            let has_proof = judges.iter().any(|it| !it.last_hosts.contains_key(&id));
            let known = Vec::from_iter(announced.values().filter_map(|it| it.last_host(id)));
            !has_proof && !known.is_empty() && known.iter().all(|last| last.differs_from(host))
        };
        let applies = announced.len() == hellos.len();
        for (&id, entry) in &mut self.entries {
            let host = announced.get(&id).map(|it| it.host);
            match hellos.get(&id) {
                // A node that was a member may have been admitted by nodes that have a proof.
                Some(hello) if hello.flags.fresh && applies => {
                    entry.is_other_host = host.is_some_and(|host| is_other(id, host));
                }
                Some(_) => entry.is_other_host = false,
                None => {
                    let judged = judges.iter().find_map(|it| it.last_host(id));
                    let any = || announced.values().find_map(|it| it.last_host(id));
                    entry.host = judged.or(entry.host).or_else(any);
                    continue;
                }
            }
            if entry.is_other_host {
                outbox.report(Report::OtherHost { node: id });
            } else {
                entry.host = host;
            }
        }
        let is_refused = self.is_other_host(self.me);
        hellos.retain(|id, _| if is_refused { *id == self.me } else { !self.is_other_host(*id) });
        is_refused.then_some(Exit::OtherHost)
    }

    /// Whether a node is refused on this ring for its host.
    pub(crate) fn is_other_host(&self, id: NodeId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.is_other_host)
    }
}

/// The announcements of the nodes that have introduced themselves.
fn announcements(
    hellos: &BTreeMap<NodeId, Hello>,
    states: &States,
    outbox: &mut Outbox,
) -> BTreeMap<NodeId, Announcement> {
    let mut announced = BTreeMap::new();
    for &node in hellos.keys() {
        match states.pieces(ServiceId::Nodes, node).get(1).cloned().map(Announcement::decode) {
            Some(Ok(announcement)) => drop(announced.insert(node, announcement)),
            Some(Err(error)) => outbox.report(Report::Malformed { node, error }),
            None => {}
        }
    }
    announced
}
