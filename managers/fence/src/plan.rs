//! Fence configuration: reads `<fence>`, `<unfence>` and `<fencedevices>` of `cluster.conf`.
//!
//! Agents receive the same input as from the `fenced` of CMAN, with two exceptions. Today's agents
//! ignore `option`, the old name of `action`, and would use their default action instead: they
//! would reboot a node whose status was requested. `option` is therefore converted to `action`. And
//! `method=cycle` becomes `onoff`, so that the agent verifies that the node is off.

mod agents;

use std::collections::BTreeMap;

use confdb::cluster::fencing::power_off::{method_flaw, skips_check};
use confdb::cluster::fencing::proof::{self, Flaw, OWN_ATTRIBUTES, Switch};
use confdb::cluster::fencing::trust::TRUST_STATUS;
use confdb::cluster::fencing::watchdog;
use confdb::tree::{Handle, Tree};

pub use self::agents::{Agents, MAX_ROUND, MAX_TIMEOUT, MIN_TIMEOUT};

/// Maximum number of methods of a node and of devices of a method, as in CMAN. The validation
/// enforces it. A plan contains all that are configured, so that no power supply stays on.
pub const MAX_DEVICES: usize = confdb::cluster::fencing::limits::MAX_DEVICES;

/// Attributes with the address of a device.
const ADDRESS: [&str; 3] = ["ip", "ipaddr", "ipport"];

/// Fence configuration of all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// In the order of the configuration.
    pub nodes: Vec<NodePlan>,
}

/// Fence configuration of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodePlan {
    pub id: u32,
    pub name: String,
    /// Fence methods, tried in this order until one succeeds.
    pub methods: Vec<Method>,
    /// Unfence devices, which all restore the access of the node when it starts.
    pub unfence: Vec<Device>,
}

/// Fence method: devices that must all succeed to stop a node, such as two power switches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Method {
    pub name: String,
    pub devices: Vec<Device>,
}

impl Method {
    /// Returns the reason why this method can never stop the node, if there is one.
    #[must_use]
    pub fn flaw(&self) -> Option<String> {
        let devices = self.devices.iter();
        method_flaw(devices.map(|device| (device.agent.as_str(), device.action.as_deref())))
    }
}

/// Fence device with the attributes for one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Device {
    /// Name of the `fencedevice` element.
    pub name: String,
    /// Program of the agent. Empty if the configuration names none.
    pub agent: String,
    /// Input for the agent in order, without the action.
    pub arguments: Vec<(String, String)>,
    /// Configured action.
    pub action: Option<String>,
}

impl Plan {
    /// Reads the configuration, whose root contains one `cluster` element.
    #[must_use]
    pub fn read(tree: &Tree) -> Self {
        let cluster = below(tree, Handle::ROOT, &["cluster"]);
        let find = |steps: &[&str]| -> Vec<Handle> {
            cluster.iter().flat_map(|cluster| below(tree, *cluster, steps)).collect()
        };
        let named = |device: Handle| Some((text(tree, device, "name")?, attributes(tree, device)));
        let mut devices: BTreeMap<String, Vec<(String, String)>> =
            find(&["fencedevices", "fencedevice"]).into_iter().filter_map(named).collect();
        let watchdog = || vec![("agent".to_owned(), watchdog::AGENT.to_owned())];
        devices.entry(watchdog::DEVICE.to_owned()).or_insert_with(watchdog);
        let node = |node: Handle| {
            let name = text(tree, node, "name")?;
            let id = text(tree, node, "nodeid")?.trim().parse().ok()?;
            let device = |device: Handle| Device::read(tree, device, &name, &devices);
            let method = |method: Handle| Method {
                name: text(tree, method, "name").unwrap_or_default(),
                devices: tree.children_named(method, "device").map(device).collect(),
            };
            let methods = below(tree, node, &["fence", "method"]);
            let unfence = below(tree, node, &["unfence", "device"]);
            Some(NodePlan {
                id,
                methods: methods.into_iter().map(method).collect(),
                unfence: unfence.into_iter().map(device).collect(),
                name,
            })
        };
        let nodes = find(&["clusternodes", "clusternode"]);
        Self { nodes: nodes.into_iter().filter_map(node).collect() }
    }

    /// Finds a node by name. An exact match is preferred, then the letter case is ignored.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<&NodePlan> {
        let exact = self.nodes.iter().find(|node| node.name == name);
        exact.or_else(|| self.nodes.iter().find(|node| node.name.eq_ignore_ascii_case(name)))
    }

    #[must_use]
    pub fn by_id(&self, id: u32) -> Option<&NodePlan> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// The reason why a method of the node `id` gives no proof. `is_guest` is whether the node is a
    /// virtual machine.
    #[must_use]
    pub fn flaw(&self, id: u32, method: &Method, agents: &Agents, is_guest: bool) -> Option<Flaw> {
        let other_user = |target: &str| {
            let is_same = |it: &Device| proof::target(&it.arguments).as_deref() == Some(target);
            let mut others = self.nodes.iter().filter(|node| node.id != id);
            others.find(|node| node.devices().any(is_same)).map(|node| node.name.clone())
        };
        let switches: Vec<_> = method.devices.iter().map(|it| it.switch(agents)).collect();
        proof::flaw(&switches, is_guest, other_user)
    }
}

impl NodePlan {
    /// The devices of all fence methods.
    pub fn devices(&self) -> impl Iterator<Item = &Device> {
        self.methods.iter().flat_map(|method| &method.devices)
    }
}

impl Device {
    fn read(
        tree: &Tree,
        device: Handle,
        node: &str,
        devices: &BTreeMap<String, Vec<(String, String)>>,
    ) -> Self {
        let name = text(tree, device, "name").unwrap_or_default();
        let mut arguments = attributes(tree, device);
        if !arguments.iter().any(|(key, _)| key == "nodename") {
            arguments.push(("nodename".to_owned(), node.to_owned()));
        }
        arguments.extend(devices.get(&name).into_iter().flatten().cloned());
        let mut action = None;
        arguments.retain(|(key, value)| {
            let is_action = key == "action" || key == "option";
            // Attributes of the node override those of the device.
            if is_action && action.is_none() && !value.trim().is_empty() {
                action = Some(value.trim().to_ascii_lowercase());
            }
            !is_action && !value.is_empty()
        });
        let agent = arguments.iter().find(|(key, _)| key == "agent");
        let agent = agent.map(|(_, agent)| agent.clone()).unwrap_or_default();
        for (key, value) in &mut arguments {
            if skips_check(&agent, key, value) {
                "onoff".clone_into(value);
            }
        }
        Self { name, agent, arguments, action }
    }

    fn switch(&self, agents: &Agents) -> Switch<'_> {
        let Self { name, agent, arguments, action } = self;
        Switch {
            name,
            agent,
            action: action.as_deref(),
            arguments,
            off: agents.doubtful_off(agent),
            lacks_metadata: agents.is_silent(agent),
        }
    }

    /// Identifies this device among those of its node, by its name, port and address. It contains
    /// no secret.
    #[must_use]
    pub fn port_name(&self) -> String {
        let mut parts = vec![self.name.as_str()];
        parts.extend(proof::port(&self.arguments));
        let address = self.arguments.iter().filter(|(key, _)| ADDRESS.contains(&key.as_str()));
        parts.extend(address.map(|(_, value)| value.trim()));
        parts.join(":")
    }

    /// The remedy if this device does not control `node`.
    pub(crate) fn correction(&self, node: &str) -> String {
        let has_port = proof::port(&self.arguments).is_some();
        format!("point it to the node: {}", proof::change_of_target(&self.name, node, has_port))
    }

    /// Whether a silent node is removed as soon as this device reports that it is off.
    #[must_use]
    pub fn trusts_status(&self) -> bool {
        proof::is_set(&self.arguments, TRUST_STATUS)
    }

    /// Standard input for the agent: one `key=value` per line, with `action` if it is set. A line
    /// break in a value would inject another argument, so the value is cut off there.
    #[must_use]
    pub fn input(&self, action: Option<&str>) -> String {
        let line = |(key, value): (&str, &str)| {
            let value = value.split(['\n', '\r', '\0']).next().unwrap_or_default();
            format!("{key}={value}\n")
        };
        let arguments = self.arguments.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        // A verbose agent prints and logs its password, which cannot be hidden if it is unknown.
        let has_script = self.arguments.iter().any(|(key, _)| is_password_script(key));
        let is_dropped =
            |key: &str| OWN_ATTRIBUTES.contains(&key) || has_script && key.starts_with("verbose");
        let arguments = arguments.filter(|(key, _)| !is_dropped(key));
        arguments.chain(action.map(|action| ("action", action))).map(line).collect()
    }
}

fn is_password_script(key: &str) -> bool {
    key.replace('-', "_").strip_suffix("_script").is_some_and(text::secrets::is_secret_name)
}

fn attributes(tree: &Tree, object: Handle) -> Vec<(String, String)> {
    let keys = tree.keys(object).iter().filter(|key| key.name != "name");
    keys.filter_map(|key| Some((key.name.clone(), key.value.as_text()?.to_owned()))).collect()
}

fn text(tree: &Tree, object: Handle, key: &str) -> Option<String> {
    tree.key(object, key)?.value.as_text().map(str::to_owned)
}

fn below(tree: &Tree, object: Handle, steps: &[&str]) -> Vec<Handle> {
    let step = |objects: Vec<Handle>, name: &&str| {
        objects.into_iter().flat_map(|object| tree.children_named(object, name)).collect()
    };
    steps.iter().fold(vec![object], step)
}

#[cfg(test)]
mod tests;
