//! Fault injection: the faults and operator actions in a simulated cluster, and how often they
//! occur.

use std::ops::Range;

use services::node_agent::Input;

use crate::agents::Running;
use crate::configurations;
use crate::devices::Caller;
use crate::hosts::NEVER;
use crate::world::{START, World};

/// The prevailing kind of faults in a run. If every fault were rare, a bug that needs several
/// faults of one kind would take thousands of runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Theme {
    /// Running services must stay untouched: only daemons and idle hosts restart.
    Quiet,
    Everything,
    /// Programs break, and operators issue commands.
    Programs,
    /// Hosts lose their power, and fence devices fail.
    Power,
    /// Hosts hang, or the network is partitioned.
    Network,
    /// Daemons are killed, and leave the fence domain.
    Daemons,
    /// A resource manager stalls while other hosts fail and return.
    Stalls,
    /// Everything, while operators turn standby and the maintenance mode on and off.
    Modes,
}

/// A fault, or an operator's reaction to one.
#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerOff,
    PowerOn,
    Hang,
    Split,
    Heal,
    KillFenced,
    KillManager,
    KillManagers,
    LeaveDomain,
    StartDaemons,
    DarkDevice,
    WrongDevice,
    FenceNode,
    BreakService,
    Reload,
    ShutDown,
    FollowAdvice,
    Confirm,
    Neglect,
    Request,
}

/// Weight of each fault, per theme: everything, programs, power, network and daemons.
const WEIGHTS: [(Fault, [u32; 5]); 20] = [
    (Fault::PowerOff, [3, 1, 6, 2, 2]),
    (Fault::PowerOn, [3, 2, 6, 3, 3]),
    (Fault::Hang, [1, 0, 1, 5, 2]),
    (Fault::Split, [1, 0, 0, 4, 1]),
    (Fault::Heal, [2, 1, 1, 5, 2]),
    (Fault::KillFenced, [2, 0, 2, 1, 5]),
    (Fault::KillManager, [2, 1, 1, 1, 5]),
    (Fault::KillManagers, [0, 0, 0, 0, 2]),
    (Fault::LeaveDomain, [1, 0, 0, 0, 3]),
    (Fault::StartDaemons, [1, 1, 1, 1, 3]),
    (Fault::DarkDevice, [1, 0, 3, 1, 1]),
    (Fault::WrongDevice, [1, 0, 2, 3, 1]),
    (Fault::FenceNode, [1, 0, 2, 0, 1]),
    (Fault::BreakService, [2, 10, 1, 1, 1]),
    (Fault::Reload, [1, 1, 0, 0, 1]),
    (Fault::ShutDown, [1, 0, 0, 0, 1]),
    (Fault::FollowAdvice, [2, 1, 2, 2, 3]),
    (Fault::Confirm, [1, 0, 4, 3, 1]),
    (Fault::Neglect, [0, 0, 0, 0, 3]),
    (Fault::Request, [6, 6, 2, 2, 2]),
];

impl Theme {
    pub(crate) const fn of(seed: u64) -> Self {
        match seed % 12 {
            _ if seed % 48 == 47 => Self::Stalls,
            _ if seed % 48 == 35 => Self::Modes,
            _ if seed % 96 == 71 => Self::Everything,
            0 | 5 => Self::Everything,
            1 | 6 | 9 => Self::Programs,
            2 | 7 => Self::Power,
            3 | 8 => Self::Network,
            4 | 10 => Self::Daemons,
            _ => Self::Quiet,
        }
    }

    /// Longest pause between two faults, in milliseconds.
    pub(crate) const fn pause(self) -> u64 {
        match self {
            Self::Programs => 10_000,
            Self::Quiet | Self::Everything | Self::Power => 15_000,
            Self::Network | Self::Daemons | Self::Stalls | Self::Modes => 15_000,
        }
    }

    fn draw(self, rng: &mut fastrand::Rng) -> Fault {
        let column = match self {
            Self::Quiet | Self::Everything | Self::Stalls | Self::Modes => 0,
            Self::Programs => 1,
            Self::Power => 2,
            Self::Network => 3,
            Self::Daemons => 4,
        };
        let mut left = rng.u32(0..WEIGHTS.iter().map(|(_, weights)| weights[column]).sum::<u32>());
        for (fault, weights) in WEIGHTS {
            match left.checked_sub(weights[column]) {
                Some(rest) => left = rest,
                None => return fault,
            }
        }
        Fault::Heal
    }
}

impl World {
    /// Injects the next fault. With `peace`, an operator only follows the advice for services of
    /// the dead host.
    pub(crate) fn interfere(&mut self, peace: bool) {
        if !peace && self.moves_resources && self.rng.u32(0..3) == 0 {
            self.move_resources();
        } else if !peace && self.crashes && self.rng.u32(0..3) == 0 {
            self.crash_daemon();
        } else if !peace && self.hangs && self.hang.is_none() && self.rng.u32(0..3) == 0 {
            self.begin_hang();
        } else if !peace && self.theme == Theme::Quiet {
            self.come_and_go();
        } else if !peace && self.theme == Theme::Stalls {
            self.begin_stall();
        } else if !peace && self.theme == Theme::Modes && self.rng.u32(0..3) == 0 {
            self.change_modes();
        } else if !peace {
            self.fault();
        } else if let Some(dead) = self.dead {
            let alive = self.hosts.keys().copied().find(|id| *id != dead);
            self.follow_advice(alive.expect("there are two hosts"));
        }
    }

    fn fault(&mut self) {
        if let Some((host, hangs)) = self.neglected.take() {
            if hangs && self.hosts[&host].runs(self.now) {
                self.hang(host, 15_000..30_000);
            }
            return self.kill_managers();
        }
        let all: Vec<u32> = self.hosts.keys().copied().collect();
        let one = *self.rng.choice(&all).expect("there are some");
        let other = *self.rng.choice(&all).expect("there are some");
        if self.spared.get(&one).is_some_and(|until| self.now < *until) {
            return;
        }
        let back = if self.rng.u32(0..4) == 0 { NEVER } else { self.now + self.rng.u64(200..9000) };
        let host = &self.hosts[&one];
        match self.theme.draw(&mut self.rng) {
            Fault::PowerOff => self.power_off(one),
            Fault::PowerOn => all.into_iter().for_each(|id| self.power_on(id)),
            Fault::Hang => {
                self.hang(one, 500..15_000);
            }
            Fault::Split if self.spared.values().all(|until| self.now >= *until) => self.split(),
            Fault::Split | Fault::Heal => self.heal(),
            Fault::KillFenced if host.fenced.node_agent.is_some() => self.end_fenced(one, back),
            Fault::KillManager if host.manager.node_agent.is_some() => self.end_manager(one, back),
            Fault::KillManagers => self.kill_managers(),
            Fault::LeaveDomain if host.fenced.node_agent.is_some() => self.leave_domain(one),
            Fault::StartDaemons => self.start_daemons(one),
            Fault::DarkDevice => {
                let dark = !host.dark;
                self.log(format_args!("the fence devices of host {one} are dark: {dark}"));
                self.hosts.get_mut(&one).expect("it exists").dark = dark;
            }
            Fault::WrongDevice if self.watchdogs.is_some() => {}
            Fault::WrongDevice if one != other && host.runs(self.now) && self.is_steady(one) => {
                self.fence_wrong(other, one);
            }
            Fault::FenceNode if one != other && host.powered => {
                self.fence(other, one, Caller::Operator, None);
            }
            Fault::BreakService => self.spoil(one),
            Fault::Reload => self.reload(),
            Fault::ShutDown => self.shut_down(one),
            Fault::FollowAdvice => self.follow_advice(one),
            Fault::Confirm => self.confirm_off(one),
            Fault::Neglect => self.neglect(one),
            Fault::Request => self.request_something(one),
            Fault::KillFenced | Fault::KillManager | Fault::LeaveDomain => {}
            Fault::WrongDevice | Fault::FenceNode => {}
        }
    }

    /// Restarts a daemon or an idle host, which must not affect running services.
    fn come_and_go(&mut self) {
        let all: Vec<u32> = self.hosts.keys().copied().collect();
        let one = *self.rng.choice(&all).expect("there are some");
        let back = self.now + self.rng.u64(200..5000);
        let steady = all.iter().all(|id| self.is_steady(*id) && self.known(*id).is_some());
        let idle = self.hosts[&one].running.is_empty() && !self.policies.contest;
        if steady && (idle || self.now < START / 4) {
            self.power_off(one);
            self.power_on(one);
        } else if steady && self.rng.bool() {
            self.end_fenced(one, back);
        } else if steady {
            self.end_manager(one, back);
        }
    }

    /// Whether a host is in a complete ring, with no partition and no hung host.
    pub(crate) fn is_steady(&self, id: u32) -> bool {
        let whole = self.ring_of(id).whole && self.is_member(id);
        whole && self.hosts.values().all(|host| host.paused <= self.now && host.side == 0)
    }

    pub(crate) fn hang(&mut self, id: u32, span: Range<u64>) {
        let until = self.now + self.rng.u64(span);
        self.log(format_args!("host {id} hangs until {until}"));
        self.hosts.get_mut(&id).expect("it exists").paused = until;
    }

    /// Stops `rgmanager` on a host with running services; the next fault restarts all other
    /// managers. Either `fenced` restarts on this host, or it leaves the domain and the host hangs
    /// next.
    fn neglect(&mut self, id: u32) {
        let host = &self.hosts[&id];
        if host.fenced.node_agent.is_some() && !host.running.is_empty() {
            self.end_manager(id, NEVER);
            let leaves = self.rng.bool();
            if leaves {
                self.leave_domain(id);
            } else {
                self.end_fenced(id, self.now + 500);
            }
            self.neglected = Some((id, leaves));
        }
    }

    /// Restarts `rgmanager` on all hosts at once, as a package update does.
    pub(crate) fn kill_managers(&mut self) {
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            let back = self.now + self.rng.u64(200..9000);
            if self.hosts[&id].manager.node_agent.is_some() {
                self.end_manager(id, back);
            }
        }
    }

    pub(crate) fn shut_down(&mut self, id: u32) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        if !host.runs(self.now) {
            return;
        }
        (host.closing, host.manager.leaving) = (true, true);
        if let Some(node_agent) = &mut host.manager.node_agent {
            node_agent.leave();
        }
        self.log(format_args!("host {id} is shut down"));
        self.step_manager(id, Input::Nothing);
    }

    /// Breaks a running service, completely or in part.
    fn spoil(&mut self, id: u32) {
        let host = &self.hosts[&id];
        let names: Vec<String> = host.running.keys().cloned().collect();
        let Some(name) = self.rng.choice(&names) else { return };
        let rest = self.rng.bool().then_some(Running::Partly);
        let noticed = self.now + self.notices(rest);
        self.log(format_args!("{name} breaks on host {id}"));
        self.hosts.get_mut(&id).expect("it exists").breaks(name, rest, noticed);
    }

    fn reload(&mut self) {
        let nodes = u32::try_from(self.hosts.len()).expect("they are few");
        let version = self.policies.version + 1;
        self.policies =
            configurations::policies(&mut self.rng, nodes, version, self.lame.is_some());
        if self.colocated {
            let rng = self.rng.clone();
            configurations::colocate(&mut self.policies, rng, self.lame.is_some());
        }
        self.assign_resources();
        self.log(format_args!("configuration {:?}", self.policies));
        self.ledger.configured(&self.policies, self.now);
    }
}
