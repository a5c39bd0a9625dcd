//! Configuration changes that would cost the members their quorum, or make other nodes quorate too.

use confdb::edit::batch::PathEdit;
use confdb::replica::Rejection::SplitsQuorum;
use quorum::{Quorum, Rules, Tally, TieBreaker};

use super::super::command::{TreeCommand, VoteCommand, Wanted};
use super::super::database::quorum_check::check;
use super::super::effect::{NotReloaded, Reloaded};
use super::versions::{browse, edits, reload};
use super::*;

const FORCED: Wanted = Wanted { least: 0, dry_run: false, force: true };

/// Survivor of a two-node cluster. The next configuration version adds a third node.
fn survivor(waits: bool) -> World {
    let mut world = World::new();
    world.next.waits = waits;
    world.start(&[1, 2], File { waits, ..TWO });
    world.wait_for_ring(&[1, 2]);
    world.kill(2);
    world.wait_for_ring(&[1]);
    world
}

fn is_refused<T: std::fmt::Debug>(result: Result<T, NotReloaded>, votes: &str) {
    match result {
        Err(NotReloaded::CostsQuorum(why)) => assert!(why.contains(votes), "{why}"),
        other => panic!("not refused because of the quorum: {other:?}"),
    }
}

#[test]
fn a_version_that_costs_the_quorum_must_be_forced() {
    for waits in [false, true] {
        let mut world = survivor(waits);
        let votes = ": 2 of 3 votes needed, 1 present. ";
        for dry_run in [true, false] {
            is_refused(reload(&mut world, 1, Wanted { dry_run, ..Wanted::default() }), votes);
        }
        let more = PathEdit::Set {
            object: "cluster.cman".parse().expect("it is a path"),
            key: "expected_votes".to_owned(),
            value: "7".to_owned(),
            create: true,
        };
        let written = browse(&mut world, 1, TreeCommand::Edit(vec![more]));
        let Reply::Reload(written) = written else { panic!("no answer") };
        is_refused(written, votes);
        assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
        reload(&mut world, 1, Wanted { dry_run: true, ..FORCED }).expect("shows the difference");
        let Reloaded { version, .. } =
            reload(&mut world, 1, FORCED).expect("the operator's choice");
        assert_eq!((version, world.shown(1)), (6, (1, 3, 1, 1, 2, true)));
        assert!(world.stacks[&node(1)].polls_directory(), "a directory can be reverted as well");
        // Another change that leaves the members without quorum is refused as well.
        world.file = 7;
        is_refused(reload(&mut world, 1, Wanted::default()), votes);
        world.next = File { waits, ..TWO };
        for dry_run in [true, false] {
            reload(&mut world, 1, Wanted { dry_run, ..Wanted::default() })
                .expect("a change can be reverted");
        }
        assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    }
}

/// A node that the ring refuses for its release never fetches the new version.
#[test]
fn two_node_mode_ends_without_the_peer_only_if_that_cannot_start_alone() {
    for waits in [false, true] {
        let mut world = survivor(waits);
        world.next = File { two_node: false, waits, ..TWO };
        let result = reload(&mut world, 1, Wanted::default());
        assert_eq!(result.is_ok(), waits, "{result:?}");
        if let Err(refusal) = result {
            assert!(format!("{refusal:?}").contains("have 1 and need 1"), "{refusal:?}");
            reload(&mut world, 1, FORCED).expect("the operator's choice");
        }
    }
}

#[test]
fn a_tie_breaker_is_refused_while_a_program_has_a_quorum_device() {
    let plain = config(1, 1, RingSeq::default(), File { nodes: 1, ..THREE }).voting;
    let rules = Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() };
    let new = plain.clone().with_rules(rules).expect("it fits one node");
    let mut quorum = with_members(&plain, &[1]);
    assert_eq!(check(&quorum, &new, false, &NodeSet::new()), Ok(()));
    quorum.register_device("disk", Votes::ONE).expect("no rule excludes it yet");
    assert!(matches!(check(&quorum, &new, false, &NodeSet::new()), Err(SplitsQuorum(_))));
}

#[test]
fn a_witness_is_not_dropped_while_an_absent_node_could_be_quorate_with_it() {
    let of = |file| config(1, 1, RingSeq::default(), file).voting;
    let witnessed = |url: &str| of(File { nodes: 2, ..THREE }).with_witness(url.to_owned(), None);
    for members in [&[1][..], &[1, 2]] {
        let mut quorum = with_members(&witnessed("http://old/c"), members);
        quorum.register_device("http://old/c", Votes::ONE).expect("it is the witness");
        quorum.poll_witness(Instant::ORIGIN, true).expect("it is registered");
        let vote = quorum::Message::WitnessStatus { votes: Votes::ONE, losses: 0 };
        quorum.on_message(node(1), &vote).expect("a vote is never refused");
        assert!(quorum.verdict().quorate, "{members:?}: {:?}", quorum.verdict());
        let result = check(&quorum, &of(TWO), false, &NodeSet::new());
        assert_eq!(matches!(result, Err(SplitsQuorum(_))), members.len() == 1, "{result:?}");
    }
}

/// A vote counter whose members have all started with this configuration.
fn with_members(config: &quorum::Config, ids: &[u32]) -> Quorum {
    let mut quorum = Quorum::new(config);
    let states = ids.iter().map(|id| (node(*id), quorum.state())).collect();
    quorum.on_states(Instant::ORIGIN, &states);
    quorum
}

/// The others may have started with the version that this node reverts.
#[test]
fn a_revert_is_refused_if_absent_nodes_could_be_quorate() {
    let one = File { nodes: 1, ..THREE };
    let mut world = World::new();
    world.start(&[1], one);
    world.wait_for_ring(&[1]);
    reload(&mut world, 1, FORCED).expect("the operator's choice");
    assert_eq!(world.shown(1), (1, 3, 1, 1, 2, true));
    (world.file, world.next) = (7, one);
    let back = reload(&mut world, 1, Wanted::default());
    is_refused(back, "nodes that are not members have 2 and need 2. ");
    reload(&mut world, 1, FORCED).expect("the operator knows that the others are off");
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
}

/// A node that has another version joins with the new one. Until then the members stay quorate.
#[test]
fn a_node_that_waits_on_the_ring_counts_for_a_new_version() {
    // The node has the new version, or a version between the old and the new one.
    for (held, file) in [(6, 6), (7, 8)] {
        let mut world = survivor(true);
        world.file = file;
        world.start(&[3], File { version: held, waits: true, ..THREE });
        world.wait_for_ring(&[1, 3]);
        assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
        for dry_run in [true, false] {
            reload(&mut world, 1, Wanted { dry_run, ..Wanted::default() })
                .expect("node 3 joins with it");
        }
        for id in [1, 3] {
            world.until("two members", |world| world.shown(id) == (2, 3, 2, 1, 2, false));
        }
        let lost = |effect: &Effect| {
            matches!(effect, Effect::Report(Report::Quorum(Tally { quorate: false, .. })))
        };
        assert!(!world.has(1, lost), "the survivor lost its quorum");
    }
}

#[test]
fn votes_of_several_waiting_nodes_count() {
    let mut world = World::new();
    world.start(&[1], File { nodes: 1, ..THREE });
    world.wait_for_ring(&[1]);
    world.start(&[2, 3], File { version: 6, ..THREE });
    world.wait_for_ring(&[1, 2, 3]);
    reload(&mut world, 1, Wanted::default()).expect("nodes 2 and 3 join with it");
    for id in [1, 2, 3] {
        world.until("three votes", |world| world.shown(id) == (3, 3, 3, 1, 2, false));
    }
}

/// If that node dies before it has joined, the votes of the new version apply.
#[test]
fn votes_of_a_new_version_apply_at_the_latest_on_the_next_ring() {
    let mut world = survivor(true);
    world.start(&[3], File { version: 7, waits: true, ..THREE });
    world.wait_for_ring(&[1, 3]);
    world.file = 8;
    world.refuser = Some(node(3));
    reload(&mut world, 1, Wanted::default()).expect("node 3 could join with it");
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    world.kill(3);
    world.wait_for_ring(&[1]);
    assert_eq!(world.shown(1), (1, 3, 1, 1, 2, true));
}

#[test]
fn a_version_that_would_make_absent_nodes_quorate_is_refused() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    world.next = File { expected: Some(1), ..THREE };
    is_refused(reload(&mut world, 1, Wanted::default()), "have 1 and need 1. ");
    reload(&mut world, 1, FORCED).expect("the operator knows that it is off");
}

#[test]
fn a_version_without_vote_changes_keeps_votes_set_at_run_time() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.kill(2);
    world.kill(3);
    world.wait_for_ring(&[1]);
    world.ask(1, Command::Vote(VoteCommand::Expected(Votes::ONE)));
    world.until("quorum", |world| world.status(1).verdict.quorate);
    reload(&mut world, 1, Wanted::default()).expect("it says nothing about votes");
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    let Reply::Reload(written) = browse(&mut world, 1, edits("5000")) else { panic!("no answer") };
    written.expect("nor does this");
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
    // A change of the vote settings resets the votes to the values of the file.
    (world.file, world.next) = (8, File { expected: Some(3), ..THREE });
    is_refused(reload(&mut world, 1, Wanted::default()), "2 of 3 votes needed, 1 present");
}

#[test]
fn inquorate_members_accept_only_forced_versions() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.kill(2);
    world.kill(3);
    world.wait_for_ring(&[1]);
    world.next = TWO;
    assert_eq!(reload(&mut world, 1, Wanted::default()), Err(NotReloaded::NotQuorate));
    reload(&mut world, 1, FORCED).expect("the operator's choice");
    assert_eq!(world.shown(1), (1, 1, 1, 1, 1, false));
}

#[test]
fn all_members_refuse_a_version_that_costs_the_quorum() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world.kill(1);
    world.wait_for_ring(&[2, 3]);
    world.next = File { nodes: 4, ..THREE };
    for id in [2, 3] {
        // The other node may not have received the refusal of the previous proposal yet.
        let refused = loop {
            match reload(&mut world, id, Wanted::default()) {
                Err(NotReloaded::Busy { .. }) => world.step(),
                other => break other,
            }
        };
        is_refused(refused, "3 of 4 votes needed, 2 present");
    }
    reload(&mut world, 3, FORCED).expect("the operator's choice");
    for id in [2, 3] {
        world.until("the loss", |world| world.shown(id) == (2, 4, 2, 1, 3, true));
    }
}
