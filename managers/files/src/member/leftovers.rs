//! Keeps [leftovers](crate::store::Store::is_leftover) out of a push: files that a new or wiped
//! node had before it joined, and that no version has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Member, MemberError, Network, Request};
use crate::entry::{Entry, Kind, argument};
use crate::lineage::{Fact, Stamp};
use crate::place::{parents, split};
use crate::rules::is_below;
use crate::transfer::Details;

impl Member {
    /// The facts with which this node installs a user's first version as a new node would. Its
    /// other files then are leftovers: after a loss of the history, a version may have removed
    /// them. The source keeps them as edits, unless an automatic push would distribute those.
    pub(super) fn first_facts(
        &self,
        entries: &[Arc<Entry>],
        details: &Details,
        is_source: bool,
    ) -> Vec<Fact> {
        let base = self.store.base();
        let keeps_edits = is_source && !self.roles.policy.auto_push;
        let is_first = base.number == 0 && !keeps_edits && !details.is_automatic;
        Vec::from_iter(is_first.then(|| Fact::version(Stamp::of(1, &base.manifest.with(entries)))))
    }

    /// Leaves out the leftovers of the source, unless the user has named them or a new directory
    /// above them, or another edit needs them. Conflicts of this node stay, because they stop a
    /// push, but `--force` alone brings no removed file back. Returns the paths that were left out.
    pub(super) fn skip_leftovers(
        &self,
        request: &Request,
        edits: &mut Vec<Arc<Entry>>,
        network: &Network<'_>,
    ) -> Result<BTreeSet<Vec<u8>>, MemberError> {
        let (store, scope, base) = (&self.store, self.store.scope(), self.store.base());
        let mut skipped: BTreeSet<Vec<u8>> = if request.source == network.me || edits.is_empty() {
            let leftovers = edits.iter().filter(|it| store.is_leftover(it));
            let stops_push = |path: &Vec<u8>| {
                base.kept.contains_key(path)
                    && (!request.force || base.manifest.get(path).is_some())
            };
            leftovers.map(|it| it.path.clone()).filter(|it| !stops_push(it)).collect()
        } else {
            (network.connect)(request.source)?.leftovers()?
        };
        let mut named: Vec<Vec<u8>> = request.files.iter().map(|it| scope.common(it)).collect();
        named.retain(|it| skipped.remove(it) && !base.manifest.is_directory(it));
        skipped.retain(|path| {
            edits.binary_search_by(|it| it.path.cmp(path)).is_ok()
                && !named.iter().any(|it| is_below(&scope.local(path), &scope.local(it)))
        });
        let others = edits.iter().filter(|it| !skipped.contains(&it.path));
        let firsts =
            others.clone().filter(|it| it.kind() == Kind::Hardlink).map(|it| &it.content[..]);
        let needed = firsts.flat_map(|it| parents(it).chain([it]));
        let needed: BTreeSet<&[u8]> =
            others.flat_map(|it| parents(&it.path)).chain(needed).collect();
        skipped.retain(|path| !needed.contains(&path[..]));
        edits.retain(|it| !skipped.contains(&it.path));
        Ok(skipped)
    }

    /// The local paths of skipped leftovers with the reason. A new directory stands for its files.
    pub(super) fn describe_leftovers(
        &self,
        skipped: &BTreeSet<Vec<u8>>,
        source: u32,
        me: u32,
    ) -> BTreeMap<String, String> {
        let (store, scope, node) = (&self.store, self.store.scope(), self.roles.name(source));
        let command = if source == me { "push".to_owned() } else { format!("accept {node}") };
        let is_covered = |path: &[u8]| {
            let parent = split(path).0;
            skipped.contains(parent) && !store.base().manifest.is_directory(parent)
        };
        let describe = |path: &Vec<u8>| {
            let remedy = format!("cluster files {command} {}", argument(&scope.local(path)));
            let what =
                if store.shares(&scope.local(path)) { "in two groups" } else { "a leftover" };
            (store.display(path), format!("is {what} on {node}. To distribute it: {remedy}"))
        };
        skipped.iter().filter(|it| !is_covered(it)).map(describe).collect()
    }
}
