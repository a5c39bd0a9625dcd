//! Runs tasks on their hosts. Files are written atomically.

use std::fmt;

use serde::Serialize;

use super::finding::Finding;
use super::plan::{Action, HostTask, shell_quote};
use super::remote::{Remote, RemoteError, in_parallel};

/// Prints the last warnings of the daemon.
const JOURNAL: &str = "journalctl -q -u clusterd -p warning -o cat -n 3 --no-pager";

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(super) struct FailedStep {
    #[serde(rename = "on")]
    pub(super) host: String,
    /// Empty if `why` is a complete sentence.
    #[serde(rename = "deed")]
    pub(super) action: String,
    pub(super) why: String,
}

impl FailedStep {
    pub(super) fn because(host: &str, why: &str) -> Self {
        Self { host: host.to_owned(), action: String::new(), why: why.to_owned() }
    }

    /// A shell command that has failed.
    pub(super) fn of(host: &str, line: &str, why: &RemoteError) -> Self {
        let action = line.lines().next().unwrap_or_default().to_owned();
        let output = Some(why.output().trim()).filter(|it| !it.is_empty());
        Self {
            action,
            ..Self::because(
                host,
                output.unwrap_or("it was interrupted, or failed without a message"),
            )
        }
    }

    /// A step that these problems prevent.
    pub(super) fn refused(host: &str, action: &str, problems: &[Finding]) -> Self {
        let texts = problems.iter().map(|it| format!("{} ({})", it.what, it.remedy));
        let why = texts.collect::<Vec<_>>().join("; ");
        Self { host: host.to_owned(), action: action.to_owned(), why }
    }
}

impl fmt::Display for FailedStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, action, why } = self;
        if action.is_empty() { f.write_str(why) } else { write!(f, "{host}: {action}: {why}") }
    }
}

/// Runs tasks: in parallel on different hosts, and in their order on each. Returns the first
/// failure of each host.
pub(super) fn run_tasks(remote: &Remote, tasks: &[HostTask], seconds: u32) -> Vec<FailedStep> {
    let mut hosts: Vec<&str> = tasks.iter().map(|task| task.host.as_str()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let remote = &remote.clone().with_shell();
    let done = in_parallel(&hosts, |host| {
        let mut its = tasks.iter().filter(|task| task.host == **host);
        its.try_for_each(|task| run_task(remote, task, seconds))
    });
    done.into_iter().filter_map(Result::err).collect()
}

fn run_task(remote: &Remote, task: &HostTask, seconds: u32) -> Result<(), FailedStep> {
    let HostTask { host, action } = task;
    let write = |path: &str, mode: u32, content: &[u8]| {
        remote.run(host, &write_command(path, mode, content.len()), content, seconds).map(drop)
    };
    let done = match action {
        Action::Run(line) | Action::Ensure(line) | Action::Script { line, .. } => {
            remote.run_idempotent(host, line, seconds).map(drop)
        }
        Action::Write { path, mode, text } => write(path, *mode, text.as_bytes()),
        Action::Copy { from, source, path, mode } => remote
            .run(from, &format!("cat {}", shell_quote(source)), &[], seconds)
            .and_then(|content| write(path, *mode, &content)),
    };
    done.map_err(|why| {
        let mut failed = FailedStep::of(host, &action.to_string(), &why);
        if failed.action == super::plan::join::START_DAEMON {
            // systemctl only refers to the journal, so the last log lines are added.
            let log = remote.run_idempotent(host, JOURNAL, seconds).unwrap_or_default();
            failed.why = format!("{}\n{}", failed.why, log.trim()).trim().to_owned();
        }
        failed
    })
}

/// A shell command that writes stdin to a file if it has `size` bytes, so that a broken connection
/// leaves no partial file. The previous file gets the suffix `.old`.
pub(super) fn write_command(path: &str, mode: u32, size: usize) -> String {
    format!(
        "f={}; mkdir -p \"${{f%/*}}\" && umask 077 && cat >\"$f.new\" && \
         test \"$(wc -c <\"$f.new\")\" -eq {size} && chmod {mode:o} \"$f.new\" && \
         {{ test ! -e \"$f\" || cp -p \"$f\" \"$f.old\"; }} && sync \"$f.new\" && \
         mv -f \"$f.new\" \"$f\"",
        shell_quote(path)
    )
}

#[cfg(test)]
mod tests;
