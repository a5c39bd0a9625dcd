use super::*;

#[test]
fn a_simulated_ring_forms_and_loses_a_node() {
    let mut journal = Journal::new(None).expect("no file");
    run(&[5], &mut journal).expect("one ring forms");
    assert!(journal.failures.is_empty());
}

#[test]
fn more_than_128_nodes_are_refused() {
    let mut journal = Journal::new(None).expect("no file");
    run(&[129], &mut journal).expect("it is refused");
    assert_eq!(journal.failures, ["129 nodes: a ring takes 128"]);
}

#[test]
fn simulated_traffic_is_reproducible() {
    let output = || {
        let mut swarm = Cluster::new(6);
        swarm.go(Instant::default() + Duration::from_secs(2));
        swarm.sent
    };
    assert_eq!(output(), output());
    assert!(output().joins > 0);
}

#[test]
fn packets_of_a_busy_node_grow_only_with_the_messages() {
    let mut swarm = Cluster::new(32);
    swarm.until(32).expect("one ring");
    swarm.record("form");
    swarm.send_for_a_second();
    let Traffic { received, delivered, .. } = swarm.sent;
    assert!(delivered > 32 * 32 * 49, "{delivered} messages delivered");
    assert!(received < 2 * delivered, "{received} packets for {delivered} messages");
}

#[test]
#[ignore = "slow"]
fn one_beacon_of_a_member_answers_several_new_nodes() {
    let mut swarm = Cluster::new(48);
    swarm.until(48).expect("one ring");
    swarm.kill_a_quarter().expect("one ring");
    swarm.record("down");
    swarm.restart_the_dead().expect("one ring");
    let beacons = swarm.sent.beacons;
    assert!(beacons < 48 * 8, "{beacons} beacons");
}
