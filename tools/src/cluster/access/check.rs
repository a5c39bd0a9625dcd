//! The part of `cluster check` that finds out who can still get in: with the key of the ring, with
//! `ssh`, and at the witness. It compares each host with the access list.

use std::collections::{BTreeMap, BTreeSet};

use confdb::Configuration;
use text::operand;

use super::ssh::{APPLIED, Output, Survey};
use super::witness::{Witness, clients};
use super::{AccessList, State, ring};
use crate::cluster::command::Step;
use crate::cluster::finding::{Finding, list};
use crate::cluster::host_report::Host;
use crate::cluster::remote::Remote;

const REVOKE: &str = "cluster key revoke";
const EXCHANGE: &str = "cluster key ssh";

/// Checks the `hosts`, which have replied. The nodes in `silent` have not. The witness is checked
/// only with `is_complete`.
pub(in crate::cluster) fn findings(
    remote: &Remote,
    hosts: &[Host],
    silent: &[String],
    conf: &Configuration,
    is_complete: bool,
) -> Vec<Finding> {
    if conf.tree.original().is_some() {
        return Vec::new();
    }
    // A node that was away has an old list.
    let states =
        hosts.iter().filter_map(|it| Some(State::new(&it.conf()?, it.report.daemon.as_ref())));
    let states = states.filter(|it| it.list.cluster == conf.cluster.name);
    let state = states.max_by_key(|it| (it.is_quorate, it.list.version));
    let names: Vec<String> = hosts.iter().map(|it| it.name.clone()).collect();
    let found = Survey::all(remote, &names, &[]);
    let state = state.unwrap_or_else(|| State::new(conf, None)).completed_by(&found);
    let (access, mut findings) = (&state.list, Vec::new());
    let pending = access.pending();
    if !pending.is_empty() {
        let what =
            "its old host is not locked out: it may still have the credentials of the cluster";
        findings.push(Finding::problem(pending, what, REVOKE));
    }
    let exposed = ring::with_revoked_key(hosts, &state);
    if !exposed.is_empty() {
        let what = "it accepts a revoked key of the ring, which a former host may have";
        findings.push(Finding::problem(exposed, what, REVOKE));
    }
    let unknown = names.iter().filter(|it| !found.contains_key(*it)).chain(silent);
    let (unknown, dropped) = (Vec::from_iter(unknown), Vec::from_iter(access.dropped.keys()));
    if !unknown.is_empty() && !dropped.is_empty() {
        let what = format!("it is unknown whether the old host of {} can log in", list(&dropped));
        findings.push(Finding::problem(unknown, what, "check again when ssh reaches it"));
    }
    for (host, survey) in &found {
        if survey.has_lost_list() {
            let what = format!("{APPLIED} is missing or damaged, so old keys could return");
            findings.push(Finding::problem([host], what, EXCHANGE));
        }
        findings.extend(stale_lines(host, survey, access));
        findings.extend(own_lines(host, &survey.output, access));
    }
    findings.extend(outdated(&state, &found));
    if let Some(witness) = Witness::of(remote, access).filter(|_| is_complete) {
        findings.extend(at_witness(&witness, &state, &found));
    }
    findings
}

/// Lines of the cluster that let in a host which the list does not have.
fn stale_lines(host: &str, survey: &Survey, access: &AccessList) -> Option<Finding> {
    let wanted = survey.wanted_keys(access);
    let stale = survey.authorized.iter().filter(|(node, line)| {
        let is_suspended = access.nodes.get(*node).is_some_and(|it| it.is_suspended);
        wanted.get(*node).is_none_or(|it| it.key != line.key || is_suspended && it != *line)
    });
    let nodes: Vec<&String> = stale.map(|(node, _)| node).collect();
    let what = format!("an old key of {} can still log in there as root", list(&nodes));
    (!nodes.is_empty()).then(|| Finding::problem([host], what, EXCHANGE))
}

/// The administrator's lines that accept a key of a dropped host.
fn own_lines(host: &str, output: &Output, access: &AccessList) -> Vec<Finding> {
    let finding = |(node, dropped): (&String, &super::Dropped)| {
        let lines = output.lines(&dropped.marks);
        let what = format!("the old host of {node} can still log in there: {}", lines.join(", "));
        let remedy = "delete the line with that number; if other hosts share the key, replace it";
        (!lines.is_empty()).then(|| Finding::warning([host], what, remedy))
    };
    access.dropped.iter().filter_map(finding).collect()
}

/// The step that names those lines on all members, for a command that ends without a check.
pub(in crate::cluster) fn warn_of_own_lines(remote: &Remote, here: &str) -> Step {
    let (remote, here) = (remote.clone(), here.to_owned());
    Step::later(move |_| {
        let state = State::of(&remote, &here)?;
        let found = Survey::all(&remote, &Vec::from_iter(state.members), &[]);
        let lines = found.iter().flat_map(|(host, it)| own_lines(host, &it.output, &state.list));
        Ok(lines.map(Step::Warn).collect())
    })
}

/// Members whose access uses root's personal key, or is suspended.
fn outdated(state: &State, found: &BTreeMap<String, Survey>) -> Vec<Finding> {
    let members = || state.list.nodes.iter().filter(|(node, _)| state.members.contains(*node));
    let has_line = |node: &String| found.values().any(|it| it.authorized.contains_key(node));
    let personal = members().filter(|(node, it)| it.identity.is_empty() && has_line(node));
    let suspended = members().filter(|(_, it)| it.is_suspended);
    [
        (Vec::from_iter(personal), "it logs in to the other nodes with root's personal key"),
        (Vec::from_iter(suspended), "its ssh key is suspended, because it has missed a lock-out"),
    ]
    .into_iter()
    .filter(|(nodes, _)| !nodes.is_empty())
    .map(|(nodes, what)| Finding::warning(nodes.iter().map(|it| it.0), what, EXCHANGE))
    .collect()
}

fn at_witness(witness: &Witness, state: &State, found: &BTreeMap<String, Survey>) -> Vec<Finding> {
    let (host, access) = (&witness.host, &state.list);
    let status = match witness.status() {
        Ok(status) => status,
        Err(why) => {
            let what = format!("it is unknown which hosts get its vote: {}", why.cause());
            let remedy = format!("on a node that can log in to it: {EXCHANGE}");
            return vec![Finding::warning([host], what, remedy)];
        }
    };
    let mut findings = own_lines(host, &status, access);
    // A node that is away is no stranger, and a member reports at least itself and this side.
    let away: BTreeSet<&u32> = state.all_ids.difference(&state.ids).collect();
    let is_apart =
        |members: &BTreeSet<u32>| !members.is_empty() && !members.is_superset(&state.ids);
    for client in clients(&status) {
        if !away.contains(&client.id)
            && (!state.ids.contains(&client.id) || is_apart(&client.members))
        {
            let what =
                format!("{} is its client as node {}, and no member", client.address, client.id);
            findings.push(Finding::problem([host], what, REVOKE));
        }
    }
    if status.all("written").next().is_some() && !witness.has_applied(&status, access) {
        findings.push(Finding::problem(
            [host],
            "it accepts other ssh keys than the nodes have",
            EXCHANGE,
        ));
    }
    let is_revoked = |it: &Survey| status.all("revoked").any(|old| Some(old) == it.certificate());
    let valid = found.iter().find(|(node, it)| state.members.contains(*node) && !is_revoked(it));
    for (node, _) in
        found.iter().filter(|(node, it)| state.members.contains(*node) && is_revoked(it))
    {
        let replace = |(other, _)| format!("on {other}: cluster replace {}", operand(node));
        let remedy = valid.map_or_else(|| REVOKE.to_owned(), replace);
        findings.push(Finding::problem(
            [node],
            "its certificate for the witness is revoked",
            remedy,
        ));
    }
    let is_strict = status.0.contains("Required (client certificate required)");
    if !is_strict && !access.dropped.is_empty() {
        let what = "it also votes for hosts without a certificate, if they turn off TLS";
        let remedy = "set COROSYNC_QNETD_OPTIONS=\"-s req\" in /etc/default/corosync-qnetd";
        findings.push(Finding::warning([host], what, remedy));
    }
    findings
}
