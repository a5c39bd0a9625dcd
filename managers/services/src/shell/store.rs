//! A value that this node keeps in a file, so that it outlasts the end of all managers.

use std::path::Path;
use std::sync::mpsc;
use std::{fs, io, thread};

use os::file;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::journal::Journal;

pub(super) struct Store<T> {
    value: T,
    /// Leads to a thread, so that no failover waits for the disk.
    writer: mpsc::Sender<T>,
    /// The value in the file.
    written: watch::Receiver<T>,
}

impl<T> Store<T>
where
    T: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// Reads the file of node `me`. A damaged file and the file of another node count as none.
    pub(super) fn open(path: &Path, me: u32, journal: &Journal) -> Self {
        let bytes = fs::read(path).unwrap_or_default();
        let stored = serde_json::from_slice::<(u32, T)>(&bytes).ok();
        let value = stored.filter(|it| it.0 == me).map(|it| it.1).unwrap_or_default();
        let ((writer, queue), (done, written)) =
            (mpsc::channel::<T>(), watch::channel(value.clone()));
        let (file, log) = (path.to_owned(), journal.clone());
        let write = move || {
            for value in queue {
                match store(&file, me, &value) {
                    Ok(()) => done.send_modify(|it| *it = value),
                    Err(why) => log.log(&format!("cannot write {}: {why}", file.display())),
                }
            }
        };
        if let Err(why) = thread::Builder::new().name("store".to_owned()).spawn(write) {
            journal.log(&format!("cannot write {}: {why}", path.display()));
        }
        Self { value, writer, written }
    }

    pub(super) const fn get(&self) -> &T {
        &self.value
    }

    pub(super) fn set(&mut self, value: T) {
        if self.value != value {
            self.value.clone_from(&value);
            // The log shows why the thread is missing.
            let _ = self.writer.send(value);
        }
    }

    pub(super) fn is_written(&self) -> bool {
        *self.written.borrow() == self.value
    }

    /// Waits for the end of the next write. Fails if the thread is missing.
    pub(super) async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.written.changed().await
    }
}

fn store(path: &Path, me: u32, value: &impl Serialize) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    file::replace(path, file::PRIVATE, &serde_json::to_vec(&(me, value))?)
}
