//! The bypass on real daemons: programs continue to write while a host is silent, and replicas that
//! hash every delivered message stay equal.

pub(super) mod replicas;

use std::time::{Duration, Instant};

use lab::{Lab, Setup};

use self::replicas::{Pace, Replica, Replicas};
use super::THREE;

const ALL: [usize; 3] = [0, 1, 2];

/// Token timeout, ms.
const TOKEN: u32 = 5_000;

/// Some messages are safe ones, and the writers leave most of the processor to others.
pub(super) const MIXED: Pace = Pace { interval: Duration::from_millis(5), safe: 50 };

/// Three hosts, and a program on each that writes.
fn start(token: u32, pace: Pace) -> (Lab, Replicas) {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(token));
    lab.start_all();
    lab.shows(&ALL, "that all have said their release", |status| status.releases.len() == 3);
    let mut replicas = Replicas::new(pace);
    ALL.into_iter().for_each(|host| replicas.add(host, lab.connect(host)));
    (lab, replicas)
}

pub(super) fn assert_equal(replicas: &[Replica]) {
    assert!(replicas.iter().all(|replica| replica.state() == replicas[0].state()));
}

/// The number of bypasses that the daemon of a host has seen.
pub(super) fn bypasses(lab: &Lab, host: usize) -> u64 {
    let status = lab.connect(host).and_then(|mut it| it.status()).expect("the daemon runs");
    status.counters.iter().find(|(name, _)| name == "bypasses").expect("it is counted").1
}

/// Lets a fault last. Parking alone can end early.
pub(super) fn last_for(millis: u64) {
    let end = Instant::now() + Duration::from_millis(millis);
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(left);
    }
}

#[test]
#[ignore = "root"]
fn writes_continue_while_a_host_is_paused_and_after_it_is_cut_off() {
    let (lab, replicas) = start(TOKEN, Pace { interval: Duration::ZERO, safe: 0 });
    let mut watch = lab.watch(0);
    assert!(watch.is_quiet(Duration::from_millis(300)), "{}", lab.log(0));
    let paused = lab.pause(1);
    assert!(watch.is_quiet(Duration::from_secs(3)), "{}", lab.log(0));
    lab.logged(0, "no response from node 2 (iscsi2): the token bypasses it");
    drop(paused);
    lab.logged(0, "node 2 (iscsi2) is back after a bypass of ");
    assert!(watch.is_quiet(Duration::from_secs(2)), "{}", lab.log(0));
    lab.cut(2);
    watch.lost(2);
    let replicas = replicas.finish();
    assert_equal(&replicas[..2]);
    let limit = Duration::from_millis(u64::from(TOKEN) / 4);
    assert!(replicas[0].stall < limit, "{:?}", replicas[0].stall);
}

/// `SEEDS` selects the faults, one for each seed.
#[test]
#[ignore = "root"]
fn replicas_stay_equal_through_random_pauses_and_cuts() {
    let (lab, replicas) = start(TOKEN, MIXED);
    let mut watch = lab.watch(0);
    let mut wait =
        |millis| assert!(watch.is_quiet(Duration::from_millis(millis)), "{}", lab.log(0));
    for seed in kit::seeds(0..12) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let host = rng.usize(..3);
        let paused = rng.bool().then(|| lab.pause(host));
        if paused.is_none() {
            lab.cut(host);
        }
        wait(rng.u64(40..250));
        if paused.is_none() {
            lab.heal(host);
        }
        drop(paused);
        wait(rng.u64(1..150));
    }
    let bypasses = ALL.map(|host| bypasses(&lab, host)).into_iter().max().unwrap_or_default();
    println!("{bypasses} bypasses");
    assert_equal(&replicas.finish());
    assert!(bypasses > 0);
}

/// `SEEDS` selects the faults, one for each seed. Half of them last about as long as the token
/// timeout, and a third end with a crash of the silent daemon.
#[test]
#[ignore = "root"]
fn replicas_stay_equal_through_random_crashes_and_removals() {
    let (mut lab, mut replicas) = start(800, MIXED);
    let (mut bypassed, mut crashes) = (0, 0);
    for seed in kit::seeds(0..12) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let host = rng.usize(..3);
        let before = bypasses(&lab, (host + 1) % 3);
        let paused = rng.bool().then(|| lab.pause(host));
        if paused.is_none() {
            lab.cut(host);
        }
        last_for(if rng.bool() { rng.u64(0..300) } else { rng.u64(600..1_200) });
        bypassed += bypasses(&lab, (host + 1) % 3) - before;
        let is_crash = rng.u8(..3) == 0;
        if is_crash {
            lab.kill(host);
            replicas.remove(host);
            crashes += 1;
        }
        if paused.is_none() {
            lab.heal(host);
        }
        drop(paused);
        if is_crash {
            lab.start(host, &[]);
            lab.agree(&ALL);
            replicas.add(host, lab.connect(host));
        }
        last_for(rng.u64(1..400));
    }
    lab.agree(&ALL);
    let rings = lab.connect(0).and_then(|mut it| it.status()).expect("it runs").generation;
    println!("{bypassed} bypasses, {crashes} crashes, ring {rings}");
    assert_equal(&replicas.finish());
    assert!(bypassed > 0);
}
