//! The states of the search, and the moves between them.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::rc::Rc;

use runtime::replica::Shared;

use super::host::{FILES, Host, Write};
use super::{Bounds, GROUP, Start, Violation};
use crate::agent::{Next, next};
use crate::agreement::{Agreement, Wait};
use crate::attempt::{self, Step};
use crate::lineage::Stamp;
use crate::notes::Note;
use crate::ownership::{Claim, Owner};
use crate::table::{Command, Message, Refusal, Report, Table};
use crate::version::Version;

static FOUNDERS: std::sync::LazyLock<BTreeSet<u32>> = std::sync::LazyLock::new(|| (0..3).collect());

#[derive(Clone, Copy, Debug)]
pub(super) enum Move {
    Push(u32, Write),
    /// The node reads the register.
    Look(u32),
    Report(u32),
    Work(u32),
    Import(u32),
    /// The next step of a proposer.
    Attempt(u32),
    /// The swap with this index reaches the register.
    Land(usize),
    Consent(u32),
    /// The node starts, or leaves its partition, without the others.
    Isolate(u32),
    /// The partitions of two nodes unite, with the state of the first.
    Unite(u32, u32),
    /// The first node starts in the partition of the second.
    Start(u32, u32),
    Stop(u32),
    StopAll,
    Wipe(u32),
    /// The host gets the state and the files that it had at the start.
    Restore(u32),
    /// A host of another cluster takes the place of the node.
    Replace(u32),
}

/// A value with its hash, shared between states.
#[derive(Clone)]
struct Hashed<T>(u64, Rc<T>);

impl<T: Hash + Clone> Hashed<T> {
    fn new(value: T) -> Self {
        Self(hash(&value), Rc::new(value))
    }

    fn change<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(Rc::make_mut(&mut self.1));
        self.0 = hash(&self.1);
        result
    }
}

impl<T> Hash for Hashed<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[derive(Clone, Hash)]
struct Attempt {
    id: String,
    proposal: Command,
    /// The stamp of the register that the swap expects.
    expected: usize,
    result: Version,
    head: Stamp,
    /// The nodes that have confirmed the change, as bits. 0 until the swap is sent.
    confirmed: u8,
}

/// A daemon that runs.
#[derive(Clone, Hash)]
struct Daemon {
    /// The state of its partition, and the members as bits.
    table: Hashed<Table>,
    members: u8,
    /// The stamp of the register that it has seen.
    view: usize,
    attempt: Option<Hashed<Attempt>>,
}

/// The next step of a proposer.
enum Decision {
    Send(Command),
    Swap,
    Fail,
    Resolve(bool),
}

#[derive(Clone, Hash)]
pub(super) struct World {
    hosts: Vec<Hashed<Host>>,
    daemons: Vec<Option<Daemon>>,
    /// All values that the key has had. The index is the stamp.
    register: Hashed<Vec<Option<Version>>>,
    /// The swaps that are on their way.
    swaps: Vec<Hashed<Attempt>>,
    pushes: u8,
    faults: u8,
    has_consented: bool,
    has_lost_state: bool,
}

fn index(node: u32) -> usize {
    usize::try_from(node).unwrap()
}

fn owner() -> Owner {
    Owner { name: "search".to_owned(), origin: 1, ..Owner::default() }
}

impl World {
    pub(super) fn new(start: Start, bounds: Bounds) -> Self {
        let ((nodes, pushes, faults), is_running) = (bounds, start == Start::Running);
        let host = |node| Hashed::new(Host::early(if node == 0 && !is_running { 2 } else { 1 }));
        let agreed = is_running.then(|| Host::early(1).local.installed);
        let mut world = Self {
            hosts: (0..nodes).map(host).collect(),
            daemons: vec![None; index(nodes)],
            register: Hashed::new(vec![agreed]),
            swaps: Vec::new(),
            pushes,
            faults,
            has_consented: false,
            has_lost_state: false,
        };
        if is_running {
            world.form(0, (1 << nodes) - 1);
            (0..nodes).for_each(|node| world.report(node));
        }
        world
    }

    pub(super) fn key(&self) -> u64 {
        hash(self)
    }

    fn nodes(&self) -> Range<u32> {
        0..u32::try_from(self.hosts.len()).unwrap()
    }

    fn host(&self, node: u32) -> &Host {
        &self.hosts[index(node)].1
    }

    fn daemon(&self, node: u32) -> &Daemon {
        self.daemons[index(node)].as_ref().unwrap()
    }

    fn daemon_mut(&mut self, node: u32) -> &mut Daemon {
        self.daemons[index(node)].as_mut().unwrap()
    }

    fn partition(&self, node: u32) -> u8 {
        self.daemons[index(node)].as_ref().map_or(0, |it| it.members)
    }

    pub(super) fn is_united(&self) -> bool {
        self.partition(0).count_ones() == self.nodes().end
    }

    fn stamp(&self) -> usize {
        self.register.1.len() - 1
    }

    fn agreed(&self, node: u32) -> Option<&Version> {
        self.register.1[self.daemon(node).view].as_ref()
    }

    fn agreement(&self, node: u32) -> Agreement<'_> {
        let (table, nodes) = (&*self.daemon(node).table.1, &[0, 1, 2][..self.hosts.len()]);
        Agreement { table, group: GROUP, nodes, agreed: self.agreed(node), founders: &FOUNDERS }
    }

    fn swap(&mut self, expected: usize, version: Version) -> bool {
        let is_expected = expected == self.stamp();
        if is_expected {
            self.register.change(|it| it.push(Some(version)));
        }
        is_expected
    }

    /// A swap whose reply arrives.
    fn swap_for(&mut self, node: u32, version: Version) -> bool {
        let is_swapped = self.swap(self.daemon(node).view, version);
        self.daemon_mut(node).view = self.stamp();
        is_swapped
    }

    /// Gives a state to these nodes, and starts those that do not run.
    fn publish(&mut self, table: &Hashed<Table>, members: u8) {
        for node in self.nodes().filter(|node| members & 1 << node != 0) {
            let (view, attempt) = match self.daemons[index(node)].take() {
                Some(daemon) => (daemon.view, daemon.attempt),
                None => (self.claim(node), None),
            };
            self.daemons[index(node)] =
                Some(Daemon { table: table.clone(), members, view, attempt });
        }
    }

    /// The first step of a daemon. Returns the stamp that it has read.
    fn claim(&mut self, node: u32) -> usize {
        self.hosts[index(node)].change(|host| {
            if owner().claim(host.owner.as_ref(), true) == Claim::SetAside {
                host.set_aside();
            }
            host.owner = Some(owner());
        });
        self.stamp()
    }

    /// Installs a view of `members` with the state of `node`.
    fn form(&mut self, node: u32, members: u8) {
        let table = self.daemons[index(node)].as_ref().map(|it| Table::clone(&it.table.1));
        let mut table = table.unwrap_or_default();
        table.on_view(self.nodes().filter(|it| members & 1 << it != 0).map(|it| (it, 1)));
        self.publish(&Hashed::new(table), members);
    }

    fn send(&mut self, node: u32, messages: impl IntoIterator<Item = Message>) {
        let Daemon { mut table, members, .. } = self.daemon(node).clone();
        table.change(|table| messages.into_iter().for_each(|it| table.on_command(node, it)));
        self.publish(&table, members);
    }

    fn command(&mut self, node: u32, command: Command) {
        self.send(node, [Message::Command(command)]);
    }

    fn refuse(&mut self, node: u32, id: String) {
        self.command(
            node,
            Command::Refuse { group: GROUP.to_owned(), id, refusal: Refusal::default() },
        );
    }

    /// Installs the view of the other nodes of the partition.
    fn leave(&mut self, node: u32) {
        self.form(node, self.partition(node) & !(1 << node));
    }

    fn stop(&mut self, node: u32) {
        self.leave(node);
        self.daemons[index(node)] = None;
    }

    fn import(&self, node: u32) -> Option<Result<&Version, Wait>> {
        self.agreement(node).import(node, &self.host(node).lineage)
    }

    fn has_news(&self, node: u32) -> bool {
        let table = &self.daemon(node).table.1;
        table.local(node, GROUP) != Some(&self.host(node).local)
            || table.note(node, GROUP).is_some_and(|it| it.has_diverged)
                != matches!(self.import(node), Some(Err(_)))
    }

    fn report(&mut self, node: u32) {
        let groups = [(GROUP.to_owned(), self.host(node).local.clone())].into();
        let report = Message::Command(Command::Report(Report { groups, ..Report::default() }));
        let has_diverged = matches!(self.import(node), Some(Err(_)));
        let note = Note { has_diverged, ..Note::default() };
        let notes =
            self.agreed(node).is_none() || self.daemon(node).table.1.note(node, GROUP).is_some();
        let notes = notes.then(|| Message::Notes([(GROUP.to_owned(), note)].into()));
        self.send(node, [report].into_iter().chain(notes));
    }

    fn next(&self, node: u32) -> Next {
        next(&self.daemon(node).table.1, GROUP, node, &self.host(node).local, self.agreed(node))
    }

    /// The report of a source may be from before its restart.
    fn source(&self, version: &Version, sources: &[u32]) -> Option<Rc<Host>> {
        let mut hosts = sources.iter().map(|it| &self.hosts[index(*it)].1);
        hosts.find(|it| it.local.installed == *version).cloned()
    }

    fn decide(&self, node: u32) -> Option<Decision> {
        let Daemon { table: Hashed(_, table), view, attempt, .. } = self.daemon(node);
        let attempt = attempt.as_ref().map(|it| &*it.1);
        let own = table.change(GROUP).filter(|it| it.proposer == node);
        if let Some(change) = own.filter(|change| attempt.is_none_or(|it| it.id != change.id)) {
            let id = change.id.clone();
            return Some(Decision::Send(Command::End { group: GROUP.to_owned(), id }));
        }
        let Attempt { id, proposal, expected, result, head, confirmed } = attempt?;
        if *confirmed != 0 {
            let (agreed, host) = (self.agreed(node).filter(|_| view != expected)?, self.host(node));
            let installed = &host.local.installed;
            let found = attempt::has_committed(result, *head, agreed, installed, &host.lineage);
            return found.map(Decision::Resolve);
        }
        match attempt::step(table, GROUP, id, view != expected) {
            Some(Step::Swap) => Some(Decision::Swap),
            Some(Step::Refused(_) | Step::Overtaken) => Some(Decision::Fail),
            None => (table.change(GROUP).is_none() && table.silent().next().is_none())
                .then(|| Decision::Send(proposal.clone())),
        }
    }

    /// The moves of the daemons and of the register.
    pub(super) fn steps(&self) -> Vec<Move> {
        let mut steps: Vec<Move> = (0..self.swaps.len()).map(Move::Land).collect();
        for node in self.nodes().filter(|it| self.partition(*it) != 0) {
            if self.has_news(node) {
                steps.push(Move::Report(node));
                continue;
            }
            let has_work = match self.next(node) {
                Next::Nothing | Next::Wait => false,
                Next::Update { version, sources } => self.source(&version, &sources).is_some(),
                Next::Prepare { .. }
                | Next::Confirm(_)
                | Next::Commit
                | Next::Discard
                | Next::Revoke(_)
                | Next::SetAside => true,
            };
            steps.extend((self.daemon(node).view != self.stamp()).then_some(Move::Look(node)));
            steps.extend(has_work.then_some(Move::Work(node)));
            steps.extend(matches!(self.import(node), Some(Ok(_))).then_some(Move::Import(node)));
            steps.extend(self.decide(node).map(|_| Move::Attempt(node)));
        }
        steps
    }

    /// The moves of the users, and the faults.
    pub(super) fn events(&self) -> Vec<Move> {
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
                events.extend([Move::Wipe(node), Move::Restore(node), Move::Replace(node)]);
            }
            let Some(Daemon { table: Hashed(_, table), attempt, .. }) = &self.daemons[index(node)]
            else {
                continue;
            };
            let is_idle = attempt.is_none() && table.change(GROUP).is_none();
            let is_current = self.agreed(node) == Some(&self.host(node).local.installed);
            if self.pushes > 0 && is_idle && is_current && table.silent().next().is_none() {
                events.extend(self.host(node).writes(self.pushes).map(|it| Move::Push(node, it)));
            }
            let may_consent = !self.has_consented && self.agreement(node).wait().is_some();
            events.extend(may_consent.then_some(Move::Consent(node)));
        }
        events.extend((self.faults > 0).then_some(Move::StopAll));
        events
    }

    pub(super) fn apply(&mut self, step: Move) -> Result<(), Violation> {
        match step {
            Move::Push(node, write) => self.push(node, write),
            Move::Look(node) => self.daemon_mut(node).view = self.stamp(),
            Move::Report(node) => self.report(node),
            Move::Work(node) => self.work(node)?,
            Move::Import(node) => {
                let version = self.import(node).unwrap().unwrap().clone();
                let is_newest = version == Host::early(2).local.installed;
                if self.swap_for(node, version) && !is_newest && !self.has_lost_state {
                    return Err(Violation::WrongImport);
                }
            }
            Move::Attempt(node) => self.attempt(node)?,
            Move::Land(swap) => self.land(swap)?,
            Move::Consent(node) => {
                let kept = self.agreement(node).kept(node).unwrap().1.clone();
                self.has_consented = self.swap_for(node, kept);
            }
            Move::Isolate(node) => {
                self.faults -= u8::from(self.partition(node) != 0);
                self.leave(node);
                self.form(node, 1 << node);
            }
            Move::Unite(one, other) => self.form(one, self.partition(one) | self.partition(other)),
            Move::Start(node, other) => self.form(other, 1 << node | self.partition(other)),
            Move::Stop(node) => {
                self.faults -= 1;
                self.stop(node);
            }
            Move::StopAll => {
                self.faults -= 1;
                self.daemons.fill(None);
            }
            Move::Wipe(node) => self.lose_state(node, Host::wipe),
            Move::Restore(node) => self.lose_state(node, |host| *host = Host::early(1)),
            Move::Replace(node) => self.lose_state(node, |host| *host = Host::foreign()),
        }
        Ok(())
    }

    fn lose_state(&mut self, node: u32, change: impl FnOnce(&mut Host)) {
        (self.faults, self.has_lost_state) = (self.faults - 1, true);
        self.stop(node);
        self.hosts[index(node)].change(change);
    }

    fn push(&mut self, node: u32, write: Write) {
        self.pushes -= 1;
        let (host, expected) = (self.host(node), self.daemon(node).view);
        let (proposal, (result, head)) = (host.propose(node, write), host.result(write));
        self.command(node, proposal.clone());
        let attempt = Attempt { id: write.id(), proposal, expected, result, head, confirmed: 0 };
        self.daemon_mut(node).attempt = Some(Hashed::new(attempt));
    }

    fn attempt(&mut self, node: u32) -> Result<(), Violation> {
        match self.decide(node).unwrap() {
            Decision::Send(command) => self.command(node, command),
            Decision::Swap => {
                let Daemon { table, attempt, .. } = self.daemon_mut(node);
                let attempt = attempt.as_mut().unwrap();
                // A node that has joined since the proposal has not prepared it.
                let has_confirmed = |it: &u32| {
                    let prepared = table.1.local(*it, GROUP).and_then(|it| it.prepared.as_ref());
                    prepared.is_some_and(|it| it.id == attempt.1.id)
                };
                let confirmed = table
                    .1
                    .present()
                    .filter(has_confirmed)
                    .fold(1 << node, |all, it| all | 1 << it);
                attempt.change(|it| it.confirmed = confirmed);
                let swap = attempt.clone();
                self.swaps.push(swap);
            }
            Decision::Fail => {
                let attempt = self.daemon_mut(node).attempt.take().unwrap();
                self.refuse(node, attempt.1.id.clone());
            }
            Decision::Resolve(is_success) => {
                let attempt = self.daemon_mut(node).attempt.take().unwrap();
                let Attempt { expected, result, .. } = &*attempt.1;
                let later = &self.register.1[expected + 1..];
                // Another push may have made the same version, and a consent may give it up.
                let is_right = if is_success {
                    later.iter().any(|it| it.as_ref() == Some(result))
                } else {
                    later[0].as_ref() != Some(result) || self.has_consented
                };
                return if is_right { Ok(()) } else { Err(Violation::WrongStatus) };
            }
        }
        Ok(())
    }

    fn land(&mut self, swap: usize) -> Result<(), Violation> {
        let Attempt { expected, result, confirmed, .. } = &*self.swaps.remove(swap).1;
        let mut confirmers = self.nodes().filter(|it| *confirmed & 1 << it != 0);
        let is_held = self.has_lost_state || confirmers.all(|it| self.host(it).holds(result));
        if self.swap(*expected, result.clone()) && !is_held {
            return Err(Violation::Discarded);
        }
        Ok(())
    }

    fn work(&mut self, node: u32) -> Result<(), Violation> {
        let discard = |host: &mut Host| host.local.prepared = None;
        match self.next(node) {
            Next::Prepare { change, .. } => {
                if !self.hosts[index(node)].change(|host| host.prepare(&change, node)) {
                    self.refuse(node, change.id);
                }
            }
            Next::Confirm(id) => {
                self.command(node, Command::Prepared { group: GROUP.to_owned(), id });
            }
            Next::Commit => {
                self.hosts[index(node)].change(Host::commit)?;
                if !self
                    .register
                    .1
                    .iter()
                    .flatten()
                    .any(|it| *it == self.host(node).local.installed)
                {
                    return Err(Violation::Uncommitted);
                }
            }
            Next::Discard => self.hosts[index(node)].change(discard),
            Next::Revoke(_) => {
                if self.swap_for(node, self.agreed(node).unwrap().clone()) {
                    self.hosts[index(node)].change(discard);
                }
            }
            Next::Update { version, sources } => {
                let source = self.source(&version, &sources).unwrap();
                self.hosts[index(node)].change(|host| host.update(&source))?;
            }
            Next::SetAside => self.hosts[index(node)].change(Host::set_aside),
            Next::Nothing | Next::Wait => unreachable!(),
        }
        self.report(node);
        Ok(())
    }

    /// Checks a state in which all nodes are together, and have nothing to do.
    pub(super) fn check_end(&self) -> Result<(), Violation> {
        if self.has_lost_state && self.agreement(0).wait().is_some() {
            return Ok(());
        }
        for node in self.nodes() {
            let (host, daemon) = (self.host(node), self.daemon(node));
            let is_busy = host.local.prepared.is_some() || daemon.attempt.is_some();
            if is_busy || Some(&host.local.installed) != self.agreed(node) {
                return Err(Violation::Stuck);
            }
            let has_lost = self.has_lost_state || self.has_consented;
            (0..FILES).try_for_each(|file| host.check(file, has_lost))?;
        }
        Ok(())
    }
}
