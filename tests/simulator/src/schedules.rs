//! Random schedules of bypasses on bare rings of three to five nodes.
//!
//! In a world with a clock and latencies, rival tokens and late frames are rare. Here any packet
//! may arrive at any time or never, and any member may be bypassed at any moment. The ring then
//! either heals, or splits at random, and further splits interrupt its recovery.

pub mod rings;

use core::time::Duration;

use totem::wire::{Packet, Signal};
use totem::{Guarantee, Input, Limits, Plant, Seq, Timing, Tuning};

use self::rings::{Parcel, Rings};
use crate::check::{Breach, CheckResult, self_delivery};
use crate::rng::Rng;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Timers of a ring that forms or ends. Only false alarms start a bypass.
pub const BRISK: Timing = Timing {
    token: ms(200),
    grace: Duration::ZERO,
    retransmit: ms(10),
    hold: ms(20),
    join: ms(20),
    consensus: ms(100),
    beacon: ms(100),
    probe: ms(20),
    bypass: Some(Duration::from_secs(3_600)),
};

/// Timers of a ring that never ends by itself.
const PATIENT: Timing = Timing { token: Duration::from_secs(3_600), ..BRISK };

/// A possible next step of a schedule.
#[derive(Clone, Copy, Debug)]
enum Step {
    Token,
    Frame,
    Signal,
    Timer,
    Send,
    Alarm,
    Answer,
}

/// One run.
struct Schedule {
    rng: Rng,
    net: Rings,
    limits: Limits,
    /// Packets that may still arrive.
    tokens: Vec<Parcel>,
    frames: Vec<Parcel>,
    signals: Vec<Parcel>,
    /// Number of the partition of each node.
    sides: Vec<usize>,
}

/// Plays the schedule of this seed, and returns the number of bypasses.
///
/// # Errors
/// The first violation.
pub fn play(seed: u64, plant: Plant) -> Result<u64, Breach> {
    let mut rng = Rng::new(seed);
    let nodes = rng.pick(&[3, 3, 4, 4, 5]);
    let limits = Limits {
        window: 16,
        per_turn: rng.pick(&[2, 4, 16]),
        accelerated: 2,
        span: rng.pick(&[64, 256]),
        first: Seq::new(rng.pick(&[0, u32::MAX - 20])),
        ..Limits::for_packet(300)
    };
    let net = Rings::new(nodes, BRISK, limits, plant);
    let (tokens, frames, signals) = (Vec::new(), Vec::new(), Vec::new());
    let mut it = Schedule { rng, net, limits, tokens, frames, signals, sides: vec![0; nodes] };
    it.run_until(ms(2_000), Schedule::is_settled)?;
    it.run_until(ms(60), |_| false)?;
    it.retune(PATIENT);
    it.shuffle()?;
    let bypasses = it.net.rings[0].stats().bypasses;
    if it.rng.once_in(8) { it.heal() } else { it.split() }.map(|()| bypasses)
}

impl Schedule {
    fn node(&mut self) -> usize {
        self.rng.size(0, self.sides.len() - 1)
    }

    fn retune(&mut self, timing: Timing) {
        let Limits { window, per_turn, accelerated, .. } = self.limits;
        let tuning = Tuning { timing, window, per_turn, accelerated, weight: 1 };
        for node in 0..self.sides.len() {
            self.net.rings[node].retune(self.net.now, tuning).expect("the settings are valid");
            self.net.settle(node);
        }
    }

    // -- packets in any order ---------------------------------------------------------------

    fn shuffle(&mut self) -> CheckResult {
        let weights = [
            (Step::Token, 12),
            (Step::Frame, self.rng.pick(&[2, 8, 30])),
            (Step::Signal, self.rng.pick(&[1, 6])),
            (Step::Timer, 3),
            (Step::Send, self.rng.pick(&[2, 6])),
            (Step::Alarm, self.rng.pick(&[2, 6, 16])),
            (Step::Answer, self.rng.pick(&[1, 8])),
        ];
        let repeat = |(step, weight)| core::iter::repeat_n(step, weight);
        let steps: Vec<Step> = weights.into_iter().flat_map(repeat).collect();
        let (safe, mut slow) = (self.rng.pick(&[0, 0, 100_000, 500_000]), self.node());
        let max = self.rng.pick(&[60, 150, 400]);
        for _ in 0..self.rng.size(10, max) {
            if self.rng.once_in(30) {
                slow = self.node();
            }
            self.sort_sent();
            let step = self.rng.pick(&steps);
            self.take(step, slow, safe);
            self.net.result.clone()?;
        }
        self.sort_sent();
        Ok(())
    }

    fn sort_sent(&mut self) {
        for parcel in core::mem::take(&mut self.net.sent) {
            let list = match Packet::decode(&parcel.bytes) {
                Ok(Packet::Token(_)) => &mut self.tokens,
                Ok(Packet::Frame(_)) => &mut self.frames,
                Ok(Packet::Signal(_)) => &mut self.signals,
                Ok(_) | Err(_) => continue,
            };
            if !list.iter().any(|it| it.to == parcel.to && it.bytes == parcel.bytes) {
                list.push(parcel);
            }
        }
    }

    /// Packets rarely reach the `slow` node. `safe` is the share of safe messages, per million.
    fn take(&mut self, step: Step, slow: usize, safe: u32) {
        let node = self.node();
        let list = match step {
            Step::Token => &mut self.tokens,
            Step::Frame => &mut self.frames,
            Step::Signal => &mut self.signals,
            Step::Timer => {
                self.net.now = self.net.now + ms(8);
                return self.net.handle(node, Input::Timeout);
            }
            Step::Send => {
                let is_safe = self.rng.chance(safe);
                let guarantee = if is_safe { Guarantee::Safe } else { Guarantee::Agreed };
                return self.net.multicast(node, guarantee, self.rng.pick(&[8, 8, 237, 237, 400]));
            }
            Step::Alarm => return self.net.handle(node, Input::FalseAlarm),
            Step::Answer => return self.answer(node),
        };
        if !list.is_empty() {
            let at = self.rng.size(0, list.len() - 1);
            if list[at].to != slow || self.rng.once_in(8) {
                self.net.receive(list.swap_remove(at));
            }
        }
    }

    /// The node receives an answer of its successor to a probe.
    fn answer(&mut self, to: usize) {
        let bytes = Packet::Signal(Signal::Answer(1)).encode();
        self.net.receive(Parcel { from: (to + 1) % self.sides.len(), to, bytes });
    }

    // -- the end ----------------------------------------------------------------------------

    /// Delivers packets in order and within their partition, until `is_done` or for this time.
    fn run_until(&mut self, span: Duration, mut is_done: impl FnMut(&Self) -> bool) -> CheckResult {
        let end = self.net.now + span;
        while self.net.now < end && !is_done(self) {
            match self.net.sent.pop_front() {
                Some(parcel) if self.sides[parcel.from] == self.sides[parcel.to] => {
                    self.net.now = self.net.now + Duration::from_micros(50);
                    self.net.receive(parcel);
                }
                Some(_) => {}
                None => self.net.fire_timer(),
            }
            self.net.result.clone()?;
        }
        Ok(())
    }

    /// Whether each partition has one ring, and each node has delivered its own messages.
    fn is_settled(&self) -> bool {
        let history = &self.net.history;
        (0..self.sides.len()).all(|node| {
            let side = (0..self.sides.len()).filter(|&it| self.sides[it] == self.sides[node]);
            let ring = self.net.rings[node].in_use();
            ring.is_some_and(|ring| history.rings[&ring].members == side.collect())
                && self_delivery::outstanding(history, node).next().is_none()
        })
    }

    /// All members must deliver all messages, without a new ring.
    fn heal(&mut self) -> CheckResult {
        let before = self.net.installed;
        let waiting = [&mut self.tokens, &mut self.frames, &mut self.signals];
        self.net.sent.extend(waiting.into_iter().flat_map(core::mem::take));
        self.retune(Timing { bypass: Some(ms(20)), ..PATIENT });
        (0..self.sides.len()).for_each(|node| self.answer(node));
        let is_complete = |it: &Self| {
            let history = &it.net.history;
            let all: usize = history.sent.iter().map(Vec::len).sum();
            let count = |node| history.local_ring(node).map(|local| local.regular.len());
            (0..it.sides.len()).all(|node| count(node) == Some(all))
        };
        self.run_until(ms(5_000), is_complete)?;
        require(is_complete(self) && self.net.installed == before, "a member does not catch up")
    }

    /// The ring ends, and up to two further splits interrupt the recovery.
    fn split(&mut self) -> CheckResult {
        self.retune(BRISK);
        let mut parts = self.rng.pick(&[1, 2, 2, 3]);
        for round in 0..=self.rng.pick(&[0, 1, 1, 2]) {
            self.sides = self.sides.iter().map(|_| self.rng.size(1, parts)).collect();
            parts = 3;
            for node in (0..self.sides.len()).filter(|_| round == 0) {
                self.net.rings[node].gather(self.net.now);
                self.net.settle(node);
            }
            self.deliver_some_frames();
            let (installed, recoveries) = (self.net.installed, self.recoveries());
            let mut steps = self.rng.pick(&[usize::MAX, 12, 40, 100]);
            steps = self.rng.size(0, steps.min(400));
            self.run_until(ms(1_000), |it| {
                steps = steps.saturating_sub(usize::from(it.recoveries() > recoveries));
                let is_shared = |ring: &totem::Ring| ring.status().members.len() > 1;
                steps == 0 || it.net.installed > installed && it.net.rings.iter().any(is_shared)
            })?;
        }
        self.run_until(ms(10_000), Self::is_settled)?;
        require(self.is_settled(), "a node has no ring, or has not delivered an own message")
    }

    fn recoveries(&self) -> u64 {
        self.net.rings.iter().map(|ring| ring.stats().recoveries).sum()
    }

    /// Frames of the old ring arrive late.
    fn deliver_some_frames(&mut self) {
        let share = self.rng.pick(&[0, 0, 200_000, 700_000]);
        for parcel in core::mem::take(&mut self.frames) {
            if self.rng.chance(share) {
                self.net.receive(parcel);
            } else {
                self.frames.push(parcel);
            }
        }
    }
}

fn require(holds: bool, detail: &str) -> CheckResult {
    if holds { Ok(()) } else { Err(Breach { detail: detail.into(), ..Breach::default() }) }
}
