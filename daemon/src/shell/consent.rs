//! Stores the last consent to a loss that the configuration descends from, takes new ones, and ends
//! a node that cannot replace its given-up configuration.
//!
//! The era of the register cannot serve for that: a `corosync.conf` needs no register, and a
//! consent that only lowers the votes begins no era.

mod file;

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use client::map::CONSENT;
use confdb::Value;
use confdb::replica::{Consent, Edition, Event};
use tokio::task::JoinSet;
use totem::Instant;
use tracing::{info, warn};

use self::file::{ConsentFile, Record};
use super::reload::{Done, ReloadError};
use super::start::StartError;
use super::{End, Shell, clock};
use crate::options::{Loader, Options};
use crate::stack::command::{Command, MapCommand};
use crate::stack::effect::{Found, Reply, Report};
use crate::stack::map::Which;

/// Longest wait for the disk at the start and at the end.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);

/// Delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The consent of a write, and its result.
pub(super) type Written = (Consent, io::Result<()>);

#[derive(Debug)]
pub(super) struct ConsentStore {
    file: ConsentFile,
    stored: Consent,
    /// A consent that was given to this daemon and is not stored, or why it is dropped.
    given: Result<Option<Consent>, String>,
    /// The version of the last write. Another one may rename the cluster.
    edition: Option<Edition>,
    /// At most one write.
    writes: JoinSet<Written>,
    /// Why the last write has failed.
    error: Option<String>,
    /// Whether the last attempt to use a text of the cluster has only been delayed.
    is_delayed: bool,
}

impl ConsentStore {
    /// Reads the consent of the cluster that has this configuration. An LDAP directory has only one
    /// history, and needs none.
    pub(super) fn open(options: &Options, text: &Arc<[u8]>) -> Result<Option<Self>, StartError> {
        if options.loader() == Loader::Directory {
            return Ok(None);
        }
        let file = ConsentFile::new(&options.lib_dir, options.config_path());
        let (copy, text) = (file.clone(), Arc::clone(text));
        let record = in_time(move || copy.read(&text)).unwrap_or_else(|why| {
            warn!(target: "confdb", "cannot read {}: {why}", file.path.display());
            Record::default()
        });
        if record.is_given_up {
            return Err(StartError::GivenUp(given_up(&file.config, &file.path)));
        }
        Ok(Some(Self {
            file,
            stored: record.consent,
            given: Ok(None),
            edition: None,
            writes: JoinSet::new(),
            error: None,
            is_delayed: false,
        }))
    }

    /// Waits for the end of a write. Cancel safe.
    pub(super) async fn next(store: Option<&mut Self>) -> Written {
        if let Some(store) = store
            && let Some(Ok(written)) = store.writes.join_next().await
        {
            return written;
        }
        std::future::pending().await
    }

    /// Notes the result of a job on the configuration file.
    pub(super) const fn on_job(&mut self, done: &Done) {
        if let Done::Staged(_, staged) = done {
            self.is_delayed = matches!(staged, Err(ReloadError::Timeout { .. }));
        } else if matches!(done, Done::Adopted(..)) {
            self.is_delayed = true;
        }
    }

    /// Starts a write if the file may be outdated for this configuration.
    fn update(&mut self, consent: Consent, edition: Edition, text: &[u8]) {
        let is_bound = consent == Consent::UNKNOWN || self.edition == Some(edition);
        if self.stored == consent && is_bound || !self.writes.is_empty() {
            return;
        }
        self.edition = Some(edition);
        let (file, text) = (self.file.clone(), text.to_vec());
        let delay = if self.error.is_some() { RETRY_DELAY } else { Duration::ZERO };
        self.writes.spawn(async move {
            // Only another attempt shows whether the disk works again.
            tokio::time::sleep(delay).await;
            let write = move || file.write(Record { consent, is_given_up: false }, &text);
            let written = tokio::task::spawn_blocking(write).await;
            (consent, written.unwrap_or_else(|why| Err(io::Error::other(why))))
        });
    }
}

/// Waits for a job on a disk that may hang.
fn in_time<T: Send + 'static>(
    job: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (reply, replies) = channel();
    drop(tokio::task::spawn_blocking(move || reply.send(job())));
    replies.recv_timeout(DISK_TIMEOUT).unwrap_or(Err(ErrorKind::TimedOut.into()))
}

fn given_up(config: &Path, record: &Path) -> String {
    format!(
        "a consent to a loss has given up {}: replace it with the file of a member. To keep it, \
         or if it is that file, delete {}",
        config.display(),
        record.display()
    )
}

impl Shell {
    pub(super) fn start_consent(&mut self, now: Instant) {
        if let Some(store) = &mut self.sources.consent {
            store.edition = Some(self.stack.edition());
            self.stack.consent_stored(now, store.stored);
        }
    }

    /// Starts the next write.
    pub(super) fn follow_consent(&mut self) {
        if self.stack.is_stranded() {
            return self.give_up_configuration();
        }
        let Some(store) = &mut self.sources.consent else { return };
        let given = store.given.as_ref().ok().copied().flatten();
        let due = given.or_else(|| self.stack.consent_to_store()).unwrap_or(store.stored);
        store.update(due, self.stack.edition(), self.stack.text());
    }

    /// Ends a given-up node that cannot use the version of the cluster.
    pub(super) fn give_up_after(&mut self, report: &Report) {
        if matches!(report, Report::Version { event: Event::CatchUpFailed { .. }, .. })
            && self.sources.consent.as_ref().is_some_and(|store| !store.is_delayed)
            && self.stack.is_given_up()
        {
            self.give_up_configuration();
        }
    }

    /// Ends this node, and refuses its next start with the same file. Given-up nodes that only
    /// stayed out would form a quorum with that file as soon as the members are gone.
    fn give_up_configuration(&mut self) {
        let Some(store) = self.sources.consent.take() else { return };
        let (file, text) = (store.file.clone(), self.stack.text().to_vec());
        let record = Record { consent: store.stored, is_given_up: true };
        if let Err(why) = in_time(move || file.write(record, &text)) {
            warn!(target: "confdb", "cannot write {}: {why}", store.file.path.display());
        }
        self.end = Some(End::Killed(given_up(&store.file.config, &store.file.path)));
    }

    pub(super) fn on_consent_written(&mut self, (consent, result): Written) {
        let now = self.clock.now();
        let Some(store) = &mut self.sources.consent else { return };
        match result {
            Ok(()) => {
                if consent > store.stored.max(Consent::NEVER) {
                    info!(target: "confdb", "stored the consent to a loss");
                }
                if store.given == Ok(Some(consent)) {
                    store.given = Ok(None);
                }
                (store.stored, store.error) = (consent, None);
                self.stack.consent_stored(now, consent);
            }
            Err(why) => {
                let why = format!("cannot write {}: {why}", store.file.path.display());
                if store.error.is_none() {
                    warn!(target: "confdb", "{why}");
                }
                if store.given == Ok(Some(consent)) {
                    store.given = Err(why.clone());
                }
                (store.edition, store.error) = (None, Some(why));
            }
        }
        self.drain(now);
    }

    /// The wait for a write of a consent that has failed.
    pub(super) fn consent_wait(&self) -> Option<String> {
        let store = self.sources.consent.as_ref()?;
        let is_due = self.stack.latest_consent() > store.stored.max(Consent::NEVER);
        let why = store.error.as_ref().filter(|_| is_due)?;
        Some(format!("the disk to store the consent to a loss: {why}"))
    }

    /// The reply to a request about the key [`CONSENT`]; `None` for other requests.
    pub(super) fn consent_request(&mut self, command: &Command) -> Option<Reply> {
        let store = self.sources.consent.as_mut()?;
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, .. }) = command
            && key == CONSENT
            && self.stack.is_member()
        {
            store.given = Ok(Some(self.stack.latest_consent().next(clock::wall().as_secs())));
            self.follow_consent();
            Some(Reply::Map(Ok(Found::Done)))
        } else if let Command::Map(MapCommand::Get { map: Which::Keys, key }) = command
            && key == CONSENT
        {
            let lack = match &store.given {
                Ok(None) => String::new(),
                Ok(Some(_)) => "the disk has not replied".to_owned(),
                Err(why) => why.clone(),
            };
            Some(Reply::Map(Ok(Found::Value(Value::from(lack)))))
        } else {
            None
        }
    }
}
