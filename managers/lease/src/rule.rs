//! Decides which leases this host has. There is no replicated table: each host lists its resources
//! in safe messages, and a host that wants one does the waiting.
//!
//! 1. **Majority.** Only a quorate ring with a majority of the configured votes gives leases.
//! 2. **Renewal.** If a list returns on the ring of its sending, and not as transitional, every
//!    member has received it. Its leases then count from the *sending*.
//! 3. **End.** A lease that has ended is never renewed. Its resource stays listed until the guard
//!    has removed it.
//! 4. **Taking.** A host adds a resource to its list when each other node has left it out, or has
//!    been silent for [`wait`]. If another list with that resource is delivered first, or the ring
//!    changes, it begins again.
//! 5. **Counting.** A host forgets all lists, and counts silence from zero, whenever another one
//!    may have renewed unseen: at its start, after a gap in the majority, and when a member does
//!    not come directly from the same ring.
//! 6. **Former terms.** A removed node and a longer lease still count for their former wait.
//! 7. **Pauses.** If two hosts have a resource, the one that took it on the older ring ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use confdb::cluster::lease::wait;
use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::view::{Peer, View};

/// Interval between two lists.
pub const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// The part of the configuration that decides for whom a host waits, and for how long.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Terms {
    pub nodes: BTreeSet<u32>,
    pub length: Duration,
}

/// The votes of a ring, as the configuration has them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Votes {
    pub is_quorate: bool,
    /// Votes of the members, and of a witness that has voted for this ring.
    pub present: u32,
    /// Votes of absent nodes that were fenced, or that an operator has confirmed to be off.
    pub off: u32,
    /// Votes of all other nodes.
    pub absent: u32,
    /// Votes of all nodes and of the witness.
    pub total: u32,
}

impl Votes {
    fn is_majority(self) -> bool {
        let has_no_rival = self.absent == 0 && self.off > 0;
        self.is_quorate && (self.present > self.total / 2 || has_no_rival || planted!(Lowered))
    }
}

/// The message of a host. A receiver ignores unknown fields.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct List {
    /// Time of the sending, which identifies the message for its sender.
    pub sent: Duration,
    pub length: Duration,
    /// The resources that the sender may have, each with [`Lease::ring`]; 0 without a lease.
    pub resources: BTreeMap<String, u64>,
    /// For how much longer the former terms of the sender count.
    pub overhang: Duration,
    /// For how much longer the sender cannot take a resource.
    pub blocked: Duration,
}

/// The right of this host to one resource.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Lease {
    pub deadline: Duration,
    /// Sequence number of the ring on which it was taken.
    pub ring: u64,
}

/// The state of a resource on this host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holding {
    /// Nothing of it runs yet.
    Wanted,
    /// A guard has it from an earlier process, and has not reported its lease yet.
    Inherited,
    Held(Lease),
    /// Its guard must remove it.
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Standing {
    /// The votes of the ring are not known yet, for example while the witness is asked.
    Undecided,
    Majority,
    Minority,
}

/// The list that is on its way.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Sent {
    at: Duration,
    takes: BTreeSet<String>,
    renews: BTreeSet<String>,
}

/// The leases of one host. Times are those of its own clock.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Rule {
    me: u32,
    terms: Terms,
    /// All terms that still count, as one, and the time at which only the present ones do.
    widest: (Terms, Duration),
    /// The end of the former terms of other hosts.
    foreign_overhang: Duration,
    /// The time until which another host cannot take a resource.
    foreign_block: Duration,
    ring: u64,
    members: BTreeSet<u32>,
    standing: Standing,
    counted_from: Duration,
    /// The nodes whose lists were delivered since.
    heard: BTreeMap<u32, Peer>,
    holdings: BTreeMap<String, Holding>,
    sent: Option<Sent>,
    /// Time of the next list.
    due: Duration,
}

impl Rule {
    /// `terms` are the last [`Rule::terms_to_store`] of this host, or else the present ones.
    #[must_use]
    pub fn new(me: u32, terms: Terms) -> Self {
        Self {
            me,
            widest: (terms.clone(), Duration::ZERO),
            terms,
            foreign_overhang: Duration::ZERO,
            foreign_block: Duration::ZERO,
            ring: 0,
            members: BTreeSet::new(),
            standing: Standing::Undecided,
            counted_from: Duration::ZERO,
            heard: BTreeMap::new(),
            holdings: BTreeMap::new(),
            sent: None,
            due: Duration::ZERO,
        }
    }

    /// Applies a configuration.
    pub fn set_terms(&mut self, now: Duration, terms: Terms) {
        if terms == self.terms {
            return;
        }
        let mut widest = self.terms_to_store(now);
        if !self.terms.nodes.is_subset(&terms.nodes) || self.terms.length > terms.length {
            self.widest.1 = self.widest.1.max(now + wait(self.terms.length));
        }
        widest.nodes.extend(&terms.nodes);
        widest.length = widest.length.max(terms.length);
        (self.widest.0, self.terms) = (widest, terms);
        self.resend();
    }

    /// The terms with which the next process of this host has to start.
    #[must_use]
    pub fn terms_to_store(&self, now: Duration) -> Terms {
        if now < self.widest.1 { &self.widest.0 } else { &self.terms }.clone()
    }

    /// Handles a new ring. `survivors` are its members that come from the last ring of this host.
    pub fn on_ring(
        &mut self,
        now: Duration,
        ring: u64,
        members: BTreeSet<u32>,
        survivors: &BTreeSet<u32>,
    ) {
        let is_first = self.members.is_empty();
        let survivors = if planted!(SameMembers) { &self.members } else { survivors };
        let is_direct = members.is_subset(survivors) || planted!(NoNewCount);
        if if is_first { !planted!(EagerStart) } else { !is_direct } {
            self.count_again(now);
        }
        (self.ring, self.members) = (ring, members);
        if self.standing == Standing::Majority && !planted!(OldVote) {
            self.standing = Standing::Undecided;
        }
        let sent = self.sent.take();
        self.resend();
        self.sent = sent.filter(|it| {
            planted!(LateRenewal) && !it.renews.is_empty()
                || planted!(LateTake) && !it.takes.is_empty()
        });
    }

    /// Handles the votes of the present ring.
    pub fn on_votes(&mut self, now: Duration, votes: Votes) {
        if !votes.is_majority() {
            return self.on_quorum_lost();
        }
        if std::mem::replace(&mut self.standing, Standing::Majority) == Standing::Minority {
            self.count_again(now);
        }
    }

    /// Handles the loss of the majority, or of the cluster daemon.
    pub fn on_quorum_lost(&mut self) {
        self.standing = Standing::Minority;
        self.resend();
    }

    /// Forgets the list that is on its way. It gives no lease, and another one is due.
    pub fn resend(&mut self) {
        (self.sent, self.due) = (None, Duration::ZERO);
    }

    fn count_again(&mut self, now: Duration) {
        self.counted_from = now;
        self.heard.clear();
    }

    /// Handles a delivered list. It `is_safe` unless it was delivered as transitional.
    pub fn on_list(&mut self, now: Duration, from: u32, list: &List, is_safe: bool) {
        if from != self.me {
            return self.on_foreign_list(now, from, list);
        }
        let Some(sent) = self.sent.take_if(|it| it.at == list.sent) else { return };
        let deadline = if planted!(FromReturn) { now } else { sent.at } + list.length;
        if deadline <= now || !is_safe && !planted!(Transitional) {
            return;
        }
        let view = planted!(EarlyTake).then(|| self.view(now));
        for (name, holding) in &mut self.holdings {
            match holding {
                Holding::Held(lease) if sent.renews.contains(name) && is_valid(*lease, now) => {
                    lease.deadline = lease.deadline.max(deadline);
                }
                Holding::Wanted
                    if sent.takes.contains(name) && view.iter().all(|it| it.is_free(name)) =>
                {
                    *holding = Holding::Held(Lease { deadline, ring: self.ring });
                }
                Holding::Wanted | Holding::Inherited | Holding::Held(_) | Holding::Ended => {}
            }
        }
    }

    fn on_foreign_list(&mut self, now: Duration, from: u32, list: &List) {
        if let Some(sent) = self.sent.as_mut().filter(|_| !planted!(NoObjection)) {
            sent.takes.retain(|name| !list.resources.contains_key(name));
        }
        for (name, ring) in &list.resources {
            if let Some(holding @ &mut Holding::Held(own)) = self.holdings.get_mut(name)
                && (*ring, from) > (own.ring, self.me)
            {
                *holding = Holding::Ended;
            }
        }
        let listed = Some(list.resources.keys().cloned().collect());
        self.heard.insert(from, Peer { listed, ..silent_since(now, list.length) });
        // The sender's wait ends early if it hears the missing nodes, so only its next list counts.
        self.foreign_block = self.foreign_block.max(now + list.blocked.min(2 * RENEWAL_INTERVAL));
        if !list.overhang.is_zero() {
            self.foreign_overhang = self.foreign_overhang.max(now.saturating_add(list.overhang));
        }
    }

    /// The state of the resources of this host.
    #[must_use]
    pub const fn holdings(&self) -> &BTreeMap<String, Holding> {
        &self.holdings
    }

    /// Asks for a lease, unless this host has the resource already.
    pub fn want(&mut self, name: &str) {
        self.holdings.entry(name.to_owned()).or_insert(Holding::Wanted);
    }

    /// Lists a resource that a guard of an earlier process may still have.
    pub fn inherit(&mut self, name: &str) {
        if !planted!(Forgotten) {
            self.holdings.insert(name.to_owned(), Holding::Inherited);
        }
    }

    /// Continues the lease of an inherited resource, as its guard reports it.
    pub fn resume(&mut self, name: &str, lease: Option<Lease>) {
        if let Some(holding @ Holding::Inherited) = self.holdings.get_mut(name) {
            *holding = lease.map_or(Holding::Ended, Holding::Held);
            self.due = Duration::ZERO;
        }
    }

    /// Gives up a resource of which nothing runs here.
    pub fn release(&mut self, name: &str) {
        self.holdings.remove(name);
        if let Some(sent) = &mut self.sent {
            sent.takes.remove(name);
            sent.renews.remove(name);
        }
        self.due = Duration::ZERO;
    }

    /// Returns the list to send as a safe message, if one is due.
    pub fn poll(&mut self, now: Duration) -> Option<List> {
        if self.standing != Standing::Majority || self.sent.is_some() {
            return None;
        }
        let view = self.view(now);
        let mut sent = Sent { at: now, takes: BTreeSet::new(), renews: BTreeSet::new() };
        let mut resources = BTreeMap::new();
        for (name, holding) in &mut self.holdings {
            match *holding {
                Holding::Held(lease) if is_valid(lease, now) => {
                    sent.renews.insert(name.clone());
                    resources.insert(name.clone(), lease.ring);
                }
                Holding::Wanted if view.is_free(name) || planted!(EarlyTake) => {
                    sent.takes.insert(name.clone());
                    resources.insert(name.clone(), 0);
                    if planted!(NoTake) {
                        *holding =
                            Holding::Held(Lease { deadline: now + self.terms.length, ring: 1 });
                    }
                }
                Holding::Wanted => {}
                Holding::Held(_) if planted!(EarlyFree) => {}
                Holding::Inherited | Holding::Held(_) | Holding::Ended => {
                    resources.insert(name.clone(), 0);
                }
            }
        }
        if now < self.due && sent.takes.is_empty() {
            return None;
        }
        (self.sent, self.due) = (Some(sent), now + RENEWAL_INTERVAL);
        let overhang = self.widest.1.saturating_sub(now);
        let blocked = view.unknown_until().saturating_sub(now);
        Some(List { sent: now, length: self.terms.length, resources, overhang, blocked })
    }

    /// The time at which a list is due or a lease lapses, if no event arrives before.
    #[must_use]
    pub fn deadline(&self, now: Duration) -> Duration {
        let view = self.view(now);
        let times = view.peers.values().map(|it| it.lapse).chain([view.overhang, self.due]);
        times.filter(|it| *it > now).fold(now + RENEWAL_INTERVAL, Duration::min)
    }

    /// The leases of the cluster as far as this host knows them.
    #[must_use]
    pub fn view(&self, now: Duration) -> View {
        let unheard = silent_since(self.counted_from, self.terms.length);
        let awaited = if planted!(Removed) { &self.members } else { &self.terms.nodes };
        let others = awaited.iter().filter(|node| **node != self.me);
        let mut peers = BTreeMap::from_iter(others.map(|node| (*node, unheard.clone())));
        peers.extend(self.heard.clone());
        let lease = |(name, holding): (&String, &Holding)| match holding {
            Holding::Held(lease) => Some((name.clone(), lease.deadline)),
            Holding::Wanted | Holding::Inherited | Holding::Ended => None,
        };
        View {
            at: now,
            has_majority: self.standing == Standing::Majority,
            peers,
            overhang: self.widest.1.max(self.foreign_overhang),
            foreign_block: self.foreign_block,
            own: self.holdings.iter().filter_map(lease).collect(),
        }
    }
}

fn is_valid(lease: Lease, now: Duration) -> bool {
    now < lease.deadline || planted!(Revived)
}

/// A node that may have renewed leases of this length until `last`.
fn silent_since(last: Duration, length: Duration) -> Peer {
    let wait = if planted!(NoMargin) { length } else { wait(length) };
    let (deadline, lapse) = (last.saturating_add(length), last.saturating_add(wait));
    Peer { listed: None, heard: last, deadline, lapse }
}

#[cfg(test)]
mod search;
#[cfg(test)]
mod tests;
