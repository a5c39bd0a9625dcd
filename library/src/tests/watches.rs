//! Reads and watches by prefix, the bound of a backlog, and a watch on a node that is cut off.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{open, open_all};
use crate::testing::Simulation;
use crate::{Batch, Change, Error, Map, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_prefix_selects_exactly_its_keys() {
    Simulation::new(1).run(async |cluster| {
        let map: Map<String, u8> = cluster.node(1).map("tree").await.unwrap();
        let keys = ["", "a", "a/", "a/1", "a/é", "a0", "b"];
        map.write(keys.iter().fold(Batch::new(), |all, key| all.put((*key).into(), 0)))
            .await
            .unwrap();
        for (prefix, range) in [("", 0..7), ("a/", 2..5), ("a/1", 3..4), ("a/2", 0..0), ("c", 0..0)]
        {
            let found = map.get_prefix(prefix).await.unwrap();
            assert_eq!(found.keys().collect::<Vec<_>>(), keys[range]);
        }
        let (mut watch, entries) = (map.watch_prefix("a/"), map.get_prefix("a/").await.unwrap());
        assert_eq!(watch.next().await, Ok(Change::Reset { entries, revision: 1 }));
        let others = (0..2000).fold(Batch::new(), |all, key| all.put(format!("b/{key}"), 0));
        let batch = others.remove("a".into()).remove("a/1".into()).put("a/2".into(), 7);
        let revision = map.write(batch).await.unwrap();
        assert_eq!(watch.next().await, Ok(Change::Removed { key: "a/1".into(), revision }));
        assert_eq!(watch.next().await, Ok(Change::Put { key: "a/2".into(), value: 7, revision }));
        assert!(timeout(SECOND, watch.next()).await.is_err());
    });
}

#[test]
fn a_stalled_watch_holds_a_bounded_number_of_bytes() {
    Simulation::new(1).run(async |cluster| {
        let map: Map<u32, String> = cluster.node(1).map("large").await.unwrap();
        let (mut stalled, mut prompt) = (map.watch(), map.watch());
        for watch in [&mut stalled, &mut prompt] {
            watch.next().await.unwrap();
        }
        let batch = (1..=3).fold(Batch::new(), |all, key| all.put(key, "x".repeat(100_000)));
        map.write(batch).await.unwrap();
        assert_eq!(prompt.next_batch().await.unwrap().len(), 3);
        assert!(matches!(stalled.next().await, Ok(Change::Put { key: 1, .. })));
        for _ in 0..34 {
            map.put(0, "x".repeat(500_000)).await.unwrap();
            assert!(matches!(prompt.next().await, Ok(Change::Put { .. })));
        }
        // The rest of the write that it has begun.
        assert_eq!(stalled.next_batch().await.unwrap().len(), 2);
        assert!(matches!(stalled.next().await, Ok(Change::Reset { revision: 35, .. })));
        let revision = map.put(0, String::new()).await.unwrap();
        for watch in [&mut stalled, &mut prompt] {
            assert_eq!(watch.next().await, Ok(Change::Put { key: 0, value: "".into(), revision }));
        }
    });
}

#[test]
fn a_watch_reports_that_its_node_is_cut_off_and_then_continues() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        let (mut watch, mut silent) = (c.watch().require_ready(), c.watch());
        for watch in [&mut watch, &mut silent] {
            watch.next().await.unwrap();
        }
        assert!(timeout(20 * SECOND, watch.next()).await.is_err(), "an idle map is no error");
        cluster.partition(&[3]);
        let (start, revision) = (Instant::now(), a.put(1, 10).await.unwrap());
        for seconds in [5, 10] {
            // Short calls, as in a `select!` with a ticker.
            let result = loop {
                if let Ok(result) = timeout(SECOND, watch.next()).await {
                    break result;
                }
            };
            let unavailable = Err(Error::Unavailable(Wait::Majority));
            assert_eq!((result, start.elapsed().as_secs()), (unavailable, seconds));
        }
        assert!(timeout(10 * SECOND, silent.next()).await.is_err());
        cluster.heal();
        for watch in [&mut watch, &mut silent] {
            assert_eq!(watch.next().await, Ok(Change::Put { key: 1, value: 10, revision }));
        }
    });
}

#[test]
fn a_watch_resumes_on_a_node_that_is_behind_and_returns_each_batch_whole() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        cluster.pause(3);
        let first = a.put(0, 1).await.unwrap();
        a.write((0..1500).fold(Batch::new(), |all, key| all.put(key, 2))).await.unwrap();
        a.remove(7).await.unwrap();
        let mut watch = c.watch().after(first);
        assert!(timeout(SECOND / 10, watch.next_batch()).await.is_err());
        cluster.resume(3);
        for mut watch in [watch, a.watch().after(first)] {
            let batch = watch.next_batch().await.unwrap();
            assert!(batch.len() == 1500 && batch.iter().all(|it| it.revision() == 2));
            assert_eq!(watch.next_batch().await, Ok(vec![Change::Removed { key: 7, revision: 3 }]));
            assert!(timeout(SECOND, watch.next()).await.is_err());
        }
    });
}

#[test]
fn a_watch_begins_with_a_reset_if_its_revision_is_too_old_or_unknown() {
    Simulation::new(1).durable().force_snapshots().run(async |cluster| {
        let mut map: Map<u32, String> = cluster.node(1).map("large").await.unwrap();
        for _ in 0..10 {
            map.put(0, "x".repeat(500_000)).await.unwrap();
        }
        let first = async |map: &Map<u32, String>, after| {
            let change = map.watch().after(after).next().await.unwrap();
            (matches!(change, Change::Reset { .. }), change.revision())
        };
        let found = [first(&map, 1).await, first(&map, 2).await, first(&map, 11).await];
        assert_eq!(found, [(true, 10), (false, 3), (true, 10)]);
        sleep(SECOND).await;
        map = cluster.start(1).await.map("large").await.unwrap();
        assert_eq!(first(&map, 5).await, (true, 10));
    });
}

#[test]
fn pages_of_any_size_have_each_key_of_the_prefix_once() {
    Simulation::new(1).run(async |cluster| {
        let map: Map<String, u8> = cluster.node(1).map("tree").await.unwrap();
        let keys = ["a", "b/", "b/1", "b/2", "b/3", "b0"];
        let batch = keys.iter().fold(Batch::new(), |all, key| all.put((*key).into(), 0));
        map.write(batch).await.unwrap();
        for limit in 1..=5 {
            let (mut pages, mut after) = (Vec::new(), Some(String::new()));
            while after.is_some() {
                let page = map.get_page("b/", after, limit).await.unwrap();
                pages.push(Vec::from_iter(page.entries.into_keys()));
                after = page.next;
            }
            assert_eq!(pages, Vec::from_iter(keys[1..5].chunks(limit)));
        }
        assert!(matches!(map.get_page("b/", None, 0).await, Err(Error::Invalid(_))));
    });
}

#[test]
fn only_a_cluster_with_disks_resumes_a_watch() {
    for (simulation, resumes) in [(Simulation::new(1), false), (Simulation::new(1).durable(), true)]
    {
        simulation.run(async |cluster| {
            cluster.start_guest(2).await;
            let maps = [open(cluster, 1).await, open(cluster, 2).await];
            let first = maps[0].put(1, 10).await.unwrap();
            sleep(2 * SECOND).await;
            maps[0].put(3, 30).await.unwrap();
            for map in maps {
                let change = map.watch().after(first).next().await.unwrap();
                assert_eq!(matches!(change, Change::Put { key: 3, .. }), resumes);
            }
        });
    }
}
