//! Background tasks of `fenced`: fence agent calls, capability queries, unfencing and device
//! checks.

use std::time::Duration;

use client::{Error, map};
use tokio::task::{AbortHandle, JoinSet};

use super::agent_metadata;
use super::journal::Target;
use super::{Fenced, call};
use crate::domain::{Domain, FenceAttempt};
use crate::is_guest;
use crate::node_agent::Input;
use crate::plan::{Agents, Device, Plan};
use crate::power::trust::Trust;
use crate::tools::check::{self, NodeCheck};

/// Key under which the cluster's tools find warnings for the operator.
const KEY: &str = "fenced.warning";

/// Limits of the time between two queries of an agent that has printed no metadata.
const MIN_QUERY_BACKOFF: Duration = Duration::from_secs(5);
const MAX_QUERY_BACKOFF: Duration = Duration::from_secs(3600);

/// Prefix of the keys that report a fenced node to the cluster daemon.
const FENCED: &str = "runtime.fenced.";

/// Some devices did not restore the access of this node.
#[derive(Debug, thiserror::Error)]
#[error("{node} could not be unfenced: {}", failed.join("; "))]
pub(super) struct UnfenceError {
    node: String,
    /// Each failed device with its reason.
    failed: Vec<String>,
}

/// Result of a check of a node's fence devices.
pub(super) struct FinishedCheck {
    node: u32,
    /// The incarnation of the node, and the configuration, at the start of the check.
    incarnation: u64,
    plan: Plan,
    result: NodeCheck,
    trust: Trust,
}

/// Result of a background task.
pub(super) enum Finished {
    /// A fence agent has finished.
    Answered {
        /// The fencing attempt that the agent was called for.
        shooting: FenceAttempt,
        /// Whether the agent succeeded.
        worked: bool,
        /// Output of the agent.
        words: String,
    },
    /// Capabilities declared by agents of the configuration.
    Learned(Agents),
    /// Result of unfencing this node.
    Unfenced(Result<(), UnfenceError>),
    /// The `fence_node` with this number, which worked on the node with this id, has ended.
    Manual(u32, u64),
    /// The same for a `fence_node` that began before this daemon started; whether it stopped the
    /// node.
    Noted(u32, u64, bool),
    /// This node may join the domain again after a crash of the cluster daemon.
    MembersReturned,
    Checked(Box<FinishedCheck>),
    /// The node with this id was removed, because its fence devices reported it as off.
    Off(u32),
}

impl Fenced {
    pub(super) async fn finished(&mut self, finished: Finished) {
        match finished {
            Finished::Answered { shooting, worked, words } => {
                self.agents.remove(&shooting);
                self.step(Input::Answered { shooting, worked, words });
            }
            Finished::Learned(agents) => {
                let before = self.known.clone();
                self.known.update(agents);
                let used = agent_metadata::used(&self.settings.plan.nodes);
                if used.iter().any(|it| !before.agrees_with(&self.known, it)) {
                    self.checks.reset();
                }
                if let Some(part) = &mut self.part {
                    part.node_agent.set_agents(self.known.clone());
                }
            }
            Finished::Manual(node, number) => self.close_manual(node, number).await,
            Finished::Noted(node, number, stopped) => self.noted(node, number, stopped).await,
            Finished::Unfenced(result) => self.unfenced(result).await,
            // After an error, the main loop notices that the connection is lost.
            Finished::MembersReturned if self.rejoins => drop(self.join().await),
            // A tool has joined or left the domain in the meantime.
            Finished::MembersReturned => {}
            Finished::Checked(check) => self.checked(*check),
            Finished::Off(node) => self.reported_off(node),
        }
    }

    pub(super) fn spawn(
        &self,
        task: impl Future<Output = Finished> + Send + 'static,
    ) -> AbortHandle {
        let finished = self.finished.0.clone();
        // The result is dropped if the daemon has ended.
        tokio::spawn(async move { drop(finished.send(task.await)) }).abort_handle()
    }

    /// Calls a fence agent.
    pub(super) fn call(
        &mut self,
        shooting: FenceAttempt,
        target: Target,
        device: Device,
        action: Option<String>,
    ) {
        self.checks.abort_check();
        let (journal, mut known) = (self.journal.clone(), self.known.clone());
        let finished = self.finished.0.clone();
        let task = self.spawn(async move {
            if known.get(&device.agent).is_none() {
                known = agent_metadata::ask([device.agent.clone()].into()).await;
                // The result is dropped if the daemon has ended.
                drop(finished.send(Finished::Learned(known.clone())));
            }
            let called = call::call(&device, action.as_deref(), &known).await;
            journal.answered("fence", &target, &device, &called);
            Finished::Answered { shooting, worked: called.worked(), words: called.reason() }
        });
        self.agents.insert(shooting, task);
    }

    /// Queries the capabilities of the fence agents, and repeats that with a backoff for those that
    /// do not answer: only its metadata show that a wrapper gives no proof.
    pub(super) fn query_agents(&mut self) {
        let mut unknown = agent_metadata::used(&self.settings.plan.nodes);
        let finished = self.finished.0.clone();
        self.agent_query = JoinSet::new();
        self.agent_query.spawn(async move {
            let mut backoff = MIN_QUERY_BACKOFF;
            loop {
                let learned = agent_metadata::ask(unknown.clone()).await;
                unknown.retain(|agent| learned.get(agent).is_none());
                if finished.send(Finished::Learned(learned)).is_err() || unknown.is_empty() {
                    return;
                }
                tokio::time::sleep(backoff).await;
                backoff = MAX_QUERY_BACKOFF.min(backoff * 2);
            }
        });
    }

    /// Queries the agents at once after a loss or a failed round, if one of them has no metadata
    /// yet: its method is skipped until then.
    pub(super) fn query_silent_agents(&mut self, before: &Domain) {
        let Some(after) = self.part.as_ref().map(|part| &part.state.shared) else { return };
        let rounds = |it: &Domain| Vec::from_iter(it.victims().map(|(id, it)| (id, it.attempt)));
        let is_silent = |agent: &String| self.known.is_silent(agent);
        if rounds(before) != rounds(after)
            && self.late_query.as_ref().is_none_or(AbortHandle::is_finished)
        {
            let mut silent = agent_metadata::used(&self.settings.plan.nodes);
            silent.retain(is_silent);
            self.late_query = (!silent.is_empty()).then(|| {
                self.spawn(async { Finished::Learned(agent_metadata::ask(silent).await) })
            });
        }
    }

    /// Unfences this node: restores the access that other nodes may have revoked when it was lost.
    pub(super) fn unfence(&self) {
        let (me, node) = (self.me, self.settings.plan.by_id(self.me).cloned());
        let journal = self.journal.clone();
        self.spawn(async move {
            let Some(node) = node else { return Finished::Unfenced(Ok(())) };
            let mut failed = Vec::new();
            let known = agent_metadata::ask(agent_metadata::used([&node])).await;
            for (number, device) in agent_metadata::unfencing(&node, &known).into_iter().enumerate()
            {
                let action = device.action.as_deref().unwrap_or("on");
                let called = call::call(&device, Some(action), &known).await;
                let target = Target { id: me, node: node.name.clone(), method: 0, device: number };
                journal.answered("unfence", &target, &device, &called);
                if !called.worked() {
                    failed.push(format!("{}: {}", device.name, called.reason()));
                }
            }
            Finished::Unfenced(if failed.is_empty() {
                Ok(())
            } else {
                Err(UnfenceError { node: node.name.clone(), failed })
            })
        });
    }

    /// Starts the next check of fence devices if it is due.
    pub(super) fn check(&mut self) {
        self.check_at = Duration::MAX;
        let Some(part) = self.part.as_ref().filter(|part| part.acts()) else { return };
        let domain = &part.state.shared;
        match self.checks.next(domain, self.me, self.began.elapsed()) {
            Err(at) => self.check_at = at,
            Ok(node) => {
                let (plan, is_guest) =
                    (self.settings.plan.clone(), domain.is_guest(node, is_guest()));
                let incarnation = domain.nodes().get(&node).map_or(0, |it| it.incarnation);
                let task = self.spawn(async move {
                    let (result, trust) = match plan.by_id(node) {
                        Some(its) => (
                            check::check(&plan, its, true, is_guest).await,
                            Trust::ask(its, is_guest).await,
                        ),
                        None => (NodeCheck::default(), Trust::default()),
                    };
                    let check = FinishedCheck { node, incarnation, plan, result, trust };
                    Finished::Checked(Box::new(check))
                });
                self.checks.begin(node, task);
            }
        }
    }

    fn checked(&mut self, check: FinishedCheck) {
        let FinishedCheck { node, incarnation, plan, result, trust } = check;
        let Some(part) = &mut self.part else { return };
        if plan != self.settings.plan {
            // The configuration has changed since, and another check has begun.
            return;
        }
        let (trouble, now) = (check::trouble(&result.found), self.began.elapsed());
        self.checks.end(&part.state.shared, node, &trouble, now);
        if result.is_ambiguous {
            self.checks.repeat_soon(node, now);
        }
        part.node_agent.checked(node, trouble);
        part.node_agent.ports_checked(node, incarnation, result.ports);
        self.note_trust(node, trust, &result.found);
        self.step(Input::Nothing);
    }

    /// Replaces results that do not apply to the new configuration.
    pub(super) fn replace_checks(&mut self, before: &Plan) {
        let Some(part) = &mut self.part else { return };
        for node in part.state.shared.duty(self.me).checks {
            let (plan, is_guest) =
                (&self.settings.plan, part.state.shared.is_guest(node, is_guest()));
            let changed = check::changed_trouble(before, plan, node, &self.known, is_guest);
            if let Some(trouble) = changed {
                self.checks.replace(node, &trouble);
                part.node_agent.checked(node, trouble);
            }
        }
    }

    /// Takes over results of other checks from the domain.
    pub(super) fn adopt_checks(&mut self, before: &Domain) {
        let Some(part) = &mut self.part else { return };
        let after = &part.state.shared;
        for node in self.checks.compare(before, after, self.me) {
            let trouble = after.nodes().get(&node).map(|node| node.trouble.clone());
            part.node_agent.checked(node, trouble.unwrap_or_default());
        }
    }

    /// Reports new proofs to the cluster daemon, which then does not wait for these nodes after a
    /// restart.
    pub(super) async fn report_fenced(&mut self, before: &Domain) {
        let Some(after) = self.part.as_ref().map(|part| part.state.shared.clone()) else { return };
        for (id, node) in after.nodes() {
            let was_unproven = before.nodes().get(id).is_some_and(|it| !it.is_safe());
            if was_unproven && node.is_safe() && !node.member {
                let (key, ring) = (format!("{FENCED}{id}"), map::Value::U64(after.generation()));
                // An error is ignored: without the report, the daemon only waits.
                let _ = self.daemon.ask(move |it| it.map_set(map::Map::Keys, &key, ring)).await;
            }
        }
    }

    /// Publishes the warnings for the operator, which `cman_tool status` shows, and the nodes
    /// without a proof for the daemon.
    pub(super) async fn show(&mut self) {
        let domain = self.part.as_ref().map(|part| &part.state.shared);
        let nodes = domain.map(|it| it.facts()).unwrap_or_default();
        let nodes = nodes.iter().filter(|it| !self.settings.is_exempt(&it.name));
        let warnings = Vec::from_iter(nodes.filter_map(health::FencedNode::warning)).join("\n");
        let lost = |domain: &Domain| {
            let lost = domain.nodes().iter().filter(|(_, node)| node.needs_proof());
            Vec::from_iter(lost.map(|(id, node)| format!("{id} {}", node.name))).join("\n")
        };
        // An empty list is a statement, which needs a domain that has judged the absent nodes.
        let acts = self.part.as_ref().is_some_and(super::Part::acts);
        let lost = domain.filter(|it| acts && it.generation() > 0).map(|it| lost(it));
        let texts = [lost, Some(warnings).filter(|it| !it.is_empty())];
        let before = self.shown.replace(texts.clone());
        for (at, (key, text)) in [map::UNPROVEN, KEY].into_iter().zip(texts).enumerate() {
            if before.as_ref().and_then(|it| it.get(at)) == Some(&text) {
                continue;
            }
            let set = move |daemon: &mut client::Connection| -> Result<(), Error> {
                match text {
                    Some(text) => daemon.map_set(map::Map::Keys, key, map::Value::text(&text)),
                    None => daemon.map_delete(map::Map::Keys, key),
                }
            };
            // An error means that the key is absent already, or that the daemon has ended.
            let _ = self.daemon.ask(set).await;
        }
    }
}
