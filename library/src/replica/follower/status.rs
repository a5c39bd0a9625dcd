//! The status, the views and the log of a guest. The facts about the voters are those of the voter
//! that it follows.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::{info, warn};

use super::{Follower, TICK};
use crate::guest::wire::{CONDITIONS, Health, RISKS};
use crate::overview::Summary;
use crate::replica::driver::LOG_DELAY;
use crate::replication::Identity;
use crate::replication::wire::Position;
use crate::{Condition, Machine, Member, ReplicaStatus, Status, View, Wait, lock};

#[derive(Default)]
pub(super) struct Shown {
    /// Why the last voter was left, for the log.
    pub(super) cause: String,
    applied: Position,
    /// The time of the next sample.
    due: Duration,
    waiting_since: Option<Duration>,
    logged: Option<Wait>,
}

impl<M: Machine> Follower<M> {
    /// The lease table publishes the views of the node.
    pub(super) fn on_health(&mut self, health: Health) {
        if self.shared.hooks.is_some() && !health.voters.is_empty() {
            let (members, voters) = (Member::list(&health.members), Member::list(&health.voters));
            self.place.host.views().publish(View { members, voters, quorate: health.quorate });
        }
        self.health = health;
    }

    /// Updates the status, and wakes the tasks that wait for a change.
    pub(super) fn publish(&mut self) {
        let now = self.place.host.now();
        if let Some(hooks) = &self.shared.hooks {
            (hooks.on_applied)(&mut lock(&self.shared.machine), now);
        }
        let mut has_changed = lock(&self.shared.status).waiting != self.waiting;
        if has_changed || now >= self.shown.due {
            self.shown.due = now + TICK;
            has_changed |= self.sample();
            self.log(now);
        }
        if std::mem::replace(&mut self.shown.applied, self.applied) != self.applied || has_changed {
            self.shared.changed.notify_waiters();
        }
    }

    /// Returns whether the status of the replica has changed.
    fn sample(&self) -> bool {
        let Self { place, shared, health, waiting, .. } = self;
        let mut problems: BTreeMap<_, _> =
            health.problems.iter().map(|(node, it)| (*node, CONDITIONS.decode(*it))).collect();
        problems.extend(waiting.map(|reason| (place.node, Condition::Waiting(reason))));
        let nodes = |wanted| problems.iter().filter(|it| *it.1 == wanted).map(|it| *it.0).collect();
        let status = Status {
            waiting: *waiting,
            unresponsive: nodes(Condition::Unresponsive),
            differing: nodes(Condition::Differs),
            risk: health.risk.map(|it| RISKS.decode(it)),
            ahead: None,
            sequencer: health.sequencer,
            stopped: None,
        };
        let replica = ReplicaStatus {
            status: status.clone(),
            applied: self.applied.index,
            lag: health.lag.clone(),
            pending: self.calls.len(),
            keys: shared.count_keys.get().map(|count| count(&lock(&shared.machine))),
            log_bytes: 0,
            snapshot_bytes: 0,
        };
        shared.listing.publish(replica, problems, Vec::new());
        let identity = self.history.as_ref().filter(|_| shared.hooks.is_some()).map(Identity::of);
        let summary = Summary { is_ready: waiting.is_none(), identity, ..Summary::default() };
        place.overview.publish(&place.group, summary);
        std::mem::replace(&mut *lock(&shared.status), status.clone()) != status
    }

    fn log(&mut self, now: Duration) {
        let (group, Shown { cause, waiting_since, logged, .. }) =
            (&self.place.group, &mut self.shown);
        let Some(wait) = self.waiting else {
            *waiting_since = None;
            if logged.take().is_some() {
                info!(group, "the replica is ready");
            }
            return;
        };
        // The voters can give different reasons, which then alternate.
        let since = waiting_since.get_or_insert(now);
        if now >= *since + LOG_DELAY && logged.replace(wait) != Some(wait) {
            *since = now;
            warn!(group, cause, "the replica is waiting: {wait}");
        }
    }
}
