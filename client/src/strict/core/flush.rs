//! The flushes of a view, and the decision that follows from them: which state continues, and who
//! needs a snapshot of it.

use super::{Action, Core, Round, notice};
use crate::groups::Member;
use crate::strict::losses::Losses;
use crate::strict::message::{Extension, Message, StateId, ViewId};
use crate::strict::{Event, StrictView};

/// The answer of a member to a view.
#[derive(Debug)]
pub(super) struct Flush {
    pub(super) quorate: bool,
    pub(super) state: Option<StateId>,
    /// `None` if no [`Extension::Losses`] has preceded the flush.
    pub(super) losses: Option<Losses>,
}

impl Round {
    /// The members with the state that continues, ascending. If none has a state, the first member.
    fn holders(&self) -> Vec<Member> {
        // Losses can be compared only if all members have announced theirs.
        let has_losses = self.flushed.values().all(|it| it.losses.is_some());
        let ids = self.flushed.iter().filter_map(|(member, it)| {
            Some((*member, (it.state?, it.losses.as_ref().filter(|_| has_losses))))
        });
        let Some(highest) = ids.clone().map(|(_, id)| id).max() else {
            return self.flushed.keys().take(1).copied().collect();
        };
        ids.filter(|(_, id)| *id == highest).map(|(member, _)| member).collect()
    }
}

impl Core {
    pub(super) fn flush(&self) -> Vec<Action> {
        let Some((view, _)) = self.view else { return Vec::new() };
        // A state that no message has changed gives way to every other one.
        let is_initial = |state: &StateId| state.history() != 0 && !self.is_written;
        let state = self.state.map(|state| StateId {
            generation: if is_initial(&state) { 0 } else { state.generation },
            ..state
        });
        let losses = Message::Extension { view, extension: Extension::Losses(self.losses.clone()) };
        let flush = Message::Flush { view, quorate: self.quorate, state };
        vec![Action::Send(losses.encode()), Action::Send(flush.encode())]
    }

    /// Installs or suspends the view, once all members have sent a flush.
    pub(super) fn decide(&mut self) -> Vec<Action> {
        let Some((view_id, _)) = self.view else { return Vec::new() };
        let unflushed = self.unflushed();
        if !unflushed.is_empty() {
            let is_in_vain = unflushed.iter().all(|it| self.hung.contains(it));
            return if is_in_vain { self.on_timeout() } else { Vec::new() };
        }
        if !self.round.flushed.values().all(|it| it.quorate) {
            if self.awaits_snapshot {
                return self.restart_transfer();
            }
            self.block();
            let mine = self.round.flushed.get(&self.me).is_some_and(|it| it.quorate);
            // The node may be about to become quorate together with the others.
            return if mine { Vec::new() } else { self.suspend_again() };
        }
        if self.installed.is_some() {
            return Vec::new();
        }
        self.install(view_id)
    }

    fn install(&mut self, view_id: ViewId) -> Vec<Action> {
        let holders = self.round.holders();
        let Some(&provider) = holders.first() else { return Vec::new() };
        let highest = self.round.flushed[&provider].state;
        let members: Vec<Member> = self.round.flushed.keys().copied().collect();
        let newcomers: Vec<Member> =
            members.iter().filter(|it| holders.binary_search(it).is_err()).copied().collect();
        let all_greeted = members.iter().all(|it| self.round.greeted.contains(it));
        let initial = if all_greeted { view_id.new_history() } else { 0 };
        let views = highest.map_or(initial, |state| state.views) + 1;
        // Two partitions can be quorate at the same time: in a cluster of two nodes, until one is
        // fenced. Their rings can have the same number, but not the same representative.
        let partition = (view_id.generation, view_id.representative, 0, 0);
        let next = StateId { generation: self.rank(view_id, highest), views, partition };
        self.has_conflict = self.options.protects_history
            && self.is_written
            && self.state.is_some_and(|it| it.history() != next.history());
        if self.has_conflict {
            // The state and its id stay. They are the highest again if the other history ends.
            self.excludable.clear();
            return self.suspend_again();
        }
        self.excludable.extend(self.round.greeted.union(&self.round.excluded));
        self.is_written = self.round.has_late_messages
            || highest.is_some_and(|state| state.generation != 0)
            || self.is_written && !newcomers.contains(&self.me);
        let mut done = Vec::new();
        let held_messages = std::mem::take(&mut self.held_messages);
        self.awaits_snapshot = newcomers.contains(&self.me);
        if !self.awaits_snapshot {
            done.extend(held_messages.into_iter().map(|(from, content)| notice(from, content)));
        }
        self.state = Some(next);
        self.losses = Losses::default();
        (self.installed, self.last) = (Some(view_id), None);
        if self.awaits_snapshot && self.round.pending_snapshots > 0 {
            return self.restart_transfer();
        }
        self.round.pending_snapshots += u32::from(!newcomers.is_empty());
        (self.suspended, self.is_left_out) = (false, false);
        let wanted = provider == self.me && !newcomers.is_empty();
        done.push(Action::Emit(Event::View(StrictView { members, newcomers })));
        if wanted {
            done.push(Action::Emit(Event::Wanted));
        }
        done
    }

    /// The [`StateId::generation`] for a view that continues the state `highest`. Quorum can return
    /// on a later ring than that of the view, and can be lost again before the flush arrives. A
    /// member with a lower result gets a snapshot in the next view.
    fn rank(&self, view_id: ViewId, highest: Option<StateId>) -> u64 {
        let ring = if self.quorate { self.ring } else { 0 };
        view_id.generation.max(ring).max(highest.map_or(0, |state| state.generation))
    }
}
