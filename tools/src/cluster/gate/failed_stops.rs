//! Keeps commands from confirming a failed stop by accident. To `rgmanager`, a request to disable a
//! failed service is the word of an operator that nothing of it runs.

use control::{Caveat, Operation, Phase, ServiceView, stray_problem};
use health::Code;

use crate::cluster::command::{Checked, Step};
use crate::cluster::finding::Finding;
use crate::cluster::live;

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

/// The steps before a request to disable these services. Those that have failed must stop at
/// another attempt, unless the operator confirms their stop with `force`.
pub(in crate::cluster) fn before_disable(
    view: &ServiceView,
    names: &[String],
    force: bool,
) -> Vec<Step> {
    let mut steps = vec![refuse_new_failures(view, names)];
    if force {
        steps.extend(names.iter().filter_map(|name| warn_of_confirmation(view, name)));
    } else {
        let failed = names.iter().filter(|name| failed_stop(view, name).is_some());
        steps.push(Step::Operate(failed.cloned().collect(), Operation::Stop));
    }
    steps
}

/// The advice after a failed attempt to disable a service or clone that has failed before.
pub(in crate::cluster) fn confirmation(view: &ServiceView, id: &str) -> Option<String> {
    failed_stop(view, id).map(|objection| objection.remedy)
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
    let remedy =
        format!("make sure that nothing of it runs, then: cluster service disable --force {name}");
    Some(Finding::problem(node, what, remedy))
}
