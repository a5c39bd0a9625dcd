use proptest::prelude::*;

use super::*;

const LIMIT: usize = 1000;

fn backlog() -> Backlog {
    let mut backlog =
        Backlog::new(&Limits { backlog: LIMIT, message: 600, ..Limits::for_packet(1400) });
    backlog.open_data();
    backlog
}

fn message(fill: u8, size: usize) -> Bytes {
    std::vec![fill; size].into()
}

fn push(backlog: &mut Backlog, lane: Lane, fill: u8, size: usize) {
    backlog.push(lane, Guarantee::Agreed, message(fill, size)).expect("room");
}

/// First byte of the front message, and the number of its bytes sent.
fn front(backlog: &Backlog) -> Option<(u8, usize)> {
    backlog.front().map(|front| (front.message[0], front.sent))
}

#[test]
fn sync_messages_go_first_and_data_waits_while_its_lane_is_closed() {
    let mut backlog = backlog();
    backlog.shut_data();
    push(&mut backlog, Lane::Data, 1, 10);
    assert!(backlog.is_empty_now() && !backlog.data_is_open());
    assert_eq!(backlog.pending(), Pending::default());
    push(&mut backlog, Lane::Sync, 2, 20);
    backlog.open_data();
    assert_eq!(backlog.pending(), Pending { messages: 2, bytes: 30 });
    assert_eq!(front(&backlog), Some((2, 0)));
    backlog.advance(20);
    assert_eq!(front(&backlog), Some((1, 0)));
    backlog.advance(10);
    assert!(backlog.is_empty_now());
}

#[test]
fn a_partly_sent_message_is_completed_before_the_other_lane_starts() {
    let mut backlog = backlog();
    push(&mut backlog, Lane::Data, 1, 10);
    backlog.advance(4);
    push(&mut backlog, Lane::Sync, 2, 20);
    backlog.shut_data();
    assert_eq!(front(&backlog), Some((1, 4)));
    assert_eq!(backlog.pending(), Pending { messages: 2, bytes: 26 });
    backlog.advance(6);
    assert_eq!(front(&backlog), Some((2, 0)));
}

#[test]
fn the_end_of_a_ring_restarts_a_partly_sent_message() {
    let mut backlog = backlog();
    push(&mut backlog, Lane::Data, 1, 10);
    backlog.advance(4);
    push(&mut backlog, Lane::Sync, 2, 20);
    backlog.shut_data();
    backlog.restart_partial();
    assert_eq!(front(&backlog), Some((2, 0)));
    backlog.advance(20);
    assert!(backlog.is_empty_now());
    backlog.open_data();
    assert_eq!(front(&backlog), Some((1, 0)));
}

#[test]
fn empty_messages_are_bounded_too() {
    let mut backlog = backlog();
    let mut taken = 0;
    while backlog.push(Lane::Data, Guarantee::Safe, Bytes::new()).is_ok() {
        taken += 1;
    }
    assert_eq!(taken, LIMIT / ENTRY_COST);
    assert_eq!(backlog.room(Lane::Data), None);
    assert_eq!(backlog.room(Lane::Sync), Some(600), "lanes do not take each other's room");
    backlog.advance(0);
    assert_eq!(backlog.room(Lane::Data), Some(LIMIT % ENTRY_COST));
}

#[test]
fn refusals_contain_the_reason() {
    let mut backlog = backlog();
    let too_large = Refused::TooLarge { size: 601, max: 600 };
    assert_eq!(backlog.push(Lane::Sync, Guarantee::Agreed, message(1, 601)), Err(too_large));
    push(&mut backlog, Lane::Sync, 1, 600);
    let full = Refused::Full { waiting: 600 + ENTRY_COST, size: 400 };
    assert_eq!(backlog.push(Lane::Sync, Guarantee::Agreed, message(2, 400)), Err(full));
    backlog.advance(599);
    assert_eq!(backlog.push(Lane::Sync, Guarantee::Agreed, message(2, 400)), Err(full));
    backlog.advance(1);
    push(&mut backlog, Lane::Sync, 2, 400);
}

#[test]
fn the_largest_message_fits_into_an_empty_lane_that_is_no_larger() {
    let limits = Limits { backlog: 600, message: 600, ..Limits::for_packet(1400) };
    let mut backlog = Backlog::new(&limits);
    push(&mut backlog, Lane::Data, 1, 600);
    assert_eq!(backlog.room(Lane::Data), None);
}

proptest! {
    #[test]
    fn room_is_the_size_that_push_accepts(sizes in prop::collection::vec(0_usize..700, 0..40)) {
        let mut backlog = backlog();
        for size in sizes {
            let fits = backlog.room(Lane::Data).is_some_and(|room| size <= room);
            let pushed = backlog.push(Lane::Data, Guarantee::Agreed, message(0, size));
            prop_assert_eq!(pushed.is_ok(), fits);
            if !fits {
                backlog.advance(usize::MAX);
            }
        }
    }
}

const fn client(number: u64) -> Source {
    Source { client: Some(number), topic: None }
}

/// Removes all messages that can be sent now, and returns their first bytes.
fn drain(backlog: &mut Backlog) -> alloc::vec::Vec<u8> {
    let mut sent = alloc::vec::Vec::new();
    while let Some(front) = backlog.front() {
        sent.push(front.message[0]);
        backlog.advance(usize::MAX);
    }
    sent
}

#[test]
fn only_other_sources_overtake_a_deferred_safe_message() {
    let mut backlog = Backlog::new(&Limits::for_packet(1_400));
    backlog.open_data();
    let (safe, agreed) = (Guarantee::Safe, Guarantee::Agreed);
    let [one, two] = [1, 2].map(client);
    let messages = [
        (one, agreed),
        (one, safe),
        (two, agreed),
        (one, agreed),
        (Source::NODE, agreed),
        (two, agreed),
    ];
    for (number, (source, guarantee)) in (0..).zip(messages) {
        backlog.defer_safe(number >= 3);
        backlog.push_from(source, Lane::Data, guarantee, Bytes::from(alloc::vec![number])).unwrap();
    }
    assert_eq!(drain(&mut backlog), [0, 2, 4, 5]);
    assert_eq!(backlog.cost(), 2 * (1 + ENTRY_COST));
    backlog.defer_safe(false);
    assert_eq!(drain(&mut backlog), [1, 3]);
}

#[test]
fn a_deferred_message_returns_to_its_place_and_is_not_deferred_again() {
    let mut backlog = Backlog::new(&Limits::for_packet(1_400));
    backlog.open_data();
    let push = |backlog: &mut Backlog, number: u8, guarantee| {
        let (source, message) = (client(number.into()), alloc::vec![number; 2].into());
        backlog.push_from(source, Lane::Data, guarantee, message).unwrap();
    };
    backlog.defer_safe(true);
    push(&mut backlog, 0, Guarantee::Safe);
    push(&mut backlog, 1, Guarantee::Agreed);
    push(&mut backlog, 2, Guarantee::Agreed);
    backlog.advance(1);
    backlog.defer_safe(false);
    push(&mut backlog, 3, Guarantee::Safe);
    backlog.defer_safe(true);
    assert_eq!(drain(&mut backlog), [1, 0, 2]);
}

#[test]
fn the_order_of_clients_and_topics_holds_through_a_chain_of_messages() {
    let mut backlog = Backlog::new(&Limits::for_packet(1_400));
    backlog.open_data();
    backlog.defer_safe(true);
    let (group, node) = (Some(Topic::Group(1)), Some(Topic::Node));
    let sources = [(1, None), (1, group), (2, group), (3, node), (2, node), (4, node), (3, None)];
    for (number, (client, topic)) in (0..).zip(sources) {
        let guarantee = if number == 0 { Guarantee::Safe } else { Guarantee::Agreed };
        let (source, message) = (Source { client: Some(client), topic }, alloc::vec![number]);
        backlog.push_from(source, Lane::Data, guarantee, message.into()).unwrap();
    }
    assert_eq!(drain(&mut backlog), [3, 6]);
    backlog.defer_safe(false);
    assert_eq!(drain(&mut backlog), [0, 1, 2, 4, 5]);
}
