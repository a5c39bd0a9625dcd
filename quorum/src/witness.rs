//! Decides with a witness which side may continue alone, and remembers who has missed something.
//!
//! The witness is a register with compare-and-swap, as in Harp (Liskov et al., 1991) and Vertical
//! Paxos (Lamport, Malkhi and Zhou, 2009). It holds one [`Record`]. For each *topic*, such as the
//! vote or a replicated map, the record lists the *current copies*: those that have everything.
//! A copy is a node with the identity of its state, so a wiped or replaced host is another copy.
//!
//! A side that wants to continue makes a [`Claim`], which replaces the current copies by its own.
//! The claim is granted when that write has succeeded. No clock is part of these rules:
//!
//! 1. **Only a current copy may write.** Of two sides, one swap fails. That side reads again, and
//!    finds that it is not current. It stays so until a current copy lists it in a claim. Any node
//!    may [evict](Arbiter::evict) copies, because that makes none current.
//! 2. **Each claim writes a new generation**, also if the copies stay. So an earlier write that is
//!    still in transit fails, and cannot make a copy current that has missed something since.
//! 3. **A claim never replaces one with a higher term.** A node may learn late that its side has
//!    shrunk, and must not list the lost copies again. The only current copy of the anchor is
//!    exempt: it wrote that term itself, so it has lost the source of its terms.
//! 4. **A lost reply grants nothing.** The node reads and writes again.
//! 5. **A missing topic is created only with a [`Permit`].** A record that is older than one that
//!    this node has seen counts as missing.
//! 6. **A node whose disk is older than the record says becomes another copy.** Each write notes
//!    the generation that the writer has stored, so a restored backup lacks it.
//! 7. **A record without the [anchor](Arbiter::set_anchor) ends the permits of other topics.** It
//!    may be from a second store, and a write there would start a second record.
//! 8. **A node that can prove that the record has gone back replaces it**, if that record lists
//!    nodes of another side in its anchor. It writes its claim if that was granted, or else no
//!    topic at all.
//!
//! The witness must not return to an earlier record: a node that has not seen the later one cannot
//! detect that. It may be emptied, unless a creation from before the previous record is still in
//! transit.

mod list;
mod room;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use self::list::ListEntry;
pub use self::room::MAX_TOPICS_SIZE;
use crate::register::List;

/// The identity of the copy on each node, by node id.
pub type Copies = BTreeMap<u32, u64>;

/// The content of the witness.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Record {
    /// Rises with each write.
    pub generation: u64,
    /// A random number. Some stores compare a hash of the content, which must never repeat.
    pub nonce: u64,
    /// The last claim for each topic.
    pub topics: BTreeMap<String, Claim>,
    /// The memory that each node had stored when it last wrote.
    pub stored: BTreeMap<u32, Memory>,
    /// The list of the cluster's register.
    pub list: Option<List>,
    /// The id of the cluster, if it has one. The rule ignores it.
    pub cluster: Option<u128>,
    /// The public key with which the store signs its replies, if it does. The rule ignores it.
    pub server: Option<String>,
}

/// A request to make these copies the current ones.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Claim {
    /// A number that these copies share, such as that of their ring. It must rise whenever the side
    /// of a copy loses another copy.
    pub term: u64,
    /// Copies that have everything that the claiming copy has. That copy is one of them.
    pub copies: Copies,
}

/// The state of a node that must survive a restart.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Memory {
    /// A random number, drawn when the node had no memory. It changes after rule 6, so derive the
    /// identity of each copy from it.
    pub id: u64,
    /// The highest generation that the node has read or written.
    pub generation: u64,
}

/// The state of a claim.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Standing {
    /// The witness has not decided yet.
    Pending,
    /// No other side can win, until a claim with a higher term is made by one of these copies.
    Granted,
    /// This copy has missed something. These are the current ones.
    Outdated(Copies),
    /// This copy is current, but the record has a higher term.
    Superseded,
    /// The witness has no valid record of the topic.
    Missing,
}

/// Lets one claim write without being current.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Permit {
    /// The claim may create a missing topic. Its side must have proved without the witness that no
    /// other side continues, by an exchange that began after [`Arbiter::is_missing`] was true.
    Create,
    /// An operator has accepted the loss of all that other copies may have.
    AcceptLoss,
}

/// An access to the witness.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Request {
    /// Read the record, and call [`Arbiter::on_read`].
    Read,
    /// Write this record if the witness still holds what the last read returned, and call
    /// [`Arbiter::on_written`].
    Write(Record),
}

/// A claim of this node.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Entry {
    claim: Claim,
    standing: Standing,
    permit: Option<Permit>,
    /// The last read did not find the topic.
    is_missing: bool,
    /// The claim is part of the write in progress.
    is_sent: bool,
}

impl Entry {
    /// Why this claim of `node` must not replace `last`.
    fn refusal(&self, node: u32, last: Option<&Claim>, is_anchor: bool) -> Option<Standing> {
        match (last, self.permit) {
            (_, Some(Permit::AcceptLoss)) | (None, Some(Permit::Create)) => None,
            (None, None) => Some(Standing::Missing),
            (Some(last), _) if !is_current(node, &self.claim, last) => {
                Some(Standing::Outdated(last.copies.clone()))
            }
            (Some(last), _) if is_anchor && last.copies.len() == 1 => None,
            (Some(last), _) => (last.term > self.claim.term).then_some(Standing::Superseded),
        }
    }
}

/// Whether `last` lists the copy that `node` has in `claim`.
fn is_current(node: u32, claim: &Claim, last: &Claim) -> bool {
    claim.copies.get(&node).is_some_and(|id| last.copies.get(&node) == Some(id))
}

/// The write that replaces a record which has gone back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repair {
    Claim,
    Empty,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Access {
    Idle,
    Reading,
    Prepared(Record),
    Writing(Record),
}

/// The claims of one node. At most one request is in progress.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Arbiter {
    node: u32,
    memory: Memory,
    stored: Memory,
    entries: BTreeMap<String, Entry>,
    /// The topics of the last valid record that was read or written.
    topics: BTreeMap<String, Claim>,
    anchor: Option<&'static str>,
    access: Access,
    /// Something has happened since the last read began.
    must_read: bool,
    evicted: BTreeSet<u32>,
    /// Topics that the next write takes out.
    deleted: BTreeSet<String>,
    /// The list of the last valid record.
    list: Option<List>,
    list_entry: Option<ListEntry>,
}

impl Arbiter {
    /// Starts the node with this id, without claims. `memory` is from its disk.
    #[must_use]
    pub const fn new(node: u32, memory: Memory) -> Self {
        Self {
            node,
            memory,
            stored: memory,
            entries: BTreeMap::new(),
            topics: BTreeMap::new(),
            anchor: None,
            access: Access::Idle,
            must_read: true,
            evicted: BTreeSet::new(),
            deleted: BTreeSet::new(),
            list: None,
            list_entry: None,
        }
    }

    /// Names the only topic that may start a record. See rule 7.
    pub const fn set_anchor(&mut self, topic: &'static str) {
        self.anchor = Some(topic);
    }

    /// The anchor, if the last record that was read or written lacks it.
    #[must_use]
    pub fn missing_anchor(&self) -> Option<&'static str> {
        self.anchor.filter(|it| !self.topics.contains_key(*it))
    }

    /// Replaces the claim for a topic. A grant remains if the new claim only adds copies. Repeating
    /// a claim has no effect.
    pub fn claim(&mut self, topic: &str, claim: Claim) {
        let earlier = self.entries.get(topic);
        if earlier.is_some_and(|it| it.claim == claim) {
            return;
        }
        let remains = earlier.is_some_and(|it| {
            let mut copies = it.claim.copies.iter();
            it.standing == Standing::Granted
                && it.claim.term == claim.term
                && copies.all(|(node, id)| claim.copies.get(node) == Some(id))
        });
        let standing = if remains { Standing::Granted } else { Standing::Pending };
        let entry = Entry { claim, standing, permit: None, is_missing: false, is_sent: false };
        self.entries.insert(topic.into(), entry);
        self.deleted.remove(topic);
        self.must_read = true;
    }

    /// Ends the claim for a topic. The record keeps its copies.
    pub fn release(&mut self, topic: &str) {
        self.entries.remove(topic);
    }

    /// Sets or withdraws the permit of the present claim. It ends with the claim, or when it has
    /// been used. [`Permit::Create`] also ends when the topic is found.
    pub fn permit(&mut self, topic: &str, permit: Option<Permit>) {
        if let Some(entry) = self.entries.get_mut(topic) {
            entry.permit = permit;
            self.must_read |= permit.is_some();
        }
    }

    /// Takes the copies of these nodes out of the record, until the next call. The claims of this
    /// node are still written unchanged.
    pub fn evict(&mut self, nodes: BTreeSet<u32>) {
        self.must_read |= !nodes.is_subset(&self.evicted);
        self.evicted = nodes;
    }

    /// The nodes of the last call of [`Arbiter::evict`].
    #[must_use]
    pub const fn evicted(&self) -> &BTreeSet<u32> {
        &self.evicted
    }

    /// Returns whether the record has changed.
    fn remove_evicted(&self, record: &mut Record) -> bool {
        let mut has_changed = false;
        for (topic, claim) in &mut record.topics {
            if !self.entries.get(topic).is_some_and(|it| it.is_sent) {
                has_changed |= self.evicted.iter().any(|node| claim.copies.contains_key(node));
                claim.copies.retain(|node, _| !self.evicted.contains(node));
            }
        }
        has_changed
    }

    /// Reads the record, and writes all claims again that may be written.
    pub const fn probe(&mut self) {
        self.must_read = true;
    }

    /// Returns the next request, unless one is in progress.
    pub fn poll(&mut self) -> Option<Request> {
        match &self.access {
            Access::Idle if self.must_read => {
                (self.access, self.must_read) = (Access::Reading, false);
                Some(Request::Read)
            }
            Access::Prepared(record) => {
                let request = Request::Write(record.clone());
                self.access = Access::Writing(record.clone());
                Some(request)
            }
            Access::Idle | Access::Reading | Access::Writing(_) => None,
        }
    }

    /// Rule 8, for a record that is older than one that this node has seen.
    fn repair(&self, older: &Record) -> Option<Repair> {
        let (entry, last) = (self.entries.get(self.anchor?)?, older.topics.get(self.anchor?)?);
        if last.copies.keys().all(|node| entry.claim.copies.contains_key(node)) {
            None
        } else if entry.standing == Standing::Granted {
            Some(Repair::Claim)
        } else {
            // Without this note, it may be a new record that began at a lower generation.
            older.stored.get(&self.node).filter(|it| it.id == self.memory.id).map(|_| Repair::Empty)
        }
    }

    /// Whether a record differs from the last one in its anchor or its list.
    #[must_use]
    pub fn differs(&self, record: &Record) -> bool {
        self.anchor.is_some_and(|it| record.topics.get(it) != self.topics.get(it))
            || record.list != self.list
    }

    /// Handles an authentic record, or the reply that there is none. After rule 6, all claims have
    /// ended and [`Memory::id`] is `random`.
    pub fn on_read(&mut self, record: Option<Record>, random: u64) {
        self.access = Access::Idle;
        let seen = self.memory.generation;
        let repair =
            record.as_ref().filter(|it| it.generation < seen).and_then(|it| self.repair(it));
        let mut record = record.filter(|it| it.generation >= seen).unwrap_or_default();
        let noted = record.stored.get(&self.node);
        if noted.is_some_and(|it| it.id == self.memory.id && it.generation > seen) {
            self.memory.id = random;
            self.entries.clear();
        }
        self.memory.generation = seen.max(record.generation);
        self.topics.clone_from(&record.topics);
        let missing_anchor = self.missing_anchor();
        for (topic, entry) in &mut self.entries {
            let last = self.topics.get(topic);
            entry.is_missing = last.is_none();
            entry.permit.take_if(|it| *it == Permit::Create && last.is_some());
            entry.permit.take_if(|_| missing_anchor.is_some_and(|it| it != topic.as_str()));
            let is_anchor = self.anchor == Some(topic.as_str());
            let refusal = entry.refusal(self.node, last, is_anchor);
            let refusal = refusal.filter(|_| !is_anchor || repair != Some(Repair::Claim));
            entry.is_sent = refusal.is_none();
            match refusal {
                None => drop(record.topics.insert(topic.clone(), entry.claim.clone())),
                // Nobody else can win while the topic is missing.
                Some(Standing::Missing) if entry.standing == Standing::Granted => {}
                // This read may be older than the claim. Another one follows.
                Some(_) if self.must_read && entry.standing == Standing::Pending => {}
                Some(refusal) => entry.standing = refusal,
            }
        }
        let changes = [
            self.remove_evicted(&mut record),
            self.apply_list(&mut record),
            self.make_room(&mut record),
            repair.is_some(),
        ];
        if changes.contains(&true) || self.entries.values().any(|it| it.is_sent) {
            record.generation = self.memory.generation.saturating_add(1);
            record.nonce = random;
            record.stored.insert(self.node, self.stored);
            self.access = Access::Prepared(record);
        }
    }

    /// Handles the reply that the write has succeeded.
    pub fn on_written(&mut self) {
        let Access::Writing(record) = core::mem::replace(&mut self.access, Access::Idle) else {
            return;
        };
        self.memory.generation = record.generation;
        self.topics = record.topics;
        self.deleted.retain(|it| self.topics.contains_key(it));
        self.on_list_written(record.list);
        for entry in self.entries.values_mut().filter(|it| it.is_sent) {
            (entry.standing, entry.permit, entry.is_missing) = (Standing::Granted, None, false);
        }
    }

    /// Handles every other end of a request: a conflict, an error, no reply, or a record that is
    /// not authentic. The next request is a read.
    pub fn on_failure(&mut self) {
        (self.access, self.must_read) = (Access::Idle, true);
    }

    /// The memory that should be on the disk. No grant needs to wait for it.
    #[must_use]
    pub const fn memory(&self) -> Memory {
        self.memory
    }

    /// Notes that this memory is on the disk.
    pub const fn on_stored(&mut self, memory: Memory) {
        self.stored = memory;
    }

    /// The claims of this node, by topic.
    pub fn claims(&self) -> impl Iterator<Item = (&str, &Claim, &Standing)> {
        self.entries.iter().map(|(topic, it)| (topic.as_str(), &it.claim, &it.standing))
    }

    /// The standing of this claim; `None` if it is not the present one for the topic.
    #[must_use]
    pub fn standing(&self, topic: &str, claim: &Claim) -> Option<&Standing> {
        self.entries.get(topic).filter(|it| it.claim == *claim).map(|it| &it.standing)
    }

    /// Whether a read has found that the topic of a claim is missing. A grant outlasts that.
    #[must_use]
    pub fn is_missing(&self, topic: &str) -> bool {
        self.entries.get(topic).is_some_and(|it| it.is_missing)
    }

    /// The topics of the last record that was read or written. They prove nothing about the
    /// present.
    #[must_use]
    pub const fn topics(&self) -> &BTreeMap<String, Claim> {
        &self.topics
    }
}

#[cfg(test)]
mod anchor_tests;
#[cfg(test)]
mod search;
#[cfg(test)]
mod tests;
