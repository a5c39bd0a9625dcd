//! Tests on the simulated cluster: scenarios for each promise, and random histories.

mod backups;
mod batches;
mod campaign;
mod cancellation;
mod consent;
mod damage;
mod direct;
mod discovery;
mod founding;
mod guests;
mod history;
mod kit;
mod leaders;
mod limits;
mod planted;
mod reads;
mod replicas;
mod returns;
mod rivals;
mod snapshots;
mod status;
mod voters;
mod watches;
mod witness;

use crate::Map;
use crate::testing::Cluster;

type Numbers = Map<u32, u64>;

async fn open(cluster: &Cluster, id: u32) -> Numbers {
    cluster.node(id).map("numbers").await.unwrap()
}

async fn restart(cluster: &Cluster, id: u32) -> Numbers {
    cluster.start(id).await;
    open(cluster, id).await
}

/// Opens the map on nodes 1 to 3, and waits until it is ready.
async fn open_all(cluster: &Cluster) -> [Numbers; 3] {
    let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
    for map in &maps {
        map.ready().await.unwrap();
    }
    maps
}

async fn value(map: &Numbers, key: u32) -> Option<u64> {
    map.get(&key).await.unwrap().map(|entry| entry.value)
}
