//! The attribute `trust_status` of a fence device: a silent node is removed as soon as the device
//! reports that it is off.

use std::collections::BTreeMap;

use super::off::{self, Off};
use super::{DeviceUse, descendants, text, watchdog};
use crate::boolean::parse_bool;
use crate::cluster::reader::Reader;
use crate::error::Fault;
use crate::tree::Handle;

/// Name of the attribute. It is not passed to the agent.
pub const TRUST_STATUS: &str = "trust_status";

/// Whether this agent reports success when a watchdog must have reset the node. That does not stop
/// a paused host, so such a node must keep its full timeout.
#[must_use]
pub fn relies_on_watchdog(agent: &str) -> bool {
    off::of_agent(agent) == Some(Off::Watchdog)
}

/// Warns about attributes that have no effect.
pub(super) fn check(
    reader: &mut Reader<'_>,
    devices: &BTreeMap<String, Handle>,
    uses: &[DeviceUse],
) {
    let tree = reader.tree();
    for device in devices.values().copied().chain(uses.iter().map(|it| it.device)) {
        if text(tree, device, TRUST_STATUS).is_some_and(|value| parse_bool(&value).is_none()) {
            let fault = Fault::new("this value of trust_status counts as 0").expected("1 or 0");
            reader.warning(Some(device), Some(TRUST_STATUS), fault);
        }
        let is_meant = |name: &str| name.replace('-', "_").eq_ignore_ascii_case(TRUST_STATUS);
        for key in
            tree.keys(device).iter().filter(|it| it.name != TRUST_STATUS && is_meant(&it.name))
        {
            let fault = Fault::new(format!("{} has no effect", key.name)).meant(TRUST_STATUS);
            reader.warning(Some(device), Some(&key.name), fault);
        }
    }
    let agent = |device: Handle| {
        let name = text(tree, device, "name")?;
        let built_in = || (name == watchdog::DEVICE).then(|| watchdog::AGENT.to_owned());
        devices.get(&name).map_or_else(built_in, |common| text(tree, *common, "agent"))
    };
    for it in uses {
        let common = text(tree, it.device, "name").and_then(|name| devices.get(&name).copied());
        let value =
            text(tree, it.device, TRUST_STATUS).or_else(|| text(tree, common?, TRUST_STATUS));
        let mut agents =
            descendants(tree, it.node, &["fence", "method", "device"]).filter_map(agent);
        if !value.is_some_and(|it| parse_bool(&it) == Some(true) || it.parse() == Ok(1_u8)) {
            continue;
        }
        // The attributes of the node come first, also for the agent.
        let name = text(tree, it.device, "agent").unwrap_or_else(|| it.agent.clone());
        let keys = [Some(it.device), common].into_iter().flatten().flat_map(|it| tree.keys(it));
        let arguments = keys.filter(|key| key.value.as_text() != Some("")).map(|key| &*key.name);
        if agents.any(|agent| relies_on_watchdog(&agent)) {
            let what = "trust_status is ignored, because a watchdog also fences this node, and \
                        does not reset a paused host";
            let fault = Fault::new(what).expected("no trust_status, or no watchdog");
            reader.warning(Some(it.device), None, fault);
        } else if let Some(why) = off::doubt(&name, off::of_agent(&name), arguments) {
            let fault = Fault::new(format!("trust_status is ignored, because {why}"))
                .expected("no trust_status");
            reader.warning(Some(it.device), None, fault);
        }
    }
}
