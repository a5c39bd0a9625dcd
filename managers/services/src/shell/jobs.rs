//! Runs the resource agents of the services on this node. Each service has one job at a time, and
//! services do not wait for each other.
//!
//! A service is not reported as absent before this manager has its definition, since only that
//! lists the resources to probe.

mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use resources::delta::Delta;
use resources::internal::Shared;
use resources::order::Layout;
use resources::{Runner, Service};
use tokio::sync::{Mutex, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use self::steps::{broken, demote, look, started, stop, watch};
use super::journal::Journal;
use super::old_configurations;
use super::promotable::CloneLocks;
use crate::machine::{CheckReport, Job, Outcome, Phase};

/// Capacity of the queue that reports unanswered checks to the manager.
const MAX_REPORTS: usize = 64;

/// Maximum number of definitions that are kept for a running service, so that a stop includes the
/// resources of older ones.
const MAX_DEFINITIONS: usize = old_configurations::MAX;

pub(super) struct Jobs {
    runner: Arc<Runner>,
    journal: Journal,
    /// Definitions from the current configuration.
    services: BTreeMap<String, Arc<Service>>,
    /// Definitions whose parts may be running here, newest first.
    had: BTreeMap<String, Vec<Arc<Service>>>,
    works: BTreeMap<String, Work>,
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
    /// Services whose last job applies a new definition, and whether it has succeeded in that.
    changes: BTreeMap<String, Arc<AtomicBool>>,
    /// Services that the last configuration has changed while parts of them may have been running.
    redefined: BTreeSet<String>,
}

/// Notifications for the manager.
pub(super) enum News {
    Ended(String, Outcome),
    /// The service is left as it is after this result of a check.
    Unanswered(String, CheckReport),
    /// A part of the service has failed for this reason, and the rest keeps running.
    Repaired(String, String),
    /// A new definition was applied to a running service.
    Applied,
}

struct Work {
    number: u64,
    job: Job,
    handle: AbortHandle,
    /// Held while agents are running, including those of an aborted job.
    busy: Arc<Mutex<()>>,
}

impl Jobs {
    pub(super) fn new(runner: Runner, journal: Journal) -> Self {
        Self {
            runner: Arc::new(runner),
            journal,
            services: BTreeMap::new(),
            had: BTreeMap::new(),
            works: BTreeMap::new(),
            pending: BTreeMap::new(),
            ends: JoinSet::new(),
            begun: 0,
            known: BTreeSet::new(),
            reports: mpsc::channel(MAX_REPORTS),
            maintenance: Arc::default(),
            clone_locks: CloneLocks::default(),
            changes: BTreeMap::new(),
            redefined: BTreeSet::new(),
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

    /// Whether resources of a running service may restart, because its definition has changed.
    pub(super) fn is_changing(&self, name: &str) -> bool {
        self.changes.get(name).is_some_and(|is_done| !is_done.load(Ordering::Relaxed))
    }

    /// The services whose new definitions are being applied, or have to be.
    pub(super) fn unchanged(&self) -> impl Iterator<Item = &String> {
        let changing = self.changes.keys().filter(|name| self.is_changing(name));
        changing.chain(self.redefined.iter().filter(|name| self.definitions_of(name).is_some()))
    }

    /// The non-critical resources that were given up, by service.
    pub(super) fn given_up(&self) -> BTreeMap<String, Vec<String>> {
        resources::internal::given_up(&self.runner)
    }

    /// The definition in use and the configured one, if they differ.
    fn definitions_of(&self, name: &str) -> Option<(&Arc<Service>, &Arc<Service>)> {
        let (old, new) = (self.had.get(name)?.first()?, self.services.get(name)?);
        (!Arc::ptr_eq(old, new) && old.root != new.root).then_some((old, new))
    }

    pub(super) fn shared(&self) -> &Shared {
        resources::internal::shared(&self.runner)
    }

    /// Starts or ends the maintenance mode.
    pub(super) fn maintain(&self, on: bool) {
        self.maintenance.store(on, Ordering::Relaxed);
    }

    /// Starts a job. `ran` is whether the service ran until now, here or on another node. `hang` is
    /// the timeout of a health check that has got no answer from it.
    pub(super) fn run(&mut self, name: &str, job: Job, ran: bool, hang: Option<Duration>) {
        self.changes.remove(name);
        if job == Job::Watch && self.change(name) {
            return;
        }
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
        let (runner, journal) = (Arc::clone(&self.runner), self.journal.clone());
        let (reports, maintenance) = (self.reports.0.clone(), Arc::clone(&self.maintenance));
        let changes = matches!(job, Job::Start | Job::Stop) && !service.root.children.is_empty();
        let locked = changes.then(|| self.clone_locks.queue(&service));
        let primaries = self.primaries(&service);
        self.spawn(name, job, async move {
            let _alone = match locked {
                Some(locked) => locked.await,
                None => None,
            };
            match job {
                Job::Look => look(&runner, &service, &journal, &reports).await,
                Job::Start if ran => started(&runner.start(&service.as_it_ran()).await),
                Job::Start => started(&runner.start(&service).await),
                Job::Stop => match demote(&runner, &primaries).await {
                    Some(words) => Outcome::NotStopped(words),
                    None => stop(&runner, &all, hang).await,
                },
                Job::Watch => watch(&runner, &service, &maintenance, &journal, &reports).await,
            }
        });
    }

    /// The definitions of the primary that may run on top of an instance. Empty for other services.
    fn primaries(&self, instance: &Service) -> Vec<Arc<Service>> {
        if !instance.is_clone() || instance.root.children.is_empty() {
            return Vec::new();
        }
        let (clone, name) = (instance.root.id(), format!("service:{}", instance.root.name));
        let all = self.had.get(&name).into_iter().flatten().chain(self.services.get(&name));
        let mut all: Vec<_> = all.filter(|it| it.promotes() == Some(&clone)).cloned().collect();
        all.dedup();
        all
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
        let before = self.works.remove(name);
        let busy = before.map_or_else(Arc::default, |before| {
            before.handle.abort();
            before.busy
        });
        let lock = Arc::clone(&busy);
        let handle = self.ends.spawn(async move {
            let _alone = lock.lock_owned().await;
            (owned, number, work.await)
        });
        self.works.insert(name.to_owned(), Work { number, job, handle, busy });
    }

    fn had(&mut self, name: &str, service: &Arc<Service>) {
        let had = self.had.entry(name.to_owned()).or_default();
        had.retain(|it| it != service);
        had.insert(0, Arc::clone(service));
        had.truncate(MAX_DEFINITIONS);
    }

    /// Aborts a job. Its result is discarded.
    pub(super) fn abort(&mut self, name: &str) {
        self.pending.remove(name);
        self.changes.remove(name);
        if let Some(work) = self.works.get_mut(name) {
            work.handle.abort();
            work.number = 0;
            if work.job == Job::Watch {
                // Somebody may stop a resource by hand before the checks resume, as in a freeze.
                resources::internal::expire_checks(&self.runner, name);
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
                let nothing = matches!(outcome, Outcome::Stopped | Outcome::Absent);
                let had = if nothing { self.had.remove(&name) } else { None };
                if had.is_some_and(|had| had.len() > 1) {
                    // An older definition may have contained other systemd units.
                    self.restore_triggers();
                }
                return News::Ended(name, outcome);
            }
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
                    let look = async move { look(&runner, &new, &journal, &reports).await };
                    self.spawn(&name, Job::Look, look);
                }
                Some(_) => {}
            }
        }
        let redefined = self.had.keys().filter(|name| self.definitions_of(name).is_some());
        self.redefined = redefined.cloned().collect();
        self.restore_triggers();
        let watched = |(name, work): (&String, &Work)| {
            (work.job == Job::Watch && work.number > 0).then(|| name.clone())
        };
        for name in self.works.iter().filter_map(watched).collect::<Vec<String>>() {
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

    /// Applies a changed definition to a running service, and watches it. Returns `false` if there
    /// is no change, or the cluster is in maintenance mode. It is applied afterwards then.
    fn change(&mut self, name: &str) -> bool {
        let is_held = self.maintenance.load(Ordering::Relaxed);
        let Some((old, new)) = self.definitions_of(name).filter(|_| !is_held) else { return false };
        let (old, new) = (Arc::clone(old), Arc::clone(new));
        self.had(name, &new);
        let (runner, journal) = (Arc::clone(&self.runner), self.journal.clone());
        let (reports, maintenance) = (self.reports.0.clone(), Arc::clone(&self.maintenance));
        // Instances sort before their primaries, so they restart before the next promotion.
        let locked = self.clone_locks.queue(&new);
        let stops = !Delta::between(&Layout::new(&old.root), &Layout::new(&new.root)).is_quiet();
        let primaries = if stops { self.primaries(&old) } else { Vec::new() };
        let is_done = Arc::<AtomicBool>::default();
        self.changes.insert(name.to_owned(), Arc::clone(&is_done));
        self.spawn(name, Job::Watch, async move {
            let alone = locked.await;
            if let Some(words) = demote(&runner, &primaries).await {
                return Outcome::Broken(words);
            }
            let applied = runner.apply(&old, &new).await;
            drop(alone);
            // After a failure, the service does not count as running before its recovery.
            is_done.store(applied.outcome.is_good(), Ordering::Relaxed);
            // A full queue wakes the manager too.
            let _ = reports.try_send(News::Applied);
            journal.log_service(&new.name, &applied.delta.to_string());
            runner.hold_triggers(&new, true).await;
            match broken(&applied.outcome) {
                Some(words) => Outcome::Broken(words),
                None => watch(&runner, &new, &maintenance, &journal, &reports).await,
            }
        });
        true
    }

    /// Ends the pending jobs of services that are no longer configured. Their definitions will
    /// never reach this node.
    pub(super) fn give_up(&mut self) -> Vec<(String, Outcome)> {
        let why = || "it is not in the configuration any more, and was not known here".to_owned();
        let answer = |(name, job)| {
            let outcome = match job {
                Job::Look => Outcome::Absent,
                Job::Start => Outcome::NotStarted(why()),
                Job::Stop => Outcome::NotStopped(why()),
                Job::Watch => Outcome::Broken(why()),
            };
            (name, outcome)
        };
        std::mem::take(&mut self.pending).into_iter().map(answer).collect()
    }
}
