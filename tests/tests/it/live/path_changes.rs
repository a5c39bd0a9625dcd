//! Network problems: switches without multicast, changed addresses, recreated interfaces, and mixed
//! IPv4 and IPv6.

use std::fs;

use lab::{Lab, Setup};

use super::THREE;

/// Drops matching packets on a host.
fn drop_there(lab: &Lab, host: usize, matches: &str) {
    let rules = format!(
        "nft 'add table inet faults; add chain inet faults in {{ type filter hook prerouting \
         priority -300; }}; add rule inet faults in {matches} drop'"
    );
    done(lab, host, &rules);
}

fn done(lab: &Lab, host: usize, line: &str) {
    let ran = lab.run(host, line);
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{line}");
}

const MULTICAST: &str = "ip daddr 224.0.0.0/4";

#[test]
#[ignore = "root"]
fn missing_multicast_is_reported_and_excludes_no_node() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    for host in 0..3 {
        drop_there(&lab, host, MULTICAST);
    }
    lab.start_all();
    for (host, other) in [(0, 2), (1, 1), (2, 1)] {
        let text = format!("unicast to node {other} (iscsi{other}) arrives there, multicast of");
        lab.logged(host, if host == 1 { "multicast of this node does not" } else { &text });
    }
    lab.logged(0, "arrives, its multicast does not");
    // A node leaves and joins again.
    lab.terminate(2);
    assert!(lab.ended(2).success());
    lab.agree(&[0, 1]);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    for host in 0..3 {
        done(&lab, host, "nft delete table inet faults");
    }
    lab.logged(0, "multicast of this node reaches node 2 (iscsi2) again");
}

#[test]
#[ignore = "root"]
fn loss_of_multicast_at_runtime_excludes_no_node() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    drop_there(&lab, 1, MULTICAST);
    lab.logged(0, "unicast to node 2 (iscsi2) arrives there, multicast of this node does not");
    let mut watch = lab.watch(0);
    let killed = lab.kill(2);
    let lost = watch.members(&[0, 1]).duration_since(killed);
    super::figure("kill -9 while one node gets no multicast", &[lost]);
    lab.agree(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn a_node_with_a_new_address_joins_over_multicast_and_unicast() {
    for transport in ["udp", "udpu"] {
        let conf = THREE.replace("<cman/>", &format!("<cman transport=\"{transport}\"/>"));
        let mut lab = Lab::new(&Setup::new(&conf, 3));
        lab.start_all();
        lab.terminate(2);
        assert!(lab.ended(2).success());
        lab.agree(&[0, 1]);
        done(
            &lab,
            2,
            "ip address del 192.168.10.13/24 dev eth0 && \
             ip address add 192.168.10.33/24 broadcast + dev eth0 && \
             (ip route replace 224.0.0.0/4 dev eth0)",
        );
        let hosts = lab.scratch().join("hosts");
        let names = fs::read_to_string(&hosts).expect("the lab wrote it");
        fs::write(&hosts, names.replace("192.168.10.13", "192.168.10.33"))
            .expect("the file is writable");
        lab.start(2, &[]);
        lab.agree(&[0, 1, 2]);
        lab.logged(0, "node 3 (iscsi3) answers at 192.168.10.33 and no longer at 192.168.10.13");
    }
}

#[test]
#[ignore = "root"]
fn a_recreated_interface_rejoins_the_multicast_group() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let make = "ip link add link eth0 name san type macvlan mode bridge && \
                ip link set san up && ip address add 192.168.10.12/24 broadcast + dev san && \
                ip route replace 224.0.0.0/4 dev san";
    done(&lab, 1, &format!("ip address del 192.168.10.12/24 dev eth0 && {make}"));
    lab.start_all();
    let groups = |lab: &Lab| lab.run(1, "ip -4 maddress show dev san").stdout;
    let before = groups(&lab);
    assert!(before.contains("239."), "{before}");
    done(&lab, 1, "ip link del san");
    lab.logged(1, "no interface has 192.168.10.12, the address of this node, any more");
    done(&lab, 1, make);
    lab.logged(1, "192.168.10.12 is on an interface again: sockets reopened");
    assert_eq!(
        groups(&lab).split_once('\t').map(|it| it.1),
        before.split_once('\t').map(|it| it.1)
    );
    lab.agree(&[0, 1, 2]);
    // Only the address is removed and added again.
    done(&lab, 1, "ip address del 192.168.10.12/24 dev san");
    done(&lab, 1, "ip address add 192.168.10.12/24 broadcast + dev san");
    done(&lab, 1, "ip route replace 224.0.0.0/4 dev san");
    lab.kill(2);
    lab.agree(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn an_unreachable_host_causes_no_packet_loss_for_others() {
    let conf = THREE.replace("<cman/>", "<cman transport=\"udpu\"/>");
    let mut lab = Lab::new(&Setup::new(&conf, 3));
    // No host answers ARP requests for the third one.
    done(&lab, 2, "ip link set eth0 down");
    for host in [0, 1] {
        lab.start(host, &[]);
    }
    lab.agree(&[0, 1]);
    // The kernel reports the host as unreachable every three seconds.
    done(&lab, 0, "! ping -q -c 8 192.168.10.13 > /dev/null");
    lab.terminate(0);
    assert!(lab.ended(0).success());
    lab.logged(0, " 0 refused by the system");
}

/// Adds IPv6 names for all hosts, and IPv6 addresses for all except `without`, where IPv6 is
/// disabled.
fn add_ipv6(lab: &Lab, without: Option<usize>) {
    let hosts = lab.scratch().join("hosts");
    let mut names = fs::read_to_string(&hosts).expect("the lab wrote it");
    for host in 0..lab.len() {
        let n = host + 1;
        names += &format!("fd00:10::1{n} iscsi{n}\n");
        let switched = u8::from(without == Some(host));
        done(lab, host, &format!("sysctl -qw net.ipv6.conf.all.disable_ipv6={switched}"));
        if without != Some(host) {
            done(lab, host, &format!("ip address add fd00:10::1{n}/64 dev eth0 nodad"));
        }
    }
    fs::write(&hosts, names).expect("the file is writable");
}

#[test]
#[ignore = "root"]
fn mixed_address_families_are_reported_with_both_addresses() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    add_ipv6(&lab, Some(2));
    for host in 0..3 {
        lab.start(host, &[]);
    }
    lab.agree(&[0, 1]);
    lab.logged(0, "iscsi1 is fd00:10::11 and 192.168.10.11, and this node uses fd00:10::11");
    lab.logged(2, "iscsi3 is 192.168.10.13 and fd00:10::13, and this node uses 192.168.10.13");
}

#[test]
#[ignore = "root"]
fn ipv6_names_added_at_runtime_exclude_no_node() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    add_ipv6(&lab, None);
    let conf = lab.home(0).dir().join("cluster.conf");
    let next = THREE.replace("config_version=\"5\"", "config_version=\"6\"");
    fs::write(&conf, next).expect("the file is writable");
    done(&lab, 0, "cman_tool version -r");
    lab.settle();
    lab.agree(&[0, 1, 2]);
}
