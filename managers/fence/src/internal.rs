//! Items for the other crates of this project, and for its programs. They may change in every
//! release.

pub use crate::event_log::{EventLog, FENCING_LOG, LogEntry, SERVICE_LOG, added, read_events};
use crate::locks::agent::Agent;
use crate::locks::table::{Command, Table};
pub use crate::power::fuzz::is_usable_cib;
pub use crate::power::trust::Trust;
pub use crate::tools::lock::program::cluster_lock;
pub use crate::tools::node::verdict::Verdict;
pub use crate::watchdog::unannounced::await_announced_watchdog;

/// The ids of the nodes whose `fenced` hangs, as the local one sees it.
#[must_use]
pub fn unresponsive(domain: &crate::domain::Domain) -> &[u32] {
    &domain.unresponsive
}

/// Adds the Unix time in milliseconds to the commands of a step of the lock agent.
#[must_use]
pub fn stamp_lock_commands(
    agent: &mut Agent,
    table: &Table,
    commands: Vec<Command>,
    unix: u64,
) -> Vec<Command> {
    agent.stamp(table, commands, unix)
}

/// The process group in the record of a lock, for its fuzz target.
#[must_use]
pub fn recorded_group(record: &str) -> Option<i32> {
    Some(crate::locks::record::parse_scope(record).group?.as_raw_nonzero().get())
}
