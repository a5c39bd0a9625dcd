//! Packets and messages between the nodes of a ring.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use confdb::replica::{self, ReplicaState};
use totem::links::{Links, RelayPeers};
use totem::paths::{PacketOrigin, Paths, Port};
use totem::seal::{ClusterKey, Opener, Sealer};
use totem::wire::{self, Packet};
use totem::{Evidence, Instant, NodeId, NodeSet, RingId, RingSeq, Seq};

use crate::codec::{Codec, kind_seeds, round_trip};
use crate::{Seeds, Target};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "packet", run: packet, seeds: packet_seeds },
    Target { name: "seal", run: seal, seeds: || vec![b"\x03\x00plain".to_vec()] },
    Target { name: "links", run: links, seeds: links_seeds },
    Target { name: "ring", run: ring, seeds: choices },
    Target { name: "services", run: services, seeds: choices },
    Target { name: "members", run: |it| round_trip(MEMBERS, it), seeds: || kind_seeds(MEMBERS) },
    Target {
        name: "key-datagram",
        run: |it| daemon::stack::KeyDatagram::decode(it).is_some(),
        seeds: || KEY_DATAGRAMS.map(<[u8]>::to_vec).into(),
    },
];

/// A hello, a request, a refusal, a fragment of a grant and the reply to an unrelated key.
const KEY_DATAGRAMS: [&[u8]; 5] = [
    b"Tk\0\0\0\x01\x01\0\0\0\0\0\0\0\x02its mark16 bytes of host",
    b"Tk\0\0\0\x01\x02\x01\x01\0\0\0\0\0\x09\0\0\0\0\0\0\0\x01its mark\x03key\x04host\x06signed",
    b"Tk\0\0\0\x01\x03\0in proof\x04host\x06signed",
    b"Tk\0\0\0\x01\x04\0\x01\0\x06sealed",
    b"Tk\0\0\0\x01\x05\x01\0\0\0\x09",
];

/// Messages of the quorum, of the configuration and of clients in strict mode.
const MEMBERS: &[Codec] = &[
    |it| Some(quorum::Message::decode(it).ok()?.encode()),
    |it| Some(quorum::Stored::decode(it).ok()?.encode()),
    |it| Some(quorum::register::Message::decode(it)?.encode()),
    |it| Some(quorum::register::Disk::decode(it)?.encode()),
    |it| Some(replica::Message::decode(it).ok()?.encode()),
    |it| Some(ReplicaState::decode(it).ok()?.0.encode()),
    client::strict::fuzz::strict_message,
];

const CLUSTER: u32 = 7;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("it is not zero")
}

fn packet(data: &[u8]) -> bool {
    let bytes = Bytes::copy_from_slice(data);
    let Ok(packet) = Packet::decode(&bytes) else { return false };
    assert_eq!(packet.encode(), bytes, "{packet:?}");
    true
}

fn packet_seeds() -> Seeds {
    let (me, seq, nodes) = (node(1), Seq::new(3), NodeSet::from([node(1), node(2)]));
    let ring = RingId { seq: RingSeq::new(4), representative: me };
    let ranges = vec![wire::Range { first: Seq::new(5), last: Seq::new(6) }];
    let departure = wire::Departure { boot: 1, evidence: Evidence::Left };
    let origin = wire::Origin {
        boot: 1,
        old: Some(ring),
        aru: seq,
        high: Seq::new(6),
        delivered: seq,
        have: ranges.clone(),
        obliged: 1,
    };
    let entries = vec![wire::Entry { node: me, origin: Some(origin) }];
    let body = wire::Body::Data(Bytes::from_static(b"data"));
    let (members, heard) = (nodes.clone(), nodes.clone());
    let packets = [
        Packet::Token(wire::Token {
            ring,
            hop: 1,
            seq: Seq::new(6),
            aru: seq,
            aru_setter: Some(me),
            sent: 1,
            backlog: 1,
            owing: None,
            holes: ranges,
            bypass: wire::Bypass::Ready,
        }),
        Packet::Frame(wire::Frame {
            ring,
            seq,
            from: me,
            turn: 1,
            safe: true,
            guard: wire::Guard::On,
            body,
        }),
        Packet::Join(wire::Join {
            boot: 1,
            serial: 1,
            highest: ring.seq,
            weight: 1,
            leaving: false,
            candidates: nodes.clone(),
            failed: NodeSet::from([node(2)]),
            heard: nodes,
            departures: BTreeMap::from([(node(2), departure)]),
        }),
        Packet::Commit(wire::CommitToken { ring, hop: 1, first: seq, entries }),
        Packet::Beacon(wire::Beacon { boot: 1, weight: 1, ring, members, heard }),
        Packet::Signal(wire::Signal::CommitReceived(ring, 1)),
    ];
    packets.iter().map(|it| it.encode().to_vec()).collect()
}

fn key(secret: &[u8]) -> ClusterKey {
    ClusterKey::new(secret).expect("it is not empty")
}

/// Encrypts a packet of node 2.
fn encrypt(plain: &[u8]) -> Option<BytesMut> {
    let mut sealed = BytesMut::new();
    Sealer::new(&key(b"a secret"), CLUSTER, node(2), 1).seal(plain, &mut sealed).ok()?;
    Some(sealed)
}

/// Arbitrary packets are rejected. The first two bytes damage an encrypted packet with the others.
fn seal(data: &[u8]) -> bool {
    let mut stranger = Opener::new(key(b"a secret that no node has"), CLUSTER, node(1), 1);
    assert!(stranger.open(BytesMut::from(data)).is_err(), "no member encrypted this packet");

    let Some((&[at, flip], plain)) = data.split_first_chunk::<2>() else { return false };
    let Some(sealed) = encrypt(plain) else { return false };
    let mut changed = sealed.clone();
    let index = usize::from(at) % changed.len();
    changed[index] ^= flip;
    let lost = usize::from(flip % 2) * usize::from(at / 2);
    changed.truncate(changed.len().saturating_sub(lost));
    let is_genuine = changed == sealed;
    let mut opener = Opener::new(key(b"a secret"), CLUSTER, node(1), 1);
    assert_eq!(opener.open(changed).is_ok(), is_genuine);
    if !is_genuine {
        let opened = opener.open(sealed).expect("a rejected packet has no effect");
        assert_eq!((opened.from, &opened.bytes[..]), (node(2), plain));
    }
    is_genuine
}

/// Probes, fragments and relayed packets. Two bytes precede each packet: its path and its length.
/// Accepts an input that gives a packet to the ring.
fn links(mut data: &[u8]) -> bool {
    let mut links = Links::new(Paths::new(node(1), 1, 1400));
    links.set(1, Paths::new(node(1), 2, 1400));
    for link in 0..2 {
        links.set_nodes(link, &NodeSet::from([node(1), node(2), node(3)]));
    }
    let able = NodeSet::from([node(2), node(3)]);
    links.set_relay_peers(RelayPeers { able, ..RelayPeers::default() });
    let (mut now, mut is_accepted) = (Instant::from_nanos(1_000_000_000), false);
    while let Some((&[path, length], rest)) = data.split_first_chunk::<2>() {
        let (packet, rest) = rest.split_at(rest.len().min(usize::from(length)));
        (data, now) = (rest, now + Duration::from_millis(100) * u32::from(path >> 4));
        if links.due() <= now {
            links.tick(now);
        }
        let (from, packet) = (node(2 + u32::from(path & 1)), Bytes::copy_from_slice(packet));
        let port = if path & 2 == 0 { Port::Data } else { Port::Token };
        let for_ring = if path & 4 == 0 {
            let origin = PacketOrigin { from, source: None, port };
            links.receive(now, usize::from(path & 8 != 0), origin, packet)
        } else {
            links.receive_relayed(now, from, packet)
        };
        is_accepted |= for_ring.is_some();
        while links.poll().is_some() || links.next_relayed().is_some() {}
    }
    is_accepted
}

/// The layouts are in `totem/src/paths/fragments.rs` and `totem/src/links/relay/envelope.rs`.
fn links_seeds() -> Seeds {
    let sealed = encrypt(b"data").expect("it is short");
    let packets: [Vec<u8>; 7] = [
        vec![7, 1, 0, 0, 0, 0, 0, 0, 0, 1],
        vec![8, 2, 0, 0, 0, 0, 0, 0, 0, 1],
        vec![8, 3, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1],
        vec![8, 4, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0],
        [&[8, 1, 1, 2, 0, 2, 0, 0, 0, 1, 0, 0, 0, 3], &sealed[..]].concat(),
        vec![7, 2, 0, 0, 0, 1, 0, 2, 0, 0, b'a'],
        vec![7, 2, 0, 0, 0, 1, 0, 2, 0, 1, b'b'],
    ];
    let mut seed = Vec::new();
    for packet in packets {
        seed.extend([0x10, u8::try_from(packet.len()).expect("it is short")]);
        seed.extend(packet);
    }
    vec![seed]
}

fn ring(data: &[u8]) -> bool {
    simulator::hostile::ring(data);
    true
}

fn services(data: &[u8]) -> bool {
    simulator::hostile::services(data);
    true
}

/// Every input of `ring` and `services` is a valid sequence of decisions.
fn choices() -> Seeds {
    vec![(4..36).collect()]
}
