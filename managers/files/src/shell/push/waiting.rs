//! Waits for the other nodes during a push: until they agree on the change, and have installed it.

use std::time::Duration;

use confdb::cluster::files;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::Instant;
use tracing::info;

use super::{READY_TIMEOUT, TICK};
use crate::agent::lacks;
use crate::control::Pushed;
use crate::member::Plan;
use crate::notes::Progress;
use crate::shell::context::Context;
use crate::shell::error::RequestError;
use crate::shell::witness;
use crate::table::{Command, Refusal, Table};
use crate::transfer::client::{Peer, PeerError};
use crate::version::Version;
use crate::witness::Need;

/// Time for all nodes to copy the files, and to install them and run their actions.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Interval of the check whether slow nodes still answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) enum Outcome {
    Agreed,
    Refused(u32, Refusal),
    /// Another change was faster.
    Overtaken,
    /// The wait has ended for this reason, and the other nodes may have agreed on the change.
    Unknown(RequestError),
}

fn outcome(table: &Table, group: &str, id: &str, base: &Version) -> Option<Outcome> {
    let group = table.group(group)?;
    if let Some(last) = group.last.as_ref().filter(|last| last.id == id) {
        return Some(
            last.refused.clone().map_or(Outcome::Agreed, |(node, it)| Outcome::Refused(node, it)),
        );
    }
    let is_under_way = group.change.as_ref().is_some_and(|change| change.id == id);
    (!is_under_way && !group.agreed.has_same_files(base)).then_some(Outcome::Overtaken)
}

/// Proposes a change, and waits for its outcome. Cancels it if the user or a node is gone.
pub(super) async fn agree(
    context: &mut Context,
    group: &str,
    command: Command,
    plan: &Plan,
) -> Result<Outcome, RequestError> {
    let (id, began) = (&plan.proposal.details.record.id, Instant::now());
    let outcome = |table: &Table| outcome(table, group, id, &plan.base);
    // Without a receiver, the daemon is ending, and the wait ends too.
    let _ = context.proposals.send((group.to_owned(), Some(command)));
    let (mut probes, mut next_probe) = (Probes::new(), began + PROBE_INTERVAL);
    let (why, found) = loop {
        if let Some(found) = context.wait(TICK, outcome).await {
            break (None, Some(found));
        }
        let shared = context.shared();
        let change = shared.group(group).and_then(|it| it.change.as_ref());
        let waiting: Vec<u32> =
            change.iter().flat_map(|it| it.waiting.clone()).chain(shared.silent()).collect();
        context.report(format!("{} to copy the files", context.list(&waiting)));
        probe(context, group, &waiting, &mut probes, &mut next_probe);
        let why = match probes.try_join_next() {
            Some(Ok((node, Err(why)))) if waiting.contains(&node) => {
                RequestError::NodeLost { node: context.name(node), source: why }
            }
            _ if context.is_cancelled() => RequestError::Cancelled,
            _ if began.elapsed() > READY_TIMEOUT && context.has_lost_quorum().await => {
                RequestError::LostQuorum
            }
            _ if began.elapsed() > CHANGE_TIMEOUT => {
                RequestError::CopyTimeout(context.list(&waiting))
            }
            _ => continue,
        };
        info!(group, "group {group}: aborting the push: {why}");
        let refusal = Refusal { why: why.to_string(), ..Refusal::default() };
        let cancel = Command::Refuse { group: group.to_owned(), id: id.clone(), refusal };
        let _ = context.proposals.send((group.to_owned(), Some(cancel)));
        break (Some(why), context.wait(PROBE_INTERVAL, outcome).await);
    };
    match (found, why) {
        // A later change may have replaced the outcome of this one.
        (Some(Outcome::Overtaken), _) => {
            let me = context.me;
            context
                .wait(READY_TIMEOUT, |table| Context::is_current(table, me, group).then_some(()))
                .await;
            Ok(if context.export(group).recent.contains(id) {
                Outcome::Agreed
            } else {
                Outcome::Overtaken
            })
        }
        (Some(Outcome::Agreed), _) => Ok(Outcome::Agreed),
        (Some(found), None) => Ok(found),
        (None, Some(why)) => Ok(Outcome::Unknown(why)),
        (_, why) => Err(why.unwrap_or(RequestError::Ending)),
    }
}

type Probes = JoinSet<(u32, Result<(), PeerError>)>;

/// Checks from time to time whether the daemons of slow nodes still accept connections.
fn probe(context: &Context, group: &str, nodes: &[u32], probes: &mut Probes, next: &mut Instant) {
    if !probes.is_empty() || Instant::now() < *next {
        return;
    }
    *next = Instant::now() + PROBE_INTERVAL;
    for node in nodes.iter().copied().filter(|node| *node != context.me) {
        let Some(report) = context.shared().report(node).cloned() else { continue };
        let group = group.to_owned();
        probes.spawn(async move {
            // A busy link can delay one attempt.
            let connect =
                move || Peer::connect(&report, &group).or_else(|_| Peer::connect(&report, &group));
            (node, spawn_blocking(connect).await.map_or(Ok(()), |it| it.map(drop)))
        });
    }
}

/// The node that keeps all others from installing the version `number`, because it cannot store it.
fn blocker(table: &Table, group: &str, number: u64) -> Option<u32> {
    let is_behind = |node: u32| {
        table
            .report(node)
            .is_some_and(|it| it.agreed.get(group).is_none_or(|it| it.number < number))
    };
    let has_failed = |node: u32| {
        let notes = table.notes.get(&node);
        notes.is_some_and(|it| !it.is_empty() && it.values().all(|it| it.failure.is_some()))
    };
    table.present().find(|it| is_behind(*it) && has_failed(*it))
}

/// The version that `node` needs instead of `version`, because a joining node has reported it. Only
/// then does the proposer `me` wait for one.
fn replacement<'t>(
    table: &'t Table,
    group: &str,
    version: &Version,
    [me, node]: [u32; 2],
) -> Option<&'t Version> {
    let installed = table.report(node)?.installed.get(group)?;
    let other = table.note(me, group)?.awaited.as_ref()?;
    [installed, other].iter().all(|it| !it.has_same_files(version)).then_some(other)
}

/// Waits until all present nodes have installed a version and run their actions, or have failed.
/// Then waits for the witness, if a node lacks the version.
pub(super) async fn finish(
    context: &mut Context,
    group: &files::Group,
    version: &Version,
    need: Option<Need>,
    pushed: &mut Pushed,
) {
    let (number, me) = (version.number, context.me);
    let (name, began, mut working) = (&group.name[..], Instant::now(), context.nodes(group));
    let (mut probes, mut next_probe) = (Probes::new(), began + PROBE_INTERVAL);
    let absent = pushed.later.len();
    while !working.is_empty() && !context.is_cancelled() {
        let has_ended = |table: &Table, node: u32| {
            !table.present().any(|it| it == node)
                || table.progress(node, name, version, me) != Progress::Working
        };
        context
            .wait(TICK, |it| working.iter().any(|node| has_ended(it, *node)).then_some(()))
            .await;
        let is_cut_off = context.has_lost_quorum().await;
        let (shared, probed) = (context.shared(), probes.try_join_next().and_then(Result::ok));
        let is_slow = began.elapsed() > PROBE_INTERVAL;
        let blocker = blocker(&shared, name, number).filter(|_| is_slow);
        let is_dropped = is_slow && shared.group(name).is_none_or(|it| it.agreed.number < number);
        working.retain(|node| {
            let awaited = replacement(&shared, name, version, [me, *node]);
            let problems = match (shared.progress(*node, name, version, me), &probed) {
                (Progress::Done, _) => Vec::new(),
                (Progress::Failed(problems), _) => problems,
                _ if is_cut_off && is_slow => {
                    vec!["is unknown: this node has lost the quorum".to_owned()]
                }
                _ if !shared.present().any(|it| it == *node) => {
                    pushed.later.push(context.name(*node));
                    Vec::new()
                }
                _ if is_dropped => vec!["has returned to an older version: try again".to_owned()],
                _ if is_slow && awaited.is_some() => awaited.into_iter().map(lacks).collect(),
                _ if blocker.is_some() => {
                    vec![format!("waits for {}", context.list(blocker.as_slice()))]
                }
                (_, Some((probed, Err(why)))) if probed == node => vec![why.to_string()],
                _ if began.elapsed() > CHANGE_TIMEOUT => {
                    vec!["has not installed the version in time: see its log".to_owned()]
                }
                _ => return true,
            };
            pushed.problems.extend(problems.into_iter().map(|why| (context.name(*node), why)));
            false
        });
        context.report(format!("{} to install the files", context.list(&working)));
        probe(context, name, &working, &mut probes, &mut next_probe);
    }
    if pushed.later.len() > absent
        && let Err(why) = witness::confirm(context, group, need).await
    {
        let why =
            format!("is not confirmed in group {name}: {}", why.to_string().replace('\n', " "));
        pushed.problems.push((context.name(me), why));
    }
}
