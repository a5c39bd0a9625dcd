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
    served: tokio::sync::Mutex<(u64, Option<String>)>,
}

/// The reloads of each service manager, by the path of its `systemctl`.
static RELOADS: Mutex<BTreeMap<PathBuf, Arc<Reloads>>> = Mutex::new(BTreeMap::new());

/// Returns after a reload that began after this call, with the reason if it has failed.
pub(super) async fn reload(host: &Host) -> Result<(), String> {
    let reloads = {
        let mut all = RELOADS.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(host.systemctl.clone()).or_default())
    };
    let request = reloads.requested.fetch_add(1, Ordering::SeqCst) + 1;
    let mut served = reloads.served.lock().await;
    if served.0 < request {
        let newest = reloads.requested.load(Ordering::SeqCst);
        let outcome = systemctl(host, &["daemon-reload"], QUERY_TIMEOUT).await;
        *served = (newest, (!outcome.is_success()).then(|| outcome.reason()));
    }
    served.1.as_ref().map_or(Ok(()), |why| Err(format!("systemctl daemon-reload failed: {why}")))
}
