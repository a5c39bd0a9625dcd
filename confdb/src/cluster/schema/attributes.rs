//! The attributes that this node reads, with their valid values and descriptions. Validation, the
//! manual pages and `docs/configuration.md` use these tables.
//!
//! Attributes that are accepted for compatibility but ignored have the description `no effect`.

use core::fmt;

/// An attribute of an element in `cluster.conf`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Attribute {
    /// Name of the attribute.
    pub name: &'static str,
    /// Valid values and the default.
    pub values: Values,
    /// Meaning, as a phrase for the manual.
    pub description: &'static str,
    /// When a change takes effect in a running cluster. Only used for `cman`; for other elements,
    /// the element determines it.
    pub applies: Applies,
}

/// Valid values. The text form ends with the default in parentheses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Values {
    /// Description of the values.
    Text(&'static str),
    /// A boolean with this default.
    Boolean(bool),
    /// An integer within a range.
    Number {
        /// Minimum value.
        min: u32,
        /// Maximum value.
        max: u32,
        /// Unit, or the range as text.
        unit: &'static str,
        /// Default value.
        default: Option<u32>,
        /// Description of the default if it is not a number.
        default_text: &'static str,
    },
}

/// When a change takes effect in a running cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Applies {
    /// Without a restart; the text describes from when on.
    Live(&'static str),
    /// When a node restarts; the text describes the effect.
    NextStart(&'static str),
    /// Never: this node ignores the attribute.
    Never,
    /// Without a restart: the change can affect the quorum.
    AsQuorum,
    /// After a restart of the cluster if the transport or port changes.
    AsNetwork,
    /// After a restart of the cluster if its name or id changes.
    AsIdentity,
    /// Depends on the step of the key rotation, see
    /// [`Ring::next_key`](crate::cluster::ring::Ring::next_key).
    AsKey,
}

impl fmt::Display for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(words) => f.write_str(words),
            Self::Boolean(true) => f.write_str("yes or no (yes)"),
            Self::Boolean(false) => f.write_str("yes or no (no)"),
            Self::Number { unit, default: Some(default), .. } => write!(f, "{unit} ({default})"),
            Self::Number { unit, default_text, .. } => write!(f, "{unit} ({default_text})"),
        }
    }
}

pub(super) const fn key(
    name: &'static str,
    values: &'static str,
    description: &'static str,
) -> Attribute {
    Attribute { name, values: Values::Text(values), description, applies: Applies::Never }
}

/// An attribute of CMAN that is accepted but ignored.
pub(super) const fn ignored(name: &'static str) -> Attribute {
    key(name, "", "no effect")
}

impl Attribute {
    /// Whether the attribute is accepted for compatibility, but has no effect.
    #[must_use]
    pub fn is_ignored(&self) -> bool {
        self.description == "no effect"
    }
}

pub(super) const CLUSTER: &[Attribute] = &[
    key("name", "1 to 15 bytes", "name of the cluster; required"),
    key("config_version", "from 1", "version number, incremented with every change; required"),
    key("uuid", "32 hexadecimal digits", "random id from `cluster setup`; never change it"),
];

pub(super) const MULTICAST: &[Attribute] = &[
    key("addr", "address (from the cluster id)", "multicast address"),
    key("ttl", "0 to 255 (1)", "time to live of multicast packets; more than 1 to pass routers"),
    key("port", "2 to 65535", "UDP port of data, if cman has none"),
];

/// Settings of link 1, as in CMAN.
pub(super) const ALTMULTICAST: &[Attribute] = &[
    key("addr", "address", "multicast address of link 1, if altname has none"),
    key("ttl", "0 to 255 (1)", "time to live of multicast packets on link 1"),
    key("port", "2 to 65535", "UDP port of data on link 1, if altname has none"),
];

pub(in crate::cluster) const TOTEM: &[Attribute] = &[
    key("token", "ms (10000)", "token timeout: a node without a response for this time is lost"),
    key(
        "consensus",
        "ms (token + 2000; with two nodes a fifth of token, 200 to 2000)",
        "timeout for the agreement on a new membership",
    ),
    key("join", "ms (60)", "interval of join messages while a membership forms"),
    key("merge", "ms (200)", "interval at which members search for other nodes and rings"),
    key("token_retransmit", "ms (2)", "minimum time until a possibly lost token is sent again"),
    key(
        "hold",
        "ms (50)",
        "time that an idle ring holds the token; doubled after a while without messages",
    ),
    key(
        "window_size",
        "1 to 4096 (512)",
        "maximum number of packets from all nodes per token rotation",
    ),
    key(
        "max_messages",
        "1 to 4096 (256)",
        "maximum number of packets from one node per token rotation",
    ),
    key("netmtu", "576 to 65000 (1500)", "MTU of the network in bytes, including all headers"),
    key("keyfile", "path", "file with the encryption key, if cman has none"),
    key("key", "1 to 128 bytes", "the encryption key as text, if there is no keyfile"),
    key("secauth", "", "no effect: packets are always encrypted"),
    key("transport", "", "not allowed here: set it in cman"),
    key("fail_recv_const", "", "no effect: a member that receives nothing is detected by timeouts"),
    ignored("token_retransmits_before_loss_const"),
    ignored("send_join"),
    ignored("downcheck"),
    ignored("seqno_unchanged_const"),
    ignored("miss_count_const"),
    ignored("rrp_mode"),
    ignored("rrp_problem_count_timeout"),
    ignored("rrp_problem_count_threshold"),
    ignored("rrp_problem_count_mcast_threshold"),
    ignored("rrp_token_expired_timeout"),
    ignored("rrp_autorecovery_check_timeout"),
    ignored("heartbeat_failures_allowed"),
    ignored("max_network_delay"),
    ignored("crypto_type"),
    ignored("crypto_accept"),
    ignored("version"),
    ignored("nodeid"),
    ignored("vsftype"),
    ignored("threads"),
    ignored("clear_node_high_bit"),
];

pub(super) const CLUSTERNODE: &[Attribute] = &[
    key(
        "name",
        "1 to 254 bytes",
        "host name or address of the node in the cluster network; required",
    ),
    key("nodeid", "from 1", "unique id of the node, which must never be reused; required"),
    key("votes", "1 to 255 (1)", "votes of the node"),
    key("weight", "number (1)", "weight of the node for lock managers"),
    key(
        "standby",
        "yes or no (no)",
        "no service runs on the node, which stays a member; set by cluster standby",
    ),
];

pub(super) const ALTNAME: &[Attribute] = &[
    key(
        "name",
        "like that of the node",
        "host name or address of the node in a redundant network; the first altname of each node \
         is link 1",
    ),
    key(
        "port",
        "2 to 65535 (from cman)",
        "UDP port of data on that link; with broadcast, the default increases by 2 for each link",
    ),
    key("mcast", "address (from the cluster id)", "multicast address of that link"),
    key(
        "ttl",
        "0 to 255 (1)",
        "time to live of multicast packets on that link; more than 1 to pass routers",
    ),
    key(
        "transport",
        "udp, udpb or udpu (from cman)",
        "how packets to all nodes are sent on that link",
    ),
];

pub(super) const METHOD: &[Attribute] = &[key("name", "text", "name of the method; required")];

const TEST_ONLY: Attribute =
    key("test_only", "0 or 1 (0)", "count fence_dummy as a proof; only for tests");

const NEVER_PAUSED: Attribute = key(
    "never_paused",
    "0 or 1 (0)",
    "trust the watchdog or BMC of a virtual machine that is never paused, suspended or migrated",
);

const CUT_OFF_SUFFICES: Attribute = key(
    "cut_off_suffices",
    "0 or 1 (0)",
    "count a device that only cuts off disks or a network as a proof",
);

const WITHOUT_METADATA: Attribute = key(
    "without_metadata",
    "0 or 1 (0)",
    "count your own agent as a proof, although it prints no metadata",
);

pub(super) const DEVICE: &[Attribute] = &[
    key("name", "name of a fencedevice", "name of the fencedevice; required"),
    key("action", "off, reboot, … (default of the agent)", "action of the fence agent"),
    TEST_ONLY,
    NEVER_PAUSED,
    CUT_OFF_SUFFICES,
    WITHOUT_METADATA,
];

pub(super) const FENCEDEVICE: &[Attribute] = &[
    key("name", "text", "name of the device; required"),
    key("agent", "program", "the fence agent, such as fence_ipmilan; required"),
    key(
        "trust_status",
        "0 or 1 (0)",
        "remove a silent node as soon as the device reports it as off",
    ),
    TEST_ONLY,
    NEVER_PAUSED,
    CUT_OFF_SUFFICES,
    WITHOUT_METADATA,
];

pub(super) const FENCE_DAEMON: &[Attribute] = &[
    key("post_fail_delay", "seconds (0)", "delay before fenced fences a lost node"),
    key(
        "post_join_delay",
        "seconds (6)",
        "time that fenced waits at the start for missing nodes before it fences them",
    ),
    key(
        "override_time",
        "seconds (3)",
        "delay before the fence methods are retried; doubled after each attempt",
    ),
    key(
        "override_path",
        "path",
        "path of the file with which fence_ack_manual confirms that a node is off",
    ),
    key(
        "clean_start",
        "yes or no (no)",
        "assume that nodes missing at the start are off; dangerous",
    ),
    key(
        "skip_undefined",
        "yes or no (no)",
        "do not fence nodes without a fence method that are missing at the start",
    ),
];

pub(super) const UIDGID: &[Attribute] = &[
    key("uid", "name or number", "user whose programs can change the cluster"),
    key("gid", "name or number", "group whose programs can change the cluster"),
];

pub(super) const LOGGING: &[Attribute] = &[
    key("to_logfile", "yes or no (yes)", "log to a file"),
    key("logfile", "path (/var/log/cluster/clusterd.log)", "path of the log file"),
    key(
        "logfile_priority",
        "emerg to debug (info)",
        "lowest priority that is written to the log file",
    ),
    key("timestamp", "yes or no (yes)", "begin each line of the log file with the time"),
    key("to_syslog", "yes or no (yes)", "log to syslog"),
    key("syslog_facility", "name of a facility (local4)", "syslog facility"),
    key("syslog_priority", "emerg to debug (info)", "lowest priority that is sent to syslog"),
    key("to_stderr", "yes or no (yes)", "log to standard error"),
    key("debug", "yes or no (no)", "log debug messages"),
    key(
        "name",
        "corosync, fenced, …",
        "in logging_daemon: name of the daemon; clusterd is corosync",
    ),
    key(
        "subsys",
        "MAIN, TOTEM, CMAN, QUORUM, CLM, CONFDB or IPC",
        "in logging_daemon: subsystem of the daemon",
    ),
];

pub(super) const QUORUM_DEVICE: &[Attribute] = &[
    key(
        "model",
        "net or witness",
        "net for corosync-qdevice; witness to set timeouts of a witness",
    ),
    key("votes", "number (one less than the votes of all nodes)", "votes of the quorum device"),
    key(
        "timeout",
        "ms (quorum_dev_poll)",
        "the device loses its votes after this time without a poll",
    ),
    key("sync_timeout", "ms (30000)", "time for the device to vote on a new membership"),
];

pub(super) const WITNESS: &[Attribute] = &[
    key("url", "address", "http://HOST/NAME, or a bucket: s3://, az:// or gs://; adds one vote"),
    key("endpoint", "address", "server of the bucket, if it is not the default one of the cloud"),
    key("region", "name", "region of an S3 bucket"),
];
