//! The content of a write, and when the log is compacted.

use super::super::Input;
use super::super::tests::{Replica, entry};
use super::super::wire::{Body, Fetch};

/// Commits a command, and returns the index of the snapshot that results from it.
fn next_snapshot(replica: &mut Replica) -> Option<u64> {
    replica.receive_commands(1);
    replica.commit();
    replica.sent();
    let write = replica.next_write().unwrap();
    replica.take(Input::Written);
    assert_eq!(write.meta.committed, replica.applied().index);
    let index = write.snapshot?.position.index;
    assert_eq!((write.from, write.entries.len()), (index + 1, 0));
    Some(index)
}

#[test]
fn a_snapshot_is_due_when_the_log_has_grown_by_the_limit_and_by_the_last_snapshot() {
    let size = entry(1, 1).size();
    for (limit, state, expected) in [
        (0, 3 * size, vec![3, 4, 5, 6, 7, 8, 9]),
        (2 * size, 0, vec![3, 5, 7, 9]),
        (2 * size, 2 * size, vec![3, 6, 9]),
    ] {
        let mut replica = Replica::ready(1);
        replica.consensus.store_mut().add_disk();
        (replica.limits.log, replica.applier.state_mut().0) = (limit, vec![0; state]);
        let snapshots: Vec<_> = (0..7).filter_map(|_| next_snapshot(&mut replica)).collect();
        assert_eq!(snapshots, expected);
    }
}

#[test]
fn a_donor_keeps_its_log_up_to_a_bound() {
    let mut donor = Replica::ready(1);
    donor.limits.log = 0;
    donor.receive(3, Body::Fetch(Fetch::default()));
    donor.compact().unwrap();
    let size = (256 << 20) - donor.consensus.log().bytes() - entry(10, 0).size();
    donor.consensus.store_mut().push(entry(10, size));
    for is_kept in [true, false] {
        donor.consensus.store_mut().count_applied(1);
        donor.compact().unwrap();
        assert_eq!(donor.consensus.log().get(1).is_some(), is_kept);
        donor.consensus.store_mut().push(entry(10, 0));
    }
}

#[test]
fn a_long_log_is_freed_in_steps() {
    let (mut replica, large) = (Replica::ready(1), entry(10, super::TRIM_STEP));
    (0..3).for_each(|_| replica.consensus.store_mut().push(large.clone()));
    let store = replica.consensus.store_mut();
    store.disk.compaction.index = store.log.last().index;
    store.compact(0, 0, false);
    for left in [2, 1, 0] {
        assert_eq!(replica.consensus.log().bytes(), left * large.size());
        replica.compact().unwrap();
    }
}
