use super::{HolderFile, grant, is_running, is_valid, running, store_number, stored_number};
use crate::locks::table::Request;

#[test]
fn a_record_lasts_as_long_as_its_process() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path();
    let record = HolderFile::create(dir, "one").unwrap();
    let request = Request { id: "one".to_owned(), ..Request::default() };
    assert!(is_running(dir, "one") && running(dir).is_empty(), "it is not granted yet");
    grant(dir, &request, 7).unwrap();
    assert_eq!(running(dir), [(request, 7)]);
    drop(record);
    assert!(!is_running(dir, "one") && running(dir).is_empty());
}

#[test]
fn a_process_group_counts_without_the_inherited_file() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path();
    let mut record = HolderFile::create(dir, "one").unwrap();
    let group = rustix::process::getpgrp().as_raw_nonzero().get();
    record.add_group(u32::try_from(group).unwrap()).unwrap();
    drop(record);
    assert!(is_running(dir, "one"));
}

#[test]
fn the_highest_number_is_stored() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path();
    assert_eq!(stored_number(dir), 0);
    store_number(dir, 17).unwrap();
    store_number(dir, 18).unwrap();
    assert_eq!(stored_number(dir), 18);
}

#[test]
fn an_id_cannot_leave_its_directory() {
    assert!(is_valid("12-345") && !is_valid("../12") && !is_valid(""));
}

#[test]
fn a_record_that_cannot_be_opened_is_no_proof_of_the_end() {
    let scratch = tempfile::tempdir().unwrap();
    assert!(!is_running(scratch.path(), "one"));
    std::os::unix::fs::symlink("locks", scratch.path().join("locks")).unwrap();
    assert!(is_running(scratch.path(), "one"));
}
