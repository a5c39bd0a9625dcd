//! `cman_tool version`: prints the version of the protocol and of the configuration.
//!
//! `version -r` makes all nodes load the `cluster.conf` of this node, and `--dry-run` prints the
//! differences instead. The daemon reads the file, so it applies its own path and permissions.
//! Problems of the new version are printed to stderr. Misspelled attributes would have no effect,
//! so they are refused without `-Dwarn`; a node only warns of them when it starts. The objections
//! of the gate of `cluster` are warnings on a terminal: scripts expect neither them nor a refusal.
//! Only a version that would give a resource two owners is refused without `-f`.
//! `--json` also prints the release of the daemon, which the line of CMAN lacks.

use std::io::{self, IsTerminal, Write};

use client::proto::Reason;
use client::{Connection, Error, Reloaded};
use confdb::load::configuration;
use confdb::load::corosync::is_corosync;
use confdb::{Problem, Severity};
use control::questions::resource_changes;
use serde_json::{Value, json};

use super::failure::{Failure, Summary};
use super::options::Options;
use super::status::PROTOCOL;
use super::{Context, NAME, print_json};
use crate::cluster::gate::config::{objections, unguarded_handover};
use crate::loader::{problem_line, read_complete};
use crate::retry::retry;
use crate::terminal::Streams;

pub(super) fn run(
    options: &Options,
    context: &Context,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let mut daemon = context.connect()?;
    // With `-f`, the cluster has lost its quorum, and a typo must not delay the repair.
    // The reload itself reports other reasons for a refusal.
    if let Some(least) = options.reload.filter(|_| !options.accept_quorum_loss)
        && let Ok((_, text)) = daemon.preview(least.into())
    {
        if !options.skip_validation {
            refuse_typos(&text, context)?;
        }
        if let Some(why) = unguarded_handover(&context.socket, &mut daemon, &text) {
            let why = text::printable(&why);
            let message = format!("{why}. Upgrade all nodes first, or accept that with -f");
            return Err(refusal(message, context, &mut daemon));
        }
        if !options.skip_validation && io::stderr().is_terminal() {
            for objection in objections(&context.socket, &mut daemon, &text) {
                writeln!(err, "{NAME}: warning: {}", text::printable(&objection))?;
            }
        }
    }
    match options.reload {
        Some(least) if options.dry_run => {
            return preview(options, u64::from(least), &mut daemon, Streams { out, err });
        }
        Some(least) => {
            let reloaded = reload(options, u64::from(least), &mut daemon, out, err);
            return reloaded.map_err(|failure| match (failure, options.json) {
                (Failure::Message(message), false) => refusal(message, context, &mut daemon),
                (failure, _) => failure,
            });
        }
        None => {}
    }
    let config_version = daemon.status()?.config_version;
    if options.json {
        let object = json!({
            "version": PROTOCOL,
            "config_version": config_version,
            "release": daemon.welcome().daemon,
        });
        print_json(out, &object)?;
    } else {
        writeln!(out, "{PROTOCOL} config {config_version}")?;
    }
    Ok(())
}

/// Refuses misspelled attributes in the configuration that would be loaded.
fn refuse_typos(text: &[u8], context: &Context) -> Result<(), Failure> {
    let source = context.config().display().to_string();
    let read = configuration(&source, text);
    let misspelled = read.into_iter().flat_map(|read| read.warnings).filter(|it| it.misspelled);
    let mut lines: Vec<String> = misspelled
        .map(|problem| problem_line(&Problem { severity: Severity::Error, ..problem }))
        .collect();
    if lines.is_empty() {
        return Ok(());
    }
    lines.push(format!("{NAME} version -r -Dwarn loads it as it is"));
    Err(Failure::NotStarted { output: lines.join("\n"), summary: Summary::NotReloading })
}

fn reload(
    options: &Options,
    least: u64,
    daemon: &mut Connection,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let reloaded = if options.accept_quorum_loss {
        retry(|| daemon.force_reload(least))
    } else {
        retry(|| daemon.reload(least, false))
    };
    let Reloaded { version, warnings, unwritten, difference: _ } = reloaded.map_err(failure)?;
    if let Some(why) = &unwritten {
        writeln!(
            err,
            "{NAME}: version {version} is active, but its file is not written yet: {why}"
        )?;
    }
    if options.json {
        let object = json!({
            "reloaded": true,
            "config_version": version,
            "warnings": warnings,
            "unwritten": unwritten,
            "difference": null,
        });
        return Ok(print_json(out, &object)?);
    }
    Ok(warnings.iter().try_for_each(|warning| writeln!(err, "{warning}"))?)
}

fn refusal(message: String, context: &Context, daemon: &mut Connection) -> Failure {
    match danger_of_next_start(context, daemon) {
        Some(reason) => Failure::Refused { message, reason },
        None => Failure::Message(message),
    }
}

/// After a refusal, the file still has the new version, and this node would start with it.
fn danger_of_next_start(context: &Context, daemon: &mut Connection) -> Option<String> {
    let used = daemon.status().ok()?.config_version;
    let file = context.config().display().to_string();
    let text = read_complete(context.config()).ok()?;
    let read = configuration(&file, &text).ok().filter(|_| !is_corosync(&file, &text))?;
    let new = u64::from(read.cluster.config_version);
    (new > used).then(|| {
        format!(
            "this node would start with version {new} of {file}: correct it, or return to the \
             version in use with cluster config restore {used}"
        )
    })
}

/// Prints the differences, and the services that would restart.
fn preview(
    options: &Options,
    least: u64,
    daemon: &mut Connection,
    Streams { out, err }: Streams<'_>,
) -> Result<(), Failure> {
    let found = if options.accept_quorum_loss {
        daemon.preview_forced(least)
    } else {
        daemon.preview(least)
    };
    let (Reloaded { version, warnings, difference, .. }, text) = found.map_err(failure)?;
    let services = if text.is_empty() {
        Vec::new()
    } else {
        resource_changes(&daemon.running()?.text, &text)?
    };
    if options.json {
        let difference = difference
            .map(|difference| serde_json::from_str(&difference.json).unwrap_or(Value::Null));
        let object = json!({
            "reloaded": false,
            "config_version": version,
            "warnings": warnings,
            "unwritten": null,
            "difference": difference,
            "services": services,
        });
        return Ok(print_json(out, &object)?);
    }
    warnings.iter().try_for_each(|warning| writeln!(err, "{warning}"))?;
    if let Some(difference) = difference {
        write!(out, "{}", difference.text)?;
    }
    Ok(services.iter().try_for_each(|line| writeln!(out, "{line}"))?)
}

/// An invalid configuration has the message of CMAN.
fn failure(error: Error) -> Failure {
    if let Error::Refused { reason: Reason::InvalidConfiguration, text } = &error {
        return Failure::not_reloading(text.lines().map(str::to_owned).collect());
    }
    error.into()
}

pub(super) fn print_own(out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{NAME} {}", env!("CARGO_PKG_VERSION"))
}
