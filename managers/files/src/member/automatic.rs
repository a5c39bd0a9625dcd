//! The edits that an automatic push leaves out.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Member, MemberError, Network, Request};
use crate::entry::{Entry, Kind, argument, display};
use crate::place::{parents, split};
use crate::selection;

impl Member {
    /// Refuses to choose among nodes that differ where the group has no history: in its first
    /// version, or in a directory that it has not included so far. Nothing shows which node has
    /// missed a removal there.
    pub(super) fn check_new_trees(
        &self,
        entries: &[Arc<Entry>],
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let (mut accounts, is_first) = (self.store.accounts(), self.store.base().number == 0);
        let own = Vec::from_iter(entries.iter().filter(|it| self.store.is_in_new_tree(&it.path)));
        let directories = own.iter().filter(|it| it.kind() == Kind::Directory);
        let directories: BTreeSet<&[u8]> = directories.map(|it| &it.path[..]).collect();
        if !is_first && directories.is_empty() {
            return Ok(());
        }
        let is_compared = |path: &[u8]| {
            is_first || parents(path).chain([path]).any(|it| directories.contains(it))
        };
        let own = Vec::from_iter(own.iter().filter(|it| is_compared(&it.path)));
        for id in network.table.members(network.group).filter(|it| *it != network.me) {
            let other = (network.connect)(id)?.differences_where(|it| is_compared(&it.path))?.edits;
            let is_same = other.len() == own.len()
                && own.iter().zip(&other).all(|(own, it)| accounts.is_same(own, it));
            if !is_same && (is_first || !other.is_empty()) {
                return Err(MemberError::NoHistory { node: self.roles.name(id).to_owned() });
            }
        }
        Ok(())
    }

    /// Leaves the removals that need consent out of an automatic push, and later ones in the same
    /// directories. Returns these directories.
    pub(super) fn withhold(
        &self,
        entries: &mut Vec<Arc<Entry>>,
        request: &Request,
    ) -> BTreeSet<Vec<u8>> {
        let (store, base) = (&self.store, &self.store.base().manifest);
        let is_removal = |it: &&Arc<Entry>| {
            it.is_missing()
                || (it.kind() == Kind::Directory
                    && base.get(&it.path).is_some_and(|it| it.kind() != Kind::Directory))
        };
        let removals = |entries: &[Arc<Entry>]| -> BTreeSet<Vec<u8>> {
            entries.iter().filter(is_removal).map(|it| it.path.clone()).collect()
        };
        let mut held = removals(entries);
        held.retain(|path| request.withheld.contains(split(path).0));
        selection::leave_out(store, entries, held.clone());
        if selection::large_removal(store, entries, &base.with(entries)).is_some() {
            held.append(&mut removals(entries));
            selection::leave_out(store, entries, held.clone());
        }
        held.iter().map(|path| split(path).0.to_vec()).collect()
    }

    /// Names the removals that an automatic push leaves to a user, with the command for them.
    pub(super) fn waiting(
        &self,
        request: &Request,
        withheld: &BTreeSet<Vec<u8>>,
    ) -> Option<String> {
        let (store, mut edits) = (&self.store, request.settled.as_ref()?.iter());
        let is_here = |path: &[u8]| store.scan().manifest.is_directory(path);
        let tree = edits.find(|it| {
            self.is_tree(it)
                && !is_here(&it.path)
                && store.scope().includes(&store.scope().local(&it.path))
        });
        let path = store.scope().local(withheld.first().or(tree.map(|it| &it.path))?);
        let (name, path) = (display(&path), argument(&path));
        Some(format!("removals in {name} need consent: cluster files push --allow-removals {path}"))
    }

    /// Whether an edit removes or replaces a directory with files.
    fn is_tree(&self, edit: &Entry) -> bool {
        let base = &self.store.base().manifest;
        edit.kind() != Kind::Directory && base.below(&edit.path).nth(1).is_some()
    }

    /// Edits that an automatic push leaves out: those that are still changing, removed directories
    /// with their files, and all removals while more files disappear.
    pub(super) fn unsettled(&self, edits: &[Arc<Entry>], settled: &[Arc<Entry>]) -> Vec<Vec<u8>> {
        let is_new = |edit: &Entry| {
            let index = settled.binary_search_by(|it| it.path.cmp(&edit.path));
            !index.is_ok_and(|it| settled[it].is_same(edit))
        };
        let is_removing = edits.iter().any(|it| it.is_missing() && is_new(it));
        let unsettled = edits
            .iter()
            .filter(|it| is_new(it) || (it.is_missing() && is_removing) || self.is_tree(it));
        unsettled.map(|it| it.path.clone()).collect()
    }
}
