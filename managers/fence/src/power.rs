//! Ends the wait for a silent member whose fence device reports that it is off (`trust_status`).
//!
//! The cluster daemon names members that have been silent for a second. The member that checks the
//! fence devices of such a node then requests their power state. If all devices of a method report
//! "off", the daemon removes the node without waiting for the token timeout.
//!
//! A report is never a proof: some agents report every unknown state as "off", and a guest that has
//! migrated is off on its old host. The node is fenced as usual before its services start
//! elsewhere.

mod cib;
pub mod pacemaker;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use agents::Ended;
use client::map::{KeyChange, Map, Track, Value};
use client::proto::notice;
use client::tasks::Daemon;
use client::{Connection, Error};
use confdb::cluster::fencing::trust::relies_on_watchdog;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::plan::{Agents, Device, Method, NodePlan};
use crate::shell::call::call;
use crate::tools::check::Checked;

/// Key of the map with the ids of the nodes whose power state this node would request, separated by
/// spaces.
pub const TRUSTED_KEY: &str = "fenced.trusted";

/// Prefixes of the daemon's keys for silent members, and for reports about them.
const SILENT: &str = "runtime.silent.";
const OFF: &str = "runtime.off.";

/// Minimum time between two requests to a device during one silence.
const QUERY_INTERVAL: Duration = Duration::from_secs(2);

/// Methods whose power state counts, by node id.
pub(crate) type Trusted = BTreeMap<u32, Vec<Method>>;

/// The methods of a node whose devices all have `trust_status`. None if the node also relies on a
/// watchdog, which does not reset a host that is only paused.
pub(crate) fn configured(node: &NodePlan) -> Vec<Method> {
    let mut devices = node.methods.iter().flat_map(|method| &method.devices);
    if devices.any(|device| relies_on_watchdog(&device.agent)) {
        return Vec::new();
    }
    let trusts = |method: &&Method| {
        method.flaw().is_none() && method.devices.iter().all(Device::trusts_status)
    };
    node.methods.iter().filter(trusts).cloned().collect()
}

/// The [`configured`] methods whose devices have all reported "on" in a check of the running node.
pub(crate) fn passed(node: &NodePlan, found: &[Checked]) -> Vec<Method> {
    let has_passed = |method: &Method| {
        let its = found.iter().filter(|it| it.node == node.name && it.method == method.name);
        its.clone().count() >= method.devices.len() && its.clone().all(|it| it.works && it.checked)
    };
    configured(node).into_iter().filter(has_passed).collect()
}

/// Requests the power state of silent members, and reports those that are off. Calls `removed` with
/// the node id and the name of the method if the daemon has accepted a report.
///
/// # Errors
/// The connection to the daemon has ended.
pub(crate) async fn watch(
    socket: &Path,
    mut trusted: watch::Receiver<Trusted>,
    removed: impl Fn(u32, &str),
) -> Result<Infallible, Error> {
    let daemon = Daemon::open(socket, "power status").await?;
    let (key, map) = (SILENT.to_owned(), Map::Keys);
    let track = Track { map, key, prefix: true, added: true, changed: true, deleted: true };
    daemon.ask(move |daemon| daemon.map_track(0, &track)).await?;
    let mut queries = Queries::default();
    trusted.mark_changed();
    loop {
        tokio::select! {
            notice = daemon.next() => {
                if let notice::What::MapChange(change) = notice? {
                    queries.on_change(&change.try_into()?, &trusted.borrow());
                }
            }
            Ok(()) = trusted.changed() => {
                let trusted = trusted.borrow_and_update().clone();
                queries.keep_trusted(&trusted);
                daemon.ask(move |daemon| publish(daemon, &trusted)).await?;
            }
            Some(Ok(Off { node, silence, method })) = queries.tasks.join_next() => {
                let key = format!("{OFF}{node}");
                match daemon.ask(move |daemon| daemon.map_set(map, &key, silence)).await {
                    Ok(()) => removed(node, &method),
                    // The node has answered in the meantime, or has been removed.
                    Err(Error::Refused { .. }) => {}
                    Err(why) => return Err(why),
                }
            }
        }
    }
}

fn publish(daemon: &mut Connection, trusted: &Trusted) -> Result<(), Error> {
    let ids: Vec<String> = trusted.keys().map(u32::to_string).collect();
    daemon.map_set(Map::Keys, TRUSTED_KEY, Value::text(&ids.join(" ")))
}

/// All devices of a method have reported "off" during one silence of a node.
struct Off {
    node: u32,
    /// The daemon's number of that silence.
    silence: Value,
    method: String,
}

/// One task for each trusted method of each silent node. Aborting a task kills its agent, which
/// frees the device for the fencing.
#[derive(Default)]
struct Queries {
    tasks: JoinSet<Off>,
    running: Vec<(u32, Method, AbortHandle)>,
}

impl Queries {
    fn on_change(&mut self, change: &KeyChange, trusted: &Trusted) {
        let id = change.key.strip_prefix(SILENT).and_then(|id| id.parse().ok());
        let Some(node) = id else { return };
        self.abort(|of, _| of == node);
        let Some(silence) = &change.new else { return };
        for method in trusted.get(&node).into_iter().flatten() {
            let (devices, name) = (method.devices.clone(), method.name.clone());
            let off = Off { node, silence: silence.clone(), method: name };
            let task = self.tasks.spawn(async move {
                wait_until_off(&devices).await;
                off
            });
            self.running.push((node, method.clone(), task));
        }
    }

    fn keep_trusted(&mut self, trusted: &Trusted) {
        self.abort(|node, method| !trusted.get(&node).is_some_and(|all| all.contains(method)));
    }

    fn abort(&mut self, ends: impl Fn(u32, &Method) -> bool) {
        let ended = self.running.extract_if(.., |(node, method, _)| ends(*node, method));
        ended.for_each(|(_, _, task)| task.abort());
    }
}

async fn wait_until_off(devices: &[Device]) {
    loop {
        let next = Instant::now() + QUERY_INTERVAL;
        if are_off(devices).await {
            return;
        }
        sleep_until(next).await;
    }
}

async fn are_off(devices: &[Device]) -> bool {
    for device in devices {
        if call(device, Some("status"), &Agents::default()).await.0.ended != Ended::Exited(2) {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests;
