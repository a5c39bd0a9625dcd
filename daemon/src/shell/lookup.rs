//! Resolves node names again while the node runs: names that did not resolve, names of silent
//! nodes, and the node's own name when no interface has its address any more. A node that is named
//! by its address takes the next address of the same interface instead.
//!
//! Lookups run on separate threads, which a silent name server may block for any time. Names with a
//! stored address ([`Known`]) are not looked up, except to warn about the next start.

pub(in crate::shell) mod hosts;
pub(in crate::shell) mod own_name;
mod review;
mod takeover;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use client::names::look_up_within;
use tokio::sync::mpsc;
use tokio::time::{Interval, MissedTickBehavior, interval};
use totem::NodeId;
use tracing::{info, warn};

use crate::names::{Answers, Known, LinkNode, SuspectedMoves};
use crate::settings::Settings;
use crate::settings::addresses::NodePorts;
use crate::stack::command::NodeEntry;

/// Interval between lookups.
pub(in crate::shell) const LOOKUP_INTERVAL: Duration = Duration::from_secs(3);

/// Timeout of a lookup. The second name server is asked after 5 s (resolv.conf(5)).
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
const URGENT_TIMEOUT: Duration = Duration::from_secs(7);

/// Result of a lookup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Found {
    /// All configured nodes, if a node without an address was resolved.
    pub nodes: Option<Vec<NodeEntry>>,
    /// Nodes whose previous addresses are void, because a pinned node has taken over an address.
    pub void: Vec<NodeId>,
    /// Whether names in further networks resolve now, so that the configuration has to be read
    /// again.
    pub further: bool,
    /// Current addresses of the names of silent nodes.
    pub seen: Vec<(LinkNode, Vec<IpAddr>)>,
}

/// Node names, and which of them have to be looked up.
#[derive(Debug)]
pub(super) struct Lookup {
    me: NodeId,
    /// Address of this node. Addresses of another family reach no node.
    own: IpAddr,
    nodes: Vec<NodeEntry>,
    /// Host names or addresses of nodes in the first network.
    hosts: BTreeMap<NodeId, String>,
    ports: NodePorts,
    default_port: u16,
    /// Whether the nodes without a port of their own are pinned, too.
    pins_all: bool,
    /// Nodes whose packets have come from unknown addresses since the last lookup.
    heard: BTreeSet<NodeId>,
    /// Names of nodes in further networks, by link, starting with link 1.
    links: Vec<BTreeMap<NodeId, String>>,
    /// Names of nodes in further networks that do not resolve, with their last answers.
    further: Answers,
    known: Known,
    /// Addresses in the configuration.
    assigned: BTreeSet<IpAddr>,
    suspects: SuspectedMoves,
    /// Whether to compare the addresses in use with those that a restart would find.
    review: bool,
    pace: Option<Interval>,
    busy: bool,
    sender: mpsc::Sender<Answers>,
    answers: mpsc::Receiver<Answers>,
}

impl Lookup {
    /// Creates the lookup for a node with these settings and names. Its use requires a tokio
    /// runtime.
    #[must_use]
    pub(super) fn new(settings: &Settings, names: Answers) -> Self {
        let mut lookup = Self::of(settings.me, settings.address);
        lookup.follow(settings, names);
        lookup
    }

    fn of(me: NodeId, own: IpAddr) -> Self {
        let (sender, answers) = mpsc::channel(1);
        Self {
            me,
            own,
            nodes: Vec::new(),
            hosts: BTreeMap::new(),
            ports: NodePorts::new(),
            default_port: 0,
            pins_all: false,
            heard: BTreeSet::new(),
            links: Vec::new(),
            further: Answers::new(),
            known: Known::default(),
            assigned: BTreeSet::new(),
            suspects: SuspectedMoves::default(),
            review: false,
            pace: None,
            busy: false,
            sender,
            answers,
        }
    }

    /// Adopts another configuration and its names.
    pub(super) fn follow(&mut self, settings: &Settings, mut names: Answers) {
        // The address in use comes first, whatever other addresses the name has.
        let own = names.entry(settings.host().to_owned()).or_default();
        own.retain(|address| *address != self.own);
        own.insert(0, self.own);
        self.known = Known { me: settings.host().to_owned(), names };
        self.assigned.clone_from(&settings.assigned);
        self.hosts.clone_from(&settings.hosts);
        self.links = settings.further.0.iter().map(|link| link.names.clone()).collect();
        self.set_nodes(settings.nodes.clone(), settings.unresolved.clone());
        // An answer that is not in use must not prevail in the next configuration.
        for node in settings.nodes.iter().filter(|node| node.addresses.is_empty()) {
            self.forget(node.id);
        }
    }

    /// Sets the address of this node on a new first link. Call this before [`Lookup::follow`].
    pub(super) const fn set_own(&mut self, address: IpAddr) {
        self.own = address;
    }

    /// Sets the ports of the nodes. Nodes with different ones may have the same address.
    pub(in crate::shell) fn set_ports(&mut self, ports: &NodePorts) {
        self.ports.clone_from(ports);
    }

    /// Names and addresses that this node uses.
    #[must_use]
    pub(super) const fn known(&self) -> &Known {
        &self.known
    }

    /// Warns once about names that would change this node at its next start.
    pub(super) fn review(&mut self) {
        self.review = true;
        self.set_pace();
    }

    /// Records a new address of this node in one of its networks. Returns all configured nodes if
    /// it is the first network.
    pub(super) fn moved(&mut self, link: usize, to: IpAddr) -> Option<Vec<NodeEntry>> {
        let name = self.name(link, self.me).map(str::to_owned);
        name.into_iter().for_each(|name| self.known.moved(&name, to));
        if link > 0 {
            return None;
        }
        self.own = to;
        for node in &mut self.nodes {
            if node.id == self.me {
                node.addresses.splice(..node.addresses.len().min(1), [to]);
            } else if node.addresses.first() == Some(&to) {
                node.addresses.clear();
            }
        }
        self.set_pace();
        Some(self.nodes.clone())
    }

    /// The addresses that this node must not take on a link where the configuration names it by an
    /// address; `None` if it has a name there, which leads to its next address.
    #[must_use]
    pub(super) fn assigned(&self, link: usize) -> Option<&BTreeSet<IpAddr>> {
        let name = self.name(link, self.me)?;
        name.parse::<IpAddr>().is_ok().then_some(&self.assigned)
    }

    /// Outdated addresses of this node in the configuration: it has other ones now.
    pub(super) fn outdated(&self) -> impl Iterator<Item = String> {
        (0..=self.links.len()).filter_map(|link| {
            let name = self.name(link, self.me)?;
            let (configured, used) = (name.parse::<IpAddr>().ok()?, self.known.names.get(name)?);
            let now = used.first().filter(|now| **now != configured)?;
            Some(hosts::outdated(configured, *now))
        })
    }

    /// Records that another node moved from one address to another. Returns all configured nodes.
    pub(super) fn relocated(&mut self, node: NodeId, from: IpAddr, to: IpAddr) -> Vec<NodeEntry> {
        for link in 0..=self.links.len() {
            let Some(name) = self.name(link, node).map(str::to_owned) else { continue };
            let known = self.known.names.get(&name).and_then(|addresses| addresses.first());
            if known == Some(&from) {
                self.known.moved(&name, to);
            }
        }
        for entry in self.nodes.iter_mut().filter(|entry| entry.id == node) {
            entry.addresses.iter_mut().filter(|at| **at == from).for_each(|at| *at = to);
        }
        self.nodes.clone()
    }

    /// Sets the nodes that do not respond at the addresses in use.
    pub(super) fn doubt(&mut self, silent: &BTreeSet<LinkNode>) {
        self.suspects.set(silent);
        // Without its address, this node is about to drop out of the ring.
        let lost = silent.iter().any(|(_, node)| *node == self.me);
        match &mut self.pace {
            Some(pace) if lost => pace.reset_immediately(),
            Some(_) => {}
            None => self.set_pace(),
        }
    }

    /// Ends the backoff of these nodes, because their packets come from unknown addresses.
    pub(in crate::shell) fn hurry(&mut self, nodes: &totem::NodeSet) {
        self.suspects.hurry(nodes);
        self.heard.extend(self.nodes.iter().map(|it| it.id).filter(|it| nodes.contains(it)));
    }

    fn name(&self, link: usize, node: NodeId) -> Option<&str> {
        match link.checked_sub(1) {
            Some(further) => self.links.get(further)?.get(&node).map(String::as_str),
            None => self.nodes.iter().find(|it| it.id == node).map(|it| self.host(it)),
        }
    }

    /// Host name or address of a node in the first network.
    fn host<'n>(&'n self, node: &'n NodeEntry) -> &'n str {
        self.hosts.get(&node.id).unwrap_or(&node.name)
    }

    /// Replaces the configured nodes, and the names in further networks that do not resolve.
    fn set_nodes(&mut self, nodes: Vec<NodeEntry>, further: Vec<String>) {
        self.nodes = nodes;
        let mut known = std::mem::take(&mut self.further);
        let entry = |name: String| {
            let last = known.remove(&name).unwrap_or_default();
            (name, last)
        };
        self.further = further.into_iter().map(entry).collect();
        self.pace = None;
        self.set_pace();
    }

    /// Starts the periodic lookup, or stops it when no name needs it.
    fn set_pace(&mut self) {
        let needed = self.review || !self.suspects.is_empty() || self.missing().next().is_some();
        if !needed {
            self.pace = None;
        } else if self.pace.is_none() {
            let mut pace = interval(LOOKUP_INTERVAL);
            pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
            self.pace = Some(pace);
        }
    }

    fn missing(&self) -> impl Iterator<Item = &str> {
        let nodes = self.nodes.iter().filter(|node| node.addresses.is_empty());
        nodes.map(|node| self.host(node)).chain(self.further.keys().map(String::as_str))
    }

    /// Names that do not resolve yet, for status requests.
    #[must_use]
    pub(super) fn trouble(&self) -> Option<String> {
        let names: Vec<&str> = self.missing().collect();
        (!names.is_empty()).then(|| {
            format!(
                "the addresses of {}: these names do not resolve here, or to the address of \
                 another node, and are looked up every {LOOKUP_INTERVAL:?}; add them to \
                 /etc/hosts, or check the name server",
                names.join(" ")
            )
        })
    }

    /// Why this node has no network, and what to correct.
    #[must_use]
    pub(super) fn lost(&self, link: usize, address: IpAddr) -> String {
        let name = self.name(link, self.me).unwrap_or(&self.known.me);
        hosts::absent(name, address, hosts::RUNNING)
    }

    /// Waits until a lookup has a new result. Can be cancelled at any time without loss.
    pub(super) async fn found(&mut self) -> Found {
        loop {
            tokio::select! {
                Some(answers) = self.answers.recv() => {
                    self.busy = false;
                    let found = self.take_in(&answers);
                    if found != Found::default() {
                        return found;
                    }
                }
                () = tick(&mut self.pace) => self.ask(),
            }
        }
    }

    fn ask(&mut self) {
        if self.busy {
            return;
        }
        let due = self.suspects.next_round(self.me);
        let lost = due.iter().any(|(_, node)| *node == self.me);
        let limit = if lost { URGENT_TIMEOUT } else { LOOKUP_TIMEOUT };
        let doubted = due.into_iter().filter_map(|(link, node)| self.name(link, node));
        let mut names: BTreeSet<String> = doubted
            .chain(self.missing())
            .chain(self.contested_names())
            .map(str::to_owned)
            .collect();
        if self.review {
            names.extend(self.known.names.keys().cloned());
        }
        if names.is_empty() {
            return;
        }
        let sender = self.sender.clone();
        let work = move || {
            super::realtime::leave();
            let answers = look_up_within(names.into_iter().collect(), limit);
            // Fails only when the shell is gone.
            let _ = sender.blocking_send(answers);
        };
        let thread = std::thread::Builder::new().name("names".to_owned()).stack_size(256 << 10);
        match thread.spawn(work) {
            Ok(_) => self.busy = true,
            Err(why) => warn!(target: "MAIN", "cannot look up names: {why}"),
        }
    }

    fn take_in(&mut self, answers: &Answers) -> Found {
        if std::mem::take(&mut self.review) {
            let lines = review::warnings(&self.known, answers);
            lines.iter().for_each(|line| warn!(target: "MAIN", "{line}"));
        }
        let further = self.take_further(answers);
        let void = self.take_over(answers);
        let nodes = (self.take(answers) || !void.is_empty()).then(|| self.nodes.clone());
        let seen = |(link, node): LinkNode| {
            Some(((link, node), answers.get(self.name(link, node)?)?.clone()))
        };
        let seen = self.suspects.iter().filter_map(seen).collect();
        self.set_pace();
        Found { nodes, void, further, seen }
    }

    /// Stores answers about further networks. Returns whether one is new. Whether it can be used is
    /// checked when the configuration is evaluated.
    fn take_further(&mut self, answers: &Answers) -> bool {
        let mut found = false;
        for (name, last) in &mut self.further {
            if let Some(now) = answers.get(name).filter(|now| *now != last) {
                last.clone_from(now);
                self.known.names.insert(name.clone(), now.clone());
                found = true;
            }
        }
        found
    }

    /// Stores answers about the first network. Returns whether a node was resolved.
    fn take(&mut self, answers: &Answers) -> bool {
        let (own, hosts) = (self.own, &self.hosts);
        let port_of = |node: &NodeEntry| self.ports.get(&node.id).copied().flatten();
        let endpoint = |node: &NodeEntry| Some((*node.addresses.first()?, port_of(node)));
        let mut taken: BTreeSet<_> = self.nodes.iter().filter_map(endpoint).collect();
        let mut found = false;
        for node in self.nodes.iter_mut().filter(|node| node.addresses.is_empty()) {
            let port = port_of(node);
            let fits = |address: &&IpAddr| {
                address.is_ipv4() == own.is_ipv4()
                    && (own.is_loopback() || !address.is_loopback())
                    && !taken.contains(&(**address, port))
            };
            let host = hosts.get(&node.id).unwrap_or(&node.name);
            let all = answers.get(host);
            if let Some((all, &address)) = all.and_then(|all| Some((all, all.iter().find(fits)?))) {
                let id = node.id;
                info!(
                    subsystem = "MAIN",
                    node = id.get(),
                    "resolved node {id} ({host}): {address}"
                );
                // The next configuration takes the first one.
                let mut all = all.clone();
                all.sort_by_key(|it| *it != address);
                self.known.names.insert(host.clone(), all);
                node.addresses.push(address);
                taken.insert((address, port));
                found = true;
            }
        }
        found
    }
}

async fn tick(pace: &mut Option<Interval>) {
    match pace {
        Some(pace) => drop(pace.tick().await),
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
