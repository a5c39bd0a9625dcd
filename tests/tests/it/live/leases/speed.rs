//! Outages of nginx with a lease and with Debian's keepalived, by turns on the same hosts.
//!
//! The cluster comes from the packages and commands of the tutorial. The test asserts the number of
//! owners and that nothing was restarted, and only prints the times.

use std::time::Duration;

use lab::systemd::{Image, Machines};
use lab::{Hardware, WebClient};
use testbed::scratch::Scratch;

use crate::live::figure;
use crate::live::tutorial::{play_until_fencing, prepared, read};

const WITNESS: usize = 2;
const CLIENT: usize = 3;

const KEEPALIVED: &str = "\
vrrp_script page {
    script \"/usr/bin/curl -sfm 2 -o /dev/null http://127.0.0.1:81/\"
    interval 1
    fall 2
}
vrrp_instance www {
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 7
    virtual_ipaddress {
        192.168.10.200/24
    }
    track_script {
        page
    }
}
";

/// A second nginx, which runs on both hosts, and which systemd restarts.
const PEER_SERVER: [(&str, &str); 2] = [
    ("/etc/peer.conf", "pid /run/peer.pid; events {} http { server { listen 81; return 200; } }"),
    (
        "/etc/systemd/system/peer.service",
        "[Service]\nExecStart=/usr/sbin/nginx -c /etc/peer.conf -g 'daemon off;'\nRestart=always\n\
         [Install]\nWantedBy=multi-user.target\n",
    ),
];

/// Lets the witness lose the first packets of the next request, for longer than a lease lasts.
const LOSE_REQUEST: &str = "nft 'add table ip loss; \
    add chain ip loss in { type filter hook input priority 0; }; \
    add set ip loss lost { type inet_service; flags dynamic; size 1; }; \
    add rule ip loss in tcp dport 5406 ip length > 100 add @lost { tcp sport } drop'";

/// The one of the two that is measured.
struct Rival {
    name: &'static str,
    address: &'static str,
    unit: &'static str,
    client: WebClient,
}

impl Rival {
    fn owners(&self, hosts: &Machines) -> Vec<usize> {
        let line = format!("ip address | grep -F {}/", self.address);
        (0..2).filter(|it| hosts.run(*it, &line).code == Some(0)).collect()
    }

    /// Makes a fault on the owner, and returns that host and the outage.
    fn measure(
        &mut self,
        hosts: &mut Machines,
        fault: fn(&mut Machines, usize, &str),
    ) -> (usize, Duration) {
        let [owner] = self.owners(hosts)[..] else { panic!("{} has not one owner", self.name) };
        self.client.longest_gap();
        fault(hosts, owner, self.unit);
        (owner, self.client.longest_gap())
    }
}

fn settle(hosts: &Machines) {
    for host in 0..2 {
        let ready = "cluster status | grep -q '^OK ' || cluster status | grep -q restarted";
        let _ = hosts.run_ok(host, &format!("until {ready}; do sleep 1; done"));
    }
    let _ = hosts.run_ok(0, "cluster service clear www");
}

fn power_off(hosts: &mut Machines, host: usize) {
    hosts.plug(host).pull();
    assert!(hosts.ends_within(host, lab::TIMEOUT));
}

fn power_on(hosts: &mut Machines, host: usize) {
    hosts.heal(host);
    hosts.boot(host, &[]);
}

fn signal(hosts: &Machines, host: usize, name: &str, unit: &str) {
    let _ = hosts.run_ok(host, &format!("systemctl kill --signal={name} {unit}"));
}

fn compare(hosts: &mut Machines, rivals: &mut [Rival]) {
    for rival in rivals {
        let (name, mut times) = (rival.name, [(); 4].map(|()| Vec::new()));
        for _ in 0..3 {
            let (owner, outage) = rival.measure(hosts, |hosts, host, _| power_off(hosts, host));
            times[0].push(outage);
            power_on(hosts, owner);
            settle(hosts);
            let (owner, outage) = rival.measure(hosts, |hosts, host, _| hosts.cut(host));
            times[1].push(outage);
            assert_eq!(rival.owners(hosts).len(), if name == "lease" { 1 } else { 2 });
            hosts.heal(owner);
            settle(hosts);
            times[2].push(
                rival.measure(hosts, |hosts, host, unit| signal(hosts, host, "KILL", unit)).1,
            );
            settle(hosts);
            let (owner, outage) =
                rival.measure(hosts, |hosts, host, unit| signal(hosts, host, "STOP", unit));
            times[3].push(outage);
            let _ = hosts.run(owner, "systemctl kill --signal=CONT peer");
            settle(hosts);
        }
        for (event, times) in
            ["power loss", "cut", "killed server", "frozen server"].iter().zip(times)
        {
            figure(&format!("{name}, {event}"), &times);
        }
    }
}

/// Events that must not interrupt the service.
fn spare(hosts: &mut Machines, lease: &mut Rival) {
    let (owner, run) = (lease.owners(hosts)[0], "systemctl show -P InvocationID nginx");
    let before = hosts.run_ok(owner, run);
    let mut report = |hosts: &Machines, event: &str| {
        let _ = hosts.run_ok(owner, "ip monitor address | grep -m 25 -F 192.168.10.100");
        assert_eq!(hosts.run_ok(owner, run), before, "{event}");
        figure(&format!("lease, {event}"), &[lease.client.longest_gap()]);
    };
    report(hosts, "no event");
    for (lost, event) in [(WITNESS, "witness lost"), (1 - owner, "standby lost")] {
        power_off(hosts, lost);
        report(hosts, event);
        power_on(hosts, lost);
        settle(hosts);
    }
    let _ = hosts.run_ok(WITNESS, LOSE_REQUEST);
    power_off(hosts, 1 - owner);
    report(hosts, "standby and one request lost");
    let _ = hosts.run_ok(WITNESS, "nft list ruleset | grep elements && nft flush ruleset");
    power_on(hosts, 1 - owner);
    for (host, event) in [(1 - owner, "standby upgraded"), (owner, "owner upgraded")] {
        settle(hosts);
        let packages = "./clusterd_*.deb ./libcluster1_*.deb ./cluster-witness_*.deb \
                        ./fenced_*.deb ./rgmanager_*.deb";
        let _ = hosts.run_ok(host, &format!("cd /root/1 && apt install --reinstall {packages}"));
        report(hosts, event);
    }
}

fn site(scratch: &Scratch) -> Machines {
    let (page, mut image) = (read("first-cluster.md"), Image::default());
    image.keepalived = true;
    let mut hosts = prepared(image, &page, scratch.path());
    play_until_fencing(&mut hosts, &page);
    let _ = hosts.run_ok(0, "cluster service change www --check-http http://192.168.10.100/");
    for host in 0..2 {
        let files =
            PEER_SERVER.into_iter().chain([("/etc/keepalived/keepalived.conf", KEEPALIVED)]);
        files.for_each(|(path, text)| hosts.write(host, path, text));
        let _ = hosts.run_ok(host, "systemctl enable --now peer keepalived");
    }
    hosts
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn outages_beside_keepalived() {
        let scratch = Scratch::new("cluster-leases").expect("the temporary directory is writable");
        let mut hosts = site(&scratch);
        let rivals = [
            ("lease", "192.168.10.100", 80, "nginx"),
            ("keepalived", "192.168.10.200", 81, "peer"),
        ];
        let mut rivals = rivals.map(|(name, address, port, unit)| {
            let server = format!("{address}:{port}").parse().expect("it is an address");
            let mut client = hosts.web_client(CLIENT, server);
            client.next_answer();
            Rival { name, address, unit, client }
        });
        spare(&mut hosts, &mut rivals[0]);
        compare(&mut hosts, &mut rivals);
        let shorter =
            "cluster config show --passwords | sed 's/token=\"4000\"/token=\"1000\"/' >/run/new";
        let _ = hosts.run_ok(0, &format!("{shorter} && cluster apply /run/new"));
        let mut times = Vec::new();
        for _ in 0..3 {
            // The longer lease counts for its former wait.
            let owner = rivals[0].owners(&hosts)[0];
            let _ = hosts.run_ok(owner, "ip monitor address | grep -m 25 -F 192.168.10.100");
            times.push(rivals[0].measure(&mut hosts, |hosts, host, _| power_off(hosts, host)).1);
            power_on(&mut hosts, owner);
            settle(&hosts);
        }
        figure("lease, power loss with a token timeout of 1 s", &times);
    }
}
