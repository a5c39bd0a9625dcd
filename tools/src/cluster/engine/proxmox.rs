//! Finds out whether the HA manager of Proxmox VE holds its watchdogs.

use std::time::Duration;

use super::host::run;
use super::runs_proxmox_ha;

const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// State of the HA manager, from `ha-manager status`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum State {
    /// It may reset hosts.
    Armed,
    /// No watchdog is open.
    Released,
    /// A release without the command.
    Old,
}

pub(in crate::cluster) fn parse(status: &str) -> State {
    let fencing = status.lines().find_map(|line| line.strip_prefix("fencing "));
    let word = fencing.and_then(|rest| rest.split([' ', ',']).next());
    let holds = |line: &str| line.starts_with("lrm ") && line.contains("watchdog active");
    match word {
        None => State::Old,
        Some("disarmed" | "standby") if !status.lines().any(holds) => State::Released,
        Some(_) => State::Armed,
    }
}

/// Whether this host may be reset if it is not quorate for a minute.
pub(super) fn may_reset() -> bool {
    let state = || run("ha-manager", &["status"], QUERY_TIMEOUT).map(|status| parse(&status));
    runs_proxmox_ha() && !matches!(state(), Ok(State::Released))
}
