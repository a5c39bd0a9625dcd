//! The kinds of transport. The settings name them, also on systems without the module `net`.

use std::net::IpAddr;

/// How a packet reaches all nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transport {
    /// One packet to a multicast group.
    Multicast {
        /// Multicast address.
        group: IpAddr,
        /// Time to live: maximum number of hops.
        ttl: u8,
    },
    /// One packet to 255.255.255.255.
    Broadcast,
    /// One packet per node (`udpu` in Corosync).
    Unicast,
}
