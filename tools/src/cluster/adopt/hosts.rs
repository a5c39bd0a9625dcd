//! The access of `cluster adopt` to the nodes.

use std::time::Duration;

use super::step::Step;
use crate::cluster::host_report::EngineReport;

/// Why a phase has failed, for the user: one line for each node.
pub(super) type Failure = String;

/// The name and the state of each node.
pub(super) type Reports = Vec<(String, EngineReport)>;

/// Access to the nodes: `ssh`, or a model in the tests.
pub(super) trait Hosts {
    /// Runs steps on different nodes in parallel. Returns the output or the error of each.
    fn run(&mut self, steps: &[(String, Step)]) -> Vec<Result<String, String>>;

    /// The nodes that answer, and an error for each of the others.
    fn inspect(&mut self) -> (Reports, Vec<Failure>);

    /// Waits before the next attempt. Returns the time of a monotonic clock.
    fn pause(&mut self) -> Duration;

    /// Shows the progress to the user.
    fn print(&mut self, line: &str);

    /// Reports something that is left for the user, also if no progress is shown.
    fn warn(&mut self, line: &str);
}

impl dyn Hosts + '_ {
    pub(super) fn on(&mut self, node: &str, step: Step) -> Result<String, Failure> {
        let result = self.run(&[(node.to_owned(), step)]).pop().unwrap_or(Err(String::new()));
        result.map_err(|why| format!("{node}: {why}"))
    }

    /// Runs a step on each node that has one.
    pub(super) fn on_each(
        &mut self,
        nodes: &[String],
        step: &dyn Fn(&str) -> Option<Step>,
    ) -> Result<(), Failure> {
        let steps: Vec<_> = nodes.iter().filter_map(|it| Some((it.clone(), step(it)?))).collect();
        let results = steps.iter().zip(self.run(&steps));
        none(results.filter_map(|((node, _), it)| Some(format!("{node}: {}", it.err()?))))
    }

    pub(super) fn inspect_all(&mut self) -> Result<Reports, Failure> {
        let (reports, failures) = self.inspect();
        none(failures).map(|()| reports)
    }

    /// Repeats an attempt until it succeeds. Returns its last error after `timeout`.
    pub(super) fn retry(
        &mut self,
        timeout: Duration,
        attempt: &mut dyn FnMut(&mut dyn Hosts) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut start = None;
        while let Err(why) = attempt(self) {
            let now = self.pause();
            if now - *start.get_or_insert(now) >= timeout {
                return Err(why);
            }
        }
        Ok(())
    }
}

/// Succeeds if there is no failure.
pub(super) fn none(failures: impl IntoIterator<Item = Failure>) -> Result<(), Failure> {
    let failures: Vec<Failure> = failures.into_iter().collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}
