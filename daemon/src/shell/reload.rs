//! Changes the configuration while the node runs: reads this node's file, checks whether the node
//! can use another text, and makes that text the file in use.
//!
//! The ring never waits for this. Helper threads wait for slow name servers and disks, and for a
//! limited time. Jobs on the file run one at a time, in the order of the requests.

mod checks;
mod corosync;
mod error;
pub(super) mod files;
pub(super) mod memory;
pub(super) mod revision;
mod revoked;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use confdb::cluster::local::LocalError;
use confdb::load::corosync::is_corosync;
use confdb::replica::Ticket;
use confdb::replica::version::{has_revision, shown};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use totem::seal::Keyring;
use tracing::{error, info};

pub(super) use self::checks::OnDisk;
use self::corosync::{FirstLink, Standing};
pub(super) use self::error::ReloadError;
use self::files::ConfigFile;
use super::start::StartError;
use super::start::evaluate::{Evaluation, NeedsRestart, fits, understand, understand_with_key};
use super::start::keys::key_files;
use crate::names::Known;
use crate::options::{Loader, Options};
use crate::settings::{KeySource, Network, Settings};
use crate::stack::command::RequestId;
use crate::stack::reconfigure::Reconfiguration;

/// Timeout for the check whether this node can apply a text.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay between attempts to make a text the file in use.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval between attempts to use the version of the cluster, while a key file is missing or the
/// disk is full.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(3);

/// Maximum number of queued jobs. The stack needs a few per proposal, and each program one.
const JOBS: usize = 1024;

/// Results of the jobs.
#[derive(Debug)]
pub(super) enum Done {
    /// Name and text of this node's file.
    Fetched(RequestId, Result<(String, Vec<u8>), ReloadError>),
    /// Facts about the `corosync.conf` of the next [`Done::Fetched`].
    FileRead {
        /// The text in use, and its settings with the present key file and `uidgid.d`.
        text: Arc<[u8]>,
        new: Option<Box<Evaluation>>,
        is_outdated: bool,
        /// An earlier version of this node, above which a new text must rank.
        before_restore: Option<u64>,
    },
    /// Settings from this `corosync.conf`, with the keys that programs have set.
    Overridden(RequestId, Arc<[u8]>, Result<Box<Evaluation>, ReloadError>),
    /// Settings from the present files; `None` if `corosync.conf` is not the text in use.
    Compared(Result<Option<Box<Evaluation>>, ReloadError>),
    /// Whether `cluster.conf` has the content of the text in use.
    Matched(Result<OnDisk, ReloadError>),
    /// The first file with secrets that others can still read, and why.
    Protected(Result<Option<String>, ReloadError>),
    /// Settings that this node would have with another text.
    Tried(RequestId, Result<Box<Evaluation>, ReloadError>),
    /// Settings of this node with another text, which is now on disk.
    Staged(Ticket, Result<Box<Evaluation>, ReloadError>),
    /// Whether a text has become the file in use.
    Activated(Ticket, Result<(), ReloadError>),
    /// The file in use has the text of the cluster, which this node can use only from a start on,
    /// for this reason.
    Adopted(Ticket, NeedsRestart),
    /// Settings from the text in use, now that more names resolve.
    Evaluation(Result<Box<Evaluation>, ReloadError>),
}

#[derive(Clone, Debug)]
enum Job {
    Fetch(RequestId),
    Try(RequestId, Arc<[u8]>),
    Stage(Text),
    Unstage(u64),
    /// Make `text` the file in use. `old` is the text before it, and `None` in a new request.
    Activate {
        text: Text,
        from: u64,
        old: Option<Arc<[u8]>>,
    },
    Understand,
    /// Store that the cluster shares this version and text of the `corosync.conf`.
    Share(u64, Arc<[u8]>),
    /// Evaluate the `corosync.conf` in use with this key and value.
    Override(RequestId, String, String),
    ClearOverrides,
    /// Read the configuration and these key files.
    Compare(Vec<PathBuf>),
    /// Correct the modes of the files with secrets, and of these key files.
    Protect(Vec<PathBuf>),
}

/// A text that this node may use later.
#[derive(Clone, Debug)]
pub(super) struct Text {
    pub ticket: Ticket,
    pub version: u64,
    pub text: Arc<[u8]>,
    /// The cluster uses it already. It is staged again until this node can use it, too.
    pub in_use: bool,
    /// The cluster has had a consent without this node, which has given up its file.
    pub is_given_up: bool,
}

/// Runs jobs on the configuration file, one at a time.
#[derive(Debug)]
pub(super) struct Reload {
    jobs: mpsc::Sender<Job>,
    done: mpsc::Receiver<Done>,
    /// Texts that are staged or being staged.
    texts: BTreeMap<Ticket, Text>,
    evaluations: BTreeMap<Ticket, Box<Evaluation>>,
    /// The text in use that this node cannot use yet, and the time of the next attempt.
    retry: Option<(Instant, Ticket)>,
    known: watch::Sender<Known>,
    /// The key files of the text in use.
    key_files: Vec<PathBuf>,
    /// Whether the text that was staged last is refused, and further votes would not help.
    pub(super) is_refused: bool,
}

/// State of the task that runs the jobs.
#[derive(Debug)]
struct Worker {
    options: Options,
    /// Settings of the running node. Only its network changes, if another link becomes the first.
    running: Settings,
    /// Number of the first link, only with a `corosync.conf`.
    first_link: Option<u8>,
    /// The network and the number of the first link in the text that was staged last.
    staged: Option<(Ticket, Network, Option<u8>)>,
    /// Known addresses, which are not looked up.
    known: watch::Receiver<Known>,
    file: ConfigFile,
    /// Place of the staged texts.
    versions: ConfigFile,
    /// Keys that programs have set since the last reload.
    overrides: BTreeMap<String, String>,
    jobs: mpsc::WeakSender<Job>,
    done: mpsc::Sender<Done>,
    /// Newest version that was to become the file in use, and its text.
    newest: (u64, Arc<[u8]>),
}

impl Reload {
    /// Starts the task for the node with these options, settings, text and names. Requires a tokio
    /// runtime.
    #[must_use]
    pub(super) fn new(
        options: &Options,
        running: &Settings,
        text: Arc<[u8]>,
        known: &Known,
    ) -> Self {
        let (jobs, mut queue) = mpsc::channel(JOBS);
        let (done_sender, done) = mpsc::channel(JOBS);
        let (known, current) = watch::channel(known.clone());
        // Votes that were set at the start of one node end with the first new version. From then
        // on, all nodes count votes as the file sets them, and get the same result.
        let mut options = options.clone();
        (options.before.votes, options.before.expected_votes) = (None, None);
        let number = running.cluster.config_version;
        let version = match is_corosync("", &text) {
            true => revision::at_start(&options.lib_dir, number, &text),
            false => number.into(),
        };
        let mut worker = Worker {
            running: running.clone(),
            first_link: FirstLink::of(&text, running).map(|link| link.number),
            staged: None,
            known: current,
            file: ConfigFile::of(&options),
            versions: ConfigFile::of_versions(&options, version),
            overrides: BTreeMap::new(),
            options,
            jobs: jobs.downgrade(),
            done: done_sender,
            newest: (version, text),
        };
        tokio::spawn(async move {
            while let Some(job) = queue.recv().await {
                if let Some(done) = worker.work(job).await {
                    // Fails only when the shell, which waits for the result, is gone.
                    let _ = worker.done.send(done).await;
                }
            }
        });
        Self::with_task(jobs, done, known, key_files(running))
    }

    /// Takes the channels of the task that runs the jobs.
    fn with_task(
        jobs: mpsc::Sender<Job>,
        done: mpsc::Receiver<Done>,
        known: watch::Sender<Known>,
        key_files: Vec<PathBuf>,
    ) -> Self {
        let (texts, evaluations) = (BTreeMap::new(), BTreeMap::new());
        Self { jobs, done, texts, evaluations, retry: None, known, key_files, is_refused: false }
    }

    /// Updates the names and addresses that this node uses.
    pub(super) fn set_known_names(&self, known: &Known) {
        self.known.send_replace(known.clone());
    }

    /// Starts to read this node's own file.
    pub(super) fn fetch(&mut self, request: RequestId) {
        self.ask(Job::Fetch(request));
    }

    /// Starts to check whether this node could apply a text.
    pub(super) fn try_out(&mut self, request: RequestId, text: Arc<[u8]>) {
        self.ask(Job::Try(request, text));
    }

    /// Starts to check whether this node can apply a text, and to write it to disk.
    pub(super) fn stage(&mut self, text: Text) {
        self.is_refused = false;
        self.texts.insert(text.ticket, text.clone());
        self.ask(Job::Stage(text));
    }

    /// A text that is staged or being staged.
    #[must_use]
    pub(super) fn text(&self, ticket: Ticket) -> Option<&Text> {
        self.texts.get(&ticket)
    }

    /// Drops a staged text.
    pub(super) fn unstage(&mut self, ticket: Ticket) {
        self.evaluations.remove(&ticket);
        if let Some(text) = self.texts.remove(&ticket) {
            self.ask(Job::Unstage(text.version));
        }
    }

    pub(super) fn has_staged_text(&self) -> bool {
        !self.texts.is_empty()
    }

    /// Starts to make a staged text the file in use. Returns the settings of the node with this
    /// text.
    pub(super) fn activate(&mut self, ticket: Ticket, from: u64) -> Option<Box<Evaluation>> {
        if let Some(text) = self.texts.remove(&ticket) {
            self.ask(Job::Activate { text, from, old: None });
        }
        let evaluation = self.evaluations.remove(&ticket)?;
        self.key_files = key_files(&evaluation.settings);
        Some(evaluation)
    }

    /// Starts to evaluate the text in use again, now that more names resolve.
    pub(super) fn understand(&self) {
        self.ask(Job::Understand);
    }

    /// Starts to store that a quorate cluster uses this `corosync.conf` as `version`.
    pub(super) fn share(&self, version: u64, text: Arc<[u8]>) {
        self.ask(Job::Share(version, text));
    }

    /// Starts to evaluate the `corosync.conf` in use with another value of a key.
    pub(super) fn set_key(&self, request: RequestId, key: String, value: String) {
        self.ask(Job::Override(request, key, value));
    }

    /// Drops the values of [`Self::set_key`].
    pub(super) fn clear_keys(&self) {
        self.ask(Job::ClearOverrides);
    }

    /// Waits for the next result. Can be cancelled at any time without loss.
    pub(super) async fn next(&mut self) -> Done {
        loop {
            let again = self.retry;
            tokio::select! {
                Some(done) = self.done.recv() => return done,
                ticket = retry(again) => {
                    self.retry = None;
                    if let Some(text) = self.texts.get(&ticket) {
                        self.ask(Job::Stage(text.clone()));
                    }
                }
            }
        }
    }

    /// Stores the settings from a staged text, unless this node cannot use its keys. Returns them
    /// in the form that the stack takes.
    ///
    /// # Errors
    /// This node cannot use the text.
    pub(super) fn keep(
        &mut self,
        ticket: Ticket,
        staged: Result<Box<Evaluation>, ReloadError>,
        held: &Keyring,
    ) -> Result<Box<Reconfiguration>, ReloadError> {
        match Self::fitting(staged, held) {
            Ok(evaluation) => {
                let new = Self::reconfiguration(&evaluation);
                self.evaluations.insert(ticket, evaluation);
                Ok(new)
            }
            Err(why) => {
                if self.texts.get(&ticket).is_some_and(|text| text.in_use) {
                    self.retry = Some((Instant::now() + CATCH_UP_INTERVAL, ticket));
                } else {
                    self.unstage(ticket);
                }
                Err(why)
            }
        }
    }

    /// Returns the settings from a check, unless a node with the `held` keys cannot use their keys.
    ///
    /// # Errors
    /// This node cannot apply the text.
    pub(super) fn fitting(
        found: Result<Box<Evaluation>, ReloadError>,
        held: &Keyring,
    ) -> Result<Box<Evaluation>, ReloadError> {
        let mut evaluation = found?;
        // A lock-out also revokes the next key of an interrupted rotation, which then continues.
        let is_new = evaluation.keys.next.as_ref() != held.next();
        if let Some(file) = evaluation.revoked_key.take().filter(|_| is_new) {
            return Err(ReloadError::RevokedKey(file));
        }
        evaluation.fit_keys(held)?;
        Ok(evaluation)
    }

    /// Converts the settings to the form that the stack takes.
    #[must_use]
    pub(super) fn reconfiguration(evaluation: &Evaluation) -> Box<Reconfiguration> {
        let cluster = &evaluation.settings.cluster;
        let keys = evaluation.keys.mark(cluster.id.into(), cluster.config_version);
        Box::new(evaluation.settings.reconfiguration(keys))
    }

    fn ask(&self, job: Job) {
        if let Err(why) = self.jobs.try_send(job) {
            error!(target: "MAIN", "too many changes of the configuration at once: {why}");
        }
    }
}

impl Worker {
    async fn work(&mut self, job: Job) -> Option<Done> {
        if self.options.no_config {
            return self.refuse(job);
        }
        match job {
            Job::Fetch(request) => Some(self.fetch(request).await),
            Job::Share(version, text) => {
                // Another text is stored by its activation, which follows.
                if text == self.newest.1 {
                    self.newest.0 = version;
                    self.share().await;
                }
                None
            }
            Job::Override(request, key, value) => Some(self.set(request, key, value).await),
            Job::ClearOverrides => {
                self.overrides.clear();
                None
            }
            Job::Compare(_) if is_corosync("", &self.newest.1) => Some(self.compare().await),
            Job::Compare(keys) => Some(self.match_file(keys).await),
            Job::Protect(keys) => Some(self.protect(keys).await),
            Job::Try(request, text) => {
                Some(Done::Tried(request, limited("check", self.check_next_key(text, true)).await))
            }
            Job::Stage(text) => {
                let staged = self.stage(text.clone()).await;
                if staged.is_err()
                    && text.in_use
                    && let Some(why) = self.adopt(text.clone()).await
                {
                    return Some(Done::Adopted(text.ticket, why));
                }
                if let Some(new) = staged.as_ref().ok().filter(|new| !new.has_newer_file) {
                    let first = new.details.as_ref().and_then(|it| it.link_numbers.first());
                    self.staged = Some((text.ticket, new.settings.network, first.copied()));
                }
                Some(Done::Staged(text.ticket, staged))
            }
            Job::Unstage(version) => {
                let file = self.versions.clone();
                let remove = move || {
                    file.unstage(version);
                    Ok(())
                };
                // A file that stays is removed when the next version becomes the file in use.
                let _ = limited("remove", remove).await;
                None
            }
            Job::Activate { text, from, old } => self.activate(text, from, old).await,
            Job::Understand => {
                let check = self.check(Arc::clone(&self.newest.1));
                Some(Done::Evaluation(limited("check", check).await))
            }
        }
    }

    async fn fetch(&self, request: RequestId) -> Done {
        let file = self.file.clone();
        let read = move || {
            // An editor may have created the file again. Its text can be refused, and then stays.
            let _ = file.protect();
            Ok(file.read()?)
        };
        let read = match limited("read", read).await {
            Ok(text) => self.read_local_inputs(text).await,
            Err(why) => Err(why),
        };
        let name = self.file.path().display().to_string();
        Done::Fetched(request, read.map(|text| (name, text)))
    }

    /// Refuses the job on a node without a configuration, which has no file to read or write.
    fn refuse(&self, job: Job) -> Option<Done> {
        match job {
            Job::Fetch(request) => Some(Done::Fetched(request, Err(ReloadError::NoConfiguration))),
            Job::Try(request, _) => Some(Done::Tried(request, Err(ReloadError::NoConfiguration))),
            Job::Stage(text) => Some(Done::Staged(text.ticket, Err(ReloadError::NoConfiguration))),
            Job::Unstage(_)
            | Job::Activate { .. }
            | Job::Understand
            | Job::Share(..)
            | Job::Override(..)
            | Job::ClearOverrides
            | Job::Compare(_)
            | Job::Protect(_) => None,
        }
    }

    /// Evaluates another text for this node.
    fn check(
        &self,
        text: Arc<[u8]>,
    ) -> impl FnOnce() -> Result<Box<Evaluation>, ReloadError> + Send + use<> {
        self.check_with_key(text, None)
    }

    /// See [`understand_with_key`].
    fn check_with_key(
        &self,
        text: Arc<[u8]>,
        key: Option<KeySource>,
    ) -> impl FnOnce() -> Result<Box<Evaluation>, ReloadError> + Send + use<> {
        let (options, mut running) = (self.options.clone(), self.running.clone());
        let (mut known, number) = (self.known.borrow().clone(), self.first_link);
        move || {
            let first = FirstLink::of(&text, &running).filter(|link| Some(link.number) != number);
            let keeps_first_link = first.is_none();
            first.into_iter().for_each(|link| known.me = link.host);
            let source = options.config_path().display().to_string();
            let evaluation =
                understand_with_key(&options, &source, &text, Some(&known), key.as_ref());
            let is_removed =
                |why: &StartError| matches!(why, StartError::Local(LocalError::Unknown { .. }));
            let mut evaluation = evaluation.map_err(|why| {
                if is_removed(&why) {
                    ReloadError::Removed(running.name.clone())
                } else {
                    why.into()
                }
            })?;
            evaluation.postpone(&running, keeps_first_link);
            if !keeps_first_link {
                running.network = evaluation.settings.network;
            }
            fits(&running, &evaluation.settings)?;
            Ok(Box::new(evaluation))
        }
    }

    async fn stage(&self, text: Text) -> Result<Box<Evaluation>, ReloadError> {
        let checked = self.check_next_key(Arc::clone(&text.text), !text.in_use);
        let (file, own_file) = (self.versions.clone(), self.own_file());
        let late = Arc::new(AtomicBool::new(false));
        let too_late = Arc::clone(&late);
        let check = move || {
            let mut evaluation = checked()?;
            match own_file {
                Some(it) if text.in_use => {
                    let own = it.file.read().unwrap_or_default();
                    if text.is_given_up && !it.gives_way(&own, &text) {
                        return Err(ReloadError::GivenUp);
                    }
                    evaluation.has_newer_file =
                        it.standing(&own, text.version, &text.text) == Standing::Newer;
                }
                Some(it) => it.check_writable(&text)?,
                None => {}
            }
            if too_late.load(Ordering::Relaxed) {
                return Err(ReloadError::Timeout { what: "check", limit: CHECK_TIMEOUT });
            }
            file.stage(text.version, &text.text)?;
            Ok(evaluation)
        };
        let staged = limited("check and write", check).await;
        late.store(true, Ordering::Relaxed);
        staged
    }

    /// Makes the text of the cluster the file in use if this node can use it only from a start on,
    /// because it has another name or id there. Returns the reason if it has done so.
    async fn adopt(&self, adopted: Text) -> Option<NeedsRestart> {
        // A start would read the directory again, which may have another version.
        if self.options.loader() == Loader::Directory {
            return None;
        }
        let (options, running) = (self.options.clone(), self.running.clone());
        let (file, own_file) = (self.file.clone(), self.own_file());
        let adopt = move || {
            let Text { version, text, .. } = adopted.clone();
            let source = file.path().display().to_string();
            let new = understand(&options, &source, &text, None)?;
            let restart = fits(&running, &new.settings).err();
            let Some(why) = restart.filter(|_| new.settings.network == running.network) else {
                return Ok(None);
            };
            let is_adopted = match own_file {
                Some(own_file) => own_file.update(&adopted)?,
                None => file.adopt(version, &text).map(|()| true)?,
            };
            Ok(is_adopted.then_some(why))
        };
        limited("adopt", adopt).await.ok().flatten()
    }

    /// Retries until the text is written to the file in use, or another version replaces it.
    async fn activate(&mut self, text: Text, from: u64, old: Option<Arc<[u8]>>) -> Option<Done> {
        let (ticket, version) = (text.ticket, text.version);
        let first = old.is_none();
        // The stack may have started with a revision of another cluster.
        let from = if first && has_revision(from) { self.newest.0 } else { from };
        let old = old.unwrap_or_else(|| {
            let newest = (version, Arc::clone(&text.text));
            std::mem::replace(&mut self.newest, newest).1
        });
        if self.newest.0 != version {
            return None;
        }
        let staged = self.staged.take_if(|(staged, ..)| *staged == ticket);
        if let Some((_, network, first_link)) = staged {
            (self.running.network, self.first_link) = (network, first_link);
        }
        let (file, new, before) = (self.file.clone(), text.clone(), Arc::clone(&old));
        let own_file = self.own_file();
        if first {
            self.overrides.clear();
        }
        let write = move || {
            let written = match own_file {
                Some(own_file) => own_file.activate(&new, from, &before),
                None => file.activate(version, &new.text, from, &before),
            };
            Ok(written?)
        };
        let written = limited("write", write).await;
        let path = self.file.path().display();
        let version = shown(version);
        match &written {
            Ok(()) if has_revision(text.version) => {}
            Ok(()) => info!(target: "CMAN", "{path} has version {version} now"),
            Err(why) => {
                error!(
                    target: "CMAN",
                    "{why}: version {version} is in use and could not be written to the file; \
                     trying again every {RETRY_DELAY:?}"
                );
                self.again(Job::Activate { text, from, old: Some(old) });
            }
        }
        (first || written.is_ok()).then_some(Done::Activated(ticket, written))
    }

    fn again(&self, job: Job) {
        let jobs = self.jobs.clone();
        tokio::spawn(async move {
            // Only another attempt shows whether the disk has free space or is writable again.
            tokio::time::sleep(RETRY_DELAY).await;
            if let Some(jobs) = jobs.upgrade() {
                // Fails only when the shell is gone.
                let _ = jobs.send(job).await;
            }
        });
    }
}

/// Waits for the next attempt to use a text; forever if there is none.
async fn retry(again: Option<(Instant, Ticket)>) -> Ticket {
    match again {
        Some((at, ticket)) => {
            tokio::time::sleep_until(at).await;
            ticket
        }
        None => std::future::pending().await,
    }
}

/// Runs slow work on a helper thread, with a timeout.
async fn limited<T: Send + 'static>(
    what: &'static str,
    job: impl FnOnce() -> Result<T, ReloadError> + Send + 'static,
) -> Result<T, ReloadError> {
    match tokio::time::timeout(CHECK_TIMEOUT, tokio::task::spawn_blocking(job)).await {
        Ok(Ok(result)) => result,
        Ok(Err(source)) => Err(ReloadError::Panicked { what, source }),
        Err(_) => Err(ReloadError::Timeout { what, limit: CHECK_TIMEOUT }),
    }
}
