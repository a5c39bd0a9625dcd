//! The schema of `cluster.conf`: the known elements and attributes, for `ccs_config_validate`.
//!
//! Unknown names are schema violations, but do not prevent a start: they stay in the tree and have
//! no effect. Most of them are typos. The lists contain the schema of CMAN 3.2 and the names that
//! its programs read in addition. Fence devices accept any attribute, since only their agents
//! define them. Resources are checked in `schema/resources.rs`.

pub(in crate::cluster) mod alerts;
pub(super) mod attributes;
pub(crate) mod cman;
pub(in crate::cluster) mod files;
pub mod manual;
pub(super) mod quorum_disk;
mod resources;

use self::alerts::ALERT;
pub(super) use self::attributes::TOTEM;
use self::attributes::{
    ALTMULTICAST, ALTNAME, CLUSTER, CLUSTERNODE, DEVICE, FENCE_DAEMON, FENCEDEVICE, LOGGING,
    METHOD, MULTICAST, QUORUM_DEVICE, UIDGID, WITNESS,
};
pub use self::attributes::{Applies, Attribute, Values};
use self::cman::CMAN;
use self::files::{EXCLUDE, FILES, GROUP, INCLUDE, PREFIX, RUN, RUN_INCLUDE};
use self::quorum_disk::{HEURISTIC, QUORUMD};
use self::resources::RM;
use super::reader::Reader;
use crate::error::Fault;
use crate::tree::{Handle, Key};

/// An element with its valid attributes and children.
#[derive(Clone, Copy)]
struct ElementSchema {
    name: &'static str,
    keys: Keys,
    /// Accepts further attributes, which are defined by an agent or another program.
    open: bool,
    children: Children,
}

/// The attributes of an element.
#[derive(Clone, Copy)]
enum Keys {
    /// Attributes that this node reads.
    Read(&'static [Attribute]),
    /// Attributes that other programs read.
    Named(&'static [&'static str]),
}

/// The valid children of an element.
#[derive(Clone, Copy)]
enum Children {
    /// These elements, and others with any content.
    Any(&'static [ElementSchema]),
    /// These elements only.
    Only(&'static [ElementSchema]),
    /// These elements and services.
    Services(&'static [ElementSchema]),
    /// Resources, which can be nested.
    Resources,
}

impl Keys {
    /// The first attribute name that matches.
    fn find(self, mut like: impl FnMut(&str) -> bool) -> Option<&'static str> {
        match self {
            Self::Read(keys) => keys.iter().map(|key| key.name).find(|name| like(name)),
            Self::Named(names) => names.iter().copied().find(|name| like(name)),
        }
    }
}

/// An element that this node reads.
const fn documented(
    name: &'static str,
    keys: &'static [Attribute],
    children: &'static [ElementSchema],
) -> ElementSchema {
    ElementSchema { name, keys: Keys::Read(keys), open: false, children: Children::Only(children) }
}

const fn leaf(name: &'static str, keys: &'static [&'static str]) -> ElementSchema {
    inner(name, keys, &[])
}

const fn inner(
    name: &'static str,
    keys: &'static [&'static str],
    children: &'static [ElementSchema],
) -> ElementSchema {
    ElementSchema { name, keys: Keys::Named(keys), open: false, children: Children::Only(children) }
}

/// An element with any content, defined by an agent or a daemon.
const fn free(name: &'static str) -> ElementSchema {
    ElementSchema { name, keys: Keys::Named(&[]), open: true, children: Children::Any(&[]) }
}

/// A fence device, which accepts any further attributes for its agent.
const fn device(name: &'static str, keys: &'static [Attribute]) -> ElementSchema {
    ElementSchema { open: true, ..documented(name, keys, &[]) }
}

const PLOCKS: &[&str] = &[
    "enable_fencing",
    "enable_quorum",
    "enable_deadlk",
    "enable_plock",
    "enable_withdraw",
    "plock_debug",
    "plock_rate_limit",
    "plock_ownership",
    "drop_resources_time",
    "drop_resources_count",
    "drop_resources_age",
    "log_debug",
    "timewarn",
    "protocol",
];

const FENCE_DEVICE: ElementSchema = device("device", DEVICE);

const CLUSTERNODES: ElementSchema = documented(
    "clusternodes",
    &[],
    &[documented(
        "clusternode",
        CLUSTERNODE,
        &[
            documented("altname", ALTNAME, &[]),
            documented("fence", &[], &[documented("method", METHOD, &[FENCE_DEVICE])]),
            documented("unfence", &[], &[FENCE_DEVICE]),
        ],
    )],
);

const QUORUM: ElementSchema = ElementSchema {
    children: Children::Any(&[ElementSchema { keys: Keys::Read(QUORUM_DEVICE), ..free("device") }]),
    ..free("quorum")
};

const ROOT: ElementSchema = documented(
    "cluster",
    CLUSTER,
    &[
        documented(
            "cman",
            CMAN,
            &[
                documented("multicast", MULTICAST, &[]),
                documented("altmulticast", ALTMULTICAST, &[]),
            ],
        ),
        documented("totem", TOTEM, &[free("interface")]),
        CLUSTERNODES,
        documented("fencedevices", &[], &[device("fencedevice", FENCEDEVICE)]),
        documented("fence_daemon", FENCE_DAEMON, &[]),
        QUORUM,
        documented("witness", WITNESS, &[]),
        documented(
            "logging",
            LOGGING,
            &[documented("logging_daemon", LOGGING, &[]), free("logger")],
        ),
        documented("uidgid", UIDGID, &[]),
        RM,
        documented("quorumd", QUORUMD, &[documented("heuristic", HEURISTIC, &[])]),
        documented("alerts", &[], &[documented("alert", ALERT, &[])]),
        documented(
            "files",
            FILES,
            &[
                documented("prefix", PREFIX, &[]),
                documented(
                    "host",
                    &[],
                    &[documented("include", INCLUDE, &[]), documented("exclude", EXCLUDE, &[])],
                ),
                documented(
                    "group",
                    GROUP,
                    &[
                        documented("include", INCLUDE, &[]),
                        documented("exclude", EXCLUDE, &[]),
                        documented("run", RUN, &[documented("include", RUN_INCLUDE, &[])]),
                    ],
                ),
            ],
        ),
        leaf(
            "fence_xvmd",
            &[
                "debug",
                "port",
                "use_uuid",
                "multicast_address",
                "auth",
                "hash",
                "uri",
                "key_file",
                "multicast_interface",
            ],
        ),
        leaf("group", &["groupd_compat"]),
        inner(
            "dlm",
            PLOCKS,
            &[inner("lockspace", &["name", "nodir"], &[leaf("master", &["name", "weight"])])],
        ),
        leaf("gfs_controld", PLOCKS),
        leaf("clvmd", &["interface"]),
        free("event"),
        free("amf"),
        free("aisexec"),
        free("service"),
    ],
);

/// Reports unknown elements and attributes in a `cluster`.
pub(super) fn check(reader: &mut Reader<'_>, cluster: Handle) {
    element(reader, cluster, &ROOT);
}

/// Recursive; the depth of a tree is limited.
fn element(reader: &mut Reader<'_>, object: Handle, schema: &ElementSchema) {
    let tree = reader.tree();
    if !schema.open {
        let known = schema.keys;
        let unknown = |key: &&Key| known.find(|name| name == key.name).is_none();
        for key in tree.keys(object).iter().filter(unknown) {
            let meant = known.find(|known| is_typo(&key.name, known));
            let what = format!("{} has no attribute {}; it has no effect", schema.name, key.name);
            let fault = Fault::new(what);
            let fault = if let Some(meant) = meant { fault.meant(meant) } else { fault };
            reader.violation(object, Some(&key.name), fault);
        }
    }
    for child in tree.children(object) {
        let name = tree.name(*child);
        let (known, strict) = match schema.children {
            Children::Any(known) => (known, false),
            Children::Services(_) if resources::is_service(name) => {
                resources::check(reader, *child);
                continue;
            }
            Children::Only(known) | Children::Services(known) => (known, true),
            Children::Resources => {
                resources::check(reader, *child);
                continue;
            }
        };
        if let Some(schema) = known.iter().find(|schema| schema.name == name) {
            element(reader, *child, schema);
        } else if strict {
            let what = format!("{} has no element {name}; it has no effect", schema.name);
            reader.violation(*child, None, Fault::new(what));
        }
    }
}

/// Whether `name` is a typo of `known`: one letter added, missing or replaced, or two adjacent
/// letters swapped. Short names are never typos, since many valid ones differ by one letter.
pub(super) fn is_typo(name: &str, known: &str) -> bool {
    const MIN_LEN: usize = 5;
    let (mut name, mut known) = (name.as_bytes(), known.as_bytes());
    if name.len().min(known.len()) < MIN_LEN {
        return false;
    }
    while let ([a, name_rest @ ..], [b, known_rest @ ..]) = (name, known)
        && a == b
    {
        (name, known) = (name_rest, known_rest);
    }
    while let ([name_rest @ .., a], [known_rest @ .., b]) = (name, known)
        && a == b
    {
        (name, known) = (name_rest, known_rest);
    }
    match (name, known) {
        ([_], [] | [_]) | ([], [_]) => true,
        ([a, b], [c, d]) => (a, b) == (d, c),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
