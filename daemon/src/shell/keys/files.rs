//! The files about the key in the state directory. A task writes them in the order of the requests,
//! so that a slow disk does not delay the ring. It also writes the agreed key again if its file is
//! deleted or damaged.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use confdb::agreed_key::{FILE, KeyRecord, MAX_LEN};
use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC, statfs};
use os::file::{PRIVATE, replace};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{error, warn};

use super::holders;

/// Delay between two attempts to store the key.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval at which the file is compared with the key in use.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of queued jobs. Each version of the configuration causes one.
const MAX_JOBS: usize = 1024;

/// The type of `ramfs` in `statfs(2)`.
const RAMFS_MAGIC: u32 = 0x8584_58f6;

#[derive(Clone, Debug)]
pub(in crate::shell) enum Job {
    Store(KeyRecord),
    /// Write this record again, unless the file has it.
    Keep(KeyRecord),
    /// Remove the agreed key, because the configuration has got a key.
    Remove,
    /// Note the nodes of this configuration as holders of the configured key with this mark.
    Review {
        text: Vec<u8>,
        mark: u64,
        is_member: bool,
    },
}

#[derive(Debug)]
pub(in crate::shell) enum Done {
    Stored(KeyRecord),
    /// The file has the record again.
    Kept,
    /// The record is not stored yet. The task tries again.
    Failed(String),
    /// Former nodes that have the configured key.
    Former(Vec<String>),
}

#[derive(Debug)]
pub(in crate::shell) struct KeyFiles {
    jobs: mpsc::Sender<Job>,
    done: mpsc::Receiver<Done>,
}

impl KeyFiles {
    /// Starts the task. Requires a tokio runtime.
    pub(in crate::shell) fn new(lib_dir: PathBuf) -> Self {
        let (jobs, queue) = mpsc::channel(MAX_JOBS);
        let (results, done) = mpsc::channel(1);
        tokio::spawn(run(lib_dir, queue, results));
        Self { jobs, done }
    }

    pub(super) fn ask(&self, job: Job) {
        if self.jobs.try_send(job).is_err() {
            let text = "the state directory does not respond: a change of the key is lost";
            error!(target: "MAIN", "{text}");
        }
    }

    /// Waits for the next result. Cancel safe.
    pub(in crate::shell) async fn next(&mut self) -> Done {
        match self.done.recv().await {
            Some(done) => done,
            None => std::future::pending().await,
        }
    }
}

async fn run(lib_dir: PathBuf, mut queue: mpsc::Receiver<Job>, results: mpsc::Sender<Done>) {
    let (mut check, mut has_failed) = (None, false);
    loop {
        let job = match (timeout(CHECK_INTERVAL, queue.recv()).await, &check) {
            (Ok(Some(job)), _) => job,
            (Ok(None), _) => return,
            (Err(_), Some(record)) => Job::Keep(KeyRecord::clone(record)),
            (Err(_), None) => continue,
        };
        match &job {
            Job::Store(record) | Job::Keep(record) => {
                check = record.current.is_some().then(|| record.clone());
            }
            Job::Remove => check = None,
            Job::Review { .. } => {}
        }
        loop {
            let (lib_dir, job) = (lib_dir.clone(), job.clone());
            let Ok(done) = spawn_blocking(move || work(&lib_dir, job)).await else { break };
            // Somebody else may have put the file back.
            let Some(done) = done.or(has_failed.then_some(Done::Kept)) else { break };
            has_failed = matches!(done, Done::Failed(_));
            // Only the end of the agreement adds a job while a record is being stored.
            if results.send(done).await.is_err() || !has_failed || !queue.is_empty() {
                break;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

fn work(lib_dir: &Path, job: Job) -> Option<Done> {
    let path = lib_dir.join(FILE);
    let failed = |why| Done::Failed(format!("cannot write {}: {why}", path.display()));
    match job {
        Job::Store(record) => {
            Some(write(&path, &record.encode()).map_or_else(failed, |()| Done::Stored(record)))
        }
        Job::Keep(record) => {
            let content = record.encode();
            if text::read_file(&path, MAX_LEN).is_ok_and(|it| it == content) {
                return None;
            }
            Some(write(&path, &content).map_or_else(failed, |()| {
                warn!(target: "MAIN", "{} was deleted or damaged: wrote it again", path.display());
                Done::Kept
            }))
        }
        Job::Remove => {
            // A file that stays is not read, since the configuration has a key.
            let _ = fs::remove_file(&path);
            None
        }
        Job::Review { text, mark, is_member } => {
            holders::review(lib_dir, &text, mark, is_member).map(Done::Former)
        }
    }
}

pub(super) fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    replace(path, PRIVATE, content)
}

/// The stored keys of this cluster. A node that has lost them starts like a reinstalled one.
pub(super) fn read(lib_dir: &Path, cluster: &str) -> KeyRecord {
    let path = lib_dir.join(FILE);
    let record = text::read_file(&path, MAX_LEN).and_then(|content| {
        KeyRecord::decode(&content).ok_or_else(|| io::Error::other("it is damaged"))
    });
    if let Some(why) = record.as_ref().err().filter(|why| why.kind() != ErrorKind::NotFound) {
        warn!(target: "TOTEM", "starting without the key in {}: {why}", path.display());
    }
    record.ok().filter(|it| it.cluster == cluster).unwrap_or_else(|| KeyRecord::new(cluster))
}

/// Whether a reboot loses the files in a directory.
pub(in crate::shell) fn is_in_memory(dir: &Path) -> bool {
    let kind = |dir: &Path| dir.ancestors().find_map(|it| Some(statfs(it).ok()?.filesystem_type()));
    let mut found = kind(dir);
    if found == Some(OVERLAYFS_SUPER_MAGIC) {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        // The upper directory of a container is not visible in it.
        found = upper_dir(&mounts, dir).filter(|it| it.exists()).and_then(kind);
    }
    found.is_some_and(|it| it == TMPFS_MAGIC || i128::from(it.0) == i128::from(RAMFS_MAGIC))
}

/// The directory that receives the writes to `dir`, if that is on an overlay.
fn upper_dir<'m>(mounts: &'m str, dir: &Path) -> Option<&'m Path> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1).step_by(2);
        Some((fields.next().filter(|point| dir.starts_with(point))?, fields.next()?))
    });
    let (_, options) = mounts.max_by_key(|(point, _)| point.len())?;
    options.split(',').find_map(|option| option.strip_prefix("upperdir=")).map(Path::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_has_the_upper_directory() {
        let mounts = "overlay / overlay rw,lowerdir=/ro,upperdir=/rw/root,workdir=/rw/work 0 0\n\
                      /dev/sda2 /srv ext4 rw 0 0\n";
        assert_eq!(upper_dir(mounts, Path::new("/var/lib/cluster")), Some(Path::new("/rw/root")));
        assert_eq!(upper_dir(mounts, Path::new("/srv/cluster")), None);
    }
}
