//! Start errors of the daemon: one line with the reason and the place, and an exit status other
//! than 0.

use lab::{Lab, Setup};

use super::{LISTING1, THREE};

/// Runs a daemon that must not start. Its error message must be one line that contains all texts in
/// `named`.
fn refuses_in_one_line(lab: &Lab, words: &str, named: &[&str]) {
    let ran = lab.run(0, &format!("clusterd {words}"));
    assert!(ran.code.is_some_and(|code| code != 0 && code != 124), "{words}: {ran:?}");
    assert_eq!(ran.stdout, "", "{words}");
    let output = &ran.stderr;
    assert_eq!(output.lines().count(), 1, "{words}: {output}");
    assert!(output.starts_with("clusterd: "), "{words}: {output}");
    for name in named {
        assert!(output.contains(name), "{words}: {name} is not in {output}");
    }
}

/// Writes a changed configuration. Returns the option that selects it.
fn conf(lab: &Lab, text: &str) -> String {
    let path = lab.scratch().join("other.conf");
    std::fs::write(&path, text).expect("the directory is writable");
    format!("--config {}", path.display())
}

#[test]
#[ignore = "root"]
fn file_errors_are_reported_in_one_line() {
    let lab = Lab::new(&Setup::new(LISTING1, 1));
    refuses_in_one_line(
        &lab,
        "--config /nonexistent/cluster.conf",
        &["/nonexistent/cluster.conf", "No such"],
    );
    refuses_in_one_line(&lab, "--keyfile /nonexistent/key", &["/nonexistent/key", "No such"]);
    let broken = conf(&lab, &LISTING1.replace("</clusternodes>", ""));
    refuses_in_one_line(&lab, &broken, &["other.conf:14", "clusternodes"]);
    let empty = conf(&lab, "");
    refuses_in_one_line(&lab, &empty, &["other.conf"]);
    let foreign = conf(&lab, &LISTING1.replace("iscsi", "other"));
    refuses_in_one_line(&lab, &foreign, &["iscsi1", "other1"]);
    refuses_in_one_line(&lab, "-n nosuch", &["nosuch", "iscsi1"]);
}

#[test]
#[ignore = "root"]
fn a_node_name_that_resolves_to_loopback_is_refused() {
    let lab = Lab::new(&Setup::new(LISTING1, 1));
    let home = conf(&lab, &LISTING1.replace("iscsi2", "localhost"));
    refuses_in_one_line(
        &lab,
        &format!("{home} -n localhost"),
        &["localhost", "127.0.0.1", "/etc/hosts"],
    );
}

#[test]
#[ignore = "root"]
fn a_port_in_use_is_reported() {
    let mut lab = Lab::new(&Setup::new(THREE, 1));
    lab.start(0, &[]);
    let elsewhere = "--run-dir $CLUSTER_RUN_DIR/b --lib-dir $CLUSTER_RUN_DIR/b/lib";
    refuses_in_one_line(&lab, elsewhere, &["540", "in use"]);
    refuses_in_one_line(&lab, "", &["another clusterd is running"]);
}

#[test]
#[ignore = "root"]
fn cman_tool_join_reports_why_the_daemon_did_not_start() {
    let lab = Lab::new(&Setup::new(LISTING1, 1));
    let ran = lab.run(0, "CLUSTER_CONF=/nonexistent cman_tool join");
    assert_eq!(ran.code, Some(1), "{ran:?}");
    let first = ran.stderr.lines().next().unwrap_or_default();
    assert_eq!(first, "I/O warning : failed to load external entity \"/nonexistent\"");
}
