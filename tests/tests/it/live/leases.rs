//! Failover without fencing, on hosts that boot systemd. Every test fails if two hosts ever have
//! the address or the unit of the service: see [`site`].

mod campaign;
pub(super) mod site;
mod speed;

use self::site::{ADDRESS, Layout, Site};

/// A unit that ignores its stop, so that only a kill ends it.
const STUBBORN: &str = "mkdir -p /run/systemd/system/job.service.d && \
                        printf '[Service]\\nKillSignal=CONT\\nTimeoutStopSec=1h\\n' \
                        >/run/systemd/system/job.service.d/stubborn.conf && \
                        systemctl daemon-reload";

const MEEK: &str = "rm /run/systemd/system/job.service.d/stubborn.conf && systemctl daemon-reload";

const DAEMONS: &str = "clusterd fenced rgmanager cluster-witness";

fn guards() -> String {
    format!("cluster-lease@{ADDRESS} cluster-lease@job")
}

#[test]
#[ignore = "root"]
fn two_hosts_take_over_after_a_power_loss_and_a_cut() {
    let mut site = Site::new(Layout::Pair);
    site.until(0, "cluster status | grep '^OK '");
    site.expect(1, "cluster service show www", 0, "renewed, 4 s left");
    site.expect(0, "cman_tool status | grep -i 'fence method'", 1, "");

    site.power_off(0);
    site.until(1, "cluster status | grep 'the end of the lease of iscsi1, in . s'");
    site.await_owner(1);
    site.until(1, "cluster status | grep '^WARNING iscsi1 '");
    site.expect(1, "cluster log", 0, "its lease on iscsi1 has ended");

    // The survivor needs no operator either when it has lost the state of its managers.
    site.power_off(1);
    site.power_on(1);
    site.await_owner(1);
    site.power_on(0);
    site.until(0, "cluster status | grep '^OK '");

    site.hosts.cut(1);
    site.await_owner(0);
    site.hosts.heal(1);
    site.until(1, "cluster status | grep '^OK '");
    site.ok(1, "cluster service move www iscsi2");
    site.await_owner(1);
}

#[test]
#[ignore = "root"]
fn the_service_ends_in_time_whichever_programs_of_its_owner_fail() {
    let site = Site::new(Layout::Three);
    let stop = |units: &str| format!("systemctl kill --kill-who=main --signal=STOP {units}");
    let faults = [
        stop(DAEMONS),
        stop("fenced rgmanager"),
        stop(&format!("{DAEMONS} {}", guards())),
        format!("{} && systemctl kill --signal=KILL {}", stop(DAEMONS), guards()),
    ];
    for fault in faults {
        site.ok(0, &format!("{STUBBORN} && {fault}"));
        site.await_owner(1);
        site.ok(0, &format!("{MEEK} && systemctl kill --signal=CONT {DAEMONS}"));
        site.settle();
        site.ok(0, "cluster service move www iscsi1");
    }
}

#[test]
#[ignore = "root"]
fn the_service_outlives_restarts_of_the_daemons_and_the_loss_of_its_standby_or_witness() {
    let mut site = Site::with_token(Layout::Pair, 4000);
    let processes = format!("systemctl show -P InvocationID job {}", guards());
    let before = site.ok(0, &processes);
    let restarts = DAEMONS.split(' ').map(|it| format!("systemctl restart {it}"));
    let crashes =
        DAEMONS.split(' ').map(|it| format!("systemctl kill -s KILL --kill-who=main {it}"));
    for line in restarts.chain(crashes) {
        for host in 0..2 {
            site.ok(host, &line);
            site.settle();
            assert_eq!(site.ok(0, &processes), before, "iscsi{}: {line}", host + 1);
        }
    }
    for host in [2, 1] {
        site.power_off(host);
        site.outlast_lease(0);
        assert_eq!(site.ok(0, &processes), before, "without iscsi{}", host + 1);
        site.power_on(host);
        site.settle();
    }
}

/// The bypass would delay renewals until the member has caught up.
#[test]
#[ignore = "root"]
fn the_token_bypasses_no_member_while_a_service_has_a_lease() {
    let site = Site::with_token(Layout::Three, 4000);
    let pause_is_bypassed = || {
        site.ok(2, "kill -STOP $(pidof clusterd); sleep 1.5; kill -CONT $(pidof clusterd)");
        site.hosts.run(0, "journalctl -u clusterd | grep 'the token bypasses it'").code == Some(0)
    };
    site.settle();
    assert!(!pause_is_bypassed());
    site.ok(0, "cluster service remove www");
    assert!((0..3).any(|_| pause_is_bypassed()));
}

#[test]
#[ignore = "root"]
fn a_lapse_releases_only_what_has_run_with_a_lease() {
    let mut site = Site::new(Layout::Three);
    let add = "cluster service add other --prefer iscsi1 --takeover lease";
    site.ok(
        0,
        "printf '[Service]\\nType=oneshot\\nExecStart=true\\n' >/run/systemd/system/once.service",
    );
    site.expect(0, &format!("{add} --script /bin/true"), 3, "a lease cannot stop this script");
    site.expect(0, &format!("{add} --systemd once"), 3, "Type=oneshot");
    site.expect(0, &format!("{add} --systemd job"), 3, "job is already used by service:www");
    site.expect(1, "systemctl start cluster-lease@job", 1, "");

    site.ok(0, "cluster service add other --prefer iscsi1 --ip 192.168.10.102/24");
    site.expect(0, "cluster status --full", 1, "--takeover lease");
    site.ok(0, "cluster service add both --prefer iscsi1 --ip 192.168.10.103/24");
    site.expect(0, "cluster service change both --takeover lease", 0, "takeover after 6.4 s");
    site.until(1, "grep service:both /var/lib/cluster/guarded_services.json");
    site.power_off(0);
    site.await_owner(1);
    site.until(1, "cluster service show both | grep 'started on iscsi[23]'");
    site.expect(1, "cluster service show other", 0, "proof that iscsi1 has stopped");

    // The lost node may still have this address, without a guard.
    let _ = site.hosts.run(1, "cluster service change other --takeover lease --force --timeout 5");
    site.expect(1, "cluster service list", 0, "takeover=lease");
    site.outlast_lease(1);
    site.expect(1, "cluster service show other", 0, "proof that iscsi1 has stopped");
    site.ok(1, "cluster fence confirm iscsi1");
    site.until(1, "cluster service show other | grep 'started on iscsi[23]'");
}

#[test]
#[ignore = "root"]
fn a_leased_address_follows_the_instances_of_a_clone() {
    let mut site = Site::new(Layout::Pair);
    site.ok(0, "cluster service add web --systemd nginx --clone");
    site.ok(
        0,
        "cluster service add six --prefer iscsi1 --ip fd00::7/64%eth0 --with web --takeover lease",
    );
    site.until(0, "cluster status | grep '^OK '");
    site.expect(0, "ip -6 address show dynamic", 0, "fd00::7/64");
    site.power_off(0);
    site.until(1, "ip -6 address show dynamic | grep fd00::7/64");
}

#[test]
#[ignore = "root"]
fn a_change_is_checked_and_awaited_like_a_new_service() {
    let site = Site::new(Layout::Pair);
    let unit = "[Service]\\nKillMode=process\\nExecStart=sleep infinity\\n";
    (0..2).for_each(|host| {
        site.ok(host, &format!("printf '{unit}' >/run/systemd/system/loose.service"));
    });
    site.ok(0, "systemd-run cluster-monitor --listen 127.0.0.1:9999");
    let trouble = "curl -s http://127.0.0.1:9999/metrics | grep '^clusterd_fence_trouble.*";
    site.until(0, &format!("{trouble} 0'"));
    site.ok(0, "cluster service add loose --systemd loose");
    site.until(0, &format!("{trouble} 1'"));
    site.expect(0, "cluster service change loose --takeover lease", 3, "KillMode=process");
    site.ok(0, "cluster service remove loose");
    site.expect(0, "cluster service change www --ready 'curl -u a:S3cret x'", 3, "has a secret");

    // The second address of a subnet that only the service has.
    // A container has the settings of its own network read-only, unlike a host.
    site.ok(0, "mount -m -t proc proc /run/proc && mount --bind /run/proc/sys/net /proc/sys/net");
    site.ok(0, "sysctl -q net.ipv4.conf.all.promote_secondaries=0");
    site.ok(0, "sysctl -q net.ipv4.conf.eth0.promote_secondaries=0");
    for address in ["10.9.0.1", "10.9.0.2"] {
        let also = format!("--also --ip {address}/24%eth0");
        site.ok(0, &format!("cluster service change www --timeout 30 {also}"));
        site.expect(0, "ip address show dynamic", 0, address);
    }
    site.expect(0, "sysctl -n net.ipv4.conf.eth0.promote_secondaries", 0, "1");
}

#[test]
#[ignore = "root"]
fn a_standby_without_fenced_is_not_ready() {
    let site = Site::new(Layout::Pair);
    site.until(0, "cluster status | grep '^OK '");
    site.ok(1, "systemctl stop fenced");
    site.until(0, "cluster status --full | tr -s ' \\n' ' ' | grep 'which gets its lease'");
}
