//! Tests of hosts whose addresses and names appear late, change, or are temporarily wrong.

use std::fs;

use lab::systemd::Machines;
use lab::{Lab, Setup};

use super::{LISTING1, THREE, links, systemd};

fn done(lab: &Lab, host: usize, line: &str) {
    let ran = lab.run(host, line);
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{line}");
}

/// Replaces all addresses of a host with a new one.
fn readdress(lab: &Lab, host: usize, address: &str) {
    let address = format!("ip address add {address}/24 broadcast + dev eth0");
    let group = "ip route replace 224.0.0.0/4 dev eth0";
    done(lab, host, &format!("ip address flush dev eth0 scope global && {address} && {group}"));
}

/// Changes the name resolution on all hosts.
fn rename(lab: &Lab, change: impl Fn(&str) -> String) {
    let hosts = lab.scratch().join("hosts");
    let names = fs::read_to_string(&hosts).expect("the lab wrote it");
    fs::write(&hosts, change(&names)).expect("it is ours");
}

/// Returns the reason why a node waits, as its operator sees it.
fn waits(lab: &Lab, host: usize) -> String {
    let shown = lab.run(host, "cman_tool status | grep '^Waiting for: '").stdout;
    shown.trim_start_matches("Waiting for: ").to_owned()
}

#[test]
#[ignore = "root"]
fn a_node_joins_once_an_interface_has_its_address() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    done(&lab, 1, "ip address flush dev eth0 scope global");
    lab.launch(1, &[]);
    let missing = "192.168.10.12, the address of this node (iscsi2)";
    lab.logged(1, &format!("waiting for {missing}"));
    assert!(waits(&lab, 1).starts_with(missing), "{}", waits(&lab, 1));
    // Every command reports this.
    let commands = ["nodes", "links", "history", "wait", "wait -q -t 1", "version -r"];
    for words in commands.into_iter().chain(["expected -e 1", "votes -v 2", "kill -n iscsi3"]) {
        let ran = lab.run(1, &format!("cman_tool {words}"));
        let is_named = ran.stderr.contains(&format!("it waits for {missing}"));
        assert!(is_named && !ran.stderr.contains("try again"), "{words}: {ran:?}");
    }
    // The daemon can be stopped while it waits.
    done(&lab, 1, "cman_tool leave");
    assert!(lab.ended(1).success());
    lab.launch(1, &[]);
    lab.start(0, &[]);
    lab.start(2, &[]);
    lab.agree(&[0, 2]);
    // A client that waits for the cluster is not interrupted when the daemon stops waiting for the
    // network.
    let waited = lab.home(1).dir().join("waited");
    let wait = format!("(cman_tool wait -q; echo $?) > {} 2>&1 &", waited.display());
    let connected = "until cman_tool status | grep -q '^Active subsystems: 2'; do :; done";
    done(&lab, 1, &format!("{wait} {connected}"));
    readdress(&lab, 1, "192.168.10.12");
    lab.agree(&[0, 1, 2]);
    assert_eq!(lab.written(1, &waited, |text| text.ends_with('\n')), "0\n");
}

#[test]
#[ignore = "root"]
fn a_local_route_can_provide_the_address_of_a_node() {
    let conf = LISTING1.replace("<cman ", "<cman transport=\"udpu\" ");
    let mut lab = Lab::new(&Setup::new(&conf, 2));
    let routes = "ip route add local 192.168.10.12 dev eth0 table local && \
                  ip route add 192.168.10.0/24 dev eth0 src 192.168.10.12";
    done(&lab, 1, &format!("ip address flush dev eth0 scope global && {routes}"));
    lab.start_all();
    // The node keeps its address when interfaces change.
    done(&lab, 1, "ip address add 10.9.9.9/32 dev lo");
    lab.terminate(0);
    assert!(lab.ended(0).success());
    lab.start(0, &[]);
    lab.agree(&[0, 1]);
    assert_eq!(waits(&lab, 1), "");
}

#[test]
#[ignore = "root"]
fn the_address_of_a_second_link_may_appear_later() {
    let mut conf = THREE.to_owned();
    for host in 1..=3 {
        let node = format!("nodeid=\"{host}\">");
        let altname = format!("{node}<altname name=\"192.168.11.{}\"/>", 10 + host);
        conf = conf.replace(&node, &altname);
    }
    let setup = Setup { networks: 2, ..Setup::new(&conf, 3) };
    let mut lab = Lab::new(&setup);
    done(&lab, 1, "ip address flush dev eth1 scope global");
    lab.start_all();
    lab.logged(1, "link 1 waits for 192.168.11.12");
    assert!(waits(&lab, 1).starts_with("192.168.11.12, the address of this node"));
    let group = "ip route replace 224.0.0.0/4 dev eth1 metric 9";
    done(&lab, 1, &format!("ip address add 192.168.11.12/24 broadcast + dev eth1 && {group}"));
    lab.logged(1, "192.168.11.12 is on an interface again");
    // Three pairs of hosts in two networks.
    links::shows(&lab, 0, " up ", 6);
    assert_eq!(waits(&lab, 1), "");
}

/// Activates a configuration on the first and the third host.
fn activate(lab: &Lab, text: &str, version: u64) {
    fs::write(lab.home(0).config(), text).expect("the test owns it");
    // It warns about a service on nodes without a fence device.
    done(lab, 0, "cman_tool version -r 2> /dev/null");
    lab.wait_for_version(&[0, 2], version);
}

#[test]
#[ignore = "root"]
fn a_node_named_by_its_address_follows_its_interface() {
    for transport in ["udp", "udpu"] {
        // The nodes are named by their addresses, and a service has one, too.
        // Without a key, the others would not accept an address that they cannot look up.
        let cman = format!("<cman transport=\"{transport}\"/><totem key=\"secret\"/>");
        let conf = THREE.replace("<cman/>", &cman);
        let service = "<rm><service name=\"s\"><ip address=\"192.168.10.99/24\"/></service></rm>";
        let conf = conf.replace("<rm/>", service);
        let conf = conf.replace("iscsi1", "192.168.10.11").replace("iscsi3", "192.168.10.13");
        let named = |version: u64, second: &str| {
            let version = format!("config_version=\"{version}\"");
            conf.replace("config_version=\"5\"", &version).replace("iscsi2", second)
        };
        let mut lab = Lab::new(&Setup::new(&named(5, "192.168.10.12"), 3));
        lab.start_all();
        readdress(&lab, 1, "192.168.10.99");
        lab.logged(1, "no interface has 192.168.10.12, the address of this node, any more");
        assert!(waits(&lab, 1).contains("takes the next address of the same interface"));
        done(&lab, 1, "ip address add 192.168.10.52/24 broadcast + dev eth0");
        lab.logged(1, "this node has moved from 192.168.10.12 to 192.168.10.52");
        lab.agree(&[0, 1, 2]);

        // The recommended change takes effect without a restart, and the next start succeeds.
        let advice = "a configuration with 192.168.10.52, the address of this node, instead of";
        assert!(waits(&lab, 1).starts_with(advice), "{}", waits(&lab, 1));
        activate(&lab, &named(6, "192.168.10.52"), 6);
        lab.wait_for_version(&[1], 6);
        assert_eq!(waits(&lab, 1), "");
        let nodes = lab.run(2, "cman_tool nodes").stdout;
        assert!(nodes.contains("192.168.10.52") && !nodes.contains("192.168.10.12"), "{nodes}");
        lab.terminate(1);
        assert!(lab.ended(1).success());
        lab.start(1, &[]);
        lab.agree(&[0, 1, 2]);

        // The address changes while the node is off. The node starts once its file is correct.
        lab.terminate(1);
        assert!(lab.ended(1).success());
        readdress(&lab, 1, "192.168.10.62");
        lab.launch(1, &[]);
        lab.logged(1, "waiting for a name or an address that shows which node this host is");
        activate(&lab, &named(7, "192.168.10.62"), 7);
        let begin = &named(7, "192.168.10.62")[..99];
        fs::write(lab.home(1).config(), begin).expect("the test owns it");
        lab.logged(1, "waiting for a valid configuration");
        fs::copy(lab.home(0).config(), lab.home(1).config()).expect("the test owns it");
        lab.agree(&[0, 1, 2]);
    }
}

#[test]
#[ignore = "root"]
fn a_node_joins_once_its_name_resolves() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let own = "fd00:10::12 iscsi2\n";
    rename(&lab, |_| "127.0.0.1 localhost\nfd00:10::11 iscsi1\nfd00:10::13 iscsi3\n".to_owned());
    for host in 0..3 {
        done(&lab, host, "sysctl -qw net.ipv6.conf.all.disable_ipv6=0");
    }
    for host in [0, 2] {
        done(&lab, host, &format!("ip address add fd00:10::1{}/64 dev eth0 nodad", host + 1));
        lab.start(host, &[]);
    }
    lab.launch(1, &[]);
    lab.logged(1, "waiting for an address of iscsi2, which is this node");
    rename(&lab, |names| names.to_owned() + own);
    lab.logged(1, "waiting for fd00:10::12, the address of this node (iscsi2)");
    // The address is tentative at first, during duplicate address detection.
    done(&lab, 1, "ip address add fd00:10::12/64 dev eth0");
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_new_version_is_accepted_without_name_resolution() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    lab.terminate(2);
    assert!(lab.ended(2).success());
    lab.agree(&[0, 1]);
    let right = "192.168.10.12 iscsi2\n192.168.10.13 iscsi3\n";
    rename(&lab, |names| names.replace(right, "127.0.1.1 iscsi2\n"));
    let conf = lab.home(0).dir().join("cluster.conf");
    let next = THREE.replace("config_version=\"5\"", "config_version=\"6\"");
    fs::write(&conf, next).expect("it is ours");
    done(&lab, 0, "cman_tool version -r");
    lab.settle();
    lab.logged(1, "iscsi2 is 127.0.1.1 here now: this node stays known at 192.168.10.12, but");
    lab.logged(1, "correct line 3 of /etc/hosts");
    lab.logged(0, "iscsi3 does not resolve here at the moment: its node stays known at");
    // A member that restarts in the meantime returns as soon as its name is correct.
    lab.terminate(1);
    assert!(lab.ended(1).success());
    lab.launch(1, &[]);
    lab.logged(1, "waiting for an address at which others reach this node: iscsi2 is 127.0.1.1");
    assert!(waits(&lab, 1).contains("correct line 3 of /etc/hosts, which defines iscsi2"));
    rename(&lab, |names| names.replace("127.0.1.1 iscsi2\n", right));
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn an_own_name_that_changes_to_loopback_is_a_warning_on_all_nodes() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let (right, wrong) = ("192.168.10.12 iscsi2\n", "127.0.1.1 iscsi2\n");
    rename(&lab, |names| names.replace(right, wrong));
    lab.logged(1, "iscsi2 is 127.0.1.1 here now");
    let shown = super::faults::until_shown(&lab, 0, "iscsi2 reported a name that does not resolve");
    assert!(shown.contains("on iscsi2: correct line 3 of /etc/hosts"), "{shown}");
    rename(&lab, |names| names.replace(wrong, right));
    done(&lab, 0, "while cluster status --full | grep -q 'reported a name'; do sleep .1; done");
}

#[test]
#[ignore = "root"]
fn running_nodes_follow_their_names_into_another_subnet() {
    for transport in ["udp", "udpu"] {
        let conf = THREE.replace("<cman/>", &format!("<cman transport=\"{transport}\"/>"));
        let mut lab = Lab::new(&Setup::new(&conf, 3));
        lab.start_all();
        // The address changes first, and the name later.
        readdress(&lab, 1, "192.168.10.52");
        lab.logged(1, "no interface has 192.168.10.12, the address of this node, any more");
        let cause = waits(&lab, 1);
        let [lost, has, defined] = ["192.168.10.12", "they have 192.168.10.52", "line 3 of"];
        assert!(cause.starts_with(lost), "{cause}");
        assert!(cause.contains(has) && cause.contains(defined), "{cause}");
        rename(&lab, |names| names.replace("192.168.10.12", "192.168.10.52"));
        lab.logged(1, "this node has moved from 192.168.10.12 to 192.168.10.52");
        lab.agree(&[0, 1, 2]);
        // All hosts move to the other network, one after the other.
        for (host, old) in ["192.168.10.11", "192.168.10.52", "192.168.10.13"].iter().enumerate() {
            let new = format!("192.168.20.1{}", host + 1);
            rename(&lab, |names| names.replace(old, &new));
            readdress(&lab, host, &new);
            lab.logged(host, &format!("this node has moved from {old} to {new}"));
        }
        lab.agree(&[0, 1, 2]);
        assert_eq!(waits(&lab, 0), "");
    }
}

#[test]
#[ignore = "root"]
fn systemd_extends_the_start_timeout_until_the_node_has_its_name_and_address() {
    let image = systemd::node(Some(LISTING1));
    let short = "[Service]\nTimeoutStartSec=3\n";
    let image = image.with("/etc/systemd/system/clusterd.service.d/a.conf", short, 0o644);
    let mut hosts = Machines::new(&image, 1);
    hosts.write(0, "/etc/hosts", "127.0.0.1 localhost\n");
    hosts.boot(0, &[]);
    let waits = "waiting for an address of iscsi1, which is this node";
    hosts.until(0, &format!("systemctl show clusterd -P StatusText | grep '^{waits}'"));
    // The test checks that nothing happens for longer than the timeout.
    let states = hosts.run(0, "sleep 4; systemctl is-active clusterd cman.target").stdout;
    assert_eq!(states, "activating\ninactive\n");
    let _ = hosts.run_ok(0, "echo 192.168.10.51 iscsi1 >> /etc/hosts");
    let waits = "waiting for 192.168.10.51, the address of this node";
    hosts.until(0, &format!("systemctl show clusterd -P StatusText | grep '^{waits}'"));
    assert_eq!(hosts.run(0, "systemctl is-active clusterd").stdout, "activating\n");
    let _ = hosts.run_ok(0, "ip address add 192.168.10.51/24 dev eth0");
    hosts.until(0, "systemctl is-active cman.target");
}
