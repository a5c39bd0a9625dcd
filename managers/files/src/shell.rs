//! The daemon `cluster-files serve`: connects the replicated state, the files of this node, and the
//! commands of users.

mod actions;
mod affected;
mod automatic;
mod config;
mod context;
mod error;
mod history;
mod inventory;
mod loss;
mod peers;
mod push;
mod register;
mod requests;
mod save;
mod status;
mod summary;
mod upkeep;
mod watch;
mod worker;

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::tasks::Daemon;
use client::{Change, Error};
use confdb::cluster::files::{Files, Policies};
use runtime::control::{Question, listen};
use runtime::event_loop::{self, Sources};
use runtime::faults::FaultReporter;
use runtime::host_paths::HostPaths;
use runtime::log::{self, LogFile};
use runtime::outbox::Outbox;
use runtime::register::{Link, Update};
use runtime::replica::{ReplicaHandle, Standing, State};
use tokio::sync::{Mutex, mpsc, watch as channel};
use tracing::{info, warn};

use self::automatic::Automatic;
use self::config::Server;
use self::context::ProposalUpdate;
use self::peers::Peers;
use self::register::{Layout, Register, Swap};
use self::save::Save;
use self::summary::Delayed;
use self::upkeep::{Purpose, Upkeep};
use self::watch::Watch;
use self::worker::{Done, Finished, Handle, Job, Published};
use crate::agent::{self, Local, Next};
use crate::control::{Reply, Request};
use crate::entry::display;
use crate::hosts;
use crate::member::Plan;
use crate::notes::Note;
use crate::ownership::Owner;
use crate::table::{Command, Message, Refusal, Table};
use crate::transfer::export::Provider;

/// Name of the process group.
const GROUP: &[u8] = b"cluster-files-2\0";

/// Delay before a failed step is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Interval for scans, which find changes that no notification has reported.
const SCAN_INTERVAL: Duration = Duration::from_secs(600);

/// Directory in `/var/lib/cluster`.
pub(crate) const DIRECTORY: &str = "files";

/// File in that directory, with the [`Owner`] of the state.
const OWNER: &str = "cluster.json";

/// File in which the releases up to 0.5 keep the agreed versions. Storing the owner removes it.
const AGREED: &str = "agreed.json";

/// Both ends of a queue: tasks send, and the main loop receives.
type Queue<T> = (mpsc::UnboundedSender<T>, mpsc::UnboundedReceiver<T>);

/// State of the daemon.
struct Manager {
    daemon: Daemon,
    paths: HostPaths,
    me: u32,
    /// Name of this node.
    name: String,
    /// Names of the configured nodes.
    names: Arc<BTreeMap<u32, String>>,
    /// The names in the settings of the worker. A change of the members updates only `names`.
    worker_names: Arc<BTreeMap<u32, String>>,
    settings: Option<Files>,
    policies: Policies,
    server: Server,
    layout: Arc<Layout>,
    /// Name and `uuid` of the running configuration.
    cluster: Owner,
    /// Addresses of this node, with the port of the server.
    addresses: Vec<String>,
    link: Link,
    /// The newest view of the register, also for the tasks.
    registers: channel::Sender<Arc<Register>>,
    /// Passes each new `layout` to the running requests.
    layouts: channel::Sender<Arc<Layout>>,
    register_wait: Delayed,
    upkeep: Upkeep,
    peers: Peers,
    replica: ReplicaHandle<Table>,
    /// The newest state, for the tasks that serve users.
    states: channel::Sender<State<Table>>,
    /// The groups of this node, for other programs.
    summaries: channel::Sender<Reply>,
    faults: FaultReporter,
    outbox: Outbox<Message>,
    worker: Handle,
    done: mpsc::UnboundedReceiver<Done>,
    groups: BTreeMap<String, Group>,
    /// Groups whose state cannot be read, with the reason.
    damaged: BTreeMap<String, String>,
    watch: Watch,
    /// The proposal of this node in each group, or its refusal of the last one.
    proposed: BTreeMap<String, Command>,
    proposals: Queue<ProposalUpdate>,
    /// Locked while a command of a user distributes files.
    push_lock: Arc<Mutex<()>>,
    /// Results of tasks.
    events: Queue<Event>,
    save: Save,
    scan_at: Duration,
    began: Instant,
}

/// A group that this node belongs to.
#[derive(Clone, Debug, Default)]
struct Group {
    local: Local,
    /// `None` before the first scan.
    note: Option<Note>,
    /// The thread works on a step.
    is_busy: bool,
    /// The change that this node has refused.
    refused: Option<(String, Refusal)>,
    /// The next attempt after a failure, and the next one to install pending files.
    retry_at: Duration,
    repair_at: Duration,
    automatic: Automatic,
    /// The prepared change that its proposer can no longer commit.
    revoked: Option<String>,
    wait: Delayed,
    /// See [`Wait::Diverged`](crate::agreement::Wait::Diverged).
    has_diverged: bool,
    /// The register has no room for the key of the group.
    is_too_large: bool,
}

enum Event {
    Done(Done),
    Proposal(ProposalUpdate),
    Saved(Result<(), Reply>),
    /// An automatic push of a group has ended.
    Pushed(String, Result<Box<Plan>, Reply>),
    /// The files of a group have to be scanned.
    Scan(String),
    Register(Box<Update>),
    /// A task writes to the register.
    Swap(Swap, Purpose),
    /// A file has changed.
    Watch,
}

/// Runs the daemon until SIGTERM or SIGINT.
///
/// # Errors
/// The cluster daemon is not running or has ended, or another instance is running.
pub async fn serve() -> Result<(), Box<dyn StdError>> {
    let paths = HostPaths::of_process();
    let path = paths.log_dir.join("cluster-files.log");
    log::start("files", Some(LogFile { path, daemon: "cluster-files" }))?;
    let mut requests = listen(paths.run_dir.join(Request::SOCKET)).await?;
    let mut manager = Manager::start(paths).await?;
    let mut stop = event_loop::signals(&event_loop::STOP)?;
    event_loop::notify_ready();
    loop {
        let timeout = manager.deadline().saturating_sub(manager.began.elapsed());
        let own = async {
            tokio::select! {
                Some(done) = manager.done.recv() => Event::Done(done),
                Some(proposal) = manager.proposals.1.recv() => Event::Proposal(proposal),
                Some(event) = manager.events.1.recv() => event,
                () = manager.watch.changed() => Event::Watch,
                update = manager.link.next() => Event::Register(Box::new(update)),
            }
        };
        let (replica, daemon) = (Some(&mut manager.replica), Some(&manager.daemon));
        let (signals, requests) = (Some(&mut stop), &mut requests);
        match (Sources { signals, replica, daemon, requests, timeout }).next(own).await {
            event_loop::Event::Signal(()) => return Ok(()),
            event_loop::Event::Disconnected(why) => return Err(why.into()),
            event_loop::Event::State(state) => manager.on_state(state).await?,
            event_loop::Event::Change(Change::ConfigUpdate(_)) => {
                manager.peers.distrust_secret(manager.began.elapsed());
                manager.configure().await?;
            }
            event_loop::Event::Own(event) => manager.on_event(event).await?,
            event_loop::Event::Request(request) => manager.on_request(request),
            event_loop::Event::Change(_) | event_loop::Event::Timeout => {}
        }
        manager.poll_peers().await?;
        manager.step();
    }
}

impl Manager {
    async fn on_event(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Done(done) => self.on_done(done),
            Event::Pushed(group, result) => self.on_pushed(&group, result),
            Event::Scan(group) => self.watch.request(&group),
            Event::Proposal((group, command)) => {
                self.proposed.remove(&group);
                self.proposed.extend(command.map(|command| (group, command)));
            }
            Event::Saved(result) => self.on_saved(result),
            Event::Register(update) => self.on_register(*update).await?,
            Event::Swap(swap, purpose) => self.swap(swap, purpose),
            Event::Watch => {}
        }
        Ok(())
    }

    async fn on_state(&mut self, state: State<Table>) -> Result<(), Error> {
        let was_away = self.states.borrow().standing != Standing::Acting;
        if was_away && state.standing == Standing::Acting {
            // The event of a version that this node has missed may arrive after this state.
            self.configure().await?;
        }
        let has_changed = self.outbox.on_view(state.shared.present());
        self.states.send_replace(state);
        if has_changed { self.look().await } else { Ok(()) }
    }

    fn on_done(&mut self, done: Done) {
        match done {
            Done::Groups(names, damaged) => {
                self.groups.retain(|name, _| names.contains(name));
                self.watch.set_groups(&names);
                for name in names {
                    self.groups.entry(name).or_default();
                }
                for (name, why) in &damaged {
                    warn!(group = name, error = why, "group {name}: {why}");
                }
                self.damaged = damaged;
            }
            Done::State(published) => self.on_published(*published),
            Done::Claimed(result) => self.on_claimed(result),
        }
    }

    fn on_published(&mut self, published: Published) {
        let Published { group: name, finished, local, note, visited, changed } = published;
        let Some(group) = self.groups.get_mut(&name) else { return };
        let (now, before) = (self.began.elapsed(), group.note.take().unwrap_or_default());
        match finished {
            Finished::Other => {}
            Finished::Scan(took) => self.watch.scanned(&name, took),
            Finished::Step(refused) => {
                (group.is_busy, group.refused) = (false, refused);
                group.retry_at = if note.failure.is_some() { now + RETRY_DELAY } else { now };
            }
        }
        if note.edited != before.edited {
            let export = self.worker.export(&name).unwrap_or_default();
            log_edits(
                &name,
                export.edits.first().map(|it| display(&export.scope.local(&it.path))),
                note.edited,
            );
        }
        for why in note.problems().into_iter().filter(|it| !before.problems().contains(it)) {
            warn!(group = name, error = why, "group {name}: this node {why}");
        }
        (group.local, group.note) = (local, Some(note));
        self.watch.add_directories(&name, visited);
        if let Some(changed) = changed {
            self.act(name, changed);
        }
    }

    /// Performs all steps that are due.
    fn step(&mut self) {
        let now = self.began.elapsed();
        if now >= self.scan_at {
            self.scan_at = now + SCAN_INTERVAL;
            self.groups.keys().for_each(|group| self.watch.request(group));
        }
        for (group, paths) in self.watch.take_due() {
            self.worker.give(Job::Scan(group, paths));
        }
        self.check_owner(now);
        let (state, register) = (self.states.borrow().clone(), self.register());
        if state.standing != Standing::Acting {
            return;
        }
        let table = &state.shared;
        self.keep_register(table, now);
        self.find_waits(table, &register, now);
        self.summarize(table, &register);
        let report = Some(self.report()).filter(|it| table.report(self.me) != Some(it));
        let mut commands: Vec<Command> = report.map(Command::Report).into_iter().collect();
        commands.extend(self.own_changes(table));
        for name in self.groups.keys().cloned().collect::<Vec<_>>() {
            commands.extend(self.step_group(name, table, &register, now));
        }
        let mut needed: Vec<Message> = commands.into_iter().map(Message::Command).collect();
        let notes = Some(self.notes()).filter(|it| table.notes.get(&self.me) != Some(it));
        needed.extend(notes.map(Message::Notes));
        self.save(table, now);
        self.push_automatically(table, now);
        let due = self.outbox.due(now, needed, |one, other| one == other);
        due.into_iter().for_each(|command| self.replica.send(command));
    }

    /// The commands that begin the changes of this node, and that end those without a task.
    fn own_changes(&self, table: &Table) -> Vec<Command> {
        let is_new = |(name, _): &(&String, &Command)| table.change(name).is_none();
        let new = self.proposed.iter().filter(is_new).map(|(_, command)| command);
        let mut commands: Vec<Command> =
            new.filter(|it| matches!(it, Command::Propose { .. })).cloned().collect();
        for (name, own) in table.changes().filter(|(_, it)| it.proposer == self.me) {
            commands.push(match self.proposed.get(name) {
                Some(Command::Propose { change, .. }) if change.id == own.id => continue,
                Some(refusal @ Command::Refuse { id, .. }) if *id == own.id => refusal.clone(),
                Some(_) | None => Command::End { group: name.to_owned(), id: own.id.clone() },
            });
        }
        commands
    }

    /// Whether this node has the agreed version of a group, and may push.
    fn is_current(&self, table: &Table, name: &str) -> bool {
        self.register().is_installed(table, self.me, name)
    }

    /// Begins the next step of a group, or returns its command.
    fn step_group(
        &mut self,
        name: String,
        table: &Table,
        register: &Register,
        now: Duration,
    ) -> Option<Command> {
        let is_early = name == hosts::group_of(&self.name) && !self.save.has_inventory();
        let (may_swap, agreed) = (self.may_swap(now), register.agreed(&name));
        let takes_part = self.upkeep.is_own && !register.is_broken();
        let group = self.groups.get_mut(&name).filter(|_| takes_part)?;
        let (note, change) = (group.note.as_ref()?, table.change(&name));
        group.refused.take_if(|(id, _)| change.is_none_or(|it| it.id != *id));
        let mut next = agent::next(table, &name, self.me, &group.local, agreed);
        if matches!(&next, Next::Revoke(id) if group.revoked.as_ref() == Some(id)) {
            next = Next::Discard;
        }
        // A node that cannot follow must not let the others wait.
        let may_fail =
            matches!(next, Next::Commit | Next::Discard | Next::Update { .. } | Next::SetAside);
        let is_resting = may_fail && now < group.retry_at;
        let failure = note.failure.clone().filter(|_| is_resting);
        let failure = failure.or_else(|| self.register_wait.text.clone());
        if let Some((change, why)) = change.filter(|it| it.waiting.contains(&self.me)).zip(failure)
        {
            group.refused.get_or_insert((change.id.clone(), Refusal { why, ..Refusal::default() }));
        }
        if let Some((id, refusal)) = group.refused.clone() {
            return Some(Command::Refuse { group: name, id, refusal });
        }
        let is_due = match &next {
            _ if group.is_busy || is_early => false,
            Next::Confirm(id) => return Some(Command::Prepared { group: name, id: id.clone() }),
            Next::Revoke(id) if may_swap => {
                self.swap(register.set(&name, agreed?), Purpose::Revoke(name, id.clone()));
                return None;
            }
            Next::Revoke(_) | Next::Wait => false,
            Next::Nothing => {
                let is_idle = change.is_none() && group.local.prepared.is_none();
                (is_idle && agreed.is_some())
                    && (note.pending.is_some() || note.failure.is_some())
                    && now >= group.repair_at
            }
            Next::Prepare { .. } => true,
            Next::Commit | Next::Discard | Next::Update { .. } | Next::SetAside => !is_resting,
        };
        if is_due {
            (group.is_busy, group.repair_at) = (true, now + RETRY_DELAY);
            self.worker.give(Job::Step(name, next));
        }
        None
    }

    fn deadline(&self) -> Duration {
        let (now, groups) = (self.began.elapsed(), self.groups.values());
        let retries =
            groups.clone().flat_map(|it| [it.retry_at, it.repair_at, it.automatic.retry_at]);
        let waits = groups.filter_map(|it| it.wait.due_at).chain(self.register_wait.due_at);
        let own = [self.save.deadline(), self.upkeep.retry_at];
        let others = retries.chain(waits).chain(own).filter(|at| *at > now);
        let poll = Some(self.peers.poll_at).filter(|_| !self.server.is_unused());
        self.outbox.deadlines().chain(others).chain(poll).fold(self.scan_at, Duration::min)
    }
}

/// Logs that the number of edited files has changed.
fn log_edits(group: &str, first: Option<String>, count: usize) {
    match (first, count.saturating_sub(1)) {
        (None, _) => info!(group, "group {group}: this node has the agreed files"),
        (Some(file), 0) => {
            info!(group, %file, "group {group}: {file} differs from the agreed version");
        }
        (Some(file), more) => {
            info!(
                group,
                %file,
                "group {group}: {file} and {more} more differ from the agreed version"
            );
        }
    }
}
