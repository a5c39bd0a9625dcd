use std::ffi::OsStr;

use super::*;
use crate::scratch::Scratch;

fn home(scratch: &Scratch) -> Home {
    let dir = scratch.path().join("node");
    Home::new(dir, scratch.path().join("cluster.conf")).expect(
        "the temporary directory is \
                                                                writable",
    )
}

#[test]
fn all_paths_of_a_daemon_are_in_its_home_directory() {
    let scratch = Scratch::new("home-test").expect("the system has a temporary directory");
    let command = home(&scratch).daemon(Path::new("clusterd"), &[]).expect(
        "the temporary \
                                                                            directory is writable",
    );
    let places: Vec<(&OsStr, &OsStr)> =
        command.get_envs().filter_map(|(name, value)| Some((name, value?))).collect();
    assert_eq!(places.len(), 4);
    assert!(places.iter().all(|(_, value)| Path::new(value).starts_with(scratch.path())));
}

#[test]
fn environment_variables_of_other_daemons_are_not_inherited() {
    for name in ["CLUSTER_CONF", "CMAN_VOTES", "NOTIFY_SOCKET", "WATCHDOG_USEC", "CLUSTERD"] {
        assert!(steers(&name.into()), "{name}");
    }
    assert!(!steers(&"PATH".into()));
}

#[test]
fn a_daemon_is_ready_only_after_its_ready_line() {
    assert_eq!(ready(&b"ready\n"[..]), Ok(()));
    assert_eq!(ready(&b"no such file\nready\n"[..]), Err("no such file".to_owned()));
    assert_eq!(ready(&b""[..]), Err(String::new()));
}

#[test]
fn the_last_lines_of_the_log_are_returned() {
    let scratch = Scratch::new("home-test").expect("the system has a temporary directory");
    let home = home(&scratch);
    assert_eq!(home.last_words(2), Vec::<String>::new());
    fs::write(home.log(), "one\ntwo\nthree\n").expect("the temporary directory is writable");
    assert_eq!(home.last_words(2), ["two", "three"]);
}
