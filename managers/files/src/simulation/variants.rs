//! The model with nodes that run alone or have another state, and on XFS. `SEEDS=A..B` selects
//! seeds.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MsFlags, mount};
use runtime::planted;

use super::{World, index, private_mounts, run};
use crate::ownership::Owner;

/// A file that a host brings from another cluster.
pub(super) const FOREIGN: &str = "foreign";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Variant {
    Plain,
    /// All hosts lose their power, and a single daemon can push. Hosts are wiped, restored, or come
    /// from another cluster. Users consent to losses.
    Returning,
    /// The files are on XFS, and disks are formatted.
    Xfs,
}

impl Variant {
    pub(super) const fn loses_state(self) -> bool {
        matches!(self, Self::Returning)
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
        match (self.variant, self.random.u8(..100)) {
            (Variant::Returning, 0..2) => {
                (0..3).for_each(|node| self.kill(node));
                self.join(node);
            }
            (Variant::Returning, 2) => match self.random.u8(..3) {
                0 => self.restore(node, &[]),
                1 => self.restore(node, &self.nodes[index(node)].copy.clone()),
                _ => self.estrange(node),
            },
            (Variant::Returning, 3..6) => self.copy(node),
            (Variant::Returning, 6..12) => drop(self.consent(node)),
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

    fn state_of(&self, node: u32) -> PathBuf {
        self.users.borrow().hosts[index(node)].root.join("state/etc")
    }

    fn copy(&mut self, node: u32) {
        let state = self.state_of(node);
        let read = |name| Some((name, fs::read(state.join(name)).ok()?));
        if self.nodes[index(node)].owner == Some(super::register::owner()) {
            self.nodes[index(node)].copy =
                ["installed", "index"].into_iter().filter_map(read).collect();
        }
    }

    /// Replaces the state of a host by these files.
    fn restore(&mut self, node: u32, files: &[(&str, Vec<u8>)]) {
        self.trace(format!("host {node}: restore {} files", files.len()));
        self.kill(node);
        let (state, users) = (self.state_of(node), &mut *self.users.borrow_mut());
        let host = &mut users.hosts[index(node)];
        host.unlock();
        host.free_disks();
        let _ = fs::remove_dir_all(&state);
        // Without the state, it would be an ordinary file.
        let _ = fs::remove_file(host.path(FOREIGN));
        fs::create_dir(&state).unwrap();
        files.iter().for_each(|(name, bytes)| fs::write(state.join(name), bytes).unwrap());
        self.nodes[index(node)].owner = files.first().map(|_| super::register::owner());
        users.owed[index(node)].clear();
    }

    /// The host has been in another cluster. Only the owner of its state shows that.
    fn estrange(&mut self, node: u32) {
        if self.nodes[index(node)].member.as_ref().is_none_or(|it| it.store.base().number == 0) {
            return;
        }
        self.trace(format!("host {node}: from another cluster"));
        self.kill(node);
        self.nodes[index(node)].owner = Some(Owner { origin: 2, ..Owner::default() });
        let users = &mut *self.users.borrow_mut();
        // Its directory may be missing, locked or full.
        let _ = fs::write(users.hosts[index(node)].path(FOREIGN), "");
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
fn no_edit_is_lost_when_hosts_are_wiped_restored_or_from_another_cluster() {
    campaign(Variant::Returning, 0..20, "ForeignState", 0);
}

#[test]
#[ignore = "root"]
fn no_edit_is_lost_on_xfs_and_a_new_file_system_removes_nothing() {
    campaign(Variant::Xfs, 0..2, "DeviceIsIdentity", 17);
}

#[test]
#[ignore = "root"]
fn a_file_is_installed_if_its_disk_is_unmounted_during_the_rename() {
    let directory = private_mounts();
    run(Variant::Xfs, 1341, directory.path()).unwrap_or_else(|trace| panic!("{trace}"));
}
