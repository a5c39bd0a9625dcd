//! Runs the steps of a command one after the other, and prints each of them first. With `--dry-run`
//! they are only printed. Every wait has a timeout, and prints what it waits for.
//!
//! A lost `ssh` connection says nothing about its command, which may have ended or still be
//! running. All steps are idempotent, so the command runs again over a new connection.

use std::fmt;
use std::io::{self, Write};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::execute::{FailedStep, run_stages, write_command};
use super::operation::StepOptions;
use super::plan::{Action, HostTask, Stages, lines};
use super::remote::{CONNECTION_LOST, Remote, RemoteError, in_parallel};
use super::{EXIT_PROBLEM, NAME, Session};

/// Mode of the written files.
const FILE_MODE: u32 = 0o644;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) type StepResult<T = ()> = Result<T, FailedStep>;

pub(super) struct Steps<'a> {
    pub(super) dry_run: bool,
    /// Timeout of each step and each wait, seconds.
    seconds: u32,
    remote: Remote,
    json: bool,
    out: &'a mut dyn Write,
    run: Vec<Value>,
}

impl Steps<'_> {
    pub(super) const fn remote(&self) -> &Remote {
        &self.remote
    }

    /// Prints a line, unless the output is JSON.
    pub(super) fn print(&mut self, line: impl fmt::Display) {
        if !self.json {
            // A closed pipe must not stop the command half-way.
            let _ = writeln!(self.out, "{line}").and_then(|()| self.out.flush());
        }
    }

    /// Runs a shell command on these hosts in parallel.
    pub(super) fn run(&mut self, hosts: &[String], line: &str) -> StepResult {
        self.run_all(&hosts.iter().map(|host| HostTask::run(host, line)).collect::<Vec<_>>())
    }

    /// Runs shell commands in parallel. Returns the first failure.
    pub(super) fn run_all(&mut self, tasks: &[HostTask]) -> StepResult {
        self.announce(tasks);
        if self.dry_run {
            return Ok(());
        }
        let (remote, seconds) = (&self.remote, self.seconds);
        let ended = in_parallel(tasks, |HostTask { host, action }| match action {
            Action::Run(line) => ask(remote, host, line, seconds).map(drop),
            Action::Write { .. } | Action::Copy { .. } => Ok(()),
        });
        ended.into_iter().collect()
    }

    /// Runs the stages of a plan. Returns the first failure.
    pub(super) fn run_plan(&mut self, stages: &Stages) -> StepResult {
        self.run.extend(stages.iter().flatten().map(|task| json!(task)));
        if self.dry_run {
            stages.iter().flat_map(|stage| lines(stage)).for_each(|line| self.print(line));
            return Ok(());
        }
        let remote = self.remote.clone();
        let mut print = |step: &str| self.print(step.lines().next().unwrap_or_default());
        let failed = run_stages(&remote, stages, &mut print).err();
        failed.into_iter().flatten().next().map_or(Ok(()), Err)
    }

    /// Runs a shell command on a host, and prints its output.
    pub(super) fn run_and_print(&mut self, host: &str, line: &str) -> StepResult {
        self.announce(&[HostTask::run(host, line)]);
        if !self.dry_run {
            self.ask(host, line)?.lines().for_each(|line| self.print(format_args!("  {line}")));
        }
        Ok(())
    }

    /// Runs a shell command that is too long to print, and prints its `purpose` instead.
    pub(super) fn run_as(&mut self, host: &str, purpose: &str, line: &str) -> StepResult {
        self.print(format_args!("{host}: {purpose}"));
        self.run.push(json!(HostTask::run(host, line)));
        if self.dry_run { Ok(()) } else { self.ask(host, line).map(drop) }
    }

    /// Prints tasks, and records them for the JSON output.
    fn announce(&mut self, tasks: &[HostTask]) {
        lines(tasks).iter().for_each(|line| self.print(line));
        self.run.extend(tasks.iter().map(|task| json!(task)));
    }

    /// Reboots a host. The connection may end before the command returns, so the caller has to
    /// wait until the node has left.
    pub(super) fn reboot(&mut self, host: &str) -> StepResult {
        let line = "systemctl --no-block reboot";
        self.announce(&[HostTask::run(host, line)]);
        if self.dry_run {
            return Ok(());
        }
        match self.remote.run(host, line, &[], self.seconds) {
            Ok(_) | Err(RemoteError::Failed(CONNECTION_LOST, _)) => Ok(()),
            Err(why) => Err(failed(host, line, why)),
        }
    }

    /// Writes a file on these hosts.
    pub(super) fn write(&mut self, hosts: &[String], path: &str, content: &[u8]) -> StepResult {
        let action = format!("write {path}");
        self.print(format_args!("{}: {action}", hosts.join(" ")));
        self.run.push(json!({ "on": hosts, "write": path }));
        if self.dry_run {
            return Ok(());
        }
        let line = write_command(path, FILE_MODE, content.len());
        let ended = in_parallel(hosts, |host| {
            let written = self.remote.run(host, &line, content, self.seconds);
            written.map_err(|why| failed(host, &action, why))
        });
        ended.into_iter().try_for_each(|ended| ended.map(drop))
    }

    /// Runs a shell command that changes nothing, even in a dry run. Returns its output.
    pub(super) fn ask(&self, host: &str, line: &str) -> StepResult<String> {
        ask(&self.remote, host, line, self.seconds)
    }

    /// Waits until `missing` returns `None`. Until then it returns what is missing, and each change
    /// of that is printed.
    pub(super) fn wait(
        &mut self,
        what: &str,
        mut missing: impl FnMut() -> Option<String>,
    ) -> StepResult {
        let seconds = self.seconds;
        self.print(format_args!("waiting until {what} (at most {seconds} s)"));
        self.run.push(json!({ "wait": what }));
        let end = Instant::now() + Duration::from_secs(seconds.into());
        let mut last = String::new();
        while !self.dry_run {
            let Some(now) = missing() else { break };
            if Instant::now() >= end {
                let host = self.remote.own().cloned().unwrap_or_else(|| "here".to_owned());
                let why = format!("timed out after {seconds} s: {now}");
                return Err(FailedStep { host, action: format!("waiting until {what}"), why });
            }
            if now != last {
                self.print(format_args!("  {now}"));
                last = now;
            }
            thread::park_timeout(POLL_INTERVAL);
        }
        Ok(())
    }
}

fn ask(remote: &Remote, host: &str, line: &str, seconds: u32) -> StepResult<String> {
    let mut ran = remote.run(host, line, &[], seconds);
    if matches!(ran, Err(RemoteError::Failed(CONNECTION_LOST, _))) {
        ran = remote.run(host, line, &[], seconds);
    }
    let ran = ran.map(|output| String::from_utf8_lossy(&output).into_owned());
    ran.map_err(|why| failed(host, line.lines().next().unwrap_or_default(), why))
}

fn failed(host: &str, action: &str, why: RemoteError) -> FailedStep {
    let (RemoteError::Unreachable(why) | RemoteError::Failed(_, why)) = why;
    FailedStep { host: host.to_owned(), action: action.to_owned(), why }
}

impl Session<'_, '_, '_> {
    /// Runs the steps in `work`. After a failure, prints `way_out`: how to continue or to go back.
    pub(super) fn in_steps<'h>(
        &mut self,
        hosts: impl IntoIterator<Item = &'h String>,
        options: &StepOptions,
        way_out: &str,
        work: impl FnOnce(&mut Steps<'_>) -> StepResult,
    ) -> io::Result<u8> {
        let (remote, json) = (self.remote(hosts), self.options.json);
        let StepOptions { dry_run, seconds } = *options;
        let out = &mut *self.streams.out;
        let mut steps = Steps { remote, dry_run, seconds, json, out, run: Vec::new() };
        let failed = work(&mut steps).err();
        if json {
            let of = |it: &FailedStep| json!({ "on": it.host, "deed": it.action, "why": it.why });
            let failed: Vec<Value> = failed.iter().map(of).collect();
            let object = json!({ "steps": steps.run, "failed": failed });
            writeln!(steps.out, "{object}")?;
        }
        let Some(failed) = failed else { return Ok(0) };
        let way_out = if steps.run.is_empty() { "nothing was changed" } else { way_out };
        writeln!(self.streams.err, "{NAME}: {failed}\n{NAME}: {way_out}")?;
        Ok(EXIT_PROBLEM)
    }
}

#[cfg(test)]
mod tests;
