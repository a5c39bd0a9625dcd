//! Searches the real rule for a moment at which two hosts have the same resource.
//!
//! Two hosts and a witness are searched exhaustively. Three hosts, and four with a witness, take
//! seeded random walks. The world is the worst that the ring and the witness allow:
//!
//! - Any host may want the one resource or give it up at any time, which covers every state of
//!   `rgmanager`. A host that is down or cut off takes no step. No clock stops.
//! - Any number of steps fits between two ticks. A lease lasts three ticks, and its resource ends
//!   a fourth one later. `tests` checks the margin for drift.
//! - Any hosts may form a ring at any time, and some may never install it. The others may stay on
//!   their broken ring forever. Every ring may be quorate, by lowered votes.
//! - A message is safe only while all members are on its ring. It may wait for any later ring.
//! - The witness votes for a side with a current host, and makes only that side current.
//! - A host has one message in flight. Its `fenced` may restart, and may stop reading for any time.
//!
//! The guard's work in the kernel, and changes of the configuration, are left out.

mod hosts;

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use runtime::planted::plant;

use self::hosts::{Event, Hosts, Id, Input, Listed, RESOURCE_TICKS};

/// A set of hosts, one bit for each.
type Group = u8;

const MAX_HOSTS: usize = 4;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Host {
    /// Members of the ring of its daemon, and those that are still on that ring.
    members: Group,
    left: Group,
    /// Whether the witness has voted for that ring.
    has_vote: bool,
    /// The message that its daemon has not delivered.
    queued: Option<Listed>,
    /// The events that `fenced` has not read.
    inbox: Vec<Event>,
    rule: Id,
    /// Ticks until the resource has ended here.
    ends: u8,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct State {
    hosts: [Host; MAX_HOSTS],
    /// The record of the witness.
    current: Group,
}

impl State {
    fn owners(&self) -> Group {
        (0..).zip(&self.hosts).filter(|(_, it)| it.ends > 0).map(|(n, _)| 1 << n).sum()
    }
}

struct World {
    size: usize,
    /// Number of events by which a `fenced` may be behind.
    backlog: usize,
    hosts: Hosts,
}

impl World {
    fn new(size: usize, backlog: usize) -> Self {
        Self { size, backlog, hosts: Hosts::new(size) }
    }

    const fn all(&self) -> Group {
        (1 << self.size) - 1
    }

    fn of(&self, group: Group) -> impl Iterator<Item = usize> + use<> {
        (0..self.size).filter(move |n| group >> n & 1 == 1)
    }

    fn start(&mut self) -> State {
        let mut state = State { hosts: Default::default(), current: self.all() };
        for n in 0..self.size {
            let (host, rule) = (&mut state.hosts[n], self.hosts.create(n));
            *host = Host { members: 1 << n, left: 1 << n, rule, ..Host::default() };
            self.restart(host);
        }
        state
    }

    /// Passes an input to the rule of a host. Its guard gets a new deadline at once.
    fn apply(&mut self, host: &mut Host, input: Input) -> Option<Listed> {
        let output = self.hosts.apply(host.rule, input);
        host.rule = output.rule;
        host.ends = host.ends.max(output.granted);
        output.sent
    }

    fn restart(&mut self, host: &mut Host) {
        host.inbox.clear();
        self.apply(host, Input::Restart { members: host.members, is_held: host.ends > 0 });
        let votes = Event::Votes { members: host.members, has_vote: host.has_vote };
        if host.has_vote || self.is_majority(host.members) {
            self.apply(host, Input::Read(votes));
        }
    }

    fn is_majority(&self, group: Group) -> bool {
        2 * self.of(group).count() > self.size
    }

    /// Each `fenced` reads its event at once, unless it is behind. One may also fall behind.
    fn tell(&mut self, state: &State, events: &[(usize, Event)], next: &mut Vec<State>) {
        let is_behind = |n: usize| !state.hosts[n].inbox.is_empty();
        if events.iter().any(|(n, _)| is_behind(*n) && state.hosts[*n].inbox.len() >= self.backlog)
        {
            return;
        }
        let behind = (0..self.size).filter(|n| is_behind(*n)).count();
        let may_lag = self.backlog > 0 && behind < self.size - 1;
        let slow = events.iter().map(|(n, _)| *n).filter(|n| may_lag && !is_behind(*n));
        for slow in [None].into_iter().chain(slow.map(Some)) {
            let mut new = state.clone();
            for (n, event) in events {
                if is_behind(*n) || slow == Some(*n) {
                    new.hosts[*n].inbox.push(*event);
                } else {
                    self.apply(&mut new.hosts[*n], Input::Read(*event));
                }
            }
            next.push(new);
        }
    }

    fn tick(&mut self, state: &State, next: &mut Vec<State>) {
        let mut new = state.clone();
        for host in &mut new.hosts[..self.size] {
            host.ends = host.ends.saturating_sub(1);
            self.apply(host, Input::Tick);
        }
        next.push(new);
    }

    /// The hosts `part` install a ring with these members.
    fn form(&mut self, state: &State, members: Group, part: Group, next: &mut Vec<State>) {
        let (mut new, mut events) = (state.clone(), Vec::new());
        for (n, host) in new.hosts[..self.size].iter_mut().enumerate() {
            if part >> n & 1 == 0 {
                host.left &= !part;
                continue;
            }
            events.push((n, Event::Ring { members, survivors: host.left & members }));
            (host.members, host.left, host.has_vote) = (members, part, false);
        }
        self.tell(&new, &events, next);
    }

    fn witness(&mut self, state: &State, n: usize, next: &mut Vec<State>) {
        let Host { members, left, has_vote, .. } = state.hosts[n];
        let is_half = 2 * self.of(left).count() >= self.size;
        if self.size % 2 == 1 || state.current >> n & 1 == 0 || left != members || !is_half {
            return;
        }
        let mut new = State { current: left, ..state.clone() };
        self.of(left).for_each(|m| new.hosts[m].has_vote = true);
        let vote = Event::Votes { members, has_vote: true };
        let events = Vec::from_iter(self.of(left).filter(|_| !has_vote).map(|m| (m, vote)));
        self.tell(&new, &events, next);
    }

    fn deliver(&mut self, state: &State, from: usize, next: &mut Vec<State>) {
        let mut new = state.clone();
        let Some(listed) = new.hosts[from].queued.take() else { return };
        let Host { members, left, .. } = state.hosts[from];
        let message = Event::List { from, listed, is_safe: left == members };
        self.tell(&new, &Vec::from_iter(self.of(left).map(|m| (m, message))), next);
    }

    fn fenced(&mut self, state: &State, n: usize, next: &mut Vec<State>) {
        let host = &state.hosts[n];
        if !host.inbox.is_empty() {
            let mut new = state.clone();
            let event = new.hosts[n].inbox.remove(0);
            self.apply(&mut new.hosts[n], Input::Read(event));
            next.push(new);
        }
        let is_own = |it: &Event| matches!(it, Event::List { from, .. } if *from == n);
        if host.queued.is_some() || host.inbox.iter().any(is_own) {
            return;
        }
        for wants in [true, false] {
            let mut new = state.clone();
            let send = Input::Send { wants, is_held: host.ends > 0 };
            new.hosts[n].queued = self.apply(&mut new.hosts[n], send);
            next.extend(new.hosts[n].queued.is_some().then_some(new));
        }
    }

    /// The service stops, `fenced` restarts, a guard connects, or lowered votes give a quorum.
    fn upset(&mut self, state: &State, n: usize, next: &mut Vec<State>) {
        let host = &state.hosts[n];
        let [mut stopped, mut restarted, mut resumed] = [(); 3].map(|()| state.clone());
        stopped.hosts[n].ends = 0;
        self.apply(&mut stopped.hosts[n], Input::Release);
        self.restart(&mut restarted.hosts[n]);
        self.apply(&mut resumed.hosts[n], Input::Resume(host.ends.min(RESOURCE_TICKS)));
        next.extend([stopped, restarted, resumed]);
        let votes = Event::Votes { members: host.members, has_vote: host.has_vote };
        self.tell(state, &[(n, votes)], next);
    }

    /// All pairs of a ring and the hosts that install it.
    fn rings(&self) -> Vec<(Group, Group)> {
        let all = self.all();
        let parts = |ring| (1..=all).filter(move |it| it & ring == *it).map(move |it| (ring, it));
        (1..=all).flat_map(parts).collect()
    }

    /// Returns the number of states, or `None` at the first one with two owners.
    fn search(&mut self) -> Option<usize> {
        let (start, rings) = (self.start(), self.rings());
        let (mut seen, mut open) = (BTreeSet::new(), VecDeque::from([start]));
        let mut next = Vec::new();
        while let Some(state) = open.pop_front() {
            self.tick(&state, &mut next);
            for n in 0..self.size {
                for step in [Self::fenced, Self::deliver, Self::witness, Self::upset] {
                    step(self, &state, n, &mut next);
                }
            }
            rings.iter().for_each(|(ring, part)| self.form(&state, *ring, *part, &mut next));
            for new in next.drain(..) {
                if new.owners().count_ones() > 1 {
                    return None;
                }
                if new != state
                    && seen.insert(BuildHasherDefault::<DefaultHasher>::new().hash_one(&new))
                {
                    open.push_back(new);
                }
            }
        }
        Some(seen.len())
    }

    /// Returns how often the owner has changed, or `None` as soon as there are two.
    fn walk(&mut self, seed: u64, length: usize) -> Option<usize> {
        let (mut state, rings) = (self.start(), self.rings());
        let (mut random, mut weights) = (fastrand::Rng::with_seed(seed), Vec::new());
        let (mut last, mut moves, mut next) = (0, 0, Vec::new());
        for step in 0..length {
            if step % 200 == 0 {
                // Calm and rough periods, each with its own mix of steps.
                let kinds = [30, 15, 3, 2, 6, 4, 1].into_iter().enumerate();
                let draws = kinds.map(|(kind, it)| (kind, it * [1, 10, 30][random.usize(..3)]));
                weights = draws.flat_map(|(kind, it)| std::iter::repeat_n(kind, it)).collect();
            }
            let (kind, n) = (weights[random.usize(..weights.len())], random.usize(..self.size));
            let (ring, part) = rings[random.usize(..rings.len())];
            match kind {
                0..4 => [Self::fenced, Self::deliver, Self::witness, Self::upset][kind](
                    self, &state, n, &mut next,
                ),
                4 => self.tick(&state, &mut next),
                _ => self.form(&state, ring, if kind == 5 { ring } else { part }, &mut next),
            }
            let is_prompt = kind != 0 && kind != 3 && random.u8(..10) > 0;
            next.truncate(if is_prompt { 1 } else { usize::MAX });
            state = random.choice(next.drain(..)).unwrap_or(state);
            match state.owners() {
                0 => {}
                owners if owners.count_ones() > 1 => return None,
                owner => moves += usize::from(std::mem::replace(&mut last, owner) != owner),
            }
        }
        Some(moves)
    }
}

/// Each one leaves out a part of a rule.
const BUGS: [&str; 17] = [
    "Lowered",
    "OldVote",
    "FromReturn",
    "Transitional",
    "LateRenewal",
    "Revived",
    "EarlyFree",
    "Forgotten",
    "LateTake",
    "NoObjection",
    "EarlyTake",
    "NoNewCount",
    "SameMembers",
    "EagerStart",
    "NoTake",
    "NoMargin",
    "Removed",
];

#[test]
fn two_hosts_and_a_witness_never_have_two_owners() {
    let states = World::new(2, 0).search().expect("one owner");
    assert!(states > 10_000, "{states} states");
}

#[test]
fn three_hosts_and_four_with_a_witness_never_have_two_owners() {
    for (size, seed) in kit::seeds(0..1).flat_map(|seed| [(3, seed), (4, seed)]) {
        let moves = World::new(size, 4).walk(seed, 200_000);
        assert!(moves.is_some_and(|it| it > 20), "{size} hosts, seed {seed}: {moves:?} new owners");
    }
}

mod long {
    use super::{BUGS, World, plant};

    #[test]
    #[ignore = "slow"]
    fn the_search_finds_every_planted_bug() {
        let is_missed = |bug: &&'static str| {
            plant(Some(bug));
            println!("searching with {bug}");
            World::new(2, 1).search().is_some()
        };
        assert_eq!(Vec::from_iter(BUGS.into_iter().filter(is_missed)), [""; 0]);
    }

    #[test]
    #[ignore = "slow"]
    fn a_slow_fenced_gives_no_second_owner() {
        let states = World::new(2, 1).search().expect("one owner");
        println!("FIGURE {states} states");
    }
}
