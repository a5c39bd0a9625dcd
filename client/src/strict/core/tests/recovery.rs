//! Replicas that restart without their state, or hang during a flush.

use super::*;

/// Replica 3 has the only copy of "1a", behind a cut. The others have restarted and are quorate.
fn with_restarted_majority() -> Cluster {
    let mut cluster = three();
    cluster.send(1, b"a");
    cluster.settle(&[1, 2, 3]);
    cluster.ring(&[3], &[], &[1, 2], false);
    cluster.settle(&[3]);
    cluster.start(1);
    cluster.start(2);
    cluster.ring(&[1, 2], &[1, 2], &[], true);
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), [1, 2]);
    cluster
}

fn merge(cluster: &mut Cluster) {
    cluster.ring(&[1, 2, 3], &[3], &[], true);
    cluster.settle(&[1, 2, 3]);
}

/// Executes the request of replica 3 to leave the group and to join it again.
fn rejoin(cluster: &mut Cluster) {
    assert_eq!(std::mem::take(&mut cluster.other_actions), [(3, Action::Leave)]);
    let view = View {
        group: Bytes::new(),
        members: vec![member(1), member(2)],
        joined: Vec::new(),
        left: vec![(member(3), Why::Leave)],
        generation: cluster.generation,
        representative: 1,
    };
    assert_eq!(cluster.core(3).on_view(&view), [Action::Join]);
    for node in [1, 2] {
        // The next view makes the flush obsolete.
        cluster.core(node).on_view(&view);
    }
    merge(cluster);
}

fn logs(cluster: &Cluster) -> Vec<String> {
    cluster.logs.values().map(|log| String::from_utf8_lossy(log).into_owned()).collect()
}

#[test]
fn an_empty_history_gives_way_to_an_older_one() {
    let mut cluster = with_restarted_majority();
    merge(&mut cluster);
    assert_eq!(cluster.open(), [1, 2, 3]);
    assert_eq!(logs(&cluster), ["1a", "1a", "1a"]);
}

#[test]
fn a_new_history_replaces_an_older_one_only_with_consent() {
    let mut cluster = with_restarted_majority();
    cluster.send(2, b"new");
    cluster.settle(&[1, 2]);
    for _ in 0..2 {
        merge(&mut cluster);
        assert_eq!((cluster.open(), cluster.cores[&3].has_conflict()), (vec![1, 2], true));
        assert_eq!(logs(&cluster), ["1new", "1new", "1a"]);
    }
    let actions = cluster.core(3).discard_state();
    cluster.carry_out(3, actions);
    rejoin(&mut cluster);
    assert_eq!(cluster.open(), [1, 2, 3]);
    assert_eq!(logs(&cluster), ["1new", "1new", "1new"]);
}

#[test]
fn a_replica_with_a_conflict_restores_the_data_when_the_new_history_ends() {
    let mut cluster = with_restarted_majority();
    cluster.send(2, b"new");
    cluster.settle(&[1, 2]);
    merge(&mut cluster);
    cluster.start(1);
    cluster.start(2);
    merge(&mut cluster);
    assert_eq!(cluster.open(), [1, 2, 3]);
    assert_eq!(logs(&cluster), ["1a", "1a", "1a"]);
}

/// Starts a view in which replica 3 hangs. Returns the messages that it reads when it resumes.
fn flush_without_the_third(cluster: &mut Cluster) -> VecDeque<(u32, Vec<u8>)> {
    cluster.ring(&[1, 2, 3], &[], &[], true);
    cluster.in_flight.retain(|(from, _)| *from != 3);
    let mut unread = cluster.in_flight.clone();
    cluster.settle(&[1, 2]);
    assert_eq!((cluster.open(), cluster.cores[&1].unflushed()), (vec![], vec![member(3)]));
    for node in [1, 2] {
        let actions = cluster.cores[&node].on_timeout();
        cluster.carry_out(node, actions);
    }
    unread.extend(cluster.in_flight.clone());
    cluster.settle(&[1, 2]);
    unread
}

#[test]
fn a_hanging_replica_is_left_behind_and_gets_the_state_when_it_resumes() {
    let mut cluster = three();
    cluster.start(2);
    let unread = flush_without_the_third(&mut cluster);
    assert_eq!(cluster.open(), [1, 2]);
    cluster.send(2, b"a");
    cluster.settle(&[1, 2]);
    cluster.in_flight = unread;
    cluster.settle(&[3]);
    assert_eq!(cluster.suspended[&3], 1);
    rejoin(&mut cluster);
    assert_eq!(cluster.open(), [1, 2, 3]);
    assert_eq!(logs(&cluster), ["1a", "1a", "1a"]);
}

#[test]
fn a_discarded_state_does_not_continue_when_all_others_have_restarted() {
    for (discards, continues) in [(false, "1old"), (true, "1")] {
        let mut cluster = three();
        cluster.send(1, b"old");
        cluster.settle(&[1, 2, 3]);
        cluster.in_flight = flush_without_the_third(&mut cluster);
        cluster.settle(&[3]);
        if discards {
            assert_eq!(cluster.core(3).discard_state(), []);
        }
        cluster.start(1);
        cluster.start(2);
        cluster.core(3).is_leaving = false;
        cluster.in_flight.clear();
        cluster.ring(&[1, 2, 3], &[1, 2, 3], &[], true);
        cluster.settle(&[1, 2, 3]);
        assert_eq!(logs(&cluster), [continues; 3]);
    }
}

#[test]
fn later_views_do_not_wait_for_a_replica_that_was_left_behind() {
    let mut cluster = three();
    flush_without_the_third(&mut cluster);
    for restarted in [1, 2] {
        cluster.start(restarted);
        cluster.ring(&[1, 2, 3], &[restarted], &[], true);
        cluster.in_flight.retain(|(from, _)| *from != 3);
        cluster.settle(&[1, 2]);
        assert_eq!((cluster.open(), cluster.cores[&1].hung()), (vec![1, 2], vec![member(3)]));
    }
}

#[test]
fn a_replica_that_was_left_behind_is_notified_of_a_lack_of_quorum() {
    let mut cluster = three();
    cluster.in_flight = flush_without_the_third(&mut cluster);
    cluster.settle(&[3]);
    assert_eq!((cluster.suspended[&3], cluster.cores[&3].is_left_out()), (1, true));
    cluster.ring(&[1, 2], &[], &[], true);
    cluster.core(3).is_leaving = false;
    cluster.in_flight.clear();
    cluster.ring(&[3], &[3], &[], false);
    cluster.settle(&[3]);
    assert_eq!((cluster.suspended[&3], cluster.cores[&3].is_left_out()), (2, false));
}

/// Without quorum the others install no view, so the id of their state does not change.
#[test]
fn a_replica_that_was_left_behind_without_quorum_gets_the_state() {
    let mut cluster = three();
    let late = cluster.cores[&3].message(b"late").unwrap();
    cluster.ring(&[1, 2, 3], &[], &[], false);
    cluster.in_flight.retain(|(from, _)| *from != 3);
    cluster.settle(&[1, 2, 3]);
    let actions = cluster.cores[&1].on_timeout();
    cluster.carry_out(1, actions);
    cluster.in_flight.push_back((3, late));
    cluster.settle(&[1, 2, 3]);
    rejoin(&mut cluster);
    assert_eq!(logs(&cluster), ["1late", "1late", "1late"]);
}

#[test]
fn a_hanging_replica_with_the_only_state_is_not_left_behind() {
    let mut cluster = three();
    cluster.start(1);
    cluster.start(2);
    flush_without_the_third(&mut cluster);
    assert_eq!(cluster.open(), []);
}

#[test]
fn nobody_is_left_behind_while_a_member_would_ignore_the_timeout() {
    for old in [2, 3] {
        let mut cluster = Cluster::new();
        for node in [1, 2, 3] {
            let without_extensions = Options::default().accept_new_histories().flush_timeout(None);
            cluster.options = if node == old { without_extensions } else { Options::default() };
            cluster.start(node);
        }
        cluster.ring(&[1, 2, 3], &[1, 2, 3], &[], true);
        cluster.settle(&[1, 2, 3]);
        flush_without_the_third(&mut cluster);
        assert_eq!(cluster.open(), [], "old: {old}");
    }
}

#[test]
fn a_state_above_the_limit_is_an_error_only_for_the_newcomer() {
    let mut cluster = three();
    cluster.start(3);
    cluster.ring(&[1, 2, 3], &[3], &[], true);
    while !cluster.cores[&1].is_open() {
        assert!(cluster.deliver(&[1, 2, 3], false));
    }
    cluster.in_flight = [(1, cluster.cores[&1].too_large(1 << 30).unwrap())].into();
    cluster.settle(&[1, 2, 3]);
    assert_eq!(cluster.other_actions, [(3, Action::TooLarge(1 << 30))]);
    assert_eq!(cluster.open(), [1, 2]);
}

#[test]
fn no_member_accepts_a_snapshot_from_before_a_loss_of_quorum() {
    for (node, holders) in [(2, &[2][..]), (3, &[1, 2])] {
        let mut cluster = three();
        cluster.start(3);
        cluster.ring(&[1, 2, 3], &[3], &[], true);
        while !cluster.cores[&1].is_open() {
            assert!(cluster.deliver(&[1, 2, 3], false));
        }
        let snapshot = std::mem::take(&mut cluster.in_flight);
        cluster.send(2, b"a");
        for quorate in [false, true] {
            let actions = cluster.core(node).on_verdict(quorate);
            cluster.carry_out(node, actions);
        }
        cluster.in_flight.extend(snapshot);
        cluster.settle(&[1, 2, 3]);
        assert_eq!(cluster.open(), holders);
        for (other, action) in std::mem::take(&mut cluster.other_actions) {
            assert_eq!(action, Action::Leave);
            cluster.core(other).is_leaving = false;
        }
        merge(&mut cluster);
        assert_eq!(logs(&cluster), ["1a", "1a", "1a"]);
    }
}
