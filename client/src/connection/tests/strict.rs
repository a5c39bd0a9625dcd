//! A member of a strict group that sends its state to a joining member, tested against a scripted
//! daemon.

use super::*;
use crate::groups::MAX_PART_SIZE;
use crate::strict::{Event, Strict};

fn notice(daemon: &mut Daemon, what: notice::What) {
    daemon.send(from_daemon::What::Notice(proto::Notice { what: Some(what) }));
}

/// Makes the client the first member of a group, which a second member joins.
fn with_joining_member(daemon: &mut Daemon) {
    daemon.welcome_with(u32::try_from(frame::MAX_FRAME).unwrap());
    let watch = daemon.receive().id;
    daemon.reply(watch, reply::What::Done(proto::Done {}));
    let status = daemon.receive().id;
    let state = proto::NodeState::Member.into();
    let me = proto::Node { id: 1, state, ..proto::Node::default() };
    let quorum = proto::Quorum { quorate: true, ..proto::Quorum::default() };
    let (me, quorum) = (Some(me), Some(quorum));
    let answer = proto::Status { me, quorum, ..proto::Status::default() };
    daemon.reply(status, reply::What::Status(Box::new(answer)));
    let ring = daemon.receive().id;
    daemon.reply(ring, reply::What::Done(proto::Done {}));
    let join = daemon.receive().id;
    daemon.reply(join, reply::What::JoinedGroup(proto::JoinedGroup::default()));
    let members = [(1, 7), (2, 9)];
    let member = |(node, pid)| proto::GroupMember { node, pid, reason: 0 };
    let view = proto::GroupView {
        members: members.map(member).to_vec(),
        generation: 8,
        representative: 1,
        ..proto::GroupView::default()
    };
    notice(daemon, notice::What::GroupView(view));
    // Neither member has state, so both send the same flush.
    let _hello = received_message(daemon);
    let _losses = received_message(daemon);
    let (_, flush) = received_message(daemon);
    for (node, pid) in members {
        let payload = flush.slice(1..);
        let group_message =
            proto::GroupMessage { node, pid, payload, ..proto::GroupMessage::default() };
        notice(daemon, notice::What::GroupMessage(group_message));
    }
}

fn received_message(daemon: &mut Daemon) -> (u64, Bytes) {
    let request = daemon.receive();
    let Some(request::What::GroupMulticast(multicast)) = request.what else {
        panic!("{:?}", request.id);
    };
    (request.id, multicast.message)
}

fn refuse_for_room(daemon: &mut Daemon, id: u64) {
    let refused = proto::Refused { reason: Reason::TryAgain.into(), text: String::new() };
    daemon.reply(id, reply::What::Refused(refused));
}

/// Waits until the state is requested, sends it, and handles events until the daemon disconnects.
fn send_state(fixture: &Fixture, state: &[u8]) {
    let mut strict = Strict::join(fixture.open().unwrap(), b"g", 7).unwrap();
    while strict.event(None).unwrap() != Some(Event::Wanted) {}
    strict.give(state).unwrap();
    // The daemon disconnects after the last message of its script.
    assert!(strict.event(None).is_err());
}

#[test]
fn a_small_snapshot_without_room_is_queued_in_the_daemon() {
    let fixture = Fixture::new(|daemon| {
        with_joining_member(daemon);
        let (id, refused) = received_message(daemon);
        assert!(refused.ends_with(b"all that is"));
        refuse_for_room(daemon, id);
        assert_eq!(received_message(daemon), (0, refused));
    });
    send_state(&fixture, b"all that is");
    fixture.end();
}

#[test]
fn a_fragmented_snapshot_is_retried_until_there_is_room() {
    let fixture = Fixture::new(|daemon| {
        with_joining_member(daemon);
        for tries in 0..3 {
            let (first, last) = (received_message(daemon), received_message(daemon));
            assert_eq!((first.0, first.1[0], last.1[0]), (0, 1, 2));
            if tries < 2 {
                refuse_for_room(daemon, last.0);
            } else {
                daemon.reply(last.0, reply::What::Done(proto::Done {}));
            }
        }
    });
    send_state(&fixture, &vec![7; MAX_PART_SIZE + 1]);
    fixture.end();
}

/// No event may arrive, because the joining member waits for the snapshot.
#[test]
fn an_event_loop_is_asked_to_retry_a_snapshot() {
    let fixture = Fixture::new(|daemon| {
        with_joining_member(daemon);
        let _ = received_message(daemon);
        let (last, _) = received_message(daemon);
        refuse_for_room(daemon, last);
        let _ = received_message(daemon);
        let (last, _) = received_message(daemon);
        daemon.reply(last, reply::What::Done(proto::Done {}));
        daemon.wait_for_hangup();
    });
    let mut strict = Strict::join(fixture.open().unwrap(), b"g", 7).unwrap();
    while strict.event(None).unwrap() != Some(Event::Wanted) {}
    strict.give(&vec![7; MAX_PART_SIZE + 1]).unwrap();
    assert!(strict.retry_interval().is_some());
    assert_eq!(strict.event(Some(Instant::now())).unwrap(), None);
    assert_eq!(strict.retry_interval(), None);
    drop(strict);
    fixture.end();
}
