//! Findings about hosts that run Corosync or `clusterd`.

use super::*;
use crate::cluster::host_report::{EngineReport, HostReport};

const REAL: &str = "nodelist {\n node {\n  ring0_addr: 192.168.10.1\n }\n}\n";
const EXAMPLE: &str = "nodelist {\n node {\n  ring0_addr: 127.0.0.1\n }\n}\n";

fn host(name: &str, running: Option<&str>, conf: &str) -> Host {
    let running = running.map(str::to_owned);
    let engine = EngineReport { running, conf: Some(conf.to_owned()), ..EngineReport::default() };
    let report = HostReport { engine: Some(engine), ..HostReport::default() };
    Host { name: name.to_owned(), report, ..Host::default() }
}

#[test]
fn nodes_with_different_engines_cannot_communicate() {
    let engine = |name, engine| host(name, Some(engine), REAL);
    let mut hosts = vec![engine("a", "clusterd"), engine("b", "clusterd")];
    assert_eq!(engines(&hosts), []);
    hosts.push(engine("c", "corosync"));
    let found = engines(&hosts);
    let [finding] = &found[..] else { panic!("{found:?}") };
    assert_eq!(
        (finding.nodes[0].as_str(), finding.remedy.as_str()),
        ("c", "on it: cluster engine clusterd")
    );
}

#[test]
fn hosts_with_a_cluster_are_not_set_up_again() {
    let remedies = |host: Host| {
        occupied(&[host]).into_iter().map(|finding| finding.remedy).collect::<Vec<_>>().concat()
    };
    let corosync = host("a", Some("corosync"), REAL);
    assert!(remedies(corosync).ends_with("cluster adopt"));
    assert!(remedies(host("a", Some("clusterd"), REAL)).contains("uses clusterd already"));
    assert_eq!(remedies(host("a", Some("corosync"), EXAMPLE)), "", "Debian has started it");
    assert_eq!(remedies(host("a", None, REAL)), "");
    let mut pacemaker = host("a", Some("corosync"), EXAMPLE);
    pacemaker.report.engine.iter_mut().for_each(|engine| engine.pacemaker = true);
    assert!(remedies(pacemaker.clone()).ends_with("cluster adopt"));
    pacemaker.report.engine.iter_mut().for_each(|engine| engine.has_empty_cib = true);
    assert_eq!(remedies(pacemaker), "", "Debian has started both");
    let mut repeated = host("a", Some("clusterd"), REAL);
    repeated.report.engine.iter_mut().for_each(|engine| engine.has_cluster_conf = true);
    assert_eq!(remedies(repeated), "", "cluster setup may run again");
}

#[test]
fn a_stopped_pacemaker_is_reported_only_if_another_node_runs_one() {
    let mut hosts = [("a", Some("clusterd")), ("b", Some("clusterd")), ("c", None)]
        .map(|(name, engine)| host(name, engine, REAL));
    assert_eq!(stopped_pacemaker(&hosts), None);
    hosts[0].report.engine.iter_mut().for_each(|engine| engine.pacemaker = true);
    assert_eq!(stopped_pacemaker(&hosts).unwrap().nodes, ["b"]);
}
