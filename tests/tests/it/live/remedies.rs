//! Runs the commands that `cluster` and the log of `clusterd` recommend, in the state in which they
//! are shown. The hosts boot systemd, and have the real packages.
//!
//! Each test plays a file of [`cases`] in `remedies/` on one set of hosts. The programs in
//! `remedies/bin` are installed on them.

mod cases;

use std::fs;
use std::path::Path;

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::adopt::with_ssh;
use super::packages::with_all_packages;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/live/remedies");

/// The hosts have no network, and the operator answers "yes".
const APT: &str = "APT::Install-Recommends no; APT::Get::Assume-Yes yes;\n";

/// Drop-in for the servers of `pcs`, which would slow down each boot. `start-pcsd` starts them.
const ON_DEMAND: &str = "[Unit]\nConditionPathExists=/etc/pcsd-wanted\n";

/// Plays a file on hosts that have `clusterd`, and no cluster yet.
fn play(file: &str, count: usize) {
    let scratch = Scratch::new("cluster-remedies").expect("the temporary directory is writable");
    let image = with_all_packages(Image::default(), scratch.path());
    let mut image = with_ssh(image, scratch.path())
        .copy(&Path::new(DIRECTORY).join("bin"), "/usr/bin")
        .with("/etc/apt/apt.conf.d/plain", APT, 0o644);
    for unit in ["pcsd", "pcsd-ruby"] {
        image =
            image.with(&format!("/etc/systemd/system/{unit}.service.d/a.conf"), ON_DEMAND, 0o644);
    }
    image.administration = true;
    let mut hosts = Machines::new(&image, count);
    for host in 0..count {
        hosts.boot(host, &[]);
        let install = "dpkg --force-unsafe-io -i /root/1/clusterd_* /root/1/libcluster1_*";
        let _ = hosts.run_ok(host, &format!("{install} && systemctl start ssh"));
    }
    let text = fs::read_to_string(Path::new(DIRECTORY).join(file)).expect("the file exists");
    cases::play(&mut hosts, &text);
}

#[test]
#[ignore = "root"]
fn remedies_for_changes_of_the_nodes_work() {
    play("nodes.txt", 4);
}

#[test]
#[ignore = "root"]
fn remedies_for_services_fence_devices_and_alerts_work() {
    play("operations.txt", 2);
}

#[test]
#[ignore = "root"]
fn remedies_for_quorum_devices_the_root_in_memory_and_log_lines_work() {
    play("daemons.txt", 4);
}

#[test]
#[ignore = "root"]
fn remedies_for_the_witness_work() {
    play("witness.txt", 3);
}

#[test]
#[ignore = "root"]
fn remedies_for_clusters_with_a_corosync_conf_work() {
    play("corosync.txt", 3);
}
