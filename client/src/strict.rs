//! Replicated state machines on top of a process group: virtual synchrony with quorum and state
//! transfer.
//!
//! All replicas receive the same views and messages, and only in the quorate partition. A joining
//! member gets a snapshot of the state first, so that replicas never diverge. Messages are
//! delivered only when every member has acknowledged them, and never between two views. A member
//! that was separated from the quorate partition rejoins like a new one.
//!
//! The implementation uses an ordinary group (see [`crate::groups`]). When its members change,
//! every member sends a *flush*: whether its node is quorate, and the id of its state. With the
//! last flush of a view, delivered safe and in total order, all members make the same decision. If
//! all of them are quorate, the view is installed and the highest state continues. Late messages of
//! the previous view are delivered to the members that have this state, and the first of these
//! sends a snapshot to the others. Messages are sent with the safe guarantee and carry the id of
//! their view. A member whose node is on the ring, but not admitted to the quorate cluster, stays
//! out of the group.
//!
//! # Members that hang
//!
//! After the flush timeout ([`Options::flush_timeout`]) the view is installed without the members
//! that have not answered. [`Strict::waiting_for`] names them in the meantime, and
//! [`Strict::left_out`] afterwards. Later views do not wait for them. When such a member resumes,
//! it gets [`Event::Suspended`] and rejoins. Messages that it sends before that are dropped.
//!
//! The wait does not end in three cases, because the replicas could diverge or lose their state:
//!
//! - A member has not announced that it supports the timeout. It could install another view.
//! - The hanging member was in no view with the others since it joined, or since its node returned.
//!   Its state may be the newest.
//! - No other member has a state.
//!
//! # Histories
//!
//! If no member of a quorate view has a state, a new *history* begins with the initial state of the
//! first member, although a replica outside of the partition may still have the old one. When they
//! meet, a history without messages gives way. If both have messages, the newer one continues, but
//! does not replace the other: that replica stays suspended with [`Strict::has_conflict`], until
//! the application has saved what it needs and calls [`Strict::discard_state`].
//!
//! # Limits
//!
//! Within one history, the state that was installed on the newest ring continues. The other state
//! is replaced without a conflict, which can lose delivered messages in two cases:
//!
//! - Two partitions are quorate one after the other, and no member of the group moves from the
//!   first to the second. Run a member on every node that has a vote.
//! - Quorum moves to another partition without a new ring, by a quorum device or by a change of the
//!   votes. The partition that was quorate first may then win, even without messages of its own.
//!
//! A member gives up its own state when it starts to wait for a snapshot. If all members with the
//! chosen state are lost before that arrives, a new history begins with what the first member has
//! applied. It can lack messages that others have delivered. A loss of quorum restarts the wait.
//!
//! In two-node mode, both partitions are quorate. Each delivers its own last messages directly
//! before the view that separates them, so a delivery does not prove that the peer has the message.

#[doc(hidden)]
pub mod core;
#[doc(hidden)]
pub mod fuzz;
mod losses;
mod message;

use std::collections::VecDeque;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

use bytes::Bytes;

use self::core::{Action, Core, Input};
use crate::cman::NodeState;
use crate::connection::Connection;
use crate::error::Error;
use crate::evs::Guarantee;
use crate::groups::{Assembly, MAX_MESSAGE_SIZE, MAX_PART_SIZE, Member};
use crate::proto::{Reason, notice};

/// Delay before a fragmented snapshot without room is sent again.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Default of [`Options::flush_timeout`].
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// Behaviour of a member when replicas hang or lose their state. All members of a group should use
/// the same options.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    flush_timeout: Option<Duration>,
    protects_history: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { flush_timeout: Some(FLUSH_TIMEOUT), protects_history: true }
    }
}

impl Options {
    /// Sets how long a new view waits for a member, by default 10 s. `None` waits forever.
    #[must_use]
    pub const fn flush_timeout(self, timeout: Option<Duration>) -> Self {
        Self { flush_timeout: timeout, ..self }
    }

    /// Lets a newer history replace the state without [`Strict::discard_state`]. This suits a state
    /// that the members rebuild from their surroundings, such as a list of running services.
    #[must_use]
    pub const fn accept_new_histories(self) -> Self {
        Self { protects_history: false, ..self }
    }

    const fn uses_extensions(self) -> bool {
        self.protects_history || self.flush_timeout.is_some()
    }
}

/// An event for a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// The members changed. Messages may be sent now; joining members can send once they have the
    /// state.
    View(StrictView),
    /// A message, delivered to every member of this view.
    Message(Member, Bytes),
    /// Another member needs the state. Reply with [`Strict::give`] before the next call of
    /// [`Strict::event`].
    Wanted,
    /// The state to continue with, which replaces the present one.
    State(Bytes),
    /// This member has no view any more: its node is not quorate, it missed the flush timeout, or
    /// it has a conflict ([`Strict::has_conflict`]). Views and messages follow when that has ended.
    Suspended,
}

/// The members of a quorate view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StrictView {
    /// All members, ascending.
    pub members: Vec<Member>,
    /// Members that must get the state first.
    pub newcomers: Vec<Member>,
}

/// A member of a group of replicated state machines.
#[derive(Debug)]
pub struct Strict {
    connection: Connection,
    assembly: Assembly,
    core: Core,
    pub(crate) events: VecDeque<Event>,
    /// A snapshot that could not be sent yet.
    pending_snapshot: Option<Bytes>,
    /// Name of the group and process id, for joining again.
    membership: (Bytes, u32),
}

impl Strict {
    /// Joins a group as process `pid`. All its members must use this mode, and the connection must
    /// not be in a group.
    ///
    /// # Errors
    /// As [`Connection::join_group`].
    pub fn join(connection: Connection, group: &[u8], pid: u32) -> Result<Self, Error> {
        Self::join_with(connection, group, pid, Options::default())
    }

    /// Whether the last event has others that belong to it. A view follows its late messages this
    /// way.
    #[must_use]
    pub fn has_queued_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Like [`Strict::join`], with other options than the defaults.
    ///
    /// # Errors
    /// As [`Connection::join_group`].
    pub fn join_with(
        mut connection: Connection,
        group: &[u8],
        pid: u32,
        options: Options,
    ) -> Result<Self, Error> {
        // Subscribe before the query, so that no change between the two is missed.
        connection.watch(true)?;
        let status = connection.status()?;
        let me = Member { node: status.me.id, pid };
        connection.watch_ring(true)?;
        connection.join_group(group, pid, false)?;
        Ok(Self {
            connection,
            assembly: Assembly::default(),
            core: Core::new(me, status.quorum.quorate, options),
            events: VecDeque::new(),
            pending_snapshot: None,
            membership: (Bytes::copy_from_slice(group), pid),
        })
    }

    /// Waits for the next event, until `deadline` (`None`: forever); `Ok(None)` after the deadline.
    ///
    /// # Errors
    /// The connection ended, or a member does not use this mode. A joining member is refused with
    /// [`Reason::TooLarge`] if the snapshot exceeds [`MAX_MESSAGE_SIZE`].
    pub fn event(&mut self, deadline: Option<Instant>) -> Result<Option<Event>, Error> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(Some(event));
            }
            self.send_pending_snapshot()?;
            let retry_at = self.retry_interval().map(|interval| Instant::now() + interval);
            let until = [deadline, retry_at].into_iter().flatten().min();
            let Some(notice) = self.connection.notice(until)? else {
                let actions = self.core.on_idle(Instant::now());
                self.execute(actions)?;
                if until == deadline {
                    return Ok(None);
                }
                continue;
            };
            let input = if let notice::What::Quorum(verdict) = notice {
                Some(Input::Quorum(verdict.quorate))
            } else {
                self.assembly.take(notice)?.map(Input::Group)
            };
            if let Some(input) = input {
                let actions = self.core.on_input(Instant::now(), input)?;
                self.execute(actions)?;
                self.step_aside_unless_admitted()?;
            }
        }
    }

    fn step_aside_unless_admitted(&mut self) -> Result<(), Error> {
        if !self.core.delays_quorate_members() {
            return Ok(());
        }
        let state = self.connection.status()?.me.state;
        if matches!(state, NodeState::Joining | NodeState::Disallowed) {
            let actions = self.core.step_aside();
            self.execute(actions)?;
        }
        Ok(())
    }

    fn execute(&mut self, actions: Vec<Action>) -> Result<(), Error> {
        for action in actions {
            match action {
                Action::Emit(event) => self.events.push_back(event),
                Action::Send(bytes) => self.connection.group_post(Guarantee::Safe, &bytes)?,
                Action::Leave => self.connection.leave_group()?,
                Action::Join => {
                    let (group, pid) = &self.membership;
                    self.connection.join_group(group, *pid, false)?;
                }
                Action::TooLarge(size) => {
                    let text = format!(
                        "cannot join: the state has {size} bytes, at most {MAX_MESSAGE_SIZE} can \
                         be transferred"
                    );
                    return Err(Error::Refused { reason: Reason::TooLarge, text });
                }
            }
        }
        Ok(())
    }

    /// Members that the next view waits for, ascending. Empty unless a flush is in progress.
    #[must_use]
    pub fn waiting_for(&self) -> Vec<Member> {
        self.core.unflushed()
    }

    /// Members that the views leave out, because they have missed the flush timeout; ascending.
    #[must_use]
    pub fn left_out(&self) -> Vec<Member> {
        self.core.hung()
    }

    /// Whether this member is suspended only because it has missed the flush timeout. It rejoins by
    /// itself, and gets another [`Event::Suspended`] if its node is not quorate then.
    #[must_use]
    pub const fn is_left_out(&self) -> bool {
        self.core.is_left_out()
    }

    /// Whether the group continues another history than this member's. The member keeps its state,
    /// and takes no part until [`Strict::discard_state`].
    #[must_use]
    pub const fn has_conflict(&self) -> bool {
        self.core.has_conflict()
    }

    /// Consents to the loss of this member's state after a conflict; [`Event::State`] follows. A
    /// member that [was left out](Strict::is_left_out) may call this too, and reset its state to
    /// the initial one, so that its outdated state never continues. Does nothing otherwise.
    ///
    /// # Errors
    /// As [`Connection::leave_group`].
    pub fn discard_state(&mut self) -> Result<(), Error> {
        let actions = self.core.discard_state();
        self.execute(actions)
    }

    fn why_closed(&self) -> String {
        let name = |it: &Member| format!("process {} on node {}", it.pid, it.node);
        let missing: Vec<String> = self.waiting_for().iter().map(name).collect();
        if self.has_conflict() {
            "the group has begun a new history: this member keeps its state until it is discarded"
                .to_owned()
        } else if missing.is_empty() {
            "no view is in force here: try again after the next".to_owned()
        } else {
            format!("no view is in force here: the next waits for {}", missing.join(", "))
        }
    }

    /// Whether a message can be sent now.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.core.is_open()
    }

    /// Sends a message to all members, this one included.
    ///
    /// # Errors
    /// As [`Connection::group_send`]; refused with [`Reason::TryAgain`] between two views, without
    /// quorum, and before this member has the state.
    pub fn send(&mut self, payload: &[u8]) -> Result<(), Error> {
        let Some(message) = self.core.message(payload) else {
            return Err(Error::Refused { reason: Reason::TryAgain, text: self.why_closed() });
        };
        self.connection.group_send(Guarantee::Safe, &message)
    }

    /// Sends the state that [`Event::Wanted`] has requested. If the ring has no room, it is stored
    /// and sent by [`Strict::event`]. If it exceeds [`MAX_MESSAGE_SIZE`], the joining members get
    /// the error, and this one continues.
    ///
    /// # Errors
    /// As [`Connection::group_send`], except for refusals after which the state is sent or
    /// requested again.
    pub fn give(&mut self, state: &[u8]) -> Result<(), Error> {
        self.pending_snapshot = self.core.snapshot(state).map(Bytes::from);
        if self.pending_snapshot.take_if(|it| it.len() > MAX_MESSAGE_SIZE).is_some() {
            let refusal = self.core.too_large(state.len());
            return self.execute(refusal.into_iter().map(Action::Send).collect());
        }
        self.send_pending_snapshot()
    }

    /// Sends the stored snapshot, if there is room. It may be late: the joining members queue all
    /// messages until it arrives.
    fn send_pending_snapshot(&mut self) -> Result<(), Error> {
        let Some(snapshot) = self.pending_snapshot.take() else { return Ok(()) };
        if !self.core.is_wanted(&snapshot) {
            return Ok(());
        }
        let is_full = |sent: &Result<(), Error>| {
            matches!(sent, Err(Error::Refused { reason: Reason::TryAgain, .. }))
        };
        let mut sent = self.connection.group_send(Guarantee::Agreed, &snapshot);
        if is_full(&sent) && snapshot.len() <= MAX_PART_SIZE {
            // Without a reply, the message waits for room in the daemon.
            sent = self.connection.group_post(Guarantee::Agreed, &snapshot);
        }
        if is_full(&sent) {
            self.pending_snapshot = Some(snapshot);
            return Ok(());
        }
        match sent {
            // A member joined and ended the view, so the snapshot will be requested again.
            Err(Error::Refused { reason: Reason::Interrupted, .. }) => Ok(()),
            sent => sent,
        }
    }

    /// Time after which [`Strict::event`] must be called again even if the descriptor is not
    /// readable: a snapshot could not be sent yet, or the flush timeout expires.
    #[must_use]
    pub fn retry_interval(&self) -> Option<Duration> {
        let end = self.core.flush_deadline();
        let flush = end.map(|end| end.saturating_duration_since(Instant::now()));
        self.pending_snapshot.as_ref().map(|_| RETRY_INTERVAL).or(flush)
    }

    /// The underlying connection, for other requests.
    pub const fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }
}

impl AsFd for Strict {
    /// Readable when [`Strict::event`] may return an event. Call it until it returns none.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.as_fd()
    }
}

/// A deterministic state machine: equal commands in equal order lead to equal states.
pub trait Machine {
    /// Applies a command.
    fn apply(&mut self, from: Member, command: &[u8]);

    /// Serializes the whole state.
    fn snapshot(&self) -> Vec<u8>;

    /// Replaces the state by a snapshot. Returns false if the snapshot is invalid.
    fn restore(&mut self, state: &[u8]) -> bool;
}

/// One replica of a state machine.
#[derive(Debug)]
pub struct Replica<M> {
    /// Membership in the group of replicas.
    pub strict: Strict,
    /// The state machine. Change it by commands only.
    pub machine: M,
}

impl<M: Machine> Replica<M> {
    /// Handles the next event and returns it, until `deadline`; `Ok(None)` after the deadline.
    ///
    /// # Errors
    /// As [`Strict::event`], or the state machine rejects a snapshot.
    pub fn step(&mut self, deadline: Option<Instant>) -> Result<Option<Event>, Error> {
        let event = self.strict.event(deadline)?;
        match &event {
            Some(Event::Message(from, command)) => self.machine.apply(*from, command),
            Some(Event::Wanted) => self.strict.give(&self.machine.snapshot())?,
            Some(Event::State(state)) => {
                if !self.machine.restore(state) {
                    let text = format!("a state of {} bytes that cannot be decoded", state.len());
                    return Err(Error::Protocol(text));
                }
            }
            Some(Event::View(_) | Event::Suspended) | None => {}
        }
        Ok(event)
    }
}
