//! A node with a service is lost and cannot be fenced: all tools show the same state, and their
//! advice resolves it, also after a restart of `fenced`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use lab::power::Rack;
use lab::{Lab, Setup, programs};

/// The state and the reason that all tools show.
const LOST: &str = "not running: iscsi2 is lost; waits for proof that iscsi2 has stopped, where it \
                    may still run; the cluster fences it; once you have made sure \
                    that it is off: fence_tool confirm iscsi2";

/// Starts `rgmanager`, and runs each line that the test writes into the pipe "do".
pub(super) const ALSO: &str = "rgmanager &\nmkfifo \"$home/do\"\nwhile read -r line; do sh -c \"$line\" & \
                    done <>\"$home/do\" &\n";

/// An init script that marks its host. `DIR` is a directory that all hosts share.
const SCRIPT: &str = "#!/bin/sh\nran=DIR/$(hostname)\ncase $1 in\nstart) touch \"$ran\" ;;\n\
                      stop) rm -f \"$ran\" ;;\nstatus) test -e \"$ran\" ;;\nesac\n";

fn conf(script: &str) -> String {
    let node = |id: u32, more: &str| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\" votes=\"1\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\" {more}/></method></fence></clusternode>"
        )
    };
    format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><cman two_node=\"1\" \
         expected_votes=\"1\"/><totem token=\"1000\"/><clusternodes>{}{}</clusternodes>\
         <fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices><rm>\
         <failoverdomains><failoverdomain name=\"second\" ordered=\"1\">\
         <failoverdomainnode name=\"iscsi1\" priority=\"2\"/>\
         <failoverdomainnode name=\"iscsi2\" priority=\"1\"/></failoverdomain></failoverdomains>\
         <service name=\"www\" domain=\"second\"><script name=\"x\" file=\"{script}\"/></service>\
         </rm></cluster>",
        node(1, ""),
        node(2, "fails=\"1\"")
    )
}

/// Repeats a command until it succeeds.
pub(super) fn until(lab: &Lab, line: &str) {
    let ran =
        lab.run(0, &format!("timeout 60 sh -c 'until {line}; do read x </dev/null || :; done'"));
    let seen = "clustat -l; cman_tool top --once; curl -s -m 5 http://127.0.0.1:9664/";
    assert_eq!(ran.code, Some(0), "{line}\n{}", lab.run(0, seen).stdout);
}

#[test]
#[ignore = "root"]
fn all_tools_show_the_same_state_of_a_service_on_a_lost_node() {
    let dir = std::env::temp_dir().join(format!("lost-{}", std::process::id()));
    let script = dir.join("init").display().to_string();
    let lab = Lab::new(&Setup::new(&conf(&script), 3));
    fs::create_dir_all(&dir).expect("the temporary directory is writable");
    let text = SCRIPT.replace("DIR", &dir.display().to_string());
    fs::write(&script, text).expect("the directory is writable");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("the file is writable");
    let rack = Rack::new(&lab);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), ALSO).expect("the directory is writable");
    }
    rack.on(&[0, 1]);
    let programs = programs();
    let mut monitor = Command::new(programs.join("cluster-monitor"));
    lab.home(0).settle(&mut monitor);
    let _monitor = lab.spawn(0, monitor.stdin(Stdio::null()).stderr(Stdio::null()));
    until(&lab, "clustat | grep -q \"^ service:www  *iscsi2  *started\"");

    let _ = rack.crash(1);
    until(&lab, "cman_tool status | grep -q \"^Fencing: .*(switch: the device is broken)\"");
    let shown = lab.run(0, "clustat");
    let row = format!(" {:<30} {:<30} {:<14}\n", "service:www", "(iscsi2)", "recovering");
    assert!(shown.stdout.ends_with(&row), "{shown:?}");
    assert!(shown.stderr.starts_with(&format!("clustat: service:www: {LOST}\n")), "{shown:?}");
    let long = lab.run(0, "clustat -l").stdout;
    for line in ["State   : recovering (118)", "Reason          : not running: iscsi2 is lost"] {
        assert!(long.contains(line), "{long}");
    }
    let group = "state=\"118\" state_str=\"recovering\"  owner=\"none\" last_owner=\"iscsi2\"";
    assert!(lab.run(0, "clustat -x").stdout.contains(group));
    assert_eq!(lab.run(0, "clustat -s www").code, Some(118));
    let top = lab.run(0, "cman_tool top --once").stdout;
    let lost = LOST.replace("fence_tool", "cluster fence");
    assert!(top.lines().any(|it| it.starts_with("service:www") && it.ends_with(&lost)), "{top}");
    let why =
        "iscsi2 is lost; it waits for proof that iscsi2 has stopped.*cluster fence confirm iscsi2";
    let row = format!("{why}.*<bdi>www</bdi>.* recovering<");
    until(&lab, &format!("curl -s -m 5 http://127.0.0.1:9664/ | grep -q \"{row}\""));
    let metrics = lab.run(0, "curl -s -m 5 http://127.0.0.1:9664/metrics").stdout;
    let started = "clusterd_service_started{service=\"service:www\",node=\"\"} 0\n";
    assert!(metrics.contains(started), "{metrics}");

    let status = lab.run(0, "cluster status");
    assert_eq!(status.code, Some(1), "{status:?}");
    let first = "PROBLEM service:www is not running, for ";
    assert!(status.stdout.starts_with(first), "{status:?}");

    // The advice of all tools, as `cluster status` prints it.
    let (_, remedy) = status.stdout.split_once("To do: ").expect("it has a remedy");
    let (_, command) = remedy.lines().next().and_then(|it| it.split_once(": ")).expect("a command");
    assert_eq!(command, "cluster fence confirm iscsi2");
    // A new fence daemon has not seen the node alive.
    let dir_of_host = lab.home(0).dir();
    let joined = dir_of_host.join("joined");
    let restart = format!(
        "pkill -KILL -x fenced; fenced & until fence_tool join -t 30; do :; done; touch {}\n",
        joined.display()
    );
    fs::write(dir_of_host.join("do"), restart).expect("the host reads it");
    until(&lab, &format!("test -e {}", joined.display()));
    until(&lab, &format!("clustat 2>&1 | grep -q \"{LOST}\""));
    let confirmed = lab.run(0, command);
    assert_eq!(confirmed.code, Some(0), "{confirmed:?}");
    until(&lab, "clustat | grep -q \"^ service:www  *iscsi1  *started\"");
    let _ = fs::remove_dir_all(dir);
}
