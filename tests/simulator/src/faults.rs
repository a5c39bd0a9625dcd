//! The faults that the simulator can inject: crashes, pauses, partitions, packet loss, disk and
//! clock errors, and operator requests.
//!
//! All of them can happen to fail-stop machines on a real network. Nodes never send false
//! information (no Byzantine faults), and a disk only loses confirmed data when a crash empties a
//! file.

use core::time::Duration;

use totem::Tuning;

use crate::check::group::NodeIndexSet;
use crate::conf::VoteChange;
use crate::disk::DiskState;
use crate::encryption::KeyStep;
use crate::network::{ALL, Cable, Port};
use crate::places::Seen;
use crate::plan::Quality;
use crate::programs::Act;

/// A fault, a repair or a request of an operator.
#[derive(Clone, Debug)]
pub enum Fault {
    /// Kill the daemon.
    Crash {
        node: usize,
        /// Whether unconfirmed disk writes happened.
        written: bool,
    },
    /// Start the daemon.
    Start { node: usize },
    /// Let the next start of the daemon use an old boot epoch, because clock and disk, or the
    /// memory of a virtual machine, were rolled back.
    Forget {
        node: usize,
        /// Number of starts that are forgotten; 0 repeats the last epoch.
        starts: u32,
    },
    /// Stop the daemon (SIGSTOP) for a while. Arriving packets are queued up to a limit.
    Pause { node: usize, length: Duration },
    /// Stop the whole host for a while, as during the migration or the snapshot of a virtual
    /// machine. Its clock stops too, and packets to it are lost.
    Freeze { node: usize, length: Duration },
    /// Change the state of a disk.
    Disk { node: usize, health: DiskState },
    /// Ask the daemon to leave the cluster.
    Leave { node: usize },
    /// Ask the daemon to leave the cluster, and the others to reduce the expected votes.
    Remove { node: usize },
    /// Kill a node through the operator of another one.
    Kill {
        /// Node whose operator requests it.
        by: usize,
        node: usize,
    },
    /// Set the votes of a node through the operator of another one.
    Votes {
        /// Node whose operator requests it.
        by: usize,
        node: usize,
        votes: u32,
    },
    /// Set the expected votes of the cluster through the operator of a node.
    Expected {
        /// Node whose operator requests it.
        by: usize,
        votes: u32,
    },
    /// Let a program report that its node has state.
    Dirty { node: usize },
    /// Let a program of a process group act.
    Program { node: usize, act: Act },
    /// Drop all packets in one direction.
    Cut { from: usize, to: usize },
    /// Undo `Cut`.
    Mend { from: usize, to: usize },
    /// Drop packets to one port that are larger than a limit, as a firewall or a tunnel does.
    Filter {
        from: usize,
        to: usize,
        port: Port,
        /// Largest packet that passes, in bytes: 0 drops all packets, [`ALL`] drops none.
        most: usize,
    },
    /// Partition the network between this group and the other nodes.
    Split(NodeIndexSet),
    /// Repair all cuts, filters and partitions.
    Join,
    /// Change the quality of one path.
    Link { from: usize, to: usize, quality: Quality },
    /// Change the quality of all paths.
    Weather(Quality),
    /// Change the packet loss and the largest packet on some paths of one network.
    Cable(Cable),
    /// Change or remove the address of a node's interface.
    Address {
        node: usize,
        /// Last byte of the new address.
        at: Option<u8>,
    },
    /// Change the address that a host name resolves to.
    Name {
        node: usize,
        /// Nodes that receive the new answer.
        seen_by: NodeIndexSet,
        /// New answer.
        seen: Seen,
    },
    /// Report a refused port to a node although no port refused a packet.
    FalseHint {
        /// The node that receives the report.
        to: usize,
        /// The node that the report is about.
        about: usize,
    },
    /// Change timers and limits of a node. A stopped node reads them when it starts.
    Retune { node: usize, tuning: Tuning },
    /// Take a step of a key rotation in a node's configuration.
    Key { node: usize, step: KeyStep },
    /// Install a new configuration file on one node, and reload it on all nodes.
    Reload {
        /// Node with the new file.
        node: usize,
        /// Difference to the highest version so far. 0 creates another text with the same version.
        newer: u64,
        /// A node that cannot use the file.
        refuser: Option<usize>,
    },
    /// Change the votes in the configuration file of one node, and reload it on all nodes.
    Revote {
        /// Node with the new file.
        node: usize,
        change: VoteChange,
    },
    /// Replace the file of a stopped node by the first one with these votes.
    Edit { node: usize, change: VoteChange },
    /// Publish a new configuration in the LDAP directory, which all nodes read at the same moment.
    Directory {
        /// Whether every node proposes the new version, and not only the one that is responsible.
        everyone: bool,
    },
    /// Connect a second client to a daemon, or disconnect it if it is connected.
    Visit { node: usize },
    /// Let all clients send many messages at once.
    Flood {
        /// Number of messages per client.
        messages: usize,
    },
    /// Inject a fault when a ring reaches a certain state.
    When(Box<Trigger>),
}

/// A fault that is injected when a node's ring reaches a certain state.
#[derive(Clone, Debug)]
pub struct Trigger {
    pub node: usize,
    pub moment: RingState,
    /// Number of such moments to skip. A recovery takes several token rotations, for example.
    pub passing: u32,
    /// The fault, injected once.
    pub fault: Fault,
}

impl Trigger {
    /// A trigger for the first such moment.
    #[must_use]
    pub const fn new(node: usize, moment: RingState, fault: Fault) -> Self {
        Self { node, moment, passing: 0, fault }
    }
}

/// States that a trigger can wait for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RingState {
    /// The node receives the regular token of its ring. The token is lost.
    HoldingToken,
    /// The node has sent a join.
    Gathering,
    /// The node receives a commit token. The token is lost.
    Committing,
    /// The node has asked its disk to store a ring sequence.
    Storing,
    /// The node receives the token of a ring that it has not installed yet. The token is lost.
    Recovering,
    /// The node has received a regular configuration.
    Installing,
    /// The node has been informed that the members have synchronized.
    Synchronizing,
    /// The node has sent a frame on its new ring before the members have synchronized.
    ExchangingStates,
    /// The node has asked its disk to write a new configuration file next to the active one.
    Staging,
    /// The new file is on disk, and the node is about to confirm this.
    Accepting,
    /// The node has asked its disk to rename the new file over the active one.
    Switching,
}

impl RingState {
    /// States of a ring, with the names that scenarios use.
    pub const OF_RINGS: [(&'static str, Self); 7] = [
        ("holding-token", Self::HoldingToken),
        ("gathering", Self::Gathering),
        ("committing", Self::Committing),
        ("storing", Self::Storing),
        ("recovering", Self::Recovering),
        ("installing", Self::Installing),
        ("synchronizing", Self::Synchronizing),
    ];

    /// States of the exchange between members of a new ring, with their names.
    pub const OF_STATES: [(&'static str, Self); 1] = [("telling", Self::ExchangingStates)];

    /// States of a configuration change, with their names.
    pub const OF_VERSIONS: [(&'static str, Self); 3] = [
        ("staging", Self::Staging),
        ("accepting", Self::Accepting),
        ("switching", Self::Switching),
    ];
}

impl Fault {
    /// Name of the fault in statistics.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Crash { written: true, .. } => "crash",
            Self::Crash { written: false, .. } => "crash, last write lost",
            Self::Start { .. } => "start",
            Self::Forget { .. } => "starts forgotten",
            Self::Pause { .. } => "pause",
            Self::Freeze { .. } => "host stands still",
            Self::Disk { health: DiskState::Good, .. } => "good disk",
            Self::Disk { health: DiskState::Slow(_), .. } => "slow disk",
            Self::Disk { health: DiskState::Stuck, .. } => "stuck disk",
            Self::Disk { health: DiskState::Full, .. } => "full disk",
            Self::Disk { health: DiskState::Lossy, .. } => "lossy disk",
            Self::Leave { .. } => "leave",
            Self::Remove { .. } => "leave, votes removed",
            Self::Kill { .. } => "kill",
            Self::Dirty { .. } => "state",
            Self::Cut { .. } => "one-way cut",
            Self::Mend { .. } => "one-way mend",
            Self::Filter { most: ALL, .. } => "filter lifted",
            Self::Filter { most: 0, .. } => "port filtered",
            Self::Filter { .. } => "large packets filtered",
            Self::Split(_) => "partition",
            Self::Join => "merge",
            Self::Link { .. } => "bad link",
            Self::Weather(_) => "weather",
            Self::Cable(Cable { most: 0, .. }) => "link cut",
            Self::Cable(Cable { most: ALL, loss: 0, .. }) => "link repaired",
            Self::Cable(_) => "link damaged",
            Self::Address { at: Some(_), .. } => "other address",
            Self::Address { at: None, .. } => "address lost",
            Self::Name { .. } => "name changed",
            Self::FalseHint { .. } => "false hint",
            Self::Retune { .. } => "other timers",
            Self::Key { step: KeyStep::Learn, .. } => "next key",
            Self::Key { step: KeyStep::Use, .. } => "change of key",
            Self::Reload { .. } => "other configuration",
            Self::Revote { .. } => "other votes configured",
            Self::Edit { .. } => "file edited while stopped",
            Self::Directory { .. } => "other directory",
            Self::Votes { .. } => "votes set",
            Self::Expected { .. } => "expected votes set",
            Self::Visit { .. } => "client comes or goes",
            Self::Flood { .. } => "flood",
            Self::Program { .. } => "program in a group",
            Self::When(_) => "trap",
        }
    }
}
