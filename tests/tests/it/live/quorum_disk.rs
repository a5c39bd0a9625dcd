//! The quorum disk: two hosts run `qdiskd` on a shared file, and one of them fails or is isolated.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use client::Status;
use lab::{Lab, Setup, TIMEOUT, programs};
use testbed::process::Process;
use testbed::scratch::Scratch;

/// Two hosts that use the disk.
struct Pair {
    /// Ends before the lab.
    daemons: Vec<Process>,
    lab: Lab,
    scratch: Scratch,
}

/// A host is isolated if this file is in its run directory.
const ISOLATED: &str = "isolated";

fn conf(disk: &Path, timing: &str) -> String {
    format!(
        "<cluster name=\"pair\" config_version=\"1\">\n<cman expected_votes=\"3\"/>\n\
         <totem token=\"2000\"/>\n<clusternodes>\n<clusternode name=\"iscsi1\" nodeid=\"1\"/>\n\
         <clusternode name=\"iscsi2\" nodeid=\"2\"/>\n</clusternodes>\n\
         <quorumd device=\"{}\" interval=\"0.2\" votes=\"1\" {timing}>\n\
         <heuristic program=\"test ! -e $CLUSTER_RUN_DIR/{ISOLATED}\" interval=\"0.2\"/>\n\
         </quorumd>\n</cluster>\n",
        disk.display()
    )
}

fn qdiskd(lab: &Lab, host: usize) -> Process {
    let mut command = Command::new(programs().join("qdiskd"));
    lab.home(host).settle(&mut command);
    lab.spawn(host, command.stderr(Stdio::null()))
}

impl Pair {
    /// Starts both hosts, and waits until the disk has votes on both.
    fn start() -> Self {
        Self::with("")
    }

    /// The same with more attributes of `quorumd`.
    fn with(timing: &str) -> Self {
        let _ = programs();
        let scratch = Scratch::new("quorum-disk").expect("the temporary directory is writable");
        let disk = scratch.path().join("disk");
        File::create(&disk).and_then(|file| file.set_len(1 << 20)).expect("it is writable");
        let mut lab = Lab::new(&Setup::new(&conf(&disk, timing), 2));
        let made = lab.run(0, &format!("echo y | mkqdisk -c {} -l pair", disk.display()));
        assert_eq!(made.code, Some(0), "{}", made.stderr);
        lab.start_all();
        let daemons = (0..2).map(|host| qdiskd(&lab, host)).collect();
        let pair = Self { daemons, lab, scratch };
        (0..2).for_each(|host| pair.until(host, |status| status.quorum.device == 1));
        pair
    }

    /// Waits until the state of a host satisfies `wanted`.
    fn until(&self, host: usize, wanted: impl Fn(&Status) -> bool) {
        let mut daemon = self.lab.connect(host).expect("the daemon runs");
        daemon.watch(true).expect("every user may");
        let end = Instant::now() + TIMEOUT;
        loop {
            let status = daemon.status().expect("the daemon runs");
            if wanted(&status) {
                return;
            }
            if daemon.change(Some(end)).expect("the daemon runs").is_none() {
                panic!("{host}: {:?}\n{}{}", status.quorum, self.log(0), self.log(1));
            }
        }
    }

    fn status(&self, host: usize) -> Status {
        self.lab.connect(host).and_then(|mut daemon| daemon.status()).expect("the daemon runs")
    }

    fn disk(&self) -> PathBuf {
        self.scratch.path().join("disk")
    }

    fn log(&self, host: usize) -> String {
        let file = self.lab.home(host).dir().join("log/qdiskd.log");
        fs::read_to_string(file).unwrap_or_default()
    }

    /// Activates a version of the configuration with a changed attribute.
    fn change(&self, host: usize, version: u32, [old, new]: [&str; 2]) {
        let [before, now] = [version - 1, version].map(|it| format!("config_version=\"{it}\""));
        let file = self.lab.home(host).config();
        let text = fs::read_to_string(file).expect("the test owns it");
        fs::write(file, text.replace(&before, &now).replace(old, new)).expect("the test owns it");
        let ran = self.lab.run(host, "cman_tool version -r");
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    }

    /// The host that is the master of the disk.
    fn master(&self) -> usize {
        let is_master = |host: &usize| self.log(*host).contains("Assuming master role");
        (0..2).find(is_master).expect("the disk has votes")
    }
}

/// The host alone, with its own vote and that of the disk.
fn is_alone(status: &Status) -> bool {
    let is_last = status.ring_members.len() == 1 && status.members == 1;
    is_last && status.quorum.present == 2 && status.quorum.quorate
}

#[test]
#[ignore = "root"]
fn the_last_of_two_hosts_is_quorate_with_the_disk() {
    let mut pair = Pair::start();
    let failed = pair.master();
    let other = 1 - failed;
    let shown = pair.lab.run(other, "cman_tool status | grep -E '^(Quorum|Total)'").stdout;
    assert_eq!(shown, "Quorum device votes: 1\nTotal votes: 3\nQuorum: 2  \n");
    let nodes = pair.lab.run(other, "cman_tool nodes").stdout;
    assert!(nodes.lines().nth(1).is_some_and(|row| row.starts_with("   0   M ")), "{nodes}");
    pair.lab.kill(failed);
    pair.until(other, is_alone);
    // `qdiskd` has waited for the restart.
    pair.lab.start(failed, &[]);
    pair.until(failed, |status| status.members == 2 && status.quorum.device == 1);

    // New votes apply without a restart of `qdiskd`. They are unsafe unless they are expected.
    pair.change(other, 2, ["expected_votes=\"3\"", "expected_votes=\"5\""]);
    pair.change(other, 3, [" votes=\"1\"", " votes=\"3\""]);
    (0..2).for_each(|host| pair.until(host, |status| status.quorum.device == 3));
    // They do not apply while they would cost the last node its quorum.
    pair.lab.kill(failed);
    pair.until(other, |status| status.members == 1 && status.quorum.present == 4);
    pair.change(other, 4, [" votes=\"3\"", " votes=\"1\""]);
    let log = pair.lab.home(other).dir().join("log/qdiskd.log");
    let keeps = "the quorum disk keeps 3 votes instead of 1 for now";
    let _ = pair.lab.written(other, &log, |text| text.contains(keeps));
    pair.until(other, |status| status.quorum.quorate);
    pair.lab.start(failed, &[]);
    pair.until(other, |status| status.members == 2 && status.quorum.device == 1);
}

#[test]
#[ignore = "root"]
fn a_restart_of_qdiskd_does_not_cost_the_last_host_its_quorum() {
    let mut pair = Pair::with("tko=\"25\" tko_up=\"1\" master_wait=\"2\"");
    // Every user who could open the lock file could keep the daemon from starting.
    assert_eq!(pair.lab.run(0, "stat -c %a $CLUSTER_RUN_DIR/qdiskd.lock").stdout, "600\n");
    // The block of the failed master stays on the disk, and would delay a new election.
    let failed = pair.master();
    let last = 1 - failed;
    pair.lab.kill(failed);
    pair.until(last, is_alone);
    let losses = |pair: &Pair| pair.lab.whole_log(last).matches("lost contact with quorum").count();
    let before = losses(&pair);
    let stop = |pair: &mut Pair| {
        pair.daemons[last].terminate().expect("the test owns it");
        let ended = pair.daemons[last].wait(Some(Instant::now() + TIMEOUT));
        assert!(ended.expect("the test owns it").is_some_and(|status| status.success()));
    };
    // As `qdiskd.service` does.
    File::create(pair.lab.home(last).dir().join("qdiskd.restart")).expect("it is writable");
    stop(&mut pair);
    assert!(is_alone(&pair.status(last)), "the vote outlives its process");
    pair.daemons[last] = qdiskd(&pair.lab, last);
    // The old vote has expired after this many heartbeats.
    let mut heartbeats = std::collections::BTreeSet::new();
    while heartbeats.len() < 30 {
        assert!(is_alone(&pair.status(last)), "{}", pair.log(last));
        heartbeats.insert(pair.lab.run(last, &format!("cksum {}", pair.disk().display())).stdout);
    }
    assert_eq!(losses(&pair), before, "{}", pair.log(last));
    stop(&mut pair);
    assert!(!pair.status(last).quorum.quorate, "a stop withdraws the votes");
}

#[test]
#[ignore = "root"]
fn a_new_qdiskd_does_not_inherit_the_vote_of_a_crashed_one() {
    let mut pair = Pair::with("tko=\"100\" tko_up=\"1\" master_wait=\"2\"");
    let master = pair.master();
    pair.daemons.clear();
    // It writes that it is no master, so the other node could become one at once.
    File::create(pair.lab.home(master).dir().join(ISOLATED)).expect("it is writable");
    pair.daemons.push(qdiskd(&pair.lab, master));
    let log = pair.lab.home(master).dir().join("log/qdiskd.log");
    pair.lab.written(master, &log, |text| text.contains("Initial score 0"));
    let device = pair.lab.connect(master).and_then(|mut daemon| daemon.device());
    assert!(device.expect("the daemon runs").is_some_and(|device| device.alive_since.is_none()));
}

#[test]
#[ignore = "root"]
fn the_master_shows_that_the_disk_does_not_vote_on_the_other_host() {
    let mut pair = Pair::start();
    let (master, text) = (pair.master(), "is without the vote of the device");
    let voting = format!("while cluster status --full | grep '{text}'; do sleep .1; done");
    assert_eq!(pair.lab.run(master, &voting).code, Some(0), "{}", pair.log(1 - master));
    drop(pair.daemons.remove(1 - master));
    super::faults::until_shown(&pair.lab, master, &format!("WARNING iscsi{} {text}", 2 - master));
}

#[test]
#[ignore = "root"]
fn a_dead_disk_is_a_warning() {
    let pair = Pair::start();
    File::create(pair.disk()).expect("the test owns it");
    (0..2).for_each(|host| pair.until(host, |status| status.quorum.device == 0));
    let shown = pair.lab.run(0, "cluster status").stdout;
    assert!(shown.contains("WARNING") && shown.contains("only 2 of 3 expected votes"), "{shown}");
}

#[test]
#[ignore = "root"]
fn an_isolated_host_loses_the_votes_of_the_disk() {
    let pair = Pair::start();
    let isolated = pair.master();
    let other = 1 - isolated;
    let flag = pair.lab.home(isolated).dir().join(ISOLATED);
    File::create(flag).expect("the directory is writable");
    pair.lab.cut(isolated);
    pair.until(isolated, |status| status.members == 1 && !status.quorum.quorate);
    pair.until(other, is_alone);
}
