//! The disk, the hosts and their faults, driven by a queue of events. A run depends only on its
//! seed.

use std::collections::BTreeSet;
use std::time::Duration;

use kit::EventQueue;

use super::cluster::{CONSENSUS, Cluster, Hosts, TOKEN};
use crate::election::{Access, Action, Election, Ring, Role, Settings};
use crate::format::{MAX_NODES, Status};

const INTERVAL: Duration = Duration::from_secs(1);

/// Time until a request reaches the cluster daemon, or an answer the client. They keep their order.
const REQUEST: Duration = Duration::from_millis(10);

/// Interval at which the members check whether their ring fits.
const TICK: Duration = Duration::from_millis(200);

/// Smallest size that holds a status block.
const SECTOR: usize = 112;

/// Lines of the trace in a report.
const TRACE: usize = 80;

/// State of the path from a host to the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Path {
    Fast,
    Slow,
    /// Accesses hang for many seconds.
    Stuck,
    /// Accesses fail, and writes may still take place some time later.
    Failing,
    /// Writes succeed without an effect.
    Losing,
    /// Writes change only half of the sector.
    Tearing,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    Path(usize, Path),
    Pause(usize, Duration),
    /// Only `qdiskd` stops for this time. The cluster daemon continues.
    Hang(usize, Duration),
    /// The host is off for some time.
    Crash(usize),
    /// `qdiskd` is killed, and starts again.
    Restart(usize),
    /// Puts the host on the other side of the network, or back.
    Move(usize),
    Score(usize, bool),
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Event {
    /// Ignored unless it is the latest timer of the host.
    Time(u64),
    Land(Vec<u8>),
    Read(usize),
    Finish {
        is_good: bool,
    },
    Ring,
    Vote {
        ring: u64,
        until: Duration,
    },
    Answer,
    Withdraw,
    Withdrawn,
    Start,
    Boot,
}

#[derive(Debug)]
struct Host {
    election: Option<Election>,
    /// Events of an earlier start are ignored.
    start: u32,
    is_off: bool,
    paused_until: Duration,
    hangs_until: Duration,
    path: Path,
    access: Access,
    /// The latest timer, and its time.
    timer: (u64, Duration),
}

pub(super) struct World {
    seed: u64,
    now: Duration,
    events: EventQueue<Duration, (usize, u32, Event)>,
    hosts: Vec<Host>,
    apart: BTreeSet<usize>,
    cluster: Cluster,
    next_tick: Duration,
    disk: Vec<Vec<u8>>,
    trace: Vec<String>,
}

impl Fault {
    pub(super) fn random(world: &mut World) -> Self {
        let host = world.index(world.hosts.len());
        match world.random(18) {
            0..=6 => {
                let paths = [
                    Path::Fast,
                    Path::Slow,
                    Path::Stuck,
                    Path::Failing,
                    Path::Losing,
                    Path::Tearing,
                ];
                Self::Path(host, paths[world.index(paths.len())])
            }
            7..=9 => Self::Pause(host, Duration::from_millis(world.random(25_000))),
            10 => Self::Crash(host),
            11 => Self::Restart(host),
            12..=14 => Self::Move(host),
            15..=16 => Self::Hang(host, Duration::from_millis(world.random(25_000))),
            _ => Self::Score(host, world.random(2) == 0),
        }
    }
}

impl World {
    /// Two to four hosts.
    pub(super) fn new(seed: u64) -> Self {
        Self::of(seed, 2 + usize::try_from(seed % 3).unwrap_or(0))
    }

    pub(super) fn of(seed: u64, nodes: usize) -> Self {
        let formatted = |node: u32| Status { node, ..Status::default() }.encode(SECTOR);
        let access = Access {
            write_started: Duration::ZERO,
            read_started: Duration::ZERO,
            read_finished: Duration::ZERO,
            sectors: Ok(Vec::new()),
        };
        let host = |_| Host {
            election: None,
            start: 0,
            is_off: false,
            paused_until: Duration::ZERO,
            hangs_until: Duration::ZERO,
            path: Path::Fast,
            access: access.clone(),
            timer: (0, Duration::ZERO),
        };
        let mut world = Self {
            seed: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1,
            now: Duration::ZERO,
            events: EventQueue::default(),
            hosts: (0..nodes).map(host).collect(),
            apart: BTreeSet::new(),
            cluster: Cluster::new(nodes),
            next_tick: Duration::ZERO,
            disk: (1..=16).map(formatted).collect(),
            trace: Vec::new(),
        };
        for host in 0..nodes {
            let delay = world.millis(3000);
            world.schedule(host, delay, Event::Start);
        }
        world
    }

    pub(super) const fn now(&self) -> Duration {
        self.now
    }

    /// A number below `limit` (xorshift).
    pub(super) fn random(&mut self, limit: u64) -> u64 {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        (self.seed >> 16) % limit
    }

    fn index(&mut self, limit: usize) -> usize {
        let limit = u64::try_from(limit).unwrap_or(1);
        usize::try_from(self.random(limit)).unwrap_or(0)
    }

    fn millis(&mut self, limit: u64) -> Duration {
        Duration::from_millis(self.random(limit))
    }

    fn schedule(&mut self, host: usize, delay: Duration, event: Event) {
        let start = self.hosts[host].start;
        self.events.push(self.now + delay, (host, start, event));
    }

    fn state(&self) -> Hosts {
        let runs = |host: &usize| {
            let Host { is_off, paused_until, .. } = &self.hosts[*host];
            !is_off && *paused_until <= self.now
        };
        Hosts { running: (0..self.hosts.len()).filter(runs).collect(), apart: self.apart.clone() }
    }

    /// Processes all events until this time, and checks the votes after each that can change them.
    pub(super) fn run_until(&mut self, end: Duration) -> Result<(), String> {
        loop {
            let next = self.events.next_time().unwrap_or(end);
            if self.next_tick.min(next) >= end {
                self.now = end;
                return Ok(());
            }
            let mut is_relevant = true;
            if self.next_tick <= next {
                self.now = self.next_tick;
                self.next_tick += TICK;
                let delay = self.millis(u64::try_from(CONSENSUS.as_millis()).unwrap_or(1));
                let hosts = self.state();
                for host in self.cluster.form(self.now, &hosts, delay) {
                    self.note(host, "has a new ring");
                    let delay = self.millis(20);
                    self.schedule(host, delay, Event::Ring);
                }
            } else if let Some((now, (host, start, event))) = self.events.pop() {
                self.now = now;
                is_relevant = matches!(event, Event::Vote { .. });
                self.dispatch(host, start, event);
            }
            if !is_relevant {
                continue;
            }
            let hosts = self.state();
            self.cluster.announce(self.now, &hosts);
            if let Some((one, other)) = self.cluster.conflict(self.now, &hosts) {
                return Err(self.report(&format!("{one} and {other} count the votes")));
            }
        }
    }

    fn dispatch(&mut self, host: usize, start: u32, event: Event) {
        // The disk does not depend on the host.
        if let Event::Land(sector) = event {
            self.disk[host] = sector;
            return;
        }
        if event == Event::Boot {
            self.hosts[host].is_off = false;
            self.cluster.restart(host);
            return self.schedule(host, Duration::from_secs(2), Event::Start);
        }
        let Host { start: current, is_off, paused_until, hangs_until, .. } = self.hosts[host];
        if start != current || is_off {
            return;
        }
        let needs_program = !matches!(event, Event::Read(_) | Event::Vote { .. } | Event::Withdraw);
        let resumes = if needs_program { paused_until.max(hangs_until) } else { paused_until };
        if resumes > self.now {
            return self.schedule(host, resumes - self.now, event);
        }
        if let Event::Read(of) = event {
            if let Ok(sectors) = &mut self.hosts[host].access.sectors {
                self.disk[of].clone_into(&mut sectors[of]);
            }
            return;
        }
        if let Event::Time(timer) = event {
            if timer != self.hosts[host].timer.0 {
                return;
            }
            self.hosts[host].timer.1 = Duration::ZERO;
        }
        self.handle(host, &event);
        self.act(host);
    }

    fn handle(&mut self, host: usize, event: &Event) {
        let now = self.now;
        if *event == Event::Start {
            return self.start(host);
        }
        let ring = &self.cluster.daemons[host].ring;
        let (generation, first) = (ring.generation, ring.members.first().copied().unwrap_or(0));
        let members = ring.members.iter().map(|it| id(*it)).collect();
        let Host { election, access, .. } = &mut self.hosts[host];
        let Some(election) = election else { return };
        match *event {
            Event::Time(_) => election.on_time(now, now.as_secs()),
            Event::Ring => {
                election.on_ring(now, Ring { generation, representative: id(first), members });
            }
            Event::Finish { is_good } => {
                access.read_finished = now;
                let mut access = access.clone();
                if !is_good {
                    access.sectors = Err(std::io::Error::other("input/output error").into());
                }
                election.on_access(now, &access);
            }
            Event::Answer => election.on_answer(),
            Event::Withdrawn => election.on_withdrawn(now),
            Event::Vote { ring, until } => {
                if ring == generation {
                    let before = self.cluster.daemons[host].vote.replace(until);
                    if before.is_none() {
                        self.note(host, "votes");
                    }
                }
                self.schedule(host, REQUEST, Event::Answer);
            }
            Event::Withdraw => {
                self.cluster.daemons[host].vote = None;
                self.schedule(host, REQUEST, Event::Withdrawn);
            }
            Event::Land(_) | Event::Read(_) | Event::Start | Event::Boot => {}
        }
    }

    fn start(&mut self, host: usize) {
        let settings = Settings {
            me: id(host),
            nodes: (0..self.hosts.len()).map(id).collect(),
            interval: INTERVAL,
            // The election is short, so that safety depends on the claims alone.
            tko: 6,
            tko_up: 1,
            upgrade_wait: 1,
            master_wait: 2,
            ring_timeout: TOKEN + CONSENSUS,
            sector: SECTOR,
        };
        let mut election = Election::new(settings, 1 + self.random(u64::MAX));
        election.on_score(self.now, 1, true);
        self.hosts[host].election = Some(election);
        self.note(host, "starts");
        self.schedule(host, Duration::ZERO, Event::Ring);
    }

    /// Carries out the actions of a node, and schedules its next call.
    fn act(&mut self, host: usize) {
        while let Some(action) = self.hosts[host].election.as_mut().and_then(Election::poll) {
            match action {
                Action::Access(sector) => self.access(host, &sector),
                Action::Vote { ring: (ring, _), until } => {
                    self.schedule(host, REQUEST, Event::Vote { ring, until });
                }
                Action::Withdraw => self.schedule(host, REQUEST, Event::Withdraw),
                Action::Lost(_) => {}
                Action::Log(text) => self.note(host, &text),
            }
        }
        let Some(election) = &self.hosts[host].election else { return };
        let deadline = election.deadline();
        if deadline != Duration::MAX && deadline != self.hosts[host].timer.1 {
            let timer = self.hosts[host].timer.0 + 1;
            self.hosts[host].timer = (timer, deadline);
            self.schedule(host, deadline.saturating_sub(self.now), Event::Time(timer));
        }
    }

    /// Writes a sector, then reads all blocks one after the other.
    fn access(&mut self, host: usize, sector: &[u8]) {
        let path = self.hosts[host].path;
        let limit = match path {
            Path::Slow => 3000,
            Path::Stuck => 20_000,
            Path::Fast | Path::Failing | Path::Losing | Path::Tearing => 50,
        };
        let (landed, written) = (self.millis(limit), self.millis(limit));
        let written = landed + written;
        let torn = [&sector[..SECTOR / 2], &self.disk[host][SECTOR / 2..]].concat();
        match path {
            Path::Losing => {}
            Path::Tearing => self.schedule(host, landed, Event::Land(torn)),
            Path::Failing => {
                if self.random(3) == 0 {
                    self.schedule(host, landed * 20, Event::Land(sector.to_vec()));
                }
            }
            Path::Fast | Path::Slow | Path::Stuck => {
                self.schedule(host, landed, Event::Land(sector.to_vec()));
            }
        }
        let mut read = written;
        for of in 0..self.hosts.len() {
            read += self.millis(limit.min(1000));
            self.schedule(host, read, Event::Read(of));
        }
        self.schedule(host, read, Event::Finish { is_good: path != Path::Failing });
        self.hosts[host].access = Access {
            write_started: self.now,
            read_started: self.now + written,
            read_finished: Duration::ZERO,
            sectors: Ok(self.disk[..MAX_NODES].to_vec()),
        };
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        self.trace.push(format!("{:?} {fault:?}", self.now));
        match fault {
            Fault::Path(host, path) => self.hosts[host].path = path,
            Fault::Pause(host, span) => self.hosts[host].paused_until = self.now + span,
            Fault::Hang(host, span) => self.hosts[host].hangs_until = self.now + span,
            Fault::Crash(host) if self.hosts[host].is_off => {}
            Fault::Crash(host) => {
                self.hosts[host].is_off = true;
                self.hosts[host].election = None;
                self.hosts[host].start += 1;
                let delay = self.millis(60_000);
                self.schedule(host, Duration::from_secs(5) + delay, Event::Boot);
            }
            Fault::Restart(host) => {
                // The kernel ends a process only after its access, and then the connection.
                let is_idle = |it: &Election| it.writing.is_none();
                if self.hosts[host].election.as_ref().is_some_and(is_idle) {
                    self.hosts[host].start += 1;
                    self.hosts[host].election = None;
                    self.cluster.daemons[host].vote = None;
                    self.schedule(host, Duration::from_millis(200), Event::Start);
                }
            }
            Fault::Move(host) => {
                if !self.apart.remove(&host) {
                    self.apart.insert(host);
                }
            }
            Fault::Score(host, is_enough) => {
                if let Some(election) = &mut self.hosts[host].election {
                    election.on_score(self.now, is_enough.into(), is_enough);
                    self.act(host);
                }
            }
        }
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        self.trace.push(format!("{:?} healed", self.now));
        self.apart.clear();
        for host in 0..self.hosts.len() {
            self.hosts[host].path = Path::Fast;
            self.hosts[host].paused_until = self.now;
            self.hosts[host].hangs_until = self.now;
            self.inject(Fault::Score(host, true));
        }
    }

    /// Whether all hosts are running in one ring and count the votes.
    pub(super) fn all_count(&self) -> bool {
        (0..self.hosts.len()).all(|host| {
            self.cluster.counts(host)
                && self.cluster.daemons[host].ring.members.len() == self.hosts.len()
        })
    }

    /// The master of the disk, if its votes count.
    pub(super) fn master(&self) -> Option<usize> {
        let is_master = |host: &usize| {
            let role = self.hosts[*host].election.as_ref().map(Election::role);
            role == Some(Role::Master) && self.cluster.daemons[*host].vote.is_some()
        };
        (0..self.hosts.len()).find(is_master)
    }

    /// Stops `qdiskd` cleanly. Returns its last block, if it has finished after half an interval.
    pub(super) fn stop(&mut self, host: usize) -> Option<Status> {
        self.hosts[host].election.as_mut()?.stop(self.now);
        self.act(host);
        self.run_until(self.now + INTERVAL / 2).expect("no violation");
        self.hosts[host].election.take().filter(Election::is_stopped)?;
        Status::decode(&self.disk[host])
    }

    fn note(&mut self, host: usize, what: &str) {
        self.trace.push(format!("{:?} {host} {what}", self.now));
    }

    pub(super) fn report(&self, what: &str) -> String {
        let first = self.trace.len().saturating_sub(TRACE);
        format!("{what} at {:?}\n{}", self.now, self.trace[first..].join("\n"))
    }
}

/// Node id of a host.
fn id(host: usize) -> u32 {
    u32::try_from(host).unwrap_or(0) + 1
}
