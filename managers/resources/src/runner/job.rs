//! Runs one action of one resource, and interprets the exit status.
//!
//! A health check that times out or cannot be executed does not count as a failure. A hanging check
//! does not prove that the service has failed, and a needless failover would interrupt it.

mod claim;
mod database;
mod leased;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use agents::{Call, Children, Ended, Outcome, run};

use super::host::{Host, is_installed};
use super::shared::Shared;
use super::{Log, Runner, link, scope, script, unit};
use crate::backend::local::HostDefaults;
use crate::backend::{Attributes, ResourceBackend, ocf};
use crate::plan::{Resource, Role};

/// Directory for runtime files, which the OCF agents require.
const RUNTIME_DIR: &str = "/run/resource-agents";

/// Messages of shells that could not start a process.
const NO_PROCESS: [&str; 3] =
    ["Cannot fork", "fork: Resource temporarily unavailable", "fork: Cannot allocate memory"];

/// Errors of checks that write a file. They work again after a cleanup, and moving the service
/// would not help, because it takes the full disk along.
const DISK_FULL: [&str; 2] = ["No space left on device", "Disk quota exceeded"];

/// Action of a resource.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum JobAction {
    /// Starts the resource.
    Start,
    /// Stops the resource.
    Stop,
    /// Status check with a check level (`depth`). The interval is zero for a single query.
    Status { depth: u32, interval: Duration },
    /// Checks whether the resource could start here, without starting it. With `thorough` the agent
    /// validates its parameters.
    Validate { thorough: bool },
    /// `promote` or `demote`, or an action of custom rgmanager agents: `recover` or `reconfig`.
    Other(&'static str),
}

/// Result of an action.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Answer {
    /// Success. For a status check: the resource is running.
    Done,
    /// The resource is definitely not running.
    Stopped,
    /// The agent or a program that it needs is not installed, so nothing was done.
    Absent(String),
    /// The action failed. For a status check: the resource is faulty and may be partly running.
    Failed(String),
    /// The status check has no result, for this reason. The resource may be healthy.
    Unknown(String),
}

/// Action with copies of everything that it needs, so that several can run in parallel.
#[derive(Clone)]
pub(super) struct Job {
    id: String,
    kind: String,
    name: String,
    means: ResourceBackend,
    role: Role,
    /// The clone of a resource that can be promoted.
    clone: Option<String>,
    /// Name of the lock, if several services use the resource. One service runs one job at a time.
    lock: Option<String>,
    attributes: Attributes,
    does: JobAction,
    limit: Duration,
    /// Whether a check that times out counts as failed (`__enforce_timeouts`).
    strict: bool,
    host: Host,
    log: Log,
    shared: Arc<Shared>,
}

impl JobAction {
    /// Name of the action for agents.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Status { .. } => "status",
            Self::Validate { .. } => "validate-all",
            Self::Other(word) => word,
        }
    }
}

impl Job {
    pub(super) fn new(resource: &Resource, does: JobAction, runner: &Runner) -> Self {
        let clone = resource.clone_name().map(str::to_owned);
        Self {
            id: resource.id(),
            kind: resource.kind.clone(),
            name: resource.name.clone(),
            means: resource.means.clone(),
            role: resource.role,
            lock: clone.clone().or_else(|| resource.is_shared().then(|| resource.id())),
            clone,
            attributes: resource.attributes.clone(),
            does,
            limit: resource.limit(does.word()),
            strict: resource.strict,
            host: runner.host.clone(),
            log: Arc::clone(&runner.log),
            shared: Arc::clone(&runner.shared),
        }
    }

    /// Lowers the timeout.
    pub(super) fn within(mut self, limit: Duration) -> Self {
        self.limit = self.limit.min(limit);
        self
    }

    async fn act(self) -> Answer {
        let _alone = match &self.lock {
            Some(name) => Some(self.shared.lock(name).await),
            None => None,
        };
        let answer = match &self.means {
            ResourceBackend::Nothing => Answer::Done,
            ResourceBackend::Missing(why) => Answer::Absent(why.clone()),
            ResourceBackend::Database(instance) => self.database(instance).await,
            _ if self.attributes.is_leased() => self.leased().await,
            ResourceBackend::Ocf { agent, parameters } => self.agent(agent, parameters).await,
            ResourceBackend::Own(program) => self.own(program).await,
            ResourceBackend::Unit(name) => self.unit_or_its_script(name).await,
            ResourceBackend::Script(file) => match script::find(file, &self.host) {
                Ok(script::Found::Unit(name)) => self.unit(&name).await,
                Ok(script::Found::File(found)) => {
                    if found != *file && self.does == JobAction::Start {
                        let [file, found] = [file, &found].map(|it| it.display());
                        (self.log)(&format!("{}: there is no {file}, using {found}", self.id));
                    }
                    self.script(found).await
                }
                Err(why) => self.absent(why.to_string()),
            },
        };
        self.linked(answer)
    }

    /// An IP address fails if its interface has no link (`monitor_link`).
    fn linked(&self, answer: Answer) -> Answer {
        let checks = self.does == JobAction::Start || self.watches();
        let watched = self.kind == "ip" && self.attributes.is_yes("monitor_link");
        if !checks || !watched || answer != Answer::Done {
            return answer;
        }
        let address = self.attributes.get("address").unwrap_or_default();
        match link::lost(address) {
            Some(interface) => Answer::Failed(format!("{interface} has no link")),
            None => answer,
        }
    }

    /// Whether this is a periodic health check. Other status queries have no interval.
    const fn watches(&self) -> bool {
        matches!(self.does, JobAction::Status { interval, .. } if !interval.is_zero())
    }

    /// Result if the agent is not installed. This does not prove that a running service has failed.
    fn absent(&self, why: String) -> Answer {
        if self.watches() { Answer::Unknown(why) } else { Answer::Absent(why) }
    }

    /// For a generated unit, systemd only sees the exit of the init script, so that runs directly.
    async fn unit_or_its_script(&self, name: &str) -> Answer {
        if let Some(file) = script::behind(name, &self.host) {
            return self.script(file).await;
        }
        let answer = self.unit(name).await;
        // The script may also have arrived in the meantime, with the files of the cluster.
        match script::behind(name, &self.host) {
            Some(file) => self.script(file).await,
            None => answer,
        }
    }

    async fn unit(&self, name: &str) -> Answer {
        unit::run_unit(&self.host, name, None, self.does, self.limit).await
    }

    async fn agent(&self, agent: &str, parameters: &[(String, String)]) -> Answer {
        let root = &self.host.folders.ocf;
        let program = ocf::program(root, agent);
        if !program.is_file() {
            let package = match agent.split_once(':') {
                Some(("heartbeat", _)) => "resource-agents",
                Some(("cluster", _)) => "rgmanager",
                Some(_) | None => "it",
            };
            let program = program.display();
            return self.absent(format!("there is no {program}: install {package}"));
        }
        if self.is_seen() {
            return Answer::Done;
        }
        let (provider, kind) = agent.split_once(':').unwrap_or_default();
        let word =
            if let JobAction::Status { .. } = self.does { "monitor" } else { self.does.word() };
        let mut call = self.call(ocf::environment(&program, root), word);
        let mut set = |name: &str, value: String| call.variables.push((name.to_owned(), value));
        // Agents use the value in file names.
        let plain = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
        set("OCF_RESOURCE_INSTANCE", self.name.replace(|letter| !plain(letter), "_"));
        set("OCF_RESOURCE_TYPE", kind.to_owned());
        set("OCF_RESOURCE_PROVIDER", provider.to_owned());
        set("OCF_RESKEY_CRM_meta_timeout", self.limit.as_millis().to_string());
        if let Some(clone) = &self.clone {
            set("CLUSTER_PRIMARY", self.shared.primary(clone).node);
        }
        if let JobAction::Status { depth, interval } = self.does {
            set("OCF_CHECK_LEVEL", depth.to_string());
            set("OCF_RESKEY_CRM_meta_interval", interval.as_millis().to_string());
        }
        let local = HostDefaults {
            root: Path::new("/"),
            kind: &self.kind,
            name: &self.name,
            given: &self.attributes,
        };
        let parameters = local.complete(parameters);
        for (name, value) in &parameters {
            // Without `arping` the agent would refuse to start.
            if name != "run_arping" || is_installed("arping") {
                set(&format!("OCF_RESKEY_{name}"), value.clone());
            }
        }
        call.variables.extend(local.environment(&parameters));
        // Packages create the directory at boot, which does not happen in a container.
        let _ = std::fs::create_dir_all(RUNTIME_DIR);
        let outcome = self.execute(call).await;
        self.note_veto(&outcome);
        self.answer_of_agent(&outcome)
    }

    /// Records whether the instance of a promotable clone may be promoted. `OCF_DEGRADED` forbids
    /// that, until the monitor reports a healthy or a stopped instance.
    fn note_veto(&self, outcome: &Outcome) {
        let (Some(clone), JobAction::Status { .. }) = (&self.clone, self.does) else { return };
        if let Ended::Exited(status @ (0 | 7 | 8 | 190 | 191)) = outcome.ended {
            self.shared.set_veto(clone, (status == 190).then(|| outcome.reason()));
        }
    }

    /// Interprets the exit status of an OCF agent.
    fn answer_of_agent(&self, outcome: &Outcome) -> Answer {
        match (&outcome.ended, self.does) {
            // The instance runs, and is not promoted.
            (Ended::Exited(0 | 190), JobAction::Status { .. }) if self.role == Role::Primary => {
                Answer::Stopped
            }
            (Ended::Exited(8 | 191), _) if self.watches() && self.must_be_secondary() => {
                Answer::Failed("it was promoted outside of the cluster".to_owned())
            }
            // OCF exit statuses: running, promoted, or running in a degraded state.
            (Ended::Exited(0 | 8 | 190 | 191), JobAction::Status { .. }) => Answer::Done,
            (Ended::Exited(7), JobAction::Status { .. }) => Answer::Stopped,
            // The check itself failed, for lack of a program, a permission or a setting.
            (Ended::Exited(2..=6), _) if self.watches() => Answer::Unknown(outcome.reason()),
            (Ended::Exited(5), _) => Answer::Absent(outcome.reason()),
            // The agent does not implement the validation.
            (Ended::Exited(3), JobAction::Validate { .. }) | (Ended::Exited(0), _) => Answer::Done,
            _ => self.failed(outcome),
        }
    }

    fn must_be_secondary(&self) -> bool {
        let is_elsewhere = |clone: &String| self.shared.primary(clone).is_elsewhere;
        self.role == Role::Instance && self.clone.as_ref().is_some_and(is_elsewhere)
    }

    /// Whether it is enough that the agent exists.
    const fn is_seen(&self) -> bool {
        matches!(self.does, JobAction::Validate { thorough: false })
    }

    /// Runs a custom rgmanager agent with the environment that rgmanager would set.
    async fn own(&self, program: &PathBuf) -> Answer {
        if !program.is_file() {
            return self.absent(format!("there is no {}", program.display()));
        }
        if matches!(self.does, JobAction::Validate { .. }) {
            return runs(program);
        }
        let mut call = self.call(Call { bare: true, ..Call::new(program) }, self.does.word());
        let mut set = |name: &str, value: &str| {
            call.variables.push((name.to_owned(), value.to_owned()));
        };
        set("OCF_ROOT", &self.host.folders.own.display().to_string());
        set("OCF_RA_VERSION_MAJOR", "1");
        set("OCF_RA_VERSION_MINOR", "0");
        set("OCF_RESOURCE_INSTANCE", &self.id);
        set("OCF_RESOURCE_TYPE", &self.kind);
        set("OCF_RESKEY_RGMANAGER_meta_refcnt", "0");
        if let JobAction::Status { depth, .. } = self.does {
            set("OCF_CHECK_LEVEL", &depth.to_string());
        }
        for (name, value) in &self.attributes.0 {
            set(&format!("OCF_RESKEY_{name}"), value);
        }
        let outcome = self.execute(call).await;
        match (&outcome.ended, self.does) {
            (Ended::Exited(0), _) => Answer::Done,
            (Ended::Exited(7), JobAction::Status { .. }) => Answer::Stopped,
            (Ended::Exited(5), JobAction::Start | JobAction::Stop) => {
                Answer::Absent(outcome.reason())
            }
            _ => self.failed(&outcome),
        }
    }

    async fn script(&self, file: PathBuf) -> Answer {
        if matches!(self.does, JobAction::Validate { .. }) {
            return runs(&file);
        }
        let path = script::path(file.clone(), &self.host);
        let call = |action| {
            let mut call = self.call(ocf::environment(&path, &self.host.folders.ocf), action);
            call.variables.retain(|(name, _)| !name.starts_with("OCF_"));
            call.variables.extend(script::DIRECT.map(|(name, value)| (name.into(), value.into())));
            call
        };
        let outcome = self.execute(call(self.does.word())).await;
        let is_silent = |it: &Outcome| it.is_success() && it.full_output().trim().is_empty();
        if is_silent(&outcome) && script::may_be_orphan(&file) {
            // A script that does its work answers an unknown action with its usage.
            if is_silent(&run(&call("usage")).await) {
                let file = file.display();
                return self.absent(format!("{file} does nothing: its package is not installed"));
            }
        }
        match (&outcome.ended, self.does) {
            (Ended::Exited(0), _) => Answer::Done,
            // The exit status of a script without a status action is meaningless.
            (Ended::Exited(1..=4), JobAction::Status { .. })
                if script::knows_no_status(&outcome) =>
            {
                let why = "its init script has no action \"status\"".to_owned();
                if self.watches() { Answer::Unknown(why) } else { Answer::Failed(why) }
            }
            (Ended::Exited(4), JobAction::Status { .. }) if self.watches() => {
                Answer::Unknown(outcome.reason())
            }
            // LSB exit statuses: dead with a pid file or lock file, or not running.
            (Ended::Exited(1..=3), JobAction::Status { .. }) => Answer::Stopped,
            (Ended::Exited(5), JobAction::Start | JobAction::Stop) => {
                Answer::Absent(outcome.reason())
            }
            _ => self.failed(&outcome),
        }
    }

    /// Runs a program. A start uses a systemd scope of its own, so that the service is not part of
    /// the control group of this daemon.
    async fn execute(&self, call: Call) -> Outcome {
        let starts = matches!(self.does, JobAction::Start | JobAction::Other(_));
        let scoped = scope::scoped(&self.host, &self.id, &call).filter(|_| starts);
        if let Some(scoped) = scoped {
            let outcome = run(&scoped).await;
            if !scope::was_refused(&outcome) {
                return outcome;
            }
        }
        let outcome = run(&call).await;
        if matches!(self.does, JobAction::Status { .. }) && self.could_not_run(&outcome) {
            return Outcome { ended: Ended::Impossible(outcome.reason()), ..outcome };
        }
        outcome
    }

    /// Whether a check has no result because it could not run a program or write a file. The exit
    /// status of its shell may be that of a stopped service.
    fn could_not_run(&self, outcome: &Outcome) -> bool {
        match outcome.ended {
            // The program is missing, perhaps during the upgrade of its package.
            Ended::Exited(126 | 127) => self.watches(),
            Ended::Exited(1..) => {
                let text = outcome.stderr.text();
                let has = |messages: &[&str]| messages.iter().any(|message| text.contains(message));
                has(&NO_PROCESS) || self.watches() && has(&DISK_FULL)
            }
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue | Ended::Impossible(_) => false,
        }
    }

    /// Adds the action, timeout and output file to a call. Processes that remain after a start are
    /// the service itself.
    fn call(&self, call: Call, word: &str) -> Call {
        Call {
            arguments: vec![word.into()],
            limit: self.limit,
            children: Children::Stay(self.host.output(&self.id)),
            noted: Some(self.host.work.clone()),
            ..call
        }
    }

    /// Logs a failed action in the wording of rgmanager, and returns the reason.
    fn failed(&self, outcome: &Outcome) -> Answer {
        let word = self.does.word();
        let reason = outcome.reason();
        let seconds = self.limit.as_secs();
        let text = match &outcome.ended {
            Ended::Overdue => {
                format!("{word} on {} timed out after {seconds} seconds: {reason}", self.id)
            }
            Ended::Exited(code) => {
                let meaning = meaning(*code);
                let (kind, name) = (&self.kind, &self.name);
                format!("{word} on {kind} \"{name}\" returned {code} ({meaning}): {reason}")
            }
            Ended::Killed(_) | Ended::Impossible(_) => {
                format!("{word} on {} failed: {reason}", self.id)
            }
        };
        let overdue = outcome.ended == Ended::Overdue;
        let late = format!("its {word} took longer than {seconds} s");
        let reason = if overdue { late } else { reason };
        let answered = matches!(outcome.ended, Ended::Exited(_)) || overdue && self.strict;
        match self.does {
            JobAction::Status { .. } | JobAction::Validate { .. } if !answered => {
                Answer::Unknown(reason)
            }
            // The caller reports the reason, so it is not logged.
            JobAction::Validate { .. } => Answer::Failed(reason),
            JobAction::Start | JobAction::Stop | JobAction::Status { .. } | JobAction::Other(_) => {
                (self.log)(&text);
                Answer::Failed(reason)
            }
        }
    }
}

/// Checks that a file is executable.
fn runs(file: &Path) -> Answer {
    let runs = std::fs::metadata(file).is_ok_and(|it| it.permissions().mode() & 0o111 != 0);
    let file = file.to_string_lossy();
    if runs {
        Answer::Done
    } else {
        Answer::Failed(format!("{file} is not executable: run chmod +x {}", text::quote(&file)))
    }
}

/// Exit statuses that OCF and LSB have in common.
const fn meaning(code: i32) -> &'static str {
    match code {
        1 => "generic error",
        2 => "invalid argument(s)",
        3 => "function not implemented",
        4 => "insufficient privileges",
        5 => "program not installed",
        6 => "program not configured",
        7 => "not running",
        _ => "unspecified",
    }
}
