//! Fence methods that can never prove that a node is off, even if the agent reports success.

use super::off::{Off, of_agent};

/// Actions that succeed without switching the node off.
const NOT_OFF: [&str; 10] = [
    "on",
    "enable",
    "status",
    "monitor",
    "list",
    "list-status",
    "metadata",
    "manpage",
    "validate-all",
    // Makes the kernel write a crash dump, if that is configured.
    "diag",
];

/// Agents that do not switch a node off, and their purpose.
const HELPERS: [(&str, &str); 5] = [
    ("fence_heuristics_ping", "only decides whether the following devices are used"),
    ("fence_watchdog", "only describes the watchdog of Pacemaker"),
    ("fence_compute", "only tells OpenStack that the node is down"),
    ("fence_evacuate", "only moves the virtual machines of the node"),
    ("fence_manual", "only waits for an operator, as \"cluster fence confirm\" does"),
];

/// Problem of a device in a method that switches off other ports only.
pub const NEVER_OFF: &str = "no device of this method switches this port off: if it is the second \
                             power supply of the node, the node keeps running";

/// Whether success of this agent and action can mean that the node is off.
#[must_use]
pub fn can_power_off(agent: &str, action: Option<&str>) -> bool {
    let action = action.map(|action| action.trim().to_ascii_lowercase());
    helper(agent).is_none() && !action.is_some_and(|action| NOT_OFF.contains(&action.as_str()))
}

/// Whether the action switches a port on.
#[must_use]
pub fn switches_on(action: Option<&str>) -> bool {
    let action = action.map(|action| action.trim().to_ascii_lowercase());
    matches!(action.as_deref(), Some("on" | "enable"))
}

/// Whether this argument makes the agent succeed without checking that the node is off. Agents
/// without a power state have no other way to reboot.
#[must_use]
pub fn skips_check(agent: &str, name: &str, value: &str) -> bool {
    let has_state = !matches!(of_agent(agent), Some(Off::Watchdog | Off::NoStatus));
    name == "method" && value.trim().eq_ignore_ascii_case("cycle") && has_state
}

/// Explains why a method with these devices (agent and configured action) can never prove that a
/// node is off. `None` if it can.
#[must_use]
pub fn method_flaw<'a>(
    devices: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> Option<String> {
    let mut flaws = Vec::new();
    for (agent, action) in devices {
        if can_power_off(agent, action) {
            return None;
        }
        flaws.push(match (helper(agent), action) {
            (None, Some(action)) => format!("the action \"{action}\" does not switch the node off"),
            (what, _) => format!("{agent} {}", what.unwrap_or_default()),
        });
    }
    flaws.dedup();
    let why = if flaws.is_empty() { "it has no device".to_owned() } else { flaws.join("; ") };
    Some(format!("this method can never stop the node: {why}"))
}

fn helper(agent: &str) -> Option<&'static str> {
    let name = agent.rsplit('/').next().unwrap_or(agent);
    HELPERS.iter().find(|(helper, _)| *helper == name).map(|(_, what)| *what)
}
