//! Remembers the nodes that were configured while a configured key was in use, so that the status
//! can name those that were dropped since. The daemon never changes such a key.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use confdb::{Configuration, Handle, Tree};
use tracing::warn;

use super::files::write;

const FILE: &str = "key_holders.json";

/// Maximum length of that file in bytes.
const MAX_LEN: usize = 1 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Holders {
    /// Fingerprint of the key.
    mark: u64,
    /// Names of the nodes, by a text that identifies each.
    nodes: BTreeMap<String, String>,
    /// Nodes that this one has seen dropped. Their hosts count even if the names return.
    dropped: BTreeSet<String>,
}

/// Updates the file for the configuration in use. Returns the former nodes that have its key.
pub(super) fn review(
    lib_dir: &Path,
    text: &[u8],
    mark: u64,
    is_member: bool,
) -> Option<Vec<String>> {
    let (path, conf) = (lib_dir.join(FILE), confdb::load::configuration("", text).ok()?);
    let stored =
        text::read_file(&path, MAX_LEN).ok().and_then(|it| serde_json::from_slice(&it).ok());
    let stored = stored.map(|(mark, nodes, dropped)| Holders { mark, nodes, dropped });
    let same = stored.clone().filter(|it| it.mark == mark);
    let mut holders = same.unwrap_or_else(|| Holders { mark, ..Holders::default() });
    let former = holders.update(&conf, is_member);
    if stored.as_ref() != Some(&holders) {
        let json = serde_json::json!([mark, holders.nodes, holders.dropped]).to_string();
        if let Err(why) = write(&path, json.as_bytes()) {
            warn!(target: "MAIN", "cannot write {}: {why}", path.display());
        }
    }
    Some(former)
}

impl Holders {
    /// A node that is no member may have an old text, which only seems to drop the newer nodes.
    fn update(&mut self, conf: &Configuration, is_member: bool) -> Vec<String> {
        let configured = identities(conf);
        let (listed, _) = access_entries(&conf.tree, "node");
        let (recorded, pending) = access_entries(&conf.tree, "dropped");
        // Other tools leave the entry of the node in the access list.
        let is_recorded = |name: &String| recorded.contains(name) && !listed.contains(name);
        self.nodes.retain(|_, name| !is_recorded(name) || pending.contains(name));
        self.nodes.extend(configured.clone());
        let absent = self.nodes.iter().filter(|(identity, _)| !configured.contains_key(*identity));
        let absent: BTreeSet<String> = absent.map(|(_, name)| name.clone()).collect();
        self.dropped.extend(absent.iter().filter(|_| is_member).cloned());
        self.dropped.retain(|name| !is_recorded(name));
        absent.union(&self.dropped).cloned().collect()
    }
}

/// The nodes by their names. An address may change, and so may the name in a `corosync.conf`.
fn identities(conf: &Configuration) -> BTreeMap<String, String> {
    let nodes = conf.cluster.nodes.iter().map(|node| {
        let has_only_id = node.address.is_some() || node.name.parse::<IpAddr>().is_ok();
        let identity = if has_only_id { format!("id {}", node.id) } else { node.name.clone() };
        (identity, node.name.clone())
    });
    nodes.collect()
}

/// The names in these elements of the access list, and those with a pending lock-out. The command
/// `cluster` records there which hosts it has erased.
fn access_entries(tree: &Tree, element: &str) -> (BTreeSet<String>, BTreeSet<String>) {
    let path = ["cluster", "quorum", "access", element];
    let entries = path.into_iter().fold(vec![Handle::ROOT], |parents, name| {
        parents.into_iter().flat_map(|parent| tree.children_named(parent, name)).collect()
    });
    let value = |entry: &Handle, key: &str| Some(tree.key(*entry, key)?.value.to_string());
    let pending = entries.iter().filter(|it| value(it, "pending").as_deref() == Some("1"));
    let name = |entry| value(entry, "name");
    (entries.iter().filter_map(name).collect(), pending.filter_map(name).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn former(holders: &mut Holders, nodes: u32, access: &str, is_member: bool) -> Vec<String> {
        let node = |id| format!(r#"<clusternode name="n{id}" nodeid="{id}"/>"#);
        let text = format!(
            r#"<cluster name="a" config_version="1"><clusternodes>{}</clusternodes>
            <quorum><access>{access}</access></quorum></cluster>"#,
            String::from_iter((1..=nodes).map(node))
        );
        holders.update(&confdb::load::configuration("", text.as_bytes()).unwrap(), is_member)
    }

    #[test]
    fn a_dropped_node_counts_until_its_host_is_erased() {
        let holders = &mut Holders::default();
        assert!(former(holders, 4, "", true).is_empty());
        assert_eq!(former(holders, 3, "", true), ["n4"]);
        assert_eq!(former(holders, 4, "", true), ["n4"]);
        assert_eq!(former(holders, 3, r#"<dropped name="n4" pending="1"/>"#, true), ["n4"]);
        assert!(former(holders, 3, r#"<dropped name="n4"/>"#, true).is_empty());

        let again = r#"<dropped name="n4"/><node name="n4"/>"#;
        assert!(former(holders, 4, again, true).is_empty());
        assert_eq!(former(holders, 3, again, true), ["n4"]);
    }

    #[test]
    fn a_start_with_an_old_text_leaves_no_trace() {
        let holders = &mut Holders::default();
        former(holders, 4, "", true);
        assert_eq!(former(holders, 3, "", false), ["n4"]);
        assert!(former(holders, 4, "", false).is_empty());
    }
}
