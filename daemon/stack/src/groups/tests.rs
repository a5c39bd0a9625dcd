use std::time::Duration;

use totem::{Cause, Change, Lane, RingSeq};

use super::super::wire::split;
use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn set(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

fn at(id: u32, pid: u32) -> Address {
    Address { node: node(id), pid }
}

fn message_from(from: u32, body: Bytes) -> ServiceMessage {
    ServiceMessage { from: node(from), guarantee: Guarantee::Agreed, body }
}

fn group() -> Bytes {
    Bytes::from_static(b"g")
}

/// The group services of several nodes, connected by rings without message loss.
struct Cluster {
    nodes: BTreeMap<u32, (Groups, Outbox)>,
    /// Notifications received by each session.
    notices: BTreeMap<(u32, u64), Vec<GroupNotice>>,
    replies: Vec<(RequestId, Reply)>,
    seq: u64,
}

impl Cluster {
    fn new(ids: &[u32]) -> Self {
        let groups = |id| (Groups::new(node(id), Plant::default()), Outbox::default());
        let nodes = ids.iter().map(|&id| (id, groups(id))).collect();
        Self { nodes, notices: BTreeMap::new(), replies: Vec::new(), seq: 0 }
    }

    fn configuration(&self, kind: Kind, members: &[u32]) -> Configuration {
        let ring = RingId { seq: RingSeq::new(self.seq), representative: node(members[0]) };
        let change = Change {
            cause: Cause::Started,
            evidence: [].into(),
            gather: Duration::ZERO,
            commit: Duration::ZERO,
            recovery: Duration::ZERO,
        };
        let (joined, left) = (NodeSet::new(), NodeSet::new());
        let members = set(members);
        Configuration { kind, ring, previous: None, members, joined, left, change }
    }

    /// Installs a new ring. Each of `sides` is a set of nodes that come from the same previous
    /// ring.
    fn install(&mut self, sides: &[&[u32]]) -> Vec<u32> {
        self.seq += 4;
        let mut all = sides.concat();
        all.sort_unstable();
        for &side in sides {
            let before = self.configuration(Kind::Transitional, side);
            let after = self.configuration(Kind::Regular, &all);
            for id in side {
                let (groups, _) = self.nodes.get_mut(id).expect("a known node");
                groups.on_configuration(&before);
                groups.on_configuration(&after);
            }
        }
        self.collect();
        all
    }

    /// Installs a new ring and completes the exchange of members.
    fn ring(&mut self, sides: &[&[u32]]) {
        let all = self.install(sides);
        let lists = all.iter().map(|&id| {
            let pieces = self.nodes[&id].0.list().into_iter().map(Bytes::from);
            ((ServiceId::Groups, node(id)), pieces.collect::<Vec<_>>())
        });
        let states = States { members: set(&all), received: lists.collect(), ..States::default() };
        for id in &all {
            let (groups, outbox) = self.nodes.get_mut(id).expect("a known node");
            groups.on_lists(set(&all), &states, outbox);
        }
        self.collect();
    }

    /// Delivers all pending messages to the nodes of this ring.
    fn settle(&mut self, ring: &[u32]) {
        for from in ring {
            while let Some(sent) =
                self.nodes.get_mut(from).expect("a known node").1.next_message(Lane::Data)
            {
                self.deliver(ring, *from, &sent.message);
            }
        }
    }

    fn deliver(&mut self, ring: &[u32], from: u32, message: &Bytes) {
        for id in ring {
            let (_, _, body) = split(message.clone()).expect("well-formed");
            let (groups, outbox) = self.nodes.get_mut(id).expect("a known node");
            groups.handle_message(message_from(from, body), outbox).expect("readable");
        }
        self.collect();
    }

    fn collect(&mut self) {
        for (&id, (_, outbox)) in &mut self.nodes {
            while let Some(effect) = outbox.poll() {
                if let Effect::NotifyAll { to, notice: Notice::Group(notice) } = effect {
                    for session in to.iter() {
                        self.notices.entry((id, session.0)).or_default().push(notice.clone());
                    }
                } else if let Effect::Reply { to, reply } = effect {
                    self.replies.push((to, reply));
                } else {
                    panic!("{effect:?}");
                }
            }
        }
    }

    fn join(&mut self, id: u32, session: u64, pid: u32) -> Reply {
        let (groups, outbox) = self.nodes.get_mut(&id).expect("a known node");
        groups.join(
            SessionId(session),
            Local::joining(SessionId(session), group(), pid, false),
            outbox,
        )
    }

    fn joined(&mut self, id: u32, session: u64, pid: u32, ring: &[u32]) {
        assert!(matches!(self.join(id, session, pid), Reply::JoinedGroup(_)));
        self.settle(ring);
    }

    fn remove_session(&mut self, id: u32, session: u64) {
        let (groups, outbox) = self.nodes.get_mut(&id).expect("a known node");
        groups.remove_session(SessionId(session), outbox);
    }

    fn send_part(&mut self, id: u32, session: u64, part: Part, ring: &[u32]) {
        let (session, payload) = (SessionId(session), Bytes::from_static(b"hi"));
        let message = Message::Multicast { session, part, payload }.encode();
        if part == Part::Last {
            let groups = &mut self.nodes.get_mut(&id).expect("a known node").0;
            groups.sent(RequestId { session, number: 1 });
        }
        self.deliver(ring, id, &message.into());
    }

    fn notices(&mut self, id: u32, session: u64) -> Vec<GroupNotice> {
        self.notices.remove(&(id, session)).unwrap_or_default()
    }

    /// Views that this session received: members, joined, left.
    fn views(&mut self, id: u32, session: u64) -> Vec<Changes> {
        let view = |notice: GroupNotice| match notice {
            GroupNotice::View(GroupView { members, joined, left, .. }) => (members, joined, left),
            GroupNotice::Message { .. } | GroupNotice::Ring(_) => panic!("{notice:?}"),
        };
        self.notices(id, session).into_iter().map(view).collect()
    }
}

type Changes = (Vec<Address>, Vec<(Address, GroupReason)>, Vec<(Address, GroupReason)>);

const ALL: &[u32] = &[1, 2, 3];

/// Three nodes. Sessions 7 on the first two of them are members, with process ids 10 and 20.
fn two_members() -> Cluster {
    let mut cluster = Cluster::new(ALL);
    cluster.ring(&[&[1], &[2], &[3]]);
    cluster.joined(1, 7, 10, ALL);
    cluster.joined(2, 7, 20, ALL);
    cluster.notices.clear();
    cluster
}

#[test]
fn the_first_view_of_a_joining_member_contains_itself() {
    let mut cluster = Cluster::new(ALL);
    cluster.ring(&[&[1], &[2], &[3]]);
    cluster.joined(2, 7, 20, ALL);
    cluster.joined(1, 7, 10, ALL);
    let came = vec![(at(1, 10), GroupReason::Join)];
    let both = (vec![at(1, 10), at(2, 20)], came, vec![]);
    assert_eq!(cluster.views(1, 7), std::slice::from_ref(&both));
    let first = (vec![at(2, 20)], vec![(at(2, 20), GroupReason::Join)], vec![]);
    assert_eq!(cluster.views(2, 7), [first, both]);
}

#[test]
fn a_leaving_member_gets_a_final_view_and_can_rejoin() {
    let mut cluster = two_members();
    let (groups, outbox) = cluster.nodes.get_mut(&1).expect("a known node");
    assert_eq!(groups.leave(SessionId(7), outbox), Reply::Done);
    assert_eq!(groups.leave(SessionId(7), outbox), Reply::Refused(Refusal::NotInGroup));
    assert_eq!(cluster.join(1, 7, 10), Reply::Refused(Refusal::TryAgain));
    assert_eq!(cluster.join(1, 8, 10), Reply::Refused(Refusal::TryAgain));
    cluster.settle(ALL);
    let gone = (vec![at(2, 20)], vec![], vec![(at(1, 10), GroupReason::Leave)]);
    assert_eq!(cluster.views(1, 7), std::slice::from_ref(&gone));
    assert_eq!(cluster.views(2, 7), [gone]);
    cluster.joined(1, 7, 10, ALL);
    assert_eq!(cluster.views(1, 7).len(), 1);
}

#[test]
fn a_process_can_join_a_group_only_once_per_node() {
    let mut cluster = two_members();
    for (session, pid) in [(7, 10), (7, 11), (8, 10)] {
        let refused = cluster.join(1, session, pid);
        assert_eq!(refused, Reply::Refused(Refusal::AlreadyMember), "{session} {pid}");
    }
    cluster.joined(1, 8, 11, ALL);
    cluster.joined(3, 8, 10, ALL);
    assert_eq!(cluster.views(2, 7).len(), 2);
}

#[test]
fn a_terminated_client_is_removed_on_all_nodes() {
    let mut cluster = two_members();
    cluster.remove_session(1, 7);
    cluster.settle(ALL);
    let gone = (vec![at(2, 20)], vec![], vec![(at(1, 10), GroupReason::ProcessDown)]);
    assert_eq!(cluster.views(2, 7), [gone]);
    // A client that ends before its join is delivered joins and leaves.
    cluster.join(3, 9, 30);
    cluster.remove_session(3, 9);
    cluster.settle(ALL);
    assert_eq!(cluster.views(2, 7).len(), 2);
    for (groups, _) in cluster.nodes.values() {
        assert_eq!(groups.registry.members(&group()), [at(2, 20)]);
    }
    assert!(cluster.nodes[&1].0.local.is_empty() && cluster.nodes[&3].0.local.is_empty());
}

#[test]
fn partitions_remove_members_and_merges_restore_them() {
    let mut cluster = two_members();
    cluster.ring(&[&[1]]);
    cluster.ring(&[&[2, 3]]);
    let alone = (vec![at(1, 10)], vec![], vec![(at(2, 20), GroupReason::NodeDown)]);
    assert_eq!(cluster.views(1, 7), [alone]);
    cluster.joined(3, 5, 30, &[2, 3]);
    cluster.notices.clear();
    cluster.ring(&[&[1], &[2, 3]]);
    let all = vec![at(1, 10), at(2, 20), at(3, 30)];
    let came = vec![(at(2, 20), GroupReason::NodeUp), (at(3, 30), GroupReason::NodeUp)];
    assert_eq!(cluster.views(1, 7), [(all.clone(), came, vec![])]);
    let came = vec![(at(1, 10), GroupReason::NodeUp)];
    assert_eq!(cluster.views(2, 7), [(all.clone(), came.clone(), vec![])]);
    assert_eq!(cluster.views(3, 5), [(all, came, vec![])]);
}

#[test]
fn a_node_lost_before_the_exchange_adds_no_members() {
    let mut cluster = two_members();
    cluster.ring(&[&[1]]);
    cluster.notices.clear();
    // The other two nodes join the ring, one of them has a member, and both are lost before the
    // exchange.
    cluster.install(&[&[1], &[2, 3]]);
    cluster.ring(&[&[1]]);
    assert_eq!(cluster.views(1, 7), []);
    assert_eq!(cluster.nodes[&1].0.registry.members(&group()), [at(1, 10)]);
}

#[test]
fn a_member_missing_in_the_list_of_its_node_is_removed() {
    let mut cluster = two_members();
    cluster.install(&[ALL]);
    let states = States { members: set(ALL), ..States::default() };
    let (groups, outbox) = cluster.nodes.get_mut(&1).expect("a known node");
    groups.on_lists(set(ALL), &states, outbox);
    cluster.collect();
    let gone = (vec![at(1, 10)], vec![], vec![(at(2, 20), GroupReason::ProcessDown)]);
    assert_eq!(cluster.views(1, 7), [gone]);
}

#[test]
fn messages_and_joins_of_unknown_members_are_ignored() {
    let mut cluster = two_members();
    cluster.send_part(1, 99, Part::Whole, ALL);
    assert_eq!(cluster.notices(2, 7), []);
    let (groups, outbox) = cluster.nodes.get_mut(&2).expect("a known node");
    groups.on_lists(set(&[2]), &States::default(), outbox);
    cluster.collect();
    cluster.notices.clear();
    // A node of another cluster on the same ring.
    cluster.join(1, 8, 11);
    cluster.settle(ALL);
    assert_eq!(cluster.notices(2, 7), []);
}

#[test]
fn a_fragmented_message_is_aborted_by_a_join() {
    let mut cluster = two_members();
    cluster.send_part(1, 7, Part::First, ALL);
    cluster.send_part(1, 7, Part::Last, ALL);
    assert_eq!(cluster.notices(2, 7).len(), 2);
    cluster.send_part(1, 7, Part::First, ALL);
    cluster.joined(3, 7, 30, ALL);
    cluster.send_part(1, 7, Part::Middle, ALL);
    cluster.send_part(1, 7, Part::Last, ALL);
    assert_eq!(cluster.notices(2, 7).len(), 2);
    assert_eq!(cluster.notices(3, 7).len(), 1);
    let (first, second) = (cluster.replies.remove(0).1, cluster.replies.remove(0).1);
    assert_eq!(first, Reply::Done);
    assert_eq!(second, Reply::Refused(Refusal::Interrupted));
}

#[test]
fn a_ring_notice_follows_the_views_of_that_ring() {
    let mut cluster = two_members();
    cluster.nodes.get_mut(&1).expect("a known node").0.watch(SessionId(7), true);
    cluster.ring(&[&[1]]);
    cluster.ring(&[&[1], &[2, 3]]);
    let notices = cluster.notices(1, 7);
    let kinds: Vec<&str> = notices
        .iter()
        .map(|notice| match notice {
            GroupNotice::View(view) if view.joined.is_empty() => "left",
            GroupNotice::View(_) => "joined",
            GroupNotice::Ring(_) => "ring",
            GroupNotice::Message { .. } => "message",
        })
        .collect();
    assert_eq!(kinds, ["left", "ring", "joined", "ring"]);
    let Some(GroupNotice::Ring(ring)) = notices.last() else { panic!("no ring") };
    assert_eq!((ring.ring.seq.get(), &ring.members), (12, &set(ALL)));
    let (groups, outbox) = cluster.nodes.get_mut(&3).expect("a known node");
    groups.join(SessionId(5), Local::joining(SessionId(5), group(), 30, true), outbox);
    cluster.settle(ALL);
    let notices = cluster.notices(3, 5);
    assert!(matches!(&notices[..], [GroupNotice::View(_), GroupNotice::Ring(it)] if it == ring));
}

#[test]
fn the_list_of_groups_is_paginated() {
    let mut cluster = Cluster::new(&[1]);
    cluster.ring(&[&[1]]);
    let (groups, outbox) = cluster.nodes.get_mut(&1).expect("a known node");
    for session in 0..3000 {
        let name = Bytes::from(format!("{session:0120}"));
        groups.join(SessionId(session), Local::joining(SessionId(session), name, 1, false), outbox);
        let sent = outbox.next_message(Lane::Data).expect("a join");
        let (_, _, body) = split(sent.message).expect("well-formed");
        groups.handle_message(message_from(1, body), outbox).expect("readable");
    }
    let first = groups.all(&Bytes::new());
    assert!(first.more && first.groups.len() < 3000);
    let second = groups.all(&first.groups.last().expect("at least one group").0);
    assert!(!second.more);
    assert_eq!(first.groups.len() + second.groups.len(), 3000);
}
