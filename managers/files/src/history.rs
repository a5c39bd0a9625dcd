//! The history of a group on this node: a log for each version, and the contents of its files.
//!
//! `NUMBER.log` has a [`VersionLog`] and the previous version of each changed file, so going back
//! from the installed version gives any older one. `NUMBER.pack` has compressed contents, which are
//! found by their SHA-256 and stored once. Above the limit, the oldest files are removed.
//!
//! A file for each content would take a block and an inode for each small file. A database file
//! needs free space and a compaction to shrink, and the history must give way on a full disk.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message;
use sha2::{Digest, Sha256};

use crate::disk::{self, Unsynced};
use crate::entry::Entry;
use crate::manifest::Manifest;
use crate::metadata::{BUFFER, read_parts};

const LOG: &str = "log";
const PACK: &str = "pack";

/// Name of the files of a prepared version, without their extension.
const NEXT: &str = "next";

/// Tags of the records in a log.
const RECORD: u32 = 1;
const ITEM: u32 = 2;

/// Files take whole blocks of this many bytes.
const BLOCK: u64 = 4096;

/// A pack ends with an index and the number of its rows (64 bits). A row is the first half of a
/// digest and a position (64 bits). A content is LZ4 blocks with their length (32 bits), and a 0.
const ROW: usize = 24;

/// A version of a group.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VersionLog {
    /// Id of the change.
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(uint64, tag = "2")]
    pub(crate) number: u64,
    /// The version that the log leads back to.
    #[prost(uint64, tag = "3")]
    pub(crate) previous: u64,
    /// Unix time in seconds.
    #[prost(sint64, tag = "4")]
    pub(crate) time: i64,
    /// Node and user that have made the version; empty if unknown.
    #[prost(string, tag = "5")]
    pub(crate) node: String,
    #[prost(string, tag = "6")]
    pub(crate) user: String,
    #[prost(string, tag = "7")]
    pub(crate) message: String,
}

/// A file that a version has changed.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Item {
    #[prost(message, required, tag = "1")]
    pub(crate) before: Entry,
    #[prost(bool, tag = "2")]
    pub(crate) is_removed: bool,
}

#[derive(Debug)]
pub(crate) struct History {
    directory: PathBuf,
    files: Mutex<Files>,
}

#[derive(Debug, Default)]
struct Files {
    /// In bytes.
    limit: u64,
    /// Sizes by the number of the version.
    logs: BTreeMap<u64, u64>,
    packs: BTreeMap<u64, u64>,
    /// Pack and position of each content.
    contents: BTreeMap<u128, (u64, u64)>,
}

/// The error for a version that the history does not have.
pub(crate) fn lacks(number: u64) -> io::Error {
    io::Error::new(ErrorKind::NotFound, format!("the history of this node lacks version {number}"))
}

fn key(digest: &[u8]) -> u128 {
    digest.first_chunk().map_or(0, |half| u128::from_be_bytes(*half))
}

impl History {
    /// Damaged files count as missing: the history never keeps a group from working.
    pub(crate) fn open(directory: PathBuf, limit: u64) -> Self {
        let history = Self { directory, files: Mutex::new(Files { limit, ..Files::default() }) };
        for file in fs::read_dir(&history.directory).into_iter().flatten().flatten() {
            let name = file.file_name().into_string().unwrap_or_default();
            if let Some((Ok(number), kind)) = name.split_once('.').map(|it| (it.0.parse(), it.1)) {
                let _ = history.register(number, kind);
            }
        }
        history
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, name: impl std::fmt::Display, kind: &str) -> PathBuf {
        self.directory.join(format!("{name}.{kind}"))
    }

    fn register(&self, number: u64, kind: &str) -> io::Result<()> {
        let (file, mut files) = (File::open(self.path(number, kind))?, self.files());
        let size = file.metadata()?.len();
        let sizes = if kind == LOG { &mut files.logs } else { &mut files.packs };
        sizes.insert(number, size.next_multiple_of(BLOCK));
        if kind == PACK {
            let (mut count, end) = ([0; 8], size.saturating_sub(8));
            file.read_exact_at(&mut count, end)?;
            let len = u64::from_be_bytes(count).saturating_mul(24).min(end);
            let mut rows = vec![0; usize::try_from(len).map_err(io::Error::other)?];
            file.read_exact_at(&mut rows, end - len)?;
            for row in rows.chunks_exact(ROW) {
                let position = row.last_chunk().map_or(0, |it| u64::from_be_bytes(*it));
                files.contents.insert(key(row), (number, position));
            }
        }
        Ok(())
    }

    pub(crate) fn set_limit(&self, limit: u64) {
        self.files().limit = limit;
        self.trim();
    }

    /// Removes the oldest files above the limit. Logs keep up to a quarter of it.
    fn trim(&self) {
        let files = &mut *self.files();
        let (mut logs, mut packs): (u64, u64) =
            (files.logs.values().sum(), files.packs.values().sum());
        while logs + packs > files.limit {
            let is_log = logs > files.limit / 4 || packs == 0;
            let (sizes, total) =
                if is_log { (&mut files.logs, &mut logs) } else { (&mut files.packs, &mut packs) };
            let Some((number, size)) = sizes.pop_first() else { return };
            *total -= size;
            // The next start finds a file that stays.
            let _ = disk::remove(&self.path(number, if is_log { LOG } else { PACK }));
            if !is_log {
                files.contents.retain(|_, (pack, _)| *pack != number);
            }
        }
    }

    /// Begins the files of the version that `entries` make of `base`.
    pub(crate) fn begin(
        &self,
        record: &VersionLog,
        base: &Manifest,
        entries: &[Arc<Entry>],
    ) -> io::Result<Writer<'_>> {
        let limit = self.files().limit;
        if limit == 0 {
            return Err(ErrorKind::QuotaExceeded.into());
        }
        fs::create_dir_all(&self.directory)?;
        let items = entries.iter().map(|it| (base.version(&it.path), it));
        let items = items.filter(|(before, after)| !before.is_same(after));
        let items = items.map(|(before, after)| Item { before, is_removed: after.is_missing() });
        let log = self.write_log(record, items)?;
        // The cluster needs its disk more than its history.
        let disk = rustix::fs::fstatvfs(&log)?;
        let room = (limit / 2).min(disk.f_bavail.saturating_mul(disk.f_frsize) / 4);
        Ok(Writer { history: self, log, pack: None, rows: BTreeMap::new(), len: 0, room })
    }

    fn write_log(
        &self,
        record: &VersionLog,
        mut items: impl Iterator<Item = Item>,
    ) -> io::Result<File> {
        let mut file = BufWriter::new(disk::create(&self.path(NEXT, LOG))?);
        let written = items.try_for_each(|item| disk::put(&mut file, ITEM, &item));
        // The record comes last, and shows that the log is complete.
        let written = written.and_then(|()| disk::put(&mut file, RECORD, record));
        written.and_then(|()| Ok(file.into_inner()?)).inspect_err(|_| self.discard())
    }

    /// Adds the log of a version that another node has.
    pub(crate) fn import(&self, record: &VersionLog, items: Vec<Item>) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        self.write_log(record, items.into_iter())?;
        self.commit(record.number);
        Ok(())
    }

    /// Adds the prepared files, if there are any.
    pub(crate) fn commit(&self, number: u64) {
        for kind in [PACK, LOG] {
            let renamed = disk::rename(&self.path(NEXT, kind), &self.path(number, kind));
            let _ = renamed.and_then(|()| self.register(number, kind));
        }
        self.trim();
    }

    pub(crate) fn discard(&self) {
        // The next version replaces a leftover.
        [PACK, LOG].into_iter().for_each(|kind| drop(disk::remove(&self.path(NEXT, kind))));
    }

    /// Reads the log of a version, and passes its files to `take`.
    pub(crate) fn read(
        &self,
        number: u64,
        mut take: impl FnMut(Item) -> io::Result<()>,
    ) -> io::Result<VersionLog> {
        let mut record: Option<VersionLog> = None;
        disk::read_records(&self.path(number, LOG), |tag, field| {
            if tag == u64::from(ITEM) {
                take(field.decode()?)
            } else {
                field.decode().map(|it| record = Some(it))
            }
        })?;
        record.filter(|it| it.number == number && it.previous < number).ok_or_else(|| lacks(number))
    }

    /// The whole log of a version, if it can be read.
    pub(crate) fn log(&self, number: u64) -> Option<(VersionLog, Vec<Item>)> {
        let mut items = Vec::new();
        let record = self.read(number, |item| {
            items.push(item);
            Ok(())
        });
        Some((record.ok()?, items))
    }

    /// The files of the older version `wanted`, from those of the version `number`.
    pub(crate) fn version(
        &self,
        mut number: u64,
        manifest: &Manifest,
        wanted: u64,
    ) -> io::Result<Manifest> {
        let mut manifest = manifest.clone();
        while number > wanted {
            let undo = |item: Item| {
                manifest.set(item.before);
                Ok(())
            };
            number = self.read(number, undo)?.previous;
        }
        if number == wanted { Ok(manifest) } else { Err(lacks(wanted)) }
    }

    /// Passes a content to `take` in parts. The caller checks its digest.
    pub(crate) fn content(
        &self,
        digest: &[u8],
        mut take: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let found = self.files().contents.get(&key(digest)).copied();
        let (pack, position) =
            found.ok_or_else(|| io::Error::other("no node keeps its content"))?;
        let mut file = File::open(self.path(pack, PACK))?;
        file.seek(SeekFrom::Start(position))?;
        let (mut len, mut block, mut part) = ([0; 4], Vec::new(), vec![0; BUFFER]);
        loop {
            file.read_exact(&mut len)?;
            block.clear();
            if (&mut file)
                .take(u32::from_be_bytes(len).min(1 << 20).into())
                .read_to_end(&mut block)?
                == 0
            {
                return Ok(());
            }
            let len =
                lz4_flex::block::decompress_into(&block, &mut part).map_err(io::Error::other)?;
            take(&part[..len])?;
        }
    }
}

/// Writes the contents of a prepared version, as far as they fit.
pub(crate) struct Writer<'h> {
    history: &'h History,
    log: File,
    pack: Option<BufWriter<File>>,
    rows: BTreeMap<u128, u64>,
    /// Size of the pack, and its limit.
    len: u64,
    room: u64,
}

impl Writer<'_> {
    /// Adds the content of `entry` if it is new, and if the file of `open` has it.
    pub(crate) fn add(&mut self, entry: &Entry, open: impl FnOnce() -> io::Result<File>) {
        let key = key(&entry.content);
        let is_known =
            self.rows.contains_key(&key) || self.history.files().contents.contains_key(&key);
        if is_known || self.len.saturating_add(entry.size) >= self.room {
            return;
        }
        let Ok(file) = open() else { return };
        if file.metadata().is_ok_and(|it| it.len() == entry.size)
            && self.write(entry, &file).is_err()
        {
            (self.pack, self.room) = (None, 0);
            let _ = disk::remove(&self.history.path(NEXT, PACK));
        }
    }

    fn write(&mut self, entry: &Entry, file: &File) -> io::Result<()> {
        let pack = match &mut self.pack {
            Some(pack) => pack,
            none => none.insert(BufWriter::with_capacity(
                BUFFER,
                disk::create(&self.history.path(NEXT, PACK))?,
            )),
        };
        let (position, mut digest) = (self.len, Sha256::new());
        let mut put = |block: &[u8]| {
            let len = u32::try_from(block.len()).map_err(io::Error::other)?;
            self.len += u64::from(len) + 4;
            pack.write_all(&len.to_be_bytes()).and_then(|()| pack.write_all(block))
        };
        read_parts(file, entry.size, |part| {
            digest.update(part);
            put(&lz4_flex::block::compress(part))
        })?;
        put(&[])?;
        if digest.finalize()[..] == entry.content[..] {
            self.rows.insert(key(&entry.content), position);
        }
        Ok(())
    }

    pub(crate) fn finish(self, unsynced: &mut Unsynced) {
        let finished = self.pack.map_or(Ok(()), |mut pack| {
            for (key, position) in &self.rows {
                pack.write_all(&[&key.to_be_bytes()[..], &position.to_be_bytes()].concat())?;
            }
            pack.write_all(&u64::try_from(self.rows.len()).unwrap_or_default().to_be_bytes())?;
            unsynced.add(pack.into_inner()?)
        });
        if finished.and_then(|()| unsynced.add(&self.log)).is_err() {
            let _ = disk::remove(&self.history.path(NEXT, PACK));
        }
    }
}
