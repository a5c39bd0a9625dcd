//! The way into a replica, and the way out.
//!
//! The caller passes each event to [`Core::handle`], calls [`Core::flush`], and executes the
//! results of [`Core::poll`]. Only the requests of the application are methods, because they return
//! an id or a snapshot, and so is [`Core::write_witness`], which needs the lock of the session.
//! All other methods change nothing.

use std::time::Duration;

use bytes::Bytes;
use witness::rule::Arbiter;

use super::donor::Part;
use super::wire::{Ballot, Entry, Position, Snapshot, Ticket};
use super::{
    Action, Applier, Calls, Checked, Comparison, Consensus, Core, Direct, Donor, Download,
    FirstStart, Job, Limits, Outputs, Product, Progress, Reading, Roster, Share, State, Stored,
    Turns, Watchdog, Witnessed, Write, feed,
};
use crate::{Error, Risk, Wait};

/// The settings of a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    pub(crate) node: u32,
    /// No two replicas may have the same one.
    pub(crate) seed: u64,
    pub(crate) limits: Limits,
    /// The lease table runs its jobs at once, and in memory it continues after a loss.
    pub(crate) is_lease_table: bool,
    /// Identifies the witness; 0 without one.
    pub(crate) witness: u64,
    /// Before this time, the requests of an empty replica do not count their timeout.
    pub(crate) listens_until: Duration,
}

#[derive(Debug)]
pub(crate) enum Input<'a> {
    /// Monotonic time and Unix time.
    Time(Duration, Duration),

    Roster(Roster),
    /// Whether the configuration in use is that of daemons.
    Daemons(bool),
    /// Allows a first start, or forbids it.
    FirstStart(Option<FirstStart>),
    /// Whether the lease table has the record of this group.
    Recorded(bool),

    /// The nodes with a replica in the group, ascending.
    Members(Vec<u32>),
    /// This replica is no longer in the group.
    Left,
    /// The ring has changed, or a message was delivered in a transitional configuration.
    RingChange,
    /// A message of this node that was delivered in a regular configuration.
    Message(u32, Bytes),

    Connected(u32),
    Frame(u32, Bytes),
    /// A part of a frame has arrived.
    Progress(u32),
    Disconnected(u32),
    /// The queue of the connection is full.
    Overflow(u32),

    /// The announcement of an [`Output::Deposit`], or else its content.
    Deposited(Bytes),
    /// The result of an [`Output::Collect`]; `None` if it has failed.
    Collected(Option<Bytes>),
    Written,
    /// No write has begun for some time, so the commit index needs its own.
    Idle,
    /// The state is much smaller than its snapshot, so the next one is due.
    Shrunk,
    Finished(Product),
    Staged(Snapshot),
    /// Appends the marker of a backup, with its id and its pause in milliseconds.
    Marker(u64, u32),

    Witness(Reading<'a>),
    /// Whether this replica may add its topic to the record of the witness.
    Room(bool),

    /// A guest needs the end of this epoch.
    EndEpoch(Ballot),
    /// What the guests that are catching up need.
    Guests {
        need_snapshot: bool,
        need_log: bool,
    },
}

#[derive(Clone, Debug)]
pub(crate) enum Output<R> {
    /// Multicast this message to the group, with agreed delivery.
    Send(Bytes),
    Direct(Action),
    /// Deposit this part, and pass [`Input::Deposited`].
    Deposit(Part),
    /// Fetch a part from this node in place of any earlier one, and pass [`Input::Collected`].
    Collect(u32, Ticket),
    /// Store these changes, and pass [`Input::Written`].
    Write(Box<Write>),
    /// Set these commands aside before the next write erases them. The cluster lacks them.
    Discard(Vec<Bytes>),
    /// Run this job, and pass [`Input::Finished`].
    Job(Box<Job>),
    /// Write this snapshot ahead, and pass [`Input::Staged`].
    Stage(Box<Snapshot>),
    /// The request with this id has ended.
    Done(u64, Outcome<R>),
    Notice(Notice),
}

#[derive(Clone, Debug)]
pub(crate) enum Outcome<R> {
    /// The reply to a command, or `None` for a read barrier.
    Applied(Option<R>),
    /// The request has no effect, now or later.
    Refused(Wait),
    Unknown,
}

/// An event for the log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice {
    /// Another node belongs to a cluster that was recovered from this one.
    Replaced,
    /// A history has begun without a state.
    BeganEmpty,
    /// This node has seen an acknowledgement of entries that the disk of this replica lacks.
    Forgotten(u32),
}

impl<S: State> Core<S> {
    /// `stored` is `None` for a replica in memory. Blocks for a large state.
    pub(crate) fn open(setup: Setup, state: S, stored: Option<Stored>) -> Result<Self, Error> {
        let mut core = Self::new(setup, state);
        core.direct.enable();
        stored.map_or(Ok(()), |stored| core.load(stored))?;
        if !setup.is_lease_table {
            core.applier.use_external_jobs(core.consensus.log());
            core.consensus.set_recorded(false);
        }
        Ok(core)
    }

    /// An empty replica on the ring, whose jobs run at once.
    pub(super) fn new(setup: Setup, state: S) -> Self {
        let (consensus, limits) = (Consensus::new(setup), setup.limits);
        Self {
            limits,
            outputs: Outputs::new(),
            failure: None,
            direct: Direct::default(),
            witness: Witnessed::default(),
            applier: Applier::new(state),
            calls: Calls::new(consensus.store().session()),
            download: Download::new(limits.chunk),
            donor: Donor::new(limits.chunk),
            share: Share::default(),
            turns: Turns::default(),
            watchdog: Watchdog::default(),
            comparison: Comparison::default(),
            checked: Checked::default(),
            consensus,
        }
    }

    /// After an error, the replica ignores all events, and [`Core::flush`] returns that error.
    pub(crate) fn handle(&mut self, input: Input<'_>) {
        if self.failure.is_none() {
            self.failure = self.dispatch(input).err();
        }
    }

    /// Handles timeouts, and sends the messages that the events since the last call require.
    /// A request that `is_cancelled` is refused instead of being sent.
    pub(crate) fn flush(&mut self, is_cancelled: impl Fn(u64) -> bool) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)?;
        // This resets the budget for applying entries, so it is not part of a step.
        self.resume()?;
        self.step(&is_cancelled)?;
        while self.deliver_ordered()? {
            self.step(&is_cancelled)?;
        }
        self.checked.check(&self.consensus, self.applied());
        Ok(())
    }

    /// Returns the next output. A job and a write come first, because they take longest.
    pub(crate) fn poll(&mut self) -> Option<Output<S::Reply>> {
        let job = self.applier.next_job(self.consensus.now()).map(|it| Output::Job(Box::new(it)));
        job.or_else(|| self.consensus.store_mut().take_discarded().map(Output::Discard))
            .or_else(|| self.next_write().map(|write| Output::Write(Box::new(write))))
            .or_else(|| self.outputs.pop_front())
            .or_else(|| self.consensus.store_mut().next_notice().map(Output::Notice))
    }

    /// Submits a command, or an entry without one. One [`Output::Done`] has the returned id.
    pub(crate) fn submit(&mut self, command: Option<Bytes>) -> u64 {
        self.calls.submit(&self.consensus, command)
    }

    /// Submits the command of a guest. It enters the log in this epoch or never, because the guest
    /// may have continued with another voter by the next one.
    pub(crate) fn submit_in(&mut self, epoch: Ballot, command: Bytes) -> u64 {
        self.calls.submit_in(&self.consensus, epoch, command)
    }

    /// Begins a linearizable read. One [`Output::Done`] has the returned id.
    pub(crate) fn read(&mut self) -> u64 {
        self.calls.read(&self.consensus)
    }

    /// Returns an encoded snapshot and its position, or `None` if the caller must ask again later.
    pub(crate) fn snapshot_for_guests(&mut self) -> Result<Option<(Position, Bytes)>, Error> {
        if self.share.request(self.consensus.now()) {
            self.start_share(!self.applier.has_external_jobs())?;
        }
        Ok(self.share.take().filter(|(position, _)| self.can_continue(*position)))
    }

    /// Updates the claim. Call it after [`Core::flush`], and before its messages are sent.
    pub(crate) fn write_witness(&mut self, topic: &str, arbiter: &mut Arbiter) {
        self.witness.write(&self.consensus, topic, arbiter);
    }

    /// Whether [`Core::write_witness`] has work.
    pub(crate) fn has_new_claim(&self) -> bool {
        self.witness.has_new_claim(&self.consensus)
    }

    /// The seats, and the conditions for a first start.
    pub(crate) const fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    /// Changes with the replicated state.
    pub(crate) const fn applied(&self) -> Position {
        self.applier.applied()
    }

    /// Why this replica is not ready; `None` if it is up to date and has the vote of its node.
    pub(crate) fn wait(&self) -> Option<Wait> {
        self.direct.wait(&self.consensus, self.obstacle_to_readiness())
    }

    /// Why one more failure could stop this replica, apart from a witness that fails.
    pub(crate) fn risk(&self) -> Option<Risk> {
        self.witness.risk(&self.consensus)
    }

    /// The time of the next [`Core::flush`], if the regular tick is not enough.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.direct.deadline(&self.consensus, self.calls.deadline())
    }

    /// The node that orders the messages of this replica; `None` if the ring does.
    pub(crate) const fn sequencer(&self) -> Option<u32> {
        self.direct.sequencer()
    }

    /// Whether a job has the state.
    pub(crate) const fn is_busy(&self) -> bool {
        self.applier.is_busy()
    }

    /// Whether the next flush would apply entries.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.is_busy() && self.applied().index < self.consensus.commit()
    }

    /// Whether entries wait for a majority that is in the group, and does not acknowledge them.
    pub(crate) fn is_stalled(&self) -> bool {
        self.consensus.followed().is_some_and(|epoch| self.watchdog.is_stalled(epoch))
    }

    /// Nodes whose replicas are in the group and do not respond.
    pub(crate) fn unresponsive(&self) -> &[u32] {
        self.watchdog.unresponsive()
    }

    /// Nodes whose replicas had another state at the last comparison.
    pub(crate) fn differing(&self) -> &[u32] {
        self.comparison.differing()
    }

    pub(crate) fn progress(&self) -> Progress {
        Progress::of(&self.consensus, self.applied().index)
    }

    /// Whether the log has all entries after a position. An empty guest starts with a snapshot.
    pub(crate) fn can_continue(&self, position: Position) -> bool {
        position.index > 0 && self.consensus.log().contains(position)
    }

    /// Size of the entries or the chunk in one update for a guest, bytes.
    pub(crate) const fn part_size(&self) -> usize {
        self.limits.chunk
    }

    /// The next applied entries for a guest, as in [`feed::entries`].
    pub(crate) fn feed(&self, cursor: &mut Position, rename: impl Fn(u64) -> u64) -> Vec<Entry> {
        feed::entries(
            self.consensus.store(),
            cursor,
            self.applied().index,
            self.part_size(),
            rename,
        )
    }
}
