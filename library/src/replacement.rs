//! A voter that has met the successor of its cluster stays stopped, also when that one is away.
//!
//! The mark is the vote of a group that has no state. So a recovery in this directory removes it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep_until;
use tracing::error;
use witness::watch;

use crate::Error;
use crate::group::group;
use crate::host::{Host, Storage};
use crate::replication::Write;
use crate::replication::wire::Meta;

/// The reason, for the log.
pub(crate) const REASON: &str = "a recovery has replaced this cluster: stop this node, and move \
    its state_dir aside. To keep this state instead, stop the new cluster, and recover from here";

/// Delay after the mark could not be stored.
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Replacement(watch::Sender<bool>);

pub(crate) fn storage(host: &dyn Host, application: &str) -> Option<Arc<dyn Storage>> {
    host.storage(&group(application, "replaced", "all").ok()?)
}

impl Replacement {
    pub(crate) fn is_known(&self) -> bool {
        *self.0.borrow()
    }

    pub(crate) fn on_met(&self) {
        if self.0.send_if_modified(|it| !std::mem::replace(it, true)) {
            error!("{REASON}");
        }
    }

    pub(crate) async fn load(&self, storage: &dyn Storage) -> Result<(), Error> {
        if storage.load().await?.meta.is_some() {
            self.on_met();
        }
        Ok(())
    }

    /// Stores the mark as soon as it is due.
    pub(crate) async fn store(&self, host: &dyn Host, storage: &dyn Storage) {
        // This value has the sender.
        let _ = self.0.subscribe().wait_for(|it| *it).await;
        let mark = Write { meta: Meta::default(), snapshot: None, from: 1, entries: Vec::new() };
        while matches!(storage.write(mark.clone()).await, Err(Error::Io(_))) {
            sleep_until(host.instant(host.now() + RETRY_DELAY)).await;
        }
    }
}
