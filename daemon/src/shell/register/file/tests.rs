use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use quorum::register::{Inputs, Node, Write};
use testbed::scratch::Scratch;

use super::*;
use crate::shell::clock::wall;
use crate::shell::register::RegisterStore;

const HOUR: Duration = Duration::from_secs(3600);

/// The writes of a node that founds a register alone: its promise, and the first record.
fn writes() -> [Disk; 2] {
    let (mut node, mut writes) = (Node::new(1), Vec::new());
    node.start(7, false);
    node.on_loaded(Loaded::Blank);
    node.found(true, 0);
    node.on_ring([1].into());
    let (configured, voting) = ([1].into(), [1].into());
    let (is_member, is_quorate) = (true, true);
    node.set_inputs(Inputs { is_member, is_quorate, configured, voting, ..Inputs::default() });
    while writes.len() < 2 {
        while let Some(message) = node.poll_message() {
            node.on_message(1, message);
        }
        writes.push(node.poll_write().expect("the round continues").disk);
        node.on_written();
    }
    writes.try_into().expect("two")
}

fn open(dir: &Scratch, cluster: u128) -> RegisterFile {
    open_named(dir, Some(Uuid(cluster)), "prod")
}

/// The clock is an hour ahead, so that no slow disk makes a file look overwritten.
fn open_named(dir: &Scratch, uuid: Option<Uuid>, name: &str) -> RegisterFile {
    let file = RegisterFile::new(dir.path(), uuid, name, NodeId::new(1).unwrap());
    RegisterFile { clock: || wall() + HOUR, ..file }
}

/// A directory with both writes. The second one is not mirrored yet.
fn written() -> (Scratch, RegisterFile) {
    let dir = Scratch::new("register").unwrap();
    let mut file = open(&dir, 1);
    assert_eq!(file.load().unwrap(), Loaded::Blank);
    writes().iter().for_each(|disk| file.write(disk).unwrap());
    (dir, file)
}

fn flip(path: &Path, at: u32) {
    let mut bytes = fs::read(path).unwrap();
    bytes[size(at)] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[test]
fn a_torn_write_leaves_the_one_before() {
    let (dir, file) = written();
    flip(&file.path, 70);
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[0].clone()));
}

#[test]
fn a_start_completes_the_second_slot_and_repairs_either_one() {
    let (dir, file) = written();
    for at in [0, 5, 9, 30, 70, SLOT, SLOT + 70, 70] {
        assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[1].clone()));
        flip(&file.path, at);
    }
    flip(&file.path, SLOT + 70);
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Damaged);
}

#[test]
fn an_empty_file_is_damaged_until_it_is_replaced() {
    let (dir, file) = written();
    fs::write(&file.path, "").unwrap();
    let mut file = open(&dir, 1);
    assert_eq!(file.load().unwrap(), Loaded::Damaged);
    file.set_aside().unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Damaged);
    file.write(&writes()[0]).unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[0].clone()));
}

#[test]
fn a_restore_is_noticed_unless_the_running_daemon_has_written_since() {
    let (dir, mut file) = written();
    let backup = dir.path().join("backup");
    fs::copy(&file.path, &backup).unwrap();
    fs::rename(&backup, &file.path).unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Restored(writes()[1].clone()));
    file.write(&writes()[1]).unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[1].clone()));
}

#[test]
fn a_restore_into_the_same_file_is_noticed() {
    let dir = Scratch::new("register").unwrap();
    let mut earlier = RegisterFile { clock: || wall().saturating_sub(HOUR), ..open(&dir, 1) };
    earlier.write(&writes()[0]).unwrap();
    let backup = fs::read(&earlier.path).unwrap();
    let mut file = RegisterFile { own: earlier.own, ..open(&dir, 1) };
    file.write(&writes()[1]).unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[1].clone()));
    fs::write(&file.path, backup).unwrap();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Restored(writes()[0].clone()));
}

#[test]
fn only_a_file_that_another_program_has_touched_is_written_again() {
    let (_dir, mut file) = written();
    file.mirror().unwrap();
    assert_eq!(file.touched(), None);
    // The change time advances in steps.
    while file.touched().is_none() {
        fs::set_permissions(&file.path, fs::metadata(&file.path).unwrap().permissions()).unwrap();
    }
    assert_eq!(file.touched().as_ref(), writes().last());
    file.write(&writes()[1]).and_then(|()| file.mirror()).unwrap();
    assert_eq!(file.touched(), None);
}

#[test]
fn a_touch_just_before_the_end_of_the_daemon_is_no_restore() {
    // Each write seems an hour old, except those after the start.
    static HAS_STARTED: AtomicBool = AtomicBool::new(false);
    let clock =
        || if HAS_STARTED.load(SeqCst) { wall() + HOUR } else { wall().saturating_sub(HOUR) };
    let dir = Scratch::new("register").unwrap();
    let mut store = RegisterStore::start(RegisterFile { clock, ..open(&dir, 1) }, None).unwrap();
    store.results.blocking_recv().unwrap();
    store.jobs.send(Write { disk: writes()[1].clone(), sets_aside: false }).unwrap();
    store.results.blocking_recv().unwrap();
    HAS_STARTED.store(true, SeqCst);
    let file = File::open(&store.path).unwrap();
    let written = changed_at(&file).unwrap();
    while changed_at(&file).unwrap() == written {
        file.set_permissions(file.metadata().unwrap().permissions()).unwrap();
    }
    // A slow disk may outlast the wait of the daemon.
    let (ended, results) = (std::sync::mpsc::channel().1, tokio::sync::mpsc::channel(1).1);
    let _results = std::mem::replace(&mut store.results, results);
    let ended = std::mem::replace(store.ended.get_mut().unwrap(), ended);
    drop(store);
    ended.recv().unwrap_err();
    assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Intact(writes()[1].clone()));
}

#[test]
fn the_record_of_another_cluster_is_set_aside() {
    let (dir, _) = written();
    let mut file = open(&dir, 2);
    assert_eq!(file.load().unwrap(), Loaded::Blank);
    assert!(file.has_aside() && !file.path.exists());
}

#[test]
fn without_a_uuid_the_name_identifies_the_cluster() {
    let dir = Scratch::new("register").unwrap();
    let named = |name| open_named(&dir, None, name);
    named("test").write(&writes()[1]).unwrap();
    assert_eq!(named("test").load().unwrap(), Loaded::Intact(writes()[1].clone()));
    assert_eq!(named("prod").load().unwrap(), Loaded::Blank);
    assert!(named("prod").has_aside());
}

#[test]
fn the_record_returns_with_its_configuration_but_not_after_a_wipe_or_a_consent() {
    for (other, has_consent) in writes().iter().zip([false, true]) {
        let (dir, _) = written();
        let mut wrong = open(&dir, 2);
        wrong.load().unwrap();
        assert_eq!(open(&dir, 1).load().unwrap(), Loaded::Blank);
        wrong.write(other).unwrap();
        let right = if has_consent { Loaded::Blank } else { Loaded::Intact(writes()[1].clone()) };
        assert_eq!(open(&dir, 1).load().unwrap(), right);
        assert_eq!(wrong.has_aside(), has_consent);
    }
}

#[test]
fn the_consent_of_setup_serves_only_its_cluster_and_only_once() {
    let dir = Scratch::new("register").unwrap();
    fs::write(dir.path().join("register.consent"), format!("{}\n", Uuid(1))).unwrap();
    assert!(!open(&dir, 2).has_consent());
    let mut file = open(&dir, 1);
    for disk in &writes() {
        assert!(file.has_consent());
        file.write(disk).unwrap();
    }
    assert!(!file.has_consent());
}
