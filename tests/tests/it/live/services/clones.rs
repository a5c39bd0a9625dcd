//! Clones and promotable clones, with the commands of the manual, on three hosts that boot systemd.
//!
//! The hosts have no fence devices, so the test decides when a lost node is proven to be off.

use lab::programs;
use lab::systemd::Machines;
use testbed::scratch::Scratch;

use super::super::adopt::with_ssh;
use super::super::systemd::node;
use super::units::{PAGE, with_managers};

/// Takes a moment to start, so that a command which does not wait for it returns too early.
const SLOW: &str = "[Service]\nExecStartPre=/bin/sleep 2\nExecStart=/bin/sleep infinity\n";

/// Prints the role of Debian's agent `Stateful` on a host, and the state of the primary's unit.
const ROLE: &str = "cat /run/role* 2>/dev/null || echo none; systemctl is-active writer || :";

struct Site {
    hosts: Machines,
}

impl Site {
    fn ok(&self, line: &str) -> String {
        self.hosts.run_ok(0, &format!("{line} 2>&1"))
    }

    /// Runs a command, whose output must end with this line.
    fn prints(&self, line: &str, last: &str) {
        let output = self.ok(line);
        assert_eq!(output.lines().last(), Some(last), "{line}: {output}");
    }

    /// Adds or removes a node. The final check of the command reports the missing fence devices.
    fn change_nodes(&self, line: &str) {
        let ran = self.hosts.run(0, line);
        assert!(ran.stdout.contains(" nodes checked"), "{line}: {ran:?}");
    }

    fn refused(&self, line: &str, why: &str) {
        let ran = self.hosts.run(0, &format!("{line} 2>&1"));
        assert!(ran.code != Some(0) && ran.stdout.contains(why), "{line}: {ran:?}");
    }

    /// The hosts on which a unit is active.
    fn active(&self, unit: &str) -> Vec<usize> {
        let line = format!("systemctl is-active {unit}");
        (0..3).filter(|host| self.hosts.run(*host, &line).code == Some(0)).collect()
    }

    /// The roles on the first hosts: `P` is promoted and runs the unit, `s` is a secondary, and
    /// `-` is stopped.
    fn roles(&self, hosts: usize) -> String {
        let role = |host| match self.hosts.run_ok(host, ROLE).trim() {
            "master\nactive" => 'P',
            "slave\ninactive" => 's',
            "none\ninactive" => '-',
            _ => '?',
        };
        (0..hosts).map(role).collect()
    }

    /// Waits until this many services with this prefix are started.
    fn until_started(&self, prefix: &str, count: usize) {
        self.hosts.until(0, &format!("test $(clustat | grep -c ' {prefix}.* started') = {count}"));
    }

    /// Requires that `cluster status` reports no problem of an instance.
    fn no_alarm(&self) {
        let status = self.hosts.run(0, "cluster status; clustat 2>&1 >/dev/null").stdout;
        let is_alarm = |line: &str| {
            let marks = ["PROBLEM", "WARNING", "clustat:"];
            line.contains("clone:") && marks.iter().any(|mark| line.starts_with(mark))
        };
        assert!(status.contains("clone:") && !status.lines().any(is_alarm), "{status}");
    }

    fn boot(&mut self, host: usize) {
        self.hosts.boot(host, &[]);
        let _ = self.hosts.run_ok(host, "systemctl start ssh");
    }
}

#[test]
#[ignore = "root"]
fn clones_run_on_all_nodes_and_one_instance_is_promoted() {
    let programs = programs();
    let scratch = Scratch::new("clones").expect("the temporary directory is writable");
    let mut image = with_managers(node(None));
    for program in ["cman_keygen", "corosync-objctl", "rg_test"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    image = image.with("/etc/systemd/system/page.service", PAGE, 0o644);
    image = image.with("/etc/systemd/system/slow.service", SLOW, 0o644);
    image = image.with("/etc/systemd/system/writer.service", PAGE, 0o644);
    image.managers = true;
    let hosts = Machines::new(&with_ssh(image, scratch.path()), 3);
    let mut site = Site { hosts };
    (0..3).for_each(|host| site.boot(host));
    site.ok("cluster setup san iscsi1 iscsi2");
    site.hosts.until(0, "test $(clustat | grep -c rgmanager) = 2");

    plain_clone(&site);
    service_with_a_clone(&site);
    promotable_clone(&site);
    failures_of_the_primary(&mut site);
    whole_cluster(&site);
    removal(&site);
}

fn plain_clone(site: &Site) {
    let add = "cluster service add web --systemd page --clone";
    site.refused(&format!("{add} --ip 192.168.10.100/24"), "only one node may use this ip");
    site.prints(add, "clone:web runs on iscsi1 and iscsi2");
    assert_eq!(site.active("page"), [0, 1]);
    site.prints("cluster service list", "web: systemd:page (clone)");
    site.change_nodes("cluster add iscsi3");
    site.until_started("clone:web", 3);
    assert_eq!(site.active("page"), [0, 1, 2]);

    let _ = site.hosts.run_ok(1, "systemctl kill -s KILL page");
    site.hosts.until(0, "clustat --json | grep '\"restarts\":1'");
    site.hosts.until(1, "systemctl is-active page");
    site.refused("clusvcadm -r web", "none of them moves");
    site.ok("clusvcadm -d web");
    assert_eq!(site.active("page"), [0; 0]);
    site.ok("cluster standby iscsi3");
    site.ok("clusvcadm -e web && clusvcadm -R web && clustat -s web");
    assert_eq!(site.active("page"), [0, 1]);
    site.no_alarm();
    site.ok("cluster unstandby iscsi3");
    site.until_started("clone:web", 3);
}

fn service_with_a_clone(site: &Site) {
    let only = "cluster service change web --only";
    site.prints(&format!("{only} iscsi3"), "clone:web runs on iscsi3");
    assert_eq!(site.active("page"), [2]);
    site.prints("cluster service add app --systemd slow --with web", "service:app runs on iscsi3");
    site.refused("cluster standby iscsi3", "it needs clone:web, which does not run there");
    site.prints(&format!("{only} iscsi2,iscsi3"), "clone:web runs on iscsi2 and iscsi3");
    site.ok("clusvcadm -d clone:web@iscsi3");
    site.hosts.until(1, "systemctl is-active slow");
    assert_eq!((site.active("page"), site.active("slow")), (vec![1], vec![1]));

    // The recommended command starts a service whose clone is disabled.
    site.ok("clusvcadm -d web");
    let todo = "cluster status | grep -A2 'service:app is not running' | sed -n 's/.*To do: //p'";
    site.hosts.until(0, &format!("{todo} | grep -x 'cluster service enable clone:web'"));
    site.ok(site.ok(todo).trim());
    site.until_started("service:app", 1);
    site.prints(&format!("{only} ''"), "clone:web runs on iscsi1, iscsi2 and iscsi3");
}

fn promotable_clone(site: &Site) {
    let add = "cluster service add db --promotable --resource ocf:type=heartbeat:";
    site.refused(&format!("{add}Dummy"), "lacks the actions promote and demote");
    site.refused(&format!("{add}pgsql"), "finds its primary through Pacemaker");
    site.refused(&format!("{add}pgsqlms"), "finds its primary through Pacemaker");
    let options = "state=/run/role --systemd writer --prefer iscsi3,iscsi2";
    let runs = "clone:db runs on iscsi1, iscsi2 and iscsi3; its primary service:db runs on iscsi3";
    site.prints(&format!("{add}Stateful,{options}"), runs);
    assert_eq!(site.roles(3), "ssP");
    site.ok("clusvcadm -r db -m iscsi2");
    assert_eq!(site.roles(3), "sPs");
    site.ok("cluster standby iscsi2");
    site.until_started("service:db", 1);
    assert_eq!(site.roles(3), "s-P");
    site.no_alarm();
    site.ok("cluster unstandby iscsi2");
    site.until_started("clone:db", 3);

    // A changed parameter restarts the instances, and the primary stays on its node.
    site.ok("cluster service change db --resource ocf:state=/run/role2");
    (0..3).for_each(|host| site.hosts.until(host, "test -e /run/role2"));
    site.hosts.until(2, "grep master /run/role2 && systemctl is-active writer");
    assert_eq!(site.roles(3), "ssP");
}

fn failures_of_the_primary(site: &mut Site) {
    // The node of the primary is lost. Without quorum, it demotes its instance and stops it.
    site.hosts.cut(2);
    site.hosts.until(0, "clustat 2>&1 | grep '^clustat: service:db.*fence_tool confirm iscsi3'");
    site.hosts.until(2, "! test -e /run/role2 && ! systemctl is-active page");
    assert_eq!(site.roles(3), "ss-", "no instance is promoted without a proof");
    site.hosts.power_off(2);
    site.hosts.heal(2);
    site.no_alarm();
    site.hosts.until(0, "fence_tool confirm iscsi3");
    site.until_started("service:db", 1);
    assert_eq!(site.roles(2), "sP");
    site.no_alarm();
    site.boot(2);
    site.until_started("clone:db", 3);
    assert_eq!(site.roles(3), "sPs");

    // The process of the primary dies.
    let _ = site.hosts.run_ok(1, "rm /run/role2");
    site.hosts.until(2, "grep master /run/role2");
    site.hosts.until(1, "grep slave /run/role2");
    site.until_started("service:db", 1);
    site.until_started("clone:db", 3);
    assert_eq!(site.roles(3), "ssP");
}

fn whole_cluster(site: &Site) {
    site.ok("cluster stop --all");
    assert_eq!(site.roles(3), "---");
    site.ok("cluster start --all");
    assert_eq!(site.active("slow").len(), 1, "the command waits for the services");
    assert_eq!((site.roles(3), site.active("page")), ("ssP".to_owned(), vec![0, 1, 2]));
    site.ok("cluster stop iscsi3");
    site.until_started("service:db", 1);
    assert_eq!(site.roles(3), "sP-");
    site.no_alarm();
    // A new clone does not wait for the absent node.
    let add = "cluster service add new --promotable --resource ocf:type=heartbeat:Stateful";
    let added = site.ok(&format!("{add},name=new,state=/run/new"));
    assert!(added.contains("its primary service:new runs on"), "{added}");
    site.ok("cluster service remove new");
    site.ok("cluster start iscsi3");
    site.until_started("", 8);
}

fn removal(site: &Site) {
    site.ok("cluster service change db --prefer ''");
    site.change_nodes("cluster remove iscsi3");
    site.hosts.until(0, "! clustat | grep iscsi3");
    assert_eq!((site.roles(3), site.active("page")), ("sP-".to_owned(), vec![0, 1]));
    site.prints("cluster service remove db", "clone:db is stopped and removed");
    let refused = site.hosts.run(0, "cluster service remove web 2>&1").stdout;
    let (_, remedy) = refused.split_once("remove that first: ").expect("app needs the clone");
    site.ok(remedy.lines().next().unwrap_or_default());
    site.prints("cluster service remove web", "clone:web is stopped and removed");
    assert_eq!((site.roles(3), site.active("page")), ("---".to_owned(), vec![]));
    site.hosts.until(0, "! clustat | grep clone:");

    let output = site.ok("cluster service add web --systemd page --clone autostart=0");
    let command = output.trim().strip_suffix(" starts it").and_then(|it| it.rsplit_once("; "));
    site.hosts.until(0, "test $(clustat | grep -c 'clone:web.* disabled') = 2");
    site.ok(command.expect("it names the command").1);
    site.ok("cluster service change app depend=clone:web && clusvcadm -d web");
    site.hosts.until(0, "clustat -l -s app | grep 'Waits For.*clone:web'");
    site.ok("clusvcadm -e clone:web@iscsi1");
    site.until_started("", 2);
}
