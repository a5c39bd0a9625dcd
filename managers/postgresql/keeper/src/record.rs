//! The identity of the copy on this host, in `/var/lib/cluster/postgresql`.
//!
//! An id stands for a data directory whose WAL only grows. So it is void when the directory has
//! been replaced or restored, or when the register has noticed that this host was restored.

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use postgresql::key::CopyId;
use postgresql::timeline::Lsn;
use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};

use crate::error::{Result, at, optional};
use crate::server::Place;
use crate::server::data::{Data, Identity};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) id: CopyId,
    pub(crate) identity: Identity,
    /// A checkpoint that the data has had. It shows the restore of an older backup into the same
    /// files; `progress.rs` detects a newer one.
    pub(crate) checkpoint: Lsn,
    /// The id of this host's copy of the register.
    pub(crate) register: u64,
    pub(crate) lineage: Lineage,
    pub(crate) role: Role,
    /// Whether it may have data that no other copy has had. Such a directory is never erased.
    pub(crate) is_alien: bool,
}

/// Timeline numbers can be compared only within one lineage. Each consent begins another.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Lineage {
    pub(crate) era: u64,
    pub(crate) epoch: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Primary,
    /// The server may still be on the timeline of the former primary.
    Promoting,
    /// With the last primary that it has followed.
    Standby(Option<CopyId>),
    /// A repaired copy, which needs WAL of this primary before it accepts a connection.
    Recovering(CopyId),
    /// The data is unusable until a repair has ended.
    Repairing,
}

impl Record {
    /// Whether this is the record of that directory.
    pub(crate) fn describes(&self, data: &Data) -> bool {
        self.identity == data.identity && self.checkpoint <= data.checkpoint
    }

    pub(crate) const fn given_up(self) -> Self {
        Self { role: Role::Repairing, checkpoint: 0, ..self }
    }

    pub(crate) const fn source(&self) -> Option<CopyId> {
        match self.role {
            Role::Standby(source) => source,
            Role::Recovering(source) => Some(source),
            Role::Primary | Role::Promoting | Role::Repairing => None,
        }
    }
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| io::Error::other("no random numbers"))?;
    Ok(bytes)
}

pub(crate) fn new_id() -> Result<CopyId> {
    Ok(CopyId(u64::from_ne_bytes(random()?)))
}

/// The file, and its content.
#[derive(Clone)]
pub(crate) struct Store {
    /// Locked until a write has ended, also if its caller has given up.
    path: Arc<Mutex<PathBuf>>,
    record: Arc<watch::Sender<Option<Record>>>,
}

impl Store {
    /// A damaged record counts as none, so that the copy gets a new id.
    pub(crate) fn open(place: &Place) -> Result<Self> {
        let path = place.durable("json");
        let record =
            optional(&path, fs::read(&path))?.and_then(|it| serde_json::from_slice(&it).ok());
        Ok(Self { path: Arc::new(Mutex::new(path)), record: Arc::new(watch::Sender::new(record)) })
    }

    pub(crate) fn get(&self) -> Option<Record> {
        *self.record.borrow()
    }

    /// Whether a write is under way. Its caller may have given up.
    pub(crate) fn is_busy(&self) -> bool {
        self.path.try_lock().is_err()
    }

    /// Also works on a full disk, which must not prevent a promotion.
    pub(crate) async fn set(&self, record: Record) -> Result {
        let (path, stored) = (Arc::clone(&self.path).lock_owned().await, Arc::clone(&self.record));
        let text = serde_json::to_vec(&record)?;
        let write = move || {
            let overwrite = |spare: &std::path::Path| {
                let mut file =
                    fs::File::options().create(true).truncate(false).write(true).open(spare)?;
                file.write_all(&text)?;
                file.set_len(u64::try_from(text.len()).unwrap_or_default())?;
                file.sync_all()
            };
            if let Some(directory) = path.parent().filter(|it| !it.is_dir()) {
                fs::create_dir_all(directory).map_err(at(directory))?;
                os::file::sync_directory_of(directory).map_err(at(directory))?;
            }
            os::file::exchange(&path, &path.with_extension("spare"), overwrite)
                .map_err(at(&path))?;
            stored.send_replace(Some(record));
            Ok(())
        };
        tokio::task::spawn_blocking(write).await.map_err(io::Error::from)?
    }

    pub(crate) async fn remove(&self) -> Result {
        let path = self.path.lock().await;
        for file in [path.with_extension("spare"), path.clone()] {
            if optional(&file, fs::remove_file(&file))?.is_some() {
                os::file::sync_directory_of(&file)?;
            }
        }
        self.record.send_replace(None);
        Ok(())
    }
}
