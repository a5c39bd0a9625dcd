//! The simulated network and clocks, and the loop that delivers packets and timeouts to the nodes.

mod member;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use totem::{Input, NodeId, RingSeq};

pub(super) use self::member::Running;
use super::Simulation;
use super::process::Process;
use crate::lock;
use crate::replication::Stored;
use crate::view::Publisher;

pub(super) const CLUSTER: &str = "simulation";

/// Number of packets that wait for a paused node. Further ones are lost, as in a socket.
const SOCKET_BUFFER: usize = 256;

pub(super) struct Shared {
    world: Mutex<World>,
    /// Notified when the time of the next event may have changed.
    changed: Notify,
    pub(super) panicked: Arc<Notify>,
}

impl Shared {
    /// Locks the world for a change.
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.changed.notify_one();
        self.peek()
    }

    /// Locks the world for a call that causes no event.
    pub(super) fn peek(&self) -> MutexGuard<'_, World> {
        lock(&self.world)
    }

    /// Delivers events until a task of a node panics.
    pub(super) async fn run(&self) {
        loop {
            let next = self.peek().step();
            tokio::select! {
                biased;
                () = self.panicked.notified() => return,
                () = self.changed.notified() => {}
                () = sleep_until(next) => {}
            }
        }
    }
}

/// A host, with everything that survives a crash.
struct Machine {
    running: Option<Running>,
    /// Packets that wait while the node is paused; `None` while it runs.
    paused: Option<Vec<Input>>,
    partition: u32,
    /// The monotonic clock: the elapsed time and the reading when its rate was set, and the rate.
    clock: (Duration, Duration, f64),
    /// End of the transmission of the last packet, as elapsed time.
    sending_until: Duration,
    /// Bytes of all packets for this host.
    received: usize,
    boots: u64,
    ring: RingSeq,
    disk: BTreeMap<String, Stored>,
    /// The configuration at the last crash, if the host has a disk.
    stored_text: Option<Vec<u8>>,
}

pub(super) struct World {
    pub(super) settings: Simulation,
    pub(super) random: fastrand::Rng,
    pub(super) packet_loss: f64,
    /// Time that a node needs to send one byte.
    pub(super) byte_time: Duration,
    pub(super) disk_delays: BTreeMap<u32, Duration>,
    /// The last part of a state transfer with its id, by donor, group and receiver.
    pub(super) parts: BTreeMap<(u32, String, u32), (Vec<u8>, Bytes)>,
    /// Whether a firewall drops the direct connections for these parts.
    pub(super) has_firewall: bool,
    start: Instant,
    machines: BTreeMap<u32, Machine>,
    /// Packets by their time of arrival and a sequence number, with sender and receiver.
    packets: BTreeMap<(Instant, u64), (NodeId, u32, Bytes)>,
    sent: u64,
    partitions: u32,
}

impl World {
    pub(super) fn create(settings: &Simulation) -> Arc<Shared> {
        let world = Self {
            settings: settings.clone(),
            random: fastrand::Rng::with_seed(settings.seed),
            packet_loss: 0.0,
            byte_time: Duration::ZERO,
            disk_delays: BTreeMap::new(),
            parts: BTreeMap::new(),
            has_firewall: false,
            start: Instant::now(),
            machines: BTreeMap::new(),
            packets: BTreeMap::new(),
            sent: 0,
            partitions: 0,
        };
        Arc::new(Shared {
            world: Mutex::new(world),
            changed: Notify::new(),
            panicked: Arc::default(),
        })
    }

    fn machine(&mut self, id: u32) -> &mut Machine {
        self.machines.entry(id).or_insert_with(|| Machine {
            running: None,
            paused: None,
            partition: 0,
            clock: (Duration::ZERO, Duration::from_secs(1), 1.0),
            sending_until: Duration::ZERO,
            received: 0,
            boots: 0,
            ring: RingSeq::default(),
            disk: BTreeMap::new(),
            stored_text: None,
        })
    }

    fn running(&mut self, id: u32) -> &mut Running {
        self.machine(id).running.as_mut().unwrap_or_else(|| panic!("node {id} is not running"))
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    pub(super) fn local_time(&mut self, id: u32) -> Duration {
        let (since, reading, rate) = self.machine(id).clock;
        reading + (self.elapsed() - since).mul_f64(rate)
    }

    /// The virtual time at which the clock of a node has reached `at`.
    pub(super) fn instant(&mut self, id: u32, at: Duration) -> Instant {
        let (since, reading, rate) = self.machine(id).clock;
        self.start + since + at.saturating_sub(reading).div_f64(rate) + Duration::from_nanos(10)
    }

    pub(super) fn set_clock_rate(&mut self, id: u32, rate: f64) {
        assert!(rate > 0.0, "a clock must advance");
        self.machine(id).clock = (self.elapsed(), self.local_time(id), rate);
    }

    pub(super) fn disk(&mut self, id: u32, group: &str) -> &mut Stored {
        self.machine(id).disk.entry(group.to_owned()).or_default()
    }

    pub(super) fn process(&mut self, id: u32) -> Arc<Process> {
        Arc::clone(&self.running(id).process)
    }

    pub(super) fn partition(&mut self, ids: &[u32]) {
        self.partitions += 1;
        ids.iter().for_each(|id| self.machine(*id).partition = self.partitions);
    }

    pub(super) fn heal(&mut self) {
        self.machines.values_mut().for_each(|machine| machine.partition = 0);
    }

    pub(super) fn pause(&mut self, id: u32, with_stack: bool) {
        self.running(id).process.pause();
        if with_stack {
            self.machine(id).paused.get_or_insert_default();
        }
    }

    pub(super) fn resume(&mut self, id: u32) {
        self.running(id).process.resume();
        for input in self.machine(id).paused.take().unwrap_or_default() {
            self.on_node(id, |node| node.handle(input));
        }
    }

    pub(super) fn crash(&mut self, id: u32) {
        self.machine(id).paused = None;
        if let Some(running) = self.machine(id).running.take() {
            running.process.kill();
            running.views.close();
            self.machine(id).stored_text = self.settings.is_durable.then(|| running.text());
            self.parts.retain(|(donor, ..), _| *donor != id);
        }
    }

    pub(super) fn wipe(&mut self, id: u32) {
        self.machine(id).disk.clear();
        self.machine(id).stored_text = None;
    }

    /// Sends the part with this id to node `to`, and returns its time of arrival. Returns `None` if
    /// the donor cannot be reached.
    pub(super) fn transfer(&mut self, id: &[u8], to: u32) -> Option<(Instant, Bytes)> {
        let (&(donor, ..), (_, part)) = self.parts.iter().find(|(_, (it, _))| it == id)?;
        let (part, partition) = (part.clone(), self.machine(to).partition);
        let time = self.byte_time * u32::try_from(part.len()).ok()?;
        let (start, elapsed, is_blocked) = (self.start, self.elapsed(), self.has_firewall);
        let machine = self.machine(donor);
        if is_blocked || machine.partition != partition || machine.paused.is_some() {
            return None;
        }
        machine.sending_until = machine.sending_until.max(elapsed) + time;
        Some((start + machine.sending_until + Duration::from_millis(2), part))
    }

    #[cfg(test)]
    pub(super) fn received(&mut self, id: u32) -> usize {
        self.machine(id).received
    }

    pub(super) fn boot(&mut self, id: u32, process: Arc<Process>, views: Arc<Publisher>) {
        let (now, seed) = (self.local_time(id), self.random.u64(..));
        let voters = (1..=self.settings.voters).chain([id]);
        let machine = self.machine(id);
        machine.boots += 1;
        let text = machine.stored_text.clone().unwrap_or_else(|| member::first_text(voters));
        let (me, config) = member::config(id, text, machine.boots, seed, machine.ring);
        machine.running = Some(Running::new(me, config, now, process, views));
        self.on_node(id, |_| ());
    }

    /// Passes an event to a running node, and sends the packets that result from it.
    pub(super) fn on_node<T>(&mut self, id: u32, event: impl FnOnce(&mut Running) -> T) -> T {
        let now = self.local_time(id);
        let node = self.running(id);
        node.set_time(now);
        let result = event(node);
        let (packets, ring, from) = (node.drain(), node.ring, node.id);
        self.machine(id).ring = ring;
        let mut sent_at = self.machine(id).sending_until.max(self.elapsed());
        for (destination, packet) in packets {
            let is_receiver =
                |to: &&u32| destination.node().map_or(**to != id, |node| node.get() == **to);
            for &to in self.machines.keys().filter(is_receiver) {
                // The timers of tokio have a resolution of one millisecond.
                let delay = if self.random.u8(..16) == 0 { 2 } else { 1 };
                sent_at += self.byte_time * u32::try_from(packet.len()).unwrap_or(u32::MAX);
                if self.random.f64() >= self.packet_loss {
                    self.sent += 1;
                    let at = self.start + sent_at + Duration::from_millis(delay);
                    self.packets.insert((at, self.sent), (from, to, packet.clone()));
                }
            }
        }
        self.machine(id).sending_until = sent_at;
        result
    }

    /// Handles all events that are due, and returns the time of the next one.
    fn step(&mut self) -> Instant {
        let now = Instant::now();
        while let Some(next) = self.packets.first_entry().filter(|next| next.key().0 <= now) {
            let (from, to, bytes) = next.remove();
            let partition = self.machine(from.get()).partition;
            let receiver = self.machine(to);
            receiver.received += bytes.len();
            let input = Input::Packet { from, bytes };
            match &mut receiver.paused {
                _ if receiver.partition != partition || receiver.running.is_none() => {}
                Some(waiting) if waiting.len() < SOCKET_BUFFER => waiting.push(input),
                Some(_) => {}
                None => self.on_node(to, |node| node.handle(input)),
            }
        }
        let mut next = now + Duration::from_secs(1);
        for id in self.machines.keys().copied().collect::<Vec<_>>() {
            if self.deadline(id).is_some_and(|at| at <= now) {
                self.on_node(id, |node| node.handle(Input::Timeout));
            }
            next = self.deadline(id).map_or(next, |at| at.min(next));
        }
        self.packets.first_key_value().map_or(next, |((at, _), _)| next.min(*at))
    }

    fn deadline(&mut self, id: u32) -> Option<Instant> {
        let machine = self.machine(id);
        let at = machine.running.as_ref().filter(|_| machine.paused.is_none())?.deadline?;
        Some(self.instant(id, at))
    }
}
