//! The stated limits of names and commands.

use std::time::Duration;

use crate::testing::Simulation;
use crate::{Map, Safety};

#[test]
fn input_above_the_limits_is_refused() {
    Simulation::new(3).run(async |cluster| {
        let (node, lease) = (cluster.node(1), Safety::Lease(Duration::from_secs(30)));
        let open = async |id, size| cluster.node(id).map::<u32, String>(&"a".repeat(size)).await;
        assert!(open(1, 49).await.is_err());
        let maps: [Map<u32, String>; 3] =
            [open(1, 48).await, open(2, 48).await, open(3, 48).await].map(Result::unwrap);
        assert!(node.lead(&"a".repeat(256), lease).await.is_err());
        drop(node.lead(&"a".repeat(255), lease).await.unwrap());
        assert!(maps[0].put(1, "a".repeat(512 << 10)).await.is_err());
        maps[0].put(1, "a".repeat(511 << 10)).await.unwrap();
    });
}
