//! The exchange of `ssh` keys: enters the members into the access list, and applies the list to all
//! hosts that reply.
//!
//! Public keys travel over the connections that this host has already, never unverified over the
//! network.

use std::collections::{BTreeMap, BTreeSet};

use super::ssh::{self, Survey, TIMEOUT};
use super::witness::Witness;
use super::{AccessList, Entry, State};
use crate::cluster::backend::RealCluster;
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::execute::run_tasks;
use crate::cluster::finding::{Finding, list};
use crate::cluster::flags::StepOptions;
use crate::cluster::plan::{Action, HostTask, shell_quote};
use crate::cluster::remote::{IDENTITY, KEEP_HOST_KEYS, Remote, in_parallel};
use crate::cluster::{AGAIN, DEFAULT_SSH, Session, live, node_names};

/// The remedy for a host that has missed an exchange.
pub(super) const REPEAT: &str = "when ssh from here reaches it: cluster key ssh";

type Surveys = BTreeMap<String, Survey>;

/// A planned exchange. It changes nothing if all hosts have the right lines.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct Exchange {
    remote: Remote,
    /// The nodes afterwards.
    nodes: Vec<String>,
    /// The nodes and the witness.
    peers: Vec<String>,
    /// Whether the exchange also applies to a cluster that has had none.
    is_wanted: bool,
    /// Whether the nodes connect with the plain `ssh`, so that their log-in can be tested.
    is_plain: bool,
    /// Whether the operator has requested it, so that a failed log-in is an error.
    is_requested: bool,
    /// Whether a lock-out follows in any case.
    revokes: bool,
}

impl Exchange {
    /// Limits the exchange to clusters that have had one.
    pub(in crate::cluster) fn only_if_used(self) -> Self {
        Self { is_wanted: false, ..self }
    }

    /// Suspends the nodes that are away, also if no lock-out is pending.
    pub(super) fn revoking(self) -> Self {
        Self { revokes: true, ..self }
    }

    /// Adds hosts that the nodes will connect to.
    pub(in crate::cluster) fn with_peers(mut self, peers: &[String]) -> Self {
        self.peers.extend_from_slice(peers);
        self
    }

    /// The node whose daemon has the list.
    fn leader(&self) -> &str {
        let own = self.remote.own().filter(|it| self.nodes.contains(it));
        own.or(self.nodes.first()).map_or("", String::as_str)
    }

    /// Finds out whether anything must change.
    fn plan(self) -> Checked<Vec<Step>> {
        let found = Survey::all(&self.remote, &self.nodes, &self.peers);
        if !(found.values().any(Survey::is_used) || self.is_wanted && self.nodes.len() > 1) {
            return Ok(Vec::new());
        }
        // In a dry run, the cluster may not exist yet.
        let state = State::of(&self.remote, self.leader()).unwrap_or_default().completed_by(&found);
        let witness = Witness::of(&self.remote, &state.list);
        let is_done = self.nodes.iter().all(|it| state.list.nodes.contains_key(it))
            && lacking_keys(&state, &found).is_empty()
            && updated(&state, &found, self.revokes) == state.list
            && found.iter().all(|(host, it)| it.correction(host, &state.list).is_none())
            && witness.is_none_or(|witness| {
                witness.status().is_ok_and(|status| witness.has_applied(&status, &state.list))
            });
        if is_done {
            return self.verify(&state.list, &found, self.is_requested);
        }
        let purpose = format!(
            "let {} log in to each other as root, with a key of the cluster on each",
            list(&self.nodes)
        );
        Ok(vec![Step::call(purpose, move || self.run(found))])
    }

    fn run(self, mut found: Surveys) -> Checked<Vec<Step>> {
        let (remote, mut steps) = (&self.remote, Vec::new());
        let mut state = State::of(remote, self.leader())?.completed_by(&found);
        let is_newer =
            |it: &AccessList| it.cluster == state.list.cluster && it.version > state.list.version;
        if !state.is_quorate && found.values().any(|it| is_newer(&it.applied)) {
            let (what, remedy) = ("its access list is out of date", "run this on a quorate member");
            return Err(Finding::problem([self.leader()], what, remedy).into());
        }
        let blank = lacking_keys(&state, &found);
        if !blank.is_empty() {
            state.list = state.replace(remote, self.leader(), with_lost_keys(&state, &found))?;
            let (purpose, line) = (format!("create {IDENTITY}"), ssh::script("create", &[""; 0]));
            let action = Action::Script { purpose, line };
            let create = |host: &String| HostTask { host: host.clone(), action: action.clone() };
            self.run_all(&Vec::from_iter(blank.iter().map(create)))?;
            found.extend(Survey::all(remote, &blank, &self.peers));
            steps.push(Step::Note(format!(
                "{} can now log in as root on all nodes with {IDENTITY}, each only from its \
                 address",
                list(&blank)
            )));
        }
        let mut new = updated(&state, &found, self.revokes);
        if let Some(witness) = Witness::of(remote, &new) {
            match witness.authorize(&new).and_then(|()| witness.status()) {
                Ok(status) => new.witness_server = status.key("server"),
                Err(why) => {
                    let what = format!("it has not got the keys of the nodes: {}", why.cause());
                    steps.push(Step::Warn(Finding::warning([&witness.host], what, REPEAT)));
                }
            }
        }
        let new = state.replace(remote, self.leader(), new)?;
        self.run_all(&Vec::from_iter(found.iter().filter_map(|it| it.1.correction(it.0, &new))))?;
        steps.extend(self.verify(&new, &found, true)?);
        Ok(steps)
    }

    fn run_all(&self, tasks: &[HostTask]) -> Checked<()> {
        let failed = run_tasks(&self.remote, tasks, TIMEOUT).into_iter();
        let problems = failed.map(|it| Finding::problem([&it.host], it.to_string(), REPEAT));
        Some(Vec::from_iter(problems)).filter(|it| !it.is_empty()).map_or(Ok(()), Err)
    }

    /// Warns of nodes that are left out. With `logs_in`, each node also logs in to the next one,
    /// which tests every key and every server.
    fn verify(&self, access: &AccessList, found: &Surveys, logs_in: bool) -> Checked<Vec<Step>> {
        let usable =
            access.nodes.iter().filter(|it| !it.1.identity.is_empty() && !it.1.is_suspended);
        let nodes: Vec<&String> =
            usable.map(|it| it.0).filter(|it| found.contains_key(*it)).collect();
        let pairs = nodes.iter().zip(nodes.iter().cycle().skip(1));
        let pairs: Vec<_> = pairs.filter(|it| logs_in && self.is_plain && it.0 != it.1).collect();
        let failed = in_parallel(&pairs, |(from, to)| {
            let options = "-o BatchMode=yes -o ConnectTimeout=10 -o IdentitiesOnly=yes";
            let line = format!(
                "ssh {options} -i {IDENTITY} -- {} true || exit 1",
                shell_quote(self.remote.destination(to))
            );
            let why = self.remote.run_idempotent(from, &line, TIMEOUT).err()?;
            let what = format!("{from} cannot log in there with {IDENTITY}: {}", why.cause());
            let remedy = "its sshd must accept root with a key, and read \
                          /root/.ssh/authorized_keys: see PermitRootLogin and AuthorizedKeysFile";
            Some(Finding::problem([to], what, remedy))
        });
        let mut findings: Vec<Finding> = failed.into_iter().flatten().collect();
        // A node without an access list keeps the line that it has.
        let has_old_line = |node: &String| {
            access.nodes.get(node).is_some_and(|it| it.identity.is_empty() && !it.is_suspended)
                && found.get(node).is_some_and(|it| it.is_used() && it.addresses().is_empty())
        };
        let is_left_out = |node: &&String| {
            access.nodes.contains_key(*node) && !nodes.contains(node) && !has_old_line(node)
        };
        let left_out: Vec<&String> = self.nodes.iter().filter(is_left_out).collect();
        let what = "it has not exchanged its ssh keys with the other nodes";
        findings.extend((!left_out.is_empty()).then(|| Finding::problem(left_out, what, REPEAT)));
        if self.is_requested && !findings.is_empty() {
            return Err(findings);
        }
        Ok(findings.into_iter().map(|it| Step::Warn(it.into_warning())).collect())
    }
}

/// Members that can have a key of their own, and need a new one. A dropped host may know that of a
/// suspended node, and an earlier one that a backup has brought back.
fn lacking_keys(state: &State, found: &Surveys) -> Vec<String> {
    let lacks_key = |(node, it): &(&String, &Survey)| {
        let key = it.output.key("identity");
        let listed = state.list.nodes.get(*node).filter(|it| !it.identity.is_empty());
        let is_old = listed.is_some_and(|it| it.is_suspended || it.identity != key)
            || state.list.has_revoked(&key);
        let is_able = !it.addresses().is_empty() && !it.output.key("server").is_empty();
        state.is_quorate && state.members.contains(*node) && is_able && (key.is_empty() || is_old)
    };
    found.iter().filter(lacks_key).map(|(node, _)| node.clone()).collect()
}

/// The list in which members without their listed key count as other machines.
fn with_lost_keys(state: &State, found: &Surveys) -> AccessList {
    let mut list = state.list.clone();
    for (node, entry) in state.list.nodes.iter().filter(|it| state.members.contains(it.0)) {
        let is_lost = found.get(node).is_some_and(|it| it.output.key("identity") != entry.identity);
        if is_lost && !entry.identity.is_empty() && !entry.is_suspended {
            list.drop_host(node, BTreeSet::new());
        }
    }
    list
}

/// The list with the present keys of the members. Before a lock-out, the other nodes are
/// suspended.
fn updated(state: &State, found: &Surveys, revokes: bool) -> AccessList {
    let (mut list, is_pending) = (state.list.clone(), revokes || !state.list.pending().is_empty());
    for (node, entry) in list.nodes.iter_mut().filter(|_| state.is_quorate) {
        // The personal line is all that is known of a node that is away.
        let lines = found.values().filter_map(|it| it.authorized.get(node));
        let is_dropped =
            |mark: &String| list.dropped.get(node).is_some_and(|it| it.marks.contains(mark));
        if entry.identity.is_empty() {
            entry.marks.extend(lines.map(|it| ssh::mark(&it.key)).filter(|it| !is_dropped(it)));
        }
        if !state.members.contains(node) {
            entry.is_suspended |= is_pending;
        } else if let Some(host) = found.get(node) {
            let (from, server, marks) = (host.addresses(), host.output.key("server"), host.marks());
            // Names may fail to resolve for a moment.
            if from.is_empty() && !entry.identity.is_empty() {
                continue;
            }
            let identity =
                if from.is_empty() { String::new() } else { host.output.key("identity") };
            if let Some(old) = list.dropped.get_mut(node).filter(|it| !it.is_pending) {
                // The same host is a node again.
                if old.marks.contains(&ssh::mark(&server)) {
                    old.marks.retain(|it| !marks.contains(it));
                }
                if old.marks.is_empty() {
                    list.dropped.remove(node);
                }
            }
            *entry = Entry { identity, from, server, marks, is_suspended: false };
        }
    }
    list
}

impl From<Exchange> for Step {
    fn from(exchange: Exchange) -> Self {
        Self::later(move |_| exchange.plan())
    }
}

impl Session<'_, '_, '_> {
    /// Plans the exchange between `nodes`. Operators with their own command for `ssh` also manage
    /// their own keys.
    pub(in crate::cluster) fn exchange_keys(
        &self,
        remote: &Remote,
        nodes: &[String],
        conf: &confdb::Configuration,
    ) -> Exchange {
        let is_plain = self.options.ssh.trim_end_matches(KEEP_HOST_KEYS).trim_end() == DEFAULT_SSH;
        let mut nodes = nodes.to_vec();
        nodes.sort();
        nodes.dedup();
        let peers = nodes.iter().map(|it| remote.destination(it).to_owned());
        let peers = peers.chain(AccessList::of(conf).witness).collect();
        let remote = remote.clone();
        let (is_wanted, is_requested, revokes) = (is_plain, false, false);
        Exchange { remote, nodes, peers, is_wanted, is_plain, is_requested, revokes }
    }

    /// `cluster key ssh`.
    pub(in crate::cluster) fn exchange_all_keys(&mut self, options: StepOptions) -> Status {
        let (_, conf) = self.local_host(&[])?;
        let nodes = node_names(&conf);
        let cluster = RealCluster::new(self.remote(&nodes).with_addresses(&conf.cluster.nodes));
        let outputs = live::query(&cluster, &nodes, &ssh::script("read", &[""; 0]))?;
        let has_no_server =
            |it: &(&String, String)| ssh::Output(it.1.clone()).key("server").is_empty();
        if let Some((node, _)) = nodes.iter().zip(outputs).find(has_no_server) {
            let what = "it has no host key in /etc/ssh";
            return Err(Finding::problem([node], what, "install the server of OpenSSH").into());
        }
        let exchange = self.exchange_keys(&cluster.remote, &nodes, &conf);
        let steps = vec![Exchange { is_wanted: true, is_requested: true, ..exchange }.into()];
        let result = format!("{} have the ssh keys of each other", list(&nodes));
        let plan = Plan { steps, result, recovery: AGAIN.to_owned(), ..Plan::default() };
        self.carry_out(&cluster, options, plan)
    }
}
