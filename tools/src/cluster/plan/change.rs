//! Plans changes of the nodes of a running cluster: `cluster add`, `remove` and `replace`.
//!
//! A change that would cost the remaining nodes their quorum is refused. Two-node mode is switched
//! off when a third node joins, and on when two remain. Each change is one new version of the
//! configuration, which all nodes apply or none.

use confdb::Configuration;
use confdb::witness::Address;
use text::quote;

use super::config::TWO_NODE_KEYS;
use super::join::{self, Admission, key_and_witness};
use super::{HostTask, shell_quote, wait_for_members, witness};
use crate::cluster::command::{Checked, Step};
use crate::cluster::edit::{CMAN, Editor, NODES, finding_of};
use crate::cluster::elements::{find, find_named, value};
use crate::cluster::finding::{Finding, list};
use crate::cluster::host_report::Host;
use crate::cluster::witness::{Switch, store, vote};
use crate::cluster::{CONF, node_names};

/// Entries of nodes in failover domains.
const DOMAIN_NODES: &str = "cluster.rm.failoverdomains.failoverdomain.failoverdomainnode";

/// The element with the witness.
const QUORUM: &str = "cluster.quorum";

/// The remedy if a change needs the vote of a witness with a URL, and lacks it.
const REPAIR_WITNESS: &str = "the witness does not vote: repair it first";

/// Stands for the unknown name of the new node.
pub(in crate::cluster) const NEW_NODE: &str = "a new node";

/// The cluster from the view of a member.
struct Running<'a> {
    here: &'a Host,
    conf: Configuration,
}

/// Adds hosts. Some of them may already be configured.
pub(in crate::cluster) fn add(here: &Host, new: &[Host], overwrite: bool) -> Checked<Vec<Step>> {
    let running = Running::read(here)?;
    let (nodes, mut editor) = (&running.conf.cluster.nodes, running.editor()?);
    let unknown =
        new.iter().map(|host| &host.name).filter(|it| running.conf.cluster.node(it).is_none());
    let unknown: Vec<&String> = unknown.collect();
    if !unknown.is_empty() {
        let count = nodes.len() + unknown.len();
        let votes =
            running.total_votes().saturating_add(unknown.len().try_into().unwrap_or(u32::MAX));
        running.check_quorum_after_add(votes, count, &unknown)?;
        let mut id = nodes.iter().map(|node| node.id.get()).max().unwrap_or(0);
        for name in unknown {
            id = id.saturating_add(1);
            let attributes = [("name", &**name), ("nodeid", &id.to_string()), ("votes", "1")];
            editor.add("cluster.clusternodes", "clusternode", &attributes)?;
        }
        set_votes(
            &mut editor,
            &running.conf,
            running.is_two_node(count),
            votes + running.device(),
        )?;
    }
    let mut all = here.members();
    all.extend(new.iter().map(|host| host.name.clone()));
    running.join_hosts(&Vec::from_iter(new), &all, editor, overwrite)
}

/// Removes nodes with one version. Each comes with its report, if it can be reached.
pub(in crate::cluster) fn remove(
    here: &Host,
    nodes: &[(&str, Option<&Host>)],
) -> Checked<Vec<Step>> {
    let running = Running::read(here)?;
    let (mut steps, mut editor) = (Vec::new(), running.editor()?);
    let (mut removed, mut votes) = (Vec::new(), 0);
    for &(node, host) in nodes {
        if node == here.name {
            let remedy = "run this on another node";
            return Err(Finding::problem([node], "a node cannot remove itself", remedy).into());
        }
        let Some(element) = find_named(editor.tree(), NODES, node) else { continue };
        removed.push(node);
        votes = running.votes_of(node).saturating_add(votes);
        if let Some(host) = host.filter(|host| host.report.daemon.is_some()) {
            let leave = "cman_tool -t 60 -w leave";
            let line = if host.report.systemd { "systemctl stop clusterd" } else { leave };
            // A node that leaves during a configuration change aborts it, so this waits until the
            // node has left.
            let wait = format!("cluster wait --gone -- {}", shell_quote(node));
            steps.extend(
                [HostTask::run(node, line), HostTask::run(&here.name, wait)]
                    .map(|it| Step::Tasks(vec![it])),
            );
        }
        editor.delete(element)?;
        while let Some(entry) = domain_entry(&editor, node) {
            editor.delete(entry)?;
        }
    }
    if !removed.is_empty() {
        let votes = running.total_votes() - votes + running.device();
        running.check_quorum_after_remove(&removed, votes)?;
        let count = running.conf.cluster.nodes.len() - removed.len();
        set_votes(&mut editor, &running.conf, running.is_two_node(count), votes)?;
        steps.push(Step::Activate(Box::new(editor)));
    }
    Ok(steps)
}

/// The first entry of a node in the failover domains.
fn domain_entry(editor: &Editor, node: &str) -> Option<confdb::Handle> {
    let mut all = find(editor.tree(), DOMAIN_NODES).into_iter();
    all.find(|it| value(editor.tree(), *it, "name").eq_ignore_ascii_case(node))
}

/// Turns two-node mode on or off. Otherwise updates the expected votes, if `old` sets them.
fn set_votes(
    editor: &mut Editor,
    old: &Configuration,
    two_node: bool,
    votes: u32,
) -> Result<(), Finding> {
    let voting = &old.cluster.voting;
    match (voting.two_node, two_node) {
        (false, true) => {
            TWO_NODE_KEYS.iter().try_for_each(|(key, value)| editor.put(CMAN, key, value))
        }
        (true, false) => TWO_NODE_KEYS.iter().try_for_each(|(key, _)| editor.set(CMAN, key, "")),
        (false, false) if voting.expected_votes_configured.is_some() => {
            editor.put(CMAN, "expected_votes", &votes.to_string())
        }
        (_, _) => Ok(()),
    }
}

/// Replaces a failed node by another machine.
pub(in crate::cluster) fn replace(
    here: &Host,
    node: &str,
    by: &Host,
    overwrite: bool,
) -> Checked<Vec<Step>> {
    // If the name stays, the configuration does not change. That needs no quorum, and the node may
    // be the one that is missing for it.
    let running = Running::read_if(here, here.is_quorate() || by.name == node)?;
    let (cluster, mut editor) = (&running.conf.cluster, running.editor()?);
    // An earlier run may have renamed it.
    if cluster.node(node).or(cluster.node(&by.name)).is_none() {
        let what = format!("it is not a node of {}", cluster.name);
        let remedy =
            format!("use one of {}; to add a node: cluster add", list(&node_names(&running.conf)));
        return Err(Finding::problem([node], what, remedy).into());
    }
    if running.here.members().iter().any(|member| member == node) && by.report.daemon.is_none() {
        return Err(vec![Finding::problem(
            [node],
            "it is a member: the machine is still running",
            format!(
                "switch it off first; or make sure that it is off after: cman_tool kill -n {}",
                quote(node)
            ),
        )]);
    }
    if let Some(element) = find_named(editor.tree(), NODES, node).filter(|_| by.name != node) {
        editor.set_at(element, "name", &by.name)?;
        while let Some(entry) =
            domain_entry(&editor, node).filter(|_| !by.name.eq_ignore_ascii_case(node))
        {
            editor.set_at(entry, "name", &by.name)?;
        }
    }
    let mut all = here.members();
    all.retain(|name| *name != by.name);
    all.push(by.name.clone());
    running.join_hosts(&[by], &all, editor, overwrite)
}

/// Adds a witness. `hosts` are the reports of all nodes.
pub(in crate::cluster) fn add_witness(
    here: &Host,
    hosts: &[Host],
    host: &str,
) -> Checked<Vec<Step>> {
    let running = Running::read(here)?;
    running.check_all_present()?;
    let known = key_and_witness(&running.conf).1.or(store::address(&running.conf).map(|it| it.url));
    if let Some(known) = known.as_ref().filter(|known| *known != host) {
        let what = format!("the cluster has the witness {known}");
        return Err(vec![Finding::problem(
            [host],
            what,
            "remove that first: cluster witness remove",
        )]);
    }
    let hosts: Vec<&Host> = hosts.iter().collect();
    let mut steps = Vec::from_iter(Step::stages(witness::stages(
        &hosts,
        host,
        &running.conf.cluster.name,
        None,
    )));
    if known.is_none() {
        let mut editor = running.editor()?;
        let device = editor.add(QUORUM, "device", &[("model", "net"), ("votes", "1")])?;
        editor.add(
            &device,
            "net",
            &[("host", host), ("algorithm", "ffsplit"), ("tls", "required")],
        )?;
        set_votes(&mut editor, &running.conf, false, running.total_votes() + 1)?;
        steps.push(Step::Activate(Box::new(editor)));
    }
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    steps.extend([witness::start(&hosts), wait_for_members(&names, &names, true)].map(Step::Tasks));
    Ok(steps)
}

/// Removes the witness.
pub(in crate::cluster) fn remove_witness(here: &Host, hosts: &[Host]) -> Checked<Vec<Step>> {
    let running = Running::read(here)?;
    running.check_all_present()?;
    if running.conf.cluster.voting.device_votes.is_none() {
        let what = "the cluster has no witness";
        return Err(vec![Finding::problem([&here.name], what, "nothing to do")]);
    }
    let mut steps = switch_witness(here, None)?.forth;
    steps.insert(0, Step::Tasks(witness::stop(hosts)));
    Ok(steps)
}

/// Replaces any witness by the one with this address, or by none.
pub(in crate::cluster) fn switch_witness(here: &Host, new: Option<&Address>) -> Checked<Switch> {
    let running = Running::read(here)?;
    let mut editor = running.editor()?;
    // The access list is in the same element.
    let has_list = !find(editor.tree(), &format!("{QUORUM}.access")).is_empty();
    let device = if has_list { format!("{QUORUM}.device") } else { QUORUM.to_owned() };
    for path in [&device, "cluster.witness"] {
        while let Some(&element) = find(editor.tree(), path).first() {
            editor.delete(element)?;
        }
    }
    if let Some(address) = new {
        editor.add("cluster", "witness", &store::attributes(address))?;
    }
    let two_node = new.is_none() && running.conf.cluster.nodes.len() == 2;
    let votes = running.total_votes() + u32::from(new.is_some());
    set_votes(&mut editor, &running.conf, two_node, votes)?;
    let text = editor.text();
    if let Err(problems) = confdb::load::configuration(CONF, text.as_bytes()) {
        return Err(problems.into_iter().map(|it| finding_of(it, &here.name, true)).collect());
    }
    let mut back = Editor::new(editor.next_version(), text.as_bytes())?;
    back.replace(CONF, editor.original(), "")?;
    let [forth, back] = [editor, back].map(|it| vec![Step::Activate(Box::new(it))]);
    Ok(Switch { forth, back })
}

/// Refuses a change of the witness unless all nodes of `conf` are members of a quorate cluster.
pub(in crate::cluster) fn require_all_members(here: &Host, conf: &Configuration) -> Checked<()> {
    if !here.is_quorate() {
        return Err(not_quorate(here).into());
    }
    let explain = |it: Finding| Finding {
        what: format!("{}: with its old configuration, it could continue alone", it.what),
        ..it
    };
    let present = Running { here, conf: conf.clone() }.check_all_present();
    present.map_err(|problems| problems.into_iter().map(explain).collect())
}

fn not_quorate(here: &Host) -> Finding {
    let what = "this host is not a member of a quorate cluster";
    Finding::problem(
        [&here.name],
        what,
        "run this on a quorate member; cluster check finds the problem",
    )
}

impl<'a> Running<'a> {
    fn read(here: &'a Host) -> Checked<Self> {
        Self::read_if(here, here.is_quorate())
    }

    /// Parses the configuration. `may` is whether this host may change the cluster.
    fn read_if(here: &'a Host, may: bool) -> Checked<Self> {
        Ok(Self { here, conf: here.conf().filter(|_| may).ok_or_else(|| not_quorate(here))? })
    }

    fn editor(&self) -> Result<Editor, Finding> {
        let report = &self.here.report;
        let version = report.daemon.as_ref().map_or(0, |daemon| daemon.version);
        Editor::new(version, report.conf.as_deref().unwrap_or_default().as_bytes())
    }

    /// Votes of all configured nodes.
    fn total_votes(&self) -> u32 {
        self.conf.cluster.nodes.iter().map(|node| node.votes).fold(0, u32::saturating_add)
    }

    fn device(&self) -> u32 {
        let cluster = &self.conf.cluster;
        let disk = cluster.quorum_disk.as_ref().map(|disk| disk.votes);
        cluster.voting.device_votes.or(disk).unwrap_or(0)
    }

    /// Votes of the current members and the quorum device.
    fn present(&self) -> u32 {
        let members = self.here.members();
        let nodes = self.conf.cluster.nodes.iter().filter(|node| members.contains(&node.name));
        let device = self.here.report.daemon.as_ref().map_or(0, |daemon| daemon.device_votes);
        nodes.map(|node| node.votes).fold(device, u32::saturating_add)
    }

    /// Whether the cluster has a witness with a URL, and not its vote.
    fn lacks_witness(&self) -> bool {
        let daemon = self.here.report.daemon.as_ref();
        store::address(&self.conf).is_some() && daemon.is_some_and(|it| it.device_votes == 0)
    }

    /// Names of the nodes that are no members.
    fn missing(&self) -> Vec<String> {
        let mut nodes = node_names(&self.conf);
        nodes.retain(|name| !self.here.members().contains(name));
        nodes
    }

    /// Refuses a change that every node has to take part in.
    fn check_all_present(&self) -> Checked<()> {
        let missing = list(&self.missing());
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
        new: &[&String],
    ) -> Checked<()> {
        let needed =
            if self.is_two_node(count) { 1 } else { (total_votes + self.device()) / 2 + 1 };
        let (present, missing) = (self.present(), self.missing());
        if present >= needed {
            return Ok(());
        }
        let what = format!(
            "with {} the cluster needs {needed} votes and has {present}: it would lose quorum \
             until they have joined",
            list(new)
        );
        let remedy = match (&missing[..], new) {
            ([], _) if self.lacks_witness() => REPAIR_WITNESS.to_owned(),
            ([], _) => "add one node at a time".to_owned(),
            ([old], [new]) if *new != NEW_NODE => {
                format!("bring {old} back first, or cluster replace {} {}", quote(old), quote(new))
            }
            (_, _) => format!(
                "bring {} back first, or cluster remove the nodes that are lost",
                list(&missing)
            ),
        };
        Err(Finding::problem([&self.here.name], what, remedy).into())
    }

    fn votes_of(&self, node: &str) -> u32 {
        self.conf.cluster.node(node).map_or(0, |node| node.votes)
    }

    /// Refuses the removal of nodes if the others would lose quorum. `votes` is the new total.
    fn check_quorum_after_remove(&self, nodes: &[&str], votes: u32) -> Checked<()> {
        let members = self.here.members();
        let leaving = nodes.iter().filter(|node| members.iter().any(|it| it == *node));
        let leaving: u32 = leaving.map(|node| self.votes_of(node)).sum();
        // Members leave while the old version is in force.
        let total = if leaving > 0 { self.total_votes() + self.device() } else { votes };
        let (rest, needed) = (self.present() - leaving, total / 2 + 1);
        if rest >= needed || self.conf.cluster.voting.two_node {
            return Ok(());
        }
        let (removes_several, missing) = (nodes.len() > 1, self.missing());
        let nodes = list(nodes);
        let what = format!(
            "without {nodes}, {rest} of {needed} needed votes are left: the cluster would lose \
             quorum"
        );
        let remedy = if self.lacks_witness() {
            REPAIR_WITNESS.to_owned()
        } else if missing.is_empty() {
            let step = if removes_several {
                "remove one node at a time"
            } else {
                "add another node first"
            };
            step.to_owned()
        } else {
            let names = Vec::from_iter(missing.iter().map(|it| quote(it))).join(" ");
            format!("bring {} back first, or: cluster remove {names}", list(&missing))
        };
        Err(Finding::problem([&self.here.name], what, remedy).into())
    }

    /// Whether this number of nodes needs two-node mode. A witness makes it unnecessary.
    fn is_two_node(&self, count: usize) -> bool {
        count == 2 && self.conf.cluster.voting.device_votes.is_none()
    }

    /// The steps that activate the edits, and make these hosts members. `all` are the members then.
    fn join_hosts(
        &self,
        hosts: &[&Host],
        all: &[String],
        editor: Editor,
        overwrite: bool,
    ) -> Checked<Vec<Step>> {
        let ((key, witness), changes) = (key_and_witness(&self.conf), editor.is_changed());
        let witness = witness.as_deref().map(|witness| (witness, self.conf.cluster.name.as_str()));
        let admission =
            Admission { from: self.here, key, witness, changes, overwrite, restarts: true };
        let (mut objections, store) =
            (join::objections(hosts, &admission), store::address(&self.conf));
        objections.extend(store.as_ref().and_then(|_| vote::not_installed(hosts.iter().copied())));
        if !objections.is_empty() {
            return Err(objections);
        }
        let mut stages = join::stages(hosts, &admission, all);
        if !self.here.is_quorate() {
            // The last stage waits for quorum, which other missing nodes may prevent.
            stages.pop();
            stages.push(vec![super::wait_without_quorum(&self.here.name, hosts)]);
        }
        let activation = changes.then(|| Step::Activate(Box::new(editor)));
        let [before, after] =
            store.map_or([None, None], |it| vote::admit(&it, self.here, hosts).map(Some));
        // After the activation, a repeated command would take these hosts for nodes.
        let aside = join::set_foreign_state_aside(hosts, &self.conf.cluster);
        let first = before.into_iter().chain(aside).chain(activation);
        Ok(first.chain(Step::stages(stages)).chain(after).collect())
    }
}
