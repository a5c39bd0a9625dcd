//! A model of the register, for the worlds with a promotable clone. A side is current with most of
//! the voters, or with half of them and a proof. Views and swaps are late, results get lost, and
//! the whole register stalls. In every fourth world it is founded late, as after an upgrade.

use std::collections::{BTreeMap, BTreeSet};

use client::register::{Entry, Era, Failure, Stamp, Standing, View, Why};
use services::node_agent::Input;
use services::{Promotions, Swap, loss};

use crate::world::World;

/// The worlds with a register have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = 3 * crate::databases::FIRST_SEED / 2;

/// The committed values, as one host or the whole register has them.
#[derive(Clone, Default)]
struct Record {
    stamp: Stamp,
    entries: BTreeMap<String, Entry>,
}

#[derive(Default)]
pub(crate) struct Register {
    /// `None` until it is founded.
    record: Option<Record>,
    /// A daemon of release 0.5 prevents the founding.
    pub(crate) has_old_daemon: bool,
    is_wanted: bool,
    pub(crate) is_stalled: bool,
    /// Copy ids by host: of the voters, and of the disks.
    voters: BTreeMap<u32, u64>,
    copies: BTreeMap<u32, u64>,
    stored: BTreeMap<u32, Record>,
    /// The boot in which each host has been current.
    bits: BTreeMap<u32, u32>,
    current: BTreeSet<u32>,
    views: BTreeMap<u32, View>,
    /// Swaps on their way, each with its host and the start of the manager.
    swaps: Vec<(u32, u64, Swap)>,
    pub(crate) next_at: u64,
    /// For each host: the first and the last time of an interval in which it has missed writes,
    /// and that could be recorded.
    pub(crate) intervals: BTreeMap<u32, [u64; 2]>,
}

impl Register {
    pub(crate) fn new(seed: u64, hosts: impl Iterator<Item = u32>) -> Self {
        let copies = hosts.map(|id| (id, u64::from(id))).collect();
        Self { copies, has_old_daemon: seed % 4 == 3, ..Self::default() }
    }

    pub(crate) fn has_key(&self) -> bool {
        self.record.as_ref().is_some_and(|it| !it.entries.is_empty())
    }

    pub(crate) fn is_current(&self, id: u32) -> bool {
        self.current.contains(&id)
    }

    /// The primary and the copies in the key.
    pub(crate) fn listing(&self) -> Option<(u32, Vec<u32>)> {
        let entry = self.record.as_ref()?.entries.values().next()?;
        let value: serde_json::Value = serde_json::from_slice(&entry.value).ok()?;
        let copies = value["copies"].as_object()?.keys().filter_map(|it| it.parse().ok());
        Some((value["primary"].as_u64()?.try_into().ok()?, copies.collect()))
    }

    /// A wiped or restored host is another copy.
    pub(crate) fn replace_disk(&mut self, id: u32) {
        self.copies.entry(id).and_modify(|copy| *copy += 100);
        self.stored.remove(&id);
    }

    fn side(&self, members: &BTreeSet<u32>) -> BTreeMap<u32, u64> {
        members.iter().map(|id| (*id, self.copies[id])).collect()
    }

    fn kept(&self, members: &BTreeSet<u32>) -> Record {
        let stored = members.iter().filter_map(|id| self.stored.get(id));
        stored.max_by_key(|it| it.stamp).cloned().unwrap_or_default()
    }

    fn view(&self, members: &BTreeSet<u32>, id: u32) -> View {
        let why = if self.record.is_some() { Why::Voters } else { Why::Unfounded };
        let waiting = Standing::Waiting { why, needs: BTreeSet::new() };
        View {
            standing: if self.is_current(id) { Standing::Current } else { waiting },
            era: self.record.as_ref().map(|_| Era::default()),
            entries: self.kept(members).entries,
            copies: self.side(members),
            ..View::default()
        }
    }

    fn swap(&mut self, swap: Swap) -> Result<Stamp, Failure> {
        let record = self.record.as_mut().ok_or(Failure::Waiting)?;
        let present = record.entries.get(&swap.key);
        if present.map(|it| it.stamp) != swap.expected {
            return Err(Failure::Conflict(present.cloned()));
        }
        record.stamp.number += 1;
        let stamp = record.stamp;
        match swap.value {
            Some(value) => record.entries.insert(swap.key, Entry { stamp, value }),
            None => record.entries.remove(&swap.key),
        };
        self.store();
        Ok(stamp)
    }

    fn store(&mut self) {
        for id in &self.current {
            self.stored.insert(*id, self.record.clone().unwrap_or_default());
        }
    }
}

impl World {
    fn register(&mut self) -> Option<&mut Register> {
        self.database.as_mut()?.register.as_mut()
    }

    pub(crate) fn harm_register(&mut self) {
        let draw = self.register().is_some().then(|| self.rng.u32(0..12));
        let Some((draw, register)) = draw.zip(self.register()) else { return };
        match draw {
            0 => register.is_stalled = true,
            1..6 => register.is_stalled = false,
            6..8 => register.has_old_daemon = false,
            _ => {}
        }
    }

    /// Passes the last view to the manager of a host, and takes its requests.
    pub(crate) fn exchange_with_register(&mut self, id: u32) {
        let manager = &mut self.hosts.get_mut(&id).expect("it exists").manager;
        let register = self.database.as_mut().and_then(|it| it.register.as_mut());
        let promotions = manager.node_agent.as_mut().and_then(Promotions::of);
        let Some((register, promotions)) = register.zip(promotions) else { return };
        promotions.set_register(register.views.get(&id).cloned().unwrap_or_default());
        register.is_wanted |= promotions.take_founding();
        register
            .swaps
            .extend(promotions.take_swaps().into_iter().map(|it| (id, manager.starts, it)));
    }

    /// Decides which ring is current.
    fn run_rounds(&mut self) {
        let Some(register) = self.database.as_mut().and_then(|it| it.register.as_mut()) else {
            return;
        };
        let hosts = &self.hosts;
        let has_ended =
            |id: &u32, boot| !hosts[id].powered || hosts[id].left || hosts[id].boot != boot;
        register.bits.retain(|id, boot| !has_ended(id, *boot));
        register.current.clear();
        for ring in self.rings.iter().filter(|it| it.whole && it.acts && !register.is_stalled) {
            let side = register.side(&ring.members);
            let founds =
                register.is_wanted && !register.has_old_daemon && side.len() == hosts.len();
            if register.record.is_none() && founds {
                (register.record, register.voters) = (Some(Record::default()), side.clone());
            }
            let count = register.voters.iter().filter(|(id, it)| side.get(id) == Some(it)).count();
            let has_proof =
                !register.bits.is_empty() && register.bits.keys().all(|id| side.contains_key(id));
            let needed = register.voters.len() + usize::from(!has_proof);
            if register.record.is_some() && 2 * count >= needed {
                register.voters.retain(|_, _| hosts.len() > 2);
                register.voters.extend(side);
                register.bits.extend(ring.members.iter().map(|id| (*id, hosts[id].boot)));
                register.current.clone_from(&ring.members);
            }
        }
        register.store();
    }

    /// Performs some of the swaps, and passes some of the views on.
    pub(crate) fn run_register(&mut self) {
        let now = self.now;
        if self.register().is_none_or(|it| it.next_at > now) {
            return;
        }
        self.run_rounds();
        let (mut rng, hosts) = (self.rng.fork(), Vec::from_iter(self.hosts.keys().copied()));
        let Some(register) = self.register() else { return };
        register.next_at = now + rng.u64(50..400);
        let swaps = Vec::from_iter(register.swaps.extract_if(.., |_| rng.u8(..4) > 0));
        for (id, starts, swap) in swaps {
            self.log(format_args!("host {id} swaps {swap:?}"));
            let (tag, is_lost) = (swap.tag, rng.u8(..10) == 0);
            let Some(register) = self.register() else { return };
            let result =
                if register.is_current(id) { register.swap(swap) } else { Err(Failure::Waiting) };
            let manager = &mut self.hosts.get_mut(&id).expect("it exists").manager;
            let agent = manager.node_agent.as_mut().filter(|_| manager.starts == starts);
            if let Some(promotions) = agent.and_then(Promotions::of) {
                promotions.on_swapped(tag, if is_lost { Err(Failure::Unknown) } else { result });
            }
            self.update_view(id);
            self.step_manager(id, Input::Nothing);
        }
        for id in hosts {
            if rng.u8(..4) > 0 && self.update_view(id) {
                self.step_manager(id, Input::Nothing);
            }
        }
    }

    /// Returns whether the view has changed.
    fn update_view(&mut self, id: u32) -> bool {
        let (members, is_member) = (self.ring_of(id).members.clone(), self.is_member(id));
        let is_up = is_member && self.hosts[&id].powered;
        let Some(register) = self.register() else { return false };
        let view = if is_up { register.view(&members, id) } else { View::default() };
        let is_new = register.views.insert(id, view.clone()).as_ref() != Some(&view);
        if is_new {
            self.log(format_args!("register {id}: {:?}, {:?}", view.standing, view.copies));
        }
        is_new
    }

    /// Runs `cluster accept-loss` on a host, if all absent ones are off. Returns the hosts whose
    /// data the operator has accepted.
    pub(crate) fn accept_loss(&mut self, id: u32) -> Vec<u32> {
        let ring = self.ring_of(id);
        let (members, acts) = (ring.members.clone(), ring.acts && ring.whole);
        let is_alone = self.hosts.iter().all(|(id, it)| members.contains(id) == it.powered);
        self.run_rounds();
        let register = self.register().filter(|it| it.record.is_some() && !it.is_stalled);
        let Some(register) = register.filter(|_| acts && is_alone && members.contains(&id)) else {
            return Vec::new();
        };
        let (shown, mut is_loss) = (loss::losses(&register.view(&members, id)), false);
        if !register.is_current(id) {
            let (mut kept, last) = (register.kept(&members), register.record.take());
            kept.stamp.era = last.map_or(0, |it| it.stamp.era + 1);
            (register.record, register.voters) = (Some(kept), register.side(&members));
            register.current.clone_from(&members);
            register.store();
            is_loss = true;
        }
        for loss in shown {
            if let Some(swap) =
                loss.swap(&register.view(&members, id)).expect("nothing has changed")
            {
                is_loss |= register.swap(swap).is_ok();
            }
        }
        // Without any key, the clone starts as a new one.
        let listed = register.listing().map_or_else(|| Vec::from_iter(members), |it| it.1);
        self.log(format_args!("host {id} accepts a loss: {is_loss}, {listed:?}"));
        if is_loss { listed } else { Vec::new() }
    }
}
