//! Marker file for a watchdog that has stopped without an announcement to the other nodes.
//!
//! `fenced` stops the watchdog of an idle node even without quorum. The others still take the
//! silence of that node for a reset, which is harmless only while it stays idle. So `rgmanager`
//! does not start until a new `fenced` has corrected their record. A boot clears the run directory.
//!
//! Each daemon writes its own marker before it reads that of the other one, so a stop and a start
//! at the same time cannot both succeed.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

/// File in the run directory.
const MARKER_FILE: &str = "watchdog.unannounced";

/// Time for a `fenced` that has just started to announce its watchdog.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn mark(run_dir: &Path) -> io::Result<()> {
    fs::write(run_dir.join(MARKER_FILE), "")
}

pub(super) fn is_marked(run_dir: &Path) -> bool {
    run_dir.join(MARKER_FILE).try_exists().unwrap_or(true)
}

pub(super) fn clear(run_dir: &Path) {
    // Usually there is none. A marker that stays only prevents the start of services.
    let _ = fs::remove_file(run_dir.join(MARKER_FILE));
}

/// Waits until no other node relies on a watchdog of this host that has stopped.
///
/// # Errors
/// They still do after a few seconds. The text has the remedy.
pub async fn await_announced_watchdog(run_dir: &Path) -> Result<(), &'static str> {
    let start = Instant::now();
    while is_marked(run_dir) {
        if start.elapsed() > ANNOUNCE_TIMEOUT {
            return Err("the other nodes rely on the watchdog of this host, which was stopped \
                        without quorum; rgmanager can start when fenced runs with quorum, or else \
                        after a reboot");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
