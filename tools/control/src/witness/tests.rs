use client::faults::NodeFaults;
use client::{Node, Status, proto};
use health::picture::Picture;
use health::{Code, Problem};
use runtime::witness::{Claim, ClaimState, Standing, VOTE};

use super::*;
use crate::Facts;

/// Two nodes as `a` sees them, with this many members and votes of the witness.
fn picture(members: u32, device: u32) -> Picture {
    let node = |id: u32, name: &str| {
        let state = if id <= members { proto::NodeState::Member } else { proto::NodeState::Dead };
        let (name, state) = (name.to_owned(), state.into());
        proto::Node { id, name, state, incarnation: 4, votes: 1, ..proto::Node::default() }
    };
    let (present, why) = (members + device, "majority".to_owned());
    let quorate = present >= 2;
    let status = proto::Status {
        me: Some(node(1, "a")),
        ring_members: (1..=members).collect(),
        phase: "operational".to_owned(),
        synchronized: true,
        quorum: Some(proto::Quorum { quorate, present, needed: 2, expected: 3, why, device }),
        ..proto::Status::default()
    };
    let nodes = [node(1, "a"), node(2, "b")].map(|it| Node::try_from(it).unwrap());
    Picture { status: Status::try_from(status).unwrap(), nodes: nodes.into() }
}

/// A healthy witness, modified by `change`.
fn with(change: impl FnOnce(&mut WitnessView)) -> Witness {
    let claim = Claim { term: 4, copies: [(1, 10), (2, 20)].into() };
    let state = ClaimState { claim: claim.clone(), standing: Standing::Granted, is_missing: false };
    let mut view = WitnessView {
        url: Some("s3://x/y".to_owned()),
        health: Health::Working,
        votes: true,
        identities: claim.copies.clone(),
        claims: [(VOTE.to_owned(), state)].into(),
        recorded: [(VOTE.to_owned(), claim)].into(),
        ..WitnessView::default()
    };
    change(&mut view);
    Witness { view: Ok(view) }
}

fn assessed(witness: &Witness, picture: Picture) -> Vec<Problem> {
    let mut facts = Facts::new(picture);
    facts.witness = Some(witness.clone());
    facts.assess(0).problems
}

#[test]
fn a_healthy_witness_has_one_line_and_no_problem() {
    let healthy = with(|_| {});
    assert_eq!(assessed(&healthy, picture(2, 1)), []);
    assert_eq!(healthy.summary(&picture(2, 1)), "s3://x/y votes; current: a, b");
    assert!(healthy.is_up() && healthy.is_current(1));
    assert!(healthy.unable_members(&picture(2, 1)).is_empty());
}

#[test]
fn each_fault_is_one_warning_with_its_consequence_and_a_remedy() {
    let failing = |health: Health| with(|it| it.health = health);
    let cases = [
        (failing(Health::Unavailable("full".to_owned())), Code::WitnessUnavailable, vec![1]),
        (failing(Health::Denied("403".to_owned())), Code::WitnessDenied, vec![1]),
        (failing(Health::Foreign), Code::WitnessForeign, vec![1, 2]),
        (failing(Health::Split(2)), Code::WitnessSplit, vec![1]),
        (failing(Health::Unknown), Code::WitnessUnknown, vec![1]),
        (with(|it| it.recorded.clear()), Code::WitnessRecordMissing, vec![1, 2]),
        (with(|it| it.url = None), Code::WitnessUnknown, vec![1]),
        (with(|it| it.votes = false), Code::WitnessUnknown, vec![1]),
        (with(|it| _ = it.identities.remove(&2)), Code::WitnessProgramMissing, vec![2]),
        (with(|it| _ = it.identities.insert(2, 21)), Code::WitnessNotCurrent, vec![2]),
        (Witness { view: Err(Unknown::NotRunning) }, Code::WitnessProgramMissing, vec![1]),
        (Witness { view: Err(Unknown::NoReply) }, Code::WitnessUnknown, vec![1]),
    ];
    for (witness, code, unable) in cases {
        let problems = assessed(&witness, picture(2, 0));
        let [only] = &problems[..] else { panic!("{problems:?}") };
        assert_eq!((only.code, only.severity), (code, health::Severity::Warning));
        assert!(only.why.contains("nothing is stopped now"), "{only:?}");
        assert!(only.why.ends_with("would stop the cluster"), "{only:?}");
        assert!(!only.remedy.is_empty(), "{only:?}");
        assert_eq!(witness.unable_members(&picture(2, 0)), unable, "{code}");
    }
}

/// The problems on `a` if the program of `b` has this report. `None` is an old one.
fn with_peer(own: &Witness, peer: Option<&Witness>) -> Vec<Problem> {
    let faults = peer.and_then(|it| it.view.as_ref().unwrap().faults());
    let programs = [("cluster-witness".to_owned(), faults)].into();
    let mut facts = Facts::new(picture(2, 1));
    facts.faults = vec![NodeFaults { node: 2, able: true, started: Some(0), programs }];
    facts.witness = Some(own.clone());
    facts.assess(0).problems
}

#[test]
fn a_fault_of_the_other_node_is_shown_unless_this_one_has_it_too() {
    let healthy = with(|_| {});
    let gone = with(|it| it.health = Health::Unavailable("No route to host".to_owned()));
    let silent = with(|it| it.votes = false);
    assert_eq!(with_peer(&healthy, Some(&healthy)), []);
    for (peer, code) in [
        (Some(&gone), Code::WitnessUnavailable),
        (Some(&silent), Code::WitnessUnknown),
        (None, Code::WitnessUnknown),
    ] {
        let problems = with_peer(&healthy, peer);
        let [only] = &problems[..] else { panic!("{problems:?}") };
        assert_eq!((only.code, &only.names[..]), (code, &["b".to_owned()][..]));
        assert!(only.why.contains("b could not take over"), "{only:?}");
    }
    assert_eq!(with_peer(&gone, Some(&gone)).len(), 1);
}

#[test]
fn a_node_that_is_cut_off_from_peer_and_witness_has_one_critical_problem() {
    let mut cut_off = picture(2, 1);
    (cut_off.status.ring_members, cut_off.status.synchronized) = (vec![1], false);
    cut_off.status.waits = vec!["the quorum device to vote".to_owned()];
    let gone = with(|it| {
        it.health = Health::Unavailable("timeout".to_owned());
        it.identities.remove(&2);
    });
    let problems = assessed(&gone, cut_off);
    let [only] = &problems[..] else { panic!("{problems:?}") };
    assert_eq!((only.code, only.severity), (Code::QuorumUnconfirmed, health::Severity::Critical));
    assert!(only.why.starts_with("the witness s3://x/y is unavailable; "), "{only:?}");
}

#[test]
fn members_are_advised_to_accept_the_loss_only_if_none_is_current() {
    // The record lists only `b`, with this identity.
    let listing = |id: u64, is_announced: bool| {
        let witness = with(|it| {
            it.votes = false;
            it.identities.retain(|node, _| *node == 1 || is_announced);
            it.claims.get_mut(VOTE).unwrap().standing = Standing::Outdated([(2, id)].into());
            it.recorded.get_mut(VOTE).unwrap().copies = [(2, id)].into();
        });
        witness.problems(&picture(2, 0))
    };
    let lost = listing(19, true);
    assert_eq!(lost.len(), 2, "{lost:?}");
    for it in &lost {
        assert!(it.why.starts_with("no member is current; "), "{it:?}");
        assert!(it.remedy.contains("the former host of b "), "{it:?}");
        assert!(it.remedy.ends_with(": cluster accept-loss"), "{it:?}");
    }
    for joining in [listing(20, true), listing(20, false)] {
        assert!(joining.iter().all(|it| !it.remedy.contains("accept-loss")), "{joining:?}");
    }
}

#[test]
fn a_node_that_is_alone_depends_on_its_earlier_grant() {
    let gone = with(|it| it.health = Health::Unavailable("timeout".to_owned()));
    let problems = gone.problems(&picture(1, 1));
    let [only] = &problems[..] else { panic!("{problems:?}") };
    assert!(only.why.contains("a vote that was granted earlier"), "{only:?}");
}

#[test]
fn a_refused_node_names_the_host_and_is_not_advised_to_lower_the_votes() {
    for standing in [Standing::Outdated([(2, 20)].into()), Standing::Superseded, Standing::Missing]
    {
        let refused = with(|it| it.claims.get_mut(VOTE).unwrap().standing = standing);
        let problems = assessed(&refused, picture(1, 0));
        assert_eq!([problems[0].code, problems[1].code], [Code::NotQuorate, Code::WitnessRefuses]);
        assert!(problems[0].why.ends_with("waits for b"), "{problems:?}");
        assert!(problems[0].remedy.ends_with(": cluster accept-loss"), "{problems:?}");
        assert!(problems.iter().all(|it| !it.remedy.contains("cman_tool expected")));
    }
}

#[test]
fn a_node_without_a_reply_of_the_witness_is_not_advised_to_lower_the_votes() {
    let gone = with(|it| it.health = Health::Unavailable("timeout".to_owned()));
    for witness in [gone, Witness { view: Err(Unknown::NotRunning) }] {
        let problems = assessed(&witness, picture(1, 0));
        assert_eq!(problems[0].code, Code::NotQuorate);
        assert_eq!(problems[0].remedy, "start the missing nodes");
    }
}

#[test]
fn a_program_that_does_not_reply_has_no_view() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(witness(dir.path()), Err(Unknown::NotRunning));
    let _hangs = std::os::unix::net::UnixListener::bind(dir.path().join("witness.sock")).unwrap();
    let reply = ask_witness(dir.path(), &Request::Status, Duration::from_millis(20));
    assert_eq!(reply, Err(Unknown::NoReply));
}
