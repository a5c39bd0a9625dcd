//! Commands under `cluster-lock`: they behave as under `flock`, and all their processes end with
//! the lock.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use lab::{Lab, Ran, Setup, programs};
use testbed::process::Process;

use super::Cgroups;

/// The first node is quorate alone. The second one never starts.
const CONF: &str = "<cluster name=\"locks\" config_version=\"1\">\
                    <clusternodes><clusternode name=\"iscsi1\" nodeid=\"1\" votes=\"2\"/>\
                    <clusternode name=\"iscsi2\" nodeid=\"2\"/></clusternodes></cluster>";

/// One host with `fenced`.
struct Host {
    _fenced: Process,
    lab: Lab,
    _cgroups: Cgroups,
}

impl Host {
    fn new() -> Self {
        let mut lab = Lab::new(&Setup::new(CONF, 1));
        // The hosts have a PID namespace and mounts of their own.
        assert_eq!(lab.run(0, "mount -t proc proc /proc").code, Some(0));
        lab.start_all();
        let mut fenced = Command::new(programs().join("fenced"));
        lab.home(0).settle(&mut fenced);
        let fenced = lab.spawn(0, fenced.stdin(Stdio::null()).stderr(Stdio::null()));
        let host = Self { _fenced: fenced, lab, _cgroups: Cgroups };
        host.run_ok("fence_tool join -t 30 -w 30");
        host
    }

    /// Runs a shell command in the directory for temporary files.
    fn run(&self, line: &str) -> Ran {
        self.lab.run(0, &format!("cd {} && {line}", self.lab.scratch().display()))
    }

    fn run_ok(&self, line: &str) -> String {
        let ran = self.run(line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    }

    /// Runs the remedy for the missing node, and waits until locks are granted.
    fn confirm(&self) {
        let remedy = "cluster-lock --list | grep -o 'cluster fence confirm .*'";
        self.run_ok(&format!("until {remedy} >remedy && sh remedy; do sleep 0.1; done"));
        self.run_ok("cluster-lock first true");
    }
}

/// Ctrl-C ends the loop of a shell.
const CTRL_C: &str = "setsid -w env --default-signal bash -c 'for n in 1 2; do echo $n; \
                      LOCK sh -c \"kill -INT -$$; kill -INT \\$\\$\"; done' | cat";

/// Command lines in which `LOCK` stands for either program and its lock.
const LINES: [&str; 10] = [
    "LOCK -c 'echo $((1 + 2)); exit 7'",
    "LOCK sh -c 'kill -TERM $$'",
    "LOCK sh -c 'echo $#' sh $(seq 30000)",
    "echo input | LOCK cat",
    "echo typed | script -qec \"LOCK sed -n 's/^/read /p;q'\" /dev/null | grep read",
    "trap '' HUP; LOCK sh -c 'kill -HUP $PPID $$; echo as under nohup'",
    "LOCK -c \"$(echo LOCK | sed 's/ / -n -E 9 /') true\"",
    "LOCK -c \"$(echo LOCK | sed 's/ / -w 2 /') true\"",
    CTRL_C,
    // A daemon that closes the output does not keep the caller waiting.
    "LOCK sh -c 'echo started; sleep 100 >/dev/null 2>&1 9>&- &' 9>&1 | cat",
];

#[test]
#[ignore = "root"]
fn commands_behave_as_under_flock() {
    let host = Host::new();
    // A job that runs nowhere must not look like one that runs elsewhere, unless `-E` says so.
    for (options, code) in [
        ("-n", 75),
        ("-w 0.5", 75),
        ("-nq -E 9", 9),
        ("-w 0.5 -E 0", 0),
        ("-n -E 0 --blocked-exit-code 75", 75),
    ] {
        let blocked = host.run(&format!("cluster-lock {options} job true"));
        assert!(blocked.code == Some(code) && !blocked.stderr.is_empty(), "{options}: {blocked:?}");
    }
    host.confirm();
    let quiet = host.run("cluster-lock job cluster-lock --nowait --quiet job true");
    assert_eq!((quiet.code, quiet.stderr.as_str()), (Some(1), ""));
    for line in LINES {
        let [theirs, ours] = ["flock file", "cluster-lock job"].map(|lock| {
            let Ran { code, stdout, .. } = host.run(&line.replace("LOCK", lock));
            (code, stdout)
        });
        assert_eq!(ours, theirs, "{line}");
        assert!(ours.0 != Some(0) || !ours.1.is_empty(), "{line} has no effect");
    }

    let program = host.lab.scratch().join("cluster-lock");
    fs::copy(programs().join("cluster-lock"), program).expect("it is built");
    for dir in [host.lab.scratch(), host.lab.home(0).dir()] {
        fs::set_permissions(dir, Permissions::from_mode(0o755)).expect("it is ours");
    }
    let user = "setpriv --reuid=65534 --regid=65534 --clear-groups ./cluster-lock";
    let list =
        host.run_ok(&format!("cluster-lock \"$(printf 'a\\033b')\" env S3CRET=1 {user} --list"));
    assert!(list.contains(r"a\x1bb") && list.contains("  env ...\n"), "{list}");
    assert_eq!(host.run(&format!("{user} job true")).stderr, "cluster-lock: only root may lock\n");
}

/// Prints its process id, and keeps running.
const JOB: &str = "echo $$; exec sleep 100";

/// Runs its arguments without the inherited files, as `sudo` and daemons do.
const CLOSE: &str = "for file in $(seq 3 30); do eval \"exec $file>&-\"; done; exec \"$@\"";

/// Runs its arguments outside of their cgroup, as `su` does with `pam_systemd`.
const MOVE: &str = "own=$(findmnt -fnt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)\n\
                    echo $$ >\"${own%/cluster-lock-*}/cgroup.procs\" && exec \"$@\"";

/// Commands whose job leaves the process group, or outlives or disables its `cluster-lock`.
const ESCAPES: [&str; 11] = [
    "su nobody -s /bin/sh -c 'sh job'",
    "sh -c 'timeout 100 sh job; true'",
    "setsid -f bash close sh job",
    "sh -c 'sh move setsid -f bash close sh job; sleep 100'",
    "sh move setsid -f bash close sh job",
    "sh -c 'trap \"\" TERM; setsid sh job'",
    "sh -c 'kill -STOP $PPID; setsid sh job'",
    "sh -c 'kill -KILL $PPID; sh move setsid sh job; true'",
    "sh -c '. ./front; kill -STOP $front; setsid sh job'",
    "sh -c '. ./front; kill -KILL $front; sh move setsid -f bash close sh job'",
    "sh late",
];

/// Sets `front` to the process id of the `cluster-lock` that the caller has started.
const FRONT: &str = "front=$(cat front-$CLUSTER_LOCK)";

/// Starts a job outside of the cgroup after `cluster-lock` has returned.
const LATE: &str = ". ./front; (while kill -0 $front 2>/dev/null; do sleep 0.05; done\n\
                    sh move setsid -f bash close sh job) &";

#[test]
#[ignore = "root"]
fn all_processes_of_a_command_keep_its_lock_and_end_with_it() {
    let host = Host::new();
    host.confirm();
    fs::set_permissions(host.lab.scratch(), Permissions::from_mode(0o755)).expect("it is ours");
    for (name, text) in
        [("job", JOB), ("close", CLOSE), ("move", MOVE), ("front", FRONT), ("late", LATE)]
    {
        fs::write(host.lab.scratch().join(name), text).expect("the directory is ours");
    }
    for (number, command) in ESCAPES.iter().enumerate() {
        // The shell collects the exit status, so that no zombie is left.
        let lock =
            format!("sh -c 'echo $$ >front-l{number}; exec \"$@\"' sh cluster-lock l{number}");
        let start = format!("setsid -f sh -c '\"$@\"; true' sh {lock} -- {command} >pid{number}");
        host.run_ok(&format!("{start}; until test -s pid{number}; do sleep 0.05; done"));
    }
    for (number, command) in ESCAPES.iter().enumerate() {
        assert_eq!(host.run(&format!("cluster-lock -n l{number} true")).code, Some(1), "{command}");
    }
    let records = host.lab.home(0).dir().join("locks");
    let cgroups = host.run_ok(&format!("sed -n 's/^cgroup //p' {}/*", records.display()));
    assert_eq!(host.run_ok("fence_tool leave -w 30"), "");
    for (number, command) in ESCAPES.iter().enumerate() {
        let state = host.run(&format!("grep ^State: /proc/$(cat pid{number})/status")).stdout;
        assert!(state.is_empty() || state.contains("zombie"), "{command}: {state}");
    }
    let left: Vec<&str> = cgroups.lines().filter(|it| fs::exists(it).unwrap_or(true)).collect();
    assert_eq!((cgroups.lines().count(), left), (ESCAPES.len(), Vec::new()));
}

#[test]
#[ignore = "root"]
fn a_user_signal_reaches_the_command() {
    let host = Host::new();
    host.confirm();
    let job = "trap 'exit 7' USR1; touch ready; while sleep 0.05; do :; done";
    let send = "until test -e ready; do sleep 0.05; done; kill -USR1 $!; wait $!";
    let ran = host.run(&format!("{{ cluster-lock job -c \"{job}\" >/dev/null 2>&1 & {send}; }}"));
    assert_eq!(ran.code, Some(7), "{ran:?}");
}

#[test]
#[ignore = "root"]
fn the_number_is_not_older_than_the_proof_that_allowed_the_grant() {
    let host = Host::new();
    host.run_ok("setsid -f cluster-lock job -c 'echo $CLUSTER_LOCK_NUMBER' >number 2>&1");
    host.run_ok("until cluster-lock --list | grep -q '^job'; do sleep 0.05; done");
    // The absent node may grant locks until it is stopped.
    let now: u64 = host.run_ok("date +%s%3N").trim().parse().expect("a number");
    host.confirm();
    let number = host.run_ok("until test -s number; do sleep 0.05; done; cat number");
    assert!(number.trim().parse::<u64>().expect("a number") >= now, "{number} {now}");
}

#[test]
#[ignore = "root"]
fn holders_and_waiting_requests_survive_a_crash_of_the_cluster_daemon() {
    let mut host = Host::new();
    host.confirm();
    let holder = "touch held; until test -e end; do sleep 0.05; done; echo holder";
    host.run_ok(&format!("setsid -f cluster-lock job -c '{holder}' >>out 2>&1"));
    host.run_ok("until test -e held; do sleep 0.05; done");
    host.run_ok("setsid -f cluster-lock job echo waiter >>out 2>&1");
    let are_listed = "until test $(cluster-lock --list | grep -c ^job) = 2; do sleep 0.05; done";
    host.run_ok(are_listed);
    host.lab.kill(0);
    host.lab.start(0, &[]);
    // It refuses until it has noticed the new daemon.
    host.run_ok("until fence_tool join -t 30 -w 30; do sleep 0.05; done");
    host.run_ok(are_listed);
    host.confirm();
    let out = host.run_ok("touch end; until grep -q waiter out; do sleep 0.05; done; cat out");
    assert_eq!(out, "holder\nwaiter\n");
}

mod long {
    use super::{CTRL_C, Host};

    #[test]
    #[ignore = "root"]
    fn ctrl_c_ends_the_loop_of_a_shell() {
        let host = Host::new();
        host.confirm();
        assert_eq!(host.run(&CTRL_C.replace("LOCK", "cluster-lock job")).stdout, "1\n");
    }
}
