//! Tests that members of two releases agree on a change of votes.

use std::fs;

use lab::old_release::former;
use lab::{Lab, Setup, programs};

use crate::live::unsafe_settings::{
    assert_only_the_majority_is_quorate, cluster_conf, corosync_conf,
};

/// Returns a configuration with `first` votes for the first node, and one for each other node.
fn text(version: u32, nodes: usize, first: u32) -> String {
    let node = |n: usize| {
        let votes = if n == 1 { first } else { 1 };
        format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\" votes=\"{votes}\"/>")
    };
    let nodes: String = (1..=nodes).map(node).collect();
    format!(
        "<cluster name=\"some\" config_version=\"{version}\"><totem token=\"1000\"/>\
         <clusternodes>{nodes}</clusternodes></cluster>"
    )
}

/// Returns the votes that every member shows.
fn votes(lab: &Lab) -> String {
    let line = "cman_tool status | grep -E '^(Expected|Total|Quorum)'";
    let shown = [0, 1, 2].map(|host| lab.run(host, line).stdout);
    assert!(shown.iter().all(|other| *other == shown[0]), "{shown:?}");
    shown[0].clone()
}

#[test]
#[ignore = "root"]
fn members_of_two_releases_agree_on_a_change_of_votes() {
    let former = former();
    let mut lab = Lab::new(&Setup::new(&text(1, 3, 1), 3));
    lab.install(0, &former.programs);
    lab.install(1, &former.programs);
    lab.start_all();
    let reload = |host: usize, text: &str| {
        fs::write(lab.home(host).config(), text).expect("the directory is ours");
        lab.run(host, "cman_tool version -r")
    };
    // The refusal has the same text, whichever release proposes the change.
    for host in [0, 2] {
        let ran = reload(host, &text(2, 7, 1));
        assert_eq!(ran.code, Some(1), "{ran:?}");
        assert!(ran.stderr.contains("4 of 7 votes needed, 3 present"), "{ran:?}");
        assert_eq!(votes(&lab), "Expected votes: 3\nTotal votes: 3\nQuorum: 2  \n");
    }
    for (version, host) in [(3, 0), (4, 2)] {
        let first = version - 1;
        let ran = reload(host, &text(version, 3, first));
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(host));
        super::wait_for_files(&lab, version);
        let (all, needed) = (first + 2, (first + 2) / 2 + 1);
        let shown = format!("Expected votes: {all}\nTotal votes: {all}\nQuorum: {needed}  \n");
        assert_eq!(votes(&lab), shown);
    }
    assert_eq!(lab.run(2, "cman_tool expected -e 5").code, Some(0));
    assert_eq!(votes(&lab), "Expected votes: 5\nTotal votes: 5\nQuorum: 3  \n");
}

#[test]
#[ignore = "root"]
fn an_unsafe_file_gets_its_safe_meaning_without_a_loss_of_quorum() {
    for text in [cluster_conf(1, "expected_votes=\"1\""), corosync_conf("two_node: 1")] {
        let (former, mut lab) = (former(), Lab::new(&Setup::new(&text, 3)));
        (0..3).for_each(|host| lab.install(host, &former.programs));
        lab.start_all();
        for host in 0..3 {
            let others = [(host + 1) % 3, (host + 2) % 3];
            lab.terminate(host);
            assert!(lab.ended(host).success(), "{}", lab.log(host));
            lab.shows(&others, "two members", |it| it.members == 2 && it.quorum.quorate);
            lab.install(host, &programs());
            lab.start(host, &[]);
            lab.agree(&[0, 1, 2]);
            lab.shows(&[0, 1, 2], "all votes", |it| it.quorum.present == 3);
            assert!(others.iter().all(|it| !lab.whole_log(*it).contains("quorum lost")), "{text}");
        }
        lab.cut(2);
        assert_only_the_majority_is_quorate(&lab);
    }
}
