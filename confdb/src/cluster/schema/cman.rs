//! The attributes of `<cman>`: values, defaults, descriptions, and when a change takes effect. The
//! parser, validation, the manual and the dry run of a new version all use this table.
//!
//! An attribute is marked live only if the daemon applies it together with a new version.

use super::attributes::{Applies, Attribute, Values, ignored, key};
use crate::cluster::ring::MAX_PAUSE_GRACE;

/// CMAN stored numbers as signed 32-bit integers.
const MAX: u32 = i32::MAX.unsigned_abs();

/// Maximum poll interval in seconds.
const DAY: u32 = 86_400;

const fn boolean(
    name: &'static str,
    default: bool,
    description: &'static str,
    applies: Applies,
) -> Attribute {
    Attribute { name, values: Values::Boolean(default), description, applies }
}

const fn text(
    name: &'static str,
    values: &'static str,
    description: &'static str,
    applies: Applies,
) -> Attribute {
    Attribute { applies, ..key(name, values, description) }
}

const fn millis(
    name: &'static str,
    default: Option<u32>,
    description: &'static str,
    applies: Applies,
) -> Attribute {
    let values = Values::Number { min: 1, max: MAX, unit: "ms", default, default_text: "" };
    Attribute { name, values, description, applies }
}

pub(in crate::cluster) const TWO_NODE: Attribute = boolean(
    "two_node",
    false,
    "with two nodes, one vote is enough for quorum, and fencing decides which node continues",
    Applies::AsQuorum,
);

pub(in crate::cluster) const EXPECTED_VOTES: Attribute = Attribute {
    name: "expected_votes",
    values: Values::Number {
        min: 1,
        max: MAX,
        unit: "from 1",
        default: None,
        default_text: "all votes",
    },
    description: "votes of the whole cluster, including the quorum device; 1 with two_node",
    applies: Applies::AsQuorum,
};

pub(in crate::cluster) const WAIT_FOR_ALL: Attribute = boolean(
    "wait_for_all",
    false,
    "after a start, the cluster becomes quorate only when all nodes are members",
    Applies::Live("applies from the next start or loss of quorum"),
);

const AUTO_TIE_BREAKER: Attribute = text(
    "auto_tie_breaker",
    "lowest, highest or ids (none)",
    "after an even split, the half with this node stays quorate",
    Applies::Live("applies from the next loss of a member"),
);

pub(in crate::cluster) const LAST_MAN_STANDING: Attribute = boolean(
    "last_man_standing",
    false,
    "after a loss, quorate members lower the expected votes to their own; needs wait_for_all",
    Applies::Live("applies from the next loss of a member"),
);

pub(in crate::cluster) const LAST_MAN_STANDING_WINDOW: Attribute = millis(
    "last_man_standing_window",
    Some(10_000),
    "delay before last_man_standing lowers the expected votes",
    Applies::Live("applies from the next loss of a member"),
);

pub(in crate::cluster) const ALLOW_DOWNSCALE: Attribute = boolean(
    "allow_downscale",
    false,
    "the votes of nodes that leave cleanly are no longer expected; needs wait_for_all",
    Applies::Live("applies when the next node leaves"),
);

pub(in crate::cluster) const QUORUM_DEV_POLL: Attribute = Attribute {
    name: "quorum_dev_poll",
    values: Values::Number {
        min: 1,
        max: MAX,
        unit: "ms",
        default: None,
        default_text: "token timeout",
    },
    description: "a quorum device loses its votes after this time without a poll",
    applies: Applies::Live("applies from the next poll"),
};

pub(in crate::cluster) const DISALLOWED: Attribute = boolean(
    "disallowed",
    false,
    "nodes that rejoin with state are kept out until an operator decides",
    Applies::Live("applies from the next membership change"),
);

pub(in crate::cluster) const SHUTDOWN_TIMEOUT: Attribute = millis(
    "shutdown_timeout",
    Some(5000),
    "time for programs to answer a shutdown request",
    Applies::Live("applies from the next shutdown request"),
);

pub(in crate::cluster) const PAUSE_GRACE: Attribute = Attribute {
    name: "pause_grace",
    values: Values::Number {
        min: 1,
        max: MAX_PAUSE_GRACE,
        unit: "seconds, or as 8500ms",
        default: None,
        default_text: "token timeout",
    },
    description: "time that a node without a response stays a member, because it may only be \
                  paused",
    applies: Applies::Live("applies from the next pause of a node"),
};

pub(in crate::cluster) const BYPASS: Attribute = boolean(
    "bypass",
    true,
    "with three or more nodes and without leases or watchdogs, the others continue to deliver \
     messages while one is silent",
    Applies::Live("applies immediately"),
);

pub(in crate::cluster) const BROADCAST: Attribute =
    boolean("broadcast", false, "same as transport=\"udpb\"", Applies::AsNetwork);

/// The port of every link. Each link also uses the port below.
pub(in crate::cluster) const PORT: Attribute = Attribute {
    name: "port",
    values: Values::Number {
        min: 2,
        max: 65_535,
        unit: "2 to 65535",
        default: Some(5405),
        default_text: "",
    },
    description: "UDP port of data; tokens use the port below",
    applies: Applies::AsNetwork,
};

pub(in crate::cluster) const REALTIME: Attribute = boolean(
    "realtime",
    true,
    "lock memory and run at real-time priority",
    Applies::NextStart("applies from then on"),
);

pub(in crate::cluster) const LDAP_WATCH: Attribute = boolean(
    "ldap_watch",
    false,
    "apply new versions from the LDAP directory automatically",
    FROM_DIRECTORY,
);

pub(in crate::cluster) const LDAP_WATCH_INTERVAL: Attribute = Attribute {
    name: "ldap_watch_interval",
    values: Values::Number {
        min: 1,
        max: DAY,
        unit: "seconds",
        default: Some(30),
        default_text: "",
    },
    description: "poll interval of ldap_watch",
    applies: FROM_DIRECTORY,
};

const FROM_DIRECTORY: Applies =
    Applies::Live("applies immediately if the configuration comes from LDAP");

/// All attributes, in the order of the manual.
pub(in crate::cluster) const CMAN: &[Attribute] = &[
    TWO_NODE,
    EXPECTED_VOTES,
    WAIT_FOR_ALL,
    AUTO_TIE_BREAKER,
    LAST_MAN_STANDING,
    LAST_MAN_STANDING_WINDOW,
    ALLOW_DOWNSCALE,
    QUORUM_DEV_POLL,
    DISALLOWED,
    SHUTDOWN_TIMEOUT,
    PAUSE_GRACE,
    BYPASS,
    text(
        "transport",
        "udp, udpb or udpu (udp)",
        "send packets to all nodes by multicast (udp), by broadcast (udpb), or one by one (udpu)",
        Applies::AsNetwork,
    ),
    BROADCAST,
    PORT,
    text(
        "keyfile",
        "path",
        "file with the encryption key; without one, the nodes agree on a random key",
        Applies::AsKey,
    ),
    text(
        "next_keyfile",
        "path",
        "file with the next encryption key, during a key rotation",
        Applies::AsKey,
    ),
    text(
        "cluster_id",
        "1 to 65535 (from the name)",
        "cluster id, from which the multicast address is derived",
        Applies::AsIdentity,
    ),
    text(
        "hash_cluster_id",
        "yes or no (no)",
        "use FNV-1a to derive cluster_id from the name",
        Applies::AsIdentity,
    ),
    text(
        "upgrading",
        "yes or no (no)",
        "ignore hash_cluster_id and enable disallowed",
        Applies::NextStart("applies from then on"),
    ),
    key("nodename", "name (host name)", "node name of this host; only in local.conf"),
    REALTIME,
    LDAP_WATCH,
    LDAP_WATCH_INTERVAL,
    ignored("ccsd_poll"),
    ignored("startup_config_timeout"),
    ignored("max_queued"),
    ignored("debug_mask"),
    ignored("disable_openais"),
];

/// When a change of this attribute takes effect.
pub(crate) fn applies(name: &str) -> Applies {
    CMAN.iter().find(|row| row.name == name).map_or(Applies::Never, |row| row.applies)
}
