//! Asks Pacemaker's scheduler what it would do if the maintenance mode ended now.
//!
//! The status after a restart comes from probes, and may differ from the one before. The resources
//! have not been touched yet, so the administrator can still prevent a needless stop.

use text::printable;

use super::hosts::{Failure, Hosts};
use super::prediction::{attribute, summary, without_maintenance};
use super::step::Step;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Forecast {
    Idle,
    /// A resource or a node has failed. A longer maintenance would prolong the outage.
    Recovery(String),
    /// These actions would interrupt resources that work.
    Disruption(String),
}

impl Forecast {
    pub(super) fn query(hosts: &mut dyn Hosts, node: &str) -> Result<Self, Failure> {
        let cib = hosts.on(node, Step::QueryCib)?;
        let output = hosts.on(node, Step::Simulate(without_maintenance(&cib).join("\n")))?;
        Ok(Self::of(&cib, summary(&output).map_err(|why| format!("{node}: {why}"))?))
    }

    fn of(cib: &str, mut actions: Vec<String>) -> Self {
        // A fence device ends with its Pacemaker, and nothing is lost when it starts or moves.
        let devices = cib.lines().filter(|line| attribute(line, "class") == Some("stonith"));
        let devices: Vec<&str> = devices.filter_map(|line| attribute(line, "id")).collect();
        actions.retain(|action| {
            let object = action.split([' ', ':']).nth(1).unwrap_or_default();
            let is_unfencing = verb(action) == "Fence" && object == "(on)";
            !(devices.contains(&object) || is_unfencing || action.ends_with("(blocked)"))
        });
        let text = printable(&actions.join(", ")).to_string();
        let has = |verbs: &[&str]| actions.iter().any(|it| verbs.contains(&verb(it)));
        // An order restarts the resources after one that starts. A move may have another cause.
        let is_explained = |it: &String| {
            ["Start", "Recover", "Promote"].contains(&verb(it))
                || verb(it) == "Restart" && has(&["Start", "Recover"])
        };
        if actions.is_empty() {
            Self::Idle
        } else if has(&["Fence"]) || actions.iter().all(is_explained) {
            Self::Recovery(text)
        } else {
            Self::Disruption(text)
        }
    }
}

fn verb(action: &str) -> &str {
    action.split(' ').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::Forecast;

    fn forecast(actions: &str) -> Forecast {
        let cib = include_str!("prediction/cib.xml");
        Forecast::of(cib, actions.split(", ").map(str::to_owned).collect())
    }

    #[test]
    fn fence_devices_and_blocked_actions_do_not_count() {
        let actions = "Start fence ( a ), Move fence:1 ( a -> b ), Fence (on) a 'required', \
                       Start web ( a ) due to unrunnable db start (blocked)";
        assert_eq!(forecast(actions), Forecast::Idle);
    }

    #[test]
    fn only_a_failure_justifies_a_stop() {
        for actions in [
            "Stop web ( a )",
            "Restart web ( a )",
            "Demote db:0 ( a ), Promote db:1 ( b )",
            "Start ping ( a ), Move web ( a -> b )",
            "New web",
        ] {
            assert_eq!(forecast(actions), Forecast::Disruption(actions.to_owned()));
        }
        for actions in ["Start db ( a ), Restart web ( a )", "Promote db:1", "Fence (reboot) c"] {
            assert_eq!(forecast(actions), Forecast::Recovery(actions.to_owned()));
        }
    }
}
