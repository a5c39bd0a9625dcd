//! `cluster standby`, `unstandby` and `maintenance`: modes of the resource manager.
//!
//! The modes are attributes in `cluster.conf`. So every node has them, they survive restarts of
//! daemons and hosts, and a change needs a quorum, like every new version of the configuration.
//! Nodes that are down receive them when they return.

use std::io;

use client::confdb::Edit;
use client::proto::Reason;
use client::{Connection, Error, Node, NodeState};
use confdb::cluster::modes::{MAINTENANCE, Modes, STANDBY};
use confdb::directory::names;
use confdb::load::{Configuration, configuration};
use health::Service;

use super::edit::activate;
use super::engine::uses_directory;
use super::execute::FailedStep;
use super::finding::{Finding, any_problem, list};
use super::live::LiveCluster;
use super::operation::{AbsenceOptions, StepOptions};
use super::steps::{StepResult, Steps};
use super::{CONF, Session};
use crate::loader::read_file;

/// Process group of the resource managers.
const GROUP: &[u8] = b"rgmanager\0";

/// Managers join the group with a process id that also contains, above these bits, the newest rules
/// that they support. Releases up to 0.2 announce none.
const PID_BITS: u32 = 24;

/// A mode of the resource manager.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Mode {
    /// No service runs on this node.
    Standby(String),
    Maintenance,
}

/// A mode that an operator turns on or off.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Change {
    mode: Mode,
    on: bool,
}

impl Change {
    /// The edit of `cluster.conf` that makes the change.
    fn edit(&self, conf: &Configuration) -> Edit {
        let (path, key) = match &self.mode {
            Mode::Standby(node) => {
                let place = conf.cluster.nodes.iter().position(|it| it.name == *node);
                let place = place.map_or(1, |place| place + 1);
                (format!("cluster.clusternodes.clusternode[{place}]"), STANDBY.to_owned())
            }
            Mode::Maintenance => ("cluster.rm".to_owned(), MAINTENANCE.to_owned()),
        };
        if self.on {
            Edit::Put { path, key, value: "1".to_owned() }
        } else {
            Edit::Unset { path, key }
        }
    }

    fn is_done(&self, conf: &Configuration) -> bool {
        let modes = Modes::read(&conf.tree);
        let is_on = match &self.mode {
            Mode::Standby(node) => modes.standby.contains(node),
            Mode::Maintenance => modes.maintenance,
        };
        is_on == self.on
    }

    /// The command of `pcs` with the same effect.
    fn in_pacemaker(&self) -> String {
        match &self.mode {
            Mode::Standby(node) if self.on => format!("pcs node standby {node}"),
            Mode::Standby(node) => format!("pcs node unstandby {node}"),
            Mode::Maintenance => format!("pcs property set maintenance-mode={}", self.on),
        }
    }

    /// The change in an LDAP directory with the same effect.
    fn in_directory(&self) -> String {
        let (key, entry) = match &self.mode {
            Mode::Standby(node) => (STANDBY, format!("the rhcsClusternode {node}")),
            Mode::Maintenance => (MAINTENANCE, "the rhcsRm".to_owned()),
        };
        let (name, value) = (names::attribute(key).unwrap_or_default(), u8::from(self.on));
        format!(
            "set {name} to {value} in {entry} of the directory, raise rhcsConfig-version, then run \
             cman_tool version -r"
        )
    }
}

/// The edit as a command that has the same effect.
fn command(edit: &Edit) -> String {
    match edit {
        Edit::Put { path, key, value } => format!("corosync-objctl -w {path}.{key}={value}"),
        Edit::Unset { path, key } => format!("corosync-objctl -d {path}.{key}"),
        Edit::Set { .. } | Edit::Create(_) | Edit::New { .. } | Edit::Delete(_) => String::new(),
    }
}

impl Session<'_, '_, '_> {
    pub(super) fn standby(
        &mut self,
        name: Option<&str>,
        options: &AbsenceOptions,
    ) -> io::Result<u8> {
        let found = LiveCluster::open().and_then(|cluster| with_node(cluster, name));
        let (node, cluster) = match found {
            Ok(found) => found,
            Err(finding) => return self.refuse(&[finding]),
        };
        let status = cluster.services();
        let moves = !status.maintenance && node.state == NodeState::Member;
        if moves && !options.force {
            let stranded = status.stranded(&node.name);
            if any_problem(&stranded) {
                return self.refuse(&stranded);
            }
        }
        let name = node.name;
        let moving: Vec<String> = status.on(&name).map(|it| it.name.clone()).collect();
        let change = Change { mode: Mode::Standby(name.clone()), on: true };
        self.set_mode(cluster, &change, &options.steps, |cluster, steps| {
            if status.maintenance {
                steps.print("services stay where they are until: cluster maintenance off");
            } else if status.members.iter().any(|it| it.rgmanager) {
                return wait_until_moved(cluster, &name, &moving, steps);
            }
            Ok(())
        })
    }

    pub(super) fn unstandby(
        &mut self,
        name: Option<&str>,
        options: &StepOptions,
    ) -> io::Result<u8> {
        let found = LiveCluster::open().and_then(|cluster| with_node(cluster, name));
        match found {
            Ok((node, cluster)) => {
                let change = Change { mode: Mode::Standby(node.name), on: false };
                self.set_mode(cluster, &change, options, |_, _| Ok(()))
            }
            Err(finding) => self.refuse(&[finding]),
        }
    }

    /// `cluster maintenance`.
    pub(super) fn maintenance(&mut self, on: bool, options: &StepOptions) -> io::Result<u8> {
        let cluster = match LiveCluster::open() {
            Ok(cluster) => cluster,
            Err(finding) => return self.refuse(&[finding]),
        };
        let change = Change { mode: Mode::Maintenance, on };
        self.set_mode(cluster, &change, options, |_, _| Ok(()))
    }

    /// Turns a mode on or off, then runs `after`.
    fn set_mode(
        &mut self,
        mut cluster: LiveCluster,
        change: &Change,
        options: &StepOptions,
        after: impl FnOnce(&LiveCluster, &mut Steps<'_>) -> StepResult,
    ) -> io::Result<u8> {
        let conf = match cluster.editable(change) {
            Ok(conf) => conf,
            Err(finding) => return self.refuse(&[finding]),
        };
        let (edit, is_done) = (change.edit(&conf), change.is_done(&conf));
        let here = cluster.here.clone();
        let way_out = "to continue, run the command again; clustat -l explains the services";
        self.in_steps([&here], options, way_out, |steps| {
            if is_done {
                steps.print("the configuration has this already");
            } else {
                if change.mode == Mode::Maintenance && change.on {
                    // A service that is moving would stay stopped.
                    steps.wait("no service is starting or stopping", || {
                        let status = cluster.services();
                        let moves = |state: &str| matches!(state, "starting" | "stopping");
                        let moving = status.services().filter(|it| moves(&it.state));
                        let moving: Vec<&String> = moving.map(|it| &it.name).collect();
                        (!moving.is_empty()).then(|| list(&moving))
                    })?;
                }
                apply(&mut cluster, change, &edit, steps)?;
            }
            after(&cluster, steps)
        })
    }
}

/// Activates the edit that makes a change, and waits until the resource managers apply it.
fn apply(
    cluster: &mut LiveCluster,
    change: &Change,
    edit: &Edit,
    steps: &mut Steps<'_>,
) -> StepResult {
    steps.print(format_args!("{}: {}", cluster.here, command(edit)));
    if steps.dry_run {
        return Ok(());
    }
    let version = activate(&mut cluster.daemon, std::slice::from_ref(edit)).map_err(|why| {
        FailedStep { host: cluster.here.clone(), action: command(edit), why: explain(&why, change) }
    })?;
    steps.print(format_args!("version {version} of cluster.conf is active"));
    wait_until_applied(cluster, change, steps)
}

/// Whether a node is in standby. Fails if this host cannot put it into standby.
pub(super) fn is_standby(cluster: &mut LiveCluster, name: &str) -> Result<bool, Finding> {
    let change = Change { mode: Mode::Standby(name.to_owned()), on: true };
    Ok(change.is_done(&cluster.editable(&change)?))
}

/// Turns the standby of a node on or off, as a step of another command.
pub(super) fn set_standby(
    cluster: &mut LiveCluster,
    name: &str,
    on: bool,
    steps: &mut Steps<'_>,
) -> StepResult {
    let change = Change { mode: Mode::Standby(name.to_owned()), on };
    let conf = cluster.editable(&change);
    let conf = conf.map_err(|why| FailedStep::refused(name, "changing its standby", &[why]))?;
    // A dry run has not made its earlier changes.
    if change.is_done(&conf) && (on || !steps.dry_run) {
        return Ok(());
    }
    apply(cluster, &change, &change.edit(&conf), steps)
}

/// The nodes whose resource managers support neither modes nor services that run together or apart.
pub(super) fn old_managers(daemon: &mut Connection) -> Vec<String> {
    managers_before(daemon, 1)
}

/// The nodes whose resource managers do not support this version of the rules.
pub(super) fn managers_before(daemon: &mut Connection, rules: u32) -> Vec<String> {
    let (managers, nodes) = (daemon.group_members(GROUP), daemon.nodes().unwrap_or_default());
    let old = managers.unwrap_or_default().into_iter().filter(|it| it.pid >> PID_BITS < rules);
    let name = |id: u32| nodes.iter().find(|node| node.id == id).map(|node| node.name.clone());
    old.filter_map(|it| name(it.node)).collect()
}

/// The node with this name, or this one.
fn with_node(cluster: LiveCluster, name: Option<&str>) -> Result<(Node, LiveCluster), Finding> {
    Ok((cluster.node(name.unwrap_or(&cluster.here))?, cluster))
}

/// Waits until the resource managers apply the mode, and `clustat` shows it.
fn wait_until_applied(cluster: &LiveCluster, change: &Change, steps: &mut Steps<'_>) -> StepResult {
    if !cluster.services().members.iter().any(|it| it.rgmanager) {
        return Ok(());
    }
    steps.wait("rgmanager applies it", || {
        let status = cluster.services();
        let is_on = match &change.mode {
            Mode::Standby(name) => status.manager(name).is_some_and(|it| it.standby),
            Mode::Maintenance => status.maintenance,
        };
        (is_on != change.on).then(|| "rgmanager reads the new configuration".to_owned())
    })
}

/// Waits until no service runs on a node in standby, and those that were `moving` away from it have
/// started elsewhere.
pub(super) fn wait_until_moved(
    cluster: &LiveCluster,
    name: &str,
    moving: &[String],
    steps: &mut Steps<'_>,
) -> StepResult {
    steps.wait(&format!("the services of {name} have moved"), || {
        let status = cluster.services();
        let left = status.on(name).filter(|it| !it.frozen && it.state != "failed");
        let starting = |it: &&Service| moving.contains(&it.name) && it.state == "starting";
        let left = left.chain(status.services().filter(starting));
        let left = left.map(|it| format!("{} is {}: {}", it.name, it.state, it.summary));
        let left: Vec<String> = left.collect();
        (!left.is_empty()).then(|| left.join("; "))
    })
}

/// The reason of a refusal, with the way out.
fn explain(why: &Error, change: &Change) -> String {
    let is_directory = matches!(why, Error::Refused { reason: Reason::ReadOnly, .. });
    let remedy = if is_directory { format!("\n{}", change.in_directory()) } else { String::new() };
    format!("{why}{remedy}")
}

impl LiveCluster {
    /// The running configuration, if this mode can be changed there.
    fn editable(&mut self, change: &Change) -> Result<Configuration, Finding> {
        let here = self.here.clone();
        let problem = |what: String, remedy: String| Finding::problem([&here], what, remedy);
        if uses_directory(&self.environment) {
            let what = "this cluster is configured in an LDAP directory";
            return Err(problem(what.to_owned(), change.in_directory()));
        }
        let running = self.daemon.running();
        let running = running.map_err(|why| problem(why.to_string(), "run this as root".into()))?;
        let conf = configuration(CONF, &running.text).map_err(|_| {
            let remedy = "run cman_tool leave on all nodes; cluster setup then writes one";
            problem("the cluster has no configuration".into(), remedy.into())
        })?;
        if conf.tree.original().is_some() {
            let what =
                "this cluster is configured in corosync.conf, and Pacemaker runs its services";
            return Err(problem(what.to_owned(), change.in_pacemaker()));
        }
        let file = read_file(self.environment.file()).unwrap_or_default();
        let file = configuration(CONF, &file).map_or(0, |conf| conf.cluster.config_version);
        if u64::from(file) > running.version {
            let what = format!("version {file} of {CONF} is not active yet, and would be replaced");
            return Err(problem(what, "activate it first: cman_tool version -r".into()));
        }
        let old = old_managers(&mut self.daemon);
        if change.on && !old.is_empty() {
            let what =
                "rgmanager of release 0.2 or earlier runs there, and does not know this mode";
            let remedy = "upgrade it first: cluster upgrade; until then, clusvcadm -l on a node \
                          keeps services from starting there, and clusvcadm -r moves one";
            return Err(Finding::problem(&old, what, remedy));
        }
        Ok(conf)
    }
}

#[cfg(test)]
mod tests;
