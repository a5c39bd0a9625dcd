//! Starts `corosync-qdevice` after `join` on hosts without systemd, so that the quorum device has a
//! vote.
//!
//! If it does not start, `join` prints a warning and succeeds, because the node is a member without
//! the device too.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use client::Connection;
use client::map::Map;

/// Key of the running configuration that exists if a quorum device is configured.
const KEY: &str = "quorum.device.model";

/// Key that exists if the quorum device is a witness.
const WITNESS_KEY: &str = "quorum.device.witness.url";

const PROGRAM: &str = "corosync-qdevice";

/// Starts `corosync-qdevice` if the configuration has a quorum device. It becomes a background
/// process and exits with the daemon.
pub(super) fn start(daemon: &mut Connection, err: &mut dyn Write) -> io::Result<()> {
    if Path::new("/run/systemd/system").is_dir() || !is_configured(daemon) {
        return Ok(());
    }
    let null = Stdio::null;
    let mut command = Command::new(PROGRAM);
    let started = command.stdin(null()).stdout(null()).stderr(null()).process_group(0).status();
    let why = match started {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(why) => why.to_string(),
    };
    writeln!(err, "cman_tool: the quorum device has no vote, {PROGRAM} did not start: {why}")
}

/// Whether a quorum device is configured, other than the witness of `cluster-witness`.
fn is_configured(daemon: &mut Connection) -> bool {
    daemon.map_get(Map::Keys, KEY).is_ok() && daemon.map_get(Map::Keys, WITNESS_KEY).is_err()
}
