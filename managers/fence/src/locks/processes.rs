//! Finds and signals all processes of a command with a lock.
//!
//! These are the processes that keep the lock ([`super::record`]), and their descendants. The
//! cgroup alone is not enough: it may be unavailable, and `pam_systemd` moves `su` out of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use rustix::process::{Pid, RawPid, Signal, getpid, kill_process, kill_process_group};

use super::cgroup::Cgroup;
use super::record::{self, Scope};

/// Snapshot of the running processes of this host.
#[derive(Default)]
pub(crate) struct Processes {
    children: BTreeMap<RawPid, Vec<RawPid>>,
    /// Members of each process group.
    groups: BTreeMap<RawPid, Vec<RawPid>>,
    /// The processes that share the lock on each record, by the id of the request.
    holders: BTreeMap<String, Vec<RawPid>>,
    /// `/proc` is missing, or has the numbers of another PID namespace. The snapshot is empty.
    is_blind: bool,
}

impl Processes {
    /// Reads all processes in `/proc`.
    pub(crate) fn scan() -> Self {
        let mut all = Self { is_blind: !has_own_proc(), ..Self::default() };
        if all.is_blind {
            return all;
        }
        for entry in entries("/proc") {
            let Ok(process) = entry.file_name().to_string_lossy().parse() else { continue };
            let stat = fs::read(entry.path().join("stat")).unwrap_or_default();
            let stat = String::from_utf8_lossy(&stat);
            // The state, the parent and the group follow the name, which may contain parentheses.
            let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(1);
            let numbers = fields.map_while(|field| field.parse().ok());
            for (map, key) in [&mut all.children, &mut all.groups].into_iter().zip(numbers) {
                map.entry(key).or_default().push(process);
            }
            for id in held_records(&entry.path()) {
                all.holders.entry(id).or_default().push(process);
            }
        }
        all
    }

    /// Reads only the descendants of this process, the `cluster-lock` of the request `id`. All
    /// commands of a host may lose their locks at once, and must not read all processes each.
    pub(crate) fn scan_descendants(id: &str) -> Self {
        if !has_own_proc() || !Path::new("/proc/thread-self/children").exists() {
            return Self::scan();
        }
        let (mut all, mut next) = (Self::default(), vec![getpid().as_raw_pid()]);
        all.holders.insert(id.to_owned(), next.clone());
        while let Some(process) = next.pop() {
            let read = |thread: fs::DirEntry| fs::read_to_string(thread.path().join("children"));
            let text: String = entries(format!("/proc/{process}/task")).flat_map(read).collect();
            let children: Vec<RawPid> = text.split_whitespace().flat_map(str::parse).collect();
            next.extend(children.iter().filter(|child| !all.children.contains_key(child)));
            all.children.insert(process, children);
        }
        all
    }

    /// The processes of the request `id`, except this one.
    pub(crate) fn of(&self, id: &str, scope: &Scope) -> Vec<Pid> {
        let mut next = self.holders.get(id).cloned().unwrap_or_default();
        // Another program may have got the number of the group since the command has ended.
        let group = scope.group.filter(|_| !next.is_empty());
        next.extend(group.and_then(|it| self.groups.get(&it.as_raw_pid())).into_iter().flatten());
        next.extend(scope.cgroup.iter().flat_map(Cgroup::members).map(Pid::as_raw_pid));
        let mut found = BTreeSet::new();
        while let Some(process) = next.pop() {
            if found.insert(process) {
                next.extend(self.children.get(&process).into_iter().flatten());
            }
        }
        found.into_iter().filter_map(Pid::from_raw).filter(|process| *process != getpid()).collect()
    }

    /// Sends a signal to the processes of a request. Its keeper must outlive the others, so it is
    /// only resumed.
    pub(crate) fn signal(&self, id: &str, scope: &Scope, signal: Signal) {
        for process in self.of(id, scope) {
            let signal = if scope.keeper == Some(process) { Signal::CONT } else { signal };
            // Fails if the process has just ended.
            let _ = kill_process(process, signal);
        }
        if let Some(group) = scope.group.filter(|_| self.is_blind && scope.cgroup.is_none()) {
            let _ = kill_process_group(group, signal);
        }
        if let Some(cgroup) = scope.cgroup.as_ref().filter(|_| signal == Signal::KILL) {
            // With an older kernel, the caller repeats this until no process is left.
            let _ = cgroup.kill();
        }
    }
}

/// Whether `/proc` is mounted, and has the numbers of this PID namespace.
pub(crate) fn has_own_proc() -> bool {
    fs::read_link("/proc/self").is_ok_and(|own| own == Path::new(&std::process::id().to_string()))
}

/// The entries of a directory of `/proc`. There are none if its process has ended.
fn entries(directory: impl AsRef<Path>) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

/// Ids of the records whose locks a process shares. `process` is its directory in `/proc`.
fn held_records(process: &Path) -> Vec<String> {
    let held = |descriptor: fs::DirEntry| {
        // Unlike `stat`, this does not wait for a file system that hangs.
        let file = fs::read_link(descriptor.path()).ok()?;
        file.parent().filter(|parent| parent.ends_with(record::DIRECTORY))?;
        // `fenced` and other readers have the file open without the lock.
        let info = fs::read_to_string(process.join("fdinfo").join(descriptor.file_name())).ok()?;
        Some(file.file_name()?.to_str()?.to_owned()).filter(|_| info.contains("FLOCK"))
    };
    entries(process.join("fd")).filter_map(held).collect()
}
