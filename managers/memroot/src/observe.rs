//! Finds out which files a program opens: the kernel reports them (`fanotify(7)`).
//!
//! The program runs in a mount namespace of its own. Only the mounts of that namespace are watched,
//! so the files of other processes are not reported.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use agents::{Call, Outcome, run};
use nix::errno::Errno;
use nix::sched::{CloneFlags, unshare};
use nix::sys::fanotify::{EventFFlags, Fanotify, InitFlags, MarkFlags, MaskFlags};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use crate::OWN_PROGRAM;

/// Subcommand under which this program observes another one.
pub(crate) const SUBCOMMAND: &str = "observe";

/// Directories whose files are never copied. The first ones are mounted inside of the root, and the
/// others have temporary data. The state of the cluster is not copied either.
pub(crate) const VOLATILE: [&str; 8] =
    ["/proc", "/sys", "/dev", "/run", "/tmp", "/var/tmp", "/var/log", "/var/cache"];

/// Runs a program, and returns the files that it has opened until its end or its timeout.
///
/// # Errors
/// The kernel does not report them.
pub(crate) async fn observed(
    call: &Call,
    list: &Path,
) -> (Outcome, Result<BTreeSet<PathBuf>, String>) {
    let mut arguments = vec![SUBCOMMAND.into(), list.into(), call.program.clone().into_os_string()];
    arguments.extend(call.arguments.iter().cloned());
    let outcome = run(&Call { program: OWN_PROGRAM.into(), arguments, ..call.clone() }).await;
    let opened = fs::read(list).map_err(|_| outcome.reason());
    // Fails if it was not written.
    let _ = fs::remove_file(list);
    let paths = |bytes: Vec<u8>| {
        let names = bytes.split(|byte| *byte == 0).filter(|name| !name.is_empty());
        names.map(|name| PathBuf::from(OsString::from_vec(name.to_vec()))).collect()
    };
    (outcome, opened.map(paths))
}

/// Runs a program, and writes the paths of the opened files to `list`, each with a zero byte at its
/// end. Returns the exit status of the program.
///
/// # Errors
/// The kernel does not report opened files here, or the program cannot be started.
pub(crate) fn observe(list: &Path, program: &OsStr, arguments: &[OsString]) -> io::Result<u8> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    let flags = InitFlags::FAN_CLASS_NOTIF | InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK;
    let group = Fanotify::init(flags, EventFFlags::O_RDONLY | EventFFlags::O_CLOEXEC)
        .map_err(|why| io::Error::other(format!("the kernel reports no opened files: {why}")))?;
    let mounts = runtime::mounts::mounts()?.into_iter().map(|mount| mount.mount_point);
    let add = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT;
    for mount in mounts.filter(|path| !is_volatile(path)) {
        let marked = group.mark(add, MaskFlags::FAN_OPEN, rustix::fs::CWD, Some(&mount));
        // Other mounts may be hidden by later ones, or not be accessible.
        if mount == Path::new("/") {
            marked?;
        }
    }
    let mut list = File::create(list)?;
    let child = Command::new(program).args(arguments).spawn()?;
    let status = follow(child, &group, &mut list)?;
    Ok(status)
}

/// Records the opened files until the program ends.
fn follow(mut child: Child, group: &Fanotify, list: &mut File) -> io::Result<u8> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    let end = pidfd_open(pid.ok_or(io::ErrorKind::NotFound)?, PidfdFlags::empty())?;
    let mut seen = BTreeSet::new();
    loop {
        let mut ready = [PollFd::new(group, PollFlags::IN), PollFd::new(&end, PollFlags::IN)];
        match poll(&mut ready, None) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(why) => return Err(why.into()),
        }
        let ended = !ready[1].revents().is_empty();
        record(group, &mut seen, list)?;
        if ended {
            let code = child.wait()?.code().and_then(|code| u8::try_from(code).ok());
            return Ok(code.unwrap_or(1));
        }
    }
}

/// Writes the files of all events that have arrived.
fn record(group: &Fanotify, seen: &mut BTreeSet<PathBuf>, list: &mut File) -> io::Result<()> {
    loop {
        let events = match group.read_events() {
            Ok(events) => events,
            Err(Errno::EAGAIN) => return Ok(()),
            Err(why) => return Err(why.into()),
        };
        for event in &events {
            let Some(file) = event.fd() else {
                return Err(io::Error::other("the program opens files faster than they are read"));
            };
            let link = rustix::fs::readlinkat(rustix::fs::CWD, fd_path(&file), Vec::new())?;
            let path = PathBuf::from(OsStr::from_bytes(link.as_bytes()));
            if !is_volatile(&path) && path.is_file() && seen.insert(path.clone()) {
                list.write_all(&[path.as_os_str().as_bytes(), b"\0"].concat())?;
            }
        }
    }
}

fn fd_path(file: &std::os::fd::BorrowedFd<'_>) -> String {
    use std::os::fd::AsRawFd;
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// Whether a file belongs to a directory that is not copied.
#[must_use]
pub(crate) fn is_volatile(path: &Path) -> bool {
    VOLATILE.iter().any(|directory| path.starts_with(directory))
        || path.starts_with(os::paths::lib_dir())
}
