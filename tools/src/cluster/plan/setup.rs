//! Plans a new cluster: `cluster setup`. If an interrupted run has left a key or a configuration on
//! one host, the others get copies of it.

use std::collections::BTreeSet;

use confdb::Configuration;
use confdb::cluster::identity::Uuid;
use confdb::load::configuration;

use super::config::{NewCluster, cluster_conf};
use super::join::{self, Admission, key_and_witness};
use super::{Action, CONF_MODE, HostTask};
use crate::cluster::access::inventory::{self, STATE_DIR};
use crate::cluster::command::{Checked, Step};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::witness::store;
use crate::cluster::{CONF, KEY};

/// Steps that set up the cluster on these hosts.
pub(in crate::cluster) fn setup(new_cluster: &NewCluster, hosts: &[Host]) -> Checked<Vec<Step>> {
    let (text, parsed) = make(new_cluster)?;

    // Beside the files of another cluster, only a quorate host is known to have no revoked key.
    let has_former = |host: &Host| host.report.conf.is_some() && !is_set_up(host, new_cluster);
    let renews = hosts.iter().any(has_former)
        && !hosts.iter().any(|it| it.is_quorate() && is_set_up(it, new_cluster));
    let mut hosts = hosts.to_vec();
    hosts.iter_mut().filter(|it| renews || has_former(it)).for_each(|it| it.report.key = None);
    // A host that was off may have missed a change of the key.
    let rank = |host: &&Host| (host.is_quorate(), version(host));
    let configured = hosts.iter().rev().filter(|it| is_set_up(it, new_cluster)).max_by_key(rank);
    let configured = configured.filter(|_| !renews);
    let holder = hosts.iter().find(|host| host.report.key.is_some());
    let Some(first) = configured.or(holder).or(hosts.first()) else { return Ok(Vec::new()) };
    let (key, witness) = key_and_witness(&parsed);
    let admission = Admission {
        from: first,
        key,
        witness: witness.as_deref().map(|witness| (witness, new_cluster.name.as_str())),
        changes: configured.is_none(),
        overwrite: new_cluster.overwrite,
        restarts: false,
    };
    let hosts: Vec<&Host> = hosts.iter().collect();
    let is_used = |it: &Host| is_set_up(it, new_cluster) && !has_first_version(it, new_cluster);
    let used = hosts.iter().filter(|it| renews && is_used(it));
    if let Some(objection) = undecided(used.map(|it| &it.name).collect()) {
        return Err(objection.into());
    }
    let foreign: Vec<&Host> = hosts.iter().copied().filter(|it| has_former(it)).collect();
    let mut objections = join::objections(&foreign, &Admission { changes: true, ..admission });
    if renews && !new_cluster.overwrite && objections.is_empty() {
        objections.push(Finding::problem(
            foreign.first().map(|it| &it.name),
            format!("it has a different {CONF}"),
            "to change a cluster: cluster add, remove or replace; to set up a new one: cluster \
             stop --all if it runs, then add --overwrite",
        ));
    }
    if new_cluster.overwrite && objections.is_empty() {
        // A running daemon would keep the configuration that is replaced.
        let runs = |host: &&Host| Some(join::in_other_cluster(host, host.report.daemon.as_ref()?));
        objections.extend(if renews { &hosts } else { &foreign }.iter().filter_map(runs));
    }
    objections.extend(configured.and_then(|it| later_versions(&hosts, it)));
    objections.extend(configured.and_then(|it| left_over(&hosts, it)));
    if !objections.is_empty() {
        return Err(objections);
    }
    let aside = former_state(new_cluster, &hosts, configured);
    let mut stages = Vec::new();
    if first.report.key.is_none() {
        let line = if renews { "cman_keygen -f" } else { "cman_keygen" };
        stages.push(vec![HostTask::run(&first.name, line)]);
    }
    if configured.is_none() {
        stages.extend(new_cluster.uuid.map(|it| vec![founding(first, it)]));
        let action = Action::Write { path: first.conf_path().to_owned(), mode: CONF_MODE, text };
        stages.push(vec![HostTask { host: first.name.clone(), action }]);
    }
    stages.extend(join::stages(&hosts, &admission, &new_cluster.nodes));
    Ok(aside.into_iter().chain(Step::stages(stages)).collect())
}

/// Sets the state of former clusters aside. `configured` is a host that has this cluster already.
fn former_state(new_cluster: &NewCluster, hosts: &[&Host], configured: Option<&Host>) -> Vec<Step> {
    match configured.and_then(Host::conf) {
        Some(conf) => join::set_foreign_state_aside(hosts, &conf.cluster),
        None if new_cluster.uuid.is_some() => inventory::set_state_aside(hosts),
        None => Vec::new(),
    }
}

/// Whether the configuration of a host is the generated one, with any uuid.
fn has_first_version(host: &Host, new_cluster: &NewCluster) -> bool {
    let uuid = host.conf().and_then(|it| it.cluster.uuid);
    cluster_conf(&NewCluster { uuid, ..new_cluster.clone() }).ok() == host.report.conf
}

/// Lets the daemon of the `first` host found the register.
fn founding(first: &Host, uuid: Uuid) -> HostTask {
    let line = format!(
        "mkdir -p {STATE_DIR} && echo {uuid} >{STATE_DIR}/register.consent && sync \
         {STATE_DIR}/register.consent {STATE_DIR}"
    );
    let line = inventory::with_state_dir(first, &line);
    let action = Action::Script { purpose: "permit the first register".to_owned(), line };
    HostTask { host: first.name.clone(), action }
}

/// The objection to hosts that have used this cluster, and have no quorum. They may be the only
/// ones with its services, or have missed a lock-out.
fn undecided(names: Vec<&String>) -> Option<Finding> {
    let what = format!("it has no quorum, and another host has a different {CONF}");
    let remedy = "to keep the cluster, start the host with the highest version and run there: \
                  cluster replace NODE --overwrite; for a new one, move the file aside on the \
                  named hosts only, and repeat this; in either case, then: cluster key revoke";
    (!names.is_empty()).then(|| Finding::problem(names, what, remedy))
}

/// The objection to a source whose cluster was erased on most hosts. They would get its uuid, and
/// its register would wait for the state that they had.
fn left_over(hosts: &[&Host], source: &Host) -> Option<Finding> {
    let empty = hosts.iter().filter(|it| it.report.conf.is_none() && !it.report.has_register);
    let is_left = source.report.has_register && empty.count() * 2 > hosts.len();
    let what = format!("it has the {CONF} and the state of a cluster that most hosts have lost");
    let remedy = "for a new one, stop the daemon of each host that has the file, move the file \
                  aside, and repeat this; then: cluster key revoke";
    (is_left && !source.is_quorate()).then(|| Finding::problem([&source.name], what, remedy))
}

fn version(host: &Host) -> Option<u64> {
    host.conf().map(|it| it.cluster.config_version.into())
}

/// The objection to a source that has missed a version of its cluster, and thus perhaps a key.
fn later_versions(hosts: &[&Host], source: &Host) -> Option<Finding> {
    let cluster = |host: &Host| host.conf().map(|it| it.cluster.name);
    let is_later = |it: &Host| cluster(it) == cluster(source) && version(it) > version(source);
    let names: Vec<&String> = hosts.iter().filter(|it| is_later(it)).map(|it| &it.name).collect();
    let what = format!("it has a later {CONF} than {}", source.name);
    let remedy = "if the running nodes are right: cluster replace NODE --overwrite; otherwise stop \
                  their daemons, and repeat the command";
    (!names.is_empty()).then(|| Finding::problem(names, what, remedy))
}

/// The text of the configuration and its parsed form, if it is valid.
pub(in crate::cluster) fn make(
    new_cluster: &NewCluster,
) -> Result<(String, Configuration), Vec<Finding>> {
    let refuse = |why: String| {
        vec![Finding::problem(
            &new_cluster.nodes,
            why,
            "choose other names for the cluster or its nodes",
        )]
    };
    let names: BTreeSet<&String> = new_cluster.nodes.iter().collect();
    if names.len() < new_cluster.nodes.len() {
        return Err(refuse("a node name is repeated".to_owned()));
    }
    let text = cluster_conf(new_cluster).map_err(|why| refuse(why.to_string()))?;
    match configuration(CONF, text.as_bytes()) {
        Ok(parsed) => Ok((text, parsed)),
        Err(problems) => {
            let all: Vec<String> = problems.iter().map(ToString::to_string).collect();
            Err(refuse(all.join("; ")))
        }
    }
}

/// Whether a host has been set up for this cluster. Later changes of the configuration do not
/// matter.
pub(in crate::cluster) fn is_set_up(host: &Host, new_cluster: &NewCluster) -> bool {
    let Some(read) = host.conf() else { return false };
    let nodes: BTreeSet<&String> = read.cluster.nodes.iter().map(|node| &node.name).collect();
    let (key, witness) = key_and_witness(&read);
    read.cluster.name == new_cluster.name
        && nodes == new_cluster.nodes.iter().collect()
        && witness == new_cluster.witness
        && store::address(&read).as_ref() == new_cluster.store.as_ref().map(|it| &it.address)
        && key == Some(KEY)
}
