//! Access to the cluster: the access list, and what follows from it.
//!
//! Three credentials let a host in: the key of the ring, the `ssh` key of each node, and the
//! certificate for the witness. The access list is the wanted state. It is part of the replicated
//! configuration, and has the public keys of the nodes and the hosts that were dropped.
//!
//! A command that drops a node only records that in the list. [`lock_out`] then revokes the
//! credentials, [`watch`] applies the list on nodes that were away, and [`check`] compares it with
//! the hosts.
//!
//! The list is below `<quorum>`, where all releases accept any element.

pub(super) mod check;
pub(super) mod exchange;
pub(crate) mod inventory;
pub(super) mod lock_out;
pub(super) mod ring;
pub(super) mod ssh;
pub(super) mod watch;
pub(super) mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::Path;

use confdb::edit::{Document, EditError, Element};
use confdb::load::configuration;
use confdb::{Configuration, Handle};
use serde::{Deserialize, Serialize};

use self::ssh::Survey;
use super::backend::{Backend, Inspect, RealCluster, Source};
use super::draft::written_file;
use super::edit::Editor;
use super::elements::{find, find_named, value};
use super::finding::Finding;
use super::host_report::Daemon;
use super::plan::join::key_and_witness;
use super::question::Question;
use super::remote::Remote;
use super::{CONF, inspect, node_names};
use crate::loader::{Environment, kept_versions, read_complete, read_file};

/// Paths of elements.
const QUORUM: &str = "cluster.quorum";
const LIST: &str = "cluster.quorum.access";
const ENTRIES: &str = "cluster.quorum.access.node";
const DROPPED: &str = "cluster.quorum.access.dropped";
const REVOKED: &str = "cluster.quorum.access.revoked";

/// The access list. Nodes exchange it as JSON, so the names must not change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AccessList {
    cluster: String,
    /// Version of the configuration.
    version: u64,
    /// Increases whenever a command rewrites the list: see [`AccessList::next_serial`].
    serial: u64,
    /// Fingerprints of the keys of the ring that former hosts may have: see [`ring`].
    revoked_keys: BTreeSet<String>,
    /// All configured nodes.
    nodes: BTreeMap<String, Entry>,
    /// Former hosts, by the name of their node.
    dropped: BTreeMap<String, Dropped>,
    witness: Option<String>,
    /// Public host key of the witness.
    witness_server: String,
}

/// The host of a node. Keys are public ones, as type and value, and empty if they are unknown.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    /// The key with which the node logs in.
    identity: String,
    /// Source addresses of its connections to the other hosts.
    from: Vec<IpAddr>,
    /// Host key of its `sshd`.
    server: String,
    /// Fingerprints of its host key and of root's personal keys.
    marks: BTreeSet<String>,
    /// The node was away during a lock-out, so the dropped host may still log in to it. Its key can
    /// only read the access list.
    is_suspended: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Dropped {
    /// See [`Entry::all_marks`].
    marks: BTreeSet<String>,
    /// The host is neither erased nor locked out yet.
    is_pending: bool,
}

impl AccessList {
    /// The list of a configuration, after the one that this host has applied last.
    pub(super) fn of(conf: &Configuration) -> Self {
        let list = Self::written_in(conf);
        if conf.tree.original().is_some() { list } else { list.following([&Self::applied()]) }
    }

    /// The lists that hosts have `applied` stay in force until a command writes a later one,
    /// whatever the version of the text is. An edit by hand keeps the serial.
    fn following<'l>(self, applied: impl IntoIterator<Item = &'l Self>) -> Self {
        applied.into_iter().fold(self, |mut list, applied| {
            if applied.cluster == list.cluster {
                list.revoked_keys.extend(applied.revoked_keys.iter().cloned());
            }
            let is_blank = list.nodes.values().all(|it| *it == Entry::default());
            let is_lost = is_blank || list.serial == applied.serial || list.is_older_than(applied);
            if is_lost { list.inheriting(applied.clone()) } else { list }
        })
    }

    /// Whether this list was written before the other one, or has a key that the other one has
    /// revoked. A host that becomes a node again gets a new key.
    fn is_older_than(&self, other: &Self) -> bool {
        self.serial < other.serial || self.nodes.values().any(|it| other.has_revoked(&it.identity))
    }

    /// The serial of a change at this Unix time. Versions cannot order lists, because they repeat
    /// after a restore, and in a new cluster with the name of a former one.
    fn next_serial(&self, time: u64) -> u64 {
        time.max(self.serial.saturating_add(1))
    }

    fn has_revoked(&self, key: &str) -> bool {
        !key.is_empty() && self.dropped.values().any(|it| it.marks.contains(&ssh::mark(key)))
    }

    /// Empty if the file is missing or damaged: see [`Survey::has_lost_list`].
    fn applied() -> Self {
        let json = read_file(Path::new(ssh::APPLIED)).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }

    fn inheriting(mut self, earlier: Self) -> Self {
        if earlier.cluster != self.cluster || !earlier.has_keys() {
            return self;
        }
        let is_superseded = earlier.serial < self.serial && self.has_keys();
        for entry in self.nodes.values_mut().filter(|it| earlier.has_revoked(&it.identity)) {
            *entry = Entry::default();
        }
        for (name, old) in earlier.dropped {
            let dropped = self.dropped.entry(name).or_default();
            dropped.marks.extend(old.marks);
            dropped.is_pending |= old.is_pending;
        }
        if is_superseded {
            return self;
        }
        for (name, entry) in earlier.nodes {
            if !self.has_revoked(&entry.identity) {
                self.enter(&name, entry);
            }
        }
        if self.witness == earlier.witness {
            self.witness_server = earlier.witness_server;
        }
        self.serial = self.serial.max(earlier.serial);
        self
    }

    /// Sets the entry of a node, or drops its host if another tool has deleted the node.
    fn enter(&mut self, node: &str, entry: Entry) {
        if self.nodes.insert(node.to_owned(), entry).is_none() {
            self.drop_host(node, BTreeSet::new());
            self.nodes.remove(node);
        }
    }

    pub(super) fn written_in(conf: &Configuration) -> Self {
        let tree = &conf.tree;
        let get = |object: Handle, key: &str| value(tree, object, key);
        let marks = |object| get(object, "marks").split_whitespace().map(str::to_owned).collect();
        let witness = key_and_witness(conf).1;
        let servers = find(tree, LIST).into_iter().filter(|_| witness.is_some());
        let serials = find(tree, LIST).into_iter().filter_map(|it| get(it, "serial").parse().ok());
        let mut list = Self {
            serial: serials.max().unwrap_or(0),
            revoked_keys: find(tree, REVOKED).into_iter().map(|it| get(it, "mark")).collect(),
            cluster: conf.cluster.name.clone(),
            version: conf.cluster.config_version.into(),
            nodes: node_names(conf).into_iter().map(|name| (name, Entry::default())).collect(),
            dropped: BTreeMap::new(),
            witness: witness.clone(),
            witness_server: servers.map(|it| get(it, "witness")).collect(),
        };
        for it in find(tree, DROPPED) {
            let dropped = list.dropped.entry(get(it, "name")).or_default();
            dropped.marks.append(&mut marks(it));
            dropped.is_pending |= get(it, "pending") == "1";
        }
        for it in find(tree, ENTRIES) {
            let entry = Entry {
                identity: get(it, "identity"),
                from: get(it, "from").split(',').filter_map(|it| it.parse().ok()).collect(),
                server: get(it, "server"),
                marks: marks(it),
                is_suspended: get(it, "suspended") == "1",
            };
            list.enter(&get(it, "name"), entry);
        }
        list
    }

    /// Records that the present host of a node must be locked out.
    fn drop_host(&mut self, node: &str, marks: BTreeSet<String>) {
        let entry = self.nodes.get_mut(node).map(std::mem::take).unwrap_or_default();
        let dropped = self.dropped.entry(node.to_owned()).or_default();
        dropped.marks.extend(marks.into_iter().chain(entry.all_marks()));
        dropped.is_pending = true;
    }

    /// Records a dropped host with its `marks`, in the version that removes or renames the node.
    fn drop_in(editor: &mut Editor, node: &str, marks: BTreeSet<String>) -> Result<(), Finding> {
        let marks = Vec::from_iter(marks);
        if let Some(entry) = find_named(editor.tree(), ENTRIES, node) {
            editor.delete(entry)?;
        }
        let attributes = [("name", node), ("marks", &marks.join(" ")), ("pending", "1")];
        editor.add(LIST, "dropped", &attributes).map(drop)
    }

    /// Names of the nodes whose former hosts still have valid credentials.
    pub(super) fn pending(&self) -> Vec<String> {
        let pending = self.dropped.iter().filter(|(_, it)| it.is_pending);
        pending.map(|(name, _)| name.clone()).collect()
    }

    /// Whether the stored versions of `conf` show that `node` was deleted, and no later one has a
    /// pending record of it. A completed record may be that of an earlier host with this name.
    pub(super) fn has_missed_drop(conf: &Path, node: &str) -> bool {
        let latest = kept_versions(conf).iter().rev().find_map(|path| {
            let read = configuration("", &read_file(path).ok()?).ok()?;
            let is_node = read.cluster.node(node).is_some();
            let is_pending = Self::written_in(&read).pending().iter().any(|it| it == node);
            (is_node || is_pending).then_some(is_node)
        });
        latest.unwrap_or(false)
    }

    /// Whether the nodes log in to each other with keys of the list.
    pub(super) fn has_keys(&self) -> bool {
        self.nodes.values().any(|it| !it.identity.is_empty())
    }

    /// Replaces the list in a text by this one.
    pub(super) fn write(&self, document: &mut Document) -> Result<(), EditError> {
        while let Some(&old) = find(document.tree(), LIST).first() {
            document.remove(old)?;
        }
        let elements = self.elements();
        let root = find(document.tree(), "cluster").first().copied();
        let Some(root) = root.filter(|_| !elements.is_empty()) else { return Ok(()) };
        if find(document.tree(), QUORUM).is_empty() {
            document.append_line(root, &Element::new("quorum"))?;
        }
        let serial = if self.serial == 0 { String::new() } else { self.serial.to_string() };
        let attributes = [("serial", &*serial), ("witness", &self.witness_server)];
        let list = (QUORUM, element("access", &attributes));
        for (path, element) in [list].into_iter().chain(elements.into_iter().map(|it| (LIST, it))) {
            let parent = find(document.tree(), path).first().copied().unwrap_or(root);
            document.append_line(parent, &element)?;
        }
        Ok(())
    }

    fn elements(&self) -> Vec<Element> {
        let words = |marks: &BTreeSet<String>| Vec::from_iter(marks.iter().cloned()).join(" ");
        let flag = |is_set: bool| if is_set { "1" } else { "" };
        let known = self.nodes.iter().filter(|(_, it)| **it != Entry::default());
        let nodes = known.map(|(name, it)| {
            let attributes = [
                ("name", &**name),
                ("from", &it.addresses()),
                ("suspended", flag(it.is_suspended)),
                ("identity", &it.identity),
                ("server", &it.server),
                ("marks", &words(&it.marks)),
            ];
            element("node", &attributes)
        });
        let dropped = self.dropped.iter().map(|(name, it)| {
            let (marks, pending) = (words(&it.marks), flag(it.is_pending));
            element("dropped", &[("name", name), ("marks", &marks), ("pending", pending)])
        });
        let revoked = self.revoked_keys.iter().map(|it| element("revoked", &[("mark", it)]));
        nodes.chain(dropped).chain(revoked).collect()
    }

    /// Activates this list on all nodes, unless the configuration has changed since it was read.
    pub(super) fn activate(&self) -> io::Result<()> {
        // The daemon must not write the version in use over the new one.
        written_file(Environment::from_env().file(), self.version);
        let cluster = RealCluster::new(Remote::local(&super::remote::hostname()));
        let refused = |why: Finding| io::Error::other(why.what);
        let (version, text) = match cluster.configuration().map_err(refused)? {
            Source::File(version, text) if version == self.version => (version, text),
            Source::File(..) | Source::Directory | Source::Corosync => {
                return Err(io::Error::other("another command has changed the configuration"));
            }
        };
        let mut document =
            Document::parse(CONF, &text).map_err(|_| io::Error::other("invalid XML"))?;
        self.write(&mut document).map_err(io::Error::other)?;
        let mut editor = Editor::new(version, &text).map_err(refused)?;
        editor.replace(CONF, document.text().as_bytes(), "").map_err(refused)?;
        cluster.activate(&editor).map(drop).map_err(io::Error::other)
    }
}

impl Entry {
    /// Fingerprints of all keys of the host.
    fn all_marks(&self) -> BTreeSet<String> {
        let identity = (!self.identity.is_empty()).then(|| ssh::mark(&self.identity));
        self.marks.iter().cloned().chain(identity).collect()
    }

    fn addresses(&self) -> String {
        Vec::from_iter(self.from.iter().map(ToString::to_string)).join(",")
    }
}

/// An element with the attributes that have a value.
fn element(name: &str, attributes: &[(&str, &str)]) -> Element {
    let set = attributes.iter().filter(|(_, value)| !value.is_empty());
    set.fold(Element::new(name), |element, (key, value)| element.key(key, value))
}

/// A text with the access list of the configuration in use. A description has none, and that of an
/// earlier version would let dropped hosts in again.
pub(super) fn with_list_of(running: &[u8], text: &[u8]) -> Vec<u8> {
    let merged = || {
        let list = AccessList::of(&configuration(CONF, running).ok()?);
        let mut document = Document::parse(CONF, text).ok()?;
        let own = configuration(CONF, text).map(|it| AccessList::written_in(&it));
        if own.is_ok_and(|own| {
            own.elements() == list.elements()
                && (own.serial, &own.witness_server) == (list.serial, &list.witness_server)
        }) {
            return Some(text.to_vec());
        }
        list.write(&mut document).ok().map(|()| document.text().into_bytes())
    };
    // The caller reports an invalid text.
    merged().unwrap_or_else(|| text.to_vec())
}

/// The access list and the membership, as one node has them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    list: AccessList,
    members: BTreeSet<String>,
    /// Node ids of the members.
    ids: BTreeSet<u32>,
    /// Ids of all configured nodes.
    all_ids: BTreeSet<u32>,
    is_quorate: bool,
    /// The list exists only on the hosts, because the cluster has a `corosync.conf`.
    is_local: bool,
}

impl State {
    fn new(conf: &Configuration, daemon: Option<&Daemon>) -> Self {
        let members = daemon.map(|it| it.members.clone()).unwrap_or_default();
        let nodes = || conf.cluster.nodes.iter();
        Self {
            list: AccessList::of(conf),
            ids: nodes().filter(|it| members.contains(&it.name)).map(|it| it.id.get()).collect(),
            all_ids: nodes().map(|it| it.id.get()).collect(),
            members,
            is_quorate: daemon.is_some_and(|it| it.quorate),
            is_local: false,
        }
    }

    /// The state of this host; `None` without a configuration.
    pub(super) fn local() -> Option<Self> {
        let environment = Environment::from_env();
        let (daemon, running) = inspect::daemon::clusterd(&environment.socket).unzip();
        let text = running.flatten().or_else(|| read_complete(environment.file_in_use()).ok())?;
        let conf = configuration(CONF, &text).ok()?;
        let mut state = Self::new(&conf, daemon.as_ref());
        if conf.tree.original().is_some() || environment.uses_directory() {
            let stored = AccessList::applied();
            for (node, entry) in &mut state.list.nodes {
                *entry = stored.nodes.get(node).cloned().unwrap_or_default();
            }
            state.members = state.list.nodes.keys().cloned().collect();
            (state.list.witness, state.is_quorate, state.is_local) = (None, true, true);
        }
        Some(state)
    }

    /// Adds what other hosts have applied, because the copy of one host may be lost.
    fn completed_by(mut self, found: &BTreeMap<String, Survey>) -> Self {
        if !self.is_local {
            let members = found.iter().filter(|(node, _)| self.members.contains(*node));
            self.list = self.list.following(members.map(|(_, it)| &it.applied));
        }
        self
    }

    fn of(remote: &Remote, node: &str) -> Result<Self, Finding> {
        ask(remote, node, &Question::Access, "cannot read the access list")
    }

    /// Activates a changed list through `node`, and returns it with its version.
    fn replace(&self, remote: &Remote, node: &str, new: AccessList) -> Result<AccessList, Finding> {
        if new == self.list || self.is_local {
            return Ok(new);
        }
        let time = inspect::daemon::now().unsigned_abs() / 1000;
        let new = AccessList { serial: new.next_serial(time), ..new };
        let question = Question::SetAccess(new.clone());
        let _: bool = ask(remote, node, &question, "cannot change the access list")?;
        Ok(AccessList { version: new.version + 1, ..new })
    }
}

fn ask<T: serde::de::DeserializeOwned>(
    remote: &Remote,
    node: &str,
    question: &Question,
    what: &str,
) -> Result<T, Finding> {
    let why = match question.send::<Option<T>>(remote, node) {
        Ok(Some(answer)) => return Ok(answer),
        Ok(None) => "it has no configuration".to_owned(),
        Err(why) => why.cause().to_owned(),
    };
    Err(Finding::problem([node], format!("{what}: {why}"), "correct that first"))
}

#[cfg(test)]
mod tests;
