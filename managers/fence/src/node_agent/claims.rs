//! Nodes that an operator or `fence_node` reported as fenced, until the fence domain has decided.
//!
//! A successful run of `fence_node` counts only if the cluster loses the node. The report uses safe
//! delivery: it is delivered when every ring member has received it. If the node is still a member
//! shortly afterwards, it has received the report too, and so is alive.
//!
//! The membership in the domain is out of date after a time without quorum or without a view. So a
//! report is also checked against the membership of the local cluster daemon.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::now::Now;
use runtime::planted;

use crate::domain::{Command, Domain, FenceRecord, Proof, Report};

/// Time after the delivery of a report until a node that is still listed as a member counts as
/// alive. The ring has already changed by then, and only the membership notification may be late.
/// Also the time that a new `fenced` has to receive the state of the domain.
const NOTICE: Duration = Duration::from_secs(3);

/// Upper bound for the detection of a failed node. It applies if the domain cannot refute a report,
/// because it does not act.
const TOKEN_LOSS: Duration = Duration::from_secs(30);

/// Timeout after which the client gets a reply in any case.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Result of a report that a node was fenced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claimed {
    /// The cluster has lost the node, and its services can fail over.
    Stopped,
    /// The node is still a member: the fencing had no effect.
    StillMember,
    /// The cluster cannot decide now, for example without quorum. The report is repeated later,
    /// unless the node is a member.
    Undecided,
}

/// Report that a node has stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim {
    pub node: u32,
    pub how: Proof,
    /// Incarnation that has stopped; `None` for the present one.
    pub incarnation: Option<u64>,
}

#[derive(Debug)]
struct PendingClaim {
    how: Proof,
    incarnation: Option<u64>,
    /// Boot of the node at the time of the report, which covers no other one. A report that waits
    /// for quorum may be old when it is sent. `None` if this node did not have the state of the
    /// domain then.
    boot: Option<String>,
    at: u64,
    since: Duration,
    answered: bool,
}

#[derive(Debug, Default)]
pub(super) struct Claims {
    claims: BTreeMap<u32, PendingClaim>,
    /// Members that were reported as fenced, and when this node noticed it.
    doubtful: BTreeMap<u32, Duration>,
}

impl Claims {
    pub(super) fn add(&mut self, claim: Claim, now: Now) {
        let Claim { node, how, incarnation } = claim;
        let (at, since) = (now.unix, now.elapsed);
        let pending = PendingClaim { how, incarnation, boot: None, at, since, answered: false };
        self.claims.insert(node, pending);
    }

    /// Stores the present boot of the nodes that were reported recently. Within `NOTICE`, no node
    /// can boot, join the domain and be lost again.
    pub(super) fn bind(&mut self, now: Duration, domain: &Domain) {
        for (id, claim) in &mut self.claims {
            if claim.boot.is_none() && now < claim.since + NOTICE {
                claim.boot = domain.nodes().get(id).map(|node| node.boot.clone());
            }
        }
    }

    /// Removes the decided reports and returns their results.
    pub(super) fn settle(
        &mut self,
        now: Duration,
        me: u32,
        domain: &Domain,
    ) -> Vec<(u32, Claimed)> {
        let mut settled = Vec::new();
        self.claims.retain(|&id, claim| {
            let decided = claim.decided(now, me, id, domain);
            settled.extend(decided.map(|claimed| (id, claimed)));
            decided.is_none()
        });
        settled
    }

    /// Returns the reports that have timed out while this node does not act. An old success of
    /// `fence_node` for a member is dropped, because it is no proof for a later loss of that node.
    pub(super) fn give_up(&mut self, now: Duration, seen: Option<&Report>) -> Vec<(u32, Claimed)> {
        let mut late = Vec::new();
        self.claims.retain(|&id, claim| {
            let is_old = claim.how == Proof::External && now >= claim.since + TOKEN_LOSS;
            let is_expired = is_old && is_member(seen, id);
            if !claim.answered && (is_expired || now >= claim.since + MAX_WAIT) {
                claim.answered = true;
                late.push((id, Claimed::Undecided));
            }
            !is_expired
        });
        late
    }

    /// Commands to send to the fence domain. `seen` is the membership as seen by this node.
    pub(super) fn wanted(
        &mut self,
        now: Duration,
        me: u32,
        domain: &Domain,
        seen: Option<&Report>,
    ) -> Vec<Command> {
        let command = |(&node, claim): (&u32, &PendingClaim)| {
            let known = domain.nodes().get(&node)?;
            let (how, at, incarnation) = (claim.how, claim.at, claim.incarnation);
            let due = if known.member {
                known.stopped.is_none()
            } else {
                // The domain would accept the success without a check, so it must first learn that
                // the node has returned.
                let is_back = is_member(seen, node) || domain.present().any(|id| id == node);
                how != Proof::External || !is_back
            };
            due.then_some(Command::Confirm { node, how, at, incarnation })
        };
        let mut wanted: Vec<Command> = self.claims.iter().filter_map(command).collect();
        let doubtful = |node: u32| {
            let node = domain.nodes().get(&node);
            node.is_some_and(|node| node.member && node.stopped.is_some())
        };
        self.doubtful.retain(|node, _| doubtful(*node));
        for node in domain.nodes().keys().filter(|node| doubtful(**node)) {
            self.doubtful.entry(*node).or_insert(now);
        }
        // Only the node that reports the membership refutes a success for another node.
        let reported = seen.filter(|_| domain.duty(me).report);
        let alive = |(&node, since): (&u32, &Duration)| {
            let lives = node == me || is_member(reported, node) && now >= *since + NOTICE;
            let lives = lives && !planted!(FalseSuccessCounts);
            lives.then_some(Command::Alive { node })
        };
        wanted.extend(self.doubtful.iter().filter_map(alive));
        wanted
    }

    /// Times when a decision may be due without any event.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let late = [NOTICE, TOKEN_LOSS, MAX_WAIT];
        let claims = self.claims.values().flat_map(move |it| late.map(|after| it.since + after));
        claims.chain(self.doubtful.values().map(|since| *since + NOTICE))
    }
}

fn is_member(seen: Option<&Report>, id: u32) -> bool {
    seen.is_some_and(|seen| seen.nodes.iter().any(|node| node.id == id && node.member))
}

impl PendingClaim {
    fn decided(&self, now: Duration, me: u32, id: u32, domain: &Domain) -> Option<Claimed> {
        let (Some(node), Some(boot)) = (domain.nodes().get(&id), &self.boot) else {
            // The state of the domain may be about to arrive.
            return (now >= self.since + NOTICE).then_some(Claimed::Undecided);
        };
        if self.incarnation.is_some_and(|it| it > node.incarnation) {
            // This number comes from a state that has been replaced.
            return Some(Claimed::Undecided);
        }
        if *boot != node.boot {
            // The node has rebooted since the report.
            return Some(Claimed::Stopped);
        }
        if !node.member {
            // Another kind of proof may not cover the services: see `domain::evidence`.
            return node.is_stopped().then_some(Claimed::Stopped);
        }
        if self.incarnation.is_some_and(|it| it < node.incarnation) {
            // The node has restarted since the report.
            return Some(Claimed::Stopped);
        }
        let failed = |record: &FenceRecord| {
            (record.victim, record.by, record.at) == (id, me, self.at) && !record.stopped
        };
        let refuted = domain.history().iter().any(failed);
        if self.how != Proof::External || refuted {
            return Some(Claimed::StillMember);
        }
        (now >= self.since + MAX_WAIT).then_some(Claimed::Undecided)
    }
}
