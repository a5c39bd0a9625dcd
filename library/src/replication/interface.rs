//! The way into a replica, and the way out.
//!
//! The caller passes each event to [`Core::handle`], calls [`Core::flush`], and executes the
//! results of [`Core::poll`]. Only the requests of the application are methods, because they return
//! an id or a snapshot, and so is [`Core::write_witness`], which needs the lock of the session.

use std::time::Duration;

use bytes::Bytes;

use super::catch_up::Part;
use super::wire::{Ballot, Snapshot, Ticket};
use super::{
    Action, Core, FirstStart, Job, Limits, Product, Reading, Roster, State, Stored, Write,
};
use crate::{Error, Wait};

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
    /// The cluster lacks commands that this replica had stored before its start.
    Discarded,
}

impl<S: State> Core<S> {
    /// `stored` is `None` for a replica in memory. Blocks for a large state.
    pub(crate) fn open(setup: Setup, state: S, stored: Option<Stored>) -> Result<Self, Error> {
        let mut core = Self::new(setup.node, state, setup.seed, setup.limits);
        core.enable_direct();
        core.set_witness(setup.witness);
        core.bootstrap.listens_until = setup.listens_until;
        stored.map_or(Ok(()), |stored| core.load(stored))?;
        if setup.is_lease_table {
            core.tolerate_loss();
        } else {
            core.use_external_jobs();
            core.set_recorded(false);
        }
        Ok(core)
    }

    /// After an error, the replica ignores all events, and [`Core::flush`] returns that error.
    pub(crate) fn handle(&mut self, input: Input<'_>) {
        if self.failure.is_none() {
            self.failure = self.dispatch(input).err();
        }
    }

    fn dispatch(&mut self, input: Input<'_>) -> Result<(), Error> {
        match input {
            Input::Time(now, wall) => self.set_time(now, wall),
            Input::Roster(roster) => self.set_roster(roster),
            Input::Daemons(has_daemons) => self.set_daemons(has_daemons),
            Input::FirstStart(first_start) => self.set_first_start(first_start),
            Input::Recorded(is_recorded) => self.set_recorded(is_recorded),
            Input::Members(members) => self.set_members(members),
            Input::Left => self.disconnect(),
            Input::RingChange => self.on_ring_change(),
            Input::Message(from, message) => self.on_message(from, message)?,
            Input::Connected(node) => self.on_connected(node),
            Input::Frame(from, frame) => self.on_frame(from, frame)?,
            Input::Progress(node) => self.on_progress(node),
            Input::Disconnected(node) => self.on_disconnected(node),
            Input::Overflow(node) => self.on_overflow(node),
            Input::Deposited(message) => self.route(message),
            Input::Collected(part) => self.on_collected(part)?,
            Input::Written => self.disk.on_written(),
            Input::Idle => self.disk.store_commit(self.applied.index),
            Input::Shrunk => self.request_snapshot(),
            Input::Finished(product) => {
                let snapshot = self.on_job(product)?;
                self.outputs.extend(snapshot.map(|it| Output::Stage(Box::new(it))));
            }
            Input::Staged(snapshot) => self.disk.on_staged(snapshot),
            Input::Marker(id, hold_millis) => self.send_marker(id, hold_millis),
            Input::Witness(reading) => self.read_witness(reading),
            Input::Room(has_room) => self.set_room(has_room),
            Input::EndEpoch(ballot) => self.end_epoch(ballot),
            Input::Guests { need_snapshot, need_log } => {
                if !need_snapshot {
                    self.cancel_snapshot_for_guests();
                }
                self.pin_log(need_log);
            }
        }
        Ok(())
    }

    /// Returns the next output. A job and a write come first, because they take longest.
    pub(crate) fn poll(&mut self) -> Option<Output<S::Reply>> {
        let job = self.next_job().map(|job| Output::Job(Box::new(job)));
        job.or_else(|| self.next_write().map(|write| Output::Write(Box::new(write))))
            .or_else(|| self.next_output())
    }
}
