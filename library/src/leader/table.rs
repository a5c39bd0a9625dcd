//! The replicated table of leases, and the rule for when a lease may be taken. There is no I/O.
//!
//! # Exclusion
//!
//! The table has no clock. Each grant and each renewal gives the lease a new version. The holder
//! counts the duration from the moment **before it submitted** that command. A candidate counts
//! 110 % of it from the moment **after it saw** the version, and its command takes effect only if
//! the version is still the same. So the lease has ended by the holder's own clock before anybody
//! else can have it, if the rates of two clocks differ by less than 10 %. Delays, pauses and false
//! suspicions of the membership protocol only shorten the time that the holder may use.
//!
//! # Lost state
//!
//! After a loss, the table may lack a lease that is still running. With a disk that needs a
//! recovery, and in memory it does not. No lease from before a loss is renewed
//! after it. So candidates wait for their own lease duration, also if the name is free. The first
//! start looks like such a loss. A longer lease of a voter is safe, too: embedded voters all take
//! part in the new start, and [`super::absence`] covers those among daemons.
//!
//! # Tokens
//!
//! Tokens are a counter in the table. A loss raises it to the number of the epoch, which is at
//! least the Unix time in microseconds. Between two losses with a grant lies at least one lease, so
//! tokens also rise then, if the wall clocks differ by less than that and are never set back.

mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::replica::decode;
use crate::replication::Stored;
use crate::replication::wire::Ballot;
use crate::{Error, Holder, Machine};

/// A record is a lease under its text, padded beyond the limit for applications.
const RECORD_WIDTH: usize = super::MAX_NAME + 1;

fn padded(record: &str) -> String {
    // The last release takes every record of exactly this width for the name of a group.
    let width = if record.contains('/') { RECORD_WIDTH } else { RECORD_WIDTH + 1 };
    "/".repeat(width.saturating_sub(record.len()).max(1)) + record
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    leases: BTreeMap<String, Lease>,
    last_token: u64,
    /// Identifies the last loss.
    loss: u64,
    /// A candidate has waited this long after the last loss, so the others need not.
    waited: Duration,
    #[serde(skip)]
    local: Local,
}

/// Observations of this replica. They are not replicated, and start again after a snapshot.
#[derive(Clone, Debug, Default)]
struct Local {
    /// Since when this replica has had the table, with its last loss.
    since: Option<Duration>,
    /// Since when it has had the version of each lease that has changed after that.
    versions: BTreeMap<String, Duration>,
    /// Names whose version is newer than the last [`Table::stamp`].
    changed: BTreeSet<String>,
    /// The claim of the command that has granted each lease.
    claims: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Lease {
    node: u32,
    token: u64,
    renewals: u64,
    duration: Duration,
}

/// A lease that has keys in a map. Later leases under one name compare as greater.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) name: String,
    pub(crate) token: u64,
    pub(crate) duration: Duration,
}

/// The time from which a lease has ended, if it had this version `since` then.
fn expiry(since: Duration, duration: Duration) -> Duration {
    since + duration + duration / 10
}

/// The state of a name as a candidate has seen it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Version {
    loss: u64,
    lease: Option<Lease>,
}

impl Version {
    pub(super) const fn loss(&self) -> u64 {
        self.loss
    }

    pub(super) const fn is_held(&self) -> bool {
        self.lease.is_some()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Acquire {
        name: String,
        node: u32,
        duration: Duration,
        seen: Version,
        /// A random number by which the candidate finds a grant whose reply is lost.
        #[serde(default)]
        claim: u64,
    },
    Renew {
        name: String,
        token: u64,
    },
    Release {
        name: String,
        token: u64,
    },
}

impl Table {
    pub(crate) fn after_loss(&mut self, epoch: Ballot) {
        (self.loss, self.waited, self.local.since) = (epoch.nonce, Duration::ZERO, None);
        self.last_token = self.last_token.max(epoch.number);
    }

    /// Records the time for all changes so far. The clock must be read after they were applied.
    pub(crate) fn stamp(&mut self, now: Duration) {
        let Local { since, versions, changed, .. } = &mut self.local;
        since.get_or_insert(now);
        versions.extend(std::mem::take(changed).into_iter().map(|name| (name, now)));
    }

    pub(super) fn granted_to(&self, name: &str, claim: u64) -> Option<u64> {
        let is_own = self.local.claims.get(name) == Some(&claim);
        self.leases.get(name).filter(|_| is_own).map(|lease| lease.token)
    }

    pub(super) const fn loss(&self) -> u64 {
        self.loss
    }

    /// The end of a wait for unknown leases of this duration; `None` after the first grant since
    /// the last loss, whose candidate has waited.
    pub(super) fn first_grant_at(&self, duration: Duration, now: Duration) -> Option<Duration> {
        self.waited.is_zero().then(|| expiry(self.local.since.unwrap_or(now), duration))
    }

    pub(crate) const fn has_loss_since(&self, version: Version) -> bool {
        self.loss != version.loss
    }

    pub(crate) fn holder(&self, name: &str) -> Option<Holder> {
        let lease = self.leases.get(name).filter(|lease| !lease.duration.is_zero())?;
        Some(Holder { node: lease.node, token: lease.token })
    }

    /// Whether a lease can no longer be valid. This replica must be past its grant.
    pub(crate) fn has_ended(&self, owner: &Owner, now: Duration) -> bool {
        let is_held = self.leases.get(&owner.name).is_some_and(|it| it.token == owner.token);
        let has_waited = self.local.since.is_some_and(|at| now >= expiry(at, owner.duration));
        !is_held && self.has_started() && (self.waited >= owner.duration || has_waited)
    }

    /// The leases of applications that have expired by `now`, and the next expiry of another one.
    pub(crate) fn expired(&self, now: Duration) -> (Vec<(String, Version)>, Option<Duration>) {
        let (mut expired, mut next) = (Vec::new(), None::<Duration>);
        for (name, lease) in self.leases.iter().filter(|(name, _)| name.len() < RECORD_WIDTH) {
            match self.observe(name, lease.duration) {
                Some((seen, at)) if at <= now => expired.push((name.clone(), seen)),
                Some((_, at)) => next = Some(next.map_or(at, |next| next.min(at))),
                None => {}
            }
        }
        (expired, next)
    }

    /// Returns the version of a name, and the time from which a candidate may replace it. Returns
    /// `None` before the table has started, and until the next [`Table::stamp`].
    pub(crate) fn observe(&self, name: &str, duration: Duration) -> Option<(Version, Duration)> {
        let is_known = self.has_started() && !self.local.changed.contains(name);
        let (since, version) = (self.local.since.filter(|_| is_known)?, self.version(name));
        let is_settled = self.waited >= duration;
        let unknown = if is_settled { Duration::ZERO } else { expiry(since, duration) };
        let seen = self.local.versions.get(name).map_or(since, |seen| since.max(*seen));
        let known = version.lease.map_or(Duration::ZERO, |lease| expiry(seen, lease.duration));
        Some((version, known.max(unknown)))
    }

    /// When this replica has applied the last grant or renewal of a lease. Returns `None` if that
    /// was not after its last snapshot and the last loss.
    pub(super) fn renewed_at(&self, name: &str) -> Option<Duration> {
        self.local.versions.get(name).copied().filter(|at| Some(*at) > self.local.since)
    }

    const fn has_started(&self) -> bool {
        self.loss != 0
    }

    /// The records of the [catalog](crate::catalog).
    pub(crate) fn records(&self) -> BTreeSet<String> {
        let names = self.leases.range("/".to_owned().."0".to_owned()).map(|(name, _)| name);
        let records = names.filter(|name| name.len() >= RECORD_WIDTH);
        records.map(|name| name.trim_start_matches('/').to_owned()).collect()
    }

    pub(crate) fn has_record(&self, record: &str) -> bool {
        self.leases.contains_key(&padded(record))
    }

    /// Of two records, the one with the lower token was added first.
    pub(crate) fn record_token(&self, record: &str) -> Option<u64> {
        self.leases.get(&padded(record)).map(|lease| lease.token)
    }

    pub(crate) fn add_record(&self, record: &str, node: u32) -> Command {
        let name = padded(record);
        let seen = Version { loss: self.loss, lease: None };
        Command::Acquire { name, node, duration: Duration::ZERO, seen, claim: 0 }
    }

    pub(crate) fn remove_record(&self, record: &str) -> Option<Command> {
        let name = padded(record);
        Some(Command::Release { token: self.leases.get(&name)?.token, name })
    }

    pub(crate) const fn last_token(&self) -> u64 {
        self.last_token
    }

    /// The stored table after the entries up to index `last`.
    pub(crate) fn replay(stored: &Stored, last: u64) -> Result<Self, Error> {
        let (mut table, base): (Self, _) = match &stored.snapshot {
            Some(snapshot) => (decode("a snapshot", &snapshot.state)?, snapshot.position.index),
            None => (Self::default(), 0),
        };
        for (_, entry) in (base + 1..=last).zip(&stored.entries) {
            if entry.after_loss {
                table.after_loss(entry.epoch);
            }
            if let Some(command) = entry.request.as_ref().and_then(|it| it.command.as_ref()) {
                table.apply(decode("a command", command)?);
            }
        }
        Ok(table)
    }

    /// The table of a recovered cluster with these groups.
    pub(crate) fn restored(last_token: u64, groups: &[String]) -> Self {
        let mut table = Self::default();
        for group in groups {
            table.apply(table.add_record(group, 0));
        }
        Self { last_token, ..table }
    }

    fn version(&self, name: &str) -> Version {
        Version { loss: self.loss, lease: self.leases.get(name).copied() }
    }
}

impl Machine for Table {
    type Command = Command;
    /// The token, if the command has taken effect.
    type Reply = Option<u64>;

    fn apply(&mut self, command: Command) -> Option<u64> {
        match command {
            Command::Acquire { name, node, duration, seen, claim } => {
                if seen != self.version(&name) {
                    return None;
                }
                self.waited = self.waited.max(duration);
                self.last_token += 1;
                let token = self.last_token;
                self.local.changed.insert(name.clone());
                self.local.claims.insert(name.clone(), claim);
                self.leases.insert(name, Lease { node, token, renewals: 0, duration });
                Some(token)
            }
            Command::Renew { name, token } => {
                let lease = self.leases.get_mut(&name).filter(|lease| lease.token == token)?;
                lease.renewals += 1;
                self.local.changed.insert(name);
                Some(token)
            }
            Command::Release { name, token } => {
                self.leases.get(&name).filter(|lease| lease.token == token)?;
                self.local.changed.remove(&name);
                self.local.versions.remove(&name);
                self.local.claims.remove(&name);
                self.leases.remove(&name).map(|lease| lease.token)
            }
        }
    }
}

#[cfg(test)]
mod tests;
