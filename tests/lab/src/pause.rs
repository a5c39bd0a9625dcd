//! Pauses a daemon with SIGSTOP, like a virtual machine that is migrated.
//!
//! The daemon always resumes when the test ends, even after a failure.

use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};

use super::{Lab, TIMEOUT};

/// Sends SIGSTOP, and waits for its effect. The other threads of a process continue until one
/// thread has had a processor to take the signal.
///
/// # Panics
/// If the process does not exist, or does not stop.
pub fn suspend(pid: Pid) {
    kill_process(pid, Signal::STOP).expect("the process belongs to this test");
    let (status, end) =
        (format!("/proc/{}/status", pid.as_raw_nonzero()), Instant::now() + TIMEOUT);
    // The kernel notifies only the parent.
    while !fs::read_to_string(&status).expect("it exists").contains("State:\tT") {
        assert!(Instant::now() < end, "{pid:?} does not stop");
        thread::park_timeout(Duration::from_millis(1));
    }
}

/// The daemon of a host is paused until this value is dropped.
#[must_use]
#[derive(Debug)]
pub struct Pause(Pid);

impl Lab {
    /// Pauses the daemon of a host.
    ///
    /// # Panics
    /// If the daemon is not running.
    pub fn pause(&self, host: usize) -> Pause {
        let pid = self.pid(host);
        suspend(pid);
        Pause(pid)
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        // The daemon may have been killed in the meantime.
        let _ = kill_process(self.0, Signal::CONT);
    }
}
