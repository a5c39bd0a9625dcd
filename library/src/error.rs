//! Errors of all calls, and the reasons why a replica waits.

use thiserror::Error;

/// Why a call failed. A command has no effect after any error except [`Error::OutcomeUnknown`].
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The request has timed out or cannot begin. It has no effect, now or later, and can be
    /// repeated.
    #[error("not available: {0}")]
    Unavailable(Wait),
    /// The command was sent and has no result. It may have been applied, may be applied later, or
    /// never. It is applied at most once.
    #[error("the outcome is unknown: the command was sent, and no result arrived")]
    OutcomeUnknown,
    /// The key does not have the expected revision. [`Map::try_write`](crate::Map::try_write) names
    /// the key of a batch.
    #[error("the key does not have the expected revision")]
    Conflict,
    /// The leadership has ended.
    #[error("the leadership has ended")]
    Lost,
    /// An argument or a setting is invalid, or the cluster has refused it.
    #[error("{0}")]
    Invalid(String),
    /// A value cannot be encoded or decoded. A replica that cannot decode a command or a snapshot
    /// stops, because its state would differ from the others.
    #[error("{0}")]
    Encoding(String),
    /// A socket or a file cannot be used. A replica that cannot write its state waits with
    /// [`Wait::Disk`].
    #[error("{0}")]
    Io(String),
    /// The node has left the cluster, or the state machine has panicked.
    #[error("the node or the replica has stopped")]
    Stopped,
    /// This replica has applied writes that the cluster lacks. It has stopped, and keeps its state.
    #[error(
        "the cluster lacks writes that this node has applied, so another voter has started from an \
         old copy of its state_dir. To keep those writes, recover from the state_dir of this node. \
         To give them up, move it aside"
    )]
    RolledBack,
}

/// Why a replica is not ready, or a request has had no turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum Wait {
    /// The daemon is not running, or has refused the connection. The log has the reason.
    #[error("there is no connection to the daemon")]
    Connection,
    /// Another process on this node uses the same application name.
    #[error("another process on this node uses the same application name")]
    InUse,
    /// A majority of the voters must be members, and must have opened this name. The log names the
    /// others.
    #[error(
        "no majority of the voters responds: they must have opened this name, have the same key \
         and settings, and answer within failure_timeout"
    )]
    Majority,
    /// No reachable replica has a state. An absent one might, so the first start needs all voters.
    #[error(
        "the first start needs all voters: start the others with the same key and settings, and \
         open this name there. If one is gone for good, restart all with a list that lacks it"
    )]
    FirstStart,
    /// Too few of the reachable replicas have kept their state. Writes may be missing in it.
    #[error(
        "too few voters have kept their state: start the others, and open the name on all. If \
         they are gone for good, stop all nodes, and recover from a state_dir or a backup. \
         Without state_dir, restart all. For a retired name, call forget"
    )]
    StateLost,
    /// This replica has another [cluster id](crate::ClusterId) or first start than other voters.
    #[error(
        "the voters have states from two first starts, and this one may be the only copy: compare \
         them, stop the nodes with the unwanted one, and move their state_dir aside. Restore \
         only one voter"
    )]
    OtherHistory,
    /// This replica is receiving the state, or the vote of its node.
    #[error("this replica is catching up")]
    CatchUp,
    /// The voters cannot be changed during another change of the voters or the members. A new
    /// voter must have started, and have opened all maps and machines.
    #[error("the voters or the members are changing: a new voter must be ready first")]
    Change,
    /// No reachable replica has a state, and nobody has asked for a new cluster. For a map or
    /// machine, it can also mean that the cluster has a record of an earlier state under this name.
    #[error(
        "no voter with a state responds: start the others. To found a cluster, run clusterd-admin \
         found on one voter. If only this name is lost for good, call forget, or recover from a \
         backup"
    )]
    NoCluster,
    /// A majority of the voters does not list this node, so it cannot read, write or lead.
    #[error("the cluster refuses this node: it was removed or never added")]
    Refused,
    /// This replica needs the witness to continue alone. The witness has not replied yet, fails, or
    /// has lost its record, or that belongs to another cluster.
    #[error(
        "the other voter is absent, and the witness does not respond or has lost its record: \
         restore one of them"
    )]
    Witness,
    /// The witness does not list this replica as current, so it may lack acknowledged writes.
    /// [`Status::ahead`](crate::Status::ahead) names the other voter.
    #[error(
        "the other voter has continued without this node, and may have later writes: start it. If \
         it is gone for good, recover from the state_dir of this node"
    )]
    Outdated,
    /// The replicas work, but earlier requests have taken all the time of this one.
    #[error("the network or the disks are too slow for this load: send fewer or smaller writes")]
    Overloaded,
    /// A replica in the group has a release before 0.5. This one takes no part until that has left.
    #[error(
        "a node has a release before 0.5: upgrade all nodes to 0.5 first, or stop all of them and \
         upgrade them together"
    )]
    Upgrade,
    /// [`Node::try_lead`](crate::Node::try_lead) must let a lease expire. Either this node has seen
    /// no renewal by the holder yet, or the lease table is new or has had a loss, and may lack a
    /// lease. A restart of this node starts the wait again.
    #[error(
        "an earlier lease may still run: keep this node running, and repeat the call for the \
         duration of the lease"
    )]
    Expiry,
    /// A write to the state directory has failed. The replica has left its group, and repeats the
    /// write at least every 8 seconds. The log has the error.
    #[error("this node cannot write to its state_dir: free some space, or repair the disk")]
    Disk,
    /// This guest has no voter. The log names the last attempt.
    #[error(
        "no voter serves this guest: one must be ready and reachable over TCP, and have \
         admit_guests, the same key, and this name open"
    )]
    NoVoter,
    /// The voter that this guest has reached may belong to a second cluster.
    #[error(
        "this voter belongs to another cluster than the guest has followed or expects: start the \
         other voters, or restart the guest with the current list"
    )]
    OtherVoters,
    /// [`Node::try_lead`](crate::Node::try_lead) with [`Safety::Fenced`](crate::Safety::Fenced)
    /// gets no lock, because an earlier leader may run on a node that is not fenced. This node may
    /// also lack quorum, or be outside of the fence domain. The log has the reason.
    #[error("fenced grants no lock now: a node is not fenced yet, or this one cannot take part")]
    Fencing,
    /// The map or machine is new, retired or not used on another voter, and does not work without
    /// that voter. That is normal during the update of a program, so it does not count for
    /// [`Node::ready`](crate::Node::ready).
    #[error("this name is new or unused, and begins when enough voters have opened it")]
    NewName,
    /// The call needs a kind of command that release 0.5 cannot apply.
    #[error("this call needs release 0.6 on all voters and guests: finish the upgrade")]
    Release,
}
