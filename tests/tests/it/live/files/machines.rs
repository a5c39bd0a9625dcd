//! A host of three is lost, and a blank machine becomes its replacement with `cluster replace` and
//! `cluster files adopt`. The hosts boot systemd, have their own `/etc`, and use the default list.

mod one_command;

use std::path::Path;
use std::time::Duration;

use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::super::THREE;
use super::super::adopt::with_ssh;
use super::super::packages::SOURCE;
use super::super::services::units::with_managers;
use super::super::systemd::node;

/// A service that runs on the third host only.
const SERVICE: &str = r#"<files file="files.conf"/>
<rm><failoverdomains><failoverdomain name="third" restricted="1">
<failoverdomainnode name="iscsi3" priority="1"/></failoverdomain></failoverdomains>
<service name="site" domain="third"><systemd unit="nginx.service"/></service></rm>"#;

/// An administrator sets up two servers on the third host: one runs as a service of the cluster,
/// the other one belongs to this host. There is also a user that no package has created.
const INSTALL: &str = "\
useradd --system --uid 700 worker
apt-get -q update && apt-get -qy install nginx memcached
systemctl disable --now nginx
systemctl enable getty@tty9
systemctl mask fstrim.timer
echo 'server { listen 8080; return 200 configured; }' >/etc/nginx/conf.d/site.conf
clusvcadm -e site";

/// Whether one of the servers has started. The unit of `nginx` has another description than the
/// init script, which arrives with the files of the cluster, and does nothing without the package.
const STARTED: &str = "journalctl --merge -o cat _PID=1 | \
                       grep '^Started .*\\(high performance web server\\|memcached\\)'";

/// Requests the page of the service.
const PAGE: &str = r#"bash -c 'exec 3<>/dev/tcp/127.0.0.1/8080
printf "GET / HTTP/1.0\r\n\r\n" >&3; grep ^configured <&3'"#;

/// The list of packages and units that the other nodes keep.
const KEPT: &str = "/var/lib/cluster/files/hosts/iscsi3/state/inventory";

fn image(scratch: &Path) -> Image {
    let programs = programs();
    let dist = Path::new(SOURCE).join("managers/files/dist");
    let mut image = with_managers(node(Some(&THREE.replace("<rm/>", SERVICE))))
        .copy(&programs.join("cman_keygen"), "/usr/sbin/cman_keygen")
        .copy(&programs.join("rg_test"), "/usr/sbin/rg_test")
        .copy(&programs.join("cluster-files"), "/usr/sbin/cluster-files")
        .copy(&dist.join("cluster-files.service"), "/etc/systemd/system/cluster-files.service")
        .copy(&dist.join("files.conf"), "/etc/cluster/files.conf")
        .with("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/repository ./\n", 0o644)
        .enable(&["cluster-files"]);
    // Also has the server of ssh.
    image.repository = true;
    with_ssh(image, scratch)
}

/// Runs a command that may install packages.
fn run(hosts: &Machines, host: usize, line: &str) -> String {
    let ran = hosts.run_within(host, line, Duration::from_secs(180));
    let log = || hosts.run(host, "journalctl --no-pager -n 60").stdout;
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", log());
    ran.stdout
}

#[test]
#[ignore = "root"]
fn a_blank_machine_runs_the_service_of_its_predecessor() {
    let scratch = Scratch::new("cluster-files").expect("the temporary directory is writable");
    let image = image(scratch.path());
    let mut hosts = Machines::new(&image, 3);
    for host in 0..3 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, "systemctl start ssh");
    }
    (0..3).for_each(|host| hosts.until(host, "cluster-files status | grep '^etc: '"));
    let _ = run(&hosts, 2, INSTALL);
    (0..3).for_each(|host| drop(hosts.run_ok(host, "systemctl disable apt-daily.timer")));
    hosts.until(2, "clustat | grep 'iscsi3 .* started' && systemctl is-active nginx");
    // The lists of users differ, because only this host has the package.
    let refused = hosts.run(2, "cluster-files push");
    assert!(refused.code == Some(3) && refused.stdout.contains("/etc/passwd"), "{refused:?}");
    let _ = run(&hosts, 2, "cluster-files push --force");
    for host in 0..2 {
        assert_eq!(hosts.run_ok(host, "id -u worker"), "700\n");
        hosts.until(host, &format!("grep 'package nginx' {KEPT} && grep 'unit memcached' {KEPT}"));
        // An inventory from the time of the installation has both, and the timer as enabled.
        hosts.until(host, &format!("grep 'off apt-daily.timer' {KEPT}"));
        hosts.until(host, &format!("grep getty@tty9 {KEPT} && grep 'off fstrim.timer' {KEPT}"));
    }
    let network = "echo 'iface lo inet loopback # iscsi3' >/etc/network/interfaces";
    let _ = hosts.run_ok(2, &format!("mkdir -p /etc/network && {network}"));
    hosts.until(0, "grep -r iscsi3 /var/lib/cluster/files/hosts/iscsi3/files/etc/network");

    hosts.replace(2);
    hosts.until(0, "cman_tool status | grep '^Nodes: 2'");
    hosts.until(0, "cluster fence confirm iscsi3");
    hosts.boot(2, &[]);
    // Its installer has chosen other numbers for users, and there are other disks.
    let _ = hosts.run_ok(
        2,
        "useradd --system --uid 701 worker && install -d -o worker /var/lib/work && \
         systemctl start ssh && systemctl enable apt-daily.timer",
    );
    // A daemon that starts during the checks looks like another program on the ports.
    hosts.until(2, "cman_tool status");
    // The service cannot run yet, which the check at the end reports once its start has failed.
    let replaced = hosts.run_within(0, "cluster replace iscsi3", Duration::from_secs(180));
    let mut problems = replaced.stdout.lines().filter(|line| line.starts_with("PROBLEM"));
    let is_checked = replaced.stdout.contains("3 nodes checked");
    assert!(is_checked && problems.all(|line| line.contains("service:site")), "{replaced:?}");
    hosts.until(2, "cluster-files status | grep '^etc: version 1'");
    // The init script of nginx has arrived, and reports success for every action.
    hosts.until(2, "test -x /etc/init.d/nginx && clustat | grep 'service:site .* stopped'");
    let planned = hosts.run_ok(2, "cluster-files adopt --dry-run");
    let both = planned.contains("Packages: memcached nginx\n");
    assert!(both && planned.contains("memcached.service"), "{planned}");
    let adopted = run(&hosts, 2, "SYSTEMD_COLORS=1 cluster-files adopt");
    assert!(adopted.contains("Reboot"), "{adopted}");
    // The cluster decides where the service runs. Nothing starts before its files are complete.
    let units = "nginx memcached apt-daily.timer getty@tty9";
    let states = hosts.run(2, &format!("systemctl is-enabled {units}")).stdout;
    assert_eq!(states, "disabled\nenabled\ndisabled\nenabled\n");
    let _ = hosts.run_ok(2, &format!("! {STARTED}"));
    // Users have the same number on all nodes.
    let user = hosts.run_ok(0, "id -u memcache");
    assert_eq!(hosts.run_ok(2, "stat -c %u /var/lib/work; id -u memcache"), format!("700\n{user}"));

    hosts.reboot(2);
    hosts.until(2, "clustat | grep 'iscsi3 .* started'");
    hosts.until(2, "systemctl is-active nginx && systemctl is-active memcached");
    let _ = hosts.run_ok(2, &format!("{PAGE} && {STARTED}"));
    let _ = hosts.run_ok(2, "grep iscsi3 /etc/network/interfaces");
    hosts.until(0, "cluster-files status");
}
