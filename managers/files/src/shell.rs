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
mod push;
mod requests;
mod save;
mod status;
mod summary;
mod watch;
mod witness;
mod worker;

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::tasks::Daemon;
use client::{Change, Error};
use confdb::cluster::files::{Files, Policies};
use runtime::control::{Question, listen};
use runtime::copies::{Ballot, Link};
use runtime::event_loop::{self, Sources};
use runtime::faults::FaultReporter;
use runtime::host_paths::HostPaths;
use runtime::log::{self, LogFile};
use runtime::outbox::Outbox;
use runtime::replica::{ReplicaHandle, Standing, State};
use tokio::sync::{Mutex, mpsc, watch as channel};
use tracing::{info, warn};

use self::automatic::Automatic;
use self::config::Server;
use self::context::ProposalUpdate;
use self::save::Save;
use self::watch::Watch;
use self::worker::{Done, Finished, Handle, Job, Published};
use crate::agent::{self, Local, Next};
use crate::control::{Reply, Request};
use crate::entry::display;
use crate::hosts;
use crate::member::Plan;
use crate::notes::Note;
use crate::table::{Command, Message, Refusal, Report, Table};
use crate::transfer::export::Provider;
use crate::witness::Need;

/// Name of the process group.
const GROUP: &[u8] = b"cluster-files\0";

/// Delay before a failed step is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Interval for scans, which find changes that no notification has reported.
const SCAN_INTERVAL: Duration = Duration::from_secs(600);

/// Directory in `/var/lib/cluster`.
pub(crate) const DIRECTORY: &str = "files";

/// File with the newest agreed version of every group.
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
    /// State of this node, for the others.
    report: Report,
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
    /// Why the agreed versions cannot be stored.
    record_failure: Option<String>,
    watch: Watch,
    /// Proposed changes by group, until they have begun.
    proposed: BTreeMap<String, Command>,
    proposals: Queue<ProposalUpdate>,
    /// Locked while a command of a user distributes files.
    push_lock: Arc<Mutex<()>>,
    /// Results of tasks.
    events: Queue<Event>,
    save: Save,
    witness: Link,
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
    ballot: Ballot,
    need: Option<Need>,
    /// The identity of the state, for the witness.
    identity: Option<u64>,
    /// The identity was removed, because the cluster has no witness.
    is_anonymous: bool,
    /// The last version that this daemon has noted as confirmed.
    confirmed: Option<String>,
}

enum Event {
    Done(Done),
    Proposal(ProposalUpdate),
    Saved(Result<(), Reply>),
    /// An automatic push of a group has ended.
    Pushed(String, Result<Box<Plan>, Reply>),
    /// The files of a group have to be scanned.
    Scan(String),
    /// A push of a group begins or ends to wait for the witness.
    Need(String, Option<Need>),
    /// A file or the view of the witness has changed.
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
                () = manager.witness.changed() => Event::Watch,
            }
        };
        let (replica, daemon) = (Some(&mut manager.replica), Some(&manager.daemon));
        let (signals, requests) = (Some(&mut stop), &mut requests);
        match (Sources { signals, replica, daemon, requests, timeout }).next(own).await {
            event_loop::Event::Signal(()) => return Ok(()),
            event_loop::Event::Disconnected(why) => return Err(why.into()),
            event_loop::Event::State(state) => manager.on_state(state).await?,
            event_loop::Event::Change(Change::ConfigUpdate(_)) => manager.configure().await?,
            event_loop::Event::Own(event) => manager.on_event(event),
            event_loop::Event::Request(request) => manager.on_request(request),
            event_loop::Event::Change(_) | event_loop::Event::Timeout => {}
        }
        manager.step();
    }
}

impl Manager {
    fn on_event(&mut self, event: Event) {
        match event {
            Event::Done(done) => self.on_done(done),
            Event::Pushed(group, result) => self.on_pushed(&group, result),
            Event::Scan(group) => self.watch.request(&group),
            Event::Proposal((group, command)) => {
                self.proposed.remove(&group);
                self.proposed.extend(command.map(|command| (group, command)));
            }
            Event::Saved(result) => self.on_saved(result),
            Event::Need(name, need) => {
                self.groups.get_mut(&name).into_iter().for_each(|group| group.need = need);
            }
            Event::Watch => {}
        }
    }

    async fn on_state(&mut self, state: State<Table>) -> Result<(), Error> {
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
                self.report.installed.retain(|name, _| self.groups.contains_key(name));
                for (name, why) in &damaged {
                    warn!(group = name, error = why, "group {name}: {why}");
                }
                self.damaged = damaged;
            }
            Done::State(published) => self.on_published(*published),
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
        self.report.installed.insert(name.clone(), local.installed.clone());
        (group.local, group.note) = (local, Some(note));
        self.watch.add_directories(&name, visited);
        if let Some(changed) = changed {
            self.act(name, changed);
        }
    }

    /// Stores numbers of agreed versions, and reports them. They have to survive a restart before
    /// anything is installed.
    fn record(&mut self, table: &Table) {
        let agreed = agent::to_record(table, &self.report);
        if agreed != self.report.agreed {
            let path = self.paths.lib_dir.join(DIRECTORY).join(AGREED);
            let text = serde_json::to_vec(&agreed).expect("names and numbers can be serialised");
            let failure = crate::disk::replace(&path, &text).err();
            let failure = failure.map(|why| {
                format!("cannot store the agreed versions, so no node installs them: {why}")
            });
            match &failure {
                None => self.report.agreed = agreed,
                Some(why) if failure != self.record_failure => {
                    warn!(error = why, "this node {why}");
                }
                Some(_) => {}
            }
            self.record_failure = failure;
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
        let state = self.states.borrow().clone();
        if state.standing != Standing::Acting {
            self.witness.request(Vec::new());
            return;
        }
        let table = &state.shared;
        self.summarize(table);
        self.record(table);
        self.step_witness(table);
        let mut commands: Vec<Command> = self.proposed.values().cloned().collect();
        if agent::must_report(table, self.me, &self.report) {
            commands.push(Command::Report(self.report.clone()));
        }
        for name in self.groups.keys().cloned().collect::<Vec<_>>() {
            commands.extend(self.step_group(name, table, now));
        }
        let mut needed: Vec<Message> = commands.into_iter().map(Message::Command).collect();
        needed.extend(
            Some(self.notes(table))
                .filter(|it| table.notes.get(&self.me) != Some(it))
                .map(Message::Notes),
        );
        self.save(now);
        self.push_automatically(table, now);
        let due = self.outbox.due(now, needed, |one, other| one == other);
        due.into_iter().for_each(|command| self.replica.send(command));
    }

    /// The configured nodes of a group. All nodes keep the files of a host.
    fn nodes_of(&self, name: &str) -> Vec<u32> {
        let group = self.settings.iter().flat_map(|it| &it.groups).find(|it| it.name == name);
        let nodes = self.names.iter().filter(|(_, node)| group.is_none_or(|it| it.has_node(node)));
        nodes.map(|(id, _)| *id).collect()
    }

    /// Begins the next step of a group, or returns its command.
    fn step_group(&mut self, name: String, table: &Table, now: Duration) -> Option<Command> {
        let is_early = name == hosts::group_of(&self.name) && !self.save.has_inventory();
        let mut nodes = self.nodes_of(&name);
        let group = self.groups.get_mut(&name)?;
        if group.need == Some(Need::Override) && table.silent().next().is_none() {
            // The user gives up a version that only absent nodes have.
            nodes = table.members(&name).collect();
        }
        let (note, change) =
            (group.note.as_ref()?, table.group(&name).and_then(|it| it.change.as_ref()));
        group.refused.take_if(|(id, _)| change.is_none_or(|it| it.id != *id));
        let next = agent::next_among(&nodes, table, &name, self.me, &group.local);
        // A node that cannot follow must not let the others wait.
        let failure = match &next {
            Next::Prepare { .. } | Next::Confirm(_) | Next::WaitFor(_) | Next::Nothing => None,
            Next::Commit | Next::Discard | Next::Update { .. } => {
                note.failure.clone().filter(|_| now < group.retry_at)
            }
        };
        let failure = self.record_failure.clone().or(failure);
        if let Some((change, why)) = change.filter(|it| it.waiting.contains(&self.me)).zip(failure)
        {
            group.refused.get_or_insert((change.id.clone(), Refusal { why, ..Refusal::default() }));
        }
        group.refused =
            group.refused.take().or_else(|| agent::refusal(table, &name, self.me, &group.local));
        if let Some((id, refusal)) = group.refused.clone() {
            return Some(Command::Refuse { group: name, id, refusal });
        }
        let is_due = match &next {
            _ if group.is_busy || is_early => false,
            Next::Confirm(id) => return Some(Command::Prepared { group: name, id: id.clone() }),
            Next::WaitFor(_) => false,
            Next::Nothing => {
                let is_idle = change.is_none() && group.local.prepared.is_none();
                is_idle
                    && (note.pending.is_some() || note.failure.is_some())
                    && now >= group.repair_at
            }
            Next::Prepare { .. } => true,
            Next::Commit | Next::Discard | Next::Update { .. } => now >= group.retry_at,
        };
        if is_due {
            (group.is_busy, group.repair_at) = (true, now + RETRY_DELAY);
            self.worker.give(Job::Step(name, next));
        }
        None
    }

    fn deadline(&self) -> Duration {
        let now = self.began.elapsed();
        let retries =
            self.groups.values().flat_map(|it| [it.retry_at, it.repair_at, it.automatic.retry_at]);
        let record = self.record_failure.as_ref().map(|_| now + RETRY_DELAY);
        let others = retries.chain([self.save.deadline()]).chain(record).filter(|at| *at > now);
        self.outbox.deadlines().chain(others).fold(self.scan_at, Duration::min)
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
