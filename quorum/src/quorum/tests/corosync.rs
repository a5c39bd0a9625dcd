//! Corosync's rules. The expected results are those of Corosync 3.1.7 for the same steps.

use super::cluster::Cluster;
use super::*;

/// Nodes with one vote each, which have all started alone.
fn started(nodes: usize, two_node: bool, expected: Option<u32>, rules: &Rules) -> Cluster {
    let mut cluster = Cluster::new(&alloc::vec![1; nodes], &[], &Rules::default());
    for config in &mut cluster.configs {
        let (votes, expected) = (config.votes.clone(), expected.map(Votes::new));
        let new = Config::new(config.me, votes, expected, false).expect("the node is configured");
        *config = new.with_corosync_rules(two_node, rules.clone(), rules.clone());
    }
    cluster.counters = cluster.configs.iter().map(Quorum::new).collect();
    let alone = cluster.parts.clone();
    cluster.divide(&alone, &NodeSet::new());
    cluster
}

/// The quorate partitions after each step.
fn quorate_after(cluster: &mut Cluster, steps: &[&[u8]]) -> Vec<Vec<u8>> {
    let step = |parts: &&[u8]| {
        cluster.divide(parts, &NodeSet::new());
        cluster.quorate_parts().into_iter().collect()
    };
    steps.iter().map(step).collect()
}

fn lowest(wait_for_all: bool) -> Rules {
    Rules { tie_breaker: Some(TieBreaker::Lowest), wait_for_all, ..Rules::default() }
}

#[test]
fn the_tie_breaker_is_the_lowest_of_the_last_quorate_members() {
    let steps: [&[u8]; 3] = [&[0, 0, 0, 0], &[1, 0, 0, 0], &[1, 0, 0, 4]];
    assert_eq!(quorate_after(&mut started(4, false, None, &lowest(false)), &steps), [[0]; 3]);
    let steps: [&[u8]; 3] = [&[0, 0, 0], &[1, 0, 0], &[1, 0, 3]];
    assert_eq!(quorate_after(&mut started(3, false, None, &lowest(true)), &steps), [[0]; 3]);
}

#[test]
fn the_former_tie_breaker_applies_beside_an_older_release() {
    let mut cluster = started(4, false, None, &lowest(false));
    cluster.counters.iter_mut().for_each(|it| it.set_corosync_rules_supported(false));
    let steps: [&[u8]; 3] = [&[0, 0, 0, 0], &[1, 0, 0, 0], &[1, 0, 0, 1]];
    assert_eq!(quorate_after(&mut cluster, &steps), [[0], [0], [1]]);
}

#[test]
fn two_node_mode_counts_the_members_and_waits_for_the_expected_votes() {
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    assert!(started(2, true, None, &waits).quorate_parts().is_empty());
    assert_eq!(started(2, true, Some(1), &waits).quorate_parts().len(), 2);
    let mut three = started(3, true, None, &waits);
    assert_eq!(quorate_after(&mut three, &[&[0, 0, 0], &[0, 0, 2]]), [&[0][..], &[0, 2]]);
}

proptest! {
    #[test]
    fn a_tie_never_makes_two_partitions_quorate(
        nodes in 2..7_usize,
        rule in 0..3_usize,
        waits: bool,
        steps in prop::collection::vec((prop::collection::vec(0..3_u8, 6), 0..18_usize), 1..12),
    ) {
        let list = TieBreaker::List([2, 1].map(node).into());
        let tie_breaker = [TieBreaker::Lowest, TieBreaker::Highest, list].into_iter().nth(rule);
        let mut cluster = started(nodes, false, None, &Rules { tie_breaker, ..lowest(waits) });
        cluster.divide(&[0; 6][..nodes], &NodeSet::new());
        for (parts, restarted) in steps {
            if restarted < nodes {
                cluster.restart(restarted);
            } else {
                cluster.divide(&parts[..nodes], &NodeSet::new());
            }
            prop_assert!(cluster.quorate_parts().len() <= 1);
            prop_assert_eq!(cluster.disagreement(), None);
        }
    }
}
