//! Process of `rgmanager`: control socket, readiness notification and signals.

use std::fmt;

use fence::tools::HostPaths;
use runtime::event_loop;
use tokio::signal::unix::SignalKind;

use super::{End, Manager, Signal, control};

/// The cluster daemon has ended, and the services of this node have stopped.
#[derive(Debug)]
pub struct ClusterDown(String);

impl fmt::Display for ClusterDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ClusterDown {}

/// Runs `rgmanager` on this node until a signal arrives. After SIGTERM or SIGINT it first relocates
/// its services. After SIGHUP it exits immediately and leaves them running for its successor.
///
/// # Errors
/// The cluster daemon is not running, another `rgmanager` is running, or the other nodes rely on a
/// watchdog that has stopped. [`ClusterDown`] if the daemon has exited.
pub async fn serve() -> Result<(), Box<dyn std::error::Error>> {
    // Each running agent needs two descriptors, and all services are probed at the same time.
    runtime::descriptors::raise_limit();
    let paths = HostPaths::of_process();
    await_watchdog(&paths).await?;
    let mut requests = runtime::control::listen(paths.run_dir.join(control::SOCKET)).await?;
    let mut signals = event_loop::signals(&[
        (SignalKind::terminate(), Signal::Stop),
        (SignalKind::interrupt(), Signal::Stop),
        (SignalKind::hangup(), Signal::HandOver),
    ])?;
    let mut manager = Manager::start(paths.clone()).await?;
    // `fenced` may have stopped the watchdog before this manager had set its own marker.
    await_watchdog(&paths).await?;
    event_loop::notify_ready();
    loop {
        match manager.run(&mut requests, &mut signals).await {
            End::Stopped => return Ok(()),
            End::ClusterDown(why) => return Err(ClusterDown(why).into()),
            End::DaemonRestarted => manager = Manager::start(paths.clone()).await?,
        }
    }
}

/// Fails while the other nodes rely on a watchdog of this host that has stopped.
async fn await_watchdog(paths: &HostPaths) -> Result<(), Box<dyn std::error::Error>> {
    match fence::await_announced_watchdog(&paths.run_dir).await {
        Ok(()) => Ok(()),
        // systemd repeats any other failed start, and would start the cluster daemon with it.
        Err(_) if !paths.socket.exists() => {
            Err(ClusterDown("the cluster daemon is not running".to_owned()).into())
        }
        Err(refusal) => Err(refusal.into()),
    }
}
