//! The TCP connections between guests and voters, on the port that has the number of the UDP port.
//!
//! They are [`sealed`] with the key of the cluster, so a peer without that key reaches no replica.
//! The replicas of other voters may use the same port, so a [`Courier`] accepts the connections.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use daemon::settings::KeySource;
use daemon::split_port;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::courier::{Courier, ID_SIZE};
use super::local::TcpPort;
use super::pipe::{Ends, Pipe};
use super::sealed;
use crate::Member;
use crate::configuration::Configuration;
use crate::replication::wire::Ticket;

/// Maximum number of connections that have not proved the key. A further one ends the oldest.
const MAX_HANDSHAKES: usize = 64;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay after a failed `bind`, and interval of the check for a new address.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The first bytes that a guest sends.
const GUEST_ID: [u8; ID_SIZE] = *b"clusterd guest 1";

pub(super) struct Gate {
    /// The name of the cluster with its key, and with the next one.
    secrets: Vec<Vec<u8>>,
    /// The port of the voters that have none in their names.
    default_port: u16,
    /// The port on which a voter listens.
    own_port: TcpPort,
    /// The voters of the program. A guest prefers these names to those that the voters use.
    hosts: BTreeMap<u32, String>,
}

/// The order of the secret and a label gives each direction its own key.
fn ends(secret: &[u8], dials: bool) -> Ends {
    let ticket = |key: &[u8]| Ticket { key: key.to_vec(), ..Ticket::default() };
    let (guest, voter) = (ticket(secret), ticket(b"voter"));
    let (own, peer) = if dials { (guest, voter) } else { (voter, guest) };
    Ends { own, peer, dials, may_share: false }
}

impl Gate {
    pub(super) fn new(
        configuration: &Configuration,
        key: &KeySource,
        next_key: Option<&KeySource>,
        own_port: TcpPort,
    ) -> Option<Arc<Self>> {
        let secret = |key: &KeySource| {
            let KeySource::Configured(key) = key else { return None };
            Some([b"guests of ", configuration.cluster.as_bytes(), b"\0", key].concat())
        };
        let secrets = std::iter::once(key).chain(next_key).map(secret).collect::<Option<_>>()?;
        let (default_port, hosts) = (configuration.port, configuration.voters.clone());
        Some(Arc::new(Self { secrets, default_port, own_port, hosts }))
    }

    /// Tries each key on a connection of its own.
    pub(super) async fn dial(&self, voter: &Member) -> io::Result<Pipe> {
        let name = self.hosts.get(&voter.id).unwrap_or(&voter.name);
        let address = split_port(name).unwrap_or((name, self.default_port));
        let mut failure = String::new();
        for secret in &self.secrets {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(&GUEST_ID).await?;
            match sealed::open(stream.into(), &ends(secret, true)).await {
                Ok(pipe) => return Ok(pipe),
                Err(why) => failure = why.to_string(),
            }
        }
        let text = format!("another key or cluster name, or no admit_guests? {failure}");
        Err(io::Error::other(text))
    }

    /// Passes on the connections of guests until the receiver is dropped. `replicas` has the port
    /// for the replicas of other voters, and the current address of this node.
    pub(super) async fn listen(self: Arc<Self>, replicas: Arc<Courier>, pipes: mpsc::Sender<Pipe>) {
        let is_shared = self.own_port.is_same_socket(replicas.port);
        let separate = (!is_shared).then(|| Courier::new(self.own_port));
        let courier = separate.as_ref().unwrap_or(&replicas);
        let streams = courier.subscribe(GUEST_ID.to_vec(), MAX_HANDSHAKES);
        let keep_open = async {
            let mut failed_at = None;
            loop {
                if let Some(ip) = replicas.address() {
                    separate.iter().for_each(|it| it.set_address(Some(ip)));
                    if let Err(why) = courier.listen()
                        && failed_at.replace(ip) != Some(ip)
                    {
                        warn!("cannot open TCP {} for guests: {why}", self.own_port.local(ip));
                    }
                }
                sleep(RETRY_DELAY).await;
            }
        };
        tokio::select! {
            biased;
            () = pipes.closed() => {}
            () = self.accept(streams, &pipes) => {}
            () = keep_open => {}
        }
    }

    async fn accept(
        self: &Arc<Self>,
        mut streams: mpsc::Receiver<TcpStream>,
        pipes: &mpsc::Sender<Pipe>,
    ) {
        let (mut tasks, mut open) = (JoinSet::new(), Vec::<AbortHandle>::new());
        while let Some(stream) = streams.recv().await {
            while tasks.try_join_next().is_some() {}
            open.retain(|task| !task.is_finished());
            if open.len() == MAX_HANDSHAKES {
                open.remove(0).abort();
            }
            let (gate, pipes) = (Arc::clone(self), pipes.clone());
            open.push(tasks.spawn(async move {
                let all: Vec<_> = gate.secrets.iter().map(|secret| ends(secret, false)).collect();
                if let Ok(Ok(pipe)) =
                    timeout(HANDSHAKE_TIMEOUT, sealed::open_any(stream.into(), &all)).await
                {
                    // Fails if the node has left.
                    let _ = pipes.send(pipe).await;
                }
            }));
        }
    }
}
