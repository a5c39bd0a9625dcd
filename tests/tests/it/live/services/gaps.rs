//! Events in the gap between both managers: one of them has died on a node, or the node is not in
//! the fence domain. A service never has two owners, and moves when its node is lost.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use lab::power::Rack;
use lab::{Lab, Setup, id};
use testbed::scratch::Scratch;

use super::lost::ALSO;

/// Writes each owner of the service into a file that all hosts share.
const WRITER: &str = include_str!("../takeovers/writer.sh");

/// Kills `fenced`, and starts it again.
const RESTART_FENCED: &str =
    "pkill -KILL -x fenced; fenced & until fence_tool join -t 30; do :; done";

/// A service that prefers the second host. A fenced host stays off.
fn conf(hosts: usize, script: &str) -> String {
    let node = |host: usize| {
        format!(
            "<clusternode name=\"iscsi{0}\" nodeid=\"{0}\"><fence><method name=\"1\"><device \
             name=\"switch\" port=\"iscsi{0}\" action=\"off\"/></method></fence></clusternode>",
            id(host)
        )
    };
    let two = if hosts == 2 { "<cman two_node=\"1\" expected_votes=\"1\"/>" } else { "" };
    format!(
        "<cluster name=\"gaps\" config_version=\"1\">{two}<totem token=\"1000\"/><clusternodes>{}\
         </clusternodes><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/>\
         </fencedevices><rm><failoverdomains><failoverdomain name=\"second\" ordered=\"1\">\
         <failoverdomainnode name=\"iscsi2\" priority=\"1\"/></failoverdomain></failoverdomains>\
         <service name=\"www\" domain=\"second\"><script name=\"www\" file=\"{script}\"/></service>\
         </rm></cluster>",
        (0..hosts).map(node).collect::<String>(),
    )
}

/// Hosts with the service, and the directory of its files.
struct Hosts {
    lab: Lab,
    dir: Scratch,
}

impl Hosts {
    /// `rgmanager` runs on all hosts from `first` on.
    fn new(hosts: usize, first: usize) -> Self {
        let dir = Scratch::new("gaps").expect("the temporary directory is writable");
        let script = dir.path().join("www");
        let lab = Lab::new(&Setup::new(&conf(hosts, &script.display().to_string()), hosts + 1));
        fs::write(&script, WRITER).expect("the directory is writable");
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("it is writable");
        for host in first..hosts {
            let home = lab.home(host).dir();
            fs::write(home.join("also"), ALSO).expect("it is writable");
            // A command that is sent before the host has booted waits for it.
            let made = Command::new("mkfifo").arg(home.join("do")).status();
            assert!(made.is_ok_and(|status| status.success()), "{}", home.display());
        }
        Self { lab, dir }
    }

    /// Runs a command among the processes of a host, and waits for its end.
    fn command(&self, host: usize, line: &str) {
        let ended = self.lab.home(host).dir().join("ended");
        let line = format!("{line}; echo >{}\n", ended.display());
        fs::write(self.lab.home(host).dir().join("do"), line).expect("the host reads it");
        self.lab.written(host, &ended, |text| !text.is_empty());
        fs::remove_file(ended).expect("it is writable");
    }

    /// Waits until the service has had this many owners, and the last one is this host.
    fn until_owned(&self, owners: usize, host: usize) {
        let file = self.dir.path().join("www.owners");
        self.lab.written(0, &file, |text| text.lines().count() >= owners);
        let text = fs::read_to_string(file).expect("it was written");
        let last = text.lines().last().unwrap_or_default();
        let is_right = text.lines().count() == owners && !text.contains("TWO OWNERS");
        assert!(is_right && last.starts_with(&format!("iscsi{}.", id(host))), "{text}");
    }
}

#[test]
#[ignore = "root"]
fn restarted_daemons_prove_nothing_about_a_service_that_still_runs() {
    // The first host has no resource manager, but counts as idle after a while.
    let hosts = Hosts::new(3, 1);
    let rack = Rack::new(&hosts.lab);
    rack.on(&[0, 1, 2]);
    hosts.until_owned(1, 1);
    hosts.command(1, "pkill -KILL -x rgmanager");
    hosts.command(1, RESTART_FENCED);
    hosts.command(2, "pkill -KILL -x rgmanager; while pgrep -r D,R,S,T -x rgmanager; do :; done");
    hosts.command(2, "{ rgmanager & }");
    let file = hosts.dir.path().join("www.owners");
    let line = format!(
        "timeout 50 sh -c 'until clustat 2>&1 | grep -q \"www.*the resource manager of iscsi2\" || \
         test $(wc -l <{}) -gt 1; do read x </dev/null || :; done'",
        file.display()
    );
    assert_eq!(hosts.lab.run(2, &line).code, Some(0), "{:?}", hosts.lab.run(2, "clustat -l"));
    hosts.until_owned(1, 1);
    hosts.command(1, "{ rgmanager & }");
    let line = "timeout 50 sh -c 'until clustat | grep -q \"iscsi2  *started\"; do read x \
                </dev/null || :; done'";
    assert_eq!(hosts.lab.run(2, line).code, Some(0), "{:?}", hosts.lab.run(2, "clustat -l"));
    hosts.until_owned(1, 1);
}

#[test]
#[ignore = "root"]
fn services_move_after_the_fence_device_was_repaired() {
    let hosts = Hosts::new(2, 0);
    let rack = Rack::new(&hosts.lab);
    rack.on(&[0, 1]);
    hosts.until_owned(1, 1);
    rack.set_device(Some("fails=1"));
    let _ = rack.crash(1);
    let line = "timeout 50 sh -c 'until fence_tool history | grep -q \"iscsi2.*NOT stopped\"; do \
                read x </dev/null || :; done'";
    assert_eq!(hosts.lab.run(0, line).code, Some(0), "{:?}", hosts.lab.run(0, "fence_tool ls"));
    hosts.command(0, "pkill -KILL -x fenced");
    rack.set_device(None);
    hosts.command(0, RESTART_FENCED);
    hosts.until_owned(2, 0);
    assert_eq!(rack.stopped_by(1), ["switch"]);
}

#[test]
#[ignore = "root"]
fn a_node_outside_of_the_fence_domain_is_fenced_and_its_services_move() {
    let hosts = Hosts::new(2, 0);
    let rack = Rack::new(&hosts.lab);
    rack.on(&[0, 1]);
    hosts.until_owned(1, 1);
    for (round, leave) in
        ["fence_tool leave", "fence_tool leave; pkill -KILL -x fenced"].iter().enumerate()
    {
        hosts.command(1, leave);
        let _ = rack.crash(1);
        hosts.until_owned(2 * round + 2, 0);
        assert_eq!(rack.stopped_by(1).len(), round + 1);
        rack.on(&[1]);
        hosts.until_owned(2 * round + 3, 1);
    }
}

/// Both hosts of a cluster of two are quorate while they cannot hear each other, and without
/// `fenced` none is stopped.
#[test]
#[ignore = "root"]
fn managers_agree_again_after_two_quorate_partitions() {
    let hosts = Hosts::new(2, 0);
    let rack = Rack::new(&hosts.lab);
    rack.on(&[0, 1]);
    hosts.until_owned(1, 1);
    (0..2).for_each(|host| hosts.command(host, "pkill -KILL -x fenced"));
    let until = |host: usize, line: &str| {
        let line = format!("timeout 30 sh -c 'until {line}; do read x </dev/null || :; done'");
        assert_eq!(hosts.lab.run(host, &line).code, Some(0), "{line}");
    };
    let _ = hosts.lab.cut(0);
    (0..2).for_each(|host| until(host, "cman_tool status | grep -q \"^Nodes: 1\""));
    let _ = hosts.lab.heal(0);
    (0..2).for_each(|host| until(host, "cman_tool status | grep -q \"^Nodes: 2\""));
    // The service stops on one host, and starts on the other.
    for host in 0..2 {
        until(host, "clusvcadm -r www");
        hosts.until_owned(2 + host, host);
    }
}
