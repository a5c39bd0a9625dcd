//! Runs a program in the root, as the cluster daemons see it.
//!
//! It gets the mounts of the units (`BindPaths`) in a mount namespace of its own, except those of
//! the disk. So it also starts while that hangs.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{chdir, chroot};

use crate::Setup;

/// Subcommand that runs a program in the root.
pub(crate) const SUBCOMMAND: &str = "enter";

/// Replaces this process with a program in the root. Returns only on failure.
pub(crate) fn exec(setup: &Setup, program: &OsStr, arguments: &[OsString]) -> io::Error {
    match enter(setup) {
        Ok(()) => Command::new(program).args(arguments).exec(),
        Err(why) => why,
    }
}

fn enter(setup: &Setup) -> io::Result<()> {
    let none = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)?;
    for name in ["dev", "proc", "sys", "run"] {
        let (source, flags) = (Path::new("/").join(name), MsFlags::MS_BIND | MsFlags::MS_REC);
        mount(Some(&source), &setup.root.join(name), none, flags, none)?;
    }
    chroot(&setup.root)?;
    Ok(chdir("/")?)
}
