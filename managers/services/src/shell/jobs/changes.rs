//! Applies new definitions to running services.
//!
//! A change acts on the difference between two definitions, so it relies on all steps of the one
//! before. Like a start, it is therefore completed unless the service must stop. Further changes
//! and other jobs wait for it, and fail if it has failed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use resources::Service;
use resources::delta::Delta;
use resources::order::Layout;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::steps::{broken, demote};
use super::{Jobs, News, put_first};
use crate::machine::Job;

/// Maximum number of unfinished changes of a service. A further one fails the service.
const MAX_CHANGES: usize = 32;

/// Why a new definition was not applied.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error("its change was aborted")]
    Aborted,
    #[error("{MAX_CHANGES} changes have not finished")]
    TooMany,
    /// A primary was not demoted, for this reason.
    #[error("{0}")]
    Demotion(String),
    /// A resource did not stop or start, for this reason.
    #[error("{0}")]
    Resource(String),
}

/// The changes of a service since its last stop. Dropping this aborts them.
pub(super) struct Changes {
    tasks: JoinSet<()>,
    /// The definitions that they have reached so far, newest first. A stop by a later one would
    /// skip running children.
    reached: watch::Sender<Vec<Arc<Service>>>,
    /// The result of the last one, when it has ended.
    last: watch::Receiver<Option<Result<(), ChangeError>>>,
}

impl Jobs {
    /// Whether resources of a running service may restart, because its definition has changed.
    /// After a failure, the service does not count as running before its recovery.
    pub(in crate::shell) fn is_changing(&self, name: &str) -> bool {
        self.changes.get(name).is_some_and(|it| *it.last.borrow() != Some(Ok(())))
    }

    /// Whether a change may have demoted a primary, which the state still shows as running.
    pub(in crate::shell) fn may_be_demoted(&self, primary: &str, instance: &str) -> bool {
        let used = self.had.get(primary).and_then(|all| all.first());
        let is_promoted = used.is_some_and(|it| self.runner.is_promoted(it));
        !is_promoted || self.is_changing(primary) || self.is_changing(instance)
    }

    /// The services whose new definitions are being applied, or have to be.
    pub(in crate::shell) fn unchanged(&self) -> impl Iterator<Item = &String> {
        let changing = self.changes.keys().filter(|name| self.is_changing(name));
        changing.chain(self.redefined.iter().filter(|name| self.definitions_of(name).is_some()))
    }

    /// Whether a running service has exactly the resources of its newest definition.
    pub(in crate::shell) fn is_applied(&self, name: &str) -> bool {
        let Some((used, older)) = self.had.get(name).and_then(|it| it.split_first()) else {
            return false;
        };
        self.is_watched(name)
            && !self.is_changing(name)
            && self.definitions_of(name).is_none()
            && self.runner.leftovers(used, older).is_empty()
    }

    /// Sets the services whose new definitions wait for claims.
    pub(in crate::shell) fn defer_changes<'n>(&mut self, names: impl Iterator<Item = &'n String>) {
        let before = std::mem::replace(&mut self.deferred, names.cloned().collect());
        self.granted.extend(before.difference(&self.deferred).cloned());
    }

    /// Begins the changes that have got their claims.
    pub(in crate::shell) fn resume_changes(&mut self) {
        for name in std::mem::take(&mut self.granted) {
            if self.is_watched(&name) {
                self.change(&name);
            }
        }
    }

    /// The definition in use and the configured one, if they differ.
    pub(super) fn definitions_of(&self, name: &str) -> Option<(&Arc<Service>, &Arc<Service>)> {
        let (old, new) = (self.had.get(name)?.first()?, self.services.get(name)?);
        (!Arc::ptr_eq(old, new) && old.root != new.root).then_some((old, new))
    }

    /// Waits for the present changes of a service. The timeouts of its agents limit that.
    pub(super) fn changed(
        &self,
        name: &str,
    ) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        let last = self.changes.get(name).map(|it| it.last.clone());
        async move {
            let Some(mut last) = last else { return Ok(()) };
            let result = last.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
            result.unwrap_or(Err(ChangeError::Aborted))
        }
    }

    /// Applies a changed definition to a running service, and watches it. Returns `false` if there
    /// is no change, or if it waits for claims or for the end of the maintenance mode.
    pub(super) fn change(&mut self, name: &str) -> bool {
        let is_held = self.maintenance.load(Ordering::Relaxed) || self.deferred.contains(name);
        let Some((old, new)) = self.definitions_of(name).filter(|_| !is_held) else { return false };
        let (old, new) = (Arc::clone(old), Arc::clone(new));
        let (earlier, is_changing) = (self.changed(name), self.is_changing(name));
        let (mut tasks, reached) = match self.changes.remove(name).filter(|_| is_changing) {
            Some(changes) => (changes.tasks, changes.reached),
            None => (JoinSet::new(), watch::Sender::new(self.had[name].clone())),
        };
        self.had(name, &new);
        let work = self.apply(old, new, reached.clone());
        let (result, last) = watch::channel(None);
        while tasks.try_join_next().is_some() {}
        if tasks.len() < MAX_CHANGES {
            let (busy, reports) = (self.busy(name), self.reports.0.clone());
            tasks.spawn(async move {
                let applied = async {
                    earlier.await?;
                    let _alone = busy.lock().await;
                    work.await
                };
                result.send_replace(Some(applied.await));
                // A full queue wakes the manager too.
                let _ = reports.try_send(News::Applied);
            });
        } else {
            result.send_replace(Some(Err(ChangeError::TooMany)));
        }
        self.changes.insert(name.to_owned(), Changes { tasks, reached, last });
        self.begin(name, Job::Watch, true, None);
        true
    }

    /// The definitions whose parts may be running now, newest first.
    pub(super) fn reached(&self, name: &str) -> Option<Vec<Arc<Service>>> {
        match self.changes.get(name).filter(|_| self.is_changing(name)) {
            Some(changes) => Some(changes.reached.borrow().clone()),
            None => self.had.get(name).cloned(),
        }
    }

    /// Aborts the changes of a service that must stop.
    pub(in crate::shell) fn abort_changes(&mut self, name: &str) {
        let reached = self.reached(name).unwrap_or_default();
        self.changes.remove(name);
        let Some(had) = self.had.get_mut(name) else { return };
        if let Some(running) = reached.first().filter(|it| had.first() != Some(it)) {
            self.interrupted.insert(name.to_owned(), Arc::clone(running));
        }
        for service in reached {
            if !had.contains(&service) {
                had.push(service);
            }
        }
    }

    /// The steps of one change. It takes its place among the jobs of its clone at once.
    fn apply(
        &mut self,
        old: Arc<Service>,
        new: Arc<Service>,
        reached: watch::Sender<Vec<Arc<Service>>>,
    ) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        let (runner, journal) = (Arc::clone(&self.runner), self.journal.clone());
        // Instances sort before their primaries, so they restart before the next promotion.
        let locked = self.clone_locks.queue(&new);
        let stops = !Delta::between(&Layout::new(&old.root), &Layout::new(&new.root)).is_quiet();
        let had = |name: &str| self.had.get(name).cloned();
        let primaries = if stops { self.primaries(&old, had) } else { Vec::new() };
        async move {
            let alone = locked.await;
            if let Some(words) = demote(&runner, &primaries).await {
                return Err(ChangeError::Demotion(words));
            }
            let reach = || reached.send_modify(|all| put_first(all, &new));
            let applied = runner.apply(&old, &new, reach).await;
            drop(alone);
            journal.log_service(&new.name, &applied.delta.to_string());
            runner.hold_triggers(&new, true).await;
            let Some(why) = broken(&applied.outcome) else { return Ok(()) };
            journal.log_service(&new.name, &format!("the change has failed: {why}"));
            Err(ChangeError::Resource(why))
        }
    }
}
