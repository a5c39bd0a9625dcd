//! Exhaustive search (model checking) of the [`Table`], the decisions of the agent and the merge
//! that ship. It tries every order of pushes, steps of the nodes, and faults: stops, partitions,
//! wiped states, and a host that is restored from a copy. Every partition is quorate, as with two
//! nodes, a quorum disk, or daemons that do not run. [`host`] stands for the store.

mod host;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::rc::Rc;

use runtime::planted;
use runtime::replica::Shared;

use self::host::{FILES, Host, Write};
use super::*;
use crate::notes::Note;
use crate::table::{Command, Message, Refusal, Table};

const GROUP: &str = "g";

/// The bounds of a search: numbers of nodes, pushes and faults.
type Bounds = (u32, u8, u8);

/// No search needs a higher version, unless the merges never end.
const MAX_NUMBER: u64 = 12;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Violation {
    /// A node has replaced a file by an older one.
    Rollback,
    /// A node has replaced a file by one whose author has not seen it.
    Dropped,
    /// All nodes are together and idle, with different or uninstalled versions.
    Stuck,
    /// A node has a file that the version has replaced or removed, and may push it.
    Outdated,
    /// A node reports a conflict between a change and its successor.
    FalseConflict,
    Livelock,
}

#[derive(Clone, Copy, Debug)]
enum Move {
    Push(u32, Write),
    Report(u32),
    Refuse(u32),
    /// With the hash of the source of an update.
    Work(u32, u64),
    /// The node starts, or leaves its partition, without the others.
    Isolate(u32),
    /// The partitions of two nodes unite, with the state of the first.
    Unite(u32, u32),
    /// The first node starts in the partition of the second.
    Start(u32, u32),
    Stop(u32),
    StopAll,
    Wipe(u32),
    /// The nodes are alike, so only the first one is copied.
    Copy,
    Restore,
}

/// A value with its hash, shared between states.
#[derive(Clone)]
struct Hashed<T>(u64, Rc<T>);

impl Hashed<Table> {
    fn new(state: Table) -> Self {
        Self(hash(&serde_json::to_vec(&state).unwrap()), Rc::new(state))
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[derive(Clone)]
struct World {
    hosts: Vec<Hashed<Host>>,
    /// The state of the partition of each node that runs, and its members as bits.
    tables: Vec<Option<(Hashed<Table>, u8)>>,
    copy: Option<Hashed<Host>>,
    pushes: u8,
    faults: u8,
    has_wiped: bool,
}

/// Results of the code that ships, by their inputs. Many states share them.
#[derive(Default)]
struct Cache {
    views: BTreeMap<(u64, u8), Hashed<Table>>,
    /// Whether a node has news, and its next step.
    decisions: BTreeMap<(u32, u64, u64), Rc<(bool, Next)>>,
    /// By the view of the node, and the source of an update or 1 for a report.
    steps: BTreeMap<((u32, u64, u64), u64), Outcome>,
}

type Outcome = Result<(Hashed<Host>, Hashed<Table>), Violation>;

fn index(node: u32) -> usize {
    usize::try_from(node).unwrap()
}

impl World {
    /// All nodes run together, and have the first version.
    fn new(bounds: Bounds, cache: &mut Cache) -> Self {
        let (nodes, pushes, faults) = bounds;
        let hosts = vec![Hashed(0, Rc::new(Host::first())); index(nodes)];
        let tables = vec![None; index(nodes)];
        let mut world = Self { hosts, tables, copy: None, pushes, faults, has_wiped: false };
        world.form(0, (1 << nodes) - 1, cache);
        while let Some(step) = world.steps(cache).first() {
            world.apply(*step, cache).unwrap();
        }
        world
    }

    fn nodes(&self) -> Range<u32> {
        0..u32::try_from(self.hosts.len()).unwrap()
    }

    /// Identifies the state. Its parts are hashes already.
    fn key(&self) -> u64 {
        let mix =
            |key: u64, part: u64| (key.rotate_left(23) ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let counts = [self.pushes, self.faults, self.has_wiped.into(), 1, 0, 0, 0, 0];
        let start =
            mix(mix(0, u64::from_le_bytes(counts)), self.copy.as_ref().map_or(0, |it| it.0));
        let views = self.nodes().map(|node| self.view_of(node));
        views.fold(start, |key, (_, table, host)| mix(mix(key, table), host))
    }

    fn host(&self, node: u32) -> &Host {
        &self.hosts[index(node)].1
    }

    fn change_host<T>(&mut self, node: u32, change: impl FnOnce(&mut Host) -> T) -> T {
        let Hashed(sum, host) = &mut self.hosts[index(node)];
        let result = change(Rc::make_mut(host));
        *sum = hash(host);
        result
    }

    fn table(&self, node: u32) -> Option<&Table> {
        self.tables[index(node)].as_ref().map(|(it, _)| &*it.1)
    }

    fn partition(&self, node: u32) -> u8 {
        self.tables[index(node)].as_ref().map_or(0, |(_, members)| *members)
    }

    /// Identifies everything that a node decides on.
    fn view_of(&self, node: u32) -> (u32, u64, u64) {
        let table = self.tables[index(node)].as_ref().map_or(0, |(it, _)| it.0);
        (node, table, self.hosts[index(node)].0)
    }

    fn state(&self, node: u32) -> Table {
        self.table(node).cloned().unwrap_or_default()
    }

    fn publish(&mut self, state: &Hashed<Table>, members: u8) {
        for node in self.nodes().filter(|node| members & 1 << node != 0) {
            self.tables[index(node)] = Some((state.clone(), members));
        }
    }

    /// Installs a view of `members` with the state of `node`.
    fn form(&mut self, node: u32, members: u8, cache: &mut Cache) {
        let state = cache.views.entry((self.view_of(node).1, members)).or_insert_with(|| {
            let mut state = self.state(node);
            state.on_view(self.nodes().filter(|it| members & 1 << it != 0).map(|it| (it, 1)));
            Hashed::new(state)
        });
        self.publish(state, members);
    }

    fn send(&mut self, node: u32, messages: impl IntoIterator<Item = Message>) {
        let mut state = self.state(node);
        messages.into_iter().for_each(|message| state.on_command(node, message));
        self.publish(&Hashed::new(state), self.partition(node));
    }

    /// Installs the view of the other nodes of the partition.
    fn leave(&mut self, node: u32, cache: &mut Cache) {
        self.form(node, self.partition(node) & !(1 << node), cache);
    }

    fn stop(&mut self, node: u32, cache: &mut Cache) {
        self.leave(node, cache);
        self.tables[index(node)] = None;
    }

    /// The report and the note of a node, unless its partition has them.
    fn news(&self, node: u32, table: &Table) -> Option<(Report, Note)> {
        let (host, mut report) = (self.host(node), Report::default());
        let local = host.local();
        let note = Note { awaited: awaited(table, GROUP, node, local), ..Note::default() };
        report.installed.insert(GROUP.to_owned(), local.installed.clone());
        report.agreed.insert(GROUP.to_owned(), host.agreed.clone());
        report.agreed = to_record(table, &report);
        let is_new = must_report(table, node, &report) || table.note(node, GROUP) != Some(&note);
        is_new.then_some((report, note))
    }

    fn next(&self, node: u32, table: &Table) -> Next {
        next_among(&Vec::from_iter(self.nodes()), table, GROUP, node, self.host(node).local())
    }

    fn refusal(&self, node: u32) -> Option<Message> {
        let (id, refusal) = refusal(self.table(node)?, GROUP, node, self.host(node).local())?;
        Some(Message::Command(Command::Refuse { group: GROUP.to_owned(), id, refusal }))
    }

    fn decide(&self, node: u32, cache: &mut Cache) -> Option<Rc<(bool, Next)>> {
        let table = self.table(node)?;
        let decide = || Rc::new((self.news(node, table).is_some(), self.next(node, table)));
        Some(Rc::clone(cache.decisions.entry(self.view_of(node)).or_insert_with(decide)))
    }

    /// The moves of the daemons.
    fn steps(&self, cache: &mut Cache) -> Vec<Move> {
        let mut steps = Vec::new();
        for node in self.nodes() {
            let Some(decision) = self.decide(node, cache) else { continue };
            let source = match &decision.1 {
                Next::Nothing | Next::WaitFor(_) => None,
                // The report of a source may be out of date.
                Next::Update { version, sources } if !sources.is_empty() => {
                    self.source(version, sources).map(|it| it.0)
                }
                Next::Update { .. }
                | Next::Prepare { .. }
                | Next::Confirm(_)
                | Next::Commit
                | Next::Discard => Some(0),
            };
            steps.extend(decision.0.then_some(Move::Report(node)));
            steps.extend(self.refusal(node).map(|_| Move::Refuse(node)));
            steps.extend(source.map(|source| Move::Work(node, source)));
        }
        steps
    }

    fn source(&self, version: &Version, sources: &[u32]) -> Option<&Hashed<Host>> {
        let mut hosts = sources.iter().map(|it| &self.hosts[index(*it)]);
        hosts.find(|it| it.1.local().installed.has_same_files(version))
    }

    /// The moves of the users, and the faults.
    fn events(&self) -> Vec<Move> {
        let mut events = Vec::new();
        for node in self.nodes() {
            let (own, is_first) =
                (self.partition(node), |it| self.partition(it).trailing_zeros() == it);
            let others = self.nodes().filter(|it| own & 1 << it == 0 && is_first(*it));
            if own == 0 {
                events.extend(others.map(|it| Move::Start(node, it)).chain([Move::Isolate(node)]));
            } else if is_first(node) {
                events.extend(others.map(|it| Move::Unite(node, it)));
            }
            if self.faults > 0 {
                events.extend((own.count_ones() > 1).then_some(Move::Isolate(node)));
                events.extend((own != 0).then_some(Move::Stop(node)));
                events.push(Move::Wipe(node));
            }
            let table =
                self.table(node).filter(|it| self.pushes > 0 && it.silent().next().is_none());
            let group = table.and_then(|it| it.group(GROUP)).filter(|it| it.change.is_none());
            let host = self.host(node);
            if group.is_some_and(|it| it.agreed.has_same_files(&host.local().installed)) {
                events.extend(host.writes(self.pushes).map(|it| Move::Push(node, it)));
            }
        }
        if self.faults > 0 {
            events.push(Move::StopAll);
            events.push(if self.copy.is_some() { Move::Restore } else { Move::Copy });
        }
        events
    }

    fn apply(&mut self, step: Move, cache: &mut Cache) -> Result<(), Violation> {
        let is_cut = matches!(step, Move::Isolate(node) if self.table(node).is_some());
        let is_fault =
            matches!(step, Move::Stop(_) | Move::StopAll | Move::Wipe(_) | Move::Restore);
        match step {
            Move::Push(node, write) => {
                self.pushes -= 1;
                self.send(node, [Message::Command(self.host(node).propose(node, write))]);
            }
            Move::Report(node) => self.remember(node, 1, cache, Self::report)?,
            Move::Refuse(node) => self.send(node, [self.refusal(node).unwrap()]),
            Move::Work(node, source) => self.remember(node, source, cache, Self::work)?,
            Move::Isolate(node) => {
                self.leave(node, cache);
                self.form(node, 1 << node, cache);
            }
            Move::Unite(one, other) => {
                self.form(one, self.partition(one) | self.partition(other), cache);
            }
            Move::Start(node, other) => self.form(other, 1 << node | self.partition(other), cache),
            Move::Stop(node) => self.stop(node, cache),
            Move::StopAll => self.tables.fill(None),
            Move::Wipe(node) => {
                self.stop(node, cache);
                self.change_host(node, Host::wipe);
                self.has_wiped = true;
            }
            Move::Copy => self.copy = Some(self.hosts[0].clone()),
            Move::Restore => {
                self.stop(0, cache);
                self.hosts[0] = self.copy.clone().unwrap();
            }
        }
        self.faults -= u8::from(is_cut || is_fault);
        if self.faults == 0 {
            self.copy = None;
        }
        Ok(())
    }

    /// Performs a step of a daemon, unless its outcome is known.
    fn remember(
        &mut self,
        node: u32,
        input: u64,
        cache: &mut Cache,
        step: fn(&mut Self, u32) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let outcome = cache.steps.entry((self.view_of(node), input)).or_insert_with(|| {
            step(self, node)?;
            Ok((self.hosts[index(node)].clone(), self.tables[index(node)].clone().unwrap().0))
        });
        let (host, state) = outcome.as_ref().map_err(|it| *it)?;
        self.hosts[index(node)] = host.clone();
        self.publish(state, self.partition(node));
        Ok(())
    }

    fn report(&mut self, node: u32) -> Result<(), Violation> {
        let (report, note) = self.news(node, self.table(node).unwrap()).unwrap();
        self.change_host(node, |host| host.agreed = report.agreed[GROUP].clone());
        let notes = Message::Notes([(GROUP.to_owned(), note)].into());
        self.send(node, [Message::Command(Command::Report(report)), notes]);
        Ok(())
    }

    fn work(&mut self, node: u32) -> Result<(), Violation> {
        let group = GROUP.to_owned();
        match self.next(node, self.table(node).unwrap()) {
            Next::Prepare { change, .. } => {
                if !self.change_host(node, |host| host.prepare(&change, node)) {
                    let (id, refusal) = (change.id, Refusal::default());
                    self.send(node, [Message::Command(Command::Refuse { group, id, refusal })]);
                }
            }
            Next::Confirm(id) => {
                self.send(node, [Message::Command(Command::Prepared { group, id })]);
            }
            Next::Commit => self.change_host(node, Host::commit)?,
            Next::Discard => self.change_host(node, Host::discard),
            Next::Update { version, sources } => {
                let source = self.source(&version, &sources).map(|it| Rc::clone(&it.1));
                self.change_host(node, |host| host.update(version.number, source.as_deref()))?;
            }
            Next::Nothing | Next::WaitFor(_) => unreachable!(),
        }
        let is_endless = self.host(node).local().installed.number > MAX_NUMBER;
        if is_endless { Err(Violation::Livelock) } else { Ok(()) }
    }

    /// Checks a state in which all nodes are together, and have nothing to do.
    fn check_end(&self) -> Result<(), Violation> {
        let group = self.table(0).unwrap().group(GROUP).unwrap();
        for host in self.nodes().map(|it| self.host(it)) {
            let Local { installed, prepared } = host.local();
            let is_busy = prepared.is_some() || group.change.is_some();
            if is_busy || !installed.has_same_files(&group.agreed) {
                return Err(Violation::Stuck);
            }
            (0..FILES).try_for_each(|file| host.check(file, self.has_wiped))?;
        }
        Ok(())
    }
}

#[derive(Default)]
struct Search {
    cache: Cache,
    seen: BTreeSet<u64>,
    /// Number of states that [`World::check_end`] has checked.
    ends: usize,
    path: Vec<Move>,
    /// The shortest known path to each violation.
    found: BTreeMap<Violation, Vec<Move>>,
    /// The search ends at this violation.
    goal: Option<Violation>,
}

impl Search {
    fn run(bounds: Bounds, goal: Option<Violation>) -> Self {
        let mut search = Self { goal, ..Self::default() };
        let world = World::new(bounds, &mut search.cache);
        search.visit(&world);
        println!("{bounds:?}: {} states, {} of them at rest", search.seen.len(), search.ends);
        search
    }

    fn visit(&mut self, world: &World) {
        if self.goal.is_some_and(|it| self.found.contains_key(&it))
            || !self.seen.insert(world.key())
        {
            return;
        }
        let steps = world.steps(&mut self.cache);
        if steps.is_empty() && world.partition(0).count_ones() == world.nodes().end {
            self.ends += 1;
            self.note(world.check_end());
        }
        for step in steps.into_iter().chain(world.events()) {
            let mut next = world.clone();
            self.path.push(step);
            match next.apply(step, &mut self.cache) {
                Ok(()) => self.visit(&next),
                failure => self.note(failure),
            }
            self.path.pop();
        }
    }

    fn note(&mut self, result: Result<(), Violation>) {
        let Err(violation) = result else { return };
        if self.found.get(&violation).is_none_or(|known| known.len() > self.path.len()) {
            self.found.insert(violation, self.path.clone());
        }
    }
}

fn check(bounds: Bounds) {
    let search = Search::run(bounds, None);
    assert!(search.found.is_empty() && search.ends > 1, "{bounds:?}: {:?}", search.found);
}

#[test]
#[ignore = "slow"]
fn no_order_of_faults_loses_a_change_and_the_nodes_converge() {
    [(2, 1, 1), (2, 2, 0), (3, 1, 0)].into_iter().for_each(check);
}

#[test]
fn the_search_finds_the_rollback_and_the_dropped_push_of_release_0_4() {
    planted::plant(Some("HighestWins"));
    for (bounds, goal) in [((2, 1, 2), Violation::Rollback), ((2, 2, 1), Violation::Dropped)] {
        let found = Search::run(bounds, Some(goal)).found;
        assert!(found.contains_key(&goal), "{goal:?}: {found:?}");
    }
}

mod long {
    use super::check;

    #[test]
    #[ignore = "slow"]
    fn two_nodes_lose_no_change_and_converge() {
        [(2, 2, 1), (2, 1, 2)].into_iter().for_each(check);
    }

    #[test]
    #[ignore = "slow"]
    fn three_nodes_lose_no_change_and_converge() {
        check((3, 1, 1));
    }
}
