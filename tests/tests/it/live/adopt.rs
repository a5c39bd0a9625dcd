//! `cluster adopt` on three hosts with systemd, while Pacemaker runs a service on them. The status
//! commands and the calls of other tools are compared on both engines. A mock takes the place of
//! the HA manager of Proxmox VE.

mod calls;
mod interruptions;
mod story;
mod upgrade;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::packages::SOURCE;
use super::packages::corosync::{COROSYNC_CONF, INSTALL, with_packages};

const HOSTS: usize = 3;

/// Time for commands that wait for Pacemaker on all hosts.
const LIMIT: Duration = Duration::from_secs(400);

/// The service, which writes the time every second. Pacemaker starts and stops it through systemd.
const SERVICE: &str = "[Service]\nExecStart=/bin/sh -c \
                       'while :; do date +%%s >>/root/web.log; sleep 1; done'\n";

/// Maximum time in seconds without the service after a power failure: until the node is lost, and
/// until Pacemaker has started the service on another one.
const MAX_GAP: u64 = 30;

const RESOURCE: &str = "<primitive id=\"web\" class=\"systemd\" type=\"web\"><operations>\
                        <op id=\"web-monitor\" name=\"monitor\" interval=\"2s\"/></operations>\
                        </primitive>";

/// Stands for `pve-ha-lrm` and `pve-ha-crm`.
const PROXMOX_SERVICE: &str = "[Service]\nExecStart=/bin/sleep infinity\n";

const HA_MANAGER: &str = include_str!("adopt/ha-manager.sh");

/// Where the service runs, as Pacemaker sees it.
const PLACE: &str = "crm_resource --resource web --locate | grep 'is running on'";

/// The documented way to admit the monitor to Corosync.
const ADMIT_MONITOR: &str = "\
    mkdir -p /etc/systemd/system/cluster-monitor.service.d
    printf '[Service]\\nGroup=root\\n' >/etc/systemd/system/cluster-monitor.service.d/corosync.conf
    systemctl daemon-reload && systemctl restart cluster-monitor";

/// Whether the metrics show three members.
const MONITORED: &str = "\
    bash -c 'exec 3<>/dev/tcp/127.0.0.1/9664
        printf \"GET /metrics HTTP/1.0\\r\\n\\r\\n\" >&3
        grep -c \"^clusterd_node_member.* 1$\" <&3' | grep 3";

/// The node list of the configuration for all hosts.
fn three_nodes() -> String {
    let (head, rest) = COROSYNC_CONF.split_once("    node {").expect("it has one node");
    let (_, tail) = rest.split_once("    }\n").expect("the node ends");
    let node = |id: usize| {
        let name = format!("iscsi{id}");
        format!("    node {{\n ring0_addr: {name}\n name: {name}\n nodeid: {id}\n    }}\n")
    };
    format!("{head}{}{tail}", (1..=HOSTS).map(node).collect::<String>())
}

/// Lets root log in to the other hosts.
pub(super) fn with_ssh(image: Image, scratch: &Path) -> Image {
    let key = scratch.join("id");
    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key);
    assert!(command.status().expect("openssh-client is installed").success());
    let read = |path: &Path| fs::read(path).expect("it was just written");
    let config = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n";
    image
        .with("/root/.ssh/id_ed25519", read(&key), 0o600)
        .with("/root/.ssh/authorized_keys", read(&key.with_extension("pub")), 0o600)
        .with("/root/.ssh/config", config, 0o600)
}

/// Each process of the service and its host.
fn processes(hosts: &Machines) -> Vec<(usize, String)> {
    let process = |host| {
        let process = hosts.run_ok(host, "systemctl show web -P MainPID").trim().to_owned();
        (process != "0").then_some((host, process))
    };
    (0..HOSTS).filter_map(process).collect()
}

/// Three hosts on Corosync, with the service running on one of them.
fn cluster(scratch: &Path) -> Machines {
    cluster_of(Image::default(), scratch, "true")
}

/// The same with more files, and with a command that each host runs before the cluster starts.
fn cluster_of(image: Image, scratch: &Path, prepare: &str) -> Machines {
    let monitor = Path::new(SOURCE).join("tools/monitor/dist/cluster-monitor.service");
    let image = with_packages(image, scratch)
        .copy(&programs().join("cluster-monitor"), "/usr/sbin/cluster-monitor")
        .copy(&monitor, "/etc/systemd/system/cluster-monitor.service")
        .with("/etc/corosync/corosync.conf", three_nodes(), 0o644)
        .with("/etc/systemd/system/web.service", SERVICE, 0o644)
        .with("/etc/systemd/system/pve-ha-lrm.service", PROXMOX_SERVICE, 0o644)
        .with("/etc/systemd/system/pve-ha-crm.service", PROXMOX_SERVICE, 0o644)
        .with("/usr/sbin/ha-manager", HA_MANAGER, 0o755);
    let mut hosts = Machines::new(&with_ssh(image, scratch), HOSTS);
    for host in 0..HOSTS {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, prepare);
        let _ = hosts.run_ok(host, "systemctl start ssh corosync pacemaker");
        let _ = hosts.run_ok(host, INSTALL);
    }
    let settings = [("stonith-enabled", "false"), ("dc-deadtime", "3s")];
    for (name, value) in settings {
        hosts.until(0, &format!("crm_attribute -t crm_config -n {name} -v {value}"));
    }
    let _ = hosts.run_ok(0, &format!("cibadmin --create -o resources -X '{RESOURCE}'"));
    hosts.until(0, PLACE);
    // A service that is still starting is listed, too.
    let _ = hosts.run_ok(0, "crm_resource --wait --timeout 50");
    hosts
}

/// Runs `cluster adopt` on the first host, which may take longer than other commands. Returns its
/// exit status and output.
fn adopt(hosts: &Machines, words: &str) -> (i32, String) {
    start_adopt(hosts, words);
    wait_for_adopt(hosts)
}

fn start_adopt(hosts: &Machines, words: &str) {
    // The shell lets background commands ignore Ctrl-C.
    let command = format!("env --default-signal=INT cluster adopt {words}");
    let line = format!("({command}; echo $?) >/root/output 2>&1 & echo $! >/root/pid");
    let _ = hosts.run_ok(0, &line);
}

fn wait_for_adopt(hosts: &Machines) -> (i32, String) {
    let ended = hosts.run_within(0, "tail --pid=$(cat /root/pid) -f /dev/null", LIMIT).code;
    let ended = ended == Some(0);
    let printed = hosts.run_ok(0, "cat /root/output");
    assert!(ended, "timeout: {printed}");
    let (printed, code) =
        printed.trim_end().rsplit_once('\n').expect("the status follows the output");
    (code.parse().expect("it is a number"), printed.to_owned())
}

/// Checks the engine of every host, and that Pacemaker manages the service, which never stopped.
fn all_run(hosts: &Machines, engine: &str, service: &[(usize, String)]) {
    for host in 0..HOSTS {
        let state = hosts.run_ok(host, "cluster engine");
        assert_eq!(state, format!("{engine}: running (corosync.service), 3 members, quorate\n"));
    }
    assert_eq!(processes(hosts), service, "the service kept running");
    hosts.until(0, PLACE);
    let mode = hosts.run(0, "crm_attribute -t crm_config -n maintenance-mode --query --quiet");
    assert_eq!(mode.stdout, "", "maintenance has ended");
    // The status commands need neither a cluster.conf nor clusterd.
    let check = hosts.run_ok(0, "cluster check");
    assert!(check.contains("3 nodes checked, 0 problems"), "{check}");
    let links = hosts.run_ok(0, "cman_tool links");
    assert!(links.contains("iscsi1 - iscsi3  up"), "{links}");
    let top = hosts.run_ok(0, "cman_tool top --once");
    assert!(top.starts_with("example: quorate, all 3 nodes are members\n"), "{top}");
    assert!(hosts.run_ok(0, "ccs_tool lsnode").contains("\niscsi3  "));
    hosts.until(0, MONITORED);
}

/// Starts the services of Proxmox VE, and checks that one host cannot switch alone.
fn start_proxmox(hosts: &Machines) {
    for host in 0..HOSTS {
        let _ = hosts.run_ok(host, "systemctl start pve-ha-lrm pve-ha-crm");
    }
    let refused = hosts.run(1, "cluster engine clusterd");
    assert!(refused.stderr.contains("cluster adopt") && refused.code == Some(3), "{refused:?}");
}

/// Pacemaker lists a node that was removed from `corosync.conf`, and would fence it at its start.
fn a_former_node_refuses_the_switch(hosts: &Machines) {
    let prepare = "\
        cibadmin --create -o status -X '<node_state id=\"9\" uname=\"former\" in_ccm=\"false\" \
            crmd=\"offline\" join=\"down\" expected=\"down\"/>' &&
        cibadmin --create -o nodes -X '<node id=\"9\" uname=\"former\"/>' &&
        cibadmin --create -o resources -X '<primitive id=\"power\" class=\"stonith\" \
            type=\"fence_dummy\"><meta_attributes id=\"m\"><nvpair id=\"r\" \
            name=\"target-role\" value=\"Stopped\"/></meta_attributes></primitive>' &&
        crm_attribute -n stonith-enabled -v true";
    let _ = hosts.run_ok(0, prepare);
    let remedy = "crm_node --force -R former";
    for (words, code) in [("--check", 1), ("", 3)] {
        let (status, printed) = adopt(hosts, words);
        assert!(printed.contains(remedy) && status == code, "{status} {printed}");
    }
    let _ = hosts.run_ok(0, remedy);
    hosts.until(0, "cluster adopt --check");
    let undo = "crm_attribute -n stonith-enabled -v false && crm_resource -D -r power -t primitive";
    let _ = hosts.run_ok(0, undo);
}

#[test]
#[ignore = "root"]
fn a_cluster_moves_to_clusterd_and_back_while_its_service_keeps_running() {
    let scratch = Scratch::new("cluster-adopt").expect("the temporary directory is writable");
    let hosts = cluster(scratch.path());
    let service = processes(&hosts);
    assert_eq!(service.len(), 1, "{service:?}");
    let _ = hosts.run_ok(0, ADMIT_MONITOR);

    // A node with another file is found before anything changes.
    let conf = "/etc/corosync/corosync.conf";
    let _ = hosts.run_ok(
        2,
        &format!("cp {conf} /root && sed -i 's/to_syslog: yes/&\\n    debug: on/' {conf}"),
    );
    for (words, code) in [("--check", 1), ("", 3)] {
        let (status, printed) = adopt(&hosts, words);
        let found = "PROBLEM iscsi3: its corosync.conf differs from that of iscsi1";
        assert!(printed.contains(found) && status == code, "{status} {printed}");
    }
    let _ = hosts.run_ok(2, &format!("cp /root/corosync.conf {conf}"));
    a_former_node_refuses_the_switch(&hosts);
    all_run(&hosts, "corosync", &service);

    let refused = hosts.run(0, "cluster setup new iscsi1 iscsi2 iscsi3");
    let remedy = "cluster adopt\n";
    assert!(refused.code == Some(3) && refused.stderr.contains(remedy), "{refused:?}");

    let expected = calls::answers(&hosts);
    start_proxmox(&hosts);
    for (words, engine) in [("--check", "corosync"), ("", "clusterd"), ("--back", "corosync")] {
        if engine == "clusterd" {
            let _ = hosts.run_ok(0, "! grep crm-command /root/ha-log");
        }
        let (status, printed) = adopt(&hosts, words);
        assert_eq!(status, 0, "{printed}");
        all_run(&hosts, engine, &service);
        // A reload changes some keys of Corosync until it restarts.
        if words != "--check" {
            assert_eq!(calls::answers(&hosts), expected, "{engine}");
        }
        if engine == "clusterd" {
            let log = "grep crm-command /root/ha-log && cat /root/armed && touch /root/old";
            let log = hosts.run_ok(0, log);
            assert_eq!(log, "crm-command disarm-ha freeze\ncrm-command arm-ha\narmed\n");
        }
    }
    for host in 0..HOSTS {
        // An earlier release of Proxmox VE has to stop these.
        let _ =
            hosts.run_ok(host, "systemctl is-active pve-ha-lrm && systemctl is-active pve-ha-crm");
        let _ = hosts.run_ok(host, "journalctl -u pve-ha-lrm | grep Stopped");
    }
}

/// The longest time between two lines in the logs of the service, in seconds.
fn longest_gap(hosts: &Machines) -> u64 {
    let logs: String =
        (0..HOSTS).map(|host| hosts.run_ok(host, "cat /root/web.log || true")).collect();
    let mut times: Vec<u64> = logs.lines().filter_map(|line| line.parse().ok()).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("it has run")
}

#[test]
#[ignore = "root"]
fn an_adopted_cluster_survives_an_upgrade_and_a_power_failure() {
    let scratch = Scratch::new("cluster-power").expect("the temporary directory is writable");
    let mut hosts = cluster(scratch.path());
    let service = processes(&hosts);
    let (status, printed) = adopt(&hosts, "");
    assert_eq!(status, 0, "{printed}");
    (0..HOSTS).for_each(|host| drop(hosts.run_ok(host, INSTALL)));
    assert_eq!(processes(&hosts), service, "it runs during the upgrade");
    assert!(longest_gap(&hosts) <= 3, "it kept running");

    let (owner, _) = service[0];
    let other = (owner + 1) % HOSTS;
    // The network first: no daemon may announce its end, as after a power failure.
    hosts.cut(owner);
    let _ = hosts.run(owner, "systemctl reboot --force --force");
    hosts.until(other, &format!("{PLACE} | grep -v iscsi{}", owner + 1));
    hosts.heal(owner);
    hosts.boot_again(owner);
    let _ = hosts.run_ok(owner, "systemctl start ssh corosync pacemaker");
    hosts.until(other, "cluster engine | grep 'clusterd: running .*, 3 members, quorate'");
    let _ = hosts.run_ok(other, "crm_resource --wait --timeout 50");
    let (status, printed) = adopt(&hosts, "--back");
    assert_eq!(status, 0, "{printed}");
    let gap = longest_gap(&hosts);
    let what = "a power failure under Pacemaker, seconds without the service";
    super::figure_of(what, &gap.to_string());
    assert!(gap <= MAX_GAP, "{gap} s");
}

#[test]
#[ignore = "root"]
fn a_node_that_does_not_come_back_returns_all_nodes_to_corosync() {
    let scratch = Scratch::new("cluster-return").expect("the temporary directory is writable");
    let hosts = cluster(scratch.path());
    let service = processes(&hosts);
    let _ = hosts.run_ok(0, ADMIT_MONITOR);
    let _ = hosts.run_ok(2, "printf '#!/bin/sh\\nexit 1\\n' >/usr/sbin/clusterd");
    let (status, printed) = adopt(&hosts, "");
    assert!(status == 1 && printed.contains("iscsi3: "), "{status} {printed}");
    all_run(&hosts, "corosync", &service);
}
