use std::collections::BTreeSet;

use confdb::load::configuration;

use super::*;
use crate::cluster::host_report::{Daemon, HostReport, KeyFile};
use crate::cluster::plan::config::{NewCluster, cluster_conf};
use crate::cluster::plan::tests::{objections, texts};

/// A member of a cluster with these nodes. Only the first `members` nodes are up.
fn member(nodes: &[&str], members: usize, witness: Option<&str>) -> (Host, Configuration) {
    let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let new_cluster = NewCluster {
        name: "san".to_owned(),
        nodes: owned(nodes),
        witness: witness.map(str::to_owned),
        ..NewCluster::default()
    };
    let text = cluster_conf(&new_cluster).expect("plain names");
    let members: Vec<String> = owned(&nodes[..members]);
    let daemon = Daemon {
        cluster: "san".to_owned(),
        members: members.into_iter().collect::<BTreeSet<_>>(),
        quorate: true,
        device_votes: witness.map_or(0, |_| 1),
        ..Daemon::default()
    };
    let address: IpAddr = "192.0.2.1".parse().expect("valid");
    let names = [("node1", address), ("node3", "192.0.2.3".parse().expect("valid"))];
    let report = HostReport {
        root: true,
        addresses: vec![address],
        names: names.into_iter().map(|(name, address)| (name.to_owned(), vec![address])).collect(),
        key: Some(KeyFile { fingerprint: "a".to_owned(), open: false }),
        conf: Some(text.clone()),
        daemon: Some(daemon),
        device: QdeviceState::Certified,
        ..HostReport::default()
    };
    let conf = configuration("", text.as_bytes()).expect("it is valid");
    (Host { name: "node1".to_owned(), clock_offset: 0, report }, conf)
}

#[track_caller]
fn refused(here: &Host, conf: &Configuration, node: Option<&str>) -> String {
    let node = node.map(str::to_owned);
    let findings = invitation_address(here, conf, node.as_ref()).expect_err("it is impossible");
    findings
        .iter()
        .map(|it| format!("{}: {}: {}", it.nodes.join(" "), it.what, it.remedy))
        .collect()
}

#[test]
fn invitation_is_refused_before_the_wait_if_no_node_can_join() {
    let (here, conf) = member(&["node1", "node2"], 2, None);
    let node3 = "node3".to_owned();
    for node in [None, Some(&node3)] {
        let address = invitation_address(&here, &conf, node).expect("nothing speaks against it");
        assert_eq!(address.to_string(), "192.0.2.1");
    }
    assert!(refused(&here, &conf, Some("node2")).contains("already a member"));
    assert!(refused(&here, &conf, Some("node4")).contains("cannot resolve the name node4"));

    let (alone, conf) = member(&["node1", "node2"], 1, None);
    let refusal = refused(&alone, &conf, None);
    assert!(refusal.contains("with a new node the cluster needs 2 votes and has 1"), "{refusal}");
    assert!(refusal.contains("bring node2 back first"), "{refusal}");

    let mut looped = here;
    looped.report.names.insert("node1".to_owned(), vec!["127.0.1.1".parse().expect("valid")]);
    let (_, conf) = member(&["node1", "node2"], 2, None);
    assert!(refused(&looped, &conf, None).contains("does not resolve to an address"));
    assert!(refused(&looped, &conf, Some("node3")).contains("127.0.1.1"));
}

#[test]
fn clusters_with_another_configuration_get_the_right_command() {
    let text = "totem {\nversion: 2\ncluster_name: pve\n}\nnodelist {\nnode {\nname: node1\n\
                nodeid: 1\nring0_addr: 192.0.2.1\n}\n}\n";
    let conf = configuration("corosync.conf", text.as_bytes()).expect("it is valid");
    let (here, _) = member(&["node1"], 1, None);
    let refusal = refused(&here, &conf, Some("node3"));
    assert!(
        refusal.contains("pcs cluster node add node3") && refusal.contains("pvecm add node1"),
        "{refusal}"
    );
    assert!(in_directory("node1").remedy.contains("rhcsClusternode"));
}

/// The other hosts may be out of reach, so every step is for this host or for the new one.
#[test]
fn certificates_come_from_this_host() {
    let (here, _) = member(&["node1", "node2"], 2, Some("witness"));
    let blank = |device| {
        let report = HostReport { root: true, device, ..HostReport::default() };
        [Host { name: "node3".to_owned(), clock_offset: 0, report }]
    };
    let planned = |here: &Host, device| stages(here, &blank(device), true, false);
    let steps = texts(planned(&here, QdeviceState::NoCa));
    let place = |text: &str| steps.iter().position(|it| it.contains(text)).expect(text);
    let export = place("node1: test -e /etc/corosync/qdevice/net/qnetd-cacert.crt");
    assert!(export < place("qnetd-cacert.crt, mode 644, as on node1"));
    assert!(steps.iter().all(|step| !step.contains("witness:") && !step.contains("on witness")));

    let findings = objections(planned(&here, QdeviceState::NotInstalled));
    assert_eq!(findings[0].remedy, "apt install corosync-qdevice");
    let mut here = here;
    here.report.device = QdeviceState::HasCa;
    let findings = objections(planned(&here, QdeviceState::NoCa));
    assert!(findings[0].remedy.contains("cluster add node3"));
}
