//! The life of an adopted cluster that `pcs` has set up with sbd, two links and a witness with the
//! algorithm `lms`.

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::interruptions::{SBD, SBD_IS_CALM};
use super::{HOSTS, INSTALL, LIMIT, adopt, with_packages, with_ssh};

fn run(hosts: &Machines, host: usize, line: &str) {
    let ran = hosts.run_within(host, line, LIMIT);
    assert_eq!(
        ran.code,
        Some(0),
        "{line}: {ran:?}\n{}",
        hosts.run(host, "journalctl -n 60").stdout
    );
}

/// Waits until the first host has this many votes, including the two of the witness.
fn await_votes(hosts: &Machines, votes: u32) {
    hosts.until(0, &format!("corosync-quorumtool -s | grep 'Total votes: *{votes}$'"));
}

/// Waits until the resource runs on a host whose name matches this pattern.
fn await_resource(hosts: &Machines, host: &str) {
    run(hosts, 0, &format!("until crm_resource -WQr work | grep -x '{host}'; do sleep 2; done"));
}

/// Gives a host the address of link 1.
fn add_address(hosts: &Machines, host: usize) {
    run(hosts, host, &format!("ip address replace 192.168.20.{}/24 dev eth0", 11 + host));
}

fn set_up(hosts: &mut Machines) {
    for host in 0..=HOSTS {
        hosts.boot(host, &[]);
        add_address(hosts, host);
        run(hosts, host, "rm /etc/corosync/corosync.conf && echo hacluster:secret | chpasswd");
        run(hosts, host, "systemctl start ssh pcsd");
    }
    hosts.until(0, "pcs host auth iscsi1 iscsi2 iscsi3 iscsi4 -u hacluster -p secret");
    let node = |n: usize| format!("iscsi{n} addr=192.168.10.1{n} addr=192.168.20.1{n} ");
    let nodes: String = (1..=HOSTS).map(node).collect();
    run(hosts, 0, &format!("pcs cluster setup example {nodes}"));
    // sbd does not start unless its timeout is longer than sync_timeout.
    let device = "timeout=6000 sync_timeout=12000 model net host=iscsi4 algorithm=lms";
    run(hosts, 0, &format!("pcs quorum device add {device}"));
    for host in 0..HOSTS {
        run(hosts, host, "systemctl enable sbd corosync-qdevice");
        run(hosts, host, "systemctl start --no-block corosync-qdevice pacemaker");
    }
    await_votes(hosts, 5);
    hosts.until(0, "crm_attribute -n stonith-watchdog-timeout -v 30");
    hosts.until(0, "crm_mon -1 | grep 'Online: . iscsi1 iscsi2 iscsi3 '");
    run(hosts, 0, "pcs resource create work ocf:pacemaker:Dummy");
    run(hosts, 0, "pcs constraint location work prefers iscsi3");
    await_resource(hosts, "iscsi3");
}

/// Installs the packages on the running cluster.
fn install(hosts: &Machines) {
    let device = "systemctl show corosync-qdevice -P MainPID";
    for host in 0..HOSTS {
        let before = hosts.run_ok(host, device);
        run(hosts, host, INSTALL);
        assert_eq!(hosts.run_ok(host, device), before);
    }
}

/// The check before the switch reports a node without its quorum device, and its remedy works.
fn check_finds_a_stopped_device(hosts: &Machines) {
    run(hosts, 1, "systemctl stop corosync-qdevice");
    let (status, printed) = adopt(hosts, "--check");
    assert!(status == 0 && printed.contains("iscsi2: the witness"), "{printed}");
    assert!(printed.contains("systemctl start corosync-qdevice"), "{printed}");
    run(hosts, 1, "systemctl start corosync-qdevice");
    hosts.until(0, "! cluster adopt --check 2>&1 | grep 'iscsi.: the witness'");
}

#[test]
#[ignore = "root"]
fn a_cluster_with_sbd_and_a_witness_keeps_its_quorum_from_adoption_to_the_way_back() {
    let scratch = Scratch::new("cluster-story").expect("the temporary directory is writable");
    let mut image = Image::default().with("/etc/default/sbd", SBD, 0o644);
    for unit in ["pcsd", "pcsd-ruby"] {
        // Four hosts start them at the same time.
        let path = format!("/etc/systemd/system/{unit}.service.d/slow.conf");
        image = image.with(&path, "[Service]\nTimeoutStartSec=400\n", 0o644);
    }
    let mut image = with_packages(image, scratch.path());
    image.sbd = true;
    let mut hosts = Machines::new(&with_ssh(image, scratch.path()), HOSTS + 1);
    set_up(&mut hosts);
    install(&hosts);
    check_finds_a_stopped_device(&hosts);
    let (status, printed) = adopt(&hosts, "");
    assert_eq!(status, 0, "{printed}");
    await_votes(&hosts, 5);

    run(&hosts, 0, "pcs cluster authkey corosync");
    run(&hosts, 0, "pcs cluster link remove 0");
    hosts.until(0, "corosync-cfgtool -s | grep 'LINK ID' | xargs | grep -x 'LINK ID 1 [a-z]*'");

    // The network first: no daemon may announce its end, as after a power failure.
    hosts.cut(2);
    let _ = hosts.run(2, "systemctl reboot --force --force");
    await_votes(&hosts, 4);
    // Pacemaker would end on a node that returns before its fencing is complete.
    await_resource(&hosts, "iscsi[12]");
    hosts.heal(2);
    hosts.boot_again(2);
    add_address(&hosts, 2);
    // It joins only if the others use the new key and the remaining link.
    run(&hosts, 2, "systemctl start ssh");
    await_votes(&hosts, 5);
    run(&hosts, 0, "cluster check | grep -A1 'iscsi3: Pacemaker' | grep 'start pacemaker$'");
    run(&hosts, 2, "systemctl start pacemaker");
    // The boot has started its quorum device.
    hosts.until(2, "corosync-qdevice-tool -s | grep 'State:.*Connected'");
    await_resource(&hosts, "iscsi3");

    let (status, printed) = adopt(&hosts, "--back");
    assert_eq!(status, 0, "{printed}");
    await_votes(&hosts, 5);
    for host in 0..2 {
        let log = hosts.run_ok(host, "journalctl -u pacemaker");
        assert!(log.contains("Quorum acquired") && !log.contains("Quorum lost"), "{log}");
        run(&hosts, host, SBD_IS_CALM);
    }
}
