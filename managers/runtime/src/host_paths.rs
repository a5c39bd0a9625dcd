//! Paths of the daemons on this host: run, log and state directories, and the socket of `clusterd`.

use std::path::PathBuf;

/// Paths of the daemons on this node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HostPaths {
    /// Run directory: `CLUSTER_RUN_DIR`, or `/run/cluster`.
    pub run_dir: PathBuf,
    /// Socket of the cluster daemon: `CLUSTER_SOCKET`, or `clusterd.sock` in the run directory.
    pub socket: PathBuf,
    /// Log directory: `CLUSTER_LOG_DIR`, or `/var/log/cluster`.
    pub log_dir: PathBuf,
    /// Directory for state that survives a reboot: `CLUSTER_LIB_DIR`, or `/var/lib/cluster`.
    pub lib_dir: PathBuf,
}

impl HostPaths {
    /// Reads the paths from the environment. Empty variables are ignored.
    #[must_use]
    pub fn of_process() -> Self {
        let path = |name, default| {
            let path = std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
            path.unwrap_or_else(|| PathBuf::from(default))
        };
        let run_dir = path("CLUSTER_RUN_DIR", "/run/cluster");
        let socket = std::env::var_os("CLUSTER_SOCKET").filter(|it| !it.is_empty());
        Self {
            socket: socket.map_or_else(|| run_dir.join("clusterd.sock"), PathBuf::from),
            run_dir,
            log_dir: path("CLUSTER_LOG_DIR", "/var/log/cluster"),
            lib_dir: os::paths::lib_dir(),
        }
    }
}
