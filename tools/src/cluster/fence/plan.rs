//! Edits of `cluster.conf` that add, change and remove fence devices.

use confdb::{Handle, Tree};

use crate::cluster::edit::{Editor, NODES};
use crate::cluster::elements::{find, find_named, names, value};
use crate::cluster::finding::Finding;

const DEVICES: &str = "cluster.fencedevices";
pub(super) const DEVICE: &str = "cluster.fencedevices.fencedevice";

/// Elements of a node that contain its devices.
const SECTIONS: [&str; 2] = ["fence", "unfence"];

/// A node that a device fences, and its port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Target {
    pub(super) node: String,
    pub(super) port: Option<String>,
}

/// Finds the nodes for `NODE[:PORT]`.
pub(super) fn targets(editor: &Editor, texts: &[String]) -> Result<Vec<Target>, Finding> {
    let nodes = names(editor.tree(), NODES);
    let target = |text: &String| {
        if nodes.contains(text) {
            return Ok(Target { node: text.clone(), port: None });
        }
        let (node, port) = text.rsplit_once(':').unwrap_or((text, ""));
        if nodes.iter().any(|known| known == node) && !port.is_empty() {
            return Ok(Target { node: node.to_owned(), port: Some(port.to_owned()) });
        }
        Err(Finding::no_such("node", node, &nodes, ""))
    };
    texts.iter().map(target).collect()
}

/// The element of a fence device, or the reason why there is none.
pub(super) fn require(editor: &Editor, name: &str) -> Result<Handle, Finding> {
    let (tree, if_none) = (editor.tree(), "cluster fence add adds one");
    let unknown = || Finding::no_such("fence device", name, &names(tree, DEVICE), if_none);
    find_named(tree, DEVICE, name).ok_or_else(unknown)
}

/// The attributes of an element, except these.
pub(super) fn arguments(tree: &Tree, object: Handle, except: &[&str]) -> Vec<(String, String)> {
    let keys = tree.keys(object).iter().filter(|key| !except.contains(&key.name.as_str()));
    keys.map(|key| (key.name.clone(), key.value.to_string())).collect()
}

/// A use of a device: the node, and the element in its method.
pub(super) fn uses(tree: &Tree, device: &str) -> Vec<(String, Handle)> {
    let mut found = Vec::new();
    for node in find(tree, NODES) {
        let inner = SECTIONS.iter().flat_map(|section| tree.children_named(node, section));
        for section in inner {
            let methods = tree.children_named(section, "method");
            let parents = methods.chain([section]);
            let devices = parents.flat_map(|parent| tree.children_named(parent, "device"));
            let devices = devices.filter(|it| value(tree, *it, "name") == device);
            found.extend(devices.map(|it| (value(tree, node, "name"), it)));
        }
    }
    found
}

/// Uses a device for these nodes, in a method with this name.
pub(super) fn add_targets(
    editor: &mut Editor,
    device: &str,
    method: &str,
    port_key: &str,
    targets: &[Target],
) -> Result<(), Finding> {
    for Target { node, port } in targets {
        let known = uses(editor.tree(), device).into_iter().find(|(name, _)| name == node);
        if let Some((_, element)) = known {
            let Some(port) = port else { continue };
            let path = editor.tree().path(element).to_string();
            for key in ["port", "plug"].into_iter().filter(|key| *key != port_key) {
                editor.set(&path, key, "")?;
            }
            editor.set(&path, port_key, port)?;
            continue;
        }
        let Some(element) = find_named(editor.tree(), NODES, node) else { continue };
        let fence = format!("{}.fence", editor.tree().path(element));
        let path = match find_named(editor.tree(), &format!("{fence}.method"), method) {
            Some(same) => editor.tree().path(same).to_string(),
            None => editor.add(&fence, "method", &[("name", method)])?,
        };
        editor.add(
            &path,
            "device",
            &[("name", device), (port_key, port.as_deref().unwrap_or_default())],
        )?;
    }
    Ok(())
}

/// Adds a device with these arguments.
pub(super) fn add(
    editor: &mut Editor,
    name: &str,
    agent: &str,
    arguments: &[(String, String)],
) -> Result<(), Finding> {
    let mut attributes = vec![("name", name), ("agent", agent)];
    attributes.extend(arguments.iter().map(|(key, value)| (&**key, &**value)));
    editor.add(DEVICES, "fencedevice", &attributes).map(drop)
}

/// Stops using a device for these nodes, or for all. Methods without a device are removed too.
pub(super) fn release(
    editor: &mut Editor,
    device: &str,
    nodes: Option<&[String]>,
) -> Result<(), Finding> {
    let is_released = |node: &String| nodes.is_none_or(|nodes| nodes.contains(node));
    while let Some((_, element)) =
        uses(editor.tree(), device).into_iter().find(|(node, _)| is_released(node))
    {
        let tree = editor.tree();
        let mut object = element;
        // The parents that would be empty.
        while let Some(parent) = tree.parent(object)
            && tree.children(parent).len() == 1
            && (tree.name(parent) == "method" || SECTIONS.contains(&tree.name(parent)))
        {
            object = parent;
        }
        editor.delete(object)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
