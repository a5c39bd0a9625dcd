//! Plans changes of the nodes of a running cluster: `cluster add`, `remove` and `replace`.
//!
//! A change that would cost the remaining nodes their quorum is refused. Two-node mode is switched
//! off when a third node joins, and on when two remain. Each `corosync-objctl` command creates one
//! new version of the configuration, which all nodes apply or none.

use confdb::{Configuration, Path};
use text::quote;

use super::config::TWO_NODE_KEYS;
use super::join::{self, Admission, key_and_witness};
use super::{HostTask, PlanResult, Stages, shell_quote, wait_for_members, witness};
use crate::cluster::edit::value;
use crate::cluster::finding::{Finding, list};
use crate::cluster::host_report::Host;
use crate::cluster::{CONF, KEY, key};

const NODE_PATH: &str = "cluster.clusternodes.clusternode";

/// The element with the witness.
const DEVICE_PATH: &str = "cluster.quorum.device";

/// The cluster from the view of a member.
struct Running<'a> {
    here: &'a Host,
    conf: Configuration,
}

/// Members after a change, and how the joining ones are prepared.
struct Joining {
    all: Vec<String>,
    /// Whether `cluster.conf` changes.
    changes: bool,
    /// Whether a foreign configuration is replaced.
    overwrite: bool,
}

/// Adds hosts. Some of them may already be configured.
pub(in crate::cluster) fn add(here: &Host, new: &[Host], overwrite: bool) -> PlanResult {
    let running = Running::read(here)?;
    let known = |host: &&Host| running.conf.cluster.node(&host.name).is_some();
    let (_, unknown): (Vec<&Host>, Vec<&Host>) = new.iter().partition(known);
    let count = running.conf.cluster.nodes.len() + unknown.len();
    let mut stages = Stages::new();
    if !unknown.is_empty() {
        let names: Vec<&String> = unknown.iter().map(|host| &host.name).collect();
        running.check_quorum_after_add(
            running.total_votes() + one_vote_each(names.len()),
            count,
            &list(&names),
        )?;
        let leaves_two = running.conf.cluster.voting.two_node && count != 2;
        let rules = if leaves_two { running.present_two_node_keys() } else { Vec::new() };
        if !rules.is_empty() {
            stages.push(vec![running.change("-d", &rules)]);
        }
        let mut lines =
            running.rules_for(count, running.total_votes() + one_vote_each(names.len()));
        let ids = running.conf.cluster.nodes.iter().map(|node| node.id.get());
        let mut id = ids.max().unwrap_or(0);
        for (host, place) in unknown.iter().zip(running.conf.cluster.nodes.len() + 1..) {
            id = id.saturating_add(1);
            let keys = [("name", host.name.clone()), ("nodeid", id.to_string())];
            let keys = keys.into_iter().chain([("votes", "1".to_owned())]);
            lines.extend(keys.map(|(key, value)| format!("{NODE_PATH}[{place}].{key}={value}")));
        }
        stages.push(vec![running.put(&lines)]);
    }
    let hosts: Vec<&Host> = new.iter().collect();
    let mut all = running.members();
    all.extend(hosts.iter().map(|host| host.name.clone()));
    let joining = Joining { all, changes: !unknown.is_empty(), overwrite };
    running.join_hosts(&hosts, joining, stages)
}

/// Removes a node. `host` is its report, if it can be reached.
pub(in crate::cluster) fn remove(here: &Host, node: &str, host: Option<&Host>) -> PlanResult {
    let running = Running::read(here)?;
    if node == here.name {
        return Err(vec![Finding::problem(
            [node],
            "a node cannot remove itself",
            "run this on another node",
        )]);
    }
    let nodes = &running.conf.cluster.nodes;
    let mut stages = Stages::new();
    if let Some(place) = nodes.iter().position(|it| it.name == node) {
        let its = nodes.get(place).map_or(0, |node| node.votes);
        running.check_quorum_after_remove(node, its)?;
        if let Some(host) = host.filter(|host| host.report.daemon.is_some()) {
            let leave = "cman_tool -t 60 -w leave";
            let line = if host.report.systemd { "systemctl stop clusterd" } else { leave };
            stages.push(vec![HostTask::run(node, line)]);
            // A node that leaves during a configuration change aborts it, so this waits until the
            // node has left.
            let line = format!("cluster wait --gone -- {}", shell_quote(node));
            stages.push(vec![HostTask::run(&here.name, line)]);
        }
        let mut gone = if running.conf.cluster.voting.two_node {
            running.present_two_node_keys()
        } else {
            Vec::new()
        };
        // The last one first, because a removal changes the positions of the following elements.
        gone.extend(running.domain_members(node).into_iter().rev());
        gone.push(format!("{NODE_PATH}[{}]", place + 1));
        stages.push(vec![running.change("-d", &gone)]);
        let rules = running.rules_for(nodes.len() - 1, running.total_votes() - its);
        if !rules.is_empty() {
            stages.push(vec![running.put(&rules)]);
        }
    }
    if let Some(host) = host.filter(|host| host.report.conf.is_some()) {
        stages.extend(key::erase(host, &running.conf.cluster));
    }
    Ok(stages)
}

/// A shell command that deletes the keys and all versions of the configuration, which contain the
/// passwords of the fence devices.
pub(in crate::cluster) fn delete_files(conf: &Configuration) -> String {
    let key = key_and_witness(conf).0.unwrap_or(KEY);
    let mut keys = vec![key];
    keys.extend(conf.cluster.ring.next_key.as_deref());
    // The first key of the cluster remains after a change to another file.
    keys.extend((key != KEY).then_some(KEY));
    let keys: String = keys.into_iter().map(|key| format!(" {}", shell_quote(key))).collect();
    format!("rm -f{keys} {CONF}.[0-9]* {CONF}.old {CONF}")
}

/// Whether a host has the configuration of the cluster with this name.
pub(in crate::cluster) fn belongs_to(host: &Host, cluster: &str) -> bool {
    let text = host.report.conf.as_deref().unwrap_or_default();
    confdb::load::configuration(CONF, text.as_bytes()).is_ok_and(|it| it.cluster.name == cluster)
}

/// Replaces a failed node by another machine.
pub(in crate::cluster) fn replace(
    here: &Host,
    node: &str,
    by: &Host,
    overwrite: bool,
) -> PlanResult {
    // If the name stays, the configuration does not change. That needs no quorum, and the node may
    // be the one that is missing for it.
    let running = Running::read_if(here, is_quorate(here) || by.name == node)?;
    let place = running.conf.cluster.nodes.iter().position(|it| it.name == node);
    let renamed = running.conf.cluster.node(&by.name).is_some();
    let place = match place {
        Some(place) => Some(place),
        // Renamed by an earlier run.
        None if renamed => None,
        None => {
            let known: Vec<&String> =
                running.conf.cluster.nodes.iter().map(|it| &it.name).collect();
            return Err(vec![Finding::problem(
                [node],
                format!("it is not a node of {}", running.conf.cluster.name),
                format!("use one of {}; to add a node: cluster add", list(&known)),
            )]);
        }
    };
    if running.members().iter().any(|member| member == node) && by.report.daemon.is_none() {
        return Err(vec![Finding::problem(
            [node],
            "it is a member: the machine is still running",
            format!(
                "switch it off first; or make sure that it is off after: cman_tool kill -n {}",
                quote(node)
            ),
        )]);
    }
    let mut stages = Stages::new();
    let renames = by.name != node;
    if let Some(place) = place.filter(|_| renames) {
        let paths = [format!("{NODE_PATH}[{}]", place + 1)].into_iter();
        let paths = paths.chain(running.domain_members(node));
        let lines: Vec<String> = paths.map(|path| format!("{path}.name={}", by.name)).collect();
        stages.push(vec![running.change("-w", &lines)]);
    }
    let mut all = running.members();
    all.retain(|name| *name != by.name);
    all.push(by.name.clone());
    let joining = Joining { all, changes: renames && place.is_some(), overwrite };
    running.join_hosts(&[by], joining, stages)
}

/// Adds a witness. `hosts` are the reports of all nodes.
pub(in crate::cluster) fn add_witness(here: &Host, hosts: &[Host], host: &str) -> PlanResult {
    let running = Running::read(here)?;
    running.check_all_present()?;
    let (_, known) = key_and_witness(&running.conf);
    if let Some(known) = known.as_ref().filter(|known| *known != host) {
        let what = format!("the cluster has the witness {known}");
        return Err(vec![Finding::problem(
            [host],
            what,
            "remove that first: cluster witness remove",
        )]);
    }
    let hosts: Vec<&Host> = hosts.iter().collect();
    let mut stages = witness::stages(&hosts, host, &running.conf.cluster.name, None);
    if known.is_none() {
        let rules = running.present_two_node_keys();
        if running.conf.cluster.voting.two_node {
            stages.push(vec![running.change("-d", &rules)]);
        }
        let net = [("host", host), ("algorithm", "ffsplit"), ("tls", "required")];
        let net = net.map(|(key, value)| format!("{DEVICE_PATH}.net.{key}={value}"));
        let mut lines = ["model=net", "votes=1"].map(|it| format!("{DEVICE_PATH}.{it}")).to_vec();
        lines.extend(net);
        lines.extend(running.expected_votes(running.total_votes() + 1));
        stages.push(vec![running.put(&lines)]);
    }
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    stages.push(witness::start(&hosts));
    stages.push(wait_for_members(&names, &names, true));
    Ok(stages)
}

/// Removes the witness.
pub(in crate::cluster) fn remove_witness(here: &Host, hosts: &[Host]) -> PlanResult {
    let running = Running::read(here)?;
    running.check_all_present()?;
    if running.conf.cluster.voting.device_votes.is_none() {
        let what = "the cluster has no witness";
        return Err(vec![Finding::problem([&here.name], what, "nothing to do")]);
    }
    let mut stages = vec![witness::stop(hosts)];
    stages.push(vec![running.change("-d", &["cluster.quorum".to_owned()])]);
    let rules = if running.conf.cluster.nodes.len() == 2 {
        TWO_NODE_KEYS.map(|(key, value)| format!("cluster.cman.{key}={value}")).to_vec()
    } else {
        running.expected_votes(running.total_votes())
    };
    if !rules.is_empty() {
        stages.push(vec![running.put(&rules)]);
    }
    Ok(stages)
}

impl<'a> Running<'a> {
    fn read(here: &'a Host) -> Result<Self, Vec<Finding>> {
        Self::read_if(here, is_quorate(here))
    }

    /// Parses the configuration. `may` is whether this host may change the cluster.
    fn read_if(here: &'a Host, may: bool) -> Result<Self, Vec<Finding>> {
        let text = here.report.conf.as_deref().unwrap_or_default();
        match confdb::load::configuration(CONF, text.as_bytes()) {
            Ok(conf) if may => Ok(Self { here, conf }),
            Ok(_) | Err(_) => Err(vec![Finding::problem(
                [&here.name],
                "this host is not a member of a quorate cluster",
                "run this on a quorate member; cluster check finds the problem",
            )]),
        }
    }

    fn members(&self) -> Vec<String> {
        let daemon = self.here.report.daemon.iter();
        daemon.flat_map(|daemon| &daemon.members).cloned().collect()
    }

    /// Paths of the entries of a node in the failover domains, in the order of the text.
    fn domain_members(&self, node: &str) -> Vec<String> {
        let tree = &self.conf.tree;
        let path = "cluster.rm.failoverdomains.failoverdomain.failoverdomainnode";
        let all = tree.find(&path.parse().unwrap_or_default()).into_iter();
        let its = all.filter(|it| value(tree, *it, "name").eq_ignore_ascii_case(node));
        its.map(|it| tree.path(it).to_string()).collect()
    }

    /// Votes of all configured nodes.
    fn total_votes(&self) -> u32 {
        self.conf.cluster.nodes.iter().map(|node| node.votes).fold(0, u32::saturating_add)
    }

    fn device(&self) -> u32 {
        self.conf.cluster.voting.device_votes.unwrap_or(0)
    }

    /// Votes of the current members and the quorum device.
    fn present(&self) -> u32 {
        let members = self.members();
        let nodes = self.conf.cluster.nodes.iter().filter(|node| members.contains(&node.name));
        let device = self.here.report.daemon.as_ref().map_or(0, |daemon| daemon.device_votes);
        nodes.map(|node| node.votes).fold(device, u32::saturating_add)
    }

    fn missing(&self) -> String {
        let members = self.members();
        let nodes = self.conf.cluster.nodes.iter().map(|node| &node.name);
        list(&nodes.filter(|name| !members.contains(name)).collect::<Vec<_>>())
    }

    /// Refuses a change that every node has to take part in.
    fn check_all_present(&self) -> Result<(), Vec<Finding>> {
        let missing = self.missing();
        if missing.is_empty() {
            return Ok(());
        }
        let what = format!("this change needs all nodes, and {missing} is not a member");
        let remedy = format!("bring {missing} back first, or remove it from the cluster");
        Err(vec![Finding::problem([&self.here.name], what, remedy)])
    }

    /// Refuses new nodes if the cluster would lose quorum until they have joined.
    fn check_quorum_after_add(
        &self,
        total_votes: u32,
        count: usize,
        new: &str,
    ) -> Result<(), Vec<Finding>> {
        let needed =
            if self.is_two_node(count) { 1 } else { (total_votes + self.device()) / 2 + 1 };
        let (present, missing) = (self.present(), self.missing());
        if present >= needed {
            return Ok(());
        }
        Err(vec![Finding::problem(
            [&self.here.name],
            format!(
                "with {new} the cluster needs {needed} votes and has {present}: it would lose \
                 quorum until they have joined"
            ),
            if missing.is_empty() {
                "add one node at a time".to_owned()
            } else if [missing.as_str(), new].iter().any(|names| names.contains(' ')) {
                format!("bring {missing} back first, or cluster remove the nodes that are lost")
            } else {
                format!(
                    "bring {missing} back first, or cluster replace {} {}",
                    quote(&missing),
                    quote(new)
                )
            },
        )])
    }

    /// Refuses the removal of a node if the others would lose quorum.
    fn check_quorum_after_remove(&self, node: &str, its: u32) -> Result<(), Vec<Finding>> {
        let there = self.members().iter().any(|member| member == node);
        let rest = self.present() - if there { its } else { 0 };
        let needed = (self.total_votes() + self.device()) / 2 + 1;
        if rest >= needed || self.conf.cluster.voting.two_node {
            return Ok(());
        }
        Err(vec![Finding::problem(
            [&self.here.name],
            format!(
                "without {node}, {rest} of {needed} needed votes are left: the cluster would lose \
                 quorum"
            ),
            match self.missing() {
                missing if missing.is_empty() => "add another node first".to_owned(),
                missing => format!("bring {missing} back first, or remove that one"),
            },
        )])
    }

    /// Whether this number of nodes needs two-node mode. A witness makes it unnecessary.
    fn is_two_node(&self, count: usize) -> bool {
        count == 2 && self.conf.cluster.voting.device_votes.is_none()
    }

    /// Paths of the two-node attributes that the configuration has.
    fn present_two_node_keys(&self) -> Vec<String> {
        let cman = Path::root().join("cluster", None).join("cman", None);
        let cman = self.conf.tree.find(&cman).first().copied();
        let has = |key: &str| cman.is_some_and(|cman| self.conf.tree.key(cman, key).is_some());
        let keys = TWO_NODE_KEYS.iter().filter(|(key, _)| has(key));
        keys.map(|(key, _)| format!("cluster.cman.{key}")).collect()
    }

    /// Assignments that this number of nodes and votes requires.
    fn rules_for(&self, count: usize, total_votes: u32) -> Vec<String> {
        let voting = &self.conf.cluster.voting;
        if voting.two_node {
            return Vec::new();
        }
        if self.is_two_node(count) {
            let line = |(key, value): (&str, &str)| format!("cluster.cman.{key}={value}");
            return TWO_NODE_KEYS.map(line).into();
        }
        self.expected_votes(total_votes + self.device())
    }

    /// Sets the expected votes, if the configuration has them and not only for two-node mode.
    fn expected_votes(&self, votes: u32) -> Vec<String> {
        let voting = &self.conf.cluster.voting;
        let is_set = voting.expected_votes_configured.is_some() && !voting.two_node;
        let line = is_set.then(|| format!("cluster.cman.expected_votes={votes}"));
        line.into_iter().collect()
    }

    fn change(&self, how: &str, paths: &[String]) -> HostTask {
        let paths: String = paths.iter().map(|path| format!(" {}", shell_quote(path))).collect();
        HostTask::run(&self.here.name, format!("corosync-objctl {how}{paths}"))
    }

    fn put(&self, lines: &[String]) -> HostTask {
        let lines: String = lines.iter().map(|line| format!(" {}", shell_quote(line))).collect();
        let line = format!("printf '%s\\n'{lines} | corosync-objctl -p /dev/stdin");
        HostTask::run(&self.here.name, line)
    }

    /// Adds the stages that make these hosts members.
    fn join_hosts(&self, hosts: &[&Host], joining: Joining, mut stages: Stages) -> PlanResult {
        let Joining { all, changes, overwrite } = joining;
        let (key, witness) = key_and_witness(&self.conf);
        let name = self.conf.cluster.name.as_str();
        let witness = witness.as_deref().map(|witness| (witness, name));
        let admission =
            Admission { from: self.here, key, witness, changes, overwrite, restarts: true };
        let objections = join::objections(hosts, &admission);
        if !objections.is_empty() {
            return Err(objections);
        }
        stages.extend(join::stages(hosts, &admission, &all));
        if !is_quorate(self.here) {
            // The last stage waits for quorum, which other missing nodes may prevent.
            stages.pop();
        }
        Ok(stages)
    }
}

fn is_quorate(host: &Host) -> bool {
    host.report.daemon.as_ref().is_some_and(|daemon| daemon.quorate)
}

fn one_vote_each(nodes: usize) -> u32 {
    u32::try_from(nodes).unwrap_or(u32::MAX)
}
