//! The thread that accesses the disk. An access can hang in the kernel for any time, and nothing
//! else waits for it. After an error, the next access opens the device again: it may have been
//! disconnected, and have another name now.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::thread;

use confdb::cluster::quorum_disk::Policy;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{clock, realtime};
use crate::disk::{Disk, Source};
use crate::election::Access;

pub(super) enum Job {
    /// Open the disk.
    Open,
    /// Write this sector, then read all blocks.
    Access(Vec<u8>),
}

pub(super) enum Report {
    Opened { path: PathBuf, sector: usize },
    Missing(String),
    Accessed(Access),
}

pub(super) struct Worker {
    jobs: mpsc::Sender<Job>,
    pub(super) reports: UnboundedReceiver<Report>,
}

impl Worker {
    /// Starts the thread for the block of this node.
    pub(super) fn start(mut source: Source, node: usize, policy: Option<(Policy, u8)>) -> Self {
        let (jobs, received) = mpsc::channel();
        let (to, reports) = unbounded_channel();
        thread::spawn(move || {
            realtime::enter(policy);
            work(&mut source, node, &received, &to);
        });
        Self { jobs, reports }
    }

    pub(super) fn give(&self, job: Job) {
        // The thread ends only with this process.
        let _ = self.jobs.send(job);
    }
}

fn work(
    source: &mut Source,
    node: usize,
    jobs: &mpsc::Receiver<Job>,
    to: &UnboundedSender<Report>,
) {
    let mut disk = None;
    for job in jobs {
        let report = match job {
            Job::Open => match source.open() {
                Ok(opened) => {
                    let opened = disk.insert(opened);
                    Report::Opened { path: opened.path.clone(), sector: opened.sector }
                }
                Err(why) => Report::Missing(why.to_string()),
            },
            Job::Access(sector) => {
                let write_started = clock::now();
                let mut read_started = write_started;
                let sectors = access(&mut disk, source, node, &sector, &mut read_started);
                if sectors.is_err() {
                    disk = None;
                }
                let sectors = sectors.map_err(Arc::new);
                let read_finished = clock::now();
                Report::Accessed(Access { write_started, read_started, read_finished, sectors })
            }
        };
        if to.send(report).is_err() {
            return;
        }
    }
}

fn access(
    disk: &mut Option<Disk>,
    source: &mut Source,
    node: usize,
    sector: &[u8],
    read_started: &mut std::time::Duration,
) -> io::Result<Vec<Vec<u8>>> {
    let disk = match disk {
        Some(disk) => disk,
        None => disk.insert(source.open()?),
    };
    if disk.sector != sector.len() {
        return Err(io::Error::other("the sector size of the disk has changed: restart qdiskd"));
    }
    disk.write_block(node, sector)?;
    *read_started = clock::now();
    disk.read_blocks()
}
