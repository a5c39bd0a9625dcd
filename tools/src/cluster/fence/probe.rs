//! Tests new and changed fence devices for the gate: the agent requests the power state of each
//! node. A device that does not respond causes a warning. A port that is off while its node runs is
//! refused, because it belongs to another machine.

use agents::metadata::Parameter;
use confdb::Tree;
use confdb::cluster::fencing::watchdog;

use super::agent::{Agent, Status};
use super::plan::{DEVICE, arguments, uses};
use crate::cluster::elements::{find, value};
use crate::cluster::finding::Finding;
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::{RemoteError, Testers, in_parallel};

/// Seconds to find out whether a host runs, or has an agent.
const LOOK_TIMEOUT: u32 = 30;

/// Agents without a device that could be asked.
const WITHOUT_DEVICE: [&str; 2] = ["fence_manual", watchdog::AGENT];

/// Arguments that select the node. Agents that do not need them ignore them.
const SELECTORS: [&str; 3] = ["nodename", "port", "plug"];

/// A fence device with the nodes that it fences.
struct Device {
    name: String,
    agent: String,
    ports: Vec<Port>,
}

#[derive(PartialEq, Eq)]
struct Port {
    node: String,
    /// The arguments of the agent, as `fenced` passes them.
    arguments: Vec<(String, String)>,
    /// Whether the node switches the port on itself when it starts, as with `fence_scsi`.
    is_unfenced: bool,
    /// Whether the change adds the node. Its host may run, although it is no member.
    is_joining: bool,
}

fn devices(tree: &Tree) -> Vec<Device> {
    let device = |element| {
        let [name, agent] = ["name", "agent"].map(|key| value(tree, element, key));
        let (unfences, fences): (Vec<_>, Vec<_>) = uses(tree, &name)
            .into_iter()
            .partition(|(_, it)| tree.parent(*it).is_some_and(|it| tree.name(it) == "unfence"));
        let port = |(node, it): (String, _)| {
            let mut all = arguments(tree, element, &["name", "agent"]);
            all.push(("nodename".to_owned(), node.clone()));
            all.extend(arguments(tree, it, &["name"]));
            let is_unfenced = unfences.iter().any(|it| it.0 == node);
            Port { node, arguments: all, is_unfenced, is_joining: false }
        };
        Device { name, agent, ports: fences.into_iter().map(port).collect() }
    };
    find(tree, DEVICE).into_iter().map(device).collect()
}

/// Tests the ports whose agent gets other arguments in `new` than in `old`.
pub(in crate::cluster) fn changed(
    testers: Testers<'_>,
    old: &Tree,
    new: &Tree,
    checks_arguments: bool,
) -> Vec<Finding> {
    let nodes = find(old, "cluster.clusternodes.clusternode");
    let nodes: Vec<String> = nodes.into_iter().map(|it| value(old, it, "name")).collect();
    let (old, mut new) = (devices(old), devices(new));
    for Device { agent, ports, .. } in &mut new {
        ports.retain(|port| !old.iter().any(|it| it.agent == *agent && it.ports.contains(port)));
        for port in ports {
            port.is_joining = !nodes.contains(&port.node);
        }
    }
    test_all(testers, new, checks_arguments)
}

/// Tests all ports of one device.
pub(super) fn device(testers: Testers<'_>, tree: &Tree, name: &str) -> Vec<Finding> {
    test_all(testers, devices(tree).into_iter().filter(|it| it.name == name).collect(), false)
}

fn test_all(testers: Testers<'_>, mut all: Vec<Device>, checks_arguments: bool) -> Vec<Finding> {
    all.retain(|it| !it.ports.is_empty() && !WITHOUT_DEVICE.contains(&it.agent.as_str()));
    let tested = in_parallel(&all, |device| {
        let agent = Agent::read(testers.remote, testers.here, &device.agent)?;
        if checks_arguments {
            device.ports.iter().try_for_each(|it| check_arguments(testers, &agent, it))?;
        }
        Ok(power_states(testers, &agent, device))
    });
    let refused = |why: Finding| vec![why.at(testers.here)];
    let mut findings: Vec<Finding> =
        tested.into_iter().flat_map(|it| it.unwrap_or_else(refused)).collect();
    let mut agents: Vec<&String> = all.iter().map(|it| &it.agent).collect();
    agents.sort();
    agents.dedup();
    findings.extend(agents.into_iter().filter_map(|it| missing_agent(testers, it)));
    findings.dedup();
    findings
}

/// The checks that `cluster fence add` makes while it completes the arguments.
fn check_arguments(testers: Testers<'_>, agent: &Agent, port: &Port) -> Result<(), Finding> {
    let mut named = port.arguments.clone();
    named.retain(|(name, _)| !SELECTORS.contains(&name.as_str()));
    agent.check_names(&named)?;
    let (mut missing, other) = agent.missing(testers.remote, testers.here, &port.arguments);
    missing.extend(agent.credentials(&port.arguments, false));
    let needs = |it: &&Parameter| format!("{} needs {}", agent.name(), it.name);
    let Some(what) = missing.first().map(needs).or(other) else { return Ok(()) };
    Err(Finding::problem([&port.node], what, format!("{} -h explains its arguments", agent.name())))
}

fn power_states(testers: Testers<'_>, agent: &Agent, device: &Device) -> Vec<Finding> {
    let (Testers { remote, here, members }, name) = (testers, &device.name);
    let mut findings = Vec::new();
    for Port { node, arguments, is_unfenced, is_joining } in &device.ports {
        let answers = || *is_joining && remote.run(node, "true", &[], LOOK_TIMEOUT).is_ok();
        let must_be_on = !agent.may_be_off(members.contains(node), *is_unfenced);
        match agent.test(remote, here, arguments) {
            Status::Off if must_be_on && (members.contains(node) || answers()) => {
                findings.push(Finding::problem(
                    [node],
                    format!("{name} reports \"off\", and the node runs: this port is not its own"),
                    "correct the address or the port",
                ));
            }
            Status::On | Status::Off | Status::Unknown => {}
            Status::Failed(why) => {
                // The other nodes would fail for the same reason.
                let what = format!("{name} does not work from here: {why}");
                let remedy = "repeat cluster fence check until it succeeds";
                findings.push(Finding::warning([here], what, remedy));
                break;
            }
        }
    }
    findings
}

/// Members without the agent could not fence with this device.
fn missing_agent(Testers { remote, members, .. }: Testers<'_>, agent: &str) -> Option<Finding> {
    let line = format!("command -v {} >/dev/null || exit 9", shell_quote(agent));
    let found = in_parallel(members, |node| remote.run(node, &line, &[], LOOK_TIMEOUT));
    let absent = members.iter().zip(&found);
    let absent = absent.filter(|(_, found)| matches!(found, Err(RemoteError::Failed(9, _))));
    let absent: Vec<&String> = absent.map(|(node, _)| node).collect();
    let what = format!("{agent} is not installed, so the node cannot use this device");
    (!absent.is_empty()).then(|| Finding::warning(absent, what, "apt install fence-agents"))
}
