//! The simulated cluster: hosts, their daemons and commands, and the group of the daemons.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::Member;
use fence::locks::agent::{Agent, Cluster, Status};
use fence::locks::table::{Request, Table};
use runtime::replica::{Shared, Standing, announce};

use crate::group::Group;
use crate::ring::Ring;

/// Length of a step, in milliseconds.
const STEP: u64 = 100;

/// Steps with disturbances, and the maximum number until all requests are served after them.
const DISTURBED: u64 = 1000;
const CALM: u64 = 3000;

type Found = Result<(), String>;

/// See [`World::proofs`].
type Proofs = BTreeMap<(u32, String), bool>;

pub(super) struct World {
    random: fastrand::Rng,
    now: u64,
    hosts: BTreeMap<u32, Host>,
    names: BTreeMap<u32, String>,
    group: Group<Table>,
    /// The ring of each side.
    rings: [Ring; 2],
    requests: u64,
    /// The clocks of all hosts are stuck, so that only stored numbers increase.
    no_clock: bool,
    /// Highest number of a started command, by lock: of exclusive ones, and of all.
    highest: BTreeMap<String, (u64, u64)>,
    /// Events so far, for failures.
    story: Vec<String>,
}

#[derive(Default)]
struct Host {
    up: bool,
    boot: u64,
    /// Hosts reach only others with the same number.
    side: u32,
    daemon: Option<Agent>,
    /// When the daemon starts again.
    restart: u64,
    /// The daemon is leaving cleanly.
    leaving: bool,
    /// Boot number at the clean departure of the daemon.
    left: Option<u64>,
    /// Requests whose clients wait, or whose commands run.
    clients: BTreeMap<String, Client>,
    /// Highest stored number.
    stored: u64,
    /// Ended boots, and when the fence domain has the proof.
    ended: BTreeMap<u64, u64>,
}

struct Client {
    request: Request,
    /// When the command started, and when it ends.
    runs: Option<(u64, u64)>,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let count = random.u32(2..=4);
        let host = |id| (id, Host { up: true, boot: 1, ..Host::default() });
        Self {
            no_clock: count > 2 && random.bool(),
            random,
            now: 1,
            hosts: (1..=count).map(host).collect(),
            names: (1..=count).map(|id| (id, format!("node{id}"))).collect(),
            group: Group::default(),
            rings: <[Ring; 2]>::default(),
            requests: 0,
            highest: BTreeMap::new(),
            story: Vec::new(),
        }
    }

    pub(super) fn run(&mut self) -> Found {
        let result = self.simulate();
        result.map_err(|why| {
            let from = self.story.len().saturating_sub(25);
            format!("at {}: {why}\n{}", self.now, self.story[from..].join("\n"))
        })
    }

    fn simulate(&mut self) -> Found {
        while self.now < DISTURBED {
            self.disturb();
            self.step()?;
        }
        self.calm_down();
        while self.now < DISTURBED + CALM {
            self.step()?;
            if self.hosts.values().all(|host| host.clients.is_empty()) {
                return Ok(());
            }
        }
        let left = self.hosts.values().flat_map(|host| host.clients.keys());
        Err(format!("never served: {:?}", left.collect::<Vec<_>>()))
    }

    fn log(&mut self, text: &str) {
        self.story.push(format!("{:>5} {text}", self.now));
    }

    /// Lets all hosts work again, except for one that may stay off if the others are enough.
    fn calm_down(&mut self) {
        let count = self.hosts.len();
        let off = (count > 2 && self.random.bool()).then_some(1);
        for (id, host) in &mut self.hosts {
            host.side = 0;
            host.leaving = false;
            if Some(*id) != off && !host.up {
                (host.up, host.restart) = (true, self.now);
            }
        }
        if let Some(off) = off {
            self.crash(off, "stays off");
        }
    }

    fn disturb(&mut self) {
        let id = self.random.u32(1..=u32::try_from(self.hosts.len()).expect("few"));
        let later = self.now + self.random.u64(5..100);
        match self.random.u32(0..1000) {
            0..4 => self.crash(id, "crashes"),
            4..8 => {
                let side = self.random.u32(0..2);
                self.log(&format!("host {id} is on side {side}"));
                self.hosts.get_mut(&id).expect("it exists").side = side;
            }
            8..20 => self.hosts.values_mut().for_each(|host| host.side = 0),
            20..26 => {
                self.log(&format!("the daemon of host {id} restarts"));
                let host = self.hosts.get_mut(&id).expect("it exists");
                (host.daemon, host.restart) = (None, later);
            }
            26..29 => {
                // On one side only, the other one continues with an old table.
                let side = self.random.u32(0..4);
                self.log(&format!("all daemons of side {side} restart, or all"));
                for host in self.hosts.values_mut() {
                    if side > 1 || host.side == side {
                        (host.daemon, host.restart) = (None, self.now + self.random.u64(1..50));
                    }
                    host.side = 0;
                }
            }
            29..32 => {
                self.log(&format!("host {id} leaves"));
                self.hosts.get_mut(&id).expect("it exists").leaving = true;
            }
            32..40 => self.boot(id),
            40..75 => self.ask(id),
            _ => {}
        }
    }

    fn boot(&mut self, id: u32) {
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("it exists");
        if !host.up {
            (host.up, host.restart) = (true, now + 5);
            self.log(&format!("host {id} boots"));
        }
    }

    fn crash(&mut self, id: u32, why: &str) {
        let proof = self.now + self.random.u64(1..100);
        let host = self.hosts.get_mut(&id).expect("it exists");
        if host.up {
            host.ended.insert(host.boot, proof);
            (host.up, host.boot, host.daemon) = (false, host.boot + 1, None);
            (host.leaving, host.left) = (false, None);
            host.clients.clear();
            self.log(&format!("host {id} {why}, proven at {proof}"));
        }
    }

    /// Starts a `cluster-lock` on a host.
    fn ask(&mut self, id: u32) {
        self.requests += 1;
        let request = Request {
            id: format!("r{}", self.requests),
            lock: (*self.random.choice(&["a", "b"]).expect("not empty")).to_owned(),
            shared: self.random.u32(0..3) == 0,
            command: String::new(),
            at: if self.no_clock { 0 } else { self.now },
        };
        let host = self.hosts.get_mut(&id).expect("it exists");
        if host.daemon.is_some() && !host.leaving {
            host.clients.insert(request.id.clone(), Client { request, runs: None });
        }
    }

    fn step(&mut self) -> Found {
        self.now += 1;
        self.start_daemons();
        self.form_rings();
        self.group.advance(self.now * STEP, &self.rings, |_| true, || 0);
        self.forget_unavailable_numbers();
        let proofs = self.proofs();
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.work(id, &proofs);
            self.commands(id)?;
        }
        self.fence();
        self.check()
    }

    fn start_daemons(&mut self) {
        let now = self.now;
        for (id, host) in &mut self.hosts {
            if host.daemon.is_none() {
                self.group.leave(*id);
            }
            if host.daemon.is_some() || !host.up || host.restart > now || host.leaving {
                continue;
            }
            let mut agent = Agent::new(*id, host.boot.to_string(), now, host.stored);
            for client in host.clients.values().filter(|client| client.runs.is_some()) {
                let number = client.runs.expect("it runs").0;
                agent.adopt(client.request.clone(), number);
            }
            // Process ids repeat after a reboot.
            let pid = announce(100 + u32::try_from(now % 3).expect("small"), Table::RULES);
            (host.left, host.daemon) = (None, Some(agent));
            self.group.join_as(now * STEP, Member { node: *id, pid });
        }
    }

    /// Forms a ring of the running hosts of each side, without a delay.
    fn form_rings(&mut self) {
        let count = self.hosts.len();
        for (side, ring) in (0_u32..).zip(&mut self.rings) {
            let there = self.hosts.iter().filter(|(_, host)| host.up && host.side == side);
            let members: BTreeSet<u32> = there.map(|(id, _)| *id).collect();
            if members != ring.members {
                ring.acts = count == 2 || 2 * members.len() > count;
                (ring.members, ring.generation, ring.whole) = (members, self.now, true);
            }
        }
    }

    /// One step of the daemon on a host.
    fn work(&mut self, id: u32, proofs: &Proofs) {
        let Some(host) = self.hosts.get_mut(&id) else { return };
        let Some((agent, manager)) = host.daemon.as_mut().zip(self.group.managers.get(&id)) else {
            return;
        };
        if host.leaving {
            agent.lose_all("the node leaves");
        }
        match manager.standing {
            Standing::Acting => {}
            Standing::Outside | Standing::Refusing(_) => return,
            Standing::Lost => return agent.lose_held("no quorum"),
        }
        for client in host.clients.values().filter(|_| !host.leaving) {
            agent.request(client.request.clone());
        }
        host.stored = host.stored.max(manager.copy.number());
        let is_stopped = |id: u32, boot: &str, settled: bool| {
            proofs.get(&(id, boot.to_owned())).is_some_and(|needs_time| settled || !needs_time)
        };
        let cluster = Cluster { table: &manager.copy, names: &self.names, is_stopped };
        let commands = agent.step(Duration::from_millis(self.now * STEP), &cluster);
        let unix = if self.no_clock { 0 } else { self.now };
        for command in agent.stamp(&manager.copy, commands, unix) {
            // Some messages are lost.
            if self.random.u32(0..10) > 0 {
                self.group.send(id, (self.now + 1) * STEP, &command);
            }
        }
    }

    /// Hosts where nothing runs, by boot, and whether the proof needs a stable membership.
    fn proofs(&self) -> Proofs {
        let mut proofs = BTreeMap::new();
        for (id, host) in &self.hosts {
            let ended = host.ended.iter().filter(|(_, at)| **at <= self.now);
            for (boot, _) in ended {
                proofs.insert((*id, boot.to_string()), false);
                if boot + 1 == host.boot && !host.up {
                    proofs.insert((*id, String::new()), true);
                }
            }
            // The fence domain records a clean departure, and is lost together with the table.
            // So a table without a report of the host gets no proof.
            if let Some(boot) = host.left {
                proofs.insert((*id, boot.to_string()), true);
            }
        }
        proofs
    }

    /// Starts and ends the commands on a host.
    fn commands(&mut self, id: u32) -> Found {
        let now = self.now;
        let lasts = self.random.u64(1..60);
        let host = self.hosts.get_mut(&id).expect("it exists");
        let mut started = Vec::new();
        let mut ended = Vec::new();
        for (name, client) in &mut host.clients {
            let daemon = host.daemon.as_ref().zip(self.group.managers.get(&id));
            let quorate = daemon.is_some_and(|(_, it)| it.standing == Standing::Acting);
            let status = daemon.and_then(|(agent, it)| agent.status(name, &it.copy));
            match (status, client.runs) {
                (Some(Status::Held(number)), None) if quorate => {
                    if daemon.is_some_and(|(_, it)| is_overtaking(&it.copy, &client.request)) {
                        return Err(format!("{:?} has overtaken another one", client.request));
                    }
                    client.runs = Some((number, now + lasts));
                    started.push((client.request.clone(), number));
                }
                // The command ends some time after the signal.
                (Some(Status::Lost(_)), Some((number, end))) => {
                    client.runs = Some((number, end.min(now + lasts)));
                }
                (Some(Status::Lost(_)), None) => ended.push(name.clone()),
                (Some(_) | None, _) => {}
            }
            if client.runs.is_some_and(|(_, end)| end <= now) {
                ended.push(name.clone());
            }
        }
        for name in ended {
            host.clients.remove(&name);
            if let Some(agent) = &mut host.daemon {
                agent.end(&name);
            }
        }
        if host.leaving && host.clients.is_empty() {
            (host.left, host.leaving) = (host.daemon.take().map(|_| host.boot), false);
            host.restart = now + 100;
        }
        for (request, number) in started {
            self.log(&format!("host {id} starts {request:?} with {number}"));
            self.numbered(&request, number)?;
        }
        Ok(())
    }

    /// Allows the decrease that `docs/locks.md` describes: the clocks are behind, and a new table
    /// continues without hosts that are off. The numbers that other hosts have stored still count.
    /// This must run before the hosts store the grants of the new table.
    fn forget_unavailable_numbers(&mut self) {
        if !self.no_clock {
            return;
        }
        for manager in self.group.managers.values().filter(|it| it.standing == Standing::Acting) {
            let nodes = manager.copy.nodes();
            // Without a report, only a host that is off has a proof: see `proofs`.
            let is_off =
                |id: u32| nodes.get(&id).is_some_and(|it| it.stopped && it.boot.is_empty());
            let others = self.hosts.iter().filter(|(id, _)| !is_off(**id));
            let stored = others.map(|(_, host)| host.stored).max().unwrap_or(0);
            for highest in self.highest.values_mut() {
                *highest = (highest.0.min(stored), highest.1.min(stored));
            }
        }
    }

    fn numbered(&mut self, request: &Request, number: u64) -> Found {
        let highest = self.highest.entry(request.lock.clone()).or_default();
        let before = if request.shared { highest.0 } else { highest.1 };
        highest.1 = highest.1.max(number);
        if !request.shared {
            highest.0 = highest.0.max(number);
        }
        if number > before { Ok(()) } else { Err(format!("number {number} after {before}")) }
    }

    /// Quorate sides fence the others. In two-node mode, one of them wins.
    fn fence(&mut self) {
        if self.random.u32(0..100) > 0 {
            return;
        }
        let side = |side| self.hosts.values().filter(|it| it.up && it.side == side).count();
        let counts = [side(0), side(1)];
        let loser = u32::from(counts[1] <= counts[0]);
        let lost = |(id, host): (&u32, &Host)| (host.side == loser && host.up).then_some(*id);
        if counts.contains(&0) {
            return;
        }
        for id in self.hosts.iter().filter_map(lost).collect::<Vec<_>>() {
            self.crash(id, "is fenced");
        }
    }

    fn check(&self) -> Found {
        let running = |(id, host): (&u32, &Host)| {
            let runs = host.clients.values().filter(|client| client.runs.is_some());
            runs.map(|client| (*id, client.request.clone())).collect::<Vec<_>>()
        };
        let all: Vec<(u32, Request)> = self.hosts.iter().flat_map(running).collect();
        for (index, (host, one)) in all.iter().enumerate() {
            let conflict = |(_, other): &&(u32, Request)| {
                other.lock == one.lock && !(other.shared && one.shared)
            };
            if let Some((other, two)) = all.iter().skip(index + 1).find(conflict) {
                return Err(format!("{one:?} on {host}, {two:?} on {other} run at the same time"));
            }
        }
        Ok(())
    }
}

/// Whether a request was granted before an earlier one for the same lock.
fn is_overtaking(table: &Table, request: &Request) -> bool {
    let before = table.entries().iter().take_while(|entry| entry.request.id != request.id);
    before.filter(|entry| entry.request.lock == request.lock).any(|entry| entry.number == 0)
}
