//! `cluster report`: collects logs, configuration, status, history and links of all nodes into one
//! archive for the support.
//!
//! Every node removes passwords and keys before it sends anything, and limits the
//! size and the duration ([`node`]). A node that does not reply is named in the archive and on the
//! terminal.

pub(super) mod node;

use std::fs::{self, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned};
use serde::Serialize;
use serde_json::json;

use self::node::{NodeFiles, TimeRange};
use super::command::Status;
use super::remote::{Remote, RemoteError, USAGE_ERROR, in_parallel, remedy};
use super::{EXIT_PROBLEM, Session, node_names};

/// Time for a node to collect everything, seconds.
const NODE_TIMEOUT: u32 = 180;

/// Nodes that are queried at the same time. Their files are in memory until they are written.
const PARALLEL: usize = 16;

const DEFAULT_RANGE: SignedDuration = SignedDuration::from_hours(24);

/// Parses the time of `--from` or `--to`: a local time, or how long ago.
fn time(text: &str) -> Result<Timestamp, String> {
    let now = Zoned::now();
    let wrong = "must be a time such as 2026-11-20T10:40, or how long ago, such as 2h or 3d";
    if let Ok(ago) = text.parse::<jiff::Span>() {
        let time = now.checked_sub(ago.abs()).map_err(|_| wrong.to_owned())?;
        return Ok(time.timestamp());
    }
    let local: DateTime = text.parse().map_err(|_| wrong.to_owned())?;
    local.to_zoned(TimeZone::system()).map(|time| time.timestamp()).map_err(|_| wrong.to_owned())
}

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct ReportOptions {
    /// Begin of the logs: local time, such as 2026-11-20T10:40, or how long ago, such as 2h;
    /// default: 24h.
    #[arg(long, value_name = "TIME", value_parser = time)]
    from: Option<Timestamp>,
    /// End of the logs; default: now.
    #[arg(long, value_name = "TIME", value_parser = time)]
    to: Option<Timestamp>,
    /// Archive to write; default: cluster-report-NAME-TIME.tar.gz in this directory.
    file: Option<PathBuf>,
}

/// A node without files, and why.
#[derive(Serialize)]
struct Missing {
    node: String,
    why: String,
}

impl Session<'_, '_, '_> {
    /// Writes the archive. The exit status is 1 if a node is missing in it.
    pub(super) fn archive(&mut self, options: &ReportOptions) -> Status {
        let (_, conf) = self.local_host(&[])?;
        self.archive_of(&conf.cluster.name, &node_names(&conf), options)
    }

    fn archive_of(&mut self, cluster: &str, nodes: &[String], options: &ReportOptions) -> Status {
        let to = options.to.unwrap_or_else(Timestamp::now);
        let from = options.from.unwrap_or(to - DEFAULT_RANGE);
        if from >= to {
            return Err(io::Error::other("--from must be before --to").into());
        }
        let name = archive_name(cluster);
        let file = options.file.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
        // The logs are not for everybody. An existing file is not overwritten.
        let archive = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file);
        let archive = archive
            .map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", file.display())))?;
        let private = Permissions::from_mode(0o700);
        let scratch =
            tempfile::Builder::new().prefix("cluster-report-").permissions(private).tempdir()?;
        let dir = scratch.path().join(&name);
        let range = TimeRange { from: from.as_second(), to: to.as_second() };
        self.note(format_args!("collecting from {} nodes", nodes.len()))?;
        let missing = collect(nodes, &self.remote(nodes), range, &dir)?;
        fs::write(dir.join("README.txt"), overview(cluster, nodes, [from, to], &missing))?;
        let mut tar = Command::new("tar");
        tar.arg("-C").arg(scratch.path()).args(["--owner=0", "--group=0", "-cz", "--", &name]);
        let status = tar.stdin(Stdio::null()).stdout(archive).status()?;
        if !status.success() {
            return Err(io::Error::other(format!("tar failed: {status}")).into());
        }
        for Missing { node, why } in &missing {
            self.note(format_args!("{node} is missing in the report: {why}"))?;
        }
        let (size, all) = (fs::metadata(&file)?.len(), nodes.len());
        let (there, kib) = (all - missing.len(), size.div_ceil(1024));
        let object = json!({ "file": file, "bytes": size, "nodes": there, "missing": missing });
        self.show(&object, vec![format!("{}: {there} of {all} nodes, {kib} KiB", file.display())])?;
        Ok(if missing.is_empty() { 0 } else { EXIT_PROBLEM })
    }
}

/// Name of the directory in the archive, with the local time.
fn archive_name(cluster: &str) -> String {
    let letters = cluster.chars().map(|it| if it.is_ascii_alphanumeric() { it } else { '-' });
    let time = Zoned::now().strftime("%Y%m%d-%H%M%S");
    format!("cluster-report-{}-{time}", letters.collect::<String>())
}

/// Writes the files of all nodes below `dir`, one directory each. Returns the missing nodes.
fn collect(
    nodes: &[String],
    remote: &Remote,
    range: TimeRange,
    dir: &Path,
) -> io::Result<Vec<Missing>> {
    let request = serde_json::to_vec(&range).unwrap_or_default();
    let mut missing = Vec::new();
    for some in nodes.chunks(PARALLEL) {
        let replies = in_parallel(some, |node| {
            let dir = dir.join(node.replace('/', "-"));
            fs::create_dir_all(&dir)?;
            let output = remote.run(node, "cluster gather", &request, NODE_TIMEOUT);
            let files = output.map_err(|why| reason(node, why)).and_then(|output| {
                serde_json::from_slice::<NodeFiles>(&output)
                    .map_err(|why| format!("invalid answer: {why}"))
            });
            match files {
                Ok(files) => files.write(&dir).map(|()| None),
                Err(why) => {
                    fs::write(dir.join("MISSING.txt"), format!("{why}\n"))?;
                    Ok(Some(Missing { node: node.clone(), why }))
                }
            }
        });
        for reply in replies {
            missing.extend(reply?);
        }
    }
    Ok(missing)
}

fn reason(node: &str, why: RemoteError) -> String {
    match why {
        RemoteError::Unreachable(_) => {
            format!("ssh failed: {}; {}", why.cause(), remedy(node, why.output()))
        }
        RemoteError::Failed(USAGE_ERROR, _) => {
            let own = env!("CARGO_PKG_VERSION");
            format!("its release does not support this command; install release {own}")
        }
        RemoteError::Failed(_, output) => output.replace('\n', "; "),
    }
}

fn overview(
    cluster: &str,
    nodes: &[String],
    [from, to]: [Timestamp; 2],
    missing: &[Missing],
) -> String {
    let mut text = format!(
        "Report of cluster {cluster}, release {}.\nLogs from {from} to {to}.\n\n",
        env!("CARGO_PKG_VERSION")
    );
    for node in nodes {
        let why = missing.iter().find(|missing| missing.node == *node);
        let state = why.map_or_else(|| "complete".to_owned(), |it| format!("MISSING: {}", it.why));
        text.push_str(&format!("{node}: {state}\n"));
    }
    text.push_str("\nPasswords, keys and command lines are replaced by \"(hidden)\".\n");
    text
}

#[cfg(test)]
mod tests;
