//! The managers of one node hang while another node fails.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::power::Rack;
use lab::{Lab, Setup};
use rustix::process::{Signal, kill_process};

use super::super::locks::server;

/// An init script that records its starts and stops beside itself.
const SCRIPT: &str = "#!/bin/sh\nran=$0.$(cat /proc/sys/kernel/random/boot_id)\ncase $1 in\n\
                      start) touch \"$ran\"; echo \"start $(hostname)\" >>\"$0.log\" ;;\n\
                      stop) if rm \"$ran\"; then echo \"stop $(hostname)\" >>\"$0.log\"; fi ;;\n\
                      status) test -e \"$ran\" ;;\nesac\n";

/// Service `on1` prefers the first node, and `on3` the third one.
fn conf(dir: &str) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    let domain = |id: u32| {
        format!(
            "<failoverdomain name=\"{id}\"><failoverdomainnode name=\"iscsi{id}\"/>\
             </failoverdomain>"
        )
    };
    let service = |id: u32| {
        format!(
            "<service name=\"on{id}\" domain=\"{id}\">\
             <script name=\"on{id}\" file=\"{dir}/on{id}\"/></service>"
        )
    };
    format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><totem token=\"1000\"/><clusternodes>\
         {}</clusternodes><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/>\
         </fencedevices><rm><failoverdomains>{}</failoverdomains>{}</rm></cluster>",
        [1, 2, 3].map(node).concat(),
        [1, 3].map(domain).concat(),
        [1, 3].map(service).concat(),
    )
}

/// Repeats a command on the second node until it succeeds.
pub(super) fn until(lab: &Lab, line: &str) {
    let ran = lab.run(1, &format!("timeout 50 sh -c 'until {line}; do sleep 0.3; done'"));
    let log = |name| fs::read_to_string(lab.home(1).dir().join(name)).unwrap_or_default();
    assert_eq!(ran.code, Some(0), "{line}\n{}{}", log("log/fenced.log"), log("log/rgmanager.log"));
}

#[test]
#[ignore = "root"]
fn managers_that_hang_are_left_behind_and_keep_their_services() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().display().to_string();
    let lab = Lab::new(&Setup::new(&conf(&dir), 4));
    for name in ["on1", "on3"] {
        fs::write(scratch.path().join(name), SCRIPT).unwrap();
        fs::set_permissions(scratch.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let rack = Rack::new(&lab);
    for host in 0..3 {
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").unwrap();
    }
    rack.on(&[0, 1, 2]);
    until(&lab, "test $(clustat | grep -cE \"on1 +iscsi1 +started|on3 +iscsi3 +started\") = 2");
    let events = || fs::read_to_string(scratch.path().join("on1.log")).unwrap();
    let before = events();
    fs::write(scratch.path().join("on3.log"), "").unwrap();

    let third = server(&lab, 2, "rgmanager.sock");
    lab::suspend(third);
    until(&lab, "cluster status | grep \"the services on iscsi3 is unknown\"");
    assert_ne!(lab.run(1, "cluster status").code, Some(0));
    kill_process(third, Signal::CONT).unwrap();
    until(&lab, "! cluster status | grep \"is unknown\"");

    // The first node would report the loss, and fence.
    let managers = ["fenced", "rgmanager"].map(|name| server(&lab, 0, &format!("{name}.sock")));
    managers.iter().for_each(|pid| lab::suspend(*pid));
    let _ = rack.crash(2);
    until(&lab, &format!("grep start {dir}/on3.log"));
    let home = lab.home(1).dir().display();
    for name in ["fenced", "rgmanager"] {
        let line = format!("{name} continues without process [0-9]* on node 1");
        until(&lab, &format!("grep \"{line}\" {home}/log/{name}.log"));
    }

    managers.iter().for_each(|pid| kill_process(*pid, Signal::CONT).unwrap());
    until(&lab, "clustat | grep -E \"iscsi1 .*rgmanager\" && cluster-lock --wait 1 x -- true");
    until(&lab, "clustat | grep -E \"on1 +iscsi1 +started\"");
    assert_eq!(events(), before, "the service of the first node was not touched");
    assert_eq!(rack.stopped_by(0), [""; 0]);
}
