//! Takes removed voters out of the record, so that the witness does not let them continue alone.
//!
//! The record should list only voters. Each node compares the two, so it continues after a
//! restart. That also covers maps that are closed.
//!
//! The list of a program can lack a voter by mistake. So a node is evicted only if it has lost a
//! seat in this lease table, or if this cluster was recovered, which gives up all earlier voters.
//!
//! A read does not prove that a node is out of the record, because a write that lists it may still
//! be in transit. Only a later write makes that one fail. A replica that uses the witness writes
//! its own claim. Any other one makes its node claim the [`BARRIER`], which is written again after
//! each start and each change of the voters.

use std::collections::BTreeSet;
use std::sync::Arc;

use witness::rule::{Arbiter, Claim, Permit, Standing};
use witness::session::State;

use super::{Access, is_group};
use crate::Replica;
use crate::leader::table::Table;
use crate::overview::Overview;
use crate::view::Publisher;

/// A topic that grants nothing. Its claim lists the voters, so that it changes with them.
const BARRIER: &str = "barrier";

fn barrier(voters: &BTreeSet<u32>) -> Claim {
    Claim { term: 0, copies: voters.iter().map(|node| (*node, 0)).collect() }
}

/// Whether the barrier for these voters has been written. Its permit lasts until then.
pub(super) fn has_barrier(arbiter: &Arbiter, voters: &BTreeSet<u32>) -> bool {
    arbiter.standing(BARRIER, &barrier(voters)).is_some_and(|it| *it != Standing::Pending)
}

/// The nodes that are current for any replica, in the last record.
fn listed(arbiter: &Arbiter) -> BTreeSet<u32> {
    let groups = arbiter.topics().iter().filter(|(topic, _)| is_group(topic));
    groups.flat_map(|(_, claim)| claim.copies.keys().copied()).collect()
}

/// A listed node that is not a voter. There are no voters before the first view.
pub(super) fn first_removed(arbiter: &Arbiter, voters: &BTreeSet<u32>) -> Option<u32> {
    listed(arbiter).difference(voters).next().copied().filter(|_| !voters.is_empty())
}

impl Access {
    /// Claims the barrier if it `is_needed`. An existing claim always follows the voters.
    pub(super) fn update_barrier(&self, voters: &BTreeSet<u32>, is_needed: bool) {
        let is_due = |State { arbiter, .. }: &State| {
            let own = arbiter.claims().find(|(topic, ..)| *topic == BARRIER);
            own.map_or(is_needed, |(_, claim, _)| !claim.copies.keys().eq(voters))
        };
        if self.session.read(is_due) {
            self.session.change(|arbiter| {
                arbiter.release(BARRIER);
                arbiter.claim(BARRIER, barrier(voters));
                arbiter.permit(BARRIER, Some(Permit::AcceptLoss));
            });
        }
    }

    /// Evicts the removed voters, until the lease table stops. `group` is that of the table.
    pub(crate) async fn evict_removed(
        self,
        table: Replica<Table>,
        group: String,
        overview: Arc<Overview>,
    ) {
        let (mut changes, mut views) = (self.session.subscribe(), table.host.views().subscribe());
        let mut summaries = overview.subscribe();
        let removed_among = |nodes: &BTreeSet<u32>| {
            let Some(summary) = overview.get(&group) else { return BTreeSet::new() };
            let voters = table.host.views().voters();
            if voters.is_empty() || !self.is_own(summary.identity) {
                return BTreeSet::new();
            }
            let is_recovered = summary.identity.is_some_and(|it| it.predecessor != 0);
            let mut removed = nodes - &voters;
            removed.retain(|node| !summary.seats.contains_key(node));
            removed.retain(|node| is_recovered || summary.unseated.contains(node));
            removed
        };
        while table.check().is_ok() {
            let (listed, evicted) =
                self.session.read(|it| (listed(&it.arbiter), it.arbiter.evicted().clone()));
            // A removed node has an old list of voters, but cannot write to the lease table. The
            // write also stores the list that the eviction relies on.
            let has_new = !removed_among(&listed).is_subset(&evicted);
            if has_new && table.store().await.is_err() {
                continue;
            }
            let confirmed = if has_new { listed } else { &listed & &evicted };
            let removed = removed_among(&confirmed);
            self.session.change(|arbiter| arbiter.evict(removed));
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                _ = summaries.changed() => {}
                view = views.next() => if view.is_none() { return },
            }
        }
    }

    /// Waits until a record without this node has been written after its removal.
    pub(crate) async fn until_evicted(&self, node: u32, views: &Publisher) {
        let mut changes = self.session.subscribe();
        loop {
            let voters = views.voters();
            self.update_barrier(&voters, true);
            let is_stored = |State { arbiter, .. }: &State| {
                has_barrier(arbiter, &voters) && !listed(arbiter).contains(&node)
            };
            let is_evicted = !voters.contains(&node) && self.session.read(is_stored);
            if is_evicted || changes.changed().await.is_err() {
                return;
            }
        }
    }
}
