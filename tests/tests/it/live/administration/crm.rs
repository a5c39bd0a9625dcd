//! `crm cluster init`, and a second node that is added with `crm corosync`.

use testbed::scratch::Scratch;

use super::{await_members, hosts, run};

/// Debian's `crm` creates an SSH key for the user `hacluster`, whose home directory belongs to
/// root.
const PREPARE: &str =
    "install -d -o hacluster -g haclient -m 700 /var/lib/pacemaker/.ssh && systemctl start ssh";

/// The steps of `crm cluster join` that use the engine. On Debian 12, that command fails before
/// them with either engine: it copies `/etc/csync2/csync2.cfg`, and `crm cluster init` has written
/// `/etc/csync2.cfg`.
const JOIN: &str = "\
    set -e
    crm corosync add-node 192.168.10.12
    scp /etc/corosync/corosync.conf /etc/corosync/authkey iscsi2:/etc/corosync/
    crm corosync reload
    ssh iscsi2 systemctl enable --now pacemaker";

#[test]
#[ignore = "root"]
fn crm_initializes_and_extends_a_cluster() {
    let scratch = Scratch::new("cluster-crm").expect("the temporary directory is writable");
    let hosts = hosts(scratch.path(), 2);
    (0..2).for_each(|host| drop(hosts.run_ok(host, PREPARE)));
    let _ = run(&hosts, 0, "crm cluster init -y --name example -i eth0");
    await_members(&hosts, &["iscsi1"], "Quorate");
    let _ = run(&hosts, 0, JOIN);
    await_members(&hosts, &["iscsi1", "iscsi2"], "2Node Quorate WaitForAll");
    hosts.until(0, "crm status | grep 'Online: \\[ iscsi1 iscsi2 \\]'");
}
