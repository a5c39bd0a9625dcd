//! Clusters with a `corosync.conf` of `pcs`, `crm`, `pvecm` and others. The tests use the tools of
//! Debian's package `corosync`.

mod consent;
mod effects;
mod last_quorum;
mod ownership;
mod startup;

use std::fs;
use std::path::{Path, PathBuf};

use lab::{Lab, Ran, Setup};

use crate::live::cman::begin;

const PCS_TWO: &str = include_str!("../../../../confdb/src/load/testdata/corosync/pcs-two.conf");
const PCS_THREE: &str =
    include_str!("../../../../confdb/src/load/testdata/corosync/pcs-three.conf");
const CRM_TWO: &str = include_str!("../../../../confdb/src/load/testdata/corosync/crm-two.conf");
const PVECM: &str = include_str!("../../../../confdb/src/load/testdata/corosync/pvecm.conf");
const DEBIAN: &str = include_str!("../../../../confdb/src/load/testdata/corosync/debian.conf");
const ANSIBLE: &str = include_str!("../../../../confdb/src/load/testdata/corosync/ansible.conf");

/// Hosts with the same `corosync.conf` and key file.
struct Cluster {
    lab: Lab,
    /// Directory of our libraries, so that Debian's tools connect to `clusterd`.
    libraries: PathBuf,
}

impl Cluster {
    /// Creates hosts named `node1` and so on. Replaces the addresses in the file by those of the
    /// lab.
    fn new(text: &str, hosts: usize) -> Self {
        let names = (1..=hosts).map(|n| format!("node{n}")).collect();
        let text = text.replace("10.10.0.", "192.168.10.1").replace("10.20.0.", "192.168.11.1");
        let mut setup = Setup::new(&text, 0);
        (setup.hosts, setup.networks) = (names, if text.contains("ring1_addr: 1") { 2 } else { 1 });
        let lab = Lab::new(&setup);
        let tools = lab.run(0, "command -v corosync-quorumtool corosync-cfgtool corosync-cmapctl");
        assert_eq!(tools.code, Some(0), "apt-get install corosync");
        let libraries = lab.scratch().join("libraries");
        lab::managers::install(&lab::programs().join("clusterd"), &libraries)
            .unwrap_or_else(|why| panic!("{why}"));
        let key = lab.scratch().join("authkey");
        fs::write(&key, [7; 256]).expect("the directory is ours");
        let cluster = Self { lab, libraries };
        let keyfile = format!("totem {{\n    keyfile: {}\n", key.display());
        for host in 0..hosts {
            cluster.edit(host, &cluster.text(host).replacen("totem {\n", &keyfile, 1));
        }
        cluster
    }

    fn start(text: &str, hosts: usize) -> Self {
        let mut cluster = Self::new(text, hosts);
        cluster.lab.start_all();
        cluster
    }

    fn file(&self, host: usize) -> &Path {
        self.lab.home(host).config()
    }

    fn text(&self, host: usize) -> String {
        fs::read_to_string(self.file(host)).expect("it is there")
    }

    fn edit(&self, host: usize, text: &str) {
        fs::write(self.file(host), text).expect("the directory is ours");
    }

    /// Runs one of Corosync's tools on a host.
    fn tool(&self, host: usize, line: &str) -> Ran {
        self.lab.run(host, &format!("LD_LIBRARY_PATH={} {line}", self.libraries.display()))
    }

    /// Starts `corosync-qnetd` or `corosync-qdevice` in the background.
    fn launch(&self, host: usize, program: &str, options: &str) {
        let own = self.lab.scratch().join(format!("{program}{host}"));
        let files = format!("lock_file={0}.pid,local_socket_file={0}.sock", own.display());
        let libraries = self.libraries.display();
        let line = format!("LD_LIBRARY_PATH={libraries} {program} -f -S {files} {options}");
        begin(&self.lab, host, &line, &own.with_extension("log"));
    }

    /// Waits until all hosts have this file and use this version of it.
    fn version_reached(&self, text: &str, version: u64) {
        let line = format!("totem.config_version (u64) = {version}");
        for host in 0..3 {
            self.lab.written(host, self.file(host), |written| written == text);
            assert_eq!(self.key(host, "totem.config_version"), line);
        }
    }

    /// Runs a tool that must succeed, and returns its output.
    fn output(&self, host: usize, line: &str) -> String {
        let ran = self.tool(host, line);
        assert_eq!(
            (ran.code, ran.stderr.as_str()),
            (Some(0), ""),
            "{line}\n{}",
            self.lab.log(host)
        );
        ran.stdout
    }

    fn key(&self, host: usize, name: &str) -> String {
        self.output(host, &format!("corosync-cmapctl -g {name}")).trim_end().to_owned()
    }
}

const RELOADED: &str = "Reloading corosync.conf...\nDone\n";

/// Commands that only change a `cluster.conf` are refused.
fn the_right_tools_are_named(cluster: &Cluster) {
    for (line, instead) in [
        ("cluster standby node2 --force", "pcs node standby node2"),
        ("cluster maintenance on", "pcs property set maintenance-mode=true"),
        ("cluster enable --all", "pcs cluster enable"),
        ("cluster stop --all", "pcs cluster stop"),
        ("cluster upgrade", "apt install --only-upgrade clusterd"),
        ("cluster config restore 1", "use pcs, crm or pvecm"),
        ("cluster config list", "use pcs, crm or pvecm"),
        ("cluster invite node4", "pcs cluster node add node4"),
    ] {
        let refused = cluster.tool(0, line);
        assert!(refused.code == Some(3) && refused.stderr.contains(instead), "{line}: {refused:?}");
    }
}

#[test]
#[ignore = "root"]
fn three_nodes_of_pcs_reload_as_with_corosync() {
    let short = PCS_THREE.replace("token: 5000", "token: 1000");
    let mut cluster = Cluster::start(&short, 3);
    let listed = cluster.output(1, "corosync-quorumtool -l");
    assert!(listed.ends_with("         2          1 node2 (local)\n         3          1 node3\n"));
    let status = cluster.output(0, "corosync-cfgtool -s");
    assert!(status.contains("LINK ID 1 udp\n\taddr\t= 192.168.11.11\n"), "{status}");
    assert_eq!(cluster.key(2, "totem.transport"), "totem.transport (str) = knet");
    assert_eq!(
        cluster.key(2, "runtime.config.totem.token"),
        "runtime.config.totem.token (u32) = 1650"
    );
    let old = cluster.text(0);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    assert_eq!(cluster.text(0), old, "nothing has changed");
    the_right_tools_are_named(&cluster);

    // One file is changed, without a config_version.
    let new = old.replace("token: 1000", "# Less patience.\n    token: 900");
    cluster.edit(1, &new);
    assert_eq!(cluster.output(1, "corosync-cfgtool -R"), RELOADED);
    for host in 0..3 {
        cluster.lab.written(host, cluster.file(host), |text| text == new);
        assert_eq!(cluster.key(host, "totem.token"), "totem.token (u32) = 900");
    }
    // Reload on the other nodes as well, as Proxmox VE does.
    for host in [0, 2] {
        assert_eq!(cluster.output(host, "corosync-cfgtool -R"), RELOADED);
        assert_eq!(cluster.text(host), new);
    }

    // The highest config_version wins, even if another node receives the request.
    let numbered = new.replace("version: 2", "version: 2\n    config_version: 7");
    cluster.edit(2, &numbered);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    cluster.version_reached(&numbered, 7);

    // All nodes reload at the same time, and some still have the old file.
    let numbered = numbered.replace("config_version: 7", "config_version: 8");
    cluster.edit(1, &numbered);
    std::thread::scope(|scope| {
        for host in 0..3 {
            let cluster = &cluster;
            scope.spawn(move || assert_eq!(cluster.output(host, "corosync-cfgtool -R"), RELOADED));
        }
    });
    cluster.version_reached(&numbered, 8);

    // An invalid file changes nothing.
    cluster.edit(0, &numbered.replace("nodeid: 3", "nodeid: x"));
    let ran = cluster.tool(0, "corosync-cfgtool -R");
    assert_eq!(ran.code, Some(7), "{ran:?}");
    let line = "not reloaded: ";
    cluster.lab.logged(0, line);
    cluster.lab.logged(0, "nodelist.node[3].nodeid: \"x\" is not a number from 1 to");
    assert_eq!(cluster.key(1, "nodelist.node.2.nodeid"), "nodelist.node.2.nodeid (u32) = 3");

    // A node that was down during a change receives the file when it rejoins.
    cluster.edit(0, &numbered);
    let mut watch = cluster.lab.watch(0);
    cluster.lab.kill(2);
    watch.lost(2);
    let last = numbered.replace("token: 900", "token: 950");
    cluster.edit(0, &last);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    cluster.lab.start(2, &[]);
    watch.members(&[0, 1, 2]);
    cluster.lab.written(2, cluster.file(2), |text| text == last);
}

#[test]
#[ignore = "root"]
fn two_nodes_of_crm_survive_the_loss_of_one() {
    let short = CRM_TWO.replace("version: 2", "version: 2\n\ttoken: 1000");
    let mut cluster = Cluster::new(&short, 2);
    // Quorum needs both nodes at first.
    cluster.lab.start(0, &[]);
    cluster.lab.agree(&[0]);
    let alone = cluster.tool(0, "corosync-quorumtool -s");
    assert_eq!(alone.code, Some(2), "{alone:?}");
    cluster.lab.start(1, &[]);
    cluster.lab.agree(&[0, 1]);
    let status = cluster.output(0, "corosync-quorumtool -s");
    let flags =
        "Total votes:      2\nQuorum:           1  \nFlags:            2Node Quorate WaitForAll";
    assert!(status.contains(flags), "{status}");
    let mut watch = cluster.lab.watch(0);
    cluster.lab.kill(1);
    watch.lost(1);
    assert!(cluster.output(0, "corosync-quorumtool -s").contains("Quorate:          Yes"));
}

#[test]
#[ignore = "root"]
fn a_second_node_of_pvecm_joins_a_single_one() {
    let short = PVECM.replace("version: 2", "version: 2\n  token: 1000");
    let node = |n: usize| {
        let start = short.find(&format!("  node {{\n    name: pve{n}")).expect("it is there");
        let end = short[start..].find("  }\n").expect("it ends") + start + "  }\n".len();
        short[start..end].to_owned()
    };
    let two = short.replace(&node(3), "");
    let one = two.replace(&node(2), "").replace("config_version: 4", "config_version: 3");
    let mut cluster = Cluster::new(&one.replace("pve", "node"), 2);
    cluster.lab.start(0, &[]);
    cluster.lab.agree(&[0]);
    let old = cluster.text(0);
    let second = node(2).replace("pve", "node").replace("10.10.0.", "192.168.10.1");
    let second = second.replace("10.20.0.", "192.168.11.1");
    let new = old.replace("nodelist {\n", &format!("nodelist {{\n{second}"));
    let new = new.replace("config_version: 3", "config_version: 4");
    // The change is postponed: without the second node, the first one would lose quorum.
    cluster.edit(0, &new);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    cluster.lab.logged(0, "will be used when node2 has started");
    assert!(cluster.output(0, "corosync-quorumtool -s").contains("Quorate:          Yes"));
    cluster.edit(1, &new);
    cluster.lab.start(1, &[]);
    cluster.lab.shows(&[0, 1], "both votes", |status| status.quorum.present == 2);
    let status = cluster.output(1, "corosync-quorumtool -siH");
    assert!(status.contains("Expected votes:   2\nHighest expected: 2\n"), "{status}");
    assert_eq!(cluster.key(0, "totem.config_version"), "totem.config_version (u64) = 4");
}

#[test]
#[ignore = "root"]
fn a_change_of_the_transport_waits_for_the_next_start() {
    let short = PCS_TWO.replace("version: 2", "version: 2\n    token: 1000");
    let mut cluster = Cluster::start(&short, 2);
    let new = cluster.text(0).replace("transport: knet", "transport: udp");
    cluster.edit(0, &new);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    cluster.lab.written(1, cluster.file(1), |text| text == new);
    for host in 0..2 {
        cluster.lab.logged(host, "this takes effect after a restart of all nodes");
    }
    cluster.lab.agree(&[0, 1]);
    assert_eq!(cluster.key(0, "totem.transport"), "totem.transport (str) = knet");
    assert_eq!(cluster.reports(1, "waits for a restart"), [true; 2]);
    for host in 0..2 {
        cluster.lab.terminate(host);
        assert!(cluster.lab.ended(host).success());
    }
    cluster.lab.start_all();
    assert_eq!(cluster.key(0, "totem.transport"), "totem.transport (str) = udp");
    assert_eq!(cluster.reports(1, "waits for a restart"), [false; 2]);
}

#[test]
#[ignore = "root"]
fn one_node_and_five_start() {
    let single = Cluster::start(DEBIAN, 1);
    assert!(single.output(0, "corosync-quorumtool -s").contains("Quorate:          Yes"));
    drop(single);
    let names = ANSIBLE.replace("name: db", "name: node").replace("token: 10000", "token: 1000");
    let mut cluster = Cluster::start(&names, 5);
    let mut watch = cluster.lab.watch(0);
    cluster.lab.kill(4);
    watch.lost(4);
    let status = cluster.output(0, "corosync-quorumtool -s");
    assert!(status.contains("Expected votes:   5\nHighest expected: 5\nTotal votes:      4\n"));
    assert_eq!(
        cluster.key(0, "totem.cluster_name"),
        "totem.cluster_name (str) = a-name-of-more-than-fifteen-bytes"
    );
}

#[test]
#[ignore = "root"]
fn tools_support_a_corosync_conf() {
    let short = PCS_THREE.replace("token: 5000", "token: 1000");
    let cluster = Cluster::start(&short, 3);
    cluster.lab.agree(&[0, 1, 2]);
    let file = cluster.file(0).display();
    let ours = |line: &str| {
        let variables = format!("CONFIG_LOADER=corosync COROSYNC_MAIN_CONFIG_FILE={file}");
        let ran = cluster.lab.run(0, &format!("env -u CLUSTER_CONF {variables} {line}"));
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    };
    assert!(ours("ccs_config_validate").ends_with("Configuration validates\n"));
    assert!(ours("cman_tool status").contains("Cluster Name: hacluster\n"));
    assert!(ours("cman_tool links").contains("node3"));
    assert!(ours("cman_tool top --once").contains("node3"));
    let check = ours("cluster check --here");
    assert!(check.contains("3 nodes checked, 0 problems"), "{check}");
}

#[test]
#[ignore = "root"]
fn a_node_without_quorum_can_be_repaired() {
    let short = PCS_THREE.replace("token: 5000", "token: 1000");
    let mut cluster = Cluster::start(&short, 3);
    let mut watch = cluster.lab.watch(0);
    for host in [1, 2] {
        cluster.lab.kill(host);
        watch.lost(host);
    }
    let new = cluster.text(0).replace("token: 1000", "token: 900");
    cluster.edit(0, &new);
    assert_eq!(cluster.output(0, "corosync-cfgtool -R"), RELOADED);
    assert_eq!(cluster.key(0, "totem.token"), "totem.token (u32) = 900");

    // The other two could be quorate, so removing them needs the word of the administrator.
    let (head, rest) = new.split_once("    node {").expect("it has nodes");
    let (first, _) = rest.split_once("    node {").expect("it has three");
    let (_, tail) = new.split_once("quorum {").expect("it has this section");
    let alone = format!("{head}    node {{{first}}}\nquorum {{{tail}");
    cluster.edit(0, &alone);
    let refused = cluster.tool(0, "corosync-cfgtool -R");
    assert_ne!(refused.code, Some(0), "{refused:?}");
    let way_out = "cman_tool version -r -f";
    cluster.lab.logged(0, way_out);
    let forced = cluster.lab.run(0, way_out);
    assert_eq!(forced.code, Some(0), "{forced:?}\n{}", cluster.lab.log(0));
    cluster.lab.shows(&[0], "quorum", |status| status.quorum.quorate);
}
