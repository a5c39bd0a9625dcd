//! Tests that each host has to run itself: of its fence devices, services and managers.
//!
//! This host calls the library. Another one receives the question as JSON in `cluster answer`.

use std::io;

use control::{Managers, Unknown, questions};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::NAME;
use super::access::{AccessList, State};
use super::backend::{Inspect, RealCluster};
use super::condition::{Condition, Unmet};
use super::host_report::FenceCheck;
use super::inspect::is_installed;
use super::remote::{Remote, RemoteError};
use crate::loader::Environment;

/// Seconds. Each agent has a shorter timeout of its own.
const TIMEOUT: u32 = 150;

/// Services that could not start, each with its reasons.
type Obstacles = Vec<(String, Vec<String>)>;

/// The names in JSON are part of the protocol between releases.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    FenceDevices,
    StartObstacles {
        conf: String,
        services: Vec<String>,
    },
    IsUp {
        conf: String,
        service: String,
    },
    /// Whether these services run on any node.
    Running(Vec<String>),
    HangingManagers,
    Access,
    /// The view of `cluster-witness vote`, after a new access to the witness.
    Witness,
    /// The watchdog of the host: the one at this path, or any.
    Watchdog(Option<String>),
    /// The only question that changes something.
    SetAccess(AccessList),
}

#[derive(Serialize, Deserialize)]
struct Devices {
    devices: Vec<FenceCheck>,
}

impl Question {
    /// The answer of this host.
    pub(super) fn answer(&self) -> io::Result<Value> {
        Ok(match self {
            Self::FenceDevices => json!(Devices { devices: questions::fence_devices(NAME)? }),
            Self::IsUp { conf, service } => {
                json!(questions::is_up(conf.as_bytes(), service, tempfile::tempdir()?.path())?)
            }
            Self::Running(names) => {
                let facts = RealCluster::at(&Environment::from_env().socket).facts();
                let facts = facts.map_err(|why| Unmet::Pending(why.what));
                json!(facts.and_then(|it| Condition::Running(names.clone()).check(&it)))
            }
            Self::Access => json!(State::local()),
            Self::Witness => json!(super::witness::record::probe()),
            Self::Watchdog(path) => json!(super::fence::watchdog::hosts::inspect(path.as_deref())),
            Self::SetAccess(list) => {
                json!(list.activate().map(|()| true)?)
            }
            Self::HangingManagers => {
                let managers = Managers::beside(&Environment::from_env().socket);
                let errors = [
                    ("fenced", managers.fencing().err()),
                    ("rgmanager", managers.services().err()),
                ];
                errors
                    .into_iter()
                    .filter(|it| it.1 == Some(Unknown::NoReply))
                    .map(|it| it.0)
                    .collect()
            }
            Self::StartObstacles { .. } if !is_installed("rg_test") => Value::Null,
            Self::StartObstacles { conf, services } => {
                json!(questions::start_obstacles(conf.as_bytes(), services)?)
            }
        })
    }

    /// The answer of a host.
    pub(super) fn send<T: DeserializeOwned>(
        &self,
        remote: &Remote,
        host: &str,
    ) -> Result<T, RemoteError> {
        let output = if remote.is_this_process(host) {
            self.answer().map(|it| it.to_string().into()).map_err(RemoteError::other)
        } else {
            remote.run(host, "cluster answer", json!(self).to_string().as_bytes(), TIMEOUT)
        };
        serde_json::from_slice(&output?).map_err(|_| RemoteError::other("no result"))
    }
}

/// Lets a host request the power state of each node from its fence devices.
pub(super) fn fence_devices(remote: &Remote, host: &str) -> Result<Vec<FenceCheck>, RemoteError> {
    Ok(Question::FenceDevices.send::<Devices>(remote, host)?.devices)
}

/// Lets a host test services of a configuration, given by their full names. `None` if `rgmanager`
/// is not installed there.
pub(super) fn start_obstacles(
    remote: &Remote,
    host: &str,
    conf: &str,
    services: &[String],
) -> Result<Option<Obstacles>, RemoteError> {
    Question::StartObstacles { conf: conf.to_owned(), services: services.to_vec() }
        .send(remote, host)
}
