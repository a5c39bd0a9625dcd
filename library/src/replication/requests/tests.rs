//! Flow control, and which requests may still take effect.

use super::super::tests::ballot;
use super::*;

/// The ids in each message that can be sent now.
fn batches(queue: &mut Queue, epoch: u64) -> Vec<Vec<u64>> {
    let batches = std::iter::from_fn(|| queue.next_batch(ballot(epoch))).take(100);
    let ids = batches.map(|batch| batch.iter().map(|request| request.id).collect()).collect();
    assert!(!queue.can_send());
    ids
}

#[test]
fn messages_and_the_bytes_in_flight_have_a_bound() {
    let (mut queue, command) = (Queue::new(0), Bytes::from(vec![0; BATCH / 2 - 32]));
    (0..130).for_each(|_| _ = queue.push(Some(command.clone()), Duration::ZERO));
    let window =
        |first: u64| (0..64).map(|it| vec![first + 2 * it, first + 2 * it + 1]).collect::<Vec<_>>();
    assert_eq!(batches(&mut queue, 1), window(1));
    assert!(queue.complete(&Request { id: 1, ..Request::default() }) && queue.can_send());
    assert_eq!(batches(&mut queue, 1), [[129]]);
    queue.resend_before(ballot(1));
    assert!(!queue.can_send());
    queue.resend_before(ballot(2));
    assert_eq!(batches(&mut queue, 2), window(2));
}

/// A command and a read barrier that were sent, and two that were not.
fn mixed() -> Queue {
    let mut queue = Queue::new(0);
    for is_sent in [true, false] {
        queue.push(Some(Bytes::new()), Duration::ZERO);
        queue.push(None, Duration::ZERO);
        if is_sent {
            assert_eq!(batches(&mut queue, 1), [[1, 2]]);
        }
    }
    queue
}

#[test]
fn only_a_command_that_was_sent_has_an_unknown_outcome() {
    assert_eq!(mixed().abandon_sent(), [1]);
    assert_eq!(mixed().withdraw(|id| id != 4), [3]);
    let mut queue = mixed();
    let expired = [(); 5].map(|()| queue.next_expired(Duration::ZERO));
    assert_eq!(
        expired,
        [Some((1, true)), Some((2, false)), Some((3, false)), Some((4, false)), None]
    );
}

#[test]
fn requests_of_the_current_epoch_stay_in_flight() {
    let mut queue = mixed();
    let size = queue.in_flight;
    assert_eq!(batches(&mut queue, 2), [[3, 4]]);
    queue.resend_before(ballot(2));
    assert_eq!(queue.in_flight, size);
    assert_eq!(batches(&mut queue, 2), [[1, 2]]);
}
