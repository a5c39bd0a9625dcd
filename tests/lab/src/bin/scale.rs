//! Benchmark: the processor time for services, locks, clients and validation, at the usual size and
//! at ten times that size. `tests/scale` runs it; arguments select some of these.
//!
//! The exit status is 1 if ten times the size costs more than [`MAX_RATIO`] times the processor
//! time, or if 500 services exceed their limits.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use lab::power::Rack;
use lab::{Lab, Setup};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use testbed::scratch::Scratch;

/// Linear growth gives 10, and quadratic growth 100.
const MAX_RATIO: f64 = 25.0;

/// Limits for the start of all services: elapsed time, and processor time of each `rgmanager`.
const MAX_ELAPSED: Duration = Duration::from_secs(60);
const MAX_CPU: Duration = Duration::from_secs(5);

/// Unit of the times in `/proc` (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

/// An init script. A service runs while it has a file in the directory of its host.
const SCRIPT: &str = r#"#!/bin/sh
read -r host </proc/sys/kernel/hostname
file=${0%/*}/$host/${0##*/}
case $1 in
start) : >"$file" ;;
stop) rm -f "$file" ;;
status) test -e "$file" || exit 3 ;;
esac
"#;

/// Results for one size.
struct Costs {
    /// What was measured, and its processor time.
    times: Vec<(&'static str, Duration)>,
    is_within_limits: bool,
}

/// Three nodes with `count` services, whose scripts are in `dir`.
fn configuration(dir: &Path, count: usize) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\"><device \
             name=\"switch\" port=\"iscsi{id}\" action=\"off\"/></method></fence></clusternode>"
        )
    };
    let dir = dir.display();
    let service = |n| {
        format!("<service name=\"s{n}\"><script name=\"s{n}\" file=\"{dir}/s{n}\"/></service>\n")
    };
    format!(
        "<cluster name=\"scale\" config_version=\"1\"><totem token=\"5000\"/><fence_daemon \
         post_join_delay=\"60\"/><clusternodes>{}</clusternodes><fencedevices><fencedevice \
         name=\"switch\" agent=\"fence_lab\"/></fencedevices><rm>\n{}</rm></cluster>\n",
        (1..=3).map(node).collect::<String>(),
        (0..count).map(service).collect::<String>()
    )
}

/// Sum of two fields of `/proc/PROCESS/stat`, counted from the one after the name.
fn ticks(process: &str, field: usize) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("the process runs");
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(field).take(2);
    TICK * fields.flat_map(str::parse::<u32>).sum::<u32>()
}

/// Processor time of the daemon that serves a socket of a host, without that of its children.
fn cpu(lab: &Lab, host: usize, socket: &str) -> Duration {
    let socket = UnixStream::connect(lab.home(host).dir().join(socket)).expect("it is served");
    let peer = rustix::net::sockopt::socket_peercred(socket).expect("it is connected");
    ticks(&peer.pid.as_raw_pid().to_string(), 11)
}

fn run(lab: &Lab, line: &str) {
    let ran = lab.run(0, line);
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
}

/// Waits until these directories contain `count` files together. Asking the managers would add to
/// their processor time.
fn wait_for_files(dirs: &[impl AsRef<Path>], count: usize) {
    let deadline = Instant::now() + 3 * MAX_ELAPSED;
    let events = inotify::init(CreateFlags::CLOEXEC).expect("inotify works");
    for dir in dirs {
        let changes = WatchFlags::CREATE | WatchFlags::DELETE;
        inotify::add_watch(&events, dir.as_ref(), changes).expect("the directory exists");
    }
    loop {
        let files = |dir| fs::read_dir(dir).into_iter().flatten().count();
        let found: usize = dirs.iter().map(files).sum();
        if found == count {
            return;
        }
        let left = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).ok();
        let ready = poll(&mut [PollFd::new(&events, PollFlags::IN)], left.as_ref());
        assert_eq!(ready, Ok(1), "{found} instead of {count} are running");
        rustix::io::read(&events, &mut [0; 16_384]).expect("an event has arrived");
    }
}

/// Boots three hosts with the soft limit of open files that systemd sets.
fn boot<'l>(lab: &'l Lab, programs: &str) -> Rack<'l> {
    let rack = Rack::new(lab);
    for home in (0..3).map(|host| lab.home(host).dir()) {
        let environment = fs::read_to_string(home.join("environment")).expect("it was written");
        fs::write(home.join("environment"), environment + "ulimit -Sn 1024\n").expect("it is ours");
        fs::write(home.join("also"), programs).expect("the directory is ours");
    }
    rack.on(&[0, 1, 2]);
    rack
}

fn services(count: usize) -> Costs {
    let scratch = Scratch::new("scale").expect("the temporary directory is writable");
    let (dir, script) = (scratch.path(), scratch.path().join("script"));
    fs::write(&script, SCRIPT).expect("the directory is ours");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    (0..count).for_each(|n| symlink(&script, dir.join(format!("s{n}"))).expect("it is ours"));
    let hosts = [1, 2, 3].map(|id| dir.join(format!("iscsi{id}")));
    hosts.iter().for_each(|host| fs::create_dir(host).expect("the directory is ours"));
    let lab = Lab::new(&Setup::new(&configuration(dir, count), 4));
    let wait_for_services = |hosts: &[_]| {
        wait_for_files(hosts, count);
        run(
            &lab,
            &format!("until [ $(clustat | grep -c ' started') = {count} ]; do sleep 1; done"),
        );
        (0..hosts.len()).map(|host| cpu(&lab, host, "rgmanager.sock")).collect::<Vec<_>>()
    };
    let began = Instant::now();
    let rack = boot(&lab, "rgmanager &\n");
    let started = wait_for_services(&hosts);
    let (elapsed, highest) = (began.elapsed(), started.iter().max().copied().unwrap_or_default());
    println!("{count} services run {:.1} s after the boot", elapsed.as_secs_f64());
    let cost = |line: &str| {
        let before = ticks("self", 13);
        run(&lab, line);
        ticks("self", 13) - before
    };
    let check = cost("cluster check --here | grep 'nodes checked'");
    // The forecast comes before the refusal, which is due to the missing ssh.
    let stop = cost("cluster stop --all --dry-run --ssh false 2>&1 | grep 'PROBLEM.* iscsi'");
    let _ = rack.crash(2);
    let moved = wait_for_services(&hosts[..2]);
    let failover = moved.iter().zip(&started).map(|(after, before)| *after - *before).max();
    let times = vec![
        ("rgmanager, start", highest),
        ("rgmanager, failover", failover.unwrap_or_default()),
        ("check of running services", check),
        ("forecast of stop --all", stop),
    ];
    Costs { times, is_within_limits: elapsed <= MAX_ELAPSED && highest <= MAX_CPU }
}

fn locks(count: usize) -> Costs {
    let conf = configuration(Path::new("/"), 0);
    let lab = Lab::new(&Setup::new(&conf, 4));
    let (dir, home) = (lab.scratch().join("held"), lab.home(0).dir().display().to_string());
    fs::create_dir(&dir).expect("the directory is ours");
    let _rack = boot(&lab, "");
    run(&lab, "fence_tool join -t 30 && cluster-lock first true");
    let mut before = cpu(&lab, 0, "fenced.sock");
    let mut cost = || {
        let now = cpu(&lab, 0, "fenced.sock");
        now - std::mem::replace(&mut before, now)
    };
    // Each command waits for a local lock that this process holds.
    let gate = fs::File::create(lab.home(0).dir().join("gate")).expect("the directory is ours");
    rustix::fs::flock(&gate, rustix::fs::FlockOperation::LockExclusive).expect("it is free");
    let job = format!("sh -c ': >{}/$$; exec flock -s {home}/gate true'", dir.display());
    run(&lab, &format!("for n in $(seq {count}); do cluster-lock l$n {job} & done"));
    wait_for_files(&[&dir], count);
    let taken = cost();
    drop(gate);
    wait_for_files(&[format!("{home}/locks")], 0);
    let released = cost();
    let times = vec![("fenced, taking locks", taken), ("fenced, releasing locks", released)];
    Costs { times, is_within_limits: true }
}

fn clients(count: usize) -> Costs {
    let lab = Lab::new(&Setup::new(&configuration(Path::new("/"), 0), 4));
    let daemon = lab::programs().join("clusterd");
    lab::managers::install(&daemon, lab.scratch()).expect("cargo build -p capi");
    let _rack = boot(&lab, "");
    run(&lab, "until cman_tool wait -q; do sleep 0.1; done");
    let before = cpu(&lab, 0, "clusterd.sock");
    let program = format!(
        "from ctypes import *; cmap = CDLL('{}/libcmap.so.4'); \
         assert all(cmap.cmap_initialize(byref(c_uint64())) == 1 for _ in range({count}))",
        lab.scratch().display()
    );
    let libraries = format!("LD_LIBRARY_PATH={}", lab.scratch().display());
    run(&lab, &format!("ulimit -n 20000; {libraries} python3 -c \"{program}\""));
    let times = vec![("clusterd, cmap clients", cpu(&lab, 0, "clusterd.sock") - before)];
    Costs { times, is_within_limits: true }
}

fn validation(count: usize) -> Costs {
    const RUNS: u32 = 5;
    let conf = configuration(Path::new("/etc/init.d"), count);
    let lab = Lab::new(&Setup::new(&conf, 1));
    let file = lab.home(0).dir().join("cluster.conf");
    let measure = |program: &'static str| {
        let before = ticks("self", 13);
        let line = match program {
            // No daemon runs, which is a problem.
            "cluster check --here" => format!("{program} | grep 'nodes checked'"),
            _ => format!("{program} {} >/dev/null", file.display()),
        };
        (0..RUNS).for_each(|_| run(&lab, &line));
        (program, (ticks("self", 13) - before) / RUNS)
    };
    let times =
        ["ccs_config_validate -f", "rg_test test", "cluster check --here"].map(measure).into();
    Costs { times, is_within_limits: true }
}

fn main() -> ExitCode {
    type Benchmark = (&'static str, fn(usize) -> Costs, usize);
    let all: [Benchmark; 4] = [
        ("services", services, 50),
        ("locks", locks, 100),
        ("clients", clients, 400),
        ("validation", validation, 500),
    ];
    let selected: Vec<String> = std::env::args().skip(1).collect();
    if !selected.iter().all(|name| all.iter().any(|it| it.0 == name)) {
        eprintln!("usage: tests/scale [services] [locks] [clients] [validation]");
        return ExitCode::from(2);
    }
    let mut passed = true;
    for (name, measure, size) in all {
        if !selected.is_empty() && !selected.iter().any(|it| it == name) {
            continue;
        }
        let (small, large) = (measure(size), measure(10 * size));
        if !large.is_within_limits {
            println!("above the limits: {MAX_ELAPSED:?}, and {MAX_CPU:?} of processor time");
            passed = false;
        }
        for ((what, small), (_, large)) in small.times.into_iter().zip(large.times) {
            // The smaller time may be up to one tick longer than it was counted.
            let ratio = large.as_secs_f64() / small.max(TICK).as_secs_f64();
            passed &= large.as_secs_f64() <= MAX_RATIO * (small + TICK).as_secs_f64();
            let [small, large] = [small, large].map(|time| time.as_secs_f64());
            println!(
                "{what:26} {size:4}: {small:.2} s  {:5}: {large:.2} s  ratio {ratio:.1}",
                10 * size
            );
        }
    }
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
