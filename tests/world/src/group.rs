//! A process group of managers in strict mode: its members see the same views and commands in the
//! same order, and joining members receive the state first.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;

use common::replica::{Shared, Standing, announce, common_rules};
use serde_json::Value;

use crate::ring::Ring;

/// Fields that managers with the old rules do not support, and drop.
const NEW_FIELDS: [&str; 12] = [
    "rules",
    "daemons",
    "weighed",
    "outside",
    "ended",
    "blamed",
    "fencer",
    "former_fencer",
    "restart_grace",
    "standby",
    "maintenance",
    "clones",
];

/// Fields that managers of release 0.4 drop as well.
const FIELDS_AFTER_0_4: [&str; 2] = ["evidence", "health"];

/// Identifies the last view that used a state. The default value means "no state".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Age {
    since: u64,
    /// Lowest member of the view.
    first: u32,
}

/// A manager as a member of its group.
pub(crate) struct Manager<S: Shared> {
    pid: u32,
    /// State of the group. Managers with the same rules share one copy. If the rules are mixed,
    /// each manager has its own copy, and all copies are compared after each command.
    pub(crate) copy: Rc<S>,
    pub(crate) standing: Standing,
    age: Age,
    view: BTreeMap<u32, u32>,
    /// Commands in transit, with their arrival times.
    in_transit: Vec<(u64, S::Command)>,
    /// The manager has not processed the current state yet.
    pub(crate) changed: bool,
    /// A view was installed since the manager last checked.
    pub(crate) viewed: bool,
    /// The cluster daemon of the manager runs.
    connected: bool,
    /// The manager hangs, and the views continue without it. It keeps its last state.
    is_left_out: bool,
    /// A view was installed without it, so it will discard that state.
    has_missed_view: bool,
}

pub(crate) struct Group<S: Shared> {
    pub(crate) managers: BTreeMap<u32, Manager<S>>,
    /// For each network partition: the time of the next view, and its members.
    pending: [Option<(u64, BTreeMap<u32, u32>)>; 2],
    /// Commands that all members of a ring have received since the last check.
    pub(crate) delivered: Vec<(u32, S::Command)>,
    /// A new state was created, and the previous one is lost.
    pub(crate) recreated: bool,
    /// Managers with the old rules have joined or left, and some fields of the state were dropped.
    pub(crate) dropped: bool,
    /// Version of the rules in the last view.
    rules: u32,
    pids: u32,
}

impl<S: Shared> Default for Group<S> {
    fn default() -> Self {
        Self {
            managers: BTreeMap::new(),
            pending: [None, None],
            delivered: Vec::new(),
            recreated: false,
            dropped: false,
            rules: S::RULES,
            pids: 0,
        }
    }
}

impl<S: Shared + PartialEq + Debug> Group<S>
where
    S::Command: Clone + Debug,
{
    pub(crate) fn join(&mut self, host: u32, old: bool) {
        self.join_with(host, if old { 0 } else { S::RULES });
    }

    pub(crate) fn join_with(&mut self, host: u32, rules: u32) {
        self.pids += 1;
        let pid = announce(self.pids, rules);
        let (copy, view, in_transit) = (Rc::default(), BTreeMap::new(), Vec::new());
        let standing = Standing::Outside;
        let manager = Manager {
            pid,
            copy,
            standing,
            age: Age::default(),
            view,
            in_transit,
            changed: true,
            viewed: true,
            connected: true,
            is_left_out: false,
            has_missed_view: false,
        };
        self.managers.insert(host, manager);
    }

    pub(crate) fn leave(&mut self, host: u32) {
        self.managers.remove(&host);
    }

    /// Separates a manager from the group, because its cluster daemon has crashed. It keeps the
    /// last state.
    pub(crate) fn disconnect(&mut self, host: u32) {
        if let Some(manager) = self.managers.get_mut(&host) {
            (manager.connected, manager.standing) = (false, Standing::Lost);
            manager.in_transit.clear();
        }
    }

    pub(crate) fn pid(&self, host: u32) -> Option<u32> {
        self.managers.get(&host).map(|manager| manager.pid)
    }

    pub(crate) fn is_left_out(&self, host: u32) -> bool {
        self.managers.get(&host).is_some_and(|manager| manager.is_left_out)
    }

    pub(crate) fn leave_out(&mut self, host: u32) {
        self.managers.entry(host).and_modify(|manager| manager.is_left_out = true);
    }

    /// A manager that was left out notices that. Its commands until now are dropped.
    pub(crate) fn rejoin(&mut self, host: u32) {
        if let Some(manager) = self.managers.get_mut(&host).filter(|it| it.is_left_out) {
            if manager.standing == Standing::Acting {
                manager.standing = Standing::Outside;
            }
            (manager.is_left_out, manager.changed) = (false, true);
            manager.in_transit.clear();
            if std::mem::take(&mut manager.has_missed_view) && S::HAS_HEARTBEAT {
                (manager.copy, manager.age) = (Rc::default(), Age::default());
            }
        }
    }

    pub(crate) fn send(&mut self, host: u32, at: u64, command: S::Command) {
        if let Some(manager) = self.managers.get_mut(&host) {
            // Commands of one member keep their order.
            let last = manager.in_transit.last().map_or(0, |(at, _)| *at);
            manager.in_transit.push((at.max(last), command));
        }
    }

    /// Times of the next events in this group.
    pub(crate) fn event_times(&self) -> impl Iterator<Item = u64> {
        let arrivals = self
            .managers
            .values()
            .flat_map(|manager| manager.in_transit.first())
            .map(|(at, _)| *at);
        arrivals.chain(self.pending.iter().flatten().map(|(at, _)| *at))
    }

    /// Installs views and delivers commands in complete rings. Both are safe messages, which every
    /// member of the ring has to receive.
    pub(crate) fn advance(&mut self, now: u64, rings: &[Ring], mut pause: impl FnMut() -> u64) {
        for (index, ring) in rings.iter().enumerate().filter(|(_, ring)| ring.whole) {
            let is_there = |(id, manager): &(&u32, &Manager<S>)| {
                manager.connected && !manager.is_left_out && ring.members.contains(id)
            };
            let there = self.managers.iter().filter(is_there);
            let there: BTreeMap<u32, u32> = there.map(|(id, manager)| (*id, manager.pid)).collect();
            // A manager that hangs with the newest state is not left out.
            let newest = there.keys().map(|id| self.managers[id].age).max();
            let blocks = |it: &Manager<S>| it.is_left_out && Some(it.age) > newest;
            if ring.members.iter().filter_map(|id| self.managers.get(id)).any(blocks) {
                continue;
            }
            let wanted = if ring.acts { Standing::Acting } else { Standing::Lost };
            let settled = |id: &u32| {
                let manager = &self.managers[id];
                manager.standing == wanted && (manager.view == there || !ring.acts)
            };
            if there.keys().all(settled) {
                self.pending[index] = None;
                self.deliver(now, &there);
                continue;
            }
            let pending = self.pending[index].take().filter(|(_, next)| *next == there);
            match pending {
                Some((at, next)) if at <= now => {
                    self.install(now, &next, ring.acts);
                    for (_, it) in self.managers.iter_mut().filter(|it| ring.members.contains(it.0))
                    {
                        it.has_missed_view |= it.is_left_out && ring.acts && !next.is_empty();
                    }
                }
                Some(pending) => self.pending[index] = Some(pending),
                None => self.pending[index] = Some((now + pause(), there)),
            }
        }
    }

    fn install(&mut self, now: u64, members: &BTreeMap<u32, u32>, acts: bool) {
        let age = |id: &u32| self.managers[id].age;
        let highest = members.keys().map(age).max().unwrap_or_default();
        let source = members.keys().copied().find(|id| age(id) == highest);
        let first = members.keys().next().copied().unwrap_or_default();
        self.recreated |= acts && highest == Age::default();
        if acts {
            // Late messages of the previous view are delivered to the members that have its state.
            let has_state = |id: &u32| highest != Age::default() && age(id) == highest;
            let holders = members.iter().filter(|(id, _)| has_state(id));
            let holders = holders.map(|(id, pid)| (*id, *pid)).collect();
            self.deliver(now, &holders);
        }
        for id in members.keys() {
            let manager = self.managers.get_mut(id).expect("it is a member");
            (manager.changed, manager.viewed, manager.view) = (true, true, members.clone());
            manager.in_transit.clear();
            manager.standing = if acts { Standing::Acting } else { Standing::Lost };
        }
        if let Some(source) = source.filter(|_| acts) {
            self.share(members, source, highest);
            for id in members.keys() {
                self.managers.get_mut(id).expect("it is a member").age = Age { since: now, first };
            }
        }
    }

    /// Copies the state of one member to the joining ones.
    fn share(&mut self, members: &BTreeMap<u32, u32>, source: u32, highest: Age) {
        let rules = common_rules(members.values().copied());
        let before = std::mem::replace(&mut self.rules, rules);
        self.dropped |= rules.min(before) == 0;
        let view = || members.iter().map(|(id, pid)| (*id, *pid));
        let mut state = (*self.managers[&source].copy).clone();
        state.on_rules(rules);
        state.on_view(view());
        let state = Rc::new(state);
        let mixed = rules < S::RULES;
        // A sender with older rules lacks the new fields.
        let given = match common_rules([self.managers[&source].pid]) {
            0 => without(&*state, &[&NEW_FIELDS[..], &FIELDS_AFTER_0_4].concat()),
            rules if rules < S::RULES => without(&*state, &FIELDS_AFTER_0_4),
            _ => (*state).clone(),
        };
        for id in members.keys().filter(|id| **id != source) {
            let manager = self.managers.get_mut(id).expect("it is a member");
            manager.copy = if !mixed {
                Rc::clone(&state)
            } else if highest != Age::default() && manager.age == highest {
                let mut copy = (*manager.copy).clone();
                copy.on_rules(rules);
                copy.on_view(view());
                Rc::new(copy)
            } else {
                let mut copy = given.clone();
                copy.on_rules(rules);
                Rc::new(copy)
            };
        }
        self.managers.get_mut(&source).expect("it is a member").copy = state;
        self.compare(members);
    }

    fn deliver(&mut self, now: u64, members: &BTreeMap<u32, u32>) {
        let mut commands: Vec<(u64, u32, S::Command)> = Vec::new();
        for id in members.keys() {
            let manager = self.managers.get_mut(id).expect("it is a member");
            let due = manager.in_transit.iter().take_while(|(at, _)| *at <= now).count();
            commands
                .extend(manager.in_transit.drain(..due).map(|(at, command)| (at, *id, command)));
        }
        if commands.is_empty() {
            return;
        }
        commands.sort_by_key(|(at, id, _)| (*at, *id));
        for mut sharers in self.sharers(members) {
            let one = sharers.pop().expect("each copy has a holder");
            let mut copy =
                std::mem::take(&mut self.managers.get_mut(&one).expect("it exists").copy);
            for id in &sharers {
                self.managers.get_mut(id).expect("it exists").copy = Rc::default();
            }
            let state = Rc::make_mut(&mut copy);
            for (_, from, command) in &commands {
                state.on_command(*from, command.clone());
            }
            for id in sharers.into_iter().chain([one]) {
                let manager = self.managers.get_mut(&id).expect("it exists");
                (manager.copy, manager.changed) = (Rc::clone(&copy), true);
            }
        }
        self.delivered.extend(commands.into_iter().map(|(_, from, command)| (from, command)));
        self.compare(members);
    }

    /// Groups the members of a view by the copy that they share.
    fn sharers(&self, members: &BTreeMap<u32, u32>) -> Vec<Vec<u32>> {
        let mut groups: Vec<Vec<u32>> = Vec::new();
        for id in members.keys() {
            let same = |group: &&mut Vec<u32>| {
                Rc::ptr_eq(&self.managers[&group[0]].copy, &self.managers[id].copy)
            };
            match groups.iter_mut().find(same) {
                Some(group) => group.push(*id),
                None => groups.push(vec![*id]),
            }
        }
        groups
    }

    /// Checks that all members of a view have the same state, as far as their common rules define
    /// it.
    fn compare(&self, members: &BTreeMap<u32, u32>) {
        let mut copies = members.keys().map(|id| &self.managers[id].copy);
        let Some(first) = copies.next() else { return };
        for other in copies {
            let same = Rc::ptr_eq(first, other) || first == other;
            assert!(same, "copies differ:\n{first:?}\n{other:?}");
        }
    }
}

/// Returns a state as a manager with older rules sends it: without these fields.
fn without<S: Shared>(state: &S, unknown: &[&str]) -> S {
    fn strip(value: &mut Value, unknown: &[&str]) {
        match value {
            Value::Object(fields) => {
                fields.retain(|name, _| !unknown.contains(&name.as_str()));
                fields.values_mut().for_each(|it| strip(it, unknown));
            }
            Value::Array(values) => values.iter_mut().for_each(|it| strip(it, unknown)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let mut value = serde_json::to_value(state).expect("a state is always JSON");
    strip(&mut value, unknown);
    serde_json::from_value(value).expect("each field has a default")
}
