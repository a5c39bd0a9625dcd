//! The fence devices whose power state `fenced` trusts, and the task that requests it: see
//! [`crate::power`].

use std::collections::BTreeMap;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::warn;

use super::Fenced;
use super::background_tasks::Finished;
use crate::node_agent::Input;
use crate::plan::NodePlan;
use crate::power::trust::Trust;
use crate::power::{self, Trusted};
use crate::tools::check::Checked;

#[derive(Default)]
pub(super) struct PowerWatch {
    /// Methods that have passed their last check by this daemon.
    passed: Trusted,
    /// Configuration of each node at that check. Another method may add a watchdog.
    checked: BTreeMap<u32, NodePlan>,
    /// Warnings that were logged about each node.
    warned: BTreeMap<u32, Vec<String>>,
    /// Passed methods that are still configured, and whose nodes this daemon still checks.
    trusted: watch::Sender<Trusted>,
    /// Started with the first trusted method, so that other clusters send no additional probes.
    task: JoinSet<()>,
}

impl Fenced {
    /// Records the result of a check of a running node.
    pub(super) fn note_trust(&mut self, node: u32, trust: Trust, found: &[Checked]) {
        let Some(plan) = self.settings.plan.by_id(node) else { return };
        let warnings: Vec<String> = trust.warnings(&plan.name).collect();
        if self.power.warned.insert(node, warnings.clone()).as_ref() != Some(&warnings) {
            warnings.iter().for_each(|warning| warn!(node, "{warning}"));
        }
        self.power.checked.insert(node, plan.clone());
        let passed = power::passed(plan, trust, found);
        match passed {
            Some(passed) => self.power.passed.insert(node, passed),
            None => self.power.passed.remove(&node),
        };
    }

    /// Passes the trusted methods to the task, after any event.
    pub(super) fn update_trust(&mut self) {
        if !self.power.passed.is_empty() {
            let duty = self.part.as_ref().map(|part| part.state.shared.duty(self.me).checks);
            self.power.passed.retain(|node, _| {
                self.settings.plan.by_id(*node) == self.power.checked.get(node)
                    && duty.as_ref().is_some_and(|duty| duty.contains(node))
            });
        }
        if *self.power.trusted.borrow() == self.power.passed {
            return;
        }
        self.power.trusted.send_replace(self.power.passed.clone());
        if self.power.task.is_empty() {
            let (socket, trusted) = (self.paths.socket.clone(), self.power.trusted.subscribe());
            let (finished, journal) = (self.finished.0.clone(), self.journal.clone());
            self.power.task.spawn(async move {
                let removed = |node| drop(finished.send(Finished::Off(node)));
                let Err(why) = power::watch(&socket, trusted, removed).await;
                journal.log(&format!("power states are no longer requested: {why}"));
            });
        }
    }

    /// The cluster daemon has removed a node that was reported as off.
    pub(super) fn reported_off(&mut self, node: u32) {
        if let Some(part) = &mut self.part {
            part.node_agent.reported_off(node, self.began.elapsed());
        }
        self.step(Input::Nothing);
    }
}
