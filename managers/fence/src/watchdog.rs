//! Watchdog fencing, for hosts without a power switch or BMC: a lost node is reset by its own
//! watchdog.
//!
//! A watchdog resets its host unless a program feeds it (writes to the device) in time. `fenced`
//! feeds it only while the cluster works: each write needs a renewal, a message that the quorate
//! partition has ordered a moment ago. A node that is cut off, hangs or has crashed stops feeding,
//! and the other nodes can calculate when its watchdog has reset it at the latest. A node can also
//! be asked to let its watchdog expire.
//!
//! Invariant: the other nodes never report a node as stopped before its watchdog has expired. A
//! write follows its renewal within [`validity`]. After the others have lost the node, the old ring
//! can order a renewal for at most another token timeout, or `pause_grace`. The last close of the
//! device restarts the timeout once more. [`reset_limit`] adds these times. Nothing else may
//! restart the timeout, so `fenced` opens the device only while no node relies on it.
//!
//! The register relies on the watchdog too, so the cluster daemon learns of its stop beforehand.
//!
//! | module | contents |
//! |---|---|
//! | [`table`] | replicated state: which nodes have a running watchdog |
//! | [`feeder`] | when this node feeds its watchdog |
//! | [`judge`] | when another node has been reset |
//! | `limit` | how long that takes, also between different releases |
//! | [`device`] | the device of the kernel |
//! | [`discovery`], [`armed`] | for `cluster fence add`: which device a host has, and whether it runs |
//! | `local` | when the device is opened and stopped |
//! | `service` | the part of `fenced` with the socket and timers |
//! | [`control`] | protocol between `fenced` and its fence agent `fenced_watchdog` |

pub mod armed;
pub mod control;
pub mod device;
pub mod discovery;
pub mod feeder;
pub mod judge;
mod limit;
mod local;
mod service;
#[cfg(test)]
mod simulation;
pub mod table;
pub(crate) mod unannounced;

use std::path::PathBuf;
use std::time::Duration;

use confdb::cluster::fencing::watchdog::{AGENT, default_timeout_with_grace};

pub(crate) use self::limit::Timers;
pub use self::limit::reset_limit;
pub(crate) use self::service::Watchdog;
use crate::plan::{Device, NodePlan, Plan};

/// Device of the kernel, if the configuration names no other.
pub const DEVICE_PATH: &str = "/dev/watchdog0";

/// Settings of a node in a cluster that uses watchdogs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Settings {
    /// Name of this node.
    name: String,
    /// The watchdog of this node; `None` if the node has other fence methods.
    device: Option<DeviceSettings>,
    timers: Timers,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct DeviceSettings {
    path: PathBuf,
    timeout: Duration,
}

impl Settings {
    /// Reads the settings of node `me`. `None` if no node uses a watchdog.
    pub(crate) fn read(plan: &Plan, text: &[u8], me: u32) -> Option<Self> {
        if !plan.nodes.iter().any(|node| device(node).is_some()) {
            return None;
        }
        let timers = Timers::read(text);
        let node = plan.by_id(me);
        let device = node.and_then(device).map(|device| DeviceSettings::read(device, timers));
        let name = node.map(|node| node.name.clone()).unwrap_or_default();
        Some(Self { name, device, timers })
    }
}

impl DeviceSettings {
    fn read(device: &Device, timers: Timers) -> Self {
        let value = |name: &str| {
            let argument = device.arguments.iter().find(|(key, _)| key == name);
            argument.map(|(_, value)| value.trim())
        };
        let seconds = value("timeout").and_then(|text| text.parse().ok());
        let default = || default_timeout_with_grace(timers.token, timers.grace);
        Self {
            path: value("path").map_or_else(|| PathBuf::from(DEVICE_PATH), PathBuf::from),
            timeout: seconds.map_or_else(default, Duration::from_secs),
        }
    }
}

/// The watchdog among the fence devices of a node.
fn device(node: &NodePlan) -> Option<&Device> {
    let mut devices = node.methods.iter().flat_map(|method| &method.devices);
    devices.find(|device| device.agent.rsplit('/').next() == Some(AGENT))
}

/// The id under which the register knows the watchdog of a boot.
pub(crate) fn watchdog_id(boot: &str) -> u64 {
    runtime::digest::of(boot)
}

/// Interval between two renewals.
const fn interval(timeout: Duration) -> Duration {
    Duration::from_millis(millis(timeout) / 10)
}

/// Time from sending a renewal until it no longer allows the node to feed its watchdog.
#[must_use]
pub const fn validity(timeout: Duration) -> Duration {
    Duration::from_millis(millis(timeout) / 4)
}

#[expect(clippy::as_conversions, reason = "no watchdog has a timeout of 2^64 ms")]
const fn millis(timeout: Duration) -> u64 {
    timeout.as_millis() as u64
}
