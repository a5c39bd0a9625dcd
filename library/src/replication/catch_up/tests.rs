//! Both sides of a state transfer.

use super::super::tests::{MILLISECOND, Replica, ballot, entry, history, position, report};
use super::super::wire::{Entries, Entry, Parcel, Ticket};
use super::super::{Input, Output, encode};
use super::*;

/// A replica that has applied two of its four entries. Node 1 has nine.
fn behind() -> Replica {
    let mut replica = Replica::with_log(4, history(7));
    replica.apply(2).unwrap();
    replica.start_epoch(report(1, 9, history(7)));
    replica
}

fn next_fetch(replica: &mut Replica) -> Option<Fetch> {
    let Body::Fetch(fetch) = replica.sent().pop()? else { panic!("another message") };
    Some(fetch)
}

fn entries(to: u32, entry: Entry) -> Body {
    Body::Entries(Entries { to, entries: vec![entry], committed: 0 })
}

fn parcel(to: u32) -> Body {
    Body::Parcel(Parcel { to, ticket: Ticket::default() })
}

#[test]
fn parts_shrink_with_each_interruption_and_grow_slowly() {
    let mut replica = behind();
    let sizes = [(); 9].map(|()| {
        let size = next_fetch(&mut replica).unwrap().size;
        replica.start_epoch(report(1, 9, history(7)));
        size
    });
    assert_eq!([sizes[0], sizes[1], sizes[8]], [65536, 32768 + 512, 1024 + 16]);
}

#[test]
fn a_silent_donor_ends_the_epoch_and_gets_twice_the_time_in_the_next_one() {
    let mut replica = behind();
    for timeout in [MIN_FETCH_TIMEOUT, 2 * MIN_FETCH_TIMEOUT] {
        replica.advance(timeout - MILLISECOND);
        assert_eq!(replica.sent_kinds(), "Fetch");
        replica.advance(MILLISECOND);
        assert_eq!(replica.sent_kinds(), "Prepare Report");
        replica.start_epoch(report(1, 9, history(7)));
    }
}

#[test]
fn parts_for_other_nodes_are_ignored() {
    let mut replica = behind();
    replica.sent();
    for body in
        [entries(3, entry(1, 1)), Body::Chunk(Chunk { to: 3, ..Chunk::default() }), parcel(3)]
    {
        replica.receive(1, body);
        assert!(replica.outputs.pop_front().is_none());
    }
}

#[test]
fn equal_entries_stay_and_a_conflict_removes_the_rest() {
    let mut replica = behind();
    assert_eq!(next_fetch(&mut replica).unwrap().after, position(1, 2));
    replica.receive(1, entries(2, entry(1, 1)));
    assert_eq!(next_fetch(&mut replica).unwrap().after, position(1, 3));
    assert_eq!(replica.consensus.log().last(), position(1, 4));
    let mut replica = behind();
    replica.receive(1, entries(2, entry(2, 1)));
    assert_eq!(replica.consensus.log().last(), position(2, 3));
}

#[test]
fn a_part_on_its_way_delays_only_the_request_to_the_same_donor() {
    for (donor, waits) in [(1, true), (3, false)] {
        let mut replica = behind();
        replica.sent();
        replica.receive(1, parcel(2));
        assert!(matches!(replica.outputs.pop_front(), Some(Output::Collect(1, _))));
        replica.start_epoch(report(donor, 9, history(7)));
        assert_eq!(next_fetch(&mut replica).is_none(), waits);
        // The part belongs to the earlier epoch, so it is requested again.
        replica.take(Input::Collected(Some(encode(ballot(10), entries(2, entry(1, 1))))));
        assert_eq!(next_fetch(&mut replica).map(|it| it.after), waits.then_some(position(1, 2)));
    }
}

#[test]
fn parts_travel_on_the_ring_after_a_direct_connection_has_failed() {
    let mut replica = behind();
    let intact = encode(replica.consensus.promised(), entries(2, entry(1, 1)));
    for (part, direct) in [(Some(intact), true), (None, false)] {
        replica.receive(1, parcel(2));
        replica.take(Input::Collected(part));
        let fetch = next_fetch(&mut replica).unwrap();
        assert_eq!((fetch.after, fetch.direct), (position(1, 3), direct));
    }
}

#[test]
fn a_snapshot_is_installed_unless_the_log_leads_from_the_state_to_it() {
    for (index, is_installed) in [(1, true), (2, false), (3, false), (5, true)] {
        let (voters, state) = (history(7), "snapshot".into());
        let snapshot =
            Snapshot { position: position(1, index), voters, state, ..Snapshot::default() };
        let encoded = checksum::encode(&snapshot);
        let mut replica = behind();
        // The donor has replaced its first offer.
        for (transfer, data, is_last) in
            [(4, &encoded[..9], false), (5, &encoded[..9], false), (5, &encoded[9..], true)]
        {
            let data = data.to_vec().into();
            replica.receive(1, Body::Chunk(Chunk { to: 2, transfer, data, is_last }));
        }
        assert_eq!(next_fetch(&mut replica).unwrap().after, position(1, index));
        assert_eq!(replica.applier.state().0 == b"snapshot", is_installed, "index {index}");
    }
}
