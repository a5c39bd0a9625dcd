//! Makes a stopped copy a prefix of the primary again: by `pg_rewind`, or by a full copy.
//!
//! A full copy keeps the old directory under another name if it may have data of its own. If not,
//! it deletes that directory afterwards, or first if the disk has no room for both.

use std::fs;
use std::path::{Path, PathBuf};

use os::file::with_suffix;
use postgresql::key::CopyId;
use postgresql::timeline::Lsn;
use tracing::info;

use super::data::{self, names};
use super::needs::Needs;
use super::settings::Files;
use super::{Place, Server, host, output, psql};
use crate::error::{Error, Result, at, optional};
use crate::record::{Lineage, Record, Role, Store, new_id};

/// Free bytes that remain after a full copy, for its WAL.
pub(crate) const RESERVE: u64 = 128 << 20;

/// The suffix of a directory that is being erased.
const REPLACED: &str = ".replaced";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Method {
    /// The WAL after this position has diverged.
    Rewind(Lsn),
    Copy,
}

pub(crate) struct Repair {
    pub(crate) method: Method,
    /// The configuration for a first copy.
    pub(crate) files: Option<(Files, Needs)>,
    /// The record of the present directory, if that may be erased.
    pub(crate) erasable: Option<Record>,
    pub(crate) system: u64,
    pub(crate) source: CopyId,
    pub(crate) connection: String,
    pub(crate) password: String,
    /// For the new record.
    pub(crate) register: u64,
    pub(crate) lineage: Lineage,
}

impl Repair {
    pub(crate) async fn run(mut self, place: &Place, store: &Store) -> Result {
        host::refuse(&host::programs(place).await)?;
        if let Some((files, needs)) = self.files.take() {
            host::refuse(&needs.missing().await)?;
            place.install_files(files).await?;
        }
        let server = place.require_server().await?;
        host::refuse(&server.as_owner(|it| Ok(host::replaceable(&it.data))).await?)?;
        server.set_password(&self.password)?;
        let data = server.read_data().await?;
        // The new files may name another directory than the one that the keeper has looked at.
        let is_foreign = data.is_some_and(|it| it.is_used && it.identity.system != self.system);
        if is_foreign || server.process().await?.is_some() {
            return Err(Error::Obstacle(format!("{} is in use", server.data.display())));
        }
        self.erasable.take_if(|record| !data.is_some_and(|it| record.describes(&it)));
        match (self.method, self.erasable) {
            (Method::Rewind(fork), Some(record)) => {
                self.rewind(&server, store, record, fork).await?;
            }
            (Method::Rewind(_) | Method::Copy, _) => self.copy(&server, store).await?,
        }
        let data = server.read_data().await?;
        let data = data.ok_or_else(|| Error::Obstacle("the repair has left no data".to_owned()))?;
        let record = Record {
            id: new_id()?,
            identity: data.identity,
            checkpoint: 0,
            register: self.register,
            lineage: self.lineage,
            role: Role::Recovering(self.source),
            is_alien: false,
        };
        store.set(record).await?;
        server.as_owner(|it| remove(&with_suffix(&it.data, REPLACED))).await
    }

    /// It connects as a standby, because waiting clients may have taken all other connections.
    async fn ask_primary(&self, server: &Server, statement: &str) -> Result<String> {
        let connection = format!("{} replication=database", self.connection);
        output(&server.call("psql", [psql::FLAGS, "-d", &connection, "-c", statement])).await
    }

    async fn rewind(&self, server: &Server, store: &Store, record: Record, fork: Lsn) -> Result {
        // Until its first checkpoint, a new primary seems to be on the old timeline.
        self.ask_primary(server, "CHECKPOINT").await?;
        match server.as_owner(move |it| keep_diverged_wal(&it.data, fork)).await {
            Ok(kept) => info!("{} has the WAL that the primary lacks", kept.display()),
            Err(why) => info!("the WAL that the primary lacks cannot be kept: {why}"),
        }
        store.set(record.given_up()).await?;
        let target = format!("--target-pgdata={}", server.data.display());
        let source = format!("--source-server={}", self.connection);
        output(&server.call("pg_rewind", [&target, &source, "--no-ensure-shutdown"])).await?;
        server.make_standby().await
    }

    async fn copy(&self, server: &Server, store: &Store) -> Result {
        let size = "SELECT sum(pg_database_size(oid)) FROM pg_database";
        let unknown = |_| Error::Obstacle("the primary does not report its size".to_owned());
        let size: u64 = self.ask_primary(server, size).await?.parse().map_err(unknown)?;
        let (new, old) =
            (with_suffix(&server.data, ".copying"), with_suffix(&server.data, REPLACED));
        let leftovers = [new.clone(), old.clone()];
        let has_room = || {
            let leftovers = leftovers.clone();
            server.as_owner(move |it| {
                leftovers.iter().try_for_each(|it| remove(it))?;
                Ok(data::space(&it.data)?.free >= size + RESERVE)
            })
        };
        let give_up = async || match self.erasable {
            Some(record) => store.set(record.given_up()).await,
            None => Ok(()),
        };
        if !has_room().await? && self.erasable.is_some() {
            give_up().await?;
            let old = old.clone();
            server.as_owner(move |it| rename(&it.data, &old)).await?;
        }
        if !has_room().await? {
            let (path, needed) = (server.data.display(), (size + RESERVE) >> 20);
            return Err(Error::Obstacle(format!(
                "a copy needs {needed} MB of free space at {path}"
            )));
        }
        let (target, source) = (format!("--pgdata={}", new.display()), &self.connection);
        let arguments = [&target, "--dbname", source, "--checkpoint=fast", "--no-manifest", "-w"];
        output(&server.call("pg_basebackup", arguments)).await?;
        give_up().await?;
        let is_erasable = self.erasable.is_some();
        server.as_owner(move |it| replace(&it.data, &new, is_erasable.then_some(&old))).await
    }
}

/// Replaces the data directory. The former one gets the name `erased`, or else is kept.
fn replace(data: &Path, new: &Path, erased: Option<&Path>) -> Result {
    data::make_standby(new)?;
    let kept = with_suffix(data, &format!(".kept-{}", runtime::now::unix_time()));
    if !names(data)?.is_empty() {
        rename(data, erased.unwrap_or(&kept))?;
    }
    rename(new, data)?;
    if kept.exists() {
        info!("the former data directory is now {}", kept.display());
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> Result {
    fs::rename(from, to).and_then(|()| os::file::sync_directory_of(to)).map_err(at(from))
}

fn remove(directory: &Path) -> Result {
    optional(directory, fs::remove_dir_all(directory)).map(drop)
}

/// Copies the segments from `fork` on, for `pg_waldump`. They replace those of the last rewind.
fn keep_diverged_wal(data: &Path, fork: Lsn) -> Result<PathBuf> {
    let (wal, kept) = (data.join("pg_wal"), with_suffix(data, ".diverged"));
    remove(&kept)?;
    std::os::unix::fs::DirBuilderExt::mode(&mut fs::DirBuilder::new(), 0o700)
        .create(&kept)
        .map_err(at(&kept))?;
    for name in names(&wal)? {
        let path = wal.join(&name);
        let size = path.metadata().map_err(at(&path))?.len();
        let Some(begin) = segment_begin(&name, size).filter(|it| it + size > fork) else {
            continue;
        };
        if is_written(&path, begin)? {
            if data::space(&kept)?.free < size + RESERVE {
                return Err(Error::Obstacle("the disk is nearly full".to_owned()));
            }
            fs::copy(&path, kept.join(name)).map_err(at(&path))?;
        }
    }
    Ok(kept)
}

/// The position at which the segment with this name begins.
fn segment_begin(name: &str, size: u64) -> Option<Lsn> {
    let part = |range| u64::from_str_radix(name.get(range)?, 16).ok();
    (name.len() == 24).then_some((part(8..16)? << 32) + part(16..24)? * size)
}

/// Whether a segment is in use. A recycled one has a former position in its first page header.
fn is_written(path: &Path, begin: Lsn) -> Result<bool> {
    let mut address = [0; 8];
    let read = |file| std::os::unix::fs::FileExt::read_exact_at(&file, &mut address, 8);
    fs::File::open(path).and_then(read).map_err(at(path))?;
    Ok(u64::from_ne_bytes(address) == begin)
}
