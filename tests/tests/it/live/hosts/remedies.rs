//! Runs the commands that `cluster check` recommends. Each fault is caused on `node2` of two nodes,
//! and the command is read from the output.

use std::cell::RefCell;

use lab::managers::place::{self, Condition};

use super::Hosts;

const HERE: usize = 0;
const THERE: usize = 1;

/// A fault, and the way from its remedy to a healthy cluster.
struct Fault {
    /// Shell command on `node2` that causes the fault.
    cause: &'static str,
    finding: &'static str,
    /// Text of the remedy. `{}` stands for the command.
    remedy: &'static str,
    /// Shell command that an operator runs then. `{}` stands for the command in the remedy.
    typed: &'static str,
    host: usize,
}

/// A fault that the command resolves on this host without anything else.
const fn fault(
    host: usize,
    cause: &'static str,
    finding: &'static str,
    remedy: &'static str,
) -> Fault {
    Fault { cause, finding, remedy, typed: "{}", host }
}

/// Replaces the version in `cluster.conf`.
macro_rules! set_version {
    ($version:literal) => {
        concat!(
            "sed -i 's/config_version=\"[0-9]*\"/config_version=\"",
            $version,
            "\"/' /etc/cluster/cluster.conf"
        )
    };
}

/// Faults of disks, and of files that do not concern the running daemon.
const FILES: [Fault; 5] = [
    Fault {
        cause: "mount -t tmpfs -o size=64k none /var/lib/cluster && \
                ! head -c 1M /dev/zero 2>/dev/null >/var/lib/cluster/core",
        finding: "the file system of /var/lib/cluster is full",
        remedy: "free some space; {} shows the file system",
        typed: "{} | grep 100% && umount /var/lib/cluster",
        host: THERE,
    },
    fault(
        THERE,
        "chmod 644 /etc/cluster/key",
        "/etc/cluster/key is readable by other users than root",
        "{}",
    ),
    Fault {
        cause: "sed '/node1/d; s/.* node2/127.0.1.1 node2/' /etc/hosts >/run/names; \
                mount --bind /run/names /etc/hosts",
        finding: "it cannot resolve the name node1",
        remedy: "add a line \"{}\" to its /etc/hosts",
        typed: "echo '{}' >>/etc/hosts",
        host: THERE,
    },
    Fault {
        cause: ":",
        finding: "it resolves node2 to 127.0.1.1, which other hosts cannot reach",
        remedy: "in its /etc/hosts, replace 127.0.1.1: \"{}\"",
        typed: "names=$(sed 's/^127.0.1.1 .*/{}/' /etc/hosts); echo \"$names\" >/etc/hosts",
        host: THERE,
    },
    fault(
        THERE,
        "mount -t tmpfs none /var/log/cluster && mount -o remount,ro /var/log/cluster",
        "the file system of /var/log/cluster is read-only",
        "dmesg shows whether the disk has failed; if not: {}",
    ),
];

/// Different files on the two nodes. The running daemons show which one is right.
const CONFIGURATIONS: [Fault; 5] = [
    fault(
        THERE,
        set_version!("50"),
        "it has version 50 of the configuration, the others have 1",
        "if it is the right one, put it on a member, with a version above both, and run {} \
         there; else copy the file of another node, or the node cannot join after a restart",
    ),
    Fault {
        cause: "sed -i 's/wait_for_all=\"1\"//' /etc/cluster/cluster.conf",
        finding: "PROBLEM node2: its version 50 of the configuration differs from that of the \
                  others",
        remedy: "put the right file on a member, with a higher version, and run {} there: all \
                 others receive it",
        typed: concat!(set_version!("51"), " && {}"),
        host: HERE,
    },
    Fault {
        cause: "sed -i 's/<clusternodes>//' /etc/cluster/cluster.conf",
        finding: "Opening and ending tag mismatch",
        remedy: "correct the file, and check it with {}",
        typed: "! {} 2>/dev/null && cluster config restore 51 && {}",
        host: THERE,
    },
    fault(
        HERE,
        "sed -i 's/name=\"san\"/name=\"other\"/' /etc/cluster/cluster.conf",
        "PROBLEM node2: it has the configuration of cluster other instead of san",
        "on another node: {}",
    ),
    fault(
        HERE,
        "rm /etc/cluster/cluster.conf",
        "/etc/cluster/cluster.conf is missing",
        "on another node: {}",
    ),
];

/// Faults that keep the node out of the cluster.
const MEMBERSHIP: [&[Fault]; 3] = [
    &[
        Fault {
            cause: "cman_tool -w leave; python3 -c 'import socket, time; s = socket.socket(2, 2); \
                    s.bind((\"\", 5405)); print(flush=True); time.sleep(900)' </dev/null \
                    >/run/bound 2>&1 & until test -s /run/bound; do :; done",
            finding: "the ports of the cluster cannot be opened: another program uses UDP port",
            remedy: "stop the program that uses the port (see {}), or configure another one: <cman \
                     port=\"…\"/>",
            typed: "pid=$({} | sed -n 's/.*:5405 .*pid=\\([0-9]*\\).*/\\1/p'); kill $pid && \
                    while kill -0 $pid; do :; done 2>/dev/null",
            host: THERE,
        },
        fault(THERE, ":", "clusterd is not running", "{}"),
    ],
    &[
        Fault {
            cause: "cman_tool -w leave; $CLUSTER_SSH node1 'cman_tool -w leave; cman_tool -w join'",
            finding: "PROBLEM node1: the cluster is not quorate: services stay stopped",
            remedy: "bring node2 back; {} shows how many nodes are needed",
            typed: "{} | grep 'waiting for all nodes'",
            host: HERE,
        },
        fault(THERE, ":", "clusterd is not running", "{}"),
    ],
    // The file was corrected after the daemon had started.
    &[Fault {
        cause: concat!(
            "cp /etc/cluster/cluster.conf /run/right; cman_tool -w leave; ",
            set_version!("160"),
            "; cman_tool join; cp /run/right /etc/cluster/cluster.conf"
        ),
        finding: "its daemon runs, but the node is not a member: it waits for",
        remedy: "see its log: {}",
        typed: concat!(
            "{} | grep 'Raise config_version above 160 on a member, and run cman_tool version -r ",
            "there' && $CLUSTER_SSH node1 '",
            "sed -i s/config_version=.[0-9]*./config_version=\\\"161\\\"/ ",
            "/etc/cluster/cluster.conf; cman_tool version -r'"
        ),
        host: THERE,
    }],
];

/// Copies a file to the other node.
macro_rules! copy {
    ($file:literal) => {
        concat!("$CLUSTER_SSH node1 'umask 077; cat >", $file, "' <", $file)
    };
}

/// Missing and different keys. At the end, the cluster is about to change its key.
const KEYS: [Fault; 4] = [
    fault(HERE, "rm /etc/cluster/key", "/etc/cluster/key is missing", "on node1: {}"),
    // All nodes got a new key, and only one of them was restarted.
    fault(
        HERE,
        concat!(
            "cman_keygen /run/key && cat /run/key >/etc/cluster/key && ",
            copy!("/etc/cluster/key"),
            " && cman_tool -w leave && cman_tool join"
        ),
        "PROBLEM node1: its daemon has an older key than /etc/cluster/key",
        "restart it: {}",
    ),
    Fault {
        cause: "rm /etc/cluster/key; $CLUSTER_SSH node1 rm /etc/cluster/key",
        finding: "PROBLEM node1 node2: /etc/cluster/key is missing",
        remedy: "run {} on one node, and copy the file to the others; then run cman_tool leave on \
                 all nodes, and cman_tool join on all nodes",
        typed: concat!(
            "{} && ",
            copy!("/etc/cluster/key"),
            " && cman_tool -w leave && $CLUSTER_SSH node1 'cman_tool -w leave; cman_tool join' && \
             cman_tool join"
        ),
        host: THERE,
    },
    fault(
        HERE,
        concat!(
            "cman_keygen /etc/cluster/next && ",
            copy!("/etc/cluster/next"),
            " && sed -i -e 's, keyfile=, next_keyfile=\"/etc/cluster/next\"&,' \
             -e 's/config_version=\"[0-9]*\"/config_version=\"170\"/' /etc/cluster/cluster.conf && \
             cman_tool version -r && rm /etc/cluster/next"
        ),
        "/etc/cluster/next, the next key, is missing or differs from that of node1",
        "on node1: {}",
    ),
];

/// Causes these faults, waits until all are found, and runs what their remedies recommend.
fn resolve(hosts: &Hosts, faults: &[Fault]) {
    faults.iter().for_each(|fault| drop(hosts.fine(THERE, fault.cause)));
    let output = RefCell::new(String::new());
    // The daemons need some seconds to detect a network fault.
    let look = |_: &place::Hosts| {
        output.replace(hosts.run(HERE, "cluster check").output);
        let all = faults.iter().all(|fault| output.borrow().contains(fault.finding));
        Ok(Condition::when(all, &output.borrow()))
    };
    hosts.place.until(faults[0].finding, look).expect("it is found");
    let output = output.into_inner();
    for Fault { finding, remedy, typed, host, .. } in faults {
        let mut lines = output.lines().skip_while(|line| !line.contains(finding)).skip(1);
        let shown = lines.next().expect("it has a remedy").trim();
        let (before, after) = remedy.split_once("{}").expect("it has a command");
        let command = shown.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
        let command = command.unwrap_or_else(|| panic!("{remedy:?} is expected: {shown}"));
        let _ = hosts.fine(*host, &typed.replace("{}", command));
    }
    hosts.until(HERE, "cluster check | grep ' 0 problems'");
}

#[test]
#[ignore = "root"]
fn every_recommended_command_resolves_its_problem() {
    let _alone = lab::alone();
    let hosts = Hosts::new();
    let _ = hosts.fine(HERE, "cluster setup san node1 node2");
    resolve(&hosts, &FILES);
    CONFIGURATIONS.iter().for_each(|fault| resolve(&hosts, std::slice::from_ref(fault)));
    MEMBERSHIP.iter().for_each(|faults| resolve(&hosts, faults));
    KEYS.iter().for_each(|fault| resolve(&hosts, std::slice::from_ref(fault)));
}
