//! Simulated operators. They issue commands at random, and follow the advice of the managers.

use fence::node_agent::Claim;
use services::machine::{Operation, Phase};

use crate::devices::Caller;
use crate::world::World;

impl World {
    pub(crate) fn start_daemons(&mut self, id: u32) {
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("it exists");
        if host.powered {
            host.fenced.starts = host.fenced.starts.min(now);
            host.manager.starts = host.manager.starts.min(now + 100);
        }
    }

    pub(crate) fn request_something(&mut self, id: u32) {
        let names: Vec<String> = self.policies.services.keys().cloned().collect();
        let name = self.rng.choice(&names).expect("there are some").clone();
        let nodes = u32::try_from(self.hosts.len()).expect("they are few");
        let target = self.rng.bool().then(|| self.rng.u32(1..=nodes));
        let wishes = [
            Operation::Enable { target, only: self.rng.bool() },
            Operation::Disable,
            Operation::Stop,
            Operation::Restart,
            Operation::Relocate { target },
            Operation::Relocate { target: None },
            Operation::Freeze,
            Operation::Thaw,
            Operation::Lock,
            Operation::Unlock,
            Operation::Migrate,
            Operation::Repair,
        ];
        let wish = *self.rng.choice(&wishes).expect("there are some");
        self.request(id, &name, wish);
    }

    /// Runs the commands that a resource manager recommends for services that do not run.
    pub(crate) fn follow_advice(&mut self, id: u32) {
        let members: Vec<u32> = self.ring_of(id).members.iter().copied().collect();
        let Some(copy) = self.known(id) else { return };
        let waits = |name: &&String| {
            let service = &copy.services()[*name];
            let lost = service.owner.is_some_and(|owner| !copy.present().any(|id| id == owner));
            lost || service.phase != Phase::Started
        };
        let waiting = copy.services().keys().filter(waits);
        let advice = waiting.map(|name| (name.clone(), copy.explain(name, &members).next));
        for (name, advice) in advice.collect::<Vec<_>>() {
            if !advice.is_empty() {
                self.log(format_args!("host {id}: {name} waits, the operator types: {advice}"));
                self.type_in(id, &advice);
            }
        }
    }

    fn type_in(&mut self, id: u32, advice: &str) {
        let number = |text: &str| {
            let digits: String = text.chars().filter(char::is_ascii_digit).collect();
            digits.parse::<u32>().expect("the name of a host ends with its number")
        };
        for command in advice.split(" && ") {
            let words: Vec<&str> = command.split_whitespace().collect();
            match words[..] {
                ["fence_tool", "confirm", node] => self.confirm(id, number(node)),
                ["on", node, "systemctl", "start", "rgmanager"] => {
                    self.start_daemons(number(node));
                }
                ["fence_node", node] => self.fence(id, number(node), Caller::Operator, None),
                ["clusvcadm", "-e", service] => {
                    self.request(id, service, Operation::Enable { target: None, only: false });
                }
                ["clusvcadm", "-d", service] => self.request(id, service, Operation::Disable),
                ["clusvcadm", "-U", service] => self.request(id, service, Operation::Thaw),
                ["cluster", "maintenance", "off"] => self.end_modes(),
                _ => self.require(false, format_args!("nobody knows the command {command:?}")),
            }
        }
    }

    /// Switches a host off and confirms this with `fence_tool confirm`, which must be accepted.
    fn confirm(&mut self, id: u32, victim: u32) {
        if self.hosts[&id].fenced.node_agent.is_none() {
            // Without `fenced`, the command fails, and the error names the command that starts
            // `fenced`.
            return self.start_daemons(id);
        }
        if self.fenced_hangs(id) {
            // The command times out.
            return;
        }
        self.power_off(victim);
        let known = self.domain(id).and_then(|domain| domain.nodes().get(&victim));
        let refused = known.is_none_or(|node| node.member);
        let incarnation = known.map(|node| node.incarnation);
        // The domain may still list a host as a member that was alive a moment ago.
        let fresh = self.is_member(victim) || self.now < self.hosts[&id].changed + 1000;
        // Without a complete ring, `fenced` cannot join the domain, and reports that.
        let fresh = fresh || !self.ring_of(id).whole;
        // The domain learns of no loss while its view waits for a `fenced` that hangs.
        let fresh = fresh || self.fences.has_waited(self.now.saturating_sub(1000));
        self.require(
            !refused || fresh,
            format_args!("a recommended fence_tool confirm is refused"),
        );
        if !refused {
            self.confirmed.extend(incarnation.map(|incarnation| (victim, incarnation)));
            self.claim(id, victim, None);
        }
    }

    /// Confirms that a host without power is off, if the domain is about to fence it.
    pub(crate) fn confirm_off(&mut self, id: u32) {
        let Some(domain) = self.domain(id) else { return };
        let victim = domain.victims().map(|(id, _)| id).find(|id| !self.hosts[id].powered);
        if let Some(victim) = victim {
            self.confirm(id, victim);
        }
    }

    /// Repeats an old `fence_tool confirm`, as a script might, with the incarnation of that time.
    /// The host has booted since, and may be running.
    pub(crate) fn confirm_again(&mut self, id: u32) {
        let newer = |(&victim, &incarnation): (&u32, &u64)| {
            let node = self.domain(id)?.nodes().get(&victim)?;
            (node.victim.is_some() && node.incarnation > incarnation)
                .then_some((victim, incarnation))
        };
        if let Some((victim, incarnation)) = self.confirmed.iter().find_map(newer) {
            self.log(format_args!("host {id}: {victim} was confirmed off as {incarnation}"));
            self.confirmed.remove(&victim);
            self.claim(id, victim, Some(incarnation));
        }
    }

    fn claim(&mut self, id: u32, victim: u32, incarnation: Option<u64>) {
        let now = self.time();
        let how = fence::domain::Proof::Acknowledged;
        if let Some(node_agent) = &mut self.hosts.get_mut(&id).expect("it exists").fenced.node_agent
        {
            node_agent.claim(Claim { node: victim, how, incarnation }, now);
            self.step_fenced(id, fence::node_agent::Input::Nothing);
        }
    }

    /// Reverts the operators' changes: restores power, starts daemons, unlocks nodes, and thaws and
    /// enables services.
    pub(crate) fn repair(&mut self) {
        let ids: Vec<u32> = self.hosts.keys().copied().collect();
        for id in ids.iter().copied() {
            if self.dead != Some(id) {
                self.power_on(id);
                self.start_cluster(id);
            }
            self.start_daemons(id);
            self.request(id, "", Operation::Unlock);
        }
        let able = |id: &u32| self.known(*id).is_some();
        let Some(one) = ids.into_iter().find(able) else { return };
        let names: Vec<String> =
            self.known(one).expect("it acts").services().keys().cloned().collect();
        for name in names {
            self.request(one, &name, Operation::Thaw);
            self.request(one, &name, Operation::Enable { target: None, only: false });
        }
    }
}
