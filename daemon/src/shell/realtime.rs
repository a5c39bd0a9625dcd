//! Real-time scheduling and memory locking, as far as they are permitted: a token must wait neither
//! for a page from the disk nor for other processes.
//!
//! Memory is locked only if `RLIMIT_MEMLOCK` is unlimited. With a limit, allocations would fail
//! once it is reached. Only the thread of the ring runs at real-time priority. The threads for
//! disk, name resolution and logging keep the normal one. If something is not permitted, one line
//! in the log says so.

use std::io;

use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{getpriority_process, setpriority_process};
use thread_priority::{
    NormalThreadSchedulePolicy, RealtimeThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id,
};
use tracing::{info, warn};

/// Real-time priority, 1 to 99. It is higher than that of normal processes and of most real-time
/// ones. It is lower than that of the kernel threads that handle interrupts (50), because the ring
/// depends on their work for packets and pages.
const PRIORITY: u8 = 40;

/// Locks memory and raises the priority of the calling thread, or logs why that failed.
pub(super) fn enter() {
    let problems: Vec<String> =
        [lock_memory(), raise()].into_iter().filter_map(Result::err).collect();
    if problems.is_empty() {
        info!(target: "MAIN", "memory is locked, the ring runs at real-time priority {PRIORITY}");
    } else {
        warn!(target: "MAIN", "not running at real-time priority: {}", problems.join("; "));
    }
}

/// Returns the calling thread to normal scheduling, which it may have inherited otherwise.
pub(super) fn leave() {
    let nice = getpriority_process(None).unwrap_or(0);
    // This sets the policy, and then the lowest nice value if that is permitted. From any other
    // value, the way back could need a permission.
    let _ = set_thread_priority_and_policy(
        thread_native_id(),
        ThreadPriority::Max,
        ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Other),
    );
    let _ = setpriority_process(None, nice);
}

fn lock_memory() -> Result<(), String> {
    let limit = || getrlimit(Resource::RLIMIT_MEMLOCK).map_or(0, |(soft, _)| soft);
    if limit() != RLIM_INFINITY {
        // Only root may raise the limit. The next check shows whether it worked.
        let _ = setrlimit(Resource::RLIMIT_MEMLOCK, RLIM_INFINITY, RLIM_INFINITY);
    }
    if limit() != RLIM_INFINITY {
        return Err(format!("memory not locked, RLIMIT_MEMLOCK is {} bytes", limit()));
    }
    // With `ONFAULT`, pages that are never touched, such as most of a thread's stack, use no
    // memory.
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
        .map_err(|error| format!("memory not locked: {error}"))
}

fn raise() -> Result<(), String> {
    let policy = ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::RoundRobin);
    let priority = ThreadPriority::try_from(PRIORITY).map_err(|error| error.to_owned())?;
    set_thread_priority_and_policy(thread_native_id(), priority, policy).map_err(|error| {
        if let thread_priority::Error::OS(errno) = error {
            return format!("priority not raised: {}", io::Error::from_raw_os_error(errno));
        }
        format!("priority not raised: {error:?}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_helper_thread_keeps_its_nice_value() {
        let before = getpriority_process(None);
        let helper = std::thread::spawn(|| {
            leave();
            getpriority_process(None)
        });
        assert_eq!(helper.join().expect("the thread does not panic"), before);
    }
}
