//! Keeps the id of a lost node from a replacement machine until the old one is proven to have
//! stopped.
//!
//! The managers know nodes by their ids, and take a new boot under an id as the proof that the
//! previous one has ended. That is true only for the same host. So each node announces the identity
//! of its host after a ring change, and lists the last hosts of the nodes that have no proof of
//! their stop. A starting node that is listed with another host is not admitted, and ends.
//!
//! Where nothing gives proofs, as under Pacemaker, a quorate partition admits the new host. If the
//! old one then returns without a restart, it is refused instead: one id must not vote twice.
//!
//! The announcement has the second and third piece of the node table's state. The rules apply if
//! all nodes have sent one. Numbers are big-endian:
//!
//! | piece | bytes | content |
//! |---|---|---|
//! | 2 | 16 | the host of the sender |
//! | 2 | 1 | 1 if `fenced` has judged the list, otherwise 0 |
//! | 2 | 4 + 16 each | a node without a proof, and its last host; 0 if the sender has not seen it |
//! | 3 | 4 + 16 each | a node, and the host that it had before the present one |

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

type Hosts = BTreeMap<NodeId, HostId>;

#[derive(Debug)]
struct Announcement {
    host: HostId,
    is_judged: bool,
    last_hosts: Hosts,
    former_hosts: Hosts,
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

    fn encode(&self) -> [Vec<u8>; 2] {
        let mut head = Vec::new();
        self.host.put(&mut head);
        head.push(self.is_judged.into());
        [put_hosts(head, &self.last_hosts), put_hosts(Vec::new(), &self.former_hosts)]
    }

    fn decode(pieces: [Bytes; 2]) -> Result<Self, MessageError> {
        let [mut first, second] = pieces.map(|piece| Reader::new("list of hosts", piece));
        let (host, is_judged) = (HostId::read(&mut first)?, first.u8()? != 0);
        Ok(Self {
            host,
            is_judged,
            last_hosts: read_hosts(first)?,
            former_hosts: read_hosts(second)?,
        })
    }
}

fn put_hosts(mut bytes: Vec<u8>, hosts: &Hosts) -> Vec<u8> {
    for (id, host) in hosts {
        bytes.extend(id.get().to_be_bytes());
        host.put(&mut bytes);
    }
    bytes
}

fn read_hosts(mut reader: Reader) -> Result<Hosts, MessageError> {
    let mut hosts = Hosts::new();
    while !reader.is_empty() {
        let id = reader.u32()?;
        let id = NodeId::new(id).ok_or_else(|| reader.bad("node", id))?;
        hosts.insert(id, HostId::read(&mut reader)?);
    }
    Ok(hosts)
}

impl Nodes {
    pub(crate) const fn set_host(&mut self, host: HostId) {
        self.host = Some(host);
    }

    pub(crate) fn set_unproven(&mut self, unproven: Unproven) {
        self.unproven = unproven;
    }

    /// Encodes the announcement of this node. A node inside a program has none.
    pub(crate) fn announce_hosts(&self) -> Option<[Vec<u8>; 2]> {
        // The votes of this ring are not counted yet, and the loss may have cost the quorum.
        let rule = if self.has_lost_member { &Unproven::Everybody } else { &self.unproven };
        let is_unproven = |(id, entry): &(&NodeId, &Entry)| match rule {
            Unproven::Nobody => false,
            Unproven::Everybody => true,
            Unproven::UnlessLeft => entry.departure != Some(Departure::Found(Evidence::Left)),
            Unproven::Listed(nodes) => nodes.contains(id),
        };
        let others = self.entries.iter().filter(|(id, entry)| **id != self.me && entry.configured);
        let unproven = others.clone().filter(is_unproven);
        let announcement = Announcement {
            host: self.host?,
            is_judged: matches!(rule, Unproven::Listed(_)),
            last_hosts: unproven.map(|(id, it)| (*id, it.host.unwrap_or_default())).collect(),
            former_hosts: others.filter_map(|(id, it)| Some((*id, it.former_host?))).collect(),
        };
        Some(announcement.encode())
    }

    /// Removes the hellos of the nodes that are refused for their hosts, and stores the hosts of
    /// the others. Returns an exit if this node is refused.
    pub(crate) fn judge_hosts(
        &mut self,
        hellos: &mut BTreeMap<NodeId, Hello>,
        states: &States,
        outbox: &mut Outbox,
    ) -> Option<Exit> {
        self.has_lost_member = false;
        let announced = announcements(hellos, states, outbox);
        let judges = Vec::from_iter(announced.values().filter(|it| it.is_judged));
        let is_other = |id: NodeId, host: HostId| {
            // One `fenced` with a proof outweighs the nodes that cannot tell.
            let has_proof = judges.iter().any(|it| !it.last_hosts.contains_key(&id));
            let known = Vec::from_iter(announced.values().filter_map(|it| it.last_host(id)));
            !has_proof && !known.is_empty() && known.iter().all(|last| last.differs_from(host))
        };
        let is_former = |id: NodeId, host: HostId| {
            announced.values().any(|it| it.former_hosts.get(&id) == Some(&host))
        };
        let applies = announced.len() == hellos.len();
        for (&id, entry) in &mut self.entries {
            let host = announced.get(&id).map(|it| it.host);
            let told = || announced.values().find_map(|it| it.former_hosts.get(&id).copied());
            entry.former_host = entry.former_host.or_else(told);
            match hellos.get(&id) {
                // A node that was a member may have been admitted by nodes that have a proof.
                Some(hello) if hello.flags.fresh && applies => {
                    entry.is_other_host = host.is_some_and(|host| is_other(id, host));
                }
                Some(_) => {
                    entry.is_other_host = applies && host.is_some_and(|it| is_former(id, it));
                }
                None => {
                    let judged = judges.iter().find_map(|it| it.last_host(id));
                    let any = || announced.values().find_map(|it| it.last_host(id));
                    entry.host = judged.or(entry.host).or_else(any);
                    entry.former_host.take_if(|it| Some(*it) == entry.host);
                    continue;
                }
            }
            if entry.is_other_host {
                let is_replaced = hellos.get(&id).is_some_and(|it| !it.flags.fresh);
                outbox.report(Report::OtherHost { node: id, is_replaced });
            } else {
                let last = std::mem::replace(&mut entry.host, host);
                let replaced = last.filter(|last| host.is_some_and(|it| it.differs_from(*last)));
                entry.former_host = replaced.or(entry.former_host).filter(|it| Some(*it) != host);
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
        let [_, first, second, ..] = states.pieces(ServiceId::Nodes, node) else { continue };
        match Announcement::decode([first.clone(), second.clone()]) {
            Ok(announcement) => drop(announced.insert(node, announcement)),
            Err(error) => outbox.report(Report::Malformed { node, error }),
        }
    }
    announced
}
