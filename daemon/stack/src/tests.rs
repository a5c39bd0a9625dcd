use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use kit::Network;
use quorum::Votes;
use totem::{Evidence, Guarantee, Identity, Limits, NodeId, NodeSet, RingSeq, Timing};

use super::command::{Leave, NodeEntry};
use super::effect::{
    Departure, Exit, FileJob, KillReason, Node, NodeState, Notice, Refusal, Reply, Report, Status,
};
use super::lookup::Shown;
use super::reconfigure::Reconfiguration;
use super::wire::HEADER;
use super::*;

pub(crate) fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn set(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

/// Summary of a `cluster.conf` with this many nodes of one vote each.
#[derive(Clone, Copy)]
pub(crate) struct File {
    pub(crate) nodes: u32,
    pub(crate) two_node: bool,
    pub(crate) expected: Option<u32>,
    pub(crate) version: u64,
    pub(crate) disallowed: bool,
    pub(crate) waits: bool,
    /// The text has an unsafe setting.
    pub(crate) is_unsafe: bool,
}

/// The two-node cluster of listing 1.
pub(crate) const TWO: File = File { nodes: 2, two_node: true, expected: Some(1), ..THREE };
/// The same with three nodes and no vote settings.
pub(crate) const THREE: File = File {
    nodes: 3,
    two_node: false,
    expected: None,
    version: 5,
    disallowed: false,
    waits: false,
    is_unsafe: false,
};

/// Nodes on a perfect network.
struct World {
    now: Instant,
    stacks: BTreeMap<NodeId, Stack>,
    network: Network<Instant, NodeId, Input>,
    /// Effects of every node except sends, stores and waits.
    effects: BTreeMap<NodeId, Vec<Effect>>,
    deadlines: BTreeMap<NodeId, Instant>,
    disks: BTreeMap<NodeId, RingSeq>,
    hosts: BTreeMap<NodeId, HostId>,
    boots: u64,
    requests: u64,
    /// Version of the file that nodes read on a reload.
    file: u64,
    /// Configuration that nodes get from another text.
    next: File,
    /// Node that cannot use another text.
    refuser: Option<NodeId>,
}

impl World {
    fn new() -> Self {
        Self {
            now: Instant::from_nanos(1_000_000_000),
            stacks: BTreeMap::new(),
            network: Network::default(),
            effects: BTreeMap::new(),
            deadlines: BTreeMap::new(),
            disks: BTreeMap::new(),
            hosts: BTreeMap::new(),
            boots: 0,
            requests: 0,
            file: 6,
            next: THREE,
            refuser: None,
        }
    }

    /// Starts these nodes with this file.
    fn start(&mut self, ids: &[u32], file: File) {
        for &id in ids {
            self.boots += 1;
            let me = node(id);
            let last = self.disks.get(&me).copied().unwrap_or_default();
            let config = config(id, self.boots, last, file);
            let mut stack = Stack::new(config, self.now);
            if let Some(host) = self.hosts.get(&me) {
                stack.set_host(*host);
            }
            self.stacks.insert(me, stack);
            self.effects.insert(me, Vec::new());
            self.drain(me);
        }
    }

    /// Cuts the power of a node.
    fn kill(&mut self, id: u32) {
        self.stacks.remove(&node(id));
        self.deadlines.remove(&node(id));
    }

    fn drain(&mut self, me: NodeId) {
        loop {
            let stack = self.stacks.get_mut(&me).expect("started");
            match stack.poll() {
                Effect::Send { to, packet } => {
                    let others = self.stacks.keys().copied().filter(|&other| other != me);
                    for to in others.filter(|&other| to.node().is_none_or(|node| node == other)) {
                        let input = Input::Packet { from: me, bytes: packet.clone() };
                        self.network.send(self.now, me, to, input);
                    }
                }
                Effect::Store(seq) => {
                    self.disks.insert(me, seq);
                    stack.handle(self.now, Input::Stored(seq)).expect("no packet");
                }
                Effect::Wait(deadline) => {
                    match deadline {
                        Some(deadline) => self.deadlines.insert(me, deadline.at),
                        None => self.deadlines.remove(&me),
                    };
                    return;
                }
                Effect::File(FileJob::Fetch(request)) => {
                    let next = File { version: self.file, ..self.next };
                    let read = ("cluster.conf".to_owned(), text_of(next));
                    stack.fetched(self.now, request, Ok(read));
                }
                Effect::File(FileJob::Try { request, text }) => {
                    let refused = self.refuser == Some(me);
                    let new = reconfiguration(me, &text, self.next);
                    let tried = if refused { Err("no room".to_owned()) } else { Ok(new) };
                    stack.tried(self.now, request, tried);
                }
                Effect::File(FileJob::Stage { ticket, text, .. }) => {
                    let refused = self.refuser == Some(me);
                    let new = reconfiguration(me, &text, self.next);
                    let staged = if refused { Err("no room".to_owned()) } else { Ok(new) };
                    stack.staged(self.now, ticket, staged);
                }
                Effect::File(FileJob::Activate { ticket, .. }) => {
                    stack.activated(self.now, ticket, Ok(()));
                }
                effect @ (Effect::Reply { .. }
                | Effect::Notify { .. }
                | Effect::NotifyAll { .. }
                | Effect::Report(_)
                | Effect::File(FileJob::Unstage(_))
                | Effect::StoreQuorum(_)
                | Effect::Debug(_)
                | Effect::Key(_)
                | Effect::Admit(_)
                | Effect::Exit(_)) => self.effects.entry(me).or_default().push(effect),
            }
        }
    }

    /// Advances to the next event.
    fn step(&mut self) {
        let timer = self.deadlines.iter().map(|(&id, &at)| (at, id)).min();
        let next = self.network.step(&mut self.now, Instant::from_nanos(u64::MAX), timer);
        let (id, input) = next.expect("nothing will ever happen again");
        if let Some(stack) = self.stacks.get_mut(&id) {
            stack.handle(self.now, input.unwrap_or(Input::Timeout)).expect("well-formed");
            self.drain(id);
        }
    }

    /// Runs until `done` returns true, for one minute at most.
    fn until(&mut self, what: &str, done: impl Fn(&mut Self) -> bool) {
        let end = self.now + Duration::from_secs(60);
        while !done(self) {
            assert!(self.now < end, "{what}: not within a minute");
            self.step();
        }
    }

    /// Runs until these nodes, and no others, are on one ring and have synchronized.
    fn wait_for_ring(&mut self, ids: &[u32]) {
        let members = set(ids);
        self.until("ring", |world| {
            ids.iter().all(|&id| {
                let status = world.stacks[&node(id)].status();
                status.synchronized && status.ring_members == members
            })
        });
    }

    fn ask(&mut self, id: u32, command: Command) -> RequestId {
        self.requests += 1;
        let request = RequestId { session: SessionId(1), number: self.requests };
        let stack = self.stacks.get_mut(&node(id)).expect("started");
        stack.command(self.now, request, command);
        self.drain(node(id));
        request
    }

    fn reply(&self, id: u32, request: RequestId) -> Option<&Reply> {
        self.effects[&node(id)].iter().find_map(|effect| {
            let Effect::Reply { to, reply } = effect else { return None };
            (*to == request).then_some(reply)
        })
    }

    fn status(&mut self, id: u32) -> Status {
        let request = self.ask(id, Command::Status);
        let Some(Reply::Status(status)) = self.reply(id, request) else { panic!("no status") };
        (**status).clone()
    }

    fn nodes(&mut self, id: u32) -> Vec<Node> {
        let request = self.ask(id, Command::Nodes);
        let Some(Reply::Nodes(nodes)) = self.reply(id, request) else { panic!("no nodes") };
        nodes.clone()
    }

    fn has(&self, id: u32, wanted: impl Fn(&Effect) -> bool) -> bool {
        self.effects[&node(id)].iter().any(wanted)
    }

    fn has_left(&self, id: u32) -> bool {
        self.has(id, |effect| *effect == Effect::Exit(Exit::Left))
    }

    /// Makes a node leave, and removes its daemon afterwards.
    fn leave(&mut self, id: u32, remove: bool) {
        let request = self.ask(id, Command::Leave(Leave { remove, force: false }));
        self.until("leave", |world| world.has_left(id));
        assert_eq!(self.reply(id, request), Some(&Reply::Done));
        self.kill(id);
    }

    /// Nodes, Expected votes, Total votes, Node votes, Quorum, and whether activity is blocked.
    fn shown(&mut self, id: u32) -> (usize, u32, u32, u32, u32, bool) {
        let Status { members, verdict, me, .. } = self.status(id);
        let [expected, total, needed] =
            [verdict.expected, verdict.present, verdict.needed].map(Votes::get);
        (members, expected, total, me.votes, needed, !verdict.quorate)
    }
}

/// Configuration text of [`THREE`] in this version.
fn text(version: u64) -> Vec<u8> {
    text_of(File { version, ..THREE })
}

/// Configuration text for a file. The list of nodes is the same for every file, and only the vote
/// settings differ. The nodes get their configuration from the file, not from the text.
pub(crate) fn text_of(
    File { nodes, two_node, expected, version, waits, is_unsafe, .. }: File,
) -> Vec<u8> {
    let entry = |id: u32| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>");
    let entries: String = (1..=4).map(entry).collect();
    let [two_node, waits] = [two_node, waits].map(u32::from);
    let votes = nodes + 10 * two_node + 20 * waits + 100 * expected.unwrap_or(0);
    let cman = match votes {
        _ if is_unsafe => "<cman expected_votes=\"1\"/>".to_owned(),
        3 => String::new(),
        votes => format!("<cman expected_votes=\"{}\"/>", 1000 + votes),
    };
    format!(
        "<cluster name=\"iscsicluster\" config_version=\"{version}\">{cman}\
         <clusternodes>{entries}</clusternodes></cluster>"
    )
    .into_bytes()
}

/// Configuration that a node gets from this text, provided that the text matches this file.
pub(crate) fn reconfiguration(me: NodeId, text: &[u8], file: File) -> Box<Reconfiguration> {
    let read = confdb::load::configuration("cluster.conf", text).expect("it is valid");
    let version = read.cluster.config_version.into();
    let Config { ring, nodes, voting, disallowed, shutdown_timeout, .. } =
        config(me.get(), 1, RingSeq::default(), File { version, ..file });
    let (voting, tuning) = (Some(voting), ring.tuning());
    let shown = Shown { keys: Vec::new(), objects: read.tree };
    Box::new(Reconfiguration {
        version,
        nodes,
        voting,
        keeps_votes: false,
        tuning,
        disallowed,
        shutdown_timeout,
        shown,
        separates: None,
        keys: 0,
    })
}

pub(crate) fn config(id: u32, boot: u64, last: RingSeq, file: File) -> Config {
    let identity = Identity { me: node(id), boot, weight: 1, seed: u64::from(id) };
    let limits = Limits::for_packet(1400);
    let entry = |id: u32| NodeEntry {
        id: node(id),
        name: format!("iscsi{id}"),
        votes: 1,
        addresses: vec![[192, 168, 10, u8::try_from(10 + id).expect("few")].into()],
    };
    let votes = (1..=file.nodes).map(|id| (node(id), Votes::ONE)).collect();
    let expected = file.expected.map(Votes::new);
    // Nodes that were started with one more node than others still hold the same text.
    let text = text_of(File { nodes: file.nodes.min(3), ..file });
    let read = confdb::load::configuration("f", &text).expect("it is valid");
    let rules = quorum::Rules { wait_for_all: file.waits, ..quorum::Rules::default() };
    let voting = quorum::Config::new(node(id), votes, expected, file.two_node);
    Config {
        ring: totem::Config::new(identity, Timing::default(), limits).expect("defaults work"),
        last,
        cluster: "iscsicluster".to_owned(),
        cluster_id: 46516,
        config_version: file.version,
        nodes: (1..=file.nodes).map(entry).collect(),
        voting: voting.and_then(|voting| voting.with_rules(rules)).expect("valid"),
        disallowed: file.disallowed,
        shutdown_timeout: Duration::from_secs(5),
        held: StoredConfiguration { text: text.into(), ..StoredConfiguration::default() },
        shown: Shown { keys: Vec::new(), objects: read.tree },
    }
}

mod consents;
mod departing;
mod faults;
mod hazards;
mod hosts;
mod links;
mod lookup;
mod managers;
mod ports;
mod quorum_loss;
mod register;
mod versions;

impl Stack {
    fn status(&self) -> Status {
        self.services.status(&self.ring, &self.members)
    }
}

fn states(rows: &[Node]) -> Vec<NodeState> {
    rows.iter().map(|row| row.state).collect()
}

#[test]
fn a_two_node_cluster_has_the_same_status_as_in_cman() {
    use NodeState::{Dead, Member};
    let mut world = World::new();
    world.start(&[1], TWO);
    world.wait_for_ring(&[1]);
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    let alone = world.nodes(1);
    assert_eq!(states(&alone), [Member, Dead]);
    assert_eq!(alone[1].incarnation, 0);
    world.start(&[2], TWO);
    world.wait_for_ring(&[1, 2]);
    for id in [1, 2] {
        assert_eq!(world.shown(id), (2, 1, 2, 1, 1, false));
        let status = world.status(id);
        assert!(status.two_node);
        assert_eq!((status.cluster.as_str(), status.cluster_id), ("iscsicluster", 46516));
        assert_eq!((status.config_version, status.me.name), (5, format!("iscsi{id}")));
    }
    // Each node saw itself first, and its peer on the common ring.
    let (one, two) = (world.nodes(1), world.nodes(2));
    let generation = world.status(1).generation;
    assert_eq!(one[0].incarnation, alone[0].incarnation);
    assert_eq!((one[1].incarnation, two[0].incarnation), (generation, generation));
    assert_eq!(one[1].addresses, [std::net::IpAddr::from([192, 168, 10, 12])]);
    assert_eq!(one[0].joined, alone[0].joined);
}

#[test]
fn leaving_and_joining_give_the_same_status_as_in_cman() {
    use NodeState::{Dead, Member};
    let mut world = World::new();
    world.start(&[1, 2], TWO);
    world.wait_for_ring(&[1, 2]);
    for remove in [false, true] {
        let incarnation = world.nodes(1)[1].incarnation;
        world.leave(2, remove);
        world.wait_for_ring(&[1]);
        assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
        let rows = world.nodes(1);
        assert_eq!(states(&rows), [Member, Dead]);
        assert_eq!((rows[1].incarnation, rows[1].joined), (incarnation, None));
        assert_eq!(rows[1].departure, Some(Departure::Found(Evidence::Left)));
        world.start(&[2], TWO);
        world.wait_for_ring(&[1, 2]);
        assert!(world.nodes(1)[1].incarnation > incarnation);
    }
    world.leave(1, false);
    world.wait_for_ring(&[2]);
}

#[test]
fn a_three_node_cluster_has_the_same_status_as_in_cman() {
    use NodeState::{Dead, Member};
    let mut world = World::new();
    world.start(&[1], THREE);
    world.wait_for_ring(&[1]);
    assert_eq!(world.shown(1), (1, 3, 1, 1, 2, true));
    world.start(&[2], THREE);
    world.wait_for_ring(&[1, 2]);
    assert_eq!(world.shown(1), (2, 3, 2, 1, 2, false));
    assert_eq!(states(&world.nodes(1)), [Member, Member, Dead]);
    world.start(&[3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(world.shown(3), (3, 3, 3, 1, 2, false));
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    assert_eq!(world.shown(1), (2, 3, 2, 1, 2, false));
    assert_eq!(states(&world.nodes(1)), [Member, Member, Dead]);
    world.start(&[3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.kill(1);
    world.wait_for_ring(&[2, 3]);
    world.kill(2);
    world.wait_for_ring(&[3]);
    assert_eq!(world.shown(3), (1, 3, 1, 1, 2, true));
    assert_eq!(states(&world.nodes(3)), [Dead, Dead, Member]);
}

#[test]
fn leaving_with_remove_lowers_the_quorum_until_the_node_rejoins() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.leave(3, false);
    world.wait_for_ring(&[1, 2]);
    assert_eq!(world.shown(1), (2, 3, 2, 1, 2, false));
    world.start(&[3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.leave(3, true);
    world.wait_for_ring(&[1, 2]);
    assert_eq!(world.shown(1), (2, 2, 2, 1, 2, false));
    assert_eq!(world.shown(2), (2, 2, 2, 1, 2, false));
    world.leave(2, true);
    world.wait_for_ring(&[1]);
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    world.start(&[2], THREE);
    world.wait_for_ring(&[1, 2]);
    for id in [1, 2] {
        assert_eq!(world.shown(id), (2, 3, 2, 1, 2, false));
    }
}

#[test]
fn an_unconfigured_node_is_admitted_without_a_vote() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait_for_ring(&[1, 2]);
    world.start(&[4], File { nodes: 4, ..THREE });
    world.wait_for_ring(&[1, 2, 4]);
    // The file of node 4 counts its vote. The quorate members do not, so node 4 does not either.
    assert_eq!(world.shown(1), (3, 3, 2, 1, 2, false));
    assert_eq!(world.shown(4), (3, 3, 2, 0, 2, false));
    let rows = world.nodes(1);
    assert_eq!((rows[3].name.as_str(), rows[3].votes), ("Node4", 0));
    let report = Report::NoEntry { node: node(4), name: "iscsi4".to_owned() };
    assert!(world.has(1, |effect| *effect == Effect::Report(report.clone())));
}

/// Configurations and raw messages that the attached session of a node received, in short form.
fn seen(world: &World, id: u32) -> Vec<String> {
    let seen = |effect: &Effect| {
        let Effect::Notify { notice, .. } = effect else { return None };
        if let Notice::Configuration(c) = notice {
            return Some(format!("{:?} {:?}", c.kind, c.members));
        }
        let Notice::Message { from, payload, .. } = notice else { return None };
        Some(format!("{from}: {}", String::from_utf8_lossy(payload)))
    };
    world.effects[&node(id)].iter().filter_map(seen).collect()
}

#[test]
fn all_clients_get_configurations_and_messages_in_the_same_order() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    for id in [1, 2, 3] {
        world.ask(id, Command::Attach);
    }
    for text in ["a", "b", "c"] {
        for id in [1, 2, 3] {
            let payload = Bytes::from(text);
            let guarantee = if text == "b" { Guarantee::Safe } else { Guarantee::Agreed };
            let request = world.ask(id, Command::Multicast { guarantee, payload });
            assert_eq!(world.reply(id, request), Some(&Reply::Done));
        }
    }
    world.until("messages", |world| [1, 2, 3].iter().all(|&id| seen(world, id).len() == 10));
    let first = seen(&world, 1);
    assert_eq!(first[0], "Regular {n1, n2, n3}");
    assert_eq!((seen(&world, 2), seen(&world, 3)), (first.clone(), first));
    world.leave(3, false);
    world.wait_for_ring(&[1, 2]);
    let changes = ["Transitional {n1, n2}", "Regular {n1, n2}"];
    assert_eq!(seen(&world, 1)[10..], changes);
    assert_eq!(seen(&world, 2)[10..], changes);
}

#[test]
fn an_impossible_multicast_is_refused_with_the_reason() {
    let mut world = World::new();
    world.start(&[1], TWO);
    let multicast = |size: usize| {
        let payload = Bytes::from(vec![0; size]);
        Command::Multicast { guarantee: Guarantee::Agreed, payload }
    };
    let max = Limits::for_packet(1400).message - HEADER;
    let request = world.ask(1, multicast(max + 1));
    let refusal = Refusal::TooLarge { size: max + 1, most: max };
    assert_eq!(world.reply(1, request), Some(&Reply::Refused(refusal)));
    // Without a ring, messages are queued until the lane is full.
    let first = world.ask(1, multicast(max));
    assert_eq!(world.reply(1, first), Some(&Reply::Done));
    let full = [(); 3].map(|()| world.ask(1, multicast(max))).last().copied().expect("three");
    assert_eq!(world.reply(1, full), Some(&Reply::Refused(Refusal::TryAgain)));
    world.wait_for_ring(&[1]);
    world.ask(1, Command::Leave(Leave::default()));
    let late = world.ask(1, multicast(1));
    assert_eq!(world.reply(1, late), Some(&Reply::Refused(Refusal::Leaving)));
}

#[test]
fn a_gathering_node_leaves_at_once() {
    let mut world = World::new();
    world.start(&[1], TWO);
    let start = world.now;
    world.leave(1, false);
    assert!(world.now.since(start) < Duration::from_millis(500), "took {:?}", world.now);
}

#[test]
fn watchers_are_notified_of_members_and_quorum() {
    let mut world = World::new();
    world.start(&[1], THREE);
    world.ask(1, Command::Watch { on: true, objects: false });
    world.start(&[2], THREE);
    world.wait_for_ring(&[1, 2]);
    assert!(world.has(1, |effect| matches!(effect,
        Effect::Notify { notice: Notice::Quorum(verdict), .. } if verdict.quorate)));
    assert!(world.has(1, |effect| matches!(effect,
        Effect::Notify { notice: Notice::Membership(event), .. }
            if event.members == set(&[1, 2]))));
    world.ask(1, Command::Watch { on: false, objects: false });
    let told = world.effects[&node(1)].len();
    world.kill(2);
    world.wait_for_ring(&[1]);
    let later = &world.effects[&node(1)][told..];
    assert!(!later.iter().any(|effect| matches!(effect, Effect::Notify { .. })));
}
