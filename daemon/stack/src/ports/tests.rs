use super::super::effect::Effect;
use super::*;

const ONE: SessionId = SessionId(1);
const OTHER: SessionId = SessionId(2);

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn message_from(from: u32, body: Bytes) -> ServiceMessage {
    ServiceMessage { from: node(from), guarantee: Guarantee::Agreed, body }
}

/// The ports of node 1, with the resulting messages and notifications.
struct Harness {
    ports: Ports,
    outbox: Outbox,
}

impl Harness {
    fn new() -> Self {
        Self { ports: Ports::new(node(1)), outbox: Outbox::default() }
    }

    fn listen(&mut self, session: SessionId, port: u8) -> Result<(), PortRefused> {
        self.ports.listen(session, port, &mut self.outbox)
    }

    /// The next message of this node.
    fn sent_message(&mut self) -> Option<Message> {
        let pending = self.outbox.next_message(totem::Lane::Data)?;
        Some(Message::decode(pending.message.slice(2..)).expect("well-formed"))
    }

    fn receive(&mut self, from: u32, message: &Message) -> Vec<(SessionId, Notice)> {
        let body = Bytes::from(message.encode()).slice(2..);
        let members = [1, 2, 3].map(node).into();
        let done =
            self.ports.handle_message(message_from(from, body), Some(&members), &mut self.outbox);
        done.expect("well-formed");
        self.notices()
    }

    fn notices(&mut self) -> Vec<(SessionId, Notice)> {
        let mut notices = Vec::new();
        while let Some(effect) = self.outbox.poll() {
            let Effect::Notify { to, notice } = effect else { panic!("{effect:?}") };
            notices.push((to, notice));
        }
        notices
    }

    fn sync(&mut self, sent: &[(u32, &[u8])]) -> Vec<(SessionId, Notice)> {
        let own = |ports: &[u8]| Own { open: ports.iter().copied().collect(), arrived: vec![] };
        let state = |&(id, ports): &(u32, &[u8])| {
            ((ServiceId::Ports, node(id)), vec![Bytes::from(own(ports).encode())])
        };
        let members: NodeSet = sent.iter().map(|(id, _)| node(*id)).collect();
        let states = States { received: sent.iter().map(state).collect(), ..States::default() };
        self.ports.on_states(&states, &members, &members, &mut self.outbox);
        self.notices()
    }
}

fn open(ports: &[u8]) -> Message {
    Message::Open(ports.iter().copied().collect())
}

fn data(to: Option<u32>, port: u8) -> Message {
    Message::Data { to: to.map(node), from_port: 9, port, payload: "hello".into() }
}

#[test]
fn a_port_has_one_client_and_a_client_has_one_port() {
    let mut harness = Harness::new();
    assert_eq!(harness.listen(ONE, 11), Ok(()));
    assert_eq!(harness.listen(OTHER, 11), Err(PortRefused::InUse(11)));
    assert_eq!(harness.listen(ONE, 12), Err(PortRefused::Listening(11)));
    assert_eq!(harness.listen(OTHER, 0), Err(PortRefused::NoPort));
    assert_eq!(harness.ports.bound(), [11]);
    harness.ports.remove_session(ONE, &mut harness.outbox);
    assert_eq!(harness.listen(OTHER, 11), Ok(()));
    harness.ports.stop_listening(OTHER, &mut harness.outbox);
    assert!(harness.ports.bound().is_empty());
}

#[test]
fn only_one_announcement_of_ports_is_in_flight() {
    let mut harness = Harness::new();
    harness.listen(ONE, 11).expect("a free port");
    harness.listen(OTHER, 12).expect("a free port");
    assert_eq!(harness.sent_message(), Some(open(&[11])));
    assert_eq!(harness.sent_message(), None);
    harness.receive(1, &open(&[11]));
    assert_eq!(harness.sent_message(), Some(open(&[11, 12])));
    harness.receive(1, &open(&[11, 12]));
    assert_eq!(harness.sent_message(), None);
}

#[test]
fn data_is_delivered_to_the_listener_on_the_addressed_node() {
    let mut harness = Harness::new();
    harness.listen(ONE, 11).expect("a free port");
    harness.listen(OTHER, 12).expect("a free port");
    let notice = || Notice::Data { from: node(2), from_port: 9, payload: "hello".into() };
    assert_eq!(harness.receive(2, &data(None, 11)), [(ONE, notice())]);
    assert_eq!(harness.receive(2, &data(Some(1), 12)), [(OTHER, notice())]);
    assert_eq!(harness.receive(2, &data(Some(3), 12)), []);
    assert_eq!(harness.receive(2, &data(None, 13)), []);
    let body = Bytes::from(data(None, 11).encode()).slice(2..);
    harness
        .ports
        .handle_message(message_from(2, body), None, &mut harness.outbox)
        .expect("well-formed");
    assert_eq!(harness.notices(), [], "the sender is not a member");
}

#[test]
fn port_0_is_the_port_of_the_sender() {
    let mut harness = Harness::new();
    assert_eq!(harness.ports.message(ONE, None, 0, "x".into()), Err(PortRefused::NoPort));
    harness.listen(ONE, 11).expect("a free port");
    let own = harness.ports.message(ONE, None, 0, "x".into());
    let named = harness.ports.message(ONE, None, 11, "x".into());
    assert_eq!(own, named);
    let message = Message::decode(own.expect("a bound port").slice(2..)).expect("well-formed");
    let payload = "x".into();
    assert_eq!(message, Message::Data { to: None, from_port: 11, port: 11, payload });
}

#[test]
fn listeners_are_notified_of_listeners_on_other_nodes() {
    let mut harness = Harness::new();
    harness.listen(ONE, 11).expect("a free port");
    let port = |id, open| [(ONE, Notice::Port { node: node(id), port: 11, open })];
    assert_eq!(harness.receive(2, &open(&[11, 12])), port(2, true));
    assert_eq!(harness.receive(2, &open(&[11])), []);
    assert_eq!(harness.receive(2, &open(&[])), port(2, false));
    // A lost node has no bound ports. A joining node announces its own.
    harness.receive(2, &open(&[11]));
    harness.ports.on_lost(&[node(2)].into(), &mut harness.outbox);
    assert_eq!(harness.notices(), port(2, false));
    assert_eq!(harness.sync(&[(1, &[]), (3, &[11])]), port(3, true));
    assert_eq!(harness.sync(&[(1, &[]), (3, &[11])]), []);
}

#[test]
fn a_malformed_state_is_reported() {
    let mut harness = Harness::new();
    let received = [((ServiceId::Ports, node(2)), vec![Bytes::from_static(b"short")])].into();
    let states = States { received, ..States::default() };
    let members = [1, 2].map(node).into();
    harness.ports.on_states(&states, &members, &members, &mut harness.outbox);
    let error = MessageError::Truncated { what: "state of ports", missing: 27 };
    let report = Effect::Report(Report::Malformed { node: node(2), error });
    assert_eq!(harness.outbox.poll(), Some(report));
}
