//! Failover without fencing: a host has an address or a unit only while its lease is renewed, and
//! other hosts take it only after that lease has lapsed.
//!
//! A lapse is never a proof of fencing. The host may still run, and write to a disk. The limit is a
//! host that is paused together with its clock: it resumes with the rest of its lease.
//!
//! | module | contents |
//! |---|---|
//! | [`rule`] | when a host may take and renew a lease, without I/O |
//! | [`view`] | when the leases of other nodes lapse, for `rgmanager` and the status |
//! | [`service`] | the thread of `fenced` that connects the rule with the ring and the guards |
//! | [`guard`] | `cluster-lease`: one process for each resource, which ends it at the deadline |
//! | [`resource`] | names of resources, and the files that show which ones this host may have |
//! | [`address`] | addresses with a lifetime in the kernel, and their announcement |
//! | [`control`] | protocol of the socket of the service |

pub mod address;
mod cgroup;
pub mod control;
pub mod guard;
pub mod resource;
pub mod rule;
pub mod service;
pub mod view;

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The clock of all deadlines. It is the same for all processes of a host, and counts a suspend.
#[must_use]
pub fn now() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).expect("the time since a boot is positive")
}
