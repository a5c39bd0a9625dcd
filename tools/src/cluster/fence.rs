//! `cluster fence`: adds, changes, removes and lists the fence devices of `cluster.conf`.
//!
//! Missing arguments follow from the metadata of the agent and from its own validation. They are
//! asked for on a terminal. The gate then tests the device ([`probe`]).

mod agent;
pub(super) mod options;
mod plan;
pub(super) mod probe;
pub(super) mod terminal;
pub(super) mod verbs;
pub(super) mod watchdog;

use std::io;
use std::path::Path;
use std::sync::OnceLock;

use agents::metadata::Parameter;
use confdb::Tree;
use confdb::cluster::fencing::off::{self, Off};
use confdb::cluster::fencing::proof::{Cause, NEVER_PAUSED};
use confdb::cluster::fencing::trust::TRUST_STATUS;
use serde_json::json;
use text::{password, quote};

use self::agent::Agent;
use self::options::{DeviceOptions, FenceCommand};
use self::plan::{Target, arguments, uses};
use self::terminal::Terminal;
use super::Session;
use super::command::{Checked, Plan, Step};
use super::draft::Draft;
use super::elements::{find, value};
use super::finding::{Finding, list};
use super::gate::config::{Words, check};
use super::remote::{Remote, Testers};
use super::service::resource::assignment;

/// Questions to the user before the command gives up.
const MAX_ROUNDS: u32 = 5;

/// A device as requested.
struct Request<'a> {
    name: &'a str,
    agent: Agent,
    arguments: Vec<(String, String)>,
    targets: Vec<Target>,
}

impl Session<'_, '_, '_> {
    pub(super) fn fence(&mut self, command: &FenceCommand) -> super::Status {
        let cluster = self.nested(super::NAME);
        match command {
            FenceCommand::Add { name, agent, device } => self.edit(device.options, |draft| {
                let agent = agent.as_deref();
                if watchdog::is_meant(name, agent) {
                    return watchdog::add(draft, name, device, &cluster);
                }
                let remedy = "add --agent AGENT, or name the device watchdog";
                let agent = agent.ok_or_else(|| Finding::new("the agent is missing", remedy))?;
                let request = add(draft, name, agent, device)?;
                activate(draft, &request).map(|plan| offer_trust(plan, &request))
            }),
            FenceCommand::Change { name, device, without } => self.edit(device.options, |draft| {
                let request = change(draft, name, device, without)?;
                if watchdog::is_agent(request.agent.name()) {
                    return watchdog::activate(draft, &request, &device.nodes, &cluster);
                }
                activate(draft, &request)
            }),
            FenceCommand::Remove { name, options } => self.edit(*options, |draft| {
                plan::release(&mut draft.editor, name, None)?;
                draft.editor.delete(plan::require(&draft.editor, name)?)?;
                Ok(check(draft, Words::Known)?.with_result(format!("{name} is removed")))
            }),
            FenceCommand::List => self.list_devices(),
            FenceCommand::Node { node, options } => self
                .command(options.steps, |cluster, facts| {
                    verbs::fence(cluster, facts, node, options.force)
                }),
            FenceCommand::Confirm { node, options } => {
                self.command(*options, |cluster, facts| verbs::confirm(cluster, facts, node))
            }
            FenceCommand::Check => self.check_devices(),
            FenceCommand::History => self.fence_history(),
            FenceCommand::Watch => Err(control::questions::watch_power().into()),
        }
    }

    fn list_devices(&mut self) -> super::Status {
        let (_, conf) = self.readable_host(&[])?;
        let tree = &conf.tree;
        let (mut objects, mut lines) = (Vec::new(), Vec::new());
        for device in find(tree, plan::DEVICE) {
            let [name, agent] = ["name", "agent"].map(|key| value(tree, device, key));
            let nodes =
                used_ports(tree, &name).into_iter().map(|Target { node, port }| match port {
                    Some(port) => format!("{node}:{port}"),
                    None => node,
                });
            let nodes: Vec<String> = nodes.collect();
            let shown = if nodes.is_empty() { "no node".to_owned() } else { nodes.join(", ") };
            lines.push(format!("{name}: {agent} for {shown}"));
            objects.push(json!({ "name": name, "agent": agent, "nodes": nodes }));
        }
        self.show(&json!({ "devices": objects }), lines)
    }
}

/// The nodes that a device fences.
fn used_ports(tree: &Tree, device: &str) -> Vec<Target> {
    let target = |(node, element)| {
        let ports = ["port", "plug"].map(|key| value(tree, element, key));
        Target { node, port: ports.into_iter().find(|port| !port.is_empty()) }
    };
    uses(tree, device).into_iter().map(target).collect()
}

/// Activates the change. Without one, the device is still tested.
fn activate(draft: &Draft, request: &Request<'_>) -> Checked<Plan> {
    let flaws = probe::flaws(draft.editor.tree(), |flaw| {
        // The ports of several nodes may have to be corrected one by one.
        flaw.device == request.name && matches!(flaw.cause, Cause::NeverOff(_) | Cause::Simulated)
    });
    if !flaws.is_empty() {
        return Err(flaws);
    }
    let mut plan = check(draft, Words::New)?;
    if !draft.editor.is_changed() {
        let (remote, members) = (&draft.cluster.remote, draft.here.members());
        let testers = Testers { remote, here: &draft.here.name, members: &members };
        plan.findings.extend(probe::device(testers, draft.editor.tree(), request.name));
    }
    if !draft.here.report.fenced {
        let remedy = "apt install ./fenced_*.deb; systemctl start fenced";
        let what = "fenced does not run, so this node cannot fence others";
        plan.findings.push(Finding::warning([&draft.here.name], what, remedy));
    }
    let name = request.name;
    let nodes: Vec<String> = uses(draft.editor.tree(), name).into_iter().map(|it| it.0).collect();
    let nodes = if nodes.is_empty() { "no node".to_owned() } else { list(&nodes) };
    Ok(plan.with_result(format!("{name} fences {nodes}")))
}

/// Points to `--trust-status` for devices with ports, such as power strips, if their "off" is known
/// to mean no power. A BMC does not answer when its host has lost power.
fn offer_trust(mut plan: Plan, request: &Request<'_>) -> Plan {
    let is_decided = request.arguments.iter().any(|(name, _)| name == TRUST_STATUS);
    let has_ports = request.targets.iter().any(|target| target.port.is_some());
    let (agent, names) = (request.agent.name(), request.arguments.iter().map(|(name, _)| &**name));
    let meaning = off::of_agent(agent);
    let is_proof =
        meaning.is_some_and(Off::is_proof) && off::doubt(agent, meaning, names).is_none();
    if has_ports && !is_decided && is_proof {
        let command = format!("cluster fence change {} --trust-status", quote(request.name));
        plan.steps.push(Step::Note(format!("for a faster failover after a power loss: {command}")));
    }
    plan
}

/// Warnings of `cluster check` about devices whose `trust_status` has no effect.
pub(super) fn ignored_trust(tree: &Tree) -> Vec<Finding> {
    let finding = |((device, why), nodes): ((String, String), Vec<String>)| {
        let what = format!("trust_status of {device} is ignored, because {why}");
        Finding::warning(&nodes, what, "remove the attribute")
    };
    // Without open files, the test of the devices reports the error.
    control::ignored_trust(tree).unwrap_or_default().into_iter().map(finding).collect()
}

fn add<'a>(
    draft: &mut Draft,
    name: &'a str,
    agent: &str,
    device: &DeviceOptions,
) -> Result<Request<'a>, Finding> {
    if plan::require(&draft.editor, name).is_ok() {
        let remedy =
            format!("choose another name, or change it: cluster fence change {}", quote(name));
        return Err(Finding::new(format!("there is already a fence device {name}"), remedy));
    }
    let mut targets = plan::targets(&draft.editor, &device.nodes)?;
    if targets.is_empty() {
        let remedy = "name the nodes that it switches off: --node NODE, or --node NODE:PORT";
        return Err(Finding::new(format!("{name} fences no node"), remedy));
    }
    let remote = &draft.cluster.remote;
    let agent = Agent::read_for(remote, &draft.here.name, agent, &assignments(device)?)?;
    let mut arguments = given(device, &agent)?;
    complete(remote, &draft.here.name, &agent, &mut arguments, &mut targets)?;
    let method = device.method.as_deref().unwrap_or(name);
    plan::add(&mut draft.editor, name, agent.name(), &arguments)?;
    plan::add_targets(&mut draft.editor, name, method, agent.port_key(), &targets)?;
    Ok(Request { name, agent, arguments, targets })
}

fn change<'a>(
    draft: &mut Draft,
    name: &'a str,
    device: &DeviceOptions,
    without: &[String],
) -> Result<Request<'a>, Finding> {
    let (editor, remote) = (&mut draft.editor, &draft.cluster.remote);
    let element = plan::require(editor, name)?;
    let path = editor.tree().path(element).to_string();
    let agent = value(editor.tree(), element, "agent");
    let all = [assignments(device)?, arguments(editor.tree(), element, &[])].concat();
    let agent = Agent::read_for(remote, &draft.here.name, &agent, &all)?;
    let _ = plan::targets(editor, without)?;
    let new = plan::targets(editor, &device.nodes)?;

    let given = given(device, &agent)?;
    for (key, text) in &given {
        // The device may have the argument with its old name.
        let known = arguments(editor.tree(), plan::require(editor, name)?, &[]);
        let same = known.iter().find(|(old, _)| agent.is_same(old, key));
        let key = same.map_or(key, |(old, _)| old);
        editor.set(&path, key, text)?;
    }
    plan::release(editor, name, Some(without))?;
    let method = device.method.as_deref().unwrap_or(name);
    plan::add_targets(editor, name, method, agent.port_key(), &new)?;
    let tree = editor.tree();
    let arguments = arguments(tree, plan::require(editor, name)?, &["name", "agent"]);
    let targets = used_ports(tree, name);
    let removed = given.iter().filter(|(_, text)| text.is_empty()).map(|(key, _)| key);
    let removed: Vec<&String> = removed.collect();
    if !removed.is_empty() {
        let mut all = arguments.clone();
        let port = targets.first().and_then(|target| target.port.clone());
        all.extend(port.map(|port| (agent.port_key().to_owned(), port)));
        let (missing, _) = agent.missing(remote, &draft.here.name, &all);
        let mut missing = missing.into_iter().chain(agent.credentials(&all, false));
        if let Some(it) = missing.find(|it| removed.iter().any(|key| agent.is_same(&it.name, key)))
        {
            let what = format!("{} needs {}", agent.name(), it.name);
            return Err(Finding::new(what, "set another value instead of removing it"));
        }
    }
    Ok(Request { name, agent, arguments, targets })
}

/// The arguments of the command line.
fn assignments(device: &DeviceOptions) -> Result<Vec<(String, String)>, Finding> {
    device.arguments.iter().map(|text| assignment(text)).collect()
}

/// The arguments of the command line, and the password.
fn given(device: &DeviceOptions, agent: &Agent) -> Result<Vec<(String, String)>, Finding> {
    let mut all = assignments(device)?;
    if let Some(file) = &device.password_file {
        let text = read_password(file).map_err(|why| {
            let file = file.display();
            Finding::new(format!("cannot read {file}: {why}"), "name a file with one line")
        })?;
        all.push(("password".to_owned(), text));
    }
    if device.trust_status && all.iter().any(|(name, _)| name == TRUST_STATUS) {
        return Err(Finding::new("trust_status is given twice", "omit --trust-status"));
    }
    all.extend(device.trust_status.then(|| (TRUST_STATUS.to_owned(), "1".to_owned())));
    if device.never_paused {
        all.retain(|(name, _)| name != NEVER_PAUSED);
        all.push((NEVER_PAUSED.to_owned(), "1".to_owned()));
    }
    agent.check_names(&all)?;
    Ok(all)
}

/// A pipe can be read only once, and a command that was overtaken needs the password again.
fn read_password(file: &Path) -> io::Result<String> {
    static PIPED: OnceLock<String> = OnceLock::new();
    let is_input = file == Path::new("-");
    let text = match PIPED.get() {
        _ if !is_input && file.is_file() => return password::read_file(file),
        Some(text) => return Ok(text.clone()),
        None if is_input => password::read(io::stdin().lock())?,
        None => password::read_file(file)?,
    };
    Ok(PIPED.get_or_init(|| text).clone())
}

/// Asks for missing arguments and ports on the terminal. Without one, lists them.
fn complete(
    remote: &Remote,
    here: &str,
    agent: &Agent,
    arguments: &mut Vec<(String, String)>,
    targets: &mut [Target],
) -> Result<(), Finding> {
    let port_key = agent.port_key();
    for _ in 0..MAX_ROUNDS {
        let mut all = arguments.clone();
        let port = targets.first().and_then(|target| target.port.clone());
        all.extend(port.map(|port| (port_key.to_owned(), port)));
        let terminal = Terminal::open();
        let (mut missing, other) = agent.missing(remote, here, &all);
        let credentials = agent.credentials(&all, terminal.is_some());
        missing.extend(credentials.filter(|it| !missing.contains(it)));
        let (ports, missing): (Vec<&Parameter>, Vec<_>) =
            missing.into_iter().partition(|it| agent.is_same(&it.name, port_key));
        // Without ports, a device with several nodes would switch off all of them.
        let needs_ports = !ports.is_empty() || targets.iter().any(|it| it.port.is_some());
        let without = targets.iter_mut().filter(|it| needs_ports && it.port.is_none());
        let without: Vec<&mut Target> = without.collect();
        if missing.is_empty() && without.is_empty() {
            let remedy = format!("{} -h explains its arguments", agent.name());
            return other.map_or(Ok(()), |why| Err(Finding::new(why, remedy)));
        }
        let Some(mut terminal) = terminal else {
            let what = format!("{} needs more arguments", agent.name());
            return Err(Finding::new(
                what,
                format!("add {}", listed(&missing, &without).join(" ")),
            ));
        };
        ask(&mut terminal, &missing, arguments, without)
            .map_err(|why| Finding::new(format!("no answer: {why}"), "run the command again"))?;
    }
    let what = format!("{} needs more arguments", agent.name());
    Err(Finding::new(what, format!("{} -h explains them", agent.name())))
}

/// Missing arguments, in the form for the command line.
fn listed(missing: &[&Parameter], without: &[&mut Target]) -> Vec<String> {
    let argument = |it: &&Parameter| match agents::is_secret(&it.name) {
        true => "--password-file FILE".to_owned(),
        false => format!("{}=VALUE", it.name),
    };
    let ports = without.iter().map(|target| format!("--node {}:PORT", quote(&target.node)));
    missing.iter().map(argument).chain(ports).collect()
}

fn ask(
    terminal: &mut Terminal,
    missing: &[&Parameter],
    arguments: &mut Vec<(String, String)>,
    without: Vec<&mut Target>,
) -> io::Result<()> {
    for it in missing {
        // An empty answer is stored too, so that the question is not repeated.
        let answer = terminal.ask(&it.name, agents::is_secret(&it.name))?;
        arguments.push((it.name.clone(), answer));
    }
    for target in without {
        let answer = terminal.ask(&format!("port of {}", target.node), false)?;
        target.port = Some(answer).filter(|answer| !answer.is_empty());
    }
    Ok(())
}
