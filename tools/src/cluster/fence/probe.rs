//! Tests new and changed fence devices for the gate: the agent requests the power state of each
//! node. A device that does not respond causes a warning. A port that is off while its node runs is
//! refused, because it belongs to another machine. So is a method that gives no proof.

use agents::metadata::Parameter;
use confdb::Tree;
use confdb::cluster::fencing::proof::{self, Cause, Flaw};
use confdb::cluster::fencing::{off, watchdog};

use super::agent::{Agent, Status};
use super::plan::{DEVICE, arguments, uses};
use crate::cluster::elements::{find, value};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::{Remote, RemoteError, Testers, in_parallel};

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
    // A text may keep a method that only helps, such as `fence_manual`.
    let known = flaws(old, |_| true);
    let mut added = flaws(new, |flaw| !matches!(flaw.cause, Cause::NeverOff(_)));
    added.retain(|it| !known.contains(it));
    let nodes = find(old, "cluster.clusternodes.clusternode");
    let nodes: Vec<String> = nodes.into_iter().map(|it| value(old, it, "name")).collect();
    let (old, mut new) = (devices(old), devices(new));
    for Device { agent, ports, .. } in &mut new {
        ports.retain(|port| !old.iter().any(|it| it.agent == *agent && it.ports.contains(port)));
        for port in ports {
            port.is_joining = !nodes.contains(&port.node);
        }
    }
    added.extend(test_all(testers, new, checks_arguments));
    added
}

/// The methods that give no proof for one of the `selected` reasons. The nodes count as virtual
/// machines if this host is one.
pub(super) fn flaws(tree: &Tree, selected: impl Fn(&Flaw) -> bool) -> Vec<Finding> {
    let finding = |(node, flaw): (String, Option<Flaw>)| {
        let flaw = flaw.filter(&selected)?;
        let what = format!("{}: {}", flaw.device, flaw.cause);
        Some(Finding::problem([&node], what, flaw.remedy(&node)))
    };
    proof::of_methods(tree, control::is_guest()).into_iter().filter_map(finding).collect()
}

/// Tests the ports that the running host `new` takes over from the node `old`. A device that fails
/// does not prevent the replacement: the check at its end reports it.
pub(in crate::cluster) fn inherited(
    remote: &Remote,
    here: &Host,
    old: &str,
    new: &str,
) -> Vec<Finding> {
    // The remedy needs quorum.
    let Some(conf) = here.conf().filter(|_| here.is_quorate()) else { return Vec::new() };
    let is_foreign = |device: &Device, port: &Port| {
        // The port of `fence_sbd` is the name of the host, and a slot on the disk is never off.
        if off::of_agent(&device.agent) == Some(off::Off::Watchdog) {
            return old != new && proof::port(&port.arguments) == Some(old);
        }
        let Ok(agent) = Agent::read(remote, &here.name, &device.agent) else { return false };
        let mut arguments = port.arguments.clone();
        let names = arguments.iter_mut().filter(|(key, name)| key == "nodename" && name == old);
        names.for_each(|(_, name)| new.clone_into(name));
        !agent.may_be_off(false, port.is_unfenced)
            && agent.test(remote, &here.name, &arguments) == Status::Off
    };
    let mut findings = Vec::new();
    for device in devices(&conf.tree) {
        for port in device.ports.iter().filter(|it| it.node == old && is_foreign(&device, it)) {
            let (name, has_port) = (&device.name, proof::port(&port.arguments).is_some());
            let what =
                format!("it would get the port of the old host at {name}, which is not its own");
            let command = proof::change_of_target(name, old, has_port);
            let remedy = format!("first point the device to the new machine: {command}");
            findings.push(Finding::problem([new], what, remedy));
        }
    }
    findings
}

/// Tests all ports of one device.
pub(super) fn device(testers: Testers<'_>, tree: &Tree, name: &str) -> Vec<Finding> {
    test_all(testers, devices(tree).into_iter().filter(|it| it.name == name).collect(), false)
}

fn test_all(testers: Testers<'_>, mut all: Vec<Device>, checks_arguments: bool) -> Vec<Finding> {
    all.retain(|it| !it.ports.is_empty() && !WITHOUT_DEVICE.contains(&it.agent.as_str()));
    let tested = in_parallel(&all, |device| {
        let arguments = device.ports.first().map_or(&[][..], |it| &it.arguments);
        let agent = Agent::read_for(testers.remote, testers.here, &device.agent, arguments)?;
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
