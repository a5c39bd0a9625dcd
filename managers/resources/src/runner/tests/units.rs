//! Systemd units, with a fake `systemctl` that stores their state in files.

use std::fs;

use super::{Lab, failed};
use crate::runner::Outcome;

/// `on/UNIT` exists while a unit is active, and `wants/UNIT` while it is enabled. `UNIT.triggers`
/// contains the units that can start it, and `UNIT.starts` those that it starts.
const SYSTEMCTL: &str = r#"#!/bin/sh
cd DIR; mkdir -p on wants; word=$1; [ $1 = show ] || [ "$2" = --quiet ] || echo "$*" >> log
[ $1 = daemon-reload ] && [ -e full ] && { echo 'Not enough space in /run.' >&2; exit 1; }
while [ "$1" != -- ]; do
    case $1 in TriggeredBy|Triggers|Requires|Id) word=$1;; esac
    [ $# = 0 ] && exit; shift
done
shift
for unit; do case $word in
start) [ -e broken ] && { echo 'Job for nginx.service failed.' >&2; exit 1; }
    mark=$(sed -n s/^ConditionPathExists=//p units/$unit.d/*.conf 2>/dev/null)
    [ -z "$mark" ] || [ -e "$mark" ] || continue; touch on/$unit;;
stop) [ -e stuck-$unit ] && exit 1
    [ -e sloppy ] && { rm -f on/$unit; echo 'Job canceled.' >&2; exit 1; }; rm -f on/$unit;;
TriggeredBy) [ ! -e silent ] || exit 1; cat $unit.triggers 2>/dev/null || :;;
Triggers) cat $unit.starts 2>/dev/null || :;;
Id) echo $unit;;
Requires) echo "system.slice systemd-fsck@dev-sdx.service";;
is-enabled) [ -e wants/$unit ] || exit 1;;
is-active) [ -e on/$unit ] && echo active && exit; echo inactive; exit 3;;
esac; done
"#;

fn lab(name: &str) -> Lab {
    let lab = Lab::new(name);
    lab.program("systemctl", &SYSTEMCTL.replace("DIR", &lab.dir.display().to_string()));
    lab
}

#[tokio::test]
async fn systemd_does_not_restart_a_unit_managed_by_the_cluster() {
    let lab = lab("unit");
    let service = lab.service("<systemd unit=\"nginx\"/>").await;
    let outcome = lab.runner.start(&service).await;
    assert_eq!(failed(&outcome).1, "nginx.service is a unit, and systemd does not run here");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    fs::create_dir(lab.dir.join("systemd")).unwrap();
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    let start = ["daemon-reload", "start -- nginx.service", "is-active -- nginx.service"];
    assert_eq!(lab.log(), start);
    let drop_in = lab.dir.join("systemd/nginx.service.d/50-rgmanager.conf");
    assert!(fs::read_to_string(&drop_in).unwrap().ends_with("[Service]\nRestart=no\n"));
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!drop_in.exists());
    lab.mark("broken");
    assert_eq!(failed(&lab.runner.start(&service).await).1, "Job for nginx.service failed.");
    let journal = "#!/bin/sh\n[ \"$7\" = _SYSTEMD_UNIT=nginx.service ] || exit 1\n\
                   echo 'nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address already in use)'";
    lab.program("journalctl", journal);
    let outcome = lab.runner.start(&service).await;
    assert!(failed(&outcome).1.ends_with("Address already in use)"), "{outcome:?}");
}

/// Otherwise a client that connects to a standby node would start the unit there.
#[tokio::test]
async fn triggers_are_disabled_on_standby_nodes() {
    let lab = lab("triggers");
    ["systemd", "on", "wants"].iter().for_each(|it| fs::create_dir(lab.dir.join(it)).unwrap());
    fs::write(lab.dir.join("dk.service.triggers"), "dk.socket dk.timer idle.path").unwrap();
    let [socket, timer] = ["on/dk.socket", "on/dk.timer"].map(|it| lab.mark(it));
    lab.mark("wants/dk.socket");
    let service = lab.service("<systemd unit=\"dk\"/>").await;
    lab.runner.hold_triggers(&service, false).await;
    assert!(!socket.exists() && !timer.exists(), "triggers are off on a standby node");
    let start = |unit: &str| {
        let mut command = std::process::Command::new(lab.dir.join("systemctl"));
        assert!(command.args(["start", "--", unit]).status().unwrap().success());
    };
    start("dk.socket");
    assert!(!socket.exists(), "a boot or a package cannot start them");
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert!(socket.exists() && timer.exists(), "triggers start with the service");
    assert!(!lab.dir.join("on/idle.path").exists(), "inactive triggers stay inactive");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!socket.exists() && !timer.exists());
    let service = std::sync::Arc::new(service);
    lab.runner.restore_triggers(&[std::sync::Arc::clone(&service)]).await;
    assert!(!socket.exists(), "the unit still belongs to a service");
    lab.runner.restore_triggers(&[]).await;
    assert!(socket.exists() && timer.exists());
    assert_eq!(fs::read_dir(lab.dir.join("units")).unwrap().count(), 0, "all drop-ins are removed");
}

#[tokio::test]
async fn an_inactive_unit_has_stopped_despite_an_error_of_systemctl() {
    let lab = lab("canceled");
    fs::create_dir(lab.dir.join("systemd")).unwrap();
    let service = lab.service("<systemd unit=\"nginx\"/>").await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    lab.mark("sloppy");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}

/// Without this, a client that connects would start the unit beside the one of another node.
#[tokio::test]
#[ignore = "slow"]
async fn a_unit_has_not_stopped_while_a_trigger_can_start_it() {
    let lab = lab("startable");
    fs::create_dir(lab.dir.join("systemd")).unwrap();
    fs::write(lab.dir.join("dk.service.triggers"), "dk.socket").unwrap();
    let service = lab.service("<systemd unit=\"dk\"/>").await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    let silent = lab.mark("silent");
    let unknown = "unknown which units can start dk.service";
    assert!(failed(&lab.runner.stop(&service).await).1.starts_with(unknown));
    fs::remove_file(silent).unwrap();
    let (socket, stuck) = (lab.mark("on/dk.socket"), lab.mark("stuck-dk.socket"));
    assert!(failed(&lab.runner.stop(&service).await).1.contains("dk.socket"));
    fs::remove_file(stuck).unwrap();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!socket.exists());
}

/// Debian enables the units of its packages, so that they would start on every node that boots. An
/// administrator can do the same at any time.
#[tokio::test]
async fn an_enabled_unit_starts_only_where_the_cluster_starts_it() {
    let lab = lab("enabled");
    ["systemd", "on", "wants"].iter().for_each(|it| fs::create_dir(lab.dir.join(it)).unwrap());
    let service = lab.service("<systemd unit=\"nginx\"/>").await;
    lab.runner.hold_triggers(&service, false).await;
    lab.mark("wants/nginx.service");
    let boot = || {
        let mut command = std::process::Command::new(lab.dir.join("systemctl"));
        assert!(command.args(["start", "--", "nginx.service"]).status().unwrap().success());
        lab.dir.join("on/nginx.service").exists()
    };
    assert!(!boot(), "a boot does not start it on a standby node");
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!boot());
    lab.runner.restore_triggers(&[]).await;
    assert!(!lab.dir.join("on/nginx.service").exists(), "it waits for the next boot");
    assert!(boot(), "it is not part of a service any more");

    // The running service of a new cluster, whose host fails and comes back.
    lab.runner.hold_triggers(&service, true).await;
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!boot());
}

/// The disk would be mounted on two nodes, and checked on one of them.
#[tokio::test]
async fn a_disk_in_fstab_is_not_mounted_at_boot() {
    let lab = lab("fstab");
    ["systemd", "wants"].iter().for_each(|it| fs::create_dir(lab.dir.join(it)).unwrap());
    let disk = "<fs name=\"d\" device=\"/dev/sdx\" mountpoint=\"/srv/data/\"/>";
    let service = lab.service(disk).await;
    let guards = || {
        let guard = |unit: &str| lab.dir.join(format!("units/{unit}.d/50-rgmanager-start.conf"));
        ["srv-data.mount", "systemd-fsck@dev-sdx.service"].map(|unit| guard(unit).is_file())
    };
    lab.runner.hold_triggers(&service, false).await;
    assert_eq!(guards(), [true; 2]);
    lab.log();
    lab.runner.restore_triggers(&[]).await;
    assert_eq!((guards(), lab.log()), ([false; 2], vec!["daemon-reload".to_owned()]));
    let shared = disk.replace("device", "fstype=\"gfs2\" device");
    lab.runner.hold_triggers(&lab.service(&shared).await, false).await;
    assert_eq!(guards(), [false; 2]);
}

/// A client has connected to the socket, or the work of a timer takes long.
#[tokio::test]
async fn a_trigger_has_stopped_when_its_unit_has_stopped() {
    let lab = lab("work");
    ["systemd", "on"].iter().for_each(|it| fs::create_dir(lab.dir.join(it)).unwrap());
    fs::write(lab.dir.join("backup.timer.starts"), "backup.service").unwrap();
    let service = lab.service("<systemd unit=\"backup.timer\"/>").await;
    let work = lab.mark("on/backup.service");
    assert!(!lab.runner.probe(&service).await.is_stopped());
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!work.exists() && lab.runner.probe(&service).await.is_stopped());
}

#[tokio::test]
async fn units_that_start_together_share_reloads() {
    let lab = lab("reloads");
    let mut reloads = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let host = lab.host.clone();
        reloads.spawn(async move { crate::runner::reload::reload(&host).await.unwrap() });
    }
    reloads.join_all().await;
    // The first reload began before the other requests.
    assert_eq!(lab.log(), ["daemon-reload"; 2]);
}

#[tokio::test]
async fn a_unit_does_not_start_until_systemd_has_read_its_drop_in() {
    let lab = lab("no-reload");
    fs::create_dir(lab.dir.join("systemd")).unwrap();
    let (service, full) = (lab.service("<systemd unit=\"nginx\"/>").await, lab.mark("full"));
    for _ in 0..2 {
        let outcome = lab.runner.start(&service).await;
        assert!(failed(&outcome).1.contains("daemon-reload failed"), "{outcome:?}");
        assert!(!lab.dir.join("on/nginx.service").exists());
    }
    fs::remove_file(full).unwrap();
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
}
