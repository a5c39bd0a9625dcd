//! Worlds with a promotable clone, whose instances copy the writes of the primary while they run.
//! Hosts lose their power one by one or all at once, and return in any order, some with an empty
//! disk or an older copy of it.
//!
//! Properties: an instance that has missed writes is promoted only after an operator's consent; a
//! failover, a first start and a restart of all hosts need none, unless a promotion is unfinished;
//! and the recommended command works.

use std::collections::{BTreeMap, BTreeSet};

use services::clones::ClonePolicy;
use services::machine::{Job, Operation};
use services::node_agent::Input;
use services::policy::{ClusterPolicy, Domain, Policy};
use services::{CONSENT, LastPrimary, Promotions, Records};

use crate::agents::Running;
use crate::register::{self, Register};
use crate::witness::{self, Witness};
use crate::world::World;

/// The worlds of this file have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = 1_000_000_000;

const CLONE: &str = "clone:db";
const PRIMARY: &str = "service:db";

/// Time in which the managers recover from a fault, in milliseconds.
const RECOVERY: u64 = 70_000;

/// Longest write of the records to a disk, in milliseconds.
const MAX_WRITE: u64 = 1500;

/// Time in which a record reaches the disk of another host, where it can wait for a former write.
const RECORD_DELAY: u64 = 2 * MAX_WRITE;

/// The manual's limits, in milliseconds: the pause of a host that may go unnoticed, and the age of
/// a copy of a disk that may, with the time for its record to reach another disk.
const MAX_PAUSE: u64 = 15_000;
const MAX_COPY_AGE: u64 = 5000 + RECORD_DELAY;

/// Time in which the register learns that a secondary is lost, in milliseconds.
const MAX_LIST_DELAY: u64 = 10_000;

/// The disk of a host.
#[derive(Clone, Default)]
struct Disk {
    /// Time of the last write that the instance has.
    data: u64,
    /// Time when the manager last saw the primary and its manager, and could have stored a record.
    witnessed: u64,
    /// The disk is an older copy, and has received no write since.
    is_restored: bool,
    /// Time when this copy was made, if it had all writes, and no promotion has begun since.
    complete_at: u64,
    /// The instance has missed writes, and the witness or its own manager had time to note that.
    is_known_behind: bool,
    records: Records,
}

#[derive(Default)]
pub(crate) struct Database {
    disks: BTreeMap<u32, Disk>,
    backups: BTreeMap<u32, Disk>,
    /// Records on their way to the disk: the boot of the manager, and the end of the write.
    writes: BTreeMap<u32, (u64, u64, Records)>,
    /// Hosts whose manager sees a primary and its manager, and since when.
    watchers: BTreeMap<u32, u64>,
    /// Hosts whose instance accepts writes.
    promoted: BTreeSet<u32>,
    /// Time of the last promotion, except for a restart of the primary under the same manager.
    promoted_at: u64,
    /// The host of the last primary, and the start of its manager.
    last_primary: Option<(u32, u64)>,
    /// Hosts whose instance runs without replication, which its agent reports. As the manual
    /// requires, the agent keeps its last answer while there is no primary.
    vetoed: BTreeSet<u32>,
    /// Hosts whose last pause was longer than [`MAX_PAUSE`].
    frozen: BTreeSet<u32>,
    /// Evidence was destroyed or overruled, so that the end may need an operator.
    may_need_consent: bool,
    pub(crate) witness: Option<Witness>,
    pub(crate) register: Option<Register>,
}

impl Database {
    fn newest(&self) -> u64 {
        self.disks.values().map(|disk| disk.data).max().unwrap_or_default()
    }

    /// Whether a promotion has failed, or was interrupted before its success was on the disk.
    fn has_unfinished_promotion(&self) -> bool {
        let mut records = self.disks.values().flat_map(|it| it.records.values());
        !self.has_key() && records.any(LastPrimary::is_tentative)
    }

    fn has_key(&self) -> bool {
        self.register.as_ref().is_some_and(Register::has_key)
    }

    /// An operator accepts the data of this host.
    fn accept(&mut self, id: u32) {
        let newest = self.newest();
        self.disks.entry(id).and_modify(|disk| {
            (disk.data, disk.is_restored, disk.is_known_behind) = (newest, false, false);
        });
        self.may_need_consent = true;
    }

    pub(crate) fn records(&self, id: u32) -> Records {
        self.disks[&id].records.clone()
    }
}

fn instance(id: u32) -> String {
    format!("{CLONE}@node{id}")
}

impl World {
    fn database(&mut self) -> &mut Database {
        self.database.as_mut().expect("this world has one")
    }

    pub(crate) fn play_database(mut self, seed: u64) {
        self.add_database(seed);
        let ids: Vec<u32> = self.hosts.keys().copied().collect();
        self.expect_primary("after the first start");
        self.pass(10_000);
        self.fail_over();
        if self.database().witness.is_some() {
            self.restart_half();
            self.outdate();
        } else if self.database().has_key() {
            // One of two hosts cannot know that it was the last one.
            if ids.len() > 2 {
                self.restart_half();
            }
            self.outdate();
        }
        for _ in 0..25 {
            let id = *self.rng.choice(&ids).expect("there are some");
            self.harm_database(id, seed.is_multiple_of(2));
            self.harm_witness(id);
            self.harm_register();
            let pause = if self.rng.u32(0..3) == 0 { 500 } else { 30_000 };
            let pause = self.rng.u64(1..pause);
            self.pass(pause);
        }
        let database = self.database();
        database.vetoed.retain(|_| database.promoted.is_empty());
        database.may_need_consent |= !database.vetoed.is_empty();
        self.make_peace();
        self.database().witness.iter_mut().for_each(|it| it.set_gone(false));
        self.database().register.iter_mut().for_each(|it| it.is_stalled = false);
        for _ in 0..3 {
            self.pass(RECOVERY / 2);
            if self.database().may_need_consent || self.database().has_unfinished_promotion() {
                self.consent(ids[0]);
            }
            self.repair();
        }
        self.expect_primary("in the end");
    }

    /// Replaces the services by a promotable clone, and turns the faults of other worlds off.
    fn add_database(&mut self, seed: u64) {
        let members = self.hosts.keys().map(|id| (*id, self.rng.u32(1..4))).collect();
        let domain =
            Domain { ordered: true, nofailback: self.rng.bool(), members, restricted: false };
        let instance = Policy { domain: Some("d".to_owned()), fences: false, ..Policy::default() };
        let primary = Policy { with: Some(CLONE.to_owned()), fences: true, ..instance.clone() };
        let clone = ClonePolicy { instance, primary: Some((PRIMARY.to_owned(), primary)) };
        self.policies = ClusterPolicy {
            services: BTreeMap::new(),
            domains: BTreeMap::from([("d".to_owned(), domain)]),
            clones: BTreeMap::from([(CLONE.to_owned(), clone)]),
            ..self.policies.clone()
        };
        self.disable_faults();
        let disks = self.hosts.keys().map(|id| (*id, Disk::default())).collect();
        let witness = (seed >= witness::FIRST_SEED).then(Witness::default);
        let has_register = (register::FIRST_SEED..witness::FIRST_SEED).contains(&seed);
        let register = has_register.then(|| Register::new(seed, self.hosts.keys().copied()));
        self.database = Some(Database { disks, witness, register, ..Database::default() });
    }

    fn pass(&mut self, millis: u64) {
        let end = self.now + millis;
        while self.now < end {
            let writes = self.database().writes.values().map(|(_, at, _)| *at);
            let next = writes.fold(end, u64::min);
            let next = self.database().witness.iter().map(|it| it.next_at).fold(next, u64::min);
            let next = self.database().register.iter().map(|it| it.next_at).fold(next, u64::min);
            self.now = self.next_moment(next);
            self.replicate();
            self.store_records();
            self.process_events();
            self.run_witness();
            self.run_register();
            self.replicate();
        }
    }

    fn has_primary_soon(&mut self) -> bool {
        (0..RECOVERY / 1000).any(|_| {
            self.pass(1000);
            !self.database().promoted.is_empty()
        })
    }

    fn expect_primary(&mut self, when: &str) {
        let runs = self.has_primary_soon();
        self.require(runs, format_args!("no primary runs {when}"));
    }

    /// The host of the primary is lost in a healthy cluster, and returns later.
    fn fail_over(&mut self) {
        let primary = *self.database().promoted.first().expect("it runs");
        self.power_off(primary);
        let other = self.hosts.keys().copied().find(|id| *id != primary).expect("there are two");
        if !self.has_primary_soon() {
            // One host has no fence method.
            self.confirm_off(other);
        }
        self.expect_primary("after a failover");
        self.power_on(primary);
    }

    /// All hosts of a healthy cluster lose their power, and as few return as a quorum needs.
    fn restart_half(&mut self) {
        self.pass(RECOVERY);
        let mut ids: Vec<u32> = self.hosts.keys().copied().collect();
        ids.iter().for_each(|id| self.power_off(*id));
        self.pass(5000);
        self.rng.shuffle(&mut ids);
        let count = if self.policies.contest { 1 } else { ids.len() / 2 + 1 };
        ids[..count].iter().for_each(|id| self.power_on(*id));
        if !self.has_primary_soon() {
            self.confirm_off(ids[0]);
        }
        self.expect_primary("after a restart of current hosts");
    }

    /// A host is lost, perhaps with the witness. After a while it is the only one that runs.
    fn outdate(&mut self) {
        let ids: Vec<u32> = self.hosts.keys().copied().collect();
        ids.iter().for_each(|id| self.power_on(*id));
        self.pass(RECOVERY);
        let (lost, is_gone) = (*self.rng.choice(&ids).expect("there are some"), self.rng.bool());
        self.database().witness.iter_mut().for_each(|it| it.set_gone(is_gone));
        for _ in 0..RECOVERY / 1000 {
            // A fencing switches it on.
            self.power_off(lost);
            self.pass(1000);
        }
        ids.iter().for_each(|id| self.power_off(*id));
        self.pass(5000);
        self.database().witness.iter_mut().for_each(|it| it.set_gone(false));
        self.power_on(lost);
        for _ in 0..RECOVERY / 1000 {
            ids.iter().filter(|id| **id != lost).for_each(|id| self.power_off(*id));
            self.pass(1000);
        }
    }

    /// Injects one fault. Only with `loses_disks` it destroys or overrules evidence.
    fn harm_database(&mut self, id: u32, loses_disks: bool) {
        let all: Vec<u32> = self.hosts.keys().copied().collect();
        let back = self.now + self.rng.u64(200..20_000);
        let host = &self.hosts[&id];
        let (is_up, has_manager) = (host.runs(self.now), host.manager.node_agent.is_some());
        match self.rng.u32(0..28) {
            0..=2 => self.power_off(id),
            3..=4 => all.into_iter().for_each(|id| self.power_off(id)),
            5..=7 => self.power_on(id),
            8..=11 => all.into_iter().for_each(|id| self.power_on(id)),
            12 => self.shut_down(id),
            13 if has_manager => self.end_manager(id, back),
            14 if is_up => {
                let is_long = self.rng.bool();
                self.hang(id, if is_long { MAX_PAUSE + 1..30_000 } else { 500..9000 });
                set(&mut self.database().frozen, id, is_long);
            }
            15 => self.split(),
            16..=17 => self.heal(),
            18 => self.break_instance(id),
            19 => self.request(id, PRIMARY, Operation::Relocate { target: None }),
            20 => self.confirm_off(id),
            21 if !self.database().promoted.is_empty() => {
                let is_vetoed = self.database().vetoed.contains(&id);
                set(&mut self.database().vetoed, id, !is_vetoed);
                self.step_manager(id, Input::Nothing);
            }
            23 => self.copy_disks(),
            24..=26 if loses_disks => self.replace_disk(id),
            27 if loses_disks => self.consent(id),
            _ => {}
        }
    }

    fn break_instance(&mut self, id: u32) {
        let (name, noticed) = (instance(id), self.now + self.notices(None));
        self.log(format_args!("{name} breaks"));
        let host = self.hosts.get_mut(&id).expect("it exists");
        if host.running.contains_key(&name) {
            host.breaks(&name, Some(Running::Partly), noticed);
        }
    }

    fn copy_disks(&mut self) {
        self.log(format_args!("the disks are copied"));
        let now = self.now;
        let database = self.database();
        let newest = database.newest();
        database.backups.clone_from(&database.disks);
        for copy in database.backups.values_mut().filter(|it| it.data == newest) {
            copy.complete_at = now;
        }
    }

    /// Gives a host without power an empty disk, or the last copy of its own.
    fn replace_disk(&mut self, id: u32) {
        let (is_off, is_wiped) = (!self.hosts[&id].powered, self.rng.u32(0..3) == 0);
        let database = self.database();
        let copy = database.backups.get(&id).filter(|_| !is_wiped).cloned();
        if is_off {
            // The register notices each of them.
            let is_known_behind = database.has_key();
            let is_restored = copy.is_some() && !is_known_behind;
            let mut disk = Disk { is_restored, ..copy.unwrap_or_default() };
            disk.is_known_behind |= is_known_behind;
            database.disks.insert(id, disk);
            database.register.iter_mut().for_each(|it| it.replace_disk(id));
            database.may_need_consent = true;
            database.witness.iter_mut().for_each(|it| it.replace_disk(id));
            self.log(format_args!("the disk of host {id} is replaced, by a copy: {is_restored}"));
        }
    }

    /// Runs `cluster accept-loss`, or `cluster service promote` if the manager of this host
    /// recommends it.
    fn consent(&mut self, id: u32) {
        let accepted = self.accept_loss(id);
        if !accepted.is_empty() {
            return accepted.into_iter().for_each(|id| self.database().accept(id));
        }
        let members: Vec<u32> = self.ring_of(id).members.iter().copied().collect();
        let next = self.known(id).map(|copy| copy.explain(PRIMARY, &members).next);
        let command = format!("cluster service promote {PRIMARY} node");
        let Some(node) = next.and_then(|it| it.strip_prefix(&command)?.parse().ok()) else {
            return;
        };
        self.database().accept(node);
        let start = Operation::Enable { target: Some(node), only: true };
        self.request(id, &format!("{CONSENT}{PRIMARY}"), start);
        self.request(id, PRIMARY, start);
    }

    /// The primaries write, and the running instances receive that.
    fn replicate(&mut self) {
        let Some(mut database) = self.database.take() else { return };
        for (id, host) in &self.hosts {
            match host.running.get(PRIMARY) {
                Some(Running::Fully) => {
                    let primary = (*id, host.manager.starts);
                    let is_restart = database.last_primary.replace(primary) == Some(primary);
                    if database.promoted.insert(*id) && !is_restart {
                        database.promoted_at = self.now;
                    }
                }
                Some(Running::Partly) => {}
                None => drop(database.promoted.remove(id)),
            }
        }
        let watchers = std::mem::take(&mut database.watchers);
        let is_awake =
            |id: &u32| !database.frozen.contains(id) || self.hosts[id].paused <= self.now;
        for primary in database.promoted.iter().filter(|id| is_awake(id)) {
            for (id, disk) in &mut database.disks {
                let runs = self.hosts[id].running.get(&instance(*id)) == Some(&Running::Fully);
                if id == primary || runs && is_awake(id) && !database.vetoed.contains(id) {
                    (disk.data, disk.is_restored) = (self.now, false);
                }
                let acts = |id: &u32| self.known(*id).is_some() && self.is_steady(*id);
                let has_manager = acts(id) && acts(primary);
                if let Some(witness) = &mut database.witness {
                    let is_noted = disk.data < self.now && acts(primary);
                    disk.is_known_behind &= disk.data < self.now;
                    disk.is_known_behind |=
                        witness.notes(self.now, [*primary, *id], is_noted, has_manager);
                }
                if let Some(register) = &mut database.register {
                    let is_noted = disk.data < self.now && acts(primary);
                    let is_noted = is_noted && register.is_current(*primary);
                    let [first, last] = register.intervals.entry(*id).or_default();
                    if !is_noted || self.now > *last + 1000 {
                        *first = self.now;
                    }
                    *last = self.now;
                    disk.is_known_behind &= disk.data < self.now;
                    disk.is_known_behind |= self.now > *first + MAX_LIST_DELAY;
                }
                if has_manager {
                    let since = watchers.get(id).copied().unwrap_or(self.now);
                    database.watchers.insert(*id, since);
                    if id == primary || self.now >= since + RECORD_DELAY {
                        disk.witnessed = self.now;
                    }
                }
            }
        }
        self.database = Some(database);
    }

    /// Passes the veto of its agent to the manager of a host.
    pub(crate) fn report_veto(&mut self, id: u32) {
        let is_vetoed = self.database.as_ref().is_some_and(|it| it.vetoed.contains(&id));
        let agent = self.hosts.get_mut(&id).and_then(|it| it.manager.node_agent.as_mut());
        if let Some(promotions) = agent.and_then(Promotions::of) {
            let veto = is_vetoed.then(|| (CLONE.to_owned(), "it does not replicate".to_owned()));
            promotions.set_vetoes(veto.into_iter().collect());
        }
    }

    /// Sends the reports of a manager, and begins to write its records.
    pub(crate) fn flush_promotions(&mut self, id: u32) {
        let manager = &mut self.hosts.get_mut(&id).expect("it exists").manager;
        let Some(promotions) = manager.node_agent.as_mut().and_then(Promotions::of) else {
            return;
        };
        if let Some((database, records)) = self.database.as_mut().zip(promotions.unstored()) {
            let write = (manager.starts, self.now + self.rng.u64(1..MAX_WRITE), records.clone());
            database.writes.entry(id).or_insert(write);
        }
        if let Some(witness) = self.database.as_mut().and_then(|it| it.witness.as_mut()) {
            witness.requests.insert(id, promotions.take_requests());
        }
        for message in promotions.take_messages() {
            self.log(format_args!("manager {id} says {message:?}"));
            let at = self.now + self.rng.u64(1..200);
            self.services.send(id, at, &message);
        }
    }

    fn store_records(&mut self) {
        let now = self.now;
        let done = self.database().writes.extract_if(.., |_, (_, at, _)| *at <= now);
        for (id, (starts, _, records)) in done.collect::<Vec<_>>() {
            let manager = &mut self.hosts.get_mut(&id).expect("it exists").manager;
            let agent = manager.node_agent.as_mut().filter(|_| manager.starts == starts);
            if let Some(promotions) = agent.and_then(Promotions::of) {
                promotions.set_stored(records.clone());
                self.database().disks.entry(id).or_default().records = records;
            }
            self.step_manager(id, Input::Nothing);
        }
    }

    /// Checks a job that begins now. Returns `false` if it is a promotion that fails.
    pub(crate) fn judge_promotion(&mut self, id: u32, service: &str, job: Job) -> bool {
        let Some(database) = self.database.as_mut() else { return true };
        if (service, job) != (PRIMARY, Job::Start) {
            return true;
        }
        if self.hosts[&id].running.get(&instance(id)) != Some(&Running::Fully) {
            return false;
        }
        let (disk, newest) = (&database.disks[&id], database.newest());
        // Nobody can notice the loss of writes of which no disk has a record.
        let complete_at = disk.data.max(disk.complete_at);
        let is_known = |other: &Disk| other.witnessed > complete_at + MAX_COPY_AGE;
        let is_noticeable = !disk.is_restored || database.disks.values().any(is_known);
        // The witness learns of a lost secondary after a delay, and only from a running manager.
        let is_excused = database.witness.is_some()
            && !disk.is_known_behind
            && disk.data >= database.promoted_at;
        // So does the register.
        let is_excused = is_excused || database.has_key() && !disk.is_known_behind;
        let listing = database.register.as_ref().and_then(Register::listing);
        let is_named = listing.is_none_or(|(primary, _)| primary == id);
        let (data, is_old) = (disk.data, disk.data < newest && is_noticeable && !is_excused);
        // Each promotion stores a later record at once.
        for disk in database.disks.values_mut().chain(database.backups.values_mut()) {
            disk.complete_at = 0;
        }
        // The loss is accepted from here on.
        database.disks.entry(id).and_modify(|disk| disk.data = newest);
        self.require(is_named, format_args!("{id} is promoted, and the key names another one"));
        self.require(
            !is_old,
            format_args!("{id} is promoted with the data of {data}, not {newest}"),
        );
        true
    }
}

fn set(hosts: &mut BTreeSet<u32>, id: u32, is_member: bool) {
    if is_member {
        hosts.insert(id);
    } else {
        hosts.remove(&id);
    }
}
