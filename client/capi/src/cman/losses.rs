//! Recent losses of nodes and of quorum, which stay visible in query results until the program has
//! seen them.
//!
//! After an event, cluster managers query the node table and act on the result. If a node was lost
//! and has returned by then, the manager would miss the loss, and would neither fence the node nor
//! recover its services. So each loss is reported by at least one query, until the next event or
//! for [`MAX_SHOWN`] after that query.
//!
//! The list belongs to the process, because programs receive events on one handle and query on
//! another.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use super::Cman;

/// Maximum duration of reporting a past loss, if no event ends it earlier.
const MAX_SHOWN: Duration = Duration::from_secs(1);

/// The subject of a loss.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Subject {
    /// Quorum of this node.
    Quorum,
    /// The node with this id.
    Node(u32),
}

/// A loss.
#[derive(Debug)]
struct Loss {
    /// Time of the first query that reported the loss.
    shown: Option<Instant>,
    /// The program has already been notified of the recovery, so it may not expect another event.
    over: bool,
    /// The handle that received the notice.
    handle: Weak<Cman>,
}

/// Losses that the program may not have seen yet.
#[derive(Debug)]
pub(super) struct Losses(Mutex<BTreeMap<Subject, Loss>>);

impl Losses {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Subject, Loss>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Called before an event is delivered. Losses that a query has reported are removed.
    pub(super) fn event(&self) {
        self.lock().retain(|_, loss| loss.shown.is_none());
    }

    /// Records that the program was notified of a loss.
    pub(super) fn lost(&self, what: Subject, handle: Weak<Cman>) {
        self.lock().insert(what, Loss { shown: None, over: false, handle });
    }

    /// Records that the program was notified of a recovery.
    pub(super) fn back(&self, what: Subject) {
        if let Some(loss) = self.lock().get_mut(&what) {
            loss.over = true;
        }
    }

    /// Returns whether a query should report `what` as present, given the state reported by the
    /// daemon. Also returns the handle that needs another event, because the program would not
    /// query again otherwise.
    pub(super) fn seen(
        &self,
        what: Subject,
        there: bool,
        now: Instant,
    ) -> (bool, Option<Weak<Cman>>) {
        let mut losses = self.lock();
        let Some(loss) = losses.get_mut(&what) else { return (there, None) };
        let first = loss.shown.is_none();
        let since = *loss.shown.get_or_insert(now);
        if !there || now.saturating_duration_since(since) > MAX_SHOWN {
            losses.remove(&what);
            return (there, None);
        }
        (false, (first && loss.over).then(|| loss.handle.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_stays_visible_until_the_next_event() {
        let (losses, now) = (Losses::new(), Instant::now());
        let node = Subject::Node(3);
        let sees = |at| losses.seen(node, true, at).0;
        assert!(sees(now));
        losses.lost(node, Weak::new());
        losses.event();
        assert!(!sees(now) && !sees(now), "for every query");
        assert!(losses.seen(Subject::Node(2), true, now).0, "other nodes are not affected");
        losses.event();
        assert!(sees(now));
    }

    #[test]
    fn a_loss_seen_after_its_end_causes_one_more_event() {
        let (losses, now) = (Losses::new(), Instant::now());
        losses.lost(Subject::Quorum, Weak::new());
        losses.back(Subject::Quorum);
        let (there, again) = losses.seen(Subject::Quorum, true, now);
        assert!(!there && again.is_some());
        assert!(losses.seen(Subject::Quorum, true, now).1.is_none(), "once");
        assert!(losses.seen(Subject::Quorum, true, now + MAX_SHOWN * 2).0, "the loss expires");
    }

    #[test]
    fn a_loss_ends_when_the_daemon_reports_it() {
        let (losses, now) = (Losses::new(), Instant::now());
        losses.lost(Subject::Node(3), Weak::new());
        assert!(!losses.seen(Subject::Node(3), false, now).0);
        assert!(losses.seen(Subject::Node(3), true, now).0, "the loss has been reported");
    }
}
