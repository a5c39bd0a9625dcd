//! Transfers of files do not delay the ring. A transfer fills a slow link for minutes, so no result
//! depends on the speed of the machine.

use std::fs::{self, File};
use std::io::{self, Read};
use std::process::{Command, Stdio};
use std::time::Instant;

use client::{Connection, GroupEvent, Guarantee};
use health::picture::Picture;
use lab::{TIMEOUT, programs};

use super::Hosts;

/// Size of the large file in bytes. Two copies need more than four minutes on the slow link.
const SIZE: u64 = 16 << 20;

/// Makes the link of a host slow. Its queue has the three bands of priority, and drops nothing.
const SLOW: &str = "ip link set $link txqueuelen 10000 && \
                    tc qdisc add dev $link root handle 1: tbf rate 1mbit burst 4kb limit 10mb && \
                    tc qdisc add dev $link parent 1:1 handle 2: pfifo_fast";

const FAST: &str = "tc qdisc del dev $link root";

/// Sets `$link` to the network interface of a host.
const LINK: &str = "link=$(ip -o -4 address show scope global | cut -d ' ' -f 2)";

/// Lists the connections that send files, one on each line.
const TRANSFERS: &str = "ss -HOtnm --tos state established sport = :5405";

const ROUNDS: u8 = 10;

impl Hosts {
    fn picture(&self) -> Picture {
        let mut daemon = self.lab.connect(0).expect("the daemon runs");
        Picture::take(&mut daemon).expect("the daemon runs")
    }

    /// Bytes of all messages that the ring has delivered.
    fn ring_bytes(&self) -> u64 {
        self.picture().counter("bytes_delivered").expect("the daemon has the counter")
    }
}

/// Each host sends an ordered message, and receives those of all hosts.
fn exchange(members: &mut [Connection]) {
    for member in &mut *members {
        member.group_send(Guarantee::Agreed, b"ordered").expect("the ring runs");
    }
    let (deadline, count) = (Instant::now() + TIMEOUT, members.len());
    for member in members {
        let mut received = 0;
        while received < count {
            let event = member.group_event(Some(deadline)).expect("the daemon runs");
            let event = event.expect("the ring delivers messages");
            received += usize::from(matches!(event, GroupEvent::Message(_)));
        }
    }
}

/// The connections that have data waiting for the link.
fn busy(transfers: &str) -> Vec<&str> {
    let queue = |line: &str| line.split_whitespace().nth(1)?.parse::<u64>().ok();
    transfers.lines().filter(|line| queue(line).is_some_and(|bytes| bytes > 16 << 10)).collect()
}

#[test]
#[ignore = "root"]
fn a_large_transfer_gives_way_to_the_ring() {
    let hosts = Hosts::start();
    let join = |host| {
        let mut member = hosts.lab.connect(host).expect("the daemon runs");
        member.join_group(b"beside", 1, false).expect("the ring runs");
        member
    };
    let mut members = [0, 1, 2].map(join);
    hosts.write(0, "small", "small\n");
    hosts.ok(0, "cluster-files push");
    let (ring, bytes) = (hosts.picture().status.generation, hosts.ring_bytes());

    let mut random = File::open("/dev/urandom").expect("every host has it").take(SIZE);
    let mut large = File::create(hosts.file(0, "large")).expect("the directory is ours");
    io::copy(&mut random, &mut large).expect("the disk has enough space");
    hosts.ok(0, &format!("{LINK}; {SLOW}"));
    let mut push = Command::new(programs().join("cluster-files"));
    hosts.lab.home(0).settle(&mut push);
    let mut push = hosts.lab.spawn(0, push.arg("push").stdout(Stdio::null()));
    hosts.until(0, TRANSFERS, |ran| busy(&ran.stdout).len() == 2);

    (0..ROUNDS).for_each(|_| exchange(&mut members));
    let transfers = hosts.ok(0, TRANSFERS);
    assert!(!busy(&transfers).is_empty() && !hosts.file(1, "large").exists(), "{transfers}");
    // DSCP "Lower Effort", the last band of the queue, and a bound of the data in flight.
    for line in busy(&transfers) {
        let has = |text| line.contains(text);
        assert!(has("tos:0x4 ") && has("class_id:0x2") && has("tb262144"), "{line}");
    }

    hosts.ok(0, &format!("{LINK}; {FAST}"));
    let pushed = push.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
    assert!(pushed.is_some_and(|status| status.success()), "{pushed:?}\n{}", hosts.logs());
    let content = |host| fs::read(hosts.file(host, "large")).expect("it was distributed");
    assert!(content(1) == content(0) && content(2) == content(0));
    assert_eq!(hosts.picture().status.generation, ring, "the membership has not changed");
    // The ring has only the messages of the commit, however large the files are.
    let bytes = hosts.ring_bytes() - bytes;
    assert!(bytes > 0 && bytes < SIZE / 100, "{bytes}");
}
