//! Rolling upgrades with a `corosync.conf`.

use std::fs::OpenOptions;
use std::io::Write as _;

use client::map::{Map, UNUSED, Value};
use confdb::replica::Digest;
use lab::old_release::former;
use lab::{Lab, Setup, programs};

const LINK0: &str = "ring0_addr: 192.168.10.1@";

/// A file with lines for `totem` and `quorum`. In the lines of a node, `@` stands for its number.
fn file(totem: &str, quorum: &str, nodes: usize, lines: &str) -> String {
    let id = if totem.contains("clear_node_high_bit") { "" } else { "nodeid: @" };
    let node = |n: usize| {
        format!("node {{\nname: iscsi@\n{id}\n{lines}\n}}\n").replace('@', &n.to_string())
    };
    let nodes: String = (1..=nodes).map(node).collect();
    format!(
        "totem {{\nversion: 2\ncluster_name: demo\n{totem}\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
    )
}

/// Starts a cluster of the last release. The names `both1` and so on have both address families.
fn start(text: &str) -> Lab {
    let old = former();
    let mut lab =
        Lab::new(&Setup { networks: 2, ..Setup::new(text, text.matches("name: i").count()) });
    let mut hosts =
        OpenOptions::new().append(true).open(lab.scratch().join("hosts")).expect("ours");
    for (host, n) in (0..lab.len()).zip(1..) {
        writeln!(hosts, "192.168.10.1{n} both{n}\nfd00::{n} both{n}").expect("the file is ours");
        let added = lab.run(host, &format!("ip address add fd00::{n}/64 dev eth0 nodad"));
        assert_eq!(added.code, Some(0), "{added:?}");
        lab.install(host, &old.programs);
    }
    (0..lab.len()).for_each(|host| lab.start(host, &[]));
    await_all(&lab);
    lab
}

/// Waits until all nodes are members, and returns the votes that all of them count.
fn await_all(lab: &Lab) -> String {
    let all: Vec<usize> = (0..lab.len()).collect();
    lab.shows(&all, "all nodes", |it| it.synchronized && it.ring_members.len() == all.len());
    let votes = |host: &usize| {
        let status = lab.connect(*host).and_then(|mut it| it.status()).expect("the daemon runs");
        let client::Verdict { quorate, present, needed, .. } = status.quorum;
        format!("{:?}: {present} of {needed}, quorate: {quorate}", status.ring_members)
    };
    let shown: Vec<String> = all.iter().map(votes).collect();
    assert!(shown.iter().all(|it| *it == shown[0]), "{shown:?}");
    shown[0].clone()
}

fn restart(lab: &mut Lab, host: usize, programs: &std::path::Path) -> String {
    lab.terminate(host);
    assert!(lab.ended(host).success(), "{}", lab.log(host));
    lab.install(host, programs);
    lab.start(host, &[]);
    await_all(lab)
}

/// Upgrades one node after the other. Ids and votes stay the same.
fn upgrade(lab: &mut Lab) {
    let (before, new) = (await_all(lab), programs());
    for host in 0..lab.len() {
        let votes = restart(lab, host, &new);
        assert_eq!(votes, before);
    }
}

/// Waits until a host has this file, and has stored that the cluster shares it.
fn await_file(lab: &Lab, host: usize, text: &str) {
    let (home, digest) = (lab.home(host), Digest::of(text.as_bytes()));
    let hex: String = digest.bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    lab.written(host, home.config(), |written| written == text);
    lab.written(host, &home.dir().join("lib/corosync.version"), |line| line.contains(&hex));
}

/// Reloads another token timeout on the first of these hosts. Returns the file, which all have.
fn reload(lab: &Lab, hosts: &[usize], token: u32) -> String {
    let text = file(&format!("token: {token}"), "", 3, LINK0);
    std::fs::write(lab.home(hosts[0]).config(), &text).expect("the directory is ours");
    let reloaded = lab.connect(hosts[0]).and_then(|mut daemon| daemon.reload(0, false));
    assert!(reloaded.is_ok(), "{reloaded:?}\n{}", lab.log(hosts[0]));
    hosts.iter().for_each(|host| await_file(lab, *host, &text));
    text
}

#[test]
#[ignore = "root"]
fn each_node_of_an_adopted_cluster_misses_a_reload_during_its_upgrade() {
    let mut lab = start(&file("token: 1000", "", 3, LINK0));
    reload(&lab, &[0, 1, 2], 1100);
    for (host, token) in [(0, 1200), (1, 1400), (2, 1600)] {
        let others = [(host + 1) % 3, (host + 2) % 3];
        lab.terminate(host);
        assert!(lab.ended(host).success(), "{}", lab.log(host));
        lab.shows(&others, "two nodes", |it| it.synchronized && it.ring_members.len() == 2);
        let missed = reload(&lab, &others, token);
        lab.install(host, &programs());
        lab.start(host, &[]);
        await_file(&lab, host, &missed);
        lab.shows(&[0, 1, 2], "all votes", |it| it.synchronized && it.quorum.present == 3);
        reload(&lab, &[host, others[0], others[1]], token + 100);
    }
    for host in 0..3 {
        let get = |key| lab.connect(host).and_then(|mut it| it.map_get(Map::Keys, key)).ok();
        assert_eq!(get("totem.token"), Some(Value::U32(1700)));
        assert_eq!(get(UNUSED), Some(Value::text("\n")));
    }
}

/// The further cases, which `tests/release` runs.
mod variants {
    use super::{LINK0, file, start, upgrade};

    fn interface(lines: &str) -> String {
        format!("interface {{\n{lines}\n}}\n")
    }

    #[test]
    #[ignore = "root"]
    fn other_ports_groups_and_ids_do_not_split_the_cluster() {
        let udp = |lines: &str| format!("transport: udp\n{lines}");
        let rings = interface("ringnumber: 0\nmcastaddr: 239.255.1.1\nmcastport: 5405")
            + &interface("ringnumber: 1\nmcastaddr: 239.255.2.1\nmcastport: 5407");
        let two = format!("{LINK0}\nring1_addr: 192.168.11.1@");
        for text in [
            file("", "", 3, "ring1_addr: 192.168.10.1@"),
            file("", "", 3, "ring2_addr: 192.168.10.1@"),
            file("ip_version: ipv4", "", 2, "ring0_addr: both@"),
            file("", "", 3, &format!("{LINK0}\nring5_addr: 192.168.11.1@")),
            file(&udp(&rings), "", 3, &two),
            file(&udp(&interface("broadcast: on")), "", 3, LINK0),
            file(&udp(""), "", 3, "ring0_addr: both@"),
            file(&udp(&interface("mcastaddr: ff15::1")), "", 3, "ring0_addr: both@"),
            file("ip_version: ipv6", "", 3, "ring0_addr: iscsi@"),
            file("transport: udpu\nclear_node_high_bit: on", "", 3, LINK0),
            file("", "", 3, LINK0) + "totem.interface {\nmcastport: 6001\n}\n",
        ] {
            eprintln!("{text}");
            upgrade(&mut start(&text));
        }
    }

    #[test]
    #[ignore = "root"]
    fn members_of_both_releases_count_the_same_votes() {
        let device = "device {\nmodel: net\nnet {\nhost: 192.168.10.19\nalgorithm: lms\n}\n}";
        for text in [
            file("", "two_node: 1", 3, LINK0),
            file("", "two_node: 1\nexpected_votes: 1", 2, LINK0),
            file("", "two_node: 1\nexpected_votes: 3", 2, LINK0),
            file("", "two_node: 1", 2, &format!("{LINK0}\nquorum_votes: @")),
            file("", "two_node: 1\nauto_tie_breaker: 1", 2, LINK0),
            file("", "auto_tie_breaker: 1", 3, LINK0),
            file("", "auto_tie_breaker: 1\nauto_tie_breaker_node: 2,1", 4, LINK0),
            file("", "last_man_standing: 1", 3, LINK0),
            file("", "allow_downscale: 1", 3, LINK0),
            file("", "expected_votes: 2", 3, LINK0),
            file("", device, 3, LINK0),
            file("", device, 3, LINK0).replace("provider: corosync_votequorum", ""),
        ] {
            eprintln!("{text}");
            upgrade(&mut start(&text));
        }
    }
}
