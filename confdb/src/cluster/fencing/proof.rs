//! Whether the success of a fence method proves that its node has stopped, as far as the
//! configuration shows.
//!
//! This is the only definition: `fenced` and `fence_node` skip a method with a [`Flaw`], the check
//! of the devices reports it, and `cluster` refuses to add one.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use text::quote;

use super::off::{self, Off};
use super::power_off::{NEVER_OFF, can_power_off, method_flaw, switches_on};
use super::trust::TRUST_STATUS;
use super::{descendants, devices_and_uses, text, typos, watchdog};
use crate::boolean::parse_bool;
use crate::tree::{Handle, Tree};

/// Attribute that lets a simulated device count as a proof.
pub const TEST_ONLY: &str = "test_only";

/// Attribute that states that a virtual machine is never paused, suspended or migrated.
pub const NEVER_PAUSED: &str = "never_paused";

/// Attribute that accepts a device which only cuts a node off from its disks or its network.
pub const CUT_OFF_SUFFICES: &str = "cut_off_suffices";

/// Attribute that accepts an agent of the administrator which prints no metadata.
pub const WITHOUT_METADATA: &str = "without_metadata";

/// Attributes of a device that are not passed to its agent.
pub const OWN_ATTRIBUTES: [&str; 5] =
    [TRUST_STATUS, TEST_ONLY, NEVER_PAUSED, CUT_OFF_SUFFICES, WITHOUT_METADATA];

/// The attributes of known agents that select the machine to switch off. An attribute of no known
/// agent may do so too, unless it is in [`TUNING`].
const SELECTORS: &str = "\
    api_path auth_url blade cloud compute_domain crn crosscableip devices domain exec filter \
    host_os hostname instance interface ip ipport kubeconfig managed module_name modulename \
    multicast_address namespace node node_name openrc partition path plugzonemap port project \
    project_domain project_domain_name project_name pve_node redfish_uri region region_name \
    resourceGroup serial_device serial_port server session_url status_file store_path suborg \
    subscriptionId subsystem switch systems_uri target tenantId tenant_name uri uuid vmid \
    vmware_datacenter zone";

/// Endings of the attributes that contain a duration.
const TUNING: [&str; 4] = ["timeout", "wait", "delay", "sleep"];

/// A fence device with the attributes for one node.
#[derive(Clone, Copy, Debug)]
pub struct Switch<'a> {
    pub name: &'a str,
    pub agent: &'a str,
    pub action: Option<&'a str>,
    /// The attributes of the `<device>`, and then those of its `<fencedevice>`.
    pub arguments: &'a [(String, String)],
    /// The meaning of "off" for the agent; `None` if it is unknown.
    pub off: Option<Off>,
    /// Whether a query for the metadata of the agent has failed.
    pub lacks_metadata: bool,
}

/// The reason why a method gives no proof.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flaw {
    /// Name of the device at fault; empty if the method has none.
    pub device: String,
    pub cause: Cause,
}

/// The kind of a [`Flaw`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// No agent and action of the method switches anything off, as the text explains.
    NeverOff(String),
    /// An outlet is only switched on.
    StaysOn,
    /// The node with this name has the same port.
    SharedPort(String),
    /// The node with this name has the same device, which has no ports.
    SharedDevice(String),
    /// The agent is `fence_dummy`, or a placeholder such as `true`.
    Simulated,
    /// The node is a virtual machine, and the agent relies on its watchdog.
    PausedGuest,
    /// The agent only cuts the node off from its disks or its network.
    KeepsRunning,
    /// Neither its name nor its metadata show what the agent does.
    Unidentified,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NeverOff(why) => f.write_str(why),
            Self::StaysOn => f.write_str(NEVER_OFF),
            Self::SharedPort(node) | Self::SharedDevice(node) => write!(
                f,
                "{node} has the same port of the same device, so it gives no proof: one of them \
                 would be stopped for the other"
            ),
            Self::Simulated => {
                f.write_str("it gives no proof, because its agent only simulates a device")
            }
            Self::PausedGuest => f.write_str(
                "it gives no proof, because the node is a virtual machine: its watchdog does not \
                 reset it while it is paused",
            ),
            Self::KeepsRunning => f.write_str(
                "it gives no proof, because it only cuts the node off from its disks or its \
                 network: its services keep running",
            ),
            Self::Unidentified => f.write_str(
                "it gives no proof, because its agent prints no metadata: it may be a placeholder, \
                 or a wrapper of an agent that stops nothing",
            ),
        }
    }
}

impl Flaw {
    /// The remedy for this flaw in a fence method of `node`.
    #[must_use]
    pub fn remedy(&self, node: &str) -> String {
        let device = &self.device;
        match self.cause {
            Cause::NeverOff(_) => "use a device that switches the node off".to_owned(),
            Cause::StaysOn => "add a device to the method that switches this port off".to_owned(),
            Cause::SharedPort(_) => change_of_target(device, node, true),
            Cause::SharedDevice(_) => format!(
                "give each node a device with its own address, or a port: {}",
                change_of_target(device, node, true)
            ),
            Cause::Simulated => {
                format!("use a real device; only in a test, give {device} {TEST_ONLY}=1")
            }
            Cause::PausedGuest => format!(
                "use a fence agent for its hypervisor; only if it is never paused, suspended or \
                 migrated, give {device} {NEVER_PAUSED}=1"
            ),
            Cause::KeepsRunning => format!(
                "use a device that switches the node off, or a watchdog; only if a second copy of \
                 each service is harmless then, give {device} {CUT_OFF_SUFFICES}=1"
            ),
            Cause::Unidentified => format!(
                "install or repair the agent, so that -o metadata works; only if its success means \
                 that the node is off, give {device} {WITHOUT_METADATA}=1"
            ),
        }
    }
}

/// The command that points a device to the right machine. The operator replaces the word in
/// capital letters.
#[must_use]
pub fn change_of_target(device: &str, node: &str, has_port: bool) -> String {
    let target =
        if has_port { format!("--node {}:PORT", quote(node)) } else { "ip=ADDRESS".into() };
    format!("cluster fence change {} {target}", quote(device))
}

/// The port among the arguments of an agent.
#[must_use]
pub fn port(arguments: &[(String, String)]) -> Option<&str> {
    let found = arguments.iter().find(|(name, _)| name == "port" || name == "plug");
    found.map(|(_, port)| port.trim())
}

/// Whether a boolean attribute is true. Its first value counts.
#[must_use]
pub fn is_set(arguments: &[(String, String)], attribute: &str) -> bool {
    let value = arguments.iter().find(|(name, _)| name == attribute);
    value.is_some_and(|(_, it)| parse_bool(it) == Some(true) || it.trim().parse() == Ok(1_u8))
}

/// Identifies the outlet or machine that an agent switches with these arguments. `None` if it finds
/// the node by its name.
#[must_use]
pub fn target(arguments: &[(String, String)]) -> Option<String> {
    let is_in = |list: &str, name: &str| list.split(' ').any(|it| it == name);
    let is_virt =
        |agent: &str| is_in("fence_virt fence_xvm", agent.rsplit('/').next().unwrap_or(agent));
    let has_domains = arguments.iter().any(|(name, it)| name == "agent" && is_virt(it.trim()));
    let mut selectors = BTreeSet::new();
    for (name, value) in arguments {
        let (name, value) = (name.replace('-', "_"), value.trim());
        let number = || value.parse::<u64>().map_or_else(|_| value.to_owned(), |it| it.to_string());
        let (name, value) = match name.as_str() {
            "port" | "plug" => ("port", number()),
            "domain" if has_domains => ("port", number()),
            "ip" | "ipaddr" | "hostname" => ("ip", value.to_ascii_lowercase()),
            other => (other, value.to_owned()),
        };
        let is_ignored =
            || is_in(typos::ATTRIBUTES, name) || TUNING.iter().any(|end| name.ends_with(end));
        if name == "agent" || is_in(SELECTORS, name) || !is_ignored() {
            selectors.insert((name.to_owned(), value));
        }
    }
    let has = |wanted: &str| selectors.iter().any(|(name, _)| name == wanted);
    // Several agents can reach the device at one address.
    let lines = selectors.iter().filter(|(name, _)| name != "agent" || !has("ip"));
    (has("port") || has("ip"))
        .then(|| lines.flat_map(|(name, it)| [name.as_str(), "=", it, "\n"]).collect())
}

impl Switch<'_> {
    /// Whether the agent and its action switch something off.
    #[must_use]
    pub fn switches_off(&self) -> bool {
        can_power_off(self.agent, self.action)
    }

    /// Whether this device switches on an outlet that no device of its method switches off.
    pub(super) fn stays_on(&self, method: &[Self]) -> bool {
        let is_off =
            |it: &Self| it.switches_off() && target(it.arguments) == target(self.arguments);
        switches_on(self.action) && port(self.arguments).is_some() && !method.iter().any(is_off)
    }

    /// The reason why the success of this device proves nothing, although it switches off.
    fn doubt(&self, is_guest: bool) -> Option<Cause> {
        let lacks = |attribute| !is_set(self.arguments, attribute);
        if self.off == Some(Off::Simulated) && lacks(TEST_ONLY) {
            return Some(Cause::Simulated);
        }
        let options = self.arguments.iter().filter_map(|(name, _)| off::option(name));
        let mut meanings = options.map(|(_, off)| *off).chain(self.off);
        if meanings.any(|off| off == Off::NoAccess) && lacks(CUT_OFF_SUFFICES) {
            return Some(Cause::KeepsRunning);
        }
        if self.lacks_metadata && off::of_agent(self.agent).is_none() && lacks(WITHOUT_METADATA) {
            return Some(Cause::Unidentified);
        }
        let can_pause = is_guest && lacks(NEVER_PAUSED);
        (self.off == Some(Off::Watchdog) && can_pause).then_some(Cause::PausedGuest)
    }
}

/// Judges a method. `is_guest` is whether its node is a virtual machine. `other_user` returns the
/// name of another node with this [`target`].
#[must_use]
pub fn flaw(
    method: &[Switch<'_>],
    is_guest: bool,
    other_user: impl Fn(&str) -> Option<String>,
) -> Option<Flaw> {
    let of = |device: &Switch<'_>, cause| Flaw { device: device.name.to_owned(), cause };
    if let Some(why) = method_flaw(method.iter().map(|it| (it.agent, it.action))) {
        let device = method.first().map_or("", |it| it.name).to_owned();
        return Some(Flaw { device, cause: Cause::NeverOff(why) });
    }
    let switches = || method.iter().filter(|it| it.switches_off());
    let shared = switches().find_map(|it| {
        let node = other_user(&target(it.arguments)?)?;
        let has_port = port(it.arguments).is_some();
        Some(of(it, if has_port { Cause::SharedPort(node) } else { Cause::SharedDevice(node) }))
    });
    let stays_on = || Some(of(method.iter().find(|it| it.stays_on(method))?, Cause::StaysOn));
    // One real device is enough: the others may only delay it.
    let doubts: Option<Vec<Flaw>> =
        switches().map(|it| Some(of(it, it.doubt(is_guest)?))).collect();
    shared.or_else(stays_on).or_else(|| doubts?.into_iter().next())
}

/// The attributes that a `<device>` passes to its agent, and those of [`OWN_ATTRIBUTES`].
pub(super) fn arguments(
    tree: &Tree,
    device: Handle,
    devices: &BTreeMap<String, Handle>,
) -> Vec<(String, String)> {
    let name = text(tree, device, "name").unwrap_or_default();
    let common = devices.get(&name).copied();
    let keys = [Some(device), common].into_iter().flatten().flat_map(|it| tree.keys(it));
    let mut all: Vec<_> = keys.map(|key| (key.name.clone(), key.value.to_string())).collect();
    if common.is_none() && name == watchdog::DEVICE {
        all.push(("agent".to_owned(), watchdog::AGENT.to_owned()));
    }
    all.retain(|(_, value)| !value.trim().is_empty());
    all
}

/// A device from the result of [`arguments`].
pub(super) fn switch(arguments: &[(String, String)]) -> Switch<'_> {
    let find = |keys: &[&str]| {
        let found = arguments.iter().find(|(name, _)| keys.contains(&name.as_str()));
        found.map(|(_, value)| value.trim())
    };
    let [name, agent] = ["name", "agent"].map(|key| find(&[key]).unwrap_or_default());
    let (action, off) = (find(&["action", "option"]), off::of_agent(agent));
    Switch { name, agent, action, arguments, off, lacks_metadata: false }
}

/// Judges all methods of a configuration, and returns each result with the name of its node.
/// `is_guest` is whether the nodes are virtual machines.
#[must_use]
pub fn of_methods(tree: &Tree, is_guest: bool) -> Vec<(String, Option<Flaw>)> {
    let Some(cluster) = tree.children_named(Handle::ROOT, "cluster").next() else {
        return Vec::new();
    };
    let (devices, uses) = devices_and_uses(tree, cluster);
    let mut users: BTreeMap<String, BTreeSet<Handle>> = BTreeMap::new();
    for it in uses {
        if let Some(target) = target(&arguments(tree, it.device, &devices)) {
            users.entry(target).or_default().insert(it.node);
        }
    }
    let name = |node: Handle| text(tree, node, "name").unwrap_or_default();
    let mut judged = Vec::new();
    for node in descendants(tree, cluster, &["clusternodes", "clusternode"]) {
        let other_user =
            |target: &str| users.get(target)?.iter().copied().find(|it| *it != node).map(name);
        for method in descendants(tree, node, &["fence", "method"]) {
            let all = tree.children_named(method, "device").map(|it| arguments(tree, it, &devices));
            let all: Vec<_> = all.collect();
            let switches: Vec<Switch<'_>> = all.iter().map(|it| switch(it)).collect();
            judged.push((name(node), flaw(&switches, is_guest, other_user)));
        }
    }
    judged
}

/// Whether a node has a method that can give a proof. `is_guest` is whether it is a virtual
/// machine.
#[must_use]
pub fn can_prove(tree: &Tree, node: &str, is_guest: bool) -> bool {
    let methods = of_methods(tree, is_guest);
    methods.iter().any(|(name, flaw)| name.eq_ignore_ascii_case(node) && flaw.is_none())
}

#[cfg(test)]
mod tests;
