//! Starts `corosync-qdevice` or `cluster-witness vote` after `join` on hosts without systemd, so
//! that the quorum device has a vote.
//!
//! If it does not start, `join` prints a warning and succeeds, because the node is a member without
//! the device too.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use client::Connection;
use client::map::Map;
use confdb::load::configuration;

use crate::cluster::witness::vote;

/// Key of the running configuration that exists if a quorum device is configured.
const KEY: &str = "quorum.device.model";

const PROGRAM: &str = "corosync-qdevice";

/// Starts `corosync-qdevice` if the configuration has a quorum device. It becomes a background
/// process and exits with the daemon.
pub(super) fn start(daemon: &mut Connection, err: &mut dyn Write) -> io::Result<()> {
    if Path::new("/run/systemd/system").is_dir() {
        return Ok(());
    }
    let conf = daemon.running().ok().and_then(|it| configuration("", &it.text).ok());
    let has_store = conf.is_some_and(|it| confdb::witness::of(&it.tree).is_some());
    if !has_store && daemon.map_get(Map::Keys, KEY).is_err() {
        return Ok(());
    }
    let (null, program) = (Stdio::null, if has_store { "cluster-witness" } else { PROGRAM });
    let mut command = Command::new(if has_store { "sh" } else { PROGRAM });
    command.args(has_store.then_some(["-c", vote::START]).into_iter().flatten());
    let started = command.stdin(null()).stdout(null()).stderr(null()).process_group(0).status();
    let why = match started {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(why) => why.to_string(),
    };
    writeln!(err, "cman_tool: the quorum device has no vote, {program} did not start: {why}")
}
