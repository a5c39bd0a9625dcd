//! The leases of the cluster as one node knows them. Times are those of [`crate::now`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A node's knowledge at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct View {
    pub at: Duration,
    /// Without a majority, other nodes may renew their leases unseen.
    pub has_majority: bool,
    /// The other nodes.
    pub peers: BTreeMap<u32, Peer>,
    /// A removed node, or one with a longer lease, may have any resource until then.
    pub overhang: Duration,
    /// Another node cannot take any resource until then.
    pub foreign_block: Duration,
    /// The deadlines of this node's leases.
    pub own: BTreeMap<String, Duration>,
}

/// The resources that another node may have.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    /// Its last list. Without one, it may have any resource.
    pub listed: Option<BTreeSet<String>>,
    /// The time of that list, or else the start of the count.
    pub heard: Duration,
    /// The end of its leases by its last list, if it sends no further one.
    pub deadline: Duration,
    /// It has no resource from then on, unless it sends another list.
    pub lapse: Duration,
}

impl View {
    /// The time from which `node` cannot have the resource. `None` if that is unknown.
    #[must_use]
    pub fn lapse(&self, node: u32, resource: &str) -> Option<Duration> {
        let may_have = |it: &&Peer| it.listed.as_ref().is_none_or(|it| it.contains(resource));
        let lapse = self.peers.get(&node).filter(may_have).map_or(Duration::ZERO, |it| it.lapse);
        self.has_majority.then_some(lapse.max(self.overhang))
    }

    /// Whether no other node can have the resource.
    #[must_use]
    pub fn is_free(&self, resource: &str) -> bool {
        let has_lapsed = |node: &u32| self.lapse(*node, resource).is_some_and(|it| it <= self.at);
        self.has_majority && self.overhang <= self.at && self.peers.keys().all(has_lapsed)
    }

    /// The time until which this node can take no resource, because a node may have any.
    pub(crate) fn unknown_until(&self) -> Duration {
        let unknown = self.peers.values().filter(|it| it.listed.is_none()).map(|it| it.lapse);
        unknown.fold(self.overhang, Duration::max)
    }

    /// Whether a node of the majority would have to wait for a resource that is given up now.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        self.has_majority && self.unknown_until().max(self.foreign_block) > self.at
    }
}
