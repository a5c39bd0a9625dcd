//! The examples of `docs/providers.md`, from the text of that page, against a mock of both APIs.
//!
//! The mock runs on the third host. Its address replaces that of the provider in the scripts, and
//! the hosts have no route to any other network.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use lab::power::{Rack, need};
use lab::{Lab, Setup};

const PAGE: &str = include_str!("../../../../../docs/providers.md");
const MOCK: &str = "http://192.168.10.13:8080";

/// A service that records its starts.
const SCRIPT: &str = r#"#!/bin/sh
mark=DIR/$(hostname).$(cat /proc/sys/kernel/random/boot_id)
case $1 in
start) test -e "$mark" || { hostname >>DIR/starts && touch "$mark"; } ;;
stop) rm -f "$mark" ;;
status) test -e "$mark" ;;
esac
"#;

struct Site<'l> {
    lab: &'l Lab,
    rack: Rack<'l>,
    dir: &'l Path,
    token: String,
    /// The command of the page, which adds the service on the first host.
    add: String,
}

/// The first block of this language in a text.
fn block<'t>(text: &'t str, language: &str) -> &'t str {
    let (_, rest) = text.split_once(&format!("```{language}\n")).expect("the page has the block");
    rest.split("```").next().unwrap_or_default()
}

fn write(path: &Path, text: &str, mode: u32) {
    fs::write(path, text).expect("the directory is ours");
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("the file is ours");
}

/// Runs a test on two nodes that have the script of this section, and no service yet.
fn with_site(section: &str, program: &str, api: &str, test: impl FnOnce(&Site<'_>)) {
    need(&["curl", "jq", "python3"]);
    let scratch = tempfile::tempdir().expect("a directory");
    let (dir, name) = (scratch.path(), scratch.path().display().to_string());
    let (_, section) = PAGE.split_once(&format!("## {section}\n")).expect("the page has it");
    let script = block(section, "sh").replace("/etc/", &format!("{name}/"));
    let script = script.replace(&format!("\"https://{api}"), &format!("--noproxy '*' \"{MOCK}"));
    assert_eq!((script.matches("://").count(), script.matches(MOCK).count()), (1, 1), "{script}");
    write(&dir.join(program), &script, 0o755);
    let token = format!("S3cret{}", std::process::id());
    write(&dir.join("token"), &token, 0o600);
    write(&dir.join("provider.header"), &block(PAGE, "text").replace("TOKEN", &token), 0o600);
    write(&dir.join("www"), &SCRIPT.replace("DIR", &name), 0o755);
    write(&dir.join("api.py"), include_str!("provider/api.py"), 0o644);
    let add = block(section, "console").trim().trim_start_matches("# ");
    let add = add.replace("/usr/local/sbin", &name);
    let add = add.replace("--systemd nginx", &format!("--script {name}/www --prefer iscsi1"));

    let conf = super::conf("").replace("token=\"1000\"", "token=\"4000\"");
    let conf = format!("{}</cluster>", conf.split("<rm>").next().unwrap_or_default());
    let lab = Lab::new(&Setup::new(&conf, 3));
    let _api = lab.spawn(2, Command::new("python3").arg(dir.join("api.py")).arg(dir));
    let site = Site { lab: &lab, rack: Rack::new(&lab), dir, token, add };
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").expect("writable");
    }
    site.rack.on(&[0, 1]);
    site.until("test $(clustat | grep -c ', rgmanager') = 2");
    site.until(&Site::control_line("state"));
    test(&site);
    assert!(!site.read("requests").contains("LEAK"), "a command line has the token");
}

impl Site<'_> {
    /// Runs a line on the second host, and returns its output.
    #[track_caller]
    fn exits(&self, code: i32, line: &str) -> String {
        let ran = self.lab.run(1, &format!("exec 2>&1; {line}"));
        let state = || self.lab.run(1, "cluster status --full; cluster log").stdout;
        assert_eq!(ran.code, Some(code), "{line}: {ran:?}\n{}{}", state(), self.read("requests"));
        assert!(!ran.stdout.contains(&self.token), "{line}: {ran:?}");
        ran.stdout
    }

    #[track_caller]
    fn until(&self, line: &str) {
        self.exits(0, &format!("until {line}; do sleep 0.2; done"));
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.join(file)).unwrap_or_default()
    }

    fn control_line(command: &str) -> String {
        format!("curl -fs --noproxy '*' {MOCK}/control/{command}")
    }

    fn control(&self, command: &str) -> String {
        self.exits(0, &Self::control_line(command))
    }

    /// Waits until the status has the problem with this code and text.
    #[track_caller]
    fn until_reported(&self, code: &str, text: &str) {
        let filter =
            format!("any(.. | objects; .code == \"{code}\" and (.why | test(\"{text}\")))");
        self.until(&format!("cluster status --json | jq -e '{filter}' >/dev/null"));
    }

    #[track_caller]
    fn until_confirmed(&self, node: &str) {
        self.until("cluster service show www | grep -q 'provider *the address is confirmed'");
        assert!(self.control("state").contains(node));
        self.exits(1, "cluster status --json | grep '\"address_'");
    }

    /// Waits until the mock has answered with this status.
    #[track_caller]
    fn until_answered(&self, request: &str) {
        self.until(&format!("grep -q '{request}' {}/requests", self.dir.display()));
    }

    /// Moves, a late call, errors of the API, and a power loss. `locked` is the status of a request
    /// during another action.
    fn survives_faults(&self, locked: &str) {
        self.exits(0, &self.add);
        assert!(self.control("state").contains("iscsi1"), "the command waits for the address");
        let requests = self.read("requests");
        assert!(!requests.contains("192.168.10.12"), "the standby has called: {requests}");
        assert_eq!(requests.matches("POST").count(), 1, "{requests}");

        // The call of the second host arrives after the service has returned to the first one.
        self.control("hold");
        self.exits(1, "cluster service move www -t 3");
        self.until(&format!("{} | grep -q holding", Self::control_line("state")));
        self.until_reported("address_unconfirmed", "being claimed");
        self.exits(0, "cluster service move www");
        self.control("release");
        self.until_reported("address_missing", "elsewhere");
        self.until_confirmed("iscsi1");

        write(&self.dir.join("requests"), "", 0o644);
        self.control("lock");
        self.control("unassign");
        self.until_answered(&format!("POST {locked}"));
        self.until_reported("address_missing", "claim exited with 22");
        self.control("unlock");
        self.until_confirmed("iscsi1");
        for (mode, status) in [("revoked", "GET 401"), ("exhausted", "GET 429")] {
            self.control(mode);
            self.until_answered(status);
            self.until_reported("address_unconfirmed", "claimed exited with 2");
            self.control("normal");
            self.until_confirmed("iscsi1");
        }
        assert!(!self.read("requests").contains("192.168.10.12"), "the former owner has called");
        assert_eq!(self.read("starts"), "iscsi1\niscsi2\niscsi1\n", "only the moves start it");

        self.rack.crash(0);
        self.until("cluster service show www | grep -q 'started on iscsi2'");
        self.until_confirmed("iscsi2");
    }
}

fn with_hetzner(test: impl FnOnce(&Site<'_>)) {
    with_site("Hetzner Cloud", "hetzner", "api.hetzner.cloud", test);
}

#[test]
#[ignore = "root"]
fn the_example_for_hetzner_keeps_the_address_at_the_owner() {
    with_hetzner(|site| {
        site.survives_faults("423");
        site.exits(0, "ip -o addr show dev eth0 | grep 203.0.113.5/32");
    });
}

#[test]
#[ignore = "root"]
fn the_example_for_digitalocean_keeps_the_address_at_the_owner() {
    with_site("DigitalOcean", "digitalocean", "api.digitalocean.com", |site| {
        site.survives_faults("422");
    });
}

#[test]
#[ignore = "root"]
fn an_api_that_never_confirms_fails_the_command_and_leaves_the_service_running() {
    with_hetzner(|site| {
        site.control("revoked");
        let output = site.exits(1, &site.add);
        assert!(output.contains("its address is not confirmed: claimed exited with 2"), "{output}");
        site.until_reported("address_missing", "claim exited with 2");
        // The remedy shows the error.
        let by_hand = format!("CLUSTER_NODE=iscsi1 {}/hetzner claimed 4711", site.dir.display());
        assert!(site.exits(2, &by_hand).contains("401"));
        site.control("normal");
        site.until_confirmed("iscsi1");
        site.control("silent");
        site.until_reported("address_unconfirmed", "no answer within 10 s");
        assert_eq!(site.read("starts"), "iscsi1\n");
    });
}

#[test]
#[ignore = "root"]
fn commands_are_checked_first_get_their_variables_and_keep_their_output() {
    with_hetzner(|site| {
        let dir = site.dir.display();
        let add = format!("cluster service add www --script {dir}/www --only iscsi2");
        for (options, text) in [
            ("--ip 203.0.113.5%eth0", "use the form 203.0.113.5/32%eth0"),
            ("--ip 203.0.113.5/32%eth7", "there is no interface eth7"),
            ("--claim true", "it has no command claimed"),
            ("--claim /no/claim --claimed true", "there is no /no/claim"),
            ("--claim 'TOKEN=hunter2 true' --claimed true", "has a secret in a command"),
        ] {
            let output = site.exits(3, &format!("{add} {options}"));
            assert!(output.contains(text) && !output.contains("hunter2"), "{options}: {output}");
        }
        let refusal = site.exits(3, &format!("{add} --ip 203.0.113.5/32"));
        let remedy = refusal.lines().find_map(|it| it.split_once("that of a provider: "));
        site.exits(0, &format!("{add} {}", remedy.expect(&refusal).1));

        let variables = "$CLUSTER_SERVICE $CLUSTER_NODE $CLUSTER_ADDRESSES";
        write(&site.dir.join("claim"), &format!("echo {variables} >{dir}/ours"), 0o644);
        let claimed =
            format!("cat {dir}/token; cat {dir}/token >&2; echo >>{dir}/polls; test -e {dir}/ours");
        write(&site.dir.join("claimed"), &claimed, 0o644);
        let commands = format!("--claim 'sh {dir}/claim' --claimed 'sh {dir}/claimed'");
        site.exits(0, &format!("cluster service change www {commands}"));
        assert_eq!(site.read("ours"), "www iscsi2 203.0.113.5\n");

        site.exits(0, &format!("cluster maintenance on && rm {dir}/ours && : >{dir}/polls"));
        site.until(&format!("test $(wc -l <{dir}/polls) -ge 3"));
        site.exits(0, "cluster status --json | grep -q '\"address_'");
        site.exits(0, "cluster status --full; cluster log; cluster service show");
        assert_eq!(site.read("ours"), "", "nothing is claimed in maintenance mode");
        site.exits(0, &format!("cluster maintenance off && test -e {dir}/ours"));

        site.exits(0, "cluster service change www --claim '' --claimed ''");
        site.exits(1, "cluster service show www | grep provider");
        let log = fs::read_to_string(site.lab.home(1).dir().join("log/rgmanager.log"));
        assert!(log.is_ok_and(|it| it.contains("claim succeeded") && !it.contains(&site.token)));
        assert_eq!(site.read("starts"), "iscsi2\n");
    });
}
