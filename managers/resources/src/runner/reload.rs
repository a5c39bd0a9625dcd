//! Lets systemd read its units again. A reload takes time in proportion to all units, so services
//! that start or stop together share one.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use super::Host;
use super::unit::{QUERY_TIMEOUT, systemctl};

#[derive(Default)]
struct Reloads {
    /// Number of the newest request.
    requested: AtomicU64,
    /// Number of the newest request that came before a finished reload, and the reason if that has
    /// failed. Locked during a reload.
    served: tokio::sync::Mutex<(u64, Option<ReloadError>)>,
}

/// The reloads of each service manager, by the path of its `systemctl`.
static RELOADS: Mutex<BTreeMap<PathBuf, Arc<Reloads>>> = Mutex::new(BTreeMap::new());

/// A failed reload, with the reason that `systemctl` gave.
#[derive(Clone, Debug, thiserror::Error)]
#[error("systemctl daemon-reload failed: {0}")]
pub(super) struct ReloadError(String);

/// Returns after a reload that began after this call, with the reason if it has failed.
pub(super) async fn reload(host: &Host) -> Result<(), ReloadError> {
    let reloads = {
        let mut all = RELOADS.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(host.systemctl.clone()).or_default())
    };
    let request = reloads.requested.fetch_add(1, Ordering::SeqCst) + 1;
    let mut served = reloads.served.lock().await;
    if served.0 < request {
        let newest = reloads.requested.load(Ordering::SeqCst);
        let outcome = systemctl(host, &["daemon-reload"], QUERY_TIMEOUT).await;
        *served = (newest, (!outcome.is_success()).then(|| ReloadError(outcome.reason())));
    }
    served.1.clone().map_or(Ok(()), Err)
}
