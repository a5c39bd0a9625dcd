//! The log of one life. It is a file, because several lives run at once.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

#[derive(Clone)]
pub(super) struct Log {
    /// Has the file `log`, and the journals of the hosts after a failure.
    pub(super) directory: PathBuf,
    file: Arc<File>,
    start: Instant,
}

impl Log {
    pub(super) fn new(name: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("life").join(name);
        fs::create_dir_all(&directory).expect("cargo provides the directory");
        let file = File::create(directory.join("log")).expect("the directory is writable");
        Self { directory, file: Arc::new(file), start: Instant::now() }
    }

    pub(super) fn seconds(&self) -> u64 {
        self.start.elapsed().as_secs()
    }

    pub(super) fn write(&self, text: &str) {
        let seconds = self.seconds();
        let lines: Vec<String> = text.lines().map(|it| format!("{seconds:4} s  {it}\n")).collect();
        (&*self.file).write_all(lines.concat().as_bytes()).expect("the disk has room");
    }
}
