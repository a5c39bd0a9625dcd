//! The limit for the number of fence methods and devices.
//!
//! `fenced` uses all that are configured, and a node with more still starts. But CMAN ignores
//! the rest, and would count a node as off while its ninth outlet is on.

use super::descendants;
use crate::cluster::reader::Reader;
use crate::error::Fault;
use crate::tree::{Handle, Tree};

/// Maximum number of methods of a node, and of devices of a method or of `<unfence>`.
pub const MAX_DEVICES: usize = 8;

/// The first `<method>` or `<device>` above the limit in each list.
#[must_use]
pub fn excess_fencing(tree: &Tree) -> Vec<Handle> {
    let mut excess = Vec::new();
    for node in descendants(tree, Handle::ROOT, &["cluster", "clusternodes", "clusternode"]) {
        let methods = || descendants(tree, node, &["fence", "method"]);
        excess.extend(methods().nth(MAX_DEVICES));
        excess
            .extend(methods().filter_map(|it| tree.children_named(it, "device").nth(MAX_DEVICES)));
        excess.extend(descendants(tree, node, &["unfence", "device"]).nth(MAX_DEVICES));
    }
    excess
}

pub(super) fn check(reader: &mut Reader<'_>) {
    let tree = reader.tree();
    for element in excess_fencing(tree) {
        let kind = tree.name(element);
        let what = format!(
            "there are more than {MAX_DEVICES} fence {kind}s, and nodes before release 0.5 ignore \
             the rest"
        );
        reader.violation(
            element,
            None,
            Fault::new(what).expected(format!("at most {MAX_DEVICES}")),
        );
    }
}
