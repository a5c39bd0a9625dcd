use alloc::collections::BTreeSet;
use alloc::format;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn node() -> impl Strategy<Value = NodeId> {
    (1..12_u32).prop_map(|id| NodeId::new(id).expect("not zero"))
}

/// The same nodes as a `NodeSet` and as its model.
fn sets() -> impl Strategy<Value = (NodeSet, BTreeSet<NodeId>)> {
    vec(node(), 0..12).prop_map(|nodes| (nodes.clone().into(), nodes.into_iter().collect()))
}

proptest! {
    #[test]
    fn operations_on_two_sets_agree_with_a_tree((a, x) in sets(), (b, y) in sets()) {
        prop_assert!((&a - &b).iter().eq(&(&x - &y)));
        prop_assert!((&a & &b).iter().eq(&(&x & &y)));
        prop_assert!((&a | &b).iter().eq(&(&x | &y)));
        prop_assert_eq!(a.is_subset(&b), x.is_subset(&y));
        prop_assert_eq!(a.is_superset(&b), x.is_superset(&y));
        prop_assert_eq!(a.is_disjoint(&b), x.is_disjoint(&y));
        prop_assert_eq!(a.cmp(&b), x.cmp(&y));
        let mut extended = a.clone();
        extended.extend(&b);
        prop_assert_eq!(extended, &a | &b);
    }

    #[test]
    fn operations_on_one_node_agree_with_a_tree(
        (mut set, mut model) in sets(),
        added in node(),
        removed in node(),
    ) {
        prop_assert_eq!(set.contains(&added), model.contains(&added));
        prop_assert_eq!(set.rank(added), model.range(..added).count());
        prop_assert_eq!(set.insert(added), model.insert(added));
        prop_assert_eq!(set.remove(&removed), model.remove(&removed));
        prop_assert_eq!(format!("{set:?}"), format!("{model:?}"));
    }
}
