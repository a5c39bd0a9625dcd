//! Stores the claims of this node for its next manager, and connects them to the jobs.

use std::fs;
use std::path::{Path, PathBuf};

use os::file;

use super::Manager;

/// The directory in which udev links each disk to its UUID and its label.
const DISK_LINKS: &str = "/dev/disk";

impl Manager {
    fn claims_file(&self) -> PathBuf {
        self.paths.run_dir.join("rgmanager.claims")
    }

    /// Reads the claims of the last manager of this boot.
    pub(super) fn load_claims(&mut self) {
        let stored = fs::read(self.claims_file()).ok();
        if let Some(claims) = stored.and_then(|it| serde_json::from_slice(&it).ok()) {
            self.node_agent.inherit_claims(claims);
        }
    }

    /// Precedes each step, because a disk can be attached at any time.
    pub(super) fn identify_disks(&mut self) {
        self.node_agent.identify_disks(|it| {
            resources::disks_by_uuid(it.iter().copied(), Path::new(DISK_LINKS))
        });
    }

    /// Stores the claims after a step, and passes the changes that lack some to the jobs.
    pub(super) fn store_claims(&mut self) {
        let claims = self.node_agent.claims();
        if self.stored_claims.as_ref() != Some(claims) {
            self.stored_claims = Some(claims.clone());
            let bytes = runtime::replica::rules::encode(claims);
            // The file does not outlive the boot, so no failover has to wait for a sync.
            let (path, new) = (self.claims_file(), file::with_suffix(&self.claims_file(), ".new"));
            if let Err(why) = fs::write(&new, bytes).and_then(|()| fs::rename(&new, path)) {
                // The replicated state has them too, as long as one manager runs.
                self.journal.log(&format!("the claims cannot be stored: {why}"));
            }
        }
        self.jobs.defer_changes(self.node_agent.deferred_changes());
    }
}
