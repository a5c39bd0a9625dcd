//! Starts a cluster and waits until it is quorate. `corosync-quorumtool` of Debian observes it, not
//! an interface of one of the daemons.

use std::time::Instant;

use super::engine::{Engine, Transport};
use super::place::{Condition, Hosts};
use super::report::Report;

/// A library of the project on a host, and the path where a package installs it.
const OURS: &str = "/run/lib/libcmap.so.4";
const INSTALLED: &str = "/usr/lib/x86_64-linux-gnu/libcmap.so.4";

/// Starts the daemons of these hosts and waits until they are quorate together.
///
/// # Errors
/// A timeout.
pub fn form(place: &mut Hosts, report: &mut Report<'_>, hosts: &[usize]) -> Result<(), String> {
    if place.setup().package {
        let ran = place.machines[0].run(&format!("cmp {OURS} $(readlink -f {INSTALLED})"))?;
        report.check("our libraries are the installed ones", ran.fine(), &ran.output);
    }
    // With multicast, Corosync 3.1.7 has stopped answering when a third node started during the
    // merge of two. Times are compared with knet, where all nodes start together.
    let setup = place.setup();
    let one_by_one = setup.engine == Engine::Corosync && setup.transport == Transport::Udp;
    let before = Instant::now();
    for (index, &host) in hosts.iter().enumerate() {
        place.engine(host)?;
        if one_by_one {
            let started = &hosts[..=index];
            members(place, started, started, None)?;
        }
    }
    let formed = members(place, hosts, hosts, Some(true))?;
    report.took("daemons start: all are quorate", before, formed)
}

/// Waits until `hosts` report exactly `nodes` as members, and the quorum state if it is given.
///
/// # Errors
/// A timeout.
pub fn members(
    place: &Hosts,
    hosts: &[usize],
    nodes: &[usize],
    quorate: Option<bool>,
) -> Result<Instant, String> {
    let what = format!("{nodes:?} are members on {hosts:?}, quorate: {quorate:?}");
    place.until(&what, |place| {
        for &host in hosts {
            let ran = place.machines[host].run("corosync-quorumtool -s")?;
            let counted = value(&ran.stdout, "Nodes:") == Some(&nodes.len().to_string());
            let yes = value(&ran.stdout, "Quorate:") == Some("Yes");
            if !(counted && quorate.is_none_or(|wanted| wanted == yes)) {
                return Ok(Condition::NotYet(ran.output));
            }
        }
        Ok(Condition::Met)
    })
}

/// The rest of the line that starts with `word`.
#[must_use]
pub fn value<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(word)).map(str::trim)
}
