//! Crash of the cluster daemon on hosts with services and fence devices. If it restarts, as systemd
//! does it, each program keeps running. Otherwise the host is fenced, and its services move.

use std::time::Instant;

use fence::domain::CRASH_GRACE;
use lab::power::Rack;
use lab::{Lab, TIMEOUT};

use super::super::locks::server;
use super::super::takeovers::{HOSTS, SERVICES, Services, all_run};

const LOG: &str = "rgmanager.log";

/// Starts another daemon when the killed one has ended.
const RESTART: &str = "while pgrep -r D,R,S,T -x clusterd; do :; done; clusterd &";

/// Kills the cluster daemon of a host, and then runs this command there.
fn crash(lab: &Lab, host: usize, then: &str) {
    let manager = server(lab, host, "rgmanager.sock").as_raw_nonzero();
    let home = lab.home(host).dir().display();
    let line = format!(
        "nsenter -t {manager} -m -p -n -u setsid sh -c '. {home}/environment; pkill -KILL -x \
         clusterd; {then}' </dev/null >>{home}/console 2>&1"
    );
    assert_eq!(lab.run(host, &line).code, Some(0), "host {host}");
}

#[test]
#[ignore = "root"]
fn services_keep_running_while_the_cluster_daemon_restarts() {
    let (services, lab) = Services::new(HOSTS);
    for host in 0..HOSTS {
        // By default, the kernel refuses only one packet per second after a few of them, and the
        // others would count the third crash of a host as the loss of the host.
        assert_eq!(lab.run(host, "sysctl -qw net.ipv4.icmp_ratelimit=0").code, Some(0));
    }
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_run(&lab, &rack, 0);
    // A program records its owner in the background, after its start has returned.
    let end = Instant::now() + TIMEOUT;
    while services.owners() < SERVICES {
        assert!(Instant::now() < end, "a started service has recorded no owner");
        all_run(&lab, &rack, 0);
    }
    let owners = services.owners();
    for host in 0..HOSTS {
        // The second one may crash before the managers have joined again.
        crash(&lab, host, RESTART);
        crash(&lab, host, RESTART);
        lab.until_logged(host, LOG, "the cluster daemon has returned, services keep running");
        all_run(&lab, &rack, 0);
    }
    assert_eq!(services.owners(), owners, "no program was started again");

    let began = Instant::now();
    crash(&lab, 2, "");
    all_run(&lab, &rack, 1);
    assert!(began.elapsed() >= CRASH_GRACE, "the others wait for the daemon");
    assert!(services.owners() > owners, "the services of the host have moved");
}
