//! The users of the simulated hosts, and the record of their edits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use fastrand::Rng;

use super::host::{Content, Edit, Host, Mix, PATHS, Snapshot};
use super::index;
use crate::manifest::Manifest;
use crate::version::Version;

/// A file of a push, as it is on the sender.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) content: String,
    /// `None` if an account has no name.
    pub(super) rights: Option<String>,
    /// The file that it is a hard link to.
    pub(super) first: Option<String>,
}

/// A push whose command has not ended yet.
pub(super) struct Running {
    pub(super) id: String,
    pub(super) node: u32,
    pub(super) version: Version,
    /// The stamp that the swap expects.
    pub(super) expected: u64,
    pub(super) is_agreed: bool,
    pub(super) result: Manifest,
    pub(super) files: BTreeMap<String, Expected>,
    /// Hosts and files that have had that version at some time since.
    pub(super) arrived: BTreeSet<(usize, String)>,
    /// Hosts, files and inode numbers of those that were regular files then.
    pub(super) inodes: BTreeSet<(usize, String, u64)>,
    /// Nodes that no user or fault has disturbed since they began to prepare it.
    pub(super) calm: BTreeSet<u32>,
}

/// The hosts, and what their users have done.
#[derive(Default)]
pub(super) struct Users {
    pub(super) hosts: Vec<Host>,
    pub(super) mix: Mix,
    /// Nobody edits the files of this host.
    pub(super) quiet: usize,
    /// Contents that a user has replaced or removed by hand.
    pub(super) seen: BTreeSet<Content>,
    /// Contents that a user has replaced with `--force`, `accept` or `revert`.
    pub(super) overruled: BTreeSet<Content>,
    /// The acting host before its step: contents, paths, and files outside of the group.
    pub(super) before: BTreeMap<PathBuf, Content>,
    pub(super) snapshot: Snapshot,
    pub(super) outside: Vec<String>,
    /// The contents of that host after an edit during its step.
    pub(super) written: BTreeSet<Content>,
    /// Paths whose last change was made by a user, not by the cluster.
    pub(super) touched: [BTreeSet<&'static str>; 3],
    /// Files that the cluster has changed, and whose action has not run.
    pub(super) owed: [BTreeSet<String>; 3],
    /// The host whose disk was unmounted during its step. A rename that has begun still reaches it.
    pub(super) detached: Option<usize>,
    pub(super) running: Option<Running>,
    pub(super) trace: Vec<String>,
}

impl Users {
    /// Records which files of the running push a host has now.
    pub(super) fn sample(&mut self, host: usize) {
        let Some(Running { files, arrived, inodes, .. }) = &mut self.running else { return };
        let own = &self.hosts[host];
        for (name, Expected { content, rights, first }) in files {
            let hidden = (self.detached == Some(host)).then(|| own.describe_on_disk(name));
            let [found, found_rights] = hidden.flatten().unwrap_or_else(|| own.describe(name));
            // The root stays for the file that belongs to the host.
            let is_left = content.is_empty() && found == "directory" && name.is_empty();
            let is_right = found == *content
                && rights.as_ref().is_none_or(|it| *it == found_rights)
                && first.as_ref().is_none_or(|it| own.inode(it) == own.inode(name));
            let inode = |name: &String| Some((host, name.clone(), own.inode(name.as_str())?[0]));
            // Names are installed one after the other. An edit of the new file between two of them
            // has the same result as an edit after the last one.
            let is_linked = first.as_ref().zip(inode(name)).is_some_and(|(first, (.., number))| {
                inodes.contains(&(host, first.clone(), number))
            });
            inodes.extend(inode(name).filter(|_| is_right));
            if is_left || is_right || is_linked {
                arrived.insert((host, name.clone()));
            }
        }
    }

    /// Records the state of a host before a step of its daemon.
    pub(super) fn begin_step(&mut self, node: u32, is_preparation: bool) {
        let own = &self.hosts[index(node)];
        (self.before, self.snapshot, self.outside) =
            (own.contents(), own.snapshot(), own.outside());
        self.written.clear();
        if let Some(push) = self.running.as_mut().filter(|_| is_preparation) {
            push.calm.insert(node);
        }
    }

    /// A path of the mix. During a push, it is often one of its files, or a directory of one.
    fn path(&self, random: &mut Rng) -> &'static str {
        let pushed = self.running.as_ref().and_then(|it| random.choice(it.files.keys()));
        let is_related = |it: &&str| pushed.is_some_and(|name| name.starts_with(*it));
        let related: Vec<&str> = PATHS.into_iter().filter(is_related).collect();
        let paths = if related.is_empty() || random.bool() { &self.mix.paths } else { &related };
        paths[random.usize(..paths.len())]
    }

    /// A user edits a file or disturbs a disk, during a step of the daemon or between two.
    pub(super) fn act(&mut self, node: u32, is_in_step: bool, random: &mut Rng) {
        let (host, names) = (index(node), [self.path(random), self.path(random)]);
        self.sample(host);
        let own = &mut self.hosts[host];
        if is_in_step {
            assert_eq!(own.outside(), self.outside, "files outside of the group have changed");
        }
        let (before, was_mounted) = (own.snapshot(), own.is_mounted);
        let text = if host == self.quiet || random.u8(..4) == 0 {
            let choice = *random.choice(&self.mix.disturbances).unwrap();
            own.disturb(choice, names[0], random);
            format!("{choice:?} {}", names[0])
        } else {
            // No program can follow a directory that moves while it has it open.
            let choice = *random.choice(&self.mix.edits).unwrap();
            let choice = if choice == Edit::MoveOut && is_in_step { Edit::Symlink } else { choice };
            // Locks, mounts and full disks let some edits fail.
            let result = own.edit(choice, names, random, &mut self.seen);
            format!("{choice:?} {names:?} {:?}", result.map_err(|why| why.kind()))
        };
        let changed = own.snapshot().into_iter().filter(|(name, it)| before[name] != *it);
        self.touched[host].extend(changed.map(|(name, _)| name));
        self.written.extend(own.contents().into_values().chain([Vec::new()]));
        self.outside = own.outside();
        let is_detached = is_in_step && was_mounted && !own.is_mounted;
        self.trace.push(format!("host {host}: {text}"));
        self.owed[host].clear();
        self.sample(host);
        self.detached = is_detached.then_some(host);
        self.running.iter_mut().for_each(|push| push.calm.retain(|it| *it != node));
    }
}
