//! Checks that all nodes have the same configuration and the same key.
//!
//! An older configuration is only a warning, because a node receives the newer one when it joins.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use confdb::Severity;
use confdb::cluster::ring::Key;
use confdb::load::configuration;
use confdb::load::corosync::{common_digest, is_corosync};
use health::unused::{RELOAD, differences};

use super::{group_by, has_known_cause, names_of, short_list, usual_and_others};
use crate::cluster::finding::{Finding, Level};
use crate::cluster::host_report::Host;

/// Checks keys and configurations.
pub(in crate::cluster) fn files(hosts: &[Host]) -> Vec<Finding> {
    let mut keys = keys(hosts);
    let next = next_key(hosts, &keys);
    keys.extend(next);
    let mut findings = configurations(hosts);
    // `cluster replace`, the remedy for a wrong key, copies the configuration too.
    findings.retain(|it| {
        let is_about = |node: &String| {
            keys.iter().any(|key| key.level == Level::Problem && key.is_about(node))
        };
        it.level == Level::Problem || !it.nodes.iter().all(is_about)
    });
    findings.extend(keys);
    findings
}

fn configurations(hosts: &[Host]) -> Vec<Finding> {
    // A given-up file has a finding of its own.
    let hosts = &Vec::from_iter(hosts.iter().filter(|it| !it.report.is_given_up).cloned())[..];
    if hosts.iter().any(has_corosync_conf) {
        let mut findings = corosync_files(hosts);
        let is_known = |host: &Host| findings.iter().any(|it| it.is_about(&host.name));
        let values = group_by(hosts, |host| (!is_known(host)).then(|| host.report.unused.clone()));
        for (value, nodes) in &values {
            let found = differences(value).into_iter();
            findings.extend(found.map(|(what, remedy)| Finding::warning(nodes, what, remedy)));
        }
        return findings;
    }
    let mut findings = Vec::new();
    let none = names_of(hosts, |host| host.report.conf.is_none());
    if !none.is_empty() && none.len() < hosts.len() {
        findings.push(Finding::problem(
            &none,
            "/etc/cluster/cluster.conf is missing",
            format!("on another node: {}", replace_commands(&none, "")),
        ));
    }
    let texts = group_by(hosts, |host| host.report.conf.clone());
    findings.extend(texts.iter().filter_map(|(text, nodes)| unusable(text, nodes)));
    let version = |text: &String| {
        let read = configuration("", text.as_bytes()).ok()?;
        Some((read.cluster.name, read.cluster.config_version))
    };
    // A file that its own daemon does not use was edited, and is not the right one.
    let in_use: Vec<Host> = hosts.iter().filter(|host| host.report.conf_in_use).cloned().collect();
    let in_use = if in_use.is_empty() { hosts } else { &in_use };
    let Some((usual, others)) = usual_and_others(in_use, &texts) else { return findings };
    let Some(usual) = version(usual) else { return findings };
    findings.extend(
        others
            .into_iter()
            .filter_map(|(text, nodes)| Some(differs(nodes, &version(text)?, &usual))),
    );
    findings
}

/// Name of a cluster, and version of its configuration.
type NameAndVersion = (String, u32);

/// The finding for nodes with another configuration.
fn differs(nodes: &[String], its: &NameAndVersion, usual: &NameAndVersion) -> Finding {
    let versions =
        || format!("it has version {} of the configuration, the others have {}", its.1, usual.1);
    if its.0 != usual.0 {
        return Finding::problem(
            nodes,
            format!("it has the configuration of cluster {} instead of {}", its.0, usual.0),
            format!("on another node: {}", replace_commands(nodes, " --overwrite")),
        );
    }
    match its.1.cmp(&usual.1) {
        Ordering::Equal => Finding::problem(
            nodes,
            format!("its version {} of the configuration differs from that of the others", its.1),
            "put the right file on a member, with a higher version, and run cman_tool version -r \
             there: all others receive it",
        ),
        Ordering::Greater => Finding::problem(
            nodes,
            versions(),
            "if it is the right one, put it on a member, with a version above both, and run \
             cman_tool version -r there; else copy the file of another node, or the node cannot \
             join after a restart",
        ),
        Ordering::Less => Finding::warning(
            nodes,
            versions(),
            "none needed: the node receives the new version when it joins",
        ),
    }
}

pub(in crate::cluster) fn has_corosync_conf(host: &Host) -> bool {
    host.report.conf.as_ref().is_some_and(|text| is_corosync("", text.as_bytes()))
}

/// Compares the `corosync.conf` of all nodes. Differences in comments and in `bindnetaddr` are
/// ignored.
fn corosync_files(hosts: &[Host]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let none = names_of(hosts, |host| host.report.conf.is_none());
    if !none.is_empty() {
        let what = "/etc/corosync/corosync.conf is missing";
        findings.push(Finding::problem(&none, what, "copy it from another node"));
    }
    let texts = group_by(hosts, |host| host.report.conf.clone());
    findings.extend(texts.iter().filter_map(|(text, nodes)| unusable(text, nodes)));
    let digest = |host: &Host| Some(common_digest(host.report.conf.as_ref()?.as_bytes()));
    let contents = group_by(hosts, |host| digest(host).map(|digest| format!("{digest:?}")));
    let Some((usual, others)) = usual_and_others(hosts, &contents) else { return findings };
    let has_usual = |host: &&Host| contents.get(usual).is_some_and(|it| it.contains(&host.name));
    let members: Vec<String> = hosts.iter().filter(has_usual).flat_map(Host::members).collect();
    let running = names_of(hosts, |host| host.report.daemon.is_some());
    let is_apart =
        |node: &String| !members.is_empty() && running.contains(node) && !members.contains(node);
    let finding = |(_, nodes): (&String, &Vec<String>)| {
        let what = "its corosync.conf differs from that of the others";
        // With another name, port or cipher it ignores their packets, which is no sign of a
        // firewall.
        if nodes.iter().all(is_apart) {
            let remedy = "copy the right file to it, then run systemctl restart corosync there";
            return Finding::problem(nodes, format!("{what}, and it is not a member"), remedy);
        }
        Finding::warning(nodes, what, RELOAD)
    };
    findings.extend(others.into_iter().map(finding));
    findings
}

/// The errors of an invalid configuration.
pub(in crate::cluster) fn unusable(text: &str, nodes: &[String]) -> Option<Finding> {
    let name = if is_corosync("", text.as_bytes()) { "corosync.conf" } else { "cluster.conf" };
    let problems = configuration(name, text.as_bytes()).err()?;
    let errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
    let errors: Vec<String> = errors.map(ToString::to_string).collect();
    let remedy = "correct the file, and check it with ccs_config_validate";
    Some(Finding::problem(nodes, errors.join("; "), remedy))
}

/// Compares the key files. A node that was down while the key was changed also has an old
/// configuration, so copying only the key would not help.
pub(in crate::cluster) fn keys(hosts: &[Host]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let Some((key, _)) = hosts.iter().filter_map(key_and_weight).max_by_key(|(_, weight)| *weight)
    else {
        return findings;
    };
    let Key::File(path) = key else {
        if matches!(key, Key::Name(_)) && !hosts.iter().any(Host::has_agreed_key) {
            findings.push(Finding::warning(
                names_of(hosts, |_| true),
                "no key file is configured: until the nodes have agreed on a key, any host on the \
                 network can become root on all nodes",
                if hosts.iter().any(has_corosync_conf) {
                    "run corosync-keygen, copy /etc/corosync/authkey to all nodes, set \
                     crypto_cipher: aes256 and crypto_hash: sha256 in totem, and restart all nodes"
                        .to_owned()
                } else if hosts.iter().any(|host| host.report.in_directory) {
                    "see \"Change the key\" in /usr/share/doc/clusterd/docs/operations.md"
                        .to_owned()
                } else {
                    "create one: cluster key rotate".to_owned()
                },
            ));
        }
        return findings;
    };
    let fingerprints = group_by(hosts, |host| Some(host.report.key.as_ref()?.fingerprint.clone()));
    let holder = key_to_use(hosts, &fingerprints);
    // An invalid configuration names no key file.
    let none = names_of(hosts, |host| host.report.key.is_none() && host.conf().is_some());
    if !none.is_empty() {
        let remedy = match holder {
            Some((holder, _)) => replace_command(holder, &none),
            None => new_key(hosts, &path),
        };
        findings.push(Finding::problem(&none, format!("{path} is missing"), remedy));
    }
    if let Some((holder, weight)) = holder {
        findings.extend(other_keys(hosts, &fingerprints, holder, weight));
    }
    findings.extend(outdated_daemons(hosts, &path, &findings));
    let open = names_of(hosts, |host| host.report.key.as_ref().is_some_and(|key| key.open));
    if !open.is_empty() {
        let remedy = format!("chmod 400 {}", text::quote(&path));
        findings.push(Finding::warning(
            &open,
            format!("{path} is readable by other users than root"),
            remedy,
        ));
    }
    findings
}

/// Checks the next key while the cluster changes its key. A node without it cannot join. `known`
/// are findings about the current key, whose remedy copies both.
fn next_key(hosts: &[Host], known: &[Finding]) -> Option<Finding> {
    let has_file =
        |host: &&Host| host.report.next_key.as_ref().is_some_and(|key| !key.fingerprint.is_empty());
    let weighed = hosts.iter().filter_map(|host| Some((host, key_and_weight(host)?.1)));
    let holder = weighed.filter(|(host, _)| has_file(host)).max_by_key(|(_, weight)| *weight);
    let Some((holder, _)) = holder else { return no_next_key(hosts) };
    let right = holder.report.next_key.as_ref()?;
    let differs = |host: &Host| {
        let key = host.report.next_key.as_ref();
        let is_known = known.iter().any(|it| it.level == Level::Problem && it.is_about(&host.name));
        key.is_some_and(|key| key.fingerprint != right.fingerprint) && !is_known
    };
    let nodes = names_of(hosts, differs);
    let path = next_key_path(holder)?;
    let what = format!("{path}, the next key, is missing or differs from that of {}", holder.name);
    (!nodes.is_empty()).then(|| Finding::problem(&nodes, what, replace_command(holder, &nodes)))
}

/// The finding if no host has the next key.
fn no_next_key(hosts: &[Host]) -> Option<Finding> {
    let without = |host: &Host| host.report.next_key.is_some() && next_key_path(host).is_some();
    let nodes = names_of(hosts, without);
    let path = hosts.iter().filter(|host| without(host)).find_map(next_key_path)?;
    let what = format!("{path}, the next key, is missing: clusterd cannot start");
    Some(Finding::problem(&nodes, what, new_key_command(&path)))
}

/// Path of the next key in the configuration that takes precedence.
pub(in crate::cluster) fn next_key_of_cluster(hosts: &[Host]) -> Option<String> {
    let weighed = hosts.iter().filter_map(|host| Some((host, key_and_weight(host)?.1)));
    next_key_path(weighed.max_by_key(|(_, weight)| *weight)?.0)
}

fn next_key_path(host: &Host) -> Option<String> {
    host.conf()?.cluster.ring.next_key
}

fn new_key_command(path: &str) -> String {
    format!("run cman_keygen {} on one node, and copy the file to the others", text::quote(path))
}

/// The remedy if no node has the key file any more. A running daemon keeps its key, so that a node
/// that starts with the new one would be alone.
fn new_key(hosts: &[Host], path: &str) -> String {
    let is_corosync = hosts.iter().any(has_corosync_conf);
    let restart = match hosts.iter().find(|host| host.report.daemon.is_some()) {
        None => "",
        Some(_) if is_corosync => {
            "; then restart the whole cluster: pcs cluster stop --all && pcs cluster start --all"
        }
        Some(host) if host.report.systemd => {
            "; then restart the whole cluster: cluster stop --all && cluster start --all"
        }
        Some(_) => "; then run cman_tool leave on all nodes, and cman_tool join on all nodes",
    };
    if is_corosync {
        let path = text::quote(path);
        return format!(
            "run corosync-keygen -k {path} on one node, and copy the file to the others{restart}"
        );
    }
    new_key_command(path) + restart
}

/// Daemons that started with another key than the file has now. A node that has started since
/// ignores their packets. After a regular change of the key, all daemons use the new file.
fn outdated_daemons(hosts: &[Host], path: &str, causes: &[Finding]) -> Option<Finding> {
    let is_outdated = |host: &Host| {
        let Some(daemon) = &host.report.daemon else { return false };
        let silent = |peer: &Host| daemon.paths.iter().any(|it| it.node == peer.name && !it.hears);
        let rejects = |host: &Host| {
            host.report.daemon.as_ref().is_some_and(|daemon| daemon.foreign_packets > 0)
        };
        let fingerprint = |host: &Host| host.report.key.as_ref().map(|key| key.fingerprint.clone());
        let has_restarted = |peer: &Host| {
            !peer.report.key_changed && rejects(peer) && fingerprint(peer) == fingerprint(host)
        };
        host.report.key_changed
            && rejects(host)
            && hosts.iter().any(|peer| silent(peer) && has_restarted(peer))
            && !has_known_cause(&host.name, causes)
    };
    let first = hosts.iter().find(|host| is_outdated(host))?;
    let restart = if has_corosync_conf(first) {
        "systemctl restart corosync"
    } else if first.report.systemd {
        "systemctl restart clusterd"
    } else {
        "cman_tool -w leave; cman_tool join"
    };
    let what = format!("its daemon has an older key than {path}, which was changed since");
    Some(Finding::problem(names_of(hosts, is_outdated), what, format!("restart it: {restart}")))
}

/// Names of hosts by the fingerprint of their key.
type HostsByKey = BTreeMap<String, Vec<String>>;

/// The host whose key the others should get, with its weight. Between equal weights, the most
/// frequent key wins.
fn key_to_use<'h>(hosts: &'h [Host], fingerprints: &HostsByKey) -> Option<(&'h Host, Weight)> {
    let weighed = hosts.iter().rev().filter_map(|host| {
        let alike = fingerprints.get(&host.report.key.as_ref()?.fingerprint)?.len();
        Some((host, key_and_weight(host)?.1, alike))
    });
    let (host, weight, _) = weighed.max_by_key(|(_, weight, alike)| (*weight, *alike))?;
    Some((host, weight))
}

/// Findings for nodes with another key.
fn other_keys(
    hosts: &[Host],
    fingerprints: &HostsByKey,
    holder: &Host,
    weight: Weight,
) -> Vec<Finding> {
    let key_to_use = holder.report.key.as_ref().map(|key| &key.fingerprint);
    let names = key_to_use
        .and_then(|fingerprint| fingerprints.get(fingerprint))
        .map(|nodes| short_list(nodes))
        .unwrap_or_default();
    let finding = |(_, nodes): (&String, &Vec<String>)| {
        let its = hosts.iter().filter(|host| nodes.contains(&host.name)).filter_map(key_and_weight);
        let version = its.map(|(_, weight)| weight.version).max().unwrap_or(weight.version);
        let missed = if version < weight.version {
            format!(
                ": it missed a key change, and has version {version} of the configuration \
                     instead of {}",
                weight.version
            )
        } else {
            String::new()
        };
        let what = format!("its key differs from that of {names}{missed}");
        Finding::problem(nodes, what, replace_command(holder, nodes))
    };
    fingerprints
        .iter()
        .filter(|(fingerprint, _)| Some(*fingerprint) != key_to_use)
        .map(finding)
        .collect()
}

/// Precedence of the files of a host. The fields are compared in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Weight {
    quorate: bool,
    version: u32,
    /// Number of members that the daemon sees.
    members: usize,
}

/// The key setting in the configuration of a host, and the weight of the host.
fn key_and_weight(host: &Host) -> Option<(Key, Weight)> {
    let cluster = host.conf()?.cluster;
    let daemon = host.report.daemon.as_ref();
    let weight = Weight {
        quorate: daemon.is_some_and(|daemon| daemon.quorate),
        version: cluster.config_version,
        members: daemon.map_or(0, |daemon| daemon.members.len()),
    };
    Some((cluster.ring.key, weight))
}

/// The command that copies key and configuration to these nodes and restarts their daemons.
fn replace_command(holder: &Host, nodes: &[String]) -> String {
    let from = &holder.name;
    if has_corosync_conf(holder) || holder.report.in_directory {
        return format!(
            "copy the key file of {from} to it, and restart its cluster daemon unless it is a \
             member. If you are changing the key, copy the new file to all nodes, and reload"
        );
    }
    format!("on {from}: {}", replace_commands(nodes, ""))
}

/// One command for each node, with the same options.
fn replace_commands(nodes: &[String], options: &str) -> String {
    let command = |node: &String| format!("cluster replace {}", text::operand_with(node, options));
    nodes.iter().map(command).collect::<Vec<_>>().join("; ")
}
