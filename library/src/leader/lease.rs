//! Acquires, renews and releases leases. [`super::table`] explains why that is safe.
//!
//! A call of `lead` keeps no progress, so it can be cancelled at any time. The table stores since
//! when this node has seen each version. A task submits the command, and releases a grant that no
//! caller receives. The next call for the name takes over a command that has lost its caller.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep_until, timeout};
use witness::watch;

use super::absence::Absence;
use super::announcements::remove_obsolete;
use super::freshness::Freshness;
use super::table::{Command, Table, Version};
use super::{Leader, Patience, Term};
use crate::replication::REQUEST_TIMEOUT;
use crate::status::instruments::Leadership;
use crate::{Error, Replica, Wait, lock};

/// Number of renewals per lease duration.
const RENEWALS: u32 = 5;

/// The leases of one node.
pub(crate) struct Leases {
    shared: Arc<Shared>,
    /// Whether the node is leaving. Each task has a receiver, so that the node can wait for them.
    is_leaving: watch::Sender<bool>,
}

struct Shared {
    table: Replica<Table>,
    /// The `Acquire` commands without a result, by name.
    attempts: Mutex<BTreeMap<String, Attempt>>,
    attempt_ended: Notify,
    freshness: Freshness,
    absence: Absence,
    metrics: Leadership,
}

struct Attempt {
    duration: Duration,
    /// Receives the leader, and the start of its lease.
    caller: oneshot::Sender<(Leader, Duration)>,
}

/// The next step of a candidate.
enum Step {
    Receive(oneshot::Receiver<(Leader, Duration)>),
    /// Wait for a change, and at most until this time.
    Wait(Option<Duration>),
    /// The same, because the name has or may have a holder. The second time is
    /// [`Table::renewed_at`].
    Held(Option<Duration>, Option<Duration>),
}

impl Leases {
    pub(crate) fn new(table: Replica<Table>, is_guest: bool) -> Self {
        let (attempts, attempt_ended, freshness) = Default::default();
        let metrics = table.instruments().leadership();
        let absence = Absence::new(!is_guest && table.host.storage(table.group()).is_none());
        let shared =
            Arc::new(Shared { table, attempts, attempt_ended, freshness, absence, metrics });
        let leases = Self { shared: Arc::clone(&shared), is_leaving: watch::Sender::new(false) };
        leases.spawn(async move {
            let Shared { table, freshness, absence, .. } = &*shared;
            tokio::join!(freshness.follow(table), absence.settle(table));
        });
        leases
    }

    pub(crate) fn table(&self) -> &Replica<Table> {
        &self.shared.table
    }

    /// Runs a task until the node leaves or is dropped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut is_leaving = self.is_leaving.subscribe();
        self.table().host.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = is_leaving.wait_for(|it| *it) => {}
                () = task => {}
            }
        }));
    }

    pub(super) async fn acquire(
        &self,
        name: &str,
        duration: Duration,
        patience: Patience,
    ) -> Result<Leader, Error> {
        let Shared { table, attempt_ended, absence, .. } = &*self.shared;
        let (host, tries) = (&table.host, patience == Patience::Try);
        if tries {
            table.read(|_| ()).await?;
        }
        let fresh_since = tries.then(|| self.shared.freshness.on_read(host.now()));
        // The end of the wait for a holder that this node has not seen alive.
        let deadline = tries.then(|| host.now() + REQUEST_TIMEOUT);
        loop {
            let (changed, ended, now) = (table.changed(), attempt_ended.notified(), host.now());
            let term = absence.term(table, duration);
            table.check()?;
            match self.next_step(name, duration)? {
                Step::Held(_, renewed) if tries && renewed > fresh_since => {
                    return Err(Error::Conflict);
                }
                Step::Held(..) if deadline.is_some_and(|at| at <= now) => {
                    return Err(Error::Unavailable(Wait::Expiry));
                }
                Step::Wait(Some(at)) if tries && at > now + REQUEST_TIMEOUT => {
                    return Err(Error::Unavailable(Wait::Expiry));
                }
                Step::Held(until, _) | Step::Wait(until) => {
                    let until = until.into_iter().chain(deadline.filter(|at| *at > now)).min();
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = ended => {}
                        () = sleep_until(host.instant(until.unwrap_or_default())),
                            if until.is_some() => {}
                    }
                }
                Step::Receive(grant) => tokio::select! {
                    biased;
                    why = table.ended() => return Err(why),
                    grant = grant => match grant {
                        Ok((leader, start)) if host.now() < start + term / 2 => {
                            return Ok(leader);
                        }
                        // A grant that has arrived late is released again.
                        Ok((leader, _)) => leader.resign().await,
                        Err(_) => {}
                    },
                },
            }
        }
    }

    fn next_step(&self, name: &str, duration: Duration) -> Result<Step, Error> {
        let Shared { table, attempts, absence, .. } = &*self.shared;
        let (mut attempts, (caller, grant)) = (lock(attempts), oneshot::channel());
        if *self.is_leaving.borrow() {
            return Err(Error::Stopped);
        }
        if let Some(attempt) = attempts.get_mut(name) {
            if !attempt.caller.is_closed() || attempt.duration != duration {
                return Ok(Step::Wait(None));
            }
            attempt.caller = caller;
            return Ok(Step::Receive(grant));
        }
        let (observed, renewed) =
            table.read_local(|table| (table.observe(name, duration), table.renewed_at(name)));
        // After a loss in between, the request fails.
        let uncertain = absence.uncertain_until(table);
        match observed.map(|(seen, at)| (seen, at.max(uncertain.unwrap_or_default()))) {
            Some((seen, free_at)) if free_at <= table.host.now() => {
                let (shared, is_leaving) = (Arc::clone(&self.shared), self.is_leaving.subscribe());
                let task = Task { shared, is_leaving, name: name.to_owned(), duration };
                let counted = absence.count(seen.loss());
                table.host.spawn(Box::pin(task.run(seen, table.host.random()?, counted)));
                attempts.insert(name.to_owned(), Attempt { duration, caller });
                Ok(Step::Receive(grant))
            }
            Some((seen, free_at)) if seen.is_held() || uncertain.is_some() => {
                Ok(Step::Held(Some(free_at), renewed))
            }
            _ => Ok(Step::Wait(observed.map(|(_, free_at)| free_at))),
        }
    }

    /// Ends all calls and renewals, and waits for the releases of the leaders that were dropped.
    pub(crate) async fn close(&self) {
        self.is_leaving.send_replace(true);
        self.shared.attempt_ended.notify_waiters();
        // Without a majority, the leases expire.
        let _ = timeout(REQUEST_TIMEOUT, self.is_leaving.closed()).await;
    }
}

/// The task of one lease, from the request to the release.
struct Task {
    shared: Arc<Shared>,
    is_leaving: watch::Receiver<bool>,
    name: String,
    duration: Duration,
}

impl Task {
    /// The time for which the holder relies on a grant or a renewal.
    fn term(&self) -> Duration {
        self.shared.absence.term(&self.shared.table, self.duration)
    }

    async fn run(self, seen: Version, claim: u64, counted: Arc<()>) {
        let (table, name, duration) = (&self.shared.table, self.name.clone(), self.duration);
        let (host, start) = (&table.host, table.host.now());
        let command = Command::Acquire { name, node: table.node, duration, seen, claim };
        let result = table.submit(command).await;
        if result == Err(Error::OutcomeUnknown)
            && let Some(token) = self.find_grant(claim).await
        {
            self.release(token, None).await;
        }
        let attempt = lock(&self.shared.attempts).remove(&self.name);
        self.shared.attempt_ended.notify_waiters();
        let (Ok(Some(token)), Some(Attempt { caller, .. })) = (result, attempt) else { return };
        let (leader, term) = Leader::new(Arc::clone(host), token, Some(start + self.term()));
        // Without a caller, this drops the leader.
        drop(caller.send((leader, start)));
        let mut is_leaving = self.is_leaving.clone();
        let held = self.shared.metrics.on_grant();
        let keep = async {
            self.renew(token, seen, start, &term).await;
            drop((held, counted));
            term.abandoned().await;
        };
        tokio::select! {
            biased;
            () = term.abandoned() => {}
            true = async { is_leaving.wait_for(|it| *it).await.is_ok() } => return,
            () = keep => {}
        }
        self.shared.metrics.lost.increment((!term.is_valid()).into());
        self.release(token, Some(term)).await;
    }

    /// Whether the node has handles and is not leaving. Retries must not keep it running.
    fn may_retry(&self) -> bool {
        self.is_leaving.has_changed().is_ok() && !*self.is_leaving.borrow()
    }

    /// Returns the token, if a command with an unknown outcome has taken effect.
    async fn find_grant(&self, claim: u64) -> Option<u64> {
        loop {
            match self.shared.table.read(|table| table.granted_to(&self.name, claim)).await {
                Err(Error::Unavailable(_)) if self.may_retry() => {}
                result => return result.ok().flatten(),
            }
        }
    }

    /// Renews the lease until it ends. A loss of state ends it, too.
    async fn renew(&self, token: u64, seen: Version, mut start: Duration, term: &Term) {
        let (table, host) = (&self.shared.table, &self.shared.table.host);
        let is_void = || table.read_local(|table| table.has_loss_since(seen));
        loop {
            sleep_until(host.instant(start + self.term() / RENEWALS)).await;
            if !term.is_valid() || is_void() {
                return term.end();
            }
            start = host.now();
            match table.submit(Command::Renew { name: self.name.clone(), token }).await {
                Ok(Some(_)) if !is_void() => term.extend(start + self.term()),
                Ok(_) => return term.end(),
                Err(_) => {}
            }
        }
    }

    /// Repeats the release until the lease has expired. `resign` waits only for the first attempt.
    async fn release(&self, token: u64, mut term: Option<Term>) {
        let table = &self.shared.table;
        let end = table.host.now() + self.duration;
        loop {
            let result = table.submit(Command::Release { name: self.name.clone(), token }).await;
            drop(term.take());
            let has_failed = matches!(result, Err(Error::Unavailable(_) | Error::OutcomeUnknown));
            if result.is_ok() {
                remove_obsolete(table, &self.name).await;
            }
            if !has_failed || !self.may_retry() || table.host.now() >= end {
                return;
            }
        }
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests;
