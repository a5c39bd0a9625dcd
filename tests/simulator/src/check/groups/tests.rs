use core::time::Duration;

use totem::{Cause, Change, Guarantee, NodeId, RingSeq};

use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn address(pid: u32) -> Address {
    Address { node: node(pid), pid }
}

fn session(pid: u32) -> SessionId {
    SessionId(u64::from(pid))
}

fn ring() -> RingId {
    RingId { seq: RingSeq::new(4), representative: node(1) }
}

fn view(
    members: &[u32],
    joined: &[(u32, GroupReason)],
    left: &[(u32, GroupReason)],
) -> GroupNotice {
    let changes =
        |them: &[(u32, GroupReason)]| them.iter().map(|(it, why)| (address(*it), *why)).collect();
    GroupNotice::View(GroupView {
        group: Bytes::from_static(b"g"),
        members: members.iter().map(|it| address(*it)).collect(),
        joined: changes(joined),
        left: changes(left),
        ring: Some(ring()),
    })
}

fn message(from: u32, number: u32, part: Part) -> GroupNotice {
    GroupNotice::Message {
        from: address(from),
        guarantee: Guarantee::Agreed,
        part,
        payload: programs::payload(number, 5),
        transitional: false,
    }
}

fn configuration(kind: Kind, members: &[u32]) -> Configuration {
    Configuration {
        kind,
        ring: ring(),
        previous: None,
        members: members.iter().map(|it| node(*it)).collect(),
        joined: NodeSet::new(),
        left: NodeSet::new(),
        change: Change {
            cause: Cause::Started,
            evidence: [].into(),
            gather: Duration::ZERO,
            commit: Duration::ZERO,
            recovery: Duration::ZERO,
        },
    }
}

/// A history of two nodes with one program each. Both programs are in the same group, and the index
/// of a node is also its id, and the session and process id of its program.
struct Story(Groups);

impl Story {
    fn new() -> Self {
        let mut story = Self(Groups::default());
        for index in [1, 2] {
            story.good(index, Event::Configuration(&configuration(Kind::Regular, &[1, 2])));
            let members = NodeSet::from([node(1), node(2)]);
            story.good(index, Event::Ring(&RingView { ring: ring(), members }));
            let pid = u32::try_from(index).expect("small");
            let joins = Event::Joins(session(pid), address(pid), Bytes::from_static(b"g"));
            story.good(index, joins);
        }
        story.deliver(1, &view(&[1], &[(1, GroupReason::Join)], &[])).expect("good");
        for pid in [1, 2] {
            story.deliver(pid, &view(&[1, 2], &[(2, GroupReason::Join)], &[])).expect("good");
        }
        story
    }

    fn good(&mut self, index: usize, event: Event<'_>) {
        if let Err(breach) = self.0.judge(index, event) {
            panic!("{}", breach.detail);
        }
    }

    fn deliver(&mut self, pid: u32, notice: &GroupNotice) -> Result<(), String> {
        let index = usize::try_from(pid).expect("small");
        let told = Event::Notified(session(pid), notice);
        self.0.judge(index, told).map_err(|breach| breach.detail)
    }

    fn bad(&mut self, pid: u32, notice: &GroupNotice, what: &str) {
        let detail = self.deliver(pid, notice).expect_err("a breach");
        assert!(detail.contains(what), "{detail}");
    }

    fn send(&mut self, pid: u32, number: u32, part: Part) {
        let index = usize::try_from(pid).expect("small");
        self.good(index, Event::Says(session(pid), number, part));
    }
}

#[test]
fn a_valid_history_is_accepted() {
    let mut story = Story::new();
    story.send(1, 0, Part::Whole);
    story.send(2, 0, Part::First);
    story.send(2, 1, Part::Last);
    for pid in [2, 1] {
        story.deliver(pid, &message(1, 0, Part::Whole)).expect("good");
        story.deliver(pid, &message(2, 0, Part::First)).expect("good");
        story.deliver(pid, &message(2, 1, Part::Last)).expect("good");
    }
    story.good(1, Event::Leaves(session(1)));
    for pid in [1, 2] {
        story.deliver(pid, &view(&[2], &[], &[(1, GroupReason::Leave)])).expect("good");
    }
    let list = vec![(Bytes::from_static(b"g"), vec![address(2)])];
    story.0.judge_end(&[(1, list.clone()), (2, list)]).expect("good");
    let ghost = vec![(Bytes::from_static(b"g"), vec![address(1), address(2)])];
    story.0.judge_end(&[(1, ghost)]).expect_err("a ghost");
}

#[test]
fn different_delivery_orders_are_detected() {
    let mut story = Story::new();
    story.send(1, 0, Part::Whole);
    story.send(2, 0, Part::Whole);
    story.deliver(1, &message(1, 0, Part::Whole)).expect("good");
    story.bad(2, &message(2, 0, Part::Whole), "in place of");
}

#[test]
fn unsent_missing_and_partial_messages_are_detected() {
    let mut story = Story::new();
    story.bad(1, &message(3, 0, Part::Whole), "did not say");
    for number in 0..3 {
        story.send(1, number, Part::Whole);
    }
    story.send(1, 3, Part::First);
    story.send(1, 4, Part::Last);
    story.deliver(1, &message(1, 0, Part::Whole)).expect("good");
    story.bad(1, &message(1, 2, Part::Whole), "1 is next");
    story.deliver(1, &message(1, 1, Part::Whole)).expect("good");
    story.deliver(1, &message(1, 2, Part::Whole)).expect("good");
    story.bad(1, &message(1, 4, Part::Last), "not its beginning");
}

#[test]
fn inconsistent_views_are_detected() {
    let mut story = Story::new();
    story.bad(1, &view(&[1, 3], &[(3, GroupReason::Join)], &[]), "nobody is");
    story.bad(1, &view(&[1], &[], &[(2, GroupReason::Leave)]), "Leave");
    story.bad(1, &view(&[1], &[], &[(2, GroupReason::ProcessDown)]), "ProcessDown");
    story.good(2, Event::Leaves(session(2)));
    story.bad(1, &view(&[1, 2], &[], &[(2, GroupReason::Leave)]), "after");
}

#[test]
fn a_leaving_program_has_received_its_own_messages() {
    let mut story = Story::new();
    story.send(1, 0, Part::Whole);
    story.good(1, Event::Leaves(session(1)));
    story.bad(1, &view(&[2], &[], &[(1, GroupReason::Leave)]), "not heard 1 messages");
}
