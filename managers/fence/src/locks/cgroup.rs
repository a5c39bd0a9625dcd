//! Control group (cgroup v2) of a command with a lock.
//!
//! Its members cannot leave it by `setsid`, by a change of the user, or by closing files. It is
//! created below the group of the caller, so the limits of the caller's unit still apply, and
//! stopping that unit still ends the command.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use procfs_core::{FromRead, ProcessCGroups};
use rustix::process::{Pid, getpid};

/// Mount points of the unified hierarchy: the usual one, and the one beside cgroup v1.
const MOUNT_POINTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// Directory of a control group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Cgroup(pub(super) PathBuf);

impl Cgroup {
    /// The group of this process. `None` if the unified hierarchy is not mounted.
    pub(crate) fn own() -> Option<Self> {
        let groups = ProcessCGroups::from_file("/proc/self/cgroup").ok()?;
        let own = groups.0.iter().find(|it| it.hierarchy == 0)?.pathname.strip_prefix('/')?;
        let mount =
            MOUNT_POINTS.iter().map(Path::new).find(|it| it.join("cgroup.controllers").exists())?;
        // In a container, the mount may show another part of the hierarchy.
        let group = Self(mount.join(own));
        group.direct_members().contains(&getpid()).then_some(group)
    }

    /// Creates the group for the request `id` below this one.
    pub(super) fn create(&self, id: &str) -> io::Result<Self> {
        let path = self.0.join(format!("cluster-lock-{id}"));
        fs::create_dir(&path).map(|()| Self(path))
    }

    /// Moves a process into this group. Its future children start there.
    pub(crate) fn add(&self, process: Pid) -> io::Result<()> {
        fs::write(self.0.join("cgroup.procs"), process.as_raw_nonzero().to_string())
    }

    /// Whether a process may run in this group or below it.
    pub(super) fn is_populated(&self) -> bool {
        match fs::read_to_string(self.0.join("cgroup.events")) {
            Ok(events) => !events.lines().any(|line| line == "populated 0"),
            Err(why) => why.kind() != io::ErrorKind::NotFound,
        }
    }

    /// The processes in this group and below it.
    pub(crate) fn members(&self) -> Vec<Pid> {
        let below = self.children().flat_map(|child| child.members());
        below.chain(self.direct_members()).collect()
    }

    /// Kills all members at once, including those that are being forked. Needs Linux 5.14.
    pub(super) fn kill(&self) -> io::Result<()> {
        fs::write(self.0.join("cgroup.kill"), "1")
    }

    /// Removes this group and those below it, if they are empty.
    pub(super) fn remove(&self) {
        self.children().for_each(|child| child.remove());
        // systemd removes the group together with that of the caller.
        let _ = fs::remove_dir(&self.0);
    }

    fn direct_members(&self) -> Vec<Pid> {
        let text = fs::read_to_string(self.0.join("cgroup.procs")).unwrap_or_default();
        text.lines().filter_map(|line| Pid::from_raw(line.parse().ok()?)).collect()
    }

    fn children(&self) -> impl Iterator<Item = Self> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let is_group = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
        entries.filter(is_group).map(|entry| Self(entry.path()))
    }
}
