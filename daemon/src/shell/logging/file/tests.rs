use std::fs;
use std::os::unix::fs::symlink;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use testbed::scratch::Scratch;

use super::*;

const fn at(millis: u64) -> Duration {
    Duration::from_millis(1_000_000 + millis)
}

fn scratch() -> Scratch {
    Scratch::new("clusterd-log-file").expect("a temporary directory")
}

#[test]
fn a_rotated_log_file_is_reopened_within_a_second() {
    let dir = scratch();
    let (path, moved) = (dir.path().join("log"), dir.path().join("log.1"));
    let mut file = LogFile::new(path.clone());
    file.write("one\n", at(0)).expect("writable");
    fs::rename(&path, &moved).expect("the file exists");
    file.write("two\n", at(999)).expect("writable");
    file.write("three\n", at(1000)).expect("writable");
    assert_eq!(fs::read_to_string(&moved).expect("the file exists"), "one\ntwo\n");
    assert_eq!(fs::read_to_string(&path).expect("the file exists"), "three\n");
    fs::rename(&path, &moved).expect("the file exists");
    file.reopen();
    file.write("four\n", at(1001)).expect("writable");
    assert_eq!(fs::read_to_string(&path).expect("the file exists"), "four\n");
}

#[test]
fn a_full_disk_is_reported_once_and_writes_are_retried() {
    let dir = scratch();
    let path = dir.path().join("log");
    symlink("/dev/full", &path).expect("writable");
    let mut file = LogFile::new(path.clone());
    let why = file.write("one\n", at(0)).expect_err("no space left").to_string();
    assert!(why.contains(&path.display().to_string()) && why.contains("No space"), "{why}");
    for late in [1, 999, 1500, 3000] {
        assert!(file.write("more\n", at(late)).is_ok(), "{late}");
    }
    assert_eq!(file.take_lost(), 0, "still failing");
    fs::remove_file(&path).expect("the file exists");
    file.write("here again\n", at(4000)).expect("writable");
    assert_eq!(file.take_lost(), 5);
    assert_eq!(file.take_lost(), 0);
    assert_eq!(fs::read_to_string(&path).expect("the file exists"), "here again\n");
}

#[test]
fn logging_continues_after_the_clock_is_set_back() {
    let dir = scratch();
    let path = dir.path().join("log");
    symlink("/dev/full", &path).expect("writable");
    let mut file = LogFile::new(path.clone());
    file.write("one\n", at(5000)).expect_err("no space left");
    fs::remove_file(&path).expect("the file exists");
    file.write("two\n", at(0)).expect("writable");
    assert_eq!(fs::read_to_string(&path).expect("the file exists"), "two\n");
}

#[test]
fn a_pipe_without_a_reader_causes_an_error_instead_of_blocking() {
    let dir = scratch();
    let path = dir.path().join("pipe");
    mkfifo(&path, Mode::S_IRWXU).expect("writable");
    let mut file = LogFile::new(path.clone());
    file.write("one\n", at(0)).expect_err("no reader");
    // This reader keeps the pipe open without reading from it.
    let flags = OFlag::O_NONBLOCK.bits();
    let _reader = OpenOptions::new().read(true).custom_flags(flags).open(&path).expect("a pipe");
    let line = format!("{}\n", "x".repeat(999));
    let outcomes = (0..1000).map(|_| file.write(&line, at(2000)));
    assert!(outcomes.filter(Result::is_err).count() == 1, "one error");
}

#[test]
fn a_line_after_a_partial_write_starts_on_a_new_line() {
    let dir = scratch();
    let path = dir.path().join("log");
    fs::write(&path, "half a li").expect("writable");
    let found = fs::metadata(&path).expect("the file exists");
    let mut file = LogFile::new(path.clone());
    file.torn = Some((found.dev(), found.ino()));
    file.write("one\n", at(0)).expect("writable");
    file.write("two\n", at(1)).expect("writable");
    assert_eq!(fs::read_to_string(&path).expect("the file exists"), "half a li\none\ntwo\n");
}
