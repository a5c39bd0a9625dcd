use core::time::Duration;

use bytes::Bytes;

use super::cover::{Reach, choose};
use super::*;
use crate::paths::Port;
use crate::wire::KIND_PATH;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("tests use positive ids")
}

fn set(links: &[usize]) -> LinkSet {
    links.iter().copied().collect()
}

fn reach(answers: &[usize], stable: &[usize]) -> Reach {
    Reach { answers: set(answers), stable: set(stable), direct: set(answers) }
}

/// Node 1 of three, with this number of links.
fn links(count: usize) -> Links {
    let paths = |link: u64| {
        let mut paths = Paths::new(node(1), link, 1428);
        paths.set_nodes(&(1..=3).map(node).collect());
        paths
    };
    let mut links = Links::new(paths(0));
    (1..count).for_each(|link| links.set(link, paths(u64::try_from(link).expect("few"))));
    links
}

fn origin(from: NodeId, port: Port) -> PacketOrigin {
    PacketOrigin { from, source: None, port }
}

/// Runs until the given time. The other nodes answer only on the links in `works`.
fn run(links: &mut Links, works: &[usize], until: Duration) {
    while links.due() <= Instant::ORIGIN + until {
        let now = links.due().max(links.now);
        links.tick(now);
        while let Some(next) = links.poll() {
            let Action::Path(
                link,
                paths::Action::ProbeAll(packet) | paths::Action::Probe(_, _, packet),
            ) = next
            else {
                continue;
            };
            if let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(&packet)
                && works.contains(&link)
            {
                for from in [2, 3].map(node) {
                    let answer = Packet::Signal(Signal::Answer(nonce)).encode();
                    links.receive(now, 0, origin(from, Port::Token), answer);
                }
            }
        }
    }
}

fn frame(place: u8, originator: u8) -> Bytes {
    let mut packet = [0; 40];
    (packet[0], packet[16], packet[20]) = (KIND_FRAME, place, originator);
    Bytes::copy_from_slice(&packet)
}

/// The links for the first copy of a multicast packet.
fn multicast(links: &mut Links, packet: &[u8]) -> LinkSet {
    links.select(Destination::Everyone, packet, Attempt::FIRST)
}

#[test]
fn the_fewest_links_that_reach_everyone_are_chosen() {
    let all = set(&[0, 1, 2]);
    let both = reach(&[0, 1], &[0, 1]);
    assert_eq!(choose(all, [0; MAX_LINKS], &[both, both]), set(&[0]));
    assert_eq!(choose(all, [0; MAX_LINKS], &[both, reach(&[1], &[1])]), set(&[1]));
    assert_eq!(choose(all, [0; MAX_LINKS], &[reach(&[0], &[0]), reach(&[1], &[1])]), set(&[0, 1]));
    assert_eq!(
        choose(all, [0; MAX_LINKS], &[reach(&[0, 2], &[2]), both]),
        set(&[0, 2]),
        "link 0 alone is not stable"
    );
    assert_eq!(
        choose(all, [0; MAX_LINKS], &[both, reach(&[], &[])]),
        set(&[0]),
        "one node is unreachable"
    );
    assert_eq!(choose(all, [0; MAX_LINKS], &[reach(&[], &[])]), all);
    let copied = Reach { direct: set(&[1]), ..both };
    assert_eq!(choose(all, [0; MAX_LINKS], &[both, copied]), set(&[1]));
    let prefers = |links: &[Reach]| choose(all, [1, 5, 9, 0, 0, 0, 0, 0], links);
    assert_eq!(prefers(&[both, both]), set(&[1]), "highest priority of those that work");
    assert_eq!(prefers(&[both, reach(&[0], &[0])]), set(&[0]), "one link for all comes first");
}

#[test]
fn a_single_link_carries_everything() {
    let mut links = links(1);
    for packet in [frame(1, 1), frame(1, 1), Bytes::from_static(&[KIND_JOIN])] {
        assert_eq!(multicast(&mut links, &packet), LinkSet::FIRST);
    }
    assert!(links.refused(0, node(2)));
}

#[test]
fn frames_use_one_link_until_a_loss() {
    let mut links = links(2);
    assert_eq!(multicast(&mut links, &frame(1, 1)), set(&[0, 1]), "no link was probed yet");
    run(&mut links, &[0, 1], Duration::from_secs(5));
    assert_eq!(multicast(&mut links, &frame(2, 1)), set(&[0]));
    let again = links.select(Destination::Everyone, &frame(2, 1), Attempt::after(1));
    assert_eq!(again, set(&[0, 1]), "a retransmission");
    assert_eq!(multicast(&mut links, &frame(3, 1)), set(&[0, 1]), "no link was probed since");
    run(&mut links, &[0, 1], Duration::from_secs(10));
    assert_eq!(multicast(&mut links, &frame(4, 1)), set(&[0]));
    // Another node retransmits a frame of this one.
    links.receive(links.now, 1, origin(node(2), Port::Data), frame(4, 1));
    assert_eq!(multicast(&mut links, &frame(5, 1)), set(&[0, 1]));
}

#[test]
fn a_failed_link_is_damped_after_its_repair() {
    let mut links = links(2);
    run(&mut links, &[0, 1], Duration::from_secs(5));
    run(&mut links, &[1], Duration::from_secs(10));
    assert_eq!(multicast(&mut links, &frame(1, 1)), set(&[1]));
    run(&mut links, &[0, 1], Duration::from_secs(14));
    assert_eq!(multicast(&mut links, &frame(2, 1)), set(&[1]));
    run(&mut links, &[0, 1], Duration::from_secs(20));
    assert_eq!(multicast(&mut links, &frame(3, 1)), set(&[0]));
}

#[test]
fn the_token_follows_frames_or_uses_every_link() {
    let mut links = links(2);
    run(&mut links, &[0, 1], Duration::from_secs(5));
    let token = [KIND_TOKEN];
    assert_eq!(links.select(Destination::Node(node(2)), &token, Attempt::FIRST), set(&[0, 1]));
    multicast(&mut links, &frame(1, 1));
    assert_eq!(links.select(Destination::Node(node(2)), &token, Attempt::FIRST), set(&[0]));
    links.set_time(links.now + Duration::from_millis(2));
    assert_eq!(
        links.select(Destination::Fallback(node(2)), &token, Attempt::after(1)),
        set(&[0, 1]),
        "a retransmission"
    );
    assert_eq!(
        links.select(Destination::Node(node(2)), &token, Attempt::FIRST),
        set(&[0, 1]),
        "without new frames"
    );
}

#[test]
fn a_refused_port_is_ignored_while_another_link_answers() {
    let mut links = links(2);
    run(&mut links, &[0], Duration::from_secs(5));
    assert!(!links.refused(1, node(2)), "the node may not have this link");
    assert!(links.refused(0, node(2)), "the other one never answered");
    run(&mut links, &[0, 1], Duration::from_secs(10));
    assert!(!links.refused(0, node(2)));
    assert!(links.refused(1, node(2)), "now both refuse");
}

#[test]
fn an_answer_is_sent_over_every_link() {
    let mut links = links(2);
    // A padded probe.
    let question = [&[KIND_PATH, 1][..], &7_u64.to_be_bytes(), &[0; 500]].concat();
    links.receive(Instant::ORIGIN, 1, origin(node(2), Port::Token), question.into());
    let answers = std::iter::from_fn(|| links.poll()).filter_map(|action| {
        let Action::Path(link, paths::Action::Probe(_, _, packet)) = action else { return None };
        is_answer(&packet).then_some(link)
    });
    assert_eq!(
        answers.collect::<LinkSet>(),
        set(&[0, 1]),
        "the link may work in one direction only"
    );
}

#[test]
fn a_link_without_an_interface_is_reported_after_a_delay() {
    let mut links = links(2);
    run(&mut links, &[0, 1], Duration::from_secs(5));
    links.open(1, false);
    run(&mut links, &[0], Duration::from_secs(6));
    assert!(links.status(1).all(|path| !path.answers && path.outages == 1));
    assert!(!links.is_dead(1, node(2)), "somebody may just have moved a cable");
    links.open(1, true);
    run(&mut links, &[0, 1], Duration::from_secs(60));
    assert!(links.status(1).all(|path| path.answers) && !links.is_dead(1, node(2)));
    links.open(1, false);
    run(&mut links, &[0], Duration::from_secs(70));
    assert!(links.is_dead(1, node(2)) && !links.is_dead(0, node(2)));
}

/// Each outage lasts for five seconds, which is enough for two probe rounds.
#[test]
fn a_single_short_outage_is_not_reported_and_repeated_ones_are() {
    let mut links = links(2);
    let mut reported = Vec::new();
    let mut at = 5;
    run(&mut links, &[0, 1], Duration::from_secs(at));
    for _ in 0..4 {
        run(&mut links, &[0], Duration::from_secs(at + 5));
        reported.push(links.is_dead(1, node(2)));
        at += 12;
        run(&mut links, &[0, 1], Duration::from_secs(at));
    }
    assert!(!reported[0], "{reported:?}");
    assert!(reported[2..].contains(&true), "{reported:?}");
}

#[test]
fn a_dead_link_is_reported_but_not_a_dead_node() {
    let mut links = links(2);
    run(&mut links, &[0, 1], Duration::from_secs(5));
    run(&mut links, &[], Duration::from_secs(15));
    let told = |links: &Links| -> Vec<(usize, bool)> {
        let told = links.links.iter().enumerate();
        told.map(|(at, link)| (at, link.damping[&node(2)].reported_up)).collect()
    };
    assert_eq!(told(&links), [(0, true), (1, true)]);
    run(&mut links, &[1], Duration::from_secs(25));
    assert_eq!(told(&links), [(0, false), (1, true)]);
    run(&mut links, &[0, 1], Duration::from_secs(35));
    assert_eq!(told(&links), [(0, true), (1, true)]);
}
