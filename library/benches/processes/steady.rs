//! Two clusters without faults, one in memory and one on disk, each with a leader that writes ten
//! times per second. Every later leader is a false change.

use std::time::Duration;

use clusterd::{Node, Safety};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::load::Probe;
use crate::{IDS, scratch, start_node};

/// The duration of the example in the README.
const LEASE: Duration = Duration::from_secs(2);

pub(crate) async fn serve(node: Node) {
    let mut views = node.views();
    tokio::spawn(async move {
        let mut count = 0;
        while let Some(view) = views.next().await {
            if std::mem::replace(&mut count, view.members.len()) > count {
                println!("suspects");
            }
        }
    });
    let map = node.map::<u32, u64>("steady").await.expect("the map opens");
    loop {
        let leader = node.lead("leader", Safety::Lease(LEASE)).await.expect("the node runs");
        println!("leads");
        let work = async {
            loop {
                let _ = map.put(0, leader.token()).await;
                sleep(Duration::from_millis(100)).await;
            }
        };
        let _: Result<(), _> = leader.run(work).await;
        tracing::warn!("the lease has ended");
        println!("loses");
    }
}

/// The lines of a node until `end`, with the node, so that it is killed only after all have ended.
async fn follow(role: &'static str, mut node: Child, end: Instant) -> (Vec<String>, Child) {
    let (mut lines, mut seen) =
        (BufReader::new(node.stdout.take().expect("a pipe")).lines(), vec![]);
    while let Ok(line) = timeout_at(end, lines.next_line()).await {
        seen.push(format!("{role} {}", line.expect("a pipe").expect("the node runs")));
    }
    (seen, node)
}

pub(crate) async fn run(time: Duration) {
    let (dir, end, mut nodes) = (scratch(), Instant::now() + time, JoinSet::new());
    let (probe, roles) = (Probe::start(dir.path()), ["memory", "disk"]);
    for (role, id) in roles.into_iter().flat_map(|role| IDS.map(|id| (role, id))) {
        nodes.spawn(follow(role, start_node(role, id, dir.path()), end));
    }
    let lines: Vec<_> = nodes.join_all().await.into_iter().flat_map(|(lines, _)| lines).collect();
    println!("{}", probe.report());
    let counts = roles.map(|role| {
        let count = |what| lines.iter().filter(|line| **line == format!("{role} {what}")).count();
        let (terms, losses, views) = (count("leads"), count("loses"), count("suspects"));
        println!("{role}: {terms} terms, {losses} lost leases, {views} views with fewer members");
        (terms, losses)
    });
    assert!(counts == [(1, 0); 2], "the logs are in {}", dir.keep().display());
}
