//! Floating addresses, which a hosting provider moves after a call of its API.
//!
//! The owner of a service runs its command `claim`, and then polls with `claimed`. It claims again
//! if that fails, because a call of the previous owner can arrive late. A failure never restarts or
//! moves the service: every node depends on the same API. This module has the rule, with a backoff
//! for rate limits, and [`crate::runner`] runs the commands.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plan::Service;

/// Time between two polls while the address is ours.
const INTERVAL: Duration = Duration::from_secs(5);

/// Time for the first claim to take effect. Providers move an address asynchronously.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Limits of the backoff.
const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(30);

/// The commands that move the address of a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Provider {
    pub(crate) claim: String,
    pub(crate) claimed: String,
    /// Name of the service, without its type.
    pub(crate) service: String,
    /// The addresses of the service, without prefix lengths. Some providers need none on the host.
    pub(crate) addresses: Vec<String>,
    /// Names of the leases of the service.
    pub(crate) leases: BTreeSet<String>,
}

/// A service has only one of the two commands; this is the other one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("it has no command {0}: one moves the address, and the other one confirms that")]
pub struct MissingCommand(&'static str);

impl Provider {
    /// `None` if the service has neither command.
    #[must_use]
    pub fn of(service: &Service) -> Option<Result<Self, MissingCommand>> {
        let root = &service.root;
        let line = |name| root.attributes.get(name).filter(|it| !it.trim().is_empty());
        let (claim, claimed) = match (line("claim"), line("claimed")) {
            (None, None) => return None,
            (None, Some(_)) => return Some(Err(MissingCommand("claim"))),
            (Some(_), None) => return Some(Err(MissingCommand("claimed"))),
            (Some(claim), Some(claimed)) => (claim.to_owned(), claimed.to_owned()),
        };
        let addresses = root.all().into_iter().filter(|it| it.kind == "ip");
        let addresses = addresses.filter_map(|it| Some(it.name.split('/').next()?.to_owned()));
        Some(Ok(Self {
            claim,
            claimed,
            service: root.name.clone(),
            addresses: addresses.collect(),
            leases: service.leases(),
        }))
    }
}

/// Whether the provider sends the traffic of a service to its owner.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Routing {
    /// The first claim may still take effect.
    Claiming,
    Confirmed,
    /// The last answer was a confirmation, and there is none now, for this reason.
    Unconfirmed(String),
    /// The address is elsewhere, or was never confirmed here.
    Missing(String),
}

impl fmt::Display for Routing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claiming => f.write_str("the address is being claimed"),
            Self::Confirmed => f.write_str("the address is confirmed"),
            Self::Unconfirmed(why) | Self::Missing(why) => f.write_str(why),
        }
    }
}

/// The result of `claimed`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Reply {
    Ours,
    Elsewhere,
    /// How the command has failed.
    None(String),
}

/// Decides when the owner claims and polls. Times count from the start of the service.
#[derive(Default)]
pub(crate) struct Schedule {
    /// Whether the last answer was [`Reply::Ours`]; `None` before the first of those.
    is_ours: Option<bool>,
    /// Numbers of polls and claims since the last confirmation.
    polls: u32,
    claims: u32,
    /// Earliest time of the next claim.
    claim_at: Duration,
    /// How the last claim has failed.
    failure: Option<String>,
}

fn backoff(first: Duration, attempts: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(attempts)).min(MAX_DELAY)
}

impl Schedule {
    /// Whether to claim now: at the start, or right after a poll.
    pub(crate) fn is_claim_due(&self, now: Duration) -> bool {
        (self.is_ours.is_none() || self.polls > 0) && now >= self.claim_at
    }

    /// Records the end of a claim. One that has succeeded gets time to take effect.
    pub(crate) fn on_claim(&mut self, now: Duration, result: Result<(), String>) {
        let first = if result.is_ok() { INTERVAL } else { MIN_DELAY };
        self.claim_at = now + backoff(first, self.claims);
        self.claims = self.claims.saturating_add(1);
        self.failure = result.err();
    }

    /// Records the end of a poll. Returns the state, and the delay before the next poll.
    pub(crate) fn on_reply(&mut self, now: Duration, reply: Reply) -> (Routing, Duration) {
        let (why, max_delay) = match reply {
            Reply::Ours => {
                *self = Self { is_ours: Some(true), ..Self::default() };
                return (Routing::Confirmed, INTERVAL);
            }
            Reply::Elsewhere => {
                self.is_ours = self.is_ours.map(|_| false);
                ("claimed reports that the address is elsewhere".to_owned(), INTERVAL)
            }
            Reply::None(how) => (format!("claimed {how}"), MAX_DELAY),
        };
        let delay = backoff(MIN_DELAY, self.polls).min(max_delay);
        self.polls = self.polls.saturating_add(1);
        let why = self.failure.iter().fold(why, |why, how| format!("{why}, and claim {how}"));
        match self.is_ours {
            None if now < SETTLE_TIME => {
                (Routing::Claiming, delay.min(SETTLE_TIME.saturating_sub(now)))
            }
            None | Some(false) => (Routing::Missing(why), delay),
            Some(true) => (Routing::Unconfirmed(why), delay),
        }
    }
}

#[cfg(test)]
mod tests;
