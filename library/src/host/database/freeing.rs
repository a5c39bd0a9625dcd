//! Frees the blocks of large removed files in steps. With 1 GB at once, the journal would wait for
//! the disk for 0.2 to 0.4 s.

use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{Builder, JoinHandle};

use crate::lock;

/// Size of one step, bytes.
const STEP: u64 = 4 << 20;

/// Frees the rest at once when it is dropped, so that no file of a closed database stays open.
#[derive(Debug, Default)]
pub(super) struct Freeing {
    is_closed: Arc<AtomicBool>,
    threads: Mutex<Vec<JoinHandle<io::Result<()>>>>,
}

impl Freeing {
    /// Takes a file without a name. After any failure, its rest is freed at once.
    pub(super) fn add(&self, file: File) {
        let (mut threads, is_closed) = (lock(&self.threads), Arc::clone(&self.is_closed));
        threads.retain(|thread| !thread.is_finished());
        threads.extend(Builder::new().spawn(move || shrink(&file, &is_closed)));
    }
}

impl Drop for Freeing {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Relaxed);
        lock(&self.threads).drain(..).for_each(|thread| drop(thread.join()));
    }
}

fn shrink(file: &File, is_closed: &AtomicBool) -> io::Result<()> {
    let mut size = file.metadata()?.len();
    while size > STEP && !is_closed.load(Ordering::Relaxed) {
        size -= STEP;
        file.set_len(size)?;
        file.sync_data()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_shrinks_to_its_last_step_unless_the_database_is_closed() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(3 * STEP + 1).unwrap();
        for (is_closed, size) in [(true, 3 * STEP + 1), (false, 1)] {
            shrink(&file, &is_closed.into()).unwrap();
            assert_eq!(file.metadata().unwrap().len(), size);
        }
    }
}
