//! Repeats failed writes with a backoff, so that a full disk heals without a restart.
//!
//! For the protocol, such a write is only slow: nothing is promised or acknowledged before it has
//! succeeded. The replica leaves its group in the meantime, so its log does not grow in memory.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep_until;
use witness::watch;

use crate::host::{Host, Storage, Task};
use crate::replication::wire::Snapshot;
use crate::replication::{Stored, Write};
use crate::{Error, lock};

/// The delay between two attempts doubles from the first value to the second.
const MIN_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(8);

/// The error of the last attempt, while an operation is repeated.
type Failure = Mutex<Option<String>>;

/// The storage of a replica. One write and one staging can be in progress.
pub(super) struct Retrying {
    storage: Arc<dyn Storage>,
    host: Arc<dyn Host>,
    write_failure: Failure,
    stage_failure: Failure,
    is_closed: watch::Sender<bool>,
}

impl Retrying {
    pub(super) fn new(host: &Arc<dyn Host>, group: &str) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            storage: host.storage(group)?,
            host: Arc::clone(host),
            write_failure: Failure::default(),
            stage_failure: Failure::default(),
            is_closed: watch::Sender::new(false),
        }))
    }

    pub(super) fn load(&self) -> Task<'static, Result<Stored, Error>> {
        self.storage.load()
    }

    /// Sets the `discarded` commands aside, and then makes the changes.
    pub(super) fn write(
        self: &Arc<Self>,
        mut write: Write,
        discarded: Vec<Bytes>,
    ) -> Task<'static, Result<(), Error>> {
        let this = Arc::clone(self);
        Box::pin(async move {
            let Self { storage, write_failure, .. } = &*this;
            if !discarded.is_empty() {
                this.repeat(write_failure, || storage.set_aside(discarded.clone())).await?;
            }
            if let Some(snapshot) = write.snapshot.take() {
                let staged = this.repeat(write_failure, || storage.stage(snapshot.clone()));
                write.snapshot = Some(staged.await?);
            }
            this.repeat(write_failure, || storage.write(write.clone())).await
        })
    }

    pub(super) fn stage(
        self: &Arc<Self>,
        snapshot: Snapshot,
    ) -> Task<'static, Result<Snapshot, Error>> {
        let this = Arc::clone(self);
        Box::pin(async move {
            this.repeat(&this.stage_failure, || this.storage.stage(snapshot.clone())).await
        })
    }

    /// Why an operation is being repeated.
    pub(super) fn failure(&self) -> Option<String> {
        [&self.write_failure, &self.stage_failure].into_iter().find_map(|it| lock(it).clone())
    }

    /// Ends the operations after their current attempt.
    pub(super) fn close(&self) {
        self.is_closed.send_replace(true);
    }

    async fn repeat<T>(
        &self,
        failure: &Failure,
        attempt: impl Fn() -> Task<'static, Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut delay = MIN_DELAY;
        loop {
            let result = attempt().await;
            let Err(Error::Io(why)) = result else {
                *lock(failure) = None;
                return result;
            };
            *lock(failure) = Some(why);
            let mut is_closed = self.is_closed.subscribe();
            tokio::select! {
                biased;
                _ = is_closed.wait_for(|it| *it) => break,
                () = sleep_until(self.host.instant(self.host.now() + delay)) => {}
            }
            delay = MAX_DELAY.min(2 * delay);
        }
        Err(Error::Stopped)
    }
}
