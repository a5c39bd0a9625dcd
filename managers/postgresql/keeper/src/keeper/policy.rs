//! Chooses the next task of a keeper, without I/O.
//!
//! A wrong choice costs time, and never a commit: [`postgresql::rule`] is safe with any goal.

use std::time::Duration;

use postgresql::key::{Hint, Named, Setting};
use postgresql::rule::Goal;
use postgresql::timeline::{Log, Timeline, Verdict, judge};
use postgresql::view::Activity;

use super::duty::Duty;
use super::state::State;
use crate::record::{Record, Role};
use crate::server::repair::Method;
use crate::server::wal::may_be_requested;

/// Commits wait while a new partner catches up, so it may lack at most this many bytes.
const MAX_LAG: u64 = 16 << 20;

/// A local commit that takes longer is no sign that the disk works.
const SLOW_WRITE: Duration = Duration::from_secs(1);

pub(super) const FROZEN_TIMEOUT: Duration = Duration::from_secs(1);

/// A standby has reported the end of its connection after this time, or its keeper hangs.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Starts without an answer of the server, after which they count as failed.
const MAX_STARTS: u32 = 3;

/// A standby that accepts no connection for this long is promoted without that test.
const PROMOTION_DELAY: Duration = Duration::from_secs(30);

/// A standby that accepts no connection for this long is copied again.
const START_TIMEOUT: Duration = Duration::from_secs(1800);

/// After this time a standby stops its attempts to connect, each of which it logs.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Task {
    Run(Goal),
    Repair(Method),
    Start,
    Stop,
    Kill,
    /// Let the standby connect to the primary that the key names.
    Follow,
    Disconnect,
    /// Undo an `ALTER SYSTEM` of the setting.
    RemoveOverrides,
    Store(Record),
    NoteCheckpoint(Record),
    /// Give data without a valid record an id, which no key names.
    Adopt,
    AskForFiles,
    AcceptLoss,
    /// End the start of the primary, for this reason.
    Fail(String),
}

impl State {
    pub(super) fn next_task(&self) -> Option<Task> {
        let hint = self.register.hint().filter(|_| self.is_fresh);
        let Some(hint) = hint else {
            let is_unknown = self.register.current.is_some() && self.register.key.is_none();
            let why = || Task::Fail("the register does not know this database".to_owned());
            return (is_unknown && self.duty == Duty::Starting).then(why);
        };
        let task = self.revision(hint).or_else(|| match self.duty {
            Duty::None => self.stand_by(hint),
            Duty::Starting => self.start(hint),
            Duty::Running => self.lead(hint),
            Duty::Stopping | Duty::Failed(_) => None,
        });
        task.or_else(|| {
            let (record, data) = self.own_record().zip(self.seen.data)?;
            let is_complete = matches!(record.role, Role::Primary | Role::Standby(_));
            let new = Record { checkpoint: data.checkpoint, ..record };
            (is_complete && new != record).then_some(Task::NoteCheckpoint(new))
        })
    }

    /// Brings the record up to date.
    pub(super) fn revision(&self, hint: Hint) -> Option<Task> {
        let (data, (_, key)) = (self.seen.data?, self.register.key.as_ref()?);
        let Some(old) = self.own_record() else {
            // Hosts from one image have the same system identifier in their unused servers.
            let is_ours = data.is_used || self.record.is_some();
            let is_wanted = self.holds(self.cluster.node) && data.identity.system == key.system;
            return (is_ours && is_wanted).then_some(Task::Adopt);
        };
        let mut new = old;
        match old.role {
            Role::Standby(_) | Role::Recovering(_) if !data.is_standby => {
                (new.role, new.is_alien) = (Role::Primary, true);
            }
            Role::Recovering(id) if self.sample().is_some() => new.role = Role::Standby(Some(id)),
            Role::Promoting if self.sample().is_some_and(|it| !it.is_standby) => {
                new.role = Role::Primary;
            }
            Role::Primary
            | Role::Promoting
            | Role::Standby(_)
            | Role::Recovering(_)
            | Role::Repairing => {}
        }
        new.is_alien &= !self.is_named_primary();
        if self.is_named_primary() || new.source() == Some(hint.names.primary.id) {
            new.lineage = self.register.lineage()?;
        }
        (new != old).then_some(Task::Store(new))
    }

    pub(super) const fn cannot_start(&self) -> bool {
        self.starts >= MAX_STARTS && !self.seen.is_running
    }

    pub(super) fn is_unmanaged(&self) -> bool {
        self.seen.process.as_ref().is_some_and(|it| !it.is_managed)
    }

    /// Whether a restart would load an upgraded program. During a package upgrade, the keeper may
    /// restart the stopped server before `dpkg` has replaced its files.
    pub(super) fn is_outdated(&self) -> bool {
        self.sample().is_some()
            && self.seen.details.has_new_program
            && self.seen.process.as_ref().is_some_and(|it| it.is_outdated)
    }

    fn start(&self, hint: Hint) -> Option<Task> {
        let named = self.me().filter(|it| hint.names.contains(*it)).and(self.seen.data);
        let Some(data) = named else {
            return Some(Task::Fail("this copy may lack commits".to_owned()));
        };
        // After an interrupted promotion, the server could start as a primary of the old timeline.
        let is_torn =
            self.record.is_some_and(|it| it.role == Role::Promoting) && !self.seen.is_running;
        if self.is_unmanaged() || self.seen.lacks_limits {
            Some(Task::Stop)
        } else if self.lasts(self.since.frozen, FROZEN_TIMEOUT) {
            Some(Task::Kill)
        } else if !data.is_standby && (is_torn || !self.is_named_primary()) {
            Some(Task::Run(Goal::Demote))
        } else if !self.seen.is_running && self.starts < MAX_STARTS {
            (!self.awaits_last_reports(hint)).then_some(Task::Start)
        } else if !self.seen.is_running {
            Some(Task::Fail(self.problem().unwrap_or_else(|| "the server has ended".to_owned())))
        } else if data.is_standby {
            // The claim drops the old primary from the key, so this copy should be known to work.
            let works = self.sample().is_some() || self.lasts(self.since.starting, PROMOTION_DELAY);
            works.then_some(Task::Run(Goal::TakeOver))
        } else {
            self.lead(hint)
        }
    }

    /// Whether a standby has yet to report how much WAL it had when this primary ended.
    fn awaits_last_reports(&self, hint: Hint) -> bool {
        let is_silent = |it: Named| {
            self.cluster.members.contains(&it.node) && !self.peers.contains_key(&it.node)
        };
        let streams = self.peers.values().any(|(it, _)| it.activity == Activity::Streaming);
        self.is_named_primary()
            && (streams || hint.names.partner.is_some_and(is_silent))
            && !self.lasts(self.since.stopped, REPORT_TIMEOUT)
    }

    fn lead(&self, hint: Hint) -> Option<Task> {
        let partner = hint.names.partner;
        if !self.leads() {
            return None;
        } else if self.is_overridden() {
            // The partner may have missed commits.
            return Some(partner.map_or(Task::RemoveOverrides, |_| Task::Run(Goal::Wait)));
        } else if partner.is_some_and(|it| it.awaited() != self.setting) {
            return Some(Task::Run(Goal::Resume));
        }
        let disk_works = self.writes.succeeded == self.writes.ended
            && !self.lasts(self.since.writing, SLOW_WRITE);
        if partner.is_some() && !disk_works {
            return None;
        }
        let kept = partner.filter(|it| !self.is_lost(*it));
        let best =
            self.candidates(hint).min_by_key(|it| (self.rank(*it), self.unpaired == Some(it.node)));
        if let Some(best) =
            best.filter(|it| kept.is_none_or(|kept| self.rank(*it) < self.rank(kept)))
        {
            return Some(Task::Run(Goal::Pair(best)));
        }
        if kept.is_some() {
            None
        } else if self.config()?.may_go_alone {
            (partner.is_some() || self.setting != Setting::Alone)
                .then_some(Task::Run(Goal::GoAlone))
        } else {
            // A silent partner stays named, because it has every commit.
            let is_useless = partner.is_some_and(|it| self.is_useless(it));
            (is_useless || self.setting == Setting::Alone).then_some(Task::Run(Goal::Wait))
        }
    }

    /// Whether a named standby will confirm nothing more.
    fn is_useless(&self, standby: Named) -> bool {
        let report = self.peers.get(&standby.node).map(|it| &it.0);
        !self.holds(standby.node)
            || self.has_other_platform(standby)
            || report.is_some_and(|it| it.id != Some(standby.id) || it.needs_repair)
    }

    pub(super) fn is_lost(&self, standby: Named) -> bool {
        self.stalls.is_lost(self.now, standby.id, self.writes)
            || self.is_useless(standby)
            || self.report_of(standby).is_some_and(|it| it.is_leaving)
    }

    /// The standbys that could become the partner.
    fn candidates(&self, hint: Hint) -> impl Iterator<Item = Named> {
        let all = self.peers.iter().filter_map(move |(node, (report, _))| {
            let (copy, sample) = (Named { node: *node, id: report.id? }, self.sample()?);
            let sender = sample.senders.get(&copy.id.to_string())?;
            let is_near = sender.is_streaming && sample.lsn <= sender.replayed? + MAX_LAG;
            (is_near && report.source == Some(hint.names.primary.id)).then_some(copy)
        });
        all.filter(move |it| {
            self.now >= self.pair_at
                && hint.names.partner != Some(*it)
                && !self.is_lost(*it)
                && !self.stalls.is_slow(self.now, it.id)
        })
    }

    /// The lowest is the best partner.
    fn rank(&self, standby: Named) -> [bool; 4] {
        let report = self.report_of(standby);
        [
            self.preferred.is_none_or(|it| it.0 != standby.node),
            report.is_none(),
            self.config().is_some_and(|it| it.resting.contains(&standby.node)),
            report.is_some_and(|it| !it.has_room),
        ]
    }

    fn stand_by(&self, hint: Hint) -> Option<Task> {
        let is_accepted = self.consent.as_ref().is_some_and(|(loss, _)| {
            Some(loss.keeps) == self.me() && loss.stamp == hint.stamp.to_string()
        });
        let is_own_server = self.seen.is_running && !self.is_unmanaged();
        if is_accepted {
            return Some(Task::AcceptLoss);
        } else if self.config()?.is_maintenance || self.leaving.is_some() || self.is_foreign() {
            return None;
        } else if !self.holds(self.cluster.node)
            || self.is_named_primary() && !self.seen.data?.is_standby
        {
            return is_own_server.then_some(Task::Stop);
        }
        if let Some(method) = self.needed_repair().filter(|_| self.primary().is_some())
            && self.record.is_none_or(|it| !hint.names.all().any(|named| named.id == it.id))
        {
            let lacks_files = self.record.is_none() && self.files.is_none();
            return Some(if lacks_files { Task::AskForFiles } else { Task::Repair(method) });
        }
        if self.me().is_none() {
            (is_own_server && self.seen.error.is_none()).then_some(Task::Kill)
        } else if self.lasts(self.since.frozen, FROZEN_TIMEOUT) {
            Some(Task::Kill)
        } else if !self.seen.data?.is_standby {
            Some(Task::Run(Goal::Demote))
        } else if self.is_unmanaged() || self.seen.lacks_limits || self.is_outdated() {
            Some(Task::Stop)
        } else if !self.seen.is_running {
            Some(Task::Start)
        } else {
            self.replicate(hint)
        }
    }

    fn replicate(&self, hint: Hint) -> Option<Task> {
        let is_overdue = self.ladder.is_due(self.now);
        if let Some(source) = self.source {
            let is_gone = self.lasts(self.since.no_primary, PRIMARY_TIMEOUT)
                && self.sample().is_some_and(|it| !it.is_streaming);
            let is_over = source != hint.names.primary.id || is_gone || is_overdue;
            return is_over.then_some(Task::Disconnect);
        }
        // The end of its WAL may show that it needs a repair. Attempts to connect can hide it.
        let is_judged = !self.ladder.is_stalled() || self.seen.position.is_some();
        if self.seen.process.is_some() && is_judged && self.verdict() == Some(Verdict::Follow) {
            return Some(Task::Follow);
        }
        (is_overdue && self.invalid_line().is_none()).then_some(Task::Kill)
    }

    fn verdict(&self) -> Option<Verdict> {
        let ((named, primary), record) = (self.primary()?, self.own_record()?);
        let (position, newest) = (self.seen.position, self.seen.data?.timeline);
        let log = Log { position, newest, source: record.source(), is_alien: self.is_alien() };
        Some(judge(log, named.id, &primary.history))
    }

    /// Whether the directory has another database, which somebody has used.
    pub(super) fn is_foreign(&self) -> bool {
        let system = self.register.key.as_ref().map(|it| it.1.system);
        self.seen.data.is_some_and(|it| it.is_used && Some(it.identity.system) != system)
    }

    /// Whether a standby has the beginning of a record that the promotion has dropped, and asks for
    /// the next segment with its end. PostgreSQL never leaves that state, and does not rewind it.
    fn is_stuck_at_fork(&self) -> bool {
        let is_stuck = || {
            let (position, requested) = (self.seen.position?, self.sample()?.received?);
            let is_fork = |it: &Timeline| it.begin == position.lsn && *it != position.timeline;
            let is_at_fork = self.primary()?.1.history.timelines.iter().any(is_fork);
            Some(is_at_fork && requested > position.lsn && may_be_requested(requested))
        };
        is_stuck() == Some(true)
    }

    pub(super) fn needed_repair(&self) -> Option<Method> {
        let (primary, _) = self.primary().filter(|_| self.seen.error.is_none())?;
        let Some(record) = self.me().and(self.record) else { return Some(Method::Copy) };
        let lacks_source = matches!(record.role, Role::Recovering(id) if id != primary.id);
        let fails = self.cannot_start() || self.lasts(self.since.starting, START_TIMEOUT);
        let is_stuck = self.is_stuck_at_fork() || self.ladder.needs_copy();
        match self.verdict()? {
            Verdict::Rewind(fork) => Some(Method::Rewind(fork)),
            Verdict::Copy => Some(Method::Copy),
            Verdict::Follow | Verdict::Unknown => {
                (lacks_source || is_stuck || fails && !self.has_recopied).then_some(Method::Copy)
            }
        }
    }
}
