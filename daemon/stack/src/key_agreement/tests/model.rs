//! Random histories of a cluster, checked against both halves of the invariant.
//!
//! An administrator adds, drops, renames, renumbers and replaces nodes, with plain and forced
//! versions and with edits of a stopped cluster. New hosts are blank or clones. Hosts lose power
//! and the network splits, at any event. Then the hosts return in a random order with the files
//! that they have. The oracle knows only what the administrator did: the hosts of the last version
//! must end with one key, without a further command, and no dropped, replaced or foreign host may
//! have it. Only if the cluster may have missed a replacement, the administrator follows the remedy
//! of the status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use confdb::agreed_key::{KeyRecord, SeatId, Secret, Tenancy};
use fastrand::Rng;

use super::layout::{Entry, Layout};
use super::world::{GUEST_SECS, HOSTS, World, host_id};

struct Model {
    world: World,
    rng: Rng,
    /// The last version that any host has used.
    latest: Layout,
    /// The highest version, id or name so far.
    counter: u32,
    /// Disks of the hosts that were replaced, or dropped and taken away.
    former: Vec<KeyRecord>,
    /// Addresses that have had a new node or host since all nodes last met. They are trusted.
    unsettled: BTreeSet<u32>,
    /// The hosts that were admitted since then, each with the host that has admitted it.
    admitted: BTreeMap<u32, u32>,
    /// Hosts with a new machine, of whose admission or seat no remaining node may know.
    doubtful: BTreeSet<u32>,
    /// Whether a version was made without quorum since then. The administrator distributes it.
    has_edit: bool,
}

fn secrets(record: &KeyRecord) -> impl Iterator<Item = &Secret> {
    record.current.iter().chain(&record.next).map(|key| &key.secret).chain(&record.earlier)
}

impl Model {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let (mut world, latest) = (World::new(), Layout::new(rng.u32(3..=HOSTS)));
        for host in latest.hosts() {
            world.write(host, &latest);
            world.boot(host);
        }
        world.agree(&latest.hosts());
        let (former, admitted) = (Vec::new(), BTreeMap::new());
        let (unsettled, doubtful) = (BTreeSet::new(), BTreeSet::new());
        let (counter, has_edit) = (HOSTS, false);
        Self { world, rng, latest, counter, former, unsettled, admitted, doubtful, has_edit }
    }

    const fn fresh(&mut self) -> u32 {
        self.counter += 1;
        self.counter
    }

    /// Runs for a few events, so that the next fault interrupts a protocol, or for seconds.
    fn pause(&mut self) {
        let mut events = if self.rng.bool() { self.rng.u32(..150) } else { u32::MAX };
        self.world.run(Duration::from_millis(self.rng.u64(..8000)), |_| {
            events = events.saturating_sub(1);
            events == 0
        });
    }

    fn power_off(&mut self, host: u32) {
        self.world.crash(&[host], self.rng.bool());
    }

    fn power_on(&mut self, host: u32) {
        if !self.world.runs(host) && self.world.host(host).file.is_some() {
            self.world.boot(host);
        }
    }

    /// Puts a new machine at an address: a blank one, or a clone of the `console`.
    fn install(&mut self, host: u32, console: u32) {
        self.power_off(host);
        let mut disk = KeyRecord::default();
        let is_clone = self.rng.u8(..3) == 0;
        if is_clone {
            disk.clone_from(&self.world.host(console).disk);
        }
        self.former.push(std::mem::replace(&mut self.world.host(host).disk, disk));
        self.world.write(host, &self.latest);
        if is_clone {
            println!("{host} is a clone of {console}");
            // Until its first start, it is a backup of the original.
            let original = host_id(&self.world.host(host).disk);
            self.world.boot(host);
            self.world.until("its key pair", |it| host_id(&it.host(host).disk) != original);
            self.power_off(host);
        }
    }

    /// The admissions that a host has made may be lost with its seat.
    fn doubt_admissions_of(&mut self, host: u32) {
        let admitted = self.admitted.iter().filter(|(_, by)| **by == host);
        self.doubtful.extend(admitted.map(|(new, _)| *new));
    }

    /// Admits each doubtful host that the status of a member shows as refused, once.
    fn follow_remedies(&mut self) {
        for (host, Entry { id, .. }) in self.latest.nodes.clone() {
            let Some(console) = self.console().filter(|it| !self.is_revoked(*it)) else { return };
            if self.world.status(console).refused.contains(&id) && self.doubtful.remove(&host) {
                println!("on {console}: admit {host}, as the status says");
                self.world.admit(console, id);
            }
        }
    }

    /// Whether another host has dropped the seat of this one, which has not learned of that.
    fn is_revoked(&mut self, at: u32) -> bool {
        let own = self.world.host(at).disk.clone();
        let Some(id) = host_id(&own) else { return false };
        let seats = own.roster.seats().filter(|(.., tenancy)| *tenancy == Tenancy::Held(id));
        let seats = Vec::from_iter(seats.map(|(seat, ..)| seat));
        (1..=HOSTS).any(|other| {
            let roster = &self.world.host(other).disk.roster;
            let is_dropped = |it: &SeatId| matches!(roster.tenancy(*it), Tenancy::Dropped { .. });
            roster.generation() > own.roster.generation() && seats.iter().any(is_dropped)
        })
    }

    /// A member with the last version and the key, on which the administrator works.
    fn console(&mut self) -> Option<u32> {
        let mut hosts = self.latest.hosts();
        hosts.retain(|at| {
            let (is_member, host) = (self.world.is_member(*at), self.world.host(*at));
            let has_key = host_id(&host.disk).is_some_and(|it| host.disk.roster.has_host(it));
            is_member && has_key && host.file.as_ref() == Some(&self.latest)
        });
        self.rng.choice(hosts)
    }

    /// A version that adds, drops, renames or renumbers the node of a host.
    fn draw_version(&mut self, host: u32) -> Layout {
        let (mut new, number) = (self.latest.clone(), self.fresh());
        new.version = number.into();
        let entry = match (new.nodes.remove(&host), self.rng.u8(..4)) {
            (None, 0 | 1) => Some(Entry { id: number, name: host }),
            (None, _) => Some(Entry { id: number, name: number }),
            (Some(_), 0 | 1) if new.nodes.len() > 1 => None,
            (Some(old), 0 | 2) => Some(Entry { id: number, ..old }),
            (Some(old), _) => Some(Entry { name: number, ..old }),
        };
        new.nodes.extend(entry.map(|it| (host, it)));
        new
    }

    fn change_nodes(&mut self, console: u32, host: u32) {
        let (new, is_edit) = (self.draw_version(host), self.rng.u8(..5) == 0);
        println!("on {console}, as an edit: {is_edit}: {new:?}");
        self.power_off(host);
        self.unsettled.insert(host);
        self.doubt_admissions_of(host);
        let is_added = !self.latest.nodes.contains_key(&host);
        if is_edit {
            (1..=HOSTS).for_each(|host| self.power_off(host));
            self.world.write(console, &new);
            self.has_edit = true;
        } else {
            // A change of the ring would interrupt the activation.
            self.world.wait(10);
            if !self.world.runs(console) {
                return;
            }
            self.has_edit |= !self.world.is_quorate(console);
            self.world.reload(console, &new, self.rng.bool());
            // The world does not store an accepted version, so no fault interrupts the activation.
            let is_used = |world: &mut World| {
                world.host(console).file.as_ref() == Some(&new) && !world.is_staged(&new)
            };
            if !self.world.run(Duration::from_secs(15), is_used) {
                // The address of a new node is trusted for this time.
                self.world.wait(if is_added { GUEST_SECS } else { 0 });
                return println!("refused");
            }
        }
        self.latest = new;
        // If no quorum has seen the drop, another machine is a replacement, and needs an admission.
        if is_added && self.rng.bool() {
            self.doubtful.extend(self.has_edit.then_some(host));
            self.install(host, console);
        } else if is_added || is_edit && self.rng.bool() {
            self.world.write(host, &self.latest);
        }
    }

    fn replace(&mut self, console: u32, host: u32) {
        let Some(Entry { id, .. }) = self.latest.nodes.get(&host).copied() else { return };
        println!("on {console}: replace {host}");
        self.doubt_admissions_of(host);
        self.install(host, console);
        self.unsettled.insert(host);
        // The command has no effect while the old host counts as a member.
        self.world.wait(15);
        if self.world.runs(console) {
            let before = self.world.host(console).disk.roster.generation();
            self.admitted.insert(host, console);
            // A dropped host has no authority.
            if self.is_revoked(console) {
                self.doubtful.insert(host);
            }
            self.world.admit(console, id);
            let is_stored = |it: &mut World| it.host(console).disk.roster.generation() > before;
            self.world.until("the admission", is_stored);
        }
    }

    /// Starts a former or a foreign machine with the file and the address of a node.
    fn intrude(&mut self, host: u32) {
        if self.unsettled.contains(&host) || !self.latest.nodes.contains_key(&host) {
            return;
        }
        self.power_off(host);
        let at = self.rng.usize(..=self.former.len());
        let disk =
            if at < self.former.len() { self.former.remove(at) } else { KeyRecord::default() };
        println!("an intruder at {host}: {:?}", host_id(&disk));
        let is_foreign = disk.current.is_none() && disk.identity.is_none();
        let own = std::mem::replace(&mut self.world.host(host).disk, disk);
        self.world.boot(host);
        self.world.wait(3);
        self.power_off(host);
        let disk = std::mem::replace(&mut self.world.host(host).disk, own);
        assert!(!is_foreign || secrets(&disk).next().is_none(), "a foreign host has a key");
        self.former.push(disk);
    }

    fn act(&mut self) {
        let (host, kind) = (self.rng.u32(1..=HOSTS), self.rng.u8(..12));
        println!("step {kind} with host {host}");
        let console = self.console().filter(|it| *it != host);
        match (kind, console) {
            (0..=3, Some(console)) => self.change_nodes(console, host),
            (4, Some(console)) => self.replace(console, host),
            (5, _) => self.intrude(host),
            (6, _) => self.power_off(host),
            (7, _) => {
                self.world.partition(&Vec::from_iter((1..=HOSTS).filter(|_| self.rng.bool())));
            }
            (8, _) => self.world.partition(&[]),
            (_, _) => self.power_on(host),
        }
        self.pause();
    }

    /// Lets all hosts return in a random order, also the dropped ones, and checks the invariant.
    fn settle(&mut self) {
        let (hosts, mut order) = (self.latest.hosts(), Vec::from_iter(1..=HOSTS));
        self.rng.shuffle(&mut order);
        println!("return of {order:?}");
        if self.rng.bool() {
            order.iter().for_each(|host| self.power_off(*host));
        }
        self.world.partition(&[]);
        for host in order {
            if self.has_edit && hosts.contains(&host) {
                self.power_off(host);
                self.world.write(host, &self.latest);
            }
            self.power_on(host);
            self.pause();
        }
        // A daemon ends if it meets nodes with an old version that does not list it.
        let key = (0..6 + 2 * self.doubtful.len()).find_map(|_| {
            self.follow_remedies();
            hosts.iter().for_each(|host| self.power_on(*host));
            self.world.run(Duration::from_secs(10), |world| world.common_key(&hosts).is_some());
            self.world.common_key(&hosts)
        });
        let key = key.unwrap_or_else(|| panic!("a node is locked out:\n{}", self.world.describe()));
        (self.unsettled, self.doubtful) = (BTreeSet::new(), BTreeSet::new());
        (self.admitted, self.has_edit) = (BTreeMap::new(), false);
        let host = self.rng.choice(hosts.iter().copied()).expect("there are nodes");
        self.intrude(host);
        let dropped = (1..=HOSTS).filter(|host| !hosts.contains(host));
        let dropped = Vec::from_iter(dropped.map(|host| self.world.host(host).disk.clone()));
        let has_key = |disk: &KeyRecord| secrets(disk).any(|it| *it == key);
        assert!(!dropped.iter().chain(&self.former).any(has_key), "a former host has the key");
        self.power_on(host);
    }
}

fn check(seed: u64) {
    println!("seed {seed}");
    let mut model = Model::new(seed);
    for _ in 0..2 {
        (0..model.rng.u8(4..20)).for_each(|_| model.act());
        model.settle();
    }
}

#[test]
#[ignore = "slow"]
fn exactly_the_configured_hosts_get_the_key() {
    kit::check_seeds(kit::seeds(0..20), check);
}

mod long {
    #[test]
    #[ignore = "slow"]
    fn exactly_the_configured_hosts_get_the_key() {
        kit::check_seeds_in_parallel(kit::seeds(20..300), super::check);
    }
}
