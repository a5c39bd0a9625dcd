//! Runs the demonstration.

use std::fs;
use std::process::Command;

#[test]
#[ignore = "slow"]
fn page_is_served_again_after_its_host_fails() {
    demonstrate(&[]);
}

mod long {
    #[test]
    #[ignore = "slow"]
    fn of_two_hosts_one_takes_over_and_the_outdated_one_is_refused() {
        let printed = super::demonstrate(&["--two-hosts"]);
        assert!(printed.contains("this node is outdated, and waits for 127.0.0."), "{printed}");
    }
}

/// Checks the takeover, and returns the output.
fn demonstrate(arguments: &[&str]) -> String {
    let place =
        std::env::temp_dir().join(format!("page{}-{}", arguments.len(), std::process::id()));
    fs::create_dir_all(&place).expect("temporary files have a place");
    let ran =
        Command::new(env!("CARGO_BIN_EXE_failover")).args(arguments).env("TMPDIR", &place).output();
    let ran = ran.expect("it is a program");
    let (printed, complaints) =
        (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
    assert!(ran.status.success(), "{printed}{complaints}");
    let serving = |line: &str| Some(line.split_once("served by ")?.1.to_owned());
    let served: Vec<String> = printed.lines().filter_map(serving).collect();
    assert!(served.len() == 2 && served[0] != served[1], "{printed}");
    assert!(printed.contains(&format!("{} loses its power", served[0])), "{printed}");
    let left = fs::read_dir(&place).expect("it was not removed").count();
    assert_eq!(left, 0, "files are left behind");
    fs::remove_dir(&place).expect("it is empty");
    printed.into_owned()
}
