use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::{FailedStep, run_stages};
use crate::cluster::plan::{Action, HostTask};
use crate::cluster::remote::Remote;
use crate::scratch::Scratch;

/// The local host. Commands on it run without `ssh`.
fn here() -> (String, Remote) {
    let name = "localhost".to_owned();
    let remote = Remote::new("false", false, [&name]);
    (name, remote)
}

#[test]
fn written_files_have_their_mode_and_a_backup() {
    let (dir, (name, remote)) = (Scratch::new(), here());
    let path = |file: &str| dir.path().join(file).display().to_string();
    let write = |text: &str| {
        let action = Action::Write { path: path("new/it's"), mode: 0o400, text: text.to_owned() };
        HostTask { host: name.clone(), action }
    };
    let copy = HostTask::copy(&name, &name, &path("new/it's"), &path("copy"), 0o640);
    let mut log = Vec::new();
    run_stages(&remote, &vec![vec![write("first")], vec![write("second\n"), copy]], &mut |line| {
        log.push(line.to_owned());
    })
    .expect("the directory is ours");
    let read = |file: &str| fs::read_to_string(path(file)).expect("it is written");
    assert_eq!(
        [read("new/it's"), read("new/it's.old"), read("copy")],
        ["second\n", "first", "second\n"]
    );
    let mode = |file: &str| fs::metadata(path(file)).expect("it is there").permissions().mode();
    assert_eq!([mode("new/it's") & 0o777, mode("copy") & 0o777], [0o400, 0o640]);
    assert_eq!(log.len(), 3, "{log:?}");
}

#[test]
fn failed_stage_ends_the_plan() {
    let (dir, (name, remote)) = (Scratch::new(), here());
    let mark = dir.path().join("mark");
    let stages = vec![
        vec![HostTask::run(&name, "echo no >&2; exit 7")],
        vec![HostTask::run(&name, format!("touch {}", mark.display()))],
    ];
    let failed = run_stages(&remote, &stages, &mut |_| {}).expect_err("it fails");
    let [FailedStep { why, .. }] = &failed[..] else { panic!("{failed:?}") };
    assert!(why == "no" && !mark.exists(), "{failed:?}");
}
