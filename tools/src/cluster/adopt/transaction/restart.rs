//! Restarts the engine of one node under Pacemaker, for `cluster upgrade`. These are the phases of
//! a switch, but the other nodes keep running, and only their maintenance mode changes.
//!
//! After an interruption, [`resume`] brings the node back and ends the maintenance.

use super::super::hosts::{Failure, Hosts};
use super::super::journal::Journal;
use super::super::step::Step;
use super::super::{attributes, pacemaker};
use super::{Transaction, is_user, new_journal};
use crate::cluster::engine::{COROSYNC, Engine, PACEMAKER};

/// The unit of the engine with a `cluster.conf`. Its stop would end the managers for good.
const CLUSTERD: &str = "clusterd.service";

/// Restarts the engine of `node`. `hosts` are all members.
pub(in crate::cluster::adopt) fn restart(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let reports = hosts.inspect_all()?;
    let mut journal = new_journal(hosts, &reports, Engine::Clusterd)?;
    journal.restarts = Some(node.to_owned());
    for (name, report) in &reports {
        let units = report.users.iter().filter(|unit| name == node || *unit == PACEMAKER);
        journal.units.insert(name.clone(), units.cloned().collect());
    }
    let votes: Vec<_> = reports.iter().map(|(name, it)| (name.clone(), it.votes)).collect();
    let (nodes, own) = (Vec::from_iter(journal.units.keys().cloned()), [node.to_owned()]);
    hosts.on_each(&nodes, &|_| Some(Step::WriteJournal(journal.clone())))?;
    journal.proxmox.map_or(Ok(()), |it| it.disarm(hosts, &nodes))?;
    pacemaker::begin_maintenance(hosts)?;
    if journal.has_unit(node, PACEMAKER) {
        hosts.on(node, Step::SaveAttributes)?;
    }
    let mut transaction = Transaction { hosts, nodes, journal, is_quiet: false };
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
    journal: Journal,
    node: &str,
) -> Result<(), Failure> {
    let nodes = journal.units.keys().cloned().collect();
    Transaction { hosts, nodes, journal, is_quiet: false }.bring_back(node, &[])
}

impl Transaction<'_> {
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
