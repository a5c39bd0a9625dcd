//! Keeps [leftovers](crate::store::Store::is_leftover) out of a push: files that a new or wiped
//! node had before it joined, and that no version has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Member, Network, Request};
use crate::entry::{Entry, Kind, argument};
use crate::place::{parents, split};
use crate::rules::is_below;

impl Member {
    /// The leftovers among edits of this node, except for conflicts, which stop a push.
    pub(super) fn leftovers<'e>(
        &self,
        edits: &'e [Arc<Entry>],
    ) -> impl Iterator<Item = &'e Arc<Entry>> {
        let store = &self.store;
        edits.iter().filter(|it| store.is_leftover(it) && !store.base().kept.contains_key(&it.path))
    }

    /// Leaves out the leftovers of the source, unless the user has named them or a leftover
    /// directory above them, or another edit needs them. Returns their paths with the reason.
    pub(super) fn skip_leftovers(
        &self,
        request: &Request,
        edits: &mut Vec<Arc<Entry>>,
        network: &Network<'_>,
    ) -> Result<BTreeMap<String, String>, String> {
        if edits.is_empty() {
            return Ok(BTreeMap::new());
        }
        let (store, scope, node) =
            (&self.store, self.store.scope(), self.roles.name(request.source));
        let (mut skipped, command) = if request.source == network.me {
            (self.leftovers(edits).map(|it| it.path.clone()).collect(), "push".to_owned())
        } else {
            ((network.connect)(request.source)?.leftovers()?, format!("accept {node}"))
        };
        let is_new = |file: &&Vec<u8>| store.base().manifest.get(&scope.common(file)).is_none();
        let named: Vec<&Vec<u8>> = request.files.iter().filter(is_new).collect();
        skipped.retain(|path| {
            edits.binary_search_by(|it| it.path.cmp(path)).is_ok()
                && !named.iter().any(|it| is_below(&scope.local(path), it))
        });
        let others = edits.iter().filter(|it| !skipped.contains(&it.path));
        let firsts =
            others.clone().filter(|it| it.kind() == Kind::Hardlink).map(|it| &it.content[..]);
        let needed = firsts.flat_map(|it| parents(it).chain([it]));
        let needed: BTreeSet<&[u8]> =
            others.flat_map(|it| parents(&it.path)).chain(needed).collect();
        skipped.retain(|path| !needed.contains(&path[..]));
        edits.retain(|it| !skipped.contains(&it.path));
        let describe = |path: &Vec<u8>| {
            let remedy = format!("cluster files {command} {}", argument(&scope.local(path)));
            (store.display(path), format!("is a leftover on {node}. To distribute it: {remedy}"))
        };
        Ok(skipped.iter().filter(|it| !skipped.contains(split(it).0)).map(describe).collect())
    }
}
