//! Decides whether an empty replica may take part in a first start (bootstrap).
//!
//! Empty directories do not prove that there is no cluster. So nodes with a disk found one only at
//! the request of the operator: a file in the state directory, which is removed afterwards, or a
//! call of the tool, which ends with that call.
//!
//! A map or machine is new if the lease table has no [record](crate::catalog) of it. A majority
//! then begins it, unless one of the voters that take part has the record.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{sleep_until, timeout_at};
use tracing::warn;

use crate::Replica;
use crate::catalog::Catalog;
use crate::leader::table::Table;
use crate::replication::{FirstStart, Rule};

/// Interval at which a node without a cluster looks for the request.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Delay after the request could not be removed.
const RETRY_DELAY: Duration = Duration::from_secs(10);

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
    /// Whether the file exists, and the number of calls that wait for a first start.
    is_requested: AtomicBool,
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
        let (is_requested, calls) = (AtomicBool::new(false), AtomicUsize::new(0));
        let has_founded = AtomicBool::new(false);
        Self { listens_until, is_join_only, is_requested, calls, has_founded }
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
        let is_requested =
            self.is_requested.load(Ordering::Relaxed) || self.calls.load(Ordering::Relaxed) > 0;
        if is_new {
            // Among daemons, a lease table in memory can lose its records without all voters.
            let is_certain = founder.is_durable || !founder.lacks_daemons;
            let rule = if is_certain { Rule::Majority } else { Rule::Unanimous };
            Some(FirstStart { at: Duration::ZERO, rule })
        } else if founder.is_lease_table && is_requested {
            Some(after_listening(Rule::Founder))
        } else {
            (!founder.is_durable && !self.is_join_only).then(|| after_listening(Rule::Unanimous))
        }
    }

    /// Follows the request of the operator until the lease table is ready, and then removes it.
    pub(crate) async fn follow_request(&self, table: &Replica<Table>) {
        let host = &table.host;
        loop {
            // The replicas report a directory that cannot be read.
            self.is_requested.store(host.is_founder().await == Ok(true), Ordering::Relaxed);
            match timeout_at(host.instant(host.now() + POLL_INTERVAL), table.ready()).await {
                Ok(Ok(())) => break,
                Ok(Err(_)) => return,
                Err(_) => {}
            }
        }
        while let Err(why) = host.end_founding().await {
            warn!("this node would found a second cluster if it lost its state: {why}");
            sleep_until(host.instant(host.now() + RETRY_DELAY)).await;
        }
    }
}
