//! The procedures that change a database, as state machines without I/O.
//!
//! A keeper runs one at a time, and may begin any goal or give it up at any moment: no commit
//! depends on that choice. Only a successful swap permits a promotion, the erasure of a copy, or a
//! setting other than [`Setting::Nobody`]. A read or a timeout never does.

#[cfg(test)]
mod search;

use client::register::Stamp;
use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::key::{Hint, Named, Names, Setting};
use crate::timeline::Lsn;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Goal {
    /// A named standby becomes the primary. Its commits wait until one of the next four goals.
    TakeOver,
    /// The primary awaits its partner again, after a reboot.
    Resume,
    /// The primary drops its partner, and awaits no standby.
    GoAlone,
    /// The primary drops its partner, and its commits wait.
    Wait,
    /// The primary makes this standby its partner.
    Pair(Named),
    /// A former primary becomes a standby.
    Demote,
    /// A copy that the key does not name gives up its data.
    Repair,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Action {
    /// Replace the names in the register, if the key has this stamp.
    Swap(Hint),
    /// Replay all WAL, and promote the server.
    Promote,
    /// Write the setting, and signal a reload. It must happen at once, or never.
    Write(Setting),
    /// Wait until [`Setting::Nobody`] is in force in every process of the server.
    Verify,
    /// Commit a new token without waiting for a standby.
    Probe,
    /// Wait for a report of this standby.
    Listen(Named),
    Stop,
    /// Let the stopped server start as a standby.
    MakeStandby,
    /// Rewind or copy the data, and draw a new id.
    Erase,
}

/// The token that a copy has, and a position of its WAL at that time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Mark {
    pub token: u64,
    pub lsn: Lsn,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Done,
    Swapped(Stamp),
    /// The key has this other stamp.
    Conflict(Stamp),
    /// The result of a probe, or the report of a standby.
    Marked(Mark),
    /// The action has failed, or its result is unknown.
    Failed,
}

/// The copy that runs a procedure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Local {
    pub me: Named,
    pub is_standby: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Procedure {
    goal: Goal,
    /// The key as it was read, or as this procedure has written it.
    key: Hint,
    probe: Mark,
    action: Action,
}

impl Procedure {
    /// `None` if the key does not allow this goal.
    #[must_use]
    pub fn begin(goal: Goal, Local { me, is_standby }: Local, key: Hint) -> Option<Self> {
        let (names, swap) = (key.names, |names| Action::Swap(Hint { names, ..key }));
        let leads = !is_standby && names.primary.is(me);
        let action = match goal {
            Goal::TakeOver if is_standby && (names.contains(me) || planted!(AnyCopyClaims)) => {
                let old = Some(names.primary).filter(|_| planted!(TakeoverKeepsPrimary));
                swap(Names { primary: me, partner: old.filter(|it| !it.is(me)) })
            }
            Goal::Resume if leads => swap(names),
            Goal::GoAlone if leads && names.partner.is_none() && planted!(ReadReplacesClaim) => {
                Action::Write(Setting::Alone)
            }
            Goal::GoAlone | Goal::Wait | Goal::Pair(_) if leads => swap(Names::alone(me)),
            Goal::Demote if !is_standby => Action::Stop,
            Goal::Repair if !names.contains(me) => Action::Stop,
            Goal::TakeOver
            | Goal::Resume
            | Goal::GoAlone
            | Goal::Wait
            | Goal::Pair(_)
            | Goal::Demote
            | Goal::Repair => return None,
        };
        Some(Self { goal, key, probe: Mark::default(), action })
    }

    #[must_use]
    pub const fn goal(&self) -> Goal {
        self.goal
    }

    #[must_use]
    pub const fn action(&self) -> Action {
        self.action
    }

    /// Continues after the outcome of [`Procedure::action`]. `None` is the end.
    #[must_use]
    pub fn advance(mut self, outcome: Outcome) -> Option<Self> {
        self.action = match (self.action, outcome) {
            (Action::Swap(new), Outcome::Swapped(stamp)) => {
                self.key = Hint { stamp, ..new };
                self.after_swap()?
            }
            (Action::Swap(new), Outcome::Failed) if planted!(SilenceIsSuccess) => {
                self.key = new;
                self.after_swap()?
            }
            (Action::Swap(new), Outcome::Conflict(stamp)) if planted!(OneProbeForTwoSwaps) => {
                let is_pairing = matches!(self.goal, Goal::Pair(_)) && new.names.partner.is_some();
                is_pairing.then_some(Action::Swap(Hint { stamp, ..new }))?
            }
            (_, Outcome::Marked(mark)) => self.after_mark(mark)?,
            (_, Outcome::Done) => self.after_action()?,
            (_, Outcome::Swapped(_) | Outcome::Conflict(_) | Outcome::Failed) => return None,
        };
        Some(self)
    }

    fn after_swap(&self) -> Option<Action> {
        let partner = self.key.names.partner;
        match self.goal {
            Goal::TakeOver => Some(Action::Promote),
            Goal::Resume => partner.map(|it| Action::Write(it.awaited())),
            Goal::GoAlone => Some(Action::Write(Setting::Alone)),
            Goal::Pair(_) if partner.is_some() => None,
            Goal::Wait | Goal::Pair(_) => Some(Action::Write(Setting::Nobody)),
            Goal::Repair => Some(Action::Erase),
            Goal::Demote => None,
        }
    }

    fn after_action(&self) -> Option<Action> {
        // A standby awaits nobody, so that its promotion by hand acknowledges nothing.
        let resting = if planted!(StandbyIsAlone) { Setting::Alone } else { Setting::Nobody };
        Some(match (self.goal, self.action) {
            (Goal::Pair(standby), Action::Write(Setting::Nobody)) if planted!(NotVerified) => {
                Action::Write(standby.awaited())
            }
            (Goal::Pair(_), Action::Write(Setting::Nobody)) => Action::Verify,
            (Goal::Pair(standby), Action::Verify) => Action::Write(standby.awaited()),
            (Goal::Pair(_), Action::Write(_)) => Action::Probe,
            (Goal::Demote | Goal::Repair, Action::Stop) => Action::Write(resting),
            (Goal::Demote, Action::Write(_)) => Action::MakeStandby,
            (Goal::Repair, Action::Write(_)) if planted!(RepairOnHint) => Action::Erase,
            // This proves that the copy is not named, and it voids a pairing that is under way.
            (Goal::Repair, Action::Write(_)) => Action::Swap(self.key),
            _ => return None,
        })
    }

    /// The probe follows all commits that did not wait for the standby. One that has replayed the
    /// probe has all of them.
    fn after_mark(&mut self, mark: Mark) -> Option<Action> {
        let Goal::Pair(standby) = self.goal else { return None };
        if self.action == Action::Probe {
            self.probe = mark;
            return Some(Action::Listen(standby));
        }
        let has_probe = mark.token == self.probe.token
            || planted!(PositionsAsNumbers) && mark.lsn >= self.probe.lsn
            || planted!(NoCatchUp);
        let names = Names { partner: Some(standby), ..self.key.names };
        // The stamp is that of the claim, so nothing has changed the key since before the probe.
        let swap = Action::Swap(Hint { names, ..self.key });
        (self.action == Action::Listen(standby)).then_some(if has_probe {
            swap
        } else {
            self.action
        })
    }
}
