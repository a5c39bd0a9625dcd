use bytes::Bytes;
use proptest::prelude::*;
use totem::Lane;

use super::super::super::effect::Effect;
use super::super::super::wire;
use super::*;

const NODES: u32 = 4;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn name() -> Name {
    Name::new(Bytes::from_static(b"start")).expect("a valid name")
}

/// A node with its barriers, its outgoing messages, and its position in the total order.
struct Node {
    id: NodeId,
    barriers: Barriers,
    outbox: Outbox,
    /// Number of messages of its group that it has received.
    seen: usize,
    /// Nodes in the same group can communicate.
    group: u8,
    requests: u64,
    answers: Vec<Reply>,
}

impl Node {
    fn new(id: u32) -> Self {
        let barriers = Barriers::new(node(id));
        let outbox = Outbox::default();
        Self { id: node(id), barriers, outbox, seen: 0, group: 0, requests: 0, answers: vec![] }
    }

    fn register(&mut self, nodes: u32, once: bool) -> Result<(), PortRefused> {
        self.barriers.register(SessionId(1), name(), nodes, once)
    }

    fn wait(&mut self, now: Instant) -> Result<(), PortRefused> {
        self.wait_as(SessionId(1), now)
    }

    fn wait_as(&mut self, session: SessionId, now: Instant) -> Result<(), PortRefused> {
        self.requests += 1;
        let request = RequestId { session, number: self.requests };
        self.barriers.wait(now, request, &name(), &mut self.outbox)
    }

    /// Replies since the last call.
    fn answered(&mut self) -> Vec<Reply> {
        self.collect();
        std::mem::take(&mut self.answers)
    }

    fn collect(&mut self) {
        while let Some(effect) = self.outbox.poll() {
            let Effect::Reply { reply, .. } = effect else { panic!("{effect:?}") };
            self.answers.push(reply);
        }
    }
}

/// Partitioned nodes. Each group has a total order of messages.
struct Model {
    nodes: Vec<Node>,
    orders: BTreeMap<u8, Vec<(NodeId, Message)>>,
}

impl Model {
    fn new() -> Self {
        Self { nodes: (1..=NODES).map(Node::new).collect(), orders: BTreeMap::new() }
    }

    fn group(&self, group: u8) -> NodeSet {
        self.nodes.iter().filter(|node| node.group == group).map(|node| node.id).collect()
    }

    /// Appends the next message of a node to the total order.
    fn speak(&mut self, index: usize) -> bool {
        let node = &mut self.nodes[index];
        let Some(pending) = node.outbox.next_message(Lane::Data) else { return false };
        let (service, _, body) = wire::split(pending.message).expect("a valid header");
        assert_eq!(service, wire::ServiceId::Ports);
        let message = Message::decode(body).expect("well-formed");
        self.orders.entry(node.group).or_default().push((node.id, message));
        true
    }

    /// Delivers the next message to a node.
    fn deliver_next(&mut self, index: usize) -> bool {
        let members = self.group(self.nodes[index].group);
        let node = &mut self.nodes[index];
        let order = self.orders.entry(node.group).or_default();
        let Some((from, message)) = order.get(node.seen).cloned() else { return false };
        node.seen += 1;
        let message = match message {
            Message::Arrive(arrival) => Ok(arrival),
            Message::Withdraw(name) => Err(name),
            Message::Open(_) | Message::Data { .. } => panic!("not a barrier message"),
        };
        node.barriers.on_message(from, message, &mut node.outbox).expect("below the limit");
        node.barriers.pass(&members, &mut node.outbox);
        true
    }

    /// Delivers all messages.
    fn catch_up(&mut self) {
        for index in 0..self.nodes.len() {
            while self.deliver_next(index) {}
        }
    }

    /// Sends and delivers messages until none are left.
    fn rest(&mut self) {
        for _ in 0..100 {
            self.catch_up();
            let sent = (0..self.nodes.len()).filter(|index| self.speak(*index)).count();
            if sent == 0 {
                return;
            }
        }
        panic!("messages without end");
    }

    /// Changes the partitions, after all messages in the old ones were delivered.
    fn regroup(&mut self, groups: &[u8]) {
        self.catch_up();
        let before: Vec<NodeSet> = self.nodes.iter().map(|node| self.group(node.group)).collect();
        for (node, group) in self.nodes.iter_mut().zip(groups) {
            node.group = *group;
            node.seen = 0;
        }
        self.orders.clear();
        let mut states = BTreeMap::new();
        for (index, before) in before.iter().enumerate() {
            let members = self.group(self.nodes[index].group);
            let node = &mut self.nodes[index];
            if !before.is_subset(&members) {
                node.barriers.on_lost(&mut node.outbox);
            }
            states.insert(node.id, node.barriers.own());
        }
        for index in 0..self.nodes.len() {
            let members = self.group(self.nodes[index].group);
            let heard = states.iter().filter(|(id, _)| members.contains(id));
            let heard = heard.map(|(id, own)| (*id, own.clone())).collect();
            let node = &mut self.nodes[index];
            node.barriers.on_synced(heard, &mut node.outbox);
            node.barriers.pass(&members, &mut node.outbox);
        }
    }

    /// Asserts that nodes of a group at the same position in the order have the same state.
    fn agree(&self) {
        for one in &self.nodes {
            for other in self.nodes.iter().filter(|other| other.group == one.group) {
                if one.seen == other.seen {
                    let known = |node: &Node| {
                        let all = node.barriers.arrivals.iter();
                        let all =
                            all.map(|(name, all)| (name.clone(), all.nodes, all.here.clone()));
                        all.collect::<Vec<_>>()
                    };
                    assert_eq!(known(one), known(other), "{} and {}", one.id, other.id);
                }
            }
        }
    }
}

fn lost() -> Reply {
    Reply::Refused(Refusal::Port(PortRefused::NodeLost))
}

#[test]
fn all_members_pass_when_the_last_has_arrived() {
    let mut model = Model::new();
    for index in 0..4 {
        model.nodes[index].register(0, false).expect("a new barrier");
        model.nodes[index].wait(Instant::ORIGIN).expect("registered");
        model.rest();
        let passed = model.nodes.iter_mut().map(Node::answered).collect::<Vec<_>>();
        let expected = if index < 3 { vec![] } else { vec![Reply::Done] };
        assert_eq!(passed, vec![expected; 4]);
    }
    // A node that arrives later passes immediately.
    model.nodes[1].wait(Instant::ORIGIN).expect("registered");
    assert_eq!(model.nodes[1].answered(), [Reply::Done]);
}

#[test]
fn a_barrier_for_a_number_opens_when_that_many_nodes_arrive() {
    let mut model = Model::new();
    for index in [0, 3] {
        assert_eq!(model.nodes[index].answered(), []);
        model.nodes[index].register(2, true).expect("a new barrier");
        model.nodes[index].wait(Instant::ORIGIN).expect("registered");
        model.rest();
    }
    for index in [0, 3] {
        assert_eq!(model.nodes[index].answered(), [Reply::Done]);
        // The barrier was registered for a single use.
        assert_eq!(model.nodes[index].wait(Instant::ORIGIN), Err(PortRefused::NoBarrier));
    }
}

#[test]
fn the_loss_of_a_member_aborts_a_wait_for_a_number_of_nodes() {
    let mut model = Model::new();
    for index in 0..2 {
        model.nodes[index].register(3, false).expect("a new barrier");
        model.nodes[index].wait(Instant::ORIGIN).expect("registered");
    }
    model.rest();
    model.regroup(&[0, 0, 0, 1]);
    assert_eq!(model.nodes[0].answered(), [lost()]);
    assert_eq!(model.nodes[1].answered(), [lost()]);
    model.rest();
    model.agree();
    // The remaining nodes can wait again.
    model.nodes[2].register(3, false).expect("a new barrier");
    (0..3).for_each(|index| model.nodes[index].wait(Instant::ORIGIN).expect("registered"));
    model.rest();
    (0..3).for_each(|index| assert_eq!(model.nodes[index].answered(), [Reply::Done]));
}

#[test]
fn a_barrier_for_all_members_follows_the_membership() {
    let mut model = Model::new();
    model.regroup(&[0, 0, 0, 1]);
    for index in 0..2 {
        model.nodes[index].register(0, false).expect("a new barrier");
        model.nodes[index].wait(Instant::ORIGIN).expect("registered");
    }
    model.rest();
    // The fourth node joins, and now it must arrive as well.
    model.regroup(&[0, 0, 0, 0]);
    model.nodes[2].register(0, false).expect("a new barrier");
    model.nodes[2].wait(Instant::ORIGIN).expect("registered");
    model.rest();
    assert_eq!(model.nodes[0].answered(), []);
    // It is lost, and the remaining nodes are all members.
    model.regroup(&[0, 0, 0, 1]);
    (0..3).for_each(|index| assert_eq!(model.nodes[index].answered(), [Reply::Done]));
}

#[test]
fn the_number_of_nodes_is_fixed_by_the_first_registration() {
    let mut model = Model::new();
    for (index, nodes) in [(0, 2), (1, 3)] {
        model.nodes[index].register(nodes, false).expect("a new barrier");
        model.nodes[index].wait(Instant::ORIGIN).expect("registered");
        model.rest();
    }
    let other = Reply::Refused(Refusal::Port(PortRefused::OtherNodes(2)));
    assert_eq!(model.nodes[1].answered(), [other]);
    assert_eq!(model.nodes[0].register(3, false), Err(PortRefused::OtherNodes(2)));
}

#[test]
fn a_timed_out_node_does_not_count_as_arrived() {
    let mut model = Model::new();
    let now = Instant::ORIGIN;
    let timeout = BarrierChange::Patience(Some(Duration::from_secs(1)));
    let one = &mut model.nodes[0];
    one.register(2, false).expect("a new barrier");
    one.barriers.change(now, &name(), timeout, &mut one.outbox).expect("not arrived yet");
    one.wait(now).expect("registered");
    let arrived = one.barriers.change(now, &name(), timeout, &mut one.outbox);
    assert_eq!(arrived, Err(PortRefused::Arrived));
    let due = one.barriers.deadline().expect("a timeout");
    assert_eq!(due, now + Duration::from_secs(1));
    one.barriers.on_time(due, &mut one.outbox);
    let late = Reply::Refused(Refusal::Port(PortRefused::TimedOut));
    assert_eq!(one.answered(), [late]);
    model.rest();
    model.nodes[1].register(2, false).expect("a new barrier");
    model.nodes[1].wait(now).expect("registered");
    model.rest();
    assert_eq!(model.nodes[1].answered(), []);
}

#[test]
fn a_barrier_is_deleted_with_its_last_client() {
    let mut model = Model::new();
    let one = &mut model.nodes[0];
    for session in [SessionId(1), SessionId(2)] {
        one.barriers.register(session, name(), 2, false).expect("the same barrier");
    }
    one.wait(Instant::ORIGIN).expect("registered");
    model.rest();
    let one = &mut model.nodes[0];
    one.barriers.remove_session(SessionId(1), &mut one.outbox);
    assert_eq!(one.barriers.local.len(), 1);
    one.barriers.remove_session(SessionId(2), &mut one.outbox);
    assert_eq!(one.barriers.local.len(), 0);
    model.rest();
    assert!(model.nodes.iter().all(|node| node.barriers.arrivals.is_empty()));
    assert_eq!(model.nodes[0].answered(), []);
}

#[test]
fn a_client_that_disconnects_while_waiting_has_not_arrived() {
    let mut model = Model::new();
    let (now, waits) = (Instant::ORIGIN, SessionId(2));
    for node in &mut model.nodes[..2] {
        node.register(2, false).expect("a new barrier");
    }
    model.nodes[0].wait_as(waits, now).expect("registered");
    model.rest();
    let one = &mut model.nodes[0];
    one.barriers.remove_session(waits, &mut one.outbox);
    model.rest();
    model.nodes[1].wait(now).expect("registered");
    model.rest();
    assert_eq!(model.nodes[1].answered(), [], "one node is not enough");
    model.nodes[0].wait_as(waits, now).expect("registered");
    model.rest();
    assert_eq!([0, 1].map(|node| model.nodes[node].answered()), [[Reply::Done], [Reply::Done]]);
}

#[test]
fn an_arrival_without_a_waiting_client_is_kept() {
    let mut model = Model::new();
    let one = &mut model.nodes[0];
    one.register(2, false).expect("a new barrier");
    one.wait_as(SessionId(2), Instant::ORIGIN).expect("registered");
    let arrive = BarrierChange::Arrive;
    one.barriers.change(Instant::ORIGIN, &name(), arrive, &mut one.outbox).expect("registered");
    one.barriers.remove_session(SessionId(2), &mut one.outbox);
    model.rest();
    assert_eq!(model.nodes[1].barriers.arrivals.len(), 1);
}

#[test]
fn the_number_of_barriers_is_limited() {
    let mut barriers = Barriers::new(node(1));
    let mut outbox = Outbox::default();
    for round in 0..3 {
        for number in 0..MAX_BARRIERS {
            let name = Name::new(format!("{round}-{number}").into()).expect("a valid name");
            barriers.register(SessionId(1), name.clone(), 2, false).expect("below the limit");
            let request = RequestId { session: SessionId(1), number: 1 };
            let waits = barriers.wait(Instant::ORIGIN, request, &name, &mut outbox);
            let expected = if round == 0 { Ok(()) } else { Err(PortRefused::TooManyBarriers) };
            assert_eq!(waits, expected);
        }
        let refused = barriers.register(SessionId(1), name(), 2, false);
        assert_eq!(refused, Err(PortRefused::TooManyBarriers));
        barriers.remove_session(SessionId(1), &mut outbox);
    }
    let queued = std::iter::from_fn(|| outbox.next_message(Lane::Data)).count();
    assert_eq!(queued, MAX_BARRIERS);
}

#[derive(Clone, Debug)]
enum Action {
    Register { node: usize, nodes: u32, once: bool },
    Wait { node: usize },
    WaitApart { node: usize },
    HangUp { node: usize },
    Arrive { node: usize },
    Delete { node: usize },
    GiveUp { node: usize },
    Speak { node: usize },
    Hear { node: usize },
    Regroup([u8; 4]),
}

fn action() -> impl Strategy<Value = Action> {
    let node = 0..4_usize;
    prop_oneof![
        4 => (node.clone(), prop_oneof![Just(0), Just(2)], any::<bool>())
            .prop_map(|(node, nodes, once)| Action::Register { node, nodes, once }),
        6 => node.clone().prop_map(|node| Action::Wait { node }),
        3 => node.clone().prop_map(|node| Action::WaitApart { node }),
        2 => node.clone().prop_map(|node| Action::HangUp { node }),
        1 => node.clone().prop_map(|node| Action::Arrive { node }),
        1 => node.clone().prop_map(|node| Action::Delete { node }),
        1 => node.clone().prop_map(|node| Action::GiveUp { node }),
        8 => node.clone().prop_map(|node| Action::Speak { node }),
        12 => node.prop_map(|node| Action::Hear { node }),
        1 => prop::array::uniform4(0..2_u8).prop_map(Action::Regroup),
    ]
}

impl Model {
    /// Refused requests are ignored: the test checks the resulting state only.
    fn act(&mut self, action: &Action) {
        let now = Instant::ORIGIN;
        match *action {
            Action::Register { node, nodes, once } => {
                let _ = self.nodes[node].register(nodes, once);
            }
            Action::Wait { node } => {
                let _ = self.nodes[node].wait(now);
            }
            Action::WaitApart { node } => {
                let _ = self.nodes[node].wait_as(SessionId(2), now);
            }
            Action::HangUp { node } => {
                let node = &mut self.nodes[node];
                node.barriers.remove_session(SessionId(2), &mut node.outbox);
            }
            Action::Arrive { node } => {
                let node = &mut self.nodes[node];
                let arrive = BarrierChange::Arrive;
                let _ = node.barriers.change(now, &name(), arrive, &mut node.outbox);
            }
            Action::Delete { node } => {
                let node = &mut self.nodes[node];
                let _ = node.barriers.delete(&name(), &mut node.outbox);
            }
            Action::GiveUp { node } => {
                let node = &mut self.nodes[node];
                node.barriers.fail_where(|_| true, PortRefused::TimedOut, &mut node.outbox);
            }
            Action::Speak { node } => drop(self.speak(node)),
            Action::Hear { node } => drop(self.deliver_next(node)),
            Action::Regroup(groups) => self.regroup(&groups),
        }
    }
}

proptest! {
    /// Nodes at the same position in the order have the same state after any sequence of actions.
    /// In the end they agree on the arrivals of each node, and all nodes can still pass a barrier.
    #[test]
    #[ignore = "slow"]
    fn nodes_with_the_same_messages_have_the_same_state(
        actions in prop::collection::vec(action(), 0..150),
    ) {
        let mut model = Model::new();
        for action in &actions {
            model.act(action);
            model.agree();
        }
        model.rest();
        model.agree();
        for node in &model.nodes {
            prop_assert!(node.barriers.flying.is_empty());
            let arrivals = node.barriers.arrivals.get(&name());
            let heard = arrivals.is_some_and(|all| all.here.contains(&node.id));
            let local = node.barriers.local.get(&name());
            prop_assert_eq!(local.is_some_and(Barrier::has_arrived), heard);
        }
        model.regroup(&[0; 4]);
        for node in &mut model.nodes {
            let _ = node.barriers.delete(&name(), &mut node.outbox);
        }
        model.rest();
        for node in &mut model.nodes {
            node.answered();
            node.register(0, false).expect("a new barrier");
            node.wait(Instant::ORIGIN).expect("registered");
        }
        model.rest();
        for node in &mut model.nodes {
            prop_assert_eq!(node.answered(), vec![Reply::Done]);
        }
    }
}
