//! Finds the user at the other end of a TCP connection within this host.
//!
//! Every local user can invent the headers of a proxy, but not the owner of a socket. The kernel
//! lists it in `/proc/net/tcp` and `tcp6` (proc_net(5)).

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

/// The user id of the socket at `peer` that is connected to `server`.
pub(super) fn find(peer: SocketAddr, server: SocketAddr) -> Option<u32> {
    let canonical = |at: SocketAddr| (at.ip().to_canonical(), at.port());
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"].map(File::open);
    let lines = tables.into_iter().flatten().map(|table| BufReader::new(table).lines());
    lines.flat_map(|lines| lines.map_while(Result::ok)).find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, _, _, _, _, user, _, inode, ..] = fields[..] else { return None };
        let is_match = address(local)? == canonical(peer) && address(remote)? == canonical(server);
        // A socket that was closed has no inode, and is listed as root's.
        (is_match && inode != "0").then(|| user.parse().ok())?
    })
}

/// Parses `0100007F:25C0`: words of 32 bits in the byte order of the host, and the port.
fn address(text: &str) -> Option<(IpAddr, u16)> {
    let (words, port) = text.split_once(':')?;
    let word = |index: usize| u32::from_str_radix(words.get(index * 8..index * 8 + 8)?, 16).ok();
    let bytes: Vec<u8> = (0..4).map_while(word).flat_map(u32::to_ne_bytes).collect();
    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some((ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_owner_of_an_open_connection_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        assert_eq!(super::find(peer, server), Some(rustix::process::geteuid().as_raw()));
        drop(client);
        assert_eq!(super::find(peer, server), None);
    }
}
