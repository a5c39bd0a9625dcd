//! Locks out the hosts that the access list names as dropped: first `ssh`, then the key of the
//! ring, then the certificate for the witness. The entry stays pending until all three are done, so
//! any later lock-out completes an interrupted one.

use std::collections::BTreeSet;

use confdb::cluster::ring::Key;
use confdb::{Configuration, Handle};
use text::secrets::{is_command_line, of_attribute};

use super::ssh::{self, Survey};
use super::witness::{self, Witness};
use super::{AccessList, State, inventory, ring};
use crate::cluster::backend::RealCluster;
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::elements::{descendants, value};
use crate::cluster::finding::{Finding, list};
use crate::cluster::flags::StepOptions;
use crate::cluster::host_report::Host;
use crate::cluster::key::{agreed, locked_out};
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::Remote;
use crate::cluster::witness::record::Voters;
use crate::cluster::witness::store;
use crate::cluster::{AGAIN, DEFAULT_SSH, Session, node_names};

/// Adds the record that the present host of `node` is dropped to the `steps` of a change. The
/// record is part of their new version, or else precedes them. `marks` are keys of the host.
pub(in crate::cluster) fn record(
    steps: &mut Vec<Step>,
    here: &Host,
    node: &str,
    mut marks: BTreeSet<String>,
) -> Checked<()> {
    let (remote, own) = (Remote::local(&here.name), here.name.clone());
    // A personal line has root's own key of the host.
    let line = Survey::of(&remote, &own, &[]).ok().and_then(|mut it| it.authorized.remove(node));
    let entry = here.conf().and_then(|conf| AccessList::of(&conf).nodes.remove(node));
    marks.extend(entry.unwrap_or_default().all_marks());
    marks.extend(line.map(|it| ssh::mark(&it.key)));
    for step in steps.iter_mut().rev() {
        if let Step::Activate(editor) = step {
            return Ok(AccessList::drop_in(editor, node, marks)?);
        }
    }
    let (purpose, node) =
        (format!("record that the old host of {node} is dropped"), node.to_owned());
    let step = Step::call(purpose, move || change(&remote, &own, |it| it.drop_host(&node, marks)));
    // Without quorum, the new host has to join first.
    steps.insert(if here.is_quorate() { 0 } else { steps.len() }, step);
    Ok(())
}

/// The step that disconnects the old host of `node` from the witness, before the nodes change. The
/// witness stops voting while its clients disagree about the nodes.
pub(in crate::cluster) fn evict(remote: &Remote, here: &Host, node: &str) -> Step {
    let id = here.conf().and_then(|conf| Some(conf.cluster.node(node)?.id.get()));
    let (remote, here) = (remote.clone(), here.name.clone());
    Step::later(move |_| {
        let state = State::of(&remote, &here)?;
        // The lock-out reports a witness that does not reply.
        let is_connected = |witness: &Witness| {
            witness
                .status()
                .is_ok_and(|it| witness::clients(&it).iter().any(|it| Some(it.id) == id))
        };
        let witness = Witness::of(&remote, &state.list).filter(is_connected);
        Ok(Vec::from_iter(witness.and_then(|it| renewal(it, &remote, &here, state))))
    })
}

/// The step that replaces the certificate for the witness, unless the cluster uses none.
fn renewal(witness: Witness, remote: &Remote, here: &str, state: State) -> Option<Step> {
    let has_tls = Survey::of(remote, here, &[]).map_or(true, |it| it.certificate().is_some());
    let purpose = format!("{}: replace the certificate of the cluster", witness.host);
    let renew = move || {
        witness.renew(&Vec::from_iter(state.members), &state.ids)?;
        Ok(Vec::new())
    };
    has_tls.then(|| Step::call(purpose, renew))
}

/// The step that records that the hosts of these nodes have no valid credentials any more.
pub(in crate::cluster) fn complete(here: &str, nodes: Vec<String>) -> Step {
    let (remote, here) = (Remote::local(here), here.to_owned());
    Step::call(format!("record that {} cannot get in any more", list(&nodes)), move || {
        change(&remote, &here, |list| {
            let done = list.dropped.iter_mut().filter(|(name, _)| nodes.contains(name));
            done.for_each(|(_, it)| it.is_pending = false);
        })
    })
}

pub(super) fn change(
    remote: &Remote,
    here: &str,
    edit: impl FnOnce(&mut AccessList),
) -> Checked<Vec<Step>> {
    let state = State::of(remote, here)?;
    let mut list = state.list.clone();
    edit(&mut list);
    state.replace(remote, here, list)?;
    Ok(Vec::new())
}

/// Whether a host is the one that the cluster has had under its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum Identity {
    /// It has a configuration of this cluster, and a key that the cluster has stored for the node.
    Same,
    /// It has such a configuration, and the cluster has stored no key.
    Assumed,
    Other,
}

impl Identity {
    pub(in crate::cluster) fn of(remote: &Remote, here: &Host, host: &Host) -> Self {
        let is_ours =
            |it: &Configuration| host.conf().is_some_and(|its| its.cluster.name == it.cluster.name);
        let Some(conf) = here.conf().filter(is_ours) else { return Self::Other };
        let Ok(own) = Survey::of(&Remote::local(&here.name), &here.name, &[]) else {
            return Self::Other;
        };
        let survey = || Survey::of(remote, &host.name, &[]).ok();
        Self::by_keys(&AccessList::of(&conf), &own, &host.name, survey)
    }

    /// Compares a host with the key in the list, or else with a personal line on `own`.
    pub(super) fn by_keys(
        list: &AccessList,
        own: &Survey,
        node: &str,
        host: impl FnOnce() -> Option<Survey>,
    ) -> Self {
        let listed = list.nodes.get(node).map(|it| &it.identity).filter(|it| !it.is_empty());
        let is_same = match (listed, own.authorized.get(node)) {
            (Some(key), _) => host().is_some_and(|it| it.output.key("identity") == *key),
            (None, Some(line)) => {
                host().is_some_and(|it| it.marks().contains(&ssh::mark(&line.key)))
            }
            (None, None) => return Self::Assumed,
        };
        if is_same { Self::Same } else { Self::Other }
    }
}

/// Whether nothing shows that a host is another one than the cluster has had under its name.
pub(in crate::cluster) fn is_same_host(remote: &Remote, here: &Host, host: &Host) -> bool {
    Identity::of(remote, here, host) != Identity::Other
}

/// The objection to `host` in the place of `node`, unless it is proven to be the old host, or that
/// one is known to run nothing. Its start would count as the proof that the old one has stopped.
pub(in crate::cluster) fn objection(
    remote: &Remote,
    here: &Host,
    host: &Host,
    node: &str,
) -> Option<Finding> {
    if here.members().iter().any(|member| member == node) {
        return None;
    }
    let identity =
        if host.name == node { Identity::of(remote, here, host) } else { Identity::Other };
    // The daemon gives an agreed key only to a host that it admits as a new one.
    let is_new = identity != Identity::Same || here.has_agreed_key();
    if is_new && !here.is_quorate() {
        let what = "this node has no quorum, so the old host may be in a quorate partition";
        let remedy = "run this on a quorate member. If it is the old host, copy the files that it \
                      lacks by hand; otherwise stop all other nodes, and run: cluster accept-loss";
        return Some(Finding::problem([node], what, remedy));
    }
    (identity != Identity::Same).then(|| unproven(remote, here, node)).flatten()
}

/// The objection of the daemon of a quorate member.
fn unproven(remote: &Remote, here: &Host, node: &str) -> Option<Finding> {
    let names = match RealCluster::new(remote.clone()).irreplaceable() {
        Ok(Some(names)) => names,
        Ok(None) => {
            let what = "the daemon here is of an older release, and cannot tell whether it runs";
            let is_new = here.conf().is_some_and(|it| it.cluster.node(node).is_none());
            return (!is_new).then(|| Finding::problem([node], what, "finish the upgrade first"));
        }
        Err(why) => return Some(why),
    };
    let lost = text::operand(names.iter().find(|name| name.eq_ignore_ascii_case(node))?);
    let remedy = format!(
        "make sure that it is off and that fenced runs here, then: cluster fence confirm {lost}"
    );
    Some(Finding::problem([node], "it is lost, and its old host may still run", remedy))
}

/// The warning that a host which is no member counts as the old one without a proof.
pub(in crate::cluster) fn assumption(remote: &Remote, here: &Host, host: &Host) -> Option<Step> {
    let is_assumed = !here.members().contains(&host.name)
        && Identity::of(remote, here, host) == Identity::Assumed;
    let what = "it counts as the old host, because no ssh key of that one is known";
    let remedy = "if it is another machine, lock the old one out: cluster key revoke";
    is_assumed.then(|| Step::Warn(Finding::warning([&host.name], what, remedy)))
}

/// Whether a new host that joins as a configured node takes the place of another host. Otherwise
/// an earlier attempt to add it was interrupted. `is_likely` decides if the list cannot.
pub(in crate::cluster) fn has_predecessor(
    conf: &Configuration,
    node: &str,
    is_likely: bool,
) -> bool {
    let list = AccessList::of(conf);
    list.nodes
        .get(node)
        .is_some_and(|it| *it != Default::default() || is_likely && !list.has_keys())
}

/// The step for hosts that were nodes before, and may have missed a lock-out. They get the present
/// lines before they get the key of the ring, and the present certificate.
pub(in crate::cluster) fn catch_up(remote: &Remote, here: &Host, hosts: &[Host]) -> Step {
    let former = hosts.iter().filter(|it| it.report.conf.is_some() || it.has_certificate());
    let names: Vec<String> = former.map(|it| it.name.clone()).collect();
    let (remote, own) = (remote.clone(), here.name.clone());
    let list = here.conf().map(|conf| AccessList::of(&conf)).unwrap_or_default();
    Step::later(move |_| {
        let found = Survey::all(&remote, &names, &[]);
        let here = (!found.is_empty()).then(|| Survey::of(&remote, &own, &[]).ok()).flatten();
        let mut tasks = Vec::new();
        for (name, host) in &found {
            tasks.extend(host.correction(name, &list).filter(|_| host.is_used()));
            let here = here.iter().filter(|_| list.witness.is_some());
            tasks.extend(here.flat_map(|here| witness::catch_up(name, host, &own, here)));
        }
        Ok(vec![Step::Tasks(tasks)])
    })
}

/// The step for the `hosts` of a new cluster. They would inherit the access list of a former one
/// with the same name, because its text has none yet.
pub(in crate::cluster) fn forget_former(remote: &Remote, name: &str, hosts: Vec<String>) -> Step {
    let (remote, name) = (remote.clone(), name.to_owned());
    Step::later(move |_| {
        let mut found = Survey::all(&remote, &hosts, &[]);
        found.retain(|_, it| it.applied.cluster == name);
        let line = format!("rm -f {}", ssh::APPLIED);
        Ok(vec![Step::run(&Vec::from_iter(found.into_keys()), &line)])
    })
}

/// The warning that a new cluster with these `nodes` takes over the credentials of a former one.
pub(in crate::cluster) fn left_behind<'h>(
    hosts: impl Iterator<Item = &'h Host>,
    nodes: &[String],
) -> Option<Step> {
    let mut former = BTreeSet::new();
    for conf in hosts.filter_map(Host::conf) {
        former.extend(node_names(&conf).into_iter().filter(|it| !nodes.contains(it)));
        former.extend(AccessList::of(&conf).pending());
    }
    let what = "it was a node of the former cluster, and may have the credentials of the new one";
    let remedy = "on a node of the new one: cluster key revoke";
    (!former.is_empty()).then(|| Step::Warn(Finding::warning(&former, what, remedy)))
}

/// A lock-out by this host, which is a member.
struct LockOut {
    remote: Remote,
    here: String,
    /// The command that changes the key of the ring, if the configuration has one.
    rotation: Option<String>,
    /// The configured nodes, if their daemons change the key by themselves.
    agreeing: Option<Vec<String>>,
    /// Names of the passwords of fence devices, and of the other ones in the configuration.
    passwords: [Vec<String>; 2],
}

impl LockOut {
    /// The steps for the former hosts of `nodes`.
    fn steps(self, state: State, nodes: Vec<String>) -> Vec<Step> {
        let Self { remote, here, rotation, agreeing, passwords } = self;
        let mut steps = Vec::new();
        if let Some(line) = rotation {
            steps.push(ring::revoke(&remote, &here, Vec::from_iter(state.members.iter().cloned())));
            steps.push(Step::run(std::slice::from_ref(&here), &line));
            let is_away = |it: &&String| !state.members.contains(*it) && !nodes.contains(it);
            let away = state.list.nodes.keys().filter(is_away);
            steps.extend(away.map(|it| Step::Warn(locked_out(it, true))));
        } else if let Some(mut away) = agreeing {
            away.retain(|it| !state.is_quorate && !state.members.contains(it));
            steps.push(agreed::await_change(&remote, &here, &away));
        } else {
            let what = "its old host can still join the ring, because the cluster has no key";
            steps.push(Step::Warn(Finding::warning(&nodes, what, "cluster key revoke")));
        }
        let kinds = [("fence passwords", "devices"), ("passwords", "servers")];
        for ((kind, place), names) in kinds.into_iter().zip(passwords) {
            if !names.is_empty() && !nodes.is_empty() {
                let what = format!("its old host still knows these {kind}: {}", names.join(", "));
                let remedy =
                    format!("erase its disk, or change them in the {place} and in cluster.conf");
                steps.push(Step::Warn(Finding::warning(&nodes, what, remedy)));
            }
        }
        if !nodes.is_empty() {
            steps.extend(inventory::unchanged(&remote, &here, &nodes).into_iter().map(Step::Warn));
        }
        let witness = Witness::of(&remote, &state.list);
        steps.extend(witness.and_then(|it| renewal(it, &remote, &here, state)));
        steps.extend((!nodes.is_empty()).then(|| complete(&here, nodes)));
        steps
    }
}

impl Session<'_, '_, '_> {
    /// The command that changes the key of the ring, or creates the first one.
    fn rotation(&self) -> String {
        self.nested("cluster key rotate --force")
    }

    /// A command that reaches the other hosts in the same way as this one.
    pub(in crate::cluster) fn nested(&self, command: &str) -> String {
        let (ssh, sudo) = (&self.options.ssh, if self.options.sudo { " --sudo" } else { "" });
        let ssh = (ssh != DEFAULT_SSH).then(|| format!(" --ssh {}", shell_quote(ssh)));
        format!("{command}{}{sudo}", ssh.unwrap_or_default())
    }

    fn plan_lock_out(&self, remote: &Remote, here: &Host, conf: &Configuration) -> LockOut {
        LockOut {
            remote: remote.clone(),
            here: here.name.clone(),
            rotation: (!matches!(conf.cluster.ring.key, Key::Name(_))).then(|| self.rotation()),
            agreeing: here.has_agreed_key().then(|| node_names(conf)),
            passwords: [true, false].map(|of_fencing| passwords(conf, of_fencing)),
        }
    }

    /// The step that ends every change of the nodes, after the exchange of the `ssh` keys: it locks
    /// out all pending hosts. `dropped` are those of this change, which a dry run has not recorded.
    /// Then it waits until the record of the witness lists only the members.
    pub(in crate::cluster) fn lock_out(
        &self,
        remote: &Remote,
        here: &Host,
        conf: &Configuration,
        mut dropped: Vec<String>,
    ) -> Step {
        let lock_out = self.plan_lock_out(remote, here, conf);
        let (planned_at, address) = (u64::from(conf.cluster.config_version), store::address(conf));
        Step::later(move |_| {
            let state = State::of(&lock_out.remote, &lock_out.here)?;
            // An earlier step of the same command may have locked them out.
            dropped.retain(|_| state.list.version == planned_at);
            dropped.extend(state.list.pending());
            dropped.sort();
            dropped.dedup();
            let (remote, members) =
                (lock_out.remote.clone(), state.members.iter().cloned().collect());
            // Too few members make no claim.
            let voters = address.filter(|_| state.is_quorate).map(|address| Voters {
                remote,
                members,
                address,
            });
            let steps =
                if dropped.is_empty() { Vec::new() } else { lock_out.steps(state, dropped) };
            Ok(steps.into_iter().chain(voters.map(Voters::await_record)).collect())
        })
    }

    /// `cluster key revoke`.
    pub(in crate::cluster) fn revoke(&mut self, force: bool, options: StepOptions) -> Status {
        let (here, (_, conf)) = (self.draft(force)?.here, self.local_host(&[])?);
        let nodes = node_names(&conf);
        let cluster = RealCluster::new(self.remote(&nodes));
        let away = nodes.iter().filter(|it| !force && !here.members().contains(it));
        let mut lock_out = self.plan_lock_out(&cluster.remote, &here, &conf);
        // Without a key, any host could still join.
        lock_out.rotation = Some(self.rotation());
        let steps = vec![
            self.exchange_keys(&cluster.remote, &nodes, &conf).only_if_used().revoking().into(),
            Step::later(move |_| {
                let state = State::of(&lock_out.remote, &lock_out.here)?;
                let pending = state.list.pending();
                Ok(lock_out.steps(state, pending))
            }),
        ];
        let plan = Plan {
            steps,
            findings: away.map(|it| locked_out(it, false)).collect(),
            result: format!("only {} have the credentials of the cluster", list(&here.members())),
            recovery: AGAIN.to_owned(),
            ..Plan::default()
        };
        self.carry_out(&cluster, options, plan)
    }
}

/// Names the passwords of the fence devices, or those of resources and alerts.
pub(super) fn passwords(conf: &Configuration, of_fencing: bool) -> Vec<String> {
    let tree = &conf.tree;
    let is_device = |object: &Handle| ["fencedevice", "device"].contains(&tree.name(*object));
    let mut passwords: Vec<String> = descendants(tree, Handle::ROOT)
        .into_iter()
        .filter(|object| is_device(object) == of_fencing)
        .flat_map(|object| {
            let name = Some(value(tree, object, "name")).filter(|it| !it.is_empty());
            let name = name.unwrap_or_else(|| format!("<{}>", tree.name(object)));
            // The key of the ring changes.
            let is_kept = move |key: &str| of_fencing || key != "key";
            let keys = tree.keys(object).iter().filter(move |key| is_kept(&key.name));
            keys.filter_map(move |key| {
                let text = key.value.to_string();
                let any = if is_command_line(&key.name, &text) { "any in " } else { "" };
                let secrets = of_attribute(tree.name(object), &key.name, &text);
                (!secrets.is_empty()).then(|| format!("{any}{} of {name}", key.name))
            })
        })
        .collect();
    passwords.sort();
    passwords.dedup();
    passwords
}
