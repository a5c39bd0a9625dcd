//! The model with nodes that run alone or lose their state, and on XFS. `SEEDS=A..B` selects seeds.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MsFlags, mount};
use runtime::planted;

use super::{World, index, private_mounts, run};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Variant {
    Plain,
    /// A single daemon can push, so versions diverge. Hosts lose their state.
    Returning,
    /// The files are on XFS, and disks are formatted.
    Xfs,
    /// Like [`Variant::Returning`], with a witness.
    Witness,
}

impl Variant {
    pub(super) const fn diverges(self) -> bool {
        matches!(self, Self::Returning | Self::Witness)
    }
}

/// A loop device. The kernel detaches it when it is closed and unmounted.
pub(super) struct Xfs {
    device: PathBuf,
    _open: File,
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|why| panic!("{command:?}: {why}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

impl Xfs {
    pub(super) fn new(mount_point: &Path) -> Self {
        // The smallest size that `mkfs.xfs` accepts. The file is sparse.
        let image = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
        image.as_file().set_len(300 << 20).unwrap();
        let device = output(Command::new("losetup").args(["--find", "--show"]).arg(image.path()));
        let xfs = Self { device: device.trim().into(), _open: File::open(device.trim()).unwrap() };
        output(Command::new("losetup").arg("--detach").arg(&xfs.device));
        xfs.format(mount_point);
        xfs
    }

    pub(super) fn format(&self, mount_point: &Path) {
        output(Command::new("mkfs.xfs").args(["-q", "-f"]).arg(&self.device));
        mount(Some(&self.device), mount_point, Some("xfs"), MsFlags::empty(), None::<&str>)
            .unwrap();
    }
}

impl World {
    /// Adds the faults of the variant to a step.
    pub(super) fn vary(&mut self, node: u32) {
        if self.variant == Variant::Plain {
            return;
        }
        self.harm_witness(node);
        match (self.variant, self.random.u8(..100)) {
            (Variant::Returning | Variant::Witness, 0..3) => {
                (0..3).for_each(|node| self.kill(node));
                self.join(node);
            }
            (Variant::Returning | Variant::Witness, 3) if self.random.bool() => self.wipe(node),
            (Variant::Xfs, 0) if self.users.borrow().hosts[index(node)].is_mounted => {
                self.trace(format!("host {node}: format"));
                let users = &mut *self.users.borrow_mut();
                users.sample(index(node));
                users.hosts[index(node)].format();
                users.owed[index(node)].clear();
                users.running.iter_mut().for_each(|push| push.calm.retain(|it| *it != node));
            }
            _ => {}
        }
    }

    fn wipe(&mut self, node: u32) {
        self.trace(format!("host {node}: wipe"));
        self.kill(node);
        self.nodes[index(node)].agreed.clear();
        self.witness.iter_mut().for_each(|it| it.wipe(node));
        let users = &mut *self.users.borrow_mut();
        let _ = fs::remove_dir_all(users.hosts[index(node)].root.join("state/etc"));
        users.owed[index(node)].clear();
    }
}

/// Runs the seeds, and then finds a planted bug with one of 30 seeds from `first`.
fn campaign(variant: Variant, default: Range<u64>, bug: &'static str, first: u64) {
    let directory = private_mounts();
    kit::check_seeds(kit::seeds(default), |seed| run(variant, seed, directory.path()).map(drop));
    let found = kit::find_bug(bug, first..first + 30, |seed, bug| {
        planted::plant(bug);
        run(variant, seed, directory.path()).err()
    });
    found.unwrap_or_else(|why| panic!("{why}"));
}

#[test]
#[ignore = "root"]
fn no_edit_is_lost_when_nodes_push_alone_or_are_wiped() {
    campaign(Variant::Returning, 0..12, "HighestWins", 2);
}

#[test]
#[ignore = "root"]
fn no_edit_is_lost_and_no_outdated_node_pushes_with_a_witness() {
    campaign(Variant::Witness, 0..8, "WitnessIgnored", 0);
}

#[test]
#[ignore = "root"]
fn no_edit_is_lost_on_xfs_and_a_new_file_system_removes_nothing() {
    campaign(Variant::Xfs, 0..2, "DeviceIsIdentity", 17);
}

/// In this seed, a current node could not push alone after a restart.
#[test]
#[ignore = "root"]
fn a_current_node_pushes_alone_after_faults_of_the_witness() {
    let directory = private_mounts();
    run(Variant::Witness, 112, directory.path()).unwrap_or_else(|trace| panic!("{trace}"));
}

#[test]
#[ignore = "root"]
fn a_push_waits_for_the_actions_of_a_file_that_is_repaired_during_other_actions() {
    let directory = private_mounts();
    run(Variant::Returning, 576, directory.path()).unwrap_or_else(|trace| panic!("{trace}"));
}

#[test]
#[ignore = "root"]
fn a_file_is_installed_if_its_disk_is_unmounted_during_the_rename() {
    let directory = private_mounts();
    run(Variant::Xfs, 1341, directory.path()).unwrap_or_else(|trace| panic!("{trace}"));
}

#[test]
#[ignore = "root"]
fn a_push_ends_if_a_joining_node_knows_a_version_that_is_lost() {
    let directory = private_mounts();
    run(Variant::Witness, 2006, directory.path()).unwrap_or_else(|trace| panic!("{trace}"));
}
