//! Hosts without any fence device are reset by their watchdogs. These are stand-ins that follow the
//! rules of Linux, and cut the power of their host when they expire.

mod faults;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Receiver;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use fence::domain::Node;
use kernel::contract::Contract;
use kernel::stand_in::{Driver, StandIn};
use lab::power::Rack;
use lab::{Lab, programs};
use tempfile::TempDir;

use super::{QUICK, lab, until};

/// A service that notes its owners.
const SCRIPT: &str = r#"#!/bin/sh
mark=DIR/$(hostname).runs
case $1 in
start) test -e "$mark" || { hostname >>DIR/owners && touch "$mark"; } ;;
stop) rm -f "$mark" ;;
status) test -e "$mark" ;;
esac
"#;

/// Starts `rgmanager`, and a shell that runs the lines of a pipe among the processes of the host.
const BOOT: &str = "fenced=$!\nrgmanager &\nrgmanager=$!\nmkfifo \"$home/shell\"\n\
                    while read -r line; do eval \"$line\"; done <>\"$home/shell\" &\n";

/// Three hosts with watchdogs. The last one runs a service.
struct Cluster<'a> {
    lab: &'a Lab,
    rack: &'a Rack<'a>,
    dir: &'a Path,
    resets: &'a Mutex<[Option<Instant>; 3]>,
}

/// What differs between the tests.
#[derive(Clone, Copy)]
struct Variant<'a> {
    /// Attributes of the device.
    device: &'a str,
    /// Further elements of the configuration.
    more: &'a str,
    driver: Driver,
    /// Hosts that run other programs.
    old: Option<(&'a [usize], &'a Path)>,
}

const USUAL: Variant<'_> = Variant { device: "", more: "", driver: Driver::Usual, old: None };

fn device(dir: &Path, host: usize) -> PathBuf {
    dir.join(format!("watchdog{host}"))
}

fn conf(dir: &Path, variant: Variant<'_>) -> String {
    let node = |host: usize| {
        format!(
            "<clusternode name=\"iscsi{0}\" nodeid=\"{0}\"><fence><method name=\"1\"><device \
             name=\"watchdog\" path=\"{1}\" never_paused=\"1\" {2}/></method></fence>\
             </clusternode>",
            host + 1,
            device(dir, host).display(),
            variant.device
        )
    };
    format!(
        "<cluster name=\"fencing\" config_version=\"1\">{QUICK}{}<clusternodes>{}</clusternodes>\
         <rm><failoverdomains><failoverdomain name=\"last\" ordered=\"1\"><failoverdomainnode \
         name=\"iscsi3\" priority=\"1\"/></failoverdomain></failoverdomains><service \
         name=\"www\" domain=\"last\"><script name=\"www\" file=\"{}/www\"/></service></rm>\
         </cluster>",
        variant.more,
        (0..3).map(node).collect::<String>(),
        dir.display()
    )
}

/// Runs a test on a cluster whose service has started.
fn with_cluster(variant: Variant<'_>, test: impl FnOnce(&Cluster<'_>)) {
    let scratch = TempDir::new().expect("the temporary directory is writable");
    let dir = scratch.path();
    let _ = programs();
    // The hosts of a lab see only earlier mounts.
    let mount = |host| StandIn::mount(&device(dir, host), variant.driver).expect("root can");
    let watchdogs = [0, 1, 2].map(mount);
    let mut lab = lab(&conf(dir, variant));
    if let Some((hosts, programs)) = variant.old {
        hosts.iter().for_each(|host| lab.install(*host, programs));
    }
    fs::write(dir.join("www"), SCRIPT.replace("DIR", &dir.display().to_string())).expect("ours");
    fs::set_permissions(dir.join("www"), fs::Permissions::from_mode(0o755)).expect("it is ours");
    let (rack, resets) = (&Rack::new(&lab), &Mutex::new([None; 3]));
    thread::scope(|scope| {
        let wire = |(host, (watchdog, expiries)): (usize, (StandIn, Receiver<Instant>))| {
            fs::write(lab.home(host).dir().join("also"), BOOT).expect("it is ours");
            scope.spawn(move || {
                // The channel closes when the watchdog is unmounted.
                if expiries.recv().is_ok() {
                    let mut resets = resets.lock().unwrap_or_else(PoisonError::into_inner);
                    resets[host] = Some(rack.off(host));
                }
            });
            watchdog
        };
        let _watchdogs: Vec<StandIn> = watchdogs.into_iter().enumerate().map(wire).collect();
        rack.on(&[0, 1, 2]);
        lab.written(0, &dir.join("owners"), |text| text.ends_with("iscsi3\n"));
        test(&Cluster { lab: &lab, rack, dir, resets });
    });
}

impl Cluster<'_> {
    /// Waits until all watchdogs work, as for any other fence device.
    fn armed(&self) {
        let ran = self.lab.run(0, "until test $(fence_tool check | grep -c ^ok) = 3; do :; done");
        assert_eq!(ran.code, Some(0), "{:?}", self.lab.run(0, "fence_tool check"));
    }

    /// Runs a line on the last host. `$fenced` and `$rgmanager` are the ids of these processes.
    fn on_last(&self, line: &str) {
        let home = self.lab.home(2).dir();
        let done = home.join("done");
        fs::write(&done, "").expect("it is ours");
        let line = format!("{line}; echo done >{}\n", done.display());
        fs::write(home.join("shell"), line).expect("it is ours");
        self.lab.written(2, &done, |text| !text.is_empty());
    }

    fn resets(&self) -> [Option<Instant>; 3] {
        *self.resets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the failover, and verifies that only the last host was reset, before the proof.
    fn fails_over(&self) {
        let (_, proven) = until(self.lab, 0, "iscsi3 is stopped", |domain| {
            domain.nodes().get(&3).is_some_and(Node::is_stopped)
        });
        assert!(self.resets()[2].is_some_and(|at| at < proven), "iscsi3 still ran");
        self.lab.written(0, &self.dir.join("owners"), |text| !text.ends_with("iscsi3\n"));
        assert_eq!(&self.resets()[..2], [None; 2], "the others stay quorate");
    }

    /// Cuts the last host off, and closes its watchdog shortly before that expires.
    fn close_late(&self) {
        self.armed();
        self.lab.cut(2);
        self.on_last("sleep 7.5; kill -KILL $(cat /proc/$fenced/task/*/children) $fenced");
    }
}

#[test]
#[ignore = "root"]
fn a_service_fails_over_after_the_watchdog_of_its_host_has_expired() {
    with_cluster(USUAL, |cluster| {
        cluster.close_late();
        cluster.fails_over();
    });
}

/// Runs a test with a watchdog that only reports its expiries.
fn with_stand_in(driver: Driver, test: impl FnOnce(&Contract<'_>, &Path)) {
    let _ = programs();
    let dir = TempDir::new().expect("the temporary directory is writable");
    let path = device(dir.path(), 0);
    let (_watchdog, expiries) = StandIn::mount(&path, driver).expect("root can mount it");
    test(&Contract::new(&path, &expiries, Duration::from_secs(3)), dir.path());
}

#[test]
#[ignore = "root"]
fn the_stand_in_keeps_the_contract_of_linux() {
    thread::scope(|scope| {
        scope.spawn(|| with_stand_in(Driver::Nowayout, |contract, _| contract.verify_nowayout()));
        with_stand_in(Driver::Usual, |contract, _| contract.verify());
    });
}

#[test]
#[ignore = "root"]
fn a_watchdog_that_stops_at_every_close_is_refused() {
    with_stand_in(Driver::WithoutMagicClose, |contract, dir| {
        let refused = contract.open().arm(Duration::from_secs(10), dir);
        assert!(refused.is_err_and(|why| why.to_string().contains("no magic close")));
    });
}
