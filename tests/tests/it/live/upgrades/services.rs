//! Failover between releases: `fenced` and `rgmanager` of an earlier release work together with the
//! current ones.

use lab::old_release::former;
use lab::power::Rack;

use crate::live::takeovers::{HOSTS, SERVICES, Services, all_run};

#[test]
#[ignore = "root"]
fn services_fail_over_between_hosts_of_two_releases() {
    let former = former();
    let (services, mut lab) = Services::new(HOSTS);
    lab.install(0, &former.programs);
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_run(&lab, &rack, 0);
    for host in 0..HOSTS {
        let _ = rack.crash(host);
        all_run(&lab, &rack, host + 1);
    }
    assert!(services.owners() > SERVICES, "nothing was taken over");
}
