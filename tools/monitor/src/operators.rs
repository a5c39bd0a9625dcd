//! Sessions of operators, the limit for wrong passwords, and the list of actions. Callers pass the
//! time.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::action::Action;

/// A session ends after this time without an action.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(3600);

/// Maximum number of sessions. A further one ends the oldest.
pub(crate) const MAX_SESSIONS: usize = 16;

/// Maximum number of actions that run at the same time.
pub(crate) const MAX_RUNNING: usize = 8;

/// Number of actions that are listed.
const MAX_RECORDS: usize = 20;

/// Wrong passwords within [`WINDOW`] of all clients that come through one local user, such as the
/// user of a proxy or of an SSH tunnel. After that, they wait until the oldest one is over.
pub(crate) const MAX_FAILURES: usize = 30;

/// The same limit for all requests of one caller of the action service. The web server reports the
/// local user truthfully, but any other caller can invent users.
const MAX_CALLER_FAILURES: usize = 4 * MAX_FAILURES;

/// Precedes the local user in the name of a client.
const USER_MARK: &str = " via user ";

const WINDOW: Duration = Duration::from_secs(600);

/// Longest delay after a wrong password. One client alone does not reach [`MAX_FAILURES`].
const MAX_DELAY: Duration = Duration::from_secs(300);

/// The name of a client with this address whose connection belongs to a local user.
pub(crate) fn client_of_user(address: &str, user: Option<u32>) -> String {
    user.map_or_else(|| address.to_owned(), |user| format!("{address}{USER_MARK}{user}"))
}

/// Origin of a wrong password.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Source {
    /// User id of the process that has called the action service.
    caller: Option<u32>,
    client: String,
}

impl Source {
    fn user(&self) -> Option<&str> {
        self.client.rsplit_once(USER_MARK).map(|(_, user)| user)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Session {
    client: String,
    ends: Instant,
}

/// An action and its result.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// Set by [`Sessions::begin`].
    pub number: u64,
    /// Id of the question that the operator has confirmed.
    pub question: i64,
    /// Unix time of the result, or of the begin while it runs.
    pub at: i64,
    /// Address of the operator.
    pub client: String,
    pub action: Action,
    /// `None` while it runs.
    pub result: Option<ActionResult>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActionResult {
    pub success: bool,
    /// Output of the program.
    pub text: String,
}

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    sessions: BTreeMap<String, Session>,
    /// Wrong passwords within [`WINDOW`], oldest first.
    failures: VecDeque<(Instant, Source)>,
    records: VecDeque<Entry>,
    last_number: u64,
}

/// Why an action cannot begin now.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Busy {
    /// The action runs, or its form has arrived before.
    #[error("this has begun already")]
    SameAction,
    #[error("{MAX_RUNNING} actions are running; wait for one of them")]
    TooManyActions,
}

impl Sessions {
    /// Checks whether a client may try a password now. Each calling user has separate limits.
    ///
    /// # Errors
    /// The time that it has to wait.
    pub(crate) fn may_try(
        &mut self,
        caller: Option<u32>,
        client: &str,
        now: Instant,
    ) -> Result<(), Duration> {
        let source = Source { caller, client: client.to_owned() };
        while self.failures.front().is_some_and(|(at, _)| now.duration_since(*at) >= WINDOW) {
            self.failures.pop_front();
        }
        let mut own = self.failures.iter().filter(|(_, from)| *from == source);
        let count = u32::try_from(own.clone().count()).unwrap_or(u32::MAX);
        let delay = Duration::from_secs(1_u64.checked_shl(count).unwrap_or(u64::MAX) / 2);
        let own = own.next_back().map(|(at, _)| *at + delay.min(MAX_DELAY));
        let of_caller = self.failures.iter().filter(|(_, from)| from.caller == caller);
        let of_user = of_caller.clone().filter(|(_, from)| from.user() == source.user());
        let full =
            [of_user.rev().nth(MAX_FAILURES - 1), of_caller.rev().nth(MAX_CALLER_FAILURES - 1)];
        let all = full.into_iter().flatten().map(|(at, _)| *at + WINDOW).max();
        match own.max(all).map(|end| end.saturating_duration_since(now)) {
            Some(wait) if !wait.is_zero() => Err(wait),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn wrong_password(&mut self, caller: Option<u32>, client: &str, now: Instant) {
        self.failures.push_back((now, Source { caller, client: client.to_owned() }));
    }

    /// Opens a session. `token` is its secret.
    pub(crate) fn log_in(&mut self, token: String, client: &str, now: Instant) {
        self.failures.retain(|(_, from)| from.client != client);
        self.sessions.retain(|_, session| session.ends > now);
        if self.sessions.len() >= MAX_SESSIONS {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.ends);
            if let Some(token) = oldest.map(|(token, _)| token.clone()) {
                self.sessions.remove(&token);
            }
        }
        let session = Session { client: client.to_owned(), ends: now + SESSION_TIMEOUT };
        self.sessions.insert(token, session);
    }

    /// Ends a session. Returns whether there was one.
    pub(crate) fn log_out(&mut self, token: &str) -> bool {
        self.sessions.remove(token).is_some()
    }

    /// Ends all sessions.
    pub(crate) fn log_all_out(&mut self) {
        self.sessions.clear();
    }

    /// Remaining time of a session; `None` if it has ended.
    #[must_use]
    pub(crate) fn remaining(&self, token: &str, now: Instant) -> Option<Duration> {
        let ends = self.sessions.get(token)?.ends;
        ends.checked_duration_since(now).filter(|left| !left.is_zero())
    }

    /// Adds the record of an action that begins now, and extends the session. Returns the number of
    /// the record.
    ///
    /// # Errors
    /// The reason why it cannot begin now.
    pub(crate) fn begin(
        &mut self,
        token: &str,
        mut record: Entry,
        now: Instant,
    ) -> Result<u64, Busy> {
        let is_repeated = |other: &Entry| {
            other.action == record.action
                && (other.result.is_none() || other.question == record.question)
        };
        if self.records.iter().any(is_repeated) {
            return Err(Busy::SameAction);
        }
        if self.records.iter().filter(|record| record.result.is_none()).count() >= MAX_RUNNING {
            return Err(Busy::TooManyActions);
        }
        if let Some(session) = self.sessions.get_mut(token) {
            session.ends = now + SESSION_TIMEOUT;
        }
        self.last_number += 1;
        record.number = self.last_number;
        self.records.push_front(record);
        // One that runs stays until it has a result.
        let oldest = self.records.iter().rposition(|record| record.result.is_some());
        if let Some(oldest) = oldest.filter(|_| self.records.len() > MAX_RECORDS) {
            self.records.remove(oldest);
        }
        Ok(self.last_number)
    }

    /// `at` is the Unix time.
    pub(crate) fn end(&mut self, number: u64, result: ActionResult, at: i64) {
        if let Some(record) = self.records.iter_mut().find(|record| record.number == number) {
            (record.result, record.at) = (Some(result), at);
        }
    }

    /// Recent actions, the newest first.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Entry> {
        self.records.iter()
    }
}

#[cfg(test)]
mod tests;
