//! A replicated map with revisions, compare-and-set, batches and watch, built as a state machine.

mod batch;
mod feed;
mod inspect;
mod keeper;
mod kept;
mod opening;
mod owners;
mod prefix;
mod raise;
mod slices;
mod transcode;
mod watch;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::timeout;

pub(crate) use self::batch::Head;
pub use self::batch::{Batch, Conflict};
use self::batch::{Refusal, Transaction};
use self::feed::Feed;
pub(crate) use self::inspect::{Maps, to_json};
use self::keeper::Keeper;
use self::kept::Kept;
use self::owners::Owners;
pub use self::prefix::Page;
pub(crate) use self::raise::Raise;
pub use self::watch::Watch;
use crate::catalog::{has_copies, retirement};
use crate::leader::Owner;
use crate::leader::table::Table;
use crate::node::require_release;
use crate::replica::{Place, hash};
use crate::replication::REQUEST_TIMEOUT;
use crate::replication::wire::StateHash;
use crate::{Data, Error, Machine, Replica, Status};

/// Number of entries above which another thread frees a deleted map.
const LARGE: usize = 10_000;

/// A value, and the revision of the write that stored it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Versioned<V> {
    pub value: V,
    /// Each write has a higher revision than the one before. A batch is one write.
    pub revision: u64,
}

/// An event of a [`Watch`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Change<K, V> {
    /// All watched entries at a revision. They replace everything that the watch has returned.
    #[non_exhaustive]
    Reset { entries: BTreeMap<K, Versioned<V>>, revision: u64 },
    #[non_exhaustive]
    Put { key: K, value: V, revision: u64 },
    #[non_exhaustive]
    Removed { key: K, revision: u64 },
}

impl<K, V> Change<K, V> {
    /// The revision of the map after this change.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        let (Self::Reset { revision, .. }
        | Self::Put { revision, .. }
        | Self::Removed { revision, .. }) = self;
        *revision
    }

    const fn key(&self) -> Option<&K> {
        match self {
            Self::Reset { .. } => None,
            Self::Put { key, .. } | Self::Removed { key, .. } => Some(key),
        }
    }
}

type Rows<K, V> = BTreeMap<Kept<K>, Versioned<Kept<V>>>;

#[derive(Serialize, Deserialize)]
#[serde(bound = "K: Data + Clone + Ord, V: Data", from = "Snapshot<K, V>")]
pub(crate) struct Entries<K, V> {
    entries: Rows<K, V>,
    #[serde(rename = "revision")]
    head: Head,
    #[serde(skip_serializing_if = "Owners::is_empty")]
    owners: Owners<K>,
    /// Whether [`Map::delete`] was the last write.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_deleted: bool,
    /// The revision of the last write that has followed a deletion.
    #[serde(skip)]
    revived_at: Option<u64>,
    /// Follows each change, so that a comparison costs nothing for a map of any size.
    #[serde(skip)]
    hash: hash::Sum,
    #[serde(skip)]
    feed: Feed<K, V>,
}

/// The serialized fields of [`Entries`].
#[derive(Deserialize)]
#[serde(bound = "K: Data + Clone + Ord, V: Data")]
struct Snapshot<K, V> {
    #[serde(deserialize_with = "slices::load")]
    entries: Rows<K, V>,
    #[serde(rename = "revision")]
    head: Head,
    #[serde(default = "Owners::default")]
    owners: Owners<K>,
    #[serde(default)]
    is_deleted: bool,
}

impl<K: Data, V: Data> From<Snapshot<K, V>> for Entries<K, V> {
    fn from(Snapshot { entries, head, owners, is_deleted }: Snapshot<K, V>) -> Self {
        let mut hash = hash::Sum::default();
        for (key, entry) in &entries {
            hash.add(&hashed(key, entry));
        }
        head.tokens.iter().for_each(|token| hash.add(&token));
        owners.by_key.iter().for_each(|(key, owner)| hash.add(&(&key.value, owner)));
        Self {
            feed: Feed::new(head.revision),
            entries,
            head,
            owners,
            is_deleted,
            revived_at: None,
            hash,
        }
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
        let (entries, head, owners, hash) = Default::default();
        Self {
            entries,
            head,
            owners,
            is_deleted: false,
            revived_at: None,
            hash,
            feed: Feed::new(0),
        }
    }
}

/// The option is the expected revision of the key, with 0 for an absent key. The variants after
/// `Batch` need [`require_release`].
#[derive(Serialize, Deserialize)]
#[serde(bound = "K: Data, V: Data")]
pub(crate) enum Command<K, V> {
    Put(Kept<K>, Kept<V>, Option<u64>),
    Remove(Kept<K>, Option<u64>),
    Batch(Transaction<K, V>),
    /// A batch with further keys that have an owner.
    Owned(Transaction<K, V>, Vec<(Kept<K>, Kept<V>, Owner)>),
    /// Removes the keys of owners that have ended.
    Expire(Vec<Owner>),
    Delete,
    /// Ends the log of a recovered map: raises its revision, and drops the tokens of its guards.
    Recover(Raise),
    /// Deletes a recovered map that has missed the deletion with this revision.
    DeleteBefore(u64),
    /// Empties a map that [begins again](opening), and sets a lower limit for its revision.
    Begin {
        revision: u64,
        is_deleted: bool,
    },
}

impl<K: Data + Clone + Ord, V: Data + Clone> Machine for Entries<K, V> {
    type Command = Command<K, V>;
    /// The revision afterwards, or why nothing has changed.
    type Reply = Result<u64, Refusal<K>>;

    fn apply(&mut self, command: Command<K, V>) -> Result<u64, Refusal<K>> {
        match command {
            Command::Put(key, value, expected) => {
                self.check(&key, expected)?;
                self.head.revision += 1;
                self.insert(key, value);
            }
            Command::Remove(key, expected) => {
                self.check(&key, expected)?;
                if !self.entries.contains_key(&key) {
                    return Err(Refusal::Conflict(Conflict { key: key.value, revision: None }));
                }
                self.head.revision += 1;
                self.remove(&key);
            }
            Command::Batch(batch) => self.apply_batch(batch, Vec::new())?,
            Command::Owned(batch, owned) => self.apply_batch(batch, owned)?,
            Command::Expire(owners) => self.expire(&owners),
            Command::Delete => self.clear(0, true),
            Command::DeleteBefore(revision) if self.head.revision >= revision => {}
            Command::DeleteBefore(revision) => self.clear(revision, true),
            Command::Begin { revision, is_deleted } => self.clear(revision, is_deleted),
            Command::Recover(raise) => self.recover(raise),
        }
        self.feed.end_write();
        Ok(self.head.revision)
    }
}

/// The steps of a write. It raises the revision of the map before it changes a key.
impl<K: Data + Clone + Ord, V: Data + Clone> Entries<K, V> {
    fn check(&self, key: &Kept<K>, expected: Option<u64>) -> Result<(), Refusal<K>> {
        let Some(expected) = expected else { return Ok(()) };
        let revision = self.entries.get(key).map(|entry| entry.revision);
        if revision.unwrap_or(0) == expected {
            return Ok(());
        }
        Err(Refusal::Conflict(Conflict { key: key.value.clone(), revision }))
    }

    /// Begins again as after a snapshot, so that no watch resumes at a revision of the old cluster.
    fn recover(&mut self, raise: Raise) {
        let Self { entries, head, owners, is_deleted, .. } = std::mem::take(self);
        let head = Head { revision: raise.apply(head.revision), ..Head::default() };
        *self = Snapshot { entries, head, owners, is_deleted }.into();
    }

    /// Keeps the revision and the guards, so that no condition from before holds again.
    fn clear(&mut self, min_revision: u64, is_deleted: bool) {
        let mut head = std::mem::take(&mut self.head);
        head.revision = min_revision.max(head.revision + 1);
        let (entries, owners) = Default::default();
        let empty = Snapshot { entries, head, owners, is_deleted };
        let Self { entries, .. } = std::mem::replace(self, empty.into());
        if entries.len() > LARGE {
            // If no thread can be started, the entries are freed here.
            let _ = std::thread::Builder::new().spawn(|| drop(entries));
        }
    }

    fn take(&mut self, key: &Kept<K>) -> Option<K> {
        let (key, entry) = self.entries.remove_entry(key)?;
        self.hash.remove(&hashed(&key, &entry));
        Some(key.value)
    }

    fn insert(&mut self, key: Kept<K>, value: Kept<V>) {
        let revision = self.head.revision;
        if std::mem::take(&mut self.is_deleted) {
            self.revived_at = Some(revision);
        }
        self.disown(&key);
        self.feed.publish(&key.value, Some(&value.value), revision);
        let entry = Versioned { value, revision };
        self.hash.add(&hashed(&key, &entry));
        // The search is the largest cost of a write, and an overwrite needs only one.
        match self.entries.range_mut::<K, _>(&key.value..).next().filter(|it| *it.0 == key) {
            Some((old_key, old)) if old_key.has_encoding_of(&key) => {
                self.hash.remove(&hashed(old_key, &std::mem::replace(old, entry)));
                return;
            }
            Some(_) => drop(self.take(&key)),
            None => {}
        }
        self.entries.insert(key, entry);
    }

    fn remove(&mut self, key: &Kept<K>) {
        self.disown(key);
        if let Some(key) = self.take(key) {
            self.feed.publish(&key, None, self.head.revision);
        }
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
///
/// ```no_run
/// use clusterd::{Error, Map, Node};
///
/// async fn open_stock(node: &Node) -> Result<Map<String, u32>, Error> {
///     let stock = node.map::<String, u32>("stock").await?;
///     let revision = stock.put("tea".into(), 5).await?;
///     // This fails with `Error::Conflict` if the key was written in between.
///     stock.compare_and_set("tea".into(), Some(revision), 4).await?;
///     println!("{:?}", stock.get(&"tea".into()).await?.map(|entry| entry.value));
///     Ok(stock)
/// }
/// ```
#[derive(Clone)]
pub struct Map<K: Data + Clone + Ord, V: Data + Clone>(Replica<Entries<K, V>>, Arc<Attachment>);

/// The part that the handles of a map share.
struct Attachment {
    table: Replica<Table>,
    /// Its end stops the tasks of the map, which would keep the replica open.
    _alive: mpsc::Receiver<()>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Map<K, V> {
    pub(crate) async fn open(place: Place, table: Replica<Table>) -> Result<Self, Error> {
        let (overview, is_voter) = (Arc::clone(&place.overview), place.guest_timeout.is_none());
        let opener = opening::opener(table.clone(), place.group.clone());
        let replica = Replica::open_with(place, None, Entries::hash, slices::save, opener).await?;
        replica.count_keys_with(|map| map.entries.len());
        let (handles, alive) = mpsc::channel(1);
        let orders = overview.maps.register(replica.group());
        // This handle does not keep the map open.
        let detached = Attachment { table: table.clone(), _alive: mpsc::channel(1).1 };
        let detached = Self(replica.clone(), Arc::new(detached));
        let keeper = Keeper { replica: replica.clone(), table: table.clone(), overview };
        replica.host.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                () = handles.closed() => {}
                () = keeper.run(), if is_voter => {}
                () = detached.inspect(orders, &handles) => {}
            }
        }));
        Ok(Self(replica, Arc::new(Attachment { table, _alive: alive })))
    }

    async fn submit(&self, command: Command<K, V>) -> Result<u64, Error> {
        let revision = self.0.submit(command).await??;
        self.confirm(revision).await
    }

    /// A write that revives a deleted map returns when backups and changes of the voters count the
    /// map again.
    async fn confirm(&self, revision: u64) -> Result<u64, Error> {
        if self.0.read_local(|map| map.revived_at != Some(revision)) {
            return Ok(revision);
        }
        let (record, table) = (retirement(self.0.group()), &self.1.table);
        let revived = async {
            table.read(|_| ()).await?;
            table.until(|it| !it.has_record(&record)).await
        };
        let result = timeout(REQUEST_TIMEOUT, revived).await;
        if result == Ok(Ok(())) { Ok(revision) } else { Err(Error::OutcomeUnknown) }
    }

    /// Whether the voters have disks. In memory, revisions begin again after a restart of all.
    fn is_durable(&self) -> bool {
        self.0.host.storage(self.0.group()).is_some()
            || self.1.table.read_local(|table| has_copies(&table.records()))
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
        self.submit(Command::Put(key.into(), value.into(), None)).await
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
        self.submit(command).await
    }

    /// Removes a key. Returns whether it was present.
    pub async fn remove(&self, key: K) -> Result<bool, Error> {
        Ok(self.0.submit(Command::Remove(key.into(), None)).await?.is_ok())
    }

    /// Removes a key if it has the `expected` revision, and otherwise returns [`Error::Conflict`].
    pub async fn compare_and_remove(&self, key: K, expected: u64) -> Result<(), Error> {
        self.submit(Command::Remove(key.into(), Some(expected))).await.map(drop)
    }

    /// Deletes the map on all nodes: removes its entries in one write, frees their space on the
    /// disks, and [retires](crate::Node::retire) its name. Watches get a
    /// [`Change::Reset`]. The next write of a key creates the map again, with higher revisions.
    ///
    /// # Errors
    /// Those of a write, and [`Wait::Release`](crate::Wait::Release) during an upgrade.
    pub async fn delete(&self) -> Result<(), Error> {
        require_release(&self.1.table).await?;
        self.submit(Command::Delete).await?;
        // The caller may close the map on all nodes next, which ends their keepers.
        let (record, table) = (retirement(self.0.group()), &self.1.table);
        let retired = table.until(|it| it.has_record(&record));
        timeout(REQUEST_TIMEOUT, retired)
            .await
            .ok()
            .and_then(Result::ok)
            .ok_or(Error::OutcomeUnknown)
    }

    /// Follows the changes of this replica.
    #[must_use]
    pub fn watch(&self) -> Watch<K, V> {
        Watch::new(self.clone(), None)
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
}

impl<K: Data + Clone + Ord, V: Data + Clone> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Map").field(&self.0).finish()
    }
}
