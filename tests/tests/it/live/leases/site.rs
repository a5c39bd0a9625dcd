//! A cluster with a leased service, and an oracle for two owners.
//!
//! The unit holds a lock on a file that all hosts share, so the kernel detects every overlap of two
//! copies. A thread looks for the address on all hosts 50 times a second.

use std::fs::{self, File};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use lab::systemd::{Image, Machines};
use lab::{Hardware, programs};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::super::services::units::with_managers;
use super::super::systemd::node;

pub(super) const ADDRESS: &str = "192.168.10.101";

const MANAGERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../managers");

const JOB: &str = "[Service]\nExecStart=/bin/sh -c 'flock -n -E 99 /shared/owner sleep infinity; \
                   test $? != 99 || echo the unit on %H >>/shared/overlaps'\n";

/// Time for a cluster to recover. After failed starts, a service waits for a minute.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);

const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::live) enum Layout {
    /// The third host is the witness.
    Pair,
    Three,
}

impl Layout {
    pub(in crate::live) const fn nodes(self) -> usize {
        match self {
            Self::Pair => 2,
            Self::Three => 3,
        }
    }
}

pub(super) struct Site {
    /// The thread that looks for two addresses. It ends when its channel is closed.
    sampler: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    pub(super) hosts: Machines,
    layout: Layout,
    pub(super) is_on: [bool; 3],
}

pub(in crate::live) fn image(layout: Layout, token: u32) -> Image {
    let node_of = |id| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>");
    let nodes: String = (1..=layout.nodes()).map(node_of).collect();
    let witness = if layout == Layout::Pair { "<witness url=\"http://iscsi3/web\"/>" } else { "" };
    let conf = format!(
        "<cluster name=\"web\" config_version=\"1\"><totem token=\"{token}\"/>{witness}\
         <clusternodes>{nodes}</clusternodes></cluster>\n"
    );
    let mut image =
        with_managers(node(Some(&conf))).with("/etc/systemd/system/job.service", JOB, 0o644);
    for program in ["cluster-lease", "cluster-monitor", "cluster-witness", "rg_test", "fence_node"]
    {
        image = image.copy(&programs().join(program), &format!("/usr/sbin/{program}"));
    }
    for (part, unit) in [("lease", "lease@"), ("witness", "witness"), ("witness", "witness-server")]
    {
        let unit = format!("cluster-{unit}.service");
        let file = Path::new(MANAGERS).join(part).join("dist").join(&unit);
        image = image.copy(&file, &format!("/etc/systemd/system/{unit}"));
    }
    let key = tempfile::tempdir().expect("the temporary directory is writable");
    let mut keygen = std::process::Command::new(programs().join("cman_keygen"));
    let made = keygen.arg(key.path().join("key")).output().expect("it is built");
    let key = fs::read(key.path().join("key")).unwrap_or_else(|why| panic!("{why}: {made:?}"));
    image.tutorial = true;
    image
        .with("/etc/cluster/key", key, 0o400)
        .enable(&["cluster-witness", "cluster-witness-server"])
}

impl Site {
    /// The service `www` runs on the first host, with a token timeout of 1 s.
    pub(super) fn new(layout: Layout) -> Self {
        Self::with_token(layout, 1000)
    }

    pub(super) fn with_token(layout: Layout, token: u32) -> Self {
        let hosts = Machines::new(&image(layout, token), 3);
        let mut site = Self { sampler: None, hosts, layout, is_on: [false; 3] };
        for host in (0..3).rev() {
            site.power_on(host);
            site.ok(host, "systemctl disable --now nginx");
        }
        site.sampler = Some(sample(&site.hosts));
        site.await_managers();
        let parts = format!("--ip {ADDRESS}/24 --systemd job --takeover lease");
        site.ok(0, &format!("cluster service add www --prefer iscsi1,iscsi2 {parts}"));
        site
    }

    pub(super) fn power_on(&mut self, host: usize) {
        self.hosts.heal(host);
        self.hosts.boot(host, if host < self.layout.nodes() { &[] } else { &["nocluster"] });
        self.is_on[host] = true;
    }

    pub(super) fn power_off(&mut self, host: usize) {
        self.hosts.plug(host).pull();
        assert!(self.hosts.ends_within(host, lab::TIMEOUT));
        self.is_on[host] = false;
    }

    #[track_caller]
    pub(super) fn ok(&self, host: usize, line: &str) -> String {
        self.hosts.run_ok(host, line)
    }

    #[track_caller]
    pub(super) fn expect(&self, host: usize, line: &str, code: i32, text: &str) {
        let ran = self.hosts.run(host, &format!("({line}) 2>&1"));
        assert!(ran.code == Some(code) && ran.stdout.contains(text), "{line}: {ran:?}");
    }

    /// Unlike [`Machines::until`], this does not need the journal to grow.
    #[track_caller]
    pub(super) fn until(&self, host: usize, line: &str) {
        let wait = format!("until {line}; do sleep 0.5; done");
        let ran = self.hosts.run_within(host, &wait, RECOVERY_TIMEOUT);
        self.check();
        assert_eq!(ran.code, Some(0), "{line}\n{}", self.story());
    }

    /// Waits until the cluster has started the service on a host.
    #[track_caller]
    pub(super) fn await_owner(&self, host: usize) {
        let started = format!("cluster service show www | grep 'started on iscsi{}'", host + 1);
        self.until(host, &format!("systemctl is-active job && {started}"));
    }

    fn await_managers(&self) {
        let count = self.layout.nodes();
        for host in 0..count {
            let managers = format!("test $(clustat | grep -c ', rgmanager') = {count}");
            self.until(host, &format!("systemctl is-active fenced && {managers}"));
        }
    }

    /// Waits until all managers run, and all nodes see a renewed lease.
    pub(super) fn settle(&self) {
        self.await_managers();
        for host in 0..self.layout.nodes() {
            let show = "cluster service show www >/run/shown && grep 'started on' /run/shown";
            self.until(host, &format!("{show} && grep 'renewed, ' /run/shown"));
        }
    }

    /// Waits until the owner has seen so many renewals that an earlier lease would have lapsed.
    pub(super) fn outlast_lease(&self, owner: usize) {
        self.ok(owner, &format!("ip monitor address | grep -m 25 -F {ADDRESS}"));
    }

    /// Fails if there have been two owners.
    #[track_caller]
    pub(super) fn check(&self) {
        let overlaps = fs::read_to_string(self.hosts.scratch().join("shared/overlaps"));
        assert!(overlaps.is_err(), "two owners: {overlaps:?}\n{}", self.story());
    }

    /// The status and the end of the journal of each running host.
    fn story(&self) -> String {
        let line = "hostname; timeout 20 cluster status --full; \
                    journalctl --no-pager -o short-precise -n 70";
        (0..3).filter(|it| self.is_on[*it]).map(|it| self.hosts.run(it, line).stdout).collect()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let ended = self.sampler.take().map(|(alive, thread)| {
            drop(alive);
            thread.join()
        });
        if !thread::panicking() {
            assert!(ended.is_some_and(|it| it.is_ok()), "the addresses were not observed");
            self.check();
        }
    }
}

fn sample(hosts: &Machines) -> (mpsc::Sender<()>, JoinHandle<()>) {
    let networks =
        [0, 1, 2].map(|it| File::open(hosts.network(it)).expect("the test has created it"));
    let (overlaps, (alive, ended)) = (hosts.scratch().join("shared/overlaps"), mpsc::channel());
    let has = move |host: &usize| {
        move_into_link_name_space(networks[*host].as_fd(), Some(LinkNameSpaceType::Network))
            .expect("root may enter it");
        std::net::UdpSocket::bind((ADDRESS, 0)).is_ok()
    };
    let thread = thread::spawn(move || {
        let mut has_seen_one = false;
        while ended.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let owners = Vec::from_iter((0..3).filter(&has));
            has_seen_one |= !owners.is_empty();
            // The address may have moved between two looks.
            if owners.len() > 1 && has(&owners[0]) {
                fs::write(&overlaps, format!("the address on {owners:?}")).expect("it is writable");
            }
        }
        assert!(has_seen_one);
    });
    (alive, thread)
}
