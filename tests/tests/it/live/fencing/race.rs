//! Fence race in two-node mode: when both quorate nodes lose each other, exactly one of them must
//! survive, and always the same one.

use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, lab, method, until};

#[test]
fn the_same_node_always_wins_a_two_node_fence_race() {
    race(QUICK, 10);
}

#[test]
fn a_post_fail_delay_does_not_change_the_winner() {
    race(&format!("{QUICK}<fence_daemon post_fail_delay=\"3\"/>"), 3);
}

fn race(settings: &str, rounds: usize) {
    let methods = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let Some(lab) = lab(&conf(&methods, SWITCH, settings)) else { return };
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
