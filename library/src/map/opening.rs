//! The first command of a map that may have had an earlier life under its name.
//!
//! Clients can still have revisions of that life, so the new ones begin at the Unix time in
//! microseconds, like those after a [recovery](crate::backup::seed). Each replica offers the
//! command with its promise, and a forced epoch has it in its first entry. So no write can precede
//! it.

use std::sync::Mutex;

use super::{Command, Entries};
use crate::catalog::{RAISED, deleted_at, deletion, forgetting};
use crate::leader::table::Table;
use crate::node::RELEASE;
use crate::replica::{Opener, encode};
use crate::replication::wire::Opening;
use crate::{Replica, lock};

pub(super) fn opener<K, V>(table: Replica<Table>, group: String) -> Opener<Entries<K, V>> {
    let is_in_memory = table.host.storage(&group).is_none();
    Box::new(move |map: &Mutex<Entries<K, V>>| {
        let has = |record: &str| table.read_local(|it| it.has_record(record));
        let (is_deleted, is_forgotten) = (has(&deletion(&group)), has(&forgetting(&group)));
        // A replica of release 0.5 would leave the command out.
        let is_lost = is_in_memory && has(&group) && has(RELEASE);
        if !(is_deleted || is_forgotten || is_lost || has(RAISED)) {
            return None;
        }
        // The record of a deletion can lag behind a write that has revived the map.
        let is_empty = || {
            let deleted_at = deleted_at(&table.read_local(Table::records), &group).unwrap_or(0);
            let map = lock(map);
            map.is_deleted || map.head.revision <= deleted_at
        };
        let is_current = table.status().waiting.is_none();
        let replaces_state = is_current && (is_forgotten || (is_deleted && is_empty()));
        // The tokens are ahead of the clock after a recovery that could not use it.
        let now = u64::try_from(table.host.wall().as_micros()).unwrap_or(0);
        let revision = now.max(table.read_local(Table::last_token));
        let command = Command::<(), ()>::Begin { revision, is_deleted: is_deleted || is_forgotten };
        Some(Opening { command: encode(&command).ok()?, replaces_state })
    })
}
