//! The position that the WAL of this copy has reached, which shows a restore into the same files.
//!
//! A backup from after the last checkpoint has the same `pg_control`, and only lacks WAL. So the
//! keeper stores the position twice a second, and no server starts unless its WAL leads there.
//! Before a primary starts, its standbys add the commits of its last moment.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use postgresql::key::CopyId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::error::{Error, Result, at, optional};
use crate::record::Store;
use crate::server::data::Data;
use crate::server::wal::Flushed;
use crate::server::{Place, Server};

const MIN_WRITE_INTERVAL: Duration = Duration::from_millis(200);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The file with the id of a copy whose WAL has become shorter.
const RESTORED: &str = "restored";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Progress {
    pub(crate) id: CopyId,
    pub(crate) flushed: Flushed,
}

fn path(place: &Place) -> PathBuf {
    place.durable("wal")
}

fn load(place: &Place) -> Result<Option<Progress>> {
    let path = path(place);
    let bytes = optional(&path, fs::read(&path))?.unwrap_or_default();
    // A power loss may have interrupted the first write.
    let (&[id, timeline, lsn], []) = bytes.as_chunks() else { return Ok(None) };
    let [id, timeline, lsn] = [id, timeline, lsn].map(u64::from_le_bytes);
    let flushed = u32::try_from(timeline).ok().map(|timeline| Flushed { timeline, lsn });
    Ok(flushed.map(|flushed| Progress { id: CopyId(id), flushed }))
}

/// One write within a sector is atomic, and needs no free space.
fn store(path: &Path, Progress { id, flushed }: Progress) -> std::io::Result<()> {
    let file = fs::File::options().create(true).truncate(false).write(true).open(path)?;
    let words = [id.0, flushed.timeline.into(), flushed.lsn];
    file.write_all_at(words.map(u64::to_le_bytes).as_flattened(), 0)?;
    file.sync_data()
}

/// The newest value, and a task that stores it.
pub(crate) struct Tracker {
    newest: watch::Sender<Option<Progress>>,
    /// The last value that the task has tried to store.
    stored: watch::Receiver<Option<Progress>>,
}

impl Tracker {
    pub(crate) fn start(place: &Place) -> Result<Self> {
        let first = load(place)?;
        let ((newest, values), (done, stored)) = (watch::channel(first), watch::channel(first));
        tokio::spawn(store_all(path(place), values, done));
        Ok(Self { newest, stored })
    }

    pub(crate) fn get(&self) -> Option<Progress> {
        *self.newest.borrow()
    }

    pub(crate) fn set(&self, progress: Progress) {
        self.newest.send_if_modified(|it| it.replace(progress) != Some(progress));
    }

    /// Returns when the file has the newest value, or its disk hangs.
    pub(crate) fn flush(&self) -> impl Future<Output = ()> + use<> {
        let (newest, mut stored) = (self.newest.subscribe(), self.stored.clone());
        async move {
            let _ = timeout(FLUSH_TIMEOUT, stored.wait_for(|it| *it == *newest.borrow())).await;
        }
    }
}

async fn store_all(
    path: PathBuf,
    mut values: watch::Receiver<Option<Progress>>,
    done: watch::Sender<Option<Progress>>,
) {
    let mut has_failed = false;
    while values.changed().await.is_ok() {
        let (file, Some(progress)) = (path.clone(), *values.borrow_and_update()) else { continue };
        let stored = tokio::task::spawn_blocking(move || store(&file, progress)).await;
        let error = stored.unwrap_or_else(|why| Err(why.into())).err();
        if let Some(why) = error.as_ref().filter(|_| !has_failed) {
            info!("cannot write {}: {why}", path.display());
        }
        has_failed = error.is_some();
        done.send_replace(Some(progress));
        sleep(MIN_WRITE_INTERVAL).await;
    }
}

/// The id that [`verify`] has made void.
pub(crate) fn restored(place: &Place) -> Option<CopyId> {
    fs::read_to_string(place.volatile(RESTORED)).ok()?.parse().ok().map(CopyId)
}

/// Fails if the WAL of the stopped server ends before the stored position.
pub(crate) async fn verify(server: &Server, data: Data) -> Result {
    let (place, record) = (&server.place, Store::open(&server.place)?.get());
    let Some(record) = record else { return Ok(()) };
    let has_wal = match load(place)?.filter(|it| it.id == record.id) {
        Some(progress) => server.has_wal(data, progress.flushed).await?,
        None => true,
    };
    if has_wal && record.describes(&data) {
        return Ok(());
    }
    let path = place.volatile(RESTORED);
    let id = record.id.0.to_string();
    os::file::replace(&path, os::file::PUBLIC, id.as_bytes()).map_err(at(&path))?;
    Err(Error::Obstacle("its data was restored, or has lost WAL".to_owned()).data())
}
