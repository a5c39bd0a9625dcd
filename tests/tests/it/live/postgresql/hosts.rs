//! `cluster reboot`, `upgrade` and `replace` for nodes with a copy, while clients write.

use std::time::Instant;

use lab::Hardware;

use super::site::{Layout, Site};
use super::{CUT_PORT, LOG};
use crate::live::figure;

/// The first boot of a new machine: it has the packages, its own host key, and no cluster.
const INSTALL: &str = "rm -r /etc/cluster/* /etc/ssh/ssh_host_* /etc/postgresql/15/main && \
                       ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key";

/// The server that Debian's package creates.
const CREATE_SERVER: &str = "pg_createcluster 15 main -- -N";

/// Stands in for Debian's program. Like the package, it restarts the daemon.
const APT: &str = r#"#!/bin/sh
case " $* " in
*" update "*) ;;
*" -s "*) test -e /root/upgraded || echo 'Inst clusterd' ;;
*) touch /root/upgraded && systemctl restart clusterd ;;
esac
"#;

/// Debian's package, with the same scripts and steps as in an upgrade.
const REINSTALL_SERVER: &str = "DEBIAN_FRONTEND=noninteractive dpkg -i /root/postgresql/*.deb";

/// Replaces the program of a running server, as `dpkg` does if the cluster has restarted it first.
const REPLACE_SERVER: &str =
    "cd /usr/lib/postgresql/15/bin && cp -p postgres new && mv new postgres";

/// Runs `cluster reboot` for a host on the other one.
fn reboot(site: &mut Site, host: usize) {
    let (desk, line) = (1 - host, format!("cluster reboot iscsi{}", host + 1));
    site.ok(desk, &format!("({line}; echo exit $?) >/run/reboot 2>&1 &"));
    let has_ended = site.hosts.ends_within(host, 2 * lab::TIMEOUT);
    assert!(has_ended, "{}{}", site.story(), site.ok(desk, "cat /run/reboot"));
    site.power_on(host);
    site.until(desk, "grep ^exit /run/reboot");
    site.expect(desk, "cat /run/reboot", 0, "is a member again\nexit 0");
}

/// Puts a new machine in the place of a host that is off, as `docs/recovery.md` describes it.
/// Returns the command that lets it join.
fn install(site: &mut Site, host: usize, has_server: bool) -> String {
    let (desk, name) = (1 - host, format!("iscsi{}", host + 1));
    site.until(desk, &format!("cluster fence confirm {name}"));
    let server = if has_server { CREATE_SERVER } else { "true" };
    site.install_machine(host, &format!("{INSTALL} && {server}"));
    site.until(desk, &format!("ssh-keygen -R {name}; ssh {name} true"));
    format!("cluster replace {name}")
}

#[test]
#[ignore = "root"]
fn each_node_reboots_as_soon_as_the_previous_one_is_back() {
    let mut site = Site::new(Layout::Pair);
    let clients = site.clients();
    for (host, role) in [(1, "standby"), (0, "primary"), (1, "primary")] {
        let began = Instant::now();
        reboot(&mut site, host);
        // The next reboot could follow at once.
        let shown = site.expect(1 - host, "cluster service show db", 0, ", can take over");
        assert!(shown.contains(&format!("started on iscsi{}", 2 - host)), "{shown}");
        assert!(clients.commit(20), "{}", site.story());
        figure(&format!("reboot of the {role}"), &[clients.longest_gap(began)]);
    }
    site.verify(clients);
    site.expect(0, &format!("grep -c copying {LOG}"), 1, "0");
    assert_eq!(site.ok(1, &format!("grep -c copying {LOG}")), "1\n", "only the first copy");
}

#[test]
#[ignore = "root"]
fn upgrades_of_the_cluster_and_of_the_server_leave_a_database_that_can_fail_over() {
    let site = Site::new(Layout::Pair);
    let clients = site.clients();
    for host in site.nodes() {
        site.hosts.write(host, "/usr/local/sbin/apt-get", APT);
        site.ok(host, "chmod +x /usr/local/sbin/apt-get");
    }
    site.expect(0, "cluster upgrade", 0, "are the newest ones");
    let shown = site.expect(0, "cluster service show db", 0, ", can take over");
    assert!(shown.contains("started on iscsi2") && clients.commit(20), "{shown}");

    let is_new = "test /proc/$(head -1 /var/lib/postgresql/15/main/postmaster.pid)/exe \
                  -ef /usr/lib/postgresql/15/bin/postgres";
    // A crash or a failover would empty this table.
    site.sql(1, "CREATE UNLOGGED TABLE cache AS SELECT 7 AS n");
    for upgrade in [REINSTALL_SERVER, REPLACE_SERVER] {
        let began = Instant::now();
        for host in site.nodes() {
            site.ok(host, upgrade);
            site.until(host, is_new);
            assert_eq!(site.settle(), 1);
        }
        site.until(0, "cluster service show db | grep 'primary, serving$'");
        assert!(site.sql(1, "TABLE cache") == "7" && clients.commit(20));
        figure(upgrade, &[clients.longest_gap(began)]);
    }
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn a_new_machine_gets_the_copy_of_a_lost_primary_or_standby() {
    let mut site = Site::new(Layout::Pair);
    let clients = site.clients();
    // The first machine replaces the primary, and the second one replaces that machine.
    for has_server in [true, false] {
        assert!(clients.commit(20), "{}", site.story());
        site.power_off(0);
        site.shows(1, "started on iscsi2");
        assert!(clients.commit(20), "{}", site.story());
        let (line, began) = (install(&mut site, 0, has_server), Instant::now());
        site.expect(1, &line, 0, "iscsi1 is replaced");
        assert!(site.settle() == 1 && clients.commit(20));
        figure("replace", &[clients.longest_gap(began)]);
        assert_eq!(site.sql(1, "SELECT count(*) FROM pg_replication_slots"), "1");
    }
    site.power_off(1);
    site.shows(0, "started on iscsi1");
    assert!(clients.commit(20), "{}", site.story());
    site.power_on(1);
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn the_replacement_of_a_primary_that_was_alone_needs_a_consent() {
    let mut site = Site::new(Layout::Pair);
    site.sql(0, "INSERT INTO numbers VALUES (-1)");
    site.ok(0, CUT_PORT);
    site.sql(0, "INSERT INTO numbers VALUES (-2)");
    site.power_off(0);
    site.until(1, "cluster status | grep 'iscsi2 may lack commits'");
    let line = install(&mut site, 0, true);
    // Its final check reports the service that waits.
    site.expect(1, &line, 1, "waits for the copy that iscsi1 had");
    site.await_managers();
    site.shows(1, "copy on +iscsi1");
    site.expect(1, "cluster status", 1, "cluster accept-loss");
    site.expect(1, "cluster accept-loss", 3, "the copy on iscsi2");
    site.expect(1, "cluster accept-loss --force", 0, "the loss is accepted");
    let clients = site.clients();
    assert!(site.settle() == 1 && clients.commit(20));
    assert_eq!(site.sql(1, "SELECT n FROM numbers WHERE n = -1"), "-1");
    site.verify(clients);
}
