//! The properties of the simulation. They look at the disks, not at the records of the store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use super::host::{Content, Host, contents, is_temporary, walk};
use super::{GROUP, World, index};
use crate::manifest::Manifest;
use crate::notes::Progress;

/// A push whose command has not ended yet.
pub(super) struct Running {
    pub(super) id: String,
    pub(super) node: u32,
    pub(super) number: u64,
    pub(super) is_agreed: bool,
    pub(super) result: Manifest,
    /// Content and rights of its files on the sender. Rights are `None` if they have no names.
    pub(super) files: BTreeMap<String, (String, Option<String>)>,
    /// Hosts and files that have had that version at some time since.
    pub(super) arrived: BTreeSet<(usize, String)>,
    /// A user or a fault has acted since it began.
    pub(super) is_disturbed: bool,
}

/// The hosts, and what their users have done.
#[derive(Default)]
pub(super) struct Users {
    pub(super) hosts: Vec<Host>,
    /// Contents that a user has replaced or removed by hand.
    pub(super) seen: BTreeSet<Content>,
    /// Contents that a user has replaced with `--force`, `accept` or `revert`.
    pub(super) overruled: BTreeSet<Content>,
    /// Contents of the acting host that have existed during its step.
    pub(super) before: BTreeMap<PathBuf, Content>,
    pub(super) written: BTreeSet<Content>,
    /// Files that the cluster has changed, and whose action has not run.
    pub(super) owed: [BTreeSet<String>; 3],
    pub(super) running: Option<Running>,
    pub(super) trace: Vec<String>,
}

impl Users {
    /// Records which files of the running push a host has now.
    pub(super) fn sample(&mut self, host: usize) {
        let Some(Running { files, arrived, .. }) = &mut self.running else { return };
        for (name, (content, rights)) in files {
            let [found, found_rights] = self.hosts[host].describe(name);
            // The root stays for the file that belongs to the host.
            let is_left = content.is_empty() && found == "directory" && name.is_empty();
            if is_left
                || (found == *content && rights.as_ref().is_none_or(|it| *it == found_rights))
            {
                arrived.insert((host, name.clone()));
            }
        }
    }
}

impl World {
    /// A node that was away keeps its edits of files in which the version does not differ from its
    /// own, as if they were made afterwards.
    pub(super) fn excuse_unchanged(&self, host: usize) {
        let base = &self.nodes[host].member.as_ref().unwrap().store.base().manifest;
        let Some(push) = &mut self.users.borrow_mut().running else { return };
        for name in push.files.keys() {
            let path = format!("{}/{name}", super::ROOT);
            let path = path.trim_end_matches('/').as_bytes();
            if base.inode(path).is_same(&push.result.inode(path)) {
                push.arrived.insert((host, name.clone()));
            }
        }
    }

    /// No edit is lost, and nothing outside of the group changes, in a step of a host.
    pub(super) fn check_step(&self, host: usize, is_forced: bool, outside: &[String]) {
        let users = &mut *self.users.borrow_mut();
        users.sample(host);
        let own = &users.hosts[host];
        let after = own.contents();
        let existed = users.before.values().chain(&users.written);
        for content in existed.filter(|it| !after.values().any(|other| other == *it)) {
            let is_elsewhere =
                || users.hosts.iter().any(|it| it.contents().values().any(|it| it == content));
            if users.seen.contains(content) || is_elsewhere() {
                continue;
            }
            assert!(
                is_forced || users.overruled.contains(content),
                "host {host} has lost an edit that nobody had seen"
            );
            let is_saved = contents(&own.backups()).values().any(|it| it == content);
            let histories = self.nodes.iter().filter_map(|it| it.member.as_ref());
            let is_stored = || {
                histories.clone().any(|it| it.store.history().content(content, |_| Ok(())).is_ok())
            };
            let was_agreed = users.overruled.contains(content);
            assert!(
                is_saved || was_agreed || is_stored(),
                "host {host} cannot restore a replaced edit"
            );
        }
        assert_eq!(own.outside(), outside, "files outside of the group have changed");
        let state = fs::read_to_string(own.path("own"));
        assert!(
            state.is_err() || state.is_ok_and(|it| it.is_empty() || it == format!("host {host}")),
            "the state was distributed"
        );
        let parent = own.root.join("target/private").metadata();
        assert!(
            !parent.is_ok_and(|it| it.mode() & 0o7 != 0),
            "everybody can enter a private directory"
        );
        let changed = after
            .iter()
            .filter(|(path, it)| users.before.get(*path) != Some(*it) && users.written.is_empty());
        let names = changed
            .filter_map(|(path, _)| path.strip_prefix(own.root.join("raw/private/etc")).ok());
        users.owed[host].extend(names.map(|it| it.to_str().unwrap().to_owned()));
    }

    /// Ends the running push if its command would exit now. Exit status 0 means that every member
    /// has had all its files. Without a disturbance, an agreed version is complete in any case.
    pub(super) fn check_push(&mut self) {
        let users = &mut *self.users.borrow_mut();
        let (Some(table), Some(push)) = (&self.table, &mut users.running) else { return };
        let table = &table.0;
        let last = table.group(GROUP).and_then(|it| it.last.as_ref()).filter(|it| it.id == push.id);
        push.is_agreed |= last.is_some_and(|it| it.refused.is_none());
        let progress = |node: &u32| table.progress(*node, GROUP, push.number);
        if push.is_agreed && self.members.iter().all(|it| progress(it) != Progress::Working) {
            for node in self
                .members
                .iter()
                .filter(|it| progress(it) == Progress::Done || !push.is_disturbed)
            {
                let lacking = push
                    .files
                    .keys()
                    .find(|it| !push.arrived.contains(&(index(*node), (*it).clone())));
                assert_eq!(
                    lacking, None,
                    "node {node} lacks a file of version {}: {:?}",
                    push.number, push.files
                );
            }
            self.completed += 1;
        } else if push.is_agreed || last.is_none() {
            return;
        }
        self.nodes[index(push.node)]
            .member
            .iter_mut()
            .for_each(crate::member::Member::end_proposal);
        users.running = None;
    }

    /// All nodes have the agreed version, all actions have run, and no temporary file is left.
    pub(super) fn check_end(&mut self) {
        let agreed = self
            .table
            .as_ref()
            .and_then(|it| it.0.group(GROUP))
            .map(|it| it.agreed.clone())
            .unwrap_or_default();
        let users = &mut *self.users.borrow_mut();
        for (host, node) in users.hosts.iter_mut().zip(&mut self.nodes) {
            let member = node.member.as_mut().unwrap();
            let local = member.local();
            assert!(
                local.prepared.is_none() && local.installed.has_same_files(&agreed),
                "{local:?} {:?}",
                member.note(0)
            );
            assert!(
                users.owed[host.id].is_empty(),
                "no action on host {} for {:?}",
                host.id,
                users.owed
            );
            host.unlock();
            member.store.rescan();
            walk(&host.path(""), &mut |path, _| assert!(!is_temporary(path), "{path:?} is left"));
        }
    }
}
