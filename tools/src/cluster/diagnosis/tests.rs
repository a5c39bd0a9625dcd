use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::network::{NetworkSpec, Reachability, from_daemons, problems};
use super::{clocks, disks, dlm, files, members, names, programs, safety};
use crate::cluster::finding::{Finding, Level};
use crate::cluster::host_report::{
    Daemon, FenceCheck, Host, HostReport, KeyFile, PeerPath, Unwritable,
};
use crate::cluster::plan::config::{NewCluster, cluster_conf};
use crate::cluster::probe::Kind;

const NODES: [&str; 3] = ["iscsi1", "iscsi2", "iscsi3"];

fn all() -> Vec<String> {
    NODES.map(str::to_owned).into()
}

fn address(index: u8) -> IpAddr {
    [192, 168, 10, 11 + index].into()
}

fn conf(version: u32) -> String {
    let new_cluster = NewCluster { name: "san".to_owned(), nodes: all(), ..NewCluster::default() };
    cluster_conf(&new_cluster)
        .expect("plain names")
        .replace("version=\"1\">", &format!("version=\"{version}\">"))
}

/// Three members of a healthy cluster.
fn hosts() -> Vec<Host> {
    let names: BTreeMap<String, Vec<IpAddr>> =
        all().into_iter().zip(0..).map(|(name, index)| (name, vec![address(index)])).collect();
    let path = |node: &str| PeerPath {
        node: node.to_owned(),
        hears: true,
        answers: true,
        ..PeerPath::default()
    };
    let host = |(name, index): (String, u8)| Host {
        clock_offset: 3,
        report: HostReport {
            release: "0.2.0".to_owned(),
            fenced_installed: true,
            rgmanager_installed: true,
            alerts_installed: true,
            qdiskd_installed: true,
            root: true,
            addresses: vec![[127, 0, 0, 1].into(), address(index)],
            names: names.clone(),
            conf: Some(conf(1)),
            key: Some(KeyFile { fingerprint: "a".to_owned(), open: false }),
            daemon: Some(Daemon {
                release: "0.2.0".to_owned(),
                cluster: "san".to_owned(),
                version: 1,
                members: all().into_iter().collect(),
                quorate: true,
                paths: NODES.iter().filter(|node| **node != name).map(|node| path(node)).collect(),
                ..Daemon::default()
            }),
            ..HostReport::default()
        },
        name,
    };
    all().into_iter().zip(0..).map(host).collect()
}

const SPEC: NetworkSpec = NetworkSpec { port: 5405, multicast: true, size: 1500 };

/// All findings except those about fencing.
fn findings_of(hosts: &[Host]) -> Vec<Finding> {
    let mut findings = programs(hosts);
    findings.extend(names::names(hosts, &all()));
    findings.extend(disks(hosts));
    findings.extend(files::files(hosts));
    findings.extend(problems(&from_daemons(hosts, SPEC), SPEC));
    findings.extend(members::members(hosts, &all(), &findings));
    findings.extend(clocks(hosts));
    findings
}

/// Changes the report of the third host, and returns the only finding.
#[track_caller]
fn third(change: impl FnOnce(&mut Host)) -> Finding {
    let mut hosts = hosts();
    change(&mut hosts[2]);
    let found = findings_of(&hosts);
    let [finding] = &found[..] else { panic!("one finding, not {found:#?}") };
    assert_eq!(finding.nodes, ["iscsi3"], "{finding:?}");
    finding.clone()
}

#[test]
fn healthy_cluster_has_no_findings() {
    assert_eq!(findings_of(&hosts()), []);
}

#[test]
fn an_invalid_configuration_is_not_reported_as_a_missing_key() {
    let mut hosts = hosts();
    (hosts[2].report.conf, hosts[2].report.key) = (Some("<cluster".to_owned()), None);
    assert_eq!(files::keys(&hosts), []);
}

#[test]
fn each_fault_is_one_finding_with_a_remedy() {
    let found = third(|host| {
        host.report.names.insert("iscsi3".to_owned(), vec![[127, 0, 1, 1].into()]);
    });
    assert!(found.what.contains("127.0.1.1") && found.remedy.contains("192.168.10.13 iscsi3"));
    let found = third(|host| drop(host.report.names.remove("iscsi1")));
    assert!(found.what.contains("iscsi1") && found.remedy.contains("192.168.10.11 iscsi1"));
    let found = third(|host| host.report.key = Some(KeyFile::default()));
    assert!(found.what.contains("differs from that of iscsi1 and iscsi2"), "{found:?}");
    let found = third(|host| host.report.key = None);
    assert!(
        found.what.contains("/etc/cluster/key is missing") && found.remedy.starts_with("on iscsi1")
    );
    let found = third(|host| host.report.conf = Some(conf(1).replace("wait", "WAIT") + "<!-- -->"));
    assert!(found.what.contains("its version 1 "), "{found:?}");
    let found = third(|host| host.report.conf = Some(conf(2)));
    assert!(found.remedy.contains("version -r"), "{found:?}");
    let found = third(|host| host.report.conf = Some(conf(1).replace("san", "other")));
    assert!(found.what.contains("cluster other"), "{found:?}");
    let found = third(|host| host.report.conf = Some("<cluster".to_owned()));
    assert_eq!(found.level, Level::Problem);
    let found = third(|host| host.clock_offset = -3500);
    assert!(found.what.contains("3.5 s behind"), "{found:?}");
    let found = third(|host| host.report.root = false);
    assert!(found.remedy.contains("--sudo"));
    let found = third(|host| {
        host.report.daemon = None;
        host.report.complaints = vec!["no such file".to_owned()];
    });
    assert!(found.what.contains("is not running; last log line: no such file"), "{found:?}");
    let found = third(|host| {
        host.report.release = "0.1.0".to_owned();
        host.report.daemon.as_mut().expect("it runs").release = "0.1.0".to_owned();
    });
    assert!(found.what.contains("0.1.0") && found.level == Level::Warning);
}

/// The node was down while key and configuration were changed.
#[test]
fn stale_key_and_configuration_are_one_finding() {
    let mut hosts = hosts();
    hosts[..2].iter_mut().for_each(|host| host.report.conf = Some(conf(3)));
    hosts[2].report.key = Some(KeyFile { fingerprint: "old".to_owned(), open: false });
    let alone = ["iscsi3".to_owned()].into();
    let daemon = Daemon { members: alone, quorate: false, version: 1, ..Daemon::default() };
    for daemon in [Some(Daemon { release: "0.2.0".to_owned(), ..daemon }), None] {
        hosts[2].report.daemon = daemon;
        // The order of the hosts must not matter.
        hosts.rotate_right(1);
        let found = files::files(&hosts);
        let [finding] = &found[..] else { panic!("{found:#?}") };
        let what = "its key differs from that of iscsi1 and iscsi2: it missed a key change, and \
                    has version 1 of the configuration instead of 3";
        assert_eq!((finding.what.as_str(), &finding.nodes[..]), (what, &["iscsi3".to_owned()][..]));
        assert!(finding.remedy.ends_with("cluster replace iscsi3"), "{finding:?}");
        hosts.rotate_left(1);
    }
}

/// Both nodes are quorate, because two nodes need only one vote.
#[test]
fn missed_change_is_one_finding_with_two_nodes() {
    for old in [0, 1] {
        let mut hosts = hosts();
        hosts.truncate(2);
        hosts[old].report.key = Some(KeyFile { fingerprint: "old".to_owned(), open: false });
        hosts[1 - old].report.conf = Some(conf(3));
        hosts[1 - old].report.daemon.as_mut().expect("it runs").version = 3;
        for host in &mut hosts {
            let alone = [host.name.clone()].into();
            host.report.daemon.as_mut().expect("it runs").members = alone;
        }
        let mut found = files::files(&hosts);
        found.extend(members::members(&hosts, &all()[..2], &found));
        let [finding] = &found[..] else { panic!("{found:#?}") };
        assert_eq!(finding.nodes, [hosts[old].name.clone()]);
    }
}

/// The node was down when the cluster began to change its key.
#[test]
fn missing_next_key_is_one_finding() {
    let mut hosts = hosts();
    let next = KeyFile { fingerprint: "next".to_owned(), open: false };
    hosts.iter_mut().for_each(|host| host.report.next_key = Some(next.clone()));
    let changing = conf(2).replace(" keyfile=", " next_keyfile=\"/etc/cluster/next\" keyfile=");
    hosts[..2].iter_mut().for_each(|host| host.report.conf = Some(changing.clone()));
    hosts[2].report.next_key = Some(KeyFile::default());
    let found = files::files(&hosts);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert!(finding.what.starts_with("/etc/cluster/next, the next key, is missing"), "{finding:?}");
    assert!(finding.remedy.ends_with("cluster replace iscsi3"), "{finding:?}");
}

/// The daemon holds the next key, and could not start again.
#[test]
fn next_key_that_no_node_has_is_reported() {
    let mut hosts = hosts();
    let changing = conf(2).replace(" keyfile=", " next_keyfile=\"/etc/cluster/next\" keyfile=");
    for host in &mut hosts {
        host.report.conf = Some(changing.clone());
        host.report.next_key = Some(KeyFile::default());
    }
    let found = files::files(&hosts);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(finding.nodes, NODES);
    assert!(finding.remedy.starts_with("run cman_keygen /etc/cluster/next on one"), "{finding:?}");
}

/// Each command names one node: with two names, `cluster replace` renames a node.
#[test]
fn nodes_without_a_configuration_are_replaced_one_after_the_other() {
    let mut hosts = hosts();
    hosts[1..].iter_mut().for_each(|host| host.report.conf = None);
    let found = files::files(&hosts);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    let remedy = "on another node: cluster replace iscsi2; cluster replace iscsi3";
    assert_eq!(finding.remedy, remedy);
}

/// The file of the first of two nodes was edited. Both daemons still use the old one.
#[test]
fn edited_configuration_is_reported_for_its_own_node() {
    for (edited, remedy) in [
        (conf(1).replace("san", "other"), "cluster replace iscsi1 --overwrite"),
        (conf(1) + "<!-- -->", "put the right file on a member, with a higher version"),
    ] {
        let mut hosts = hosts();
        hosts.truncate(2);
        hosts[0].report.conf = Some(edited);
        hosts[1].report.conf_in_use = true;
        let found = files::files(&hosts);
        let [finding] = &found[..] else { panic!("{found:#?}") };
        assert_eq!(finding.nodes, ["iscsi1"]);
        assert!(finding.remedy.contains(remedy), "{finding:?}");
    }
}

/// All nodes got a new key, and only the third one was restarted. No firewall is blamed.
#[test]
fn daemon_with_an_older_key_than_its_file_is_reported() {
    let mut hosts = hosts();
    for host in &mut hosts[..2] {
        host.report.key_changed = true;
        let daemon = host.report.daemon.as_mut().expect("it runs");
        daemon.foreign_packets = 9;
        daemon.paths.iter_mut().filter(|it| it.node == "iscsi3").for_each(|it| it.hears = false);
    }
    assert_eq!(files::files(&hosts), [], "the third node rejects no packets");
    hosts[2].report.daemon.as_mut().expect("it runs").foreign_packets = 9;
    let found = files::files(&hosts);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(finding.nodes, ["iscsi1", "iscsi2"]);
    assert!(finding.what.starts_with("its daemon has an older key"), "{finding:?}");
    // The third node has missed a regular change of the key.
    hosts[2].report.key = Some(KeyFile { fingerprint: "old".to_owned(), open: false });
    let found = files::files(&hosts);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(finding.nodes, ["iscsi3"]);
}

/// The node waits to be admitted, and its daemon sees no members.
#[test]
fn waiting_node_reports_neither_itself_nor_quorum() {
    let mut here = hosts().remove(0);
    let daemon = here.report.daemon.as_mut().expect("it runs");
    (daemon.members, daemon.quorate) = (BTreeSet::new(), false);
    let nodes = all();
    let mut found = members::members(std::slice::from_ref(&here), &nodes, &[]);
    found.extend(members::others(&here, &nodes));
    let about: Vec<&String> = found.iter().flat_map(|it| &it.nodes).collect();
    assert_eq!(about, NODES.iter().collect::<Vec<_>>(), "each node once: {found:#?}");
}

#[test]
fn full_disk_is_reported_with_its_directories() {
    let found = third(|host| {
        let full = ["/etc/cluster", "/var/lib/cluster"].map(|it| (it.to_owned(), Unwritable::Full));
        host.report.unwritable = full.into();
    });
    assert_eq!(found.what, "the file system of /etc/cluster and /var/lib/cluster is full");
}

#[test]
fn releases_of_members_are_known_without_ssh() {
    let mut here = hosts().remove(0);
    assert_eq!(members::releases(&here), [], "a daemon may not say");
    let daemon = here.report.daemon.as_mut().expect("it runs");
    let releases = [("iscsi1", "0.2.0"), ("iscsi2", "0.1.0"), ("iscsi3", "0.2.0")];
    daemon.releases = releases.map(|(node, release)| (node.to_owned(), release.to_owned())).into();
    let found = members::releases(&here);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!((finding.level, &finding.nodes[..]), (Level::Warning, &["iscsi2".to_owned()][..]));
    assert_eq!(finding.what, "its daemon runs release 0.1.0, the local one 0.2.0");
}

/// The path to `node`, as the daemon of the host `at` sees it.
fn path<'h>(hosts: &'h mut [Host], at: &str, node: &str) -> &'h mut PeerPath {
    let host = hosts.iter_mut().find(|host| host.name == at).expect("it is there");
    let daemon = host.report.daemon.as_mut().expect("it runs");
    daemon.paths.iter_mut().find(|path| path.node == node).expect("it is there")
}

/// The findings if these packets are lost, by sender and receiver.
#[track_caller]
fn lost(pairs: &[(&str, &str)]) -> Vec<Finding> {
    let mut hosts = hosts();
    for (from, to) in pairs {
        path(&mut hosts, to, from).hears = false;
        path(&mut hosts, from, to).answers = false;
    }
    problems(&from_daemons(&hosts, SPEC), SPEC)
}

#[test]
fn closed_port_is_reported_for_the_receiver() {
    let found = lost(&[("iscsi1", "iscsi3"), ("iscsi2", "iscsi3")]);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(finding.nodes, ["iscsi3"]);
    assert!(finding.what.contains("iscsi1 and iscsi2") && finding.remedy.contains("5404-5405"));
}

#[test]
fn broken_path_is_one_finding_about_the_pair() {
    let both = lost(&[("iscsi1", "iscsi3"), ("iscsi3", "iscsi1")]);
    let [finding] = &both[..] else { panic!("{both:#?}") };
    assert_eq!(finding.nodes, ["iscsi1", "iscsi3"]);
    assert!(finding.what.contains("cannot reach each other"), "{finding:?}");
    assert!(finding.remedy.contains("between the two (UDP ports 5404-5405)"), "{finding:?}");
    let one_way = lost(&[("iscsi3", "iscsi1")]);
    let [finding] = &one_way[..] else { panic!("{one_way:#?}") };
    assert!(finding.what.contains("from iscsi3 do not arrive at iscsi1"), "{finding:?}");
}

#[test]
fn port_multicast_and_mtu_problems_are_distinguished() {
    let pair = |kinds: &[Kind]| -> Reachability {
        let how: BTreeSet<Kind> = kinds.iter().copied().collect();
        [(("iscsi1".to_owned(), "iscsi2".to_owned()), how)].into()
    };
    let texts = |kinds: &[Kind]| {
        let found = problems(&pair(kinds), SPEC);
        found.iter().map(|it| it.what.clone()).collect::<Vec<_>>().join("; ")
    };
    let [alone, data, full, everyone] = [Kind::Alone, Kind::Data, Kind::Full, Kind::Everyone];
    assert_eq!(texts(&[alone, data, full, everyone]), "");
    assert!(texts(&[data, full, everyone]).ends_with("its UDP port 5404"));
    assert!(texts(&[alone]).ends_with("its UDP port 5405"));
    assert!(texts(&[alone, data, everyone]).contains("packets of 1500 bytes"));
    assert!(texts(&[alone, data, full]).contains("multicast"));
}

#[test]
fn a_lock_manager_on_one_of_two_networks_is_reported() {
    let mut hosts = hosts();
    let altname = "votes=\"1\"><altname name=\"other\"/></clusternode>";
    let two = (1..=3).fold(conf(1), |text, id| {
        text.replacen("votes=\"1\"/>", &altname.replace("other", &format!("other{id}")), 1)
    });
    let nodes = |hosts: &[Host], text: &str| {
        let conf = confdb::load::configuration("", text.as_bytes()).expect("it is valid");
        dlm::findings(hosts, &conf.cluster).map(|finding| finding.nodes)
    };
    assert_eq!(nodes(&hosts, &two), None);
    hosts[1].report.dlm_tcp = true;
    assert_eq!(nodes(&hosts, &conf(1)), None);
    assert_eq!(nodes(&hosts, &two), Some(vec![NODES[1].to_owned()]));
}

#[test]
fn missing_fencing_is_reported() {
    let mut hosts = hosts();
    let texts = |hosts: &[Host]| {
        let text = hosts[0].report.conf.clone().expect("it is there");
        let conf = confdb::load::configuration("", text.as_bytes()).expect("it is valid");
        safety::safety(hosts, &conf.cluster, &conf.tree, &[])
    };
    let found = texts(&hosts);
    assert!(found.len() == 1 && found[0].what.starts_with("NO FENCING"), "{found:?}");
    assert_eq!(found[0].nodes, NODES);
    let method = "<fence><method name=\"a\"><device name=\"b\"/></method></fence>";
    let device = "<fencedevices><fencedevice name=\"b\" agent=\"fence_b\"/></fencedevices>";
    let fenced = conf(1)
        .replace("votes=\"1\"/>", &format!("votes=\"1\">{method}</clusternode>"))
        .replace("<fencedevices/>", device);
    hosts.iter_mut().for_each(|host| host.report.conf = Some(fenced.clone()));
    let found = texts(&hosts);
    assert!(found.len() == 1 && found[0].what.starts_with("fenced is not running"), "{found:?}");
    // `fenced` starts with quorum, so it is not reported as missing without it.
    let third = hosts[2].report.daemon.as_mut().expect("it runs");
    third.quorate = false;
    hosts[..2].iter_mut().for_each(|host| host.report.fenced = true);
    assert_eq!(texts(&hosts), []);
    hosts[2].report.fenced_installed = false;
    let found = texts(&hosts);
    assert!(found.len() == 1 && found[0].remedy.starts_with("apt install"), "{found:?}");
}

#[test]
fn a_node_without_rgmanager_is_reported_if_there_are_services() {
    let mut hosts = hosts();
    for host in &mut hosts {
        (host.report.rgmanager, host.report.rgmanager_installed) = (true, true);
    }
    let found = |hosts: &[Host], rm: &str| {
        let text = conf(1).replace("</cluster>", &format!("{rm}</cluster>"));
        let conf = confdb::load::configuration("", text.as_bytes()).expect("it is valid");
        let found = safety::safety(hosts, &conf.cluster, &conf.tree, &[]);
        found.into_iter().filter(|it| it.what.contains("rgmanager")).collect::<Vec<_>>()
    };
    let services = "<rm><service name=\"www\"><ip address=\"192.168.10.100\"/></service></rm>";
    assert_eq!(found(&hosts, services), []);
    hosts[1].report.rgmanager = false;
    let [stopped] = &found(&hosts, services)[..] else { panic!("it is reported") };
    assert_eq!(
        (&stopped.nodes[..], &*stopped.remedy),
        (&["iscsi2".to_owned()][..], "systemctl start rgmanager")
    );
    hosts[1].report.rgmanager_installed = false;
    let [absent] = &found(&hosts, services)[..] else { panic!("it is reported once") };
    assert!(absent.remedy.contains("./rgmanager_*.deb"), "{absent:?}");
    assert_eq!(found(&hosts, ""), [], "it has nothing to do");
}

#[test]
fn failed_fence_device_is_reported_once() {
    let finding = "it does not answer: Traceback (most recent call last):;   File \"fence_apc\"; \
                   OSError: no route";
    let mut known = BTreeSet::new();
    let mut found = Vec::new();
    for mut host in hosts() {
        let checked = |node: &&str| FenceCheck {
            node: (*node).to_owned(),
            device: "strip".to_owned(),
            works: false,
            finding: finding.to_owned(),
            ..FenceCheck::default()
        };
        host.report.fencing =
            NODES.iter().filter(|node| **node != host.name).map(checked).collect();
        found.extend(safety::devices(&host, &mut known));
    }
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(
        finding.what,
        "it cannot fence iscsi2 and iscsi3 with strip: it does not answer: OSError: no route"
    );
}

#[test]
fn hosts_with_the_same_problem_share_a_finding() {
    let problem = |what: &str| super::MemoryRootProblem::new(what, "reload");
    let host = |name: &str, problems: &[super::MemoryRootProblem]| Host {
        name: name.to_owned(),
        report: HostReport { memory_root: problems.to_vec(), ..HostReport::default() },
        ..Host::default()
    };
    let [old, small] = ["it is old", "it is too small"].map(problem);
    let both = [old, small];
    let found = super::memory_root(&[host("a", &both[..1]), host("b", &[]), host("c", &both)]);
    let found: Vec<_> = found.iter().map(|it| (it.nodes.join(" "), it.what.as_str())).collect();
    assert_eq!(found, [("a c".to_owned(), "it is old"), ("c".to_owned(), "it is too small")]);
}
