//! Selection of the files for the root in memory: programs with their libraries, configuration, the
//! files that agents have opened, and the symbolic links that lead to them.

mod links;
mod modules;
mod programs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use nix::unistd::{SysconfVar, sysconf};

pub(crate) use self::programs::find;
use crate::observe::is_volatile;

/// Largest page size of the supported processors (arm64 and ppc64), in bytes.
const MAX_PAGE: u64 = 65_536;

/// Memory for a symbolic link, in bytes.
const LINK_SIZE: u64 = 1024;

/// Programs of the cluster, their helpers, and a few that an operator needs while the disk hangs.
/// Those that are not installed are left out.
const PROGRAMS: [&str; 38] = [
    "bash",
    "cat",
    "chroot",
    "cluster-lock",
    "cluster-memory-root",
    "cluster-witness",
    "clusterd",
    "clusterd-directory",
    "cman_tool",
    "date",
    "dlm_controld",
    "dlm_fenced",
    "dlm_stonith",
    "dlm_tool",
    "dmesg",
    "env",
    "fence_ack_manual",
    "fence_node",
    "fence_tool",
    "fenced",
    "fenced_watchdog",
    "getent",
    "grep",
    "ip",
    "kill",
    "ls",
    "mkqdisk",
    "mount",
    "ping",
    "ps",
    "qdiskd",
    "rm",
    "sh",
    "sleep",
    "sync",
    "tail",
    "timeout",
    "umount",
];

/// Configuration of the cluster, and of the libraries that resolve names and open connections.
const CONFIGURATION: [&str; 21] = [
    "/etc/cluster",
    "/etc/default/cman",
    "/etc/dlm",
    "/etc/gai.conf",
    "/etc/group",
    "/etc/host.conf",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/ld.so.cache",
    "/etc/ld.so.conf",
    "/etc/ld.so.conf.d",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/nsswitch.conf",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/protocols",
    "/etc/resolv.conf",
    "/etc/services",
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/openssl.cnf",
];

/// Maximum depth of directories that are copied as a whole.
const MAX_DEPTH: usize = 8;

/// Files and links of the root. All paths are absolute, and no directory in them is a link.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Contents {
    pub files: BTreeSet<PathBuf>,
    /// Target of each symbolic link, as it is written in the link.
    pub links: BTreeMap<PathBuf, PathBuf>,
}

/// Files that the configured fence agents need.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Needs {
    /// Files that were opened in a run on this host.
    pub opened: BTreeSet<PathBuf>,
    /// Programs and other files named by the configuration, or by the defaults of an agent.
    pub named: BTreeSet<PathBuf>,
}

impl Contents {
    /// Selects the files of this host. `more` are files and directories that the administrator has
    /// added.
    #[must_use]
    pub(crate) fn select(needs: &Needs, more: &[PathBuf]) -> Self {
        let mut files = BTreeSet::new();
        let directories =
            CONFIGURATION.iter().map(Path::new).chain(more.iter().map(PathBuf::as_path));
        directories.for_each(|path| add(&mut files, path, MAX_DEPTH));
        files.extend(needs.opened.iter().cloned());
        let modules = modules::complete(&needs.opened);
        let named = needs.named.iter().cloned();
        let programs = PROGRAMS.iter().filter_map(|name| find(name));
        let scripts: Vec<PathBuf> = needs.opened.iter().chain(&needs.named).cloned().collect();
        let started = programs.chain(named).chain(modules).chain(programs::mentioned(&scripts));
        files.extend(programs::with_libraries(started));
        files.retain(|path| !is_volatile(path));
        let links = links::leading_to(&files);
        Self { files, links }
    }

    /// Total size of the files in bytes, in whole pages as they are stored.
    #[must_use]
    pub(crate) fn size(&self) -> u64 {
        let page = sysconf(SysconfVar::PAGE_SIZE).ok().flatten();
        self.size_in_pages_of(page.and_then(|size| u64::try_from(size).ok()).unwrap_or(MAX_PAGE))
    }

    fn size_in_pages_of(&self, page: u64) -> u64 {
        let sizes = self.files.iter().filter_map(|path| fs::metadata(path).ok());
        let nodes = u64::try_from(self.links.len()).unwrap_or(0).saturating_mul(LINK_SIZE);
        sizes.map(|file| file.len().div_ceil(page).saturating_mul(page)).sum::<u64>() + nodes
    }
}

/// Adds a file, or all files of a directory.
fn add(files: &mut BTreeSet<PathBuf>, path: &Path, depth: usize) {
    let Ok(path) = fs::canonicalize(path) else { return };
    if is_volatile(&path) {
        return;
    }
    if path.is_file() {
        files.insert(path);
    } else if let Some(depth) = depth.checked_sub(1)
        && let Ok(entries) = fs::read_dir(&path)
    {
        entries.flatten().for_each(|entry| add(files, &entry.path(), depth));
    }
}

#[cfg(test)]
mod tests;
