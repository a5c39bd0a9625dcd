//! Watches: each has a bounded queue of changes, and starts again with a copy after a gap.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::timeout_at;

use super::prefix::Prefix;
use super::{Change, Entries, Map};
use crate::replication::REQUEST_TIMEOUT;
use crate::{Data, Error, lock};

/// Number of changes that a watch can be behind, and their encoded size in bytes.
const MAX_BACKLOG: usize = 1024;
const MAX_BACKLOG_BYTES: usize = 16 << 20;

/// The changes that one watch has not returned yet, with their sizes.
struct Backlog<K, V> {
    prefix: Option<Prefix<K>>,
    changes: VecDeque<(Change<K, V>, usize)>,
    bytes: usize,
}

impl<K, V> Backlog<K, V> {
    /// Returns `false` after an overflow, which frees all changes.
    fn push(&mut self, change: Change<K, V>, size: usize) -> bool {
        self.changes.push_back((change, size));
        self.bytes += size;
        let fits = self.changes.len() <= MAX_BACKLOG && self.bytes <= MAX_BACKLOG_BYTES;
        if !fits {
            (self.changes, self.bytes) = (VecDeque::new(), 0);
        }
        fits
    }

    fn pop(&mut self) -> Option<Change<K, V>> {
        let (change, size) = self.changes.pop_front()?;
        self.bytes -= size;
        Some(change)
    }
}

/// The watches of one state. An overflow removes a watch from here, and a snapshot removes all. So
/// a backlog without a weak reference has a gap.
pub(super) struct Watches<K, V>(Mutex<Vec<Subscriber<K, V>>>);

type Subscriber<K, V> = Weak<Mutex<Backlog<K, V>>>;

impl<K, V> Default for Watches<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Data, V: Data> Watches<K, V> {
    /// Queues a change of `key` for the watches that cover it.
    pub(super) fn publish(&self, key: &K, value: Option<&V>, change: impl Fn() -> Change<K, V>) {
        let measure = || rmp_serde::to_vec_named(&(key, value)).map_or(0, |bytes| bytes.len());
        let mut size = None;
        lock(&self.0).retain(|backlog| {
            let Some(backlog) = backlog.upgrade() else { return false };
            let mut backlog = lock(&backlog);
            backlog.prefix.as_ref().is_some_and(|prefix| !prefix.covers(key))
                || backlog.push(change(), *size.get_or_insert_with(measure))
        });
    }
}

impl<K: Clone + Ord, V: Clone> Entries<K, V> {
    /// Adds a watch, and returns its first event.
    fn subscribe(&self, backlog: &Arc<Mutex<Backlog<K, V>>>) -> Change<K, V> {
        let mut watches = lock(&self.watches.0);
        watches.retain(|it| it.strong_count() > 0);
        watches.push(Arc::downgrade(backlog));
        let prefix = &lock(backlog).prefix;
        let entries = prefix.as_ref().map_or_else(|| self.copy(), |it| self.copy_prefix(it));
        Change::Reset { entries }
    }
}

/// A subscription to the changes of a map, from [`Map::watch`] or [`Map::watch_prefix`]. It keeps
/// the replica open.
pub struct Watch<K: Data + Clone + Ord, V: Data + Clone> {
    map: Map<K, V>,
    backlog: Arc<Mutex<Backlog<K, V>>>,
    requires_ready: bool,
    /// The end of the wait for the replica. It outlasts a cancelled call.
    deadline: Option<Duration>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Watch<K, V> {
    pub(super) fn new(map: Map<K, V>, prefix: Option<Prefix<K>>) -> Self {
        let backlog = Arc::new(Mutex::new(Backlog { prefix, changes: VecDeque::new(), bytes: 0 }));
        Self { map, backlog, requires_ready: false, deadline: None }
    }

    /// Makes [`Watch::next`] return [`Error::Unavailable`] after each 5 seconds in which the
    /// replica is not ready. The watch stays usable, and loses no change. Without this call, a
    /// watch on a node that is cut off is silent.
    #[must_use]
    pub const fn require_ready(mut self) -> Self {
        self.requires_ready = true;
        self
    }

    /// Waits until the replica is ready and returns [`Change::Reset`]. Then returns each change, in
    /// the order of the revisions. The changes of one batch have the same revision. Another reset
    /// replaces changes that this replica has skipped with a snapshot, and a backlog of more than
    /// 1024 changes or 16 MiB. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the replica, and that of [`Watch::require_ready`].
    pub async fn next(&mut self) -> Result<Change<K, V>, Error> {
        let replica = &self.map.0;
        loop {
            let deadline = self.deadline.take();
            let (changed, has_gap) = (replica.changed(), Arc::weak_count(&self.backlog) == 0);
            if let Some(change) = lock(&self.backlog).pop() {
                return Ok(change);
            }
            replica.check()?;
            let waiting = replica.status().waiting;
            if has_gap && waiting.is_none() {
                return Ok(replica.read_local(|map| map.subscribe(&self.backlog)));
            }
            let Some(reason) = waiting.filter(|_| self.requires_ready) else {
                changed.await;
                continue;
            };
            let now = replica.host.now();
            let end = deadline.unwrap_or(now + REQUEST_TIMEOUT);
            if end <= now {
                return Err(Error::Unavailable(reason));
            }
            self.deadline = Some(end);
            // The next round reads the clock.
            let _ = timeout_at(replica.host.instant(end), changed).await;
        }
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> fmt::Debug for Watch<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Watch").field(&self.map).finish()
    }
}
