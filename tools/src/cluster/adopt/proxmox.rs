//! The HA manager of Proxmox VE. Its watchdogs reset a host that is not quorate for 60 s, so they
//! are released before the switch. Guests keep running.
//!
//! | release | before the switch | after it |
//! |---|---|---|
//! | 9.2 and later | `ha-manager crm-command disarm-ha freeze` | `ha-manager crm-command arm-ha` |
//! | earlier | stop `pve-ha-lrm` on all nodes, then `pve-ha-crm` | start both |
//!
//! `ha-manager status` has a line `fencing` since release 9.2: `armed`, `standby` (no HA resources,
//! and no watchdog), `disarming` or `disarmed`.

use std::time::Duration;

use super::hosts::{Failure, Hosts};
use super::journal::Disarm;
use super::step::Step;
use crate::cluster::engine::proxmox::{State, parse};

/// Time for running migrations to end, which delay the release of the watchdogs.
const DISARM_TIMEOUT: Duration = Duration::from_secs(300);

/// Time for the cluster file system to be writable again, so that the command is accepted.
const ARM_TIMEOUT: Duration = Duration::from_secs(120);

/// The services of the HA manager, in the order in which they stop.
const SERVICES: [&str; 2] = ["pve-ha-lrm.service", "pve-ha-crm.service"];

impl Disarm {
    /// Asks the HA manager on a node. Returns `None` if it holds no watchdog.
    pub(super) fn select(hosts: &mut dyn Hosts, node: &str) -> Result<Option<Self>, Failure> {
        Ok(match parse(&hosts.on(node, Step::QueryProxmox)?) {
            State::Armed => Some(Self::ByCommand),
            State::Old => Some(Self::ByStop),
            State::Released => None,
        })
    }

    /// Releases the watchdogs of all nodes.
    pub(super) fn disarm(self, hosts: &mut dyn Hosts, nodes: &[String]) -> Result<(), Failure> {
        let (Self::ByCommand, Some(first)) = (self, nodes.first()) else {
            let stop = |unit: &str| hosts.on_each(nodes, &|_| Some(Step::Stop(vec![unit.into()])));
            return SERVICES.into_iter().try_for_each(stop);
        };
        // The command cancels an `arm-ha` of an interrupted run that is still queued. It fails
        // without quorum, which does not matter if that run has left the manager disarmed.
        let sent = hosts.on(first, Step::DisarmProxmox);
        let timeout = if sent.is_ok() { DISARM_TIMEOUT } else { Duration::ZERO };
        let released = hosts.retry(timeout, &mut |hosts| {
            let is_released = parse(&hosts.on(first, Step::QueryProxmox)?) == State::Released;
            let why = "the HA manager has not released its watchdogs; ha-manager status shows what \
                       it waits for";
            is_released.then_some(()).ok_or_else(|| why.to_owned())
        });
        released.or_else(|why| sent.and(Err(why)))
    }

    /// Activates the HA manager again. After an error the guests keep running, without HA.
    pub(super) fn arm(self, hosts: &mut dyn Hosts, nodes: &[String]) -> Result<(), Failure> {
        let (Self::ByCommand, Some(first)) = (self, nodes.first()) else {
            return hosts.on_each(nodes, &|_| Some(Step::Start(SERVICES.map(Into::into).into())));
        };
        hosts.retry(ARM_TIMEOUT, &mut |hosts| hosts.on(first, Step::ArmProxmox).map(drop))
    }
}

#[cfg(test)]
mod tests;
