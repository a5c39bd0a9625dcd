//! The part of a leadership that a write to a map needs as its condition.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::{Leader, Owner, Validity};
use crate::Error;

/// The result of [`Map::guard`](crate::Map::guard), for
/// [`Batch::if_leading`](crate::Batch::if_leading) on the same map. It does not prolong the
/// leadership.
#[derive(Clone)]
pub struct Guard {
    /// Leases and the locks of `fenced` have separate names and tokens.
    pub(crate) name: String,
    pub(crate) token: u64,
    /// The group of the map that stores the token.
    pub(crate) group: String,
    /// The duration of a lease.
    lease: Option<Duration>,
    validity: Arc<Validity>,
    /// Has no strong reference after the leader has been dropped.
    leader: Weak<str>,
}

impl Guard {
    pub(crate) fn of(leader: &Leader, group: &str) -> Self {
        let kind = if leader.table.is_some() { "lease" } else { "fenced" };
        Self {
            name: format!("{kind}/{}", leader.name),
            token: leader.token,
            group: group.to_owned(),
            lease: leader.table.is_some().then_some(leader.duration),
            validity: Arc::clone(&leader.validity),
            leader: Arc::downgrade(&leader.name),
        }
    }

    /// The lease of a valid leader.
    pub(crate) fn into_owner(self) -> Result<Owner, Error> {
        let text = "only a leader with Safety::Lease can own a key";
        let duration = self.lease.ok_or_else(|| Error::Invalid(text.to_owned()))?;
        let name = self.leader.upgrade().filter(|_| self.is_valid()).ok_or(Error::Lost)?;
        Ok(Owner { name: (*name).to_owned(), token: self.token, duration })
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.leader.strong_count() > 0 && self.validity.is_valid()
    }
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, token, .. } = self;
        f.debug_struct("Guard").field("name", name).field("token", token).finish_non_exhaustive()
    }
}
