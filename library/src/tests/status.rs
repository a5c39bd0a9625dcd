//! The status of a node, and its metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};
use tokio::time::{sleep, timeout};

use super::{open, open_all, restart};
use crate::testing::{Cluster, Simulation};
use crate::{Condition, Error, NodeStatus, Wait, captured, lock};

const SECOND: Duration = Duration::from_secs(1);
const MAP: &str = "map/numbers";

async fn until(cluster: &Cluster, id: u32, holds: impl Fn(&NodeStatus) -> bool) -> NodeStatus {
    let mut statuses = cluster.node(id).statuses();
    let wait = async {
        loop {
            if let Some(status) = Some(statuses.next().await.unwrap()).filter(&holds) {
                return status;
            }
        }
    };
    let result = timeout(10 * SECOND, wait).await;
    result.unwrap_or_else(|_| panic!("node {id}: {:?}", cluster.node(id).status()))
}

/// Waits until a node shows exactly these problems of the map.
async fn expect(cluster: &Cluster, id: u32, expected: &[(u32, Condition)]) -> NodeStatus {
    let matches = |status: &NodeStatus| {
        let problems = status.problems.iter().filter(|it| it.replica == MAP);
        problems.map(|it| (it.node, it.condition.clone())).eq(expected.iter().cloned())
    };
    until(cluster, id, matches).await
}

#[test]
fn the_status_has_readiness_and_sizes_and_is_silent_without_a_change() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let (node, a) = (cluster.node(1), open(cluster, 1).await);
        assert!(!node.status().is_ready && node.status().waiting.is_some());
        let status = expect(
            cluster,
            1,
            &[
                (1, Condition::Waiting(Wait::Majority)),
                (2, Condition::Missing),
                (3, Condition::Missing),
            ],
        )
        .await;
        assert_eq!(status.replicas.keys().collect::<Vec<_>>(), ["leases", MAP]);
        let _others = [open(cluster, 2).await, open(cluster, 3).await];
        node.ready().await.unwrap();
        assert!(node.status().is_ready);
        for key in 0..3 {
            a.put(key, 1).await.unwrap();
        }
        sleep(10 * SECOND).await;
        let mut statuses = node.statuses();
        let status = statuses.next().await.unwrap();
        let (map, lag) = (&status.replicas[MAP], [(1, 0), (2, 0), (3, 0)].into());
        assert_eq!((map.keys, map.pending, &map.lag), (Some(3), 0, &lag));
        assert!(map.applied > 3 && map.log_bytes > 0 && map.snapshot_bytes > 0, "{map:?}");
        assert_eq!((status.replicas["leases"].keys, status.problems), (None, vec![]));
        assert!(timeout(10 * SECOND, statuses.next()).await.is_err());
        drop(a);
        assert!(!statuses.next().await.unwrap().replicas.contains_key(MAP));
        node.leave().await;
        assert_eq!(statuses.next().await, None);
    });
}

#[test]
fn a_replica_that_has_stopped_is_visible_on_all_nodes() {
    let log = captured::warnings(|| {
        Simulation::new(3).run(async |cluster| {
            let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
            let wrong = cluster.node(3).map::<u32, String>("numbers").await.unwrap();
            a.put(1, 10).await.unwrap();
            sleep(SECOND).await;
            let why = wrong.get(&1).await.unwrap_err();
            let own = expect(cluster, 3, &[(3, Condition::Stopped(why))]).await;
            assert!(!own.is_ready && own.waiting.is_none());
            let status = expect(cluster, 1, &[(3, Condition::Missing)]).await;
            assert!(
                status.is_ready
                    && status.problems[0].to_string().starts_with("map/numbers on node 3: ")
            );
            sleep(10 * SECOND).await;
            // The handle of the stopped replica must not take the row of the new one with it.
            let _c = open(cluster, 3).await;
            drop(wrong);
            assert!(cluster.node(3).status().replicas.contains_key(MAP));
            for id in 1..=3 {
                until(cluster, id, |it| it.is_ready && it.problems.is_empty()).await;
            }
        });
    });
    assert_eq!(log.matches("the replica on node 3 has stopped or is not open").count(), 2, "{log}");
}

#[test]
fn a_replica_that_waits_for_its_disk_is_visible_on_all_nodes() {
    let log = captured::warnings(|| {
        Simulation::new(3).durable().run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            sleep(SECOND).await;
            cluster.set_disk_full(3, true);
            a.put(1, 11).await.unwrap();
            sleep(10 * SECOND).await;
            assert!(!expect(cluster, 3, &[(3, Condition::Waiting(Wait::Disk))]).await.is_ready);
            for id in [1, 2] {
                assert!(expect(cluster, id, &[(3, Condition::Missing)]).await.is_ready);
            }
            cluster.set_disk_full(3, false);
            for id in 1..=3 {
                until(cluster, id, |it| it.is_ready && it.problems.is_empty()).await;
            }
        });
    });
    assert_eq!(log.matches("or its disk fails").count(), 2, "{log}");
    assert_eq!(log.matches("has left its group until its disk works").count(), 1, "{log}");
}

#[test]
fn a_replica_that_hangs_is_away_or_catches_up_is_named_with_its_lag() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        sleep(SECOND).await;
        cluster.hang(3);
        for key in 0..5 {
            a.put(key, 1).await.unwrap();
        }
        let status = expect(cluster, 1, &[(3, Condition::Unresponsive)]).await;
        assert_eq!(status.replicas[MAP].lag, [(1, 0), (2, 0), (3, 5)].into());
        cluster.wipe(3);
        expect(cluster, 1, &[(3, Condition::Unreachable)]).await;
        cluster.set_disk_delay(3, SECOND / 2);
        let c = restart(cluster, 3).await;
        expect(cluster, 1, &[(3, Condition::Behind)]).await;
        until(cluster, 1, |it| it.problems.is_empty()).await;
        // No problem means that another node may fail.
        cluster.crash(2);
        c.put(1, 2).await.unwrap();
        cluster.partition(&[1]);
        let own = (1, Condition::Waiting(Wait::Majority));
        let status =
            expect(cluster, 1, &[own, (2, Condition::Unreachable), (3, Condition::Unreachable)])
                .await;
        assert!(!status.is_ready && status.replicas[MAP].lag.is_empty());
    });
}

#[test]
fn a_node_is_not_ready_while_a_majority_hangs() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let (node, mut watch) = (cluster.node(1), a.watch().require_ready());
        watch.next().await.unwrap();
        cluster.hang(3);
        a.put(1, 10).await.unwrap();
        watch.next().await.unwrap();
        sleep(5 * SECOND).await;
        assert!(node.status().is_ready);
        cluster.hang(2);
        let unavailable = Some(Error::Unavailable(Wait::Majority));
        assert_eq!(a.get(&1).await.err(), unavailable);
        assert_eq!((node.status().is_ready, a.status().waiting), (false, Some(Wait::Majority)));
        assert_eq!(watch.next().await.err(), unavailable);
        cluster.resume(2);
        sleep(SECOND / 2).await;
        assert!(node.status().is_ready);
    });
}

/// The series of node 1 for the map and its leaders, by name and further labels.
#[derive(Default)]
struct Recorder(Mutex<BTreeMap<String, Arc<AtomicU64>>>);

/// Counts the samples.
struct Samples(Arc<AtomicU64>);

impl metrics::HistogramFn for Samples {
    fn record(&self, _: f64) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Recorder {
    fn series(&self, key: &Key) -> Arc<AtomicU64> {
        let labels: Vec<_> = key.labels().map(metrics::Label::value).collect();
        let [_, "1", replica, rest @ ..] = &labels[..] else { return Arc::default() };
        if *replica != MAP && !key.name().contains("leases") {
            return Arc::default();
        }
        Arc::clone(lock(&self.0).entry([&[key.name()][..], rest].concat().join(" ")).or_default())
    }

    fn count(&self, name: &str) -> u64 {
        lock(&self.0)[&format!("clusterd_{name}")].load(Ordering::Relaxed)
    }

    fn gauges(&self) -> [f64; 3] {
        ["ready", "problems", "keys"].map(|name| f64::from_bits(self.count(name)))
    }
}

impl metrics::Recorder for Recorder {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.series(key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.series(key))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(Arc::new(Samples(self.series(key))))
    }
}

#[test]
fn the_metrics_follow_the_status_and_count_the_requests() {
    let recorder = Recorder::default();
    let _installed = metrics::set_default_local_recorder(&recorder);
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        cluster.set_reply_loss(1, 1.0);
        assert_eq!(a.put(2, 20).await, Err(Error::OutcomeUnknown));
        sleep(SECOND).await;
        assert_eq!(recorder.gauges(), [1.0, 0.0, 2.0]);
        cluster.partition(&[1]);
        a.get(&1).await.unwrap_err();
        assert_eq!(recorder.gauges(), [0.0, 3.0, 2.0]);
        let requests = ["write ok", "write unknown", "write failed", "read ok", "read failed"];
        let counts = requests.map(|labels| recorder.count(&format!("requests_total {labels}")));
        assert_eq!(
            (counts, recorder.count("request_duration_seconds write")),
            ([1, 1, 0, 0, 1], 2)
        );
        drop(a);
        sleep(SECOND).await;
        assert_eq!(recorder.gauges(), [0.0; 3]);
    });
}

#[test]
fn a_read_that_times_out_behind_a_snapshot_counts_as_failed() {
    let recorder = Recorder::default();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let counts = || ["ok", "failed"].map(|it| recorder.count(&format!("requests_total read {it}")));
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        cluster.set_snapshot_time(1, 20 * SECOND);
        let read = async {
            sleep(2 * SECOND).await;
            let [ok, failed] = counts();
            assert_eq!(a.get(&1).await, Err(Error::Unavailable(Wait::CatchUp)));
            assert_eq!(counts(), [ok, failed + 1]);
        };
        let (node, mut bytes) = (cluster.node(1), Vec::new());
        tokio::join!(node.backup(&mut bytes), read).0.unwrap();
    });
}

#[test]
fn the_metrics_show_leases_elections_guests_and_syncs() {
    let recorder = Recorder::default();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let gauge = |name| f64::from_bits(recorder.count(name));
    let leases = || ["acquired", "lost"].map(|it| recorder.count(&format!("leases_{it}_total")));
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        cluster.set_voters(4, &[1, 4]);
        let _guest = cluster.start_guest(4).await.map::<u32, u64>("numbers").await.unwrap();
        [2, 3].into_iter().for_each(|id| cluster.set_connection_cut(4, id, true));
        let leader = cluster.node(1).lead("job", crate::Safety::Lease(2 * SECOND)).await.unwrap();
        sleep(3 * SECOND).await;
        let is_sequencer = f64::from(a.status().sequencer == Some(1));
        assert_eq!(["leases_held", "guests", "sequencer"].map(gauge), [1.0, 1.0, is_sequencer]);
        let counts = || ["sync_duration_seconds", "elections_total"].map(|it| recorder.count(it));
        let [syncs, elections] = counts();
        a.put(1, 10).await.unwrap();
        sleep(SECOND).await;
        assert!(counts()[0] > syncs && counts()[1] == elections);
        cluster.partition(&[1]);
        leader.lost().await;
        cluster.heal();
        drop(leader);
        sleep(6 * SECOND).await;
        assert_eq!((leases(), [gauge("leases_held")]), ([1, 1], [0.0]));
        assert!(counts()[1] > elections);
    });
}
