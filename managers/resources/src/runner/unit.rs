//! Runs systemd units with `systemctl`.
//!
//! Automatic restarts by systemd are disabled while the cluster runs a unit. Otherwise systemd
//! could restart it here during a failover to another node.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agents::{Call, Outcome, reason, run};

use super::job::{Answer, JobAction};
use super::reload::reload;
use super::{Host, trigger};

/// Timeout for queries to systemd.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for the journal to store pending messages. The wait delays the failover of a service
/// that does not start.
const SYNC_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of log lines that are searched for the cause of a failed start.
const LOG_LINES: usize = 20;

/// Suffixes of units that start others.
const TRIGGERS: [&str; 3] = [".socket", ".timer", ".path"];

/// Name of the drop-in for units that the cluster runs.
pub(super) const DROP_IN: &str = "50-rgmanager.conf";

/// Runs an action. A leased unit can only start while its `guard` runs.
pub(super) async fn run_unit(
    host: &Host,
    name: &str,
    guard: Option<&str>,
    does: JobAction,
    limit: Duration,
) -> Answer {
    if !host.systemd.is_dir() {
        return Answer::Absent(format!("{name} is a unit, and systemd does not run here"));
    }
    match does {
        JobAction::Start => start(host, name, guard, limit).await,
        JobAction::Stop => stop(host, name, guard, limit).await,
        JobAction::Status { .. } => state(host, name).await,
        JobAction::Validate { .. } => loads(host, name).await,
        JobAction::Other(_) => Answer::Done,
    }
}

/// Whether the unit exists and could be started.
async fn loads(host: &Host, name: &str) -> Answer {
    let arguments = ["show", "-p", "LoadState", "--", name];
    let shown = systemctl(host, &arguments, QUERY_TIMEOUT).await.stdout.text();
    match shown.trim().strip_prefix("LoadState=") {
        Some("not-found") => Answer::Absent(format!("there is no unit {name}")),
        Some("masked") => {
            Answer::Failed(format!("{name} is masked: run systemctl unmask {}", text::quote(name)))
        }
        Some("error" | "bad-setting") => Answer::Failed(format!(
            "{name} has errors: run systemd-analyze verify {}",
            text::quote(name)
        )),
        Some(_) | None => Answer::Done,
    }
}

async fn start(host: &Host, name: &str, guard: Option<&str>, limit: Duration) -> Answer {
    if let Err(why) = claim(host, name, guard, true).await {
        return Answer::Failed(format!("{name} cannot be prepared: {why}"));
    }
    trigger::release(host, name).await;
    let started = SystemTime::now();
    let outcome = systemctl(host, &["start", "--", name], limit).await;
    if !outcome.is_success() {
        // Nothing was started, so the stop that follows needs no proof.
        if let Answer::Absent(_) = loads(host, name).await {
            return Answer::Absent(outcome.reason());
        }
        let cause = logged_cause(host, name, started).await;
        return Answer::Failed(cause.unwrap_or_else(|| outcome.reason()));
    }
    match state(host, name).await {
        Answer::Stopped => {
            let cause = logged_cause(host, name, started).await;
            let cause = cause.map_or(String::new(), |it| format!(": {it}"));
            Answer::Failed(format!("{name} ended as soon as it was started{cause}"))
        }
        // Systemd has reported a successful start, and the query gives no reason to doubt it.
        Answer::Unknown(_) => Answer::Done,
        answer @ (Answer::Done | Answer::Absent(_) | Answer::Failed(_)) => answer,
    }
}

/// Cause of a failed start in the log of the unit. `systemctl` only reports that there was an
/// error.
pub(super) async fn logged_cause(host: &Host, name: &str, started: SystemTime) -> Option<String> {
    // The name may be an alias.
    let id = systemctl(host, &["show", "-P", "Id", "--", name], QUERY_TIMEOUT).await.stdout.text();
    let id = Some(id.trim()).filter(|id| !id.is_empty())?;
    // The journal of a busy host reads the last lines after the unit has failed. They get no
    // invocation id then, so they are selected by their time.
    journalctl(host, &["--sync"], SYNC_TIMEOUT).await;
    let since = format!("--since=@{:.6}", started.duration_since(UNIX_EPOCH).ok()?.as_secs_f64());
    // Only messages of the unit's own processes have this field.
    let own = format!("_SYSTEMD_UNIT={id}");
    // Without `--reverse`, `--lines` would select the first lines after `--since`.
    let lines = format!("--lines={LOG_LINES}");
    let arguments = ["--quiet", "--no-pager", "--output=cat", "--reverse", &lines, &since, &own];
    let logged = journalctl(host, &arguments, QUERY_TIMEOUT).await;
    let text = logged.stdout.text();
    let cause = reason(&text.lines().rev().collect::<Vec<_>>().join("\n"));
    (logged.is_success() && !cause.is_empty()).then_some(cause)
}

async fn journalctl(host: &Host, arguments: &[&str], limit: Duration) -> Outcome {
    let arguments = arguments.iter().map(Into::into).collect();
    run(&Call { arguments, limit, ..Call::new(host.systemctl.with_file_name("journalctl")) }).await
}

async fn stop(host: &Host, name: &str, guard: Option<&str>, limit: Duration) -> Answer {
    // During a shutdown of the service manager itself, the `Before=` dependency would delay the
    // stop of the unit until the manager has exited.
    if drop_in(host, name).is_file() && claim(host, name, guard, false).await.is_err() {
        // Removing the file removes the dependency too.
        let _ = fs::remove_file(drop_in(host, name));
        let _ = reload(host).await;
    }
    // The triggers stop first. Otherwise a client that connects would start the unit again.
    if let Err(why) = trigger::hold(host, name).await {
        return Answer::Failed(why.to_string());
    }
    // With `KillMode=mixed`, systemd continues only the main process, which then waits for its
    // stopped workers until the timeout.
    if name.ends_with(".service") {
        systemctl(host, &["kill", "--signal=CONT", "--", name], QUERY_TIMEOUT).await;
    }
    let started = started_by(host, name).await;
    let mut all = vec!["stop", "--", name];
    all.extend(started.iter().map(String::as_str));
    let outcome = systemctl(host, &all, limit).await;
    // A unit that does not exist is not running.
    let stopped = outcome.is_success() || state(host, name).await == Answer::Stopped;
    if !stopped {
        return Answer::Failed(outcome.reason());
    }
    if fs::remove_file(drop_in(host, name)).is_ok() {
        // The settings of the cluster do no harm to a stopped unit.
        let _ = reload(host).await;
    }
    Answer::Done
}

async fn state(host: &Host, name: &str) -> Answer {
    let outcome = systemctl(host, &["is-active", "--", name], QUERY_TIMEOUT).await;
    match outcome.stdout.text().trim() {
        "active" => parts(host, name).await,
        "activating" | "reloading" | "refreshing" => Answer::Done,
        "inactive" | "failed" | "unknown" => remains(host, name).await,
        // An administrator may be restarting the unit.
        "deactivating" => Answer::Unknown(format!("{name} is being stopped")),
        "" => Answer::Unknown(format!("systemd does not answer: {}", outcome.reason())),
        other => Answer::Failed(format!("{name} is {other}")),
    }
}

/// Units that a socket, timer or path starts. They belong to the same resource.
async fn started_by(host: &Host, name: &str) -> Vec<String> {
    if !TRIGGERS.iter().any(|suffix| name.ends_with(suffix)) {
        return Vec::new();
    }
    let shown = systemctl(host, &["show", "-P", "Triggers", "--", name], QUERY_TIMEOUT).await;
    shown.stdout.text().split_whitespace().map(str::to_owned).collect()
}

/// State of an inactive unit. Processes that it has started may still be running.
async fn remains(host: &Host, name: &str) -> Answer {
    for unit in started_by(host, name).await {
        let outcome = systemctl(host, &["is-active", "--quiet", "--", &unit], QUERY_TIMEOUT).await;
        if outcome.is_success() {
            return Answer::Failed(format!("{unit} still runs, which {name} has started"));
        }
    }
    Answer::Stopped
}

/// Checks the parts of a unit that only groups others, such as `postgresql` of Debian. Systemd
/// reports it as active even if they have failed, or if none was started.
async fn parts(host: &Host, name: &str) -> Answer {
    let arguments = ["show", "-p", "SubState,ConsistsOf,ExecStart", "--", name];
    let shown = systemctl(host, &arguments, QUERY_TIMEOUT).await.stdout.text();
    let value =
        |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
    if value("SubState=") != "exited" {
        return Answer::Done;
    }
    let mut is_empty = true;
    for part in value("ConsistsOf=").split_whitespace() {
        let state = systemctl(host, &["is-active", "--", part], QUERY_TIMEOUT).await;
        match state.stdout.text().trim() {
            "failed" => return Answer::Failed(format!("{part} has failed")),
            "inactive" if property(host, part, "Job").await.is_empty() => {}
            _ => is_empty = false,
        }
    }
    let starts_nothing = || {
        let mut commands = shown.lines().filter(|line| line.starts_with("ExecStart="));
        commands.all(|it| it.contains("path=/bin/true ;") || it.contains("path=/usr/bin/true ;"))
    };
    match name.strip_suffix(".service") {
        Some(stem) if is_empty && starts_nothing() && has_instances(host, stem) => {
            let what = format!("{name} only groups the units {stem}@NAME, and none of them runs");
            Answer::Failed(format!("{what}: name the unit of the server"))
        }
        Some(_) | None => Answer::Done,
    }
}

/// Whether a template declares its instances as parts of the service with the same name. Systemd
/// lists only those that it has loaded.
fn has_instances(host: &Host, stem: &str) -> bool {
    let template = host.unit(&format!("{stem}@")).and_then(|file| fs::read_to_string(file).ok());
    let groups =
        template.iter().flat_map(|it| it.lines()).filter_map(|it| it.strip_prefix("PartOf="));
    groups.flat_map(str::split_whitespace).any(|it| it.strip_suffix(".service") == Some(stem))
}

/// A property of a unit; empty if systemd does not answer.
pub(super) async fn property(host: &Host, unit: &str, name: &str) -> String {
    let shown = systemctl(host, &["show", "-P", name, "--", unit], QUERY_TIMEOUT).await;
    shown.stdout.text().trim().to_owned()
}

pub(super) async fn systemctl(host: &Host, arguments: &[&str], limit: Duration) -> Outcome {
    let arguments = arguments.iter().map(Into::into).collect();
    run(&Call { arguments, limit, ..Call::new(&host.systemctl) }).await
}

fn drop_in(host: &Host, name: &str) -> PathBuf {
    host.systemd.join(format!("{name}.d")).join(DROP_IN)
}

/// Writes the drop-in of a unit that the cluster runs. With `ordered`, systemd stops the service
/// manager before the unit at a shutdown, so that the manager can stop its services in their order.
async fn claim(host: &Host, name: &str, guard: Option<&str>, ordered: bool) -> io::Result<()> {
    let file = drop_in(host, name);
    let mut text = "[Unit]\n".to_owned();
    text.extend(guard.map(|it| format!("BindsTo={it}\nAfter={it}\n")));
    if ordered {
        text.push_str("Before=rgmanager.service\n");
    }
    if name.ends_with(".service") {
        text.push_str("\n[Service]\nRestart=no\n");
    }
    if fs::read_to_string(&file).is_ok_and(|known| known == text) {
        return Ok(());
    }
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(&file, text)?;
    // The next attempt would take the file for loaded.
    reload(host).await.map_err(io::Error::other).inspect_err(|_| drop(fs::remove_file(&file)))
}
