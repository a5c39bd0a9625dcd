//! Names of release 0.2.0, so that its programs still compile. Each module re-exports its part.
//!
//! Rust cannot alias fields, or variants with data. The changelog lists those.

#![expect(non_upper_case_globals, reason = "constants stand in for variants")]

#[doc(hidden)]
pub(crate) mod links {
    #[deprecated(note = "use `links::MAX_LINKS`")]
    pub const MOST_LINKS: usize = crate::links::MAX_LINKS;
}

#[doc(hidden)]
pub(crate) mod seal {
    #[deprecated(note = "use `seal::MAX_SENDERS`")]
    pub const MOST_SENDERS: usize = crate::seal::MAX_SENDERS;
}

#[doc(hidden)]
pub mod ways {
    #[deprecated(note = "use `paths::Port`")]
    pub type Port = crate::paths::Port;
    #[deprecated(note = "use `paths::Action`")]
    pub type Action = crate::paths::Action;
    #[deprecated(note = "use `paths::PathChange`")]
    pub type News = crate::paths::PathChange;
    #[deprecated(note = "use `paths::PathStatus`")]
    pub type Way = crate::paths::PathStatus;
    #[deprecated(note = "use `paths::Paths`")]
    pub type Ways = crate::paths::Paths;
}

#[doc(hidden)]
pub(crate) mod wire {
    #[deprecated(note = "use `wire::Origin`")]
    pub type Filled = crate::wire::Origin;
    #[deprecated(note = "use `wire::MIN_PACKET_LIMIT`")]
    pub const SMALLEST_LIMIT: usize = crate::wire::MIN_PACKET_LIMIT;
    #[deprecated(note = "use `wire::MAX_PACKET`")]
    pub const LARGEST_PACKET: usize = crate::wire::MAX_PACKET;
    #[deprecated(note = "use `wire::MAX_MEMBERS`")]
    pub const MOST_MEMBERS: usize = crate::wire::MAX_MEMBERS;
    #[deprecated(note = "use `wire::MAX_MESSAGE`")]
    pub const LARGEST_MESSAGE: usize = crate::wire::MAX_MESSAGE;
    #[deprecated(note = "use `wire::MAX_HOLES`")]
    pub const MOST_HOLES: usize = crate::wire::MAX_HOLES;
    #[deprecated(note = "use `wire::MAX_RANGES`")]
    pub const MOST_RANGES: usize = crate::wire::MAX_RANGES;
}

#[doc(hidden)]
pub(crate) mod root {
    #[deprecated(note = "use `Features`")]
    pub type Abilities = crate::Features;
    #[deprecated(note = "use `Software`")]
    pub type Profile = crate::Software;
    #[deprecated(note = "use `PauseEvent`")]
    pub type Silence = crate::PauseEvent;
    #[deprecated(note = "use `Gauges`")]
    pub type Pace = crate::Gauges;
}

#[doc(hidden)]
impl crate::links::Links {
    #[deprecated(note = "use `set_time`")]
    pub const fn pass(&mut self, now: crate::Instant) {
        self.set_time(now);
    }
    #[deprecated(note = "use `paths`")]
    pub fn of(&self, link: usize) -> Option<&crate::paths::Paths> {
        self.paths(link)
    }
    #[deprecated(note = "use `paths_mut`")]
    pub fn of_mut(&mut self, link: usize) -> Option<&mut crate::paths::Paths> {
        self.paths_mut(link)
    }
    #[deprecated(note = "use `links_for_all`")]
    pub fn leaving(&mut self, packet: &[u8]) -> crate::links::LinkSet {
        self.links_for_all(packet)
    }
    #[deprecated(note = "use `links_for`")]
    pub fn leaving_for(
        &mut self,
        node: crate::NodeId,
        packet: &[u8],
        fallback: bool,
    ) -> crate::links::LinkSet {
        self.links_for(node, packet, fallback)
    }
    #[deprecated(note = "use `mtu`")]
    pub fn fits(&self) -> usize {
        self.mtu()
    }
    #[deprecated(note = "use `tick`")]
    pub fn tend(&mut self, now: crate::Instant) -> bool {
        self.tick(now)
    }
    #[deprecated(note = "use `status`")]
    pub fn ways(&self, link: usize) -> impl Iterator<Item = crate::paths::PathStatus> {
        self.status(link)
    }
}

#[doc(hidden)]
impl crate::seal::Seal {
    #[deprecated(note = "use `restart`")]
    pub fn begin_anew(&mut self, boot: u64) {
        self.restart(boot);
    }
    #[deprecated(note = "use `set_addresses`")]
    pub fn set_homes(
        &mut self,
        addresses: alloc::collections::BTreeMap<crate::NodeId, alloc::vec::Vec<core::net::IpAddr>>,
    ) {
        self.set_addresses(addresses);
    }
    #[deprecated(note = "use `expect_redundant`")]
    pub const fn expect_copies(&mut self, redundant: bool) {
        self.expect_redundant(redundant);
    }
    #[deprecated(note = "use `apply_keys`")]
    pub fn follow(
        &mut self,
        current: &crate::seal::ClusterKey,
        next: Option<crate::seal::ClusterKey>,
    ) -> Result<(), crate::seal::KeyError> {
        self.apply_keys(current, next)
    }
}

#[doc(hidden)]
impl crate::seal::SealError {
    #[deprecated(note = "use `Loopback`")]
    pub const Looped: Self = Self::Loopback;
}

#[doc(hidden)]
impl crate::seal::Opener {
    #[deprecated(note = "use `set_addresses`")]
    pub fn set_homes(
        &mut self,
        addresses: alloc::collections::BTreeMap<crate::NodeId, alloc::vec::Vec<core::net::IpAddr>>,
    ) {
        self.set_addresses(addresses);
    }
    #[deprecated(note = "use `expect_redundant`")]
    pub const fn expect_copies(&mut self, redundant: bool) {
        self.expect_redundant(redundant);
    }
}

#[doc(hidden)]
impl crate::paths::Port {
    #[deprecated(note = "use `Data`")]
    pub const Everyone: Self = Self::Data;
    #[deprecated(note = "use `Token`")]
    pub const Alone: Self = Self::Token;
}

#[doc(hidden)]
impl crate::paths::PathChange {
    #[deprecated(note = "use `MulticastLost`")]
    pub const Unreached: Self = Self::MulticastLost;
    #[deprecated(note = "use `MulticastRestored`")]
    pub const Reached: Self = Self::MulticastRestored;
    #[deprecated(note = "use `InboundMulticastLost`")]
    pub const Unheard: Self = Self::InboundMulticastLost;
    #[deprecated(note = "use `InboundMulticastRestored`")]
    pub const Heard: Self = Self::InboundMulticastRestored;
    #[deprecated(note = "use `MtuRestored`")]
    pub const Wide: Self = Self::MtuRestored;
    #[deprecated(note = "use `TokenPortClosed`")]
    pub const Closed: Self = Self::TokenPortClosed;
    #[deprecated(note = "use `TokenPortOpen`")]
    pub const Open: Self = Self::TokenPortOpen;
    #[deprecated(note = "use `UnicastLost`")]
    pub const Lost: Self = Self::UnicastLost;
}

#[doc(hidden)]
impl crate::paths::Paths {
    #[deprecated(note = "use `is_unrestricted`")]
    pub const fn is_plain(&self, size: usize) -> bool {
        self.is_unrestricted(size)
    }
    #[deprecated(note = "use `fragment`")]
    pub fn fitted(&mut self, node: crate::NodeId, packet: &[u8]) -> alloc::vec::Vec<bytes::Bytes> {
        self.fragment(node, packet)
    }
    #[deprecated(note = "use `mtu`")]
    pub fn fits(&self) -> usize {
        self.mtu()
    }
    #[deprecated(note = "use `status`")]
    pub fn ways(&self) -> impl Iterator<Item = crate::paths::PathStatus> {
        self.status()
    }
    #[deprecated(note = "use `note_source_address`")]
    pub fn seen_elsewhere(&mut self, node: crate::NodeId, at: core::net::IpAddr) {
        self.note_source_address(node, at);
    }
    #[deprecated(note = "use `note_fallback`")]
    pub fn detoured(&mut self, node: crate::NodeId, packet: &[u8]) {
        self.note_fallback(node, packet);
    }
    #[deprecated(note = "use `note_multicast`")]
    pub fn leaving(&mut self, packet: &[u8]) -> bool {
        self.note_multicast(packet)
    }
    #[deprecated(note = "use `tick`")]
    pub fn tend(&mut self, now: crate::Instant) -> bool {
        self.tick(now)
    }
}

#[doc(hidden)]
impl crate::wire::CommitToken {
    #[deprecated(note = "use `is_complete`")]
    pub fn is_filled(&self) -> bool {
        self.is_complete()
    }
}

#[doc(hidden)]
impl crate::Timing {
    #[deprecated(note = "use `silence_timeout`")]
    pub fn patience(&self) -> core::time::Duration {
        self.silence_timeout()
    }
}

#[doc(hidden)]
impl crate::RingSeq {
    #[deprecated(note = "use `from_clock`")]
    pub fn after_loss(wall: core::time::Duration) -> Self {
        Self::from_clock(wall)
    }
    #[deprecated(note = "use `MAX`")]
    pub const MOST: Self = Self::MAX;
}

#[doc(hidden)]
impl crate::Features {
    #[deprecated(note = "use `NEGOTIATION`")]
    pub const PROFILE: Self = Self::NEGOTIATION;
    #[deprecated(note = "use `contains`")]
    pub const fn include(self, these: Self) -> bool {
        self.contains(these)
    }
    #[deprecated(note = "use `intersection`")]
    pub const fn common(self, other: Self) -> Self {
        self.intersection(other)
    }
}

#[doc(hidden)]
impl crate::Software {
    #[deprecated(note = "use `probe_nonce`")]
    pub const fn ask(self) -> u64 {
        self.probe_nonce()
    }
    #[deprecated(note = "use `from_probe`")]
    pub const fn of_probe(nonce: u64) -> Option<Self> {
        Self::from_probe(nonce)
    }
}

#[doc(hidden)]
impl crate::Release {
    #[deprecated(note = "use `CURRENT`")]
    pub const THIS: Self = Self::CURRENT;
}

#[doc(hidden)]
impl crate::Ring {
    #[deprecated(note = "use `token_delay`")]
    pub fn awaited(&self) -> Option<core::time::Duration> {
        self.token_delay()
    }
    #[deprecated(note = "use `probe_members`")]
    pub fn greet(&mut self) {
        self.probe_members();
    }
    #[deprecated(note = "use `restart`")]
    pub fn begin_anew(&mut self, now: crate::Instant, boot: u64) {
        self.restart(now, boot);
    }
    #[deprecated(note = "use `set_mtu`")]
    pub const fn fit(&mut self, packet: usize) {
        self.set_mtu(packet);
    }
    #[deprecated(note = "use `poll_pause`")]
    pub fn silence(&mut self) -> Option<crate::PauseEvent> {
        self.poll_pause()
    }
    #[deprecated(note = "use `software`")]
    pub fn profile(&self, node: crate::NodeId) -> Option<crate::Software> {
        self.software(node)
    }
    #[deprecated(note = "use `common_features`")]
    pub fn common(&self) -> crate::Features {
        self.common_features()
    }
    #[deprecated(note = "use `gauges`")]
    pub fn pace(&self) -> crate::Gauges {
        self.gauges()
    }
}

#[doc(hidden)]
impl crate::Timer {
    #[deprecated(note = "use `Negotiate`")]
    pub const Introduce: Self = Self::Negotiate;
}
