//! The properties of a life. They are checked from outside of the product: by file locks of the
//! kernel, the disks of the hosts, a client, the witness and `ssh`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use rustix::fs::{FlockOperation, flock};

use super::log::Log;
use super::plan::{Host, MACHINES, Model, Witness};
use super::site::{Site, WITNESS, name, names};

/// Prints `NAME:CONTENT` for each file of the group.
const LIST_FILES: &str = "cd /srv/site && grep -H '' *";

/// Prints the state and the name of each node, after the units have started. `$device` is that of
/// the witness.
const LIST_NODES: &str = "for unit in fenced rgmanager cluster-files $device; do \
                          systemctl -q is-active $unit || echo $unit is not active; done; \
                          cman_tool nodes -F type,name 2>&1 | grep -v -e Qdevice -e ://";

pub(super) const KEY: &str = "/etc/cluster/key";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Property {
    /// The service, the primary and the lock each have at most one owner.
    OneOwner,
    NoEditIsLost,
    NoWriteIsLost,
    /// Nodes that have missed something get the vote of the witness only with consent.
    OutdatedNodeHasNoVote,
    RemovedHostHasNoVote,
    RemovedHostHasNoKey,
    RemovedHostHasNoLogin,
    /// Exit status 0 means that the state was reached.
    OkIsTrue,
    /// The cluster reaches the state that its running nodes allow.
    Recovers,
}

/// A part of the intended state that is not reached yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Pending {
    /// This node sees other members or nodes than it should, or lacks a daemon.
    Members(Host, String),
    /// The service or the lock has these owners, which is one too many or too few.
    Owners(&'static str, Vec<Host>),
    NoPrimary,
    NoAcknowledgement,
    Replication(Host),
    Files(Host, String),
    /// `cluster status` does not warn of the missing nodes.
    Warning,
}

/// The files of the group: name and content.
pub(super) type Files = BTreeMap<String, String>;

pub(super) struct Oracle {
    /// The files after all acknowledged edits.
    pub(super) files: Files,
    /// Writes that are reported as lost, or that the operator has given up.
    written_off: BTreeSet<u64>,
    /// The step during which each property was violated first, and how.
    violations: BTreeMap<Property, (usize, String)>,
    /// Number of the current step.
    pub(super) step: usize,
    log: Log,
}

fn numbers(text: &str) -> impl Iterator<Item = u64> {
    // The last line may be incomplete.
    text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.parse().ok())
}

pub(super) fn acknowledged(site: &Site) -> BTreeSet<u64> {
    numbers(&site.read_shared("acknowledged")).collect()
}

/// The writes on the disk of a host.
fn stored(site: &Site, host: Host) -> BTreeSet<u64> {
    numbers(&String::from_utf8_lossy(&site.read(host, "/var/lib/ledger/log"))).collect()
}

/// The hosts on which `www`, `db` or `job` runs. See `root/usr/local/bin/own`.
pub(super) fn owners(site: &Site, what: &str) -> Vec<Host> {
    let is_owner = |host: &Host| {
        let file = File::open(site.shared(&format!("owners/{what}@{}", name(*host))));
        file.is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockShared).is_err())
    };
    (1..=MACHINES).filter(is_owner).collect()
}

pub(super) fn files(site: &Site, host: Host) -> Files {
    let listed = site.run(host, LIST_FILES).stdout;
    let pairs = listed.lines().filter_map(|line| line.split_once(':'));
    pairs.map(|(name, content)| (name.to_owned(), content.to_owned())).collect()
}

/// Whether `cman_tool nodes` on one host shows the other one as a member.
pub(super) fn sees(site: &Site, host: Host, other: Host) -> bool {
    let listed = site.run(host, "cman_tool nodes -F type,name").stdout;
    listed.lines().any(|line| line.trim() == format!("M {}", name(other)))
}

impl Oracle {
    pub(super) fn new(log: Log) -> Self {
        let files = Files::from([("0".to_owned(), "0".to_owned())]);
        Self { files, written_off: BTreeSet::new(), violations: BTreeMap::new(), step: 0, log }
    }

    /// Records a violation. The life continues, because its consequences are of interest.
    pub(super) fn violated(&mut self, property: Property, how: String) {
        if !self.is_violated(property) {
            self.log.write(&format!("VIOLATED {property:?}: {how}"));
            self.violations.insert(property, (self.step, how));
        }
    }

    pub(super) fn is_violated(&self, property: Property) -> bool {
        self.violations.contains_key(&property)
    }

    pub(super) fn violations(&self) -> impl Iterator<Item = String> {
        let line = |(property, (step, how)): (&Property, &(usize, String))| {
            format!("step {step} violates {property:?}: {how}")
        };
        self.violations.iter().map(line)
    }

    /// The acknowledged writes that a host lacks.
    pub(super) fn lacks(&self, site: &Site, host: Host) -> BTreeSet<u64> {
        // In this order, because the client continues.
        let wanted = &acknowledged(site) - &self.written_off;
        &wanted - &stored(site, host)
    }

    pub(super) fn write_off(&mut self, writes: BTreeSet<u64>) {
        self.written_off.extend(writes);
    }

    /// Checks the properties that hold at every moment, and need no command on a host.
    pub(super) fn check_safety(&mut self, site: &Site) {
        if let Some(line) = site.read_shared("two-owners").lines().next() {
            self.violated(Property::OneOwner, line.to_owned());
        }
        let grants: Vec<u64> = numbers(&site.read_shared("lock-numbers")).collect();
        if !grants.is_sorted_by(|a, b| a < b) {
            self.violated(Property::OneOwner, format!("lock numbers do not rise: {grants:?}"));
        }
        if let [primary] = owners(site, "db")[..] {
            let lost = self.lacks(site, primary);
            if !lost.is_empty() && owners(site, "db") == [primary] {
                let how =
                    format!("{} is the primary, and lacks {} writes", name(primary), lost.len());
                self.violated(Property::NoWriteIsLost, how);
                self.write_off(lost);
            }
        }
    }

    /// Checks that no removed host is quorate, or has the vote of the witness.
    pub(super) fn check_votes(&mut self, site: &Site, model: &Model) {
        for host in model.outsiders() {
            let clients = site.run(WITNESS, "corosync-qnetd-tool -l").stdout;
            let address = format!("{}:", testbed::lan::address(host));
            let has_vote = |client: &str| {
                client.contains(&address) && client.replace("NACK", "").contains("ACK")
            };
            let how = if clients.split("Node ID").any(has_vote) {
                format!("the witness votes for {}:\n{clients}", name(host))
            } else if site.run(host, "cman_tool -t 1 -q wait").code == Some(0) {
                format!("{} is quorate", name(host))
            } else {
                continue;
            };
            self.violated(Property::RemovedHostHasNoVote, how);
        }
    }

    /// Checks that no removed host has the key of a running node, or logs in to one.
    pub(super) fn check_access(&mut self, site: &Site, model: &Model) {
        let running = model.running();
        for host in model.outsiders() {
            let own = site.run(host, "md5sum /etc/cluster/*").stdout;
            let is_known = |node: &&Host| {
                let sum = site.run(**node, &format!("md5sum <{KEY}")).stdout;
                sum.split_whitespace().next().is_some_and(|sum| own.contains(sum))
            };
            if let Some(node) = running.iter().find(is_known) {
                let how = format!("{} has the key of {}", name(host), name(*node));
                self.violated(Property::RemovedHostHasNoKey, how);
            }
            let logins = site.run(host, &format!("logins witness {}", names(&running))).stdout;
            if !logins.is_empty() {
                let how =
                    format!("{} logs in to {}", name(host), logins.trim().replace('\n', ", "));
                self.violated(Property::RemovedHostHasNoLogin, how);
            }
        }
    }

    /// The first of the service, the lock and the primary that is not in its intended state.
    /// `last_write` was acknowledged before the wait, and is `None` if the database may be down.
    pub(super) fn pending_work(
        site: &Site,
        model: &Model,
        last_write: Option<u64>,
    ) -> Option<Pending> {
        let running = model.running();
        let on_nodes = |what| -> Vec<Host> {
            owners(site, what).into_iter().filter(|it| running.contains(it)).collect()
        };
        let wanted = usize::from(model.is_quorate());
        if let Some(what) = ["www", "job"].into_iter().find(|it| on_nodes(it).len() != wanted) {
            return Some(Pending::Owners(what, on_nodes(what)));
        }
        match (on_nodes("db").len(), last_write) {
            (0, Some(_)) if wanted == 1 => Some(Pending::NoPrimary),
            (0, _) => None,

            (1, _) if wanted == 1 => {
                let after = last_write.unwrap_or(0) + 1;
                let Some(&write) = acknowledged(site).range(after..).next() else {
                    return Some(Pending::NoAcknowledgement);
                };
                let is_behind =
                    |it: &Host| stored(site, *it).last().is_none_or(|last| *last < write);
                running.into_iter().find(is_behind).map(Pending::Replication)
            }
            (_, _) => Some(Pending::Owners("db", on_nodes("db"))),
        }
    }

    /// The first running node that has other nodes or members than the model.
    pub(super) fn pending_members(site: &Site, model: &Model) -> Option<Pending> {
        let running = model.running();
        let state = |node| (name(node), running.contains(&node));
        let wanted: BTreeMap<String, bool> = model.nodes().into_iter().map(state).collect();
        let device = match model.witness {
            Witness::Qnetd => "corosync-qdevice",
            Witness::Server => "cluster-witness",
        };
        running.iter().find_map(|host| {
            let listed = site.run(*host, &format!("device={device}; {LIST_NODES}")).stdout;
            let lines = listed.lines().filter_map(|line| line.trim().split_once(' '));
            let seen: BTreeMap<String, bool> =
                lines.map(|(state, name)| (name.to_owned(), state == "M")).collect();
            (seen != wanted).then(|| Pending::Members(*host, listed.replace('\n', "; ")))
        })
    }

    /// The first running node without the acknowledged files. While nodes are missing, the running
    /// ones need these only if one of them has them.
    pub(super) fn pending_files(&self, site: &Site, model: &Model) -> Option<Pending> {
        let found = model.running().into_iter().map(|host| (host, files(site, host)));
        let (right, wrong): (Vec<_>, Vec<_>) = found.partition(|(_, it)| *it == self.files);
        let is_due = model.missing().is_empty() || !right.is_empty();
        let (host, found) = wrong.first().filter(|_| is_due)?;
        Some(Pending::Files(*host, format!("{found:?} instead of {:?}", self.files)))
    }
}
