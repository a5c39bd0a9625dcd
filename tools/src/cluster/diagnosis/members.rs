//! Checks that all nodes are members of one quorate cluster.
//!
//! If the reason for a missing member is unknown, the finding refers to the log. The unit
//! `corosync.service` runs the daemon of a node with a `corosync.conf`, `clusterd` or Corosync.

use std::collections::{BTreeMap, BTreeSet};

use super::files::has_corosync_conf;
use super::{SAME_RELEASE, has_known_cause, short_list};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Daemon, Host};

/// Checks the membership of all `nodes`. `causes` are the findings so far.
pub(in crate::cluster) fn members(
    hosts: &[Host],
    nodes: &[String],
    causes: &[Finding],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let down = hosts.iter().filter(|host| host.report.daemon.is_none());
    findings.extend(down.filter(|host| host.report.conf.is_some()).map(not_running));
    let running = || hosts.iter().filter_map(|host| Some((host, host.report.daemon.as_ref()?)));
    // After a partition, the quorate side counts as the cluster, else the largest one. Two nodes
    // may both be quorate: then the newest configuration decides.
    let weight = |daemon: &Daemon| (daemon.quorate, daemon.members.len(), daemon.version);
    let Some((_, main)) = running().max_by_key(|(_, daemon)| weight(daemon)) else {
        return findings;
    };
    for (host, daemon) in running().filter(|(host, _)| !main.members.contains(&host.name)) {
        if has_known_cause(&host.name, causes) {
            continue;
        }
        let waits = daemon.waits.first();
        let waits = waits.map_or(String::new(), |wait| format!(": it waits for {wait}"));
        findings.push(Finding::problem(
            [&host.name],
            format!("its daemon runs, but the node is not a member{waits}"),
            format!("see its log: {}", log_command(host)),
        ));
    }
    // A node that waits to be admitted sees no members.
    if !main.quorate && !main.members.is_empty() {
        let here: Vec<String> = main.members.iter().cloned().collect();
        let away: BTreeSet<&String> =
            nodes.iter().filter(|it| !main.members.contains(*it)).collect();
        let away: Vec<String> = away.into_iter().cloned().collect();
        findings.push(Finding::problem(
            &here,
            "the cluster is not quorate: services stay stopped",
            quorum_remedy(hosts, &away),
        ));
    }
    findings
}

fn not_running(host: &Host) -> Finding {
    if host.report.is_given_up {
        let what = "clusterd does not start: a consent to a loss has given up its configuration";
        return Finding::problem(
            [&host.name],
            what,
            "copy the file of a member to it, and start it",
        );
    }
    let last_line = host.report.complaints.last();
    let last_line = last_line.map_or(String::new(), |line| format!("; last log line: {line}"));
    let (daemon, remedy) = if has_corosync_conf(host) {
        ("the cluster daemon", "systemctl start corosync, or pcs cluster start")
    } else if host.report.systemd {
        ("clusterd", "systemctl start cman.target")
    } else {
        ("clusterd", "cman_tool join")
    };
    Finding::problem([&host.name], format!("{daemon} is not running{last_line}"), remedy)
}

/// How to regain quorum. The nodes in `away` are not members.
fn quorum_remedy(hosts: &[Host], away: &[String]) -> String {
    let is_corosync = hosts.iter().any(has_corosync_conf);
    let nodes = short_list(away);
    match (is_corosync, away) {
        (true, []) => "corosync-quorumtool -s shows the votes".to_owned(),
        (true, _) => format!("bring {nodes} back; corosync-quorumtool -s shows the votes"),
        (false, []) => "cluster status shows what is missing".to_owned(),
        (false, _) => {
            format!("bring {nodes} back; cman_tool what-if shows how many nodes are needed")
        }
    }
}

/// The command that shows the warnings of the cluster daemon.
fn log_command(host: &Host) -> &'static str {
    if has_corosync_conf(host) {
        "journalctl -u corosync -p warning"
    } else if host.report.systemd {
        "journalctl -t clusterd -p warning"
    } else {
        "tail /var/log/cluster/clusterd.log"
    }
}

/// Findings of the local daemon about nodes that are not members.
pub(in crate::cluster) fn others(here: &Host, nodes: &[String]) -> Vec<Finding> {
    let Some(daemon) = &here.report.daemon else { return Vec::new() };
    let path = |node: &String| daemon.paths.iter().find(|path| path.node == *node);
    let mut findings = Vec::new();
    let is_away = |node: &&String| **node != here.name && !daemon.members.contains(*node);
    for node in nodes.iter().filter(is_away) {
        findings.push(if path(node).is_some_and(|path| path.hears) {
            Finding::problem(
                [node],
                "it is not a member, although its packets arrive",
                format!("see the logs of both nodes: {}", log_command(here)),
            )
        } else {
            Finding::problem(
                [node],
                "it is not a member, and no packets arrive from it",
                "check that it is on, that its cluster daemon is running, that it has the same \
                 key, and that both firewalls allow the UDP ports of the cluster; cluster check \
                 without --here finds the cause",
            )
        });
    }
    findings
}

/// Members with another release than this node. Members announce their releases, so no `ssh` is
/// needed.
pub(in crate::cluster) fn releases(here: &Host) -> Vec<Finding> {
    let Some(Daemon { releases, .. }) = &here.report.daemon else { return Vec::new() };
    let Some(own) = releases.get(&here.name) else { return Vec::new() };
    let mut others: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
    for (node, release) in releases.iter().filter(|(_, release)| *release != own) {
        others.entry(release).or_default().push(node);
    }
    let finding = |(release, nodes): (&String, Vec<&String>)| {
        let what = format!("its daemon runs release {release}, the local one {own}");
        Finding::warning(nodes, what, SAME_RELEASE)
    };
    others.into_iter().map(finding).collect()
}
