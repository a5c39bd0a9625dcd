//! Watches: each has a bounded queue of changes, and starts again with a copy after a gap.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::timeout_at;

use super::feed::Backlog;
use super::prefix::Prefix;
use super::{Change, Map};
use crate::replication::REQUEST_TIMEOUT;
use crate::{Data, Error, lock};

/// A subscription to the changes of a map, from [`Map::watch`] or [`Map::watch_prefix`]. It keeps
/// the replica open.
pub struct Watch<K: Data + Clone + Ord, V: Data + Clone> {
    map: Map<K, V>,
    /// The lock makes a watch `Sync` for all keys.
    prefix: Mutex<Option<Prefix<K>>>,
    /// `None` until the first subscription.
    backlog: Option<Backlog<K, V>>,
    /// The argument of [`Watch::after`], until the first subscription.
    after: Option<u64>,
    requires_ready: bool,
    /// The end of the wait for the replica. It outlasts a cancelled call.
    deadline: Option<Duration>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Watch<K, V> {
    pub(super) fn new(map: Map<K, V>, prefix: Option<Prefix<K>>) -> Self {
        let (prefix, backlog) = (prefix.into(), None);
        Self { map, prefix, backlog, after: None, requires_ready: false, deadline: None }
    }

    /// Makes [`Watch::next`] return [`Error::Unavailable`] after each 5 seconds in which the
    /// replica is not ready. The watch stays usable, and loses no change. Without this call, a
    /// watch on a node that is cut off is silent.
    #[must_use]
    pub const fn require_ready(mut self) -> Self {
        self.requires_ready = true;
        self
    }

    /// Begins with the first change after a revision, which may come from any node. The watch
    /// begins with [`Change::Reset`] instead if this replica lacks one of these changes. A replica
    /// keeps the last 4 MiB of them, and none from before the snapshot that it has loaded.
    /// Voters without a `state_dir` use revisions again, so there it always begins with a reset.
    #[must_use]
    pub fn after(self, revision: u64) -> Self {
        Self { backlog: None, after: Some(revision), ..self }
    }

    /// Waits until the replica is ready and returns [`Change::Reset`]. Then returns each change, in
    /// the order of the revisions. The changes of one batch have the same revision. Another reset
    /// replaces changes that this replica has skipped with a snapshot, and a backlog of more than
    /// 16 MiB. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the replica, and that of [`Watch::require_ready`].
    pub async fn next(&mut self) -> Result<Change<K, V>, Error> {
        loop {
            let (deadline, replica) = (self.deadline.take(), &self.map.0);
            if let Some(change) = self.backlog.as_mut().and_then(|it| it.pop(None)) {
                return Ok(change);
            }
            let changed = replica.changed();
            replica.check()?;
            let backlog = self.backlog.as_ref().filter(|it| !it.has_gap());
            let has_gap = backlog.is_none();
            let waiting = (has_gap || self.requires_ready).then(|| replica.status().waiting);
            match waiting {
                Some(None) if has_gap => {
                    drop(changed);
                    if let Some(reset) = self.subscribe().await? {
                        return Ok(reset);
                    }
                }
                Some(Some(reason)) if self.requires_ready => {
                    let now = replica.host.now();
                    let end = deadline.unwrap_or(now + REQUEST_TIMEOUT);
                    if end <= now {
                        return Err(Error::Unavailable(reason));
                    }
                    self.deadline = Some(end);
                    // The next round reads the clock.
                    let _ = timeout_at(replica.host.instant(end), changed).await;
                }
                _ => tokio::select! {
                    biased;
                    Some(()) = async { backlog?.changed().await; Some(()) } => {}
                    () = changed, if waiting.is_some() => {}
                    why = replica.ended() => return Err(why),
                },
            }
        }
    }

    /// Like [`Watch::next`], and returns all changes of one write, or one reset. So the caller
    /// never sees half of a [`Batch`](crate::Batch), and can pass their [`Change::revision`] to
    /// [`Watch::after`]. Cancel safe.
    ///
    /// # Errors
    /// As [`Watch::next`].
    pub async fn next_batch(&mut self) -> Result<Vec<Change<K, V>>, Error> {
        let first = self.next().await?;
        let revision = Some(first.revision());
        let rest = std::iter::from_fn(|| self.backlog.as_mut()?.pop(revision));
        Ok(std::iter::once(first).chain(rest).collect())
    }

    /// Returns a reset, unless the watch resumes or must try again.
    async fn subscribe(&mut self) -> Result<Option<Change<K, V>>, Error> {
        let replica = &self.map.0;
        // Either this replica is behind, or the revision belongs to another history.
        if self.after > Some(replica.read_local(|map| map.head.revision)) {
            match replica.read(|_| ()).await {
                Err(Error::Unavailable(_)) if !self.requires_ready => return Ok(None),
                result => result?,
            }
        }
        let after = self.after.take().filter(|_| self.map.is_durable());
        let prefix = lock(&self.prefix);
        Ok(replica.read_local(|map| {
            let (revision, prefix) = (map.head.revision, prefix.as_ref());
            let (backlog, resumes) = map.feed.subscribe(prefix, after.filter(|it| *it <= revision));
            self.backlog = Some(backlog);
            if resumes {
                return None;
            }
            let entries = prefix.map_or_else(|| map.copy(), |it| map.copy_prefix(it));
            Some(Change::Reset { entries, revision })
        }))
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> fmt::Debug for Watch<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Watch").field(&self.map).finish()
    }
}
