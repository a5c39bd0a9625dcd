//! Random disturbances, and a record of them for failure reports.
//!
//! The sequence depends only on the seed, never on the duration of an operation.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use lab::Lab;
use lab::power::Rack;
use simulator::rng::Rng;

use super::{SERVICES, Services, conf};

/// Operator commands for services and nodes.
const COMMANDS: [&str; 14] = [
    "clusvcadm -e SERVICE",
    "clusvcadm -d SERVICE",
    "clusvcadm -d SERVICE",
    "clusvcadm -s SERVICE",
    "clusvcadm -R SERVICE",
    "clusvcadm -r SERVICE",
    "clusvcadm -r SERVICE -m NODE",
    "clusvcadm -e SERVICE -m NODE",
    "clusvcadm -c SERVICE",
    "clusvcadm -Z SERVICE",
    "clusvcadm -U SERVICE",
    "clusvcadm -l",
    "clusvcadm -u",
    "fence_node NODE",
];

/// A command that was run on a host.
pub(super) struct Given {
    pub(super) host: usize,
    pub(super) line: String,
    /// Boot id of the host at that time.
    boot: String,
    /// File with the output of the command, and with its exit status after it has ended.
    output: PathBuf,
}

/// The hosts, and the record of their disturbances.
pub(super) struct Story<'l> {
    pub(super) lab: &'l Lab,
    pub(super) rack: &'l Rack<'l>,
    pub(super) services: &'l Services,
    pub(super) hosts: usize,
    seed: u64,
    rng: Rng,
    events: String,
    pub(super) given: Vec<Given>,
    /// Version of the newest cluster.conf.
    version: u32,
    unplugged: BTreeSet<usize>,
    /// Hosts that drop the packets of another host.
    deaf: BTreeSet<usize>,
}

impl<'l> Story<'l> {
    pub(super) fn new(lab: &'l Lab, rack: &'l Rack<'l>, services: &'l Services, seed: u64) -> Self {
        Self {
            lab,
            rack,
            services,
            hosts: services.hosts,
            seed,
            rng: Rng::new(seed),
            events: String::new(),
            given: Vec::new(),
            version: 1,
            unplugged: BTreeSet::new(),
            deaf: BTreeSet::new(),
        }
    }

    /// Injects one to four disturbances within a few seconds.
    pub(super) fn storm(&mut self) {
        for _ in 0..self.rng.size(1, 4) {
            self.disturb();
            let pause = self.rng.duration(Duration::ZERO, Duration::from_secs(3));
            self.pass(pause);
        }
    }

    /// Sleeps for this time inside the lab.
    pub(super) fn pass(&self, time: Duration) {
        let _ = self.lab.run(self.hosts, &format!("sleep {}", time.as_secs_f32()));
    }

    fn disturb(&mut self) {
        let host = self.rng.size(0, self.hosts - 1);
        let other = (host + self.rng.size(1, self.hosts - 1)) % self.hosts;
        let (service, seconds) = (self.rng.size(0, SERVICES - 1), self.rng.size(1, 5));
        let daemon = self.rng.pick(&["clusterd", "fenced", "rgmanager"]);
        match self.rng.size(0, 19) {
            0 => {
                self.log_event(host, "crashes");
                let _ = self.rack.crash(host);
            }
            1 => {
                self.log_event(host, "loses its power");
                let _ = self.rack.off(host);
            }
            // In some cases it restarts, as systemd does it.
            2 if seconds > 2 => {
                let ends =
                    "pkill -KILL -x clusterd; while pgrep -r D,R,S,T -x clusterd; do :; done";
                self.run(host, &format!("{ends}; clusterd &"));
            }
            2 => self.run(host, "pkill -KILL -x clusterd"),
            3 | 4 => self.run(host, "pkill -KILL -x fenced"),
            5 | 6 => self.run(host, "pkill -KILL -x rgmanager"),
            7 => self.run(host, "pkill -TERM -x rgmanager"),
            8 => self.run(host, "pkill -HUP -x rgmanager"),
            9 => self.run(host, &format!("pkill -KILL -f ' owner s{service}$'")),
            10 => {
                let line =
                    format!("pkill -STOP -x {daemon}; sleep {seconds}; pkill -CONT -x {daemon}");
                self.run(host, &line);
            }
            11 => self.run(host, &format!("kill -STOP -1; sleep {seconds}; kill -CONT -1")),
            12 => {
                self.log_event(host, "is unplugged");
                self.lab.cut(host);
                self.unplugged.insert(host);
            }
            13 => self.deafen(host, other),
            14 => self.device("fails=1"),
            15 => self.device(&format!("lasts={seconds}")),
            16 => {
                let count = self.rng.size(SERVICES - 2, SERVICES);
                self.configure(host, count);
            }
            _ => {
                let line = self.rng.pick(&COMMANDS).replace("SERVICE", &format!("s{service}"));
                self.command(host, &line.replace("NODE", &format!("iscsi{}", other + 1)));
            }
        }
    }

    /// Blocks the packets between two hosts.
    fn deafen(&mut self, host: usize, other: usize) {
        self.log_event(host, &format!("and iscsi{} do not hear each other", other + 1));
        for (one, other) in [(host, other), (other, host)] {
            let address = testbed::lan::address(other);
            let rules = format!(
                "nft 'add table inet apart; add chain inet apart in {{ type filter hook prerouting \
                 priority -300; }}; add rule inet apart in ip saddr {address} drop'"
            );
            let ran = self.lab.run(one, &rules);
            assert_eq!(ran.code, Some(0), "{ran:?}");
            self.deaf.insert(one);
        }
    }

    fn device(&mut self, line: &str) {
        self.note(&format!("the fence device has {line}"));
        self.rack.set_device(Some(line));
    }

    /// Edits `cluster.conf` on a host and activates it on all nodes. The new version has this many
    /// services. A refused version is reverted.
    pub(super) fn configure(&mut self, host: usize, services: usize) {
        self.version += 1;
        let text = conf(&self.services.dir, self.hosts, self.version, services);
        let home = self.lab.home(host);
        let new = home.dir().join(format!("cluster.conf.{}.edited", self.version));
        fs::write(&new, text).expect("the directory is ours");
        let (new, config) = (new.display(), home.config().display());
        let line = format!(
            "cp {config} {new}.before; cp {new} {config}; cman_tool version -r || cp {new}.before \
             {config}"
        );
        self.note(&format!("version {} has {services} services", self.version));
        self.command(host, &line);
    }

    /// Ends all lasting disturbances.
    pub(super) fn undo(&mut self) {
        self.note("calm");
        self.rack.set_device(None);
        for host in std::mem::take(&mut self.unplugged) {
            self.lab.heal(host);
        }
        for host in std::mem::take(&mut self.deaf) {
            let ran = self.lab.run(host, "nft delete table inet apart");
            assert_eq!(ran.code, Some(0), "{ran:?}");
        }
    }

    /// Runs a shell command on a host, if the host has power.
    fn run(&mut self, host: usize, line: &str) {
        self.log_event(host, line);
        self.write(host, line);
    }

    fn write(&self, host: usize, line: &str) {
        let pipe = self.lab.home(host).dir().join("do");
        let nonblocking = i32::try_from(rustix::fs::OFlags::NONBLOCK.bits()).expect("a flag");
        let pipe = OpenOptions::new().write(true).custom_flags(nonblocking).open(pipe);
        // On a host without power, the pipe has no reader.
        let _ = pipe.and_then(|mut pipe| writeln!(pipe, "{line}"));
    }

    /// Starts a command on a host. The command must end.
    pub(super) fn command(&mut self, host: usize, line: &str) {
        self.log_event(host, line);
        let output = self.lab.home(host).dir().join(format!("output.{}", self.given.len()));
        let boot = self.boot(host);
        self.write(host, &format!("({line}; echo exit $?) >{} 2>&1", output.display()));
        self.given.push(Given { host, line: line.to_owned(), boot, output });
    }

    fn boot(&self, host: usize) -> String {
        // The file is missing if the host never had power.
        fs::read_to_string(self.lab.home(host).dir().join("boot-id")).unwrap_or_default()
    }

    /// Finds a command that has not ended, although its host has not rebooted since.
    pub(super) fn unfinished(&self) -> Option<&Given> {
        let waits = |given: &&Given| {
            given.output().is_some_and(|text| !text.contains("exit "))
                && self.boot(given.host) == given.boot
        };
        self.given.iter().find(waits)
    }

    pub(super) fn log_event(&mut self, host: usize, what: &str) {
        self.note(&format!("iscsi{}: {what}", host + 1));
    }

    pub(super) fn note(&mut self, what: &str) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let (seconds, millis) = (now.as_secs() % 86_400, now.subsec_millis());
        let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        let line = format!("{hour:02}:{minute:02}:{second:02}.{millis:03} {what}");
        writeln!(self.events, "{line}").expect("memory takes all");
    }

    /// Copies the logs of all hosts to a directory that outlives the lab.
    fn keep_logs(&self) -> PathBuf {
        let name = format!("takeovers-{}-{}", self.hosts, self.seed);
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&dir);
        for host in 0..self.hosts {
            let home = self.lab.home(host).dir();
            let to = dir.join(format!("iscsi{}", host + 1));
            let _ = fs::create_dir_all(&to);
            for folder in [home.to_owned(), home.join("log")] {
                for file in fs::read_dir(folder).into_iter().flatten().flatten() {
                    if file.file_type().is_ok_and(|kind| kind.is_file()) {
                        let _ = fs::copy(file.path(), to.join(file.file_name()));
                    }
                }
            }
        }
        dir
    }
}

impl Given {
    /// Returns the output of the command; `None` if it was never run.
    pub(super) fn output(&self) -> Option<String> {
        fs::read_to_string(&self.output).ok()
    }
}

impl Drop for Story<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = self.keep_logs();
            let (seed, hosts, logs) = (self.seed, self.hosts, logs.display());
            eprintln!("SEEDS={seed} HOSTS={hosts}, logs of all hosts in {logs}\n{}", self.events);
        }
    }
}

/// Whether `span` has passed since this moment.
pub(super) fn is_past(since: Instant, span: Duration) -> bool {
    since.elapsed() >= span
}
