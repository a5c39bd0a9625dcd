//! Collects reports from hosts over `ssh`, and tests the network between them.
//!
//! All hosts are queried in parallel. A host that does not reply becomes a finding.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Barrier;

use confdb::cluster::ring::Transport;
use confdb::{Cluster, Configuration};

use super::diagnosis::network::{NetworkSpec, from_daemons, from_probe, problems};
use super::finding::Finding;
use super::host_report::{Host, HostReport, ReportRequest, ignore_line_ends};
use super::inspect::{daemon::now, inspect};
use super::probe::{ProbePlan, READY, Received};
use super::remote::{Conversation, NOT_FOUND, Remote, RemoteError, in_parallel};
use crate::loader::Environment;

/// Seconds.
const REPORT_TIMEOUT: u32 = 30;

/// Seconds.
const PROBE_TIMEOUT: u32 = 30;

/// A host without a report.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Unreached {
    pub(super) finding: Finding,
    /// See [`RemoteError::is_denied`].
    pub(super) is_denied: bool,
}

/// Returns the reports of these hosts, and a finding for each host that did not reply.
pub(super) fn reports(
    remote: &Remote,
    names: &[String],
    request: &ReportRequest,
) -> (Vec<Host>, Vec<Finding>) {
    let (hosts, unreached) = replies(remote, names, request);
    (hosts, unreached.into_iter().map(|it| it.finding).collect())
}

pub(super) fn replies(
    remote: &Remote,
    names: &[String],
    request: &ReportRequest,
) -> (Vec<Host>, Vec<Unreached>) {
    let input = serde_json::to_vec(request).unwrap_or_default();
    let replies = in_parallel(names, |name| {
        if remote.is_this_process(name) {
            let report = inspect(request, &Environment::from_env());
            return Ok(Host { name: name.clone(), clock_offset: 0, report });
        }
        let before = now();
        let output =
            remote.run(name, "cluster look", &input, REPORT_TIMEOUT).map_err(|why| Unreached {
                is_denied: why.is_denied(),
                finding: report_failed(name, remote.destination(name), why),
            })?;
        let after = now();
        let found: HostReport = serde_json::from_slice(&output).map_err(|why| {
            let remedy = format!("install release {} on it", env!("CARGO_PKG_VERSION"));
            let finding = Finding::problem([name], format!("invalid report: {why}"), remedy);
            Unreached { finding, is_denied: false }
        })?;
        let clock_offset = clock_offset(found.clock, before, after);
        Ok(Host { name: name.clone(), clock_offset, report: found })
    });
    let (mut hosts, mut findings) = (Vec::new(), Vec::new());
    for answer in replies {
        match answer {
            Ok(host) => hosts.push(host),
            Err(finding) => findings.push(finding),
        }
    }
    ignore_line_ends(&mut hosts);
    (hosts, findings)
}

/// The minimum clock offset of a host that read `clock` at some time between `before` and `after`,
/// milliseconds.
fn clock_offset(clock: i64, before: i64, after: i64) -> i64 {
    if clock > after {
        clock - after
    } else if clock < before {
        clock - before
    } else {
        0
    }
}

/// The finding for a host without a report. `ssh` has connected to `destination`.
fn report_failed(name: &String, destination: &str, why: RemoteError) -> Finding {
    let own = env!("CARGO_PKG_VERSION");
    match why {
        RemoteError::Unreachable(_) => {
            Finding { nodes: vec![name.clone()], ..why.finding(destination, "ssh failed") }
        }
        RemoteError::Failed(NOT_FOUND, _) => {
            let remedy =
                format!("install release {own}: apt install ./clusterd_*.deb ./libcluster1_*.deb");
            Finding::problem([name], "clusterd is not installed", remedy)
        }
        RemoteError::Failed(code, output) if output.is_empty() => {
            let what = format!("cannot read its state: exit status {code} and no message");
            Finding::problem([name], what, "check the login to it, and CLUSTER_SSH if that is set")
        }
        RemoteError::Failed(_, output) => {
            let what = format!("cannot read its state: {}", output.replace('\n', "; "));
            Finding::problem([name], what, "fix this error")
        }
    }
}

/// Problems of the network. Hosts without a running daemon exchange test packets; for the others,
/// the statistics of their daemons are used.
pub(super) fn network_findings(remote: &Remote, hosts: &[Host], cluster: &Cluster) -> Vec<Finding> {
    let own: BTreeMap<String, _> =
        hosts.iter().filter_map(|host| Some((host.name.clone(), host.address()?))).collect();
    let idle = hosts.iter().filter(|host| host.report.daemon.is_none());
    let listeners: BTreeSet<String> =
        idle.map(|host| host.name.clone()).filter(|name| own.contains_key(name)).collect();
    // Test packets to the multicast group would reach running daemons, which count them as foreign.
    let quiet = hosts.iter().all(|host| host.report.daemon.is_none());
    let group = own.values().next().filter(|_| quiet).and_then(|it| cluster.group(*it));
    let size = usize::try_from(cluster.ring.limits.netmtu).unwrap_or(0);
    let port = cluster.ring.port;
    let multicast = matches!(cluster.ring.transport, Transport::Multicast { .. });
    let spec = NetworkSpec { port, size, multicast };
    let mut findings = problems(&from_daemons(hosts, spec), spec);
    if listeners.is_empty() || own.len() < 2 {
        return findings;
    }
    let token = format!("cluster-{:x}-{:x}", now(), std::process::id());
    let plan = |me: &String| ProbePlan {
        me: me.clone(),
        token: token.clone(),
        port,
        group,
        size,
        hosts: own.clone(),
        listeners: listeners.clone(),
    };
    let plans: Vec<ProbePlan> = own.keys().map(plan).collect();
    let replies = run_probe(remote, &plans);
    let senders: BTreeSet<String> = replies.keys().cloned().collect();
    let listened = replies.into_iter().filter(|(name, _)| listeners.contains(name)).collect();
    let (table, deaf) = from_probe(&senders, &listened);
    findings.extend(deaf);
    findings.extend(problems(&table, NetworkSpec { port, size, multicast: group.is_some() }));
    findings
}

/// Runs the network test. No host sends before all receive.
fn run_probe(remote: &Remote, plans: &[ProbePlan]) -> BTreeMap<String, Received> {
    let all = Barrier::new(plans.len());
    let replies = in_parallel(plans, |plan| {
        let listening = start_probe(remote, plan);
        all.wait();
        let mut probe = listening?;
        probe.write_line(READY).ok()?;
        let line = probe.read_line().ok()??;
        Some((plan.me.clone(), serde_json::from_str::<Received>(&line).ok()?))
    });
    replies.into_iter().flatten().collect()
}

/// Returns when the host is ready to receive; `None` if it failed.
fn start_probe(remote: &Remote, plan: &ProbePlan) -> Option<Conversation> {
    let mut probe = remote.converse(&plan.me, "cluster talk", PROBE_TIMEOUT)?;
    probe.write_line(&serde_json::to_string(plan).ok()?).ok()?;
    // The login shell may print something first.
    while probe.read_line().ok()??.trim() != READY {}
    Some(probe)
}

/// Selects the facts that the checks of a cluster require from each host.
pub(super) fn request(conf: &Configuration) -> ReportRequest {
    let names = conf.cluster.nodes.iter().map(|node| node.host().to_owned()).collect();
    let next_key = conf.cluster.ring.next_key.clone();
    let engine = conf.tree.original().is_some();
    ReportRequest { names, engine, keeps_engine: true, next_key, ..ReportRequest::default() }
}

/// Prepares reports of a cluster with a `corosync.conf`. Its node names need not resolve: the
/// checks use the addresses in that file. If it runs Corosync, that takes the place of the daemon.
pub(super) fn apply_corosync_conf(hosts: &mut [Host], conf: &Configuration) {
    if conf.tree.original().is_none() {
        return;
    }
    for HostReport { names, conf: file, corosync_conf, daemon, engine, .. } in
        hosts.iter_mut().map(|host| &mut host.report)
    {
        *file = corosync_conf.take().or(file.take());
        let corosync = || engine.as_ref().and_then(|engine| engine.corosync.clone());
        *daemon = daemon.take().or_else(corosync);
        for node in &conf.cluster.nodes {
            let address = node.host().parse().map(|address| vec![address]);
            let found =
                address.unwrap_or_else(|_| names.get(node.host()).cloned().unwrap_or_default());
            names.insert(node.name.clone(), found);
        }
    }
}

#[cfg(test)]
mod tests;
