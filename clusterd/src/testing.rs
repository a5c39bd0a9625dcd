//! A simulated cluster for the tests of applications: one thread, virtual time, and faults that
//! depend only on a seed.
//!
//! The nodes run the protocol stack of the daemon and all code of this crate. Only network, disks
//! and clocks are simulated. `tokio::time` is virtual as well, so a test of several minutes takes a
//! fraction of a second.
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
mod world;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use self::host::SimulatedHost;
use self::world::{Shared, World};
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
    time_limit: Duration,
    pub(crate) limits: Limits,
}

impl Simulation {
    /// A cluster whose voters have the ids from 1 to `voters`.
    pub fn new(voters: u32) -> Self {
        Self {
            voters,
            seed: 0,
            is_durable: false,
            time_limit: TIME_LIMIT,
            limits: Limits::default(),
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

    /// Sets the virtual time after which the test fails, by default an hour. With a `tracing`
    /// subscriber, the log shows what each replica waits for.
    pub const fn time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = limit;
        self
    }

    /// Starts all voters, and runs the test on its own runtime. Call it from a plain `#[test]`.
    ///
    /// # Panics
    /// The test panics, a task of a node panics, or the time limit has passed.
    pub fn run<T>(self, test: impl AsyncFnOnce(&Cluster) -> T) -> T {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        runtime.expect("a runtime without I/O needs no resources").block_on(async {
            let cluster = Cluster { shared: World::create(&self), nodes: Mutex::default() };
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
    pub fn spawn(&self, id: u32, task: impl Future<Output = ()> + Send + 'static) {
        let process = self.shared.world().process(id);
        process.spawn(Box::pin(task));
    }

    /// Separates these nodes from all others, in addition to earlier partitions.
    pub fn partition(&self, ids: &[u32]) {
        self.shared.world().partition(ids);
    }

    /// Ends all partitions.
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

    /// Closes or opens the TCP ports for state transfers. They are open at first.
    pub fn set_firewall(&self, is_closed: bool) {
        self.shared.world().has_firewall = is_closed;
    }

    /// Bytes of all packets of the ring that have arrived at a node.
    #[cfg(test)]
    pub(crate) fn received(&self, id: u32) -> usize {
        self.shared.peek().received(id)
    }

    /// Adds this time to each write of a node to its disk.
    pub fn set_disk_delay(&self, id: u32, delay: Duration) {
        self.shared.world().disk_delays.insert(id, delay);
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
    /// lease lasts until its end. Code in [`Cluster::spawn`] ends with the node.
    pub fn crash(&self, id: u32) {
        self.shared.world().crash(id);
        lock(&self.nodes).remove(&id);
    }

    /// Cuts the power of a node and replaces its disk by an empty one.
    pub fn wipe(&self, id: u32) {
        self.crash(id);
        self.shared.world().wipe(id);
    }

    /// Starts a node after a crash, or a new one after [`Node::add_voter`]. A running node crashes
    /// first.
    pub async fn start(&self, id: u32) -> Node {
        self.crash(id);
        let host = SimulatedHost::boot(&self.shared, id);
        let node = Node::new(Arc::new(host), id, world::CLUSTER, None).await;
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
