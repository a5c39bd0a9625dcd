//! Crash of the cluster daemon: `qdiskd` waits for its restart, and starts again. All of its state
//! belongs to the lost connection.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use runtime::outage;
use tokio::sync::mpsc::Receiver;
use tracing::{error, info};

/// Time for the cluster daemon to restart. After that, the other nodes fence this one.
const RESTART_TIMEOUT: Duration = Duration::from_secs(15);

/// Replaces this process by a new one if the cluster daemon has crashed and restarts. Returns if it
/// does not restart, or if `qdiskd` has to stop.
pub(super) async fn after_crash(socket: &Path, stop: &mut Receiver<()>) {
    if !outage::is_crash(socket) {
        return;
    }
    info!("the cluster daemon is gone, waiting for its restart");
    let returned = tokio::select! {
        returned = outage::has_returned(socket, RESTART_TIMEOUT, |_| true) => returned,
        _ = stop.recv() => false,
    };
    let mut arguments = std::env::args_os();
    if let Some(program) = arguments.next().filter(|_| returned) {
        let failure = Command::new(program).args(arguments).exec();
        error!(error = %failure, "qdiskd cannot start again: {failure}");
    }
}
