//! Protects the lease of an absent voter when a table in memory starts again without it.
//!
//! That happens only among daemons. The new table does not know the duration of such a lease, and a
//! candidate may use a shorter one. So there, a holder relies on a renewal for at most
//! [`MAX_TERM`], and the first candidate after a loss waits that long. It need not wait if each
//! voter has the record `settled NODE LOSS`, which says that all its leases from before that loss
//! have ended. A guest cannot tell that its voters are among daemons, so they do not serve it the
//! table during that wait.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::sleep_until;

use super::table::Table;
use crate::{Member, Replica, lock};

/// Twice the default token timeout of a daemon, so that a lease outlasts the failure of a node.
const MAX_TERM: Duration = Duration::from_secs(20);

/// Time between two checks while the record is due.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn record(node: u32, loss: u64) -> String {
    format!("settled {node} {loss:x}")
}

impl Table {
    /// The time until which an absent voter may have a lease that this table lacks.
    pub(crate) fn uncertain_until(&self, voters: &[Member], now: Duration) -> Option<Duration> {
        let has_settled = |voter: &Member| self.has_record(&record(voter.id, self.loss()));
        let end = self.first_grant_at(MAX_TERM, now)?;
        (voters.is_empty() || !voters.iter().all(has_settled)).then_some(end)
    }
}

pub(super) struct Absence {
    /// Whether this node is a voter in memory.
    is_volatile: bool,
    /// The leases of this node that may be valid, each with the last loss before it.
    leases: Mutex<Vec<(u64, Weak<()>)>>,
}

impl Absence {
    pub(super) fn new(is_volatile: bool) -> Self {
        Self { is_volatile, leases: Mutex::default() }
    }

    /// An embedded node can join daemons at any time.
    fn applies(&self, table: &Replica<Table>) -> bool {
        self.is_volatile && table.host.has_daemons()
    }

    /// The time for which a holder may rely on a grant or a renewal.
    pub(super) fn term(&self, table: &Replica<Table>, duration: Duration) -> Duration {
        if self.applies(table) { duration.min(MAX_TERM) } else { duration }
    }

    /// Counts a lease until the result is dropped. Call it before the request.
    pub(super) fn count(&self, loss: u64) -> Arc<()> {
        let (mut leases, lease) = (lock(&self.leases), Arc::new(()));
        if self.is_volatile {
            leases.retain(|(_, it)| it.strong_count() > 0);
            leases.push((loss, Arc::downgrade(&lease)));
        }
        lease
    }

    /// [`Table::uncertain_until`], for a voter in memory among daemons.
    pub(super) fn uncertain_until(&self, table: &Replica<Table>) -> Option<Duration> {
        let voters = self.applies(table).then(|| table.host.views().current().voters)?;
        let now = table.host.now();
        table.read_local(|it| it.uncertain_until(&voters, now))
    }

    /// Keeps the record of this node up to date, until the table stops.
    pub(super) async fn settle(&self, table: &Replica<Table>) {
        let (node, host) = (table.node, &table.host);
        while self.is_volatile && table.ready().await.is_ok() {
            let (changed, loss) = (table.changed(), table.read_local(Table::loss));
            let own = record(node, loss);
            if !self.applies(table) || table.read_local(|it| it.has_record(&own)) {
                changed.await;
                continue;
            }
            let is_earlier = |it: &(u64, Weak<()>)| it.0 != loss && it.1.strong_count() > 0;
            let must_wait = lock(&self.leases).iter().any(is_earlier);
            let command = table.read_local(|it| {
                let prefix = format!("settled {node} ");
                let old = it.records().into_iter().find(|record| record.starts_with(&prefix));
                old.and_then(|old| it.remove_record(&old))
                    .unwrap_or_else(|| it.add_record(&own, node))
            });
            if must_wait || table.submit(command).await.is_err() {
                sleep_until(host.instant(host.now() + POLL_INTERVAL)).await;
            }
        }
    }
}
