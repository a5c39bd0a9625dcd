//! Rules for the resources of a `<clone>`, which run on several nodes at the same time.

use super::exclusive;

/// File systems that several nodes can mount at the same time.
const SHARED_FILE_SYSTEMS: [&str; 8] =
    ["gfs", "gfs2", "ocfs2", "nfs", "nfs4", "cifs", "ceph", "glusterfs"];

/// Agents whose address, disk or guest only one node may use.
const SINGLE_NODE_AGENTS: [&str; 6] =
    ["IPaddr", "IPaddr2", "IPv6addr", "LVM", "LVM-activate", "VirtualDomain"];

/// Promotable agents that find their primary through Pacemaker: in its node attributes, or in its
/// notifications.
const PACEMAKER_AGENTS: [&str; 19] = [
    "SAPHana",
    "SAPHanaController",
    "SAPInstance",
    "conntrackd",
    "db2",
    "galera",
    "linbit:drbd",
    "mariadb",
    "mpathpersist",
    "mysql",
    "ovn:ovndb-servers",
    "pgsql",
    "pgsqlms",
    "rabbitmq:rabbitmq-server-ha",
    "rabbitmq-server-ha",
    "redis",
    "sg_persist",
    "suse:SAPHana",
    "suse:SAPHanaController",
];

/// The name of an agent without the default prefixes: `ocf:heartbeat:Dummy` becomes `Dummy`.
pub(super) fn short_agent(agent: &str) -> &str {
    let agent = agent.trim();
    let agent = agent.strip_prefix("ocf:").unwrap_or(agent);
    agent.strip_prefix("heartbeat:").unwrap_or(agent)
}

/// Whether only one node at a time may run a resource with these attributes.
#[must_use]
pub fn is_single_node(kind: &str, get: impl Fn(&str) -> Option<String>) -> bool {
    let is_local = |name: String| !SHARED_FILE_SYSTEMS.contains(&name.as_str());
    match kind {
        "ip" | "lvm" | "drbd" | "vm" | "postgresql" => true,
        "clusterfs" => get("fstype").is_some_and(is_local),
        "ocf" => match short_agent(&get("type").unwrap_or_default()) {
            "Filesystem" => exclusive("fs", get).is_some(),
            agent => SINGLE_NODE_AGENTS.contains(&agent),
        },
        _ => exclusive(kind, get).is_some(),
    }
}

/// Whether the promotion of this agent is known to work only in Pacemaker.
#[must_use]
pub fn needs_pacemaker(agent: &str) -> bool {
    PACEMAKER_AGENTS.contains(&short_agent(agent))
}
