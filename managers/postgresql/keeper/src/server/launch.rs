//! `cluster-postgresql exec`: the command of the server's unit.
//!
//! It passes the settings on which commits depend as arguments, which no file can override. It also
//! runs when an operator or a package upgrade restarts the unit.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::settings::OVERRIDDEN;
use super::{Place, Server, host, output};
use crate::error::{Error, Result};
use crate::progress;

/// The argument that marks a server as started here.
pub(super) const MARK: &str = "cluster.managed=on";

const REFUSAL: &str = "refusal";

/// Why the last start has failed before the server ran.
#[derive(Serialize, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) why: String,
    /// Whether another copy of the data could help.
    pub(crate) is_for_data: bool,
}

pub(crate) const MODULE: &str = "/usr/lib/cluster/cluster_commit.so";

const FIXED: [&str; 15] = [
    MARK,
    "fsync=on",
    "full_page_writes=on",
    "wal_log_hints=on",
    "hot_standby=on",
    "restart_after_crash=off",
    // A standby replays all WAL of its primary at once, and none from an archive.
    "restore_command=",
    "archive_cleanup_command=",
    "recovery_min_apply_delay=0",
    "recovery_target_timeline=latest",
    "recovery_target=",
    "recovery_target_lsn=",
    "recovery_target_name=",
    "recovery_target_time=",
    "recovery_target_xid=",
];

/// Settings that a standby may not have lower than its primary, and their names in `pg_control`.
pub(crate) const LIMITS: [(&str, &str); 5] = [
    ("max_connections", "max_connections"),
    ("max_worker_processes", "max_worker_processes"),
    ("max_wal_senders", "max_wal_senders"),
    ("max_prepared_transactions", "max_prepared_xacts"),
    ("max_locks_per_transaction", "max_locks_per_xact"),
];

/// By default, the slot of an absent copy keeps WAL up to this part of the file system.
const SLOT_SHARE: u64 = 8;

/// Returns only after a failure.
pub(crate) async fn exec(place: &Place) -> Result {
    let note = |why: &Error| drop(note_refusal(place, why));
    let settings = settings(place).await.inspect_err(note)?;
    // The server decides whether it starts. If it does not, this shows that a copy would not help.
    match place.require_server().await?.check_settings().await {
        Ok(()) => place.remove_volatile(REFUSAL)?,
        Err(why) => note(&why),
    }
    let mut command = Command::new("/usr/bin/pg_ctlcluster");
    command.args(["--skip-systemctl-redirect", "--foreground", "--stdlog"]);
    for setting in settings {
        command.arg(format!("--options=-c {}", text::quote_for_script(&setting)));
    }
    Err(command.args([&place.instance.stem(), "start"]).exec().into())
}

fn note_refusal(place: &Place, why: &Error) -> Result {
    let refusal = Refusal { why: why.to_string(), is_for_data: matches!(why, Error::Data(_)) };
    place.write(REFUSAL, &serde_json::to_string(&refusal)?)
}

impl Place {
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        serde_json::from_slice(&fs::read(self.volatile(REFUSAL)).ok()?).ok()
    }
}

async fn settings(place: &Place) -> Result<Vec<String>> {
    host::refuse(&host::programs(place).await)?;
    let server = place.require_server().await?;
    let data = server.read_data().await.map_err(Error::data)?;
    let data = data.ok_or_else(|| Error::Obstacle("there is no data directory".to_owned()))?;
    // The keeper compares the histories before each connection.
    place.disconnect(data.is_standby)?;
    server.remove_overrides().await?;
    server.disable(false).await?;
    let ((), awaited, commits, libraries) = tokio::try_join!(
        progress::verify(&server, data),
        server.setting("synchronous_standby_names"),
        server.setting("synchronous_commit"),
        server.setting("shared_preload_libraries"),
    )?;
    if awaited != place.commits().to_string() {
        return Err(Error::Obstacle(OVERRIDDEN.to_owned()));
    }
    let mut settings = Vec::from_iter(FIXED.map(str::to_owned));
    server.note_start()?;
    let megabytes = (data.space.size / SLOT_SHARE) >> 20;
    settings.push(place.reset_main_file(&format!("max_slot_wal_keep_size = {megabytes}MB\n"))?);
    let separator = if libraries.is_empty() { "" } else { "," };
    settings.push(format!("shared_preload_libraries={libraries}{separator}{MODULE}"));
    let commits = if commits == "remote_apply" { &commits } else { "on" };
    settings.push(format!("synchronous_commit={commits}"));
    if data.is_standby {
        settings.extend(raised_limits(&server).await?);
    }
    Ok(settings)
}

async fn raised_limits(server: &Server) -> Result<Vec<String>> {
    let mut raised = Vec::new();
    for ((name, _), needed) in LIMITS.into_iter().zip(server.needed_limits().await?) {
        let is_lower = server.setting(name).await?.parse().is_ok_and(|it: u32| it < needed);
        raised.extend(is_lower.then(|| format!("{name}={needed}")));
    }
    Ok(raised)
}

impl Server {
    /// The [`LIMITS`] that the primary had at the position of the replay.
    pub(crate) async fn needed_limits(&self) -> Result<Vec<u32>> {
        let control = output(&self.call("pg_controldata", [&self.data])).await?;
        let needed = |label| {
            let line =
                control.lines().find_map(|it| it.strip_prefix(label)?.strip_prefix(" setting:"));
            let unknown =
                || Error::Program("pg_controldata".to_owned(), format!("it shows no {label}"));
            line.and_then(|it| it.trim().parse().ok()).ok_or_else(unknown)
        };
        LIMITS.into_iter().map(|it| needed(it.1)).collect()
    }
}
