//! Selects the files of a push from the edits of a node, and refuses large removals.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runtime::planted;

use crate::entry::{Entry, Kind, display};
use crate::manifest::Manifest;
use crate::place::parents;
use crate::rules::is_below;
use crate::scan::Scope;
use crate::store::Store;

/// A push that removes more files needs consent.
pub(crate) const MAX_REMOVALS: usize = 50;

/// Whether a common path is below one of the local paths `files`. None stands for all.
pub(crate) fn is_named(scope: &Scope, files: &[Vec<u8>], path: &[u8]) -> bool {
    files.is_empty() || {
        let path = scope.local(path);
        files.iter().any(|file| is_below(&path, file))
    }
}

/// The first names of the hard links that an edit concerns.
fn link_sets<'e>(base: &'e Manifest, edit: &'e Entry) -> impl Iterator<Item = &'e [u8]> {
    let links = [Some(edit), base.get(&edit.path)].into_iter().flatten();
    let firsts = links.filter(|it| it.kind() == Kind::Hardlink).map(|it| &it.content[..]);
    firsts.chain([&edit.path[..]])
}

/// Adds to `chosen` all edits that share a hard link with one of them. `firsts` are further names.
fn add_links(
    base: &Manifest,
    edits: &[Arc<Entry>],
    chosen: &mut [bool],
    firsts: &BTreeSet<Vec<u8>>,
) {
    let linked =
        edits.iter().flat_map(|it| link_sets(base, it).filter(move |name| *name != it.path));
    let linked: BTreeSet<&[u8]> = linked.chain(firsts.iter().map(|it| &it[..])).collect();
    let mut sets: BTreeSet<&[u8]> = firsts.iter().map(|it| &it[..]).collect();
    let mut count = None;
    while !linked.is_empty() && count.replace(sets.len()) != Some(sets.len()) {
        for (edit, chosen) in edits.iter().zip(&mut *chosen) {
            *chosen |= link_sets(base, edit).any(|it| sets.contains(it));
            sets.extend(link_sets(base, edit).filter(|it| *chosen && linked.contains(it)));
        }
    }
}

/// The edits below `files`, with the edits of their directories and their other names.
pub(crate) fn named(store: &Store, files: &[Vec<u8>], edits: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
    if files.is_empty() {
        return edits;
    }
    let (scope, base) = (store.scope(), &store.base().manifest);
    let mut chosen: Vec<bool> = edits.iter().map(|it| is_named(scope, files, &it.path)).collect();
    let mut above: BTreeSet<Vec<u8>> =
        files.iter().flat_map(|it| parents(it)).map(<[u8]>::to_vec).collect();
    let mut count = None;
    while count.replace(chosen.iter().filter(|it| **it).count())
        != Some(chosen.iter().filter(|it| **it).count())
    {
        add_links(base, &edits, &mut chosen, &BTreeSet::new());
        let mut replaced = Vec::new();
        for (edit, chosen) in edits.iter().zip(&mut chosen).rev() {
            let local = scope.local(&edit.path);
            // A removed directory stays for the files that are not named.
            *chosen |= above.contains(&local) && !edit.is_missing();
            if *chosen && !is_named(scope, files, &edit.path) {
                above.extend(parents(&local).map(<[u8]>::to_vec));
                replaced.extend((edit.kind() != Kind::Directory).then_some(local));
            }
        }
        for (edit, chosen) in edits.iter().zip(&mut chosen).filter(|_| !replaced.is_empty()) {
            *chosen |= is_named(scope, &replaced, &edit.path);
        }
    }
    edits.into_iter().zip(chosen).filter_map(|(edit, chosen)| chosen.then_some(edit)).collect()
}

/// Removes the entries with the common paths `without`, and those that need them.
pub(crate) fn leave_out(
    store: &Store,
    entries: &mut Vec<Arc<Entry>>,
    mut without: BTreeSet<Vec<u8>>,
) {
    let (scope, base) = (store.scope(), &store.base().manifest);
    while !without.is_empty() {
        let local: BTreeSet<Vec<u8>> = without.iter().map(|it| scope.local(it)).collect();
        let above: BTreeSet<&[u8]> = local.iter().flat_map(|it| parents(it)).collect();
        let is_needed = |entry: &Arc<Entry>| {
            let path = scope.local(&entry.path);
            local.contains(&path)
                || parents(&path).any(|it| local.contains(it))
                || (above.contains(&path[..]) && entry.kind() != Kind::Directory)
        };
        let mut dropped: Vec<bool> = entries.iter().map(is_needed).collect();
        let firsts =
            without.iter().filter_map(|it| base.get(it)).filter(|it| it.kind() == Kind::Hardlink);
        let firsts = firsts.map(|it| it.content.clone()).chain(without.iter().cloned()).collect();
        add_links(base, entries, &mut dropped, &firsts);
        let mut dropped = dropped.into_iter();
        let removed = entries.extract_if(.., |_| dropped.next() == Some(true));
        without = removed.map(|it| it.path.clone()).filter(|it| !without.contains(it)).collect();
    }
}

/// Why entries remove too much for a push without consent, if they do. Renames do not count.
pub(crate) fn large_removal(
    store: &Store,
    entries: &[Arc<Entry>],
    result: &Manifest,
) -> Option<String> {
    let (scope, base) = (store.scope(), &store.base().manifest);
    let gone = entries.iter().filter(|it| matches!(it.kind(), Kind::Missing | Kind::Directory));
    let gone = gone.filter_map(|it| base.get(&it.path));
    let gone: Vec<&Entry> = gone
        .filter(|it| it.kind() != Kind::Directory && scope.includes(&scope.local(&it.path)))
        .collect();
    if gone.is_empty() || planted!(NoRemovalGuard) {
        return None;
    }
    let mut added: BTreeMap<&[u8], usize> = BTreeMap::new();
    for entry in entries.iter().filter(|it| !it.is_missing() && base.get(&it.path).is_none()) {
        *added.entry(&entry.content).or_default() += 1;
    }
    let mut is_renamed = |entry: &Entry| {
        let count = added.get_mut(&entry.content[..]).filter(|count| **count > 0);
        count.map(|count| *count -= 1).is_some()
    };
    let count = gone.iter().filter(|it| !is_renamed(it)).count();
    let top = |entry: &&Entry| {
        let path = scope.local(&entry.path);
        parents(&path)
            .take_while(|it| base.is_directory(&scope.common(it)))
            .last()
            .map(<[u8]>::to_vec)
    };
    let is_emptied = |top: &&Vec<u8>| {
        let common = scope.common(top);
        !result.is_directory(&common)
            || result.below(&common).all(|it| it.kind() == Kind::Directory)
    };
    match gone.iter().filter_map(top).collect::<BTreeSet<_>>().iter().find(is_emptied) {
        Some(top) => Some(format!("all files of {} would be removed on all nodes", display(top))),
        None => {
            (count > MAX_REMOVALS).then(|| format!("{count} files would be removed on all nodes"))
        }
    }
}
