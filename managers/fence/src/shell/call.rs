//! Calls a fence agent, with a timeout derived from its metadata and attributes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use agents::{Call, Ended, Outcome, Output, is_secret, run};
use tokio::sync::oneshot;

use crate::plan::{Agents, Device};

/// Time for the agent of a cancelled status request to end by itself.
const LOGOUT_TIME: Duration = Duration::from_secs(10);

/// Result of a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Called(pub Outcome);

impl Called {
    /// Whether the agent reported success.
    #[must_use]
    pub(crate) fn worked(&self) -> bool {
        self.0.is_success()
    }

    /// Result in the wording of the `fenced` log of CMAN.
    #[must_use]
    pub(crate) const fn result(&self) -> &'static str {
        match self.0.ended {
            Ended::Exited(0) => "success",
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue => "error from agent",
            Ended::Impossible(_) => "error from fork",
        }
    }

    /// Cause of a failure in one line.
    #[must_use]
    pub(crate) fn reason(&self) -> String {
        self.0.reason()
    }

    /// Complete output of the agent, or the exit status if there is none.
    #[must_use]
    pub(crate) fn full_output(&self) -> String {
        self.0.full_output()
    }
}

/// Runs the agent of `device`. Without an `action`, the agent uses its default.
pub(crate) async fn call(device: &Device, action: Option<&str>, agents: &Agents) -> Called {
    // Agents read one line for each value. A device may lock the account after a wrong password.
    let is_cut = |(name, value): &&(String, String)| {
        is_secret(name) && value.trim_end().contains(['\n', '\r'])
    };
    if let Some((name, _)) = device.arguments.iter().find(is_cut) {
        let why = format!("{name} contains a line break, which a fence agent cannot receive");
        let (stdout, stderr, took) = (Output::new(0), Output::new(0), Duration::ZERO);
        return Called(Outcome { ended: Ended::Impossible(why), stdout, stderr, took });
    }
    let program = if device.agent.is_empty() { "none" } else { &device.agent };
    let input = device.input(action).into_bytes();
    Called(run(&Call { input, limit: agents.timeout(device), ..Call::new(program) }).await)
}

/// Requests the power state. Each device gets one request of this process at a time.
///
/// Dropping the future does not kill the agent at once. A device may accept only one login, and
/// keep that of a killed client for minutes, during which every fencing would fail.
pub(crate) async fn status(device: &Device, agents: &Agents) -> Called {
    let turn = queue(&device.name).lock_owned().await;
    let (mut reply, result) = oneshot::channel();
    let (device, agents) = (device.clone(), agents.clone());
    tokio::spawn(async move {
        let _turn = turn;
        let abandoned = async {
            reply.closed().await;
            tokio::time::sleep(LOGOUT_TIME).await;
        };
        let called = tokio::select! {
            called = call(&device, Some("status"), &agents) => called,
            () = abandoned => return,
        };
        // The request may have been cancelled.
        let _ = reply.send(called);
    });
    match result.await {
        Ok(called) => called,
        // The runtime is shutting down.
        Err(_) => std::future::pending().await,
    }
}

/// The queue of the status requests to a device.
fn queue(device: &str) -> Arc<tokio::sync::Mutex<()>> {
    static QUEUES: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>> =
        Mutex::new(BTreeMap::new());
    let mut queues = QUEUES.lock().unwrap_or_else(PoisonError::into_inner);
    queues.retain(|_, queue| Arc::strong_count(queue) > 1);
    Arc::clone(queues.entry(device.to_owned()).or_default())
}

#[cfg(test)]
mod tests {
    use super::{Agents, Device, call};

    async fn output(password: &str) -> (bool, String) {
        let arguments = vec![("passwd".to_owned(), password.to_owned())];
        let device = Device { name: String::new(), agent: "cat".into(), arguments, action: None };
        let called = call(&device, None, &Agents::default()).await;
        (called.worked(), called.reason())
    }

    #[tokio::test]
    async fn an_agent_gets_the_whole_password_or_does_not_run() {
        assert_eq!(output("s3cret\n").await, (true, "passwd=(hidden)".to_owned()));
        let why = "passwd contains a line break, which a fence agent cannot receive";
        assert_eq!(output("s3\ncret").await, (false, why.to_owned()));
    }
}
