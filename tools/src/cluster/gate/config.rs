//! The gate for a new version of the configuration, whether it comes from a command, an editor or a
//! file. It validates the text, lets the nodes test new and changed services, and predicts the
//! effect on services and fencing. The daemon checks the effect on quorum.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use api::forecast::{Change, policy};
use api::{Goal, Operation};
use clap::Args;
use client::NodeState;
use confdb::diff::restart_needed;
use confdb::load::{Configuration, configuration};
use confdb::{Handle, Problem, Tree};

use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::condition::Condition;
use crate::cluster::edit::{Draft, descendants, finding_of, findings, value};
use crate::cluster::finding::{Finding, Level, any_problem};
use crate::cluster::operation::StepOptions;
use crate::cluster::report::secrets::HIDDEN;
use crate::cluster::service::hosts::{self, Definition, definitions};
use crate::cluster::service::resource::Mistake;
use crate::cluster::{CONF, NOTHING_TO_CHANGE, Session, live};

/// Options of commands that change the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Args)]
pub(in crate::cluster) struct EditOptions {
    /// Print the change of cluster.conf without making it.
    #[arg(long)]
    pub(in crate::cluster) dry_run: bool,
    /// Accept services that stop, or that some nodes could not start.
    #[arg(short, long)]
    pub(in crate::cluster) force: bool,
    /// Time out if the services take longer than this many seconds to start.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 180)]
    pub(in crate::cluster) seconds: u32,
}

impl EditOptions {
    pub(in crate::cluster) const fn steps(self) -> StepOptions {
        StepOptions { dry_run: self.dry_run, seconds: self.seconds }
    }
}

pub(in crate::cluster) struct Rules<'a> {
    pub(in crate::cluster) force: bool,
    /// Selects the new warnings of the configuration that refuse it.
    pub(in crate::cluster) refuses: &'a dyn Fn(&Problem) -> bool,
}

impl Session<'_, '_, '_> {
    /// Runs a command that edits a draft. `plan` also gets the option `--force`.
    pub(in crate::cluster) fn edit(
        &mut self,
        options: EditOptions,
        plan: impl FnOnce(&mut Draft, bool) -> Checked<Plan>,
    ) -> Status {
        let mut draft = self.draft()?;
        let plan = plan(&mut draft, options.force)?;
        self.carry_out(&draft.cluster, options.steps(), plan)
    }
}

impl Draft {
    pub(in crate::cluster) fn mistake(&self, (what, remedy): Mistake) -> Finding {
        Finding::problem([&self.here.name], what, remedy)
    }
}

/// Plans the activation of a draft, and the wait for the services that it affects. The plan has no
/// steps if the draft changes nothing.
pub(in crate::cluster) fn check(draft: &Draft, rules: &Rules<'_>) -> Checked<Plan> {
    let Draft { here, editor, cluster, facts } = draft;
    let result = NOTHING_TO_CHANGE.to_owned();
    let way_out = "cluster service show explains the services".to_owned();
    let mut plan = Plan { result, way_out, ..Plan::default() };
    if !editor.is_changed() {
        return Ok(plan);
    }
    let text = editor.text();
    plan.findings = findings(editor, &here.name, rules.refuses);
    let parse = |text: &[u8]| configuration(CONF, text);
    let (old, new) = match (parse(editor.original()), parse(text.as_bytes())) {
        (Ok(old), Ok(new)) => (old, new),
        _ if any_problem(&plan.findings) => return Err(plan.findings),
        (Err(problems), _) | (_, Err(problems)) => {
            return Err(problems.into_iter().map(|it| finding_of(it, &here.name, true)).collect());
        }
    };
    plan.findings.extend(obstacles(draft, &old, &new));
    lost_fencing(&old.tree, &new.tree, &mut plan.findings);
    if any_problem(&plan.findings) {
        return Err(plan.findings);
    }
    plan.steps.push(Step::Activate(Box::new(editor.clone())));
    let (before, after) = (definitions(&old.tree), definitions(&new.tree));
    let mut same = policy(&old);
    same.version = new.cluster.config_version.into();
    // Fence devices have no effect on running services.
    let fenced = policy(&new).nodes;
    same.nodes
        .iter_mut()
        .for_each(|(id, it)| it.fenced = fenced.get(id).is_some_and(|it| it.fenced));
    if before == after && same == policy(&new) {
        return Ok(plan);
    }
    let unable = hosts::check(&cluster.remote, &here.members(), &before, &text);
    let level =
        |it: Finding| if rules.force { Finding { level: Level::Warning, ..it } } else { it };
    plan.findings.extend(unable.into_iter().map(level));
    match super::check(cluster, facts, &[Change::configure(&new)], rules.force) {
        Ok(effects) => plan.effects = effects,
        Err(objections) => plan.findings.extend(objections),
    }
    if any_problem(&plan.findings) {
        return Err(plan.findings);
    }
    plan.steps.extend(await_services(draft, &plan, &before, &after));
    Ok(plan)
}

/// Waits until new and changed services run, and those that the change moves or starts.
fn await_services(
    draft: &Draft,
    plan: &Plan,
    before: &BTreeMap<String, Definition>,
    after: &BTreeMap<String, Definition>,
) -> Vec<Step> {
    let Ok(view) = &draft.facts.services else { return Vec::new() };
    let changed = after.iter().filter(|(id, it)| before.get(*id) != Some(it));
    let mut awaited: Vec<String> = changed.map(|(id, _)| id.clone()).collect();
    // A service in backoff is tried at once, because the change may be its repair.
    let parts = awaited.iter().flat_map(|id| live::parts(view, id));
    let paused = parts.filter(|(name, it)| it.goal == Goal::Pause && live::is_due(view, name, it));
    let paused = paused.map(|(name, _)| name.clone()).collect();
    awaited.extend(super::expected(&plan.effects));
    awaited.sort();
    awaited.dedup();
    vec![
        Step::Wait(Condition::Applied),
        Step::Attempt(paused, Operation::Enable { target: None, only: false }),
        Step::Wait(Condition::Running(awaited)),
    ]
}

/// Why the running nodes cannot use the new text.
fn obstacles(draft: &Draft, old: &Configuration, new: &Configuration) -> Vec<Finding> {
    let (here, tree) = (&draft.here.name, &new.tree);
    let members = draft.facts.picture.nodes.iter().filter(|node| node.state == NodeState::Member);
    let problems = restart_needed(old, new, members.filter_map(|node| NonZeroU32::new(node.id)));
    let mut found: Vec<Finding> =
        problems.into_iter().map(|it| finding_of(it, here, true)).collect();
    let mut objects = descendants(tree, Handle::ROOT).into_iter();
    if objects.any(|it| tree.keys(it).iter().any(|key| value(tree, it, &key.name) == HIDDEN)) {
        let what = "the file is a copy without its passwords";
        found.push(Finding::problem([here], what, "insert them, or use another copy"));
    }
    found
}

/// Names of the nodes without a fence device.
pub(in crate::cluster) fn unfenced(tree: &Tree) -> Vec<String> {
    let nodes = tree.find(&"cluster.clusternodes.clusternode".parse().unwrap_or_default());
    let has_device = |node: &Handle| {
        let fences = tree.children_named(*node, "fence");
        fences.flat_map(|it| descendants(tree, it)).any(|it| tree.name(it) == "device")
    };
    nodes.into_iter().filter(|it| !has_device(it)).map(|it| value(tree, it, "name")).collect()
}

/// Replaces the warnings about nodes that lose their last fence device by one that explains it.
fn lost_fencing(old: &Tree, new: &Tree, findings: &mut Vec<Finding>) {
    let before = unfenced(old);
    let lost: Vec<String> = unfenced(new).into_iter().filter(|it| !before.contains(it)).collect();
    if !lost.is_empty() {
        findings
            .retain(|it| it.level == Level::Problem || !lost.iter().any(|node| it.is_about(node)));
        let what = "no fence device is left for it, or none was added: nothing can prove that the \
                    node has stopped";
        findings.push(Finding::warning(&lost, what, "cluster fence add adds one"));
    }
}
