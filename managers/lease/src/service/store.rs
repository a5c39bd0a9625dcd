//! Keeps the terms of the leases across a reboot, so that a removed node is still awaited.

use std::path::Path;
use std::{fs, io};

use tokio::sync::watch;
use tracing::warn;

use crate::rule::Terms;

/// File in the directory that survives a reboot.
const FILE: &str = "lease_terms.json";

/// No node has this id. It stands for the nodes of a damaged file.
const UNKNOWN_NODE: u32 = 0;

/// Handle of a task that writes the file, so that a slow disk delays no renewal.
pub(super) struct Store(watch::Sender<Option<Terms>>);

impl Store {
    /// Returns the stored terms too. A host without any has had no lease, and gets the `present`
    /// ones.
    pub(super) fn open(lib_dir: &Path, present: &Terms) -> (Self, Terms) {
        let path = lib_dir.join(FILE);
        let read = fs::read(&path).and_then(|it| Ok(serde_json::from_slice::<Terms>(&it)?));
        let (sender, mut changes) = watch::channel(read.as_ref().ok().cloned());
        let stored = read.unwrap_or_else(|why| {
            let mut terms = present.clone();
            terms.nodes.extend((why.kind() != io::ErrorKind::NotFound).then_some(UNKNOWN_NODE));
            terms
        });
        tokio::spawn(async move {
            while changes.changed().await.is_ok() {
                let (path, terms) = (path.clone(), changes.borrow_and_update().clone());
                let write = move || os::file::replace(&path, 0o644, &serde_json::to_vec(&terms)?);
                if let Ok(Err(why)) = tokio::task::spawn_blocking(write).await {
                    warn!(error = %why, "cannot store {FILE}: {why}");
                }
            }
        });
        (Self(sender), stored)
    }

    pub(super) fn set(&self, terms: Terms) {
        self.0.send_if_modified(|it| it.replace(terms) != *it);
    }
}
