//! Serves the claims of one node: connects the rule with a register, the keys and the disk.
//!
//! **Keys.** A record is signed with the present key. During a rotation, a write with the previous
//! key may still arrive after this node has dropped that key. So the node remembers dropped keys
//! until a write of its own has succeeded, which makes all earlier writes fail.
//!
//! **Two stores.** While a peer is known to reach another store, each access fails after its read.
//! So no topic is written, and the backoff repeats the read that can end the split.

mod saved;
mod split;

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{info, warn};

use self::saved::Saved;
pub use self::split::{Detector, Stamp};
use super::register::{Register, StoreError, Version};
use super::rule::{Arbiter, Claim, Memory, Record, Request, Standing};
use super::seal::{self, Key};
use super::watch;

/// Time after which a request has failed.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval of the read and the write that show whether the witness works.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The same interval while a claim waits because its topic is missing.
const MISSING_INTERVAL: Duration = Duration::from_secs(5);

/// Interval of the reads of [`Session::set_watched`].
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Backoff after the first failure. It doubles up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(50);

const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// Conflicts in a row that are no failure of the witness. Each is the write of another node.
const MAX_CONFLICTS: u32 = 32;

/// Number of keys that a node remembers.
const MAX_KEYS: usize = 16;

/// What a session needs from its host.
pub trait Environment: Send + Sync + 'static {
    fn random(&self) -> u64;

    /// Durably replaces the state that the next [`Session::new`] gets. It contains secrets.
    fn save(&self, state: Vec<u8>) -> impl Future<Output = io::Result<()>> + Send;
}

/// The result of the last access.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Health {
    /// No access has ended yet.
    Unknown,
    Working,
    Failing(StoreError),
}

/// The state of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct State {
    pub arbiter: Arbiter,
    pub health: Health,
    /// Number of accesses that have ended. One that ends after a probe may have begun before it.
    pub accesses: u64,
    /// The identity that is on the disk.
    pub stored_id: Option<u64>,
    pub split: Detector,
    /// The claim that an operator allows to be written despite a split.
    consent: Option<Claim>,
    /// The key that signs, other keys of the node, and then those that it has dropped.
    keys: Vec<Key>,
    /// Number of keys that are not dropped.
    present: usize,
    /// Whether any of those signs if the record has it.
    follows_record: bool,
    /// The key of the last record that was read or written.
    signer: Option<Key>,
    cluster: Option<u128>,
    is_watched: bool,
}

impl State {
    /// Whether the last record had the present key, and no dropped key is still accepted.
    #[must_use]
    pub fn is_key_current(&self) -> bool {
        self.keys.len() == self.present && self.signer.as_ref() == self.keys.first()
    }

    fn follow_signer(&mut self) {
        let mut present = self.keys[..self.present].iter();
        let index = present.position(|key| self.signer.as_ref() == Some(key));
        self.keys.swap(0, index.filter(|_| self.follows_record).unwrap_or(0));
    }

    fn set_keys(&mut self, signing: Key, others: Vec<Key>) {
        let earlier = std::mem::replace(&mut self.keys, vec![signing]);
        let add = |keys: &mut Vec<Key>, key| {
            if !keys.contains(&key) {
                keys.push(key);
            }
        };
        others.into_iter().for_each(|key| add(&mut self.keys, key));
        self.present = self.keys.len();
        earlier.into_iter().for_each(|key| add(&mut self.keys, key));
        // The record has one of the oldest keys, unless a peer has just written it.
        while self.keys.len() > MAX_KEYS.max(self.present) {
            self.keys.remove(self.present.max(MAX_KEYS / 2));
        }
    }

    fn saved(&self) -> Saved {
        let Memory { id, generation } = self.arbiter.memory();
        Saved {
            id,
            generation,
            keys: self.keys.clone(),
            split: self.split.peer,
            cluster: self.cluster,
        }
    }

    fn probe_interval(&self) -> Duration {
        let is_waiting = self.arbiter.claims().any(|it| *it.2 == Standing::Missing);
        if is_waiting { MISSING_INTERVAL } else { PROBE_INTERVAL }
    }

    /// Fails during a split, unless a present claim has the consent of an operator.
    fn check_split(&self) -> Result<(), StoreError> {
        let has_consent = self.arbiter.claims().any(|it| Some(it.1) == self.consent.as_ref());
        self.split.peer.filter(|_| !has_consent).map_or(Ok(()), |it| Err(StoreError::Split(it)))
    }
}

/// A handle to the claims of a node. They are served while [`Session::run`] runs.
#[derive(Clone, Debug)]
pub struct Session(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// A caller has changed the state.
    work: Notify,
    changes: watch::Sender<()>,
}

/// What the last read returned, which the next write replaces.
struct Found {
    version: Version,
    hash: String,
    key: Key,
    server: Option<String>,
}

impl Session {
    /// Creates the session of a node. `saved` is the last state of [`Environment::save`]. If there
    /// is none or it is damaged, the node is a new copy with the id `random`.
    #[must_use]
    pub fn new(node: u32, saved: Option<&[u8]>, key: Key, random: u64) -> Self {
        Self::of_cluster(None, node, saved, key, random)
    }

    /// Like [`Session::new`], for a cluster with this id. The state of another cluster counts as
    /// none, and its record as foreign.
    #[must_use]
    pub fn of_cluster(
        cluster: Option<u128>,
        node: u32,
        saved: Option<&[u8]>,
        key: Key,
        random: u64,
    ) -> Self {
        let parsed = saved.and_then(Saved::parse).filter(|it| it.cluster == cluster);
        if saved.is_some() && parsed.is_none() {
            warn!("the state for the witness is damaged or of another cluster: this node is new");
        }
        let stored_id = parsed.as_ref().map(|it| it.id);
        let Saved { id, generation, keys, split, .. } =
            parsed.unwrap_or_else(|| Saved { id: random, ..Saved::default() });
        let arbiter = Arbiter::new(node, Memory { id, generation });
        let health = Health::Unknown;
        let mut state = State {
            arbiter,
            health,
            accesses: 0,
            stored_id,
            split: Detector::new(split),
            consent: None,
            keys,
            present: 0,
            follows_record: false,
            signer: None,
            cluster,
            is_watched: false,
        };
        state.set_keys(key, Vec::new());
        let changes = watch::Sender::new(());
        Self(Arc::new(Shared { state: Mutex::new(state), work: Notify::new(), changes }))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no holder has panicked")
    }

    /// Reads the state.
    pub fn read<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        read(&self.lock())
    }

    /// Changes the claims or permits, or requests a probe. A change ends a backoff.
    pub fn change(&self, change: impl FnOnce(&mut Arbiter)) {
        let mut state = self.lock();
        let before = state.arbiter.clone();
        change(&mut state.arbiter);
        if state.arbiter != before {
            self.0.work.notify_one();
            self.0.changes.send_replace(());
        }
    }

    /// Accesses the witness now, also during a backoff.
    pub fn probe(&self) {
        self.lock().arbiter.probe();
        self.0.work.notify_one();
    }

    /// Sets whether the record is read every [`WATCH_INTERVAL`]. A side that depends on its grant
    /// then notices within seconds that the store has gone back.
    pub fn set_watched(&self, is_watched: bool) {
        self.lock().is_watched = is_watched;
    }

    /// Handles the [`Detector::found`] of a peer. Only a peer with a grant can cause a split.
    pub fn on_announcement(&self, peer: u32, stamp: Stamp, has_grant: bool) {
        let must_read = self.lock().split.on_announcement(peer, stamp, has_grant);
        if must_read {
            self.probe();
        }
    }

    /// Allows a write despite a split while this claim lasts, or withdraws that consent. The write
    /// ends the split.
    pub fn override_split(&self, claim: Option<Claim>) {
        self.lock().consent = claim;
    }

    /// Sets the key that signs, and the other keys that the node accepts during a rotation.
    pub fn set_keys(&self, signing: Key, others: Vec<Key>) {
        let mut state = self.lock();
        let before = state.keys[..state.present].to_vec();
        state.set_keys(signing, others);
        if state.keys[..state.present] != before {
            state.arbiter.probe();
            self.0.work.notify_one();
            self.0.changes.send_replace(());
        }
    }

    /// Lets the node sign with the key of the record, if that is one of its keys. A rotation then
    /// has only two steps, because a peer that has dropped the old key never meets it again.
    pub fn follow_key_of_record(&self) {
        self.lock().follows_record = true;
    }

    /// Returns a receiver that is notified of each change of the state.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    /// Serves the claims until the future is dropped. Call it once.
    pub async fn run(self, register: impl Register, environment: impl Environment) -> Infallible {
        // A slow disk delays no decision.
        tokio::select! {
            biased;
            never = self.save(&environment) => never,
            never = self.serve(&register, &environment) => never,
            never = self.watch(&register) => never,
        }
    }

    async fn watch(&self, register: &impl Register) -> Infallible {
        loop {
            sleep(WATCH_INTERVAL).await;
            // After a failure, the backoff repeats the read.
            if self.read(|it| it.is_watched && it.health == Health::Working)
                && let Ok((record, _)) = self.fetch(register).await
                && self.read(|it| it.arbiter.differs(&record.unwrap_or_default()))
            {
                self.probe();
            }
        }
    }

    async fn save(&self, environment: &impl Environment) -> Infallible {
        let (mut changes, mut last, mut has_failed) = (self.subscribe(), None, false);
        loop {
            let saved = self.lock().saved();
            if last.as_ref() != Some(&saved) {
                let result = environment.save(saved.text()).await;
                match &result {
                    Ok(()) => {
                        let memory = Memory { id: saved.id, generation: saved.generation };
                        let mut state = self.lock();
                        state.arbiter.on_stored(memory);
                        if state.stored_id.replace(saved.id) != Some(saved.id) {
                            self.0.changes.send_replace(());
                        }
                        last = Some(saved);
                    }
                    Err(_) if has_failed => {}
                    Err(why) => warn!("cannot store the state for the witness: {why}"),
                }
                has_failed = result.is_err();
            }
            changes.changed().await.expect("the session has the sender");
        }
    }

    async fn serve(&self, register: &impl Register, environment: &impl Environment) -> Infallible {
        let (mut backoff, mut conflicts, mut probe_at) = (MIN_BACKOFF, 0, Instant::now());
        loop {
            if self.lock().arbiter.poll().is_none() {
                if !self.wait(probe_at).await {
                    self.lock().arbiter.probe();
                }
                continue;
            }
            let result = self.access(register, environment.random()).await;
            probe_at = Instant::now() + self.lock().probe_interval();
            if result == Err(StoreError::Conflict) && conflicts < MAX_CONFLICTS {
                conflicts += 1;
                self.lock().arbiter.on_failure();
            } else if self.finish(result) {
                (backoff, conflicts) = (MIN_BACKOFF, 0);
            } else {
                self.wait(Instant::now() + backoff).await;
                backoff = MAX_BACKOFF.min(2 * backoff);
            }
        }
    }

    /// Waits for a change of a caller. Returns false at the deadline.
    async fn wait(&self, deadline: Instant) -> bool {
        tokio::select! {
            biased;
            () = self.0.work.notified() => true,
            () = sleep_until(deadline) => false,
        }
    }

    /// Reads the record, and writes it if the rule has a write.
    async fn access(&self, register: &impl Register, random: u64) -> Result<(), StoreError> {
        let expected = self.lock().split.expected();
        let (record, found) = self.fetch(register).await?;
        let (mut record, keys) = {
            let mut state = self.lock();
            let Memory { id, generation } = state.arbiter.memory();
            state.signer = found.as_ref().map(|it| it.key.clone());
            state.follow_signer();
            state.split.on_read(&expected, record.as_ref(), generation);
            state.check_split()?;
            state.arbiter.on_read(record, random);
            if state.arbiter.memory().id != id {
                warn!("the disk of this node is older than the witness notes: it counts as new");
            }
            match state.arbiter.poll() {
                Some(Request::Write(record)) => (record, state.keys[..state.present].to_vec()),
                // The next access does this read.
                Some(Request::Read) => {
                    state.arbiter.on_failure();
                    return Ok(());
                }
                None => return Ok(()),
            }
        };
        self.0.changes.send_replace(());
        record.cluster = self.lock().cluster;
        let server = found.as_ref().and_then(|it| it.server.clone());
        record.server = server.or_else(|| register.server_key());
        let (hash, earlier) = found.as_ref().map(|it| (it.hash.clone(), &it.key)).unzip();
        let stamp = Stamp::of(&record);
        let text = seal::seal(record, hash, &keys[0], earlier)?;
        in_time(register.write(text, found.map(|it| it.version))).await?;
        let mut state = self.lock();
        state.arbiter.on_written();
        state.split.on_written(stamp);
        state.signer = Some(keys[0].clone());
        if state.keys[..state.present] == keys {
            state.keys = keys;
        }
        Ok(())
    }

    async fn fetch(
        &self,
        register: &impl Register,
    ) -> Result<(Option<Record>, Option<Found>), StoreError> {
        let Some((text, version)) = in_time(register.read()).await? else {
            return Ok((None, None));
        };
        let keys = self.lock().keys.clone();
        let (record, key) = seal::open(&text, &keys)?;
        if record.cluster != self.lock().cluster {
            return Err(StoreError::Foreign);
        }
        let (hash, server) = (seal::hash(&text), record.server.clone());
        Ok((Some(record), Some(Found { version, hash, key: key.clone(), server })))
    }

    /// Publishes the result of an access, and returns whether it has succeeded.
    fn finish(&self, result: Result<(), StoreError>) -> bool {
        let mut state = self.lock();
        match (&state.health, &result) {
            (Health::Failing(_), Ok(())) => info!("the witness works again"),
            (Health::Unknown | Health::Working, Err(why)) => warn!("the witness failed: {why}"),
            (Health::Failing(_), Err(_)) | (Health::Unknown | Health::Working, Ok(())) => {}
        }
        if result.is_err() {
            state.arbiter.on_failure();
        }
        state.health = result.map_or_else(Health::Failing, |()| Health::Working);
        state.accesses += 1;
        self.0.changes.send_replace(());
        state.health == Health::Working
    }
}

/// Fails a request after [`REQUEST_TIMEOUT`].
///
/// # Errors
/// That, or the error of the request.
pub async fn in_time<T>(
    request: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let late = || format!("no reply within {} s", REQUEST_TIMEOUT.as_secs());
    timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|_| Err(StoreError::Unavailable(late())))
}

#[cfg(test)]
mod tests;
