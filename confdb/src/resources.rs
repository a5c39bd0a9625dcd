//! The table of resource types, with one row for each type of `rgmanager`. The rows are in the
//! submodules.
//!
//! Everything else is derived from this table: validation with suggestions for misspelled
//! attributes, the classes of the LDAP schema, the start order, timeouts, the parameters of
//! resource agents, and the tables in the documentation. A new type only needs a new row.
//!
//! The attributes and their order are those of rgmanager's agents. Each one has an [`Effect`]. If
//! an attribute is ignored, a warning explains the alternative.

pub mod checks;
pub mod clones;
mod databases;
pub mod debian;
mod enterprise;
mod groups;
pub mod handover;
pub mod identity;
mod network;
mod servers;
mod storage;

use core::net::IpAddr;

use crate::boolean::parse_bool;

/// A resource type, such as `fs` or `apache`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ResourceType {
    /// Name of the element in `cluster.conf`.
    pub name: &'static str,
    /// How resources of this type are started, stopped and monitored.
    pub backend: Backend,
    /// Attributes of this type, in addition to [`COMMON`].
    pub attributes: &'static [Attribute],
    /// Timeouts of start and stop in seconds; 0 for the default.
    pub timeouts: (u32, u32),
    /// Depth and interval in seconds of the status checks.
    pub checks: &'static [(u32, u32)],
    /// Maximum number of references to the same resource; `None` for no limit.
    pub max_uses: Option<u32>,
    /// Start and stop level in a service. Types without levels start last, in the order of the
    /// configuration, and stop first.
    pub levels: Option<Levels>,
    /// Levels of other types that are direct children of this one.
    pub nested: &'static [(&'static str, Nesting)],
    /// How to distinguish servers of this type on one host; `None` for other resources.
    pub server: Option<Server>,
    /// Required Debian packages, in addition to `resource-agents`.
    pub packages: &'static str,
    /// Notes for the documentation, in Markdown.
    pub notes: &'static str,
}

/// Distinguishes the servers of one type on a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Server {
    /// Debian's name of the default server.
    pub name: &'static str,
    /// Attributes that select another server. A relative path belongs to the directory in the
    /// previous attribute.
    pub keys: &'static [&'static str],
    /// Attribute values that also select the default server.
    pub default_values: &'static [&'static str],
}

/// Names and values of agent parameters.
pub type Parameters = &'static [(&'static str, &'static str)];

/// Start and stop level. Lower levels come first.
pub type Levels = (u8, u8);

/// Rule for a child of a certain type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Nesting {
    /// Starts and stops at these levels.
    Levels(Levels),
    /// Not allowed as a direct child.
    Forbidden,
}

/// How a resource is started, stopped and monitored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Backend {
    /// No program: a group of resources, which can also pass attributes to them.
    Group,
    /// A resource agent with default parameters.
    Agent(&'static str, Parameters),
    /// The init script in the attribute `file`.
    Script,
    /// The systemd unit in the attribute `unit`.
    Unit,
    /// `cluster-postgresql`, which keeps a copy of the database on each node.
    Keeper,
    /// Debian's default server, by the name of its init script on Red Hat. If an attribute needs
    /// the agent, the agent starts a separate server with these default parameters.
    Server(&'static str, Option<(&'static str, Parameters)>),
    /// Not supported. The text contains the reason and the alternative.
    Unsupported(&'static str),
}

/// An attribute of a resource type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Attribute {
    /// Name of the attribute.
    pub name: &'static str,
    /// How the attribute is used.
    pub effect: Effect,
    /// Default value.
    pub default: &'static str,
    /// Inherits the value from an enclosing resource: `type%attribute` or `attribute`. Alternatives
    /// are separated by `|`.
    pub inherit: &'static str,
    /// `p`rimary (names the resource), `u`nique, r`e`quired, re`c`onfigurable while running.
    flags: &'static str,
}

/// How an attribute is used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Passed to the agent as this parameter.
    Parameter(&'static str),
    /// Used by the resource manager, which may derive agent parameters from it.
    Manager,
    /// Minimum timeout of this action in seconds.
    Timeout(&'static str),
    /// Accepted, but without effect.
    Ignored {
        /// Values without a warning, separated by blanks, because the behavior is already as
        /// requested.
        harmless: &'static str,
        /// Reason or alternative, for the warning.
        instead: &'static str,
    },
}

/// The elements that the resource manager runs, which are direct children of `rm`.
pub const TOP_LEVEL: [&str; 3] = ["service", "vm", "clone"];

/// Attributes of all resource types.
pub const COMMON: &[Attribute] = &[
    manager("ref"),
    manager("__independent_subtree"),
    manager("__enforce_timeouts"),
    manager("__max_failures"),
    manager("__failure_expire_time"),
    manager("__max_restarts"),
    manager("__restart_expire_time"),
];

/// All resource types, in the order of the documentation.
pub fn types() -> impl Iterator<Item = &'static ResourceType> {
    let files = [
        groups::TYPES,
        storage::TYPES,
        network::TYPES,
        checks::TYPES,
        servers::TYPES,
        databases::TYPES,
        enterprise::TYPES,
    ];
    files.into_iter().flatten()
}

/// Finds a resource type by name.
#[must_use]
pub fn find(name: &str) -> Option<&'static ResourceType> {
    types().find(|kind| kind.name == name)
}

/// The attribute that identifies a resource in a `ref`: usually `name`.
#[must_use]
pub fn primary(element: &str) -> &'static str {
    let attributes = find(element).map_or(&[][..], |kind| kind.attributes);
    attributes.iter().find(|it| it.is_primary()).map_or("name", |it| it.name)
}

/// Identifies the server of a resource with these attributes. Two services with the same server
/// cannot run on one node. `None` if the resource is not a server.
#[must_use]
pub fn server(kind: &str, get: impl Fn(&str) -> Option<String>) -> Option<String> {
    let server = server_type(kind, &get)?;
    let values = server.keys.iter().filter_map(|name| get(name));
    let path = values.fold(String::new(), |path, value| match value.as_str() {
        "" => path,
        absolute if absolute.starts_with('/') || path.is_empty() => value,
        relative => format!("{path}/{relative}"),
    });
    if server.name.is_empty() {
        return (!path.is_empty()).then(|| debian::server(&path).to_owned());
    }
    let is_default = path.is_empty() || server.default_values.contains(&path.as_str());
    Some(if is_default { server.name.to_owned() } else { format!("{} {path}", server.name) })
}

/// How to distinguish the servers of resources like this one. An `<ocf>` element is a server if its
/// agent runs one.
#[must_use]
pub fn server_type(kind: &str, get: impl Fn(&str) -> Option<String>) -> Option<Server> {
    if kind != "ocf" {
        return find(kind)?.server;
    }
    let agent = get("type")?;
    let agent = clones::short_agent(&agent);
    servers::AGENTS.iter().find(|(known, _)| *known == agent)?.1
}

/// The address or disk of a resource, which only one service may contain: otherwise two nodes would
/// use it at the same time. `None` for other resources, and for disks that support this.
#[must_use]
pub fn exclusive(kind: &str, get: impl Fn(&str) -> Option<String>) -> Option<String> {
    let text = |name| get(name).unwrap_or_default();
    if kind == "ip" {
        let address = text("address").split('/').next()?.trim().to_ascii_lowercase();
        let parsed = address.parse::<IpAddr>().map(|address| address.to_string());
        return Some(parsed.unwrap_or(address)).filter(|address| !address.is_empty());
    }
    if kind == "lvm" {
        let group = get("vg_name")?;
        return Some(format!("{group}/{}", text("lv_name")));
    }
    let device = Some(text("device")).filter(|_| kind == "fs")?;
    let is_disk = device.starts_with("/dev/") || identity::tag(&device).is_some();
    let reads = text("options").split(',').any(|option| option.trim() == "ro");
    let is_shared = ["gfs", "gfs2", "ocfs2"].contains(&text("fstype").as_str());
    (is_disk && !reads && !is_shared).then_some(device)
}

/// Where a resource mounts a file system, and which one; `None` for other resources.
#[must_use]
pub fn mounted(kind: &str, get: impl Fn(&str) -> Option<String>) -> Option<(String, String)> {
    let source = match kind {
        "fs" | "clusterfs" => get("device")?,
        "netfs" => format!("{}:{}", get("host")?, get("export")?),
        "bind-mount" => get("source")?,
        _ => return None,
    };
    let place = get("mountpoint")?;
    let place = Some(place.trim_end_matches('/')).filter(|it| !it.is_empty()).unwrap_or("/");
    Some((place.to_owned(), source))
}

impl ResourceType {
    /// Finds an attribute of this type, including the common ones.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&'static Attribute> {
        self.attributes.iter().chain(COMMON).find(|it| it.name == name)
    }

    /// Attributes without which a resource of this type cannot start.
    pub fn required(&self) -> impl Iterator<Item = &'static str> {
        let needed = self.attributes.iter().filter(|it| it.is_primary() || it.is_required());
        needed.map(|it| it.name)
    }

    /// Types with special rules as direct children of this type.
    pub fn nesting(&self) -> impl Iterator<Item = (&'static str, Nesting)> {
        let service = self.name == "service";
        let levels = |kind: &ResourceType| Some((kind.name, Nesting::Levels(kind.levels?)));
        let typed = types().filter(move |_| service).filter_map(levels);
        typed.chain(self.nested.iter().copied())
    }
}

impl Attribute {
    /// Whether the attribute identifies the resource.
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.flags.contains('p')
    }

    /// Whether each resource of the type needs a different value.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        self.flags.contains('u')
    }

    /// Whether the resource cannot start without the attribute.
    #[must_use]
    pub fn is_required(&self) -> bool {
        self.flags.contains('e')
    }

    /// Whether the attribute can change without a restart of the resource.
    #[must_use]
    pub fn is_reconfigurable(&self) -> bool {
        self.flags.contains('c')
    }

    /// The reason or alternative if this value is ignored. `None` if it has an effect, or if the
    /// behavior is already as requested.
    #[must_use]
    pub fn why_ignored(&self, value: &str) -> Option<&'static str> {
        let Effect::Ignored { harmless, instead } = self.effect else { return None };
        let value = value.trim();
        let same = |known: &str| {
            known.eq_ignore_ascii_case(value)
                || parse_bool(known).is_some() && parse_bool(known) == parse_bool(value)
        };
        let wanted = value.is_empty() || harmless.split_ascii_whitespace().any(same);
        (!wanted).then_some(instead)
    }

    const fn default(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    const fn inherit(self, inherit: &'static str) -> Self {
        Self { inherit, ..self }
    }

    const fn flags(self, flags: &'static str) -> Self {
        Self { flags, ..self }
    }
}

const fn attribute(name: &'static str, effect: Effect) -> Attribute {
    Attribute { name, effect, default: "", inherit: "", flags: "" }
}

/// An attribute that the resource manager uses.
const fn manager(name: &'static str) -> Attribute {
    attribute(name, Effect::Manager)
}

/// An attribute that the agent supports with a different name.
const fn renamed(name: &'static str, parameter: &'static str) -> Attribute {
    attribute(name, Effect::Parameter(parameter))
}

/// An attribute that the agent supports with the same name.
const fn passed(name: &'static str) -> Attribute {
    attribute(name, Effect::Parameter(name))
}

/// An ignored attribute, with its harmless values and the alternative.
const fn ignored(name: &'static str, harmless: &'static str, instead: &'static str) -> Attribute {
    attribute(name, Effect::Ignored { harmless, instead })
}

/// The minimum timeout of an action in seconds.
const fn timeout(name: &'static str, action: &'static str) -> Attribute {
    attribute(name, Effect::Timeout(action))
}

/// A server with at most one instance per host.
const fn single(name: &'static str) -> Option<Server> {
    Some(Server { name, keys: &[], default_values: &[] })
}

/// A server with several instances per host, which differ in these attributes. `default_values`
/// also select the default server.
const fn several(
    name: &'static str,
    keys: &'static [&'static str],
    default_values: &'static [&'static str],
) -> Option<Server> {
    Some(Server { name, keys, default_values })
}

/// The program or unit that this attribute names runs once on a host.
const fn named_by(attributes: &'static [&'static str]) -> Option<Server> {
    several("", attributes, &[])
}

const NAME: Attribute = manager("name").flags("pu");
const SERVICE_NAME: Attribute = manager("service_name").inherit("service%name");
const NFSLOCK: Attribute =
    ignored("nfslock", "0", "NFSv3 clients lose their locks when the service relocates; use NFSv4");
const EVERY_30_SECONDS: &[(u32, u32)] = &[(0, 30)];

/// A resource type without levels, with a status check every 30 seconds.
const fn kind(
    name: &'static str,
    backend: Backend,
    attributes: &'static [Attribute],
) -> ResourceType {
    ResourceType {
        name,
        backend,
        attributes,
        timeouts: (0, 0),
        checks: EVERY_30_SECONDS,
        max_uses: None,
        levels: None,
        nested: &[],
        server: None,
        packages: "",
        notes: "",
    }
}

#[cfg(test)]
mod tests;
