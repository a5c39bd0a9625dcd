//! Unsafe settings: those that, taken literally, allow two owners of a resource or two quorate
//! partitions (split brain).
//!
//! The daemon refuses a version that adds one. A file that already has one still loads, and the
//! programs give it a safe meaning. So a hazard needs an identity that survives unrelated edits:
//! it names the things at risk, and never a line or a number of votes.

/// The identity of an unsafe setting. A configuration can have the same one several times.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Hazard {
    /// Half of all votes, or less, is a majority of `expected_votes`.
    LowExpectedVotes,
    /// `two_node` with more than two nodes.
    TwoNodeWithMoreNodes,
    /// A rule lowers the expected votes, and `wait_for_all` is turned off.
    LoweringWithoutWait,
    /// A quorum disk beside another quorum device: each can vote for another partition.
    TwoQuorumDevices,
    /// A further node uses this port of a fence device.
    SharedPort(String),
    /// A fence method switches this port on, but never off.
    PortStaysOn(String),
    /// The fence device with this name has `method="cycle"`.
    PowerCycle(String),
    /// A fence method relies on the device with this name, whose agent is `fence_dummy`.
    SimulatedDevice(String),
    /// A further service contains this address or disk.
    SharedResource(String),
    /// The clone with this name contains a resource that only one node may use.
    ClonedResource(String),
    /// The service with this name asks for a lease that its resources or the votes do not allow.
    UnsafeLease(String),
    /// The groups of files with these names have a common file.
    SharedFile([String; 2]),
}

#[cfg(test)]
mod tests;
