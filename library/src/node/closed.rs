//! Records the names that the program on this voter does not use, so that a rolling update can add
//! or drop a map. The other voters could not tell that from a replica that is loading or has
//! failed.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep_until;

use crate::Replica;
use crate::catalog::{Records, closure};
use crate::leader::table::Table;
use crate::overview::Overview;

/// Time in which a program that has started is expected to open its names.
const GRACE: Duration = Duration::from_secs(10);

const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the table stops.
pub(super) async fn record(
    table: &Replica<Table>,
    overview: &Overview,
    is_in_use: impl Fn(&str) -> bool,
) {
    let (node, host, mut closed_since) = (table.node, &table.host, BTreeMap::new());
    let prefix = format!("closed {node} ");
    while table.ready().await.is_ok() {
        let (now, mut closed) = (host.now(), overview.catalog.needed_groups());
        closed.retain(|group| !is_in_use(group));
        closed_since.retain(|group, _| closed.contains(group));
        let own: Records = closed.iter().map(|group| closure(node, group)).collect();
        closed.retain(|group| now >= *closed_since.entry(group.clone()).or_insert(now) + GRACE);
        let command = table.read_local(|it| {
            let mut records = it.records().into_iter();
            let outdated = records.find(|it| it.starts_with(&prefix) && !own.contains(it));
            let missing = closed.iter().map(|it| closure(node, it)).find(|new| !it.has_record(new));
            let removal = outdated.and_then(|record| it.remove_record(&record));
            removal.or_else(|| Some(it.add_record(&missing?, node)))
        });
        if let Some(command) = command
            && table.submit(command).await.is_ok()
        {
            continue;
        }
        sleep_until(host.instant(now + SCAN_INTERVAL)).await;
    }
}
