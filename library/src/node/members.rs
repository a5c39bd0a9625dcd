//! The facts that each voter publishes about itself, as records in the lease table:
//!
//! | record | meaning |
//! |---|---|
//! | `node NODE guest CONNECTION ID` | that voter serves a guest; a guest of 0.5 has the id 0 |
//! | `node NODE seat ID` | that seat runs 0.6 or later |
//! | `release 6` | all seats and all guests have done so, and may receive the commands of 0.6 |

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep_until, timeout};

use super::Node;
use crate::catalog::Records;
use crate::leader::table::{Command, Table};
use crate::overview::Overview;
use crate::replication::REQUEST_TIMEOUT;
use crate::replication::wire::Seats;
use crate::{Error, Replica, Wait};

pub(crate) const RELEASE: &str = "release 6";

/// Time between two scans of the records (rate limit).
const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// A member of the cluster, from [`Node::members`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct MemberInfo {
    pub id: u32,
    /// Host name or address, as configured.
    pub name: String,
    /// The ids of the guests that this member serves, ascending. An id appears once for each guest.
    pub guests: Vec<u32>,
}

fn seat_record(node: u32, seat: u64) -> String {
    format!("node {node} seat {seat:x}")
}

/// The voter and the id of each guest.
fn guests(records: &Records) -> impl Iterator<Item = (u32, u32)> {
    records.iter().filter_map(|record| match record.split(' ').collect::<Vec<_>>()[..] {
        ["node", node, "guest", _, id] => Some((node.parse().ok()?, id.parse().ok()?)),
        _ => None,
    })
}

/// The next command that makes the records agree with this node. `own` has its guests.
fn correction(table: &Table, node: u32, seats: &Seats, mut own: Records) -> Option<Command> {
    let records = table.records();
    let has_old_guest = guests(&records).any(|(voter, id)| id == 0 && seats.contains_key(&voter));
    // A node that was absent at the first start has an empty seat.
    let is_upgraded =
        |(node, seat): (&u32, &u64)| *seat == 0 || records.contains(&seat_record(*node, *seat));
    let is_released = records.contains(RELEASE);
    if let Some(missing) = own.difference(&records).next() {
        return Some(table.add_record(missing, node));
    } else if let Some(seat) = seats.get(&node).filter(|_| !is_released) {
        let record = seat_record(node, *seat);
        if !records.contains(&record) {
            return Some(table.add_record(&record, node));
        } else if seats.iter().all(is_upgraded) && !has_old_guest {
            return Some(table.add_record(RELEASE, node));
        }
        own.insert(record);
    }
    let prefix = format!("node {node} ");
    table.remove_record(records.difference(&own).find(|it| it.starts_with(&prefix))?)
}

/// Keeps the records of this voter up to date, until the table stops.
pub(super) async fn publish(table: Replica<Table>, overview: Arc<Overview>) {
    let (mut guests, node, host) = (overview.guests.subscribe(), table.node, &table.host);
    while table.ready().await.is_ok() {
        let changed = table.changed();
        let record = |(number, id): (&u64, &u32)| format!("node {node} guest {number} {id}");
        let own = guests.borrow_and_update().iter().map(record).collect();
        let seats = overview.get(table.group()).unwrap_or_default().seats;
        let command = table.read_local(|it| correction(it, node, &seats, own));
        let is_idle = command.is_none();
        if let Some(command) = command
            && table.submit(command).await.is_ok()
        {
            continue;
        }
        sleep_until(host.instant(host.now() + SCAN_INTERVAL)).await;
        if is_idle {
            tokio::select! {
                biased;
                _ = guests.changed() => {}
                () = changed => {}
            }
        }
    }
}

/// Waits until all nodes can apply the commands that release 0.6 has added.
pub(crate) async fn require_release(table: &Replica<Table>) -> Result<(), Error> {
    let released = table.until(|it| it.has_record(RELEASE));
    let late = |_| Err(Error::Unavailable(table.status().waiting.unwrap_or(Wait::Release)));
    timeout(REQUEST_TIMEOUT, released).await.unwrap_or_else(late)
}

impl Node {
    /// Returns the members of the current view, each with its guests. The list informs, and does
    /// not exclude: a guest that fails without closing its connection stays for 30 seconds. For
    /// live workers, use [`Batch::put_owned`](crate::Batch::put_owned). Cancel safe.
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub async fn members(&self) -> Result<Vec<MemberInfo>, Error> {
        let records = self.0.leases.table().read(Table::records).await?;
        let members = self.0.registry.host.views().current().members.into_iter().map(|member| {
            let own = guests(&records).filter(|(voter, _)| *voter == member.id);
            let mut guests: Vec<u32> = own.map(|(_, id)| id).collect();
            guests.sort_unstable();
            MemberInfo { id: member.id, name: member.name, guests }
        });
        Ok(members.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Machine;

    #[test]
    fn the_release_waits_for_each_seat_and_each_old_guest() {
        let (mut table, seats) = (Table::default(), Seats::from([(1, 7), (2, 8), (3, 9)]));
        let mut settle = |node, guests: &[&str]| {
            let own: Records = guests.iter().map(|it| (*it).to_owned()).collect();
            while let Some(command) = correction(&table, node, &seats, own.clone()) {
                table.apply(command).unwrap();
            }
            table.has_record(RELEASE)
        };
        assert!(!settle(1, &[]) && !settle(2, &[]));
        assert!(!settle(3, &["node 3 guest 1 0"]) && !settle(1, &[]));
        assert!(settle(3, &["node 3 guest 2 100"]) && settle(1, &[]) && settle(2, &[]));
        assert_eq!(Vec::from_iter(table.records()), ["node 3 guest 2 100", RELEASE]);
    }
}
