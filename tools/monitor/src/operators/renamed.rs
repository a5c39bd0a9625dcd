//! The records of release 0.3.0, which contain an [`Action`]. Its programs still
//! compile, and the successors with a [`Task`] do the work.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::{ActionResult, Entry, Sessions};
use crate::action::Action;
use crate::task::Task;

/// An [`Entry`] with an action.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Record {
    pub number: u64,
    pub at: i64,
    pub client: String,
    pub action: Action,
    pub result: Option<ActionResult>,
}

impl Record {
    pub(crate) fn all<'e>(entries: impl IntoIterator<Item = &'e Entry>) -> Vec<Self> {
        let record = |Entry { number, at, client, action, result }| {
            let Task::Action(action) = action else { return None };
            Some(Self { number, at, client, action, result })
        };
        entries.into_iter().cloned().filter_map(record).collect()
    }

    pub(crate) fn entry(self) -> Entry {
        let Self { number, at, client, action, result } = self;
        Entry { number, at, client, action: action.into(), result }
    }
}

/// [`Sessions`] with records of actions.
#[derive(Debug, Default)]
pub struct Operators {
    sessions: Sessions,
    /// A copy of the entries of `sessions`.
    records: Vec<Record>,
}

impl Operators {
    /// # Errors
    /// See [`Sessions::may_try`].
    pub fn may_try(&mut self, client: &str, now: Instant) -> Result<(), Duration> {
        self.sessions.may_try(None, client, now)
    }

    pub fn wrong_password(&mut self, client: &str, now: Instant) {
        self.sessions.wrong_password(None, client, now);
    }

    pub fn log_in(&mut self, token: String, client: &str, now: Instant) {
        self.sessions.log_in(token, client, now);
    }

    pub fn log_out(&mut self, token: &str) -> bool {
        self.sessions.log_out(token)
    }

    pub fn log_all_out(&mut self) {
        self.sessions.log_all_out();
    }

    #[must_use]
    pub fn remaining(&self, token: &str, now: Instant) -> Option<Duration> {
        self.sessions.remaining(token, now)
    }

    /// # Errors
    /// See [`Sessions::begin`].
    pub fn begin(&mut self, token: &str, record: Record, now: Instant) -> Result<u64, String> {
        let number = self.sessions.begin(token, record.entry(), now)?;
        self.records = Record::all(self.sessions.records());
        Ok(number)
    }

    pub fn end(&mut self, number: u64, result: ActionResult) {
        self.sessions.end(number, result);
        self.records = Record::all(self.sessions.records());
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter()
    }
}
