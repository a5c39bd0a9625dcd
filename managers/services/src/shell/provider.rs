//! Keeps the floating addresses of the services that run here at this node, and reports that to all
//! managers. The tasks follow the replicated state, so they end with the ownership or the quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use resources::{MissingCommand, Provider, Routing};
use runtime::now::Now;
use runtime::outbox::Outbox;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use super::jobs::Jobs;
use crate::machine::Services;
use crate::machine::promotion::Message;
use crate::machine::provider::ProviderReport;
use crate::machine::recovery::HealthReport;

#[derive(Default)]
pub(super) struct Providers {
    configured: BTreeMap<String, Result<Provider, MissingCommand>>,
    /// Version of the configuration.
    version: u64,
    tasks: BTreeMap<String, Task>,
    changed: Arc<Notify>,
    outbox: Outbox<(String, Option<ProviderReport>)>,
}

/// A task starts again if any of this changes.
#[derive(Clone, PartialEq, Eq)]
struct Duty {
    provider: Result<Provider, MissingCommand>,
    generation: u64,
    /// In maintenance mode, an operator may move the address by hand.
    may_claim: bool,
}

/// Runs until it is dropped.
struct Task {
    duty: Duty,
    routing: watch::Receiver<Routing>,
    _handle: JoinSet<()>,
}

impl Task {
    fn start(duty: Duty, jobs: &Jobs, node: String, changed: Arc<Notify>) -> Self {
        let ((sender, routing), mut handle) = (watch::channel(Routing::Claiming), JoinSet::new());
        let (runner, Duty { provider, may_claim, .. }) = (Arc::clone(jobs.runner()), duty.clone());
        let report = move |routing: Routing| {
            if sender.send_replace(routing.clone()) != routing {
                changed.notify_one();
            }
        };
        handle.spawn(async move {
            match provider {
                Ok(provider) => runner.keep_address(&provider, &node, may_claim, report).await,
                Err(why) => report(Routing::Missing(why.to_string())),
            }
        });
        Self { duty, routing, _handle: handle }
    }
}

impl Providers {
    /// Applies the configuration that `jobs` has.
    pub(super) fn configure(&mut self, version: u64, jobs: &Jobs) {
        let all = jobs.definitions().iter();
        let all = all.filter_map(|(name, it)| Some((name.clone(), Provider::of(it)?)));
        (self.version, self.configured) = (version, all.collect());
    }

    pub(super) fn services(&self) -> BTreeSet<String> {
        self.configured.keys().cloned().collect()
    }

    /// Waits until the state of an address changes.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Times at which reports are sent again.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.outbox.deadlines()
    }

    /// Starts and ends tasks, and returns the reports that the state lacks. `state` is `None` while
    /// this node may not act.
    pub(super) fn step(
        &mut self,
        now: Now,
        me: u32,
        state: Option<&Services>,
        jobs: &Jobs,
    ) -> Vec<Message> {
        let mut before = std::mem::take(&mut self.tasks);
        for (name, provider) in &self.configured {
            let Some(state) = state else { break };
            let Some(generation) = state.keeps_address(name, me) else { continue };
            let may_claim = !state.policies().maintenance;
            let duty = Duty { provider: provider.clone(), generation, may_claim };
            let running = before.remove(name).filter(|it| it.duty == duty);
            let start =
                || Task::start(duty, jobs, state.policies().name(me), Arc::clone(&self.changed));
            // A new address comes up first.
            let task = running.or_else(|| (!jobs.is_changing(name)).then(start));
            self.tasks.extend(task.map(|it| (name.clone(), it)));
        }
        // A manager of the last release cannot read the reports.
        let Some(state) = state.filter(|it| it.has_claims()) else {
            self.outbox.clear();
            return Vec::new();
        };
        let mut reported: BTreeMap<&String, &ProviderReport> = state.provider_reports(me).collect();
        let mut needed = Vec::new();
        for (name, Task { duty, routing, .. }) in &self.tasks {
            let (generation, routing) = (duty.generation, routing.borrow().clone());
            let report = ProviderReport { version: self.version, generation, routing };
            if reported.remove(name) != Some(&report) {
                needed.push((name.clone(), Some(report)));
            }
        }
        needed.extend(reported.into_keys().map(|name| (name.clone(), None)));
        self.outbox.on_view(state.present());
        let due = self.outbox.due_by_key(now.elapsed, needed, |it| it.0.clone(), PartialEq::eq);
        let message = |(name, it)| Message::Health(name, HealthReport::Provider(it), now.unix);
        due.into_iter().map(message).collect()
    }
}
