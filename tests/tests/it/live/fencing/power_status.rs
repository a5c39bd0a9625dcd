//! `trust_status`: a silent node is removed as soon as its fence device reports that it is off.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::{Duration, Instant};

use client::map::{Map, Track, Value};
use fence::domain::Domain;
use fence::power::TRUSTED_KEY;
use lab::power::{Rack, need};
use lab::{Lab, TIMEOUT};

use super::{all_in, conf, is_safe, lab, method, until};
use crate::live::figure;

const SWITCH: &str = "<fencedevice name=\"switch\" agent=\"fence_lab\" trust_status=\"1\"/>";

/// Longer than any wait of these tests.
const NEVER: &str = "<totem token=\"120000\"/>";

fn cluster(nodes: usize, device: &str, totem: &str) -> Lab {
    let methods = (1..=nodes).map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    lab(&conf(&methods.collect::<Vec<_>>(), device, totem))
}

/// Waits until a host would request the power state of the nodes with these ids.
fn until_trusted(lab: &Lab, host: usize, ids: &str) {
    let mut daemon = client::Connection::open(&lab.home(host).socket(), "test").expect("it runs");
    let (map, key) = (Map::Keys, TRUSTED_KEY.to_owned());
    let track = Track { map, key, prefix: false, added: true, changed: true, deleted: false };
    daemon.map_track(0, &track).expect("anybody may");
    let end = Instant::now() + TIMEOUT;
    while daemon.map_get(map, TRUSTED_KEY).ok() != Some(Value::text(ids)) {
        daemon.key_change(Some(end)).expect("it runs").expect("the devices are checked in time");
    }
}

fn log(lab: &Lab, host: usize) -> String {
    fs::read_to_string(lab.home(host).dir().join("log/fenced.log")).expect("it has a log")
}

#[test]
#[ignore = "root"]
fn a_host_without_power_is_fenced_without_the_token_timeout() {
    // Of two nodes, the second one would lose the fence race.
    for (nodes, lost, asker, ids) in [(3, 2, 0, "2 3"), (2, 0, 1, "1")] {
        let lab = cluster(nodes, SWITCH, NEVER);
        let rack = Rack::new(&lab);
        rack.on(&(0..nodes).collect::<Vec<_>>());
        all_in(&lab, nodes);
        until_trusted(&lab, asker, ids);
        let environment = lab.home(asker).dir().join("environment");
        let checked = lab.run(asker, &format!(". {} && fence_tool check", environment.display()));
        assert!(checked.stdout.contains("on (trust_status is active)"), "{checked:?}");
        let before = rack.off(lost);
        let (_, proven) = until(&lab, asker, "the host is proven to have stopped", is_safe(lost));
        figure(&format!("power loss to proof, {nodes} nodes"), &[proven - before]);
        assert_eq!(rack.stopped_by(lost), ["switch"], "the report is no proof");
        assert!(log(&lab, asker).contains("off according to switch"), "{}", log(&lab, asker));
    }
}

/// Installs a program on all hosts, beside `fence_lab`.
fn install(lab: &Lab, name: &str, text: &str) {
    let path = lab.scratch().join("rack").join(name);
    fs::write(&path, format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{text}")).expect("it is ours");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
}

/// A device that needs two seconds for a status, and accepts one login for each port. It keeps the
/// login of a client that is killed.
const SLOW: &str = r#"test $# = 0 || exec fence_lab "$@"
input=$(cat)
login=login.$(echo "$input" | sed -n 's/^port=//p')
mkdir "$login" || exit 1
case $input in *action=status*) sleep 2 ;; esac
echo "$input" | fence_lab
code=$?
rmdir "$login"
exit $code
"#;

#[test]
#[ignore = "root"]
fn a_host_with_power_keeps_its_timeout_and_the_device_stays_usable() {
    let device = SWITCH.replace("fence_lab", "fence_slow");
    let lab = cluster(3, &device, "<totem token=\"4000\"/>");
    let rack = Rack::new(&lab);
    install(&lab, "fence_slow", SLOW);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    until_trusted(&lab, 0, "2 3");
    let before = rack.crash(2);
    let (_, proven) = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert!(proven - before > Duration::from_millis(3500), "{}", log(&lab, 0));
}

/// Members that start together may check the same device at the same time.
#[test]
#[ignore = "root"]
fn a_device_that_was_busy_during_its_check_is_soon_checked_again() {
    let lab = cluster(3, &SWITCH.replace("fence_lab", "fence_slow"), NEVER);
    let (rack, login) = (Rack::new(&lab), lab.scratch().join("rack/login.iscsi2"));
    install(&lab, "fence_slow", SLOW);
    fs::create_dir(&login).expect("it is ours");
    rack.on(&[0, 1, 2]);
    let fails = |domain: &Domain| domain.nodes().get(&2).is_some_and(|it| !it.trouble.is_empty());
    let _ = until(&lab, 0, "the check fails", fails);
    fs::remove_dir(&login).expect("it is ours");
    until_trusted(&lab, 0, "2 3");
    let _ = until(&lab, 0, "the alarm ends", |domain| !fails(domain));
}

/// Stands in for the login to a hypervisor.
const SSH: &str = "PS1='[EXPECT]# ' TERM=dumb exec bash --noprofile --norc\n";

/// Stands in for `virsh`. A guest is "shut off" here until the time in the file `migrates`.
const VIRSH: &str = r#"ask() { printf 'port=%s\naction=%s\n' "$1" "$2" | fence_lab; }
migrates() { test -e migrates && test "$(date +%s)" -lt "$(cat migrates)"; }
case $1 in
domstate) if ! migrates && ask "$2" status; then echo running; else echo 'shut off'; fi ;;
destroy) ask "$2" off ;;
esac
"#;

#[test]
#[ignore = "root"]
fn a_guest_that_migrates_is_not_taken_for_fenced() {
    let device = "<fencedevice name=\"switch\" agent=\"fence_guest\" trust_status=\"1\" \
                  action=\"off\" ip=\"localhost\" username=\"root\" \
                  identity_file=\"/etc/os-release\" ssh_path=\"hypervisor\" \
                  login_timeout=\"30\" shell_timeout=\"30\"/>";
    let lab = cluster(3, device, "<totem token=\"7000\"/>");
    need(&["fence_virsh"]);
    let (rack, dir) = (Rack::new(&lab), lab.scratch().join("rack"));
    symlink("/usr/sbin/fence_virsh", dir.join("fence_guest")).expect("it is ours");
    install(&lab, "hypervisor", SSH);
    install(&lab, "virsh", VIRSH);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    // The line about the last node tells that it was checked, with any result.
    let file = lab.home(0).dir().join("log/fenced.log");
    let line = "iscsi3 keeps its full timeout|watching the power state of iscsi3";
    let wait = format!("until grep -qE '{line}' {}; do sleep 0.1; done", file.display());
    assert_eq!(lab.run(0, &wait).code, Some(0), "{}", log(&lab, 0));

    let _ = lab.run(0, &format!("echo $(($(date +%s) + 5)) >{}/migrates", dir.display()));
    lab.cut(2);
    let _ = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert_eq!(rack.stopped_by(2), ["switch"], "it still runs: {}", log(&lab, 0));

    let why = "\"off\" of fence_guest can mean that the guest has migrated";
    let environment = lab.home(0).dir().join("environment");
    let run = |line: &str| lab.run(0, &format!(". {} && {line}", environment.display())).stdout;
    for shown in [log(&lab, 0), run("cluster check --here")] {
        assert!(
            shown.contains(&format!("trust_status of switch is ignored, because {why}")),
            "{shown}"
        );
    }
}
