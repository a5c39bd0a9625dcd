//! `fenced`: main loop that connects the node agent with the cluster daemon, fence agents and
//! tools.
//!
//! Fence agents, tools and logs never block the domain. `fenced` ends with the cluster daemon:
//! without it, the nodes to fence are unknown. After a crash of the daemon, it waits for the
//! restart ([`outage`]).

pub mod agent_metadata;
mod background_tasks;
pub(crate) mod call;
pub(crate) mod checks;
pub mod control;
mod journal;
mod manual;
mod outage;
mod overrides;
mod port_store;
mod power;
mod register;
mod requests;
mod serve;
mod settings;
mod users;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::tasks::Daemon;
use client::{Change, Error};
use lease::service::Leases;
use runtime::event_loop::{Event, Sources};
use runtime::now::Now;
use runtime::register::{Link, Update};
use runtime::replica::{HANG_TIMEOUT, Shared, Standing};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use self::background_tasks::Finished;
use self::checks::Checks;
use self::control::{Answer, View};
use self::journal::{Journal, Target};
use self::overrides::Overrides;
use self::port_store::PortStore;
use self::power::PowerWatch;
pub(crate) use self::register::NO_KEYS;
pub(crate) use self::serve::RESERVE;
pub use self::serve::serve;
pub use self::settings::{Options, Settings};
use self::users::Users;
use crate::domain::{Command, Domain, FenceAttempt, Report, Seen};
use crate::event_log::{EventLog, FENCING_LOG, LogEntry, added};
use crate::locks::{LockNews, Locks};
use crate::node_agent::{Action, Input, NodeAgent};
use crate::plan::Agents;
use crate::tools::HostPaths;
use crate::watchdog::{self, Watchdog};

/// Name of the process group, as in the original `fenced`.
const GROUP: &[u8] = b"fenced:default\0";

/// Gauge of the ring for [`NodeAgent::set_outage`].
const OUTAGE: &str = "outage_nanos";

/// What stays the same when `fenced` starts again after a crash of the cluster daemon.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(crate) paths: HostPaths,
    pub(crate) options: Options,
    pub(crate) watchdog: Arc<Watchdog>,
    pub(crate) leases: Arc<Leases>,
    /// Set if `fenced` has ended for an announced restart.
    pub(crate) restarts: Arc<AtomicBool>,
}

/// A running `fenced`.
pub struct Fenced {
    daemon: Daemon,
    paths: HostPaths,
    options: Options,
    settings: Settings,
    me: u32,
    name: String,
    journal: Journal,
    events: EventLog,
    /// Participation in the domain, while this node is in it.
    part: Option<Part>,
    /// Running fence agents.
    agents: BTreeMap<FenceAttempt, AbortHandle>,
    finished: (mpsc::UnboundedSender<Finished>, mpsc::UnboundedReceiver<Finished>),
    checks: Checks,
    wrong_ports: PortStore,
    power: PowerWatch,
    users: Users,
    /// Time of the next check of fence devices.
    check_at: Duration,
    /// Warnings that the cluster's tools show; `None` before they are first published.
    shown: Option<[Option<String>; 2]>,
    /// Capabilities declared by the agents of the configuration.
    known: Agents,
    /// The task that asks the agents for these.
    agent_query: tokio::task::JoinSet<()>,
    /// The task that asks those without metadata again, for a fencing.
    late_query: Option<AbortHandle>,
    /// Clients that wait until this node has joined.
    joining: Vec<oneshot::Sender<Answer>>,
    /// This node was in the domain before a crash of the cluster daemon, and will join again.
    rejoins: bool,
    overrides: Overrides,
    /// State of the domain for clients that follow it.
    views: watch::Sender<View>,
    /// Lock service for `cluster-lock`.
    locks: Locks,
    /// The watchdog of this host, if the cluster uses watchdogs.
    watchdog: Arc<Watchdog>,
    leases: Arc<Leases>,
    register: Link,
    /// The ring for which the register has last asked for proofs.
    ring: u64,
    /// See [`Setup::restarts`].
    restarts: Arc<AtomicBool>,
    began: Instant,
    /// The other nodes have proof that this node was stopped.
    fallen: bool,
    /// No other node is in the cluster, and no other partition can be quorate.
    alone: bool,
    /// Other nodes have run without this daemon, which has refused one of them. A node that is
    /// absent when the domain starts again may have services, in spite of `clean_start`.
    has_refused: bool,
}

/// This node's replica of the domain.
type Replica = runtime::replica::ReplicaHandle<Domain>;
type State = runtime::replica::State<Domain>;

impl Shared for Domain {
    type Command = Command;
    const RULES: u32 = crate::domain::RULES;
    const MIN_RULES: u32 = 3;
    /// Another node takes over a fencing only after the agents of the absent daemon have timed out.
    const FLUSH_TIMEOUT: Option<Duration> = Some(HANG_TIMEOUT);
    const HAS_HEARTBEAT: bool = true;

    fn show_unresponsive(&mut self, nodes: Vec<u32>) {
        self.unresponsive = nodes;
    }

    fn on_rules(&mut self, rules: u32) {
        Self::on_rules(self, rules);
    }

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        Self::on_view(self, members);
    }

    fn on_command(&mut self, from: u32, command: Command) {
        Self::on_command(self, from, command);
    }
}

struct Part {
    replica: Replica,
    node_agent: NodeAgent,
    leaving: bool,
    /// Clients that wait until this node has left.
    left: Vec<oneshot::Sender<Answer>>,
    /// Clients that wait until the domain has accepted a restart of the cluster daemon.
    restarting: Vec<oneshot::Sender<Answer>>,
    /// Clients that wait for the result of a report that a node was stopped, by node.
    claims: BTreeMap<u32, Vec<oneshot::Sender<Answer>>>,
    /// Runs of `fence_node` that have failed, until the domain has recorded that, by node.
    failed: Vec<(u32, oneshot::Sender<Answer>)>,
    state: State,
}

impl Part {
    /// Whether this node is quorate.
    fn acts(&self) -> bool {
        self.state.standing == Standing::Acting
    }
}

/// Regular reasons for the end of the main loop.
#[derive(Debug)]
pub enum End {
    /// The daemon was asked to stop.
    Stopped,
    /// The cluster daemon has ended.
    ClusterDown(String),
    /// The cluster daemon has crashed and is expected to restart.
    DaemonCrashed {
        why: String,
        /// This node was in the fence domain, and has to join again.
        rejoins: bool,
    },
}

/// Events of `fenced` itself.
enum Own {
    Finished(Finished),
    Overridden(String),
    Locks(LockNews),
    Register(Box<client::register::View>),
}

impl Fenced {
    /// Connects to the cluster daemon.
    ///
    /// # Errors
    /// The cluster daemon is not running, or has no configuration.
    pub(crate) async fn start(setup: &Setup) -> Result<Self, Error> {
        let Setup { paths, options, watchdog, leases, restarts } = setup.clone();
        let daemon = Daemon::open(&paths.socket, "fenced").await?;
        daemon.ask(client::Connection::watch_and_object).await?;
        let status = daemon.ask(client::Connection::status).await?;
        let running = daemon.ask(client::Connection::running).await?;
        leases.configure(&running.text, status.me.id)?;
        let settings = Settings::read(&running.text, &options, &paths);
        let journal = Journal::open(&settings.log_file, options.debug);
        let overrides = Overrides::new(settings.override_path.clone());
        let views = watch::Sender::new(View::default());
        let locks = Locks::start(&paths, status.me.id, views.subscribe()).await?;
        let me = status.me.id;
        watchdog.configure(watchdog::Settings::read(&settings.plan, &running.text, me), me)?;
        Ok(Self {
            daemon,
            register: Link::start(&paths.socket, "fenced", NO_KEYS),
            ring: 0,
            events: EventLog::open(paths.lib_dir.join(FENCING_LOG)),
            wrong_ports: PortStore::open(paths.lib_dir.clone(), &settings.plan)?,
            paths,
            options,
            settings,
            me: status.me.id,
            name: status.me.name,
            journal,
            part: None,
            agents: BTreeMap::new(),
            finished: mpsc::unbounded_channel(),
            checks: Checks::default(),
            power: PowerWatch::default(),
            users: Users::default(),
            check_at: Duration::MAX,
            shown: None,
            known: Agents::default(),
            agent_query: tokio::task::JoinSet::new(),
            late_query: None,
            joining: Vec::new(),
            rejoins: false,
            overrides,
            views,
            locks,
            watchdog,
            leases,
            restarts,
            began: Instant::now(),
            fallen: false,
            alone: false,
            has_refused: false,
        })
    }

    /// Serves tools and the domain until the daemon ends.
    pub async fn run(
        mut self,
        requests: &mut mpsc::Receiver<control::PendingRequest>,
        stop: &mut mpsc::Receiver<()>,
    ) -> End {
        self.journal.log(&format!("fenced {} started", env!("CARGO_PKG_VERSION")));
        self.query_agents();
        loop {
            match self.next(requests, stop).await {
                Event::Disconnected(why) => return self.disconnected(why),
                Event::Change(change) => {
                    if let Err(why) = self.changed(change).await {
                        return self.disconnected(why.to_string());
                    }
                }
                Event::State(state) => {
                    if let Err(why) = self.installed(state).await {
                        return self.disconnected(why.to_string());
                    }
                }
                Event::Own(Own::Register(view)) => {
                    if let Err(why) = self.on_register(*view).await {
                        return self.disconnected(why.to_string());
                    }
                }
                Event::Own(Own::Finished(finished)) => self.finished(finished).await,
                Event::Request(request) => {
                    self.handle(request).await;
                    // A stream of requests keeps the timer from expiring.
                    if self.deadline().is_some_and(|at| at <= self.began.elapsed()) {
                        self.step(Input::Nothing);
                    }
                }
                Event::Own(Own::Overridden(name)) => self.overridden(&name),
                Event::Own(Own::Locks(LockNews::Ended)) => self.leave(),
                Event::Own(Own::Locks(LockNews::FreeNodes)) => self.update_locks(),
                Event::Timeout => self.step(Input::Nothing),
                Event::Signal(()) => {
                    self.restarts.store(self.is_restarting(), Ordering::Relaxed);
                    self.part = None;
                    self.show().await;
                    return End::Stopped;
                }
            }
            if self.fallen {
                // The cluster daemon replies when the other nodes are informed, or ends before.
                let _ = self.daemon.ask(client::Connection::stop).await;
                return End::ClusterDown("this node was fenced and still ran".to_owned());
            }
            self.check();
            self.update_trust();
            self.poll_users().await;
            self.show().await;
        }
    }

    fn deadline(&self) -> Option<Duration> {
        self.part.as_ref().and_then(|part| part.node_agent.deadline())
    }

    async fn next(
        &mut self,
        requests: &mut mpsc::Receiver<control::PendingRequest>,
        stop: &mut mpsc::Receiver<()>,
    ) -> Event<Domain, control::ControlRequest, (), Own> {
        let until = self.deadline().unwrap_or(Duration::MAX).min(self.check_at);
        let until = self.users.poll_at.map_or(until, |at| at.min(until));
        let own = async {
            tokio::select! {
                biased;
                Some(finished) = self.finished.1.recv() => Own::Finished(finished),
                name = self.overrides.next() => Own::Overridden(name),
                news = self.locks.next() => Own::Locks(news),
                Update::View(view) = self.register.next() => Own::Register(Box::new(view)),
            }
        };
        let (replica, daemon) = (self.part.as_mut().map(|it| &mut it.replica), Some(&self.daemon));
        let timeout = until.saturating_sub(self.began.elapsed());
        Sources { signals: Some(stop), replica, daemon, requests, timeout }.next(own).await
    }

    async fn changed(&mut self, change: Change) -> Result<(), Error> {
        match change {
            Change::Membership(_) | Change::State(_) => self.update_members().await,
            Change::Quorum(_) => Ok(()),
            Change::ConfigUpdate(_) => {
                let running = self.daemon.ask(client::Connection::running).await?;
                let settings = Settings::read(&running.text, &self.options, &self.paths);
                let before = std::mem::replace(&mut self.settings, settings);
                let plan = &self.settings.plan;
                let watchdog = watchdog::Settings::read(plan, &running.text, self.me);
                self.watchdog.configure(watchdog, self.me)?;
                self.leases.configure(&running.text, self.me)?;
                if let Some(part) = &mut self.part {
                    part.node_agent.set_plan(self.settings.delays, self.settings.plan.clone());
                }
                self.query_agents();
                self.checks.reset();
                self.replace_checks(&before.plan);
                self.publish();
                self.update_members().await
            }
            // A member of the fence domain refuses the shutdown: the others could not fence it any
            // more.
            Change::TryShutdown(_) => {
                let agrees = self.part.is_none();
                if !agrees {
                    self.journal.note("no to cman shutdown");
                }
                self.daemon.ask(move |daemon| daemon.answer_shutdown(agrees)).await
            }
        }
    }

    /// Queries the cluster membership.
    async fn update_members(&mut self) -> Result<(), Error> {
        if self.part.is_none() {
            return Ok(());
        }
        let (status, nodes) =
            self.daemon.ask(|daemon| Ok((daemon.status()?, daemon.nodes()?))).await?;
        self.locks.set_names(nodes.iter().map(|node| (node.id, node.name.clone())).collect());
        let proven = |node: &client::Node| {
            use client::proto::Departure;
            let dead = [Departure::Left, Departure::Refused, Departure::Restarted];
            node.departure.is_some_and(|why| dead.contains(&why))
        };
        let seen = |node: &client::Node| Seen {
            id: node.id,
            name: node.name.clone(),
            member: matches!(node.state, client::NodeState::Member | client::NodeState::Leaving),
            silent: !proven(node),
            left: node.departure == Some(client::proto::Departure::Left),
        };
        let (plan, domain) =
            (&self.settings.plan, self.part.as_ref().map(|part| &part.state.shared));
        // With `skip_undefined`, an absent node without a fence method counts as off.
        let excused = |seen: Seen| {
            let defined = plan.by_id(seen.id).is_some_and(|node| !node.methods.is_empty());
            let joined = domain.and_then(|domain| domain.nodes().get(&seen.id));
            let joined = joined.is_some_and(|node| node.joined);
            let left = self.options.skip_undefined && !defined && !seen.member && !joined;
            Seen { left: seen.left || left, ..seen }
        };
        let report = Report {
            generation: status.generation,
            nodes: nodes.iter().map(seen).map(excused).collect(),
            contest: status.two_node,
            clean_start: self.settings.clean_start && !self.has_refused,
        };
        let (me, joined) = (self.me, |id| domain.and_then(|domain| domain.nodes().get(&id)));
        let harmless = |node: &client::Node| {
            use client::proto::Departure::Left;
            let gone = matches!(node.state, client::NodeState::Dead);
            let known = node.departure == Some(Left) || node.incarnation == 0;
            gone && (known || joined(node.id).is_some_and(|node| node.is_safe()))
        };
        self.alone = nodes.iter().all(|node| node.id == me || harmless(node));
        let outage = status.counters.iter().find(|(name, _)| name == OUTAGE);
        if let Some((part, (_, nanos))) = self.part.as_mut().zip(outage) {
            part.node_agent.set_outage(Duration::from_nanos(*nanos));
        }
        if let Some(part) = &mut self.part {
            part.node_agent.set_last_join(nodes.iter().map(|it| it.incarnation).max().unwrap_or(0));
        }
        self.step(Input::Seen(report));
        self.leave_alone();
        Ok(())
    }

    async fn installed(&mut self, state: State) -> Result<(), Error> {
        let Some(part) = &mut self.part else { return Ok(()) };
        let before = std::mem::replace(&mut part.state, state);
        let is_refusing = matches!(part.state.standing, Standing::Refusing(_));
        self.has_refused |= is_refusing;
        let view = !before.shared.present().eq(part.state.shared.present());
        self.journal.compare(&before.shared, &part.state.shared, self.me, &self.settings.plan);
        let (domain, old) = (&part.state.shared, before.shared.history());
        self.events.append(added(old, domain.history()).map(|it| LogEntry::of_fencing(domain, it)));
        part.node_agent.replaced(&before.shared, &part.state.shared);
        self.adopt_checks(&before.shared);
        self.query_silent_agents(&before.shared);
        self.adopt_manual(&before.shared);
        let Some(part) = &mut self.part else { return Ok(()) };
        self.overrides.set(part.state.shared.victims().any(|(_, victim)| victim.attempt > 0));
        self.step(Input::Nothing);
        self.answer_failed();
        self.publish();
        self.leave_alone();
        self.report_fenced(&before.shared).await;
        if view || is_refusing {
            self.update_members().await?;
        }
        self.answer_restart();
        let Some(part) = &mut self.part else { return Ok(()) };
        let joined = part.state.shared.nodes().get(&self.me).is_some_and(|node| node.joined);
        if part.leaving && !joined {
            part.left.drain(..).for_each(|left| drop(left.send(Answer::Done)));
            self.part = None;
            self.publish();
        }
        Ok(())
    }

    /// Passes an event to the node agent, and carries out the resulting actions.
    fn step(&mut self, input: Input) {
        let Some(part) = &mut self.part else { return };
        let now = Now::since(self.began);
        let State { shared: domain, standing } = part.state.clone();
        let is_between_views = matches!(standing, Standing::Outside | Standing::Refusing(_));
        part.node_agent.set_between_views(is_between_views);
        let actions = part.node_agent.step(now, &domain, standing == Standing::Acting, input);
        self.wrong_ports.set(part.node_agent.wrong_ports());
        for action in actions {
            match action {
                Action::Send(command) => {
                    if let Some(part) = &self.part {
                        part.replica.send(command);
                    }
                }
                Action::Call { shooting, at, device, action } => {
                    let name = domain.nodes().get(&shooting.victim).map(|node| node.name.clone());
                    let (node, (method, number)) = (name.unwrap_or_default(), at);
                    let id = shooting.victim;
                    let target = Target { id, node, method, device: number };
                    self.call(shooting, target, device, action);
                }
                Action::Abort(shooting) => {
                    if let Some(agent) = self.agents.remove(&shooting) {
                        agent.abort();
                    }
                }
                Action::Claimed(node, claimed) => self.claimed(node, claimed),
                Action::Fall => self.fall(),
            }
        }
        self.give_proofs();
    }

    /// Handles proof of the other nodes that this node was stopped. The services here must end
    /// before the other nodes take them over, and they end with the cluster daemon.
    fn fall(&mut self) {
        self.journal.log(
            "this node was fenced and still runs: it leaves the cluster, so that its services stop",
        );
        self.fallen = true;
    }

    fn view(&self) -> View {
        let state = self.part.as_ref().map(|part| part.state.clone()).unwrap_or_default();
        let joined = self.part.is_some();
        let acting = state.standing == Standing::Acting;
        let exempt = state.shared.nodes().values().map(|it| it.name.clone());
        let exempt = exempt.filter(|name| self.settings.is_exempt(name)).collect();
        View { me: self.me, joined, acting, domain: (*state.shared).clone(), exempt }
    }

    fn publish(&self) {
        let view = self.view();
        let nodes = view.domain.nodes().iter().filter(|_| view.acting);
        let off = nodes.filter(|(_, node)| !node.member && node.is_stopped());
        self.leases.set_off(off.map(|(id, _)| *id).collect());
        self.views.send_replace(view);
    }
}
