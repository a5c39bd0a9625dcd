//! The mounts of this process.

use std::io;
use std::path::PathBuf;

use procfs_core::FromRead;
use procfs_core::process::{MountInfo, MountInfos};

/// The characters that the kernel escapes in a mount point. The parser does not decode them. The
/// backslash comes last, so that no result is decoded again.
const ESCAPES: [(&str, &str); 4] =
    [(r"\040", " "), (r"\011", "\t"), (r"\012", "\n"), (r"\134", "\\")];

/// Returns the mounts in their order. A later one hides the earlier ones at its mount point.
///
/// # Errors
/// `/proc` is not mounted, or a mount point is not UTF-8.
pub fn mounts() -> io::Result<Vec<MountInfo>> {
    let mounts = MountInfos::from_file("/proc/self/mountinfo").map_err(io::Error::other)?;
    Ok(mounts.into_iter().map(decode).collect())
}

fn decode(mut mount: MountInfo) -> MountInfo {
    let escaped = mount.mount_point.to_string_lossy().into_owned();
    let path = ESCAPES.iter().fold(escaped, |path, (escape, letter)| path.replace(escape, letter));
    mount.mount_point = PathBuf::from(path);
    mount
}

#[test]
fn a_mount_point_is_decoded_once() {
    let line = r"36 35 0:30 / /srv/my\040data/a\134040 rw - tmpfs none rw";
    let mount = decode(MountInfo::from_line(line).unwrap());
    assert_eq!(mount.mount_point, PathBuf::from(r"/srv/my data/a\040"));
}
