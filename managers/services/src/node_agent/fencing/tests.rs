use std::collections::BTreeMap;
use std::time::Duration;

use runtime::now::Now;

use super::super::{Action, Input, NodeAgent, Standing};
use crate::machine::{Command, Done, Outcome, Services};
use crate::policy::{ClusterPolicy, NodePolicy, Policy};

const WWW: &str = "service:www";

/// Nodes whose service has failed to stop on node 1, and the agents of the others.
struct Cluster {
    services: Services,
    agents: BTreeMap<u32, NodeAgent>,
    now: Duration,
}

impl Cluster {
    fn new(nodes: u32) -> Self {
        let policy =
            |id: u32| NodePolicy { name: format!("iscsi{id}"), fenced: true, standby: false };
        let policies = ClusterPolicy {
            version: 1,
            nodes: (1..=nodes).map(|id| (id, policy(id))).collect(),
            services: BTreeMap::from([(WWW.to_owned(), Policy::default())]),
            ..ClusterPolicy::default()
        };
        let mut services = Services::default();
        services.on_view((1..=nodes).map(|id| (id, 10 * id)));
        services.on_command(1, Command::Configure(Box::new(policies), 1));
        let done = |services: &mut Services, id: u32, result: Outcome| {
            let generation = services.services()[WWW].generation;
            let done = Done { service: WWW.to_owned(), generation, result, at: 1 };
            services.on_command(id, Command::Done(done));
        };
        for id in 1..=nodes {
            let boot = "boot".to_owned();
            services.on_command(id, Command::Arrive { boot, arrival: 1, first: true, at: 1 });
            done(&mut services, id, Outcome::Absent);
        }
        let busy = || "the disk is busy".to_owned();
        for result in [Outcome::Started, Outcome::Broken(busy()), Outcome::NotStopped(busy())] {
            done(&mut services, 1, result);
        }
        let agent = |id| (id, NodeAgent::new(id, "boot".to_owned(), 1, true));
        Self { services, agents: (2..=nodes).map(agent).collect(), now: Duration::ZERO }
    }

    /// Passes an input to an agent and delivers its commands. Returns whether it begins to fence.
    fn step(&mut self, id: u32, input: Input) -> bool {
        self.now += Duration::from_millis(1);
        let now = Now { elapsed: self.now, unix: 1 };
        let agent = self.agents.get_mut(&id).expect("it is one of the others");
        let actions = agent.step(now, &self.services, Standing::Acting, input);
        let fences = actions.iter().any(|action| matches!(action, Action::Fence(1)));
        for action in actions {
            if let Action::Send(command) = action {
                self.services.on_command(id, command);
            }
        }
        fences
    }

    fn is_done(&self, id: u32) -> bool {
        self.agents[&id].is_done(&self.services, Standing::Acting)
    }
}

/// Otherwise the next node would fence the host while the agents of this one are still running.
#[test]
fn a_manager_ends_after_its_fencing() {
    let mut cluster = Cluster::new(2);
    assert!(cluster.step(2, Input::Nothing));
    cluster.agents.get_mut(&2).expect("it is there").leave();
    for _ in 0..3 {
        cluster.step(2, Input::Nothing);
    }
    assert!(!cluster.is_done(2));
    cluster.step(2, Input::Fenced { node: 1, failure: None });
    assert!(cluster.is_done(2));
}

/// The device refuses immediately.
#[test]
fn all_nodes_pause_after_each_has_failed_to_fence() {
    let mut cluster = Cluster::new(3);
    let mut attempts = Vec::new();
    while cluster.now < Duration::from_secs(15) {
        for id in [2, 3] {
            if cluster.step(id, Input::Nothing) {
                attempts.push((id, cluster.now.as_secs()));
                // The other manager handles its own events in the meantime.
                cluster.step(5 - id, Input::Nothing);
                let failure = Some("refused".to_owned());
                cluster.step(id, Input::Fenced { node: 1, failure });
            }
        }
    }
    assert_eq!(attempts, [(2, 0), (3, 0), (2, 10), (3, 10)]);
}

#[test]
fn the_words_of_an_agent_do_not_decide_whether_a_device_is_blamed() {
    for (words, in_vain) in [(fence::domain::STILL_MEMBER, false), ("other words", true)] {
        let mut cluster = Cluster::new(2);
        assert!(cluster.step(2, Input::Nothing));
        let agent = cluster.agents.get_mut(&2).expect("it is there");
        super::set_fenced_in_vain(agent, 1, in_vain);
        agent.fencing.ended(cluster.now, 1, Some(words.to_owned()));
        assert_eq!(agent.fencing.failures[&1].in_vain, in_vain, "{words}");
    }
}
