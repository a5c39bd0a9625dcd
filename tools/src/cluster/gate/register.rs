//! Refuses a change of the configuration on a side that may be outdated. An absent node may have
//! made other changes, and the higher version number would replace the other history silently.
//!
//! Modes, disabled services, fence devices, keys, and the removal or replacement of a node are not
//! refused: a crisis needs them.

use client::register::Why;
use confdb::Configuration;
use confdb::diff::between;
use control::{Facts, register};
use health::picture::is_there;

use crate::cluster::finding::{Finding, list};

/// The problem of any change, if the register waits while a node is absent.
pub(in crate::cluster) fn objection(facts: &Facts, remedy: &str) -> Option<Finding> {
    let absent = facts.picture.nodes.iter().filter(|node| !is_there(node));
    let absent = Vec::from_iter(absent.map(|node| &node.name));
    let may_be_outdated = match register::reason(facts.register.as_ref()?)? {
        Why::Lost | Why::Voters | Why::Proof | Why::Witness | Why::Diverged => true,
        Why::Forming
        | Why::Unused
        | Why::OldRelease
        | Why::NoQuorum
        | Why::Unfounded
        | Why::Damaged
        | Why::Disk => false,
    };
    let what = format!(
        "the register waits, so {} may have a later configuration, which would replace this change",
        list(&absent)
    );
    (may_be_outdated && !absent.is_empty()).then(|| Finding::problem([facts.here()], what, remedy))
}

/// Like [`objection`], for a command that has `--force`.
pub(super) fn objection_to(
    facts: &Facts,
    old: &Configuration,
    new: &Configuration,
) -> Option<Finding> {
    let remedy = "cluster status shows how to end the wait; or accept that with --force";
    let is_repair = |path: &str| {
        path.split(['.', '[']).any(|it| ["config_version", "fence", "fencedevices"].contains(&it))
    };
    objection(facts, remedy)
        .filter(|_| !between(old, new).changes.iter().all(|it| is_repair(&it.path)))
}
