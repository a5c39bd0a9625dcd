//! Checks that the cluster can survive the loss of a node or a network: fencing, `wait_for_all` and
//! the quorum device.

use std::collections::{BTreeMap, BTreeSet};

use confdb::cluster::{Cluster, alerts, lease};
use confdb::{Configuration, Handle, Tree};
use health::Program;
use health::fencing::{LEASE, command_to_add_device};

use super::{has_known_cause, names_of, short_list};
use crate::cluster::edit::NODES;
use crate::cluster::elements::{find, value};
use crate::cluster::finding::{Finding, Level};
use crate::cluster::host_report::{Host, HostReport};

/// The fence devices in the methods of all nodes.
const DEVICES: &str = "cluster.clusternodes.clusternode.fence.method.device";

const FENCING_PAGE: &str = "see /usr/share/doc/clusterd/docs/fencing.md";

/// Checks fencing and votes. `causes` are the findings so far.
pub(in crate::cluster) fn safety(
    hosts: &[Host],
    cluster: &Cluster,
    tree: &Tree,
    causes: &[Finding],
) -> Vec<Finding> {
    // With a corosync.conf, fencing is configured in Pacemaker or Proxmox VE.
    let is_corosync = tree.original().is_some();
    let mut findings = if is_corosync { Vec::new() } else { fencing(tree) };
    findings.extend(programs(hosts, tree));
    let voting = &cluster.voting;
    let all: Vec<&String> = cluster.nodes.iter().map(|node| &node.name).collect();
    if is_corosync && voting.two_node && !voting.rules.wait_for_all {
        findings.push(Finding::warning(
            &all,
            "after a network failure, the two nodes may fence each other again after every start",
            "remove wait_for_all: 0 from quorum, or add a witness: see \
             /usr/share/doc/clusterd/docs/votes.md",
        ));
    }
    findings.extend(quorum_device(hosts, cluster, causes));
    findings.extend(super::dlm::findings(hosts, cluster));
    findings
}

/// Members without the votes of the witness or the quorum disk.
pub(in crate::cluster) fn quorum_device(
    hosts: &[Host],
    cluster: &Cluster,
    causes: &[Finding],
) -> Vec<Finding> {
    if hosts.iter().any(|host| host.report.witness.is_some()) {
        return super::witness::findings(hosts);
    }
    let witness = cluster.voting.device_votes;
    let disk = cluster.quorum_disk.as_ref().map(|disk| disk.votes);
    let Some(votes) = witness.or(disk).filter(|votes| *votes > 0) else { return Vec::new() };
    let (name, remedy) = if witness.is_some() {
        let remedy = "systemctl start corosync-qdevice; if it runs already, corosync-qdevice-tool \
                      -s shows the reason";
        ("witness", remedy)
    } else {
        let remedy = "systemctl start qdiskd; if it runs already, tail \
                      /var/log/cluster/qdiskd.log shows the reason";
        ("quorum disk", remedy)
    };
    let mut groups: BTreeMap<(Level, bool), Vec<&String>> = BTreeMap::new();
    for host in hosts.iter().filter(|host| !has_known_cause(&host.name, causes)) {
        let level = match &host.report.daemon {
            Some(daemon) if daemon.device_votes == 0 => Level::Problem,
            Some(daemon) if daemon.device_unregistered => Level::Warning,
            Some(_) | None => continue,
        };
        let lacks_qdiskd = witness.is_none() && !host.report.qdiskd_installed;
        groups.entry((level, lacks_qdiskd)).or_default().push(&host.name);
    }
    let finding = |((level, lacks_qdiskd), nodes): ((Level, bool), Vec<&String>)| {
        let what = match level {
            Level::Problem => format!("the {name} does not vote ({votes} votes configured)"),
            Level::Warning => format!("the {name} votes only while another member reaches it"),
        };
        let (what, remedy) = if lacks_qdiskd {
            let install = "apt install ./qdiskd_*.deb; systemctl start qdiskd";
            (format!("qdiskd is not installed, so {what}"), install)
        } else {
            (what, remedy)
        };
        Finding { level, ..Finding::problem(nodes, what, remedy) }
    };
    groups.into_iter().map(finding).collect()
}

fn fencing(tree: &Tree) -> Vec<Finding> {
    let unfenced = unfenced(tree);
    let mut findings = Vec::new();
    if let Some(first) = unfenced.first().filter(|_| !lease::replaces_fencing(tree)) {
        findings.push(Finding::warning(
            &unfenced,
            "NO FENCING: if the node fails, nothing proves that it has stopped. Its services \
             cannot move, or two nodes write to one disk",
            match shared_device(tree) {
                Some(device) => {
                    let [device, node] = [&device, first].map(|it| text::quote(it));
                    format!("for each node: cluster fence change {device} --node {node}:PORT")
                }
                None => {
                    let add = command_to_add_device(first, control::is_guest());
                    format!("for each node: {add}; {LEASE}")
                }
            },
        ));
    }
    findings
}

/// A fence device with several ports, which other nodes use already.
fn shared_device(tree: &Tree) -> Option<String> {
    let mut devices = find(tree, DEVICES).into_iter();
    let has_port = |it: &Handle| ["port", "plug"].iter().any(|key| tree.key(*it, key).is_some());
    let device = devices.find(has_port)?;
    Some(tree.key(device, "name")?.value.to_string())
}

/// Whether a program runs on a host, and whether it is installed there.
const fn state(program: Program, report: &HostReport) -> (bool, bool) {
    match program {
        Program::Fenced => (report.fenced, report.fenced_installed),
        Program::Rgmanager => (report.rgmanager, report.rgmanager_installed),
        Program::Alerts => (report.alerts, report.alerts_installed),
    }
}

/// Members that do not run a program that the configuration requires. Without `rgmanager`, a node
/// still has its votes, so that is a warning.
fn programs(hosts: &[Host], tree: &Tree) -> Vec<Finding> {
    let mut findings = not_installed(hosts, tree);
    for (program, level) in required(tree) {
        // All start only after quorum.
        let stopped = names_of(hosts, |host| {
            let (runs, installed) = state(program, &host.report);
            host.is_quorate() && !runs && installed
        });
        if !stopped.is_empty() {
            let name = program.name();
            let what = format!("{name} is not running, so the node {}", program.consequence());
            let remedy = match program {
                Program::Fenced | Program::Rgmanager => format!("systemctl start {name}"),
                // Its package does not enable it, so a start would only last until the next boot.
                Program::Alerts => format!("systemctl enable --now {name}"),
            };
            findings.push(Finding { level, ..Finding::problem(&stopped, what, remedy) });
        }
    }
    findings
}

/// Programs that the configuration requires on each node.
fn required(tree: &Tree) -> Vec<(Program, Level)> {
    let fenced =
        (has_fencing(tree) || lease::is_used(tree)).then_some((Program::Fenced, Level::Problem));
    let rgmanager = has_services(tree).then_some((Program::Rgmanager, Level::Warning));
    let alerts = (!alerts::read(tree).is_empty()).then_some((Program::Alerts, Level::Warning));
    [fenced, rgmanager, alerts].into_iter().flatten().collect()
}

/// Packages of a node with this configuration.
pub(in crate::cluster) fn packages(conf: &Configuration) -> Vec<&'static str> {
    let mut packages = vec!["clusterd", "libcluster1"];
    packages.extend(required(&conf.tree).into_iter().map(|(it, _)| it.package()));
    if confdb::witness::of(&conf.tree).is_some() {
        packages.push("cluster-witness");
    } else if conf.cluster.voting.device_votes.is_some() {
        packages.push("corosync-qdevice");
    }
    packages
}

/// Whether the configuration has services.
fn has_services(tree: &Tree) -> bool {
    confdb::resources::TOP_LEVEL
        .iter()
        .any(|kind| !find(tree, &format!("cluster.rm.{kind}")).is_empty())
}

/// Hosts on which a required program is not installed.
pub(in crate::cluster) fn not_installed(hosts: &[Host], tree: &Tree) -> Vec<Finding> {
    let finding = |(program, level): (Program, Level)| {
        let absent = names_of(hosts, |host| !state(program, &host.report).1);
        let what =
            format!("{} is not installed, so the node {}", program.name(), program.consequence());
        let found = Finding::problem(&absent, what, program.installation());
        (!absent.is_empty()).then_some(Finding { level, ..found })
    };
    required(tree).into_iter().filter_map(finding).collect()
}

/// Failed devices with the reason.
pub(in crate::cluster) type KnownFailures = BTreeSet<(String, String)>;

/// Fence devices that would fail, from the view of one host. Failures in `known` were reported
/// before.
pub(in crate::cluster) fn devices(host: &Host, known: &mut KnownFailures) -> Vec<Finding> {
    let mut broken: BTreeMap<(String, String), (Vec<String>, String)> = BTreeMap::new();
    for it in host.report.fencing.iter().filter(|it| !it.works && !it.device.is_empty()) {
        let cause = (it.device.clone(), without_traceback(&it.finding));
        let (nodes, _) = broken.entry(cause).or_insert_with(|| (Vec::new(), it.remedy.clone()));
        nodes.push(it.node.clone());
    }
    broken.retain(|cause, _| known.insert(cause.clone()));
    let finding = |((device, why), (nodes, remedy)): ((String, String), (Vec<String>, String))| {
        let repeat = format!("repeat cluster fence check on it until it succeeds; {FENCING_PAGE}");
        Finding::problem(
            [&host.name],
            format!("it cannot fence {} with {device}: {why}", short_list(&nodes)),
            if remedy.is_empty() { repeat } else { remedy },
        )
    };
    broken.into_iter().map(finding).collect()
}

/// Reduces a Python traceback to its last line, the error.
fn without_traceback(finding: &str) -> String {
    let Some((before, trace)) = finding.split_once("Traceback (most recent call last)") else {
        return finding.to_owned();
    };
    let lines = trace.split("; ").flat_map(str::lines).map(str::trim);
    let error = lines.filter(|line| !line.is_empty()).last().unwrap_or("its agent failed");
    format!("{before}{error}")
}

/// Whether at least one fence device is configured.
pub(in crate::cluster) fn has_fencing(tree: &Tree) -> bool {
    !find(tree, DEVICES).is_empty()
}

/// Names of the nodes without a fence device.
pub(in crate::cluster) fn unfenced(tree: &Tree) -> Vec<String> {
    let node_of = |device| tree.parent(tree.parent(tree.parent(device)?)?);
    let fenced: Vec<Handle> = find(tree, DEVICES).into_iter().filter_map(node_of).collect();
    let nodes = find(tree, NODES).into_iter().filter(|node| !fenced.contains(node));
    nodes.map(|node| value(tree, node, "name")).collect()
}
