//! Reads the configuration and key files at startup, and takes the lock that prevents a second
//! daemon on this host. Reads are limited in size. The content of a key never appears in a message.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use confdb::replica::MAX_TEXT_LEN;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::kill;
use nix::unistd::Pid;
use totem::seal::ClusterKey;

use super::StartError;
use crate::settings::KeySource;
use crate::shell::disk::DiskError;

/// Size of a key in bytes, as written by `corosync-keygen` and read by CMAN.
const KEY: usize = 128;

/// Reads a configuration file. It may be as large as a configuration that nodes can distribute.
pub(super) fn read(what: &'static str, path: &Path) -> Result<Vec<u8>, StartError> {
    text::read_file(path, MAX_TEXT_LEN).map_err(StartError::read(what, path))
}

/// Returns the secret that the packet keys are derived from.
pub(super) fn secret(source: &KeySource) -> Result<Vec<u8>, StartError> {
    let path = match source {
        KeySource::Name(secret) | KeySource::Configured(secret) => return Ok(secret.clone()),
        KeySource::File(path) => path,
    };
    let mut secret = Vec::new();
    let wanted = u64::try_from(KEY).unwrap_or(u64::MAX);
    let open = File::open(path).map_err(StartError::read("key file", path))?;
    open.take(wanted).read_to_end(&mut secret).map_err(StartError::read("key file", path))?;
    if secret.len() < KEY {
        let path = path.clone();
        return Err(StartError::Key { path, bytes: secret.len(), least: KEY });
    }
    Ok(secret)
}

/// Returns the path of the key file if users other than its owner can read it.
pub(super) fn exposed(source: &KeySource) -> Option<&Path> {
    let KeySource::File(path) = source else { return None };
    let mode = path.metadata().ok()?.permissions().mode();
    (mode & 0o077 != 0).then_some(path)
}

/// Derives the cluster key from a secret.
pub(super) fn key(secret: &[u8]) -> Result<ClusterKey, StartError> {
    let empty = || StartError::System("seal packets", "the key is empty".to_owned());
    ClusterKey::new(secret).ok_or_else(empty)
}

/// Lock file of the run directory, held while this daemon runs.
#[derive(Debug)]
pub struct Lock {
    _file: Flock<File>,
}

impl Lock {
    /// Locks a run directory and writes the process id into the lock file.
    pub(super) fn take(dir: &Path) -> Result<Self, StartError> {
        let path: PathBuf = dir.join("clusterd.lock");
        let fail = |what| {
            let path = path.clone();
            move |source| StartError::Disk(DiskError::Io { what, path, source })
        };
        if is_abandoned_and_public(&path) {
            fs::remove_file(&path).map_err(fail("remove"))?;
        }
        // The file is truncated only after it is locked, because it may contain the process id of
        // the current owner.
        let file = os::file::open_lock(&path).map_err(fail("open"))?;
        let mut lock = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => lock,
            Err((_, Errno::EWOULDBLOCK)) => return Err(StartError::Running(path)),
            Err((_, errno)) => return Err(StartError::errno("lock the run directory")(errno)),
        };
        lock.set_len(0).map_err(fail("write"))?;
        writeln!(lock, "{}", std::process::id()).map_err(fail("write"))?;
        Ok(Self { _file: lock })
    }
}

/// Whether this is a lock file that all users can read, of a daemon that has ended. Another user
/// may have it open and locked, so it has to be replaced: a new mode would not close that
/// descriptor.
fn is_abandoned_and_public(path: &Path) -> bool {
    let is_public = path.metadata().is_ok_and(|file| file.permissions().mode() & 0o077 != 0);
    let owner = fs::read_to_string(path).ok().and_then(|text| text.trim().parse().ok());
    let has_ended = owner.is_none_or(|pid| kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH));
    let is_free = || {
        File::open(path).is_ok_and(|it| Flock::lock(it, FlockArg::LockExclusiveNonblock).is_ok())
    };
    is_public && (has_ended || is_free())
}

#[cfg(test)]
mod tests;
