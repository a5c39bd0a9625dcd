use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use totem::seal::{ClusterKey, Sealer};
use totem::wire::{Packet, Signal};
use totem::{Destination, NodeSet};

use totem::seal::KeyError;

use super::*;
use crate::stack::command::NodeEntry;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("tests use positive ids")
}

/// Loopback address of a node. It differs between concurrent test runs.
fn own_address(id: u8) -> Ipv4Addr {
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 64 | high & 63, low, id)
}

/// Opens nodes on loopback addresses. Each test needs a port of its own.
pub(crate) fn nodes(port: u16, count: u8) -> Vec<Net> {
    (1..=count).map(|id| open(port, count, id, b"secret").expect("the port is free")).collect()
}

fn open(port: u16, count: u8, id: u8, secret: &[u8]) -> Result<Net, NetError> {
    let of: BTreeMap<NodeId, IpAddr> =
        (1..=count).map(|id| (node(u32::from(id)), own_address(id).into())).collect();
    let me = node(u32::from(id));
    let addresses = Addresses::new(me, port, of).expect("valid map");
    let key = ClusterKey::new(secret).expect("not empty");
    Net::open(addresses, Transport::Unicast, Seal::with_cipher(key, 7, me, 1), 1428)
}

async fn next(net: &mut Net) -> Arrival {
    loop {
        if let Some(arrival) = net.next(Instant::ORIGIN) {
            return arrival;
        }
        if !net.fetch(true, Look::Eager, Instant::ORIGIN) {
            net.ready().await;
        }
    }
}

fn packet(from: u32, bytes: &'static [u8]) -> Arrival {
    Arrival::Packet { from: node(from), bytes: Bytes::from_static(bytes) }
}

#[tokio::test]
async fn multicasts_reach_all_peers_and_tokens_a_single_node() {
    let [mut first, mut second, mut third] =
        <[Net; 3]>::try_from(nodes(21_405, 3)).expect("three nodes");
    first.send(Destination::Everyone, b"data");
    first.send(Destination::Node(node(2)), b"token");
    first.send(Destination::Everyone, b"more");
    first.flush();
    let mut seen = [next(&mut second).await, next(&mut second).await, next(&mut second).await];
    seen.sort_by_key(|arrival| format!("{arrival:?}"));
    assert_eq!(seen, [packet(1, b"data"), packet(1, b"more"), packet(1, b"token")]);
    assert_eq!(next(&mut third).await, packet(1, b"data"));
    assert_eq!(next(&mut third).await, packet(1, b"more"));
    assert_eq!(first.sent().packets, 5);
}

#[tokio::test]
async fn an_idle_ring_reads_each_packet_with_one_system_call() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_495, 2)).expect("two nodes");
    for round in 0..100_u8 {
        let before = second.received().calls;
        first.send(Destination::Node(node(2)), &[b'x', round]);
        let mut wakes = 0;
        while !second.fetch(true, Look::Calm, Instant::ORIGIN) {
            second.ready().await;
            wakes += 1;
        }
        assert!(second.next(Instant::ORIGIN).is_some(), "round {round}");
        assert!(!second.fetch(true, Look::Calm, Instant::ORIGIN), "there was only one packet");
        assert!(second.received().calls <= before + wakes, "round {round}: {wakes} wakes");
    }
}

#[tokio::test]
async fn a_wait_ends_with_a_packet_or_a_timeout() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_475, 2)).expect("two nodes");
    let began = std::time::Instant::now();
    second.wait(Duration::from_millis(20));
    assert!(began.elapsed() >= Duration::from_millis(20), "{:?}", began.elapsed());
    for to in [Destination::Everyone, Destination::Node(node(2))] {
        first.send(to, b"here");
        first.flush();
        let began = std::time::Instant::now();
        second.wait(Duration::from_secs(20));
        assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
        assert_eq!(next(&mut second).await, packet(1, b"here"));
    }
}

#[tokio::test]
async fn packets_are_sent_to_changed_addresses() {
    let [mut first, mut second, third] =
        <[Net; 3]>::try_from(nodes(21_465, 3)).expect("three nodes");
    drop(third);
    let of = BTreeMap::from([(node(1), own_address(1).into()), (node(3), own_address(2).into())]);
    let addresses = first.addresses().changed(of, &NodeSet::new()).expect("valid map");
    first.readdress(addresses);
    first.send(Destination::Everyone, b"data");
    first.send(Destination::Node(node(2)), b"lost");
    first.send(Destination::Node(node(3)), b"token");
    let mut seen = [next(&mut second).await, next(&mut second).await];
    seen.sort_by_key(|arrival| format!("{arrival:?}"));
    assert_eq!(seen, [packet(1, b"data"), packet(1, b"token")]);
    assert_eq!(first.sent().packets, 2);
}

#[tokio::test]
async fn a_key_rotation_loses_no_packets_in_flight() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_535, 2)).expect("two nodes");
    let new = ClusterKey::new(b"new").expect("not empty");
    let both = NodeSet::from([node(1), node(2)]);
    let old = first.keys().current().clone();
    for net in [&mut first, &mut second] {
        assert_eq!(net.apply_configured_keys(&new, None), Err(KeyError::Unknown));
        net.apply_configured_keys(&old, Some(new.clone())).expect("another key");
    }
    first.send(Destination::Node(node(2)), b"old");
    first.apply_configured_keys(&new, None).expect("the next key");
    first.send(Destination::Node(node(2)), b"new");
    assert_eq!(next(&mut second).await, packet(1, b"old"));
    assert_eq!(next(&mut second).await, packet(1, b"new"));
    assert_eq!(second.keys().current(), &new);
    second.send(Destination::Node(node(1)), b"answer");
    assert_eq!(next(&mut first).await, packet(2, b"answer"));
    for net in [&mut first, &mut second] {
        net.retire_key(&both);
        assert_eq!(net.keys().old(), None);
    }
}

#[tokio::test]
async fn the_preferred_socket_is_read_first() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_415, 2)).expect("two nodes");
    for token_first in [false, true] {
        first.send(Destination::Everyone, b"data");
        first.send(Destination::Node(node(2)), b"token");
        while !second.fetch(token_first, Look::Eager, Instant::ORIGIN) {
            second.ready().await;
        }
        let expected = if token_first { packet(1, b"token") } else { packet(1, b"data") };
        assert_eq!(second.next(Instant::ORIGIN), Some(expected));
        next(&mut second).await;
    }
}

#[tokio::test]
async fn a_port_in_use_is_reported_to_a_second_daemon() {
    let nodes = nodes(21_425, 1);
    let error = open(21_425, 1, 1, b"secret").expect_err("the port is taken");
    assert_eq!(
        error.to_string(),
        format!(
            "UDP port 21424 of {} is in use: another program, or another clusterd, has it",
            own_address(1)
        )
    );
    drop(nodes);
    open(21_425, 1, 1, b"secret").expect("the port is free immediately");
}

#[tokio::test]
async fn an_address_of_another_host_is_refused_by_name() {
    let me = node(1);
    let of = BTreeMap::from([(me, Ipv4Addr::new(192, 0, 2, 1).into())]);
    let key = ClusterKey::new(b"secret").expect("not empty");
    let seal = Seal::with_cipher(key, 7, me, 1);
    let addresses = Addresses::new(me, 21_435, of).expect("valid map");
    let error = Net::open(addresses, Transport::Unicast, seal, 1428).expect_err(
        "an address of \
                                                                                 another host",
    );
    assert!(error.to_string().contains("192.0.2.1"), "{error}");
}

#[tokio::test]
async fn a_closed_port_is_reported_as_refused() {
    let [mut first, second] = <[Net; 2]>::try_from(nodes(21_445, 2)).expect("two nodes");
    drop(second);
    first.send(Destination::Node(node(2)), b"token");
    assert_eq!(next(&mut first).await, Arrival::Refused(node(2)));
}

/// Reads one packet and expects that it is rejected.
async fn refuses(net: &mut Net) {
    while !net.fetch(true, Look::Eager, Instant::ORIGIN) {
        net.ready().await;
    }
    assert_eq!(net.next(Instant::ORIGIN), None);
}

#[tokio::test]
async fn a_node_restored_from_a_snapshot_recovers_with_a_new_epoch() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_485, 2)).expect("two nodes");
    for _ in 0..50 {
        second.send(Destination::Node(node(1)), b"before");
        assert_eq!(next(&mut first).await, packet(2, b"before"));
    }
    drop(second);
    // The same epoch again, so the packets have counters that were used before.
    let mut second = open(21_485, 2, 2, b"secret").expect("the port is free");
    second.send(Destination::Node(node(1)), b"after");
    refuses(&mut first).await;
    let Arrival::Packet { bytes: question, .. } = next(&mut second).await else { panic!() };
    // Answers the challenge as the ring does.
    let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(&question) else { panic!() };
    second.send(Destination::Node(node(1)), &Packet::Signal(Signal::Answer(nonce)).encode());
    refuses(&mut first).await;
    let told = PathEvent::Identity {
        node: node(2),
        at: own_address(2).into(),
        trouble: identity::IdentityProblem::Behind,
    };
    assert_eq!((first.next_event(), first.next_event()), (Some(told), None));
    let Arrival::Outdated(above) = next(&mut second).await else { panic!() };
    second.set_epoch(totem::seal::epoch::next(above, 5).expect("the epoch limit is far away"));
    second.send(Destination::Node(node(1)), b"after");
    assert_eq!(next(&mut first).await, packet(2, b"after"));
}

#[tokio::test]
async fn invalid_and_foreign_packets_are_counted_and_dropped() {
    let [mut first, mut second] = <[Net; 2]>::try_from(nodes(21_455, 2)).expect("two nodes");
    let stranger = loopback_socket();
    let to = SocketAddr::new(own_address(2).into(), 21_454);
    let key = ClusterKey::new(b"another").expect("not empty");
    let mut forged = bytes::BytesMut::new();
    Sealer::new(&key, 7, node(1), 1).seal(b"token", &mut forged).expect("small");
    for bytes in [&b"short"[..], &forged, &[0; 100]] {
        stranger.send_to(bytes, to).expect("loopback accepts packets");
    }
    first.send(Destination::Node(node(2)), b"token");
    assert_eq!(next(&mut second).await, packet(1, b"token"));
    let refused = second.refused();
    assert_eq!(refused.truncated + refused.not_ours + refused.unknown_key, 3, "{refused:?}");
}

fn loopback_socket() -> std::net::UdpSocket {
    std::net::UdpSocket::bind("127.0.0.1:0").expect("loopback has free ports")
}

/// Address of a node in a second network. With `far`, an address where the node is not.
fn second_address(id: u8, far: bool) -> IpAddr {
    let [a, b, c, d] = own_address(id).octets();
    Ipv4Addr::new(a, b ^ if far { 32 } else { 16 }, c, d).into()
}

/// Two nodes with two links. On link `dead`, each has a wrong address for the other.
fn doubled(port: u16, dead: usize) -> [Net; 2] {
    [1, 2].map(|me| {
        let of = |second: bool, link: usize| -> BTreeMap<NodeId, IpAddr> {
            let at = |id: u8| match (second, id != me && link == dead) {
                (false, false) => own_address(id).into(),
                (true, false) => second_address(id, false),
                (_, true) => second_address(id, true),
            };
            [1, 2].map(|id| (node(u32::from(id)), at(id))).into()
        };
        let key = ClusterKey::new(b"secret").expect("not empty");
        let own = node(u32::from(me));
        let addresses = |link| Addresses::new(own, port, of(link == 1, link)).expect("valid map");
        let seal = Seal::with_cipher(key, 7, own, 1);
        let mut net = Net::open(addresses(0), Transport::Unicast, seal, 1428).expect(
            "the port is \
                                                                                      free",
        );
        let config = LinkConfig { addresses: addresses(1), transport: Transport::Unicast };
        net.follow(vec![config], &NodeSet::new());
        net
    })
}

#[tokio::test]
async fn packets_sent_on_two_links_are_delivered_once() {
    let [mut first, mut second] = doubled(21_545, 9);
    for packet_of in [b"one", b"two"] {
        first.send(Destination::Node(node(2)), packet_of);
        assert_eq!(next(&mut second).await, packet(1, packet_of));
    }
    assert_eq!(first.sent().packets, 4);
    first.send(Destination::Node(node(2)), b"end");
    assert_eq!(next(&mut second).await, packet(1, b"end"));
    assert!(second.refused().redundant >= 2, "{:?}", second.refused());
    assert_eq!((second.next_event(), second.refused().replayed), (None, 0));
}

#[tokio::test]
async fn a_dead_link_causes_neither_loss_nor_a_report_of_a_dead_node() {
    for (port, dead) in [(21_505, 0), (21_515, 1)] {
        let [mut first, mut second] = doubled(port, dead);
        first.send(Destination::Everyone, b"data");
        first.send(Destination::Node(node(2)), b"token");
        let mut seen = [next(&mut second).await, next(&mut second).await];
        seen.sort_by_key(|arrival| format!("{arrival:?}"));
        assert_eq!(seen, [packet(1, b"data"), packet(1, b"token")]);
        second.send(Destination::Node(node(1)), b"back");
        assert_eq!(next(&mut first).await, packet(2, b"back"), "no ICMP error is reported");
        drop(second);
        for _ in 0..2 {
            first.send(Destination::Node(node(2)), b"token");
        }
        assert_eq!(
            next(&mut first).await,
            Arrival::Refused(node(2)),
            "the ports are closed on \
                                                                       both links"
        );
    }
}

#[tokio::test]
async fn links_are_added_and_removed_at_run_time() {
    let [mut first, mut second] = doubled(21_525, 0);
    first.follow(Vec::new(), &NodeSet::new());
    first.send(Destination::Node(node(2)), b"lost");
    let own = second_address(1, false);
    let of = BTreeMap::from([(node(1), own), (node(2), second_address(2, false))]);
    let addresses = Addresses::new(node(1), 21_525, of).expect("valid map");
    let config = LinkConfig { addresses, transport: Transport::Unicast };
    first.follow(vec![config.clone()], &NodeSet::new());
    first.send(Destination::Node(node(2)), b"here");
    assert_eq!(next(&mut second).await, packet(1, b"here"));
    // Following the same configuration again does not reopen the sockets.
    first.follow(vec![config], &NodeSet::new());
    first.send(Destination::Node(node(2)), b"here");
    assert_eq!(next(&mut second).await, packet(1, b"here"));
}

#[test]
fn a_rate_limited_log_line_contains_the_number_of_events() {
    let mut limit = Limiter::default();
    let at = |millis| Instant::ORIGIN + Duration::from_millis(millis);
    assert_eq!(limit.pass(at(1), 1), Some(1));
    assert_eq!(limit.pass(at(2), 3), None);
    assert_eq!(limit.pass(at(900), 1), None);
    assert_eq!(limit.pass(at(1001), 1), Some(5));
}

#[tokio::test]
async fn a_voter_with_a_port_does_not_get_the_source_address_of_its_packets() {
    let of = BTreeMap::from([(node(1), own_address(1).into())]);
    let ports = BTreeMap::from([(node(1), Some(21_705)), (node(2), Some(21_707))]);
    let addresses = Addresses::with_node_ports(node(1), 5405, of, ports).expect("valid map");
    let seal = Seal::with_cipher(ClusterKey::new(b"secret").expect("not empty"), 7, node(1), 1);
    let mut net = Net::open(addresses, Transport::Unicast, seal, 1428).expect("the port is free");
    let translated = IpAddr::from(own_address(9));
    for id in [2, 3] {
        net.locate(0, node(id), Some((translated, 21_709).into()));
    }
    assert_eq!([2, 3].map(|id| net.addresses().of(node(id))), [None, Some(translated)]);
    assert!(net.take_refused_nodes().contains(&node(2)));
}

#[tokio::test]
async fn a_voter_with_a_port_never_shares_its_address() {
    let at = |id: u8| IpAddr::from(own_address(id));
    let of = (1..=3).map(|id| (node(id.into()), at(id))).collect();
    let ports = (1..=3).map(|id| (node(id), Some(21_715))).collect();
    let addresses = Addresses::with_node_ports(node(1), 5405, of, ports).expect("valid map");
    let seal = Seal::with_cipher(ClusterKey::new(b"secret").expect("not empty"), 7, node(1), 1);
    let mut net = Net::open(addresses, Transport::Unicast, seal, 1428).expect("the port is free");
    net.named(0, node(2), &[at(3)]);
    assert_eq!(net.addresses().of(node(2)), Some(at(2)));
    net.forget_address(0, node(3));
    net.named(0, node(2), &[at(3)]);
    assert_eq!([2, 3].map(|id| net.addresses().of(node(id))), [Some(at(3)), None]);

    // A silent node that is not configured gives way.
    let mut addresses = net.addresses().clone();
    addresses.learn(node(4), at(4));
    addresses.learn_port(node(4), 21_714);
    net.readdress(addresses);
    assert!(net.make_room(0, node(3), at(4)) && net.addresses().of(node(4)).is_none());
}

#[tokio::test]
async fn the_address_of_a_proposed_node_is_admitted_for_a_limited_time() {
    let secret = confdb::cluster::identity::name_key("shop");
    let mut net = open(21_471, 2, 1, &secret).expect("the port is free");
    net.set_cluster("shop", 7, false);
    let (key, mut sealed) = (ClusterKey::new(&secret).expect("not empty"), bytes::BytesMut::new());
    Seal::new(key, 7, node(3), 1).seal(b"data", &mut sealed).expect("it is short");
    let (address, end) = (IpAddr::from(own_address(3)), Instant::from_nanos(600));
    assert!(!net.admits(Instant::ORIGIN, &sealed, Some(address)));
    let (id, name) = (node(3), "three".to_owned());
    let entry = NodeEntry { id, name, votes: 1, addresses: vec![address] };
    net.expect_nodes(&[entry], end);
    assert!(net.admits(Instant::from_nanos(599), &sealed, Some(address)));
    assert!(!net.admits(end, &sealed, Some(address)));
}
