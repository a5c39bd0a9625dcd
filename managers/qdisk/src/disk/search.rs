//! Search for quorum disks among the block devices of this host.
//!
//! A read of a multipath device without paths never ends. So each device is read by a thread of its
//! own, and is skipped until that read has ended.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};

use procfs_core::{FromRead, PartitionEntry};

use super::{Found, examine, identity};

/// Time for all devices to respond.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Stack of a thread in bytes. `qdiskd` locks it in memory, and a host may have many devices.
const STACK_SIZE: usize = 128 << 10;

/// Devices with a read in progress.
static READING: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

fn reading() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    READING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// All block devices.
pub(super) fn devices() -> Vec<PathBuf> {
    let partitions = Vec::<PartitionEntry>::from_file("/proc/partitions").unwrap_or_default();
    partitions.iter().map(|it| Path::new("/dev").join(it.name.replace('!', "/"))).collect()
}

/// The quorum disks among these devices, in their order.
pub(super) fn examine_all(devices: &[PathBuf]) -> Vec<Found> {
    examine_within(devices, READ_TIMEOUT)
}

fn examine_within(devices: &[PathBuf], timeout: Duration) -> Vec<Found> {
    let (to, results) = mpsc::channel();
    for (index, device) in devices.iter().enumerate() {
        if !reading().insert(device.clone()) {
            continue;
        }
        let (to, path) = (to.clone(), device.clone());
        let read = move || {
            let found = examine(&path);
            reading().remove(&path);
            // The search may have timed out.
            found.into_iter().for_each(|found| drop(to.send((index, found))));
        };
        if thread::Builder::new().stack_size(STACK_SIZE).spawn(read).is_err() {
            reading().remove(device);
        }
    }
    drop(to);
    let end = Instant::now() + timeout;
    let next = || results.recv_timeout(end.saturating_duration_since(Instant::now())).ok();
    let mut found: Vec<(usize, Found)> = std::iter::from_fn(next).collect();
    found.sort_by_key(|(index, _)| *index);
    found.into_iter().map(|(_, found)| found).collect()
}

/// Finds the disk with this label among these devices.
pub(super) fn find(label: &str, devices: &[PathBuf]) -> io::Result<PathBuf> {
    let mut found = examine_all(devices);
    found.retain(|disk| disk.header.label == label);
    let locate = |disk: Found| (identity::directory(&disk.path).unwrap_or_default(), disk);
    choose(label, &found.into_iter().map(locate).collect::<Vec<_>>())
}

/// Chooses among the devices with a label, each with its directory in sysfs.
fn choose(label: &str, found: &[(PathBuf, Found)]) -> io::Result<PathBuf> {
    // The parts of a multipath or RAID device show its content, too.
    let is_part = |lower: &Path| found.iter().any(|(upper, _)| identity::is_below(lower, upper));
    let mut whole: Vec<_> = found.iter().filter(|(directory, _)| !is_part(directory)).collect();
    // A multipath device survives the failure of a path.
    whole.sort_by_key(|(directory, _)| !identity::is_stacked(directory));
    let Some(((directory, first), others)) = whole.split_first() else {
        let silent: Vec<String> = reading().iter().map(|it| it.display().to_string()).collect();
        let silent = match silent.join(", ") {
            names if names.is_empty() => names,
            names => format!("; no response from {names}"),
        };
        let what = format!("no block device has the label {label} (see mkqdisk -L){silent}");
        return Err(io::Error::new(io::ErrorKind::NotFound, what));
    };
    let known = identity::of(directory);
    for (directory, other) in others {
        let cause = if other.header != first.header {
            ""
        } else if known.is_none() || identity::of(directory) != known {
            ", and are not known as paths to one disk: hide the copy, or set device instead of \
             label"
        } else {
            continue;
        };
        let (one, other) = (first.path.display(), other.path.display());
        return Err(io::Error::other(format!(
            "{one} and {other} both have the label {label}{cause}"
        )));
    }
    Ok(first.path.clone())
}

#[cfg(test)]
mod tests;
