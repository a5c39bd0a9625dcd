//! Runs `rgmanager` on each simulated host, with the fencing proofs that it gets from `fenced`.

use runtime::replica::Standing;
use services::machine::{LocalState, Operation, Phase, Request, Services, Ticket};
use services::node_agent::{Action, Input, NodeAgent};
use services::proof::{lost, proofs, unguarded};
use services::{Message, Promotions};

use crate::devices::Caller;
use crate::hosts::NEVER;
use crate::world::World;

/// Time after a membership change until the member list is settled, in milliseconds. The daemon
/// uses the same value.
pub(crate) const SETTLED: u64 = 10_000;
const GUARD_AGAIN: u64 = 2000;

/// Time within which a host without quorum must begin to stop its services, in milliseconds.
const BOUND: u64 = 20_000;

impl World {
    pub(crate) fn start_manager(&mut self, id: u32) {
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("it exists");
        let first = !std::mem::replace(&mut host.marked, true);
        let mut node_agent = NodeAgent::new(id, host.boot.to_string(), now + 1, first);
        node_agent.inherit_claims(host.claims.clone());
        if let Some(database) = &self.database {
            Promotions::attach(&mut node_agent, database.records(id));
        }
        (host.manager.node_agent, host.manager.leaving, host.lost) =
            (Some(node_agent), false, None);
        if let Some(fenced) = &mut host.fenced.node_agent {
            fenced.set_weight(1);
        }
        self.services.join(now, id);
        self.log(format_args!("the manager of host {id} starts"));
        self.read_at_start(id);
    }

    fn standing(&self, id: u32) -> Standing {
        let quorate = self.ring_of(id).acts && self.is_member(id);
        if quorate { self.services.managers[&id].standing } else { Standing::Lost }
    }

    /// Returns the services as this host sees them, if it is quorate.
    pub(crate) fn known(&self, id: u32) -> Option<&Services> {
        let manager = self.services.managers.get(&id)?;
        (manager.standing == Standing::Acting).then_some(&*manager.copy)
    }

    pub(crate) fn step_manager(&mut self, id: u32, input: Input) {
        let (now, time) = (self.now, self.time());
        if !self.services.managers.contains_key(&id) || !self.hosts[&id].manages(now) {
            return;
        }
        let standing = self.standing(id);
        self.report_veto(id);
        self.report_witness(id);
        self.exchange_with_register(id);
        let host = self.hosts.get_mut(&id).expect("it exists");
        if let Some(missed) = &mut host.stalled {
            missed.extend(Some(input).filter(|it| !matches!(it, Input::Nothing)));
            return;
        }
        let Some(node_agent) = &mut host.manager.node_agent else { return };
        if standing != Standing::Lost {
            host.lost = None;
        } else if host.lost.is_none() {
            host.lost = Some(now);
            host.stopped.clear();
        }
        let copy = &self.services.managers[&id].copy;
        let actions = node_agent.step(time, copy, standing, input);
        if host.claims != *node_agent.claims() {
            host.claims.clone_from(node_agent.claims());
        }
        self.flush_promotions(id);
        self.exchange_with_register(id);
        for action in actions {
            match action {
                Action::Send(command) => {
                    if !matches!(command, services::machine::Command::Configure(..)) {
                        self.log(format_args!("manager {id} says {command:?}"));
                    }
                    let at = now + self.rng.u64(1..200);
                    self.services.send(id, at, &Message::Command(command));
                }
                Action::Run { service, job } => self.run(id, &service, job),
                Action::Abort(service) => {
                    let host = self.hosts.get_mut(&id).expect("it exists");
                    host.agents.retain(|agent| agent.service != service);
                }
                Action::Fence(node) => self.fence(id, node, Caller::Manager, None),
            }
        }
        self.fences_of(id);
        self.end_if_done(id);
    }

    /// Passes the result of `fence_node` to a resource manager.
    pub(crate) fn fenced_for(&mut self, id: u32, node: u32, failure: Option<String>) {
        self.step_manager(id, Input::Fenced { node, failure });
    }

    /// Ends a `fence_node` whose devices have reported success. It fails if the node `stays`.
    pub(crate) fn switched_for(&mut self, id: u32, node: u32, stays: bool) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        if let Some(node_agent) = &mut host.manager.node_agent {
            services::set_fenced_in_vain(node_agent, node, stays);
        }
        self.fenced_for(id, node, stays.then(|| fence::domain::STILL_MEMBER.to_owned()));
    }

    /// Exchanges proofs, node weights and guard requests between `rgmanager` and `fenced` on a
    /// host.
    pub(crate) fn fences_of(&mut self, id: u32) {
        let now = self.now;
        let Some(copy) = self.services.managers.get(&id).map(|manager| &*manager.copy) else {
            return;
        };
        let host = &self.hosts[&id];
        if host.stalled.is_some() {
            return;
        }
        let domain = self.domain(id).filter(|_| !self.distrusts_fenced(id));
        let domain_since = domain.map(|_| host.domain_since.unwrap_or(now));
        let settled = host.domain_since.is_some() && now >= host.settles_at();
        let (found, nodes, gone) = match domain {
            Some(domain) => (proofs(domain, copy, settled), unguarded(domain, copy), lost(domain)),
            None => Default::default(),
        };
        let known = domain.and_then(|domain| domain.nodes().get(&id));
        let known = known.map(|node| (node.weight, node.weighed));
        let acts = self.standing(id) == Standing::Acting;
        let listens = !self.fenced_hangs(id);
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.domain_since = domain_since;
        let Some(node_agent) = &mut host.manager.node_agent else { return };
        node_agent.set_lost_nodes(gone);
        let weight = node_agent.weight();
        let reweighed = listens && known.is_some_and(|known| known != (weight, true));
        if let Some(fenced) = host.fenced.node_agent.as_mut().filter(|_| reweighed) {
            fenced.set_weight(weight);
        }
        let guards = listens && acts && !nodes.is_empty() && now >= host.guards;
        if guards {
            host.guards = now + GUARD_AGAIN;
        }
        let changed = found != host.proofs;
        host.proofs.clone_from(&found);
        if reweighed {
            self.step_fenced(id, fence::node_agent::Input::Nothing);
        }
        for (node, boot) in nodes.into_iter().filter(|_| guards) {
            self.guard(id, node, boot);
        }
        if changed {
            self.log(format_args!("manager {id} knows {found:?}"));
            self.step_manager(id, Input::Proven(found));
        }
    }

    /// Sends the request of the manager on host `by` that the domain guards a node.
    fn guard(&mut self, by: u32, node: u32, boot: String) {
        // The two cases in which the manual announces a second fencing.
        let is_late = |known: &&fence::domain::Node| {
            if known.boot == boot {
                known.work.is_some() && known.is_safe() && !known.is_stopped()
            } else {
                known.victim.is_some() || known.is_stopped()
            }
        };
        let known = self.domain(by).and_then(|domain| domain.nodes().get(&node));
        if let Some(known) = known.filter(|_| !boot.is_empty()).filter(is_late) {
            let next = known.incarnation + 1;
            self.hosts.get_mut(&node).expect("it exists").late_incarnation = Some(next);
        }
        self.send_fence(by, &fence::domain::Command::Guard { node, boot });
    }

    fn end_if_done(&mut self, id: u32) {
        let Some(manager) = self.services.managers.get(&id) else { return };
        let standing = self.standing(id);
        let host = &self.hosts[&id];
        let Some(node_agent) = host.manager.node_agent.as_ref().filter(|_| host.manager.leaving)
        else {
            return;
        };
        if node_agent.is_done(&manager.copy, standing) {
            let idle = node_agent.weight() == 0;
            self.expect_idle(id);
            let host = self.hosts.get_mut(&id).expect("it exists");
            host.marked &= !idle;
            self.end_manager(id, NEVER);
        }
    }

    /// Requires that a manager has stopped its services before it ends, except frozen and failed
    /// ones.
    fn expect_idle(&self, id: u32) {
        let (Some(copy), host) = (self.known(id), &self.hosts[&id]) else { return };
        let left = |name: &&String| {
            let excused = copy.services().get(*name).map_or_else(
                // Other nodes have no record of this service, and the manager has tried to stop it.
                || host.stopped.contains(*name),
                |it| {
                    let is_stuck = matches!(it.local_states.get(&id), Some(LocalState::Stuck(_)));
                    copy.is_held(name) || it.phase == Phase::Failed || is_stuck
                },
            );
            !excused && !host.strays.contains(*name)
        };
        let left = host.running.keys().find(left);
        self.require(left.is_none(), format_args!("the manager of {id} ends before {left:?}"));
    }

    /// Requires that a host without quorum stops its services.
    pub(crate) fn expect_stops(&self) {
        for (id, host) in &self.hosts {
            let Some(lost) = host.lost.filter(|_| host.manages(self.now)) else { continue };
            let Some(manager) = self.services.managers.get(id) else { continue };
            if self.now <= lost.max(host.paused) + BOUND {
                continue;
            }
            let frozen = |name: &String| manager.copy.is_held(name);
            let mut left = host.running.keys().filter(|name| {
                let ours = self.policies.services.contains_key(*name);
                ours && !host.stopped.contains(*name) && !frozen(name)
            });
            let left = left.next();
            self.require(left.is_none(), format_args!("{id} runs {left:?} without quorum"));
        }
    }

    /// Sends a request of an operator to a manager.
    pub(crate) fn request(&mut self, id: u32, service: &str, wish: Operation) {
        self.requests += 1;
        if wish == Operation::Lock {
            self.hosts.get_mut(&id).expect("it exists").locked = self.now;
        }
        self.log(format_args!("host {id} is asked for {service}: {wish:?}"));
        let ticket = Ticket { node: id, number: self.requests };
        let request = Request { ticket, service: service.to_owned(), wish, at: 0 };
        if let Some(copy) = self.known(id) {
            let known = copy.services().get(service);
            let runs = known.is_some_and(|it| it.phase == Phase::Started);
            self.ledger.requested(service, wish, runs, self.now);
        }
        self.step_manager(id, Input::Request(request));
    }
}
