//! Debian's nginx on hosts that boot systemd, with a client that sends a request every 0.1 s: the
//! server is killed and frozen, the standby is broken, and a drill finds that.

use lab::WebClient;
use lab::systemd::Machines;

use super::figure;
use super::units::managed;
use crate::live::adopt::with_ssh;

const ADDRESS: &str = "192.168.10.101";

/// The third host is only the address of the client.
const CLIENT: usize = 2;

const BREAK: &str = "echo typo >/etc/nginx/conf.d/typo.conf";
const REPAIR: &str = "rm /etc/nginx/conf.d/typo.conf";

struct Site {
    client: WebClient,
    hosts: Machines,
}

impl Site {
    /// Two nodes, with the service `www` on the first one.
    fn new(options: &str) -> Self {
        let mut image = managed("<rm/>");
        (image.managers, image.tutorial) = (true, true);
        let image = image.copy(&lab::programs().join("rg_test"), "/usr/sbin/rg_test");
        let keys = tempfile::tempdir().expect("the temporary directory is writable");
        let mut hosts = Machines::new(&with_ssh(image, keys.path()), 3);
        for host in 0..2 {
            hosts.boot(host, &[]);
            let page = "hostname >/var/www/html/index.html";
            let _ = hosts.run_ok(host, &format!("systemctl disable --now nginx && {page}"));
        }
        hosts.until(0, "test $(clustat | grep -c ', rgmanager') = 2");
        let server = format!("{ADDRESS}:80").parse().expect("it is an address");
        let mut site = Self { client: hosts.web_client(CLIENT, server), hosts };
        let parts = format!("--ip {ADDRESS}/24 --systemd nginx {options}");
        site.ok(0, &format!("cluster service add www --prefer iscsi1 {parts}"));
        site.client.longest_gap();
        site
    }

    #[track_caller]
    fn ok(&self, host: usize, line: &str) -> String {
        self.hosts.run_ok(host, line)
    }

    /// Unlike [`Machines::until`], this does not need the journal to grow.
    #[track_caller]
    fn until(&self, line: &str) {
        self.ok(0, &format!("timeout 60 sh -c \"until {line}; do sleep 0.5; done\""));
    }

    fn await_restart(&self, count: usize) {
        self.until(&format!("cluster service show www | grep 'restarts *{count} in 24 h'"));
        self.ok(0, "cluster wait --services && systemctl is-active nginx");
    }

    /// Sends a signal to all processes of the server three times, and prints the outages.
    fn measure(&mut self, signal: &str) {
        let mut outages = Vec::new();
        for count in 1..=3 {
            self.ok(0, &format!("systemctl kill --signal={signal} nginx"));
            // Queries of the state would compete with the recovery for the processor.
            self.client.next_answer();
            self.await_restart(count);
            outages.push(self.client.longest_gap());
        }
        figure(&format!("outage of nginx after SIG{signal}"), &outages);
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, text: &str) -> String {
        let ran = self.hosts.run(0, &format!("({line}) 2>&1"));
        assert!(ran.code == Some(code) && ran.stdout.contains(text), "{line}: {ran:?}");
        ran.stdout
    }
}

#[test]
#[ignore = "root"]
fn a_killed_server_is_restarted_without_a_status_check_and_keeps_its_address() {
    let mut site = Site::new(&format!("--status-interval 1h --check-http http://{ADDRESS}/"));
    site.ok(0, "systemctl restart nginx && systemctl reload nginx");
    site.ok(0, "systemctl stop nginx && systemctl start nginx");
    site.client.longest_gap();
    site.expect("cluster service show www | grep restarts", 1, "");
    site.measure("KILL");
    site.expect("journalctl -u rgmanager | grep -F '[stop] ip:'", 1, "");
    site.expect("cluster log", 0, "recovering (iscsi1): it failed: systemd:nginx");
}

#[test]
#[ignore = "root"]
fn an_ended_server_follows_the_policy_of_its_service() {
    let site = Site::new("--status-interval 1h");
    site.ok(0, "systemctl kill --signal=TERM nginx");
    site.await_restart(1);
    // The unit does not start again, so the service moves.
    site.ok(0, &format!("{BREAK} && systemctl kill --signal=KILL nginx"));
    site.until("cluster service show www | grep 'started on iscsi2'");
    site.ok(0, &format!("{REPAIR} && cluster service change www --recovery relocate"));
    site.ok(1, "systemctl kill --signal=KILL nginx");
    site.until("cluster service show www | grep 'started on iscsi1'");
}

#[test]
#[ignore = "root"]
fn a_frozen_server_is_replaced() {
    Site::new(&format!("--check-http http://{ADDRESS}/")).measure("STOP");
}

#[test]
#[ignore = "root"]
fn a_standby_that_is_broken_or_runs_the_unit_is_reported() {
    let site = Site::new("--ready 'nginx -t'");
    site.until("cluster service show www | grep 'standby *iscsi2: ready'");
    site.ok(1, BREAK);
    site.until("cluster status --full | grep 'WARNING iscsi2 is not ready for service:www'");
    site.expect("cluster service show www", 0, "not ready: its ready command exits with 1");
    site.expect("cluster drill --yes", 3, "repair it there, or try it with --force");
    for command in
        ["stop iscsi1", "standby iscsi1", "service move www", "service change www --only iscsi2"]
    {
        site.expect(&format!("cluster {command}"), 3, "would move to iscsi2, which is not ready");
    }
    site.ok(1, REPAIR);
    site.until("cluster service show www | grep 'standby *iscsi2: ready'");

    site.ok(1, "systemctl start nginx; ! systemctl is-active nginx");
    let force = "rm /etc/systemd/system/nginx.service.d/* && systemctl daemon-reload";
    site.ok(1, &format!("{force} && systemctl start nginx"));
    site.until("cluster status | grep 'PROBLEM a part of service:www runs on iscsi2'");
}

#[test]
#[ignore = "root"]
fn the_stop_of_this_node_fails_if_its_service_starts_nowhere() {
    let site = Site::new("");
    site.ok(1, &format!("{BREAK} && systemctl start ssh"));
    site.expect("cluster stop iscsi1 --timeout 30", 1, "to bring it back");
}

#[test]
#[ignore = "root"]
fn a_drill_puts_the_service_back_after_a_success_a_failure_and_an_interrupt() {
    let check = "--check-command 'test ! -e /run/sick,grace=600'";
    let mut site = Site::new(check);
    let answer = |word: &str| format!("echo {word} | script -qec 'cluster drill' /dev/null");
    site.expect("cluster drill", 3, "add --yes");
    site.expect(&answer("n"), 3, "not confirmed");
    site.expect("cluster drill --dry-run", 0, "service:www moves from iscsi1 to iscsi2");
    site.expect("cluster log | grep stopping", 1, "");
    let printed = site.expect(&answer("y"), 0, "all 2 moves have worked");
    assert!(printed.contains("service:www runs on iscsi2 after an outage of"), "{printed}");
    super::super::figure_of("drill", printed.lines().last().unwrap_or_default());
    figure("longest outage of the client in that drill", &[site.client.longest_gap()]);

    site.ok(1, BREAK);
    site.expect("cluster drill www --yes", 1, "the move of service:www to iscsi2 has failed");
    assert_eq!(site.client.next_answer(), "iscsi1\n");

    // The drill waits for the check on the second node until it is interrupted.
    site.ok(1, &format!("{REPAIR} && touch /run/sick"));
    let moved = "until cluster service show www | grep -q 'started on iscsi2'; do sleep 0.2; done";
    let line = format!("cluster drill --yes --force & {moved}; kill -INT $!; wait $!");
    site.expect(&line, 1, "the drill was interrupted");
    assert_eq!(site.client.next_answer(), "iscsi1\n");
}
