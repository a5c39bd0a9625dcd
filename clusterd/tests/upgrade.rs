//! A rolling upgrade: processes of release 0.4.0 and nodes of this release share one lease. Needs
//! `CLUSTER_LIVE=1`.

use std::process::Stdio;
use std::time::Duration;

use clusterd::{Error, Node, Safety};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::mpsc;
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
        for (id, process) in (1..).zip(&mut processes) {
            process.kill().await.unwrap();
            let builder = Node::builder("shop", KEY).voters((1..).zip(hosts()));
            let node = builder.join_only().start(id).await.unwrap();
            node.ready().await.unwrap();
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
        // The other direction: an empty old node gets its seat and the lease from new ones.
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
