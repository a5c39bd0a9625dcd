//! The keeper: a second process of `cluster-lock`, which is the parent of the command.
//!
//! `cluster-lock` returns when the first process of the command ends. One that continues in the
//! background may later leave its cgroup, as `su` does with `pam_systemd`, and close its files. The
//! keeper adopts all orphans (subreaper), and shares the lock of the record until the last of them
//! has ended. So they keep the lock, and `fenced` finds them as its descendants.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::unistd::{close, dup2_stderr, dup2_stdin, dup2_stdout};
use rustix::fs::OFlags;
use rustix::io::{FdFlags, fcntl_setfd};
use tokio::net::unix::pipe;

use super::command::{Job, not_started};
use super::{NAME, Signals};
use crate::locks::record::HolderFile;

/// First argument of a keeper. The record, the number of a pipe for the exit status, and the
/// command follow.
pub(super) const FLAG: &str = "--as-keeper";

/// Starts a keeper. Returns its process id, and the pipe on which it sends the exit status if it
/// outlives the first process. Otherwise it exits with that status.
pub(super) fn spawn(
    words: &[OsString],
    variables: &[(&str, String)],
    record: &HolderFile,
) -> io::Result<(u32, pipe::Receiver)> {
    let (reader, writer) = io::pipe()?;
    let status = pipe::Receiver::from_owned_fd(reader.into())?;
    fcntl_setfd(&writer, FdFlags::empty())?;
    // This path stays valid when an upgrade replaces the program.
    let mut keeper = Command::new("/proc/self/exe");
    keeper.arg0(NAME).arg(FLAG).arg(record.path()).arg(writer.as_raw_fd().to_string());
    Ok((keeper.args(words).envs(variables.iter().cloned()).spawn()?.id(), status))
}

/// Runs a keeper with the arguments after [`FLAG`], and returns the exit status of the command.
pub(super) async fn run(arguments: &[OsString]) -> u8 {
    let [record, pipe, words @ ..] = arguments else { return super::USAGE_ERROR };
    keep(record, pipe, words).await.unwrap_or_else(|why| not_started(words, &why))
}

async fn keep(record: &OsString, pipe: &OsString, words: &[OsString]) -> io::Result<u8> {
    let pipe: RawFd = pipe.to_string_lossy().parse().map_err(io::Error::other)?;
    let mut parent = Some(File::options().write(true).open(format!("/proc/self/fd/{pipe}"))?);
    close(pipe)?;
    let (mut record, mut signals) = (HolderFile::keep(record.into())?, Signals::new()?);
    let id = record.id.clone();
    let mut job = Job::start(words, &[], &mut record)?;
    detach(&id);
    while job.has_children {
        if let Some(status) = job.status
            && let Some(mut parent) = parent.take()
        {
            // Fails if `cluster-lock` was killed.
            let _ = parent.write_all(&[status]);
        }
        tokio::select! {
            () = job.reap() => {}
            signal = signals.next() => job.deliver(signal),
        }
    }
    Ok(job.status.unwrap_or(1))
}

/// Releases the terminal, directory and files of the caller, except the record `id`. A caller that
/// reads the output of a daemon's start script would otherwise wait for the end of the daemon.
/// Errors are ignored, because the command runs already.
fn detach(id: &str) {
    let _ = rustix::process::setsid();
    let _ = std::env::set_current_dir("/");
    let _ = fs::write("/proc/self/comm", "lock-keeper");
    if let Ok(null) = File::options().read(true).write(true).open("/dev/null") {
        let _ = [dup2_stdin(&null), dup2_stdout(&null), dup2_stderr(&null)];
    }
    let entries = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let others = entries.filter(|it| fs::read_link(it.path()).is_ok_and(|to| !to.ends_with(id)));
    let numbers = others.filter_map(|it| it.file_name().to_str()?.parse().ok());
    for number in numbers.filter(|number| *number > 2 && is_inherited(*number)) {
        let _ = close(number);
    }
}

/// Whether a descriptor is from the caller. All that this process opens are close-on-exec.
fn is_inherited(number: RawFd) -> bool {
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{number}")).unwrap_or_default();
    let flags = info.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|flags| u32::from_str_radix(flags.trim(), 8).ok());
    flags.is_some_and(|flags| !OFlags::from_bits_retain(flags).contains(OFlags::CLOEXEC))
}
