//! Transactions: one atomic write of several keys, on conditions that are revisions or the fencing
//! token of a leader.
//!
//! # Leaders
//!
//! The leases and a map have separate logs, so a map cannot ask who leads when it applies a write.
//! It stores the highest token of each name, and refuses lower ones. A [`Guard`] proves that its
//! token is stored. So the reads of a leader with a guard contain all writes of its predecessors.
//!
//! A snapshot has the tokens inside the field `revision`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kept::Kept;
use super::{Command, Entries, Map};
use crate::leader::Owner;
use crate::node::require_release;
use crate::{Data, Error, Guard, Leader};

/// Conditions and writes for [`Map::write`]. All conditions refer to the map before the writes.
///
/// ```no_run
/// use clusterd::{Batch, Error, Leader, Map};
///
/// async fn start_job(jobs: &Map<String, String>, leader: &Leader) -> Result<(), Error> {
///     let guard = jobs.guard(leader).await?;
///     let Some(job) = jobs.get(&"queued/1".into()).await? else { return Ok(()) };
///     let batch = Batch::new()
///         .if_leading(&guard)
///         .if_revision("queued/1".into(), Some(job.revision))
///         .remove("queued/1".into())
///         .put("running/1".into(), job.value);
///     jobs.write(batch).await.map(drop)
/// }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a batch has no effect before `Map::write`"]
pub struct Batch<K, V> {
    guards: Vec<Guard>,
    revisions: Vec<(K, Option<u64>)>,
    /// Each value, with its owner. `None` removes the key.
    writes: BTreeMap<K, Option<(V, Option<Guard>)>>,
}

/// The first [`Batch::if_revision`] that has not held, from [`Map::try_write`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Conflict<K> {
    pub key: K,
    /// The revision that the key had instead; `None` if it was absent.
    pub revision: Option<u64>,
}

/// Why a command has changed nothing.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Refusal<K> {
    Lost,
    Conflict(Conflict<K>),
}

impl<K> From<Refusal<K>> for Error {
    fn from(refusal: Refusal<K>) -> Self {
        match refusal {
            Refusal::Lost => Self::Lost,
            Refusal::Conflict(_) => Self::Conflict,
        }
    }
}

impl<K, V> Default for Batch<K, V> {
    fn default() -> Self {
        Self { guards: Vec::new(), revisions: Vec::new(), writes: BTreeMap::new() }
    }
}

impl<K: Ord, V> Batch<K, V> {
    /// A batch without conditions and writes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requires that the key has the `expected` revision, or is absent for `None`.
    pub fn if_revision(mut self, key: K, expected: Option<u64>) -> Self {
        self.revisions.push((key, expected));
        self
    }

    /// Requires that the leader is valid when [`Map::write`] is called, and that no later leader
    /// under its name has called [`Map::guard`] when the batch is applied.
    pub fn if_leading(mut self, guard: &Guard) -> Self {
        self.guards.push(guard.clone());
        self
    }

    /// Stores a value. It replaces an earlier write of this batch to the key.
    pub fn put(mut self, key: K, value: V) -> Self {
        self.writes.insert(key, Some((value, None)));
        self
    }

    /// Like [`Batch::put`], for a key that ends with a lease (an ephemeral key). The voters remove
    /// it within about half a second after `owner` has been dropped or its lease has expired, and
    /// never earlier. A later write of the key replaces or ends the ownership.
    ///
    /// [`Map::write`] fails with [`Error::Lost`] if the owner has ended, or a later leader under
    /// its name has keys in the map. It fails with [`Error::Invalid`] for
    /// [`Safety::Fenced`](crate::Safety::Fenced), and with [`Wait::Release`](crate::Wait::Release)
    /// during an upgrade.
    pub fn put_owned(mut self, key: K, value: V, owner: &Leader) -> Self {
        self.writes.insert(key, Some((value, Some(Guard::of(owner, "")))));
        self
    }

    /// Removes a key, if it is present. It replaces an earlier write of this batch to the key.
    pub fn remove(mut self, key: K) -> Self {
        self.writes.insert(key, None);
        self
    }

    fn into_command(self) -> Result<Command<K, V>, Error> {
        let tokens = self.guards.into_iter().map(|it| (it.name, it.token)).collect();
        let revisions = self.revisions.into_iter().map(|(key, it)| (key.into(), it)).collect();
        let (mut puts, mut removals, mut owned) = (Vec::new(), Vec::new(), Vec::new());
        for (key, value) in self.writes {
            match value {
                Some((value, None)) => puts.push((key.into(), value.into())),
                Some((value, Some(it))) => owned.push((key.into(), value.into(), it.into_owner()?)),
                None => removals.push(key.into()),
            }
        }
        let batch = Transaction { tokens, revisions, removals, puts };
        Ok(if owned.is_empty() { Command::Batch(batch) } else { Command::Owned(batch, owned) })
    }
}

/// The state of a map apart from its entries.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "StoredHead", into = "StoredHead")]
pub(crate) struct Head {
    pub(crate) revision: u64,
    /// The highest fencing token under each name of a leader.
    pub(super) tokens: BTreeMap<String, u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredHead {
    /// A map without guards.
    Plain(u64),
    Guarded(u64, BTreeMap<String, u64>),
}

impl From<Head> for StoredHead {
    fn from(Head { revision, tokens }: Head) -> Self {
        if tokens.is_empty() { Self::Plain(revision) } else { Self::Guarded(revision, tokens) }
    }
}

impl From<StoredHead> for Head {
    fn from(stored: StoredHead) -> Self {
        match stored {
            StoredHead::Plain(revision) => Self { revision, tokens: BTreeMap::new() },
            StoredHead::Guarded(revision, tokens) => Self { revision, tokens },
        }
    }
}

/// The encoded form of a batch. Removals have their own list, because MessagePack has one encoding
/// for `None` and `Some(())`. A further field would be a further rule, so this release refuses it.
#[derive(Serialize, Deserialize)]
#[serde(bound = "K: Data, V: Data", deny_unknown_fields)]
pub(crate) struct Transaction<K, V> {
    tokens: Vec<(String, u64)>,
    revisions: Vec<(Kept<K>, Option<u64>)>,
    removals: Vec<Kept<K>>,
    puts: Vec<(Kept<K>, Kept<V>)>,
}

impl<K: Data + Clone + Ord, V: Data + Clone> Entries<K, V> {
    pub(super) fn apply_batch(
        &mut self,
        batch: Transaction<K, V>,
        owned: Vec<(Kept<K>, Kept<V>, Owner)>,
    ) -> Result<(), Refusal<K>> {
        let Transaction { tokens, revisions, removals, puts } = batch;
        let is_outdated =
            |name: &String, token| self.head.tokens.get(name).is_some_and(|it| *it > token);
        if tokens.iter().any(|it| is_outdated(&it.0, it.1))
            || owned.iter().any(|it| self.owners.has_successor_of(&it.2))
        {
            return Err(Refusal::Lost);
        }
        for (key, expected) in &revisions {
            self.check(key, Some(expected.unwrap_or(0)))?;
        }
        for (name, token) in tokens {
            if let Some(old) = self.head.tokens.get(&name) {
                self.hash.remove(&(&name, old));
            }
            self.hash.add(&(&name, token));
            self.head.tokens.insert(name, token);
        }
        let removes = removals.iter().any(|key| self.entries.contains_key(key));
        self.head.revision += u64::from(removes || !puts.is_empty() || !owned.is_empty());
        removals.iter().for_each(|key| self.remove(key));
        for (key, value) in puts {
            self.insert(key, value);
        }
        for (key, value, owner) in owned {
            self.insert(key.clone(), value);
            self.own(key, owner);
        }
        Ok(())
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> Map<K, V> {
    /// Applies all writes of a batch in one step if all its conditions hold, and otherwise none.
    /// Returns the revision of the map afterwards, which all stored values have.
    ///
    /// # Errors
    /// [`Error::Lost`] for [`Batch::if_leading`], or else [`Error::Conflict`] for
    /// [`Batch::if_revision`]. Those of [`Replica::submit`](crate::Replica::submit): a batch has at
    /// most 512 KiB. [`Error::Invalid`] for the guard of another map.
    pub async fn write(&self, batch: Batch<K, V>) -> Result<u64, Error> {
        self.try_write(batch).await?.map_err(|_| Error::Conflict)
    }

    /// Like [`Map::write`], and returns the key of a conflict in place of [`Error::Conflict`].
    ///
    /// # Errors
    /// The other ones of [`Map::write`].
    pub async fn try_write(&self, batch: Batch<K, V>) -> Result<Result<u64, Conflict<K>>, Error> {
        if batch.writes.values().flatten().any(|(_, owner)| owner.is_some()) {
            require_release(&self.1.table).await?;
        }
        if batch.guards.iter().any(|guard| guard.group != self.0.group()) {
            let text = "the guard belongs to another map: call guard on this one";
            return Err(Error::Invalid(text.to_owned()));
        }
        if !batch.guards.iter().all(Guard::is_valid) {
            return Err(Error::Lost);
        }
        let command = batch.into_command()?;
        match self.0.submit(command).await? {
            Ok(revision) => self.confirm(revision).await.map(Ok),
            Err(Refusal::Conflict(conflict)) => Ok(Err(conflict)),
            Err(Refusal::Lost) => Err(Error::Lost),
        }
    }

    /// Makes this map refuse the batches of all earlier leaders under the name of this one, also
    /// those that are in transit. Returns the argument for [`Batch::if_leading`]. Call it once in
    /// each term, **before the leader reads the map**. It costs one write.
    ///
    /// The map keeps the highest token of each name forever, so use a fixed set of names.
    ///
    /// # Errors
    /// As [`Map::write`].
    pub async fn guard(&self, leader: &Leader) -> Result<Guard, Error> {
        let guard = Guard::of(leader, self.0.group());
        self.write(Batch::new().if_leading(&guard)).await?;
        Ok(guard)
    }
}

#[cfg(test)]
mod tests;
