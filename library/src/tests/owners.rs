//! Keys that end with their owner, and the removal of expired leases.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Numbers, open, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Batch, Change, Error, Leader, Safety};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Safety = Safety::Lease(Duration::from_secs(2));

/// Takes a lease on a node, which owns the keys 1 and 2.
async fn own(cluster: &Cluster, id: u32, map: &Numbers) -> Leader {
    let owner = cluster.node(id).lead("worker", LEASE).await.unwrap();
    map.write(Batch::new().put_owned(1, 10, &owner).put_owned(2, 20, &owner)).await.unwrap();
    owner
}

#[test]
fn the_keys_of_a_dropped_owner_end_in_one_write_unless_they_were_written_again() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        let owner = own(cluster, 1, &a).await;
        a.write(Batch::new().put_owned(3, 30, &owner)).await.unwrap();
        let revision = b.put(3, 31).await.unwrap();
        let (mut watch, late) = (b.watch().after(revision), Batch::new().put_owned(4, 40, &owner));
        sleep(5 * SECOND).await;
        assert_eq!(b.entries().await.unwrap().len(), 3);
        drop(owner);
        let (start, revision) = (Instant::now(), revision + 1);
        let removed = [1, 2].map(|key| Change::Removed { key, revision });
        assert_eq!(watch.next_batch().await.unwrap(), removed);
        assert!(start.elapsed() < SECOND / 2);
        assert_eq!((a.write(late).await, value(&a, 3).await), (Err(Error::Lost), Some(31)));
    });
}

#[test]
fn the_keys_and_the_name_of_an_owner_that_is_cut_off_end_after_its_lease() {
    for id in [1, 4] {
        Simulation::new(3).durable().force_snapshots().run(async |cluster| {
            let [a, b, _c] = open_all(cluster).await;
            cluster.start_guest(4).await;
            let guest = open(cluster, 4).await;
            let owner = own(cluster, id, if id == 1 { &a } else { &guest }).await;
            let mut watch = b.watch().after(1);
            cluster.partition(&[id]);
            let start = Instant::now();
            assert_eq!(watch.next_batch().await.unwrap().len(), 2);
            assert!(!owner.is_valid() && start.elapsed() < 4 * SECOND, "{:?}", start.elapsed());
            assert_eq!(cluster.node(2).leader("worker").await, Ok(None));
        });
    }
}

#[test]
fn owned_keys_end_after_a_restart_of_all_nodes_and_after_a_restore() {
    for restores in [false, true] {
        Simulation::new(3).durable().force_snapshots().run(async |cluster| {
            let ([a, _b, _c], mut backup) = (open_all(cluster).await, Vec::new());
            let _owner = own(cluster, 1, &a).await;
            a.put(3, 30).await.unwrap();
            cluster.node(1).backup(&mut backup).await.unwrap();
            (1..=3).for_each(|id| if restores { cluster.wipe(id) } else { cluster.crash(id) });
            if restores {
                cluster.restore(1, &backup).await.unwrap();
            } else {
                cluster.start(1).await;
            }
            let maps =
                [open(cluster, 1).await, restart(cluster, 2).await, restart(cluster, 3).await];
            sleep(8 * SECOND).await;
            assert_eq!(Vec::from_iter(maps[2].entries().await.unwrap().into_keys()), [3]);
            assert_eq!(cluster.node(1).status().problems, []);
        });
    }
}

#[test]
fn the_members_are_listed_with_their_guests() {
    Simulation::new(3).run(async |cluster| {
        let list = async |id| {
            sleep(2 * SECOND).await;
            let members = cluster.node(id).members().await.unwrap();
            let mut guests: Vec<u32> = members.iter().flat_map(|it| it.guests.clone()).collect();
            guests.sort_unstable();
            (members.len(), guests)
        };
        for id in [4, 5] {
            cluster.start_guest(id).await.ready().await.unwrap();
        }
        assert_eq!([list(1).await, list(5).await], [(3, vec![4, 5]), (3, vec![4, 5])]);
        let members = cluster.node(1).members().await.unwrap();
        cluster.crash(members.iter().find(|it| it.guests.contains(&4)).unwrap().id);
        assert_eq!(list(4).await, (2, vec![4, 5]));
        cluster.node(5).leave().await;
        assert_eq!(list(4).await, (2, vec![4]));
    });
}
