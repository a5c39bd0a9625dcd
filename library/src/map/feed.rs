//! Passes the changes of a map to its watches, and keeps the latest ones for a watch that resumes.
//!
//! All queues share one copy of a change. A write visits and wakes only the watches that cover its
//! keys, and they see its changes together.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::Notify;

use super::Change;
use super::prefix::Prefix;
use crate::{Data, lock};

/// Size of the changes that a watch can be behind, bytes.
const MAX_BACKLOG: usize = 16 << 20;

/// Size of the changes that a replica keeps for a watch that resumes, bytes.
const MAX_HISTORY: usize = 4 << 20;

/// Approximate memory of a change without its key and value, bytes.
const OVERHEAD: usize = 128;

struct Event<K, V> {
    revision: u64,
    size: usize,
    /// Keys and values need not be `Sync`.
    change: Mutex<Change<K, V>>,
}

struct Events<K, V> {
    list: VecDeque<Arc<Event<K, V>>>,
    bytes: usize,
}

impl<K, V> Events<K, V> {
    const fn new() -> Self {
        Self { list: VecDeque::new(), bytes: 0 }
    }

    fn push(&mut self, event: Arc<Event<K, V>>) {
        self.bytes += event.size;
        self.list.push_back(event);
    }

    fn pop(&mut self) -> Option<Arc<Event<K, V>>> {
        self.list.pop_front().inspect(|event| self.bytes -= event.size)
    }
}

/// The changes that one watch has not returned yet.
pub(super) struct Backlog<K, V> {
    queue: Mutex<Queue<K, V>>,
    /// Notified after a write, and at a gap.
    pub(super) changed: Notify,
}

struct Queue<K, V> {
    events: Events<K, V>,
    /// Number of events whose write is applied completely.
    complete: usize,
    /// An overflow or a snapshot ends a subscription.
    is_subscribed: bool,
}

impl<K, V> Backlog<K, V> {
    pub(super) fn new() -> Arc<Self> {
        let queue = Queue { events: Events::new(), complete: 0, is_subscribed: false };
        Arc::new(Self { queue: Mutex::new(queue), changed: Notify::new() })
    }

    /// Whether changes are missing before the next one.
    pub(super) fn has_gap(&self) -> bool {
        let queue = lock(&self.queue);
        !queue.is_subscribed && queue.complete == 0
    }

    /// Takes the next change. With a `revision`, it must belong to that write.
    pub(super) fn pop(&self, revision: Option<u64>) -> Option<Change<K, V>>
    where
        Change<K, V>: Clone,
    {
        let event = {
            let mut queue = lock(&self.queue);
            queue.events.list.front().filter(|it| revision.is_none_or(|own| own == it.revision))?;
            queue.complete = queue.complete.checked_sub(1)?;
            queue.events.pop()?
        };
        Some(lock(&event.change).clone())
    }

    /// Returns `false` after an overflow. It frees all changes except the rest of the first write,
    /// of which the watch may have returned a part.
    fn push(self: Arc<Self>, event: &Arc<Event<K, V>>, touched: &mut Vec<Arc<Self>>) -> bool {
        let mut queue = lock(&self.queue);
        let is_first = queue.events.list.len() == queue.complete;
        queue.events.push(Arc::clone(event));
        let fits = queue.events.bytes <= MAX_BACKLOG;
        if !fits {
            let mut old = std::mem::replace(&mut queue.events, Events::new());
            let first = old.list.front().map(|it| it.revision).filter(|it| *it < event.revision);
            while let Some(kept) = old.pop().filter(|it| Some(it.revision) == first) {
                queue.events.push(kept);
            }
            queue.is_subscribed = false;
        }
        drop(queue);
        touched.extend(is_first.then_some(self));
        fits
    }
}

/// The watches and the history of one state.
pub(super) struct Feed<K, V>(Mutex<State<K, V>>);

/// The watches under each prefix of one length.
type Subscribers<K, V> = BTreeMap<Vec<u8>, Vec<Weak<Backlog<K, V>>>>;

struct State<K, V> {
    history: Events<K, V>,
    /// The history has all changes after this revision.
    start: u64,
    /// By the length of the prefix. A watch of the whole map has the empty one.
    subscribers: BTreeMap<usize, Subscribers<K, V>>,
    key_bytes: fn(&K) -> &[u8],
    /// Number of subscriptions until the dropped watches are removed.
    until_cleanup: usize,
    /// The watches that the write in progress concerns.
    touched: Vec<Arc<Backlog<K, V>>>,
}

impl<K, V> Feed<K, V> {
    /// The feed of a state with this revision.
    pub(super) fn new(revision: u64) -> Self {
        Self(Mutex::new(State {
            history: Events::new(),
            start: revision,
            subscribers: BTreeMap::new(),
            key_bytes: |_| &[],
            until_cleanup: 0,
            touched: Vec::new(),
        }))
    }

    fn state(&mut self) -> &mut State<K, V> {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Shows the changes of a write to its watches.
    pub(super) fn end_write(&mut self) {
        for backlog in self.state().touched.drain(..) {
            let mut queue = lock(&backlog.queue);
            queue.complete = queue.events.list.len();
            drop(queue);
            backlog.changed.notify_one();
        }
    }

    /// Adds a watch. Returns whether the history had all changes `after` a revision, and queues
    /// them.
    pub(super) fn subscribe(
        &self,
        backlog: &Arc<Backlog<K, V>>,
        prefix: Option<&Prefix<K>>,
        after: Option<u64>,
    ) -> bool {
        let (mut state, mut events) = (lock(&self.0), Events::new());
        state.remove_dropped();
        state.key_bytes = prefix.map_or(state.key_bytes, |it| it.bytes);
        let bytes = prefix.map_or(&[][..], Prefix::as_bytes);
        let of_length = state.subscribers.entry(bytes.len()).or_default();
        of_length.entry(bytes.to_vec()).or_default().push(Arc::downgrade(backlog));
        let after = after.filter(|revision| *revision >= state.start);
        if let Some(after) = after {
            let covers = |key: &K| prefix.is_none_or(|it| it.covers(key));
            let list = &state.history.list;
            let later = list.range(list.partition_point(|it| it.revision <= after)..);
            let covered = later.filter(|it| lock(&it.change).key().is_some_and(covers));
            covered.for_each(|event| events.push(Arc::clone(event)));
        }
        *lock(&backlog.queue) = Queue { complete: events.list.len(), events, is_subscribed: true };
        after.is_some()
    }
}

impl<K: Data + Clone, V: Data + Clone> Feed<K, V> {
    /// Queues a new value of `key`, or its removal.
    pub(super) fn publish(&mut self, key: &K, value: Option<&V>, revision: u64) {
        let mut size = Counter(OVERHEAD);
        // Both have been encoded before.
        let _ = rmp_serde::encode::write_named(&mut size, &(key, value));
        let change = match value {
            Some(value) => Change::Put { key: key.clone(), value: value.clone(), revision },
            None => Change::Removed { key: key.clone(), revision },
        };
        let event = Arc::new(Event { revision, size: size.0, change: Mutex::new(change) });
        let State { history, start, subscribers, key_bytes, touched, .. } = self.state();
        let bytes = key_bytes(key);
        for (length, of_length) in subscribers.range_mut(..=bytes.len()) {
            if let Some(backlogs) = of_length.get_mut(&bytes[..*length]) {
                backlogs.retain(|it| it.upgrade().is_some_and(|it| it.push(&event, touched)));
            }
        }
        history.push(event);
        while history.bytes > MAX_HISTORY
            && let Some(oldest) = history.pop()
        {
            *start = oldest.revision;
        }
    }
}

impl<K, V> State<K, V> {
    /// Takes constant time on average.
    fn remove_dropped(&mut self) {
        if self.until_cleanup > 0 {
            self.until_cleanup -= 1;
            return;
        }
        self.subscribers.retain(|_, of_length| {
            of_length.retain(|_, backlogs| {
                backlogs.retain(|it| it.strong_count() > 0);
                self.until_cleanup += backlogs.len();
                !backlogs.is_empty()
            });
            !of_length.is_empty()
        });
    }
}

/// A snapshot has replaced the state.
impl<K, V> Drop for State<K, V> {
    fn drop(&mut self) {
        let all = self.subscribers.values().flat_map(BTreeMap::values).flatten();
        for backlog in all.filter_map(Weak::upgrade) {
            lock(&backlog.queue).is_subscribed = false;
            backlog.changed.notify_one();
        }
    }
}

/// A writer that only counts bytes.
struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
