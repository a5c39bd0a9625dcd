//! Tells a daemon without this program from a host whose disk fails. A consent must wait only for
//! the second one, but a replica leaves its group while it cannot write.
//!
//! So among daemons, each node with a disk also joins a process group that has no messages and no
//! state.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::sleep_until;

use crate::host::{Event, Host};
use crate::lock;

/// Delay before the next attempt to join the group.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A node that has left the group or the cluster still counts for this time. It may only have
/// paused, or restarted its daemon.
const GRACE_TIME: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct Presence(Mutex<Members>);

#[derive(Debug, Default)]
struct Members {
    /// The nodes that run this program; `None` while this node is not in the group.
    current: Option<Vec<u32>>,
    /// The end of the grace time of earlier members.
    former: BTreeMap<u32, Duration>,
}

impl Presence {
    /// The nodes that are known to run this program, or have done so just now.
    pub(crate) fn recent(&self, now: Duration) -> Vec<u32> {
        let Members { current, former } = &*lock(&self.0);
        let former = former.iter().filter(|(_, until)| now < **until).map(|(node, _)| node);
        current.iter().flatten().chain(former).copied().collect()
    }

    /// Whether a node is known not to run this program.
    pub(crate) fn lacks(&self, node: u32, now: Duration) -> bool {
        let is_known = lock(&self.0).current.is_some();
        is_known && !self.recent(now).contains(&node)
    }

    /// Starts the grace time of the members that the cluster has lost.
    pub(crate) fn on_departure(&self, nodes: impl Iterator<Item = u32>, now: Duration) {
        lock(&self.0).former.extend(nodes.map(|node| (node, now + GRACE_TIME)));
    }

    fn set(&self, nodes: Option<Vec<u32>>, now: Duration) {
        let Members { current, former } = &mut *lock(&self.0);
        former.retain(|_, until| now < *until);
        let old = std::mem::replace(current, nodes);
        former.extend(old.into_iter().flatten().map(|node| (node, now + GRACE_TIME)));
    }

    /// Keeps this node in the group.
    pub(crate) async fn follow(&self, host: &dyn Host, group: &str) {
        loop {
            // An embedded node can receive the configuration of daemons at any time.
            if host.has_daemons() {
                let mut link = host.join(group);
                while let Some(event) = link.events.recv().await {
                    if let Event::Members(nodes) = event {
                        self.set(Some(nodes), host.now());
                    }
                }
                self.set(None, host.now());
            }
            sleep_until(host.instant(host.now() + RETRY_DELAY)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_absent_only_if_the_members_are_known_and_its_grace_time_is_over() {
        let (presence, now) = (Presence::default(), Duration::ZERO);
        assert!(!presence.lacks(3, now));
        presence.set(Some(vec![1, 2]), now);
        presence.set(Some(vec![1]), now);
        let absent = |now| [1, 2, 3].map(|node| presence.lacks(node, now));
        assert_eq!([now, GRACE_TIME].map(absent), [[false, false, true], [false, true, true]]);
    }
}
