//! Tests that each host has to run itself: of its fence devices, services and managers.
//!
//! This host calls the library. Another one receives the question as JSON in `cluster answer`.
//! Releases up to 0.3 lack that command, and answer two of them with `fence_tool` and `rg_test`.

use std::io;

use control::{Managers, Unknown, questions};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::NAME;
use super::access::{AccessList, State};
use super::host_report::FenceCheck;
use super::inspect::is_installed;
use super::plan::shell_quote;
use super::remote::{NOT_FOUND, Remote, RemoteError, USAGE_ERROR};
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
    HangingManagers,
    Access,
    /// The view of `cluster-witness vote`, after a new access to the witness.
    Witness,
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
            Self::Access => json!(State::local()),
            Self::Witness => json!(super::witness::record::probe()),
            Self::SetAccess(list) => {
                json!(list.activate().map(|()| true).map_err(io::Error::other)?)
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

    /// The answer of a host; `None` if its release is too old.
    pub(super) fn send<T: DeserializeOwned>(
        &self,
        remote: &Remote,
        host: &str,
    ) -> Result<Option<T>, RemoteError> {
        let output = if remote.is_this_process(host) {
            self.answer().map(|it| it.to_string().into()).map_err(RemoteError::other)
        } else {
            remote.run(host, "cluster answer", json!(self).to_string().as_bytes(), TIMEOUT)
        };
        match output {
            Err(RemoteError::Failed(USAGE_ERROR | NOT_FOUND, _)) => Ok(None),
            output => parse(&output?).map(Some),
        }
    }
}

fn parse<T: DeserializeOwned>(output: &[u8]) -> Result<T, RemoteError> {
    serde_json::from_slice(output).map_err(|_| RemoteError::other("no result"))
}

/// Lets a host request the power state of each node from its fence devices.
pub(super) fn fence_devices(remote: &Remote, host: &str) -> Result<Vec<FenceCheck>, RemoteError> {
    // The exit status only repeats the result.
    let of_old_release =
        || parse(&remote.run(host, "fence_tool check --json || :", &[], TIMEOUT)?);
    let answer = Question::FenceDevices.send::<Devices>(remote, host)?;
    Ok(answer.map_or_else(of_old_release, Ok)?.devices)
}

/// Lets a host test services of a configuration, given by their full names. `None` if `rgmanager`
/// is not installed there.
pub(super) fn start_obstacles(
    remote: &Remote,
    host: &str,
    conf: &str,
    services: &[String],
) -> Result<Option<Obstacles>, RemoteError> {
    let question = Question::StartObstacles { conf: conf.to_owned(), services: services.to_vec() };
    if let Some(answer) = question.send(remote, host)? {
        return Ok(answer);
    }
    let mut found = Obstacles::new();
    for service in services {
        let (kind, name) = service.split_once(':').unwrap_or_default();
        let line = format!("rg_test noop /dev/stdin start {kind} {} >/dev/null", shell_quote(name));
        // Its exit status for a failure, 255, is that of ssh.
        match remote.run(host, &format!("{line} || exit $(($? % 254))"), conf.as_bytes(), TIMEOUT) {
            Ok(_) => {}
            Err(RemoteError::Failed(NOT_FOUND, _)) => return Ok(None),
            Err(why @ RemoteError::Failed(1, _)) => {
                found.push((service.clone(), vec![why.cause().to_owned()]));
            }
            Err(why) => return Err(why),
        }
    }
    Ok(Some(found))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::remote::tests::with_ssh;

    /// A host of release 0.3, whose commands are these shell functions.
    fn old_host<T>(functions: &str, work: impl FnOnce(&Remote) -> T) -> T {
        let script = format!(
            "for line; do :; done; eval \"set -- $line\"; cluster() {{ return 2; }}; {functions}; \
             eval \"$5\""
        );
        with_ssh(&script, work)
    }

    #[test]
    fn an_old_release_answers_with_its_own_tools() {
        let fence_tool = r#"fence_tool() { echo '{"devices":[{"node":"a"}]}'; return 1; }"#;
        let devices = old_host(fence_tool, |remote| fence_devices(remote, "old"));
        assert_eq!(devices.unwrap()[0].node, "a");
        let silent = old_host("fence_tool() { return 1; }", |it| fence_devices(it, "old"));
        assert!(silent.is_err(), "no result is not an empty list");

        let services = ["service:a b", "service:good"].map(str::to_owned);
        let test = |remote: &Remote| start_obstacles(remote, "old", "", &services).unwrap();
        let rg_test = r#"rg_test() { test "$5" = good || { echo no unit >&2; return 255; }; }"#;
        let obstacle = (services[0].clone(), vec!["no unit".to_owned()]);
        assert_eq!(old_host(rg_test, test), Some(vec![obstacle]));
        assert_eq!(old_host("rg_test() { return 127; }", test), None);
    }
}
