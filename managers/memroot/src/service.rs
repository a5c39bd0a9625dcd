//! The unit `cluster-memory-root.service`: prepares the root before the cluster daemons start, and
//! again after each change of the configuration.

use std::ffi::CStr;
use std::io;
use std::mem::MaybeUninit;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, Reader, WatchFlags};
use sd_notify::NotifyState;

use crate::pending::PendingRefresh;
use crate::prepare::{Depth, prepare};
use crate::report::{Problem, Report};
use crate::{Setup, megabytes};

/// Interval between preparations without a change, for upgraded packages.
const INTERVAL: Duration = Duration::from_secs(3600);

/// Time without further changes before a preparation. `fenced` checks the devices after a change as
/// well, and some accept only one connection.
const SETTLED: Duration = Duration::from_secs(10);

/// Why the root cannot be kept up to date.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceError {
    #[error(transparent)]
    Runtime(io::Error),
    #[error("{}", .0.what)]
    Preparation(Problem),
    #[error("{}: {why}", run_dir.display())]
    Report { run_dir: PathBuf, why: io::Error },
    #[error("cannot watch files: {0}")]
    Watch(io::Error),
}

/// Prepares the root, and stores the result for `cluster check`.
///
/// # Errors
/// No daemon can run in the root.
pub(crate) fn refresh(setup: &Setup, depth: Depth) -> Result<Report, ServiceError> {
    let failed = |why| ServiceError::Report { run_dir: setup.paths.run_dir.clone(), why };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(ServiceError::Runtime)?;
    let prepared = runtime.block_on(prepare(setup, depth));
    let report = prepared.as_ref().map_or_else(
        // The root still has the files of the last success.
        |problem| Report { problems: vec![problem.clone()], ..Report::stored(setup) },
        Report::clone,
    );
    report.store(setup).map_err(failed)?;
    for Problem { what, remedy } in &report.problems {
        eprintln!("<4>{what}: {remedy}");
    }
    prepared.map_err(ServiceError::Preparation)
}

/// Serves until the process is killed.
///
/// # Errors
/// The first preparation has failed, or changes of the configuration cannot be watched.
pub(crate) fn serve(setup: &Setup) -> Result<(), ServiceError> {
    let report = refresh(setup, Depth::Agents)?;
    let size = megabytes(report.size);
    let status = format!("{size} MB, for version {} of the configuration", report.version);
    // Fails without a service manager, which is harmless.
    let _ = sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(&status)]);
    println!("the root in memory is ready: {status}");
    let changes = Changes::new(setup).map_err(ServiceError::Watch)?;
    let pending = PendingRefresh::new(&setup.paths.run_dir);
    // Left by a process that was killed.
    pending.end();
    loop {
        pending.begin();
        // After a failure, the old copies remain usable. `cluster check` shows it.
        if let Ok(report) = refresh(setup, Depth::Devices) {
            let size = megabytes(report.size);
            let status = format!("{size} MB, for version {} of the configuration", report.version);
            let _ = sd_notify::notify(&[NotifyState::Status(&status)]);
        }
        changes.wait(&pending).map_err(ServiceError::Watch)?;
    }
}

/// Notices new versions of the configuration, which the cluster daemon writes to its file, and
/// changes of the files that resolve names.
struct Changes(std::os::fd::OwnedFd);

impl Changes {
    fn new(setup: &Setup) -> io::Result<Self> {
        let watch = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        // When a version comes into use, the daemon may only link or remove files beside its own.
        let events = WatchFlags::CLOSE_WRITE
            | WatchFlags::MOVED_TO
            | WatchFlags::CREATE
            | WatchFlags::DELETE;
        let file = setup.conf.parent().unwrap_or(Path::new("/etc/cluster"));
        for directory in [file, &setup.paths.lib_dir, Path::new("/etc")] {
            // The directory of the state may not exist yet. It has no configuration then.
            let _ = inotify::add_watch(&watch, directory, events);
        }
        Ok(Self(watch))
    }

    /// Ends a refresh. Returns after the next change, or after an hour.
    fn wait(&self, pending: &PendingRefresh) -> io::Result<()> {
        let mut until = Instant::now() + INTERVAL;
        // A change during the refresh needs another one.
        if self.names_configuration()? {
            until = Instant::now() + SETTLED;
        } else {
            pending.end();
        }
        while self.ready_within(until.saturating_duration_since(Instant::now()))? {
            if self.names_configuration()? {
                pending.begin();
                until = Instant::now() + SETTLED;
            }
        }
        Ok(())
    }

    fn ready_within(&self, limit: Duration) -> io::Result<bool> {
        let timeout = Timespec::try_from(limit).map_err(io::Error::other)?;
        let mut ready = [PollFd::new(&self.0, PollFlags::IN)];
        match poll(&mut ready, Some(&timeout)) {
            Ok(count) => Ok(count > 0),
            Err(rustix::io::Errno::INTR) => Ok(true),
            Err(why) => Err(why.into()),
        }
    }

    /// Reads all events. Returns whether one of them is about a file of the configuration, and not
    /// about the state that the daemon stores beside its copy.
    fn names_configuration(&self) -> io::Result<bool> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = Reader::new(&self.0, &mut buffer);
        let mut found = false;
        loop {
            match events.next() {
                Ok(event) => {
                    let name = event.file_name().map(CStr::to_bytes).unwrap_or_default();
                    found |= is_configuration(name);
                }
                Err(rustix::io::Errno::AGAIN) => return Ok(found),
                Err(why) => return Err(why.into()),
            }
        }
    }
}

/// Whether a file has settings, names or keys. The cluster daemon writes `cluster.conf.7.new`
/// before it uses version 7.
fn is_configuration(name: &[u8]) -> bool {
    name.windows(5).any(|part| part == b".conf") || name.ends_with(b"key") || name == b"hosts"
}

#[cfg(test)]
mod tests {
    use std::fs;

    use runtime::host_paths::HostPaths;

    use super::*;

    #[test]
    fn a_new_version_is_noticed_before_and_after_it_comes_into_use() {
        let dir = std::env::temp_dir().join(format!("memroot-service-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let paths = HostPaths { lib_dir: dir.join("lib"), ..HostPaths::of_process() };
        let conf = dir.join("cluster.conf");
        let setup = Setup { root: dir.join("root"), limit: 0, more: Vec::new(), conf, paths };
        let changes = Changes::new(&setup).unwrap();
        let staged = dir.join("cluster.conf.7.new");
        fs::write(dir.join("boot"), "").unwrap();
        assert!(!changes.names_configuration().unwrap(), "state of the daemon");
        fs::write(&staged, "").unwrap();
        assert!(changes.names_configuration().unwrap());
        // The file in use has the new text already, because it was edited.
        fs::remove_file(&staged).unwrap();
        assert!(changes.names_configuration().unwrap());
        fs::remove_dir_all(&dir).unwrap();
    }
}
