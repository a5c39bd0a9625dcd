//! A service is removed from the configuration while its manager is down.

use std::fs;
use std::time::Instant;

use lab::{Lab, Setup, TIMEOUT};
use rustix::process::{Signal, kill_process};
use testbed::scratch::Scratch;

use super::super::locks::server;
use super::{conf, httpd, start_managers};

#[test]
#[ignore = "root"]
fn a_service_that_was_removed_while_its_manager_was_down_stops() {
    let script = Scratch::new("removed").expect("the temporary directory is writable");
    let text = conf(&httpd(&script));
    let lab = Lab::new(&Setup::new(&text, 3));
    let (_rack, name) = start_managers(&lab);
    let owner = usize::from(name == "iscsi2");

    // The manager hangs, and does not see the new version before it is killed.
    let manager = server(&lab, owner, "rgmanager.sock");
    lab::suspend(manager);
    let (before, rest) = text.split_once("<service ").expect("there is a service");
    let (_, after) = rest.split_once("</service>").expect("it ends");
    let text = [before, after].concat().replace("config_version=\"1\"", "config_version=\"2\"");
    fs::write(lab.home(owner).dir().join("cluster.conf"), text).expect("it is writable");
    let changed = lab.run(owner, "cman_tool version -r -f");
    assert_eq!(changed.code, Some(0), "{changed:?}");
    let daemon = server(&lab, owner, "clusterd.sock").as_raw_nonzero();
    kill_process(manager, Signal::KILL).expect("the test owns it");
    let home = lab.home(owner).dir().display();
    let line = format!(
        "nsenter -t {daemon} -m -p -n -u setsid sh -c '. {home}/environment; while pgrep -r \
         D,R,S,T -x rgmanager; do :; done; rgmanager &' </dev/null >>{home}/console 2>&1"
    );
    assert_eq!(lab.run(owner, &line).code, Some(0));

    let end = Instant::now() + TIMEOUT;
    while lab.run(2, &format!("curl -s -m 0.5 http://{name}/")).code == Some(0) {
        let log = fs::read_to_string(lab.home(owner).dir().join("log/rgmanager.log"));
        assert!(Instant::now() < end, "it still runs:\n{}", log.unwrap_or_default());
    }
    let states = lab.run(owner, "clustat --json").stdout;
    assert!(!states.contains("failed"), "{states}");
}
