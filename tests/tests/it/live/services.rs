//! Service failover with `rgmanager`: the process is killed, the host loses power, and operators
//! use all commands of `clusvcadm`.
//!
//! The service answers HTTP requests with the name of its host, so the test does not depend on
//! `clustat`.

mod absence;
mod actions;
mod advice;
mod alerts;
mod by_hand;
mod checks;
mod clones;
mod forbidden;
mod gaps;
mod hangs;
mod lost;
mod many;
mod names;
mod no_fencing;
mod outage;
mod owners;
mod partition;
mod programs;
pub(super) mod promotion;
mod provider;
mod removed;
mod restarts;
mod servers;
pub(super) mod units;
mod vacancy;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::Instant;

use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT, programs};

use testbed::scratch::Scratch;

use super::figure;

/// An init script. `DIR` is a directory that all hosts share.
const HTTPD: &str = r#"#!/bin/sh
# Gone with the host.
pid=DIR/$(hostname).$(cat /proc/sys/kernel/random/boot_id)
case $1 in
start)
    "$0" status || {
        mkdir -p "DIR/$(hostname)" && hostname >"DIR/$(hostname)/index.html"
        setsid python3 -m http.server --directory "DIR/$(hostname)" 80 </dev/null >/dev/null 2>&1 &
        echo $! >"$pid"
    }
    ;;
stop) test ! -e "$pid" || { kill -KILL "$(cat "$pid")"; rm "$pid"; } ;;
status) grep -q "^State:.[^Z]" "/proc/$(cat "$pid")/status" ;;
esac 2>/dev/null || test "$1" != status
"#;

/// Writes the init script to a directory that all hosts share. Returns its path.
fn httpd(dir: &Scratch) -> String {
    let path = dir.path().join("httpd");
    let text = HTTPD.replace("DIR", &dir.path().display().to_string());
    fs::write(&path, text).expect("the directory is writable");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    path.display().to_string()
}

fn conf(script: &str) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\" votes=\"1\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><cman two_node=\"1\" \
         expected_votes=\"1\"/><totem token=\"1000\"/><clusternodes>{}{}</clusternodes>\
         <fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices><rm>\
         <failoverdomains><failoverdomain name=\"www-domain\" ordered=\"0\" restricted=\"0\" \
         nofailback=\"1\"><failoverdomainnode name=\"iscsi1\" priority=\"2\"/>\
         <failoverdomainnode name=\"iscsi2\" priority=\"1\"/></failoverdomain></failoverdomains>\
         <resources><script file=\"{script}\" name=\"httpd\"/></resources>\
         <service autostart=\"1\" domain=\"www-domain\" name=\"www\"><script ref=\"httpd\">\
         <action name=\"status\" depth=\"*\" interval=\"1\"/></script></service></rm></cluster>",
        node(1),
        node(2)
    )
}

/// Starts `rgmanager` on the first two hosts. Returns their fence device, and the name of the host
/// that runs the service.
fn start_managers(lab: &Lab) -> (Rack<'_>, String) {
    let rack = Rack::new(lab);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").expect("it is writable");
    }
    rack.on(&[0, 1]);
    let (name, _) = answers(lab, "");
    (rack, name)
}

/// Waits until a host other than `not` answers an HTTP request of the third one. Returns its name,
/// and the time.
fn answers(lab: &Lab, not: &str) -> (String, Instant) {
    let end = Instant::now() + TIMEOUT;
    loop {
        // Each request waits for an answer, so the loop does not use the whole CPU.
        for host in 1..=2 {
            let ask = format!("curl -s -m 0.5 http://iscsi{host}/");
            let output = lab.run(2, &ask).stdout.trim().to_owned();
            if !output.is_empty() && output != not {
                return (output, Instant::now());
            }
        }
        let logs = |host| fs::read_to_string(lab.home(host).dir().join("log/rgmanager.log"));
        let logs = || (0..2).map(|host| logs(host).unwrap_or_default()).collect::<String>();
        assert!(Instant::now() < end, "nobody but {not:?} answers:\n{}", logs());
    }
}

#[test]
#[ignore = "root"]
fn a_service_recovers_from_process_and_host_failures() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let path = httpd(&script);
    let script = script.path();
    let lab = Lab::new(&Setup::new(&conf(&path), 3));
    let rack = Rack::new(&lab);
    for host in 0..2 {
        // The process ids are only valid on their host.
        let also = format!(
            "rgmanager &\nmkfifo \"$home/kill\"\n(while read -r _ <\"$home/kill\"; do kill -KILL \
             $(cat {}/$(hostname).$(cat /proc/sys/kernel/random/boot_id)); done) &\n",
            script.display()
        );
        fs::write(lab.home(host).dir().join("also"), also).expect("the file is writable");
    }
    rack.on(&[0, 1]);
    let (first, _) = answers(&lab, "");
    let owner = usize::from(first == "iscsi2");
    let other = ["iscsi2", "iscsi1"][owner];
    watched(&lab, &first);

    let before = Instant::now();
    fs::write(lab.home(owner).dir().join("kill"), "\n").expect("the script reads it");
    while !lab.run(owner, "clustat --json").stdout.contains("\"restarts\":1") {
        assert!(before.elapsed() < TIMEOUT, "the killed process is not detected");
    }
    let (again, at) = answers(&lab, "");
    assert_eq!(again, first, "it is restarted on the same host");
    figure("from the end of a process to the answer of the next", &[at - before]);

    words(&lab, owner, &first, other);

    let before = rack.off(owner);
    let (there, at) = answers(&lab, &first);
    assert_eq!(there, other);
    figure("from the end of a host to the answer of the other", &[at - before]);
    // The token timeout, the head start of 13 s for the node with the service, and the time of the
    // agents.
    assert!((at - before).as_secs_f64() < 30.0, "{:?}", at - before);
}

/// Checks that the monitoring tools on all nodes show the owner of the service.
fn watched(lab: &Lab, owner: &str) {
    let until = |host: usize, line: &str| {
        let ran = lab.run(host, &format!("until {line}; do read x </dev/null || :; done"));
        assert_eq!(ran.code, Some(0), "{line}\n{}", lab.run(host, "cman_tool top --once").stdout);
    };
    for host in 0..2 {
        until(host, &format!("cman_tool top --once | grep -q '^service:www  started  {owner} '"));
    }
    let programs = programs();
    let mut monitor = Command::new(programs.join("cluster-monitor"));
    lab.home(0).settle(&mut monitor);
    let _monitor = lab.spawn(0, monitor.stdin(Stdio::null()).stderr(Stdio::null()));
    let row = format!("<bdi>www</bdi>.*started.*<bdi>{owner}</bdi>");
    until(0, &format!("curl -s -m 5 http://127.0.0.1:9664/ | grep -q '{row}'"));
}

/// Commands from the transcript of the original, with exit status and output.
const WORDS: [(&str, i32, &str); 15] = [
    (
        "-e service:www",
        0,
        "Local machine trying to enable service:www...Service is already running\n",
    ),
    (
        "-e service:nosuch",
        252,
        "Local machine trying to enable service:nosuch...Service does not exist\n",
    ),
    ("-r www -m nosuch", 1, "'nosuch' not in membership list\nNo matches for 'nosuch' found\n"),
    (
        "-r service:www",
        0,
        "Trying to relocate service:www...Success\nservice:www is now running on OTHER\n",
    ),
    ("-R service:www", 0, "Local machine trying to restart service:www...Success\n"),
    ("-d service:www", 0, "Local machine disabling service:www...Success\n"),
    (
        "-R service:www",
        248,
        "Local machine trying to restart service:www...Invalid operation for resource\n",
    ),
    ("-l", 0, "Resource groups locked\n"),
    (
        "-e service:www",
        250,
        "Local machine trying to enable service:www...Temporary failure; try again\n",
    ),
    ("-u", 0, "Resource groups unlocked\n"),
    (
        "-e service:www",
        0,
        "Local machine trying to enable service:www...Success\nservice:www is now running on OWNER\n",
    ),
    ("-Z service:www", 0, "Local machine freezing service:www...Success\n"),
    (
        "-e service:www",
        245,
        "Local machine trying to enable service:www...Failure: Service is frozen\n",
    ),
    ("-U service:www", 0, "Local machine unfreezing service:www...Success\n"),
    (
        "-M service:www -m OTHER",
        248,
        "Trying to migrate service:www to OTHER...Invalid operation for resource\n",
    ),
];

/// Runs these commands on the host of the service.
fn words(lab: &Lab, owner: usize, name: &str, other: &str) {
    for (word, code, output) in WORDS {
        let put = |text: &str| text.replace("OWNER", name).replace("OTHER", other);
        let ran = lab.run(owner, &format!("clusvcadm {}", put(word)));
        assert_eq!((ran.code, ran.stdout), (Some(code), put(output)), "{word}: {}", ran.stderr);
    }
    let table = lab.run(owner, "clustat -s www");
    let row = format!(" {:<30} {name:<30} {:<14}\n", "service:www", "started");
    assert!(table.code == Some(0) && table.stdout.ends_with(&row), "{table:?}");
}
