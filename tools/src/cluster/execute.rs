//! Runs the steps of a plan on their hosts.
//!
//! The steps of a stage run in parallel. The next stage starts after all of them have succeeded.
//! Files are written atomically.

use std::fmt;

use super::finding::Finding;
use super::plan::{Action, HostTask, STEP_TIMEOUT, Stages, lines, shell_quote};
use super::remote::{Remote, RemoteError, in_parallel};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FailedStep {
    pub(super) host: String,
    pub(super) action: String,
    pub(super) why: String,
}

impl FailedStep {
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
        write!(f, "{host}: {action}: {why}")
    }
}

/// Runs all stages, and passes each step to `log` when its stage starts. Returns the failed steps
/// of the first stage that fails.
pub(super) fn run_stages(
    remote: &Remote,
    stages: &Stages,
    log: &mut dyn FnMut(&str),
) -> Result<(), Vec<FailedStep>> {
    for stage in stages.iter().filter(|stage| !stage.is_empty()) {
        lines(stage).iter().for_each(|line| log(line));
        let mut hosts: Vec<&str> = stage.iter().map(|step| step.host.as_str()).collect();
        hosts.dedup();
        hosts.sort_unstable();
        hosts.dedup();
        let done = in_parallel(&hosts, |host| {
            stage
                .iter()
                .filter(|step| step.host == **host)
                .try_for_each(|step| run_step(remote, step))
        });
        let failed: Vec<FailedStep> = done.into_iter().filter_map(Result::err).collect();
        if !failed.is_empty() {
            return Err(failed);
        }
    }
    Ok(())
}

fn run_step(remote: &Remote, step: &HostTask) -> Result<(), FailedStep> {
    let HostTask { host, action } = step;
    let run = |host: &str, line: &str, input: &[u8]| remote.run(host, line, input, STEP_TIMEOUT);
    let done = match action {
        Action::Run(line) => run(host, line, &[]).map(drop),
        Action::Write { path, mode, text } => {
            run(host, &write_command(path, *mode, text.len()), text.as_bytes()).map(drop)
        }
        Action::Copy { from, source, path, mode } => {
            run(from, &format!("cat {}", shell_quote(source)), &[]).and_then(|content| {
                run(host, &write_command(path, *mode, content.len()), &content).map(drop)
            })
        }
    };
    done.map_err(|why| {
        let action = action.to_string().lines().next().unwrap_or_default().to_owned();
        let (RemoteError::Unreachable(mut output) | RemoteError::Failed(_, mut output)) = why;
        if action.starts_with("systemctl start") {
            // systemctl only refers to the journal, so the last log lines are added.
            let log = "journalctl -q -u clusterd -p warning -o cat -n 3 --no-pager";
            let log = run(host, log, &[]).unwrap_or_default();
            output = format!("{output}\n{}", String::from_utf8_lossy(&log).trim());
        }
        FailedStep { host: host.clone(), action, why: output.trim().to_owned() }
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
