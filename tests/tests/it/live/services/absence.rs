//! `cluster stop`, `start`, `reboot` and `replace` over `ssh`, on two hosts that boot systemd.

use lab::programs;
use lab::systemd::Machines;
use testbed::scratch::Scratch;

use super::super::LISTING1;
use super::super::adopt::with_ssh;
use super::super::systemd::node;
use super::units::managed;

/// The unit of the service.
const PAGE: &str = "[Service]\nExecStart=/bin/sleep infinity\n";

const SERVICE: &str = "<rm><service name=\"www\"><systemd unit=\"page.service\"><action \
                       name=\"status\" depth=\"*\" interval=\"1\"/></systemd></service></rm>";

/// Stands in for Debian's program: there is one upgrade for each host. With `/root/fails`, the run
/// of `cluster upgrade` ends after it.
const APT: &str = "\
#!/bin/sh
case \" $* \" in
*\" update \"*) ;;
*\" -s \"*) test -e /root/upgraded || echo 'Inst clusterd' ;;
*) touch /root/upgraded; ! rm /root/fails 2>/dev/null ;;
esac
";

/// States of the service and the cluster daemon on a host.
fn states(hosts: &Machines, host: usize) -> String {
    let shown = hosts.run(host, "systemctl is-active page clusterd").stdout;
    shown.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Waits until both nodes are members, and the service runs on one of them. Returns that host.
fn owner(hosts: &Machines) -> usize {
    hosts.until(0, "clustat | grep started && test $(clustat | grep -c rgmanager) = 2");
    let runs = |host: &usize| states(hosts, *host).starts_with("active");
    let at: Vec<usize> = (0..2).filter(runs).collect();
    assert_eq!(at.len(), 1, "the service has one owner: {at:?}");
    at[0]
}

#[test]
#[ignore = "root"]
fn nodes_leave_and_return_after_their_services_have_moved() {
    let programs = programs();
    let scratch = Scratch::new("cluster-absence").expect("the temporary directory is writable");
    let image = managed(SERVICE);
    let mut image = image
        .copy(&programs.join("cluster"), "/usr/sbin/cluster")
        .with("/usr/local/sbin/apt-get", APT, 0o755)
        .with("/etc/systemd/system/page.service", PAGE, 0o644);
    image.managers = true;
    let mut hosts = Machines::new(&with_ssh(image, scratch.path()), 2);
    for host in 0..2 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, "systemctl start ssh");
    }
    let first = owner(&hosts);
    let (here, there) = (1 - first, format!("iscsi{}", first + 1));

    let planned = hosts.run_ok(here, &format!("cluster stop --dry-run {there}"));
    let stop = format!("{there}: systemctl stop --no-block rgmanager\n");
    assert!(planned.contains(&stop), "{planned}");
    let _ = hosts.run_ok(here, &format!("cluster stop {there}"));
    assert_eq!(states(&hosts, first), "inactive inactive");
    hosts.until(here, "systemctl is-active page");
    let _ = hosts.run_ok(here, &format!("cluster start {there}"));
    assert_eq!(owner(&hosts), here, "it stays where it is");

    // The host of the service reboots, and the command waits for it.
    let (here, there) = (first, format!("iscsi{}", here + 1));
    let line = format!("(cluster reboot {there}; echo $?) >/root/output 2>&1 &");
    let _ = hosts.run_ok(here, &line);
    hosts.boot_again(1 - here);
    let _ = hosts.run_ok(1 - here, "systemctl start ssh");
    hosts.until(here, "tail -n 1 /root/output | grep -x 0");
    assert_eq!(owner(&hosts), here, "the service has moved");

    upgrade(&hosts, here);

    let _ = hosts.run_ok(here, "cluster stop --all");
    assert_eq!([0, 1].map(|host| states(&hosts, host)), ["inactive inactive"; 2]);
    let _ = hosts.run_ok(here, "cluster start --all");
    let _ = owner(&hosts);
    let history = hosts.run_ok(here, "fence_tool history");
    assert!(!history.contains("iscsi"), "no node was fenced: {history}");
}

/// Upgrades both hosts. Each is a member again before the other one leaves.
fn upgrade(hosts: &Machines, here: usize) {
    let conf = "/etc/cluster/cluster.conf";
    let _ = hosts.run_ok(1 - here, &format!("cp {conf} /root/valid && echo '<typo' >>{conf}"));
    let refused = hosts.run(here, "cluster upgrade 2>&1");
    assert!(refused.code == Some(3) && refused.stdout.contains("correct the file"), "{refused:?}");
    let _ = hosts.run_ok(1 - here, &format!("! test -e /root/upgraded && cp /root/valid {conf}"));

    let output = hosts.run_ok(here, "cluster upgrade");
    let steps = output.matches("waiting until the services of iscsi").count();
    assert_eq!(steps, 2, "the services move before each upgrade: {output}");
    for host in 0..2 {
        let _ = hosts.run_ok(host, "test -e /root/upgraded && systemctl is-active rgmanager");
    }
    let _ = owner(hosts);
    let again = hosts.run_ok(here, "cluster upgrade");
    assert_eq!(again.matches(": up to date\n").count(), 2, "{again}");

    // The next run finds no new package there, and a manager that the first one has stopped.
    for host in 0..2 {
        let _ = hosts.run_ok(host, "rm /root/upgraded && touch /root/fails");
        assert_eq!(hosts.run(here, "cluster upgrade").code, Some(1));
        let _ = hosts.run_ok(host, "! systemctl is-active rgmanager");
        let _ = hosts.run_ok(here, "cluster upgrade");
        let _ = hosts.run_ok(host, "systemctl is-active rgmanager");
        let _ = owner(hosts);
    }
}

/// Changes to a new key in the two steps of the manual, on the only running node.
const NEW_KEY: &str = r#"set -e
c=/etc/cluster/cluster.conf
version() { sed -i -e "s/config_version=\"[0-9]*\"/config_version=\"$1\"/" -e "$2" $c; }
cman_keygen /etc/cluster/key2
version 6 's/ keyfile=/ next_keyfile="\/etc\/cluster\/key2"&/'
cman_tool version -r
version 7 's/ next_keyfile="[^"]*" keyfile="[^"]*"/ keyfile="\/etc\/cluster\/key2"/'
cman_tool version -r"#;

#[test]
#[ignore = "root"]
fn one_command_repairs_a_node_that_was_off_while_the_key_changed() {
    let programs = programs();
    let scratch = Scratch::new("cluster-absence").expect("the temporary directory is writable");
    let conf = LISTING1.replace("<cman ", "<cman keyfile=\"/etc/cluster/key\" ");
    let image = node(Some(&conf));
    let image = image.with("/etc/cluster/key", [7; 128], 0o400);
    let mut image = image.copy(&programs.join("cman_keygen"), "/usr/sbin/cman_keygen");
    image.managers = true;
    let mut hosts = Machines::new(&with_ssh(image, scratch.path()), 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    hosts.until(0, "systemctl start ssh && cman_tool status | grep '^Nodes: 2'");
    hosts.power_off(1);
    let _ = hosts.run_ok(0, NEW_KEY);
    hosts.boot(1, &[]);
    hosts.until(1, "systemctl start ssh && systemctl is-active clusterd");

    let found = hosts.run(0, "cluster check").stdout;
    let begin = "PROBLEM iscsi2: its key differs from that of iscsi1: it missed a key change";
    assert!(found.starts_with(begin) && found.contains(", 1 problems,"), "{found}");
    let remedy = found.lines().nth(1).expect("it has a remedy").trim();
    let _ = hosts.run_ok(0, remedy.strip_prefix("on iscsi1: ").unwrap_or(remedy));
    hosts.until(1, "systemctl is-active cman.target && cman_tool status | grep '^Nodes: 2'");
    // The key has changed in version 7. The next one adds the ssh keys to the access list.
    let confs = [0, 1].map(|host| hosts.run_ok(host, "cat /etc/cluster/cluster.conf"));
    assert!(confs[1].contains("config_version=\"8\"") && confs[0] == confs[1], "{confs:#?}");
    let _ = hosts.run_ok(0, "cluster check | grep ' 0 problems'");
}
