//! State machine of one node on the quorum disk: heartbeats, election of the master, and its votes.
//! It does no I/O and reads no clock.
//!
//! Only the master's partition of the cluster has the votes of the disk. No two nodes have them at
//! the same time, for any delay of the disk, the network or the nodes:
//!
//! 1. In each interval, a node writes its block and then reads all blocks. A new master may vote
//!    only if it reads back what it wrote, and no other node claims to be the master. Of two nodes
//!    that claim it at the same time, at least one sees the claim of the other. A master with a
//!    valid vote can ignore new claims, because their nodes see its own.
//! 2. A vote ends `tko` intervals after the *start* of that write. The cluster daemon enforces this
//!    time, even if the request arrives late or this program hangs.
//! 3. Other nodes ignore a claim only when it has not changed for a little longer than that, from
//!    the time when they first read it.
//! 4. The vote is for one ring ([`Connection::poll_device_until`]), and void when a member is lost.
//!    The master votes for a ring only after it has written the members of this ring to its block.
//!    Members of that ring vote as well while they read its claim. If the master is lost while such
//!    a vote is valid, the cluster daemon waits for the decision of the next master.
//! 5. Members of a lost master's ring may still count its votes until they notice the loss. So a
//!    node that was not in that ring waits longer, see [`Election::is_vacant`]. So does a node that
//!    has not read the disk for so long that it may have missed a master.
//! 6. The vote of a member outlasts a claim that the master releases, and a node that hangs or
//!    starts can miss that claim. So a member also writes its ring before it votes, and until the
//!    vote has ended. No node outside that ring becomes the master then, nor for the time of
//!    rule 5 afterwards.
//!
//! The first three rules are a lease. The order of write and read is that of Lamport's bakery
//! algorithm, which needs no atomic operation of the disk except the write of a sector.
//!
//! [`Connection::poll_device_until`]: client::Connection::poll_device_until

mod follower;
mod peer;

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use runtime::planted;
use serde::{Deserialize, Serialize};

use self::peer::{AccessTime, Peer};
use crate::format::{MAX_NODES, NodeMask, State, Status};

/// Settings of the election. Numbers without a unit are intervals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// Id of this node, from 1 to 16.
    pub me: u32,
    /// Ids of all configured nodes.
    pub nodes: BTreeSet<u32>,
    pub interval: Duration,
    pub tko: u32,
    pub tko_up: u32,
    pub upgrade_wait: u32,
    pub master_wait: u32,
    /// Longest time until the members of a ring notice the loss of another one.
    pub ring_timeout: Duration,
    /// Sector size of the device.
    pub sector: usize,
}

/// A ring of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Ring {
    pub generation: u64,
    /// Member with the lowest id.
    pub representative: u32,
    pub members: BTreeSet<u32>,
}

/// Result of writing a sector and reading all blocks afterwards.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub write_started: Duration,
    pub read_started: Duration,
    pub read_finished: Duration,
    /// The first sectors of the blocks 1 to 16, or the error.
    pub sectors: Result<Vec<Vec<u8>>, Arc<io::Error>>,
}

/// Actions for the caller, in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    /// Write this sector to the block of this node, then read all blocks, and call
    /// [`Election::on_access`].
    Access(Vec<u8>),
    /// Vote for this ring until this time, and call [`Election::on_answer`].
    Vote {
        ring: (u64, u32),
        until: Duration,
    },
    /// Withdraw the vote, and call [`Election::on_withdrawn`] when it is certain.
    Withdraw,
    /// This member has lost the disk.
    Lost(u32),
    Log(String),
}

/// Role of this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    /// The score is too low, or the daemon is stopping.
    Idle,
    /// Takes part after this number of intervals.
    Starting(u32),
    /// Number of intervals in this role.
    Running(u32),
    /// Number of intervals in this role.
    Candidate(u32),
    Master,
}

/// A claim that is on the disk, and that no other node contests.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Lease {
    members: NodeMask,
    until: Duration,
}

/// State of the election on this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Election {
    settings: Settings,
    incarnation: u64,
    counter: u64,
    role: Role,
    score: u16,
    ring: Option<Ring>,
    peers: [Peer; MAX_NODES],
    /// Members that were reported as lost.
    lost: BTreeSet<u32>,
    /// Intervals without a master.
    vacant: u32,
    /// The sector that is being written, and its content.
    writing: Option<(Vec<u8>, Status)>,
    next_access: Duration,
    last_duration: Duration,
    lease: Option<Lease>,
    /// End of the last vote as the master, unless it was withdrawn.
    voted_until: Duration,
    /// End of the last vote with another master, unless it was withdrawn.
    #[serde(default)]
    followed_until: Duration,
    /// The ring of that vote, with the members that have joined since.
    #[serde(default)]
    followed: NodeMask,
    /// The cluster daemon may have a vote of this node.
    has_voted: bool,
    /// End of the last successful access.
    last_access: Duration,
    /// End of the wait for the ring of a master that this node may have missed.
    #[serde(default)]
    unsure_until: Duration,
    /// The vote is being withdrawn.
    withdrawing: bool,
    /// Time of the first vote that the cluster daemon has not answered.
    unanswered: Option<Duration>,
    /// The master of the last access.
    master: Option<u32>,
    /// The only other node that claimed to be the master at the last access, or the one that this
    /// node votes with, and the end of that vote.
    leader: Option<(u32, Duration)>,
    stopping: bool,
    actions: VecDeque<Action>,
}

impl Election {
    /// `incarnation` is a random number other than 0.
    #[must_use]
    pub(crate) fn new(settings: Settings, incarnation: u64) -> Self {
        Self {
            role: Role::Starting(settings.tko_up),
            settings,
            incarnation,
            counter: 0,
            score: 0,
            ring: None,
            peers: Default::default(),
            lost: BTreeSet::new(),
            vacant: 0,
            writing: None,
            next_access: Duration::ZERO,
            last_duration: Duration::ZERO,
            lease: None,
            voted_until: Duration::ZERO,
            followed_until: Duration::ZERO,
            followed: NodeMask::default(),
            has_voted: false,
            last_access: Duration::ZERO,
            unsure_until: Duration::ZERO,
            withdrawing: false,
            unanswered: None,
            master: None,
            leader: None,
            stopping: false,
            actions: VecDeque::new(),
        }
    }

    /// Whether another process could continue with this state: no access is in progress.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.writing.is_none() && self.actions.is_empty()
    }

    /// Continues the election of an earlier process on the same disk.
    pub(crate) fn resume(self, now: Duration, settings: Settings) -> Self {
        let settings = Settings { me: self.settings.me, sector: self.settings.sector, ..settings };
        Self { settings, next_access: now, unanswered: None, ..self }
    }

    /// The next action.
    pub(crate) fn poll(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    #[must_use]
    pub(crate) const fn role(&self) -> Role {
        self.role
    }

    /// The node that is the master, as of the last access.
    #[must_use]
    pub(crate) const fn master(&self) -> Option<u32> {
        self.master
    }

    /// Nodes that write heartbeats, including this one.
    #[must_use]
    pub(crate) fn visible(&self, now: Duration) -> NodeMask {
        let time = self.access_time(now);
        let alive = |node: &u32| {
            *node == self.settings.me || self.peer(*node).runs() && self.peer(*node).is_alive(time)
        };
        (1..=16).filter(alive).collect()
    }

    /// Members of the partition that the master votes for.
    #[must_use]
    pub(crate) fn members(&self) -> NodeMask {
        match self.master {
            Some(node) if node == self.settings.me => self.mask(),
            Some(node) => self.peer(node).status.map_or(NodeMask::default(), |it| it.members),
            None => NodeMask::default(),
        }
    }

    /// Time of the next call of [`Self::on_time`].
    #[must_use]
    pub(crate) fn deadline(&self) -> Duration {
        let access = if self.writing.is_none() { self.next_access } else { Duration::MAX };
        if self.has_voted { access.min(self.last_access + self.timeout()) } else { access }
    }

    /// Whether the votes are withdrawn and the other nodes can see it, after [`Self::stop`].
    #[must_use]
    pub(crate) const fn is_stopped(&self) -> bool {
        self.stopping && self.next_access.as_nanos() == Duration::MAX.as_nanos()
    }

    /// Withdraws the votes and leaves the disk.
    pub(crate) fn stop(&mut self, now: Duration) {
        self.stopping = true;
        self.change_role(now, Role::Idle);
        self.next_access = now;
    }

    /// Starts the next access, and ends an expired vote. `unix` is the wall-clock time to display.
    pub(crate) fn on_time(&mut self, now: Duration, unix: u64) {
        if self.has_voted && now >= self.last_access + self.timeout() {
            self.log("the quorum disk did not answer in time: its votes do not count here");
            self.withdraw();
        }
        if self.role == Role::Master && self.lease.is_some_and(|lease| now >= lease.until) {
            // Another node may be the master, so this one must read all blocks before it claims the
            // role again.
            (self.role, self.lease) = (Role::Running(self.settings.upgrade_wait), None);
        }
        if self.writing.is_none() && now >= self.next_access {
            self.counter += 1;
            let status = self.status(now, unix);
            let sector = status.encode(self.settings.sector);
            self.next_access = now + self.settings.interval;
            self.writing = Some((sector.clone(), status));
            self.actions.push_back(Action::Access(sector));
        }
    }

    /// Handles a new ring of the cluster. The master must vote for it.
    pub(crate) fn on_ring(&mut self, now: Duration, ring: Ring) {
        self.lost.retain(|node| ring.members.contains(node));
        self.ring = Some(ring);
        if !self.followed.has_more_than(self.mask(), self.settings.me) {
            self.followed = self.mask();
        }
        // The cluster daemon waits for a decision. The master has to write the members first, and
        // the others have to read them.
        self.next_access = now;
        self.vote(now);
    }

    /// Handles a new score of the heuristics.
    pub(crate) fn on_score(&mut self, now: Duration, score: u16, is_enough: bool) {
        self.score = score;
        match self.role {
            Role::Idle if is_enough && !self.stopping => self.role = Role::Running(0),
            Role::Idle => {}
            Role::Starting(_) | Role::Running(_) | Role::Candidate(_) | Role::Master => {
                if !is_enough {
                    self.change_role(now, Role::Idle);
                }
            }
        }
    }

    /// Handles the answer of the cluster daemon to a vote, also a refusal.
    pub(crate) const fn on_answer(&mut self) {
        self.unanswered = None;
    }

    /// The cluster daemon no longer counts the vote of this node.
    pub(crate) fn on_withdrawn(&mut self, now: Duration) {
        if self.withdrawing {
            self.withdrawing = false;
            let was_written = !self.voted_until.max(self.followed_until).is_zero();
            (self.voted_until, self.followed_until) = (Duration::ZERO, Duration::ZERO);
            if was_written {
                self.next_access = self.next_access.min(now);
            }
        }
    }

    /// Handles the end of an access.
    pub(crate) fn on_access(&mut self, now: Duration, access: &Access) {
        let Some((sector, status)) = self.writing.take() else { return };
        self.last_duration = access.read_finished.saturating_sub(access.write_started);
        let Ok(sectors) = &access.sectors else { return };
        let me = self.settings.me;
        let mut is_written = false;
        let time =
            AccessTime { started: access.read_started, ..self.access_time(access.read_finished) };
        for (node, found) in (1..).zip(sectors) {
            if node == me {
                is_written = *found == sector || planted!(NoReadBack);
                continue;
            }
            let shares_ring = self.ring.as_ref().is_some_and(|it| it.members.contains(&node));
            if let Some(peer) = self.peers.get_mut(index(node)) {
                peer.observe(found, time, me, shares_ring);
            }
        }
        if sectors.len() != MAX_NODES || !is_written {
            self.log("the disk has lost a heartbeat, or another node has the same id");
            return;
        }
        self.note_access(access.read_finished);
        if self.stopping && status.state == State::None && status.members == NodeMask::default() {
            self.next_access = Duration::MAX;
            return;
        }
        // No other node can have become the master since the last access.
        let has_lease = self.lease.is_some_and(|lease| access.read_finished < lease.until);
        let here = self.mask();
        let timeout = time.timeout + self.settings.ring_timeout;
        let counted = AccessTime { now: access.read_started, timeout, ..time };
        let may_vote = |node: u32| {
            self.peer(node).may_vote(access.read_started, node, here)
                || self.peer(node).may_have_followed(counted, node, here)
                    && !planted!(FollowerIgnored)
        };
        let is_unsure = access.read_started < self.unsure_until && !planted!(GapIgnored);
        let has_rival =
            (is_unsure || (1..=16).any(may_vote)) && !has_lease && !planted!(RivalIgnored);
        self.elect(now, access, has_rival);
        if self.role == Role::Master && status.state == State::Master && !has_rival {
            let start =
                if planted!(LeaseFromTheEnd) { access.read_finished } else { access.write_started };
            self.lease = Some(Lease { members: status.members, until: start + self.timeout() });
            self.vote(now);
        }
        self.follow(now, access, status.members);
        self.report_lost(access.read_finished);
    }

    /// Records the end of a successful access, and a gap before it.
    fn note_access(&mut self, end: Duration) {
        let before = std::mem::replace(&mut self.last_access, end);
        let here = self.mask();
        // A master and a member that still counts its votes are two nodes.
        if self.settings.nodes.iter().filter(|node| !here.contains(**node)).count() < 2 {
            self.unsure_until = Duration::ZERO;
        } else if !before.is_zero() && end > before + self.timeout() {
            self.unsure_until = end + self.settings.ring_timeout;
        }
    }

    /// Changes the role after a successful access. With `has_rival`, another node may have votes.
    fn elect(&mut self, now: Duration, access: &Access, has_rival: bool) {
        self.vacant = if has_rival { 0 } else { self.vacant + 1 };
        let time = self.access_time(access.read_started);
        let lower = (1..self.settings.me).filter(|node| {
            let peer = self.peer(*node);
            peer.runs() && peer.is_alive(time)
        });
        let (lower, candidates): (Vec<u32>, Vec<u32>) =
            lower.partition(|node| !self.peer(*node).is_candidate());
        let Settings { upgrade_wait, master_wait, .. } = self.settings;
        self.role = match self.role {
            Role::Idle => Role::Idle,
            Role::Starting(left) if left > 1 => Role::Starting(left - 1),
            Role::Starting(_) => {
                self.log("Initialization complete");
                Role::Running(0)
            }
            Role::Running(_) | Role::Candidate(_) if has_rival => Role::Running(upgrade_wait),
            Role::Running(_) | Role::Candidate(_) if !candidates.is_empty() => {
                Role::Running(upgrade_wait)
            }
            Role::Running(count) => {
                // The node with the lowest id becomes a candidate first. If it does not, the next
                // one follows.
                let delay = upgrade_wait + master_wait + 2;
                let first = delay * u32::try_from(lower.len()).unwrap_or(16);
                let is_next = count >= upgrade_wait && self.vacant > first && self.ring.is_some();
                if is_next { Role::Candidate(0) } else { Role::Running(count.saturating_add(1)) }
            }
            Role::Candidate(count) if count + 1 < master_wait => Role::Candidate(count + 1),
            Role::Candidate(_) => {
                self.log("Assuming master role");
                self.next_access = now;
                Role::Master
            }
            Role::Master if has_rival => {
                self.log("Master conflict: abdicating");
                self.lease = None;
                self.withdraw();
                Role::Running(0)
            }
            Role::Master => Role::Master,
        };
    }

    /// Votes for the current ring, if this node may.
    fn vote(&mut self, now: Duration) {
        let (Some(lease), Some(ring)) = (self.lease, &self.ring) else { return };
        if now >= lease.until || self.role != Role::Master {
            return;
        }
        if lease.members != self.mask() && !planted!(MembersNotWritten) {
            self.next_access = now;
            return;
        }
        if !self.is_vacant(now, ring) && !planted!(OldRingForgotten) {
            return;
        }
        if self.unanswered.is_some_and(|since| now > since + self.timeout() * 2) {
            self.log("the cluster daemon does not answer: another node can become the master");
            self.unanswered = None;
            self.change_role(now, Role::Starting(self.settings.tko * 4));
            return;
        }
        self.voted_until = lease.until;
        self.send_vote(now, lease.until);
    }

    fn send_vote(&mut self, now: Duration, until: Duration) {
        let Some(Ring { generation, representative, .. }) = self.ring else { return };
        let late = if planted!(VoteOutlivesClaim) { self.timeout() * 2 } else { Duration::ZERO };
        let (ring, until) = ((generation, representative), until + late);
        self.unanswered.get_or_insert(now);
        (self.withdrawing, self.has_voted) = (false, true);
        self.actions.push_back(Action::Vote { ring, until });
    }

    /// Whether no member of another ring can still count the votes of an earlier master.
    ///
    /// The votes of a master that hangs count until the others in its ring notice the loss. If this
    /// node was in the same ring, it notices at the same time, and the vote is void. Otherwise it
    /// has to wait, unless all nodes that could be in that ring are with this one.
    fn is_vacant(&self, now: Duration, ring: &Ring) -> bool {
        let nodes = &self.settings.nodes;
        (1..=16).all(|master| {
            let Some(claim) = self.peer(master).claim else { return true };
            let mut others = nodes.iter().filter(|it| **it != master && !ring.members.contains(it));
            claim.is_ours
                || claim.is_free_for(master, self.mask())
                || others.next().is_none()
                || now >= claim.until + self.settings.ring_timeout
        })
    }

    fn change_role(&mut self, now: Duration, role: Role) {
        self.role = role;
        self.lease = None;
        if self.has_voted {
            self.withdraw();
        }
        self.next_access = self.next_access.min(now);
    }

    fn withdraw(&mut self) {
        (self.withdrawing, self.has_voted) = (true, false);
        self.actions.push_back(Action::Withdraw);
    }

    /// Reports members that have lost the disk, once.
    fn report_lost(&mut self, now: Duration) {
        let Some(ring) = &self.ring else { return };
        let time = self.access_time(now);
        let is_lost = |node: &u32| *node <= 16 && self.peer(*node).is_lost(time);
        let lost: BTreeSet<u32> = ring.members.iter().copied().filter(is_lost).collect();
        for node in lost.difference(&self.lost).copied().collect::<Vec<u32>>() {
            self.log(&format!("Node {node} no longer writes to the quorum disk"));
            if self.role == Role::Master {
                self.actions.push_back(Action::Lost(node));
            }
        }
        self.lost = lost;
    }

    fn note_master(&mut self, other: Option<u32>) {
        let me = (self.role == Role::Master).then_some(self.settings.me);
        let master = me.or(other);
        if master != self.master {
            if let Some(node) = master.filter(|node| *node != self.settings.me) {
                self.log(&format!("Node {node} is the master"));
            }
            self.master = master;
        }
    }

    /// The content of this node's block.
    fn status(&self, now: Duration, unix: u64) -> Status {
        // Others may become the master as soon as they read that this node is none.
        let may_vote = now < self.voted_until;
        let state = match self.role {
            Role::Idle if !may_vote => State::None,
            Role::Starting(_) if !may_vote => State::Starting,
            Role::Running(_) | Role::Candidate(_) if !may_vote => State::Running,
            Role::Idle
            | Role::Starting(_)
            | Role::Running(_)
            | Role::Candidate(_)
            | Role::Master => State::Master,
        };
        Status {
            node: self.settings.me,
            time: unix,
            state,
            score: self.score,
            cycle_micros: u64::try_from(self.last_duration.as_micros()).unwrap_or(u64::MAX),
            incarnation: self.incarnation,
            counter: self.counter,
            is_candidate: matches!(self.role, Role::Candidate(_)),
            visible: self.visible(now),
            members: if state == State::Master { self.mask() } else { self.ring_of_vote(now) },
        }
    }

    /// Members of the current ring.
    fn mask(&self) -> NodeMask {
        self.ring.iter().flat_map(|ring| ring.members.iter().copied()).collect()
    }

    /// Duration of a vote.
    fn timeout(&self) -> Duration {
        self.settings.interval * self.settings.tko
    }

    /// Time of an access that ends now. The timeout of other nodes is longer than their votes are
    /// valid, because clocks differ in speed.
    fn access_time(&self, now: Duration) -> AccessTime {
        let timeout = self.timeout();
        let timeout = if planted!(ImpatientNode) { timeout / 2 } else { timeout + timeout / 32 };
        AccessTime { now, started: now, timeout }
    }

    fn peer(&self, node: u32) -> &Peer {
        &self.peers[index(node)]
    }

    fn log(&mut self, text: &str) {
        self.actions.push_back(Action::Log(text.to_owned()));
    }
}

/// Index of a node id from 1 to 16.
fn index(node: u32) -> usize {
    usize::try_from(node - 1).unwrap_or(MAX_NODES)
}

#[cfg(test)]
mod simulation;
