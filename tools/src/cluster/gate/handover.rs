//! Refuses to pass an address or a disk of a running service to another one. Nodes apply a version
//! independently, so two of them could use it at the same time.

use std::collections::BTreeMap;

use control::{Caveat, Phase, ServiceView, stray_problem};
use health::Code;

use crate::cluster::command::{Checked, Step};
use crate::cluster::finding::Finding;
use crate::cluster::live;
use crate::cluster::service::hosts::Definition;

type Definitions = BTreeMap<String, Definition>;

/// The address or disk of a resource, if only one node may use it.
fn exclusive(kind: &str, keys: &BTreeMap<String, String>) -> Option<String> {
    // A reference to an address may omit the prefix length, and then has no attributes.
    let named = |name: &str| keys.get("ref").filter(|_| name == "address");
    confdb::resources::exclusive(kind, |name| keys.get(name).or_else(|| named(name)).cloned())
}

/// Refuses a service that may keep its resources after a stop. To disable it would confirm the
/// opposite, which only an operator can know.
pub(in crate::cluster) fn check_stoppable(view: &ServiceView, id: &str) -> Checked<()> {
    let of = |name| stuck_copy(view, name).or_else(|| earlier_failure(view, name));
    let copy = || live::parts(view, id).find_map(|(name, _)| of(name));
    failed_stop(view, id).or_else(copy).map_or(Ok(()), |objection| Err(vec![objection]))
}

/// The step before a request to disable these services. It ends the command if one of them has
/// failed since `view`, because the operator has not confirmed that stop.
pub(in crate::cluster) fn refuse_new_failures(view: &ServiceView, names: &[String]) -> Step {
    let sound = Vec::from_iter(names.iter().filter(|it| failed_stop(view, it).is_none()).cloned());
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let view = live::services(&facts)?;
        let failed = sound.iter().find_map(|name| failed_stop(view, name));
        failed.map_or(Ok(Vec::new()), |objection| Err(vec![objection]))
    })
}

/// Like [`refuse_new_failures`], with a warning for each service that has failed already.
pub(in crate::cluster) fn before_disable(view: &ServiceView, names: &[String]) -> Vec<Step> {
    let warnings = names.iter().filter_map(|name| warn_of_confirmation(view, name));
    [refuse_new_failures(view, names)].into_iter().chain(warnings).collect()
}

fn warn_of_confirmation(view: &ServiceView, name: &str) -> Option<Step> {
    let record = view.services.services().get(name).filter(|it| it.phase == Phase::Failed)?;
    let node = record.owner.map(|id| view.services.policies().name(id));
    let what = format!("{name} has failed to stop, and will count as stopped without a proof");
    let remedy = "make sure that nothing of it runs, before it starts on another node";
    Some(Step::Warn(Finding::warning(node, what, remedy)))
}

/// A copy beside that of the owner, which the cluster could not stop.
fn stuck_copy(view: &ServiceView, name: &str) -> Option<Finding> {
    let copy = view.services.stray(name).filter(|it| it.error.is_some())?;
    let found = stray_problem(view, name).filter(|it| it.code == Code::SecondCopy)?;
    let health::Problem { what, why, remedy, .. } = found;
    Some(Finding::problem([copy.node], format!("{what}: {why}"), remedy))
}

/// A copy that has failed to stop before its service was disabled, or before the current attempt.
fn earlier_failure(view: &ServiceView, name: &str) -> Option<Finding> {
    let copy = view.services.caveat_of_copies(name)?;
    let Caveat::NotStopped(node) = &copy else { return None };
    Some(Finding::problem([node.clone()], format!("{name}: {copy}"), copy.remedy()))
}

fn failed_stop(view: &ServiceView, id: &str) -> Option<Finding> {
    let (name, record) = live::parts(view, id).find(|(_, it)| it.phase == Phase::Failed)?;
    let node = record.owner.map(|id| view.services.policies().name(id));
    let what = format!("{name} has failed to stop, and may still run");
    let name = text::quote(name);
    let remedy = format!("make sure that nothing of it runs, then: cluster service disable {name}");
    Some(Finding::problem(node, what, remedy))
}

pub(super) fn objections(
    view: &ServiceView,
    before: &Definitions,
    after: &Definitions,
) -> Vec<Finding> {
    let mut users: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    for (id, service) in before {
        for used in service.resources.iter().filter_map(|(kind, keys)| exclusive(kind, keys)) {
            users.entry(used).or_default().push(id);
        }
    }
    let objection = |(id, (kind, keys)): (&String, &(String, _))| {
        let used = exclusive(kind, keys)?;
        // The last user of a promotable clone is its primary.
        let old = *users.get(&used).filter(|all| !all.contains(&id))?.last()?;
        if let Some(objection) = failed_stop(view, old) {
            return Some(objection);
        }
        let what = format!("{id} could use {used} before {old} has released it");
        let Some(owner) = live::parts(view, old).find_map(|(_, it)| it.owner) else {
            let copy =
                live::parts(view, old).find_map(|(it, _)| view.services.caveat_of_copies(it))?;
            return Some(Finding::problem(
                None::<String>,
                format!("{what}: {copy}"),
                copy.remedy(),
            ));
        };
        let remedy = format!("stop it first: cluster service disable {}", text::quote(old));
        Some(Finding::problem([view.services.policies().name(owner)], what, remedy))
    };
    let resources = after.iter().flat_map(|(id, it)| it.resources.iter().map(move |it| (id, it)));
    resources.filter_map(objection).collect()
}
