//! Finds obstacles to moving a cluster between Corosync and `clusterd`, in the reports of all
//! nodes.

use confdb::load::Configuration;
use confdb::load::corosync::differences::applying;
use text::{printable, quote};

use crate::cluster::diagnosis::engines::broken_links;
use crate::cluster::diagnosis::{group_by, usual_and_others};
use crate::cluster::engine::Engine;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{EngineReport, Host};

/// Checks the nodes of a cluster with this many nodes.
pub(super) fn differences(hosts: &[Host], nodes: usize, to: Engine) -> Vec<Finding> {
    let mut findings = files(hosts);
    // An interrupted switch leaves nodes stopped or apart.
    let is_resumed = super::is_resumed(hosts);
    for host in hosts {
        let Some(engine) = &host.report.engine else {
            let remedy = format!("install release {} on it", env!("CARGO_PKG_VERSION"));
            findings.push(Finding::problem([&host.name], "its release cannot switch", remedy));
            continue;
        };
        findings.extend(obstacles(&host.name, engine, to));
        if !is_resumed {
            findings.extend(state(&host.name, engine, nodes, to));
        }
        findings.extend(broken_links(host));
    }
    findings
}

/// The intended differences from Corosync that a change of the file avoids, with that change.
const AVOIDABLE: [(&str, &str); 7] = [
    (
        "lowering-waits",
        "to start without all nodes, run corosync-quorumtool -e; or remove the option",
    ),
    ("no-provider", "set provider: corosync_votequorum in quorum, and check the votes"),
    ("default-pause", "to keep the time of Corosync, set token_coefficient: 650 in totem"),
    ("tie-is-only-kept", "if half of the nodes must be able to start alone, add a quorum device"),
    ("last-man-votes", "give each node one vote, or remove last_man_standing"),
    ("always-encrypted", "create a key file, and set crypto_cipher and crypto_hash in totem"),
    ("high-bit-on", "write the present id of each node into the file, as its nodeid"),
];

/// The warnings of the reader of `corosync.conf`, and the avoidable differences that it causes.
pub(super) fn of_configuration(conf: &Configuration, here: &str) -> Vec<Finding> {
    let warning = |what: String, remedy: &str| Finding::warning([here], printable(&what), remedy);
    let lines =
        conf.warnings.iter().map(|it| warning(it.to_string(), "correct or remove the line"));
    let differences = applying(conf).into_iter().filter_map(|difference| {
        let (_, remedy) = AVOIDABLE.iter().find(|(name, _)| *name == difference.name)?;
        Some(warning(format!("difference: {difference}"), remedy))
    });
    lines.chain(differences).collect()
}

/// The lines of a `corosync.conf` that have an effect, with their numbers. If the nodes have
/// addresses, `bindnetaddr` has none.
fn settings(conf: &str) -> Vec<(usize, &str)> {
    let has_key = |line: &str, key: &str| line.split(':').next().map(str::trim) == Some(key);
    let has_addresses = conf.lines().any(|line| has_key(line, "ring0_addr"));
    let has_effect = |(_, line): &(usize, &str)| {
        !(line.is_empty() || line.starts_with('#') || has_addresses && has_key(line, "bindnetaddr"))
    };
    (1..).zip(conf.lines().map(str::trim)).filter(has_effect).collect()
}

/// Checks that all nodes have the same configuration and key.
fn files(hosts: &[Host]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let engine = |host: &Host| host.report.engine.clone();
    let texts = |conf: String| settings(&conf).iter().map(|(_, it)| (*it).to_owned()).collect();
    let confs = group_by::<Vec<String>>(hosts, |host| engine(host)?.conf.map(texts));
    if let Some((usual, others)) = usual_and_others(hosts, &confs) {
        let from = confs.get(usual).and_then(|nodes| nodes.first()).map_or("", String::as_str);
        for (lines, nodes) in others {
            let same = usual.iter().zip(lines).take_while(|(one, other)| one == other).count();
            let host = hosts.iter().find(|host| nodes.first() == Some(&host.name));
            let conf = host.and_then(|host| engine(host)?.conf).unwrap_or_default();
            let end = (conf.lines().count() + 1, "");
            let (line, text) = settings(&conf).get(same).copied().unwrap_or(end);
            let text = printable(text);
            findings.push(Finding::problem(
                nodes,
                format!(
                    "its corosync.conf differs from that of {from}, first in line {line}: {text}"
                ),
                format!(
                    "copy the right one to all nodes: pcs cluster sync, or scp; then on {from}: \
                         corosync-cfgtool -R"
                ),
            ));
        }
    }
    let keys = group_by(hosts, |host| Some(engine(host)?.key.unwrap_or_default()));
    if let Some((usual, others)) = usual_and_others(hosts, &keys) {
        let from = keys.get(usual).and_then(|nodes| nodes.first()).map_or("", String::as_str);
        for (key, nodes) in others {
            let what = if key.is_empty() { "is missing" } else { "differs" };
            let copy = |node: &String| {
                format!("scp -p /etc/corosync/authkey {}:/etc/corosync/", quote(node))
            };
            let copies: Vec<String> = nodes.iter().map(copy).collect();
            findings.push(Finding::problem(
                nodes,
                format!("its /etc/corosync/authkey {what}; {from} has the right one"),
                format!("on {from}: {}", copies.join("; ")),
            ));
        }
    }
    findings
}

/// Checks what a node needs in any state.
fn obstacles(name: &str, engine: &EngineReport, to: Engine) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut problem =
        |what: String, remedy: &str| findings.push(Finding::problem([name], what, remedy));
    if engine.conf.is_none() {
        problem("there is no corosync.conf".to_owned(), "copy it to this node: pcs cluster sync");
    }
    if engine.has_cluster_conf && to == Engine::Clusterd {
        problem(
            "its cluster.conf would be used instead of corosync.conf".to_owned(),
            "rename the file: mv /etc/cluster/cluster.conf /etc/cluster/cluster.conf.old",
        );
    }
    if engine.dlm {
        problem(
            "its DLM has lock spaces, which do not survive a restart of the engine".to_owned(),
            "stop the file systems and programs that use them, such as GFS2 and clustered LVM",
        );
    }
    findings
}

/// Checks that a node is a working member, and that its programs can restart.
fn state(name: &str, engine: &EngineReport, nodes: usize, to: Engine) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut problem =
        |what: String, remedy: &str| findings.push(Finding::problem([name], what, remedy));
    if engine.conf.is_some() && engine.running.as_deref() != Some(to.name()) {
        engine.obstacles.iter().for_each(|(what, remedy)| problem(what.clone(), remedy));
    }
    let from = to.other().name();
    match engine.running.as_deref() {
        None => problem(
            format!("{from} does not run"),
            &format!(
                "start it: pcs cluster start {}, or systemctl start corosync pacemaker",
                quote(name)
            ),
        ),
        Some(running) if running == to.name() => {}
        Some(_) if usize::try_from(engine.members).is_ok_and(|members| members < nodes) => problem(
            format!("it sees only {} of {nodes} members", engine.members),
            "connect and start all nodes, or remove those that are gone: pcs cluster node remove",
        ),
        Some(_) if !engine.quorate => {
            problem("it is not quorate".to_owned(), "see corosync-quorumtool -s");
        }
        Some(_) => {}
    }
    findings
}

#[cfg(test)]
mod tests;
