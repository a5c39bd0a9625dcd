//! The journal of a prepared version, and its recovery after a crash.
//!
//! The name of the file shows the state: [`STAGING`] lists only the hidden directories,
//! [`PREPARED`] is complete, and after [`BEGUN`] the installation has to be completed.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::{Enumeration, Message};

use super::Store;
use crate::disk;
use crate::entry::Entry;
use crate::lineage::Fact;
use crate::place::{Place, Stat, names, optional, split};

pub(super) const STAGING: &str = "staging";
pub(super) const PREPARED: &str = "prepared";
pub(super) const BEGUN: &str = "begun";

/// Tags of the records.
const HEAD: u32 = 1;
const ENTRY: u32 = 2;
const STEP: u32 = 3;
const HELD: u32 = 4;
const FACT: u32 = 5;

/// A prepared version.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    pub(super) head: Head,
    /// All differences to the installed version, in the order of their paths.
    pub(super) entries: Vec<Arc<Entry>>,
    /// In the order of the local paths.
    pub(super) steps: Vec<Step>,
    pub(super) held: Vec<Held>,
    /// Additions to the lineage if this node catches up. Those of a push follow from its entries.
    pub(super) facts: Vec<Fact>,
    pub(super) has_begun: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Head {
    /// Identifies the change among all nodes.
    #[prost(string, tag = "1")]
    pub(super) id: String,
    /// Number and digest of the new version.
    #[prost(uint64, tag = "2")]
    pub(super) number: u64,
    #[prost(string, tag = "3")]
    pub(super) digest: String,
    /// The files come from this host.
    #[prost(bool, tag = "4")]
    pub(super) is_own: bool,
    /// Local paths of the directories that have a hidden directory with new files.
    #[prost(bytes = "vec", repeated, tag = "5")]
    pub(super) anchors: Vec<Vec<u8>>,
}

/// A file that stays as it is.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Held {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) path: Vec<u8>,
    #[prost(string, tag = "2")]
    pub(super) why: String,
}

/// A file of this host that will be replaced, created or removed.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) entry: Arc<Entry>,
    /// The version that it replaces. A hard link is described as a file.
    pub(super) present: Option<Arc<Entry>>,
    pub(super) action: Action,
    /// Index of its anchor, and name of the new file in the hidden directory there.
    pub(super) anchor: u32,
    pub(super) number: u32,
    /// The present content is an edit, or stays under no other name.
    pub(super) needs_backup: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
pub(super) enum Action {
    /// Replace, create or remove the file.
    Replace = 0,
    /// Change only its owner, permissions and attributes.
    Adjust = 1,
    /// Create a directory that is not in the version, for the files below it.
    Parent = 2,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct StoredStep {
    /// `None` for the entry of the journal with this index.
    #[prost(message, tag = "1")]
    entry: Option<Entry>,
    #[prost(uint64, tag = "2")]
    index: u64,
    #[prost(message, tag = "3")]
    present: Option<Entry>,
    #[prost(enumeration = "Action", tag = "4")]
    action: i32,
    #[prost(uint32, tag = "5")]
    anchor: u32,
    #[prost(uint32, tag = "6")]
    number: u32,
    #[prost(bool, tag = "7")]
    needs_backup: bool,
}

impl Journal {
    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        disk::replace_with(path, |file| {
            disk::put(file, HEAD, &self.head)?;
            self.entries.iter().try_for_each(|entry| disk::put(file, ENTRY, &**entry))?;
            self.held.iter().try_for_each(|held| disk::put(file, HELD, held))?;
            self.facts.iter().try_for_each(|fact| disk::put(file, FACT, fact))?;
            self.steps.iter().try_for_each(|step| {
                let index = self.entries.binary_search_by(|it| it.path.cmp(&step.entry.path)).ok();
                let stored = StoredStep {
                    entry: index.is_none().then(|| Entry::clone(&step.entry)),
                    index: index.and_then(|it| it.try_into().ok()).unwrap_or_default(),
                    present: step.present.as_deref().cloned(),
                    action: step.action.into(),
                    anchor: step.anchor,
                    number: step.number,
                    needs_backup: step.needs_backup,
                };
                disk::put(file, STEP, &stored)
            })
        })
    }

    pub(super) fn read(path: &Path) -> io::Result<Option<Self>> {
        let mut journal = Self::default();
        let exists = disk::read_records(path, |tag, field| {
            match u32::try_from(tag) {
                Ok(HEAD) => journal.head = field.decode()?,
                Ok(ENTRY) => journal.entries.push(Arc::new(field.decode()?)),
                Ok(HELD) => journal.held.push(field.decode()?),
                Ok(FACT) => journal.facts.push(field.decode()?),
                Ok(STEP) => {
                    let stored: StoredStep = field.decode()?;
                    let StoredStep { index, anchor, number, needs_backup, .. } = stored;
                    let listed = usize::try_from(index).ok().and_then(|it| journal.entries.get(it));
                    let (action, present) = (stored.action(), stored.present.map(Arc::new));
                    let entry = stored.entry.map(Arc::new).or_else(|| listed.cloned());
                    let entry = entry.ok_or(ErrorKind::InvalidData)?;
                    journal.steps.push(Step {
                        entry,
                        present,
                        action,
                        anchor,
                        number,
                        needs_backup,
                    });
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(exists.then_some(journal))
    }
}

impl Store {
    /// Reads the journal, and removes a preparation that the end of the program has interrupted.
    pub(super) fn recover(&mut self) -> io::Result<()> {
        let begun = Journal::read(&self.directory.join(BEGUN))?;
        let begun = begun.map(|journal| Journal { has_begun: true, ..journal });
        self.journal = begun.or(Journal::read(&self.directory.join(PREPARED))?);
        // The list is not synced. Scans find the directories that a damaged one does not have.
        match Journal::read(&self.directory.join(STAGING)) {
            Ok(Some(staging)) if self.journal.is_none() => self.clean(&staging.head),
            _ => Ok(()),
        }
    }

    /// Lists the hidden directories before they are created.
    pub(super) fn announce(&self, head: &Head) -> io::Result<()> {
        let (mut bytes, path) = (Vec::new(), self.directory.join(STAGING));
        disk::put(&mut bytes, HEAD, head)?;
        disk::create(&path)
            .and_then(|mut it| it.write_all(&bytes))
            .map_err(|it| disk::explain(&path, &it))
    }

    /// Name of the hidden directories of a change.
    pub(super) fn staging_name(&self, head: &Head) -> String {
        let id: String = head.id.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
        format!("{}-{id}", self.tag)
    }

    /// Directory for backups that were copied in advance.
    pub(super) fn reserve(&self) -> PathBuf {
        self.backups.directory.join(&self.tag)
    }

    /// Removes the temporary files of a change.
    pub(super) fn clean(&self, head: &Head) -> io::Result<()> {
        let name = self.staging_name(head);
        for anchor in &head.anchors {
            // A scan removes a directory that is locked or hidden now.
            let directory = self.scope.tree.directory(anchor);
            let _ = directory.and_then(|it| remove_staging(&Place::new(&it, name.clone())));
        }
        let _ = Place::of(&self.reserve()).and_then(|place| remove_staging(&place));
        self.history.discard();
        disk::remove(&self.directory.join(STAGING))
    }

    /// Removes hidden directories of this store that a user has moved, or a mount had hidden.
    pub(super) fn remove_abandoned(&mut self) {
        let current = self.journal.as_ref().map(|journal| self.staging_name(&journal.head));
        for path in std::mem::take(&mut self.found.temporary) {
            let name = split(&path).1;
            if current.as_ref().is_some_and(|it| it.as_bytes() == name) {
                self.found.temporary.insert(path);
            } else if name.starts_with(self.tag.as_bytes()) {
                // The next scan tries again.
                let _ = self.scope.tree.place(&path).and_then(|place| remove_staging(&place));
            }
        }
    }

    /// Removes the prepared version. Without one, this has no effect.
    ///
    /// # Errors
    /// The journal cannot be removed.
    pub(crate) fn discard(&mut self) -> io::Result<()> {
        let Some(journal) = &self.journal else { return Ok(()) };
        // After a crash, the version must not look like a prepared one.
        let name = if journal.has_begun { BEGUN } else { PREPARED };
        disk::remove(&self.directory.join(name))?;
        let head = self.journal.take().unwrap_or_default().head;
        let synced = disk::sync_directory_of(&self.directory.join(name));
        synced.and_then(|()| self.clean(&head))
    }
}

/// Opens a hidden directory. The owner of its anchor could have replaced it by another one.
pub(super) fn open_staging(place: &Place) -> io::Result<Arc<std::os::fd::OwnedFd>> {
    let directory = place.open()?;
    let stat = Stat::of(&directory)?;
    if stat.is_directory()
        && stat.uid == rustix::process::geteuid().as_raw()
        && stat.mode & 0o77 == 0
    {
        return Ok(Arc::new(directory.into()));
    }
    Err(ErrorKind::NotFound.into())
}

pub(super) fn remove_staging(place: &Place) -> io::Result<()> {
    let Some(directory) = optional(open_staging(place))? else { return Ok(()) };
    names(&directory)?.into_iter().try_for_each(|name| Place::new(&directory, name).remove())?;
    place.remove()
}
