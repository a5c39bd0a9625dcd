//! Firewalls and one-way packet loss: if a node receives only some packets, the other nodes
//! continue, and the log explains the reason.

use std::time::{Duration, Instant};

use lab::{Lab, Setup};

use super::THREE;

/// Drops matching incoming packets on a host.
fn drop_there(lab: &Lab, host: usize, matches: &str) {
    done(lab, host, &rule(matches, "drop"));
}

fn rule(matches: &str, verdict: &str) -> String {
    format!(
        "nft 'add table inet faults; add chain inet faults in {{ type filter hook input \
         priority -300; }}; add rule inet faults in {matches} {verdict}'"
    )
}

fn done(lab: &Lab, host: usize, line: &str) {
    let ran = lab.run(host, line);
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{line}");
}

fn transports() -> [String; 2] {
    let udpu = THREE.replace("<cman/>", "<cman transport=\"udpu\"/>");
    assert_ne!(udpu, THREE, "the configuration names no transport");
    [THREE.to_owned(), udpu]
}

#[test]
#[ignore = "root"]
fn a_closed_token_port_is_reported_and_excludes_no_node() {
    for conf in transports() {
        let mut lab = Lab::new(&Setup::new(&conf, 3));
        lab.start_all();
        drop_there(&lab, 2, "udp dport 5404");
        lab.logged(0, "packets to UDP port 5404 of node 3 (iscsi3) do not arrive there");
        // The firewall also affects nodes that leave and join.
        lab.terminate(1);
        assert!(lab.ended(1).success());
        lab.agree(&[0, 2]);
        lab.start(1, &[]);
        lab.agree(&[0, 1, 2]);
        done(&lab, 2, "nft delete table inet faults");
        lab.logged(0, "packets to UDP port 5404 of node 3 (iscsi3) arrive there again");
    }
}

#[test]
#[ignore = "root"]
fn a_cluster_forms_behind_firewalls_configured_for_corosync() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    for host in 0..3 {
        drop_there(&lab, host, "udp dport 5404");
    }
    lab.start_all();
}

#[test]
#[ignore = "root"]
fn a_node_without_unicast_does_not_disturb_the_others() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    lab.start_all();
    let mut watch = lab.watch(0);
    drop_there(&lab, 2, "ip daddr 192.168.10.13 udp dport { 5404, 5405 }");
    // On a busy machine, `nft` alone can take seconds.
    let cut = Instant::now();
    let lost = watch.members(&[0, 1]).duration_since(cut);
    super::figure("no unicast to one of three, token 1000 ms", &[lost]);
    assert!(lost < Duration::from_millis(1500), "{lost:?}\n{}", lab.log(0));
    lab.logged(0, "node 3 (iscsi3) receives multicast but no unicast, and cannot join");
    // The node continues to send joins, and learns that a ring with it would be possible.
    assert!(watch.is_quiet(Duration::from_secs(5)), "{}", lab.log(0));
    done(&lab, 2, "nft delete table inet faults");
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn reloading_firewall_rules_excludes_no_node() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let mut watch = lab.watch(0);
    done(
        &lab,
        2,
        "nft 'add table inet faults; add counter inet faults refused; \
         add set inet faults closed { type inet_service; flags timeout; }'",
    );
    done(&lab, 2, &rule("udp dport @closed counter name refused", "reject"));
    // The kernel ends each refusal. If a second `nft` did, its start would prolong the refusal.
    let close = "nft 'add element inet faults closed { 5404 timeout 100ms, 5405 timeout 100ms }'";
    for _ in 0..5 {
        done(&lab, 2, close);
        assert!(watch.is_quiet(Duration::from_millis(200)), "{}", lab.log(0));
    }
    let counter = lab.run(2, "nft list counter inet faults refused").stdout;
    assert!(counter.contains("packets ") && !counter.contains("packets 0 "), "{counter}");
    assert!(watch.is_quiet(Duration::from_secs(1)), "{}", lab.log(0));
}
