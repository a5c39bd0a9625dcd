//! Notices changed files within a second, with the kernel's inotify.
//!
//! It watches the directories of all groups, and collects the paths that have to be scanned. If the
//! kernel has no more watches, the regular scans find the remaining changes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use crate::entry::as_path;
use crate::place::join;
use crate::rules::TEMPORARY;
use crate::store::MAX_PATHS;

/// Delay between a change and the scan. A program often changes several files.
const DELAY: Duration = Duration::from_millis(300);

/// Time between two scans, as a multiple of their duration. A program that writes all the time must
/// not keep a processor busy here.
const PAUSES: u32 = 5;

/// Longest time between two scans if files change.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Time between two reads of events, which the kernel merges in the meantime.
const READ_INTERVAL: Duration = Duration::from_millis(20);

/// The next scan of a group.
#[derive(Debug, Default)]
struct Dirty {
    paths: BTreeSet<Vec<u8>>,
    is_all: bool,
    due: Option<Instant>,
    /// The next scan is not before this time.
    pause: Option<Instant>,
    is_scanning: bool,
}

impl Dirty {
    /// `None` stands for all files.
    fn add(&mut self, path: Option<Vec<u8>>) {
        self.is_all |= path.is_none() || self.paths.len() >= MAX_PATHS;
        self.paths.extend(path.filter(|_| !self.is_all));
        self.due.get_or_insert_with(|| Instant::now() + DELAY);
    }

    fn deadline(&self) -> Option<Instant> {
        self.due.filter(|_| !self.is_scanning).map(|due| self.pause.map_or(due, |it| it.max(due)))
    }
}

/// Watches directories for changes.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// `None` if monitoring is off.
    events: Option<AsyncFd<OwnedFd>>,
    /// The path of each watched directory in each group, by the number of the watch.
    watches: BTreeMap<i32, BTreeMap<String, Vec<u8>>>,
    groups: BTreeMap<String, Dirty>,
    next_read: Option<Instant>,
    /// The kernel has refused a watch, which was logged.
    is_incomplete: bool,
}

impl Watch {
    pub(super) fn set_enabled(&mut self, enabled: bool) {
        if !enabled {
            (self.events, self.watches) = Default::default();
        } else if self.events.is_none() {
            let created = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
            let created = created.map_err(std::io::Error::from);
            #[expect(deprecated, reason = "the descriptor is owned and never passed on")]
            let events = created.and_then(|it| AsyncFd::with_interest(it, Interest::READABLE));
            match events {
                Ok(events) => self.events = Some(events),
                Err(why) => warn!(error = %why, "changed files are found late: {why}"),
            }
        }
    }

    pub(super) fn set_groups(&mut self, names: &[String]) {
        self.groups.retain(|name, _| names.contains(name));
        self.watches.values_mut().for_each(|groups| groups.retain(|name, _| names.contains(name)));
    }

    /// Adds directories of a group. The kernel ends the watches of removed directories itself.
    pub(super) fn add_directories(&mut self, group: &str, directories: BTreeSet<Vec<u8>>) {
        let Some(events) = &self.events else { return };
        let changes = WatchFlags::MODIFY
            | WatchFlags::CLOSE_WRITE
            | WatchFlags::ATTRIB
            | WatchFlags::CREATE
            | WatchFlags::DELETE
            | WatchFlags::MOVE
            | WatchFlags::ONLYDIR;
        for directory in directories {
            // The kernel returns the same number for a directory that it watches already.
            match inotify::add_watch(events, as_path(&directory), changes) {
                Ok(watch) => {
                    let known = self
                        .watches
                        .entry(watch)
                        .or_default()
                        .insert(group.to_owned(), directory.clone());
                    if known.as_ref() != Some(&directory) {
                        // Files may have changed between the scan and the start of the watch.
                        self.groups.entry(group.to_owned()).or_default().add(Some(directory));
                    }
                }
                Err(Errno::NOSPC) if !self.is_incomplete => {
                    self.is_incomplete = true;
                    warn!(
                        "some changed files are found late: increase fs.inotify.max_user_watches"
                    );
                }
                // Removed in the meantime, which the next scan finds.
                Err(_) => {}
            }
        }
    }

    /// Requests a scan of all files of a group.
    pub(super) fn request(&mut self, group: &str) {
        self.groups.entry(group.to_owned()).or_default().add(None);
    }

    /// Waits until a scan is due.
    pub(super) async fn changed(&mut self) {
        loop {
            let due = self.groups.values().filter_map(Dirty::deadline).min();
            let readable = async {
                sleep_until(self.next_read.unwrap_or_else(Instant::now)).await;
                match &self.events {
                    Some(events) => events.readable().await.map(|mut it| it.clear_ready()).is_ok(),
                    None => false,
                }
            };
            tokio::select! {
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => return,
                true = readable => self.read(),
                else => std::future::pending().await,
            }
        }
    }

    fn read(&mut self) {
        let Some(events) = &self.events else { return };
        self.next_read = Some(Instant::now() + READ_INTERVAL);
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        let mut reader = inotify::Reader::new(events, &mut buffer);
        while let Ok(event) = reader.next() {
            let name = event.file_name().map(std::ffi::CStr::to_bytes);
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                self.groups.values_mut().for_each(|dirty| dirty.add(None));
            } else if !name.is_some_and(|name| name.starts_with(TEMPORARY.as_bytes())) {
                for (group, directory) in self.watches.get(&event.wd()).into_iter().flatten() {
                    let path = name.map_or_else(|| directory.clone(), |name| join(directory, name));
                    self.groups
                        .get_mut(group)
                        .into_iter()
                        .for_each(|it| it.add(Some(path.clone())));
                }
            }
            if event.events().contains(ReadFlags::IGNORED) {
                self.watches.remove(&event.wd());
            }
        }
    }

    /// The scans that are due, with their paths; none for all files. A group has no further scan
    /// before [`Watch::scanned`], so scans never queue up behind a long job.
    pub(super) fn take_due(&mut self) -> Vec<(String, Vec<Vec<u8>>)> {
        let now = Instant::now();
        let due =
            self.groups.iter_mut().filter(|(_, it)| it.deadline().is_some_and(|at| at <= now));
        let take = |(group, dirty): (&String, &mut Dirty)| {
            let Dirty { paths, is_all, .. } =
                std::mem::replace(dirty, Dirty { is_scanning: true, ..Dirty::default() });
            (group.clone(), paths.into_iter().filter(|_| !is_all).collect())
        };
        due.map(take).collect()
    }

    pub(super) fn scanned(&mut self, group: &str, took: Duration) {
        if let Some(dirty) = self.groups.get_mut(group) {
            (dirty.is_scanning, dirty.pause) =
                (false, Some(Instant::now() + (took * PAUSES).min(MAX_PAUSE)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn at_most_one_scan_of_a_group_waits_for_the_worker() {
        let mut watch = Watch::default();
        watch.request("web");
        watch.changed().await;
        assert_eq!(watch.take_due().len(), 1);
        watch.request("web");
        assert_eq!(watch.groups["web"].deadline(), None);
        watch.scanned("web", Duration::ZERO);
        watch.changed().await;
        assert_eq!(watch.take_due(), [("web".to_owned(), Vec::new())]);
    }
}
