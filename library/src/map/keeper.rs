//! The task that connects the map of a voter to the lease table: it removes the keys of
//! [owners](super::owners) that have ended, and reports a deletion to the catalog.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep_until;

use super::{Command, Entries};
use crate::leader::Owner;
use crate::leader::table::Table;
use crate::overview::Overview;
use crate::{Data, Replica};

/// Time between two checks (rate limit).
const INTERVAL: Duration = Duration::from_millis(100);

/// Number of owners in one command, which must stay below its limit.
const MAX_OWNERS: usize = 1000;

pub(super) struct Keeper<K: Data + Clone + Ord, V: Data + Clone> {
    pub(super) replica: Replica<Entries<K, V>>,
    pub(super) table: Replica<Table>,
    pub(super) overview: Arc<Overview>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Keeper<K, V> {
    /// Runs until the replica stops.
    pub(super) async fn run(&self) {
        let Self { replica, overview, .. } = self;
        while replica.ready().await.is_ok() {
            let changed = replica.changed();
            let (owners, deleted_at) = replica
                .peek(|it| (it.owners.list(), it.is_deleted.then_some(it.head.revision)))
                .await;
            if overview.catalog.set_deleted(replica.group(), deleted_at) {
                overview.wake();
                if deleted_at.is_some() {
                    replica.request_snapshot();
                }
            }
            let is_idle = owners.is_empty();
            self.expire(owners).await;
            sleep_until(replica.host.instant(replica.host.now() + INTERVAL)).await;
            if is_idle {
                changed.await;
            }
        }
    }

    /// The next round repeats an attempt that fails.
    async fn expire(&self, mut owners: Vec<Owner>) {
        let Self { replica, table, .. } = self;
        let mut keep_ended = |it: &Table| {
            let now = table.host.now();
            owners.retain(|owner| it.has_ended(owner, now));
            !owners.is_empty()
        };
        // The local table may lack a grant that is older than the key.
        if table.read_local(&mut keep_ended) && table.read(&mut keep_ended).await == Ok(true) {
            owners.truncate(MAX_OWNERS);
            let _ = replica.submit(Command::Expire(owners)).await;
        }
    }
}
