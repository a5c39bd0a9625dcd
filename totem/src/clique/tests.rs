use proptest::prelude::*;

use super::*;

/// `super::choose` with node ids instead of indices.
fn choose(
    candidates: &NodeSet,
    preference: impl Fn(NodeId) -> Preference,
    linked: impl Fn(NodeId, NodeId) -> bool,
) -> NodeSet {
    let candidates: Vec<NodeId> = candidates.iter().copied().collect();
    super::choose(&candidates, preference, |a, b| linked(candidates[a], candidates[b]))
}

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn nodes(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

fn place(id: NodeId) -> usize {
    usize::try_from(id.get()).expect("small") - 1
}

fn equal(_: NodeId) -> Preference {
    Preference { weight: 1, current: true }
}

fn cut(a: u32, b: u32) -> impl Fn(NodeId, NodeId) -> bool {
    move |x, y| {
        let pair = (x.get().min(y.get()), x.get().max(y.get()));
        pair != (a.min(b), a.max(b))
    }
}

#[test]
fn a_broken_link_costs_one_node() {
    assert_eq!(choose(&nodes(&[1, 2, 3]), equal, cut(1, 3)), nodes(&[1, 2]));
    assert_eq!(choose(&nodes(&[1, 2, 3, 4, 5]), equal, cut(2, 4)), nodes(&[1, 2, 3, 5]));
}

#[test]
fn votes_then_membership_then_the_lower_id_decide() {
    let heavy = |id: NodeId| Preference { weight: id.get(), current: true };
    assert_eq!(choose(&nodes(&[1, 2, 3]), heavy, cut(1, 3)), nodes(&[2, 3]));
    let joining = |id: NodeId| Preference { weight: 1, current: id.get() != 1 };
    assert_eq!(choose(&nodes(&[1, 2, 3]), joining, cut(1, 3)), nodes(&[2, 3]));
}

#[test]
fn an_unconnected_node_is_removed_first() {
    let deaf = |x: NodeId, y: NodeId| x.get() != 1 && y.get() != 1;
    assert_eq!(choose(&nodes(&[1, 2, 3, 4]), equal, deaf), nodes(&[2, 3, 4]));
}

/// Node 3 is unreachable. The first strategy removes a node without votes instead.
#[test]
fn a_connected_node_without_votes_stays() {
    let preference = |id: NodeId| Preference { weight: [1, 0, 2, 2][place(id)], current: true };
    let deaf = |x: NodeId, y: NodeId| x.get() != 3 && y.get() != 3;
    assert_eq!(choose(&nodes(&[1, 2, 3, 4]), preference, deaf), nodes(&[1, 2, 4]));
}

#[test]
fn an_unconnected_node_with_many_votes_does_not_split_a_heavier_set() {
    let heavy = |id: NodeId| Preference { weight: [1, 0, 3, 2, 1][place(id)], current: true };
    let deaf = |x: NodeId, y: NodeId| x.get() != 3 && y.get() != 3;
    assert_eq!(choose(&nodes(&[1, 2, 3, 4, 5]), heavy, deaf), nodes(&[1, 2, 4, 5]));
}

proptest! {
    #[test]
    fn the_result_is_fully_connected_and_maximal(
        missing in proptest::collection::btree_set((1..9_u32, 1..9_u32), 0..12),
        weights in proptest::collection::vec(0..4_u32, 9),
    ) {
        let linked = |x: NodeId, y: NodeId| {
            !missing.contains(&(x.get(), y.get())) && !missing.contains(&(y.get(), x.get()))
        };
        let preference = |id: NodeId| Preference {
            weight: weights[usize::try_from(id.get()).expect("small")],
            current: id.get().is_multiple_of(2),
        };
        let all = nodes(&[1, 2, 3, 4, 5, 6, 7, 8]);
        let chosen = choose(&all, preference, linked);
        for &x in &chosen {
            prop_assert!(chosen.iter().all(|&y| x == y || linked(x, y)));
        }
        prop_assert!(!chosen.is_empty());
        for &out in all.difference(&chosen) {
            prop_assert!(chosen.iter().any(|&other| !linked(out, other)));
        }
    }
}

#[test]
fn a_packet_lists_no_more_nodes_than_a_peer_decodes() {
    let (few, ring) = (nodes(&[1, 2, 900]), nodes(&[1, 2]));
    assert_eq!(nameable(few.clone(), &ring), few);
    let many: NodeSet = (1..=200).map(node).collect();
    assert_eq!(nameable(many, &ring), ring);
}

#[test]
fn bits_correspond_to_the_nodes_in_the_set() {
    let all: NodeSet = (1..=130).map(|id| node(2 * id)).collect();
    let places = NodeBits::of(&all, &nodes(&[1, 2, 3, 130, 260, 300]));
    let named: Vec<usize> = (0..200).filter(|&place| places.has(place)).collect();
    assert_eq!(named, [0, 64, 129]);
}
