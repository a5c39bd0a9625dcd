//! The states that plans wait for. An unknown state never satisfies one.
//!
//! A wait for services fails as soon as `rgmanager` has no job left that could start them.

use std::collections::BTreeSet;
use std::fmt;

use client::NodeState;
use control::forecast::jobs;
use control::{
    CheckOutcome, Facts, Goal, Job, Phase, Routing, ServiceRecord, ServiceView, Unknown,
};
use serde::{Deserialize, Serialize};

use super::doubt::{Doubt, Doubts};
use super::finding::list;
use super::live::{describe, is_due, is_running, parts, progress, reason};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    /// `rgmanager` uses the active version of the configuration.
    Applied,
    /// None of these services is probed, started or stopped. Without names, this applies to all.
    Settled(Vec<String>),
    /// Like [`Self::Settled`], and none of their resources is being changed.
    AtRest(Vec<String>),
    /// Each primary could fail over: no instance starts or stops, and all that run are confirmed.
    SecondariesReady,
    /// A copy of this database can take over.
    HasSuccessor(String),
    /// No service is left on a node, and the `moving` ones run again.
    Moved {
        node: String,
        moving: Vec<String>,
        /// Whether its resource manager has to end, too.
        leaves: bool,
    },
    /// No copy that could not be stopped is recorded for a node.
    NoCopyOn(String),
    /// No service waits for the proof that the node with this id and name has stopped.
    Proven(u32, String),
    /// No node may still run a removed service or clone.
    NoRemains(String),
    /// These services and clones run, unless they are disabled.
    Running(Vec<String>),
    /// These services run after a maintenance or a freeze, and pass their checks.
    Resumed {
        names: Vec<String>,
        /// Those whose checks need not pass, because they did not before the command.
        failing: Vec<String>,
    },
    /// A service runs on a node.
    RunsOn(String, String),
    /// All services run that should.
    AllRunning,
    /// `rgmanager` runs on these nodes, and has probed their services.
    Managed(Vec<String>),
    /// A node is a member of the quorate cluster.
    Member(String),
    Gone(String),
}

/// Why a condition does not hold.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Unmet {
    Pending(String),
    /// Waiting would not help.
    Failed(String),
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied => f.write_str("rgmanager applies it"),
            Self::Settled(_) | Self::AtRest(_) => f.write_str("no service is starting or stopping"),
            Self::SecondariesReady => f.write_str("the secondaries are ready"),
            Self::HasSuccessor(service) => write!(f, "{service} can fail over"),
            Self::Moved { node, .. } => write!(f, "the services of {node} have moved"),
            Self::Running(_) | Self::Resumed { .. } | Self::AllRunning => {
                f.write_str("the services run")
            }
            Self::RunsOn(service, node) => write!(f, "{service} runs on {node}"),
            Self::NoCopyOn(node) | Self::Proven(_, node) => {
                write!(f, "rgmanager knows that {node} has stopped")
            }
            Self::NoRemains(service) => write!(f, "no copy of {service} runs"),
            Self::Managed(nodes) => write!(f, "rgmanager runs on {}", list(nodes)),
            Self::Member(node) => write!(f, "{node} is a member"),
            Self::Gone(node) => write!(f, "{node} has left"),
        }
    }
}

fn pending_if(is_pending: bool, why: impl Into<String>) -> Result<(), Unmet> {
    if is_pending { Err(Unmet::Pending(why.into())) } else { Ok(()) }
}

impl Condition {
    pub(super) fn check(&self, facts: &Facts) -> Result<(), Unmet> {
        let is_member = |name: &String| {
            let mut nodes = facts.picture.nodes.iter();
            nodes.any(|node| node.name == *name && node.state == NodeState::Member)
        };
        let quorum = &facts.picture.status.quorum;
        let view =
            || facts.services.as_ref().map_err(|why| Unmet::Pending(format!("rgmanager {why}")));
        match self {
            Self::Member(node) => {
                pending_if(!is_member(node), format!("{node} to become a member"))?;
                pending_if(!quorum.quorate, format!("quorum ({})", quorum.why))
            }
            Self::Gone(node) => pending_if(is_member(node), format!("{node} to leave")),
            // The next step waits for the unit of the node.
            Self::Moved { leaves: true, .. } if facts.services == Err(Unknown::NotRunning) => {
                Ok(())
            }
            Self::Moved { node, moving, leaves } => {
                moved(view()?, node, *leaves)?;
                running(facts, view()?, moving)
            }
            Self::NoCopyOn(node) => pending_if(has_stuck_copy(view()?, node), "the proof"),
            Self::Proven(id, _) => pending_if(view()?.services.awaits(*id), "the proof"),
            Self::NoRemains(service) => no_remains(view()?, service),
            Self::Applied => applied(facts, view()?),
            Self::Settled(names) => settled(facts, view()?, names),
            Self::AtRest(names) => at_rest(facts, view()?, names),
            Self::SecondariesReady => {
                let view = view()?;
                current(facts, view)?;
                let unsettled = view.services.unsettled();
                pending_if(view.acting && !unsettled.is_empty(), list(&unsettled))
            }
            Self::HasSuccessor(service) => {
                let view = view()?;
                let successor = view.services.database(service).and_then(|it| it.successor());
                pending_if(successor.is_none(), control::copy_lines(view, service).join("; "))
            }
            Self::Running(names) => running(facts, view()?, names),
            Self::Resumed { names, failing } => resumed(facts, view()?, names, failing),
            Self::RunsOn(service, node) => runs_on(facts, view()?, service, node),
            Self::AllRunning => {
                let view = view()?;
                applied(facts, view)?;
                let all = view.services.services().keys().cloned();
                running(facts, view, &all.collect::<Vec<_>>())
            }
            Self::Managed(nodes) => {
                let view = view()?;
                let late = nodes.iter().find(|node| !is_managed(view, node));
                let hint = |it| format!("on {}: systemctl status rgmanager", text::quote(it));
                late.map_or(Ok(()), |node| Err(Unmet::Pending(hint(node))))?;
                let is_probing =
                    |node: &&String| control::forecast::is_probing(&view.services, node);
                let probing: Vec<String> = nodes.iter().filter(is_probing).cloned().collect();
                pending_if(!probing.is_empty(), format!("the probes on {}", list(&probing)))
            }
        }
    }
}

fn applied(facts: &Facts, view: &ServiceView) -> Result<(), Unmet> {
    let is_old = view.services.policies().version < facts.picture.status.config_version;
    pending_if(is_old, "rgmanager reads the new configuration")
}

fn is_managed(view: &ServiceView, node: &str) -> bool {
    let has_arrived = |id: &u32| view.services.nodes().get(id).is_some_and(|it| it.here);
    view.services.present().filter(has_arrived).any(|id| view.services.policies().name(id) == node)
}

/// A quorate manager that does not act waits for another one, and its state may be outdated.
fn current(facts: &Facts, view: &ServiceView) -> Result<(), Unmet> {
    let waits = !view.acting && facts.picture.status.quorum.quorate;
    pending_if(waits, "rgmanager waits for the managers of the other nodes")
}

fn settled(facts: &Facts, view: &ServiceView, names: &[String]) -> Result<(), Unmet> {
    current(facts, view)?;
    let names: BTreeSet<&String> = names.iter().collect();
    let jobs = jobs(&view.services).into_iter();
    let busy = jobs.filter(|(_, name, ..)| names.is_empty() || names.contains(name));
    let lines = busy.map(|(node, name, job, _)| match job {
        Job::Look => format!("{} probes {name}", view.services.policies().name(node)),
        Job::Start | Job::Stop | Job::Watch => progress(view, &name),
    });
    let lines = Vec::from_iter(lines.collect::<BTreeSet<String>>());
    pending_if(view.acting && !lines.is_empty(), lines.join("; "))
}

fn at_rest(facts: &Facts, view: &ServiceView, names: &[String]) -> Result<(), Unmet> {
    settled(facts, view, names)?;
    let answers = |id| view.acting && !view.services.unresponsive().contains(&id);
    let changing = view.services.services().iter().find(|(name, it)| {
        view.services.may_change(name)
            && it.owner.is_some_and(answers)
            && (names.is_empty() || names.contains(name))
    });
    changing.map_or(Ok(()), |(name, _)| Err(Unmet::Pending(being_changed(name))))
}

fn being_changed(name: &str) -> String {
    format!("the resources of {name} are being changed")
}

/// Why a running service lacks the resources of its definition.
fn unchanged(facts: &Facts, view: &ServiceView, name: &str) -> Unmet {
    let Some(wait) = view.services.wait_of_change(name, &view.members) else {
        return Unmet::Pending(being_changed(name));
    };
    let what = format!("the change of {name} waits for {wait}");
    if gets_its_resources(facts, view, name) == Some(false) {
        Unmet::Failed(what)
    } else {
        Unmet::Pending(what)
    }
}

/// Whether the resources for which a service waits are released without an operator. `None` if it
/// waits for none.
fn gets_its_resources(facts: &Facts, view: &ServiceView, name: &str) -> Option<bool> {
    let is_fencing = || being_fenced(facts).any(|id| view.services.awaits(id));
    view.services.gets_its_resources(name).map(|gets_them| gets_them || is_fencing())
}

fn moved(view: &ServiceView, node: &str, leaves: bool) -> Result<(), Unmet> {
    let policies = view.services.policies();
    let is_left = |(name, record): &(&String, &ServiceRecord)| {
        let is_there = |id: u32| policies.name(id) == node;
        record.owner.is_some_and(is_there)
            && view.condition(name).owner.is_some()
            && !view.services.is_held(name)
            && record.phase != Phase::Failed
    };
    let left = view.services.services().iter().filter(is_left);
    let left: Vec<String> = left.map(|(name, _)| progress(view, name)).collect();
    // A resource manager that ends gives up services that it cannot stop.
    pending_if(!left.is_empty() && (!leaves || is_managed(view, node)), left.join("; "))?;
    pending_if(leaves && is_managed(view, node), "rgmanager stops")
}

fn running(facts: &Facts, view: &ServiceView, names: &[String]) -> Result<(), Unmet> {
    let all = names.iter().flat_map(|name| parts(view, name));
    let down = all
        .filter(|(name, it)| is_due(view, name, it) && (it.stopped || !is_running(view, name, it)));
    let down: Vec<(&String, &ServiceRecord)> = down.collect();
    if down.is_empty() {
        current(facts, view)?;
        let mut owners =
            names.iter().flat_map(|name| parts(view, name)).filter_map(|it| it.1.owner);
        if let Some(id) = owners.find(|id| view.services.unresponsive().contains(id)) {
            let node = view.services.policies().name(id);
            return Err(Unmet::Pending(format!("rgmanager does not answer on {node}")));
        }
        let mut all = names.iter().flat_map(|name| parts(view, name));
        if let Some((name, _)) = all.find(|(name, _)| view.services.may_change(name)) {
            return Err(unchanged(facts, view, name));
        }
        probed(view, names)?;
        single(facts, view, names)?;
        let mut all = names.iter().flat_map(|name| parts(view, name));
        all.try_for_each(|(name, it)| passes_checks(view, name, it))?;
        names.iter().try_for_each(|name| has_address(view, name))?;
        // Other instances of a clone may still stop.
        let instances = names.iter().flat_map(|name| view.services.instances(name));
        let instances: Vec<String> = instances.map(|(name, _)| name.clone()).collect();
        return if instances.is_empty() { Ok(()) } else { settled(facts, view, &instances) };
    }
    let is_busy = is_busy(facts, view);
    let is_underway = |it: &ServiceRecord| match it.phase {
        Phase::New | Phase::Starting | Phase::Stopping => true,
        // The next check clears `stopped`, or begins a recovery.
        Phase::Idle | Phase::Started => it.goal == Goal::Run && (is_busy || it.stopped),
        Phase::Failed => false,
    };
    let may_start = |(name, it): &(&String, &ServiceRecord)| {
        gets_its_resources(facts, view, name).unwrap_or_else(|| is_underway(it))
    };
    if down.iter().any(may_start) {
        let lines: Vec<String> = down.iter().map(|(name, _)| progress(view, name)).collect();
        return Err(Unmet::Pending(lines.join("; ")));
    }
    let lines = down.iter().map(|(name, _)| format!("{name} does not run: {}", reason(view, name)));
    Err(Unmet::Failed(lines.collect::<Vec<_>>().join("; ")))
}

/// The record of a service proves nothing until its owner has probed it, as after a maintenance.
fn probed(view: &ServiceView, names: &[String]) -> Result<(), Unmet> {
    let doubts = Doubts::new(view);
    let all = names.iter().flat_map(|name| parts(view, name));
    for (name, record) in all.filter(|(name, it)| is_due(view, name, it)) {
        if let Some(doubt @ (Doubt::NoManager | Doubt::OpenProbe)) = doubts.about(name, record) {
            let node = record.owner.map(|id| view.services.policies().name(id)).unwrap_or_default();
            return Err(Unmet::Pending(format!("{name} on {node}: {doubt}")));
        }
    }
    Ok(())
}

/// Whether a node could not stop its copy of a service that it does not own.
pub(super) fn has_stuck_copy(view: &ServiceView, node: &str) -> bool {
    let mut copies = view.services.services().keys().filter_map(|it| view.services.stray(it));
    copies.any(|it| it.node == node && it.error.is_some())
}

fn no_remains(view: &ServiceView, service: &str) -> Result<(), Unmet> {
    for (name, record) in parts(view, service) {
        let what = format!("{name} is removed, but may still run: {}", describe(view, name));
        if record.phase == Phase::Failed {
            return Err(Unmet::Failed(what));
        }
        if let Some(copy) = view.services.stray(name) {
            let what = format!("{name} is removed, but may still run on {}", copy.node);
            let failed = copy.error.map(|error| Unmet::Failed(format!("{what}: {error}")));
            return Err(failed.unwrap_or(Unmet::Pending(what)));
        }
        pending_if(record.owner.is_some(), what)?;
    }
    Ok(())
}

/// No other node than its owner has a copy of a service.
fn single(facts: &Facts, view: &ServiceView, names: &[String]) -> Result<(), Unmet> {
    let all = names.iter().flat_map(|name| parts(view, name));
    let mut due = all.filter(|(name, it)| is_due(view, name, it));
    let found = due.find_map(|(name, _)| Some((name, view.services.stray(name)?)));
    let Some((name, copy)) = found else { return Ok(()) };
    let what = format!("{name} may also run on {}", copy.node);
    let is_fenced = being_fenced(facts).any(|id| view.services.policies().name(id) == copy.node);
    Err(match copy.error.filter(|_| !is_fenced) {
        Some(error) => Unmet::Failed(format!("{what}, where it could not be stopped: {error}")),
        None => Unmet::Pending(what),
    })
}

fn resumed(
    facts: &Facts,
    view: &ServiceView,
    names: &[String],
    failing: &[String],
) -> Result<(), Unmet> {
    settled(facts, view, names)?;
    let is_open = |name: &&String| {
        !failing.contains(name)
            || view.services.final_check_verdict(name) == Some(CheckOutcome::Pending)
            || view.services.may_change(name)
            || parts(view, name).any(|(name, it)| !is_running(view, name, it))
    };
    running(facts, view, &names.iter().filter(is_open).cloned().collect::<Vec<_>>())
}

/// A service with a failed check that is still running will not be recovered.
fn passes_checks(view: &ServiceView, name: &str, record: &ServiceRecord) -> Result<(), Unmet> {
    match view.services.final_check_verdict(name).filter(|_| is_due(view, name, record)) {
        None | Some(CheckOutcome::Passes) => Ok(()),
        Some(CheckOutcome::Pending) => Err(Unmet::Pending(format!("the checks of {name}"))),
        Some(CheckOutcome::Unknown(why) | CheckOutcome::Fails(why)) => {
            Err(Unmet::Failed(format!("{name} runs, but does not pass {why}")))
        }
    }
}

fn has_address(view: &ServiceView, name: &str) -> Result<(), Unmet> {
    match view.services.routing(name) {
        None | Some(Routing::Confirmed) => Ok(()),
        Some(Routing::Claiming) => {
            Err(Unmet::Pending(format!("the provider moves the address of {name}")))
        }
        Some(Routing::Unconfirmed(why) | Routing::Missing(why)) => {
            Err(Unmet::Failed(format!("{name} runs, but its address is not confirmed: {why}")))
        }
    }
}

/// Nodes in their first attempt at fencing, and those with a proof: the resource managers learn of
/// that a moment after the fence domain.
fn being_fenced(facts: &Facts) -> impl Iterator<Item = u32> {
    facts.fencing.iter().flat_map(|it| it.domain.nodes()).filter_map(|(id, node)| {
        node.victim.as_ref().map_or(node.is_safe(), |victim| victim.attempt == 0).then_some(*id)
    })
}

/// Whether the managers work on something that services may wait for.
fn is_busy(facts: &Facts, view: &ServiceView) -> bool {
    let services = &view.services;
    let is_arriving = |id: u32| !services.nodes().get(&id).is_some_and(|node| node.here);
    current(facts, view).is_err()
        || being_fenced(facts).any(|id| services.awaits(id))
        || services.present().any(is_arriving)
        || view.acting && services.awaits_evidence()
        || view.acting && !jobs(services).is_empty()
}

fn runs_on(facts: &Facts, view: &ServiceView, service: &str, node: &str) -> Result<(), Unmet> {
    running(facts, view, &[service.to_owned()])?;
    match view.condition(service).owner.map(|id| view.services.policies().name(id)) {
        Some(owner) if owner == node => Ok(()),
        Some(owner) => {
            Err(Unmet::Failed(format!("{service} did not start on {node}, and runs on {owner}")))
        }
        None => Err(Unmet::Failed(describe(view, service))),
    }
}
