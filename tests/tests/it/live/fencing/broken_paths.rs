//! Hosts that reach only some of the others: their members relay all packets, so that nobody is
//! evicted and fenced.

use lab::Lab;
use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, method};
use crate::live::links::{done, drop_there, under_load};

/// Drops all packets between hosts without an edge, or passes them again.
fn keep_only(lab: &Lab, hosts: usize, broken: bool, has_edge: impl Fn(usize, usize) -> bool) {
    for to in 0..hosts {
        if !broken {
            done(lab, to, "nft delete table inet faults");
            continue;
        }
        let lost = (0..hosts).filter(|&from| from != to && !has_edge(from, to));
        let lost: Vec<String> = lost.map(|from| format!("192.168.10.{}", 11 + from)).collect();
        drop_there(lab, to, &format!("ip saddr {{ {} }}", lost.join(", ")));
    }
}

/// Tests a cluster under load. `has_edge` are the only working paths during the fault.
fn nobody_is_fenced(hosts: usize, what: &str, has_edge: fn(usize, usize) -> bool) {
    let methods: Vec<String> =
        (1..=hosts).map(|id| method("switch", &format!("port=\"iscsi{id}\""))).collect();
    let lab = super::lab(&conf(&methods, SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.on(&(0..hosts).collect::<Vec<_>>());
    all_in(&lab, hosts);
    under_load(&lab, hosts, &[(what, &|broken| keep_only(&lab, hosts, broken, has_edge))]);
    for host in 0..hosts {
        assert_eq!(rack.stopped_by(host), [""; 0], "host {host}\n{}", lab.log(0));
    }
    all_in(&lab, hosts);
}

#[test]
#[ignore = "root"]
fn five_hosts_in_a_row_fence_nobody() {
    let what = "five hosts, each reaches only its neighbours in a row";
    nobody_is_fenced(5, what, |from, to| from.abs_diff(to) == 1);
}

#[test]
#[ignore = "root"]
fn eight_hosts_with_one_way_faults_fence_nobody() {
    // In a circle, each host reaches the next three, and the previous one.
    let what = "eight hosts, half of the paths are broken, most in one direction";
    nobody_is_fenced(8, what, |from, to| matches!((to + 8 - from) % 8, 1..=3 | 7));
}
