//! Edits of `cluster.conf` that add, change and remove fence devices.

use confdb::spelling::nearest;
use confdb::{Handle, Tree};

use crate::cluster::edit::{Editor, value};
use crate::cluster::finding::{Finding, list};

const DEVICES: &str = "cluster.fencedevices";
const NODES: &str = "cluster.clusternodes.clusternode";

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
    let nodes: Vec<String> = nodes(editor).into_iter().map(|(name, _)| name).collect();
    let target = |text: &String| {
        if nodes.contains(text) {
            return Ok(Target { node: text.clone(), port: None });
        }
        let (node, port) = text.rsplit_once(':').unwrap_or((text, ""));
        if nodes.iter().any(|known| known == node) && !port.is_empty() {
            return Ok(Target { node: node.to_owned(), port: Some(port.to_owned()) });
        }
        let remedy = match nearest(node, nodes.iter().map(String::as_str)) {
            Some(meant) => format!("did you mean {meant}?"),
            None => format!("the nodes are {}", list(&nodes)),
        };
        Err(Finding::new(format!("there is no node {node}"), remedy))
    };
    texts.iter().map(target).collect()
}

/// Names and elements of all nodes.
fn nodes(editor: &Editor) -> Vec<(String, Handle)> {
    let found = editor.find(NODES).into_iter();
    found.map(|node| (value(editor.tree(), node, "name"), node)).collect()
}

/// The element of a fence device, or the reason why there is none.
pub(super) fn require(editor: &Editor, name: &str) -> Result<Handle, Finding> {
    let all = devices(editor.tree());
    let found = all.iter().find(|it| value(editor.tree(), **it, "name") == name);
    found.copied().ok_or_else(|| {
        let names: Vec<String> = all.iter().map(|it| value(editor.tree(), *it, "name")).collect();
        let remedy = match nearest(name, names.iter().map(String::as_str)) {
            Some(meant) => format!("did you mean {meant}?"),
            None if names.is_empty() => "cluster fence add adds one".to_owned(),
            None => format!("the devices are {}", list(&names)),
        };
        Finding::new(format!("there is no fence device {name}"), remedy)
    })
}

/// All fence devices, in the order of the configuration.
pub(super) fn devices(tree: &Tree) -> Vec<Handle> {
    let path: confdb::Path = DEVICES.parse().unwrap_or_default();
    let sections = tree.find(&path).into_iter();
    sections.flat_map(|it| tree.children_named(it, "fencedevice")).collect()
}

/// The attributes of an element, except these.
pub(super) fn arguments(tree: &Tree, object: Handle, except: &[&str]) -> Vec<(String, String)> {
    let keys = tree.keys(object).iter().filter(|key| !except.contains(&key.name.as_str()));
    keys.map(|key| (key.name.clone(), key.value.to_string())).collect()
}

/// A use of a device: the node, and the element in its method.
pub(super) fn uses(tree: &Tree, device: &str) -> Vec<(String, Handle)> {
    let path: confdb::Path = NODES.parse().unwrap_or_default();
    let mut found = Vec::new();
    for node in tree.find(&path) {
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
) -> Result<(), String> {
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
        let Some((_, element)) = nodes(editor).into_iter().find(|(name, _)| name == node) else {
            return Err(format!("there is no node {node}"));
        };
        let fence = format!("{}.fence", editor.tree().path(element));
        let methods = editor.find(&format!("{fence}.method"));
        let same = methods.into_iter().find(|it| value(editor.tree(), *it, "name") == method);
        let attribute = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let path = match same {
            Some(same) => editor.tree().path(same).to_string(),
            None => editor.add(&fence, "method", &[attribute("name", method)])?,
        };
        let port = attribute(port_key, port.as_deref().unwrap_or_default());
        editor.add(&path, "device", &[attribute("name", device), port])?;
    }
    Ok(())
}

/// Adds a device with these arguments.
pub(super) fn add(
    editor: &mut Editor,
    name: &str,
    agent: &str,
    arguments: &[(String, String)],
) -> Result<(), String> {
    let own = [("name", name), ("agent", agent)];
    let mut attributes = own.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
    attributes.extend_from_slice(arguments);
    editor.add(DEVICES, "fencedevice", &attributes).map(drop)
}

/// Stops using a device for these nodes, or for all. Methods without a device are removed too.
pub(super) fn release(
    editor: &mut Editor,
    device: &str,
    nodes: Option<&[String]>,
) -> Result<(), String> {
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
