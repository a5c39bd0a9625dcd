//! Reads the fence devices of a Pacemaker cluster from its configuration (CIB).
//!
//! Only the plain forms are evaluated. A device with anything else is not trusted, and gets no
//! request: a login with a wrong password may lock the account that Pacemaker needs for fencing.

use std::collections::BTreeSet;
use std::fmt;

use confdb::boolean::parse_bool;
use confdb::cluster::fencing::proof::NEVER_PAUSED;
use confdb::cluster::fencing::trust::TRUST_STATUS;
use confdb::tree::{Handle, Tree};

use crate::plan::{Device, Method, NodePlan, Plan};

/// Pacemaker's own parameters, without `pcmk_`, that are evaluated or do not affect a status call.
const KNOWN: [&str; 12] = [
    "action_limit",
    "delay_base",
    "delay_max",
    "host_argument",
    "host_check",
    "host_list",
    "host_map",
    "list_action",
    "monitor_action",
    "off_action",
    "on_action",
    "reboot_action",
];

/// The fence devices of Pacemaker.
#[derive(Default)]
pub(super) struct Devices {
    pub(super) plan: Plan,
    /// A warning for each device with `trust_status` whose arguments are unknown.
    pub(super) skipped: BTreeSet<String>,
}

/// Why no device of the cluster can be trusted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unusable {
    Unreadable,
    FencingDisabled,
    Watchdog,
    LevelPatterns,
    Templates,
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreadable => "the configuration of Pacemaker cannot be read",
            Self::FencingDisabled => "fencing is disabled",
            Self::Watchdog => "fencing relies on watchdogs, which do not reset a paused host",
            Self::LevelPatterns => "a fencing level selects nodes by a pattern or an attribute",
            Self::Templates => "a fence device has a template, which may rely on a watchdog",
        })
    }
}

/// Reads the output of `cibadmin --query --scope configuration`.
pub(super) fn read(text: &[u8]) -> Result<Devices, Unusable> {
    let loaded = confdb::load::xml::load("cib", text);
    let cib = Cib(&loaded.tree);
    if !loaded.well_formed || cib.all(Handle::ROOT, "configuration").is_empty() {
        return Err(Unusable::Unreadable);
    }
    // Pacemaker 3.0 has both spellings.
    let property = |name: &str| -> Vec<String> {
        let sets = cib.all(Handle::ROOT, "cluster_property_set").into_iter();
        let names = ["stonith", "fencing"].map(|prefix| format!("{prefix}-{name}"));
        let pairs = sets.flat_map(|set| cib.pairs(set)).filter(|(name, _)| names.contains(name));
        pairs.map(|(_, value)| value).collect()
    };
    if property("enabled").iter().any(|value| parse_bool(value) != Some(true)) {
        return Err(Unusable::FencingDisabled);
    }
    if property("watchdog-timeout").iter().any(|it| it.contains(|c| matches!(c, '1'..='9'))) {
        return Err(Unusable::Watchdog);
    }
    let levels = cib.all(Handle::ROOT, "fencing-level");
    if levels.iter().any(|level| cib.value(*level, "target").is_empty()) {
        return Err(Unusable::LevelPatterns);
    }
    if cib.all(Handle::ROOT, "template").iter().any(|it| cib.value(*it, "class") == "stonith") {
        return Err(Unusable::Templates);
    }
    let mut resources = cib.all(Handle::ROOT, "primitive");
    resources.retain(|it| cib.value(*it, "class") == "stonith");
    let node = |node: Handle| {
        let (id, name) = (cib.value(node, "id").parse().ok()?, cib.value(node, "uname"));
        let devices: Vec<Device> =
            resources.iter().filter_map(|it| cib.device(*it, &name)).collect();
        let its = levels.iter().filter(|level| cib.value(**level, "target") == name);
        let mut methods: Vec<Method> = its.map(|level| cib.level(*level, &devices)).collect();
        if methods.is_empty() {
            let alone =
                |device: Device| Method { name: device.name.clone(), devices: vec![device] };
            methods = devices.into_iter().map(alone).collect();
        }
        Some(NodePlan { id, name, methods, unfence: Vec::new() })
    };
    let nodes = cib.all(Handle::ROOT, "node").into_iter().filter_map(node).collect();
    let skipped = resources.iter().filter_map(|it| cib.warning(*it)).collect();
    Ok(Devices { plan: Plan { nodes }, skipped })
}

#[derive(Clone, Copy)]
struct Cib<'t>(&'t Tree);

impl Cib<'_> {
    /// All elements with this name below `top`.
    fn all(self, top: Handle, name: &str) -> Vec<Handle> {
        let within = |&child: &Handle| match self.0.name(child) == name {
            true => vec![child],
            false => self.all(child, name),
        };
        self.0.children(top).iter().flat_map(within).collect()
    }

    fn value(self, element: Handle, key: &str) -> String {
        self.0.key(element, key).map(|key| key.value.to_string()).unwrap_or_default()
    }

    fn pairs(self, set: Handle) -> Vec<(String, String)> {
        let pair = |it| (self.value(it, "name"), self.value(it, "value"));
        self.0.children_named(set, "nvpair").map(pair).collect()
    }

    fn attributes(self, resource: Handle, kind: &str) -> Vec<(String, String)> {
        self.0.children_named(resource, kind).flat_map(|set| self.pairs(set)).collect()
    }

    /// The resource as a device for a node, unless it is known not to fence that node.
    fn device(self, resource: Handle, node: &str) -> Option<Device> {
        let own = self.attributes(resource, "instance_attributes");
        let meta = self.attributes(resource, "meta_attributes");
        let (map, list) = (find(&own, "pcmk_host_map"), find(&own, "pcmk_host_list"));
        let mut mapped = map.split([';', ' ', '\t']).filter_map(|it| it.split_once([':', '=']));
        let mapped = mapped.find(|(name, _)| name.eq_ignore_ascii_case(node));
        let is_listed = list.split([',', ';', ' ', '\t']).any(|it| it.eq_ignore_ascii_case(node));
        let is_named = mapped.is_some() || is_listed;
        if !is_named && (!map.is_empty() || !list.is_empty()) {
            return None;
        }
        let mut arguments = own.clone();
        arguments.retain(|(name, _)| {
            !name.starts_with("pcmk_") && !["action", TRUST_STATUS].contains(&name.as_str())
        });
        let port_key = Some(find(&own, "pcmk_host_argument")).filter(|it| !it.is_empty());
        let port_key = port_key.unwrap_or("port");
        let has_port = [port_key, "port", "plug"].iter().any(|it| !find(&own, it).is_empty());
        if port_key != "none" && !has_port {
            arguments.push((port_key.to_owned(), mapped.map_or(node, |it| it.1).to_owned()));
        }
        arguments.push(("nodename".to_owned(), node.to_owned()));
        let is_stopped = find(&meta, "target-role").eq_ignore_ascii_case("stopped");
        if is_named && !is_stopped && self.obstacle(resource).is_none() {
            let own = [TRUST_STATUS, NEVER_PAUSED];
            arguments.extend(own.map(|name| (name.to_owned(), find(&meta, name).to_owned())));
        }
        let (name, agent) = (self.value(resource, "id"), self.value(resource, "type"));
        Some(Device { name, agent, arguments, action: None })
    }

    /// The reason why Pacemaker may call the agent of a resource with other arguments.
    fn obstacle(self, resource: Handle) -> Option<String> {
        let sets = ["instance_attributes", "meta_attributes"];
        let mut sets = sets.into_iter().flat_map(|kind| self.0.children_named(resource, kind));
        let refers = |element: &Handle| self.0.key(*element, "id-ref").is_some();
        let is_indirect = |set: Handle| {
            refers(&set)
                || self.0.children(set).iter().any(refers)
                || !self.all(set, "rule").is_empty()
        };
        if sets.any(is_indirect) {
            return Some("it has a rule or a reference".to_owned());
        }
        let mut names = BTreeSet::new();
        self.attributes(resource, "instance_attributes").into_iter().find_map(|(name, value)| {
            let why = if !names.insert(name.clone()) {
                "has several values"
            } else if value == "lrm://" {
                "is stored by cibsecret"
            } else if !is_plain(&name, &value) {
                "is not supported with this value"
            } else {
                return None;
            };
            Some(format!("its parameter {name} {why}"))
        })
    }

    fn warning(self, resource: Handle) -> Option<String> {
        let meta = self.attributes(resource, "meta_attributes");
        let is_wanted = parse_bool(find(&meta, TRUST_STATUS)) == Some(true);
        let (name, why) = (self.value(resource, "id"), self.obstacle(resource)?);
        is_wanted.then(|| format!("trust_status of {name} is ignored, because {why}"))
    }

    /// A fencing level as a method. It has no devices if one of them is unknown.
    fn level(self, level: Handle, known: &[Device]) -> Method {
        let names = self.value(level, "devices");
        let device = |name: &str| known.iter().find(|it| it.name == name.trim()).cloned();
        let devices: Option<Vec<Device>> = names.split(',').map(device).collect();
        Method { devices: devices.unwrap_or_default(), name: names }
    }
}

/// Whether Pacemaker treats a parameter as this module does.
fn is_plain(name: &str, value: &str) -> bool {
    match name.strip_prefix("pcmk_") {
        None => !["#default", "#uname"].contains(&value),
        Some("status_action") => value == "status",
        Some("host_map") if value.contains('\\') => false,
        Some(own) => KNOWN.contains(&own) || own.ends_with("_timeout") || own.ends_with("_retries"),
    }
}

fn find<'p>(pairs: &'p [(String, String)], name: &str) -> &'p str {
    pairs.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value.as_str())
}

#[cfg(test)]
mod tests;
