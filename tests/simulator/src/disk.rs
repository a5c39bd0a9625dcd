//! Disk of a simulated machine: the ring sequence, the last quorum and the configuration files,
//! with slow, stuck, full and lossy disks.
//!
//! A confirmed write survives a crash, except on a lossy disk. A write in progress may or may not
//! have happened, and a new configuration file may be incomplete.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use confdb::replica::{Digest, Edition};
use quorum::Stored;
use totem::RingSeq;

use crate::rng::Rng;

/// Text of a configuration file.
pub type Text = Arc<[u8]>;

/// State of a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DiskState {
    /// Writes take the time in the plan.
    #[default]
    Good,
    /// Each write takes this much longer.
    Slow(Duration),
    /// No write finishes.
    Stuck,
    /// Every write fails.
    Full,
    /// After a crash, the file with the ring sequence is empty.
    Lossy,
}

impl DiskState {
    /// Additional time of a write; `None` if the write waits until the disk is repaired.
    #[must_use]
    pub const fn delay(self) -> Option<Duration> {
        match self {
            Self::Good | Self::Lossy => Some(Duration::ZERO),
            Self::Slow(span) => Some(span),
            Self::Stuck | Self::Full => None,
        }
    }
}

/// A write of a configuration file in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Write {
    /// Write a new file next to the active one.
    Stage(u64, Text),
    /// Rename the new file over the active one.
    Activate(u64, Text),
}

#[derive(Clone, Debug)]
pub struct Disk {
    pub health: DiskState,
    seq: Option<RingSeq>,
    last_quorum: Stored,
    /// A record that is being written.
    recording: Option<Stored>,
    conf: Text,
    beside: BTreeMap<u64, Text>,
    storing: VecDeque<(u64, RingSeq)>,
    writing: VecDeque<(u64, Write)>,
    tickets: u64,
}

impl Disk {
    /// A disk with only this configuration file.
    #[must_use]
    pub const fn new(conf: Text) -> Self {
        Self {
            health: DiskState::Good,
            seq: Some(RingSeq::new(0)),
            last_quorum: Stored::Absent,
            recording: None,
            conf,
            beside: BTreeMap::new(),
            storing: VecDeque::new(),
            writing: VecDeque::new(),
            tickets: 0,
        }
    }

    /// Whether a node may have to wait for this disk.
    #[must_use]
    pub fn may_block(&self) -> bool {
        self.health.delay() != Some(Duration::ZERO)
    }

    /// The ring sequence that would survive a crash; `None` if its file is empty.
    #[must_use]
    pub const fn seq(&self) -> Option<RingSeq> {
        self.seq
    }

    /// Ticket of the newest pending write of a ring sequence. Its completion includes all earlier
    /// ones.
    #[must_use]
    pub fn last_store(&self) -> Option<u64> {
        self.storing.back().map(|(ticket, _)| *ticket)
    }

    /// The record of the last quorum that would survive a crash.
    #[must_use]
    pub const fn last_quorum(&self) -> &Stored {
        &self.last_quorum
    }

    /// Begins to write a record of the last quorum, instead of one that is still pending.
    pub fn record(&mut self, stored: Stored) {
        self.recording = Some(stored);
    }

    /// Completes the write of a record.
    pub fn recorded(&mut self) {
        if let Some(stored) = self.recording.take() {
            self.last_quorum = stored;
        }
    }

    /// The configuration file that the next start reads.
    #[must_use]
    pub const fn conf(&self) -> &Text {
        &self.conf
    }

    /// Replaces the configuration file, as an administrator does while the daemon is down.
    pub fn set_conf(&mut self, text: Text) {
        self.conf = text;
    }

    /// Newer complete files next to the active one, in ascending order. The node had accepted them,
    /// and the cluster may or may not have committed them.
    #[must_use]
    pub fn accepted(&self, running: u64) -> Vec<Edition> {
        let whole = |(version, text): (&u64, &Text)| {
            let read = confdb::load::configuration("beside", text).ok()?;
            let version = *version;
            (u64::from(read.cluster.config_version) == version && version > running)
                .then(|| Edition { version, digest: Digest::of(text) })
        };
        self.beside.iter().filter_map(whole).collect()
    }

    /// Begins to write a ring sequence and returns a ticket.
    pub fn store(&mut self, seq: RingSeq) -> u64 {
        self.tickets += 1;
        self.storing.push_back((self.tickets, seq));
        self.tickets
    }

    /// Begins to write a new file next to the active one and returns a ticket.
    pub fn stage(&mut self, version: u64, text: Text, rng: &mut Rng) -> u64 {
        let part = rng.size(0, text.len() - 1);
        self.beside.insert(version, Arc::from(&text[..part]));
        self.begin(Write::Stage(version, text))
    }

    /// Begins to rename a new file over the active one and returns a ticket.
    pub fn activate(&mut self, version: u64, text: Text) -> u64 {
        self.begin(Write::Activate(version, text))
    }

    /// Removes a file next to the active one.
    pub fn unstage(&mut self, version: u64) {
        self.beside.remove(&version);
        self.writing.retain(|(_, write)| !matches!(write, Write::Stage(v, _) if *v == version));
    }

    /// Completes the write of a ring sequence and all earlier ones. Returns the stored value,
    /// unless a later write has already completed this one.
    pub fn stored(&mut self, ticket: u64) -> Option<RingSeq> {
        let mut stored = None;
        while self.storing.front().is_some_and(|&(first, _)| first <= ticket) {
            stored = self.storing.pop_front().map(|(_, seq)| seq);
        }
        self.seq = stored.or(self.seq);
        stored
    }

    /// Completes the write of a configuration file and all earlier ones.
    pub fn written(&mut self, ticket: u64) {
        while self.writing.front().is_some_and(|&(first, _)| first <= ticket) {
            if let Some((_, write)) = self.writing.pop_front() {
                self.apply(write);
            }
        }
    }

    /// The machine crashes. `written` decides whether pending writes happened.
    pub fn crash(&mut self, written: bool) {
        let (storing, writing) =
            (core::mem::take(&mut self.storing), core::mem::take(&mut self.writing));
        if written && self.health != DiskState::Full {
            self.seq = storing.back().map_or(self.seq, |(_, seq)| Some(*seq));
            writing.into_iter().for_each(|(_, write)| self.apply(write));
            self.recorded();
        }
        self.recording = None;
        if self.health == DiskState::Lossy {
            self.seq = None;
        }
    }

    fn begin(&mut self, write: Write) -> u64 {
        self.tickets += 1;
        self.writing.push_back((self.tickets, write));
        self.tickets
    }

    fn apply(&mut self, write: Write) {
        match write {
            Write::Stage(version, text) => drop(self.beside.insert(version, text)),
            Write::Activate(version, text) => {
                // The rename replaces the active file with any file of that name.
                self.conf = self.beside.remove(&version).unwrap_or(text);
                self.beside.retain(|beside, _| *beside > version);
            }
        }
    }
}
