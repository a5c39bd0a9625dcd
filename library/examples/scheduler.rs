//! A job scheduler. Its leader gives queued jobs to live workers, and takes them back from dead
//! ones. The voters have the ids 1 to 3, and each line of their input is a new job:
//!
//! ```text
//! KEY=... scheduler 1 /tmp/jobs1      # also 2 and 3
//! clusterd-admin found /tmp/jobs1     # once; then run the command that it prints
//! KEY=... scheduler 4                 # a worker; also 5, 6, ...
//! clusterd-admin watch /tmp/jobs1 jobs
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use clusterd::{Batch, Change, Error, Leader, Map, Node, Safety, Watch};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

const LEASE: Safety = Safety::Lease(Duration::from_secs(2));

/// The value under `job/NAME` or `worker/ID`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Entry {
    Worker(u32),
    Queued,
    Assigned(u32),
    Done(u32),
}

type Jobs = Map<String, Entry>;

/// Each entry with its revision.
type Table = BTreeMap<String, (Entry, u64)>;

/// Waits for the next write, and applies all of it.
async fn update(table: &mut Table, watch: &mut Watch<String, Entry>) -> Result<(), Error> {
    for change in watch.next_batch().await? {
        if let Change::Reset { entries, .. } = change {
            *table = entries.into_iter().map(|(key, it)| (key, (it.value, it.revision))).collect();
        } else if let Change::Put { key, value, revision, .. } = change {
            table.insert(key, (value, revision));
        } else if let Change::Removed { key, .. } = change {
            table.remove(&key);
        }
    }
    Ok(())
}

async fn assign(jobs: &Jobs, leader: &Leader) -> Result<(), Error> {
    let guard = jobs.guard(leader).await?;
    let (mut table, mut watch, mut turn) = (Table::new(), jobs.watch(), 0);
    loop {
        update(&mut table, &mut watch).await?;
        let worker = |it: &(Entry, u64)| if let Entry::Worker(id) = it.0 { Some(id) } else { None };
        let live: Vec<u32> = table.values().filter_map(worker).collect();
        for (key, (entry, revision)) in table.iter().filter(|_| !live.is_empty()) {
            if *entry == Entry::Queued || matches!(entry, Entry::Assigned(id) if !live.contains(id))
            {
                turn += 1;
                let batch =
                    Batch::new().if_leading(&guard).if_revision(key.clone(), Some(*revision));
                let batch = batch.put(key.clone(), Entry::Assigned(live[turn % live.len()]));
                // After a conflict, the watch brings the other write.
                let _ = jobs.try_write(batch).await?;
            }
        }
    }
}

async fn execute(jobs: &Jobs, id: u32, alive: &Leader) -> Result<(), Error> {
    jobs.write(Batch::new().put_owned(format!("worker/{id}"), Entry::Worker(id), alive)).await?;
    let (mut table, mut watch) = (Table::new(), jobs.watch_prefix("job/"));
    let mut finished = 0;
    loop {
        update(&mut table, &mut watch).await?;
        let own = table.iter().filter(|(_, it)| it.0 == Entry::Assigned(id) && it.1 > finished);
        let own: Vec<_> = own.map(|(key, it)| (key.clone(), it.1)).collect();
        for (key, revision) in own {
            // The job itself.
            sleep(Duration::from_millis(100)).await;
            let batch = Batch::new().if_revision(key.clone(), Some(revision));
            // After a conflict, another worker has the job.
            let _ = jobs.try_write(batch.put(key, Entry::Done(id))).await?;
            finished = finished.max(revision);
        }
    }
}

/// After any error, a new term begins with a new copy of the map.
async fn schedule(node: Node, jobs: Jobs) {
    while let Ok(leader) = node.lead("scheduler", LEASE).await {
        let _ = leader.run(assign(&jobs, &leader)).await;
    }
}

async fn work(node: Node, jobs: Jobs) {
    while let Ok(alive) = node.lead(&format!("worker/{}", node.id()), LEASE).await {
        let _ = alive.run(execute(&jobs, node.id(), &alive)).await;
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let id = std::env::args().nth(1).ok_or("usage: scheduler ID [DIR]")?.parse()?;
    let voters = (1..=3).map(|id| (id, format!("127.0.0.{id}")));
    let builder = Node::builder("jobs", std::env::var("KEY")?).voters(voters);
    let Some(dir) = std::env::args().nth(2) else {
        let node = builder.start_guest(id).await?;
        work(node.clone(), node.map("jobs").await?).await;
        return Err("the node has stopped".into());
    };
    let node = builder.admit_guests().state_dir(dir).start(id).await?;
    let jobs: Jobs = node.map("jobs").await?;
    let scheduler = tokio::spawn(schedule(node, jobs.clone()));
    while let Some(name) = spawn_blocking(|| std::io::stdin().lines().next()).await? {
        println!("{:?}", jobs.compare_and_set(format!("job/{}", name?), None, Entry::Queued).await);
    }
    Ok(scheduler.await?)
}

#[cfg(test)]
mod tests {
    use clusterd::testing::{Cluster, Simulation};

    use super::*;

    async fn boot(cluster: &Cluster, id: u32) -> Jobs {
        let node = if id > 3 { cluster.start_guest(id).await } else { cluster.start(id).await };
        let jobs: Jobs = node.map("jobs").await.unwrap();
        if id > 3 {
            cluster.spawn(id, work(node, jobs.clone()));
        } else {
            cluster.spawn(id, schedule(node, jobs.clone()));
        }
        jobs
    }

    async fn count(jobs: &Jobs, value: Entry) -> usize {
        jobs.entries().await.unwrap().values().filter(|it| it.value == value).count()
    }

    #[test]
    #[ignore = "slow"]
    fn all_jobs_are_done_although_a_worker_and_the_leader_fail() {
        for seed in 0..3 {
            let simulation = Simulation::new(3).seed(seed).durable().force_snapshots();
            simulation.time_limit(Duration::from_secs(120)).run(async |cluster| {
                let mut all = Vec::new();
                for id in 1..=5 {
                    all.push(boot(cluster, id).await);
                }
                sleep(Duration::from_secs(6)).await;
                let leader = cluster.node(1).leader("scheduler").await.unwrap().unwrap().node;
                let jobs = &all[usize::from(leader == 1)];
                let queue = |all: Batch<_, _>, it| all.put(format!("job/{it}"), Entry::Queued);
                jobs.write((0..20).fold(Batch::new(), queue)).await.unwrap();
                while count(jobs, Entry::Done(4)).await < 2 {}
                cluster.crash(4);
                assert!(count(jobs, Entry::Assigned(4)).await > 0);
                cluster.wipe(leader);
                boot(cluster, leader).await;
                while count(jobs, Entry::Done(4)).await + count(jobs, Entry::Done(5)).await < 20 {
                    sleep(Duration::from_millis(500)).await;
                }
                assert_eq!(count(jobs, Entry::Worker(4)).await, 0);
            });
        }
    }
}
