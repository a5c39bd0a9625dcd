//! Tests of rolling upgrades and downgrades between the last release and the current one.
//!
//! Nodes are replaced one at a time while the others work. Nodes of both releases serve programs
//! that were built for either one, and services fail over between them.

mod bypass;
mod corosync_conf;
mod promotion;
mod releases;
mod services;
mod votes;
mod witness;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::{Change, Connection};
use lab::old_release::{OldRelease, former};
use lab::{Lab, Setup, TIMEOUT, programs};

use super::cman::{compiled_with, output};
use super::groups::KvReplica;
use super::{THREE, figure};

const ALL: [usize; 3] = [0, 1, 2];

/// Maximum time that a program may wait for its message while a node is replaced.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// A program of the earlier release that sends messages one after another until it is stopped.
struct Busy {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<(KvReplica, Duration)>,
}

impl Busy {
    fn begin(mut copy: KvReplica, host: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let shown = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while !shown.load(Ordering::Relaxed) {
                let asked = Instant::now();
                copy.send_line(&format!("set busy{host} {asked:?}"));
                copy.done(&[host + 1], 1);
                longest = longest.max(asked.elapsed());
            }
            (copy, longest)
        });
        Self { stop, thread }
    }

    /// Stops the program. Returns it with its longest wait for a message.
    fn end(self) -> (KvReplica, Duration) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("it hears what it says")
    }
}

/// Connects to a host and subscribes to quorum changes.
fn listener(lab: &Lab, host: usize) -> Connection {
    let mut connection = lab.connect(host).expect("it runs");
    connection.watch(true).expect("everybody may");
    connection
}

/// Checks that the cluster was quorate all the time.
fn was_quorate(listener: &mut Connection) {
    while let Some(change) = listener.change(Some(Instant::now())).expect("its daemon runs") {
        assert!(!matches!(&change, Change::Quorum(verdict) if !verdict.quorate), "{change:?}");
    }
}

/// Checks that the tools of both releases print the same for a node, except for new output.
fn tools_agree(lab: &Lab, former: &OldRelease, host: usize) {
    let by = |programs: &Path, words: &str| {
        output(lab, host, &format!("PATH={}:$PATH cman_tool {words}", programs.display()))
    };
    let now = programs();
    for words in ["nodes -F id,type,name", "version"] {
        assert_eq!(by(&former.programs, words), by(&now, words), "{words}");
    }
    let (old, new) = (by(&former.programs, "status"), by(&now, "status"));
    assert!(
        old.contains("\nExpected votes: 3\nTotal votes: 3\nNode votes: 1\nQuorum: 2  \n"),
        "{old}"
    );
    let missing: Vec<&str> = old.lines().filter(|line| !new.contains(line)).collect();
    assert!(missing.is_empty(), "{missing:?} is not in {new}");
}

/// Returns the output of a C program that was built with the earlier libraries, without the
/// configuration version.
fn shown(lab: &Lab, host: usize, program: &str) -> String {
    let shown = output(lab, host, &format!("{program} info"));
    shown.lines().filter(|line| !line.starts_with("version ")).collect::<Vec<_>>().join("\n")
}

/// Replaces the programs of one host while programs on the other hosts keep running. Returns the
/// longest time that these waited.
fn replace(
    lab: &mut Lab,
    copies: &mut Vec<KvReplica>,
    host: usize,
    with: &Path,
    old: &Path,
) -> Duration {
    let others: Vec<usize> = ALL.into_iter().filter(|other| *other != host).collect();
    let mut listeners: Vec<Connection> = others.iter().map(|&other| listener(lab, other)).collect();
    drop(copies.remove(host));
    let busy: Vec<Busy> =
        others.iter().zip(copies.drain(..)).map(|(&host, copy)| Busy::begin(copy, host)).collect();
    lab.terminate(host);
    assert!(lab.ended(host).success(), "{}", lab.log(host));
    lab.install(host, with);
    lab.start(host, &[]);
    lab.agree(&ALL);
    let came = KvReplica::of(old, lab, host);
    came.view("1 2 3");
    let mut longest = Duration::ZERO;
    for busy in busy {
        let (copy, waited) = busy.end();
        copies.push(copy);
        longest = longest.max(waited);
    }
    copies.insert(host, came);
    listeners.iter_mut().for_each(was_quorate);
    longest
}

/// Waits until all programs have received the same messages. No program sends any more.
fn become_alike(copies: &mut [KvReplica]) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let sums: Vec<String> = copies.iter_mut().map(KvReplica::sum).collect();
        if sums.windows(2).all(|pair| pair[0] == pair[1]) {
            return;
        }
        assert!(Instant::now() < end, "{sums:?}");
    }
}

/// Activates the next configuration version from this host, and waits until all nodes use it.
fn next_version(lab: &Lab, host: usize, text: &str, version: u32) {
    let text = text.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    std::fs::write(lab.home(host).config(), text).expect("the directory is ours");
    assert_eq!(output(lab, host, "cman_tool version -r"), "");
    wait_for_files(lab, version);
}

/// Waits until all nodes use this version and have stored it. They write their files in the
/// background, so an earlier edit or restart would race with that.
fn wait_for_files(lab: &Lab, version: u32) {
    lab.wait_for_version(&ALL, version.into());
    let attribute = format!("config_version=\"{version}\"");
    for host in ALL {
        lab.written(host, lab.home(host).config(), |text| text.contains(&attribute));
    }
}

/// Replaces the agreed key by a key file before a downgrade, with two versions. Returns the text.
fn create_key_file(lab: &Lab, text: &str, first_version: u32) -> String {
    let file = lab.scratch().join("key");
    std::fs::write(&file, [7; 128]).expect("the directory is ours");
    let with = |attribute| text.replace("<cman ", &format!("<cman {attribute}={file:?} "));
    lab.await_key(&ALL);
    next_version(lab, 0, &with("next_keyfile"), first_version);
    next_version(lab, 0, &with("keyfile"), first_version + 1);
    with("keyfile")
}

fn upgrade(transport: &str) {
    let former = former();
    let mut conf = THREE.replace("<cman/>", &format!("<cman transport=\"{transport}\"/>"));
    let mut lab = Lab::new(&Setup::new(&conf, 3));
    ALL.into_iter().for_each(|host| lab.install(host, &former.programs));
    lab.start_all();
    let mut copies: Vec<KvReplica> =
        ALL.into_iter().map(|host| KvReplica::of(&former.programs, &lab, host)).collect();
    copies.iter().for_each(|copy| copy.view("1 2 3"));
    let capi = &former.source.join("client/capi");
    let manager = compiled_with(&former.programs, capi, &lab, "manager");
    let before = ALL.map(|host| shown(&lab, host, &manager));
    assert!(before[0].contains("quorate: 1\ncount: 3\n"), "{}", before[0]);
    let now = programs();
    let forward = ALL.map(|host| (host, &*now));
    let back = [1, 2, 0].map(|host| (host, &*former.programs));
    let mut waits = Vec::new();
    for (version, (host, with)) in (8..).step_by(3).zip(forward.into_iter().chain(back)) {
        if waits.len() == ALL.len() {
            conf = create_key_file(&lab, &conf, version - 2);
        }
        waits.push(replace(&mut lab, &mut copies, host, with, &former.programs));
        become_alike(&mut copies);
        assert_eq!(shown(&lab, host, &manager), before[host]);
        ALL.into_iter().for_each(|host| tools_agree(&lab, &former, host));
        next_version(&lab, host, &conf, version);
    }
    figure(&format!("longest wait while a node is replaced, {transport}"), &waits);
    assert!(waits.iter().all(|wait| *wait < MAX_WAIT), "{waits:?}");
}

#[test]
#[ignore = "root"]
fn rolling_upgrade_and_downgrade_keep_the_cluster_running() {
    upgrade("udp");
}

#[test]
#[ignore = "root"]
fn rolling_upgrade_and_downgrade_work_over_unicast() {
    upgrade("udpu");
}
