//! Decides whether an empty replica may take part in a first start (bootstrap).
//!
//! Empty directories do not prove that there is no cluster. So nodes with a disk found one only at
//! a call of the operator's tool, and the permission ends with that call. The call names a random
//! code of the running process, so no fixed command or file can found a second cluster.
//!
//! A map or machine is new if the lease table has no [record](crate::catalog) of it. A majority
//! then begins it, unless one of the voters that take part has the record. A deleted map whose
//! copies are gone begins again with all voters.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::catalog::Catalog;
use crate::replication::{FirstStart, Rule};

/// The facts about an empty replica that the decision needs.
pub(crate) struct Founder<'a> {
    pub(crate) group: &'a str,
    pub(crate) is_lease_table: bool,
    pub(crate) is_durable: bool,
    /// Whether the configuration is that of daemons, and some of them are not members.
    pub(crate) lacks_daemons: bool,
}

#[derive(Debug)]
pub(crate) struct Founding {
    /// Until this time, a running cluster may still find this node.
    pub(crate) listens_until: Duration,
    is_join_only: bool,
    /// Number of calls that wait for a first start.
    calls: AtomicUsize,
    /// Whether this node has taken part in the first start of its lease table.
    has_founded: AtomicBool,
}

/// Permits a first start until it is dropped.
pub(crate) struct Call<'a>(&'a Founding);

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Founding {
    pub(crate) const fn new(listens_until: Duration, is_join_only: bool) -> Self {
        let (calls, has_founded) = (AtomicUsize::new(0), AtomicBool::new(false));
        Self { listens_until, is_join_only, calls, has_founded }
    }

    pub(crate) fn on_founded(&self) {
        self.has_founded.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_founded(&self) -> bool {
        self.has_founded.load(Ordering::Relaxed)
    }

    pub(crate) fn call(&self) -> Call<'_> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        Call(self)
    }

    pub(crate) fn first_start(
        &self,
        founder: &Founder<'_>,
        catalog: &Catalog,
    ) -> Option<FirstStart> {
        let after_listening = |rule| FirstStart { at: self.listens_until, rule };
        let is_new = !founder.is_lease_table && catalog.is_new(founder.group);
        let is_requested = self.calls.load(Ordering::Relaxed) > 0;
        if is_new {
            // Among daemons, a lease table in memory can lose its records without all voters.
            let is_certain = founder.is_durable || !founder.lacks_daemons;
            let rule = if is_certain { Rule::Majority } else { Rule::Unanimous };
            Some(FirstStart { at: Duration::ZERO, rule })
        } else if catalog.is_given_up(founder.group) {
            Some(FirstStart { at: Duration::ZERO, rule: Rule::Unanimous })
        } else if founder.is_lease_table && is_requested {
            Some(after_listening(Rule::Founder))
        } else {
            (!founder.is_durable && !self.is_join_only).then(|| after_listening(Rule::Unanimous))
        }
    }
}
