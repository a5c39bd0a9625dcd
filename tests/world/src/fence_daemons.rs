//! Runs `fenced` on each simulated host, with the membership that the cluster daemon reports to it.

use std::time::Duration;

use fence::domain::{self, Command, Domain, Report, Seen};
use fence::node_agent::{Action, Claimed, Delays, Input, NodeAgent};
use fence::plan::{Device, Method, NodePlan, Plan};
use runtime::replica::Standing;

use crate::devices::{BMC, Caller, STRIP, VALIDATION_TIMEOUT};
use crate::group::Manager;
use crate::hosts::{Host, NEVER};
use crate::world::World;

/// The fence configuration: each host has a management controller, and two power supplies on
/// switched outlets.
fn plan(nodes: u32) -> Plan {
    let device = |name: &str| Device {
        name: name.to_owned(),
        agent: name.to_owned(),
        arguments: Vec::new(),
        action: None,
    };
    let method = |name: &str, devices: &[&str]| Method {
        name: name.to_owned(),
        devices: devices.iter().map(|name| device(name)).collect(),
    };
    let node = |id| NodePlan {
        id,
        name: format!("node{id}"),
        methods: vec![method("bmc", &[BMC]), method("strip", &STRIP)],
        unfence: Vec::new(),
    };
    Plan { nodes: (1..=nodes).map(node).collect() }
}

impl World {
    pub(crate) fn start_fenced(&mut self, id: u32) {
        let mut delays = Delays {
            post_fail: Duration::ZERO,
            post_join: Duration::from_secs(6),
            retry: Duration::from_secs(3),
            contest: Duration::from_secs(3),
            // The properties expect that a crashed daemon always gets its grace: see `pairs.rs`.
            silence: domain::CRASH_GRACE,
            agents: Duration::from_millis(VALIDATION_TIMEOUT),
        };
        if let Some(vacancies) = &mut self.vacancies {
            vacancies.reported.remove(&id);
            delays.silence = crate::vacancy::TOKEN_TIMEOUT;
        }
        let nodes = u32::try_from(self.hosts.len()).expect("they are few");
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("it exists");
        let me =
            domain::Host { name: format!("node{id}"), boot: host.boot.to_string(), at: now / 1000 };
        let mut node_agent = NodeAgent::new(id, me, delays, plan(nodes));
        if !host.marked {
            node_agent.set_weight(0);
        }
        if host.refused.is_some() {
            node_agent.set_former_member();
        }
        (host.fenced.node_agent, host.fenced.leaving, host.look) =
            (Some(node_agent), false, now + 1);
        self.fences.join(now, id);
        self.start_watchdog(id);
        self.log(format_args!("fenced of host {id} joins"));
    }

    pub(crate) fn leave_domain(&mut self, id: u32) {
        self.log(format_args!("host {id} leaves the fence domain"));
        let fenced = &mut self.hosts.get_mut(&id).expect("it exists").fenced;
        fenced.leaving = true;
        if let Some(node_agent) = &mut fenced.node_agent {
            node_agent.leave();
        }
        self.step_fenced(id, Input::Nothing);
    }

    /// Returns the fence domain as this host sees it, if the host takes part and is quorate.
    pub(crate) fn domain(&self, id: u32) -> Option<&Domain> {
        let manager = self.fences.managers.get(&id)?;
        (manager.standing == Standing::Acting).then_some(&*manager.copy)
    }

    /// Returns the node list that the cluster daemon of a host reports.
    fn report(&self, id: u32) -> Report {
        let ring = self.ring_of(id);
        let seen = |(&id, host): (&u32, &Host)| {
            let (member, left) = (ring.members.contains(&id), host.left);
            let silent = !left && host.refused.is_none();
            Seen { id, name: format!("node{id}"), member, silent, left: left && !member }
        };
        let (generation, contest) = (ring.generation, self.policies.contest);
        let nodes = self.hosts.iter().map(seen).collect();
        Report { generation, nodes, contest, clean_start: false }
    }

    pub(crate) fn look(&mut self) {
        let due = |(id, host): (&u32, &Host)| {
            (host.look <= self.now && host.runs(self.now)).then_some(*id)
        };
        for id in self.hosts.iter().filter_map(due).collect::<Vec<_>>() {
            self.hosts.get_mut(&id).expect("it exists").look = NEVER;
            let report = self.report(id);
            self.step_fenced(id, Input::Seen(report));
        }
    }

    pub(crate) fn step_fenced(&mut self, id: u32, input: Input) {
        if self.fenced_hangs(id) {
            return self.miss(input);
        }
        let (now, time) = (self.now, self.time());
        let Some(manager) = self.fences.managers.get(&id) else { return };
        let host = self.hosts.get_mut(&id).expect("it exists");
        let Some(node_agent) = host.fenced.node_agent.as_mut().filter(|_| host.paused <= now)
        else {
            return;
        };
        let acting = manager.standing == Standing::Acting;
        node_agent.set_between_views(manager.standing == Standing::Outside);
        for action in node_agent.step(time, &manager.copy, acting, input) {
            match action {
                Action::Send(command) => self.send_fence(id, &command),
                Action::Call { shooting, device, action, .. } => {
                    let device = (device.name, action);
                    self.fence(id, shooting.victim, Caller::Fenced(shooting), Some(device));
                }
                Action::Abort(shooting) => {
                    let its = Caller::Fenced(shooting);
                    self.calls.retain(|call| (call.by, &call.caller) != (id, &its));
                    // The result of the aborted agent is unknown.
                    self.hosts.get_mut(&shooting.victim).expect("it exists").suspect = true;
                }
                Action::Claimed(node, claimed) => self.claimed(id, node, claimed),
                Action::Fall => {
                    self.log(format_args!(
                        "host {id} was stopped, as the others believe: it falls"
                    ));
                    self.power_off(id);
                    self.power_on(id);
                    return;
                }
            }
        }
        let left = |manager: &Manager<Domain>| {
            manager.copy.nodes().get(&id).is_none_or(|node| !node.joined)
        };
        let alone = self.ring_of(id).members.len() == 1
            && self.hosts.iter().all(|(other, host)| *other == id || host.left);
        let Some(manager) = self.fences.managers.get(&id) else { return };
        let done = if manager.standing == Standing::Acting { left(manager) } else { alone };
        if self.hosts[&id].fenced.leaving && done {
            self.end_fenced(id, NEVER);
        }
    }

    pub(crate) fn send_fence(&mut self, id: u32, command: &Command) {
        self.log(format_args!("fenced {id} says {command:?}"));
        let at = self.now + self.rng.u64(1..40);
        self.fences.send(id, at, command);
    }

    fn claimed(&mut self, by: u32, node: u32, claimed: Claimed) {
        self.log(format_args!("fenced {by}: {node} {claimed:?}"));
        if self.waiting.remove(&(by, node)) {
            self.switched_for(by, node, claimed == Claimed::StillMember);
        }
    }

    /// Clears `suspect` for hosts that have joined the domain, unless the network is partitioned.
    /// From then on, such a host may be fenced only after it is lost again.
    pub(crate) fn joined(&mut self) {
        let split = self.hosts.values().any(|host| host.side == 1);
        for (id, message) in std::mem::take(&mut self.fences.observed.delivered) {
            if !split && matches!(serde_json::from_slice(&message), Ok(Command::Join(_))) {
                let host = self.hosts.get_mut(&id).expect("it exists");
                (host.suspect, host.refused, host.late_incarnation) = (false, None, None);
            }
        }
    }

    /// Requires that nodes that the domain counts as stopped do not run.
    pub(crate) fn expect_stopped(&self, id: u32) {
        let Some(domain) = self.domain(id).filter(|_| !self.fences.is_left_out(id)) else {
            return;
        };
        for (victim, node) in domain.nodes() {
            let host = &self.hosts[victim];
            let runs = host.powered && host.boot.to_string() == node.boot;
            self.require(
                !(node.is_stopped() && runs) || self.is_spared(*victim),
                format_args!("fenced {id} counts {victim} as stopped, and it runs: {node:?}"),
            );
        }
    }
}
