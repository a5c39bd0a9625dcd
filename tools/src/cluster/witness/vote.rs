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

/// The problem of hosts that lack the program, or whose daemon has a release before 0.5.
pub(in crate::cluster) fn not_installed<'h>(
    hosts: impl IntoIterator<Item = &'h Host>,
) -> Option<Finding> {
    let is_old = |host: &&Host| {
        let daemons = host.report.daemon.iter();
        let mut releases = daemons.map(|it| it.release.split('.').map(str::parse::<u32>));
        host.report.witness_installed.is_none()
            || releases.any(|it| it.map_while(Result::ok).lt([0, 5]))
    };
    let (old, mut others): (Vec<&Host>, Vec<&Host>) = hosts.into_iter().partition(is_old);
    others.retain(|host| host.report.witness_installed == Some(false));
    let (hosts, what, remedy) = if old.is_empty() {
        (others, "cluster-witness is not installed", "apt install ./cluster-witness_*.deb")
    } else {
        (old, "this witness needs release 0.5", "upgrade it, and restart its daemon")
    };
    (!hosts.is_empty()).then(|| Finding::problem(hosts.iter().map(|it| &it.name), what, remedy))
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
    hosts.into_iter().filter(|it| it.report.witness_installed == Some(true)).map(task).collect()
}

/// The steps for hosts that join: one before their daemon starts, and one after that.
pub(in crate::cluster) fn admit(address: &Address, from: &Host, hosts: &[&Host]) -> [Step; 2] {
    let source = store::path(from);
    let copy = |to: &&Host| HostTask::copy(&to.name, &from.name, &source, &store::path(to), SECRET);
    let lacking = hosts.iter().filter(|it| address.kind != Kind::Server && it.name != from.name);
    [Step::Tasks(lacking.map(copy).collect()), start(hosts.iter().copied())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host_report::{Daemon, HostReport};

    #[test]
    fn the_installed_release_and_that_of_the_daemon_count() {
        let problem = |witness_installed, release: &str| {
            let daemon = Some(Daemon { release: release.to_owned(), ..Daemon::default() });
            let report = HostReport { witness_installed, daemon, ..HostReport::default() };
            not_installed([&Host { report, ..Host::default() }]).map(|it| it.what)
        };
        for release in ["0.5.0", "0.10.1", "1.0.0"] {
            assert_eq!(problem(Some(true), release), None);
        }
        assert!(problem(Some(true), "0.4.9").unwrap().contains("release 0.5"));
        assert!(problem(None, "0.5.0").unwrap().contains("release 0.5"));
        assert!(problem(Some(false), "0.5.0").unwrap().contains("not installed"));
    }
}
