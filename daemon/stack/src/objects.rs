//! The object database that clients browse (Corosync's `confdb`): the configuration as loaded, the
//! state of the cluster, and objects that clients create.
//!
//! Clients cannot write to objects that show the state. A change to the configuration becomes a
//! request for a new version on all nodes (`config_edits.rs`). The number and size of the objects
//! that clients create are limited. Reads are answered from local data and do not wait for the
//! ring.

pub(crate) mod config_edits;
mod page;
pub(crate) mod running;

use std::collections::BTreeMap;

use confdb::watch::Depth;
use confdb::{Change, ChangeKind, Edit, Handle, Path, Tree, Value, WatchId, Watches};

pub use super::api::objects::{
    MAX_BYTES, MAX_OBJECTS, MAX_WATCHES, Object, ObjectChange, ObjectPage, ObjectRefused,
    ObjectsFound, TreeCommand, What,
};
use super::command::SessionId;
use super::database::waiting_clients::Written;
use super::effect::Notice;
use super::outbox::Outbox;

/// Top-level objects that show the configuration.
const CONFIGURATION: [&str; 5] = ["cluster", "logging", "quorum", "totem", "uidgid"];
/// Top-level objects that show the running daemon.
const RUNNING: [&str; 2] = ["internal_configuration", "runtime"];

/// Result of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// The request was executed locally.
    Found(ObjectsFound),
    /// The request changes the configuration, which must happen on all nodes.
    Written(Written),
}

/// Memory that objects use.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Usage {
    objects: usize,
    /// Total size of names and values.
    bytes: usize,
}

/// The object tree, and the subscriptions to its changes.
#[derive(Debug)]
pub(crate) struct Objects {
    tree: Tree,
    watches: Watches,
    /// Subscriptions by session and the id that the client has chosen.
    numbers: BTreeMap<(SessionId, u64), WatchId>,
    sessions: BTreeMap<WatchId, (SessionId, u64)>,
    /// The objects that clients have created.
    programs: Usage,
}

impl Default for Objects {
    fn default() -> Self {
        Self {
            tree: Tree::new("clusterd"),
            watches: Watches::default(),
            numbers: BTreeMap::new(),
            sessions: BTreeMap::new(),
            programs: Usage::default(),
        }
    }
}

impl Objects {
    /// Executes a client request.
    pub(crate) fn command(
        &mut self,
        session: SessionId,
        command: TreeCommand,
        outbox: &mut Outbox,
    ) -> Result<Answer, ObjectRefused> {
        if let Some(written) = config_edits::written(&self.tree, &command)? {
            return Ok(Answer::Written(written));
        }
        let found = match command {
            TreeCommand::Edit(steps) => return config_edits::edits(&steps).map(Answer::Written),
            TreeCommand::List { object, after } => {
                page::page(&self.tree, object, after).map(ObjectsFound::Page)?
            }
            TreeCommand::Find(path) => self.find(&path)?,
            TreeCommand::Create { parent, name } => self.create(parent, name, outbox)?,
            TreeCommand::Set { object, key, value } => {
                self.check(object, Some(&key))?;
                fits_an_object(&key, &value)?;
                self.has_room(0, key.len() + value.size())?;
                self.apply(Edit::Set { object, key, value }, outbox)?
            }
            TreeCommand::Unset { object, key } => {
                self.check(object, Some(&key))?;
                self.apply(Edit::Unset { object, key }, outbox)?
            }
            TreeCommand::Delete(object) => {
                self.check(object, None)?;
                self.apply(Edit::Delete { object }, outbox)?
            }
            TreeCommand::Watch { number, object, subtree } => {
                self.watch(session, number, object, subtree)?
            }
            TreeCommand::Unwatch(number) => {
                let watch = self.numbers.remove(&(session, number));
                let watch = watch.ok_or(ObjectRefused::NoWatch(number))?;
                self.sessions.remove(&watch);
                self.watches.unwatch(watch)?;
                ObjectsFound::Done
            }
        };
        Ok(Answer::Found(found))
    }

    fn create(
        &mut self,
        parent: Handle,
        name: String,
        outbox: &mut Outbox,
    ) -> Result<ObjectsFound, ObjectRefused> {
        self.check(parent, Some(&name))?;
        self.has_room(1, name.len())?;
        let new = Usage { objects: 1, bytes: name.len() };
        let changes = self.tree.apply(Edit::Create { parent, name })?;
        let created = changes.first().and_then(|change| change.lineage.last()).copied();
        self.changed(Usage::default(), new, &changes, outbox);
        Ok(created.map_or(ObjectsFound::Done, ObjectsFound::Object))
    }

    /// Removes the subscriptions of a client that has disconnected.
    pub(crate) fn remove_session(&mut self, session: SessionId) {
        let range = (session, 0)..=(session, u64::MAX);
        let own: Vec<(SessionId, u64)> = self.numbers.range(range).map(|(id, _)| *id).collect();
        for id in own {
            if let Some(watch) = self.numbers.remove(&id) {
                self.sessions.remove(&watch);
                // The subscription may have ended already, together with its object.
                let _ = self.watches.unwatch(watch);
            }
        }
    }

    /// Whether any client has subscribed to changes.
    pub(crate) fn are_watched(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// Replaces the objects that show the configuration.
    pub(crate) fn show_configuration(&mut self, shown: &Tree, outbox: &mut Outbox) {
        self.show(&CONFIGURATION, shown, outbox);
    }

    /// Replaces the objects that show the running daemon.
    pub(crate) fn show_running(&mut self, shown: &Tree, outbox: &mut Outbox) {
        self.show(&RUNNING, shown, outbox);
    }

    /// Replaces the top-level objects with these names. The order is: configuration, state, objects
    /// of clients.
    fn show(&mut self, names: &[&str], shown: &Tree, outbox: &mut Outbox) {
        if let Some(pairs) = self.pairs(names, shown) {
            for (ours, theirs) in pairs {
                let changes = self.tree.update_from(ours, shown, theirs);
                self.notify(&changes, outbox);
            }
            return;
        }
        let mut whole = Tree::new(self.tree.source());
        let ours = self.tree.children(Handle::ROOT).to_vec();
        let theirs = shown.children(Handle::ROOT).iter().map(|object| (shown, *object));
        let kept = |wanted: bool| {
            let tree = &self.tree;
            let known = move |object: &Handle| {
                let name = tree.name(*object);
                let is_configuration = CONFIGURATION.contains(&name);
                !names.contains(&name) && is_configuration == wanted
            };
            ours.iter().copied().filter(known).map(move |object| (tree, object))
        };
        let tops: Vec<(&Tree, Handle)> = kept(true).chain(theirs).chain(kept(false)).collect();
        for (from, object) in tops {
            // Cannot fail, because both trees are within the limits.
            let Ok(top) = whole.create(Handle::ROOT, from.name(object)) else { continue };
            whole.update_from(top, from, object);
        }
        let changes = self.tree.update_from(Handle::ROOT, &whole, Handle::ROOT);
        self.notify(&changes, outbox);
    }

    /// Pairs of existing and new top-level objects, if their names are the same. `None` if an
    /// object was added or removed.
    fn pairs(&self, names: &[&str], shown: &Tree) -> Option<Vec<(Handle, Handle)>> {
        let tops = self.tree.children(Handle::ROOT).iter().copied();
        let ours: Vec<Handle> = tops.filter(|top| names.contains(&self.tree.name(*top))).collect();
        let theirs = shown.children(Handle::ROOT);
        let named =
            |(ours, theirs): (&Handle, &Handle)| self.tree.name(*ours) == shown.name(*theirs);
        let same = ours.len() == theirs.len() && ours.iter().zip(theirs).all(named);
        same.then(|| ours.into_iter().zip(theirs.iter().copied()).collect())
    }

    /// The first object with this path.
    pub(crate) fn first(&self, path: &Path) -> Option<Handle> {
        self.tree.find(path).first().copied()
    }

    fn find(&self, path: &str) -> Result<ObjectsFound, ObjectRefused> {
        let path: Path = path.parse()?;
        let objects = self.tree.find(&path);
        let keys = self.tree.find_keys(&path).into_iter().map(|(object, _)| object).collect();
        Ok(ObjectsFound::Found { objects, keys })
    }

    /// Refuses changes to objects that clients may not write, and names the object or key in the
    /// error.
    fn check(&self, object: Handle, name: Option<&str>) -> Result<(), ObjectRefused> {
        let path = self.tree.path(object);
        let top = match path.segments().first() {
            Some(step) => step.name.as_str(),
            None => name.unwrap_or_default(),
        };
        let whole = || match name {
            Some(name) if path.segments().is_empty() => name.to_owned(),
            Some(name) => format!("{path}.{name}"),
            None => path.to_string(),
        };
        if CONFIGURATION.contains(&top) {
            Err(ObjectRefused::Configuration(whole()))
        } else if RUNNING.contains(&top) {
            Err(ObjectRefused::Running(whole()))
        } else {
            Ok(())
        }
    }

    fn has_room(&self, objects: usize, bytes: usize) -> Result<(), ObjectRefused> {
        let used = self.programs;
        let full = used.objects + objects > MAX_OBJECTS || used.bytes + bytes > MAX_BYTES;
        if full { Err(ObjectRefused::Full) } else { Ok(()) }
    }

    fn apply(&mut self, edit: Edit, outbox: &mut Outbox) -> Result<ObjectsFound, ObjectRefused> {
        let (object, key) = match &edit {
            Edit::Create { parent: object, .. } | Edit::Delete { object } => (*object, None),
            Edit::Set { object, key, .. } | Edit::Unset { object, key } => {
                (*object, Some(key.clone()))
            }
        };
        let weigh = |objects: &Self| match &key {
            Some(key) => objects.key_weight(object, key),
            None => objects.weight(object),
        };
        let before = weigh(self);
        let changes = self.tree.apply(edit)?;
        let after = weigh(self);
        self.changed(before, after, &changes, outbox);
        Ok(ObjectsFound::Done)
    }

    /// Updates the totals of client objects, given the usage of the affected ones before and after
    /// the change. Then notifies the subscribers.
    fn changed(&mut self, before: Usage, after: Usage, changes: &[Change], outbox: &mut Outbox) {
        let Usage { objects, bytes } = self.programs;
        self.programs = Usage {
            objects: objects + after.objects - before.objects,
            bytes: bytes + after.bytes - before.bytes,
        };
        self.notify(changes, outbox);
    }

    /// Usage of an object and its descendants.
    fn weight(&self, object: Handle) -> Usage {
        self.tree.walk(object).into_iter().fold(Usage::default(), |sum, object| {
            let keys = self.tree.keys(object).iter();
            let keys: usize = keys.map(|key| key.name.len() + key.value.size()).sum();
            Usage {
                objects: sum.objects + 1,
                bytes: sum.bytes + self.tree.name(object).len() + keys,
            }
        })
    }

    /// Usage of a key without its object.
    fn key_weight(&self, object: Handle, key: &str) -> Usage {
        let found = self.tree.key(object, key);
        Usage { objects: 0, bytes: found.map_or(0, |key| key.name.len() + key.value.size()) }
    }

    #[cfg(test)]
    fn counted(&self) -> Usage {
        let tops = self.tree.children(Handle::ROOT).iter();
        let own = tops.filter(|top| {
            let name = self.tree.name(**top);
            !CONFIGURATION.contains(&name) && !RUNNING.contains(&name)
        });
        own.map(|top| self.weight(*top)).fold(Usage::default(), |sum, of| Usage {
            objects: sum.objects + of.objects,
            bytes: sum.bytes + of.bytes,
        })
    }

    fn watch(
        &mut self,
        session: SessionId,
        number: u64,
        object: Handle,
        subtree: bool,
    ) -> Result<ObjectsFound, ObjectRefused> {
        let id = (session, number);
        if self.numbers.contains_key(&id) {
            return Err(ObjectRefused::WatchTaken(number));
        }
        if !self.tree.contains(object) {
            return Err(ObjectRefused::NoObject(object.get()));
        }
        if self.numbers.range((session, 0)..=(session, u64::MAX)).count() >= MAX_WATCHES {
            return Err(ObjectRefused::TooManyWatches);
        }
        let depth = if subtree { Depth::Subtree } else { Depth::Object };
        let watch = self.watches.watch(object, depth)?;
        self.numbers.insert(id, watch);
        self.sessions.insert(watch, id);
        Ok(ObjectsFound::Done)
    }

    fn notify(&mut self, changes: &[Change], outbox: &mut Outbox) {
        for confdb::Notice { watch, change } in self.watches.notices(changes) {
            let Some(&(session, number)) = self.sessions.get(&watch) else { continue };
            let object = change.lineage.last().copied().unwrap_or(Handle::ROOT);
            let path = change.path.to_string();
            let what = match change.kind {
                ChangeKind::Created => What::Created,
                ChangeKind::Deleted => What::Deleted,
                ChangeKind::Set { key, value } => What::Set { key, value },
                ChangeKind::Unset { key } => What::Unset { key },
            };
            outbox.notify(session, Notice::Object(ObjectChange { number, object, path, what }));
        }
        // A subscription ends with its object.
        if changes.iter().any(|change| change.kind == ChangeKind::Deleted) {
            let watches = &self.watches;
            self.numbers.retain(|_, watch| watches.object(*watch).is_some());
            let numbers = &self.numbers;
            self.sessions.retain(|_, id| numbers.contains_key(id));
        }
    }
}

/// Refuses values that the object database of CMAN cannot hold either.
fn fits_an_object(key: &str, value: &Value) -> Result<(), ObjectRefused> {
    let expected = match value {
        Value::I8(_) | Value::U8(_) => "a number of 16 bits or more, text or bytes",
        Value::Text(_) if value.as_text().is_none() => "text in UTF-8",
        Value::I16(_)
        | Value::U16(_)
        | Value::I32(_)
        | Value::U32(_)
        | Value::I64(_)
        | Value::U64(_)
        | Value::Float(_)
        | Value::Double(_)
        | Value::Text(_)
        | Value::Binary(_) => return Ok(()),
    };
    Err(ObjectRefused::Value { key: key.to_owned(), expected })
}

#[cfg(test)]
mod tests;
