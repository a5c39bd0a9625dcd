//! Names, types, labels and descriptions of all metrics. The exporter, the status page and the
//! documentation use this table.
//!
//! Alerts and dashboards depend on the metrics, so a name must keep its meaning. The first ones
//! match `ha_cluster_exporter`, so that its dashboards work. The counters of the Totem ring are not
//! listed here: the daemon sends their names and descriptions.

use std::fmt::Write;

/// Type of a metric in Prometheus.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Gauge,
    /// Starts at zero when the exporting program restarts.
    Counter,
}

#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub name: &'static str,
    pub kind: Kind,
    /// Label names, separated by blanks.
    pub labels: &'static str,
    pub help: &'static str,
}

const fn gauge(name: &'static str, labels: &'static str, help: &'static str) -> Metric {
    Metric { name, kind: Kind::Gauge, labels, help }
}

const fn counter(name: &'static str, labels: &'static str, help: &'static str) -> Metric {
    Metric { name, kind: Kind::Counter, labels, help }
}

/// All metrics except the counters of the ring.
pub const METRICS: &[Metric] = &[
    gauge("ha_cluster_corosync_quorate", "", "Whether the cluster is quorate on this node"),
    gauge(
        "ha_cluster_corosync_quorum_votes",
        "type",
        "Votes: expected_votes, highest_expected, \
        total_votes (of the members) and quorum (needed)",
    ),
    gauge("ha_cluster_corosync_member_votes", "node_id node local", "Votes of each member"),
    gauge(
        "ha_cluster_corosync_rings",
        "ring_id node_id number address",
        "1 while this link reaches all members; 0 while it is down, packets use a fallback, or \
         the ring is forming",
    ),
    gauge(
        "ha_cluster_corosync_ring_errors",
        "",
        "Links of this node that are down or use a fallback, to any member",
    ),
    gauge(
        "ha_cluster_pacemaker_nodes",
        "node type status",
        "1 where a node is online, pending, shutdown, unclean (to be fenced), standby (or \
        locked) or dc (the first member), else 0",
    ),
    gauge("ha_cluster_pacemaker_stonith_enabled", "", "Whether fenced runs here"),
    gauge(
        "ha_cluster_pacemaker_resources",
        "node resource role managed status agent group clone",
        "1 where a service is active, or is blocked and failed, else 0",
    ),
    gauge(
        "ha_cluster_pacemaker_fail_count",
        "node resource",
        "How often a service was restarted since it was enabled",
    ),
    gauge("ha_cluster_scrape_success", "collector", "Whether the cluster daemon has replied"),
    gauge("ha_cluster_scrape_duration_seconds", "collector", "Duration of its reply"),
    gauge(
        "clusterd_up",
        "",
        "Whether the cluster daemon of this node replies; if not, all other metrics of the \
         cluster are missing",
    ),
    gauge(
        "clusterd_info",
        "cluster node node_id",
        "Always 1; the labels name the cluster and \
                                                    this node",
    ),
    gauge("clusterd_config_version", "", "Version of the configuration in use"),
    gauge(
        "clusterd_last_good_copy",
        "",
        "1 while the node uses its last good copy of the configuration, because no LDAP server \
         replies",
    ),
    gauge("clusterd_nodes", "", "Number of nodes that are configured or were seen"),
    gauge(
        "clusterd_node_info",
        "node_id node release",
        "Always 1; label release is the release \
                                                         of a member",
    ),
    gauge("clusterd_node_member", "node_id node", "1 for a member, 0 for any other node"),
    gauge(
        "clusterd_node_kept_out",
        "node_id node",
        "1 for a disallowed node: its packets arrive, \
                                                     and it may not join",
    ),
    gauge(
        "clusterd_node_joined_timestamp_seconds",
        "node_id node",
        "Join time of a member, Unix \
                                                                     time",
    ),
    gauge("clusterd_quorum_device_votes", "", "Counted votes of the quorum device"),
    gauge(
        "clusterd_waits",
        "",
        "Number of things that this node waits for; the status page lists \
                                 them",
    ),
    gauge("clusterd_programs", "", "Clients connected to the cluster daemon"),
    gauge(
        "clusterd_ring_operational",
        "",
        "1 while messages are delivered, 0 during a change of \
        the membership",
    ),
    gauge(
        "clusterd_ring_sequence",
        "",
        "Ring sequence number; each membership change increments it",
    ),
    gauge("clusterd_way_answers", "node_id node", "Whether a node replied to the last probe"),
    gauge(
        "clusterd_way_copies",
        "node_id node",
        "1 while messages to or from a node are sent as unicast copies: multicast or a port is \
         blocked",
    ),
    gauge(
        "clusterd_way_largest_packet_bytes",
        "node_id node",
        "Path MTU: the largest IP packet that reaches a node",
    ),
    gauge(
        "clusterd_link_up",
        "node_id node link",
        "Whether a node replies on this link; link 0 is the network of the node names, link 1 \
         that of the first altname",
    ),
    gauge(
        "clusterd_link_relayed",
        "node_id node link",
        "1 while no link reaches the node and another member relays its packets",
    ),
    counter("clusterd_link_outages_total", "node_id node link", "Number of failures of this link"),
    gauge("clusterd_fence_up", "", "Whether fenced runs here"),
    gauge("clusterd_fence_joined", "node_id node", "1 for a node in the fence domain"),
    gauge(
        "clusterd_fence_wanted",
        "node_id node",
        "1 for a lost node without proof that it has stopped",
    ),
    gauge(
        "clusterd_fence_failures",
        "node_id node",
        "Failed attempts to fence a lost node, each with all methods",
    ),
    gauge("clusterd_fence_trouble", "node_id node", "1 for a node whose fencing would fail"),
    gauge(
        "clusterd_fence_last_timestamp_seconds",
        "node_id node",
        "Time of the last fencing of a \
                                                                    node, Unix time",
    ),
    gauge(
        "clusterd_services_up",
        "",
        "Whether rgmanager runs here; services are listed only while the cluster is quorate",
    ),
    gauge("clusterd_files_up", "", "Whether cluster-files runs here"),
    gauge(
        "clusterd_files_edited",
        "group",
        "Files of a group that were edited on this node, and not distributed yet",
    ),
    gauge("clusterd_files_current", "group", "Whether this node has the newest version of a group"),
    gauge("clusterd_service_wanted", "service", "1 for a service that should run"),
    gauge("clusterd_service_started", "service node", "1 for a running service, with its node"),
    gauge("clusterd_service_failed", "service", "1 for a service that failed to stop"),
    gauge("clusterd_service_frozen", "service", "1 for a frozen service"),
    gauge("clusterd_maintenance", "", "Whether services are only checked: cluster maintenance on"),
    gauge(
        "clusterd_service_since_timestamp_seconds",
        "service",
        "Time of the last state change, \
                                                                  Unix time",
    ),
    counter("clusterd_events_total", "kind", "Events since the monitor started"),
    counter(
        "clusterd_hook_calls_total",
        "result",
        "Hook calls: done, failed, or dropped because the queue was full",
    ),
    gauge(
        "clusterd_monitor_info",
        "version",
        "Always 1; label version is the release of the \
                                               monitor",
    ),
    gauge(
        "clusterd_service_recent_restarts",
        "service",
        "Restarts after failures in the last 24 hours, on any node; at most 100",
    ),
    gauge(
        "clusterd_service_crash_loop",
        "service",
        "1 for a service with 3 such restarts in the last 15 minutes",
    ),
    gauge(
        "clusterd_database_copy",
        "service node role",
        "1 for each copy of a database; its role is primary, partner or spare",
    ),
    gauge("clusterd_database_can_take_over", "service node", "1 for a standby with every commit"),
    gauge("clusterd_database_lag_bytes", "service node", "WAL that a standby has not replayed"),
    gauge("clusterd_service_check_failed", "service", "1 for a service whose health check fails"),
    gauge(
        "clusterd_service_ready",
        "service node",
        "1 for a standby whose ready command passes; 0 if it is not ready, or without a result",
    ),
    gauge(
        "clusterd_witness_up",
        "",
        "Whether the last access of this node to the witness found a valid record; absent without \
         a witness",
    ),
    gauge(
        "clusterd_witness_current",
        "",
        "Whether the last known record lists this node as current",
    ),
    gauge("clusterd_witness_vote", "", "Whether this node has the vote of the witness"),
    gauge(
        "clusterd_problem",
        "code severity name",
        "1 for each present problem; label name is its service or node, or empty",
    ),
];

/// Name, type and divisor of the metric for a counter of the ring. Gauges end with their unit, such
/// as seconds or bytes.
#[must_use]
pub fn ring_metric(name: &str) -> (String, Kind, f64) {
    if let Some(time) = name.strip_suffix("_nanos") {
        return (format!("clusterd_ring_{time}_seconds"), Kind::Gauge, 1e9);
    }
    if name.ends_with("_frames") || name.ends_with("_bytes") {
        return (format!("clusterd_ring_{name}"), Kind::Gauge, 1.0);
    }
    (format!("clusterd_ring_{name}_total"), Kind::Counter, 1.0)
}

/// The table in docs/watching.md.
#[must_use]
pub fn document() -> String {
    let mut text = "| metric | labels | meaning |\n|---|---|---|\n".to_owned();
    let mut row = |name: &str, labels: &str, help: &str| {
        let labels: Vec<String> = labels.split_whitespace().map(|it| format!("`{it}`")).collect();
        let labels = labels.join(" ");
        writeln!(text, "| `{name}` | {labels} | {help} |").expect("a string takes all");
    };
    METRICS.iter().for_each(|metric| row(metric.name, metric.labels, metric.help));
    text
}

#[cfg(test)]
mod tests;
