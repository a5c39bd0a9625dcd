//! `cluster standby`, `unstandby` and `maintenance`, and the lasting part of `cluster service
//! disable`.

use std::collections::BTreeSet;

use confdb::directory::names;
use control::forecast::Change;
use control::{CheckOutcome, Facts, Goal, Phase, ServiceView};
use text::quote;

use super::backend::{Inspect, Source};
use super::command::{Checked, Detail, Plan, Step};
use super::condition::Condition;
use super::doubt::{Doubt, warn_of_remaining, warn_of_unknown};
use super::finding::Finding;
use super::mode::{Mode, ModeChange};
use super::{gate, live, pacemaker};

const RECOVERY: &str =
    "to continue, run the command again; cluster service show explains the services";

/// Follows the result of a command that has no effect on Pacemaker.
const ONLY_RGMANAGER: &str = " for rgmanager only";

impl ModeChange {
    /// The step that makes the change; `None` if the configuration has it already.
    pub(super) fn plan(self, cluster: &dyn Inspect, here: &str) -> Result<Option<Step>, Finding> {
        let problem = |what: &str, remedy: String| Finding::problem([here], what, remedy);
        let editor = match cluster.configuration()? {
            Source::File(version, text) => self.edit(version, &text),
            Source::Directory => {
                let what = "this cluster is configured in an LDAP directory";
                return Err(problem(what, self.in_directory()));
            }
            Source::Corosync => {
                let what =
                    "this cluster is configured in corosync.conf, and Pacemaker runs its services";
                return Err(problem(what, self.in_pacemaker()));
            }
        };
        let editor = editor.map_err(|why| why.at(here))?;
        Ok(editor.is_changed().then_some(Step::Set(self)))
    }

    /// The command of `pcs` with the same effect.
    fn in_pacemaker(&self) -> String {
        match &self.mode {
            Mode::Standby(node) if self.on => format!("pcs node standby {}", quote(node)),
            Mode::Standby(node) => format!("pcs node unstandby {}", quote(node)),
            Mode::Maintenance => format!("pcs property set maintenance-mode={}", self.on),
            Mode::Disabled(_) => "use the tools of Pacemaker".to_owned(),
        }
    }

    /// The change in an LDAP directory with the same effect.
    pub(super) fn in_directory(&self) -> String {
        let entry = match &self.mode {
            Mode::Standby(node) => format!("the rhcsClusternode {node}"),
            Mode::Maintenance => "the rhcsRm".to_owned(),
            Mode::Disabled(service) => format!("the entry of {service}"),
        };
        let (key, on) = self.mode.attribute();
        let (name, value) = (names::attribute(key).unwrap_or_default(), u8::from(on == self.on));
        format!(
            "set {name} to {value} in {entry} of the directory, raise rhcsConfig-version, then run \
             cman_tool version -r"
        )
    }
}

/// `cluster standby`, and `cluster unstandby` if not `on`.
pub(super) fn standby(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: Option<&str>,
    on: bool,
    force: bool,
) -> Checked<Plan> {
    let node = live::node(facts, name)?;
    let name = &node.name;
    let change = ModeChange { mode: Mode::Standby(name.clone()), on };
    let mut steps = Vec::from_iter(change.plan(cluster, facts.here())?);
    // The end of a standby only allows more.
    let effects = gate::check(cluster, facts, &[Change::Standby(node.id, on)], force || !on)?;
    let mut result = format!("{name} is {}in standby", if on { "" } else { "not " });
    let mut findings = Vec::new();
    if let Some(objection) = on.then(|| pacemaker::standby(cluster, facts, node)).flatten() {
        if !force {
            return Err(objection.into());
        }
        findings.push(objection.into_warning());
        result.push_str(ONLY_RGMANAGER);
    }
    if let Ok(view) = &facts.services {
        let moving = if force { Vec::new() } else { gate::expected(&effects) };
        if steps.is_empty() && !force {
            steps = gate::await_earlier_run(facts);
            findings.extend(gate::failed_starts(facts, view));
        }
        if !on {
            steps.extend(gate::await_running(moving));
        } else if view.services.policies().maintenance {
            result += "; ";
            result += "services stay where they are until: cluster maintenance off";
        } else {
            steps.push(Step::Wait(Condition::Moved { node: name.clone(), moving, leaves: false }));
        }
    }
    let recovery = RECOVERY.to_owned();
    Ok(Plan {
        steps,
        findings,
        effects,
        result,
        recovery,
        detail: Detail::Waits,
        ..Plan::default()
    })
}

/// `cluster maintenance`.
pub(super) fn maintenance(cluster: &dyn Inspect, facts: &Facts, on: bool) -> Checked<Plan> {
    let set = ModeChange { mode: Mode::Maintenance, on }.plan(cluster, facts.here())?;
    // A service that is moving would stay stopped.
    let waits = on && set.is_some() && facts.services.is_ok();
    let settled = waits.then_some(Step::Wait(Condition::AtRest(Vec::new())));
    // Both changes are the way out of trouble, so the gate only predicts.
    let effects = gate::check(cluster, facts, &[Change::Maintenance(on)], true)?;
    let mut steps = match set {
        Some(set) => settled.into_iter().chain([set]).collect(),
        None => gate::await_earlier_run(facts),
    };
    let mut findings = Vec::from_iter(pacemaker::maintenance(facts).filter(|_| on));
    let scope = if findings.is_empty() { "" } else { ONLY_RGMANAGER };
    let resumes = !on && facts.picture.status.quorum.quorate;
    if let Some(view) = facts.services.as_ref().ok().filter(|_| resumes) {
        steps.extend(await_resumed(facts, view, &mut findings));
    }
    steps.extend(gate::await_running(gate::expected(&effects)));
    if !on && facts.required.rgmanager {
        steps.extend(confirm_services(cluster, facts));
    }
    Ok(Plan {
        steps,
        findings,
        effects,
        result: format!("maintenance mode is {}{scope}", if on { "on" } else { "off" }),
        // Once the mode is off, another run has nothing to continue.
        recovery: if on { RECOVERY } else { gate::SHOW_SERVICES }.to_owned(),
        detail: Detail::Waits,
        ..Plan::default()
    })
}

/// The last steps after a maintenance, for all that the forecast cannot know.
fn confirm_services(cluster: &dyn Inspect, facts: &Facts) -> Vec<Step> {
    let Ok(Some(view)) = gate::known_services(cluster, facts, None) else {
        return vec![warn_of_unknown(facts)];
    };
    // The forecast has no start for a service that is being probed.
    let waiting = waiting_to_start(view);
    let await_starts = Step::later(move |cluster| {
        let Ok(view) = cluster.facts()?.services else { return Ok(Vec::new()) };
        let mut names = &waiting - &waiting_to_start(&view);
        names.extend(live::underway(&view));
        Ok(Vec::from_iter(gate::await_running(Vec::from_iter(names))))
    });
    // `await_resumed` warns of these.
    let failing = view.services.services().keys().filter(|name| failed_check(view, name).is_some());
    let failing: BTreeSet<String> = failing.cloned().collect();
    let matters = move |name: &str, doubt| doubt != Doubt::Frozen && !failing.contains(name);
    vec![await_starts, warn_of_remaining(matters)]
}

fn waiting_to_start(view: &ServiceView) -> BTreeSet<String> {
    let all = view.services.services().iter();
    let waiting =
        all.filter(|(_, it)| it.goal == Goal::Run && matches!(it.phase, Phase::New | Phase::Idle));
    waiting.map(|(name, _)| name.clone()).collect()
}

/// The health check that a service does not pass, with the reason.
fn failed_check(view: &ServiceView, name: &str) -> Option<String> {
    match view.services.final_check_verdict(name)? {
        CheckOutcome::Unknown(why) | CheckOutcome::Fails(why) => Some(why),
        CheckOutcome::Passes | CheckOutcome::Pending => None,
    }
}

/// The wait for the running services after a maintenance. A check that does not pass already is
/// only a warning: the command is not its cause.
fn await_resumed(facts: &Facts, view: &ServiceView, findings: &mut Vec<Finding>) -> Option<Step> {
    let all = view.services.services().iter();
    let running = all.filter(|(name, it)| !it.frozen && live::was_running(facts, view, name, it));
    let names: Vec<String> = running.map(|(name, _)| name.clone()).collect();
    if names.is_empty() {
        return None;
    }
    let mut failing = Vec::new();
    for name in &names {
        if let Some(why) = failed_check(view, name) {
            let what = format!("{name} runs, but does not pass {why}");
            findings.push(Finding::warning([facts.here()], what, gate::show_command(name)));
            failing.push(name.clone());
        }
    }
    let resumed = Condition::Resumed { names, failing };
    // An earlier run may have ended the mode, but not waited for the result.
    let is_open = view.services.policies().maintenance || resumed.check(facts).is_err();
    is_open.then_some(Step::Wait(resumed))
}

#[cfg(test)]
mod tests;
