//! Record of all externally visible events of a run, shared by the checkers.
//!
//! Only effects and notices of a stack are recorded, not its internal state. The same checkers
//! could therefore judge any other implementation. An event is recorded after the checkers have
//! accepted it.
//!
//! The notation is that of Moser, Amir, Melliar-Smith and Agarwal, "Extended Virtual Synchrony"
//! (ICDCS 1994). `com_p(R)` is the regular configuration of ring R together with the transitional
//! configuration that follows it at p. A process is one node from one start to its end.

use std::collections::BTreeMap;

use bytes::Bytes;
use totem::{Guarantee, RingId};

use super::group::NodeIndexSet;
use crate::message::MessageId;

/// One event at one node.
#[derive(Clone, Debug)]
pub struct Seen<'a> {
    /// Index of the node.
    pub node: usize,
    pub what: What<'a>,
}

#[derive(Clone, Debug)]
pub enum What<'a> {
    /// The daemon started a new process.
    Started,
    /// The process ended, by a crash or a clean leave.
    Failed,
    /// A client is about to send a message.
    Submitted {
        message: MessageId,
        guarantee: Guarantee,
        payload: &'a Bytes,
    },
    /// The daemon accepted or refused the message.
    Answered {
        message: MessageId,
        accepted: bool,
    },
    Transitional(Change),
    Regular(Change),
    Delivered {
        /// The message according to its content.
        message: MessageId,
        /// The sender according to the ring.
        from: usize,
        /// The guarantee according to the ring.
        guarantee: Guarantee,
        payload: &'a Bytes,
    },
    /// The members of a ring have synchronized.
    Synced(Membership),
    /// The node gained or lost quorum.
    Verdict {
        quorate: bool,
    },
    /// The node has processed everything that was due at this instant.
    Settled,
}

/// A configuration as it was delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    /// The new ring.
    pub ring: RingId,
    /// The ring that this process comes from.
    pub previous: Option<RingId>,
    pub members: NodeIndexSet,
    pub joined: NodeIndexSet,
    pub left: NodeIndexSet,
}

/// A membership, announced after synchronization.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Membership {
    pub ring: RingId,
    pub members: NodeIndexSet,
    /// Nodes that joined since the last announcement.
    pub joined: NodeIndexSet,
    /// Nodes that left since the last announcement.
    pub left: NodeIndexSet,
}

/// The ring of a process, and the messages that it delivered there.
#[derive(Clone, Debug)]
pub struct LocalRing {
    /// The ring of the last regular configuration.
    pub ring: RingId,
    /// Messages of the regular configuration, in order of delivery.
    pub regular: Vec<MessageId>,
    /// The transitional configuration that follows the regular one.
    pub transitional: Option<Change>,
    /// Messages of the transitional configuration, in order of delivery.
    pub extra: Vec<MessageId>,
}

/// One node with all its starts.
#[derive(Clone, Debug, Default)]
pub struct Process {
    pub alive: bool,
    /// Number of starts.
    pub boot: u32,
    /// State of the running process; `None` before its first configuration.
    pub local_ring: Option<LocalRing>,
    /// The last ring that any process of this node installed.
    pub last_ring: Option<RingId>,
    /// The last membership that was announced to the running process.
    pub view: Option<Membership>,
    /// Members of that membership that stayed in every configuration since. Their announced votes
    /// are still valid.
    pub voters: NodeIndexSet,
    /// The last announced quorum state.
    pub quorate: bool,
    /// Whether any process of this node delivered a message, by sender and number.
    delivered: Vec<Vec<bool>>,
}

/// One ring, as seen by all nodes.
#[derive(Clone, Debug)]
pub struct Ring {
    /// The members, as the first node that installed the ring received them.
    pub members: NodeIndexSet,
    /// Nodes that installed the ring.
    pub installed: NodeIndexSet,
    /// Nodes that left the ring for another regular configuration.
    pub moved_on: NodeIndexSet,
    /// Common order of the messages in the regular configuration: the longest prefix that any
    /// member delivered.
    pub order: Vec<MessageId>,
    /// Transitional deliveries of processes that left the ring. They are checked again when later
    /// deliveries complete the order.
    pub passages: Vec<Passage>,
}

/// Messages that one process delivered in the transitional configuration after a ring.
#[derive(Clone, Debug)]
pub struct Passage {
    pub node: usize,
    /// Members of the transitional configuration.
    pub members: NodeIndexSet,
    /// Number of messages that the process had delivered before, in the order of the ring.
    pub prefix: usize,
    /// Messages of the transitional configuration, in order of delivery.
    pub extra: Vec<MessageId>,
}

/// State of a message at the sender's daemon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SendState {
    /// The daemon has not replied yet.
    Submitted,
    Accepted,
    Refused,
}

#[derive(Clone, Debug)]
pub struct Sent {
    /// The start of the sender that sent it.
    pub boot: u32,
    pub guarantee: Guarantee,
    pub payload: Bytes,
    pub standing: SendState,
    /// The ring that ordered the message; `None` before its first delivery.
    pub ring: Option<RingId>,
    /// Position in the order of that ring, if a regular configuration delivered it.
    pub position: Option<usize>,
    /// Vector clock: for each sender, the number of messages that were delivered before this one
    /// was sent.
    pub clock: Vec<usize>,
}

/// The events of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Nodes by index.
    pub processes: Vec<Process>,
    pub rings: BTreeMap<RingId, Ring>,
    /// Messages by sender and number.
    pub sent: Vec<Vec<Sent>>,
    clocks: Vec<Vec<usize>>,
}

impl History {
    #[must_use]
    pub fn new(nodes: usize) -> Self {
        let process = Process { delivered: vec![Vec::new(); nodes], ..Process::default() };
        Self {
            processes: vec![process; nodes],
            rings: BTreeMap::new(),
            sent: vec![Vec::new(); nodes],
            clocks: vec![vec![0; nodes]; nodes],
        }
    }

    /// The message with this id, if it was ever sent.
    #[must_use]
    pub fn message(&self, id: MessageId) -> Option<&Sent> {
        self.sent.get(id.sender)?.get(id.number)
    }

    /// Whether any process of this node delivered the message.
    #[must_use]
    pub fn has_delivered(&self, node: usize, id: MessageId) -> bool {
        self.processes[node].delivered[id.sender].get(id.number).copied().unwrap_or(false)
    }

    /// Whether the daemon refused the message because its backlog was full.
    #[must_use]
    pub fn was_refused(&self, id: MessageId) -> bool {
        self.sent[id.sender].get(id.number).is_some_and(|sent| sent.standing == SendState::Refused)
    }

    /// State of the running process, if it has a configuration.
    #[must_use]
    pub fn local_ring(&self, node: usize) -> Option<&LocalRing> {
        let process = &self.processes[node];
        process.local_ring.as_ref().filter(|_| process.alive)
    }

    /// Nodes with a running process.
    #[must_use]
    pub fn alive(&self) -> NodeIndexSet {
        (0..self.processes.len()).filter(|node| self.processes[*node].alive).collect()
    }

    /// Records an event that the checkers have accepted.
    pub fn enter(&mut self, seen: &Seen<'_>) {
        let node = seen.node;
        match &seen.what {
            What::Started => self.start(node),
            What::Failed => self.processes[node].alive = false,
            What::Submitted { message, guarantee, payload } => {
                let clock = self.clocks[node].clone();
                self.submit(*message, *guarantee, payload, clock);
            }
            What::Answered { message, accepted } => {
                let standing = if *accepted { SendState::Accepted } else { SendState::Refused };
                self.sent[message.sender][message.number].standing = standing;
            }
            What::Transitional(change) => {
                let process = &mut self.processes[node];
                process.voters = process.voters.and(change.members);
                if let Some(local) = &mut process.local_ring {
                    local.transitional = Some(*change);
                }
            }
            What::Regular(change) => self.install(node, change),
            What::Delivered { message, .. } => self.deliver(node, *message),
            What::Synced(view) => {
                self.processes[node].view = Some(*view);
                self.processes[node].voters = view.members;
            }
            What::Verdict { quorate } => self.processes[node].quorate = *quorate,
            What::Settled => {}
        }
    }

    fn start(&mut self, node: usize) {
        let process = &mut self.processes[node];
        process.alive = true;
        process.boot += 1;
        process.local_ring = None;
        process.view = None;
        process.voters = NodeIndexSet::EMPTY;
        process.quorate = false;
        self.clocks[node].fill(0);
    }

    fn submit(&mut self, id: MessageId, guarantee: Guarantee, payload: &Bytes, clock: Vec<usize>) {
        let boot = self.processes[id.sender].boot;
        debug_assert_eq!(self.sent[id.sender].len(), id.number, "clients count without gaps");
        self.sent[id.sender].push(Sent {
            boot,
            guarantee,
            payload: payload.clone(),
            standing: SendState::Submitted,
            ring: None,
            position: None,
            clock,
        });
    }

    fn install(&mut self, node: usize, change: &Change) {
        let process = &mut self.processes[node];
        let fresh = LocalRing {
            ring: change.ring,
            regular: Vec::new(),
            transitional: None,
            extra: Vec::new(),
        };
        let before = process.local_ring.replace(fresh);
        process.last_ring = Some(change.ring);
        if let Some(before) = before
            && let Some(old) = self.rings.get_mut(&before.ring)
        {
            old.moved_on.insert(node);
            old.passages.push(Passage {
                node,
                members: before.transitional.map_or(NodeIndexSet::EMPTY, |change| change.members),
                prefix: before.regular.len(),
                extra: before.extra,
            });
        }
        let ring = self.rings.entry(change.ring).or_insert_with(|| Ring {
            members: change.members,
            installed: NodeIndexSet::EMPTY,
            moved_on: NodeIndexSet::EMPTY,
            order: Vec::new(),
            passages: Vec::new(),
        });
        ring.installed.insert(node);
    }

    fn deliver(&mut self, node: usize, id: MessageId) {
        let process = &mut self.processes[node];
        let seen = &mut process.delivered[id.sender];
        if seen.len() <= id.number {
            seen.resize(id.number + 1, false);
        }
        seen[id.number] = true;
        self.clocks[node][id.sender] = id.number + 1;
        let Some(local) = &mut process.local_ring else { return };
        let sent = &mut self.sent[id.sender][id.number];
        sent.ring = Some(local.ring);
        if local.transitional.is_some() {
            local.extra.push(id);
            return;
        }
        local.regular.push(id);
        if let Some(ring) = self.rings.get_mut(&local.ring)
            && ring.order.len() < local.regular.len()
        {
            sent.position = Some(ring.order.len());
            ring.order.push(id);
        }
    }
}
