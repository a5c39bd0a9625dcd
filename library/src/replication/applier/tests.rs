//! A replica whose jobs take time.

use super::super::tests::{Replica, history, position, report};
use super::super::wire::{Ack, Body, Chunk, Requests};
use super::super::{Input, Outcome, Output};
use super::*;
use crate::Wait;

/// A replica that has begun to encode its state.
fn saving() -> (Replica, Job) {
    let mut replica = Replica::ready(1);
    replica.consensus.store_mut().add_disk();
    replica.limits.log = 0;
    replica.applier.use_external_jobs(replica.consensus.log());
    replica.sent();
    let job = replica.applier.next_job(replica.consensus.now()).unwrap();
    (replica, job)
}

fn finish(replica: &mut Replica, job: Job) -> Option<Snapshot> {
    let product = job.run(replica.applier.state_mut()).unwrap();
    replica.take(Input::Finished(product));
    let Output::Stage(snapshot) =
        replica.outputs.pop_back_if(|it| matches!(it, Output::Stage(_)))?
    else {
        unreachable!()
    };
    Some(*snapshot)
}

/// Lets the replica fetch a snapshot of a later epoch.
fn install(replica: &mut Replica) {
    let mut peer = report(1, 9, history(7));
    peer.log.last = position(10, 9);
    replica.begin_election(&[(1, peer.clone())]);
    replica.sent();
    replica.next_write();
    replica.take(Input::Written);
    replica.sent();
    replica.receive(1, Body::Promise(peer.log));
    let (position, voters) = (position(10, 9), history(7));
    let data = checksum::encode(&Snapshot {
        position,
        voters,
        state: "new".into(),
        ..Snapshot::default()
    });
    replica.receive(1, Body::Chunk(Chunk { to: 2, transfer: 5, data: data.into(), is_last: true }));
}

#[test]
fn a_busy_replica_acknowledges_and_applies_afterwards_in_steps() {
    let (mut replica, job) = saving();
    replica.limits.log = usize::MAX;
    replica.receive_commands(MAX_APPLIED + 1);
    replica.next_write().unwrap();
    replica.take(Input::Written);
    assert_eq!(replica.sent_kinds(), "Ack");
    replica.commit();
    assert_eq!(
        (replica.applier.state().0.len(), replica.wait(), replica.has_backlog()),
        (0, None, false)
    );
    replica.advance(LAG_TIMEOUT);
    assert_eq!(replica.wait(), Some(Wait::CatchUp));
    assert_eq!(finish(&mut replica, job).unwrap().position.index, 2);
    for applied in [MAX_APPLIED, MAX_APPLIED + 1] {
        assert!(replica.has_backlog());
        replica.flush(|_| false).unwrap();
        assert_eq!(replica.applier.state().0.len(), applied);
    }
}

#[test]
fn a_fetched_snapshot_makes_the_own_one_obsolete_at_each_step() {
    for is_staging in [false, true] {
        let (mut replica, job) = saving();
        if is_staging {
            let own = finish(&mut replica, job).unwrap();
            install(&mut replica);
            replica.take(Input::Staged(own));
        } else {
            install(&mut replica);
            assert!(
                replica.applier.next_job(replica.consensus.now()).is_none()
                    && finish(&mut replica, job).is_none()
            );
        }
        replica.commit();
        assert_eq!(replica.wait(), Some(Wait::CatchUp));
        let restore = replica.applier.next_job(replica.consensus.now()).unwrap();
        finish(&mut replica, restore);
        assert_eq!(replica.applier.state().0, b"new");
        assert_eq!(replica.next_write().unwrap().snapshot.unwrap().position, position(10, 9));
    }
}

#[test]
fn a_snapshot_is_written_directly_while_the_previous_one_is_staged() {
    let (mut replica, job) = saving();
    let first = finish(&mut replica, job).unwrap();
    replica.receive_commands(1);
    replica.commit();
    replica.sent();
    let job = replica.applier.next_job(replica.consensus.now()).unwrap();
    assert!(finish(&mut replica, job).is_none());
    replica.take(Input::Staged(first));
    assert_eq!(replica.next_write().unwrap().snapshot.unwrap().position.index, 3);
}

#[test]
fn a_marker_pauses_for_a_bounded_time_and_again_after_a_restart() {
    let mut replica = Replica::ready(1);
    replica.take(Input::Marker(7, MAX_HOLD_MILLIS + 1));
    replica.sent();
    replica.commit();
    // As at a start, the marker is applied before the jobs are external.
    replica.applier.use_external_jobs(replica.consensus.log());
    replica.receive_commands(1);
    replica.commit();
    let Some(Job::Hold(7, time)) = replica.applier.next_job(replica.consensus.now()) else {
        panic!("no pause")
    };
    assert_eq!((time.as_millis(), replica.applier.state().0.len()), (MAX_HOLD_MILLIS.into(), 0));
    replica.take(Input::Finished(Product::Nothing));
    replica.sent();
    assert_eq!(replica.applier.state().0.len(), 1);
}

#[test]
fn a_pause_counts_only_for_the_markers_that_were_in_the_log_before_it() {
    let (mut replica, mut pauses) = (Replica::ready(1), Vec::new());
    let mark = |replica: &mut Replica, millis| {
        replica.take(Input::Marker(7, millis));
        replica.sent();
    };
    // As after a restart, the log has markers that are not known to be committed.
    for millis in [50, 50, 200, 100] {
        mark(&mut replica, millis);
    }
    replica.applier.use_external_jobs(replica.consensus.log());
    replica.commit();
    mark(&mut replica, 50);
    replica.commit();
    while let Some(Job::Hold(_, time)) = replica.applier.next_job(replica.consensus.now()) {
        pauses.push(time.as_millis());
        replica.take(Input::Finished(Product::Nothing));
        replica.sent();
    }
    assert_eq!(pauses, [50, 0, 150, 0, 50]);
}

#[test]
fn a_read_waits_until_a_fetched_snapshot_is_decoded() {
    let (mut replica, job) = saving();
    finish(&mut replica, job);
    replica.limits.log = usize::MAX;
    install(&mut replica);
    replica.read();
    replica.sent();
    replica.receive(1, Body::Confirm(Ack { id: 1, index: 1 }));
    // The snapshot of a donor can contain all entries before the barrier.
    replica.applier.skip_to(replica.consensus.log().last());
    let has_returned = |replica: &mut Replica| {
        replica.sent();
        replica.outputs.iter().any(|it| matches!(it, Output::Done(_, Outcome::Applied(None))))
    };
    assert!(!has_returned(&mut replica));
    let restore = replica.applier.next_job(replica.consensus.now()).unwrap();
    finish(&mut replica, restore);
    assert!(has_returned(&mut replica));
}

#[test]
fn large_commands_are_applied_in_steps_of_two_mebibytes() {
    let (mut replica, job) = saving();
    replica.limits.log = usize::MAX;
    let large = Request { command: Some(vec![b'x'; 1 << 19].into()), ..Request::default() };
    replica.receive(1, Body::Requests(Requests { requests: vec![large; 5] }));
    replica.commit();
    finish(&mut replica, job);
    for applied in [4, 5] {
        assert!(replica.has_backlog());
        replica.flush(|_| false).unwrap();
        assert_eq!(replica.applier.state().0.len(), applied << 19);
    }
}
