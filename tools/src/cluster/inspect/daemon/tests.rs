use client::{Link, Node, NodeState};

use super::{PATH_TEST, now, tested};

/// Whether the path to a node that does not answer is reported.
fn is_reported(age: i64, outages: u32, member_for: i64) -> bool {
    let (answers, hears, copies, unheard) = (false, false, false, false);
    let path = client::PeerPath { node: 2, answers, copies, unheard, fits: 0, hears };
    let link = Link {
        number: 0,
        way: path,
        here: None,
        there: None,
        carries: true,
        lost: 0,
        trip: None,
        since: now() / 1000 - age,
        outages,
        dead: false,
        via: None,
    };
    let node = Node {
        id: 2,
        name: "node2".to_owned(),
        state: NodeState::Member,
        incarnation: 4,
        joined: Some(now() / 1000 - member_for),
        votes: 1,
        expected: 2,
        addresses: Vec::new(),
        departure: None,
    };
    tested(&[path], &[link], &[node]).count() == 1
}

#[test]
fn a_path_to_a_new_member_is_not_reported_before_it_was_tested() {
    assert!(!is_reported(1, 0, PATH_TEST));
    assert!(is_reported(1, 1, PATH_TEST), "it has answered before");
    assert!(is_reported(PATH_TEST, 0, PATH_TEST));
    assert!(!is_reported(PATH_TEST, 0, 1), "it was configured, but absent, for a long time");
}
