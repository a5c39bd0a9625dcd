//! Replicated lock table: which command holds which lock, and which ones wait.
//!
//! Requests are granted in the order of their arrival (FIFO). Each grant has a number that is
//! higher than all earlier ones (fencing token). The number is at least the Unix time in
//! milliseconds of the request, and of the last report. A node reports again before it declares
//! another one as stopped, so numbers increase even if that node has granted locks on its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::planted;
use runtime::replica::{HANG_TIMEOUT, Shared};
use serde::{Deserialize, Serialize};

/// Time per request for which changes are collected: see [`Shared::snapshot_interval`].
const BATCH_TIME: Duration = Duration::from_micros(50);

/// Maximum time for which changes are collected.
const MAX_BATCH_TIME: Duration = Duration::from_millis(200);

/// State that all replicas share.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Table {
    /// Number of the last grant, or a higher one that a node has stored.
    number: u64,
    /// A member has reported the configured nodes.
    listed: bool,
    nodes: BTreeMap<u32, Node>,
    /// Holders and waiting requests, in the order of their arrival.
    entries: Vec<Entry>,
}

/// A node that may run commands with locks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub name: String,
    /// Boot id of the kernel at the last report. Empty if the node has not reported to this table.
    pub boot: String,
    /// Process id of the daemon that takes part; 0 if none does.
    pub daemon: u32,
    /// Start of the daemon that sent the last report.
    instance: u64,
    /// The daemon has reported the commands that run on the node.
    pub reported: bool,
    /// No command runs on the node, because it was stopped, or left the fence domain cleanly.
    pub stopped: bool,
}

/// A request for a lock.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    /// Identifies the request on its node.
    pub id: String,
    /// Name of the lock.
    pub lock: String,
    /// Other shared holders are allowed.
    pub shared: bool,
    /// Command line, for display only.
    pub command: String,
    /// Unix time of the request in milliseconds.
    pub at: u64,
}

/// A request in the table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub node: u32,
    pub request: Request,
    /// Number of the grant; 0 while the request waits.
    pub number: u64,
}

/// A command that all replicas apply at the same position of the total order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// First command of each daemon: the commands that run on its node.
    Report(Report),
    /// The sender requests a lock.
    Request(Request),
    /// A request of the sender is cancelled, or its command has ended.
    Release { id: String },
    /// A node has stopped, or has left cleanly, in this boot. Empty: the node has not reported to
    /// this table.
    Stopped { node: u32, boot: String },
    /// Names of all configured nodes.
    Nodes(BTreeMap<u32, String>),
}

/// Commands on a node that hold locks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Boot id of the kernel.
    pub boot: String,
    /// Identifies the daemon. Process ids repeat after a reboot.
    pub instance: u64,
    /// Highest number that the node has stored, or its Unix time in milliseconds.
    pub number: u64,
    /// Requests that were granted, and their numbers.
    pub held: Vec<(Request, u64)>,
}

impl Shared for Table {
    type Command = Command;
    const RULES: u32 = 2;
    const MIN_RULES: u32 = 2;
    /// The locks of an absent daemon stay, and none is granted until it returns or is fenced.
    const FLUSH_TIMEOUT: Option<Duration> = Some(HANG_TIMEOUT);

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        let daemons: BTreeMap<u32, u32> = members.collect();
        for &id in daemons.keys() {
            self.nodes.entry(id).or_default();
        }
        for (id, node) in &mut self.nodes {
            let daemon = daemons.get(id).copied().unwrap_or(0);
            if daemon != node.daemon {
                node.reported = false;
            }
            node.daemon = daemon;
            if daemon == 0 && planted!(AbsentIsStopped) {
                node.stopped = true;
            }
        }
    }

    fn on_command(&mut self, from: u32, command: Command) {
        let mut only = None;
        match command {
            Command::Report(report) => self.report(from, report),
            Command::Request(request) => {
                only = Some(request.lock.clone());
                let reported = self.nodes.get(&from).is_some_and(|node| node.reported);
                if reported && self.entry(from, &request.id).is_none() {
                    self.entries.push(Entry { node: from, request, number: 0 });
                }
            }
            Command::Release { id } => {
                let is_its = |entry: &Entry| entry.node == from && entry.request.id == id;
                let position = self.entries.iter().position(is_its);
                only = position.map(|position| self.entries.remove(position).request.lock);
            }
            Command::Stopped { node, boot } => self.stopped(node, &boot),
            Command::Nodes(names) => self.list(names),
        }
        self.grant(only.as_deref());
    }

    fn snapshot_interval(&self) -> Duration {
        let count = u32::try_from(self.entries.len()).unwrap_or(u32::MAX);
        BATCH_TIME.saturating_mul(count).min(MAX_BATCH_TIME)
    }
}

impl Table {
    /// Number of the last grant.
    #[must_use]
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Known nodes by id.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeMap<u32, Node> {
        &self.nodes
    }

    /// Holders and waiting requests, in the order of their arrival.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The request with this id on a node.
    #[must_use]
    pub fn entry(&self, node: u32, id: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.node == node && entry.request.id == id)
    }

    /// Whether this daemon has reported the commands of its node.
    #[must_use]
    pub fn has_report(&self, node: u32, instance: u64) -> bool {
        let node = self.nodes.get(&node);
        node.is_some_and(|node| node.reported && node.instance == instance)
    }

    /// Whether the table has exactly these configured nodes.
    #[must_use]
    pub fn lists(&self, names: &BTreeMap<u32, String>) -> bool {
        let same =
            |(id, name): (&u32, &String)| self.nodes.get(id).is_some_and(|node| node.name == *name);
        let removed = |(id, node): (&u32, &Node)| {
            !names.contains_key(id) && node.daemon == 0 && !self.has_entries(*id)
        };
        self.listed && names.iter().all(same) && !self.nodes.iter().any(removed)
    }

    /// Nodes where unknown commands may run. No lock is granted while there are any.
    pub fn unproven(&self) -> impl Iterator<Item = (u32, &Node)> {
        let proven = |node: &Node| node.stopped || node.daemon != 0 && node.reported;
        self.nodes.iter().filter(move |(_, node)| !proven(node)).map(|(id, node)| (*id, node))
    }

    /// The nodes that hold no lock. Empty while a request waits, because the loss of any node
    /// delays that.
    pub(super) fn without_locks(&self) -> BTreeSet<u32> {
        let mut nodes: BTreeSet<u32> = self.nodes.keys().copied().collect();
        for entry in &self.entries {
            if entry.number == 0 {
                return BTreeSet::new();
            }
            nodes.remove(&entry.node);
        }
        nodes
    }

    /// Whether the table has the commands of all nodes.
    pub(super) fn is_complete(&self) -> bool {
        self.listed && self.unproven().next().is_none() || planted!(GrantsWithoutProof)
    }

    /// Whether a repeated report with this number would raise the number of the next grant.
    pub(super) const fn is_raised_by(&self, number: u64) -> bool {
        self.number < number
    }

    fn has_entries(&self, id: u32) -> bool {
        self.entries.iter().any(|entry| entry.node == id)
    }

    /// A daemon has started. Its report replaces the requests of the previous daemon of the node.
    fn report(&mut self, from: u32, report: Report) {
        let Report { boot, instance, number, held } = report;
        if self.has_report(from, instance) {
            // Repeated: locks may have been granted since it was sent.
            self.number = self.number.max(number);
            return;
        }
        let node = self.nodes.entry(from).or_default();
        (node.boot, node.instance) = (boot, instance);
        (node.reported, node.stopped) = (true, false);
        if !planted!(StoredNumberIgnored) {
            self.number = self.number.max(number);
        }
        let runs = |entry: &Entry| {
            held.iter().any(|(request, number)| {
                (&request.id, *number) == (&entry.request.id, entry.number)
            })
        };
        self.entries.retain(|entry| entry.node != from || runs(entry));
        for (request, number) in held {
            self.number = self.number.max(number);
            // This command lost its lock if the node was wrongly confirmed to be off.
            let free = self.entries.iter().all(|other| {
                let shared = other.request.shared && request.shared;
                other.number == 0 || other.request.lock != request.lock || shared
            });
            if free && self.entry(from, &request.id).is_none() {
                self.entries.push(Entry { node: from, request, number });
            }
        }
    }

    /// Releases the locks of a stopped node. A daemon that takes part shows that the node runs, so
    /// the proof is wrong or about to be followed by a new view.
    fn stopped(&mut self, id: u32, boot: &str) {
        let covered = |node: &&mut Node| node.daemon == 0 && node.boot == boot;
        if let Some(node) = self.nodes.get_mut(&id).filter(covered) {
            node.stopped = true;
            self.entries.retain(|entry| entry.node != id);
        }
    }

    /// Sets the configured nodes. A node that an operator has removed from the configuration is
    /// dropped, unless it holds a lock.
    fn list(&mut self, names: BTreeMap<u32, String>) {
        self.listed = true;
        let entries = &self.entries;
        let holds = |id| entries.iter().any(|entry| entry.node == id);
        self.nodes.retain(|id, node| names.contains_key(id) || node.daemon != 0 || holds(*id));
        for (id, name) in names {
            self.nodes.entry(id).or_default().name = name;
        }
    }

    /// Grants all requests that are first in their queue and compatible with the holders.
    /// `only` is the lock whose queue has changed, if nothing else has.
    fn grant(&mut self, only: Option<&str>) {
        if !self.is_complete() {
            return;
        }
        // Locks that are held, and whether their holders are shared ones.
        let mut held: BTreeMap<&str, bool> = BTreeMap::new();
        let is_changed =
            |(_, entry): &(usize, &Entry)| only.is_none_or(|it| it == entry.request.lock);
        let changed: Vec<(usize, &Entry)> =
            self.entries.iter().enumerate().filter(is_changed).collect();
        for (_, Entry { request, .. }) in changed.iter().filter(|(_, entry)| entry.number > 0) {
            held.insert(&request.lock, request.shared);
        }
        let (mut queued, mut granted) = (BTreeSet::new(), Vec::new());
        for (index, Entry { request, number, .. }) in changed {
            let lock = &*request.lock;
            if *number > 0 || queued.contains(lock) {
                continue;
            }
            let free = match held.get(lock) {
                None => true,
                Some(shared) => *shared && (request.shared || planted!(SharedDoesNotExclude)),
            };
            if free {
                held.insert(lock, request.shared);
                granted.push(index);
            } else if !planted!(QueueIgnored) {
                // Later shared requests must not delay this one forever.
                queued.insert(lock);
            }
        }
        for index in granted {
            if let Some(entry) = self.entries.get_mut(index) {
                self.number = (self.number + 1).max(entry.request.at);
                entry.number = self.number;
            }
        }
    }
}

#[cfg(test)]
mod tests;
