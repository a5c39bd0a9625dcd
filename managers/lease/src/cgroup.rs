//! Kills all processes of a systemd unit through its control group, without the help of systemd.

use std::fs;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

const ROOT: &str = "/sys/fs/cgroup";

/// Time for killed processes to leave the kernel.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether the kernel can kill a control group: from Linux 5.14 on, with the unified hierarchy.
pub(crate) fn can_kill() -> bool {
    Path::new(ROOT).join("init.scope/cgroup.kill").exists()
}

pub(crate) fn kill(unit: &str) -> io::Result<()> {
    let kill = |group: &PathBuf| unless_removed(fs::write(group.join("cgroup.kill"), "1"));
    find(unit)?.iter().try_for_each(kill)
}

/// Waits until the unit has no process. One that waits for a disk can outlast a kill.
pub(crate) fn await_empty(unit: &str) -> io::Result<()> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    let wait = |group: &PathBuf| {
        let mut events = fs::File::open(group.join("cgroup.events"))?;
        loop {
            let mut text = String::new();
            events.rewind()?;
            events.read_to_string(&mut text)?;
            if text.lines().any(|it| it == "populated 0") {
                return Ok(());
            }
            let left = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).ok();
            if poll(&mut [PollFd::new(&events, PollFlags::PRI)], left.as_ref())? == 0 {
                return Err(io::Error::other(format!("a process of {unit} cannot be killed")));
            }
        }
    };
    find(unit)?.iter().try_for_each(|group| unless_removed(wait(group)))
}

/// The control groups of a unit. They are searched at each use, because its slice can change.
fn find(unit: &str) -> io::Result<Vec<PathBuf>> {
    let (mut found, mut slices) = (Vec::new(), vec![PathBuf::from(ROOT)]);
    while let Some(slice) = slices.pop() {
        let search = |entries: fs::ReadDir| {
            for entry in entries {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                // systemd prefixes a name that could be that of a file of the kernel.
                if name.strip_prefix('_').unwrap_or(&name) == unit {
                    found.push(entry.path());
                } else if name.ends_with(".slice") && entry.file_type()?.is_dir() {
                    slices.push(entry.path());
                }
            }
            Ok(())
        };
        unless_removed(fs::read_dir(slice).and_then(search))?;
    }
    Ok(found)
}

/// systemd removes a control group as soon as it is empty.
fn unless_removed(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(why) if matches!(Errno::from_io_error(&why), Some(Errno::NOENT | Errno::NODEV)) => {
            Ok(())
        }
        result => result,
    }
}
