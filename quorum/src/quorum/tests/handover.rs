//! The network splits while the role of the tie-breaker moves to another node.

use super::*;
use crate::handover::{begin, on_selection, selection};

/// How far a node gets in a membership change before the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Progress {
    Installed,
    Exchanged,
    Confirmed,
}

/// Vote counters with confirmations, by the id of their node.
#[derive(Clone)]
struct Nodes(BTreeMap<u32, Quorum>);

impl Nodes {
    /// A complete cluster of four. The role belongs to the member with the lowest id.
    fn new(is_corosync: bool) -> Self {
        let list = TieBreaker::List((1..=4).map(node).collect());
        let rules = |it| Rules { tie_breaker: Some(it), ..Rules::default() };
        let counter = |id| {
            let votes = (1..=4).map(|id| (node(id), Votes::ONE)).collect();
            let config = Config::new(node(id), votes, None, false).expect("valid");
            Quorum::new(&if is_corosync {
                config.with_corosync_rules(false, rules(TieBreaker::Lowest), &Rules::default())
            } else {
                config.with_rules(rules(list.clone())).expect("valid")
            })
        };
        let mut all = Self((1..=4).map(|id| (id, counter(id))).collect());
        all.form(&[1, 2, 3, 4], |_| Progress::Confirmed);
        all
    }

    /// Forms a ring. Members come along only if they count each other.
    fn form(&mut self, ids: &[u32], progress: impl Fn(u32) -> Progress) {
        let before = self.clone();
        let mut ring: Vec<_> = self.0.iter_mut().filter(|(id, _)| ids.contains(id)).collect();
        for (id, quorum) in &mut ring {
            let stays = |it: &u32| ids.contains(it) && before.0[it].voter(node(**id)).present;
            let is_lost = |it: &u32| quorum.voter(node(*it)).present && !stays(it);
            let lost: Vec<u32> = (1..=4).filter(is_lost).collect();
            if !lost.is_empty() {
                quorum.on_departure(NOW, &gone(&lost));
            }
        }
        let states = ring.iter().map(|(id, quorum)| (node(**id), quorum.state())).collect();
        ring.retain(|(id, _)| progress(**id) >= Progress::Exchanged);
        let mut selections = Vec::new();
        for (id, quorum) in &mut ring {
            begin(quorum, true);
            quorum.on_states(NOW, &states);
            selections.extend(selection(quorum).map(|selected| (node(**id), selected)));
        }
        ring.retain(|(id, _)| progress(**id) == Progress::Confirmed);
        for (_, quorum) in ring {
            for &(from, selected) in &selections {
                on_selection(quorum, from, selected);
            }
        }
    }

    /// Splits the network. Returns the quorate nodes.
    fn split(mut self, half: [u32; 2]) -> Vec<u32> {
        let other: Vec<u32> = (1..=4).filter(|id| !half.contains(id)).collect();
        self.form(&half, |_| Progress::Confirmed);
        self.form(&other, |_| Progress::Confirmed);
        self.0.into_iter().filter(|(_, it)| it.verdict().quorate).map(|(id, _)| id).collect()
    }

    /// The cluster after a node was cut off.
    fn without(is_corosync: bool, absent: u32) -> Self {
        let mut all = Self::new(is_corosync);
        all.form(&[absent], |_| Progress::Confirmed);
        all.form(&(1..=4).filter(|id| *id != absent).collect::<Vec<_>>(), |_| Progress::Confirmed);
        all
    }
}

#[test]
fn a_returning_node_decides_a_tie_only_after_all_members_have_confirmed_it() {
    use Progress::{Confirmed, Exchanged, Installed};
    let cases: [(_, _, &[u32]); 4] = [
        (Confirmed, Installed, &[2, 3]),
        (Exchanged, Confirmed, &[]),
        (Confirmed, Exchanged, &[1, 4]),
        (Confirmed, Confirmed, &[1, 4]),
    ];
    for is_corosync in [false, true] {
        for (own, other, quorate) in cases {
            let mut all = Nodes::without(is_corosync, 1);
            all.form(&[1, 2, 3, 4], |id| if id == 1 || id == 4 { own } else { other });
            assert_eq!(all.split([1, 4]), quorate, "{is_corosync}, {own:?}, {other:?}");
        }
    }
}

#[test]
fn a_join_that_does_not_move_the_role_needs_no_confirmation() {
    for is_corosync in [false, true] {
        let mut all = Nodes::without(is_corosync, 4);
        all.form(&[1, 2, 3, 4], |_| Progress::Exchanged);
        assert_eq!(all.split([1, 4]), [1, 4], "{is_corosync}");
    }
}

#[test]
fn only_the_successor_of_a_node_that_has_left_decides_at_once() {
    for has_left in [false, true] {
        let mut second = Nodes::new(false).0.remove(&2).expect("it is a node");
        let left = has_left.then(|| node(1)).into_iter().collect();
        second.on_departure(NOW, &Departure { left, ..gone(&[1]) });
        assert!(second.fault_tolerance().single_failures[2].1.quorate, "predicted for node 4");
        second.on_departure(NOW, &gone(&[4]));
        assert_eq!(second.verdict().quorate, has_left);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    #[ignore = "slow"]
    fn interrupted_changes_never_leave_both_halves_quorate(
        is_corosync: bool,
        rings in prop::collection::vec(
            (
                prop::sample::subsequence(std::vec![1, 2, 3, 4], 1..=4),
                [0_usize..3, 0..3, 0..3, 0..3],
            ),
            1..8,
        ),
    ) {
        let steps = [Progress::Installed, Progress::Exchanged, Progress::Confirmed];
        let mut all = Nodes::new(is_corosync);
        for (ids, progress) in rings {
            all.form(&ids, |id| steps[progress[usize::try_from(id - 1).expect("it is small")]]);
            for partner in 2..=4 {
                prop_assert!(all.clone().split([1, partner]).len() <= 2);
            }
        }
    }
}
