//! Log files of a running daemon: which file receives which lines, and rotation with `logrotate`
//! without lost lines.

use std::fs;
use std::path::Path;

use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::LISTING1;

/// The shipped configuration for `logrotate`.
const ROTATION: &str = include_str!("../../../../daemon/dist/clusterd.logrotate");

fn lines(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_else(|why| panic!("{}: {why}", path.display()));
    text.lines().map(str::to_owned).collect()
}

/// Distinct subsystems in these log lines.
fn parts(lines: &[String]) -> Vec<&str> {
    let mut parts: Vec<&str> =
        lines.iter().filter_map(|line| line.split_once(" clusterd [")?.1.get(..6)).collect();
    assert_eq!(parts.len(), lines.len(), "each line has its form: {lines:#?}");
    parts.sort_unstable();
    parts.dedup();
    parts
}

/// Listing 1 with a separate log file for one subsystem, in this directory.
fn conf(dir: &Path) -> String {
    let dir = dir.display();
    let logging = format!(
        "<logging to_syslog=\"no\" logfile=\"{dir}/all.log\">\n\
         <logging_daemon name=\"corosync\" subsys=\"TOTEM\" logfile=\"{dir}/totem.log\" \
         debug=\"on\"/>\n</logging>\n</cluster>"
    );
    LISTING1.replace("</cluster>", &logging)
}

#[test]
#[ignore = "root"]
fn logrotate_loses_no_line_of_a_running_daemon() {
    let dir = Scratch::new("cluster-logs").expect("the temporary directory is writable");
    // The second host has its own files, which are not checked.
    let mut lab = Lab::new(&Setup::new(&conf(dir.path()), 2));
    let other = dir.path().join("other");
    fs::create_dir(&other).expect("the directory is writable");
    fs::write(lab.home(1).config(), conf(&other)).expect("the directory is writable");
    lab.start(0, &[]);
    lab.agree(&[0]);
    // A line that is written late would appear in the next file.
    lab.written(0, &dir.path().join("all.log"), |text| text.contains("node 1 (iscsi1) at"));

    let rotation = dir.path().join("logrotate.conf");
    // Files with other names need entries of their own.
    let text = ROTATION
        .replace("/clusterd.log", "/all.log\n/var/log/cluster/totem.log")
        .replace("/var/log/cluster/", &format!("{}/", dir.path().display()))
        .replace("/run/cluster/", &format!("{}/", lab.home(0).dir().display()));
    fs::write(&rotation, text).expect("the directory is writable");
    let state = dir.path().join("state");
    // The host has its own process ids, so `logrotate` needs a separate `/proc`.
    let rotate = format!("logrotate -f -s {} {}", state.display(), rotation.display());
    let ran = lab.run(0, &format!("unshare -m sh -c 'mount -t proc p /proc && {rotate}'"));
    assert_eq!(ran.code, Some(0), "{ran:?}");

    // Causes new log lines. Stopping the daemon writes everything to disk.
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    lab.terminate(0);
    assert!(lab.ended(0).success(), "{}", lab.log(0));

    let [before, after] = ["all.log.1", "all.log"].map(|name| lines(&dir.path().join(name)));
    let has = |lines: &[String], text: &str| lines.iter().any(|line| line.contains(text));
    assert!(has(&before, "node 1 (iscsi1) at") && !has(&before, "left the cluster"), "{before:#?}");
    assert!(has(&after, "left the cluster, ending") && !has(&after, "node 1 (iscsi1) at"));
    assert!(!parts(&before).contains(&"TOTEM ") && parts(&after).contains(&"QUORUM"));
    let [before, after] = ["totem.log.1", "totem.log"].map(|name| lines(&dir.path().join(name)));
    assert_eq!((parts(&before), parts(&after)), (vec!["TOTEM "], vec!["TOTEM "]));
    assert!(!has(&before, "iscsi2") && has(&after, "iscsi2"), "{before:#?}\n{after:#?}");
}
