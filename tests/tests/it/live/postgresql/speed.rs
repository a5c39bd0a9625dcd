//! The longest time without a commit after each fault, and `pgbench`, by turns with Debian's
//! Patroni and etcd on the same hosts. The tests assert the commits, and only print the figures.

use std::time::Instant;

use super::clients::Clients;
use super::site::{ADD, CLIENT, Layout, Site, image};
use super::{CUT_PORT, HEAL_PORT, SIGNAL_SERVER};
use crate::live::{figure, figure_of};

const PATRONI_PORT: u16 = 5433;

/// Single turns of `pgbench` differ by a tenth.
const TURNS: u32 = 20;

const PATRONI: &str = "scope: peer
name: NAME
restapi: {listen: '0.0.0.0:8008', connect_address: 'NAME:8008'}
etcd3: {hosts: 'iscsi1:2379,iscsi2:2379,iscsi3:2379'}
bootstrap:
  dcs: {postgresql: {use_pg_rewind: true}}
  pg_hba: ['local all all trust', 'host all all all trust', 'host replication all all trust']
postgresql:
  listen: '0.0.0.0:5433'
  connect_address: 'NAME:5433'
  data_dir: /var/lib/postgresql/peer
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /var/lib/postgresql/peer.pgpass
  authentication: {replication: {username: peer}, superuser: {username: postgres}}
";

const ETCD: &str = "ETCD_NAME=NAME
ETCD_DATA_DIR=/var/lib/etcd/peer
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://NAME:2380
ETCD_ADVERTISE_CLIENT_URLS=http://NAME:2379
ETCD_INITIAL_CLUSTER=iscsi1=http://iscsi1:2380,iscsi2=http://iscsi2:2380,iscsi3=http://iscsi3:2380
";

const PATRONICTL: &str = "patronictl -c /etc/patroni/config.yml";
const PEER_PSQL: &str = "psql -XAtq -h 127.0.0.1 -p 5433 -U postgres";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Rival {
    Cluster,
    Patroni,
    SynchronousPatroni,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    ProcessKilled,
    Move,
    StandbyLost,
    CableCut,
    PowerLoss,
}

fn start_patroni(site: &Site) {
    for host in 0..3 {
        let name = format!("iscsi{}", host + 1);
        site.hosts.write(
            host,
            "/etc/default/etcd",
            &ETCD.replace("=NAME", &format!("={name}")).replace("//NAME", &format!("//{name}")),
        );
        site.hosts.write(
            host,
            "/etc/patroni/config.yml",
            &site.line(PATRONI).replace("NAME", &name),
        );
        site.ok(host, "systemctl restart --no-block etcd");
    }
    site.nodes().for_each(|host| drop(site.ok(host, "systemctl enable --now patroni")));
    site.ok(2, "rm /etc/patroni/config.yml");
    let primary = Rival::Patroni.settle(site);
    site.ok(
        primary,
        &format!(
            "{PEER_PSQL} -c 'CREATE ROLE app LOGIN SUPERUSER; CREATE TABLE numbers (n bigint)'"
        ),
    );
}

impl Rival {
    /// Waits until it could fail over, and returns the host of the primary.
    fn settle(self, site: &Site) -> usize {
        if self == Self::Cluster {
            return site.settle();
        }
        let (role, state) =
            if self == Self::Patroni { ("Replica", "async") } else { ("Sync Standby", "sync") };
        let query = "SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'";
        let psql = PEER_PSQL.replace("127.0.0.1", "iscsi$(cat /run/leader)");
        // A host that was cut off may still list the old leader, so each attempt asks again.
        site.until(
            0,
            &format!(
                "{PATRONICTL} list >/run/list && grep '{role}.*running' /run/list && \
                 sed -n 's/^| iscsi\\(.\\).*Leader.*/\\1/p' /run/list >/run/leader && \
                 {psql} -c \"{query}\" | grep -x {state}"
            ),
        );
        site.ok(0, "cat /run/leader").trim().parse::<usize>().expect("there is one") - 1
    }

    fn clients(self, site: &Site) -> Clients {
        if self == Self::Cluster {
            return site.clients();
        }
        let addresses =
            Vec::from_iter(site.nodes().map(|it| testbed::lan::address(it).to_string()));
        Clients::start(&site.hosts.network(CLIENT), &addresses, PATRONI_PORT)
    }

    fn measure(self, site: &mut Site, clients: &Clients, fault: Fault) {
        let (primary, is_own) = (self.settle(site), self == Self::Cluster);
        let standby = 1 - primary;
        assert!(clients.commit(100));
        let began = Instant::now();
        match fault {
            Fault::ProcessKilled if is_own => {
                drop(site.ok(primary, &format!("{SIGNAL_SERVER} KILL --kill-who=main")));
            }
            Fault::ProcessKilled => drop(
                site.ok(primary, "kill -KILL $(head -1 /var/lib/postgresql/peer/postmaster.pid)"),
            ),
            Fault::Move if is_own => drop(site.ok(primary, "cluster service move db")),
            Fault::Move => {
                let (from, to) = (primary + 1, standby + 1);
                site.ok(
                    0,
                    &format!(
                        "{PATRONICTL} switchover --force --master iscsi{from} --candidate iscsi{to}"
                    ),
                );
            }
            Fault::StandbyLost => site.power_off(standby),
            Fault::CableCut => site.hosts.cut(primary),
            Fault::PowerLoss => site.power_off(primary),
        }
        assert!(clients.commit(200), "{}", site.story());
        figure(&format!("{self:?}, {fault:?}"), &[clients.longest_gap(began)]);
        if !is_own && fault == Fault::PowerLoss {
            // This is the last fault, and Patroni does not always recover from it.
            return;
        }
        site.hosts.heal(primary);
        let began = Instant::now();
        if let Some(host) = site.nodes().find(|it| !site.is_on[*it]) {
            site.power_on(host);
        }
        self.settle(site);
        figure(&format!("{self:?}, {fault:?}, until it can fail over again"), &[began.elapsed()]);
    }

    fn measure_all(self, site: &mut Site) -> Clients {
        let clients = self.clients(site);
        for fault in [
            Fault::ProcessKilled,
            Fault::Move,
            Fault::StandbyLost,
            Fault::CableCut,
            Fault::PowerLoss,
        ] {
            self.measure(site, &clients, fault);
        }
        clients
    }
}

fn with_patroni() -> Site {
    let mut image = image(Layout::Pair, 4000);
    image.patroni = true;
    let site = Site::plain(Layout::Pair, &image, 2048);
    start_patroni(&site);
    site
}

#[test]
#[ignore = "root"]
fn outages() {
    let mut site = Site::plain(Layout::Pair, &image(Layout::Pair, 4000), 1024);
    site.ok(0, ADD);
    let clients = Rival::Cluster.measure_all(&mut site);
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn outages_of_patroni() {
    assert!(Rival::Patroni.measure_all(&mut with_patroni()).stop().acknowledged() > 0);
}

/// The control of the oracle: the standby misses some commits, and then takes over.
#[test]
#[ignore = "root"]
fn losses_of_patroni() {
    let site = with_patroni();
    let (clients, primary) = (Rival::Patroni.clients(&site), Rival::Patroni.settle(&site));
    assert!(clients.commit(50));
    site.ok(primary, &CUT_PORT.replace("5432", "5433"));
    assert!(clients.commit(50));
    site.hosts.cut(primary);
    site.ok(primary, HEAL_PORT);
    assert!(clients.commit(50));
    let (history, rows) =
        (clients.stop(), site.ok(1 - primary, &format!("{PEER_PSQL} -c 'TABLE numbers'")));
    let lost =
        history.errors(&rows.lines().map(|it| it.parse().expect("a number")).collect()).len();
    figure_of("Patroni, lost commits", &lost.to_string());
    assert!(lost >= 50);
}

#[test]
#[ignore = "root"]
fn outages_of_synchronous_patroni() {
    let mut site = with_patroni();
    site.ok(0, &format!("{PATRONICTL} edit-config --force -s synchronous_mode=true"));
    assert!(Rival::SynchronousPatroni.measure_all(&mut site).stop().acknowledged() > 0);
}

fn pgbench(site: &Site, port: u16, options: &str) -> String {
    site.ok(0, &format!("runuser -u postgres -- pgbench -p {port} {options}"))
}

/// Our pair and that on port 5433 take turns, in alternating order.
fn compare_throughput(site: &Site) {
    let rate = |port| {
        // The processor time of the keepers must not slow the other pair down.
        let signal = if port == 5432 { "CONT" } else { "STOP" };
        let keepers = format!(
            "systemctl service-watchdogs no; \
             systemctl kill -s {signal} --kill-who=main cluster-postgresql@15-main"
        );
        site.nodes().for_each(|host| drop(site.ok(host, &keepers)));
        let rate = pgbench(site, port, "-c 8 -T 5 2>&1 | sed -n 's/^tps = \\([0-9.]*\\).*/\\1/p'");
        rate.trim().parse::<f64>().expect("pgbench prints it")
    };
    [5432, 5433].into_iter().for_each(|port| drop(pgbench(site, port, "-iqs 8")));
    let turn = |number: u32| {
        if number.is_multiple_of(2) {
            rate(5432) / rate(5433)
        } else {
            rate(5433).recip() * rate(5432)
        }
    };
    let mut ratios = Vec::from_iter((0..TURNS).map(turn));
    ratios.sort_by(f64::total_cmp);
    let mean = ratios.iter().product::<f64>().powf(f64::from(TURNS).recip());
    figure_of("pgbench, ours to that by hand", &format!("{mean:.3}, of {ratios:.2?}"));
}

/// The other pair has Debian's settings, TLS and a slot too.
#[test]
#[ignore = "root"]
fn throughput_and_the_repair_of_a_gigabyte() {
    let mut site = Site::plain(Layout::Pair, &image(Layout::Pair, 4000), 8192);
    site.ok(0, ADD);
    site.ok(
        0,
        "pg_createcluster 15 main_hand -p 5433 -o listen_addresses=* -o \
        synchronous_standby_names=hand",
    );
    site.ok(
        0,
        "echo hostssl replication all samenet trust >>/etc/postgresql/15/main_hand/pg_hba.conf",
    );
    site.ok(0, "systemctl start postgresql@15-main_hand");
    site.ok(
        1,
        "pg_createcluster 15 main_hand -p 5433 -- -N && rm -r /var/lib/postgresql/15/main_hand",
    );
    let source = "host=iscsi1 port=5433 application_name=hand";
    site.ok(
        1,
        &format!(
            "runuser -u postgres -- pg_basebackup -RCS hand -c fast -D \
             /var/lib/postgresql/15/main_hand -d '{source}'"
        ),
    );
    site.ok(1, "systemctl start postgresql@15-main_hand");
    compare_throughput(&site);
    for host in site.nodes() {
        site.ok(host, "systemctl kill -s CONT cluster-postgresql@15-main");
        site.ok(host, "systemctl stop postgresql@15-main_hand");
    }
    pgbench(&site, 5432, "-iqs 68 -I dtGp");
    site.sql(0, "CHECKPOINT");
    let clients = site.clients();
    site.ok(0, CUT_PORT);
    site.ok(
        0,
        &format!("timeout 0.5 {}; {HEAL_PORT}", super::psql("INSERT INTO numbers VALUES (-1)")),
    );
    Rival::Cluster.measure(&mut site, &clients, Fault::CableCut);
    site.verify(clients);
}
