//! Commands that wait for services, scripts that only check, hung managers, and Pacemaker.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Instant;

use lab::power::Rack;
use lab::systemd::{Image, Machines};
use lab::{Lab, Setup, managers};
use testbed::scratch::Scratch;

use super::super::super::figure;
use super::super::super::units::{PAGE, SERVICE, managed};
use super::super::{CLIENT, Site, URL, with_site};

fn write_script(path: &str, code: &str) {
    fs::write(path, format!("#!/bin/sh\n{code}\n")).expect("writable");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("writable");
}

#[test]
#[ignore = "root"]
fn the_end_of_a_maintenance_waits_for_a_service_that_was_stopped_in_it() {
    with_site(|site| {
        let (real, slow) = (&site.script, format!("{}-slow", site.script));
        write_script(&slow, &format!("test $1 != start || sleep 2; exec {real} $1"));
        let parts = format!("--ip 192.168.10.101/24 --script {slow} --only iscsi1");
        site.ok(0, &format!("cluster service add www {parts} && cluster maintenance on"));
        site.ok(0, &format!("echo KILL >{}/signal", site.lab.home(0).dir().display()));
        site.until(CLIENT, &format!("! curl -s -m 0.5 {URL}"));
        site.ok(1, "cluster maintenance off");
        site.ok(CLIENT, &format!("curl -s -m 1 {URL} | grep -x iscsi1"));

        let late = site.ok(1, "! cluster service restart www -t 1 2>&1");
        assert!(late.contains("timed out after 1 s, and the request remains in effect"), "{late}");
    });
}

#[test]
#[ignore = "root"]
fn a_script_that_only_checks_causes_no_fencing_after_its_alarm() {
    with_site(|site| {
        let track = format!("{}-track", site.script);
        write_script(
            &track,
            &format!("case $1 in start|status) exec test ! -e {track}.down;; esac"),
        );
        site.add(&format!("--script {track}"));
        let action = r#"<action name="status" depth="*" interval="1"/>"#;
        let edit = format!("sed -i 's,-track\"/>,-track\">{action}</script>,' \"$1\"");
        write_script(&format!("{track}.edit"), &edit);
        site.ok(
            0,
            &format!("cluster service disable www && EDITOR={track}.edit cluster config edit"),
        );
        site.ok(0, "cluster service enable www");
        site.ok(0, &format!("touch {track}.down"));
        site.until(1, "cluster log | grep 'did not start on iscsi2'");
        site.ok(0, &format!("rm {track}.down && cluster service enable www"));
        for host in [0, 1, 0] {
            site.ok(1 - host, &format!("cluster service move www iscsi{} -t 20", host + 1));
            site.until_served_by(host);
        }
        assert_eq!(site.ok(1, "fence_tool history"), "");
    });
}

#[test]
#[ignore = "root"]
fn simultaneous_changes_print_their_own_versions() {
    with_site(|site| {
        let add = |name: &str| format!("cluster service add {name} --ip 192.168.10.10{name}/24");
        let shown = site.ok(0, &format!("{} & {}; wait $!", add("1"), add("2")));
        for version in [2, 3] {
            assert!(shown.contains(&format!("all nodes use version {version} ")), "{shown}");
        }
    });
}

#[test]
#[ignore = "root"]
fn a_removed_node_is_confirmed_by_the_name_that_the_status_prints() {
    let node = |id| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>");
    let conf = format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><totem token=\"1000\"/>\
         <clusternodes>{}</clusternodes></cluster>",
        [1, 2, 3].map(node).concat()
    );
    let lab = Lab::new(&Setup::new(&conf, 4));
    let site = Site { lab: &lab, rack: Rack::new(&lab), script: String::new() };
    site.rack.on(&[0, 1, 2]);
    site.until(0, "cluster status | grep '3 nodes in the domain'");
    let _ = site.rack.crash(2);
    let remedy = "cluster fence confirm iscsi3";
    site.until(0, &format!("cluster status | grep '{remedy}$'"));
    site.ok(0, "! cluster status --full | grep 'fence_tool confirm'");
    site.ok(0, "cluster remove iscsi3 --ssh false --force; ! cman_tool nodes | grep iscsi3");
    site.ok(0, &format!("cluster status | grep '{remedy}$' && {remedy}"));
    site.until(0, "! cluster status | grep 'could not be fenced,\\|could not be fenced$'");
}

#[test]
#[ignore = "root"]
fn a_node_that_was_fenced_before_it_joined_is_off() {
    let node = |id| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\"><device \
             name=\"switch\" port=\"iscsi{id}\" action=\"off\"/></method></fence></clusternode>"
        )
    };
    let conf = format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><fence_daemon post_join_delay=\"3\"/>\
         <clusternodes>{}</clusternodes><fencedevices><fencedevice name=\"switch\" \
         agent=\"fence_lab\"/></fencedevices></cluster>",
        [1, 2, 3].map(node).concat()
    );
    let lab = Lab::new(&Setup::new(&conf, 4));
    let site = Site { lab: &lab, rack: Rack::new(&lab), script: String::new() };
    site.rack.on(&[0, 1]);
    site.until(0, "cluster log | grep 'iscsi3 .* fenced by'");
    let status = site.ok(0, "! cluster status --full");
    assert!(status.contains("missing: it is off") && !status.contains("never seen"), "{status}");
}

/// Two hosts with systemd, whose managers have arrived.
fn boot(image: &Image) -> Machines {
    let programs = lab::programs();
    let mut hosts =
        Machines::new(&image.clone().copy(&programs.join("rg_test"), "/usr/sbin/rg_test"), 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    hosts.until(0, "test $(clustat | grep -c ', rgmanager') = 2");
    hosts
}

/// The output of a command that must fail.
#[track_caller]
fn refused(hosts: &Machines, line: &str) -> String {
    hosts.run_ok(0, &format!("! {line} 2>&1"))
}

#[test]
#[ignore = "root"]
fn a_manager_that_hangs_is_reported_and_replaced_by_the_remedy() {
    let image = managed(SERVICE);
    let hosts = boot(&image.with("/etc/systemd/system/page.service", PAGE, 0o644));
    let _ = hosts.run_ok(0, "cluster service move www iscsi2");
    let process = hosts.run_ok(1, "systemctl show page -P MainPID");
    let _ = hosts.run_ok(1, "systemctl kill -s STOP --kill-who=main rgmanager fenced");
    hosts.until(0, "cluster status --full | grep 'services on iscsi2 is unknown'");
    let refusal = refused(&hosts, "cluster standby iscsi2 -t 5");
    assert!(refusal.contains("rgmanager does not answer there"), "{refusal}");
    let _ = hosts.run_ok(0, "! grep standby /etc/cluster/cluster.conf");
    for code in ["rgmanager_hangs", "fenced_hangs"] {
        hosts.until(0, &format!("cluster status --json | grep {code}"));
    }
    let _ = hosts.run_ok(0, "clustat 2>&1 | grep 'the state of the services on iscsi2 is unknown'");
    let status = refused(&hosts, "cluster status --full");
    let remedies: Vec<&str> =
        status.lines().filter_map(|it| it.trim().strip_prefix("To do: on iscsi2: ")).collect();
    assert_eq!(remedies.len(), 2, "{status}");
    let _ = hosts.run_ok(1, &remedies.join(" && "));
    hosts.until(0, "! cluster status --json | grep _hangs && cluster wait --services");
    assert_eq!(hosts.run_ok(1, "systemctl show page -P MainPID"), process, "it was not restarted");
}

/// Answers its check until it gets SIGUSR1, and ignores SIGTERM from then on. Its stop command
/// takes longer than the timeout of a check.
const SERVER: &str = "[Service]\nExecStartPre=rm -f /run/hangs\nExecStart=/bin/sh -c 'trap \"trap \
                      : TERM; touch /run/hangs\" USR1; while :; do sleep 0.1; done'\n\
                      ExecReload=touch /run/reloaded\n\
                      ExecStop=/bin/sh -c 'sleep 3; touch /run/released'\n";

#[test]
#[ignore = "root"]
fn a_server_that_ignores_its_stop_is_replaced_within_seconds() {
    let image = managed("<rm/>");
    let image = image.with("/etc/systemd/system/server.service", SERVER, 0o644);
    let hosts = boot(&image);
    let check = "--check-command 'test ! -e /run/hangs || sleep 60'";
    let _ =
        hosts.run_ok(0, &format!("cluster service add s --only iscsi1 --systemd server {check}"));
    let _ = hosts.run_ok(0, "cluster service show s | grep 'resources .*systemd:server'");
    let _ = hosts.run_ok(0, "cluster service reload s && test -e /run/reloaded");
    let before = Instant::now();
    let _ = hosts.run_ok(0, "systemctl kill -s USR1 --kill-who=main server");
    hosts.until(0, "cluster service show s | grep 'restarts *1 in 24 h' && ! test -e /run/hangs");
    figure("from a hang to the next start", &[before.elapsed()]);
    let _ = hosts.run_ok(0, "test -e /run/released");
    // Systemd would wait for 90 s. The rest is for a busy machine.
    assert!(before.elapsed().as_secs() < 30, "{:?}", before.elapsed());
}

/// The units are those of Debian's package. None of its servers is marked for a start.
#[test]
#[ignore = "root"]
fn a_unit_that_groups_no_running_server_does_not_start() {
    let units = ["postgresql.service", "postgresql@.service"]
        .map(|it| format!("/usr/lib/systemd/system/{it}"));
    kit::need(Path::new(&units[0]).is_file(), "apt install postgresql");
    let image = managed("<rm/>");
    let image = units.iter().fold(image, |image, unit| image.copy(Path::new(unit), unit));
    let hosts = boot(&image);
    let failure = refused(&hosts, "cluster service add pg --only iscsi1 --systemd postgresql");
    assert!(failure.contains("only groups the units postgresql@NAME, and none"), "{failure}");
    let server = "[Service]\nType=simple\nPIDFile=\nExecStart=\nExecStart=sleep infinity\nExecStop=\n\
                  [Unit]\nAssertPathExists=\n";
    let _ = hosts.run_ok(0, "mkdir /etc/systemd/system/postgresql@.service.d");
    hosts.write(0, "/etc/systemd/system/postgresql@.service.d/sleep.conf", server);
    let _ = hosts.run_ok(0, "systemctl add-wants postgresql.service postgresql@15-main");
    let _ = hosts.run_ok(0, "cluster service enable pg && systemctl is-active postgresql@15-main");
}

#[test]
#[ignore = "root"]
fn pacemaker_beside_rgmanager_is_seen() {
    let mut image = managed(SERVICE);
    let programs = lab::programs();
    let libraries = Scratch::new("cluster-libraries").expect("the temporary directory is writable");
    managers::install(&programs.join("clusterd"), libraries.path()).expect("cargo build -p capi");
    image.managers = true;
    let image = image
        .copy(libraries.path(), "/usr/lib/cluster")
        .with("/etc/ld.so.conf.d/cluster.conf", "/usr/lib/cluster\n", 0o644)
        .with("/etc/systemd/system/page.service", PAGE, 0o644);
    let hosts = boot(&image);
    hosts.until(0, "cluster service move www iscsi1 && ! cluster status | grep -i pacemaker");
    (0..2).for_each(|host| drop(hosts.run_ok(host, "ldconfig && systemctl start pacemaker")));
    hosts.until(0, "crm_mon -1 | grep 'Online: . iscsi1 iscsi2'");
    let resource = "<primitive id=\"db\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"/>";
    let _ = hosts.run_ok(0, "crm_attribute -n stonith-enabled -v false");
    let _ = hosts.run_ok(0, &format!("cibadmin --create -o resources -X '{resource}'"));
    hosts.until(0, "crm_resource -r db --locate | grep 'running on: iscsi1'");

    let status = hosts.run(0, "runuser -u nobody -- cluster status --full").stdout;
    assert!(status.contains("NOTE    Pacemaker runs on iscsi1, iscsi2\n"), "{status}");
    assert!(status.contains("those of Pacemaker are not checked here"), "{status}");
    assert!(!status.starts_with("OK"), "{status}");
    let plan = hosts.run_ok(0, "cluster stop iscsi1 --dry-run 2>&1");
    assert!(plan.contains("WARNING iscsi1: Pacemaker runs there, too"), "{plan}");

    let refusal = refused(&hosts, "cluster standby iscsi1");
    let remedy = refusal.split_once("first run ").and_then(|it| it.1.split_once(" on iscsi1,"));
    let _ = hosts.run_ok(0, remedy.unwrap_or_else(|| panic!("{refusal}")).0);
    hosts.until(0, "cluster standby iscsi1 | grep -x 'iscsi1 is in standby'");
    let _ = hosts.run_ok(0, "crm_resource -r db --locate | grep 'running on: iscsi2'");

    let shown = hosts.run_ok(0, "cluster maintenance on 2>&1");
    assert!(shown.contains("maintenance mode is on for rgmanager only"), "{shown}");
    let remedy = shown.lines().find_map(|it| it.trim().strip_prefix("to turn it on: "));
    let _ = hosts.run_ok(0, remedy.unwrap_or_else(|| panic!("{shown}")));
    hosts.until(0, "crm_mon -1 | grep 'management is DISABLED'");
}
