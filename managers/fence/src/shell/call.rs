//! Calls a fence agent, with a timeout derived from its metadata and attributes.

use std::time::Duration;

use agents::{Call, Ended, Outcome, Output, is_secret, run};

use crate::plan::{Agents, Device};

/// Result of a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Called(pub Outcome);

impl Called {
    /// Whether the agent reported success.
    #[must_use]
    pub fn worked(&self) -> bool {
        self.0.is_success()
    }

    /// Result in the wording of the `fenced` log of CMAN.
    #[must_use]
    pub const fn result(&self) -> &'static str {
        match self.0.ended {
            Ended::Exited(0) => "success",
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue => "error from agent",
            Ended::Impossible(_) => "error from fork",
        }
    }

    /// Cause of a failure in one line.
    #[must_use]
    pub fn reason(&self) -> String {
        self.0.reason()
    }

    /// Complete output of the agent, or the exit status if there is none.
    #[must_use]
    pub fn full_output(&self) -> String {
        self.0.full_output()
    }
}

/// Runs the agent of `device`. Without an `action`, the agent uses its default.
pub async fn call(device: &Device, action: Option<&str>, agents: &Agents) -> Called {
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
