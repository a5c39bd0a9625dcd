//! Rolling upgrades: replicas of this release and of 0.3.0 reach the same states.
//!
//! Seeded random histories run under the rules that 0.3.0 supports. The digests cover the states,
//! jobs and explanations, and were recorded by running this file in release 0.3.0.
//! `HISTORIES=1000 cargo test -p services release_0_3 -- --nocapture` prints more digests, for a
//! comparison with that release.

use std::collections::{BTreeMap, BTreeSet};

use super::super::{Command, Done, Goal, Job, Operation, Outcome, Request, Services, Ticket};
use crate::clones::ClonePolicy;
use crate::policy::{ClusterPolicy, Domain, NodePolicy, Policy, Recovery};

/// Number of histories in one digest.
const BATCH: u64 = 20;

/// Digests of the first batches in release 0.3.0.
const DIGESTS: [u64; 3] = [0xa728_4905_ba6b_9d0e, 0xc126_5748_b55b_7713, 0x66cc_0a56_6988_420b];

/// Number of events in a history.
const STEPS: u64 = 400;

const SERVICES: u32 = 7;

struct History {
    /// State of a linear congruential generator, which no update of a library changes.
    random: u64,
    /// FNV-1a hash of all observations.
    digest: u64,
    services: Services,
    policy: ClusterPolicy,
    nodes: u32,
    /// Nodes in the view, with the process ids of their managers.
    present: BTreeMap<u32, u32>,
    clock: u64,
}

impl History {
    fn below(&mut self, limit: u32) -> u32 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        u32::try_from((self.random >> 33) % u64::from(limit)).unwrap()
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        let at = self.below(u32::try_from(all.len().max(1)).unwrap());
        all.get(usize::try_from(at).unwrap()).cloned()
    }

    fn node(&mut self) -> u32 {
        1 + self.below(self.nodes)
    }

    fn observe(&mut self, text: &str) {
        for byte in text.as_bytes() {
            self.digest = (self.digest ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// Name for a constraint. The service or clone need not exist.
    fn other(&mut self) -> String {
        match self.below(12) {
            0..=2 => "clone:web".to_owned(),
            3 => "clone:web@node1".to_owned(),
            _ => format!("service:s{}", self.below(SERVICES)),
        }
    }

    fn service_policy(&mut self) -> Policy {
        use Recovery::{Disable, Relocate, Restart, RestartDisable};
        Policy {
            autostart: !self.one_in(8),
            exclusive: self.one_in(14),
            domain: self.one_in(2).then(|| format!("d{}", self.below(2))),
            recovery: self.pick(&[Restart, Restart, Relocate, Disable, RestartDisable]).unwrap(),
            max_restarts: self.below(3),
            restart_expire: 0,
            depend: self.one_in(5).then(|| self.other()),
            with: self.one_in(5).then(|| self.other()),
            depend_hard: !self.one_in(3),
            apart_from: self.one_in(4).then(|| self.other()).into_iter().collect::<BTreeSet<_>>(),
            fences: !self.one_in(3),
        }
    }

    /// Changes about one in `rarity` parts of the configuration.
    fn configure(&mut self, rarity: u32) {
        self.policy.version += 1;
        self.policy.maintenance = self.one_in(10);
        for id in 1..=self.nodes {
            let (fenced, standby) = (!self.one_in(5), self.one_in(8));
            self.policy.nodes.insert(id, NodePolicy { name: format!("node{id}"), fenced, standby });
        }
        let number = self.below(2);
        let members = (0..2).map(|_| (self.node(), self.below(3))).collect();
        let [ordered, restricted, nofailback] = [2, 2, 3].map(|count| self.one_in(count));
        let domain = Domain { ordered, restricted, nofailback, members };
        self.policy.domains.insert(format!("d{number}"), domain);
        for name in (0..SERVICES).map(|number| format!("service:s{number}")) {
            if self.one_in(12) {
                self.policy.services.remove(&name);
            } else if self.one_in(rarity) {
                let policy = self.service_policy();
                self.policy.services.insert(name, policy);
            }
        }
        if self.one_in(rarity) {
            let primary = Policy { with: Some("clone:web".to_owned()), ..Policy::default() };
            let primary = self.one_in(2).then(|| ("service:web".to_owned(), primary));
            let instance = Policy { with: None, ..self.service_policy() };
            let clone = ("clone:web".to_owned(), ClonePolicy { instance, primary });
            self.policy.clones = self.one_in(2).then_some(clone).into_iter().collect();
        }
        self.send(1, Command::Configure(Box::new(self.policy.clone()), 0));
    }

    fn send(&mut self, from: u32, command: Command) {
        self.services.on_command(from, command.at(self.clock));
    }

    fn change_view(&mut self) {
        let id = self.node();
        if self.present.remove(&id).is_none() || self.one_in(2) {
            let pid = self.below(1000);
            self.present.insert(id, pid);
        }
        let rules = self.pick(&[0, 1, 2, 2, 2, 2, 2, 2]).unwrap();
        self.services.on_rules(rules);
        self.services.on_view(self.present.clone());
    }

    /// Lets a manager arrive, or proves that an absent node has stopped.
    fn repair(&mut self) {
        let id = self.node();
        let known = self.services.nodes().get(&id).cloned().unwrap_or_default();
        if !self.present.contains_key(&id) {
            let how = "it was fenced".to_owned();
            self.send(1, Command::Off { node: id, boot: known.boot, how, at: 0 });
        } else if !known.here {
            let (boot, first) = (format!("boot{}", self.below(2)), self.one_in(2));
            self.send(id, Command::Arrive { boot, arrival: 1, first, at: 0 });
        }
    }

    fn finish_job(&mut self) {
        let (id, fails, words) = (self.node(), self.one_in(9), format!("error {}", self.clock));
        let duty = self.services.duty(id).into_iter();
        let duty = duty.filter(|(_, task)| fails || task.job != Job::Watch);
        // A node of that release does not stop a disabled service when it leaves.
        let duty = duty.filter(|(name, task)| {
            let service = &self.services.services()[*name];
            let is_wanted =
                service.goal == Goal::Run || !self.services.policies().services.contains_key(*name);
            task.job != Job::Stop || service.owner == Some(id) || is_wanted
        });
        let duty: Vec<_> = duty.map(|(name, task)| (name.to_owned(), task)).collect();
        let Some((service, task)) = self.pick(&duty) else { return };
        let owns = self.services.services()[&service].owner == Some(id);
        let result = match task.job {
            Job::Look if fails && self.one_in(2) => Outcome::Partly(words),
            Job::Look if fails || owns => Outcome::Runs,
            Job::Look => Outcome::Absent,
            Job::Start if fails || service.ends_with('0') => Outcome::NotStarted(words),
            Job::Start => Outcome::Started,
            Job::Stop if fails => Outcome::NotStopped(words),
            Job::Stop => Outcome::Stopped,
            Job::Watch => Outcome::Broken(words),
        };
        self.send(id, Command::Done(Done { service, generation: task.generation, result, at: 0 }));
    }

    fn request(&mut self) {
        let names: Vec<String> = self.services.services().keys().cloned().collect();
        let Some(service) = self.pick(&names) else { return };
        let (from, target, only) =
            (self.node(), self.one_in(2).then(|| self.node()), self.one_in(2));
        if let Some(generation) = self.services.rests(&service) {
            return self.send(from, Command::Again { service, generation, at: 0 });
        }
        let (enable, relocate) =
            (Operation::Enable { target, only }, Operation::Relocate { target });
        let usual = [
            enable,
            enable,
            relocate,
            relocate,
            Operation::Restart,
            Operation::Thaw,
            Operation::Unlock,
        ];
        let rare = [
            Operation::Disable,
            Operation::Stop,
            Operation::Repair,
            Operation::Freeze,
            Operation::Lock,
        ];
        let wish = if self.one_in(4) { self.pick(&rare) } else { self.pick(&usual) }.unwrap();
        let ticket = Ticket { node: from, number: self.clock };
        self.send(from, Command::Ask(Request { ticket, service, wish, at: 0 }));
    }

    fn step(&mut self) {
        self.clock += 1;
        match self.below(200) {
            0..=2 => self.configure(4),
            3..=5 => self.change_view(),
            6 if self.one_in(3) => {
                let id = self.node();
                self.send(id, Command::Leave { at: 0 });
            }
            7 => {
                let (node, in_vain) = (self.node(), self.one_in(2));
                let spared = self.services.nodes().get(&node).map_or(0, |node| node.spared);
                self.send(
                    1,
                    Command::Spared { node, spared, words: String::new(), in_vain, at: 0 },
                );
            }
            8..=27 => self.repair(),
            28..=49 => self.request(),
            _ => self.finish_job(),
        }
        // Events record their time, so the state shows the step of every transition.
        if self.clock.is_multiple_of(100) {
            let (services, members) = (&self.services, [1, 2]);
            let explain = |name: &String| services.explain(name, &members);
            let explained: Vec<_> = services.services().keys().map(explain).collect();
            let fencing = members.map(|id| (services.awaits(id), services.to_fence(id)));
            self.observe(&serde_json::to_string(&(services, explained, fencing)).unwrap());
        }
    }
}

fn digest(seed: u64) -> u64 {
    let mut history = History {
        random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15),
        digest: 0xcbf2_9ce4_8422_2325,
        services: Services::default(),
        policy: ClusterPolicy::default(),
        nodes: 3,
        present: BTreeMap::new(),
        clock: 0,
    };
    if history.one_in(3) {
        (history.nodes, history.policy.contest) = (2, true);
    }
    history.present = (1..=history.nodes).map(|id| (id, 1)).collect();
    history.services.on_rules(2);
    history.services.on_view(history.present.clone());
    history.configure(1);
    (0..STEPS).for_each(|_| history.step());
    history.digest
}

fn batch(number: u64) -> u64 {
    (number * BATCH..(number + 1) * BATCH).map(digest).fold(0, u64::wrapping_add)
}

#[test]
fn random_histories_end_as_in_release_0_3() {
    let histories = std::env::var("HISTORIES").map_or(0, |text| text.parse().unwrap());
    let batches = (histories / BATCH).max(u64::try_from(DIGESTS.len()).unwrap());
    let digests: Vec<u64> = (0..batches).map(batch).collect();
    println!("{digests:x?}");
    assert_eq!(digests[..DIGESTS.len()], DIGESTS);
}

#[test]
fn the_histories_reveal_gaps_in_the_worklist() {
    for bug in ["DependentsSkipped", "CompetitorsSkipped"] {
        runtime::planted::plant(Some(bug));
        assert!((0..).zip(DIGESTS).any(|(number, digest)| batch(number) != digest), "{bug}");
    }
}
