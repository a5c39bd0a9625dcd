//! Keeps the standby mode of a node over a restart of its Pacemaker. With `PCMK_node_start_state`,
//! each start overwrites that mode, and resources would move when the maintenance ends.
//!
//! The copy is in `/run`, so the start state still applies after a reboot.

use super::hosts::{Failure, Hosts};
use super::step::{Step, UNSET};

/// Undoes the start state of a node whose Pacemaker is online again.
pub(super) fn restore(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let saved = hosts.on(node, Step::QueryOverwrittenStandby)?;
    if saved.is_empty() {
        return Ok(());
    }
    hosts.on(node, Step::SetStandby(Some(saved).filter(|value| value != UNSET))).map(drop)
}
