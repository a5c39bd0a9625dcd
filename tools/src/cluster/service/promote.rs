//! `cluster service promote`: an operator's consent to the promotion of an instance that may have
//! missed writes.

use confdb::load::Configuration;
use control::forecast::{Change, policy};
use control::{CONSENT, Facts, Operation, Phase};

use super::options::Target;
use crate::cluster::backend::Inspect;
use crate::cluster::command::{Checked, Plan, Step};
use crate::cluster::condition::Condition;
use crate::cluster::finding::Finding;
use crate::cluster::{gate, live};

pub(super) fn plan(
    cluster: &dyn Inspect,
    facts: &Facts,
    target: &Target,
    node: &str,
) -> Checked<Plan> {
    let (view, node) = (live::services(facts)?, live::node(facts, Some(node))?);
    let name = live::service_name(facts, &target.name)?;
    let name = live::whole(&name).replacen("clone:", "service:", 1);
    let refuse = |what: String| Finding::problem([facts.here()], what, gate::show_command(&name));
    let primary = view.services.services().get(&name).filter(|_| view.services.is_primary(&name));
    let Some(primary) = primary else {
        let what = format!("{} is no promotable clone", target.name);
        return Err(Finding::problem([facts.here()], what, gate::SHOW_SERVICES).into());
    };
    if !view.acting {
        return Err(refuse("the cluster has no quorum here".to_owned()).into());
    }
    let mut plan = Plan { shown: vec![name.clone()], ..Plan::default() };
    plan.recovery = format!("{} explains its state", gate::show_command(&name));
    if primary.owner.is_none() {
        let start = Operation::Enable { target: Some(node.id), only: true };
        let consent = format!("{CONSENT}{name}");
        // The gate would take the reply to a consent for a refusal.
        let mut assumed = facts.clone();
        if let Ok(view) = &mut assumed.services {
            *view =
                control::forecast::forecast(view, &[Change::Operate(consent.clone(), start)]).after;
        }
        let start_it = [Change::Operate(name.clone(), start)];
        gate::check(cluster, &assumed, &start_it, target.options.force)?;
        let is_guarded = view.services.accepts_consent(node.id);
        plan.steps.extend(is_guarded.then_some(Step::Operate(vec![consent], start)));
        plan.steps.push(Step::Attempt(vec![name.clone()], start));
    } else if primary.owner != Some(node.id) || primary.phase == Phase::Failed {
        let owner = view.services.policies().name(primary.owner.unwrap_or_default());
        return Err(refuse(format!("{name} has not stopped on {owner}")).into());
    }
    plan.steps.push(Step::Wait(Condition::RunsOn(name, node.name.clone())));
    Ok(plan)
}

/// Tells the managers that the absent nodes have never run the promotable clones that a new
/// configuration adds. Their primaries would wait for those nodes otherwise.
pub(in crate::cluster) fn announce_new_clones(
    facts: &Facts,
    old: &Configuration,
    new: &Configuration,
) -> Option<Step> {
    let view = facts.services.as_ref().ok().filter(|_| facts.picture.status.quorum.quorate)?;
    let accepts = |node: u32| view.services.accepts_consent(node);
    if !accepts(view.me) || new.cluster.nodes.iter().all(|node| accepts(node.id.get())) {
        return None;
    }
    let primaries = |conf| policy(conf).clones.into_values().filter_map(|it| Some(it.primary?.0));
    let known: Vec<String> = primaries(old).collect();
    // A clone that replaces another one may be that clone with a new name.
    if known.iter().any(|name| primaries(new).all(|it| it != *name)) {
        return None;
    }
    let added = primaries(new).filter(|name| !known.contains(name));
    let names: Vec<String> = added.map(|name| format!("{CONSENT}{name}")).collect();
    let start = Operation::Enable { target: None, only: false };
    (!names.is_empty()).then_some(Step::Operate(names, start))
}
