//! Since when the lease table of this node has been up to date.
//!
//! A renewal has no time stamp, and counts from the moment that this node applies it. After a
//! start, a partition or a pause, it may be of any age, and does not show that the holder is alive.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::sleep_until;

use super::table::Table;
use crate::{Replica, lock};

/// The table is outdated if it was not seen ready for longer. A process that resumes still has its
/// old status, so the table must then be ready for as long again.
const MAX_GAP: Duration = Duration::from_secs(1);

/// Time between two samples of the status. An event could not show a pause.
const INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Freshness(Mutex<Option<Period>>);

/// A time without a gap.
#[derive(Clone, Copy)]
struct Period {
    fresh_since: Duration,
    last_seen: Duration,
}

impl Freshness {
    /// Samples the status of the table until it stops.
    pub(super) async fn follow(&self, table: &Replica<Table>) {
        while table.ready().await.is_ok() {
            let now = table.host.now();
            self.extend(now, now + MAX_GAP);
            sleep_until(table.host.instant(now + INTERVAL)).await;
        }
    }

    /// Notes that a linearizable read has returned. Renewals after the returned time are recent.
    pub(super) fn on_read(&self, now: Duration) -> Duration {
        self.extend(now, now)
    }

    fn extend(&self, now: Duration, fresh_at: Duration) -> Duration {
        let mut period = lock(&self.0);
        let current = period.filter(|it| now <= it.last_seen + MAX_GAP);
        let fresh_since = current.map_or(fresh_at, |it| it.fresh_since.min(fresh_at));
        *period = Some(Period { fresh_since, last_seen: now });
        fresh_since
    }
}
