//! The one act that founds a cluster. A program could repeat it after the loss of its disks, so
//! only the tool of an operator reaches these calls.

use std::time::Duration;

use tokio::time::{sleep_until, timeout};

use super::Node;
use crate::{ClusterId, Error, Wait};

/// Time in which all voters must take part in the first start.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(20);

fn exists(id: ClusterId) -> Error {
    Error::Invalid(format!("this node belongs to cluster {id} already"))
}

impl Node {
    /// The code for [`Node::found_with`], while this voter has no cluster.
    pub(crate) fn founding_code(&self) -> Result<&str, Error> {
        self.check_is_voter()?;
        self.cluster_id().map_or(Ok(()), |id| Err(exists(id)))?;
        // Another voter has a state.
        if self.status().waiting == Some(Wait::StateLost) {
            return Err(Error::Unavailable(Wait::StateLost));
        }
        let random = self.0.registry.host.random()?;
        Ok(self.0.founding_code.get_or_init(|| format!("{:012x}", random >> 16)))
    }

    pub(super) async fn found_with(&self, code: &str) -> Result<ClusterId, Error> {
        if code != self.founding_code()? {
            let text = "the code is not that of this process: repeat the command without a code";
            return Err(Error::Invalid(text.to_owned()));
        }
        self.found().await
    }

    /// Founds a cluster of empty voters. The permission ends with the call.
    pub(crate) async fn found(&self) -> Result<ClusterId, Error> {
        let (table, founding) = (self.0.leases.table(), &self.0.registry.overview.founding);
        // Until then, a running cluster may still find this node.
        sleep_until(table.host.instant(founding.listens_until)).await;
        self.cluster_id().map_or(Ok(()), |id| Err(exists(id)))?;
        let _call = founding.call();
        let waits = || Error::Unavailable(table.status().waiting.unwrap_or(Wait::FirstStart));
        timeout(FOUNDING_TIMEOUT, table.ready()).await.map_err(|_| waits())??;
        let id = self.cluster_id().ok_or_else(waits)?;
        // The node may have joined a cluster that was out of reach.
        if founding.has_founded() { Ok(id) } else { Err(exists(id)) }
    }

    /// Simulates an operator who repeats the call while `is_requested` holds, until this node has
    /// a cluster. Then it calls `on_end`.
    #[cfg(feature = "testing")]
    pub(crate) fn simulate_operator(
        &self,
        is_requested: impl Fn() -> bool + Send + 'static,
        on_end: impl FnOnce() + Send + 'static,
    ) {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        let (table, overview) = (self.0.leases.table().clone(), self.0.registry.overview.clone());
        self.0.leases.spawn(async move {
            loop {
                let _call = is_requested().then(|| overview.founding.call());
                let next = table.host.instant(table.host.now() + POLL_INTERVAL);
                if let Ok(result) = tokio::time::timeout_at(next, table.ready()).await {
                    return result.map_or((), |()| on_end());
                }
            }
        });
    }
}
