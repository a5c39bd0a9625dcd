//! The roles of the nodes of two clusters on one ring.

use confdb::replica::{Digest, Edition, Origin, ReplicaState};

use super::*;
use crate::captured::warnings;

fn side(nodes: &[u32], claim: &Claim, version: u64) -> Ring {
    let edition = Edition { version, digest: Digest::from_bytes([0; 32]) };
    let (accepted, quorate) = (Vec::new(), true);
    let state = ReplicaState {
        edition,
        quorate,
        accepted,
        key_fingerprint: 0,
        defers: true,
        origin: Origin::Unnamed,
        consent: confdb::replica::Consent::UNKNOWN,
    };
    let (configured, claim) = (claim.seats.clone(), claim.arbiter().claim);
    let candidate = Candidate { state, configured, claim };
    nodes.iter().map(|node| (*node, candidate.clone())).collect()
}

fn claim(history: u64, seats: &[u32]) -> Claim {
    Claim { history, seats: seats.to_vec(), ..Claim::default() }
}

/// The nodes that are members, each by its own verdict.
fn members(sides: [Ring; 2]) -> Vec<u32> {
    let ring: Ring = sides.into_iter().flatten().collect();
    ring.keys().copied().filter(|me| judge(*me, &ring).unwrap().eligible.contains(me)).collect()
}

fn subsets(nodes: &[u32]) -> impl Iterator<Item = Vec<u32>> {
    let subset = move |bits: u32| (0..).zip(nodes).filter(move |(at, _)| bits >> at & 1 == 1);
    (1..1 << nodes.len()).map(move |bits| subset(bits).map(|(_, node)| *node).collect())
}

#[test]
fn no_node_takes_the_list_of_another_cluster_and_all_verdicts_agree() {
    let parts = || {
        let with_nodes = |seats: Vec<u32>| -> Vec<_> {
            subsets(&seats).map(|nodes| (nodes, seats.clone())).collect()
        };
        subsets(&[1, 2, 3, 4]).flat_map(with_nodes)
    };
    for (ones, first) in parts() {
        for (twos, second) in parts().filter(|(twos, _)| common(&ones, twos) == 0) {
            let sides = [side(&ones, &claim(7, &first), 1), side(&twos, &claim(8, &second), 2)];
            let ring: Ring = sides.into_iter().flatten().collect();
            for (me, own) in &ring {
                let roles = judge(*me, &ring).unwrap();
                let is_own = |node: &u32| ring[node].configured == own.configured;
                assert!(!roles.eligible.contains(me) || roles.sources.iter().all(is_own));
                assert!(roles.cluster.iter().all(|it| judge(*it, &ring).as_ref() == Some(&roles)));
            }
        }
    }
}

#[test]
fn a_cluster_stops_beside_one_that_works_and_has_all_its_voters() {
    let (three, one) = (claim(7, &[1, 2, 3]), claim(8, &[1]));
    assert_eq!(members([side(&[2, 3], &three, 1), side(&[1], &one, 9)]), [2, 3]);
    assert_eq!(members([side(&[2], &three, 9), side(&[1], &one, 1)]), [1]);
    let other = claim(8, &[1, 4, 5]);
    assert_eq!(members([side(&[1, 3], &three, 1), side(&[4, 5], &other, 9)]), [1, 3, 4, 5]);
    let pair = Claim { has_witness: true, ..claim(7, &[1, 2]) };
    assert_eq!(members([side(&[2], &pair, 1), side(&[1], &one, 1)]), [2]);
}

#[test]
fn a_cluster_stops_beside_its_successor() {
    for seats in [&[1][..], &[1, 2, 3], &[1, 4, 5]] {
        let successor = Claim { ancestors: vec![7, 6], ..claim(8, seats) };
        let sides = [side(&[2, 3], &claim(7, &[1, 2, 3]), 9), side(&[1], &successor, 1)];
        assert_eq!(members(sides), [1]);
    }
}

#[test]
fn separate_clusters_ignore_each_other_and_log_both_ids() {
    let upgraded = |id, seats: &[u32]| Claim { ids: vec![id], ..claim(0, seats) };
    for [first, second] in
        [[claim(7, &[1, 2]), claim(8, &[3])], [upgraded(7, &[1, 2]), upgraded(8, &[3])]]
    {
        let sides = [side(&[1, 2], &first, 1), side(&[3], &second, 2)];
        let ring: Ring = sides.into_iter().flatten().collect();
        let log = warnings(|| assert_eq!(judge(3, &ring).unwrap().cluster, [3].into()));
        let id = ClusterId(first.history);
        assert!(log.contains(&format!("[1, 2] are refused, because they belong to cluster {id}")));
    }
}
