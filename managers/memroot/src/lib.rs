//! `cluster-memory-root`: a small root file system in memory (tmpfs). It lets the cluster daemons
//! keep running and fence lost nodes while the disk or the shared storage of `/` hangs.
//!
//! No list says what a fence agent needs. The agent runs once on the host, while the kernel reports
//! every file that it opens (`observe`). The libraries of programs and the other modules of
//! used Python and Perl packages are added, because another action may load them (`contents`).
//! Then the agent is tested inside (`prepare`).
//!
//! | module | contents |
//! |---|---|
//! | [`commands`] | command line |
//! | `contents` | selection of the files |
//! | `enter` | mounts inside of the root, for tests and operators |
//! | `install` | the tmpfs, and the copies in it |
//! | `observe` | files that a program opens |
//! | `pending` | a refresh that has not ended yet |
//! | `prepare` | one complete preparation, with the tests of the agents |
//! | [`report`] | state and problems for `cluster check` |
//! | `service` | the unit: prepares again after each change of the configuration |

pub mod commands;
mod contents;
mod enter;
mod install;
mod observe;
mod pending;
mod prepare;
pub mod report;
mod service;

use std::path::PathBuf;

use runtime::host_paths::HostPaths;

/// Mount point of the root in memory. The units name it too.
pub const ROOT: &str = "/run/cluster-memory-root";

/// This program, also after an upgrade has replaced its file.
const OWN_PROGRAM: &str = "/proc/self/exe";

/// Maximum size of the root unless `CLUSTER_MEMORY_ROOT_SIZE` sets another one, in MiB.
const DEFAULT_LIMIT: u64 = 256;

/// Variables in `/etc/default/cman` with the path of a file that the cluster daemon reads.
const FILE_VARIABLES: [&str; 3] =
    ["CMAN_KEYFILE", "COROSYNC_LDAP_BINDPWD_FILE", "COROSYNC_LDAP_CACERT"];

/// Settings of this host, from the environment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setup {
    pub root: PathBuf,
    /// Maximum size of the root in bytes.
    pub limit: u64,
    /// Additional files and directories of the administrator, and files that the cluster daemon
    /// reads.
    pub more: Vec<PathBuf>,
    /// Configuration file of the cluster.
    pub conf: PathBuf,
    pub paths: HostPaths,
}

#[derive(Debug, thiserror::Error)]
#[error("CLUSTER_MEMORY_ROOT_SIZE is not a number of megabytes")]
pub struct InvalidSize;

impl Setup {
    /// Reads the variables that `/etc/default/cman` documents. Empty variables are ignored.
    ///
    /// # Errors
    /// The size is not a number of MiB.
    pub fn of_process() -> Result<Self, InvalidSize> {
        let text = |name| std::env::var(name).ok().filter(|it| !it.trim().is_empty());
        let size = text("CLUSTER_MEMORY_ROOT_SIZE");
        let size = size.as_deref().map_or(Some(DEFAULT_LIMIT), |it| {
            it.trim().trim_end_matches(['m', 'M']).parse().ok().filter(|size| *size > 0)
        });
        let limit = size.and_then(|size| size.checked_mul(1 << 20));
        let conf = text("COROSYNC_CLUSTER_CONFIG_FILE");
        let more = text("CLUSTER_MEMORY_ROOT_FILES").unwrap_or_default();
        let read = FILE_VARIABLES.into_iter().filter_map(text).map(PathBuf::from);
        Ok(Self {
            root: PathBuf::from(ROOT),
            limit: limit.ok_or(InvalidSize)?,
            more: more.split_whitespace().map(PathBuf::from).chain(read).collect(),
            conf: conf.map_or_else(|| PathBuf::from("/etc/cluster/cluster.conf"), PathBuf::from),
            paths: HostPaths::of_process(),
        })
    }
}

/// A size in MB for texts, rounded up.
#[must_use]
pub fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}
