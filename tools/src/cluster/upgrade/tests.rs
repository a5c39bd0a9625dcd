use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::*;
use crate::scratch::Scratch;

/// Runs the command with programs that stand in for those of Debian. Returns its output.
fn run(files: &[String], simulate: bool) -> String {
    run_with_status("installed", files, simulate)
}

fn run_with_status(status: &str, files: &[String], simulate: bool) -> String {
    let query = format!("printf '{status} clusterd\\nnot-installed rgmanager\\n'; exit 1");
    let scratch = Scratch::new();
    for (name, text) in [
        ("dpkg-query", query.as_str()),
        ("apt-get", "test -n \"$NEEDRESTART_SUSPEND\" || echo Inst restarts; echo \"Inst $*\""),
    ] {
        let path = scratch.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("the directory is ours");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
    std::os::unix::fs::symlink("/usr/bin/sed", scratch.path().join("sed")).expect("it is ours");
    // The real programs are out of reach.
    let command = if simulate { Manager::Apt.pending(files) } else { Manager::Apt.upgrade(files) };
    let line = format!("PATH={}; {command}", scratch.path().display());
    let ran = Command::new("sh").args(["-c", &line]).output().expect("there is a shell");
    String::from_utf8(ran.stdout).expect("it is text")
}

#[test]
fn only_installed_packages_are_upgraded_and_needrestart_is_suspended() {
    let options = "-q -y -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=120";
    assert_eq!(run(&[], true), format!("{options} -s install --only-upgrade clusterd\n"));
    assert_eq!(run(&[], false), format!("Inst {options} install --only-upgrade clusterd\n"));
    let files = ["a b.deb".to_owned()];
    let output = run(&files, true);
    assert!(output.ends_with("--only-upgrade /var/cache/cluster-upgrade/a b.deb\n"), "{output}");
}

#[test]
fn a_package_whose_installation_was_interrupted_is_pending() {
    let output = run_with_status("half-configured", &[], true);
    assert!(output.ends_with("--only-upgrade clusterd\nhalf-configured clusterd\n"), "{output}");
}
