//! The bypass on real daemons: programs continue to write while a host is silent, and replicas that
//! hash every delivered message stay equal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::{Connection, GroupEvent, Guarantee};
use lab::{Lab, Setup, TIMEOUT};
use sha2::{Digest, Sha256};

use super::THREE;

const ALL: [usize; 3] = [0, 1, 2];

/// Token timeout, ms.
const TOKEN: u32 = 5_000;

/// Time from the delivery of an own message to the next one.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);

/// The last message of a writer.
const END: &[u8] = b"end";

/// What one program has seen since all three had joined their group.
#[derive(Default)]
struct Replica {
    hash: Sha256,
    messages: usize,
    /// Longest time from a write to its delivery.
    stall: Duration,
}

/// Writes until `stop` is set, and reads until all members have done so. One in `safe` messages is
/// a safe one; none for 0.
fn replicate(connection: &mut Connection, stop: &AtomicBool, safe: u32) -> Replica {
    let (mut replica, mut rng) = (Replica::default(), fastrand::Rng::with_seed(1));
    let me = connection.status().expect("the daemon runs").me.id;
    let (mut writers, mut written, mut due) = (vec![1, 2, 3], Instant::now(), Some(Instant::now()));
    while !writers.is_empty() {
        let deadline = due.unwrap_or(written + TIMEOUT);
        match connection.group_event(Some(deadline)).expect("the daemon runs") {
            None => {
                assert!(due.take().is_some(), "a message of node {me} is not delivered");
                let mut payload = vec![0; if rng.u8(..8) == 0 { rng.usize(8..5_000) } else { 8 }];
                rng.fill(&mut payload);
                let payload = if stop.load(Ordering::Relaxed) { END } else { &payload };
                let is_safe = safe > 0 && rng.u32(..safe) == 0;
                let guarantee = if is_safe { Guarantee::Safe } else { Guarantee::Agreed };
                written = Instant::now();
                connection.group_post(guarantee, payload).expect("the daemon runs");
            }
            Some(GroupEvent::Message(message)) => {
                replica.hash.update(message.from.node.to_be_bytes());
                replica.hash.update(&message.payload);
                replica.messages += 1;
                if message.payload == END {
                    writers.retain(|&node| node != message.from.node);
                } else if message.from.node == me {
                    replica.stall = replica.stall.max(written.elapsed());
                    due = Some(Instant::now() + WRITE_INTERVAL);
                }
            }
            Some(GroupEvent::View(view)) => {
                replica.hash.update(view.generation.to_be_bytes());
                writers.retain(|&node| view.members.iter().any(|member| member.node == node));
            }
            Some(GroupEvent::Ring(_)) => {}
        }
    }
    replica
}

/// Three hosts with the bypass on, and a program on each that writes.
struct Cluster {
    lab: Lab,
    stop: Arc<AtomicBool>,
    /// Each returns its connection, so that no replica sees another one leave.
    writers: Vec<JoinHandle<(Replica, Connection)>>,
}

impl Cluster {
    fn start(safe: u32) -> Self {
        let conf = THREE.replace("<cman/>", "<cman bypass=\"1\"/>");
        let mut lab = Lab::new(&Setup::new(&conf, 3).token(TOKEN));
        lab.start_all();
        lab.shows(&ALL, "that all have said their release", |status| status.releases.len() == 3);
        let mut connections = ALL.map(|host| lab.connect(host).expect("the daemon runs"));
        for connection in &mut connections {
            connection.join_group(b"replicas", 1, false).expect("the daemon runs");
        }
        let (stop, mut writers) = (Arc::new(AtomicBool::new(false)), Vec::new());
        for mut connection in connections {
            loop {
                let event = connection.group_event(Some(Instant::now() + TIMEOUT));
                let event = event.expect("the daemon runs").expect("all three join");
                if matches!(event, GroupEvent::View(view) if view.members.len() == 3) {
                    break;
                }
            }
            let stop = Arc::clone(&stop);
            writers
                .push(thread::spawn(move || (replicate(&mut connection, &stop, safe), connection)));
        }
        Self { lab, stop, writers }
    }

    /// Ends the writers, and requires that the first `equal` replicas are equal. Returns all.
    fn finish(self, equal: usize) -> Vec<Replica> {
        self.stop.store(true, Ordering::Relaxed);
        let ended: Vec<_> =
            self.writers.into_iter().map(|it| it.join().expect("it ends")).collect();
        let replicas: Vec<Replica> = ended.into_iter().map(|(replica, _)| replica).collect();
        let state = |it: &Replica| (it.messages, it.hash.clone().finalize());
        for (host, replica) in replicas.iter().enumerate() {
            println!("host {host}: {} messages, stall {:?}", replica.messages, replica.stall);
            assert!(host >= equal || state(replica) == state(&replicas[0]), "host {host} differs");
        }
        replicas
    }
}

#[test]
#[ignore = "root"]
fn writes_continue_while_a_host_is_paused_and_after_it_is_cut_off() {
    let cluster = Cluster::start(0);
    let (lab, mut watch) = (&cluster.lab, cluster.lab.watch(0));
    assert!(watch.is_quiet(Duration::from_millis(300)), "{}", lab.log(0));
    let paused = lab.pause(1);
    assert!(watch.is_quiet(Duration::from_secs(3)), "{}", lab.log(0));
    lab.logged(0, "no response from node 2 (iscsi2): the token bypasses it");
    drop(paused);
    lab.logged(0, "node 2 (iscsi2) is back after a bypass of ");
    assert!(watch.is_quiet(Duration::from_millis(300)), "{}", lab.log(0));
    lab.cut(2);
    watch.lost(2);
    let replicas = cluster.finish(2);
    let limit = Duration::from_millis(u64::from(TOKEN) / 4);
    assert!(replicas[0].stall < limit, "{:?}", replicas[0].stall);
}

/// `SEEDS` selects the faults, one for each seed.
#[test]
#[ignore = "root"]
fn replicas_stay_equal_through_random_pauses_and_cuts() {
    let cluster = Cluster::start(50);
    let (lab, mut watch) = (&cluster.lab, cluster.lab.watch(0));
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
    let count = |host| {
        let status = lab.connect(host).and_then(|mut it| it.status()).expect("the daemon runs");
        status.counters.iter().find(|(name, _)| name == "bypasses").expect("it is counted").1
    };
    let bypasses: u64 = ALL.map(count).into_iter().max().unwrap_or_default();
    println!("{bypasses} bypasses");
    cluster.finish(3);
    assert!(bypasses > 0);
}
