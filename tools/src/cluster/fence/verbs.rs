//! `cluster fence node`, `confirm`, `check` and `history`.

use control::forecast::Change;
use control::{Facts, FenceRecord};
use health::Remedy;
use health::picture::is_there;
use serde_json::json;

use crate::cluster::backend::Inspect;
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::condition::{Condition, has_stuck_copy};
use crate::cluster::finding::{self, Finding};
use crate::cluster::plan::shell_quote;
use crate::cluster::{EXIT_PROBLEM, NAME, Session, gate, live, log};

/// Switches a node off with its fence devices, and waits until its services run elsewhere.
pub(in crate::cluster) fn fence(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: &str,
    force: bool,
) -> Checked<Plan> {
    let node = live::node(facts, Some(name))?;
    let name = &node.name;
    if name == facts.here() {
        let remedy = "run this on another node";
        return Err(Finding::problem([name], "a node cannot fence itself", remedy).into());
    }
    // Fencing a lost node can only help.
    let effects = gate::check(cluster, facts, &[Change::Fence(node.id)], force || !is_there(node))?;
    let line = format!("fence_node -v -- {}", shell_quote(name));
    let mut steps = vec![Step::run(&[facts.here().to_owned()], &line)];
    if !force && facts.services.as_ref().is_ok_and(|it| it.acting && has_stuck_copy(it, name)) {
        steps.push(Step::Wait(Condition::NoCopyOn(name.clone())));
    }
    let moving = gate::expected(&effects);
    let shown = moving.clone();
    if !moving.is_empty() && !force {
        steps.push(Step::Wait(Condition::Moved { node: name.clone(), moving, leaves: false }));
    } else if !is_there(node) && !force {
        steps.extend(gate::await_earlier_run(facts));
    }
    let recovery = "repair the device, then run the command again".to_owned();
    Ok(Plan {
        steps,
        effects,
        result: format!("{name} was fenced"),
        shown,
        recovery,
        ..Plan::default()
    })
}

/// Confirms that a lost node is off. A node that is no longer configured may be given by its id.
pub(super) fn confirm(cluster: &dyn Inspect, facts: &Facts, name: &str) -> Checked<Plan> {
    let view = live::require(facts, "fenced", &facts.fencing)?;
    let mut known = view.domain.nodes().iter();
    let removed = known.find(|(id, it)| it.name == name || id.to_string() == name).map(|it| *it.0);
    let id = live::node(facts, Some(name)).map(|it| it.id).or_else(|why| removed.ok_or(why))?;
    let Some(node) = view.domain.nodes().get(&id) else {
        let what = "the fence domain has no record of it, because this node has not joined yet";
        let remedy = "in a pair, fenced waits up to 45 s for the other node: repeat this. \
                      Otherwise cluster status shows what is missing";
        return Err(Finding::problem([name], what, remedy).into());
    };
    if node.member {
        let remedy = format!("to stop it: {}", Remedy::Fence(name.to_owned()));
        return Err(Finding::problem([name], "it is a member, and runs", remedy).into());
    }
    let effects = gate::check(cluster, facts, &[Change::Fence(id)], true)?;
    let is_quorate = facts.picture.status.quorum.quorate;
    let when = if is_quorate { "" } else { " as soon as the cluster has quorum" };
    let result = format!("{name} counts as off{when}: others take over what it ran");
    let mut steps = vec![Step::Confirm(id, name.to_owned())];
    if node.is_safe() {
        steps.extend(gate::await_earlier_run(facts));
    }
    if let Some(running) = gate::await_running(gate::expected(&effects)).filter(|_| is_quorate) {
        steps.extend([Step::Wait(Condition::Proven(id, name.to_owned())), running]);
    }
    Ok(Plan { steps, effects, result, recovery: gate::SHOW_SERVICES.to_owned(), ..Plan::default() })
}

impl Session<'_, '_, '_> {
    pub(super) fn fence_history(&mut self) -> Status {
        let (_, facts) = self.connect()?;
        let view = live::require(&facts, "fenced", &facts.fencing)?;
        let records: Vec<_> = view.domain.history().iter().map(FenceRecord::with_reason).collect();
        let mut findings = Vec::new();
        let events = log::fencings(&facts, &mut findings);
        finding::print(&findings, self.streams.err)?;
        let lines = log::lines(&events, "no node was fenced");
        self.show(&json!({ "history": records, "events": events }), lines)
    }

    pub(super) fn check_devices(&mut self) -> Status {
        let devices = control::questions::fence_devices(NAME)?;
        let broken = devices.iter().filter(|it| !it.works).count();
        let result = format!("{} devices checked, {broken} problems", devices.len());
        let lines = devices.iter().map(ToString::to_string).chain([result]).collect();
        self.show(&json!({ "works": broken == 0, "devices": devices }), lines)?;
        Ok(if broken == 0 { 0 } else { EXIT_PROBLEM })
    }
}
