//! Recognizes and stops a server that hangs. It may never handle the signal of its stop, and
//! systemd would wait for the `TimeoutStopSec` of its unit, by default 90 seconds.

use std::fs;
use std::time::Duration;

use tokio::time::sleep;

use super::unit::{QUERY_TIMEOUT, property, systemctl};
use super::{Outcome, Runner, unit_of};
use crate::backend::ResourceBackend;
use crate::plan::Service;

/// Interval of the queries whether the unit has got the signal of its stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Types of resources that answer no check.
const PASSIVE: [&str; 6] = ["ip", "fs", "netfs", "clusterfs", "lvm", "drbd"];

/// State of a unit whose `ExecStop` has ended, and whose processes have got their signal.
const SIGNALLED: &str = "stop-sigterm";

/// Mount point of the control groups.
const CGROUPS: &str = "/sys/fs/cgroup";

impl Runner {
    /// Whether a signal has suspended a process in a unit of the service. Unlike a slow server, it
    /// will not answer later by itself.
    pub async fn is_suspended(&self, service: &Service) -> bool {
        for unit in service.root.all().into_iter().filter_map(|it| unit_of(it, &self.host)) {
            let group = property(&self.host, &unit, "ControlGroup").await;
            let processes = fs::read_to_string(format!("{CGROUPS}{group}/cgroup.procs"));
            if !group.is_empty() && processes.is_ok_and(|it| it.lines().any(is_suspended)) {
                return true;
            }
        }
        false
    }

    /// Stops a service whose health check has got no answer. The main process of its unit has
    /// `grace` to handle its signal, and is then killed. Of several servers, it is unknown which
    /// one hangs, so none is killed early.
    pub async fn stop_hung(&self, service: &Service, grace: Duration) -> Outcome {
        let mut servers = service.root.all();
        servers.retain(|it| it.means != ResourceBackend::Nothing && !PASSIVE.contains(&&*it.kind));
        let units: Vec<_> = servers.into_iter().map(|it| unit_of(it, &self.host)).collect();
        let mut stop = std::pin::pin!(self.stop(service));
        if let [Some(unit)] = &units[..] {
            tokio::select! {
                outcome = &mut stop => return outcome,
                () = self.kill_after(unit, grace) => {}
            }
        }
        stop.await
    }

    /// The commands of `ExecStop` and `ExecStopPost` always finish: the service may depend on them
    /// to end a container, or to release a disk.
    async fn kill_after(&self, unit: &str, grace: Duration) {
        let property = |name| property(&self.host, unit, name);
        while property("SubState").await != SIGNALLED {
            sleep(POLL_INTERVAL).await;
        }
        sleep(grace).await;
        // Systemd must be allowed to kill the unit, and must wait for its other processes.
        let may_kill = property("SendSIGKILL").await == "yes"
            && property("TimeoutStopUSec").await != "infinity"
            && ["control-group", "mixed"].contains(&&*property("KillMode").await);
        if may_kill && property("SubState").await == SIGNALLED {
            (self.log)(&format!("{unit} answers neither its check nor its stop, killing it"));
            let arguments = ["kill", "--signal=KILL", "--kill-who=main", "--", unit];
            systemctl(&self.host, &arguments, QUERY_TIMEOUT).await;
        }
    }
}

/// A debugger that holds a process gives it another state.
fn is_suspended(process: &str) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    status.lines().any(|line| line.starts_with("State:\tT"))
}
