//! Starts and stops the server through Debian's unit, which a drop-in leaves to the keeper.

use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tokio::time::{sleep, timeout};

use super::launch::MARK;
use super::psql::Session;
use super::{Place, Server, call, output};
use crate::error::{Error, Result, at, optional};

/// The file without which the unit does not start.
const PERMIT: &str = "permit";

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time for the checkpoint before a stop, and for the stop. A kill loses no commit.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(120);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A killed process that waits for a disk may remain, but runs no code of its own any more.
const KILL_TIMEOUT: Duration = Duration::from_millis(500);

/// Bytes at the end of the log that are searched for the cause of a failure.
const LOG_TAIL: u64 = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    Starting,
    /// It accepts connections.
    Ready,
    Stopping,
}

/// The main process of a server.
#[derive(Clone, Debug)]
pub(crate) struct Process {
    pub(crate) pid: i32,
    handle: Arc<OwnedFd>,
    pub(crate) port: u16,
    pub(crate) sockets: String,
    pub(crate) phase: Phase,
    /// Whether `cluster-postgresql exec` has started it.
    pub(crate) is_managed: bool,
    /// Whether an upgrade has replaced its program.
    pub(crate) is_outdated: bool,
}

impl Process {
    /// Reads `postmaster.pid`, which may be left from a crash.
    fn find(data: &Path, text: &str) -> Option<Self> {
        let lines = Vec::from_iter(text.lines().map(str::trim));
        let pid: i32 = lines.first()?.parse().ok().filter(|it| *it > 0)?;
        let handle = Arc::new(pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?);
        let words = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let words = String::from_utf8_lossy(&words);
        let is_server = words.split('\0').next()?.ends_with("/postgres")
            && fs::read_link(format!("/proc/{pid}/cwd")).ok()? == data.canonicalize().ok()?;
        let process = Self {
            pid,
            handle,
            port: lines.get(3)?.parse().ok()?,
            sockets: (*lines.get(4).unwrap_or(&"")).to_owned(),
            phase: match lines.get(7).copied() {
                Some("ready") => Phase::Ready,
                Some("stopping") => Phase::Stopping,
                _ => Phase::Starting,
            },
            is_managed: words.contains(MARK),
            is_outdated: fs::read_link(format!("/proc/{pid}/exe"))
                .is_ok_and(|it| it.ends_with("postgres (deleted)")),
        };
        (is_server && process.is_alive()).then_some(process)
    }

    pub(crate) fn is_alive(&self) -> bool {
        os::process::wait(&*self.handle, Some(Instant::now())).is_ok_and(|has_ended| !has_ended)
    }

    /// Whether a signal has stopped it.
    pub(crate) fn is_frozen(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid));
        status.is_ok_and(|it| it.contains("State:\tT")) && self.is_alive()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        // Fails if it has ended.
        let _ = pidfd_send_signal(&*self.handle, signal);
    }

    async fn await_end(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        while self.is_alive() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Place {
    fn drop_in(&self) -> PathBuf {
        format!("/etc/systemd/system/{}.d/50-cluster.conf", self.instance.server_unit()).into()
    }

    pub(crate) async fn systemctl(&self, words: &[&str]) -> Result<String> {
        let unit = self.instance.server_unit();
        output(&call("systemctl", words.iter().copied().chain(["--", &unit]))).await
    }

    /// Whether the keeper has started the server, and has not stopped it.
    pub(crate) fn may_run(&self) -> bool {
        self.volatile(PERMIT).exists()
    }

    fn forbid(&self) -> Result {
        let permit = self.volatile(PERMIT);
        optional(&permit, fs::remove_file(&permit)).map(drop)
    }

    /// Whether the unit runs, or is about to start or stop.
    pub(crate) async fn is_unit_busy(&self) -> bool {
        let is_idle =
            |it: &str| ["ActiveState=inactive", "ActiveState=failed", "Job="].contains(&it);
        self.may_run() && {
            let shown = self.systemctl(&["show", "--property=ActiveState,Job"]).await;
            !shown.is_ok_and(|it| it.lines().all(is_idle))
        }
    }

    /// Installs the drop-in, or removes it.
    pub(crate) async fn guard_unit(&self, is_guarded: bool) -> Result {
        let (path, permit) = (self.drop_in(), self.volatile(PERMIT));
        let text = format!(
            "# Written by cluster-postgresql. cluster service remove removes it.\n\
             [Unit]\nConditionPathExists={}\nBefore=rgmanager.service\nStartLimitIntervalSec=0\n\n\
             [Service]\nType=exec\nPIDFile=\nRestart=no\n\
             ExecStart=\nExecStart=/usr/sbin/cluster-postgresql exec %I\n\
             ExecStop=\nKillMode=mixed\nKillSignal=SIGINT\n",
            permit.display()
        );
        let change = move || -> Result {
            if !is_guarded {
                return optional(&path, fs::remove_file(&path)).map(drop);
            }
            if optional(&path, fs::read(&path))?.is_none_or(|it| it != text.as_bytes()) {
                path.parent().map_or(Ok(()), fs::create_dir_all).map_err(at(&path))?;
                os::file::replace(&path, os::file::PUBLIC, text.as_bytes()).map_err(at(&path))?;
            }
            Ok(())
        };
        tokio::task::spawn_blocking(change).await.map_err(std::io::Error::from)??;
        let shown = self.systemctl(&["show", "--property=Type,NeedDaemonReload"]).await?;
        if shown.contains("Type=exec") != is_guarded || shown.contains("NeedDaemonReload=yes") {
            output(&call("systemctl", ["daemon-reload"])).await?;
        }
        Ok(())
    }

    /// Ends all processes of the server. It needs no disk.
    pub(crate) async fn kill(&self, process: Option<&Process>) -> Result {
        self.forbid()?;
        process.inspect(|it| it.signal(Signal::KILL));
        // This cancels a start. At a shutdown, the stop itself would wait for rgmanager.
        self.systemctl(&["stop", "--no-block"]).await?;
        // Fails if the unit has no process.
        let _ = self.systemctl(&["kill", "--signal=KILL"]).await;
        if let Some(process) = process {
            process.await_end(KILL_TIMEOUT).await;
        }
        Ok(())
    }
}

impl Server {
    pub(crate) async fn process(&self) -> Result<Option<Process>> {
        let read = |it: &Self| {
            let path = it.data.join("postmaster.pid");
            optional(&path, fs::read_to_string(&path))
        };
        let (text, data) = (self.as_owner(read).await?, self.data.clone());
        // Only root may see the directory of a process that has changed its user.
        let find = move || Process::find(&data, &text?);
        Ok(tokio::task::spawn_blocking(find).await.map_err(std::io::Error::from)?)
    }

    /// Returns when the main process exists. It may still replay its WAL.
    pub(crate) async fn start(&self) -> Result {
        self.install_settings().await?;
        self.place.guard_unit(true).await?;
        let permit = self.place.volatile(PERMIT);
        fs::write(&permit, "").map_err(at(&permit))?;
        self.place.systemctl(&["start"]).await?;
        while self.process().await?.is_none() {
            if !self.place.is_unit_busy().await {
                return Err(Error::Obstacle(self.last_error().await));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Stops the server cleanly if that takes little time, so that its standbys get all its WAL.
    pub(crate) async fn stop(&self, process: Option<&Process>) -> Result {
        if let Some(process) = process.filter(|it| !it.is_frozen()) {
            // Clients keep working during this one, and that of the stop is short.
            let checkpoint = async { Session::open(self, process)?.run("CHECKPOINT").await };
            let _ = timeout(CHECKPOINT_TIMEOUT, checkpoint).await;
            self.place.forbid()?;
            process.signal(Signal::INT);
            process.await_end(STOP_TIMEOUT).await;
        }
        self.place.kill(process).await
    }

    /// Why the server has ended, from its log or that of its unit.
    pub(crate) async fn last_error(&self) -> String {
        let refusal = self.place.refusal().map(|it| it.why);
        let read = |it: &Self| {
            let (mut log, mut tail) = (fs::File::open(&it.log)?, Vec::new());
            log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(LOG_TAIL)))?;
            log.read_to_end(&mut tail)?;
            // The log is private, and may quote data. Every user can read the status.
            let is_fatal = String::from_utf8_lossy(&tail).contains("No space left on device");
            Ok(is_fatal.then(|| "its disk is full".to_owned()))
        };
        let logged = async { self.as_owner(read).await.ok().flatten() };
        let log = self.log.display();
        let cause = if refusal.is_some() { refusal } else { logged.await };
        cause.unwrap_or_else(|| format!("the server has ended; {log} has the cause"))
    }
}
