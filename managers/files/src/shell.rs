//! The daemon `cluster-files serve`: connects the replicated state, the files of this node, and the
//! commands of users.

mod actions;
mod config;
mod inventory;
mod push;
mod save;
mod status;
mod steps;
mod watch;
mod worker;

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::tasks::Daemon;
use client::{Change, Error};
use common::control::{PendingRequest, Question, listen};
use common::host_paths::HostPaths;
use common::log::{self, LogFile};
use common::outbox::Outbox;
use common::replica::{ReplicaHandle, Standing, State};
use confdb::cluster::files::{self, Files};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, mpsc, watch as channel};
use tracing::{info, warn};

use self::actions::Acted;
use self::config::Server;
use self::push::{Context, ProposalUpdate};
use self::save::Save;
use self::watch::Watch;
use self::worker::{Done, Job, Worker};
use crate::agent::{Local, Next, next};
use crate::control::{Answer, Ask, GroupSummary, Summary};
use crate::entry;
use crate::hosts;
use crate::table::{Command, Refusal, Report, Table};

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
    settings: Option<Files>,
    server: Server,
    /// State of this node, for the others.
    report: Report,
    replica: ReplicaHandle<Table>,
    /// The newest state, for the tasks that serve users.
    states: channel::Sender<State<Table>>,
    /// The groups of this node, for other programs.
    summaries: channel::Sender<Summary>,
    outbox: Outbox<Command>,
    worker: Worker,
    groups: BTreeMap<String, Group>,
    watch: Watch,
    /// Proposed changes by group, until they have begun.
    proposed: BTreeMap<String, Command>,
    proposals: Queue<ProposalUpdate>,
    /// Groups whose actions have ended, with their files.
    acted: Queue<Acted>,
    /// Locked while a command of a user distributes files.
    push_lock: Arc<Mutex<()>>,
    /// Results of [`Manager::save`].
    saved: Queue<Result<(), String>>,
    save: Save,
    scan_at: Duration,
    began: Instant,
}

/// A group that this node belongs to.
#[derive(Clone, Debug, Default)]
struct Group {
    local: Local,
    /// Number of files that were edited here.
    edits: usize,
    /// The thread works on a step.
    is_busy: bool,
    /// Actions are running.
    is_acting: bool,
    /// The change that this node has refused.
    refused: Option<(String, Refusal)>,
    /// The last failure, and the time of the next attempt.
    failure: Option<(String, Duration)>,
}

enum Event {
    Changed(Result<Change, Error>),
    State(Option<State<Table>>),
    Done(Done),
    Acted(Acted),
    Proposal(ProposalUpdate),
    Saved(Result<(), String>),
    Request(PendingRequest<Ask>),
    Time,
    Stop,
}

/// Runs the daemon until SIGTERM or SIGINT.
///
/// # Errors
/// The cluster daemon is not running or has ended, or another instance is running.
pub async fn serve() -> Result<(), Box<dyn StdError>> {
    let paths = HostPaths::of_process();
    let path = paths.log_dir.join("cluster-files.log");
    log::start("files", Some(LogFile { path, daemon: "cluster-files" }))?;
    let mut requests = listen(paths.run_dir.join(Ask::SOCKET)).await?;
    let mut manager = Manager::start(paths).await?;
    // Fails without a service manager, which is harmless.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    let mut signals = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    loop {
        let wait = manager.deadline().saturating_sub(manager.began.elapsed());
        let event = tokio::select! {
            change = manager.daemon.change() => Event::Changed(change),
            state = manager.replica.next() => Event::State(state),
            Some(done) = manager.worker.done.recv() => Event::Done(done),
            Some(group) = manager.acted.1.recv() => Event::Acted(group),
            Some(proposal) = manager.proposals.1.recv() => Event::Proposal(proposal),
            Some(saved) = manager.saved.1.recv() => Event::Saved(saved),
            Some(request) = requests.recv() => Event::Request(request),
            () = manager.watch.changed() => Event::Time,
            () = tokio::time::sleep(wait) => Event::Time,
            _ = signals.0.recv() => Event::Stop,
            _ = signals.1.recv() => Event::Stop,
        };
        match event {
            Event::Changed(Ok(Change::ConfigUpdate(_))) => manager.configure().await?,
            Event::Changed(change) => drop(change.map(|_| ())?),
            Event::State(Some(state)) => manager.on_state(state).await?,
            Event::State(None) => return Err("the cluster daemon has ended".into()),
            Event::Done(done) => manager.on_done(done),
            Event::Acted(acted) => manager.on_acted(acted),
            Event::Proposal(ProposalUpdate { group, command }) => {
                manager.proposed.remove(&group);
                manager.proposed.extend(command.map(|command| (group, command)));
            }
            Event::Saved(result) => manager.on_saved(result),
            Event::Request(request) => manager.on_request(request),
            Event::Time => {}
            Event::Stop => return Ok(()),
        }
        manager.step();
    }
}

impl Manager {
    async fn on_state(&mut self, state: State<Table>) -> Result<(), Error> {
        let has_changed = self.outbox.on_view(state.shared.present());
        self.states.send_replace(state);
        if has_changed { self.look().await } else { Ok(()) }
    }

    fn on_request(&self, request: PendingRequest<Ask>) {
        let PendingRequest { ask, trusted, answer } = request;
        let (mut context, summaries) = (self.context(), self.summaries.subscribe());
        tokio::spawn(async move {
            let reply = match ask {
                Ask::Follow => Answer::Follow(summaries),
                _ if !trusted => Answer::Refused("only root may do this".to_owned()),
                Ask::Status => status::compare(&context).await,
                Ask::Inventory => save::inventory(&mut context).await,
                Ask::Adopt { keep, files } => save::adopt(&mut context, keep, &files).await,
                Ask::Show { file, node } => status::show(&context, &file, node.as_deref()).await,
                Ask::Push(push) => {
                    push::push(&mut context, push).await.unwrap_or_else(|answer| answer)
                }
            };
            // The user may have given up.
            let _ = answer.send(reply);
        });
    }

    /// Settings of the groups that this node belongs to.
    fn own_groups(&self) -> impl Iterator<Item = &files::Group> {
        let groups = self.settings.iter().flat_map(|files| &files.groups);
        groups.filter(|group| self.groups.contains_key(&group.name))
    }

    fn context(&self) -> Context {
        let groups = self.settings.iter().flat_map(|files| &files.groups);
        let groups = groups.filter(|group| group.has_node(&self.name)).map(|it| it.name.clone());
        let has_host = self.settings.as_ref().is_some_and(|files| files.host.is_some());
        Context {
            configured: groups.chain(has_host.then(|| hosts::group_of(&self.name))).collect(),
            me: self.me,
            names: Arc::clone(&self.names),
            groups: self.own_groups().cloned().collect(),
            offers: Arc::clone(&self.server.offers),
            jobs: self.worker.jobs(),
            states: self.states.subscribe(),
            proposals: self.proposals.0.clone(),
            push_lock: Arc::clone(&self.push_lock),
        }
    }

    fn on_done(&mut self, done: Done) {
        match done {
            Done::Groups(names) => {
                self.groups.retain(|name, _| names.contains(name));
                for name in names {
                    self.groups.entry(name).or_default();
                }
                self.report.installed.retain(|name, _| self.groups.contains_key(name));
            }
            Done::State { group: name, local, edits, scanned } => {
                let Some(group) = self.groups.get_mut(&name) else { return };
                if edits.len() != group.edits {
                    log_edits(&name, &edits);
                }
                self.report.installed.insert(name.clone(), local.installed.clone());
                (group.local, group.edits, group.is_busy) = (local, edits.len(), false);
                self.watch.set_directories(name, &scanned);
            }
            Done::Refused { group, id, refusal } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.refused = Some((id, refusal));
                }
            }
            Done::Failed { group: name, why } => {
                let Some(group) = self.groups.get_mut(&name) else {
                    return warn!(group = name, error = why, "group {name}: {why}");
                };
                if group.failure.as_ref().is_none_or(|(before, _)| *before != why) {
                    warn!(
                        group = name,
                        error = why,
                        "group {name}: {why}; trying again every {RETRY_DELAY:?}"
                    );
                }
                group.failure = Some((why, self.began.elapsed() + RETRY_DELAY));
            }
            Done::Changed { group, changed } => self.act(group, changed),
        }
    }

    /// Stores numbers of agreed versions, and reports them. They have to survive a restart before
    /// anything is installed.
    fn record(&mut self, table: &Table) {
        let mut agreed = self.report.agreed.clone();
        for (name, group) in table.groups() {
            let known = agreed.entry(name.to_owned()).or_default();
            *known = known.clone().max(group.agreed.clone());
        }
        if agreed != self.report.agreed {
            let path = self.paths.lib_dir.join(DIRECTORY).join(AGREED);
            let text = serde_json::to_vec(&agreed).expect("names and numbers can be serialised");
            match crate::disk::replace(&path, &text) {
                Ok(()) => self.report.agreed = agreed,
                Err(why) => {
                    let file = path.display();
                    warn!(%file, error = %why, "{file}: {why}");
                }
            }
        }
    }

    fn summarize(&self, table: &Table) {
        let groups = self.groups.iter().filter(|(name, _)| hosts::host_of(name).is_none());
        let summary: Summary = groups
            .map(|(name, group)| {
                let agreed = table.group(name).map(|it| &it.agreed);
                let is_current = agreed.is_none_or(|it| it.has_same_files(&group.local.installed));
                (name.clone(), GroupSummary { edited: group.edits, is_current })
            })
            .collect();
        self.summaries.send_if_modified(|known| {
            let has_changed = *known != summary;
            *known = summary;
            has_changed
        });
    }

    /// Performs all steps that are due.
    fn step(&mut self) {
        let now = self.began.elapsed();
        if now >= self.scan_at || self.watch.take_changed() {
            self.scan_at = now + SCAN_INTERVAL;
            self.groups.keys().for_each(|group| self.worker.give(Job::Scan(group.clone())));
        }
        let state = self.states.borrow().clone();
        if state.standing != Standing::Acting {
            return;
        }
        let table = state.shared;
        self.summarize(&table);
        self.record(&table);
        let mut needed: Vec<Command> = self.proposed.values().cloned().collect();
        if table.report(self.me) != Some(&self.report) {
            needed.push(Command::Report(self.report.clone()));
        }
        let (own, has_inventory) = (hosts::group_of(&self.name), self.save.has_inventory());
        for (name, group) in &mut self.groups {
            let change = table.group(name).and_then(|group| group.change.as_ref());
            let change = change.map(|change| &change.id);
            group.refused.take_if(|(id, _)| change != Some(id));
            if let Some((id, refusal)) = &group.refused {
                let (group, id, refusal) = (name.clone(), id.clone(), refusal.clone());
                needed.push(Command::Refuse { group, id, refusal });
                continue;
            }
            let is_waiting = group.failure.as_ref().is_some_and(|(_, at)| now < *at);
            if group.is_busy || is_waiting || (*name == own && !has_inventory) {
                continue;
            }
            match next(&table, name, self.me, &group.local) {
                Next::Nothing | Next::WaitFor(_) => {}
                Next::Confirm(id) => needed.push(Command::Prepared { group: name.clone(), id }),
                next @ (Next::Prepare { .. }
                | Next::Commit
                | Next::Discard
                | Next::Update { .. }) => {
                    group.is_busy = true;
                    let (group, table) = (name.clone(), Arc::clone(&table));
                    self.worker.give(Job::Step { group, next, table });
                }
            }
        }
        self.save(now);
        let due = self.outbox.due(now, needed, |one, other| one == other);
        due.into_iter().for_each(|command| self.replica.send(command));
    }

    fn deadline(&self) -> Duration {
        let now = self.began.elapsed();
        let retries = self.groups.values().filter_map(|group| Some(group.failure.as_ref()?.1));
        let others = retries.chain([self.save.deadline()]).filter(|at| *at > now);
        self.outbox.deadlines().chain(others).fold(self.scan_at, Duration::min)
    }
}

/// Logs that the number of edited files has changed.
fn log_edits(group: &str, edits: &[Vec<u8>]) {
    match edits {
        [] => info!(group, "group {group}: this node has the agreed files"),
        [one] => {
            let file = entry::display(one);
            info!(group, %file, "group {group}: {file} differs from the agreed version");
        }
        [one, others @ ..] => {
            let (file, count) = (entry::display(one), others.len());
            info!(
                group,
                %file,
                "group {group}: {file} and {count} more differ from the agreed version"
            );
        }
    }
}
