//! Health checks of running services, and local recovery: restarts a failed subtree, or gives up a
//! non-critical one, without a failover of the whole service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::job::{Answer, JobAction};
use super::{Checked, Failure, Outcome, Runner};
use crate::delta::Delta;
use crate::order::{Failed, Layout, Sequence};
use crate::plan::{FailureScope, Role, Service};
use crate::schedule::Watch;

/// Interval for truncating the output files of services.
const TIDY_INTERVAL: Duration = Duration::from_secs(5);

impl Runner {
    /// Runs the health checks of a service that are due. Recovers failed resources as far as the
    /// configuration allows it. All other failures are left to the service manager, which can
    /// restart or relocate the service.
    pub async fn check(&self, service: &Service) -> Checked {
        let layout = Layout::new(&service.root);
        self.finish_stops(&service.name, &layout).await;
        let now = self.now();
        self.tidy_outputs(now);
        let due = {
            let mut memory = self.memory();
            let new = || Watch::new(&layout, now);
            memory.watches.entry(service.name.clone()).or_insert_with(new).due(&layout, now)
        };
        let interval = |place: usize, depth| {
            let actions = &layout.resource(place).actions;
            let action = actions.iter().find(|it| it.name == "status" && it.depth == depth);
            action.map_or(Duration::from_secs(1), |action| action.interval)
        };
        let which = due.into_iter().map(|(place, depth)| (place, depth, interval(place, depth)));
        let mut repaired = Vec::new();
        let mut handled = BTreeSet::new();
        let mut outcome = Outcome::Done;
        let answers = self.ask_these(&layout, which.collect()).await;
        self.note_repairs(&service.name, &layout, &answers);
        let unanswered = self.unanswered(service, &layout, &answers);
        for (place, answer) in answers {
            let reason = match answer {
                Answer::Done | Answer::Unknown(_) => continue,
                Answer::Stopped => "it does not run any more".to_owned(),
                Answer::Absent(reason) | Answer::Failed(reason) => reason,
            };
            if handled.contains(&place)
                || self.is_given_up(&service.name, &layout, place)
                || self.passes(service, &layout, place, &reason).await
            {
                continue;
            }
            let resource = layout.resource(place).id();
            let failure = Failure { resource, reason };
            match self.mend(service, &layout, place, &failure.reason).await {
                Some((part, mended)) if mended.is_good() => handled.extend(layout.subtree(part)),
                Some((_, failed)) => outcome = failed,
                None => {
                    let Failure { resource, reason } = failure.clone();
                    outcome = Outcome::Failed { resource, reason, stop_first: true };
                }
            }
            repaired.push(failure);
            if !outcome.is_good() {
                break;
            }
        }
        let memory = self.memory();
        let Some(watch) = memory.watches.get(&service.name) else {
            return Checked { outcome, repaired, unanswered, next: Duration::ZERO };
        };
        if outcome == Outcome::Done && !watch.without.is_empty() {
            outcome = Outcome::Partial(failures(&watch.without));
        }
        Checked { outcome, repaired, unanswered, next: watch.next(&layout, self.now()) }
    }

    /// Makes the next [`Runner::check`] of a service include all its resources.
    pub fn expire_checks(&self, service: &str) {
        if let Some(watch) = self.memory().watches.get_mut(service) {
            watch.expire();
        }
    }

    /// Records checks without a result. Returns all resources whose last check had none.
    fn unanswered(
        &self,
        service: &Service,
        layout: &Layout<'_>,
        answers: &[(usize, Answer)],
    ) -> Vec<Failure> {
        let mut memory = self.memory();
        let Some(watch) = memory.watches.get_mut(&service.name) else { return Vec::new() };
        for (place, answer) in answers {
            let id = layout.resource(*place).id();
            if let Answer::Unknown(reason) = answer {
                watch.unanswered.insert(id, reason.clone());
            } else {
                watch.unanswered.remove(&id);
            }
        }
        failures(&watch.unanswered)
    }

    /// Truncates the output of services, which is stored in memory (tmpfs).
    fn tidy_outputs(&self, now: Duration) {
        let mut memory = self.memory();
        if now >= memory.tidied + TIDY_INTERVAL {
            memory.tidied = now;
            agents::tidy_outputs(&self.host.outputs());
        }
    }

    /// Whether a failure needs no further action, because the configuration tolerates it or the
    /// agent has recovered the resource.
    async fn passes(
        &self,
        service: &Service,
        layout: &Layout<'_>,
        place: usize,
        reason: &str,
    ) -> bool {
        let resource = layout.resource(place);
        let id = resource.id();
        let now = self.now();
        let ignored = |watch: &mut Watch| watch.ignores(&id, resource.patience, now);
        if self.memory().watches.get_mut(&service.name).is_some_and(ignored) {
            (self.log)(&format!("{id} failed, which is ignored for now: {reason}"));
            return true;
        }
        if !resource.actions.iter().any(|action| action.name == "recover") {
            return false;
        }
        let job = self.job(resource, JobAction::Other("recover"));
        let recovered = job.run().await == Answer::Done;
        if recovered {
            (self.log)(&format!("{id} failed and has recovered: {reason}"));
        }
        recovered
    }

    /// Notes what an operator may have done during a freeze: a promotion, or the rest of a restart.
    fn note_repairs(&self, service: &str, layout: &Layout<'_>, answers: &[(usize, Answer)]) {
        // A change of its instance may have stopped a primary during the checks.
        let is_stopped = !self.memory().watches.contains_key(service);
        if is_stopped || answers.iter().any(|(_, answer)| *answer != Answer::Done) {
            return;
        }
        for resource in answers.iter().map(|(place, _)| layout.resource(*place)) {
            if resource.role == Role::Primary {
                self.set_ran(service, &resource.id(), true);
            }
            if let Some(watch) = self.memory().watches.get_mut(service) {
                watch.restarting.take_if(|root| *root == resource.id());
            }
        }
    }

    fn replace_restarting(&self, service: &str, root: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.memory().watches.get_mut(service)?.restarting, root)
    }

    /// Adds a restart that the change has interrupted. Otherwise the change could start a child
    /// without its parent.
    pub(super) fn resume_restart(
        &self,
        service: &str,
        old: &Layout<'_>,
        new: &Layout<'_>,
        delta: &mut Delta,
    ) {
        let Some(id) = self.replace_restarting(service, None) else { return };
        let subtree = |layout: &Layout<'_>| {
            let root = (0..layout.count()).find(|it| layout.resource(*it).id() == id);
            root.map(|it| layout.subtree(it)).unwrap_or_default()
        };
        delta.stop.extend(subtree(old));
        delta.start_too(new, &subtree(new));
    }

    /// Recovers the smallest independent subtree that contains the failed resource. Returns the
    /// root of that subtree and the result, or `None` if there is no such subtree.
    async fn mend(
        &self,
        service: &Service,
        layout: &Layout<'_>,
        place: usize,
        reason: &str,
    ) -> Option<(usize, Outcome)> {
        for part in layout.lineage(place) {
            let id = layout.resource(part).id();
            let which = layout.subtree(part);
            let outcome = match layout.resource(part).stake {
                FailureScope::Service => continue,
                FailureScope::Subtree(bound) => {
                    let now = self.now();
                    let may = |watch: &mut Watch| watch.restarts(&id, bound, now);
                    if !self.memory().watches.get_mut(&service.name).is_some_and(may) {
                        (self.log)(&format!("{id} has reached its restart limit"));
                        continue;
                    }
                    (self.log)(&format!("restarting {id} without the rest of the service"));
                    let restart = Sequence::restart(layout, &which);
                    self.replace_restarting(&service.name, Some(id));
                    let outcome = self.start_some(&service.name, layout, &which, restart).await;
                    self.replace_restarting(&service.name, None);
                    outcome
                }
                FailureScope::Spare => {
                    let failed = Failed { place, reason: reason.to_owned() };
                    self.give_up(&service.name, layout, &[failed], &BTreeSet::new()).await;
                    Outcome::Done
                }
            };
            return Some((part, outcome));
        }
        None
    }
}

fn failures(reasons: &BTreeMap<String, String>) -> Vec<Failure> {
    reasons.clone().into_iter().map(|(resource, reason)| Failure { resource, reason }).collect()
}
