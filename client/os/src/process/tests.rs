use std::process::{Command, Stdio};
use std::time::Duration;

use super::*;

fn waiting() -> Process {
    let child = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat can be started");
    Process::new(child).expect("the process runs")
}

#[test]
fn a_wait_ends_at_its_deadline() {
    let mut process = waiting();
    let soon = Instant::now() + Duration::from_millis(5);
    assert!(process.wait(Some(soon)).expect("the process runs").is_none());
    assert!(Instant::now() >= soon);
}

#[test]
fn termination_ends_the_wait() {
    let mut process = waiting();
    process.terminate().expect("signals to a child are permitted");
    let status =
        process.wait(None).expect("signals to a child are permitted").expect("no deadline");
    assert!(!status.success());
    process.terminate().expect("no error if the process has ended");
}

#[test]
fn dropping_a_process_kills_it() {
    let process = waiting();
    let path = format!("/proc/{}", process.pid());
    assert!(std::path::Path::new(&path).exists());
    drop(process);
    assert!(!std::path::Path::new(&path).exists());
}
