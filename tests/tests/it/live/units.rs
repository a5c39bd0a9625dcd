//! Runs the commands of the systemd units on a host without systemd. They are read from the shipped
//! units.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use lab::{Lab, Setup, programs};

use super::LISTING1;

fn dist() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../daemon/dist")
}

/// The command in a unit, as a shell command for a host of the lab.
fn command(unit: &str, key: &str) -> String {
    let text = fs::read_to_string(dist().join(unit)).expect("the unit is shipped");
    let value = |line: &'_ str| line.strip_prefix(key)?.strip_prefix('=').map(str::to_owned);
    let line = text.lines().find_map(value).expect("it is said");
    line.replace("$$", "$").replace("/usr/sbin/", "")
}

#[test]
#[ignore = "root"]
fn unit_commands_start_wait_for_quorum_and_stop() {
    let lab = Lab::new(&Setup::new(LISTING1, 2));
    let start = command("clusterd.service", "ExecStart");
    let strict = command("clusterd.service", "ExecStartPre");
    let member = command("clusterd.service", "ExecStartPost");
    let quorum = command("cman-quorum.service", "ExecStart");
    let stop = command("clusterd.service", "ExecStop");
    // An unknown host name, and a path with a space.
    let conf = lab.scratch().join("a cluster.conf");
    fs::write(&conf, LISTING1).expect("the directory is writable");
    let unknown = lab.scratch().join("unknown.conf");
    fs::write(&unknown, LISTING1.replace("<rm/>", "<rm bogus=\"1\"/>"))
        .expect("the file is writable");
    let (conf, unknown) = (conf.display(), unknown.display());
    for (validation, file, code) in [
        ("FAIL", format!("{unknown}"), 3),
        ("FAIL", format!("{conf}"), 0),
        ("WARN", format!("{unknown}"), 0),
        ("", format!("{unknown}"), 0),
    ] {
        let variables =
            format!("export CONFIG_VALIDATION={validation} COROSYNC_CLUSTER_CONFIG_FILE='{file}'");
        let ran = lab.run(0, &format!("{variables}; {strict}"));
        assert_eq!(ran.code, Some(code), "{validation} {file}: {ran:?}");
    }
    let condition = command("clusterd.service", "ExecCondition");
    for (variables, code) in [
        (format!("COROSYNC_CLUSTER_CONFIG_FILE='{conf}'"), 0),
        ("COROSYNC_CLUSTER_CONFIG_FILE=/nonexistent".to_owned(), 1),
        ("COROSYNC_CLUSTER_CONFIG_FILE=/nonexistent CONFIG_LOADER=ldapconfig".to_owned(), 0),
    ] {
        let judged = lab.run(0, &format!("export {variables}; {condition}"));
        assert_eq!(judged.code, Some(code), "{variables}: {judged:?}");
    }
    let variables = "export NODENAME=iscsi1 CMAN_QUORUM_TIMEOUT=30 CMAN_SHUTDOWN_TIMEOUT=30";
    let variables =
        format!("{variables} CLUSTERD_OPTS='--ready-fd 1' COROSYNC_CLUSTER_CONFIG_FILE='{conf}'");
    // The service manager continues when the daemon reports that it is ready.
    let started = lab.run(0, &format!("{variables}; ({start} 2> /dev/null &) | head -n 1"));
    assert_eq!(started.stdout, "ready\n", "{started:?}");
    let joined = lab.run(0, &format!("export CMAN_CLUSTER_TIMEOUT=30; {member}"));
    assert_eq!((joined.code, joined.stderr.as_str()), (Some(0), ""), "{joined:?}");
    lab.settle();
    let waited = lab.run(0, &format!("{variables}; {quorum}"));
    assert_eq!((waited.code, waited.stderr.as_str()), (Some(0), ""), "{waited:?}");
    let status = lab.run(0, "cman_tool status").stdout;
    assert!(status.contains("\nNode name: iscsi1\n"), "{status}");
    let stopped = lab.run(0, &format!("{variables}; {stop}"));
    assert_eq!((stopped.code, stopped.stderr.as_str()), (Some(0), ""), "{stopped:?}");
    assert!(lab.connect(0).is_err(), "the daemon has ended");
    let late = lab.run(0, &format!("export CMAN_QUORUM_TIMEOUT=0; {quorum}"));
    assert_eq!(late.code, Some(0), "nobody waits: {late:?}");
    let late = lab.run(0, &format!("export CMAN_QUORUM_TIMEOUT=1; {quorum}"));
    assert_eq!(late.code, Some(1), "there is no cluster: {late:?}");
}

#[test]
#[ignore = "root"]
fn systemd_analyze_accepts_the_units() {
    let programs = programs();
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("units-{}", std::process::id()));
    fs::create_dir_all(&dir).expect("cargo's directory for tests is writable");
    let units = super::systemd::UNITS.map(|unit| {
        let text = fs::read_to_string(dist().join(unit)).expect("the unit is shipped");
        let path = dir.join(unit);
        // The tested programs are not installed, and the manual pages are not built.
        let text = text.replace("/usr/sbin/", &format!("{}/", programs.display()));
        let lines = text.lines().filter(|line| !line.starts_with("Documentation="));
        fs::write(&path, lines.map(|line| format!("{line}\n")).collect::<String>())
            .expect("the file is writable");
        path
    });
    let asked = Command::new("systemd-analyze").arg("verify").args(&units).output();
    let security = ["security", "--offline=yes", "--threshold=50"];
    let judged = Command::new("systemd-analyze").args(security).arg(&units[0]).output();
    fs::remove_dir_all(&dir).expect("the file is writable");
    let asked = kit::need_ok(asked.map_err(|_| "apt install systemd"));
    let exposed = judged.expect("it was there a moment ago");
    assert!(exposed.status.success(), "{}", String::from_utf8_lossy(&exposed.stdout));
    let output = String::from_utf8_lossy(&asked.stderr);
    assert!(
        asked.status.success() && !output.contains("dist") && !output.contains("nknown"),
        "{output}"
    );
}
