use super::*;
use client::proto::{self, Departure};

/// A healthy cluster of three nodes, modified by `change`.
fn picture(change: impl FnOnce(&mut proto::Status, &mut [proto::Node])) -> Picture {
    let node = |id: u32, name: &str| proto::Node {
        id,
        name: name.to_owned(),
        state: proto::NodeState::Member.into(),
        incarnation: 4,
        ..proto::Node::default()
    };
    let mut nodes = [node(1, "a"), node(2, "b"), node(3, "{}")];
    let quorum =
        proto::Quorum { quorate: true, present: 3, needed: 2, expected: 3, ..Default::default() };
    let path = |node| proto::Way { node, answers: true, fits: 1500, ..proto::Way::default() };
    let mut status = proto::Status {
        me: Some(nodes[0].clone()),
        quorum: Some(quorum),
        phase: "operational".to_owned(),
        synchronized: true,
        ring_members: vec![1, 2, 3],
        ways: vec![path(2), path(3)],
        ..proto::Status::default()
    };
    change(&mut status, &mut nodes);
    Picture {
        status: Status::try_from(status).unwrap(),
        nodes: nodes.into_iter().map(|node| Node::try_from(node).unwrap()).collect(),
    }
}

fn gone(node: &mut proto::Node, why: Departure) {
    node.state = proto::NodeState::Dead.into();
    node.departure = Some(why.into());
}

fn changes(before: &Picture, now: &Picture) -> Vec<(Kind, String)> {
    now.news(before).into_iter().map(|news| (news.kind, news.text)).collect()
}

#[test]
fn equal_pictures_report_no_changes() {
    let now = picture(|status, _| status.generation = 9);
    assert_eq!(now.news(&picture(|_, _| {})), []);
    assert_eq!(now.headline(), "quorate, all 3 nodes are members");
    assert_eq!(now.condition(), None);
}

#[test]
fn lost_nodes_are_reported_with_reason_and_quorum() {
    let well = picture(|_, _| {});
    let lost = picture(|status, nodes| {
        nodes[1..].iter_mut().for_each(|node| gone(node, Departure::Silent));
        let quorum = status.quorum.as_mut().unwrap();
        (quorum.quorate, quorum.present, quorum.why) = (false, 1, "majority".to_owned());
    });
    let [quorum, nodes] = &lost.news(&well)[..] else { panic!("{:?}", lost.news(&well)) };
    let why = "the cluster is not quorate here: 1 of 2 needed votes are here (majority)";
    assert_eq!((quorum.kind, quorum.text.as_str()), (Kind::QuorumLost, why));
    assert_eq!(
        (nodes.kind, &nodes.nodes[..]),
        (Kind::NodesLost, &["b".to_owned(), "{}".to_owned()][..])
    );
    assert!(nodes.text.starts_with("b, {} was lost: it does not respond"), "{}", nodes.text);
    assert!(quorum.kind.is_trouble() && nodes.kind.is_trouble());
    assert_eq!(lost.headline(), "not quorate, 1 of 3 nodes are members");

    let back: Vec<Kind> = changes(&lost, &well).into_iter().map(|(kind, _)| kind).collect();
    assert_eq!(back, [Kind::QuorumGained, Kind::NodesJoined]);
}

#[test]
fn a_clean_leave_is_not_reported_as_trouble() {
    let left = picture(|_, nodes| gone(&mut nodes[1], Departure::Left));
    let changes = changes(&picture(|_, _| {}), &left);
    assert_eq!(changes, [(Kind::NodesLeft, "b left cleanly".to_owned())]);
    assert!(!Kind::NodesLeft.is_trouble());
}

#[test]
fn a_node_that_restarted_between_two_pictures_is_reported() {
    let again = picture(|_, nodes| {
        // This node joined the others. From its own point of view it was never absent.
        nodes[0].incarnation = 9;
        nodes[1].incarnation = 9;
        nodes[1].departure = Some(Departure::Restarted.into());
    });
    let changes = changes(&picture(|_, _| {}), &again);
    let [(Kind::NodesLost, went), (Kind::NodesJoined, came)] = &changes[..] else {
        panic!("{changes:?}")
    };
    assert!(went.starts_with("b was lost: the cluster daemon has restarted"), "{went}");
    assert_eq!(came, "b joined");
}

#[test]
fn network_degradation_is_reported_when_it_begins_and_ends() {
    let well = picture(|_, _| {});
    let detour = picture(|status, _| {
        status.ways[0] = proto::Way { copies: true, unheard: true, fits: 1400, ..status.ways[0] };
    });
    let begins = changes(&well, &detour);
    assert_eq!(begins.len(), 3, "{begins:?}");
    assert!(
        begins.iter().all(|(kind, text)| *kind == Kind::NetworkDegraded && text.contains(" b"))
    );
    let ends = changes(&detour, &well);
    assert!(ends.len() == 3 && ends.iter().all(|(kind, _)| *kind == Kind::NetworkRestored));
    // Missing information is not a change.
    let silent = picture(|status, _| status.ways.clear());
    assert_eq!(changes(&silent, &well), []);
    assert_eq!(changes(&well, &silent), []);
}

#[test]
fn events_of_many_nodes_share_one_line() {
    let names: Vec<String> = (0..100).map(|number| format!("n{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    assert_eq!(several(&names), "n0, n1, n2, n3, n4, n5, n6, n7 and 92 more");
    let changed = picture(|status, _| {
        status.config_version = 6;
        status.quorum.as_mut().unwrap().expected = 5;
    });
    let changes = changes(&picture(|_, _| {}), &changed);
    assert_eq!(changes[0].1, "5 votes are expected from now on, 3 before");
    assert_eq!(changes[1].1, "version 6 of the configuration is in use");
}

#[test]
fn a_failed_link_is_reported_once_for_all_nodes() {
    let links = |dead: &[(u32, u32)]| {
        let link = |number, node| {
            let path =
                Some(proto::Way { node, answers: true, fits: 1500, ..proto::Way::default() });
            let dead = dead.contains(&(number, node));
            proto::Link { number, way: path, dead, ..proto::Link::default() }
        };
        let links = [link(0, 2), link(0, 3), link(1, 2), link(1, 3)];
        picture(|status, _| status.links = links.into())
    };
    let (well, broken) = (links(&[]), links(&[(1, 2), (1, 3)]));
    let lost = "link 1 to b, {} failed, messages take the other links".to_owned();
    assert_eq!(changes(&well, &broken), [(Kind::LinkLost, lost)]);
    assert_eq!(changes(&broken, &broken), []);
    let restored = "link 1 to b works again".to_owned();
    assert_eq!(changes(&broken, &links(&[(1, 3)])), [(Kind::LinkRestored, restored)]);
}
