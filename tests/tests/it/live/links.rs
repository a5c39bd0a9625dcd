//! Redundant links: one of two networks fails in various ways, and messages continue with hardly
//! any delay. Also tests adding, changing and removing links of a running cluster.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use bytes::Bytes;
use client::{Connection, Delivery, Guarantee};
use lab::{Lab, Setup, TIMEOUT};

use super::THREE;

/// Tolerated additional delay during a link failure. It allows for a loaded machine, and is far
/// shorter than the token timeout that a ring without a second link would need.
const MAX_ADDED_DELAY: Duration = Duration::from_millis(500);

/// Message size in bytes. A message needs several packets.
const MESSAGE_SIZE: usize = 5000;

/// Three hosts with a second network.
fn conf(altname: &str) -> String {
    let mut conf = THREE.to_owned();
    for host in 1..=3 {
        let node = format!("nodeid=\"{host}\">");
        let altname = format!("<altname name=\"192.168.11.{}\"{altname}/>", 10 + host);
        conf = conf.replace(&node, &format!("{node}{altname}"));
    }
    conf
}

/// A cluster with this many hosts, whose names in the second network come from `altname`.
fn many(hosts: usize, altname: impl Fn(usize) -> String) -> String {
    let node = |host: usize| {
        let altname = altname(host);
        format!(
            "<clusternode name=\"iscsi{host}\" nodeid=\"{host}\"><altname name=\"{altname}\"/>\
             </clusternode>"
        )
    };
    let nodes: String = (1..=hosts).map(node).collect();
    let nodes = format!("<clusternodes>{nodes}</clusternodes>");
    format!("<cluster name=\"links\" config_version=\"1\">{nodes}</cluster>")
}

pub(super) fn done(lab: &Lab, host: usize, line: &str) {
    let ran = lab.run(host, line);
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{line}");
}

/// Drops matching incoming packets on a host.
pub(super) fn drop_there(lab: &Lab, host: usize, matches: &str) {
    let rules = format!(
        "nft 'add table inet faults; add chain inet faults in {{ type filter hook prerouting \
         priority -300; }}; add rule inet faults in {matches} drop'"
    );
    done(lab, host, &rules);
}

/// Activates this configuration on all hosts as a new version.
fn take(lab: &Lab, text: &str, version: u32) {
    let text = text.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    fs::write(lab.home(0).config(), text).expect("the directory is writable");
    done(lab, 0, "cman_tool version -r > /dev/null");
    lab.wait_for_version(&[0, 1, 2], version.into());
}

/// Waits until a host shows this number of matching links.
pub(super) fn shows(lab: &Lab, host: usize, what: &str, rows: usize) {
    let (end, line) = (Instant::now() + TIMEOUT, format!("cman_tool links | grep -c '{what}'"));
    let mut watch = lab.watch(host);
    while lab.run(host, &line).stdout.trim() != rows.to_string() {
        assert!(Instant::now() < end, "{what}\n{}", lab.run(host, "cman_tool links").stdout);
        watch.is_quiet(Duration::from_millis(200));
    }
}

/// Common state of all senders.
struct Talk {
    hosts: usize,
    /// Longest delivery time in nanoseconds since the last check.
    longest: AtomicU64,
    over: AtomicBool,
    /// All senders must be connected before the first message.
    begin: Barrier,
}

/// Sends a message whenever the previous one was delivered, until the test is over. Returns a hash
/// over the order of all messages, their number, and the number of configurations.
fn talk(talk: &Talk, mut node: Connection, me: u32) -> (u64, u64, usize) {
    node.attach().expect("the daemon runs");
    talk.begin.wait();
    let (mut order, mut count, mut configurations, mut ends) = (0, 0_u64, 0, 0);
    let mut sent_at = Instant::now();
    let mut send = |node: &mut Connection, over: bool| {
        sent_at = Instant::now();
        let payload = Bytes::from(vec![u8::from(over); MESSAGE_SIZE]);
        node.multicast(Guarantee::Agreed, payload).expect("there is room for one");
        sent_at
    };
    let mut sent = send(&mut node, false);
    let mut over = false;
    while ends < talk.hosts {
        let delivery = node.delivery(Some(Instant::now() + TIMEOUT)).expect("the daemon runs");
        let message = match delivery.expect("a message arrives in time") {
            Delivery::Message(message) => message,
            Delivery::Configuration(_) => {
                configurations += 1;
                continue;
            }
        };
        let mut hasher = DefaultHasher::new();
        (order, message.from, &message.payload[..1]).hash(&mut hasher);
        (order, count) = (hasher.finish(), count + 1);
        ends += usize::from(message.payload[0] == 1);
        if message.from == me && !over {
            let took = u64::try_from(sent.elapsed().as_nanos()).expect("less than centuries");
            talk.longest.fetch_max(took, Ordering::Relaxed);
            over = talk.over.load(Ordering::Relaxed);
            sent = send(&mut node, over);
        }
    }
    (order, count, configurations)
}

/// Ends the messages when it is dropped, so that a failed assertion does not wait for them forever.
struct EndOfTalk<'a>(&'a AtomicBool);

impl Drop for EndOfTalk<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Injects each fault for some time while the first `hosts` hosts send messages. No fault may delay
/// them for long.
pub(super) fn under_load(lab: &Lab, hosts: usize, faults: &[(&str, &dyn Fn(bool))]) {
    let (longest, over, begin) = (AtomicU64::new(0), AtomicBool::new(false), Barrier::new(hosts));
    let all = Talk { hosts, longest, over, begin };
    let heard: Vec<(u64, u64, usize)> = thread::scope(|scope| {
        let talker = |me: usize| {
            let node = lab.connect(me - 1).expect("the test has started the daemon");
            let (all, me) = (&all, u32::try_from(me).expect("few"));
            scope.spawn(move || talk(all, node, me))
        };
        let talkers: Vec<_> = (1..=hosts).map(talker).collect();
        let end = EndOfTalk(&all.over);
        let longest = || Duration::from_nanos(all.longest.swap(0, Ordering::Relaxed));
        // The wait for an unwanted membership change also measures the time.
        let mut watch = lab.watch(0);
        assert!(watch.is_quiet(Duration::from_secs(3)));
        let usual = longest();
        let what = format!("{hosts} hosts, longest way of a message, all well");
        super::figure(&what, &[usual]);
        let mut worst = Vec::new();
        for (what, fault) in faults {
            fault(true);
            assert!(watch.is_quiet(Duration::from_secs(3)), "{what}\n{}", lab.log(0));
            let broken = longest();
            fault(false);
            assert!(watch.is_quiet(Duration::from_secs(3)), "{what}\n{}", lab.log(0));
            let times = [broken, longest()];
            super::figure(&format!("longest way of a message, {what}, and its repair"), &times);
            worst.extend(times.map(|time| (*what, time)));
        }
        drop(end);
        let heard = talkers.into_iter().map(|it| it.join().expect("no thread panicked")).collect();
        // A loaded machine slows down everything, and each host may have to relay every packet.
        let limit = usual + MAX_ADDED_DELAY.max(usual * u32::try_from(hosts.max(3)).expect("few"));
        let slow: Vec<_> = worst.iter().filter(|(_, time)| *time > limit).collect();
        assert!(slow.is_empty(), "{slow:?}\n{}", lab.log(0));
        heard
    });
    super::figure_of("messages meanwhile", &heard[0].1.to_string());
    assert!(heard.iter().all(|it| *it == heard[0]), "not the same order: {heard:?}");
    assert_eq!(heard[0].2, 1, "the configuration did not change");
}

#[test]
#[ignore = "root"]
fn link_failover_takes_milliseconds() {
    let setup = Setup { networks: 2, ..Setup::new(&conf(""), 3) };
    let mut lab = Lab::new(&setup);
    lab.start_all();
    let lab = &lab;
    // A shorter failure is not reported, so the plug stays out until the log shows it.
    let plug = |broken: bool| {
        lab.plug(1, 0, !broken);
        let event = if broken { "failed (192.168.10.11 to 192.168.10.12)" } else { "works again" };
        lab.logged(0, &format!("link 0 to node 2 (iscsi2) {event}"));
    };
    let filter = |rule: &'static str| {
        move |broken: bool| match broken {
            true => drop_there(lab, 2, rule),
            false => done(lab, 2, "nft delete table inet faults"),
        }
    };
    under_load(
        lab,
        3,
        &[
            ("a plug is pulled", &plug),
            ("one host hears nothing there", &filter("iifname eth0")),
            ("one host loses large packets there", &filter("iifname eth0 meta length > 600")),
            ("one host loses 30 of 100 there", &filter("iifname eth0 numgen random mod 100 < 30")),
            ("the other network dies", &|broken| (0..3).for_each(|at| lab.plug(at, 1, !broken))),
        ],
    );
}

#[test]
#[ignore = "root"]
fn links_can_be_added_moved_and_removed_at_runtime() {
    let setup = Setup { networks: 2, ..Setup::new(THREE, 3) };
    let mut lab = Lab::new(&setup);
    lab.start_all();
    let ring = || lab.connect(0).and_then(|mut daemon| daemon.status()).map(|it| it.generation);
    let before = ring().expect("the daemon runs");
    let two = conf(" transport=\"udpu\"");
    take(&lab, &two, 6);
    for host in 0..3 {
        lab.logged(host, &format!("link 1 at 192.168.11.{}", 11 + host));
    }
    done(&lab, 1, "ip address add 192.168.11.112/24 dev eth1");
    take(&lab, &two.replace("192.168.11.12\"", "192.168.11.112\""), 7);
    shows(&lab, 0, "^1 .*iscsi1 - iscsi2  up .* 192.168.11.11 - 192.168.11.112$", 1);
    take(&lab, THREE, 8);
    shows(&lab, 0, "^1 ", 0);
    // Another address family than link 0, and multicast.
    for host in 0..3 {
        done(&lab, host, &format!("ip address add fd00::{}/64 dev eth1 nodad", 11 + host));
    }
    take(&lab, &conf("").replace("192.168.11.", "fd00::"), 9);
    shows(&lab, 0, "^1 .*  up  .* fd00::1[12] - fd00::1[23]$", 3);
    take(&lab, &two, 10);
    shows(&lab, 0, "^1 .*  up  ", 3);
    assert_eq!(ring().expect("the daemon runs"), before, "{}", lab.log(0));
    let mut watch = lab.watch(0);
    done(&lab, 1, "ip link del eth0");
    lab.logged(1, "no interface has 192.168.10.12, the address of this node, any more");
    lab.logged(0, "link 0 to node 2 (iscsi2) failed (192.168.10.11 to 192.168.10.12)");
    assert!(watch.is_quiet(Duration::from_secs(1)), "{}", lab.log(0));
    lab.agree(&[0, 1, 2]);
    let shown = lab.run(0, "cman_tool links").stdout;
    let row = |start: &str| {
        let found = shown.lines().find(|line| line.starts_with(start));
        found.unwrap_or_default().to_owned()
    };
    assert!(row("0     iscsi1 - iscsi2  ").contains("  no  "), "{shown}");
    assert!(!row("0     iscsi1 - iscsi2  ").contains("  up  "), "{shown}");
    assert!(row("1     iscsi1 - iscsi2  up  ").contains("  yes  "), "{shown}");
    assert!(row("1     iscsi1 - iscsi3  up").ends_with("192.168.11.11 - 192.168.11.13"), "{shown}");
    // A change that removes the last working link to a node is refused.
    let one = THREE.replace("config_version=\"5\"", "config_version=\"11\"");
    fs::write(lab.home(0).config(), one).expect("the directory is writable");
    for command in ["cman_tool version -r --dry-run", "cman_tool version -r"] {
        let ran = lab.run(0, command);
        let named = "it removes or moves the only link that works between them";
        assert!(ran.code == Some(1) && ran.stderr.contains(named), "{command}: {ran:?}");
    }
    assert!(watch.is_quiet(Duration::from_secs(1)), "{}", lab.log(0));
    lab.agree(&[0, 1, 2]);
    let refused = lab.run(0, "cman_tool version -r").stderr;
    assert!(refused.contains("first: cman_tool links shows"), "{refused}");
    let (_, force) = refused.split_once("force the change: ").expect("it has a remedy");
    let ran = lab.run(0, force.lines().next().unwrap_or_default());
    assert_eq!(ran.code, Some(0), "{ran:?}");
    lab.wait_for_version(&[0], 11);
}

/// Two interfaces in one subnet, then link-local addresses on both interfaces. With the routing
/// table alone, a host would send everything through the first one.
#[test]
#[ignore = "root"]
fn links_in_the_same_subnet_use_separate_interfaces() {
    let text = conf("").replace("192.168.11.", "192.168.10.1");
    let mut lab = Lab::new(&Setup { networks: 2, ..Setup::new(&text, 3) });
    for host in 0..3 {
        let number = 11 + host;
        done(&lab, host, &format!("ip address add 192.168.10.1{number}/24 dev eth1"));
        for interface in ["eth0", "eth1"] {
            done(&lab, host, &format!("ip address add fe80::{number}/64 dev {interface} nodad"));
        }
    }
    lab.start_all();
    let warning = "links 0 (eth0) and 1 (eth1) of this node are both in 192.168.10.0/24";
    lab.logged(0, warning);
    let shown = lab.run(0, "cman_tool links").stdout;
    assert!(shown.contains(&format!("\nWarning: {warning}")), "{shown}");
    let log = lab.log(0);
    let advice = log.split("run on all nodes: ").nth(1).and_then(|rest| rest.lines().next());
    (0..3).for_each(|host| done(&lab, host, &format!("{} > /dev/null", advice.expect("it helps"))));
    let local = conf("").replace("192.168.11.11", "fe80::11%eth1");
    let local = local.replace("192.168.11.12", "fe80::12%eth1");
    let local = local.replace("192.168.11.13", "fe80::13%eth1");
    let mut watch = lab.watch(0);
    for (version, text) in [(6, text), (7, local)] {
        take(&lab, &text, version);
        shows(&lab, 0, "^[01] .*  up  ", 6);
        while !watch.is_quiet(Duration::from_secs(1)) {}
        for network in [0, 1] {
            lab.plug(1, network, false);
            assert!(watch.is_quiet(Duration::from_secs(3)), "{version}\n{}", lab.log(0));
            shows(&lab, 0, &format!("^{network} .*iscsi2.*  down  "), 2);
            // A failure becomes an event only after some seconds.
            let event = format!("cman_tool history | grep -q \"  link {network} to iscsi2 \"");
            done(&lab, 0, &format!("timeout 30 sh -c 'until {event}; do sleep 0.1; done'"));
            lab.plug(1, network, true);
            shows(&lab, 0, "^[01] .*  up  ", 6);
        }
    }
}

#[test]
#[ignore = "root"]
fn eight_hosts_survive_a_network_failure_and_show_all_links() {
    let text = many(8, |host| format!("192.168.11.{}", 10 + host));
    let mut lab = Lab::new(&Setup { networks: 2, ..Setup::new(&text, 8) });
    lab.start_all();
    let lab = &lab;
    // Each node distributes its link states, so every node shows all links.
    shows(lab, 7, "^[01] .*  up  ", 56);
    let switch = |broken: bool| {
        (0..8).for_each(|host| lab.plug(host, 0, !broken));
        if broken {
            shows(lab, 6, "^0 .*  down  ", 28);
        }
    };
    under_load(lab, 8, &[("a switch of eight hosts dies", &switch)]);
}

#[test]
#[ignore = "root"]
fn a_second_link_starts_once_its_names_resolve() {
    let text = many(2, |host| format!("iscsi{host}-san"));
    let mut lab = Lab::new(&Setup { networks: 2, ..Setup::new(&text, 2) });
    lab.start_all();
    let status = lab.run(0, "cman_tool status").stdout;
    assert!(status.contains("Waiting for: the addresses of iscsi1-san iscsi2-san"), "{status}");
    let path = lab.scratch().join("hosts");
    let mut names = fs::OpenOptions::new().append(true).open(path).expect("it is the hosts'");
    write!(names, "192.168.11.11 iscsi1-san\n192.168.11.12 iscsi2-san\n").expect("there is room");
    for host in 0..2 {
        lab.logged(host, &format!("link 1 at 192.168.11.{}", 11 + host));
    }
}
