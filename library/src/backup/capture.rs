//! Gets the states of several replicas as they were at one moment (a consistent cut).
//!
//! Each group has its own log. The node appends a marker to each, and encodes the state at that
//! marker. Every replica that applies a marker pauses for the time that it names, so no caller sees
//! a later command of that group in the meantime. If all markers are committed within that time, no
//! command before a marker can result from one after another marker. Like a lease, this assumes
//! that clock rates differ by less than 10 %.
//!
//! A marker is late if writes are slow, or if the replicas pause for another backup. So the node
//! tries again after a random delay (backoff), and doubles the time only after several attempts.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;

use crate::host::Host;
use crate::replication::{MAX_HOLD_MILLIS, REQUEST_TIMEOUT};
use crate::{Error, Wait, lock};

/// The pause of the first attempt.
const MIN_HOLD_MILLIS: u32 = 50;

/// Number of attempts with the same pause.
const ATTEMPTS: usize = 3;

/// The delay after a failed attempt is up to this time, plus twice the pause.
const BACKOFF_MILLIS: u32 = 1000;

/// Time that an attempt waits until all replicas are ready, and have finished their snapshots.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// A request to the task of a replica.
pub(crate) enum Order {
    /// Asks why a marker would be late.
    Probe(oneshot::Sender<Option<Wait>>),
    Capture(Capture),
}

pub(crate) struct Capture {
    pub(crate) hold_millis: u32,
    /// The replica drops this request unless it has applied the marker by then.
    pub(crate) deadline: Duration,
    pub(crate) reply: oneshot::Sender<Result<Bytes, Error>>,
}

pub(crate) type Source = mpsc::Sender<Order>;

/// The replicas of a node, by group.
#[derive(Debug, Default)]
pub(crate) struct Sources(Mutex<BTreeMap<String, Source>>);

impl Sources {
    pub(crate) fn register(&self, group: &str) -> mpsc::Receiver<Order> {
        let ((source, orders), mut all) = (mpsc::channel(1), lock(&self.0));
        all.retain(|_, source| !source.is_closed());
        all.insert(group.to_owned(), source);
        orders
    }

    /// The replicas that are open and have not stopped.
    pub(crate) fn running(&self) -> BTreeMap<String, Source> {
        lock(&self.0).clone().into_iter().filter(|(_, source)| !source.is_closed()).collect()
    }
}

/// Returns the state of each source.
pub(crate) async fn states(host: &dyn Host, sources: &[Source]) -> Result<Vec<Bytes>, Error> {
    let mut millis = MIN_HOLD_MILLIS;
    while millis <= MAX_HOLD_MILLIS {
        for _ in 0..ATTEMPTS {
            until_ready(host, sources).await?;
            if let Some(states) = attempt(host, sources, millis).await? {
                return Ok(states);
            }
            let delay = host.random()? % u64::from(BACKOFF_MILLIS + 2 * millis);
            sleep_until(host.instant(host.now() + Duration::from_millis(delay))).await;
        }
        millis *= 2;
    }
    Err(Error::Unavailable(Wait::Overloaded))
}

/// Returns `None` if a marker was late or lost.
async fn attempt(
    host: &dyn Host,
    sources: &[Source],
    millis: u32,
) -> Result<Option<Vec<Bytes>>, Error> {
    let (hold_millis, time) = match sources {
        [_] => (0, REQUEST_TIMEOUT),
        _ => (millis, Duration::from_millis(millis.into()) * 9 / 10),
    };
    let (deadline, mut replies, mut states) = (host.now() + time, Vec::new(), Vec::new());
    for source in sources {
        let (reply, state) = oneshot::channel();
        let order = Order::Capture(Capture { hold_millis, deadline, reply });
        source.send(order).await.map_err(|_| Error::Stopped)?;
        replies.push(state);
    }
    for reply in replies {
        let Ok(state) = reply.await else { return Ok(None) };
        states.push(state?);
    }
    Ok(Some(states))
}

async fn until_ready(host: &dyn Host, sources: &[Source]) -> Result<(), Error> {
    let deadline = host.now() + READY_TIMEOUT;
    for source in sources {
        while let Some(wait) = probe(source).await.ok_or(Error::Stopped)? {
            if host.now() >= deadline {
                return Err(Error::Unavailable(wait));
            }
            sleep_until(host.instant(host.now() + PROBE_INTERVAL)).await;
        }
    }
    Ok(())
}

async fn probe(source: &Source) -> Option<Option<Wait>> {
    let (reply, wait) = oneshot::channel();
    source.send(Order::Probe(reply)).await.ok()?;
    wait.await.ok()
}
