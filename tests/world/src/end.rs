//! Final phase of a simulation: no more faults occur, operators repair the cluster, and all
//! services must run.

use services::machine::{Goal, Phase};
use services::policy::{Policy, Recovery};

use crate::world::World;

impl World {
    pub(crate) fn make_peace(&mut self) {
        self.log(format_args!("peace"));
        (self.calm, self.sloppy) = (true, None);
        self.end_modes();
        self.end_shared_resources();
        self.heal();
        self.end_stall();
        self.end_hang();
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            let dead = self.dead == Some(id);
            let host = self.hosts.get_mut(&id).expect("it exists");
            (host.paused, host.dark) = (host.paused.min(self.now), dead);
            if std::mem::take(&mut host.awaits_upgrade) {
                self.upgrade(id);
            }
            // A service that does not stop blocks the shutdown, and without `fenced` no other node
            // can reset the host.
            let host = self.hosts.get_mut(&id).expect("it exists");
            let hangs = host.closing && host.fenced.node_agent.is_none();
            host.closing &= !hangs;
            if dead || hangs {
                self.power_off(id);
            }
            if !dead {
                self.power_on(id);
                self.start_daemons(id);
            }
        }
    }

    /// Restarts both managers of a host, which leaves its services running.
    fn upgrade(&mut self, id: u32) {
        let back = self.now + self.rng.u64(1000..5000);
        if self.hosts[&id].powered && self.hosts[&id].daemon <= self.now {
            self.end_fenced(id, back);
            self.end_manager(id, back);
        }
    }

    /// Each service runs on exactly one node, all managers agree on the node, and no node waits to
    /// be fenced.
    pub(crate) fn conclude(&self) {
        for id in self.hosts.keys().copied().filter(|id| self.dead != Some(*id)) {
            let domain = self.domain(id);
            self.require(domain.is_some(), format_args!("fenced {id} does not act"));
            let mut victims = domain.into_iter().flat_map(|it| it.victims()).map(|(id, _)| id);
            let victim = victims.find(|victim| self.dead != Some(*victim));
            self.require(
                victim.is_none(),
                format_args!("{victim:?} is still to be fenced, as {id} sees it"),
            );
            let nodes = domain.into_iter().flat_map(|it| it.nodes().values());
            let mut works = nodes.filter(|node| node.victim.is_none()).filter_map(|node| node.work);
            let work = works.find(|work| self.dead != Some(work.by));
            self.require(work.is_none(), format_args!("{id} sees {work:?}, which has ended"));
            let copy = self.known(id);
            self.require(
                copy.is_some(),
                format_args!("the manager of host {id} does not act: {domain:?}"),
            );
            for name in self.policies.services.keys() {
                self.expect_started(id, name);
            }
            self.expect_no_remains(id);
        }
    }

    fn expect_started(&self, id: u32, name: &str) {
        let service = self.known(id).and_then(|copy| copy.services().get(name));
        self.require(service.is_some(), format_args!("{name} is not known on {id}"));
        let service = service.expect("it is known");
        let recovery = self.policies.services[name].recovery;
        let may_rest = matches!(recovery, Recovery::Disable | Recovery::RestartDisable);
        if may_rest && service.goal == Goal::Off && service.phase == Phase::Idle {
            // The service failed again after operators had enabled it for the last time.
            return;
        }
        if self.dead.is_some() && !self.can_run(name) {
            return;
        }
        self.require(
            service.phase == Phase::Started,
            format_args!("{name} does not run in the end: {service:?}"),
        );
        let owner = service.owner.expect("it runs somewhere");
        let there = self.hosts.iter().filter(|(_, host)| host.running.contains_key(name));
        let there: Vec<u32> = there.map(|(id, _)| *id).collect();
        self.require(there == [owner], format_args!("{name} is on {owner}, and on {there:?}"));
        let forbidden = self.dead.is_none() && self.is_forbidden(id, name, owner);
        self.require(!forbidden, format_args!("{name} stays on {owner}, which is forbidden"));
    }

    fn expect_no_remains(&self, id: u32) {
        let host = &self.hosts[&id];
        let left = host.running.keys().find(|name| {
            let removed = !self.policies.services.contains_key(*name);
            removed && !host.strays.contains(*name)
        });
        self.require(
            left.is_none(),
            format_args!("{left:?} runs on {id}, and is not configured any more"),
        );
        let node_agent = host.manager.node_agent.as_ref().expect("it acts");
        // If a host never returns, operators issue commands until the end.
        let answered = self.dead.is_some() || node_agent.is_answered();
        self.require(answered, format_args!("somebody waits for an answer on {id}"));
    }

    /// Whether the policy of a service lets it run without the dead host.
    fn can_run(&self, name: &str) -> bool {
        let policy = &self.policies.services[name];
        let domain = self.policies.domain_of(policy).filter(|domain| domain.restricted);
        let lame = |id: u32| self.lame.as_ref().is_some_and(|it| *it == (id, name.to_owned()));
        let allowed = |id: &u32| {
            let outside = domain.is_some_and(|domain| !domain.members.contains_key(id));
            self.dead != Some(*id) && !outside && !lame(*id)
        };
        let needs_room = |it: &Policy| it.exclusive || !it.apart_from.is_empty();
        let crowded = self.policies.services.values().any(needs_room);
        let needed = policy.needed().all(|needed| self.can_run(needed));
        let acts = (self.hosts.len() - 1) * 2 > self.hosts.len() || self.policies.contest;
        acts && needed && !crowded && self.hosts.keys().any(allowed)
    }
}
