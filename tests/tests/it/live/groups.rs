//! Process groups (CPG) with real daemons: a replicated state machine during crashes, killed
//! programs, a member that does not read, thousands of clients, and replies while the ring is
//! broken.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use client::proto::Reason;
use client::{Connection, Error, GroupEvent, Guarantee};
use lab::{Lab, Setup, TIMEOUT, alone, programs, site};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use testbed::process::Process;

use super::{THREE, figure, figure_of};

mod recovery;
mod slow_links;

/// A replica of the table on a host.
pub(super) struct KvReplica {
    process: Process,
    input: ChildStdin,
    lines: Receiver<String>,
    id: usize,
}

impl KvReplica {
    fn start(lab: &Lab, host: usize) -> Self {
        Self::of(&programs(), lab, host)
    }

    /// Starts a replica from this directory of programs.
    pub(super) fn of(programs: &Path, lab: &Lab, host: usize) -> Self {
        let program = programs.join("examples/replicated_kv");
        assert!(
            program.is_file(),
            "{} is missing: cargo build -p client --examples",
            program.display()
        );
        let mut command = Command::new(program);
        command.arg(lab.home(host).socket()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = lab.spawn(host, &mut command);
        let input = process.take_stdin().expect("it is a pipe");
        let output = process.take_stdout().expect("it is a pipe");
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { process, input, lines, id: host + 1 }
    }

    pub(super) fn send_line(&mut self, line: &str) {
        writeln!(self.input, "{line}").expect("it reads");
    }

    /// Waits for a line that satisfies `wanted`.
    fn until(&self, what: &str, wanted: impl FnMut(&str) -> bool) -> String {
        let end = Instant::now() + TIMEOUT;
        let mut wanted = wanted;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let line = self.lines.recv_timeout(left);
            let line = line.unwrap_or_else(|why| panic!("copy {}: no {what}: {why}", self.id));
            if wanted(&line) {
                return line;
            }
        }
    }

    /// Waits until the replica has executed this many commands from each of these senders.
    pub(super) fn done(&self, by: &[usize], count: usize) {
        let mut seen = vec![0; by.len()];
        self.until("commands", |line| {
            let from = line.strip_prefix("done ").and_then(|line| line.split(' ').nth(1));
            if let Some(at) = by.iter().position(|it| from == Some(&it.to_string())) {
                seen[at] += 1;
            }
            seen.iter().all(|seen| *seen >= count)
        });
    }

    pub(super) fn view(&self, nodes: &str) {
        let wanted = format!("view {nodes} (");
        self.until(&wanted, |line| line.starts_with(&wanted));
    }

    pub(super) fn sum(&mut self) -> String {
        self.send_line("sum");
        self.until("sum", |line| line.starts_with("sum "))
    }
}

/// Each replica sends commands, and all of them must execute all commands with the same result.
pub(super) fn traffic(copies: &mut [&mut KvReplica], round: &str) {
    const COUNT: usize = 20;
    for copy in &mut *copies {
        for number in 0..COUNT {
            let id = copy.id;
            copy.send_line(&format!("set key{} {round}-{id}-{number}", number % 7));
        }
    }
    let ids: Vec<usize> = copies.iter().map(|copy| copy.id).collect();
    copies.iter().for_each(|copy| copy.done(&ids, COUNT));
    let sums: Vec<String> = copies.iter_mut().map(|copy| copy.sum()).collect();
    assert!(sums.windows(2).all(|pair| pair[0] == pair[1]), "{round}: {sums:?}");
}

#[test]
#[ignore = "root"]
fn replicas_stay_consistent_through_crashes() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    lab.start_all();
    let [mut one, mut two, mut three] = [0, 1, 2].map(|host| KvReplica::start(&lab, host));
    [&one, &two, &three].iter().for_each(|copy| copy.view("1 2 3"));
    traffic(&mut [&mut one, &mut two, &mut three], "all");

    // Kills the program with the lowest address, which sends the state to joining members.
    for number in 0..50 {
        one.send_line(&format!("set last {number}"));
    }
    one.process.kill().expect("the test owns it");
    [&two, &three].iter().for_each(|copy| copy.view("2 3"));
    traffic(&mut [&mut two, &mut three], "without the first");
    drop(one);
    let mut one = KvReplica::start(&lab, 0);
    one.until("state", |line| line.starts_with("state "));
    [&two, &three].iter().for_each(|copy| copy.view("1 2 3"));
    traffic(&mut [&mut one, &mut two, &mut three], "with the first again");

    // Kills a daemon together with its replica.
    lab.kill(2);
    [&one, &two].iter().for_each(|copy| copy.view("1 2"));
    traffic(&mut [&mut one, &mut two], "without a daemon");
    drop(three);

    // Kills a daemon without a replica. The ring ends during the messages of the others, and no new
    // view follows.
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    (0..2000).for_each(|number| one.send_line(&format!("set amid {number}")));
    two.done(&[1], 100);
    lab.kill(2);
    one.done(&[1], 2000);
    two.done(&[1], 1900);
    traffic(&mut [&mut one, &mut two], "after a ring without a view");

    lab.start(2, &[]);
    let mut three = KvReplica::start(&lab, 2);
    three.until("state", |line| line.starts_with("state "));
    [&one, &two].iter().for_each(|copy| copy.view("1 2 3"));
    traffic(&mut [&mut one, &mut two, &mut three], "with the daemon again");

    // Cuts a link. The replica behind it stops, and joins again afterwards.
    lab.cut(1);
    two.until("end of quorum", |line| line == "suspended");
    [&one, &three].iter().for_each(|copy| copy.view("1 3"));
    two.send_line("set lost in-between");
    traffic(&mut [&mut one, &mut three], "without a link");
    lab.heal(1);
    two.until("state", |line| line.starts_with("state "));
    [&one, &three].iter().for_each(|copy| copy.view("1 2 3"));
    // The command from behind the cut link was queued until the replica had a view again.
    [&one, &two, &three].iter().for_each(|copy| copy.done(&[2], 1));
    traffic(&mut [&mut one, &mut two, &mut three], "with the link again");
}

#[test]
#[ignore = "root"]
fn killed_programs_leave_no_members_or_memory() {
    let _programs = programs();
    let _alone = alone();
    site::enter().expect("live tests run as root");
    let program = PathBuf::from(env!("CARGO_BIN_EXE_groups"));
    let outcome = lab::groups::run(&program, 100, 1, |_| {});
    let outcome = outcome.unwrap_or_else(|why| panic!("{why}"));
    assert!(outcome.kills == 300 && outcome.views > 100, "{outcome:?}");
    let mib = |bytes: u64| bytes >> 20;
    let sizes = outcome.resident.iter().map(|(before, after)| (mib(*before), mib(*after)));
    let sizes: Vec<_> = sizes.collect();
    figure_of("MiB of daemons after 50 and 100 rounds of killing", &format!("{sizes:?}"));
    for (before, after) in outcome.resident {
        assert!(after < before + (16 << 20), "{before} bytes, then {after}");
    }
}

/// A member that reads continuously in its own thread, with the number of received messages.
struct Reader {
    heard: Arc<AtomicU32>,
    thread: thread::JoinHandle<Error>,
}

impl Reader {
    fn start(mut member: Connection) -> Self {
        let heard = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&heard);
        let thread = thread::spawn(move || {
            loop {
                match member.group_event(None) {
                    Ok(Some(GroupEvent::Message(_))) => {
                        counter.fetch_add(1, Ordering::Relaxed);
                    }
                    Ok(Some(GroupEvent::View(_) | GroupEvent::Ring(_)) | None) => {}
                    Err(why) => return why,
                }
            }
        });
        Self { heard, thread }
    }

    /// Received messages per second during this time.
    fn rate(&self, span: Duration) -> f64 {
        let (start, before) = (Instant::now(), self.heard.load(Ordering::Relaxed));
        thread::park_timeout(span);
        let count = self.heard.load(Ordering::Relaxed) - before;
        f64::from(count) / start.elapsed().as_secs_f64()
    }
}

/// Sends as fast as the daemon accepts messages, and reads as little as possible, until the daemon
/// ends.
fn flood(mut sender: Connection) -> Error {
    let payload = vec![7; 1000];
    loop {
        match sender.group_post(Guarantee::Agreed, &payload) {
            Ok(()) => {}
            // The sender must read its own messages before it may send more.
            Err(Error::Refused { reason: Reason::TryAgain, .. }) => {}
            Err(why) => return why,
        }
        for _ in 0..2 {
            match sender.group_event(Some(Instant::now())) {
                Ok(_) => {}
                Err(why) => return why,
            }
        }
    }
}

#[test]
#[ignore = "root"]
fn a_member_that_does_not_read_is_disconnected_without_delaying_others() {
    const SPAN: Duration = Duration::from_secs(1);
    const ROUNDS: usize = 12;
    const GOOD_ROUNDS: usize = 3;
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let join = |host: usize, pid: u32| {
        let mut member = lab.connect(host).expect("the daemon runs");
        member.join_group(b"load", pid, false).expect("it is permitted");
        member
    };
    let reader = Reader::start(join(1, 2));
    let sender = join(0, 1);
    let load = thread::spawn(move || flood(sender));
    let mut asks = lab.connect(1).expect("the daemon runs");
    let mut subsystems = || asks.status().expect("the daemon answers").subsystems;
    reader.rate(SPAN);
    // The speed of the machine changes, so only the rates of one round are compared. A member that
    // really delayed the others would do so in every round.
    let mut shares = Vec::new();
    while shares.iter().filter(|share| **share >= 0.9).count() < GOOD_ROUNDS {
        assert!(shares.len() < ROUNDS, "shares of the usual throughput: {shares:.2?}");
        let without = reader.rate(SPAN);
        let there = subsystems();
        let mut idle = join(1, 3);
        let end = Instant::now() + TIMEOUT;
        let mut rates = Vec::new();
        while rates.is_empty() || subsystems() > there {
            assert!(Instant::now() < end, "it is not cut off: {}", lab.log(1));
            rates.push(reader.rate(SPAN));
        }
        shares.push(rates.into_iter().fold(0.0, f64::max) / without);
        // The client learns the reason for the disconnection when it reads.
        let why = loop {
            match idle.group_event(Some(Instant::now() + TIMEOUT)) {
                Ok(Some(_)) => {}
                Ok(None) => panic!("it is not notified: {}", lab.log(1)),
                Err(why) => break why,
            }
        };
        let Error::Refused { reason: Reason::Overrun, text } = why else { panic!("{why:?}") };
        assert!(text.starts_with("it does not read: "), "{text}");
    }
    assert!(!reader.thread.is_finished() && !load.is_finished(), "{}", lab.log(0) + &lab.log(1));
    figure_of("throughput beside a member that does not read", &format!("{shares:.2?}"));
    drop(lab);
    for end in [load.join(), reader.thread.join()] {
        let end = end.expect("it ends with its daemon");
        assert!(matches!(end, Error::Lost | Error::System(_)), "{end:?}");
    }
}

#[test]
#[ignore = "root"]
fn five_thousand_clients_are_served_without_a_leak() {
    const PROGRAMS: usize = 5000;
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    more_descriptors(PROGRAMS + 200);
    let mut working = lab.connect(0).expect("the daemon runs");
    let descriptors = lab.descriptors(0);
    let before = lab.resident(0);
    let mut resident = Vec::new();
    for _ in 0..2 {
        let idle: Vec<Connection> = (0..PROGRAMS).map(|number| connected(&lab, number)).collect();
        let mut slowest = Duration::ZERO;
        for _ in 0..200 {
            let asked = Instant::now();
            let there = working.status().expect("the daemon answers").subsystems;
            slowest = slowest.max(asked.elapsed());
            assert_eq!(there, u32::try_from(idle.len() + 1).expect("they are few"));
        }
        figure("slowest status beside 5,000 programs", &[slowest]);
        assert!(slowest < Duration::from_secs(1), "{slowest:?}");
        let with = lab.resident(0);
        drop(idle);
        let end = Instant::now() + TIMEOUT;
        while working.status().expect("the daemon answers").subsystems > 1
            || lab.descriptors(0) > descriptors
        {
            assert!(Instant::now() < end, "{} descriptors remain", lab.descriptors(0));
        }
        resident.push((with, lab.resident(0)));
    }
    let mib = |bytes: u64| f64::from(u32::try_from(bytes >> 10).expect("less than 4 TiB")) / 1024.0;
    let [(with, after), (again, last)] = resident[..] else { panic!("two rounds") };
    let text = format!(
        "{:.1} MiB, with them {:.1}, then {:.1}; again {:.1}, then {:.1}",
        mib(before),
        mib(with),
        mib(after),
        mib(again),
        mib(last),
    );
    figure_of("memory of a daemon for 5,000 programs", &text);
    assert!(with - before < 128 << 20, "{text}");
    // The allocator keeps the freed memory for later clients. A leak would increase it in the
    // second round.
    assert!(again < with + (8 << 20) && last < after + (8 << 20), "{text}");
}

fn connected(lab: &Lab, number: usize) -> Connection {
    lab.connect(0).unwrap_or_else(|why| panic!("program {number}: {why}"))
}

/// Raises the limit of open file descriptors for this process.
fn more_descriptors(wanted: usize) {
    let wanted = u64::try_from(wanted).expect("they are few");
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_none_or(|current| current >= wanted) {
        return;
    }
    let maximum = maximum.map(|maximum| maximum.max(wanted));
    setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
        .expect("live tests run as root");
}

#[test]
#[ignore = "root"]
fn a_daemon_answers_while_its_ring_is_broken() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(3000));
    lab.start_all();
    let mut daemon = lab.connect(0).expect("the daemon runs");
    daemon.join_group(b"alive", 1, false).expect("it is permitted");
    lab.cut(0);
    // The ring is broken for seconds, and no message can be delivered.
    let mut slowest = Duration::ZERO;
    let (mut broken, mut sent) = (false, 0);
    while !broken || daemon.status().expect("the daemon runs").phase != "operational" {
        let asked = Instant::now();
        daemon.ping().expect("the daemon answers");
        daemon.group_members(b"alive").expect("the daemon answers");
        // The messages that are accepted now are delivered later, all at once.
        if sent < 1000 {
            daemon.group_post(Guarantee::Agreed, b"later").expect("it is taken");
            sent += 1;
        }
        slowest = slowest.max(asked.elapsed());
        broken |= daemon.status().expect("the daemon runs").phase != "operational";
        while daemon.group_event(Some(Instant::now())).expect("the daemon runs").is_some() {}
    }
    figure("slowest answer while a ring is broken", &[slowest]);
    assert!(slowest < Duration::from_secs(1), "{slowest:?}");
    lab.heal(0);
    lab.agree(&[0, 1, 2]);
}
