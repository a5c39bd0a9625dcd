//! Debian's whole `/etc` on three hosts: every kind of file arrives with everything that belongs to
//! it, also while programs write to some of the files.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use lab::programs;
use rustix::fs::{XattrFlags, lgetxattr, listxattr, lsetxattr};
use sha2::{Digest, Sha256};

use super::Hosts;

/// An access control list: user 1000 may write, in the format of the kernel.
pub(super) const ACL: [u8; 44] = [
    2, 0, 0, 0, // version
    1, 0, 6, 0, 255, 255, 255, 255, // owner
    2, 0, 6, 0, 232, 3, 0, 0, // user 1000
    4, 0, 4, 0, 255, 255, 255, 255, // group
    16, 0, 6, 0, 255, 255, 255, 255, // mask
    32, 0, 4, 0, 255, 255, 255, 255, // others
];

/// Size of a file without data. Each node computes its SHA-256, which is slow in a debug build.
const SPARSE: u64 = 4 << 20;

/// Time for the first push. Unoptimised daemons need about 15 s of processor time for `/etc`.
const PUSH_TIMEOUT: Duration = Duration::from_secs(600);

/// Everything that is compared of a file.
fn describe(path: &Path) -> String {
    let metadata = fs::symlink_metadata(path).expect("it was just found");
    let kind = metadata.file_type();
    let content = if kind.is_symlink() {
        fs::read_link(path).expect("it is a link").display().to_string()
    } else if kind.is_file() {
        format!("{:x?}", Sha256::digest(fs::read(path).expect("it is readable")))
    } else {
        String::new()
    };
    let mut names = [0; 4096];
    let len = if kind.is_symlink() { 0 } else { listxattr(path, &mut names[..]).unwrap_or(0) };
    let attributes: Vec<String> = names[..len]
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty())
        .map(|name| {
            let mut value = [0; 4096];
            let len = lgetxattr(path, name, &mut value[..]).expect("it was just listed");
            format!("{}={:x?}", String::from_utf8_lossy(name), &value[..len])
        })
        .collect();
    let owner = (metadata.mode(), metadata.uid(), metadata.gid());
    let links = if kind.is_dir() { 0 } else { metadata.nlink() };
    format!("{owner:?} {links} {} {content} {attributes:?}", metadata.mtime())
}

/// Descriptions of all files, without sockets and pipes.
fn tree(root: &Path) -> BTreeMap<PathBuf, String> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).expect("it is a directory").flatten() {
            let kind = entry.file_type().expect("it was just found");
            if kind.is_dir() {
                pending.push(entry.path());
            }
            if kind.is_dir() || kind.is_file() || kind.is_symlink() {
                let name = entry.path().strip_prefix(root).expect("it is below").to_owned();
                found.insert(name, describe(&entry.path()));
            }
        }
    }
    found
}

/// Adds unusual files.
fn extend(etc: &Path) {
    let write = |name: &[u8], content: &str| {
        let path = etc.join(OsStr::from_bytes(name));
        fs::write(&path, content).expect("the directory is ours");
        path
    };
    for name in
        [&b"M\xfcller.conf"[..], "Müller.conf".as_bytes(), b"\xff\xfe", b"a\nb", b" *?[x]{y}"]
    {
        let _ = write(name, "name");
    }
    let first = write(b"first", "linked");
    fs::create_dir_all(etc.join("links")).expect("the directory is ours");
    fs::hard_link(&first, etc.join("links/second")).expect("it is on the same file system");
    fs::hard_link(&first, etc.join("a-link")).expect("it is on the same file system");
    symlink("/nowhere/\u{20ac}", etc.join("dangling")).expect("the directory is ours");
    let sparse = File::create(etc.join("sparse")).expect("the directory is ours");
    sparse.set_len(SPARSE).expect("the file system has holes");
    let special = write(b"special", "acl");
    fs::set_permissions(&special, PermissionsExt::from_mode(0o4750)).expect("it is ours");
    lsetxattr(&special, "system.posix_acl_access", &ACL, XattrFlags::empty())
        .expect("ext4 has ACLs");
    lsetxattr(&special, "user.origin", b"\0\xff", XattrFlags::empty())
        .expect("ext4 has attributes");
    let old = SystemTime::UNIX_EPOCH + Duration::from_secs(1);
    File::options().append(true).open(&special).and_then(|it| it.set_modified(old)).expect("ours");
}

/// Pushes the files of the first host and unusual ones, and compares the hosts.
fn push_and_compare(hosts: &Hosts) {
    let etc = hosts.file(0, "");
    extend(&etc);
    // A program writes all the time.
    let (busy, ends) = (hosts.file(0, "busy.log"), AtomicBool::new(false));
    fs::write(&busy, vec![b'x'; 256 << 10]).expect("the directory is ours");
    let output = hosts.files.path().join("output");
    let mut push = Command::new(programs().join("cluster-files"));
    hosts.lab.home(0).settle(&mut push);
    push.arg("push").stdout(File::create(&output).expect("the directory is ours"));
    let mut push = hosts.lab.spawn(0, &mut push);
    thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0_u64.. {
                if ends.load(Ordering::Relaxed) {
                    break;
                }
                fs::write(hosts.file(0, "counter"), number.to_string()).expect("it is ours");
                let file = File::options().write(true).open(&busy).expect("it is ours");
                file.write_all_at(&number.to_be_bytes(), 0).expect("it is ours");
            }
        });
        let pushed = push.wait(Some(Instant::now() + PUSH_TIMEOUT));
        ends.store(true, Ordering::Relaxed);
        let printed = fs::read_to_string(&output).unwrap_or_default();
        // The writer may pause long enough for a whole transfer.
        let is_distributed = hosts.file(1, "busy.log").exists();
        assert!(is_distributed || printed.contains("busy.log, which cannot be read"), "{printed}");
        let code = Some(printed.contains("cannot be read").into());
        assert!(matches!(pushed, Ok(Some(it)) if it.code() == code), "{pushed:?}: {printed}");
    });
    let _ = hosts.ok(0, "cluster-files push");
    let expected = tree(&etc);
    for host in 1..3 {
        let found = tree(&hosts.file(host, ""));
        let different = expected.iter().filter(|(name, value)| found.get(*name) != Some(value));
        let different: Vec<_> = different.map(|(name, it)| (name, it, found.get(name))).collect();
        // Backups of editors are excluded.
        let different: Vec<_> =
            different.iter().filter(|(name, ..)| !name.to_string_lossy().ends_with('~')).collect();
        assert!(different.is_empty(), "host {host}: {different:#?}");
        let sparse = fs::metadata(hosts.file(host, "sparse")).expect("it was compared");
        assert!(sparse.blocks() * 512 < 1 << 20 && sparse.len() == SPARSE);
        let link = |name| fs::metadata(hosts.file(host, name)).expect("it was compared").ino();
        assert!(link("first") == link("a-link") && link("first") == link("links/second"));
    }
    assert!(hosts.ok(0, "cluster-files status").contains("All files are identical"));
}

#[test]
#[ignore = "root"]
fn unusual_files_are_identical_on_three_hosts() {
    let hosts = Hosts::start();
    push_and_compare(&hosts);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn debians_etc_is_identical_on_three_hosts() {
        let hosts = Hosts::start();
        let copied = Command::new("cp").args(["-a", "/etc/."]).arg(hosts.file(0, "")).status();
        assert!(copied.expect("it is installed").success());
        assert!(tree(&hosts.file(0, "")).len() > 500);
        push_and_compare(&hosts);
    }
}
