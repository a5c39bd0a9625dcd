//! Hosts with all programs of a node, a group of files, a promotable clone and a power switch. The
//! last host of the lab has the switch and the witness.
//!
//! The disk of a node is `lib`, `data` and `cluster.conf` in its directory.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::park_timeout;
use std::time::{Duration, Instant};

use client::register::View;
use lab::power::Rack;
use lab::{Lab, Ran, Setup, programs};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Longest wait for a state. Several clusters share the processors.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/live/history");

const DISK: &str = "lib data cluster.conf";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Layout {
    pub(super) nodes: usize,
    pub(super) has_witness: bool,
}

pub(super) const PAIR: Layout = Layout { nodes: 2, has_witness: false };
pub(super) const WITNESSED_PAIR: Layout = Layout { nodes: 2, has_witness: true };
pub(super) const THREE: Layout = Layout { nodes: 3, has_witness: false };

pub(super) struct Site<'l> {
    pub(super) lab: &'l Lab,
    pub(super) layout: Layout,
    pub(super) rack: Rack<'l>,
}

/// Runs a test on hosts that are off. After a panic, their directories are kept under this name.
pub(super) fn with_site(name: &str, layout: Layout, test: impl FnOnce(&Site<'_>)) {
    // No host reaches another one with `ssh`.
    let lab = Lab::new(&Setup::new("", layout.nodes + 1).with(&[("CLUSTER_SSH", "false")]));
    let site = Site { lab: &lab, layout, rack: Rack::new(&lab) };
    site.shell(&format!("mkdir records; install -D {SCRIPTS}/agent.sh agents/test/db"));
    site.shell("umask 077; head -c 128 /dev/urandom >key");
    site.hosts().for_each(|host| site.on_disk(host, &format!("cp {SCRIPTS}/boot.sh boot")));
    let mut serve = Command::new(programs().join("cluster-witness"));
    serve.arg("serve").arg(site.path("records")).args(["--listen", "0.0.0.0:5406"]);
    let _witness = layout.has_witness.then(|| lab.spawn(layout.nodes, serve.stderr(Stdio::null())));
    let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| test(&site)));
    site.hosts().for_each(|host| site.off(host));
    if let Err(panic) = ended {
        let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("history").join(name);
        site.shell(&format!("rm -rf {0}; mkdir -p {0}; cp -a . {0}", kept.display()));
        println!("the journal and the directories of the hosts are in {}", kept.display());
        std::panic::resume_unwind(panic);
    }
}

/// Repeats `is_done` until it succeeds. Returns `false` if that takes longer than `limit`.
pub(super) fn within(limit: Duration, mut is_done: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + limit;
    while !is_done() {
        if Instant::now() >= end {
            return false;
        }
        park_timeout(POLL_INTERVAL);
    }
    true
}

impl Site<'_> {
    pub(super) fn hosts(&self) -> std::ops::Range<usize> {
        0..self.layout.nodes
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.lab.scratch().join(name)
    }

    pub(super) fn home(&self, host: usize) -> &Path {
        self.lab.home(host).dir()
    }

    /// Runs a command in the directory of the lab.
    pub(super) fn shell(&self, line: &str) {
        let ran = Command::new("sh").args(["-ec", line]).current_dir(self.lab.scratch()).output();
        assert!(ran.as_ref().is_ok_and(|it| it.status.success()), "{line}: {ran:?}");
    }

    fn on_disk(&self, host: usize, line: &str) {
        self.shell(&format!("cd {}; {line}", self.home(host).display()));
    }

    /// Adds a line to the journal, which the agent of the clone writes too.
    pub(super) fn note(&self, line: &str) {
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let (all, millis) = (since.as_secs(), since.subsec_millis());
        let time =
            format!("{:02}:{:02}:{:02}.{millis:03}", all / 3600 % 24, all / 60 % 60, all % 60);
        let file = OpenOptions::new().create(true).append(true).open(self.path("journal"));
        let line = format!("{time} {line}\n");
        file.and_then(|mut it| it.write_all(line.as_bytes())).expect("the lab owns it");
    }

    fn conf(&self, uuid: u64) -> String {
        let dir = self.lab.scratch().display();
        let node = |host: usize| {
            format!(
                "<clusternode name=\"iscsi{0}\" nodeid=\"{0}\"><fence><method name=\"1\"><device \
                 name=\"switch\" port=\"iscsi{0}\" action=\"off\"/></method></fence></clusternode>\n",
                host + 1
            )
        };
        let votes = if self.layout == PAIR { " two_node=\"1\" expected_votes=\"1\"" } else { "" };
        let witness = format!("<witness url=\"http://{}:5406/c{uuid}\"/>", self.rack.address());
        format!(
            "<cluster name=\"shop\" uuid=\"{uuid:032x}\" config_version=\"1\">\n\
             <cman keyfile=\"{dir}/key\"{votes}/><totem token=\"1000\"/>{}\n\
             <clusternodes>\n{}</clusternodes>\n<fence_daemon post_join_delay=\"2\"/>\n\
             <fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices>\n\
             <files backup-directory=\"{dir}/backups\">\
             <prefix name=\"root\" path=\"/mnt/files\"/>\n\
             <group name=\"web\"><include path=\"%root%\"/></group></files>\n\
             <rm><clone name=\"db\" promotable=\"1\"><ocf type=\"test:db\" dir=\"{dir}\"/></clone>\
             </rm>\n</cluster>\n",
            if self.layout.has_witness { &witness } else { "" },
            String::from_iter(self.hosts().map(node)),
        )
    }

    /// Erases all hosts, and starts a cluster with this uuid as `cluster setup` does. Name and key
    /// are always the same.
    pub(super) fn set_up(&self, uuid: u64) {
        self.hosts().for_each(|host| self.off(host));
        self.shell("rm -f term; touch consent");
        for host in self.hosts() {
            self.wipe(host, "lib data");
            self.on_disk(host, "rm -f cluster.conf*");
            fs::write(self.lab.home(host).config(), self.conf(uuid)).expect("the lab owns it");
        }
        self.on_disk(0, &format!("echo {uuid:032x} >lib/register.consent"));
        self.until_healthy();
        self.shell("rm consent");
    }

    /// Gives the hosts, which are off, a configuration without a uuid that has this many nodes.
    pub(super) fn configure_by_hand(&self, nodes: usize) {
        let is_left_out = |line: &str| {
            (nodes..self.layout.nodes).any(|it| line.contains(&format!("nodeid=\"{}\"", it + 1)))
        };
        let text = self.conf(1).replace(&format!(" uuid=\"{:032x}\"", 1), "");
        let text = String::from_iter(text.split_inclusive('\n').filter(|it| !is_left_out(it)));
        for host in self.hosts() {
            self.on_disk(host, "mkdir -p lib data/files");
            fs::write(self.lab.home(host).config(), &text).expect("the lab owns it");
        }
    }

    pub(super) fn is_on(&self, host: usize) -> bool {
        fs::read_to_string(self.home(host).join("power")).is_ok_and(|it| it.trim() == "on")
    }

    /// Switches a host on. One whose programs have ended is rebooted, as its watchdog would do.
    pub(super) fn on(&self, host: usize) {
        if self.is_on(host) && self.home(host).join("ended").exists() {
            self.off(host);
        }
        if !self.is_on(host) {
            self.note(&format!("iscsi{} is switched on", host + 1));
            self.on_disk(host, "rm -f role ended");
            self.rack.on(&[host]);
        }
    }

    pub(super) fn off(&self, host: usize) {
        if self.is_on(host) {
            self.rack.off(host);
            self.note(&format!("iscsi{} is switched off", host + 1));
        }
    }

    /// Stops the programs of a host cleanly, as far as they do that in time, and switches it off.
    pub(super) fn shut_down(&self, host: usize, limit: Duration) {
        let line = format!("timeout 2 sh -c 'echo >{}/shutdown'", self.home(host).display());
        if self.is_on(host) && self.lab.run(host, &line).code == Some(0) {
            let ended = || fs::read_to_string(self.home(host).join("ended")).unwrap_or_default();
            within(limit, || ended().contains("clusterd") || !self.is_on(host));
        }
        self.off(host);
    }

    /// Erases these directories of a host that is off.
    pub(super) fn wipe(&self, host: usize, directories: &str) {
        self.on_disk(host, &format!("rm -rf {directories}; mkdir -p lib data/files"));
    }

    /// Copies the disk of a host that is off to an archive with this name.
    pub(super) fn back_up(&self, host: usize, name: &str) {
        self.on_disk(host, &format!("tar cf {name}.tar {DISK}"));
    }

    /// Replaces the state and the data of a host that is off by those of an archive.
    pub(super) fn restore(&self, host: usize, name: &str) {
        self.on_disk(host, &format!("rm -rf lib data; tar xf {name}.tar lib data"));
    }

    /// Also restores the configuration.
    pub(super) fn restore_all(&self, host: usize, name: &str) {
        self.on_disk(host, &format!("rm -rf {DISK}; tar xf {name}.tar"));
    }

    /// A file of the group on a host.
    pub(super) fn file(&self, host: usize, name: &str) -> PathBuf {
        self.home(host).join("data/files").join(name)
    }

    /// The files of the group on a host, without those that are being installed.
    pub(super) fn files(&self, host: usize) -> BTreeSet<String> {
        let entries = fs::read_dir(self.file(host, "")).into_iter().flatten().flatten();
        let names = entries.map(|it| it.file_name().to_string_lossy().into_owned());
        names.filter(|it| !it.starts_with('.')).collect()
    }

    /// The exit status of the monitor of the instance on a host that is on.
    fn role(&self, host: usize) -> Option<u8> {
        let role = fs::read_to_string(self.home(host).join("role")).ok()?;
        role.trim().parse().ok().filter(|_| self.is_on(host))
    }

    pub(super) fn primary(&self) -> Option<usize> {
        self.hosts().find(|host| self.role(*host) == Some(8))
    }

    /// The register of a host, if it is current there.
    pub(super) fn register(&self, host: usize) -> Option<View> {
        self.lab.connect(host).ok()?.register("clone/db").ok().filter(View::is_current)
    }

    /// The host of the primary, and the names of all that its register lists for the clone.
    fn listed(&self) -> Option<(usize, Vec<String>)> {
        let host = self.primary()?;
        let entry = self.register(host)?.entries.remove("clone/db")?;
        let listing: serde_json::Value = serde_json::from_slice(&entry.value).expect("it is JSON");
        let nodes = listing["copies"].as_object().expect("it lists the copies").keys();
        Some((host, nodes.map(|id| format!("iscsi{id}")).collect()))
    }

    /// Lets the primary write, if all copies that the register lists would get that. From then on,
    /// the other copies are old.
    pub(super) fn write(&self) {
        if let Some((host, listed)) = self.listed() {
            let (dir, listed) = (self.lab.scratch().display(), listed.join(" "));
            self.run(host, &format!("OCF_RESKEY_dir={dir} {dir}/agents/test/db write {listed}"));
        }
    }

    /// Whether the clone has a primary, and all hosts could take over.
    pub(super) fn is_healthy(&self) -> bool {
        self.hosts().all(|host| self.role(host).is_some())
            && self.listed().is_some_and(|(_, listed)| listed.len() == self.layout.nodes)
    }

    /// Switches all hosts on, until they are in the fence domain. One that starts late is fenced.
    #[track_caller]
    pub(super) fn until_complete(&self) {
        self.wait("all nodes are members", || {
            self.hosts().for_each(|host| self.on(host));
            let domain = format!("{} nodes in the domain, no problem", self.layout.nodes);
            self.run(0, "cluster wait -t 2 && cluster status").stdout.contains(&domain)
        });
    }

    /// Switches all hosts on, until the clone is healthy.
    #[track_caller]
    pub(super) fn until_healthy(&self) {
        self.wait("the clone runs on all hosts", || {
            self.hosts().for_each(|host| self.on(host));
            self.is_healthy()
        });
    }

    pub(super) fn run(&self, host: usize, line: &str) -> Ran {
        let ran = self.lab.run(host, line);
        let output = format!("{}{}", ran.stdout, ran.stderr).replace('\n', " | ");
        self.note(&format!("iscsi{}: {line}: {:?} {output}", host + 1, ran.code));
        ran
    }

    /// Repeats a command until it succeeds.
    #[track_caller]
    pub(super) fn until(&self, host: usize, line: &str) {
        self.wait(line, || self.run(host, line).code == Some(0));
    }

    #[track_caller]
    pub(super) fn wait(&self, what: &str, is_done: impl FnMut() -> bool) {
        assert!(within(TIMEOUT, is_done), "timed out: {what}\n{}", self.state());
    }

    /// The status of each host that is on.
    pub(super) fn state(&self) -> String {
        let line = "cluster status --full; cluster-files status; cluster accept-loss";
        let on = self.hosts().filter(|host| self.is_on(*host));
        on.map(|host| format!("iscsi{}:\n{}", host + 1, self.run(host, line).stdout)).collect()
    }

    /// Fails if an old or a second primary was promoted.
    #[track_caller]
    pub(super) fn check_primaries(&self) {
        let violations = fs::read_to_string(self.path("violations")).unwrap_or_default();
        assert!(violations.is_empty(), "{violations}");
    }

    /// Fails if a program has panicked.
    #[track_caller]
    pub(super) fn check_logs(&self) {
        self.shell("! cat iscsi*/console iscsi*/stderr.log iscsi*/log/* | grep -A2 'panicked at'");
    }
}
