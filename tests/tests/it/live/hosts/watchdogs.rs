//! `cluster setup --fence watchdog` and `cluster fence add watchdog`. Each host has a `/dev` of its
//! own without a watchdog, and a `modprobe` that only links a stand-in there.

use std::path::Path;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use kernel::stand_in::{Driver, StandIn};
use tempfile::TempDir;

use super::Hosts;

/// Prepares a host. It has `softdog` while `/etc/softdog` exists, and is a virtual machine. The
/// stand-in covers the real `modprobe`, so that no `PATH` leads to that.
const PREPARE: &str = r#"set -e
mkdir /run/dev && mount -t tmpfs -o mode=755 dev /run/dev
for name in null zero random urandom tty; do
    touch /run/dev/$name && mount --bind /dev/$name /run/dev/$name
done
for name in pts shm; do mkdir /run/dev/$name; mount --rbind /dev/$name /run/dev/$name; done
ln -s pts/ptmx /run/dev/ptmx && ln -s /proc/self/fd /run/dev/fd && cp -P /dev/std* /run/dev
mount --rbind /run/dev /dev
echo 'flags : hypervisor' >/run/cpuinfo && mount --bind /run/cpuinfo /proc/cpuinfo
mount -t tmpfs class /sys/class/watchdog && mount -t tmpfs modules /sys/module
rm -rf /etc/modules-load.d && cat >/run/modprobe <<'END'
#!/bin/sh
test -e /etc/softdog || { echo "modprobe: FATAL: Module softdog not found" >&2; exit 1; }
test "$*" != '--dry-run softdog' || exit 0
test "$*" = softdog && ln -sf "$(readlink /etc/softdog)" /dev/watchdog0 || exit 1
mkdir -p /sys/class/watchdog/watchdog0 /sys/module/softdog
echo 'Software Watchdog' >/sys/class/watchdog/watchdog0/identity
echo live >/sys/module/softdog/initstate
END
chmod +x /run/modprobe && mount --bind /run/modprobe "$(readlink -f /usr/sbin/modprobe)"
for real in /usr/sbin/modprobe $(command -v modprobe); do cmp /run/modprobe $real; done"#;

/// What systemd starts on a node.
const FENCED: &str = "until cman_tool wait -q 2>/dev/null; do sleep 0.2; done; fenced & \
                      until fence_tool join -t 30; do sleep 0.2; done; wait";

struct Site {
    hosts: Hosts,
    /// One for each node, and one that is unsuitable.
    watchdogs: Vec<(StandIn, Receiver<Instant>)>,
    dir: TempDir,
}

impl Site {
    fn new() -> Self {
        kit::need(Path::new("/usr/sbin/modprobe").exists(), "apt install kmod");
        let dir = TempDir::new().expect("the temporary directory is writable");
        let drivers = [Driver::Usual, Driver::Usual, Driver::Usual, Driver::WithoutMagicClose];
        let mount = |(driver, number): (Driver, usize)| {
            StandIn::mount(&dir.path().join(number.to_string()), driver).expect("root can")
        };
        // The hosts see only earlier mounts.
        let watchdogs = drivers.into_iter().zip(0..).map(mount).collect();
        let mut hosts = Hosts::blank(3);
        for host in 0..3 {
            hosts.fine(host, PREPARE);
            let line = format!("PATH={}:$PATH; {FENCED}", hosts.programs);
            hosts.place.start(host, "fenced", &line).expect("it is built");
        }
        hosts.serve();
        Self { hosts, watchdogs, dir }
    }

    /// Links the stand-in with this number to a path of a host.
    fn link(&self, host: usize, number: usize, path: &str) {
        self.hosts.fine(host, &format!("ln -sf {}/{number} {path}", self.dir.path().display()));
    }

    #[track_caller]
    fn fails(&self, line: &str, code: i32, text: &str) -> String {
        let ran = self.hosts.run(0, line);
        assert!(ran.code == Some(code) && ran.contains(text), "{line}: {ran:?}");
        ran.output
    }
}

#[test]
#[ignore = "root"]
fn a_new_cluster_gets_watchdogs_and_fails_over_in_the_printed_time() {
    let _alone = lab::alone();
    let mut site = Site::new();
    site.fails("cluster setup san node1 node2 --fence watchdog", 3, "need three votes");
    let setup = "cluster setup san node1 node2 node3 --fence watchdog";
    site.link(0, 0, "/dev/watchdog0");
    site.link(1, 1, "/etc/softdog");
    site.fails(setup, 3, "PROBLEM node3: it has no watchdog, and cannot load softdog");
    site.link(2, 2, "/etc/softdog");
    let refusal = site.fails(setup, 3, "node1 node2 node3: it is a virtual machine");
    let setup = format!("{setup} {}", refusal.split("migrated, add ").nth(1).expect(&refusal));
    let setup = setup.lines().next().unwrap_or_default();
    site.hosts.fine(0, &format!("{setup} --dry-run"));
    site.hosts.fine(1, "! ls /etc/cluster/cluster.conf && ! ls /dev/watchdog0");

    let output = site.hosts.fine(0, setup);
    assert!(output.contains("3 nodes checked, 0 problems, 0 warnings"), "{output}");
    assert!(output.contains("softdog on node2 and node3 cannot reset"), "{output}");
    assert!(output.contains("a failover takes 38 s"), "{output}");
    site.hosts.fine(2, "grep -x softdog /etc/modules-load.d/*.conf");
    let version = site.hosts.fine(0, "cman_tool version");
    site.hosts.fine(0, setup);
    assert_eq!(site.hosts.fine(0, "cman_tool version"), version);

    let cut = site.hosts.place.cut(2).expect("it is connected");
    let reset = site.watchdogs[2].1.recv_timeout(lab::TIMEOUT).expect("its watchdog expires");
    site.hosts.place.crash(2).expect("it runs");
    site.hosts
        .fine(0, "until cluster fence history | grep 'node3.*: fenced by'; do sleep 0.2; done");
    let took = cut.elapsed();
    println!("reset after {:?}, proof after {took:?}", reset - cut);
    assert!(took.abs_diff(Duration::from_secs(38)) < Duration::from_secs(3), "{took:?}");
    assert!(site.watchdogs[..2].iter().all(|(_, expiries)| expiries.try_recv().is_err()));
}

#[test]
#[ignore = "root"]
fn watchdogs_are_added_to_a_cluster_only_if_all_of_them_start() {
    let _alone = lab::alone();
    let mut site = Site::new();
    site.hosts.fine(0, "cluster setup san node1 node2 node3");
    site.hosts.until(0, "fence_tool ls | grep '^members *1 2 3'");
    let has_none = "! grep watchdog /etc/cluster/cluster.conf";
    for add in ["watchdog", "dog --agent watchdog", "dog --agent fenced_watchdog --node node2"] {
        site.fails(&format!("cluster fence add {add}"), 3, "node2: it has no watchdog");
    }
    site.fails("cluster fence add strip --node node1", 3, "the agent is missing");
    site.link(0, 0, "/etc/softdog");
    site.link(1, 1, "/dev/watchdog");
    site.link(2, 3, "/dev/watchdog0");
    site.fails("cluster fence add watchdog path=/dev/watchdog7", 3, "no watchdog /dev/watchdog7");
    site.fails("cluster fence add watchdog", 3, "it is a virtual machine");
    let typed = |answer: &str| {
        format!("echo {answer} | script -qec 'cluster fence add watchdog' /dev/null")
    };
    site.fails(&typed("no"), 3, "Type yes if you never pause");
    site.hosts.fine(0, has_none);

    site.fails(&typed("yes"), 1, "no magic close");
    site.hosts.fine(1, has_none);

    site.link(2, 2, "/dev/watchdog0");
    site.hosts.fine(2, "kill $(pidof fenced); while pidof fenced; do sleep 0.1; done");
    site.fails(&typed("yes"), 3, "node3: fenced, which feeds the watchdog, does not run");
    let line = format!("PATH={}:$PATH; {FENCED}", site.hosts.programs);
    site.hosts.place.start(2, "second fenced", &line).expect("it is built");
    site.hosts.until(2, "fence_tool ls | grep '^members *1 2 3'");
    let output = site.hosts.fine(0, &typed("yes"));
    assert!(output.contains("watchdog fences node1, node2 and node3"), "{output}");
    site.hosts.fine(1, "cluster fence check && grep 'path=./dev/watchdog\"' /etc/cluster/*.conf");
    let output = site.hosts.fine(1, "cluster fence change watchdog timeout=20");
    assert!(output.contains("a failover takes 58 s"), "{output}");
    assert!(site.watchdogs.iter().all(|(_, expiries)| expiries.try_recv().is_err()));
}
