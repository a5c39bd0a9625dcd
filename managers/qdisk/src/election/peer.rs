//! One other node as seen on the disk: its heartbeats, and its claim to be the master.
//!
//! A claim lasts until the votes of that node have certainly expired. It ends earlier only if the
//! node itself writes that it is no longer the master. A damaged block, one that goes back to older
//! content, and one that was formatted are no such statement.

use std::time::Duration;

use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::format::{NodeMask, State, Status};

/// Time of an access to the disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct AccessTime {
    pub(super) now: Duration,
    /// Start of the read.
    pub(super) started: Duration,
    /// Time without a new heartbeat after which a node has lost the disk, and its votes.
    pub(super) timeout: Duration,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Peer {
    sector: Vec<u8>,
    /// The latest valid content.
    pub(super) status: Option<Status>,
    /// Time of the last change.
    changed: Duration,
    /// Start of the last read.
    read: Duration,
    /// Number of changes since the first access.
    changes: u32,
    pub(super) claim: Option<Claim>,
    /// The last ring without this node for which it voted with a master, and when that was read.
    #[serde(default)]
    other_ring: Option<(NodeMask, Duration)>,
}

/// A node that is or was the master.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Claim {
    /// End of its votes, and of those of its members.
    pub(super) until: Duration,
    /// A time before the claim was written to the disk.
    pub(super) after: Duration,
    /// Members of the partition that it votes for, if the block is valid.
    members: Option<NodeMask>,
    /// This node was a member of that partition.
    pub(super) is_ours: bool,
    /// The node has withdrawn its votes. Its members may not have done so yet.
    is_released: bool,
}

impl Claim {
    /// Whether the node has withdrawn its votes, and all others that had them are among `members`.
    pub(super) fn is_free_for(&self, node: u32, members: NodeMask) -> bool {
        self.is_released && self.members.is_some_and(|had| !had.has_more_than(members, node))
    }
}

impl Peer {
    /// Processes the sector of the node. With `shares_ring`, the node is in the same ring as this
    /// one.
    pub(super) fn observe(&mut self, sector: &[u8], time: AccessTime, me: u32, shares_ring: bool) {
        let read = std::mem::replace(&mut self.read, time.started);
        if self.sector == sector {
            return;
        }
        self.changes += u32::from(!self.sector.is_empty());
        sector.clone_into(&mut self.sector);
        self.changed = time.now;
        let status = Status::decode(sector);
        let claim = |members: Option<NodeMask>| Claim {
            until: time.now + time.timeout,
            after: read,
            members,
            is_ours: shares_ring && members.is_some_and(|members| members.contains(me)),
            is_released: false,
        };
        self.claim = match status {
            Some(status) if status.state == State::Master => Some(claim(Some(status.members))),
            Some(status) if self.follows(&status) => {
                // Without its members, a claim ends only with its timeout.
                let release = |it: Claim| Claim { is_released: it.members.is_some(), ..it };
                self.claim.map(release)
            }
            // Formatted by `mkqdisk`: an earlier claim ends only with its timeout.
            Some(status) if status.incarnation == 0 => self.claim.map(|_| claim(None)),
            Some(_) | None if planted!(DamagedBlockIsFree) => None,
            Some(_) | None => Some(claim(self.claim.and_then(|before| before.members))),
        };
        if let Some(status) = status.filter(|status| self.follows(status)) {
            let is_follower =
                status.state != State::Master && status.members != NodeMask::default();
            if status.members.contains(me) {
                // That ring has ended if all of its members have joined this node.
                self.other_ring.take_if(|(ring, _)| !ring.has_more_than(status.members, me));
            } else if is_follower {
                self.other_ring = Some((status.members, time.now));
            }
            self.status = Some(status);
        }
    }

    /// Whether the node wrote this after the stored status.
    fn follows(&self, status: &Status) -> bool {
        self.status.is_none_or(|before| {
            if before.incarnation == status.incarnation {
                status.counter > before.counter
            } else {
                status.incarnation != 0
            }
        })
    }

    /// Whether the node claims to be the master.
    pub(super) fn claims(&self, now: Duration) -> bool {
        self.claim.is_some_and(|claim| now < claim.until && !claim.is_released)
    }

    /// Whether the node, or a member of its partition that is not among `members`, may have votes.
    pub(super) fn may_vote(&self, now: Duration, node: u32, members: NodeMask) -> bool {
        self.claim.is_some_and(|it| now < it.until && !it.is_free_for(node, members))
    }

    /// Whether a ring without this node may count a vote that `node` has cast with another master.
    /// After the end of that vote, only its members outside `members` can.
    pub(super) fn may_have_followed(&self, time: AccessTime, node: u32, members: NodeMask) -> bool {
        self.other_ring.is_some_and(|(ring, read)| {
            let has_ended = self.status.is_some_and(|it| it.members != ring);
            time.now < read + time.timeout && (!has_ended || ring.has_more_than(members, node))
        })
    }

    /// Whether the node writes heartbeats.
    pub(super) fn is_alive(&self, time: AccessTime) -> bool {
        !self.sector.is_empty() && time.now < self.changed + time.timeout
    }

    /// Whether the node wrote heartbeats before, but no longer does.
    pub(super) fn is_lost(&self, time: AccessTime) -> bool {
        self.changes > 0 && self.runs() && !self.is_alive(time)
    }

    /// Whether the node takes part in elections.
    pub(super) fn runs(&self) -> bool {
        let state = self.status.map(|status| status.state);
        matches!(state, Some(State::Running | State::Master))
    }

    pub(super) fn is_candidate(&self) -> bool {
        self.status.is_some_and(|status| status.is_candidate)
    }
}
