//! `cman_tool status`: state of this node, the cluster and its quorum, one value per line.
//!
//! Some lines end with blanks, as in CMAN. `--json` prints the same values in the same order.
//! `quorum` is an object of `needed`, `quorate` and `why` (the rule that applies). These keys and
//! their lines exist only if they apply:
//!
//! | key | meaning |
//! |---|---|
//! | `last_good_copy` | why the node uses its last good copy of the configuration |
//! | `condition` | missing quorum, missing nodes, and what the cluster waits for |
//! | `fencing` | nodes that could not be fenced |
//! | `standby` | nodes that may not run services |
//! | `maintenance` | `true` in maintenance mode: services are only checked |
//! | `non_members` | ids of hosts that are in the ring without being members |
//! | `warning` | the cluster has no key |

pub(super) mod condition;
mod ring;

use std::fmt::Write as _;
use std::io::{IsTerminal, Write};
use std::path::Path;

use client::{Connection, NodeState, Origin, Status};
use health::access;
use serde_json::{Value, json};

use self::condition::Condition;
use super::failure::Failure;
use super::options::Options;
use super::{managers, print_json};

/// Protocol version of CMAN, which scripts expect.
pub(super) const PROTOCOL: &str = "6.2.0";

/// Port 0 is always bound. Clients listen on the others.
const PORT: u8 = 0;

pub(super) fn run(
    options: &Options,
    socket: &Path,
    daemon: &mut Connection,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let status = daemon.status()?;
    if options.ring {
        return ring::run(&status, options.json, out);
    }
    let nodes = daemon.nodes()?;
    let condition = Condition::of(&status, &nodes);
    let condition = condition.map(|it| condition::with_witness(it, daemon, socket));
    let non_members = access::non_members(&status, &nodes);
    let warning = access::has_no_key(&status).then(access::no_key_warning);
    let fencing = managers::warnings(daemon);
    let modes = managers::modes(daemon);
    if options.json {
        let mut object = object(&status);
        object["release"] = Value::from(daemon.welcome().daemon.as_str());
        if let Some(condition) = condition {
            object["condition"] = condition::object(&condition);
        }
        if !fencing.is_empty() {
            object["fencing"] = Value::from(fencing);
        }
        if !modes.standby.is_empty() {
            object["standby"] = Value::from(modes.standby);
        }
        if modes.maintenance {
            object["maintenance"] = Value::from(true);
        }
        if !non_members.is_empty() {
            object["non_members"] = Value::from(non_members);
        }
        if let Some(warning) = warning {
            object["warning"] = Value::from(warning);
        }
        print_json(out, &object)?;
    } else {
        out.write_all(text(&status).as_bytes())?;
        let lines = condition.iter().flat_map(Condition::lines);
        lines.into_iter().try_for_each(|(name, value)| writeln!(out, "{name}{value}"))?;
        fencing.iter().try_for_each(|warning| writeln!(out, "Fencing: {warning}"))?;
        let lines = managers::mode_lines(&modes);
        lines.into_iter().try_for_each(|(name, value)| writeln!(out, "{name}{value}"))?;
        if !non_members.is_empty() {
            writeln!(out, "Non-members in the ring: {}", spaced(&non_members))?;
        }
        // Scripts get the output of CMAN from a healthy cluster, with or without a key.
        if let Some(warning) = warning.filter(|_| std::io::stdout().is_terminal()) {
            writeln!(out, "Warning: {warning}")?;
        }
    }
    Ok(())
}

fn text(status: &Status) -> String {
    let quorum = &status.quorum;
    let activity = if quorum.quorate { " " } else { "Activity blocked" };
    let flags: String = flags(status).iter().map(|flag| format!(" {flag}")).collect();
    let ports = spaced(&ports(status));
    let mut text = String::new();
    let mut line = |name: &str, value: &dyn std::fmt::Display| {
        writeln!(text, "{name}{value}").expect("writing to a string cannot fail");
    };
    line("Version: ", &PROTOCOL);
    line("Config Version: ", &status.config_version);
    line("Cluster Name: ", &status.cluster);
    line("Cluster Id: ", &status.cluster_id);
    line("Cluster Member: ", &"Yes");
    line("Cluster Generation: ", &status.generation);
    line("Membership state: ", &state(status.me.state));
    line("Nodes: ", &status.members);
    line("Expected votes: ", &quorum.expected);
    if quorum.device > 0 {
        line("Quorum device votes: ", &quorum.device);
    }
    line("Total votes: ", &quorum.present);
    line("Node votes: ", &status.me.votes);
    line("Quorum: ", &format_args!("{} {activity}", quorum.needed));
    line("Active subsystems: ", &status.subsystems);
    line("Flags:", &format_args!("{flags} "));
    line("Ports Bound: ", &format_args!("{ports} "));
    line("Node name: ", &status.me.name);
    line("Node ID: ", &status.me.id);
    line("Multicast addresses: ", &spaced(&status.multicast_addresses));
    line("Node addresses: ", &spaced(&status.me.addresses));
    if !status.disallowed_nodes.is_empty() {
        line("Disallowed nodes: ", &spaced(&status.disallowed_nodes));
    }
    if let Some(why) = &status.copy {
        line("Configuration: ", &format_args!("last good copy ({why})"));
    }
    let packets = foreign_packets(status);
    if packets > 0 {
        line("Foreign packets: ", &format_args!("{packets} ignored, see the log"));
    }
    text
}

pub(super) fn object(status: &Status) -> Value {
    let quorum = &status.quorum;
    let mut object = json!({
        "version": PROTOCOL,
        "config_version": status.config_version,
        "cluster_name": status.cluster,
        "cluster_id": status.cluster_id,
        "cluster_member": true,
        "cluster_generation": status.generation,
        "membership_state": state(status.me.state),
        "nodes": status.members,
        "expected_votes": quorum.expected,
        "quorum_device_votes": quorum.device,
        "total_votes": quorum.present,
        "node_votes": status.me.votes,
        "quorum": { "needed": quorum.needed, "quorate": quorum.quorate, "why": quorum.why },
        "active_subsystems": status.subsystems,
        "flags": flags(status),
        "ports_bound": ports(status),
        "node_name": status.me.name,
        "node_id": status.me.id,
        "multicast_addresses": status.multicast_addresses,
        "node_addresses": status.me.addresses,
        "disallowed_nodes": status.disallowed_nodes,
        "origins": status.origins.iter().map(origin).collect::<Vec<_>>(),
    });
    if let Some(why) = &status.copy {
        object["last_good_copy"] = Value::from(why.as_str());
    }
    object["foreign_packets"] = Value::from(foreign_packets(status));
    object
}

/// Packets ignored because they come from another cluster, or from a host with another key or a
/// duplicate node id.
fn foreign_packets(status: &Status) -> u64 {
    let found = status.counters.iter().find(|(name, _)| name.as_str() == "foreign_packets");
    found.map_or(0, |(_, packets)| *packets)
}

/// A value that only this node has, from an environment variable or a local file.
fn origin(origin: &Origin) -> Value {
    let Origin { path, value, from } = origin;
    json!({ "path": path, "value": value, "from": from })
}

fn state(state: NodeState) -> &'static str {
    match state {
        NodeState::Joining => "Joining",
        NodeState::Member => "Cluster-Member",
        NodeState::Dead => "Not-in-Cluster",
        NodeState::Leaving => "Leaving",
        NodeState::Disallowed => "Unknown: code=5",
    }
}

fn flags(status: &Status) -> Vec<&'static str> {
    let known = [
        (status.two_node, "2node"),
        (status.shutdown, "Shutdown"),
        (!status.disallowed_nodes.is_empty(), "DisallowedNodes"),
        (status.disallowed, "DisallowedEnabled"),
        (status.has_state, "HaveState"),
    ];
    known.into_iter().filter_map(|(on, flag)| on.then_some(flag)).collect()
}

fn ports(status: &Status) -> Vec<u8> {
    std::iter::once(PORT).chain(status.ports.iter().copied()).collect()
}

fn spaced<T: std::fmt::Display>(items: &[T]) -> String {
    items.iter().map(|item| format!("{item} ")).collect()
}
