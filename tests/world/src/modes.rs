//! Operators turn standby and the maintenance mode on and off.

use services::machine::{Job, Services};
use services::policy::ClusterPolicy;

use crate::world::World;

impl World {
    /// Turns the maintenance mode, or the standby of a node, on or off.
    pub(crate) fn change_modes(&mut self) {
        let mut policies = self.policies.clone();
        let nodes = u32::try_from(self.hosts.len()).expect("they are few");
        if self.rng.u32(0..3) == 0 {
            policies.maintenance = !policies.maintenance;
        } else {
            let node = self.rng.u32(1..=nodes);
            let node = policies.nodes.get_mut(&node).expect("it is configured");
            node.standby = !node.standby;
        }
        self.set_modes(policies);
    }

    /// Turns off all modes, as an operator does in the end.
    pub(crate) fn end_modes(&mut self) {
        let mut policies = ClusterPolicy { maintenance: false, ..self.policies.clone() };
        policies.nodes.values_mut().for_each(|node| node.standby = false);
        if policies != self.policies {
            self.set_modes(policies);
        }
    }

    fn set_modes(&mut self, policies: ClusterPolicy) {
        self.policies = ClusterPolicy { version: self.policies.version + 1, ..policies };
        let standby =
            self.policies.nodes.iter().filter(|(_, node)| node.standby).map(|(id, _)| *id);
        let standby: Vec<u32> = standby.collect();
        self.log(format_args!("maintenance: {}, standby: {standby:?}", self.policies.maintenance));
        self.ledger.configured(&self.policies, self.now);
    }

    /// Requires that a start or stop that begins now respects the modes in this state.
    pub(crate) fn respects_modes(&self, copy: &Services, service: &str, id: u32, job: Job) {
        let policies = copy.policies();
        let touches = matches!(job, Job::Start | Job::Stop);
        self.require(
            !(policies.maintenance && touches),
            format_args!("{service} on {id}: it is touched in maintenance mode"),
        );
        self.require(
            !(policies.is_standby(id) && job == Job::Start),
            format_args!("{service} on {id}: it starts on a node in standby"),
        );
    }
}
