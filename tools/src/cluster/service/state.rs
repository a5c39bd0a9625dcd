//! The state of services, as `clustat` and `clusvcadm` report it.

use std::time::{Duration, Instant};

use health::Service;

use crate::cluster::finding::list;
use crate::cluster::live::ServiceStatus;
use crate::cluster::plan::{STEP_TIMEOUT, shell_quote};
use crate::cluster::remote::{Remote, RemoteError};

/// Seconds for one query.
const QUERY_TIMEOUT: u32 = 15;

/// Time for a service to start. A slow one continues after that.
const START_TIMEOUT: Duration = Duration::from_secs(90);

const INTERVAL: Duration = Duration::from_millis(250);

/// A service that restarts is stopped for a moment. After this many queries it has failed.
const MAX_FAILURES: u32 = 8;

const NO_MANAGER: &str = "rgmanager does not run on this node";

/// Whether a service needs an operator, or has to wait for its next attempt.
fn has_failed(service: &Service) -> bool {
    let was_tried = service.last_owner.is_some();
    ["failed", "disabled"].contains(&service.state.as_str())
        || service.state == "stopped" && was_tried
}

/// All services, or the reason why there is no information about them.
pub(super) fn states(remote: &Remote, here: &str) -> Result<Vec<Service>, String> {
    states_from(remote, here, 0)
}

/// The state of the resource manager of a host.
pub(in crate::cluster) fn status(remote: &Remote, host: &str) -> Result<ServiceStatus, String> {
    let output =
        remote.run(host, "clustat --json", &[], QUERY_TIMEOUT).map_err(|why| match why {
            // Without a manager, `clustat` prints the state of the nodes and fails.
            RemoteError::Failed(_, output) if output.starts_with('{') => NO_MANAGER.to_owned(),
            RemoteError::Unreachable(output) | RemoteError::Failed(_, output) => output,
        })?;
    serde_json::from_slice(&output).map_err(|why| why.to_string())
}

/// All services; none until the resource managers use this version of the configuration.
fn states_from(remote: &Remote, here: &str, version: u64) -> Result<Vec<Service>, String> {
    let status = status(remote, here)?;
    let is_old = status.config_version.is_some_and(|used| used < version);
    let all = status.into_services();
    let all = all.ok_or_else(|| NO_MANAGER.to_owned())?;
    Ok(if is_old { Vec::new() } else { all })
}

/// Waits until a service runs with this version of the configuration. Returns its node, or the
/// reason why it does not run. A clone has to run on all nodes that are not absent.
pub(super) fn wait(remote: &Remote, here: &str, id: &str, version: u64) -> Result<String, String> {
    let end = Instant::now() + START_TIMEOUT;
    let mut failures = 0;
    loop {
        let mut parts = states_from(remote, here, version)?;
        parts.retain(|service| is_part(service, id));
        let is_due = |it: &Service| it.wanted || it.state == "stopping";
        if parts.iter().any(is_due) {
            parts.retain(is_due);
        }
        let missing = parts.iter().find(|it| !it.is_running());
        failures = if missing.is_some_and(has_failed) { failures + 1 } else { 0 };
        let summary = match missing {
            Some(it) if it.name == id => it.summary.clone(),
            Some(it) => format!("{}: {}", it.name, it.summary),
            None if parts.is_empty() => "rgmanager has not read the configuration yet".to_owned(),
            None => {
                let owners: Vec<&String> = parts.iter().flat_map(|it| &it.owner).collect();
                return Ok(list(&owners));
            }
        };
        if failures > MAX_FAILURES || Instant::now() > end {
            return Err(summary);
        }
        std::thread::park_timeout(INTERVAL);
    }
}

/// Whether a service has this name, or is an instance of the clone with this name.
pub(super) fn is_part(service: &Service, id: &str) -> bool {
    service.clone_name().unwrap_or(&service.name) == id
}

/// Whether a service waits for an operator, or all instances of a clone do. `None` if it is new.
pub(super) fn was_idle(all: &[Service], id: &str) -> Option<bool> {
    let parts = all.iter().filter(|it| is_part(it, id));
    parts.map(|it| ["disabled", "stopped", "failed"].contains(&it.state.as_str())).min()
}

/// Stops a service, or starts it again.
pub(super) fn enable(remote: &Remote, here: &str, id: &str, enabled: bool) -> Result<(), String> {
    let id = shell_quote(id);
    let line = if enabled { format!("clusvcadm -F -e {id}") } else { format!("clusvcadm -d {id}") };
    remote.run(here, &line, &[], STEP_TIMEOUT).map(drop).map_err(|why| match why {
        RemoteError::Unreachable(output) | RemoteError::Failed(_, output) => output,
    })
}
