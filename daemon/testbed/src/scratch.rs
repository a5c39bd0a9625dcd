//! Temporary directory that is removed when its owner is dropped.
//!
//! A program that is built with `panic = "abort"` drops nothing after a panic.
//! [`Scratch::go_on_panic`] removes the directory in that case as well.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Temporary directory of this process.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
}

impl Scratch {
    /// Creates a directory with mode 0700 whose name begins with `prefix`.
    ///
    /// # Errors
    /// The system's temporary directory is not writable.
    pub fn new(prefix: &str) -> io::Result<Self> {
        let base = std::env::temp_dir();
        let pid = std::process::id();
        let mut taken = None;
        for attempt in 0..1000_u32 {
            let path = base.join(format!("{prefix}-{pid}-{attempt}"));
            match DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => return Ok(Self { path }),
                Err(why) if why.kind() == io::ErrorKind::AlreadyExists => taken = Some(why),
                Err(why) => return Err(why),
            }
        }
        Err(taken.unwrap_or_else(|| io::Error::other("no name is free")))
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes an executable shell script and returns its path. A shell writes the file, because
    /// `exec` fails with ETXTBSY as long as any process has it open for writing, and a concurrent
    /// test could fork with the file descriptor of this process.
    ///
    /// # Errors
    /// The shell does not run or cannot write the file.
    pub fn script(&self, name: &str, text: &str) -> io::Result<PathBuf> {
        let path = self.path.join(name);
        let line = "printf '#!/bin/sh\n%s\n' \"$1\" >\"$0\" && chmod 700 \"$0\"";
        let status = Command::new("sh").args(["-c", line]).arg(&path).arg(text).status()?;
        if status.success() { Ok(path) } else { Err(io::Error::other(format!("sh: {status}"))) }
    }

    /// Installs a panic hook that removes the directory, for programs that abort on a panic.
    pub fn go_on_panic(&self) {
        let path = self.path.clone();
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            before(info);
            let _ = fs::remove_dir_all(&path);
        }));
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Best effort: an error cannot be reported here, and the system cleans its temporary
        // directory.
        let _ = fs::remove_dir_all(&self.path);
    }
}

#[cfg(test)]
mod tests;
