//! Removes the leases whose holders have failed, so that their names and their keys end.
//!
//! A voter takes such a lease like any candidate, with a duration of zero, and releases it. So the
//! rule of [`super::table`] applies unchanged, and a late renewal keeps the lease.

use std::time::Duration;

use tokio::time::{sleep_until, timeout_at};

use super::announcements::remove_obsolete;
use super::table::{Command, Table, Version};
use crate::Replica;

/// Time after the expiry in which a waiting candidate takes the name without a rival.
const GRACE: Duration = Duration::from_millis(200);

/// Minimum time between two scans of the leases (rate limit).
const SCAN_INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the table stops.
pub(crate) async fn remove_expired(table: Replica<Table>) {
    let host = &table.host;
    while table.ready().await.is_ok() {
        let (changed, now) = (table.changed(), host.now());
        let (expired, next) = table.read_local(|it| it.expired(now.saturating_sub(GRACE)));
        let is_idle = expired.is_empty();
        for (name, seen) in expired {
            if remove(&table, name, seen).await.is_none() {
                break;
            }
        }
        sleep_until(host.instant(host.now() + SCAN_INTERVAL)).await;
        match next {
            _ if !is_idle => {}
            // The next round reads the clock.
            Some(at) => _ = timeout_at(host.instant(at + GRACE), changed).await,
            None => changed.await,
        }
    }
}

/// Returns `None` after a failure, and if another node was first.
async fn remove(table: &Replica<Table>, name: String, seen: Version) -> Option<()> {
    let (node, duration) = (table.node, Duration::ZERO);
    let take = Command::Acquire { name: name.clone(), node, duration, seen, claim: 0 };
    let token = table.submit(take).await.ok()??;
    table.submit(Command::Release { name: name.clone(), token }).await.ok()??;
    remove_obsolete(table, &name).await;
    Some(())
}
