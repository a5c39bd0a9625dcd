//! The lock manager of the kernel (DLM) in a cluster with several networks. With TCP it uses only
//! the first one, and blocks all cluster file systems when that fails.

use confdb::cluster::Cluster;

use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;

/// The protocol that `dlm_controld` has set: 0 for TCP, 1 for SCTP.
const PROTOCOL: &str = "/sys/kernel/config/dlm/cluster/protocol";

/// Whether the lock manager of this host is set up, and uses TCP.
pub(in crate::cluster) fn uses_tcp() -> bool {
    std::fs::read_to_string(PROTOCOL).is_ok_and(|protocol| protocol.trim() == "0")
}

pub(super) fn findings(hosts: &[Host], cluster: &Cluster) -> Option<Finding> {
    let nodes: Vec<&String> =
        hosts.iter().filter(|host| host.report.dlm_tcp).map(|host| &host.name).collect();
    (!cluster.links.is_empty() && !nodes.is_empty()).then(|| {
        Finding::warning(
            nodes,
            "the lock manager uses only the first network: if that fails, GFS2 hangs and no node \
             is fenced",
            "set protocol=sctp in /etc/dlm/dlm.conf of all nodes: see \
             /usr/share/doc/clusterd/docs/storage.md",
        )
    })
}
