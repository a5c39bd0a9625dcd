use confdb::replica::{Digest, Edition, ReplicaState};

use super::*;
use crate::captured::warnings;

fn side(nodes: &[u32], claim: &Claim, version: u64) -> Ring {
    let edition = Edition { version, digest: Digest::from_bytes([0; 32]) };
    let (accepted, quorate) = (Vec::new(), true);
    let state = ReplicaState { edition, quorate, accepted, key_fingerprint: 0, defers: true };
    let (configured, claim) = (claim.seats.clone(), claim.arbiter().claim);
    let candidate = Candidate { state, configured, claim };
    nodes.iter().map(|node| (*node, candidate.clone())).collect()
}

/// The nodes of a cluster that release 0.4 has founded. Its ids begin at `first_id`.
fn upgraded(nodes: &[u32], seats: &[u32], first_id: u64, version: u64) -> Ring {
    let ids = seats.iter().map(|node| first_id + u64::from(*node)).collect();
    side(nodes, &Claim { seats: seats.to_vec(), ids, ..Claim::default() }, version)
}

fn sources(me: u32, sides: [Ring; 2]) -> Vec<u32> {
    judge(me, &sides.into_iter().flatten().collect()).unwrap().sources.into_iter().collect()
}

fn subsets(nodes: &[u32]) -> impl Iterator<Item = Vec<u32>> {
    let subset = move |bits: u32| (0..).zip(nodes).filter(move |(at, _)| bits >> at & 1 == 1);
    (1..1 << nodes.len()).map(move |bits| subset(bits).map(|(_, node)| *node).collect())
}

#[test]
fn clusters_of_release_0_4_differ_by_their_ids() {
    let own = || upgraded(&[2, 3], &[1, 2, 3], 100, 1);
    let foreign = || upgraded(&[4, 5, 6], &[4, 5, 6], 200, 2);
    assert_eq!(sources(2, [own(), foreign()]), [2, 3]);
    assert_eq!(sources(4, [own(), foreign()]), [4, 5, 6]);
    assert_eq!(sources(2, [own(), upgraded(&[1, 4], &[1, 4], 200, 2)]), [2, 3]);
    assert_eq!(sources(2, [own(), upgraded(&[4, 5], &[1, 4, 5], 200, 3)]), [2, 3]);
    assert_eq!(sources(2, [own(), upgraded(&[1, 4], &[1, 2, 3, 4], 100, 2)]), [1, 4]);
}

#[test]
fn a_removed_voter_of_release_0_4_without_a_common_id_stops_no_majority() {
    let sides = [upgraded(&[1, 4], &[1, 2, 4], 100, 3), upgraded(&[3], &[1, 2, 3], 200, 1)];
    assert_eq!(sources(1, sides), [1, 4]);
    // The removed voter has the only seat that the other side lacks.
    let sides = || [upgraded(&[1, 2], &[1, 2, 3], 100, 2), upgraded(&[4], &[1, 2, 3, 4], 200, 1)];
    assert_eq!([sources(1, sides()), sources(4, sides())], [[1, 2]; 2]);
}

#[test]
fn a_lone_second_founder_of_release_0_4_does_not_beat_a_node_with_the_data() {
    let sides = || [upgraded(&[1], &[1], 200, 1), upgraded(&[2], &[1, 2, 3], 100, 3)];
    assert_eq!([sources(1, sides()), sources(2, sides())], [[2]; 2]);
}

#[test]
fn the_only_majority_among_clusters_of_release_0_4_continues() {
    const NODES: [u32; 5] = [1, 2, 3, 4, 5];
    let parts = |is_most: bool| -> Vec<_> {
        let all = subsets(&NODES).flat_map(|seats| {
            subsets(&seats).map(|nodes| (nodes, seats.clone())).collect::<Vec<_>>()
        });
        all.filter(|(nodes, seats)| is_majority(seats, |it| nodes.contains(it)) == is_most)
            .collect()
    };
    let minorities = parts(false);
    for (ones, first) in parts(true).into_iter().filter(|(_, seats)| seats.len() > 1) {
        for (twos, second) in minorities.iter().filter(|(twos, _)| common(&ones, twos) == 0) {
            let sides = [upgraded(&ones, &first, 100, 1), upgraded(twos, second, 200, 2)];
            // The higher version of the same list counts.
            let expected = if *second == first { twos } else { &ones };
            let case = format!("{ones:?} of {first:?} meet {twos:?} of {second:?}");
            assert_eq!(sources(ones[0], sides), *expected, "{case}");
        }
    }
}

/// Checks the promise of the guide for one meeting. The second cluster has more changes.
fn meet(first: &Claim, ones: &[u32], second: &Claim, twos: &[u32]) {
    let ring: Ring = side(ones, first, 1).into_iter().chain(side(twos, second, 2)).collect();
    let case = || format!("{ones:?} of {first:?} meet {twos:?} of {second:?}");
    let verdict = judge(ones[0], &ring).unwrap();
    if common(&first.seats, &second.seats) == 0 {
        return assert!(verdict.cluster.iter().eq(ones), "{}", case());
    }
    assert_eq!(judge(twos[0], &ring).as_ref(), Some(&verdict), "{}", case());
    let has_own_majority = |claim: &Claim, nodes: &[u32], other: &Claim| {
        is_majority(&claim.seats, |it| nodes.contains(it) && !other.seats.contains(it))
    };
    let is_earlier = first.founded_at < second.founded_at;
    let is_mostly_own = |claim: &Claim, other| has_own_majority(claim, &claim.seats, other);
    let must_win = if is_earlier {
        is_mostly_own(first, second) && is_majority(&first.seats, |it| ones.contains(it))
    } else {
        has_own_majority(first, ones, second) && !is_mostly_own(second, first)
    };
    assert!(!must_win || verdict.sources.iter().eq(ones), "{}", case());
}

#[test]
fn a_second_cluster_never_shuts_out_the_majority_of_the_first() {
    const NODES: [u32; 5] = [1, 2, 3, 4, 5];
    let claim =
        |history, founded_at, seats| Claim { history, founded_at, seats, ..Claim::default() };
    for first in (1..=5).map(|count| claim(1, 10, NODES[..count].to_vec())) {
        for second in subsets(&NODES).flat_map(|it| [claim(2, 9, it.clone()), claim(2, 11, it)]) {
            for ones in subsets(&first.seats) {
                let apart = subsets(&second.seats).filter(|twos| common(&ones, twos) == 0);
                apart.for_each(|twos| meet(&first, &ones, &second, &twos));
            }
        }
    }
}

fn founded(founded_at: u64, seats: &[u32]) -> Claim {
    Claim { history: founded_at, founded_at, seats: seats.to_vec(), ..Claim::default() }
}

fn verdict(me: u32, sides: impl IntoIterator<Item = Ring>) -> Roles {
    judge(me, &sides.into_iter().flatten().collect()).unwrap()
}

#[test]
fn a_node_takes_the_list_of_the_winner_only_if_that_has_its_seats_or_has_given_them_up() {
    for (seats, consented_at, is_eligible) in
        [([3, 2], 0, true), ([3, 4], 0, false), ([3, 4], 19, false), ([3, 4], 20, true)]
    {
        let winner = Claim { consented_at, ..founded(10, &[1, 2, 3]) };
        let verdict = verdict(3, [side(&[1, 2], &winner, 1), side(&[3], &founded(20, &seats), 2)]);
        assert_eq!(verdict.eligible.contains(&3), is_eligible, "{seats:?}, {consented_at}");
    }
}

#[test]
fn a_separate_cluster_is_logged_and_neither_gives_nor_takes_a_list() {
    let own = || side(&[1, 2], &founded(10, &[1, 2]), 1);
    assert_eq!(warnings(|| drop(verdict(1, [own()]))), "");
    let log = warnings(|| {
        let found = verdict(1, [own(), side(&[4], &founded(20, &[4]), 2)]);
        assert_eq!([found.cluster, found.eligible, found.sources], [[1, 2]; 3].map(BTreeSet::from));
    });
    assert!(log.contains("nodes [4] are another cluster"), "{log}");
}

#[test]
fn the_version_of_an_empty_node_counts_only_if_its_list_shuts_out_no_voter() {
    for (configured, source) in [(vec![1, 2, 3], 3), (vec![1, 3], 1)] {
        let mut empty = side(&[3], &Claim::default(), 2);
        empty.get_mut(&3).unwrap().configured = configured;
        assert_eq!(sources(1, [side(&[1], &founded(10, &[1, 2]), 1), empty]), [source]);
    }
}

#[test]
fn a_minority_of_release_0_4_continues_beside_a_later_minority() {
    let later = side(&[1], &founded(20, &[1, 4, 5]), 2);
    assert_eq!(sources(2, [upgraded(&[2], &[1, 2, 3], 100, 1), later]), [2]);
}
