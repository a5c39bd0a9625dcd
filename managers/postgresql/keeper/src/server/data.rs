//! Facts about a data directory that need no running server.

use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

use postgresql::timeline::Lsn;
use serde::{Deserialize, Serialize};

use super::Server;
use crate::error::{Result, at, optional};

/// Lower object ids belong to `initdb`.
const FIRST_USER_OID: u32 = 16_384;

/// The object id of the database `postgres`.
const POSTGRES_DATABASE: &str = "base/5";

const CONTROL: &str = "global/pg_control";
const CONTROL_LEN: usize = 8192;
const STANDBY_SIGNAL: &str = "standby.signal";

/// Differs after a directory was copied or restored, even with the same content.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The system identifier of PostgreSQL.
    pub(crate) system: u64,
    /// Of `pg_control`, which is only overwritten in place. Some file systems store no birth time.
    inode: u64,
    birth: Option<SystemTime>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Data {
    pub(crate) identity: Identity,
    /// The position of the last checkpoint. Only a restore lowers it.
    pub(crate) checkpoint: Lsn,
    pub(crate) is_standby: bool,
    /// Whether it has a database or a table that `initdb` has not made.
    pub(crate) is_used: bool,
    /// The highest timeline number in its files.
    pub(crate) timeline: u32,
    pub(crate) space: Space,
}

/// Bytes of a file system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Space {
    pub(crate) free: u64,
    pub(crate) size: u64,
}

/// The file system that has this path, or would have it.
pub(crate) fn space(path: &Path) -> Result<Space> {
    let existing = path.ancestors().find(|it| it.exists()).unwrap_or(path);
    let it = rustix::fs::statvfs(existing).map_err(|why| at(path)(why.into()))?;
    Ok(Space { free: it.f_bavail * it.f_frsize, size: it.f_blocks * it.f_frsize })
}

pub(crate) fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = optional(directory, fs::read_dir(directory))?.into_iter().flatten();
    entries.map(|it| Ok(it.map_err(at(directory))?.file_name().display().to_string())).collect()
}

/// `None` if the directory has no database, or its `pg_control` is cut off.
pub(crate) fn read(directory: &Path) -> Result<Option<Data>> {
    let path = directory.join(CONTROL);
    let Some(mut control) = optional(&path, fs::File::open(&path))? else { return Ok(None) };
    let (mut words, file) = ([[0; 8]; CONTROL_LEN / 8], control.metadata().map_err(at(&path))?);
    match control.read_exact(words.as_flattened_mut()) {
        Err(why) if why.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(None),
        result => result.map_err(at(&path))?,
    }
    // `ControlFileData` begins alike in all supported versions.
    let [system, _versions, _state, _time, checkpoint, ..] = words.map(u64::from_ne_bytes);
    let has_own = |part: &str| -> Result<bool> {
        let is_own = |name: &String| name.parse().is_ok_and(|it: u32| it >= FIRST_USER_OID);
        Ok(names(&directory.join(part))?.iter().any(is_own))
    };
    let number = |name: &String| u32::from_str_radix(name.strip_suffix(".history")?, 16).ok();
    let signal = directory.join(STANDBY_SIGNAL);
    Ok(Some(Data {
        identity: Identity { system, inode: file.ino(), birth: file.created().ok() },
        checkpoint,
        is_standby: signal.try_exists().map_err(at(&signal))?,
        is_used: has_own("base")? || has_own(POSTGRES_DATABASE)?,
        timeline: names(&directory.join("pg_wal"))?.iter().filter_map(number).max().unwrap_or(1),
        space: space(directory)?,
    }))
}

pub(crate) fn make_standby(directory: &Path) -> Result {
    let path = directory.join(STANDBY_SIGNAL);
    let created = fs::File::create(&path).and_then(|it| it.sync_all());
    created.and_then(|()| os::file::sync_directory_of(&path)).map_err(at(&path))
}

impl Server {
    pub(crate) async fn read_data(&self) -> Result<Option<Data>> {
        self.as_owner(|it| read(&it.data)).await
    }

    /// Makes the checkpoint that was last read durable. The server may not have synced it yet.
    pub(crate) async fn sync_control(&self) -> Result {
        self.as_owner(|it| Ok(fs::File::open(it.data.join(CONTROL))?.sync_data()?)).await
    }

    pub(crate) async fn make_standby(&self) -> Result {
        self.as_owner(|it| make_standby(&it.data)).await
    }
}
