//! Fence race in two-node mode: when both quorate nodes lose each other, exactly one of them must
//! survive, and always the same one.

use fence::domain::FenceReason;
use fence::shell::control::{Asker, ControlRequest};
use lab::Lab;
use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, lab, method, until};

#[test]
#[ignore = "root"]
fn the_same_node_always_wins_a_two_node_fence_race() {
    race(QUICK, 10);
}

#[test]
#[ignore = "root"]
fn a_post_fail_delay_does_not_change_the_winner() {
    race(&format!("{QUICK}<fence_daemon post_fail_delay=\"3\"/>"), 3);
}

/// Each node takes the refusals for a crash of the other daemon, and waits for its restart.
#[test]
#[ignore = "root"]
fn firewalls_that_reject_packets_do_not_change_the_winner() {
    let lab = two_nodes("");
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    // The preferred node notices the loss last.
    for host in [0, 1] {
        let reject = "nft 'add table inet t; add chain inet t c { type filter hook input \
                      priority 0; }; add rule inet t c iif != lo udp dport { 5404, 5405 } reject'";
        assert_eq!(lab.run(host, reject).code, Some(0));
    }
    let (domain, _) = until(&lab, 0, "iscsi2 is lost", |domain| domain.victims().count() == 1);
    assert!(domain.victims().all(|(_, it)| it.why == FenceReason::Died), "{domain:?}");
    let _ = until(&lab, 0, "iscsi2 is fenced", |domain| domain.history().len() == 1);
    assert_eq!([0, 1].map(|host| rack.stopped_by(host).len()), [0, 1]);
}

/// The second node has the service, and its device is slow. The first one rejects its packets,
/// drops them, or is unplugged.
#[test]
#[ignore = "root"]
fn the_node_with_the_service_wins_with_a_device_that_needs_ten_seconds() {
    let firewall = "nft 'add table inet t; add chain inet t c { type filter hook input priority \
                    0; }; add rule inet t c iif != lo udp dport { 5404, 5405 } VERDICT'";
    for verdict in [Some("reject"), Some("drop"), None] {
        let lab = two_nodes("");
        let rack = Rack::new(&lab);
        rack.on(&[0, 1]);
        all_in(&lab, 2);
        let mut fenced = Asker::open(lab.home(1).dir()).expect("it runs");
        fenced.ask(&ControlRequest::Weigh { weight: 1 }).expect("root may");
        let _ = until(&lab, 0, "the service and the checks are known", |domain| {
            domain.nodes()[&2].weight == 1 && domain.nodes().values().all(|it| it.ports.is_some())
        });
        rack.set_device(Some("waits=10"));
        match verdict {
            Some(it) => assert_eq!(lab.run(0, &firewall.replace("VERDICT", it)).code, Some(0)),
            None => drop(lab.cut(0)),
        }
        let _ = until(&lab, 1, "iscsi1 is proven to have stopped", |it| it.history().len() == 1);
        assert_eq!([0, 1].map(|host| rack.stopped_by(host).len()), [1, 0], "{verdict:?}");
        let log = std::fs::read_to_string(lab.home(0).dir().join("log/fenced.log"));
        let log = log.expect("it has a log");
        assert!(!log.contains("fencing node iscsi2"), "{verdict:?}: {log}");
    }
}

fn two_nodes(settings: &str) -> Lab {
    let methods = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    lab(&conf(&methods, SWITCH, settings))
}

fn race(settings: &str, rounds: usize) {
    let lab = two_nodes(settings);
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    let log = lab.home(0).dir().join("log/fenced.log");
    for round in 1..=rounds {
        // Both nodes can still reach the fence device.
        let unplugged = round % 2;
        lab.cut(unplugged);
        let _ = until(&lab, 0, "iscsi2 is proven to have stopped", |domain| {
            domain.history().len() == round
        });
        lab.heal(unplugged);
        all_in(&lab, 2);
        let stopped = [0, 1].map(|host| rack.stopped_by(host).len());
        assert_eq!(stopped, [0, round], "in round {round}");
    }
    let log_text = std::fs::read_to_string(log).expect("it has a log");
    let wins = "fenced iscsi1 and iscsi2 may both act: iscsi1 wins if both are alive\n";
    assert_eq!(log_text.matches(wins).count(), rounds, "{log_text}");
}
