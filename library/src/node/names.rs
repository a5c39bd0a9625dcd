//! Keeps the records of the [catalog](crate::catalog) up to date, and lists, retires and forgets
//! names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{sleep_until, timeout};

use super::{Node, require_release};
use crate::catalog::{self, Correction, RAISED, forgetting, loss, retirement};
use crate::group::{MACHINE, MAP, group, short_name};
use crate::leader::table::Table;
use crate::overview::Overview;
use crate::replica::Opener;
use crate::replication::wire::Opening;
use crate::replication::{REQUEST_TIMEOUT, RESET};
use crate::{Error, Replica, Wait};

/// Minimum time between two scans of the records for a change of the leases (rate limit).
const SCAN_INTERVAL: Duration = Duration::from_millis(50);

/// Reads the records of the lease table, and corrects those that concern this node.
pub(super) async fn record(table: Replica<Table>, overview: Arc<Overview>) {
    let (mut summaries, host, own) = (overview.subscribe(), &table.host, table.group());
    let is_durable = host.storage(own).is_some();
    while table.check().is_ok() {
        let changed = table.changed();
        let mut ready = summaries.borrow_and_update().clone();
        ready.retain(|_, summary| summary.is_ready);
        let leases = ready.remove(own);
        let partial = ready.iter().filter(|(_, it)| it.is_partial).map(|(group, _)| group.clone());
        let partial = partial.collect();
        let open = ready.into_iter().map(|(group, summary)| (group, summary.history)).collect();
        overview.catalog.on_records(table.read_local(Table::records), leases.is_some());
        let correction = leases.and_then(|leases| {
            let seat = leases.seats.get(&table.node).copied().filter(|_| is_durable);
            overview.catalog.correction(table.node, seat, &open, &partial)
        });
        let command = correction.and_then(|correction| {
            table.read_local(|it| match correction {
                Correction::Add(record) => Some(it.add_record(&record, table.node)),
                Correction::Remove(record) => it.remove_record(&record),
            })
        });
        if let Some(command) = command {
            // The next round repeats a command that has failed.
            let _ = table.submit(command).await;
            continue;
        }
        let next_scan = host.instant(host.now() + SCAN_INTERVAL);
        tokio::select! {
            biased;
            _ = summaries.changed() => {}
            () = async { changed.await; sleep_until(next_scan).await } => {}
        }
    }
}

/// Lets a machine that was given up begin empty, when it has lost the majority of its copies.
pub(super) fn machine_opener<M>(table: Replica<Table>, group: &str) -> Opener<M> {
    let record = forgetting(group);
    Box::new(move |_| {
        let is_current = table.status().waiting.is_none();
        let is_given_up = is_current && table.read_local(|it| it.has_record(&record));
        is_given_up.then(|| Opening { command: Bytes::from_static(RESET), replaces_state: true })
    })
}

async fn add_record(table: &Replica<Table>, record: &str) -> Result<(), Error> {
    while !table.read_local(|it| it.has_record(record)) {
        table.submit(table.read_local(|it| it.add_record(record, table.node))).await?;
    }
    Ok(())
}

async fn remove_record(table: &Replica<Table>, record: &str) -> Result<(), Error> {
    while let Some(command) = table.read_local(|it| it.remove_record(record)) {
        table.submit(command).await?;
    }
    Ok(())
}

impl Node {
    /// Lists the maps and machines of the cluster as `map/NAME` and `machine/NAME`, also those that
    /// are closed here. Deleted and retired ones are left out. Cancel safe.
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub async fn names(&self) -> Result<BTreeSet<String>, Error> {
        let records = self.0.leases.table().read(Table::records).await?;
        let mut groups = self.0.registry.overview.catalog.started_groups();
        groups.extend(catalog::groups(&records).cloned());
        groups.retain(|group| !records.contains(&retirement(group)));
        Ok(groups.iter().map(|group| short_name(group).to_owned()).collect())
    }

    /// Gives up the lost state of a map or machine. The revisions of a map that then begins empty
    /// are above all earlier ones. Cancel safe.
    ///
    /// - If no voter has a copy, as after a restore without it, the name is new again, and begins
    ///   when a majority has it open.
    /// - If it is [retired](Node::retire), and only a minority has a copy, these copies are
    ///   deleted when all voters have it open.
    /// - Without `state_dir`, the call confirms a [`Condition::Lost`](crate::Condition::Lost).
    ///
    /// # Errors
    /// [`Error::Invalid`] in other cases. Those of [`Replica::submit`], and
    /// [`Wait::Release`] during an upgrade.
    pub async fn forget(&self, name: &str) -> Result<(), Error> {
        self.check_is_voter()?;
        let (registry, table) = (&self.0.registry, self.0.leases.table());
        let records = table.read(Table::records).await?;
        let seats = registry.overview.get(table.group()).unwrap_or_default().seats;
        let mut refusal = Some(format!("no map or machine has the name {name:?}"));
        for kind in [MAP, MACHINE] {
            let group = group(&registry.application, kind, name)?;
            let mut holders = BTreeSet::from_iter(catalog::holders(&records, &seats, &group));
            let has_own = registry.overview.catalog.started_groups().contains(&group);
            holders.extend(has_own.then_some(table.node));
            let is_retired = records.contains(&retirement(&group));
            if records.contains(&loss(&group)) {
                remove_record(table, &loss(&group)).await?;
            } else if let Some(node) = holders.first() {
                // The name can have further seats, on voters that were removed since.
                let own = self.status().replicas.remove(short_name(&group));
                let is_lost = own.is_some_and(|it| it.status.waiting == Some(Wait::StateLost));
                if !is_retired || (2 * holders.len() > seats.len() && !is_lost) {
                    let text = format!(
                        "node {node} has a copy of {kind}/{name}, so it is not lost. To give up \
                         that copy, let that node catch up from an empty state_dir, and repeat \
                         the call"
                    );
                    refusal = refusal.and(Some(text));
                    continue;
                }
                require_release(table).await?;
                add_record(table, &forgetting(&group)).await?;
            } else if records.contains(&group) {
                require_release(table).await?;
                add_record(table, RAISED).await?;
                for record in catalog::histories(&records, &group).chain([&group]) {
                    remove_record(table, record).await?;
                }
            } else {
                continue;
            }
            refusal = None;
        }
        refusal.map_or(Ok(()), |text| Err(Error::Invalid(text)))
    }

    /// Declares that the program no longer needs the map and the machine with this name. They are
    /// then left out of backups, are no [problem](crate::Condition::Closed), and delay no removal
    /// of a voter. Their data stays on the disks that have it.
    ///
    /// With `state_dir`, a voter that has the name open undoes this, so first close it on all.
    /// Without it, the call gives up the state, so that an update can close the name on the other
    /// voters. That lasts until all voters have it open. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is open on this node, or the cluster has never had it. Those
    /// of [`Replica::submit`]. Without `state_dir`, [`Wait::Release`] during an upgrade.
    pub async fn retire(&self, name: &str) -> Result<(), Error> {
        self.check_is_voter()?;
        let (registry, table) = (&self.0.registry, self.0.leases.table());
        let mut groups = Vec::new();
        for kind in [MAP, MACHINE] {
            groups.push(group(&registry.application, kind, name)?);
        }
        // A replica ends shortly after its last handle.
        let closed = registry.overview.until(|open| groups.iter().all(|it| !open.contains_key(it)));
        if timeout(REQUEST_TIMEOUT, closed).await.is_err() {
            return Err(Error::Invalid(format!("{name:?} is open: first drop its handles")));
        }
        let is_in_memory = table.host.storage(table.group()).is_none();
        if is_in_memory {
            require_release(table).await?;
        }
        let marks = |it: &String| [is_in_memory.then(|| forgetting(it)), Some(retirement(it))];
        loop {
            let records = table.read(Table::records).await?;
            groups.retain(|group| records.contains(group));
            if groups.is_empty() {
                return Err(Error::Invalid(format!("no map or machine has the name {name:?}")));
            }
            let missing = groups.iter().flat_map(marks).flatten().find(|it| !records.contains(it));
            let Some(record) = missing else {
                registry.overview.catalog.on_records(table.read_local(Table::records), false);
                return Ok(());
            };
            table.submit(table.read_local(|it| it.add_record(&record, table.node))).await?;
        }
    }
}
