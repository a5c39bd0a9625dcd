//! Health checks and remembered failures, with HAProxy and a client.

mod long;
mod status;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::power::{Rack, need};
use lab::{Lab, Setup};

const URL: &str = "http://192.168.10.101/";

/// The third host is the client and the gateway.
const CLIENT: usize = 2;

struct Site<'l> {
    lab: &'l Lab,
    rack: Rack<'l>,
    /// Path of the init script.
    script: String,
}

/// Runs a test on two nodes without a service.
fn with_site(test: impl FnOnce(&Site<'_>)) {
    need(&["haproxy", "curl", "ping", "nft"]);
    let scratch = tempfile::tempdir().expect("a directory");
    let script = scratch.path().join("haproxy");
    fs::write(&script, include_str!("checks/haproxy.sh")).expect("writable");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("writable");
    let script = script.display().to_string();
    let conf = super::conf("").replace("token=\"1000\"", "token=\"3000\"");
    let conf = format!("{}</cluster>", conf.split("<rm>").next().unwrap_or_default());
    let lab = Lab::new(&Setup::new(&conf, 3));
    let site = Site { lab: &lab, rack: Rack::new(&lab), script: script.clone() };
    for host in 0..2 {
        // The process ids are only valid on their host.
        let also = format!(
            "rgmanager &\ntest -p \"$home/signal\" || mkfifo \"$home/signal\"\n\
             (while read -r name <\"$home/signal\"; do {script} signal $name; done) &\n"
        );
        fs::write(lab.home(host).dir().join("also"), also).expect("writable");
    }
    site.rack.on(&[0, 1]);
    site.until(0, "test $(clustat | grep -c ', rgmanager') = 2");
    test(&site);
}

impl Site<'_> {
    #[track_caller]
    fn ok(&self, host: usize, line: &str) -> String {
        let ran = self.lab.run(host, line);
        let state = || self.lab.run(0, "cluster status; cluster service show; cluster log").stdout;
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", state());
        ran.stdout
    }

    #[track_caller]
    fn until(&self, host: usize, line: &str) {
        self.ok(host, &format!("until {line}; do sleep 0.2; done"));
    }

    /// Adds the service on the first host.
    #[track_caller]
    fn add(&self, options: &str) {
        let parts = format!("--ip 192.168.10.101/24 --script {} {options}", self.script);
        self.ok(0, &format!("cluster service add www --prefer iscsi1 {parts}"));
    }

    /// Waits until the client gets the page from this host.
    #[track_caller]
    fn until_served_by(&self, host: usize) {
        self.until(CLIENT, &format!("curl -s -m 0.5 {URL} | grep -x iscsi{}", host + 1));
    }

    /// Sends a signal to HAProxy, and waits until the manager has restarted it.
    #[track_caller]
    fn interrupt(&self, host: usize, signal: &str, count: usize) {
        self.ok(host, &format!("echo {signal} >{}/signal", self.lab.home(host).dir().display()));
        self.until(host, &format!("cluster service show www | grep 'restarts *{count} in 24 h'"));
        self.until_served_by(host);
    }
}

#[test]
#[ignore = "root"]
fn a_frozen_server_is_restarted() {
    with_site(|site| {
        let add = format!("cluster service add www --script {} --check-tcp 80", site.script);
        let refused = site.ok(0, &format!("! {add} 2>&1"));
        assert!(refused.contains("check_tcp:www: address \"80\" is not HOST:PORT"), "{refused}");
        site.add(&format!("--check-http {URL},text=iscsi,failures=2"));
        site.ok(1, "cluster service show www | grep 'checks *pass'");
        site.interrupt(0, "STOP", 1);
        site.ok(1, "cluster log | grep 'it failed: check_http:www: no answer within 2 s'");
    });
}
