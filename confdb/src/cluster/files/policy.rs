//! Which nodes distribute the files of a group, when, and which of two edits wins.

use std::collections::BTreeMap;

use super::Files;
use crate::cluster::Cluster;
use crate::cluster::reader::Reader;
use crate::cluster::schema::files::DEFAULT_HISTORY;
use crate::error::Fault;
use crate::tree::{Handle, Tree};

/// Maximum size of a history in MiB.
const MAX_HISTORY: u32 = 1_000_000;

/// The attributes of `<files>` that [`Files`] does not contain.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Policies {
    /// Space for the history of each group, in bytes.
    pub history_size: u64,
    /// Policies by the name of the group.
    pub groups: BTreeMap<String, Policy>,
}

/// How the files of one group are distributed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Policy {
    /// Names of nodes that never distribute their files.
    pub receive_only: Vec<String>,
    /// Which of two edits wins.
    pub conflicts: Conflicts,
    /// Distribute edits without a command.
    pub auto_push: bool,
    /// Also distribute files that identify a host.
    pub host_files: bool,
}

/// Which of two edits of a file wins: the methods of `auto` in csync2.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Conflicts {
    /// Neither: the push stops.
    #[default]
    Stop,
    /// The edit that is pushed first.
    First,
    /// The later modification time.
    Younger,
    /// The earlier modification time.
    Older,
    /// The larger file.
    Bigger,
    /// The smaller file.
    Smaller,
    /// The edit of the node that the group names first.
    Left,
    /// The edit of the node that the group names last.
    Right,
}

impl Conflicts {
    /// The values of the attribute `conflicts`.
    pub const WORDS: [(&'static str, Self); 8] = [
        ("stop", Self::Stop),
        ("first", Self::First),
        ("younger", Self::Younger),
        ("older", Self::Older),
        ("bigger", Self::Bigger),
        ("smaller", Self::Smaller),
        ("left", Self::Left),
        ("right", Self::Right),
    ];
}

impl Default for Policies {
    fn default() -> Self {
        Self { history_size: u64::from(DEFAULT_HISTORY) << 20, groups: BTreeMap::new() }
    }
}

impl Policies {
    /// Reads a tree that [`Cluster::read`] has accepted. Invalid values count as missing.
    #[must_use]
    pub fn read(tree: &Tree) -> Self {
        let cluster = tree.children_named(Handle::ROOT, "cluster").next();
        let files = cluster.and_then(|cluster| tree.children_named(cluster, "files").next());
        let Some(files) = files else { return Self::default() };
        let mut reader = Reader::new(tree);
        let history_size = history_size(&mut reader, files);
        let group = |group| {
            (reader.text(Some(group), "name").unwrap_or_default(), policy(&mut reader, group))
        };
        Self { history_size, groups: tree.children_named(files, "group").map(group).collect() }
    }
}

fn history_size(reader: &mut Reader<'_>, files: Handle) -> u64 {
    let size = reader.number(Some(files), "history_size", 0..=MAX_HISTORY);
    u64::from(size.unwrap_or(DEFAULT_HISTORY)) << 20
}

fn policy(reader: &mut Reader<'_>, group: Handle) -> Policy {
    let group = Some(group);
    let receivers = reader.text(group, "receive_only").unwrap_or_default();
    Policy {
        receive_only: receivers.split_whitespace().map(str::to_owned).collect(),
        conflicts: reader.choice(group, "conflicts", &Conflicts::WORDS).unwrap_or_default(),
        auto_push: reader.boolean(group, "auto_push").unwrap_or(false),
        host_files: reader.boolean(group, "host_files").unwrap_or(false),
    }
}

/// Reports invalid values.
pub(super) fn check(reader: &mut Reader<'_>, files: Handle, settings: &Files, cluster: &Cluster) {
    history_size(reader, files);
    for (object, group) in reader.tree().children_named(files, "group").zip(&settings.groups) {
        let policy = policy(reader, object);
        let is_member = |node: &str| group.has_node(node) && cluster.node(node).is_some();
        for node in policy.receive_only.iter().filter(|node| !is_member(node)) {
            let fault = Fault::value(node, "the name of a node of the group");
            reader.error(Some(object), Some("receive_only"), fault);
        }
        if policy.auto_push && !settings.monitor {
            let fault = Fault::new("needs monitor=\"yes\" in the element files");
            reader.error(Some(object), Some("auto_push"), fault);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::parse;

    #[test]
    fn each_group_has_its_policy() {
        let text = br#"<cluster><files history_size="2"><group name="plain"/>
            <group name="web" receive_only="a b" conflicts="Younger" auto_push="on"/>
            </files></cluster>"#;
        let policies = Policies::read(&parse("cluster.conf", text).tree);
        assert_eq!(policies.history_size, 2 << 20);
        assert_eq!(policies.groups["plain"], Policy::default());
        let web = &policies.groups["web"];
        assert_eq!(web.receive_only, ["a", "b"]);
        assert_eq!((web.conflicts, web.auto_push), (Conflicts::Younger, true));
    }
}
