//! Effects of a `corosync.conf` that the differential test does not observe: marks of packets, the
//! tolerance for paused hosts, and the data for monitoring.

use std::time::Duration;

use super::{Cluster, PCS_THREE, PCS_TWO};
use crate::live::cman::compiled;

/// Two nodes, with more lines in `totem`.
fn pair(lines: &str) -> Cluster {
    Cluster::start(&PCS_TWO.replace("version: 2", &format!("version: 2\n{lines}")), 2)
}

#[test]
#[ignore = "root"]
fn ip_dscp_marks_all_packets() {
    let cluster = pair("ip_dscp: af41");
    let count = "nft 'add table ip t; add chain ip t in { type filter hook input priority 0; }; \
                 add rule ip t in udp dport 5404-5406 ip dscp af41 counter accept; \
                 add rule ip t in udp dport 5404-5406 counter'
                 until nft list table ip t | grep -q 'packets [1-9]'; do sleep 0.1; done
                 nft list table ip t | grep -o 'packets [0-9]*' | xargs";
    let counted = cluster.output(0, count);
    assert!(!counted.starts_with("packets 0") && counted.ends_with(" 0\n"), "{counted}");
}

#[test]
#[ignore = "root"]
fn the_map_has_the_keys_that_monitoring_reads() {
    let cluster = pair("join: 60\nmax_messages: 20");
    // Trento.
    for (name, value) in [("join", 60), ("max_messages", 20)].into_iter().chain([
        ("token_retransmits_before_loss_const", 4),
        ("token", 3000),
        ("consensus", 3600),
    ]) {
        let key = format!("runtime.config.totem.{name}");
        assert_eq!(cluster.key(0, &key), format!("{key} (u32) = {value}"));
    }
    // Checkmk, and the guides for finding the active link.
    let list = "corosync-cmapctl -m stats stats.knet.node2.link0.";
    cluster
        .output(0, &format!("sh -c 'until {list} | grep -q samples.*=.[1-9]; do sleep 0.1; done'"));
    let listed = cluster.output(0, list);
    let value = |name: &str| -> u64 {
        let line = listed.lines().find(|line| line.contains(&format!(".{name} (")));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect(name)
    };
    assert!(0 < value("latency_min") && value("latency_min") <= value("latency_max"), "{listed}");
    for direction in ["rx", "tx"] {
        let [packets, bytes] =
            ["packets", "bytes"].map(|it| value(&format!("{direction}_data_{it}")));
        assert!(0 < packets && packets < bytes, "{listed}");
    }
    // The only commands that ha_cluster_exporter runs.
    assert!(cluster.output(0, "corosync-cfgtool -s").contains("LINK ID 0 udp\n\taddr\t= 192.168"));
    assert!(cluster.output(0, "corosync-quorumtool -p").contains("Total votes:      2\n"));
}

#[test]
#[ignore = "root"]
fn corosync_blackbox_prints_the_recent_changes() {
    let mut cluster = pair("");
    let mut watch = cluster.lab.watch(0);
    cluster.lab.terminate(1);
    watch.lost(1);
    let script = "mount -t tmpfs none /var/lib/corosync && mount -t tmpfs none /dev/shm && \
                  corosync-blackbox";
    let ran = cluster.tool(0, &format!("unshare --mount sh -c '{script}'"));
    assert!(!ran.stderr.contains("CS_ERR"), "{ran:?}");
    let last = "clusterd(0):0: quorate, joined [], left [2 (left)], members [1]\n";
    assert!(ran.stdout.contains("members [1, 2]\n") && ran.stdout.contains(last), "{ran:?}");
}

#[test]
#[ignore = "root"]
fn a_node_that_restarts_with_a_new_key_joins_after_the_reload() {
    let mut cluster = Cluster::start(PCS_THREE, 3);
    std::fs::write(cluster.lab.scratch().join("authkey"), [8; 256]).expect("the file is ours");
    cluster.lab.terminate(2);
    assert!(cluster.lab.ended(2).success());
    cluster.lab.start(2, &[]);
    cluster.lab.agree(&[2]);
    cluster.lab.agree(&[0, 1]);
    cluster.output(0, "corosync-cfgtool -R");
    cluster.lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn the_functions_of_the_next_libvotequorum_work() {
    let cluster = pair("");
    let ran = cluster.lab.run(0, &compiled(&cluster.lab, "model"));
    let expected = "unknown model: 7\ninitialize: 1\ntrack: 1\nquorate 1 with 2 nodes\n\
                    get: 1, size 0\nset nothing: 1\nset: 19\n";
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), expected), "{ran:?}");
}

/// `tests/release` runs this test. Without these keys, the limit is 10 s.
#[test]
#[ignore = "root"]
fn a_long_pause_is_tolerated_for_token_and_consensus() {
    let text = PCS_THREE.replace("token: 5000", "token: 3000\nconsensus: 17000");
    let cluster = Cluster::start(&text, 3);
    let lab = &cluster.lab;
    lab.shows(&[0, 1, 2], "the releases of all", |status| status.releases.len() == 3);
    let mut watch = lab.watch(0);
    let paused = lab.pause(2);
    assert!(watch.is_quiet(Duration::from_secs(14)), "{}", lab.log(0));
    drop(paused);
    lab.logged(0, "node 3 (node3) is back after a bypass of ");
    let _paused = lab.pause(2);
    watch.lost(2);
}
