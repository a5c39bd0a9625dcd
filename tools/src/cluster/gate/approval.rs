//! The proof that a text has passed the gate. No version with a new or changed service, fence
//! device or alert is activated without it.
//!
//! Commands that only change nodes, keys or modes have checks of their own, and need none.

use std::collections::BTreeSet;

use confdb::{Handle, Tree};

use crate::cluster::elements::{AUTOSTART, descendants, find};

/// The sections whose elements the gate tests on the nodes.
const SECTIONS: [&str; 4] = [
    "cluster.rm",
    "cluster.alerts",
    "cluster.fencedevices",
    "cluster.clusternodes.clusternode.fence",
];

/// The name and the attributes of an element.
type Element = (String, BTreeSet<(String, String)>);

/// The elements that the gate has seen.
#[derive(Clone)]
pub(in crate::cluster) struct Approval(BTreeSet<Element>);

/// The name of an element that the gate has not seen.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error("internal error: a changed {0} was not checked")]
pub(in crate::cluster) struct Unapproved(String);

impl Approval {
    /// The approval of a text that the cluster has used, and lost without a command.
    pub(in crate::cluster) fn of_replaced(tree: &Tree) -> Self {
        Self::of(tree)
    }

    pub(super) fn of(tree: &Tree) -> Self {
        let sections = SECTIONS.into_iter().flat_map(|path| find(tree, path));
        let objects = sections.flat_map(|section| descendants(tree, section));
        // A replaced node is renamed in its domains.
        let objects = objects.filter(|it| tree.name(*it) != "failoverdomainnode");
        let element = |object: Handle| {
            let keys = tree.keys(object).iter().filter(|key| key.name != AUTOSTART);
            let keys = keys.map(|key| (key.name.clone(), key.value.to_string()));
            (tree.name(object).to_owned(), keys.collect())
        };
        Self(objects.map(element).collect())
    }
}

/// Fails if `new` has an element that is neither in `old` nor approved.
pub(in crate::cluster) fn require(
    old: &Tree,
    new: &Tree,
    approval: Option<&Approval>,
) -> Result<(), Unapproved> {
    let (Approval(old), Approval(new)) = (Approval::of(old), Approval::of(new));
    match new.difference(&old).find(|it| approval.is_none_or(|seen| !seen.0.contains(*it))) {
        Some((name, _)) => Err(Unapproved(name.clone())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::edit::Editor;

    const TEXT: &str = r#"<cluster name="c" config_version="1"><clusternodes>
        <clusternode name="a" nodeid="1"><fence><method name="m"><device name="f" port="1"/>
        </method></fence></clusternode></clusternodes><rm><service name="x"/></rm></cluster>"#;

    #[test]
    fn only_nodes_and_modes_change_without_the_gate() {
        let mut editor = Editor::new(1, TEXT.as_bytes()).unwrap();
        editor.set("cluster.clusternodes.clusternode", "name", "b").unwrap();
        editor.set("cluster.rm.service", AUTOSTART, "0").unwrap();
        assert_eq!(editor.require_approval(), Ok(()));
        for path in [
            "cluster.rm.service.ip",
            "cluster.alerts.alert",
            "cluster.fencedevices.fencedevice",
            "cluster.clusternodes.clusternode.fence.method.device",
        ] {
            editor.put(path, "port", "2").unwrap();
            assert!(editor.require_approval().is_err(), "{path}");
            let approval = Approval::of(editor.tree());
            editor = editor.with_approval(approval);
            assert_eq!(editor.require_approval(), Ok(()));
        }
    }
}
