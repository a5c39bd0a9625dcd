//! Node agent of the service manager: compares the replicated state with the jobs on this node,
//! starts and aborts jobs, and reports their results.
//!
//! Services do not wait for each other, but each one has only one job at a time. Without quorum all
//! services on this node stop, because the other partition may take them over. Commands are
//! repeated until their effect is visible in the replicated state, so a lost command does no harm.
//!
//! The module does no I/O and reads no clock. Times are relative to a point that the caller
//! chooses.

mod claims;
mod commands;
pub(crate) mod fencing;
mod leases;
mod notes;
pub(crate) mod promotion;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::now::Now;
use runtime::outbox::Outbox;
use runtime::planted;
pub use runtime::replica::Standing;

use self::claims::LocalClaims;
use self::fencing::Fencing;
pub use self::leases::LeaseFacts;
use self::promotion::Promotions;
use crate::machine::{
    CheckReport, Command, Freezes, Job, LocalState, Outcome, Phase, Request, Service, Services,
    Task,
};
use crate::policy::ClusterPolicy;

/// Backoff for a service that failed to start on every node.
const START_BACKOFF: Duration = Duration::from_secs(60);

/// Delay before a failed stop is tried again while this node is not quorate.
const STOP_BACKOFF: Duration = Duration::from_secs(10);

/// Stop that the node agent started itself, without a job from the replicated state.
const LOCAL_STOP: Task = Task { job: Job::Stop, generation: 0 };

/// Evidence from the fence domain that a node has stopped.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Proof {
    pub node: u32,
    /// Boot id of the stopped kernel. An empty one covers any boot.
    pub boot: String,
    /// Evidence as text, for logs and status displays.
    pub how: String,
}

/// Input of the node agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// The replicated state has changed, or a deadline has passed.
    Nothing,
    /// A job has finished.
    Ended { service: String, outcome: Outcome },
    /// A health check had no result, for example after a timeout. The service is not considered
    /// failed.
    Unanswered { service: String, report: CheckReport },
    /// The cluster applies a new configuration.
    Configured(Box<ClusterPolicy>),
    /// The fence domain has new evidence of stopped nodes.
    Proven(Vec<Proof>),
    /// An operator has sent a request to this node.
    Request(Request),
    /// A fencing that this node started has finished.
    Fenced {
        node: u32,
        /// Reason of a failure, or `None` after a success.
        failure: Option<String>,
    },
}

/// Output of the node agent, for the shell to execute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Send this command to all replicas.
    Send(Command),
    /// Start a job for a service, and report its result as [`Input::Ended`].
    Run { service: String, job: Job },
    /// Abort the job of this service.
    Abort(String),
    /// Fence this node, and report the result as [`Input::Fenced`].
    Fence(u32),
}

/// State of the node agent.
#[derive(Debug)]
pub struct NodeAgent {
    me: u32,
    /// Time of the last step.
    now: Duration,
    boot: String,
    /// Identifies the current membership in the group of service managers.
    arrival: u64,
    first: bool,
    leaving: bool,
    policies: ClusterPolicy,
    /// Number of configurations that are being read, and may be later than `policies`.
    reads: usize,
    proofs: Vec<Proof>,
    requests: Vec<Request>,
    /// Current jobs by service.
    jobs: BTreeMap<String, Work>,
    /// Services that may be running on this node, even if the replicated state does not show it.
    local: BTreeSet<String>,
    claims: LocalClaims,
    leases: LeaseFacts,
    /// Local services that were frozen or in maintenance mode when this node last acted. A manager
    /// that refuses an older one has dropped the replicated state.
    held: BTreeSet<String>,
    /// The freezes that this node has stored.
    freezes: Freezes,
    /// The lost nodes that this node has stored.
    stored_lost: BTreeSet<u32>,
    /// Whether quorum was lost and this node has not rejoined the group since.
    lost: bool,
    /// Time of the next attempt to stop services on the node agent's own initiative.
    stop_at: Option<Duration>,
    /// Services that did not stop completely after a loss of quorum.
    half_stopped: BTreeSet<String>,
    fencing: Fencing,
    /// Services in backoff: generation, and time of the next attempt.
    resting: BTreeMap<String, (u64, Duration)>,
    /// Services whose definition has changed since this node last started them, each with the
    /// generation whose backoff this node has ended for that.
    redefined: BTreeMap<String, Option<u64>>,
    /// Services whose last health check had no result, with the reasons.
    unanswered: BTreeMap<String, CheckReport>,
    outbox: Outbox<Command>,
    /// `None` until the records have been read from the disk.
    promotions: Option<Promotions>,
}

/// Job of a service.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Work {
    task: Task,
    /// Result, until the replicated state contains it.
    outcome: Option<Outcome>,
}

impl NodeAgent {
    /// Creates the agent of node `me`. `boot` is the boot id of its kernel. `arrival` must be
    /// higher than all values that earlier agents of this node have used. `first` is whether no
    /// agent has run in this boot before.
    #[must_use]
    pub fn new(me: u32, boot: String, arrival: u64, first: bool) -> Self {
        Self {
            me,
            now: Duration::ZERO,
            boot,
            arrival,
            first,
            leaving: false,
            policies: ClusterPolicy::default(),
            reads: 0,
            proofs: Vec::new(),
            requests: Vec::new(),
            jobs: BTreeMap::new(),
            local: BTreeSet::new(),
            claims: LocalClaims::default(),
            leases: LeaseFacts::default(),
            held: BTreeSet::new(),
            freezes: Freezes::default(),
            stored_lost: BTreeSet::new(),
            lost: false,
            stop_at: None,
            half_stopped: BTreeSet::new(),
            fencing: Fencing::default(),
            resting: BTreeMap::new(),
            redefined: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            outbox: Outbox::default(),
            promotions: None,
        }
    }

    /// The policy from the newest configuration of this node.
    #[must_use]
    pub const fn policies(&self) -> &ClusterPolicy {
        &self.policies
    }

    /// Starts a graceful shutdown: the services are relocated to other nodes.
    pub const fn leave(&mut self) {
        self.leaving = true;
    }

    /// Sets the failed nodes that the fence domain already fences. This agent does not have to
    /// fence them.
    pub fn set_lost_nodes(&mut self, nodes: BTreeSet<u32>) {
        self.fencing.lost = nodes;
    }

    /// Sets the freezes that this node has stored. They apply before it has a state.
    pub(crate) fn set_freezes(&mut self, stored: &Freezes) {
        self.freezes.clone_from(stored);
    }

    pub(crate) fn set_stored_lost(&mut self, stored: &BTreeSet<u32>) {
        self.stored_lost.clone_from(stored);
    }

    /// Reports that the configuration is being read again. Until that ends, the present one is not
    /// proposed: a node that returns with an old one would decide by it which services start.
    pub const fn begin_read(&mut self) {
        self.reads += 1;
    }

    /// Reports the end of a read, with or without success.
    pub const fn end_read(&mut self) {
        self.reads -= 1;
    }

    /// Reports services whose definition has changed. Those in backoff are tried again at once.
    pub fn set_redefined(&mut self, services: impl IntoIterator<Item = String>) {
        self.redefined.extend(services.into_iter().map(|name| (name, None)));
    }

    /// Nodes that this one is fencing. The service manager does not exit before that has ended.
    pub fn fencing(&self) -> impl Iterator<Item = u32> {
        self.fencing.running()
    }

    /// Whether the service manager can exit: after a graceful shutdown or a loss of quorum, no
    /// service is left that could be stopped.
    #[must_use]
    pub fn is_done(&self, services: &Services, standing: Standing) -> bool {
        if standing != Standing::Acting {
            // If the stop failed, the other nodes have this node fenced.
            let tried = self.stop_at.is_some();
            let stopped = self.local.iter().all(|name| self.is_held(name, services));
            return self.jobs.is_empty() && (stopped || tried);
        }
        let done = |name: &String| match services.services().get(name) {
            _ if services.is_held(name) => true,
            Some(service) => {
                let was_tried = match service.local_states.get(&self.me) {
                    // An operator has disabled the service although it failed to stop here.
                    Some(LocalState::Clean) => true,
                    Some(LocalState::Stuck(_)) => service.owner != Some(self.me),
                    Some(LocalState::Runs | LocalState::Remains) | None => false,
                };
                service.phase == Phase::Failed || was_tried && !self.jobs.contains_key(name)
            }
            // The service is no longer configured, and a stop was attempted.
            None => self.stop_at.is_some(),
        };
        let known = services.nodes().get(&self.me).is_some_and(|node| node.leaving);
        // The other nodes do not start a service until this one has reported its stop. Nor may they
        // fence a node while fence agents of this one are still running.
        let reported = self.jobs.values().all(|work| work.outcome.is_none());
        let ended =
            reported && self.fencing.running().next().is_none() && self.local.iter().all(done);
        self.leaving && known && (ended || planted!(LeavesEarly))
    }

    /// Processes an event and returns the actions for the shell.
    pub fn step(
        &mut self,
        time: Now,
        services: &Services,
        standing: Standing,
        input: Input,
    ) -> Vec<Action> {
        let now = time.elapsed;
        let mut actions = Vec::new();
        self.now = now;
        self.receive(now, input);
        self.promotions.iter_mut().for_each(|it| it.wake(now));
        match standing {
            Standing::Acting => {}
            Standing::Outside | Standing::Refusing(_) if !self.lost => return actions,
            Standing::Outside | Standing::Refusing(_) | Standing::Lost => {
                if !std::mem::replace(&mut self.lost, true) {
                    // The failed stop of a removed service must not delay the others.
                    self.stop_at = None;
                }
                self.outbox.clear();
                // The operators have already received an error.
                self.requests.clear();
                self.give_up(now, services, &mut actions);
                return actions;
            }
        }
        if std::mem::take(&mut self.lost) {
            self.arrival += 1;
            self.stop_at = None;
            self.fencing.wait_again();
        }
        self.held = self.local.iter().filter(|name| services.is_held(name)).cloned().collect();
        self.outbox.on_view(services.present());
        if self.has_joined(services) {
            self.promotions.iter_mut().for_each(|it| it.observe(services));
            self.attend(services, &mut actions);
            self.update_claims(services);
            self.clear(now, services, &mut actions);
            let nodes = self.fencing.next(now, self.me, services);
            actions.extend(nodes.into_iter().map(Action::Fence));
        } else {
            self.promotions.iter_mut().for_each(Promotions::forget);
        }
        self.send_commands(time, services, &mut actions);
        actions
    }

    /// Number of services that may be running here. If two nodes could fence each other, the one
    /// with the higher weight wins.
    #[must_use]
    pub fn weight(&self) -> u32 {
        u32::try_from(self.local.len()).unwrap_or(u32::MAX)
    }

    /// Whether all requests of operators on this node have been answered.
    #[must_use]
    pub const fn is_answered(&self) -> bool {
        self.requests.is_empty()
    }

    /// Time of the next step if no event arrives before.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        let resting = self.resting.values().map(|(_, until)| *until);
        let all = self
            .outbox
            .deadlines()
            .chain(self.fencing.deadlines())
            .chain(resting)
            .chain(self.promotions.iter().flat_map(Promotions::deadlines))
            .chain(self.stop_at);
        all.filter(|at| *at > self.now).min()
    }

    /// Stores an event for the next [`NodeAgent::step`], which then handles several at once.
    pub(crate) fn receive(&mut self, now: Duration, input: Input) {
        match input {
            Input::Nothing => {}
            Input::Ended { service, outcome } => self.ended(now, &service, outcome),
            Input::Unanswered { service, report } => drop(self.unanswered.insert(service, report)),
            Input::Configured(policies) => {
                // A new service may already be running here, until a check shows otherwise.
                let new = policies.clone().with_instances().services;
                let old = &self.claims.configured;
                self.local.extend(new.keys().filter(|name| !old.contains_key(*name)).cloned());
                self.claims.configured =
                    new.into_iter().map(|(name, it)| (name, it.claims)).collect();
                self.policies = *policies;
            }
            Input::Proven(proofs) => self.proofs = proofs,
            Input::Request(request) => self.requests.push(request),
            Input::Fenced { node, failure } => self.fencing.ended(now, node, failure),
        }
    }

    fn ended(&mut self, now: Duration, service: &str, outcome: Outcome) {
        self.promotions.iter_mut().for_each(|it| it.end_job(service, &outcome));
        let nothing = matches!(outcome, Outcome::Absent | Outcome::Stopped);
        if nothing {
            self.local.remove(service);
            self.claims.held.remove(service);
        } else {
            self.local.insert(service.to_owned());
        }
        let is_local = |work: &Work| work.task == LOCAL_STOP;
        if self.lost || self.jobs.get(service).is_some_and(is_local) {
            // After the node has rejoined, a new check determines the state of the service.
            self.jobs.remove(service);
            if nothing {
                self.half_stopped.remove(service);
            } else {
                self.stop_at = Some(now + STOP_BACKOFF);
                self.half_stopped.extend(self.lost.then(|| service.to_owned()));
            }
        } else if let Some(work) = self.jobs.get_mut(service) {
            work.outcome = Some(outcome);
        }
    }

    /// Ends the attempts to stop a service of which, by the word of an operator, nothing runs here.
    pub(crate) fn forget(&mut self, service: &str) {
        self.local.remove(service);
        self.claims.held.remove(service);
        self.half_stopped.remove(service);
    }

    /// Stops all services after a loss of quorum.
    fn give_up(&mut self, now: Duration, services: &Services, actions: &mut Vec<Action>) {
        if planted!(LossIgnored) {
            return;
        }
        let stops = |work: &Work| work.task.job == Job::Stop && work.outcome.is_none();
        for (service, work) in &self.jobs {
            if !stops(work) && work.outcome.is_none() {
                actions.push(Action::Abort(service.clone()));
            }
        }
        self.jobs.retain(|_, work| stops(work));
        if self.stop_at.is_some_and(|at| now < at) {
            return;
        }
        self.stop_at = None;
        for service in &self.local {
            if !self.is_held(service, services) && !self.jobs.contains_key(service) {
                self.jobs.insert(service.clone(), Work { task: LOCAL_STOP, outcome: None });
                actions.push(Action::Run { service: service.clone(), job: Job::Stop });
            }
        }
    }

    fn is_held(&self, service: &str, services: &Services) -> bool {
        services.is_held(service)
            || self.held.contains(service)
            || self.freezes.services.contains(service)
    }

    /// Starts the jobs that the replicated state assigns to this node, and aborts obsolete ones.
    fn attend(&mut self, services: &Services, actions: &mut Vec<Action>) {
        let duty = services.duty(self.me);
        let mut kept = BTreeMap::new();
        for (service, work) in std::mem::take(&mut self.jobs) {
            let due = duty.get(service.as_str());
            // The result of a start is needed even if no start would be assigned now.
            let starts =
                |it: &Service| it.phase == Phase::Starting && it.generation == work.task.generation;
            let counts = services.services().get(&service).is_some_and(starts)
                && work.task.job == Job::Start
                && due.is_none();
            if due == Some(&work.task) || counts {
                kept.insert(service, work);
                continue;
            }
            if work.outcome.is_some() {
                continue;
            }
            let stops = due.is_some_and(|task| task.job == Job::Stop);
            let ends = match work.task.job {
                Job::Look | Job::Watch => true,
                // A running start is completed, unless the service must stop.
                Job::Start => stops,
                Job::Stop => false,
            };
            if ends {
                actions.push(Action::Abort(service));
            } else {
                kept.insert(service, work);
            }
        }
        self.jobs = kept;
        self.start_jobs(services, duty, actions);
    }

    /// Starts the tasks of services that have no job.
    fn start_jobs(
        &mut self,
        services: &Services,
        duty: BTreeMap<&str, Task>,
        actions: &mut Vec<Action>,
    ) {
        for (service, task) in duty {
            if self.jobs.contains_key(service) || self.awaits_lease(services, service, task.job) {
                continue;
            }
            if task.job == Job::Start {
                let permit = |it: &mut Promotions| it.permit(services, service, task.generation);
                let Some(permit) = self.promotions.as_mut().map_or(Some(Ok(())), permit) else {
                    continue;
                };
                if let Err(why) = permit {
                    let outcome = Some(Outcome::NotStarted(why.to_string()));
                    self.jobs.insert(service.to_owned(), Work { task, outcome });
                    continue;
                }
                if !self.take_claims(services, service) {
                    continue;
                }
                self.local.insert(service.to_owned());
                self.redefined.remove(service);
            }
            let promotions = self.promotions.as_mut();
            let outcome = promotions.and_then(|it| it.begin_job(services, service, task.job));
            if outcome.is_some() {
                self.jobs.insert(service.to_owned(), Work { task, outcome });
                continue;
            }
            // The report of an earlier check must not be sent with a later generation.
            self.unanswered.remove(service);
            let task = if services.is_held(service) { task } else { self.first(service, task) };
            self.jobs.insert(service.to_owned(), Work { task, outcome: None });
            actions.push(Action::Run { service: service.to_owned(), job: task.job });
        }
    }

    /// The task to run before this one. A service that this agent could not stop completely after a
    /// loss of quorum has not failed, although a check would find only parts of it: its recovery
    /// policy does not apply, and it is stopped first.
    fn first(&mut self, service: &str, task: Task) -> Task {
        let looks = task.job == Job::Look;
        if looks && self.half_stopped.remove(service) { LOCAL_STOP } else { task }
    }

    /// Stops services that are running here but are neither configured nor part of the replicated
    /// state.
    fn clear(&mut self, now: Duration, services: &Services, actions: &mut Vec<Action>) {
        if self.stop_at.is_some_and(|at| now < at) || services.policies().maintenance {
            return;
        }
        self.stop_at = None;
        let known = |name: &String| {
            services.services().contains_key(name) || self.policies.services.contains_key(name)
        };
        let mut left: Vec<String> = self.local.iter().filter(|it| !known(it)).cloned().collect();
        if !left.is_empty() {
            // The instances of a new clone are about to become part of the replicated state.
            let expected = self.policies.clone().with_instances().services;
            left.retain(|name| !expected.contains_key(name));
        }
        for service in left {
            if !self.jobs.contains_key(&service) {
                self.jobs.insert(service.clone(), Work { task: LOCAL_STOP, outcome: None });
                actions.push(Action::Run { service, job: Job::Stop });
            }
        }
    }
}

#[cfg(test)]
mod tests;
