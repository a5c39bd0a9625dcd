//! Keeps the state of a replica before that of the cluster replaces it, after an accepted loss.
//!
//! The copies are in `set-aside-1`, `set-aside-2` and so on. Each of these is a state directory.

use std::path::PathBuf;

use super::Database;
use crate::host::opening::Unopened;
use crate::replication::{Stored, Write};
use crate::{Error, lock};

impl Database {
    /// Copies a group into the first directory that lacks it, and returns that one. Blocks.
    pub(in crate::host) fn set_aside(&self, group: &str) -> Result<PathBuf, Error> {
        let (_exclusive, mut number) = (lock(&self.aside), 0);
        let (path, copy) = loop {
            number += 1;
            let path = self.dir.0.join(format!("set-aside-{number}"));
            let copy = match Self::open(&path) {
                Ok(copy) => copy,
                // The operator reads this one.
                Err(Unopened::InUse(_)) => continue,
                Err(Unopened::Failed(why)) => return Err(why),
            };
            if !copy.stored_groups()?.iter().any(|it| it == group) {
                break (path, copy);
            }
        };
        let Stored { meta, snapshot, entries, .. } = self.load(group)?;
        let from = snapshot.as_ref().map_or(0, |it| it.position.index) + 1;
        let snapshot = snapshot.map(|it| copy.stage(group, it)).transpose()?;
        copy.write(group, Write { meta: meta.unwrap_or_default(), snapshot, from, entries })?;
        Ok(path)
    }
}
