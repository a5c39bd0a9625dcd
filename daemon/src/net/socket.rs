//! UDP socket with large buffers, priority and overflow statistics.
//!
//! The port is exclusive. With `SO_REUSEADDR`, a second daemon with the same address could start
//! and would receive half of the packets. It is set only while a socket replaces an older one of
//! this process. Other socket options are optional: if the kernel refuses one, a warning is logged.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};

use nix::errno::Errno;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{
    Ipv4RecvErr, Ipv6RecvErr, RcvBufForce, RxqOvfl, SndBufForce, UdpGroSegment,
};
use nix::{libc, setsockopt_impl, sockopt_impl};
use socket2::{Domain, Protocol, Type};
use tracing::warn;

use super::errors::NetError;

/// Requested size of the send and receive buffers in bytes: several full windows of the ring.
pub(super) const BUFFER: usize = 8 << 20;

/// `TC_PRIO_INTERACTIVE`, the highest priority that needs no privilege (socket(7)). Corosync uses
/// the same.
const PRIORITY: u32 = 6;

sockopt_impl!(
    /// `IP_UNICAST_IF`.
    Ipv4UnicastIf, SetOnly, libc::IPPROTO_IP, libc::IP_UNICAST_IF, u32
);
sockopt_impl!(
    /// `IPV6_UNICAST_IF`.
    Ipv6UnicastIf, SetOnly, libc::IPPROTO_IPV6, libc::IPV6_UNICAST_IF, u32
);

/// A bound, non-blocking UDP socket.
#[derive(Debug)]
pub(super) struct Socket {
    inner: socket2::Socket,
    at: SocketAddr,
}

impl Socket {
    /// Opens a socket and binds it to `at`. With `replacing`, a socket that [gives
    /// way](Self::allow_replacement) may be bound there already.
    pub(super) fn open(at: SocketAddr, replacing: bool) -> Result<Self, NetError> {
        let fail = |what| move |source| NetError::Socket { what, at, source };
        let inner = socket2::Socket::new(Domain::for_address(at), Type::DGRAM, Some(Protocol::UDP))
            .map_err(fail("open a UDP socket"))?;
        inner.set_nonblocking(true).map_err(fail("set O_NONBLOCK"))?;
        if at.is_ipv6() {
            inner.set_only_v6(true).map_err(fail("set IPV6_V6ONLY"))?;
        }
        inner.set_reuse_address(replacing).map_err(fail("set SO_REUSEADDR"))?;
        inner.bind(&at.into()).map_err(|source| bind_error(at, source))?;
        inner.set_reuse_address(false).map_err(fail("reset SO_REUSEADDR"))?;
        let socket = Self { inner, at };
        socket.enlarge();
        socket.optional("SO_PRIORITY", socket.inner.set_priority(PRIORITY));
        socket.optional("SO_RXQ_OVFL", setsockopt(&socket, RxqOvfl, &1).map_err(Into::into));
        Ok(socket)
    }

    /// Allows or forbids other sockets of this process to bind to the same address.
    pub(super) fn allow_replacement(&self, gives: bool) {
        // Fails only if the descriptor is not a socket.
        let _ = self.inner.set_reuse_address(gives);
    }

    /// Sends unicast over the interface with this index; 0 follows the routing table.
    pub(super) fn send_by(&self, interface: u32) -> io::Result<()> {
        // The option expects network byte order (ip(7)).
        let index = interface.to_be();
        let set = if self.at.is_ipv4() {
            setsockopt(self, Ipv4UnicastIf, &index)
        } else {
            setsockopt(self, Ipv6UnicastIf, &index)
        };
        set.map_err(Into::into)
    }

    /// Sets the differentiated services code point, 0 to 63.
    pub(super) fn set_dscp(&self, dscp: u8) {
        let class = u32::from(dscp) << 2;
        if self.at.is_ipv4() {
            self.optional("IP_TOS", self.inner.set_tos_v4(class));
        } else {
            self.optional("IPV6_TCLASS", self.inner.set_tclass_v6(class));
        }
        // The kernel derives a priority from the type of service.
        self.optional("SO_PRIORITY", self.inner.set_priority(PRIORITY));
    }

    /// The underlying socket, for options of a transport.
    pub(super) const fn inner(&self) -> &socket2::Socket {
        &self.inner
    }

    /// The address that the socket is bound to.
    pub(super) const fn at(&self) -> SocketAddr {
        self.at
    }

    /// Converts the result of setting an option that the transport requires.
    pub(super) fn need(&self, what: &'static str, set: io::Result<()>) -> Result<(), NetError> {
        set.map_err(|source| NetError::Socket { what, at: self.at, source })
    }

    /// Enables generic receive offload. Returns whether the kernel supports it.
    pub(super) fn coalesce(&self) -> bool {
        setsockopt(self, UdpGroSegment, &true).is_ok()
    }

    /// Enables the error queue for ICMP errors.
    pub(super) fn report_refusals(&self) {
        let set = if self.at.is_ipv4() {
            setsockopt(self, Ipv4RecvErr, &true)
        } else {
            setsockopt(self, Ipv6RecvErr, &true)
        };
        self.optional("IP_RECVERR", set.map_err(Into::into));
    }

    /// Sets the buffer sizes, beyond the limits of the administrator if that is permitted.
    fn enlarge(&self) {
        if setsockopt(self, RcvBufForce, &BUFFER).is_err() {
            self.optional("SO_RCVBUF", self.inner.set_recv_buffer_size(BUFFER));
        }
        if setsockopt(self, SndBufForce, &BUFFER).is_err() {
            self.optional("SO_SNDBUF", self.inner.set_send_buffer_size(BUFFER));
        }
        // The kernel doubles the requested size for its own overhead, and returns the doubled
        // value.
        let granted = self.inner.recv_buffer_size().map_or(0, |size| size / 2);
        if granted < BUFFER {
            warn!(
                target: "TOTEM",
                "receive buffer of {} is {granted} bytes, {BUFFER} were asked for: raise \
                 net.core.rmem_max, or bursts will be lost",
                self.at,
            );
        }
    }

    fn optional(&self, option: &'static str, result: io::Result<()>) {
        if let Err(error) = result {
            warn!(target: "TOTEM", "{option} of {} not set: {error}", self.at);
        }
    }
}

fn bind_error(at: SocketAddr, source: io::Error) -> NetError {
    match source.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EADDRINUSE) => NetError::InUse { address: at.ip(), port: at.port() },
        Some(Errno::EADDRNOTAVAIL) => NetError::NotLocal(at.ip()),
        Some(_) | None => NetError::Socket { what: "bind", at, source },
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inner.as_fd()
    }
}

impl AsRawFd for Socket {
    fn as_raw_fd(&self) -> RawFd {
        self.inner.as_raw_fd()
    }
}
