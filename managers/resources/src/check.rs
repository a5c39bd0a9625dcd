//! Health checks as resources: an HTTP request, a TCP connection, a ping of a gateway, or a
//! command.
//!
//! A check has no start and no stop, and says nothing about whether a resource still runs. So
//! starts, stops and probes skip it, and the service manager runs it separately. An attempt that
//! exceeds its timeout has failed. One that this host could not make has no result, as after a
//! failed name lookup. The lookup is no part of the timeout.

mod attempt;

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::RangeInclusive;
use std::time::Duration;

use agents::metadata::span;
use tokio::time::{Instant, sleep_until};

pub(crate) use self::attempt::missing_program;
use crate::backend::{Attributes, ResourceBackend};
use crate::plan::{Resource, Service};

/// Limits of the interval and the timeout.
const MIN_TIME: Duration = Duration::from_millis(100);
const MAX_TIME: Duration = Duration::from_secs(86_400);

/// Number of failures that one attempt counts as, if it gets no answer from a suspended server.
const SUSPENDED_WEIGHT: u32 = 3;

/// A valid health check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    target: Target,
    /// Time from the start of one attempt to that of the next.
    interval: Duration,
    timeout: Duration,
    /// Number of failed attempts in a row after which the check fails.
    failures: u32,
    /// Time in which failed attempts do not count, unless one has passed.
    grace: Duration,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Target {
    Http { url: String, statuses: Vec<RangeInclusive<u16>>, text: String },
    Tcp { address: String, text: String },
    Gateway(String),
    Command(String),
}

/// Result of a check, or of one attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CheckResult {
    Passed,
    Failed(String),
    /// The attempt has failed, because there was no answer within this time.
    Overdue(Duration),
    /// The check has failed during the grace time after the start, with this reason.
    InGrace(String),
    /// The check could not be made, for this reason.
    Unknown(String),
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("it passes"),
            Self::Overdue(timeout) => write!(f, "no answer within {} s", timeout.as_secs_f64()),
            Self::Failed(why) | Self::InGrace(why) | Self::Unknown(why) => f.write_str(why),
        }
    }
}

/// An attribute of a check that is missing, or has this invalid value.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidCheck {
    #[error("its {0} is not given in cluster.conf")]
    Missing(&'static str),
    #[error("{name} {text:?} is not a time from {min:?} to 1d")]
    Time { name: &'static str, text: String, min: Duration },
    #[error("failures {0:?} is not a number above 0")]
    Failures(String),
    /// The value is left out, because it may contain a password.
    #[error("its url is not of the form http://HOST/PATH")]
    Url,
    #[error("status {0:?} is not a list like 200,300-399")]
    Status(String),
    #[error("address {0:?} is not HOST:PORT")]
    Endpoint(String),
    #[error("address {0:?} is not an IP address")]
    Address(String),
}

/// The health checks of a service, each with its `type:name`. An invalid one is its error.
#[must_use]
pub fn checks_of(service: &Service) -> Vec<(String, Result<Check, InvalidCheck>)> {
    let all = service.root.all().into_iter();
    all.filter_map(|it| Some((it.id(), Check::of(it)?))).collect()
}

impl Check {
    /// Parses a resource; `None` if it is no check.
    pub(crate) fn of(resource: &Resource) -> Option<Result<Self, InvalidCheck>> {
        // A custom agent with the same name takes precedence.
        let is_check = confdb::resources::checks::is_check(&resource.kind)
            && resource.means == ResourceBackend::Nothing;
        is_check.then(|| Self::parse(&resource.kind, &resource.attributes))
    }

    fn parse(kind: &str, given: &Attributes) -> Result<Self, InvalidCheck> {
        let time = |name: &'static str, min: Duration| {
            let text = given.get(name).unwrap_or("0");
            let time = span(text).filter(|it| (min..=MAX_TIME).contains(it));
            time.ok_or_else(|| InvalidCheck::Time { name, text: text.to_owned(), min })
        };
        let text = given.get("failures").unwrap_or_default();
        let failures = text.parse().ok().filter(|count| *count > 0);
        Ok(Self {
            target: Target::parse(kind, given)?,
            interval: time("interval", MIN_TIME)?,
            timeout: time("timeout", MIN_TIME)?,
            failures: failures.ok_or_else(|| InvalidCheck::Failures(text.to_owned()))?,
            grace: time("grace", Duration::ZERO)?,
        })
    }

    /// Whether this tests the node instead of the service, so that every node can run it.
    #[must_use]
    pub const fn is_gateway(&self) -> bool {
        matches!(self.target, Target::Gateway(_))
    }

    /// Runs the check forever, and reports its result after each attempt. That is `None` while the
    /// attempts are too few. `is_suspended` tells whether a signal has suspended the server.
    pub async fn watch<F: Future<Output = bool>>(
        &self,
        is_suspended: impl Fn() -> F,
        mut report: impl FnMut(Option<CheckResult>),
    ) {
        let (began, mut counter) = (Instant::now(), Counter::default());
        loop {
            let at = Instant::now();
            let attempt = self.attempt().await;
            let is_overdue = matches!(attempt, CheckResult::Overdue(_)) && !self.is_gateway();
            if is_overdue && is_suspended().await {
                for _ in 1..SUSPENDED_WEIGHT {
                    counter.count(self, at - began, attempt.clone());
                }
            }
            report(counter.count(self, at - began, attempt));
            sleep_until(at + self.interval).await;
        }
    }
}

/// Turns attempts into results.
#[derive(Default)]
struct Counter {
    has_passed: bool,
    /// Number of failed attempts in a row.
    failed: u32,
    /// Number of failed attempts in a row during the grace time.
    excused: u32,
    /// Age from which a gateway that has failed may pass again. By then all nodes have noticed its
    /// return, so that the first one does not attract the service.
    stable_at: Duration,
}

impl Counter {
    /// Counts an attempt at the time `age` after the first one.
    fn count(&mut self, check: &Check, age: Duration, attempt: CheckResult) -> Option<CheckResult> {
        match attempt {
            CheckResult::Passed if age < self.stable_at => {
                self.failed = 0;
                return None;
            }
            CheckResult::Passed => (self.has_passed, self.failed, self.excused) = (true, 0, 0),
            CheckResult::Unknown(_) => (self.failed, self.excused) = (0, 0),
            CheckResult::Failed(_) | CheckResult::Overdue(_) | CheckResult::InGrace(_) => {
                let is_excused = !self.has_passed && age < check.grace;
                let count = if is_excused { &mut self.excused } else { &mut self.failed };
                *count = count.saturating_add(1);
                if self.failed < check.failures {
                    let fails = self.excused.saturating_add(self.failed) >= check.failures;
                    return fails.then(|| CheckResult::InGrace(attempt.to_string()));
                }
            }
        }
        if self.failed >= check.failures && check.is_gateway() {
            self.stable_at = age + 2 * (check.interval + check.timeout);
        }
        Some(attempt)
    }
}

impl Target {
    fn parse(kind: &str, given: &Attributes) -> Result<Self, InvalidCheck> {
        let required = |name: &'static str| given.get(name).ok_or(InvalidCheck::Missing(name));
        let text = given.get("text").unwrap_or_default().to_owned();
        match kind {
            "check_http" => {
                let (url, list) = (required("url")?, required("status")?);
                let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
                let is_odd = |letter: char| letter.is_whitespace() || letter.is_control();
                if rest.is_none_or(|it| it.is_empty() || it.starts_with('/') || it.contains(is_odd))
                {
                    return Err(InvalidCheck::Url);
                }
                let statuses = list.split(',').map(status_range).collect::<Option<_>>();
                let statuses = statuses.ok_or_else(|| InvalidCheck::Status(list.to_owned()))?;
                Ok(Self::Http { url: url.to_owned(), statuses, text })
            }
            "check_tcp" => {
                let address = required("address")?;
                let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
                let parts = address.rsplit_once(':');
                if !parts.is_some_and(|(host, port)| !host.is_empty() && is_port(port)) {
                    return Err(InvalidCheck::Endpoint(address.to_owned()));
                }
                Ok(Self::Tcp { address: address.to_owned(), text })
            }
            "check_gateway" => {
                let address = required("address")?;
                if !is_gateway_address(address) {
                    return Err(InvalidCheck::Address(address.to_owned()));
                }
                Ok(Self::Gateway(address.to_owned()))
            }
            _ => Ok(Self::Command(required("command")?.to_owned())),
        }
    }
}

/// Whether this is an IP address, or one of IPv6 with its interface: `fe80::1%eth0`.
fn is_gateway_address(text: &str) -> bool {
    let Some((address, interface)) = text.split_once('%') else {
        return text.parse::<IpAddr>().is_ok();
    };
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    address.parse::<Ipv6Addr>().is_ok() && !interface.is_empty() && interface.chars().all(is_plain)
}

/// Parses `200` or `200-299`.
fn status_range(text: &str) -> Option<RangeInclusive<u16>> {
    let status = |text: &str| text.trim().parse::<u16>().ok().filter(|it| (100..600).contains(it));
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(status(first)?..=status(last)?).filter(|range| !range.is_empty())
}

#[cfg(test)]
mod tests;
