//! Hosts with the shipped stack and packet encryption, a disk that is slow, and power that fails.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use confdb::agreed_key::{KeyRecord, Secret};
use kit::{LATENCY, Network};
use totem::links::Links;
use totem::paths::Paths;
use totem::seal::cipher::Portable;
use totem::seal::{ClusterKey, Opened, Seal, SealError};
use totem::transport::Origin;
use totem::{Attempt, Destination, Input, Instant, NodeId, RingSeq, Transport};

use crate::command::{Command, RequestId, SessionId};
use crate::effect::{Effect, KeyJob, KeyStatus};
use crate::tests::{File, config, node, reconfiguration, text_of};
use crate::{Adapter, Crypto, KeyDatagram, KeySetup, LinkedStack, Recipient, SealedPacket};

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
    Datagram(NodeId, Bytes),
    /// A write of the start with this number is complete.
    Written(u64, KeyRecord),
}

struct Daemon {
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
    pub(super) authkey: Option<Secret>,
    pub(super) is_in_memory: bool,
}

pub(super) struct World {
    now: Instant,
    hosts: BTreeMap<NodeId, Host>,
    network: Network<Instant, NodeId, Event>,
    boots: u64,
}

impl World {
    pub(super) fn new() -> Self {
        let hosts = (1..=4).map(|id| (node(id), Host::default())).collect();
        Self {
            now: Instant::from_nanos(1_000_000_000),
            hosts,
            network: Network::default(),
            boots: 0,
        }
    }

    pub(super) fn host(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&node(id)).expect("there are four hosts")
    }

    fn daemon(&mut self, id: u32) -> &mut Daemon {
        self.host(id).daemon.as_mut().expect("the node runs")
    }

    pub(super) fn start(&mut self, ids: &[u32], file: File) {
        for &id in ids {
            self.boots += 1;
            let (now, boot, me) = (self.now, self.boots, node(id));
            let host = self.host(id);
            let seal = Seal::new(name_key(), 1, me, boot << 32);
            let mut wire = Wire(Transport::new(Links::new(Paths::new(me, 0, 1400)), seal));
            let mut stack = LinkedStack::new(config(id, boot, host.ring, file), now);
            let setup = KeySetup {
                record: host.disk.clone(),
                name_key: secret(b"name"),
                authkey: host.authkey.clone(),
                configured_next: None,
                is_in_memory: host.is_in_memory,
                crypto: Box::new(Counter(boot << 32)),
            };
            stack.start_key_agreement(now, setup, &mut wire);
            host.daemon = Some(Daemon { stack, wire, boot, deadline: None, writing: None });
            self.drain(me);
        }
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
        self.network.partition(&Vec::from_iter(ids.iter().copied().map(node)), (1..=4).map(node));
    }

    /// Applies another file on these nodes, as a reload does.
    pub(super) fn reconfigure(&mut self, ids: &[u32], file: File) {
        for &id in ids {
            let (now, new) = (self.now, reconfiguration(node(id), &text_of(file), file));
            self.daemon(id).stack.reconfigure(now, &new).expect("the timers are the same");
            self.drain(node(id));
        }
    }

    pub(super) fn admit(&mut self, on: u32, id: u32) {
        let (now, request) = (self.now, RequestId { session: SessionId(1), number: 1 });
        self.daemon(on).stack.command(now, request, Command::AdmitHost(node(id)));
        self.drain(node(on));
    }

    fn drain(&mut self, me: NodeId) {
        let (now, host) = (self.now, self.hosts.get_mut(&me).expect("there are four hosts"));
        while let Some(daemon) = &mut host.daemon {
            let effect = daemon.stack.poll(now, &mut daemon.wire);
            if let Effect::Send { to, packet } = effect {
                let mut sealed = BytesMut::new();
                daemon.wire.0.seal.seal(&packet, &mut sealed).expect("it is a packet of the ring");
                let others = (1..=4).map(node).filter(|other| *other != me);
                for other in others.filter(|other| to.node().is_none_or(|it| it == *other)) {
                    self.network.send(now, me, other, Event::Datagram(me, sealed.clone().freeze()));
                }
            } else if let Effect::Key(KeyJob::Reply { to, datagram }) = effect {
                self.network.send(now, me, to, Event::Datagram(me, datagram.into()));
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
                return;
            }
        }
    }

    /// Advances to the next event.
    pub(super) fn step(&mut self) {
        let timers =
            self.hosts.iter().filter_map(|(id, it)| Some((it.daemon.as_ref()?.deadline?, *id)));
        let next = self.network.step(&mut self.now, Instant::from_nanos(u64::MAX), timers.min());
        let ((id, event), now) = (next.expect("a node runs"), self.now);
        let Host { daemon: Some(daemon), disk, .. } = self.host(id.get()) else { return };
        match event {
            None => daemon.stack.handle(now, Input::Timeout).expect("it is no packet"),
            Some(Event::Datagram(from, bytes)) => daemon.receive(now, from, &bytes),
            Some(Event::Written(boot, record)) if boot == daemon.boot => {
                (*disk, daemon.writing) = (record.clone(), None);
                daemon.stack.key_stored(now, record);
            }
            Some(Event::Written(..)) => {}
        }
        self.drain(id);
    }

    /// Runs until `done` returns true, for one minute at most.
    #[track_caller]
    pub(super) fn until(&mut self, what: &str, done: impl Fn(&mut Self) -> bool) {
        let end = self.now + Duration::from_secs(60);
        while !done(self) {
            assert!(self.now < end, "{what}: not within a minute");
            self.step();
        }
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        self.until("the end of the wait", |world| world.now >= end);
    }

    pub(super) fn runs(&mut self, id: u32) -> bool {
        self.host(id).daemon.is_some()
    }

    pub(super) fn status(&mut self, id: u32) -> KeyStatus {
        let now = self.now;
        self.daemon(id).stack.key_status(now).expect("the agreement is started")
    }

    pub(super) fn is_quorate(&mut self, id: u32) -> bool {
        self.daemon(id).stack.is_quorate()
    }

    pub(super) fn has_ring(&mut self, ids: &[u32]) -> bool {
        ids.iter().all(|&id| {
            let stack = &self.daemon(id).stack;
            stack.is_member()
                && stack.ring_members().iter().map(|it| it.get()).eq(ids.iter().copied())
        })
    }

    /// The key of these nodes, if they are one ring that has stored it and accepts no other.
    pub(super) fn common_key(&mut self, ids: &[u32]) -> Option<Secret> {
        let key = self.host(*ids.first()?).disk.current.clone()?.secret;
        let has_it = |id: &u32| {
            let keys = self.daemon(*id).wire.0.seal.keys().clone();
            let stored = self.host(*id).disk.current.as_ref();
            stored.is_some_and(|it| it.secret == key && ids.iter().all(|id| it.joined.contains(id)))
                && ClusterKey::new(key.bytes()).as_ref() == Some(keys.current())
                && keys.old().is_none()
                && !self.status(*id).is_changing
        };
        (ids.iter().all(has_it) && self.has_ring(ids)).then_some(key)
    }

    #[track_caller]
    pub(super) fn agree(&mut self, ids: &[u32]) -> Secret {
        self.until("a common key", |world| world.common_key(ids).is_some());
        self.common_key(ids).expect("the wait has ended")
    }
}

impl Daemon {
    fn receive(&mut self, now: Instant, from: NodeId, bytes: &[u8]) {
        if let Some(datagram) = KeyDatagram::decode(bytes) {
            return self.stack.on_key_datagram(now, datagram);
        }
        let packet = SealedPacket { origin: Origin::Relayed, source: None, bytes: bytes.into() };
        match self.wire.decrypt(now, packet) {
            Ok(Opened { from, bytes, .. }) => {
                self.stack.handle(now, Input::Packet { from, bytes }).expect("it is well-formed");
            }
            Err(SealError::UnknownKey { .. } | SealError::Forged { .. }) => {
                self.stack.on_unknown_key(now, from);
            }
            Err(_) => {}
        }
    }
}
