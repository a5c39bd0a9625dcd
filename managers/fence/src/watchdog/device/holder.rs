//! A process that keeps the watchdog open after `fenced` has ended.
//!
//! Any program may open a free watchdog and stop it, as `wdctl` does, or extend its timeout, as
//! systemd does at a reboot. The holder shares the descriptor of `fenced`, never writes to it, and
//! ends when a line arrives on a named pipe.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use procfs_core::{FromRead, ProcessCGroups};
use rustix::fs::{CWD, Mode, OFlags, mkfifoat, open};
use rustix::io::Errno;
use tracing::warn;

/// Name of the pipe in the run directory.
const PIPE: &str = "watchdog.holder";

/// Name of the process, and of its control group.
const NAME: &str = "fenced-watchdog-holder";

/// Mount points of the unified hierarchy of control groups.
const HIERARCHIES: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// A running holder. It continues when this value is dropped.
#[derive(Debug)]
pub(super) struct Holder(Child);

impl Holder {
    pub(super) fn start(device: &File, run_dir: &Path) -> io::Result<Self> {
        let path = run_dir.join(PIPE);
        match mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(why) => return Err(why.into()),
        }
        // Also open for writing, so that the pipe never reports the end of the file.
        let pipe = File::options().read(true).write(true).open(path)?;
        let mut shell = Command::new("/bin/sh");
        shell.arg0(NAME).args(["-c", "read line"]).current_dir("/").process_group(0);
        let child = shell.stdin(pipe).stdout(device.try_clone()?).stderr(Stdio::null()).spawn()?;
        if let Err(why) = leave_unit(child.id()) {
            warn!(error = %why, "the watchdog will not stay open after fenced has ended: {why}");
        }
        Ok(Self(child))
    }

    pub(super) fn end(mut self) {
        // Both fail only if the process has ended before.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Asks the holder of an earlier `fenced` to end, if there is one.
pub(super) fn dismiss(run_dir: &Path) {
    let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    if let Ok(pipe) = open(run_dir.join(PIPE), flags, Mode::empty()) {
        // Fails if the holder has just ended.
        let _ = File::from(pipe).write_all(b"\n");
    }
}

/// Moves a process out of `fenced.service`, because systemd ends all processes of a stopped unit.
fn leave_unit(pid: u32) -> io::Result<()> {
    let groups = ProcessCGroups::from_file("/proc/self/cgroup");
    if !groups.into_iter().flatten().any(|group| group.pathname.contains("/fenced.service")) {
        return Ok(());
    }
    let is_mounted = |root: &&Path| root.join("cgroup.controllers").exists();
    let root = HIERARCHIES.iter().map(Path::new).find(is_mounted);
    let group = root.ok_or_else(|| io::Error::other("cgroup2 is not mounted"))?.join(NAME);
    fs::create_dir_all(&group)?;
    fs::write(group.join("cgroup.procs"), pid.to_string())
}
