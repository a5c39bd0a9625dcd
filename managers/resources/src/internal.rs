//! Items for the other crates of this project. They may change in any release.

use std::collections::BTreeMap;
use std::time::Duration;

pub use crate::check::{Check, CheckResult, checks_of};
pub use crate::runner::shared::{Primary, Shared, Vetoes};
use crate::{Outcome, Runner, Service};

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

/// The non-critical resources that were given up, as `type:name`, by service.
#[must_use]
pub fn given_up(runner: &Runner) -> BTreeMap<String, Vec<String>> {
    runner.given_up()
}
