//! A replicated map with revisions, compare-and-set and watch, built as a state machine.

mod kept;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::{self, error::TryRecvError};

use self::kept::Kept;
use crate::replica::{Place, hash};
use crate::replication::wire::StateHash;
use crate::{Data, Error, Machine, Replica, Status};

/// Number of changes that a watch can be behind before it starts again with all entries.
const BACKLOG: usize = 1024;

/// A value, and the revision of the write that stored it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Versioned<V> {
    pub value: V,
    /// Each change of the map has a higher revision than the one before.
    pub revision: u64,
}

/// An event of a [`Watch`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Change<K, V> {
    /// All entries. They replace everything that the watch has returned before.
    #[non_exhaustive]
    Reset { entries: BTreeMap<K, Versioned<V>> },
    #[non_exhaustive]
    Put { key: K, value: V, revision: u64 },
    #[non_exhaustive]
    Removed { key: K, revision: u64 },
}

type Rows<K, V> = BTreeMap<Kept<K>, Versioned<Kept<V>>>;

#[derive(Serialize, Deserialize)]
#[serde(bound = "K: Data + Ord, V: Data", from = "Snapshot<K, V>")]
pub(crate) struct Entries<K, V> {
    entries: Rows<K, V>,
    revision: u64,
    /// Follows each change, so that a comparison costs nothing for a map of any size.
    #[serde(skip)]
    hash: hash::Sum,
    /// A snapshot replaces the channel, too. Its end tells the watches to start again.
    #[serde(skip)]
    changes: broadcast::Sender<Change<K, V>>,
}

/// The serialized fields of [`Entries`].
#[derive(Deserialize)]
#[serde(bound = "K: Data + Ord, V: Data")]
struct Snapshot<K, V> {
    entries: Rows<K, V>,
    revision: u64,
}

impl<K: Data, V: Data> From<Snapshot<K, V>> for Entries<K, V> {
    fn from(Snapshot { entries, revision }: Snapshot<K, V>) -> Self {
        let mut hash = hash::Sum::default();
        for (key, entry) in &entries {
            hash.add(&hashed(key, entry));
        }
        Self { entries, revision, hash, ..Self::default() }
    }
}

/// The decoded values, because equal ones can have different encodings.
fn hashed<'a, K, V>(key: &'a Kept<K>, entry: &'a Versioned<Kept<V>>) -> (&'a K, &'a V, u64) {
    (&key.value, &entry.value.value, entry.revision)
}

impl<V: Clone> Versioned<Kept<V>> {
    fn copy(&self) -> Versioned<V> {
        Versioned { value: self.value.value.clone(), revision: self.revision }
    }
}

impl<K: Clone + Ord, V: Clone> Entries<K, V> {
    fn get(&self, key: &K) -> Option<Versioned<V>> {
        self.entries.get(key).map(Versioned::copy)
    }

    fn copy(&self) -> BTreeMap<K, Versioned<V>> {
        self.entries.iter().map(|(key, entry)| (key.value.clone(), entry.copy())).collect()
    }

    fn hash(&self) -> Option<(StateHash, usize)> {
        Some((self.hash.finish()?, 0))
    }
}

impl<K, V> Default for Entries<K, V> {
    fn default() -> Self {
        let changes = broadcast::Sender::new(BACKLOG);
        Self { entries: BTreeMap::new(), revision: 0, hash: hash::Sum::default(), changes }
    }
}

/// The last field is the expected revision of the key, with 0 for an absent key.
#[derive(Serialize, Deserialize)]
#[serde(bound = "K: Data, V: Data")]
pub(crate) enum Command<K, V> {
    Put(Kept<K>, Kept<V>, Option<u64>),
    Remove(Kept<K>, Option<u64>),
}

impl<K: Data + Clone + Ord, V: Data + Clone> Machine for Entries<K, V> {
    type Command = Command<K, V>;
    /// The new revision; `None` if nothing has changed.
    type Reply = Option<u64>;

    fn apply(&mut self, command: Command<K, V>) -> Option<u64> {
        let (Command::Put(key, _, expected) | Command::Remove(key, expected)) = &command;
        let found = || self.entries.get(key).map_or(0, |entry| entry.revision);
        if expected.is_some_and(|expected| expected != found()) {
            return None;
        }
        let (revision, is_watched) = (self.revision + 1, self.changes.receiver_count() > 0);
        let old = self.entries.remove_entry(key);
        if let Some((key, entry)) = &old {
            self.hash.remove(&hashed(key, entry));
        }
        let change = match command {
            Command::Put(key, value, _) => {
                let change = is_watched.then(|| (key.value.clone(), value.value.clone()));
                let entry = Versioned { value, revision };
                self.hash.add(&hashed(&key, &entry));
                self.entries.insert(key, entry);
                change.map(|(key, value)| Change::Put { key, value, revision })
            }
            Command::Remove(..) => Some(Change::Removed { key: old?.0.value, revision }),
        };
        if let Some(change) = change {
            // Fails without watches.
            let _ = self.changes.send(change);
        }
        self.revision = revision;
        Some(revision)
    }
}

/// The replica of a map on this node, from [`Node::map`](crate::Node::map). All entries are in
/// memory. Clones refer to the same replica.
///
/// A replica keeps the fields of a value that its release of the program does not know. A write
/// replaces the whole value, also those fields.
///
/// Writes have the errors of [`Replica::submit`], and reads those of [`Replica::read`]. All calls
/// are cancel safe: a cancelled write is withdrawn, or has an unknown outcome.
#[derive(Clone)]
pub struct Map<K: Data + Clone + Ord, V: Data + Clone>(Replica<Entries<K, V>>);

impl<K: Data + Clone + Ord, V: Data + Clone> Map<K, V> {
    pub(crate) async fn open(place: Place) -> Result<Self, Error> {
        Replica::open_with_hash(place, None, Entries::hash).await.map(Self)
    }

    /// Returns the latest value of a key (a linearizable read).
    pub async fn get(&self, key: &K) -> Result<Option<Versioned<V>>, Error> {
        self.0.read(|map| map.get(key)).await
    }

    /// Returns the value in this replica, which may be outdated.
    pub fn get_local(&self, key: &K) -> Option<Versioned<V>> {
        self.0.read_local(|map| map.get(key))
    }

    /// Returns a copy of all entries (a linearizable read).
    pub async fn entries(&self) -> Result<BTreeMap<K, Versioned<V>>, Error> {
        self.0.read(Entries::copy).await
    }

    /// Stores a value, and returns its revision.
    pub async fn put(&self, key: K, value: V) -> Result<u64, Error> {
        self.0.submit(Command::Put(key.into(), value.into(), None)).await?.ok_or(Error::Conflict)
    }

    /// Stores a value if the key has the `expected` revision, or is absent for `None`. Returns the
    /// new revision, or [`Error::Conflict`].
    pub async fn compare_and_set(
        &self,
        key: K,
        expected: Option<u64>,
        value: V,
    ) -> Result<u64, Error> {
        let command = Command::Put(key.into(), value.into(), Some(expected.unwrap_or(0)));
        self.0.submit(command).await?.ok_or(Error::Conflict)
    }

    /// Removes a key. Returns whether it was present.
    pub async fn remove(&self, key: K) -> Result<bool, Error> {
        Ok(self.0.submit(Command::Remove(key.into(), None)).await?.is_some())
    }

    /// Removes a key if it has the `expected` revision, and otherwise returns [`Error::Conflict`].
    pub async fn compare_and_remove(&self, key: K, expected: u64) -> Result<(), Error> {
        self.0
            .submit(Command::Remove(key.into(), Some(expected)))
            .await?
            .map(drop)
            .ok_or(Error::Conflict)
    }

    /// Follows the changes of this replica.
    #[must_use]
    pub fn watch(&self) -> Watch<K, V> {
        Watch { map: self.clone(), changes: None }
    }

    /// Like [`Replica::status`].
    #[must_use]
    pub fn status(&self) -> Status {
        self.0.status()
    }

    /// Like [`Replica::ready`].
    pub async fn ready(&self) -> Result<(), Error> {
        self.0.ready().await
    }

    /// Like [`Replica::accept_loss`]. Revisions of lost writes may be used again.
    pub async fn accept_loss(&self) {
        self.0.accept_loss().await;
    }
}

/// A subscription to the changes of a map, from [`Map::watch`]. It keeps the replica open.
pub struct Watch<K: Data + Clone + Ord, V: Data + Clone> {
    map: Map<K, V>,
    changes: Option<broadcast::Receiver<Change<K, V>>>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Watch<K, V> {
    /// Waits until the replica is ready and returns [`Change::Reset`]. Then returns each change, in
    /// the order of the revisions. Another reset replaces changes that this replica has skipped
    /// with a snapshot, and a backlog of more than 1024. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the replica.
    pub async fn next(&mut self) -> Result<Change<K, V>, Error> {
        let replica = &self.map.0;
        while let Some(changes) = &mut self.changes {
            let changed = replica.changed();
            match changes.try_recv() {
                Ok(change) => return Ok(change),
                Err(TryRecvError::Lagged(_) | TryRecvError::Closed) => self.changes = None,
                Err(TryRecvError::Empty) => {
                    replica.check()?;
                    changed.await;
                }
            }
        }
        replica.ready().await?;
        let (changes, entries) = replica.read_local(|it| (it.changes.subscribe(), it.copy()));
        self.changes = Some(changes);
        Ok(Change::Reset { entries })
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Map").field(&self.0).finish()
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> fmt::Debug for Watch<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Watch").field(&self.map).finish()
    }
}
