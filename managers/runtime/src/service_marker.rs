//! Marker file that records whether `rgmanager` may have left services running on this node.
//!
//! `fenced` reads it after a restart of the cluster software: without such services, the node needs
//! no fencing. The marker names the boot, so a reboot invalidates it.

use std::io;
use std::path::Path;

/// File in the run directory with the boot id of the last start of `rgmanager`.
const MARKER_FILE: &str = "rgmanager.boot";

/// Sets the marker when `rgmanager` starts. Returns whether no services can be left from an earlier
/// instance.
///
/// # Errors
/// The marker cannot be written. `rgmanager` must not start then, because nothing would show that
/// services may be running here.
pub fn begin(run_dir: &Path, boot: &str) -> io::Result<bool> {
    let first = !may_have_left_services(run_dir, boot);
    std::fs::write(run_dir.join(MARKER_FILE), boot)?;
    Ok(first)
}

/// Removes the marker when `rgmanager` has stopped all services and exits.
pub fn end_idle(run_dir: &Path) {
    // If the removal fails, the other nodes wait for a fencing that is not needed.
    let _ = std::fs::remove_file(run_dir.join(MARKER_FILE));
}

/// Whether `rgmanager` has run in this boot and has not exited cleanly without services since.
#[must_use]
pub fn may_have_left_services(run_dir: &Path, boot: &str) -> bool {
    std::fs::read_to_string(run_dir.join(MARKER_FILE)).is_ok_and(|before| before == boot)
}

#[cfg(test)]
mod tests {
    use super::{begin, end_idle, may_have_left_services};

    #[test]
    fn a_manager_is_idle_only_after_stopping_all_services() {
        let dir = std::env::temp_dir().join(format!("managers-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        assert!(!may_have_left_services(&dir, "one") && begin(&dir, "one").unwrap());
        // The manager is killed and restarts.
        assert!(may_have_left_services(&dir, "one") && !begin(&dir, "one").unwrap());
        assert!(!may_have_left_services(&dir, "two"), "a reboot invalidates the marker");
        end_idle(&dir);
        assert!(!may_have_left_services(&dir, "one"));
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
