//! The replies of a donor.

use prost::Message;

use super::super::Output;
use super::super::tests::{MILLISECOND, Replica, entry, history, position, report};
use super::super::wire::Envelope;
use super::*;

/// The reply to a request of node 3, and whether it bypasses the ring.
fn reply(donor: &mut Replica, fetch: Fetch) -> Option<(Body, bool)> {
    donor.receive(3, Body::Fetch(fetch));
    let (content, is_direct) = match donor.outputs.pop_front()? {
        Output::Send(content) => (content, false),
        Output::Deposit(part) => (part.content, true),
        Output::Direct(_)
        | Output::Collect(..)
        | Output::Done(..)
        | Output::Notice(_)
        | Output::Write(_)
        | Output::Job(_)
        | Output::Discard(_)
        | Output::Stage(_) => panic!("no reply"),
    };
    Some((Envelope::decode(content).unwrap().body.unwrap(), is_direct))
}

#[test]
fn only_the_donor_replies_and_only_full_parts_bypass_the_ring() {
    let size = u64::try_from(2 * entry(1, 1).size()).unwrap();
    let fetch =
        |index, direct| Fetch { after: position(1, index), size, direct, ..Fetch::default() };
    let mut donor = Replica::ready(5);
    for (fetch, expected) in
        [(fetch(1, true), (2, true)), (fetch(1, false), (2, false)), (fetch(5, true), (1, false))]
    {
        let Some((Body::Entries(it), is_direct)) = reply(&mut donor, fetch) else { panic!() };
        assert_eq!((it.entries.len(), is_direct), expected);
    }
    let mut follower = Replica::with_log(5, history(7));
    follower.start_epoch(report(3, 5, history(7)));
    assert!(reply(&mut follower, fetch(1, true)).is_none());
}

/// Requests four bytes of a snapshot.
fn chunk(donor: &mut Replica, transfer: u64, offset: u64) -> Chunk {
    let fetch = Fetch { after: position(5, 5), transfer, offset, size: 4, direct: false };
    let Some((Body::Chunk(chunk), _)) = reply(donor, fetch) else { panic!("no chunk") };
    chunk
}

#[test]
fn receivers_share_an_offer_while_it_is_intact_and_the_log_continues_it() {
    let mut donor = Replica::ready(1);
    let first = chunk(&mut donor, 0, 0);
    assert_eq!(chunk(&mut donor, 0, 4), first);
    let encoded = &mut donor.donor.offer.as_mut().unwrap().encoded;
    let second = encoded.slice(4..8);
    encoded.truncate(20);
    // The checksum is verified when a transfer begins again, and not for each chunk.
    assert_eq!(chunk(&mut donor, first.transfer, 4), Chunk { data: second, ..first });
    let repaired = chunk(&mut donor, 0, 0).transfer;
    assert_ne!(repaired, first.transfer);
    donor.receive_commands(1);
    donor.commit();
    let applied = donor.applied().index;
    donor.consensus.store_mut().log_mut().trim(applied);
    assert_ne!(chunk(&mut donor, repaired, 4).transfer, repaired);
}

#[test]
fn an_offer_is_dropped_some_time_after_the_last_request() {
    let mut donor = Replica::ready(1);
    chunk(&mut donor, 0, 0);
    for (time, is_kept) in [(KEEP_LOG, true), (MILLISECOND, false)] {
        donor.advance(time);
        donor.sent();
        assert_eq!(donor.donor.offer.is_some(), is_kept);
    }
}
