//! Selects the configuration file: `cluster.conf` if it exists, otherwise `corosync.conf`.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use confdb::cluster::nodes::ClusterNode;

use super::{Loader, Options};

/// Default path of `cluster.conf`.
pub(super) const CLUSTER_CONF: &str = "/etc/cluster/cluster.conf";

/// Path of `corosync.conf` as written by `pcs`, `crm` and `pvecm`.
#[cfg(feature = "program")]
pub(super) const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

impl Options {
    /// Sets `config` to the file that this node uses. A file that was set explicitly is used even
    /// if it is missing.
    #[must_use]
    pub fn locate(mut self) -> Self {
        let is_default = self.config == Path::new(CLUSTER_CONF);
        let other = self.corosync_config.clone();
        match self.loader.or(self.loaders) {
            _ if self.no_config => {}
            Some(Loader::Corosync) => self.config = other,
            None if is_default && other.is_file() => {
                if self.config.is_file() {
                    self.unused_config = Some(other);
                } else {
                    (self.config, self.falls_back) = (other, true);
                }
            }
            Some(Loader::File | Loader::Directory) | None => {}
        }
        self
    }

    /// Log line for a host with both files.
    #[must_use]
    pub fn choice(&self) -> Option<String> {
        let (used, other) = (self.config.display(), self.unused_config.as_ref()?.display());
        Some(format!(
            "using {used}, not {other}: to change that, set CONFIG_LOADER=corosync or remove {used}"
        ))
    }

    /// Why this node must not start with the nodes in its configuration: Debian installs a
    /// `corosync.conf` with one node at 127.0.0.1, which no other host can join. A node that uses
    /// it by default would be quorate alone, and run services that also run elsewhere.
    #[must_use]
    pub fn objection(&self, nodes: &[ClusterNode]) -> Option<String> {
        let is_loopback = |host: &str| {
            host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
        };
        let is_example = self.falls_back && nodes.iter().all(|node| is_loopback(node.host()));
        is_example.then(|| {
            let file = self.config.display();
            format!(
                "{file} connects this host with no other one: its only address is that of the \
                 loopback interface, as in the example that Debian installs. Set up a cluster \
                 first: pcs cluster setup, crm cluster init, pvecm create, or cluster setup. To \
                 run a single node with this file, set CONFIG_LOADER=corosync in /etc/default/cman"
            )
        })
    }

    /// Files in the directory `uidgid.d` next to `corosync.conf`, sorted by name. They list users
    /// and groups that may connect.
    #[must_use]
    pub fn user_files(&self) -> Vec<PathBuf> {
        let entries = self.config.with_file_name("uidgid.d").read_dir().into_iter().flatten();
        let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        files.retain(|file| file.is_file());
        files.sort();
        files
    }
}
