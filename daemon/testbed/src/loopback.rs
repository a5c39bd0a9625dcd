//! Finds free UDP ports for daemons that share this host, for systems without network namespaces.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};

/// Finds a UDP port that is free, together with the port below it, on the addresses 127.0.0.1 and
/// up of this many nodes.
///
/// # Errors
/// No such pair exists from 5404 to 6404.
pub fn free_port(count: usize) -> io::Result<u16> {
    let free = |port: u16| {
        (1..=count).all(|last| {
            let last = u8::try_from(last).unwrap_or(u8::MAX);
            let bind = |port| UdpSocket::bind((Ipv4Addr::new(127, 0, 0, last), port));
            bind(port).is_ok() && bind(port - 1).is_ok()
        })
    };
    (5405..6405).step_by(2).find(|port| free(*port)).ok_or_else(|| {
        io::Error::other("no two neighbouring ports from 5404 to 6404 are free on loopback")
    })
}
