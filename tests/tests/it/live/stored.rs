//! Today's programs open all that earlier releases have stored. `tests/stored` has the archives,
//! their recorder, and the checks of each scene.

use std::path::Path;
use std::process::Command;
use std::{fs, thread};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/stored");

/// Opens the archives of a scene at the same time: those of `first`, and of all later releases.
fn open(scene: &str, first: &str) {
    let programs = lab::programs();
    let numbers = |name: &str| -> Option<Vec<u32>> {
        name.split('.').map(|number| number.parse().ok()).collect()
    };
    let names = fs::read_dir(DIRECTORY).expect("it is checked in").flatten();
    let mut releases: Vec<_> = names.flat_map(|entry| entry.file_name().into_string()).collect();
    releases.retain(|name| numbers(name) >= numbers(first));
    for needed in [first, lab::old_release::LAST] {
        assert!(releases.iter().any(|name| name == needed), "run tests/stored/record {needed}");
    }
    thread::scope(|scope| {
        for release in &releases {
            let mut command = Command::new(Path::new(DIRECTORY).join("open"));
            command.arg(&programs).args([release, scene]);
            scope.spawn(move || {
                let ran = command.output().expect("it is a script");
                let [out, errors] =
                    [&ran.stdout, &ran.stderr].map(|it| String::from_utf8_lossy(it));
                assert!(ran.status.success(), "{scene} of {release}:\n{out}{errors}");
            });
        }
    });
}

#[test]
#[ignore = "root"]
fn ring_ids_still_rise_and_all_versions_of_the_configuration_stay() {
    open("daemon", "0.1.0");
}

#[test]
#[ignore = "root"]
fn nodes_start_from_their_copies_of_a_directory() {
    open("directory", "0.1.0");
}

#[test]
#[ignore = "root"]
fn the_later_revision_of_a_corosync_conf_wins() {
    open("corosync", "0.3.0");
}

#[test]
#[ignore = "root"]
fn the_numbers_of_locks_still_rise() {
    open("locks", "0.3.0");
}

#[test]
#[ignore = "root"]
fn a_quorum_disk_keeps_its_label_and_votes_and_a_copy_is_refused() {
    open("quorum-disk", "0.3.0");
}

#[test]
#[ignore = "root"]
fn files_keep_their_history_their_backups_and_the_copies_of_a_host() {
    open("files", "0.3.0");
}

#[test]
#[ignore = "package openssh-server"]
fn nodes_still_log_in_to_each_other_and_use_their_rotated_key() {
    kit::need(Path::new("/usr/sbin/sshd").exists(), "apt install openssh-server");
    open("access", "0.4.0");
}

#[test]
#[ignore = "root"]
fn the_record_of_the_witness_the_last_primary_and_the_events_stay() {
    open("witness", "0.5.0");
}
