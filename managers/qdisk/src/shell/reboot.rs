//! Reboots the machine immediately, without stopping its services, if `cluster.conf` asks for it.
//!
//! This is the system call reboot(2). The program `reboot` would first write all file systems to
//! their disks, which hangs exactly when the storage does.

use nix::sys::reboot::{RebootMode, reboot};
use tracing::error;

/// Writes the reason to the log, which never blocks for long, then reboots.
pub(super) fn now(reason: &str) {
    error!("rebooting this node: {reason}");
    let Err(why) = reboot(RebootMode::RB_AUTOBOOT);
    error!(error = %why, "reboot: {why}");
}
