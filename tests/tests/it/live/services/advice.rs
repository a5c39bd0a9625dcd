//! Runs the commands that `cluster status`, `cluster check` and the managers recommend, in the
//! state that leads to them. All commands are read from the output.

use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::super::LISTING1;
use super::super::adopt::with_ssh;
use super::super::systemd::node;
use super::units::{PAGE, SERVICE, with_managers};

/// A fence device that fails while `/run/broken` exists.
const AGENT: &str = r#"#!/bin/sh
case "$*" in *metadata*)
    echo '<resource-agent name="fence_switch"><parameters/><actions><action name="off"/>'
    echo '<action name="status"/></actions></resource-agent>'
    exit ;;
esac
test ! -e /run/broken || { echo "the device is broken" >&2; exit 1; }
"#;

/// A time service that is installed and turned off.
const CLOCK: &str =
    "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n";

/// Replaces `cluster` on a host whose clock is wrong until a time service runs. All hosts of the
/// test have the clock of this machine.
const WRONG_CLOCK: &str = r#"#!/bin/sh
if test "$1" != look || systemctl -q is-active clock; then exec /root/cluster "$@"; fi
/root/cluster "$@" | sed 's/"clock":[0-9]*/"clock":1/'
"#;

/// Kills a manager, and prevents its restart.
const CRASH: &str = r"d=/run/systemd/system/rgmanager.service.d
mkdir -p $d && printf '[Service]\nRestart=no\n' >$d/once.conf && systemctl daemon-reload
systemctl kill -s KILL rgmanager";

/// Restarts the daemon as that of another release, whose number has the same length.
const OTHER_RELEASE: &str = r#"release=$(clusterd --version | cut -d ' ' -f 2)
cp /usr/sbin/clusterd /root
old=$(echo "$release" | sed 's/\./\\./g') new=$(echo "$release" | tr 0-9 9)
sed -i "s/$old/$new/g" /usr/sbin/clusterd && systemctl restart clusterd
cp --remove-destination /root/clusterd /usr/sbin"#;

/// A state that needs an operator.
struct Problem {
    /// The host that has the problem, and a command that causes it.
    cause: (usize, &'static str),
    /// The host and the command that show it.
    shown: (usize, &'static str),
    problem: &'static str,
    /// Text of the remedy. `{}` stands for the command.
    remedy: &'static str,
    /// The host and the line that an operator types. `{}` stands for the command in the remedy.
    typed: (usize, &'static str),
}

const STATUS: &str = "cluster status";
/// Prints the remedies of all problems, also of those that an operator has caused on purpose.
const TOP: &str = "cman_tool top --once";
const CHECK: &str = "cluster check";

const PROBLEMS: [Problem; 14] = [
    Problem {
        cause: (0, "clusvcadm -Z www"),
        shown: (1, TOP),
        problem: "service:www is frozen",
        remedy: "{}",
        typed: (1, "{}"),
    },
    Problem {
        cause: (0, "cluster standby iscsi2"),
        shown: (0, TOP),
        problem: "iscsi2 is in standby",
        remedy: "{}",
        typed: (0, "{}"),
    },
    Problem {
        cause: (0, "cluster maintenance on"),
        shown: (0, TOP),
        problem: "the cluster is in maintenance mode",
        remedy: "{}",
        typed: (0, "{}"),
    },
    Problem {
        cause: (0, "touch /run/broken; ! fence_tool check"),
        shown: (1, STATUS),
        problem: "could not be fenced if",
        remedy: "repair the device, then test it with: {}",
        typed: (0, "rm /run/broken; {}"),
    },
    Problem {
        cause: (0, "touch /run/broken"),
        shown: (0, CHECK),
        problem: "PROBLEM iscsi1: it cannot fence iscsi1 and iscsi2 with switch",
        remedy: "repeat {} on it until it succeeds; see /usr/share/doc/clusterd/docs/fencing.md",
        typed: (0, "! {} && rm /run/broken && {}"),
    },
    Problem {
        cause: (0, "systemctl stop fenced"),
        shown: (1, STATUS),
        problem: "iscsi1 runs services without fencing",
        remedy: "on iscsi1: {}",
        typed: (0, "{}"),
    },
    Problem {
        cause: (1, "systemctl stop fenced"),
        shown: (0, CHECK),
        problem: "PROBLEM iscsi2: fenced is not running, so the node cannot fence other nodes",
        remedy: "{}",
        typed: (1, "{}"),
    },
    Problem {
        cause: (1, "systemctl stop rgmanager"),
        shown: (0, CHECK),
        problem: "WARNING iscsi2: rgmanager is not running, so the node cannot run services",
        remedy: "{}",
        typed: (1, "{}"),
    },
    Problem {
        cause: (0, CRASH),
        shown: (1, STATUS),
        problem: "service:www runs unwatched",
        remedy: "on iscsi1: {}",
        typed: (0, "{}"),
    },
    Problem {
        cause: (1, "systemctl stop clusterd"),
        shown: (0, STATUS),
        problem: "iscsi2 is down",
        remedy: "to bring it back: {}",
        typed: (0, "{}"),
    },
    Problem {
        cause: (1, "systemctl stop clusterd"),
        shown: (1, STATUS),
        problem: "the cluster daemon of this node does not answer",
        remedy: "{}, or find the cause with: cluster check --here",
        typed: (1, "{}"),
    },
    Problem {
        cause: (1, "systemctl stop clusterd"),
        shown: (0, CHECK),
        problem: "PROBLEM iscsi2: clusterd is not running",
        remedy: "{}",
        typed: (1, "{}"),
    },
    Problem {
        cause: (1, OTHER_RELEASE),
        shown: (0, CHECK),
        problem: "WARNING iscsi2: its daemon still runs release ",
        remedy: "restart it: {}",
        typed: (1, "{}"),
    },
    Problem {
        cause: (1, "mv /usr/sbin/cluster /root && cp /root/wrong-clock /usr/sbin/cluster"),
        shown: (0, CHECK),
        problem: "WARNING iscsi2: its clock is ",
        remedy: "{}",
        typed: (1, "{}"),
    },
];

/// `version EDIT` changes `cluster.conf` with `sed`, and activates it as the next version.
const VERSION: &str = r#"#!/bin/sh
f=/etc/cluster/cluster.conf
next=$(($(cman_tool version | sed 's/.* //') + 1))
sed -i -e "s/config_version=\"[0-9]*\"/config_version=\"$next\"/" -e "$1" $f && cman_tool version -r
"#;

/// Two nodes with a service and a fence device, which can log in to each other.
fn image(scratch: &Scratch) -> Image {
    let programs = programs();
    let method = |node: &str| {
        format!(
            "<fence><method name=\"1\"><device name=\"switch\" port=\"{node}\"/></method></fence>"
        )
    };
    let device = "<fencedevices><fencedevice name=\"switch\" agent=\"fence_switch\"/>";
    let conf = LISTING1.replacen("<fence/>", &method("iscsi1"), 1);
    let conf = conf.replacen("<fence/>", &method("iscsi2"), 1);
    let conf = conf.replace("<fencedevices/>", &format!("{device}</fencedevices>"));
    let mut image = with_managers(node(Some(&conf.replace("<rm/>", SERVICE))));
    for program in ["cman_keygen", "corosync-objctl"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    image.managers = true;
    let image = image
        .with("/etc/systemd/system/page.service", PAGE, 0o644)
        .with("/usr/sbin/fence_switch", AGENT, 0o755)
        .with("/usr/sbin/version", VERSION, 0o755)
        .with("/root/wrong-clock", WRONG_CLOCK, 0o755)
        .with("/usr/lib/systemd/ntp-units.d/10-clock.list", "clock.service\n", 0o644)
        .with("/etc/systemd/system/clock.service", CLOCK, 0o644);
    with_ssh(image, scratch.path())
}

/// Causes a problem, runs what its remedy recommends, and waits until it is gone.
fn resolve(hosts: &Machines, it: &Problem) {
    let Problem { cause, shown: (host, tool), problem, remedy, typed: (at, typed) } = it;
    let _ = hosts.run_ok(cause.0, cause.1);
    hosts.until(*host, &format!("{tool} | grep '{problem}'"));
    let output = hosts.run(*host, tool).stdout;
    let mut lines = output.lines().skip_while(|line| !line.contains(problem)).skip(1);
    // The others print the reason first.
    let line = match *tool {
        CHECK => lines.next().map(str::trim),
        _ => lines.find_map(|line| line.trim().strip_prefix("To do: ")),
    };
    let line = line.unwrap_or_else(|| panic!("{problem} has no remedy: {output}"));
    let (before, after) = remedy.split_once("{}").expect("it has a command");
    let command = line.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
    let command = command.unwrap_or_else(|| panic!("{remedy:?} is expected: {line}"));
    let _ = hosts.run_ok(*at, &typed.replace("{}", command));
    hosts.until(*host, &format!("! {tool} | grep '{problem}'"));
}

/// Waits until a command prints this text, and runs the command that follows it.
fn follow(hosts: &Machines, shown_by: &str, text: &str) {
    let line = format!("{shown_by} 2>&1 | grep -o '{text}.*' | tail -n 1");
    hosts.until(0, &format!("{line} | grep ."));
    let advice = hosts.run_ok(0, &line);
    let command = advice.trim().strip_prefix(text).expect("the line begins with the text");
    let _ = hosts.run_ok(0, command);
}

#[test]
#[ignore = "root"]
fn recommended_commands_of_the_managers_work() {
    let scratch = Scratch::new("cluster-advice").expect("the temporary directory is writable");
    let image = image(&scratch);
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    (0..2).for_each(|host| drop(hosts.run_ok(host, "systemctl start ssh")));
    hosts.until(0, "clustat | grep started");
    // The manager does not warn before it has received the state of the fence domain.
    let warning = "this node is not in the fence domain";
    let _ = hosts.run_ok(0, &format!("! journalctl -t rgmanager | grep '{warning}'"));

    let _ = hosts.run_ok(0, "systemctl stop fenced");
    follow(&hosts, "fence_tool confirm iscsi2", "fenced does not run here: ");
    let joined = "fence_tool ls | grep '^members       1 2 $'";
    hosts.until(0, joined);

    let _ = hosts.run_ok(0, "fence_tool leave");
    follow(&hosts, "fence_tool restart", "this node is not in the fence domain: ");
    hosts.until(0, joined);

    let _ = hosts.run_ok(0, "fence_tool leave");
    let on_first = "clustat | grep 'iscsi1 .* started'";
    let _ = hosts.run_ok(0, &format!("clusvcadm -r www -m iscsi1 || {on_first}"));
    follow(&hosts, "journalctl -t rgmanager -o cat", "and this node is not in the fence domain: ");
    hosts.until(0, joined);
    for problem in &PROBLEMS {
        resolve(&hosts, problem);
        hosts.until(0, on_first);
    }
}
