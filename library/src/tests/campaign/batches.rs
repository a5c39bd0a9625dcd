//! The part of a history that uses batches, guards, owners, prefixes, pages, watches that resume,
//! `try_lead` and the stream of leaders.
//!
//! A batch concerns several keys, so the model is a whole small map. Each batch also stores a
//! marker. A client that depends on a batch has that marker in its replica, so the history needs no
//! operations with an unknown outcome, each of which would double the search.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use todc_utils::{Action, History, Specification, WGLChecker};
use tokio::time::timeout;

use super::{Shared, impatient, pause};
use crate::testing::Cluster;
use crate::tests::history::{self, LOCK};
use crate::{Batch, Change, Error, Guard, Leader, Map, Node, Safety, Versioned, lock};

const PREFIX: &str = "k/";
const KEYS: [&str; 4] = ["k/", "k/1", "k/2", "k/3"];

/// The index of the key that leaders own. No condition refers to it.
const OWNED: usize = 3;

const LEASE: &str = "writer";

/// The key under which the lease is recorded.
const WRITER: u32 = LOCK - 1;

/// The value of each key: the number of the batch that has stored it, or 0 for none.
type Values = [u64; KEYS.len()];

#[derive(Clone, Copy, Debug, Default)]
struct Write {
    token: Option<u64>,
    /// The token of the owner of the last value, or 0.
    owner: u64,
    expected: [Option<u64>; KEYS.len()],
    values: [Option<u64>; KEYS.len()],
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    /// The values, and the token of the leader that was valid at the reply.
    Read(Values, Option<u64>),
    Applied(Write),
    Conflict(Write),
}

/// The values, the token of the last guard, and that of the owner.
struct Model;

impl Specification for Model {
    type State = (Values, u64, u64);
    type Operation = Operation;

    fn init() -> Self::State {
        Default::default()
    }

    fn apply(operation: &Operation, state: &Self::State) -> (bool, Self::State) {
        let (values, token, owner) = *state;
        let matches = |write: &Write| {
            write.expected.iter().zip(values).all(|(it, value)| it.is_none_or(|it| it == value))
        };
        match operation {
            Operation::Read(read, valid) if owner != 0 && read[OWNED] == 0 => {
                (read[..OWNED] == values[..OWNED] && *valid != Some(owner), (*read, token, 0))
            }
            Operation::Read(read, _) => (*read == values, *state),
            Operation::Conflict(write) => (!matches(write), *state),
            Operation::Applied(write) => {
                let own = write.token.unwrap_or(token);
                let new = std::array::from_fn(|at| write.values[at].unwrap_or(values[at]));
                let owner = if write.values[OWNED].is_some() { write.owner } else { owner };
                (matches(write) && own >= token, (new, own, owner))
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Log {
    /// Each operation, with the times of its call and its reply.
    records: Vec<(u64, u64, Operation)>,
    /// The batches that nobody has seen yet, by the time of their call. `None` if one has failed.
    unseen: BTreeMap<u64, Option<Write>>,
    /// The values at each revision that a page or a watch has shown.
    states: BTreeMap<u64, Values>,
    guards: Vec<Guard>,
    violation: Option<String>,
}

impl Log {
    pub(super) fn check(&self) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)?;
        let mut actions = BTreeMap::new();
        for (process, &(call, reply, operation)) in self.records.iter().enumerate() {
            actions.insert(call, (process, Action::Call(operation)));
            actions.insert(reply, (process, Action::Response(operation)));
        }
        let history = || History::from_actions(actions.into_values().collect());
        if self.records.is_empty() || WGLChecker::<Model>::is_linearizable(history()) {
            return Ok(());
        }
        Err(format!("the history of the batches is not linearizable: {:?}", self.records))
    }
}

type Entries = BTreeMap<String, Versioned<u64>>;

fn values(entries: &Entries) -> Values {
    KEYS.map(|key| entries.get(key).map_or(0, |it| it.value))
}

/// The markers lie on both sides of the prefix.
fn marker(call: u64) -> String {
    format!("{}{call}", if call.is_multiple_of(2) { "k." } else { "k0" })
}

#[derive(Clone)]
pub(super) struct Client {
    node: Node,
    map: Map<String, u64>,
    seen: Shared,
    random: Rng,
    last_read: Entries,
    /// The last batch that has succeeded. The next one removes its marker.
    last_write: u64,
}

impl Client {
    pub(super) async fn open(node: Node, seen: Shared, random: Rng) -> Self {
        let map = node.map("batches").await.unwrap();
        Self { node, map, seen, random, last_read: BTreeMap::new(), last_write: 0 }
    }

    /// After a loss, the lease table may show an earlier holder. `keeps_leases` rules that out.
    pub(super) fn launch(mut self, cluster: &Cluster, lease: Safety, keeps_leases: bool) {
        let id = self.node.id();
        let random = self.random.fork();
        cluster.spawn(id, Self { random, ..self.clone() }.mirror());
        cluster.spawn(id, self.clone().follow(keeps_leases));
        let random = self.random.fork();
        cluster.spawn(id, Self { random, ..self.clone() }.compete(lease, keeps_leases));
        cluster.spawn(id, async move {
            loop {
                pause(&mut self.random, 400).await;
                self.step(None).await;
            }
        });
    }

    fn tick(&self) -> u64 {
        lock(&self.seen).tick()
    }

    fn require(&self, holds: bool, text: &str) {
        if !holds {
            lock(&self.seen).batches.violation.get_or_insert_with(|| text.to_owned());
        }
    }

    fn record(&self, call: u64, operation: Operation) {
        let reply = self.tick();
        lock(&self.seen).batches.records.push((call, reply, operation));
    }

    /// Records the batches whose markers are in this replica.
    fn find_markers(&self) {
        let mut unseen = std::mem::take(&mut lock(&self.seen).batches.unseen);
        unseen.retain(|call, write| {
            let is_applied = self.map.get_local(&marker(*call)).is_some();
            self.require(!is_applied || write.is_some(), "a batch has failed and was applied");
            if let Some(write) = write.filter(|_| is_applied) {
                self.record(*call, Operation::Applied(write));
            }
            !is_applied
        });
        lock(&self.seen).batches.unseen = unseen;
    }

    /// Reads or writes once. `leader` has the guard and its token.
    async fn step(&mut self, leader: Option<(&Guard, &Leader)>) {
        let call = self.tick();
        if self.random.u8(..3) > 0 {
            self.write(call, leader).await;
        } else if let Ok(entries) = self.read(call).await {
            let is_known = |key: &String| KEYS.contains(&key.as_str());
            self.require(entries.keys().all(is_known), "a read has a key without the prefix");
            self.last_read = entries;
            let valid = {
                let guards = &mut lock(&self.seen).batches.guards;
                guards.retain(Guard::is_valid);
                guards.last().map(|guard| guard.token)
            };
            self.record(call, Operation::Read(values(&self.last_read), valid));
        }
        self.find_markers();
    }

    async fn read(&self, call: u64) -> Result<Entries, Error> {
        if call.is_multiple_of(2) {
            return self.map.get_prefix(PREFIX).await;
        }
        let page = self.map.get_page(PREFIX, None, KEYS.len()).await?;
        self.require(page.next.is_none(), "the last page has a next one");
        self.compare(page.revision, &page.entries);
        Ok(page.entries)
    }

    fn compare(&self, revision: u64, entries: &Entries) {
        let other = lock(&self.seen).batches.states.insert(revision, values(entries));
        self.require(other.is_none_or(|it| it == values(entries)), "a revision has two states");
    }

    async fn write(&mut self, call: u64, leader: Option<(&Guard, &Leader)>) {
        let mut batch = Batch::new().put(marker(call), 0).remove(marker(self.last_write));
        let mut write = Write::default();
        if let Some((guard, leader)) = leader {
            (batch, write.token) = (batch.if_leading(guard), Some(leader.token()));
        }
        for (at, key) in KEYS.into_iter().enumerate() {
            if at != OWNED && self.random.u8(..5) == 0 {
                let read = self.last_read.get(key);
                batch = batch.if_revision(key.to_owned(), read.map(|it| it.revision));
                write.expected[at] = Some(read.map_or(0, |it| it.value));
            }
            (batch, write.values[at]) = match self.random.u8(..6) {
                0 => (batch.remove(key.to_owned()), Some(0)),
                1..=3 => (batch.put(key.to_owned(), call), Some(call)),
                _ => (batch, None),
            };
        }
        if let Some((_, leader)) = leader.filter(|_| self.random.bool()) {
            batch = batch.put_owned(KEYS[OWNED].to_owned(), call, leader);
            (write.values[OWNED], write.owner) = (Some(call), leader.token());
        }
        lock(&self.seen).batches.unseen.insert(call, Some(write));
        let mut result = None;
        if let Some(reply) = impatient(&mut self.random, self.map.try_write(batch)).await {
            if let Ok(Err(conflict)) = &reply {
                // Only the condition for this key counts.
                let at = KEYS.iter().position(|key| *key == conflict.key);
                write.expected =
                    std::array::from_fn(|it| write.expected[it].filter(|_| Some(it) == at));
            }
            result = Some(reply.and_then(|it| it.map_err(|_| Error::Conflict)));
        }
        self.find_markers();
        let is_unseen = lock(&self.seen).batches.unseen.contains_key(&call);
        match result {
            None | Some(Err(Error::OutcomeUnknown)) => {}
            Some(Ok(_)) => {
                self.require(!is_unseen, "a batch has succeeded without its marker");
                self.last_write = call;
            }
            Some(Err(why)) => {
                self.require(is_unseen, "a batch was applied and has failed");
                let has_ended = leader.is_some_and(|(_, leader)| !leader.is_valid());
                self.require(why != Error::Lost || has_ended, "a valid leader was refused");
                lock(&self.seen).batches.unseen.insert(call, None);
                if why == Error::Conflict {
                    self.record(call, Operation::Conflict(write));
                }
            }
        }
    }

    async fn compete(mut self, lease: Safety, keeps_leases: bool) {
        loop {
            pause(&mut self.random, 400).await;
            let call = self.tick();
            match impatient(&mut self.random, self.node.try_lead(LEASE, lease)).await {
                Some(Ok(Some(leader))) => {
                    let operation = history::Operation::Acquire(leader.token());
                    lock(&self.seen).completed(WRITER, call, operation);
                    self.lead(&leader).await;
                }
                Some(Ok(None)) => {
                    let holder = self.node.leases().table().read_local(|it| it.holder(LEASE));
                    self.require(holder.is_some(), "try_lead has not taken a free name");
                    if let Some(holder) = holder.filter(|_| keeps_leases) {
                        let operation = history::Operation::Taken(holder.token);
                        lock(&self.seen).completed(WRITER, call, operation);
                    }
                }
                None | Some(Err(_)) => {}
            }
        }
    }

    /// The writes are not cancelled at the end of the term, so that some arrive late.
    async fn lead(&mut self, leader: &Leader) {
        let (call, token) = (self.tick(), leader.token());
        let value = token.to_string();
        let (guard, _) = tokio::join!(self.map.guard(leader), leader.announce(&value));
        let Ok(guard) = guard else { return };
        lock(&self.seen).batches.guards.push(guard.clone());
        self.record(call, Operation::Applied(Write { token: Some(token), ..Write::default() }));
        for _ in 0..self.random.u8(..10) {
            if leader.is_valid() {
                let call = self.tick();
                lock(&self.seen).completed(WRITER, call, history::Operation::Act(token));
            }
            self.step(Some((&guard, leader))).await;
            pause(&mut self.random, 100).await;
        }
    }

    async fn follow(self, keeps_leases: bool) {
        let (mut leaders, mut last) = (self.node.leaders(LEASE), 0);
        while let Ok(leader) = leaders.next().await {
            let Some(leader) = leader else { continue };
            let is_own = leader.value.is_none_or(|it| it == leader.token.to_string());
            self.require(is_own, "a leader has the value of another one");
            self.require(leader.token >= last || !keeps_leases, "an earlier leader has returned");
            last = leader.token;
        }
    }

    /// Builds a copy from a watch, and compares it with the replica when the watch is silent. The
    /// watch is often replaced by one that resumes.
    async fn mirror(mut self) {
        let (mut watch, mut copy) = (self.map.watch_prefix(PREFIX), BTreeMap::new());
        loop {
            let mut change = timeout(Duration::ZERO, watch.next_batch()).await.ok();
            if change.is_none() {
                let local =
                    |key: &&str| Some(((*key).to_owned(), self.map.get_local(&(*key).into())?));
                let is_equal = copy == KEYS.iter().filter_map(local).collect::<BTreeMap<_, _>>();
                let may_differ = self.map.status().waiting.is_some();
                self.require(is_equal || may_differ, "a watch differs from its replica");
                change = Some(watch.next_batch().await);
            }
            let Some(Ok(changes)) = change else { return };
            let revision = changes[0].revision();
            for change in changes {
                match change {
                    Change::Reset { entries, .. } => copy = entries,
                    Change::Put { key, value, revision } => {
                        copy.insert(key, Versioned { value, revision });
                    }
                    Change::Removed { key, .. } => drop(copy.remove(&key)),
                }
            }
            self.compare(revision, &copy);
            if self.random.u8(..4) == 0 {
                pause(&mut self.random, 500).await;
                watch = self.map.watch_prefix(PREFIX).after(revision);
            }
        }
    }
}
