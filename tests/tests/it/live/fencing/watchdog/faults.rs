//! Further faults of hosts with watchdogs. Each test waits for a proof; CI leaves them out.

use kernel::stand_in::Driver;
use lab::old_release;

use super::{Cluster, USUAL, Variant, device, with_cluster};

/// Removes all watchdogs from the configuration.
const REMOVE: &str = "sed -i 's,<fence><method[^>]*><device[^>]*></method></fence>,,g; \
                      s/_version=.1./_version=\"2\"/' $CLUSTER_CONF && cman_tool version -r";

#[test]
#[ignore = "root"]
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
#[ignore = "root"]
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
#[ignore = "root"]
fn a_host_whose_restart_fails_is_reset() {
    with_cluster(USUAL, |cluster| {
        cluster.armed();
        cluster.on_last("fence_tool restart && kill $fenced; sleep 1");
        cluster.lab.cut(2);
        cluster.fails_over();
    });
}

/// Stops `fenced` on the last host while that is idle and cut off, and connects the host again.
fn stop_unannounced(cluster: &Cluster<'_>) {
    let lab = cluster.lab;
    let end = |pid| {
        cluster.on_last(&format!("kill {pid}; while test -e /proc/{pid}/exe; do :; done"));
    };
    cluster.armed();
    end("$rgmanager");
    lab.written(0, &cluster.dir.join("owners"), |text| !text.ends_with("iscsi3\n"));
    lab.cut(2);
    lab.agree(&[2]);
    end("$fenced");
    let log = lab.home(2).dir().join("console");
    lab.written(2, &log, |text| text.contains("the watchdog has stopped"));
    lab.heal(2);
    lab.agree(&[0, 1, 2]);
}

/// Starts the managers of the last host, and waits until the service has returned to it.
fn start_managers(cluster: &Cluster<'_>) {
    cluster.on_last("fenced & fence_tool join -t 30; rgmanager & :");
    cluster.lab.written(0, &cluster.dir.join("owners"), |text| text.ends_with("iscsi3\n"));
}

#[test]
#[ignore = "root"]
fn no_service_starts_while_the_others_rely_on_a_watchdog_that_has_stopped() {
    with_cluster(USUAL, |cluster| {
        let (lab, log) = (cluster.lab, cluster.lab.home(2).dir().join("console"));
        stop_unannounced(cluster);
        cluster.on_last("(rgmanager; echo \"rgmanager has ended with $?\") & :");
        let text = lab.written(2, &log, |text| text.contains("rgmanager has ended with 1"));
        assert!(text.contains("rgmanager can start when fenced runs with quorum"), "{text}");
        // After status 69, systemd starts neither `rgmanager` nor the cluster daemon again.
        cluster.on_last("(CLUSTER_SOCKET=$home/none rgmanager; echo \"no daemon: $?\") & :");
        lab.written(2, &log, |text| text.contains("no daemon: 69"));

        start_managers(cluster);
        cluster.armed();
        lab.cut(2);
        cluster.fails_over();
    });
}

#[test]
#[ignore = "root"]
fn services_start_again_if_the_stopped_watchdog_has_left_the_configuration() {
    with_cluster(USUAL, |cluster| {
        stop_unannounced(cluster);
        assert_eq!(cluster.lab.run(0, REMOVE).code, Some(0));
        start_managers(cluster);
        assert_eq!(cluster.resets(), [None; 3]);
    });
}

#[test]
#[ignore = "root"]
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
#[ignore = "root"]
fn a_watchdog_without_a_way_out_is_fed_after_it_has_left_the_configuration() {
    with_cluster(Variant { driver: Driver::Nowayout, ..USUAL }, |cluster| {
        cluster.armed();
        assert_eq!(cluster.lab.run(0, REMOVE).code, Some(0));
        let log = cluster.lab.home(2).dir().join("console");
        let text = cluster.lab.written(2, &log, |text| text.contains("cannot be stopped"));
        assert!(text.contains("nowayout") && !text.contains("the watchdog has stopped"), "{text}");
        cluster.on_last("sleep 12");
        assert_eq!(cluster.resets(), [None; 3]);
    });
}

#[test]
#[ignore = "root"]
fn proofs_between_this_release_and_the_last_one_are_true() {
    let old = old_release::former();
    for hosts in [&[0, 1][..], &[2]] {
        with_cluster(Variant { old: Some((hosts, &old.programs)), ..USUAL }, |cluster| {
            cluster.close_late();
            cluster.fails_over();
        });
    }
}
