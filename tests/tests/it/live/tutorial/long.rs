//! Runs the section about PostgreSQL of `docs/pacemaker.md` from its text, with a client that
//! counts its acknowledged writes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{SOURCE, play, prepared};

/// The host that is no node of this cluster.
const CLIENT: usize = 2;

const PSQL: &str = "PGPASSWORD=secret PGCONNECT_TIMEOUT=3 timeout 20 psql -XAtq -h 192.168.10.101 \
                    -U app app -c";

/// Waits until the server has acknowledged 20 more writes.
fn expect_writes(hosts: &Machines) {
    let line = "n=$(wc -l </root/acknowledged); \
                until test $(wc -l </root/acknowledged) -gt $((n + 20)); do sleep 0.2; done";
    let ran = hosts.run(CLIENT, line);
    let state = || hosts.run(0, "crm_mon -1Af; journalctl --no-pager -n 80").stdout;
    assert_eq!(ran.code, Some(0), "the database accepts no writes\n{}", state());
}

/// Waits until the server on this host is the primary, with this many standbys.
fn expect_primary(hosts: &Machines, host: usize, standbys: usize) {
    let query = "select count(*) from pg_stat_replication where state = 'streaming'";
    let count = format!("runuser -u postgres -- psql -XAtc \"{query}\" 2>/dev/null");
    let line = format!("until test \"$({count})\" = {standbys}; do sleep 0.5; done");
    let ran = hosts.run(host, &line);
    assert_eq!(ran.code, Some(0), "{}", hosts.run(0, "crm_mon -1Af; journalctl -n 80").stdout);
}

#[test]
#[ignore = "root"]
fn postgresql_with_paf_loses_no_acknowledged_write() {
    let read = |name| fs::read_to_string(Path::new(SOURCE).join(name)).expect("it is checked in");
    let (tutorial, page) = (read("docs/first-cluster.md"), read("docs/pacemaker.md"));
    let section = page.split("\n## ").find(|it| it.starts_with("PostgreSQL")).expect("it exists");
    let [setup, switchover, failover] = section.split("\n### ").collect::<Vec<_>>()[..] else {
        panic!("the section has three parts");
    };
    let scratch = Scratch::new("cluster-postgresql").expect("the temporary directory is writable");
    let mut image = Image::default();
    image.postgresql = true;
    let mut hosts = prepared(image, &tutorial, scratch.path());
    let _ = hosts.run_ok(3, "install -D -m 600 /shared/key /root/.ssh/authorized_keys");
    let _ = hosts.run_ok(0, "answer-yes ssh node3 true");
    // The image has the package already, with disabled units. Its installation starts them.
    for host in [0, 1, 3] {
        let _ = hosts.run_ok(host, "systemctl enable --now corosync pacemaker");
    }
    play(&mut hosts, setup);
    expect_primary(&hosts, 0, 2);

    let _ = hosts.run_ok(CLIENT, &format!("{PSQL} 'create table t (n int)'"));
    let client = format!(
        "n=0; while :; do n=$((n + 1)); {PSQL} \"insert into t values ($n)\" && echo $n; \
         sleep 0.05; done >>/root/acknowledged"
    );
    hosts.write(CLIENT, "/root/client", &client);
    let _ = hosts.run_ok(CLIENT, ": >/root/acknowledged && systemd-run -u client sh /root/client");
    expect_writes(&hosts);

    play(&mut hosts, switchover);
    expect_primary(&hosts, 1, 2);
    expect_writes(&hosts);

    hosts.cut(1);
    hosts.until(0, "stonith_admin --history node2 | grep -i 'turned off\\|success'");
    hosts.heal(1);
    hosts.boot_again(1);
    expect_writes(&hosts);
    play(&mut hosts, failover);
    let is_primary = |host: &usize| hosts.run_ok(*host, "ip address").contains("192.168.10.101/");
    expect_primary(&hosts, [0, 3].into_iter().find(is_primary).expect("one has the address"), 2);
    expect_writes(&hosts);

    let acknowledged = hosts.run_ok(CLIENT, "systemctl stop client && cat /root/acknowledged");
    let stored = hosts.run_ok(CLIENT, &format!("{PSQL} 'select n from t'"));
    let stored: BTreeSet<&str> = stored.lines().collect();
    let lost: Vec<&str> = acknowledged.lines().filter(|it| !stored.contains(it)).collect();
    println!("{} writes were acknowledged", acknowledged.lines().count());
    assert_eq!(lost, [""; 0], "acknowledged writes are lost");
}
