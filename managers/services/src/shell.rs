//! `rgmanager`: main loop of the service manager on one node.
//!
//! Services do not wait for each other, for a tool or for the log. If the cluster daemon ends, the
//! manager stops all services on this node and exits. After a crash of the daemon, it first waits
//! for the restart ([`outage`]).

mod changes;
mod checks;
mod claims;
mod clients;
pub mod control;
mod copies;
mod databases;
pub(crate) mod events;
mod fence_client;
mod fence_domain;
mod foreign;
mod host_name;
mod jobs;
pub(crate) mod journal;
mod leases;
mod old_configurations;
mod outage;
mod promotable;
mod provider;
mod readiness;
mod records;
mod replicated;
mod requests;
mod serve;
mod settings;
mod store;

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use client::tasks::Daemon;
use client::{Change, Error};
use fence::tools::HostPaths;
use fence::{EventLog, SERVICE_LOG};
use resources::runner::Host;
use resources::{Runner, Vetoes};
use runtime::event_loop::{Event, Sources, boot_id};
use runtime::now::Now;
use runtime::outbox::Outbox;
use runtime::register::{self, Update};
use runtime::replica::Shared;
use runtime::service_marker;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use self::checks::Checks;
use self::control::{ControlRequest, ServiceView};
use self::copies::Copies;
use self::databases::Databases;
use self::jobs::{Jobs, News, SLOW_ACTION};
use self::journal::Journal;
use self::leases::Leases;
use self::provider::Providers;
use self::requests::Requests;
pub use self::serve::{ClusterDown, serve};
pub use self::settings::cluster_policy;
use self::settings::{Settings, Text, text};
use self::store::Store;
use crate::machine::changes::ChangeReport;
use crate::machine::claims::ServiceClaims;
use crate::machine::promotion::Message;
use crate::machine::recovery::{FailedStarts, HealthReport};
use crate::machine::{Freezes, LocalState, Outcome, Phase, Services};
use crate::node_agent::{Action, Input, NodeAgent, Proof, Standing};
use crate::promotion::legacy::link::Link;
use crate::{Records, loss};

/// Name of the process group.
const GROUP: &[u8] = b"rgmanager\0";

/// If a member has shown no service manager after this time without membership changes, it has
/// none.
const SETTLED: Duration = Duration::from_secs(10);

/// Time to wait for the state of the fence domain at the start.
const DOMAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Files in the directory that survives a reboot.
const FAILED_STARTS: &str = "failed_starts.json";
const FREEZES: &str = "frozen.json";
const GUARDED: &str = "guarded_services.json";
const LOST_NODES: &str = "lost_nodes.json";

/// State of a running `rgmanager`.
pub struct Manager {
    daemon: Daemon,
    paths: HostPaths,
    me: u32,
    journal: Journal,
    /// Start time as Unix time. `logged` is the number of the last event in the log.
    since: u64,
    logged: u64,
    replica: Replica,
    state: State,
    quorate: bool,
    /// Why the cluster daemon is gone; `None` while it is running.
    down: Option<String>,
    /// The cluster daemon has crashed and is expected to restart. Services keep running.
    awaits_restart: bool,
    /// A graceful shutdown was requested.
    leaving: bool,
    node_agent: NodeAgent,
    version: u64,
    jobs: Jobs,
    /// The claims in the run directory; `None` until this manager has written them.
    stored_claims: Option<ServiceClaims>,
    checks: Checks,
    providers: Providers,
    databases: Databases,
    copies: Copies,
    failed_starts: Store<FailedStarts>,
    freezes: Store<Freezes>,
    lost_nodes: Store<BTreeSet<u32>>,
    leases: Leases,
    changes: Outbox<ChangeReport>,
    events: EventLog,
    chores: JoinSet<Chore>,
    /// Ends when a missing agent may have been installed.
    installation: JoinSet<()>,
    /// Whether a chore is writing the records of the primaries.
    is_storing: bool,
    vetoes: watch::Receiver<Vetoes>,
    witness: Link,
    register: register::Link,
    fences: watch::Receiver<fence::shell::control::View>,
    /// Latest proofs of the fence domain.
    proofs: Vec<Proof>,
    /// Time of the last change of the members or their managers, or of the return of `fenced`.
    changed: Instant,
    /// Whether `fenced` has a current state of the fence domain.
    knows_domain: bool,
    /// Whether services are running here although this node is not in the fence domain.
    outside: bool,
    /// Earliest time of the next request that the fence domain guards a node.
    guard_at: Option<Instant>,
    requests: Requests,
    tickets: u64,
    /// State for clients that follow the services.
    views: watch::Sender<ServiceView>,
    began: Instant,
    /// Time of the last step of the node agent.
    stepped: Instant,
    /// Time of the step for the events that have arrived since.
    step_at: Option<Instant>,
}

/// Replica of the state that all service managers share.
type Replica = runtime::replica::ReplicaHandle<Services>;
type State = runtime::replica::State<Services>;

/// Requests by signal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// Relocate the services, then exit.
    Stop,
    /// Exit immediately and leave the services as they are, for the next manager to adopt.
    HandOver,
}

/// Reasons for a regular end of the main loop.
#[derive(Debug)]
pub enum End {
    /// Requested by a signal.
    Stopped,
    /// The cluster daemon is gone; contains the reason.
    ClusterDown(String),
    /// The cluster daemon has restarted after a crash. The next manager adopts the services.
    DaemonRestarted,
}

/// Results of background tasks.
enum Chore {
    Read(Result<Settings, Error>),
    Fenced(u32, Option<fence_client::Failure>),
    /// Whether the cluster daemon has restarted in time after a crash.
    Returned(bool),
    Stored(std::io::Result<Records>),
    /// An agent was installed or changed.
    Installed,
}

/// Events of `rgmanager` itself.
enum Own {
    Job(News),
    Chore(Chore),
    Register(Box<Update>),
    /// The view of a database has changed.
    Database,
    /// The fence domain, the witness, an agent's veto, a check's result or a file has changed.
    Changed,
}

/// Opens the log that the configuration names, and records the start. State of another cluster is
/// set aside before anything reads it.
async fn open_journal(daemon: &Daemon, paths: &HostPaths) -> Result<Journal, Error> {
    let running = daemon.ask(client::Connection::running).await?;
    let journal = Journal::open(&settings::log_file(&running.text, paths));
    journal.log(&format!("rgmanager {} started", env!("CARGO_PKG_VERSION")));
    foreign::Owner::of(&running.text).claim(&paths.lib_dir)?;
    foreign::report(&paths.lib_dir, &paths.socket);
    Ok(journal)
}

/// Tells `fenced` that services may run on this node, and follows the state of its domain.
async fn announce_and_follow(
    paths: &HostPaths,
) -> Result<watch::Receiver<fence::shell::control::View>, Error> {
    let has_fenced = fence_client::announce(&paths.run_dir).await;
    let mut fences = fence_client::follow(paths.run_dir.clone())?;
    if has_fenced {
        // Without the state of the domain, this node would seem to be outside of it.
        let _ = tokio::time::timeout(DOMAIN_TIMEOUT, fences.changed()).await;
    }
    Ok(fences)
}

impl Manager {
    /// Connects to the cluster daemon and reads its configuration.
    ///
    /// # Errors
    /// The daemon is not running, or has no configuration.
    pub async fn start(paths: HostPaths) -> Result<Self, Error> {
        let daemon = Daemon::open(&paths.socket, "rgmanager").await?;
        daemon.ask(|daemon| daemon.watch(true)).await?;
        let status = daemon.ask(client::Connection::status).await?;
        let journal = open_journal(&daemon, &paths).await?;
        let settings = Settings::read(text(&daemon).await?).await;
        let mut jobs = Jobs::new(runner(&paths, journal.clone()).await, journal.clone());
        let (boot, arrival) = (boot_id()?, unix_millis());
        let first = service_marker::begin(&paths.run_dir, &boot)?;
        // Announce this before any service can start: if both daemons are killed at once, the fence
        // domain must have recorded that services may be running here.
        let fences = announce_and_follow(&paths).await?;
        remember_former(&mut jobs, first, &paths, &status.me).await;
        let mut manager = Self {
            replica: Replica::join(&paths.socket, GROUP, "rgmanager")?,
            fences,
            node_agent: NodeAgent::new(status.me.id, boot, arrival, first),
            is_storing: false,
            witness: Link::default(),
            register: register::Link::start(&paths.socket, "rgmanager", loss::PREFIX),
            vetoes: jobs.shared().vetoes(),
            checks: Checks::new(std::sync::Arc::clone(jobs.runner())),
            jobs,
            stored_claims: None,
            providers: Providers::default(),
            databases: Databases::default(),
            copies: Copies::default(),
            failed_starts: Store::open(&paths.lib_dir.join(FAILED_STARTS), status.me.id, &journal),
            freezes: Store::open(&paths.lib_dir.join(FREEZES), status.me.id, &journal),
            lost_nodes: Store::open(&paths.lib_dir.join(LOST_NODES), status.me.id, &journal),
            leases: Leases::new(&paths, status.me.id, &journal),
            changes: Outbox::default(),
            events: EventLog::open(paths.lib_dir.join(SERVICE_LOG)),
            daemon,
            paths,
            me: status.me.id,
            journal,
            since: arrival / 1000,
            logged: 0,
            state: State::default(),
            quorate: status.quorum.quorate,
            down: None,
            awaits_restart: false,
            leaving: false,
            version: 0,
            chores: JoinSet::new(),
            installation: JoinSet::new(),
            proofs: Vec::new(),
            changed: Instant::now(),
            knows_domain: false,
            outside: false,
            guard_at: None,
            requests: Requests::default(),
            tickets: arrival,
            views: watch::Sender::new(ServiceView::default()),
            began: Instant::now(),
            stepped: Instant::now(),
            step_at: None,
        };
        manager.load(first, settings);
        Ok(manager)
    }

    /// Reads what earlier managers have stored, and applies the first configuration.
    fn load(&mut self, first: bool, settings: Settings) {
        self.load_records();
        if !first {
            self.load_claims();
        }
        self.configured(settings);
    }

    /// Serves clients and the cluster until the manager ends.
    pub async fn run(
        mut self,
        requests: &mut mpsc::Receiver<control::PendingRequest>,
        signals: &mut mpsc::Receiver<Signal>,
    ) -> End {
        loop {
            let deadline = self.deadline();
            match self.next(deadline, requests, signals).await {
                Event::Disconnected(why) => self.lost(&why),
                Event::Change(change) => self.on_change(&change),
                Event::State(state) => self.on_state(state),
                Event::Own(Own::Job(news)) => self.on_news(news),
                Event::Own(Own::Chore(Chore::Returned(true))) if self.awaits_restart => {
                    self.journal.log("the cluster daemon has returned, services keep running");
                    return End::DaemonRestarted;
                }
                Event::Own(Own::Chore(chore)) => self.on_chore(chore),
                Event::Own(Own::Register(update)) => self.on_register(*update),
                Event::Own(Own::Database) => self.on_database(),
                Event::Own(Own::Changed) => self.defer(Input::Nothing),
                Event::Timeout => {}
                Event::Request(request) => self.handle(request),
                Event::Signal(Signal::HandOver) => {
                    self.journal.log("exiting, services keep running");
                    return End::Stopped;
                }
                Event::Signal(Signal::Stop) => {
                    self.journal.log("shutting down, relocating services");
                    (self.leaving, self.awaits_restart) = (true, false);
                    self.node_agent.leave();
                    for node in self.node_agent.fencing() {
                        let name = self.state.shared.policies().name(node);
                        self.journal.log(&format!("waiting until the fencing of {name} has ended"));
                    }
                    self.step(Input::Nothing);
                }
            }
            // A stream of other events must not keep the timer from expiring.
            if self.step_at.unwrap_or(deadline).min(deadline) <= Instant::now() {
                self.step(Input::Nothing);
                self.answer();
            }
            if self.step_at.is_some() {
                continue;
            }
            self.prove();
            self.weigh();
            self.guard();
            let done = self.node_agent.is_done(&self.state.shared, self.standing());
            let done = done && !self.awaits_restart;
            if done && (self.leaving || self.down.is_some()) && self.node_agent.weight() == 0 {
                service_marker::end_idle(&self.paths.run_dir);
            }
            match &self.down {
                Some(why) if done => return End::ClusterDown(why.clone()),
                None if done && self.leaving => return End::Stopped,
                Some(_) | None => {}
            }
        }
    }

    /// Time of the next step if no event arrives before.
    fn deadline(&self) -> Instant {
        self.step_at.unwrap_or_else(|| {
            let now = Instant::now();
            let settled = Some(self.changed + SETTLED).filter(|at| *at > now);
            let agent = self.checks.deadlines().chain(self.changes.deadlines());
            let agent = agent.chain(self.providers.deadlines()).chain(self.databases.deadlines());
            let agent = agent.chain(self.node_agent.deadline()).min().map(|at| self.began + at);
            let slow = self.jobs.is_working().then_some(self.stepped + SLOW_ACTION);
            let times = [agent, settled, slow, self.guard_at, self.requests.deadline()];
            times.into_iter().flatten().fold(now + Duration::from_secs(3600), Instant::min)
        })
    }

    async fn next(
        &mut self,
        deadline: Instant,
        requests: &mut mpsc::Receiver<control::PendingRequest>,
        signals: &mut mpsc::Receiver<Signal>,
    ) -> Event<Services, ControlRequest, Signal, Own> {
        let own = async {
            tokio::select! {
                biased;
                news = self.jobs.next() => Own::Job(news),
                Some(Ok(chore)) = self.chores.join_next() => Own::Chore(chore),
                Some(_) = self.installation.join_next() => Own::Chore(Chore::Installed),
                update = self.register.next() => Own::Register(Box::new(update)),
                Ok(()) = self.fences.changed() => Own::Changed,
                Ok(()) = self.vetoes.changed() => Own::Changed,
                Ok(()) = self.freezes.changed() => Own::Changed,
                () = self.witness.changed() => Own::Changed,
                () = self.checks.changed() => Own::Changed,
                () = self.providers.changed() => Own::Changed,
                () = self.databases.changed() => Own::Database,
                () = self.copies.changed() => Own::Changed,
                () = self.leases.changed() => Own::Changed,
            }
        };
        let (replica, daemon) =
            self.down.is_none().then_some((&mut self.replica, &self.daemon)).unzip();
        let timeout = deadline.saturating_duration_since(Instant::now());
        Sources { signals: Some(signals), replica, daemon, requests, timeout }.next(own).await
    }

    fn standing(&self) -> Standing {
        match self.down {
            _ if !self.quorate => Standing::Lost,
            // No other manager can be asked to take over, so a shutdown stops the services here.
            None if self.leaving && self.is_refusing() => Standing::Lost,
            None => self.state.standing,
            Some(_) if self.awaits_restart => Standing::Outside,
            Some(_) => Standing::Lost,
        }
    }

    const fn is_refusing(&self) -> bool {
        matches!(self.state.standing, Standing::Refusing(_))
    }

    fn on_news(&mut self, news: News) {
        match news {
            News::Ended(service, outcome) => {
                let record = self.state.shared.services().get(&service);
                let is_sure = record.is_some_and(|it| it.sure && it.owner == Some(self.me));
                let is_confirmed = is_sure && matches!(outcome, Outcome::NotStopped(_));
                self.defer(Input::Ended { service: service.clone(), outcome });
                if is_confirmed {
                    self.jobs.forget(&service);
                    self.node_agent.forget(&service);
                }
            }
            News::Unanswered(service, report) => self.defer(Input::Unanswered { service, report }),
            // The step resumes the health checks, and reports the end of the change.
            News::Applied => self.defer(Input::Nothing),
            News::Restarted(service, words) => {
                self.checks.begin_again(&service);
                let report = HealthReport::Restarted(words);
                self.replica.send(Message::Health(service, report, unix_millis() / 1000));
                self.defer(Input::Nothing);
            }
            News::Repaired(service, words) => {
                let report = HealthReport::Repaired(words);
                self.replica.send(Message::Health(service, report, unix_millis() / 1000));
            }
        }
    }

    fn on_database(&mut self) {
        self.defer(Input::Nothing);
        self.publish();
    }

    /// Sends the state to the clients that follow it.
    fn publish(&self) {
        if self.views.receiver_count() > 0 {
            self.views.send_replace(self.view());
        }
    }

    fn on_chore(&mut self, chore: Chore) {
        match chore {
            Chore::Read(read) => {
                self.node_agent.end_read();
                match read {
                    Ok(settings) => self.configured(settings),
                    Err(why) => self.lost(&why.to_string()),
                }
            }
            Chore::Fenced(node, failure) => {
                let input = fence_client::ended(&mut self.node_agent, node, failure);
                self.step(input);
            }
            Chore::Returned(_) => self.give_up_waiting(),
            Chore::Stored(result) => self.on_stored(result),
            Chore::Installed => self.read(),
        }
    }

    fn on_change(&mut self, change: &Change) {
        match change {
            Change::Quorum(verdict) => {
                if std::mem::replace(&mut self.quorate, verdict.quorate) != verdict.quorate {
                    let what = if verdict.quorate { "is quorate" } else { "has lost quorum" };
                    self.journal.log(&format!("the cluster {what}"));
                }
                self.step(Input::Nothing);
                self.answer();
            }
            Change::Membership(_) | Change::State(_) => self.changed = Instant::now(),
            Change::ConfigUpdate(_) => self.read(),
            Change::TryShutdown(_) => {}
        }
    }

    /// Reads the configuration again in a background task.
    fn read(&mut self) {
        self.node_agent.begin_read();
        let socket = self.paths.socket.clone();
        self.chores.spawn(async move {
            let read = async {
                let daemon = Daemon::open(socket, "rgmanager").await?;
                text(&daemon).await
            };
            match read.await {
                Ok(text) => Chore::Read(Ok(Settings::read(text).await)),
                Err(why) => Chore::Read(Err(why)),
            }
        });
    }

    fn configured(&mut self, settings: Settings) {
        if settings.policies.version < self.version {
            self.step(Input::Nothing);
            return;
        }
        self.version = settings.policies.version;
        self.witness.configure(&self.paths.run_dir, settings.has_witness);
        settings.warnings.iter().for_each(|warning| self.journal.log(warning));
        if settings.policies.maintenance {
            self.jobs.maintain(true);
        }
        if let Err(why) = old_configurations::store(&self.paths.run_dir, &settings.text) {
            // After a crash, removed services would have to be stopped by hand.
            self.journal.log(&format!("the configuration cannot be stored: {why}"));
        }
        let before = self.node_agent.policies();
        self.node_agent.set_redefined(settings.redefined(before, self.jobs.definitions()));
        self.checks.configure(self.version, &settings.services, &self.state.shared);
        self.node_agent
            .receive(self.began.elapsed(), Input::Configured(Box::new(settings.policies)));
        self.jobs.defer_changes(self.node_agent.deferred_changes());
        self.jobs.configure(settings.services);
        self.providers.configure(self.version, &self.jobs);
        self.databases.configure(&self.paths.run_dir, &self.jobs);
        self.installation = JoinSet::new();
        if let Some((types, tree)) = settings.lacks_agent.map(|it| *it) {
            self.installation.spawn(types.await_change(tree, resources::Folders::default()));
        }
        self.step(Input::Nothing);
    }

    fn on_state(&mut self, state: State) {
        if !state.shared.present().eq(self.state.shared.present()) {
            self.changed = Instant::now();
        }
        let before = std::mem::replace(&mut self.state, state).shared;
        self.jobs.know(self.state.shared.services().keys());
        self.jobs.runner().allow_unit_restarts(self.state.shared.restartable());
        let policies = if self.is_refusing() {
            self.node_agent.policies()
        } else {
            self.state.shared.policies()
        };
        self.jobs.maintain(policies.maintenance);
        self.logged = self.journal.log_events(&before, &self.state.shared, self.logged, self.since);
        let entries = events::entries(&before, &self.state.shared, unix_millis() / 1000);
        self.events.append(entries.into_iter());
        self.step(Input::Nothing);
        self.answer();
        self.publish();
    }

    /// Follows the freezes of the state, which is `None` while this node may not act.
    fn store_freezes(&mut self, state: Option<&Services>) {
        if let Some(later) = state.and_then(|it| it.later_freezes(self.freezes.get())) {
            self.freezes.set(later);
        }
        self.node_agent.set_freezes(self.freezes.get());
    }

    /// Follows the lost nodes of the state, which is `None` while this node may not act.
    fn store_lost_nodes(&mut self, state: Option<&Services>) {
        if let Some(later) = state.map(|it| it.later_lost(self.lost_nodes.get())) {
            self.lost_nodes.set(later);
        }
        self.node_agent.set_stored_lost(self.lost_nodes.get());
    }

    /// Passes an event to the node agent, and schedules a step.
    fn defer(&mut self, input: Input) {
        self.node_agent.receive(self.began.elapsed(), input);
        self.step_at = Some(self.stepped + self.state.shared.snapshot_interval());
    }

    /// Passes an event to the node agent and carries out the resulting actions.
    fn step(&mut self, input: Input) {
        (self.stepped, self.step_at) = (Instant::now(), None);
        let now = Now::since(self.began);
        let (services, standing) = (std::sync::Arc::clone(&self.state.shared), self.standing());
        // The reports precede a new configuration, so that commands wait for its checks.
        let acting = (standing == Standing::Acting).then_some(&*services);
        let reports = self.checks.step(now, self.me, acting, |name| self.jobs.is_in_flux(name));
        let routings = self.providers.step(now, self.me, acting, &self.jobs);
        let fitness = self.databases.step(now, self.me, acting);
        reports.into_iter().chain(routings).chain(fitness).for_each(|it| self.replica.send(it));
        self.report_changes(now, acting);
        self.store_freezes(acting);
        self.store_lost_nodes(acting);
        self.follow_leases(acting);
        self.prepare_promotions();
        self.node_agent.release_claims(|name| self.jobs.is_applied(name));
        self.identify_disks();
        let actions = self.node_agent.step(now, &services, standing, input);
        self.store_claims();
        self.flush_promotions();
        for action in actions {
            match action {
                Action::Send(command) => self.replica.send(Message::Command(command)),
                Action::Run { service, job } => {
                    let ran = services.services().get(&service).is_some_and(|it| it.ran);
                    self.jobs.run(&service, job, ran, self.checks.take_hang(&service));
                }
                Action::Abort(service) => {
                    self.jobs.abort(&service);
                    // An instance stops after its primary, whose stop would wait for its change.
                    if services
                        .services()
                        .get(&service)
                        .is_some_and(|it| it.phase == Phase::Stopping)
                    {
                        self.jobs.abort_changes(&service);
                    }
                }
                Action::Fence(node) => {
                    let name = services.policies().name(node);
                    let cause = events::fencing_cause(&services, node).unwrap_or_default();
                    let text = format!("{name} is fenced: a service did not stop there: {cause}");
                    self.journal.log_node(node, &text);
                    self.chores
                        .spawn(async move { Chore::Fenced(node, fence_client::fence(name).await) });
                }
            }
        }
        self.jobs.resume_changes();
        if self.version >= services.policies().version {
            let state = |name: &str| services.services().get(name)?.local_states.get(&self.me);
            let may_run = |name: &str| state(name).is_some_and(|it| *it != LocalState::Clean);
            for (service, outcome) in self.jobs.give_up(may_run) {
                self.on_news(News::Ended(service, outcome));
            }
        }
    }
}

/// Passes the definitions of earlier managers to `jobs`, unless this is the `first` since the boot.
async fn remember_former(jobs: &mut Jobs, first: bool, paths: &HostPaths, me: &client::Node) {
    for text in if first { Vec::new() } else { old_configurations::load(&paths.run_dir) } {
        jobs.remember(Settings::read(Text::former(text, me)).await.services);
    }
}

async fn runner(paths: &HostPaths, journal: Journal) -> Runner {
    let run_dir = paths.run_dir.clone();
    let host = Host { work: run_dir.join("agents"), run_dir, ..Host::default() };
    let runner = Runner::new(host, std::sync::Arc::new(move |line| journal.log(line)));
    // Leftover agents of an earlier manager must not finish after this manager has probed the
    // services.
    runner.end_leftovers().await;
    runner
}

fn unix_millis() -> u64 {
    let millis = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    u64::try_from(millis).unwrap_or_default()
}
