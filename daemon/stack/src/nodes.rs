//! The node table: which nodes of the ring are members of the cluster. The ring provides
//! reachability. Cluster membership also requires a matching cluster name and configuration
//! version.
//!
//! A node on the ring is first *joining*. After all nodes have exchanged their hello messages it
//! becomes a *member*, or it stays out, with a report that names both conflicting values, or it is
//! *disallowed* (see [`disallowed`]). It is *leaving* after it has announced its departure or was
//! killed, and *dead* from the first configuration without it.
//!
//! Configured nodes are never removed from the table. The number of other nodes is limited to
//! [`MAX_UNCONFIGURED`].

pub(crate) mod disallowed;
mod entry;
pub(crate) mod hello;
pub(crate) mod hosts;
mod kill;
mod leave;
mod message;
pub(super) mod reconfigure;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorum::{Quorum, State};
use totem::{Configuration, Instant, Kind, NodeId, NodeSet, RingId};

use self::entry::{Entry, HostVerdict};
use self::hello::{Cluster, Hello};
use self::hosts::{Holder, HostId, Unproven};
use self::kill::Kills;
use self::leave::Leaving;
use self::message::Message;
use super::command::{Leave, RequestId};
use super::config::Config;
use super::effect::{Conflict, Departure, Exit, Node, NodeState, Notice, Report};
use super::outbox::Outbox;
use super::sync::States;
use super::wire::{MessageError, PROTOCOL, ServiceId};

/// Maximum number of nodes in the table that are not configured. A ring has fewer members, so there
/// is always a dead node that can be removed for a new one.
pub(crate) const MAX_UNCONFIGURED: usize = 1024;

/// The node table.
#[derive(Debug)]
pub(crate) struct Nodes {
    me: NodeId,
    cluster: Cluster,
    entries: BTreeMap<NodeId, Entry>,
    /// Nodes that continue from the old ring to the next one. Not empty only between a transitional
    /// and the next regular configuration.
    survivors: NodeSet,
    leaving: Leaving,
    kills: Kills,
    /// Whether nodes that rejoin with state are kept out.
    disallowed: bool,
    /// This node has never been a member together with others.
    fresh: bool,
    /// This node has state that forbids merging it after a partition.
    dirty: bool,
    /// The current ring, and the previous one.
    ring: Option<RingId>,
    from: Option<RingId>,
    /// Nodes that were removed from the configuration and are still on the ring. They are removed
    /// from the table when they leave.
    obsolete: NodeSet,
    /// Whether the configuration is a `corosync.conf`.
    is_corosync: bool,
    /// The host of this node; `None` inside a program.
    host: Option<HostId>,
    unproven: Unproven,
    /// Whether a member has gone since the hosts were judged, so that `unproven` may be outdated.
    has_lost_member: bool,
    /// The latest host of each id, also of one that a version may add while this ring lasts.
    holders: BTreeMap<NodeId, Holder>,
    /// The nodes of this ring that are refused for their hosts.
    other_hosts: NodeSet,
}

/// Nodes of this cluster on the ring that use its version of the configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Candidates {
    pub(crate) hellos: Vec<(NodeId, Hello)>,
    /// Nodes that are members or become members now.
    pub(crate) joining: NodeSet,
}

/// Members of the cluster that are not on the new ring.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Departed {
    pub(crate) gone: NodeSet,
    /// Subset of `gone`: nodes that left cleanly.
    pub(crate) left: NodeSet,
    /// Subset of `gone`: nodes whose votes the others no longer expect.
    pub(crate) removed: NodeSet,
}

impl Nodes {
    /// The configured nodes. All are dead except this one, which is joining.
    pub(crate) fn new(config: &Config) -> Self {
        let me = config.ring.identity().me;
        let mut entries: BTreeMap<NodeId, Entry> = config
            .nodes
            .iter()
            .map(|node| (node.id, Entry::new(node.name.clone(), true, node.addresses.clone())))
            .collect();
        entries.entry(me).or_insert_with(|| Entry::stranger(me)).state = NodeState::Joining;
        let cluster = Cluster {
            name: config.cluster.clone(),
            id: config.cluster_id,
            config_version: config.config_version,
        };
        Self {
            me,
            cluster,
            entries,
            survivors: NodeSet::new(),
            leaving: Leaving::default(),
            kills: Kills::default(),
            disallowed: config.disallowed,
            fresh: true,
            dirty: false,
            ring: None,
            from: None,
            obsolete: NodeSet::new(),
            is_corosync: config.held.revised.is_some(),
            host: None,
            unproven: Unproven::Nobody,
            has_lost_member: false,
            holders: BTreeMap::new(),
            other_hosts: NodeSet::new(),
        }
    }

    /// Cluster name, id and configuration version, which all members have in common.
    pub(crate) const fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.me
    }

    /// Encodes the state of this node for the state exchange.
    pub(crate) fn hello(&self, voting: State) -> Vec<u8> {
        let me = &self.entries[&self.me];
        let (name, addresses) = (me.name.clone(), me.addresses.clone());
        let (cluster, flags, from) = (self.cluster.clone(), self.flags(), self.from);
        Hello { cluster, flags, from, name, voting, addresses }.encode()
    }

    /// Handles a ring configuration. A regular one returns the members that were lost: all nodes
    /// that did not continue from the old ring, even if they are on the new one already.
    pub(crate) fn on_configuration(&mut self, configuration: &Configuration) -> Departed {
        if configuration.kind == Kind::Transitional {
            self.survivors.clone_from(&configuration.members);
            return Departed::default();
        }
        self.from = configuration.previous;
        self.ring = Some(configuration.ring);
        let survivors = std::mem::take(&mut self.survivors);
        let evidence = &configuration.change.evidence;
        let departed = self.departing(&survivors);
        self.has_lost_member |= !departed.gone.is_empty();
        for (&id, entry) in &mut self.entries {
            if entry.is_on_ring() && !survivors.contains(&id) {
                entry.depart(configuration.previous, evidence.get(&id).copied());
            }
            if configuration.members.contains(&id) && !entry.is_on_ring() {
                (entry.state, entry.host) = (NodeState::Joining, HostVerdict::Pending);
            }
            // The node that was responsible for killing it may be lost.
            entry.reported = None;
        }
        self.forget_obsolete();
        departed
    }

    /// Nodes that continue from the old ring, between two rings.
    pub(crate) const fn survivors(&self) -> &NodeSet {
        &self.survivors
    }

    /// Nodes of the old ring that are lost before this node has admitted them, and have not left
    /// cleanly. Call it between two rings.
    pub(crate) fn lost_while_joining(&self) -> NodeSet {
        let is_joining = |entry: &Entry| entry.state == NodeState::Joining && entry.leave.is_none();
        let joining = self.entries.iter().filter(|(_, entry)| is_joining(entry));
        joining.map(|(&id, _)| id).filter(|id| !self.survivors.contains(id)).collect()
    }

    /// Members that are lost if only `survivors` continue.
    pub(crate) fn departing(&self, survivors: &NodeSet) -> Departed {
        let mut departed = Departed::default();
        for (&id, entry) in &self.entries {
            if entry.is_admitted() && !survivors.contains(&id) {
                departed.gone.insert(id);
                if entry.leave.is_some() {
                    departed.left.insert(id);
                }
                if entry.leave.is_some_and(|leave| leave.remove) {
                    departed.removed.insert(id);
                }
            }
        }
        departed
    }

    /// Handles the hello messages of all nodes of this cluster on the ring. Admits joining nodes,
    /// except for those that must stay out, and returns the voting state of each. Returns an error
    /// if this node must leave.
    pub(crate) fn on_hellos(
        &mut self,
        now: Instant,
        ring: RingId,
        Candidates { hellos, joining }: Candidates,
        outbox: &mut Outbox,
    ) -> Result<BTreeMap<NodeId, State>, Exit> {
        if let Some(exit) = self.leaves_disallowed(&hellos, outbox) {
            return Err(exit);
        }
        let kept_out = self.nodes_to_disallow(&hellos);
        let mut voting = BTreeMap::new();
        for (id, hello) in hellos.into_iter().filter(|(id, _)| joining.contains(id)) {
            self.repeat_kill(id, hello.from, outbox);
            voting.insert(id, hello.voting.clone());
            let report = self.introduce(id, hello);
            report.into_iter().for_each(|report| outbox.report(report));
            let entry = self.entries.get_mut(&id).expect("inserted by `introduce`");
            if kept_out.contains(&id) {
                entry.state = NodeState::Disallowed;
            } else {
                entry.admit(now, ring);
            }
        }
        voting.retain(|&id, _| self.is_admitted(id));
        self.update_fresh();
        Ok(voting)
    }

    /// Removes members from the cluster unless they satisfy `stay`, because they do not use its
    /// configuration. They remain on the ring.
    pub(crate) fn remove_members(&mut self, stay: impl Fn(NodeId) -> bool) -> Departed {
        let mut departed = Departed::default();
        for (&id, entry) in &mut self.entries {
            if entry.is_admitted() && !stay(id) {
                entry.state = NodeState::Joining;
                entry.joined = None;
                departed.gone.insert(id);
            }
        }
        departed
    }

    /// Handles a message about nodes. Returns an exit if this node may leave the ring now, because
    /// its leave was delivered or because it was killed.
    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        body: Bytes,
        outbox: &mut Outbox,
    ) -> Result<Option<Exit>, MessageError> {
        match Message::decode(body)? {
            Message::Leave(leave) => Ok(self.on_leave(from, leave, outbox)),
            Message::Kill { node, reason } => Ok(self.on_kill(from, node, reason, outbox)),
        }
    }

    fn on_leave(&mut self, from: NodeId, leave: Leave, outbox: &mut Outbox) -> Option<Exit> {
        if let Some(entry) = self.entries.get_mut(&from).filter(|entry| entry.is_on_ring()) {
            entry.leave = Some(leave);
            if entry.is_admitted() {
                self.mark_leaving(from, outbox);
            }
        }
        (from == self.me && self.leaving.on_announced(outbox)).then_some(Exit::Left)
    }

    fn mark_leaving(&mut self, id: NodeId, outbox: &mut Outbox) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.state != NodeState::Leaving {
            entry.state = NodeState::Leaving;
            outbox.publish(&Notice::State { node: id, state: NodeState::Leaving });
        }
    }

    /// Announces that this node leaves, unless it already did.
    pub(crate) fn leave(&mut self, request: RequestId, leave: Leave, outbox: &mut Outbox) {
        self.leaving.begin(request, leave, outbox);
    }

    /// Leaves immediately if this node is between two rings, where nobody can receive an
    /// announcement. Returns whether it does.
    pub(crate) fn leaves_between_rings(&mut self, outbox: &mut Outbox) -> bool {
        self.leaving.leaves_between_rings(outbox)
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.leaving.has_begun()
    }

    /// The row of this node.
    pub(crate) fn own_row(&self, quorum: &Quorum) -> Node {
        self.entries[&self.me].row(self.me, quorum)
    }

    /// The whole table, by ascending id.
    pub(crate) fn rows(&self, quorum: &Quorum) -> Vec<Node> {
        self.entries.iter().map(|(&id, entry)| entry.row(id, quorum)).collect()
    }

    /// The names of the nodes in the configuration.
    pub(crate) fn names(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.configured().map(|id| (id, self.entries[&id].name.as_str()))
    }

    /// The nodes in the configuration, by ascending id.
    pub(crate) fn configured(&self) -> impl Iterator<Item = NodeId> {
        self.entries.iter().filter(|(_, entry)| entry.configured).map(|(&id, _)| id)
    }

    /// Number of members of the cluster.
    pub(crate) fn member_count(&self) -> usize {
        self.entries.values().filter(|entry| entry.state == NodeState::Member).count()
    }

    /// Whether the node is configured or was on the ring.
    pub(crate) fn is_known(&self, id: NodeId) -> bool {
        self.entries.contains_key(&id)
    }

    /// The members of the cluster.
    pub(crate) fn admitted(&self) -> NodeSet {
        let admitted = self.entries.iter().filter(|(_, entry)| entry.is_admitted());
        admitted.map(|(&id, _)| id).collect()
    }

    /// The members of the cluster, each with the sequence of the ring that admitted it.
    pub(crate) fn incarnations(&self) -> BTreeMap<NodeId, u64> {
        let admitted = self.entries.iter().filter(|(_, entry)| entry.is_admitted());
        admitted.map(|(&id, entry)| (id, entry.incarnation)).collect()
    }

    /// The leave that a node has announced, while it is still on the ring.
    pub(crate) fn announced_leave(&self, id: NodeId) -> Option<Leave> {
        self.entries.get(&id)?.leave
    }

    /// Why a node left, if it did.
    pub(crate) fn departure(&self, id: NodeId) -> Option<Departure> {
        self.entries.get(&id)?.departure
    }

    /// Whether the node is a member, so that its votes count.
    pub(crate) fn is_admitted(&self, id: NodeId) -> bool {
        self.entries.get(&id).is_some_and(Entry::is_admitted)
    }

    /// The hello messages of the nodes that belong to this cluster. The others are reported.
    pub(crate) fn introductions(
        &self,
        states: &States,
        outbox: &mut Outbox,
    ) -> BTreeMap<NodeId, Hello> {
        let mut hellos = BTreeMap::new();
        for &id in &states.members {
            match self.introduction(id, states) {
                Ok(Ok(hello)) => drop(hellos.insert(id, hello)),
                Ok(Err(why)) => outbox.report(Report::Conflict { node: id, why }),
                Err(error) => outbox.report(Report::Malformed { node: id, error }),
            }
        }
        hellos
    }

    /// The hello message of a member of the ring, or the conflict that keeps it out.
    fn introduction(
        &self,
        id: NodeId,
        states: &States,
    ) -> Result<Result<Hello, Conflict>, MessageError> {
        if let Some(&version) = states.foreign.get(&id) {
            let (remote, local) = (version.into(), PROTOCOL.into());
            return Ok(Err(Conflict::Protocol { remote, local }));
        }
        let bytes = states.piece(ServiceId::Nodes, id).cloned();
        let hello = Hello::decode(bytes.ok_or(MessageError::Missing { what: "hello" })?)?;
        Ok(match self.conflict(&hello) {
            Some(why) => Err(why),
            None => Ok(hello),
        })
    }

    /// Why a node belongs to another cluster. With a `corosync.conf` only the key decides that, so
    /// that a cluster can be renamed while it runs.
    pub(crate) fn conflict(&self, hello: &Hello) -> Option<Conflict> {
        self.cluster.conflict(&hello.cluster).filter(|_| !self.is_corosync)
    }

    /// Stores the properties of a node. Returns a report if the node is not configured.
    fn introduce(&mut self, id: NodeId, hello: Hello) -> Option<Report> {
        let known = self.entries.contains_key(&id);
        if !known {
            self.remove_oldest_unconfigured();
            self.entries.insert(id, Entry::stranger(id));
        }
        let entry = self.entries.get_mut(&id).expect("inserted above");
        if !hello.addresses.is_empty() {
            entry.addresses = hello.addresses;
        }
        (!known).then_some(Report::NoEntry { node: id, name: hello.name })
    }

    /// Removes the unconfigured node that left the longest time ago if the limit is reached.
    fn remove_oldest_unconfigured(&mut self) {
        let strangers = || self.entries.iter().filter(|(_, entry)| !entry.configured);
        if strangers().count() < MAX_UNCONFIGURED {
            return;
        }
        let dead = strangers().filter(|(_, entry)| !entry.is_on_ring());
        let oldest = dead.min_by_key(|(_, entry)| entry.incarnation).map(|(&id, _)| id);
        if let Some(id) = oldest {
            self.entries.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests;
