//! Starts of nodes with the records of an earlier quorum.

use super::*;
use crate::record::Stored;

/// Nodes with their vote counters and disks.
struct Hosts {
    counters: BTreeMap<u32, Quorum>,
    disks: BTreeMap<u32, Stored>,
}

fn file(me: u32, votes: &[u32], two_node: bool) -> Config {
    let votes = (1..).zip(votes).map(|(id, &votes)| (node(id), Votes::new(votes))).collect();
    Config::new(node(me), votes, two_node.then_some(Votes::ONE), two_node).expect("valid")
}

impl Hosts {
    /// A quorate cluster of all nodes.
    fn new(votes: &[u32], two_node: bool) -> Self {
        let mut hosts = Self { counters: BTreeMap::new(), disks: BTreeMap::new() };
        let all: Vec<u32> = (1..).take(votes.len()).collect();
        assert!(hosts.start(&all, votes, two_node));
        hosts
    }

    /// Starts these nodes on a ring of their own. Returns whether they are quorate.
    fn start(&mut self, ids: &[u32], votes: &[u32], two_node: bool) -> bool {
        for &id in ids {
            let mut quorum = Quorum::new(&file(id, votes, two_node));
            let stored = self.disks.get(&id).cloned().unwrap_or(Stored::Absent);
            crate::last_quorum::restore(&mut quorum, stored);
            self.counters.insert(id, quorum);
        }
        self.ring(ids, &[], &[])
    }

    /// Forms a ring, after a clean leave of `left`. Returns whether its members are quorate.
    fn ring(&mut self, ids: &[u32], left: &[u32], removed: &[u32]) -> bool {
        self.each(ids, |quorum| {
            let all = &quorum.electorate.members() - &nodes(ids);
            let (left, removed) = (nodes(left), nodes(removed));
            if !all.is_empty() {
                quorum.on_departure(NOW, &Departure { all, left, removed, ..Departure::default() });
            }
        });
        let counters = || ids.iter().map(|id| (node(*id), &self.counters[id]));
        let states = counters().map(|(id, it)| (id, it.state())).collect();
        let records = counters().map(|(id, it)| (id, crate::last_quorum::own(it).cloned()));
        let records = records.collect();
        self.each(ids, |quorum| {
            crate::last_quorum::begin(quorum, &records);
            quorum.on_states(NOW, &states);
        })
    }

    /// Changes these nodes, and stores their records. Returns their common verdict.
    fn each(&mut self, ids: &[u32], change: impl Fn(&mut Quorum)) -> bool {
        for &id in ids {
            let quorum = self.counters.get_mut(&id).expect("it runs");
            change(quorum);
            self.disks.extend(crate::last_quorum::take_change(quorum).map(|it| (id, it)));
        }
        self.counters[&ids[0]].verdict().quorate
    }

    fn send(&mut self, ids: &[u32], message: &Message) -> bool {
        self.each(ids, |quorum| quorum.on_message(node(ids[0]), message).expect("accepted"))
    }

    fn leave(&mut self, id: u32, remove: bool, rest: &[u32]) {
        self.each(&[id], |quorum| crate::last_quorum::prepare_leave(quorum, remove));
        self.ring(rest, &[id], &[id][..usize::from(remove)]);
    }

    /// All `members` receive the announcement that these nodes leave with `remove`.
    fn announce_removal(&mut self, ids: &[u32], members: &[u32]) {
        self.each(ids, |quorum| crate::last_quorum::prepare_leave(quorum, true));
        for &id in ids {
            self.each(members, |quorum| crate::last_quorum::on_leave(quorum, node(id), true));
        }
    }

    fn awaited(&self, id: u32) -> NodeSet {
        crate::last_quorum::awaited(&self.counters[&id])
    }
}

const THREE: &[u32] = &[1, 1, 1];
const PAIR: &[u32] = &[1, 1];

#[test]
fn removed_nodes_wait_for_the_one_that_stayed() {
    let mut hosts = Hosts::new(THREE, false);
    hosts.leave(3, true, &[1, 2]);
    hosts.leave(2, true, &[1]);
    assert!(!hosts.start(&[2, 3], THREE, false));
    assert_eq!(hosts.awaited(3), nodes(&[1]));
    assert!(hosts.start(&[1, 3], THREE, false));
}

#[test]
fn a_removed_node_restores_a_quorum_that_no_other_node_can_have() {
    let mut hosts = Hosts::new(THREE, false);
    hosts.leave(3, true, &[1, 2]);
    assert!(hosts.start(&[2, 3], THREE, false));
}

#[test]
fn a_split_during_two_removals_leaves_one_quorate_partition() {
    let mut hosts = Hosts::new(&[1; 5], false);
    hosts.announce_removal(&[3, 4], &[1, 2, 3, 4, 5]);
    assert!(hosts.ring(&[1, 2], &[3, 4], &[3, 4]));
    assert!(!hosts.ring(&[3, 4, 5], &[], &[]));
    assert!(!hosts.ring(&[5], &[3, 4], &[3, 4]));
    assert!(hosts.ring(&[1, 2, 5], &[], &[]));
}

#[test]
fn a_removal_that_ends_after_a_split_lowers_the_votes_only_as_its_node_has_recorded() {
    let mut hosts = Hosts::new(&[1; 5], false);
    hosts.announce_removal(&[3], &[1, 2, 3, 4, 5]);
    assert!(!hosts.ring(&[1, 2], &[3], &[3]));
    assert!(hosts.ring(&[3, 4, 5], &[], &[]));
    assert!(!hosts.ring(&[4, 5], &[3], &[3]));
    assert!(!hosts.start(&[3], &[1; 5], false));
    assert!(hosts.ring(&[1, 2, 3], &[], &[]));
}

#[test]
fn a_removal_costs_no_quorum_that_the_lost_nodes_cannot_have() {
    let mut hosts = Hosts::new(THREE, false);
    hosts.announce_removal(&[2], &[1, 2, 3]);
    assert!(hosts.ring(&[2, 3], &[], &[]));
    let mut hosts = Hosts::new(&[1; 5], false);
    hosts.announce_removal(&[1, 2, 3, 4], &[1, 2, 3, 4, 5]);
    assert!(hosts.ring(&[3, 4, 5], &[1, 2], &[1, 2]));
    assert!(hosts.ring(&[5], &[3, 4], &[3, 4]));
}

#[test]
fn a_majority_starts_after_the_nodes_have_stopped_one_by_one() {
    let mut hosts = Hosts::new(&[1; 5], false);
    hosts.leave(5, false, &[1, 2, 3, 4]);
    hosts.leave(4, false, &[1, 2, 3]);
    assert!(hosts.start(&[3, 4, 5], &[1; 5], false));
}

#[test]
fn votes_that_were_set_at_run_time_outlast_a_restart_until_an_operator_decides() {
    let mut hosts = Hosts::new(THREE, false);
    hosts.send(&[1, 2, 3], &Message::SetVotes { node: node(1), votes: Votes::new(3) });
    assert!(!hosts.start(&[2, 3], THREE, false));
    assert!(hosts.send(&[2, 3], &Message::SetExpected(Votes::new(3))));
    assert!(hosts.start(&[2, 3], THREE, false));
}

#[test]
fn votes_that_a_file_adds_count_after_their_admission() {
    let (mut hosts, grown) = (Hosts::new(THREE, false), &[1, 1, 1, 2]);
    assert!(!hosts.start(&[3, 4], grown, false));
    assert!(hosts.start(&[2, 3, 4], grown, false));
    assert!(hosts.start(&[3, 4], grown, false));
}

#[test]
fn two_halves_do_not_become_quorate_by_editing_their_files() {
    let mut hosts = Hosts::new(&[1; 4], false);
    assert!(!hosts.start(&[1, 2], &[1, 1, 0, 0], false));
    assert!(!hosts.start(&[3, 4], &[0, 0, 1, 1], false));
}

#[test]
fn a_node_of_a_pair_starts_alone_only_if_its_peer_has_stopped() {
    let mut hosts = Hosts::new(PAIR, true);
    assert!(hosts.ring(&[2], &[], &[]));
    assert!(!hosts.start(&[2], PAIR, true));
    assert!(hosts.start(&[1, 2], PAIR, true));
    hosts.leave(2, false, &[1]);
    assert!(!hosts.start(&[2], PAIR, true));
    assert!(hosts.start(&[1], PAIR, true));
    assert!(hosts.start(&[1, 2], PAIR, true));
    hosts.each(&[1], |quorum| crate::last_quorum::set_powered_off(quorum, &nodes(&[2])));
    hosts.ring(&[1], &[], &[]);
    assert!(hosts.start(&[1], PAIR, true));
}

#[test]
fn the_survivor_of_a_pair_starts_alone_after_it_has_fenced_its_peer() {
    let mut hosts = Hosts::new(PAIR, true);
    hosts.each(&[1], |quorum| crate::last_quorum::on_fenced(quorum, node(2)));
    assert!(!hosts.start(&[1], PAIR, true), "the peer was a member");
    assert!(hosts.start(&[1, 2], PAIR, true));
    assert!(hosts.ring(&[1], &[], &[]));
    hosts.each(&[1], |quorum| crate::last_quorum::on_fenced(quorum, node(2)));
    assert!(hosts.start(&[1], PAIR, true));
    assert!(!hosts.start(&[2], PAIR, true));
}

#[test]
fn a_node_that_has_never_met_its_peer_waits_after_a_crash_but_not_after_a_clean_stop() {
    let mut hosts = Hosts { counters: BTreeMap::new(), disks: BTreeMap::new() };
    assert!(hosts.start(&[1], PAIR, true));
    hosts.each(&[1], |quorum| crate::last_quorum::prepare_leave(quorum, false));
    assert!(hosts.start(&[1], PAIR, true));
    assert!(!hosts.start(&[1], PAIR, true));
    assert!(hosts.start(&[1, 2], PAIR, true));
    assert!(hosts.ring(&[2], &[], &[]));
    hosts.each(&[2], |quorum| crate::last_quorum::prepare_leave(quorum, false));
    assert!(!hosts.start(&[2], PAIR, true));
}

#[test]
fn only_the_later_of_two_nodes_that_leave_together_starts_alone() {
    let mut hosts = Hosts::new(PAIR, true);
    hosts.each(&[1, 2], |quorum| crate::last_quorum::prepare_leave(quorum, false));
    for id in [1, 2] {
        hosts.each(&[1, 2], |quorum| crate::last_quorum::on_leave(quorum, node(id), false));
    }
    assert!(!hosts.start(&[1], PAIR, true));
    assert!(hosts.start(&[2], PAIR, true));
}

#[test]
fn a_node_with_a_damaged_record_gives_no_quorum_unless_all_are_present() {
    let mut hosts = Hosts::new(&[1; 5], false);
    hosts.disks.insert(1, Stored::Damaged);
    assert!(!hosts.start(&[1, 2, 3], &[1; 5], false));
    assert!(hosts.start(&[1, 2, 3, 4], &[1; 5], false));
    hosts.disks = (1..=5).map(|id| (id, Stored::Damaged)).collect();
    assert!(!hosts.start(&[1, 2, 3, 4], &[1; 5], false));
    assert!(hosts.start(&[1, 2, 3, 4, 5], &[1; 5], false));
}

#[test]
fn records_do_not_apply_beside_a_node_that_keeps_none() {
    let mut hosts = Hosts::new(THREE, false);
    hosts.send(&[1, 2, 3], &Message::SetVotes { node: node(1), votes: Votes::new(3) });
    hosts.start(&[2], THREE, false);
    hosts.counters.insert(3, Quorum::new(&file(3, THREE, false)));
    assert!(hosts.ring(&[2, 3], &[], &[]));
}

#[test]
fn a_cancelled_wait_for_all_ends_the_wait_for_the_last_quorum() {
    let mut hosts = Hosts::new(PAIR, true);
    assert!(!hosts.start(&[1], PAIR, true));
    assert!(hosts.each(&[1], |quorum| {
        quorum.cancel_wait_for_all();
        deliver(quorum, 1);
    }));
    assert!(hosts.start(&[1], PAIR, true));
}
