//! The non-critical parts of a running service. Such a part either runs and is checked, or it is
//! given up and stopped as a whole.
//!
//! A job can be dropped at any step. So a part is recorded as given up before it stops, and as
//! running before it starts: nothing then restarts a child whose parent is stopping.

use std::collections::{BTreeMap, BTreeSet};

use super::{Outcome, Runner};
use crate::delta::Delta;
use crate::order::{Failed, Layout, Sequence};

impl Runner {
    /// The non-critical resources that were given up, by service.
    #[must_use]
    pub fn given_up(&self) -> BTreeMap<String, Vec<String>> {
        let memory = self.memory();
        let partial = memory.watches.iter().filter(|(_, watch)| !watch.without.is_empty());
        partial.map(|(name, it)| (name.clone(), it.without.keys().cloned().collect())).collect()
    }

    /// Whether a resource belongs to a part that was given up.
    pub(super) fn is_given_up(&self, service: &str, layout: &Layout<'_>, place: usize) -> bool {
        self.memory().watches.get(service).is_some_and(|watch| watch.rests(layout, place))
    }

    /// Adapts a change to the parts that were given up. Such a part starts if its root restarts, or
    /// is no longer marked as non-critical. Nothing starts inside the others.
    pub(super) fn adapt_to_parts(&self, service: &str, layout: &Layout<'_>, delta: &mut Delta) {
        let memory = self.memory();
        let Some(watch) = memory.watches.get(service) else { return };
        let is_root = |place: &usize| watch.without.contains_key(&layout.resource(*place).id());
        let stays =
            |root: &usize| layout.spare(*root) == Some(*root) && !delta.start.contains(root);
        let (stopped, needed): (Vec<_>, Vec<_>) =
            (0..layout.count()).filter(is_root).partition(stays);
        for root in needed {
            delta.start_too(layout, &layout.subtree(root));
        }
        for root in stopped {
            delta.leave_stopped(layout, &layout.subtree(root));
        }
    }

    /// Executes a sequence that starts the resources in `which` of a running service. Gives up each
    /// part in which a start fails.
    pub(super) async fn start_some(
        &self,
        service: &str,
        layout: &Layout<'_>,
        which: &BTreeSet<usize>,
        mut starts: Sequence<'_, '_>,
    ) -> Outcome {
        let others = (0..layout.count()).filter(|place| !which.contains(place));
        let others: BTreeSet<String> = others.map(|place| layout.resource(place).id()).collect();
        if let Some(watch) = self.memory().watches.get_mut(service) {
            watch.without.retain(|id, _| others.contains(id));
        }
        self.take(service, layout, &mut starts).await;
        // After a critical failure, the whole service stops.
        if starts.failed().is_none() {
            for Failed { place, reason } in starts.spared() {
                (self.log)(&format!("{} did not start: {reason}", layout.resource(*place).id()));
            }
            self.give_up(service, layout, starts.spared(), which).await;
        }
        Outcome::of(&starts, layout)
    }

    /// Gives up the parts with these failures, and stops their resources that are not `stopped`. A
    /// failure of that stop does not affect the service.
    pub(super) async fn give_up(
        &self,
        service: &str,
        layout: &Layout<'_>,
        failures: &[Failed],
        stopped: &BTreeSet<usize>,
    ) {
        let parts = failed_parts(failures, layout);
        for id in parts.keys() {
            (self.log)(&format!("stopping {id}, {service} runs without it"));
        }
        self.memory().watches.entry(service.to_owned()).or_default().without.extend(parts);
        let roots = failures.iter().filter_map(|failed| layout.spare(failed.place));
        let all: BTreeSet<usize> = roots.flat_map(|root| layout.subtree(root)).collect();
        self.stop_some(service, layout, &(&all - stopped)).await;
    }

    /// Repeats the stop of the parts that were given up, if a job was dropped in the middle of it.
    pub(super) async fn finish_stops(&self, service: &str, layout: &Layout<'_>) {
        if self.memory().watches.get(service).is_some_and(|watch| watch.is_stopping) {
            let all = (0..layout.count()).filter(|place| self.is_given_up(service, layout, *place));
            let all = all.collect();
            self.stop_some(service, layout, &all).await;
        }
    }

    async fn stop_some(&self, service: &str, layout: &Layout<'_>, which: &BTreeSet<usize>) {
        let set_stopping = |is_stopping| {
            if let Some(watch) = self.memory().watches.get_mut(service) {
                watch.is_stopping = is_stopping;
            }
        };
        set_stopping(true);
        self.take(service, layout, &mut Sequence::stop(layout, which)).await;
        set_stopping(false);
    }
}

/// The roots of the parts with these failures, and the reasons.
pub(super) fn failed_parts(failures: &[Failed], layout: &Layout<'_>) -> BTreeMap<String, String> {
    let root = |failed: &Failed| {
        let place = layout.spare(failed.place)?;
        Some((layout.resource(place).id(), failed.reason.clone()))
    };
    failures.iter().filter_map(root).collect()
}
