//! The RPM packages and their scriptlets, on a host with Debian's `rpm`, `dnf` and Pacemaker.

use std::path::Path;
use std::process::Command;

use lab::old_release::built;
use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::SOURCE;
use super::corosync::{COROSYNC_CONF, PROCESSES, WORKS};
use super::guard::TOO_OLD;

/// Installs a package that provides everything that ours require from the system: the database of
/// RPM does not know the packages of Debian.
const SYSTEM: &str = "\
    mkdir -p /etc/rpm && echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros && cd /root &&
    { printf 'Name: system\\nVersion: 1\\nRelease: 1\\nSummary: -\\nLicense: -\\n'
    rpm -qpR 1/*.rpm | grep -v -e '^rpmlib(' -e ' ' | sed 's/^/Provides: /'
    printf '%%description\\n%%files\\n'; } >system.spec &&
    rpmbuild --quiet -D '_topdir /root' -bb system.spec && rpm -i RPMS/*/system-*.rpm &&
    mkdir -p /etc/dnf/vars && echo 9 >/etc/dnf/vars/releasever";

/// The declarations of the system's policy that our module refers to.
const POLICY: &str = "\
    (class process2 (nnp_transition)) (type init_t) (type initrc_t) (type cluster_t)
    (class file (read)) (classorder (file process2)) (sid kernel) (sidorder (kernel))
    (user system_u) (role object_r)
    (type cluster_exec_t) (type cluster_unit_file_t) (type cluster_var_run_t)
    (type cluster_var_log_t) (typeattribute any) (typeattributeset any (all))
    (roletype object_r any) (userrole system_u object_r) (sensitivity s0) (sensitivityorder (s0))
    (userlevel system_u (s0)) (userrange system_u ((s0) (s0))) (allow any self (file (read)))
    (sidcontext kernel (system_u object_r cluster_exec_t ((s0) (s0))))";

/// Prints the programs that neither the module nor a scriptlet labels for the domain `cluster_t`.
const UNLABELLED: &str = r"
    secilc -M true -o /root/policy -f /root/contexts /root/policy.cil \
        /usr/share/selinux/packages/clusterd.cil &&
    { grep cluster_exec_t /root/contexts | cut -f 1
    rpm -qp --qf '%{POSTIN}\n' /root/1/*.rpm | sed -n 's/.*for program in \(.*\); do/\1/p' |
        xargs printf '/usr/sbin/%s\n'; } >/root/patterns &&
    ! rpm -qlp /root/1/*.rpm | grep ^/usr/sbin/ | grep -vxEf /root/patterns";

const CLUSTER_CONF: &str = r#"<cluster name="one" config_version="1"><clusternodes>
    <clusternode name="iscsi1" nodeid="1"/></clusternodes></cluster>"#;

fn build(programs: &Path, version: &str, out: &Path) {
    let mut command = Command::new(Path::new(SOURCE).join("packaging/rpm"));
    // Compression would take most of the time.
    command.args(["--define", "_binary_payload w.ufdio"]).env("VERSION", version);
    let made =
        command.envs([("PROGRAMS", programs), ("LIBRARIES", programs), ("OUT", out)]).output();
    let made = made.expect("it is a program");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

fn host(scratch: &Path) -> Machines {
    let programs = programs();
    let mut image = Image::default()
        .with("/etc/corosync/corosync.conf", COROSYNC_CONF, 0o644)
        .with("/root/policy.cil", POLICY, 0o644)
        .copy(&built(TOO_OLD).programs.join("clusterd"), "/root/old-clusterd");
    for version in ["1", "2"] {
        build(&programs, version, &scratch.join(version));
        image = image.copy(&scratch.join(version), &format!("/root/{version}"));
    }
    image.rpm = true;
    let mut hosts = Machines::new(&image, 1);
    hosts.boot(0, &[]);
    let _ = hosts.run_ok(0, SYSTEM);
    // As on RHEL, no file names the directory of the system, so the linker searches it last.
    let _ = hosts.run_ok(0, "rm /etc/ld.so.conf.d/*.conf && ldconfig");
    hosts
}

/// All packages refuse while an old daemon runs, and accept after it has stopped.
fn old_daemon_prevents_the_upgrade(hosts: &Machines) {
    let start = "cp --remove-destination /root/old-clusterd /usr/sbin/clusterd && \
                 systemctl restart clusterd && cman_tool wait";
    let _ = hosts.run_ok(0, start);
    let state = "rpm -qa | sort && pidof clusterd";
    let before = hosts.run_ok(0, state);
    let output = hosts.run_ok(0, "! rpm -U /root/2/*.rpm 2>&1");
    assert!(output.contains("iscsi1 (0.4.0)\nupgrade it to 0.5 first"), "{output}");
    assert_eq!(hosts.run_ok(0, state), before);
    let _ = hosts.run_ok(0, "systemctl stop clusterd && rpm --reinstall /root/1/*.rpm");
}

#[test]
#[ignore = "root"]
fn rpm_packages_are_installed_upgraded_and_removed() {
    let scratch = Scratch::new("cluster-rpm").expect("the temporary directory is writable");
    let hosts = host(scratch.path());
    let run = |line: &str| {
        let output = hosts.run_ok(0, &format!("exec 2>&1; {line}"));
        assert!(!output.contains("scriptlet fail"), "{line}: {output}");
        output
    };
    run("systemctl start corosync pacemaker");
    hosts.until(0, WORKS);
    let running = run(PROCESSES);
    run("dnf -qy install /root/1/*.rpm && test -f /etc/sysconfig/cman -a -f /usr/lib64/libcman.so");
    assert_eq!(run(PROCESSES), running, "the installation stops nothing");
    // The linker of RHEL has /usr/lib64 built in, and that of this host /usr/lib.
    run("ln -s ../lib64/libcluster_abi.so.1 /usr/lib");
    run("systemctl is-enabled cman.target && ! systemctl is-enabled clusterd");
    run("! rpm -q --provides libcluster1 | grep libcpg");
    run("corosync-quorumtool -s && ! ldconfig -p | grep /clusterd/");
    run("test $(stat -c %a /etc/sysconfig/cman) = 640");
    run("test -s /usr/lib/firewalld/services/clusterd.xml");
    assert_eq!(run(UNLABELLED), "");
    // The package of Corosync rotates this file.
    run("echo '/var/log/cluster/corosync.log {\n}' >/etc/logrotate.d/rhel && \
         mkdir -p /var/log/cluster && touch /var/log/cluster/corosync.log && \
         logrotate --debug /etc/logrotate.d/clusterd /etc/logrotate.d/rhel");

    // Under Pacemaker, packages neither restart nor remove the daemon.
    run("cluster engine clusterd");
    hosts.until(0, WORKS);
    run("grep /lib64/clusterd/libcpg /proc/$(pidof pacemakerd)/maps");
    let running = run(PROCESSES);
    assert!(run("rpm --reinstall /root/1/*.rpm").contains("was not restarted"));
    let refused = hosts.run(0, "rpm -e --nodeps clusterd libcluster1");
    assert!(refused.stderr.contains("cluster engine corosync"), "{refused:?}");
    run("rpm -q clusterd libcluster1");
    assert_eq!(run(PROCESSES), running);

    // With a `cluster.conf`, `cluster upgrade` uses dnf, and the daemon restarts.
    run("systemctl stop corosync");
    hosts.write(0, "/etc/cluster/cluster.conf", CLUSTER_CONF);
    run("cluster engine clusterd");
    old_daemon_prevents_the_upgrade(&hosts);
    run("systemctl start cman.target");
    assert!(run("cluster upgrade --force /root/1/*.rpm").contains("iscsi1: up to date"));
    run("cluster upgrade --force /root/2/*.rpm");
    assert_eq!(run("rpm -q --qf '%{VERSION}' clusterd fenced"), "22");
    assert_eq!(run("readlink /proc/$(pidof clusterd)/exe"), "/usr/sbin/clusterd\n");

    run("rpm -e $(rpm -qa | grep -v ^system) && ! pidof clusterd fenced");
    run("test -s /etc/cluster/cluster.conf && test -z \"$(find /etc/systemd /etc/ld.so.conf.d \
         -xtype l -o -name '*clusterd*' | grep -E 'cluster|cman|fenced|qdisk|rgman|corosync')\"");
    run("systemctl start corosync pacemaker");
    hosts.until(0, WORKS);
}
