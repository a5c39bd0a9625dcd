//! Plans how hosts join a configured cluster: copy key and configuration, set up the witness, then
//! start the daemon.

use confdb::cluster::ring::Key;
use confdb::edit::own_file::{self, Separated};
use confdb::{Cluster, Configuration};

use super::{Action, CONF_MODE, HostTask, KEY_MODE, Stages, wait_for_members, witness};
use crate::cluster::CONF;
use crate::cluster::access::inventory;
use crate::cluster::command::Step;
use crate::cluster::elements::find;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Daemon, Host, QdeviceState};
use crate::cluster::key::agreed;

/// A start is skipped on hosts that use Corosync. The journal has the reason.
pub(in crate::cluster) const START_DAEMON: &str =
    "systemctl start clusterd && systemctl is-active clusterd";

/// The files for joining hosts, and their source.
#[derive(Clone, Copy, Debug)]
pub(in crate::cluster) struct Admission<'a> {
    /// The node that has the files.
    pub(in crate::cluster) from: &'a Host,
    /// Path of the key file, if the configuration has one.
    pub(in crate::cluster) key: Option<&'a str>,
    /// Witness and cluster name.
    pub(in crate::cluster) witness: Option<(&'a str, &'a str)>,
    /// The plan changes the configuration before the files are copied.
    pub(in crate::cluster) changes: bool,
    /// Replace the configuration of another cluster.
    pub(in crate::cluster) overwrite: bool,
    /// Restart running daemons of hosts that are not members.
    pub(in crate::cluster) restarts: bool,
}

/// Problems that prevent these hosts from joining.
pub(in crate::cluster) fn objections(hosts: &[&Host], admission: &Admission<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in hosts {
        let name = [&host.name];
        let foreign = host.report.conf.is_some() && host.report.conf != admission.from.report.conf;
        if foreign && !admission.overwrite && !has_older_version(host, admission.from) {
            findings.push(Finding::problem(
                name,
                format!("it has a {CONF} of another cluster"),
                "if it is no longer needed, add --overwrite: the file is kept as cluster.conf.old",
            ));
        }
        if admission.witness.is_some() && host.report.device == QdeviceState::NotInstalled {
            let what = "corosync-qdevice is not installed, which the witness of this cluster needs";
            findings.push(Finding::problem(name, what, "apt install corosync-qdevice"));
        }
        let other = |daemon: &&Daemon| {
            admission.from.report.daemon.as_ref().is_some_and(|own| own.cluster != daemon.cluster)
        };
        if let Some(daemon) = host.report.daemon.as_ref().filter(other) {
            findings.push(in_other_cluster(host, daemon));
        }
    }
    findings
}

/// The problem of a host whose daemon belongs to another cluster.
pub(super) fn in_other_cluster(host: &Host, daemon: &Daemon) -> Finding {
    Finding::problem(
        [&host.name],
        format!("it is a running node of cluster {}", daemon.cluster),
        "leave that cluster first: systemctl stop clusterd",
    )
}

/// Whether a host has an older version of the same configuration.
fn has_older_version(host: &Host, of: &Host) -> bool {
    let (its, ours) = (host.conf().map(|it| it.cluster), of.conf().map(|it| it.cluster));
    its.zip(ours).is_some_and(|(its, ours)| {
        is_same_cluster(&its, &ours) && its.config_version < ours.config_version
    })
}

fn is_same_cluster(one: &Cluster, other: &Cluster) -> bool {
    (&one.name, one.uuid) == (&other.name, other.uuid)
}

/// Sets the state of those joining hosts aside that are no nodes of this `cluster`, or have been in
/// another one. A node that has only lost its configuration may have the newest register.
pub(in crate::cluster) fn set_foreign_state_aside(hosts: &[&Host], cluster: &Cluster) -> Vec<Step> {
    let is_foreign = |host: &Host| {
        cluster.node(&host.name).is_none()
            || host.conf().is_some_and(|it| !is_same_cluster(&it.cluster, cluster))
    };
    let foreign = hosts.iter().copied().filter(|it| it.report.daemon.is_none() && is_foreign(it));
    inventory::set_state_aside(&Vec::from_iter(foreign))
}

/// Steps that make configured hosts members. `all` are the nodes of the cluster afterwards.
pub(in crate::cluster) fn stages(
    hosts: &[&Host],
    admission: &Admission<'_>,
    all: &[String],
) -> Stages {
    let from = admission.from;
    let text = from.report.conf.as_deref().unwrap_or_default();
    // The cluster is changing its key, and no node can join without the next one.
    let next_key = from.conf().and_then(|conf| conf.cluster.ring.next_key);
    let mut files = Vec::new();
    for host in hosts.iter().filter(|host| host.name != from.name) {
        // The other version may have another key file.
        let moved = host.report.conf.is_some() && host.report.conf != from.report.conf;
        let known = from.report.key.is_some() && host.report.key == from.report.key && !moved;
        if let Some(key) = admission.key.filter(|_| !known) {
            files.push(HostTask::copy(&host.name, &from.name, key, key, KEY_MODE));
        }
        if let Some(key) = &next_key {
            files.push(HostTask::copy(&host.name, &from.name, key, key, KEY_MODE));
        }
        if admission.changes || host.report.conf != from.report.conf {
            files.extend(own_file_of(host, text));
            files.push(HostTask::copy(
                &host.name,
                &from.name,
                from.conf_path(),
                host.conf_path(),
                CONF_MODE,
            ));
        }
    }
    let mut stages = vec![files];
    // A daemon that keeps running keeps its key.
    let starts = |host: &&Host| admission.restarts || host.report.daemon.is_none();
    let starting: Vec<&Host> = hosts.iter().copied().filter(starts).collect();
    let [erase, admit] = agreed::readmission(from, &starting);
    stages.extend(erase);
    if let Some((witness, cluster)) = admission.witness {
        let certified = from.report.device == QdeviceState::Certified;
        let known = certified.then_some(from.name.as_str());
        let mut certificates = witness::stages(hosts, witness, cluster, known);
        if certified {
            // This node may have no access to the witness.
            certificates = witness::from_member(certificates, witness, &from.name);
        }
        stages.extend(certificates);
    }
    if admission.restarts {
        stages.push(restart(hosts, from));
    }
    stages.extend(start(hosts));
    stages.extend(admit);
    if admission.witness.is_some() {
        stages.push(witness::start(hosts));
    }
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    stages.push(wait_for_members(&names, all, admission.witness.is_some()));
    stages
}

/// Writes the element `files` on a host, if the configuration has it in a file of its own. The
/// daemon does not start without that file.
fn own_file_of(host: &Host, conf: &str) -> Option<HostTask> {
    let Separated { name, part, .. } = own_file::separate(conf.as_bytes())?;
    let path = std::path::Path::new(host.conf_path()).with_file_name(name).display().to_string();
    let text = String::from_utf8_lossy(&part).into_owned();
    Some(HostTask {
        host: host.name.clone(),
        action: Action::Write { path, mode: CONF_MODE, text },
    })
}

/// Restarts running daemons of hosts that are not members, because they use the old files.
fn restart(hosts: &[&Host], member: &Host) -> Vec<HostTask> {
    let members = member.members();
    let apart = hosts.iter().filter(|it| it.report.daemon.is_some() && !members.contains(&it.name));
    let line = |host: &&Host| {
        let [stop, start] = if host.report.systemd {
            ["systemctl stop clusterd", "systemctl start clusterd"]
        } else {
            ["cman_tool -t 60 -w leave force", "cman_tool -t 60 -w join"]
        };
        let line = if member.has_agreed_key() {
            // A running daemon would write its key again.
            format!("{stop} && {} && {start}", agreed::erasure())
        } else if host.report.systemd {
            "systemctl restart clusterd".to_owned()
        } else {
            format!("{stop} && {start}")
        };
        HostTask::run(&host.name, line)
    };
    apart.map(line).collect()
}

/// Starts the daemons that do not run, and the services that need quorum.
pub(in crate::cluster) fn start(hosts: &[&Host]) -> Stages {
    let idle = || hosts.iter().filter(|host| host.report.daemon.is_none());
    let line = |host: &&Host| {
        let line = if host.report.systemd { START_DAEMON } else { "cman_tool -t 60 -w join" };
        HostTask::run(&host.name, line)
    };
    let units = hosts.iter().filter(|host| host.report.systemd);
    let units =
        units.map(|host| HostTask::ensure(&host.name, "systemctl start --no-block cman.target"));
    vec![idle().map(line).collect(), units.collect()]
}

/// Key file and witness of a configuration.
pub(in crate::cluster) fn key_and_witness(conf: &Configuration) -> (Option<&str>, Option<String>) {
    let key = match &conf.cluster.ring.key {
        Key::File(path) => Some(path.as_str()),
        Key::Name(_) | Key::Configured(_) => None,
    };
    let net = find(&conf.tree, "cluster.quorum.device.net").first().copied();
    (key, net.and_then(|net| conf.tree.key(net, "host")).map(|host| host.value.to_string()))
}
