//! The parts of `cluster-lock` that need a process of its own: the keeper, and the end by SIGINT.

use std::ffi::OsString;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::Signal;
use signal_hook::consts::SIGINT;

use super::{HostPaths, execute, keeper, signals};

/// Exit status of a process that SIGINT has ended, as a shell returns it.
const INTERRUPTED: u8 = 130;

/// The main function of `cluster-lock`. Returns its exit status.
pub async fn cluster_lock(arguments: Vec<OsString>) -> u8 {
    if let Some((_, rest)) = arguments.split_first().filter(|(first, _)| *first == keeper::FLAG) {
        return keeper::run(rest).await;
    }
    let is_interrupted = Arc::new(AtomicBool::new(false));
    if !signals::is_ignored(Signal::INT) {
        // Without the flag, only the exit status shows the interrupt.
        let _ = signal_hook::flag::register(SIGINT, Arc::clone(&is_interrupted));
    }
    let status = execute(arguments, &HostPaths::of_process(), true).await;
    if status == INTERRUPTED && is_interrupted.load(Ordering::Relaxed) {
        // A shell ends its loop or script only if the signal has killed its child.
        let _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
    status
}
