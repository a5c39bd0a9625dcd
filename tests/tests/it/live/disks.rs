//! Full, hanging and read-only disks, empty files after a power failure, and name servers that do
//! not answer.
//!
//! A preloaded library delays or fails the system calls of the tested daemons. No real disk is
//! affected.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::THREE;

/// Builds the library. Returns its path for `LD_PRELOAD`.
fn slow_disks(dir: &Scratch) -> String {
    let source = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/it/live/disks.c");
    let library = dir.path().join("disks.so");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-o"])
        .args([&library, &source])
        .arg("-ldl")
        .status()
        .expect("a compiler is there");
    assert!(built.success());
    library.display().to_string()
}

#[test]
#[ignore = "root"]
fn a_node_starts_despite_an_unwritable_or_hung_log() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let library = slow_disks(&dir);
    let setup = Setup::new(THREE, 3).with(&[("LD_PRELOAD", &library)]);
    let mut lab = Lab::new(&setup);
    // No directory can be created there.
    lab.start(0, &["--log-dir", "/proc/cluster"]);
    fs::write(lab.home(1).dir().join("log"), "60000").expect("the directory is writable");
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    fs::create_dir_all(lab.home(0).dir().join("log")).expect("the directory is writable");
    lab.logged(0, "cannot write the log /proc/cluster/clusterd.log");
    lab.logged(1, "its disk or mount hangs");
}

/// Three hosts whose disks behave as files in their directories specify.
fn three(dir: &Scratch) -> Lab {
    let library = slow_disks(dir);
    let setup = Setup::new(THREE, 3).token(1_000).with(&[("LD_PRELOAD", &library)]);
    let mut lab = Lab::new(&setup);
    lab.start_all();
    lab
}

#[test]
#[ignore = "root"]
fn a_hung_disk_does_not_delay_the_removal_of_a_dead_node() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let mut lab = three(&dir);
    let hung = lab.home(1).dir().join("fsync");
    fs::write(&hung, "600000").expect("the directory is writable");
    let killed = lab.kill(2);
    lab.agree(&[0, 1]);
    let took = killed.elapsed();
    super::figure("a node dies while the disk of another hangs", &[took]);
    assert!(took < Duration::from_millis(2_500), "{took:?}");
    // The log reports the pending reservation of ring numbers.
    lab.logged(1, "no response for several seconds; this node continues with the ring ids");
    let status = lab.run(1, "cman_tool status").stdout;
    assert!(status.contains("Waiting for: the disk of "), "{status}");
    fs::remove_file(hung).expect("the file is writable");
    lab.logged(1, "can be written again");
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn nodes_run_and_restart_with_full_disks() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let mut lab = three(&dir);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("full"), "").expect("the directory is writable");
    }
    lab.terminate(2);
    lab.ended(2);
    lab.agree(&[0, 1]);
    lab.kill(0);
    lab.start(0, &[]);
    lab.agree(&[0, 1]);
    // A file system that became read-only after an error is reported too, and the node continues.
    fs::write(lab.home(1).dir().join("readonly"), "").expect("the directory is writable");
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    lab.terminate(2);
    lab.ended(2);
    lab.agree(&[0, 1]);
    lab.logged(1, "Read-only file system (os error 30); this node continues with the ring ids");
}

#[test]
#[ignore = "root"]
fn a_node_starts_with_files_emptied_by_a_power_failure() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let mut lab = three(&dir);
    lab.kill(0);
    for file in ["ringid_1", "boot"] {
        fs::write(lab.home(0).dir().join("lib").join(file), "").expect("it exists");
    }
    lab.start(0, &[]);
    lab.agree(&[0, 1, 2]);
    lab.logged(0, "ringid_1 holds \"\" where a number is expected: using a value from the clock");
    // A node whose disk has never answered stays out of the cluster, and does not delay the others.
    lab.kill(0);
    let hung = lab.home(0).dir().join("fsync");
    fs::write(&hung, "600000").expect("the directory is writable");
    lab.start(0, &[]);
    lab.agree(&[1, 2]);
    lab.logged(0, "this node stays out of the cluster until it can write there");
    fs::remove_file(hung).expect("the file is writable");
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_silent_name_server_does_not_delay_failure_detection() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let mut lab = three(&dir);
    fs::write(lab.home(0).dir().join("names"), "600000").expect("the directory is writable");
    let conf = THREE.replace("config_version=\"5\"", "config_version=\"6\"");
    fs::write(lab.home(0).dir().join("cluster.conf"), conf).expect("the directory is writable");
    let tried = lab.run(0, "for n in 1 2 3; do cman_tool version -r & done; sleep 1");
    assert_eq!(tried.code, Some(0), "{tried:?}");
    let killed = lab.kill(2);
    lab.agree(&[0, 1]);
    let took = killed.elapsed();
    super::figure("a node dies while a name server is silent", &[took]);
    assert!(took < Duration::from_millis(2_500), "{took:?}");
}

#[test]
#[ignore = "root"]
fn nodes_join_once_the_name_server_responds() {
    let dir = Scratch::new("cluster-disks").expect("the temporary directory is writable");
    let library = slow_disks(&dir);
    let conf = THREE.replace("<cman/>", "<cman transport=\"udpu\"/>");
    let mut lab = Lab::new(&Setup::new(&conf, 3).with(&[("LD_PRELOAD", &library)]));
    let unknown = [0, 1, 2].map(|host| lab.home(host).dir().join("unknown"));
    for (host, file) in unknown.iter().enumerate() {
        let others = (0..3).filter(|other| *other != host);
        let names: String = others.map(|other| format!("iscsi{}\n", other + 1)).collect();
        fs::write(file, names).expect("the directory is writable");
        lab.start(host, &[]);
    }
    let status = lab.run(0, "cman_tool status").stdout;
    assert!(status.contains("Waiting for: the addresses of iscsi2 iscsi3"), "{status}");
    unknown.iter().for_each(|file| fs::remove_file(file).expect("the file is writable"));
    lab.agree(&[0, 1, 2]);
}
