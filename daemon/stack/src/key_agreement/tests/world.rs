//! Hosts with the shipped stack and packet encryption, a disk that is slow, and power that fails.
//! The world also does the work of the shell on addresses and on files.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use confdb::agreed_key::{HostId, KeyRecord, Secret};
use kit::{LATENCY, Network};
use totem::links::Links;
use totem::paths::Paths;
use totem::seal::cipher::Portable;
use totem::seal::{ClusterKey, Opened, Seal, SealError};
use totem::transport::Origin;
use totem::wire::Packet;
use totem::{Attempt, Destination, Input, Instant, NodeId, NodeSet, RingSeq, Transport};

use super::layout::{Layout, address};
use crate::command::{Command, NodeEntry, RequestId, SessionId, Wanted};
use crate::effect::{Effect, FileJob, KeyJob, KeyPeer, KeyStatus};
use crate::tests::{File, config, node, reconfiguration, text_of};
use crate::{Adapter, Config, Crypto, KeyDatagram, KeySetup, LinkedStack, Recipient, SealedPacket};

/// Number of hosts. The number of a host stands for its address, and is its id in a [`File`].
pub(super) const HOSTS: u32 = 5;

/// Seconds for which the new nodes of a refused version may get the key.
pub(super) const GUEST_SECS: u64 = 20;

const REQUEST: RequestId = RequestId { session: SessionId(1), number: 1 };

pub(super) fn secret(bytes: &[u8]) -> Secret {
    Secret::new(bytes.to_vec()).expect("it is short")
}

fn name_key() -> ClusterKey {
    ClusterKey::new(b"name").expect("it is not empty")
}

/// Counts instead of drawing random numbers. An envelope is the inverted message with a label.
#[derive(Debug)]
struct Counter(u64);

#[derive(Debug)]
struct Label([u8; 8]);

impl Counter {
    const fn draw(&mut self) -> [u8; 8] {
        self.0 += 1;
        self.0.to_be_bytes()
    }
}

fn inverted(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().map(|byte| !byte).collect()
}

fn signature(identity: &[u8], message: &[u8]) -> Vec<u8> {
    HostId::of(&[identity, message].concat()).0.to_be_bytes().to_vec()
}

/// The host with this record, if it has an identity.
pub(super) fn host_id(record: &KeyRecord) -> Option<HostId> {
    Some(HostId::of(&inverted(record.identity.as_ref()?.bytes())))
}

impl Crypto for Counter {
    fn new_secret(&mut self) -> Option<Secret> {
        Some(secret(&self.draw()))
    }

    fn new_recipient(&mut self) -> Option<Box<dyn Recipient>> {
        Some(Box::new(Label(self.draw())))
    }

    fn seal(&mut self, public_key: &[u8], shared: &Secret, message: &[u8]) -> Option<Vec<u8>> {
        Some(inverted(&[public_key, shared.bytes(), message].concat()))
    }

    fn public_key(&self, identity: &Secret) -> Option<Vec<u8>> {
        Some(inverted(identity.bytes()))
    }

    fn sign(&self, identity: &Secret, message: &[u8]) -> Option<Vec<u8>> {
        Some(signature(identity.bytes(), message))
    }

    fn verify(&self, public_key: &[u8], message: &[u8], signed: &[u8]) -> bool {
        signature(&inverted(public_key), message) == signed
    }
}

impl Recipient for Label {
    fn public_key(&self) -> &[u8] {
        &self.0
    }

    fn open(self: Box<Self>, shared: &Secret, sealed: &[u8]) -> Option<Vec<u8>> {
        Some(inverted(sealed).strip_prefix(&self.0)?.strip_prefix(shared.bytes())?.to_vec())
    }
}

/// The world itself passes the packets through the seal.
struct Wire(Transport<Portable>);

impl Adapter for Wire {
    type Cipher = Portable;

    fn transport(&mut self) -> &mut Transport<Portable> {
        &mut self.0
    }

    fn next_datagram(&mut self, _now: Instant) -> Option<SealedPacket> {
        None
    }

    fn decrypt(&mut self, _now: Instant, packet: SealedPacket) -> Result<Opened, SealError> {
        self.0.seal.open(packet.bytes)
    }

    fn send_packet(&mut self, _to: Destination, _packet: &[u8], _attempt: Attempt) {}

    fn run_timers(&mut self, _now: Instant) -> bool {
        false
    }

    fn has_paths(&self) -> bool {
        false
    }
}

enum Event {
    /// The host of the sender, and the id in its header.
    Datagram(NodeId, NodeId, Bytes),
    /// A write of the start with this number is complete.
    Written(u64, KeyRecord),
}

struct Daemon {
    id: NodeId,
    /// The nodes of the configuration in use, and of the one that was staged last.
    nodes: [Vec<NodeEntry>; 2],
    staged: Option<Layout>,
    sources: BTreeMap<KeyPeer, NodeId>,
    stack: LinkedStack,
    wire: Wire,
    boot: u64,
    deadline: Option<Instant>,
    writing: Option<KeyRecord>,
}

#[derive(Default)]
pub(super) struct Host {
    daemon: Option<Daemon>,
    ring: RingSeq,
    pub(super) disk: KeyRecord,
    /// The configuration on the disk, unless the host starts with a [`File`].
    pub(super) file: Option<Layout>,
    pub(super) authkey: Option<Secret>,
    pub(super) is_in_memory: bool,
}

pub(super) struct World {
    now: Instant,
    hosts: BTreeMap<NodeId, Host>,
    network: Network<Instant, NodeId, Event>,
    boots: u64,
    /// The versions that an administrator has written.
    layouts: BTreeMap<u64, Layout>,
}

impl World {
    pub(super) fn new() -> Self {
        let hosts = (1..=HOSTS).map(|id| (node(id), Host::default())).collect();
        Self {
            now: Instant::from_nanos(1_000_000_000),
            hosts,
            network: Network::default(),
            boots: 0,
            layouts: BTreeMap::new(),
        }
    }

    pub(super) fn host(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&node(id)).expect("the host exists")
    }

    fn daemon(&mut self, id: u32) -> &mut Daemon {
        self.host(id).daemon.as_mut().expect("the node runs")
    }

    pub(super) fn start(&mut self, ids: &[u32], file: File) {
        for &id in ids {
            self.start_with(id, |boot, last| config(id, boot, last, file));
        }
    }

    /// Puts a version on the disk of a host.
    pub(super) fn write(&mut self, host: u32, layout: &Layout) {
        self.layouts.insert(layout.version, layout.clone());
        self.host(host).file = Some(layout.clone());
    }

    /// Starts a host with its file, if that lists it.
    pub(super) fn boot(&mut self, host: u32) {
        let file = self.host(host).file.clone().expect("the host has a file");
        if let Some(id) = file.nodes.get(&host).map(|it| it.id) {
            self.start_with(host, |boot, last| file.config(id, boot, last));
        }
    }

    fn start_with(&mut self, at: u32, config: impl FnOnce(u64, RingSeq) -> Config) {
        self.boots += 1;
        let (now, boot) = (self.now, self.boots);
        let host = self.host(at);
        let config = config(boot, host.ring);
        let (id, nodes) = (config.ring.identity().me, [config.nodes.clone(), Vec::new()]);
        let seal = Seal::new(name_key(), 1, id, boot << 32);
        let mut wire = Wire(Transport::new(Links::new(Paths::new(id, 0, 1400)), seal));
        let mut stack = LinkedStack::new(config, now);
        let setup = KeySetup {
            record: host.disk.clone(),
            name_key: secret(b"name"),
            authkey: host.authkey.clone(),
            configured_next: None,
            is_in_memory: host.is_in_memory,
            crypto: Box::new(Counter(boot << 32)),
        };
        stack.start_key_agreement(now, setup, &mut wire);
        let (staged, sources, deadline, writing) = (None, BTreeMap::new(), None, None);
        host.daemon =
            Some(Daemon { id, nodes, staged, sources, stack, wire, boot, deadline, writing });
        self.drain(node(at));
    }

    /// Cuts the power of hosts. An unfinished write reaches the disk if `keeps_write`.
    pub(super) fn crash(&mut self, ids: &[u32], keeps_write: bool) {
        for &id in ids {
            let host = self.host(id);
            if let Some(record) =
                host.daemon.take().and_then(|it| it.writing).filter(|_| keeps_write)
            {
                host.disk = record;
            }
        }
    }

    /// Separates these hosts from the others; without any, repairs the network.
    pub(super) fn partition(&mut self, ids: &[u32]) {
        self.network.cuts.clear();
        self.network
            .partition(&Vec::from_iter(ids.iter().copied().map(node)), (1..=HOSTS).map(node));
    }

    /// Applies another file on these nodes, as a reload does.
    pub(super) fn reconfigure(&mut self, ids: &[u32], file: File) {
        for &id in ids {
            let (now, new) = (self.now, reconfiguration(node(id), &text_of(file), file));
            self.daemon(id).nodes[0].clone_from(&new.nodes);
            self.daemon(id).stack.reconfigure(now, &new).expect("the timers are the same");
            self.drain(node(id));
        }
    }

    pub(super) fn admit(&mut self, on: u32, id: u32) {
        self.command(on, Command::AdmitHost(node(id)));
    }

    /// Asks a member to activate a version, as `cman_tool version -r` does.
    pub(super) fn reload(&mut self, on: u32, layout: &Layout, force: bool) {
        self.layouts.insert(layout.version, layout.clone());
        self.command(on, Command::Reload(Wanted { force, ..Wanted::default() }));
    }

    fn command(&mut self, on: u32, command: Command) {
        let now = self.now;
        self.daemon(on).stack.command(now, REQUEST, command);
        self.drain(node(on));
    }

    /// Does a job on the configuration file. A node restarts for another id or name.
    fn file_job(&mut self, at: u32, job: &FileJob) {
        let now = self.now;
        if let FileJob::Fetch(request) = *job {
            let text = self.layouts.values().next_back().expect("it was written").text();
            self.daemon(at).stack.fetched(now, request, Ok(("cluster.conf".to_owned(), text)));
        } else if let FileJob::Stage { ticket, version, in_use, .. } = *job {
            let (new, old) = (self.layouts[&version].clone(), self.host(at).file.clone());
            let own = old.and_then(|it| it.nodes.get(&at).copied());
            let daemon = self.daemon(at);
            match new.nodes.get(&at) {
                Some(other) if Some(*other) != own && in_use => {
                    self.crash(&[at], true);
                    self.write(at, &new);
                    self.boot(at);
                }
                Some(same) if Some(*same) == own => {
                    let settings = new.reconfiguration(daemon.id.get());
                    daemon.stack.expect_nodes(
                        now,
                        &settings,
                        now + Duration::from_secs(GUEST_SECS),
                    );
                    daemon.nodes[1].clone_from(&settings.nodes);
                    daemon.staged = Some(new);
                    daemon.stack.staged(now, ticket, Ok(settings));
                }
                Some(_) | None => daemon.stack.staged(now, ticket, Err("not listed".to_owned())),
            }
        } else if let FileJob::Activate { ticket, .. } = *job {
            let daemon = self.daemon(at);
            let new = daemon.staged.take().expect("it was staged");
            daemon.nodes = [new.entries(), Vec::new()];
            daemon.stack.activated(now, ticket, Ok(()));
            self.write(at, &new);
        }
    }

    fn drain(&mut self, me: NodeId) {
        while let Some(job) = self.drain_to_file_job(me) {
            self.file_job(me.get(), &job);
        }
    }

    fn drain_to_file_job(&mut self, me: NodeId) -> Option<FileJob> {
        let ids = self.hosts.iter().filter_map(|(at, it)| Some((*at, it.daemon.as_ref()?.id)));
        let others = Vec::from_iter(ids.filter(|(at, _)| *at != me));
        let (now, host) = (self.now, self.hosts.get_mut(&me).expect("the host exists"));
        while let Some(daemon) = &mut host.daemon {
            let effect = daemon.stack.poll(now, &mut daemon.wire);
            if let Effect::Send { to, packet } = effect {
                let mut sealed = BytesMut::new();
                daemon.wire.0.seal.seal(&packet, &mut sealed).expect("it is a packet of the ring");
                for (at, _) in others.iter().filter(|(_, id)| to.node().is_none_or(|it| it == *id))
                {
                    let event = Event::Datagram(me, daemon.id, sealed.clone().freeze());
                    self.network.send(now, me, *at, event);
                }
            } else if let Effect::Key(KeyJob::Reply { to, datagram }) = effect {
                let event = Event::Datagram(me, daemon.id, datagram.into());
                self.network.send(now, me, daemon.sources[&to], event);
            } else if let Effect::File(job) = effect {
                return Some(job);
            } else if let Effect::Key(KeyJob::Store(record)) = effect {
                daemon.writing = Some(KeyRecord::clone(&record));
                let at = now + LATENCY * (5 * me.get() % 7 + 1);
                self.network.schedule(at, me, Event::Written(daemon.boot, *record));
            } else if let Effect::Store(seq) = effect {
                host.ring = seq;
                daemon.stack.handle(now, Input::Stored(seq)).expect("it is no packet");
            } else if let Effect::Exit(_) = effect {
                host.daemon = None;
            } else if let Effect::Wait(deadline) = effect {
                daemon.deadline = deadline.map(|it| it.at);
                break;
            }
        }
        None
    }

    /// Advances to the next event. Returns `false` for a timer or the traffic of an idle ring.
    pub(super) fn step(&mut self) -> bool {
        let timers =
            self.hosts.iter().filter_map(|(id, it)| Some((it.daemon.as_ref()?.deadline?, *id)));
        let next = self.network.step(&mut self.now, Instant::from_nanos(u64::MAX), timers.min());
        let ((id, event), now) = (next.expect("a node runs"), self.now);
        let Host { daemon: Some(daemon), disk, .. } = self.host(id.get()) else { return false };
        let mut is_news = event.is_some();
        match event {
            None => daemon.stack.handle(now, Input::Timeout).expect("it is no packet"),
            Some(Event::Datagram(from, claimed, bytes)) => {
                let peer = daemon.peer(from, claimed);
                is_news = daemon.receive(now, peer, &bytes);
            }
            Some(Event::Written(boot, record)) if boot == daemon.boot => {
                (*disk, daemon.writing) = (record.clone(), None);
                daemon.stack.key_stored(now, record);
            }
            Some(Event::Written(..)) => {}
        }
        self.drain(id);
        is_news
    }

    /// Runs until `done` returns true, for one minute at most.
    #[track_caller]
    pub(super) fn until(&mut self, what: &str, done: impl Fn(&mut Self) -> bool) {
        assert!(self.run(Duration::from_secs(60), done), "{what}: not within a minute");
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.run(Duration::from_secs(seconds), |_| false);
    }

    /// Runs until `done` returns true, or for this time. Returns whether it did.
    pub(super) fn run(&mut self, time: Duration, mut done: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.now + time;
        while self.now < end && (1..=HOSTS).any(|host| self.runs(host)) {
            if done(self) {
                return true;
            }
            self.step();
        }
        false
    }

    pub(super) fn runs(&mut self, id: u32) -> bool {
        self.host(id).daemon.is_some()
    }

    pub(super) fn status(&mut self, id: u32) -> KeyStatus {
        let now = self.now;
        self.daemon(id).stack.key_status(now).expect("the agreement is started")
    }

    /// The state of all hosts, for the message of a failure.
    pub(super) fn describe(&self) -> String {
        let line = |(at, Host { daemon, disk, file, .. }): (&NodeId, &Host)| {
            let state = daemon.as_ref().map(|Daemon { stack, .. }| {
                (stack.ring_members(), stack.is_member(), stack.key_status(self.now))
            });
            let (host, record) = (host_id(disk), String::from_utf8(disk.encode()));
            format!("{at}: {host:x?} {state:?}\n   {file:?}\n   {record:?}")
        };
        Vec::from_iter(self.hosts.iter().map(line)).join("\n")
    }

    /// Whether a node has accepted a version, and not activated it yet.
    pub(super) fn is_staged(&self, layout: &Layout) -> bool {
        self.hosts
            .values()
            .any(|it| it.daemon.as_ref().is_some_and(|it| it.staged.as_ref() == Some(layout)))
    }

    pub(super) fn is_member(&mut self, id: u32) -> bool {
        self.runs(id) && self.daemon(id).stack.is_member()
    }

    pub(super) fn is_quorate(&mut self, id: u32) -> bool {
        self.daemon(id).stack.is_quorate()
    }

    pub(super) fn has_ring(&mut self, hosts: &[u32]) -> bool {
        if !hosts.iter().all(|host| self.is_member(*host)) {
            return false;
        }
        let ids: NodeSet = hosts.iter().map(|host| self.daemon(*host).id).collect();
        hosts.iter().all(|host| self.daemon(*host).stack.ring_members() == ids)
    }

    /// The key of these nodes, if they are one ring that has stored it and accepts no other.
    pub(super) fn common_key(&mut self, ids: &[u32]) -> Option<Secret> {
        let key = self.host(*ids.first()?).disk.current.clone()?.secret;
        let uses_it = |id: &u32| {
            let is_stored = self.host(*id).disk.current.as_ref().is_some_and(|it| it.secret == key);
            is_stored
                && self.is_member(*id)
                && self.daemon(*id).wire.0.seal.keys().old().is_none()
                && !self.status(*id).is_changing
        };
        if !ids.iter().all(uses_it) || !self.has_ring(ids) {
            return None;
        }
        let hosts: Vec<HostId> =
            ids.iter().map(|id| host_id(&self.host(*id).disk)).collect::<Option<_>>()?;
        let packet_key = ClusterKey::new(key.bytes())?;
        let is_settled = |id: &u32| {
            *self.daemon(*id).wire.0.seal.keys().current() == packet_key
                && hosts.iter().all(|host| self.host(*id).disk.roster.has_host(*host))
        };
        ids.iter().all(is_settled).then_some(key)
    }

    #[track_caller]
    pub(super) fn agree(&mut self, ids: &[u32]) -> Secret {
        self.until("a common key", |world| world.common_key(ids).is_some());
        self.common_key(ids).expect("the wait has ended")
    }
}

impl Daemon {
    fn peer(&mut self, host: NodeId, claimed: NodeId) -> KeyPeer {
        let there =
            || self.nodes.iter().flatten().filter(|it| it.addresses == [address(host.get())]);
        let listed = there().find(|it| it.id == claimed).or_else(|| there().next()).map(|it| it.id);
        let peer = KeyPeer { claimed, listed };
        self.sources.insert(peer, host);
        peer
    }

    /// Returns whether the packet is more than the traffic of an idle ring.
    fn receive(&mut self, now: Instant, peer: KeyPeer, bytes: &[u8]) -> bool {
        if let Some(datagram) = KeyDatagram::decode(bytes) {
            self.stack.on_key_datagram(now, peer, datagram);
            return true;
        }
        let packet = SealedPacket { origin: Origin::Relayed, source: None, bytes: bytes.into() };
        match self.wire.decrypt(now, packet) {
            Ok(Opened { from, bytes, .. }) => {
                let is_news =
                    matches!(Packet::decode(&bytes), Ok(Packet::Frame(_) | Packet::Commit(_)));
                self.stack.handle(now, Input::Packet { from, bytes }).expect("it is well-formed");
                return is_news;
            }
            Err(SealError::UnknownKey { .. } | SealError::Forged { .. }) => {
                self.stack.on_unknown_key(now, peer);
            }
            Err(_) => {}
        }
        false
    }
}
