//! Fencing and the record of the last quorum, with two nodes and without `wait_for_all`.

use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, is_safe, lab, method, until};

#[test]
#[ignore = "root"]
fn the_winner_of_a_fence_race_forgets_the_loser_which_boots_and_waits() {
    let methods = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let lab = lab(&conf(&methods, SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    let record = lab.home(0).dir().join("lib/last_quorum_1");
    let length = || record.metadata().map_or(0, |it| it.len());
    lab.written(0, &record, |_| length() > 0);
    let with_both = length();
    // A firewall, because the power supply plugs the cable in again.
    let firewall = "nft 'add table inet t; add chain inet t c { type filter hook input priority \
                    0; }; add rule inet t c iif != lo udp dport { 5404, 5405 } drop'";
    (0..2).for_each(|host| assert_eq!(lab.run(host, firewall).code, Some(0)));
    let _ = until(&lab, 0, "iscsi2 is proven to have stopped", is_safe(1));
    lab.written(0, &record, |_| length() < with_both);
    lab.logged(1, "which may have stayed quorate without this node");
    assert_eq!([0, 1].map(|host| rack.stopped_by(host).len()), [0, 1]);
}
