//! Names of all sections and keys of Corosync 3 and earlier releases (corosync.conf(5),
//! votequorum(5)). Other names are reported as unknown.

/// Top-level sections.
pub(super) const SECTIONS: [&str; 7] =
    ["logging", "nodelist", "nozzle", "quorum", "resources", "system", "totem"];

/// Sections of older releases and of plugins, which have no effect.
pub(super) const OBSOLETE: [&str; 7] =
    ["aisexec", "amf", "event", "pload", "qb", "service", "uidgid"];

/// Keys of `totem` that are converted or have the same effect without conversion. Only
/// `clusterd` has `bypass`.
pub(super) const TOTEM: [&str; 19] = [
    "bypass",
    "clear_node_high_bit",
    "cluster_name",
    "cluster_uuid",
    "config_version",
    "consensus",
    "crypto_cipher",
    "crypto_hash",
    "crypto_model",
    "ip_dscp",
    "ip_version",
    "key",
    "keyfile",
    "link_mode",
    "secauth",
    "token",
    "token_coefficient",
    "transport",
    "version",
];

/// Keys of `totem` without effect: `clusterd` measures these values, or does not use libknet.
pub(super) const MEASURED: [&str; 34] = [
    "block_unlisted_ips",
    "cancel_token_hold_on_retransmit",
    "crypto_compat",
    "crypto_type",
    "downcheck",
    "fail_recv_const",
    "heartbeat_failures_allowed",
    "hold",
    "join",
    "knet_compression_level",
    "knet_compression_model",
    "knet_compression_threshold",
    "knet_mtu",
    "knet_pmtud_interval",
    "max_messages",
    "max_network_delay",
    "merge",
    "miss_count_const",
    "netmtu",
    "nodeid",
    "rrp_autorecovery_check_timeout",
    "rrp_mode",
    "rrp_problem_count_mcast_threshold",
    "rrp_problem_count_threshold",
    "rrp_problem_count_timeout",
    "rrp_token_expired_timeout",
    "send_join",
    "seqno_unchanged_const",
    "threads",
    "token_retransmit",
    "token_retransmits_before_loss_const",
    "token_warning",
    "vsftype",
    "window_size",
];

/// Keys of `interface`.
pub(super) const INTERFACE: [&str; 13] = [
    "bindnetaddr",
    "broadcast",
    "knet_link_priority",
    "knet_ping_interval",
    "knet_ping_precision",
    "knet_ping_timeout",
    "knet_pong_count",
    "knet_transport",
    "linknumber",
    "mcastaddr",
    "mcastport",
    "ringnumber",
    "ttl",
];

/// Keys of `node`.
pub(super) const NODE: [&str; 11] = [
    "name",
    "nodeid",
    "quorum_votes",
    "ring0_addr",
    "ring1_addr",
    "ring2_addr",
    "ring3_addr",
    "ring4_addr",
    "ring5_addr",
    "ring6_addr",
    "ring7_addr",
];

/// Keys of `quorum`.
pub(super) const QUORUM: [&str; 12] = [
    "allow_downscale",
    "auto_tie_breaker",
    "auto_tie_breaker_node",
    "expected_votes",
    "expected_votes_tracking",
    "last_man_standing",
    "last_man_standing_window",
    "leaving_timeout",
    "provider",
    "two_node",
    "votes",
    "wait_for_all",
];

/// Keys of `device`. Only `corosync-qdevice` reads the sections in it, except `witness`.
pub(super) const DEVICE: [&str; 5] = ["master_wins", "model", "sync_timeout", "timeout", "votes"];

/// Keys of `witness` in `device`.
pub(super) const WITNESS: [&str; 3] = ["endpoint", "region", "url"];

/// Keys of `logging` and `logger_subsys` that are converted.
pub(super) const LOGGING: [&str; 11] = [
    "debug",
    "logfile",
    "logfile_priority",
    "name",
    "subsys",
    "syslog_facility",
    "syslog_priority",
    "timestamp",
    "to_logfile",
    "to_stderr",
    "to_syslog",
];

/// Keys of `logging` without effect: message layout, and Corosync's flight recorder.
pub(super) const LAYOUT: [&str; 4] = ["blackbox", "fileline", "function_name", "tags"];

/// Keys of `system`.
pub(super) const SYSTEM: [&str; 6] = [
    "allow_knet_handle_fallback",
    "move_to_root_cgroup",
    "priority",
    "qb_ipc_type",
    "sched_rr",
    "state_dir",
];

/// Address keys, by link number.
pub(super) const ADDRESSES: [&str; 8] = [
    "ring0_addr",
    "ring1_addr",
    "ring2_addr",
    "ring3_addr",
    "ring4_addr",
    "ring5_addr",
    "ring6_addr",
    "ring7_addr",
];
