//! Decides the steps of the proposer of a change, and its result.
//!
//! Only the proposer commits a change: it swaps the key of the group, and expects the stamp that it
//! has read before the proposal. So a change has failed for certain unless the proposer has sent
//! that swap, and has succeeded exactly if its version is in the ancestry of the agreed one.

use runtime::planted;

use crate::lineage::{Lineage, Stamp};
use crate::table::{Refused, Table};
use crate::version::Version;

/// The next step of a proposer that has not sent its swap.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step<'t> {
    /// All present nodes have prepared the change.
    Swap,
    Refused(&'t Refused),
    /// The swap would fail.
    Overtaken,
}

/// `None` while nodes prepare the change `id`. `is_replaced` is whether the key has another stamp
/// than the expected one.
pub(crate) fn step<'t>(
    table: &'t Table,
    group: &str,
    id: &str,
    is_replaced: bool,
) -> Option<Step<'t>> {
    let is_ready = table.change(group).is_some_and(|it| it.id == id && it.waiting.is_empty());
    let refused = table.refused(group, id).map(Step::Refused);
    refused.or(is_replaced.then_some(Step::Overtaken)).or(is_ready.then_some(Step::Swap))
}

/// Whether a swap without a reply has committed the version `result`, whose stamp is `head`.
/// `agreed` is a value that has replaced the expected one, and `lineage` is that of this node.
/// Returns `None` until this node has caught up far enough.
pub(crate) fn has_committed(
    result: &Version,
    head: Stamp,
    agreed: &Version,
    installed: &Version,
    lineage: &Lineage,
) -> Option<bool> {
    if agreed.number <= result.number || planted!(LastVersionOnly) {
        Some(agreed == result)
    } else {
        (installed.number >= result.number).then(|| lineage.lists(head))
    }
}
