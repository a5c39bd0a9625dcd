use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn electorate() -> Electorate {
    let votes = [(1, 1), (2, 3), (3, 0)].map(|(id, votes)| (node(id), Votes::new(votes)));
    Electorate::new(&Config::new(node(1), votes.into(), None, false).expect("valid"))
}

#[test]
fn absent_nodes_do_not_count() {
    let mut electorate = electorate();
    assert_eq!(electorate.count(), Count { members: 0, total: 0, highest_expected: 0 });
    electorate.enter(node(2), Votes::new(4));
    assert_eq!(electorate.count(), Count { members: 1, total: 3, highest_expected: 4 });
    electorate.enter(node(3), Votes::new(9));
    assert_eq!(electorate.count(), Count { members: 1, total: 3, highest_expected: 9 });
    electorate.depart(&NodeSet::from([node(3)]));
    assert_eq!(electorate.count(), Count { members: 1, total: 3, highest_expected: 4 });
}

#[test]
fn an_unconfigured_node_has_no_vote_and_is_forgotten_when_it_leaves() {
    let mut electorate = electorate();
    electorate.enter(node(9), Votes::new(2));
    let voter = electorate.voter(node(9));
    assert_eq!((voter.votes, voter.expected), (Votes::ZERO, Votes::new(2)));
    assert!(voter.present && !voter.configured);
    electorate.depart(&NodeSet::from([node(9)]));
    assert_eq!(electorate.known(node(9)), None);
    assert_eq!(electorate.voter(node(9)).votes, Votes::ZERO);
}

#[test]
fn an_adopted_vote_table_replaces_the_votes_of_all_members() {
    let mut electorate = electorate();
    electorate.enter(node(2), Votes::ONE);
    electorate.adopt(&[(node(1), Votes::new(7))].into());
    let votes = |id| electorate.voter(node(id)).votes.get();
    assert_eq!([votes(1), votes(2), votes(3)], [7, 0, 0]);
}

#[test]
fn the_electorate_is_complete_when_all_voters_are_members() {
    let mut electorate = electorate();
    electorate.enter(node(1), Votes::ONE);
    assert!(!electorate.is_complete());
    electorate.enter(node(2), Votes::ONE);
    assert!(electorate.is_complete());
}

#[test]
fn an_absent_node_keeps_its_last_expected_votes() {
    let mut electorate = electorate();
    electorate.enter(node(2), Votes::new(7));
    electorate.depart(&NodeSet::from([node(2)]));
    assert_eq!(electorate.voter(node(2)).expected, Votes::new(7));
    assert!(!electorate.voter(node(2)).present);
}

#[test]
fn force_expected_applies_to_all_members() {
    let mut electorate = electorate();
    electorate.enter(node(1), Votes::new(4));
    electorate.enter(node(2), Votes::new(1));
    electorate.force_expected(Votes::new(2));
    assert_eq!(electorate.voter(node(1)).expected, Votes::new(2));
    assert_eq!(electorate.voter(node(2)).expected, Votes::new(2));
    assert_eq!(electorate.voter(node(3)).expected, Votes::new(4), "the configured number");
}

#[test]
fn a_new_configuration_keeps_what_a_member_has_announced_of_its_witness() {
    let mut electorate = electorate();
    electorate.enter(node(1), Votes::new(4));
    electorate.set_device(node(1), Votes::ONE, true);
    electorate.set_losses(node(1), 7);
    let votes = [1, 2].map(|id| (node(id), Votes::ONE));
    electorate.reconfigure(&Config::new(node(1), votes.into(), None, false).expect("valid"));
    let Voter { device, is_witness, losses, .. } = electorate.voter(node(1));
    assert_eq!((device, is_witness, losses), (Votes::ONE, true, 7));
}
