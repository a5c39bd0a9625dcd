//! Predicts the effect of a change on each service.
//!
//! The change is applied to a copy of the state machine of `rgmanager`, and all jobs that follow
//! are assumed to succeed. Failover domains, dependencies, colocation and clones therefore count
//! exactly as they will in the cluster. A probe that is already pending is assumed to hang, and
//! a secondary that still starts is assumed not to be ready before the first change.

use std::collections::BTreeSet;
use std::fmt;

use confdb::load::Configuration;
use resources::{Plan, Types};

pub use crate::machine::jobs;
use crate::machine::{
    Code, Command, Done, Goal, Job, LocalState, Operation, Outcome, Phase, Request, Services,
    Ticket,
};
use crate::policy::ClusterPolicy;
use crate::shell::control::ServiceView;

/// Limit of the rounds of jobs for each service. A move needs two, and each round advances at least
/// one service.
const MAX_ROUNDS: usize = 8;

/// A change of the cluster. Nodes are given by their ids.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Change {
    /// The resource manager of a node stops.
    Leave(u32),
    /// A node is fenced.
    Fence(u32),
    Standby(u32, bool),
    Maintenance(bool),
    /// Another configuration becomes active.
    Configure(Box<ClusterPolicy>),
    /// An operator changes the service with this full name.
    Operate(String, Operation),
}

/// The policy that the resource managers derive from a configuration.
#[must_use]
pub fn policy(conf: &Configuration) -> ClusterPolicy {
    let Configuration { tree, cluster, .. } = conf;
    let nodes: Vec<_> = cluster.nodes.iter().map(|it| (it.id.get(), it.name.clone())).collect();
    let policy = crate::shell::cluster_policy(tree, &Plan::read(tree, &Types::new()), &nodes);
    let version = cluster.config_version.into();
    ClusterPolicy { version, contest: cluster.voting.two_node, ..policy }
}

/// The effect of a change on one service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Effect {
    /// Full name of the service.
    pub service: String,
    /// Name of the node where the service runs before the change, or else where it starts.
    pub node: String,
    pub kind: EffectKind,
}

#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum EffectKind {
    Starts,
    Restarts,
    /// The service stops, and starts on this node.
    Moves(String),
    /// The service stops as requested: it is disabled or removed, or an instance of a clone whose
    /// node is out of service.
    Stops,
    /// The service stops although it should run, for this reason.
    Stranded(String),
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, node, kind } = self;
        match kind {
            EffectKind::Starts => write!(f, "{service} starts on {node}"),
            EffectKind::Restarts => write!(f, "{service} restarts on {node}"),
            EffectKind::Moves(to) => write!(f, "{service} moves from {node} to {to}"),
            EffectKind::Stops => write!(f, "{service} stops on {node}"),
            EffectKind::Stranded(why) => write!(f, "{service} would stop, because {why}"),
        }
    }
}

/// The predicted result of changes.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Forecast {
    /// Effects in the order of the names. Other services keep their state.
    pub effects: Vec<Effect>,
    /// The first [`Change::Operate`] that would fail: its service and the reply.
    pub refusal: Option<(String, Code)>,
    /// The state afterwards.
    pub after: ServiceView,
}

impl Forecast {
    /// The effects that stop a service although it should run.
    pub fn stranded(&self) -> impl Iterator<Item = &Effect> {
        self.effects.iter().filter(|it| matches!(it.kind, EffectKind::Stranded(_)))
    }
}

/// Predicts the effects of changes that are made one after the other.
#[must_use]
pub fn forecast(view: &ServiceView, changes: &[Change]) -> Forecast {
    let pending = jobs(&view.services).into_iter().filter(|(_, _, job, _)| *job == Job::Look);
    let hanging = pending.map(|(node, service, ..)| (node, service)).collect();
    let mut services = view.services.clone();
    let mut late = services.absent_secondaries();
    complete_jobs(&mut services, &hanging, &late);
    let before = services.clone();
    let mut refusal = None;
    // No node has the id 0, but the view may be the result of another forecast.
    let tickets = (0..).map(|number| Ticket { node: 0, number }).filter(|it| !before.knows(*it));
    // Each round of jobs reads all services. Stops do not compete, so they share their rounds.
    let groups = changes.chunk_by(|one, other| stopped(one).and(stopped(other)).is_some());
    for (group, ticket) in groups.zip(tickets) {
        let [change] = group else {
            let refused = services.assume_stops(group.iter().filter_map(stopped));
            refusal = refusal.or(refused);
            complete_jobs(&mut services, &hanging, &late);
            continue;
        };
        apply(&mut services, view.me, change, ticket);
        complete_jobs(&mut services, &hanging, &late);
        if !std::mem::take(&mut late).is_empty() {
            complete_jobs(&mut services, &hanging, &late);
        }
        if let (Change::Operate(service, _), Some(reply)) = (change, services.reply(ticket))
            && !matches!(reply.code, Code::Success | Code::Runs)
            && !services.is_due_later(service)
        {
            refusal.get_or_insert((service.clone(), reply.code));
        }
    }
    let after = ServiceView { services, ..view.clone() };
    let names: BTreeSet<&String> =
        before.services().keys().chain(after.services.services().keys()).collect();
    let effects = names.into_iter().filter_map(|name| effect(name, &before, &after)).collect();
    Forecast { effects, refusal, after }
}

impl Services {
    /// The state when all jobs have succeeded. Unlike a forecast, it assumes that pending probes
    /// end.
    #[must_use]
    pub fn after_all_jobs(&self) -> Self {
        let mut after = self.clone();
        complete_jobs(&mut after, &BTreeSet::new(), &self.absent_secondaries());
        after
    }
}

/// The service that a change stops.
const fn stopped(change: &Change) -> Option<&String> {
    if let Change::Operate(name, Operation::Stop) = change { Some(name) } else { None }
}

fn apply(services: &mut Services, me: u32, change: &Change, ticket: Ticket) {
    let at = services.services().values().map(|it| it.since).max().unwrap_or_default();
    let configure = |services: &mut Services, policy: ClusterPolicy| {
        let version = policy.version.max(services.policies().version);
        let policy = Box::new(ClusterPolicy { version, ..policy });
        services.on_command(me, Command::Configure(policy, at));
    };
    match change {
        Change::Leave(node) => services.on_command(*node, Command::Leave { at }),
        Change::Fence(node) => {
            let boot = services.nodes().get(node).map(|it| it.boot.clone()).unwrap_or_default();
            services.lose(*node);
            let how = "it was fenced".to_owned();
            services.on_command(me, Command::Off { node: *node, boot, how, at });
        }
        Change::Standby(node, on) => {
            let mut policy = services.policies().clone();
            policy.nodes.entry(*node).and_modify(|node| node.standby = *on);
            configure(services, policy);
        }
        Change::Maintenance(on) => {
            configure(services, ClusterPolicy { maintenance: *on, ..services.policies().clone() });
        }
        Change::Configure(policy) => configure(services, (**policy).clone()),
        Change::Operate(service, wish) => {
            let request = Request { ticket, service: service.clone(), wish: *wish, at };
            services.on_command(me, Command::Ask(request));
        }
    }
}

/// Whether the manager of a node still probes services. Until then, it cannot start them.
#[must_use]
pub fn is_probing(services: &Services, node: &str) -> bool {
    let is_there = |id: u32| services.policies().name(id) == node;
    jobs(services).iter().any(|(id, _, job, _)| *job == Job::Look && is_there(*id))
}

/// Lets all jobs succeed, except the `hanging` probes. No primary confirms the `late` secondaries.
fn complete_jobs(
    services: &mut Services,
    hanging: &BTreeSet<(u32, String)>,
    late: &BTreeSet<(String, u32)>,
) {
    for _ in 0..=MAX_ROUNDS * services.services().len() {
        services.assume_reports(late);
        let has_released = services.assume_releases();
        let mut due = jobs(services);
        due.retain(|(node, name, job, _)| {
            *job != Job::Look || !hanging.contains(&(*node, name.clone()))
        });
        if due.is_empty() && !has_released {
            return;
        }
        for (node, service, job, generation) in due {
            let Some(record) = services.services().get(&service) else { continue };
            // The checks of the maintenance mode have found that it has stopped.
            let has_stopped = record.stopped && record.owner == Some(node);
            let runs = record.local_states.get(&node) == Some(&LocalState::Runs) && !has_stopped;
            let result = match job {
                Job::Start => Outcome::Started,
                Job::Stop => Outcome::Stopped,
                Job::Look | Job::Watch if runs => Outcome::Runs,
                Job::Look | Job::Watch => Outcome::Absent,
            };
            let done = Done { service, generation, result, at: record.since };
            services.on_command(node, Command::Done(done));
        }
    }
}

fn effect(name: &str, before: &Services, after: &ServiceView) -> Option<Effect> {
    let running = |services: &Services| {
        let record = services.services().get(name).filter(|it| it.phase == Phase::Started)?;
        Some((record.owner.filter(|id| after.members.contains(id))?, record.generation))
    };
    let named = |id: u32| after.services.policies().name(id);
    let (node, kind) = match (running(before), running(&after.services)) {
        (old, new) if old == new => return None,
        (None, new) => (named(new?.0), EffectKind::Starts),
        (Some((old, _)), new) => {
            let kind = match new {
                Some((new, _)) if new == old => EffectKind::Restarts,
                Some((new, _)) => EffectKind::Moves(named(new)),
                None => stop(name, old, after),
            };
            (before.policies().name(old), kind)
        }
    };
    Some(Effect { service: name.to_owned(), node, kind })
}

/// Classifies the stop of a service that ran on `node`.
fn stop(name: &str, node: u32, after: &ServiceView) -> EffectKind {
    let (services, policies) = (&after.services, after.services.policies());
    let is_wanted = services.services().get(name).is_some_and(|it| it.goal == Goal::Run);
    let Some(policy) = policies.services.get(name) else { return EffectKind::Stops };
    if !is_wanted || policies.clone_of(name).is_some() {
        return EffectKind::Stops;
    }
    let runs = |needed: &str| {
        let own = services.services().get_key_value(needed);
        own.into_iter().chain(services.instances(needed)).any(|(_, it)| it.phase == Phase::Started)
    };
    if let Some(needed) = policy.needed().find(|needed| !runs(needed)) {
        return EffectKind::Stranded(format!("it needs {needed}, which does not run there then"));
    }
    let explained = after.explain(name);
    let others = explained.nodes.iter().filter(|(other, _)| *other != policies.name(node));
    if others.clone().any(|(_, why)| why.is_empty()) {
        return EffectKind::Stranded(format!("it would wait for {}", explained.waits));
    }
    let reasons: Vec<String> = others.map(|(other, why)| format!("{other}: {why}")).collect();
    EffectKind::Stranded(format!("no other node can run it ({})", reasons.join("; ")))
}
