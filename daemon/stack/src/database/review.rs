//! Checks whether a running node can switch to another text at all.
//!
//! Only the texts are compared. The shell does the checks that need its environment, such as
//! resolving names. A rejection here is permanent: the change needs a restart, or another node has
//! to leave first.

use core::num::NonZeroU32;

use confdb::cluster::ring::Key;
use confdb::load::corosync::is_corosync;
use confdb::replica::Rejection;
use confdb::resources::handover;
use confdb::{Configuration, diff};
use totem::NodeId;

use super::RUNNING;
use crate::api::versions::errors;

/// Rejects a text that this node cannot switch to from the text in use. If its id `me` is given,
/// its name and id must not change.
pub(super) fn read(current: &[u8], next: &[u8], me: Option<NodeId>) -> Result<(), Rejection> {
    let name = if is_corosync("", next) { "corosync.conf" } else { "cluster.conf" };
    let next =
        confdb::load::configuration(name, next).map_err(|all| Rejection::Unusable(errors(&all)))?;
    // The text in use was parsed before, so it is valid.
    let mut current = confdb::load::configuration(RUNNING, current).ok();
    // A node that catches up is on the ring, so it has the key of the cluster. If its text names no
    // key, it got the key at its start. The shell compares the keys themselves.
    if let Some(Configuration { cluster, .. }) = current.as_mut().filter(|_| me.is_none())
        && matches!(cluster.ring.key, Key::Name(_))
    {
        cluster.ring.key.clone_from(&next.cluster.ring.key);
    }
    check(current.as_ref(), &next, me)
}

/// As `read`, for a text that is already parsed, and for several nodes.
pub(super) fn check(
    current: Option<&Configuration>,
    next: &Configuration,
    nodes: impl IntoIterator<Item = NodeId>,
) -> Result<(), Rejection> {
    let Some(current) = current else { return Ok(()) };
    // As with Corosync, settings that need a restart are stored for the next start.
    if current.tree.original().is_some() && next.tree.original().is_some() {
        return Ok(());
    }
    let ids = nodes.into_iter().filter_map(|node| NonZeroU32::new(node.get()));
    let problems = diff::restart_needed(current, next, ids);
    if problems.is_empty() { Ok(()) } else { Err(Rejection::Unusable(errors(&problems))) }
}

/// Rejects a text that may pass a resource to another service. An `rgmanager` of the last release
/// would start that service without waiting for the stop of the other one.
pub(super) fn handover(current: &[u8], next: &[u8]) -> Result<(), Rejection> {
    let tree = |text| confdb::load::parse(RUNNING, text).tree;
    let Some((giver, taker)) = handover::possible(&tree(current), &tree(next)) else {
        return Ok(());
    };
    Err(Rejection::Unusable(format!(
        "{taker} could start before {giver} has stopped: an older rgmanager does not wait for \
         that. Upgrade all nodes first"
    )))
}
