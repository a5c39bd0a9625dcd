use std::collections::VecDeque;

use proptest::prelude::*;

use super::*;
use crate::evs::Guarantee;
use crate::strict::losses::MAX_LOSSES;

mod losses;
mod recovery;
mod rings;

fn member(node: u32) -> Member {
    Member { node, pid: 1 }
}

/// Replicas that log their messages, on a simulated network without message loss.
struct Cluster {
    cores: BTreeMap<u32, Core>,
    logs: BTreeMap<u32, Vec<u8>>,
    /// Messages in flight, in order, with their senders.
    in_flight: VecDeque<(u32, Vec<u8>)>,
    suspended: BTreeMap<u32, u32>,
    generation: u64,
    options: Options,
    /// Actions for the shell that the test executes itself.
    other_actions: Vec<(u32, Action)>,
}

impl Cluster {
    fn new() -> Self {
        Self {
            cores: BTreeMap::new(),
            logs: BTreeMap::new(),
            in_flight: VecDeque::new(),
            suspended: BTreeMap::new(),
            generation: 0,
            options: Options::default(),
            other_actions: Vec::new(),
        }
    }

    fn start(&mut self, node: u32) {
        self.cores.insert(node, Core::new(member(node), false, self.options));
        self.logs.insert(node, format!("{node}").into_bytes());
    }

    fn carry_out(&mut self, node: u32, done: Vec<Action>) {
        for action in done {
            match action {
                Action::Send(bytes) => self.in_flight.push_back((node, bytes)),
                Action::Leave | Action::Join | Action::TooLarge(_) => {
                    self.other_actions.push((node, action));
                }
                Action::Emit(Event::Message(_, content)) => {
                    self.log(node).extend_from_slice(&content);
                }
                Action::Emit(Event::Wanted) => {
                    let log = self.log(node).clone();
                    let snapshot =
                        self.cores[&node].snapshot(&log).expect("the snapshot was requested");
                    self.in_flight.push_back((node, snapshot));
                }
                Action::Emit(Event::State(state)) => *self.log(node) = state.to_vec(),
                Action::Emit(Event::Suspended) => *self.suspended.entry(node).or_default() += 1,
                Action::Emit(Event::View(_)) => {}
            }
        }
    }

    fn log(&mut self, node: u32) -> &mut Vec<u8> {
        self.logs.get_mut(&node).expect("there")
    }

    /// Moves these members to a new ring. Nodes in `came` and `gone` joined or left.
    fn ring(&mut self, members: &[u32], came: &[u32], gone: &[u32], quorate: bool) {
        self.generation += 4;
        let changes = |nodes: &[u32], why| nodes.iter().map(|it| (member(*it), why)).collect();
        for &node in members {
            if !quorate {
                let done = self.core(node).on_verdict(false);
                self.carry_out(node, done);
            }
            let mut view = View {
                group: Bytes::from_static(b"g"),
                members: members.iter().map(|it| member(*it)).collect(),
                joined: changes(came, Why::NodeUp),
                left: changes(gone, Why::NodeDown),
                generation: self.generation,
                representative: members[0],
            };
            if came.contains(&node) {
                view.joined = members
                    .iter()
                    .filter(|it| !came.contains(it))
                    .map(|it| (member(*it), Why::NodeUp))
                    .collect();
            }
            let done = self.core(node).on_view(&view);
            self.carry_out(node, done);
            let done = self.core(node).on_verdict(quorate);
            self.carry_out(node, done);
        }
    }

    fn core(&mut self, node: u32) -> &mut Core {
        self.cores.get_mut(&node).expect("there")
    }

    fn send(&mut self, node: u32, content: &[u8]) {
        let message = self.cores[&node].message(content);
        self.in_flight.extend(message.map(|message| (node, message)));
    }

    /// Delivers the next message to these members.
    fn deliver(&mut self, to: &[u32], transitional: bool) -> bool {
        let Some((from, bytes)) = self.in_flight.pop_front() else { return false };
        for &node in to {
            let message = GroupMessage {
                from: member(from),
                guarantee: Guarantee::Safe,
                payload: bytes.clone().into(),
                transitional,
            };
            let done = self.core(node).on_message(message).expect("a valid message");
            self.carry_out(node, done);
        }
        true
    }

    fn settle(&mut self, to: &[u32]) {
        while self.deliver(to, false) {}
    }

    fn open(&self) -> Vec<u32> {
        self.cores.iter().filter(|(_, core)| core.is_open()).map(|(node, _)| *node).collect()
    }
}

/// Three replicas on one quorate ring, with the state of the first.
fn three() -> Cluster {
    let mut cluster = Cluster::new();
    for node in [1, 2, 3] {
        cluster.start(node);
    }
    cluster.ring(&[1, 2, 3], &[1, 2, 3], &[], true);
    cluster.settle(&[1, 2, 3]);
    cluster
}

#[test]
fn the_first_member_provides_the_initial_state() {
    let mut cluster = three();
    assert_eq!(cluster.open(), [1, 2, 3]);
    cluster.send(2, b"a");
    cluster.settle(&[1, 2, 3]);
    for log in cluster.logs.values() {
        assert_eq!(log, b"1a");
    }
}

#[test]
fn no_view_is_installed_without_quorum_or_before_all_flushes() {
    let mut cluster = Cluster::new();
    cluster.start(1);
    cluster.start(2);
    cluster.ring(&[1, 2], &[1, 2], &[], false);
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), []);
    cluster.ring(&[1, 2], &[], &[], true);
    while cluster.in_flight.len() > 1 {
        cluster.deliver(&[1, 2], false);
        assert_eq!(cluster.open(), []);
    }
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), [1, 2]);
}

#[test]
fn a_member_that_steps_aside_joins_again_with_the_quorum() {
    for quorum_precedes_the_view in [false, true] {
        let mut cluster = three();
        assert!(!cluster.core(3).delays_quorate_members());
        let done = cluster.core(3).on_verdict(false);
        cluster.carry_out(3, done);
        cluster.settle(&[1, 2, 3]);
        assert_eq!(cluster.open(), []);
        let core = cluster.core(3);
        assert!(core.delays_quorate_members());
        assert_eq!(core.step_aside(), [Action::Leave]);
        assert!(!core.delays_quorate_members());
        let left = View {
            group: Bytes::from_static(b"g"),
            members: vec![member(1), member(2)],
            joined: Vec::new(),
            left: vec![(member(3), Why::Leave)],
            generation: 4,
            representative: 1,
        };
        let steps = if quorum_precedes_the_view {
            [core.on_verdict(true), core.on_view(&left)]
        } else {
            [core.on_view(&left), core.on_verdict(true)]
        };
        assert_eq!(steps, [vec![], vec![Action::Join]]);
    }
}

#[test]
fn a_rejoining_member_gets_the_snapshot_and_later_messages() {
    let mut cluster = three();
    cluster.ring(&[3], &[], &[1, 2], false);
    cluster.settle(&[3]);
    assert_eq!(cluster.suspended[&3], 1);
    cluster.ring(&[1, 2], &[], &[3], true);
    cluster.settle(&[1, 2]);
    cluster.send(1, b"b");
    cluster.settle(&[1, 2]);
    cluster.ring(&[1, 2, 3], &[3], &[], true);
    while !cluster.cores[&1].is_open() {
        assert!(cluster.deliver(&[1, 2, 3], false));
    }
    assert!(!cluster.cores[&3].is_open());
    cluster.send(2, b"c");
    cluster.settle(&[1, 2, 3]);
    assert_eq!(cluster.open(), [1, 2, 3]);
    for log in cluster.logs.values() {
        assert_eq!(log, b"1bc");
    }
}

#[test]
fn messages_of_a_non_quorate_partition_are_discarded() {
    let mut cluster = three();
    cluster.send(3, b"x");
    // The ring ends when only the third member has the message.
    let (in_flight, message) = (
        std::mem::take(&mut cluster.in_flight),
        GroupMessage {
            from: member(3),
            guarantee: Guarantee::Safe,
            payload: Bytes::new(),
            transitional: true,
        },
    );
    let payload = in_flight[0].1.clone().into();
    let done =
        cluster.core(3).on_message(GroupMessage { payload, ..message }).expect("a valid message");
    assert_eq!(done, []);
    cluster.ring(&[3], &[], &[1, 2], false);
    cluster.settle(&[3]);
    cluster.ring(&[1, 2], &[], &[3], true);
    cluster.settle(&[1, 2]);
    cluster.send(1, b"y");
    cluster.settle(&[1, 2]);
    cluster.ring(&[1, 2, 3], &[3], &[], true);
    cluster.settle(&[1, 2, 3]);
    for log in cluster.logs.values() {
        assert_eq!(log, b"1y");
    }
}

#[test]
fn a_view_survives_a_ring_change_without_membership_change() {
    let mut cluster = three();
    cluster.send(2, b"a");
    cluster.send(1, b"b");
    // The first message is safe on the third member before the ring ends, the others only after it.
    let first = cluster.in_flight[0].clone();
    cluster.deliver(&[3], false);
    cluster.in_flight.push_front(first);
    cluster.deliver(&[1, 2], true);
    cluster.deliver(&[1, 2, 3], true);
    assert_eq!((&cluster.logs[&1][..], &cluster.logs[&3][..]), (&b"1"[..], &b"1a"[..]));
    for node in [1, 2, 3] {
        let done = cluster.core(node).on_ring();
        cluster.carry_out(node, done);
    }
    assert_eq!(cluster.open(), [1, 2, 3]);
    cluster.send(3, b"c");
    cluster.settle(&[1, 2, 3]);
    for log in cluster.logs.values() {
        assert_eq!(log, b"1abc");
    }
}

#[test]
fn state_transfer_survives_a_ring_change() {
    let mut cluster = three();
    cluster.start(4);
    cluster.ring(&[1, 2, 3, 4], &[4], &[], true);
    while cluster.deliver(&[1, 2, 3, 4], true) {}
    assert!(!cluster.cores[&4].is_open());
    for node in [1, 2, 3, 4] {
        let done = cluster.core(node).on_ring();
        cluster.carry_out(node, done);
    }
    cluster.settle(&[1, 2, 3, 4]);
    assert_eq!(cluster.open(), [1, 2, 3, 4]);
    assert_eq!(cluster.logs[&4], b"1");
}

#[test]
fn late_messages_are_delivered_before_the_next_view() {
    let mut cluster = three();
    cluster.send(2, b"late");
    let late = cluster.in_flight.pop_front().expect("one message is in flight");
    cluster.ring(&[1, 2], &[], &[3], true);
    cluster.in_flight.push_front(late);
    cluster.settle(&[1, 2]);
    assert_eq!((&cluster.logs[&1][..], &cluster.logs[&2][..]), (&b"1late"[..], &b"1late"[..]));
}

#[test]
fn another_member_sends_the_snapshot_if_the_first_is_lost() {
    let mut cluster = three();
    cluster.send(1, b"a");
    cluster.settle(&[1, 2, 3]);
    cluster.start(4);
    cluster.ring(&[1, 2, 3, 4], &[4], &[], true);
    // All flushes arrive, but the snapshot of the first member is lost with it.
    while !cluster.cores[&2].is_open() {
        cluster.deliver(&[1, 2, 3, 4], false);
    }
    cluster.in_flight.clear();
    cluster.ring(&[2, 3, 4], &[], &[1], true);
    cluster.settle(&[2, 3, 4]);
    assert_eq!(cluster.logs[&4], b"1a");
    assert!(cluster.cores[&4].is_open());
}

#[test]
fn partitions_without_quorum_converge_to_one_state() {
    let mut cluster = three();
    for alone in [1, 2, 3] {
        let others: Vec<u32> = [1, 2, 3].into_iter().filter(|it| *it != alone).collect();
        cluster.ring(&[alone], &[], &others, false);
        cluster.settle(&[alone]);
    }
    cluster.ring(&[1, 2, 3], &[1, 2, 3], &[], true);
    cluster.settle(&[1, 2, 3]);
    assert_eq!(cluster.open(), [1, 2, 3]);
    assert_eq!(cluster.logs[&1], cluster.logs[&2]);
    assert_eq!(cluster.logs[&1], cluster.logs[&3]);
}

/// In a cluster of two nodes both partitions are quorate, and their rings can have the same number.
#[test]
fn quorate_partitions_converge_to_one_state() {
    for restarted in [false, true] {
        let mut cluster = Cluster::new();
        if restarted {
            cluster.options = cluster.options.accept_new_histories();
        }
        cluster.start(1);
        cluster.start(2);
        cluster.ring(&[1, 2], &[1, 2], &[], true);
        cluster.settle(&[1, 2]);
        let before = cluster.generation;
        for (alone, lost, content) in [(1, 2, b"a"), (2, 1, b"b")] {
            cluster.generation = before;
            if restarted {
                cluster.start(alone);
                cluster.ring(&[alone], &[alone], &[], true);
            } else {
                cluster.ring(&[alone], &[], &[lost], true);
            }
            cluster.settle(&[alone]);
            cluster.send(alone, content);
            cluster.settle(&[alone]);
        }
        assert_ne!(cluster.logs[&1], cluster.logs[&2]);
        cluster.ring(&[1, 2], &[1, 2], &[], true);
        cluster.settle(&[1, 2]);
        assert_eq!(cluster.open(), [1, 2]);
        assert_eq!(cluster.logs[&1], cluster.logs[&2], "restarted: {restarted}");
    }
}

#[test]
fn a_message_from_outside_strict_mode_is_an_error() {
    let mut core = Core::new(member(1), true, Options::default());
    let message = GroupMessage {
        from: member(2),
        guarantee: Guarantee::Safe,
        payload: Bytes::from_static(b"hello"),
        transitional: false,
    };
    let error = core.on_message(message).expect_err("not of strict mode");
    let text = "protocol mismatch: a message of 5 bytes that does not belong to strict mode";
    assert_eq!(error.to_string(), text);
}

proptest! {
    #[test]
    fn random_bytes_never_panic_the_decoder(bytes in prop::collection::vec(any::<u8>(), 0..99)) {
        let _ = Message::decode(bytes.into());
    }

    #[test]
    fn messages_survive_encoding_and_decoding(
        (generation, views, ring) in any::<(u64, u64, u64)>(),
        (a, b, c) in any::<(u32, u32, u32)>(),
        (quorate, has) in any::<(bool, bool)>(),
        content in prop::collection::vec(any::<u8>(), 0..99),
    ) {
        let view = View {
            group: Bytes::new(),
            members: vec![member(a), member(b)],
            joined: Vec::new(),
            left: Vec::new(),
            generation,
            representative: c,
        };
        let view = ViewId::of(&view);
        let state = has.then_some(StateId { generation, views, partition: (ring, a, b, c) });
        let content = Bytes::from(content);
        let mut losses = Losses::default();
        content.iter().for_each(|it| losses.push((ring, a, b, u32::from(*it))));
        for message in [
            Message::Extension { view, extension: Extension::Losses(losses) },
            Message::Flush { view, quorate, state },
            Message::Content { view, content: content.clone() },
            Message::Snapshot { view, content },
            Message::Extension { view, extension: Extension::Hello },
            Message::Extension { view, extension: Extension::Timeout },
            Message::Extension { view, extension: Extension::TooLarge(ring) },
        ] {
            prop_assert_eq!(Message::decode(message.encode().into()).ok(), Some(message));
        }
    }
}
