//! Ends the wait for a silent member whose fence device reports that it is off (`trust_status`).
//!
//! The cluster daemon names members that have been silent for a second. The member that checks the
//! fence devices of such a node then requests their power state. If all devices of a method report
//! "off", the daemon removes the node without waiting for the token timeout.
//!
//! The node is then fenced as usual, but that does not correct a wrong report: the agent asks the
//! same question, and switches nothing off. So only devices whose "off" means that the machine has
//! no power are asked (`trust.rs`).

mod cib;
pub(crate) mod fuzz;
pub mod pacemaker;
pub(crate) mod trust;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use agents::Ended;
use client::Error;
use client::map::{KeyChange, Map, Track, Value};
use client::proto::notice;
use client::tasks::Daemon;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use tracing::info;

use self::trust::Trust;
use crate::plan::{Agents, Device, Method, NodePlan};
use crate::shell::call::status;
use crate::tools::check::Checked;
use crate::tools::node::member::token_timeout;

/// Key of the map with the ids of the nodes whose power state this node would request, separated by
/// spaces.
pub const TRUSTED_KEY: &str = "fenced.trusted";

/// Prefixes of the daemon's keys for silent members, and for reports about them.
const SILENT: &str = "runtime.silent.";
const OFF: &str = "runtime.off.";

/// Minimum time between two requests to a device during one silence.
const QUERY_INTERVAL: Duration = Duration::from_secs(2);

/// Time for which a member has been silent when the daemon names it.
const SILENCE: Duration = Duration::from_secs(1);

/// Nodes by id, each with only those methods whose power state counts.
pub(crate) type Trusted = BTreeMap<u32, NodePlan>;

/// The node with those trusted methods whose devices have all reported "on" in a check while it
/// ran. `None` if there are none.
pub(crate) fn passed(node: &NodePlan, trust: Trust, found: &[Checked]) -> Option<NodePlan> {
    let has_passed = |method: &Method| {
        let its = found.iter().filter(|it| it.node == node.name && it.method == method.name);
        its.clone().count() >= method.devices.len() && its.clone().all(|it| it.works && it.checked)
    };
    let methods: Vec<Method> = trust.methods.into_iter().filter(has_passed).collect();
    (!methods.is_empty()).then(|| NodePlan { methods, ..node.clone() })
}

/// Requests the power state of silent members, and reports those that are off. Calls `removed` with
/// the node id if the daemon has accepted a report.
///
/// # Errors
/// The connection to the daemon has ended.
pub(crate) async fn watch(
    socket: &Path,
    mut updates: watch::Receiver<Trusted>,
    removed: impl Fn(u32),
) -> Result<Infallible, Error> {
    let daemon = Daemon::open(socket, "power status").await?;
    let (key, map) = (SILENT.to_owned(), Map::Keys);
    let track = Track { map, key, prefix: true, added: true, changed: true, deleted: true };
    daemon.ask(move |daemon| daemon.map_track(0, &track)).await?;
    let mut queries = Queries::default();
    updates.mark_changed();
    loop {
        tokio::select! {
            notice = daemon.next() => {
                if let notice::What::MapChange(change) = notice? {
                    let token = daemon.ask(|daemon| Ok(token_timeout(daemon))).await?;
                    let lost = Instant::now() + token.saturating_sub(SILENCE);
                    queries.on_change(&change.try_into()?, lost);
                }
            }
            Ok(()) = updates.changed() => {
                queries.set_trusted(updates.borrow_and_update().clone());
                let ids: Vec<String> = queries.trusted.keys().map(u32::to_string).collect();
                let ids = Value::text(&ids.join(" "));
                daemon.ask(move |daemon| daemon.map_set(map, TRUSTED_KEY, ids)).await?;
            }
            Some(Ok(Off { node, name, silence, devices })) = queries.tasks.join_next() => {
                let key = format!("{OFF}{node}");
                match daemon.ask(move |daemon| daemon.map_set(map, &key, silence)).await {
                    Ok(()) => {
                        info!(node, "removed {name}: it is silent, and off according to {devices}");
                        removed(node);
                    }
                    // The node has answered in the meantime, or has been removed.
                    Err(Error::Refused { .. }) => {}
                    Err(why) => return Err(why),
                }
            }
        }
    }
}

/// All devices of a method have reported "off" during one silence of a node.
struct Off {
    node: u32,
    name: String,
    /// The daemon's number of that silence.
    silence: Value,
    /// Names of the devices.
    devices: String,
}

/// One task for each trusted method of each silent node.
#[derive(Default)]
struct Queries {
    trusted: Trusted,
    tasks: JoinSet<Off>,
    running: Vec<(u32, AbortHandle)>,
}

impl Queries {
    /// `lost` is the end of the token timeout, if the change begins a silence.
    fn on_change(&mut self, change: &KeyChange, lost: Instant) {
        let id = change.key.strip_prefix(SILENT).and_then(|id| id.parse().ok());
        let Some(node) = id else { return };
        self.abort(node);
        let Some((silence, plan)) = change.new.as_ref().zip(self.trusted.get(&node)) else {
            return;
        };
        for Method { devices, .. } in plan.methods.clone() {
            let (name, silence) = (plan.name.clone(), silence.clone());
            let task = self.tasks.spawn(async move {
                wait_until_off(&name, &devices, lost).await;
                Off { node, name, silence, devices: names(&devices) }
            });
            self.running.push((node, task));
        }
    }

    fn set_trusted(&mut self, trusted: Trusted) {
        let before = std::mem::replace(&mut self.trusted, trusted);
        for (&node, old) in &before {
            if self.trusted.get(&node) != Some(old) {
                self.abort(node);
                info!(node, "no longer watching the power state of {}", old.name);
            }
        }
        for (node, new) in self.trusted.iter().filter(|(id, new)| before.get(id) != Some(new)) {
            let devices = names(new.methods.iter().flat_map(|method| &method.devices));
            info!(node, "watching the power state of {} with {devices}", new.name);
        }
    }

    fn abort(&mut self, node: u32) {
        self.running.extract_if(.., |(of, _)| *of == node).for_each(|(_, task)| task.abort());
    }
}

fn names<'d>(devices: impl IntoIterator<Item = &'d Device>) -> String {
    let mut names: Vec<&str> = devices.into_iter().map(|device| device.name.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names.join(" and ")
}

/// Repeats the request as long as it can end well before the node is `lost`. The fencing begins
/// then, and many devices accept only one login.
async fn wait_until_off(name: &str, devices: &[Device], lost: Instant) {
    let mut is_logged = false;
    loop {
        let began = Instant::now();
        match are_off(devices).await {
            Ok(true) => return,
            Err(why) if !std::mem::replace(&mut is_logged, true) => {
                info!("{name} is silent, and its power state is unknown: {why}");
            }
            Ok(false) | Err(_) => {}
        }
        let took = began.elapsed();
        let next = began + took.max(QUERY_INTERVAL);
        if next + 2 * took > lost {
            return std::future::pending().await;
        }
        sleep_until(next).await;
    }
}

/// Whether all devices report "off", or the error of the first one that fails.
async fn are_off(devices: &[Device]) -> Result<bool, String> {
    for device in devices {
        let called = status(device, &Agents::default()).await;
        if called.worked() {
            return Ok(false);
        }
        if called.0.ended != Ended::Exited(2) {
            return Err(format!("{}: {}", device.name, called.reason()));
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
