//! `cluster-lock` on real daemons: the lock of a host that lost its power is granted to another one
//! only after the fence device has stopped it, and locks survive a restart of all `fenced`.

mod commands;
mod descriptors;
mod partition;

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT};
use rustix::net::sockopt::socket_peercred;
use rustix::process::Pid;
use testbed::process;

const CONF: &str = "\
<cluster name=\"locks\" config_version=\"1\"><totem token=\"1000\"/>
<fence_daemon post_join_delay=\"3\"/><clusternodes>
<clusternode name=\"iscsi1\" nodeid=\"1\"><fence><method name=\"1\"><device name=\"switch\" \
port=\"iscsi1\"/></method></fence></clusternode>
<clusternode name=\"iscsi2\" nodeid=\"2\"><fence><method name=\"1\"><device name=\"switch\" \
port=\"iscsi2\"/></method></fence></clusternode>
<clusternode name=\"iscsi3\" nodeid=\"3\"><fence><method name=\"1\"><device name=\"switch\" \
port=\"iscsi3\"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices>
</cluster>";

/// Removes the empty cgroups that commands of crashed hosts leave on this machine. Must be dropped
/// after the lab.
struct Cgroups;

impl Drop for Cgroups {
    fn drop(&mut self) {
        let own = "$(findmnt -fnt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)";
        // Fails if there are none.
        let _ = Command::new("sh").args(["-c", &format!("rmdir {own}/cluster-lock-*")]).output();
    }
}

/// Waits until a file has this many lines with numbers, and returns them.
fn numbers(lab: &Lab, file: &Path, count: usize) -> Vec<u64> {
    let end = Instant::now() + TIMEOUT;
    loop {
        let text = fs::read_to_string(file).unwrap_or_default();
        let numbers: Vec<u64> = text.lines().filter_map(|line| line.parse().ok()).collect();
        if numbers.len() >= count {
            return numbers;
        }
        let list = lab.run(0, "cluster-lock --list");
        assert!(Instant::now() < end, "{numbers:?}\n{list:?}\n{}", lab.log(0));
    }
}

/// Process that serves a socket of a host.
pub(super) fn server(lab: &Lab, host: usize, socket: &str) -> Pid {
    let socket = UnixStream::connect(lab.home(host).dir().join(socket)).expect("it is served");
    socket_peercred(socket).expect("it is connected").pid
}

/// Kills the `fenced` of all hosts, and starts others. The cluster daemons continue.
fn restart_fenced(lab: &Lab, hosts: usize) {
    let end = Instant::now() + TIMEOUT;
    for host in 0..hosts {
        let _ = process::kill(server(lab, host, "fenced.sock"), end).expect("it is ours");
    }
    for host in 0..hosts {
        let daemon = server(lab, host, "clusterd.sock").as_raw_nonzero();
        let home = lab.home(host).dir().display();
        // In the namespaces of the host, where it has its boot id.
        let line = format!(
            "nsenter -t {daemon} -m -p -n -u setsid sh -c '. {home}/environment; fenced & \
             fence_tool join -t 30' </dev/null >>{home}/console 2>&1"
        );
        assert_eq!(lab.run(host, &line).code, Some(0), "host {host}");
    }
}

#[test]
#[ignore = "root"]
fn locks_survive_fenced_and_are_released_by_fencing() {
    let _cgroups = Cgroups;
    let lab = Lab::new(&Setup::new(CONF, 4));
    let rack = Rack::new(&lab);
    let file = lab.scratch().join("numbers");
    // Starts at each boot, as a unit would.
    let job = format!(
        "cluster-lock job -- sh -c 'echo $CLUSTER_LOCK_NUMBER >>{}; exec sleep infinity' &\n",
        file.display()
    );
    fs::write(lab.home(2).dir().join("also"), &job).expect("the directory is ours");
    rack.on(&[0, 1, 2]);
    let first = numbers(&lab, &file, 1);

    let is_busy = || {
        let busy = lab.run(0, "cluster-lock --nowait job -- true");
        let is_held = busy.stderr.contains("iscsi3 holds it: sh -c");
        assert_eq!(busy.code, Some(if is_held { 1 } else { 75 }), "{busy:?}");
        is_held
    };
    assert!(is_busy());
    restart_fenced(&lab, 3);
    // The new table contains the lock as soon as all nodes have reported.
    let end = Instant::now() + TIMEOUT;
    while !is_busy() {
        assert!(Instant::now() < end, "{:?}", lab.run(0, "cluster-lock --list"));
    }

    let _ = rack.crash(2);
    let command = format!("echo $CLUSTER_LOCK_NUMBER >>{}; exit 7", file.display());
    // `dlm_fenced` waits for the same proof.
    let both = format!(
        "cluster-lock job -- sh -c '{command}' & \
         printf 'node=3\\nfail_time=%s\\n' $(date +%s) | dlm_fenced && wait $!"
    );
    let ran = lab.run(0, &both);
    assert_eq!(ran.code, Some(7), "{ran:?}");
    // On a busy machine, the host has booted before the proof is read.
    let proofs = ["iscsi3 was fenced by iscsi1", "iscsi3 has rebooted since"];
    assert!(proofs.iter().any(|proof| ran.stderr.contains(proof)), "{ran:?}");
    assert_eq!(rack.stopped_by(2).len(), 1, "it was fenced before");
    // The host has booted, and starts its command again.
    let all = numbers(&lab, &file, 3);
    assert!(first[0] == all[0] && all.is_sorted_by(|one, other| one < other), "{all:?}");
}

#[test]
#[ignore = "root"]
fn blocked_locks_are_in_the_status_of_a_node_without_fenced() {
    let _cgroups = Cgroups;
    let lab = Lab::new(&Setup::new(CONF, 4));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    super::fencing::all_in(&lab, 3);
    let ran = lab.run(0, "cluster-lock job -- true");
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let fenced = server(&lab, 2, "fenced.sock");
    let _ = process::kill(fenced, Instant::now() + TIMEOUT).expect("it is ours");
    let shown = super::faults::until_shown(&lab, 2, "WARNING no lock is granted");
    assert!(shown.contains("on iscsi3: systemctl restart fenced"), "{shown}");
}

/// `dlm_controld` does not end its agents when it stops.
#[test]
#[ignore = "root"]
fn dlm_fenced_ends_with_its_caller() {
    let lab = Lab::new(&Setup::new(CONF, 1));
    let log = lab.scratch().join("agent.log");
    let log = log.display();
    // `cat` ends when the agent has closed its output.
    let line = format!(
        "(printf 'node=2\\nfail_time=1\\n' | dlm_fenced 2>{log} & \
         until grep -s 'fenced does not answer' {log}; do :; done) | cat"
    );
    let ran = lab.run(0, &line);
    assert_eq!(ran.code, Some(0), "{ran:?}");
}
