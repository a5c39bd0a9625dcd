//! `cluster key watch`, the program of `cluster-access.service`: keeps the `ssh` lines of this node
//! as the access list requires.
//!
//! A member of the quorate cluster has the list in its configuration. A node that has missed a
//! change of the key cannot join, so a node without quorum reads the lists of the others over
//! `ssh`, and uses the newest one. So does a node that has lost its own copy: without that, it
//! cannot tell whether its configuration has an old list.
//!
//! If another tool drops a node, the first member also locks its host out, as `cluster` would have.

use std::fs;
use std::io::{self, Write};
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use confdb::Configuration;
use confdb::load::configuration;

use super::ssh::{APPLIED, Survey, TIMEOUT};
use super::{AccessList, DROPPED, State};
use crate::cluster::elements::{find, value};
use crate::cluster::execute::run_tasks;
use crate::cluster::inspect::daemon::clusterd;
use crate::cluster::plan::join::key_and_witness;
use crate::cluster::remote::{Remote, hostname, in_parallel};
use crate::cluster::{CONF, node_names};
use crate::loader::Environment;

/// Interval at which the time of the configuration file is compared.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time between two rounds while that file stays the same. The backoff starts at
/// [`POLL_INTERVAL`].
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Timeout of a lock-out in seconds.
const REVOCATION_TIMEOUT: u32 = 900;

/// Runs until the host has no `cluster.conf`. `remote` connects to the other nodes, and so does the
/// command `revocation`.
pub(in crate::cluster) fn run(
    remote: &Remote,
    revocation: &str,
    log: &mut dyn Write,
) -> io::Result<u8> {
    let mut revoked_at = None;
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
            // Each attempt activates versions, so a failed one waits for a change by somebody else.
            if revoked_at != Some(time) && revoke(revocation, log)? {
                revoked_at = changed();
            }
            due = Instant::now() + backoff;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
    Ok(0)
}

/// Locks out the hosts that another tool has dropped. Returns whether that was due.
fn revoke(revocation: &str, log: &mut dyn Write) -> io::Result<bool> {
    let environment = Environment::from_env();
    let Some((daemon, Some(text))) = clusterd(&environment.socket) else { return Ok(false) };
    let conf = configuration(CONF, &text).ok().filter(|_| daemon.has_exposed_key);
    let Some(conf) = conf.filter(|it| has_own_key(it, &environment)) else { return Ok(false) };
    let nodes = node_names(&conf);
    let remote = Remote::new("false", false, &nodes);
    // A pending record belongs to a command that locks the host out itself.
    let is_pending = |it| value(&conf.tree, it, "pending") == "1";
    let is_due = nodes.iter().all(|node| daemon.members.contains(node))
        && !find(&conf.tree, DROPPED).into_iter().any(is_pending);
    let Some(here) = remote.own().filter(|own| is_due && nodes.first() == Some(own)) else {
        return Ok(false);
    };
    match remote.run(here, revocation, &[], REVOCATION_TIMEOUT) {
        Ok(_) => writeln!(log, "locked out the hosts that another tool has dropped")?,
        Err(why) => writeln!(log, "<4>cannot lock out the dropped hosts: {}", why.cause())?,
    }
    Ok(true)
}

/// Whether `cluster` manages the key file. Others may be distributed by a tool that would undo a
/// change.
fn has_own_key(conf: &Configuration, environment: &Environment) -> bool {
    let list = AccessList::of(conf);
    let usual = environment.file().with_file_name("key");
    environment.file_in_use() == environment.file()
        && key_and_witness(conf).0.is_some_and(|file| usual == Path::new(file))
        && (list.has_keys() || !list.revoked_keys.is_empty())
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
