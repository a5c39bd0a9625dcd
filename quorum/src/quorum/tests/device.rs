//! Quorum devices and witnesses.

use core::time::Duration;

use super::*;
use crate::error::DeviceRefused;

const POLL: Duration = Duration::from_secs(10);

fn at(seconds: u64) -> Instant {
    NOW + Duration::from_secs(seconds)
}

/// Node 1 of two nodes with a device of one vote, and three expected votes.
fn with_device() -> Quorum {
    let mut quorum = configured(&[1, 1], Some(3), false);
    join(&mut quorum, &[1, 2], 3);
    quorum.register_device("/dev/loop0", Votes::ONE).expect("no other device");
    quorum
}

#[test]
fn a_registered_device_counts_once_it_is_polled() {
    let mut quorum = with_device();
    assert_eq!((shown(&quorum), quorum.deadline()), ((3, 2, 2, true), None));
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    assert_eq!(quorum.verdict().device, Votes::ONE);
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    let device = quorum.device().expect("registered");
    assert_eq!((device.name.as_str(), device.alive_since), ("/dev/loop0", Some(NOW)));
}

#[test]
fn witness_votes_are_void_after_a_loss() {
    let mut quorum = with_device();
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 1, 2, false), "the other side had the vote, too");
    let outputs: Vec<Output> = std::iter::from_fn(|| quorum.poll()).collect();
    assert!(
        outputs.contains(&Output::Multicast(Message::DeviceStatus(Votes::ZERO))),
        "{outputs:?}"
    );
    assert!(!outputs.contains(&Output::DeviceLost), "the device is alive and can vote again");
    quorum.poll_witness(at(1), true).expect("still registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_late_heartbeat_does_not_extend_the_vote_of_a_witness() {
    let mut quorum = with_device();
    quorum.poll_witness_until(NOW, at(4)).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!((shown(&quorum), quorum.deadline()), ((3, 3, 2, true), Some(at(4))));
    quorum.poll_witness_until(at(5), at(4)).expect("registered");
    assert_eq!((shown(&quorum), quorum.deadline()), ((3, 2, 2, true), None));
    quorum.poll_witness_until(at(6), at(60)).expect("registered");
    assert_eq!(quorum.deadline(), Some(at(6) + POLL), "quorum_dev_poll is the limit");
}

#[test]
fn a_loss_waits_for_the_witness_only_if_its_vote_decides() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    let nobody = NodeSet::new();
    assert_eq!(
        quorum.awaited_witnesses(NOW, &gone(&[2])),
        nobody,
        "a plain device does not depend on the membership"
    );
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    let before = shown(&quorum);
    assert_eq!(quorum.awaited_witnesses(NOW, &gone(&[2])), nodes(&[1]));
    assert_eq!(shown(&quorum), before, "the query changes nothing");
    quorum.await_witness();
    assert_eq!((quorum.deadline(), quorum.witness_vote()), (None, None));
    quorum.poll_witness(at(20), true).expect("registered");
    assert!(!quorum.is_witness_awaited());
    let witness_votes = [(node(1), quorum.witness_vote().expect("the witness has voted"))].into();
    quorum.on_departure(at(20), &Departure { witness_votes, ..gone(&[2]) });
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    assert_eq!(
        quorum.awaited_witnesses(at(20), &gone(&[1])),
        nobody,
        "the witness is lost with its node"
    );
    let mut three = configured(&[1, 1, 1], Some(4), false);
    join(&mut three, &[1, 2, 3], 4);
    let old = Message::WitnessStatus { votes: Votes::ONE, losses: 0 };
    assert_eq!(three.on_message(node(2), &old), Ok(()));
    assert_eq!(
        three.awaited_witnesses(NOW, &gone(&[3])),
        nodes(&[2]),
        "the witness of another member"
    );
    three.on_departure(NOW, &gone(&[3]));
    assert_eq!(shown(&three), (4, 2, 3, false), "its vote is void on this node, too");
    let received =
        State { votes: Votes::ONE, losses: 1, expected: Votes::new(4), ..State::default() };
    three.on_states(NOW, &[(node(2), received)].into());
    assert_eq!(three.on_message(node(2), &old), Ok(()));
    assert_eq!(shown(&three), (4, 2, 3, false), "a vote sent before the loss is void, too");
    let new = Message::WitnessStatus { votes: Votes::ONE, losses: 1 };
    assert_eq!(three.on_message(node(2), &new), Ok(()));
    assert_eq!(shown(&three), (4, 3, 3, true));
}

#[test]
fn witness_votes_expire_when_the_witness_is_late() {
    let mut quorum = with_device();
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    quorum.await_witness();
    quorum.on_timeout(at(11));
    assert!(quorum.is_witness_awaited(), "the heartbeat timeout is suspended");
    let mut dead = quorum.clone();
    dead.lose_device();
    assert_eq!((dead.is_witness_awaited(), dead.witness_vote()), (false, None));
    quorum.expire_witness_votes();
    assert_eq!((quorum.is_witness_awaited(), quorum.witness_vote()), (false, None));
    assert_eq!(shown(&quorum), (3, 2, 2, true), "the votes of two members suffice");
    quorum.on_departure(at(12), &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 1, 2, false));
}

#[test]
fn a_device_without_votes_never_changes_the_quorum() {
    let mut quorum = three();
    quorum.register_device("Qdevice", Votes::ZERO).expect("no other device");
    quorum.poll_device(NOW, true).expect("registered");
    quorum.set_master_wins(true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.poll_device(NOW, false).expect("registered");
    quorum.unregister_device().expect("the device is not alive");
    deliver(&mut quorum, 1);
    quorum.on_departure(NOW, &gone(&[3]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_device_without_heartbeat_stops_counting_locally_at_once() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    quorum.on_departure(NOW, &gone(&[2]));
    quorum.poll_device(at(4), true).expect("registered");
    assert_eq!(quorum.deadline(), Some(NOW + POLL + Duration::from_secs(4)));
    quorum.on_timeout(at(13));
    assert!(quorum.verdict().quorate, "the timeout has not expired");
    quorum.on_timeout(at(14));
    assert_eq!(shown(&quorum), (3, 1, 2, false));
    let outputs: Vec<Output> = std::iter::from_fn(|| quorum.poll()).collect();
    assert!(outputs.contains(&Output::DeviceLost));
    assert!(outputs.contains(&Output::Multicast(Message::DeviceStatus(Votes::ZERO))));
    assert_eq!(quorum.deadline(), None);
    quorum.poll_device(at(20), true).expect("still registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_stale_device_status_does_not_revive_a_lost_device() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    let received = quorum.poll();
    while quorum.poll().is_some() {}
    quorum.lose_device();
    let _ = received;
    assert_eq!(quorum.on_message(node(1), &Message::DeviceStatus(Votes::ONE)), Ok(()));
    assert_eq!(quorum.verdict().device, Votes::ZERO);
}

#[test]
fn one_device_on_two_nodes_counts_once() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(quorum.on_message(node(2), &Message::DeviceStatus(Votes::ONE)), Ok(()));
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.poll_device(NOW, false).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 1, 2, false));
}

#[test]
fn changed_votes_of_a_live_device_may_lower_the_quorum() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    quorum.register_device("/dev/loop0", Votes::new(9)).expect("registering again is allowed");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 11, 6, true));
    quorum.update_device("disk", Votes::ONE).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
}

#[test]
fn invalid_device_requests_are_refused_as_by_cman() {
    let mut alone = configured(&[1, 1], None, false);
    let refused = alone.register_device("d", Votes::ONE);
    assert_eq!(refused, Err(DeviceRefused::NotMember));
    let mut quorum = configured(&[1, 1], None, false);
    join(&mut quorum, &[1], 2);
    assert_eq!(quorum.poll_device(NOW, true), Err(DeviceRefused::None));
    assert_eq!(quorum.unregister_device(), Err(DeviceRefused::None));
    assert_eq!(quorum.update_device("d", Votes::ONE), Err(DeviceRefused::None));
    let long = "x".repeat(256);
    let refused = quorum.register_device(&long, Votes::ONE);
    assert_eq!(refused, Err(DeviceRefused::Name { size: 256, most: 255 }));
    let mut quorum = with_device();
    assert_eq!(quorum.register_device("other", Votes::ONE), Err(DeviceRefused::Other));
    quorum.poll_device(NOW, true).expect("registered");
    assert_eq!(quorum.unregister_device(), Err(DeviceRefused::InUse));
    quorum.poll_device(NOW, false).expect("registered");
    quorum.unregister_device().expect("the device is not alive");
    assert_eq!(quorum.device(), None);
}

#[test]
fn a_device_cannot_be_combined_with_a_tie_breaker() {
    let config = Config::new(node(1), [(node(1), Votes::ONE)].into(), None, false);
    let rules = Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() };
    let mut quorum = Quorum::new(&config.and_then(|it| it.with_rules(rules)).expect("valid"));
    join(&mut quorum, &[1], 1);
    assert_eq!(quorum.register_device("d", Votes::ONE), Err(DeviceRefused::Rules));
}

#[test]
fn device_votes_are_set_on_all_members() {
    let mut quorum = with_device();
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(quorum.on_message(node(2), &Message::DeviceStatus(Votes::ONE)), Ok(()));
    quorum.set_device_votes(Votes::new(2)).expect("both members count the device");
    assert_eq!(shown(&quorum), (3, 3, 2, true), "no effect before the message is delivered");
    deliver(&mut quorum, 1);
    assert_eq!(quorum.voter(node(2)).device, Votes::new(2));
    assert_eq!(quorum.device().map(|it| it.votes), Some(Votes::new(2)));
    let (_, present, ..) = shown(&quorum);
    assert_eq!(present, 4);
    let alone = Refused::TooMany { needed: 2, present: 1 };
    assert_eq!(quorum.set_device_votes(Votes::ZERO), Ok(()));
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(quorum.on_message(node(1), &Message::SetDeviceVotes(Votes::ZERO)), Err(alone));
    assert_eq!(quorum.verdict().device, Votes::new(2), "nothing was changed");
}

/// Configuration of node 1 of three, with the votes of the quorum device but without
/// `expected_votes`.
fn of_three(device: u32) -> Config {
    let votes = [1, 2, 3].map(|id| (node(id), Votes::ONE));
    let config = Config::new(node(1), votes.into(), None, false).expect("valid");
    config.with_device(Votes::new(device))
}

/// All other nodes fail, and the device votes for node 1.
fn last_with_device(quorum: &mut Quorum) {
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(quorum, 1);
    quorum.on_departure(NOW, &gone(&[2, 3]));
    quorum.poll_witness(at(1), true).expect("registered");
    deliver(quorum, 1);
}

#[test]
fn the_last_node_stays_quorate_with_a_device_of_n_minus_1_votes() {
    let mut quorum = Quorum::new(&of_three(2));
    join(&mut quorum, &[1, 2], 5);
    assert_eq!(shown(&quorum), (5, 2, 3, false), "node 3 and the device could be quorate");
    join(&mut quorum, &[3], 5);
    assert_eq!(shown(&quorum), (5, 3, 3, true));
    quorum.register_device("Q", Votes::new(2)).expect("no other device");
    last_with_device(&mut quorum);
    assert_eq!(shown(&quorum), (5, 3, 3, true));
}

#[test]
fn with_master_wins_the_side_of_the_device_is_quorate() {
    for wins in [false, true] {
        let mut quorum = Quorum::new(&of_three(1));
        join(&mut quorum, &[1, 2, 3], 4);
        quorum.register_device("Q", Votes::ONE).expect("no other device");
        quorum.set_master_wins(wins).expect("registered");
        last_with_device(&mut quorum);
        assert_eq!(quorum.verdict().quorate, wins);
        quorum.poll_device(at(2), false).expect("registered");
        assert!(!quorum.verdict().quorate);
        join(&mut quorum, &[2, 3], 4);
        assert!(quorum.verdict().quorate, "without the device, all nodes together are quorate");
    }
}

#[test]
fn expected_device_votes_are_requested_by_one_member() {
    let mut quorum = three();
    deliver(&mut quorum, 1);
    quorum.reconfigure(&of_three(2));
    assert_eq!(shown(&quorum), (3, 3, 2, true), "the request has not returned yet");
    assert_eq!(quorum.poll(), Some(Output::Multicast(Message::SetExpected(Votes::new(5)))));
    quorum.on_message(node(1), &Message::SetExpected(Votes::new(5))).expect("the votes suffice");
    assert_eq!(shown(&quorum), (5, 3, 3, true));
}

/// Three nodes that expect three votes, and a device that has one more.
fn beyond_the_expected() -> Quorum {
    let mut quorum = three();
    quorum.register_device("/dev/loop0", Votes::ONE).expect("the first");
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 4, 3, true));
    quorum
}

#[test]
fn releasing_device_votes_lowers_the_quorum_again() {
    let unregistered = |quorum: &mut Quorum| {
        quorum.poll_device(at(1), false).expect("registered");
        quorum.unregister_device().expect("it is not alive");
    };
    let without_votes =
        |quorum: &mut Quorum| quorum.update_device("/dev/loop0", Votes::ZERO).expect("registered");
    let ends: [fn(&mut Quorum); 2] = [unregistered, without_votes];
    for ends in ends {
        let mut quorum = beyond_the_expected();
        ends(&mut quorum);
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (3, 3, 2, true));
        quorum.on_departure(NOW, &gone(&[3]));
        assert_eq!(shown(&quorum), (3, 2, 2, true));
    }
}

#[test]
fn a_device_lost_or_polled_elsewhere_does_not_lower_the_quorum() {
    let mut lost = beyond_the_expected();
    lost.lose_device();
    deliver(&mut lost, 1);
    assert_eq!(shown(&lost), (3, 3, 3, true), "it may vote for others");
    let mut elsewhere = beyond_the_expected();
    assert_eq!(elsewhere.on_message(node(2), &Message::DeviceStatus(Votes::ONE)), Ok(()));
    elsewhere.poll_device(at(1), false).expect("registered");
    elsewhere.unregister_device().expect("it is not alive");
    deliver(&mut elsewhere, 1);
    assert_eq!(shown(&elsewhere), (3, 4, 3, true));
}

#[test]
fn only_the_configured_witness_has_a_vote() {
    const OLD: &str = "http://old:5406/web";
    const NEW: &str = "http://new:5406/web";
    let mut quorum = with_device();
    let plain = quorum.config().clone();
    let mut previous = "/dev/loop0";
    for url in [Some(OLD), Some(NEW), None] {
        quorum.poll_witness(NOW, true).expect("registered");
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (3, 3, 2, true));
        let config = plain.clone();
        quorum.reconfigure(&match url {
            Some(url) => config.with_witness(url.to_string(), None),
            None => config,
        });
        assert_eq!(shown(&quorum), (3, 2, 2, true), "quorate without the previous vote");
        deliver(&mut quorum, 1);
        assert_eq!(quorum.poll_witness(NOW, true), Err(DeviceRefused::None));
        assert_eq!(quorum.register_device(previous, Votes::ONE), Err(DeviceRefused::Other));
        previous = url.unwrap_or("/dev/loop0");
        quorum.register_device(previous, Votes::ONE).expect("the configured device");
    }
}

#[test]
fn leave_remove_does_not_bypass_a_witness() {
    let mut quorum = with_device();
    let config = quorum.config().clone().with_witness("http://nas:5406/web".to_string(), None);
    quorum.reconfigure(&config);
    quorum.on_departure(NOW, &removed(&[2], &[2]));
    assert_eq!(shown(&quorum), (3, 1, 2, false));
}

#[test]
fn the_verdict_names_the_votes_of_a_live_device() {
    let text = "quorate: 4 of 3 votes, 3 needed (majority), 1 of the quorum device";
    assert_eq!(beyond_the_expected().verdict().to_string(), text);
}

#[test]
fn a_loss_does_not_announce_unchanged_device_votes() {
    let mut quorum = beyond_the_expected();
    quorum.on_departure(NOW, &gone(&[3]));
    let outputs: Vec<Output> = std::iter::from_fn(|| quorum.poll()).collect();
    assert_eq!(outputs, [Output::VerdictChanged(*quorum.verdict())]);
}

#[test]
fn a_witness_is_in_use_from_its_heartbeat_and_counts_from_its_message() {
    let status = |quorum: &Quorum| (quorum.uses_witness(), quorum.has_witness());
    let mut quorum = beyond_the_expected();
    assert_eq!(status(&quorum), (false, false), "a plain device is not a witness");
    quorum.poll_witness(NOW, true).expect("registered");
    assert_eq!(status(&quorum), (true, false));
    deliver(&mut quorum, 1);
    assert_eq!(status(&quorum), (true, true));
    quorum.lose_device();
    assert_eq!(status(&quorum), (false, false));
}

/// Registers a witness with one vote on node 1, and delivers its vote.
fn add_witness(quorum: &mut Quorum) {
    quorum.register_device("Qdevice", Votes::ONE).expect("no other device");
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(quorum, 1);
}

#[test]
fn the_witness_is_not_awaited_if_enough_or_too_few_nodes_remain() {
    let mut quorum = configured(&[1; 4], Some(5), false);
    join(&mut quorum, &[1, 2, 3, 4], 5);
    add_witness(&mut quorum);
    let waits = |lost| !quorum.awaited_witnesses(NOW, &gone(lost)).is_empty();
    assert_eq!([waits(&[4]), waits(&[3, 4]), waits(&[2, 3, 4])], [false, true, false]);
}

/// Two-node mode applies after the loss, so the witness could make node 1 quorate.
#[test]
fn members_without_quorum_do_not_wait_for_the_witness() {
    let config = configured(&[0, 1, 1, 1], Some(9), false).config().clone();
    let config = config.with_corosync_rules(true, Rules::default(), &Rules::default());
    let mut quorum = Quorum::new(&config);
    join(&mut quorum, &[1, 2, 3, 4], 9);
    add_witness(&mut quorum);
    assert_eq!(shown(&quorum), (9, 4, 5, false));
    assert_eq!(quorum.awaited_witnesses(NOW, &gone(&[2, 3, 4])), NodeSet::new());
}
