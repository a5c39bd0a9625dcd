//! A simulated cluster for the tests of applications: one thread, virtual time, and faults that
//! depend only on a seed.
//!
//! The nodes run the replication, maps, leases and guests of this crate. Below these, they run the
//! protocol stack and the transport of the daemon: ring, membership, quorum, encryption, path MTU
//! discovery and relaying. Packets reach the simulated network as encrypted datagrams.
//!
//! Everything that uses the operating system is simulated, so this code does not run:
//!
//! - [`Builder`](crate::Builder), and the event loop and client socket of the daemon;
//! - UDP sockets, host names and IP addresses: one link reaches the nodes by their ids, and a
//!   stopped node refuses no packets;
//! - TCP sockets with their handshake and encryption: connections carry whole frames;
//! - the files in `state_dir` and the clients of a witness: both are values in memory.
//!
//! The clocks and `tokio::time` are virtual, so a test does not wait for its timeouts.
//!
//! ```
//! use clusterd::testing::Simulation;
//!
//! Simulation::new(3).seed(7).run(async |cluster| {
//!     let mut maps = Vec::new();
//!     for id in 1..=3 {
//!         maps.push(cluster.node(id).map::<String, u32>("stock").await.unwrap());
//!     }
//!     maps[0].put("tea".into(), 5).await.unwrap();
//!     cluster.partition(&[1]);
//!     assert!(maps[0].put("tea".into(), 4).await.is_err());
//!     assert_eq!(maps[1].get(&"tea".into()).await.unwrap().unwrap().value, 5);
//! });
//! ```

mod host;
mod process;
mod register;
mod world;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use self::host::SimulatedHost;
pub use self::process::spawn;
use self::world::{Disk, Shared, World};
use crate::node::Options;
use crate::recovery::survivor::Survivor;
use crate::replication::Limits;
use crate::{Node, lock};

/// Default of [`Simulation::time_limit`].
const TIME_LIMIT: Duration = Duration::from_secs(3600);

/// Settings of a simulated cluster.
#[derive(Clone, Debug)]
#[must_use]
pub struct Simulation {
    voters: u32,
    seed: u64,
    is_durable: bool,
    has_witness: bool,
    time_limit: Duration,
    failure_timeout: Option<Duration>,
    pub(crate) limits: Limits,
    /// Whether the nodes assume that a host may run a daemon without the program.
    pub(crate) has_daemons: bool,
}

impl Simulation {
    /// A cluster whose voters have the ids from 1 to `voters`.
    pub fn new(voters: u32) -> Self {
        Self {
            voters,
            seed: 0,
            is_durable: false,
            has_witness: false,
            time_limit: TIME_LIMIT,
            failure_timeout: None,
            limits: Limits::default(),
            has_daemons: false,
        }
    }

    /// Selects the delays of packets and disks, and the packets and writes that are lost. A test
    /// repeats exactly if the application is deterministic, too: use `biased;` in `select!`.
    pub const fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Gives each node a disk, like [`Builder::state_dir`](crate::Builder::state_dir).
    pub const fn durable(mut self) -> Self {
        self.is_durable = true;
        self
    }

    /// Gives the nodes a witness with a round trip of 50 ms, like `Builder::witness`. This does not
    /// need the feature `witness`. Partitions do not affect it. It implies [`Simulation::durable`].
    pub const fn witness(mut self) -> Self {
        self.has_witness = true;
        self.durable()
    }

    /// Like [`Builder::failure_timeout`](crate::Builder::failure_timeout).
    pub const fn failure_timeout(mut self, timeout: Duration) -> Self {
        self.failure_timeout = Some(timeout);
        self
    }

    /// Takes a snapshot after each command, and not after 4 MiB of them. Restarted and new replicas
    /// then get their state from its serialized form, which reveals a field that it lacks.
    pub const fn force_snapshots(mut self) -> Self {
        self.limits.log = 0;
        self
    }

    /// Sets the virtual time after which the test fails, by default an hour. With a `tracing`
    /// subscriber, the log shows what each replica waits for.
    pub const fn time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = limit;
        self
    }

    /// Starts all voters as a new cluster, and runs the test on its own runtime. Call it from a
    /// plain `#[test]`.
    ///
    /// # Panics
    /// The test panics, a task of a node panics, or the time limit has passed.
    pub fn run<T>(self, test: impl AsyncFnOnce(&Cluster) -> T) -> T {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        runtime.expect("a runtime without I/O needs no resources").block_on(async {
            let cluster = Cluster { shared: World::create(&self), nodes: Mutex::default() };
            cluster.found(1);
            let test = async {
                for id in 1..=self.voters {
                    cluster.start(id).await;
                }
                test(&cluster).await
            };
            let result = tokio::select! {
                biased;
                () = cluster.shared.run() => panic!("a task of a node has panicked"),
                result = tokio::time::timeout(self.time_limit, test) => result,
            };
            (1..=self.voters).for_each(|id| cluster.crash(id));
            result.expect("the test still runs at the limit of Simulation::time_limit")
        })
    }
}

/// The content of the disk of a node at one time, from [`Cluster::copy_disk`].
#[derive(Clone, Debug)]
pub struct DiskCopy(Disk);

#[cfg(test)]
impl DiskCopy {
    pub(crate) fn discarded(&self) -> &[bytes::Bytes] {
        &self.0.discarded
    }
}

/// A running simulation. Methods that need a running node panic for other ids.
pub struct Cluster {
    shared: Arc<Shared>,
    nodes: Mutex<BTreeMap<u32, Node>>,
}

impl Cluster {
    /// The handle of a running node.
    #[must_use]
    pub fn node(&self, id: u32) -> Node {
        lock(&self.nodes).get(&id).unwrap_or_else(|| panic!("node {id} is not running")).clone()
    }

    /// Runs a task of the application as part of a node: it is paused and ends with the node.
    /// It starts further tasks with [`spawn`], because those of `tokio::spawn` belong to no node.
    pub fn spawn(&self, id: u32, task: impl Future<Output = ()> + Send + 'static) {
        let process = self.shared.world().process(id);
        process.spawn(task);
    }

    /// Separates these nodes from all others, in addition to earlier partitions.
    pub fn partition(&self, ids: &[u32]) {
        self.shared.world().partition(ids);
    }

    /// Ends all partitions, and all cuts of [`Cluster::set_connection_cut`].
    pub fn heal(&self) {
        self.shared.world().heal();
    }

    /// Drops this share of all packets, from 0.0 to 1.0.
    pub fn set_packet_loss(&self, share: f64) {
        self.shared.world().packet_loss = share;
    }

    /// Limits the rate at which each node sends. It is unlimited at first.
    pub fn set_link_speed(&self, bits_per_second: u32) {
        self.shared.world().byte_time = Duration::from_secs(8) / bits_per_second.max(1);
    }

    /// Adds this time to each packet from or to a node, in addition to that of the other end.
    pub fn set_latency(&self, id: u32, latency: Duration) {
        self.shared.world().faults(id).latency = latency;
    }

    /// Loses this share of the replies to the commands of a node, from 0.0 to 1.0. Such a command
    /// is applied, and its caller gets [`Error::OutcomeUnknown`](crate::Error::OutcomeUnknown).
    /// The commands of leases are affected, too.
    pub fn set_reply_loss(&self, id: u32, share: f64) {
        self.shared.world().faults(id).reply_loss = share;
    }

    /// Drops all packets of TCP, or lets them pass as at first. Without TCP, the ring carries the
    /// commands and the state transfers.
    pub fn set_firewall(&self, is_closed: bool) {
        self.shared.world().has_firewall = is_closed;
    }

    /// Stalls the direct connections between the replicas of two nodes, or lets them pass again.
    /// The ring is not affected.
    pub fn set_connection_cut(&self, a: u32, b: u32, is_cut: bool) {
        self.shared.world().connections.set_cut(a, b, is_cut);
    }

    /// Resets the direct connections of a node. Frames in transit are lost.
    pub fn reset_connections(&self, id: u32) {
        self.shared.world().connections.reset(id);
    }

    /// Limits the rate at which a node reads from each direct connection.
    #[cfg(test)]
    pub(crate) fn set_read_speed(&self, id: u32, bytes_per_second: u32) {
        self.shared.world().faults(id).read_time = Duration::from_secs(1) / bytes_per_second;
    }

    /// The ids of the tickets that have opened direct connections since the last call.
    #[cfg(test)]
    pub(crate) fn take_tickets(&self) -> std::collections::BTreeSet<Vec<u8>> {
        std::mem::take(&mut self.shared.peek().connections.tickets)
    }

    /// Number of epochs in the stored logs of the maps of a node.
    #[cfg(test)]
    pub(crate) fn epochs(&self, id: u32) -> usize {
        let mut world = self.shared.peek();
        let maps = world.disk(id).replicas.iter().filter(|(group, _)| group.contains("/map/"));
        maps.map(|(_, it)| it.entries.chunk_by(|a, b| a.epoch == b.epoch).count()).sum()
    }

    /// Cuts a node off from the witness, or connects it again.
    pub fn set_witness_cut(&self, id: u32, is_cut: bool) {
        let cut = &mut self.shared.world().witness.cut;
        if is_cut {
            cut.insert(id);
        } else {
            cut.remove(&id);
        }
    }

    /// Sets the time of each request to the witness.
    pub fn set_witness_round_trip(&self, time: Duration) {
        self.shared.world().witness.round_trip = time;
    }

    /// Fails about this share of the requests to the witness, from 0.0 to 1.0. Half of these writes
    /// lose their reply, and the others arrive up to 8 seconds late.
    pub fn set_witness_loss(&self, share: f64) {
        self.shared.world().witness.loss = share;
    }

    /// Makes each write to the witness fail, and arrive after this time.
    #[cfg(test)]
    pub(crate) fn set_witness_write_delay(&self, delay: Option<Duration>) {
        self.shared.world().witness.write_delay = delay;
    }

    /// Deletes the record of the witness.
    pub fn empty_witness(&self) {
        self.shared.world().witness.empty();
    }

    /// Sets the address of the witness for the next starts of a node. At first it is 1.
    #[cfg(test)]
    pub(crate) fn set_witness_address(&self, id: u32, address: Option<u64>) {
        *self.shared.world().witness_of(id) = address;
    }

    #[cfg(test)]
    pub(crate) fn witness_requests(&self) -> u64 {
        self.shared.peek().witness.requests
    }

    /// Drops the handle that the cluster has of a running node.
    #[cfg(test)]
    pub(crate) fn drop_node(&self, id: u32) {
        lock(&self.nodes).remove(&id);
    }

    /// Changes a bit in the next large group message that a node delivers.
    #[cfg(test)]
    pub(crate) fn garble(&self, id: u32) {
        self.shared.world().on_node(id, |node| node.garbles = true);
    }

    /// Makes a running node refuse each list of voters with this host.
    #[cfg(test)]
    pub(crate) fn refuse_host(&self, id: u32, host: &str) {
        self.shared.world().on_node(id, |node| node.refused_host = Some(host.to_owned()));
    }

    /// Drops the packets of a node that are larger than this, in bytes before encryption.
    #[cfg(test)]
    pub(crate) fn set_max_packet(&self, id: u32, size: Option<usize>) {
        self.shared.world().faults(id).max_packet = size;
    }

    /// Ends the connections of all replicas of a node, like a restart of its daemon.
    #[cfg(test)]
    pub(crate) fn disconnect(&self, id: u32) {
        self.shared.world().on_node(id, world::Running::close_all);
    }

    /// Lets a further host run a second process under the id `node`. Calls address it as `host`.
    #[cfg(test)]
    pub(crate) fn make_twin(&self, host: u32, node: u32) {
        self.shared.world().make_twin(host, node);
    }

    /// Bytes of all packets of the ring and all direct frames that have arrived at a node.
    #[cfg(test)]
    pub(crate) fn received(&self, id: u32) -> usize {
        self.shared.peek().received(id)
    }

    /// Adds this time to each write of a node to its disk.
    pub fn set_disk_delay(&self, id: u32, delay: Duration) {
        self.shared.world().faults(id).disk_delay = delay;
    }

    /// Sets the time that a node needs to encode or decode the state of a map or machine.
    #[cfg(test)]
    pub(crate) fn set_snapshot_time(&self, id: u32, time: Duration) {
        self.shared.world().faults(id).snapshot_time = time;
    }

    /// Length of the log on the disk of a node.
    #[cfg(test)]
    pub(crate) fn stored_entries(&self, id: u32, group: &str) -> usize {
        self.shared.peek().disk(id).replicas[group].entries.len()
    }

    /// Like [`Builder::restore`](crate::Builder::restore), on an empty disk. A running node crashes
    /// first. This needs [`Simulation::durable`].
    ///
    /// # Errors
    /// As that call.
    pub async fn restore(&self, id: u32, backup: &[u8]) -> Result<Node, crate::Error> {
        if !self.shared.peek().settings.is_durable {
            return Err(crate::Error::Invalid("restore needs Simulation::durable".into()));
        }
        self.wipe(id);
        let (wall, random) = {
            let mut world = self.shared.peek();
            (world.wall(id), world.random.fork())
        };
        let backup = crate::backup::Backup::read(backup).await?;
        for (group, write) in backup.into_seeds(world::CLUSTER, wall, random)? {
            self.shared.world().disk(id).replicas.entry(group).or_default().apply(write);
        }
        Ok(self.start(id).await)
    }

    /// Cuts the power of a node, does `clusterd-admin restore` in its own directory, and starts
    /// it with the list of [`Cluster::set_voters`]. [Wipe](Cluster::wipe) the other voters first.
    ///
    /// # Errors
    /// As that command.
    pub async fn recover(&self, id: u32) -> Result<Node, crate::Error> {
        self.crash(id);
        {
            let mut world = self.shared.world();
            let (wall, random) = (world.wall(id), world.random.fork());
            let disk = world.disk(id);
            let mut groups = disk.replicas.clone();
            groups.retain(|_, it| it.snapshot.is_some() || !it.entries.is_empty());
            let seeds = Survivor::new(groups)?.into_seeds(world::CLUSTER, wall, random)?;
            (disk.replicas, disk.is_founder) = Default::default();
            for (group, write) in seeds {
                disk.replicas.entry(group).or_default().apply(write);
            }
        }
        Ok(self.start(id).await)
    }

    /// Makes all writes of a node to its disk fail, or succeed again. Its replicas wait with
    /// [`Wait::Disk`](crate::Wait::Disk) in the meantime.
    pub fn set_disk_full(&self, id: u32, is_full: bool) {
        self.shared.world().faults(id).is_disk_full = is_full;
    }

    /// Copies the disk of a node, as a snapshot of its volume would. The node may be running.
    #[must_use]
    pub fn copy_disk(&self, id: u32) -> DiskCopy {
        DiskCopy(self.shared.world().disk(id).clone())
    }

    /// Cuts the power of a node and replaces its disk by a copy. A replica that returns to an
    /// earlier state forgets its promises, so acknowledged writes can be lost.
    pub fn restore_disk(&self, id: u32, copy: &DiskCopy) {
        self.crash(id);
        *self.shared.world().disk(id) = copy.0.clone();
    }

    /// Cuts the power of a node and damages one of its files. The node detects that at its next
    /// start. Its replicas have then lost their votes, and their latest writes or everything.
    pub fn damage_disk(&self, id: u32) {
        self.crash(id);
        self.shared.world().damage_disk(id);
    }

    /// Sets the list that the program of a node passes to
    /// [`Builder::voters`](crate::Builder::voters) at its next starts. At first, that list has the
    /// voters of [`Simulation::new`] and the node itself, whatever has changed since.
    pub fn set_voters(&self, id: u32, voters: &[u32]) {
        self.shared.world().set_voters(id, voters);
    }

    /// The wall-clock time of a node.
    #[must_use]
    pub fn wall_clock(&self, id: u32) -> SystemTime {
        SystemTime::UNIX_EPOCH + self.shared.peek().wall(id)
    }

    /// Sets the wall clock of a node forward or back. Its monotonic clock is not affected.
    pub fn set_wall_clock(&self, id: u32, time: SystemTime) {
        let unix_time = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.shared.world().set_wall(id, unix_time);
    }

    /// Makes the clocks of a node run at this rate: 1.04 is 4 % too fast. Only the library reads
    /// these clocks, and `tokio::time` is not affected.
    pub fn set_clock_rate(&self, id: u32, rate: f64) {
        self.shared.world().set_clock_rate(id, rate);
    }

    /// Stops a node and its tasks, like `SIGSTOP`. Its clocks continue.
    pub fn pause(&self, id: u32) {
        self.shared.world().pause(id, true);
    }

    /// Stops the tasks of a node, while it remains a member: a program hangs beside its daemon.
    pub fn hang(&self, id: u32) {
        self.shared.world().pause(id, false);
    }

    /// Continues after [`Cluster::pause`] or [`Cluster::hang`].
    pub fn resume(&self, id: u32) {
        self.shared.world().resume(id);
    }

    /// Cuts the power of a node. Its tasks end, and a write in progress may be lost. Handles that
    /// the test still has from that node see this late: a command has an unknown outcome, and a
    /// lease lasts until its end. Tasks of [`Cluster::spawn`] and [`spawn`] end with the node.
    pub fn crash(&self, id: u32) {
        self.shared.world().crash(id);
        lock(&self.nodes).remove(&id);
    }

    /// Cuts the power of a node and replaces its disk by an empty one.
    pub fn wipe(&self, id: u32) {
        self.restore_disk(id, &DiskCopy(Disk::default()));
    }

    /// Lets an operator run `clusterd-admin found` on a node, now or after its next start, until it
    /// has a cluster. That founds one if all its voters are empty.
    pub fn found(&self, id: u32) {
        self.shared.world().disk(id).is_founder = true;
    }

    /// Cuts the power of a node, and deletes only the files of its replicas.
    #[cfg(test)]
    pub(crate) fn lose_state(&self, id: u32) {
        self.crash(id);
        self.shared.world().disk(id).replicas.clear();
    }

    /// Starts a node after a crash, or a new one after [`Node::add_voter`]. A running node crashes
    /// first.
    pub async fn start(&self, id: u32) -> Node {
        self.start_with(id, false).await
    }

    /// Like [`Cluster::start`], for a program that calls
    /// [`Builder::join_only`](crate::Builder::join_only).
    pub async fn join(&self, id: u32) -> Node {
        self.start_with(id, true).await
    }

    /// Starts a guest, like [`Builder::start_guest`](crate::Builder::start_guest). All simulated
    /// voters admit guests. The id must be above theirs, and names the guest in all other calls. It
    /// expects the other nodes of [`Cluster::set_voters`].
    pub async fn start_guest(&self, id: u32) -> Node {
        self.crash(id);
        let host = SimulatedHost::boot_guest(&self.shared, id);
        self.run_node(id, host, Options { is_guest: true, ..Options::default() }).await
    }

    /// Lets the TCP connections of a host reach all sides of each partition.
    #[cfg(test)]
    pub(crate) fn set_ignores_partitions(&self, id: u32, ignores: bool) {
        self.shared.world().faults(id).ignores_partitions = ignores;
    }

    async fn start_with(&self, id: u32, is_join_only: bool) -> Node {
        self.crash(id);
        let host = SimulatedHost::boot(&self.shared, id);
        let witness = register::start(&self.shared, id, &host);
        let options = Options { is_join_only, witness, ..Options::default() };
        let node = self.run_node(id, host, options).await;
        if self.shared.peek().settings.is_durable {
            let (reader, writer) = (Arc::clone(&self.shared), Arc::clone(&self.shared));
            node.simulate_operator(
                move || reader.peek().disk(id).is_founder,
                move || writer.peek().disk(id).is_founder = false,
            );
        }
        node
    }

    async fn run_node(&self, id: u32, host: SimulatedHost, options: Options) -> Node {
        let failure_timeout = self.shared.peek().settings.failure_timeout;
        let options = Options { failure_timeout, ..options };
        let node_id = self.shared.peek().node_of(id);
        let node = Node::new(Arc::new(host), node_id, world::CLUSTER, options).await;
        let node = node.expect("a simulated disk does not fail");
        lock(&self.nodes).insert(id, node.clone());
        node
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}
