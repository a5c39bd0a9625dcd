//! Verifies a fencing success: the cluster must lose the node. If the node remains a member, the
//! device controls another machine.

use std::time::{Duration, Instant};

use client::Connection;
use client::map::{Map, Value};
use health::picture::is_there;

use super::NAME;
use crate::tools::HostPaths;

/// Default token timeout, if the cluster daemon does not report it.
const DEFAULT_TOKEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the membership change after the loss of the token.
const MEMBERSHIP_CHANGE_TIME: Duration = Duration::from_secs(5);

/// Cluster member that is about to be fenced.
pub(super) struct Member {
    daemon: Connection,
    id: u32,
    incarnation: u64,
    /// See [`detection_time`].
    notice: Duration,
}

/// Upper bound for the failure detection of the cluster.
pub(crate) fn detection_time(daemon: &mut Connection) -> Duration {
    token_timeout(daemon) + MEMBERSHIP_CHANGE_TIME
}

/// The token timeout in effect. With a `corosync.conf`, it may be longer than `totem.token`.
pub(crate) fn token_timeout(daemon: &mut Connection) -> Duration {
    let token = daemon.map_get(Map::Keys, "runtime.config.totem.token");
    match token.or_else(|_| daemon.map_get(Map::Keys, "totem.token")) {
        Ok(Value::U32(millis)) => Duration::from_millis(millis.into()),
        Ok(_) | Err(_) => DEFAULT_TOKEN_TIMEOUT,
    }
}

impl Member {
    /// Looks up a node before it is fenced. `None` if it is not a member or the cluster daemon is
    /// unavailable.
    pub(super) fn find(paths: &HostPaths, id: u32) -> Option<Self> {
        let mut daemon = super::super::connect(paths, NAME).ok()?;
        daemon.watch(true).ok()?;
        let nodes = daemon.nodes().ok()?;
        let incarnation = nodes.iter().find(|it| it.id == id && is_there(it))?.incarnation;
        let notice = detection_time(&mut daemon);
        Some(Self { daemon, id, incarnation, notice })
    }

    /// Waits until the cluster has lost the node, or the failure detection should have. Returns
    /// whether the node is still a member.
    pub(super) fn stays(mut self) -> bool {
        let end = Instant::now() + self.notice;
        loop {
            let Ok(nodes) = self.daemon.nodes() else { return false };
            let same = |it: &client::Node| it.id == self.id && it.incarnation == self.incarnation;
            if !nodes.iter().any(|it| same(it) && is_there(it)) {
                return false;
            }
            match self.daemon.change(Some(end)) {
                Ok(Some(_)) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}
