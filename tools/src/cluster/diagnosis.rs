//! Finds problems in the reports of hosts: releases, clocks and disks here, everything else in the
//! submodules.
//!
//! The functions are pure. They leave out consequences of a known cause: a node with the wrong key
//! cannot join, and only the key is reported.

pub(super) mod dlm;
pub(super) mod engines;
pub(super) mod files;
pub(super) mod members;
pub(super) mod names;
pub(super) mod network;
pub(super) mod register;
pub(super) mod safety;
pub(super) mod silence;
pub(super) mod witness;

use std::collections::BTreeMap;

use super::finding::{Finding, Level, list};
use super::host_report::{Host, MemoryRootProblem, Unwritable};

/// Clocks that differ by less cause no warning, milliseconds.
const MAX_CLOCK_OFFSET: i64 = 1000;

/// Remedy for different releases.
const SAME_RELEASE: &str =
    "install the same release on all nodes, one after the other; the cluster keeps running";

/// Checks permissions and releases.
pub(super) fn programs(hosts: &[Host]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let ordinary = names_of(hosts, |host| !host.report.root);
    if !ordinary.is_empty() {
        findings.push(Finding::problem(
            &ordinary,
            "not running as root: keys and passwords cannot be read, and nothing can be changed",
            "run this as root and allow ssh logins as root, or use --sudo",
        ));
    }
    let releases = group_by(hosts, |host| Some(host.report.release.clone()));
    if let Some((usual, others)) = usual_and_others(hosts, &releases) {
        for (release, nodes) in others {
            findings.push(Finding::warning(
                nodes,
                format!("release {release} is installed, the others have {usual}"),
                SAME_RELEASE,
            ));
        }
    }
    let old = hosts.iter().filter_map(|host| {
        let daemon = host.report.daemon.as_ref()?;
        let is_old = daemon.release != host.report.release && !daemon.is_corosync();
        is_old.then_some((host, &daemon.release))
    });
    for (host, release) in old {
        findings.push(Finding::warning(
            [&host.name],
            format!("its daemon still runs release {release}"),
            "restart it: systemctl restart clusterd",
        ));
    }
    findings
}

/// Checks that the clocks agree.
pub(super) fn clocks(hosts: &[Host]) -> Vec<Finding> {
    let mut times: Vec<i64> = hosts.iter().map(|host| host.clock_offset).collect();
    times.sort_unstable();
    let Some(&middle) = times.get(times.len() / 2) else { return Vec::new() };
    let wrong = hosts.iter().filter(|host| (host.clock_offset - middle).abs() > MAX_CLOCK_OFFSET);
    let finding = |host: &Host| {
        let off = host.clock_offset - middle;
        let word = if off > 0 { "ahead of" } else { "behind" };
        let (whole, tenth) = (off.abs() / 1000, off.abs() % 1000 / 100);
        Finding::warning(
            [&host.name],
            format!(
                "its clock is {whole}.{tenth} s {word} the others, so logs are hard to compare"
            ),
            "timedatectl set-ntp true || apt install systemd-timesyncd",
        )
    };
    wrong.map(finding).collect()
}

/// Checks that the directories of the cluster are writable.
pub(super) fn disks(hosts: &[Host]) -> Vec<Finding> {
    let mut places: BTreeMap<(Unwritable, Vec<&String>), Vec<&String>> = BTreeMap::new();
    for host in hosts {
        for why in [Unwritable::Full, Unwritable::ReadOnly] {
            let paths = host.report.unwritable.iter().filter(|(_, it)| **it == why);
            let paths: Vec<&String> = paths.map(|(path, _)| path).collect();
            if !paths.is_empty() {
                places.entry((why, paths)).or_default().push(&host.name);
            }
        }
    }
    let finding = |((why, paths), nodes): ((Unwritable, Vec<&String>), Vec<&String>)| {
        let (first, all) = (paths.first().map_or("", |path| path.as_str()), list(&paths));
        let (what, remedy) = match why {
            Unwritable::Full => (
                format!("the file system of {all} is full"),
                format!("free some space; df -h {first} shows the file system"),
            ),
            Unwritable::ReadOnly => (
                format!("the file system of {all} is read-only"),
                format!(
                    "dmesg shows whether the disk has failed; if not: mount -o remount,rw \
                     $(findmnt -n -o TARGET -T {first})"
                ),
            ),
        };
        Finding::problem(nodes, what, remedy)
    };
    places.into_iter().map(finding).collect()
}

/// Names of the hosts that meet a condition.
pub(super) fn names_of(hosts: &[Host], so: impl Fn(&Host) -> bool) -> Vec<String> {
    hosts.iter().filter(|host| so(host)).map(|host| host.name.clone()).collect()
}

/// Groups hosts by a value, in the order of the hosts.
pub(super) fn group_by<K: Ord>(
    hosts: &[Host],
    of: impl Fn(&Host) -> Option<K>,
) -> BTreeMap<K, Vec<String>> {
    let mut groups: BTreeMap<K, Vec<String>> = BTreeMap::new();
    for host in hosts {
        if let Some(key) = of(host) {
            groups.entry(key).or_default().push(host.name.clone());
        }
    }
    groups
}

/// Values that differ from the usual one, with their hosts.
type Others<'g, K> = Vec<(&'g K, &'g Vec<String>)>;

/// Where hosts differ, the value to use and the other ones; `None` if all are equal. The value of
/// quorate members takes precedence, then the most frequent one, then that of the daemon with the
/// newest version: two nodes that do not reach each other may both be quorate.
pub(super) fn usual_and_others<'g, K: Ord>(
    hosts: &[Host],
    groups: &'g BTreeMap<K, Vec<String>>,
) -> Option<(&'g K, Others<'g, K>)> {
    let daemon =
        |name: &String| hosts.iter().find(|host| host.name == *name)?.report.daemon.as_ref();
    let weight = |nodes: &Vec<String>| {
        let daemons = || nodes.iter().filter_map(daemon);
        let newest = daemons().map(|daemon| daemon.version).max();
        (daemons().filter(|daemon| daemon.quorate).count(), nodes.len(), newest)
    };
    let max = groups.values().map(weight).max()?;
    let usual = groups.iter().find(|(_, nodes)| weight(nodes) == max).map(|(key, _)| key)?;
    let others: Vec<_> = groups.iter().filter(|(key, _)| *key != usual).collect();
    (!others.is_empty()).then_some((usual, others))
}

/// Whether a problem that was found before keeps this host out of the cluster.
pub(super) fn has_known_cause(node: &str, causes: &[Finding]) -> bool {
    causes.iter().any(|cause| cause.level == Level::Problem && cause.is_about(node))
}

/// "iscsi1 and iscsi2", or "… and 3 more" for a long list.
pub(super) fn short_list(names: &[String]) -> String {
    const MAX_NAMES: usize = 4;
    match names.get(..MAX_NAMES) {
        Some(first) if names.len() > MAX_NAMES => {
            format!("{} and {} more", first.join(", "), names.len() - MAX_NAMES)
        }
        Some(_) | None => list(names),
    }
}

/// One finding for each problem of the root in memory, with all hosts that have it.
pub(super) fn memory_root(hosts: &[Host]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for host in hosts {
        for MemoryRootProblem { what, remedy } in &host.report.memory_root {
            match findings.iter_mut().find(|it| it.what == *what && it.remedy == *remedy) {
                Some(same) => same.nodes.push(host.name.clone()),
                None => findings.push(Finding::warning([&host.name], what, remedy)),
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests;
