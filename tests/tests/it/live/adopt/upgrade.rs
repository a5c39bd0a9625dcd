//! `cluster upgrade` under Pacemaker: each daemon restarts, and no resource stops.

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::interruptions::{SBD, SBD_IS_CALM};
use super::{
    HOSTS, INSTALL, LIMIT, PLACE, RESOURCE, SERVICE, adopt, cluster_of, processes, with_packages,
    with_ssh,
};
use crate::live::packages::corosync::with_next_packages;

const UPGRADE: &str = "cluster upgrade /root/2/*.deb";

/// Takes the place of `flock`, through which every step runs. Fails the start of the engine once.
/// Before that, other runs begin on `iscsi3`.
const TRAP: &str = "#!/bin/sh
case $* in *'systemctl start corosync.service'*) ;; *) exec /usr/bin/flock \"$@\" ;; esac
rm /run/trap 2>/dev/null || exec /usr/bin/flock \"$@\"
for words in 'upgrade /root/2/*.deb' 'adopt --back'; do
    ssh -n iscsi3 \"cluster $words\"
    echo status $?
done >/root/rivals 2>&1
exit 1
";

/// The service needs an attribute that only `iscsi2` has, and that a restart of Pacemaker erases.
const PINNED: &str = r#"attrd_updater -N iscsi2 -n ready -U 1 &&
    until crm_attribute -N iscsi2 -l reboot -n ready -G; do sleep 0.2; done &&
    cibadmin --create -o constraints -X '<rsc_location id="l" rsc="web">
        <rule id="r" score="-INFINITY">
        <expression id="e" attribute="ready" operation="not_defined"/></rule></rsc_location>'"#;

const PROMOTABLE: &str = r#"cibadmin --create -o resources -X '<clone id="db">
    <meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>
    <primitive id="state" class="ocf" provider="pacemaker" type="Stateful"/></clone>'"#;

const REMOTE_NODE: &str = r#"cibadmin --create -o resources -X '<primitive id="far" class="ocf"
    provider="pacemaker" type="remote"><meta_attributes id="f">
    <nvpair id="t" name="target-role" value="Stopped"/></meta_attributes></primitive>'"#;

/// Counts the operations that have changed a resource on this host.
const CHANGES: &str = "journalctl -u pacemaker | \
                       grep -cE 'Result of (start|stop|promote|demote) operation'";

/// An agent whose actions all succeed. The hosts do not have those of Debian.
const AGENT: &str = r#"#!/bin/sh
grep -q '^action=metadata' || exit 0
echo '<resource-agent name="fence_dummy"><parameters/><actions><action name="on"/>
    <action name="off"/><action name="monitor"/></actions></resource-agent>'
"#;

/// A fence device that admits each node, like `fence_scsi`. It runs on `iscsi1`.
const UNFENCING: &str = r#"cibadmin --create -o resources -X '<primitive id="disk" class="stonith"
    type="fence_dummy"><meta_attributes id="d"><nvpair id="u" name="provides" value="unfencing"/>
    </meta_attributes><instance_attributes id="i">
    <nvpair id="h" name="pcmk_host_list" value="iscsi1 iscsi2"/></instance_attributes>
    </primitive>' && cibadmin --create -o constraints -X '<rsc_location id="at" rsc="disk"
    node="iscsi1" score="INFINITY"/>' && crm_attribute -n stonith-enabled -v true"#;

/// Prints those of four units that `needrestart` would restart, by the rule of its source code.
const RESTARTED: &str = r#"perl -e 'do "/etc/needrestart/conf.d/clusterd.conf";
    %rc = %{$nrconf{override_rc}};
    for $unit (@ARGV) { print $unit unless grep { $unit =~ /$_/ && !$rc{$_} } keys %rc }' \
    clusterd.service corosync.service pacemaker.service ssh.service"#;

const MAINTENANCE: &str = "crm_attribute -t crm_config -n maintenance-mode -Gq -d unset";

/// Returns the output of a command on the first host, which must end with this status.
fn run(hosts: &Machines, line: &str, status: i32) -> String {
    let ran = hosts.run_within(0, line, LIMIT);
    assert_eq!(ran.code, Some(status), "{line}: {ran:?}");
    ran.stdout + &ran.stderr
}

/// The process of the service, and the number of changes on each host.
fn resources(hosts: &Machines, count: usize) -> Vec<String> {
    run(hosts, "crm_resource --wait --timeout 100", 0);
    let line = format!("systemctl show web -P MainPID; {CHANGES}; :");
    (0..count).map(|host| hosts.run_ok(host, &line)).collect()
}

fn assert_upgraded(hosts: &Machines, before: &[String], maintenance: &str) {
    assert_eq!(resources(hosts, before.len()), before, "no resource has stopped or moved");
    for host in 0..before.len() {
        let line = "dpkg-query -Wf '${Version} ' clusterd; readlink /proc/$(pidof clusterd)/exe";
        assert_eq!(hosts.run_ok(host, line), "2 /usr/sbin/clusterd\n");
        let _ = hosts.run_ok(host, "! test -e /var/lib/cluster/upgrade.json && crm_node -q");
    }
    assert_eq!(hosts.run_ok(0, MAINTENANCE).trim(), maintenance);
    assert_eq!(run(hosts, UPGRADE, 0).matches(": up to date\n").count(), before.len());
}

fn a_remote_node_needs_a_standby(hosts: &Machines) {
    run(hosts, REMOTE_NODE, 0);
    hosts.until(0, "crm_mon --output-as=xml | grep 'type=.remote'");
    let dry_run = format!("{UPGRADE} --dry-run");
    let remedy = "crm_standby -N iscsi2 -v on";
    assert!(run(hosts, &dry_run, 1).contains(remedy));
    run(hosts, &format!("{remedy} && crm_resource --wait --timeout 100"), 0);
    let printed = run(hosts, &dry_run, 1);
    assert!(printed.contains("iscsi2: restarting") && printed.contains("-N iscsi3"), "{printed}");
    run(hosts, "crm_standby -N iscsi2 -v off && crm_resource -D -r far -t primitive", 0);
    hosts.until(0, "! crm_mon --output-as=xml | grep 'type=.remote'");
}

/// Finishes the restart of `iscsi2`, whose daemon is down.
fn only_a_needless_stop_delays_the_end_of_the_maintenance(hosts: &Machines) {
    let _ = hosts.run_ok(1, "sed -i /name=.ready/d /run/cluster-upgrade-attributes.xml");
    let printed = run(hosts, UPGRADE, 1);
    assert!(printed.contains("Pacemaker would do this: Stop web"), "{printed}");
    assert_eq!(hosts.run_ok(0, MAINTENANCE), "ON\n");
    let _ = hosts.run_ok(1, "attrd_updater -n ready -U 1");
    hosts.until(1, "crm_attribute -l reboot -n ready -G");

    // The guard takes any output of this program for the name of an old member.
    let _ = hosts.run_ok(2, "ln -s /bin/echo /usr/local/sbin/paste");
    let printed = run(hosts, UPGRADE, 1);
    assert!(printed.contains("iscsi2: finishing") && printed.contains("older than"), "{printed}");
    assert_eq!(hosts.run_ok(0, MAINTENANCE), "unset\n");
    let _ = hosts.run_ok(2, "rm /usr/local/sbin/paste");
}

fn a_daemon_that_would_not_start_again_is_not_stopped(hosts: &Machines) {
    let conf = "/etc/corosync/corosync.conf";
    let _ = hosts.run_ok(1, &format!("cp {conf} /root && echo '}}' >>{conf}"));
    assert!(run(hosts, UPGRADE, 1).contains("its daemon would not start again"));
    let _ = hosts.run_ok(1, &format!("cp /root/corosync.conf {conf}"));
}

#[test]
#[ignore = "root"]
fn an_upgrade_with_sbd_stops_no_resource_although_it_is_interrupted() {
    let scratch = Scratch::new("cluster-restarts").expect("the temporary directory is writable");
    let mut image = with_next_packages(Image::default(), scratch.path())
        .with("/etc/default/sbd", SBD, 0o644)
        .with("/usr/local/sbin/flock", TRAP, 0o755);
    image.sbd = true;
    // Empty units are masked. These would slow down each boot.
    for unit in ["pcsd", "pcsd-ruby", "corosync-qnetd"] {
        image = image.with(&format!("/etc/systemd/system/{unit}.service"), "", 0o644);
    }
    let hosts = cluster_of(image, scratch.path(), "systemctl disable sbd_remote");
    let (status, printed) = adopt(&hosts, "");
    assert_eq!(status, 0, "{printed}");
    a_remote_node_needs_a_standby(&hosts);
    a_daemon_that_would_not_start_again_is_not_stopped(&hosts);
    run(&hosts, &format!("{PINNED} && {PROMOTABLE}"), 0);
    hosts.until(0, "crm_resource -W -r db | grep Promoted");
    let before = resources(&hosts, HOSTS);
    assert!(matches!(processes(&hosts)[..], [(1, _)]));

    // The first node stays without a daemon, and then the host of the command does.
    (0..2).for_each(|host| drop(hosts.run_ok(host, "touch /run/trap")));
    assert!(run(&hosts, UPGRADE, 1).contains("may still be in maintenance mode"));
    assert_eq!(hosts.run_ok(0, MAINTENANCE), "ON\n");
    assert!(run(&hosts, "cluster status", 1).contains("finish it: cluster upgrade"));
    assert!(run(&hosts, "cluster adopt --back", 3).contains("finish it: cluster upgrade"));
    only_a_needless_stop_delays_the_end_of_the_maintenance(&hosts);
    assert!(run(&hosts, UPGRADE, 1).contains("iscsi1: restarting"));
    // The host of the live run was a member at the first trap, and none at the second one.
    for host in 0..2 {
        let printed = hosts.run_ok(host, "cat /root/rivals");
        let refusal = "iscsi1: an upgrade or a switch of the engine is still running there";
        let counts = [refusal, "status 3\n"].map(|text| printed.matches(text).count());
        assert_eq!(counts, [2, 2], "{printed}");
    }
    assert!(run(&hosts, UPGRADE, 3).contains("start it with systemctl start corosync"));
    run(&hosts, "systemctl start corosync", 0);
    hosts.until(0, "cluster engine | grep '3 members, quorate'");
    run(&hosts, UPGRADE, 0);
    assert_upgraded(&hosts, &before, "unset");
    (0..HOSTS).for_each(|host| drop(hosts.run_ok(host, SBD_IS_CALM)));
}

#[test]
#[ignore = "root"]
fn an_upgrade_of_two_nodes_with_a_cluster_conf_stops_no_resource_of_pacemaker() {
    let scratch = Scratch::new("cluster-pair").expect("the temporary directory is writable");
    let image = with_next_packages(Image::default(), scratch.path());
    let image = with_packages(image, scratch.path());
    let image = image.with("/etc/systemd/system/web.service", SERVICE, 0o644);
    let image = image.with("/usr/sbin/fence_dummy", AGENT, 0o755);
    let mut hosts = Machines::new(&with_ssh(image, scratch.path()), 2);
    for host in 0..2 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, &format!("systemctl start ssh && {INSTALL}"));
    }
    run(&hosts, "cluster setup example iscsi1 iscsi2", 0);
    (0..2).for_each(|host| drop(hosts.run_ok(host, "systemctl start pacemaker")));
    for setting in ["stonith-enabled -v false", "dc-deadtime -v 3s", "maintenance-mode -v false"] {
        hosts.until(0, &format!("crm_attribute -t crm_config -n {setting}"));
    }
    hosts.until(0, "crm_mon -1 | grep 'Online: . iscsi1 iscsi2 '");
    run(&hosts, &format!("cibadmin --create -o resources -X '{RESOURCE}' && {PINNED}"), 0);
    hosts.until(0, &format!("{PLACE} | grep iscsi2"));
    let before = resources(&hosts, 2);

    // A daemon that has outlived its package is restarted, too.
    let advice = hosts.run_ok(0, &INSTALL.replace("/1/", "/2/"));
    assert!(advice.contains("cluster upgrade") && !advice.contains("restart corosync"), "{advice}");
    assert_eq!(hosts.run_ok(0, RESTARTED), "ssh.service");
    run(&hosts, "crm_attribute -n enable-startup-probes -v false", 0);
    let remedy = "crm_attribute -n enable-startup-probes -v true";
    assert!(run(&hosts, UPGRADE, 1).contains(remedy));
    run(&hosts, remedy, 0);
    // The terminal is closed during the first maintenance.
    let hangup = format!(
        "env --default-signal=HUP {UPGRADE} & \
         while kill -0 $! && test $({MAINTENANCE}) != ON; do sleep 1; done; \
         kill -HUP $!; wait $!"
    );
    assert_eq!(run(&hosts, &hangup, 0).matches("restarting its daemon").count(), 2);
    assert_upgraded(&hosts, &before, "false");
    an_outdated_journal_keeps_the_maintenance_of_the_administrator(&hosts);
    unfencing_and_a_start_state_stop_no_resource(&hosts);
    old_daemons_and_absent_nodes_are_not_up_to_date(&hosts);
}

fn an_outdated_journal_keeps_the_maintenance_of_the_administrator(hosts: &Machines) {
    let journal = r#"{"to":"clusterd","maintenance":"false","proxmox":null,"restarts":"iscsi2",
        "units":{"iscsi1":["pacemaker.service"],"iscsi2":["pacemaker.service"]}}"#;
    let _ = hosts.run_ok(1, &format!("echo '{journal}' >/var/lib/cluster/upgrade.json"));
    run(hosts, "crm_attribute -n maintenance-mode -v true", 0);
    let remedy = "crm_attribute -n maintenance-mode -v false";
    assert!(run(hosts, UPGRADE, 0).contains(remedy));
    assert_eq!(hosts.run_ok(0, MAINTENANCE), "true\n");
    let _ = hosts.run_ok(1, &format!("! test -e /var/lib/cluster/upgrade.json && {remedy}"));
}

/// Pacemaker stops after it has kept a package from restarting its daemon.
fn old_daemons_and_absent_nodes_are_not_up_to_date(hosts: &Machines) {
    let _ = hosts.run_ok(1, &INSTALL.replace("/1/", "/2/"));
    run(hosts, "ssh iscsi2 systemctl stop pacemaker && systemctl stop pacemaker", 0);
    run(hosts, UPGRADE, 0);
    assert_eq!(hosts.run_ok(1, "readlink /proc/$(pidof clusterd)/exe"), "/usr/sbin/clusterd\n");
    run(hosts, "ssh iscsi2 systemctl stop cman.target clusterd", 0);
    hosts.until(0, "cluster engine | grep ' 1 member'");
    assert!(run(hosts, UPGRADE, 1).contains("absent nodes were not upgraded: iscsi2"));
}

/// Restarts the host of the service once more. The first attempt fails before it stops anything.
fn unfencing_and_a_start_state_stop_no_resource(hosts: &Machines) {
    run(hosts, UNFENCING, 0);
    hosts.until(0, "crm_attribute -N iscsi2 -l reboot -n '#node-unfenced' -G");
    let before = resources(hosts, 2);
    assert_ne!(hosts.run_ok(1, "systemctl show web -P MainPID"), "0\n");
    let _ = hosts.run_ok(1, "echo PCMK_node_start_state=standby >>/etc/default/pacemaker");
    let _ = hosts.run_ok(1, &INSTALL.replace("/1/", "/2/"));

    let _ = hosts.run_ok(1, "ln -s /bin/false /usr/local/sbin/cibadmin");
    assert!(run(hosts, UPGRADE, 1).contains("nothing was stopped"));
    assert_eq!(hosts.run_ok(0, MAINTENANCE), "false\n");
    let _ = hosts.run_ok(1, "rm /usr/local/sbin/cibadmin");

    let printed = run(hosts, UPGRADE, 0);
    assert!(printed.contains("iscsi2: restarting") && !printed.contains("finishing"), "{printed}");
    let _ = hosts.run_ok(1, "journalctl -u pacemaker | grep 'to join in standby state'");
    assert_upgraded(hosts, &before, "false");
}
