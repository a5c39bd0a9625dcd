use super::*;

const PROBE_INTERVAL: Duration = Duration::from_millis(20);

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn at(millis: u64) -> Instant {
    Instant::ORIGIN + Duration::from_millis(millis)
}

#[test]
fn a_node_is_probed_until_it_answers_and_after_its_restart() {
    let mut known = Negotiation::default();
    let members = NodeSet::from([node(2)]);
    assert_eq!(known.on_heard(at(0), node(2), 5, false), Some(at(0)));
    let due = |known: &mut Negotiation, now| known.due(at(now), PROBE_INTERVAL, &members, |_| true);
    assert_eq!(due(&mut known, 0), (Vec::from([(node(2), 0)]), Some(at(20))));
    assert_eq!(due(&mut known, 10), (Vec::new(), Some(at(20))));
    assert_eq!(due(&mut known, 20), (Vec::from([(node(2), 1)]), Some(at(60))));
    known.record(node(2), Software::OWN);
    assert_eq!(due(&mut known, 60), (Vec::new(), None));
    assert_eq!(known.common_features(&members), Features::ALL);
    assert_eq!(known.on_heard(at(70), node(2), 5, true), None);

    assert_eq!(known.on_heard(at(80), node(2), 6, false), Some(at(80)));
    assert_eq!(known.common_features(&members), Features::NONE);
}

#[test]
fn only_the_first_answer_in_a_large_cluster_uses_one_port() {
    for (nodes, expected) in [(15, [true, true]), (16, [false, true])] {
        let mut known = Negotiation::default();
        for id in 1..=nodes {
            known.on_heard(at(0), node(id), 1, false);
        }
        assert_eq!([(); 2].map(|()| known.answers_at_both_ports(node(1))), expected);
    }
}

#[test]
fn common_features_are_empty_until_all_nodes_have_announced_theirs() {
    let mut known = Negotiation::default();
    for id in [2, 3] {
        known.on_heard(at(0), node(id), 1, false);
    }
    known.record(node(2), Software::OWN);
    assert_eq!(known.common_features(&[node(2)]), Features::ALL);
    assert_eq!(known.common_features(&[node(2), node(3)]), Features::NONE);
}

#[test]
fn probes_to_a_silent_node_end_unless_it_is_a_member() {
    let mut known = Negotiation::default();
    known.on_heard(at(0), node(2), 1, false);
    let mut asked = 0;
    let mut next = Some(at(0));
    while let Some(now) = next {
        let (ask, later) = known.due(now, PROBE_INTERVAL, &NodeSet::new(), |_| false);
        asked += ask.len();
        next = later;
        assert!(asked <= 8, "it is asked for ever");
    }
    assert_eq!(asked, 8);
    let members = NodeSet::from([node(2)]);
    assert_eq!(known.due(at(100_000), PROBE_INTERVAL, &members, |_| false).0, [(node(2), 8)]);
}

#[test]
fn a_known_node_is_probed_again_on_request() {
    let mut known = Negotiation::default();
    known.on_heard(at(0), node(2), 1, false);
    known.record(node(2), Software::OWN);
    known.reprobe(at(50));
    assert_eq!(known.due(at(50), PROBE_INTERVAL, &NodeSet::new(), |_| false).0, [(node(2), 0)]);
    assert!(known.due(at(70), PROBE_INTERVAL, &NodeSet::new(), |_| true).0.is_empty());
}

#[test]
fn an_announcement_of_an_unknown_node_is_ignored() {
    let mut known = Negotiation::default();
    known.record(node(2), Software::OWN);
    assert_eq!(known.on_heard(at(0), node(2), 1, false), Some(at(0)));
}

#[test]
fn the_table_is_bounded() {
    let mut known = Negotiation::default();
    for id in 1..=600 {
        known.on_heard(at(id.into()), node(id), 1, false);
    }
    assert_eq!(known.0.len(), MAX_PEERS);
    assert!(!known.0.contains_key(&node(88)) && known.0.contains_key(&node(89)));
}

#[test]
fn a_node_is_probed_at_once_after_a_silence() {
    let mut known = Negotiation::default();
    known.on_heard(at(0), node(2), 1, false);
    for now in 0..2_000 {
        known.due(at(now), PROBE_INTERVAL, &NodeSet::new(), |_| false);
    }
    assert_eq!(known.on_heard(at(2_000), node(2), 1, false), Some(at(2_000)));
    assert_eq!(known.due(at(2_000), PROBE_INTERVAL, &NodeSet::new(), |_| false).0, [(node(2), 7)]);
}

#[test]
fn a_probe_of_the_node_ends_a_long_backoff() {
    let (mut known, members) = (Negotiation::default(), NodeSet::from([node(2)]));
    known.on_heard(at(0), node(2), 1, false);
    let next = |known: &mut Negotiation, now| known.due(now, PROBE_INTERVAL, &members, |_| false);
    next(&mut known, at(0));
    known.on_probed(at(1), node(2));
    assert_eq!(next(&mut known, at(1)), (Vec::new(), Some(at(20))), "a short wait remains");
    for millis in [20, 60, 140, 300, 620] {
        next(&mut known, at(millis));
    }
    assert_eq!(next(&mut known, at(700)), (Vec::new(), Some(at(1_260))));
    known.on_probed(at(700), node(2));
    assert_eq!(next(&mut known, at(700)), (Vec::from([(node(2), 6)]), Some(at(720))));
}
