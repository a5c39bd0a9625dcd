//! The content of a write, and when the log is compacted.

use super::super::tests::{Replica, entry};

/// Commits a command, and returns the index of the snapshot that results from it.
fn next_snapshot(replica: &mut Replica) -> Option<u64> {
    replica.receive_commands(1);
    replica.commit();
    replica.sent();
    let write = replica.next_write().unwrap();
    replica.disk.on_written();
    assert_eq!(write.meta.committed, replica.applied.index);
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
        (replica.disk.is_durable, replica.limits.log, replica.state.0) =
            (true, limit, vec![0; state]);
        let snapshots: Vec<_> = (0..7).filter_map(|_| next_snapshot(&mut replica)).collect();
        assert_eq!(snapshots, expected);
    }
}

#[test]
fn a_donor_keeps_its_log_up_to_a_bound() {
    let mut donor = Replica::ready(1);
    (donor.limits.log, donor.transfer.served_at) = (0, Some(donor.now));
    donor.compact().unwrap();
    donor.log.push(entry(10, (256 << 20) - donor.log.bytes() - entry(10, 0).size()));
    for is_kept in [true, false] {
        donor.disk.compaction.applied_bytes = 1;
        donor.compact().unwrap();
        assert_eq!(donor.log.get(1).is_some(), is_kept);
        donor.log.push(entry(10, 0));
    }
}

#[test]
fn a_long_log_is_freed_in_steps() {
    let (mut replica, large) = (Replica::ready(1), entry(10, super::TRIM_STEP));
    (0..3).for_each(|_| replica.log.push(large.clone()));
    replica.disk.compaction.index = replica.log.last().index;
    replica.trim(0);
    for left in [2, 1, 0] {
        assert_eq!(replica.log.bytes(), left * large.size());
        replica.compact().unwrap();
    }
}
