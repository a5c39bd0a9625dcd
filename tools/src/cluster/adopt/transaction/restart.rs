//! Restarts the engine of one node under Pacemaker, for `cluster upgrade`. These are the phases of
//! a switch, but the other nodes keep running, and only their maintenance mode changes.
//!
//! A failure before the first stop ends the maintenance at once. After a later one, or after an
//! interruption, [`resume`] brings the node back and ends the maintenance.

use super::super::hosts::{Failure, Hosts, Reports, none};
use super::super::journal::Journal;
use super::super::lock::{Conflict, require_alone};
use super::super::step::Step;
use super::super::{attributes, pacemaker};
use super::{Transaction, is_user, new_journal};
use crate::cluster::engine::{COROSYNC, Engine, PACEMAKER};
use crate::cluster::finding::Finding;

/// The unit of the engine with a `cluster.conf`. Its stop would end the managers for good.
const CLUSTERD: &str = "clusterd.service";

/// A restart that an earlier run has begun.
#[derive(Debug)]
pub(in crate::cluster) struct Unfinished {
    pub(in crate::cluster) node: String,
    journal: Journal,
}

/// Looks for the journal of a run that has ended, and adds its nodes to `members`.
///
/// # Errors
/// A node other than this host has a live run, or may have one.
pub(in crate::cluster::adopt) fn find_abandoned(
    hosts: &mut dyn Hosts,
    members: &mut Vec<String>,
    is_own: &dyn Fn(&str) -> bool,
) -> Result<Option<Unfinished>, Finding> {
    loop {
        let others: Vec<String> = members.iter().filter(|it| !is_own(it)).cloned().collect();
        require_alone(hosts, &others).map_err(Conflict::finding)?;
        let found = read_journal(hosts, members)
            .map_err(|why| Finding::new(why, "correct that, and run this again"))?;
        // A live run may be restarting the daemon of its own host, which is no member then.
        let nodes = found.iter().flat_map(|it| it.journal.units.keys());
        let absent: Vec<String> = nodes.filter(|it| !members.contains(it)).cloned().collect();
        if absent.is_empty() {
            return Ok(found);
        }
        members.extend(absent);
    }
}

/// The first journal of an upgrade that one of `nodes` has.
fn read_journal(hosts: &mut dyn Hosts, nodes: &[String]) -> Result<Option<Unfinished>, Failure> {
    for node in nodes {
        let text = hosts.on(node, Step::QueryUpgradeJournal)?;
        if !text.is_empty() {
            let journal = serde_json::from_str::<Journal>(&text).ok();
            let found = journal
                .and_then(|journal| Some(Unfinished { node: journal.restarts.clone()?, journal }));
            let damaged = || format!("{node}: {} is damaged", control::upgrade_journal().display());
            return found.map(Some).ok_or_else(damaged);
        }
    }
    Ok(None)
}

/// Fails if the reports do not show the normal state of the whole cluster. The maintenance mode of
/// another run would be recorded as that of the administrator, and never end.
fn require_undisturbed(hosts: &mut dyn Hosts, reports: &Reports) -> Result<(), Failure> {
    let nodes: Vec<String> = reports.iter().map(|(node, _)| node.clone()).collect();
    if let Some(Unfinished { node, .. }) = read_journal(hosts, &nodes)? {
        return Err(format!("{node}: another run has not finished its restart"));
    }
    none(reports.iter().filter_map(|(node, report)| {
        if report.journal.is_some() {
            return Some(format!("{node}: {}", health::adopt::UNFINISHED));
        }
        let has_grown = usize::try_from(report.members).is_ok_and(|count| count > nodes.len());
        has_grown.then(|| format!("{node}: it sees a member that has joined during this run"))
    }))
}

/// Restarts the engine of `node`. `hosts` are all members.
pub(in crate::cluster::adopt) fn restart(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let reports = hosts.inspect_all()?;
    require_undisturbed(hosts, &reports)?;
    let mut journal = new_journal(hosts, &reports, Engine::Clusterd)?;
    journal.restarts = Some(node.to_owned());
    for (name, report) in &reports {
        let units = report.users.iter().filter(|unit| name == node || *unit == PACEMAKER);
        journal.units.insert(name.clone(), units.cloned().collect());
    }
    let votes: Vec<_> = reports.iter().map(|(name, it)| (name.clone(), it.votes)).collect();
    let (nodes, own) = (Vec::from_iter(journal.units.keys().cloned()), [node.to_owned()]);
    let mut transaction = Transaction { hosts, nodes, journal, is_quiet: false };
    if let Err(why) = transaction.prepare(node) {
        return Err(match transaction.cancel() {
            Ok(()) => format!("{why}\nnothing was stopped, and the maintenance mode is as before"),
            Err(more) => format!("{why}\nthe maintenance mode may still be on: {more}"),
        });
    }
    transaction.for_units(&own, is_user, Step::Stop)?;
    if reports.iter().any(|(name, it)| name == node && it.has_cluster_conf) {
        transaction.hosts.on(node, Step::Restart(CLUSTERD.to_owned()))?;
    } else {
        transaction.stop_engines(&own)?;
    }
    transaction.bring_back(node, &votes)
}

/// Completes the restart that a journal describes, without stopping anything.
pub(in crate::cluster::adopt) fn resume(
    hosts: &mut dyn Hosts,
    Unfinished { node, journal }: Unfinished,
) -> Result<(), Failure> {
    let nodes = journal.units.keys().cloned().collect();
    Transaction { hosts, nodes, journal, is_quiet: false }.bring_back(&node, &[])
}

impl Transaction<'_> {
    /// Runs the phases before the first stop.
    fn prepare(&mut self, node: &str) -> Result<(), Failure> {
        let Self { hosts, nodes, journal, .. } = self;
        hosts.on_each(nodes, &|_| Some(Step::WriteJournal(journal.clone())))?;
        journal.proxmox.map_or(Ok(()), |it| it.disarm(*hosts, nodes))?;
        pacemaker::begin_maintenance(*hosts, &[node.to_owned()])?;
        if journal.has_unit(node, PACEMAKER) {
            hosts.on(node, Step::SaveAttributes)?;
        }
        Ok(())
    }

    /// Undoes [`Self::prepare`] on all nodes that answer. The others keep their journal, because a
    /// step that has lost its connection may still begin the maintenance there.
    fn cancel(&mut self) -> Result<(), Failure> {
        let Self { hosts, nodes, journal, .. } = self;
        let (mut restored, mut failures) = (nodes.clone(), Vec::new());
        for node in journal.nodes_with(PACEMAKER) {
            let result = pacemaker::cancel_maintenance(*hosts, node, journal.maintenance.as_ref());
            if let Err(why) = result {
                restored.retain(|it| it != node);
                failures.push(why);
            }
        }
        journal.proxmox.map_or(Ok(()), |it| it.arm(*hosts, nodes))?;
        failures.extend(hosts.on_each(&restored, &|_| Some(Step::RemoveJournal)).err());
        none(failures)
    }

    /// Starts the engine of a node and its users, and hands the cluster back to Pacemaker.
    fn bring_back(&mut self, node: &str, votes: &[(String, u32)]) -> Result<(), Failure> {
        let nodes = self.nodes.clone();
        self.hosts.on(node, Step::Start(vec![COROSYNC.to_owned()]))?;
        self.connect(&nodes, Engine::Clusterd, votes)?;
        if self.journal.has_unit(node, PACEMAKER) {
            self.for_units(&nodes, is_user, Step::Start)?;
            pacemaker::await_online(self.hosts, &self.journal.nodes_with(PACEMAKER))?;
            attributes::restore(self.hosts, node)?;
        }
        self.finish()
    }
}

#[cfg(test)]
mod tests;
