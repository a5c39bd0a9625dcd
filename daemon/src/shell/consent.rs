//! Stores the last consent to a loss that the configuration descends from, and takes new ones.
//!
//! The era of the register cannot serve for that: a `corosync.conf` needs no register, and a
//! consent that only lowers the votes begins no era. The file has one line: the consent, and the
//! `uuid` of the cluster, or else its name.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use client::map::CONSENT;
use confdb::Value;
use confdb::replica::{Consent, Edition};
use os::file::{PUBLIC, replace};
use tokio::task::JoinSet;
use totem::Instant;
use tracing::{info, warn};

use super::{Shell, clock};
use crate::stack::command::{Command, MapCommand};
use crate::stack::effect::{Found, Reply};
use crate::stack::map::Which;

/// Name of the file in the state directory.
const FILE: &str = "last_consent";

/// Maximum length of the file, bytes.
const MAX_LENGTH: usize = 4096;

/// Longest wait for the disk at the start.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);

/// Delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The consent of a write, and its result.
pub(super) type Written = (Consent, io::Result<()>);

#[derive(Debug)]
pub(super) struct ConsentStore {
    path: PathBuf,
    stored: Consent,
    /// The latest consent that this node has to store.
    wanted: Consent,
    /// The version of the last write. Another one may rename the cluster.
    edition: Option<Edition>,
    /// At most one write.
    writes: JoinSet<Written>,
    /// Why the last write has failed.
    error: Option<String>,
}

impl ConsentStore {
    /// Reads the consent of the cluster that has this configuration. A node that cannot do that
    /// counts as given up.
    pub(super) fn open(lib_dir: &Path, text: &Arc<[u8]>) -> Self {
        let path = lib_dir.join(FILE);
        let (reply, replies) = channel();
        let (file, text) = (path.clone(), Arc::clone(text));
        drop(tokio::task::spawn_blocking(move || reply.send(read(&file, &text))));
        let read = replies.recv_timeout(DISK_TIMEOUT).unwrap_or(Err(ErrorKind::TimedOut.into()));
        let stored = read.unwrap_or_else(|why| {
            warn!(target: "confdb", "cannot read {}: {why}", path.display());
            Consent::NONE
        });
        Self { path, stored, wanted: stored, edition: None, writes: JoinSet::new(), error: None }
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

    /// Starts a write if the file may be outdated for this configuration.
    fn update(&mut self, edition: Edition, text: &[u8]) {
        let is_stored = self.stored == self.wanted && self.edition == Some(edition);
        if self.wanted == Consent::NONE || is_stored || !self.writes.is_empty() {
            return;
        }
        self.edition = Some(edition);
        let (path, consent, text) = (self.path.clone(), self.wanted, text.to_vec());
        let delay = if self.error.is_some() { RETRY_DELAY } else { Duration::ZERO };
        self.writes.spawn(async move {
            // Only another attempt shows whether the disk works again.
            tokio::time::sleep(delay).await;
            let written = tokio::task::spawn_blocking(move || write(&path, consent, &text)).await;
            (consent, written.unwrap_or_else(|why| Err(io::Error::other(why))))
        });
    }
}

/// The name of the cluster with this configuration in the file.
fn cluster_of(text: &[u8]) -> String {
    let cluster = confdb::load::configuration("", text).ok().map(|read| read.cluster);
    cluster.map(|it| it.uuid.map_or(it.name, |uuid| uuid.to_string())).unwrap_or_default()
}

fn read(path: &Path, text: &[u8]) -> io::Result<Consent> {
    let bytes = match text::read_file(path, MAX_LENGTH) {
        Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Consent::NONE);
        }
        read => read?,
    };
    let line = str::from_utf8(&bytes).ok().and_then(|it| it.strip_suffix('\n')?.split_once(' '));
    let (consent, cluster) = line
        .and_then(|(number, cluster)| Some((Consent(number.parse().ok()?), cluster)))
        .ok_or(ErrorKind::InvalidData)?;
    Ok(if cluster == cluster_of(text) { consent } else { Consent::NONE })
}

fn write(path: &Path, consent: Consent, text: &[u8]) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    replace(path, PUBLIC, format!("{} {}\n", consent.0, cluster_of(text)).as_bytes())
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
        let Some(store) = &mut self.sources.consent else { return };
        store.wanted = store.wanted.max(self.stack.consent_to_store().unwrap_or_default());
        store.update(self.stack.edition(), self.stack.text());
    }

    pub(super) fn on_consent_written(&mut self, (consent, result): Written) {
        let now = self.clock.now();
        let Some(store) = &mut self.sources.consent else { return };
        match result {
            Ok(()) => {
                if consent > store.stored {
                    info!(target: "confdb", "stored the consent to a loss");
                }
                (store.stored, store.error) = (consent, None);
                self.stack.consent_stored(now, consent);
            }
            Err(why) => {
                let why = format!("cannot write {}: {why}", store.path.display());
                if store.error.is_none() {
                    warn!(target: "confdb", "{why}");
                }
                (store.edition, store.error) = (None, Some(why));
            }
        }
        self.drain(now);
    }

    /// The wait for a write that has failed, or for another `cluster.conf`. A `corosync.conf` has
    /// its remedy in the error of its check.
    pub(super) fn consent_wait(&self) -> Option<String> {
        if let Some(why) = &self.sources.consent.as_ref()?.error {
            return Some(format!("the disk to store the consent to a loss: {why}"));
        }
        let is_kept_out = self.stack.is_given_up()
            && !self.stack.is_member()
            && self.stack.config_version() >= self.stack.cluster_version();
        (is_kept_out && !self.corosync.is_used()).then(|| {
            "another cluster.conf, because a consent to a loss has given up this one: copy that of \
             a member, and restart this host"
                .to_owned()
        })
    }

    /// The reply to a request about the key [`CONSENT`]; `None` for other requests.
    pub(super) fn consent_request(&mut self, command: &Command) -> Option<Reply> {
        let store = self.sources.consent.as_mut()?;
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, .. }) = command
            && key == CONSENT
        {
            if !self.stack.is_member() {
                return None;
            }
            let latest = store.wanted.max(self.stack.latest_consent());
            store.wanted = latest.next(clock::wall().as_secs());
            self.follow_consent();
            Some(Reply::Map(Ok(Found::Done)))
        } else if let Command::Map(MapCommand::Get { map: Which::Keys, key }) = command
            && key == CONSENT
        {
            let lack = match (&store.error, self.stack.without_consent(store.wanted)) {
                (Some(why), _) => why.clone(),
                (None, None) => "the members are changing".to_owned(),
                (None, Some(nodes)) => {
                    let lacks = |id| format!("{} has not stored it", self.reporter.name(id));
                    Vec::from_iter(nodes.into_iter().map(lacks)).join(", ")
                }
            };
            Some(Reply::Map(Ok(Found::Value(Value::from(lack)))))
        } else {
            None
        }
    }
}

#[test]
fn a_stored_consent_counts_only_for_its_cluster_and_if_it_is_whole() {
    let dir = testbed::scratch::Scratch::new("consent").unwrap();
    let path = dir.path().join("lib").join(FILE);
    let of = |attributes: &str| {
        let nodes = "<clusternodes><clusternode name='a' nodeid='1'/></clusternodes>";
        format!("<cluster {attributes} config_version='1'>{nodes}</cluster>").into_bytes()
    };
    let with_uuid = format!("name='a' uuid='{:032}'", 1);
    let clusters = ["name='a'", "name='b'", &with_uuid].map(of);
    assert_eq!(read(&path, &clusters[0]).unwrap(), Consent::NONE);
    for own in &clusters {
        write(&path, Consent(17), own).unwrap();
        for other in &clusters {
            assert_eq!(read(&path, other).unwrap() == Consent(17), own == other);
        }
    }
    let whole = std::fs::read(&path).unwrap();
    for length in 0..whole.len() {
        std::fs::write(&path, &whole[..length]).unwrap();
        assert!(read(&path, &clusters[2]).is_err(), "{length}");
    }
}
