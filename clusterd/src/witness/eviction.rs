//! Takes removed voters out of the record, so that the witness does not let them continue alone.
//!
//! The record should list only voters. Each node compares the two, so it stores nothing about a
//! removal, and continues after a restart. That also covers maps that are closed.

use std::collections::BTreeSet;

use witness::internal::rule::Arbiter;
use witness::internal::session::{Health, State};

use super::{Access, is_group};
use crate::Replica;
use crate::leader::table::Table;

/// The nodes that are current for any replica, in the last record.
fn listed(arbiter: &Arbiter) -> BTreeSet<u32> {
    let groups = arbiter.topics().iter().filter(|(topic, _)| is_group(topic));
    groups.flat_map(|(_, claim)| claim.copies.keys().copied()).collect()
}

impl Access {
    /// Evicts the listed nodes that are not voters, until the lease table stops.
    pub(crate) async fn evict_removed(self, table: Replica<Table>) {
        let (mut changes, mut views) = (self.session.subscribe(), table.host.views().subscribe());
        let voters = || table.host.views().voters();
        while table.check().is_ok() {
            let (listed, evicted) =
                self.session.read(|it| (listed(&it.arbiter), it.arbiter.evicted().clone()));
            // A removed node has an old list of voters, but cannot read the lease table.
            let has_new = !(&listed - &voters()).is_subset(&evicted);
            if has_new && table.read(|_| ()).await.is_err() {
                continue;
            }
            let confirmed = if has_new { listed } else { &listed & &evicted };
            self.session.change(|arbiter| arbiter.evict(&confirmed - &voters()));
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                view = views.next() => if view.is_none() { return },
            }
        }
    }

    /// Waits until the first access has ended, and the last record does not list this node.
    pub(crate) async fn until_evicted(&self, node: u32) {
        let mut changes = self.session.subscribe();
        let waits =
            |it: &State| it.health == Health::Unknown || listed(&it.arbiter).contains(&node);
        while self.session.read(waits) && changes.changed().await.is_ok() {}
    }
}
