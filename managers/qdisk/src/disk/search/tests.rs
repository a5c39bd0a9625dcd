use std::fs;

use std::os::unix::fs::symlink;

use rustix::fs::{CWD, Mode, mkfifoat};

use super::*;
use crate::format::Header;

fn header() -> Header {
    Header { created: 1, host: "node1".to_owned(), label: "san".to_owned(), sector: 512 }
}

/// Chooses among devices in a tree like `/sys/block`. `stacks` are pairs of a lower and an upper
/// device.
fn chosen(attributes: &[(&str, &str)], stacks: &[(&str, &str)], labeled: &[&str]) -> String {
    let tree = tempfile::tempdir().unwrap();
    let root = fs::canonicalize(tree.path()).unwrap();
    for (path, text) in attributes {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), format!("{text}\n")).unwrap();
    }
    for (lower, upper) in stacks {
        for (from, relation, to) in [(lower, "holders", upper), (upper, "slaves", lower)] {
            fs::create_dir_all(root.join(from).join(relation)).unwrap();
            symlink(root.join(to), root.join(from).join(relation).join(to)).unwrap();
        }
    }
    let found =
        |name: &&str| (root.join(name), Found { path: name.into(), header: header(), sector: 512 });
    let result = choose("san", &labeled.iter().map(found).collect::<Vec<_>>());
    result.map_or_else(|why| why.to_string(), |path| path.display().to_string())
}

#[test]
fn paths_to_one_disk_are_accepted_and_copies_are_not() {
    let disks = [
        ("sda/device/wwid", "naa.1"),
        ("sda/sda1/partition", "1"),
        ("sdb/device/wwid", "naa.1"),
        ("sdb/sdb1/partition", "1"),
        ("sdc/device/wwid", "naa.2"),
        ("dm-0/dm/uuid", "mpath-31"),
        ("dm-1/dm/uuid", "part1-mpath-31"),
        ("md0/md/uuid", "5-6"),
        ("dm-2/dm/uuid", "LVM-origin"),
        ("dm-3/dm/uuid", "LVM-snapshot"),
        ("dm-4/dm/uuid", "LVM-origin-real"),
        ("vda/serial", ""),
        ("vdb/serial", ""),
    ];
    let multipath = [("sda", "dm-0"), ("sdb", "dm-0"), ("dm-0", "dm-1")];
    assert_eq!(chosen(&disks, &[], &["sda", "sdb"]), "sda");
    assert_eq!(chosen(&disks, &multipath, &["sda", "sdb", "dm-0"]), "dm-0");
    assert_eq!(chosen(&disks, &multipath, &["sda/sda1", "sdb/sdb1", "dm-1"]), "dm-1");
    assert_eq!(chosen(&disks, &[("sda", "md0"), ("sdc", "md0")], &["sda", "sdc", "md0"]), "md0");
    assert_eq!(chosen(&disks, &[], &["vda"]), "vda");
    let snapshot = [("dm-4", "dm-2"), ("dm-4", "dm-3")];
    for (stacks, labeled) in [
        (&[][..], &["sda", "sdc"][..]),
        (&multipath, &["sda", "sdb", "sdc", "dm-0"]),
        (&snapshot, &["dm-2", "dm-3", "dm-4"]),
        (&[], &["vda", "vdb"]),
    ] {
        let result = chosen(&disks, stacks, labeled);
        assert!(result.contains("not known as paths to one disk"), "{labeled:?}: {result}");
    }
}

#[test]
fn a_hanging_device_delays_only_one_search() {
    let dir = tempfile::tempdir().unwrap();
    let devices = ["hanging", "good"].map(|name| dir.path().join(name));
    // Opening a pipe without a writer blocks.
    mkfifoat(CWD, &devices[0], Mode::RUSR | Mode::WUSR).unwrap();
    fs::write(&devices[1], header().encode(512)).unwrap();
    assert_eq!(examine_within(&devices[..1], Duration::from_millis(10)), []);
    let found = examine_within(&devices, Duration::from_secs(3600));
    assert_eq!(found.iter().map(|it| &it.path).collect::<Vec<_>>(), [&devices[1]]);
    let why = find("other", &devices).unwrap_err().to_string();
    assert!(why.ends_with(&format!("no response from {}", devices[0].display())), "{why}");
}
