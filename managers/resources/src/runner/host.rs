//! Paths of agents, systemd units and programs on this host.

use std::path::{Path, PathBuf};

use crate::types::Folders;

/// Directories of programs, equal to the search path of the agents.
const PROGRAMS: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Directories of installed systemd units, in addition to those below `/etc` and `/run`.
const UNITS: [&str; 3] =
    ["/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// Paths on this host. Tests use others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Host {
    pub folders: Folders,
    pub systemctl: PathBuf,
    /// Directory of runtime units, which are lost at a reboot. It exists if systemd is running.
    pub systemd: PathBuf,
    /// Directory of the administrator's units.
    pub units: PathBuf,
    /// Directory with a link to each virtual machine that libvirt starts at boot.
    pub guests: PathBuf,
    /// Directory for the pid files of running agents. The output of services is stored next to it.
    pub work: PathBuf,
    /// The run directory of all daemons, which has the files of the leases.
    pub run_dir: PathBuf,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            folders: Folders::default(),
            systemctl: "systemctl".into(),
            systemd: "/run/systemd/system".into(),
            units: "/etc/systemd/system".into(),
            guests: "/etc/libvirt/qemu/autostart".into(),
            work: "/run/cluster/agents".into(),
            run_dir: "/run/cluster".into(),
        }
    }
}

impl Host {
    /// File for the output of a resource.
    pub(super) fn output(&self, resource: &str) -> PathBuf {
        self.outputs().join(plain_name(resource))
    }

    /// Directory with a file for each resource that was started. `clusterd.service` has a file
    /// `started` beside it.
    pub(super) fn started(&self) -> PathBuf {
        self.work.with_file_name("started-resources")
    }

    /// Directory of the output files.
    pub(super) fn outputs(&self) -> PathBuf {
        self.work.with_file_name("output")
    }

    /// Finds the unit file of a service. `None` if there is none, the unit is masked, or systemd
    /// has generated it from an init script.
    pub(super) fn unit(&self, name: &str) -> Option<PathBuf> {
        let own = [self.units.as_path(), &self.systemd];
        let folders = own.into_iter().chain(UNITS.iter().map(Path::new));
        let mut files = folders.map(|folder| folder.join(format!("{name}.service")));
        // The first file has priority. A masked unit is a link to `/dev/null`.
        let found = files.find(|file| file.symlink_metadata().is_ok())?;
        (self.systemd.is_dir() && found.is_file()).then_some(found)
    }
}

/// Replaces the characters that a file name should not contain.
pub(super) fn plain_name(name: &str) -> String {
    let plain = |letter: char| letter.is_alphanumeric() || "-_.:+".contains(letter);
    name.replace(|letter| !plain(letter), "_")
}

/// Whether a program is in the search path.
pub(crate) fn is_installed(program: &str) -> bool {
    PROGRAMS.iter().any(|folder| Path::new(folder).join(program).is_file())
}
