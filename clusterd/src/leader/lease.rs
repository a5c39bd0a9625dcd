//! Acquires, renews and releases a lease. [`super::table`] explains why that is safe.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep_until;

use super::table::{Command, Table};
use super::{Leader, Term};
use crate::planted::{Bug, planted};
use crate::{Error, Replica};

/// Number of renewals per lease duration.
const RENEWALS: u32 = 5;

pub(super) async fn acquire(
    table: &Replica<Table>,
    name: &str,
    duration: Duration,
) -> Result<Leader, Error> {
    let (host, mut watched) = (&table.host, None);
    loop {
        let changed = table.changed();
        table.check()?;
        let Some((seen, wait)) = table.read_local(|table| table.observe(name, duration)) else {
            changed.await;
            continue;
        };
        let now = host.now();
        let since = watched.filter(|(version, _)| *version == seen).map_or(now, |(_, since)| since);
        watched = Some((seen, since));
        if now < since + wait {
            tokio::select! {
                biased;
                () = changed => {}
                () = sleep_until(host.instant(since + wait)) => {}
            }
            continue;
        }
        let command = Command::Acquire { name: name.to_owned(), node: table.node, duration, seen };
        let token = match table.submit(command).await {
            Ok(Some(token)) => token,
            Ok(None) | Err(Error::Unavailable(_) | Error::OutcomeUnknown) => continue,
            Err(why) => return Err(why),
        };
        let start = if planted(Bug::LeaseStartsAtReply) { host.now() } else { now };
        let (leader, term) = Leader::new(Arc::clone(host), token, Some(start + duration));
        let lease = Held { table: table.clone(), name: name.to_owned(), token, duration };
        host.spawn(Box::pin(lease.keep(start, term)));
        // A grant that has arrived late is released again.
        if host.now() < start + duration / 2 {
            return Ok(leader);
        }
        leader.resign().await;
    }
}

struct Held {
    table: Replica<Table>,
    name: String,
    token: u64,
    duration: Duration,
}

impl Held {
    /// Renews the lease while it is valid, and releases it when the leader has been dropped.
    async fn keep(self, start: Duration, term: Term) {
        tokio::select! {
            biased;
            () = term.abandoned() => {}
            () = async { self.renew(start, &term).await; term.abandoned().await } => {}
        }
        // If this fails, the lease expires.
        let _ = self.table.submit(Command::Release { name: self.name, token: self.token }).await;
    }

    async fn renew(&self, mut start: Duration, term: &Term) {
        let host = &self.table.host;
        loop {
            sleep_until(host.instant(start + self.duration / RENEWALS)).await;
            if !term.is_valid() {
                return;
            }
            start = host.now();
            let command = Command::Renew { name: self.name.clone(), token: self.token };
            match self.table.submit(command).await {
                Ok(Some(_)) => term.extend(start + self.duration),
                Ok(None) => return term.end(),
                Err(_) => {}
            }
        }
    }
}
