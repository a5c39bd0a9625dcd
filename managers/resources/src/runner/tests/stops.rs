//! Stops that fail, or report a false failure.

use std::fs;

use super::{Lab, failed};
use crate::runner::Outcome;

/// Fails to stop a service that is not running, like many init scripts. `DIR/slow` delays the exit
/// of the process.
const SLOPPY: &str = "#!/bin/sh\ncase $1 in\nstart) [ ! -e DIR/on ] && touch DIR/on;;\n\
                      stop) echo stop >> DIR/log; [ -e DIR/on ] || exit 1; [ -e DIR/slow ] || \
                      exec rm DIR/on; (sleep 0.3; rm DIR/on) >/dev/null 2>&1 &;;\n\
                      status) [ -e DIR/on ] || exit 3;; esac\n";

/// The same as an rgmanager agent.
const OWN: &str = "#!/bin/sh\ncase $1 in meta-data) cat <<E\n<resource-agent name=\"lax\"><parameters>\
                   <parameter name=\"name\" primary=\"1\"><content type=\"string\"/></parameter>\
                   </parameters><actions><action name=\"start\" timeout=\"5\"/></actions>\
                   </resource-agent>\nE\n;; start) /bin/touch DIR/lax;; stop) /bin/rm DIR/lax;;\n\
                   status) [ -e DIR/lax ] || exit 7;; esac\n";

#[tokio::test]
async fn stopping_a_stopped_resource_succeeds() {
    let lab = Lab::new("sloppy");
    let dir = lab.dir.display().to_string();
    lab.program("httpd", &SLOPPY.replace("DIR", &dir));
    lab.program("own/lax", &OWN.replace("DIR", &dir));
    let script = format!("<script name=\"httpd\" file=\"{dir}/httpd\"/>");
    let service = lab.service(&format!("{script}<thing name=\"db\"/><lax name=\"a\"/>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    for file in ["on", "db", "lax"] {
        fs::remove_file(lab.dir.join(file)).expect("the resource is running");
    }
    lab.mark("db.stop");
    lab.log();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert_eq!(lab.log().len(), 2, "each is tried once");
    let log = lab.lines.lock().unwrap().join("\n");
    let line = "ocf:db has stopped, although its agent failed: db was told to fail";
    assert!(log.contains(line), "{log}");
}

/// While the process is exiting, its parents must keep running, and the service must not start on
/// another node.
#[tokio::test]
async fn a_stop_waits_for_the_exit() {
    let lab = Lab::new("early");
    let dir = lab.dir.display().to_string();
    lab.program("httpd", &SLOPPY.replace("DIR", &dir));
    let service = lab.service(&format!("<script name=\"httpd\" file=\"{dir}/httpd\"/>")).await;
    assert!(lab.runner.probe(&service).await.is_stopped());
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(lab.runner.start(&service).await, Outcome::Done, "the program runs already");
    lab.mark("slow");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!lab.dir.join("on").exists());
    assert_eq!(lab.log(), ["stop"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_stop_fails_without_a_working_status_action() {
    let lab = Lab::new("usage");
    let dir = lab.dir.display().to_string();
    lab.program("httpd", "#!/bin/sh\n[ $1 = start ] && exit; echo 'Usage: httpd start'; exit 1\n");
    let service = lab.service(&format!("<script name=\"httpd\" file=\"{dir}/httpd\"/>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(failed(&lab.runner.stop(&service).await), ("script:httpd", "Usage: httpd start"));
}

#[tokio::test]
#[ignore = "slow"]
async fn the_stop_of_a_daemon_is_verified_although_its_status_came_late() {
    let lab = Lab::new("late");
    let dir = lab.dir.display().to_string();
    let start = format!("start) touch {dir}/starting;;");
    lab.program(
        "late",
        &format!("#!/bin/sh\ncase $1 in {start} status) test -e {dir}/runs;; esac\n"),
    );
    let action = "<action name=\"stop\" timeout=\"1\"/>";
    let service =
        lab.service(&format!("<script name=\"d\" file=\"{dir}/late\">{action}</script>")).await;
    assert!(lab.runner.probe(&service).await.is_stopped());
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    lab.mark("runs");
    assert_eq!(failed(&lab.runner.stop(&service).await).0, "script:d");
}

#[tokio::test]
async fn a_script_that_only_checks_stops_after_its_alarm_as_before_it() {
    let lab = Lab::new("track");
    let dir = lab.dir.display().to_string();
    lab.program("track", &format!("#!/bin/sh\ncase $1 in start|status) test -e {dir}/up;; esac\n"));
    let action = "<action name=\"stop\" timeout=\"1\"/>";
    let service =
        lab.service(&format!("<script name=\"t\" file=\"{dir}/track\">{action}</script>")).await;
    for _ in 0..2 {
        let gateway = lab.mark("up");
        assert_eq!(lab.runner.start(&service).await, Outcome::Done);
        assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
        fs::remove_file(gateway).unwrap();
        assert!(!lab.runner.probe(&service).await.is_up, "the alarm");
    }
}

/// As `curl` does for a server that refuses the connection.
#[tokio::test]
async fn a_script_that_fails_all_actions_during_its_alarm_stops() {
    let lab = Lab::new("curl");
    let dir = lab.dir.display().to_string();
    lab.program("curl", &format!("#!/bin/sh -e\ntest -e {dir}/up || exit 7\n"));
    let service = lab.service(&format!("<script name=\"c\" file=\"{dir}/curl\"/>")).await;
    let server = lab.mark("up");
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    fs::remove_file(server).unwrap();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}

#[tokio::test]
async fn a_health_check_neither_starts_nor_stops() {
    let lab = Lab::new("check");
    let checks = "<check_command name=\"a\" command=\"false\"/><check_tcp name=\"b\"/>";
    let service = lab.service(&format!("<thing name=\"db\"/>{checks}")).await;
    assert_eq!(lab.runner.preview(&service).await.obstacles[0].resource, "check_tcp:b");
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert!(lab.runner.probe(&service).await.is_up);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(lab.runner.probe(&service).await.is_stopped());
}
