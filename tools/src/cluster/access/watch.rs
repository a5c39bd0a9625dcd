//! `cluster key watch`, the program of `cluster-access.service`: keeps the `ssh` lines of this node
//! as the access list requires.
//!
//! A member of the quorate cluster has the list in its configuration. A node that has missed a
//! change of the key cannot join, so a node without quorum reads the lists of the others over
//! `ssh`, and uses the newest one. So does a node that has lost its own copy: without that, it
//! cannot tell whether its configuration has an old list.

use std::fs;
use std::io::{self, Write};
use std::net::{IpAddr, UdpSocket};
use std::time::{Duration, Instant};

use super::ssh::{APPLIED, Survey, TIMEOUT};
use super::{AccessList, State};
use crate::cluster::execute::run_tasks;
use crate::cluster::remote::{Remote, hostname, in_parallel};
use crate::loader::Environment;

/// Interval at which the time of the configuration file is compared.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time between two rounds while that file stays the same. The backoff starts at
/// [`POLL_INTERVAL`].
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Runs until the host has no `cluster.conf`. `remote` connects to the other nodes.
pub(in crate::cluster) fn run(remote: &Remote, log: &mut dyn Write) -> io::Result<u8> {
    let environment = Environment::from_env();
    let changed = || fs::metadata(environment.file()).and_then(|it| it.modified()).ok();
    let (mut seen, mut due, mut backoff) = (None, Instant::now(), POLL_INTERVAL);
    while let Some(time) = changed() {
        if seen.replace(time) != Some(time) {
            (due, backoff) = (Instant::now(), POLL_INTERVAL);
        }
        if due <= Instant::now() {
            backoff = match round(remote, log)? {
                true => MAX_BACKOFF,
                false => MAX_BACKOFF.min(backoff * 2),
            };
            due = Instant::now() + backoff;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
    Ok(0)
}

/// Corrects the lines. Returns whether they are certain to be right.
fn round(remote: &Remote, log: &mut dyn Write) -> io::Result<bool> {
    let (here, remote) = (hostname(), remote.clone().with_own(&hostname()));
    let Ok(survey) = Survey::of(&remote, &here, &[]) else { return Ok(false) };
    let state = State::local().filter(|it| !it.is_local);
    let Some(State { list, is_quorate, members, .. }) = state else { return Ok(false) };
    let needs_copies = !is_quorate && survey.is_used() || survey.has_lost_list();
    let is_source = |node: &&String| needs_copies && (!is_quorate || members.contains(*node));
    let nodes = Vec::from_iter(list.nodes.keys().filter(is_source).cloned());
    let read = |node: &String| remote.run(node, &format!("cat {APPLIED}"), &[], TIMEOUT).ok();
    let copies = in_parallel(&nodes, read).into_iter().flatten();
    let copies = copies.filter_map(|json| serde_json::from_slice::<AccessList>(&json).ok());
    let Some(list) = newest(list, &survey, copies.collect()) else {
        writeln!(log, "<4>{APPLIED} is missing or damaged, and no other node has sent its copy")?;
        return Ok(false);
    };
    // `known_hosts` alone is no reason: the administrator may be removing a changed host key.
    let Some(task) = survey.correction(&here, &list).filter(|_| !survey.has_applied(&list)) else {
        return Ok(is_quorate);
    };
    match run_tasks(&remote, &[task], TIMEOUT).first() {
        None => writeln!(log, "applied the access list of version {}", list.version)?,
        Some(failed) => writeln!(log, "<4>{failed}")?,
    }
    // The next round finds out whether the list has changed in the meantime.
    Ok(false)
}

/// The list to apply, given that of the configuration and the copies of other nodes. `None` if
/// the host would accept another key, and no copy shows that this key was never revoked.
pub(super) fn newest(
    list: AccessList,
    host: &Survey,
    mut copies: Vec<AccessList>,
) -> Option<AccessList> {
    copies.push(host.applied.clone());
    copies.retain(|it| it.cluster == list.cluster);
    let is_accepted = |(node, line)| host.authorized.get(&node) == Some(&line);
    let is_harmless = || list.has_keys() && host.wanted_keys(&list).into_iter().all(is_accepted);
    if host.has_lost_list() && copies.is_empty() && !is_harmless() {
        return None;
    }
    // A text that is behind lacks the nodes that were added since, and must not drop them.
    let later = copies.iter().filter(|it| it.version > list.version && it.serial >= list.serial);
    let later = later.max_by_key(|it| (it.serial, it.version));
    Some(later.cloned().unwrap_or(list).following(&copies))
}

/// The source addresses of connections from this host to `peers`. Nothing is sent.
pub(in crate::cluster) fn source_addresses(peers: &[String]) -> Vec<IpAddr> {
    let source = |peer: IpAddr| {
        let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        socket.connect((peer, 22)).and_then(|()| socket.local_addr()).ok().map(|it| it.ip())
    };
    let peers = peers.iter().flat_map(|peer| client::names::addresses(peer));
    let mut found: Vec<IpAddr> = peers.filter_map(source).filter(|it| !it.is_loopback()).collect();
    found.sort();
    found.dedup();
    found
}
