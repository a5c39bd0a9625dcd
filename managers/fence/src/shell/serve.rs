//! Process of `fenced`: control socket, readiness notification and signals.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use runtime::control::{RESERVED_DESCRIPTORS, listen_with_reserve};
use runtime::event_loop;

use super::outage::resume;
use super::{End, Fenced, Options, Setup, control};
use crate::tools::HostPaths;
use crate::watchdog::Watchdog;

/// Number of descriptors that tools leave free. The fence agent `fenced_watchdog` may use some of
/// them, because it connects to a socket with a smaller reserve.
pub(crate) const RESERVE: u64 = RESERVED_DESCRIPTORS + 64;

/// Runs `fenced` on this node until SIGTERM or SIGINT.
///
/// # Errors
/// The cluster daemon is not running or has exited, or another `fenced` is running.
pub async fn serve(options: Options) -> Result<(), Box<dyn std::error::Error>> {
    runtime::descriptors::raise_limit();
    let paths = HostPaths::of_process();
    let mut requests = listen_with_reserve(paths.run_dir.join(control::SOCKET), RESERVE).await?;
    let watchdog = Arc::new(Watchdog::new(paths.clone()));
    let leases = Arc::new(lease::service::Leases::new(paths.clone()));
    let setup = Setup { paths, options, watchdog, leases, restarts: Arc::default() };
    let mut fenced = Fenced::start(&setup).await?;
    let mut stop = event_loop::signals(&event_loop::STOP)?;
    event_loop::notify_ready();
    let ended = loop {
        match fenced.run(&mut requests, &mut stop).await {
            End::Stopped => break Ok(()),
            End::ClusterDown(why) => break Err(why.into()),
            End::DaemonCrashed { why, rejoins } => {
                match resume(&setup, why, rejoins, &mut requests, &mut stop).await {
                    Ok(Some(resumed)) => fenced = resumed,
                    Ok(None) => break Ok(()),
                    Err(why) => break Err(why),
                }
            }
        }
    };
    // If a restart fails, only the watchdog may be able to prove that this node has stopped.
    if !setup.restarts.load(Ordering::Relaxed) {
        setup.watchdog.stop().await;
    }
    ended
}
