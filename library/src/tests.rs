//! Tests on the simulated cluster: scenarios for each promise, and random histories.

mod admission;
mod backups;
mod batches;
mod campaign;
mod cancellation;
mod damage;
mod direct;
mod discovery;
mod erasure;
mod founding;
mod guests;
mod history;
mod kit;
mod leaders;
mod limits;
mod memory;
mod names;
mod owners;
mod planted;
mod reads;
mod recovery;
mod replicas;
mod returns;
mod rivals;
mod snapshots;
mod status;
mod updates;
mod voters;
mod watches;
mod witness;

use crate::Map;
use crate::testing::{Cluster, Simulation};

type Numbers = Map<u32, u64>;

/// A cluster in which a lease table in memory starts again with a majority.
fn among_daemons(voters: u32) -> Simulation {
    let mut simulation = Simulation::new(voters);
    simulation.has_daemons = true;
    simulation
}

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

/// The steps of the guide: makes a new cluster of these voters from the directory of the first one.
async fn recover(cluster: &Cluster, voters: &[u32]) -> Vec<Numbers> {
    voters[1..].iter().for_each(|id| cluster.wipe(*id));
    voters.iter().for_each(|id| cluster.set_voters(*id, voters));
    cluster.recover(voters[0]).await.unwrap();
    let mut maps = vec![open(cluster, voters[0]).await];
    for id in &voters[1..] {
        maps.push(restart(cluster, *id).await);
    }
    maps
}

async fn value(map: &Numbers, key: u32) -> Option<u64> {
    map.get(&key).await.unwrap().map(|entry| entry.value)
}
