//! The runner of all commands that change something. With `--dry-run`, it only prints the steps.
//! Every wait has a timeout, and prints what it waits for.
//!
//! Most commands pass a complete [`Plan`]. Those that read the output of their own steps, such as
//! `cluster upgrade`, call the methods for single steps.

use std::fmt;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use control::questions::resource_changes;
use control::{Code, Facts, Operation, Unknown};
use serde_json::json;
use text::printable_lines;

use super::backend::{Backend, Source};
use super::command::{Checked, Detail, Plan, Progress, Step};
use super::condition::{Condition, Unmet};
use super::edit::Editor;
use super::execute::{FailedStep, write_command};
use super::finding::{self, Finding, any_problem, list};
use super::flags::StepOptions;
use super::live::{describe, location, progress};
use super::mode::ModeChange;
use super::outcome::{Outcome, UNCHANGED};
use super::plan::{Action, HostTask, lines};
use super::remote::{CONNECTION_LOST, Remote, RemoteError, in_parallel};
use super::{EXIT_PROBLEM, EXIT_REFUSED, gate};

/// Mode of the written files.
const FILE_MODE: u32 = 0o644;

/// With [`Detail::Result`], a wait prints its reason after this time.
const SILENT_WAIT: Duration = Duration::from_secs(10);

/// Attempts to change a mode while other administrators change the configuration.
const MAX_ATTEMPTS: u32 = 5;

/// Maximum number of services in the closing line.
const MAX_SHOWN: usize = 6;

pub(super) type StepResult<T = ()> = Result<T, FailedStep>;

pub(super) struct Steps<'a> {
    pub(super) dry_run: bool,
    pub(super) cluster: &'a dyn Backend,
    pub(super) detail: Detail,
    /// Timeout of each step and each wait, seconds.
    seconds: u32,
    remote: &'a Remote,
    /// Receives the progress.
    out: &'a mut dyn Write,
    /// Receives the warnings, unless they are only recorded.
    pub(super) err: Option<&'a mut dyn Write>,
    /// A wait fails as soon as this is set.
    pub(super) interrupt: Option<&'a AtomicBool>,
    /// See [`Plan::hides_versions`].
    hides_versions: bool,
    outcome: Outcome,
    /// Whether the last step was refused, and so has changed nothing.
    was_refused: bool,
}

impl<'a> Steps<'a> {
    pub(super) fn new(
        cluster: &'a dyn Backend,
        remote: &'a Remote,
        options: StepOptions,
        out: &'a mut dyn Write,
    ) -> Self {
        let StepOptions { dry_run, seconds } = options;
        let (detail, outcome) = (Detail::default(), Outcome::default());
        Self {
            dry_run,
            cluster,
            detail,
            seconds,
            remote,
            out,
            err: None,
            interrupt: None,
            hides_versions: false,
            outcome,
            was_refused: false,
        }
    }

    /// Runs a plan, unless it has problems.
    pub(super) fn carry_out(mut self, plan: Plan) -> Outcome {
        let Plan {
            steps,
            findings,
            effects,
            result,
            shown,
            recovery,
            undo,
            detail,
            hides_versions,
        } = plan;
        if any_problem(&findings) {
            return Outcome::refused(findings);
        }
        self.detail = self.detail.max(detail);
        self.hides_versions = hides_versions;
        findings.into_iter().for_each(|it| self.warn(it));
        self.outcome.effects = effects.iter().map(ToString::to_string).collect();
        if self.detail > Detail::Result && !self.dry_run {
            effects.iter().for_each(|effect| self.print(effect));
        }
        let done = self.all(steps);
        if self.dry_run {
            effects.iter().for_each(|effect| self.print(effect));
        }
        if self.was_refused && !undo.is_empty() && self.all(undo).is_ok() {
            (self.outcome.changed, self.was_refused) = (false, true);
        }
        let done = done.map(|()| self.closing_line(result, &shown));
        self.finish(done, &recovery)
    }

    /// Ends the command with its closing line, or with the way out of a failure.
    pub(super) fn finish(self, done: StepResult<String>, recovery: &str) -> Outcome {
        let mut outcome = self.outcome;
        outcome.result = match done {
            Ok(_) if self.dry_run && outcome.changed => format!("dry run: {UNCHANGED}"),
            Ok(result) => result,
            Err(failed) => {
                outcome.failed.insert(0, failed);
                let is_refusal = self.was_refused && !outcome.changed;
                outcome.status = if is_refusal { EXIT_REFUSED } else { EXIT_PROBLEM };
                if is_refusal || outcome.steps.is_empty() { UNCHANGED } else { recovery }.to_owned()
            }
        };
        outcome
    }

    fn closing_line(&self, result: String, shown: &[String]) -> String {
        let facts = (!shown.is_empty()).then(|| self.cluster.facts().ok()).flatten();
        let mut parts = Vec::from_iter(Some(result).filter(|it| !it.is_empty()));
        for name in shown.iter().take(MAX_SHOWN) {
            let clone = name.strip_prefix("service:").map(|it| format!("clone:{it}"));
            let role =
                if clone.is_some_and(|it| shown.contains(&it)) { "its primary " } else { "" };
            let place = facts.as_ref().map(|facts| location(facts, name));
            let place = place.unwrap_or_else(|| format!("the state of {name} is unknown"));
            parts.push(format!("{role}{place}"));
        }
        let more = shown.len().saturating_sub(MAX_SHOWN);
        parts.extend((more > 0).then(|| format!("{more} more")));
        parts.join("; ")
    }

    pub(super) fn all(&mut self, steps: impl IntoIterator<Item = Step>) -> StepResult {
        steps.into_iter().try_for_each(|step| self.step(step))
    }

    pub(super) fn step(&mut self, step: Step) -> StepResult {
        self.was_refused = false;
        match step {
            Step::Tasks(tasks) => self.run_all(&tasks),
            Step::Reboot(host) => self.reboot(&host),
            Step::Activate(editor) => self.activate(&editor),
            Step::Reload(tasks) => {
                let done = self.run_all(&tasks);
                self.was_refused = done.is_err();
                done
            }
            Step::Set(change) => self.set(&change),
            Step::Operate(names, operation) => self.operate(&names, operation, true),
            Step::Attempt(names, operation) => self.operate(&names, operation, false),
            Step::Confirm(id, name) => {
                self.announce(&format!("confirm that {name} is off"), json!({ "confirm": name }));
                let done =
                    if self.dry_run { Ok(()) } else { self.cluster.confirm(id, self.seconds) };
                self.note_reply(done.as_ref().is_err_and(is_refusal));
                done.map_err(|why| self.failure(format!("fenced {why}")))
            }
            Step::Wait(condition) => {
                let cluster = self.cluster;
                self.poll(&condition.to_string(), || {
                    condition.check(&cluster.facts().map_err(|why| Unmet::Pending(why.what))?)
                })
            }
            Step::WaitOn(host, services) => self.wait_on(&host, &services),
            Step::Until(what, missing) => self.wait(&what, missing),
            Step::Track(what, progress) => self.track(&what, progress),
            Step::Note(line) => {
                if !self.dry_run {
                    self.print(line);
                }
                Ok(())
            }
            Step::Warn(finding) => {
                self.warn(finding);
                Ok(())
            }
            Step::Later(plan) => {
                let steps = plan(self.cluster).map_err(|problems| {
                    self.was_refused = true;
                    let host = problems.first().and_then(|it| it.nodes.first());
                    FailedStep::refused(host.map_or("", String::as_str), "continuing", &problems)
                })?;
                self.all(steps)
            }
            Step::Call(what, work) => self.call(&what, work),
        }
    }

    /// Runs work that is no shell command, unless this is a dry run.
    pub(super) fn call(
        &mut self,
        what: &str,
        work: impl FnOnce() -> Checked<Vec<Step>>,
    ) -> StepResult {
        self.announce(what, json!({ "call": what }));
        self.note_reply(false);
        let steps = if self.dry_run { Ok(Vec::new()) } else { work() };
        self.all(steps.map_err(|problems| {
            let host = problems.first().and_then(|it| it.nodes.first());
            FailedStep::refused(host.map_or("", String::as_str), what, &problems)
        })?)
    }

    /// Prints a line of progress.
    pub(super) fn print(&mut self, line: impl fmt::Display) {
        let line = line.to_string();
        // A closed pipe must not stop the command half-way.
        let _ = writeln!(self.out, "{}", printable_lines(&line)).and_then(|()| self.out.flush());
    }

    fn warn(&mut self, warning: Finding) {
        if !self.outcome.findings.contains(&warning) {
            let _ =
                self.err.as_mut().map(|err| finding::print(std::slice::from_ref(&warning), *err));
            self.outcome.findings.push(warning);
        }
    }

    /// Records a step for the JSON output, and prints it if steps are requested.
    fn announce(&mut self, text: &str, object: serde_json::Value) {
        self.outcome.steps.push(object);
        self.show(text);
    }

    fn show(&mut self, step: &str) {
        if self.dry_run {
            self.print(step);
        } else if self.detail == Detail::Steps {
            self.print(step.lines().next().unwrap_or_default());
        }
    }

    /// Records whether a request was refused. Otherwise it may have changed something.
    fn note_reply(&mut self, is_refused: bool) {
        self.was_refused = is_refused;
        self.outcome.changed |= !is_refused;
    }

    fn failure(&self, why: impl fmt::Display) -> FailedStep {
        FailedStep::because(self.remote.own().map_or("", String::as_str), &why.to_string())
    }

    pub(super) fn facts(&self) -> StepResult<Facts> {
        self.cluster.facts().map_err(|why| self.failure(why.what))
    }

    /// Runs a shell command on these hosts in parallel.
    pub(super) fn run(&mut self, hosts: &[String], line: &str) -> StepResult {
        self.step(Step::run(hosts, line))
    }

    /// Runs tasks. Returns the first failure, and records the others.
    pub(super) fn run_all(&mut self, tasks: &[HostTask]) -> StepResult {
        lines(tasks).iter().for_each(|line| self.show(line));
        self.outcome.steps.extend(tasks.iter().map(|task| json!(task)));
        self.outcome.changed |= tasks.iter().any(|it| !matches!(it.action, Action::Ensure(_)));
        if self.dry_run || tasks.is_empty() {
            return Ok(());
        }
        let mut failed = self.cluster.run(tasks, self.seconds).into_iter();
        let first = failed.next();
        self.outcome.failed.extend(failed);
        first.map_or(Ok(()), Err)
    }

    /// Records a shell command as a step with this text. Returns whether to run it.
    fn begin(&mut self, host: &str, text: &str, line: &str) -> bool {
        self.announce(&format!("{host}: {text}"), json!(HostTask::run(host, line)));
        self.note_reply(false);
        !self.dry_run
    }

    /// Runs a shell command on a host, and prints its output.
    pub(super) fn run_and_print(&mut self, host: &str, line: &str) -> StepResult {
        if self.begin(host, line, line) {
            self.query(host, line)?.lines().for_each(|line| self.print(format_args!("  {line}")));
        }
        Ok(())
    }

    /// Runs a shell command that is too long to print, and prints its `purpose` instead.
    pub(super) fn run_as(&mut self, host: &str, purpose: &str, line: &str) -> StepResult {
        if self.begin(host, purpose, line) { self.query(host, line).map(drop) } else { Ok(()) }
    }

    /// Reboots a host. The connection may end before the command returns, so the caller has to
    /// wait until the node has left.
    fn reboot(&mut self, host: &str) -> StepResult {
        let line = "systemctl --no-block reboot";
        if !self.begin(host, line, line) {
            return Ok(());
        }
        match self.remote.run(host, line, &[], self.seconds) {
            Ok(_) | Err(RemoteError::Failed(CONNECTION_LOST, _)) => Ok(()),
            Err(why) => Err(FailedStep::of(host, line, &why)),
        }
    }

    /// Writes a file on these hosts.
    pub(super) fn write(&mut self, hosts: &[String], path: &str, content: &[u8]) -> StepResult {
        let action = format!("write {path}");
        let text = format!("{}: {action}", hosts.join(" "));
        self.announce(&text, json!({ "on": hosts, "write": path }));
        if self.dry_run {
            return Ok(());
        }
        let line = write_command(path, FILE_MODE, content.len());
        let (remote, seconds) = (self.remote, self.seconds);
        let ended = in_parallel(hosts, |host| {
            let written = remote.run(host, &line, content, seconds);
            written.map_err(|why| FailedStep::of(host, &action, &why))
        });
        ended.into_iter().try_for_each(|ended| ended.map(drop))
    }

    /// Runs a shell command that changes nothing, even in a dry run. Returns its output.
    pub(super) fn query(&self, host: &str, line: &str) -> StepResult<String> {
        let ran = self.remote.run_idempotent(host, line, self.seconds);
        ran.map_err(|why| FailedStep::of(host, line, &why))
    }

    fn activate(&mut self, editor: &Editor) -> StepResult {
        let version = editor.next_version();
        self.outcome.steps.push(json!({ "activate": version }));
        let difference = editor.difference();
        self.outcome.difference = difference.as_ref().cloned().unwrap_or_default();
        if self.dry_run {
            let difference = difference.map_err(|why| self.failure(why))?;
            self.print(difference.trim_end());
            let changes = resource_changes(editor.original(), editor.text().as_bytes());
            changes
                .map_err(|why| self.failure(why.to_string()))?
                .iter()
                .for_each(|it| self.print(it));
            self.note_reply(false);
            return Ok(());
        }
        if editor.is_replaced() {
            self.print(difference.unwrap_or_else(|why| why.to_string()).trim_end());
        }
        let done = self.cluster.activate(editor);
        self.note_reply(done.is_err());
        let version = done.map_err(|why| self.failure(why))?;
        if !self.hides_versions || self.detail == Detail::Steps {
            self.print(format_args!("all nodes use version {version} of the configuration"));
        }
        Ok(())
    }

    fn set(&mut self, change: &ModeChange) -> StepResult {
        self.announce(&change.to_string(), json!({ "set": change.to_string() }));
        if self.dry_run {
            self.note_reply(false);
            return Ok(());
        }
        self.was_refused = true;
        let mut refusal: Option<(u64, String)> = None;
        for _ in 0..MAX_ATTEMPTS {
            let source = self.cluster.configuration().map_err(|why| self.failure(why.what))?;
            let Source::File(version, text) = source else { break };
            if refusal.as_ref().is_some_and(|(tried, _)| *tried == version) {
                break;
            }
            let editor = change.edit(version, &text).map_err(|why| self.failure(why.what))?;
            let done = editor.is_changed().then(|| self.cluster.activate(&editor)).transpose();
            let Err(why) = &done else {
                self.outcome.changed |= editor.is_changed();
                self.was_refused = false;
                if let (Ok(Some(new)), true) = (done, self.detail > Detail::Result) {
                    self.print(format_args!("version {new} of cluster.conf is active"));
                }
                let is_managed = self.facts()?.services != Err(Unknown::NotRunning);
                return self.all(is_managed.then_some(Step::Wait(Condition::Applied)));
            };
            refusal = Some((version, why.to_string()));
        }
        let why = refusal.map_or_else(|| "the cluster has no cluster.conf".to_owned(), |it| it.1);
        Err(self.failure(why))
    }

    /// Sends requests to `rgmanager`. With `is_strict`, each of them has to succeed.
    fn operate(&mut self, names: &[String], operation: Operation, is_strict: bool) -> StepResult {
        if names.is_empty() {
            return Ok(());
        }
        let text = format!("{} {}", verb(operation), list(names));
        self.announce(&text, json!({ "request": verb(operation), "services": names }));
        if self.dry_run {
            self.note_reply(false);
            return Ok(());
        }
        let replies = self.cluster.operate(names, operation, self.seconds);
        let is_done = |code: Code| {
            // The record of a removed service ends with its stop.
            let is_gone = code == Code::NoService
                && matches!(operation, Operation::Disable | Operation::Stop);
            is_gone || matches!(code, Code::Success | Code::Runs)
        };
        let is_refused = |reply: &Result<Code, Unknown>| match reply {
            Ok(code) if is_done(*code) => false,
            Ok(code) => [Code::NoService, Code::Frozen, Code::Permission].contains(code),
            Err(why) => is_refusal(why),
        };
        self.note_reply(replies.iter().all(is_refused));
        for (name, reply) in names.iter().zip(&replies) {
            let why = match reply {
                Ok(code) if is_done(*code) => continue,
                Ok(_) if !is_strict && !is_refused(reply) => continue,
                Ok(code) => {
                    let view = self.cluster.facts().ok().and_then(|facts| facts.services.ok());
                    let state = view.map(|view| format!(" ({})", describe(&view, name)));
                    format!("{}{}", gate::explain(*code), state.unwrap_or_default())
                }
                Err(why) => self.explain_missing_reply(name, why),
            };
            return Err(self.failure(format!("cannot {} {name}: {why}", verb(operation))));
        }
        Ok(())
    }

    /// The reply to a request comes after the agents have ended, so it may only be late.
    fn explain_missing_reply(&self, service: &str, why: &Unknown) -> String {
        let view = || self.cluster.facts().ok()?.services.ok();
        match (*why == Unknown::NoReply).then(view).flatten() {
            Some(view) => {
                let (seconds, state) = (self.seconds, progress(&view, service));
                format!("timed out after {seconds} s, and the request remains in effect: {state}")
            }
            None => format!("rgmanager {why}"),
        }
    }

    /// Waits until `missing` returns `None`. Until then it returns what is missing.
    pub(super) fn wait(
        &mut self,
        what: &str,
        mut missing: impl FnMut() -> Option<String>,
    ) -> StepResult {
        self.poll(what, || missing().map_or(Ok(()), |why| Err(Unmet::Pending(why))))
    }

    fn track(&mut self, what: &str, mut progress: impl FnMut() -> Option<Progress>) -> StepResult {
        let (recorded, mut last) = (self.outcome.steps.len() + 1, Progress::waiting(""));
        loop {
            let mut next = None;
            self.wait(what, || {
                next = progress();
                next.take_if(|it| it.done.is_none() || it.done == last.done).map(|it| it.line)
            })?;
            self.outcome.steps.truncate(recorded);
            let Some(next) = next else { return Ok(()) };
            if next.line != last.line {
                self.print(&next.line);
            }
            last = next;
        }
    }

    fn wait_on(&mut self, host: &str, services: &[String]) -> StepResult {
        let (cluster, mut unknown) = (self.cluster, None);
        self.poll(&Condition::Running(services.to_vec()).to_string(), || {
            cluster.running_on(host, services).unwrap_or_else(|why| {
                unknown = Some(why.finding(host, "not checked whether the services run there"));
                Ok(())
            })
        })?;
        unknown.into_iter().for_each(|it| self.warn(it.into_warning()));
        Ok(())
    }

    /// Waits until `check` succeeds, and prints each new reason why it does not.
    fn poll(&mut self, what: &str, mut check: impl FnMut() -> Result<(), Unmet>) -> StepResult {
        let (seconds, is_shown) = (self.seconds, self.detail > Detail::Result);
        self.outcome.steps.push(json!({ "wait": what }));
        if is_shown {
            self.print(format_args!("waiting until {what} (at most {seconds} s)"));
        }
        if self.dry_run {
            return Ok(());
        }
        let (mut waited, mut last) = (Duration::ZERO, String::new());
        loop {
            let polled = Instant::now();
            let why = match check() {
                Ok(()) => return Ok(()),
                Err(Unmet::Failed(why)) => return Err(self.failure(why)),
                Err(Unmet::Pending(why)) => why,
            };
            if self.interrupt.is_some_and(|it| it.load(Ordering::Relaxed)) {
                return Err(self.failure(format!("interrupted while waiting for {why}")));
            }
            if waited >= Duration::from_secs(seconds.into()) {
                let failed = self.failure(format!("timed out after {seconds} s: {why}"));
                return Err(FailedStep { action: format!("waiting until {what}"), ..failed });
            }
            if why != last && (is_shown || waited >= SILENT_WAIT) {
                self.print(format_args!("  {why}"));
                last = why;
            }
            waited += self.cluster.pause(polled);
        }
    }
}

/// Whether a request has certainly had no effect.
const fn is_refusal(why: &Unknown) -> bool {
    matches!(why, Unknown::NotRunning | Unknown::Refused(_))
}

const fn verb(operation: Operation) -> &'static str {
    match operation {
        Operation::Enable { .. } => "start",
        Operation::Disable | Operation::Stop => "stop",
        Operation::Restart => "restart",
        Operation::Relocate { .. } | Operation::Migrate => "move",
        Operation::Repair => "repair",
        Operation::Freeze => "freeze",
        Operation::Thaw => "unfreeze",
        Operation::Lock => "lock",
        Operation::Unlock => "unlock",
        Operation::Clear => "clear",
    }
}

#[cfg(test)]
mod tests;
