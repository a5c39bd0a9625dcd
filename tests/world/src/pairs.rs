//! Two nodes without a third vote lose contact, or one of them loses its power. This world has only
//! `fenced`, and exact times: those at which each side notices the loss, and those of the devices.
//!
//! Firewalls drop or reject packets, in one direction or both. Devices need long for a login and
//! for the switching. Some report a running node as off, and then succeed without an effect. Each
//! `fenced` may restart after the loss, with only its stored ports.
//!
//! Properties: a node that counts as stopped is off, and the preferred node alone survives a race.

use std::collections::BTreeSet;
use std::time::Duration;

use fence::domain::{Command, Domain, FenceAttempt, Host, Report, Seen};
use fence::node_agent::{Action, Delays, HEAD_START, Input, NodeAgent, PortAnswers};
use fence::plan::{Device, Method, NodePlan, Plan};
use runtime::now::Now;
use runtime::planted::plant;
use runtime::replica::Shared;

/// Step of the clock, time of the fault, and end of a run, in milliseconds.
const STEP: u64 = 100;
const FAULT: u64 = 1000;
const END: u64 = 150_000;

/// The device of the first method, which may lie, and that of the second one.
const FIRST: &str = "first";
const SPARE: &str = "spare";

/// How a host and its devices behave. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
struct Draw {
    services: u32,
    /// The attribute `delay` of its devices, in seconds.
    delay: u64,
    has_spare: bool,
    /// Its first device reports it as off, and does not switch it.
    lies: bool,
    /// Time until a device answers or has accepted a request, and from then until the power drops.
    login: u64,
    switching: u64,
    /// Time from the fault until this host has lost the other one.
    notices: u64,
    /// The other host refuses the packets of this one.
    is_refused: bool,
}

/// A running fence agent.
struct Call {
    shooting: FenceAttempt,
    /// The time of its request, unless it switches nothing.
    requests: Option<u64>,
    ends: u64,
    worked: bool,
}

struct Node {
    draw: Draw,
    agent: NodeAgent,
    domain: Domain,
    calls: Vec<Call>,
    loses_power: Option<u64>,
}

/// The nodes have the ids 1 and 2, and the indexes 0 and 1.
struct Pair {
    nodes: [Node; 2],
    delays: Delays,
    now: u64,
}

fn id(index: usize) -> u32 {
    u32::try_from(index + 1).expect("there are two")
}

fn report(members: [bool; 2], silent: bool) -> Report {
    let seen = |(index, member)| {
        let id = id(index);
        Seen { id, name: format!("node{id}"), member, silent, left: false }
    };
    let nodes = members.into_iter().enumerate().map(seen).collect();
    Report { generation: 1, nodes, contest: true, clean_start: false }
}

fn start(index: usize, draws: [Draw; 2], delays: Delays) -> NodeAgent {
    let node = |(index, draw): (usize, Draw)| {
        let method = |name: &&str| {
            let (name, arguments) =
                ((*name).to_owned(), vec![("delay".into(), draw.delay.to_string())]);
            let device =
                Device { name: name.clone(), agent: name.clone(), arguments, action: None };
            Method { name, devices: vec![device] }
        };
        let methods =
            [FIRST, SPARE].iter().take(1 + usize::from(draw.has_spare)).map(method).collect();
        NodePlan { id: id(index), name: String::new(), methods, unfence: Vec::new() }
    };
    let plan = Plan { nodes: draws.into_iter().enumerate().map(node).collect() };
    let host = Host { name: format!("node{}", id(index)), boot: "first".to_owned(), at: 0 };
    let mut agent = NodeAgent::new(id(index), host, delays, plan);
    agent.set_weight(draws[index].services);
    agent
}

impl Draw {
    fn new(rng: &mut fastrand::Rng, token: u64) -> Self {
        let is_refused = rng.u32(0..3) == 0;
        // Each packet that still arrives ends the suspicion after a refusal.
        let latest = if rng.bool() { 500 } else { token };
        Self {
            services: rng.u32(0..3),
            delay: if rng.u32(0..6) == 0 { rng.u64(1..20) } else { 0 },
            has_spare: rng.bool(),
            lies: rng.u32(0..4) == 0,
            login: if rng.bool() { rng.u64(0..500) } else { rng.u64(500..8000) },
            switching: if rng.bool() { 10_000 } else { rng.u64(100..10_000) },
            // A node that still receives packets waits for the consensus timeout as well.
            notices: if is_refused { rng.u64(0..latest) } else { token + rng.u64(0..=1500) },
            is_refused,
        }
    }

    const fn can_be_fenced(self) -> bool {
        !self.lies || self.has_spare
    }
}

impl Pair {
    fn new(rng: &mut fastrand::Rng) -> Self {
        let token = rng.choice([1000, 3000, 10_000, 10_000, 20_000]).expect("there are some");
        let delays = Delays {
            post_fail: Duration::from_secs(if rng.bool() { 0 } else { rng.u64(1..20) }),
            post_join: Duration::from_secs(6),
            retry: Duration::from_secs(3),
            contest: HEAD_START,
            silence: Duration::from_millis(token),
            agents: Duration::from_secs(60),
        };
        let draws = [(); 2].map(|()| Draw::new(rng, token));
        let node = |index: usize| {
            let mut domain = Domain::default();
            domain.on_rules(<Domain as Shared>::RULES);
            domain.on_view([(1, 1), (2, 1)]);
            let agent = start(index, draws, delays);
            Node { draw: draws[index], agent, domain, calls: Vec::new(), loses_power: None }
        };
        let mut pair = Self { nodes: [0, 1].map(node), delays, now: 0 };
        (0..2).for_each(|index| pair.step(index, Input::Seen(report([true; 2], true))));
        pair
    }

    fn runs(&self, index: usize) -> bool {
        self.nodes[index].loses_power.is_none_or(|at| self.now < at)
    }

    /// Lets the other node check the devices of this one.
    fn check(&mut self, index: usize) {
        let (draw, runs) = (self.nodes[index].draw, self.runs(index));
        let ports = [(FIRST, draw.lies || !runs), (SPARE, draw.has_spare && !runs)];
        let off = ports.into_iter().filter(|it| it.1).map(|it| it.0.to_owned()).collect();
        let logins = if draw.lies { 2 * u64::from(draw.has_spare) } else { 1 };
        let seconds = u32::try_from(logins * draw.login / 1000).expect("it is short");
        let answers = PortAnswers { off, unknown: BTreeSet::new(), incomplete: None, seconds };
        self.nodes[1 - index].agent.ports_checked(id(index), 1, answers);
        [1 - index, index, 1 - index].into_iter().for_each(|it| self.step(it, Input::Nothing));
    }

    /// Runs one `fenced` until it waits.
    fn step(&mut self, index: usize, mut input: Input) {
        let now = Now { elapsed: Duration::from_millis(self.now), unix: self.now / 1000 };
        while self.runs(index) {
            let Node { agent, domain, .. } = &mut self.nodes[index];
            let actions =
                agent.step(now, domain, true, std::mem::replace(&mut input, Input::Nothing));
            if actions.is_empty() {
                return;
            }
            for action in actions {
                match action {
                    Action::Send(command) => self.send(index, &command),
                    Action::Call { shooting, device, action, .. } => {
                        let call = self.call(1 - index, shooting, &device, action.as_deref());
                        self.nodes[index].calls.push(call);
                    }
                    Action::Abort(_) | Action::Claimed(..) | Action::Fall => panic!("{action:?}"),
                }
            }
        }
    }

    fn send(&mut self, from: usize, command: &Command) {
        let is_connected = self.now < FAULT;
        for to in (0..2).filter(|to| is_connected || *to == from) {
            self.nodes[to].domain.on_command(id(from), command.clone());
        }
    }

    fn call(
        &self,
        victim: usize,
        shooting: FenceAttempt,
        device: &Device,
        action: Option<&str>,
    ) -> Call {
        let draw = self.nodes[victim].draw;
        let is_on = self.runs(victim) && !(draw.lies && device.name == FIRST);
        if action == Some("status") {
            return Call { shooting, requests: None, ends: self.now + draw.login, worked: is_on };
        }
        // An agent that finds the port off succeeds at once.
        let asks = self.now + draw.delay * 1000 + draw.login;
        let ends = asks + if is_on { draw.switching + STEP } else { 0 };
        Call { shooting, requests: is_on.then_some(asks), ends, worked: true }
    }

    /// Replaces a `fenced` that has lost the other node, and with it the state of the domain.
    fn restart(&mut self, index: usize) {
        let mut agent = start(index, self.nodes.each_ref().map(|it| it.draw), self.delays);
        let node = &mut self.nodes[index];
        agent.set_wrong_ports(node.agent.wrong_ports().clone());
        (node.agent, node.domain) = (agent, Domain::default());
        node.domain.on_rules(<Domain as Shared>::RULES);
    }

    fn advance(&mut self, index: usize, restarts: bool) {
        let (now, other) = (self.now, 1 - index);
        let Draw { notices, is_refused, .. } = self.nodes[index].draw;
        if now == (FAULT + notices).next_multiple_of(STEP) {
            if restarts {
                self.restart(index);
            }
            self.nodes[index].agent.set_outage(Duration::from_millis(now - FAULT));
            self.nodes[index].domain.on_view([(id(index), 1)]);
            self.step(index, Input::Seen(report([index == 0, index == 1], !is_refused)));
        }
        let is_due = |call: &mut Call| call.requests.take_if(|at| *at <= now);
        if let Some(at) = self.nodes[index].calls.iter_mut().find_map(is_due) {
            let victim = &mut self.nodes[other];
            victim.loses_power.get_or_insert(at + victim.draw.switching);
        }
        let ended = Vec::from_iter(self.nodes[index].calls.extract_if(.., |it| it.ends <= now));
        for Call { shooting, worked, .. } in ended {
            self.step(index, Input::Answered { shooting, worked, words: String::new() });
        }
        if self.nodes[index].agent.deadline().is_some_and(|at| at <= Duration::from_millis(now)) {
            self.step(index, Input::Nothing);
        }
        assert!(!(self.has_proof(index) && self.runs(other)), "a running node counts as stopped");
    }

    fn has_proof(&self, index: usize) -> bool {
        self.nodes[index].domain.nodes().get(&id(1 - index)).is_some_and(|it| it.is_stopped())
    }

    fn run(&mut self, restarts: bool) {
        for now in (FAULT / STEP..END / STEP).map(|step| step * STEP) {
            self.now = now;
            for index in 0..2 {
                if self.runs(index) {
                    self.advance(index, restarts);
                }
            }
        }
    }

    /// The nodes lose contact.
    fn race(mut self) {
        self.run(false);
        let draws = self.nodes.each_ref().map(|it| it.draw);
        let rank = |index: usize| (draws[index].delay, draws[index].services, 1 - index);
        let winner = usize::from(rank(1) > rank(0));
        let victim = [1 - winner, winner].into_iter().find(|it| draws[*it].can_be_fenced());
        let off = Vec::from_iter((0..2).filter(|index| !self.runs(*index)));
        assert_eq!(off, Vec::from_iter(victim), "the wrong nodes are off: {draws:?}");
        assert!(victim.is_none_or(|victim| self.has_proof(1 - victim)), "no proof: {draws:?}");
    }

    /// A node loses its power, and is checked while it is still a member.
    fn lose_power(mut self, index: usize) {
        (self.now, self.nodes[index].loses_power) = (FAULT, Some(FAULT));
        self.check(index);
        self.run(false);
        let draw = self.nodes[index].draw;
        assert_eq!(self.has_proof(1 - index), draw.can_be_fenced(), "after a power loss: {draw:?}");
    }
}

fn play(seed: u64) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut pair = Pair::new(&mut rng);
    (0..2).for_each(|index| pair.check(index));
    match rng.u32(0..8) {
        0 | 1 => pair.lose_power(rng.usize(0..2)),
        2 => pair.run(true),
        3 => {
            // The device reports the truth again, and no check has seen that.
            let index = rng.usize(0..2);
            pair.nodes[index].draw.lies = false;
            pair.run(false);
            assert!(!pair.runs(0) || !pair.runs(1), "a device that reports \"on\" is not used");
        }
        _ => pair.race(),
    }
}

#[test]
#[ignore = "slow"]
fn one_node_of_a_pair_survives_slow_and_lying_devices() {
    kit::check_seeds_in_parallel(kit::seeds(0..1000), play);
}

#[test]
fn planted_bugs_of_a_pair_are_found() {
    let violation = |seed, bug: Option<&'static str>| {
        plant(bug);
        let why = kit::failure_of(|| play(seed));
        plant(None);
        why
    };
    let bugs = [
        "EveryOffIsWrong",
        "LoginIgnored",
        "RaceFromRefusal",
        "WinnerGivesGrace",
        "WrongOffIsProof",
    ];
    kit::check_bugs(bugs, |bug| kit::find_bug(bug, 0..1000, violation));
}
