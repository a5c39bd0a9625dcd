use totem::paths::PathStatus;

use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

/// A link that has been working since second 10.
fn link(number: u8, to: u32) -> LinkReport {
    let status = PathStatus {
        node: node(to),
        answers: true,
        inbound: true,
        copies: false,
        inbound_copies: number > 0,
        mtu: 1500,
        round_trip: Some(Duration::from_micros(150)),
        loss: 7,
        since: Instant::from_nanos(10_000_000_000),
        outages: 2,
    };
    LinkReport {
        link: number,
        carries: number == 0,
        way: status,
        via: None,
        earlier: Duration::ZERO,
    }
}

/// Content of a message without the header of the service.
fn body(message: &[u8]) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(&message[super::super::wire::HEADER..])
}

#[test]
fn encoded_link_reports_are_decoded() {
    let links: Vec<LinkReport> =
        (0..8).flat_map(|number| (2..60).map(move |to| link(number, to))).collect();
    let now = Instant::from_nanos(15_000_000_000);
    let messages = message::encode(&links, now);
    assert_eq!(messages.len(), 3);
    let parts: Vec<Part> =
        messages.iter().map(|it| Part::decode(body(it), now).expect("well-formed")).collect();
    assert_eq!(parts.iter().map(|part| part.first).collect::<Vec<_>>(), [true, false, false]);
    assert_eq!(parts.iter().map(|part| part.last).collect::<Vec<_>>(), [false, false, true]);
    let heard: Vec<LinkReport> = parts.into_iter().flat_map(|part| part.links).collect();
    assert_eq!(heard, links);
    let empty = message::encode(&[], now);
    let empty = Part::decode(body(&empty[0]), now).expect("well-formed");
    assert_eq!(empty, Part { first: true, last: true, links: Vec::new() });
}

#[test]
fn a_relay_is_reported_with_its_link() {
    let relayed = LinkReport { via: Some(node(3)), ..link(0, 2) };
    let messages = message::encode(&[relayed, link(0, 3)], Instant::from_nanos(15_000_000_000));
    let part = Part::decode(body(&messages[0]), Instant::from_nanos(15_000_000_000));
    assert_eq!(part.expect("well-formed").links, [relayed, link(0, 3)]);
}

#[test]
fn a_link_can_be_older_than_the_uptime_of_the_receiver() {
    let messages = message::encode(&[link(0, 2)], Instant::from_nanos(3_610_000_000_000));
    let now = Instant::from_nanos(60_000_000_000);
    let part = Part::decode(body(&messages[0]), now).expect("well-formed");
    let (since, earlier) = (part.links[0].way.since, part.links[0].earlier);
    assert_eq!((since, earlier), (Instant::ORIGIN, Duration::from_secs(3540)));
}

#[test]
fn malformed_reports_are_refused() {
    let good = body(&message::encode(&[link(0, 2)], Instant::ORIGIN)[0]);
    let with = |at: usize, byte: u8| {
        let mut bytes = good.to_vec();
        bytes[at] = byte;
        Part::decode(bytes.into(), Instant::ORIGIN)
    };
    assert!(with(0, 7).is_err(), "invalid flags");
    assert!(with(4, 0).is_err(), "node 0");
    assert!(with(5, 8).is_err(), "invalid link");
    assert!(Part::decode(good.slice(..good.len() - 1), Instant::ORIGIN).is_err());
    assert!(Part::decode(bytes::Bytes::new(), Instant::ORIGIN).is_err());
}

#[test]
fn small_changes_of_loss_and_latency_are_not_reported() {
    let with = |change: fn(&mut PathStatus)| {
        let mut new = link(0, 2);
        change(&mut new.way);
        differ(&[link(0, 2)], &[new])
    };
    assert!(!with(
        |status| (status.loss, status.round_trip) = (20, Some(Duration::from_micros(900)))
    ));
    assert!(with(|status| status.loss = 27));
    assert!(with(|status| status.round_trip = Some(Duration::from_micros(1_200))));
    assert!(with(|status| status.answers = false));
    assert!(differ(&[link(0, 2)], &[]));
}
