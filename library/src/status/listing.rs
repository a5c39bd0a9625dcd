//! The row of one replica in the status of its node. It lasts while the program has a handle of the
//! replica, so a replica that has stopped stays visible.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::instruments::Instruments;
use super::{Condition, Problem, ReplicaStatus};
use crate::overview::Overview;
use crate::{Error, Status};

/// The name of the lease table in the status.
pub(super) const LEASES: &str = "leases";

/// The replicas of a node, by name.
pub(crate) type Rows = BTreeMap<String, Row>;

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Row {
    /// A name can be opened again while the handle of a stopped replica exists.
    owner: u64,
    pub(super) replica: ReplicaStatus,
    pub(super) problems: Vec<Problem>,
}

pub(crate) struct Listing {
    overview: Arc<Overview>,
    id: u64,
    node: u32,
    name: String,
    pub(crate) instruments: Instruments,
}

impl Listing {
    pub(crate) fn new(overview: Arc<Overview>, node: u32, group: &str) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let mut parts = group.splitn(4, '/').skip(2);
        let application = parts.next().unwrap_or_default();
        let name = parts.next().filter(|it| !it.starts_with(LEASES)).unwrap_or(LEASES).to_owned();
        let instruments = Instruments::new(application, node, &name);
        Self { overview, id: NEXT_ID.fetch_add(1, Ordering::Relaxed), node, name, instruments }
    }

    /// Replaces the row. `conditions` has the problems by node, and `closed` those of other names.
    pub(crate) fn publish(
        &self,
        replica: ReplicaStatus,
        conditions: BTreeMap<u32, Condition>,
        closed: Vec<Problem>,
    ) {
        let problem = |(node, condition)| Problem { node, replica: self.name.clone(), condition };
        let problems = conditions.into_iter().map(problem).chain(closed).collect();
        let row = Row { owner: self.id, replica, problems };
        self.instruments.show(Some(&row));
        self.overview.rows.send_if_modified(|rows| {
            let has_changed = rows.get(&self.name) != Some(&row);
            rows.insert(self.name.clone(), row);
            has_changed
        });
    }

    pub(crate) fn row(&self) -> Option<(ReplicaStatus, Vec<Problem>)> {
        let rows = self.overview.rows.borrow();
        rows.get(&self.name).map(|row| (row.replica.clone(), row.problems.clone()))
    }

    /// Shows that the replica has stopped. It no longer sees the other nodes.
    pub(crate) fn stop(&self, why: Error) {
        let Some((last, _)) = self.row() else { return };
        let status = Status { stopped: Some(why.clone()), ..last.status };
        let replica = ReplicaStatus { status, lag: BTreeMap::new(), pending: 0, ..last };
        self.publish(replica, [(self.node, Condition::Stopped(why))].into(), Vec::new());
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        let was_listed = self.overview.rows.send_if_modified(|rows| {
            let is_own = rows.get(&self.name).is_some_and(|row| row.owner == self.id);
            is_own && rows.remove(&self.name).is_some()
        });
        if was_listed {
            self.instruments.show(None);
        }
    }
}
