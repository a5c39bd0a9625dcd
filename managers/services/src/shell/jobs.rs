//! Runs the resource agents of the services on this node. Each service has one job at a time, and
//! services do not wait for each other.
//!
//! A service is not reported as absent before this manager has its definition, since only that
//! lists the resources to probe.

mod changes;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use resources::{Runner, Service, Shared};
use tokio::sync::{Mutex, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use self::changes::Changes;
use self::steps::{demote, look, started, stop, watch};
use super::journal::Journal;
use super::old_configurations;
use super::promotable::CloneLocks;
use crate::machine::{CheckReport, Job, Outcome, Phase};

/// Capacity of the queue that reports unanswered checks to the manager.
const MAX_REPORTS: usize = 64;

/// Maximum number of definitions that are kept for a running service, so that a stop includes the
/// resources of older ones.
const MAX_DEFINITIONS: usize = old_configurations::MAX;

/// The status names an action of an agent that takes longer.
pub(super) const SLOW_ACTION: Duration = Duration::from_secs(2);

pub(super) struct Jobs {
    runner: Arc<Runner>,
    journal: Journal,
    /// Definitions from the current configuration.
    services: BTreeMap<String, Arc<Service>>,
    /// Definitions whose parts may be running here after all changes, newest first.
    had: BTreeMap<String, Vec<Arc<Service>>>,
    works: BTreeMap<String, Work>,
    /// Held while the agents of a service are running, including those of an aborted job.
    busy: BTreeMap<String, Arc<Mutex<()>>>,
    /// Jobs of services whose definition has not reached this node yet.
    pending: BTreeMap<String, Job>,
    ends: JoinSet<(String, u64, Outcome)>,
    begun: u64,
    /// Names of all services in the replicated state, configured or not.
    known: BTreeSet<String>,
    reports: (mpsc::Sender<News>, mpsc::Receiver<News>),
    /// Whether the cluster is in maintenance mode: running services are only checked.
    maintenance: Arc<AtomicBool>,
    clone_locks: CloneLocks,
    changes: BTreeMap<String, Changes>,
    /// The definition that ran when the changes of a service were aborted. Its stop begins with it.
    interrupted: BTreeMap<String, Arc<Service>>,
    /// Services that the last configuration has changed while parts of them may have been running.
    redefined: BTreeSet<String>,
    /// Services whose new definitions wait for claims, and those that have got them since the last
    /// call of [`Jobs::resume_changes`].
    deferred: BTreeSet<String>,
    granted: BTreeSet<String>,
    /// Removed services that are known to have stopped here. Their definitions are gone.
    ended: BTreeSet<String>,
}

/// Notifications for the manager.
pub(super) enum News {
    Ended(String, Outcome),
    /// The service is left as it is after this result of a check.
    Unanswered(String, CheckReport),
    /// A part of the service has failed for this reason, and the rest keeps running.
    Repaired(String, String),
    /// The unit of the service has ended for this reason, and was started again.
    Restarted(String, String),
    /// A new definition was applied to a running service.
    Applied,
}

struct Work {
    number: u64,
    job: Job,
    handle: AbortHandle,
}

impl Jobs {
    pub(super) fn new(runner: Runner, journal: Journal) -> Self {
        Self {
            runner: Arc::new(runner),
            journal,
            services: BTreeMap::new(),
            had: BTreeMap::new(),
            works: BTreeMap::new(),
            busy: BTreeMap::new(),
            pending: BTreeMap::new(),
            ends: JoinSet::new(),
            begun: 0,
            known: BTreeSet::new(),
            reports: mpsc::channel(MAX_REPORTS),
            maintenance: Arc::default(),
            clone_locks: CloneLocks::default(),
            changes: BTreeMap::new(),
            interrupted: BTreeMap::new(),
            redefined: BTreeSet::new(),
            deferred: BTreeSet::new(),
            granted: BTreeSet::new(),
            ended: BTreeSet::new(),
        }
    }

    /// Definitions from the current configuration.
    pub(super) const fn definitions(&self) -> &BTreeMap<String, Arc<Service>> {
        &self.services
    }

    /// The addresses of the configured services that have some.
    pub(super) fn addresses(&self) -> BTreeMap<String, Vec<String>> {
        let of = |(name, service): (&String, &Arc<Service>)| {
            let addresses = service.root.all().into_iter().filter(|it| it.kind == "ip");
            let addresses: Vec<String> = addresses.map(|it| it.name.clone()).collect();
            (!addresses.is_empty()).then(|| (name.clone(), addresses))
        };
        self.services.iter().filter_map(of).collect()
    }

    /// The non-critical resources that were given up, by service.
    pub(super) fn given_up(&self) -> BTreeMap<String, Vec<String>> {
        self.runner.given_up()
    }

    /// Whether resources of a running service are being changed or started again.
    pub(super) fn is_in_flux(&self, name: &str) -> bool {
        self.is_changing(name) || self.runner.is_restarting(name)
    }

    /// The services whose resources are starting or stopping.
    fn working(&self) -> impl Iterator<Item = &String> {
        let is_working = |(name, it): &(&String, &Work)| {
            it.number > 0 && (matches!(it.job, Job::Start | Job::Stop) || self.is_in_flux(name))
        };
        self.works.iter().filter(is_working).map(|(name, _)| name)
    }

    pub(super) fn is_working(&self) -> bool {
        self.working().next().is_some()
    }

    /// The action that delays each start or stop, and its deadline as Unix time.
    pub(super) fn slow_actions(&self) -> (BTreeMap<String, String>, BTreeMap<String, u64>) {
        let slow = |name: &String| {
            let (action, deadline) = self.runner.slow_action(name, SLOW_ACTION)?;
            let deadline = deadline.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            Some(((name.clone(), action), (name.clone(), deadline)))
        };
        self.working().filter_map(slow).unzip()
    }

    fn is_watched(&self, name: &str) -> bool {
        self.works.get(name).is_some_and(|work| work.job == Job::Watch && work.number > 0)
    }

    pub(super) const fn runner(&self) -> &Arc<Runner> {
        &self.runner
    }

    pub(super) fn shared(&self) -> &Shared {
        self.runner.shared()
    }

    /// Starts or ends the maintenance mode.
    pub(super) fn maintain(&self, on: bool) {
        self.maintenance.store(on, Ordering::Relaxed);
    }

    /// Starts a job. `ran` is whether the service ran until now, here or on another node. `hang` is
    /// the timeout of a health check that has got no answer from it.
    pub(super) fn run(&mut self, name: &str, job: Job, ran: bool, hang: Option<Duration>) {
        if job == Job::Stop {
            self.abort_changes(name);
        }
        if job != Job::Watch || !self.change(name) {
            self.begin(name, job, ran, hang);
        }
    }

    fn begin(&mut self, name: &str, job: Job, ran: bool, hang: Option<Duration>) {
        let known = self.services.get(name).cloned();
        let had = self.had.get(name).cloned().unwrap_or_default();
        let Some(service) = had.first().filter(|_| job != Job::Start).cloned().or(known) else {
            self.pending.insert(name.to_owned(), job);
            return;
        };
        if matches!(job, Job::Start | Job::Watch) {
            self.had(name, &service);
        }
        let all = if had.is_empty() { vec![Arc::clone(&service)] } else { had };
        let all: Vec<_> = all.iter().map(|it| self.own_part(it)).collect();
        let interrupted = self.interrupted.get(name).map(|it| self.own_part(it));
        let (runner, journal) = (Arc::clone(&self.runner), self.journal.clone());
        let (reports, maintenance) = (self.reports.0.clone(), Arc::clone(&self.maintenance));
        let changes = matches!(job, Job::Start | Job::Stop) && !service.root.children.is_empty();
        let locked = changes.then(|| self.clone_locks.queue(&service));
        let primaries = self.primaries(&service, |name| self.reached(name));
        self.spawn(name, job, async move {
            let _alone = match locked {
                Some(locked) => locked.await,
                None => None,
            };
            match job {
                Job::Look => look(&runner, &all, &journal, &reports).await,
                Job::Start if ran => started(&runner.start(&service.as_it_ran()).await),
                Job::Start => started(&runner.start(&service).await),
                Job::Stop => match demote(&runner, &primaries).await {
                    Some(words) => Outcome::NotStopped(words),
                    None => {
                        // Only the second result counts, because the change may repair the stop.
                        stop(&runner, interrupted.as_slice(), hang).await;
                        stop(&runner, &all, hang).await
                    }
                },
                Job::Watch => watch(&runner, &all, &maintenance, &journal, &reports).await,
            }
        });
    }

    /// The definitions of the primary that may run on top of an instance. Empty for other services.
    fn primaries(
        &self,
        instance: &Service,
        had: impl Fn(&str) -> Option<Vec<Arc<Service>>>,
    ) -> Vec<Arc<Service>> {
        if !instance.is_clone() || instance.root.children.is_empty() {
            return Vec::new();
        }
        let (clone, name) = (instance.root.id(), format!("service:{}", instance.root.name));
        let all = had(&name).into_iter().flatten().chain(self.services.get(&name).cloned());
        let mut all: Vec<_> = all.filter(|it| it.promotes() == Some(&clone)).collect();
        all.dedup();
        all.iter().map(|it| self.own_part(it)).collect()
    }

    /// A definition without the resources that have passed to other services.
    fn own_part(&self, service: &Service) -> Arc<Service> {
        let configured = self.services.get(&service.name).map(Arc::as_ref);
        Arc::new(self.runner.without_passed_on(service, configured))
    }

    /// Time limit for the agents of a service in this phase, on any node.
    pub(super) fn limit(&self, name: &str, phase: Phase) -> Duration {
        let policy = self.services.get(name).map(|service| &service.policy);
        policy.map_or(Duration::ZERO, |policy| match phase {
            Phase::Starting => policy.start_limit,
            Phase::Stopping => policy.stop_limit,
            Phase::New | Phase::Idle | Phase::Started | Phase::Failed => Duration::ZERO,
        })
    }

    fn spawn(
        &mut self,
        name: &str,
        job: Job,
        work: impl Future<Output = Outcome> + Send + 'static,
    ) {
        self.begun += 1;
        let (number, owned) = (self.begun, name.to_owned());
        if let Some(before) = self.works.remove(name) {
            before.handle.abort();
        }
        let (changed, busy) = (self.changed(name), self.busy(name));
        let maintenance = Arc::clone(&self.maintenance);
        let handle = self.ends.spawn(async move {
            let outcome = match (changed.await.map_err(|why| why.to_string()), job) {
                (Err(why), Job::Look) => Outcome::Partly(why),
                (Err(why), Job::Start) => Outcome::NotStarted(why),
                (Err(why), Job::Watch) if !maintenance.load(Ordering::Relaxed) => {
                    Outcome::Broken(why)
                }
                (Ok(()), _) | (Err(_), Job::Stop | Job::Watch) => {
                    let _alone = busy.lock().await;
                    work.await
                }
            };
            (owned, number, outcome)
        });
        self.works.insert(name.to_owned(), Work { number, job, handle });
    }

    fn busy(&mut self, name: &str) -> Arc<Mutex<()>> {
        Arc::clone(self.busy.entry(name.to_owned()).or_default())
    }

    fn had(&mut self, name: &str, service: &Arc<Service>) {
        put_first(self.had.entry(name.to_owned()).or_default(), service);
    }

    /// Aborts a job. Its result is discarded. Changes continue.
    pub(super) fn abort(&mut self, name: &str) {
        self.pending.remove(name);
        if let Some(work) = self.works.get_mut(name) {
            work.handle.abort();
            work.number = 0;
            if work.job == Job::Watch {
                // Somebody may stop a resource by hand before the checks resume, as in a freeze.
                self.runner.expire_checks(name);
            }
        }
    }

    /// Waits for the next notification, without a timeout.
    pub(super) async fn next(&mut self) -> News {
        loop {
            let ended = tokio::select! {
                Some(news) = self.reports.1.recv() => return news,
                Some(ended) = self.ends.join_next() => ended,
            };
            // An aborted job has no result.
            let Ok((name, number, outcome)) = ended else { continue };
            if self.works.get(&name).is_some_and(|work| work.number == number) {
                self.works.remove(&name);
                if matches!(outcome, Outcome::Stopped | Outcome::Absent) {
                    self.drop_definitions(&name);
                }
                return News::Ended(name, outcome);
            }
        }
    }

    /// Accepts the confirmation of an operator that nothing of a service runs here.
    pub(super) fn forget(&mut self, name: &str) {
        for service in self.had.get(name).into_iter().flatten().chain(self.services.get(name)) {
            self.runner.forget(service);
        }
        self.drop_definitions(name);
    }

    fn drop_definitions(&mut self, name: &str) {
        self.interrupted.remove(name);
        if !self.services.contains_key(name) {
            self.ended.insert(name.to_owned());
        }
        if self.had.remove(name).is_some_and(|had| had.len() > 1) {
            // An older definition may have contained other systemd units.
            self.restore_triggers();
        }
    }

    /// Stores the names of the services in the replicated state. A service that is no longer listed
    /// is not running on any node.
    pub(super) fn know<'n>(&mut self, names: impl Iterator<Item = &'n String>) {
        let known = names.cloned().collect();
        let before = std::mem::replace(&mut self.known, known);
        if !before.is_subset(&self.known) {
            self.restore_triggers();
        }
    }

    /// Restores the sockets and timers of systemd units that no longer belong to any service.
    fn restore_triggers(&self) {
        let had = self.had.iter().filter(|(name, _)| self.known.contains(*name));
        let had = had.flat_map(|(_, had)| had);
        let services: Vec<_> = self.services.values().chain(had).cloned().collect();
        let runner = Arc::clone(&self.runner);
        tokio::spawn(async move { runner.restore_triggers(&services).await });
    }

    /// Applies a new configuration. Running services are changed only where their definitions
    /// differ.
    pub(super) fn configure(&mut self, services: BTreeMap<String, Arc<Service>>) {
        // A service that reuses a name must not stop the resources of the removed one.
        self.had.retain(|name, _| {
            let is_added = services.contains_key(name) && !self.services.contains_key(name);
            !is_added || self.works.contains_key(name) || self.runner.has_started(name)
        });
        for (name, old) in std::mem::replace(&mut self.services, services) {
            let new = self.services.get(&name).cloned();
            let idle = !self.had.contains_key(&name) && !self.works.contains_key(&name);
            match new {
                // The removed service may still have to be stopped.
                None => drop(self.had.entry(name).or_insert_with(|| vec![old])),
                // systemd may have started a new resource of the service here.
                Some(new) if idle && old.root != new.root => {
                    let (runner, journal) = (Arc::clone(&self.runner), self.journal.clone());
                    let reports = self.reports.0.clone();
                    let look = async move { look(&runner, &[new], &journal, &reports).await };
                    self.spawn(&name, Job::Look, look);
                }
                Some(_) => {}
            }
        }
        self.ended.retain(|name| self.known.contains(name) && !self.services.contains_key(name));
        self.busy.retain(|_, lock| Arc::strong_count(lock) > 1);
        let redefined = self.had.keys().filter(|name| self.definitions_of(name).is_some());
        self.redefined = redefined.cloned().collect();
        self.restore_triggers();
        for name in Vec::from_iter(self.works.keys().filter(|it| self.is_watched(it)).cloned()) {
            self.change(&name);
        }
        let known = |name: &String| self.services.contains_key(name);
        let waited = std::mem::take(&mut self.pending);
        let (ready, pending) = waited.into_iter().partition(|(name, _)| known(name));
        self.pending = pending;
        let ready: BTreeMap<String, Job> = ready;
        ready.iter().for_each(|(name, job)| self.run(name, *job, false, None));
    }

    /// Adds definitions that earlier managers of this node have used, the newest ones first. Parts
    /// of these services may still be running.
    pub(super) fn remember(&mut self, services: BTreeMap<String, Arc<Service>>) {
        for (name, old) in services {
            let had = self.had.entry(name).or_default();
            if !had.contains(&old) {
                had.push(old);
            }
        }
    }

    /// Ends the pending jobs of services that are no longer configured. Their definitions will
    /// never reach this node. `may_run` is whether the cluster has last seen a part of one here.
    pub(super) fn give_up(&mut self, may_run: impl Fn(&str) -> bool) -> Vec<(String, Outcome)> {
        let why = || "it is not in the configuration any more, and was not known here".to_owned();
        let answer = |(name, job): (String, Job)| {
            let has_ended = self.ended.contains(&name);
            let outcome = match job {
                Job::Look if may_run(&name) && !has_ended => Outcome::Partly(why()),
                Job::Look => Outcome::Absent,
                Job::Stop if has_ended => Outcome::Stopped,
                Job::Start => Outcome::NotStarted(why()),
                Job::Stop => Outcome::NotStopped(why()),
                Job::Watch => Outcome::Broken(why()),
            };
            (name, outcome)
        };
        std::mem::take(&mut self.pending).into_iter().map(answer).collect()
    }
}

fn put_first(definitions: &mut Vec<Arc<Service>>, service: &Arc<Service>) {
    definitions.retain(|it| it != service);
    definitions.insert(0, Arc::clone(service));
    definitions.truncate(MAX_DEFINITIONS);
}

#[cfg(test)]
mod tests;
