//! Nodes with a `corosync.conf` obey the record of their last quorum.

use super::{Cluster, PCS_THREE, PCS_TWO};
use crate::live::last_quorum::remedy;

#[test]
#[ignore = "root"]
fn added_votes_give_no_quorum_to_a_node_that_is_cut_off() {
    let text = PCS_THREE.replace("token: 5000", "token: 1000").replace("wait_for_all: 1", "");
    let lines = text.lines().filter(|line| !line.contains("ring1_addr"));
    let text = lines.collect::<Vec<_>>().join("\n").replace("linknumber: 1", "linknumber: 0");
    let mut cluster = Cluster::new(&text, 4);
    let added = "nodelist {\nnode {\nring0_addr: 192.168.10.14\nname: node4\nnodeid: 4\n\
                 quorum_votes: 2\n}\n";
    let grown = cluster.text(0).replacen("nodelist {\n", added, 1);
    let grown = grown.replacen("totem {\n", "totem {\n    config_version: 2\n", 1);
    let old = [0, 1, 2];
    for host in old {
        cluster.lab.start(host, &[]);
    }
    cluster.lab.agree(&old);
    for host in old {
        cluster.lab.terminate(host);
        cluster.lab.ended(host);
        cluster.edit(host, &grown);
        cluster.lab.start(host, &[]);
        cluster.lab.agree(&old);
        cluster.lab.settle();
    }
    cluster.lab.cut(0);
    cluster.lab.cut(1);
    cluster.lab.agree(&[2]);
    cluster.edit(3, &grown);
    cluster.lab.start(3, &[]);
    cluster.lab.agree(&[2, 3]);
    let command = remedy(&cluster.lab, 3);
    let ran = cluster.tool(3, &format!("{command}; cman_tool wait -q -t 5"));
    assert_eq!(ran.code, Some(0), "{command}: {ran:?}");
}

#[test]
#[ignore = "root"]
fn a_node_of_a_pair_starts_without_its_peer_only_if_the_file_turns_the_wait_off() {
    let with = |line: &str| PCS_TWO.replace("two_node: 1", &format!("two_node: 1\n{line}"));
    let no_provider = PCS_TWO.replace("provider: corosync_votequorum", "");
    for (text, waits) in [
        (no_provider.replace("two_node: 1", ""), true),
        (with("expected_votes: 1"), true),
        (with("wait_for_all: 0"), false),
    ] {
        let mut cluster = Cluster::start(&text, 2);
        cluster.lab.terminate(1);
        cluster.lab.ended(1);
        cluster.lab.kill(0);
        cluster.lab.start(1, &[]);
        cluster.lab.agree(&[1]);
        let command = if waits { remedy(&cluster.lab, 1) } else { ":".to_owned() };
        let ran = cluster.tool(1, &format!("{command}; cman_tool wait -q -t 5"));
        assert_eq!(ran.code, Some(0), "{text}{command}: {ran:?}");
    }
}
