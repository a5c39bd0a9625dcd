//! The register: a few values with compare-and-swap that have one history, also across a loss of
//! power of all hosts. It serves the managers, and is no stable interface yet.
//!
//! A [`View`] is a hint, since it may be old. Only a successful [`Connection::swap`] permits an
//! action. `docs/development/register.md` has the rules.

mod convert;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

pub use bytes::Bytes;
use thiserror::Error;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::proto::register_request::What;
use crate::proto::{self, reply, request};
pub use crate::proto::{RegisterAnswer as Answer, RegisterPurpose as Purpose, RegisterWhy as Why};

/// Maximum length of a key, bytes.
pub const MAX_KEY: usize = 255;

/// Maximum length of a value, bytes.
pub const MAX_VALUE: usize = 4096;

/// Maximum size of all entries together, bytes.
pub const MAX_RECORD: usize = 256 << 10;

/// Identifies one write. Stamps never repeat, and rise within an era.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Stamp {
    /// Id of the era.
    pub era: u64,
    /// Term of the round.
    pub term: u64,
    /// Number of the write in its round.
    pub number: u64,
}

/// A text is no [`Stamp`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a stamp of the register")]
pub struct InvalidStamp;

/// A value, and the write that has set it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// A consent does not change it.
    pub stamp: Stamp,
    /// At most [`MAX_VALUE`] bytes.
    pub value: Bytes,
}

/// The time from one consent to the next.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Era {
    /// A random id.
    pub id: u64,
    /// Id of the first era, which identifies the cluster.
    pub origin: u64,
    /// The last eras that consents have replaced.
    pub ancestors: BTreeSet<u64>,
    /// Unix time of the consent to a loss; `None` for a founding.
    pub consented_at: Option<i64>,
    /// Nodes of the first era that still are the same copy.
    pub founders: BTreeSet<u32>,
    /// Unix time of the last swap, or of the beginning.
    pub changed_at: i64,
}

/// Whether swaps are possible on this node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Standing {
    /// This side has all that was committed.
    Current,
    /// Swaps fail.
    Waiting {
        /// The reason.
        why: Why,
        /// The nodes that the reason is about.
        needs: BTreeSet<u32>,
    },
}

/// The register as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Changes with each change, for [`Connection::next_register`].
    pub serial: u64,
    /// Whether swaps are possible.
    pub standing: Standing,
    /// `None` without a record.
    pub era: Option<Era>,
    /// The committed entries or, while waiting, those that a consent on this node would keep.
    pub entries: BTreeMap<String, Entry>,
    /// The nodes whose copies vote.
    pub voters: BTreeSet<u32>,
    /// The nodes that take part in the round.
    pub side: BTreeSet<u32>,
    /// The id of the copy on each of them. A wiped or restored host has another one.
    pub copies: BTreeMap<u32, u64>,
    /// Names the loss for [`Connection::accept_loss`]; 0 if no consent is possible.
    pub seen: u64,
    /// Sequence of the present ring.
    pub ring: u64,
    /// Nodes whose stop would let this side continue, each with the id of its watchdog.
    pub proofs: BTreeMap<u32, Option<u64>>,
    /// The present request to the witness.
    pub claim: Option<Claim>,
    /// Whether a list at the witness decides ties.
    pub has_list: bool,
    /// The last version of the configuration of this history, if another one has replaced it.
    pub replaced_version: Option<u64>,
    /// Whether the needed nodes have another history, also if the reason is a missing quorum.
    pub has_diverged: bool,
}

/// A request to the witness. `quorum::register::Claim::apply` decides it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claim {
    /// The operation.
    pub purpose: Purpose,
    /// Id of the era.
    pub era: u64,
    /// Id of the list.
    pub list: u64,
    /// Term of the round.
    pub term: u64,
    /// The id of the copy on each node.
    pub copies: BTreeMap<u32, u64>,
}

/// A fact that lets exactly half of the voters continue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// The host of a node was switched off or reset. Cutting off its storage is no proof.
    Stopped {
        /// Node id.
        node: u32,
        /// [`View::ring`] when the attempt began.
        ring: u64,
    },
    /// The watchdog of a node has expired.
    Expired {
        /// Node id.
        node: u32,
        /// The id that the node has passed to [`Connection::set_watchdog`].
        watchdog: u64,
    },
    /// The witness has decided.
    Witness {
        /// As in [`View::claim`].
        claim: Claim,
        /// The result.
        answer: Answer,
    },
}

/// Why a swap or a consent has not succeeded. Only after `Unknown` may it still take effect.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Failure {
    /// The key has this entry, and not the expected one.
    #[error("another change came first")]
    Conflict(Option<Entry>),
    /// This node is not current.
    #[error("the register is waiting")]
    Waiting,
    /// The key, the value or the record would exceed its limit.
    #[error(
        "the register takes {MAX_KEY} bytes for a key, {MAX_VALUE} for a value, and {MAX_RECORD} \
         in all"
    )]
    TooLarge,
    /// The loss is not the one that was shown, there is no quorum, or nothing waits.
    #[error("the cluster has changed since the loss was shown")]
    Changed,
    /// Wait until the node is current, and read.
    #[error("the members have changed before the result was known")]
    Unknown,
}

impl fmt::Display for Stamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:x}.{:x}.{:x}", self.era, self.term, self.number)
    }
}

impl FromStr for Stamp {
    type Err = InvalidStamp;

    fn from_str(text: &str) -> Result<Self, InvalidStamp> {
        let mut parts = text.splitn(3, '.').map(|part| u64::from_str_radix(part, 16).ok());
        let mut next = || parts.next().flatten().ok_or(InvalidStamp);
        Ok(Self { era: next()?, term: next()?, number: next()? })
    }
}

impl Era {
    /// Whether `era` is this one, or one that it has replaced.
    #[must_use]
    pub fn includes(&self, era: u64) -> bool {
        era == self.id || era == self.origin || self.ancestors.contains(&era)
    }
}

impl Default for Standing {
    fn default() -> Self {
        Self::Waiting { why: Why::Forming, needs: BTreeSet::new() }
    }
}

impl View {
    /// Whether swaps are possible.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.standing == Standing::Current
    }
}

impl Connection {
    /// Returns the view with the keys that begin with `prefix`. Without permission it has no
    /// entries.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn register(&mut self, prefix: &str) -> Result<View, Error> {
        self.read_register(prefix, None)
    }

    /// Like [`Connection::register`], as soon as the serial differs, or after two seconds.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn next_register(&mut self, prefix: &str, serial: u64) -> Result<View, Error> {
        self.read_register(prefix, Some(serial))
    }

    /// Sets or deletes a key if it has the expected stamp, or is absent as expected.
    ///
    /// # Errors
    /// As [`Connection::request`]. The swap may still take effect then.
    pub fn swap(
        &mut self,
        key: &str,
        expected: Option<Stamp>,
        value: Option<Bytes>,
    ) -> Result<Result<Stamp, Failure>, Error> {
        if key.len() > MAX_KEY || value.as_ref().is_some_and(|it| it.len() > MAX_VALUE) {
            return Ok(Err(Failure::TooLarge));
        }
        let (key, expected) = (key.to_owned(), expected.map(Into::into));
        self.change_register(What::Swap(proto::RegisterSwap { key, expected, value }))
    }

    /// Passes on evidence. The daemon ignores it if it is outdated.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn give_evidence(&mut self, evidence: Evidence) -> Result<(), Error> {
        self.request_done("give evidence", wrap(evidence.into()))
    }

    /// Names the armed watchdog of this host. Pass `None` before it is stopped: from then on this
    /// node does nothing that the expiry of the watchdog would have prevented.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn set_watchdog(&mut self, id: Option<u64>) -> Result<(), Error> {
        self.request_done("set watchdog", wrap(What::Watchdog(proto::RegisterWatchdog { id })))
    }

    /// Asks for the first record. It is made once all configured nodes are members, unless there is
    /// a trace of an earlier register.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn found_register(&mut self) -> Result<(), Error> {
        self.request_done("found register", wrap(What::Found(proto::RegisterFound {})))
    }

    /// Begins a new era with the side and the entries of the view that had this [`View::seen`].
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn accept_loss(&mut self, seen: u64) -> Result<Result<(), Failure>, Error> {
        Ok(self.change_register(What::Consent(proto::RegisterConsent { seen }))?.map(drop))
    }

    fn read_register(&mut self, prefix: &str, after: Option<u64>) -> Result<View, Error> {
        let prefix = self.welcome().permitted.then(|| prefix.to_owned());
        let answer = self.request(wrap(What::Read(proto::RegisterRead { prefix, after })))?;
        let reply::What::RegisterView(view) = answer else { return Err(wrong_reply("register")) };
        Ok((*view).into())
    }

    fn change_register(&mut self, what: What) -> Result<Result<Stamp, Failure>, Error> {
        let answer = self.request(wrap(what))?;
        let reply::What::RegisterOutcome(it) = answer else { return Err(wrong_reply("swap")) };
        Ok(convert::outcome(it))
    }
}

const fn wrap(what: What) -> request::What {
    request::What::Register(proto::RegisterRequest { what: Some(what) })
}
