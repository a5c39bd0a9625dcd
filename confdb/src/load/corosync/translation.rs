//! State of a conversion, with functions to read typed values from the original sections and to
//! write the converted tree.

use core::ops::RangeInclusive;

use super::NAMELESS;
use super::keys::{OBSOLETE, SECTIONS, SYSTEM};
use crate::error::{Fault, Location, Problems, Severity, quoted};
use crate::hazard::Hazard;
use crate::tree::{Handle, Key, Position, Tree};
use crate::value::Value;
use crate::{boolean, spelling};

/// A value and its position in the file.
pub(super) type Written = (String, Option<Position>);

/// Whether a text is a positive number or a word for true.
pub(super) fn is_true(text: &str) -> bool {
    text.parse::<u8>().map_or_else(|_| boolean::parse_bool(text) == Some(true), |number| number > 0)
}

/// The original sections, and the tree that results from them.
pub(super) struct Translation<'w> {
    pub(super) written: &'w Tree,
    problems: Problems,
    tree: Tree,
    /// The elements `cluster`, `cluster/cman` and `cluster/totem`.
    pub(super) cluster: Handle,
    pub(super) cman: Handle,
    pub(super) totem: Handle,
}

impl<'w> Translation<'w> {
    pub(super) fn new(written: &'w Tree, problems: Problems) -> Self {
        let mut tree = Tree::new(written.source());
        // Valid names in an empty tree are always accepted.
        let cluster = tree.create(Handle::ROOT, "cluster").unwrap_or(Handle::ROOT);
        let [cman, totem] =
            ["cman", "totem"].map(|name| tree.create(cluster, name).unwrap_or(Handle::ROOT));
        Self { written, problems, tree, cluster, cman, totem }
    }

    pub(super) fn finish(self) -> (Tree, Problems) {
        (self.tree, self.problems)
    }

    /// Converts name and version of the cluster, and reports unsupported sections.
    pub(super) fn root(&mut self) {
        let totem = self.section("totem");
        let first = totem.or_else(|| self.written.children(Handle::ROOT).first().copied());
        let position = first.and_then(|section| self.written.position(section));
        for object in [self.cluster, self.cman, self.totem] {
            position.into_iter().for_each(|position| self.tree.set_position(object, position));
        }
        match self.text(totem, "cluster_name") {
            Some((name, position)) => self.put(self.cluster, "name", name, position),
            None => self.put(self.cluster, "name", NAMELESS, None),
        }
        // Versions have 32 bits. Larger numbers count as equal, so their revisions order them.
        let is_large = |(text, _): Written| text.parse::<u64>().is_ok_and(|it| it >> 32 > 0);
        let version = if self.text(totem, "config_version").is_some_and(is_large) {
            u32::MAX
        } else {
            self.number(totem, "config_version", 0..=u32::MAX).unwrap_or_default()
        };
        let position = self.position(totem, "config_version");
        self.put(self.cluster, "config_version", version.to_string(), position);
        self.system();
        for &section in self.written.children(Handle::ROOT) {
            match self.written.name(section) {
                "nozzle" => self.refuse(
                    section,
                    "a network device by libnozzle is not supported: remove this section, or stay \
                     with Corosync",
                ),
                "resources" if self.has_watchdog(section) => self.refuse(
                    section,
                    "a watchdog device is not supported: remove this section (sbd and fencing have \
                     their own), or stay with Corosync",
                ),
                name if SECTIONS.contains(&name) || name == "uidgid" => {}
                name => {
                    let what = if OBSOLETE.contains(&name) {
                        "this section has no effect".to_owned()
                    } else {
                        let known = spelling::nearest(name, SECTIONS);
                        format!("unknown section without effect{}", meant(known))
                    };
                    self.warning(Some(section), None, what);
                }
            }
        }
    }

    fn system(&mut self) {
        let system = self.section("system");
        self.check_keys(system, &[&SYSTEM]);
        if self.is_on(system, "sched_rr") == Some(false) {
            let position = self.position(system, "sched_rr");
            self.put(self.cman, "realtime", "no", position);
        }
    }

    /// Whether a section `resources`, or one in it, has a watchdog or an action for a failure.
    fn has_watchdog(&self, section: Handle) -> bool {
        let is_set = |key, off| self.text(Some(section), key).is_some_and(|(text, _)| text != off);
        is_set("watchdog_device", "off")
            || is_set("recovery", "none")
            || self.written.children(section).iter().any(|child| self.has_watchdog(*child))
    }

    // -- reading ------------------------------------------------------------------------------

    /// A top-level section.
    pub(super) fn section(&self, name: &str) -> Option<Handle> {
        self.written.children_named(Handle::ROOT, name).next()
    }

    /// All sections with this name in `parent`.
    pub(super) fn sections(&self, parent: Option<Handle>, name: &str) -> Vec<Handle> {
        let named = |parent| self.written.children_named(parent, name).collect();
        parent.map(named).unwrap_or_default()
    }

    /// A value and its position. Like Corosync, treats an empty value as missing.
    pub(super) fn text(&self, section: Option<Handle>, key: &str) -> Option<Written> {
        let key = self.written.key(section?, key)?;
        Some((key.value.to_string(), key.position)).filter(|(text, _)| !text.is_empty())
    }

    pub(super) fn position(&self, section: Option<Handle>, key: &str) -> Option<Position> {
        self.written.key(section?, key)?.position
    }

    /// Parses a whole number, and reports one that is not in the range.
    pub(super) fn number(
        &mut self,
        section: Option<Handle>,
        key: &str,
        range: RangeInclusive<u32>,
    ) -> Option<u32> {
        let (text, _) = self.text(section, key)?;
        let number = text.parse().ok().filter(|number| range.contains(number));
        if number.is_none() {
            let (min, max) = range.into_inner();
            let what = format!("{} is not a number from {min} to {max}", quoted(&text));
            self.error(section, Some(key), what);
        }
        number
    }

    /// Parses a number that has its default if it is 0.
    pub(super) fn positive(&mut self, section: Option<Handle>, key: &str) -> Option<u32> {
        self.number(section, key, 0..=u32::MAX).filter(|number| *number > 0)
    }

    /// Whether a key has exactly this value.
    pub(super) fn is(&self, section: Option<Handle>, key: &str, value: &str) -> bool {
        self.text(section, key).is_some_and(|(text, _)| text == value)
    }

    /// Parses a boolean. Like Corosync, accepts any positive number as true.
    pub(super) fn is_on(&mut self, section: Option<Handle>, key: &str) -> Option<bool> {
        let (text, _) = self.text(section, key)?;
        let number = text.parse::<u8>().ok().map(|number| number > 0);
        let meaning = boolean::parse_bool(&text).or(number);
        if meaning.is_none() {
            self.error(section, Some(key), format!("{} is neither 1 nor 0", quoted(&text)));
        }
        meaning
    }

    /// Warns about keys that are in none of the `known` lists.
    pub(super) fn check_keys(&mut self, section: Option<Handle>, known: &[&[&str]]) {
        let Some(object) = section else { return };
        let written = self.written;
        for key in written.keys(object) {
            let all = || known.iter().flat_map(|list| list.iter().copied());
            if !all().any(|known| known == key.name) {
                let meant = meant(spelling::nearest(&key.name, all()));
                let what = format!("unknown key without effect{meant}");
                self.warning(section, Some(&key.name), what);
            }
        }
    }

    // -- writing ------------------------------------------------------------------------------

    /// Adds an element to the converted tree, with the position of `like`.
    pub(super) fn create(&mut self, parent: Handle, name: &str, like: Option<Handle>) -> Handle {
        let object = match self.tree.create(parent, name) {
            Ok(object) => object,
            Err(refused) => {
                self.error(like, None, refused.to_string());
                return Handle::ROOT;
            }
        };
        if let Some(position) = like.and_then(|like| self.written.position(like)) {
            self.tree.set_position(object, position);
        }
        object
    }

    /// Sets an attribute in the converted tree.
    pub(super) fn put(
        &mut self,
        object: Handle,
        name: &str,
        value: impl Into<Value>,
        position: Option<Position>,
    ) {
        let key = Key { name: name.to_owned(), value: value.into(), position };
        // Cannot fail: the value comes from another tree with the same limits, or is a number.
        let _ = self.tree.insert_key(object, key);
    }

    /// Copies a value, possibly under another name.
    pub(super) fn copy(&mut self, from: Option<Handle>, from_key: &str, to: Handle, to_key: &str) {
        if let Some((text, position)) = self.text(from, from_key) {
            self.put(to, to_key, text, position);
        }
    }

    /// Copies a section with all keys and subsections. Does not overwrite existing keys.
    pub(super) fn copy_all(&mut self, from: Handle, to: Handle) {
        let mut waiting = vec![(from, to)];
        while let Some((from, to)) = waiting.pop().filter(|(_, to)| *to != Handle::ROOT) {
            for key in self.written.keys(from) {
                if self.tree.key(to, &key.name).is_none() {
                    let _ = self.tree.insert_key(to, key.clone());
                }
            }
            for &child in self.written.children(from) {
                let copy = self.create(to, self.written.name(child), Some(child));
                waiting.push((child, copy));
            }
        }
    }

    // -- problems -----------------------------------------------------------------------------

    pub(super) fn error(
        &mut self,
        section: Option<Handle>,
        key: Option<&str>,
        what: impl Into<String>,
    ) {
        self.note(Severity::Error, section, key, Fault::new(what));
    }

    pub(super) fn warning(
        &mut self,
        section: Option<Handle>,
        key: Option<&str>,
        what: impl Into<String>,
    ) {
        self.note(Severity::Warning, section, key, Fault::new(what));
    }

    pub(super) fn hazard(
        &mut self,
        hazard: Hazard,
        section: Option<Handle>,
        key: &str,
        fault: Fault,
    ) {
        self.note(Severity::Unsafe, section, Some(key), fault.risking(hazard));
    }

    /// A value above a limit. Validation fails, but a node starts with it, as Corosync does.
    pub(super) fn excess(&mut self, section: Option<Handle>, key: &str, what: String) {
        self.note(Severity::Schema, section, Some(key), Fault::new(what));
    }

    fn refuse(&mut self, section: Handle, what: &str) {
        self.error(Some(section), None, what);
    }

    fn note(
        &mut self,
        severity: Severity,
        section: Option<Handle>,
        key: Option<&str>,
        fault: Fault,
    ) {
        let Some(section) = section else {
            return self.problems.add(severity, Location::default(), fault);
        };
        let path = self.written.path(section);
        let position = key.and_then(|key| self.position(Some(section), key));
        let position = position.or_else(|| self.written.position(section));
        let path = if let Some(key) = key { path.join(key, None) } else { path };
        self.problems.add(severity, Location { position, path: path.to_string() }, fault);
    }
}

fn meant(known: Option<&str>) -> String {
    known.map_or_else(String::new, |known| format!("; did you mean {known}?"))
}
