//! `cluster fence watch`: requests the power state of silent nodes from the fence devices of
//! Pacemaker. It never fences: Pacemaker does that when the node has left the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use agents::{Call, run};
use client::tasks::Daemon;
use client::{Connection, Error, NodeState};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::cib::{self, Devices, Unusable};
use super::trust::Trust;
use super::{Trusted, passed};
use crate::is_guest;
use crate::plan::{NodePlan, Plan};
use crate::shell::checks::Failures;
use crate::tools::HostPaths;
use crate::tools::check::{check, trouble};

/// Interval between two looks at the configuration of Pacemaker.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// Bytes of that configuration that are kept. The parser refuses much less than that.
const KEPT_OUTPUT: usize = 4 << 20;

/// What a check is valid for: the configuration of a node, and its incarnation in the cluster.
#[derive(PartialEq, Eq)]
struct Subject {
    node: NodePlan,
    incarnation: u64,
}

/// The last check of a node's devices.
struct LastCheck {
    subject: Subject,
    passed: Option<NodePlan>,
    failures: Failures,
    ended: Instant,
}

/// Runs until the cluster daemon ends, and logs to standard error.
///
/// # Errors
/// The cluster daemon does not run, or has ended.
pub async fn serve(paths: &HostPaths) -> Result<Infallible, Error> {
    // Fails only if the program has a log of its own.
    let _ = runtime::log::start("fence", None);
    let trusted = watch::Sender::new(Trusted::new());
    tokio::select! {
        ended = super::watch(&paths.socket, trusted.subscribe(), drop) => ended,
        ended = follow(paths, &trusted) => ended,
    }
}

/// Keeps the trusted methods up to date.
async fn follow(paths: &HostPaths, trusted: &watch::Sender<Trusted>) -> Result<Infallible, Error> {
    let daemon = Daemon::open(&paths.socket, "cluster fence watch").await?;
    daemon.ask(|daemon| daemon.watch(true)).await?;
    let (mut checks, mut problem) = (BTreeMap::<u32, LastCheck>::new(), None);
    let mut logged = BTreeSet::new();
    loop {
        let plan = read_plan().await;
        let now = plan.as_ref().err().copied();
        if let Some(why) = now.filter(|_| now != problem) {
            info!("no power state is trusted: {why}");
        }
        problem = now;
        let Devices { plan, skipped } = plan.unwrap_or_default();
        skipped.difference(&logged).for_each(|warning| warn!("{warning}"));
        logged = skipped;
        let subject = |(id, incarnation)| {
            let node = plan.by_id(id).filter(|it| !it.methods.is_empty())?.clone();
            Some(Subject { node, incarnation })
        };
        let subjects: Vec<Subject> =
            daemon.ask(duty).await?.into_iter().filter_map(subject).collect();
        checks.retain(|_, last| subjects.contains(&last.subject));
        publish(&checks, trusted);
        for subject in subjects {
            let last = checks.get(&subject.node.id);
            if last.is_none_or(|last| last.ended.elapsed() >= last.failures.interval()) {
                let failures = last.map(|last| last.failures).unwrap_or_default();
                checks.insert(subject.node.id, check_node(&plan, subject, failures).await);
                publish(&checks, trusted);
            }
        }
        timeout(READ_INTERVAL, daemon.change()).await.ok().transpose()?;
    }
}

/// The fence configuration of Pacemaker.
async fn read_plan() -> Result<Devices, Unusable> {
    let arguments = ["--query", "--scope", "configuration"].map(Into::into).to_vec();
    let outcome = run(&Call { arguments, keep: KEPT_OUTPUT, ..Call::new("cibadmin") }).await;
    if !outcome.is_success() {
        return Err(Unusable::Unreadable);
    }
    cib::read(outcome.stdout.text().as_bytes())
}

/// The members whose devices this node checks, with their incarnations. As in `fenced`, that is the
/// task of the other member with the lowest id.
fn duty(daemon: &mut Connection) -> Result<Vec<(u32, u64)>, Error> {
    let (me, mut members) = (daemon.status()?.me.id, daemon.nodes()?);
    members.retain(|node| node.state == NodeState::Member);
    let checker = |id| members.iter().map(|node| node.id).filter(|other| *other != id).min();
    let mine = members.iter().filter(|node| checker(node.id) == Some(me));
    Ok(mine.map(|node| (node.id, node.incarnation)).collect())
}

async fn check_node(plan: &Plan, subject: Subject, failures: Failures) -> LastCheck {
    let name = &subject.node.name;
    let trust = Trust::ask(&subject.node, is_guest()).await;
    trust.warnings(name).for_each(|warning| warn!("{warning}"));
    if trust.methods.is_empty() {
        return LastCheck {
            subject,
            passed: None,
            failures: Failures::default(),
            ended: Instant::now(),
        };
    }
    // Other devices get no request, because their arguments may be incomplete.
    let node = NodePlan { methods: trust.methods.clone(), ..subject.node.clone() };
    let found = check(plan, &node, true, is_guest()).await.found;
    let (passed, trouble) = (passed(&subject.node, trust, &found), trouble(&found));
    if !trouble.is_empty() {
        info!("the power state of {name} is not trusted: {trouble}");
    }
    LastCheck { subject, passed, failures: failures.after(&trouble), ended: Instant::now() }
}

fn publish(checks: &BTreeMap<u32, LastCheck>, trusted: &watch::Sender<Trusted>) {
    let new: Trusted =
        checks.iter().filter_map(|(id, it)| Some((*id, it.passed.clone()?))).collect();
    trusted.send_if_modified(|old| std::mem::replace(old, new) != *old);
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::{Failures, Plan, Subject, check_node};

    /// All agents report that the node has power.
    #[tokio::test]
    async fn the_power_state_of_a_guest_is_not_watched() {
        let dir = tempfile::tempdir().unwrap();
        let metadata = "<resource-agent/>";
        for (name, output, is_watched) in [
            ("fence_own", metadata, true),
            ("fence_virsh", metadata, false),
            ("fence_x", "", false),
        ] {
            let agent = dir.path().join(name);
            std::fs::write(&agent, format!("#!/bin/sh\necho '{output}'\n")).unwrap();
            std::fs::set_permissions(&agent, Permissions::from_mode(0o755)).unwrap();
            let text = format!(
                "<cluster><clusternodes><clusternode name='a' nodeid='1'><fence><method name='m'>\
                 <device name='d'/></method></fence></clusternode></clusternodes><fencedevices>\
                 <fencedevice name='d' agent='{}' trust_status='1'/></fencedevices></cluster>",
                agent.display()
            );
            let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree);
            let subject = Subject { node: plan.nodes[0].clone(), incarnation: 1 };
            let checked = check_node(&plan, subject, Failures::default()).await;
            assert_eq!(checked.passed.is_some(), is_watched, "{name}");
        }
    }
}
