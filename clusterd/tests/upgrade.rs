//! A rolling upgrade: processes of release 0.4.0 and nodes of this release share one lease, and
//! fetch snapshots from each other. Needs `CLUSTER_LIVE=1`.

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
async fn the_lease_passes_from_old_nodes_to_new_ones() {
    let Some(old) = lab::programs().and_then(|_| lab::old_release::built("0.4.0")) else { return };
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
async fn a_voter_with_a_port_is_refused_beside_an_old_node() {
    let Some(old) = lab::programs().and_then(|_| lab::old_release::built("0.4.0")) else { return };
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
                result => return result,
            }
        }
    };
    let error = timeout(TIMEOUT, add).await.unwrap().unwrap_err().to_string();
    assert!(error.ends_with("needs release 0.5.0: upgrade node 2 first"), "{error}");
}
