//! Runs the agents of the services on this node: start, stop, health checks and recovery.
//!
//! Every call returns within the sum of the timeouts of its resources. Dropping a future kills the
//! running agent, and leaves the service in an unknown state. Calls for the same service must not
//! overlap.

mod check_script;
mod exits;
mod guest;
mod hang;
mod host;
mod job;
mod link;
mod mount;
mod mount_users;
mod older;
mod outcome;
mod parts;
mod preview;
mod probe;
mod promotion;
mod provider;
mod readiness;
mod reload;
mod repair;
mod scope;
mod script;
pub(crate) mod shared;
mod started;
mod stop;
mod trigger;
mod unit;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::task::JoinSet;
use tokio::time::Instant;

pub use self::host::Host;
pub(crate) use self::host::is_installed;
use self::job::{Answer, JobAction};
pub use self::outcome::{Applied, Checked, Failure, Found, Outcome};
pub use self::preview::Preview;
use self::shared::Shared;
use self::started::StartedResources;
use self::stop::{MAX_TRIES, RETRY_DELAY, STILL_RUNNING};
use crate::backend::ResourceBackend;
use crate::delta::Delta;
use crate::order::{Layout, Operation, Sequence};
use crate::plan::{Resource, Role, Service};
use crate::schedule::Watch;

/// Receives log messages for operators.
pub type Log = Arc<dyn Fn(&str) + Send + Sync>;

/// Starts, stops and checks services on this node.
pub struct Runner {
    host: Host,
    log: Log,
    began: Instant,
    memory: Mutex<Memory>,
    pub(crate) shared: Arc<Shared>,
}

/// State of the services on this node.
#[derive(Default)]
struct Memory {
    watches: BTreeMap<String, Watch>,
    /// Shared resources, and the services that use each of them.
    users: BTreeMap<String, BTreeSet<String>>,
    /// Pairs of service and resource that may be running.
    ran: StartedResources,
    /// Pairs of service and resource whose last stop has failed.
    stuck: BTreeSet<(String, String)>,
    /// Resources whose status has once reported "stopped", which shows that it is meaningful.
    truthful: BTreeSet<String>,
    /// The start or stop of a resource that each service is in, when it began, and its deadline.
    actions: BTreeMap<String, (Duration, String, SystemTime)>,
    /// Recent ends of units, each with its service and its time.
    exits: Vec<(String, Duration)>,
    /// Services whose unit may restart alone, and those whose unit does now.
    restartable: BTreeSet<String>,
    restarting: BTreeSet<String>,
    /// Time of the last truncation of the output files.
    tidied: Duration,
}

impl Runner {
    /// Creates a runner that logs the results of the agents to `log`.
    #[must_use]
    pub fn new(host: Host, log: Log) -> Self {
        let memory = Memory { ran: StartedResources::load(&host.started()), ..Memory::default() };
        Self {
            host,
            log,
            began: Instant::now(),
            memory: Mutex::new(memory),
            shared: Arc::default(),
        }
    }

    /// Kills agents that survived a crash of an earlier runner. This must be the first call: a
    /// leftover agent may still mount a disk after the checks.
    pub async fn end_leftovers(&self) {
        for program in agents::end_leftovers(&self.host.work).await {
            (self.log)(&format!("killed leftover agent {program}"));
        }
    }

    /// Starts a service. Running resources are not restarted, so this also repairs a service that
    /// lacks some of its non-critical resources.
    pub async fn start(&self, service: &Service) -> Outcome {
        let layout = Layout::new(&service.root);
        self.finish_stops(&service.name, &layout).await;
        let mut course = Sequence::start(&layout, &layout.subtree(0));
        self.take(&service.name, &layout, &mut course).await;
        let outcome = Outcome::of(&course, &layout);
        if outcome.is_good() {
            let mut watch = Watch::new(&layout, self.now());
            watch.without = parts::failed_parts(course.spared(), &layout);
            self.memory().watches.insert(service.name.clone(), watch);
        }
        outcome
    }

    /// Stops a service and verifies the result. Only [`Outcome::Done`] means that it has stopped.
    pub async fn stop(&self, service: &Service) -> Outcome {
        let layout = Layout::new(&service.root);
        self.memory().watches.remove(&service.name);
        for tries in 1.. {
            let mut course = Sequence::stop(&layout, &layout.subtree(0));
            self.take(&service.name, &layout, &mut course).await;
            let outcome = Outcome::of(&course, &layout);
            let lives = if outcome == Outcome::Done { self.lives(&layout).await } else { None };
            match lives {
                None => return outcome,
                Some(resource) if tries == MAX_TRIES => {
                    return Outcome::Failed {
                        resource,
                        reason: STILL_RUNNING.into(),
                        stop_first: true,
                    };
                }
                Some(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
        unreachable!("the last try returns")
    }

    /// Returns a resource that is still running after its stop.
    async fn lives(&self, layout: &Layout<'_>) -> Option<String> {
        let lives = |(place, answer): (usize, Answer)| {
            let resource = layout.resource(place);
            let trusted =
                matches!(resource.means, ResourceBackend::Ocf { .. } | ResourceBackend::Unit(_))
                    || self.has_reliable_status(resource);
            if answer != Answer::Done || resource.stays() || self.is_used(&resource.id()) {
                return None;
            }
            if trusted {
                return Some(resource.id());
            }
            // Many init scripts report a running service in any case.
            (self.log)(&format!(
                "{} was stopped, but its status reports that it is running",
                resource.id()
            ));
            None
        };
        self.ask(layout, 0, Duration::ZERO).await.into_iter().find_map(lives)
    }

    /// Prevents systemd and libvirt from starting parts of a service that does not run on this
    /// node, for example because a client connects to a socket. [`Runner::start`] allows it again.
    /// While the service `runs` here, this only applies from the next boot on.
    pub async fn hold_triggers(&self, service: &Service, runs: bool) {
        for name in guests(service).filter(|name| guest::hold(&self.host, name)) {
            (self.log)(&format!("{}: libvirt no longer starts {name} at boot", service.name));
        }
        for unit in units(service, &self.host) {
            let held = if runs {
                trigger::hold_after_reboot(&self.host, &unit).await
            } else {
                trigger::hold(&self.host, &unit).await
            };
            if let Err(why) = held {
                (self.log)(&format!("{}: {why}", service.name));
            }
        }
    }

    /// Enables the triggers of units that no longer belong to any of these services.
    pub async fn restore_triggers(&self, services: &[Arc<Service>]) {
        let units = services.iter().flat_map(|service| units(service, &self.host)).collect();
        for trigger in trigger::restore(&self.host, &units).await {
            (self.log)(&format!("{trigger} is enabled again"));
        }
        let kept = services.iter().flat_map(|service| guests(service)).map(str::to_owned).collect();
        for name in guest::restore(&self.host, &kept) {
            (self.log)(&format!("libvirt starts {name} at boot again"));
        }
    }

    /// Applies a new configuration to a running service, and restarts only the affected resources.
    /// Calls `before_starts` when all stops have succeeded.
    pub async fn apply(
        &self,
        old: &Service,
        new: &Service,
        before_starts: impl FnOnce(),
    ) -> Applied {
        let (before, after) = (Layout::new(&old.root), Layout::new(&new.root));
        self.finish_stops(&old.name, &before).await;
        let mut delta = Delta::between(&before, &after);
        self.resume_restart(&new.name, &before, &after, &mut delta);
        self.adapt_to_parts(&new.name, &after, &mut delta);
        let mut stops = Sequence::stop(&before, &delta.stop);
        self.take(&old.name, &before, &mut stops).await;
        let mut outcome = Outcome::of(&stops, &before);
        if outcome == Outcome::Done {
            before_starts();
            let starts = Sequence::start(&after, &delta.start);
            outcome = self.start_some(&new.name, &after, &delta.start, starts).await;
            self.memory().watches.entry(new.name.clone()).or_default().renew(&after, self.now());
        }
        for place in &delta.reconfigure {
            let resource = after.resource(*place);
            if resource.actions.iter().any(|action| action.name == "reconfig") {
                self.job(resource, JobAction::Other("reconfig")).run().await;
            }
        }
        Applied { outcome, delta }
    }

    /// Executes a sequence of steps.
    async fn take(&self, service: &str, layout: &Layout<'_>, course: &mut Sequence<'_, '_>) {
        while let Some(step) = course.next() {
            let (place, does) = match step {
                Operation::Start(place) => (place, JobAction::Start),
                Operation::Stop(place) => (place, JobAction::Stop),
            };
            let resource = layout.resource(place);
            let id = resource.id();
            if does == JobAction::Start && resource.is_shared() {
                self.uses(&id, service);
            }
            // Another service still needs the resource, or it is configured to stay.
            let left = does == JobAction::Stop && (!self.leaves(&id, service) || resource.stays());
            if resource.means != ResourceBackend::Nothing && !left {
                self.begin_action(service, resource, does);
            }
            let ran = self.has_run(service, &id);
            // A health check leaves nothing to stop, so it needs no record.
            if does == JobAction::Start && crate::check::Check::of(resource).is_none() {
                // Set before the start, because the future may be dropped in the middle of it.
                self.set_ran(service, &id, true);
            }
            let answer = match (does == JobAction::Start, resource.role) {
                _ if left => Answer::Done,
                (true, Role::Plain) => self.raise(resource).await,
                (true, Role::Instance) => self.start_secondary(resource).await,
                (true, Role::Primary) => self.promote(resource).await,
                (false, Role::Plain | Role::Instance) => self.halt(resource, ran).await,
                (false, Role::Primary) => self.demote(resource, ran).await,
            };
            let nothing = matches!(answer, Answer::Absent(_)) && !ran;
            if nothing || answer == Answer::Done && does == JobAction::Stop {
                self.set_ran(service, &id, false);
                self.memory().stuck.remove(&(service.to_owned(), id));
            } else if does == JobAction::Stop && answer != Answer::Stopped {
                // The stop with other attributes may have cleared the record.
                self.set_ran(service, &id, true);
                self.memory().stuck.insert((service.to_owned(), id));
            }
            course.answer(match answer {
                Answer::Done => Ok(()),
                // A resource whose agent is not installed, and that was never started here, counts
                // as stopped.
                Answer::Absent(_) if nothing && does == JobAction::Stop => Ok(()),
                Answer::Stopped => Err("it does not run".to_owned()),
                Answer::Absent(reason) | Answer::Failed(reason) | Answer::Unknown(reason) => {
                    Err(reason)
                }
            });
        }
        self.memory().actions.remove(service);
    }

    fn begin_action(&self, service: &str, resource: &Resource, does: JobAction) {
        let (step, id) = (resource.step(does == JobAction::Start), resource.id());
        (self.log)(&format!("[{step}] {id}"));
        let limit = resource.limit(step).as_secs();
        let now = SystemTime::now();
        let deadline = now.checked_add(resource.limit(step)).unwrap_or(now);
        let text = format!("\"{step}\" of {id}, with a time limit of {limit} s");
        self.memory().actions.insert(service.to_owned(), (self.now(), text, deadline));
    }

    /// Describes the action of a starting or stopping service, if it has taken `min` already.
    /// Also returns when it times out.
    #[must_use]
    pub fn slow_action(&self, service: &str, min: Duration) -> Option<(String, SystemTime)> {
        let (began, text, deadline) = self.memory().actions.get(service)?.clone();
        (began + min <= self.now()).then_some((text, deadline))
    }

    /// Checks the status of all resources in parallel.
    async fn ask(
        &self,
        layout: &Layout<'_>,
        depth: u32,
        interval: Duration,
    ) -> Vec<(usize, Answer)> {
        let active = |place: &usize| layout.resource(*place).means != ResourceBackend::Nothing;
        let which = (0..layout.count()).filter(active).map(|place| (place, depth, interval));
        self.ask_these(layout, which.collect()).await
    }

    async fn ask_these(
        &self,
        layout: &Layout<'_>,
        which: Vec<(usize, u32, Duration)>,
    ) -> Vec<(usize, Answer)> {
        let mut jobs = JoinSet::new();
        for (place, depth, interval) in which {
            let does = JobAction::Status { depth, interval };
            let job = self.job(layout.resource(place), does);
            jobs.spawn(async move { (place, job.run().await) });
        }
        let mut answers = jobs.join_all().await;
        answers.sort_by_key(|(place, _)| *place);
        let stopped = answers.iter().filter(|(_, answer)| *answer == Answer::Stopped);
        let stopped = stopped.map(|(place, _)| layout.resource(*place).id());
        self.memory().truthful.extend(stopped);
        answers
    }

    /// The state that the services of this runner share.
    #[must_use]
    pub fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Whether a primary was promoted or found running here, and not demoted since.
    #[must_use]
    pub fn is_promoted(&self, primary: &Service) -> bool {
        let mut promoted = primary.root.all().into_iter().filter(|it| it.role == Role::Primary);
        promoted.all(|it| self.has_run(&primary.name, &it.id()))
    }

    /// Whether a resource may have been started on this host, and not stopped since.
    pub(crate) fn has_run(&self, service: &str, resource: &str) -> bool {
        self.memory().ran.contains(service, resource)
    }

    fn set_ran(&self, service: &str, resource: &str, ran: bool) {
        let mut memory = self.memory();
        if ran {
            memory.ran.insert(&self.host.started(), service, resource);
        } else {
            memory.ran.remove(service, resource);
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn uses(&self, resource: &str, service: &str) {
        let mut memory = self.memory();
        memory.users.entry(resource.to_owned()).or_default().insert(service.to_owned());
    }

    /// Removes a service from the users of a resource. Returns whether no other service uses it.
    fn leaves(&self, resource: &str, service: &str) -> bool {
        let mut memory = self.memory();
        let Some(users) = memory.users.get_mut(resource) else { return true };
        users.remove(service);
        users.is_empty()
    }

    fn is_used(&self, resource: &str) -> bool {
        self.memory().users.get(resource).is_some_and(|users| !users.is_empty())
    }
}

/// Names of the virtual machines of a service.
fn guests(service: &Service) -> impl Iterator<Item = &str> {
    let guests = service.root.all().into_iter().filter(|resource| resource.kind == "vm");
    guests.map(|resource| resource.name.as_str())
}

/// Names of the systemd units that can start a part of a service on this host.
fn units(service: &Service, host: &Host) -> Vec<String> {
    let started = |resource| unit_of(resource, host).or_else(|| generated_unit_of(resource, host));
    let unit = |resource| started(resource).or_else(|| mount::unit_of_mount(resource, host));
    service.root.all().into_iter().filter_map(unit).collect()
}

/// Name of the unit that systemd generates for the init script of a resource. The service manager
/// runs the script itself, but systemd would start it at boot.
fn generated_unit_of(resource: &Resource, host: &Host) -> Option<String> {
    let ResourceBackend::Script(file) = &resource.means else { return None };
    let Ok(script::Found::File(script)) = script::find(file, host) else { return None };
    script::generated_unit(&script).filter(|_| host.systemd.is_dir())
}

/// Name of the systemd unit that runs a resource on this host.
fn unit_of(resource: &Resource, host: &Host) -> Option<String> {
    let unit = match &resource.means {
        ResourceBackend::Unit(name) => Some(name.clone()),
        ResourceBackend::Script(file) => match script::find(file, host) {
            Ok(script::Found::Unit(name)) => Some(name),
            Ok(script::Found::File(_)) | Err(_) => None,
        },
        ResourceBackend::Nothing
        | ResourceBackend::Ocf { .. }
        | ResourceBackend::Database(_)
        | ResourceBackend::Own(_)
        | ResourceBackend::Missing(_) => None,
    };
    unit.filter(|_| host.systemd.is_dir())
}

#[cfg(test)]
mod tests;
