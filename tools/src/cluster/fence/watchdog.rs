//! `cluster fence add watchdog` and `cluster setup --fence watchdog`.
//!
//! [`hosts`] finds or loads a watchdog on each node before the configuration changes. The test is
//! its start by `fenced`, which can keep feeding a driver that turns out to be unstoppable. If that
//! fails on one node, the previous configuration is restored.

pub(in crate::cluster) mod hosts;

use std::thread;
use std::time::{Duration, Instant};

use confdb::cluster::fencing::proof::{NEVER_PAUSED, is_set};
use confdb::cluster::fencing::watchdog::{AGENT, DEVICE};
use control::HostPaths;
use control::watchdog::DEVICE_PATH;
use control::watchdog::armed::failover_time;

use self::hosts::{Survey, Wanted};
use super::options::{DeviceOptions, SetupFencing, SetupMethod};
use super::plan::{self, arguments, uses};
use super::{Request, change};
use crate::cluster::command::{Checked, Plan, Step};
use crate::cluster::draft::Draft;
use crate::cluster::edit::NODES;
use crate::cluster::elements::{names, value};
use crate::cluster::finding::{Finding, list};
use crate::cluster::nodes::NodeChange;
use crate::cluster::plan::STEP_TIMEOUT;
use crate::cluster::{Session, node_names};

/// Time for all watchdogs to start. It includes a second attempt of `fenced`.
const START_TIMEOUT: Duration = Duration::from_secs(8);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn is_agent(agent: &str) -> bool {
    agent.rsplit('/').next() == Some(AGENT)
}

/// Whether `cluster fence add` with this name and agent means the watchdogs.
pub(super) fn is_meant(name: &str, agent: Option<&str>) -> bool {
    agent.map_or(name == DEVICE, |agent| agent == DEVICE || is_agent(agent))
}

/// Adds the device, by default for all nodes. It may exist already, so that the same command serves
/// new and replaced hosts. `cluster` is the command line of this program, with its global options.
pub(super) fn add(
    draft: &mut Draft,
    name: &str,
    device: &DeviceOptions,
    cluster: &str,
) -> Checked<Plan> {
    let report = &draft.here.report;
    if let Some(problem) = hosts::lacks_fenced(report.fenced_installed, report.fenced) {
        return Err(problem.into());
    }
    let mut device = device.clone();
    if device.nodes.is_empty() {
        device.nodes = names(draft.editor.tree(), NODES);
    }
    let known = plan::require(&draft.editor, name).ok();
    let request = if known.is_some_and(|it| is_agent(&value(draft.editor.tree(), it, "agent"))) {
        change(draft, name, &device, &[])?
    } else {
        super::add(draft, name, AGENT, &device)?
    };
    activate(draft, &request, &device.nodes, cluster)
}

/// Prepares and tests the watchdogs of the members and of the `named` nodes.
pub(super) fn activate(
    draft: &mut Draft,
    request: &Request<'_>,
    named: &[String],
    cluster: &str,
) -> Checked<Plan> {
    if let Some(target) = request.targets.iter().find(|it| it.port.is_some()) {
        return Err(Finding::problem([&target.node], "a watchdog has no port", "omit it").into());
    }
    let (tree, members) = (draft.editor.tree(), draft.here.members());
    let common = plan::require(&draft.editor, request.name)?;
    let wanted = |(node, element)| {
        let all = [arguments(tree, element, &[]), arguments(tree, common, &[])].concat();
        let path = all.iter().find(|(key, _)| key == "path").map(|(_, path)| path.clone());
        Wanted { node, path, never_paused: is_set(&all, NEVER_PAUSED) }
    };
    let all = uses(tree, request.name).into_iter().map(wanted);
    let all: Vec<Wanted> =
        all.filter(|it| named.contains(&it.node) || members.contains(&it.node)).collect();
    let survey = Survey::of(&draft.cluster.remote, &all, true)?;
    if survey.has_new_consent {
        draft.editor.set_at(common, NEVER_PAUSED, "1")?;
    }
    for (it, path) in all.iter().zip(&survey.paths) {
        let own = uses(draft.editor.tree(), request.name).into_iter().find(|own| own.0 == it.node);
        if let Some((_, element)) = own.filter(|_| it.path.is_none() && path != DEVICE_PATH) {
            draft.editor.set_at(element, "path", path)?;
        }
    }
    let mut plan = super::activate(draft, request)?;
    let nodes: Vec<String> = all.into_iter().map(|it| it.node).collect();
    plan.steps.splice(0..0, survey.steps);
    plan.steps.push(test(draft, nodes, cluster));
    plan.steps.extend(survey.notes);
    Ok(plan)
}

/// The step that waits for the watchdogs of these nodes, and prints the failover time.
fn test(draft: &Draft, nodes: Vec<String>, cluster: &str) -> Step {
    let text = draft.editor.text();
    if !draft.editor.is_changed() {
        return Step::later(move |_| await_start(&text, &nodes));
    }
    let restore = format!("{cluster} config restore {}", draft.editor.next_version() - 1);
    let restore = Step::run(std::slice::from_ref(&draft.here.name), &restore);
    Step::call(format!("start the watchdogs of {}", list(&nodes)), move || {
        Ok(await_start(&text, &nodes).unwrap_or_else(|problems| {
            let note = Step::Note("the previous configuration is restored".to_owned());
            vec![restore, note, Step::later(|_| Err(problems))]
        }))
    })
}

fn await_start(conf: &str, nodes: &[String]) -> Checked<Vec<Step>> {
    let (run_dir, began) = (HostPaths::of_process().run_dir, Instant::now());
    loop {
        let (mut longest, mut problems) = (None, Vec::new());
        for node in nodes {
            match failover_time(&run_dir, conf.as_bytes(), node) {
                Ok(time) => longest = longest.max(Some(time)),
                Err(why) => problems.push(Finding::problem(
                    [node],
                    why.to_string(),
                    "correct that, or name another watchdog with path=DEVICE",
                )),
            }
        }
        if problems.is_empty() {
            let seconds = longest.map(|time| time.as_millis().div_ceil(1000));
            let note = |it| Step::Note(format!("the watchdogs run; a failover takes {it} s"));
            return Ok(Vec::from_iter(seconds.map(note)));
        }
        if began.elapsed() > START_TIMEOUT {
            return Err(problems);
        }
        thread::park_timeout(POLL_INTERVAL);
    }
}

impl Session<'_, '_, '_> {
    /// Adds the requested fence method to the plan of a new cluster.
    pub(in crate::cluster) fn plan_first_fencing(
        &self,
        change: &mut NodeChange,
        SetupFencing { fence, never_paused }: SetupFencing,
    ) {
        let Some(SetupMethod::Watchdog) = fence else { return };
        let NodeChange { plan, remote, conf, hosts } = change;
        let nodes = node_names(conf);
        if conf.cluster.voting.expected_votes < 3 {
            let what = "watchdogs need three votes: a node that is cut off must lose its quorum";
            plan.findings.push(Finding::problem(&nodes, what, "add --witness, or a third node"));
            return;
        }
        // The plan has the problems of the hosts that did not reply.
        let wanted = |node: &String| Wanted { node: node.clone(), path: None, never_paused };
        let wanted: Vec<Wanted> = hosts.iter().map(|it| wanted(&it.name)).collect();
        let survey = match Survey::of(remote, &wanted, false) {
            Ok(survey) => survey,
            Err(problems) => return plan.findings.extend(problems),
        };
        let consent = if never_paused || survey.has_new_consent { " --never-paused" } else { "" };
        let line = self.nested(&format!("cluster fence add {DEVICE}{consent}"));
        let Some(host) = remote.own().or(nodes.first()).cloned() else { return };
        plan.steps.splice(0..0, survey.steps);
        plan.steps.push(hosts::await_fenced(remote.clone(), nodes));
        let remote = remote.clone();
        plan.steps.push(Step::call(format!("{host}: {line}"), move || {
            let output = remote.run(&host, &line, &[], STEP_TIMEOUT).map_err(|why| {
                Finding::problem([&host], why.output().trim(), "the nodes have no fence method yet")
            })?;
            Ok(String::from_utf8_lossy(&output).lines().map(|it| Step::Note(it.into())).collect())
        }));
    }
}
