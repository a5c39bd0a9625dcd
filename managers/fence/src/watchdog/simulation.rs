//! Simulates the loss of a node with a watchdog on a virtual clock. The node is cut off, is asked
//! to reset itself, or returns; its process and that of the judging node are paused; its watchdog
//! expires late. Its `fenced` is killed, which closes the device and so restarts the timeout, and
//! may start again.
//!
//! Property: no node is reported as stopped before its watchdog has expired, and every lost node is
//! reported in the end. Planted bugs show that violations are found.
//!
//! `SEEDS=0..100000 cargo test -p fence no_node_is_reported` simulates more losses.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use runtime::planted::plant;
use runtime::replica::Shared;

use super::feeder::Feeder;
use super::judge::Judge;
use super::table::{Command, Table};
use super::{millis, reset_limit};

/// Number of simulated losses.
const SEEDS: u64 = 1000;

/// Plausible bugs, and the violation that reveals each of them.
const BUGS: [(&str, &str); 8] = [
    ("CloseIgnored", "still runs"),
    ("GraceIgnored", "still runs"),
    ("OpensUnannounced", "still runs"),
    ("RenewalsStayValid", "still runs"),
    ("FeedsWithoutQuorum", "still runs"),
    ("CondemnedNodeRenews", "never reported"),
    ("LimitIsTimeout", "still runs"),
    ("NoQuery", "still runs"),
];

const STEP: Duration = Duration::from_millis(100);

/// Ids of the judging node, of another one in its partition, and of the lost node.
const JUDGE: u32 = 1;
const OTHER: u32 = 2;
const LOST: u32 = 3;

/// Times of all events.
#[derive(Debug)]
struct Plan {
    token: Duration,
    grace: Duration,
    timeout: Duration,
    /// Its `fenced` is killed, together with the process that holds the device.
    killed: Option<Duration>,
    /// A new `fenced` starts, with a longer timeout.
    restarted: Option<Duration>,
    /// The other nodes have a view without the node. `None`: the node is asked to reset itself.
    lost: Option<Duration>,
    /// The node notices that it is alone. Until then, it receives its own renewals.
    alone: Duration,
    returns: Option<Duration>,
    /// Pauses of the two processes.
    pauses: [Range<Duration>; 2],
    /// Number of steps until the lost node receives a state.
    latency: usize,
    /// How late the watchdog expires.
    late: Duration,
    requested: Duration,
}

impl Plan {
    fn draw(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut between = |range: Range<u64>| Duration::from_millis(random.u64(range));
        let token = between(1000..10_000);
        let grace =
            if between(0..2).is_zero() { Duration::ZERO } else { token + between(0..40_000) };
        let silence = token.max(grace);
        // An operator may configure a timeout that ignores the grace.
        let covered = if between(0..2).is_zero() { token } else { silence };
        let timeout = ((token + covered) * 3 / 2 + between(0..5000)).as_secs().max(10);
        let timeout = Duration::from_secs(timeout);
        let lost = between(20_000..30_000);
        let alone = lost + between(0..millis(silence));
        // The times just before and after the loss are the interesting ones.
        let mut pause = || {
            let from = if between(0..2).is_zero() { 15_000..90_000 } else { 18_000..32_000 };
            let from = between(from);
            from..from + between(0..30_000)
        };
        let mut pauses = [pause(), pause()];
        // The worst close comes just before the watchdog expires.
        let killed = match between(0..3).as_millis() {
            0 => alone + timeout - between(0..millis(timeout) / 5),
            1 => {
                // A renewal is received just before the watchdog expires, too.
                pauses[1] = lost..lost + timeout - between(0..millis(timeout) / 4);
                pauses[1].end + timeout - between(0..millis(timeout) / 10)
            }
            _ => lost + between(0..millis(timeout)),
        };
        let restarted = killed + between(100..3000);
        let returns = lost + between(0..millis(timeout) * 2);
        if between(0..8).is_zero() {
            // The judge misses the return of the node, and resumes after the limit.
            let from = lost + between(1000..3000);
            pauses[0] = from..from + reset_limit(timeout, silence) + between(0..5000);
        }
        let late = timeout.mul_f64(between(0..50).as_secs_f64());
        let latency = random.usize(1..10);
        let (is_cut, is_back) = (random.u8(0..4) > 0, random.bool());
        let is_killed = random.bool();
        Self {
            token,
            grace,
            timeout,
            killed: is_killed.then_some(killed),
            restarted: (is_killed && random.bool()).then_some(restarted),
            lost: is_cut.then_some(lost),
            alone,
            returns: Some(returns).filter(|at| is_cut && is_back && *at > alone),
            pauses,
            latency,
            late,
            requested: lost,
        }
    }
}

struct World {
    plan: Plan,
    /// The table of the quorate partition, and the copy of the lost node.
    table: Table,
    copy: Table,
    /// State that the judge reacts to in the next step.
    seen: Table,
    /// States that the lost node has not received yet.
    in_transit: VecDeque<(bool, Table)>,
    /// `None` while `fenced` does not run.
    feeder: Option<Feeder>,
    /// Whether `fenced` has the device open.
    is_open: bool,
    /// Timeout of the device.
    timeout: Duration,
    judge: Judge,
    is_requested: bool,
    /// Last time that the watchdog was fed.
    fed: Duration,
    /// When the watchdog has expired.
    reset: Option<Duration>,
}

/// Whether an event is due in the present step.
fn is_now(now: Duration, at: Duration) -> bool {
    now >= at && now < at + STEP
}

/// The feeder of a `fenced` that starts on the lost node.
fn feeder(plan: &Plan, now: Duration) -> Feeder {
    let mut feeder = Feeder::new(LOST, "boot".to_owned(), millis(now));
    feeder.set_name("node3".to_owned());
    feeder.set_timers(plan.token, plan.grace);
    feeder
}

impl World {
    fn new(plan: Plan) -> Self {
        let mut judge = Judge::new(JUDGE, 0);
        judge.set_token(plan.token);
        judge.set_grace(plan.grace);
        Self {
            feeder: Some(feeder(&plan, Duration::ZERO)),
            is_open: false,
            timeout: plan.timeout,
            plan,
            table: Table::default(),
            copy: Table::default(),
            seen: Table::default(),
            in_transit: VecDeque::new(),
            judge,
            is_requested: false,
            fed: Duration::ZERO,
            reset: None,
        }
    }

    /// Returns the first violation.
    fn run(mut self) -> Option<String> {
        let end = self.plan.requested + reset_limit(self.plan.timeout * 3, self.plan.grace);
        let end = end.max(self.plan.pauses[0].end) + Duration::from_secs(100);
        let mut now = Duration::ZERO;
        while now < end {
            now += STEP;
            self.change_view(now);
            if now > self.fed + self.timeout + self.plan.late {
                self.reset.get_or_insert(now);
            }
            self.kill_or_restart(now);
            if !self.plan.pauses[1].contains(&now) && self.reset.is_none() {
                self.step_lost_node(now);
            }
            if self.plan.pauses[0].contains(&now) {
                continue;
            }
            let seen = std::mem::replace(&mut self.seen, self.table.clone());
            let is_lost = seen.nodes().get(&LOST).is_some_and(|node| !node.present);
            let is_seen = self.plan.lost.is_none() || is_lost;
            if now >= self.plan.requested && is_seen && !self.is_requested {
                self.is_requested = true;
                let requested = self.judge.request(0, "node3", "boot", &seen);
                // A `fenced` that starts again reports that its watchdog is not running.
                if let Err(why) = requested {
                    return self.plan.restarted.is_none().then(|| why.to_string());
                }
            }
            let (commands, replies) = self.judge.step(now, true, &seen);
            commands.into_iter().for_each(|command| self.table.on_command(JUDGE, command));
            match replies.into_iter().next() {
                Some((_, Ok(_))) if self.reset.is_none() => {
                    return Some(format!("at {now:?}: reported, but still runs: {:?}", self.plan));
                }
                Some((_, Err(why))) if self.plan.returns.or(self.plan.restarted).is_none() => {
                    return Some(format!("at {now:?}: never reported: {why}: {:?}", self.plan));
                }
                Some(_) => return None,
                None => {}
            }
        }
        // A paused judge may have missed a short absence.
        let is_missed = self.plan.returns.is_some() && !self.is_requested;
        (!is_missed).then(|| format!("never reported: {:?}", self.plan))
    }

    fn kill_or_restart(&mut self, now: Duration) {
        if self.plan.killed.is_some_and(|at| is_now(now, at)) {
            self.feeder = None;
            self.in_transit.clear();
            if std::mem::take(&mut self.is_open) {
                self.fed = now;
            }
        } else if self.plan.restarted.is_some_and(|at| is_now(now, at)) {
            self.feeder = Some(feeder(&self.plan, now));
        }
    }

    fn change_view(&mut self, now: Duration) {
        let is_lost = self.reset.is_some_and(|at| is_now(now, at + self.plan.token));
        if self.plan.lost.is_some_and(|at| is_now(now, at)) || is_lost {
            self.copy = self.table.clone();
            self.table.on_view([(JUDGE, 1), (OTHER, 1)].into_iter());
        } else if self.plan.returns.is_some_and(|at| is_now(now, at)) && self.reset.is_none() {
            self.table.on_view([(JUDGE, 1), (OTHER, 1), (LOST, 1)].into_iter());
        }
    }

    fn step_lost_node(&mut self, now: Duration) {
        let Plan { lost, alone, returns, .. } = self.plan;
        let is_cut = lost.is_some_and(|at| now >= at) && returns.is_none_or(|at| now < at);
        let acts = !is_cut || now < alone;
        let current = if is_cut { &self.copy } else { &self.table };
        self.in_transit.push_back((acts, current.clone()));
        if self.in_transit.len() <= self.plan.latency {
            return;
        }
        let (acts, seen) = self.in_transit.pop_front().unwrap_or_default();
        let Some(feeder) = &mut self.feeder else { return };
        if !self.is_open && acts && feeder.is_released(&seen) {
            let is_restart = self.plan.restarted.is_some_and(|at| now >= at);
            self.timeout = self.plan.timeout * if is_restart { 3 } else { 1 };
            feeder.set_watchdog(Some(self.timeout), String::new());
            (self.is_open, self.fed) = (true, now);
        }
        let (feeds, command) = feeder.step(now, acts, &seen);
        if feeds {
            self.fed = now;
        }
        // Delivery is safe: the node receives no such command that the others have missed.
        if is_cut && matches!(command, Some(Command::Disarm { .. })) {
            return;
        }
        let reached = if is_cut { &mut self.copy } else { &mut self.table };
        let deliver = |command: Command| reached.on_command(LOST, command);
        command.into_iter().for_each(deliver);
    }
}

fn violation(seed: u64) -> Option<String> {
    World::new(Plan::draw(seed)).run()
}

#[test]
#[ignore = "slow"]
fn no_node_is_reported_as_stopped_before_its_watchdog_has_expired() {
    kit::check_seeds(kit::seeds(0..SEEDS), |seed| violation(seed).map_or(Ok(()), Err));
}

#[test]
#[ignore = "slow"]
fn every_planted_watchdog_bug_is_found() {
    kit::check_bugs(BUGS, |(bug, expected)| {
        kit::find_bug(bug, 0..SEEDS, |seed, bug| {
            plant(bug);
            violation(seed).filter(|why| bug.is_none() || why.contains(expected))
        })
    });
}
