use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::{FailedStep, run_tasks};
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
    assert_eq!(run_tasks(&remote, &[write("first"), write("second\n"), copy], 9), []);
    let read = |file: &str| fs::read_to_string(path(file)).expect("it is written");
    assert_eq!(
        [read("new/it's"), read("new/it's.old"), read("copy")],
        ["second\n", "first", "second\n"]
    );
    let mode = |file: &str| fs::metadata(path(file)).expect("it is there").permissions().mode();
    assert_eq!([mode("new/it's") & 0o777, mode("copy") & 0o777], [0o400, 0o640]);
}

#[test]
fn a_failed_task_is_the_last_one_of_its_host() {
    let (dir, (name, remote)) = (Scratch::new(), here());
    let mark = dir.path().join("mark");
    let touch = format!("touch {}", mark.display());
    let tasks = ["echo no >&2; exit 7", &touch].map(|line| HostTask::run(&name, line));
    let failed = run_tasks(&remote, &tasks, 9);
    let [FailedStep { why, .. }] = &failed[..] else { panic!("{failed:?}") };
    assert!(why == "no" && !mark.exists(), "{failed:?}");
}
