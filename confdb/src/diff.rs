//! Compares two configurations and describes the effect of each change on a running cluster.
//!
//! An operator sees the result before applying a new version. Objects are matched by their names,
//! not by their position, so that a moved node is not reported as a new one. Keys and passwords are
//! never shown. Changed values that result from other settings, such as a default timeout or the
//! quorum, are listed separately as [`Consequence`]s. The effects are defined in `effect.rs`.

mod effect;
mod siblings;

use core::fmt;
use core::num::NonZeroU32;

use serde::Serialize;
use text::secrets::redact_attribute;

use self::effect::Context;
pub use self::effect::changes_address;
use crate::error::{Problem, Severity, quoted};
use crate::load::Configuration;
use crate::path::Path;
use crate::tree::{Handle, Key, Tree};

/// Maximum number of changes in the list. Further ones are only counted, except those that need a
/// restart.
pub const MAX_CHANGES: usize = 1024;

/// All differences between two configurations.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Difference {
    /// Version of the old configuration.
    pub from_version: u32,
    /// Version of the new configuration.
    pub to_version: u32,
    /// Changed objects and keys, in the order of the new configuration. Removed ones follow after
    /// their siblings.
    pub changes: Vec<Change>,
    /// Number of changes beyond [`MAX_CHANGES`]. None of them needs a restart.
    pub more: usize,
    /// Effective values that change, whether they are configured or not.
    pub consequences: Vec<Consequence>,
}

/// An object or key that was added, changed or removed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Change {
    /// Path in the new configuration, or in the old one if it was removed.
    pub path: String,
    /// Identifies the object among its siblings, such as the name of a node.
    pub name: Option<String>,
    /// Old value; `None` if it is new. Objects are shown as XML tags.
    pub old: Option<String>,
    /// New value; `None` if it was removed.
    pub new: Option<String>,
    /// Position of the new value, or of the old one if it was removed.
    pub origin: Origin,
    /// Effect on a running cluster.
    pub effect: Effect,
}

/// File, line and column of a value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Origin {
    /// Path of the file, or another name of the source.
    pub source: String,
    /// Line number, from 1; `None` if a program has set the value.
    pub line: Option<u32>,
    /// Column in characters, from 1.
    pub column: Option<u32>,
}

/// Effect of a change on a running cluster. The text describes it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "when", content = "what", rename_all = "kebab-case")]
pub enum Effect {
    /// Takes effect without a restart.
    Live(String),
    /// Impossible while the cluster is running; the text is the reason.
    Restart(String),
    /// Takes effect on each node when it restarts.
    NextStart(String),
    /// No effect on this daemon: the value is ignored or read by other programs.
    Kept(String),
}

/// An effective value that changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Consequence {
    /// Name of the value, such as `token timeout`.
    pub what: String,
    /// Old value.
    pub old: String,
    /// New value.
    pub new: String,
    /// Explanation for operators; can be empty.
    pub meaning: String,
}

/// Compares the active configuration with a new one.
#[must_use]
pub fn between(old: &Configuration, new: &Configuration) -> Difference {
    let context = Context { old: &old.cluster, new: &new.cluster };
    let mut comparison =
        Comparison { old: &old.tree, new: &new.tree, context, changes: Vec::new(), more: 0 };
    let root = |tree: &Tree| tree.children_named(Handle::ROOT, "cluster").next();
    let cluster = ElementPath::default().step("cluster", None, None);
    comparison.compare(&cluster, root(&old.tree), root(&new.tree));
    Difference {
        from_version: old.cluster.config_version,
        to_version: new.cluster.config_version,
        changes: comparison.changes,
        more: comparison.more,
        consequences: context.consequences(),
    }
}

/// All changes that `nodes` cannot apply while they are running, as errors with their position in
/// the new configuration. Empty if no restart is needed.
#[must_use]
pub fn restart_needed(
    old: &Configuration,
    new: &Configuration,
    nodes: impl IntoIterator<Item = NonZeroU32>,
) -> Vec<Problem> {
    let mut problems: Vec<Problem> = Vec::new();
    for change in between(old, new).changes {
        let Effect::Restart(why) = change.effect else { continue };
        let (was, is) = (shown(change.old.as_deref()), shown(change.new.as_deref()));
        problems.push(Problem {
            severity: Severity::Error,
            source: change.origin.source,
            line: change.origin.line,
            column: change.origin.column,
            path: change.path,
            what: format!("{was} -> {is} needs a restart: {why}"),
            expected: change.old,
            misspelled: false,
            hazard: None,
        });
    }
    problems.extend(nodes.into_iter().filter_map(|node| effect::own_node(old, new, node)));
    problems
}

impl Difference {
    /// Whether the configurations are equivalent.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.consequences.is_empty()
    }
}

// -- text form ------------------------------------------------------------------------------------

/// One line for each change and consequence. The effect of a change is on the line below.
impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "configuration version {} -> {}", self.from_version, self.to_version)?;
        self.changes.iter().try_for_each(|change| write!(f, "{change}"))?;
        if self.more > 0 {
            writeln!(f, "{} more changes are not shown; none needs a restart", self.more)?;
        }
        if !self.consequences.is_empty() {
            writeln!(f, "effective values:")?;
        }
        for Consequence { what, old, new, meaning } in &self.consequences {
            let separator = if meaning.is_empty() { "" } else { ": " };
            writeln!(f, "  {what} {old} -> {new}{separator}{meaning}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.origin, self.path)?;
        if let Some(name) = &self.name {
            write!(f, " ({name})")?;
        }
        writeln!(f, ": {} -> {}", shown(self.old.as_deref()), shown(self.new.as_deref()))?;
        writeln!(f, "  {}", self.effect)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)?;
        self.line.map_or(Ok(()), |line| write!(f, ":{line}"))
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Live(what) => write!(f, "live: {what}"),
            Self::Restart(why) => write!(f, "needs a restart: {why}"),
            Self::NextStart(what) => write!(f, "at the next start: {what}"),
            Self::Kept(what) => write!(f, "no effect here: {what}"),
        }
    }
}

/// Tags are shown unchanged and values in quotes.
fn shown(value: Option<&str>) -> String {
    match value {
        None => "none".to_owned(),
        Some(tag) if tag.starts_with('<') => tag.to_owned(),
        Some(value) => quoted(value),
    }
}

// -- comparison -----------------------------------------------------------------------------------

/// Path of the compared object, with the element names from `cluster` on.
#[derive(Clone, Debug, Default)]
struct ElementPath {
    names: Vec<String>,
    path: Path,
    name: Option<String>,
}

impl ElementPath {
    fn step(&self, name: &str, index: Option<NonZeroU32>, title: Option<String>) -> Self {
        let mut names = self.names.clone();
        names.push(name.to_owned());
        let path = self.path.clone().join(name, index);
        Self { names, path, name: title.or_else(|| self.name.clone()) }
    }
}

/// An object of one of the two trees, and one of its keys.
#[derive(Clone, Copy)]
struct Side<'a> {
    object: Option<Handle>,
    key: Option<&'a Key>,
}

impl<'a> Side<'a> {
    const fn new(object: Option<Handle>, key: Option<&'a Key>) -> Self {
        Self { object, key }
    }
}

/// Text of a changed key or object.
struct Values {
    old: Option<String>,
    new: Option<String>,
}

/// State of the comparison of two trees.
struct Comparison<'a> {
    old: &'a Tree,
    new: &'a Tree,
    context: Context<'a>,
    changes: Vec<Change>,
    more: usize,
}

impl<'a> Comparison<'a> {
    /// Compares the keys and children of an object, which may be missing in one tree. Recursive, at
    /// most [`crate::tree::MAX_DEPTH`] levels.
    fn compare(&mut self, element: &ElementPath, old: Option<Handle>, new: Option<Handle>) {
        let old_keys = old.map_or(&[][..], |object| self.old.keys(object));
        let new_keys = new.map_or(&[][..], |object| self.new.keys(object));
        for key in new_keys {
            let before = old_keys.iter().find(|before| before.name == key.name);
            if before.is_none_or(|before| before.value != key.value) {
                self.key(element, Side::new(old, before), Side::new(new, Some(key)));
            }
        }
        for key in old_keys.iter().filter(|key| !new_keys.iter().any(|new| new.name == key.name)) {
            self.key(element, Side::new(old, Some(key)), Side::new(new, None));
        }
        let pairs = siblings::matched(self.old, old, self.new, new);
        for pair in pairs {
            let below = element.step(&pair.element, pair.index, pair.title);
            let tag = |tree: &Tree, object: Option<Handle>| object.map(|o| tag(tree, o));
            match (pair.old, pair.new) {
                // A named object is added or removed as a whole.
                (old, new) if (old.is_none() || new.is_none()) && pair.whole => {
                    let values = Values { old: tag(self.old, old), new: tag(self.new, new) };
                    let origin = self.origin(Side::new(old, None), Side::new(new, None));
                    self.push(&below, None, values, origin);
                }
                (old, new) => self.compare(&below, old, new),
            }
        }
    }

    fn key(&mut self, element: &ElementPath, old: Side<'_>, new: Side<'_>) {
        let Some(name) = new.key.or(old.key).map(|key| key.name.clone()) else { return };
        let parent = element.names.last().map_or("", String::as_str);
        let shown = |key: &Key| redact_attribute(parent, &name, &key.value.to_string());
        let text = |key: Option<&Key>| key.map(shown);
        let values = Values { old: text(old.key), new: text(new.key) };
        let origin = self.origin(old, new);
        self.push(element, Some(&name), values, origin);
    }

    fn push(&mut self, element: &ElementPath, key: Option<&str>, values: Values, origin: Origin) {
        let names: Vec<&str> = element.names.iter().skip(1).map(String::as_str).collect();
        let effect = self.context.effect(&names, key, &values, element.name.as_deref());
        let room = self.changes.len() < MAX_CHANGES;
        if !room && !matches!(effect, Effect::Restart(_)) {
            self.more += 1;
            return;
        }
        let path =
            key.map_or_else(|| element.path.clone(), |key| element.path.clone().join(key, None));
        let (path, name) = (path.to_string(), element.name.clone());
        let Values { old, new } = values;
        self.changes.push(Change { path, name, old, new, origin, effect });
    }

    /// Position of the new value, or of the old one if it was removed.
    fn origin(&self, old: Side<'_>, new: Side<'_>) -> Origin {
        let of_new = new.key.is_some() || (old.key.is_none() && new.object.is_some());
        let (tree, side) = if of_new { (self.new, new) } else { (self.old, old) };
        origin(tree, side.object, side.key)
    }
}

/// Position of an object or one of its keys.
fn origin(tree: &Tree, object: Option<Handle>, key: Option<&Key>) -> Origin {
    let name = key.map(|key| key.name.as_str());
    let position = key.and_then(|key| key.position).or_else(|| tree.position(object?));
    Origin {
        source: object.map_or(tree.source(), |o| tree.source_of(o, name)).to_owned(),
        line: position.map(|position| position.line),
        column: position.map(|position| position.column),
    }
}

/// The XML start tag of an object, without its children.
fn tag(tree: &Tree, object: Handle) -> String {
    let mut tag = format!("<{}", tree.name(object));
    for key in tree.keys(object) {
        let value = redact_attribute(tree.name(object), &key.name, &key.value.to_string());
        tag.push_str(&format!(" {}={}", key.name, quoted(&value)));
    }
    tag.push_str(if tree.children(object).is_empty() { "/>" } else { ">" });
    tag
}

#[cfg(test)]
mod tests;
