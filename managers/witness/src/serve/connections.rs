//! Accepts connections, and limits them so that one client cannot lock the others out.
//!
//! A new connection is never refused. At the limit, it displaces one of the address that has the
//! most. So many clusters can share an address, as behind NAT, while there is room.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use runtime::header_limit::HeaderLimit;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::directory::Directory;
use super::{log, requests};

/// This is below the usual limit of 1024 open files.
const MAX_CONNECTIONS: usize = 900;

/// Requests of one address that are served at a time. This bounds its share of memory and disk.
const MAX_REQUESTS: usize = 8;

/// Size of the buffers of a connection, and so of the headers of a request.
const MAX_HEADERS: usize = 8 << 10;

/// Time between two requests of a connection. Nodes send one each minute, and close after 90 s.
const MAX_IDLE: Duration = Duration::from_secs(100);

struct Connection {
    task: AbortHandle,
    /// The time of its last request.
    used: watch::Receiver<Instant>,
}

/// The connections of one address.
struct Peer {
    connections: Vec<Connection>,
    requests: Arc<Semaphore>,
}

pub(super) async fn accept(listener: TcpListener, directory: Arc<Directory>) -> Infallible {
    let mut peers = BTreeMap::<IpAddr, Peer>::new();
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                make_room(&mut peers, MAX_CONNECTIONS);
                let peer = peers.entry(address.ip()).or_insert_with(|| Peer {
                    connections: Vec::new(),
                    requests: Arc::new(Semaphore::new(MAX_REQUESTS)),
                });
                let (sender, used) = watch::channel(Instant::now());
                let _ = stream.set_nodelay(true);
                let task =
                    serve(stream, Arc::clone(&directory), Arc::clone(&peer.requests), sender);
                peer.connections.push(Connection { task: tokio::spawn(task).abort_handle(), used });
                // A displaced connection closes, and the new one reads its request.
                tokio::task::yield_now().await;
            }
            // The usual cause is a low limit of open files.
            Err(why) => {
                log::limited(format_args!("cannot accept a connection: {why}"));
                make_room(&mut peers, 1);
                sleep(Duration::from_millis(10)).await;
            }
        }
    }
}

/// At the limit, ends the least recently used connection of the addresses that have the most.
fn make_room(peers: &mut BTreeMap<IpAddr, Peer>, limit: usize) {
    peers.retain(|_, peer| {
        peer.connections.retain(|it| !it.task.is_finished());
        !peer.connections.is_empty()
    });
    let counts = || peers.values().map(|it| it.connections.len());
    let Some(most) = counts().max().filter(|_| counts().sum::<usize>() >= limit) else { return };
    let largest = peers.values().map(|it| &it.connections).filter(|it| it.len() == most);
    largest.flatten().min_by_key(|it| *it.used.borrow()).inspect(|it| it.task.abort());
}

/// Serves one connection, until it fails or has been idle for too long. A client that sends its
/// headers slowly, or reads no replies, counts as idle.
async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    directory: Arc<Directory>,
    turns: Arc<Semaphore>,
    used: watch::Sender<Instant>,
) {
    let mut uses = used.subscribe();
    let (directory, turns) = (&directory, &turns);
    let service = service_fn(|request| {
        used.send_replace(Instant::now());
        // An idle connection needs no memory for this future.
        Box::pin(async move {
            let _turn = turns.acquire().await;
            Ok::<_, Infallible>(requests::answer(directory, request).await)
        })
    });
    let mut builder = http1::Builder::new();
    builder.header_read_timeout(None).max_buf_size(MAX_HEADERS);
    let stream = TokioIo::new(HeaderLimit::new(stream, MAX_HEADERS));
    tokio::select! {
        _ = builder.serve_connection(stream, service) => {}
        () = async { while timeout(MAX_IDLE, uses.changed()).await.is_ok() {} } => {}
    }
}

#[cfg(test)]
mod tests;
