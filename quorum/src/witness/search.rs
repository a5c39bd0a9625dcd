//! Exhaustive search of the rule, with every order of a bounded number of rings and faults.
//!
//! A ring *continues* if it has a majority of the nodes, or half of them and a grant. The others
//! then miss something. The property: **a ring that continues by a grant has missed nothing.** So
//! two rings never continue together.
//!
//! Each node learns of its ring at any later time, or never. Requests and replies take any time.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::hash::{Hash, Hasher};

use super::*;

const TOPIC: &str = "";

/// Number of nodes that make claims. Three suffice for two in one half and a rival in the other.
const MAX_ACTIVE: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Fault {
    /// A request times out. A write may arrive at any later time, or has arrived.
    Timeout,
    /// The program restarts, and has not stored its last memory.
    Restart,
    /// The host is replaced by an empty one, or by the one that it has replaced.
    Replace,
    /// The witness is emptied.
    Empty,
    /// The members of a ring that continues get a new key.
    Rotate,
    /// A node checks the witness.
    Probe,
}

/// A broken assumption, which the search must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    StoreIgnoresConditions,
    TermsStay,
    CreationByAnOldMajority,
    CopiesAreNodes,
}

#[derive(Clone, Debug)]
struct Disk {
    memory: Memory,
    key: u8,
    has_everything: bool,
}

/// A write in transit.
#[derive(Clone, Debug)]
struct Write {
    replaces: u8,
    key: u8,
    record: Record,
}

#[derive(Clone, Debug)]
enum Transit {
    Nothing,
    Read,
    Write(Write),
}

#[derive(Clone, Debug)]
struct Host {
    disk: Disk,
    replaced: Option<Disk>,
    arbiter: Arbiter,
    /// The ring of the cluster daemon.
    ring: Claim,
    transit: Transit,
}

#[derive(Clone, Debug)]
struct World {
    hosts: Vec<Host>,
    /// The record and its key.
    store: Option<(u8, Record)>,
    writes: u8,
    late: Vec<Write>,
    rings: u8,
    faults: Vec<Fault>,
    /// A replaced node that no granted ring has included yet. The operator waits for that: until
    /// then the witness lists the old host.
    unrecorded: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The nodes with these bits form a ring.
    Ring(u32),
    Learn(usize),
    Access(usize),
    Late(usize),
    Create(usize),
    Fault(usize, usize),
}

fn id(index: usize) -> u32 {
    index.try_into().unwrap()
}

impl World {
    fn new(nodes: usize, rings: u8, faults: &[Fault]) -> Self {
        let copies = (0..id(nodes)).map(|node| (node, 0)).collect();
        let ring = Claim { term: 0, copies };
        let host = |index| Host {
            disk: Disk { memory: Memory::default(), key: 0, has_everything: true },
            replaced: None,
            arbiter: Arbiter { must_read: false, ..Arbiter::new(id(index), Memory::default()) },
            ring: ring.clone(),
            transit: Transit::Nothing,
        };
        let hosts = (0..nodes).map(host).collect();
        let record = Record { topics: [(TOPIC.into(), ring)].into(), ..Record::default() };
        let (store, faults) = (Some((0, record)), faults.to_vec());
        Self { hosts, store, writes: 1, late: vec![], rings, faults, unrecorded: None }
    }

    fn steps(&self) -> Vec<Step> {
        let all = 0..self.hosts.len();
        let is_half = |bits: &u32| 2 * bits.count_ones() >= id(all.end) && self.rings > 0;
        let rings = (1..1 << all.end).filter(is_half).map(Step::Ring);
        let own = |at: usize| {
            let Host { arbiter, transit, .. } = &self.hosts[at];
            let access = (!matches!(transit, Transit::Nothing)).then_some(Step::Access(at));
            let create = arbiter.is_missing(TOPIC).then_some(Step::Create(at));
            [Some(Step::Learn(at)), access, create].into_iter().flatten()
        };
        let faults = |at| (0..self.faults.len()).map(move |fault| Step::Fault(fault, at));
        let late = (0..self.late.len()).map(Step::Late);
        let active = 0..all.end.min(MAX_ACTIVE);
        let hosts = active.clone().flat_map(own).chain(active.flat_map(faults));
        rings.chain(late).chain(hosts).collect()
    }

    /// The members of the ring of a host, if all are still on it.
    fn whole_ring(&self, at: usize) -> Option<Vec<usize>> {
        let ring = &self.hosts[at].ring;
        let members = (0..self.hosts.len()).filter(|&other| self.hosts[other].ring == *ring);
        Some(members.collect::<Vec<_>>()).filter(|members| members.len() == ring.copies.len())
    }

    fn is_majority(&self, ring: &Claim) -> bool {
        2 * ring.copies.len() > self.hosts.len()
    }

    fn form(&mut self, bits: u32) {
        self.rings -= 1;
        let members = || self.hosts.iter().zip(0..).filter(|(_, node)| bits >> node & 1 == 1);
        let term = members().map(|(it, _)| it.ring.term + 1).max().unwrap();
        let copies = members().map(|(it, node)| (node, it.disk.memory.id)).collect();
        let has_everything = members().any(|(it, _)| it.disk.has_everything);
        let key = members().map(|(it, _)| it.disk.key).max().unwrap();
        let ring = Claim { term, copies };
        for (host, _) in self.hosts.iter_mut().zip(0..).filter(|it| ring.copies.contains_key(&it.1))
        {
            (host.ring, host.disk.has_everything, host.disk.key) =
                (ring.clone(), has_everything, key);
        }
    }

    /// The version of the record, for compare-and-swap.
    fn version(&self) -> u8 {
        if self.store.is_some() { self.writes } else { 0 }
    }

    fn swap(&mut self, write: Write, planted: Option<Planted>) -> bool {
        let is_swapped =
            write.replaces == self.version() || planted == Some(Planted::StoreIgnoresConditions);
        if is_swapped {
            (self.store, self.writes) = (Some((write.key, write.record)), self.writes + 1);
        }
        is_swapped
    }

    /// Serves the request of a host. The reply arrives at once: a later one is equivalent to a
    /// later request, or to a timeout.
    fn access(&mut self, at: usize, planted: Option<Planted>) {
        let transit = core::mem::replace(&mut self.hosts[at].transit, Transit::Nothing);
        let (replaces, key) = (self.version(), self.hosts[at].disk.key);
        let is_swapped = matches!(&transit, Transit::Write(it) if self.swap(it.clone(), planted));
        let is_authentic = self.store.as_ref().is_none_or(|(sealed, _)| *sealed <= key);
        let Host { arbiter, transit: next, disk, .. } = &mut self.hosts[at];
        match transit {
            Transit::Nothing => {}
            Transit::Read if is_authentic => {
                disk.memory = arbiter.memory();
                arbiter.on_stored(disk.memory);
                arbiter.on_read(self.store.clone().map(|(_, record)| record), 0);
                assert_eq!(arbiter.memory().id, disk.memory.id, "no backup was restored");
                if matches!(arbiter.access, Access::Prepared(_))
                    && let Some(Request::Write(record)) = arbiter.poll()
                {
                    *next = Transit::Write(Write { replaces, key, record });
                }
            }
            Transit::Write(_) if is_swapped => arbiter.on_written(),
            Transit::Read | Transit::Write(_) => arbiter.on_failure(),
        }
    }

    /// A hash of all that can affect later steps. Generations do so only if the witness is emptied.
    fn fingerprint(&self, has_generations: bool) -> u64 {
        #[expect(deprecated, reason = "its successor needs the standard library")]
        let mut to = core::hash::SipHasher::new();
        let generation = |number: u64| has_generations.then_some(number);
        let write = |it: &'_ Write| {
            let is_void = it.replaces != 0 && it.replaces != self.version();
            let Record { topics, generation: number, .. } = &it.record;
            let content =
                (it.key, it.replaces == 0, topics.get(TOPIC).cloned(), generation(*number));
            (!is_void).then_some(content)
        };
        let disk =
            |it: &Disk| (it.memory.id, generation(it.memory.generation), it.key, it.has_everything);
        for Host { disk: own, replaced, arbiter, ring, transit } in &self.hosts {
            (disk(own), replaced.as_ref().map(disk), ring).hash(&mut to);
            let Arbiter { entries, must_read, memory, .. } = arbiter;
            (entries, must_read, generation(memory.generation)).hash(&mut to);
            core::mem::discriminant(transit).hash(&mut to);
            if let Transit::Write(sent) = transit {
                write(sent).hash(&mut to);
            }
        }
        let store =
            self.store.as_ref().map(|(key, it)| (key, &it.topics, generation(it.generation)));
        let late: Vec<_> = self.late.iter().filter_map(write).collect();
        (store, late, self.rings, &self.faults, self.unrecorded).hash(&mut to);
        to.finish()
    }

    /// The claim that a host makes for its ring.
    fn claim(&self, at: usize, planted: Option<Planted>) -> Claim {
        let mut claim = self.hosts[at].ring.clone();
        if planted == Some(Planted::TermsStay) {
            claim.term = 0;
        } else if planted == Some(Planted::CopiesAreNodes) {
            claim.copies.values_mut().for_each(|id| *id = 0);
        }
        claim
    }

    /// Lets the ring of a host continue. Returns its members, or an error if it must not.
    fn proceed(&mut self, at: usize, planted: Option<Planted>) -> Result<Option<Vec<usize>>, ()> {
        let Some(members) = self.whole_ring(at) else { return Ok(None) };
        let Host { arbiter, ring, disk, .. } = &self.hosts[at];
        let standing = arbiter.standing(TOPIC, &self.claim(at, planted));
        let is_granted = standing == Some(&Standing::Granted);
        let is_majority = self.is_majority(ring);
        if !disk.has_everything {
            return if is_granted && !is_majority { Err(()) } else { Ok(None) };
        }
        if !is_granted && (!is_majority || self.unrecorded.is_some()) {
            return Ok(None);
        }
        self.unrecorded.take_if(|node| ring.copies.contains_key(node));
        for (index, host) in self.hosts.iter_mut().enumerate() {
            host.disk.has_everything = members.contains(&index);
            host.replaced.iter_mut().for_each(|disk| disk.has_everything = false);
        }
        Ok(Some(members))
    }

    fn fault(&mut self, fault: Fault, at: usize) {
        let host = &mut self.hosts[at];
        if matches!(fault, Fault::Timeout | Fault::Restart | Fault::Replace) {
            host.arbiter.on_failure();
            if let Transit::Write(write) = core::mem::replace(&mut host.transit, Transit::Nothing) {
                self.late.push(write);
            }
        }
        match fault {
            Fault::Timeout | Fault::Rotate => {}
            Fault::Restart => host.arbiter = Arbiter::new(id(at), host.disk.memory),
            Fault::Replace => {
                let memory = Memory { id: 1, generation: 0 };
                let empty = Disk { memory, key: host.disk.key, has_everything: false };
                let next = host.replaced.take().unwrap_or(empty);
                host.replaced = Some(core::mem::replace(&mut host.disk, next));
                host.arbiter = Arbiter::new(id(at), host.disk.memory);
                host.ring.copies.clear();
                self.unrecorded = Some(id(at));
            }
            Fault::Empty => self.store = None,
            Fault::Probe => host.arbiter.probe(),
        }
    }

    fn apply(&mut self, step: Step, planted: Option<Planted>) -> Result<(), ()> {
        match step {
            Step::Ring(bits) => self.form(bits),
            Step::Learn(at) => {
                let claim = self.claim(at, planted);
                self.hosts[at].arbiter.claim(TOPIC, claim);
            }
            Step::Access(at) => self.access(at, planted),
            Step::Late(index) => {
                let write = self.late.remove(index);
                self.swap(write, planted);
            }
            Step::Create(at) => {
                let Host { arbiter, ring, disk, .. } = &self.hosts[at];
                // A majority that lacks something is a loss that no witness has caused.
                let is_confirmed = match self.whole_ring(at) {
                    Some(_) => disk.has_everything,
                    None => planted == Some(Planted::CreationByAnOldMajority),
                };
                let is_new = arbiter.entries.values().all(|it| it.permit.is_none());
                let is_claimed = arbiter.standing(TOPIC, ring).is_some();
                let may = self.is_majority(ring) && is_claimed && is_confirmed;
                if arbiter.is_missing(TOPIC) && may && is_new {
                    self.hosts[at].arbiter.permit(TOPIC, Some(Permit::Create));
                }
            }
            Step::Fault(index, at) => {
                let fault = self.faults.remove(index);
                self.fault(fault, at);
                if fault == Fault::Rotate {
                    let members = self.proceed(at, planted)?.unwrap_or_default();
                    members.into_iter().for_each(|member| self.hosts[member].disk.key += 1);
                }
            }
        }
        for host in self.hosts.iter_mut().filter(|it| matches!(it.transit, Transit::Nothing)) {
            if host.arbiter.poll().is_some() {
                host.transit = Transit::Read;
            }
        }
        // A ring that continues at once makes the others miss the most.
        (0..self.hosts.len()).try_for_each(|at| self.proceed(at, planted).map(drop))
    }
}

/// Returns the number of states, or the steps to a ring that has missed something.
fn search(start: World, planted: Option<Planted>) -> Result<usize, String> {
    let (mut seen, has_generations) = (BTreeSet::new(), start.faults.contains(&Fault::Empty));
    let mut path = vec![(start.steps(), start, None)];
    while let Some((steps, world, _)) = path.last_mut() {
        let Some(step) = steps.pop() else {
            path.pop();
            continue;
        };
        let mut next = world.clone();
        if next.apply(step, planted).is_err() {
            let steps: Vec<Step> = path.iter().filter_map(|it| it.2).chain([step]).collect();
            return Err(format!("{steps:?}\n{next:?}"));
        }
        if seen.insert(next.fingerprint(has_generations)) {
            path.push((next.steps(), next, Some(step)));
        }
    }
    Ok(seen.len())
}

fn holds(nodes: usize, rings: u8, faults: &[Fault]) {
    let states = search(World::new(nodes, rings, faults), None);
    let states = states.unwrap_or_else(|steps| panic!("{faults:?}: {steps}"));
    assert!(states > 1_000, "{faults:?}: the search ended after {states} states");
}

const FAULTS: [Fault; 6] =
    [Fault::Timeout, Fault::Restart, Fault::Replace, Fault::Empty, Fault::Rotate, Fault::Probe];

#[test]
#[ignore = "slow"]
fn no_side_wins_that_has_missed_something() {
    holds(2, 3, &[]);
    FAULTS.into_iter().for_each(|fault| holds(2, 2, &[fault]));
}

#[test]
fn the_search_finds_each_broken_assumption() {
    for (planted, nodes, rings, faults) in [
        (Planted::StoreIgnoresConditions, 2, 2, &[][..]),
        (Planted::CreationByAnOldMajority, 2, 2, &[Fault::Empty]),
        (Planted::CopiesAreNodes, 2, 1, &[Fault::Replace]),
    ] {
        assert!(search(World::new(nodes, rings, faults), Some(planted)).is_err(), "{planted:?}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn no_side_wins_after_three_rings_and_a_fault() {
        FAULTS.into_iter().for_each(|fault| holds(2, 3, &[fault]));
    }

    #[test]
    #[ignore = "slow"]
    fn no_side_wins_after_any_two_faults() {
        for (index, first) in FAULTS.into_iter().enumerate() {
            // The rule excludes a creation that is delayed until the witness is empty again.
            let others = FAULTS[index..].iter().filter(|&&it| [first, it] != [Fault::Empty; 2]);
            others.for_each(|&second| holds(2, 2, &[first, second]));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn no_half_of_four_nodes_wins_that_has_missed_something() {
        holds(4, 2, &[]);
        assert!(search(World::new(4, 2, &[]), Some(Planted::TermsStay)).is_err());
    }
}
