//! Plans how a running cluster gets a witness with a URL, moves to it, or loses it.
//!
//! All nodes must be members. Their own votes are then a majority, so the quorum never depends on
//! the old witness or the new one. The old one is cleaned up only when the new one votes,
//! except that `cluster-witness` empties a former record by itself.

use confdb::Configuration;
use confdb::load::configuration;
use confdb::witness::{Address, Kind};

use super::Switch;
use super::record::{Voters, await_emptied};
use super::store::{self, Store};
use super::{corosync, vote};
use crate::cluster::access::AccessList;
use crate::cluster::access::inventory::erase_certificate;
use crate::cluster::access::witness::Witness;
use crate::cluster::command::{Checked, Step};
use crate::cluster::finding::{Finding, any_problem};
use crate::cluster::host_report::{Host, ReportRequest};
use crate::cluster::nodes::{NodeChange, plan_of};
use crate::cluster::plan::join::key_and_witness;
use crate::cluster::plan::{self, wait_for_members};
use crate::cluster::remote::Remote;
use crate::cluster::{Session, collect, node_names, source};
use crate::loader::{Environment, kept_versions, read_file};

fn switch(here: &Host, conf: &Configuration, new: Option<&Address>) -> Checked<Switch> {
    match &here.report.corosync_conf {
        Some(text) => corosync::switch(here, conf, text, new),
        None => plan::change::switch_witness(here, new),
    }
}

impl Session<'_, '_, '_> {
    /// This host, and a change without steps that has the reports of all nodes.
    fn inspect_members(&self, result: impl Fn(&str) -> String) -> Checked<(Host, NodeChange)> {
        let (here, conf) = match self.local_host(&[])? {
            (here, conf) if source::uses_corosync_conf(&Environment::from_env()) => (here, conf),
            (_, _) => self.editable_host(&[])?,
        };
        plan::change::require_all_members(&here, &conf)?;
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes).with_addresses(&conf.cluster.nodes);
        let (hosts, findings) = collect::reports(&remote, &nodes, &ReportRequest::default());
        if any_problem(&findings) {
            return Err(findings);
        }
        let plan = plan_of(Ok(Vec::new()), findings, result(&conf.cluster.name));
        Ok((here, NodeChange { plan, remote, conf, hosts }))
    }

    pub(super) fn plan_store(&self, store: &Store) -> Checked<NodeChange> {
        let address = &store.address;
        let (here, mut change) =
            self.inspect_members(|name| format!("{address} is the witness of cluster {name}"))?;
        let NodeChange { plan, remote, conf, hosts } = &mut change;
        let (nodes, old) = (node_names(conf), store::address(conf));
        plan.findings.extend(store.check(remote, hosts, conf, false));
        if any_problem(&plan.findings) {
            return Err(std::mem::take(&mut plan.findings));
        }
        plan.steps.extend(store.distribute(remote, hosts));
        let mut back = Vec::new();
        if old.as_ref() != Some(address) {
            let switch = switch(&here, conf, Some(address))?;
            plan.steps.extend(has_qnetd(conf).then(|| Step::Tasks(plan::witness::stop(hosts))));
            plan.steps.extend(switch.forth);
            (back, plan.undo) = (switch.back, restore(remote, hosts, conf));
        }
        plan.steps.push(vote::start(hosts.iter()));
        let voters =
            Voters { remote: remote.clone(), members: nodes.clone(), address: address.clone() };
        plan.steps.push(voters.await_record_or(back));
        plan.steps.push(Step::Tasks(wait_for_members(&nodes, &nodes, true)));
        let is_moved = old.is_some_and(|it| it != *address);
        plan.steps.extend(is_moved.then(|| await_emptied(Some(address.url.clone()))));
        if address.kind == Kind::Server {
            plan.steps.push(store::erase(&store::holders(remote, hosts)));
        }
        // The certificates are erased last, so they show that an earlier run was interrupted.
        if has_qnetd(conf) || hosts.iter().any(Host::has_certificate) {
            let former = last_with_qnetd(conf);
            plan.steps.extend(former.and_then(|it| Witness::of(remote, &it)).map(Witness::forget));
            plan.steps.push(Step::run(&nodes, &erase_certificate(&conf.cluster.name)));
        }
        plan.steps.push(self.exchange_keys(remote, &nodes, conf).only_if_used().into());
        Ok(change)
    }

    /// The state of the nodes stays. With `keeps_own`, so do the credentials of this host.
    pub(super) fn plan_no_store(&self, keeps_own: bool) -> Checked<NodeChange> {
        let (here, mut change) =
            self.inspect_members(|name| format!("cluster {name} has no witness"))?;
        let NodeChange { plan, conf, hosts, .. } = &mut change;
        if store::address(conf).is_some() {
            plan.steps = switch(&here, conf, None)?.forth;
            plan.steps.push(await_emptied(None));
        }
        // The credentials of this host are erased last, so they show that a run was interrupted.
        let (own, others): (Vec<Host>, Vec<Host>) =
            hosts.iter().cloned().partition(|it| it.name == here.name);
        plan.steps.extend([Step::Tasks(vote::stop(hosts.iter())), store::erase(&others)]);
        plan.steps.extend((!keeps_own).then(|| store::erase(&own)));
        Ok(change)
    }
}

/// Whether the quorum device is that of `corosync-qdevice`.
pub(in crate::cluster) fn has_qnetd(conf: &Configuration) -> bool {
    conf.cluster.voting.device_votes.is_some() && store::address(conf).is_none()
}

/// The access list of the latest version that names a host with `corosync-qnetd`.
fn last_with_qnetd(conf: &Configuration) -> Option<AccessList> {
    let list = |it: &Configuration| key_and_witness(it).1.map(|_| AccessList::written_in(it));
    let stored = |path| configuration("", &read_file(path).ok()?).ok();
    let versions = kept_versions(Environment::from_env().file());
    let versions = versions.iter().rev().filter_map(|path| stored(path));
    let mut own = versions.filter(|it| it.cluster.name == conf.cluster.name);
    list(conf).or_else(|| own.find_map(|it| list(&it)))
}

/// The steps that let the nodes use the witness of `conf` again, once they use that configuration.
fn restore(remote: &Remote, hosts: &[Host], conf: &Configuration) -> Vec<Step> {
    let old = store::address(conf);
    let expected = old.clone();
    let mut steps = vec![Step::later(move |_| {
        let running = source::running().ok().and_then(|it| configuration("", &it.text).ok());
        let is_back = running.is_some_and(|it| store::address(&it) == expected);
        let remains = || Finding::new("the new witness is configured", "repeat the command").into();
        is_back.then(Vec::new).ok_or_else(remains)
    })];
    // The file of this host may be the operator's only copy.
    let mut others = hosts.to_vec();
    others.retain(|it| Some(&it.name) != remote.own());
    if let Some(old) = old {
        let old = Store::read(old, None).ok();
        steps.extend(old.map(|it| it.distribute(remote, hosts).unwrap_or(store::erase(&others))));
        return steps;
    }
    steps.extend([Step::Tasks(vote::stop(hosts)), store::erase(&others)]);
    if has_qnetd(conf) {
        let mut silent = hosts.to_vec();
        silent.iter_mut().for_each(|it| it.report.daemon = None);
        steps.push(Step::Tasks(plan::witness::start(&Vec::from_iter(&silent))));
    }
    steps
}
