//! Items for the other crates of this project. They may change in any release.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use crate::check::{Check, CheckResult, checks_of};
pub use crate::runner::shared::{Primary, Shared, Vetoes};
use crate::{Applied, Found, Outcome, Role, Runner, Service};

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

/// Like [`Runner::apply`]. Calls `before_starts` when all stops have succeeded.
pub async fn apply(
    runner: &Runner,
    old: &Service,
    new: &Service,
    before_starts: impl FnOnce(),
) -> Applied {
    runner.apply_with(old, new, before_starts).await
}

/// Like [`Runner::probe`], but also checks the resources that were started under the `older`
/// definitions. If one of them runs, the service does not count as stopped.
pub async fn probe(runner: &Runner, service: &Service, older: &[Arc<Service>]) -> Found {
    runner.probe_with(service, older).await
}

/// A definition without the agents of resources that the `configured` one lacks, and that another
/// service has started since.
#[must_use]
pub fn without_passed_on(
    runner: &Runner,
    older: &Service,
    configured: Option<&Service>,
) -> Service {
    runner.without_passed_on(older, configured)
}

/// Whether the runner has promoted a primary or found it running, and has not demoted it since.
#[must_use]
pub fn is_promoted(runner: &Runner, primary: &Service) -> bool {
    let mut promoted = primary.root.all().into_iter().filter(|it| it.role == Role::Primary);
    promoted.all(|it| runner.has_run(&primary.name, &it.id()))
}

/// Records that no resource of this definition runs, whatever its agents report.
pub fn forget(runner: &Runner, service: &Service) {
    runner.forget(service);
}

/// Makes the next check of a service include all its resources, whatever their intervals are.
pub fn expire_checks(runner: &Runner, service: &str) {
    runner.expire_checks(service);
}

/// The non-critical resources that were given up, as `type:name`, by service.
#[must_use]
pub fn given_up(runner: &Runner) -> BTreeMap<String, Vec<String>> {
    runner.given_up()
}
