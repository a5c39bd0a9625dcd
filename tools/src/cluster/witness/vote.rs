//! Starts and stops `cluster-witness vote` on the nodes.

use confdb::witness::{Address, Kind};

use super::store;
use crate::cluster::command::Step;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::plan::HostTask;
use crate::cluster::plan::witness::SECRET;

/// Starts the program on a host without systemd. It holds the lock of a file with its process id.
pub(crate) const START: &str = "umask 077; f=/run/cluster/witness.pid; \
     setsid -f flock -Fn $f sh -c \"echo \\$\\$ >$f; exec cluster-witness vote\" \
     </dev/null >/dev/null 2>&1";

const STOP: &str = "umask 077; f=/run/cluster/witness.pid; \
                    test ! -e $f || flock -n $f true || { kill \"$(cat $f)\" && flock $f true; }";

/// The problem of hosts that lack the program.
pub(in crate::cluster) fn not_installed<'h>(
    hosts: impl IntoIterator<Item = &'h Host>,
) -> Option<Finding> {
    let lacking = hosts.into_iter().filter(|host| !host.report.witness_installed);
    let names: Vec<&String> = lacking.map(|host| &host.name).collect();
    let (what, remedy) =
        ("cluster-witness is not installed", "apt install ./cluster-witness_*.deb");
    (!names.is_empty()).then(|| Finding::problem(names, what, remedy))
}

pub(in crate::cluster) fn start<'h>(hosts: impl IntoIterator<Item = &'h Host>) -> Step {
    let task = |Host { name, report, .. }: &Host| {
        let line = if report.systemd { "systemctl enable --now cluster-witness" } else { START };
        let task = if report.witness_runs { HostTask::ensure } else { HostTask::run };
        task(name, line)
    };
    Step::Tasks(hosts.into_iter().map(task).collect())
}

pub(in crate::cluster) fn stop<'h>(hosts: impl IntoIterator<Item = &'h Host>) -> Vec<HostTask> {
    let task = |Host { name, report, .. }: &Host| {
        let line = if report.systemd { "systemctl stop cluster-witness" } else { STOP };
        HostTask::run(name, line)
    };
    hosts.into_iter().filter(|it| it.report.witness_installed).map(task).collect()
}

/// The steps for hosts that join: one before their daemon starts, and one after that.
pub(in crate::cluster) fn admit(address: &Address, from: &Host, hosts: &[&Host]) -> [Step; 2] {
    let source = store::path(from);
    let copy = |to: &&Host| HostTask::copy(&to.name, &from.name, &source, &store::path(to), SECRET);
    let lacking = hosts.iter().filter(|it| address.kind != Kind::Server && it.name != from.name);
    [Step::Tasks(lacking.map(copy).collect()), start(hosts.iter().copied())]
}
