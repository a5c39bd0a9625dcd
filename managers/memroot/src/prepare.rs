//! One preparation of the root: observes the fence agents on the host, copies what they and the
//! daemons need, and tests the agents inside.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use agents::{Call, Metadata, run};
use client::Connection;
use confdb::tree::{Handle, Tree};
use fence::plan::{Agents, Device, Plan};
use fence::shell::agent_metadata;
use fence::shell::control::{Answer, Asker, ControlRequest};
use procfs_core::{FromRead, Meminfo};
use runtime::now::unix_time;
use rustix::fs::{FlockOperation, flock};

use crate::contents::{Contents, Needs, find};
use crate::observe::observed;
use crate::report::{Problem, Report};
use crate::{OWN_PROGRAM, Setup, enter, install, megabytes};

/// Timeout for the metadata of an agent.
const METADATA_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for a device. Files that the agent has opened until then are copied.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for the resolution of the nodes' names.
const NAMES_TIMEOUT: Duration = Duration::from_secs(5);

/// Memory that must remain free on the host, bytes.
const RESERVE: u64 = 64 << 20;

/// Maximum number of devices that are tried for each agent.
const MAX_DEVICES: usize = 3;

/// File in the run directory that is locked while the root changes.
const LOCK: &str = "memory-root.lock";

/// How thoroughly the agents are tested.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Depth {
    /// Agents run without their devices, so that a device that is off delays nothing.
    Agents,
    /// Agents query the state of a device.
    Devices,
}

/// A fence agent of the configuration.
struct Agent {
    name: String,
    metadata: Option<Metadata>,
    /// A device that has answered on the host.
    answered: Option<Device>,
    /// Whether the list of files that the agent needs may be incomplete.
    is_partly_known: bool,
}

/// Prepares the root. An error means that no daemon can run in it.
///
/// # Errors
/// The tmpfs cannot be mounted, or the memory is too small.
pub(crate) async fn prepare(setup: &Setup, depth: Depth) -> Result<Report, Problem> {
    let text = configuration(setup);
    let tree = confdb::load::xml::load("cluster.conf", &text).tree;
    let mut report = Report { enabled: true, limit: setup.limit, ..Report::default() };
    report.version = version(&tree);
    let (mut needs, mut known) = (Needs::default(), Vec::new());
    let plan = Plan::read(&tree);
    let without_devices = depth == Depth::Agents || is_fencing(setup);
    for name in agent_metadata::used(&plan.nodes).into_iter().filter(|name| !name.is_empty()) {
        match observe_agent(setup, &plan, name, without_devices, &mut needs).await {
            Ok(agent) => known.push(agent),
            Err(problem) => report.problems.push(problem),
        }
    }
    needs.named.extend(heuristics(&tree));
    needs.named.extend(keys(&tree));
    let names = plan.nodes.iter().map(|node| node.name.clone().into());
    let arguments = std::iter::once("ahosts".into()).chain(names).collect();
    let call = Call { arguments, limit: NAMES_TIMEOUT, ..Call::new("getent") };
    needs.opened.extend(observed(&call, &scratch(setup)).await.1.unwrap_or_default());
    {
        let _lock = lock(setup)?;
        // A device may be off now that has answered before.
        if known.iter().any(|agent| agent.is_partly_known) || !report.problems.is_empty() {
            needs.opened.extend(install::files(&setup.root));
        }
        report.size = write(setup, &needs)?;
    }
    for agent in known {
        report.problems.extend(test(&agent).await);
        report.agents.push(agent.name);
    }
    report.prepared = unix_time();
    Ok(report)
}

/// Copies upgraded programs before a daemon starts in the root.
///
/// # Errors
/// The memory is too small. The root has the old programs then.
pub(crate) fn update(setup: &Setup) -> Result<(), Problem> {
    let _lock = lock(setup)?;
    if !install::is_mounted(&setup.root) || install::is_current(&setup.root) {
        return Ok(());
    }
    let files = install::files(&setup.root);
    write(setup, &Needs { opened: files.clone(), named: files }).map(drop)
}

/// Waits until no other process changes the root.
fn lock(setup: &Setup) -> Result<File, Problem> {
    let path = setup.paths.run_dir.join(LOCK);
    let locked = fs::create_dir_all(&setup.paths.run_dir)
        .and_then(|()| os::file::open_lock(&path))
        .and_then(|file| {
            flock(&file, FlockOperation::LockExclusive).map_err(io::Error::from).map(|()| file)
        });
    locked.map_err(|why| incomplete(&format!("{}: {why}", path.display())))
}

/// Copies the files into the root. Returns their size in bytes.
fn write(setup: &Setup, needs: &Needs) -> Result<u64, Problem> {
    let contents = Contents::select(needs, &setup.more);
    let size = contents.size();
    fits(setup, size)?;
    let mounted = install::mount_at(&setup.root, setup.limit);
    let installed = mounted.and_then(|()| install::install(&setup.root, &contents));
    installed.map(|()| size).map_err(|why| incomplete(&why.to_string()))
}

fn incomplete(why: &str) -> Problem {
    Problem::new(
        format!("the root in memory is incomplete: {why}"),
        "remove the cause, then: systemctl restart cluster-memory-root",
    )
}

/// The configuration of the running cluster, else that of the file.
fn configuration(setup: &Setup) -> Vec<u8> {
    let daemon = Connection::open_within(&setup.paths.socket, "memory-root", Some(NAMES_TIMEOUT));
    let running = daemon.and_then(|mut daemon| daemon.running());
    let file = || {
        // A node that loads its configuration from a directory keeps a copy there.
        let copy = setup.paths.lib_dir.join("cluster.conf");
        fs::read(&setup.conf).or_else(|_| fs::read(copy)).unwrap_or_default()
    };
    running.map_or_else(|_| file(), |running| running.text.to_vec())
}

fn version(tree: &Tree) -> u64 {
    let cluster = tree.children_named(Handle::ROOT, "cluster").next();
    let version = cluster.and_then(|it| tree.key(it, "config_version"));
    version.and_then(|it| it.value.as_text()?.trim().parse().ok()).unwrap_or_default()
}

/// Elements at the end of this path.
fn elements(tree: &Tree, path: &[&str]) -> Vec<Handle> {
    path.iter().fold(vec![Handle::ROOT], |parents, name| {
        parents.into_iter().flat_map(|parent| tree.children_named(parent, name)).collect()
    })
}

/// Key files of the cluster, which may be in any directory.
fn keys(tree: &Tree) -> BTreeSet<PathBuf> {
    let parents =
        [elements(tree, &["cluster", "cman"]), elements(tree, &["cluster", "totem"])].concat();
    let names = ["keyfile", "next_keyfile"];
    let keys = parents.iter().flat_map(|parent| names.map(|name| tree.key(*parent, name)));
    keys.flatten().filter_map(|key| find(key.value.as_text()?)).collect()
}

/// Programs that the heuristics of the quorum disk run.
fn heuristics(tree: &Tree) -> BTreeSet<PathBuf> {
    let checks = elements(tree, &["cluster", "quorumd", "heuristic"]);
    let commands =
        checks.into_iter().filter_map(|check| tree.key(check, "program")?.value.as_text());
    commands.flat_map(str::split_whitespace).filter_map(find).collect()
}

/// Whether a node is being fenced. Some devices accept only one connection.
fn is_fencing(setup: &Setup) -> bool {
    let asked = Asker::open(&setup.paths.run_dir)
        .and_then(|mut fenced| fenced.look(&ControlRequest::Domain));
    matches!(asked, Ok(Answer::Domain(view)) if view.domain.victims().next().is_some())
}

fn scratch(setup: &Setup) -> PathBuf {
    setup.paths.run_dir.join(format!("memory-root.{}", std::process::id()))
}

/// Runs an agent on the host, and records what it needs.
async fn observe_agent(
    setup: &Setup,
    plan: &Plan,
    name: String,
    without_devices: bool,
    needs: &mut Needs,
) -> Result<Agent, Problem> {
    let Some(program) = find(&name) else {
        let install = "install it, for example: apt install fence-agents; then: systemctl reload \
                       cluster-memory-root";
        let install = text::for_this_system(install);
        return Err(Problem::new(format!("the fence agent {name} is not installed"), install));
    };
    needs.named.insert(program);
    let call = metadata_call(&name);
    let (outcome, opened) = observed(&call, &scratch(setup)).await;
    let unknown = |why| {
        let remedy = "name its files in CLUSTER_MEMORY_ROOT_FILES in /etc/default/cman";
        Problem::new(format!("the files of {name} are unknown: {why}"), remedy)
    };
    needs.opened.extend(opened.map_err(unknown)?);
    let metadata = Metadata::parse(&outcome.stdout.text()).ok();
    let defaults = metadata.iter().flat_map(Metadata::parameters).filter_map(|it| it.default());
    needs.named.extend(defaults.filter(|it| it.starts_with('/')).filter_map(find));
    let nodes = plan.nodes.iter();
    let devices = nodes.flat_map(|node| node.methods.iter().flat_map(|method| &method.devices));
    let devices: Vec<&Device> = devices.filter(|device| device.agent == name).collect();
    let values = devices.iter().flat_map(|device| &device.arguments).map(|(_, value)| value);
    needs.named.extend(values.filter(|it| it.starts_with('/')).filter_map(|it| find(it)));
    let agents: Agents = metadata.iter().map(|it| (name.clone(), it.clone())).collect();
    let mut agent = Agent { name, metadata, answered: None, is_partly_known: false };
    if agents.offers(&agent.name, "status") == Some(false) {
        return Ok(agent);
    }
    agent.is_partly_known = true;
    if without_devices {
        return Ok(agent);
    }
    for device in devices.into_iter().take(MAX_DEVICES) {
        let (outcome, opened) = observed(&status_call(device), &scratch(setup)).await;
        needs.opened.extend(opened.unwrap_or_default());
        if answers(&outcome) {
            agent.answered = Some(device.clone());
            agent.is_partly_known = false;
            break;
        }
    }
    Ok(agent)
}

fn metadata_call(agent: &str) -> Call {
    let arguments = vec!["-o".into(), "metadata".into()];
    Call { arguments, limit: METADATA_TIMEOUT, keep: 4 << 20, ..Call::new(agent) }
}

fn status_call(device: &Device) -> Call {
    let input = device.input(Some("status")).into_bytes();
    Call { input, limit: DEVICE_TIMEOUT, ..Call::new(&device.agent) }
}

/// Whether the device has reported that its node is on or off.
fn answers(outcome: &agents::Outcome) -> bool {
    matches!(outcome.ended, agents::Ended::Exited(0 | 2))
}

/// Refuses a root that is larger than its limit, or than the memory of the host allows.
fn fits(setup: &Setup, size: u64) -> Result<(), Problem> {
    let (needed, limit) = (megabytes(size), megabytes(setup.limit));
    if size > setup.limit {
        return Err(Problem::new(
            format!("the root in memory needs {needed} MB, and its limit is {limit} MB"),
            format!(
                "set CLUSTER_MEMORY_ROOT_SIZE={}M in /etc/default/cman, then: systemctl restart \
                 cluster-memory-root",
                needed + needed / 4
            ),
        ));
    }
    let memory = Meminfo::from_file("/proc/meminfo");
    let available = memory.ok().and_then(|it| it.mem_available).unwrap_or(u64::MAX);
    let new = if install::is_mounted(&setup.root) { 0 } else { size };
    if available < new.saturating_add(RESERVE) {
        return Err(Problem::new(
            format!("this host has {} MB of free memory, too few", megabytes(available)),
            format!(
                "the root in memory needs {needed} MB, and {} MB more must remain free",
                megabytes(RESERVE)
            ),
        ));
    }
    Ok(())
}

/// Runs the agent in the root. It must behave as on the host.
async fn test(agent: &Agent) -> Option<Problem> {
    let inside = |call: Call| {
        let mut arguments = vec![enter::SUBCOMMAND.into(), call.program.into_os_string()];
        arguments.extend(call.arguments);
        Call { program: OWN_PROGRAM.into(), arguments, ..call }
    };
    let mut failure = None;
    if agent.metadata.is_some() {
        let outcome = run(&inside(metadata_call(&agent.name))).await;
        failure = (!outcome.is_success()).then(|| outcome.reason());
    }
    if let Some(device) = agent.answered.as_ref().filter(|_| failure.is_none()) {
        let outcome = run(&inside(status_call(device))).await;
        failure = (!answers(&outcome)).then(|| outcome.reason());
    }
    failure.map(|why| {
        Problem::new(
            format!("{} works on the disk, and not in the root in memory: {why}", agent.name),
            "name the missing files in CLUSTER_MEMORY_ROOT_FILES in /etc/default/cman, then: \
             systemctl restart cluster-memory-root",
        )
    })
}
