//! Objects that show the state of the daemon and of the cluster, under the names of CMAN. A name is
//! used only if the meaning is the same.

use confdb::{Handle, Tree, Value};
use totem::{Gauges, Stats};

use crate::connections::Connections;
use crate::map::running::{ClusterState, Joins, addresses, is_there};
use crate::map::statistics;
use crate::wire::ServiceId;

/// Builds the objects from the current state.
pub(crate) fn objects(
    picture: &ClusterState,
    joins: &Joins,
    stats: &Stats,
    pace: &Gauges,
    connections: &Connections,
) -> Tree {
    let mut tree = Tree::new("clusterd");
    for service in ServiceId::ALL {
        let object = at(&mut tree, &["runtime", "services", service.name()]);
        set(&mut tree, object, "service_id", Value::U16(service.number().into()));
    }
    let object = at(&mut tree, &["runtime", "connections"]);
    set(&mut tree, object, "active", Value::U64(connections.count()));
    set(&mut tree, object, "closed", Value::U64(connections.closed));
    for connection in &connections.active {
        let object = at(&mut tree, &["runtime", "connections", &connection.object()]);
        for (name, value) in connection.keys() {
            set(&mut tree, object, name, value);
        }
    }
    let ring = at(&mut tree, &["runtime", "totem", "pg", "mrp", "srp"]);
    for (name, value) in statistics::ring(stats, pace) {
        set(&mut tree, ring, name, Value::U64(value));
    }
    for node in picture.nodes.iter().filter(|node| node.incarnation > 0) {
        let id = node.id.to_string();
        let object = at(&mut tree, &["runtime", "totem", "pg", "mrp", "srp", "members", &id]);
        let status = if is_there(node) { "joined" } else { "left" };
        set(&mut tree, object, "ip", Value::from(addresses(&node.addresses)));
        set(&mut tree, object, "join_count", Value::U32(joins.of(node.id)));
        set(&mut tree, object, "status", Value::from(status));
    }
    tree
}

/// Returns the object with this path, and creates it if necessary. The tree is small enough that
/// this cannot fail.
fn at(tree: &mut Tree, path: &[&str]) -> Handle {
    path.iter().fold(Handle::ROOT, |parent, name| {
        let known = tree.children_named(parent, name).next();
        known.or_else(|| tree.create(parent, name).ok()).unwrap_or(parent)
    })
}

fn set(tree: &mut Tree, object: Handle, key: &str, value: Value) {
    // Cannot fail: the names are valid, and the tree is within its limits.
    let _ = tree.set(object, key, value);
}
