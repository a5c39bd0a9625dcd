//! Files and a promotable clone on two hosts. A host has the vote, but its data is old.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::Instant;

use lab::power::Rack;
use lab::{TIMEOUT, Witnessed, await_write};
use runtime::witness::Request;
use testbed::process::Process;

use super::ask;

const AGENTS: &str = "/usr/lib/ocf/resource.d";

/// Waits until the record lists exactly these nodes for a topic, as a host reads it.
#[track_caller]
fn until_listed(site: &Witnessed, host: usize, topic: &str, nodes: &[u32]) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let view = ask(site, host, &Request::Probe);
        let recorded = view.as_ref().ok().and_then(|it| it.recorded.get(topic));
        if recorded.is_some_and(|it| it.copies.keys().eq(nodes)) {
            return;
        }
        assert!(Instant::now() < end, "{topic}: {view:?}\n{}", site.logs());
        await_write(site.lab.scratch());
    }
}

/// Waits until the list of the register at the witness has exactly these nodes.
#[track_caller]
fn until_in_list(site: &Witnessed, nodes: &[u32]) {
    let copies = Vec::from_iter(nodes.iter().map(|id| format!("\"{id}\":[0-9]+"))).join(",");
    let list = format!(r##""#register/[0-9/]+":\{{"term":[0-9]+,"copies":\{{{copies}\}}"##);
    let record = site.file("records/pair.record");
    until(site, 0, &format!("grep -E '{list}' {}", record.display()));
}

fn until(site: &Witnessed, host: usize, line: &str) {
    site.shell(host, &format!("until {line}; do sleep 0.2; done"));
}

fn until_primary(site: &Witnessed, host: usize) {
    until(site, host, &format!("clustat | grep -E 'service:db +iscsi{} +started'", host + 1));
}

fn spawn_files(site: &Witnessed, host: usize) -> Process {
    let mut command = Command::new(lab::programs().join("cluster-files"));
    site.lab.home(host).settle(&mut command);
    site.lab.spawn(host, command.arg("serve").stderr(Stdio::null()))
}

fn start_files(site: &Witnessed, host: usize) -> Process {
    let daemon = spawn_files(site, host);
    until(site, host, "cluster-files status | grep 'web: '");
    daemon
}

#[test]
#[ignore = "root"]
fn files_are_pushed_alone_only_by_a_host_that_has_every_version() {
    let more = "<totem token=\"2000\"/><files backup-directory=\"@KEY@.backups\">\
                <prefix name=\"root\" path=\"@KEY@.%host%\"/>\
                <group name=\"web\"><include path=\"%root%/etc\"/></group></files>";
    let mut site = Witnessed::running(&Witnessed::conf(2, "", more), 2);
    let roots = [1, 2].map(|id| site.file(&format!("key.iscsi{id}/etc")));
    roots.iter().for_each(|it| fs::create_dir_all(it).expect("the test owns it"));
    let push = |host: usize, file: &str| {
        format!("echo 1 >{}/{file} && cluster-files push", roots[host].display())
    };
    let [first, second] = [0, 1].map(|host| start_files(&site, host));
    site.shell(0, &push(0, "first"));
    site.stop_server();
    site.shell(0, &push(0, "without-witness"));
    site.start_server();
    site.until_current(&[0, 1]);

    // The second host stays a member, and misses a version.
    drop(second);
    site.shell(0, &push(0, "missed"));
    drop(first);
    site.kill(0);
    site.until_current(&[1]);
    let second = start_files(&site, 1);
    let reason = "lacks version 3, which no present node has. Start cluster-files on iscsi1.";
    until(&site, 1, &format!("cluster-files status | grep -F '{reason}'"));
    let refused = site.lab.run(1, &format!("{} --force", push(1, "forced")));
    assert!(refused.code == Some(3) && refused.stdout.contains(reason), "{refused:?}");
    site.shell(1, "cluster accept-loss --force && cluster-files push");

    site.start(0);
    site.until_current(&[0, 1]);
    let first = start_files(&site, 0);
    until(&site, 0, &format!("ls {}/forced", roots[0].display()));
    site.shell(0, "cluster-files push");
    assert!(roots[0].join("missed").exists() && !roots[1].join("missed").exists());

    // The survivor of a failure continues alone.
    drop([first, second]);
    site.kill(1);
    site.until_current(&[0]);
    let _first = start_files(&site, 0);
    site.shell(0, &push(0, "alone"));
}

#[test]
#[ignore = "root"]
fn an_instance_is_promoted_alone_only_if_it_has_missed_no_primary() {
    let fence =
        "<fence><method name=\"m\"><device name=\"switch\" port=\"NODE\"/></method></fence>";
    let more = "<totem token=\"2000\"/><fencedevices><fencedevice name=\"switch\" \
                agent=\"fence_lab\"/></fencedevices><rm><clone name=\"db\" promotable=\"1\">\
                <ocf type=\"test:db\" dir=\"@KEY@.db\"/></clone></rm>";
    let site = Witnessed::new(&Witnessed::conf(2, fence, more), 2);
    let (dir, agent) = (site.file("key.db"), site.file("key.db/agents/test/db"));
    let dir = dir.display();
    site.shell(
        0,
        &format!("mkdir {dir} && cp -a {AGENTS} {dir}/agents && mkdir {dir}/agents/test"),
    );
    fs::write(&agent, include_str!("../../services/promotion/agent.sh")).expect("writable");
    fs::set_permissions(agent, fs::Permissions::from_mode(0o755)).expect("writable");
    // A fencing boots a host, so only the test decides where a manager runs.
    let manage = |site: &Witnessed, hosts: &[usize]| {
        for host in 0..2 {
            let manager = if hosts.contains(&host) { "rgmanager &\n" } else { "" };
            let also = format!(
                "mount --bind {dir}/agents {AGENTS}\n\
                 cluster-witness vote 2>>\"$home/witness.out\" &\n{manager}"
            );
            fs::write(site.lab.home(host).dir().join("also"), also).expect("writable");
        }
    };
    let rack = Rack::new(&site.lab);
    manage(&site, &[0, 1]);
    rack.on(&[0, 1]);
    let records = site.lab.home(1).dir().join("lib/promotions.json");
    until(&site, 1, &format!("grep '\"mark\"' {}", records.display()));
    until(&site, 0, "clustat | grep 'service:db .* started' && cluster service move db iscsi1");
    until_primary(&site, 0);
    until(&site, 0, "cluster service show db | grep 'may run on *iscsi1, iscsi2'");
    until_in_list(&site, &[1, 2]);

    // Both hosts lose their power, and the secondary returns.
    site.lab.cut(site.host());
    [1, 0].into_iter().for_each(|host| _ = rack.off(host));
    site.lab.heal(site.host());
    manage(&site, &[1]);
    rack.on(&[1]);
    until_primary(&site, 1);

    // The former primary becomes current for the vote, but its instance does not start.
    rack.on(&[0]);
    until_listed(&site, 1, "vote", &[1, 2]);
    until_in_list(&site, &[1, 2]);
    site.lab.cut(site.host());
    [0, 1].into_iter().for_each(|host| _ = rack.off(host));
    site.lab.heal(site.host());
    site.shell(0, &format!(": >{dir}/log"));
    manage(&site, &[0]);
    rack.on(&[0]);
    let status = "cluster status | tr -s ' \\n' ' ' | grep -F 'may have missed writes of iscsi2'";
    until(&site, 0, &format!("grep promote {dir}/log || {status}"));
    site.shell(0, &format!("! grep promote {dir}/log"));
    let status = site.lab.run(0, "cluster status").stdout;
    let (_, command) = status.split_once("newer writes are lost: ").expect(&status);
    site.shell(0, command.lines().next().unwrap_or_default());
    until_primary(&site, 0);
    let view = ask(&site, 0, &Request::Probe).expect("the vote runs");
    assert!(!view.recorded.keys().any(|topic| topic.starts_with("clone/")), "{view:?}");
}
