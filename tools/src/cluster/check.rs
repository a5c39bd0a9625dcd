//! `cluster check`: diagnoses problems of the cluster from the reports of all nodes.
//!
//! Findings are printed immediately. Consequences of a known cause are left out: a node with the
//! wrong key, for example, cannot join, and only the key is reported. Fence devices are checked
//! last, because a dead one takes its full timeout. If this host has no `ssh` access to the others,
//! the findings come from its own daemon.
//!
//! A cluster with a `corosync.conf` may run `clusterd` or still Corosync, whose tools then report
//! the state of the cluster.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use confdb::load::Configuration;
use control::{ServiceView, Unknown, check_problem, standby_problems};
use health::{Severity, hang_remedy};

use super::backend::{Backend, Inspect, RealCluster};
use super::collect::{self, Unreached, apply_corosync_conf, request};
use super::condition::{Condition, Unmet};
use super::diagnosis::silence::Silences;
use super::diagnosis::{self, has_known_cause};
use super::edit::finding_of;
use super::finding::{Finding, News, list};
use super::host_report::{Host, ReportRequest};
use super::question::Question;
use super::remote::{Remote, in_parallel};
use super::{access, gate, live, node_names, question, service, source};

/// Time for services that are starting or moving, before they count as a problem.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Collects the findings, and passes each on immediately.
struct Report<'r> {
    findings: Vec<Finding>,
    show: &'r mut dyn FnMut(News<'_>),
}

impl Report<'_> {
    fn add(&mut self, found: Vec<Finding>) {
        (self.show)(News::Findings(&found));
        self.findings.extend(found);
    }

    /// The first checks. Their findings explain those of later ones.
    fn add_causes(&mut self, hosts: &[Host], configured: &[String]) {
        self.add(diagnosis::programs(hosts));
        self.add(Vec::from_iter(source::ignored_variable()));
        self.add(diagnosis::names::names(hosts, configured));
        self.add(diagnosis::disks(hosts));
        self.add(diagnosis::files::files(hosts));
    }

    fn add_register(&mut self, hosts: &[Host], nodes: &[String]) {
        self.add(diagnosis::register::findings(hosts));
        let copies = diagnosis::register::copies(hosts, nodes);
        if !copies.is_empty() {
            (self.show)(News::Register(&copies));
        }
    }

    /// The last checks: would the cluster survive a failure?
    fn finish(mut self, remote: &Remote, hosts: &mut [Host], conf: &Configuration) -> Vec<Finding> {
        if let Some(silences) = Silences::of(hosts, &conf.cluster.ring.timers) {
            (self.show)(News::Silences(&silences));
            self.add(silences.findings(conf));
        }
        self.add(diagnosis::memory_root(hosts));
        self.add(super::adopt::findings(hosts, conf));
        self.add(diagnosis::safety::safety(hosts, &conf.cluster, &conf.tree, &self.findings));
        self.add(ineffective_settings(hosts, conf));
        self.add(super::fence::ignored_trust(&conf.tree));
        self.add(hanging_managers(remote, hosts));
        self.add(services(remote, hosts));
        fence_devices(remote, hosts, conf, &mut self);
        self.findings
    }
}

/// Checks all `nodes` over `ssh`.
pub(super) fn all(
    remote: &Remote,
    nodes: &[String],
    conf: &Configuration,
    show: &mut dyn FnMut(News<'_>),
) -> Vec<Finding> {
    let configured = node_names(conf);
    let mut report = Report { findings: Vec::new(), show };
    let (mut hosts, unreached) = reports(remote, nodes, conf);
    apply_corosync_conf(&mut hosts, conf);
    let here = hosts.iter().find(|host| Some(&host.name) == remote.own());
    let silent: Vec<String> = unreached.iter().flat_map(|it| it.finding.nodes.clone()).collect();
    report.add(unreachable_findings(here, unreached));
    report.add_causes(&hosts, &configured);
    report.add(diagnosis::engines::engines(&hosts));
    report.add(diagnosis::engines::stopped_pacemaker(&hosts).into_iter().collect());
    report.add(hosts.iter().flat_map(diagnosis::engines::broken_links).collect());
    let comparable = comparable(&hosts, &report.findings);
    report.add(collect::network_findings(remote, &comparable, &conf.cluster));
    report.add(diagnosis::members::members(&hosts, &configured, &report.findings));
    report.add_register(&hosts, nodes);
    report.add(diagnosis::clocks(&hosts));
    let is_complete = nodes.len() == configured.len();
    report.add(access::check::findings(remote, &hosts, &silent, conf, is_complete));
    report.finish(remote, &mut hosts, conf)
}

/// Collects the reports. If this host has missed the version that names the next key of the
/// cluster, a second round asks for that key.
fn reports(remote: &Remote, nodes: &[String], conf: &Configuration) -> (Vec<Host>, Vec<Unreached>) {
    let request = ReportRequest { probe_witness: true, register: true, ..request(conf) };
    let (hosts, unreached) = collect::replies(remote, nodes, &request);
    let next_key = diagnosis::files::next_key_of_cluster(&hosts);
    if next_key.is_none() || next_key == request.next_key {
        return (hosts, unreached);
    }
    collect::replies(remote, nodes, &ReportRequest { next_key, ..request })
}

/// Checks with the information of this host and its daemon only.
pub(super) fn here(
    remote: &Remote,
    here: Host,
    conf: &Configuration,
    show: &mut dyn FnMut(News<'_>),
) -> Vec<Finding> {
    let configured = node_names(conf);
    let mut report = Report { findings: Vec::new(), show };
    let mut hosts = [here];
    apply_corosync_conf(&mut hosts, conf);
    report.add_causes(&hosts, &configured);
    report.add(diagnosis::members::members(&hosts, &configured, &report.findings));
    let [own] = &hosts;
    report.add(diagnosis::engines::broken_links(own));
    report.add(diagnosis::members::others(own, &configured));
    report.add(diagnosis::members::releases(own));
    report.add_register(&hosts, std::slice::from_ref(&own.name));
    report.add(access::check::findings(remote, &hosts, &[], conf, false));
    report.finish(remote, &mut hosts, conf)
}

/// Problems that would prevent these hosts from joining, or would appear afterwards.
pub(super) fn ready(
    remote: &Remote,
    hosts: &[Host],
    nodes: &[String],
    conf: &Configuration,
) -> Vec<Finding> {
    let mut findings = diagnosis::programs(hosts);
    let in_directory = hosts.iter().filter(|host| host.report.in_directory);
    findings.extend(in_directory.map(|host| source::in_directory(&host.name)));
    findings.extend(diagnosis::names::names(hosts, nodes));
    findings.extend(diagnosis::disks(hosts));
    findings.extend(diagnosis::clocks(hosts));
    findings.extend(missing_packages(hosts, conf));
    // A wrong key does not matter here, because the plan copies the right one.
    let comparable = comparable(hosts, &diagnosis::files::files(hosts));
    findings.extend(collect::network_findings(remote, &comparable, &conf.cluster));
    findings
}

/// Packages that the configuration requires, and that these hosts do not have. A node can join
/// without them, and get them later.
pub(super) fn missing_packages(hosts: &[Host], conf: &Configuration) -> Vec<Finding> {
    let missing = diagnosis::safety::not_installed(hosts, &conf.tree);
    missing.into_iter().map(Finding::into_warning).collect()
}

/// The warnings of `ccs_config_validate` about unsafe settings, services and typing errors. Those
/// about keys and fencing have findings of their own.
fn ineffective_settings(hosts: &[Host], conf: &Configuration) -> Vec<Finding> {
    let Some(host) = hosts.first() else { return Vec::new() };
    let is_ineffective = |it: &confdb::Problem| {
        conf.tree.original().is_none() && (it.misspelled || it.path.starts_with("cluster.rm"))
    };
    let warnings = conf.warnings.iter().filter(|it| it.hazard.is_some() || is_ineffective(it));
    warnings.map(|it| finding_of(it.clone(), &host.name, false)).collect()
}

/// Managers that do not reply on their own host.
fn hanging_managers(remote: &Remote, hosts: &[Host]) -> Vec<Finding> {
    let found = in_parallel(hosts, |Host { name, report, .. }| {
        let runs = report.daemon.is_some() && (report.fenced || report.rgmanager);
        let reply = runs.then(|| Question::HangingManagers.send::<Vec<String>>(remote, name));
        let mut hanging = match reply.unwrap_or(Ok(Vec::new())) {
            Ok(hanging) => hanging,
            Err(why) => {
                return vec![why.finding(name, "its managers were not checked").into_warning()];
            }
        };
        // For this host, `stopped_services` reports that.
        hanging.retain(|it| it != "rgmanager" || Some(name) != remote.own());
        let finding = |it: String| {
            Finding::problem([name], format!("{it} does not answer there"), end_hang(&it, name))
        };
        hanging.into_iter().map(finding).collect()
    });
    found.concat()
}

fn end_hang(program: &str, node: &str) -> String {
    let cause = format!("its log may show the cause: /var/log/cluster/{program}.log");
    format!("{cause}; to replace it, {}", hang_remedy(program, node))
}

/// Services that are down, hosts that could not start a service, and hosts that would not start the
/// cluster after a reboot.
fn services(remote: &Remote, hosts: &[Host]) -> Vec<Finding> {
    let here = hosts.iter().find(|host| Some(&host.name) == remote.own());
    let text = here.or(hosts.first()).and_then(|host| host.report.conf.as_deref());
    let mut findings = service::hosts::unable(remote, hosts, text);
    findings
        .extend(here.into_iter().flat_map(|_| stopped_services(&RealCluster::new(remote.clone()))));
    let disabled = diagnosis::names_of(hosts, |host| host.report.disabled_at_boot);
    if !disabled.is_empty() {
        let what = "the cluster does not start there at boot";
        findings.push(Finding::warning(&disabled, what, "on each: cluster enable"));
    }
    findings
}

/// Services that should run and do not. The causes of a missing daemon, quorum or `rgmanager` are
/// reported elsewhere.
pub(super) fn stopped_services(cluster: &dyn Backend) -> Vec<Finding> {
    let mut waited = Duration::ZERO;
    let facts = loop {
        let (polled, facts) = (Instant::now(), Inspect::facts(cluster).ok());
        let Some(facts) = facts.filter(|it| it.required.rgmanager) else { return Vec::new() };
        let is_pending = matches!(Condition::AllRunning.check(&facts), Err(Unmet::Pending(_)));
        if !is_pending
            || waited >= SETTLE_TIME
            || facts.services.is_err()
            || !facts.picture.status.quorum.quorate
        {
            break facts;
        }
        waited += cluster.pause(polled);
    };
    let view = match &facts.services {
        Ok(view) if facts.picture.status.quorum.quorate => view,
        Ok(_) | Err(Unknown::NotRunning) => return Vec::new(),
        Err(why) => {
            let what = format!("the state of the services is unknown: rgmanager {why}");
            let remedy = end_hang("rgmanager", facts.here());
            return vec![Finding::problem([facts.here()], what, remedy)];
        }
    };
    let services = view.services.services().iter();
    let down = services.filter(|(name, it)| {
        it.phase == control::Phase::Failed
            || live::is_due(view, name, it) && !live::is_running(view, name, it)
    });
    let finding = |(name, _): (&String, _)| {
        Finding::problem([facts.here()], live::describe(view, name), gate::show_command(name))
    };
    let impaired = view.services.services().keys().flat_map(|name| impairments(view, name));
    down.map(finding).chain(impaired.map(|it| it.at(facts.here()))).collect()
}

/// The failed checks of a service, its failed starts and its copies, as the status has them.
fn impairments(view: &ServiceView, name: &str) -> Vec<Finding> {
    let found = check_problem(view, name).into_iter().chain(standby_problems(view, name));
    let found = found.chain(control::provider_problem(view, name));
    let found = found.chain(control::database_problems(view, name));
    let finding = |it: health::Problem| {
        let finding = Finding::new(format!("{}: {}", it.what, it.why), it.remedy);
        if it.code.severity() == Severity::Critical { finding } else { finding.into_warning() }
    };
    found.map(finding).chain(service::database::differences(view, name)).collect()
}

/// Leaves out nodes that ignore the packets of the others for a known reason, such as another key.
/// Their silence does not indicate a firewall.
fn comparable(hosts: &[Host], causes: &[Finding]) -> Vec<Host> {
    let apart = |host: &&Host| host.report.daemon.is_some() && has_known_cause(&host.name, causes);
    hosts.iter().filter(|host| !apart(host)).cloned().collect()
}

/// Checks the fence devices from each host in turn, because many devices accept only one
/// connection. A device that fails everywhere for the same reason is reported once.
fn fence_devices(
    remote: &Remote,
    hosts: &mut [Host],
    conf: &Configuration,
    report: &mut Report<'_>,
) {
    if !diagnosis::safety::has_fencing(&conf.tree) {
        return;
    }
    let mut known = BTreeSet::new();
    for host in hosts.iter_mut().filter(|host| host.report.fenced) {
        let begins =
            format!("checking the fence devices from {}, which may take a minute", host.name);
        (report.show)(News::Progress(&begins));
        match question::fence_devices(remote, &host.name) {
            Ok(checks) => host.report.fencing = checks,
            Err(why) => {
                let what =
                    format!("it is unknown whether it can fence other nodes: {}", why.cause());
                let remedy = "repeat the test of the fence devices on it";
                report.add(vec![Finding::problem([&host.name], what, remedy)]);
            }
        }
        report.add(diagnosis::safety::devices(host, &mut known));
    }
}

/// Findings for hosts that `ssh` does not reach. If this host has no access to any other, the
/// cluster was set up from elsewhere. That is one finding, and not a fault of the others.
fn unreachable_findings(here: Option<&Host>, unreached: Vec<Unreached>) -> Vec<Finding> {
    let are_denied = !unreached.is_empty() && unreached.iter().all(|it| it.is_denied);
    let unreached = unreached.into_iter().map(|it| it.finding);
    let Some(here) = here.filter(|_| are_denied) else { return unreached.collect() };
    let names: Vec<String> = unreached.flat_map(|it| it.nodes).collect();
    let what = format!(
        "it cannot log in to {} with ssh; these findings come from its own daemon only",
        list(&names)
    );
    let remedy = "on a node that can log in to all others: cluster key ssh";
    let mut findings = vec![Finding::warning([&here.name], what, remedy)];
    findings.extend(diagnosis::members::others(here, &names));
    findings.extend(diagnosis::members::releases(here));
    findings
}

#[cfg(test)]
mod tests;
