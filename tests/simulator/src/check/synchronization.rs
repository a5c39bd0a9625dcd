//! Synchronization barrier after each configuration change: a node announces the members only when
//! all of them have installed the ring, and applications receive messages only afterwards.
//!
//! EVS does not demand this. The services above it promise it to their clients.
//!
//! While nodes use different versions of the configuration (`alike` is false), a node without the
//! current version is not a member yet. When it has received that version, the same ring is
//! announced again with more members.

use super::group::NodeIndexSet;
use super::history::{History, Membership, Seen, What};
use super::{Breach, CheckResult};

/// Name of the property in reports.
pub const NAME: &str = "synchronization (barrier)";

pub fn judge(history: &History, seen: &Seen<'_>, alike: bool) -> CheckResult {
    match &seen.what {
        What::Synced(view) => synced(history, seen.node, view, alike),
        What::Delivered { message, .. } => {
            let Some(local) = history.local_ring(seen.node) else { return Ok(()) };
            let view = history.processes[seen.node].view;
            let ready = view.is_some_and(|view| view.ring == local.ring);
            if local.transitional.is_none() && !ready {
                let detail = format!("delivered in {} before its members agreed", local.ring);
                return Err(Breach::new([seen.node], [*message], detail));
            }
            Ok(())
        }
        What::Started
        | What::Failed
        | What::Submitted { .. }
        | What::Answered { .. }
        | What::Transitional(_)
        | What::Regular(_)
        | What::Verdict { .. }
        | What::Settled => Ok(()),
    }
}

fn synced(history: &History, node: usize, view: &Membership, alike: bool) -> CheckResult {
    let wrong = |detail: String| Err(Breach::about([node], detail));
    let Some(local) = history.local_ring(node) else {
        return wrong("members have synchronized before any configuration".into());
    };
    if view.ring != local.ring || local.transitional.is_some() {
        return wrong(format!("members of {} synchronized, but {} is on", view.ring, local.ring));
    }
    let ring = &history.rings[&local.ring];
    let missing = ring.members.without(ring.installed);
    if !missing.is_empty() {
        return wrong(format!("{:?} synchronized, {missing:?} not in the ring yet", view.members));
    }
    let last = history.processes[node].view;
    if last.is_some_and(|last| last.ring == view.ring && (alike || last.members == view.members)) {
        return wrong(format!("synchronized twice in {}", view.ring));
    }
    let before = last.map_or(NodeIndexSet::EMPTY, |last| last.members);
    // A node that left and came back is in both sets, because its earlier state is gone.
    let stayed = history.processes[node].voters.and(view.members);
    let expected = (view.members.without(stayed), before.without(stayed));
    if (view.joined, view.left) != expected {
        let (now, joined, left) = (view.members, view.joined, view.left);
        return wrong(format!("{before:?} to {now:?}: joined {joined:?}, left {left:?}"));
    }
    Ok(())
}
