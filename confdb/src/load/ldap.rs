//! Builds a configuration tree from LDAP entries.
//!
//! The result does not depend on the server or on the order of its answer, so that nodes that use
//! different replicas of a directory get identical configurations. Missing parents and attributes
//! with several values are errors. The exception is the name of the root entry, because some
//! servers add the value of its RDN.

use std::collections::{BTreeMap, BTreeSet};

use text::secrets::redact_attribute;

use super::Loaded;
use crate::directory::dn::{Dn, Rdn};
use crate::directory::{
    Attribute, Entry, ORDER, OTHER_KEY, ROOT_NAME, is_configuration, names, schema,
};
use crate::error::{Fault, Location, Problems, Severity, quoted};
use crate::tree::{Handle, Key, MAX_DEPTH, MAX_OBJECTS, Position, Tree};
use crate::value::Value;

/// Builds the tree of the configuration below `base`, and ignores all other entries. `source` is
/// the name of the directory for error messages.
#[must_use]
pub fn load(source: &str, base: &Dn, entries: &[Entry]) -> Loaded {
    let mut loader =
        Loader { tree: Tree::new(source), problems: Problems::new(source), found: BTreeMap::new() };
    loader.index_entries(base, entries);
    if !loader.found.contains_key(&Vec::new()) {
        let what = format!("there is no entry name={ROOT_NAME},{base}");
        loader.problems.add(Severity::Error, Location::default(), Fault::new(what));
    } else {
        loader.orphans();
        loader.object(Handle::ROOT, &Vec::new(), ROOT_NAME);
    }
    let well_formed = !loader.problems.has_errors();
    Loaded { tree: loader.tree, problems: loader.problems.finish(), well_formed }
}

/// Maximum length of a DN in an error message, in characters.
const MAX_SHOWN_LEN: usize = 512;

/// Normalized RDNs below the root entry.
type RelativeDn = Vec<Rdn>;

struct Loader<'e> {
    tree: Tree,
    problems: Problems,
    /// All entries by their relative DN.
    found: BTreeMap<RelativeDn, IndexedEntry<'e>>,
}

/// Sort key of an object among its siblings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank(u64);

struct IndexedEntry<'e> {
    entry: &'e Entry,
    /// The original RDNs.
    rdns: Vec<Rdn>,
    children: Vec<RelativeDn>,
}

impl<'e> Loader<'e> {
    fn index_entries(&mut self, base: &Dn, entries: &'e [Entry]) {
        for entry in entries {
            if !is_configuration(&entry.dn, base) {
                continue;
            }
            let rdns = entry.dn.below(base).unwrap_or_default();
            let Some((_, rdns)) = rdns.split_first() else { continue };
            if self.found.len() > MAX_OBJECTS || rdns.len() > 2 * MAX_DEPTH {
                let what = "the directory contains too many entries for a configuration";
                return self.error(entry, Fault::new(what));
            }
            let key: RelativeDn = rdns.iter().map(Rdn::folded).collect();
            let rdns = rdns.to_vec();
            let found = IndexedEntry { entry, rdns, children: Vec::new() };
            if self.found.insert(key, found).is_some() {
                self.error(entry, Fault::new("two entries have this name"));
            }
        }
        let keys: Vec<RelativeDn> = self.found.keys().cloned().collect();
        for key in keys {
            let Some((_, parent)) = key.split_last() else { continue };
            if let Some(parent) = self.found.get_mut(parent) {
                parent.children.push(key);
            }
        }
    }

    /// Reports entries without a parent.
    fn orphans(&mut self) {
        let orphans: Vec<&Entry> = self
            .found
            .iter()
            .filter(|(key, _)| {
                key.split_last().is_some_and(|(_, above)| !self.found.contains_key(above))
            })
            .map(|(_, found)| found.entry)
            .collect();
        for entry in orphans {
            self.error(entry, Fault::new("the parent entry is missing"));
        }
    }

    /// Recursive, at most twice [`MAX_DEPTH`] levels.
    fn object(&mut self, parent: Handle, key: &RelativeDn, name: &str) {
        let entry = self.found[key].entry;
        let object = match self.tree.create(parent, name) {
            Ok(object) => object,
            Err(error) => return self.error(entry, Fault::new(error.to_string())),
        };
        if let Some(line) = entry.line {
            self.tree.set_position(object, Position { line, column: 1 });
        }
        self.keys(object, entry, key.is_empty());
        for (child, name) in self.elements(key, name) {
            self.object(object, &child, &name);
        }
    }

    /// The children of an object in their order. Containers are replaced by their content.
    fn elements(&mut self, key: &RelativeDn, element: &str) -> Vec<(RelativeDn, String)> {
        let mut elements: Vec<(Rank, RelativeDn, String)> = Vec::new();
        for child in self.found[key].children.clone() {
            let found = &self.found[&child];
            let own = found.rdns.last().expect("a child entry has an RDN");
            let Some(kind) = own.value("cn").map(str::to_owned) else {
                let fault = Fault::new("its RDN has no cn, and its parent is not a container");
                self.error(found.entry, fault);
                continue;
            };
            let named: Vec<RelativeDn> =
                found.children.iter().filter(|key| is_named(key)).cloned().collect();
            if named.is_empty() {
                elements.push((self.rank(&child), child, kind));
                continue;
            }
            self.container(&child, named.len());
            elements.extend(named.into_iter().map(|key| (self.rank(&key), key, kind.clone())));
        }
        elements.sort_by(|(one, key, kind), (other, other_key, other_kind)| {
            let section = |kind: &str| if element == ROOT_NAME { section_order(kind) } else { 0 };
            let one = (section(kind), one, kind, key);
            one.cmp(&(section(other_kind), other, other_kind, other_key))
        });
        elements.into_iter().map(|(_, key, kind)| (key, kind)).collect()
    }

    /// Checks that a container has only named children and no keys.
    fn container(&mut self, key: &RelativeDn, named: usize) {
        let found = &self.found[key];
        let entry = found.entry;
        let others = found.children.len() > named;
        let keys = entry.attributes.iter().filter_map(|it| Some(key_and_value(it)?.0));
        let own: Vec<String> = keys.collect();
        if let Some(key) = own.first() {
            let what = format!("it contains named entries and also has the key {key}");
            self.error(entry, Fault::new(what));
        } else if others {
            let what = "it contains both named and other entries";
            self.error(entry, Fault::new(what));
        }
    }

    /// The explicit order, or the node id. Other entries are sorted by name.
    fn rank(&mut self, key: &RelativeDn) -> Rank {
        let entry = self.found[key].entry;
        let number = |name: &str| {
            let found = entry.attributes.iter().find(|a| a.name.eq_ignore_ascii_case(name))?;
            let text = String::from_utf8_lossy(&found.value);
            Some(text.parse::<u64>().map_err(|_| text.into_owned()))
        };
        match (number(ORDER), number("rhcsNodeid")) {
            (Some(Ok(order)), _) | (None, Some(Ok(order))) => Rank(order),
            (Some(Err(text)), _) => {
                let expected = format!("a number, the {ORDER} of an entry");
                self.error(entry, Fault::value(&text, expected));
                Rank(u64::MAX)
            }
            (None, Some(Err(_)) | None) => Rank(u64::MAX),
        }
    }

    fn keys(&mut self, object: Handle, entry: &Entry, is_top: bool) {
        let mut seen = BTreeSet::new();
        let mut attributes: Vec<(usize, String, &str, &[u8])> = entry
            .attributes
            .iter()
            .filter_map(|attribute| {
                let (key, value) = key_and_value(attribute)?;
                Some((schema::sort_key(&key), key, attribute.name.as_str(), value))
            })
            .collect();
        attributes.sort_by(|one, other| (one.0, &one.1).cmp(&(other.0, &other.1)));
        for (_, key, name, value) in attributes {
            let Ok(text) = String::from_utf8(value.to_vec()) else {
                let what = format!("the value of {name} is not UTF-8");
                self.error(entry, Fault::new(what));
                continue;
            };
            if !seen.insert(key.clone()) {
                let known = self.tree.key(object, &key).map(|known| known.value.to_string());
                let known = known.unwrap_or_default();
                if is_top && key == "name" && text == ROOT_NAME {
                    continue;
                }
                if !(is_top && key == "name" && known == ROOT_NAME) {
                    let shown = |it| redact_attribute(self.tree.name(object), &key, it);
                    let [one, other] = [&known, &text].map(|it| quoted(&shown(it)));
                    let what = format!("{name} has two values: {one} and {other}");
                    self.error(entry, Fault::new(what));
                }
            }
            let position = entry.line.map(|line| Position { line, column: 1 });
            let value = Value::from(text);
            if let Err(error) = self.tree.insert_key(object, Key { name: key, value, position }) {
                self.error(entry, Fault::new(error.to_string()));
            }
        }
    }

    fn error(&mut self, entry: &Entry, fault: Fault) {
        let position = entry.line.map(|line| Position { line, column: 1 });
        let location = Location { position, path: display_dn(&entry.dn) };
        self.problems.add(Severity::Error, location, fault);
    }
}

/// The key and the value that an attribute stores; `None` for attributes such as `cn`.
fn key_and_value(attribute: &Attribute) -> Option<(String, &[u8])> {
    if !attribute.name.eq_ignore_ascii_case(OTHER_KEY) {
        return Some((names::key(&attribute.name)?, &attribute.value));
    }
    // Without a `=`, the empty name is refused.
    let at = attribute.value.iter().position(|byte| *byte == b'=');
    let (key, rest) = attribute.value.split_at(at.unwrap_or(0));
    Some((String::from_utf8_lossy(key).into_owned(), rest.get(1..).unwrap_or_default()))
}

/// Usual order of the sections in a `cluster.conf`.
fn section_order(element: &str) -> usize {
    const ORDER: &[&str] =
        &["cman", "totem", "quorumd", "clusternodes", "fencedevices", "fence_daemon"];
    match element {
        "rm" => ORDER.len() + 1,
        _ => ORDER.iter().position(|known| *known == element).unwrap_or(ORDER.len()),
    }
}

/// A DN for an error message, truncated if it is very long.
fn display_dn(dn: &Dn) -> String {
    let name = dn.to_string();
    match name.char_indices().nth(MAX_SHOWN_LEN) {
        Some((end, _)) => format!("{}...", &name[..end]),
        None => name,
    }
}

fn is_named(key: &RelativeDn) -> bool {
    key.last().is_some_and(|rdn| rdn.value("name").is_some())
}

#[cfg(test)]
mod tests;
