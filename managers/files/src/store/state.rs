//! The installed version on disk: a list of all entries, and the changes that were appended since.
//! So a small change takes the same time in every group.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message;
use sha2::{Digest, Sha256};

use super::journal::Journal;
use crate::disk::{self, Field};
use crate::entry::Entry;

use crate::lineage::{Fact, Lineage, Stamp};
use crate::manifest::{Base, Format};

pub(super) const INSTALLED: &str = "installed";

/// Tags of the records.
const NUMBER: u32 = 1;
const ENTRY: u32 = 2;
const KEPT: u32 = 3;
const DELTA: u32 = 4;
const FACT: u32 = 5;
const LEFTOVER: u32 = 6;

/// The list is written again after changes of this many entries, and a quarter of its length.
const MAX_APPENDED: usize = 1000;

/// The first record, with the tag [`NUMBER`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Header {
    /// Number of the version, 0 before the first.
    #[prost(uint64, tag = "1")]
    number: u64,
}

/// A change of the state. An empty one ends the list.
#[derive(Clone, PartialEq, Eq, Message)]
struct Delta {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(bool, tag = "2")]
    is_sum: bool,
    #[prost(string, tag = "3")]
    change: String,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<Entry>,
    #[prost(message, repeated, tag = "5")]
    kept: Vec<Entry>,
    #[prost(bytes = "vec", repeated, tag = "6")]
    settled: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "7")]
    facts: Vec<Fact>,
    #[prost(message, repeated, tag = "8")]
    leftovers: Vec<Entry>,
}

/// The files of this host that differ from a version after its installation.
#[derive(Debug, Default)]
pub(super) struct Exceptions {
    /// Origins of the files that were kept, and paths that are no longer kept.
    pub(super) kept: Vec<Entry>,
    pub(super) settled: Vec<Vec<u8>>,
    pub(super) leftovers: Vec<Entry>,
    /// Paths that leave the version because they are excluded. Their files stay.
    pub(super) excluded: Vec<Vec<u8>>,
}

/// An encoded [`Delta`] with its SHA-256, which shows a write that a crash has interrupted.
#[derive(Clone, PartialEq, Eq, Message)]
struct Sealed {
    #[prost(bytes = "vec", tag = "1")]
    delta: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    digest: Vec<u8>,
}

/// The installed version.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    path: PathBuf,
    pub(super) base: Base,
    pub(super) format: Format,
    pub(super) lineage: Arc<Lineage>,
    /// See [`Store::is_leftover`](super::Store::is_leftover).
    pub(super) leftovers: Arc<BTreeMap<Vec<u8>, Entry>>,
    /// Id of the last change that was installed.
    pub(super) change: String,
    /// Size of the appended changes in entries; `None` if nothing can be appended to the file.
    appended: Option<usize>,
}

impl State {
    pub(super) fn load(directory: &Path) -> io::Result<Self> {
        let mut state = Self { path: directory.join(INSTALLED), ..Self::default() };
        let mut entries: Vec<Arc<Entry>> = Vec::new();
        let read = disk::read_records(&state.path.clone(), |tag, field| {
            match (u32::try_from(tag), field) {
                (Ok(NUMBER), Field::Number(number)) => state.base.number = number,
                (Ok(ENTRY), _) => entries.push(Arc::new(field.decode()?)),
                (Ok(KEPT), _) => {
                    let entry: Entry = field.decode()?;
                    state.base.kept.insert(entry.path.clone(), entry);
                }
                (Ok(FACT), _) => Arc::make_mut(&mut state.lineage).extend([&field.decode()?]),
                (Ok(LEFTOVER), _) => {
                    let entry: Entry = field.decode()?;
                    Arc::make_mut(&mut state.leftovers).insert(entry.path.clone(), entry);
                }
                (Ok(DELTA), _) => {
                    let Sealed { delta, digest } = field.decode()?;
                    if digest[..] != Sha256::digest(&delta)[..] {
                        return Err(io::Error::new(ErrorKind::InvalidData, "wrong checksum"));
                    } else if state.appended.is_none() {
                        state.base.manifest = std::mem::take(&mut entries).into_iter().collect();
                    }
                    let mut delta = Delta::decode(&delta[..])?;
                    let entries: Vec<_> = delta.entries.drain(..).map(Arc::new).collect();
                    state.apply(&delta, &entries);
                }
                _ => {}
            }
            Ok(())
        });
        match read {
            // The last change is incomplete. Its journal still exists.
            Err(why) if why.kind() == ErrorKind::InvalidData && state.appended.is_some() => {
                state.appended = None;
            }
            Err(why) => return Err(why),
            Ok(_) if state.appended.is_none() => {
                state.base.manifest = entries.into_iter().collect();
            }
            Ok(_) => {}
        }
        Ok(state)
    }

    /// Replaces the lineage. The next change stores it.
    pub(super) fn set_lineage(&mut self, lineage: Lineage) {
        (self.lineage, self.appended) = (Arc::new(lineage), None);
    }

    fn apply(&mut self, delta: &Delta, entries: &[Arc<Entry>]) {
        let Base { number, manifest, kept } = &mut self.base;
        (*number, self.format) = (delta.number, Format::new(delta.is_sum));
        self.change.clone_from(&delta.change);
        for entry in entries {
            kept.remove(&entry.path);
            manifest.set_shared(entry);
        }
        delta.settled.iter().for_each(|path| drop(kept.remove(path)));
        kept.extend(delta.kept.iter().map(|entry| (entry.path.clone(), entry.clone())));
        for path in entries.iter().map(|it| &it.path).chain(&delta.settled) {
            if self.leftovers.contains_key(path) {
                Arc::make_mut(&mut self.leftovers).remove(path);
            }
        }
        for entry in &delta.leftovers {
            Arc::make_mut(&mut self.leftovers).insert(entry.path.clone(), entry.clone());
        }
        if !delta.facts.is_empty() {
            Arc::make_mut(&mut self.lineage).extend(&delta.facts);
        }
        let size = entries.len().max(delta.facts.len()) + delta.leftovers.len();
        *self.appended.get_or_insert(0) += 1 + size + delta.kept.len() + delta.settled.len();
    }

    fn unchanged(&self) -> Delta {
        let (number, is_sum) = (self.base.number, self.format == Format::Sum);
        Delta { number, is_sum, change: self.change.clone(), ..Delta::default() }
    }

    /// Forgets the origins of kept files, and that they are leftovers, except these.
    pub(super) fn settle(&mut self, settled: &[Vec<u8>], leftovers: Vec<Entry>) -> io::Result<()> {
        self.store(Delta { settled: settled.to_vec(), leftovers, ..self.unchanged() }, &[])
    }

    /// Records the origins and the leftovers of another file system.
    pub(super) fn set_foreign(
        &mut self,
        kept: Vec<Entry>,
        leftovers: Vec<Entry>,
    ) -> io::Result<()> {
        self.store(Delta { kept, leftovers, ..self.unchanged() }, &[])
    }

    /// Forgets the version and its lineage. The files of this host become `kept` or `leftovers`.
    pub(super) fn reset(&mut self, kept: Vec<Entry>, leftovers: Vec<Entry>) -> io::Result<()> {
        let mut empty = Self { path: self.path.clone(), ..Self::default() };
        // A failed write may have replaced the file.
        self.appended = None;
        empty.set_foreign(kept, leftovers)?;
        *self = empty;
        Ok(())
    }

    /// Records an installation.
    pub(super) fn install(&mut self, journal: &Journal, exceptions: Exceptions) -> io::Result<()> {
        let Journal { head, entries, .. } = journal;
        let Exceptions { kept, settled, leftovers, excluded } = exceptions;
        let (number, change, mut facts) = (head.number, head.id.clone(), journal.facts.clone());
        if !facts.iter().any(Fact::is_version) && number != self.base.number {
            // A push of named files also lists those that it does not change.
            let base = &self.base.manifest;
            let changes = entries.iter().filter(|it| !base.version_shared(&it.path).is_same(it));
            let stamp = Stamp::of(number, &base.with(entries));
            facts.extend(Lineage::step(self.base.number, stamp, changes.map(|it| &it.path[..])));
            facts.extend(excluded.iter().map(|path| Fact::excluded(stamp, path)));
        }
        let is_sum = Format::of(&head.digest) == Format::Sum;
        let delta = Delta { number, is_sum, change, kept, settled, ..Delta::default() };
        self.store(Delta { facts, leftovers, ..delta }, entries)
    }

    /// Changes the state on disk, and then in memory.
    fn store(&mut self, mut delta: Delta, entries: &[Arc<Entry>]) -> io::Result<()> {
        let mut next = self.clone();
        next.apply(&delta, entries);
        let limit = MAX_APPENDED + self.base.manifest.len() / 4;
        if self.appended.take().is_some() && next.appended.is_some_and(|size| size <= limit) {
            delta.entries = entries.iter().map(|entry| Entry::clone(entry)).collect();
            crate::interruption::step()?;
            let mut file = OpenOptions::new().append(true).open(&self.path)?;
            let appended = put_delta(&mut file, &delta).and_then(|()| file.sync_data());
            appended.map_err(|why| disk::explain(&self.path, &why))?;
        } else {
            disk::replace_with(&self.path, |file| {
                let Base { number, manifest, kept } = &next.base;
                Arc::make_mut(&mut next.lineage).trim(manifest);
                file.write_all(&Header { number: *number }.encode_to_vec())?;
                manifest.entries().try_for_each(|entry| disk::put(file, ENTRY, entry))?;
                kept.values().try_for_each(|entry| disk::put(file, KEPT, entry))?;
                next.lineage.facts().try_for_each(|fact| disk::put(file, FACT, &fact))?;
                next.leftovers.values().try_for_each(|entry| disk::put(file, LEFTOVER, entry))?;
                put_delta(file, &next.unchanged())
            })?;
            next.appended = Some(0);
        }
        *self = next;
        Ok(())
    }
}

fn put_delta(file: &mut impl Write, delta: &Delta) -> io::Result<()> {
    let delta = delta.encode_to_vec();
    disk::put(file, DELTA, &Sealed { digest: Sha256::digest(&delta).to_vec(), delta })
}
