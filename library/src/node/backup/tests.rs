//! A backup of several maps has their state at one moment.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::sleep;

use super::*;
use crate::Map;
use crate::backup::capture::Order;
use crate::testing::{Cluster, Simulation};

#[derive(Deserialize)]
struct Revision {
    revision: u64,
}

/// Delays the markers of the map `b` on node 1.
fn delay_markers(cluster: &Cluster, delay: Duration) {
    let (node, group) = (cluster.node(1), "clusterd/1/simulation/map/b");
    let sources = &node.0.registry.overview.sources;
    let (source, mut orders) = (sources.running()[group].clone(), sources.register(group));
    cluster.spawn(1, async move {
        while let Some(order) = orders.recv().await {
            if matches!(order, Order::Capture(_)) {
                sleep(delay).await;
            }
            drop(source.send(order).await);
        }
    });
}

/// Node 2 writes to both maps by turns, so the first one is never behind.
fn is_consistent(seed: u64, delay: Duration) -> bool {
    Simulation::new(3).seed(seed).run(async |cluster| {
        let mut maps: Vec<[Map<u32, u32>; 2]> = Vec::new();
        for node in [1, 2, 3].map(|id| cluster.node(id)) {
            maps.push([node.map("a").await.unwrap(), node.map("b").await.unwrap()]);
        }
        cluster.node(2).ready().await.unwrap();
        let pair = maps[1].clone();
        cluster.spawn(2, async move {
            for map in pair.iter().cycle() {
                map.put(0, 0).await.unwrap();
            }
        });
        sleep(Duration::from_millis(100)).await;
        delay_markers(cluster, delay);
        let mut bytes = Vec::new();
        cluster.node(1).backup(&mut bytes).await.unwrap();
        let states = Backup::read(bytes.as_slice()).await.unwrap().states;
        let [a, b] = [0, 1].map(|at| rmp_serde::from_slice::<Revision>(&states[at]).unwrap());
        b.revision > 0 && (b.revision..=b.revision + 1).contains(&a.revision)
    })
}

#[test]
#[ignore = "slow"]
fn a_backup_has_no_write_without_the_earlier_ones_to_another_map() {
    for (seed, millis) in (0..).zip([0, 30, 60, 150]) {
        assert!(is_consistent(seed, Duration::from_millis(millis)), "{millis} ms");
    }
}
