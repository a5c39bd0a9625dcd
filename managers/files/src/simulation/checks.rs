//! The properties of the simulation. They look at the disks, not at the records of the store.

use std::fs;
use std::os::unix::fs::MetadataExt;

use super::host::{PATHS, contents, is_temporary, walk};
use super::{GROUP, ROOT, World, content_of, index, name_of};
use crate::entry::Kind;
use crate::notes::Progress;

impl World {
    /// A node that was away keeps its edits of files in which the version does not differ from its
    /// own, as if they were made afterwards.
    pub(super) fn excuse_unchanged(&self, host: usize) {
        let base = &self.nodes[host].member.as_ref().unwrap().store.base().manifest;
        let Some(push) = &mut self.users.borrow_mut().running else { return };
        for name in push.files.keys() {
            let path = format!("{}/{name}", ROOT);
            let path = path.trim_end_matches('/').as_bytes();
            if base.inode(path).is_same(&push.result.inode(path)) {
                push.arrived.insert((host, name.clone()));
            }
        }
    }

    /// The same holds for a node that has prepared the same files for an earlier push.
    pub(super) fn excuse_prepared(&self, host: usize) {
        let prepared = self.nodes[host].member.as_ref().unwrap().store.prepared();
        let users = &mut *self.users.borrow_mut();
        let Some((push, prepared)) = users.running.as_mut().zip(prepared) else { return };
        if prepared.id != push.id && prepared.version == push.version {
            push.arrived.extend(users.touched[host].iter().map(|name| (host, (*name).to_owned())));
        }
    }

    /// No edit is lost, and nothing outside of the group changes, in a step of a host.
    pub(super) fn check_step(&self, host: usize, is_forced: bool) {
        let users = &mut *self.users.borrow_mut();
        users.sample(host);
        if users.detached.take().is_some() {
            users.sample(host);
        }
        let own = &users.hosts[host];
        let after = own.contents();
        let existed = users.before.values().chain(&users.written);
        for content in existed.filter(|it| !after.values().any(|other| other == *it)) {
            let is_elsewhere =
                || users.hosts.iter().any(|it| it.contents().values().any(|it| it == content));
            let is_seen = users.seen.contains(content);
            // The user may have removed it during the step.
            if (is_seen && !users.written.is_empty()) || is_elsewhere() {
                continue;
            }
            assert!(
                is_seen || is_forced || users.overruled.contains(content),
                "host {host} has lost an edit that nobody had seen"
            );
            let is_saved = contents(&own.backups()).values().any(|it| it == content);
            let histories = self.nodes.iter().filter_map(|it| it.member.as_ref());
            let is_stored = || {
                histories.clone().any(|it| it.store.history().content(content, |_| Ok(())).is_ok())
            };
            assert!(is_saved || is_stored(), "host {host} cannot restore a replaced content");
        }
        assert_eq!(own.outside(), users.outside, "files outside of the group have changed");
        for (name, (described, _)) in own.snapshot() {
            if users.written.is_empty() && users.snapshot[name].0 != described {
                users.touched[host].remove(name);
            }
        }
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

    /// Only files that a user has changed count as edits.
    pub(super) fn check_edits(&self, host: usize) {
        let (users, store) =
            (self.users.borrow(), &self.nodes[host].member.as_ref().unwrap().store);
        // A fault can separate the names of a file.
        if store.prepared().is_some() || users.trace.iter().any(|it| it.contains("Hardlink")) {
            return;
        }
        for edit in store.user_edits().iter().filter(|it| it.kind() != Kind::Directory) {
            let name = name_of(&edit.path);
            let is_touched = users.touched[host].contains(name)
                || name.starts_with('m')
                || !PATHS.contains(&name);
            assert!(is_touched, "host {host} has an edit without a user: {edit:?}");
        }
    }

    /// Ends the running push if its command would exit now. Exit status 0 means that every member
    /// has had all its files, and has run its actions. A node that has prepared the version
    /// installs it completely, unless it is disturbed after that.
    pub(super) fn check_push(&mut self) {
        let users = &mut *self.users.borrow_mut();
        let (Some(table), Some(push)) = (&self.table, &mut users.running) else { return };
        let progress = |node: &u32| table.progress(*node, GROUP, &push.version, push.node);
        if !push.is_agreed {
            return;
        } else if self.register.present.version.as_ref() != Some(&push.version) {
            assert!(self.variant.loses_state(), "an agreed version was replaced");
        } else if self.members.iter().all(|it| progress(it) != Progress::Working) {
            for node in self
                .members
                .iter()
                .filter(|it| progress(it) == Progress::Done || push.calm.contains(it))
            {
                let lacking = push
                    .files
                    .keys()
                    .find(|it| !push.arrived.contains(&(index(*node), (*it).clone())));
                assert_eq!(
                    lacking, None,
                    "node {node} lacks a file of version {}: {:?}",
                    push.version.number, push.files
                );
                let is_owed = |it: &String| users.owed[index(*node)].contains(it);
                let has_acted = progress(node) != Progress::Done || !push.files.keys().any(is_owed);
                assert!(has_acted, "node {node} has not run its action");
            }
            self.completed += 1;
        } else {
            return;
        }
        let node = push.node;
        self.nodes[index(node)].member.iter_mut().for_each(crate::member::Member::end_proposal);
        users.running = None;
    }

    /// A node installs only versions that the register has had.
    pub(super) fn check_installed(&self, host: usize) {
        let installed = self.nodes[host].member.as_ref().unwrap().store.installed();
        let is_committed = installed.number == 0 || self.register.committed.contains(&installed);
        assert!(is_committed, "host {host} has installed {installed:?}, which was never agreed");
    }

    /// All nodes have the agreed version, all actions have run, and no temporary file is left. A
    /// node reports each file that differs from that version.
    pub(super) fn check_end(&mut self) {
        let agreed = self.register.present.version.clone().unwrap();
        let users = &mut *self.users.borrow_mut();
        for (host, node) in users.hosts.iter_mut().zip(&mut self.nodes) {
            let member = node.member.as_mut().unwrap();
            let local = member.local();
            assert!(
                local.prepared.is_none() && local.installed == agreed,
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
            let (store, edits) = (&member.store, member.store.user_edits());
            for (name, ([found, _], _)) in host.snapshot() {
                let path = format!("{ROOT}/{name}");
                let path = path.trim_end_matches('/').as_bytes();
                let first = store.base().manifest.version(path).content;
                let is_reported = edits.iter().any(|it| it.path == path || it.path == first)
                    || store.kept().any(|it| it.path == path || it.path == first)
                    || store.scan().reason(path).is_some();
                let is_agreed = found == content_of(&store.base().manifest.inode(path));
                assert!(is_agreed || is_reported, "host {} hides that {name} differs", host.id);
            }
        }
    }
}
