//! Several failures in a row, a lost gateway, and a restart of all nodes.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use lab::power::need;
use lab::systemd::Machines;

use super::super::figure;
use super::super::units::managed;
use super::{CLIENT, Site, URL, with_site};

const BLOCK: &str = "nft 'add table ip gw; add chain ip gw in { type filter hook input priority 0; \
                     }; add rule ip gw in icmp type echo-reply drop'";
const UNBLOCK: &str = "nft delete table ip gw";

#[test]
#[ignore = "root"]
fn haproxy_returns_from_a_freeze_a_crash_and_a_lost_gateway() {
    with_site(|site| {
        site.add(&format!("--check-http {URL} --check-gateway {}", site.rack.address()));
        site.ok(CLIENT, &format!("curl -s -m 5 {URL} | grep -x iscsi1"));
        for (signal, count) in [("STOP", 1), ("KILL", 2)] {
            let before = Instant::now();
            site.interrupt(0, signal, count);
            figure(&format!("from SIG{signal} to the next answer"), &[before.elapsed()]);
            site.ok(0, "cluster wait --services");
        }

        // Without a better node, the service stays.
        site.ok(1, BLOCK);
        site.until(0, "cluster status | grep 'service:www would lack its gateway on iscsi2'");
        site.ok(0, BLOCK);
        site.until(0, "cluster status | grep 'PROBLEM service:www runs, but its check fails'");
        site.until_served_by(0);
        site.ok(0, "cluster service show www | grep 'restarts *2 in 24 h'");
        site.ok(1, UNBLOCK);
        site.until_served_by(1);
        site.ok(0, UNBLOCK);

        site.until(1, "cluster status | grep 'WARNING service:www was restarted 3 times in'");
        site.ok(1, "! cluster status");
        let monitor = "timeout 50 cluster-monitor >/dev/null 2>&1 & until curl -s -m 5 \
                       http://127.0.0.1:9664/metrics | grep 'recent_restarts.*www.* 3$'; do sleep \
                       0.2; done; curl -s http://127.0.0.1:9664/; kill $!";
        let page = site.ok(1, monitor);
        assert!(page.contains("Restarts: 3 in 24 h"), "{page}");
        assert!(page.contains("class=\"addresses\"><bdi>192.168.10.101"), "{page}");
        site.ok(1, "cluster status --full | grep ': cluster service restart service:www$'");
        site.ok(1, "cluster service restart service:www");
        site.until(1, "! cluster status --full | grep service:www | grep -v ' started '");
        assert_eq!(site.ok(1, "fence_tool history"), "");
    });
}

#[test]
#[ignore = "root"]
fn a_wrong_check_never_stops_a_service() {
    with_site(|site| {
        let wrong = "--check-command false,grace=0,failures=1";
        site.add("");
        let failed = site.ok(0, &format!("! cluster service change www {wrong} 2>&1"));
        assert!(failed.contains("it is new, and has never passed"), "{failed}");
        site.ok(0, "! cluster service show www | grep restarts");

        site.ok(0, "! cluster service restart www || ! cluster wait --services");
        site.until(0, "cluster status | grep 'PROBLEM service:www runs, but its check fails'");
        site.until_served_by(1);
        site.ok(0, "cluster service show www | grep 'restarts *2 in 24 h'");
        site.ok(0, "cluster maintenance on");
        site.until(0, "cluster status --full | grep 'service:www runs, but its check fails'");
        site.ok(0, "cluster maintenance off -t 30");
        site.ok(0, "cluster service freeze www && ! cluster service unfreeze www");
        site.ok(0, "cluster service change www --without check_command");
        site.ok(0, "! cluster service show www | grep checks");
    });
}

/// Lines of `cluster log` after [`fence_after_a_failed_stop`].
const CAUSE: &str = "fencing  *iscsi1 must be fenced, .*: service:www: script:haproxy: ";
const FENCED: &str = "fencing  *iscsi1 .* fenced by iscsi2";
const STARTED: &str = "service  *service:www started (iscsi2)";

fn fence_after_a_failed_stop(site: &Site<'_>) {
    site.add("");
    let stuck = site.script.replace("/haproxy", "/iscsi1.stuck");
    site.ok(1, &format!("touch {stuck}; cluster service move www; rm {stuck}"));
    site.until_served_by(1);
    for line in [FENCED, STARTED] {
        site.until(1, &format!("cluster log | grep '{line}'"));
    }
}

#[test]
#[ignore = "root"]
fn the_log_names_the_resource_behind_a_fencing() {
    with_site(|site| {
        fence_after_a_failed_stop(site);
        site.ok(1, &format!("cluster log | grep '{CAUSE}'"));
    });
}

#[test]
#[ignore = "root"]
fn the_log_has_a_fencing_after_all_nodes_were_off() {
    with_site(|site| {
        fence_after_a_failed_stop(site);
        // The managers store their events with a delay.
        let are_stored = "grep 'started (iscsi2)' service-events.jsonl && grep 'fenced by' \
                          fencing-events.jsonl";
        let wait = format!("for _ in $(seq 100); do {are_stored} && break; sleep 0.2; done");
        site.ok(1, &format!("cd $CLUSTER_LIB_DIR && {wait}"));
        site.ok(1, "cluster service disable www");
        for host in 0..2 {
            site.rack.off(host);
        }
        site.rack.on(&[0, 1]);
        site.until(1, "clustat | grep 'service:www.*disabled'");
        for line in [FENCED, STARTED, CAUSE] {
            site.ok(1, &format!("cluster log | grep '{line}'"));
        }
        site.ok(1, &format!("test $(cluster log | grep -c '{STARTED}') = 1"));
    });
}

/// The unit is that of Debian's package.
#[test]
#[ignore = "root"]
fn systemd_replaces_a_frozen_haproxy() {
    need(&["haproxy"]);
    let mut image = managed("<rm/>");
    (image.managers, image.tutorial) = (true, true);
    let programs = lab::programs();
    image = image.copy(&programs.join("rg_test"), "/usr/sbin/rg_test");
    for file in ["/usr/sbin/haproxy", "/usr/lib/systemd/system/haproxy.service"] {
        image = image.copy(Path::new(file), file);
    }
    let needed = Command::new("ldd").arg("/usr/sbin/haproxy").output().expect("it is installed");
    for library in String::from_utf8_lossy(&needed.stdout).split_whitespace() {
        if library.starts_with("/lib/") && ["lua", "tracing"].iter().any(|it| library.contains(it))
        {
            let file = std::fs::canonicalize(library).expect("it is installed");
            image = image.copy(&file, &format!("/usr{library}"));
        }
    }
    // The web server of the tutorial has port 80.
    let url = "http://192.168.10.101:81/";
    let conf = "defaults\n mode http\n timeout client 10s\nfrontend www\n bind :81\n http-request \
                return status 200 content-type text/plain string ready\n";
    let image = image.with("/etc/haproxy/haproxy.cfg", conf, 0o644);
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    hosts.until(0, "test $(clustat | grep -c ', rgmanager') = 2");
    let parts = format!("--ip 192.168.10.101/24 --systemd haproxy --check-http {url},text=ready");
    let _ = hosts.run_ok(0, &format!("cluster service add lb --prefer iscsi1 {parts}"));
    let request = format!("curl -s -m 0.5 {url} | grep ready");
    for (signal, count) in [("STOP", 1), ("KILL", 2)] {
        let before = Instant::now();
        let _ = hosts.run_ok(0, &format!("systemctl kill --signal={signal} haproxy"));
        hosts.until(1, &format!("cluster service show lb | grep 'restarts *{count} in 24 h'"));
        hosts.until(1, &request);
        figure(&format!("from SIG{signal} to the next answer"), &[before.elapsed()]);
        let _ = hosts.run_ok(0, "cluster wait --services && systemctl is-active haproxy");
    }
    let _ = hosts.run_ok(1, "cluster status | grep 'service:lb was restarted 2 times'");
}

#[test]
#[ignore = "root"]
fn a_typing_error_in_a_new_version_stops_no_service() {
    with_site(|site| {
        site.add("");
        let file = format!("{}.xml", site.script);
        let typo = "s/<service /<Service /; s|</service>|</Service>|";
        for (edit, error) in [
            (typo, "rm has no element Service"),
            ("s/<rm>/<RM>/; s|</rm>|</RM>|", "the description has no element rm"),
        ] {
            site.ok(0, &format!("cluster config show | sed '{edit}' >{file}"));
            let refused = site.ok(0, &format!("! cluster apply {file} 2>&1"));
            assert!(refused.contains(error), "{refused}");
        }
        site.ok(0, &format!("cluster config show | sed '{typo}' >{file}"));
        let refused = site.ok(0, &format!("! EDITOR='cp {file}' cluster config edit 2>&1"));
        assert!(refused.contains("rm has no element Service, so no service"), "{refused}");
        site.ok(CLIENT, &format!("curl -s -m 5 {URL} | grep -x iscsi1"));
    });
}
