//! A rolling upgrade: processes of release 0.4.0 and nodes of this release share a lease and a
//! map, and fetch snapshots from each other.

use std::process::Stdio;
use std::time::Duration;

use clusterd::{Error, Node, NodeStatus, Safety};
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
    let old = lab::old_release::built("0.4.0");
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

#[tokio::test]
#[ignore = "root"]
async fn a_voter_with_a_port_is_refused_beside_an_old_node() {
    let old = lab::old_release::built("0.4.0");
    let hosts: Vec<String> = hosts().map(|host| host + "0").collect();
    let mut command = Command::new(old.programs.join("examples/leader"));
    command.arg("2").args(&hosts[..2]).env("KEY", KEY).stdout(Stdio::null());
    let _old = command.kill_on_drop(true).spawn().unwrap();
    let builder = Node::builder("shop", KEY).voters((1..).zip(&hosts[..2]));
    let node = builder.start(1).await.unwrap();
    let add = async {
        node.ready().await.unwrap();
        loop {
            match node.add_voter(3, &format!("{}:7001", hosts[2])).await {
                Err(Error::Unavailable(_)) => {}
                // The old node refuses the port too, and its reply can come first.
                Err(why) if why.to_string().starts_with("node 2 refuses") => {}
                result => return result,
            }
        }
    };
    let error = timeout(TIMEOUT, add).await.unwrap().unwrap_err().to_string();
    assert!(error.ends_with("needs release 0.5.0: upgrade node 2 first"), "{error}");
}

#[cfg(test)]
mod long {
    use std::path::Path;

    use clusterd::Map;
    use tokio::io::{AsyncWriteExt, Lines};
    use tokio::process::ChildStdout;

    use super::*;

    type Words = Map<String, String>;

    /// As in `release-0.4/map.rs`.
    const FAILURE_TIMEOUT: Duration = Duration::from_secs(3);

    fn voters() -> impl Iterator<Item = String> {
        hosts().map(|host| host + "1")
    }

    /// A process of `release-0.4/map.rs`.
    struct OldNode {
        process: Child,
        replies: Lines<BufReader<ChildStdout>>,
    }

    impl OldNode {
        fn start(programs: &Path, id: u32) -> Self {
            let mut command = Command::new(programs.join("examples/map"));
            command.arg(id.to_string()).args(voters()).env("KEY", KEY).kill_on_drop(true);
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

    /// Starts an empty node, and waits until it has installed a snapshot. Its log then lacks the
    /// first entries, so it can pass its state on only as a snapshot, too.
    async fn join(id: u32) -> (Node, Words) {
        let builder = Node::builder("shop", KEY).voters((1..).zip(voters())).join_only();
        let node = builder.failure_timeout(FAILURE_TIMEOUT).start(id).await.unwrap();
        let map: Words = node.map("words").await.unwrap();
        node.ready().await.unwrap();
        until(&node, |it| it.replicas.get("map/words").is_some_and(|it| it.snapshot_bytes > 0))
            .await;
        (node, map)
    }

    async fn exchange_snapshots(programs: &Path) {
        let [mut first, mut second, mut third] = [1, 2, 3].map(|id| OldNode::start(programs, id));
        for node in [&mut first, &mut second, &mut third] {
            node.ask("ready").await;
        }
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
        let (_first, map) = join(1).await;
        assert_eq!(map.get(&"a".to_owned()).await.unwrap().unwrap().value, "tea");
        map.put("c".to_owned(), "rice".to_owned()).await.unwrap();
        third.expect_entries_of(&map).await;

        second.leave().await;
        let _second = join(2).await;
        third.leave().await;
        map.put("d".to_owned(), "salt".to_owned()).await.unwrap();
        assert!(map.remove("a".to_owned()).await.unwrap());
        let mut third = OldNode::start(programs, 3);
        third.ask("ready").await;
        third.ask("put e oil").await;
        third.expect_entries_of(&map).await;
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn snapshots_of_a_map_pass_between_old_and_new_nodes() {
        let old = lab::old_release::built("0.4.0");

        timeout(TIMEOUT, exchange_snapshots(&old.programs)).await.unwrap();
    }
}
