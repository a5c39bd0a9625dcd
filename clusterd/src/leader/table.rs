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
//! If a majority has lost its state, the table continues without asking the application, and may
//! lack a lease that is still running. That lease cannot be renewed without a majority. So after a
//! loss, candidates wait for their own lease duration, also if the name is free. This is why all
//! candidates for a name must use the same duration. The first start looks like such a loss.
//!
//! # Tokens
//!
//! Tokens are a counter in the table. A loss raises it to the number of the epoch, which is at
//! least the Unix time in microseconds. Between two losses with a grant lies at least one lease, so
//! tokens also rise then, if the wall clocks differ by less than that.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::planted::{Bug, planted};
use crate::replication::wire::Ballot;
use crate::{Holder, Machine};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    leases: BTreeMap<String, Lease>,
    last_token: u64,
    /// Identifies the last loss.
    loss: u64,
    /// A candidate has waited this long after the last loss, so the others need not.
    waited: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Lease {
    node: u32,
    token: u64,
    renewals: u64,
    duration: Duration,
}

/// The state of a name as a candidate has seen it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Version {
    loss: u64,
    lease: Option<Lease>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Acquire { name: String, node: u32, duration: Duration, seen: Version },
    Renew { name: String, token: u64 },
    Release { name: String, token: u64 },
}

impl Table {
    pub(crate) fn after_loss(&mut self, epoch: Ballot) {
        (self.loss, self.waited) = (epoch.nonce, Duration::ZERO);
        if !planted(Bug::TokensRestart) {
            self.last_token = self.last_token.max(epoch.number);
        }
    }

    pub(crate) fn holder(&self, name: &str) -> Option<Holder> {
        self.leases.get(name).map(|lease| Holder { node: lease.node, token: lease.token })
    }

    /// Returns the version of a name, and for how long a candidate must have seen it. Returns
    /// `None` before the table has started.
    pub(super) fn observe(&self, name: &str, duration: Duration) -> Option<(Version, Duration)> {
        let version = self.version(name);
        let is_settled = self.waited >= duration || planted(Bug::NoWaitAfterLoss);
        let unknown = if is_settled { Duration::ZERO } else { duration };
        let longest = version.lease.map_or(unknown, |lease| lease.duration.max(unknown));
        (self.loss != 0).then_some((version, longest + longest / 10))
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
            Command::Acquire { name, node, duration, seen } => {
                if seen != self.version(&name) {
                    return None;
                }
                self.waited = self.waited.max(duration);
                self.last_token += 1;
                let token = self.last_token;
                self.leases.insert(name, Lease { node, token, renewals: 0, duration });
                Some(token)
            }
            Command::Renew { name, token } => {
                let lease = self.leases.get_mut(&name).filter(|lease| lease.token == token)?;
                lease.renewals += u64::from(!planted(Bug::LeaseIgnoresRenewal));
                Some(token)
            }
            Command::Release { name, token } => {
                self.leases.get(&name).filter(|lease| lease.token == token)?;
                self.leases.remove(&name).map(|lease| lease.token)
            }
        }
    }
}
