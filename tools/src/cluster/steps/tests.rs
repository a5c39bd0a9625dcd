use super::*;
use crate::cluster::backend::RealCluster;
use crate::cluster::remote;

/// Steps that use a script in place of `ssh`.
fn with_ssh<T>(script: &str, work: impl FnOnce(&mut Steps<'_>) -> T) -> T {
    remote::tests::with_ssh(script, |remote| {
        let (cluster, options) =
            (RealCluster::new(remote.clone()), StepOptions { dry_run: false, seconds: 9 });
        work(&mut Steps::new(&cluster, remote, options, &mut Vec::new()))
    })
}

/// `sshd` may end before `systemctl` has returned.
#[test]
fn a_connection_that_ends_with_the_host_is_no_failure() {
    let end = "echo 'Connection to other closed by remote host.' >&2; exit 255";
    let rebooted = with_ssh(&format!("printf '\\036'; {end}"), |steps| steps.reboot("other"));
    assert_eq!(rebooted, Ok(()));
    let failed = with_ssh(end, |steps| steps.reboot("other")).unwrap_err();
    assert!(failed.why.ends_with("closed by remote host."), "no command has started: {failed}");
    let refused = "printf '\\036'; echo 'Access denied' >&2; exit 1";
    assert!(with_ssh(refused, |steps| steps.reboot("other")).is_err());
}

#[test]
fn a_step_runs_again_if_its_connection_is_lost() {
    let script = "printf '\\036'; test -e $log || { touch $log; exit 255; }";
    let ran = with_ssh(script, |steps| steps.run(&["other".to_owned()], "true"));
    assert_eq!(ran, Ok(()));
}

#[test]
fn a_wait_prints_what_is_missing_and_ends() {
    let mut out = Vec::new();
    let cluster = RealCluster::new(Remote::new("false", false, []));
    let options = StepOptions { dry_run: false, seconds: 0 };
    let mut steps = Steps::new(&cluster, &cluster.remote, options, &mut out);
    steps.detail = Detail::Waits;
    let failed = steps.wait("it rains", || Some("the sun shines".to_owned())).unwrap_err();
    assert_eq!(failed.why, "timed out after 0 s: the sun shines");
    steps.seconds = 600;
    let mut left = vec!["two", "one"];
    assert_eq!(steps.wait("all is done", || left.pop().map(str::to_owned)), Ok(()));
    let output = String::from_utf8(out).expect("it is text");
    let lines: Vec<&str> = output.lines().skip(1).collect();
    assert_eq!(lines, ["waiting until all is done (at most 600 s)", "  one", "  two"]);
}

#[test]
fn a_dry_run_changes_nothing() {
    let mut out = Vec::new();
    let cluster = RealCluster::new(Remote::new("false", false, []));
    let options = StepOptions { dry_run: true, seconds: 0 };
    let mut steps = Steps::new(&cluster, &cluster.remote, options, &mut out);
    let hosts = ["other".to_owned()];
    assert_eq!(steps.run(&hosts, "false"), Ok(()));
    assert_eq!(steps.write(&hosts, "/nowhere", b""), Ok(()));
    assert_eq!(steps.wait("never", || Some(String::new())), Ok(()));
    assert!(String::from_utf8_lossy(&out).starts_with("other: false\n"));
}
