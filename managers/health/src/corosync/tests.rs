//! The output is that of Corosync 3.1.7 on two of three nodes with two links.

use super::*;

fn output() -> ToolOutput {
    ToolOutput {
        map: include_str!("testdata/map.txt").to_owned(),
        stats: include_str!("testdata/stats.txt").to_owned(),
        quorum: include_str!("testdata/quorum.txt").to_owned(),
        version: include_str!("testdata/version.txt").to_owned(),
    }
}

#[test]
fn the_output_of_the_tools_becomes_a_picture() {
    let CorosyncState { picture, links } = CorosyncState::parse(&output()).expect("it is complete");
    let status = &picture.status;
    assert_eq!((status.cluster.as_str(), status.me.name.as_str()), ("hacluster", "node1"));
    assert!(status.is_corosync() && status.releases[&1] == "corosync 3.1.7");
    assert_eq!(picture.headline(), "quorate, 2 of 3 nodes are members");
    let Verdict { quorate, present, needed, expected, device, .. } = status.quorum;
    assert_eq!((quorate, present, needed, expected, device), (true, 2, 2, 3, 0));
    let condition = picture.condition().expect("a node is missing");
    assert_eq!((condition.missing, condition.waits), (vec!["node3".to_owned()], Vec::new()));
    assert_eq!(picture.nodes[2].addresses[1].to_string(), "192.168.11.3");
    assert!(picture.counter("messages_delivered").is_some_and(|count| count > 0));

    let links = links.links.expect("knet reports them");
    let shown = |link: &Link| (link.number, link.way.node, link.way.answers, link.carries);
    let shown: Vec<_> = links.iter().map(shown).collect();
    let expected =
        [(0, 2, true, true), (0, 3, false, false), (1, 2, true, false), (1, 3, false, false)];
    assert_eq!(shown, expected);
    assert_eq!((links[0].outages, links[0].way.fits), (0, 1446));
    assert_eq!(links[2].there, Some("192.168.11.2".parse().expect("an address")));
}

#[test]
fn a_broken_link_is_reported_while_another_one_works() {
    let mut output = output();
    let key = "stats.knet.node2.link0.connected (u8) = ";
    output.stats = output.stats.replace(&format!("{key}1"), &format!("{key}0"));
    let links = CorosyncState::parse(&output).and_then(|state| state.links.links);
    let links = links.expect("it is complete");
    let shown = |link: &Link| (link.number, link.way.node, link.dead, link.carries);
    let shown: Vec<_> = links.iter().map(shown).collect();
    // No link to node 3 works, since it is down.
    assert_eq!(
        shown,
        [(0, 2, true, false), (0, 3, false, false), (1, 2, false, true), (1, 3, false, false)]
    );
}

#[test]
fn nodes_without_quorum_show_no_command_of_clusterd() {
    let mut output = output();
    output.quorum = output.quorum.replace("Quorate:          Yes", "Quorate:          No");
    output.map += "runtime.votequorum.wait_for_all_status (u8) = 1\n";
    let state = CorosyncState::parse(&output).expect("it is complete");
    let condition = state.picture.condition().expect("it is not quorate");
    assert_eq!(condition.remedy, None);
    assert_eq!(condition.waits, ["all nodes to start (wait_for_all)"]);
    assert_eq!(CorosyncState::parse(&ToolOutput::default()), None);
}
