//! The settings that may differ between the nodes, and the local and announced addresses that
//! follow from them.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use daemon::settings::KeySource;

use crate::Error;

#[derive(Clone, Debug, Default)]
pub(crate) struct Local {
    pub(crate) state_dir: Option<PathBuf>,
    pub(crate) run_dir: Option<PathBuf>,
    /// TCP port for the connections between nodes; 0 for the default.
    pub(crate) transfer_port: u16,
    /// Local address of an embedded node; port 0 stands for the announced port.
    pub(crate) bind: Option<SocketAddr>,
    pub(crate) admits_guests: bool,
    pub(crate) next_key: Option<KeySource>,
}

impl Local {
    /// The bind address for UDP and the TCP port of an embedded node. `own_port` is the port in its
    /// entry of the list of voters.
    pub(crate) fn sockets(
        &self,
        own_port: Option<u16>,
        cluster_port: u16,
    ) -> Result<(Option<SocketAddr>, TcpPort), Error> {
        let announced = own_port.unwrap_or(cluster_port);
        let mut bind = self.bind;
        match &mut bind {
            Some(bind) if bind.port() == 0 => bind.set_port(announced),
            Some(bind) if bind.port() == 1 => {
                let text = format!("cannot bind to {bind}: a node needs the port below it, too");
                return Err(Error::Invalid(text));
            }
            Some(_) | None => {}
        }
        let tcp = if self.transfer_port == 0 && (own_port.is_some() || bind.is_some()) {
            TcpPort::like_udp(bind, announced)
        } else {
            TcpPort { ip: bind.map(|it| it.ip()), ..self.transfer_port.into() }
        };
        Ok((bind, tcp))
    }
}

/// Where a node accepts TCP connections, and where the other nodes reach that socket.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpPort {
    /// The local address, if it is not that of the node on the ring.
    ip: Option<IpAddr>,
    /// 0 for any free port.
    local: u16,
    /// The port for other nodes, if it may differ from the local one.
    announced: Option<u16>,
}

impl From<u16> for TcpPort {
    fn from(local: u16) -> Self {
        Self { local, ..Self::default() }
    }
}

impl TcpPort {
    /// The port with the local and the announced number of the UDP port for data.
    pub(crate) fn like_udp(bind: Option<SocketAddr>, announced: u16) -> Self {
        let local = bind.map_or(announced, |it| it.port());
        Self { ip: bind.map(|it| it.ip()), local, announced: Some(announced) }
    }

    /// Whether two ports of one node need the same socket.
    pub(crate) const fn is_same_socket(self, other: Self) -> bool {
        self.local == other.local
    }

    /// The address to listen at, for a node with this address on the ring.
    pub(crate) fn local(self, node: IpAddr) -> SocketAddr {
        SocketAddr::new(self.ip.unwrap_or(node), self.local)
    }

    /// The address at which other nodes reach the socket that is `bound` here.
    pub(crate) fn announced(self, node: IpAddr, bound: SocketAddr) -> SocketAddr {
        SocketAddr::new(node, self.announced.unwrap_or(bound.port()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bind address for UDP, and the local and the announced address for TCP.
    fn addresses(bind: Option<&str>, transfer_port: u16, own_port: Option<u16>) -> String {
        let bind = bind.map(|it| it.parse().unwrap());
        let local = Local { bind, transfer_port, ..Local::default() };
        let (udp, tcp) = local.sockets(own_port, 5405).unwrap();
        let node = IpAddr::from([192, 0, 2, 1]);
        format!("{udp:?} {} {}", tcp.local(node), tcp.announced(node, tcp.local(node)))
    }

    #[test]
    fn tcp_follows_udp_unless_it_has_its_own_port() {
        let (any, inner) = (Some("0.0.0.0:0"), Some("10.0.0.2:6000"));
        assert_eq!(addresses(None, 0, None), "None 192.0.2.1:0 192.0.2.1:0");
        assert_eq!(addresses(None, 0, Some(7001)), "None 192.0.2.1:7001 192.0.2.1:7001");
        assert_eq!(addresses(any, 0, None), "Some(0.0.0.0:5405) 0.0.0.0:5405 192.0.2.1:5405");
        let translated = "Some(10.0.0.2:6000) 10.0.0.2:6000 192.0.2.1:7001";
        assert_eq!(addresses(inner, 0, Some(7001)), translated);
        let own = "Some(10.0.0.2:6000) 10.0.0.2:8000 192.0.2.1:8000";
        assert_eq!(addresses(inner, 8000, Some(7001)), own);
    }
}
