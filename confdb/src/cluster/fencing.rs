//! Warnings about fence devices that exist, but would fail to fence a node.
//!
//! These checks report no errors. The wiring of a device is not in the configuration, and a
//! cluster that has run with it must still start.

pub mod limits;
pub mod off;
pub mod power_off;
pub mod proof;
pub mod trust;
pub(crate) mod typos;
pub mod watchdog;

use std::collections::BTreeMap;

use self::proof::{Cause, Flaw, Switch};
use super::reader::Reader;
use crate::error::{Fault, quoted};
use crate::hazard::Hazard;
use crate::tree::{Handle, Tree};

/// Agents of devices inside the node, which lose power together with it (BMC, iLO, IPMI).
const ON_NODE_POWER: [&str; 24] = [
    "fence_alom",
    "fence_amt",
    "fence_drac",
    "fence_drac5",
    "fence_idrac",
    "fence_ilo",
    "fence_ilo2",
    "fence_ilo3",
    "fence_ilo3_ssh",
    "fence_ilo4",
    "fence_ilo4_ssh",
    "fence_ilo5",
    "fence_ilo5_ssh",
    "fence_ilo_moonshot",
    "fence_ilo_mp",
    "fence_ilo_ssh",
    "fence_imm",
    "fence_ipmilan",
    "fence_ipmilanplus",
    "fence_redfish",
    "fence_rsa",
    "fence_rsb",
    "fence_kdump",
    "fence_heuristics_ping",
];

/// A fence device as referenced by one node.
struct DeviceUse {
    node: Handle,
    method: Handle,
    device: Handle,
    agent: String,
}

/// The fence devices by name, and their uses by nodes.
fn devices_and_uses(tree: &Tree, cluster: Handle) -> (BTreeMap<String, Handle>, Vec<DeviceUse>) {
    let named = |device: Handle| Some((text(tree, device, "name")?, device));
    let devices: BTreeMap<String, Handle> =
        descendants(tree, cluster, &["fencedevices", "fencedevice"]).filter_map(named).collect();
    let mut uses = Vec::new();
    for node in descendants(tree, cluster, &["clusternodes", "clusternode"]) {
        for method in descendants(tree, node, &["fence", "method"]) {
            for device in tree.children_named(method, "device") {
                let common = text(tree, device, "name").and_then(|name| devices.get(&name));
                let Some(&common) = common else { continue };
                let agent = text(tree, common, "agent").unwrap_or_default();
                uses.push(DeviceUse { node, method, device, agent });
            }
        }
    }
    (devices, uses)
}

/// The `<device>` elements that use the same port as an earlier node, each with that node.
#[must_use]
pub fn port_conflicts(tree: &Tree) -> Vec<(Handle, Handle)> {
    let Some(cluster) = tree.children_named(Handle::ROOT, "cluster").next() else {
        return Vec::new();
    };
    let (devices, uses) = devices_and_uses(tree, cluster);
    let mut known: BTreeMap<String, Handle> = BTreeMap::new();
    let conflict = |DeviceUse { node, device, .. }| {
        let first = *known.entry(target(tree, device, &devices)?).or_insert(node);
        (first != node).then_some((device, first))
    };
    uses.into_iter().filter_map(conflict).collect()
}

pub(super) fn check(reader: &mut Reader<'_>, cluster: Handle) {
    let (devices, uses) = devices_and_uses(reader.tree(), cluster);
    uses.iter().for_each(|it| misread_attributes(reader, it.device, &devices));
    devices.values().for_each(|device| misread_attributes(reader, *device, &devices));
    let all = devices.values().copied().chain(uses.iter().map(|it| it.device));
    all.take(typos::MAX_DEVICES).for_each(|device| typos::device(reader, device));
    typos::nodes(reader, cluster);
    limits::check(reader);
    shared_ports(reader, &devices);
    trust::check(reader, &devices, &uses);
    only_on_node_power(reader, &uses);
    methods_without_power_off(reader, cluster, &devices);
}

/// Warns about fence methods that can never prove that the node is off.
fn methods_without_power_off(
    reader: &mut Reader<'_>,
    cluster: Handle,
    devices: &BTreeMap<String, Handle>,
) {
    let tree = reader.tree();
    for method in descendants(tree, cluster, &["clusternodes", "clusternode", "fence", "method"]) {
        let elements: Vec<Handle> = tree.children_named(method, "device").collect();
        let all: Vec<_> = elements.iter().map(|it| proof::arguments(tree, *it, devices)).collect();
        let used: Vec<Switch<'_>> = all.iter().map(|it| proof::switch(it)).collect();
        let called = used.iter().map(|it| (it.agent, it.action));
        if let Some(flaw) = power_off::method_flaw(called) {
            let fault = Fault::new(flaw).expected("a device that switches the node off");
            reader.warning(Some(method), None, fault);
        } else {
            ports_that_stay_on(reader, &elements, &used);
            simulated_device(reader, method, &used);
        }
    }
}

/// Warns about ports that a method switches on, but never off. `elements` are those of `used`.
fn ports_that_stay_on(reader: &mut Reader<'_>, elements: &[Handle], used: &[Switch<'_>]) {
    for (device, it) in elements.iter().zip(used).filter(|(_, it)| it.stays_on(used)) {
        let fault = Fault::new(power_off::NEVER_OFF).expected("a device that does so");
        let port = proof::target(it.arguments).unwrap_or_default();
        reader.hazard(Hazard::PortStaysOn(port), Some(*device), None, fault);
    }
}

/// Warns if a method relies on `fence_dummy`.
fn simulated_device(reader: &mut Reader<'_>, method: Handle, used: &[Switch<'_>]) {
    if let Some(Flaw { device, cause: Cause::Simulated }) = proof::flaw(used, false, |_| None) {
        let what = format!("{} gives no proof: its agent only simulates a device", quoted(&device));
        let fault = Fault::new(what).expected("a real device; only in a test, test_only=\"1\"");
        reader.hazard(Hazard::SimulatedDevice(device), Some(method), None, fault);
    }
}

/// Warns about attributes that current fence agents interpret differently from the old ones.
fn misread_attributes(reader: &mut Reader<'_>, device: Handle, devices: &BTreeMap<String, Handle>) {
    let tree = reader.tree();
    let arguments = proof::arguments(tree, device, devices);
    let method = text(tree, device, "method").unwrap_or_default();
    if power_off::skips_check(proof::switch(&arguments).agent, "method", &method) {
        let what = "method=cycle runs as onoff, because the agent would report success without \
                    checking that the node is off";
        let fault = Fault::new(what)
            .expected("no method attribute, so that the agent checks the power state");
        let hazard = Hazard::PowerCycle(text(tree, device, "name").unwrap_or_default());
        reader.hazard(hazard, Some(device), Some("method"), fault);
    }
    if text(tree, device, "option").is_some() {
        let fault =
            Fault::new("current fence agents call this attribute action").expected("action");
        reader.warning(Some(device), Some("option"), fault);
    }
}

/// Warns if two nodes use the same port of a device: fencing one would switch off the other.
fn shared_ports(reader: &mut Reader<'_>, devices: &BTreeMap<String, Handle>) {
    let tree = reader.tree();
    for (device, first) in port_conflicts(tree) {
        let other = text(tree, first, "name").unwrap_or_default();
        let key = ["port", "plug"].into_iter().find(|key| tree.key(device, key).is_some());
        let what = format!(
            "{} uses the same port of this device: fencing one node would switch off the other",
            quoted(&other)
        );
        let hazard = Hazard::SharedPort(target(tree, device, devices).unwrap_or_default());
        reader.hazard(
            hazard,
            Some(device),
            key,
            Fault::new(what).expected("the port of this node"),
        );
    }
}

/// Identifies the port, plug or address that a device switches. `None` if the agent finds the node
/// by its name.
fn target(tree: &Tree, device: Handle, devices: &BTreeMap<String, Handle>) -> Option<String> {
    proof::target(&proof::arguments(tree, device, devices))
}

/// Warns about nodes with only a device inside the node: after a power loss, fencing cannot
/// succeed.
fn only_on_node_power(reader: &mut Reader<'_>, uses: &[DeviceUse]) {
    let mut methods: BTreeMap<Handle, Vec<&DeviceUse>> = BTreeMap::new();
    for it in uses {
        methods.entry(it.node).or_default().push(it);
    }
    for uses in methods.values() {
        let hangs = |it: &&&DeviceUse| ON_NODE_POWER.contains(&it.agent.as_str());
        let Some(first) = uses.first().filter(|_| uses.iter().all(|it| hangs(&it))) else {
            continue;
        };
        let what = format!(
            "{} is part of the node: after a power loss, nothing can prove that the node is off",
            first.agent
        );
        let fault = Fault::new(what).expected("a second method, such as a power strip");
        reader.warning(Some(first.method), None, fault);
    }
}

fn text(tree: &Tree, object: Handle, key: &str) -> Option<String> {
    Some(tree.key(object, key)?.value.to_string().trim().to_owned())
}

fn descendants<'t>(
    tree: &'t Tree,
    object: Handle,
    steps: &[&str],
) -> impl Iterator<Item = Handle> + use<'t> {
    let step = |objects: Vec<Handle>, name: &&str| {
        objects.into_iter().flat_map(|object| tree.children_named(object, name)).collect()
    };
    steps.iter().fold(vec![object], step).into_iter()
}

#[cfg(test)]
mod tests;
