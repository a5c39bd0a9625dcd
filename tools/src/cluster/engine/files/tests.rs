//! Tests of the selection files, in a temporary directory.

use super::*;
use crate::scratch::Scratch;

/// A host with both engines installed.
fn host(scratch: &Scratch) -> Files {
    let root = scratch.path().to_owned();
    for file in [
        "lib/systemd/system/clusterd.service",
        "lib/systemd/system/corosync.service",
        "usr/lib/x86_64-linux-gnu/clusterd/libcpg.so.4",
        "usr/lib/python3/readme",
    ] {
        let path = root.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }
    Files { root }
}

#[test]
fn each_selection_is_read_back_and_leaves_nothing_of_the_last_one() {
    let scratch = Scratch::new();
    let files = host(&scratch);
    assert_eq!(files.selection(), Selection::Corosync);
    let all = [Selection::Corosync, Selection::DropIn, Selection::Alias];
    for selection in all.into_iter().flat_map(|from| all.into_iter().flat_map(move |to| [from, to]))
    {
        files.select(selection).unwrap();
        assert_eq!(files.selection(), selection);
        let linker = fs::read_to_string(scratch.path().join(LINKER)).unwrap_or_default();
        let expected = if selection == Selection::Corosync {
            ""
        } else {
            "/usr/lib/x86_64-linux-gnu/clusterd\n"
        };
        assert_eq!(linker, expected, "{selection:?}");
        let drop_in = scratch.path().join(DROP_IN).exists();
        assert_eq!(drop_in, selection == Selection::DropIn, "{selection:?}");
        assert_eq!(scratch.path().join(PROGRAM).is_symlink(), drop_in, "{selection:?}");
        let alias = fs::read_link(scratch.path().join(UNIT)).ok();
        let unit = PathBuf::from("/lib/systemd/system/clusterd.service");
        assert_eq!(alias, (selection == Selection::Alias).then_some(unit), "{selection:?}");
    }
}

#[test]
fn a_unit_of_the_administrator_is_kept() {
    let scratch = Scratch::new();
    let files = host(&scratch);
    fs::create_dir_all(scratch.path().join("etc/systemd/system")).unwrap();
    fs::write(scratch.path().join(UNIT), "[Service]\n").unwrap();
    for selection in [Selection::DropIn, Selection::Corosync] {
        files.select(selection).unwrap();
        assert_eq!(fs::read_to_string(scratch.path().join(UNIT)).unwrap(), "[Service]\n");
    }
}

#[test]
fn the_libraries_of_an_rpm_package_are_found() {
    let scratch = Scratch::new();
    let directory = scratch.path().join("usr/lib64/clusterd");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("libcpg.so.4"), "").unwrap();
    Files { root: scratch.path().to_owned() }.select(Selection::DropIn).unwrap();
    assert_eq!(fs::read_to_string(scratch.path().join(LINKER)).unwrap(), "/usr/lib64/clusterd\n");
}
