//! Random failover test: ten services on real daemons, while hosts, daemons, the network, fence
//! devices and operators do random things. Each service has at most one owner at a time, and soon
//! after a disturbance all services run again.
//!
//! The managers are not asked whether a service has two owners: each service locks a file that all
//! hosts share, and reports there if it is locked already.
//!
//! In `tests/run` this takes a minute on three hosts. For longer, on another number of hosts, or
//! with another seed:
//!
//! ```text
//! # cargo build --bins && cd tests
//! # TAKEOVERS=600 HOSTS=4 SEEDS=2 CLUSTER_BIN=$PWD/../target/debug \
//!     cargo test --test it live::takeovers -- --nocapture
//! ```
//!
//! | variable | meaning |
//! |---|---|
//! | `TAKEOVERS` | duration in seconds, 60 by default |
//! | `HOSTS` | number of hosts, 2 to 4, 3 by default |
//! | `SEEDS` | seed of the random disturbances, 1 by default |
//!
//! A failure prints the seed, the story of events, and where the logs of all hosts are.

mod calm;
mod story;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT, id};
use rustix::fs::{FlockOperation, flock};

use self::story::Story;
use super::figure_of;

const WRITER: &str = include_str!("takeovers/writer.sh");
const ALSO: &str = include_str!("takeovers/also.sh");

pub(super) const HOSTS: usize = 3;
pub(super) const SERVICES: usize = 10;

/// Attributes of the services: failover domains, dependencies, colocation, and recovery policies.
const ATTRIBUTES: [&str; SERVICES] = [
    "domain=\"ordered\"",
    "domain=\"restricted\"",
    "depend=\"service:s3\"",
    "",
    "recovery=\"relocate\"",
    "max_restarts=\"1\" restart_expire_time=\"30\"",
    "recovery=\"disable\"",
    "with=\"service:s4\"",
    "apart_from=\"service:s9\"",
    "",
];

/// Text of cluster.conf: the first `services` services, whose files are in `dir`.
fn conf(dir: &Path, hosts: usize, version: u32, services: usize) -> String {
    let node = |host: usize| {
        let id = id(host);
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\"><device \
             name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    let service = |number: usize| {
        format!(
            "<service name=\"s{number}\" {}><script name=\"s{number}\" file=\"{}/s{number}\">\
             <action name=\"status\" depth=\"*\" interval=\"1\"/></script></service>",
            ATTRIBUTES[number],
            dir.display()
        )
    };
    let domain = |name: &str, hosts: usize| {
        let member = |host: usize| {
            format!("<failoverdomainnode name=\"iscsi{0}\" priority=\"{0}\"/>", host + 1)
        };
        format!(
            "<failoverdomain name=\"{name}\" {name}=\"1\">{}</failoverdomain>",
            (0..hosts).map(member).collect::<String>()
        )
    };
    let two = if hosts == 2 { "<cman two_node=\"1\" expected_votes=\"1\"/>" } else { "" };
    format!(
        "<cluster name=\"takeovers\" config_version=\"{version}\">{two}<totem token=\"1000\"/>\
         <fence_daemon post_join_delay=\"3\"/><clusternodes>{}</clusternodes><fencedevices>\
         <fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices><rm><failoverdomains>\
         {}{}</failoverdomains>{}</rm></cluster>",
        (0..hosts).map(node).collect::<String>(),
        domain("ordered", hosts),
        domain("restricted", 2),
        (0..services).map(service).collect::<String>(),
    )
}

/// Waits until fence devices have stopped hosts this many times, and all services and managers run,
/// as `clustat` shows them on the first host.
pub(super) fn all_run(lab: &Lab, rack: &Rack<'_>, stopped: usize) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let table = lab.run(0, "clustat").stdout;
        let count = |text: &str| table.matches(text).count();
        let all = count(" started") == SERVICES && count("rgmanager") == HOSTS;
        if all && (0..HOSTS).map(|host| rack.stopped_by(host).len()).sum::<usize>() == stopped {
            return;
        }
        assert!(Instant::now() < end, "not all run:\n{table}{}", last_words(lab, rack));
    }
}

/// The last log lines of the managers, and the number of fencings of each host.
fn last_words(lab: &Lab, rack: &Rack<'_>) -> String {
    let one = |host: usize| {
        let read = |name: &str| {
            let file = lab.home(host).dir().join("log").join(name);
            let text = fs::read_to_string(file).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(40)..].join("\n")
        };
        let (stopped, daemon) = (rack.stopped_by(host).len(), lab.log(host));
        let managers = ["fenced.log", "rgmanager.log"].map(read).join("\n");
        format!("iscsi{}, stopped {stopped} times:\n{managers}\n{daemon}\n", id(host))
    };
    (0..HOSTS).map(one).collect()
}

fn number(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |text| text.parse().expect("a number"))
}

/// Services that record each of their owners in files that all hosts share.
pub(super) struct Services {
    dir: PathBuf,
    hosts: usize,
}

impl Services {
    /// Creates a lab of this many hosts with these services, and one more for the fence device.
    pub(super) fn new(hosts: usize) -> (Self, Lab) {
        static LABS: AtomicUsize = AtomicUsize::new(0);
        let number = LABS.fetch_add(1, Ordering::Relaxed);
        let name = format!("takeovers-{}-{number}", std::process::id());
        let dir = std::env::temp_dir().join(name);
        let lab = Lab::new(&Setup::new(&conf(&dir, hosts, 1, SERVICES), hosts + 1));
        fs::create_dir_all(&dir).expect("temporary files have a place");
        for number in 0..SERVICES {
            let script = dir.join(format!("s{number}"));
            fs::write(&script, WRITER).expect("the directory is ours");
            fs::set_permissions(script, fs::Permissions::from_mode(0o755)).expect("it is ours");
        }
        for host in 0..hosts {
            fs::write(lab.home(host).dir().join("also"), ALSO).expect("the directory is ours");
        }
        (Self { dir, hosts }, lab)
    }

    /// Number of owners that the services have had so far.
    ///
    /// # Panics
    /// A service had two at the same time.
    pub(super) fn owners(&self) -> usize {
        let owners = |number: usize| {
            let file = self.dir.join(format!("s{number}.owners"));
            // Without the file it has never run.
            let text = fs::read_to_string(file).unwrap_or_default();
            assert!(!text.contains("TWO OWNERS"), "s{number}:\n{text}");
            text.lines().count()
        };
        (0..SERVICES).map(owners).sum()
    }

    /// The services that do not run anywhere, as their locks show.
    fn idle(&self) -> Vec<usize> {
        let is_idle = |number: &usize| {
            let file = fs::File::open(self.dir.join(format!("s{number}.runs")));
            file.is_ok_and(|file| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok())
        };
        (0..SERVICES).filter(is_idle).collect()
    }
}

impl Drop for Services {
    fn drop(&mut self) {
        // Nothing needs the files any more.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

#[test]
#[ignore = "root"]
fn every_service_has_at_most_one_owner_during_failures() {
    let hosts = usize::try_from(number("HOSTS", 3)).expect("a few");
    assert!((2..=4).contains(&hosts), "HOSTS is 2, 3 or 4");
    let (services, lab) = Services::new(hosts);
    let rack = Rack::new(&lab);
    let mut story = Story::new(&lab, &rack, &services, kit::seeds(1..2).start);
    rack.on(&(0..hosts).collect::<Vec<usize>>());
    story.calm();
    let end = Instant::now() + Duration::from_secs(number("TAKEOVERS", 60));
    let mut recoveries = Vec::new();
    while Instant::now() < end {
        story.storm();
        recoveries.push(story.calm());
    }
    let owners = services.owners();
    assert!(owners > SERVICES, "nothing was taken over");
    let longest = recoveries.iter().max().expect("there was one");
    figure_of(
        "ten services: disturbances, owners one after the other, longest recovery",
        &format!("{}, {owners}, {:.1} s", recoveries.len(), longest.as_secs_f64()),
    );
}
