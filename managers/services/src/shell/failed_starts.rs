//! Stores the failed starts of this node, so that their warning outlasts the end of all managers.

use std::path::Path;
use std::sync::mpsc;
use std::{fs, io, thread};

use os::file;

use super::journal::Journal;
use crate::machine::recovery::FailedStarts;

const FILE: &str = "failed_starts.json";

pub(super) struct FailedStartStore {
    starts: FailedStarts,
    /// Leads to a thread, so that no failover waits for the disk.
    writer: mpsc::Sender<FailedStarts>,
}

impl FailedStartStore {
    /// Reads the file of node `me`. A damaged file and the file of another node count as none.
    pub(super) fn open(lib_dir: &Path, me: u32, journal: &Journal) -> Self {
        let bytes = fs::read(lib_dir.join(FILE)).unwrap_or_default();
        let stored = serde_json::from_slice::<(u32, FailedStarts)>(&bytes).ok();
        let starts = stored.filter(|it| it.0 == me).map(|it| it.1).unwrap_or_default();
        let ((writer, queue), lib_dir, log) =
            (mpsc::channel::<FailedStarts>(), lib_dir.to_owned(), journal.clone());
        let write = move || {
            for why in queue.iter().filter_map(|it| store(&lib_dir, me, &it).err()) {
                log.log(&format!("the failed starts cannot be stored: {why}"));
            }
        };
        if let Err(why) = thread::Builder::new().name("failed starts".to_owned()).spawn(write) {
            journal.log(&format!("the failed starts cannot be stored: {why}"));
        }
        Self { starts, writer }
    }

    pub(super) const fn get(&self) -> &FailedStarts {
        &self.starts
    }

    pub(super) fn set(&mut self, starts: FailedStarts) {
        if self.starts != starts {
            self.starts.clone_from(&starts);
            // The log shows why the thread is missing.
            let _ = self.writer.send(starts);
        }
    }
}

fn store(lib_dir: &Path, me: u32, starts: &FailedStarts) -> io::Result<()> {
    fs::create_dir_all(lib_dir)?;
    file::replace(&lib_dir.join(FILE), file::PRIVATE, &serde_json::to_vec(&(me, starts))?)
}
