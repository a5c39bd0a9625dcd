//! The gate for a new version of the configuration, whether it comes from a command, an editor or a
//! file. It validates the text, lets the nodes test new and changed services, fence devices and
//! alerts, and predicts the effect on services and fencing. The daemon checks the effect on quorum.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::Path;

use client::{Connection, NodeState};
use confdb::diff::restart_needed;
use confdb::load::normalize::normalize;
use confdb::load::{Configuration, configuration};
use confdb::resources::TOP_LEVEL;
use confdb::resources::checks::is_check;
use confdb::{Handle, Problem, Severity, Tree};
use control::forecast::{Change, Effect, EffectKind, policy};
use control::{Facts, Goal, Operation};
use health::Remedy;

use super::approval::Approval;
use crate::cluster::access::{AccessList, ring};
use crate::cluster::backend::{Inspect, RealCluster};
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::condition::Condition;
use crate::cluster::diagnosis::safety::unfenced;
use crate::cluster::doubt::warn_of_parts_and_copies;
use crate::cluster::draft::Draft;
use crate::cluster::edit::{finding_of, findings};
use crate::cluster::elements::{descendants, find};
use crate::cluster::fence::probe;
use crate::cluster::finding::{Finding, Level, any_problem, suggest};
use crate::cluster::flags::EditOptions;
use crate::cluster::outcome::Outcome;
use crate::cluster::plan::join::key_and_witness;
use crate::cluster::question::Question;
use crate::cluster::redact::is_hidden;
use crate::cluster::remote::{Testers, hostname};
use crate::cluster::service::hosts::{self, Definition, definitions};
use crate::cluster::service::promote::announce_new_clones;
use crate::cluster::service::provider;
use crate::cluster::witness::store;
use crate::cluster::{
    CONF, EXIT_REFUSED, NOTHING_TO_CHANGE, Session, alert, live, node_names, pacemaker, source,
};

/// Attempts of a command that others overtake. In each round, one of them succeeds.
const MAX_ATTEMPTS: u32 = 16;

/// Whether a text may have names and values that were never in use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster) enum Words {
    /// The operator has written some. Those without an effect are errors.
    New,
    /// A removal, or an earlier version. A typo that was in use has done no harm.
    Known,
}

impl Session<'_, '_, '_> {
    /// Runs a command that edits a draft. If another command changes the configuration in the
    /// meantime, the edits and the checks are made again with the new text.
    pub(in crate::cluster) fn edit(
        &mut self,
        options: EditOptions,
        plan: impl Fn(&mut Draft) -> Checked<Plan>,
    ) -> Status {
        let (version, mut attempts) = (|| source::running().ok().map(|it| it.version), 0);
        loop {
            let before = version();
            let outcome = self.try_edit(options, |_| Vec::new(), &plan);
            let is_refused = !outcome.as_ref().is_ok_and(|it| it.status != EXIT_REFUSED);
            attempts += 1;
            if !is_refused || attempts == MAX_ATTEMPTS || version() == before {
                return Ok(outcome?.print(self.options.json, self.streams)?);
            }
            writeln!(self.streams.err, "another command has changed the configuration; repeating")?;
        }
    }

    /// Runs a command that replaces the whole text. It can drop nodes, so it also completes the
    /// lock-out of an earlier run.
    pub(in crate::cluster) fn edit_text(
        &mut self,
        options: EditOptions,
        plan: impl FnOnce(&mut Draft) -> Checked<Plan>,
    ) -> Status {
        let outcome = self.try_edit(options, |conf| AccessList::of(conf).pending(), plan)?;
        Ok(outcome.print(self.options.json, self.streams)?)
    }

    fn try_edit(
        &mut self,
        options: EditOptions,
        pending: impl FnOnce(&Configuration) -> Vec<String>,
        plan: impl FnOnce(&mut Draft) -> Checked<Plan>,
    ) -> Checked<Outcome> {
        let mut draft = self.draft(options.force)?;
        let pending = draft.here.conf().as_ref().map(pending).unwrap_or_default();
        let mut plan = plan(&mut draft).map_err(|problems| {
            problems.into_iter().map(|it| it.at(&draft.here.name)).collect::<Vec<_>>()
        })?;
        self.follow_nodes(&draft, &mut plan, Vec::new(), pending)?;
        let recovery = plan.recovery.clone();
        Ok(self.with_runner(&draft.cluster, options.steps(), &recovery, |it| it.carry_out(plan)))
    }
}

/// Plans the activation of a draft, and the wait for the services that it affects. The plan only
/// waits if the draft changes nothing.
pub(in crate::cluster) fn check(draft: &Draft, words: Words) -> Checked<Plan> {
    let Draft { here, editor, cluster, facts, force } = draft;
    let result = NOTHING_TO_CHANGE.to_owned();
    let recovery = super::SHOW_SERVICES.to_owned();
    let mut plan = Plan { result, recovery, ..Plan::default() };
    if !editor.is_changed() {
        return Ok(Plan { steps: super::await_earlier_run(facts), ..plan });
    }
    let text = editor.text();
    // A command that is given a wrong argument is simply repeated. A whole text may need to stay
    // as it is, for example for a custom agent.
    let is_lenient = *force && editor.is_replaced();
    plan.findings = validate(editor.tree(), editor.new_problems(), &here.name, words, is_lenient);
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
    let members = here.members();
    let testers = Testers { remote: &cluster.remote, here: &here.name, members: &members };
    let (tested, starts) = test(testers, &old.tree, &new.tree, editor.is_replaced());
    plan.findings.extend(accept(tested, is_lenient));
    if any_problem(&plan.findings) {
        return Err(plan.findings);
    }
    let approved = editor.clone().with_approval(Approval::of(editor.tree()));
    plan.steps.push(Step::Activate(Box::new(approved)));
    plan.steps.extend(starts);
    let proposal = Proposal::new(&old, &new, text);
    if !proposal.affects_services {
        return Ok(plan);
    }
    let (effects, objections) = proposal.predict(cluster, facts, &members, *force);
    plan.effects = effects;
    plan.findings.extend(objections);
    if any_problem(&plan.findings) {
        return Err(plan.findings);
    }
    plan.steps.splice(0..0, announce_new_clones(facts, &old, &new));
    let stops = plan.effects.iter().filter(|it| matches!(it.kind, EffectKind::Stops));
    plan.steps.extend(stops.filter(|_| editor.is_replaced()).map(|it| Step::Note(it.to_string())));
    plan.steps.extend(await_services(draft, &plan, &proposal.before, &proposal.after));
    Ok(plan)
}

/// Like [`check`], for the first version of a cluster. Returns the findings, and the steps to run
/// after its start.
pub(in crate::cluster) fn check_first(
    testers: Testers<'_>,
    conf: &Configuration,
    text: &str,
    force: bool,
) -> (Vec<Finding>, Option<Step>) {
    let mut findings = validate(&conf.tree, conf.warnings.clone(), testers.here, Words::New, force);
    findings.retain(|it| it.level == Level::Problem);
    if !findings.is_empty() {
        return (findings, None);
    }
    let (mut findings, starts) = test(testers, &Tree::new(CONF), &conf.tree, true);
    findings.extend(hosts::check(testers.remote, testers.members, &BTreeMap::new(), text));
    (accept(findings, force), starts)
}

fn accept(findings: Vec<Finding>, force: bool) -> Vec<Finding> {
    findings.into_iter().map(|it| if force { it.into_warning() } else { it }).collect()
}

/// Converts the problems of a text. With `is_lenient`, only errors, unsafe settings and typos
/// prevent the change.
fn validate(
    tree: &Tree,
    problems: Vec<Problem>,
    here: &str,
    words: Words,
    is_lenient: bool,
) -> Vec<Finding> {
    findings(tree, problems, here, |it| {
        let is_strict = ["cluster.rm", "cluster.alerts"].iter().any(|to| it.path.starts_with(to));
        let has_no_effect = it.severity == Severity::Schema || is_strict;
        let is_new = words == Words::New;
        it.severity == Severity::Unsafe || is_new && (it.misspelled || !is_lenient && has_no_effect)
    })
}

/// Tests the fence devices and alerts that differ from `old`. For a whole text, it also does the
/// work of the commands that add them: it checks arguments, and returns the start of the alerts.
fn test(
    testers: Testers<'_>,
    old: &Tree,
    new: &Tree,
    is_text: bool,
) -> (Vec<Finding>, Option<Step>) {
    let mut findings = probe::changed(testers, old, new, is_text);
    let (unable, reached) = alert::check_new(testers, old, new);
    findings.extend(unable);
    (findings, (is_text && !reached.is_empty()).then(|| alert::start(&reached)))
}

/// The objections to a version that `cman_tool` is about to activate, one line each. That tool uses
/// no `ssh`, so only this node tests the services.
pub(crate) fn objections(socket: &Path, daemon: &mut Connection, text: &[u8]) -> Vec<String> {
    let old = daemon.running().ok().and_then(|it| configuration(CONF, &it.text).ok());
    let Some((old, new)) = old.zip(configuration(CONF, text).ok()) else { return Vec::new() };
    let mut findings = dropped_nodes(&old, &new);
    findings.extend(dropped_witness(&old, &new));
    findings.extend(store::unproved(&old, &new).map(|it| it.at(&hostname())));
    lost_fencing(&old.tree, &new.tree, &mut findings);
    let proposal = Proposal::new(&old, &new, String::from_utf8_lossy(&normalize(text)).into());
    let mut cluster = RealCluster::at(socket);
    // Without a daemon, the activation fails, too.
    if let Some(Ok(facts)) = proposal.affects_services.then(|| cluster.facts()) {
        cluster.remote = cluster.remote.with_own(facts.here());
        let here = Vec::from_iter(facts.services.is_ok().then(|| facts.here().to_owned()));
        findings.extend(proposal.predict(&cluster, &facts, &here, false).1);
    }
    findings.iter().map(|it| format!("{}: {}", it.nodes.join(" "), it.what)).collect()
}

/// The only objection for which `cman_tool` refuses a version: it would allow two owners.
pub(crate) fn unguarded_handover(
    socket: &Path,
    daemon: &mut Connection,
    text: &[u8],
) -> Option<String> {
    let old = configuration(CONF, &daemon.running().ok()?.text).ok()?;
    let handover = policy(&old).handover(&policy(&configuration(CONF, text).ok()?))?;
    let facts = RealCluster::at(socket).facts().ok()?;
    handover_objection(&facts, &handover.0, &handover.1).map(|it| it.what)
}

/// Objects to a rename or a moved resource while a manager of the last release may be a member.
pub(in crate::cluster) fn handover_objection(
    facts: &Facts,
    old: &str,
    new: &str,
) -> Option<Finding> {
    let is_mixed = match facts.services.as_ref().ok().filter(|it| it.acting) {
        Some(view) => !view.services.has_claims(),
        None => facts.faults.iter().any(|it| !it.able),
    };
    let what = format!(
        "{new} could start before {old} has stopped: an older rgmanager does not wait for that"
    );
    is_mixed.then(|| Finding::problem([facts.here()], what, "upgrade all nodes first"))
}

/// A new version, as far as it concerns the services.
struct Proposal {
    text: String,
    change: Change,
    before: BTreeMap<String, Definition>,
    after: BTreeMap<String, Definition>,
    /// The ids of the nodes that the version sets to standby.
    enter_standby: Vec<u32>,
    affects_services: bool,
    /// A service whose resources may pass to another one, and that one.
    handover: Option<(String, String)>,
}

impl Proposal {
    fn new(old: &Configuration, new: &Configuration, text: String) -> Self {
        let (before, after) = (definitions(&old.tree), definitions(&new.tree));
        let (mut same, next) = (policy(old), policy(new));
        same.version = next.version;
        // Fence devices have no effect on running services.
        for (id, node) in &mut same.nodes {
            node.fenced = next.nodes.get(id).is_some_and(|it| it.fenced);
        }
        let affects_services = before != after || same != next;
        let was_active = |id: &u32| same.nodes.get(id).is_some_and(|it| !it.standby);
        let standby = next.nodes.iter().filter(|(id, it)| it.standby && was_active(id));
        let enter_standby = standby.map(|(id, _)| *id).collect();
        let handover = same.handover(&next);
        let change = Change::Configure(Box::new(next));
        Self { text, change, before, after, enter_standby, affects_services, handover }
    }

    /// Lets the `testers` check new and changed services. Returns the effects and the objections.
    fn predict(
        &self,
        cluster: &RealCluster,
        facts: &Facts,
        testers: &[String],
        force: bool,
    ) -> (Vec<Effect>, Vec<Finding>) {
        let mut unable = hosts::check(&cluster.remote, testers, &self.before, &self.text);
        unable.extend(self.staying(cluster, facts));
        unable.extend(provider::objections(facts, &self.before, &self.after));
        unable
            .extend(self.handover.as_ref().and_then(|it| handover_objection(facts, &it.0, &it.1)));
        let unable = accept(unable, force).into_iter();
        match super::check(cluster, facts, std::slice::from_ref(&self.change), force) {
            Ok(effects) => (effects, unable.collect()),
            Err(objections) => (Vec::new(), unable.chain(objections).collect()),
        }
    }

    /// Services that would keep running as they are, although the text changes or removes them, or
    /// sets their node to standby.
    fn staying(&self, cluster: &RealCluster, facts: &Facts) -> Vec<Finding> {
        let Change::Configure(next) = &self.change else { return Vec::new() };
        let (view, mut found) = (facts.services.as_ref().ok(), Vec::new());
        let members = facts.picture.nodes.iter().filter(|it| it.state == NodeState::Member);
        for node in members.filter(|it| self.enter_standby.contains(&it.id)) {
            found.extend(pacemaker::standby(cluster, facts, node));
            // The end of the maintenance moves the services.
            let view = view.filter(|it| !it.services.policies().maintenance);
            found.extend(view.into_iter().flat_map(|view| super::left_behind(view, Some(node))));
        }
        let Some(view) = view else { return found };
        let is_changed = |id: &&String| {
            let old = &self.before[*id];
            let differs =
                |new: &Definition| new.is_leased != old.is_leased || new.resources != old.resources;
            self.after.get(*id).is_some_and(differs)
        };
        let changed = self.before.keys().filter(is_changed).flat_map(|id| live::parts(view, id));
        for (name, _) in changed.filter(|(_, it)| it.frozen && it.owner.is_some()) {
            let what = format!("{name} is frozen, so its resources do not change yet");
            let remedy = Remedy::Unfreeze(name.clone()).to_string();
            found.push(Finding::warning([facts.here()], what, remedy));
        }
        let is_deferred = |id: &&String| {
            let new = self.after.get(*id).filter(|_| next.maintenance);
            new.is_some_and(|new| changes_started(&self.before[*id], new))
        };
        let deferred = self.before.keys().filter(is_deferred).flat_map(|id| live::parts(view, id));
        for (name, _) in deferred.filter(|(_, it)| it.owner.is_some()) {
            let what = format!("the resources of {name} do not change until the maintenance ends");
            found.push(Finding::warning([facts.here()], what, Remedy::EndMaintenance.to_string()));
        }
        let removed = self.before.keys().filter(|id| !self.after.contains_key(*id));
        for (name, record) in removed.flat_map(|id| live::parts(view, id)) {
            let Some(owner) = record.owner.map(|id| view.services.policies().name(id)) else {
                continue;
            };
            if record.frozen {
                found.push(super::frozen(owner, name, "would keep running"));
            } else if next.maintenance {
                let what = format!("{name} would keep running until the maintenance ends");
                found.push(Finding::problem([owner], what, super::END_MAINTENANCE));
            }
        }
        found
    }
}

/// Whether resources other than health checks differ, or get or lose their leases. A check has no
/// start, and changes at once.
fn changes_started(old: &Definition, new: &Definition) -> bool {
    let [before, after] = [old, new].map(|it| it.resources.iter().filter(|it| !is_check(&it.0)));
    old.is_leased != new.is_leased || before.ne(after)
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
    let mut steps = vec![
        Step::Wait(Condition::Applied),
        Step::Attempt(paused, Operation::Enable { target: None, only: false }),
    ];
    let is_edited = |id: &&String| {
        before.get(*id).zip(after.get(*id)).is_some_and(|(old, new)| changes_started(old, new))
    };
    let edited: Vec<String> = awaited.iter().filter(is_edited).cloned().collect();
    let parts = edited.iter().flat_map(|id| live::parts(view, id));
    // The agent of a promotable clone must not be called while it changes its role.
    let has_roles = |name: &str| {
        let short = live::whole(name).split_once(':').unwrap_or_default().1;
        ["clone", "service"].iter().all(|kind| after.contains_key(&format!("{kind}:{short}")))
    };
    let parts = parts.filter(|(name, it)| {
        live::was_running(&draft.facts, view, name, it)
            && live::is_due(view, name, it)
            && !has_roles(name)
    });
    steps.extend(parts.map(|(name, it)| await_resources(draft, name, it.generation)));
    steps.push(Step::Wait(Condition::Running(awaited)));
    steps.extend((!edited.is_empty()).then(|| warn_of_parts_and_copies(edited)));
    steps
}

/// Waits until the new resources of a running service are up, or it has left this `generation`
/// because they have failed. `rgmanager` applies the change without a step of the service, so only
/// its node can tell. The gate has warned if that node cannot be reached.
fn await_resources(draft: &Draft, name: &str, generation: u64) -> Step {
    let (cluster, name) = (RealCluster::new(draft.cluster.remote.clone()), name.to_owned());
    let probe =
        Question::IsUp { conf: draft.editor.text(), service: live::whole(&name).to_owned() };
    let what = format!("the resources of {name} are changed");
    let missing = move || {
        let Ok(Ok(view)) = cluster.facts().map(|facts| facts.services) else {
            return Some("the state of the services is unknown".to_owned());
        };
        let record =
            view.services.services().get(&name).filter(|it| it.generation == generation)?;
        let node = view.services.policies().name(record.owner?);
        // The next step names the service that keeps the resources.
        let is_blocked = view.services.wait_of_change(&name, &view.members).is_some();
        let is_down = !is_blocked && probe.send(&cluster.remote, &node) == Ok(Some(false));
        (is_down && live::is_due(&view, &name, record)).then(|| format!("they start on {node}"))
    };
    Step::Until(what, Box::new(missing))
}

/// Why the running nodes cannot use the new text.
fn obstacles(draft: &Draft, old: &Configuration, new: &Configuration) -> Vec<Finding> {
    let (here, tree) = (&draft.here.name, &new.tree);
    let members = draft.facts.picture.nodes.iter().filter(|node| node.state == NodeState::Member);
    let problems = restart_needed(old, new, members.filter_map(|node| NonZeroU32::new(node.id)));
    let mut found: Vec<Finding> =
        problems.into_iter().map(|it| finding_of(it, here, true)).collect();
    let mut objects = descendants(tree, Handle::ROOT).into_iter();
    if objects.any(|it| tree.keys(it).iter().any(|key| is_hidden(&key.value.to_string()))) {
        let what = "the file is a copy without its passwords";
        found.push(Finding::problem([here], what, "insert them, or use another copy"));
    }
    found.extend(ring::objection(old, new).map(|it| it.at(here)));
    let unproved = store::unproved(old, new).map(|it| it.at(here));
    // The remedy for a new witness also removes the old one.
    let witness = dropped_witness(old, new).filter(|_| unproved.is_none());
    found.extend(unproved);
    let after = definitions(tree);
    let drops_service = definitions(&old.tree).keys().any(|id| !after.contains_key(id));
    let known = ignored_elements(&old.tree);
    let mut typos = ignored_elements(tree);
    typos.retain(|it| drops_service && !known.contains(it));
    let objections = witness.into_iter().chain(typos.into_iter().map(|it| it.at(here)));
    let objections = objections.chain(super::register::objection_to(&draft.facts, old, new));
    found.extend(objections.map(|it| if draft.force { it.into_warning() } else { it }));
    found
}

/// The elements of `<rm>` that have no effect. One may be a misspelled service, which would stop.
pub(in crate::cluster) fn ignored_elements(tree: &Tree) -> Vec<Finding> {
    let known = || TOP_LEVEL.into_iter().chain(["resources", "failoverdomains", "events"]);
    let children = find(tree, "cluster.rm").into_iter().flat_map(|rm| tree.children(rm));
    let ignored = children.map(|it| tree.name(*it)).filter(|name| known().all(|it| it != *name));
    let finding = |name: &str| {
        let what = format!("rm has no element {name}, so no service in it would run");
        Finding::new(what, suggest(name, known(), "correct or remove it".to_owned()))
    };
    ignored.map(finding).collect()
}

/// A witness that the new text lacks. Later lock-outs would not revoke the certificate there.
fn dropped_witness(old: &Configuration, new: &Configuration) -> Option<Finding> {
    let name = |it| key_and_witness(it).1.or(store::address(it).map(|it| it.url));
    let witness = name(old).filter(|it| name(new).as_ref() != Some(it))?;
    let what = "it is no longer the witness, and still votes for hosts with the old configuration";
    Some(Finding::problem([witness], what, "remove it first: cluster witness remove"))
}

/// Nodes that the new text lacks. `cman_tool` cannot lock their hosts out.
fn dropped_nodes(old: &Configuration, new: &Configuration) -> Vec<Finding> {
    let what = "its host keeps the credentials of the cluster, until cluster remove locks it out";
    let dropped = node_names(old).into_iter().filter(|it| new.cluster.node(it).is_none());
    dropped.map(|node| Finding::warning([node], what, "")).collect()
}

/// Replaces the warnings about nodes that lose their last fence device by one that explains it.
fn lost_fencing(old: &Tree, new: &Tree, findings: &mut Vec<Finding>) {
    let before = unfenced(old);
    let lost: Vec<String> = unfenced(new).into_iter().filter(|it| !before.contains(it)).collect();
    if !lost.is_empty() && !confdb::cluster::lease::replaces_fencing(new) {
        findings
            .retain(|it| it.level == Level::Problem || !lost.iter().any(|node| it.is_about(node)));
        let what = "no fence device is left for it, or none was added: nothing can prove that the \
                    node has stopped";
        findings.push(Finding::warning(&lost, what, "cluster fence add adds one"));
    }
}
