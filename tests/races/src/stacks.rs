//! The path of a group message through stack and transport, without I/O: three nodes in one thread.
//!
//! Time is virtual, and encrypted packets are passed in memory. So equal arguments always cause the
//! same instructions.

mod adapter;
mod wiring;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use confdb::cluster::local::LocalNode;
use daemon::settings::{Overrides, settings};
use daemon::stack::command::{Command, GroupCommand, RequestId, SessionId};
use daemon::stack::effect::{Effect, GroupNotice, Notice, Reply};
use daemon::stack::{Config, StoredConfiguration};
use totem::{Guarantee, Input, Instant, NodeId, RingSeq};

use self::adapter::MemoryAdapter;
pub(crate) use self::wiring::Wiring;

const NODES: usize = 3;

const CONFIGURATION: &[u8] = br#"<cluster name="bench" config_version="1"><clusternodes>
<clusternode name="node1" nodeid="1"/>
<clusternode name="node2" nodeid="2"/>
<clusternode name="node3" nodeid="3"/>
</clusternodes></cluster>"#;

/// Virtual time in which each node handles its packets once.
const STEP: Duration = Duration::from_micros(100);

/// Maximum virtual time for each stage of a run.
const TIMEOUT: Duration = Duration::from_secs(60);

const REQUEST: RequestId = RequestId { session: SessionId(1), number: 0 };

/// Fragment type of a complete message.
const WHOLE: u8 = 3;

/// The messages that the programs send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Traffic {
    /// Size of a message, bytes.
    pub(crate) size: usize,
    /// Number of nodes that send. The others only receive.
    pub(crate) senders: usize,
    /// Maximum number of undelivered messages of each sender.
    pub(crate) window: usize,
}

struct Node<W> {
    id: NodeId,
    wiring: W,
    adapter: MemoryAdapter,
    size: usize,
    window: usize,
    deadline: Option<Instant>,
    /// The message to send, with the prefix of the group.
    message: Bytes,
    group_members: usize,
    undelivered: usize,
    delivered: u64,
}

/// Runs until each node has delivered this many messages. Returns the number of datagrams.
///
/// # Panics
/// If the nodes stall, or reject a packet or a request.
pub(crate) fn deliver<W: Wiring>(traffic: Traffic, messages: u64) -> u64 {
    let mut now = Instant::default();
    let mut nodes: Vec<Node<W>> = (0..NODES).map(|index| Node::new(index, traffic, now)).collect();
    run_until(&mut nodes, &mut now, |node| node.wiring.stack().ring_members().len() == NODES);
    let settled = now + Duration::from_secs(1);
    run_until(&mut nodes, &mut now, |node| node.deadline > Some(settled));
    for node in &mut nodes {
        let join = GroupCommand::Join { group: Bytes::from_static(b"bench"), pid: 1, ring: false };
        node.request(now, join);
        node.drain(now);
    }
    run_until(&mut nodes, &mut now, |node| node.delivered >= messages)
}

/// Returns the number of datagrams.
fn run_until<W: Wiring>(
    nodes: &mut [Node<W>],
    now: &mut Instant,
    is_done: impl Fn(&mut Node<W>) -> bool,
) -> u64 {
    let (end, mut datagrams) = (*now + TIMEOUT, 0);
    while !nodes.iter_mut().all(&is_done) {
        assert!(*now < end, "the nodes have stalled");
        *now = *now + STEP;
        for index in 0..nodes.len() {
            nodes[index].step(*now);
            while let Some(datagram) = nodes[index].adapter.next_outgoing() {
                let from = nodes[index].id;
                let is_receiver = |id| datagram.to.map_or(id != from, |to| id == to);
                for node in nodes.iter_mut().filter(|node| is_receiver(node.id)) {
                    node.adapter.receive(&datagram);
                }
                datagrams += 1;
            }
        }
    }
    datagrams
}

/// The default settings of a node. Names need no addresses here.
fn config(index: usize) -> (NodeId, Config) {
    let loaded = confdb::load::configuration("cluster.conf", CONFIGURATION);
    let cluster = loaded.expect("the text is valid").cluster;
    let (node, address) = (&cluster.nodes[index], Ipv4Addr::new(192, 0, 2, 1).into());
    let me = LocalNode { id: node.id, name: node.name.clone(), address };
    let settings = settings(&cluster, &me, &BTreeMap::new(), &Overrides::default());
    let settings = settings.expect("the defaults fit together");
    let stored = StoredConfiguration { text: CONFIGURATION.into(), ..Default::default() };
    let config = settings.stack(1, settings.me.get().into(), RingSeq::new(0), stored);
    (settings.me, config.expect("the settings are checked"))
}

impl<W: Wiring> Node<W> {
    fn new(index: usize, traffic: Traffic, now: Instant) -> Self {
        let (id, config) = config(index);
        Self {
            id,
            adapter: MemoryAdapter::new(id, &config),
            wiring: W::start(config, now),
            size: traffic.size,
            window: if index < traffic.senders { traffic.window } else { 0 },
            deadline: Some(now),
            message: Bytes::new(),
            group_members: 0,
            undelivered: 0,
            delivered: 0,
        }
    }

    /// Handles packets, the timer and requests. Like the daemon, it drains after each batch.
    fn step(&mut self, now: Instant) {
        if self.adapter.has_incoming() {
            self.wiring.receive(now, &mut self.adapter);
            self.drain(now);
        }
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            self.wiring.stack().handle(now, Input::Timeout).expect("this is no packet");
            self.drain(now);
        }
        if self.group_members == NODES && self.undelivered < self.window {
            for _ in self.undelivered..self.window {
                self.undelivered += 1;
                let (guarantee, message) = (Guarantee::Agreed, self.message.clone());
                self.request(now, GroupCommand::Multicast { guarantee, message });
            }
            self.drain(now);
        }
    }

    fn request(&mut self, now: Instant, command: GroupCommand) {
        self.wiring.stack().command(now, REQUEST, Command::Group(command));
        self.execute(now, false);
    }

    fn drain(&mut self, now: Instant) {
        self.deadline = self.execute(now, true);
    }

    fn execute(&mut self, now: Instant, with_timers: bool) -> Option<Instant> {
        self.wiring.execute(now, &mut self.adapter, with_timers, |stack, effect| match effect {
            Effect::Notify { notice, .. } | Effect::NotifyAll { notice, .. } => {
                if let Notice::Group(GroupNotice::Message { from, .. }) = notice {
                    self.delivered += 1;
                    self.undelivered -= usize::from(from.node == self.id);
                } else if let Notice::Group(GroupNotice::View(view)) = notice {
                    self.group_members = view.members.len();
                }
            }
            Effect::Reply { reply: Reply::JoinedGroup(prefix), .. } => {
                let payload = vec![0x5a; self.size];
                self.message = [&prefix[..], &[WHOLE], &payload].concat().into();
            }
            Effect::Reply { reply, .. } => assert!(matches!(reply, Reply::Done), "{reply:?}"),
            Effect::Store(seq) => {
                stack.handle(now, Input::Stored(*seq)).expect("this is no packet");
            }
            Effect::File(_) | Effect::Exit(_) => panic!("a steady node requests {effect:?}"),
            Effect::Send { .. }
            | Effect::Report(_)
            | Effect::StoreQuorum(_)
            | Effect::Debug(_)
            | Effect::Key(_)
            | Effect::Admit(_)
            | Effect::Wait(_) => {}
        })
    }
}

#[cfg(test)]
mod tests {
    use daemon::stack::{LinkedStack, Stack};

    use super::{Traffic, deliver};

    #[test]
    fn both_wirings_deliver_with_the_same_number_of_datagrams() {
        for (size, senders, window) in [(64, 1, 1), (1024, 3, 32)] {
            let traffic = Traffic { size, senders, window };
            assert_eq!(deliver::<LinkedStack>(traffic, 500), deliver::<Stack>(traffic, 500));
        }
    }
}
