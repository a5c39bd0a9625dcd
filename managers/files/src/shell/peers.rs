//! Polls two facts that no notice reports: a change of the key that the nodes have agreed on, which
//! replaces the secret for transfers, and daemons of an older release.

use std::path::Path;
use std::time::Duration;

use client::Error;
use confdb::agreed_key::{self, AgreedKey, KeyRecord};
use tracing::{info, warn};

use super::Manager;
use crate::transfer::secrets::GRACE;

/// The process group of the releases up to 0.5, which do not use the register.
const OLD_GROUP: &[u8] = b"cluster-files\0";

const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) poll_at: Duration,
    /// The nodes that run an older release.
    pub(super) old: Vec<u32>,
    /// The agreed key at the last poll.
    key: Option<AgreedKey>,
    /// The secret has travelled under a key that may be outdated. It is replaced at this time.
    renew_at: Option<Duration>,
    /// The end of the grace time of the previous secret.
    grace_end: Duration,
}

fn stored_key(lib_dir: &Path) -> Option<AgreedKey> {
    KeyRecord::decode(&std::fs::read(lib_dir.join(agreed_key::FILE)).ok()?)?.current
}

impl Peers {
    /// The first secret must be drawn after this call.
    pub(super) fn new(lib_dir: &Path) -> Self {
        Self { key: stored_key(lib_dir), ..Self::default() }
    }

    /// Any version of the configuration may have changed the key, or have dropped a node.
    pub(super) fn distrust_secret(&mut self, now: Duration) {
        self.renew_at = Some(self.grace_end.max(now + POLL_INTERVAL));
    }
}

impl Manager {
    pub(super) async fn poll_peers(&mut self) -> Result<(), Error> {
        let now = self.began.elapsed();
        if now < self.peers.poll_at || self.server.is_unused() {
            return Ok(());
        }
        self.peers.poll_at = now + POLL_INTERVAL;
        let key = stored_key(&self.paths.lib_dir);
        if std::mem::replace(&mut self.peers.key, key) != self.peers.key {
            self.peers.distrust_secret(now);
        }
        // A new secret ends the transfers of a push.
        let is_idle = self.states.borrow().shared.changes().next().is_none();
        if is_idle && self.peers.renew_at.is_some_and(|at| at <= now) {
            match self.server.secrets.renew() {
                Ok(()) => {
                    info!("the secret for transfers was replaced");
                    (self.peers.renew_at, self.peers.grace_end) = (None, now + GRACE);
                }
                Err(why) => warn!(error = %why, "the secret for transfers stays: {why}"),
            }
        }
        let old = self.daemon.ask(|connection| connection.group_members(OLD_GROUP)).await?;
        self.peers.old = old.into_iter().map(|it| it.node).collect();
        Ok(())
    }
}
