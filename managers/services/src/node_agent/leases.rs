//! The part of a node in the failover by leases: reports lapses and guarded services, and delays
//! stops after which no node could start.

use std::collections::BTreeSet;

use lease::view::View;

use super::NodeAgent;
use crate::machine::leases::Guarded;
use crate::machine::{Command, Goal, Job, Phase, Services};

/// The knowledge of the shell about leases.
#[derive(Clone, Debug, Default)]
pub struct LeaseFacts {
    /// The view of `fenced`; without a majority if it is outdated.
    pub view: View,
    /// The guarded services that this node has stored.
    pub stored: Guarded,
    /// The leased services whose present definition is applied here.
    pub applied: BTreeSet<String>,
    /// Whether the managers of all members have had time to start.
    pub is_settled: bool,
}

impl NodeAgent {
    /// Sets the facts for the next steps.
    pub fn set_leases(&mut self, facts: LeaseFacts) {
        self.leases = facts;
    }

    /// Whether this node has the configuration of the state. A later one may end a lease.
    fn is_current(&self, services: &Services) -> bool {
        self.reads == 0 && self.policies.version == services.policies().version
    }

    pub(super) fn report_guarded(&self, services: &Services) -> Option<Command> {
        let is_applied =
            |name: &str| self.is_current(services) && self.leases.applied.contains(name);
        let missing = services.missing_guarded(self.me, &self.leases.stored, is_applied);
        (!missing.services.is_empty()).then_some(Command::Guarded(missing))
    }

    pub(super) fn report_lapses(&self, services: &Services) -> Vec<Command> {
        let LeaseFacts { view, is_settled, .. } = &self.leases;
        let lapse = |(name, node, leases): (&str, u32, &BTreeSet<String>)| {
            let service = services.services().get(name)?;
            let has_lapsed =
                leases.iter().all(|it| view.lapse(node, it).is_some_and(|at| at <= view.at));
            // A node that has just booted may be the preferred one.
            let is_starting = !service.local_states.contains_key(&node)
                && view.peers.get(&node).is_some_and(|it| it.listed.is_some())
                && !is_settled;
            let (service, generation) = (name.to_owned(), service.generation);
            (has_lapsed && !is_starting).then_some(Command::Lapsed {
                service,
                node,
                generation,
                at: 0,
            })
        };
        services.awaited_leases().filter(|_| self.is_current(services)).filter_map(lapse).collect()
    }

    /// Whether a job has to wait: a start for the leased definition, and the stop of a healthy
    /// service until its leases can be taken again.
    pub(super) fn awaits_lease(&self, services: &Services, name: &str, job: Job) -> bool {
        let Some(service) = services.services().get(name).filter(|_| services.is_leased(name))
        else {
            return false;
        };
        let view = &self.leases.view;
        match job {
            Job::Start => self.policies.services.get(name).is_some_and(|it| it.leases.is_empty()),
            Job::Stop => {
                (service.phase, service.goal) == (Phase::Stopping, Goal::Run)
                    && service.ran
                    && !service.recovers
                    && view.is_blocked()
            }
            Job::Look | Job::Watch => false,
        }
    }
}
