//! A rolling upgrade: processes of the last release and nodes of this release share a lease and a
//! map, and fetch snapshots from each other.

use std::process::Stdio;
use std::time::Duration;

use clusterd::{Node, NodeStatus, Safety};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

const KEY: &str = "the key of these tests";

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The name and the duration in the example `leader`.
const NAME: &str = "billing";
const LEASE: Safety = Safety::Lease(Duration::from_secs(2));

fn hosts() -> impl Iterator<Item = String> {
    let pid = std::process::id();
    (1..=3).map(move |id| format!("127.{}.{}.{id}", 1 + pid / 256 % 250, pid % 256))
}

async fn start(id: u32) -> Node {
    let node = Node::builder("shop", KEY).voters((1..).zip(hosts())).join_only().start(id).await;
    let node = node.expect("it starts");
    node.ready().await.expect("it runs");
    node
}

/// Writes to the lease table until the replicas have dropped the start of their logs. An empty
/// replica then needs a snapshot.
async fn fill_log(node: &Node) {
    let mut tasks = JoinSet::new();
    for name in 0..32 {
        let node = node.clone();
        tasks.spawn(async move {
            while let Ok(leader) = node.lead(&format!("{name:255}"), LEASE).await {
                for value in (0..).map(|number: u32| format!("{number:1024}")) {
                    if leader.announce(&value).await.is_err() {
                        break;
                    }
                }
            }
        });
    }
    let (size, mut last) = (|it: &NodeStatus| it.replicas["leases"].log_bytes, 0);
    until(node, |it| std::mem::replace(&mut last, size(it)) > size(it)).await;
    // The other replicas may be a little later.
    until(node, |it| size(it) > last + (256 << 10)).await;
    tasks.shutdown().await;
}

async fn until(node: &Node, mut holds: impl FnMut(&NodeStatus) -> bool) {
    let mut statuses = node.statuses();
    while !holds(&statuses.next().await.expect("the node runs")) {}
}

/// Starts node 1 until it has fetched a snapshot from an old node.
async fn start_from_snapshot(third: &mut Child, start_old: impl Fn(u32) -> Child) -> Node {
    let mut node = start(1).await;
    while node.status().replicas["leases"].snapshot_bytes == 0 {
        // Node 3 is the donor, and keeps its whole log for a while after each transfer.
        until(&node, |it| it.problems.is_empty()).await;
        third.kill().await.expect("it runs");
        until(&node, |it| it.problems.iter().any(|it| it.node == 3)).await;
        *third = start_old(3);
        until(&node, |it| it.problems.is_empty()).await;
        fill_log(&node).await;
        node.leave().await;
        node = start(1).await;
    }
    node
}

#[tokio::test]
#[ignore = "root"]
async fn the_lease_passes_from_old_nodes_to_new_ones() {
    let old = lab::old_release::former();
    let (sender, mut old_tokens) = mpsc::unbounded_channel::<u64>();
    let start_old = |id: u32| {
        let mut command = Command::new(old.programs.join("examples/leader"));
        command.arg(id.to_string()).args(hosts()).env("KEY", KEY).stdout(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn().unwrap();
        let (mut lines, sender) =
            (BufReader::new(child.stdout.take().unwrap()).lines(), sender.clone());
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                let _ = sender.send(line.rsplit(' ').next().unwrap().parse().unwrap());
            }
        });
        child
    };
    let upgrade = async {
        let mut processes: Vec<_> = (1..=3).map(start_old).collect();
        let (mut last, mut nodes) = (old_tokens.recv().await.unwrap(), Vec::<Node>::new());
        for id in 1..=3 {
            processes.remove(0).kill().await.unwrap();
            let node = match id {
                1 => start_from_snapshot(&mut processes[1], &start_old).await,
                _ => start(id).await,
            };
            // An old node holds the lease, as long as there is one.
            while id < 3
                && !node.leader(NAME).await.is_ok_and(|it| it.is_some_and(|it| it.node > id))
            {
            }
            // The old nodes apply the value, too. They would stop at a command that they lack.
            let other = loop {
                if let Ok(Some(leader)) = node.try_lead("other", LEASE).await {
                    break leader;
                }
            };
            other.announce("here").await.unwrap();
            let mut leaders = nodes.first().unwrap_or(&node).leaders("other");
            while leaders.next().await.unwrap().and_then(|it| it.value).is_none() {}
            other.resign().await;
            nodes.push(node);
        }
        while let Ok(token) = old_tokens.try_recv() {
            last = last.max(token);
        }
        let leader = nodes[0].lead(NAME, LEASE).await.unwrap();
        assert!(leader.token() > last, "{leader:?} after {last}");
        // The other direction: an empty old node gets a snapshot, its seat and the lease.
        nodes.pop().unwrap().leave().await;
        let (token, _process) = (leader.token(), start_old(3));
        leader.resign().await;
        assert!(old_tokens.recv().await.unwrap() > token);
    };
    timeout(TIMEOUT, upgrade).await.unwrap();
}

#[cfg(test)]
mod long {
    use std::path::Path;

    use clusterd::{Batch, Error, Map, Wait};
    use tokio::io::{AsyncWriteExt, Lines};
    use tokio::process::ChildStdout;

    use super::*;

    type Words = Map<String, String>;

    /// As in `release-0.5/map.rs`.
    const FAILURE_TIMEOUT: Duration = Duration::from_secs(3);

    fn voters() -> impl Iterator<Item = String> {
        hosts().map(|host| host + "1")
    }

    /// A process of `release-0.5/map.rs`.
    struct OldNode {
        process: Child,
        replies: Lines<BufReader<ChildStdout>>,
    }

    impl OldNode {
        fn start(programs: &Path, dir: &Path, id: u32) -> Self {
            let mut command = Command::new(programs.join("examples/map"));
            command.arg(id.to_string()).args(voters()).env("KEY", KEY).kill_on_drop(true);
            command.env("STATE_DIR", dir.join(id.to_string()));
            let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            let replies = BufReader::new(process.stdout.take().unwrap()).lines();
            Self { process, replies }
        }

        async fn ask(&mut self, line: &str) -> String {
            let input = self.process.stdin.as_mut().unwrap();
            input.write_all(format!("{line}\n").as_bytes()).await.unwrap();
            self.replies.next_line().await.unwrap().expect("the old node has failed")
        }

        /// Compares the keys, the values and the revisions.
        async fn expect_entries_of(&mut self, map: &Words) {
            let entries = map.entries().await.unwrap().into_iter();
            let rows: Vec<_> = entries.map(|(key, it)| (key, it.value, it.revision)).collect();
            let (old, new) = (self.ask("list").await, format!("{rows:?}"));
            assert!(old == new, "old: {old:.300}\nnew: {new:.300}");
        }

        async fn leave(mut self) {
            // This closes the input.
            assert!(self.process.wait().await.unwrap().success());
        }
    }

    async fn start(dir: &Path, id: u32) -> (Node, Words) {
        let builder = Node::builder("shop", KEY).voters((1..).zip(voters()));
        let builder = builder.state_dir(dir.join(id.to_string()));
        let node = builder.failure_timeout(FAILURE_TIMEOUT).start(id).await.unwrap();
        let map: Words = node.map("words").await.unwrap();
        node.ready().await.unwrap();
        (node, map)
    }

    async fn start_old_cluster(programs: &Path, dir: &Path) -> [OldNode; 3] {
        let mut nodes = [1, 2, 3].map(|id| OldNode::start(programs, dir, id));
        for node in &mut nodes {
            node.ask("ready").await;
        }
        nodes
    }

    fn wipe(dir: &Path, id: u32) {
        std::fs::remove_dir_all(dir.join(id.to_string())).unwrap();
    }

    /// Starts an empty node, and waits until it has installed a snapshot. Its log then lacks the
    /// first entries, so it can pass its state on only as a snapshot, too.
    async fn join(dir: &Path, id: u32) -> (Node, Words) {
        wipe(dir, id);
        let (node, map) = start(dir, id).await;
        until(&node, |it| it.replicas.get("map/words").is_some_and(|it| it.snapshot_bytes > 0))
            .await;
        (node, map)
    }

    async fn upgrade_in_place(programs: &Path, dir: &Path) {
        let (mut old, mut new) = (Vec::from(start_old_cluster(programs, dir).await), Vec::new());
        for id in 1..=3 {
            old[0].ask(&format!("put old{id} tea")).await;
            old.remove(0).leave().await;
            let (node, map) = start(dir, id).await;
            map.write(Batch::new().put(format!("new{id}"), "milk".to_owned())).await.unwrap();
            if id == 2 {
                assert_eq!(map.delete().await, Err(Error::Unavailable(Wait::Release)));
            }
            for node in &mut old {
                node.expect_entries_of(&map).await;
            }
            new.push((node, map));
        }
        for (_, map) in &new {
            assert_eq!(map.entries().await.unwrap().len(), 6);
        }
        // The remedy in the message was the last upgrade.
        new[0].1.delete().await.unwrap();
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn nodes_are_upgraded_one_by_one_on_their_directories() {
        let (old, dir) = (lab::old_release::former(), tempfile::tempdir().unwrap());
        timeout(TIMEOUT, upgrade_in_place(&old.programs, dir.path())).await.unwrap();
    }

    async fn exchange_snapshots(programs: &Path, dir: &Path) {
        let [first, second, mut third] = start_old_cluster(programs, dir).await;
        third.ask("put a tea").await;
        third.ask("put b milk").await;
        // The second compaction, after 8 MiB, drops the start of the logs.
        let large = format!("put large {}", "x".repeat(400_000));
        for _ in 0..24 {
            third.ask(&large).await;
        }
        // No entry has the latest revision.
        assert_eq!(third.ask("remove b").await, "true");

        first.leave().await;
        let (_first, map) = join(dir, 1).await;
        assert_eq!(map.get(&"a".to_owned()).await.unwrap().unwrap().value, "tea");
        map.put("c".to_owned(), "rice".to_owned()).await.unwrap();
        third.expect_entries_of(&map).await;

        second.leave().await;
        let _second = join(dir, 2).await;
        third.leave().await;
        map.put("d".to_owned(), "salt".to_owned()).await.unwrap();
        assert!(map.remove("a".to_owned()).await.unwrap());
        wipe(dir, 3);
        let mut third = OldNode::start(programs, dir, 3);
        third.ask("ready").await;
        third.ask("put e oil").await;
        third.expect_entries_of(&map).await;
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn snapshots_of_a_map_pass_between_old_and_new_nodes() {
        let (old, dir) = (lab::old_release::former(), tempfile::tempdir().unwrap());
        timeout(TIMEOUT, exchange_snapshots(&old.programs, dir.path())).await.unwrap();
    }
}
