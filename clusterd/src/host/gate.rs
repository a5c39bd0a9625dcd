//! The TCP connections between guests and voters, on the port that has the number of the UDP port.
//!
//! They are [`sealed`] with the key of the cluster, so a peer without that key reaches no replica.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::pipe::{Ends, Pipe};
use super::sealed;
use crate::Member;
use crate::configuration::Configuration;
use crate::replication::wire::Ticket;

/// Maximum number of connections that have not proved the key. A further one ends the oldest.
const MAX_HANDSHAKES: usize = 64;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay after a failed `bind` or `accept`, and interval of the check for a new address.
const RETRY_DELAY: Duration = Duration::from_millis(100);

pub(crate) struct Gate {
    /// The name and the key of the cluster.
    secret: Vec<u8>,
    port: u16,
    /// The voters of the program. A guest prefers these names to those that the voters use.
    hosts: BTreeMap<u32, String>,
}

impl Gate {
    pub(crate) fn new(configuration: &Configuration, key: &[u8]) -> Self {
        let secret = [b"guests of ", configuration.cluster.as_bytes(), b"\0", key].concat();
        Self { secret, port: configuration.port, hosts: configuration.voters.clone() }
    }

    /// The order of the secret and a label gives each direction its own key.
    async fn seal(&self, stream: TcpStream, dials: bool) -> io::Result<Pipe> {
        let ticket = |key: &[u8]| Ticket { key: key.to_vec(), ..Ticket::default() };
        let (guest, voter) = (ticket(&self.secret), ticket(b"voter"));
        let (own, peer) = if dials { (guest, voter) } else { (voter, guest) };
        sealed::open(stream, &Ends { own, peer, dials }).await
    }

    pub(super) async fn dial(&self, voter: &Member) -> io::Result<Pipe> {
        let host = self.hosts.get(&voter.id).unwrap_or(&voter.name);
        let stream = TcpStream::connect((host.as_str(), self.port)).await?;
        let failed = |why| io::Error::other(format!("another key or cluster name? {why}"));
        self.seal(stream, true).await.map_err(failed)
    }

    /// Passes on the connections of guests until the receiver is dropped. `address` returns the
    /// current address of this node.
    pub(super) async fn listen(
        self: Arc<Self>,
        address: impl Fn() -> Option<IpAddr>,
        pipes: mpsc::Sender<Pipe>,
    ) {
        let mut has_warned = false;
        while !pipes.is_closed() {
            if let Some(ip) = address() {
                let moved = async {
                    while address().is_none_or(|it| it == ip) {
                        sleep(RETRY_DELAY).await;
                    }
                };
                tokio::select! {
                    () = pipes.closed() => {}
                    () = moved => has_warned = false,
                    why = self.accept(ip, &pipes) => if !std::mem::replace(&mut has_warned, true) {
                        warn!("cannot open TCP port {} for guests on {ip}: {why}", self.port);
                    },
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns only if the port cannot be opened.
    async fn accept(self: &Arc<Self>, ip: IpAddr, pipes: &mpsc::Sender<Pipe>) -> io::Error {
        let listener = match TcpListener::bind((ip, self.port)).await {
            Ok(listener) => listener,
            Err(why) => return why,
        };
        let (mut tasks, mut open) = (JoinSet::new(), Vec::<AbortHandle>::new());
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            while tasks.try_join_next().is_some() {}
            open.retain(|task| !task.is_finished());
            if open.len() == MAX_HANDSHAKES {
                open.remove(0).abort();
            }
            let (gate, pipes) = (Arc::clone(self), pipes.clone());
            open.push(tasks.spawn(async move {
                if let Ok(Ok(pipe)) = timeout(HANDSHAKE_TIMEOUT, gate.seal(stream, false)).await {
                    // Fails if the node has left.
                    let _ = pipes.send(pipe).await;
                }
            }));
        }
    }
}
