//! Keeps the id of a lost node from a replacement machine until the old one is proven to have
//! stopped.
//!
//! The managers know nodes by their ids, and take a new boot under an id as the proof that the
//! previous one has ended. That is true only for the same host. So the nodes number the hosts of
//! each id. After a ring change, each one announces its own host, the latest [`Holder`] of each id,
//! and the nodes that have no proof of their stop. The highest number is the only truth about an
//! id, so a node that has missed a replacement cannot speak for the old host.
//!
//! - A starting host that is not the holder of an id without a proof is not admitted, and ends.
//! - Where nothing gives proofs, as under Pacemaker, a quorate partition admits it. An earlier
//!   holder that returns without a restart is refused instead: one id must not vote twice.
//!
//! The announcement has the second and third piece of the node table's state. The rules apply if
//! all nodes have sent one. Numbers are big-endian:
//!
//! | piece | bytes | content |
//! |---|---|---|
//! | 2 | 16 | the host of the sender |
//! | 2 | 1 | 1 if `fenced` has judged the list, otherwise 0 |
//! | 2 | 4 each | a node without a proof |
//! | 3 | 4 + 4 + 16 each | a node, the number of its latest host, and that host |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use totem::{Evidence, NodeId, NodeSet};

use super::super::effect::{Departure, Exit, Report};
use super::super::outbox::Outbox;
use super::super::sync::States;
use super::super::wire::{MessageError, Reader, ServiceId};
use super::entry::HostVerdict;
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

/// The latest host that was admitted under an id.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Holder {
    /// Rises whenever another host takes the id.
    number: u32,
    host: HostId,
}

#[derive(Debug)]
struct Announcement {
    host: HostId,
    is_judged: bool,
    unproven: BTreeSet<NodeId>,
    holders: BTreeMap<NodeId, Holder>,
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

impl Holder {
    /// The holder after `host` is admitted.
    fn followed_by(self, host: HostId) -> Self {
        Self { number: self.number.saturating_add(host.differs_from(self.host).into()), host }
    }
}

/// The holder with the highest number; the last one of several.
fn latest(holders: impl IntoIterator<Item = Holder>) -> Option<Holder> {
    holders.into_iter().max_by_key(|it| it.number)
}

impl Announcement {
    fn encode(&self) -> [Vec<u8>; 2] {
        let (mut first, mut second) = (Vec::new(), Vec::new());
        self.host.put(&mut first);
        first.push(self.is_judged.into());
        first.extend(self.unproven.iter().flat_map(|id| id.get().to_be_bytes()));
        for (id, holder) in &self.holders {
            second.extend([id.get(), holder.number].into_iter().flat_map(u32::to_be_bytes));
            holder.host.put(&mut second);
        }
        [first, second]
    }

    fn decode(pieces: [Bytes; 2]) -> Result<Self, MessageError> {
        let [mut first, second] = pieces.map(|piece| Reader::new("list of hosts", piece));
        let (host, is_judged) = (HostId::read(&mut first)?, first.u8()? != 0);
        let holder = |it: &mut Reader| Ok(Holder { number: it.u32()?, host: HostId::read(it)? });
        let unproven = read_all(first, |_| Ok(()))?.into_keys().collect();
        Ok(Self { host, is_judged, unproven, holders: read_all(second, holder)? })
    }
}

fn read_all<T>(
    mut reader: Reader,
    read: impl Fn(&mut Reader) -> Result<T, MessageError>,
) -> Result<BTreeMap<NodeId, T>, MessageError> {
    let mut all = BTreeMap::new();
    while !reader.is_empty() {
        let id = reader.u32()?;
        let id = NodeId::new(id).ok_or_else(|| reader.bad("node", id))?;
        all.insert(id, read(&mut reader)?);
    }
    Ok(all)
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
        let configured = self.entries.iter().filter(|(_, entry)| entry.configured);
        let unproven = configured.clone().filter(|(id, _)| **id != self.me).filter(is_unproven);
        let announcement = Announcement {
            host: self.host?,
            is_judged: matches!(rule, Unproven::Listed(_)),
            unproven: unproven.map(|(id, _)| *id).collect(),
            holders: configured.filter_map(|(id, _)| Some((*id, *self.holders.get(id)?))).collect(),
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
        let announced = Announcements::of(hellos, states, outbox);
        let applies = announced.0.len() == hellos.len();
        // All nodes reach the same verdict, also those whose configuration lacks an id.
        self.other_hosts.clear();
        for (&id, hello) in hellos.iter() {
            // A node that was a member may have been admitted by nodes that have a proof.
            let is_fresh = hello.flags.fresh;
            let is_other = applies
                && if is_fresh { announced.is_early(id) } else { announced.is_replaced(id) };
            let verdict = if is_other { HostVerdict::Refused } else { HostVerdict::Accepted };
            self.entries.entry(id).and_modify(|entry| entry.host = verdict);
            if is_other {
                self.other_hosts.insert(id);
                outbox.report(Report::OtherHost { node: id, is_replaced: !is_fresh });
            }
        }
        self.update_holders(&announced, hellos);
        let is_refused = self.is_other_host(self.me);
        hellos.retain(|id, _| if is_refused { *id == self.me } else { !self.is_other_host(*id) });
        is_refused.then_some(Exit::OtherHost)
    }

    /// Takes the admitted hosts, and the latest holders of all other ids that any node lists.
    fn update_holders(&mut self, announced: &Announcements, hellos: &BTreeMap<NodeId, Hello>) {
        let told = announced.0.values().flat_map(|it| it.holders.keys());
        let configured = self.entries.iter().filter(|(_, it)| it.configured).map(|(id, _)| id);
        let holder = |&id: &NodeId| {
            let holder = if hellos.contains_key(&id) && !self.is_other_host(id) {
                announced.after_admission(id)
            } else {
                latest(announced.told_by_others(id).chain(self.holders.get(&id).copied()))
            };
            Some((id, holder?))
        };
        let ids = BTreeSet::from_iter(told.chain(configured).chain(hellos.keys()));
        self.holders = ids.into_iter().filter_map(holder).collect();
    }

    /// Whether a node is refused on this ring for its host.
    pub(crate) fn is_other_host(&self, id: NodeId) -> bool {
        self.other_hosts.contains(&id)
    }
}

/// The announcements of the nodes that have introduced themselves.
struct Announcements(BTreeMap<NodeId, Announcement>);

impl Announcements {
    fn of(hellos: &BTreeMap<NodeId, Hello>, states: &States, outbox: &mut Outbox) -> Self {
        let mut announced = BTreeMap::new();
        for &node in hellos.keys() {
            let [_, first, second, ..] = states.pieces(ServiceId::Nodes, node) else { continue };
            match Announcement::decode([first.clone(), second.clone()]) {
                Ok(announcement) => drop(announced.insert(node, announcement)),
                Err(error) => outbox.report(Report::Malformed { node, error }),
            }
        }
        Self(announced)
    }

    /// The host under an id on this ring. That of a node of release 0.5 is unknown.
    fn host(&self, id: NodeId) -> HostId {
        self.0.get(&id).map(|it| it.host).unwrap_or_default()
    }

    fn told_by_itself(&self, id: NodeId) -> Option<Holder> {
        self.0.get(&id)?.holders.get(&id).copied()
    }

    fn told_by_others(&self, id: NodeId) -> impl Iterator<Item = Holder> {
        let others = self.0.iter().filter(move |(node, _)| **node != id);
        others.filter_map(move |(_, it)| it.holders.get(&id).copied())
    }

    /// The number of the latest holder that the others know, if that is another host.
    fn other_holder(&self, id: NodeId) -> Option<u32> {
        let (number, host) = (latest(self.told_by_others(id))?.number, self.host(id));
        let is_other = |it: Holder| it.number == number && it.host.differs_from(host);
        self.told_by_others(id).any(is_other).then_some(number)
    }

    /// Whether a starting host would take the id of another one that may still run.
    fn is_early(&self, id: NodeId) -> bool {
        // One `fenced` with a proof outweighs the nodes that cannot tell.
        let has_proof = self.0.values().any(|it| it.is_judged && !it.unproven.contains(&id));
        // A node that has just started doubts all others, and knows nothing.
        let doubts = |it: &Announcement| it.unproven.contains(&id) && it.holders.contains_key(&id);
        !has_proof && self.0.values().any(doubts) && self.other_holder(id).is_some()
    }

    /// Whether another host has taken the id since the admission of this one.
    fn is_replaced(&self, id: NodeId) -> bool {
        let own = self.told_by_itself(id).map_or(0, |it| it.number);
        self.other_holder(id).is_some_and(|number| number > own)
    }

    fn after_admission(&self, id: NodeId) -> Option<Holder> {
        let known = self.told_by_others(id).chain(self.told_by_itself(id));
        latest(known.chain([Holder::default()]).map(|it| it.followed_by(self.host(id))))
    }
}
