//! Child process that is killed and reaped when its owner is dropped.
//!
//! Waiting for the end uses a pidfd (pidfd_open(2)), so there is no polling and a timeout is
//! possible.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, ExitStatus};
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// A child process that may have ended.
#[derive(Debug)]
pub struct Process {
    child: Child,
    ended: OwnedFd,
}

impl Process {
    /// Takes ownership of a child process.
    ///
    /// # Errors
    /// The kernel cannot create a pidfd.
    pub fn new(child: Child) -> io::Result<Self> {
        let ended = ended(&child)?;
        Ok(Self { child, ended })
    }

    /// Process id in the PID namespace of this process.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Standard output, if it is a pipe and was not taken before.
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.child.stdout.take()
    }

    /// Standard input, if it is a pipe and was not taken before.
    pub fn take_stdin(&mut self) -> Option<ChildStdin> {
        self.child.stdin.take()
    }

    /// Sends SIGKILL. Returns the time just before.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn kill(&mut self) -> io::Result<Instant> {
        let before = Instant::now();
        self.child.kill()?;
        Ok(before)
    }

    /// Sends SIGTERM, unless the process has ended. Returns the time just before.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn terminate(&mut self) -> io::Result<Instant> {
        let before = Instant::now();
        // The process id cannot be reused before the exit status has been read.
        if self.child.try_wait()?.is_none() {
            rustix::process::kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        }
        Ok(before)
    }

    /// Waits until the process ends or `deadline` has passed; `None` waits without a limit. Returns
    /// `None` if the process still runs.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn wait(&mut self, deadline: Option<Instant>) -> io::Result<Option<ExitStatus>> {
        if wait(&self.ended, deadline)? { self.child.wait().map(Some) } else { Ok(None) }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the process has ended and was reaped.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Path of the running executable, which stays valid when a package upgrade replaces the file.
#[must_use]
pub fn own_executable() -> PathBuf {
    PathBuf::from("/proc/self/exe")
}

/// Sends SIGKILL to a process that is not a child of this one, and waits until it has ended.
/// Returns the time just before the signal.
///
/// # Errors
/// There is no such process, permission is denied, or the process still runs at `deadline`.
pub fn kill(pid: Pid, deadline: Instant) -> io::Result<Instant> {
    let ended = pidfd_open(pid, PidfdFlags::empty())?;
    let before = Instant::now();
    pidfd_send_signal(&ended, Signal::KILL)?;
    if wait(&ended, Some(deadline))? { Ok(before) } else { Err(io::ErrorKind::TimedOut.into()) }
}

/// Creates a pidfd, which becomes readable when the process ends.
///
/// # Errors
/// The kernel refuses.
pub fn ended(child: &Child) -> io::Result<OwnedFd> {
    Ok(pidfd_open(Pid::from_child(child), PidfdFlags::empty())?)
}

/// Waits until `fd` is readable. Returns `false` if `deadline` has passed first.
///
/// # Errors
/// The kernel refuses.
pub fn wait(fd: &impl AsFd, deadline: Option<Instant>) -> io::Result<bool> {
    loop {
        let left = deadline.map(|at| at.saturating_duration_since(Instant::now()));
        let timeout = left.and_then(|left| Timespec::try_from(left).ok());
        match poll(&mut [PollFd::new(fd, PollFlags::IN)], timeout.as_ref()) {
            Ok(ready) => return Ok(ready > 0),
            Err(rustix::io::Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
}

#[cfg(test)]
mod tests;
