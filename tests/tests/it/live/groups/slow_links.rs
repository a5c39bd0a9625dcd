//! Fragmented messages arrive although the network is slower than their sender.

use std::time::Instant;

use client::{GroupEvent, Guarantee};
use lab::{Lab, Setup, TIMEOUT};

use crate::live::LISTING1;
use crate::live::cman::{begin, compiled, output, until};

const SLOW: &str = "tc qdisc add dev $(ip -o -4 address show scope global | cut -d ' ' -f 2) \
                    root tbf rate 100mbit burst 128kb latency 50ms";

/// Twice the backlog of the ring.
const SIZE: usize = 4_000_000;

#[test]
#[ignore = "root"]
fn large_messages_pass_a_slow_link() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    let program = compiled(&lab, "callback");
    (0..2).for_each(|host| drop(output(&lab, host, SLOW)));
    lab.start_all();

    let [mut receiver, mut sender] = [1, 0].map(|host| {
        let mut member = lab.connect(host).expect("the daemon runs");
        member.join_group(b"large", 1, false).expect("root may join");
        member.group_event(Some(Instant::now() + TIMEOUT)).expect("the daemon runs");
        member
    });
    for number in 0..2 {
        let payload = vec![number; SIZE];
        sender.group_send(Guarantee::Agreed, &payload).expect("the first attempt succeeds");
        loop {
            let event = receiver.group_event(Some(Instant::now() + TIMEOUT));
            if let GroupEvent::Message(message) = event.unwrap().expect("the message arrives") {
                assert!(message.payload == payload);
                break;
            }
        }
    }

    let (line, file) = (format!("{program} 2 2 {SIZE}"), lab.scratch().join("receiver"));
    begin(&lab, 1, &line, &file);
    let sent = output(&lab, 0, &line);
    assert!(sent.contains("2 updates in order, "), "{sent}");
    until(&lab, &file, "2 updates in order, ");
}
