//! Carries the parts of a state transfer over TCP, from the donor to the one node that needs them.
//!
//! The donor encrypts a part with a random key (AES-256-GCM), and keeps it under a random id. Both
//! travel on the ring in a [`Ticket`], so the connection needs no secret of its own. The receiver
//! sends the id, and the donor replies with the part. The next part uses the same connection.
//!
//! The direct connections between replicas share the port, and guests may. Their connections begin
//! with an id, too, and so does a [`Trunk`].

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aes_gcm::aead::Aead;
use aes_gcm::{Aes256Gcm, KeyInit, Nonce};
use bytes::Bytes;
use rustix::rand::{GetRandomFlags, getrandom};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::local::TcpPort;
use super::pipe::{Ends, Pipe};
use super::sealed::{self, Stream};
use super::trunk::{Channel, Trunk};
use crate::lock;
use crate::replication::wire::Ticket;

pub(super) const ID_SIZE: usize = 16;
const KEY_SIZE: usize = 32;

/// The first bytes on a trunk.
const TRUNK_ID: [u8; ID_SIZE] = *b"clusterd trunk 1";

/// A part is at most 64 KiB and one command of 512 KiB.
const MAX_PART: usize = 1 << 20;

/// Leaves time for one retransmission of the SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The receiver gives up if no byte arrives for this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The donor closes a connection that takes longer for one part.
const PART_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of connections to a donor. A further one ends the oldest.
const MAX_CONNECTIONS: usize = 64;

/// Delay after a failed `accept`, for example without a free descriptor.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

/// The id and the content of the last part for each group and receiver.
type Parts = Mutex<BTreeMap<(String, u32), ([u8; ID_SIZE], Bytes)>>;

/// The receivers of connections, by the id of the connection.
type Receivers<T> = Mutex<BTreeMap<Vec<u8>, mpsc::Sender<T>>>;

#[derive(Debug, Default)]
struct Waiters {
    streams: Receivers<TcpStream>,
    /// Only replicas accept a channel. Their ids are random, and that of the guests is not.
    channels: Receivers<Channel>,
}

/// Number of connections with the same id that wait for their handshake.
const BACKLOG: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Courier {
    pub(super) port: TcpPort,
    /// The address of this node on the ring.
    address: Mutex<Option<IpAddr>>,
    /// Opened for the first ticket, and again after a change of the address.
    listener: Mutex<Option<(SocketAddr, AbortHandle)>>,
    parts: Arc<Parts>,
    waiters: Arc<Waiters>,
    /// The idle connection to each donor.
    connections: Mutex<BTreeMap<SocketAddr, TcpStream>>,
    /// The trunk for the next channel to each node.
    trunks: Mutex<BTreeMap<SocketAddr, Arc<Trunk>>>,
}

impl Courier {
    pub(super) fn new(port: impl Into<TcpPort>) -> Self {
        let mut courier = Self::default();
        courier.port = port.into();
        courier
    }

    pub(super) fn address(&self) -> Option<IpAddr> {
        *lock(&self.address)
    }

    pub(super) fn set_address(&self, address: Option<IpAddr>) {
        *lock(&self.address) = address;
    }

    /// Opens the port, and returns a ticket for the direct connections of one replica.
    pub(super) fn ticket(&self) -> io::Result<Ticket> {
        let (mut id, mut key) = (vec![0; ID_SIZE], vec![0; KEY_SIZE]);
        getrandom(&mut id[..], GetRandomFlags::empty())?;
        getrandom(&mut key[..], GetRandomFlags::empty())?;
        Ok(Ticket { address: self.listen()?.to_string(), id, key, size: 0, accepts_trunk: true })
    }

    /// Connects from the address of this node, which a firewall may require.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<TcpStream>> + use<> {
        let own = self.address().map(|node| self.port.local(node).ip());
        async move {
            let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            if let Some(own) = own.filter(|it| it.is_ipv4() == to.is_ipv4()) {
                socket.bind((own, 0).into())?;
            }
            timeout(CONNECT_TIMEOUT, socket.connect(to)).await?
        }
    }

    /// Opens a direct connection, or waits for it.
    pub(super) async fn open_pipe(&self, ends: &Ends) -> io::Result<Pipe> {
        if ends.dials {
            return self.dial(ends).await;
        }
        let mut streams = self.subscribe(ends.id(), BACKLOG);
        let mut channels = subscribe(&self.waiters.channels, ends.id(), BACKLOG);
        let accept = async {
            // After a pause of this process, the first ones have been given up.
            loop {
                let stream = tokio::select! {
                    Some(stream) = streams.recv() => Stream::Own(stream),
                    Some(channel) = channels.recv() => Stream::Shared(channel),
                    else => return Err(io::ErrorKind::ConnectionAborted.into()),
                };
                if let Ok(Ok(pipe)) = timeout(CONNECT_TIMEOUT, sealed::open(stream, ends)).await {
                    return Ok(pipe);
                }
            }
        };
        timeout(STALL_TIMEOUT, accept).await?
    }

    async fn dial(&self, ends: &Ends) -> io::Result<Pipe> {
        let address: SocketAddr = ends.peer.address.parse().map_err(io::Error::other)?;
        if !(ends.may_share && ends.peer.accepts_trunk) {
            let mut stream = self.connect(address).await?;
            stream.write_all(&ends.id()).await?;
            return timeout(CONNECT_TIMEOUT, sealed::open(stream.into(), ends)).await?;
        }
        let trunk = self.trunk(address);
        let open = async {
            let channel = trunk.open(&ends.id()).ok_or(io::ErrorKind::ConnectionAborted)?;
            sealed::open(Stream::Shared(channel), ends).await
        };
        // A trunk that has stalled gets no further channel, and ends with its last one.
        let forget = |_: &_| lock(&self.trunks).retain(|_, it| !Arc::ptr_eq(it, &trunk));
        timeout(CONNECT_TIMEOUT, open).await.inspect_err(forget)?
    }

    /// Returns the trunk to a node, which may still be connecting.
    fn trunk(&self, to: SocketAddr) -> Arc<Trunk> {
        let mut trunks = lock(&self.trunks);
        trunks.retain(|_, trunk| !trunk.has_ended());
        Arc::clone(trunks.entry(to).or_insert_with(|| {
            let (trunk, stream) = (Trunk::new(), self.connect(to));
            let connect = async {
                let mut stream = stream.await?;
                stream.set_nodelay(true)?;
                stream.write_all(&TRUNK_ID).await.map(|()| stream)
            };
            tokio::spawn(Arc::clone(&trunk).run(connect, |_| None));
            trunk
        }))
    }

    /// Returns the connections that begin with this id. Up to `backlog` of them can wait.
    pub(super) fn subscribe(&self, id: Vec<u8>, backlog: usize) -> mpsc::Receiver<TcpStream> {
        subscribe(&self.waiters.streams, id, backlog)
    }

    /// Keeps a part for node `to`, in place of the previous one.
    pub(super) fn deposit(&self, group: &str, to: u32, part: &[u8]) -> io::Result<Ticket> {
        let address = self.listen()?.to_string();
        let (mut id, mut key) = ([0; ID_SIZE], [0; KEY_SIZE]);
        getrandom(&mut id, GetRandomFlags::empty())?;
        getrandom(&mut key, GetRandomFlags::empty())?;
        // A key encrypts one message, so the nonce can be constant.
        let sealed = Aes256Gcm::new((&key).into()).encrypt(&Nonce::default(), part);
        let sealed = sealed.map_err(|_| io::Error::other("the part is too large"))?;
        let size = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        lock(&self.parts).insert((group.to_owned(), to), (id, sealed.into()));
        Ok(Ticket { address, id: id.to_vec(), key: key.to_vec(), size, ..Ticket::default() })
    }

    /// Fetches the part that a ticket names.
    pub(super) async fn collect(&self, ticket: &Ticket) -> io::Result<Bytes> {
        let invalid = |what| io::Error::new(io::ErrorKind::InvalidData, what);
        let address = ticket.address.parse().map_err(|_| invalid("the address is invalid"))?;
        let cipher = Aes256Gcm::new_from_slice(&ticket.key).map_err(|_| invalid("no key"))?;
        let size = usize::try_from(ticket.size).ok().filter(|size| *size <= MAX_PART);
        let mut sealed = vec![0; size.ok_or_else(|| invalid("the part is too large"))?];
        let mut idle = lock(&self.connections).remove(&address);
        if let Some(stream) = &mut idle {
            match request(stream, &ticket.id, &mut sealed).await {
                Ok(()) => {}
                Err(why) if why.kind() == io::ErrorKind::TimedOut => return Err(why),
                // The donor has closed it since the last transfer.
                Err(_) => idle = None,
            }
        }
        let stream = match idle {
            Some(stream) => stream,
            None => {
                let mut stream = self.connect(address).await?;
                request(&mut stream, &ticket.id, &mut sealed).await?;
                stream
            }
        };
        let part = cipher.decrypt(&Nonce::default(), sealed.as_slice());
        let part = part.map_err(|_| invalid("the part is damaged or forged"))?;
        let mut connections = lock(&self.connections);
        // A donor that has restarted has another port.
        connections.retain(|_, stream| is_open(stream));
        connections.insert(address, stream);
        Ok(part.into())
    }

    /// Closes the port and all connections.
    pub(super) fn close(&self) {
        lock(&self.listener).take().inspect(|(_, task)| task.abort());
        lock(&self.connections).clear();
    }

    /// Opens the port, and returns the address at which other nodes reach it.
    pub(super) fn listen(&self) -> io::Result<SocketAddr> {
        let ip = lock(&self.address).ok_or_else(|| io::Error::other("this node has no address"))?;
        let (mut listener, local) = (lock(&self.listener), self.port.local(ip));
        if let Some((address, _)) = listener.as_ref().filter(|(it, _)| it.ip() == local.ip()) {
            return Ok(self.port.announced(ip, *address));
        }
        let socket = std::net::TcpListener::bind(local)?;
        socket.set_nonblocking(true)?;
        let address = socket.local_addr()?;
        let (parts, waiters) = (Arc::clone(&self.parts), Arc::clone(&self.waiters));
        let task = tokio::spawn(accept(TcpListener::from_std(socket)?, parts, waiters));
        listener.replace((address, task.abort_handle())).inspect(|(_, old)| old.abort());
        Ok(self.port.announced(ip, address))
    }
}

impl Drop for Courier {
    fn drop(&mut self) {
        self.close();
    }
}

fn subscribe<T>(all: &Receivers<T>, id: Vec<u8>, backlog: usize) -> mpsc::Receiver<T> {
    let ((waiter, connections), mut all) = (mpsc::channel(backlog), lock(all));
    all.retain(|_, waiter| !waiter.is_closed());
    all.insert(id, waiter);
    connections
}

fn is_open(stream: &TcpStream) -> bool {
    stream.try_read(&mut [0]).is_err_and(|why| why.kind() == io::ErrorKind::WouldBlock)
}

async fn request(stream: &mut TcpStream, id: &[u8], mut rest: &mut [u8]) -> io::Result<()> {
    timeout(STALL_TIMEOUT, stream.write_all(id)).await??;
    while !rest.is_empty() {
        match timeout(STALL_TIMEOUT, stream.read(rest)).await?? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            size => rest = &mut rest[size..],
        }
    }
    Ok(())
}

async fn accept(listener: TcpListener, parts: Arc<Parts>, waiters: Arc<Waiters>) {
    let (mut tasks, mut open) = (JoinSet::new(), Vec::<(AbortHandle, Arc<AtomicBool>)>::new());
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            sleep(ACCEPT_DELAY).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        open.retain(|(task, is_used)| !task.is_finished() && !is_used.load(Ordering::Relaxed));
        if open.len() == MAX_CONNECTIONS {
            open.remove(0).0.abort();
        }
        let (parts, waiters, is_used) = (Arc::clone(&parts), Arc::clone(&waiters), Arc::default());
        let mark = Arc::clone(&is_used);
        let task = tasks.spawn(async move {
            while let Ok(Ok(other)) = timeout(PART_TIMEOUT, reply(&mut stream, &parts)).await {
                if other == Some(TRUNK_ID) {
                    return serve_trunk(stream, &waiters, &mark).await;
                } else if let Some(id) = other {
                    // Without a waiter or without room, this closes the connection.
                    lock(&waiters.streams).get(&id[..]).map(|waiter| waiter.try_send(stream));
                    break;
                }
            }
        });
        open.push((task, is_used));
    }
}

/// A trunk that `is_used` by a replica no longer counts for [`MAX_CONNECTIONS`].
async fn serve_trunk(stream: TcpStream, waiters: &Waiters, is_used: &AtomicBool) {
    let accept = |id: &[u8]| {
        let place = lock(&waiters.channels).get(id)?.clone().try_reserve_owned().ok()?;
        is_used.store(true, Ordering::Relaxed);
        Some(place)
    };
    Trunk::new().run(async { stream.set_nodelay(true).map(|()| stream) }, accept).await;
}

/// Sends the part that is requested next, or returns an id that names no part.
async fn reply(stream: &mut TcpStream, parts: &Parts) -> io::Result<Option<[u8; ID_SIZE]>> {
    let mut wanted = [0; ID_SIZE];
    stream.read_exact(&mut wanted).await?;
    let found = lock(parts).values().find(|(id, _)| *id == wanted).map(|(_, part)| part.clone());
    let Some(part) = found else { return Ok(Some(wanted)) };
    stream.set_nodelay(true)?;
    stream.write_all(&part).await.map(|()| None)
}

#[cfg(test)]
mod tests;
