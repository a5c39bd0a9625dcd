//! Starts one node with the same file on both engines, and compares votes, flags, timeouts, links,
//! ports and address families.

use std::collections::BTreeSet;
use std::time::Instant;

use confdb::load::corosync::differences;

use super::site::{POLL_INTERVAL, Site, let_pass};
use super::view::Observed;
use super::{Comparison, Engines, applies};
use crate::TIMEOUT;

/// Values that follow from the number of expected votes.
const VOTES: &[&str] =
    &["Expected votes", "Highest expected", "Quorum", "Quorate", "Flags", "status"];

/// Intended differences, and the values that they may change.
const EFFECTS: [(&str, &[&str]); 9] = [
    ("device-votes-expected", VOTES),
    ("expected-votes-tracking", VOTES),
    ("high-bit-on", &[]),
    ("large-quorum", VOTES),
    ("last-man-votes", &["Flags"]),
    ("low-expected-votes", VOTES),
    ("lowering-waits", VOTES),
    ("no-provider", &[]),
    ("two-node-of-more", VOTES),
];

/// Intended refusals, with a part of their error message.
const REFUSALS: [(&str, &str); 5] = [
    ("id-from-name", "this node has no nodeid"),
    ("unusable-values", "no node has a vote"),
    ("unusable-values", "is already the name of node"),
    ("unusable-values", "is the address of the node in line"),
    ("unsupported-section", "or stay with Corosync"),
];

/// One host for each engine, which is `node1` of the files.
#[derive(Debug)]
pub struct Bench<'e>([Site<'e>; 2]);

impl<'e> Bench<'e> {
    /// Creates the hosts.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn new(engines: &'e Engines) -> Result<Self, String> {
        let sites = Site::pair(engines, 1)?;
        for site in &sites {
            site.add_ipv6(0)?;
            site.write(0, "authkey", &[1; 256])?;
            site.write(0, "other.key", &[2; 128])?;
        }
        Ok(Self(sites))
    }

    /// Compares the engines on one file.
    pub fn compare(&mut self, file: &str) -> Comparison {
        let verdict = self.verdict(file).unwrap_or_else(Comparison::Different);
        self.0.iter_mut().for_each(|site| site.kill(0));
        match verdict {
            Comparison::Different(what) => Comparison::Different(format!("{what}{file}")),
            Comparison::Same
            | Comparison::NotRun(_)
            | Comparison::Intended(_)
            | Comparison::NotRepeated(_) => verdict,
        }
    }

    fn verdict(&mut self, file: &str) -> Result<Comparison, String> {
        let [corosync, clusterd] = &mut self.0;
        let Some(theirs) = observe(corosync, file)? else {
            return Ok(Comparison::NotRun(corosync.log(0, 2)));
        };
        let Some(ours) = observe(clusterd, file)? else {
            let log = clusterd.log(0, 5);
            let is_listed = |name: &str| differences::ALL.iter().any(|it| it.name == name);
            let refusal =
                REFUSALS.iter().find(|(name, text)| log.contains(text) && is_listed(name));
            let (name, _) = refusal.ok_or_else(|| format!("clusterd refuses the file:\n{log}"))?;
            return Ok(Comparison::Intended([*name].into()));
        };
        let mut differing = theirs.differing(&ours);
        // Without a second node, knet opens no socket, so there are no links to compare.
        let read = confdb::load::configuration("corosync.conf", file.as_bytes());
        let read = read.map_err(|problems| format!("{problems:?}"))?;
        if theirs.get("sockets").is_empty() && read.cluster.nodes.len() == 1 {
            differing.retain(|it| !["links", "sockets"].contains(it));
        }
        let mut intended = BTreeSet::new();
        if applies("tie-is-only-kept", file.as_bytes()) && theirs.wins_tie_unlike(&ours) {
            differing.retain(|it| !["Flags", "Quorate", "Quorum", "status"].contains(it));
            intended.insert("tie-is-only-kept");
        }
        for (name, values) in EFFECTS.iter().filter(|(name, _)| applies(name, file.as_bytes())) {
            let before = differing.len();
            // An empty list stands for all ids and votes.
            let is_about_votes = |value: &str| {
                value.starts_with(char::is_uppercase)
                    || ["status", "members"].contains(&value)
                    || value.starts_with("votes of")
            };
            differing
                .retain(|it| !(values.contains(it) || values.is_empty() && is_about_votes(it)));
            intended.extend((differing.len() < before).then_some(*name));
        }
        match (differing.is_empty(), intended.is_empty()) {
            (false, _) => Err(theirs.describe(&ours, &differing)),
            (true, true) => Ok(Comparison::Same),
            (true, false) => Ok(Comparison::Intended(intended)),
        }
    }
}

/// Starts the engine with a file. Returns `None` if it does not run.
fn observe(site: &mut Site<'_>, file: &str) -> Result<Option<Observed>, String> {
    site.reset(0)?;
    site.write(0, "corosync.conf", file.as_bytes())?;
    site.launch(0)?;
    if !site.is_up(0)? {
        return Ok(None);
    }
    let deadline = Instant::now() + TIMEOUT;
    let mut view = Observed::quorum(site, 0)?.0;
    while view.get("members").is_empty() && file.contains("provider") && Instant::now() < deadline {
        let_pass(POLL_INTERVAL);
        view = Observed::quorum(site, 0)?.0;
    }
    view.add_settings(site, 0)?;
    Ok(Some(view))
}
