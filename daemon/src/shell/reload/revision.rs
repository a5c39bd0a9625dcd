//! Stores the revision of the `corosync.conf` in use (`confdb::replica::version`), which is not
//! part of that file.
//!
//! `/var/lib/cluster/corosync.version` has the version, the digest and the `config_version` of the
//! last file that this node shared with a cluster, and `corosync.base` beside it the digest of the
//! part that all hosts share. A file with another digest was edited since, and starts with the next
//! revision.
//!
//! After a start with a lower `config_version`, `corosync.highest` has the version before. The next
//! change ranks above it, since a node that was down may still have that version.

use std::path::{Path, PathBuf};
use std::{fs, io};

use confdb::load::corosync::common_digest;
use confdb::replica::version::{after, has_revision, name, number, parse, rank, revised};
use confdb::replica::{Digest, Edition};
use os::file;

use crate::shell::disk::{DiskError, make_dir};

/// Name of the file in the lib directory.
const FILE: &str = "corosync.version";

/// Name of the file with the digest of the last shared text.
const BASE: &str = "corosync.base";

/// Name of the file with the highest version before a restore.
const HIGHEST: &str = "corosync.highest";

/// Version of the text that this node starts with. `new` is its `config_version`.
pub(in crate::shell) fn at_start(lib_dir: &Path, new: u32, text: &[u8]) -> u64 {
    let digest = Digest::of(text);
    match last(lib_dir) {
        Some((last, _)) if last.digest == digest => last.version,
        // The version keeps the highest number so far, also after a reload of a lower one.
        Some((last, written)) if new >= written => {
            let latest = before_restore(lib_dir).unwrap_or(last.version);
            after(latest, new.max(highest(latest)))
        }
        // An older file was put back. It must not outrank the files of the other nodes.
        Some(_) | None => revised(new, 0),
    }
}

fn highest(version: u64) -> u32 {
    u32::try_from(number(version)).unwrap_or(u32::MAX)
}

/// The highest version that this node has shared, if the stored one is lower.
fn before_restore(lib_dir: &Path) -> Option<u64> {
    let version = parse(fs::read_to_string(lib_dir.join(HIGHEST)).ok()?.trim())?;
    (has_revision(version) && rank(version) > rank(last(lib_dir)?.0.version)).then_some(version)
}

/// The version above which a reload of the file `own` must rank. A restored file is not stored
/// before the node is quorate, so the stored version may still be that before the restore.
pub(super) fn to_outrank(lib_dir: &Path, own: &[u8]) -> Option<u64> {
    let stored = last(lib_dir).filter(|_| of_shared(lib_dir, own).is_none());
    before_restore(lib_dir).or(stored.map(|(edition, _)| edition.version))
}

/// Stores the version of a file that this node shares with its cluster. `written` is its
/// `config_version`.
pub(super) fn store(
    lib_dir: &Path,
    version: u64,
    written: u32,
    text: &[u8],
) -> Result<(), DiskError> {
    let (edition, common) = (Edition { version, digest: Digest::of(text) }, common_digest(text));
    let stored = last(lib_dir);
    if let Some((old, _)) = stored.filter(|(old, _)| number(old.version) > number(version)) {
        write(lib_dir, HIGHEST, &name(before_restore(lib_dir).unwrap_or(old.version)))?;
    }
    if stored != Some((edition, written)) {
        write(lib_dir, FILE, &format!("{} {} {written}", name(version), hex(edition.digest)))?;
    }
    if base(lib_dir) == Some(common) { Ok(()) } else { write(lib_dir, BASE, &hex(common)) }
}

/// The stored version, if this is the last text that this node shared with a cluster.
pub(super) fn of_shared(lib_dir: &Path, text: &[u8]) -> Option<u64> {
    let (last, _) = last(lib_dir)?;
    // A stored revision may have no base.
    let base = base(lib_dir).unwrap_or(last.digest);
    [common_digest(text), Digest::of(text)].contains(&base).then_some(last.version)
}

fn base(lib_dir: &Path) -> Option<Digest> {
    unhex(fs::read_to_string(lib_dir.join(BASE)).ok()?.trim())
}

fn write(lib_dir: &Path, name: &str, line: &str) -> Result<(), DiskError> {
    make_dir(lib_dir)?;
    let path = lib_dir.join(name);
    file::replace(&path, file::PUBLIC, format!("{line}\n").as_bytes()).map_err(fail(&path))
}

/// Reads the stored version and `config_version`. Without a valid version, the node starts with
/// revision 0, and fetches the text and revision of the cluster.
fn last(lib_dir: &Path) -> Option<(Edition, u32)> {
    let text = fs::read_to_string(lib_dir.join(FILE)).ok()?;
    let mut words = text.split_whitespace();
    let version = parse(words.next()?).filter(|version| has_revision(*version))?;
    let edition = Edition { version, digest: unhex(words.next()?)? };
    // The third word may be missing in a stored file.
    let written = words.next().and_then(|word| word.parse().ok());
    Some((edition, written.unwrap_or_else(|| highest(version))))
}

fn hex(digest: Digest) -> String {
    const_hex::encode(digest.bytes())
}

fn unhex(text: &str) -> Option<Digest> {
    const_hex::decode_to_array(text).ok().map(Digest::from_bytes)
}

fn fail(path: &Path) -> impl FnOnce(io::Error) -> DiskError {
    let path: PathBuf = path.to_owned();
    move |source| DiskError::Io { what: "write", path, source }
}

#[cfg(test)]
mod tests {
    use testbed::scratch::Scratch;

    use super::*;

    #[test]
    fn a_text_that_was_changed_during_downtime_has_the_next_revision() {
        let scratch = Scratch::new("cluster-revision").expect("temporary files have a place");
        let dir = scratch.path().join("lib");
        assert_eq!(at_start(&dir, 0, b"a {"), revised(0, 0));
        store(&dir, revised(0, 5), 0, b"a {").expect("the directory is ours");
        assert_eq!(at_start(&dir, 0, b"a {"), revised(0, 5));
        assert_eq!(at_start(&dir, 0, b"b {"), revised(0, 6));
        assert_eq!(at_start(&dir, 7, b"b {"), revised(7, 0));
        assert_eq!([b"a {", b"b {"].map(|it| of_shared(&dir, it)), [Some(revised(0, 5)), None]);
        fs::write(dir.join(FILE), "0.5 abc").expect("the directory is ours");
        assert_eq!(at_start(&dir, 0, b"a {"), revised(0, 0));
    }

    #[test]
    fn an_edit_of_a_restored_file_is_newer_than_that_file() {
        let scratch = Scratch::new("cluster-restored").expect("temporary files have a place");
        let dir = scratch.path().join("lib");
        let versions = || [4, 5, 6, 7].map(|new| name(at_start(&dir, new, b"b {")));
        store(&dir, revised(6, 1), 5, b"a {").expect("the directory is ours");
        assert_eq!(versions(), ["4.0", "6.2", "6.2", "7.0"]);
        let of_old_release = format!("6.1 {}\n", hex(Digest::of(b"a {")));
        fs::write(dir.join(FILE), of_old_release).expect("the directory is ours");
        assert_eq!(versions(), ["4.0", "5.0", "6.2", "7.0"]);
        assert_eq!(to_outrank(&dir, b"b {"), Some(revised(6, 1)));
        for number in [4, 3] {
            store(&dir, revised(number, 0), number, b"c {").expect("the directory is ours");
            assert_eq!(before_restore(&dir), Some(revised(6, 1)));
            assert_eq!(versions(), ["6.2", "6.2", "6.2", "7.0"]);
        }
        store(&dir, revised(6, 2), 5, b"d {").expect("the directory is ours");
        assert_eq!(before_restore(&dir), None);
    }
}
