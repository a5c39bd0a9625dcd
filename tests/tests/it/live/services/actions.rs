//! The actions on the web page, on two hosts that boot systemd: root enables them as the
//! program says, and an operator logs in.

use std::path::Path;

use lab::programs;
use lab::systemd::Machines;

use super::units::{PAGE, SERVICE, managed};

const DIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/monitor/dist");

/// `browse METHOD PATH [FORM]` sends what a browser sends, and keeps its cookie.
const BROWSE: &str = r#"#!/bin/bash
exec 3<>/dev/tcp/127.0.0.1/9664
printf '%s %s HTTP/1.0\r\nhost: localhost:9664\r\norigin: http://localhost:9664\r\n' "$1" "$2" >&3
printf 'cookie: %s\r\ncontent-length: %s\r\n\r\n%s' "$(cat /root/cookie)" "${#3}" "$3" >&3
tee /root/answer <&3
new=$(sed -n 's/^set-cookie: \([^;]*\);.*/\1/p' /root/answer)
test -z "$new" || echo "$new" >/root/cookie
"#;

/// Confirms the question of an action, and waits until the page shows its success.
fn act(hosts: &Machines, query: &str, sentence: &str) {
    let question = hosts.run_ok(0, &format!("browse GET '/act?{query}'"));
    let (_, form) = question.split_once("name=\"fields\" value=\"").expect("it has a form");
    let form = form.split('"').next().unwrap_or_default().replace("&amp;", "&");
    let sent = hosts.run_ok(0, &format!("browse POST /act '{form}&sure=yes'"));
    assert!(sent.starts_with("HTTP/1.0 303 "), "{query}: {sent}");
    let done = format!("<bdi>{sentence}</bdi></strong>: <span class=\"good\">");
    hosts.until(0, &format!("browse GET / | grep -F '{done}'"));
}

#[test]
#[ignore = "root"]
fn an_operator_runs_all_actions_in_the_browser() {
    let image = managed(SERVICE);
    let programs = programs();
    let mut image = image
        .with("/etc/systemd/system/page.service", PAGE, 0o644)
        .with("/usr/bin/browse", BROWSE, 0o755)
        .with("/root/cookie", "", 0o600);
    for program in ["cluster", "cluster-monitor"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    for unit in ["cluster-monitor.service", "cluster-actions.service"] {
        image = image.copy(&Path::new(DIST).join(unit), &format!("/etc/systemd/system/{unit}"));
    }
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    hosts.until(0, "clustat | grep started && test $(clustat | grep -c rgmanager) = 2");

    let _ = hosts.run_ok(0, "systemctl start cluster-monitor");
    assert!(!hosts.run_ok(0, "browse GET /").contains("Log in"), "it is off by default");
    let output = hosts.run_ok(0, "echo correct horse battery | cluster-monitor password");
    let _ = hosts.run_ok(0, output.lines().last().expect("it says how to go on"));
    let entered = hosts.run_ok(0, "browse POST /login password=correct+horse+battery");
    assert!(entered.starts_with("HTTP/1.0 303 "), "{entered}");

    let owner = |host: usize| format!("clustat | grep 'service:www *iscsi{} *started'", host + 1);
    let first = usize::from(hosts.run(0, &owner(0)).code != Some(0));
    let process = "systemctl show page -P MainPID";
    let before = hosts.run_ok(first, process);
    act(&hosts, "do=restart&service=service:www", "Restart service:www");
    assert_ne!(hosts.run_ok(first, process), before);
    let target = format!("iscsi{}", 2 - first);
    let form = format!("do=move&service=service:www&to={target}");
    act(&hosts, &form, &format!("Move service:www to {target}"));
    hosts.until(0, &owner(1 - first));
    act(&hosts, "do=stop&service=service:www", "Stop service:www");
    hosts.until(0, "clustat | grep disabled");
    act(&hosts, "do=start&service=service:www", "Start service:www");
    hosts.until(0, "clustat | grep started");
    act(&hosts, "do=standby&node=iscsi1", "Put iscsi1 in standby");
    hosts.until(0, &owner(1));
    act(&hosts, "do=unstandby&node=iscsi1", "End the standby of iscsi1");
    for (on, mode) in [(true, "on"), (false, "off")] {
        act(&hosts, &format!("do=maintenance&on={on}"), &format!("Turn maintenance mode {mode}"));
    }
    hosts.until(0, "browse GET '/service?name=service:www' | grep '<bdi>systemd:page.* unit='");
    hosts.until(0, "browse GET /fencing | grep 'No node has a fence device'");

    let signal = |name: &str| hosts.run_ok(0, &format!("kill -{name} $(pidof rgmanager)"));
    let _ = signal("STOP");
    hosts.until(0, "browse GET / | grep 'state of the services is unknown'");
    let _ = signal("CONT");
    hosts.until(0, "browse GET / | grep ' started<'");

    // The second host is lost, and then really off.
    hosts.cut(1);
    hosts.power_off(1);
    hosts.until(0, "browse GET / | grep -o 'do=confirm&amp;node=iscsi2[^\"]*' >/root/query");
    let query = hosts.run_ok(0, "head -n 1 /root/query").trim().replace("&amp;", "&");
    let question = hosts.run_ok(0, &format!("browse GET '/act?{query}'"));
    assert!(question.contains("I have made sure that"), "{question}");
    act(&hosts, &query, "Confirm that iscsi2 is off");
    hosts.until(0, "systemctl is-active page");

    let log = hosts.run_ok(0, "journalctl -u cluster-actions -o cat");
    for line in ["127.0.0.1 via user 0: logged in", "127.0.0.1: put iscsi1 in standby: done: "] {
        assert!(log.contains(line), "{line}: {log}");
    }
}
