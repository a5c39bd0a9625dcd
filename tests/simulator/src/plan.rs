//! Description of a simulated world: nodes, timers, network quality, traffic, and a schedule of
//! faults.
//!
//! A plan is drawn from a seed before the run, or written by hand for a scenario. It is plain data,
//! so it can be printed and compared.

pub mod draw;
mod kind;

use core::time::Duration;

use quorum::{Rules, Votes};
use totem::{Limits, NodeId, Plant, Timing};

pub use self::kind::Kind;
use crate::check::quorum::Counting;
use crate::faults::Fault;
use crate::places::AddressOptions;
use crate::releases::Releases;

#[derive(Clone, Debug)]
pub struct Plan {
    /// Seed of all random numbers in the run.
    pub seed: u64,
    /// Kind of world; `None` if the plan was written by hand.
    pub kind: Option<Kind>,
    /// The nodes, by index.
    pub machines: Vec<NodePlan>,
    pub two_node: bool,
    /// First version of the configuration that keeps out nodes with state (`disallowed`).
    pub disallowed: Option<u64>,
    pub voting: Voting,
    pub timing: Timing,
    pub limits: Limits,
    /// Number of networks, at least 1. More than one requires encryption.
    pub links: usize,
    /// Nodes probe their paths and relay packets, as the daemon does, also with a single network.
    /// Requires encryption.
    pub relays: bool,
    /// Nodes have addresses and names on the first network. Requires encryption.
    pub homes: Option<AddressOptions>,
    /// Quality of the paths while faults are injected.
    pub rough: Quality,
    /// Quality of the paths after healing.
    pub calm: Quality,
    /// Duration of a disk write.
    pub disk: DurationRange,
    /// Delay between the expiry of a timer and its processing.
    pub lateness: DurationRange,
    /// Processor time that a daemon needs to send or receive a packet.
    pub packet_cost: Duration,
    /// Number of processors that all daemons share; `None` if each has its own.
    pub shared_processors: Option<u32>,
    /// Messages of the clients.
    pub traffic: Traffic,
    /// Time between two actions of the programs in process groups; `None` if there are none.
    pub programs: Option<DurationRange>,
    /// Number of messages that such a program sends from the callback for a new member.
    pub callback: u32,
    /// Packets are encrypted, and an attacker without the key interferes.
    pub tamper: Option<AttackRates>,
    /// Unicast packets to a closed port that cause an ICMP error, per million.
    pub hints_per_million: u32,
    /// Tokens after which their sender bypasses its successor without a reason, per million.
    pub false_alarms: u32,
    /// Interval of messages that must arrive in time even while faults are injected.
    pub demand: Option<Duration>,
    /// Faults with their times.
    pub faults: Vec<(Duration, Fault)>,
    /// When all faults are repaired and all nodes are started. Convergence is checked from then on.
    pub heal: Duration,
    /// Nodes whose configuration has another version than 1 at the beginning.
    pub versions: Vec<(usize, u64)>,
    pub releases: Releases,
    /// Nodes that stay down after healing.
    pub dead: Vec<usize>,
    /// A deliberate bug in all nodes, to test the checkers.
    pub plant: Plant,
}

impl Plan {
    /// Expected votes in the file of each node, by index; 0 if the node may be quorate alone.
    #[must_use]
    pub fn expected(&self) -> Vec<u64> {
        let all: u64 = self.machines.iter().map(|machine| u64::from(machine.votes.get())).sum();
        let of = |(index, machine): (usize, &NodePlan)| {
            let configured = self.voting.expected.get(index).copied().flatten();
            let alone = self.two_node && !self.voting.strict.contains(&machine.id);
            if alone { 0 } else { configured.map_or(all, |votes| votes.get().into()) }
        };
        self.machines.iter().enumerate().map(of).collect()
    }
}

/// Voting rules of a world.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Voting {
    /// Selects the checks for quorum decisions.
    pub counting: Counting,
    /// Expected votes in the file of each node, by index; `None` for the sum of all votes.
    pub expected: Vec<Option<Votes>>,
    /// Nodes whose file does not enable two-node mode, although the cluster uses it.
    pub strict: Vec<NodeId>,
    /// Features that CMAN does not have.
    pub rules: Rules,
    /// An `expected_votes` below the sum of the votes, in every file.
    pub low_expected: Option<u32>,
    /// Lines of `quorum`, if votes are counted by a `corosync.conf`.
    pub corosync: Option<String>,
    /// A quorum device is lost after this time without a reply.
    pub device_timeout: Option<Duration>,
    /// Maximum time for a device to decide about a new membership.
    pub sync_timeout: Option<Duration>,
    /// A witness outside of the cluster, connected to a quorum device on each node.
    pub witness: Option<WitnessOptions>,
    /// A deliberate bug in all vote counters.
    #[cfg(feature = "planted")]
    pub bug: Option<quorum::Planted>,
}

/// Settings of the witness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WitnessOptions {
    pub votes: Votes,
    /// Interval between two looks at the cluster. Its upper limit is also the longest delay of an
    /// answer.
    pub pause: DurationRange,
    /// Probability per million, for each node and look, that its connection to the witness breaks
    /// or returns.
    pub blinks: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodePlan {
    pub id: NodeId,
    pub votes: Votes,
    /// Clock drift in parts per million. Real clocks drift up to about 100.
    pub clock_ppm: i64,
    /// When the daemon starts; `None` if it does not start before healing.
    pub start: Option<Duration>,
}

/// A range of durations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DurationRange {
    pub least: Duration,
    pub most: Duration,
}

impl DurationRange {
    /// Always zero.
    pub const NONE: Self = Self { least: Duration::ZERO, most: Duration::ZERO };

    /// A range in microseconds.
    #[must_use]
    pub const fn micros(least: u64, most: u64) -> Self {
        Self { least: Duration::from_micros(least), most: Duration::from_micros(most) }
    }
}

/// Latency and errors of a network path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quality {
    pub latency: DurationRange,
    /// Lost packets per million.
    pub loss: u32,
    /// Additionally lost multicast packets per million.
    pub loss_multicast: u32,
    /// Additionally lost unicast packets per million.
    pub loss_unicast: u32,
    /// Duplicated packets per million.
    pub duplicate: u32,
    /// Delayed packets per million. Later packets overtake them.
    pub reorder: u32,
    /// Delay of these packets.
    pub detour: DurationRange,
}

impl Quality {
    /// A path without errors.
    #[must_use]
    pub const fn calm(latency: DurationRange) -> Self {
        Self {
            latency,
            loss: 0,
            loss_multicast: 0,
            loss_unicast: 0,
            duplicate: 0,
            reorder: 0,
            detour: DurationRange::NONE,
        }
    }
}

/// Messages of the clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Traffic {
    /// Time between two bursts of one client.
    pub pause: DurationRange,
    /// Maximum number of messages in a burst.
    pub burst: usize,
    /// Messages with safe delivery, per million.
    pub safe: u32,
    /// Messages that need several packets, per million.
    pub long: u32,
    /// Messages of 100 KB and more, per million.
    pub huge: u32,
}

/// Interference of an attacker without the cluster key, per million packets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AttackRates {
    /// Flipped bits.
    pub flip: u32,
    /// Truncated packets.
    pub truncate: u32,
    /// Repeated older packets.
    pub replay: u32,
    /// Additional packets of other clusters or with random content.
    pub foreign: u32,
}
