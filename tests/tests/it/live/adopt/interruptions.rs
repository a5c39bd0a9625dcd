//! Interrupts `cluster adopt` on hosts with Pacemaker and sbd. A unit test does it at every step,
//! on a model.

use lab::systemd::Image;
use testbed::scratch::Scratch;

use super::{HOSTS, Machines, PLACE, adopt, cluster_of, processes, start_adopt, wait_for_adopt};

/// sbd without a disk and a watchdog device. With `-ZZ` it only logs that it would reset the host.
pub(super) const SBD: &str = "\
    SBD_PACEMAKER=yes\nSBD_WATCHDOG_DEV=/dev/null\nSBD_WATCHDOG_TIMEOUT=15\nSBD_OPTS=-ZZ\n\
    SBD_MOVE_TO_ROOT_CGROUP=no\nSBD_SYNC_RESOURCE_STARTUP=yes\n";

/// Whether sbd runs, and has never decided to reset its host.
pub(super) const SBD_IS_CALM: &str = "\
    systemctl is-active sbd && ! journalctl -t sbd | grep -E 'Would have fenced|instead of panick'";

/// Takes the place of `flock`, through which every step runs. Holds up the step that contains the
/// text in `/run/trap`, and fails it when that file is gone.
const TRAP: &str = "#!/bin/sh
test -s /run/trap && echo \"$*\" | grep -qFf /run/trap || exec /usr/bin/flock \"$@\"
touch /run/trapped && logger trapped
while test -e /run/trap; do sleep 0.2; done
rm /run/trapped && exit 1
";

/// A container has no lock manager, so `dlm_controld` and `pmxcfs` are replaced by a program that
/// uses a library of the engine.
const DLM: &str =
    "[Service]\nType=simple\nExecStartPre=\nExecStart=\nExecStart=/bin/sleep infinity\n";
const PMXCFS: &str = "[Service]\nEnvironment=LD_PRELOAD=libcpg.so.4\nExecStart=/bin/sleep infinity\n\
                      ExecStartPost=/bin/cp /root/keys /root/.ssh/authorized_keys\n\
                      ExecStopPost=/bin/rm /root/.ssh/authorized_keys\n";

const UNFINISHED: &str = "finish it: cluster adopt; or return to Corosync: cluster adopt --back";

/// Starts the command, and waits until a host has reached a step.
fn run_until(hosts: &Machines, words: &str, host: usize, step: &str) {
    let _ = hosts.run_ok(host, &format!("echo '{step}' >/run/trap"));
    start_adopt(hosts, words);
    let line = "until test -e /run/trapped; do sleep 0.2; done";
    let is_trapped = hosts.run_within(host, line, super::LIMIT).code == Some(0);
    assert!(is_trapped, "{step}: {}", hosts.run_ok(0, "cat /root/output"));
}

fn assert_unfinished(hosts: &Machines) {
    for command in ["cluster check", "cluster status"] {
        let ran = hosts.run(0, command);
        assert!(ran.code == Some(1) && ran.stdout.contains(UNFINISHED), "{ran:?}");
    }
}

/// Runs the command, and checks that everything is as before on the other engine.
fn finish(hosts: &Machines, words: &str, engine: &str, service: &[(usize, String)]) {
    let (status, printed) = adopt(hosts, words);
    assert_eq!(status, 0, "{printed}");
    for host in 0..HOSTS {
        let state = hosts.run_ok(host, "cluster engine");
        assert_eq!(state, format!("{engine}: running (corosync.service), 3 members, quorate\n"));
        let _ = hosts.run_ok(host, &format!("{SBD_IS_CALM} && systemctl is-active dlm"));
        let maps = "cat /proc/$(systemctl show -P MainPID pve-cluster)/maps";
        assert_eq!(hosts.run_ok(host, maps).contains("/clusterd/libcpg"), engine == "clusterd");
    }
    assert_eq!(processes(hosts), service, "the service kept running");
    hosts.until(0, PLACE);
    let mode = hosts.run(0, "crm_attribute -t crm_config -n maintenance-mode --query --quiet");
    assert_eq!(mode.stdout, "", "maintenance has ended");
    assert!(hosts.run_ok(0, "cluster check").contains(" 0 problems"));
    let _ = hosts.run_ok(0, "cluster status | grep 'crm_mon -1' && crm_mon -1");
}

#[test]
#[ignore = "root"]
fn an_interrupted_switch_of_a_cluster_with_sbd_is_finished_by_the_next_run() {
    let scratch = Scratch::new("cluster-resume").expect("the temporary directory is writable");
    let mut image = Image::default()
        .with("/etc/default/sbd", SBD, 0o644)
        .with("/usr/local/sbin/flock", TRAP, 0o755)
        .with("/etc/systemd/system/dlm.service.d/mock.conf", DLM, 0o644)
        .with("/etc/systemd/system/pve-cluster.service", PMXCFS, 0o644);
    image.sbd = true;
    // Empty units are masked. These would slow down each boot.
    for unit in ["pcsd", "pcsd-ruby", "corosync-qnetd"] {
        image = image.with(&format!("/etc/systemd/system/{unit}.service"), "", 0o644);
    }
    // Debian enables sbd when it is installed.
    let prepare = "systemctl disable sbd_remote && cp /root/.ssh/authorized_keys /root/keys && \
                   systemctl start --no-block dlm pve-cluster";
    let mut hosts = cluster_of(image, scratch.path(), prepare);
    let service = processes(&hosts);

    let _ = hosts.run_ok(1, "systemctl disable sbd");
    let (status, printed) = adopt(&hosts, "");
    assert!(status == 3 && printed.contains("enable it: systemctl enable sbd"), "{printed}");
    let _ = hosts.run_ok(1, "systemctl enable sbd");

    // Ctrl-C, when only the end of the maintenance is left.
    run_until(&hosts, "", 0, "maintenance-mode --delete");
    let _ = hosts.run_ok(0, "kill -INT $(pidof cluster)");
    let (status, printed) = wait_for_adopt(&hosts);
    assert!(status == 1 && printed.contains(UNFINISHED), "{status} {printed}");
    let _ = hosts.run_ok(0, "rm /run/trap");
    assert_unfinished(&hosts);
    finish(&hosts, "", "clusterd", &service);

    // A host loses its power while no engine runs, and the command is killed.
    let lost = if service[0].0 == 2 { 1 } else { 2 };
    run_until(&hosts, "--back", lost, "cluster engine corosync");
    let _ = hosts.run_ok(0, "kill -KILL $(pidof cluster)");
    let _ = hosts.run(lost, "systemctl reboot --force --force");
    hosts.boot_again(lost);
    let _ = hosts.run_ok(lost, "systemctl start ssh pve-cluster");
    assert_unfinished(&hosts);
    finish(&hosts, "--back", "corosync", &service);

    // Only one node has the journal, and a program of it is stopped.
    let journal = r#"{"to":"corosync","maintenance":null,"proxmox":null,
        "units":{"iscsi1":["dlm.service"],"iscsi2":["dlm.service"]}}"#;
    let line = format!("systemctl stop dlm && echo '{journal}' >/var/lib/cluster/adoption.json");
    let (_, remedy) = (hosts.run_ok(1, &line), "systemctl start dlm.service");
    let (status, printed) = adopt(&hosts, "--back");
    assert!(status == 1 && printed.contains(remedy), "{status} {printed}");
    let _ = hosts.run_ok(1, remedy);
    finish(&hosts, "--back", "corosync", &service);
}
