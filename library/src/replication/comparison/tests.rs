//! When hashes are sent, and which replicas a comparison names.

use super::super::Core;
use super::super::tests::{MILLISECOND, Text};
use super::*;

type Replica = Core<Text<true>>;

fn hash(hash: u64) -> StateHash {
    StateHash { hash, ..StateHash::default() }
}

/// Commits one more command, and returns what the replica sends afterwards.
fn change(replica: &mut Replica) -> String {
    replica.receive_commands(1);
    replica.commit();
    replica.sent_kinds()
}

#[test]
fn hashes_are_comparable_unless_a_field_has_another_type() {
    let typed =
        |hash, layout: &[(u64, u64)]| StateHash { hash, layouts: layout.iter().copied().collect() };
    let own = typed(1, &[(10, 5)]);
    let others = [own.clone(), typed(2, &[(10, 5)]), typed(2, &[(11, 6)]), typed(2, &[(11, 5)])];
    assert_eq!(others.map(|it| own.equals(&it)), [Some(true), Some(false), Some(false), None]);
}

#[test]
fn a_replica_is_named_until_another_one_confirms_its_hash() {
    let mut comparison = Comparison::default();
    let rounds: [(&[u64], &[u32]); 5] = [
        (&[5, 6], &[1, 2]),
        (&[5], &[1, 2]),
        (&[6, 5, 5], &[1]),
        (&[5, 5, 6], &[3]),
        (&[5, 5, 5], &[]),
    ];
    for (hashes, named) in rounds {
        comparison.digests = (1..).zip(hashes.iter().copied().map(hash)).collect();
        comparison.evaluate();
        assert_eq!(comparison.differing, named, "{hashes:?}");
    }
}

#[test]
fn a_comparison_needs_a_change_and_a_peer_and_is_rarer_for_a_large_state() {
    let mut replica = Replica::ready(1);
    assert_eq!(replica.sent_kinds(), "Ack Compare Digest");
    replica.advance(RETRY_INTERVAL);
    assert_eq!(replica.sent_kinds(), "");
    (replica.consensus.group_mut().members, replica.applier.state_mut().0) =
        (vec![2], vec![0; 3 * COST_PER_SECOND]);
    assert_eq!(change(&mut replica), "Ack");
    replica.consensus.group_mut().members = vec![1, 2];
    assert_eq!(replica.sent_kinds(), "Compare Digest");
    replica.advance(INTERVAL + Duration::from_secs(3) + STAGGER - MILLISECOND);
    assert_eq!(change(&mut replica), "Ack");
    replica.advance(MILLISECOND);
    assert_eq!(replica.sent_kinds(), "Compare Digest");
}

#[test]
fn a_hash_is_sent_when_the_position_of_the_comparison_is_applied() {
    let mut replica = Replica::ready(1);
    replica.receive_commands(1);
    replica.receive(1, Body::Compare(()));
    assert_eq!(replica.sent_kinds(), "Ack");
    assert_eq!(change(&mut replica), "Digest Ack");
}

#[test]
fn hashes_of_one_position_are_compared_when_all_have_arrived_or_after_a_timeout() {
    let digest = |position, value| Body::Digest(Digest { position, hash: hash(value) });
    for is_complete in [true, false] {
        let mut replica = Replica::ready(1);
        replica.sent();
        let earlier = replica.applied();
        replica.receive(3, digest(earlier, 0));
        change(&mut replica);
        replica.receive(1, Body::Compare(()));
        replica.receive(1, digest(replica.applied(), 1));
        replica.receive(3, digest(earlier, 0));
        replica.receive(3, Body::Compare(()));
        replica.sent();
        assert!(replica.differing().is_empty());
        if is_complete {
            replica.receive(3, digest(replica.applied(), 0));
        } else {
            replica.advance(DIGEST_TIMEOUT);
        }
        replica.sent();
        assert_eq!(replica.differing(), if is_complete { &[1][..] } else { &[1, 2] });
    }
}
