//! Tells a daemon without this program from a host whose disk fails. A consent must wait only for
//! the second one, but a replica leaves its group while it cannot write.
//!
//! So among daemons, each node with a disk also joins a process group that has no messages and no
//! state. Release 0.4 does not join it, and is visible only by its lease table.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep_until;

use crate::host::{Event, Host};
use crate::lock;
use crate::overview::Overview;

/// Delay before the next attempt to join the group.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The nodes that run this program; `None` while this node is not in the group.
#[derive(Debug, Default)]
pub(crate) struct Presence(Mutex<Option<Vec<u32>>>);

impl Presence {
    /// Whether a node is known to be outside of the group.
    pub(crate) fn lacks(&self, node: u32) -> bool {
        lock(&self.0).as_ref().is_some_and(|nodes| !nodes.contains(&node))
    }

    fn set(&self, nodes: Option<Vec<u32>>) {
        *lock(&self.0) = nodes;
    }

    async fn follow(&self, host: &dyn Host, group: &str) {
        loop {
            // An embedded node can receive the configuration of daemons at any time.
            if host.has_daemons() {
                let mut link = host.join(group);
                while let Some(event) = link.events.recv().await {
                    if let Event::Members(nodes) = event {
                        self.set(Some(nodes));
                    }
                }
                self.set(None);
            }
            sleep_until(host.instant(host.now() + RETRY_DELAY)).await;
        }
    }
}

/// Keeps this node in the group until `closed` has completed and its last replica has ended. A map
/// can outlast its `Node`.
pub(crate) async fn announce(
    host: Arc<dyn Host>,
    group: String,
    overview: Arc<Overview>,
    closed: impl Future<Output = ()>,
) {
    let ended = async {
        closed.await;
        overview.until(BTreeMap::is_empty).await;
    };
    tokio::select! {
        biased;
        () = ended => {}
        () = overview.presence.follow(&*host, &group) => {}
    }
    overview.presence.set(None);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_is_absent_before_the_members_are_known() {
        let presence = Presence::default();
        assert!(!presence.lacks(3));
        presence.set(Some(vec![1, 2]));
        assert_eq!([presence.lacks(2), presence.lacks(3)], [false, true]);
    }
}
