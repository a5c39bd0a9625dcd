//! The parts of `cluster adopt` that `cluster upgrade` uses under Pacemaker: the packages do not
//! restart a daemon there, because that would stop the resources of its node.

use std::fs::File;
use std::time::Instant;

use client::Node;
use text::quote;

use super::Ssh;
use super::hosts::{Failure, Hosts};
use super::lock::lock;
use super::step::Step;
use super::transaction::restart::{self, Unfinished};
use crate::cluster::engine::PACEMAKER;
use crate::cluster::finding::{Checked, Finding};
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

    /// Looks for the journal of an earlier run. Its nodes count as members from now on. Fails while
    /// another node has a live run.
    pub(in crate::cluster) fn unfinished(&mut self) -> Checked<Option<Unfinished>> {
        let (remote, start) = (self.remote, Instant::now());
        let mut ssh = Ssh { remote, nodes: &[], start, out: None };
        Ok(restart::find_abandoned(&mut ssh, &mut self.members, &|it| remote.is_own(it))?)
    }

    pub(in crate::cluster) fn resume(&self, earlier: Unfinished) -> Checked<()> {
        self.on_hosts(|hosts| restart::resume(hosts, earlier))
    }

    /// Fails if the resources or programs of a node would not survive the restart of its daemon.
    pub(in crate::cluster) fn check(&self, node: &Node) -> Checked<()> {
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

/// Whether the XML output of `crm_mon` lists a remote node, a guest node or that of a bundle.
fn has_remote_nodes(state: &str) -> bool {
    state.lines().any(|line| line.contains("<node name=") && line.contains("type=\"remote\""))
}
