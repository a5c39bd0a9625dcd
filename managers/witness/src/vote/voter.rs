//! The session with one witness, and its two files: the identity of the node with a detected split,
//! and the grant that a restarted program continues.

use std::path::PathBuf;
use std::{fs, io};

use ring::rand::{SystemRandom, generate};
use runtime::host_paths::HostPaths;
use runtime::witness::VOTE;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tracing::warn;
use witness::Address;
use witness::rule::{Claim, Copies};
use witness::seal::Key;
use witness::session::{Environment, Session};

use super::hedged::Hedged;
use super::policy::{Grant, Policy};
use super::register::Relay;
use super::requests::Requests;
use super::settings::{Client, Latest, Settings};
use crate::bound::{self, Content};

/// File in the state directory.
const STATE: &str = "witness.json";

/// File in the run directory, which does not survive a reboot.
const GRANT: &str = "witness.grant";

/// The file [`STATE`] exists, but cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {source}", path.display())]
pub(super) struct StateError {
    path: PathBuf,
    source: io::Error,
}

pub(super) struct Voter {
    address: Address,
    pub(super) session: Session,
    changes: witness::watch::Receiver<()>,
    pub(super) policy: Policy,
    pub(super) requests: Requests,
    pub(super) relay: Relay,
    client: watch::Sender<Client>,
    grant_file: PathBuf,
    /// The content of that file.
    kept: Option<Grant>,
    /// Ends the session when it is dropped.
    _task: JoinSet<std::convert::Infallible>,
}

impl Voter {
    pub(super) fn start(
        paths: &HostPaths,
        me: u32,
        settings: &Settings,
        key: Key,
        client: Client,
    ) -> Result<Self, StateError> {
        let (disk, grant_file) = (Disk(paths.lib_dir.join(STATE)), paths.run_dir.join(GRANT));
        let Settings { address, cluster, .. } = settings;
        let session = Session::of_cluster(*cluster, me, disk.load()?.as_deref(), key, random());
        session.change(|it| it.set_anchor(VOTE));
        let stored: Option<(String, Option<String>, u64, Copies, bool)> =
            fs::read(&grant_file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let kept = stored.filter(|it| it.0 == address.url && it.1 == address.endpoint);
        let kept = kept.map(|(.., term, copies, is_exclusive)| Grant {
            claim: Claim { term, copies },
            is_exclusive,
        });
        let policy = Policy::new(me, kept.clone(), random());
        let (client, mut task) = (watch::Sender::new(client), JoinSet::new());
        task.spawn(session.clone().run(Hedged(Latest(client.subscribe())), disk));
        let (address, changes, requests) =
            (address.clone(), session.subscribe(), Requests::default());
        Ok(Self {
            address,
            session,
            changes,
            policy,
            requests,
            relay: Relay::start(&paths.socket),
            client,
            grant_file,
            kept,
            _task: task,
        })
    }

    /// Waits for a change of the session or of the register. Cancel safe.
    pub(super) async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.changes.changed() => {}
            () = self.relay.changed() => {}
        }
    }

    pub(super) fn set_client(&self, client: Client) {
        let last = self.client.send_replace(client);
        if !last.has_credentials_of(&self.client.borrow()) {
            self.session.probe();
        }
    }

    /// Stores the grant of the policy for the next process, or removes it.
    pub(super) fn keep_grant(&mut self) {
        if self.kept.as_ref() == self.policy.grant() {
            return;
        }
        self.kept = self.policy.grant().cloned();
        let Address { url, endpoint, .. } = &self.address;
        let stored = self
            .kept
            .as_ref()
            .map(|it| (url, endpoint, it.claim.term, &it.claim.copies, it.is_exclusive));
        let text = serde_json::to_vec(&stored).expect("it has only texts and numbers");
        if let Err(why) = fs::write(&self.grant_file, text) {
            // The next process must not continue an earlier grant. The file may not exist.
            let _ = fs::remove_file(&self.grant_file);
            warn!(
                "cannot write {}, so a restart needs the witness: {why}",
                self.grant_file.display()
            );
        }
    }
}

/// The path of [`STATE`].
struct Disk(PathBuf);

pub(super) fn random() -> u64 {
    let bytes = generate(&SystemRandom::new()).expect("the kernel has random numbers");
    u64::from_le_bytes(bytes.expose())
}

impl Disk {
    fn load(&self) -> Result<Option<Vec<u8>>, StateError> {
        let content = bound::read(&self.0, STATE);
        Ok(match content.map_err(|source| StateError { path: self.0.clone(), source })? {
            Content::Original(state) => Some(state),
            Content::Missing => None,
            Content::Restored => {
                warn!("{} is a restored copy, so this node counts as new", self.0.display());
                None
            }
        })
    }
}

impl Environment for Disk {
    fn random(&self) -> u64 {
        random()
    }

    async fn save(&self, state: Vec<u8>) -> io::Result<()> {
        let path = self.0.clone();
        spawn_blocking(move || bound::replace(&path, STATE, &state)).await?
    }
}
