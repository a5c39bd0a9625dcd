//! The simulated network and clocks, and the loop that delivers packets and timeouts to the nodes.

mod adapter;
pub(super) mod connections;
mod member;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use totem::seal::OVERHEAD;
use totem::{Input, RingSeq};

use self::adapter::Datagram;
use self::connections::Connections;
pub(super) use self::member::Running;
use super::Simulation;
use super::process::Process;
use super::register::Store;
use crate::configuration::DEFAULT_FAILURE_TIMEOUT;
use crate::group::{LEASES, group};
use crate::replication::Stored;
use crate::view::Publisher;
use crate::voter_list::VoterList;
use crate::{Error, lock};

pub(super) const CLUSTER: &str = "simulation";

/// Unix time at the start of a simulation.
const START: Duration = Duration::from_secs(1_800_000_000);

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

/// The state directory of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) replicas: BTreeMap<String, Stored>,
    pub(super) is_damaged: bool,
    /// The commands that were set aside, because the cluster lacked them.
    pub(super) discarded: Vec<Bytes>,
    /// Whether an operator is about to found a cluster with this disk.
    pub(super) is_founder: bool,
    /// The content of `witness.json`.
    pub(super) witness: Option<Vec<u8>>,
}

/// The lasting faults of one host.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    pub(super) latency: Duration,
    pub(super) reply_loss: f64,
    pub(super) disk_delay: Duration,
    pub(super) is_disk_full: bool,
    /// Time to encode or decode the state of a map or machine.
    pub(super) snapshot_time: Duration,
    /// Larger packets of this host are dropped (an MTU black hole), bytes before encryption.
    pub(super) max_packet: Option<usize>,
    /// The TCP connections of this host reach all sides of a partition.
    pub(super) ignores_partitions: bool,
    /// Time that this host needs to receive one byte on a direct connection.
    pub(super) read_time: Duration,
}

/// A host, with everything that survives a crash.
struct Machine {
    /// The id under which the node runs. Only a twin has another one than its host.
    node: u32,
    running: Option<Running>,
    /// A running guest, which has no protocol stack.
    guest: Option<(Arc<Process>, Arc<Publisher>)>,
    /// Packets that wait while the node is paused; `None` while it runs.
    paused: Option<Vec<Datagram>>,
    partition: u32,
    /// The monotonic clock: the elapsed time and the reading when its rate was set, and the rate.
    clock: (Duration, Duration, f64),
    /// The wall clock: the elapsed time and the Unix time when it was set.
    wall: (Duration, Duration),
    faults: Faults,
    /// End of the transmission of the last packet, as elapsed time.
    sending_until: Duration,
    /// Bytes of all packets for this host, before encryption.
    received: usize,
    ring: RingSeq,
    disk: Disk,
    /// The voters in the settings of the program.
    voters: Vec<u32>,
    /// The address of the witness in these settings.
    witness: Option<u64>,
}

pub(super) struct World {
    pub(super) settings: Simulation,
    pub(super) random: fastrand::Rng,
    pub(super) packet_loss: f64,
    /// Time that a node needs to send one byte.
    pub(super) byte_time: Duration,
    /// The last part of a state transfer with its id, by donor, group and receiver.
    pub(super) parts: BTreeMap<(u32, String, u32), (Vec<u8>, Bytes)>,
    /// Whether a firewall drops all packets of TCP.
    pub(super) has_firewall: bool,
    pub(super) connections: Connections,
    pub(super) witness: Store,
    start: Instant,
    machines: BTreeMap<u32, Machine>,
    /// Packets by their time of arrival and a sequence number, with sender and receiver.
    packets: BTreeMap<(Instant, u64), (u32, u32, Datagram)>,
    sent: u64,
    /// Number of starts of all nodes.
    boots: u64,
    partitions: u32,
}

impl World {
    pub(super) fn create(settings: &Simulation) -> Arc<Shared> {
        let world = Self {
            settings: settings.clone(),
            random: fastrand::Rng::with_seed(settings.seed),
            packet_loss: 0.0,
            byte_time: Duration::ZERO,
            parts: BTreeMap::new(),
            has_firewall: false,
            connections: Connections::default(),
            witness: Store::new(),
            start: Instant::now(),
            machines: BTreeMap::new(),
            packets: BTreeMap::new(),
            sent: 0,
            boots: 0,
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
            node: id,
            running: None,
            guest: None,
            paused: None,
            partition: 0,
            clock: (Duration::ZERO, Duration::from_secs(1), 1.0),
            // Wall clocks differ by up to 50 ms, and do not drift.
            wall: (Duration::ZERO, START + Duration::from_millis(u64::from(id) * 17 % 50)),
            faults: Faults::default(),
            sending_until: Duration::ZERO,
            received: 0,
            ring: RingSeq::default(),
            disk: Disk::default(),
            voters: (1..=self.settings.voters).chain([id]).collect(),
            witness: self.settings.has_witness.then_some(1),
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

    pub(super) fn wall(&mut self, id: u32) -> Duration {
        let (since, reading) = self.machine(id).wall;
        reading + (self.elapsed() - since)
    }

    pub(super) fn set_wall(&mut self, id: u32, unix_time: Duration) {
        self.machine(id).wall = (self.elapsed(), unix_time);
    }

    pub(super) fn faults(&mut self, id: u32) -> &mut Faults {
        &mut self.machine(id).faults
    }

    pub(super) fn set_voters(&mut self, id: u32, voters: &[u32]) {
        assert!(voters.contains(&id), "the voters of node {id} must contain that node");
        self.machine(id).voters = voters.to_vec();
    }

    /// Lets a further host run the program of `node`, with an empty disk.
    #[cfg(test)]
    pub(super) fn make_twin(&mut self, host: u32, node: u32) {
        let voters = self.machine(node).voters.clone();
        let twin = self.machine(host);
        (twin.node, twin.voters) = (node, voters);
    }

    pub(super) fn witness_of(&mut self, id: u32) -> &mut Option<u64> {
        &mut self.machine(id).witness
    }

    pub(super) fn node_of(&mut self, host: u32) -> u32 {
        self.machine(host).node
    }

    pub(super) fn disk(&mut self, id: u32) -> &mut Disk {
        &mut self.machine(id).disk
    }

    /// Leaves the result of the recovery in `host::database`, for the database or for the journal.
    pub(super) fn damage_disk(&mut self, id: u32) {
        let mut random = self.random.fork();
        let disk = self.disk(id);
        disk.is_damaged = true;
        if random.bool() {
            disk.replicas.clear();
        }
        for stored in disk.replicas.values_mut() {
            stored.entries.truncate(random.usize(..=stored.entries.len()));
            stored.meta.iter_mut().for_each(|meta| meta.id = random.u64(1..));
        }
    }

    /// Completes a write of a running node.
    pub(super) fn write(&mut self, id: u32) -> Result<&mut Disk, Error> {
        if self.faults(id).is_disk_full {
            return Err(Error::Io("cannot write: no space left on device".to_owned()));
        }
        Ok(self.disk(id))
    }

    pub(super) fn process(&mut self, id: u32) -> Arc<Process> {
        let guest = self.machine(id).guest.as_ref().map(|(process, _)| Arc::clone(process));
        guest.unwrap_or_else(|| Arc::clone(&self.running(id).process))
    }

    pub(super) fn partition(&mut self, ids: &[u32]) {
        self.partitions += 1;
        ids.iter().for_each(|id| self.machine(*id).partition = self.partitions);
    }

    pub(super) fn heal(&mut self) {
        self.machines.values_mut().for_each(|machine| machine.partition = 0);
        self.connections.heal();
    }

    pub(super) fn pause(&mut self, id: u32, with_stack: bool) {
        self.process(id).pause();
        if with_stack {
            self.machine(id).paused.get_or_insert_default();
        }
    }

    pub(super) fn resume(&mut self, id: u32) {
        self.process(id).resume();
        for datagram in self.machine(id).paused.take().unwrap_or_default() {
            self.on_node(id, |node| node.receive(datagram));
        }
    }

    pub(super) fn crash(&mut self, id: u32) {
        self.machine(id).paused = None;
        if let Some((process, views)) = self.machine(id).guest.take() {
            process.kill();
            views.close();
        }
        if let Some(running) = self.machine(id).running.take() {
            running.process.kill();
            running.views.close();
            self.parts.retain(|(donor, ..), _| *donor != id);
        }
    }

    /// Sends the part with this id to node `to`, and returns its time of arrival. Returns `None` if
    /// the donor cannot be reached.
    pub(super) fn transfer(&mut self, id: &[u8], to: u32) -> Option<(Instant, Bytes)> {
        let (&(donor, ..), (_, part)) = self.parts.iter().find(|(_, (it, _))| it == id)?;
        let (part, partition) = (part.clone(), self.machine(to).partition);
        let time = self.byte_time * u32::try_from(part.len()).ok()?;
        let (start, elapsed, is_blocked) = (self.start, self.elapsed(), self.has_firewall);
        let round_trip = 2 * (self.faults(donor).latency + self.faults(to).latency);
        let machine = self.machine(donor);
        if is_blocked || machine.partition != partition || machine.paused.is_some() {
            return None;
        }
        machine.sending_until = machine.sending_until.max(elapsed) + time;
        Some((start + machine.sending_until + round_trip + Duration::from_millis(2), part))
    }

    #[cfg(test)]
    pub(super) fn received(&mut self, id: u32) -> usize {
        self.machine(id).received
    }

    pub(super) fn boot(&mut self, id: u32, process: Arc<Process>, views: Arc<Publisher>) {
        let (now, seed) = (self.local_time(id), self.random.u64(..));
        let timeout = self.settings.failure_timeout.unwrap_or(DEFAULT_FAILURE_TIMEOUT);
        self.boots += 1;
        // A later start has a higher epoch than all renewals of the earlier ones.
        let boot = (self.boots << 40) | (seed >> 32);
        let machine = self.machine(id);
        let table =
            group(CLUSTER, LEASES, "all").ok().and_then(|it| machine.disk.replicas.get(&it));
        let stored = table.and_then(|it| VoterList::stored(it).expect("the disk is intact"));
        let text = member::first_text(machine.node, &machine.voters, stored, timeout);
        let (adapter, config) = member::config(machine.node, text, boot, seed, machine.ring);
        machine.running = Some(Running::new(adapter, config, now, process, views));
        self.on_node(id, |_| ());
    }

    /// Passes an event to a running node, and sends the packets that result from it.
    pub(super) fn on_node<T>(&mut self, id: u32, event: impl FnOnce(&mut Running) -> T) -> T {
        let now = self.local_time(id);
        let node = self.running(id);
        node.set_time(now);
        let result = event(node);
        let (datagrams, ring) = (node.drain(), node.ring);
        self.machine(id).ring = ring;
        let mut sent_at = self.machine(id).sending_until.max(self.elapsed());
        let Faults { latency, max_packet, .. } = *self.faults(id);
        for datagram in datagrams {
            let size = datagram.bytes.len();
            let fits = max_packet.is_none_or(|max| size <= max + OVERHEAD);
            let is_receiver = |(to, it): &(&u32, &Machine)| {
                datagram.to.map_or(**to != id, |node| node.get() == it.node) && it.guest.is_none()
            };
            for (&to, receiver) in self.machines.iter().filter(is_receiver) {
                let latency = latency + receiver.faults.latency;
                // The timers of tokio have a resolution of one millisecond.
                let delay = if self.random.u8(..16) == 0 { 2 } else { 1 };
                sent_at += self.byte_time * u32::try_from(size).unwrap_or(u32::MAX);
                if self.random.f64() >= self.packet_loss && fits {
                    self.sent += 1;
                    let at = self.start + sent_at + latency + Duration::from_millis(delay);
                    self.packets.insert((at, self.sent), (id, to, datagram.clone()));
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
            let (sender, to, datagram) = next.remove();
            let partition = self.machine(sender).partition;
            let receiver = self.machine(to);
            receiver.received += datagram.bytes.len().saturating_sub(OVERHEAD);
            match &mut receiver.paused {
                _ if receiver.partition != partition || receiver.running.is_none() => {}
                Some(waiting) if waiting.len() < SOCKET_BUFFER => waiting.push(datagram),
                Some(_) => {}
                None => self.on_node(to, |node| node.receive(datagram)),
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
