//! Runs the command of `cluster-lock`, and ends all its processes when the lock is lost.
//!
//! This process adopts orphans of the command (subreaper), so they stay its descendants. It
//! starts the command through a keeper if it can, which continues that after its own exit. On a
//! terminal the command stays in the process group of the caller, as under `flock(1)`: only that
//! group may read the terminal, and gets its signals.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpgrp, getpid, kill_process, set_child_subreaper, wait,
};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::timeout;

use super::follower::{Follower, News};
use super::options::Options;
use super::{RECONNECT_TIMEOUT, Signals, keeper, report, until};
use crate::locks::KILL_DELAY;
use crate::locks::cgroup::Cgroup;
use crate::locks::control::State;
use crate::locks::processes::{Processes, has_own_proc};
use crate::locks::record::HolderFile;

/// Interval for repeating SIGKILL, for processes that were forked in the meantime.
const KILL_INTERVAL: Duration = Duration::from_millis(200);

/// Time for killed processes to end. `fenced` keeps the lock for those that hang in the kernel.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A running command.
pub(super) struct Job<'r> {
    record: &'r HolderFile,
    /// The first process or its keeper, and the exit status once the command has ended.
    first: Option<Pid>,
    pub(super) status: Option<u8>,
    /// Whether the first process or an adopted one still runs.
    pub(super) has_children: bool,
    exits: unix::Signal,
    /// Receives the exit status from a keeper that outlives the command.
    keeper: Option<pipe::Receiver>,
}

/// Runs the command with a lock, and returns its exit status. Afterwards, only processes that the
/// command has left keep the lock.
pub(super) async fn supervise(
    options: &Options,
    number: u64,
    mut record: HolderFile,
    follower: &mut Follower,
    signals: &mut Signals,
) -> u8 {
    let variables =
        [("CLUSTER_LOCK", options.name.clone()), ("CLUSTER_LOCK_NUMBER", number.to_string())];
    let started = record.pass_on().and_then(|()| match options.has_keeper && has_own_proc() {
        true => Job::start_keeper(&options.command, &variables, &record),
        false => Job::start(&options.command, &variables, &mut record),
    });
    let mut job = match started {
        Ok(job) => job,
        Err(why) => return not_started(&options.command, &why),
    };
    let mut reconnect: Option<Instant> = None;
    let why = loop {
        tokio::select! {
            () = job.reap() => if let Some(status) = job.status {
                job.gather();
                return status;
            },
            signal = signals.next() => job.forward(signal),
            news = follower.next() => match news {
                News::State(State::Granted(now)) if now == number => reconnect = None,
                News::State(State::Pending | State::Waiting(_)) | News::Disconnected => {
                    reconnect.get_or_insert_with(|| Instant::now() + RECONNECT_TIMEOUT);
                }
                News::State(State::Granted(_)) => {
                    break "another request has replaced it".to_owned();
                }
                News::State(State::Lost(why)) | News::Refused(why) => break why,
            },
            () = until(reconnect) => break format!("no sign of fenced for {RECONNECT_TIMEOUT:?}"),
        }
    };
    report(format_args!("the lock {} is lost, ending the command: {why}", options.name));
    job.end().await;
    job.gather();
    // A command without its lock has not succeeded.
    job.status.unwrap_or(1).max(1)
}

/// Reports why a command cannot be started, and returns the exit status for that.
pub(super) fn not_started(words: &[OsString], why: &io::Error) -> u8 {
    let name = words.first().map(|name| name.display().to_string());
    report(format_args!("{}: {why}", name.unwrap_or_default()));
    if why.kind() == ErrorKind::NotFound { 127 } else { 126 }
}

impl<'r> Job<'r> {
    fn start_keeper(
        words: &[OsString],
        variables: &[(&str, String)],
        record: &'r HolderFile,
    ) -> io::Result<Self> {
        let exits = unix::signal(SignalKind::child())?;
        set_child_subreaper(Some(getpid()))?;
        let (keeper, status) = keeper::spawn(words, variables, record)?;
        let first = i32::try_from(keeper).ok().and_then(Pid::from_raw);
        Ok(Self { record, first, status: None, has_children: true, exits, keeper: Some(status) })
    }

    /// Starts the command as a child of this process.
    pub(super) fn start(
        words: &[OsString],
        variables: &[(&str, String)],
        record: &'r mut HolderFile,
    ) -> io::Result<Self> {
        let mut words = words.iter();
        let mut command = Command::new(words.next().ok_or(ErrorKind::NotFound)?);
        command.args(words).envs(variables.iter().cloned());
        let has_group = terminal().is_none();
        if has_group {
            command.process_group(0);
        }
        let exits = unix::signal(SignalKind::child())?;
        set_child_subreaper(Some(getpid()))?;
        // The command inherits the cgroup, so this process enters it for the moment of the start.
        // Without a cgroup, the inherited file and the process group still identify the command.
        let own = Cgroup::own().filter(|own| record.enter_cgroup(own).is_ok());
        let spawned = command.spawn();
        if let Some(Err(why)) = own.map(|own| own.add(getpid())) {
            report(format_args!("cannot leave the cgroup of the command: {why}"));
        }
        let first = spawned?.id();
        if has_group && let Err(why) = record.add_group(first) {
            // Only matters if the command closes inherited files, and this process is killed.
            report(why);
        }
        let first = i32::try_from(first).ok().and_then(Pid::from_raw);
        Ok(Self { record, first, status: None, has_children: true, exits, keeper: None })
    }

    /// Waits for the end of a child, and collects all that have ended.
    pub(super) async fn reap(&mut self) {
        let reported = async { self.keeper.as_mut()?.read_u8().await.ok() };
        tokio::select! {
            _ = self.exits.recv() => {}
            Some(status) = reported => self.status = Some(status),
        }
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((child, status))) if Some(child) == self.first => {
                    self.first = None;
                    self.status.get_or_insert(code(ExitStatus::from_raw(status.as_raw())));
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => return,
                Err(_) => {
                    self.has_children = false;
                    return;
                }
            }
        }
    }

    fn signal(&self, signals: &[Signal]) {
        let (processes, scope) =
            (Processes::scan_descendants(&self.record.id), self.record.scope());
        for signal in signals {
            processes.signal(&self.record.id, &scope, *signal);
        }
    }

    /// Passes a signal on, unless the terminal has sent it to the command as well.
    fn forward(&self, signal: Signal) {
        let foreground = terminal().and_then(|terminal| rustix::termios::tcgetpgrp(terminal).ok());
        if ![Signal::INT, Signal::QUIT].contains(&signal) || foreground != Some(getpgrp()) {
            self.deliver(signal);
        }
    }

    /// Passes a signal on. Only the first process gets a user signal, which would end its helpers.
    pub(super) fn deliver(&self, signal: Signal) {
        let is_direct = self.keeper.is_some() || [Signal::USR1, Signal::USR2].contains(&signal);
        if !is_direct {
            return self.signal(&[signal]);
        }
        let Some(first) = self.first else { return };
        for signal in [signal].into_iter().chain(self.keeper.as_ref().map(|_| Signal::CONT)) {
            // Fails if the process has just ended.
            let _ = kill_process(first, signal);
        }
    }

    /// Ends all processes: first with SIGTERM, later with SIGKILL.
    async fn end(&mut self) {
        // A stopped process handles the signal when it continues.
        self.signal(&[Signal::TERM, Signal::CONT]);
        self.wait_for_all(KILL_DELAY).await;
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while self.has_children && Instant::now() < deadline {
            self.signal(&[Signal::KILL]);
            self.wait_for_all(KILL_INTERVAL).await;
        }
    }

    async fn wait_for_all(&mut self, limit: Duration) {
        let all = async {
            while self.has_children {
                self.reap().await;
            }
        };
        // The caller checks whether children are left.
        let _ = timeout(limit, all).await;
    }

    /// Moves remaining processes that have left the cgroup back into it. Without this process or a
    /// keeper as their ancestor, `fenced` could not find them.
    fn gather(&self) {
        let (id, scope) = (&self.record.id, &self.record.scope());
        let Some(cgroup) = scope.cgroup.as_ref().filter(|_| self.has_children) else { return };
        let (all, members) = (Processes::scan_descendants(id).of(id, scope), cgroup.members());
        for process in all
            .into_iter()
            .filter(|process| !members.contains(process) && scope.keeper != Some(*process))
        {
            // Fails if the process has just ended.
            let _ = cgroup.add(process);
        }
    }
}

/// The controlling terminal of this process.
fn terminal() -> Option<File> {
    File::open("/dev/tty").ok()
}

/// Exit status as a shell returns it.
fn code(status: ExitStatus) -> u8 {
    let number = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    number.and_then(|number| u8::try_from(number).ok()).unwrap_or(126)
}
