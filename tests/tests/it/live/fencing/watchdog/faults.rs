//! Further faults of hosts with watchdogs. Each test waits for a proof; `tests/hosts` runs them.

use kernel::stand_in::Driver;
use lab::old_release;

use super::{USUAL, Variant, device, with_cluster};

#[test]
fn another_program_cannot_stop_the_watchdog_after_fenced_was_killed() {
    with_cluster(USUAL, |cluster| {
        cluster.armed();
        cluster.lab.cut(2);
        let path = device(cluster.dir, 2);
        cluster.on_last(&format!("kill -KILL $fenced; sleep 1; printf V >>{}", path.display()));
        cluster.fails_over();
    });
}

#[test]
fn a_host_whose_cluster_daemon_has_crashed_is_reset_even_without_services() {
    // `fenced` gives up before the watchdog expires.
    with_cluster(Variant { device: "timeout=\"23\"", ..USUAL }, |cluster| {
        cluster.armed();
        cluster.rack.end_daemon(2);
        let log = cluster.lab.home(2).dir().join("console");
        cluster.lab.written(2, &log, |text| text.contains("fenced: "));
        cluster.fails_over();
    });
}

#[test]
fn a_host_whose_restart_fails_is_reset() {
    with_cluster(USUAL, |cluster| {
        cluster.armed();
        cluster.on_last("fence_tool restart && kill $fenced; sleep 1");
        cluster.lab.cut(2);
        cluster.fails_over();
    });
}

#[test]
fn no_service_starts_while_the_others_rely_on_a_watchdog_that_has_stopped() {
    with_cluster(USUAL, |cluster| {
        let (lab, owners) = (cluster.lab, cluster.dir.join("owners"));
        let log = lab.home(2).dir().join("console");
        let end = |pid| {
            cluster.on_last(&format!("kill {pid}; while test -e /proc/{pid}/exe; do :; done"));
        };
        cluster.armed();
        end("$rgmanager");
        lab.written(0, &owners, |text| !text.ends_with("iscsi3\n"));
        lab.cut(2);
        lab.agree(&[2]);
        end("$fenced");
        lab.written(2, &log, |text| text.contains("the watchdog has stopped"));
        lab.heal(2);
        lab.agree(&[0, 1, 2]);
        cluster.on_last("(rgmanager; echo \"rgmanager has ended with $?\") & :");
        let text = lab.written(2, &log, |text| text.contains("rgmanager has ended with 1"));
        assert!(text.contains("rgmanager can start when fenced runs with quorum"), "{text}");

        cluster.on_last("fenced & fence_tool join -t 30; rgmanager & :");
        lab.written(0, &owners, |text| text.ends_with("iscsi3\n"));
        cluster.armed();
        lab.cut(2);
        cluster.fails_over();
    });
}

#[test]
fn a_long_pause_grace_does_not_reset_the_healthy_hosts() {
    with_cluster(Variant { more: "<cman pause_grace=\"11\"/>", ..USUAL }, |cluster| {
        cluster.armed();
        cluster.lab.cut(2);
        cluster.lab.agree(&[0, 1]);
        assert_eq!(&cluster.resets()[..2], [None; 2]);
        cluster.fails_over();
    });
}

#[test]
fn a_watchdog_without_a_way_out_is_fed_after_it_has_left_the_configuration() {
    with_cluster(Variant { driver: Driver::Nowayout, ..USUAL }, |cluster| {
        cluster.armed();
        let remove = "sed -i 's,<fence><method[^>]*><device[^>]*></method></fence>,,g; \
                      s/_version=.1./_version=\"2\"/' $CLUSTER_CONF && cman_tool version -r";
        assert_eq!(cluster.lab.run(0, remove).code, Some(0));
        let log = cluster.lab.home(2).dir().join("console");
        let text = cluster.lab.written(2, &log, |text| text.contains("cannot be stopped"));
        assert!(text.contains("nowayout") && !text.contains("the watchdog has stopped"), "{text}");
        cluster.on_last("sleep 12");
        assert_eq!(cluster.resets(), [None; 3]);
    });
}

#[test]
fn proofs_between_this_release_and_0_3_are_true() {
    let Some(old) = lab::programs().and_then(|_| old_release::built("0.3.0")) else { return };
    for hosts in [&[0, 1][..], &[2]] {
        with_cluster(Variant { old: Some((hosts, &old.programs)), ..USUAL }, |cluster| {
            cluster.close_late();
            cluster.fails_over();
        });
    }
}
