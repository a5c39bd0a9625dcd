//! Tests of the findings, each with one fault in a healthy cluster.

use super::*;
use crate::cluster::host_report::HostReport;

const CONF: &str = "totem {\n  version: 2\n  bindnetaddr: 10.0.0.1\n}\nring0_addr: a\n";

fn cluster(change: impl Fn(&mut EngineReport)) -> Vec<Finding> {
    let mut hosts: Vec<Host> = (1..=3)
        .map(|number| {
            let engine = EngineReport {
                running: Some("corosync".to_owned()),
                conf: Some(CONF.to_owned()),
                key: Some("a".to_owned()),
                members: 3,
                quorate: true,
                ..EngineReport::default()
            };
            let report = HostReport { engine: Some(engine), ..HostReport::default() };
            Host { name: format!("node{number}"), report, ..Host::default() }
        })
        .collect();
    hosts.iter_mut().skip(2).filter_map(|host| host.report.engine.as_mut()).for_each(change);
    differences(&hosts, 3, Engine::Clusterd)
}

/// The only finding about the last node.
fn only(change: impl Fn(&mut EngineReport)) -> String {
    let findings = cluster(change);
    let [finding] = &findings[..] else { panic!("{findings:?}") };
    assert_eq!(finding.nodes, ["node3"]);
    finding.what.clone()
}

#[test]
fn a_healthy_cluster_can_switch() {
    assert_eq!(cluster(|_| {}), []);
    assert_eq!(cluster(|it| it.running = Some("clusterd".to_owned())), []);
    let own = CONF.replace("  bindnetaddr: 10.0.0.1", "# node3\n\tbindnetaddr: 10.0.0.3");
    assert_eq!(cluster(|it| it.conf = Some(own.clone())), [], "these lines have no effect");
}

#[test]
fn each_difference_is_named() {
    let conf = |text: &str| Some(text.to_owned());
    assert_eq!(
        only(|it| it.conf = conf("totem {\n  version: 2\n  token: 9\n}\n")),
        "its corosync.conf differs from that of node1, first in line 3: token: 9"
    );
    assert_eq!(
        only(|it| it.key = None),
        "its /etc/corosync/authkey is missing; node1 has the right one"
    );
    assert_eq!(only(|it| it.conf = None), "there is no corosync.conf");
    assert_eq!(only(|it| it.running = None), "corosync does not run");
    assert_eq!(only(|it| it.members = 2), "it sees only 2 of 3 members");
    assert_eq!(only(|it| it.quorate = false), "it is not quorate");
    assert_eq!(only(|it| it.obstacles = vec![("sbd".into(), "enable it".into())]), "sbd");
    assert!(only(|it| it.dlm = true).contains("DLM"));
    assert!(only(|it| it.has_cluster_conf = true).contains("cluster.conf"));
    assert!(only(|it| it.broken_links = vec!["LINK: 1".to_owned()]).ends_with("LINK: 1"));
}

#[test]
fn the_warnings_of_the_reader_and_the_avoidable_differences_are_shown() {
    let text = "totem {\nversion: 2\ncluster_name: c\nspeed: 9\n}\nnodelist {\nnode {\nnodeid: 1\n\
                name: a\nring0_addr: a\n}\n}\n";
    let conf = confdb::load::configuration("corosync.conf", text.as_bytes()).unwrap();
    let findings = of_configuration(&conf, "a");
    assert!(findings.iter().any(|it| it.what.contains("corosync.conf:4")), "{findings:?}");
    let shown: String = findings.into_iter().map(|it| it.what).collect();
    assert!(shown.contains("difference: no quorum.provider"), "{shown}");
    for (name, _) in AVOIDABLE {
        let all = confdb::load::corosync::differences::ALL;
        assert!(all.iter().any(|it| it.name == name), "{name}");
    }
}

#[test]
fn a_file_of_pcs_with_a_witness_has_no_notes() {
    let text = include_str!("../../../../../confdb/src/load/testdata/corosync/pcs-two.conf");
    let device = "device {\nvotes: 1\nmodel: net\nnet {\nhost: w\nalgorithm: ffsplit\n}\n}";
    let text = text.replace("two_node: 1", device);
    let conf = confdb::load::configuration("corosync.conf", text.as_bytes()).unwrap();
    assert_eq!(of_configuration(&conf, "a"), []);
}
