//! The object tree: nested objects with keys, as in Corosync's confdb API.
//!
//! The tree preserves the order and all unknown content, so that a configuration can be written
//! back unchanged. Its size is limited, because clients can add objects.
//!
//! Siblings can have the same name, like the `clusternode`s of a cluster, but the keys of an object
//! are unique. A [`Handle`] identifies one object and is never reused. The root is an object
//! without name, parent and keys.

mod change;
pub(crate) mod error;
mod merge;

use core::num::NonZeroU32;
use std::collections::BTreeMap;

pub use self::change::{Change, ChangeKind, Edit};
use self::error::TreeError;
use crate::error::MAX_VALUE_LEN;
use crate::path::{MAX_SEGMENTS, Path, is_name};
pub use crate::position::Position;
use crate::value::Value;

/// Maximum number of objects in a tree.
pub const MAX_OBJECTS: usize = 65_536;
/// Maximum number of keys of an object.
pub const MAX_KEYS: usize = 1024;
/// Maximum depth of a tree: one less than the length of a path, which leaves a segment for the key.
pub const MAX_DEPTH: usize = MAX_SEGMENTS - 1;

/// Identifies an object. Never reused after the object is deleted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Handle(u64);

impl Handle {
    /// The root, which contains all other objects.
    pub const ROOT: Self = Self(0);

    /// The handle as a number, for clients and logs.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Converts the number from a client. The object may not exist.
    #[must_use]
    pub const fn from_number(number: u64) -> Self {
        Self(number)
    }
}

/// A key of an object.
#[derive(Clone, PartialEq, Debug)]
pub struct Key {
    /// Name of the key, unique in its object.
    pub name: String,
    /// Value of the key.
    pub value: Value,
    /// Position in the file; `None` if a program has set the key.
    pub position: Option<Position>,
}

#[derive(Clone, PartialEq, Debug)]
struct Object {
    name: String,
    parent: Handle,
    children: Vec<Handle>,
    keys: Vec<Key>,
    position: Option<Position>,
}

/// The object tree.
#[derive(Clone, PartialEq, Debug)]
pub struct Tree {
    source: String,
    objects: BTreeMap<Handle, Object>,
    next: u64,
    /// The file of each object and key that was merged from another file.
    overlay_sources: BTreeMap<(Handle, Option<String>), String>,
    original: Option<Box<Self>>,
}

impl Tree {
    /// Creates an empty tree. `source` is the file name for error messages.
    #[must_use]
    pub fn new(source: &str) -> Self {
        let root = Object {
            name: String::new(),
            parent: Handle::ROOT,
            children: Vec::new(),
            keys: Vec::new(),
            position: None,
        };
        let objects = BTreeMap::from([(Handle::ROOT, root)]);
        let (source, overlay_sources) = (source.to_owned(), BTreeMap::new());
        Self { source, objects, next: 1, overlay_sources, original: None }
    }

    /// Sections and keys of the `corosync.conf` that this tree was converted from. `None` for a
    /// `cluster.conf`.
    #[must_use]
    pub fn original(&self) -> Option<&Self> {
        self.original.as_deref()
    }

    pub(crate) fn set_original(&mut self, original: Self) {
        self.original = Some(Box::new(original));
    }

    /// Name of the file, or of another source.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// The file of an object or key, which may be a `local.conf`.
    #[must_use]
    pub fn source_of(&self, object: Handle, key: Option<&str>) -> &str {
        if self.overlay_sources.is_empty() {
            return &self.source;
        }
        let own = self.overlay_sources.get(&(object, key.map(str::to_owned)));
        own.unwrap_or(&self.source)
    }

    /// All keys that were merged from another file, in document order.
    pub fn overlaid_keys(&self) -> impl Iterator<Item = (Handle, &Key)> {
        let keys =
            self.overlay_sources.keys().filter_map(|(object, key)| Some((*object, key.as_ref()?)));
        keys.filter_map(|(object, key)| self.key(object, key).map(|key| (object, key)))
    }

    // -- lookup ---------------------------------------------------------------------------------

    /// Whether the object exists.
    #[must_use]
    pub fn contains(&self, object: Handle) -> bool {
        self.objects.contains_key(&object)
    }

    /// The name of an object; empty if it is the root or does not exist.
    #[must_use]
    pub fn name(&self, object: Handle) -> &str {
        self.objects.get(&object).map_or("", |found| found.name.as_str())
    }

    /// The parent of an object; `None` if it is the root or does not exist.
    #[must_use]
    pub fn parent(&self, object: Handle) -> Option<Handle> {
        if object == Handle::ROOT { None } else { self.objects.get(&object).map(|o| o.parent) }
    }

    /// The children of an object, in document order.
    #[must_use]
    pub fn children(&self, object: Handle) -> &[Handle] {
        self.objects.get(&object).map_or(&[], |found| &found.children)
    }

    /// The children with this name, in document order.
    pub fn children_named<'t>(
        &'t self,
        object: Handle,
        name: &'t str,
    ) -> impl Iterator<Item = Handle> + 't {
        self.children(object).iter().copied().filter(move |child| self.name(*child) == name)
    }

    /// The keys of an object, in document order.
    #[must_use]
    pub fn keys(&self, object: Handle) -> &[Key] {
        self.objects.get(&object).map_or(&[], |found| &found.keys)
    }

    /// Finds a key by name.
    #[must_use]
    pub fn key(&self, object: Handle, name: &str) -> Option<&Key> {
        self.keys(object).iter().find(|key| key.name == name)
    }

    /// Position of the object in the file; `None` if a program has created it.
    #[must_use]
    pub fn position(&self, object: Handle) -> Option<Position> {
        self.objects.get(&object).and_then(|found| found.position)
    }

    /// The path of an object. Contains an index only if siblings have the same name.
    #[must_use]
    pub fn path(&self, object: Handle) -> Path {
        let step = |path: Path, object: &Handle| path.join(self.name(*object), self.index(*object));
        self.lineage(object).iter().skip(1).fold(Path::root(), step)
    }

    /// All objects that match a path, in document order.
    #[must_use]
    pub fn find(&self, path: &Path) -> Vec<Handle> {
        let mut found = vec![Handle::ROOT];
        for step in path.segments() {
            let index = step.index.map(|index| usize::try_from(index.get()).unwrap_or(usize::MAX));
            let mut next = Vec::new();
            for object in found {
                let mut named = self.children_named(object, &step.name);
                match index {
                    Some(index) => next.extend(named.nth(index - 1)),
                    None => next.extend(named),
                }
            }
            found = next;
        }
        found
    }

    /// All keys that match a path, with their objects, in document order.
    #[must_use]
    pub fn find_keys(&self, path: &Path) -> Vec<(Handle, &Key)> {
        let Some((objects, last)) = path.split_last() else { return Vec::new() };
        if last.index.is_some() {
            return Vec::new();
        }
        self.find(&objects)
            .into_iter()
            .filter_map(|object| self.key(object, &last.name).map(|key| (object, key)))
            .collect()
    }

    /// The objects from the root to this one, inclusive; empty if it does not exist.
    fn lineage(&self, object: Handle) -> Vec<Handle> {
        let mut lineage = Vec::new();
        let mut at = self.contains(object).then_some(object);
        while let Some(object) = at {
            lineage.push(object);
            at = self.parent(object);
        }
        lineage.reverse();
        lineage
    }

    fn index(&self, object: Handle) -> Option<NonZeroU32> {
        let name = self.name(object);
        let mut ordinal = None;
        let mut count = 0_u32;
        for sibling in self.children_named(self.parent(object)?, name) {
            count = count.saturating_add(1);
            if sibling == object {
                ordinal = NonZeroU32::new(count);
            }
        }
        if count > 1 { ordinal } else { None }
    }

    // -- changes --------------------------------------------------------------------------------

    /// Applies an edit of a client and returns the changes.
    ///
    /// # Errors
    /// The edit is not possible. The tree is unchanged.
    pub fn apply(&mut self, edit: Edit) -> Result<Vec<Change>, TreeError> {
        match edit {
            Edit::Create { parent, name } => {
                let object = self.create(parent, &name)?;
                Ok(vec![self.change(object, ChangeKind::Created)])
            }
            Edit::Set { object, key, value } => {
                self.set(object, &key, value.clone())?;
                Ok(vec![self.change(object, ChangeKind::Set { key, value })])
            }
            Edit::Unset { object, key } => {
                self.unset(object, &key)?;
                Ok(vec![self.change(object, ChangeKind::Unset { key })])
            }
            Edit::Delete { object } => {
                self.parent_of_deletable(object)?;
                let gone = self.subtree(object);
                let changes =
                    gone.iter().rev().map(|gone| self.change(*gone, ChangeKind::Deleted)).collect();
                self.delete(object)?;
                Ok(changes)
            }
        }
    }

    /// Adds an object as the last child of `parent`.
    ///
    /// # Errors
    /// The parent does not exist, the name is invalid, or the tree is full.
    pub fn create(&mut self, parent: Handle, name: &str) -> Result<Handle, TreeError> {
        let depth = self.lineage(parent).len();
        if depth == 0 {
            return Err(TreeError::NoSuchObject(parent.0));
        }
        if !is_name(name) {
            return Err(TreeError::BadName(name.to_owned()));
        }
        let full = |max, what| {
            let path = self.path(parent);
            Err(TreeError::Full { path, name: name.to_owned(), most: max, what })
        };
        if depth > MAX_DEPTH {
            return full(MAX_DEPTH, "nested objects");
        }
        if self.objects.len() > MAX_OBJECTS {
            return full(MAX_OBJECTS, "objects");
        }
        let object = Handle(self.next);
        self.next += 1;
        let new = Object {
            name: name.to_owned(),
            parent,
            children: Vec::new(),
            keys: Vec::new(),
            position: None,
        };
        self.objects.insert(object, new);
        self.object_mut(parent)?.children.push(object);
        Ok(object)
    }

    /// Sets the value of a key. A new key is added at the end.
    ///
    /// # Errors
    /// The object does not exist or is the root, the name is invalid, the value is too long, or the
    /// object has too many keys.
    pub fn set(&mut self, object: Handle, key: &str, value: Value) -> Result<(), TreeError> {
        self.insert_key(object, Key { name: key.to_owned(), value, position: None })
    }

    /// Removes a key.
    ///
    /// # Errors
    /// The object or key does not exist.
    pub fn unset(&mut self, object: Handle, key: &str) -> Result<(), TreeError> {
        let at = self.keys(object).iter().position(|found| found.name == key);
        if !self.contains(object) {
            return Err(TreeError::NoSuchObject(object.0));
        }
        let Some(at) = at else {
            return Err(TreeError::NoSuchKey { object: self.path(object), key: key.to_owned() });
        };
        self.object_mut(object)?.keys.remove(at);
        Ok(())
    }

    /// Deletes an object and its descendants.
    ///
    /// # Errors
    /// The object does not exist or is the root.
    pub fn delete(&mut self, object: Handle) -> Result<(), TreeError> {
        let parent = self.parent_of_deletable(object)?;
        for gone in self.subtree(object) {
            self.objects.remove(&gone);
        }
        self.object_mut(parent)?.children.retain(|child| *child != object);
        Ok(())
    }

    /// Like [`Tree::set`], with the position in the file.
    pub(crate) fn insert_key(&mut self, object: Handle, key: Key) -> Result<(), TreeError> {
        if object == Handle::ROOT {
            return Err(TreeError::Root);
        }
        if !is_name(&key.name) {
            return Err(TreeError::BadName(key.name));
        }
        let length = key.value.size();
        if length > MAX_VALUE_LEN {
            return Err(TreeError::ValueTooLong { key: key.name, length });
        }
        let found = self.object_mut(object)?;
        if let Some(old) = found.keys.iter_mut().find(|old| old.name == key.name) {
            *old = key;
            return Ok(());
        }
        if found.keys.len() >= MAX_KEYS {
            let path = self.path(object);
            return Err(TreeError::Full { path, name: key.name, most: MAX_KEYS, what: "keys" });
        }
        found.keys.push(key);
        Ok(())
    }

    /// Overrides a key with a value from another file. Does nothing if the tree is full; the other
    /// file has the same limits.
    pub(crate) fn overlay_key(&mut self, object: Handle, key: Key, source: &str) {
        let name = key.name.clone();
        if self.insert_key(object, key).is_ok() {
            self.overlay_sources.insert((object, Some(name)), source.to_owned());
        }
    }

    /// Adds an object from another file.
    pub(crate) fn overlay_object(
        &mut self,
        parent: Handle,
        name: &str,
        position: Option<Position>,
        source: &str,
    ) -> Option<Handle> {
        let object = self.create(parent, name).ok()?;
        if let Some(position) = position {
            self.set_position(object, position);
        }
        self.overlay_sources.insert((object, None), source.to_owned());
        Some(object)
    }

    /// Sets the position of an object in the file.
    pub(crate) fn set_position(&mut self, object: Handle, position: Position) {
        if let Some(found) = self.objects.get_mut(&object) {
            found.position = Some(position);
        }
    }

    fn parent_of_deletable(&self, object: Handle) -> Result<Handle, TreeError> {
        if object == Handle::ROOT {
            return Err(TreeError::Root);
        }
        self.parent(object).ok_or(TreeError::NoSuchObject(object.0))
    }

    /// An object and its descendants, parents before their children, in document order.
    fn subtree(&self, object: Handle) -> Vec<Handle> {
        let mut found = Vec::new();
        let mut waiting = vec![object];
        while let Some(object) = waiting.pop() {
            found.push(object);
            waiting.extend(self.children(object).iter().rev());
        }
        found
    }

    fn change(&self, object: Handle, kind: ChangeKind) -> Change {
        Change { lineage: self.lineage(object), path: self.path(object), kind }
    }

    fn object_mut(&mut self, object: Handle) -> Result<&mut Object, TreeError> {
        self.objects.get_mut(&object).ok_or(TreeError::NoSuchObject(object.0))
    }
}

#[cfg(test)]
mod tests;
