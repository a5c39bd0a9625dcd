//! The one act that founds a cluster. A program could repeat it after the loss of its disks, so
//! only the tool of an operator reaches these calls.

use std::time::Duration;

use tokio::time::{sleep_until, timeout};

use super::Node;
use crate::{ClusterId, Error, Wait, lock};

/// Time in which all voters must take part in the first start.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(20);

/// Time in which the replica notices that a permission has ended.
const CALL_GAP: Duration = Duration::from_millis(200);

fn exists(id: ClusterId) -> Error {
    Error::Invalid(format!("this node belongs to cluster {id} already"))
}

impl Node {
    /// The code for [`Node::found_with`], while this voter has no cluster.
    pub(crate) fn founding_code(&self) -> Result<String, Error> {
        self.check_is_voter()?;
        self.cluster_id().map_or(Ok(()), |id| Err(exists(id)))?;
        // Another voter has a state.
        if self.status().waiting == Some(Wait::StateLost) {
            return Err(Error::Unavailable(Wait::StateLost));
        }
        let random = self.0.registry.host.random()?;
        Ok(lock(&self.0.founding_code)
            .get_or_insert_with(|| format!("{:012x}", random >> 16))
            .clone())
    }

    /// Uses the code up: a call that fails may still have founded a cluster on the other voters.
    pub(crate) async fn found_with(&self, code: &str) -> Result<ClusterId, Error> {
        self.founding_code()?;
        if lock(&self.0.founding_code).take_if(|it| it == code).is_none() {
            let text = "the code is not that of this process, or was used: repeat the command \
                        without a code";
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
        let call = founding.call();
        let waits = || Error::Unavailable(table.status().waiting.unwrap_or(Wait::FirstStart));
        let Ok(ready) = timeout(FOUNDING_TIMEOUT, table.ready()).await else {
            // The next call is a new permission, for which a majority of daemons suffices again.
            let why = waits();
            drop(call);
            sleep_until(table.host.instant(table.host.now() + CALL_GAP)).await;
            return Err(why);
        };
        ready?;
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
        let (table, overview) = (self.0.leases.table().clone(), self.0.registry.overview.clone());
        self.0.leases.spawn(async move {
            let mut end = table.host.now() + FOUNDING_TIMEOUT;
            loop {
                let is_gap = table.host.now() >= end;
                if is_gap {
                    end = table.host.now() + FOUNDING_TIMEOUT;
                }
                let _call = (is_requested() && !is_gap).then(|| overview.founding.call());
                let next = table.host.instant(table.host.now() + CALL_GAP);
                if let Ok(result) = tokio::time::timeout_at(next, table.ready()).await {
                    return result.map_or((), |()| on_end());
                }
            }
        });
    }
}
