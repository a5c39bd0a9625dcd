//! State machine replication over a process group, without I/O.
//!
//! # Protocol
//!
//! The ring orders the commands, and majorities make them durable. Time is divided into epochs:
//!
//! 1. After each change of the group or the ring, a replica sends `Prepare` with a new ballot.
//!    Each replica sends a `Report` and stores the ballot. Unless the [`reports`] forbid it, it
//!    then sends a `Promise` with the end of its log.
//! 2. The epoch starts when a majority has promised. It continues the most recent of their logs.
//!    Replicas that lack a part of that log fetch it ([`catch_up`]).
//! 3. Each replica appends the requests in the order of their delivery, stores them, and sends an
//!    `Ack`. An entry is committed and applied when a majority has acknowledged it.
//!
//! Linearizable [`reads`] need a majority, and no write. No step waits for all replicas, so a
//! replica that hangs delays nobody. When all replicas are connected, one of them orders the
//! messages of the next epoch in place of the ring ([`direct`]).
//!
//! # Safety
//!
//! **Order.** The only assumption about the ring is this: from a `Prepare` to the next change of
//! the group, ring change or transitional message, the sequences of two replicas are prefixes of
//! each other. Agreed delivery in a regular configuration guarantees that. A transitional
//! configuration can have gaps, so a replica leaves its epoch at the first such message. Safe
//! delivery would not replace the acknowledgements: it shows that the other nodes have received a
//! message, not that their programs have stored it.
//!
//! **Commitment.** Within an epoch, all replicas therefore compute the same log, as if a leader had
//! sent it. The argument of Raft (Ongaro and Ousterhout, 2014, section 5.4) applies: the majority
//! that acknowledged an entry and the majority that promised a later ballot share a replica, so the
//! most recent log contains the entry. Replicas acknowledge only logs that reach into the current
//! epoch, so an old entry is committed only together with a new one. A minority can append entries,
//! but never applies them. The quorum verdict of the cluster is not used: two-node mode, a quorum
//! device or changed expected votes allow quorums that share no replica.
//!
//! **Crashes.** Promises and acknowledgements are sent after their write ([`store`]). A write
//! that a power failure loses was never counted, also if all nodes fail together.
//!
//! **Lost state.** A replica without a disk, or with a new one, has forgotten its promises. So
//! votes belong to random replica ids, not to nodes, and the voters are part of the log. An empty
//! replica has a new id. It gets the vote of its node after it has caught up, by joint consensus
//! (section 6 of the paper). Nodes are added and removed in the same way ([`consensus`]). A disk
//! that is reset to an earlier state breaks this argument ([`erasure`]).
//!
//! **Forced epochs.** Without a majority of the seats, an epoch starts in two cases only: a first
//! start is allowed ([`bootstrap`]), or all replicas are volatile (the lease table without a disk).
//! Its first entry tells the state machine that entries may be missing. So does the first entry of
//! an epoch that joins replicas from different forced epochs. A command from before such an entry
//! has an unknown outcome, because it was computed from an incomplete state. A replica with a state
//! on its disk never follows another history. After a loss, only a [recovery](crate::recovery)
//! continues, as a new cluster.
//!
//! **Two voters.** With a witness, one of two seats can continue without the other ([`alone`]).
//!
//! **Snapshots.** A replica applies nothing while it encodes or decodes its state ([`applier`]), so
//! the applied position can be behind the committed one. The replicas take [`turns`].
//!
//! # Parts
//!
//! Each field of [`Core`] is a part with one job and private state. The parts read the
//! [`consensus`], and return the messages that they need sent. [`interface`] has all inputs and
//! outputs, and [`wiring`] passes them between the parts. [`invariants`] are checked after each
//! flush.

mod alone;
mod applier;
mod bootstrap;
mod calls;
mod catch_up;
mod comparison;
mod consensus;
mod direct;
mod donor;
mod epoch;
mod erasure;
mod feed;
mod group;
mod interface;
mod invariants;
mod log;
mod peer_timeout;
mod progress;
mod reads;
mod reports;
mod requests;
#[cfg(test)]
#[cfg(feature = "testing")]
mod search;
mod store;
#[cfg(test)]
mod tests;
mod turns;
mod watchdog;
pub(crate) mod wire;
mod wiring;

use std::collections::VecDeque;

use bytes::Bytes;

pub(crate) use self::alone::Reading;
use self::alone::Witnessed;
use self::applier::Applier;
pub(crate) use self::applier::{Job, MAX_HOLD_MILLIS, Product};
pub(crate) use self::bootstrap::{FirstStart, Rule};
use self::calls::Calls;
pub(crate) use self::calls::REQUEST_TIMEOUT;
use self::catch_up::Download;
use self::comparison::Comparison;
use self::consensus::Consensus;
pub(crate) use self::consensus::{Identity, Seating};
use self::direct::Direct;
pub(crate) use self::direct::{Action, announcement};
use self::donor::Donor;
pub(crate) use self::epoch::is_majority;
use self::feed::Share;
pub(crate) use self::group::Roster;
pub(crate) use self::interface::{Input, Notice, Outcome, Output, Setup};
use self::invariants::Checked;
pub(crate) use self::peer_timeout::PEER_TIMEOUT;
pub(crate) use self::progress::Progress;
pub(crate) use self::store::{Seeds, Stored, Write};
use self::turns::Turns;
use self::watchdog::Watchdog;
use self::wire::{Ballot, Body, Envelope, StateHash};
use crate::{Error, checksum};

/// The command that empties a machine. MessagePack never uses this byte.
pub(crate) const RESET: &[u8] = &[0xc1];

/// The replicated state, with encoded commands and snapshots. An error ends the replica.
pub(crate) trait State {
    type Reply;
    /// Whether the replicas compare the results of [`State::hash`].
    const HAS_HASH: bool = false;
    fn apply(&mut self, command: &[u8]) -> Result<Self::Reply, Error>;
    /// Returns to the initial state. Only a state whose opening can be [`RESET`] needs it.
    fn reset(&mut self) {}
    /// Applies a command of the log. [`RESET`] has no reply.
    fn execute(&mut self, command: &[u8]) -> Result<Option<Self::Reply>, Error> {
        if command == RESET {
            self.reset();
            return Ok(None);
        }
        self.apply(command).map(Some)
    }
    /// Committed commands may be missing before this epoch.
    fn after_loss(&mut self, epoch: Ballot);
    /// The first command, if a forced epoch lets this name begin again.
    fn opening(&self) -> Option<wire::Opening> {
        None
    }
    fn save(&self) -> Result<Bytes, Error>;
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Error>;
    /// The hash of the state and its cost; `None` if the state is too large.
    fn hash(&self) -> Option<(StateHash, usize)> {
        None
    }
}

/// Sizes in bytes. Tests use small ones, so that short runs contain snapshots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Growth of the log between two compactions; 0 for one after each entry.
    pub(crate) log: usize,
    /// One part of a state transfer.
    pub(crate) chunk: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { log: 4 << 20, chunk: 64 << 10 }
    }
}

type Outputs<R> = VecDeque<Output<R>>;

/// One replica.
#[cfg_attr(test, derive(Clone))]
pub(crate) struct Core<S: State> {
    limits: Limits,
    outputs: Outputs<S::Reply>,
    failure: Option<Error>,

    // The agreement on the log, and its use.
    consensus: Consensus,
    direct: Direct,
    witness: Witnessed,
    applier: Applier<S>,
    calls: Calls,

    // Snapshots.
    download: Download,
    donor: Donor,
    share: Share,
    turns: Turns,

    // Checks.
    watchdog: Watchdog,
    comparison: Comparison,
    checked: Checked,
}

fn encode(epoch: Ballot, body: Body) -> Bytes {
    checksum::encode(&Envelope { epoch, body: Some(body) }).into()
}
