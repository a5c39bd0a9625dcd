//! Readers of the state that earlier releases have stored.
//!
//! | release | difference |
//! |---|---|
//! | 0.3 | one journal in another format; devices in the index; backups that never expire |
//! | 0.3, 0.4 | no lineage |
//! | 0.3 to 0.5 | no [owner](crate::ownership), and no version in the register |
//!
//! The identity that 0.4 has recorded for an XFS cannot be converted while the file system is
//! absent, so each scan compares it: see [`former_identity`](crate::mounts::former_identity).

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use prost::Message;

use super::journal::{BEGUN, Head, Held, Journal, PREPARED};
use super::{INDEX, Store};
use crate::disk;
use crate::entry::{Entry, as_path};
use crate::history::{Item, VersionLog};
use crate::index::Identity;
use crate::lineage::{Fact, Lineage, Stamp};
use crate::manifest::{Base, Manifest};
use crate::place::{optional, parents};

/// Tag of a [`Device`] in the index.
const DEVICE: u64 = 2;

/// Number of lower versions whose logs are tried to tell a gap in a history from its beginning.
const MAX_GAP: u64 = 16;

/// The journal of release 0.3.
#[derive(Clone, PartialEq, Eq, Message)]
struct Legacy {
    #[prost(string, tag = "1")]
    change: String,
    #[prost(uint64, tag = "2")]
    number: u64,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<Entry>,
    #[prost(message, repeated, tag = "4")]
    steps: Vec<LegacyStep>,
    #[prost(message, repeated, tag = "5")]
    kept: Vec<Entry>,
    #[prost(bool, tag = "6")]
    is_own: bool,
    #[prost(bool, tag = "7")]
    has_begun: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct LegacyStep {
    #[prost(message, required, tag = "1")]
    entry: Entry,
    #[prost(bytes = "vec", tag = "2")]
    temporary: Vec<u8>,
}

/// The directories that release 0.3 has found on a device.
#[derive(Clone, PartialEq, Eq, Message)]
struct Device {
    #[prost(uint64, tag = "1")]
    device: u64,
    #[prost(message, required, tag = "2")]
    directories: Directories,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Directories {
    #[prost(bytes = "vec", repeated, tag = "1")]
    paths: Vec<Vec<u8>>,
}

impl Store {
    /// Converts all that was stored in an earlier format.
    pub(super) fn migrate(&mut self) -> io::Result<()> {
        self.migrate_index();
        self.migrate_lineage();
        self.migrate_journal()
    }

    /// Marks the directories that have left their device since the last scan of release 0.3.
    fn migrate_index(&mut self) {
        let mut mounts = self.index.mounts().clone();
        // The records before a damaged one are usable.
        let _ = disk::read_records(&self.directory.join(INDEX), |tag, field| {
            if tag != DEVICE {
                return Ok(());
            }
            let Device { device, directories } = field.decode()?;
            for path in directories.paths {
                let present = as_path(&path).ancestors().find_map(|path| path.metadata().ok());
                let is_covered = parents(&path).any(|parent| mounts.contains_key(parent));
                if !is_covered && present.is_some_and(|present| present.dev() != device) {
                    mounts.insert(path, Identity::MAX);
                }
            }
            Ok(())
        });
        self.index.set_mounts(mounts);
    }

    /// Completes the lineage from the history, if it does not reach the installed version.
    fn migrate_lineage(&mut self) {
        let Base { number, manifest, .. } = self.base();
        if self.lineage().head() != Stamp::of(*number, manifest) {
            let lineage =
                self.lineage().trace(*number, manifest, |number| self.history.log(number));
            self.state.set_lineage(lineage);
        }
    }

    /// Converts a journal of release 0.3. The files that it has not replaced yet become pending.
    fn migrate_journal(&mut self) -> io::Result<()> {
        for name in ["incomplete", "journal"] {
            let path = self.directory.join(name);
            let Some(bytes) = optional(fs::read(&path))? else { continue };
            let Legacy { change, number, entries, steps, kept, is_own, has_begun } =
                Legacy::decode(&bytes[..])?;
            for step in steps.iter().filter(|step| !step.temporary.is_empty()) {
                optional(disk::remove(as_path(&step.temporary)))?;
            }
            if has_begun {
                self.changed
                    .installed
                    .extend(steps.iter().map(|it| self.scope.local(&it.entry.path)));
                self.store_changed()?;
            }
            if name == "journal" {
                let entries: Vec<_> = entries.into_iter().map(Arc::new).collect();
                let digest = self.base().manifest.with(&entries).digest();
                let held = steps.into_iter().map(|step| step.entry).chain(kept);
                let why = "an upgrade has interrupted the installation";
                let held = held.map(|it| Held { path: it.path, why: why.into() });
                let held = held.collect();
                let head = Head { id: change, number, digest, is_own, anchors: Vec::new() };
                let journal = Journal { head, entries, held, ..Journal::default() };
                journal.write(&self.directory.join(if has_begun { BEGUN } else { PREPARED }))?;
            }
            disk::remove(&path)?;
        }
        Ok(())
    }
}

impl Lineage {
    /// Derives the lineage of a version from its logs.
    /// It continues this lineage if the logs lead back to it.
    pub(crate) fn trace(
        &self,
        mut number: u64,
        manifest: &Manifest,
        mut log: impl FnMut(u64) -> Option<(VersionLog, Vec<Item>)>,
    ) -> Self {
        let mut stamp = Stamp::of(number, manifest);
        let (mut manifest, mut steps) = (manifest.clone(), Vec::new());
        while number > 0 && stamp != self.head() {
            let found = log(number).filter(|(record, _)| record.previous < number);
            let mut lower = (number.saturating_sub(MAX_GAP).max(1)..number).rev();
            if found.is_none() && lower.any(|it| log(it).is_some()) {
                // Trimming removes the oldest logs, and a rollback in release 0.4 leaves a gap.
                // After a rollback, a lower number is no sign of an ancestor.
                steps.push(vec![Fact::version(stamp)]);
                number = 0;
                break;
            }
            let (VersionLog { previous, .. }, items) = found.unwrap_or_default();
            steps.push(Self::step(previous, stamp, items.iter().map(|it| &it.before.path[..])));
            items.into_iter().for_each(|item| manifest.set(item.before));
            (number, stamp) = (previous, Stamp::of(previous, &manifest));
        }
        let mut lineage = if number == 0 { Self::default() } else { self.clone() };
        lineage.extend(steps.iter().rev().flatten());
        lineage
    }
}

/// Whether the backups from before this Unix time may be deleted. Those of release 0.3 count from
/// the upgrade, when a marker is created in the `directory` of all groups.
pub(crate) fn may_expire_backups(directory: &Path, before: i64) -> bool {
    let marker = directory.join("expiry");
    // It usually exists.
    let _ = File::create_new(&marker);
    marker.metadata().is_ok_and(|marker| marker.mtime() < before)
}
