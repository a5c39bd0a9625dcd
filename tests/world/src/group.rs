//! A process group as the cluster daemons provide it: each ring delivers views and messages to its
//! members in one order. This is the only model of the replication: the members run the production
//! code (`group/manager.rs`).
//!
//! Views and commands take time, but flushes and snapshots do not, and no message is transitional.
//! The unit tests of `client::strict` cover those cases.

mod manager;

use std::collections::BTreeMap;
use std::fmt::Debug;

use client::strict::core::Input;
use client::{GroupEvent, GroupMessage, Guarantee, Member, View, Why};
use runtime::replica::rules::encode;
use runtime::replica::{Shared, announce};

pub(crate) use self::manager::Manager;
use crate::ring::Ring;

/// A connection to the group. Its number is unique, because a host can reuse a process id.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Session {
    member: Member,
    number: u32,
}

/// The last ring on which the daemon of a host has announced the members.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Announced {
    /// [`Ring::generation`]. It returns to an earlier value if a partition heals before one side
    /// has noticed it.
    ring: u64,
    /// The sequence number that the members see, which only increases.
    generation: u64,
}

/// Events in the group that the properties depend on.
pub(crate) struct Observed {
    /// Messages that have returned to their sender in the last [`Group::advance`].
    pub(crate) delivered: Vec<(u32, Vec<u8>)>,
    /// A new state was created, and the previous one is lost.
    pub(crate) recreated: bool,
    /// A view was installed since the replicas were last compared.
    has_new_view: bool,
}

pub(crate) struct Group<S: Shared> {
    pub(crate) managers: BTreeMap<u32, Manager<S>>,
    pub(crate) observed: Observed,
    announced: BTreeMap<u32, Announced>,
    /// For each network partition: when the daemons announce a change of the members.
    pending: [Option<u64>; 2],
    /// Last time at which a view waited for a manager that hangs.
    waited_at: Option<u64>,
    generation: u64,
    sessions: u32,
}

impl<S: Shared> Default for Group<S> {
    fn default() -> Self {
        let observed = Observed { delivered: Vec::new(), recreated: false, has_new_view: false };
        Self {
            managers: BTreeMap::new(),
            observed,
            announced: BTreeMap::new(),
            pending: [None, None],
            waited_at: None,
            generation: 0,
            sessions: 0,
        }
    }
}

impl<S: Shared + PartialEq + Debug> Group<S> {
    pub(crate) fn join(&mut self, now: u64, host: u32) {
        self.join_as(now, Member { node: host, pid: announce(self.sessions + 1, S::RULES) });
    }

    pub(crate) fn join_as(&mut self, now: u64, member: Member) {
        self.sessions += 1;
        let session = Session { member, number: self.sessions };
        self.managers.insert(member.node, Manager::new(now, session));
    }

    pub(crate) fn leave(&mut self, host: u32) {
        self.managers.remove(&host);
    }

    /// Separates a manager from the group, because its cluster daemon has crashed. It keeps the
    /// last state.
    pub(crate) fn disconnect(&mut self, host: u32) {
        self.managers.get_mut(&host).into_iter().for_each(Manager::disconnect);
    }

    /// Stops the process of a manager. Its daemon queues the notices for it.
    pub(crate) fn hang(&mut self, host: u32) {
        self.managers.entry(host).and_modify(|manager| manager.hangs = true);
    }

    /// Continues the process. It reads most of its notices only in the next [`Group::advance`].
    pub(crate) fn resume(&mut self, now: u64, host: u32) {
        if let Some(manager) = self.managers.get_mut(&host) {
            manager.resume(now, &mut self.observed);
        }
    }

    pub(crate) fn pid(&self, host: u32) -> Option<u32> {
        self.managers.get(&host).map(|manager| manager.session.member.pid)
    }

    /// Whether other managers continue without the one of this host.
    pub(crate) fn is_left_out(&self, host: u32) -> bool {
        self.managers.get(&host).is_some_and(|manager| {
            self.managers.values().any(|other| other.core.hung().contains(&manager.session.member))
        })
    }

    /// Whether a view waits for a manager that hangs. No command can be sent during that time.
    pub(crate) fn waits(&self) -> bool {
        self.managers.values().any(|it| it.is_connected && it.core.flush_deadline().is_some())
    }

    /// Whether [`Group::waits`] is true, or was at some time after `since`.
    pub(crate) fn has_waited(&self, since: u64) -> bool {
        self.waits() || self.waited_at.is_some_and(|at| at > since)
    }

    /// Sends a command that arrives at the given time, unless the manager has no view.
    pub(crate) fn send(&mut self, host: u32, at: u64, command: &S::Command) {
        if let Some(manager) = self.managers.get_mut(&host) {
            manager.send(at, &encode(command));
        }
    }

    /// Sets the arrival time of all messages of a manager that are in transit.
    pub(crate) fn set_arrival(&mut self, host: u32, at: u64) {
        if let Some(manager) = self.managers.get_mut(&host) {
            manager.outbox.iter_mut().for_each(|message| message.0 = at);
        }
    }

    /// Times of the next events in this group.
    pub(crate) fn event_times(&self) -> impl Iterator<Item = u64> {
        let managers = self.managers.values().flat_map(Manager::event_times);
        managers.chain(self.pending).flatten()
    }

    /// Runs the managers, and delivers views and messages in complete rings. Both are safe
    /// messages, which every member of the ring has to receive. `runs` is false for paused hosts,
    /// and `delay` returns the time until a change of the members is announced.
    pub(crate) fn advance(
        &mut self,
        now: u64,
        rings: &[Ring; 2],
        runs: impl Fn(u32) -> bool,
        mut delay: impl FnMut() -> u64,
    ) {
        if self.waits() {
            self.waited_at = Some(now);
        }
        for (host, manager) in &mut self.managers {
            manager.is_running = manager.is_connected && !manager.hangs && runs(*host);
            manager.wake(now);
            manager.read(now, &mut self.observed);
        }
        // The messages that a manager has read after a hang were delivered long ago.
        self.observed.delivered.clear();
        for (side, ring) in rings.iter().enumerate() {
            if !ring.whole {
                self.pending[side] = None;
                continue;
            }
            let mut has_delivered = false;
            while self.settle(now, side, ring, &mut delay) && self.deliver(now, ring) {
                has_delivered = true;
            }
            if has_delivered {
                self.compare(ring);
            }
        }
        self.managers.values_mut().for_each(|manager| manager.publish(now));
    }

    /// Announces the changes that are due. Returns whether none is left.
    fn settle(
        &mut self,
        now: u64,
        side: usize,
        ring: &Ring,
        mut delay: impl FnMut() -> u64,
    ) -> bool {
        while !self.is_settled(ring) {
            if *self.pending[side].get_or_insert_with(|| now + delay()) > now {
                return false;
            }
            self.pending[side] = None;
            self.announce(ring);
            for manager in self.managers.values_mut() {
                manager.read(now, &mut self.observed);
            }
        }
        self.pending[side] = None;
        true
    }

    fn is_settled(&self, ring: &Ring) -> bool {
        let members = self.members(ring);
        let is_current =
            |it: &Manager<S>| if it.is_joined { it.view == members } else { it.view.is_empty() };
        let mut managers = self.managers.values().filter(|it| it.is_on(ring));
        self.is_announced(ring) && managers.all(is_current)
    }

    fn is_announced(&self, ring: &Ring) -> bool {
        let Some(first) = ring.members.first() else { return true };
        let first = self.announced.get(first).filter(|it| it.ring == ring.generation);
        first.is_some() && ring.members.iter().all(|host| self.announced.get(host) == first)
    }

    fn members(&self, ring: &Ring) -> Vec<Session> {
        let members = self.managers.values().filter(|it| it.is_on(ring) && it.is_joined);
        members.map(|it| it.session).collect()
    }

    /// Queues the notices about a changed ring or group. Like the daemon, it first removes the
    /// members that come from another ring, and then adds them again.
    fn announce(&mut self, ring: &Ring) {
        let Some(&representative) = ring.members.first() else { return };
        let (before, is_new_ring) = (self.announced.clone(), !self.is_announced(ring));
        if is_new_ring {
            self.generation += 1;
            let announced = Announced { ring: ring.generation, generation: self.generation };
            self.announced.extend(ring.members.iter().map(|host| (*host, announced)));
        }
        let generation = self.announced[&representative].generation;
        let members = self.members(ring);
        let view = |sessions: &[Session], joined, left| {
            let (group, members) = ("".into(), sessions.iter().map(|it| it.member).collect());
            let view = View { group, members, joined, left, generation, representative };
            Input::Group(GroupEvent::View(view))
        };
        for (host, manager) in self.managers.iter_mut().filter(|(_, it)| it.is_on(ring)) {
            manager.inbox.push_back(Input::Quorum(ring.acts));
            let known = std::mem::take(&mut manager.view);
            if !manager.is_joined {
                let left = vec![(manager.session.member, Why::Leave)];
                manager.inbox.extend((!known.is_empty()).then(|| view(&members, Vec::new(), left)));
                continue;
            }
            let is_along = |it: &Session| {
                let node = &it.member.node;
                ring.members.contains(node) && before.get(node) == before.get(host)
            };
            let (stayed, gone): (Vec<Session>, Vec<Session>) =
                known.into_iter().partition(|it| members.contains(it) && is_along(it));
            if !gone.is_empty() {
                let why =
                    |it: &Session| if is_along(it) { Why::ProcessDown } else { Why::NodeDown };
                let left = gone.iter().map(|it| (it.member, why(it))).collect();
                manager.inbox.push_back(view(&stayed, Vec::new(), left));
            }
            if stayed != members {
                let why = |it: &Session| if is_along(it) { Why::Join } else { Why::NodeUp };
                let joined = members.iter().filter(|it| !stayed.contains(it));
                let joined = joined.map(|it| (it.member, why(it))).collect();
                manager.inbox.push_back(view(&members, joined, Vec::new()));
            }
            manager.view.clone_from(&members);
            if is_new_ring {
                let members = ring.members.iter().copied().collect();
                let notice = client::Ring { generation, representative, members };
                manager.inbox.push_back(Input::Group(GroupEvent::Ring(notice)));
            }
        }
    }

    /// Delivers the messages that are due. Returns whether there were any.
    fn deliver(&mut self, now: u64, ring: &Ring) -> bool {
        let mut messages: Vec<(u64, GroupMessage)> = Vec::new();
        for manager in self.managers.values_mut().filter(|it| it.is_on(ring) && it.is_joined) {
            let (from, guarantee) = (manager.session.member, Guarantee::Safe);
            let due = manager.outbox.iter().take_while(|(at, _)| *at <= now).count();
            for (at, bytes) in manager.outbox.drain(..due) {
                let payload = bytes.into();
                messages.push((at, GroupMessage { from, guarantee, payload, transitional: false }));
            }
        }
        if messages.is_empty() {
            return false;
        }
        messages.sort_by_key(|(at, _)| *at);
        for manager in self.managers.values_mut().filter(|it| it.is_on(ring) && it.is_joined) {
            let events = messages.iter().map(|(_, message)| GroupEvent::Message(message.clone()));
            manager.inbox.extend(events.map(Input::Group));
            manager.read(now, &mut self.observed);
        }
        true
    }

    /// Checks that all members of a view have the same state. Once for each view is enough, and
    /// saves time.
    fn compare(&mut self, ring: &Ring) {
        if !std::mem::take(&mut self.observed.has_new_view) {
            return;
        }
        let is_current = |it: &&Manager<S>| it.is_on(ring) && it.is_running && it.core.is_open();
        let mut states = self.managers.values().filter(is_current).map(|it| it.replica.shared());
        let Some(first) = states.next() else { return };
        for other in states {
            assert!(first == other, "copies differ:\n{first:?}\n{other:?}");
        }
    }
}
