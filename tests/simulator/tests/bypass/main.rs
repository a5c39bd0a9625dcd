//! The bypass of a silent member: its safety under random schedules and in random worlds, its
//! planted bugs, and the stall that remains.
//!
//! `SEEDS` selects other seeds, and `PLANTED=BypassNoFreeze` selects bugs by name.

mod waits;

use core::time::Duration;
use std::panic::catch_unwind;

use daemon::stack::command::{BarrierCommand, Command, PortCommand, SessionId};
use daemon::stack::effect::Part;
use simulator::campaign::{Campaign, run_all, run_seed};
use simulator::check::CheckResult;
use simulator::check::group::NodeIndexSet;
use simulator::faults::Fault;
use simulator::message::MessageId;
use simulator::plan::draw::bypassed::with_bypass;
use simulator::plan::draw::large::healthy;
use simulator::plan::{DurationRange, Kind, Plan, Quality};
use simulator::programs::Act;
use simulator::schedules::rings::{Parcel, Rings, id};
use simulator::schedules::{BRISK, play};
use simulator::trace::Detail;
use simulator::world::World;
use totem::wire::{Bypass, Guard, Packet, Signal};
use totem::{
    Features, Guarantee, Input, Instant, Limits, Plant, Planted, Software, Timing, Tuning,
};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[test]
fn random_schedules_violate_no_property() {
    let (seeds, mut bypasses) = (kit::seeds(0..500), 0);
    kit::check_seeds(seeds.clone(), |seed| {
        bypasses += play(seed, Plant::default()).unwrap_or_else(|breach| panic!("{breach:?}"));
    });
    println!("{bypasses} bypasses in the schedules {seeds:?}");
    assert!(3 * bypasses >= seeds.end - seeds.start, "only {bypasses} bypasses");
}

/// Seeds that have found a bug, where the search begins.
const FIRST: [(Planted, u64); 8] = [
    (Planted::BypassReceiptForPassed, 993),
    (Planted::BypassLateKept, 1_487),
    (Planted::BypassNoCollect, 305),
    (Planted::BypassReceiptWhileFrozen, 393),
    (Planted::BypassThawInGather, 820),
    (Planted::BypassNextEarly, 391),
    (Planted::BypassAruMoves, 177),
    (Planted::BypassRegularTail, 95),
];

/// Delivers the packets that pass, in order, until `is_done` or for two seconds.
fn run(net: &mut Rings, mut passes: impl FnMut(&Parcel) -> bool, is_done: impl Fn(&Rings) -> bool) {
    let end = net.now + ms(2_000);
    while net.now < end && net.result.is_ok() && !is_done(net) {
        match net.sent.pop_front() {
            Some(parcel) if passes(&parcel) => {
                net.now = net.now + Duration::from_micros(50);
                net.receive(parcel);
            }
            Some(_) => {}
            None => net.fire_timer(),
        }
    }
}

/// A schedule that is too rare to be drawn. The safe frame of node 1 reaches node 2 only after the
/// collecting token, and only node 0 gets the skip frame. Nodes 2 and 3 recover together, and one
/// of them delivers the frame. The other one must deliver it, too, although it then gets the skip
/// frame in a recovery with node 0.
fn play_late_skip_frame(plant: Plant) -> CheckResult {
    let limits = Limits::for_packet(1_400);
    let Limits { window, per_turn, accelerated, .. } = limits;
    let set_token = |net: &mut Rings, node: usize, token| {
        let timing = Timing { token, ..BRISK };
        let tuning = Tuning { timing, window, per_turn, accelerated, weight: 1 };
        net.rings[node].retune(net.now, tuning).expect("the settings are valid");
        net.settle(node);
    };
    let among = |nodes: Vec<usize>| {
        move |parcel: &Parcel| nodes.contains(&parcel.from) && nodes.contains(&parcel.to)
    };
    let is_frame = |it: &Parcel| matches!(Packet::decode(&it.bytes), Ok(Packet::Frame(_)));
    let net = &mut Rings::new(4, BRISK, limits, plant);
    run(net, |_| true, |_| false);
    set_token(net, 0, ms(60_000));
    net.multicast(1, Guarantee::Safe, 8);
    run(net, |_| true, |net| net.sent.iter().any(is_frame));
    let late = net.sent.iter().find(|it| it.to == 2 && is_frame(it)).expect("it is sent").clone();
    net.handle(0, Input::FalseAlarm);
    run(net, among(vec![0, 2, 3]), |net| net.rings[0].stats().bypasses == 1);
    net.receive(late);
    let message = MessageId { sender: 1, number: 0 };
    let has_delivered = |net: &Rings, node| net.history.has_delivered(node, message);
    run(net, among(vec![2, 3]), |net| has_delivered(net, 2) || has_delivered(net, 3));
    assert_ne!(has_delivered(net, 2), has_delivered(net, 3), "one of them completes the recovery");
    let other = if has_delivered(net, 2) { 3 } else { 2 };
    run(net, among(vec![0, other]), |net| net.rings[0].in_use().is_none());
    set_token(net, 0, BRISK.token);
    run(net, among(vec![0, other]), |_| false);
    net.result.clone()
}

#[test]
fn every_planted_bug_of_the_bypass_is_found() {
    let names = std::env::var("PLANTED").unwrap_or_else(|_| "Bypass".into());
    let is_chosen = |bug: &Planted| names.split(',').any(|it| format!("{bug:?}").starts_with(it));
    kit::check_bugs(Planted::ALL.iter().copied().filter(is_chosen), |bug| {
        let first = FIRST.iter().find(|(hard, _)| *hard == bug).map_or(0, |(_, seed)| *seed);
        let play = |seed, plant| {
            if bug == Planted::BypassLateOfStrangers {
                play_late_skip_frame(plant)
            } else if bug == Planted::BypassCopiesNotAwaited {
                recover_with_many_gaps(plant)
            } else {
                play(seed, plant).map(drop)
            }
        };
        kit::find_bug(bug, kit::seeds(first..first + 5_000), |seed, planted| {
            match catch_unwind(|| play(seed, Plant::new(planted))) {
                Ok(result) => result.err().map(|breach| breach.detail),
                Err(panic) => Some(kit::panic_message(&*panic).into()),
            }
        })
    });
}

#[test]
#[ignore = "slow"]
fn random_worlds_with_the_bypass_violate_no_property() {
    let seeds = kit::seeds(0..60);
    let (kind, from, seeds) = (Kind::Bypassed, seeds.start, seeds.end - seeds.start);
    let outcome =
        run_all(Campaign { kind, from, seeds, threads: 2, most_violations: 3 }, |_, _| {});
    println!("{}", outcome.figures.table());
    let texts: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    assert!(texts.is_empty(), "{}", texts.join("\n\n"));
    assert!(outcome.figures.faults["skip frame"] > seeds, "hardly any member was bypassed");
}

/// In the first world, a member must return soon after each false alarm. In the second one, a
/// recovery sends more frames than its window can hold. In the others, a false alarm on an idle
/// ring must not look like a broken path.
#[test]
fn worlds_that_have_found_bugs_violate_no_property() {
    for seed in [124, 187, 625, 717, 1_088] {
        run_seed(Kind::Bypassed, seed).1.unwrap_or_else(|violation| panic!("{violation}"));
    }
}

/// A cluster with the default timers: a token timeout of 10 s.
struct Cluster {
    world: World,
    sent: Vec<usize>,
}

impl Cluster {
    fn new(nodes: usize, change: impl FnOnce(&mut Plan)) -> Self {
        let mut plan = with_bypass(Plan { hints_per_million: 0, ..healthy(1, nodes) });
        change(&mut plan);
        let mut cluster = Self { world: World::new(plan, Detail::Story), sent: vec![0; nodes] };
        cluster.advance(ms(3_000));
        assert!(cluster.world.is_operational());
        cluster
    }

    fn advance(&mut self, span: Duration) {
        self.world.advance(span).unwrap_or_else(|violation| panic!("{violation}"));
    }

    fn send(&mut self, sender: usize, guarantee: Guarantee) -> MessageId {
        self.send_bytes(sender, guarantee, 100)
    }

    fn send_bytes(&mut self, sender: usize, guarantee: Guarantee, size: usize) -> MessageId {
        self.world.multicast(sender, guarantee, size);
        self.sent[sender] += 1;
        MessageId { sender, number: self.sent[sender] - 1 }
    }

    fn has_delivered(&self, node: usize, message: MessageId) -> bool {
        self.world.checks().history().has_delivered(node, message)
    }

    /// These nodes write in turn for this time. Returns the longest time until all of them had
    /// delivered a message, and the last message.
    fn write(&mut self, nodes: &[usize], span: Duration) -> (Duration, MessageId) {
        let (end, mut longest) = (self.world.now() + span, Duration::ZERO);
        loop {
            for &sender in nodes {
                let (began, message) = (self.world.now(), self.send(sender, Guarantee::Agreed));
                while !nodes.iter().all(|&node| self.has_delivered(node, message)) {
                    assert!(self.world.now().since(began) < ms(30_000), "{message} is lost");
                    self.advance(ms(5));
                }
                longest = longest.max(self.world.now().since(began));
                self.advance(ms(20));
                if self.world.now() >= end {
                    return (longest, message);
                }
            }
        }
    }

    /// The node offers this number of full frames in each millisecond.
    fn flood(&mut self, node: usize, frames: usize, span: Duration) {
        for _ in 0..span.as_millis() {
            self.send_bytes(node, Guarantee::Agreed, frames * 1_300);
            self.advance(ms(1));
        }
    }

    /// Time until the first node has a ring without one member.
    fn time_until_removal(&mut self, since: Instant) -> Duration {
        let before = self.world.figures.configurations;
        while self.world.figures.configurations == before {
            assert!(self.world.now().since(since) < ms(30_000), "no node is removed");
            self.write(&[0], Duration::ZERO);
        }
        self.world.now().since(since)
    }
}

fn others(nodes: usize, lost: usize) -> Vec<usize> {
    (0..nodes).filter(|node| *node != lost).collect()
}

#[test]
fn a_crash_stalls_the_others_for_a_fortieth_of_the_token_timeout() {
    for (nodes, lost) in [(3, 0), (3, 1), (3, 2), (4, 3), (5, 0), (5, 2)] {
        let mut cluster = Cluster::new(nodes, |_| {});
        cluster.write(&others(nodes, nodes), ms(200));
        cluster.world.inject(&Fault::Crash { node: lost, written: true });
        let (stall, _) = cluster.write(&others(nodes, lost), ms(12_000));
        println!("node {lost} of {nodes} crashes: {stall:?}");
        assert!(stall < ms(250) && cluster.world.is_operational(), "{nodes} nodes: {stall:?}");
    }
}

#[test]
fn a_paused_member_stays_in_the_ring_and_catches_up() {
    for (nodes, node, is_frozen) in [(3, 0, false), (3, 2, true), (4, 1, true), (5, 4, false)] {
        let (mut cluster, length) = (Cluster::new(nodes, |_| {}), ms(6_000));
        let before = cluster.world.figures.configurations;
        let own = cluster.send(node, Guarantee::Agreed);
        let (pause, freeze) = (Fault::Pause { node, length }, Fault::Freeze { node, length });
        cluster.world.inject(if is_frozen { &freeze } else { &pause });
        let (stall, last) = cluster.write(&others(nodes, node), ms(7_000));
        println!("node {node} of {nodes} pauses: {stall:?}");
        assert!(stall < ms(250), "{nodes} nodes: {stall:?}");
        assert!((0..nodes).all(|it| cluster.has_delivered(it, own)));
        assert!(cluster.has_delivered(node, last));
        assert_eq!(cluster.world.figures.configurations, before);
    }
}

#[test]
fn a_member_that_runs_only_in_short_bursts_stays_in_the_ring() {
    let mut cluster = Cluster::new(3, |_| {});
    let before = cluster.world.figures.configurations;
    for _ in 0..50 {
        cluster.world.inject(&Fault::Pause { node: 1, length: ms(300) });
        cluster.advance(ms(300));
    }
    assert!(cluster.world.figures.faults.contains_key("skip frame"));
    assert_eq!(cluster.world.figures.configurations, before);
}

#[test]
fn a_member_that_runs_for_an_instant_every_four_seconds_stays_in_the_ring() {
    let mut cluster = Cluster::new(3, |_| {});
    let before = cluster.world.figures.configurations;
    for _ in 0..6 {
        cluster.world.inject(&Fault::Pause { node: 1, length: ms(4_000) });
        cluster.advance(ms(4_000));
    }
    cluster.advance(ms(1_000));
    assert_eq!(cluster.world.figures.configurations, before);
}

/// Leases lapse if their renewal takes 3 s longer than the token timeout.
#[test]
fn a_member_that_runs_in_bursts_beside_a_busy_writer_starves_no_safe_message() {
    for (writer, renewer) in [(0, 1), (1, 0)] {
        let mut cluster = Cluster::new(3, |plan| {
            plan.limits = Limits { window: 16, per_turn: 16, accelerated: 8, ..plan.limits };
            plan.calm = Quality::calm(DurationRange::micros(500, 500));
            plan.rough = plan.calm;
        });
        let (mut began, mut renewal) =
            (cluster.world.now(), cluster.send(renewer, Guarantee::Safe));
        for _ in 0..40 {
            cluster.world.inject(&Fault::Pause { node: 2, length: ms(130) });
            cluster.flood(writer, 16, ms(120));
            if cluster.has_delivered(renewer, renewal) {
                (began, renewal) = (cluster.world.now(), cluster.send(renewer, Guarantee::Safe));
            }
            cluster.flood(writer, 16, ms(30));
            assert!(cluster.world.now().since(began) < ms(3_000), "node {renewer} starves");
        }
        assert!(cluster.world.figures.faults["skip frame"] > 1);
    }
}

#[test]
fn a_writer_that_waits_for_each_message_continues_until_the_removal() {
    for lost in 0..3 {
        let mut cluster = Cluster::new(3, |plan| plan.limits.span = 1_024);
        let (before, writer) = (cluster.world.figures.configurations, (lost + 1) % 3);
        cluster.world.inject(&Fault::Crash { node: lost, written: true });
        while cluster.world.figures.configurations == before {
            let (began, message) = (cluster.world.now(), cluster.send(writer, Guarantee::Agreed));
            while !cluster.has_delivered(writer, message) {
                assert!(cluster.world.now().since(began) < ms(250), "{message} waits");
                cluster.advance(ms(1));
            }
        }
    }
}

#[test]
fn a_busy_writer_leaves_room_for_another_one_until_the_absent_member_returns() {
    for (node, busy, other) in [(0, 1, 2), (0, 2, 1), (2, 0, 1)] {
        let mut cluster = Cluster::new(3, |_| {});
        let before = cluster.world.figures.configurations;
        cluster.world.inject(&Fault::Freeze { node, length: ms(9_000) });
        for _ in 0..35 {
            let message = cluster.send(other, Guarantee::Agreed);
            cluster.flood(busy, 4, ms(250));
            assert!(cluster.has_delivered(other, message), "{message} waits");
        }
        let last = cluster.send(other, Guarantee::Agreed);
        cluster.advance(ms(1_000));
        assert!(cluster.has_delivered(node, last));
        assert_eq!(cluster.world.figures.configurations, before);
    }
}

#[test]
fn a_full_window_rests_until_the_absent_member_has_caught_up() {
    let mut cluster = Cluster::new(3, |plan| {
        plan.limits = Limits { span: 64, window: 32, per_turn: 16, accelerated: 8, ..plan.limits };
    });
    let before = cluster.world.figures.configurations;
    cluster.world.inject(&Fault::Freeze { node: 2, length: ms(7_000) });
    cluster.write(&[0, 1], ms(300));
    let last = cluster.send_bytes(0, Guarantee::Agreed, 100_000);
    cluster.advance(ms(4_000));
    let packets = cluster.world.figures.packets;
    cluster.advance(ms(2_000));
    let packets = cluster.world.figures.packets - packets;
    assert!(!cluster.has_delivered(0, last) && packets < 4_000, "{packets} packets");
    cluster.advance(ms(2_000));
    assert!((0..3).all(|node| cluster.has_delivered(node, last)));
    assert_eq!(cluster.world.figures.configurations, before);
}

/// Timers of bare rings that bypass a silent member by themselves, and remove it after 10 s.
const ALERT: Timing = Timing { token: ms(10_000), bypass: Some(ms(20)), ..BRISK };

fn formed(nodes: usize, timing: Timing) -> Rings {
    let mut net = Rings::new(nodes, timing, Limits::for_packet(1_400), Plant::default());
    run(&mut net, |_| true, |_| false);
    net
}

#[test]
fn the_token_rests_while_only_the_absent_member_has_a_frame() {
    let net = &mut formed(3, ALERT);
    let is_frame = |it: &Parcel| matches!(Packet::decode(&it.bytes), Ok(Packet::Frame(_)));
    net.multicast(2, Guarantee::Agreed, 8);
    run(net, |_| true, |net| net.sent.iter().any(is_frame));
    let before = net.rings[0].stats().tokens;
    run(net, |it| !is_frame(it), |net| net.rings[0].stats().tokens > before);
    run(net, |it| it.from != 2 && it.to != 2, |_| false);
    let stats = net.rings[0].stats();
    assert!(stats.bypasses == 1 && stats.tokens - before < 200, "{stats:?}");
    run(net, |_| true, |_| false);
    assert!(net.history.has_delivered(0, MessageId { sender: 2, number: 0 }));
}

/// A node of release 0.5 cannot join a ring whose recovery sends more than 12,288 frames.
#[test]
fn a_recovery_sends_no_frame_that_waits_only_behind_a_safe_one() {
    let net = &mut formed(5, Timing { token: ms(1_000), ..ALERT });
    let is_frame = |it: &Parcel| matches!(Packet::decode(&it.bytes), Ok(Packet::Frame(_)));
    net.multicast(0, Guarantee::Safe, 8);
    run(net, |_| true, |net| net.sent.iter().any(is_frame));
    let survives = |it: &Parcel| it.from != 4 && it.to != 4;
    run(net, survives, |net| net.rings[0].stats().bypasses == 1);
    net.multicast(1, Guarantee::Agreed, 500_000);
    let before: u64 = net.rings.iter().map(|ring| ring.stats().recovery_sent).sum();
    run(net, survives, |net| net.history.has_delivered(0, MessageId { sender: 1, number: 0 }));
    let sent: u64 = net.rings.iter().map(|ring| ring.stats().recovery_sent).sum();
    assert_eq!((&net.result, net.rings[0].status().members.len()), (&Ok(()), 4));
    assert_eq!(sent, before);
}

#[test]
fn a_recovery_with_many_gaps_sends_few_frames_twice() {
    assert_eq!(recover_with_many_gaps(Plant::default()), Ok(()));
}

/// The commit token has no room to list the frames behind the gaps, so all members owe them.
fn recover_with_many_gaps(plant: Plant) -> CheckResult {
    let (span, window, per_turn, accelerated) = (1_024, 512, 64, 64);
    let limits = Limits { span, window, per_turn, accelerated, ..Limits::for_packet(1_400) };
    let timing = Timing { token: ms(1_000), ..ALERT };
    let net = &mut Rings::new(5, timing, limits, plant);
    run(net, |_| true, |_| false);
    let is_frame = |it: &Parcel| matches!(Packet::decode(&it.bytes), Ok(Packet::Frame(_)));
    // Every other frame of the last visit of node 4 is lost.
    net.multicast(4, Guarantee::Agreed, 50_000);
    run(net, |_| true, |net| net.sent.iter().any(is_frame));
    net.sent.retain(|parcel| match Packet::decode(&parcel.bytes) {
        Ok(Packet::Frame(frame)) => frame.seq.get() % 2 == 1,
        Ok(_) | Err(_) => true,
    });
    let before = net.rings[0].stats().tokens;
    run(net, |_| true, |net| net.rings[0].stats().tokens > before);
    run(net, |it| it.to != 4, |net| net.rings[0].stats().bypasses == 1);
    net.multicast(1, Guarantee::Agreed, 1_000_000);
    let sent = |net: &Rings| net.rings.iter().map(|it| it.stats().recovery_sent).sum::<u64>();
    let before = sent(net);
    run(net, |it| it.from != 4 && it.to != 4, |net| net.rings[0].status().members.len() == 4);
    assert_eq!(net.rings[0].status().members.len(), 4);
    let sent = sent(net) - before;
    assert!((u64::from(span / 2)..u64::from(span)).contains(&sent), "{sent} frames");
    net.result.clone()
}

#[test]
fn only_the_bypassed_member_has_a_long_silence() {
    let net = &mut formed(4, Timing { token: ms(4_000), ..ALERT });
    run(net, |it| it.from != 2, |_| false);
    run(net, |_| true, |_| false);
    assert_eq!(net.rings[0].stats().bypasses, 1);
    for node in 0..4 {
        let longest = net.rings[(node + 1) % 4].longest_silences()[&id(node)];
        let expected = if node == 2 { ms(1_900)..ms(2_600) } else { ms(0)..ms(1_000) };
        assert!(expected.contains(&longest), "node {node}: {longest:?}");
    }
}

#[test]
fn a_silent_member_is_removed_as_late_as_without_the_bypass() {
    for grace in [Duration::ZERO, ms(15_000)] {
        let [with, without] = [Some(ms(20)), None].map(|bypass| {
            let mut cluster =
                Cluster::new(3, |plan| plan.timing = Timing { bypass, grace, ..plan.timing });
            cluster.write(&[0], ms(100));
            cluster.world.inject(&Fault::Split(NodeIndexSet::of(2)));
            cluster.time_until_removal(cluster.world.now())
        });
        assert!(with.abs_diff(without) < ms(100), "{with:?} and {without:?}");
    }
}

#[test]
fn the_ring_waits_with_two_nodes_without_a_majority_or_with_the_bypass_off() {
    type Change = fn(&mut Plan);
    let changes: [(usize, Change); 3] = [
        (2, |_| {}),
        (3, |plan| plan.machines[1].votes = quorum::Votes::new(2)),
        (3, |plan| plan.timing.bypass = None),
    ];
    for (nodes, change) in changes {
        let mut cluster = Cluster::new(nodes, change);
        cluster.world.inject(&Fault::Freeze { node: 1, length: ms(5_000) });
        let (stall, _) = cluster.write(&others(nodes, 1), ms(1_000));
        assert!(stall > ms(4_000), "{nodes} nodes: {stall:?}");
    }
}

#[test]
fn a_safe_message_waits_for_the_absent_member_and_stops_no_other_node() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.world.inject(&Fault::Freeze { node: 2, length: ms(3_000) });
    cluster.write(&[0, 1], ms(500));
    let waiting = [Guarantee::Safe, Guarantee::Agreed].map(|it| cluster.send(0, it));
    let (stall, _) = cluster.write(&[1], ms(2_000));
    assert!(stall < ms(50), "{stall:?}");
    assert!(!waiting.iter().any(|&message| cluster.has_delivered(0, message)));
    cluster.advance(ms(1_000));
    assert!(waiting.iter().all(|&message| (0..3).all(|node| cluster.has_delivered(node, message))));
}

/// Node 2 is absent for 3 s, and a safe message of a program on node 0 waits for it.
fn with_deferred_message() -> Cluster {
    let mut cluster = Cluster::new(3, |_| {});
    (0..2).for_each(|node| cluster.world.act(node, Act::Join("locks".into())));
    cluster.advance(ms(100));
    cluster.world.inject(&Fault::Freeze { node: 2, length: ms(3_000) });
    cluster.write(&[0, 1], ms(500));
    cluster.world.act(0, Act::Say(Part::Whole, Guarantee::Safe));
    cluster
}

#[test]
fn a_program_joins_its_group_only_after_its_dead_predecessor_has_left() {
    let mut cluster = with_deferred_message();
    cluster.world.act(0, Act::Kill);
    cluster.world.act(0, Act::Join("locks".into()));
    cluster.advance(ms(3_000));
    let lines = cluster.world.trace.lines().iter().filter(|line| line.node == Some(1));
    let views: Vec<&str> = lines.filter_map(|it| it.text.strip_prefix("1001 is with ")).collect();
    let last = ["{2:1001} - 1:1001 (ProcessDown)", "{1:1002 2:1001} + 1:1002 (Join)"];
    assert!(views.ends_with(&last), "{views:?}");
}

fn arrival_at_barrier() -> Vec<PortCommand> {
    let barrier = |command| PortCommand::Barrier { name: "start".into(), command };
    [BarrierCommand::Register { nodes: 2, once: false }, BarrierCommand::Wait].map(barrier).into()
}

#[test]
fn a_message_of_the_daemon_behind_a_deferred_one_stops_no_other_client() {
    for commands in [vec![PortCommand::Listen(11)], arrival_at_barrier()] {
        let mut cluster = with_deferred_message();
        for command in commands {
            cluster.world.ask_as(0, SessionId(77), Command::Port(command));
        }
        let (stall, _) = cluster.write(&[0, 1], ms(500));
        assert!(stall < ms(50), "{stall:?}");
    }
}

#[test]
fn a_message_does_not_overtake_the_arrival_of_its_client_at_a_barrier() {
    let mut cluster = with_deferred_message();
    for command in arrival_at_barrier() {
        cluster.world.ask(0, "barrier", Command::Port(command));
    }
    let (stall, _) = cluster.write(&[0], ms(0));
    assert!(stall > ms(2_000), "{stall:?}");
}

/// Whether a ring of four sends packets that release 0.5 cannot read. The node `old` announces the
/// features of that release.
fn uses_new_formats(timing: Timing, old: Option<usize>) -> bool {
    let mut net = Rings::new(4, timing, Limits::for_packet(1_400), Plant::default());
    let bit = Software { features: Features::BYPASS, ..Software::OWN }.probe_nonce() & 0xffff_ffff;
    let (end, mut is_new) = (net.now + ms(2_000), false);
    while net.now < end {
        let Some(mut parcel) = net.sent.pop_front() else {
            net.fire_timer();
            net.multicast(0, Guarantee::Agreed, 8);
            continue;
        };
        let hidden = if old == Some(parcel.from) { bit } else { 0 };
        match Packet::decode(&parcel.bytes).expect("it is valid") {
            Packet::Token(token) => is_new |= token.bypass != Bypass::Off,
            Packet::Frame(frame) => is_new |= frame.guard != Guard::Off,
            Packet::Signal(Signal::Receipt(..)) => is_new = true,
            Packet::Signal(Signal::Probe(nonce)) => {
                parcel.bytes = Packet::Signal(Signal::Probe(nonce & !hidden)).encode();
            }
            Packet::Signal(Signal::Answer(nonce)) => {
                parcel.bytes = Packet::Signal(Signal::Answer(nonce & !hidden)).encode();
            }
            Packet::Join(_) | Packet::Commit(_) | Packet::Beacon(_) | Packet::Signal(_) => {}
        }
        net.now = net.now + Duration::from_micros(50);
        net.receive(parcel);
    }
    assert_eq!((&net.result, net.rings[0].status().members.len()), (&Ok(()), 4));
    is_new
}

#[test]
fn packets_change_only_if_the_bypass_is_on_and_all_members_support_it() {
    assert!(uses_new_formats(BRISK, None));
    assert!(!uses_new_formats(BRISK, Some(2)));
    assert!(!uses_new_formats(Timing { bypass: None, ..BRISK }, None));
}
