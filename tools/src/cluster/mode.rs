//! Standby, maintenance and disabled services as attributes in `cluster.conf`.
//!
//! So every node has these modes, they survive restarts of daemons and hosts, and a change needs a
//! quorum, like every new version of the configuration. Nodes that are down receive them when they
//! return.

use std::fmt;

use confdb::boolean::parse_bool;
use confdb::cluster::modes::{MAINTENANCE, STANDBY};
use confdb::{Handle, Tree};

use super::edit::{Editor, NODES};
use super::elements::{AUTOSTART, find, find_named, value};
use super::finding::Finding;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// No service runs on the node with this name.
    Standby(String),
    Maintenance,
    /// The service with this full name does not start by itself.
    Disabled(String),
}

/// A mode that an operator turns on or off.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ModeChange {
    pub(super) mode: Mode,
    pub(super) on: bool,
}

impl Mode {
    /// The attribute, and its value while the mode is on.
    pub(super) const fn attribute(&self) -> (&'static str, bool) {
        match self {
            Self::Standby(_) => (STANDBY, true),
            Self::Maintenance => (MAINTENANCE, true),
            Self::Disabled(_) => (AUTOSTART, false),
        }
    }

    /// The element with the attribute. Nodes and services are found by their names.
    pub(super) fn element(&self, tree: &Tree) -> Option<Handle> {
        match self {
            Self::Standby(node) => find_named(tree, NODES, node),
            Self::Maintenance => find(tree, "cluster.rm").first().copied(),
            Self::Disabled(service) => {
                let (kind, name) = service.split_once(':')?;
                find_named(tree, &format!("cluster.rm.{kind}"), name)
            }
        }
    }

    fn is_on(&self, tree: &Tree) -> bool {
        let (key, on) = self.attribute();
        self.element(tree).is_some_and(|it| parse_bool(&value(tree, it, key)) == Some(on))
    }
}

impl fmt::Display for ModeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, on) = self.mode.attribute();
        let subject = match &self.mode {
            Mode::Standby(name) | Mode::Disabled(name) => name,
            Mode::Maintenance => "the cluster",
        };
        write!(f, "set {key}={} for {subject} in cluster.conf", u8::from(on == self.on))
    }
}

impl ModeChange {
    /// Edits a version of the configuration. The daemon refuses the result if another version is
    /// active by then, so the edit cannot reach another element.
    pub(super) fn edit(&self, version: u64, text: &[u8]) -> Result<Editor, Finding> {
        let mut editor = Editor::new(version, text)?.exact();
        if self.mode.is_on(editor.tree()) == self.on {
            return Ok(editor);
        }
        let (key, on) = self.mode.attribute();
        let text = if self.on { u8::from(on).to_string() } else { String::new() };
        match (self.mode.element(editor.tree()), &self.mode) {
            (Some(element), _) => editor.set_at(element, key, &text)?,
            (None, Mode::Maintenance) => editor.put("cluster.rm", key, &text)?,
            (None, Mode::Standby(name) | Mode::Disabled(name)) => {
                return Err(Finding::new(
                    format!("{name} is not in the configuration"),
                    "use a text editor",
                ));
            }
        }
        Ok(editor)
    }
}
