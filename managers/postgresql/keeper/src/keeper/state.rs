//! All that a keeper knows, without I/O. Times are those of its own clock.

use std::collections::BTreeMap;
use std::time::Duration;

use client::register::{Stamp, Standing, Why};
use postgresql::Instance;
use postgresql::key::{CopyId, Hint, Key, Named, Setting};
use postgresql::timeline::Lsn;
use postgresql::view::{Activity, Loss};

use super::duty::Duty;
use super::ladder::Ladder;
use super::stalls::Stalls;
use crate::config::Config;
use crate::group::Cluster;
use crate::observer::sample::Sample;
use crate::observer::{Observation, Writes};
use crate::progress::Progress;
use crate::record::{Lineage, Record, Role};
use crate::report::{Primary, Report};
use crate::server::launch::Refusal;
use crate::server::needs::Needs;
use crate::server::settings::Files;
use crate::server::wal::{Flushed, may_be_requested};

/// The keeper of an older report hangs.
const MAX_REPORT_AGE: Duration = Duration::from_secs(10);

/// The observer of an older observation waits for a disk.
const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(10);

/// Time for a reload. A setting that is not in force after it is overridden.
const RELOAD_TIME: Duration = Duration::from_secs(1);

/// A standby may answer, and then fail again at the same record. It works if it has been at the end
/// of its WAL for this long.
const STANDBY_TRIAL: Duration = Duration::from_secs(3);

/// Time for the primary to drop a partner that leaves.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The register, as a hint.
#[derive(Clone, Default)]
pub(super) struct Register {
    pub(super) key: Option<(Stamp, Key)>,
    /// The era, and the id of the copy of the register on this host. `None` unless it is current.
    pub(super) current: Option<(u64, u64)>,
    pub(super) is_unused: bool,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) now: Duration,
    pub(super) cluster: Cluster,
    pub(super) register: Register,
    pub(super) record: Option<Record>,
    /// An id that is void, because a start has found too little WAL.
    pub(super) restored: Option<CopyId>,
    pub(super) refusal: Option<Refusal>,
    pub(super) platform: String,
    pub(super) seen: Observation,
    pub(super) seen_at: Duration,
    /// Whether that observation has begun after the last change by this keeper.
    pub(super) is_fresh: bool,
    /// The last written values.
    pub(super) setting: Setting,
    pub(super) source: Option<CopyId>,
    /// The last report of each other keeper, and its time.
    pub(super) peers: BTreeMap<u32, (Report, Duration)>,
    pub(super) duty: Duty,
    pub(super) writes: Writes,
    pub(super) stalls: Stalls,
    pub(super) ladder: Ladder,
    pub(super) since: Since,
    /// Starts of the server since it last worked.
    pub(super) starts: u32,
    /// Whether a full copy has been tried against failed starts.
    pub(super) has_recopied: bool,
    /// Until then, the partner is the better choice for a start.
    pub(super) failing_until: Duration,
    pub(super) last_failure: Option<Duration>,
    /// No pairing begins before this time.
    pub(super) pair_at: Duration,
    /// The node with which the last pairing has failed.
    pub(super) unpaired: Option<u32>,
    /// The error of the last task.
    pub(super) error: Option<String>,
    /// Requests of operators, each with the time of its expiry.
    pub(super) preferred: Option<(u32, Duration)>,
    pub(super) consent: Option<(Loss, Duration)>,
    /// The configuration of the primary, for a first copy.
    pub(super) files: Option<(Files, Needs)>,
    /// Time of the signal to end.
    pub(super) leaving: Option<Duration>,
}

/// The times at which conditions have begun. `None` if they do not hold.
#[derive(Clone, Copy, Default)]
pub(super) struct Since {
    /// The server runs, and does not answer.
    pub(super) starting: Option<Duration>,
    /// A standby has replayed the WAL that it had at its start.
    pub(super) replayed: Option<Duration>,
    pub(super) frozen: Option<Duration>,
    pub(super) stopped: Option<Duration>,
    /// A local commit has not ended.
    pub(super) writing: Option<Duration>,
    /// The setting in force is not the written one.
    pub(super) mismatch: Option<Duration>,
    pub(super) no_primary: Option<Duration>,
}

impl Register {
    pub(super) fn read(view: &client::register::View, instance: &Instance, node: u32) -> Self {
        let entry = view.entries.get(&instance.key());
        let key = entry.and_then(|it| Some((it.stamp, serde_json::from_slice(&it.value).ok()?)));
        let current = view.era.as_ref().zip(view.copies.get(&node)).filter(|_| view.is_current());
        let is_unused = matches!(view.standing, Standing::Waiting { why: Why::Unused, .. });
        Self { key, current: current.map(|(era, copy)| (era.id, *copy)), is_unused }
    }

    /// `None` unless a swap is possible.
    pub(super) fn hint(&self) -> Option<Hint> {
        let (stamp, key) = self.key.as_ref().filter(|_| self.current.is_some())?;
        Some(Hint { stamp: *stamp, names: key.names })
    }

    pub(super) fn lineage(&self) -> Option<Lineage> {
        Some(Lineage { era: self.current?.0, epoch: self.key.as_ref()?.1.epoch })
    }
}

impl State {
    pub(super) fn on_observation(&mut self, seen: Observation) {
        let has_lasted = self.lasts(self.since.replayed, STANDBY_TRIAL);
        if seen.sample.as_ref().is_some_and(|it| !it.is_standby || has_lasted) || seen.lacks_limits
        {
            self.starts = 0;
        }
        (self.seen, self.seen_at) = (seen, self.now);
        let awaited = self.register.key.as_ref().and_then(|it| it.1.names.partner);
        let awaited = awaited.map(Named::awaited).into_iter().chain([self.setting]);
        let primary = self.seen.sample.as_ref().filter(|it| !it.is_standby);
        self.stalls.update(self.now, primary, awaited, self.writes);
        let differs = primary.is_some_and(|it| it.setting != self.setting.to_string());
        self.since.mismatch = self.since.mismatch.or(Some(self.now)).filter(|_| differs);
        if self.seen.sample.as_ref().is_some_and(|it| it.is_streaming) {
            (self.error, self.has_recopied) = (None, false);
        }
    }

    pub(super) fn update_timers(&mut self, writes: Writes, is_frozen: bool) {
        let now = self.now;
        if now >= self.seen_at + MAX_OBSERVATION_AGE {
            (self.seen.sample, self.seen.error) = (None, Some("its disk hangs".to_owned()));
        }
        self.peers.retain(|_, (_, at)| now < *at + MAX_REPORT_AGE);
        let goal = self.primary().map(|it| it.1.history.lsn);
        self.ladder.update(now, self.seen.sample.as_ref(), goal);
        self.preferred.take_if(|it| now >= it.1);
        self.consent.take_if(|it| now >= it.1);
        if std::mem::replace(&mut self.writes, writes).begun != writes.begun {
            self.since.writing = None;
        }
        let since = |time: Option<Duration>, holds: bool| time.or(Some(now)).filter(|_| holds);
        // A standby without a primary is idle between its attempts to read more WAL.
        let is_at_end =
            |it: &Sample| self.since.replayed.is_some() || it.is_streaming || it.is_idle;
        self.since = Since {
            starting: since(self.since.starting, self.seen.is_running && self.sample().is_none()),
            replayed: since(self.since.replayed, self.sample().is_some_and(is_at_end)),
            frozen: since(self.since.frozen, is_frozen),
            stopped: since(self.since.stopped, !self.seen.is_running),
            writing: since(self.since.writing, writes.begun > writes.ended),
            no_primary: since(self.since.no_primary, self.primary().is_none()),
            mismatch: self.since.mismatch,
        };
    }

    pub(super) fn lasts(&self, since: Option<Duration>, time: Duration) -> bool {
        since.is_some_and(|it| self.now >= it + time)
    }

    pub(super) const fn sample(&self) -> Option<&Sample> {
        self.seen.sample.as_ref()
    }

    pub(super) const fn config(&self) -> Option<&Config> {
        self.cluster.config.as_ref()
    }

    /// Whether the last start has failed for the files or programs, and not for the data.
    pub(super) fn is_refused(&self) -> bool {
        self.refusal.as_ref().is_some_and(|it| !it.is_for_data)
    }

    pub(super) fn holds(&self, node: u32) -> bool {
        self.config().is_some_and(|it| it.holders.contains(&node))
    }

    pub(super) fn may_serve(&self, node: u32) -> bool {
        self.holds(node) && self.config().is_some_and(|it| !it.resting.contains(&node))
    }

    /// The record, if it is that of the data directory and of this host.
    pub(super) fn own_record(&self) -> Option<Record> {
        let is_host = |it: &Record| self.register.current.is_none_or(|(_, id)| id == it.register);
        let record = self.record.filter(|it| is_host(it) && Some(it.id) != self.restored);
        record.filter(|it| self.seen.data.is_some_and(|data| it.describes(&data)))
    }

    /// The position that the WAL of this copy is known to have reached. Its standbys know of the
    /// last commits before a crash.
    pub(super) fn progress(&self, last: Option<Progress>) -> Option<Progress> {
        let id = self.me().filter(|_| self.is_fresh)?.id;
        let last = last.filter(|it| it.id == id).map(|it| it.flushed);
        let flushed = match self.sample() {
            Some(sample) if !sample.is_standby => sample.flushed,
            Some(sample) => {
                // A timeline that is too old only makes the position count up to its end.
                let received = last.zip(sample.received).map(|(last, lsn)| Flushed { lsn, ..last });
                sample.flushed.or(received).filter(|it| !may_be_requested(it.lsn)).max(last)
            }
            None => {
                let standbys = self.peers.values().filter_map(|it| it.0.flushed);
                standbys.filter(|it| it.0 == id).map(|it| it.1).chain(last).max()
            }
        };
        Some(Progress { id, flushed: flushed? })
    }

    /// `None` without usable data.
    pub(super) fn me(&self) -> Option<Named> {
        let record = self.own_record().filter(|it| it.role != Role::Repairing)?;
        Some(Named { node: self.cluster.node, id: record.id })
    }

    pub(super) fn is_named_primary(&self) -> bool {
        let primary = self.register.key.as_ref().map(|it| it.1.names.primary);
        primary.zip(self.me()).is_some_and(|(primary, me)| primary.is(me))
    }

    /// Whether this copy runs as the primary of the service.
    pub(super) fn leads(&self) -> bool {
        matches!(self.duty, Duty::Starting | Duty::Running)
            && self.is_named_primary()
            && self.sample().is_some_and(|it| !it.is_standby)
    }

    pub(super) fn is_alien(&self) -> bool {
        let is_other = |it: &Record| self.register.lineage().is_some_and(|own| own != it.lineage);
        self.own_record().is_none_or(|it| it.is_alien || is_other(&it))
    }

    /// The report of a copy on another node.
    pub(super) fn report_of(&self, copy: Named) -> Option<&Report> {
        self.peers.get(&copy.node).map(|it| &it.0).filter(|it| it.id == Some(copy.id))
    }

    /// The primary that the key names, if it runs on another node.
    pub(super) fn primary(&self) -> Option<(Named, &Primary)> {
        let named = self.register.key.as_ref()?.1.names.primary;
        Some((named, self.report_of(named)?.primary.as_ref()?))
    }

    pub(super) fn has_other_platform(&self, copy: Named) -> bool {
        self.report_of(copy).is_some_and(|it| it.platform != self.platform)
    }

    pub(super) fn is_overridden(&self) -> bool {
        self.since.mismatch.is_some_and(|it| self.seen_at >= it + RELOAD_TIME)
    }

    /// Whether the partner would do better than a primary that fails.
    pub(super) fn has_ready_partner(&self) -> bool {
        let partner = self.register.hint().and_then(|it| it.names.partner);
        partner.filter(|it| self.may_serve(it.node)).and_then(|it| self.report_of(it)).is_some_and(
            |it| {
                matches!(it.activity, Activity::Streaming | Activity::Disconnected)
                    && it.has_room
                    && !it.is_leaving
            },
        )
    }

    /// The other nodes with a copy, and the WAL that a standby has to keep for each.
    pub(super) fn slot_positions(&self) -> BTreeMap<u32, Lsn> {
        let holders = self.config().into_iter().flat_map(|it| &it.holders).copied();
        let needs = |node: u32| match self.primary() {
            Some((named, primary)) if named.node == node => primary.history.lsn,
            Some((_, primary)) => primary.slots.get(&node).copied().unwrap_or(0),
            None => 0,
        };
        holders.filter(|it| *it != self.cluster.node).map(|it| (it, needs(it))).collect()
    }

    /// Whether the keeper may end.
    pub(super) fn has_left(&self) -> bool {
        let is_removed = self.cluster.node != 0 && self.config().is_none();
        let partner = self.register.hint().and_then(|it| it.names.partner);
        let is_awaited = partner.is_some() && partner == self.me() && self.primary().is_some();
        is_removed && self.duty == Duty::None && self.is_fresh
            || self.leaving.is_some() && !is_awaited
            || self.lasts(self.leaving, LEAVE_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Observation, Sample, State, Writes};

    #[test]
    fn the_starts_of_a_standby_count_until_it_has_replayed_its_wal() {
        let mut state = State { starts: 2, ..State::default() };
        let mut starts_after_a_minute = |is_streaming| {
            for _ in 0..60 {
                let sample = Some(Sample { is_standby: true, is_streaming, ..Sample::default() });
                state.now += Duration::from_secs(1);
                state.on_observation(Observation { sample, ..Observation::default() });
                state.update_timers(Writes::default(), false);
            }
            state.starts
        };
        assert_eq!(starts_after_a_minute(false), 2);
        assert_eq!(starts_after_a_minute(true), 0);
    }
}
