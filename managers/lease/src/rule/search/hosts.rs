//! The rules of the hosts in the search. Each distinct state gets a number, and its clock is set
//! back after every tick, so that there are finitely many.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Group;
use crate::rule::{Holding, Lease, List, Rule, Standing, Terms, Votes};
use crate::view::{Peer, View};

const TICK: Duration = Duration::from_secs(3);

/// Three ticks, for which the wait is 11.9 s: the other hosts take over at the fourth.
const LENGTH: Duration = Duration::from_secs(9);

/// Ticks from a renewal to the end of the resource.
pub(super) const RESOURCE_TICKS: u8 = 4;

/// The time of every rule.
const NOW: Duration = Duration::from_secs(300);

const NAME: &str = "a";

/// The number of a state of a rule.
pub(super) type Id = usize;

/// Whether a list has the resource. It names no ring, so the rule for pauses hides no overlap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Listed(bool);

/// A notice of the cluster daemon.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Event {
    Ring { members: Group, survivors: Group },
    Votes { members: Group, has_vote: bool },
    List { from: usize, listed: Listed, is_safe: bool },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Input {
    Read(Event),
    Tick,
    /// The timer for the next list expires. `is_held` is whether the resource has its file.
    Send {
        wants: bool,
        is_held: bool,
    },
    Release,
    Restart {
        members: Group,
        is_held: bool,
    },
    /// A guard connects, whose resource ends in this many ticks.
    Resume(u8),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Output {
    pub(super) rule: Id,
    /// Ticks until the resource ends, if the guard obeys the lease.
    pub(super) granted: u8,
    pub(super) sent: Option<Listed>,
}

pub(super) struct Hosts {
    size: u32,
    rules: Vec<Rule>,
    ids: BTreeMap<Rule, Id>,
    outputs: Vec<BTreeMap<Input, Output>>,
}

impl Hosts {
    pub(super) fn new(size: usize) -> Self {
        Self { size: node(size), rules: Vec::new(), ids: BTreeMap::new(), outputs: Vec::new() }
    }

    pub(super) fn create(&mut self, host: usize) -> Id {
        self.id(Rule::new(node(host), Terms { nodes: (0..self.size).collect(), length: LENGTH }))
    }

    fn id(&mut self, rule: Rule) -> Id {
        *self.ids.entry(rule).or_insert_with_key(|rule| {
            self.rules.push(rule.clone());
            self.outputs.push(BTreeMap::new());
            self.rules.len() - 1
        })
    }

    pub(super) fn apply(&mut self, id: Id, input: Input) -> Output {
        if let Some(known) = self.outputs[id].get(&input) {
            return *known;
        }
        let mut rule = self.rules[id].clone();
        let sent = self.step(&mut rule, input);
        normalize(&mut rule);
        let rest = rule.view(NOW).own.get(NAME).map_or(Duration::ZERO, |it| it.saturating_sub(NOW));
        let ticks = u8::try_from(rest.as_secs() / TICK.as_secs()).unwrap();
        let output = Output { rule: self.id(rule), granted: ticks + u8::from(ticks > 0), sent };
        self.outputs[id].insert(input, output);
        output
    }

    fn step(&self, rule: &mut Rule, input: Input) -> Option<Listed> {
        match input {
            Input::Read(event) => self.read(rule, event),
            Input::Tick => age(rule),
            Input::Send { wants, is_held } => {
                let is_wanted = rule.holdings.get(NAME) == Some(&Holding::Wanted);
                if !is_held && (!wants || !is_wanted) {
                    rule.release(NAME);
                }
                if wants && !is_held {
                    rule.want(NAME);
                }
                return Some(Listed(rule.poll(NOW)?.resources.contains_key(NAME)));
            }
            Input::Release => rule.release(NAME),
            Input::Restart { members, is_held } => {
                *rule = Rule::new(rule.me, rule.terms.clone());
                is_held.then(|| rule.inherit(NAME));
                rule.on_ring(NOW, 1, nodes(members), &BTreeSet::new());
            }
            Input::Resume(ticks) => {
                let lease = |ticks: u8| Lease { deadline: NOW + TICK * ticks.into(), ring: 1 };
                rule.resume(NAME, ticks.checked_sub(1).map(lease));
            }
        }
        None
    }

    fn read(&self, rule: &mut Rule, event: Event) {
        match event {
            Event::Ring { members, survivors } => {
                rule.on_ring(NOW, 1, nodes(members), &nodes(survivors));
                if 2 * members.count_ones() > self.size {
                    self.read(rule, Event::Votes { members, has_vote: false });
                }
            }
            Event::Votes { members, has_vote } => {
                let (here, total) = (members.count_ones(), self.size | 1);
                let (present, absent) = (here + u32::from(has_vote), self.size - here);
                rule.on_votes(NOW, Votes { is_quorate: true, present, off: 0, absent, total });
            }
            Event::List { from, listed, is_safe } => {
                // With one message in flight, an own one is the one that the rule may wait for.
                let sent = rule.sent.as_ref().map_or(NOW, |it| it.at);
                let resources = BTreeMap::from_iter(listed.0.then(|| (NAME.to_owned(), 0)));
                let (overhang, blocked) = (Duration::ZERO, Duration::ZERO);
                let list = List { sent, length: LENGTH, resources, overhang, blocked };
                rule.on_list(NOW, node(from), &list, is_safe);
            }
        }
    }
}

/// Moves all times one tick into the past, but no further than makes a difference.
fn age(rule: &mut Rule) {
    let older = |time: &mut Duration| *time = time.saturating_sub(TICK).max(NOW);
    rule.sent.iter_mut().for_each(|it| it.at -= TICK);
    rule.heard.values_mut().for_each(|it| older(&mut it.lapse));
    if let Some(Holding::Held(lease)) = rule.holdings.get_mut(NAME) {
        older(&mut lease.deadline);
    }
}

/// Gives all states one form that behave alike in this world.
fn normalize(rule: &mut Rule) {
    // The search decides when a list is due, and sends none while one is in flight.
    (rule.due, rule.foreign_block) = (Duration::ZERO, Duration::ZERO);
    rule.sent.take_if(|it| it.at + LENGTH <= NOW || it.takes.is_empty() && it.renews.is_empty());
    // Of another node, only the time of its lapse counts. The next majority begins a new count.
    let view = View { has_majority: true, ..rule.view(NOW) };
    let peer = |node: &u32| {
        let lapse = view.lapse(*node, NAME).filter(|_| rule.standing != Standing::Minority);
        (*node, Peer { lapse: lapse.unwrap_or(NOW).max(NOW), ..Peer::default() })
    };
    (rule.heard, rule.counted_from) = (view.peers.keys().map(peer).collect(), Duration::ZERO);
}

fn node(host: usize) -> u32 {
    u32::try_from(host).unwrap()
}

fn nodes(group: Group) -> BTreeSet<u32> {
    (0..8).filter(|n| group >> n & 1 == 1).collect()
}
