//! The parts of `cluster adopt` that `cluster upgrade` uses under Pacemaker: the packages do not
//! restart a daemon there, because that would stop the resources of its node.

use std::fs::File;
use std::time::Instant;

use client::Node;
use confdb::load::configuration;
use text::{printable, quote};

use super::Ssh;
use super::hosts::{Failure, Hosts};
use super::lock::lock;
use super::pacemaker::{END_MAINTENANCE, STAYS_IN_MAINTENANCE, is_on};
use super::step::Step;
use super::transaction::restart::{self, Abandoned, Unfinished};
use crate::cluster::engine::{COROSYNC_CONF, PACEMAKER};
use crate::cluster::finding::{Checked, Finding};
use crate::cluster::host_report::EngineReport;
use crate::cluster::pacemaker::is_vacated;
use crate::cluster::remote::Remote;

/// Restarts the daemons of a cluster with Pacemaker, one at a time.
pub(in crate::cluster) struct Restarts<'a> {
    remote: &'a Remote,
    members: Vec<String>,
    _lock: Option<File>,
}

impl<'a> Restarts<'a> {
    pub(in crate::cluster) fn new(remote: &'a Remote, members: &[String]) -> Checked<Self> {
        Ok(Self { remote, members: members.to_vec(), _lock: lock()? })
    }

    fn on_hosts<T>(&self, work: impl FnOnce(&mut dyn Hosts) -> Result<T, Failure>) -> Checked<T> {
        let (remote, nodes) = (self.remote, &self.members);
        let result = work(&mut Ssh { remote, nodes, start: Instant::now(), out: None });
        result.map_err(|why| Finding::new(why, "correct that, and run this again").into())
    }

    /// Looks for the journals of earlier runs. The nodes of an unfinished one count as members from
    /// now on. Fails while another node has a live run.
    pub(in crate::cluster) fn abandoned(&mut self) -> Checked<Abandoned> {
        let (remote, start) = (self.remote, Instant::now());
        let mut ssh = Ssh { remote, nodes: &[], start, out: None };
        Ok(restart::find_abandoned(&mut ssh, &mut self.members, &|it| remote.is_own(it))?)
    }

    pub(in crate::cluster) fn resume(&self, earlier: Unfinished) -> Checked<()> {
        self.on_hosts(|hosts| restart::resume(hosts, earlier))
    }

    /// Removes the outdated journals of `nodes`. Warns if the first of the `managed` nodes, which
    /// run Pacemaker, is in maintenance mode.
    pub(in crate::cluster) fn discard(
        &self,
        nodes: &[String],
        managed: &[String],
    ) -> Checked<Option<Finding>> {
        self.on_hosts(|hosts| {
            let mode =
                managed.first().map(|it| hosts.on(it, Step::QueryMaintenance)).transpose()?;
            hosts.on_each(nodes, &|_| Some(Step::RemoveUpgradeJournal))?;
            let remedy = format!("to end it: {END_MAINTENANCE}");
            let warning = Finding::warning(managed, STAYS_IN_MAINTENANCE, remedy);
            Ok(mode.is_some_and(|it| is_on(&it)).then_some(warning))
        })
    }

    /// Fails if the resources or programs of a node would not survive the restart of its daemon.
    /// `managed` are the nodes whose Pacemaker is connected to the daemon.
    pub(in crate::cluster) fn check(&self, node: &Node, managed: &[String]) -> Checked<()> {
        let (name, reports) = (&node.name, self.on_hosts(|hosts| hosts.inspect_all())?);
        let mut found = Vec::new();
        let mut problem =
            |what: &str, remedy: &str| found.push(Finding::new(what, remedy).at(name));
        let standby = format!(
            "move its resources first, and end that after its upgrade: crm_standby -N {} -v on",
            quote(name)
        );
        if reports.iter().any(|(_, it)| it.journal.is_some()) {
            problem(health::adopt::UNFINISHED, health::adopt::HOW_TO_FINISH);
        }
        for (_, report) in reports.iter().filter(|(host, _)| host == name) {
            report.obstacles.iter().for_each(|(what, remedy)| problem(what, remedy));
            if let Some(why) = unusable_configuration(report) {
                let what = format!("its daemon would not start again: {why}");
                problem(&what, &format!("correct {COROSYNC_CONF} there"));
            }
            if managed.contains(name) && !report.users.contains(PACEMAKER) {
                let what = "its Pacemaker runs, but systemd does not report the unit as active";
                problem(what, "start it by its unit, or run this again when systemd answers");
            }
            if report.dlm {
                problem("its DLM has lock spaces, which do not survive a restart", &standby);
            }
            if report.users.contains(PACEMAKER) {
                let state = self.on_hosts(|hosts| hosts.on(name, Step::QueryPacemaker))?;
                if has_remote_nodes(&state) && is_vacated(&state, node.id) != Some(true) {
                    problem("its Pacemaker may hold connections to remote nodes", &standby);
                }
            }
        }
        if found.is_empty() { Ok(()) } else { Err(found) }
    }

    pub(in crate::cluster) fn restart(&self, node: &str) -> Checked<()> {
        self.on_hosts(|hosts| restart::restart(hosts, node))
    }
}

/// Why the daemon would refuse the `corosync.conf` of a node. It may have changed since the start.
fn unusable_configuration(report: &EngineReport) -> Option<String> {
    let text = report.conf.as_ref().filter(|_| !report.has_cluster_conf)?;
    let problems = configuration(COROSYNC_CONF, text.as_bytes()).err()?;
    Some(printable(&problems.first()?.to_string()).to_string())
}

/// Whether the XML output of `crm_mon` lists a remote node, a guest node or that of a bundle.
fn has_remote_nodes(state: &str) -> bool {
    state.lines().any(|line| line.contains("<node name=") && line.contains("type=\"remote\""))
}
