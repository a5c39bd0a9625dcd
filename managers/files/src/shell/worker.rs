//! The thread that reads and writes the files of this node, one task after the other. Nothing else
//! waits for a slow disk or another node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use runtime::replica::State;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{oneshot, watch};

use super::error::RequestError;
use super::{AGREED, OWNER};
use crate::agent::{Local, Next};
use crate::backup::Backups;
use crate::control::Adopted;
use crate::entry::as_path;
use crate::hosts;
use crate::member::{Member, MemberError, Network, Plan, Request, Roles, actions};
use crate::notes::Note;
use crate::ownership::{Claim, Owner};
use crate::rules::Rules;
use crate::store::{Changed, HeldBack, Options, Store, mark_unused, migrate, set_aside_unopened};
use crate::table::{Refusal, Table};
use crate::transfer::client::{Peer, PeerError};
use crate::transfer::export::{Busy, Export, Provider};

/// Time for a scan that another node has requested. Its connection ends after 30 s.
const SCAN_TIMEOUT: Duration = Duration::from_secs(25);

/// Backups of a removed file are deleted after this many days.
const MAX_BACKUP_DAYS: i64 = 30;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A task for the thread.
#[derive(Debug)]
pub(super) enum Job {
    /// Use these settings from now on, and scan all groups.
    Configure {
        groups: Vec<Settings>,
        /// This node may lack a version, or the others may have used the settings without it.
        may_lag: bool,
    },
    /// Store this owner of the state.
    Claim(Owner, Claim),
    /// Search for changes below these local paths, or everywhere. The main loop has at most one
    /// such job for each group.
    Scan(String, Vec<Vec<u8>>),
    /// The same for a user. Nothing happens after the deadline.
    Refresh(String, Vec<Vec<u8>>, Instant, mpsc::SyncSender<()>),
    /// Carry out the next step of a group. [`Next::Nothing`] installs pending files.
    Step(String, Next),
    /// Find the files that a user wants to distribute, and offer them to the other nodes.
    Propose(String, Box<Request>, oneshot::Sender<Result<Plan, RequestError>>),
    EndProposal(String),
    /// Replace the files of this host below these local paths by the agreed ones. With `keep`,
    /// files that belong to this host alone stay, and replace their copies on the other nodes.
    Adopt {
        keep: bool,
        files: Vec<Vec<u8>>,
        answer: oneshot::Sender<Result<Adopted, RequestError>>,
    },
    Refill(Vec<u8>, oneshot::Sender<Result<(), RequestError>>),
    /// The actions of a group have ended, see [`Member::acted`].
    Acted(String, Arc<Changed>, actions::Results),
}

/// Settings of a group.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) name: String,
    pub(super) rules: Rules,
    pub(super) backups: Backups,
    pub(super) options: Options,
    pub(super) roles: Roles,
}

/// The job of the main loop that has ended.
#[derive(Debug)]
pub(super) enum Finished {
    Other,
    Scan(Duration),
    /// With the id of a change that this node refuses.
    Step(Option<(String, Refusal)>),
}

/// The state of a group after a job.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) group: String,
    pub(super) finished: Finished,
    pub(super) local: Local,
    pub(super) note: Note,
    /// Directories that have to be watched.
    pub(super) visited: BTreeSet<Vec<u8>>,
    /// Files whose actions have to run now.
    pub(super) changed: Option<Arc<Changed>>,
}

/// A result of the thread.
#[derive(Debug)]
pub(super) enum Done {
    State(Box<Published>),
    /// The groups of this node, and those whose state cannot be read, with the reason.
    Groups(Vec<String>, BTreeMap<String, String>),
    Claimed(Result<Owner, String>),
}

/// Access to the thread and its results, for tasks and for other nodes.
#[derive(Clone, Debug)]
pub(super) struct Handle {
    jobs: mpsc::Sender<Job>,
    exports: Arc<Mutex<BTreeMap<String, Export>>>,
}

impl Handle {
    pub(super) fn give(&self, job: Job) {
        // The thread ends only with the process.
        let _ = self.jobs.send(job);
    }

    pub(super) async fn call<T>(
        &self,
        job: impl FnOnce(oneshot::Sender<Result<T, RequestError>>) -> Job,
    ) -> Result<T, RequestError> {
        let (to, answer) = oneshot::channel();
        self.give(job(to));
        answer.await.map_err(|_| RequestError::Ending)?
    }
}

impl Provider for Handle {
    fn export(&self, group: &str) -> Option<Export> {
        self.exports.lock().unwrap_or_else(PoisonError::into_inner).get(group).cloned()
    }

    fn scan(&self, group: &str, paths: Vec<Vec<u8>>) -> Result<(), Busy> {
        let (to, done) = mpsc::sync_channel(1);
        self.give(Job::Refresh(group.to_owned(), paths, Instant::now() + SCAN_TIMEOUT, to));
        done.recv_timeout(SCAN_TIMEOUT).map_err(|_| Busy)
    }
}

/// Starts the thread for the node `me` with the name `host`. `directory` has the state of all
/// groups.
pub(super) fn start(
    directory: PathBuf,
    me: u32,
    host: String,
    states: watch::Receiver<State<Table>>,
) -> (Handle, UnboundedReceiver<Done>) {
    let ((jobs, queue), (to, done)) = (mpsc::channel(), unbounded_channel());
    let handle = Handle { jobs, exports: Arc::default() };
    let (exports, members) = (Arc::clone(&handle.exports), BTreeMap::new());
    let mut worker = Worker { directory, me, host, exports, states, to, members, expired: None };
    thread::spawn(move || queue.into_iter().for_each(|job| worker.run(job)));
    (handle, done)
}

/// Files of all groups, owned by the thread.
struct Worker {
    directory: PathBuf,
    me: u32,
    host: String,
    exports: Arc<Mutex<BTreeMap<String, Export>>>,
    states: watch::Receiver<State<Table>>,
    to: UnboundedSender<Done>,
    members: BTreeMap<String, Member>,
    /// When old backups were last deleted.
    expired: Option<Instant>,
}

impl Worker {
    /// Answers are dropped if the user has given up.
    fn run(&mut self, job: Job) {
        match job {
            Job::Configure { groups, may_lag } => self.configure(groups, may_lag),
            Job::Claim(owner, claim) => {
                let result = self.claim(&owner, claim).map(|()| owner);
                // Without a receiver, the daemon is ending.
                let _ = self.to.send(Done::Claimed(result.map_err(|why| why.to_string())));
            }
            Job::Scan(group, paths) => {
                let began = Instant::now();
                self.scan(&group, &paths);
                self.publish(&group, Finished::Scan(began.elapsed()));
                if paths.is_empty() {
                    self.expire();
                }
            }
            Job::Refresh(group, paths, deadline, done) if Instant::now() < deadline => {
                self.scan(&group, &paths);
                self.publish(&group, Finished::Other);
                let _ = done.send(());
            }
            Job::Refresh(..) => {}
            Job::Step(group, next) => {
                let refusal = self.with(&group, |member, network| Ok(member.step(&next, network)));
                let id =
                    if let Next::Prepare { change, .. } = next { Some(change.id) } else { None };
                self.publish(&group, Finished::Step(id.zip(refusal.ok().flatten())));
            }
            Job::Propose(group, request, answer) => {
                let plan = self.with(&group, |member, network| member.propose(&request, network));
                self.publish(&group, Finished::Other);
                drop(answer.send(plan));
            }
            Job::EndProposal(group) => {
                self.members.get_mut(&group).into_iter().for_each(Member::end_proposal);
                self.publish(&group, Finished::Other);
            }
            Job::Adopt { keep, files, answer } => drop(answer.send(self.adopt(keep, &files))),
            Job::Refill(path, answer) => drop(answer.send(self.refill(&path))),
            Job::Acted(group, changed, results) => {
                if let Some(member) = self.members.get_mut(&group) {
                    member.acted(&changed, results);
                }
                self.publish(&group, Finished::Other);
            }
        }
    }

    /// Stores the owner last, so that a crash repeats the other steps.
    fn claim(&mut self, owner: &Owner, claim: Claim) -> io::Result<()> {
        let groups = crate::place::optional(std::fs::read_dir(self.directory.join("groups")))?;
        for group in groups.into_iter().flatten().filter(|_| claim == Claim::SetAside) {
            let group = group?;
            let name = group.file_name().to_string_lossy().into_owned();
            match self.members.get_mut(&name) {
                Some(member) => member.set_aside()?,
                None => set_aside_unopened(&group.path())?,
            }
            self.publish(&name, Finished::Other);
        }
        crate::disk::remove(&self.directory.join(AGREED))?;
        crate::disk::replace(&self.directory.join(OWNER), &serde_json::to_vec(owner)?)
    }

    fn scan(&mut self, group: &str, paths: &[Vec<u8>]) {
        let Some(Member { store, .. }) = self.members.get_mut(group) else { return };
        if paths.is_empty() {
            store.rescan();
        } else {
            store.rescan_paths(paths);
        }
    }

    fn with<T>(
        &mut self,
        group: &str,
        work: impl FnOnce(&mut Member, &Network<'_>) -> Result<T, MemberError>,
    ) -> Result<T, RequestError> {
        let member = self
            .members
            .get_mut(group)
            .ok_or_else(|| RequestError::NotInGroup(group.to_owned()))?;
        let shared = Arc::clone(&self.states.borrow().shared);
        let connect = |node| Peer::connect(shared.report(node).ok_or(PeerError::Left)?, group);
        let has_ended = |id: &str| {
            let state = self.states.borrow();
            state.shared.change(group).is_none_or(|it| it.id != id)
        };
        let network = Network {
            me: self.me,
            group,
            table: &shared,
            connect: &connect,
            has_ended: &has_ended,
        };
        Ok(work(member, &network)?)
    }

    fn configure(&mut self, groups: Vec<Settings>, may_lag: bool) {
        let held = HeldBack::new(self.directory.join("groups"));
        let (mut names, mut damaged) = (Vec::new(), BTreeMap::new());
        for Settings { name, rules, backups, options, roles } in groups {
            let directory = self.directory.join("groups").join(&name);
            if let Some(member) = self.members.get_mut(&name) {
                let former = (!may_lag).then(|| member.store.coverage());
                member.store.configure(rules, backups, options);
                member.set_roles(roles);
                if let Err(why) = member.store.note_rules(former.as_ref(), &held) {
                    damaged.insert(name, why.to_string());
                    continue;
                }
            } else {
                let opened = Store::open(&directory, rules, backups, options);
                match opened.and_then(|mut store| store.note_rules(None, &held).map(|()| store)) {
                    Ok(store) => drop(
                        self.members.insert(name.clone(), Member::new(store, roles, &directory)),
                    ),
                    Err(why) => {
                        damaged.insert(name, why.to_string());
                        continue;
                    }
                }
            }
            names.push(name);
        }
        self.members.retain(|name, _| names.contains(name));
        let stored = std::fs::read_dir(self.directory.join("groups"));
        for group in stored.into_iter().flatten().flatten() {
            let name = group.file_name().to_string_lossy().into_owned();
            if !names.contains(&name)
                && !damaged.contains_key(&name)
                && let Err(why) = mark_unused(&group.path())
            {
                tracing::warn!(group = name, "group {name}: cannot note its removal: {why}");
            }
        }
        self.exports
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|it, _| names.contains(it));
        // Without a receiver, the daemon is ending.
        let _ = self.to.send(Done::Groups(names.clone(), damaged));
        for name in names {
            self.scan(&name, &[]);
            self.publish(&name, Finished::Other);
        }
    }

    /// Makes the state of a group available to the main loop and to other nodes.
    fn publish(&mut self, group: &str, finished: Finished) {
        let Some(member) = self.members.get_mut(group) else { return };
        let (export, changed) = (member.export(), member.begin_actions());
        let (local, note) = (member.local(), member.note(export.edits.len()));
        self.exports
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(group.to_owned(), export);
        let (group, visited) = (group.to_owned(), member.store.take_visited());
        let published = Published { group, finished, local, note, visited, changed };
        // Without a receiver, the daemon is ending.
        let _ = self.to.send(Done::State(Box::new(published)));
    }

    fn adopt(&mut self, keep: bool, files: &[Vec<u8>]) -> Result<Adopted, RequestError> {
        let mut all = Adopted::default();
        for name in self.members.keys().cloned().collect::<Vec<_>>() {
            let is_kept = keep && hosts::host_of(&name) == Some(&self.host);
            let adopted = self.with(&name, |member, network| {
                if is_kept {
                    member.store.forget_kept()?;
                    return Ok(Adopted::default());
                }
                member.adopt(files, network)
            });
            self.publish(&name, Finished::Other);
            let adopted = adopted?;
            all.files += adopted.files;
            all.unavailable.extend(adopted.unavailable);
        }
        Ok(all)
    }

    fn refill(&mut self, path: &[u8]) -> Result<(), RequestError> {
        let mut result = Err(RequestError::NothingToRefill);
        for name in self.members.keys().cloned().collect::<Vec<_>>() {
            let refilled = self.with(&name, |member, network| {
                if !member.store.refill(path)? {
                    return Ok(None);
                }
                member.step(&Next::Nothing, network);
                let note = member.note(0);
                Ok(Some(note.failure.or(note.pending)))
            });
            self.publish(&name, Finished::Other);
            match refilled? {
                Some(Some(why)) => return Err(RequestError::OwnProblem(why)),
                Some(None) => result = Ok(()),
                None => {}
            }
        }
        result
    }

    /// Deletes old backups of files that their group no longer has, once a day.
    fn expire(&mut self) {
        if self.expired.is_some_and(|at| at.elapsed() < DAY) {
            return;
        }
        self.expired = Some(Instant::now());
        let before = jiff::Timestamp::now().as_second() - MAX_BACKUP_DAYS * 24 * 3600;
        if !migrate::may_expire_backups(&self.directory, before) {
            return;
        }
        for Member { store, .. } in self.members.values().filter(|it| it.store.base().number > 0) {
            let (scope, backups) = (store.scope(), store.backups());
            for file in scope.tree.roots().iter().flat_map(|root| backups.below(as_path(root))) {
                let path = file.as_os_str().as_encoded_bytes();
                let is_agreed = store.base().manifest.get(&scope.common(path)).is_some();
                if scope.includes(path) && !is_agreed && file.symlink_metadata().is_err() {
                    // The next day tries again.
                    let _ = backups.expire(&file, before);
                }
            }
        }
    }
}
