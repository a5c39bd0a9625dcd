//! Redundant links: selects the networks for each packet, and fails over without a timeout.
//!
//! New frames use the smallest set of links that reaches all nodes. A token that follows frames
//! uses the same links. Over another link it would overtake them and request retransmissions, which
//! a slow link cannot carry. Retransmissions, joins and tokens of an idle ring use every link.
//! After a lost frame, everything uses every link until the links have been probed. So a failed
//! link costs one retransmission and no timeout.
//!
//! If no link reaches a node, other members relay its packets (`relay.rs`).
//!
//! Each link has its own [`Paths`]. An answer may return over any link and proves that the probe
//! has arrived. So each node judges only its sending direction, and one-way faults need no special
//! treatment. As everywhere in this crate, there is no I/O here, and the ring does not notice the
//! links.

mod cover;
mod damping;
mod failover;
mod loss;
mod relay;
mod set;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::damping::Damping;
use self::loss::LossRate;
use self::relay::Relay;
pub use self::relay::{RelayPeers, Relayed};
pub use self::set::LinkSet;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::output::{Attempt, Destination};
use crate::paths::{self, PacketOrigin, PathStatus, Paths};
use crate::planted;
use crate::planted::Plant;
use crate::wire::{KIND_COMMIT, KIND_FRAME, KIND_JOIN, KIND_SIGNAL, KIND_TOKEN, Packet, Signal};

/// Maximum number of links of a node.
pub const MAX_LINKS: usize = 8;

/// How long a refused port counts as closed.
const REFUSAL_EXPIRY: Duration = Duration::from_secs(1);

/// After a false alarm, losses are ignored for this many times the duration of the check. If
/// receivers are too slow, sending packets twice would make it worse.
const CALM_FACTOR: u32 = 4;

/// A node that answers on another link for this long should answer on all links.
const SETTLED: Duration = Duration::from_millis(500);

/// An action that the caller must execute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Execute this action on the link with this number.
    Path(usize, paths::Action),
    /// Report to the operator that a link to a node has failed while another one works, or that it
    /// works again.
    Report {
        /// Number of the link.
        link: usize,
        /// The node at the other end.
        node: NodeId,
        /// Whether the link works.
        up: bool,
    },
    /// Encrypt this packet, append it to each header, and send the results to these nodes.
    Relay {
        /// Neighbours that relay the packet, and the headers for them.
        envelopes: Vec<(NodeId, Bytes)>,
        /// The plain packet.
        packet: Bytes,
    },
    /// Send this packet to a neighbour.
    Forward(NodeId, Bytes),
    /// Report to the operator that packets to a node do not arrive directly and go through another
    /// one, or that they arrive again (`None`).
    Detour {
        /// The node that cannot be reached directly.
        node: NodeId,
        /// The neighbour that relays the packets.
        via: Option<NodeId>,
    },
}

#[derive(Debug)]
struct Link {
    paths: Paths,
    /// Whether this node has an address in the network.
    open: bool,
    damping: BTreeMap<NodeId, Damping>,
    /// End of the last probe round.
    last_round: Instant,
    loss: LossRate,
}

/// All links of this node.
#[derive(Debug)]
pub struct Links {
    links: Vec<Link>,
    now: Instant,
    /// The links for new frames.
    cover: LinkSet,
    /// Preference of the operator between links that work equally well.
    priorities: [u8; MAX_LINKS],
    mtu: usize,
    /// When packets were lost for an unknown reason, and the links not probed since then.
    suspected_since: Option<Instant>,
    unprobed: LinkSet,
    /// Until this time a lost frame does not start a check of the links.
    calm_until: Instant,
    /// Frames have been sent since the last token.
    frames_sent: bool,
    relay: Relay,
    actions: VecDeque<Action>,
    plant: Plant,
}

impl Links {
    /// Starts with a single link.
    #[must_use]
    pub fn new(first: Paths) -> Self {
        let (mtu, relay) = (first.mtu(), Relay::new(first.me()));
        Self {
            links: [Link::new(first)].into(),
            now: Instant::ORIGIN,
            cover: LinkSet::FIRST,
            priorities: [0; MAX_LINKS],
            mtu,
            suspected_since: None,
            unprobed: LinkSet::NONE,
            calm_until: Instant::ORIGIN,
            frames_sent: false,
            relay,
            actions: VecDeque::new(),
            plant: Plant::default(),
        }
    }

    /// The same links with a planted bug, for tests of the simulator. Release builds have no bugs
    /// to plant.
    #[must_use]
    pub fn with_planted(mut self, plant: Plant) -> Self {
        (self.plant, self.relay.plant) = (plant, plant);
        self
    }

    /// Adds a link, or replaces the one with this number.
    pub fn set(&mut self, link: usize, paths: Paths) {
        let new = Link::new(paths);
        match self.links.get_mut(link) {
            Some(old) => *old = new,
            None => self.links.push(new),
        }
        self.suspect_loss(true);
        self.update_cover();
    }

    /// Replaces all links. Each new one continues the link with the given position, or starts with
    /// the given paths. Without any new link, nothing changes.
    pub fn rearrange(&mut self, links: Vec<(Option<usize>, Paths)>) {
        if links.is_empty() {
            return;
        }
        let mut old: Vec<Option<Link>> = self.links.drain(..).map(Some).collect();
        let link = |(from, paths): (Option<usize>, Paths)| {
            from.and_then(|from| old.get_mut(from)?.take()).unwrap_or_else(|| Link::new(paths))
        };
        self.links = links.into_iter().map(link).collect();
        self.actions.retain(|action| !matches!(action, Action::Path(..) | Action::Report { .. }));
        self.cover = LinkSet::FIRST;
        self.suspect_loss(true);
        self.update_cover();
    }

    /// Removes all links from number `count` on. The first link always remains.
    pub fn truncate(&mut self, count: usize) {
        self.links.truncate(count.max(1));
        self.update_cover();
    }

    /// Sets the priorities of the links, by number. Of the links that work equally well, new frames
    /// use the one with the highest priority.
    pub fn set_priorities(&mut self, priorities: [u8; MAX_LINKS]) {
        self.priorities = priorities;
        self.update_cover();
    }

    /// Sets whether this node has an address on a link.
    pub fn open(&mut self, link: usize, open: bool) {
        let now = self.now;
        if let Some(link) = self.links.get_mut(link) {
            let closes = core::mem::replace(&mut link.open, open) && !open;
            if closes {
                link.paths.close(now);
                link.last_round = now;
                link.damping.values_mut().for_each(|damping| damping.update(now, false));
            }
        }
        self.suspect_loss(true);
        self.update_cover();
    }

    /// Sets the nodes of a link.
    pub fn set_nodes(&mut self, link: usize, nodes: &NodeSet) {
        if let Some(link) = self.links.get_mut(link) {
            link.paths.set_nodes(nodes);
            link.damping.retain(|node, _| nodes.contains(node));
        }
        self.update_cover();
    }

    /// Multiplies the timeout of path probes by [`crate::Ring::lateness`].
    pub fn set_lateness(&mut self, factor: u32) {
        for link in &mut self.links {
            link.paths.lateness = factor;
        }
    }

    /// Sets the current time for the following calls.
    pub const fn set_time(&mut self, now: Instant) {
        self.now = now;
    }

    /// Whether there is only one link, so that no selection is needed.
    #[must_use]
    pub const fn is_single(&self) -> bool {
        self.links.len() == 1
    }

    /// Paths of a link.
    #[must_use]
    pub fn paths(&self, link: usize) -> Option<&Paths> {
        self.links.get(link).map(|link| &link.paths)
    }

    /// Paths of a link.
    pub fn paths_mut(&mut self, link: usize) -> Option<&mut Paths> {
        self.links.get_mut(link).map(|link| &mut link.paths)
    }

    // -- inputs -----------------------------------------------------------------------------

    /// Processes a packet as [`Paths::receive`] does, for one link. Forwards relayed packets; those
    /// for this node follow from [`Links::next_relayed`].
    pub fn receive(
        &mut self,
        now: Instant,
        link: usize,
        origin: PacketOrigin,
        packet: Bytes,
    ) -> Option<Bytes> {
        let packet = self.receive_direct(now, link, origin, packet)?;
        self.unless_relayed(origin.from, packet)
    }

    fn receive_direct(
        &mut self,
        now: Instant,
        link: usize,
        origin: PacketOrigin,
        packet: Bytes,
    ) -> Option<Bytes> {
        let from = origin.from;
        self.now = now;
        let single = self.is_single();
        let paths = &mut self.links.get_mut(link)?.paths;
        if single {
            return paths.receive(now, origin, packet);
        }
        let taken = paths.receive(now, origin, packet.clone());
        match packet.first() {
            Some(&KIND_SIGNAL) => {
                if let Ok(Packet::Signal(Signal::Answer(nonce))) = Packet::decode(&packet) {
                    self.answered(link, from, nonce);
                }
            }
            // A node retransmits a frame of another one, so the frame was lost.
            Some(&KIND_FRAME) => {
                if let Some((_, _, originator)) = paths::frame_header(&packet)
                    && originator != from.get()
                {
                    self.on_repair(originator);
                }
            }
            Some(&KIND_JOIN) => self.suspect_loss(true),
            _ => {}
        }
        // A node that may have moved to another address is accepted as long as another link reaches
        // it.
        let on_other_link =
            || paths::is_for_ring(&packet) && !self.links_to(from).without(link).is_empty();
        if taken.is_none() && on_other_link() { Some(packet) } else { taken }
    }

    fn answered(&mut self, by: usize, from: NodeId, nonce: u64) {
        let now = self.now;
        for (_, link) in self.links.iter_mut().enumerate().filter(|(link, _)| *link != by) {
            link.paths.answered(now, from, None, nonce);
        }
    }

    /// A frame was retransmitted, by this node or another one.
    fn on_repair(&mut self, originator: u32) {
        let me = self.links.first().map(|link| link.paths.me().get());
        if me == Some(originator) {
            self.count_packet(true);
        }
        self.suspect_loss(false);
    }

    /// Processes an ICMP error for a port of a node. Returns `false` if another link to the node
    /// may still work, so that the error does not count against the node.
    pub fn refused(&mut self, link: usize, node: NodeId) -> bool {
        self.doubt(node);
        if self.is_single() {
            return true;
        }
        let now = self.now;
        if let Some(link) = self.links.get_mut(link) {
            link.damping.entry(node).or_default().refused = Some(now);
        }
        let may_work = |link: &Link| {
            let damping = link.damping.get(&node).copied().unwrap_or_default();
            let refuses = damping.refused.is_some_and(|at| now.since(at) < REFUSAL_EXPIRY);
            link.open && link.paths.has(node) && !refuses && damping.answers != Some(false)
        };
        !self.links.iter().any(may_work)
    }

    // -- selection of links -----------------------------------------------------------------

    /// Selects the links for a packet of the ring, and relays it if necessary.
    pub(crate) fn select(&mut self, to: Destination, packet: &[u8], attempt: Attempt) -> LinkSet {
        match to {
            Destination::Everyone => self.select_for_all(packet, attempt),
            Destination::Node(node) => self.select_for(node, packet, attempt, false),
            Destination::Fallback(node) => self.select_for(node, packet, attempt, true),
        }
    }

    fn select_for_all(&mut self, packet: &[u8], attempt: Attempt) -> LinkSet {
        let again = attempt.is_retransmission() && packet.first() == Some(&KIND_FRAME);
        // Multicast may be lost on some path.
        if again && let Some(paths) = self.paths_mut(0) {
            paths.request_round();
        }
        self.relay_to_all(packet, attempt);
        if self.links.len() == 1 {
            return LinkSet::FIRST;
        }
        match packet.first() {
            Some(&KIND_FRAME) if again => {
                let originator =
                    paths::frame_header(packet).map_or(0, |(_, _, originator)| originator);
                self.on_repair(originator);
                if planted!(self.plant, FramesAgainAsBefore) { self.cover } else { self.all() }
            }
            Some(&KIND_FRAME) => {
                self.frames_sent = true;
                self.cover_links()
            }
            Some(&KIND_JOIN) => {
                self.suspect_loss(true);
                self.all()
            }
            _ => self.all(),
        }
    }

    fn select_for(
        &mut self,
        node: NodeId,
        packet: &[u8],
        attempt: Attempt,
        fallback: bool,
    ) -> LinkSet {
        if fallback {
            for link in &mut self.links {
                link.paths.note_fallback(node, packet);
            }
        }
        self.relay_to(node, packet, attempt, fallback);
        if self.links.len() == 1 {
            return LinkSet::FIRST;
        }
        match packet.first() {
            Some(&KIND_TOKEN) if fallback => self.all(),
            Some(&KIND_TOKEN) => {
                let follows = core::mem::take(&mut self.frames_sent);
                let chosen = if follows { self.cover_links() } else { self.all() };
                let chosen = if self.suspected_since.is_some() {
                    chosen
                } else {
                    chosen.common(self.links_to(node))
                };
                if chosen.is_empty() { self.all() } else { chosen }
            }
            Some(&KIND_COMMIT) => {
                self.suspect_loss(true);
                self.all()
            }
            _ => self.all(),
        }
    }

    /// Links for a new frame or a token that follows it.
    fn cover_links(&mut self) -> LinkSet {
        if self.suspected_since.is_some() {
            return self.all();
        }
        self.count_packet(false);
        self.cover
    }

    /// All usable links.
    #[must_use]
    pub fn all(&self) -> LinkSet {
        self.links.iter().enumerate().filter(|(_, link)| link.open).map(|(at, _)| at).collect()
    }

    /// Links where the node answered in the last round.
    fn links_to(&self, node: NodeId) -> LinkSet {
        let answers = |link: &Link| {
            link.open
                && link.damping.get(&node).is_some_and(|damping| damping.answers == Some(true))
        };
        self.links.iter().enumerate().filter(|(_, link)| answers(link)).map(|(at, _)| at).collect()
    }

    /// Nodes that need a unicast copy on `link` of a multicast packet with `size` plain bytes,
    /// which is sent over `links`. Nodes that get the packet over another of these links need none.
    #[must_use]
    pub fn copies(&self, link: usize, links: LinkSet, size: usize) -> Vec<NodeId> {
        let Some(paths) = self.paths(link).filter(|paths| !paths.is_unrestricted(size)) else {
            return Vec::new();
        };
        let mut copies = paths.copies(size);
        copies.retain(|&node| {
            let direct = |other: usize| {
                self.paths(other).is_some_and(|paths| paths.reaches_directly(node, size))
            };
            !links.common(self.links_to(node)).without(link).iter().any(direct)
        });
        copies
    }

    /// Largest plain packet that reaches all nodes without fragments, in bytes. It leaves space for
    /// the envelope of relayed packets.
    #[must_use]
    pub fn mtu(&self) -> usize {
        let first = || self.paths(0).map_or(0, Paths::mtu);
        let mtu = if self.is_single() { first() } else { self.mtu };
        mtu.saturating_sub(self.relay.envelope_size())
    }

    // -- outputs ----------------------------------------------------------------------------

    /// When to call [`Links::tick`] next.
    #[must_use]
    pub fn due(&self) -> Instant {
        let open = self.links.iter().filter(|link| link.open);
        let paths = open.map(|link| link.paths.due()).min().unwrap_or(self.now + SETTLED);
        self.relay.due().map_or(paths, |relay| relay.min(paths))
    }

    /// Sends the next probes or evaluates the answers, if it is time. Returns whether the state of
    /// a link or the nodes that relay packets may have changed.
    pub fn tick(&mut self, now: Instant) -> bool {
        self.now = now;
        let mut ended = LinkSet::NONE;
        for (at, link) in self.links.iter_mut().enumerate().filter(|(_, link)| link.open) {
            if link.paths.tick(now) {
                ended.insert(at);
            }
        }
        self.tend_relay(!ended.is_empty());
        let outdated = self.relay.take_outdated(now);
        if ended.is_empty() || self.is_single() {
            return !ended.is_empty() || outdated;
        }
        for at in ended.iter() {
            self.on_round_end(at);
        }
        self.update_cover();
        true
    }

    /// Removes the next action.
    pub fn poll(&mut self) -> Option<Action> {
        if let Some(next) = self.actions.pop_front() {
            return Some(next);
        }
        let (at, step) = self
            .links
            .iter_mut()
            .enumerate()
            .find_map(|(at, link)| Some((at, link.paths.poll()?)))?;
        // The link of the probe may work in one direction only, so the answer uses every link.
        if let paths::Action::Probe(node, _, packet) = &step
            && is_answer(packet)
        {
            for other in self.all().without(at).iter() {
                if self.paths(other).is_some_and(|paths| paths.has(*node)) {
                    self.actions.push_back(Action::Path(other, step.clone()));
                }
            }
        }
        Some(Action::Path(at, step))
    }

    /// Whether new frames use this link.
    #[must_use]
    pub fn carries(&self, link: usize) -> bool {
        self.is_single() || self.cover.has(link)
    }

    /// Whether the link to this node was reported as failed while another link or a relay works.
    #[must_use]
    pub fn is_dead(&self, link: usize, node: NodeId) -> bool {
        let damping = self.links.get(link).and_then(|link| link.damping.get(&node));
        damping.is_some_and(|damping| !damping.reported_up) || self.relay.is_reported(node)
    }

    /// State of a link to all other nodes.
    pub fn status(&self, link: usize) -> impl Iterator<Item = PathStatus> {
        self.paths(link).into_iter().flat_map(Paths::status)
    }
}

impl Link {
    const fn new(paths: Paths) -> Self {
        Self {
            paths,
            open: true,
            damping: BTreeMap::new(),
            last_round: Instant::ORIGIN,
            loss: LossRate::new(),
        }
    }
}

/// Whether a packet is an answer to a probe. Answers must be encrypted separately for each link,
/// because it matters which of them arrive.
#[must_use]
pub fn is_answer(packet: &[u8]) -> bool {
    packet.starts_with(&[KIND_SIGNAL, Signal::ANSWER])
}

#[cfg(test)]
mod tests;
