//! Files that show which commands with locks still run on this node, also after a restart of
//! `fenced` or the death of a `cluster-lock`.
//!
//! `cluster-lock` creates a file for each request and locks it with `flock(2)`. Its command
//! inherits the lock, so the kernel releases it when the last process of the command ends. Programs
//! such as `sudo` close inherited files, so the cgroup of the command counts as well, or its
//! process group if it has no cgroup. The files are in the run directory, which is empty after a
//! boot.
//!
//! The first line of a file is the grant as JSON. `keeper PID`, `cgroup PATH` and the number of the
//! process group may follow.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use os::file;
use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::process::{Pid, getpid, test_kill_process_group};

use super::cgroup::Cgroup;
use super::table::Request;

/// Directory of the records in the run directory.
pub(super) const DIRECTORY: &str = "locks";

/// File in the state directory with the highest grant number that this node has seen.
const NUMBER_FILE: &str = "lock-number";

/// The groups that contain the processes of a command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) cgroup: Option<Cgroup>,
    /// Process group. A command on a terminal has none of its own.
    pub(crate) group: Option<Pid>,
    /// The process that adopts the orphans of the command, and ends after the last of them.
    pub(crate) keeper: Option<Pid>,
}

/// Record of this process, and later of its command.
#[derive(Debug)]
pub(crate) struct HolderFile {
    file: File,
    path: PathBuf,
    pub(crate) id: String,
}

impl HolderFile {
    /// Creates the record of a new request.
    pub(crate) fn create(run_dir: &Path, id: &str) -> io::Result<Self> {
        let path = path(run_dir, id);
        if let Some(dir) = path.parent() {
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        let file = File::options().create_new(true).append(true).open(&path)?;
        flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        Ok(Self { file, path, id: id.to_owned() })
    }

    /// Opens the record whose lock this process has inherited, and adds it as the keeper.
    pub(crate) fn keep(path: PathBuf) -> io::Result<Self> {
        let mut file = File::options().append(true).open(&path)?;
        file.write_all(format!("keeper {}\n", std::process::id()).as_bytes())?;
        let id = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Self { file, path, id })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The groups of the command, which its keeper may have added.
    pub(crate) fn scope(&self) -> Scope {
        parse_scope(&fs::read_to_string(&self.path).unwrap_or_default())
    }

    /// Lets the programs that this process starts inherit the lock.
    pub(crate) fn pass_on(&self) -> io::Result<()> {
        Ok(fcntl_setfd(&self.file, FdFlags::empty())?)
    }

    /// Creates the cgroup of the command below `parent`, and moves this process into it.
    pub(crate) fn enter_cgroup(&mut self, parent: &Cgroup) -> io::Result<()> {
        let cgroup = parent.create(&self.id)?;
        cgroup.add(getpid()).inspect_err(|_| cgroup.remove())?;
        let line = format!("cgroup {}\n", cgroup.0.display());
        if let Err(why) = self.file.write_all(line.as_bytes()) {
            parent.add(getpid())?;
            cgroup.remove();
            return Err(why);
        }
        Ok(())
    }

    /// Adds the process group of the command.
    pub(crate) fn add_group(&mut self, group: u32) -> io::Result<()> {
        writeln!(self.file, "{group}")
    }

    /// Removes the record of a request that was never granted.
    pub(crate) fn remove(self) {
        // `fenced` removes it otherwise.
        let _ = fs::remove_file(&self.path);
    }
}

fn path(run_dir: &Path, id: &str) -> PathBuf {
    run_dir.join(DIRECTORY).join(id)
}

/// Whether an id is a plain file name.
pub(crate) fn is_valid(id: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    (1..=64).contains(&id.len()) && id.bytes().all(plain)
}

/// Records a grant, before the command starts.
pub(crate) fn grant(run_dir: &Path, request: &Request, number: u64) -> io::Result<()> {
    let mut line = serde_json::to_vec(&(request, number))?;
    line.push(b'\n');
    File::options().append(true).open(path(run_dir, &request.id))?.write_all(&line)
}

/// Whether the `cluster-lock` of a request or a process of its command may still run. An error is
/// no proof of their end.
pub(crate) fn is_running(run_dir: &Path, id: &str) -> bool {
    let file = match File::open(path(run_dir, id)) {
        Ok(file) => file,
        Err(why) => return why.kind() != io::ErrorKind::NotFound,
    };
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        return true;
    }
    match io::read_to_string(&file).map(|text| parse_scope(&text)) {
        Ok(Scope { cgroup: Some(cgroup), .. }) => cgroup.is_populated(),
        Ok(Scope { group, .. }) => {
            group.is_some_and(|it| test_kill_process_group(it) != Err(Errno::SRCH))
        }
        Err(_) => true,
    }
}

/// The groups of a command. There are none before it has started.
pub(crate) fn scope(run_dir: &Path, id: &str) -> Scope {
    parse_scope(&fs::read_to_string(path(run_dir, id)).unwrap_or_default())
}

pub(crate) fn parse_scope(text: &str) -> Scope {
    let pid = |text: &str| Pid::from_raw(text.parse().ok().filter(|it| *it > 0)?);
    Scope {
        cgroup: text.lines().find_map(|line| Some(Cgroup(line.strip_prefix("cgroup ")?.into()))),
        group: text.lines().rev().find_map(pid),
        keeper: text.lines().find_map(|it| pid(it.strip_prefix("keeper ")?)),
    }
}

/// Removes the record and the cgroup of a request whose command has ended.
pub(crate) fn remove(run_dir: &Path, id: &str) {
    scope(run_dir, id).cgroup.iter().for_each(Cgroup::remove);
    // `cluster-lock` may have removed it.
    let _ = fs::remove_file(path(run_dir, id));
}

/// Returns the commands that still run, and removes the records of all others.
pub(crate) fn running(run_dir: &Path) -> Vec<(Request, u64)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(run_dir.join(DIRECTORY)).into_iter().flatten().flatten() {
        let id = entry.file_name().to_string_lossy().into_owned();
        if !is_running(run_dir, &id) {
            remove(run_dir, &id);
            continue;
        }
        let text = fs::read_to_string(entry.path()).unwrap_or_default();
        // A request without a grant is sent again by its `cluster-lock`.
        found.extend(text.lines().next().and_then(|line| serde_json::from_str(line).ok()));
    }
    found
}

/// Returns the stored number; 0 if there is none.
pub(crate) fn stored_number(state_dir: &Path) -> u64 {
    let text = fs::read_to_string(state_dir.join(NUMBER_FILE)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Stores the highest number of a grant.
pub(crate) fn store_number(state_dir: &Path, number: u64) -> io::Result<()> {
    fs::create_dir_all(state_dir)?;
    file::replace(&state_dir.join(NUMBER_FILE), file::PUBLIC, format!("{number}\n").as_bytes())
}

#[cfg(test)]
mod tests;
