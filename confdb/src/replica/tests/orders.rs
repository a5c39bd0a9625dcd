//! A node starts with the `corosync.conf` that the members are about to activate. Messages, checks
//! and proposals happen in random order.

use std::collections::BTreeSet;

use super::*;
use crate::replica::version::{after, revised};

#[derive(Clone)]
enum Sent {
    Message(Message),
    State(ReplicaState),
}

/// A replica, and what the stack keeps for it.
struct Node {
    replica: Replica,
    unsent: VecDeque<Sent>,
    /// Number of delivered messages.
    delivered: usize,
    checks: VecDeque<Ticket>,
    /// The stack keeps only the settings of the last check.
    staged: Option<Ticket>,
    /// Nodes that have announced the version of the cluster. They stay members on this ring.
    members: BTreeSet<u32>,
}

struct Ring {
    nodes: BTreeMap<u32, Node>,
    order: Vec<(u32, Sent)>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Send,
    Deliver,
    Check,
    Propose,
}

/// The text of this version, and its edition.
fn file(version: u64) -> (Edition, Vec<u8>) {
    let text = format!("totem {{\ncluster_name: c{version}\n}}\n").into_bytes();
    (Edition { version, digest: Digest::of(&text) }, text)
}

impl Node {
    fn new(id: u32, version: u64, quorate: bool) -> Self {
        let (edition, text) = file(version);
        let mut replica = Replica::new(id, edition, 0, text.into(), Vec::new());
        replica.set_quorate(quorate);
        let (unsent, checks) = (VecDeque::new(), VecDeque::new());
        Self { replica, unsent, delivered: 0, checks, staged: None, members: [1, 2].into() }
    }

    fn deliver(&mut self, from: u32, sent: Sent) {
        self.delivered += 1;
        match sent {
            Sent::Message(message) => self.replica.on_message(from, message),
            Sent::State(state) => {
                self.replica.on_state(from, state);
                if self.replica.status(from) == Some(VersionStatus::Current) {
                    self.members.insert(from);
                }
            }
        }
    }

    fn drain(&mut self) {
        while let Some(output) = self.replica.poll() {
            match output {
                Output::Send { message, .. } => self.unsent.push_back(Sent::Message(message)),
                Output::Announce => self.unsent.push_back(Sent::State(self.replica.state())),
                Output::Check { ticket, .. } => self.checks.push_back(ticket),
                Output::Discard(ticket) => drop(self.staged.take_if(|it| *it == ticket)),
                Output::Switch { ticket, .. } => assert_eq!(self.staged.take(), Some(ticket)),
                Output::ProposalEnded(_) | Output::Report(_) => {}
            }
        }
    }
}

impl Ring {
    /// Nodes 1 and 2 are the members, and node 3 has their next version.
    fn new() -> Self {
        let node = |id: u32| (id, Node::new(id, revised(0, u64::from(id == 3)), id != 3));
        let mut nodes: BTreeMap<u32, Node> = ALL.map(node).into();
        let states: BTreeMap<_, _> = ALL.map(|id| (id, nodes[&id].replica.state())).into();
        for node in nodes.values_mut() {
            node.replica.on_states(states.clone());
            node.drain();
        }
        Self { nodes, order: Vec::new() }
    }

    /// Returns false if the node has nothing of this kind to do.
    fn step(&mut self, id: u32, step: Step) -> bool {
        let node = self.nodes.get_mut(&id).expect("existing node");
        let done = match step {
            Step::Send => node.unsent.pop_front().map(|sent| self.order.push((id, sent))),
            Step::Deliver => {
                self.order.get(node.delivered).map(|(from, sent)| node.deliver(*from, sent.clone()))
            }
            Step::Check => node.checks.pop_front().map(|ticket| {
                node.staged = Some(ticket);
                node.replica.on_checked(ticket, Ok(0));
            }),
            Step::Propose => {
                let (edition, text) = file(after(node.replica.edition().version, 0));
                let is_member = node.members.contains(&id);
                is_member.then(|| node.replica.propose(edition, &text, GUARDED).ok()).flatten()
            }
        };
        node.drain();
        if node.members.contains(&id) {
            assert_eq!(Some(&node.replica.edition()), node.replica.target(), "member {id}");
        }
        done.is_some()
    }

    /// Does all steps of this kind that the node can do, and returns whether there were any.
    fn finish(&mut self, id: u32, step: Step) -> bool {
        (0..MANY).take_while(|_| self.step(id, step)).count() > 0
    }

    /// Continues until these nodes have nothing to do.
    fn settle(&mut self, ids: &[u32]) {
        let steps = [Step::Send, Step::Deliver, Step::Check];
        while ids.iter().any(|id| steps.iter().any(|step| self.finish(*id, *step))) {}
    }

    fn assert_all_become_members(&mut self) {
        self.settle(&ALL);
        let edition = self.nodes[&1].replica.edition();
        for node in self.nodes.values() {
            assert_eq!((node.replica.edition(), &node.members), (edition, &ALL.into()));
        }
    }
}

/// The members have switched to the file of node 3, which still checks their former text.
fn switched_during_a_transfer() -> Ring {
    let mut ring = Ring::new();
    ring.settle(&[1, 2]);
    ring.finish(3, Step::Deliver);
    assert!(ring.step(1, Step::Propose));
    ring.settle(&[1, 2]);
    ring
}

#[test]
fn a_member_does_not_return_to_the_text_that_it_was_fetching() {
    let mut ring = switched_during_a_transfer();
    for step in [Step::Deliver, Step::Send, Step::Deliver, Step::Check] {
        assert!(ring.finish(3, step));
    }
    assert_eq!(ring.nodes[&3].replica.edition().version, revised(0, 1));
    ring.assert_all_become_members();
}

/// The others consider node 3 current until it announces their former text.
#[test]
fn a_node_that_has_just_fetched_the_former_text_joins_despite_the_next_proposal() {
    let mut ring = switched_during_a_transfer();
    assert!(ring.step(3, Step::Check) && ring.step(1, Step::Propose));
    ring.settle(&[1, 2]);
    ring.settle(&[3]);
    ring.assert_all_become_members();
}

fn steps() -> impl Strategy<Value = Vec<(u32, Step)>> {
    let step = prop_oneof![
        3 => Just(Step::Send),
        6 => Just(Step::Deliver),
        2 => Just(Step::Check),
        1 => Just(Step::Propose),
    ];
    proptest::collection::vec((1..=3_u32, step), 0..150)
}

proptest! {
    #[test]
    fn members_stay_current_and_all_nodes_join(has_switched: bool, steps in steps()) {
        let mut ring = if has_switched { switched_during_a_transfer() } else { Ring::new() };
        for (id, step) in steps {
            ring.step(id, step);
        }
        ring.assert_all_become_members();
    }
}
