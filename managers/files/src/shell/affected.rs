//! Finds the edits on other nodes that a push affects, before it begins. A push names those that it
//! replaces, and needs no new version if it has no change and affects none.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::context::Context;
use super::status::query_all;
use crate::entry::{Entry, Kind};
use crate::manifest::Manifest;
use crate::member::{Plan, Request};
use crate::place::{join, parents};
use crate::rules::is_below;
use crate::scan::Scope;
use crate::table::Replaces;
use crate::transfer::client::Peer;
use crate::transfer::export::{Export, Proposal};

/// The edits that a push affects.
#[derive(Debug, Default)]
pub(super) struct Affected {
    /// With their node.
    edits: Vec<(u32, Entry)>,
    /// Every present node was searched, and could read the files.
    is_complete: bool,
}

/// The entries of a push, as seen from the other nodes.
struct Footprint {
    scope: Arc<Scope>,
    proposal: Arc<Proposal>,
    /// Paths that are not listed, and share a file with a listed one.
    links: BTreeSet<Vec<u8>>,
}

impl Footprint {
    fn new(scope: Arc<Scope>, base: &Manifest, proposal: Arc<Proposal>) -> Self {
        let mut links = BTreeSet::new();
        for entry in &proposal.entries {
            links.extend((entry.kind() == Kind::Hardlink).then(|| entry.content.clone()));
            links.extend(base.links_to(&entry.path).map(<[u8]>::to_vec));
        }
        Self { scope, proposal, links }
    }

    fn of(before: &Export, plan: &Plan) -> Self {
        Self::new(Arc::clone(&before.scope), &before.installed.1, Arc::clone(&plan.proposal))
    }

    /// The entries whose paths are not less than `path`.
    fn starting_at(&self, path: &[u8]) -> &[Arc<Entry>] {
        let entries = &self.proposal.entries;
        &entries[entries.partition_point(|it| &it.path[..] < path)..]
    }

    fn get(&self, path: &[u8]) -> Option<&Arc<Entry>> {
        self.starting_at(path).first().filter(|it| it.path == path)
    }

    fn has_entry_below(&self, path: &[u8]) -> bool {
        let below = self.starting_at(&join(path, b"")).iter();
        below.take_while(|it| is_below(&it.path, path)).any(|it| !it.is_missing())
    }

    /// Whether the push would replace or remove an edit.
    fn affects(&self, edit: &Entry) -> bool {
        if let Some(entry) = self.get(&edit.path) {
            return !entry.is_same(edit);
        }
        let is_gone = |parent: &[u8]| {
            self.get(&self.scope.common(parent)).is_some_and(|it| it.kind() != Kind::Directory)
        };
        self.links.contains(&edit.path)
            || (!edit.is_missing() && parents(&self.scope.local(&edit.path)).any(is_gone))
            || (edit.kind() != Kind::Directory && self.has_entry_below(&edit.path))
    }
}

impl Affected {
    /// Queries the nodes, unless the plan has only changes and replaces no edit.
    pub(super) async fn find(
        context: &Context,
        group: &str,
        request: &Request,
        plan: &Plan,
    ) -> Self {
        let (export, shared, me) = (context.export(group), context.shared(), context.me);
        let (base, entries) = (&export.installed.1, &plan.proposal.entries);
        let has_only_changes = entries.iter().all(|it| is_change(base, it));
        let may_replace = request.replaces(me) != Replaces::None || !plan.contests.is_empty();
        if entries.is_empty() || (has_only_changes && !may_replace) {
            return Self::default();
        }
        let files = request.files.iter().map(|file| export.scope.common(file));
        // Before a plan that replaces edits, the nodes have searched already.
        let paths = (request.replaces(me) == Replaces::None).then(|| files.collect::<Vec<_>>());
        let footprint = Arc::new(Footprint::of(&export, plan));
        let query = move |peer: &mut Peer| {
            paths.iter().try_for_each(|paths| peer.scan(paths))?;
            let found = peer.differences_where(|edit| footprint.affects(edit))?;
            let is_listed =
                |path: &[u8]| footprint.get(path).is_some() || footprint.has_entry_below(path);
            let is_known =
                !found.is_truncated() && !found.unreadable.iter().any(|it| is_listed(&it.path));
            Ok((found.edits, is_known))
        };
        let is_source = |node: &u32| *node == request.source && request.version.is_none();
        let nodes: Vec<u32> = shared.members(group).filter(|it| !is_source(it)).collect();
        let mut affected = Self { edits: Vec::new(), is_complete: true };
        for (node, found) in query_all(context, group, nodes, query).await {
            affected.is_complete &= found.as_ref().is_ok_and(|(_, is_known)| *is_known);
            affected.edits.extend(found.into_iter().flat_map(|(it, _)| it).map(|it| (node, it)));
        }
        affected
    }

    /// Whether an entry of the push changes a file on some node, or may do so.
    pub(super) fn is_needed<'a>(&'a self, base: &'a Manifest) -> impl Fn(&Entry) -> bool + 'a {
        let edited: BTreeSet<&[u8]> = self.edits.iter().map(|(_, it)| &it.path[..]).collect();
        move |entry| {
            !self.is_complete
                || is_change(base, entry)
                || edited.contains(&entry.path[..])
                || (entry.kind() == Kind::Hardlink && edited.contains(&entry.content[..]))
        }
    }

    /// Whether a push would change no file on any present node.
    pub(super) fn is_idle(&self, base: &Manifest, plan: &Plan) -> bool {
        let is_needed = self.is_needed(base);
        self.edits.is_empty() && !plan.proposal.entries.iter().any(|it| is_needed(it))
    }

    /// The edits that the final plan of the node `me` replaces. It may have left out some files.
    pub(super) fn replaced(
        &self,
        before: &Export,
        request: &Request,
        me: u32,
        plan: &Plan,
    ) -> Vec<&(u32, Entry)> {
        if self.edits.is_empty() {
            return Vec::new();
        }
        let footprint = Footprint::of(before, plan);
        let loses = |node: u32, edit: &Entry| {
            let pushed = footprint.get(&edit.path).cloned().unwrap_or_default();
            plan.contests.get(&node).is_some_and(|it| it.wins(&pushed, edit))
        };
        let is_replaced = |node: u32, edit: &Entry| match request.replaces(me) {
            Replaces::None => loses(node, edit),
            Replaces::Proposer => node == me || loses(node, edit),
            Replaces::All => true,
        };
        let edits = self.edits.iter().filter(|(_, edit)| footprint.affects(edit));
        edits.filter(|(node, edit)| is_replaced(*node, edit)).collect()
    }
}

/// Whether an entry differs from the installed version. A named file may not.
fn is_change(base: &Manifest, entry: &Entry) -> bool {
    base.get(&entry.path).is_none_or(|it| !it.is_same(entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &str, kind: Kind, content: &str) -> Entry {
        let (path, content) = (path.into(), content.into());
        Entry { path, kind: kind.into(), content, ..Entry::default() }
    }

    #[test]
    fn a_push_affects_edits_of_its_files_and_of_their_directories_and_other_names() {
        use Kind::{Directory, File, Hardlink, Missing};
        let base: Manifest = [entry("/link", Hardlink, "/file")].into_iter().collect();
        let entries = [
            entry("/d/new", File, "1"),
            entry("/file", File, "1"),
            entry("/gone", Missing, ""),
            entry("/name", Hardlink, "/first"),
        ];
        let proposal = Proposal { entries: entries.map(Arc::new).into(), ..Proposal::default() };
        let footprint = Footprint::new(Arc::default(), &base, Arc::new(proposal));
        for (edit, is_affected) in [
            (entry("/file", File, "2"), true),
            (entry("/file", File, "1"), false),
            (entry("/gone/a/b", File, "2"), true),
            (entry("/gone/a", Missing, ""), false),
            (entry("/gone-not", File, "2"), false),
            (entry("/d", File, "2"), true),
            (entry("/d", Directory, ""), false),
            (entry("/d/other", File, "2"), false),
            (entry("/link", File, "2"), true),
            (entry("/first", File, "2"), true),
        ] {
            assert_eq!(footprint.affects(&edit), is_affected, "{}", edit.display());
        }
    }
}
