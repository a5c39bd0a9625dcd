//! State machine of the strict mode, without I/O: it receives events of the group, and returns the
//! actions to carry out.
//!
//! Its decisions depend only on data that all members receive at the same position in the message
//! order: views, flushes and the announcement of a flush timeout.

mod flush;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;

use self::flush::Flush;
use super::losses::Losses;
use super::message::{Extension, Message, StateId, ViewId};
use super::{Event, Options};
use crate::error::Error;
use crate::groups::{GroupEvent, GroupMessage, Member, View, Why};

/// A notice of the daemon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// Whether this node is quorate.
    Quorum(bool),
    /// An event of the group.
    Group(GroupEvent),
}

/// An action for the caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Return this event to the application.
    Emit(Event),
    /// Send this message with the safe guarantee.
    Send(Vec<u8>),
    /// Leave the group, in order to join it again as a newcomer.
    Leave,
    /// Join the group again.
    Join,
    /// Report that the snapshot for this member has this many bytes, and cannot be sent.
    TooLarge(u64),
}

/// Progress of the current view of the group.
#[derive(Debug, Default)]
struct Round {
    /// The last flush of each member.
    flushed: BTreeMap<Member, Flush>,
    /// Members that have sent [`Extension::Hello`].
    greeted: BTreeSet<Member>,
    /// Members that missed the flush timeout.
    excluded: BTreeSet<Member>,
    /// Whether a message of an earlier view has arrived during the flush.
    has_late_messages: bool,
    /// Snapshots that this view has requested, and that have not arrived.
    pending_snapshots: u32,
}

/// Membership, view and state of one member.
#[derive(Debug)]
pub struct Core {
    me: Member,
    options: Options,
    quorate: bool,
    /// Sequence number of the last announced ring. It can be newer than the ring of the view.
    ring: u64,
    /// The client has been notified of the suspension, or has not got a view yet.
    suspended: bool,
    /// The view of the group, and its members.
    view: Option<(ViewId, Vec<Member>)>,
    round: Round,
    /// End of the wait for the flushes of the current view.
    flush_deadline: Option<Instant>,
    /// Members of an installed view that support the flush timeout, and have not left since. Their
    /// state is not newer than this member's.
    excludable: BTreeSet<Member>,
    /// Members that have missed a flush timeout, and have not left since. They never flush again.
    hung: BTreeSet<Member>,
    /// This member is suspended only because it has missed a flush timeout.
    is_left_out: bool,
    /// This member waits for the view that confirms its [`Action::Leave`].
    is_leaving: bool,
    /// This member stays out of the group until its node is quorate: see [`Core::step_aside`].
    is_aside: bool,
    /// Whether a message has ever changed the state.
    is_written: bool,
    /// The group continues another history, which must not replace the state.
    has_conflict: bool,
    /// The installed view; `None` between two views.
    installed: Option<ViewId>,
    /// The previously installed view.
    last: Option<ViewId>,
    /// Id of the current state, or of the one that `awaits_snapshot` refers to.
    state: Option<StateId>,
    losses: Losses,
    /// The losses for the next flush of each member. They outlast a view, because its id can recur.
    announced_losses: BTreeMap<Member, Losses>,
    /// The snapshot has not arrived yet.
    awaits_snapshot: bool,
    /// Messages received while waiting for the snapshot, or between two views.
    held_messages: Vec<(Member, Bytes)>,
    /// Messages delivered after the end of their ring. Other members may not have them. The next
    /// view decides; without one, the next ring shows that all members have them.
    transitional_messages: Vec<(Member, Message)>,
}

impl Core {
    /// Creates a member that has just asked to join its group.
    #[must_use]
    pub fn new(me: Member, quorate: bool, options: Options) -> Self {
        Self {
            me,
            options,
            quorate,
            ring: 0,
            suspended: true,
            view: None,
            round: Round::default(),
            flush_deadline: None,
            excludable: BTreeSet::new(),
            hung: BTreeSet::new(),
            is_left_out: false,
            is_leaving: false,
            is_aside: false,
            is_written: false,
            has_conflict: false,
            installed: None,
            last: None,
            state: None,
            losses: Losses::default(),
            announced_losses: BTreeMap::new(),
            awaits_snapshot: false,
            held_messages: Vec::new(),
            transitional_messages: Vec::new(),
        }
    }

    /// Whether a message can be sent now.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.installed.is_some() && !self.awaits_snapshot
    }

    pub(super) const fn has_conflict(&self) -> bool {
        self.has_conflict
    }

    /// Whether this member is suspended only because it has missed a flush timeout.
    #[must_use]
    pub const fn is_left_out(&self) -> bool {
        self.is_left_out
    }

    /// Members that have missed a flush timeout, ascending.
    #[must_use]
    pub fn hung(&self) -> Vec<Member> {
        self.hung.iter().copied().collect()
    }

    /// When [`Core::on_idle`] is due. `None` unless a view waits for other members.
    #[must_use]
    pub const fn flush_deadline(&self) -> Option<Instant> {
        self.flush_deadline
    }

    /// Handles a notice of the daemon.
    ///
    /// # Errors
    /// A member does not use the strict mode.
    pub fn on_input(&mut self, now: Instant, input: Input) -> Result<Vec<Action>, Error> {
        let actions = match input {
            Input::Quorum(quorate) => self.on_verdict(quorate),
            Input::Group(GroupEvent::View(view)) => {
                self.flush_deadline = None;
                self.on_view(&view)
            }
            Input::Group(GroupEvent::Message(message)) => self.on_message(message)?,
            Input::Group(GroupEvent::Ring(ring)) => {
                self.flush_deadline = None;
                // Other members may have received the transitional messages on the previous ring.
                let actions = self.on_ring();
                self.ring = ring.generation;
                actions
            }
        };
        self.update_flush_deadline(now);
        Ok(actions)
    }

    /// Checks the flush timeout. Call it when no notice is left, so that all received flushes have
    /// been counted.
    pub fn on_idle(&mut self, now: Instant) -> Vec<Action> {
        if self.flush_deadline.take_if(|end| *end <= now).is_none() {
            return Vec::new();
        }
        self.update_flush_deadline(now);
        self.on_timeout()
    }

    /// The timeout begins when the ring has delivered the flush of this member. Before that, the
    /// ring may be the cause of the delay.
    fn update_flush_deadline(&mut self, now: Instant) {
        let timeout = self.options.flush_timeout.filter(|_| self.waits_for_others());
        self.flush_deadline =
            timeout.and_then(|it| self.flush_deadline.or_else(|| now.checked_add(it)));
    }

    /// Whether the flush of this member has arrived, and that of another one has not.
    fn waits_for_others(&self) -> bool {
        self.view.is_some()
            && self.round.flushed.contains_key(&self.me)
            && self.installed.is_none()
            && !self.unflushed().is_empty()
    }

    /// Members whose flush is missing.
    pub(super) fn unflushed(&self) -> Vec<Member> {
        let members = self.view.iter().flat_map(|(_, members)| members);
        let Round { flushed, excluded, .. } = &self.round;
        members.filter(|it| !flushed.contains_key(it) && !excluded.contains(it)).copied().collect()
    }

    /// Announces that the flush timeout has expired, if the view can safely continue: a member that
    /// has not greeted may ignore the announcement, and an unknown one may have a newer state.
    fn on_timeout(&self) -> Vec<Action> {
        let Some((view, members)) = &self.view else { return Vec::new() };
        let unflushed = self.unflushed();
        let is_known = |it: &Member| {
            self.excludable.contains(it)
                || self.round.greeted.contains(it) && !unflushed.contains(it)
        };
        let is_safe = self.state.is_some() && !self.has_conflict && members.iter().all(is_known);
        let timeout = Message::Extension { view: *view, extension: Extension::Timeout };
        let is_due = is_safe && !unflushed.is_empty();
        is_due.then(|| Action::Send(timeout.encode())).into_iter().collect()
    }

    /// Gives up the state after a conflict, and asks for that of the group. A member that was left
    /// out is already rejoining.
    pub fn discard_state(&mut self) -> Vec<Action> {
        if self.has_conflict || self.is_left_out {
            (self.state, self.is_written) = (None, false);
        }
        let had_conflict = std::mem::take(&mut self.has_conflict);
        if had_conflict && !self.is_aside { self.rejoin() } else { Vec::new() }
    }

    /// Whether a quorate member waits for the quorum of this one.
    #[must_use]
    pub fn delays_quorate_members(&self) -> bool {
        let is_quorate = |(it, flush): (&Member, &Flush)| *it != self.me && flush.quorate;
        !self.quorate && self.view.is_some() && self.round.flushed.iter().any(is_quorate)
    }

    /// Leaves the group until this node is quorate. A node that the cluster has not admitted is on
    /// the ring, but shares no quorum with the others, so they could never install a view.
    pub fn step_aside(&mut self) -> Vec<Action> {
        self.block();
        self.is_aside = true;
        self.suspend_again().into_iter().chain([self.leave()]).collect()
    }

    /// Encodes the refusal of a snapshot of `size` bytes.
    pub(super) fn too_large(&self, size: usize) -> Option<Vec<u8>> {
        let extension = Extension::TooLarge(u64::try_from(size).unwrap_or(u64::MAX));
        Some(Message::Extension { view: self.installed?, extension }.encode())
    }

    /// Encodes a message, if one may be sent now.
    #[must_use]
    pub fn message(&self, payload: &[u8]) -> Option<Vec<u8>> {
        let view = self.installed.filter(|_| !self.awaits_snapshot)?;
        let content = Bytes::copy_from_slice(payload);
        Some(Message::Content { view, content }.encode())
    }

    /// Encodes a snapshot, unless the view that requested it has ended.
    #[must_use]
    pub fn snapshot(&self, state: &[u8]) -> Option<Vec<u8>> {
        let (view, content) = (self.installed?, Bytes::copy_from_slice(state));
        Some(Message::Snapshot { view, content }.encode())
    }

    /// Whether the view that requested this snapshot is still installed.
    pub(super) fn is_wanted(&self, snapshot: &Bytes) -> bool {
        let decoded = Message::decode(snapshot.clone());
        matches!(decoded, Ok(Message::Snapshot { view, .. }) if self.installed == Some(view))
    }

    /// Handles a change of quorum on this node.
    fn on_verdict(&mut self, quorate: bool) -> Vec<Action> {
        let changed = std::mem::replace(&mut self.quorate, quorate) != quorate;
        if quorate && std::mem::take(&mut self.is_aside) && !self.is_leaving {
            return vec![Action::Join];
        }
        if changed && self.awaits_snapshot {
            return self.restart_transfer();
        }
        if changed { self.flush() } else { Vec::new() }
    }

    /// Handles a change of the members of the group.
    fn on_view(&mut self, view: &View) -> Vec<Action> {
        if self.is_leaving {
            self.is_leaving = view.members.contains(&self.me);
            return if self.is_leaving || self.is_aside { Vec::new() } else { vec![Action::Join] };
        }
        self.block();
        for (from, message) in std::mem::take(&mut self.transitional_messages) {
            // Messages of the previous view are kept. Its flushes and snapshots are obsolete.
            if let Message::Content { view, content } = message
                && self.last == Some(view)
            {
                self.is_written = true;
                self.held_messages.push((from, content));
            }
        }
        self.round = Round::default();
        self.excludable.retain(|it| view.members.contains(it));
        self.hung.retain(|it| view.members.contains(it));
        self.announced_losses.retain(|it, _| view.members.contains(it));
        let lost = view.left.iter().any(|(_, why)| *why == Why::NodeDown);
        if let (Some(state), true, Some(first)) = (&mut self.state, lost, view.members.first()) {
            self.losses.push(state.partition);
            state.partition = (view.generation, view.representative, first.node, first.pid);
        }
        self.view = Some((ViewId::of(view), view.members.clone()));
        if !view.members.contains(&self.me) {
            return Vec::new();
        }
        let hello = Message::Extension { view: ViewId::of(view), extension: Extension::Hello };
        let hello = self.options.uses_extensions().then(|| Action::Send(hello.encode()));
        hello.into_iter().chain(self.flush()).collect()
    }

    /// Handles a change of the ring. If no view preceded it, all members moved to the new ring with
    /// the same messages, and the view continues.
    fn on_ring(&mut self) -> Vec<Action> {
        let transitional_messages = std::mem::take(&mut self.transitional_messages);
        transitional_messages
            .into_iter()
            .flat_map(|(from, message)| self.take(from, message))
            .collect()
    }

    /// Handles a message of the group.
    fn on_message(&mut self, message: GroupMessage) -> Result<Vec<Action>, Error> {
        let GroupMessage { from, transitional, payload, .. } = message;
        let message = Message::decode(payload)?;
        if self.is_leaving {
            return Ok(Vec::new());
        }
        if transitional {
            self.transitional_messages.push((from, message));
            return Ok(Vec::new());
        }
        Ok(self.take(from, message))
    }

    fn take(&mut self, from: Member, message: Message) -> Vec<Action> {
        match message {
            Message::Flush { view, quorate, state } => {
                let losses = self.announced_losses.remove(&from);
                if !self.takes_part(from, view) {
                    return Vec::new();
                }
                self.round.flushed.insert(from, Flush { quorate, state, losses });
                self.decide()
            }
            Message::Extension { view, extension } => self.on_extension(from, view, extension),
            Message::Content { view, content } => self.on_content(from, view, content),
            Message::Snapshot { view, content } => {
                if self.takes_part(from, view) {
                    self.round.pending_snapshots = self.round.pending_snapshots.saturating_sub(1);
                }
                if !self.awaits_snapshot || self.installed != Some(view) {
                    return Vec::new();
                }
                self.awaits_snapshot = false;
                let held_messages = std::mem::take(&mut self.held_messages);
                let state = Action::Emit(Event::State(content));
                std::iter::once(state)
                    .chain(held_messages.into_iter().map(|(from, content)| notice(from, content)))
                    .collect()
            }
        }
    }

    /// Whether `view` is the current one, and has not excluded the sender.
    fn takes_part(&self, from: Member, view: ViewId) -> bool {
        self.view.as_ref().is_some_and(|(current, _)| *current == view)
            && !self.round.excluded.contains(&from)
    }

    fn on_extension(&mut self, from: Member, view: ViewId, extension: Extension) -> Vec<Action> {
        match extension {
            Extension::Losses(losses) => {
                self.announced_losses.insert(from, losses);
                Vec::new()
            }
            _ if !self.takes_part(from, view) => Vec::new(),
            Extension::Hello => {
                self.round.greeted.insert(from);
                Vec::new()
            }
            // The id of a view can recur. An announcement from its earlier use precedes the flush.
            Extension::Timeout if !self.round.flushed.contains_key(&from) => Vec::new(),
            Extension::Timeout => {
                let unflushed = self.unflushed();
                if unflushed.contains(&self.me) {
                    return self.on_left_out();
                }
                if unflushed.is_empty() {
                    return Vec::new();
                }
                self.hung.extend(&unflushed);
                self.round.excluded.extend(unflushed);
                self.decide()
            }
            Extension::TooLarge(size) if self.awaits_snapshot => {
                self.block();
                vec![Action::TooLarge(size)]
            }
            Extension::TooLarge(_) => Vec::new(),
        }
    }

    /// Handles a flush timeout that this member has missed. It ignores all messages until it has
    /// joined again, so its state gets an id below that of the others, also if they install no view
    /// in the meantime.
    fn on_left_out(&mut self) -> Vec<Action> {
        if let Some(state) = &mut self.state {
            // The upper half of `views` must stay.
            state.views -= u64::from(state.views.trailing_zeros() < 32);
            state.partition = (0, 0, self.me.node, self.me.pid);
        }
        self.is_left_out |= !self.suspended;
        self.rejoin()
    }

    /// Handles a loss of quorum before the snapshot. If the same view were installed again, this
    /// member could count as a holder of the state, or accept the earlier snapshot.
    fn restart_transfer(&mut self) -> Vec<Action> {
        self.block();
        if self.quorate { vec![self.leave()] } else { self.rejoin() }
    }

    /// Suspends this member until it has joined again.
    fn rejoin(&mut self) -> Vec<Action> {
        self.suspend().into_iter().chain([self.leave()]).collect()
    }

    /// Leaves the group. Joining it again starts a new view, which transfers the state.
    fn leave(&mut self) -> Action {
        (self.is_leaving, self.view) = (true, None);
        self.excludable.clear();
        self.hung.clear();
        self.announced_losses.clear();
        self.transitional_messages.clear();
        Action::Leave
    }

    fn suspend(&mut self) -> Option<Action> {
        (!std::mem::replace(&mut self.suspended, true)).then_some(Action::Emit(Event::Suspended))
    }

    /// Suspends this member for a lack of quorum or for a conflict. A member that was left out gets
    /// a second event, because the reason has changed.
    fn suspend_again(&mut self) -> Vec<Action> {
        self.suspended &= !std::mem::take(&mut self.is_left_out);
        self.suspend().into_iter().collect()
    }

    fn on_content(&mut self, from: Member, view: ViewId, content: Bytes) -> Vec<Action> {
        self.round.has_late_messages |= self.installed.is_none();
        let of_last = self.installed.or(self.last) == Some(view);
        if !of_last {
            return Vec::new();
        }
        self.is_written = true;
        if self.is_open() {
            return vec![notice(from, content)];
        }
        self.held_messages.push((from, content));
        Vec::new()
    }

    /// Ends the installed view.
    fn block(&mut self) {
        if let Some(view_id) = self.installed.take() {
            self.last = Some(view_id);
            if std::mem::take(&mut self.awaits_snapshot) {
                // Neither the snapshot nor the messages after it are complete.
                self.state = None;
                self.excludable.clear();
                self.held_messages.clear();
                self.last = None;
            }
        }
    }
}

fn notice(from: Member, content: Bytes) -> Action {
    Action::Emit(Event::Message(from, content))
}

#[cfg(test)]
mod tests;
