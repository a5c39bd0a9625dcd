//! The files of the server, `NAME.record` and `NAME.test`, and the rules for changing them.
//!
//! Nothing is cached, so an operator can remove the record of a cluster while the server runs.
//! An operation holds the lock of its name until it has ended, also if its client has gone. So no
//! read sees a write before that is on the disk.
//!
//! A file that was restored from a backup counts as missing, which is safe. So does each file after
//! the loss of `.key`, with which the server signs its replies.

use std::collections::BTreeSet;
use std::fs::{self, DirEntry, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use os::file;
use ring::rand::{SystemRandom, generate};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use tokio::sync::Mutex;
use witness::register::MAX_RECORD;
use witness::seal::{Key, Signed, hash};
use witness::store::Object;

use super::log;
use crate::bound::{self, Content};

/// Number of operations that run at a time, each for other names.
pub(super) const THREADS: usize = 4;

/// Maximum size of the object `test` in bytes.
const MAX_TEST: usize = 256;

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("another write came first")]
    Stale,
    #[error("the write is not signed with the key of this record")]
    Unsigned,
    #[error("the server has its limit of {0} clusters: raise --max-clusters, or remove a record")]
    TooManyClusters(usize),
    #[error(
        "the file {0} on the server is damaged: remove it. If the other host is lost, then run: \
         cluster accept-loss"
    )]
    Damaged(String),
    #[error("the disk of the server failed: {0}")]
    Disk(#[from] io::Error),
}

/// One object of one cluster.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) object: Object,
}

impl Entry {
    pub(super) const fn max_size(&self) -> usize {
        match self.object {
            Object::Record => MAX_RECORD,
            Object::Test => MAX_TEST,
        }
    }

    fn file(&self) -> String {
        format!("{}.{}", self.name, self.object.name())
    }
}

/// Files that were renamed into place by a write that then failed to sync the directory.
type Unsynced = BTreeSet<PathBuf>;

#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    max_clusters: usize,
    /// Each name belongs to one of these locks.
    shards: [Arc<Mutex<Unsynced>>; THREADS],
    /// Held from counting the files to creating one.
    creation: std::sync::Mutex<()>,
    pub(super) key: Key,
    _lock: File,
}

impl Directory {
    pub(super) fn open(path: &Path, max_clusters: usize) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        let missing: Vec<_> = path.ancestors().take_while(|it| !it.exists()).collect();
        fs::create_dir_all(&path)?;
        missing.into_iter().try_for_each(file::sync_directory_of)?;
        let lock = file::open_lock(&path.join(".lock"))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => return Err(io::Error::other("another server uses it")),
            other => other?,
        }
        let key = load_key(&path.join(".key"))?;
        // The previous server may have been killed between a rename and its sync.
        File::open(&path)?.sync_all()?;
        let (shards, creation) = Default::default();
        Ok(Self { path, max_clusters, shards, creation, key, _lock: lock })
    }

    pub(super) async fn read(self: &Arc<Self>, entry: Entry) -> Result<Option<Vec<u8>>, Failure> {
        self.locked(entry, Self::load).await
    }

    /// Replaces the content with this hash, or creates the entry.
    pub(super) async fn write(
        self: &Arc<Self>,
        entry: Entry,
        replaces: Option<String>,
        text: Vec<u8>,
    ) -> Result<(), Failure> {
        self.locked(entry, move |this, entry, unsynced| {
            let stored = this.load(entry, unsynced)?;
            if stored.as_deref().map(hash) != replaces {
                return Err(Failure::Stale);
            }
            if entry.object == Object::Record && !may_replace(&text, stored.as_deref()) {
                return Err(Failure::Unsigned);
            }
            if stored.is_some() {
                return this.store(entry, &text, unsynced);
            }
            let _creation = this.creation.lock().unwrap_or_else(PoisonError::into_inner);
            this.make_room(entry)?;
            this.store(entry, &text, unsynced)?;
            log::limited(format_args!("created {}", entry.file()));
            Ok(())
        })
        .await
    }

    async fn locked<T: Send + 'static>(
        self: &Arc<Self>,
        entry: Entry,
        operation: impl FnOnce(&Self, &Entry, &mut Unsynced) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        // Some file systems ignore the case of names.
        let sum: usize = entry.name.bytes().map(|it| usize::from(it.to_ascii_lowercase())).sum();
        let mut unsynced = Arc::clone(&self.shards[sum % THREADS]).lock_owned().await;
        let this = Arc::clone(self);
        let task = tokio::task::spawn_blocking(move || {
            operation(&this, &entry, &mut unsynced).inspect_err(|why| {
                if !matches!(why, Failure::Stale) {
                    log::limited(format_args!("refused a request for {}: {why}", entry.file()));
                }
            })
        });
        task.await.map_err(io::Error::other)?
    }

    fn load(&self, entry: &Entry, unsynced: &mut Unsynced) -> Result<Option<Vec<u8>>, Failure> {
        let path = self.path.join(entry.file());
        let Some(text) = self.content(&path)? else {
            // A directory that has vanished is no proof that the record is missing.
            return fs::metadata(&self.path).map(|_| None).map_err(Failure::Disk);
        };
        if entry.object == Object::Record && Signed::verify(&text).is_none() {
            return Err(Failure::Damaged(entry.file()));
        }
        // After a failed sync, a second one may succeed without writing anything.
        if unsynced.contains(&path) {
            self.store(entry, &text, unsynced)?;
        }
        Ok(Some(text))
    }

    fn store(&self, entry: &Entry, text: &[u8], unsynced: &mut Unsynced) -> Result<(), Failure> {
        let path = self.path.join(entry.file());
        let result = bound::replace(&path, &self.key.public(), text);
        if result.is_ok() {
            unsynced.remove(&path);
        } else if self.content(&path).map_or(true, |it| it.as_deref() == Some(text)) {
            unsynced.insert(path);
        }
        Ok(result?)
    }

    fn content(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        Ok(match bound::read(path, &self.key.public())? {
            Content::Original(text) => Some(text),
            Content::Missing => None,
            Content::Restored => {
                log::limited(format_args!("ignored {}, which is a restored copy", path.display()));
                None
            }
        })
    }

    /// Checks the limit of clusters, also for a test: that predicts whether a record is accepted.
    /// Tests are scratch space, so a new one displaces the oldest.
    fn make_room(&self, entry: &Entry) -> Result<(), Failure> {
        let record = Entry { name: entry.name.clone(), object: Object::Record }.file();
        let records = self.list(Object::Record)?;
        if records.len() >= self.max_clusters && !records.iter().any(|it| it.file_name() == *record)
        {
            return Err(Failure::TooManyClusters(self.max_clusters));
        }
        let tests = self.list(Object::Test)?;
        if entry.object == Object::Test && tests.len() >= self.max_clusters {
            let oldest =
                tests.iter().min_by_key(|it| it.metadata().and_then(|it| it.modified()).ok());
            oldest.map_or(Ok(()), |it| fs::remove_file(it.path()))?;
        }
        Ok(())
    }

    fn list(&self, object: Object) -> io::Result<Vec<DirEntry>> {
        let mut files = fs::read_dir(&self.path)?.collect::<io::Result<Vec<_>>>()?;
        files.retain(|it| it.path().extension().is_some_and(|it| it == object.name()));
        Ok(files)
    }
}

/// Reads the key of the server. Creates it if it is missing or damaged.
fn load_key(path: &Path) -> io::Result<Key> {
    let stored = match fs::read(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => Vec::new(),
        other => other?,
    };
    let secret = <[u8; 32]>::try_from(stored).or_else(|_| {
        let random = generate(&SystemRandom::new()).expect("the kernel has random numbers");
        let secret: [u8; 32] = random.expose();
        file::replace(path, file::PRIVATE, &secret).map(|()| secret)
    })?;
    Ok(Key::derive("server", &secret))
}

/// Whether the key of the stored record has signed `text` as its successor. The first record may
/// have any key.
fn may_replace(text: &[u8], stored: Option<&[u8]>) -> bool {
    let Some(new) = Signed::verify(text) else { return false };
    let is_owner = |old: Signed<'_>| old.key == new.key || Some(old.key) == new.earlier_key;
    new.replaces == stored.map(hash)
        && stored.is_none_or(|it| Signed::verify(it).is_some_and(is_owner))
}
