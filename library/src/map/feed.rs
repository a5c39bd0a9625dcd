//! Passes the changes of a map to its watches, and keeps the latest ones for a watch that resumes.
//!
//! The watches of one prefix share a queue, in which each has a cursor. So the cost of a write does
//! not grow with their number. It wakes only the watches that cover its keys, and they see its
//! changes together.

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

/// Size of the changes that a watch takes from its queue at once, bytes. It takes whole writes.
const BATCH: usize = 64 << 10;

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

/// The changes under one prefix that some watch has not taken yet.
struct Topic<K, V> {
    queue: Mutex<Queue<K, V>>,
    /// Notified after a write, and at the end.
    changed: Notify,
}

struct Queue<K, V> {
    events: Events<K, V>,
    /// The number of the first event, and of the one after the last complete write.
    first: u64,
    complete: u64,
    /// Number of watches at each cursor. Those before `first` have fallen too far behind.
    cursors: BTreeMap<u64, usize>,
    /// Whether a snapshot has replaced the state.
    has_ended: bool,
}

impl<K, V> Queue<K, V> {
    fn end(&self) -> u64 {
        self.first + u64::try_from(self.events.list.len()).unwrap_or(0)
    }

    fn add_cursor(&mut self, cursor: u64) {
        *self.cursors.entry(cursor).or_default() += 1;
    }

    /// Frees the events that no other watch needs.
    fn remove_cursor(&mut self, cursor: u64) {
        let count = self.cursors.entry(cursor).or_insert(1);
        *count -= 1;
        if *count > 0 {
            return;
        }
        self.cursors.remove(&cursor);
        let needed = self.cursors.range(self.first..).next().map_or(self.complete, |it| *it.0);
        while self.first < needed && self.events.pop().is_some() {
            self.first += 1;
        }
    }
}

impl<K, V> Topic<K, V> {
    fn new() -> Arc<Self> {
        let (events, cursors) = (Events::new(), BTreeMap::new());
        let queue = Queue { events, first: 0, complete: 0, cursors, has_ended: false };
        Arc::new(Self { queue: Mutex::new(queue), changed: Notify::new() })
    }

    /// Returns whether the event is the first one of its write.
    fn push(&self, event: &Arc<Event<K, V>>) -> bool {
        let mut queue = lock(&self.queue);
        let is_first = queue.end() == queue.complete;
        queue.events.push(Arc::clone(event));
        while queue.events.bytes > MAX_BACKLOG && queue.events.pop().is_some() {
            queue.first += 1;
        }
        is_first
    }
}

/// The changes that one watch has not returned yet.
pub(super) struct Backlog<K, V> {
    topic: Arc<Topic<K, V>>,
    /// The number of the next event of the topic. A write begins there.
    cursor: u64,
    /// The events before the cursor. An overflow leaves them, so no write is returned in part.
    taken: VecDeque<Arc<Event<K, V>>>,
}

impl<K, V> Backlog<K, V> {
    /// Whether changes are missing before the next one.
    pub(super) fn has_gap(&self) -> bool {
        let queue = lock(&self.topic.queue);
        self.taken.is_empty()
            && (self.cursor < queue.first || (queue.has_ended && self.cursor == queue.complete))
    }

    /// Waits until there is a change or a gap. Cancel safe.
    pub(super) async fn changed(&self) {
        let changed = self.topic.changed.notified();
        let is_idle = |queue: &Queue<K, V>| self.cursor == queue.complete && !queue.has_ended;
        if is_idle(&lock(&self.topic.queue)) {
            changed.await;
        }
    }

    /// Takes the next change. With a `revision`, it must belong to that write.
    pub(super) fn pop(&mut self, revision: Option<u64>) -> Option<Change<K, V>>
    where
        Change<K, V>: Clone,
    {
        if self.taken.is_empty() && revision.is_none() {
            self.take_writes();
        }
        self.taken.front().filter(|it| revision.is_none_or(|own| own == it.revision))?;
        self.taken.pop_front().map(|event| lock(&event.change).clone())
    }

    fn take_writes(&mut self) {
        let (mut queue, start, mut bytes) = (lock(&self.topic.queue), self.cursor, 0);
        let offset = start.checked_sub(queue.first).and_then(|it| usize::try_from(it).ok());
        let Some(offset) = offset.filter(|_| start < queue.complete) else { return };
        for event in queue.events.list.range(offset..) {
            let is_next_write = || self.taken.back().is_none_or(|it| it.revision != event.revision);
            if self.cursor == queue.complete || (bytes >= BATCH && is_next_write()) {
                break;
            }
            (self.cursor, bytes) = (self.cursor + 1, bytes + event.size);
            self.taken.push_back(Arc::clone(event));
        }
        queue.add_cursor(self.cursor);
        queue.remove_cursor(start);
    }
}

impl<K, V> Drop for Backlog<K, V> {
    fn drop(&mut self) {
        lock(&self.topic.queue).remove_cursor(self.cursor);
    }
}

/// The watches and the history of one state.
pub(super) struct Feed<K, V>(Mutex<State<K, V>>);

/// The topic of each prefix of one length.
type Topics<K, V> = BTreeMap<Vec<u8>, Weak<Topic<K, V>>>;

struct State<K, V> {
    history: Events<K, V>,
    /// The history has all changes after this revision.
    start: u64,
    /// By the length of the prefix. A watch of the whole map has the empty one.
    topics: BTreeMap<usize, Topics<K, V>>,
    key_bytes: fn(&K) -> &[u8],
    /// Number of subscriptions until the topics without a watch are removed.
    until_cleanup: usize,
    /// The topics that the write in progress concerns.
    touched: Vec<Arc<Topic<K, V>>>,
}

impl<K, V> Feed<K, V> {
    /// The feed of a state with this revision.
    pub(super) fn new(revision: u64) -> Self {
        Self(Mutex::new(State {
            history: Events::new(),
            start: revision,
            topics: BTreeMap::new(),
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
        for topic in self.state().touched.drain(..) {
            let mut queue = lock(&topic.queue);
            queue.complete = queue.end();
            drop(queue);
            topic.changed.notify_waiters();
        }
    }

    /// Adds a watch. Also returns whether the history had all changes `after` a revision, which the
    /// backlog then begins with.
    pub(super) fn subscribe(
        &self,
        prefix: Option<&Prefix<K>>,
        after: Option<u64>,
    ) -> (Backlog<K, V>, bool) {
        let (mut state, mut taken) = (lock(&self.0), VecDeque::new());
        state.remove_dropped();
        state.key_bytes = prefix.map_or(state.key_bytes, |it| it.bytes);
        let bytes = prefix.map_or(&[][..], Prefix::as_bytes);
        let slot = state.topics.entry(bytes.len()).or_default().entry(bytes.to_vec()).or_default();
        let topic = slot.upgrade().unwrap_or_else(Topic::new);
        *slot = Arc::downgrade(&topic);
        let after = after.filter(|revision| *revision >= state.start);
        if let Some(after) = after {
            let covers = |key: &K| prefix.is_none_or(|it| it.covers(key));
            let list = &state.history.list;
            let later = list.range(list.partition_point(|it| it.revision <= after)..);
            taken.extend(later.filter(|it| lock(&it.change).key().is_some_and(covers)).cloned());
        }
        let mut queue = lock(&topic.queue);
        let cursor = queue.complete;
        queue.add_cursor(cursor);
        drop(queue);
        (Backlog { topic, cursor, taken }, after.is_some())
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
        let State { history, start, topics, key_bytes, touched, .. } = self.state();
        let bytes = key_bytes(key);
        for (length, of_length) in topics.range(..=bytes.len()) {
            let topic = of_length.get(&bytes[..*length]).and_then(Weak::upgrade);
            touched.extend(topic.filter(|topic| topic.push(&event)));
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
        self.topics.retain(|_, of_length| {
            of_length.retain(|_, topic| topic.strong_count() > 0);
            self.until_cleanup += of_length.len();
            !of_length.is_empty()
        });
    }
}

/// A snapshot has replaced the state.
impl<K, V> Drop for State<K, V> {
    fn drop(&mut self) {
        for topic in self.topics.values().flat_map(BTreeMap::values).filter_map(Weak::upgrade) {
            lock(&topic.queue).has_ended = true;
            topic.changed.notify_waiters();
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
