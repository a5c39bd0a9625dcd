//! Nodes with ports and bind addresses: on one loopback address, and in containers behind NAT. The
//! containers need root.
#![cfg(test)]

#[path = "namespace/thread.rs"]
mod namespace;

#[path = "founding/operator.rs"]
mod founding;

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use self::founding::found;
use clusterd::{Builder, Error, Map, Node, Wait};
use lab::{Lab, Setup, TIMEOUT};
use tokio::sync::oneshot;
use tokio::time::timeout;

const KEY: &str = "the key of these tests";

/// Size of a state whose transfer on the ring would be noticed, bytes.
const STATE: usize = 400_000;

/// The id of a guest.
const GUEST: u32 = 100;

async fn limited<T>(work: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, work).await.expect("no result in time")
}

fn builder(voters: &[impl AsRef<str>]) -> Builder {
    let voters = (1..).zip(voters.iter().map(AsRef::as_ref));
    Node::builder("tests", KEY).failure_timeout(Duration::from_secs(3)).voters(voters)
}

/// A loopback address that no other test uses.
fn loopback(test: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 200 + test)
}

async fn start(builder: Builder, id: u32) -> (Node, Map<u32, String>) {
    let node = if id == GUEST { builder.start_guest(id).await } else { builder.start(id).await };
    let node = node.unwrap();
    let map = node.map("words").await.unwrap();
    (node, map)
}

/// Repeats a write that a loaded machine has delayed.
async fn put(map: &Map<u32, String>, value: &str) {
    limited(async { while map.put(1, value.to_owned()).await.is_err() {} }).await;
}

async fn expect(map: &Map<u32, String>, value: &str) {
    let read = async {
        loop {
            if let Ok(entry) = map.get(&1).await {
                return entry.is_some_and(|entry| entry.value == value);
            }
        }
    };
    assert!(limited(read).await);
}

async fn until_members(node: &Node, count: usize) {
    let mut views = node.views();
    limited(async { while views.next().await.unwrap().members.len() != count {} }).await;
}

fn assert_plain(text: &str) {
    let words = "cman ccs clm config_version cluster.conf clusternode nodeid corosync processor";
    for word in words.split(' ').chain(["config version", "config entry", "resolves to localhost"])
    {
        assert!(!text.to_lowercase().contains(word), "{word} in:\n{text}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn voters_share_one_address_and_log_no_word_of_cman() {
    let (dir, log) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    // With a single subscriber, `tracing` disables a line that another thread reaches first.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(log.reopen().unwrap()));
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    let voters = [7001, 7003, 7005, 7007].map(|port| format!("{}:{port}", loopback(1)));
    found(&dir.path().join("1"));
    let durable = |id: u32| builder(&voters[..3]).state_dir(dir.path().join(id.to_string()));
    let (first, second) = (start(durable(1), 1).await, start(durable(2), 2).await);
    let third = start(builder(&voters[..3]), 3).await;
    put(&first.1, "tea").await;
    limited(async { while first.0.add_voter(4, &voters[3]).await.is_err() {} }).await;
    let fourth = start(builder(&voters), 4).await;
    expect(&fourth.1, "tea").await;
    limited(fourth.0.ready()).await.unwrap();
    for result in [first.0.remove_voter(2).await, first.0.add_voter(0, "zero").await] {
        assert_plain(&result.unwrap_err().to_string());
    }

    // Each node is alone with node 4 once, so that no other node can relay for a wrong port.
    // Node 2 has that port in its directory. Node 3 starts without knowing it.
    limited(second.0.leave()).await;
    limited(third.0.leave()).await;
    until_members(&first.0, 2).await;
    let second = start(durable(2), 2).await;
    limited(second.0.ready()).await.unwrap();
    limited(first.0.leave()).await;
    until_members(&second.0, 2).await;
    let first = start(durable(1), 1).await;
    let third = start(builder(&voters[..3]), 3).await;
    expect(&third.1, "tea").await;
    until_members(&third.0, 4).await;
    let view = third.0.views().next().await.unwrap();
    assert!(view.members.iter().map(|member| &member.name).eq(&voters), "{view:?}");
    limited(first.0.leave()).await;
    limited(second.0.leave()).await;
    until_members(&third.0, 2).await;
    let log = std::fs::read_to_string(log.path()).unwrap();
    assert!(log.contains("now using version 2 of the voters"), "{log}");
    assert_plain(&log);
}

#[tokio::test]
async fn mistakes_in_the_bind_address_are_named() {
    let error = async |builder: Builder| limited(builder.start(1)).await.unwrap_err();
    let foreign = || builder(&["192.0.2.1:7001"]);
    let is_invalid = |error, part| matches!(error, Error::Invalid(why) if why.contains(part));
    assert!(error(foreign()).await.to_string().ends_with("Builder::bind"));
    assert!(is_invalid(error(foreign().bind((Ipv6Addr::LOCALHOST, 0))).await, "both IPv6"));
    assert!(is_invalid(error(foreign().bind((Ipv4Addr::LOCALHOST, 1))).await, "port below"));
}

#[tokio::test]
async fn names_that_resolve_to_unusable_addresses_are_invalid_settings() {
    let mixed = || builder(&["localhost:7001", "192.0.2.1:7001"]);
    for (builder, remedy) in [
        (mixed(), "loopback"),
        (mixed().bind((Ipv4Addr::LOCALHOST, 0)), "loopback"),
        (builder(&["localhost:7001", "127.0.0.1:7002"]), "ports that differ by at least 2"),
        (builder(&["127.0.0.1:7001", "[::1]:7001"]), "family"),
    ] {
        let error = limited(builder.start(1)).await.unwrap_err();
        assert!(matches!(&error, Error::Invalid(why) if why.contains(remedy)), "{error:?}");
        assert_plain(&error.to_string());
    }
}

fn shell(lab: &Lab, host: usize, line: &str) -> String {
    let ran = lab.run(host, &format!("set -e; PATH=$PATH:/usr/sbin:/sbin; {line}"));
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    ran.stdout
}

/// Makes a host a router that counts UDP for itself, and TCP that it forwards. Packets from its
/// containers get random ports, and this source address if they leave the host.
fn make_router(lab: &Lab, host: usize, source: &str) {
    let rules = format!(
        "table ip nat {{
            counter stray {{}}
            counter transfers {{}}
            counter streams {{}}
            chain published {{ type nat hook prerouting priority -100; }}
            chain outgoing {{
                type nat hook postrouting priority 100;
                ip saddr 172.17.0.0/16 oifname eth0 snat to {source} random
                ip saddr 172.17.0.0/16 masquerade random
            }}
            chain own {{
                type filter hook input priority 0;
                meta l4proto udp counter name stray
            }}
            chain passing {{
                type filter hook forward priority 0;
                tcp sport 5405 counter name transfers
                meta l4proto tcp counter name streams
            }}
        }}"
    );
    shell(lab, host, "echo 1 >/proc/sys/net/ipv4/ip_forward");
    shell(lab, host, &format!("ip address replace {source}/24 dev eth0; nft '{rules}'"));
}

/// Moves a host behind a router, and publishes its default ports there as `port`, as Docker does.
fn make_container(lab: &Lab, host: usize, router: usize, port: u16) {
    let (inner, space) = (format!("172.17.{host}"), lab.network(host));
    let publish = |protocol, outer, own| {
        let to = format!("ip daddr 192.168.10.{} {protocol} dport {outer}", 11 + router);
        let rule = format!("{to} dnat to {inner}.2:{own}");
        shell(lab, router, &format!("nft add rule nat published {rule}"));
    };
    let link = format!("ip link add c{host} type veth peer name inner netns {}", space.display());
    shell(lab, router, &format!("{link}; ip address add {inner}.1/24 dev c{host}"));
    shell(lab, router, &format!("ip link set c{host} up"));
    shell(lab, host, &format!("ip link delete eth0; ip address add {inner}.2/24 dev inner"));
    shell(lab, host, &format!("ip link set inner up; ip route add default via {inner}.1"));
    publish("udp", port, 5405);
    publish("udp", port - 1, 5404);
    publish("tcp", port, 5405);
}

fn counted_bytes(lab: &Lab, router: usize, counter: &str) -> usize {
    let text = shell(lab, router, &format!("nft list counter nat {counter}"));
    text.split_whitespace().skip_while(|it| *it != "bytes").nth(1).unwrap().parse().unwrap()
}

/// A node on a thread in the network namespace of a host. Dropping it ends the thread.
struct Contained {
    node: Node,
    map: Map<u32, String>,
    _stop: oneshot::Sender<()>,
}

async fn start_in(lab: &Lab, host: usize, builder: Builder, id: u32) -> Contained {
    let ((node, map), _stop) = namespace::run_in(lab, host, move || start(builder, id)).await;
    Contained { node, map, _stop }
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "root"]
    async fn a_removed_host_cannot_take_the_place_of_the_next_voter_with_its_id() {
        let voters = [2, 3, 4].map(loopback);
        let first = start(builder(&voters), 1).await;
        let (_second, third) = (start(builder(&voters), 2).await, start(builder(&voters), 3).await);
        put(&first.1, "tea").await;
        limited(third.0.leave()).await;
        limited(async { while first.0.remove_voter(3).await.is_err() {} }).await;
        limited(async { while first.0.add_voter(3, &loopback(5)).await.is_err() {} }).await;

        let (returned, map) = start(builder(&voters), 3).await;
        assert_eq!(limited(map.get(&1)).await, Err(Error::Unavailable(Wait::Majority)));
        limited(returned.leave()).await;
        let successor = start(builder(&[2, 3, 5].map(loopback)), 3).await;
        expect(&successor.1, "tea").await;
    }

    /// Only one voter admits guests at a time. The second one has another port for the replicas,
    /// and the guest knows the fourth one only from the view.
    #[tokio::test]
    #[ignore = "root"]
    async fn a_guest_uses_each_of_the_voters_that_share_one_address() {
        let voters = [7001, 7003, 7005, 7007].map(|port| format!("{}:{port}", loopback(6)));
        let voter = async |id, admits_guests| {
            let builder = builder(&voters).transfer_port(if id == 2 { 7010 } else { 0 });
            start(if admits_guests { builder.admit_guests() } else { builder }, id).await
        };
        let mut nodes = Vec::new();
        for id in 1..=4 {
            nodes.push(voter(id, id == 1).await);
        }
        let guest = start(builder(&voters[..3]), GUEST).await;
        // The list of voters arrives on another connection than the map, which may come later.
        let mut views = guest.0.views();
        limited(async { while views.next().await.unwrap().voters.len() != 4 {} }).await;
        for id in 1..=4 {
            put(&guest.1, &id.to_string()).await;
            expect(&nodes[1].1, &id.to_string()).await;
            for restarted in (id..=id + 1).filter(|_| id < 4) {
                for (node, _) in &nodes {
                    limited(node.ready()).await.unwrap();
                }
                let index = usize::try_from(restarted - 1).unwrap();
                limited(nodes.remove(index).0.leave()).await;
                nodes.insert(index, voter(restarted, restarted > id).await);
            }
        }
    }

    /// Two containers share a host. The packets of the third one leave from another address than
    /// the one that it is published at, and the fourth node is not behind NAT.
    #[tokio::test]
    #[ignore = "root"]
    async fn containers_behind_nat_order_transfer_and_serve_a_guest_over_tcp() {
        let lab = Lab::new(&Setup::new("", 6));
        make_router(&lab, 0, "192.168.10.11");
        make_router(&lab, 1, "192.168.10.99");
        for (host, router, port) in [(3, 0, 7001), (4, 0, 7003), (5, 1, 7001)] {
            make_container(&lab, host, router, port);
        }
        let voters =
            ["192.168.10.11:7001", "192.168.10.11:7003", "192.168.10.12:7001", "192.168.10.13"];
        let bound = |voters, address: [u8; 4]| builder(voters).bind((address, 5405)).admit_guests();
        let first = start_in(&lab, 3, bound(&voters[..3], [0; 4]), 1).await;
        let second = start_in(&lab, 4, bound(&voters[..3], [172, 17, 4, 2]), 2).await;
        let third = start_in(&lab, 5, bound(&voters[..3], [0; 4]), 3).await;
        let value = "x".repeat(STATE);
        put(&first.map, &value).await;
        for other in [&second, &third] {
            expect(&other.map, &value).await;
        }

        let counted = |name| counted_bytes(&lab, 0, name) + counted_bytes(&lab, 1, name);
        let is_direct = async || {
            let before = counted("streams");
            put(&first.map, &value).await;
            [&first, &second, &third].iter().all(|it| it.map.status().sequencer.is_some())
                && counted("streams") - before >= STATE
        };
        limited(async { while !is_direct().await {} }).await;

        let transferred = || counted("transfers");
        let before = transferred();
        limited(async { while first.node.add_voter(4, voters[3]).await.is_err() {} }).await;
        let fourth = start_in(&lab, 2, builder(&voters), 4).await;
        expect(&fourth.map, &value).await;
        assert!(transferred() - before >= STATE, "the state has travelled on the ring");
        limited(fourth.node.ready()).await.unwrap();

        drop(second);
        until_members(&third.node, 3).await;
        put(&third.map, "tea").await;
        let second = start_in(&lab, 4, bound(&voters, [0; 4]), 2).await;
        expect(&second.map, "tea").await;
        until_members(&fourth.node, 4).await;
        expect(&start_in(&lab, 2, builder(&voters[..3]), GUEST).await.map, "tea").await;
        assert_eq!([0, 1].map(|router| counted_bytes(&lab, router, "stray")), [0, 0]);
    }
}
