use super::{Story, breaks, group, ring};
use crate::check::group::NodeIndexSet;
use crate::check::history::{Change, Membership, What};
use crate::check::liveness::Missing;
use crate::check::quorum::Counting;
use crate::check::versions::Event;
use crate::check::{configurations, liveness, partitions, quorum, synchronization};
use totem::RingId;

fn change(number: u64, previous: Option<RingId>, members: NodeIndexSet) -> Change {
    Change { ring: ring(number), previous, members, joined: members, left: NodeIndexSet::EMPTY }
}

#[test]
fn nodes_may_fail_and_rejoin() {
    let mut story = Story::of_three();
    story.good(2, What::Failed);
    story.all_install(2, [0, 1]);
    story.good(2, What::Started);
    story.all_install(3, [0, 1, 2]);
}

#[test]
fn a_ring_without_its_transitional_configuration_is_refused() {
    let mut story = Story::of_three();
    breaks(story.regular(0, 2, &[0, 1]), configurations::NAME);
}

#[test]
fn a_transitional_configuration_without_an_old_ring_is_refused() {
    let mut story = Story::of([1, 1]);
    let alone = change(1, None, group([0]));
    breaks(story.observe(0, What::Transitional(alone)), configurations::NAME);
}

#[test]
fn a_ring_without_the_node_itself_is_refused() {
    let mut story = Story::of([1, 1]);
    breaks(story.observe(0, What::Regular(change(1, None, group([1])))), configurations::NAME);
}

#[test]
fn all_nodes_install_the_same_members_for_a_ring() {
    let mut story = Story::of([1, 1, 1]);
    story.good(0, What::Regular(change(1, None, group([0, 1]))));
    let other = change(1, None, group([0, 1, 2]));
    breaks(story.observe(1, What::Regular(other)), configurations::NAME);
}

#[test]
fn ring_sequences_grow_across_restarts() {
    let mut story = Story::of_three();
    story.good(0, What::Failed);
    story.good(0, What::Started);
    breaks(story.observe(0, What::Regular(change(1, None, group([0])))), configurations::NAME);
}

#[test]
fn a_transitional_configuration_has_only_members_of_the_old_ring() {
    let mut story = Story::of([1, 1, 1]);
    story.all_install(1, [0, 1]);
    let bad = Change {
        ring: ring(2),
        previous: Some(ring(1)),
        members: group([0, 2]),
        joined: NodeIndexSet::EMPTY,
        left: group([1]),
    };
    breaks(story.observe(0, What::Transitional(bad)), configurations::NAME);
}

#[test]
fn members_of_a_transitional_configuration_share_an_old_ring() {
    let mut story = Story::of([1, 1]);
    story.all_install(1, [0, 1]);
    story.passes(1, 2, [1]).expect("node 1 goes its own way");
    let claim = Change {
        ring: ring(3),
        previous: Some(ring(1)),
        members: group([0, 1]),
        joined: NodeIndexSet::EMPTY,
        left: NodeIndexSet::EMPTY,
    };
    story.good(0, What::Transitional(claim));
    story.regular(0, 3, &[0, 1]).expect("node 1 was not asked yet");
    breaks(story.passes(1, 3, [0, 1]), configurations::NAME);
}

#[test]
fn joined_and_left_nodes_must_match_the_membership() {
    let mut story = Story::of_three();
    let bad = Change { left: NodeIndexSet::EMPTY, ..change(2, Some(ring(1)), group([0, 1])) };
    breaks(story.observe(0, What::Transitional(bad)), configurations::NAME);
}

#[test]
fn members_synchronize_once_after_all_have_installed_the_ring() {
    let mut story = Story::of([1, 1]);
    story.passes(0, 1, [0, 1]).expect("a good installation");
    breaks(story.synced(0), synchronization::NAME);
    story.passes(1, 1, [0, 1]).expect("a good installation");
    story.synced(0).expect("now all are there");
    breaks(story.synced(0), synchronization::NAME);
    let stale = Membership {
        ring: ring(9),
        members: group([1]),
        joined: group([1]),
        left: NodeIndexSet::EMPTY,
    };
    breaks(story.observe(1, What::Synced(stale)), synchronization::NAME);
}

#[test]
fn only_disallowed_mode_splits_a_ring_into_disjoint_sides() {
    let view =
        |members| Membership { ring: ring(1), members, joined: members, left: NodeIndexSet::EMPTY };
    for keeps_out in [false, true] {
        let mut story = Story::of([1, 1, 1]);
        story.checks = story.checks.with_disallowed(keeps_out);
        for node in [0, 1, 2] {
            story.passes(node, 1, [0, 1, 2]).expect("a good installation");
        }
        let first = story.observe(0, What::Synced(view(group([0, 1]))));
        if !keeps_out {
            breaks(first, partitions::NAME);
            continue;
        }
        first.expect("a side");
        story.good(2, What::Synced(view(group([2]))));
        breaks(story.observe(1, What::Synced(view(group([1, 2])))), partitions::NAME);
        breaks(story.observe(1, What::Synced(view(group([2])))), partitions::NAME);
        story.good(1, What::Synced(view(group([0, 1]))));
    }
}

#[test]
fn no_message_is_delivered_before_synchronization() {
    let mut story = Story::of([1, 1]);
    for node in [0, 1] {
        story.passes(node, 1, [0, 1]).expect("a good installation");
    }
    let a = story.agreed(0);
    breaks(story.delivers(0, a), synchronization::NAME);
}

#[test]
fn half_of_the_votes_give_no_quorum() {
    let mut story = Story::of([1, 1, 1, 1]);
    story.all_install(1, [0, 1]);
    story.good(0, What::Settled);
    story.good(0, What::Verdict { quorate: true });
    breaks(story.observe(0, What::Settled), quorum::NAME);
}

#[test]
fn more_than_half_of_the_votes_must_be_quorate() {
    let mut story = Story::of_three();
    breaks(story.observe(0, What::Settled), quorum::NAME);
    story.good(0, What::Verdict { quorate: true });
    story.good(0, What::Settled);
}

#[test]
fn a_new_version_must_not_cost_quorum() {
    let goes_by = |story: &mut Story, node: usize, version: u32| {
        let text = format!(
            "<cluster name=\"x\" config_version=\"{version}\"><clusternodes>\
             <clusternode name=\"a\" nodeid=\"1\"/></clusternodes></cluster>"
        );
        let text: crate::disk::Text = text.into_bytes().into();
        story.checks.observe_version(node, Event::GoesBy(text)).map_err(|(_, it)| it.detail)
    };
    let lose = |members: &[usize], version: u32| {
        let mut story = Story::of([1, 1, 1]);
        story.checks = story.checks.counting(Counting::Dynamic);
        for &node in members {
            goes_by(&mut story, node, 1).expect("it starts");
            story.transitional(node, 1, members).expect("a good configuration");
            story.regular(node, 1, members).expect("a good configuration");
        }
        story.synced(0).expect("a good synchronization");
        story.good(0, What::Verdict { quorate: true });
        story.good(0, What::Settled);
        if version > 1 {
            goes_by(&mut story, 0, version).expect("it is newer");
        }
        story.good(0, What::Verdict { quorate: false });
        story.observe(0, What::Settled)
    };
    breaks(lose(&[0], 1), quorum::JOIN);
    breaks(lose(&[0], 2), quorum::JOIN);
    breaks(lose(&[0, 1], 2), quorum::JOIN);
}

#[test]
fn missing_convergence_is_reported_with_its_nodes() {
    let mut story = Story::of_three();
    let missing = |story: &Story| {
        story.checks.missing().map(|missing| match missing {
            Missing::Membership { nodes, .. } => nodes,
            Missing::Messages(waiting) => waiting.iter().map(|id| id.sender).collect(),
        })
    };
    assert_eq!(missing(&story), Some(vec![0]), "not quorate");
    for node in 0..3 {
        story.good(node, What::Verdict { quorate: true });
    }
    assert_eq!(missing(&story), None);
    let a = story.agreed(1);
    assert_eq!(missing(&story), Some(vec![1]), "its own message");
    story.deliver(1, [a]);
    assert_eq!(missing(&story), None);
    let undelivered = liveness::undelivered(story.checks.history(), &[0, 0, 0]);
    assert_eq!(undelivered, Some((vec![1, 0], a)));
    story.good(2, What::Failed);
    assert_eq!(missing(&story), Some(vec![0]), "a dead member");
}
