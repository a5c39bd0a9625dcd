//! Which replicas count as hanging.

use super::super::tests::{MILLISECOND, Replica};
use super::super::wire::{Ack, Body, Fetch};
use super::ACK_TIMEOUT;

#[test]
fn a_replica_is_named_after_a_whole_interval_without_an_acknowledgement_or_a_fetch() {
    let mut replica = Replica::ready(1);
    let named_after = |replica: &mut Replica, time| {
        replica.sent();
        replica.advance(time);
        replica.sent();
        replica.unresponsive().to_vec()
    };
    replica.receive_commands(1);
    assert!(named_after(&mut replica, ACK_TIMEOUT).is_empty());
    replica.receive(1, Body::Fetch(Fetch::default()));
    assert!(named_after(&mut replica, ACK_TIMEOUT - MILLISECOND).is_empty());
    assert_eq!(named_after(&mut replica, MILLISECOND), [3]);
    replica.receive(3, Body::Ack(Ack { id: 3, index: 3 }));
    assert_eq!(named_after(&mut replica, ACK_TIMEOUT), [1]);
}
