//! Restarts the engine of one node under Pacemaker, for `cluster upgrade`. These are the phases of
//! a switch, but the other nodes keep running, and only their maintenance mode changes.
//!
//! A failure before the first stop ends the maintenance at once. After a later one, or after an
//! interruption, [`resume`] brings the node back and ends the maintenance.
//!
//! All nodes have the journal before the maintenance begins, and until it has ended. So a journal
//! that one of its nodes lacks is outdated, and a maintenance mode is then the administrator's.

use std::collections::BTreeMap;

use super::super::forecast::Forecast;
use super::super::hosts::{Failure, Hosts, Reports, none};
use super::super::journal::Journal;
use super::super::lock::{Conflict, require_alone};
use super::super::pacemaker::{self, END_MAINTENANCE, OWN_MAINTENANCE};
use super::super::prediction::{ENABLE_PROBES, NO_PROBES, has_probes};
use super::super::step::Step;
use super::super::{attributes, standby};
use super::{Transaction, is_user, new_journal, runs};
use crate::cluster::engine::{COROSYNC, Engine, PACEMAKER};
use crate::cluster::finding::Finding;

/// The unit of the engine with a `cluster.conf`. Its stop would end the managers for good.
const CLUSTERD: &str = "clusterd.service";

const UNDISTURBED: &str = "nothing was stopped, and the maintenance mode is as before";
const STILL_IN_MAINTENANCE: &str =
    "Pacemaker may still be in maintenance mode, in which nothing fails over";

/// A restart that an earlier run has begun.
#[derive(Debug)]
pub(in crate::cluster) struct Unfinished {
    pub(in crate::cluster) node: String,
    journal: Journal,
}

/// The journals of runs that have ended.
#[derive(Debug, Default)]
pub(in crate::cluster) struct Abandoned {
    pub(in crate::cluster) unfinished: Option<Unfinished>,
    /// Nodes with an outdated journal.
    pub(in crate::cluster) outdated: Vec<String>,
}

/// Looks for the journals of runs that have ended, and adds the nodes of an unfinished one to
/// `members`.
///
/// # Errors
/// A node other than this host has a live run, or may have one. Or all journals are damaged.
pub(in crate::cluster::adopt) fn find_abandoned(
    hosts: &mut dyn Hosts,
    members: &mut Vec<String>,
    is_own: &dyn Fn(&str) -> bool,
) -> Result<Abandoned, Finding> {
    loop {
        let others: Vec<String> = members.iter().filter(|it| !is_own(it)).cloned().collect();
        require_alone(hosts, &others).map_err(Conflict::finding)?;
        let journals = read_journals(hosts, members)
            .map_err(|why| Finding::new(why, "correct that, and run this again"))?;
        let found = classify(&journals, members)?;
        // A live run may be restarting the daemon of its own host, which is no member then.
        let nodes = found.unfinished.iter().flat_map(|it| it.journal.units.keys());
        let absent: Vec<String> = nodes.filter(|it| !members.contains(it)).cloned().collect();
        if absent.is_empty() {
            return Ok(found);
        }
        members.extend(absent);
    }
}

/// The nodes that have the journal of an upgrade; with `None` if it is damaged.
type Journals = BTreeMap<String, Option<Journal>>;

fn read_journals(hosts: &mut dyn Hosts, nodes: &[String]) -> Result<Journals, Failure> {
    let mut journals = Journals::new();
    for node in nodes {
        let text = hosts.on(node, Step::QueryUpgradeJournal)?;
        if !text.is_empty() {
            let journal = serde_json::from_str::<Journal>(&text).ok();
            journals.insert(node.clone(), journal.filter(|it| it.restarts.is_some()));
        }
    }
    Ok(journals)
}

/// Separates the journal that all of its nodes may have from the outdated ones.
fn classify(journals: &Journals, queried: &[String]) -> Result<Abandoned, Finding> {
    if !journals.is_empty() && journals.values().all(Option::is_none) {
        let what = format!("{} is damaged", control::upgrade_journal().display());
        let remedy = "start the cluster on all nodes, and check the maintenance mode of Pacemaker; \
                      then delete this file on all nodes";
        return Err(Finding::problem(journals.keys(), what, remedy));
    }
    let is_complete = |journal: &&Journal| {
        let may_have = |copy: &Option<Journal>| copy.as_ref().is_none_or(|it| it == *journal);
        let mut nodes = journal.units.keys().filter(|it| queried.contains(it));
        nodes.all(|node| journals.get(node).is_some_and(may_have))
    };
    let journal = journals.values().flatten().find(is_complete);
    let is_outdated = |node: &&String| journal.is_none_or(|it| !it.units.contains_key(*node));
    let unfinished =
        |it: &Journal| Some(Unfinished { node: it.restarts.clone()?, journal: it.clone() });
    Ok(Abandoned {
        unfinished: journal.and_then(unfinished),
        outdated: journals.keys().filter(is_outdated).cloned().collect(),
    })
}

/// Fails if the reports do not show the normal state of the whole cluster. With fewer members than
/// the command has checked, the restart could cost the quorum, and sbd would reset the hosts.
fn require_whole(reports: &Reports) -> Result<(), Failure> {
    let count = reports.len();
    none(reports.iter().filter_map(|(node, report)| {
        let members = usize::try_from(report.members).unwrap_or(usize::MAX);
        let what = if report.journal.is_some() {
            health::adopt::UNFINISHED.to_owned()
        } else if !runs(report, Engine::Clusterd) {
            "clusterd does not run, or the libraries of Corosync are selected".to_owned()
        } else if members > count {
            "it sees a member that has joined during this run".to_owned()
        } else if members < count {
            format!("only {members} of {count} nodes are still members")
        } else if !report.quorate {
            "it is not quorate".to_owned()
        } else {
            return None;
        };
        Some(format!("{node}: {what}"))
    }))
}

/// Records the state of the cluster, unless a restart would disturb it.
fn plan(hosts: &mut dyn Hosts, reports: &Reports, node: &str) -> Result<Journal, Failure> {
    // The maintenance mode of another run would count as that of the administrator, and never end.
    let nodes: Vec<String> = reports.iter().map(|(node, _)| node.clone()).collect();
    if let Some(host) = read_journals(hosts, &nodes)?.keys().next() {
        return Err(format!("{host}: another run has not finished its restart"));
    }
    require_whole(reports)?;
    let mut journal = new_journal(hosts, reports, Engine::Clusterd)?;
    journal.restarts = Some(node.to_owned());
    for (name, report) in reports {
        let units = report.users.iter().filter(|unit| name == node || *unit == PACEMAKER);
        journal.units.insert(name.clone(), units.cloned().collect());
    }
    let managed = journal.nodes_with(PACEMAKER);
    pacemaker::require_exactly(hosts, &managed)?;
    if let Some(first) = managed.first() {
        if !has_probes(&hosts.on(first, Step::QueryCib)?) {
            return Err(format!("{NO_PROBES}; turn the probes on: {ENABLE_PROBES}"));
        }
        // A forecast that fails only after the restart would leave the maintenance on.
        if !journal.maintenance.as_deref().is_some_and(pacemaker::is_on)
            && let Forecast::Recovery(actions) | Forecast::Disruption(actions) =
                Forecast::query(hosts, first)?
        {
            return Err(format!("Pacemaker has pending actions: {actions}"));
        }
    }
    Ok(journal)
}

/// Restarts the engine of `node`. `hosts` are all members.
pub(in crate::cluster::adopt) fn restart(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let reports = hosts.inspect_all()?;
    let journal = plan(hosts, &reports, node)?;
    let votes: Vec<_> = reports.iter().map(|(name, it)| (name.clone(), it.votes)).collect();
    let nodes = Vec::from_iter(journal.units.keys().cloned());
    if let Err(why) = hosts.on_each(&nodes, &|_| Some(Step::WriteJournal(journal.clone()))) {
        // The next run removes the copies that are left.
        let _ = hosts.on_each(&nodes, &|_| Some(Step::RemoveUpgradeJournal));
        return Err(format!("{why}\n{UNDISTURBED}"));
    }
    let mut transaction = Transaction { hosts, nodes, journal, is_quiet: false };
    if let Err(why) = transaction.prepare(node) {
        return Err(match transaction.cancel() {
            Ok(()) => format!("{why}\n{UNDISTURBED}"),
            Err(more) => format!("{why}\nthe maintenance mode may still be on: {more}"),
        });
    }
    let has_cluster_conf = reports.iter().any(|(name, it)| name == node && it.has_cluster_conf);
    let stopped = transaction.stop(node, has_cluster_conf);
    // After a failed stop, too: nothing fails over until the node is back.
    let back = transaction.conclude(node, &votes);
    if let (Err(why), Ok(())) = (&stopped, &back) {
        return Err(format!(
            "{why}\nits programs run again, and the maintenance mode is as before"
        ));
    }
    none(stopped.err().into_iter().chain(back.err()))
}

/// Completes the restart that a journal describes, without stopping anything.
pub(in crate::cluster::adopt) fn resume(
    hosts: &mut dyn Hosts,
    Unfinished { node, journal }: Unfinished,
) -> Result<(), Failure> {
    let nodes = journal.units.keys().cloned().collect();
    Transaction { hosts, nodes, journal, is_quiet: false }.conclude(&node, &[])
}

impl Transaction<'_> {
    /// Runs the phases before the first stop. They take a while, so the checks are repeated.
    fn prepare(&mut self, node: &str) -> Result<(), Failure> {
        let Self { hosts, nodes, journal, .. } = self;
        journal.proxmox.map_or(Ok(()), |it| it.disarm(*hosts, nodes))?;
        pacemaker::begin_maintenance(*hosts, &[node.to_owned()])?;
        if journal.has_unit(node, PACEMAKER) {
            hosts.on(node, Step::SaveAttributes)?;
        }
        pacemaker::require_exactly(*hosts, &journal.nodes_with(PACEMAKER))?;
        require_whole(&hosts.inspect_all()?)
    }

    /// Undoes [`Self::prepare`] through all nodes that answer. The journal stays unless all do,
    /// because a step that has lost its connection may still begin the maintenance.
    fn cancel(&mut self) -> Result<(), Failure> {
        let Self { hosts, nodes, journal, .. } = self;
        let mut failures = Vec::new();
        for node in journal.nodes_with(PACEMAKER) {
            let before = journal.maintenance.as_ref();
            failures.extend(pacemaker::restore_maintenance(*hosts, node, before).err());
        }
        failures.extend(journal.proxmox.and_then(|it| it.arm(*hosts, nodes).err()));
        none(failures)?;
        hosts.on_each(nodes, &|_| Some(Step::RemoveJournal))
    }

    fn stop(&mut self, node: &str, has_cluster_conf: bool) -> Result<(), Failure> {
        let own = [node.to_owned()];
        self.for_units(&own, is_user, Step::Stop)?;
        if has_cluster_conf {
            return self.hosts.on(node, Step::Restart(CLUSTERD.to_owned())).map(drop);
        }
        self.stop_engines(&own)
    }

    /// Runs the phases after the stop. Fails unless Pacemaker leaves all resources alone.
    fn conclude(&mut self, node: &str, votes: &[(String, u32)]) -> Result<(), Failure> {
        let back = self.bring_back(node, votes).and_then(|()| self.hand_back(node));
        let recovery = back.map_err(|why| format!("{why}\n{STILL_IN_MAINTENANCE}"))?;
        let Self { hosts, nodes, journal, .. } = self;
        journal.proxmox.map_or(Ok(()), |it| it.arm(*hosts, nodes))?;
        hosts.on_each(nodes, &|_| Some(Step::RemoveJournal))?;
        none(recovery.map(|it| format!("the maintenance has ended, and Pacemaker recovers: {it}")))
    }

    /// Starts the engine of a node and its users.
    fn bring_back(&mut self, node: &str, votes: &[(String, u32)]) -> Result<(), Failure> {
        let nodes = self.nodes.clone();
        self.hosts.on(node, Step::Start(vec![COROSYNC.to_owned()]))?;
        self.connect(&nodes, Engine::Clusterd, votes)?;
        self.for_units(&nodes, is_user, Step::Start)?;
        pacemaker::await_online(self.hosts, &self.journal.nodes_with(PACEMAKER))
    }

    /// Restores the state of a node in Pacemaker, and ends the maintenance unless that would
    /// interrupt resources that work. Returns the actions with which Pacemaker recovers others.
    fn hand_back(&mut self, node: &str) -> Result<Option<String>, Failure> {
        let Self { hosts, journal, .. } = self;
        let managed = journal.nodes_with(PACEMAKER);
        let Some(&host) = managed.iter().find(|it| **it == node).or(managed.first()) else {
            return Ok(None);
        };
        // The maintenance has not begun, or has ended. The saved state is outdated then.
        if !pacemaker::is_on(&hosts.on(host, Step::QueryMaintenance)?) {
            return Ok(None);
        }
        if host == node {
            attributes::restore(*hosts, node)?;
            standby::restore(*hosts, node)?;
            hosts.on(node, Step::RemoveCopies)?;
            hosts.on(node, Step::Settle)?;
        }
        let value = hosts.on(host, Step::QueryMaintenance)?;
        let is_own = value == OWN_MAINTENANCE && journal.maintenance != Some(value);
        let effect = if is_own { Forecast::query(*hosts, host)? } else { Forecast::Idle };
        let recovery = match effect {
            Forecast::Idle => None,
            Forecast::Recovery(actions) => Some(actions),
            Forecast::Disruption(actions) => {
                return Err(format!(
                    "after the maintenance, Pacemaker would do this: {actions}\n\
                     to accept that: {END_MAINTENANCE}"
                ));
            }
        };
        pacemaker::restore_maintenance(*hosts, host, journal.maintenance.as_ref())?;
        Ok(recovery)
    }
}

#[cfg(test)]
mod tests;
