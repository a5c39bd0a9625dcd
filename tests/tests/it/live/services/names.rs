//! A service whose name is a shell command, and agents that write escape codes. Every tool shows
//! them as text, and the printed commands can be pasted.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::power::Rack;
use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::super::cman::{output, succeed};
use super::conf;

const NAME: &str = "my web's $(>pasted);`>pasted`";

/// Fails to start while the file `broken` exists.
const SCRIPT: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
case $1 in
start) test ! -e broken || { printf 'no \033[2J\rluck\n' >&2; exit 1; }; : >on.$(hostname) ;;
stop) rm -f on.$(hostname) ;;
status) test -e on.$(hostname) || exit 3 ;;
esac
"#;

/// Commands that show the service or its agent.
const VIEWS: [&str; 7] = [
    "clustat",
    "clustat -l",
    "cluster status",
    "cluster log",
    "cman_tool top --once",
    "fence_tool dump",
    "cat $CLUSTER_LOG_DIR/rgmanager.log",
];

/// Runs a command that may fail. Returns its output and errors, which have no control characters.
#[track_caller]
fn shown(lab: &Lab, command: &str) -> String {
    let text = lab.run(0, &format!("{command} 2>&1")).stdout;
    assert!(!text.contains(['\x1b', '\r']), "{command}: {text:?}");
    text
}

/// Runs the command that a view recommends after `intro`, and waits until the service runs.
#[track_caller]
fn paste(lab: &Lab, dir: &str, view: &str, intro: &str) {
    let text = shown(lab, view);
    let line = text.lines().find_map(|line| Some(&line[line.find(intro)?..]));
    succeed(lab, 0, &format!("cd {dir} && {}", line.unwrap_or_else(|| panic!("{view}: {text}"))));
    succeed(lab, 0, "clustat -l | grep 'State.*started' && ! clustat -l | grep -i 'flags.*frozen'");
}

#[test]
#[ignore = "root"]
fn a_line_break_in_a_name_begins_no_line() {
    let conf = conf("/bin/true").replace("name=\"www\"", "name=\"a&#10;b\"");
    let lab = Lab::new(&Setup::new(&conf, 3));
    let rack = Rack::new(&lab);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").expect("the test owns it");
    }
    rack.on(&[0, 1]);
    succeed(&lab, 0, "until clustat | grep service:a; do sleep 0.1; done 2>&1");
    for view in ["clustat", "clustat -l"] {
        assert!(shown(&lab, view).contains("service:a\\nb"), "{view}");
    }
}

#[test]
#[ignore = "root"]
fn names_and_the_output_of_agents_stay_text() {
    let scratch = Scratch::new("names").expect("the temporary directory is writable");
    let (script, broken) = (scratch.path().join("script"), scratch.path().join("broken"));
    fs::write(&script, SCRIPT).expect("the test owns it");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("the test owns it");
    let name = format!("name=\"{}\"", NAME.replace('>', "&gt;"));
    let conf = conf(&script.display().to_string()).replace("name=\"www\"", &name);
    let lab = Lab::new(&Setup::new(&conf, 3));
    let rack = Rack::new(&lab);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").expect("the test owns it");
    }
    rack.on(&[0, 1]);
    let all = "clustat | grep started && test $(clustat | grep -c rgmanager) = 2";
    succeed(&lab, 0, &format!("until {all}; do sleep 0.1; done 2>&1"));
    let on_terminal = output(&lab, 0, "script -qec clustat /dev/null");
    assert!(on_terminal.contains("Quorate") && !on_terminal.contains("no key"), "{on_terminal}");

    let (dir, word) = (scratch.path().display().to_string(), text::quote(NAME));
    for (change, view, intro) in [
        ("-Z", "cman_tool top --once", "cluster service unfreeze"),
        ("-Z", "clustat -l", "clusvcadm -U"),
        ("-d", "clustat -l", "clusvcadm -e"),
        ("-d", &format!("cluster service show {word}"), "cluster service enable"),
    ] {
        succeed(&lab, 0, &format!("clusvcadm {change} {word}"));
        paste(&lab, &dir, view, intro);
    }
    assert!(!scratch.path().join("pasted").exists());

    succeed(&lab, 0, &format!("clusvcadm -d {word}"));
    fs::write(&broken, "").expect("the test owns it");
    for command in [
        format!("clusvcadm -e {word}"),
        format!("cluster service show {word}"),
        format!("rg_test test $CLUSTER_CONF start service {word}"),
    ] {
        assert!(shown(&lab, &command).contains("luck"), "{command}");
    }
    for view in VIEWS {
        shown(&lab, view);
    }
}

#[test]
#[ignore = "root"]
fn a_password_with_a_line_break_is_refused() {
    let mut lab = Lab::new(&Setup::new(&conf("/bin/true"), 2));
    lab.start_all();
    let add = "cluster fence add apc --agent fence_apc --node iscsi1:1 ip=a username=u";
    let ran = lab.run(0, &format!("{add} --force 'password=one\ntwo' 2>&1"));
    assert!(ran.code != Some(0) && ran.stdout.contains("line break"), "{ran:?}");
    assert!(output(&lab, 0, "cman_tool version").ends_with("config 1\n"));
}
