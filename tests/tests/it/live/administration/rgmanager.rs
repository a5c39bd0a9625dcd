//! Pacemaker and `rgmanager` on the same nodes: a clone runs on both, and a service on one.

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::super::LISTING1;
use super::super::packages::corosync::{INSTALL, with_packages};
use super::super::services::units::with_managers;

/// The unit of the service.
const PAGE: &str = "[Service]\nExecStart=/bin/sleep infinity\n";

const SERVICE: &str = "<rm><service name=\"www\"><systemd unit=\"page.service\"/></service></rm>";

/// A resource that runs on all nodes.
const CLONE: &str = "<clone id=\"all\"><primitive id=\"one\" class=\"ocf\" provider=\"pacemaker\" \
                     type=\"Dummy\"/></clone>";

#[test]
#[ignore = "root"]
fn pacemaker_runs_a_clone_beside_a_service_of_rgmanager() {
    let scratch = Scratch::new("cluster-clone").expect("the temporary directory is writable");
    let image = with_managers(with_packages(Image::default(), scratch.path()));

    let image = image.with("/etc/systemd/system/page.service", PAGE, 0o644).with(
        "/etc/cluster/cluster.conf",
        LISTING1.replace("<rm/>", SERVICE),
        0o644,
    );
    let mut hosts = Machines::new(&image, 2);
    for host in 0..2 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, INSTALL);
        let _ = hosts.run_ok(host, "systemctl start --no-block cman.target");
    }
    hosts.until(0, "clustat | grep started && test $(clustat | grep -c rgmanager) = 2");
    for host in 0..2 {
        let _ = hosts.run_ok(host, "systemctl start pacemaker");
    }
    for (name, value) in [("stonith-enabled", "false"), ("dc-deadtime", "3s")] {
        hosts.until(0, &format!("crm_attribute -t crm_config -n {name} -v {value}"));
    }
    let _ = hosts.run_ok(0, &format!("cibadmin --create -o resources -X '{CLONE}'"));
    hosts.until(0, "test $(crm_resource -r all --locate | grep -c 'is running on') = 2");
    let _ = hosts.run_ok(0, "clustat | grep started");
    let pages = (0..2).filter(|host| hosts.run(*host, "systemctl is-active page").code == Some(0));
    assert_eq!(pages.count(), 1, "the service runs on one node");
}
