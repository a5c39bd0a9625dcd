//! Identity of a block device, which tells paths to one disk from copies of it.
//!
//! A snapshot or a clone has the same content as its origin, but another world wide identifier
//! (WWID) or UUID. Everything here is read from sysfs, so a hanging device causes no delay.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{major, minor};

/// Attributes that identify a whole disk, the best one first.
const ATTRIBUTES: [&str; 7] = [
    "wwid",
    "device/wwid",
    "md/uuid",
    "serial",
    "device/vpd_pg80",
    "device/uid",
    "loop/backing_file",
];

/// The directory of a block device in sysfs; `None` for other files.
pub(super) fn directory(device: &Path) -> Option<PathBuf> {
    let number = fs::metadata(device).ok().filter(|it| it.file_type().is_block_device())?.rdev();
    fs::canonicalize(format!("/sys/dev/block/{}:{}", major(number), minor(number))).ok()
}

/// Identity of the device with this directory; `None` if the kernel reports none. A multipath
/// device has the identity of its paths.
pub(super) fn of(directory: &Path) -> Option<String> {
    let read = |name: &str| {
        let bytes = fs::read(directory.join(name)).ok()?;
        // The serial number of a SCSI disk follows a header of four bytes.
        let text = String::from_utf8_lossy(bytes.get(if name.contains("vpd") { 4 } else { 0 }..)?);
        Some(text.trim_matches([' ', '\n', '\0']).to_owned()).filter(|text| !text.is_empty())
    };
    let below = || related(directory, "slaves").iter().find_map(|it| of(it));
    if let Some(number) = read("partition") {
        return Some(format!("{}, partition {number}", of(directory.parent()?)?));
    }
    let Some(uuid) = read("dm/uuid") else { return ATTRIBUTES.into_iter().find_map(read) };
    match uuid.split_once('-') {
        Some(("mpath", _)) => below(),
        // `kpartx` maps the partitions of multipath devices.
        Some((kind, _)) if kind.starts_with("part") => {
            Some(format!("{}, partition {}", below()?, kind.trim_start_matches("part")))
        }
        Some(_) | None => Some(uuid),
    }
}

/// Whether the device `upper` is built on the device `lower`.
pub(super) fn is_below(lower: &Path, upper: &Path) -> bool {
    related(lower, "holders").iter().any(|holder| holder == upper || is_below(holder, upper))
}

/// Whether a device is built on others, as a multipath device is.
pub(super) fn is_stacked(directory: &Path) -> bool {
    !related(directory, "slaves").is_empty()
}

/// The directories of the devices above (`holders`) or below (`slaves`) a device.
fn related(directory: &Path, relation: &str) -> Vec<PathBuf> {
    let links = fs::read_dir(directory.join(relation)).into_iter().flatten().flatten();
    links.filter_map(|link| fs::canonicalize(link.path()).ok()).collect()
}
