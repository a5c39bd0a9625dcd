use std::time::Duration;

use quorum::{DecidingRule, Refused, Tally, Votes, WhatIfStep};
use totem::NodeSet;

use super::super::command::{DeviceCommand, SessionId};
use super::super::effect::Effect;
use super::*;

const WATCHER: SessionId = SessionId(1);
const NOW: Instant = Instant::ORIGIN;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn voting() -> Voting {
    let votes = [1, 2, 3].map(|id| (node(id), Votes::ONE));
    Voting::new(&quorum::Config::new(node(1), votes.into(), None, false).expect("valid"))
}

fn states(ids: &[u32]) -> BTreeMap<NodeId, State> {
    let three = Votes::new(3);
    let state = voting().quorum().state();
    let state = State { votes: Votes::ONE, expected: three, configured_expected: three, ..state };
    ids.iter().map(|&id| (node(id), state.clone())).collect()
}

fn verdict(quorate: bool, present: u32) -> Tally {
    let [present, needed, expected] = [present, 2, 3].map(Votes::new);
    Tally { quorate, present, needed, expected, device: Votes::ZERO, why: DecidingRule::Majority }
}

fn take_effects(outbox: &mut Outbox) -> Vec<Effect> {
    std::iter::from_fn(|| outbox.poll()).collect()
}

fn published(verdict: Tally) -> Effect {
    Effect::Notify { to: WATCHER, notice: Notice::Quorum(verdict) }
}

const fn vote_request(request: RequestId) -> VoteRequest<'static> {
    VoteRequest { now: NOW, request, nodes: &[] }
}

#[test]
fn watchers_get_every_verdict_and_the_log_only_quorum_changes() {
    let mut outbox = Outbox::default();
    outbox.watch(WATCHER, true);
    let mut voting = voting();
    voting.on_synced(NOW, &states(&[1]), &mut outbox);
    assert_eq!(take_effects(&mut outbox), [published(verdict(false, 1))]);
    voting.on_synced(NOW, &states(&[1, 2]), &mut outbox);
    let won = verdict(true, 2);
    assert_eq!(take_effects(&mut outbox), [Effect::Report(Report::Quorum(won)), published(won)]);
    voting.on_synced(NOW, &states(&[1, 2, 3]), &mut outbox);
    assert_eq!(take_effects(&mut outbox), [published(verdict(true, 3))]);
    let gone = NodeSet::from([node(2), node(3)]);
    voting.on_departed(NOW, Departed { gone, ..Departed::default() }, &mut outbox);
    let lost = verdict(false, 1);
    assert_eq!(take_effects(&mut outbox), [Effect::Report(Report::Quorum(lost)), published(lost)]);
}

/// When a version that adds two nodes takes effect, relative to a ring change.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Switch {
    Before,
    /// Its votes wait for the new nodes, until the ring ends.
    Deferred,
    /// Its last acceptance arrives while the ring breaks.
    WithTheRing,
    AfterTheExchange,
}

#[test]
fn a_version_that_has_cost_the_quorum_can_be_reverted_unless_the_ring_has_shrunk_since() {
    let all = [Switch::Before, Switch::Deferred, Switch::WithTheRing, Switch::AfterTheExchange];
    for (moment, shrunk) in all.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let outbox = &mut Outbox::default();
        let three = voting().quorum().config().clone();
        let switch = |voting: &mut Voting, now, able: &[u32], outbox: &mut Outbox| {
            if now == moment {
                voting.reconfigure(
                    &three,
                    false,
                    &able.iter().copied().map(node).collect(),
                    outbox,
                );
            }
        };
        let alone = quorum::Config::new(node(1), [(node(1), Votes::ONE)].into(), None, false);
        let voting = &mut Voting::new(&alone.expect("valid"));
        voting.on_synced(NOW, &[(node(1), voting.quorum().state())].into(), outbox);

        switch(voting, Switch::Before, &[], outbox);
        switch(voting, Switch::Deferred, &[2, 3], outbox);
        voting.on_lost(NOW, Lost { shrunk, ..Lost::default() }, outbox);
        voting.on_ring(RingId { seq: totem::RingSeq::new(8), representative: node(1) }, outbox);
        switch(voting, Switch::WithTheRing, &[], outbox);
        voting.select_rules(&States::default());
        switch(voting, Switch::AfterTheExchange, &[], outbox);

        assert!(!voting.quorum().verdict().quorate);
        let may_revert = !shrunk || moment == Switch::AfterTheExchange;
        assert_eq!(voting.quorum().lost_by_reconfiguration(), may_revert, "{moment:?}");
    }
}

#[test]
fn expected_votes_change_when_the_message_is_delivered() {
    let mut outbox = Outbox::default();
    let mut voting = voting();
    voting.on_synced(NOW, &states(&[1]), &mut outbox);
    let word = Message::SetExpected(Votes::ONE).encode();
    assert_eq!(voting.on_message(node(1), node(1), &word, &mut outbox), Ok(()));
    assert!(voting.quorum().verdict().quorate);
}

#[test]
fn a_vote_state_outside_a_hello_is_refused() {
    let mut outbox = Outbox::default();
    let mut voting = voting();
    let state = Message::State(states(&[2])[&node(2)].clone()).encode();
    assert!(voting.on_message(node(1), node(2), &state, &mut outbox).is_err());
    assert!(voting.on_message(node(1), node(2), &[77], &mut outbox).is_err());
    assert_eq!(voting.quorum().verdict().present, Votes::ZERO);
}

#[test]
fn a_difference_of_configured_votes_is_reported() {
    let mut outbox = Outbox::default();
    let mut voting = voting();
    let mut received = states(&[1, 2]);
    received.get_mut(&node(2)).expect("a known node").votes = Votes::new(7);
    voting.on_synced(NOW, &received, &mut outbox);
    let what = quorum::Difference::Votes { theirs: Votes::new(7), ours: Votes::ONE };
    let report = Effect::Report(Report::Differs { node: node(2), what });
    assert!(take_effects(&mut outbox).contains(&report));
}

fn request(session: u64, number: u64) -> RequestId {
    RequestId { session: SessionId(session), number }
}

/// Three members, with no pending messages or notifications.
fn voting_of_three(outbox: &mut Outbox) -> Voting {
    let mut voting = voting();
    voting.on_synced(NOW, &states(&[1, 2, 3]), outbox);
    take_effects(outbox);
    voting
}

/// The next message of this node, without the header of the service.
fn next_message(outbox: &mut Outbox) -> Option<Message> {
    let pending = outbox.next_message(Lane::Data)?;
    Some(Message::decode(&pending.message[2..]).expect("well-formed"))
}

fn replies(outbox: &mut Outbox) -> Vec<(RequestId, Reply)> {
    let reply =
        |effect| if let Effect::Reply { to, reply } = effect { Some((to, reply)) } else { None };
    take_effects(outbox).into_iter().filter_map(reply).collect()
}

#[test]
fn a_request_is_answered_when_its_message_is_delivered() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    let ask = VoteCommand::Expected(Votes::ONE);
    voting.command(&vote_request(request(7, 1)), ask, &mut outbox);
    assert_eq!(replies(&mut outbox), []);
    let word = next_message(&mut outbox).expect("a message to all members");
    assert_eq!(word, Message::SetExpected(Votes::ONE));
    assert_eq!(voting.on_message(node(1), node(2), &word.encode(), &mut outbox), Ok(()));
    assert_eq!(replies(&mut outbox), [], "the request of another node");
    assert_eq!(voting.on_message(node(1), node(1), &word.encode(), &mut outbox), Ok(()));
    assert_eq!(replies(&mut outbox), [(request(7, 1), Reply::Done)]);
}

#[test]
fn a_request_that_became_invalid_in_flight_is_refused() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    voting.command(&vote_request(request(7, 1)), VoteCommand::Expected(Votes::new(4)), &mut outbox);
    let word = next_message(&mut outbox).expect("a message");
    let gone = NodeSet::from([node(2), node(3)]);
    voting.on_departed(NOW, Departed { gone, ..Departed::default() }, &mut outbox);
    let before = voting.quorum().voter(node(1));
    assert_eq!(voting.on_message(node(1), node(1), &word.encode(), &mut outbox), Ok(()));
    let why = Refused::TooMany { needed: 3, present: 1 };
    assert_eq!(replies(&mut outbox), [(request(7, 1), Reply::Refused(Refusal::Votes(why)))]);
    assert_eq!(voting.quorum().voter(node(1)), before);
}

#[test]
fn an_invalid_request_is_refused_without_a_message() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    voting.command(&vote_request(request(7, 1)), VoteCommand::Expected(Votes::new(6)), &mut outbox);
    let why = Refused::TooMany { needed: 4, present: 3 };
    assert_eq!(replies(&mut outbox), [(request(7, 1), Reply::Refused(Refusal::Votes(why)))]);
    assert_eq!(next_message(&mut outbox), None);
}

fn device(name: &str) -> DeviceCommand {
    DeviceCommand::Register { name: name.to_owned(), votes: Votes::ONE }
}

#[test]
fn a_device_belongs_to_the_client_that_registered_it() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    let mut ask = |voting: &mut Voting, session, command| {
        let command = VoteCommand::Device(command);
        voting.command(&vote_request(request(session, 1)), command, &mut outbox);
        replies(&mut outbox).remove(0).1
    };
    let refused = |why| Reply::Refused(Refusal::Device(why));
    let none = refused(DeviceRefused::None);
    assert_eq!(ask(&mut voting, 7, DeviceCommand::Poll(true)), none);
    assert_eq!(ask(&mut voting, 7, device("disk")), Reply::Done);
    assert_eq!(ask(&mut voting, 8, DeviceCommand::Poll(true)), none);
    assert_eq!(ask(&mut voting, 7, DeviceCommand::Poll(true)), Reply::Done);
    assert_eq!(ask(&mut voting, 8, device("disk")), refused(DeviceRefused::InUse));
    assert_eq!(ask(&mut voting, 7, DeviceCommand::Poll(false)), Reply::Done);
    assert_eq!(ask(&mut voting, 8, device("disk")), Reply::Done);
    assert_eq!(ask(&mut voting, 7, DeviceCommand::Unregister), none);
    assert_eq!(ask(&mut voting, 8, DeviceCommand::Unregister), Reply::Done);
}

#[test]
fn any_permitted_client_can_set_the_votes_of_a_registered_device() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    let votes = VoteCommand::DeviceVotes(Votes::new(2));
    voting.command(&vote_request(request(8, 1)), votes.clone(), &mut outbox);
    let none = Reply::Refused(Refusal::Device(DeviceRefused::None));
    assert_eq!(replies(&mut outbox), [(request(8, 1), none)]);
    let registers = VoteCommand::Device(device("disk"));
    voting.command(&vote_request(request(7, 1)), registers, &mut outbox);
    replies(&mut outbox);
    voting.command(&vote_request(request(8, 2)), votes, &mut outbox);
    let word = next_message(&mut outbox).expect("a message");
    assert_eq!(voting.on_message(node(1), node(1), &word.encode(), &mut outbox), Ok(()));
    assert_eq!(replies(&mut outbox), [(request(8, 2), Reply::Done)]);
    assert_eq!(voting.quorum().device().map(|it| it.votes), Some(Votes::new(2)));
}

#[test]
fn a_device_loses_its_votes_when_its_client_disconnects() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    for command in [device("disk"), DeviceCommand::Poll(true)] {
        let command = VoteCommand::Device(command);
        voting.command(&vote_request(request(7, 1)), command, &mut outbox);
    }
    let word = next_message(&mut outbox).expect("the device is alive");
    voting.on_message(node(1), node(1), &word.encode(), &mut outbox).expect("well-formed");
    assert_eq!(voting.quorum().verdict().device, Votes::ONE);
    let at = voting.deadline().expect("a poll timeout");
    assert_eq!(at, NOW + Duration::from_secs(10));
    let mut other =
        Voting { quorum: voting.quorum.clone(), pending: PendingRequests::default(), ..voting };
    other.remove_session(SessionId(8), &mut outbox);
    assert_eq!(other.quorum().verdict().device, Votes::ONE);
    take_effects(&mut outbox);
    other.remove_session(SessionId(7), &mut outbox);
    assert_eq!(other.quorum().verdict().device, Votes::ZERO);
    assert!(take_effects(&mut outbox).contains(&Effect::Report(Report::DeviceLost)));
    assert_eq!(next_message(&mut outbox), Some(Message::DeviceStatus(Votes::ZERO)));
}

#[test]
fn a_what_if_request_is_answered_at_once_and_changes_nothing() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    let steps = vec![WhatIfStep::Fail([node(2)].into()), WhatIfStep::Fail([node(3)].into())];
    voting.command(&vote_request(request(7, 1)), VoteCommand::WhatIf(steps), &mut outbox);
    let Some((_, Reply::WhatIf { outlook, verdicts })) = replies(&mut outbox).pop() else {
        panic!("unexpected reply")
    };
    let quorate: Vec<bool> = verdicts.iter().map(|verdict| verdict.quorate).collect();
    assert_eq!((quorate, outlook.max_failures), (vec![true, false], 1));
    let steps = vec![WhatIfStep::Join([node(9)].into())];
    voting.command(&vote_request(request(7, 2)), VoteCommand::WhatIf(steps), &mut outbox);
    let refused = Reply::Refused(Refusal::Step { step: 0, why: Refused::Unknown(node(9)) });
    assert_eq!(replies(&mut outbox), [(request(7, 2), refused)]);
    assert_eq!(*voting.quorum().verdict(), verdict(true, 3));
}

#[test]
fn an_ignored_request_is_refused_and_the_others_keep_their_replies() {
    let mut outbox = Outbox::default();
    let mut voting = voting_of_three(&mut outbox);
    let mut words = Vec::new();
    for number in [1, 2, 3] {
        let ask = VoteCommand::Expected(Votes::new(2 + number));
        voting.command(&vote_request(request(7, number.into())), ask, &mut outbox);
        words.push(next_message(&mut outbox).expect("a message").encode());
    }
    voting.on_ignored(&words[0], &mut outbox);
    let why = Refusal::Votes(Refused::NotMember);
    assert_eq!(replies(&mut outbox), [(request(7, 1), Reply::Refused(why))]);
    voting.on_message(node(1), node(1), &words[1], &mut outbox).expect("well-formed");
    assert_eq!(replies(&mut outbox), [(request(7, 2), Reply::Done)]);
    voting.on_left(&mut outbox);
    assert_eq!(replies(&mut outbox), [(request(7, 3), Reply::Refused(Refusal::Leaving))]);
}
