//! Failover of a systemd unit with `rgmanager`, on hosts that boot systemd.

use std::path::Path;

use lab::programs;
use lab::systemd::{Image, Machines};

use super::super::LISTING1;
use super::super::systemd::node;

const MANAGERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../managers");

/// The unit of the service.
pub(super) const PAGE: &str = "[Service]\nExecStart=/bin/sleep infinity\n";

pub(super) const SERVICE: &str = "<rm><service name=\"www\"><systemd unit=\"page.service\"><action \
                       name=\"status\" depth=\"*\" interval=\"1\"/></systemd></service></rm>";

/// Makes every start of the unit fail. As on a busy host, the journal reads the error message only
/// after the unit has failed.
const BREAK: &str = r#"mkdir -p /etc/systemd/system/page.service.d
cat >/etc/systemd/system/page.service.d/broken.conf <<'E'
[Unit]
OnFailure=resume-journal.service
[Service]
ExecStartPre=systemctl kill --signal=STOP systemd-journald
ExecStartPre=/bin/sh -c "echo 'port 80 is in use' >&2; exit 1"
E
cat >/etc/systemd/system/resume-journal.service <<'E'
[Service]
ExecStart=systemctl kill --signal=CONT systemd-journald
E
systemctl daemon-reload"#;

/// The host of the service, and its process id.
fn page(hosts: &Machines) -> (usize, String) {
    let state = "systemctl show page -P MainPID";
    let runs = |host: &usize| hosts.run(*host, "systemctl is-active page").code == Some(0);
    let at: Vec<usize> = (0..2).filter(runs).collect();
    let &[host] = at.as_slice() else { panic!("the page runs on {at:?}") };
    (host, hosts.run_ok(host, state))
}

/// An image for nodes with these services, and with `fenced` and `rgmanager` enabled.
pub(super) fn managed(rm: &str) -> Image {
    with_managers(node(Some(&LISTING1.replace("<rm/>", rm))))
}

/// Adds `fenced` and `rgmanager` to an image, and enables them.
pub(in crate::live) fn with_managers(mut image: Image) -> Image {
    let programs = programs();
    for program in ["fenced", "fence_tool", "rgmanager", "clustat", "clusvcadm"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    for (unit, part) in [("fenced", "fence"), ("rgmanager", "services")] {
        let file = Path::new(MANAGERS).join(part).join(format!("dist/{unit}.service"));
        image = image.copy(&file, &format!("/etc/systemd/system/{unit}.service"));
    }
    image.enable(&["fenced", "rgmanager"])
}

#[test]
#[ignore = "root"]
fn a_systemd_unit_survives_manager_crashes_and_fails_over() {
    let image = managed(SERVICE);
    let image = image.with("/etc/systemd/system/page.service", PAGE, 0o644);
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    for host in 0..2 {
        hosts.until(host, "clustat | grep started && test $(clustat | grep -c rgmanager) = 2");
    }
    let (owner, before) = page(&hosts);

    // A killed manager restarts and takes over the running service.
    let _ = hosts.run_ok(owner, "kill -KILL $(systemctl show rgmanager -P MainPID)");
    hosts.until(owner, "systemctl is-active rgmanager && clustat | grep started");
    assert_eq!(page(&hosts), (owner, before), "the process is unchanged");

    let pid = hosts.run_ok(owner, "systemctl show page -P MainPID");
    let _ = hosts.run_ok(owner, &format!("kill -KILL {pid}"));
    let another =
        format!("case $(systemctl show page -P MainPID) in 0|{}) false ;; esac", pid.trim());
    hosts.until(owner, &format!("{another} && clustat | grep started"));
    assert_eq!(page(&hosts).0, owner, "restarted on the same host");

    let _ = hosts.run_ok(owner, "systemctl stop rgmanager");
    hosts.until(1 - owner, "systemctl is-active page");
    assert_eq!(page(&hosts).0, 1 - owner, "stopping the manager relocates its services");
    let _ = hosts.run_ok(owner, "systemctl start rgmanager");
    hosts.until(owner, "clustat | grep started");
    assert_eq!(page(&hosts).0, 1 - owner, "a joining node does not move it");

    // systemctl would only name the unit.
    for host in 0..2 {
        let _ = hosts.run_ok(host, BREAK);
    }
    let restarted = hosts.run(owner, "clusvcadm -R www");
    assert_ne!(restarted.code, Some(0), "{restarted:?}");
    hosts.until(owner, "clustat -l | grep 'port 80 is in use'");
    let journal = hosts.run_ok(owner, "journalctl --no-pager -u rgmanager");
    assert!(!journal.contains("Got notification message"), "only the manager notifies: {journal}");
    // The recommended command starts it when the cause has been removed.
    let todo = "cluster status | grep -A2 'service:www is not running' | sed -n 's/.*To do: //p'";
    hosts.until(owner, &format!("{todo} | grep 'cluster service enable'"));
    let command = hosts.run_ok(owner, todo);
    let repair = "rm /etc/systemd/system/page.service.d/broken.conf && systemctl daemon-reload";
    (0..2).for_each(|host| drop(hosts.run_ok(host, repair)));
    let _ = hosts.run_ok(owner, &command);
    hosts.until(owner, "clustat | grep started");
}
