//! Finds the user at the other end of a TCP connection within this host.
//!
//! Every local user can invent the headers of a proxy, but not the owner of a socket. The kernel
//! lists it in `/proc/net/tcp` and `tcp6` (proc_net(5)).

use std::net::SocketAddr;

use procfs::process::Process;

/// The user id of the socket at `peer` that is connected to `server`.
pub(super) fn find(peer: SocketAddr, server: SocketAddr) -> Option<u32> {
    let canonical = |at: SocketAddr| (at.ip().to_canonical(), at.port());
    let ends = [peer, server].map(canonical);
    let process = Process::myself().ok()?;
    // A host without IPv6 lacks the second table.
    let mut sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
    // A socket that was closed has no inode, and is listed as root's.
    let found = sockets
        .find(|it| it.inode != 0 && [it.local_address, it.remote_address].map(canonical) == ends);
    found.map(|socket| socket.uid)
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
