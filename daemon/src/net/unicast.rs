//! Unicast transport (`udpu`): sends a copy of each multicast packet to every node. Works in all
//! networks where the hosts can reach each other.
//!
//! Packets are sent only to known addresses of nodes. ICMP errors are received for data as well as
//! tokens.

use super::Ports;
use super::address::Addresses;
use super::errors::NetError;
use super::socket::Socket;

/// Opens the sockets of the transport.
pub(super) fn open(addresses: &Addresses, replacing: bool) -> Result<Ports, NetError> {
    let (local, mut below) = (addresses.local(), addresses.local());
    below.set_port(local.port() - 1);
    let token = Socket::open(below, replacing)?;
    let data = Socket::open(local, replacing)?;
    Ok(Ports { data, token, aside: None, everyone: addresses.peers() })
}
