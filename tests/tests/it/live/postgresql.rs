//! A service with PostgreSQL, on Debian's servers. Clients write during each test, and
//! [`Site::verify`] looks for every commit at its end.

mod campaign;
mod clients;
mod fencing;
mod hosts;
mod site;
mod speed;

use self::site::{ADD, ADDRESS, Layout, Site, image, psql};

const SIGNAL_SERVER: &str = "systemctl kill postgresql@15-main --signal";
const CUT_PORT: &str = "nft 'add table ip cut; \
    add chain ip cut in { type filter hook input priority 0; }; \
    add chain ip cut out { type filter hook output priority 0; }; \
    add rule ip cut in ip saddr 192.168.10.11-192.168.10.13 tcp dport 5432 drop; \
    add rule ip cut out ip daddr 192.168.10.11-192.168.10.13 tcp sport 5432 drop'";
const HEAL_PORT: &str = "nft flush ruleset";
const LOG: &str = "/var/log/cluster/postgresql.log";

#[test]
#[ignore = "root"]
fn a_plain_server_fails_over_moves_and_becomes_plain_again() {
    let mut site = Site::plain(Layout::Pair, &image(Layout::Pair, 2000), 1024);
    site.sql(0, "CREATE TABLE ballast AS SELECT generate_series(1, 1000000)");
    site.expect(0, &format!("{ADD} --dry-run"), 0, "cluster-postgresql convert 15/main");
    // The command is interrupted after its first step.
    site.ok(0, "cluster-postgresql convert 15/main");
    site.expect(0, ADD, 0, "service:db runs on iscsi1; iscsi2 has every commit");
    site.expect(1, ADD, 0, "service:db runs on iscsi1; iscsi2 has every commit");
    site.expect(1, "cluster status", 0, "OK");
    site.expect(1, "ls /var/lib/postgresql/15/main.kept-*", 0, "PG_VERSION");
    let clients = site.clients();
    assert!(clients.commit(50));

    site.power_off(0);
    site.shows(1, "started on iscsi2");
    assert!(clients.commit(50));
    site.expect(1, "cluster status", 1, "cannot fail over; new commits may be only on iscsi2");
    site.expect(1, "cluster service move db iscsi1", 3, "iscsi1");
    site.power_on(0);
    assert_eq!(site.settle(), 1);
    site.expect(0, &format!("grep -c copying {LOG}"), 1, "0");

    site.expect(1, "cluster service move db iscsi1", 0, "runs on iscsi1");
    assert_eq!(site.settle(), 0);
    site.ok(0, "cluster standby iscsi1");
    assert_eq!(site.hosts.run(1, &format!("ip address | grep {ADDRESS}")).code, Some(0));
    site.ok(0, "cluster unstandby iscsi1");
    site.verify(clients);

    let count = site.sql(1, "SELECT count(*) FROM numbers");
    site.expect(0, "cluster service remove db", 0, "15/main is a plain server on iscsi2");
    site.sql(1, "INSERT INTO numbers VALUES (-1)");
    assert_eq!(site.sql(1, "SELECT count(*) - 1 FROM numbers"), count);
    assert_eq!(site.sql(1, "SELECT count(*) FROM pg_replication_slots"), "0");
    site.expect(0, "systemctl start postgresql@15-main; pg_lsclusters", 0, "down");
    site.expect(1, ADD, 0, "service:db runs on iscsi2; iscsi1 has every commit");
}

#[test]
#[ignore = "root"]
fn add_refuses_a_server_that_it_cannot_keep_safe() {
    let site = Site::plain(Layout::Pair, &image(Layout::Pair, 2000), 1024);
    for (setting, text) in [
        ("fsync = off", "fsync is off"),
        ("synchronous_commit = local", "synchronous_commit lets commits return"),
        ("synchronous_standby_names = 'mine'", "synchronous_standby_names is set"),
        ("ssl = off", "in the clear"),
    ] {
        site.sql(0, &format!("ALTER SYSTEM SET {setting}"));
        site.ok(0, "systemctl reload postgresql@15-main");
        site.expect(0, ADD, 3, text);
        site.sql(0, "ALTER SYSTEM RESET ALL");
    }
    site.ok(0, "systemctl restart postgresql@15-main");
    site.expect(0, &ADD.replace("/main", "/other"), 3, "there is no server");
    site.expect(0, &ADD.replace("15/main", "main"), 3, "such as");
    site.expect(0, &ADD.replace("/main", "/main,min_copies=3"), 3, "1 or 2");
    site.sql(1, "CREATE TABLE precious AS SELECT 7");
    site.expect(0, ADD, 3, "iscsi2: its own server 15/main has data");
    assert_eq!(site.sql(1, "TABLE precious"), "7");
    site.ok(
        1,
        "systemctl stop postgresql@15-main && mv /var/lib/postgresql/15/main \
        /var/lib/postgresql/mine",
    );
    site.expect(0, ADD, 0, "iscsi2 has every commit");
}

#[test]
#[ignore = "root"]
fn a_failed_primary_restarts_once_and_a_failed_disk_causes_a_takeover() {
    let site = Site::new(Layout::Pair);
    let clients = site.clients();
    site.ok(0, &format!("{SIGNAL_SERVER} KILL --kill-who=main"));
    site.shows(0, "restarts +1 in 24 h");
    assert!(site.settle() == 0 && clients.commit(20));
    site.ok(0, &format!("{SIGNAL_SERVER} STOP"));
    site.shows(0, "started on iscsi2");
    assert!(site.settle() == 1 && clients.commit(20));

    site.ok(1, "fsfreeze --freeze /var/lib/postgresql");
    site.shows(0, "started on iscsi1");
    assert!(clients.commit(20));
    site.thaw(1);
    assert_eq!(site.settle(), 0);

    site.expect(0, "cat /dev/zero >/var/lib/postgresql/filler", 1, "No space left");
    site.shows(1, "started on iscsi2");
    assert!(clients.commit(20));
    site.ok(0, "rm /var/lib/postgresql/filler");
    assert_eq!(site.settle(), 1);

    // Neither a restart of the unit nor one of the keeper is a failure.
    site.ok(
        1,
        "systemctl restart postgresql@15-main && systemctl reload cluster-postgresql@15-main",
    );
    assert!(clients.commit(20) && site.settle() == 1);
    site.ok(
        0,
        "systemctl stop cluster-postgresql@15-main postgresql@15-main; rm -r \
        /var/lib/postgresql/15",
    );
    site.until(0, &format!("grep -q copying {LOG}"));
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn only_a_consent_starts_a_copy_that_may_lack_commits() {
    let mut site = Site::new(Layout::Pair);
    site.ok(0, CUT_PORT);
    site.sql(0, "INSERT INTO numbers VALUES (-2)");
    site.power_off(0);
    site.until(1, "cluster status | grep 'iscsi2 may lack commits'");
    site.expect(1, "cluster status", 1, "cluster accept-loss");
    site.expect(1, "cluster accept-loss", 3, "the copy on iscsi2");
    site.expect(1, "cluster accept-loss --force", 0, "the loss is accepted");
    site.shows(1, "started on iscsi2");
    assert_eq!(site.sql(1, "SELECT count(*) FROM numbers WHERE n = -2"), "0");
    let clients = site.clients();
    assert!(clients.commit(20));
    site.power_on(0);
    site.verify(clients);
    site.expect(0, "ls /var/lib/postgresql/15/main.kept-*", 0, "PG_VERSION");
}

#[test]
#[ignore = "root"]
fn no_operator_or_client_gets_a_commit_past_the_partner() {
    let site = Site::new(Layout::Pair);
    site.ok(0, "cluster service change db --postgresql 15/main,min_copies=2");
    site.sql(0, "ALTER SYSTEM SET max_prepared_transactions = 1");
    site.ok(0, "cluster service restart db");
    assert_eq!(site.settle(), 0);
    site.sql(0, "BEGIN; INSERT INTO numbers VALUES (-3); PREPARE TRANSACTION 'late'");
    site.sql(0, "ALTER SYSTEM SET log_min_messages = error");
    site.sql(0, "ALTER ROLE postgres SET log_min_messages = log");
    site.sql(0, "ALTER SYSTEM SET synchronous_commit = off");
    site.ok(0, "systemctl reload postgresql@15-main");
    site.ok(0, CUT_PORT);
    let cancel = psql(
        "SELECT pg_cancel_backend(pid) FROM pg_stat_activity \
         WHERE wait_event = 'SyncRep' AND application_name = 'psql'",
    );
    let masked = "SET log_min_messages = fatal; SET LOCAL log_min_messages = notice";
    for commit in [
        psql("INSERT INTO numbers VALUES (-1)"),
        psql("SET log_min_messages = panic; INSERT INTO numbers VALUES (-4)"),
        format!("{} -c \"COMMIT PREPARED 'late'\"", psql(masked)),
    ] {
        let cancelled = format!("(until {cancel} | grep t; do sleep 0.1; done) & {commit}");
        site.expect(0, &cancelled, 2, "server closed the connection unexpectedly");
    }
    site.ok(0, HEAL_PORT);
    let clients = site.clients();
    assert!(clients.commit(20));

    site.ok(0, "install -d -o postgres /var/lib/postgresql/space");
    let create = psql("CREATE TABLESPACE space LOCATION '/var/lib/postgresql/space'");
    site.expect(0, &create, 1, "cannot have tablespaces");
    site.sql(1, "ALTER SYSTEM SET primary_slot_name = mine");
    site.until(1, "! grep mine /var/lib/postgresql/15/main/postgresql.auto.conf");

    site.sql(0, "ALTER SYSTEM SET synchronous_standby_names = ''");
    site.ok(0, "systemctl reload postgresql@15-main");
    site.until(0, &format!("grep 'dropping the partner' {LOG}"));
    site.until(0, &format!("{} | grep copy_", psql("SHOW synchronous_standby_names")));
    assert_eq!(site.settle(), 0);

    site.ok(
        1,
        "systemctl kill -s STOP --kill-who=main cluster-postgresql@15-main; \
        pg_ctlcluster 15 main promote",
    );
    site.expect(1, &format!("timeout 2 {}", psql("INSERT INTO numbers VALUES (-2)")), 124, "");
    site.until(1, "test $(ls -d /var/lib/postgresql/15/main.kept-* | wc -l) = 2");
    assert_eq!(site.settle(), 0);

    site.sql(0, "ALTER SYSTEM RESET ALL");
    site.sql(1, "ALTER SYSTEM RESET ALL");
    site.sql(0, "ALTER SYSTEM SET max_connections = 120");
    site.until(0, "cluster check --here | grep 'differs from the primary in max_connections'");
    site.ok(0, "cluster service restart db");
    site.ok(0, "systemd-run cluster-monitor --listen 127.0.0.1:9999");
    site.until(0, "curl -s 127.0.0.1:9999/metrics | grep 'can_take_over.*iscsi2.* 1$'");
    site.until(0, "curl -s 127.0.0.1:9999 | grep 'iscsi2: partner, streaming, lag'");
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn a_restored_primary_yields_to_its_partner_and_a_blocked_one_goes_on() {
    let mut site = Site::new(Layout::Pair);
    let (data, backup) = ("/var/lib/postgresql/15/main", "/var/lib/postgresql/backup");
    site.ok(0, &format!("cp -a {data} {backup} && rm {backup}/postmaster.pid"));
    site.sql(0, "INSERT INTO numbers VALUES (-1)");
    site.ok(0, "cluster service freeze db && systemctl stop postgresql@15-main");
    site.ok(0, &format!("cp -a {backup}/. {data} && cluster service unfreeze db"));
    site.shows(0, "iscsi2: primary, serving");
    assert_eq!(site.settle(), 1);
    assert_eq!(site.sql(1, "DELETE FROM numbers RETURNING n"), "-1");
    site.ok(0, "cluster service move db iscsi1");

    let clients = site.clients();
    let server = site.ok(0, &format!("head -1 {data}/postmaster.pid"));
    site.until(0, &format!("! kill -TERM {}", server.trim()));
    assert!(clients.commit(20) && site.settle() == 0);
    site.ok(0, "chmod 0 /etc/postgresql/15/main/pg_hba.conf");
    site.expect(0, "cluster service restart db", 3, "pg_hba.conf");
    site.shows(0, "iscsi1: primary, serving: .*pg_hba.conf");
    site.power_off(1);
    site.sql(0, "BEGIN; LOCK pg_authid, pg_shdescription; INSERT INTO numbers VALUES (-1); COMMIT");
    site.sql(0, "DELETE FROM numbers WHERE n < 0");
    site.ok(0, "chmod 640 /etc/postgresql/15/main/pg_hba.conf");
    site.power_on(1);
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn another_data_directory_is_copied_once_and_an_old_key_is_refused() {
    let site = Site::plain(Layout::Pair, &image(Layout::Pair, 2000), 1024);
    let moved = "/var/lib/postgresql/15/moved";
    site.ok(
        0,
        &format!("systemctl stop postgresql@15-main; mv /var/lib/postgresql/15/main {moved}"),
    );
    site.ok(0, &format!("pg_conftool 15 main set data_directory {moved}"));
    site.ok(
        0,
        &format!("systemctl start postgresql@15-main; mount -t tmpfs none {moved}/pg_serial"),
    );
    site.expect(0, ADD, 3, "is a mount point or a link");
    site.ok(0, &format!("umount {moved}/pg_serial"));
    site.ok(1, "cluster-postgresql convert 15/main");
    site.expect(0, ADD, 3, "cluster-postgresql forget 15/main");
    site.ok(0, "cluster-postgresql forget 15/main");
    site.expect(0, ADD, 0, "service:db runs on iscsi1; iscsi2 has every commit");
    site.expect(1, &format!("grep -c copying {LOG}"), 0, "1");
    site.expect(1, "cluster-postgresql forget 15/main", 1, "a service has this database");
}

#[test]
#[ignore = "root"]
fn a_typo_in_the_files_of_both_servers_stops_no_failover() {
    let mut site = Site::new(Layout::Pair);
    let (clients, typo) = (site.clients(), "/etc/postgresql/15/main/conf.d/typo.conf");
    let write = |site: &Site, host, text: &str| {
        site.hosts.write(host, &site.line(typo), text);
        site.ok(host, &format!("{SIGNAL_SERVER} HUP --kill-who=main"));
    };
    let valid = "work_mem = 8MB\nlog_line_prefix = 'it''s \\\\ %m '\n";
    let values = "SELECT current_setting('work_mem') || current_setting('log_line_prefix')";
    site.nodes().for_each(|host| write(&site, host, valid));
    for host in site.nodes() {
        site.until(host, "grep -r --include=last-valid.conf work_mem.*8MB /run/cluster");
    }
    write(&site, 0, "work_mem = '9MB\n");
    write(&site, 1, "work_mme = 9MB\n");
    site.power_off(0);
    site.shows(1, "iscsi2: primary, serving: .*typo.conf, line 1 has an error");
    assert!(clients.commit(20));
    assert_eq!(site.sql(1, values), "8MBit's \\ %m");

    // The other server cannot start, and a copy would not help.
    site.power_on(0);
    site.shows(1, "iscsi1: .*typo.conf");
    site.hosts.write(0, &site.line(typo), valid);
    assert_eq!(site.settle(), 1);
    site.expect(0, &format!("grep -c copying {LOG}"), 1, "0");
    site.expect(0, "cluster status", 1, "service:db");

    site.power_off(0);
    assert!(clients.commit(20));
    // A primary that is alone, and cannot start, has not lost its data.
    site.ok(1, "sync -f /etc");
    site.power_off(1);
    site.nodes().for_each(|host| site.power_on(host));
    site.shows(0, "iscsi2: primary, stopped.*work_mme");
    site.shows(0, "iscsi1: spare, not streaming");
    site.expect(0, "cluster status | grep -c accept-loss", 1, "0");
    // Only the server can find this error.
    site.hosts.write(1, &site.line(typo), "ssl_cert_file = '/dev/null'\n");
    site.ok(1, "! cluster service enable db");
    site.until(0, "cluster status | grep 'first try to repair it on iscsi2 .*has the cause'");
    site.hosts.write(1, &site.line(typo), valid);
    site.ok(1, "cluster service enable db");
    assert_eq!(site.settle(), 1);

    write(&site, 1, "work_mme = 9MB\n");
    site.shows(1, "iscsi2: primary, serving: .*typo.conf");
    for words in ["service restart db", "service move db", "service remove db", "standby iscsi2"] {
        site.expect(1, &format!("cluster {words}"), 3, "would not start again");
    }
    write(&site, 1, "max_slot_wal_keep_size = 99MB\n");
    site.until(1, &format!("{} | grep 99MB", psql("SHOW max_slot_wal_keep_size")));
    let rules = "/etc/postgresql/15/main/pg_hba.conf";
    site.ok(1, &format!("echo host all app samenet trsut >>{rules}"));
    site.shows(1, "iscsi2: primary, serving: .*pg_hba.conf, line");
    site.ok(1, &format!("sed -i /trsut/d {rules}"));
    site.until(1, "cluster service show db | grep 'primary, serving$'");

    write(&site, 0, "work_mem = 4mb\n");
    site.ok(0, "echo 'work_mme = 1' >>/var/lib/postgresql/15/main/postgresql.auto.conf");
    site.shows(1, "can take over: .*typo.conf, line 1 has an error");
    site.expect(1, "cluster reboot iscsi1", 3, "would not start again");
    site.ok(0, "systemctl kill -s KILL --kill-who=main cluster-postgresql@15-main");
    site.until(0, &format!("test $(grep -c 'cannot restart' {LOG}) -gt 1"));
    site.expect(1, "cluster service move db iscsi1", 0, "runs on iscsi1");
    site.hosts.write(0, &site.line(typo), valid);
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn a_restart_fails_if_the_partner_has_to_take_over() {
    let site = Site::new(Layout::Pair);
    let (clients, file) = (site.clients(), "/etc/postgresql/15/main/conf.d/typo.conf");
    site.ok(0, "cluster service add base --ip 192.168.10.102/24 --takeover lease");
    site.ok(0, "cluster service change db depend=service:base");
    assert_eq!(site.settle(), 0);
    site.hosts.write(0, &site.line(file), "work_mme = 9MB\n");
    site.expect(0, "cluster service restart base", 3, "service:db would not start again");
    // Only the server can find this error.
    site.hosts.write(0, &site.line(file), "ssl_cert_file = '/dev/null'\n");
    site.expect(0, "cluster service restart db", 1, "runs on iscsi2, because it did not start");
    assert!(clients.commit(20), "{}", site.story());
    site.expect(0, "cluster service show db", 0, "its last start there has failed");
    site.expect(0, "cluster service restart db", 0, "runs on iscsi2");
    site.ok(0, &format!("rm {file} && cluster service clear db"));
    site.verify(clients);
}

/// The backups are from after the last checkpoint, so they have the same `pg_control`.
#[test]
#[ignore = "root"]
fn a_recent_backup_in_the_same_files_loses_no_commit() {
    let site = Site::new(Layout::Pair);
    let (data, backup) = ("/var/lib/postgresql/15/main", "/var/lib/postgresql/backup");
    // In the second round, the restore leaves later segments of the WAL.
    for (primary, more) in [(0, "SELECT 1"), (1, "SELECT pg_switch_wal()")] {
        assert_eq!(site.settle(), primary);
        site.sql(primary, "CHECKPOINT");
        site.ok(primary, "cluster service freeze db");
        site.ok(primary, &format!("cp -a {data} {backup} && rm {backup}/postmaster.pid"));
        site.sql(primary, more);
        site.sql(primary, &format!("INSERT INTO numbers VALUES (-1 - {primary})"));
        site.ok(primary, &format!("{SIGNAL_SERVER} KILL; cp -a {backup}/. {data}"));
        site.ok(primary, "cluster service unfreeze db");
        site.shows(primary, &format!("iscsi{}: primary, serving", 2 - primary));
        assert_eq!(site.settle(), 1 - primary);
        assert_eq!(site.sql(primary, "SELECT count(*) FROM numbers"), (primary + 1).to_string());
    }
    site.expect(0, "ls /var/lib/postgresql/15/main.kept-*", 0, "PG_VERSION");

    // The partner has confirmed more than it has replayed.
    site.sql(1, "SELECT pg_wal_replay_pause()");
    site.ok(1, &format!("rm -r {backup}; cp -a {data} {backup} && rm {backup}/postmaster.pid"));
    site.sql(0, "INSERT INTO numbers SELECT generate_series(-100, -10)");
    let stored = "md5sum /var/lib/cluster/postgresql/15-main.wal";
    for _ in 0..2 {
        site.until(1, &format!("{stored} | grep -v {:.32}", site.ok(1, stored)));
    }
    site.ok(0, &format!("cluster service freeze db; {SIGNAL_SERVER} KILL"));
    site.ok(1, &format!("{SIGNAL_SERVER} STOP; cp -a {backup}/. {data}; {SIGNAL_SERVER} KILL"));
    site.until(1, &format!("test $(grep -c 'gets a new id' {LOG}) = 2"));
    site.ok(0, "cluster service unfreeze db");
    assert_eq!(site.settle(), 0);
    assert_eq!(site.sql(1, "SELECT count(*) FROM numbers"), "93");
}

/// The primary loses its power while it writes a record that begins in one segment of the WAL, and
/// ends in the next.
#[test]
#[ignore = "root"]
fn a_record_that_is_cut_off_at_the_fork_stops_no_repair() {
    let mut site = Site::new(Layout::Pair);
    site.ok(0, "systemctl service-watchdogs no; systemctl kill -s STOP cluster-postgresql@15-main");
    let end = site.sql(0, "SELECT pg_current_wal_insert_lsn()");
    let has_all = psql(&format!("SELECT pg_last_wal_replay_lsn() >= '{end}'"));
    site.until(1, &format!("{has_all} | grep t"));
    site.hosts.cut(0);
    let large = "SELECT pg_walfile_name(pg_logical_emit_message(true, 'x', repeat('x', 17000000)))";
    let write = psql(&format!("SET synchronous_commit = local; {large}"));
    let wal = "/var/lib/postgresql/15/main/pg_wal";
    site.ok(0, &format!("last=$({write}); {SIGNAL_SERVER} STOP; rm {wal}/$last && sync -f {wal}"));
    site.power_off(0);
    site.shows(1, "started on iscsi2");
    site.power_on(0);
    assert_eq!(site.settle(), 1);
    site.expect(0, &format!("grep -c copying {LOG}"), 0, "1");
    site.ok(1, "cluster service restart db");
    assert_eq!(site.settle(), 1);
}

#[test]
#[ignore = "root"]
fn a_standby_without_its_wal_or_its_control_file_is_copied_over_a_slow_network() {
    let mut site = Site::new(Layout::Pair);
    site.power_off(1);
    site.sql(0, "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'");
    site.sql(0, "ALTER SYSTEM SET pre_auth_delay = 1");
    site.sql(0, "SELECT pg_reload_conf()");
    for number in 1..=4 {
        site.sql(0, &format!("INSERT INTO numbers VALUES (-{number}); SELECT pg_switch_wal()"));
        site.sql(0, "CHECKPOINT");
    }
    site.power_on(1);
    assert_eq!(site.settle(), 0);
    site.expect(1, &format!("grep -c copying {LOG}"), 0, "2");

    let control = "/var/lib/postgresql/15/main/global/pg_control";
    site.ok(1, &format!("{SIGNAL_SERVER} STOP; truncate -s 100 {control}; {SIGNAL_SERVER} KILL"));
    site.until(1, &format!("test $(grep -c copying {LOG}) = 3"));
    assert_eq!(site.settle(), 0);
    assert_eq!(site.sql(1, "SELECT count(*) FROM numbers"), "4");
}

#[test]
#[ignore = "root"]
fn a_restart_checks_the_files_as_they_are_now() {
    let site = Site::new(Layout::Pair);
    let (etc, restart) = ("/etc/postgresql/15/main", "cluster service restart db");
    let write = |line: &str| format!("echo \"{line}\" >{etc}/conf.d/new.conf");
    for (line, text) in [
        ("work_mme = 1", "work_mme"),
        ("shared_preload_libraries = pg_stat_statement", "pg_stat_statement is missing"),
        ("ssl_cert_file = '/missing'", "/missing: No such file"),
    ] {
        site.expect(0, &format!("{}; {restart}", write(line)), 3, text);
    }
    let valid = write("shared_preload_libraries = 'pg_stat_statements, \\$libdir/auto_explain'");
    site.ok(0, &format!("{valid}; echo hots all all samenet trust >>{etc}/pg_hba.conf"));
    site.expect(1, restart, 3, "pg_hba.conf, line");
    site.expect(0, &format!("sed -i /^hots/d {etc}/pg_hba.conf; {restart}"), 0, "on iscsi1");

    // A copy would not help a standby with such an error.
    site.ok(0, "cluster service change db --postgresql 15/main,min_copies=2");
    site.ok(1, &format!("{}; {SIGNAL_SERVER} KILL", write("ssl_cert_file = '/missing'")));
    site.until(1, &format!("test $(grep -c 'starting the server' {LOG}) -gt 5"));
    site.shows(0, "iscsi1: primary, serving: all commits wait");
    site.ok(0, "cluster service change db --postgresql 15/main,min_copies=1");
    site.sql(0, "INSERT INTO numbers VALUES (-1)");
    site.ok(1, &valid);
    assert_eq!(site.settle(), 0);
    site.expect(1, &format!("grep -c copying {LOG}"), 0, "1");
}

#[test]
#[ignore = "root"]
fn a_standby_with_a_frozen_receiver_restarts() {
    let site = Site::new(Layout::Pair);
    site.ok(1, &format!("kill -STOP $({})", psql("SELECT pid FROM pg_stat_wal_receiver")));
    site.shows(0, "iscsi2: spare, .*it gets no WAL");
    site.until(1, &format!("grep killing {LOG}"));
    assert_eq!(site.settle(), 0);
    site.expect(1, &format!("grep -c copying {LOG}"), 0, "1");
}

#[test]
#[ignore = "root"]
fn a_higher_limit_in_the_wal_stops_no_pairing_and_no_takeover() {
    let mut site = Site::new(Layout::Pair);
    let restart_with = |site: &Site, setting: &str| {
        site.sql(0, &format!("ALTER SYSTEM SET {setting}"));
        site.ok(0, "cluster service restart db");
    };
    site.power_off(1);
    site.sql(0, "INSERT INTO numbers VALUES (-1)");
    restart_with(&site, "max_locks_per_transaction = 70");
    restart_with(&site, "max_locks_per_transaction = 64");
    site.power_on(1);
    assert_eq!(site.settle(), 0);

    // The keeper of the partner sees the pause only when the primary is lost.
    let signal_keeper = "systemctl kill --kill-who=main cluster-postgresql@15-main --signal";
    site.ok(1, &format!("systemctl service-watchdogs no; {signal_keeper} STOP"));
    restart_with(&site, "max_connections = 120");
    site.sql(0, "INSERT INTO numbers VALUES (-2)");
    site.until(1, &format!("{} | grep t", psql("SELECT pg_is_wal_replay_paused()")));
    site.power_off(0);
    site.ok(1, &format!("{signal_keeper} CONT"));
    site.shows(1, "started on iscsi2");
    assert_eq!(site.sql(1, "SELECT count(*) FROM numbers"), "2");
    site.power_on(0);
    assert_eq!(site.settle(), 1);
}

#[test]
#[ignore = "root"]
fn a_later_node_gets_no_copy_while_it_lacks_a_file_of_the_primary() {
    let site = Site::plain(Layout::Three, &image(Layout::Three, 2000), 1024);
    let install = "cp /etc/ssl/certs/ssl-cert-snakeoil.pem /etc/ssl/own.pem";
    site.ok(0, &format!("{install}; pg_conftool 15 main set ssl_ca_file /etc/ssl/own.pem"));
    site.ok(0, "systemctl restart postgresql@15-main");
    site.ok(1, install);
    site.expect(0, ADD, 3, "iscsi3: it lacks /etc/ssl/own.pem");
    site.ok(0, "runuser -u postgres -- createdb 'host=odd one'");
    site.ok(0, &format!("PGDATABASE='host=odd one' {}", psql("CREATE EXTENSION citext")));
    let control = "/usr/share/postgresql/*/extension/citext.control";
    site.ok(1, &format!("ls {control} >/root/name; mv {control} /root"));
    site.expect(0, ADD, 3, "iscsi2: it lacks /usr/share/postgresql/");
    site.ok(1, "mv /root/citext.control $(cat /root/name)");
    site.ok(0, &format!("{ADD} --only iscsi1,iscsi2"));
    site.ok(0, "! cluster service change db --only iscsi1,iscsi2,iscsi3 --timeout 5");
    site.shows(0, "iscsi3: .*it lacks /etc/ssl/own.pem: install it");
    site.ok(2, install);
    site.settle();

    site.expect(0, "cluster service change db --only iscsi1", 3, "two or three nodes");
    let (dropped, spare) = (site.host_of("partner"), site.host_of("spare"));
    site.ok(0, &format!("cluster service change db --only iscsi1,iscsi{}", spare + 1));
    assert_eq!(site.host_of("partner"), spare);
    site.ok(0, "cluster service remove db");
    site.ok(dropped, "! test -e /etc/systemd/system/postgresql@15-main.service.d/50-cluster.conf");
}

#[test]
#[ignore = "root"]
fn a_spare_replaces_a_lost_partner_and_can_be_the_target_of_a_move() {
    let mut site = Site::new(Layout::Three);
    let clients = site.clients();
    assert_eq!(site.settle(), 0);
    let (partner, spare) = (site.host_of("partner"), site.host_of("spare"));
    site.expect(0, &format!("clusvcadm -r db -m iscsi{}; clustat", spare + 1), 0, "iscsi1 ");
    site.ok(0, &format!("cluster service move db iscsi{}", spare + 1));
    assert_eq!(site.settle(), spare);
    let lost = site.host_of("partner");
    site.power_off(lost);
    let other = if lost == 0 { partner } else { 0 };
    site.shows(spare, &format!("iscsi{}: partner, streaming", other + 1));
    site.power_on(lost);
    assert!(site.settle() == spare && clients.commit(20));

    site.nodes().for_each(|host| site.power_off(host));
    [lost, other].into_iter().for_each(|host| site.power_on(host));
    site.shows(lost, &format!("started on iscsi{}", other + 1));
    assert!(clients.commit(20));
    site.power_on(spare);
    site.verify(clients);
}
