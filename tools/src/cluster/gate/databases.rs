//! Keeps a command from stopping a PostgreSQL server that would not start again.

use control::forecast::{Change, Effect, EffectKind};
use control::postgresql::view::{Activity, Replica};
use control::{Operation, ServiceView};
use text::{printable, quote};

use crate::cluster::backend::Inspect;
use crate::cluster::finding::Finding;

/// The objections to changes that stop a server whose files have an error, also through the
/// `effects` on a service that it needs.
pub(super) fn invalid_files(
    cluster: &dyn Inspect,
    view: &ServiceView,
    changes: &[Change],
    effects: &[Effect],
) -> Vec<Finding> {
    // A node is fenced because it does not work, whatever its files say.
    let is_planned = !changes.iter().any(|it| matches!(it, Change::Fence(_)));
    let of = |name: &String| {
        let restarts = |it: &Effect| {
            it.service == *name && matches!(it.kind, EffectKind::Restarts | EffectKind::Moves(_))
        };
        let follows = is_planned && effects.iter().any(restarts);
        let stops = |id, copy: &Replica| {
            follows && copy.activity == Activity::Serving
                || changes.iter().any(|it| stops(it, name, id, copy))
        };
        unable_to_restart(cluster, view, name, stops)
    };
    view.services.services().keys().flat_map(of).collect()
}

/// The same for the removal of a service, which restarts its primary as a plain server.
pub(in crate::cluster) fn invalid_primary(
    cluster: &dyn Inspect,
    view: &ServiceView,
    name: &str,
) -> Vec<Finding> {
    unable_to_restart(cluster, view, name, |_, copy| copy.activity == Activity::Serving)
}

fn stops(change: &Change, service: &str, node: u32, copy: &Replica) -> bool {
    let stops_primary = *change == Change::Standby(node, true)
        || matches!(change, Change::Operate(name, Operation::Relocate { .. } | Operation::Restart)
            if name == service);
    *change == Change::Leave(node) || stops_primary && copy.activity == Activity::Serving
}

/// A file may have changed just now, so each node checks its own. Without a reply, as with a hung
/// disk, the last report of its keeper counts.
fn unable_to_restart(
    cluster: &dyn Inspect,
    view: &ServiceView,
    name: &str,
    is_stopped: impl Fn(u32, &Replica) -> bool,
) -> Vec<Finding> {
    let policies = view.services.policies();
    let finding = |(id, copy): (&u32, &Replica)| {
        let runs = [Activity::Serving, Activity::Streaming, Activity::Disconnected];
        let database = policies.services.get(name)?.database.as_ref();
        let database =
            database.filter(|_| runs.contains(&copy.activity) && is_stopped(*id, copy))?;
        let (node, line) =
            ([policies.name(*id)], format!("cluster-postgresql check {}", quote(database)));
        let why = match cluster.query(&node, &line).pop()? {
            Ok(output) => Some(printable(output.trim()).to_string()).filter(|it| !it.is_empty())?,
            Err(_) => format!("{} has an error", copy.invalid_line.as_ref()?),
        };
        let what = format!("the server of {name} would not start again: {why}");
        Some(Finding::problem(node, what, "correct it, or accept that with --force"))
    };
    view.services.database(name).into_iter().flat_map(|it| &it.copies).filter_map(finding).collect()
}
