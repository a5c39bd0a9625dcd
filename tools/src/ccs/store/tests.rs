use std::os::unix::fs::symlink;

use super::*;
use crate::scratch::Scratch;

fn names(scratch: &Scratch) -> Vec<String> {
    let entries = fs::read_dir(scratch.path()).expect("it is there");
    let mut names: Vec<String> = entries
        .map(|entry| entry.expect("it is there").file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    Store::lock(path)?.write(text)
}

#[test]
fn backup_and_mode_are_kept() {
    let scratch = Scratch::with("one");
    let path = scratch.conf();
    fs::set_permissions(&path, Permissions::from_mode(0o604)).expect("it is ours");
    for text in ["two", "three"] {
        write(&path, text).expect("there is room");
    }
    let old = scratch.path().join("cluster.conf.old");
    assert_eq!(fs::read_to_string(&path).expect("it is there"), "three");
    assert_eq!(fs::read_to_string(&old).expect("it is there"), "two");
    for path in [&path, &old] {
        assert_eq!(path.metadata().expect("it is there").mode() & 0o7777, 0o604);
    }
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.old"]);
}

#[test]
#[ignore = "root"]
fn owner_is_kept_when_root_writes() {
    kit::need(rustix::process::geteuid().is_root(), "run as root, to change an owner");
    let scratch = Scratch::with("one");
    let path = scratch.conf();
    std::os::unix::fs::chown(&path, Some(4711), Some(4712)).expect("root may do that");
    write(&path, "two").expect("there is room");
    let found = path.metadata().expect("it is there");
    assert_eq!((found.uid(), found.gid()), (4711, 4712));
}

#[test]
fn new_file_has_mode_640() {
    let scratch = Scratch::new();
    let path = scratch.conf();
    Store::create(&path, "one").expect("there is room");
    assert_eq!(path.metadata().expect("it is there").mode() & 0o7777, 0o640);
    let refused = Store::create(&path, "two").expect_err("it is there");
    let text = format!("ccs_tool: {} already exists\n", path.display());
    assert_eq!(refused, Failure { text, code: 1 });
    assert_eq!(names(&scratch), ["cluster.conf"]);
}

#[test]
fn symbolic_link_is_followed() {
    let scratch = Scratch::with("one");
    let link = scratch.path().join("link");
    symlink("cluster.conf", &link).expect("the directory is ours");
    write(&link, "two").expect("there is room");
    assert!(link.symlink_metadata().expect("it is there").is_symlink());
    assert_eq!(fs::read_to_string(scratch.conf()).expect("it is there"), "two");
    Store::create(&link, "three").expect_err("it is there");
}

#[test]
fn leftover_temporary_files_are_replaced() {
    let scratch = Scratch::with("one");
    for left in ["cluster.conf.tmp", "cluster.conf.old.tmp"] {
        fs::write(scratch.path().join(left), "half").expect("the directory is ours");
    }
    write(&scratch.conf(), "two").expect("there is room");
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.old"]);
}

#[test]
fn failed_write_changes_nothing() {
    let scratch = Scratch::with("one");
    fs::create_dir(scratch.path().join("cluster.conf.old")).expect("the directory is ours");
    let refused = write(&scratch.conf(), "two").expect_err("the old one has no place");
    assert!(refused.text.starts_with("ccs_tool: cannot write "), "{refused:?}");
    assert_eq!(fs::read_to_string(scratch.conf()).expect("it is there"), "one");
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.old"]);
    let nowhere = scratch.path().join("no/cluster.conf");
    let refused = Store::create(&nowhere, "one").expect_err("there is no directory");
    assert!(refused.text.contains("No such file or directory"), "{refused:?}");
}

#[test]
fn concurrent_edits_are_all_applied() {
    let scratch =
        Scratch::with("<cluster name=\"x\" config_version=\"1\"><clusternodes/></cluster>");
    let here = crate::scratch::environment(&scratch);
    std::thread::scope(|scope| {
        for id in 1..=8_u32 {
            let here = &here;
            scope.spawn(move || {
                let line = format!("addnode -n {id} node{id}");
                crate::scratch::run_tool(crate::ccs::run, here, &line)
            });
        }
    });
    let document = read(&scratch.conf()).unwrap_or_else(|why| panic!("{why:?}"));
    let nodes = crate::ccs::change::below(document.tree(), "clusternodes", "clusternode");
    assert_eq!(nodes.len(), 8);
    assert!(document.text().contains("config_version=\"9\""));
}

#[test]
fn others_can_read_neither_a_new_password_nor_the_previous_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.conf");
    fs::write(&path, "<fencedevice passwd='old'/>").unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
    Store::lock(&path).unwrap().write("<fencedevice passwd='new'/>").unwrap();
    for file in [with_suffix(&path, ".old"), path] {
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o640);
    }
}
