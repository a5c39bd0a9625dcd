//! Files that are not distributed even if the patterns include them: the state of the cluster
//! itself, and files that identify a host.

use std::fmt;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use runtime::planted;

use crate::entry::as_path;
use crate::place::{Tree, join, split};
use crate::rules::is_below;

/// Default places of the configuration and the state of the cluster.
const STATE: &str = "/etc/cluster /var/lib/cluster /var/lib/corosync /run/cluster /var/log/cluster";

/// Files that identify a host.
const IDENTITY: &str = "\
    /etc/hostname /etc/hostid /etc/machine-id /var/lib/dbus/machine-id /etc/krb5.keytab \
    /etc/iscsi/initiatorname.iscsi /etc/nvme/hostnqn /etc/nvme/hostid /etc/network/interfaces \
    /etc/network/interfaces.d /etc/netplan /etc/systemd/network \
    /etc/NetworkManager/system-connections /var/lib/systemd/random-seed \
    /var/lib/systemd/credential.secret /var/lib/urandom/random-seed";

/// Types of the host keys of OpenSSH.
const KEYS: [&str; 4] = ["rsa", "dsa", "ecdsa", "ed25519"];

/// The state of the running system. A pattern that begins below one of them is consent.
const RUNTIME: [&str; 4] = ["/run", "/proc", "/sys", "/dev"];

/// Why a path is not distributed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Reason {
    /// Configuration or state of the cluster.
    State,
    /// Identity or runtime state of this host.
    Host,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::State => "belongs to the cluster itself",
            Self::Host => "belongs to this host: exclude it, or give the group host_files=\"yes\"",
        })
    }
}

/// Local paths with the reason. Everything below them is protected too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Protected(Vec<(Vec<u8>, Reason)>);

impl Protected {
    /// The paths within `tree`. `state` has further paths of the cluster, and `host_files` is the
    /// consent to distribute the files of a host.
    pub(crate) fn new(tree: &Tree, state: &[PathBuf], host_files: bool) -> Self {
        let mut all: Vec<_> = state.iter().map(|it| (it.clone(), Reason::State)).collect();
        all.extend(STATE.split_whitespace().map(|it| (it.into(), Reason::State)));
        if !host_files {
            let keys = KEYS.iter().flat_map(|kind| {
                ["", ".pub", "-cert.pub"].map(|end| format!("/etc/ssh/ssh_host_{kind}_key{end}"))
            });
            let paths = IDENTITY.split_whitespace().chain(RUNTIME).map(str::to_owned).chain(keys);
            all.extend(paths.map(|it| (it.into(), Reason::Host)));
        }
        let mut found = Vec::new();
        for root in tree.roots() {
            // Links above a root and in the paths of the state give the same files other names.
            let real_root = resolve_parent(root);
            for (path, why) in &all {
                let named = resolve_parent(path.as_os_str().as_encoded_bytes());
                let is_runtime = RUNTIME.iter().any(|it| path == Path::new(it));
                let target = path.canonicalize().ok().filter(|_| *why == Reason::State);
                for path in [named].into_iter().chain(target.map(bytes)) {
                    if is_below(&path, &real_root) {
                        found.push(([root, &path[real_root.len()..]].concat(), *why));
                    } else if is_below(&real_root, &path) && !is_runtime {
                        found.push((root.clone(), *why));
                    }
                }
            }
        }
        found.sort();
        found.dedup();
        Self(found)
    }

    /// Why a local path is not distributed, if it is not.
    pub(crate) fn reason(&self, path: &[u8]) -> Option<Reason> {
        let found = self.0.iter().find(|(protected, _)| is_below(path, protected));
        found.map(|(_, why)| *why).filter(|_| !planted!(OwnState))
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|(path, _)| &path[..])
    }
}

fn bytes(path: PathBuf) -> Vec<u8> {
    path.into_os_string().into_vec()
}

/// Resolves the symbolic links in the directory of a path.
fn resolve_parent(path: &[u8]) -> Vec<u8> {
    let (parent, name) = split(path);
    match as_path(parent).canonicalize() {
        Ok(parent) if name != b"." => join(&bytes(parent), name),
        _ => path.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use confdb::cluster::files::{Group, Pattern};

    use super::*;
    use crate::rules::Rules;

    fn protected(include: &str, state: &[PathBuf], host_files: bool) -> Protected {
        let patterns = vec![Pattern { path: include.to_owned(), include: true }];
        let rules = Rules::new(&Group { patterns, ..Group::default() }, &[], "node");
        Protected::new(&Tree::new(&rules), state, host_files)
    }

    #[test]
    fn host_files_need_consent_and_the_state_is_never_distributed() {
        let (plain, consent) = (protected("/*", &[], false), protected("/*", &[], true));
        for path in ["/etc/hostname", "/etc/ssh/ssh_host_ed25519_key", "/run/lock/x", "/proc"] {
            assert_eq!(plain.reason(path.as_bytes()), Some(Reason::Host), "{path}");
            assert_eq!(consent.reason(path.as_bytes()), None, "{path}");
        }
        for path in ["/etc/cluster/cluster.conf", "/var/lib/cluster/ringid", "/run/cluster"] {
            assert_eq!(consent.reason(path.as_bytes()), Some(Reason::State), "{path}");
        }
        assert_eq!(plain.reason(b"/etc/hosts"), None);
        assert_eq!(protected("/run/app", &[], false).reason(b"/run/app/x"), None);
    }

    #[test]
    fn the_state_is_protected_under_another_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::create_dir_all(path("data/lib/state")).unwrap();
        std::os::unix::fs::symlink("data", path("alias")).unwrap();
        let found = protected(path("alias/lib").to_str().unwrap(), &[path("data/lib/state")], true);
        assert!(found.reason(&bytes(path("alias/lib/state/index"))).is_some());
        assert!(found.reason(&bytes(path("alias/lib/other"))).is_none());
    }
}
