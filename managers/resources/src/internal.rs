//! Items for the other crates of this project. They may change in any release.

use std::time::Duration;

pub use crate::check::{Check, CheckResult, checks_of};
use crate::order::Layout;
use crate::plan::FailureScope;
pub use crate::runner::shared::{Primary, Shared, Vetoes};
use crate::{Found, Outcome, Runner, Service};

/// The state that the services of a runner share.
#[must_use]
pub fn shared(runner: &Runner) -> &Shared {
    &runner.shared
}

/// Stops a service. `hang` is the timeout of a health check that has got no answer from it.
pub async fn stop(runner: &Runner, service: &Service, hang: Option<Duration>) -> Outcome {
    match hang {
        Some(grace) => runner.stop_hung(service, grace).await,
        None => runner.stop(service).await,
    }
}

/// Makes the next check of a service include all its resources, whatever their intervals are.
pub fn expire_checks(runner: &Runner, service: &str) {
    runner.expire_checks(service);
}

/// Whether the periodic checks can handle the result of a probe without a recovery of the whole
/// service: an agent did not answer, or all failed resources have `__max_failures` or belong to an
/// `__independent_subtree`.
#[must_use]
pub fn is_left_to_checks(service: &Service, found: &Found) -> bool {
    let layout = Layout::new(&service.root);
    let has_failed = |place: &usize| {
        let id = layout.resource(*place).id();
        found.stopped.contains(&id) || found.unsure.iter().any(|it| it.resource == id)
    };
    let is_local = |place: usize| {
        layout.resource(place).patience.most > 0
            || layout.lineage(place).any(|it| layout.resource(it).stake != FailureScope::Service)
    };
    let mut failed = (0..layout.count()).filter(has_failed).peekable();
    let is_partly_up = !found.is_stopped() && failed.peek().is_some();
    !found.unanswered.is_empty() || is_partly_up && failed.all(is_local)
}
