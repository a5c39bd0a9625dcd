//! Decides whether an empty replica may take part in a first start (bootstrap) without consent.
//!
//! That all voters are empty does not prove that a map is new: they may have lost their state, or
//! have replaced the voters that had it. So the lease table records each map and machine that has
//! been ready. A first start needs all voters, so one node with the record prevents it.
//!
//! Release 0.4 wrote no records, so a node also records the groups that it finds on its disk.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::leader::table::Table;
use crate::overview::Overview;
use crate::{Replica, lock};

/// Recorded like a group after a program has accepted a loss of the lease table, and with it of
/// records. The name of a real group has slashes.
const CONSENT: &str = "consent";

/// The facts about an empty replica that the decision needs.
pub(crate) struct Founder<'a> {
    pub(crate) group: &'a str,
    pub(crate) is_lease_table: bool,
    pub(crate) is_durable: bool,
    /// Whether the directory has damaged files, which may contain a state.
    pub(crate) is_damaged: bool,
}

#[derive(Debug)]
pub(crate) struct Founding {
    /// Until this time, a running cluster may still find this node.
    pub(crate) listens_until: Duration,
    is_join_only: bool,
    facts: Mutex<Facts>,
}

#[derive(Debug, Default)]
struct Facts {
    /// The groups that have been ready on this node, or have a state on its disk.
    started: BTreeSet<String>,
    /// The groups in the local lease table, whether it has been ready, and whether it had a loss.
    recorded: BTreeSet<String>,
    is_current: bool,
    has_had_loss: bool,
}

impl Founding {
    pub(crate) fn new(listens_until: Duration, is_join_only: bool) -> Self {
        Self { listens_until, is_join_only, facts: Mutex::default() }
    }

    /// The earliest time for a first start; `None` if it needs consent.
    pub(crate) fn first_start(&self, founder: &Founder<'_>) -> Option<Duration> {
        let facts = lock(&self.facts);
        let is_recorded = facts.recorded.contains(founder.group);
        let is_allowed = if !self.is_join_only && !founder.is_damaged {
            !is_recorded || !founder.is_durable
        } else {
            let has_consented = facts.started.contains(CONSENT) || facts.recorded.contains(CONSENT);
            let may_lack_record = facts.has_had_loss && (founder.is_damaged || has_consented);
            !founder.is_lease_table && facts.is_current && !is_recorded && !may_lack_record
        };
        is_allowed.then_some(self.listens_until)
    }

    /// The maps and machines that have had a first start.
    pub(crate) fn recorded_groups(&self) -> Vec<String> {
        lock(&self.facts).recorded.iter().filter(|it| *it != CONSENT).cloned().collect()
    }

    /// The groups that this node has had, also if their records are still to be written.
    pub(crate) fn started_groups(&self) -> Vec<String> {
        lock(&self.facts).started.iter().filter(|it| *it != CONSENT).cloned().collect()
    }

    /// Notes the groups on the disk that belong to the same application as `lease_group`.
    pub(crate) fn on_stored(&self, mut groups: Vec<String>, lease_group: &str) {
        let application = lease_group.rsplitn(3, '/').last();
        groups.retain(|group| group.rsplitn(3, '/').last() == application);
        lock(&self.facts).started.extend(groups);
    }

    pub(crate) fn on_ready(&self, group: &str) {
        lock(&self.facts).started.insert(group.to_owned());
    }

    pub(crate) fn on_consent(&self) {
        self.on_ready(CONSENT);
    }
}

/// Reads the records of the lease table, whose group is `own`, and adds those that it lacks.
pub(crate) async fn record(table: Replica<Table>, own: String, overview: Arc<Overview>) {
    let mut summaries = overview.subscribe();
    loop {
        let changed = table.changed();
        if table.check().is_err() {
            return;
        }
        let ready = summaries.borrow_and_update().get(&own).filter(|it| it.is_ready).cloned();
        let recorded = table.read_local(Table::recorded_groups);
        let missing = {
            let facts = &mut *lock(&overview.founding.facts);
            facts.recorded = recorded;
            facts.is_current |= ready.is_some();
            facts.has_had_loss |= ready.as_ref().is_some_and(|it| it.has_had_loss);
            facts.started.difference(&facts.recorded).find(|group| **group != own).cloned()
        };
        if let Some(group) = missing.filter(|_| ready.is_some()) {
            let command = table.read_local(|it| it.record_group(&group, table.node));
            // The next round repeats a command that has failed.
            let _ = table.submit(command).await;
            continue;
        }
        tokio::select! {
            biased;
            () = changed => {}
            _ = summaries.changed() => {}
        }
    }
}
