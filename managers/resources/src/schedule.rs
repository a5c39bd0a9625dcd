//! Schedule of the health checks of a running service, and rate limits for restarts and tolerated
//! failures.
//!
//! The module reads no clock. All times are passed in, relative to the start of the runner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::order::Layout;
use crate::plan::RateLimit;

/// Interval for services without any checks.
const IDLE_INTERVAL: Duration = Duration::from_secs(3600);

/// State of the health checks of one service.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Watch {
    /// Time of the last check, by resource and check depth.
    last: BTreeMap<(String, u32), Duration>,
    /// Whether the checks were interrupted. The least thorough one of each resource is due then.
    is_stale: bool,
    /// Resources for which the same applies, because they may have ended.
    expired: BTreeSet<String>,
    /// Times of the tolerated failures of each resource.
    ignored: BTreeMap<String, Vec<Duration>>,
    /// Times of the restarts of each resource.
    restarted: BTreeMap<String, Vec<Duration>>,
    /// Non-critical resources that were given up, with the reasons.
    pub without: BTreeMap<String, String>,
    /// Whether the stop of such a resource has not finished.
    pub(crate) is_stopping: bool,
    /// The root of an independent subtree whose restart has not finished.
    pub(crate) restarting: Option<String>,
    /// Resources whose last check had no result, with the reasons.
    pub unanswered: BTreeMap<String, String>,
}

impl Watch {
    /// Starts the schedule of a service that has just started.
    #[must_use]
    pub(crate) fn new(layout: &Layout<'_>, now: Duration) -> Self {
        let mut watch = Self::default();
        watch.renew(layout, now);
        watch
    }

    /// Adds resources that have just been started.
    pub(crate) fn renew(&mut self, layout: &Layout<'_>, now: Duration) {
        for (id, depth, _) in (0..layout.count()).flat_map(|place| checks(layout, place)) {
            self.last.entry((id, depth)).or_insert(now);
        }
    }

    /// Makes a check of every resource due, whatever its interval is.
    pub(crate) const fn expire(&mut self) {
        self.is_stale = true;
    }

    /// Makes a check of one resource due.
    pub(crate) fn expire_resource(&mut self, id: &str) {
        self.expired.insert(id.to_owned());
    }

    /// Returns the resources to check now, with the deepest check that is due for each.
    pub(crate) fn due(&mut self, layout: &Layout<'_>, now: Duration) -> Vec<(usize, u32)> {
        let mut due = Vec::new();
        let is_stale = std::mem::take(&mut self.is_stale);
        for place in 0..layout.count() {
            let resource = layout.resource(place);
            let id = resource.id();
            if self.rests(layout, place) {
                continue;
            }
            let status = resource.actions.iter().filter(|it| it.name == "status");
            let ready = status.filter(|action| {
                let last = self.last.get(&(id.clone(), action.depth)).copied();
                let waited = now.saturating_sub(last.unwrap_or_default());
                !action.interval.is_zero() && waited >= action.interval
            });
            let deepest = ready.map(|action| action.depth).max();
            let lightest = || checks(layout, place).iter().map(|it| it.1).min();
            let is_due = self.expired.remove(&id) || is_stale;
            let depth = if is_due { deepest.or_else(lightest) } else { deepest };
            let Some(depth) = depth else { continue };
            // A deep check includes the less thorough ones.
            let seen = self.last.iter_mut().filter(|((of, at), _)| *of == id && *at <= depth);
            seen.for_each(|(_, last)| *last = now);
            due.push((place, depth));
        }
        due
    }

    /// Time until the next check.
    #[must_use]
    pub(crate) fn next(&self, layout: &Layout<'_>, now: Duration) -> Duration {
        let active = (0..layout.count()).filter(|place| !self.rests(layout, *place));
        let left = active.flat_map(|place| checks(layout, place)).map(|(id, depth, interval)| {
            let last = self.last.get(&(id, depth)).copied().unwrap_or(now);
            (last + interval).saturating_sub(now)
        });
        left.min().unwrap_or(IDLE_INTERVAL)
    }

    /// Whether the resource or one of its ancestors was given up.
    #[must_use]
    pub(crate) fn rests(&self, layout: &Layout<'_>, place: usize) -> bool {
        let mut lineage = layout.lineage(place);
        lineage.any(|place| self.without.contains_key(&layout.resource(place).id()))
    }

    /// Whether the failed check of a resource is tolerated. Each call counts as a failure.
    pub(crate) fn ignores(&mut self, id: &str, bound: RateLimit, now: Duration) -> bool {
        bound.most > 0 && count(self.ignored.entry(id.to_owned()).or_default(), bound, now)
    }

    /// Whether the resource may restart without a recovery of the whole service. Each call counts
    /// as a restart.
    pub(crate) fn restarts(&mut self, id: &str, bound: RateLimit, now: Duration) -> bool {
        bound.most == 0 || count(self.restarted.entry(id.to_owned()).or_default(), bound, now)
    }
}

/// Records an event if the limit allows it. Otherwise clears the record, so that counting starts
/// again.
fn count(times: &mut Vec<Duration>, bound: RateLimit, now: Duration) -> bool {
    let young =
        |time: &Duration| bound.within.is_zero() || now.saturating_sub(*time) < bound.within;
    times.retain(young);
    let room = times.len() < usize::try_from(bound.most).unwrap_or(usize::MAX);
    if room {
        times.push(now);
    } else {
        times.clear();
    }
    room
}

/// Resource, depth and interval of each periodic check.
fn checks(layout: &Layout<'_>, place: usize) -> Vec<(String, u32, Duration)> {
    let resource = layout.resource(place);
    let status = resource.actions.iter().filter(|it| it.name == "status");
    let status = status.filter(|it| !it.interval.is_zero());
    status.map(|it| (resource.id(), it.depth, it.interval)).collect()
}

#[cfg(test)]
mod tests;
