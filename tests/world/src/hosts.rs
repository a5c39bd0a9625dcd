//! Simulated hosts: power, kernels that boot, and daemons that can be killed one by one.

use std::collections::{BTreeMap, BTreeSet};

use services::ServiceClaims;
use services::node_agent::{Input, Proof};
use services::policy::ClusterPolicy;

use crate::agents::{Agent, Running};
use crate::devices::{Call, Caller};
use crate::managers::SETTLED;
use crate::reads::Read;
use crate::resources::Usage;
use crate::world::World;

/// Time of an event that is not scheduled.
pub(crate) const NEVER: u64 = u64::MAX;

pub(crate) struct Host {
    /// Number of kernel boots so far.
    pub(crate) boot: u32,
    pub(crate) powered: bool,
    /// Power supplies that are plugged in.
    pub(crate) supplies: [bool; 2],
    /// Operators plug the supplies in only after this time, because a fence agent may be switching
    /// them.
    pub(crate) switching: u64,
    /// The cluster daemon is up from this time on.
    pub(crate) daemon: u64,
    /// The host hangs until this time.
    pub(crate) paused: u64,
    /// Network partition of the host.
    pub(crate) side: usize,
    /// The host has left the cluster cleanly.
    pub(crate) left: bool,
    /// Time when `fenced` next reads the member list.
    pub(crate) look: u64,
    /// Time of the last membership change, as the resource manager sees it.
    pub(crate) changed: u64,
    /// Since when the resource manager has a current state of the fence domain.
    pub(crate) domain_since: Option<u64>,
    pub(crate) fenced: Daemon<fence::node_agent::NodeAgent>,
    pub(crate) manager: Daemon<services::node_agent::NodeAgent>,
    /// Fencing proofs that `rgmanager` has received.
    pub(crate) proofs: Vec<Proof>,
    /// Earliest time when the resource manager may again ask the domain to guard a node.
    pub(crate) guards: u64,
    /// Version of the configuration that the resource manager has read.
    pub(crate) version: u64,
    pub(crate) read: Option<Read>,
    /// The configuration that the host had when it lost its power, until its manager starts.
    pub(crate) file: Option<ClusterPolicy>,
    /// A resource manager has run since the last boot, and may have left services running.
    pub(crate) marked: bool,
    /// Actual state of the services on this host.
    pub(crate) running: BTreeMap<String, Running>,
    /// Services that the host started by itself at boot.
    pub(crate) strays: BTreeSet<String>,
    pub(crate) usage: BTreeMap<String, Usage>,
    /// The claims that the resource manager has stored for the next one.
    pub(crate) claims: ServiceClaims,
    pub(crate) agents: Vec<Agent>,
    /// Events that the main loop of the resource manager has missed, while it is stalled.
    pub(crate) stalled: Option<Vec<Input>>,
    /// Time when the manager lost quorum. `stopped` has the services that it has tried to stop
    /// since.
    pub(crate) lost: Option<u64>,
    pub(crate) stopped: BTreeSet<String>,
    /// The fence devices of this host do not respond.
    pub(crate) dark: bool,
    /// The managers of this host restart when the faults end, as for an upgrade.
    pub(crate) awaits_upgrade: bool,
    /// Time when an operator last locked the host.
    pub(crate) locked: u64,
    /// An operator is shutting the host down.
    pub(crate) closing: bool,
    /// The host was lost since it was last stopped, and may be fenced.
    pub(crate) suspect: bool,
    /// The incarnation that a request to guard the host starts after its fencing has begun. It may
    /// need a fencing of its own.
    pub(crate) late_incarnation: Option<u64>,
    /// The cluster daemon has crashed, and the host has not been in a complete ring since.
    pub(crate) crashed: bool,
    /// After a crash of the cluster daemon: time until which the others wait for the host.
    pub(crate) refused: Option<u64>,
    /// After a crash of the cluster daemon: time until which the resource manager waits for it.
    pub(crate) waits: Option<u64>,
}

/// A daemon and its start time.
pub(crate) struct Daemon<D> {
    pub(crate) starts: u64,
    pub(crate) node_agent: Option<D>,
    /// The daemon was asked to stop, or to leave the fence domain.
    pub(crate) leaving: bool,
}

impl<D> Daemon<D> {
    const fn new(starts: u64) -> Self {
        Self { starts, node_agent: None, leaving: false }
    }
}

impl Host {
    /// The time from which the resource manager trusts the reports of idle nodes.
    pub(crate) fn settles_at(&self) -> u64 {
        self.changed.max(self.domain_since.unwrap_or(0)).saturating_add(SETTLED)
    }

    pub(crate) fn new(boot: u32, up: u64, delays: [u64; 2]) -> Self {
        Self {
            boot,
            powered: true,
            supplies: [true; 2],
            switching: 0,
            daemon: up,
            paused: 0,
            side: 0,
            left: false,
            look: NEVER,
            changed: up,
            domain_since: None,
            fenced: Daemon::new(up + delays[0]),
            manager: Daemon::new(up + delays[0] + delays[1]),
            proofs: Vec::new(),
            guards: 0,
            version: 0,
            read: None,
            file: None,
            marked: false,
            running: BTreeMap::new(),
            strays: BTreeSet::new(),
            usage: BTreeMap::new(),
            claims: ServiceClaims::new(),
            agents: Vec::new(),
            stalled: None,
            lost: None,
            stopped: BTreeSet::new(),
            dark: false,
            awaits_upgrade: false,
            locked: 0,
            closing: false,
            suspect: true,
            late_incarnation: None,
            crashed: false,
            refused: None,
            waits: None,
        }
    }

    pub(crate) const fn runs(&self, now: u64) -> bool {
        self.powered && self.daemon <= now && self.paused <= now
    }

    /// Whether the resource manager works: with the cluster daemon, or without it after it has
    /// waited in vain for the restart.
    pub(crate) fn manages(&self, now: u64) -> bool {
        let works = self.waits.map_or(self.daemon <= now, |until| until <= now);
        self.powered && self.paused <= now && works
    }

    pub(crate) fn put(&mut self, service: &str, running: Option<Running>) {
        if running.is_none() {
            self.strays.remove(service);
        }
        match running {
            Some(running) => drop(self.running.insert(service.to_owned(), running)),
            None => drop(self.running.remove(service)),
        }
    }

    /// Breaks a service. The periodic check of the resource manager detects this at `noticed`.
    pub(crate) fn breaks(&mut self, service: &str, rest: Option<Running>, noticed: u64) {
        self.put(service, rest);
        let watches = |agent: &&mut Agent| agent.service == service && agent.is_watch();
        if let Some(agent) = self.agents.iter_mut().find(watches) {
            agent.ends = noticed;
        }
    }
}

impl World {
    /// Cuts the power of a host, which ends all its processes.
    pub(crate) fn power_off(&mut self, id: u32) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        if !host.powered {
            return;
        }
        (host.powered, host.daemon, host.look, host.suspect) = (false, NEVER, NEVER, true);
        (host.crashed, host.refused, host.waits) = (false, None, None);
        host.running.clear();
        host.agents.clear();
        if let Some(node_agent) = &host.manager.node_agent {
            host.file = Some(node_agent.policies().clone());
        }
        (host.fenced, host.manager) = (Daemon::new(NEVER), Daemon::new(NEVER));
        self.fences.leave(id);
        self.services.leave(id);
        self.cut_watchdog(id);
        self.forget_calls(id, |_| true);
        self.log(format_args!("host {id} is off"));
    }

    /// Discards the results of fence agents that programs on this host have called. Lost hosts may
    /// therefore be fenced again.
    fn forget_calls(&mut self, id: u32, ended: fn(&Caller) -> bool) {
        let theirs = |call: &&mut Call| call.by == id && ended(&call.caller);
        for call in self.calls.iter_mut().filter(theirs) {
            call.connected = false;
            if !self.fences.managers.contains_key(&call.victim) {
                self.hosts.get_mut(&call.victim).expect("it exists").suspect = true;
            }
        }
        self.forget_results(id);
    }

    /// Results of this `fenced` that the domain has not received are lost.
    pub(crate) fn forget_results(&mut self, id: u32) {
        self.forget_work(id);
        let lost = self.hosts.values_mut().filter(|host| host.daemon > self.now || !host.powered);
        lost.for_each(|host| host.suspect = true);
    }

    /// Hosts that this `fenced` is fencing may be fenced again.
    pub(crate) fn forget_work(&mut self, id: u32) {
        let domains = self.fences.managers.values().map(|manager| &manager.copy);
        for (victim, node) in domains.flat_map(|domain| domain.nodes()) {
            if node.victim.is_some() && node.work.is_some_and(|work| work.by == id) {
                self.hosts.get_mut(victim).expect("it exists").suspect = true;
            }
        }
    }

    /// Restores the power of a host, unless a fence agent is switching it off.
    pub(crate) fn power_on(&mut self, id: u32) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        if self.now >= host.switching {
            host.supplies = [true; 2];
            self.boot(id);
        }
    }

    pub(crate) fn boot(&mut self, id: u32) {
        if self.hosts[&id].powered {
            return;
        }
        let up = self.now + self.rng.u64(3000..20_000);
        let delays = [self.rng.u64(50..2000), self.rng.u64(50..2000)];
        let Host {
            boot, side, dark, awaits_upgrade, supplies, switching, late_incarnation, ..
        } = self.hosts[&id];
        let host = Host::new(boot + 1, up, delays);
        let mut host =
            Host { side, dark, awaits_upgrade, supplies, switching, late_incarnation, ..host };
        host.file.clone_from(&self.hosts[&id].file);
        if !self.calm && self.rng.u32(0..8) == 0 {
            // The access to shared disks cannot be restored, so `fenced` does not join the domain.
            host.fenced.starts = NEVER;
        }
        if !self.calm && self.rng.u32(0..6) == 0 {
            // The init system of the host starts a clustered service by mistake.
            let name = self.policies.services.keys().next().expect("there is one").clone();
            host.running.insert(name.clone(), Running::Fully);
            host.strays.insert(name);
        }
        self.hosts.insert(id, host);
        self.log(format_args!("host {id} boots, and is up at {up}"));
    }

    /// Ends `fenced`, which was killed or has left the domain. A new one starts at `back`, if ever.
    pub(crate) fn end_fenced(&mut self, id: u32, back: u64) {
        self.fences.leave(id);
        self.end_watchdog(id);
        self.hosts.get_mut(&id).expect("it exists").fenced = Daemon::new(back);
        if let Some(manager) = self.services.managers.get_mut(&id) {
            // The resource manager loses its fencing proofs.
            manager.changed = true;
        }
        self.forget_calls(id, |caller| matches!(caller, Caller::Fenced(_)));
        self.log(format_args!("fenced of host {id} ends, back at {back}"));
        // Each `fence_node` that waited for its reply looks at the membership itself.
        let waiting = std::mem::take(&mut self.waiting);
        let (lost, kept): (BTreeSet<_>, BTreeSet<_>) =
            waiting.into_iter().partition(|(by, _)| *by == id);
        self.waiting = kept;
        for (_, victim) in lost {
            let stays = self.ring_of(id).members.contains(&victim);
            self.switched_for(id, victim, stays);
        }
    }

    pub(crate) fn end_manager(&mut self, id: u32, back: u64) {
        self.services.leave(id);
        let host = self.hosts.get_mut(&id).expect("it exists");
        (host.manager, host.lost, host.stalled) = (Daemon::new(back), None, None);
        host.waits = None;
        // The other managers may not have received its last reports.
        self.ledger.regroup(self.now);
        let host = self.hosts.get_mut(&id).expect("it exists");
        // Services that were starting or stopping keep their current state.
        host.agents.clear();
        host.proofs.clear();
        self.log(format_args!("the manager of host {id} ends, back at {back}"));
    }

    /// Starts the daemons that are due to start.
    pub(crate) fn start(&mut self) {
        let ids: Vec<u32> = self.hosts.keys().copied().collect();
        for id in ids {
            let host = &self.hosts[&id];
            if !host.runs(self.now) || host.closing {
                continue;
            }
            if host.fenced.node_agent.is_none() && host.fenced.starts <= self.now {
                self.start_fenced(id);
            }
            let host = &self.hosts[&id];
            if host.manager.node_agent.is_none() && host.manager.starts <= self.now {
                self.start_manager(id);
            }
        }
    }

    /// Shuts hosts down: the resource manager relocates its services and ends, then the host leaves
    /// the fence domain, and then the cluster.
    pub(crate) fn close(&mut self) {
        let closing = |(id, host): (&u32, &Host)| host.closing.then_some(*id);
        let ids: Vec<u32> = self.hosts.iter().filter_map(closing).collect();
        for id in ids {
            let host = &self.hosts[&id];
            if !host.runs(self.now) || host.manager.node_agent.is_some() {
                continue;
            }
            if host.fenced.node_agent.is_some() {
                if !host.fenced.leaving {
                    self.leave_domain(id);
                }
                continue;
            }
            self.log(format_args!("host {id} leaves the cluster"));
            self.power_off(id);
            let host = self.hosts.get_mut(&id).expect("it exists");
            (host.left, host.closing) = (true, false);
        }
    }
}
