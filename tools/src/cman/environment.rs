//! Finds the socket of the daemon, its program and its configuration.

use std::path::{Path, PathBuf};

use jiff::tz::TimeZone;

use crate::loader::DIRECTORY_LOADER;
use crate::loader::defaults::Defaults;

const DEFAULT_RUN_DIR: &str = "/run/cluster";

/// File name of the daemon's socket in the run directory.
pub(crate) const SOCKET: &str = "clusterd.sock";

const DAEMON: &str = "clusterd";

/// Settings from environment variables. Command-line options override them.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// `CLUSTER_SOCKET`: path of the daemon's socket.
    pub socket: Option<PathBuf>,
    /// `CLUSTER_RUN_DIR`: directory of the daemon's socket.
    pub run_dir: Option<PathBuf>,
    /// `CLUSTER_CONF`: path of `cluster.conf`.
    pub config: Option<PathBuf>,
    /// `CONFIG_LOADER`, else the first loader in `COROSYNC_DEFAULT_CONFIG_IFACE`: source of the
    /// daemon's configuration. The default is a directory if `/etc/default/cman` selects one.
    pub loader: Option<String>,
    /// `CLUSTERD`: path of the daemon's program.
    pub clusterd: Option<PathBuf>,
    /// Directory of the running program. Other programs of this project are searched there first.
    pub program_dir: Option<PathBuf>,
    /// Time zone of the output; default: the one of the system.
    pub zone: Option<TimeZone>,
}

impl Environment {
    /// Reads the environment of this process. An empty variable counts as not set.
    #[must_use]
    pub fn from_env() -> Self {
        let path = |name| std::env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from);
        let text = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let first = |names: String| names.split(':').next().map(str::to_owned);
        let chain = || text("COROSYNC_DEFAULT_CONFIG_IFACE").and_then(first);
        let program_dir =
            std::env::current_exe().ok().and_then(|exe| Some(exe.parent()?.to_owned()));
        let defaults = Defaults::read();
        let directory = || defaults.selects_directory().then(|| DIRECTORY_LOADER.to_owned());
        Self {
            socket: path("CLUSTER_SOCKET"),
            run_dir: path("CLUSTER_RUN_DIR"),
            config: defaults.config_file(),
            loader: text("CONFIG_LOADER").or_else(chain).or_else(directory),
            clusterd: path("CLUSTERD"),
            program_dir,
            zone: None,
        }
    }

    /// Path of the daemon's program: `CLUSTERD`, else `clusterd` in the directory of the running
    /// program, else in `PATH`.
    #[must_use]
    pub fn daemon(&self) -> PathBuf {
        let found = || find_program(self.program_dir.as_deref(), DAEMON);
        self.clusterd.clone().unwrap_or_else(found)
    }

    /// Path of the daemon's socket.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        let run_dir = || self.run_dir.as_deref().unwrap_or(Path::new(DEFAULT_RUN_DIR));
        self.socket.clone().unwrap_or_else(|| run_dir().join(SOCKET))
    }

    pub(super) fn zone(&self) -> TimeZone {
        self.zone.clone().unwrap_or_else(TimeZone::system)
    }
}

/// Path of another program of this project: in `program_dir` if it exists there, else in `PATH`.
pub(super) fn find_program(program_dir: Option<&Path>, name: &str) -> PathBuf {
    let sibling = program_dir.map(|dir| dir.join(name)).filter(|program| program.is_file());
    sibling.unwrap_or_else(|| PathBuf::from(name))
}
