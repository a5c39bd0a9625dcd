//! `cluster key rotate` while replicas behind real daemons write. Needs root.
#![cfg(test)]

#[path = "namespace/thread.rs"]
mod namespace;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clusterd::{Map, Node};
use lab::{Lab, TIMEOUT, keys};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const CONFIGURATION: &str = r#"<cluster name="shop" config_version="1"><clusternodes>
    <clusternode name="iscsi1" nodeid="1"/><clusternode name="iscsi2" nodeid="2"/>
    <clusternode name="iscsi3" nodeid="3"/></clusternodes></cluster>"#;

/// Interval between the writes of a node.
const INTERVAL: Duration = Duration::from_millis(20);

/// A node that keeps writing its own key.
struct Writer {
    map: Map<u32, u32>,
    /// The number of writes. The channel is closed if one has failed.
    writes: watch::Receiver<u32>,
}

impl Writer {
    async fn start(run_dir: PathBuf) -> Self {
        let node = Node::connect("shop").run_dir(run_dir).start().await.unwrap();
        let map = node.map::<u32, u32>("numbers").await.unwrap();
        let (count, writes) = watch::channel(0);
        let writer = Self { map: map.clone(), writes };
        tokio::spawn(async move {
            node.ready().await.unwrap();
            let mut revision = None;
            while !count.is_closed() {
                let number = *count.borrow() + 1;
                // A write that was lost or repeated would cause a conflict.
                revision = Some(map.compare_and_set(node.id(), revision, number).await.unwrap());
                count.send_replace(number);
                sleep(INTERVAL).await;
            }
        });
        writer
    }

    async fn expect_progress(&mut self) {
        let before = *self.writes.borrow();
        let result = timeout(TIMEOUT, self.writes.wait_for(|count| *count > before + 1)).await;
        assert!(result.is_ok_and(|it| it.is_ok()), "the writes have stopped after {before}");
    }
}

/// The two ends of each established TCP connection on the hosts.
fn connections(lab: &Lab) -> BTreeSet<String> {
    let tables: String =
        (0..lab.len()).map(|host| lab.run(host, "cat /proc/net/tcp").stdout).collect();
    let ends = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, "01", ..] => Some(format!("{local} {remote}")),
        _ => None,
    };
    tables.lines().filter_map(ends).collect()
}

/// Waits until all nodes write over connections, none of which is `old`. Returns the connections.
async fn renewed(lab: &Lab, writers: &mut [Writer], old: &BTreeSet<String>) -> BTreeSet<String> {
    let end = Instant::now() + TIMEOUT;
    loop {
        for writer in &mut *writers {
            writer.expect_progress().await;
        }
        let is_direct = writers.iter().all(|it| it.map.status().sequencer.is_some());
        let now = connections(lab);
        if is_direct && !now.is_empty() && now.is_disjoint(old) {
            return now;
        }
        assert!(Instant::now() < end, "direct: {is_direct}, before: {old:?}, now: {now:?}");
    }
}

mod long {
    use super::*;

    /// A connection keeps its keys, and ends when either replica announces another one. The first
    /// rotation creates the key of the cluster, and the second one changes it.
    #[tokio::test]
    #[ignore = "root"]
    async fn a_rotation_replaces_all_direct_connections_and_no_write_fails() {
        let lab = keys::start(CONFIGURATION, 3);
        let (mut writers, mut threads) = (Vec::new(), Vec::new());
        for host in 0..lab.len() {
            let dir = lab.home(host).dir().to_owned();
            let (writer, thread) = namespace::run_in(&lab, host, move || Writer::start(dir)).await;
            writers.push(writer);
            threads.push(thread);
        }
        let mut used = renewed(&lab, &mut writers, &BTreeSet::new()).await;
        for _ in 0..2 {
            let ran = keys::cluster(&lab, "key rotate", u32::MAX);
            assert_eq!(ran.code, Some(0), "{}\n{}", ran.stdout, lab.log(0));
            used = renewed(&lab, &mut writers, &used).await;
        }
    }
}
