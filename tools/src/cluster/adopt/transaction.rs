//! The order of the steps of `cluster adopt`. A phase begins when all nodes have completed the one
//! before.
//!
//! | phase | why here |
//! |---|---|
//! | write the journal | nothing has changed yet |
//! | erase the state of an earlier `clusterd` | nodes may have changed under Corosync |
//! | disarm Proxmox VE, begin Pacemaker's maintenance | guests and resources keep running |
//! | stop Pacemaker and the other users | sbd resets a host whose Pacemaker loses quorum |
//! | stop the engines, select and start the new ones | two engines never run at the same time |
//! | wait for all members, and for the witness | |
//! | start the users, end the maintenance, arm | |
//! | remove the journal | nothing is left to do |
//!
//! No progress is recorded. Every run derives the remaining work from the state of the nodes and
//! the journal, so it can follow an interruption at any point, in either direction.

pub(super) mod restart;

use std::time::Duration;

use super::hosts::{Failure, Hosts, Reports, none};
use super::journal::{Disarm, Journal};
use super::pacemaker::{self, END_MAINTENANCE, OWN_MAINTENANCE};
use super::step::Step;
use crate::cluster::engine::{COROSYNC, Engine, PACEMAKER, PMXCFS, QDEVICE};
use crate::cluster::host_report::EngineReport;

/// Time for started engines to form a cluster.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// All nodes ran the engine before, and no work was left.
    AlreadyDone,
    Done,
    /// The cluster is as it was.
    Unchanged(Failure),
    /// All nodes run the other engine, and their services are managed.
    RolledBack(Failure),
    /// The journal is still there: another run has to finish the work.
    Unfinished(Failure),
}

/// The journal of an unfinished switch. All nodes have it from before the first change until after
/// the last one, so a journal that one of its nodes lacks is outdated.
///
/// # Errors
/// No node has a readable one. The state from before that run is unknown then.
pub(super) fn find_journal(reports: &Reports) -> Result<Option<Journal>, Failure> {
    let texts = || reports.iter().filter_map(|(node, it)| Some((node, it.journal.as_ref()?)));
    let journals = Vec::from_iter(texts().filter_map(|(_, it)| serde_json::from_str(it).ok()));
    let is_complete = |journal: &Journal| {
        reports.iter().all(|(node, it)| it.journal.is_some() || !journal.units.contains_key(node))
    };
    match texts().next().filter(|_| journals.is_empty()) {
        None => Ok(journals.into_iter().find(is_complete)),
        Some((node, _)) => Err(format!(
            "{node}: {} is damaged; delete it on all nodes, and check the maintenance mode of \
             Pacemaker yourself",
            control::adoption_journal().display()
        )),
    }
}

/// Removes outdated journals, because a new one must not be mixed with them.
///
/// # Errors
/// The cluster is not in the state that they describe. A node that was installed again during a
/// switch has lost its journal, too, so only the administrator can tell why.
fn discard_journals(hosts: &mut dyn Hosts, reports: &Reports) -> Result<(), Failure> {
    let texts = reports.iter().filter_map(|(node, it)| Some((node.clone(), it.journal.as_ref()?)));
    let (nodes, texts): (Vec<String>, Vec<&String>) = texts.unzip();
    let old = texts.iter().find_map(|it| serde_json::from_str::<Journal>(it).ok());
    let Some(old) = old else { return Ok(()) };
    let now = new_journal(hosts, reports, old.to)?;
    let stopped = |(node, report): &(String, EngineReport)| {
        let units = old.units.get(node)?.difference(&report.users).map(String::as_str);
        let units = Vec::from_iter(units).join(" ");
        (!units.is_empty()).then(|| format!("{node}: to run them again: systemctl start {units}"))
    };
    let mut left = Vec::from_iter(reports.iter().filter_map(stopped));
    let is_unknown = !old.nodes_with(PACEMAKER).is_empty()
        && reports.iter().all(|(_, it)| !it.users.contains(PACEMAKER));
    let is_own = now.maintenance.as_deref() == Some(OWN_MAINTENANCE) || is_unknown;
    if is_own && !old.maintenance.as_deref().is_some_and(pacemaker::is_on) {
        left.push(format!("to end the maintenance mode: {END_MAINTENANCE}"));
    }
    if old.proxmox.is_some() && (now.proxmox.is_none() || reports.iter().any(|it| !it.1.proxmox_ha))
    {
        left.push("the HA manager of Proxmox VE is stopped or disarmed".to_owned());
    }
    hosts.print(&format!("{}: removing a journal that other nodes lack", nodes.join(" ")));
    hosts.on_each(&nodes, &|_| Some(Step::RemoveJournal))?;
    none(left).map_err(|left| format!("an earlier switch may have left programs stopped\n{left}"))
}

/// Records the state of a cluster that no run has changed.
fn new_journal(hosts: &mut dyn Hosts, reports: &Reports, to: Engine) -> Result<Journal, Failure> {
    let mut journal =
        Journal { to, units: [].into(), maintenance: None, proxmox: None, restarts: None };
    if let Some((node, _)) = reports.iter().find(|(_, it)| it.users.contains(PACEMAKER)) {
        journal.maintenance = pacemaker::maintenance(hosts, node)?;
    }
    if let Some((node, _)) = reports.iter().find(|(_, it)| it.proxmox_ha) {
        journal.proxmox = Disarm::select(hosts, node)?;
    }
    Ok(journal)
}

/// Whether a node runs an engine, with the libraries that belong to it.
fn runs(report: &EngineReport, engine: Engine) -> bool {
    report.running.as_deref() == Some(engine.name()) && !report.wrong_libraries
}

/// Moves all nodes to an engine. `reports` has the state of all of them.
pub(super) fn adopt(hosts: &mut dyn Hosts, reports: &Reports, to: Engine) -> Outcome {
    let earlier = find_journal(reports).and_then(|found| match found {
        None => discard_journals(hosts, reports).map(|()| None),
        Some(_) => Ok(found),
    });
    let (is_resumed, journal) = match earlier {
        Ok(None) if reports.iter().all(|(_, it)| runs(it, to)) => return Outcome::AlreadyDone,
        Ok(None) => (false, new_journal(hosts, reports, to)),
        Ok(Some(journal)) => (true, Ok(Journal { to, ..journal })),
        Err(why) => (true, Err(why)),
    };
    let mut journal = match journal {
        Ok(journal) => journal,
        Err(why) => return Outcome::Unchanged(why),
    };
    // A node that was removed in the meantime is forgotten.
    journal.units.retain(|name, _| reports.iter().any(|(node, _)| node == name));
    for (node, report) in reports {
        journal.units.entry(node.clone()).or_default().extend(report.users.iter().cloned());
    }
    let nodes = reports.iter().map(|(node, _)| node.clone()).collect();
    let mut transaction = Transaction { hosts, nodes, journal, is_quiet: false };
    transaction.announce(is_resumed);
    let witness_votes = |(node, report): &(String, EngineReport)| {
        (!is_resumed && report.users.contains(QDEVICE)).then(|| (node.clone(), report.votes))
    };
    let votes: Vec<_> = reports.iter().filter_map(witness_votes).collect();
    let why = match transaction.switch(reports, &votes) {
        Ok(()) => {
            let finished = transaction.finish(Vec::new());
            return finished.map_or_else(Outcome::Unfinished, |()| Outcome::Done);
        }
        // The nodes may run both engines, so there is no state to return to.
        Err(why) if is_resumed && !transaction.is_quiet => return Outcome::Unfinished(why),
        Err(why) => why,
    };
    match transaction.roll_back(to.other()) {
        Ok(()) => Outcome::RolledBack(why),
        Err(more) if more == why => Outcome::Unfinished(why),
        Err(more) => Outcome::Unfinished(format!("{why}\n{more}")),
    }
}

struct Transaction<'h> {
    hosts: &'h mut dyn Hosts,
    nodes: Vec<String>,
    journal: Journal,
    /// The users of the engine have stopped on all nodes, so that engines may stop.
    is_quiet: bool,
}

impl Transaction<'_> {
    fn announce(&mut self, is_resumed: bool) {
        if is_resumed {
            self.hosts.print("continuing a switch that was interrupted");
        }
        let services = if self.nodes.iter().any(|node| self.journal.has_unit(node, PACEMAKER)) {
            "; Pacemaker is in maintenance mode, and services keep running"
        } else if self.journal.proxmox.is_some() {
            "; the HA manager is disarmed, and guests keep running"
        } else {
            ""
        };
        let (count, to) = (self.nodes.len(), self.journal.to.name());
        self.hosts.print(&format!("moving {count} nodes to {to}{services}"));
    }

    /// Runs a step on each of `nodes` for those of its units that `select` accepts.
    fn for_units(
        &mut self,
        nodes: &[String],
        select: fn(&str) -> bool,
        step: fn(Vec<String>) -> Step,
    ) -> Result<(), Failure> {
        let units = &self.journal.units;
        self.hosts.on_each(nodes, &|node| {
            let units: Vec<_> = units.get(node)?.iter().filter(|it| select(it)).cloned().collect();
            (!units.is_empty()).then(|| step(units))
        })
    }

    /// Makes all nodes members with the new engine. `votes` are those that a node has to count.
    fn switch(&mut self, reports: &Reports, votes: &[(String, u32)]) -> Result<(), Failure> {
        let (nodes, journal) = (self.nodes.clone(), self.journal.clone());
        self.hosts.on_each(&nodes, &|_| Some(Step::WriteJournal(journal.clone())))?;
        let all_run = |engine: Engine| reports.iter().all(|(_, report)| runs(report, engine));
        if journal.to == Engine::Clusterd && all_run(Engine::Corosync) {
            self.hosts.on_each(&nodes, &|_| Some(Step::EraseState))?;
        }
        if !all_run(journal.to) {
            journal.proxmox.map_or(Ok(()), |it| it.disarm(self.hosts, &nodes))?;
            pacemaker::begin_maintenance(self.hosts, &nodes)?;
            self.for_units(&nodes, is_user, Step::Stop)?;
            self.is_quiet = true;
            self.replace_engines(&nodes, journal.to)?;
        }
        self.connect(&nodes, journal.to, votes)
    }

    fn stop_engines(&mut self, nodes: &[String]) -> Result<(), Failure> {
        self.for_units(nodes, |unit| unit == QDEVICE, Step::Stop)?;
        self.hosts.on_each(nodes, &|_| Some(Step::Stop(vec![COROSYNC.to_owned()])))
    }

    fn replace_engines(&mut self, nodes: &[String], to: Engine) -> Result<(), Failure> {
        self.stop_engines(nodes)?;
        self.hosts.on_each(nodes, &|_| Some(Step::Select(to)))?;
        self.hosts.on_each(nodes, &|_| Some(Step::Start(vec![COROSYNC.to_owned()])))
    }

    /// Waits until `nodes` are one quorate cluster.
    fn connect(
        &mut self,
        nodes: &[String],
        engine: Engine,
        votes: &[(String, u32)],
    ) -> Result<(), Failure> {
        self.for_units(nodes, |unit| unit == QDEVICE, Step::Start)?;
        // It has to load the other libraries, but is never stopped: it holds the keys for `ssh`.
        self.for_units(nodes, |unit| unit == PMXCFS, |_| Step::Restart(PMXCFS.to_owned()))?;
        let count = nodes.len();
        self.hosts.retry(MEMBER_TIMEOUT, &mut |hosts| {
            let (reports, _) = hosts.inspect();
            none(nodes.iter().filter_map(|node| {
                let Some((_, report)) = reports.iter().find(|(name, _)| name == node) else {
                    return Some(format!("{node}: it does not answer"));
                };
                let before = votes.iter().find(|(name, _)| name == node).map_or(0, |it| it.1);
                let what = if !runs(report, engine) {
                    format!("{} does not run", engine.name())
                } else if usize::try_from(report.members).is_ok_and(|members| members < count) {
                    format!("{} of {count} nodes are members", report.members)
                } else if !report.quorate {
                    "it is not quorate".to_owned()
                } else if report.votes < before {
                    format!("the witness does not vote: {} of {before} votes", report.votes)
                } else {
                    return None;
                };
                Some(format!("{node}: {what}"))
            }))
        })
    }

    /// Hands the cluster back to its managers. The journals stay if there are `lost` nodes, whose
    /// engine may still be stopped.
    fn finish(&mut self, lost: Vec<Failure>) -> Result<(), Failure> {
        let nodes = self.nodes.clone();
        self.for_units(&nodes, is_user, Step::Start)?;
        let journal = &self.journal;
        let managed = journal.nodes_with(PACEMAKER);
        pacemaker::end_maintenance(self.hosts, &managed, journal.maintenance.as_ref())?;
        journal.proxmox.map_or(Ok(()), |it| it.arm(self.hosts, &nodes))?;
        none(lost)?;
        self.hosts.on_each(&nodes, &|_| Some(Step::RemoveJournal))
    }

    /// Returns to the old engine. Nodes that answer get it even if others are lost.
    fn roll_back(&mut self, from: Engine) -> Result<(), Failure> {
        if !self.is_quiet {
            return self.finish(Vec::new());
        }
        self.hosts.print(&format!("not all nodes have switched: returning to {}", from.name()));
        let (reports, lost) = self.hosts.inspect();
        let nodes: Vec<String> = reports.iter().map(|(node, _)| node.clone()).collect();
        // A host that has rebooted may have started them again.
        self.for_units(&nodes, is_user, Step::Stop)?;
        self.replace_engines(&nodes, from)?;
        self.connect(&nodes, from, &[])?;
        self.finish(lost)
    }
}

/// Whether a unit stops before any engine does, and starts when all nodes are members.
fn is_user(unit: &str) -> bool {
    unit != QDEVICE && unit != PMXCFS
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
