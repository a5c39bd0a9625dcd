//! Compares the longest silence of each member with the time after which it would be removed. Only
//! the successor of a member on the ring measures its silence, so the reports complete each other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use confdb::cluster::ring::{MAX_PAUSE_GRACE, Timers};
use confdb::load::Configuration;
use confdb::load::corosync::token_for_pause;
use serde::Serialize;

use super::short_list;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;

/// Times in milliseconds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(in crate::cluster) struct Silences {
    /// The token timeout, or a longer `pause_grace`.
    timeout_ms: u64,
    /// A shorter silence may have been the wait for another member.
    resolution_ms: u64,
    /// By member; `None` if no host has reported it.
    longest_ms: BTreeMap<String, Option<u64>>,
}

impl Silences {
    /// `None` if no host has measured any, as with one node, Corosync or release 0.5.
    pub(in crate::cluster) fn of(hosts: &[Host], timers: &Timers) -> Option<Self> {
        let daemons = || hosts.iter().filter_map(|host| host.report.daemon.as_ref());
        let members: BTreeSet<&String> = daemons().flat_map(|it| &it.members).collect();
        let longest = |name: &String| daemons().filter_map(|it| it.silences.get(name)).max();
        let longest_ms: BTreeMap<_, _> =
            members.into_iter().map(|name| (name.clone(), longest(name).copied())).collect();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let (timeout_ms, resolution_ms) =
            (millis(timers.token.max(timers.grace)), millis(timers.token / 4));
        let is_measured = longest_ms.values().any(Option::is_some);
        is_measured.then_some(Self { timeout_ms, resolution_ms, longest_ms })
    }

    pub(in crate::cluster) fn line(&self) -> String {
        let (mut parts, mut short, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        for (name, silence) in &self.longest_ms {
            match *silence {
                Some(it) if it >= self.resolution_ms => {
                    parts.push(format!("{} for {name}", seconds(it)));
                }
                Some(_) => short.push(name.clone()),
                None => unknown.push(name.clone()),
            }
        }
        let under = format!("under {}", seconds(self.resolution_ms));
        for (text, names) in [(under.as_str(), short), ("unknown", unknown)] {
            parts.extend((!names.is_empty()).then(|| format!("{text} for {}", short_list(&names))));
        }
        format!("longest silence, of {} allowed: {}", seconds(self.timeout_ms), parts.join("; "))
    }

    /// Warns of members that have used more than half of the timeout.
    pub(in crate::cluster) fn findings(&self, conf: &Configuration) -> Vec<Finding> {
        let finding = |(name, silence): (&String, &Option<u64>)| {
            let silence = silence.filter(|it| *it > self.timeout_ms / 2)?;
            let (time, timeout) = (seconds(silence), seconds(self.timeout_ms));
            let what = format!("it was silent for {time}, and would be lost after {timeout}");
            let raise = how_to_allow(conf, Duration::from_millis(silence.saturating_mul(2)));
            let remedy = format!("look for pauses of the host or its network; or {raise}");
            Some(Finding::warning([name], what, remedy))
        };
        self.longest_ms.iter().filter_map(finding).collect()
    }
}

/// The change after which a node can be silent for this time, in whole seconds.
fn how_to_allow(conf: &Configuration, pause: Duration) -> String {
    let timers = &conf.cluster.ring.timers;
    if let Some(token) = token_for_pause(&conf.tree, timers.token, pause) {
        let token = token.next_multiple_of(1000);
        return format!("set token: {token} in each corosync.conf, then: corosync-cfgtool -R");
    }
    let seconds = pause.as_millis().div_ceil(1000);
    // A longer token timeout would leave the pause grace without an effect.
    if !timers.grace.is_zero() && seconds <= MAX_PAUSE_GRACE.into() {
        return format!("set <cman pause_grace=\"{seconds}\"/> with: cluster config edit");
    }
    format!("set <totem token=\"{}\"/> with: cluster config edit", seconds * 1000)
}

fn seconds(millis: u64) -> String {
    format!("{}.{} s", millis / 1000, millis % 1000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host_report::Daemon;

    /// Each host reports one silence. `cman` has the attributes of that element.
    fn judge(cman: &str, reported: &[(&str, u64)]) -> Option<(String, Vec<Finding>)> {
        let text = format!(
            "<cluster name='c' config_version='1'><cman {cman}/><totem token='4000'/>\
             <clusternodes><clusternode name='a' nodeid='1'/></clusternodes></cluster>"
        );
        judge_file("cluster.conf", &text, reported)
    }

    fn judge_file(
        file: &str,
        text: &str,
        reported: &[(&str, u64)],
    ) -> Option<(String, Vec<Finding>)> {
        let conf = confdb::load::configuration(file, text.as_bytes()).unwrap();
        let host = |(name, silence): &(&str, u64)| {
            let members = ["a", "b", "c", "d"].map(str::to_owned).into();
            let silences = [((*name).to_owned(), *silence)].into();
            let mut host = Host::default();
            host.report.daemon = Some(Daemon { members, silences, ..Daemon::default() });
            host
        };
        let hosts: Vec<Host> = reported.iter().map(host).collect();
        let silences = Silences::of(&hosts, &conf.cluster.ring.timers)?;
        Some((silences.line(), silences.findings(&conf)))
    }

    #[test]
    fn only_a_member_above_half_of_the_timeout_gets_a_warning() {
        let reported = [("a", 2000), ("b", 100), ("b", 2340), ("c", 999), ("gone", 3000)];
        let (line, found) = judge("", &reported).unwrap();
        let expected = "longest silence, of 4.0 s allowed: 2.0 s for a; 2.3 s for b; under 1.0 s \
                        for c; unknown for d";
        assert_eq!(line, expected);
        let [Finding { nodes, remedy, .. }] = &found[..] else { panic!("{found:?}") };
        assert!(nodes == &["b"] && remedy.contains("token=\"5000\""), "{found:?}");
        assert_eq!(judge("pause_grace='15'", &reported).unwrap().1, []);
        assert_eq!(judge("", &[("gone", 3000)]), None);
    }

    #[test]
    fn a_pause_grace_is_raised_instead_of_the_token_timeout() {
        let found = judge("pause_grace='15'", &[("a", 8200)]).unwrap().1;
        assert!(found[0].remedy.contains("<cman pause_grace=\"17\"/>"), "{found:?}");
        assert_eq!(judge("pause_grace='17'", &[("a", 8200)]).unwrap().1, []);
    }

    #[test]
    fn the_token_for_a_corosync_conf_is_the_lowest_one_that_ends_the_warning() {
        let warnings = |nodes: u32, totem: &str, silence| {
            let node = |id| format!("node {{\nring0_addr: 10.0.0.{id}\nnodeid: {id}\n}}\n");
            let nodes: String = (1..=nodes).map(node).collect();
            let text = format!(
                "totem {{\nversion: 2\ncluster_name: c\n{totem}\n}}\nnodelist {{\n{nodes}}}\n\
                 quorum {{\nprovider: corosync_votequorum\n}}\n"
            );
            judge_file("corosync.conf", &text, &[("a", silence)]).unwrap().1
        };
        // Nodes, the present token, other keys, the silence, and the recommended token.
        for (nodes, before, more, silence, token) in [
            (2, "", "", 4600, 5000),
            (3, "token: 3200", "", 4600, 4000),
            (8, "token: 10000", "", 20_000, 15_000),
            (3, "token: 5000", "token_coefficient: 0", 9000, 9000),
            (3, "token: 5000", "consensus: 1000", 6000, 11_000),
            // Only a file without timeouts has a limit of 10 s.
            (8, "", "", 6000, 3000),
        ] {
            let found = warnings(nodes, &format!("{before}\n{more}"), silence);
            assert!(found[0].remedy.contains(&format!("set token: {token} ")), "{found:?}");
            let with = |token| warnings(nodes, &format!("token: {token}\n{more}"), silence).len();
            assert_eq!(
                (with(token), with(token - 1000)),
                (0, usize::from(token > 3000)),
                "{token}"
            );
        }
    }
}
