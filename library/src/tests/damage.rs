//! Damaged disks, replicas that differ, and several releases of a program.
#![expect(clippy::disallowed_types, reason = "applications use them")]

use std::collections::{BTreeMap, BTreeSet, HashMap as UnorderedMap, HashSet as UnorderedSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{open, open_all, recover, restart, value};
use crate::replica::hash;
use crate::testing::{Cluster, Simulation};
use crate::{Error, Machine, Map, Replica, Wait};

/// Time for two comparisons.
const SETTLE: Duration = Duration::from_secs(6);

#[test]
#[ignore = "slow"]
fn a_damaged_replica_has_no_vote_until_it_is_rebuilt() {
    for seed in 0..4 {
        Simulation::new(3).seed(seed).durable().run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            // The write may have returned before node 3 has stored any state.
            sleep(Duration::from_secs(1)).await;
            cluster.crash(3);
            a.put(1, 11).await.unwrap();
            cluster.crash(1);
            cluster.damage_disk(2);
            let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
            assert_eq!(b.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
            let _a = restart(cluster, 1).await;
            b.ready().await.unwrap();
            cluster.crash(1);
            assert_eq!(value(&b, 1).await, Some(11));
        });
    }
}

#[test]
fn a_damaged_node_founds_nothing_and_does_not_block_a_new_map() {
    for seed in 0..4 {
        Simulation::new(1).seed(seed).durable().run(async |cluster| {
            open(cluster, 1).await.put(1, 10).await.unwrap();
            cluster.damage_disk(1);
            let map = restart(cluster, 1).await;
            let refused = map.put(1, 11).await;
            assert!(matches!(refused, Err(Error::Unavailable(Wait::NoCluster | Wait::StateLost))));
            // The remedies in the messages: the readable state continues, or there is none.
            if cluster.recover(1).await.is_err() {
                cluster.found(1);
                cluster.start(1).await;
            }
            let (node, map) = (cluster.node(1), open(cluster, 1).await);
            if map.get(&1).await.is_err() {
                node.forget("numbers").await.unwrap();
            }
            map.put(1, 12).await.unwrap();
        });
    }
    Simulation::new(3).durable().run(async |cluster| {
        cluster.node(1).ready().await.unwrap();
        cluster.damage_disk(1);
        cluster.start(1).await;
        open_all(cluster).await[0].put(1, 10).await.unwrap();
    });
}

#[test]
fn a_changed_bit_in_a_command_or_in_a_transfer_is_not_applied() {
    for simulation in [Simulation::new(3), Simulation::new(3).force_snapshots()] {
        simulation.run(async |cluster| {
            let open = async |id| -> Map<u32, String> { cluster.node(id).map("it").await.unwrap() };
            let ([a, _b, c], text) =
                ([open(1).await, open(2).await, open(3).await], "x".repeat(999));
            c.ready().await.unwrap();
            cluster.garble(3);
            a.put(1, text.clone()).await.unwrap();
            assert_eq!(c.get(&1).await.unwrap().unwrap().value, text);
            cluster.set_firewall(true);
            cluster.start(3).await;
            cluster.garble(3);
            assert_eq!(open(3).await.get(&1).await.unwrap().unwrap().value, text);
        });
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct OldJob {
    name: String,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
struct NewJob {
    name: String,
    #[serde(default)]
    paused: bool,
}

#[test]
fn a_map_keeps_the_fields_of_a_newer_release() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let new = async |id| -> Map<u32, NewJob> { cluster.node(id).map("jobs").await.unwrap() };
        let [a, _b] = [new(1).await, new(2).await];
        let old: Map<u32, OldJob> = cluster.node(3).map("jobs").await.unwrap();
        let job = NewJob { name: "backup".into(), paused: true };
        a.put(1, job.clone()).await.unwrap();
        old.put(2, OldJob::default()).await.unwrap();
        sleep(SETTLE).await;
        assert_eq!((a.status().differing, old.status().differing), (vec![], vec![]));
        cluster.start(3).await;
        let upgraded = new(3).await;
        assert_eq!(upgraded.get_local(&1).unwrap().value, job);
        a.remove(2).await.unwrap();
        sleep(SETTLE).await;
        assert_eq!(a.status().differing, [0; 0]);
    });
}

#[test]
fn a_map_with_another_value_is_named() {
    Simulation::new(3).run(async |cluster| {
        let exact = async |id| -> Map<u32, f64> { cluster.node(id).map("it").await.unwrap() };
        let [a, _b] = [exact(1).await, exact(2).await];
        let _rounded: Map<u32, f32> = cluster.node(3).map("it").await.unwrap();
        for (number, differing) in [(0.5, vec![]), (0.1, vec![3]), (0.25, vec![]), (0.1, vec![3])] {
            a.put(1, number).await.unwrap();
            sleep(SETTLE).await;
            assert_eq!(a.status().differing, differing);
        }
        // The remedy that the log names.
        cluster.wipe(3);
        cluster.start(3).await;
        let c = exact(3).await;
        sleep(SETTLE).await;
        assert_eq!((a.status().differing, c.get_local(&1)), (vec![], a.get_local(&1)));
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Queue {
    owners: UnorderedMap<u32, UnorderedSet<u32>>,
    order: Vec<u32>,
    #[serde(skip)]
    count: u32,
}

#[derive(Serialize, Deserialize)]
enum Step {
    Fill,
    Count,
    /// The result depends on the order of a `HashMap`.
    List,
}

impl Machine for Queue {
    type Command = Step;
    type Reply = ();

    fn apply(&mut self, step: Step) {
        self.count += 1;
        match step {
            Step::Fill => self.owners.extend((0..30).map(|key| (key, (0..key).collect()))),
            Step::Count => self.order.push(self.count),
            Step::List => self.order.extend(self.owners.keys()),
        }
    }
}

async fn queue(cluster: &Cluster, id: u32) -> Replica<Queue> {
    cluster.node(id).replicate("queue").await.unwrap()
}

#[test]
fn replicas_that_differ_are_named_and_a_hash_map_alone_is_no_difference() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let [a, _b, _c] =
            [queue(cluster, 1).await, queue(cluster, 2).await, queue(cluster, 3).await];
        let differing_after = async |step| {
            a.submit(step).await.unwrap();
            sleep(SETTLE).await;
            a.status().differing
        };
        assert_eq!(differing_after(Step::Fill).await, [0; 0]);
        // The snapshot for node 3 lacks the count.
        cluster.start(3).await;
        let c = queue(cluster, 3).await;
        c.ready().await.unwrap();
        assert_eq!((differing_after(Step::Count).await, c.status().differing), (vec![3], vec![3]));
        assert_eq!(differing_after(Step::List).await, [1, 2, 3]);
        // The remedy in the log.
        let kept = a.read_local(|it| it.order.clone());
        let _maps = recover(cluster, &[1, 2, 3]).await;
        let rebuilt = [queue(cluster, 1).await, queue(cluster, 2).await, queue(cluster, 3).await];
        assert_eq!(rebuilt[2].read(|it| it.order.clone()).await, Ok(kept));
        sleep(SETTLE).await;
        assert_eq!(rebuilt[0].status().differing, [0; 0]);
    });
}

/// Nested collections, whose types show only while they have elements.
#[derive(Default, Serialize, Deserialize)]
struct Jobs {
    queues: BTreeMap<u32, Vec<OldJob>>,
    #[serde(skip)]
    is_open: bool,
}

impl Machine for Jobs {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {
        let job = std::mem::replace(&mut self.is_open, true).then(OldJob::default);
        self.queues.entry(1).or_default().extend(job);
    }
}

#[test]
fn an_empty_collection_is_not_taken_for_another_release() {
    Simulation::new(3).force_snapshots().run(async |cluster| {
        let jobs = async |id| cluster.node(id).replicate::<Jobs>("it").await.unwrap();
        let [a, _b, _c] = [jobs(1).await, jobs(2).await, jobs(3).await];
        a.submit(()).await.unwrap();
        sleep(SETTLE).await;
        cluster.start(3).await;
        let c = jobs(3).await;
        c.ready().await.unwrap();
        a.submit(()).await.unwrap();
        sleep(SETTLE).await;
        assert_eq!(a.status().differing, [3]);
    });
}

#[test]
fn a_hash_depends_on_each_value_and_a_layout_on_each_field() {
    #[derive(Serialize)]
    enum Shape {
        Unit,
        New(u8),
        Other(u8),
        Tuple(i8, char),
        Struct { a: Option<f32>, b: String },
    }
    let record = |a, b: &str| Shape::Struct { a, b: b.into() };
    let shapes = [
        vec![],
        vec![Shape::Unit],
        vec![Shape::Unit, Shape::New(1)],
        vec![Shape::New(1), Shape::Unit],
        vec![Shape::Other(1), Shape::Unit],
        vec![Shape::Other(2), Shape::Unit],
        vec![Shape::Tuple(-1, 'a')],
        vec![Shape::Tuple(1, 'a')],
        vec![Shape::Tuple(1, 'b')],
        vec![record(None, "")],
        vec![record(Some(0.0), "")],
        vec![record(Some(0.0), "b")],
    ];
    let hashes: BTreeSet<u64> = shapes.iter().map(|it| hash::of(it).unwrap().0.hash).collect();
    assert_eq!(hashes.len(), shapes.len());
    let of_map = |pairs: [(u8, u8); 2]| hash::of(&BTreeMap::from(pairs)).unwrap().0;
    assert_ne!(of_map([(1, 1), (2, 2)]), of_map([(1, 2), (2, 1)]));
    let (old, new) = (hash::of(&OldJob::default()), hash::of(&NewJob::default()));
    assert_ne!(old.unwrap().0.layouts, new.unwrap().0.layouts);
    assert!(hash::of(&"x".repeat(9 << 20)).is_none());
}
