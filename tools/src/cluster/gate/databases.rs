//! Keeps a command from stopping a PostgreSQL server that would not start again.

use control::forecast::Change;
use control::postgresql::view::{Activity, Replica};
use control::{Operation, ServiceView};

use crate::cluster::finding::Finding;

/// The objections to changes that stop a server whose files have an error.
pub(super) fn invalid_files(view: &ServiceView, changes: &[Change]) -> Vec<Finding> {
    let of = |name: &String| {
        let stops = |id, copy: &Replica| changes.iter().any(|it| stops(it, name, id, copy));
        unable_to_restart(view, name, stops)
    };
    view.services.services().keys().flat_map(of).collect()
}

/// The same for the removal of a service, which restarts its primary as a plain server.
pub(in crate::cluster) fn invalid_primary(view: &ServiceView, name: &str) -> Vec<Finding> {
    unable_to_restart(view, name, |_, copy| copy.activity == Activity::Serving)
}

fn stops(change: &Change, service: &str, node: u32, copy: &Replica) -> bool {
    let stops_primary = *change == Change::Standby(node, true)
        || matches!(change, Change::Operate(name, Operation::Relocate { .. } | Operation::Restart)
            if name == service);
    *change == Change::Leave(node) || stops_primary && copy.activity == Activity::Serving
}

fn unable_to_restart(
    view: &ServiceView,
    name: &str,
    is_stopped: impl Fn(u32, &Replica) -> bool,
) -> Vec<Finding> {
    let finding = |(id, copy): (&u32, &Replica)| {
        let line = copy.invalid_line.as_ref().filter(|_| is_stopped(*id, copy))?;
        let what = format!("{line} has an error, so the server of {name} would not start again");
        let remedy = "correct it, or accept that with --force";
        Some(Finding::problem([view.services.policies().name(*id)], what, remedy))
    };
    view.services.database(name).into_iter().flat_map(|it| &it.copies).filter_map(finding).collect()
}
