//! One replica between scripted peers: which path it takes, and which messages it ignores.

use super::super::Input;
use super::super::tests::{MILLISECOND, Replica, ballot, history, position, report};
use super::super::wire::{Prepare, Probe, Purpose, Report, Requests, Ticket};
use super::*;

fn receive(replica: &mut Replica, from: u32, epoch: Ballot, content: Content) {
    let frame = Frame { epoch, content: Some(content) };
    replica.take(Input::Frame(from, frame.encode_to_vec().into()));
}

fn probe(replica: &mut Replica, from: u32, probe: Probe) {
    receive(replica, from, replica.consensus.promised(), Content::Probe(probe));
}

/// A ready replica on the ring that is connected with these nodes.
fn connected(peers: &[u32]) -> Replica {
    let mut replica = Replica::ready(1);
    replica.direct.enable();
    for node in peers.iter().chain(&[2]) {
        replica.take(Input::Message(*node, announcement(Ticket::default())));
    }
    replica.sent();
    peers.iter().for_each(|node| replica.take(Input::Connected(*node)));
    replica.sent();
    for node in peers {
        probe(&mut replica, *node, Probe { purpose: Purpose::Pong.into(), ..Probe::default() });
    }
    replica
}

fn forward(replica: &mut Replica, from: u32, body: Body) {
    let (epoch, message) =
        (replica.consensus.promised(), encode(replica.consensus.promised(), body));
    receive(replica, 1, epoch, Content::Ordered(Ordered { from, message }));
}

/// A replica that follows an epoch with the ballot 20, which node 1 orders.
fn follower() -> Replica {
    let mut replica = connected(&[1, 3]);
    receive(&mut replica, 1, ballot(20), Content::Prepare(()));
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        forward(&mut replica, node, Body::Promise(log));
    }
    for node in [1, 3] {
        forward(&mut replica, node, Body::Ack(Ack { id: node.into(), index: 3 }));
    }
    assert_eq!((replica.sent_kinds().as_str(), replica.wait()), ("", None));
    replica
}

fn command() -> Body {
    Body::Requests(Requests { requests: vec![Default::default()] })
}

#[test]
fn only_the_lowest_voter_leaves_the_ring_and_only_with_all_members() {
    for (peers, first, leaves) in [(&[1, 3][..], 2, true), (&[1, 3], 1, false), (&[3], 2, false)] {
        let mut replica = connected(peers);
        let roster = &mut replica.consensus.group_mut().roster;
        (roster.voters, roster.observers) = ((first..=3).collect(), vec![1]);
        assert_eq!(replica.sent_kinds(), if leaves { "Moved" } else { "" });
        assert_eq!(replica.sequencer(), leaves.then_some(2));
    }
}

#[test]
fn a_planned_election_lets_a_busy_replica_request_its_turn_first() {
    let mut replica = follower();
    receive(&mut replica, 1, ballot(21), Content::Prepare(()));
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        forward(&mut replica, node, Body::Promise(log));
    }
    assert!(replica.consensus.followed().is_some() && replica.wait().is_none());
    assert!(!replica.take_turn(true) && !replica.turns.has_requested());
    for node in [1, 3] {
        forward(&mut replica, node, Body::Ack(Ack { id: node.into(), index: 4 }));
    }
    assert!(!replica.take_turn(true) && replica.turns.has_requested());
}

#[test]
fn a_ballot_has_one_path_and_one_connection() {
    let mut replica = follower();
    replica.receive(1, command());
    let message = encode(ballot(20), command());
    receive(&mut replica, 3, ballot(20), Content::Ordered(Ordered { from: 3, message }));
    assert_eq!(replica.consensus.log().last().index, 3);
    forward(&mut replica, 3, command());
    assert_eq!(replica.consensus.log().last().index, 4);
    replica.take(Input::Connected(1));
    forward(&mut replica, 3, command());
    assert_eq!((replica.consensus.log().last().index, replica.sequencer()), (4, None));
}

#[test]
fn a_prepare_returns_to_the_ring_unless_it_is_tentative() {
    for (number, is_tentative, sent) in
        [(30, true, ""), (15, true, ""), (30, false, "Report"), (15, false, "Prepare Report")]
    {
        let mut replica = follower();
        let prepare = encode(ballot(number), Body::Prepare(Prepare { is_tentative }));
        replica.take(Input::Message(3, prepare));
        assert_eq!(replica.sent_kinds(), sent);
        assert_eq!(replica.sequencer(), is_tentative.then_some(1));
    }
}

#[test]
fn a_change_of_the_members_ends_the_epoch_only_for_a_reason() {
    for (members, continues) in
        [(vec![1, 2], true), (vec![2, 3], false), (vec![2], false), (vec![1, 2, 3, 4], false)]
    {
        let mut replica = follower();
        replica.take(Input::Members(members));
        assert_eq!(replica.consensus.epoch().is_some(), continues);
    }
}

#[test]
fn a_replica_on_the_ring_notices_a_ballot_that_it_has_missed() {
    for (mut replica, notices) in [(connected(&[]), true), (follower(), false)] {
        replica.take(Input::Message(3, encode(ballot(30), Body::Moved(()))));
        assert_eq!(replica.consensus.epoch().is_none(), notices);
    }
}

#[test]
fn a_direct_election_that_is_disputed_moves_to_the_ring() {
    let mut replica = connected(&[1, 3]);
    receive(&mut replica, 1, ballot(20), Content::Prepare(()));
    for (node, first) in [(1, 8), (2, 7), (3, 9)] {
        forward(&mut replica, node, Body::Report(report(node, 1, history(first))));
    }
    replica.advance(ELECTION_TIMEOUT - MILLISECOND);
    assert_eq!(replica.sent_kinds(), "");
    replica.advance(MILLISECOND);
    assert_eq!((replica.sent_kinds().as_str(), replica.sequencer()), ("Prepare Report", None));
}

#[test]
fn a_follower_takes_over_after_its_own_timeout_and_with_the_vote_of_a_peer() {
    for (step, steps, votes, takes_over) in
        [(20, 6, true, true), (20, 5, true, false), (20, 9, false, false), (900, 2, true, false)]
    {
        let mut replica = follower();
        replica.read();
        for _ in 0..steps {
            replica.advance(step * MILLISECOND);
            probe(&mut replica, 3, Probe { sequencer: Some(1), votes, ..Probe::default() });
            replica.sent();
        }
        assert_eq!(replica.sequencer() == Some(2), takes_over, "{steps} steps of {step} ms");
    }
}

#[test]
fn a_group_of_more_than_16_replicas_stays_on_the_ring() {
    for (count, connects) in [(16, true), (17, false)] {
        let mut replica = connected(&[]);
        replica.consensus.group_mut().roster.observers = (4..=count).collect();
        replica.take(Input::Members((1..=count).collect()));
        assert_eq!(replica.direct.may_connect(&replica.consensus), connects);
    }
}

#[test]
fn an_unlisted_member_keeps_all_on_the_ring_unless_it_reports_its_refusal() {
    let admitted = Report { voters: vec![1, 2, 3, 4], ..report(4, 1, history(7)) };
    let (prepare, promise) = (Prepare::default(), admitted.log.clone());
    for body in [Body::Prepare(prepare), Body::Promise(promise), Body::Report(admitted)] {
        let mut replica = connected(&[1, 3]);
        replica.take(Input::Members(vec![1, 2, 3, 4]));
        assert!(!replica.direct.may_connect(&replica.consensus));
        for (body, connects) in [(Body::Report(Report::default()), true), (body, false)] {
            replica.take(Input::Message(4, encode(ballot(1), body)));
            assert_eq!(replica.direct.may_connect(&replica.consensus), connects);
        }
    }
}

#[test]
fn a_refused_node_keeps_its_reason_after_a_tentative_prepare() {
    let mut replica = Replica::with_log(1, history(7));
    replica.consensus.group_mut().roster.is_admitted = false;
    let without_it = |node| {
        let mut voters = history(7);
        voters.current.remove(&2);
        (node, Report { voters: vec![1, 3], ..report(node, 1, voters) })
    };
    replica.begin_election(&[1, 3].map(without_it));
    replica.sent();
    let prepare = Body::Prepare(Prepare { is_tentative: true });
    replica.take(Input::Message(1, encode(ballot(30), prepare)));
    assert_eq!((replica.sent_kinds().as_str(), replica.wait()), ("Report", Some(Wait::Refused)));
}

/// Passes a message to the sequencer, and returns the nodes that get any frame at once.
fn woken_by(replica: &mut Replica, from: u32, body: Body) -> Vec<u32> {
    let epoch = replica.consensus.promised();
    replica.outputs.clear();
    receive(replica, from, epoch, Content::Submit(encode(epoch, body)));
    replica.sent();
    let is_woken = |node: &u32| {
        replica
            .outputs
            .iter()
            .any(|it| matches!(it, Output::Direct(Action::Send(to, _)) if to == node))
    };
    [1, 3].into_iter().filter(is_woken).collect()
}

#[test]
fn the_sequencer_wakes_only_the_followers_that_wait() {
    let mut replica = connected(&[1, 3]);
    replica.consensus.store_mut().add_disk();
    replica.on_path(Direct::prepare_direct);
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        woken_by(&mut replica, node, Body::Promise(log));
    }
    let ack = |id, index| Body::Ack(Ack { id, index });
    for (from, body, woken) in [
        (1, ack(1, 3), &[1, 3][..]),
        (3, ack(3, 3), &[1, 3]),
        (1, command(), &[1]),
        (1, ack(1, 4), &[]),
        (3, ack(3, 4), &[1]),
        (3, Body::Barrier(1), &[3]),
        (1, Body::Confirm(Ack { id: 1, index: 1 }), &[]),
    ] {
        assert_eq!(woken_by(&mut replica, from, body.clone()), woken, "{body:?}");
    }
}

#[test]
fn a_request_goes_at_once_only_to_its_sender_and_the_fastest_majority() {
    let mut replica = connected(&[1, 3]);
    replica.on_path(Direct::prepare_direct);
    let ack = |id, index| Body::Ack(Ack { id, index });
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        woken_by(&mut replica, node, Body::Promise(log));
    }
    for node in [1, 3] {
        woken_by(&mut replica, node, ack(node.into(), 3));
    }
    for (from, body, woken) in [
        (1, command(), &[1][..]),
        (3, ack(3, 4), &[1]),
        // Node 3 is ahead now.
        (1, command(), &[1, 3]),
        (1, ack(1, 5), &[]),
        (3, ack(3, 5), &[]),
        (3, command(), &[3]),
    ] {
        assert_eq!(woken_by(&mut replica, from, body.clone()), woken, "{body:?}");
    }
}

#[test]
fn a_follower_defers_only_the_acknowledgement_of_its_own_requests() {
    let mut replica = follower();
    replica.submit(None);
    let batch = replica.calls.next_batch(&replica.consensus).unwrap();
    for (from, body) in [(2, batch), (3, command())] {
        replica.outputs.clear();
        forward(&mut replica, from, body);
        replica.sent();
        let is_deferred = |it: &Output<_>| matches!(it, Output::Direct(Action::Defer(..)));
        assert_eq!(replica.consensus.acknowledged(), replica.consensus.log().last().index);
        assert_eq!(replica.outputs.iter().any(is_deferred), from == 2);
    }
}

#[test]
fn a_follower_acknowledges_a_large_batch_at_once() {
    for count in [urgency::LARGE_BATCH - 1, urgency::LARGE_BATCH] {
        let mut replica = follower();
        for _ in 0..count {
            replica.submit(None);
        }
        let batch = replica.calls.next_batch(&replica.consensus).unwrap();
        forward(&mut replica, 2, batch);
        replica.sent();
        let is_deferred = |it: &Output<_>| matches!(it, Output::Direct(Action::Defer(..)));
        assert_eq!(replica.outputs.iter().any(is_deferred), count < urgency::LARGE_BATCH);
    }
}

#[test]
fn the_sequencer_acknowledges_a_large_batch_at_once_to_the_fastest_majority() {
    let mut replica = connected(&[1, 3]);
    replica.on_path(Direct::prepare_direct);
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        woken_by(&mut replica, node, Body::Promise(log));
    }
    woken_by(&mut replica, 3, Body::Ack(Ack { id: 3, index: 3 }));
    for count in 1..=urgency::LARGE_BATCH {
        replica.consensus.on_request(Default::default());
        let are_urgent =
            [1, 3].map(|to| replica.direct.is_urgent(&replica.consensus, Kind::Ack, 2, to));
        assert_eq!(are_urgent, [false, count == urgency::LARGE_BATCH]);
    }
}

#[test]
fn a_sequencer_keeps_ordering_while_it_decodes_a_snapshot() {
    let mut replica = connected(&[1, 3]);
    replica.applier.use_external_jobs(replica.consensus.log());
    replica.on_path(Direct::prepare_direct);
    for node in [1, 3] {
        let log = super::super::wire::Promise { id: node.into(), ..replica.consensus.promise() };
        woken_by(&mut replica, node, Body::Promise(log));
    }
    replica.start_job(super::super::Job::Restore(Bytes::new())).unwrap();
    replica.applier.next_job(replica.consensus.now()).unwrap();
    assert_eq!(woken_by(&mut replica, 1, command()), [1, 3]);
    assert_eq!((replica.consensus.acknowledged(), replica.sequencer()), (4, Some(2)));
}

#[test]
fn a_sequencer_that_does_not_follow_its_epoch_ends_it_for_a_guest() {
    for is_excluded in [false, true] {
        let mut replica = connected(&[1, 3]);
        replica.on_path(Direct::prepare_direct);
        for node in [1, 3] {
            let (id, last) = (node.into(), position(10, 9));
            let log = super::super::wire::Promise { id, last, ..replica.consensus.promise() };
            woken_by(&mut replica, node, Body::Promise(log));
        }
        assert!(replica.consensus.is_behind());
        if is_excluded {
            replica.consensus.exclude();
        }
        let (old, purpose) = (replica.consensus.promised(), Purpose::End.into());
        probe(&mut replica, 3, Probe { purpose, sequencer: Some(2), ..Probe::default() });
        assert!(replica.consensus.promised() > old && replica.sequencer() == Some(2));
    }
}

#[test]
fn a_reader_that_overflows_again_and_again_is_admitted_at_once() {
    let mut replica = connected(&[1, 3]);
    replica.on_path(Direct::prepare_direct);
    for round in 0..10 {
        replica.advance(20 * MILLISECOND);
        replica.take(Input::Overflow(3));
        replica.sent();
        replica.take(Input::Connected(3));
        replica.sent();
        probe(&mut replica, 3, Probe { purpose: Purpose::Pong.into(), ..Probe::default() });
        replica.sent();
        assert_eq!(replica.direct.peers.receivers().count(), 2, "round {round}");
    }
}
