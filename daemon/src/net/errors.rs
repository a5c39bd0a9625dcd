//! Classifies errors of UDP sockets, and reads ICMP errors from the error queue (`IP_RECVERR`).
//!
//! Errors while opening the sockets end the start. Later errors never stop the node: the packet is
//! lost, and the next one is tried. An ICMP "port unreachable" is only a hint that a node is down,
//! because it can be forged.

use std::io;
use std::io::IoSliceMut;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};

use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg};
use thiserror::Error;

/// Why the sockets cannot be opened.
#[derive(Debug, Error)]
pub enum NetError {
    /// Another socket uses the port.
    #[error("UDP port {port} of {address} is in use: another program, or another clusterd, has it")]
    InUse { address: IpAddr, port: u16 },
    /// No interface of this host has the address.
    #[error("no network interface of this machine has the address {0}, which is this node's")]
    NotLocal(IpAddr),
    /// The transport does not support the address family.
    #[error("{what} does not work with the address {address}")]
    Family {
        /// The transport.
        what: &'static str,
        address: IpAddr,
    },
    /// `getrandom` failed.
    #[error("cannot get random bytes: {0}")]
    Random(io::Error),
    /// The epoll descriptor for additional links cannot be created.
    #[error("cannot watch sockets: {0}")]
    LinkPoller(io::Error),
    /// A system call failed.
    #[error("cannot {what} for {at}: {source}")]
    Socket {
        /// Operation that failed.
        what: &'static str,
        /// Address of the socket.
        at: SocketAddr,
        source: io::Error,
    },
}

/// Reaction to a failed send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Failure {
    /// The call was interrupted: repeat it.
    Again,
    /// This may be the ICMP error of an earlier packet to any node: read the error queue and repeat
    /// the call.
    Earlier,
    /// The send buffer is full: drop the rest of the burst.
    Full,
    /// The queue of the network card is full: drop this packet. Packets to other nodes may use
    /// another card.
    Crowded,
    /// Segmentation offload is not possible on this path: send the frames one by one.
    Segmentation,
    /// Drop this packet and continue with the next one.
    Lost,
}

impl Failure {
    /// Classifies `errno`. `segmented` means that the send used segmentation offload.
    pub(super) const fn of(errno: Errno, segmented: bool) -> Self {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "an open set of errors, all others mean loss"
        )]
        match errno {
            Errno::EINTR => Self::Again,
            // With `IP_RECVERR`, the next send returns the ICMP errors of earlier packets, and also
            // the failed ARP resolution of a host.
            Errno::ECONNREFUSED
            | Errno::EHOSTUNREACH
            | Errno::ENETUNREACH
            | Errno::EHOSTDOWN
            | Errno::ENONET
            | Errno::ENOPROTOOPT
            | Errno::EPROTO
            | Errno::EACCES => Self::Earlier,
            Errno::EMSGSIZE | Errno::EOPNOTSUPP if !segmented => Self::Earlier,
            Errno::EAGAIN => Self::Full,
            Errno::ENOBUFS => Self::Crowded,
            // EIO: no checksum offload. EINVAL: old kernel. EMSGSIZE: the segment exceeds the MTU
            // of the device, and the kernel fragments only packets that are sent individually.
            Errno::EIO | Errno::EINVAL | Errno::EOPNOTSUPP | Errno::EMSGSIZE if segmented => {
                Self::Segmentation
            }
            _ => Self::Lost,
        }
    }
}

/// Maximum number of errors that are read at once.
const MAX_ERRORS: usize = 64;

/// Reads the error queue of a socket. Returns the destinations that were reported as closed, with
/// ports up to `most`. Other errors are dropped.
pub(super) fn refusals(socket: impl AsFd, most: u16) -> Vec<SocketAddr> {
    let fd = socket.as_fd().as_raw_fd();
    let mut found = Vec::new();
    for _ in 0..MAX_ERRORS {
        // `sock_extended_err`, and the IPv4 or IPv6 address of the host that reported the error.
        let mut control = cmsg_space!([u8; 16], [u8; 28]);
        let mut content = [0; 64];
        let mut slices = [IoSliceMut::new(&mut content)];
        let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
        let Ok(message) = recvmsg::<SockaddrStorage>(fd, &mut slices, Some(&mut control), flags)
        else {
            break;
        };
        let refused = message.cmsgs().is_ok_and(|mut cmsgs| cmsgs.any(|cmsg| is_refusal(&cmsg)));
        // The name is the original destination of the packet (ip(7), `IP_RECVERR`).
        let to = message.address.as_ref().and_then(socket_address);
        if let (true, Some(to)) = (refused, to.filter(|to| to.port() <= most)) {
            found.push(to);
        }
    }
    found
}

fn is_refusal(cmsg: &ControlMessageOwned) -> bool {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "an enum of another crate, all others are \
                                                        no errors"
    )]
    let errno = match cmsg {
        ControlMessageOwned::Ipv4RecvErr(error, _) => error.ee_errno,
        ControlMessageOwned::Ipv6RecvErr(error, _) => error.ee_errno,
        _ => return false,
    };
    i32::try_from(errno).is_ok_and(|raw| Errno::from_raw(raw) == Errno::ECONNREFUSED)
}

/// Converts a socket address; `None` if it is neither IPv4 nor IPv6.
pub(crate) fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| SocketAddr::V4((*v4).into()));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddr::V6((*v6).into())))
}

#[cfg(test)]
mod tests;
